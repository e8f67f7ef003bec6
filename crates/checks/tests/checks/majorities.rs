//! `quorum` and `leader` while members come and go, and beside nodes without clients.

use checks::Verdict::{Invalid, Unknown, Valid};

use crate::build::Build;
use crate::build::quorum::{Said, quorum};
use crate::machines::{AGREED, STOPPED};

/// A, B and C with W = R = 2, and D, which joins at 5 s.
fn growing() -> Build {
    let mut build = quorum("disk", 2, 2);
    build.contract = build.contract.replace(r#""C"]"#, r#""C","D"]"#);
    build.change("join", "D", 5_000, AGREED).start("D", 5_010)
}

fn stale_read(build: Build, at: u64) -> Build {
    build
        .does(1, "A", Said::write("k", 1, "1", ""), [at, at + 10])
        .does(1, "A", Said::write("k", 2, "2", ""), [at + 20, at + 30])
        .does(2, "B", Said::strong("k", Some(1), "1"), [at + 40, at + 50])
}

#[test]
fn quorums_have_to_meet_among_those_who_were_members_at_the_time() {
    let verdict = |build, at| stale_read(build, at).judged("quorum").verdict;
    assert_eq!(verdict(growing(), 1_000), Invalid, "a spare is no replica");
    assert_eq!(verdict(growing(), 6_000), Unknown, "two of four need not meet two others");
    assert_eq!(verdict(growing().change("leave", "C", 5_500, AGREED), 6_000), Invalid);
    assert_eq!(verdict(growing().change("leave", "C", 5_500, STOPPED), 6_000), Unknown, "C still counts");
}

#[test]
fn a_node_without_clients_may_be_a_further_replica_but_excuses_no_second_leader() {
    let beside = || quorum("disk", 2, 2).start("d", 0);
    let result = stale_read(beside(), 1_000).judged("quorum");
    assert_eq!(result.verdict, Unknown);
    assert!(result.reason.unwrap().contains("unless d is a replica"));
    let two =
        beside().status(1, "A", "leader", Some(1), [100, 110]).status(2, "B", "leader", Some(1), [200, 210]);
    assert_eq!(two.judged("leader").verdict, Invalid);
}

#[test]
fn a_node_may_lead_by_itself_until_it_has_joined() {
    let second = |at| {
        growing().status(1, "A", "leader", Some(1), [100, 110]).status(
            2,
            "D",
            "leader",
            Some(1),
            [at, at + 2],
        )
    };
    assert_eq!([5_012, 5_100].map(|at| second(at).judge("leader").verdict), [Valid, Invalid]);
}

#[test]
fn a_leader_is_owed_by_a_majority_of_the_members() {
    let leaderless = |build: Build, from: u64| {
        let build = build.elect_within(500).isolate("C", from, from + 3_800);
        build.statuses([("follower", 1); 3], [from + 50, from + 2_900]).judged("leader").verdict
    };
    assert_eq!(leaderless(growing(), 1_000), Unknown, "A and B may count the spare");
    let shrunk = growing().change("leave", "D", 5_500, AGREED).exit("D", 5_600, true);
    assert_eq!(leaderless(shrunk, 6_000), Invalid, "they are two of three");
    assert_eq!(leaderless(growing().exit("D", 5_500, true), 6_000), Unknown, "they are two of four");
}

#[test]
fn a_node_outside_the_members_casts_doubt_on_a_missing_leader_but_does_not_hide_it() {
    let led = || {
        quorum("disk", 2, 2)
            .elect_within(500)
            .statuses([("leader", 1), ("follower", 1), ("follower", 1)], [20, 1_000])
    };
    for (build, doubt) in [
        (led().change("leave", "C", 1_000, AGREED), "unless C, which ran outside"),
        (led().start("d", 0).exit("d", 1_000, true), "unless the nodes need d"),
    ] {
        let result = build.statuses([("follower", 1); 3], [1_050, 4_000]).judged("leader");
        assert_eq!(result.verdict, Unknown);
        assert!(result.reason.as_ref().unwrap().contains(doubt), "{result:?}");
    }
}
