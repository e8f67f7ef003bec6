//! What users have stored with released versions opens whole. Each folder of `tests/stored/` was written by the commit that
//! it is named after; only paths were replaced. The gradings of 0.1.0 are tested in `crates/grade/src/class/`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;

use reports::results::Results;
use serde_json::{Value as Json, json};
use workload::{Overrides, Workload};

/// The folders of runs, with their verdicts. The bundled nodes had a bug in the invalid ones.
const RUNS: [(&str, &str); 20] = [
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
    ("d1dfc206/members-watches", "valid"),
    ("d1dfc206/assertions", "invalid"),
    ("d1dfc206/crash/out/durability-lost-acknowledged/run", "invalid"),
    ("3e91904a/simulated", "invalid"),
    ("3e91904a/directed", "valid"),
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

/// Replaces each sentence in `json` by other words.
fn reword(json: &mut Json) {
    const SENTENCES: [&str; 9] =
        ["label", "error", "why_not", "why", "what", "story", "cause", "reason", "diagram"];
    match json {
        Json::Array(items) => items.iter_mut().for_each(reword),
        Json::Object(members) => members.iter_mut().for_each(|(name, member)| match member {
            Json::String(text) if SENTENCES.contains(&name.as_str()) => *text = text.chars().rev().collect(),
            other => reword(other),
        }),
        _ => {}
    }
}

/// The exit code of `harness check` and its results, for a history of these events.
fn checked(events: &[Json]) -> (Option<i32>, Json) {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("history.jsonl");
    std::fs::write(&path, events.iter().map(|event| event.to_string() + "\n").collect::<String>()).unwrap();
    let (code, json, warned) = run("check", &path, "--json");
    (code, serde_json::from_str(&json).expect(&warned))
}

fn events(folder: &str) -> Vec<Json> {
    let text = std::fs::read_to_string(stored(folder, "history.jsonl")).unwrap();
    text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

#[test]
fn other_words_in_a_history_change_no_verdict_and_no_proof() {
    let decided = |events: &[Json]| {
        let (code, results) = checked(events);
        let proof = |found: &Json| json!([found["kind"], found["nodes"], found["ops"]]);
        let of_check =
            |check: &Json| (check["verdict"].clone(), violations(check).iter().map(proof).collect());
        (code, checks(&results).iter().map(of_check).collect::<Vec<(Json, Vec<Json>)>>())
    };
    for (folder, _) in RUNS {
        let mut events = events(folder);
        let before = decided(&events);
        events.iter_mut().for_each(reword);
        assert_eq!(decided(&events), before, "{folder}");
    }
}

#[test]
fn a_mismatched_reply_is_found_by_its_member_and_in_older_histories_by_its_error() {
    for (error, fields, verdict) in [
        ("other words", json!({"/mismatched": "its type is `echo_ok`"}), "invalid"),
        ("the reply does not match its request: its type is `echo_ok`", Json::Null, "invalid"),
        ("other words", Json::Null, "valid"),
    ] {
        let mut events = events("e5dee82/lww-valid");
        events[0]["value"]["checks"] = json!({"replies": "required"});
        let read = events.iter_mut().find(|event| event["type"] == "ok" && event["f"] == "read").unwrap();
        (read["type"], read["error"], read["fields"]) = ("fail".into(), error.into(), fields);
        let (_, results) = checked(&events);
        let replies = checks(&results).iter().find(|check| check["name"] == "replies").unwrap();
        assert_eq!(replies["verdict"], verdict, "{error}");
        let is_told = |found: &Json| found["story"].as_str().unwrap().ends_with("its type is `echo_ok`.");
        assert!(violations(replies).iter().all(is_told));
    }
}

#[test]
fn only_older_results_are_read_by_their_sentences() {
    let picture = "+-> T3 (p0) read x=[]\n|    |\n|    | rw: It missed\n|    | a write.\n+----+";
    for compared in [Json::Null, json!(true)] {
        let mut results = stored_results("e5dee82");
        results["settle"]["compared"] = compared.clone();
        results["failures"] = json!([{"what": "the client program ended"}]);
        let found = &mut results["checks"][0]["violations"][0];
        (found["kind"], found["diagram"]) = ("G2-item".into(), picture.into());
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("results.json"), results.to_string()).unwrap();
        let read = Results::read(folder.path()).unwrap();
        assert_eq!(read.failures[0].client_program, compared.is_null());

        let mut reworded = serde_json::to_value(&read).unwrap();
        reworded["settle"]["compared"] = true.into();
        reword(&mut reworded);
        std::fs::write(folder.path().join("results.json"), reworded.to_string()).unwrap();
        let (_, page, _) = run("report", folder.path(), "--html");
        let is_drawn =
            page.contains("<b>T3</b> (p0) read x=[]</p><p class=\"arrow\"><b>rw</b> .etirw a dessim tI</p>");
        assert_eq!(is_drawn, compared.is_null());
    }
}

#[test]
fn older_results_get_headlines_and_keep_a_checker_whose_name_a_later_check_has() {
    let mut results = stored_results("e5dee82");
    results["checks"][1]["name"] = "lamport".into();
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("results.json"), results.to_string()).unwrap();
    let read = Results::read(folder.path()).unwrap();
    assert_eq!([read.checks[0].built_in, read.checks[1].built_in], [Some(true), Some(false)]);
    assert!(!read.checks[0].violations[0].headline.is_empty());
}

#[test]
fn messages_are_traced() {
    let (code, trace, _) = run("trace", &stored("e5dee82", ""), "100003");
    assert!(code == Some(0) && trace.contains("POST /replicate"), "{trace}");
}

#[test]
fn a_simulated_run_shows_its_excerpts_and_says_what_a_replay_lacks() {
    let (folder, bare) = (stored("3e91904a/simulated", ""), tempfile::tempdir().unwrap());
    for file in ["history.jsonl", "results.json", "sent.jsonl", "messages.csv"] {
        std::fs::copy(folder.join(file), bare.path().join(file)).unwrap();
    }
    let [with, without] = [&*folder, bare.path()].map(|folder| run("report", folder, "--html").1.len());
    assert!(with > without + 1000, "{with} and {without} bytes");
    let (_, _, said) = run("replay", &folder, "--quiet");
    assert!(said.contains("cannot be replayed") && said.contains("bin/harness"), "{said}");
}

#[test]
fn a_directed_run_keeps_its_faults_as_a_workload() {
    let overrides = Overrides { sets: vec!["director.command='true'".into()], ..Overrides::default() };
    let workload = Workload::load(&stored("3e91904a/directed", "directed.toml"), &overrides);
    assert_eq!(Vec::from_iter(workload.unwrap().faults.iter().map(|fault| fault.f)), ["partition", "kill"]);
}

#[test]
fn a_workload_that_the_lab_saved_loads() {
    let overrides = Overrides { node: Some("{{ harness }} node lww".to_owned()), ..Overrides::default() };
    let workload = Workload::load(&stored("e5dee82", "lab-saved.toml"), &overrides).unwrap();
    let faults: Vec<_> = workload.faults.iter().map(|fault| (fault.f, fault.at.as_millis())).collect();
    assert_eq!(faults, [("kill", 1000), ("partition", 2593)]);
    assert_eq!((workload.requests.len(), workload.checks.len(), workload.seed), (1, 11, 244_479_802));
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
/// To go on with it would grade the class anew, since one version must judge all; `crates/grade/src/class/tests.rs` has that.
#[test]
fn a_grading_gives_the_same_grades_without_a_run() {
    let (folder, journal, grades) = ("05c0c654/grading", "out/grading.jsonl", "out/grades.json");
    let files = ["rubric.toml", "short.toml", "class/ann/node.sh", "class/bob/node.sh", "out/rubric.toml"];
    let files = [&files[..], &[journal, grades]].concat();
    let (copy, now) =
        resumed(folder, &files, "grade --merge out --rubric rubric.toml --out again --format json");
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
fn a_search_of_crash_points_resumes_with_its_finding() {
    let (folder, journal) = ("d1dfc206/crash", "out/crash.jsonl");
    let (copy, now) =
        resumed(folder, &["small.toml", journal], "crash small.toml --out out --fail-fast --jobs 1 --json");
    let then = std::fs::read_to_string(stored(folder, journal)).unwrap();
    assert!(std::fs::read_to_string(copy.path().join(journal)).unwrap().starts_with(&then));
    assert_eq!(now["findings"][0]["check"], "durability", "{now}");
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
