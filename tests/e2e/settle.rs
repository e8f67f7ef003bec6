//! How long a run waits for convergence, and what it reports afterwards.

use histories::history::{Op, reader};

use crate::support::{Ended, Lab, Spec, cases, check, python};

/// A partition that is longer than a request's timeout, so that some writes have to be retried. `settle.within` is 2 s.
fn cut_off(name: &'static str, node: String) -> Spec {
    let load = "rate = 8\nduration = \"4s\"\nkeys = 6\nclients = 3\nrotate = \"1s\"";
    let spec = Spec { node, durability: "memory", load, settle: "2s", ..Spec::new(name) };
    spec.fault("1s", "2500ms", "partition = [[\"A\", \"C\"], [\"B\"]]")
}

/// A correct node that retries only every 1.5 s, one write at a time.
fn slow(name: &'static str, more: &[&str]) -> (Lab, Ended) {
    let node = format!("{} --retry 1.5", python("retries_slowly.py"));
    cut_off(name, node).run_with(&[&["--json", "--quiet"], more].concat())
}

#[test]
#[ignore = "slow tier: needs python3"]
fn the_run_waits_while_replicas_still_change() {
    let (_lab, ended) = slow("slow", &[]);
    let results = ended.expect_code(0).json();
    let settle = &results["settle"];
    assert_eq!(settle["end"]["how"], "agreed");
    assert!(settle["converged_ms"].as_u64() > settle["within_ms"].as_u64(), "it was not slow: {settle}");
}

#[test]
#[ignore = "slow tier: needs python3"]
fn replicas_that_no_longer_change_have_diverged() {
    let node = python("flasklike.py");
    let (_lab, ended) = cut_off("gave-up", node).run();
    let results = ended.expect_code(1).json();
    assert_eq!(check(&results, "convergence")["violations"][0]["kind"], "diverged");
    assert_eq!(results["settle"]["end"]["how"], "stuck");
}

#[test]
#[ignore = "slow tier: takes every core"]
fn large_states_that_differ_are_compared_more_often_than_they_are_recorded() {
    let load = "rate = 0\nduration = \"3s\"\nclients = 12\nonce = 1\nmix = { write = 1 }";
    let spec = Spec { load, settle: "5s", ..Spec::new("large") }.bug("no-catch-up");
    let (lab, ended) = spec.fault("1s", "1s", "kill = \"B\"").run();
    let results = ended.expect_code(1).json();
    assert_eq!(check(&results, "convergence")["violations"][0]["kind"], "diverged");
    let text = std::fs::read_to_string(lab.history()).unwrap();
    let states = text.lines().filter(|line| line.contains(r#""type":"ok","f":"snapshot""#));
    let bytes: Vec<f64> = states.map(|line| line.len() as f64).collect();
    let took_s = results["settle"]["end"]["took_ms"].as_f64().unwrap() / 1e3;
    // The first and the last state of each of the three nodes are always recorded.
    let between = bytes[3..bytes.len() - 3].iter().sum::<f64>();
    assert!(
        between <= 5e5 * took_s + bytes[bytes.len() - 3..].iter().sum::<f64>(),
        "{bytes:?} in {took_s} s"
    );
}

fn asks_others(wrong: &'static str) {
    let node = python("first_try.py");
    let node = format!("{node} --wrong={wrong}");
    let (_lab, ended) = Spec { node, durability: "memory", ..Spec::new(wrong) }.run();
    let results = ended.expect_code(3).json();
    let reason = check(&results, "convergence")["reason"].as_str().unwrap();
    assert!(reason.starts_with("the nodes ask each other when they are read"), "{wrong}: {reason}");
}

cases! {
    #[ignore = "slow tier: needs python3"]
    replicas_that_only_show_each_others_copies_are_unknown {
        in_text => asks_others("asks-others"),
        in_binary => asks_others("asks-others-in-binary"),
        // Of a sharded store, each node's state lists its own keys only.
        sharded => asks_others("sharded"),
    }
}

/// A node whose state is that of another holds nothing. One that is sent everything all the time holds what it shows.
fn passes_on(cluster: &'static str, code: i32) {
    let node = python("hostile/passes_on.py");
    let spec = Spec { node, durability: "memory", cluster, ..Spec::new("passes-on") };
    let (_lab, ended) = spec.run();
    let results = ended.expect_code(code).json();
    assert_eq!(results["settle"]["end"]["asks_others"], code == 3, "{results}");
}

cases! {
    #[ignore = "slow tier: needs python3"]
    nodes_that_pass_on_the_state_of_another_are_unknown {
        when_read => passes_on("", 3),
        but_not_if_they_sync_often => passes_on("env = { SYNCS = \"0.05\" }", 0),
        but_not_if_they_sync_all_the_time => passes_on("env = { SYNCS = \"0\" }", 0),
    }
}

#[test]
#[ignore = "slow tier: needs python3"]
fn replicas_that_still_change_at_the_end_are_unknown() {
    let (lab, ended) = slow("cut-short", &["--set", "settle.at-most=2s"]);
    let results = ended.expect_code(3).json();
    assert_eq!(results["settle"]["end"]["how"], "moving");
    for name in ["convergence", "lww"] {
        let reason = check(&results, name)["reason"].as_str().unwrap();
        // On a busy machine the advice names `after` too.
        assert!(reason.contains("at-most") && reason.contains("in [settle]"), "{reason}");
    }
    let (code, table, _) = lab.check(&lab.history());
    assert_eq!(code, Some(3), "{table}");
}

#[test]
#[ignore = "slow tier: needs python3"]
fn late_convergence_violates_a_promise() {
    let (_lab, ended) = slow("promised", &["--set", "settle.promised=true"]);
    let results = ended.expect_code(1).json();
    assert_eq!(check(&results, "convergence")["violations"][0]["kind"], "late");
    assert_eq!(check(&results, "lww")["verdict"], "valid", "nothing is lost");
}

#[test]
#[ignore = "slow tier: needs python3"]
fn only_keys_that_were_written_are_read_in_the_end() {
    let node = python("first_try.py");
    // More keys than operations: some are read, and never written.
    let load = "rate = 8\nduration = \"4s\"\nkeys = 40\nclients = 3";
    let node = format!("{node} --wrong=miss-is-500");
    let (lab, ended) = Spec { node, load, durability: "memory", ..Spec::new("miss-is-500") }.run();
    let results = ended.json();
    let convergence = check(&results, "convergence");
    assert_eq!(convergence["verdict"], "valid", "{convergence}");
    let history = reader::read(&lab.history()).unwrap();
    let is_miss = |op: &Op| &*op.f == "read" && !op.is_ok();
    assert!(history.ops.iter().any(is_miss), "every key was written before it was read");
}

/// The other replicas cannot be compared, and no client reads after the last writes.
fn has_only_a_leader(bug: &str, verdict: &str) {
    let node = python("only_leader.py");
    let spec = Spec {
        node: format!("{node}{bug}"),
        cluster: "leader = \"A\"",
        load: "rate = 60\nduration = \"2s\"\nkeys = 6\nroute = { read = \"leader\", write = \"leader\" }",
        settle: "2s",
        checks: "linearizability = \"required\"",
        ..Spec::new("only-leader")
    };
    let results = spec.lab().run(&["--json", "--quiet"]).json();
    assert_eq!(results["verdict"], verdict, "{results:#}");
}

cases! {
    #[ignore = "slow tier: needs python3"]
    a_write_that_a_leader_loses_after_the_load_is_missed {
        correct => has_only_a_leader("", "valid"),
        forgets => has_only_a_leader(" --forgets", "invalid"),
    }
}

fn alone(name: &'static str, node: &str, more: &[&str]) -> (Lab, Ended) {
    let command = format!("cluster.command={} --id A --port {{{{ port }}}}", python(node));
    let spec = Spec { settle: "1s", checks: "linearizability = \"required\"", ..Spec::new(name) };
    spec.run_with(
        &[&["--json", "--quiet", "--set", "cluster.nodes=[\"A\"]", "--set", &command], more].concat(),
    )
}

/// A single node never differs from another, and neither do nodes that take their turns in step.
#[test]
#[ignore = "slow tier: needs python3"]
fn a_state_that_alternates_has_not_settled() {
    let (_lab, ended) = alone("by-turns", "hostile/stale_by_turns.py", &[]);
    let results = ended.expect_code(3).json();
    assert!(results["why"].to_string().contains("but did not stay so"), "{}", results["why"]);
}

/// Of large states, a look that follows another at once is not recorded. Here those are the ones in which the nodes differ.
#[test]
#[ignore = "slow tier: needs python3"]
fn the_wait_ends_if_only_unrecorded_looks_differ() {
    let spec = Spec {
        node: python("hostile/stale_by_turns.py"),
        load: "rate = 20\nduration = \"2s\"\nkeys = 4\nvalue-size = \"8KiB\"",
        settle: "1s",
        checks: "convergence = \"required\"",
        ..Spec::new("large-turns")
    };
    let (lab, ended) = spec.run();
    let results = ended.expect_code(1).json();
    assert_eq!(check(&results, "convergence")["violations"][0]["kind"], "diverged", "{results:#}");
    // Each relapse takes two looks.
    let history = reader::read(&lab.history()).unwrap();
    let recorded = history.ops.iter().filter(|op| op.snapshot().is_some() && op.node.as_deref() == Some("A"));
    assert!(
        recorded.count() < 2 * history.ending.as_ref().unwrap().relapses as usize,
        "every look was recorded"
    );
}

#[test]
#[ignore = "slow tier: needs python3"]
fn a_write_of_unknown_outcome_may_land_later_than_after() {
    let (lab, ended) =
        alone("late-write", "hostile/late_write.py", &["--set", "settle={ after = \"200ms\" }"]);
    ended.expect_code(0);
    let history = std::fs::read_to_string(lab.history()).unwrap();
    assert!(history.contains(r#""relapses":1"#), "the write did not land between two rounds");
}
