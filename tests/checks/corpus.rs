//! Recorded histories of other projects, and the verdicts that those projects reached on them.

use std::time::Duration;

use checks::Verdict;
use checks::budget::Budget;
use checks::linearizability::{self, judge};
use checks::models::{Initial, Model};
use checks::plain::{self, CheckOptions};
use histories::history::import::{self, Options};
use serde_json::Value as Json;

use crate::build::foreign::shared;
use crate::convert::{converted, events, told, written};
use crate::foreign::check;

#[test]
#[ignore = "needs the histories that HARNESS_HISTORIES names"]
fn every_shared_history_can_be_read() {
    let folder = shared();
    let expected = std::fs::read_to_string(folder.join("EXPECTED.tsv")).unwrap();
    let mut count = 0;
    for line in expected.lines().filter(|line| !line.starts_with('#')) {
        let name = line.split('\t').next().unwrap();
        let calls = import::read(&folder.join(name), Options::default()).unwrap();
        assert!(!calls.calls.is_empty() || name.contains("rollback"), "{name}");
        count += 1;
    }
    assert_eq!(count, 107);
}

/// Transactions are strictly serializable when they are linearizable, and strong session serializable when they are sequential.
/// What is known of a recorded history (`holds`, `violated`) binds; where nothing is, Elle's verdict without assumptions does.
#[test]
#[ignore = "needs the histories that HARNESS_HISTORIES names"]
fn every_shared_transaction_history_is_judged_as_it_is_known() {
    let folder = shared().join("txn");
    let expected = std::fs::read_to_string(folder.join("EXPECTED.tsv")).unwrap();
    let mut rows = expected
        .lines()
        .filter(|line| !line.starts_with('#'))
        .map(|line| line.split('\t').collect::<Vec<_>>());
    let names = rows.next().unwrap();
    let column = |name: &str| names.iter().position(|known| *known == name).unwrap();
    // Whether the search ends in time on these depends on the machine.
    let hard =
        ["postgresql", "dgraph"].map(|store| format!("rw-register-recorded-{store}.edn strong-session"));
    let (mut wrong, mut decided, mut left) = (Vec::new(), 0, Vec::new());
    for row in rows.filter(|row| ["list-append", "rw-register"].contains(&row[column("workload")])) {
        let calls = import::read(&folder.join(row[column("file")]), Options::default()).unwrap();
        assert_eq!(Model::infer(&calls), Ok(Model::MultiRegister), "{}", row[0]);
        let question = |seconds| CheckOptions {
            model: Some(Model::MultiRegister),
            budget: Budget::new(Duration::from_secs(seconds), 1 << 30),
            ..CheckOptions::default()
        };
        for (check, level) in
            [("linearizability", "strict-serializable"), ("sequential", "strong-session-serializable")]
        {
            let is_hard = hard.iter().any(|hard| format!("{} {level}", row[0]).starts_with(hard));
            let answer =
                plain::judge(plain::find(check).unwrap(), &calls, &question(if is_hard { 3 } else { 120 }))
                    .unwrap();
            let names = |name: &str| row[column(name)].split(' ').any(|known| known == level);
            let elle = row[column(if level == "strict-serializable" { "valid" } else { level })];
            let known = match (names("holds"), names("violated"), row[column("options")], elle) {
                (true, false, ..) => Verdict::Valid,
                // Elle never reports what is not there, but it does not see all that is.
                (false, true, ..) | (_, _, "-", "false") => Verdict::Invalid,
                _ => continue,
            };
            decided += 1;
            match answer.verdict {
                // Nothing but writes: any order would do.
                Verdict::Unknown if answer.evidence["reads"] == 0 => {}
                Verdict::Unknown => left.push(format!("{} {level}: {:?}", row[0], answer.reason)),
                found if found != known => {
                    wrong.push(format!("{} {level}: {found:?}, known: {known:?}", row[0]))
                }
                _ => {}
            }
        }
    }
    assert_eq!(wrong, Vec::<String>::new(), "undecided: {left:#?}");
    left.retain(|undecided| !hard.iter().any(|hard| undecided.starts_with(hard)));
    assert!(decided > 100 && left.is_empty(), "{decided} {left:#?}");
}

/// Jepsen's options choose a check or are flags, and its anomalies have the names of our kinds.
#[test]
#[ignore = "needs the histories that HARNESS_HISTORIES names"]
fn every_shared_set_counter_and_bank_is_judged_as_by_jepsen() {
    let folder = shared().join("txn");
    let expected = std::fs::read_to_string(folder.join("EXPECTED.tsv")).unwrap();
    let mut rows = expected.lines().map(|line| line.split('\t').collect::<Vec<_>>());
    let names = rows.next().unwrap();
    let mut count = 0;
    for row in rows {
        let cell = |name: &str| row[names.iter().position(|known| *known == name).unwrap()];
        let options: Vec<&str> = cell("options").split(' ').collect();
        let name = match cell("workload") {
            "set-full" if options.contains(&"linearizable") => "set-visible",
            "set-full" => "set",
            "bank" if options.contains(&"negative-balances") => "bank-total",
            name @ ("bank" | "counter") => name,
            _ => continue,
        };
        let path = folder.join(cell("file"));
        let mut args = vec![path.to_str().unwrap(), "--json", "--check", name];
        let total = options.iter().find_map(|option| option.strip_prefix("total-amount="));
        args.extend(total.into_iter().flat_map(|total| ["--total-amount", total]));
        let said = check(&args);
        let code = ["true", "false", "", "unknown"].iter().position(|verdict| *verdict == cell("valid"));
        assert_eq!(Some(said.code as usize), code, "{row:?}: {}{}", said.out, said.err);
        for anomaly in cell("anomalies").split(' ').filter(|_| said.code == 1) {
            let kinds = match anomaly {
                "unexpected-key" => vec!["unexpected-account"],
                "nil-balance" => vec!["missing-account"],
                "negative-value" => vec!["negative-balance"],
                "out-of-range" => vec!["too-low", "too-high"],
                "stale" if name == "set" => continue,
                "stale" => vec!["stale", "vanished"],
                "never-read" => continue,
                same => vec![same],
            };
            let is_found = kinds.iter().any(|kind| said.out.contains(&format!("\"kind\":\"{kind}\"")));
            assert!(is_found, "{row:?}: {}", said.out);
        }
        count += 1;
    }
    assert!(count >= 18, "{count}");
}

#[test]
#[ignore = "needs the histories that HARNESS_HISTORIES names"]
fn every_shared_verdict_is_reproduced() {
    let folder = shared();
    let expected = std::fs::read_to_string(folder.join("EXPECTED.tsv")).unwrap();
    let mut wrong = Vec::new();
    let mut count = 0;
    for line in expected.lines().filter(|line| !line.starts_with('#')) {
        let columns: Vec<&str> = line.split('\t').collect();
        let calls = import::read(&folder.join(columns[0]), Options::default()).unwrap();
        let model: Model = columns[1].parse().unwrap();
        let initial = match columns[2] {
            "\"\" per key" => Initial::Default,
            given => given.parse().unwrap(),
        };
        let began = std::time::Instant::now();
        let mut options = linearizability::Options::new(model, initial);
        options.prove = false;
        options.budget = Budget::new(Duration::from_secs(600), 2 << 30);
        let judgement = judge(&calls, &options).unwrap();
        let took = began.elapsed();
        let valid = if columns[3] == "true" { Verdict::Valid } else { Verdict::Invalid };
        if judgement.verdict != valid {
            wrong.push(format!("{}: {:?} {:?}", columns[0], judgement.verdict, judgement.reason));
        }
        if let Some(failure) = judgement.failure {
            println!("{} {took:?}: {} ({} operations)", columns[0], failure.story, failure.proof.len());
        }
        count += 1;
    }
    assert_eq!(wrong, Vec::<String>::new());
    assert_eq!(count, 107);
}

/// Without `--model`, every shared history has the expected verdict of its model, or says why it is unknown.
#[test]
#[ignore = "needs the histories that HARNESS_HISTORIES names"]
fn the_model_of_shared_histories_is_detected() {
    let folder = shared();
    let expected = std::fs::read_to_string(folder.join("EXPECTED.tsv")).unwrap();
    let rows: Vec<Vec<&str>> = expected
        .lines()
        .filter(|line| !line.starts_with('#'))
        .map(|line| line.split('\t').collect())
        .collect();
    let (mut count, mut drawn) = (0, 0);
    for initial in ["0", "nil", "x=0,y=0", "\"\" per key"] {
        // Large ones take seconds without optimisation; `every_shared_verdict_is_reproduced` checks all of them.
        let hard = |name: &str| name.contains("memstress3-53") || name.contains("cas-failure");
        let these: Vec<_> = rows.iter().filter(|row| row[2] == initial && !hard(row[0])).step_by(4).collect();
        let paths: Vec<String> =
            these.iter().map(|row| folder.join(row[0]).to_str().unwrap().to_owned()).collect();
        let mut args: Vec<&str> = paths.iter().map(String::as_str).collect();
        args.extend(["--json", "--check", "linearizability"]);
        if !initial.starts_with('"') {
            args.extend(["--initial", initial]);
        }
        let said = check(&args);
        assert_eq!(said.err, "");
        for (row, line) in these.iter().zip(said.out.lines()) {
            let report: Json = serde_json::from_str(line).unwrap();
            // This one has only reads and writes, like a register.
            let same = report["model"] == row[1]
                || (row[1].ends_with("cas-register") && report["model"] == "register");
            assert!(same, "{}: {}", row[0], report["model"]);
            let verdict = if row[3] == "true" { "valid" } else { "invalid" };
            // Nothing succeeded, or the file does not show what its reads of nil mean.
            let undecided = report["checks"][0]["reason"].as_str().is_some_and(|reason| {
                reason.ends_with("nothing could have been found")
                    || reason.ends_with("(--model cas-register)")
            });
            assert!(report["verdict"] == verdict || (verdict == "valid" && undecided), "{}: {line}", row[0]);
            drawn += usize::from(verdict == "invalid");
            count += 1;
        }
    }
    assert!(count >= 26 && drawn >= 9, "{count} {drawn}");
}

#[test]
#[ignore = "needs the histories that HARNESS_HISTORIES names"]
fn diagrams_of_shared_histories_fit_eighty_columns() {
    let folder = shared();
    for name in ["porcupine/etcd_000.log", "porcupine/c10-bad.txt", "knossos/rethink-fail-minimal.edn"] {
        let path = folder.join(name);
        let said = check(&[path.to_str().unwrap()]);
        assert_eq!(said.code, 1, "{name}: {}", said.err);
        assert!(said.out.contains('✗'), "{name}: {}", said.out);
        let wide = said.out.lines().skip(1).find(|line| line.chars().count() > 80);
        assert_eq!(wide, None, "{name}");
    }
}

#[test]
#[ignore = "needs the histories that HARNESS_HISTORIES names"]
fn shared_histories_can_be_converted_back() {
    let folder = shared();
    let dir = tempfile::tempdir().unwrap();
    for name in [
        "knossos/cas-register-bug.edn",
        "knossos/multi-register.edn",
        "knossos/mongodb-v0-ack-rollback-0.edn",
        "porcupine/etcd_000.log",
        "porcupine/c10-bad.txt",
    ] {
        let path = folder.join(name);
        let same = told(&import::read(&path, Options::default()).unwrap());
        for to in ["edn", "jsonl"] {
            let (text, _) = converted(&path, to);
            if to == "edn" {
                let completed = same.len();
                assert!(events(&text).len() >= completed, "{name}");
            }
            let back = written(&dir, &format!("back.{to}"), &text);
            assert_eq!(told(&import::read(&back, Options::default()).unwrap()), same, "{name} as {to}");
        }
    }
}
