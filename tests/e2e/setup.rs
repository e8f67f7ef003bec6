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
                 [[setup]]\nnode = 'B'\nrequest = 'GET /status'\nkeep = { all_of_it = '' }\n\
                 [[setup]]\nrun = 'echo {{ all_of_it }}'\n";
    let (lab, ended) = late("setup-waits", "sleep 1", steps).run();
    ended.expect_code(0);
    let answer = std::fs::read_to_string(lab.folder().join("nodes/A+setup.log")).unwrap();
    assert!(answer.contains("\"B\""), "{answer}");
}

#[test]
#[ignore = "slow tier: waits for half of ready-within"]
fn nodes_that_answer_only_after_the_steps_get_them() {
    let steps = ["A", "B", "C"].map(|node| format!("[[setup]]\nnode = '{node}'\nrun = 'touch go'\n"));
    let spec = late("setup-first", "until test -e go; do sleep 0.1; done", &steps.concat());
    Spec { ready_within: "10s", ..spec }.run().1.expect_code(0);
}

#[test]
fn what_a_step_keeps_is_one_word_in_commands_and_reaches_files_and_each_start() {
    let steps = r#"
        [[setup]]
        when = "listening"
        run  = '''echo '{"pass": "a b; \"c\" $d"}' '''
        keep = { pass = "/pass" }
        [[setup]]
        when = "every-start"
        node = "all"
        run  = '''sh -c 'echo "$0|$(cat pass.txt)" >> unsealed' {{ pass }}'''
        "#;
    let spec = Spec {
        cluster: "files = { 'pass.txt' = '<{{ pass }}>' }",
        faults: steps.to_owned(),
        ..Spec::new("setup-keeps")
    };
    let (lab, ended) = spec.fault("500ms", "300ms", "kill = 'B'").run();
    ended.expect_code(0);
    let history = std::fs::read_to_string(lab.history()).unwrap();
    for node in ["A", "B", "C"] {
        let is_start =
            |line: &&str| line.contains(r#""f":"start""#) && line.contains(&format!(r#""node":"{node}""#));
        let starts = history.lines().filter(is_start).count();
        let unsealed =
            std::fs::read_to_string(lab.folder().join("nodes").join(node).join("unsealed")).unwrap();
        assert_eq!(unsealed, "a b; \"c\" $d|<a b; \"c\" $d>\n".repeat(starts), "{node}");
        assert!(node != "B" || starts > 1);
    }
}

#[test]
fn a_selector_that_finds_nothing_ends_the_run_with_the_output() {
    let steps = "[[setup]]\nrun = 'echo no token here'\nkeep = { token = 're:token=(.+)' }\n";
    let (_, ended) = Spec { faults: steps.to_owned(), ..Spec::new("setup-misses") }.run();
    let failures = ended.expect_code(4).json()["failures"].to_string();
    assert!(
        failures.contains("nothing where `keep.token` looks") && failures.contains(r#"["no token here"]"#),
        "{failures}"
    );
}
