//! "Valid" is reported only if there was something to check.

use checks::{CheckMode, CheckResult, Run, Verdict, judge, unserved};

use crate::build::quorum::{Said, quorum};
use crate::build::{Build, history};
use crate::chat::chat;

/// The result of one check as in a report.
fn of_a_run(build: &Build, check: &str) -> CheckResult {
    judge([(check, CheckMode::Required)], &Run::prepared(&mut build.parse())).remove(0).2
}

fn why(result: &CheckResult) -> &str {
    assert_eq!(result.verdict, Verdict::Unknown, "{result:?}");
    result.reason.as_deref().unwrap()
}

#[test]
fn reads_at_another_node_need_not_return_own_writes() {
    // Writes go to the primary, reads to the client's node, as with Redis.
    let client = |build: Build, process: u64, at: &str, sees: bool| {
        (0..10).fold(build, |build, round| {
            let (key, ms) = (format!("k{process}"), 10 + 80 * round);
            let value = (100 * process + round) as i64;
            let build = build.write(process, "A", (&key, value), "", [ms, ms + 5]);
            build.read(process, at, (&key, sees.then_some(value)), "", [ms + 10, ms + 15])
        })
    };
    let at_home = client(history("disk"), 1, "A", true);
    assert_eq!(of_a_run(&at_home, "read-your-writes").verdict, Verdict::Valid);
    let elsewhere = client(at_home, 2, "B", false);
    let result = of_a_run(&elsewhere, "read-your-writes");
    assert!(why(&result).contains("not across nodes: a client did not find its own write"), "{result:?}");
    // Clients cannot rely on data that a restart may lose.
    let restarted = |durability| {
        let build = history(durability).write(1, "A", ("k", 1), "", [100, 110]);
        let build = build.read(1, "A", ("k", Some(1)), "", [120, 130]).restart("A", 200, 300);
        of_a_run(&build.read(1, "A", ("k", None), "", [400, 410]), "read-your-writes").verdict
    };
    assert_eq!((restarted("memory"), restarted("disk")), (Verdict::Valid, Verdict::Invalid));
}

#[test]
fn a_leader_that_stepped_down_and_was_elected_again_did_not_lead_in_between() {
    let judge = |node, role, when| {
        quorum("disk", 2, 2)
            .status(1, "A", "leader", Some(1), [100, 105])
            .status(3, node, role, Some(1), when)
            .status(2, "B", "leader", None, [500, 505])
            .status(1, "A", "leader", Some(3), [900, 905])
            .judge("leader")
    };
    assert_eq!(judge("A", "candidate", [300, 305]).verdict, Verdict::Valid);
    // None of these shows that A gave up between its two answers.
    for (node, role, when) in [
        ("A", "leader", [300, 305]),
        ("C", "follower", [300, 305]),
        ("A", "follower", [102, 305]),
        ("A", "follower", [300, 902]),
    ] {
        let result = judge(node, role, when);
        assert!(why(&result).contains("A and B led at the same time"), "{node} {role} {when:?}: {result:?}");
    }
}

#[test]
fn without_terms_two_leaders_may_be_allowed() {
    let led = |term: [Option<u64>; 2]| {
        (0..20).fold(quorum("disk", 2, 2), |build, round| {
            let ms = 100 + 100 * round;
            let build = build.status(1, "A", "leader", term[0], [ms, ms + 5]);
            build.status(2, "B", "leader", term[1], [ms + 10, ms + 15])
        })
    };
    assert_eq!(led([Some(1), Some(2)]).judge("leader").verdict, Verdict::Valid);
    let result = led([None, None]).judge("leader");
    assert!(
        why(&result).contains("A and B led at the same time, it seems") && why(&result).contains("`term`"),
        "{result:?}"
    );
    // Successive leaders are normal.
    let after = quorum("disk", 2, 2)
        .status(1, "A", "leader", None, [100, 105])
        .status(1, "A", "leader", None, [900, 905])
        .status(2, "B", "leader", None, [1_000, 1_005])
        .status(2, "B", "leader", None, [3_000, 3_005]);
    // No answer could have been a violation, unless a leader was owed.
    let result = after.judge("leader");
    assert!(why(&result).starts_with("no leader's answer names its term"), "{result:?}");
    let owed = after.elect_within(2_500).judge("leader");
    assert_eq!(owed.verdict, Verdict::Valid, "{owed:?}");
}

#[test]
fn a_long_time_without_a_leader_is_reported() {
    let long = quorum("disk", 2, 2)
        .statuses([("follower", 1), ("follower", 1), ("leader", 1)], [20, 1_900])
        .restart("C", 2_000, 14_000)
        .statuses([("follower", 1), ("candidate", 2), ("", 0)], [2_100, 15_900]);
    let result = long.judge("leader");
    assert!(why(&result).contains("A and B could talk to each other, and none of them led"), "{result:?}");
    assert!(why(&result).contains("`elect-within`"), "{result:?}");
    assert_eq!(long.elect_within(3_000).kinds("leader"), ["no-leader"]);
}

#[test]
fn a_write_at_one_node_was_not_acknowledged_by_two() {
    let write = |quorum_of: u64| {
        quorum("disk", quorum_of, 2)
            .does(1, "A", Said::write("k", 1, "1", ""), [100, 110])
            .does(1, "A", Said::write("j", 2, "2", ""), [200, 210])
            .settles(&[("k", 1, "1"), ("j", 2, "2")], &[("j", 2, "2")], &[("j", 2, "2")])
    };
    let found = write(2).judge("quorum").violations;
    assert_eq!(found.len(), 1, "{found:#?}");
    assert_eq!((found[0].kind, found[0].key.as_deref()), ("too-few-replicas", Some("k")));
    assert_eq!(found[0].ops.len(), 3, "the write and two snapshots: {found:#?}");
    assert!(write(1).kinds("quorum").is_empty());
    // The third node may not have been asked.
    let enough = quorum("disk", 2, 2).does(1, "A", Said::write("k", 1, "1", ""), [100, 110]);
    assert!(enough.settles(&[("k", 1, "1")], &[("k", 1, "1")], &[]).kinds("quorum").is_empty());
    // Without a crash, durability is not affected.
    assert!(write(2).isolate("A", 1_000, 2_000).kinds("durability").is_empty());
}

#[test]
fn a_strong_read_asks_r_replicas() {
    let read = |ms: u64| {
        quorum("disk", 2, 2)
            .does(1, "A", Said::write("k", 1, "1", ""), [100, 110])
            .isolate("A", 1_000, 15_000)
            .does(1, "A", Said::strong("k", Some(1), "1"), [ms, ms + 10])
            .settles(&[("k", 1, "1")], &[("k", 1, "1")], &[("k", 1, "1")])
    };
    assert_eq!(read(9_000).elect_within(3_000).kinds("quorum"), ["strong-read-without-quorum"]);
    // A leader may continue alone until the others can have elected another one.
    assert_eq!(read(3_000).elect_within(3_000).judge("quorum").verdict, Verdict::Valid);
    assert_eq!(read(18_000).elect_within(3_000).judge("quorum").verdict, Verdict::Valid);
    let unknown = read(9_000).judge("quorum");
    assert!(why(&unknown).contains("`elect-within`"), "{unknown:?}");
    // On a busy machine that may take longer.
    let waited = r#"{"waited_ms":5000,"watched_ms":6000}"#;
    assert_eq!(read(5_000).elect_within(3_000).kinds("quorum"), ["strong-read-without-quorum"]);
    let busy = read(5_000).elect_within(3_000).event(4_900, "starved", Some("A"), waited).judge("quorum");
    assert!(why(&busy).contains("waited for a CPU"), "{busy:?}");
}

#[test]
fn messages_that_were_never_delivered_are_counted() {
    let (mut group, mut heard) = (chat("\"views\":true"), Vec::new());
    for round in 0..10 {
        let value = format!("m{round}");
        group = group.sent(100 + 10 * round, "A", &value);
        heard.push(value);
    }
    let values = |count: usize| heard[..count].iter().map(String::as_str).collect::<Vec<_>>();
    // A was partitioned and may have been removed from the group together with its messages.
    let group = group.links("partition", "A", 150, 9_000);
    let some = group.clone().all_got(1_000, &values(7)).judge();
    assert_eq!(some.verdict, Verdict::Valid, "{some:?}");
    assert!(
        some.reason.as_deref().unwrap().starts_with("3 of 10 messages were delivered by nobody"),
        "{some:?}"
    );
    let few = group.clone().all_got(1_000, &values(4)).judge();
    assert!(why(&few).starts_with("6 of 10 messages were delivered by nobody"), "{few:?}");
    assert_eq!(group.all_got(1_000, &values(10)).judge().reason, None);
}

/// Twenty writes at each node, of which all but `serving` refuse all but one.
fn refusing(serving: &str) -> Build {
    let mut build = quorum("disk", 2, 2);
    for round in 0..20 {
        for (place, node) in ["A", "B", "C"].into_iter().enumerate() {
            let (ms, value) = (4_000 + 500 * round, (10 * round + place as u64) as i64);
            let kind = if node == serving || round == 3 { "ok" } else { "fail" };
            build = build.does(place as u64, node, Said::write("k", value, "", "").kind(kind), [ms, ms + 5]);
        }
    }
    build
}

#[test]
fn a_system_that_refuses_everything_violates_nothing() {
    let told = |build: Build| unserved(&Run::new(&build.parse()));
    let found = told(refusing("A"));
    assert_eq!(found.len(), 1);
    assert!(found[0].starts_with("B did not serve 19 of 20 operations `write`"), "{found:?}");
    assert!(found[0].ends_with("--set load.route.write=leader"), "{found:?}");
    // A fault may be the reason.
    assert!(told(refusing("A").isolate("A", 3_000, 19_000)).is_empty());
    // So may a node that was killed, until it serves again.
    let back = |ready_ms| {
        let build = refusing("A").restart("A", 500, 1_000);
        told(build.event(ready_ms, "ready", Some("A"), "{}")).len()
    };
    assert_eq!([1_100, 19_000].map(back), [1, 0]);
    // A delete of a missing key is not a refusal.
    let deletes = (0..20).fold(quorum("disk", 2, 2), |build, round| {
        build.does(1, "A", Said::delete("k", "").kind("fail"), [4_000 + 100 * round, 4_010 + 100 * round])
    });
    let one_succeeds = deletes.clone().does(1, "A", Said::delete("k", ""), [3_000, 3_010]);
    assert!(told(one_succeeds).is_empty());
    // But a kind of operation that never succeeds was not tested.
    assert!(told(deletes)[0].starts_with("none of 20 operations `delete` succeeded"));
}
