//! The `leader` check on handwritten histories.

use checks::{Verdict, Violation};
use proptest::prelude::*;

use crate::build::Build;
use crate::build::quorum::{Said, quorum};

const TERM_1: &str = r#""term":1,"leader":"A","acks":2"#;

fn only(build: &Build) -> Violation {
    let mut violations = build.judge("leader").violations;
    assert_eq!(violations.len(), 1, "{violations:#?}");
    violations.remove(0)
}

#[test]
fn two_leaders_in_one_term() {
    let build = quorum("disk", 2, 2)
        .status(1, "A", "leader", Some(3), [100, 105])
        .status(2, "B", "follower", Some(3), [100, 105])
        .status(2, "B", "leader", Some(3), [5_000, 5_005]);
    let violation = only(&build);
    assert_eq!(violation.kind, "two-leaders-one-term");
    assert_eq!(
        violation.story,
        "A said at 0.105 s that it leads in term 3, and B said at 5.005 s that it leads in term 3: one term, two leaders."
    );
    assert_eq!((violation.nodes, violation.ops.len()), (vec!["A".to_owned(), "B".to_owned()], 2));
    // Acknowledgements are claims too; a forwarded one names another leader.
    let acked = |claim: &'static str| {
        quorum("disk", 2, 2)
            .status(1, "A", "leader", Some(3), [100, 105])
            .does(2, "B", Said::write("k", 1, "1", claim), [200, 210])
            .kinds("leader")
    };
    assert_eq!(acked(r#""term":3,"leader":"B""#), ["two-leaders-one-term"]);
    assert_eq!(acked(r#""term":3,"role":"leader""#), ["two-leaders-one-term"]);
    assert!(acked(r#""term":3,"leader":"A""#).is_empty());
    assert!(acked(r#""term":3"#).is_empty());
}

#[test]
fn two_leaders_in_different_terms_or_without_terms_are_allowed() {
    let fine = quorum("disk", 2, 2)
        .status(1, "A", "leader", Some(1), [100, 2_000])
        .status(2, "B", "leader", Some(2), [1_000, 1_005])
        .status(1, "A", "leader", Some(1), [3_000, 3_005])
        .status(2, "B", "candidate", Some(1), [4_000, 4_005]);
    assert_eq!(fine.judge("leader").verdict, Verdict::Valid);
    let without = quorum("disk", 2, 2).status(1, "A", "leader", None, [100, 105]).status(
        2,
        "B",
        "leader",
        None,
        [101, 104],
    );
    assert_eq!(without.judge("leader").verdict, Verdict::Unknown);
    // A crash may lose a vote.
    let voted = |durability| {
        quorum(durability, 2, 2)
            .status(1, "A", "leader", Some(1), [100, 105])
            .restart("C", 1_000, 2_000)
            .status(2, "B", "leader", Some(1), [3_000, 3_005])
            .kinds("leader")
    };
    assert_eq!(voted("disk"), ["two-leaders-one-term"]);
    assert!(voted("memory").is_empty() && voted("replicated").is_empty());
}

#[test]
fn a_deposed_leader_must_not_acknowledge_writes() {
    let build = |write_quorum, claim: &'static str, kind: &'static str, asked: u64| {
        quorum("disk", write_quorum, 2)
            .status(1, "A", "leader", Some(1), [100, 105])
            .status(2, "B", "leader", Some(2), [1_000, 1_005])
            .does(3, "A", Said::write("k", 1, "1", claim).kind(kind), [asked, 1_500])
    };
    let violation = only(&build(2, TERM_1, "ok", 1_010));
    assert_eq!((violation.kind, violation.key.as_deref()), ("deposed-leader-acknowledged", Some("k")));
    assert_eq!(violation.nodes, ["A"]);
    assert_eq!(violation.ops.len(), 2);
    // Invoked before the new leader was seen; refused; unknown; no majority needed; acknowledged by another leader.
    assert!(build(2, TERM_1, "ok", 1_000).kinds("leader").is_empty());
    assert!(build(2, TERM_1, "info", 1_010).kinds("leader").is_empty());
    assert!(build(2, TERM_1, "fail", 1_010).kinds("leader").is_empty());
    assert!(build(1, TERM_1, "ok", 1_010).kinds("leader").is_empty());
    assert!(build(2, r#""term":1,"leader":"B""#, "ok", 1_010).kinds("leader").is_empty());
    assert!(build(2, r#""term":3,"leader":"A""#, "ok", 1_010).kinds("leader").is_empty());
    // A candidate with a higher term does not depose a leader.
    let candidate = quorum("disk", 2, 2).status(2, "B", "candidate", Some(2), [1_000, 1_005]).does(
        3,
        "A",
        Said::write("k", 1, "1", TERM_1),
        [1_010, 1_500],
    );
    assert!(candidate.kinds("leader").is_empty());
}

const NOBODY: [(&str, u64); 3] = [("follower", 0), ("follower", 0), ("candidate", 4)];

#[test]
fn no_leader_although_a_majority_is_connected() {
    let build = quorum("disk", 2, 2).elect_within(3_000).statuses(NOBODY, [20, 4_000]);
    let violation = only(&build);
    assert_eq!(violation.kind, "no-leader");
    // Not if the node was waiting for a CPU.
    let starved = |who: Option<&str>, waited_ms: u64| {
        let value = format!(r#"{{"waited_ms":{waited_ms},"watched_ms":1000}}"#);
        build.clone().event(2_000, "starved", who, &value).kinds("leader").len()
    };
    assert_eq!((starved(Some("B"), 200), starved(Some("B"), 1_100)), (1, 0));
    // Nor if the harness was waiting for a CPU.
    assert_eq!((starved(None, 200), starved(None, 1_100)), (1, 0));
    // But it is unknown whether a leader was elected in time.
    let busy = build.clone().event(2_000, "starved", Some("B"), r#"{"waited_ms":1100,"watched_ms":1000}"#);
    let result = busy.judge("leader");
    assert_eq!(result.verdict, Verdict::Unknown);
    assert!(result.reason.as_ref().unwrap().contains("wait for a processor"), "{result:?}");
    assert_eq!(
        violation.story,
        "From 0.010 s to 3.925 s A, B and C could talk to each other and answered, and no node said that it leads; an election \
         may take 3.0 s. Their last words: A: follower, term 0, B: follower, term 0, C: candidate, term 4."
    );
    assert_eq!(violation.ops.len(), 3);
    // If one is dead, the others must still elect a leader.
    let dead = quorum("disk", 2, 2)
        .elect_within(3_000)
        .statuses([("leader", 1), ("follower", 1), ("follower", 1)], [20, 5_000])
        .restart("A", 5_000, 12_000)
        .statuses([("", 0), ("follower", 1), ("follower", 1)], [5_000, 12_000])
        .statuses([("leader", 2), ("follower", 1), ("follower", 1)], [12_100, 19_000]);
    assert_eq!(only(&dead).nodes, ["B", "C"]);
}

proptest! {
    #![proptest_config(crate::tiers::seeded(64))]

    /// Waits of nodes for a CPU excuse a late election only for a while, and no wait proves that it was in time.
    #[test]
    fn a_late_election_is_never_valid_whatever_nodes_waited(
        late in 1_u64..180,
        waits in prop::collection::vec((0_usize..4, 1_u64..18, 100_u64..1_000), 0..60),
    ) {
        let late_ms = 20 + 100 * late;
        let build = quorum("disk", 2, 2).elect_within(3_000).statuses(NOBODY, [20, late_ms]);
        let leads = [("follower", 5), ("leader", 5), ("follower", 5)];
        let build = waits.iter().fold(build.statuses(leads, [late_ms, 19_900]), |build, (who, s, ms)| {
            let value = format!(r#"{{"waited_ms":{ms},"watched_ms":1000}}"#);
            build.event(s * 1_000, "starved", [Some("A"), Some("B"), Some("C"), None][*who], &value)
        });
        let verdict = build.judge("leader").verdict;
        let of_harness: u64 = waits.iter().filter(|(who, ..)| *who == 3).map(|(.., ms)| ms).sum();
        match late_ms {
            0..2_900 => prop_assert_eq!(verdict, Verdict::Valid),
            3_100..12_500 => prop_assert_ne!(verdict, Verdict::Valid),
            12_600.. if late_ms > 3_600 + of_harness => prop_assert_eq!(verdict, Verdict::Invalid),
            12_500.. => prop_assert_ne!(verdict, Verdict::Valid),
            _ => {}
        }
    }
}

#[test]
fn a_leader_that_names_the_same_term_again_led_all_the_time() {
    let build = |later: u64| {
        quorum("disk", 2, 2)
            .elect_within(3_000)
            .status(900, "A", "leader", Some(1), [20, 25])
            .status(900, "A", "leader", Some(later), [5_000, 5_005])
            .event(2_000, "starved", Some("B"), r#"{"waited_ms":900,"watched_ms":1000}"#)
            .event(3_000, "starved", Some("B"), r#"{"waited_ms":900,"watched_ms":1000}"#)
            .event(4_000, "starved", Some("B"), r#"{"waited_ms":900,"watched_ms":1000}"#)
            .judge("leader")
    };
    assert_eq!(build(1).verdict, Verdict::Valid, "{:?}", build(1));
    assert_eq!(build(2).verdict, Verdict::Unknown, "{:?}", build(2));
}

#[test]
fn a_short_time_without_a_leader_is_allowed() {
    let leads = [("follower", 2), ("leader", 2), ("follower", 2)];
    for fine in [
        // Shorter than the limit.
        quorum("disk", 2, 2)
            .elect_within(3_000)
            .statuses(NOBODY, [20, 2_900])
            .statuses(leads, [2_900, 9_000]),
        // A leader may be deposed without a visible reason and another one elected.
        quorum("disk", 2, 2)
            .elect_within(3_000)
            .statuses(leads, [20, 2_000])
            .statuses(NOBODY, [2_000, 4_900])
            .statuses(leads, [4_900, 9_000]),
        // No two of them are connected.
        quorum("disk", 2, 2)
            .elect_within(3_000)
            .statuses(leads, [20, 2_000])
            .cut(&["A→B", "B→A", "A→C", "C→A", "B→C", "C→B"], 2_000, 15_000)
            .statuses(NOBODY, [2_000, 15_000])
            .statuses(leads, [15_100, 18_000]),
        // One of two does not answer and may be the leader.
        quorum("disk", 2, 2)
            .elect_within(3_000)
            .statuses([("follower", 0), ("follower", 0), ("", 0)], [20, 9_000]),
        // They answered only rarely.
        quorum("disk", 2, 2).elect_within(3_000).statuses(NOBODY, [20, 300]).statuses(NOBODY, [8_000, 8_200]),
        // Without a promise.
        quorum("disk", 2, 2).statuses(NOBODY, [20, 9_000]),
    ] {
        assert!(fine.kinds("leader").is_empty(), "{:#?}", fine.judge("leader"));
    }
}

/// Each time that the third node comes back, it may begin the election of the others anew.
#[test]
fn a_long_time_without_a_leader_is_unknown_if_another_node_comes_and_goes() {
    let told = |role: &str| {
        quorum("disk", 2, 2)
            .elect_within(3_000)
            .statuses([("leader", 1), ("follower", 1), ("follower", 1)], [20, 2_000])
            .restart("A", 2_000, 4_500)
            .statuses([("", 0), ("follower", 2), (role, 2)], [2_100, 4_900])
            .restart("A", 5_000, 7_500)
            .statuses([("", 0), ("follower", 3), (role, 3)], [5_100, 7_900])
            .statuses([("follower", 4), ("follower", 4), ("leader", 4)], [8_000, 19_900])
            .judge("leader")
    };
    let result = told("follower");
    assert_eq!(result.verdict, Verdict::Unknown, "{result:#?}");
    assert!(
        result
            .reason
            .as_ref()
            .unwrap()
            .contains("B and C could talk to each other, and nobody was seen to lead")
    );
    assert_eq!(told("leader").verdict, Verdict::Valid, "{:#?}", told("leader"));
}

/// If roles are reported too late, it is unknown whether there was a leader.
#[test]
fn a_long_time_without_reported_roles_is_unknown() {
    let leads = [("leader", 1), ("follower", 1), ("follower", 1)];
    let build = |asked: &[u64]| {
        let build = quorum("disk", 2, 2).elect_within(3_000).statuses(leads, [20, 2_000]);
        let slow = asked.iter().fold(build.pause("A", 2_000, 12_000), |build, ms| {
            [(8, "B"), (9, "C")].into_iter().fold(build, |build, (process, node)| {
                build.status(process, node, "follower", Some(1), [*ms, ms + 1_900])
            })
        });
        slow.statuses(leads, [12_000, 19_000])
    };
    let result = build(&[2_100, 4_100, 6_100, 8_100, 10_000]).judge("leader");
    assert_eq!(result.verdict, Verdict::Unknown, "{result:#?}");
    let reason = result.reason.unwrap();
    assert!(
        reason.contains("B and C could talk to each other, and none of them was seen to lead"),
        "{reason}"
    );
    // An acknowledgement reports the role too.
    let acked = (3_000..12_000).step_by(2_000).fold(build(&[]), |build, ms| {
        build.does(3, "B", Said::write("k", ms as i64, "1", r#""term":2,"leader":"B""#), [ms, ms + 5])
    });
    assert_eq!(acked.judge("leader").verdict, Verdict::Valid, "{:#?}", acked.judge("leader"));
}

/// Slow answers prove that nobody leads if they still name a leader that is gone, for twice the time of an election.
#[test]
fn whoever_names_a_lost_leader_has_elected_nobody() {
    const LEADS: &str = r#"leader","leader":"http://a"#;
    const FOLLOWS_A: &str = r#"follower","leader":"http://a"#;
    let judged = |until: u64, said_by_c: &str| {
        let leads = [(LEADS, 1), (FOLLOWS_A, 1), (FOLLOWS_A, 1)];
        let build = quorum("disk", 2, 2).elect_within(3_000).statuses(leads, [20, 2_000]);
        let slow = (2_100..until - 1_900).step_by(1_900).fold(build.pause("A", 2_000, until), |build, ms| {
            let build = build.status(8, "B", FOLLOWS_A, Some(1), [ms, ms + 1_800]);
            build.status(9, "C", said_by_c, Some(1), [ms, ms + 1_800])
        });
        slow.statuses(leads, [until, 19_000]).judge("leader")
    };
    let found = judged(14_000, FOLLOWS_A);
    assert_eq!(found.violations.first().map(|violation| violation.kind), Some("no-leader"), "{found:#?}");
    assert_eq!(judged(14_000, "follower").verdict, Verdict::Invalid, "it names nobody");
    for unknown in [
        // An election may have begun late.
        judged(7_500, FOLLOWS_A),
        // Who is it?
        judged(14_000, r#"follower","leader":"http://somebody"#),
    ] {
        assert_eq!(unknown.verdict, Verdict::Unknown, "{unknown:#?}");
    }
}

#[test]
fn nodes_that_clients_cannot_reach_owe_no_leader_that_could_be_seen() {
    let leaderless =
        || quorum("disk", 2, 2).elect_within(3_000).statuses(NOBODY, [20, 9_000]).isolate("C", 15, 19_000);
    assert_eq!(leaderless().cut(&["clients→C"], 16, 19_000).kinds("leader"), ["no-leader"]);
    assert!(leaderless().cut(&["clients→A", "clients→B"], 16, 19_000).kinds("leader").is_empty());
}

/// Tries all sets of cut links. The oracle looks for a path from B to a voter, and one back.
#[test]
fn a_new_leader_must_have_reached_a_majority() {
    let links = ["B→A", "B→C", "A→B", "C→B", "A→C", "C→A"];
    for bits in 1..64 {
        let cut = Vec::from_iter((0..6).filter(|place| bits >> place & 1 == 1).map(|place| links[place]));
        let passes = |from, to| !cut.contains(&&*format!("{from}→{to}"));
        let reaches = |from, to, via| passes(from, to) || passes(from, via) && passes(via, to);
        let has_vote = [("A", "C"), ("C", "A")]
            .iter()
            .any(|(voter, via)| reaches("B", *voter, *via) && reaches(*voter, "B", *via));
        let kinds = |term_before| {
            let build = quorum("disk", 2, 2).cut(&cut, 1_000, 6_000);
            let build = build.status(1, "B", "candidate", Some(term_before), [2_000, 2_005]);
            build.status(1, "B", "leader", Some(2), [3_000, 3_005]).kinds("elections")
        };
        assert_eq!(kinds(1), Vec::from_iter((!has_vote).then_some("leader-without-votes")), "{cut:?}");
        // The votes may have arrived before the cut.
        assert!(kinds(2).is_empty(), "{cut:?}");
    }
}

#[test]
fn elections_are_valid_only_if_a_follower_was_cut_off() {
    let verdict = |cut: &[&str]| {
        let mut build = quorum("disk", 2, 2).cut(cut, 1_000, 6_000);
        for ms in [500, 2_000, 3_000, 7_000] {
            for (process, (node, role)) in (1..).zip([("A", "leader"), ("B", "follower"), ("C", "follower")])
            {
                build = build.status(process, node, role, Some(1), [ms, ms + 5]);
            }
        }
        build.judge("elections").verdict
    };
    assert_eq!(verdict(&["B→A", "B→C"]), Verdict::Valid);
    assert_eq!(verdict(&["B→C"]), Verdict::Unknown);
}

#[test]
fn a_follower_that_can_talk_to_the_leader_must_come_to_name_it() {
    let judged = |name: &str, from_ms: u64, cut_ms: u64| {
        let mut build =
            quorum("disk", 2, 2).elect_within(2_000).cut(&["A→C", "B→C", "C→A", "C→B"], cut_ms, 19_000);
        build = build.statuses([("leader", 1), ("follower", 1), ("follower", 1)], [100, 5_000]);
        for (ms, event) in &mut build.events {
            if *ms >= from_ms || !event.contains(r#""node":"C""#) {
                *event = event.replace(r#""term":1"#, &format!(r#""term":1,"leader":{name}"#));
            }
        }
        let build = build.does(1, "A", Said::write("k", 1, "1", TERM_1), [200, 210]);
        (build.judge("known-leader").verdict, build.kinds("known-leader").len())
    };
    assert_eq!(judged(r#""A""#, 1_500, 18_000), (Verdict::Valid, 0));
    assert_eq!(judged(r#""A""#, 9_000, 18_000), (Verdict::Invalid, 1));
    assert_eq!(judged(r#""A""#, 9_000, 50), (Verdict::Valid, 0));
    for name in ["null", r#""http://127.0.0.1:8000""#] {
        assert_eq!(judged(name, 1_500, 18_000), (Verdict::Unknown, 0));
    }
}

#[test]
fn a_majority_that_no_fault_touches_must_keep_its_leader() {
    let kinds = |last_election_ms: u64| {
        let mut build = quorum("disk", 2, 2).elect_within(2_000);
        for ms in (100..8_000).step_by(1_000) {
            let term = 1 + ms.min(last_election_ms) / 1_000;
            build =
                build.statuses([("leader", term), ("follower", term), ("follower", term)], [ms, ms + 1_000]);
        }
        for (_, event) in &mut build.events {
            *event = event.replace(r#""term":"#, r#""leader":"A","term":"#);
        }
        build.does(1, "A", Said::write("k", 1, "1", TERM_1), [200, 210]).kinds("known-leader")
    };
    assert!(kinds(3_000).is_empty());
    assert_eq!(kinds(7_000), ["leader-restless"]);
}
