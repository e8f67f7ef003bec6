//! The wheels, installed and used by `tests/wheels.py`.

use std::process::Command;

use crate::common::require;
use crate::jail::require_root;

/// `variable` names the wheel.
fn works(kind: &str, variable: &str) {
    require_root();
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/wheels.py");
    let wheel = std::env::var_os(variable).expect("`.ci/slow` builds the wheels");
    let ended = Command::new(require("python3")).args(["-B", script, kind]).arg(wheel).output().unwrap();
    assert!(ended.status.success(), "{}", String::from_utf8_lossy(&ended.stderr));
}

#[test]
#[ignore = "slow tier: needs root, and the wheel that HARNESS_WHEEL names"]
fn pip_installs_it_and_a_student_gets_a_verdict_as_root() {
    works("linux", "HARNESS_WHEEL");
}

#[test]
#[ignore = "slow tier: needs root, Docker, and the wheel that HARNESS_LAUNCHER_WHEEL names"]
fn the_launcher_runs_grades_and_serves_in_docker_as_root() {
    require("docker");
    works("launcher", "HARNESS_LAUNCHER_WHEEL");
}
