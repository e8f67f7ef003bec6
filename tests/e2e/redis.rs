//! Redis with the shipped workload. A primary without persistence restarts empty and empties its replicas, as its
//! documentation warns.

use std::path::Path;

use crate::common::require;
use crate::support::{Ended, Lab, check};

fn run(more: &[&str]) -> Ended {
    require("redis-server");
    let lab = Lab::new("redis-outage");
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    std::fs::copy(root.join("workloads/redis/outage.toml"), lab.file()).unwrap();
    let ended = lab
        .start(&[&["--json", "--quiet", "--seed=3", "--set=cluster.ready-within=60s"], more].concat())
        .wait();
    lab.nothing_left();
    ended
}

#[test]
#[ignore = "slow tier: needs Redis"]
fn try_finds_the_built_in_protocol() {
    require("redis-server");
    let lab = Lab::new("redis-outage");
    let mut attempt = lab.command();
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let node = "redis-server --port {{ port }} --protected-mode no --repl-diskless-sync-delay 0 \
                {% if index %}--replicaof {{ peers[0].host }} {{ peers[0].port }}{% endif %}";
    attempt.arg("try").arg(root.join("workloads/lab2/outage.toml")).args([
        "--node",
        node,
        "--set=cluster.leader=A",
    ]);
    let ended = lab.start_command(attempt).wait();
    ended.expect_code(0);
    assert!(ended.stdout.contains("It uses the built-in protocol `redis`."), "{}", ended.stdout);
}

#[test]
#[ignore = "slow tier: needs Redis"]
fn a_primary_with_persistence_keeps_its_data() {
    let ended = run(&[]);
    ended.expect_code(0);
    assert_eq!(ended.json()["not_understood"], serde_json::json!([]));
}

#[test]
#[ignore = "slow tier: needs Redis"]
fn a_primary_without_persistence_loses_data() {
    let ended = run(&["--var", "keep=--save ''"]);
    ended.expect_code(1);
    let results = ended.json();
    assert_eq!(check(&results, "durability")["violations"][0]["kind"], "lost-acknowledged");
    assert_ne!(check(&results, "convergence")["verdict"], "invalid", "they agree on nothing");
}
