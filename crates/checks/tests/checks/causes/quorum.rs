//! Causes reported by `quorum` and `leader`: a history in which each applies, and a similar one in which it does not.

use histories::history::sent::SentWrite;

use crate::build::Build;
use crate::build::quorum::{Said, quorum};
use crate::causes::sent::{cause as sent_cause, sent};

/// The cause of the first violation of a kind.
fn cause(build: &Build, check: &str, kind: &str) -> String {
    let result = build.judge(check);
    let found = result.violations.iter().find(|violation| violation.kind == kind);
    found.unwrap_or_else(|| panic!("no {kind}: {result:#?}")).cause.to_string()
}

#[test]
fn a_node_whose_claims_never_change() {
    let told = |claims: [u64; 5]| {
        let mut build = quorum("disk", 2, 2).isolate("A", 5_000, 9_000);
        for (count, acks) in (0..).zip(claims) {
            let claim = format!(r#""achieved":true,"acks":{acks}"#);
            let ms = if count == 4 { 6_000 } else { 1_000 + 100 * count };
            let said = Said::write("k", count as i64, "", &claim);
            build = build.does(1, "A", said, [ms, ms + 50]);
        }
        cause(&build, "quorum", "impossible-quorum")
    };
    assert_eq!(told([3, 3, 3, 3, 3]), "Each of A's 5 successful answers claims 3 copies.");
    assert_eq!(told([3, 2, 3, 3, 3]), "");
}

/// B reads k, which A has replaced since.
fn outdated_read(read: &str, end: i64, messages: Vec<SentWrite>) -> String {
    let build = quorum("disk", 2, 2)
        .does(1, "A", Said::write("k", 1, "1", ""), [100, 110])
        .does(1, "A", Said::write("k", 2, "2", ""), [200, 210])
        .does(1, "B", Said::read(read, "k", Some(1), "1"), [300, 310])
        .does(1, "A", Said::write("k", 3, "3", ""), [30_000, 30_010]);
    let end: &[(&str, i64, &str)] = &[("k", end, if end == 2 { "2" } else { "3" })];
    let kind = match read {
        "strong-read" => ("quorum", "stale-strong-read"),
        _ => ("read-your-writes", "read-your-writes"),
    };
    sent_cause(build.settles(end, end, end).parse(), messages, kind)
}

/// A node may take the answer of another one although it has the write.
#[test]
fn a_read_that_asks_others_is_not_compared_with_what_the_node_has() {
    for read in ["strong-read", "session-read"] {
        assert_eq!([2, 3].map(|end| outdated_read(read, end, vec![])), ["", ""], "{read}");
    }
}

#[test]
fn a_read_that_returned_what_another_node_answered() {
    let told = |key: &str, ms: u64, read: &str| {
        let asked = format!("POST /get {{\"key\":\"{key}\"}}");
        let answer = "200 {\"value\":1}".to_owned();
        let answer = SentWrite { asked: Some(asked), message: answer, ..sent("C", "B", "1", ms) };
        outdated_read(read, 2, vec![answer])
    };
    let returned = "B asked C `POST /get {\"key\":\"k\"}`, which answered `200 {\"value\":1}` at 0.305 s, and B returned that value.";
    assert_eq!(["strong-read", "session-read"].map(|read| told("k", 305, read)), [returned; 2]);
    assert_eq!(told("k2", 305, "strong-read"), "", "that was another question");
    assert_eq!([250, 320].map(|ms| told("k", ms, "strong-read")), ["", ""], "before and after the read");
}

#[test]
fn a_write_that_a_node_had_and_lost() {
    let old: &[(&str, i64, &str)] = &[("k", 1, "1")];
    let new: &[(&str, i64, &str)] = &[("k", 2, "2")];
    let writes = |shown: bool| {
        let build = quorum("disk", 2, 2).does(1, "A", Said::write("k", 1, "1", ""), [100, 110]).does(
            1,
            "A",
            Said::write("k", 2, "2", ""),
            [200, 210],
        );
        let read = Said::read("read", "k", Some(2), "2");
        if shown { build.does(2, "B", read, [300, 310]) } else { build }
    };
    let scarce = |shown: bool| cause(&writes(shown).settles(new, old, old), "quorum", "too-few-replicas");
    assert_eq!(scarce(true), "B had k=2 at 0.310 s and lost it again, without a restart.");
    assert_eq!(scarce(false), "");
    // That B was down explains B's missing copy, but not C's, which is needed for W.
    let down = writes(false).restart("B", 150, 3_000).settles(new, old, old);
    assert_eq!(cause(&down, "quorum", "too-few-replicas"), "");
    let gone = |shown: bool| cause(&writes(shown).settles(old, old, old), "quorum", "lost-acknowledged");
    assert_eq!(gone(true), "B had k=2 at 0.310 s and lost it again, without a restart.");
    assert_eq!(gone(false), "", "nobody read it at A");
}

#[test]
fn a_node_that_is_ahead_of_all_leaders() {
    let [old, new]: [&[(&str, i64, &str)]; 2] = [&[], &[("k", 1, "1")]];
    let told = |term: u64, later: u64| {
        let build = quorum("memory", 2, 2)
            .statuses([("leader", 1), ("follower", term), ("follower", 1)], [20, 100])
            .does(1, "A", Said::write("k", 1, "1", ""), [200, 210])
            .statuses([("leader", later), ("follower", term), ("follower", 1)], [300, 400]);
        cause(&build.settles(new, old, new), "convergence", "diverged")
    };
    assert_eq!(
        told(3, 1),
        "B was in term 3 at 0.025 s, and no leader was ever seen in a later term than 1: it took nothing from them any more."
    );
    assert_eq!(told(1, 1), "");
    assert_eq!(told(3, 3), "", "A was elected again");
}

/// An acknowledgement is a claim of one node, not evidence of copies at others.
#[test]
fn the_claim_in_an_acknowledgement_is_not_reported_as_a_fact() {
    let old: &[(&str, i64, &str)] = &[("k", 1, "1")];
    let new: &[(&str, i64, &str)] = &[("k", 2, "2")];
    let story = |kind: &str, ends: [&[(&str, i64, &str)]; 3]| {
        let build = quorum("memory", 2, 2)
            .does(1, "A", Said::write("k", 1, "1", ""), [100, 110])
            .does(1, "A", Said::write("k", 2, "2", ""), [200, 210])
            .restart("A", 300, 400)
            .settles(ends[0], ends[1], ends[2]);
        let found = build.judge("quorum").violations;
        found.into_iter().find(|violation| violation.kind == kind).map(|violation| violation.story).unwrap()
    };
    let lost = story("lost-acknowledged", [old, old, old]);
    assert!(
        lost.ends_with("although its acknowledgement promises W replicas and only A was restarted since."),
        "{lost}"
    );
    let scarce = story("too-few-replicas", [new, old, old]);
    assert!(
        scarce.contains("That promises that W = 2 of the 3 replicas held it at 0.210 s. But"),
        "{scarce}"
    );
}

/// B is dead, and A and C refuse requests; `roles` of A, B and C.
fn refusing(roles: [(&str, u64); 3]) -> Build {
    let mut build =
        quorum("disk", 2, 2).elect_within(2_000).restart("B", 5_000, 12_000).statuses(roles, [100, 19_000]);
    for (place, node) in ["A", "C"].into_iter().enumerate() {
        for count in 0..9 {
            let (ms, value) = (7_600 + 400 * count, 100 * place as u64 + count);
            let said = Said::write("k", value as i64, "", "").kind("fail");
            build = build.does(10 + place as u64 + 10 * count, node, said, [ms, ms + 100]);
        }
    }
    build
}

#[test]
fn no_node_that_could_serve_was_leader() {
    let told = |roles| cause(&refusing(roles), "quorum", "refused-with-quorum");
    assert_eq!(
        told([("follower", 1), ("follower", 1), ("candidate", 1)]),
        "No node among A and C said that it leads."
    );
    assert_eq!(told([("leader", 1), ("follower", 1), ("follower", 1)]), "");
}

#[test]
fn nodes_that_serve_only_if_all_are_up() {
    let told = |acked_without_b: bool| {
        let mut build = refusing([("leader", 1), ("follower", 1), ("follower", 1)]);
        for count in 0..6 {
            let said = Said::write("j", 1_000 + count as i64, "", "");
            build = build.does(500, "A", said, [1_000 + 100 * count, 1_050 + 100 * count]);
        }
        if acked_without_b {
            // Before they had to serve again.
            build = build.does(500, "A", Said::write("j", 2_000, "", ""), [5_700, 5_800]);
        }
        cause(&build, "quorum", "refused-with-quorum")
    };
    assert_eq!(
        told(false),
        "Not one write was acknowledged in the whole run unless all nodes could be reached."
    );
    assert_eq!(told(true), "");
}

#[test]
fn a_leader_without_a_majority() {
    let told = |cut_from: u64| {
        let build = quorum("disk", 2, 2)
            .status(1, "A", "leader", Some(3), [100, 105])
            .isolate("B", cut_from, 9_000)
            .status(2, "B", "follower", Some(2), [6_000, 6_005])
            .status(2, "B", "leader", Some(3), [7_000, 7_005]);
        cause(&build, "leader", "two-leaders-one-term")
    };
    assert_eq!(told(5_000), "B came to lead in term 3 while it could reach no majority, only itself.");
    // Votes may have arrived before the partition.
    assert_eq!(told(6_500), "");
}
