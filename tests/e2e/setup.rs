//! When the steps of `[[setup]]` are carried out.

use super::support::Spec;

/// Nodes whose port is open at once, but which speak HTTP only after the shell command `wait`.
fn late(name: &'static str, wait: &str, steps: &str) -> Spec {
    let other = "\"$0\" node pubsub --id other --config other.yaml";
    Spec {
        head: format!(
            "sh -c '{other} & {wait}; kill $!; wait; touch up; exec \"$0\" node lww --host {{{{ host }}}} \"$@\"' {{{{ harness }}}}"
        ),
        cluster: "ports = { rpc = 1000, timesync = 200 }\n\
                  files = { 'other.yaml' = 'nodes: [{ id: other, host: {{ host }}, port: {{ port }} }]' }",
        load: "rate = 60\nduration = \"500ms\"\nkeys = 2",
        faults: steps.to_owned(),
        checks: "convergence = \"required\"",
        ..Spec::new(name)
    }
}

#[test]
fn the_steps_wait_until_the_nodes_are_ready() {
    let steps = "[[setup]]\nnode = 'C'\nrun = 'test -e up'\n\
                 [[setup]]\nnode = 'B'\nrequest = 'GET /status'\n";
    let (lab, ended) = late("setup-waits", "sleep 1", steps).run();
    ended.expect_code(0);
    let answer = std::fs::read_to_string(lab.folder().join("nodes/setup-2.log")).unwrap();
    assert!(answer.contains("\"B\""), "{answer}");
}

#[test]
#[ignore = "slow tier: waits for half of ready-within"]
fn nodes_that_answer_only_after_the_steps_get_them() {
    let steps = ["A", "B", "C"].map(|node| format!("[[setup]]\nnode = '{node}'\nrun = 'touch go'\n"));
    let spec = late("setup-first", "until test -e go; do sleep 0.1; done", &steps.concat());
    Spec { ready_within: "10s", ..spec }.run().1.expect_code(0);
}
