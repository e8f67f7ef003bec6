//! The nodes that `harness init` writes: the harness understands them, and catches what they leave to the student.

use std::process::Command;

use serde_json::Value as Json;

use crate::common::{harness, require};

/// Runs `workload` on the starter of `system`, which must violate `check`.
fn starter_fails(system: &str, workload: &str, flags: &str, check: &str) {
    require("python3");
    let folder = tempfile::tempdir().unwrap();
    let run = |words: String| {
        let mut command = Command::new(harness());
        command.args(words.split(' ')).env_remove("GITHUB_ACTIONS").current_dir(&folder).output().unwrap()
    };
    assert!(run(format!("init {system}")).status.success());
    let ended = run(format!("run {workload} --json --quiet --seed 1 --set settle.within=2s {flags}"));
    let said = String::from_utf8_lossy(&ended.stderr);
    let results: Json = serde_json::from_slice(&ended.stdout).unwrap_or_else(|_| panic!("{said}"));
    assert_eq!(ended.status.code(), Some(1), "{} {said}", results["why"]);
    assert_eq!(results["failures"], serde_json::json!([]));
    let row = results["checks"].as_array().unwrap().iter().find(|row| row["name"] == check).unwrap();
    assert_eq!(row["verdict"], "invalid", "{}", results["why"]);
}

#[test]
#[ignore = "slow tier: needs python3"]
fn the_store_does_not_converge() {
    starter_fails("lab2", "lab2/outage", "--unset fault --set load.duration=2s", "convergence");
}

#[test]
#[ignore = "slow tier: needs python3"]
fn the_quorum_store_has_no_quorums() {
    starter_fails("quorum", "quorum/lab/outage", "--unset fault --set load.duration=2s", "quorum");
}

#[test]
#[ignore = "slow tier: needs python3"]
fn the_chat_has_no_total_order() {
    starter_fails("broadcast", "broadcast/concurrent", "--set load.rate=100", "total-order");
}

#[test]
#[ignore = "slow tier: needs python3"]
fn the_log_is_not_replicated() {
    starter_fails("pubsub", "pubsub/steady", "--set load.duration=2s", "log");
}

#[test]
#[ignore = "slow tier: needs python3"]
fn the_node_for_maelstrom_echoes_and_serves_nothing_else() {
    starter_fails("maelstrom", "maelstrom/unique-ids", "--unset fault --set load.duration=1s", "served");
    let folder = tempfile::tempdir().unwrap();
    for words in ["init maelstrom", "maelstrom test -w echo --bin ./node.py --node-count 1 --time-limit 2"] {
        let ended = Command::new(harness()).args(words.split(' ')).current_dir(&folder).output().unwrap();
        assert!(ended.status.success(), "{ended:?}");
    }
}

#[test]
#[ignore = "slow tier: needs python3"]
fn the_box_office_sells_a_seat_twice_only_without_its_locks() {
    require("python3");
    let folder = tempfile::tempdir().unwrap();
    let run = |words: &str| {
        let mut command = Command::new(harness());
        command.args(words.split(' ')).env_remove("GITHUB_ACTIONS").current_dir(&folder).output().unwrap()
    };
    assert!(run("init custom").status.success());
    for (flags, code, verdict) in
        [("", 0, "valid"), (" --var locks=false --unset fault --set load.duration=1s", 1, "invalid")]
    {
        let ended = run(&format!("run seats.toml --json --quiet --seed 1{flags}"));
        let results: Json = serde_json::from_slice(&ended.stdout).unwrap_or_else(|_| panic!("{ended:?}"));
        for check in ["sold-once", "seats"] {
            assert_eq!(crate::support::check(&results, check)["verdict"], verdict, "{}", results["why"]);
        }
        assert_eq!(ended.status.code(), Some(code), "{}", results["why"]);
    }
    let history = std::fs::read_to_string(folder.path().join("results/seats/latest/history.jsonl")).unwrap();
    let (_, end) = history.split_once(r#""value":"settle""#).unwrap();
    assert_eq!(end.matches(r#""type":"ok","f":"look""#).count(), 4, "{end}");
}
