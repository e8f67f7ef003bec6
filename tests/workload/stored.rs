//! What users have stored with released versions opens whole. Each folder of `tests/stored/` was written by the commit that
//! it is named after; only paths were replaced. The gradings of 0.1.0 are tested in `src/grade/class/`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

use harness::report::results::Results;
use harness::workload::{Overrides, Workload};
use serde_json::Value as Json;

/// The folders of runs, with their verdicts. The bundled nodes had a bug in the invalid ones.
const RUNS: [(&str, &str); 15] = [
    ("aaf0c68", "invalid"),
    ("e5dee82", "invalid"),
    ("e5dee82/lww-valid", "valid"),
    ("e5dee82/lww-invalid", "invalid"),
    ("e5dee82/quorum-valid", "valid"),
    ("e5dee82/quorum-invalid", "invalid"),
    ("e5dee82/broadcast-valid", "valid"),
    ("e5dee82/broadcast-invalid", "invalid"),
    ("e5dee82/pubsub-valid", "valid"),
    ("e5dee82/pubsub-invalid", "invalid"),
    ("05c0c654/power-loss-valid", "valid"),
    ("05c0c654/power-loss-invalid", "invalid"),
    ("05c0c654/maelstrom-goals", "valid"),
    ("05c0c654/client-program", "valid"),
    ("05c0c654/shrunk", "invalid"),
];

fn stored(folder: &str, file: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/stored").join(folder).join(file)
}

fn stored_results(folder: &str) -> Json {
    serde_json::from_slice(&std::fs::read(stored(folder, "results.json")).unwrap()).unwrap()
}

/// The exit code, standard output and standard error of `harness COMMAND PATH LAST`.
fn run(command: &str, path: &Path, last: &str) -> (Option<i32>, String, String) {
    let output =
        Command::new(env!("CARGO_BIN_EXE_harness")).arg(command).arg(path).arg(last).output().unwrap();
    (
        output.status.code(),
        String::from_utf8(output.stdout).unwrap(),
        String::from_utf8(output.stderr).unwrap(),
    )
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

fn checks(results: &Json) -> &[Json] {
    results["checks"].as_array().unwrap()
}

fn violations(check: &Json) -> &[Json] {
    check["violations"].as_array().unwrap()
}

#[test]
fn results_keep_every_field_and_are_shown() {
    for (folder, _) in RUNS {
        let then = stored_results(folder);
        let read = Results::read(&stored(folder, "results.json")).unwrap();
        assert_kept(&then, &serde_json::from_str(&read.to_json()).unwrap(), folder);
        let first = checks(&then).iter().flat_map(violations).next();
        let named = first.map_or(&checks(&then)[0]["name"], |violation| &violation["kind"]).as_str().unwrap();
        for format in ["--verbose", "--markdown", "--junit", "--html"] {
            let (code, shown, warned) = run("report", &stored(folder, ""), format);
            assert!(code == Some(0) && shown.contains(named), "{folder} {format}: {shown}");
            assert_eq!(warned, "", "{folder} {format}");
        }
    }
}

#[test]
fn histories_get_the_verdicts_and_violations_that_they_got_then() {
    let findings = |results: &Json| {
        let of_check = |check: &Json| {
            let proofs = violations(check).iter().map(|found| format!("{} {}", found["kind"], found["ops"]));
            let proofs: Vec<String> = proofs.collect();
            (
                check["name"].to_string(),
                format!("{} {} {proofs:?}", check["verdict"], check["violations_total"]),
            )
        };
        checks(results).iter().map(of_check).collect::<BTreeMap<_, _>>()
    };
    for (folder, verdict) in RUNS {
        let (code, now, _) = run("check", &stored(folder, "history.jsonl"), "--json");
        let (then, now) = (stored_results(folder), serde_json::from_str::<Json>(&now).unwrap());
        assert_eq!(findings(&now), findings(&then), "{folder}");
        assert_eq!([&then["verdict"], &now["verdict"]], [verdict; 2], "{folder}");
        assert_eq!(code.map(i64::from), then["exit_code"].as_i64(), "{folder}");
    }
}

#[test]
fn messages_are_traced() {
    let (code, trace, _) = run("trace", &stored("e5dee82", ""), "100003");
    assert!(code == Some(0) && trace.contains("POST /replicate"), "{trace}");
}

#[test]
fn a_workload_that_the_lab_saved_loads() {
    let overrides = Overrides { node: Some("{{ harness }} node lww".to_owned()), ..Overrides::default() };
    let workload = Workload::load(&stored("e5dee82", "lab-saved.toml"), &overrides).unwrap();
    let faults: Vec<_> = workload.faults.iter().map(|fault| (fault.f, fault.at.as_millis())).collect();
    assert_eq!(faults, [("kill", 1000), ("partition", 2593)]);
    assert_eq!((workload.requests.len(), workload.checks.len(), workload.seed), (1, 10, 244_479_802));
}

/// Runs `harness` in a copy of a stored folder, with `words` as its arguments. Returns the copy, and the JSON that was printed.
fn resumed(folder: &str, files: &[&str], words: &str) -> (tempfile::TempDir, Json) {
    let copy = tempfile::tempdir().unwrap();
    for file in files {
        let to = copy.path().join(file);
        std::fs::create_dir_all(to.parent().unwrap()).unwrap();
        std::fs::write(to, std::fs::read(stored(folder, file)).unwrap()).unwrap();
    }
    let mut harness = Command::new(env!("CARGO_BIN_EXE_harness"));
    let output = harness.args(words.split(' ')).current_dir(&copy).output().unwrap();
    let printed = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
    (copy, printed)
}

/// A new version number grades anew on purpose, and then this test needs a grading of that version.
#[test]
fn a_grading_resumes_with_the_same_grades_and_without_a_run() {
    let (folder, journal, grades) = ("05c0c654/grading", "out/grading.jsonl", "out/grades.json");
    let files = ["rubric.toml", "short.toml", "class/ann/node.sh", "class/bob/node.sh", "out/rubric.toml"];
    let files = [&files[..], &[journal, grades]].concat();
    let (copy, now) = resumed(folder, &files, "grade class --rubric rubric.toml --out out --format json");
    let then = |file| std::fs::read_to_string(stored(folder, file)).unwrap();
    assert_kept(&serde_json::from_str(&then(grades)).unwrap(), &now, folder);
    assert_eq!(std::fs::read_to_string(copy.path().join(journal)).unwrap(), then(journal));
}

/// The workload of the finding is left out, because it would be run to see whether it still fails.
#[test]
fn a_hunt_resumes_with_what_it_had_tried() {
    let words = "hunt small.toml --out . --for 1s --shrink-for 0s --jobs 1 --json";
    let (copy, now) = resumed("05c0c654/hunt", &["small.toml", "hunt.jsonl"], words);
    let then = std::fs::read_to_string(stored("05c0c654/hunt", "hunt.jsonl")).unwrap();
    let journal = std::fs::read_to_string(copy.path().join("hunt.jsonl")).unwrap();
    // A further run may have ended within the second, but not the first one again.
    let added = journal.strip_prefix(&then).unwrap();
    assert!(!added.contains(r#""number":0,"#), "{added}");
    assert!(now["tried"]["invalid"].as_u64() >= Some(1) && now["states"].as_u64() >= Some(15), "{now}");
}

#[test]
fn the_workloads_of_a_finding_and_of_a_shrunk_run_load() {
    let faults = |file| {
        let workload = Workload::load(&stored("05c0c654", file), &Overrides::default()).unwrap();
        workload.faults.iter().map(|fault| (fault.f, fault.at.as_millis())).collect::<Vec<_>>()
    };
    assert_eq!(faults("hunt/durability-lost-acknowledged.toml"), [("kill", 400), ("kill", 457)]);
    assert_eq!(faults("shrunk/shrunk.toml"), [("kill", 700)]);
    let (_, page, _) = run("report", &stored("05c0c654/shrunk", ""), "--html");
    assert!(page.contains("2 of 2 runs"), "the page lacks what shrinking found");
}
