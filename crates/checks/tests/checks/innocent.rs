//! Behaviour that is allowed, and observations that prove nothing.

use checks::{CHECKS, CheckResult, DecodedHistory, Run, Verdict, find};
use histories::history::{History, SentWrites};

use crate::build::{Build, history};
use crate::causes::sent::sent;

#[test]
fn a_write_that_timed_out_may_take_effect_late_or_never() {
    history("disk")
        .write_as("info", 0, "A", ("k", 1), "", [100, 200])
        .write_as("open", 1, "B", ("k", 2), "", [100, 200])
        .write(2, "C", ("k", 3), "5C", [100, 110])
        .read(3, "C", ("k", Some(3)), "5C", [150, 160])
        .read(3, "C", ("k", Some(1)), "9A", [900, 910])
        .agree(&[("k", 1, "9A")])
        .innocent();
    // It arrives at its node during the settle phase.
    let late = history("disk")
        .write_as("info", 0, "A", ("k", 1), "", [100, 200])
        .write(2, "C", ("k", 3), "5C", [100, 110])
        .event(1001, "phase", None, "\"settle\"")
        .snapshot("A", &[("k", 3, "5C")], [1010, 1020])
        .snapshot("A", &[("k", 1, "9A")], [1400, 1410])
        .snapshot("B", &[("k", 3, "5C")], [1400, 1410])
        .snapshot("C", &[("k", 3, "5C")], [1400, 1410])
        .event(1501, "phase", None, "\"done\"");
    late.innocent();
    assert_eq!(late.judge("convergence").verdict, Verdict::Unknown);
}

#[test]
fn a_write_that_another_node_had_before_the_end_is_not_late() {
    let told = |first_ms: u64| {
        let (new, old) = ([("k", 1, "9A")], [("k", 3, "5C")]);
        let history = history("disk")
            .write_as("info", 0, "A", ("k", 1), "", [100, 200])
            .write(2, "C", ("k", 3), "5C", [100, 110])
            .event(1001, "phase", None, "\"settle\"")
            .snapshot("C", &old, [1002, 1003])
            .snapshot("C", &new, [first_ms, first_ms + 10]);
        let history =
            ["A", "B"].into_iter().fold(history, |history, node| history.snapshot(node, &old, [1400, 1410]));
        history.event(1501, "phase", None, "\"done\"").judge("convergence").verdict
    };
    assert_eq!(told(1400), Verdict::Unknown);
    let had = history("disk")
        .write_as("info", 0, "A", ("k", 1), "", [100, 200])
        .write(2, "C", ("k", 3), "5C", [100, 110])
        .ends(&[("k", 3, "5C")], &[("k", 3, "5C")], &[("k", 1, "9A")]);
    assert_eq!(had.judge("convergence").verdict, Verdict::Invalid);
}

#[test]
fn the_winner_need_not_be_the_last_in_real_time() {
    history("disk")
        .write(0, "A", ("k", 1), "90A", [100, 110])
        .write(1, "B", ("k", 2), "3B", [800, 810])
        .read(1, "B", ("k", Some(2)), "3B", [820, 830])
        .agree(&[("k", 1, "90A")])
        .innocent();
    // Also without versions: what another node returns does not show the order.
    history("disk")
        .write(0, "A", ("k", 1), "", [100, 110])
        .write(1, "B", ("k", 2), "", [800, 810])
        .agree(&[("k", 1, "")])
        .innocent();
}

#[test]
fn versions_per_key_are_not_lamport_clocks() {
    let counted = || {
        history("disk")
            .write(0, "A", ("k1", 1), "1A", [100, 110])
            .write(0, "A", ("k1", 2), "2A", [120, 130])
            .write(0, "A", ("k1", 3), "3A", [140, 150])
            .write(0, "A", ("k2", 4), "1A", [160, 170])
            .read(0, "A", ("k1", Some(3)), "3A", [180, 190])
            .write(0, "A", ("k2", 5), "2A", [200, 210])
    };
    counted().agree(&[("k1", 3, "3A"), ("k2", 5, "2A")]).innocent();
    // They are still versions.
    let lost = counted().agree(&[("k1", 2, "2A"), ("k2", 5, "2A")]);
    assert!(lost.kinds("lww").contains(&"lost-update"), "{:?}", lost.kinds("lww"));
    // A clock that goes back or never advances is wrong.
    let back =
        counted().write(0, "A", ("k2", 6), "9A", [220, 230]).write(0, "A", ("k1", 7), "4A", [240, 250]);
    assert_eq!(
        back.agree(&[("k1", 7, "4A"), ("k2", 6, "9A")]).kinds("monotonic-writes"),
        ["monotonic-writes"]
    );
    let stuck = history("disk")
        .write(0, "A", ("k1", 1), "1A", [100, 110])
        .write(0, "A", ("k2", 2), "1A", [120, 130])
        .write(0, "A", ("k1", 3), "1A", [140, 150]);
    assert!(
        stuck.agree(&[("k1", 3, "1A"), ("k2", 2, "1A")]).kinds("lww").contains(&"two-values-one-version")
    );
}

#[test]
fn without_versions_the_right_winner_is_unknown() {
    let agreed = history("disk")
        .write(0, "A", ("k", 1), "", [100, 110])
        .write(1, "B", ("k", 2), "", [300, 310])
        .agree(&[("k", 2, "")]);
    assert_eq!(agreed.judge("lww").verdict, Verdict::Unknown);
    assert_eq!(agreed.judge("convergence").verdict, Verdict::Valid);
}

#[test]
fn roaming_sessions_and_other_clients_may_read_old_values() {
    history("disk")
        .write(0, "A", ("k", 1), "3A", [100, 110])
        .read(0, "B", ("k", None), "", [120, 130])
        .read(1, "C", ("k", None), "", [120, 130])
        .read(0, "A", ("k", Some(1)), "3A", [140, 150])
        .read(0, "B", ("k", None), "", [160, 170])
        .write(0, "B", ("k", 2), "1B", [180, 190])
        .agree(&[("k", 1, "3A")])
        .innocent();
}

#[test]
fn without_a_disk_a_restart_may_lose_everything() {
    for durability in ["memory", "replicated"] {
        let build = history(durability)
            .write(0, "A", ("k", 1), "8A", [100, 110])
            .read(0, "A", ("k", Some(1)), "8A", [120, 130])
            .restart("A", 200, 300)
            .read(0, "A", ("k", None), "", [350, 360])
            .write(0, "A", ("k", 2), "1A", [370, 380])
            .write(0, "A", ("k2", 3), "8A", [390, 400])
            .agree(&[("k", 2, "1A"), ("k2", 3, "8A")]);
        build.innocent();
        assert_eq!(build.judge("durability").excused, 1);
    }
}

/// Each key is at one node only, which the others ask for it.
#[test]
fn a_restart_may_take_what_another_node_had_acknowledged() {
    let sharded = |durability: &str, restarts: bool| {
        let build = history(durability)
            .event(1500, "settled", None, r#"{"how":"agreed","missing":0,"took_ms":499,"unchanged_ms":499,"starved_ms":0,"asks_others":true}"#)
            .write(0, "A", ("k", 1), "", [100, 110])
            .read(0, "A", ("k", Some(1)), "", [120, 130])
            .write(1, "C", ("k2", 2), "8", [100, 110])
            .read(1, "C", ("k2", Some(2)), "8", [120, 130]);
        let build = if restarts { build.restart("B", 200, 300) } else { build };
        build
            .read(0, "A", ("k", None), "", [350, 360])
            .read(1, "C", ("k2", None), "", [350, 360])
            .write(1, "C", ("k2", 3), "1", [370, 380])
            .agree(&[("k2", 3, "1")])
    };
    sharded("memory", true).innocent();
    // Where the links show who had it, the restart of another node excuses nothing.
    let is_lost = |owner: &str| {
        let others = (10..15).map(|write| sent("A", "B", &write.to_string(), 90));
        let sent = SentWrites::new(others.chain([sent("A", owner, "1", 105)]), true);
        let history = History { sent: Some(sent), ..sharded("memory", true).parse() };
        let found = find("lww").unwrap().check(&history).violations;
        found.iter().any(|violation| violation.key.as_deref() == Some("k"))
    };
    assert_eq!(["B", "C"].map(is_lost), [false, true]);
    for lost in [sharded("disk", true), sharded("memory", false)] {
        let result = lost.judge("lww");
        assert_eq!(lost.kinds("lww"), ["lost-update"]);
        assert_eq!(lost.kinds("read-your-writes"), ["read-your-writes"]);
        // Nothing shows which node had it.
        assert!(result.violations.iter().all(|violation| violation.cause.is_empty()), "{result:#?}");
        assert!(
            result.violations.iter().all(|violation| !violation.story.contains(" holds ")),
            "{result:#?}"
        );
    }
}

#[test]
fn with_a_disk_a_restart_may_lose_unacknowledged_writes() {
    history("disk")
        .write(0, "A", ("k", 1), "8A", [100, 110])
        .read(1, "B", ("k", Some(1)), "8A", [120, 130])
        .restart("B", 200, 300)
        .read(1, "B", ("k", None), "", [350, 360])
        .write(1, "B", ("k", 2), "1B", [370, 380])
        .agree(&[("k", 1, "8A")])
        .innocent();
}

#[test]
fn an_operation_that_spans_a_restart_may_belong_to_either_life() {
    history("memory")
        .write(0, "A", ("k", 1), "8A", [100, 110])
        .read(1, "A", ("k", None), "", [190, 360])
        .restart("A", 200, 300)
        .agree(&[])
        .innocent();
}

#[test]
fn overlapping_operations_have_no_order() {
    history("disk")
        .write(0, "A", ("k", 1), "8A", [100, 200])
        .read(1, "A", ("k", None), "", [110, 120])
        .read(2, "A", ("k", Some(1)), "8A", [130, 140])
        .write(3, "A", ("k2", 2), "7A", [150, 160])
        .agree(&[("k", 1, "8A"), ("k2", 2, "7A")]);
    history("disk")
        .write(0, "A", ("k", 1), "8A", [100, 200])
        .read(1, "A", ("k", None), "", [150, 250])
        .write(3, "A", ("k2", 2), "7A", [150, 250])
        .agree(&[("k", 1, "8A"), ("k2", 2, "7A")])
        .innocent();
    // A snapshot may have read one key early and another one late.
    history("disk")
        .snapshot("A", &[("k2", 2, "9A")], [90, 300])
        .write(0, "A", ("k", 1), "8A", [100, 110])
        .write(0, "A", ("k2", 2), "9A", [120, 130])
        .agree(&[("k", 1, "8A"), ("k2", 2, "9A")])
        .innocent();
}

#[test]
fn timestamps_without_origins_leave_ties_undecided() {
    history("disk")
        .write(0, "A", ("k", 1), "9", [100, 110])
        .write(1, "B", ("k", 2), "9", [100, 110])
        .agree(&[("k", 2, "9")])
        .innocent();
    // Origins that are not node ids may be wrong.
    history("disk")
        .write(0, "A", ("k", 1), "9", [100, 110])
        .read(1, "B", ("k", Some(1)), "9X", [200, 210])
        .agree(&[("k", 1, "9X")])
        .innocent();
    // All nodes use the same origin.
    history("disk")
        .write(0, "A", ("k", 1), "9me", [100, 110])
        .write(1, "B", ("k2", 2), "9me", [100, 110])
        .agree(&[("k", 1, "9me"), ("k2", 2, "9me")])
        .innocent();
}

/// Six keys that A and B write with one timestamp each, and what the nodes hold in the end: for each key the write of A or
/// that of B, as `wins` says.
fn tied(origins: [&str; 2], wins: impl Fn(usize, char) -> bool) -> Build {
    let keys = ["k0", "k1", "k2", "k3", "k4", "k5"];
    let shown = keys.map(|key| origins.map(|origin| format!("{}@{origin}", &key[1..])));
    let mut build = history("disk");
    for (place, (key, [of_a, of_b])) in keys.iter().zip(&shown).enumerate() {
        let (value, from) = (10 * place as i64, 100 + 20 * place as u64);
        build = build.write(0, "A", (key, value + 1), of_a, [from, from + 10]);
        build = build.write(1, "B", (key, value + 2), of_b, [from, from + 10]);
    }
    let held = |node: char| {
        let of_key = |(place, key)| {
            let second = usize::from(!wins(place, node));
            (key, 10 * place as i64 + 1 + second as i64, shown[place][second].as_str())
        };
        keys.into_iter().enumerate().map(of_key).collect::<Vec<_>>()
    };
    build.ends(&held('A'), &held('B'), &held('C'))
}

#[test]
fn any_rule_for_ties_is_right_if_all_nodes_follow_it() {
    // By value, by hash, by the number of a node: neither the greater name wins everywhere nor the smaller one.
    tied(["A", "B"], |place, _| place % 2 == 0).innocent();
    tied(["10", "9"], |_, _| true).innocent();
    tied(["10", "9"], |_, _| false).innocent();
    // What came first: A and B keep their own.
    let by_arrival = tied(["A", "B"], |place, node| place > 0 || node != 'B');
    assert_eq!(by_arrival.kinds("lww"), ["lost-update"]);
    assert_eq!(by_arrival.kinds("convergence"), ["diverged"]);
    let declared = tied(["A", "B"], |place, _| place % 2 == 0).tie("higher");
    assert_eq!(declared.kinds("lww"), ["wrong-tie-winner"]);
}

#[test]
fn names_that_are_numbers_may_be_compared_as_numbers() {
    for (rule, first) in [("higher", true), ("lower", false)] {
        tied(["10", "9"], |_, _| first).tie(rule).innocent();
        // Or as text, if all nodes do.
        tied(["10", "9"], |_, _| !first).tie(rule).innocent();
        let by_arrival = tied(["10", "9"], |place, node| (place > 0 || node != 'B') == first).tie(rule);
        assert!(!by_arrival.kinds("lww").is_empty(), "{rule}");
        let mixed = tied(["10", "9"], |place, _| (place > 1) == first).tie(rule);
        assert_eq!(mixed.kinds("lww"), ["wrong-tie-winner"], "{rule}");
    }
}

#[test]
fn an_acknowledgement_may_name_the_winner() {
    history("disk")
        .write(0, "A", ("k", 1), "9B", [100, 110])
        .write(1, "B", ("k", 2), "9B", [100, 110])
        .agree(&[("k", 2, "9B")])
        .innocent();
}

#[test]
fn keys_that_clients_did_not_write_are_ignored() {
    history("disk")
        .write(0, "A", ("k", 1), "9A", [100, 110])
        .ends(&[("k", 1, "9A"), ("_id", 1000, "")], &[("k", 1, "9A"), ("_id", 2000, "")], &[("k", 1, "9A")])
        .innocent();
}

#[test]
fn a_history_with_nothing_to_check_is_unknown() {
    let empty = history("disk").agree(&[]);
    // That processes keep running shows without any operation.
    for check in CHECKS.iter().filter(|check| check.plain.is_none() && !check.is_of_every_run) {
        let result = check.check(&empty.parse());
        assert_eq!(result.verdict, Verdict::Unknown, "{}", check.name);
        // It names a setting or a command that changes this.
        let reason = result.reason.unwrap();
        assert!(reason.contains('`'), "{}: {reason}", check.name);
    }
    // The harness was killed during the settle phase, so the replicas still had time.
    let short = history("disk")
        .write(0, "A", ("k", 1), "9A", [100, 110])
        .event(1001, "phase", None, "\"settle\"")
        .snapshot("A", &[("k", 1, "9A")], [1010, 1020])
        .snapshot("B", &[], [1010, 1020])
        .snapshot("C", &[], [1010, 1020])
        // Interrupted runs have the same final phases.
        .event(1100, "phase", None, "\"done\"");
    short.innocent();
    for check in ["convergence", "lww"] {
        let reason = short.judge(check).reason.unwrap();
        assert!(reason.starts_with("the history breaks off before the settle phase was over"), "{reason}");
    }
    // Nothing was read in the end, for two reasons.
    let written = || history("disk").write(0, "A", ("k", 1), "9A", [100, 110]);
    let done = |history: Build| history.event(1001, "phase", None, "\"done\"");
    for (history, why) in [(written(), "the run was ended before"), (done(written()), "that needs `[read]`")]
    {
        for check in ["convergence", "lww"] {
            let reason = history.judge(check).reason.unwrap();
            assert!(reason.contains(why), "{reason}");
        }
    }
    // Every acknowledgement came from a node that was not restarted.
    let calm = history("disk")
        .write(0, "A", ("k", 1), "9A", [100, 110])
        .restart("B", 200, 300)
        .agree(&[("k", 1, "9A")]);
    assert_eq!(
        calm.judge("durability").reason.unwrap(),
        "no node was restarted after it had acknowledged a write: only A acknowledges writes, so it is A that has to be killed \
         (`kill = \"A\"`)"
    );
    assert_eq!(calm.judge("lww").verdict, Verdict::Valid);
    assert_eq!(calm.judge("convergence").verdict, Verdict::Valid);
    // Without versions, the order of writes is unknown.
    let blind = history("disk")
        .write(0, "A", ("k", 1), "", [100, 110])
        .write(0, "A", ("k", 2), "", [120, 130])
        .read(0, "A", ("k", Some(2)), "", [140, 150])
        .agree(&[("k", 2, "")]);
    assert_eq!(blind.judge("monotonic-writes").verdict, Verdict::Unknown);
    assert_eq!(blind.judge("writes-follow-reads").verdict, Verdict::Unknown);
    assert_eq!(blind.judge("read-your-writes").verdict, Verdict::Valid);
}

#[test]
fn a_replica_that_answered_late_at_the_end_is_not_compared() {
    let head = r#""process":200,"f":"snapshot","node":"C""#;
    let mut build = history("disk")
        .write(0, "A", ("k", 1), "9A", [100, 110])
        .event(1001, "phase", None, "\"settle\"")
        .snapshot("C", &[], [1010, 1020])
        .snapshot("A", &[("k", 1, "9A")], [1400, 1410])
        .snapshot("B", &[("k", 1, "9A")], [1400, 1410])
        .event(1501, "phase", None, "\"done\"");
    build =
        build.raw(1100, &format!(r#"{head},"type":"invoke""#)).raw(1490, &format!(r#"{head},"type":"fail""#));
    build.innocent();
    let reason = build.judge("convergence").reason.unwrap();
    assert!(reason.starts_with("C was not seen to answer when the settle phase was over"), "{reason}");
}

/// The protocol file has the wrong place for `value`.
/// The result of one check on what could be decoded.
fn as_decoded(history: &History, name: &str) -> CheckResult {
    let run = Run::new(history);
    DecodedHistory::new(&run).of(&run).judge(find(name).unwrap())
}

#[test]
fn answers_that_were_not_understood_are_no_evidence() {
    let written = |count: i64| {
        (0..count).fold(history("disk"), |build, number| {
            let at = 10 * number as u64;
            build.write(0, "A", ("k", 100 + number), &format!("{number}A"), [at, at + 1]).read(
                0,
                "A",
                ("k", Some(number)),
                &format!("{number}A"),
                [at + 2, at + 3],
            )
        })
    };
    let verdict = |build: &crate::build::Build, name: &str| as_decoded(&build.parse(), name);
    let misread = written(20).agree(&[("k", 119, "19A")]);
    for name in ["lww", "linearizability", "staleness"] {
        let result = verdict(&misread, name);
        assert_eq!(result.verdict, Verdict::Unknown, "{name}: {:#?}", result.violations);
        let reason = result.reason.unwrap();
        assert!(reason.contains("`read`") && reason.contains("one is `1`, where `100`"), "{reason}");
        assert!(reason.ends_with("? `harness try` shows requests and answers"), "{reason}");
    }
    // Answers that were understood are still judged.
    let apart = written(20).ends(&[("k", 119, "19A")], &[("k", 118, "18A")], &[("k", 119, "19A")]);
    assert_eq!(verdict(&apart, "convergence").violations[0].kind, "diverged");
    // Snapshots that were put together of such reads may have a written value by chance.
    let mixed = written(20).ends(&[("k", 119, "19A")], &[("k", 3, "3A")], &[("k", 119, "19A")]);
    assert_eq!(verdict(&mixed, "lww").verdict, Verdict::Unknown);
    // If one value was a written one, or there are few others, the answers are taken literally.
    let once = misread.read(1, "B", ("k", Some(119)), "19A", [900, 901]);
    assert_eq!(verdict(&once, "lww").violations[0].kind, "phantom-value");
    assert_eq!(verdict(&written(5).agree(&[("k", 104, "4A")]), "lww").verdict, Verdict::Invalid);
}

/// A server may answer 404 for unknown paths as well as for missing keys.
#[test]
fn a_path_that_is_not_served_is_no_lost_write() {
    let reads = |found: Option<i64>, shown: &[(&str, i64, &str)]| {
        let build = (0..20).fold(history("disk"), |build, number| {
            let at = 10 * number as u64;
            let written = build.write(0, "A", ("k", 100 + number), &format!("{number}A"), [at, at + 1]);
            written.read(0, "A", ("k", found), "", [at + 2, at + 3])
        });
        let history = build.agree(shown).parse();
        ["read-your-writes", "convergence"].map(|name| as_decoded(&history, name))
    };
    let [unserved, convergence] = reads(None, &[("k", 119, "19A")]);
    assert_eq!(convergence.verdict, Verdict::Valid, "it looks at snapshots alone");
    assert_eq!(unserved.verdict, Verdict::Unknown, "{:#?}", unserved.violations);
    let reason = unserved.reason.unwrap();
    assert!(reason.contains("do the nodes serve the path of `[read]`"), "{reason}");
    assert!(reason.ends_with("? `harness try` shows requests and answers"), "{reason}");
    // If no node has the key, the write may be lost.
    assert_eq!(reads(None, &[])[0].verdict, Verdict::Invalid);
    assert_eq!(reads(Some(100), &[("k", 119, "19A")])[0].verdict, Verdict::Invalid);
}

/// A few reads are sufficient if none ever found a key: one client with long pauses.
#[test]
fn few_reads_of_a_path_that_is_not_served_are_no_lost_write_either() {
    let verdict = |found: bool| {
        let held = [("i", 1, "1A"), ("j", 2, "2B"), ("k", 3, "3C")];
        let build = history("disk")
            .write(0, "A", ("i", 1), "1A", [100, 110])
            .write(0, "B", ("j", 2), "2B", [200, 210])
            .write(0, "C", ("k", 3), "3C", [300, 310])
            .read(0, "B", ("i", None), "", [400, 410])
            .read(0, "C", ("j", None), "", [500, 510])
            .read(0, "C", ("k", None), "", [600, 610])
            .read(0, "A", ("i", found.then_some(1)), "", [700, 710]);
        let history = build.agree(&held).parse();
        as_decoded(&history, "read-your-writes").verdict
    };
    assert_eq!(verdict(false), Verdict::Unknown);
    // One successful read shows that the path is served.
    assert_eq!(verdict(true), Verdict::Invalid);
}

/// If replicas differed before the deadline and agreed when read after it, they may have agreed in time.
#[test]
fn replicas_that_may_have_agreed_in_time_are_not_late() {
    let seen = |differ_ms: u64| {
        let mut build = history("disk").write(0, "A", ("k", 7), "1A", [10, 11]);
        build.contract =
            build.contract.replace("\"settle_within_ms\"", "\"settle_promised\":true,\"settle_within_ms\"");
        let settled = r#"{"how":"agreed","missing":0,"took_ms":800,"unchanged_ms":0,"starved_ms":0}"#;
        build
            .event(1_001, "phase", None, "\"settle\"")
            .snapshot("A", &[("k", 7, "1A")], [differ_ms, differ_ms + 5])
            .snapshot("B", &[], [differ_ms, differ_ms + 5])
            .snapshot("A", &[("k", 7, "1A")], [1_790, 1_795])
            .snapshot("B", &[("k", 7, "1A")], [1_790, 1_795])
            .snapshot("C", &[("k", 7, "1A")], [1_790, 1_795])
            .event(1_801, "settled", None, settled)
            .event(1_802, "phase", None, "\"done\"")
            .kinds("convergence")
    };
    assert!(seen(1_490).is_empty());
    assert_eq!(seen(1_510).len(), 1);
}

/// An interrupted run proves nothing about replicas that still differed.
#[test]
fn an_interrupted_run_has_no_final_state() {
    let build = |ended: bool| {
        let build = history("disk")
            .write(0, "A", ("k", 1), "9A", [100, 110])
            .event(1_001, "phase", None, "\"settle\"")
            .snapshot("A", &[("k", 1, "9A")], [90_000, 90_010])
            .snapshot("B", &[], [90_000, 90_010])
            .snapshot("C", &[], [90_000, 90_010]);
        // Histories without `settled`, from older versions, have only this.
        if ended { build.event(90_020, "phase", None, "\"done\"") } else { build }
    };
    build(false).innocent();
    for check in ["convergence", "lww"] {
        let result = build(false).judge(check);
        assert_eq!(result.verdict, Verdict::Unknown);
        assert!(result.reason.unwrap().contains("let it go on until it ends by itself"), "{check}");
    }
    assert_eq!(build(true).kinds("convergence"), ["diverged"]);
}

/// `harness lab` lets the replicas agree in the middle of a run, and goes on.
#[test]
fn a_run_that_goes_on_after_settling_has_no_final_state() {
    let settled = r#"{"how":"stuck","missing":1,"took_ms":900,"unchanged_ms":900,"starved_ms":0}"#;
    let build = history("disk")
        .write(0, "A", ("k", 1), "9A", [100, 110])
        .event(1_001, "phase", None, "\"settle\"")
        .snapshot("A", &[("k", 1, "9A")], [1_900, 1_910])
        .snapshot("B", &[], [1_900, 1_910])
        .snapshot("C", &[], [1_900, 1_910])
        .event(1_911, "settled", None, settled)
        .event(1_912, "phase", None, "\"done\"");
    assert_eq!(build.clone().kinds("convergence"), ["diverged"]);
    let goes_on = build.event(1_913, "phase", None, "\"main\"");
    goes_on.innocent();
    assert_eq!(goes_on.judge("convergence").verdict, Verdict::Unknown);
}

/// A node that refuses a read may hold the key, or may not be the one to ask.
#[test]
fn a_refused_read_is_no_missing_key() {
    // The keys that each node shows at the end, and those that it refuses to show.
    let ends_with = |build: Build, nodes: [[&str; 2]; 3], why: &str| {
        let build = build.event(1_001, "phase", None, "\"settle\"");
        let build = ["A", "B", "C"].into_iter().zip(nodes).fold(build, |build, (node, [held, refused])| {
            let head = format!(r#""process":200,"f":"snapshot","node":"{node}""#);
            let of = |keys: &str, what: fn(&str) -> String| {
                keys.split_whitespace()
                    .map(|key| format!("\"{key}\":{}", what(key)))
                    .collect::<Vec<_>>()
                    .join(",")
            };
            let refused = of(refused, |_| "\"status 400: no\"".to_owned());
            let shown = of(held, |key| {
                let number = if key == "k" { 1 } else { 3 };
                format!(r#"{{"value":{number},"version":{{"ts":{number},"origin":"A"}}}}"#)
            });
            let told = match held {
                "" => format!(r#""type":"fail","error":"reading k: status 400: no",{why}"#),
                _ => format!(r#""type":"ok","value":{{{shown}}},"fields":{{"/refused":{{{refused}}}}}"#),
            };
            build.raw(1_400, &format!(r#"{head},"type":"invoke""#)).raw(1_400, &format!("{head},{told}"))
        });
        build.event(1_501, "phase", None, "\"done\"")
    };
    let ends = |build: Build, nodes: [[&str; 2]; 3]| {
        ends_with(build, nodes, r#""fields":{"/refused":{"k":"status 400: no"}}"#)
    };
    let written = || {
        let build = history("disk").write(0, "A", ("k", 1), "1A", [100, 110]);
        build.write_as("fail", 0, "A", ("j", 2), "", [120, 130])
    };
    let unknown = |build: &Build, why: &str| {
        build.innocent();
        let result = build.judge("convergence");
        assert_eq!(result.verdict, Verdict::Unknown, "{result:#?}");
        assert!(result.reason.as_ref().unwrap().contains(why), "{result:#?}");
    };
    // Nobody has the key.
    let result = ends(written(), [["k", "j"]; 3]).judge("convergence");
    assert_eq!(result.verdict, Verdict::Valid, "{result:#?}");
    let two = written().write(0, "A", ("i", 3), "3A", [140, 150]);
    let hidden = ends(two, [["k i", ""], ["k i", ""], ["i", "k"]]);
    unknown(&hidden, "C did not show what it holds under k, but answered `status 400: no`");
    // It may refuse all reads, as one that does not lead.
    let read = || written().read(1, "C", ("k", Some(1)), "1A", [200, 210]);
    let refuses =
        "C refused to be read (reading k: status 400: no), as a node does where only the leader may be read";
    unknown(&ends(written(), [["k", ""], ["k", ""], ["", "k"]]), refuses);
    unknown(&ends(read(), [["k", ""], ["", "k"], ["", "k"]]), "B refused to be read");
    // One that names no reason is told from one that fails by whether others can be read.
    let declines = |nodes| ends_with(written(), nodes, r#""fields":{"/declined":{"k":"status 503: no"}}"#);
    unknown(&declines([["k", ""], ["k", ""], ["", "k"]]), refuses);
    assert_eq!(declines([["", "k"]; 3]).kinds("convergence"), ["no-answer"]);
    let misread = ends_with(written(), [["k", ""], ["k", ""], ["", "k"]], r#""raw":"no""#);
    unknown(&misread, "C about its state were not understood (reading k: status 400: no)");
    // But not if it was read before, and the others still are.
    let silent = ends(read(), [["k", ""], ["k", ""], ["", "k"]]).judge("convergence").violations;
    assert_eq!(silent.len(), 1, "{silent:#?}");
    assert_eq!((silent[0].kind, silent[0].nodes.join(" ")), ("no-answer", "C".to_owned()));
    assert_eq!(&*silent[0].cause, "The last request to C ended with: reading k: status 400: no.");
}
