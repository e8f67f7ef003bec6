//! What users have stored with released versions opens whole. Each folder of `tests/stored/` was written by the commit that
//! it is named after; only the path of the binary was replaced. The gradings are tested in `src/grade/class/`.

use std::path::{Path, PathBuf};
use std::process::Command;

use harness::report::results::Results;
use harness::workload::{Overrides, Workload};
use serde_json::Value as Json;

const COMMITS: [&str; 2] = ["aaf0c68", "e5dee82"];

fn stored(commit: &str, file: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stored").join(commit).join(file)
}

fn stored_results(commit: &str) -> Json {
    serde_json::from_slice(&std::fs::read(stored(commit, "results.json")).unwrap()).unwrap()
}

/// The exit code and output of `harness COMMAND PATH LAST`.
fn run(command: &str, path: &Path, last: &str) -> (Option<i32>, String) {
    let output =
        Command::new(env!("CARGO_BIN_EXE_harness")).arg(command).arg(path).arg(last).output().unwrap();
    (output.status.code(), String::from_utf8(output.stdout).unwrap())
}

/// Asserts that `new` has everything that `old` has, at the same place.
fn assert_kept(old: &Json, new: &Json, at: &str) {
    match old {
        Json::Object(fields) => {
            fields.iter().for_each(|(name, old)| assert_kept(old, &new[name], &format!("{at}/{name}")));
        }
        Json::Array(items) => {
            assert_eq!(new.as_array().map(Vec::len), Some(items.len()), "{at}");
            items.iter().enumerate().for_each(|(n, old)| assert_kept(old, &new[n], &format!("{at}/{n}")));
        }
        _ => assert_eq!(old, new, "{at}"),
    }
}

#[test]
fn results_keep_every_field_and_are_shown() {
    for commit in COMMITS {
        let read = Results::read(&stored(commit, "results.json")).unwrap();
        assert_kept(&stored_results(commit), &serde_json::from_str(&read.to_json()).unwrap(), commit);
        for format in ["--verbose", "--markdown", "--junit", "--html"] {
            let (code, shown) = run("report", &stored(commit, ""), format);
            assert!(code == Some(0) && shown.contains("diverged"), "{commit} {format}: {shown}");
        }
    }
}

#[test]
fn histories_get_the_verdicts_that_they_got_then() {
    let verdicts = |results: &Json| {
        let checks = results["checks"].as_array().unwrap().iter();
        checks
            .map(|check| ["name", "verdict", "violations_total"].map(|field| check[field].clone()))
            .collect::<Vec<_>>()
    };
    for commit in COMMITS {
        let (code, now) = run("check", &stored(commit, "history.jsonl"), "--json");
        assert_eq!(code, Some(1), "{commit}");
        assert_eq!(
            verdicts(&serde_json::from_str(&now).unwrap()),
            verdicts(&stored_results(commit)),
            "{commit}"
        );
    }
}

#[test]
fn messages_are_traced() {
    let (code, trace) = run("trace", &stored("e5dee82", ""), "100003");
    assert!(code == Some(0) && trace.contains("POST /replicate"), "{trace}");
}

#[test]
fn a_workload_that_the_lab_saved_loads() {
    let overrides = Overrides { node: Some("{{ harness }} node lww".to_owned()), ..Overrides::default() };
    let workload = Workload::load(&stored("e5dee82", "lab-saved.toml"), &overrides).unwrap();
    let faults: Vec<_> = workload.faults.iter().map(|fault| (fault.f, fault.at.as_millis())).collect();
    assert_eq!(faults, [("kill", 1000), ("partition", 2593)]);
    assert_eq!((workload.requests.len(), workload.checks.len(), workload.seed), (1, 9, 244_479_802));
}
