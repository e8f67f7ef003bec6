//! What a container sees under Docker and under the harness, as `tests/docker/compare.py` compares it.

use std::process::Command;

use crate::common::{harness, require};
use crate::jail::require_root;

fn compare(name: &str) {
    require_root();
    require("docker");
    require("docker-compose");
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/docker/compare.py");
    let ended =
        Command::new(require("python3")).args([script, "--binary", harness(), name]).output().unwrap();
    let (table, errors) = (String::from_utf8_lossy(&ended.stdout), String::from_utf8_lossy(&ended.stderr));
    assert!(ended.status.success(), "{table}{errors}");
}

#[test]
#[ignore = "slow tier: needs root, Docker and Compose"]
fn names_are_as_under_docker_as_root() {
    compare("names");
}

#[test]
#[ignore = "slow tier: needs root, Docker and Compose"]
fn ports_are_as_under_docker_as_root() {
    compare("ports");
}

#[test]
#[ignore = "slow tier: needs root, Docker and Compose"]
fn mounts_are_as_under_docker_as_root() {
    compare("mounts");
}

#[test]
#[ignore = "slow tier: needs root, Docker and Compose"]
fn processes_are_as_under_docker_as_root() {
    compare("process");
}

#[test]
#[ignore = "slow tier: needs root, Docker and Compose"]
fn jobs_are_as_under_docker_as_root() {
    compare("jobs");
}
