//! The `quorum` check on handwritten histories: what it proves, and what a correct store may do.

use checks::Verdict;
use histories::history::History;

use crate::build::Build;
use crate::build::quorum::{Said, quorum};

const MET: &str = r#""achieved":true,"acks":2"#;

/// Checks that there is one violation, and none without any one of its operations. Returns its kind.
fn minimal(build: &Build, kind: &str) {
    let result = build.judge("quorum");
    let [violation] = &result.violations[..] else { panic!("{kind}: {:#?}", result.violations) };
    assert_eq!(violation.kind, kind, "{violation:#?}");
    let history = build.parse();
    let judge = |ops: &[u64]| {
        let mut history: History = history.clone();
        history.ops.retain(|op| ops.contains(&op.index) || op.snapshot().is_some());
        checks::find("quorum").unwrap().check(&history).violations
    };
    assert_eq!(judge(&violation.ops).len(), 1, "{violation:#?}");
    for gone in &violation.ops {
        let rest: Vec<u64> = violation.ops.iter().copied().filter(|op| op != gone).collect();
        if history.ops.iter().any(|op| op.index == *gone && op.snapshot().is_some()) {
            continue;
        }
        assert!(judge(&rest).is_empty(), "without {gone}: {violation:#?}");
    }
}

#[test]
fn a_quorum_across_a_partition_is_impossible() {
    let isolated = |times| {
        quorum("disk", 2, 2).isolate("A", 5_000, 9_000).does(1, "A", Said::write("k", 1, "1", MET), times)
    };
    let build = isolated([6_000, 6_400]);
    minimal(&build, "impossible-quorum");
    let violation = &build.judge("quorum").violations[0];
    assert_eq!(
        violation.story,
        "Process 1 wrote k = 1 at A (ts 1 of A), acknowledged at 6.400 s. The answer says that 2 replicas hold it, but from \
         6.000 s to 6.400 s A could reach nobody but itself."
    );
    assert_eq!(
        (&violation.nodes[..], &violation.faults[..]),
        (&["A".to_owned()][..], &["partition  5.0–9.0 s".to_owned()][..])
    );
    // The other side has two nodes.
    let other = quorum("disk", 2, 2).isolate("A", 5_000, 9_000).does(
        1,
        "B",
        Said::write("k", 1, "1", MET),
        [6_000, 6_400],
    );
    assert!(other.kinds("quorum").is_empty());
    assert_eq!(other.judge("quorum").evidence["claims_while_cut_off"], 1);
    // Two of three nodes are the quorum: an answer without a number would be right whatever the store did.
    let silent = |times| {
        let cut = quorum("disk", 2, 2).isolate("A", 5_000, 9_000);
        cut.does(1, "B", Said::write("k", 1, "1", r#""achieved":true"#), times).judge("quorum")
    };
    assert_eq!(
        (silent([6_000, 6_400]).verdict, silent([6_000, 6_400]).violations.len()),
        (Verdict::Unknown, 0)
    );
    let three = Said::write("k", 1, "1", r#""achieved":true,"acks":3"#);
    let other = quorum("disk", 2, 2).isolate("A", 5_000, 9_000).does(1, "B", three, [6_000, 6_400]);
    minimal(&other, "impossible-quorum");
    // Its start and end are uncertain: the cut may have started after it was recorded and ended before.
    for times in [[5_400, 6_000], [4_900, 8_000], [6_000, 8_600], [8_600, 8_900], [6_000, 9_500]] {
        assert!(isolated(times).kinds("quorum").is_empty(), "{times:?}");
    }
}

#[test]
fn a_link_that_delivered_nothing_was_cut_from_its_record_on() {
    let cut = |delivered: &str| {
        let mut build = quorum("disk", 2, 2).isolate("A", 5_000, 9_000);
        for (_, text) in &mut build.events {
            *text = text
                .replace("\"held_bytes\":9", &format!("\"held_bytes\":9,\"delivered_bytes\":{delivered}"));
        }
        build
    };
    let acked =
        |delivered, times| cut(delivered).does(1, "A", Said::write("k", 1, "1", MET), times).kinds("quorum");
    assert_eq!(acked("0", [5_001, 5_500]), ["impossible-quorum"]);
    assert!(acked("1", [5_001, 5_500]).is_empty());
    assert!(acked("0", [4_999, 5_500]).is_empty());
    assert!(acked("0", [5_001, 8_600]).is_empty());
}

#[test]
fn claims_can_have_several_forms() {
    let with = |claim: &'static str, kind: &'static str| {
        let said = Said::write("k", 1, "1", claim).kind(kind);
        quorum("disk", 2, 2).isolate("A", 5_000, 9_000).does(1, "A", said, [6_000, 6_400]).kinds("quorum")
    };
    assert_eq!(with("", "ok"), ["impossible-quorum"]);
    assert_eq!(with(r#""achieved":true"#, "ok"), ["impossible-quorum"]);
    assert_eq!(with(r#""acks":2"#, "ok"), ["impossible-quorum"]);
    assert_eq!(with(r#""achieved":false,"acks":2"#, "info"), ["impossible-quorum"]);
    assert!(with(r#""acks":1"#, "ok").is_empty());
    assert!(with(r#""achieved":false,"acks":1"#, "info").is_empty());
    assert!(with(r#""achieved":false"#, "ok").is_empty());
    assert!(with("", "info").is_empty());
    assert!(with(r#""achieved":true"#, "fail").is_empty());
    // More copies than nodes, without any fault.
    let four = Said::write("k", 1, "1", r#""achieved":true,"acks":4"#);
    minimal(&quorum("disk", 2, 2).does(1, "A", four, [100, 110]), "impossible-quorum");
    // A delete is a write.
    let delete =
        quorum("disk", 2, 2).isolate("A", 5_000, 9_000).does(1, "A", Said::delete("k", "2"), [6_000, 6_400]);
    minimal(&delete, "impossible-quorum");
}

#[test]
fn nodes_may_relay_and_answers_must_return() {
    let acked = |build: Build| build.does(1, "A", Said::write("k", 1, "1", r#""acks":3"#), [6_000, 6_400]);
    // A hears C through B.
    let relayed = acked(quorum("disk", 2, 2).cut(&["A→C", "C→A"], 5_000, 9_000));
    assert!(relayed.kinds("quorum").is_empty());
    // Messages from C reach no node; messages from A still do.
    let mute = acked(quorum("disk", 2, 2).cut(&["C→A", "C→B"], 5_000, 9_000));
    minimal(&mute, "impossible-quorum");
    let deaf = acked(quorum("disk", 2, 2).cut(&["A→C", "B→C"], 5_000, 9_000));
    minimal(&deaf, "impossible-quorum");
    let one_way = acked(quorum("disk", 2, 2).cut(&["A→C"], 5_000, 9_000));
    assert!(one_way.kinds("quorum").is_empty());
    // A paused node relays nothing.
    let stopped = acked(quorum("disk", 2, 2).cut(&["A→C", "C→A"], 5_000, 9_000).pause("B", 5_100, 9_100));
    minimal(&stopped, "impossible-quorum");
    assert!(stopped.judge("quorum").violations[0].story.contains("A could reach nobody but itself"));
}

#[test]
fn only_effective_faults_within_their_bounds_count() {
    let acked =
        |build: Build| build.does(1, "A", Said::write("k", 1, "1", MET), [6_000, 6_400]).kinds("quorum");
    let links = ["A→B", "B→A", "A→C", "C→A"];
    assert_eq!(acked(quorum("disk", 2, 2).cut(&links, 5_000, 9_000)), ["impossible-quorum"]);
    assert!(acked(quorum("disk", 2, 2).fault("partition", &links, "", 5_000, 9_000, false)).is_empty());
    assert!(acked(quorum("disk", 2, 2).fault("delay", &links, "", 5_000, 9_000, true)).is_empty());
    let past = r#"{"from":"B","to":"A","seen":1}"#;
    assert!(
        acked(quorum("disk", 2, 2).cut(&links, 5_000, 9_000).event(9_500, "bypass", None, past)).is_empty()
    );
    // Between two successive cuts there is a gap of unknown length; there is none if they overlap.
    let twice = |second| quorum("disk", 2, 2).cut(&links, 2_000, 6_200).cut(&links, second, 9_000);
    assert!(acked(twice(5_900)).is_empty());
    assert_eq!(acked(twice(5_000)), ["impossible-quorum"]);
}

#[test]
fn dead_and_paused_nodes_store_nothing() {
    let acked = |build: Build, times| {
        build.does(1, "A", Said::write("k", 1, "1", r#""acks":3"#), times).kinds("quorum")
    };
    let dead = || quorum("disk", 2, 2).restart("C", 5_000, 9_000);
    assert_eq!(acked(dead(), [5_100, 8_000]), ["impossible-quorum"]);
    // It was alive at the invocation or again before the answer; a start may be recorded late.
    for times in [[4_990, 8_000], [5_100, 8_700], [5_100, 9_500]] {
        assert!(acked(dead(), times).is_empty(), "{times:?}");
    }
    let paused = || quorum("disk", 2, 2).pause("C", 5_000, 9_000);
    assert_eq!(acked(paused(), [5_600, 8_000]), ["impossible-quorum"]);
    for times in [[5_400, 8_000], [5_600, 8_600], [5_600, 9_500]] {
        assert!(acked(paused(), times).is_empty(), "{times:?}");
    }
    // It was started during a pause and runs until it is paused itself.
    let restarted = || quorum("disk", 2, 2).pause("C", 4_000, 9_900).restart("C", 5_000, 6_000);
    assert_eq!(acked(restarted(), [6_600, 8_000]), ["impossible-quorum"]);
    assert!(acked(restarted(), [5_600, 6_100]).is_empty());
    // Never confirmed as paused.
    let unseen = quorum("disk", 2, 2).fault("pause", &[], "B", 5_000, 9_000, true);
    assert!(
        acked(unseen.fault("slow", &[], "C", 5_001, 9_000, true), [5_600, 8_000]) == ["impossible-quorum"]
    );
    assert!(
        acked(quorum("disk", 2, 2).fault("slow", &[], "C", 5_000, 9_000, true), [5_600, 8_000]).is_empty()
    );
}

fn two_writes() -> Build {
    quorum("disk", 2, 2).does(1, "A", Said::write("k", 1, "1", ""), [100, 110]).does(
        1,
        "A",
        Said::write("k", 2, "2", ""),
        [200, 210],
    )
}

#[test]
fn a_strong_read_returns_acknowledged_writes() {
    minimal(&two_writes().does(2, "B", Said::strong("k", Some(1), "1"), [300, 310]), "stale-strong-read");
    minimal(&two_writes().does(2, "B", Said::strong("k", None, ""), [300, 310]), "stale-strong-read");
    for fine in [
        two_writes().does(2, "B", Said::strong("k", Some(2), "2"), [300, 310]),
        // It was invoked before the second write was acknowledged.
        two_writes().does(2, "B", Said::strong("k", Some(1), "1"), [205, 310]),
        // Other levels have weaker guarantees.
        two_writes().does(2, "B", Said::read("eventual-read", "k", Some(1), "1"), [300, 310]),
        two_writes().does(2, "B", Said::read("session-read", "k", Some(1), "1"), [300, 310]),
        // It may return newer writes, acknowledged or not.
        two_writes().does(3, "A", Said::write("k", 3, "", "").kind("info"), [120, 1_000]).does(
            2,
            "B",
            Said::strong("k", Some(3), "9"),
            [300, 310],
        ),
        two_writes().does(3, "A", Said::delete("k", "").kind("info"), [20, 90]).does(
            2,
            "B",
            Said::strong("k", None, ""),
            [300, 310],
        ),
    ] {
        assert!(fine.kinds("quorum").is_empty(), "{}", fine.text());
    }
    // With R + W <= N it may miss the write.
    let loose = quorum("disk", 1, 2)
        .does(1, "A", Said::write("k", 1, "1", ""), [100, 110])
        .does(1, "A", Said::write("k", 2, "2", ""), [200, 210])
        .does(2, "B", Said::strong("k", Some(1), "1"), [300, 310]);
    assert!(loose.kinds("quorum").is_empty());
}

#[test]
fn without_versions_sequential_writes_are_ordered_by_time() {
    let writes = |first: [u64; 2], second: [u64; 2]| {
        quorum("disk", 2, 2)
            .does(1, "A", Said::write("k", 1, "", ""), first)
            .does(2, "A", Said::write("k", 2, "", ""), second)
            .does(3, "B", Said::strong("k", Some(1), ""), [300, 310])
    };
    minimal(&writes([100, 110], [200, 210]), "stale-strong-read");
    assert!(writes([100, 205], [200, 210]).kinds("quorum").is_empty());
    assert!(writes([200, 210], [100, 110]).kinds("quorum").is_empty());
    let unsure = quorum("disk", 2, 2)
        .does(1, "A", Said::write("k", 1, "", "").kind("info"), [100, 110])
        .does(2, "A", Said::write("k", 2, "", ""), [200, 210])
        .does(3, "B", Said::strong("k", Some(1), ""), [300, 310]);
    assert!(unsure.kinds("quorum").is_empty());
    // A value that returns with a newer version than in its acknowledgement is still the older write.
    let relabelled = two_writes().does(3, "B", Said::strong("k", Some(1), "7"), [300, 310]);
    minimal(&relabelled, "stale-strong-read");
}

#[test]
fn versions_that_a_new_leader_begins_anew_excuse_nothing() {
    let read = |second: &str, claims: [&str; 2], write| {
        quorum("disk", write, 4 - write)
            .does(1, "A", Said::write("k", 1, "41", claims[0]), [100, 110])
            .does(1, "B", Said::write("k", 2, second, claims[1]), [200, 210])
            .does(2, "B", Said::strong("k", Some(1), "41"), [300, 310])
    };
    let led = [r#""term":1,"leader":"A""#, r#""term":2,"leader":"B""#];
    minimal(&read("7", led, 2), "stale-strong-read");
    let cause = read("7", led, 2).judge("quorum").violations[0].cause.to_string();
    assert_eq!(cause, "Versions went back: A had given ts 41 of A, and later B gave ts 7 of B.");
    // Without a leader the greater timestamp may win, whoever wrote last; and W = 1 orders nothing.
    assert!(read("7", ["", ""], 2).kinds("quorum").is_empty());
    assert!(read("7", led, 1).kinds("quorum").is_empty());
}

#[test]
fn deleted_values_stay_deleted() {
    let deleted = |shown: Said| {
        quorum("disk", 2, 2)
            .does(1, "A", Said::write("k", 1, "1", ""), [100, 110])
            .does(1, "A", Said::delete("k", "2"), [200, 210])
            .does(2, "B", shown, [300, 310])
    };
    minimal(&deleted(Said::strong("k", Some(1), "1")), "deleted-value-returned");
    assert!(deleted(Said::strong("k", None, "")).kinds("quorum").is_empty());
    let unversioned = quorum("disk", 2, 2)
        .does(1, "A", Said::write("k", 1, "", ""), [100, 110])
        .does(1, "A", Said::delete("k", ""), [200, 210])
        .does(2, "B", Said::strong("k", Some(1), ""), [300, 310]);
    minimal(&unversioned, "deleted-value-returned");
    // Written again after the delete, it must exist again.
    let again = |value, shown| {
        quorum("disk", 2, 2)
            .does(1, "A", Said::delete("k", "1"), [100, 110])
            .does(1, "A", Said::write("k", 1, "2", ""), [200, 210])
            .does(2, "B", Said::strong("k", value, shown), [300, 310])
    };
    minimal(&again(None, ""), "stale-strong-read");
    assert!(again(Some(1), "2").kinds("quorum").is_empty());
}

#[test]
fn versions_may_begin_anew_after_a_delete() {
    let write = |value, version| Said::write("k", value, version, "");
    let again = |version| {
        quorum("disk", 2, 2)
            .does(1, "A", write(1, "1"), [100, 110])
            .does(1, "A", write(2, "2"), [200, 210])
            .does(1, "A", Said::delete("k", ""), [300, 310])
            .does(1, "A", write(3, version), [400, 410])
    };
    let new = [("k", 3, "1")];
    let read = |value, version| Said::strong("k", Some(value), version);
    let correct = again("1")
        .does(1, "A", Said::read("session-read", "k", Some(3), "1"), [500, 510])
        .does(2, "B", read(3, "1"), [500, 510])
        .settles(&new, &new, &new);
    correct.innocent();
    assert_eq!(correct.judge("quorum").verdict, Verdict::Valid);
    // What is older in time is still missed.
    let old = [("k", 2, "2")];
    let stale = again("1").does(2, "B", read(2, "2"), [500, 510]).settles(&old, &old, &old);
    assert_eq!(stale.kinds("quorum"), ["lost-acknowledged", "stale-strong-read"]);
    // Versions that go on order writes across a delete, whatever the time.
    let onward = again("4").does(3, "A", write(4, "5"), [390, 600]).does(2, "B", read(3, "4"), [700, 710]);
    assert_eq!(onward.kinds("quorum"), ["stale-strong-read"]);
}

#[test]
fn the_clocks_of_several_nodes_are_not_taken_for_versions_that_begin_anew() {
    let write = |value, version| Said::write("k", value, version, "");
    let build = |outcome, delete_ms: [u64; 2], held: (&str, i64, &str)| {
        quorum("disk", 2, 2)
            .does(1, "A", write(1, "1"), [100, 110])
            .does(1, "A", write(2, "2"), [120, 130])
            .does(1, "A", write(3, "3"), [140, 150])
            .does(2, "C", Said::delete("k", "1").kind(outcome), delete_ms)
            .does(3, "B", write(4, "1"), [300, 310])
            .does(3, "B", Said::strong("k", Some(held.1), held.2), [400, 410])
            .settles(&[held], &[held], &[held])
    };
    for (outcome, delete_ms) in [("ok", [200, 210]), ("ok", [295, 305]), ("info", [200, 210])] {
        assert!(build(outcome, delete_ms, ("k", 3, "3")).kinds("quorum").is_empty(), "the highest wins");
        assert!(build(outcome, delete_ms, ("k", 4, "1")).kinds("quorum").is_empty(), "they began anew");
    }
    let wrong = build("ok", [50, 60], ("k", 4, "1")).kinds("quorum");
    assert!(wrong.contains(&"stale-strong-read"), "no delete lies between the two: {wrong:?}");
}

#[test]
fn lost_copies_excuse_a_strong_read_only_without_a_disk() {
    let build = |durability| {
        quorum(durability, 2, 2)
            .does(1, "A", Said::write("k", 1, "1", ""), [100, 110])
            .restart("B", 1_000, 2_000)
            .does(2, "C", Said::strong("k", None, ""), [3_000, 3_010])
    };
    assert_eq!(build("disk").kinds("quorum"), ["stale-strong-read"]);
    assert!(build("memory").kinds("quorum").is_empty());
    assert!(build("replicated").kinds("quorum").is_empty());
    // After a restart the same proves less, as B may have forgotten its vote, but it is not `valid`.
    let later = |durability, seen| {
        quorum(durability, 2, 2)
            .restart("B", 1_000, 2_000)
            .does(1, "A", Said::write("k", 1, "", ""), [3_000, 3_010])
            .does(2, "C", Said::strong("k", seen, ""), [4_000, 4_010])
            .judge("quorum")
    };
    assert_eq!(later("disk", None).verdict, Verdict::Invalid);
    let doubtful = later("memory", None);
    assert_eq!(doubtful.verdict, Verdict::Unknown, "{doubtful:#?}");
    assert!(doubtful.reason.as_ref().unwrap().contains("forgotten whom it elected"), "{doubtful:#?}");
    assert_eq!(later("memory", Some(1)).verdict, Verdict::Valid);
}

/// B and C end by themselves, and come back empty.
#[test]
fn followers_that_crash_may_have_held_what_they_lack() {
    let found = |durability: &str, at_a: &[(&str, i64, &str)]| {
        let build = quorum(durability, 2, 2).does(1, "A", Said::write("k", 1, "1", ""), [100, 110]);
        let crash = |build: Build, node| {
            let ended = build.event(1000, "exit", Some(node), r#"{"pid":1,"code":1,"expected":false}"#);
            ended.event(2000, "start", Some(node), r#"{"pid":2}"#)
        };
        ["B", "C"].into_iter().fold(build, crash).settles(at_a, &[], &[]).kinds("quorum")
    };
    assert_eq!(found("memory", &[("k", 1, "1")]), [""; 0]);
    assert_eq!(found("disk", &[("k", 1, "1")]), ["too-few-replicas"]);
    assert_eq!(found("memory", &[]), ["lost-acknowledged"], "no fault excuses that");
}

#[test]
fn durability_says_when_too_many_nodes_were_restarted_to_judge_it() {
    let held: &[_] = &[("k", 1, "1")];
    let build = quorum("memory", 2, 2).does(1, "A", Said::write("k", 1, "1", ""), [100, 110]);
    let result =
        build.restart("B", 1000, 2000).restart("C", 1001, 2000).settles(held, held, held).judge("durability");
    assert!(result.reason.as_ref().unwrap().starts_with("so many nodes were restarted"), "{result:#?}");
}

/// A is restarted, and counts its versions anew. B and C keep what has the higher one.
#[test]
fn a_write_that_lost_to_an_earlier_one_after_a_restart_is_not_taken_for_kept() {
    let (old, new): (&[_], &[_]) = (&[("k", 1, "9")], &[("k", 2, "1")]);
    let judged = |at_b| {
        let build = quorum("memory", 2, 2).does(1, "A", Said::write("k", 1, "9", ""), [100, 110]);
        let build = build.restart("A", 1000, 2000).does(1, "A", Said::write("k", 2, "1", ""), [3000, 3010]);
        build.settles(new, at_b, old).judge("quorum")
    };
    let reason = judged(old).reason.unwrap_or_default();
    assert!(reason.contains("k holds 1. That is a loss, unless a node that was restarted"), "{reason}");
    assert_eq!(judged(old).verdict, Verdict::Unknown);
    assert!(!judged(new).reason.unwrap_or_default().contains("That is a loss"), "W replicas have it");
}

#[test]
fn an_acknowledged_write_exists_at_the_end() {
    let old: &[(&str, i64, &str)] = &[("k", 1, "1")];
    let new: &[(&str, i64, &str)] = &[("k", 2, "2")];
    assert_eq!(two_writes().settles(old, old, old).kinds("quorum"), ["lost-acknowledged"]);
    assert_eq!(two_writes().settles(&[], &[], &[]).kinds("quorum"), ["lost-acknowledged"]);
    for fine in [[new, new, old], [old, new, new], [new, new, new]] {
        assert!(two_writes().settles(fine[0], fine[1], fine[2]).kinds("quorum").is_empty());
    }
    for scarce in [[new, old, old], [old, old, new]] {
        let found = two_writes().settles(scarce[0], scarce[1], scarce[2]).kinds("quorum");
        assert_eq!(found, ["too-few-replicas"]);
    }
    let deleted = || two_writes().does(1, "A", Said::delete("k", "3"), [300, 310]);
    assert!(deleted().settles(&[], &[], &[]).kinds("quorum").is_empty());
    assert_eq!(deleted().settles(new, new, new).kinds("quorum"), ["lost-acknowledged"]);
    assert!(deleted().settles(new, &[], &[]).kinds("quorum").is_empty());
    assert_eq!(deleted().settles(new, &[], new).kinds("quorum"), ["too-few-replicas"]);
    let unsure = two_writes().does(1, "A", Said::delete("k", "").kind("info"), [20, 30]);
    assert!(unsure.settles(&[], &[], &[]).kinds("quorum").is_empty());
    // The old leader's data was replicated as if it were new.
    let news: &[(&str, i64, &str)] = &[("k", 1, "9")];
    assert_eq!(two_writes().settles(news, news, news).kinds("quorum"), ["lost-acknowledged"]);
    // Fewer than two nodes without a restart prove nothing.
    let crashed = |durability, nodes: &[&str]| {
        let mut build = quorum(durability, 2, 2).does(1, "A", Said::write("k", 1, "1", ""), [100, 110]);
        for node in nodes {
            build = build.restart(node, 1_000 + u64::from(node.as_bytes()[0]), 2_000);
        }
        build.settles(&[], &[], &[]).kinds("quorum")
    };
    assert_eq!(crashed("memory", &["A"]), ["lost-acknowledged"]);
    assert!(crashed("memory", &["A", "B"]).is_empty());
    assert_eq!(crashed("disk", &["A", "B", "C"]), ["lost-acknowledged"]);
}

/// B is dead, A leads and C follows; `writes` are sent to each node and refused.
fn refusing(kind: &str, nodes: &[&str], writes: u64, roles: [(&str, u64); 3]) -> Build {
    let mut build =
        quorum("disk", 2, 2).elect_within(2_000).restart("B", 5_000, 12_000).statuses(roles, [100, 19_000]);
    for (place, node) in nodes.iter().enumerate() {
        for count in 0..writes {
            let (ms, value) = (7_600 + 400 * count, 100 * place as u64 + count);
            let said = Said::write("k", value as i64, "", r#""role":"leader""#).kind(kind);
            build = build.does(10 + place as u64 + 10 * count, node, said, [ms, ms + 100]);
        }
    }
    build
}

const A_LEADS: [(&str, u64); 3] = [("leader", 1), ("follower", 1), ("follower", 1)];
const NOBODY_LEADS: [(&str, u64); 3] = [("follower", 1), ("follower", 1), ("follower", 1)];

#[test]
fn writes_refused_although_a_quorum_is_available() {
    for kind in ["fail", "info"] {
        let build = refusing(kind, &["A"], 9, A_LEADS);
        let result = build.judge("quorum");
        assert_eq!(build.kinds("quorum"), ["refused-with-quorum"], "{:#?}", result.evidence);
        let violation = &result.violations[0];
        assert_eq!(violation.nodes, ["A"]);
        assert!(
            violation.story.starts_with("A and C could talk to each other from 5.000 s on, led by A: enough for W = 2. Yet from 2.0 s later until 11.500 s not one write to the leader was acknowledged"),
            "{}",
            violation.story
        );
        assert_eq!(violation.ops.len(), 5);
    }
    // No node claims to lead, and all refuse.
    assert_eq!(refusing("fail", &["A", "C"], 9, NOBODY_LEADS).kinds("quorum"), ["refused-with-quorum"]);
    // Followers may refuse, and a few writes prove nothing.
    assert!(refusing("fail", &["C"], 9, A_LEADS).kinds("quorum").is_empty());
    assert!(refusing("fail", &["A"], 9, NOBODY_LEADS).kinds("quorum").is_empty());
    assert!(refusing("fail", &["A"], 4, A_LEADS).kinds("quorum").is_empty());
    // Nodes that waited for a CPU may have needed the time to elect a leader.
    let undecided = |nodes: &[&str]| {
        let waited = r#"{"waited_ms":5000,"watched_ms":5000}"#;
        let build = refusing("fail", nodes, 9, A_LEADS).event(11_000, "starved", Some("A"), waited);
        let result = build.judge("quorum");
        result.verdict == Verdict::Unknown && result.reason.unwrap_or_default().contains("waited for a CPU")
    };
    assert_eq!([undecided(&["A"]), undecided(&["C"])], [true, false]);
}

#[test]
fn one_success_or_any_doubt_excuses_refusals() {
    let refusing = || refusing("fail", &["A"], 9, A_LEADS);
    let served = Said::write("k", 999, "5", "");
    assert!(refusing().does(77, "C", served, [9_000, 9_010]).kinds("quorum").is_empty());
    assert!(refusing().does(77, "A", served, [5_000, 9_010]).kinds("quorum").is_empty());
    // A success long before does not count.
    assert_eq!(refusing().does(77, "A", served, [1_000, 1_010]).kinds("quorum"), ["refused-with-quorum"]);
    // Another fault at the same time, whether it took effect or not.
    for (f, links, target) in [
        ("pause", &[][..], "C"),
        ("slow", &[], "A"),
        ("delay", &["A→C"], ""),
        ("whatever", &[], "C"),
        ("new", &[], ""),
    ] {
        let build = refusing().fault(f, links, target, 4_000, 15_000, false);
        assert!(build.kinds("quorum").is_empty(), "{f}");
    }
    // A partitioned B affects no other node; but if only its incoming links are cut, it may.
    let cut = |links: &[&str]| {
        let mut build = refusing();
        build.events.retain(|(_, text)| !text.contains("kill") && !text.contains("\"exit\""));
        build.cut(links, 5_000, 12_000)
    };
    assert_eq!(cut(&["A→B", "B→A", "C→B", "B→C"]).kinds("quorum"), ["refused-with-quorum"]);
    assert_eq!(cut(&["B→A", "B→C"]).kinds("quorum"), ["refused-with-quorum"]);
    assert!(cut(&["A→B", "C→B"]).kinds("quorum").is_empty());
    // Without a promise there is no violation.
    let mut silent = refusing();
    silent.contract = silent.contract.replace("\"elect_within_ms\":2000,", "");
    assert!(silent.kinds("quorum").is_empty());
}

#[test]
fn a_busy_machine_excuses_refusals() {
    // Other answers of the nodes stop or take long.
    let mut late = quorum("disk", 2, 2).elect_within(2_000);
    for second in 0..9 {
        late = late.statuses(A_LEADS, [1_900 * second + 100, 1_900 * second + 900]);
    }
    let mut slow = quorum("disk", 2, 2).elect_within(2_000);
    for ms in (100..19_000).step_by(400) {
        for (place, node) in ["A", "B", "C"].into_iter().enumerate() {
            slow = slow.status(
                900 + place as u64,
                node,
                if place == 0 { "leader" } else { "follower" },
                Some(1),
                [ms, ms + 350],
            );
        }
    }
    for count in 0..9 {
        let ms = 3_000 + 1_000 * count;
        let said = Said::write("k", count as i64, "", r#""role":"leader""#).kind("info");
        late = late.does(100 + count, "A", said, [ms, ms + 900]);
        slow = slow.does(100 + count, "A", said, [ms, ms + 900]);
    }
    assert!(late.kinds("quorum").is_empty());
    assert!(slow.kinds("quorum").is_empty());
}

#[test]
fn a_history_with_nothing_to_check_is_unknown() {
    let plain =
        crate::build::history("disk").write(0, "A", ("k", 1), "1A", [100, 110]).agree(&[("k", 1, "1A")]);
    let result = plain.judge("quorum");
    assert_eq!(result.verdict, Verdict::Unknown);
    let reason = result.reason.unwrap();
    assert!(
        reason.starts_with("no answer claims a write quorum, and the workload declares none"),
        "{reason}"
    );
    let idle = quorum("disk", 2, 2).does(1, "A", Said::write("k", 1, "1", MET), [100, 110]);
    assert_eq!(idle.judge("quorum").verdict, Verdict::Unknown);
    let read = two_writes().does(2, "B", Said::strong("k", Some(2), "2"), [300, 310]);
    assert_eq!(read.judge("quorum").verdict, Verdict::Valid);
}

#[test]
fn a_key_that_was_not_deleted_is_not_missing_whatever_w_is() {
    let unversioned = |shown: Option<i64>| {
        let write = |value| Said::write("k", value, "", "");
        let end: Vec<(&str, i64, &str)> = shown.iter().map(|value| ("k", *value, "")).collect();
        let build =
            quorum("disk", 1, 1).does(1, "A", write(1), [100, 110]).does(1, "A", write(2), [200, 210]);
        build.settles(&end, &end, &end)
    };
    assert_eq!(unversioned(None).kinds("quorum"), ["lost-acknowledged"]);
    // With W = 1 the order of two writes is unknown: only values in the final state are known to be kept.
    for value in [1, 2] {
        let result = unversioned(Some(value)).judge("quorum");
        assert!(result.violations.is_empty(), "{result:#?}");
        assert_eq!(result.evidence["final_writes"], 1);
    }
}
