use std::collections::BTreeSet;

use clap::{Parser, ValueEnum};

use super::*;
use nodes::{broadcast, lww, maelstrom, pubsub, quorum};
use workload::{Overrides, Workload};

#[derive(Parser)]
struct Line {
    #[command(flatten)]
    args: SelftestArgs,
}

fn args(words: &[&str]) -> SelftestArgs {
    Line::parse_from([&["selftest"], words].concat()).args
}

fn case(bug: &str, workload: &str) -> &'static Case {
    CASES.iter().find(|case| bug_name(case) == bug && case.workload == workload).unwrap()
}

/// Results in which `check` found violations of `kinds`, the worst first.
fn results(exit_code: u8, check: &str, mode: &str, kinds: &[&str]) -> Results {
    results_with("B does not decide ties.", exit_code, check, mode, kinds)
}

fn results_with(cause: &str, exit_code: u8, check: &str, mode: &str, kinds: &[&str]) -> Results {
    let verdict = if kinds.is_empty() { "valid" } else { "invalid" };
    let violation = |kind: &&str| serde_json::json!({"kind": kind, "nodes": [], "story": "", "cause": cause, "ops": [], "faults": []});
    let check = serde_json::json!({
        "name": check, "mode": mode, "verdict": verdict, "evidence": {}, "excused": 0,
        "violations": kinds.iter().map(violation).collect::<Vec<_>>(),
    });
    let json = serde_json::json!({
        "schema": 1, "workload": "w", "seed": 7, "verdict": verdict, "exit_code": exit_code, "started": "",
        "duration_ms": 1, "checks": [check], "faults": [], "nodes": [],
        "load": {"asked_rate": 1.0, "achieved_rate": 1.0, "ok": 1, "fail": 0, "info": 0},
    });
    serde_json::from_value(json).unwrap()
}

fn entered(case: &Case, results: Results) -> (SelftestRow, String) {
    let mut row = empty_row(case);
    let story = enter(&mut row, case, 7, &Ok(results));
    (row, story)
}

fn names<Bug: ValueEnum>() -> BTreeSet<String> {
    let names = Bug::value_variants().iter().filter_map(Bug::to_possible_value);
    names.map(|value| value.get_name().to_owned()).collect()
}

#[test]
fn every_bug_has_a_workload_and_every_name_is_known() {
    let named = |system: &str| -> BTreeSet<String> {
        let cases =
            CASES.iter().filter(|case| case.system() == system && case.bug != Some(PROMISES_TOO_MUCH));
        cases.filter_map(|case| case.bug).map(str::to_owned).collect()
    };
    assert_eq!(named("lww"), names::<lww::bug::Bug>());
    assert_eq!(named("quorum"), names::<quorum::bug::Bug>());
    assert_eq!(named("broadcast"), names::<broadcast::bug::Bug>());
    assert_eq!(named("pubsub"), names::<pubsub::bug::Bug>());
    assert_eq!(named("maelstrom"), names::<maelstrom::bug::Bug>());
    for case in CASES.iter() {
        assert!(SHIPPED.contains(&case.workload), "{}", case.workload);
        assert_eq!(case.bug.is_some(), !case.proofs.is_empty(), "{}", bug_name(case));
        for (check, kinds) in case.proofs.iter().filter(|proof| **proof != cases::AT_LIMIT) {
            assert!(checks::find(check).is_some(), "{check}");
            assert!(!kinds.is_empty());
        }
    }
    for name in SHIPPED {
        let correct = |bug: Option<&str>| bug.is_none_or(|bug| bug == PROMISES_TOO_MUCH);
        assert!(
            CASES.iter().any(|case| correct(case.bug) && case.workload == *name),
            "the correct node is not run under {name}"
        );
    }
}

#[test]
fn every_shipped_workload_is_there() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("workloads");
    for prefix in ["", "lab2/", "quorum/", "quorum/lab/", "maelstrom/"] {
        for entry in std::fs::read_dir(folder.join(prefix)).unwrap() {
            let name = entry.unwrap().file_name().into_string().unwrap();
            let known = SHIPPED.iter().any(|shipped| *shipped == format!("{prefix}{name}"));
            // Matrices have many runs; an end-to-end test covers them.
            let matrix =
                || std::fs::read_to_string(folder.join(prefix).join(&name)).unwrap().contains("\n[matrix]\n");
            assert!(known || !name.ends_with(".toml") || matrix(), "{prefix}{name} is not in SHIPPED");
        }
    }
    // The self-test writes no protocol files beside them.
    let texts = SHIPPED.iter().map(|name| built_in::text(name.trim_end_matches(".toml")).unwrap());
    assert_eq!(texts.flat_map(str::lines).find(|line| line.starts_with("protocol = \"../")), None);
}

#[test]
fn nothing_hides_a_write_that_a_rare_bug_loses() {
    let is_rare = |case: &&Case| case.is_long() && matches!(case.bug, Some("drops-few" | "sends-not-all"));
    let losing: Vec<_> = CASES.iter().filter(is_rare).collect();
    assert!(!losing.is_empty());
    for case in losing {
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("workloads").join(case.workload);
        let sets = case.settings().iter().map(|setting| (*setting).to_owned()).collect();
        let load = Workload::load(&path, &Overrides { sets, ..Overrides::default() }).unwrap().load;
        assert!(load.once >= 1.0 && load.mix.iter().all(|(f, _)| f != "delete"), "{case:?}");
    }
}

#[test]
fn long_cases_run_only_on_request() {
    let long = |words: &[&str]| selected(&args(words)).unwrap().iter().filter(|case| case.is_long()).count();
    assert_eq!(long(&[]), 0);
    assert_eq!(long(&["--workload", "lab2/outage.toml", "--bug", "correct"]), 1);
    assert!(long(&["--lab2"]) > 1);
    assert!(selected(&args(&["--bug", "all"])).unwrap().iter().all(|case| case.bug.is_some()));
    assert_eq!(
        selected(&args(&["--bug", "racy-tik"])).unwrap_err(),
        "no bug `racy-tik` in the self-test; did you mean `racy-tick`?"
    );
}

#[test]
fn the_kind_of_violation_must_match() {
    let tie = case("no-tie-break", "concurrent.toml");
    let (row, story) = entered(tie, results(1, "lww", "required", &["wrong-tie-winner", "lost-update"]));
    assert!(row.passed() && story == "found by lww", "{story}");
    let (row, story) = entered(tie, results(1, "lww", "required", &["lost-update", "wrong-tie-winner"]));
    assert!(!row.passed() && story.starts_with("MISTAKEN"), "{story}");
    let (row, story) = entered(tie, results(1, "durability", "required", &["lost-acknowledged"]));
    assert!(!row.passed() && story.contains("durability: lost-acknowledged"), "{story}");
    let (row, story) = entered(tie, results(0, "lww", "reported", &["wrong-tie-winner"]));
    assert!(!row.passed() && story.starts_with("MISSED"), "reported checks do not count: {story}");
}

#[test]
fn the_cause_must_name_the_bug() {
    let tie = case("no-tie-break", "concurrent.toml");
    let other = results_with("B was down.", 1, "lww", "required", &["wrong-tie-winner"]);
    let (row, story) = entered(tie, other);
    assert!(!row.passed() && story.starts_with("UNEXPLAINED"), "{story}");
    assert_eq!((row.found, row.explained, row.missed), (1, Some(0), vec![7]));
}

#[test]
fn the_correct_node_must_be_valid() {
    let correct = case("correct", "outage.toml");
    let (row, story) = entered(correct, results(0, "lww", "required", &[]));
    assert!(row.passed() && story == "passes", "{story}");
    let (row, story) = entered(correct, results(1, "lww", "required", &["lamport"]));
    assert!(!row.passed() && row.found == 1 && story.starts_with("BLAMED"), "{story}");
    let (row, story) = entered(correct, results(4, "lww", "required", &[]));
    assert!(!row.passed() && row.found == 0 && story.starts_with("UNDECIDED"), "{story}");
    let mut row = empty_row(correct);
    let story = enter(&mut row, correct, 7, &Err("no results".into()));
    assert!(!row.passed() && story.starts_with("BROKEN"), "{story}");
}
