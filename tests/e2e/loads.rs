//! The loads against the objects of the bundled quorum store. `harness selftest` adds faults and bugs.

use serde_json::Value as Json;

use crate::support::{Ended, Lab, cases, check, shipped};

/// Patient, and without faults. Keys are never replaced, so that clients meet however slow the machine is.
const SHORT: [&str; 8] = [
    "--json",
    "--unset=fault",
    "--unset=cluster.elect-within",
    "--set=load.duration=2s",
    "--set=load.rate=0",
    "--set=load.rotate=never",
    "--set=cluster.ready-within=60s",
    "--set=client.timeout=10s",
];

fn start(command: &str, workload: &str, more: &[&str]) -> Ended {
    let lab = Lab::new(&format!("quorum-{workload}"));
    let mut harness = lab.command();
    harness.arg(command).arg(shipped(&format!("quorum/{workload}.toml"))).args(more);
    let ended = lab.start_command(harness).wait();
    lab.nothing_left();
    ended
}

#[track_caller]
fn passes(workload: &str, checks: &[&str]) {
    let results = start("run", workload, &SHORT).expect_code(0).json();
    for name in checks {
        assert_eq!(check(&results, name)["verdict"], "valid", "{results}");
    }
}

#[track_caller]
fn is_tried(workload: &str, parts: &[&str]) {
    let ended = start("try", workload, &["--set=cluster.elect-within=30s", "--set=cluster.ready-within=60s"]);
    ended.expect_code(0);
    for part in parts.iter().chain(&["It can be run."]) {
        assert!(ended.stdout.contains(part), "{part}: {}", ended.stdout);
    }
}

#[test]
fn the_correct_store_has_one_winner_of_a_compare_and_set() {
    passes("cas", &["linearizability"]);
}

#[test]
fn try_shows_the_operations_of_cas() {
    is_tried("cas", &["[730099, 730098]", "not done: status 409", "[730101, 730098]"]);
}

#[test]
fn the_correct_store_counts_each_increment() {
    passes("counter", &["counter"]);
}

#[test]
fn try_shows_the_operations_of_counter() {
    is_tried("counter", &["add at n", "read at n1", "read at n3"]);
}

#[test]
fn the_correct_store_delivers_each_element_once_and_in_order() {
    passes("queue", &["queue", "queue-order"]);
}

#[test]
fn try_shows_the_operations_of_queue() {
    is_tried("queue", &["enqueue at n", "done: 830100", "done: nothing"]);
}

#[test]
fn the_correct_store_gives_a_lock_to_one_client_at_a_time() {
    passes("lock", &["lock", "fencing"]);
}

#[test]
fn try_shows_the_operations_of_lock() {
    is_tried("lock", &["done: 1", r#"{"token": 1, "value": 830101}"#, "release at n"]);
}

#[test]
fn the_correct_store_neither_makes_nor_loses_money() {
    passes("bank", &["bank"]);
}

#[test]
fn try_shows_the_operations_of_bank() {
    is_tried("bank", &["/bank/try/open", "/bank/try/transfer", "/bank/try/read"]);
}

#[test]
fn the_correct_store_issues_no_id_twice() {
    passes("unique-ids", &["unique-ids"]);
}

#[test]
fn try_shows_the_operations_of_unique_ids() {
    is_tried("unique-ids", &["generate at n", "done: 1"]);
}

#[test]
fn the_correct_store_serializes_transactions_and_is_read_in_the_end() {
    let lab = Lab::new("quorum-txn");
    // Keys are replaced, so that the store has to seal some.
    let flags = [&SHORT[..], &["--set=load.rotate=10ms", "--set=load.keys=16"]].concat();
    let results = lab.start_file(&shipped("quorum/txn.toml"), &flags).wait().expect_code(0).json();
    assert_eq!(check(&results, "strict-serializable")["verdict"], "valid", "{results}");
    let history = std::fs::read_to_string(lab.history()).unwrap();
    let events = history.lines().map(|line| serde_json::from_str::<Json>(line).unwrap());
    // The six clients begin as the processes 0 to 5, and the three that read in the end are the next ones.
    let is_final = |event: &Json| event["process"].as_u64().is_some_and(|process| (6..9).contains(&process));
    let finals = events.filter(|event| event["type"] == "ok" && event["f"] == "txn" && is_final(event));
    assert!(finals.count() >= 16);
    // Each client begins with a read and an append.
    let traced = lab.command().arg("trace").arg(lab.folder()).arg("100005").output().unwrap();
    let table = String::from_utf8(traced.stdout).unwrap();
    assert!(table.contains("p0") && table.contains("append"), "{table}");
}

#[test]
fn try_shows_the_steps_of_a_transaction() {
    is_tried("txn", &["POST /txn", "\"append\""]);
}

#[test]
fn try_shows_transactions_of_registers() {
    let ended = start("try", "txn", &["--set=load.style=register", "--set=cluster.elect-within=30s"]);
    assert!(ended.expect_code(0).stdout.contains("\"w\""), "{}", ended.stdout);
}

/// Under the faults of its workload, the store at `level` keeps that level, and the check `stronger` finds each of `kinds`.
fn shows(level: &str, stronger: &str, kinds: &[&str]) {
    let checks = format!(r#"--set=checks={{ {level} = "required", {stronger} = "expected-to-fail" }}"#);
    let ended = start("run", "txn", &["--json", "--seed=1", &format!("--var=isolation={level}"), &checks]);
    let results = ended.expect_code(0).json();
    let violations = check(&results, stronger)["violations"].as_array().unwrap();
    for kind in kinds {
        let is_it = |found: &Json| found["kind"].as_str().unwrap().starts_with(kind);
        assert!(violations.iter().any(is_it), "no {kind} in {results:#}");
    }
}

cases! {
    #[ignore = "slow tier: an anomaly needs transactions that overlap, which is a matter of timing"]
    a_level_shows_what_it_permits {
        read_uncommitted => shows("read-uncommitted", "read-committed", &["G1a", "G1b"]),
        read_committed => shows("read-committed", "read-atomic", &["internal"]),
        read_atomic => shows("read-atomic", "snapshot-isolation", &["lost-update"]),
        snapshot_isolation => shows("snapshot-isolation", "serializable", &["G2-item"]),
        repeatable_read => shows("repeatable-read", "strict-serializable", &["G-single"]),
        serializable => shows("serializable", "strong-session-serializable", &["G-single"]),
        strong_session => shows("strong-session-serializable", "strict-serializable", &["G-single"]),
    }
}
