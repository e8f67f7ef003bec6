//! Chats and publish/subscribe logs in Python with shipped workloads. Only the violations named by their `expected:`
//! headers may be found.

use std::path::{Path, PathBuf};

use serde_json::json;

use crate::recorded::record;
use crate::support::{Ended, Lab, cases, check, python};

struct Case {
    /// Relative to `tests/nodes/`.
    script: &'static str,
    /// Relative to `workloads/`.
    workload: &'static str,
    /// Further arguments of `--set`.
    sets: &'static [&'static str],
    /// The kinds of violation that identify the bug.
    kinds: &'static [&'static str],
    /// Other checks that may find a consequence of the bug, such as a lost entry because of two leaders.
    also: &'static [&'static str],
}

const fn case(script: &'static str, workload: &'static str, sets: &'static [&'static str]) -> Case {
    Case { script, workload, sets, kinds: &[], also: &[] }
}

const SHORT: &[&str] = &["load.duration=4s"];
const SLOW_LINK: &[&str] = &["load.duration=4s", "fault.0.for=2500ms"];
const FOUR_HIDE_OWN: &[&str] = &[
    "load.duration=4s",
    "cluster.nodes=[\"A\", \"B\", \"C\", \"D\"]",
    "load.clients=8",
    "load.burst=4",
    "cluster.own-messages=false",
];
const LARGE: &[&str] = &["load.duration=3s", "load.size=6000B"];

cases! {
    #[ignore = "slow tier: needs python3"]
    chats_have_the_verdicts_in_their_headers {
        udp_with_a_slow_link => expect_header(&case("broadcast/chat_udp.py", "broadcast/slow-link", SLOW_LINK)),
        udp_with_lossy_links => expect_header(&case("broadcast/chat_udp.py", "broadcast/lossy", &[])),
        tcp => expect_header(&case("broadcast/chat_tcp.py", "broadcast/quiet", &["load.duration=3s", "load.size=6000B"])),
        own_address => expect_header(&case("broadcast/own_address.py", "broadcast/slow-link", SLOW_LINK)),
        no_hold_back_queue => expect_header(&Case {
            kinds: &["order", "not-causal", "not-fifo"],
            ..case("broadcast/no_hold_back_queue.py", "broadcast/concurrent", SHORT)
        }),
        one_read_one_message => expect_header(&Case {
            kinds: &["own-message-missing", "missing"],
            ..case("broadcast/one_read_one_message.py", "broadcast/quiet", LARGE)
        }),
        hides_own => expect_header(&case("broadcast/hides_own.py", "broadcast/concurrent", FOUR_HIDE_OWN)),
        hides_own_no_queue => expect_header(&Case {
            kinds: &["order", "not-causal", "not-fifo"],
            ..case("broadcast/hides_own_no_queue.py", "broadcast/concurrent", FOUR_HIDE_OWN)
        }),
    }
}

cases! {
    #[ignore = "slow tier: needs python3"]
    logs_have_the_verdicts_in_their_headers {
        correct_with_a_killed_leader => expect_header(&case("pubsub/log_ok.py", "pubsub/leader-kill", &["load.duration=6s"])),
        correct_with_a_restart_of_all => expect_header(&case("pubsub/log_ok.py", "pubsub/restart-all", &[])),
        replays_twice => expect_header(&Case {
            kinds: &["duplicated", "diverged", "reordered", "two-offsets"],
            ..case("pubsub/replays_twice.py", "pubsub/leader-kill", &["load.duration=6s"])
        }),
        // No leader fails here, so nothing is lost.
        commits_on_any_reply => expect_header(&Case {
            kinds: &["unreplicated", "lost-acknowledged"],
            ..case("pubsub/commits_on_any_reply.py", "pubsub/follower-pause", &["load.duration=6s"])
        }),
        fixed_leader => expect_header(&Case {
            kinds: &["refused-with-quorum"],
            ..case("pubsub/fixed_leader.py", "pubsub/lab/rule3-elect", &["load.duration=19s", "fault=[{at='3s',for='12s',kill='n1'}]"])
        }),
        votes_yes => expect_header(&Case {
            kinds: &["two-leaders-one-term"],
            also: &["log"],
            ..case("pubsub/votes_yes.py", "pubsub/split-vote", &[])
        }),
    }
}

fn expect_header(case: &Case) {
    let node = &python(case.script);
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let script = std::fs::read_to_string(root.join("tests/nodes").join(case.script)).unwrap();
    let expected = script.lines().find_map(|line| line.split_once("expected: "));
    let expected = expected.unwrap_or_else(|| panic!("{} has no `expected:`", case.script)).1;
    let file: PathBuf = root.join(format!("workloads/{}.toml", case.workload));
    let text = std::fs::read_to_string(file).unwrap();
    let lab = Lab::new(&case.workload.replace('/', "-"));
    std::fs::write(lab.file(), text).unwrap();
    // Replicas with these bugs may never agree.
    let settle = if expected == "valid" { "settle.within=30s" } else { "settle.within=3s" };
    let mut sets = vec!["cluster.ready-within=60s".to_owned(), settle.to_owned()];
    if case.workload.starts_with("broadcast/") {
        let protocol = root.join("tests/nodes/broadcast/chat.toml");
        sets.push(format!("client.protocol={}", protocol.display()));
        // These never remove a node from the group.
        sets.push("cluster.views=false".to_owned());
    }
    if expected == "bypass" {
        // Impossible with isolated networks.
        sets.push("cluster.host-network=true".to_owned());
    }
    sets.extend(case.sets.iter().map(|set| (*set).to_owned()));
    let mut arguments = vec!["--json", "--quiet", "--seed=1", "--node", node];
    arguments.extend(sets.iter().flat_map(|set| ["--set", set.as_str()]));
    let ended = lab.start(&arguments).wait();
    lab.nothing_left();
    let results = ended.json();
    assert_eq!(results["not_understood"], json!([]), "{}", case.script);
    if expected == "bypass" {
        ended.expect_code(4);
        let why = results["why"].to_string();
        assert!(results["bypasses"] != json!([]) && why.contains("past its link"), "{why}");
    } else {
        expect_verdict(case, expected, &ended);
        record(&lab, &format!("{}-{}", case.script, case.workload.split_once('/').unwrap().1));
    }
}

/// `expected`: `valid`, or the check that finds the bug.
fn expect_verdict(case: &Case, expected: &str, ended: &Ended) {
    let results = ended.json();
    assert_eq!(results["bypasses"], json!([]), "{} talks past its links", case.script);
    for other in results["checks"].as_array().unwrap() {
        let name = other["name"].as_str().unwrap();
        let innocent = name != expected && !case.also.contains(&name);
        assert!(!innocent || other["verdict"] != "invalid", "{}: {other}", case.script);
    }
    ended.expect_code(i32::from(expected != "valid"));
    if expected != "valid" {
        let found = check(&results, expected);
        assert_eq!(found["verdict"], "invalid", "{}: {found}", case.script);
        let kind = found["violations"][0]["kind"].as_str().unwrap_or("none");
        assert!(case.kinds.contains(&kind), "{}: {found}", case.script);
    }
}
