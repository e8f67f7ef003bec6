//! PostgreSQL and MariaDB with the shipped workloads.

use std::path::Path;

use serde_json::json;

use crate::common::require;
use crate::gateways::{cannot_start, is_installed};
use crate::support::{Ended, Lab, check};

fn run(workload: &str, more: &[&str]) -> Ended {
    let lab = Lab::new("sql");
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("workloads").join(workload);
    let ended = lab.start_file(&file, &[&["--json", "--quiet", "--seed=3"], more].concat()).wait();
    lab.nothing_left();
    ended
}

fn postgresql(more: &[&str]) -> Ended {
    require("psql");
    require("socat");
    let ended = run("postgresql/outage.toml", more);
    assert_eq!(ended.json()["not_understood"], json!([]));
    ended
}

#[test]
#[ignore = "slow tier: needs PostgreSQL"]
fn postgresql_keeps_what_it_acknowledges() {
    postgresql(&[]).expect_code(0);
}

#[test]
#[ignore = "slow tier: needs PostgreSQL"]
fn postgresql_loses_what_it_acknowledges_too_early() {
    let results = postgresql(&["--var=synchronous_commit=off"]).expect_code(1).json();
    assert_eq!(check(&results, "durability")["violations"][0]["kind"], "lost-acknowledged");
}

#[test]
#[ignore = "slow tier: runs Galera if it is installed"]
fn galera_keeps_what_it_acknowledges_or_cannot_start() {
    if is_installed("galera") {
        let results = run("galera/outage.toml", &[]).json();
        // On a busy machine its nodes may part for good. Then they refuse everything, which is undecided.
        assert!(results["exit_code"] == 0 || results["exit_code"] == 3, "{results:#}");
        assert_eq!(results["not_understood"], json!([]));
    } else {
        cannot_start("galera", &[]);
    }
}
