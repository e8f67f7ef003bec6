//! A small history for each kind of violation.

use checks::{Verdict, Violation};

use crate::build::{Build, history};

fn only(mut violations: Vec<Violation>) -> Violation {
    assert_eq!(violations.len(), 1, "{violations:#?}");
    violations.remove(0)
}

#[test]
fn diverged_names_the_outdated_node_and_the_cause() {
    let build = history("disk")
        .write(0, "A", ("k3", 97), "12A", [100, 110])
        .restart("B", 300, 700)
        .write(0, "A", ("k3", 118), "41A", [400, 410])
        .ends(&[("k3", 118, "41A")], &[("k3", 97, "12A")], &[("k3", 118, "41A")]);
    let result = build.judge("convergence");
    assert_eq!(result.evidence["keys"], 1);
    assert_eq!(result.evidence["replicas"], 3);
    let violation = only(result.violations);
    assert_eq!((violation.kind, violation.key.as_deref()), ("diverged", Some("k3")));
    assert_eq!(violation.nodes, ["B"]);
    assert_eq!(
        violation.story,
        "0.409 s after everything was healed, A and C hold 118 (ts 41 of A), but B holds 97 (ts 12 of A) under k3. \
         The newest: process 0 wrote k3 = 118 at A (ts 41 of A), acknowledged at 0.410 s."
    );
    assert_eq!(&*violation.cause, "B was down when A took k3=118, and has not shown that write since.");
    assert_eq!(violation.faults, ["kill B 0.3–0.7 s"]);
    assert_eq!(violation.ops.len(), 2);
}

#[test]
fn replicas_that_diverged_after_a_partition_or_went_back() {
    let edge = |edge| {
        format!(
            r#"{{"fault":1,"edge":"{edge}","target":["A"],"label":"partition A | B C","took_effect":true,"evidence":{{"links":["A→B","A→C"]}}}}"#
        )
    };
    let build = history("disk")
        .event(200, "partition", None, &edge("begin"))
        .event(500, "partition", None, &edge("end"))
        .write(0, "A", ("k", 1), "1A", [300, 310])
        .ends(&[("k", 1, "1A")], &[], &[]);
    let violation = only(build.judge("convergence").violations);
    assert_eq!(violation.nodes, ["B", "C"]);
    assert_eq!(
        (&*violation.cause, violation.faults.len()),
        ("", 1),
        "a fault that was in force need not be the cause"
    );

    let build = history("disk")
        .write(0, "A", ("k", 1), "1A", [100, 110])
        .write(0, "A", ("k", 2), "5A", [120, 130])
        .read(1, "B", ("k", Some(2)), "5A", [200, 210])
        .ends(&[("k", 2, "5A")], &[("k", 1, "1A")], &[("k", 2, "5A")]);
    let violation = only(build.judge("convergence").violations);
    assert_eq!(&*violation.cause, "B had k=2 at 0.210 s and lost it again, without a restart.");
    assert_eq!(build.kinds("lww"), ["lost-update"]);
}

#[test]
fn one_write_with_two_versions() {
    let build = history("disk").write(0, "A", ("k", 1), "9A", [100, 110]).ends(
        &[("k", 1, "9A")],
        &[("k", 1, "9B")],
        &[("k", 1, "9A")],
    );
    assert!(build.kinds("convergence").is_empty(), "they hold the same value");
    assert_eq!(build.kinds("lww"), ["relabelled"]);
}

#[test]
fn a_replica_that_does_not_answer_or_is_down() {
    let silent = history("disk")
        .write(0, "A", ("k", 1), "1A", [100, 110])
        .event(1001, "phase", None, "\"settle\"")
        .snapshot("A", &[("k", 1, "1A")], [1400, 1410])
        .snapshot("B", &[("k", 1, "1A")], [1400, 1410]);
    // C was not asked.
    assert_eq!(silent.judge("convergence").verdict, Verdict::Unknown);
    let mut dead = history("disk").write(0, "A", ("k", 1), "1A", [100, 110]).event(
        900,
        "exit",
        Some("C"),
        r#"{"pid":1,"code":1,"expected":false}"#,
    );
    dead = dead
        .event(1001, "phase", None, "\"settle\"")
        .snapshot("A", &[("k", 1, "1A")], [1400, 1410])
        .snapshot("B", &[("k", 1, "1A")], [1400, 1410])
        .event(1501, "phase", None, "\"done\"");
    let violation = only(dead.judge("convergence").violations);
    assert_eq!((violation.kind, &violation.nodes[..]), ("no-answer", &["C".to_owned()][..]));
    assert_eq!(&*violation.cause, "C's process ended by itself (code 1) at 0.900 s.");
    let exit = r#"{"pid":1,"code":1,"expected":false}"#;
    let both = ["B", "C"]
        .into_iter()
        .fold(history("disk").write(0, "A", ("k", 1), "1A", [100, 110]), |both, node| {
            both.event(900, "exit", Some(node), exit)
        });
    let both = both.event(1001, "phase", None, "\"settle\"").snapshot("A", &[("k", 1, "1A")], [1400, 1410]);
    let silent = both.event(1501, "phase", None, "\"done\"").judge("convergence").violations;
    let silent: Vec<String> = silent.iter().map(|violation| violation.nodes.join(" ")).collect();
    assert_eq!(silent, ["B", "C"], "each is told");
}

#[test]
fn phantom_values() {
    let build = history("disk")
        .write(0, "A", ("k1", 5), "1A", [100, 110])
        .read(1, "B", ("k2", Some(5)), "1A", [200, 210])
        .read(1, "B", ("k3", Some(0)), "", [220, 230])
        .read(1, "B", ("k4", Some(99)), "", [240, 250])
        .read(1, "B", ("k5", Some(7)), "", [260, 270])
        .write(0, "A", ("k5", 7), "3A", [300, 310])
        .agree(&[("k1", 5, "1A"), ("k5", 7, "3A")]);
    let result = build.judge("lww");
    let causes: Vec<&str> = result.violations.iter().map(|violation| &*violation.cause).collect();
    assert_eq!(causes.len(), 4);
    // Nothing is known of the others: values may have been mixed up or invented.
    assert_eq!(causes.concat(), "B answers 0 for a key that does not exist, instead of saying so.");
    assert!(result.violations.iter().all(|violation| violation.kind == "phantom-value"));
    let last = history("disk")
        .write(0, "A", ("k1", 5), "1A", [100, 110])
        .read(0, "A", ("k2", None), "", [120, 130])
        .agree(&[("k1", 5, "1A"), ("k2", 5, "1A")]);
    assert_eq!(last.kinds("convergence"), ["phantom-value"]);
}

#[test]
fn what_nodes_lose_by_ending_themselves_is_not_excused() {
    let kinds = |exit: &str| {
        let held: &[(&str, i64, &str)] = &[];
        history("memory")
            .write(0, "A", ("k", 1), "1A", [100, 110])
            .read(1, "B", ("k", Some(1)), "1A", [150, 160])
            .event(300, "exit", Some("A"), exit)
            .event(301, "exit", Some("B"), exit)
            .event(302, "exit", Some("C"), exit)
            .event(400, "start", Some("A"), r#"{"pid":2}"#)
            .event(400, "start", Some("B"), r#"{"pid":2}"#)
            .event(400, "start", Some("C"), r#"{"pid":2}"#)
            .agree(held)
            .kinds("durability")
    };
    assert!(!kinds(r#"{"pid":1,"code":1,"expected":false}"#).is_empty());
    assert!(!kinds(r#"{"pid":1,"signal":11,"expected":false}"#).is_empty());
    for killed in [r#"{"pid":1,"signal":9,"expected":true}"#, r#"{"pid":1,"signal":9,"expected":false}"#] {
        assert!(kinds(killed).is_empty(), "{killed}");
    }
}

#[test]
fn a_failed_write_that_is_visible() {
    let build = history("disk")
        .write_as("fail", 0, "A", ("k", 5), "", [100, 110])
        .read(1, "B", ("k", Some(5)), "1A", [200, 210])
        .write(0, "A", ("k", 6), "7A", [300, 310])
        .agree(&[("k", 6, "7A")]);
    assert_eq!(build.kinds("lww"), ["failed-write-visible"]);
    // C was asked first, and then B: either may have done it.
    let head = r#""process":0,"f":"write","key":"k","value":5"#;
    let build = history("disk")
        .raw(100, &format!(r#"{head},"node":"C","type":"invoke""#))
        .raw(110, &format!(r#"{head},"node":"B","type":"fail""#));
    let result = build.read(1, "A", ("k", Some(5)), "", [200, 210]).agree(&[("k", 5, "")]).judge("lww");
    let told = "The write of 5 was sent to C and then B, was refused, and was done all the same.";
    assert_eq!(&*result.violations[0].cause, told);
}

#[test]
fn lost_updates() {
    let nowhere = history("disk")
        .write(0, "A", ("k", 1), "9A", [100, 110])
        .write(1, "B", ("k", 2), "4B", [100, 110])
        .agree(&[("k", 2, "4B")]);
    let violation = only(nowhere.judge("lww").violations);
    assert_eq!(violation.kind, "lost-update");
    assert!(violation.story.contains("In the end A holds 2 (ts 4 of B) under k"), "{}", violation.story);
    assert_eq!(violation.ops.len(), 2);
    let missing = history("disk").write(0, "A", ("k", 1), "9A", [100, 110]).agree(&[]);
    assert_eq!(missing.kinds("lww"), ["lost-update"]);
    // Without versions: A had shown 1 before 2 was written there, so 2 wins over it.
    let blind = history("disk")
        .write(0, "A", ("k", 1), "", [100, 110])
        .write(0, "A", ("k", 2), "", [120, 130])
        .agree(&[("k", 1, "")]);
    assert_eq!(blind.kinds("lww"), ["lost-update"]);
}

#[test]
fn the_wrong_winner_of_a_tie() {
    let build = |winner: (&'static str, i64, &'static str)| {
        history("disk")
            .write(0, "A", ("k", 1), "9A", [100, 110])
            .write(1, "B", ("k", 2), "9B", [100, 110])
            .agree(&[winner])
    };
    let found = build(("k", 1, "9A")).tie("higher").judge("lww").violations;
    let violation = found.iter().find(|violation| violation.kind == "wrong-tie-winner").unwrap();
    assert_eq!(violation.nodes, ["B"], "the others may never have had the winner");
    assert!(violation.cause.contains("does not decide a tie by origin"), "{}", violation.cause);
    build(("k", 2, "9B")).tie("higher").innocent();
    assert!(build(("k", 2, "9B")).tie("lower").kinds("lww").contains(&"wrong-tie-winner"));
    build(("k", 1, "9A")).tie("lower").innocent();
    // A store whose versions have no origin needs a rule of its own.
    for winner in [("k", 1, "9"), ("k", 2, "9")] {
        let build = history("disk").write(0, "A", ("k", 1), "9", [100, 110]);
        build.write(1, "B", ("k", 2), "9", [100, 110]).agree(&[winner]).tie("higher").innocent();
    }
    // Without a declaration either is right, and one tie does not tell which it is.
    build(("k", 1, "9A")).innocent();
    build(("k", 2, "9B")).innocent();
    assert_eq!(build(("k", 1, "9A")).judge("lww").evidence["ties"], 1);
}

#[test]
fn nodes_may_let_the_smaller_origin_win_unless_the_other_rule_is_declared() {
    let build = |ties: usize, greater_at_b: usize| {
        let names: Vec<_> = (5..5 + ties)
            .map(|ts| (format!("k{ts}"), [format!("{ts}A"), format!("{ts}B")], ts as i64))
            .collect();
        let mut build = history("disk");
        let (mut smaller, mut greater) = (Vec::new(), Vec::new());
        for (key, [of_a, of_b], ts) in &names {
            let times = [10 * *ts as u64 + 50, 10 * *ts as u64 + 55];
            let (one, other) = ((key.as_str(), 10 + ts), (key.as_str(), 50 + ts));
            build = build.write(0, "A", one, of_a, times).write(1, "B", other, of_b, times);
            smaller.push((one.0, one.1, of_a.as_str()));
            greater.push((other.0, other.1, of_b.as_str()));
        }
        let at_b = [&greater[..greater_at_b], &smaller[greater_at_b..]].concat();
        build.ends(&smaller, &at_b, &smaller)
    };
    let causes = |build: Build| -> Vec<String> {
        build.judge("lww").violations.iter().map(|violation| violation.cause.to_string()).collect()
    };
    let rule = "At every node the smaller of two names wins a tie; the greater one should.";
    build(6, 0).innocent();
    build(2, 0).innocent();
    let (many, few) = (causes(build(6, 0).tie("higher")), causes(build(2, 0).tie("higher")));
    assert!(many.iter().any(|cause| cause == rule), "{many:?}");
    assert!(!few.is_empty() && !few.iter().any(|cause| cause == rule), "two ties show no rule: {few:?}");
    let first_wins = build(6, 6).tie("higher");
    assert_eq!(first_wins.kinds("convergence"), ["diverged"]);
    assert!(!first_wins.kinds("lww").is_empty(), "each node keeps what came first");
    // Where the smaller one wins rightly, only the node that decides otherwise is wrong.
    for build in [build(12, 1), build(12, 1).tie("lower")] {
        let causes = causes(build);
        assert!(!causes.is_empty() && !causes.iter().any(|cause| cause == rule), "{causes:?}");
    }
}

#[test]
fn a_write_that_was_outranked_when_acknowledged() {
    let build = |durability| {
        history(durability)
            .write(0, "B", ("k", 1), "41B", [100, 110])
            .restart("B", 200, 300)
            .write(1, "B", ("k", 2), "1B", [400, 410])
            .agree(&[("k", 1, "41B")])
    };
    let violation = only(build("disk").judge("lww").violations);
    assert_eq!(violation.kind, "lost-update");
    assert_eq!(
        &*violation.cause,
        "B's clock went back when it was restarted at 0.300 s: ts 41 before, ts 1 after."
    );
    assert_eq!(violation.faults, ["kill B 0.2–0.3 s"]);
    assert!(build("memory").kinds("lww").is_empty());
    let receive = history("memory")
        .write(0, "A", ("k", 1), "41A", [100, 110])
        .read(1, "B", ("k", Some(1)), "41A", [200, 210])
        .write(2, "B", ("k", 2), "3B", [300, 310])
        .agree(&[("k", 1, "41A")]);
    let violation = only(receive.judge("lww").violations);
    assert_eq!(violation.kind, "lost-update");
    assert!(violation.cause.ends_with("it did not advance its clock for that write."), "{}", violation.cause);
}

#[test]
fn a_lost_clock_names_the_kill_before_its_proof() {
    let build = history("memory")
        .write(0, "B", ("k", 1), "41B", [100, 110])
        .restart("B", 200, 300)
        .read(1, "B", ("k", Some(1)), "41B", [350, 360])
        .write(1, "B", ("k", 2), "1B", [400, 410])
        .agree(&[("k", 1, "41B")]);
    assert_eq!(only(build.judge("lamport").violations).faults, ["kill B 0.2–0.3 s"]);
}

#[test]
fn lamport_counts_lost_updates_only_where_nothing_is_replicated() {
    let all = [("j", 1, "7A"), ("k", 2, "8A")];
    let written =
        history("memory").write(0, "A", ("j", 1), "7A", [100, 110]).write(0, "A", ("k", 2), "8A", [200, 210]);
    let partly = written.clone().ends(&all, &all, &[]);
    assert_eq!(
        [partly.judge("lww").verdict, partly.judge("lamport").verdict],
        [Verdict::Invalid, Verdict::Valid]
    );
    assert_eq!(written.ends(&all, &[], &[]).judge("lamport").verdict, Verdict::Invalid);
}

#[test]
fn a_moved_clock_tests_lamport_only_if_a_node_writes_after_it_has_received() {
    for (shown_ms, verdict) in [(300, Verdict::Valid), (500, Verdict::Unknown)] {
        let build = history("memory")
            .fault("clock", &[], "A", 10, 900, true)
            .write(0, "A", ("j", 1), "7A", [100, 110])
            .read(1, "B", ("j", Some(1)), "7A", [shown_ms, shown_ms + 10])
            .write(1, "B", ("k", 2), "9B", [400, 410]);
        assert_eq!(build.agree(&[("j", 1, "7A"), ("k", 2, "9B")]).judge("lamport").verdict, verdict);
    }
}

#[test]
fn only_a_node_with_versions_of_its_own_owes_writes_while_a_peer_is_away() {
    let verdict = |[a, b, c]: [&str; 3], node: &str, ms: u64| {
        let build = history("memory")
            .write(0, "A", ("k", 1), a, [100, 110])
            .write(1, "B", ("k", 2), b, [120, 130])
            .write(2, "C", ("k", 3), c, [140, 150])
            .restart("B", 200, 300)
            .write(0, "A", ("k", 4), "9A", [220, 230])
            .restart("C", 400, 500)
            .write_as("fail", 3, node, ("k", 5), "", [ms, ms + 10]);
        build.agree(&[("k", 4, "9A")]).judge("local-writes").verdict
    };
    let own = ["5A", "6B", "7C"];
    assert_eq!(verdict(own, "C", 250), Verdict::Invalid);
    assert_eq!(verdict(own, "B", 250), Verdict::Valid, "it is down");
    assert_eq!(verdict(own, "B", 450), Verdict::Valid, "it may still ask its peers");
    assert_eq!(verdict(["5A", "6A", "7A"], "C", 250), Verdict::Unknown, "A leads");
}

#[test]
fn the_clock_condition_across_keys() {
    let build = history("disk")
        .write(0, "A", ("k1", 1), "7A", [100, 110])
        .write(1, "A", ("k2", 2), "7A", [200, 210])
        .agree(&[("k1", 1, "7A"), ("k2", 2, "7A")]);
    assert_eq!(build.kinds("lww"), ["lamport", "two-values-one-version"]);
    // Concurrent writes need no order, but a clock must not return a timestamp twice.
    let racy = history("disk")
        .write(0, "A", ("k1", 1), "7A", [100, 110])
        .write(1, "A", ("k2", 2), "7A", [105, 115])
        .agree(&[("k1", 1, "7A"), ("k2", 2, "7A")]);
    let violation = only(racy.judge("lww").violations);
    assert_eq!(violation.kind, "two-values-one-version");
    assert!(violation.cause.contains("took k1=1 and k2=2 at the same time"), "{}", violation.cause);
}

#[test]
fn a_node_steps_back() {
    let build = history("disk")
        .write(0, "A", ("k", 1), "3A", [100, 110])
        .write(1, "B", ("k", 2), "8B", [100, 110])
        .read(2, "A", ("k", Some(2)), "8B", [200, 210])
        .read(3, "A", ("k", Some(1)), "3A", [220, 230])
        .agree(&[("k", 2, "8B")]);
    assert_eq!(build.kinds("lww"), ["version-backwards"]);
    // Each of two clients read it once.
    assert!(build.kinds("monotonic-reads").is_empty());
    let gone = history("disk")
        .write(0, "A", ("k", 1), "3A", [100, 110])
        .read(3, "A", ("k", None), "", [220, 230])
        .agree(&[("k", 1, "3A")]);
    assert_eq!(gone.kinds("lww"), ["version-backwards"]);
}

#[test]
fn read_your_writes() {
    let by_version = history("disk")
        .write(0, "A", ("k", 1), "3A", [100, 110])
        .write(0, "A", ("k", 2), "5A", [120, 130])
        .read(0, "A", ("k", Some(1)), "3A", [140, 150])
        .agree(&[("k", 2, "5A")]);
    let violation = only(by_version.judge("read-your-writes").violations);
    assert_eq!((violation.kind, violation.ops.len()), ("read-your-writes", 2));
    let by_value = history("disk")
        .read(1, "A", ("k", Some(7)), "", [50, 60])
        .write(1, "C", ("k", 7), "", [10, 20])
        .write(0, "A", ("k", 2), "", [120, 130])
        .read(0, "A", ("k", Some(7)), "", [140, 150])
        .agree(&[("k", 2, "")]);
    assert_eq!(only(by_value.judge("read-your-writes").violations).ops.len(), 3);
    let nil = history("memory")
        .write(0, "A", ("k", 2), "", [120, 130])
        .read(0, "A", ("k", None), "", [140, 150])
        .agree(&[("k", 2, "")]);
    assert_eq!(nil.kinds("read-your-writes"), ["read-your-writes"]);
    // The version of a write without one in its acknowledgement is known from any read.
    let told = history("disk")
        .write(0, "A", ("k", 2), "", [120, 130])
        .read(0, "A", ("k", Some(9)), "2B", [140, 150])
        .write_as("info", 4, "B", ("k", 9), "", [90, 100])
        .read(3, "C", ("k", Some(2)), "6A", [200, 210])
        .agree(&[("k", 2, "6A")]);
    assert_eq!(only(told.judge("read-your-writes").violations).ops.len(), 3);
}

#[test]
fn monotonic_reads() {
    let build = |first, second| {
        history("disk")
            .write(5, "B", ("k", 1), first, [10, 20])
            .write(6, "C", ("k", 2), second, [10, 20])
            .read(0, "A", ("k", Some(1)), first, [100, 110])
            .read(0, "A", ("k", Some(2)), second, [120, 130])
            .read(0, "A", ("k", Some(1)), first, [140, 150])
    };
    let by_version = build("3B", "8C").agree(&[("k", 2, "8C")]);
    assert_eq!(only(by_version.judge("monotonic-reads").violations).ops.len(), 2);
    let by_value = build("", "").agree(&[("k", 2, "")]);
    assert_eq!(only(by_value.judge("monotonic-reads").violations).ops.len(), 3);
}

#[test]
fn the_order_of_a_clients_writes() {
    let writes = history("disk")
        .write(0, "A", ("k1", 1), "8A", [100, 110])
        .write(0, "A", ("k2", 2), "3A", [120, 130])
        .agree(&[("k1", 1, "8A"), ("k2", 2, "3A")]);
    assert_eq!(writes.kinds("monotonic-writes"), ["monotonic-writes"]);
    let reads = history("disk")
        .write(5, "B", ("k1", 1), "8B", [10, 20])
        .read(0, "A", ("k1", Some(1)), "8B", [100, 110])
        .write(0, "A", ("k2", 2), "3A", [120, 130])
        .agree(&[("k1", 1, "8B"), ("k2", 2, "3A")]);
    assert_eq!(reads.kinds("writes-follow-reads"), ["writes-follow-reads"]);
    // A node that asks the others for each read has not received what it returns.
    let asked = reads.event(
        1500,
        "settled",
        None,
        r#"{"how":"agreed","missing":0,"took_ms":9,"unchanged_ms":9,"starved_ms":0,"asks_others":false,"reads_ask_others":true}"#,
    );
    assert_eq!(asked.judge("writes-follow-reads").verdict, Verdict::Unknown);
    assert!(asked.kinds("monotonic-writes").is_empty());
}

/// Why other nodes lack it is beside the point.
#[test]
fn the_node_that_took_a_write_is_asked_first_why_it_is_gone() {
    for versions in [["1B", "2B"], ["", ""]] {
        let build = history("disk")
            .write(0, "B", ("k", 1), versions[0], [100, 110])
            .write(0, "B", ("k", 2), versions[1], [200, 210])
            .read(0, "B", ("k", Some(2)), versions[1], [220, 230])
            .agree(&[("k", 1, versions[0])]);
        let lost =
            build.judge("lww").violations.into_iter().find(|found| found.kind == "lost-update").unwrap();
        assert_eq!(lost.nodes, ["B"]);
        assert_eq!(&*lost.cause, "B had k=2 at 0.230 s and lost it again, without a restart.");
    }
}

#[test]
fn durability() {
    let lost = |durability| {
        history(durability)
            .write(0, "A", ("k", 1), "8A", [100, 110])
            .write(1, "B", ("k", 2), "3B", [100, 110])
            .restart("A", 200, 300)
            .agree(&[("k", 2, "3B")])
    };
    let result = lost("disk").judge("durability");
    assert_eq!(result.evidence["acked_before_crash"], 1);
    let gone = result.violations.iter().find(|violation| violation.kind == "lost-acknowledged").unwrap();
    assert_eq!(gone.ops.len(), 2);
    assert!(gone.story.contains("A's process ended at 0.200 s. In the end no node has it"), "{}", gone.story);
    for durability in ["memory", "replicated"] {
        let result = lost(durability).judge("durability");
        assert_eq!((result.verdict, result.excused), (Verdict::Unknown, 1), "nothing shows what it keeps");
        let lww = lost(durability).judge("lww");
        assert_eq!((lww.verdict, lww.excused), (Verdict::Valid, 1));
    }
    // C had it and was not restarted.
    let kept = history("memory")
        .write(0, "A", ("k", 1), "8A", [100, 110])
        .write(1, "B", ("k", 2), "3B", [100, 110])
        .read(2, "C", ("k", Some(1)), "8A", [150, 160])
        .restart("A", 200, 300)
        .agree(&[("k", 2, "3B")]);
    let violation = only(kept.judge("durability").violations);
    assert_eq!((violation.kind, violation.ops.len()), ("lost-acknowledged", 3));
    assert!(kept.kinds("lww").contains(&"lost-update"));
    // Not lost forever, but missing right after the restart of its node.
    let forgotten = history("disk")
        .write(0, "A", ("k", 1), "8A", [100, 110])
        .restart("A", 200, 300)
        .read(1, "A", ("k", None), "", [350, 360])
        .agree(&[("k", 1, "8A")]);
    assert_eq!(forgotten.kinds("durability"), ["forgotten"]);
    let blind = history("disk").write(0, "A", ("k", 1), "", [100, 110]).restart("A", 200, 300).agree(&[]);
    assert_eq!(blind.kinds("durability"), ["lost-acknowledged"]);
    // A write that no other one can have replaced needs no version.
    let alone = history("disk").write(0, "A", ("k", 1), "", [100, 110]).restart("A", 200, 300);
    let kept = alone.clone().agree(&[("k", 1, "")]);
    assert_eq!(kept.judge("durability").verdict, Verdict::Valid);
    let both = alone.write(1, "B", ("k", 2), "", [100, 110]);
    assert_eq!(both.clone().agree(&[("k", 1, "")]).judge("durability").verdict, Verdict::Valid);
    assert_eq!(both.agree(&[("k", 2, "")]).judge("durability").verdict, Verdict::Unknown);
}

#[test]
fn without_versions_the_durability_of_keys_written_once_is_judged_by_value() {
    let build = |durability: &str, held: &[(&str, i64, &str)]| {
        history(durability)
            .write(0, "A", ("k", 1), "", [100, 110])
            .write(0, "A", ("k2", 2), "", [120, 130])
            .write(1, "A", ("k2", 3), "", [120, 130])
            .read(2, "C", ("k", Some(1)), "", [150, 160])
            .restart("A", 200, 300)
            .agree(held)
            .judge("durability")
    };
    for durability in ["disk", "replicated", "memory"] {
        let kept = build(durability, &[("k", 1, ""), ("k2", 3, "")]);
        assert_eq!((kept.verdict, &kept.evidence["judged"]), (Verdict::Valid, &2.into()), "{durability}");
        assert_eq!(kept.evidence["acked_before_crash"], 3);
        // C had shown it and stayed up.
        let lost = build(durability, &[("k2", 3, "")]);
        assert_eq!(only(lost.violations).kind, "lost-acknowledged", "{durability}");
    }
    // Only the node that was killed was ever seen with it.
    let alone = history("memory").write(0, "A", ("k", 1), "", [100, 110]).restart("A", 200, 300).agree(&[]);
    let result = alone.judge("durability");
    assert_eq!((result.verdict, result.excused), (Verdict::Unknown, 1));
}

#[test]
fn figures() {
    let build = history("disk")
        .write(0, "A", ("k", 1), "1A", [100, 110])
        .write(0, "A", ("k", 2), "2A", [120, 130])
        .read(1, "B", ("k", None), "", [140, 150])
        .read(1, "B", ("k", Some(2)), "2A", [300, 310])
        .write_as("info", 2, "B", ("k", 3), "", [400, 900])
        .restart("B", 500, 600)
        .read(3, "B", ("k", Some(2)), "2A", [640, 650])
        .agree(&[("k", 2, "2A")]);
    let stale = build.judge("staleness");
    assert_eq!(stale.verdict, Verdict::Valid);
    assert_eq!(stale.evidence["reads"], 3);
    assert_eq!(stale.evidence["stale_reads"], 1);
    assert_eq!(stale.stats["versions_behind"]["max"], 2);
    assert_eq!(stale.stats["behind_ms"]["max"].as_f64().unwrap().round(), 30.0);
    assert_eq!(stale.stats["by_age"][2]["p_stale"], 1.0);
    let available = build.judge("availability");
    assert_eq!(available.evidence["ok"], 5);
    assert_eq!(available.evidence["info"], 1);
    let phases: Vec<&str> = available.stats["phases"]
        .as_array()
        .unwrap()
        .iter()
        .map(|row| row["phase"].as_str().unwrap())
        .collect();
    assert_eq!(phases, ["healthy", "kill B", "recovered"]);
    assert_eq!(available.stats["operations"][0]["f"], "read");
    assert_eq!(available.stats["operations"][0]["p99_ms"].as_f64().unwrap().round(), 10.0);
    assert_eq!(available.stats["recovery"][0]["ms"], 50.0);
    let unasked = history("disk").read(0, "B", ("k", None), "", [100, 110]).restart("B", 200, 300);
    assert_eq!(unasked.judge("availability").stats["recovery"], serde_json::json!([]));
}

#[test]
fn a_promise_to_keep_the_clock() {
    // All nodes have shown what B wrote before it was killed; then B assigns a lower timestamp.
    let restarted = |contract: &str, ts: &str| {
        let mut build = history("memory")
            .write(0, "B", ("k1", 1), "8B", [10, 20])
            .read(1, "A", ("k1", Some(1)), "8B", [100, 110])
            .read(2, "C", ("k1", Some(1)), "8B", [100, 110])
            .restart("B", 200, 300)
            .write(3, "B", ("k2", 2), ts, [400, 410])
            .agree(&[("k1", 1, "8B"), ("k2", 2, ts)]);
        build.contract = build.contract.replace("\"durability\"", &format!("{contract}\"durability\""));
        build
    };
    let kept = "\"keeps_clock\":true,";
    let violation = only(restarted(kept, "1B").judge("lww").violations);
    assert_eq!((violation.kind, violation.ops.len()), ("lamport", 3));
    assert!(violation.cause.contains("B's clock went back when it was restarted"), "{}", violation.cause);
    restarted(kept, "9B").innocent();
    assert_eq!(restarted(kept, "9B").judge("lww").evidence["writes_after_restart"], 1);
    // Without the promise.
    restarted("", "1B").innocent();
    // C did not have it, so a client that only uses C cannot know.
    let mut unknown = history("memory")
        .write(0, "B", ("k1", 1), "8B", [10, 20])
        .read(1, "A", ("k1", Some(1)), "8B", [100, 110])
        .restart("B", 200, 300)
        .write(3, "B", ("k2", 2), "1B", [400, 410])
        .agree(&[("k1", 1, "8B"), ("k2", 2, "1B")]);
    unknown.contract = unknown.contract.replace("\"durability\"", &format!("{kept}\"durability\""));
    unknown.innocent();
    assert_eq!(unknown.judge("lww").verdict, Verdict::Unknown);
}

#[test]
fn only_with_may_diverge_a_killed_node_may_have_replicated_to_some_nodes() {
    let excused = |build: Build, check: &str| {
        let result = build.promising(serde_json::json!({"may_diverge": true})).judged(check);
        result.violations.is_empty().then_some(result.excused)
    };
    let told_a = |durability: &str| {
        let old = ("k", 1, "1A");
        let new = ("k", 2, "5B");
        history(durability)
            .write(0, "A", ("k", 1), "1A", [10, 20])
            .write(1, "B", ("k", 2), "5B", [190, 199])
            .restart("B", 200, 300)
            .ends(&[new], &[new], &[old])
    };
    for durability in ["memory", "replicated"] {
        assert_eq!(told_a(durability).kinds("convergence"), ["diverged"]);
        assert_eq!(
            [excused(told_a(durability), "convergence"), excused(told_a(durability), "lww")],
            [Some(1); 2]
        );
    }
    let diverges = |build| excused(build, "convergence").is_none();
    assert!(diverges(told_a("disk")));
    // Two nodes had it when it was acknowledged, and only one of them was killed.
    let mut quorum = told_a("memory");
    quorum.contract = quorum.contract.replace("\"durability\"", "\"write_quorum\":2,\"durability\"");
    assert!(diverges(quorum));
    // C had it and lost it itself.
    let had = told_a("memory").read(2, "C", ("k", Some(2)), "5B", [400, 410]);
    assert!(diverges(had));
    // All nodes except the restarted one have it, so that one must recover it.
    let empty = history("memory").write(1, "B", ("k", 2), "5B", [100, 110]).restart("B", 200, 300).ends(
        &[("k", 2, "5B")],
        &[],
        &[("k", 2, "5B")],
    );
    assert!(diverges(empty));
}
