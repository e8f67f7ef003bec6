//! Each read is checked against the guarantee of its level; a delete is a write of nothing.

use checks::Verdict;
use histories::seed::Rng;

use crate::build::Build;
use crate::build::quorum::{Said, quorum};
use crate::tiers::soak;

fn session(read: Said, at: &str) -> Build {
    quorum("disk", 2, 2)
        .does(1, "A", Said::write("k", 1, "1", ""), [100, 110])
        .does(1, "A", Said::write("k", 2, "5", ""), [200, 210])
        .does(1, at, read, [300, 310])
}

#[test]
fn a_session_read_returns_the_sessions_writes_at_any_node() {
    for at in ["A", "B"] {
        for read in [Said::read("session-read", "k", Some(1), "1"), Said::read("session-read", "k", None, "")]
        {
            let result = session(read, at).judge("read-your-writes");
            let [violation] = &result.violations[..] else { panic!("{result:#?}") };
            assert_eq!((violation.kind, violation.ops.len()), ("read-your-writes", 2));
        }
        for fine in
            [("session-read", Some(2), "5"), ("eventual-read", Some(1), "1"), ("eventual-read", None, "")]
        {
            let read = Said::read(fine.0, "k", fine.1, fine.2);
            assert!(session(read, at).kinds("read-your-writes").is_empty(), "{fine:?}");
        }
    }
    // A plain read must only return writes at the same node.
    let plain = Said::read("read", "k", Some(1), "1");
    assert_eq!(session(plain, "A").kinds("read-your-writes"), ["read-your-writes"]);
    assert!(session(plain, "B").kinds("read-your-writes").is_empty());
    // A write of another session.
    let other = quorum("disk", 2, 2).does(1, "A", Said::write("k", 1, "1", ""), [100, 110]).does(
        2,
        "B",
        Said::read("session-read", "k", None, ""),
        [300, 310],
    );
    assert!(other.kinds("read-your-writes").is_empty());
}

#[test]
fn a_higher_version_does_not_make_an_earlier_write_of_a_leader_newer() {
    let is_stale = |write_quorum, claim, other_acked_ms| {
        let build = quorum("disk", write_quorum, 2)
            .does(2, "A", Said::write("k", 1, "9", claim), [100, other_acked_ms])
            .does(1, "B", Said::write("k", 2, "5", claim), [200, 210])
            .does(1, "C", Said::read("session-read", "k", Some(1), "9"), [300, 310]);
        build.kinds("read-your-writes") == ["read-your-writes"]
    };
    assert!(is_stale(2, r#""term":1"#, 110));
    assert!(!is_stale(2, r#""term":1"#, 205), "the writes overlap");
    assert!(!is_stale(2, "", 110), "without a leader the versions decide");
    assert!(!is_stale(1, r#""term":1"#, 110), "the quorums need not intersect");
}

#[test]
fn a_delete_is_ordered_like_any_other_write() {
    const LED: &str = r#""term":1"#;
    let judge = |write_quorum, deleter, [deleted, written]: [&str; 2], claim, deleted_ms| {
        let build = |f| {
            quorum("disk", write_quorum, 4 - write_quorum)
                .does(deleter, "A", Said::delete("k", deleted), [100, deleted_ms])
                .does(1, "B", Said::write("k", 2, written, claim), [200, 210])
                .does(1, "C", Said::read(f, "k", None, ""), [300, 310])
        };
        let is_strong_stale = build("strong-read").kinds("quorum") == ["stale-strong-read"];
        (build("session-read").judge("read-your-writes").verdict, is_strong_stale)
    };
    for versions in [["9", "5"], ["", "5"], ["", ""]] {
        assert_eq!(judge(2, 2, versions, LED, 110), (Verdict::Invalid, true), "{versions:?}");
        assert_eq!(judge(2, 2, versions, LED, 205), (Verdict::Valid, false), "{versions:?} overlap");
    }
    assert_eq!(
        judge(2, 2, ["9", "5"], "", 110),
        (Verdict::Valid, false),
        "without a leader the versions decide"
    );
    assert_eq!(judge(1, 2, ["", ""], LED, 110).0, Verdict::Unknown, "the quorums need not intersect");
    assert_eq!(judge(1, 1, ["", ""], LED, 110).0, Verdict::Invalid, "a session knows its own order");
}

/// The second write is never seen again: the read and all replicas show what the first one, or a delete, has left.
#[test]
fn without_a_leader_a_hidden_version_leaves_the_order_of_two_writes_open() {
    for (value, process) in [(Some(1), 1), (Some(1), 2), (None, 1), (None, 2)] {
        let verdicts = |[first, second]: [&str; 2], claim| {
            let earlier = match value {
                Some(value) => Said::write("k", value, first, claim),
                None => Said::delete("k", first),
            };
            let read = |f| Said::read(f, "k", value, if value.is_some() { first } else { "" });
            // Enough that can be compared, so that only the doubt about `k` stands against `valid`.
            let start = || {
                quorum("disk", 2, 2)
                    .does(
                        1,
                        "A",
                        Said::write("j", 7, if second.is_empty() { first } else { second }, claim),
                        [30, 40],
                    )
                    .does(1, "A", Said::read("session-read", "j", Some(7), ""), [50, 60])
                    .does(process, "A", earlier, [100, 110])
                    .does(1, "B", Said::write("k", 2, second, claim), [200, 210])
            };
            let held: Vec<_> =
                [("j", 7, "")].into_iter().chain(value.map(|value| ("k", value, first))).collect();
            let ended = start().restart("A", 1_000, 2_000).settles(&held, &held, &held);
            [
                start().does(1, "C", read("session-read"), [300, 310]).judge("read-your-writes").verdict,
                start().does(1, "C", read("strong-read"), [300, 310]).judge("quorum").verdict,
                ended.judge("quorum").verdict,
                ended.judge("durability").verdict,
            ]
        };
        for (versions, verdict) in [
            (["9", "5"], Verdict::Valid),
            (["9", ""], Verdict::Unknown),
            (["", "5"], Verdict::Unknown),
            (["3", "5"], Verdict::Invalid),
            (["", ""], Verdict::Invalid),
        ] {
            let case = format!("{value:?} by {process}, {versions:?}");
            assert_eq!(verdicts(versions, ""), [verdict; 4], "{case}");
            assert_eq!(verdicts(versions, r#""term":1"#), [Verdict::Invalid; 4], "{case}, with a leader");
        }
    }
}

#[test]
fn a_session_read_is_judged_by_the_members_of_its_time() {
    let kinds = |change, ms| {
        let mut build = quorum("disk", 2, 2)
            .event(if change == "join" { ms } else { 0 }, "start", Some("D"), r#"{"pid":1}"#)
            .fault(change, &[], "D", ms, ms + 10, true)
            .does(2, "A", Said::write("k", 1, "9", r#""term":1"#), [100, 110])
            .does(1, "B", Said::write("k", 2, "5", r#""term":1"#), [200, 210])
            .does(1, "C", Said::read("session-read", "k", Some(1), "9"), [300, 310]);
        build.contract = build.contract.replace(r#""C"]"#, r#""C","D"]"#);
        build.kinds("read-your-writes")
    };
    for (change, with_three, with_four) in [("join", 3_000, 150), ("leave", 30, 150)] {
        assert_eq!(kinds(change, with_three), ["read-your-writes"], "{change}");
        assert!(kinds(change, with_four).is_empty(), "{change}: two of four need not intersect");
    }
}

#[test]
fn a_write_that_missed_its_quorum_is_not_owed_and_hides_nothing() {
    for [first, second, third] in [["1", "2", "3"], ["", "", ""]] {
        let kinds = |value, version| {
            quorum("disk", 2, 2)
                .does(2, "A", Said::write("k", 1, first, ""), [50, 60])
                .does(1, "A", Said::write("k", 2, second, ""), [100, 110])
                .does(1, "A", Said::write("k", 3, third, r#""achieved":false"#), [200, 210])
                .does(1, "B", Said::read("session-read", "k", Some(value), version), [300, 310])
                .kinds("read-your-writes")
        };
        assert_eq!(kinds(1, first), ["read-your-writes"]);
        assert!(kinds(2, second).is_empty() && kinds(3, third).is_empty());
    }
}

/// Short histories, as these have the least evidence of how the store counts.
#[test]
fn one_register_is_innocent_however_it_counts_its_versions() {
    for seed in 0..soak(1_000) {
        let mut rng = Rng::new(seed, "register");
        let (begins_anew, shown_of_ten) = (rng.below(3) > 0, [10, 10, 6, 0][rng.below(4) as usize]);
        let leader = if rng.below(4) > 0 { r#""term":1"# } else { "" };
        let mut ops = Vec::new();
        for client in 0..3 {
            let (mut process, mut ms) = (client, 30);
            for _ in 0..2 + rng.below(8) {
                let f =
                    *rng.pick(&["write", "write", "write", "delete", "session-read", "strong-read"]).unwrap();
                let from = ms + 1 + rng.below(30);
                ms = from + 2 + rng.below(40);
                let is_lost = !f.ends_with("read") && rng.below(8) == 0;
                let effect_ms = from + 1 + rng.below(if is_lost { 300 } else { ms - from - 1 });
                ops.push((effect_ms, process, f, is_lost, [from, ms]));
                process += 3 * u64::from(is_lost);
            }
        }
        ops.sort_unstable();
        let (mut build, mut held, mut count) = (quorum("disk", 2, 2), None, 0);
        for (value, (_, process, f, is_lost, times)) in (1..).zip(ops) {
            let is_read = f.ends_with("read");
            if !is_read {
                (held, count) = ((f == "write").then_some(value), count + 1);
            }
            let is_shown = !is_lost && rng.below(10) < shown_of_ten && (held.is_some() || !is_read);
            let version = if is_shown { count.to_string() } else { String::new() };
            let claim = if is_read || is_lost { "" } else { leader };
            let said = Said { claim, ..Said::read(f, "k", held, &version) };
            build = build.does(process, "A", said.kind(if is_lost { "info" } else { "ok" }), times);
            if begins_anew && f == "delete" {
                count = 0;
            }
        }
        for check in ["read-your-writes", "quorum", "lww", "monotonic-writes"] {
            assert!(
                build.kinds(check).is_empty(),
                "seed {seed}: {:#?}\n{}",
                build.judge(check),
                build.text()
            );
        }
    }
}

#[test]
fn session_reads_without_versions() {
    let build = |value, deleter: Option<[u64; 2]>| {
        let mut build = quorum("disk", 2, 2)
            .does(1, "A", Said::write("k", 1, "", ""), [100, 110])
            .does(1, "A", Said::write("k", 2, "", ""), [200, 210])
            .does(3, "A", Said::write("k", 3, "", ""), [205, 215])
            .does(4, "A", Said::write("k", 4, "", ""), [20, 30])
            .does(1, "B", Said::read("session-read", "k", value, ""), [300, 310]);
        if let Some(times) = deleter {
            build = build.does(2, "C", Said::delete("k", "").kind("info"), times);
        }
        build.kinds("read-your-writes")
    };
    assert_eq!(build(None, None), ["read-your-writes"]);
    assert_eq!(build(Some(1), None), ["read-your-writes"]);
    // A write or delete of another session may be newer.
    assert!(build(Some(2), None).is_empty());
    assert!(build(Some(3), None).is_empty());
    assert_eq!(build(Some(4), None), ["read-your-writes"], "it was over before the session's write began");
    assert!(build(None, Some([20, 40])).is_empty());
    assert_eq!(build(None, Some([311, 320])), ["read-your-writes"]);
}

#[test]
fn without_a_disk_a_restart_excuses_session_reads() {
    let build = |durability| {
        quorum(durability, 2, 2)
            .does(1, "A", Said::write("k", 1, "1", ""), [100, 110])
            .restart("C", 1_000, 2_000)
            .does(1, "B", Said::read("session-read", "k", None, ""), [3_000, 3_010])
            .kinds("read-your-writes")
    };
    assert_eq!(build("disk"), ["read-your-writes"]);
    assert!(build("memory").is_empty());
}

#[test]
fn deletes_are_not_lost_writes() {
    let deleted = |outcome: &'static str, version: &'static str| {
        quorum("disk", 2, 2)
            .does(1, "A", Said::write("k", 1, "1", ""), [100, 110])
            .does(1, "A", Said::delete("k", version).kind(outcome), [200, 210])
            .does(1, "A", Said::read("read", "k", None, ""), [300, 310])
            .restart("A", 1_000, 2_000)
            .does(3, "A", Said::read("read", "k", None, ""), [3_000, 3_010])
            .settles(&[], &[], &[])
    };
    for build in [deleted("ok", "2"), deleted("ok", ""), deleted("info", "")] {
        build.innocent();
    }
    // A failed or earlier delete does not explain a missing value.
    assert_eq!(deleted("fail", "").kinds("durability"), ["forgotten", "lost-acknowledged"]);
    let before = quorum("disk", 2, 2)
        .does(1, "A", Said::delete("k", "1"), [100, 110])
        .does(1, "A", Said::write("k", 1, "2", ""), [200, 210])
        .restart("A", 1_000, 2_000)
        .settles(&[], &[], &[]);
    assert_eq!(before.kinds("durability"), ["lost-acknowledged"]);
    assert_eq!(before.kinds("quorum"), ["lost-acknowledged"]);
}

#[test]
fn a_delete_that_was_not_replicated_everywhere() {
    let build = quorum("disk", 2, 2)
        .does(1, "A", Said::write("k", 1, "1", ""), [100, 110])
        .does(1, "A", Said::delete("k", "2"), [200, 210])
        .settles(&[], &[("k", 1, "1")], &[("k", 1, "1")]);
    let violations = build.judge("convergence").violations;
    assert_eq!(violations.len(), 1);
    assert_eq!(
        (violations[0].kind, &violations[0].nodes[..]),
        ("diverged", &["B".to_owned(), "C".to_owned()][..])
    );
    assert_eq!(
        violations[0].story,
        "0.409 s after the load had ended, A holds nothing, but B and C hold 1 (ts 1 of A) under k. The newest: process 1 \
         deleted k at A (ts 2 of A), acknowledged at 0.210 s."
    );
    // A concurrent delete of unknown outcome gives no evidence.
    let late = quorum("disk", 2, 2)
        .does(1, "A", Said::write("k", 1, "1", ""), [100, 110])
        .does(1, "A", Said::delete("k", "").kind("info"), [200, 210])
        .event(20_001, "phase", None, "\"settle\"")
        .snapshot("A", &[("k", 1, "1")], [20_010, 20_020])
        .snapshot("A", &[], [20_400, 20_410])
        .snapshot("B", &[("k", 1, "1")], [20_400, 20_410])
        .snapshot("C", &[("k", 1, "1")], [20_400, 20_410])
        .event(20_502, "phase", None, "\"done\"");
    assert_eq!(late.judge("convergence").verdict, Verdict::Unknown);
}

#[test]
fn staleness_is_measured_by_level() {
    let result = quorum("disk", 2, 2)
        .does(1, "A", Said::write("k", 1, "1", ""), [100, 110])
        .does(1, "A", Said::delete("k", "2"), [200, 210])
        .does(2, "B", Said::read("eventual-read", "k", Some(1), "1"), [213, 220])
        .does(2, "B", Said::read("eventual-read", "k", None, ""), [300, 310])
        .does(3, "B", Said::strong("k", None, ""), [300, 310])
        .judge("staleness");
    assert_eq!((&result.evidence["reads"], &result.evidence["stale_reads"]), (&3.into(), &1.into()));
    assert_eq!(result.stats["by_age"].as_array().unwrap().len(), 6);
    let levels = result.stats["levels"].as_object().unwrap();
    assert_eq!(levels.keys().collect::<Vec<_>>(), ["strong-read", "eventual-read"]);
    assert_eq!(
        (&levels["eventual-read"]["p_stale"], &levels["strong-read"]["p_stale"]),
        (&0.5.into(), &0.0.into())
    );
    let of_age = |from: u64| {
        let ages = levels["eventual-read"]["by_age"].as_array().unwrap();
        ages.iter().find(|age| age["from_ms"] == from).unwrap()["p_stale"].clone()
    };
    assert_eq!((of_age(2), of_age(50)), (1.0.into(), 0.0.into()));
}

#[test]
fn phantom_values_are_phantom_at_every_level() {
    for f in ["read", "strong-read", "session-read", "eventual-read"] {
        let build = quorum("disk", 2, 2).does(1, "A", Said::write("k", 1, "1", ""), [100, 110]).does(
            2,
            "B",
            Said::read(f, "k", Some(99), ""),
            [300, 310],
        );
        assert_eq!(build.kinds("lww"), ["phantom-value"], "{f}");
    }
}
