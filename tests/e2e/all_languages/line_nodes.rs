//! Chats and publish/subscribe logs in Python with shipped workloads. Only the violations named by their `expected:`
//! headers may be found.

use std::path::{Path, PathBuf};

use serde_json::json;

use crate::support::{Lab, check, python, side_by_side};

/// The number of runs at a time.
const WIDTH: usize = 3;
/// How many seeds are tried until a bug that depends on timing is found.
const SEEDS: u64 = 4;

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
const FOUR_HIDE_OWN: &[&str] = &[
    "load.duration=4s",
    "cluster.nodes=[\"A\", \"B\", \"C\", \"D\"]",
    "load.clients=8",
    "load.burst=4",
    "cluster.own-messages=false",
];
const LARGE: &[&str] = &["load.duration=3s", "load.size=6000B", "settle.within=4s"];

const CASES: &[Case] = &[
    case("broadcast/chat_udp.py", "broadcast/slow-link", &[]),
    case("broadcast/chat_udp.py", "broadcast/lossy", &[]),
    case("broadcast/chat_tcp.py", "broadcast/quiet", &["load.duration=3s", "load.size=6000B"]),
    case("broadcast/own_address.py", "broadcast/slow-link", &[]),
    Case {
        kinds: &["order", "not-causal", "not-fifo"],
        ..case("broadcast/no_hold_back_queue.py", "broadcast/concurrent", SHORT)
    },
    Case {
        kinds: &["own-message-missing", "missing"],
        ..case("broadcast/one_read_one_message.py", "broadcast/quiet", LARGE)
    },
    case("broadcast/hides_own.py", "broadcast/concurrent", FOUR_HIDE_OWN),
    Case {
        kinds: &["order", "not-causal", "not-fifo"],
        ..case("broadcast/hides_own_no_queue.py", "broadcast/concurrent", FOUR_HIDE_OWN)
    },
    case("pubsub/log_ok.py", "pubsub/leader-kill", &["load.duration=6s"]),
    case("pubsub/log_ok.py", "pubsub/restart-all", &[]),
    Case {
        kinds: &["duplicated", "diverged", "reordered", "two-offsets"],
        ..case("pubsub/replays_twice.py", "pubsub/leader-kill", &["load.duration=6s"])
    },
    // No leader fails here, so nothing is lost.
    Case {
        kinds: &["unreplicated", "lost-acknowledged"],
        ..case("pubsub/commits_on_any_reply.py", "pubsub/follower-pause", &["load.duration=6s"])
    },
    Case {
        kinds: &["two-leaders-one-term"],
        also: &["log"],
        ..case("pubsub/votes_yes.py", "pubsub/split-vote", &[])
    },
];

#[test]
fn chats_and_logs_have_the_verdicts_in_their_headers() {
    let cases: Vec<_> = CASES.iter().map(|case| (case.script, case)).collect();
    side_by_side(WIDTH, &cases, |case| expect_header(case));
}

fn expect_header(case: &Case) {
    let Some(node) = python(case.script) else { return };
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let script = std::fs::read_to_string(root.join("tests/nodes").join(case.script)).unwrap();
    let expected = script.lines().find_map(|line| line.split_once("expected: "));
    let expected = expected.unwrap_or_else(|| panic!("{} has no `expected:`", case.script)).1;
    let by_chance = !case.also.is_empty();
    for seed in 1..=if by_chance { SEEDS } else { 1 } {
        if judge(case, &node, expected, seed) {
            return;
        }
    }
    panic!("{}: {expected} found nothing under {SEEDS} seeds", case.script);
}

/// Whether the run had the expected result. `false` only if another seed may find the bug.
fn judge(case: &Case, node: &str, expected: &str, seed: u64) -> bool {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let file: PathBuf = root.join(format!("workloads/{}.toml", case.workload));
    let text = std::fs::read_to_string(file).unwrap();
    let lab = Lab::new(&case.workload.replace('/', "-"));
    std::fs::write(lab.file(), text).unwrap();
    let mut sets = vec!["cluster.ready-within=60s".to_owned(), "settle.within=30s".to_owned()];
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
    let seed = seed.to_string();
    let mut arguments = vec!["--json", "--quiet", "--seed", &seed, "--node", node];
    arguments.extend(sets.iter().flat_map(|set| ["--set", set.as_str()]));
    let ended = lab.start(&arguments).wait();
    lab.nothing_left();
    let results = ended.json();
    assert_eq!(results["not_understood"], json!([]), "{}", case.script);
    if expected == "bypass" {
        ended.expect_code(4);
        let why = results["why"].to_string();
        assert!(results["bypasses"] != json!([]) && why.contains("past its link"), "{why}");
        return true;
    }
    assert_eq!(results["bypasses"], json!([]), "{} talks past its links", case.script);
    for other in results["checks"].as_array().unwrap() {
        let name = other["name"].as_str().unwrap();
        let innocent = name != expected && !case.also.contains(&name);
        assert!(!innocent || other["verdict"] != "invalid", "{}: {other}", case.script);
    }
    if expected == "valid" {
        ended.expect_code(0);
        return true;
    }
    let found = check(&results, expected);
    if found["verdict"] != "invalid" {
        assert!(!case.also.is_empty(), "{}: {found}", case.script);
        return false;
    }
    ended.expect_code(1);
    let kind = found["violations"][0]["kind"].as_str().unwrap_or("none");
    assert!(case.kinds.contains(&kind), "{}: {found}", case.script);
    true
}
