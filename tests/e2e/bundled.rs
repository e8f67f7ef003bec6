//! Runs of the bundled node: output, results and exit codes.

use std::collections::BTreeMap;
use std::net::TcpListener;
use std::path::Path;

use histories::history::reader;
use serde_json::{Value as Json, json};

use crate::support::{Ended, Lab, Spec, check};

fn read_json(path: &Path) -> Json {
    serde_json::from_str(&std::fs::read_to_string(path).unwrap()).unwrap()
}

/// Checks that a text has no control characters except line feeds.
#[track_caller]
fn plain(text: &str) {
    let strange = |letter: &char| letter.is_control() && *letter != '\n';
    assert_eq!(text.chars().find(strange), None, "{text:?}");
}

#[test]
fn a_valid_run_writes_all_results() {
    let spec = Spec::new("valid").fault("500ms", "1s", "kill = \"B\"");
    let (lab, ended) = spec.run();
    ended.expect_code(0);
    assert_eq!(ended.stderr, "");
    let folder = lab.folder();
    let results = read_json(&folder.join("results.json"));
    assert_eq!(ended.json(), results);
    assert_eq!(
        (&results["verdict"], &results["exit_code"], &results["seed"]),
        (&json!("valid"), &json!(0), &json!(7))
    );
    assert_eq!(results["why"], json!([]));
    let fault = &results["faults"][0];
    assert_eq!(
        (&fault["f"], &fault["target"], &fault["took_effect"]),
        (&json!("kill"), &json!("B"), &json!(true))
    );
    assert!(fault["overlapping_ops"].as_u64().unwrap() > 0, "{fault}");
    let exit = &results["nodes"][1]["exits"][0];
    assert_eq!((&exit["signal"], &exit["expected"]), (&json!(9), &json!(true)), "{results}");

    let junit = std::fs::read_to_string(folder.join("junit.xml")).unwrap();
    assert!(junit.contains("<testcase name=\"lww / under kill B\" classname=\"valid\""), "{junit}");
    let page = std::fs::read_to_string(folder.join("report.html")).unwrap();
    assert!(page.contains("<p class=\"verdict\">valid</p>") && page.ends_with("</html>\n"), "{page}");
    for part in ["id=\"column-begun\"", "<figcaption>nodes/C.log</figcaption>", "The workload as it was run"]
    {
        assert!(page.contains(part), "no {part}");
    }

    for node in ["A", "B", "C"] {
        let log = std::fs::read_to_string(folder.join(format!("nodes/{node}.log"))).unwrap();
        assert!(log.contains("starting: "), "{log}");
    }
    let history = reader::read(&folder.join("history.jsonl")).unwrap();
    assert_eq!(history.lives["B"].len(), 2);
    assert_eq!(history.asked.len(), 4, "harness check has to know what was asked: {:?}", history.asked);
    assert!(history.converged_ms.is_some() && !history.torn);
    let (code, out, err) = lab.check(&folder.join("history.jsonl"));
    assert_eq!(code, Some(0), "{out}{err}");

    // The resolved workload contains the seed and can be run again.
    let validate = lab.command().arg("validate").arg(folder.join("workload.toml")).output().unwrap();
    assert!(validate.status.success(), "{}", String::from_utf8_lossy(&validate.stderr));
}

#[test]
fn a_bug_is_reported_without_control_characters() {
    let spec =
        Spec { load: "rate = 60\nduration = \"3s\"\nkeys = 6\nrotate = \"300ms\"", ..Spec::new("bug") };
    let spec = spec.bug("fire-and-forget").fault("500ms", "2s", "kill = \"B\"");
    let spec = Spec { settle: "2s", ..spec };
    let (lab, ended) = spec.run_with(&[]);
    ended.expect_code(1);
    plain(&ended.stdout);
    plain(&ended.stderr);
    assert!(ended.stderr.contains("kill B") && ended.stderr.contains("settle"), "{}", ended.stderr);
    for part in ["convergence", "INVALID", "kill B", "run workload.toml", "--seed 7"] {
        assert!(
            ended.stdout.replace(&*lab.file().to_string_lossy(), "workload.toml").contains(part),
            "no {part} in {}",
            ended.stdout
        );
    }
    let results = lab.last_results();
    let convergence = check(&results, "convergence");
    assert_eq!(convergence["verdict"], "invalid");
    assert_eq!(convergence["violations"][0]["kind"], "diverged");
    // `harness check` finds the same in the history.
    assert_eq!(lab.check(&lab.history()).0, Some(1));
    check_reports(&lab);
}

/// Checks `harness report` on a run's folder and on its history alone.
fn check_reports(lab: &Lab) {
    let report = |arguments: &[&str]| {
        let output = lab.command().arg("report").args(arguments).output().unwrap();
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        (output.status.code(), text(&output.stdout), text(&output.stderr))
    };
    let folder = lab.folder();
    let (history, alone) = (lab.history(), folder.join("alone"));
    std::fs::create_dir(&alone).unwrap();
    let bare = alone.join("history.jsonl");
    std::fs::copy(&history, &bare).unwrap();
    let written = std::fs::read_to_string(folder.join("report.html")).unwrap();
    let (code, again, err) = report(&[&folder.to_string_lossy(), "--html"]);
    assert_eq!((code, &*err), (Some(0), ""));
    assert!(again == written, "the same run gives the same page");
    for of in [&bare, &alone] {
        let (code, page, err) = report(&[&of.to_string_lossy(), "--html"]);
        assert_eq!((code, &*err), (Some(0), ""));
        for part in ["<p class=\"verdict\">invalid</p>", "id=\"column-begun\"", "diverged", "made from "] {
            assert!(page.contains(part), "no {part}");
        }
    }
    let pictures = folder.join("drawn");
    let (code, out, err) = report(&[&folder.to_string_lossy(), &format!("--svg={}", pictures.display())]);
    assert_eq!((code, &*err), (Some(0), ""));
    for name in ["convergence-1-diverged", "latency", "rate", "convergence"] {
        let file = pictures.join(format!("{name}.svg"));
        assert!(out.contains(&*file.to_string_lossy()) && file.is_file(), "no {name} in {out}");
    }
    // Histories of other tools have neither nodes nor faults.
    let other = alone.join("other.edn");
    std::fs::write(&other, "{:process 0, :type :invoke, :f :read, :value nil}").unwrap();
    let (code, out, err) = report(&[&other.to_string_lossy(), "--junit"]);
    assert_eq!((code, &*out), (Some(2), ""));
    assert!(err.contains("by its operations alone") && err.contains("harness check"), "{err}");
    let (code, _, err) = report(&[&folder.join("workload.toml").to_string_lossy()]);
    assert_eq!(code, Some(2));
    assert!(err.contains("is a workload, without results"), "{err}");
}

const SHORT: &str = "rate = 100\nduration = \"1s\"\nkeys = 4";

#[test]
fn repeats_use_successive_seeds() {
    let spec = Spec { load: SHORT, ..Spec::new("repeat") };
    let (lab, ended) = spec.run_with(&["--json", "--repeat", "2"]);
    ended.expect_code(0);
    plain(&ended.stderr);
    let summary = ended.json();
    let seeds: Vec<_> = summary["runs"].as_array().unwrap().iter().map(|run| run["seed"].clone()).collect();
    assert_eq!(seeds, [json!(7), json!(8)]);
    assert_eq!(summary["checks"][0]["valid"], 2, "{summary}");
    assert_eq!(lab.folders().len(), 2);
}

#[test]
fn confidence_repeats_until_enough_was_seen_or_says_that_it_was_not() {
    let spec = Spec { load: SHORT, ..Spec::new("confidence") };
    let (lab, ended) = spec.run_with(&["--confidence", "1%", "--json"]);
    assert!(ended.expect_code(0).json()["power"]["one_write_in_100"].as_f64().unwrap() >= 0.01);
    assert_eq!(lab.folders().len(), 1);

    let (lab, ended) = spec.run_with(&["--confidence", "99.99%", "--repeat", "2", "--json"]);
    assert_eq!(ended.expect_code(3).json()["verdict"], "unknown");
    assert_eq!(lab.folders().len(), 2);
}

#[test]
fn fail_fast_ends_the_run_at_its_violation_and_stops_repeats() {
    let spec =
        Spec { load: "rate = 60\nduration = \"30m\"\nkeys = 2", settle: "1s", ..Spec::new("fail-fast") }
            .bug("no-tick");
    let (lab, ended) = spec.run_with(&["--repeat", "3", "--fail-fast"]);
    ended.expect_code(1);
    assert_eq!(lab.folders().len(), 1, "{}", ended.stdout);
    assert!(ended.stderr.contains("violation: "), "{}", ended.stderr);
    assert_eq!(lab.check(&lab.folder()).0, Some(1));
}

#[test]
fn a_run_that_was_ended_early_has_the_verdicts_that_its_folder_gets() {
    let verdicts = |results: &Json| -> Vec<Json> {
        let checks = results["checks"].as_array().unwrap().iter();
        checks
            .map(|check| json!([check["name"], check["verdict"], check["violations_total"], check["reason"]]))
            .collect()
    };
    for (seed, bug) in [("1", "no-tick"), ("2", "ack-before-apply"), ("3", "cached-reads")] {
        let checks = "convergence = \"required\"\nlww = \"required\"\nread-your-writes = \"required\"";
        let spec = Spec { load: "rate = 120\nduration = \"30m\"\nkeys = 2", checks, ..Spec::new("alike") };
        let (lab, ended) = spec.bug(bug).run_with(&["--fail-fast", "--json", "--seed", seed]);
        let again = lab.command().args(["check", "--json"]).arg(lab.folder()).output().unwrap();
        assert_eq!(again.status.code(), Some(1), "{bug}");
        let again: Json = serde_json::from_slice(&again.stdout).unwrap();
        let results = ended.expect_code(1).json();
        assert_eq!(verdicts(&results), verdicts(&again), "{bug}");
        let reason = check(&results, "convergence")["reason"].as_str().unwrap();
        assert!(
            reason.starts_with("--fail-fast ended the load early") && reason.contains("final state"),
            "{reason}"
        );
    }
}

#[test]
#[ignore = "slow tier: writes a large history"]
fn a_load_that_would_outgrow_the_memory_is_ended_and_judged() {
    let load = "rate = 0\nduration = \"30m\"\nkeys = 6\nvalue-size = \"16KiB\"";
    let lab = Spec { load, client: "timeout = \"20s\"", settle: "2m", ..Spec::new("outgrown") }.lab();
    let mut command = lab.command();
    command.env("SLURM_MEM_PER_NODE", "100").arg("run").arg(lab.file());
    let ended = lab.start_command(command).wait();
    assert!(ended.expect_code(4).stderr.contains("warning: the load was ended after"), "{}", ended.stderr);
    assert_eq!(check(&lab.last_results(), "convergence")["verdict"], "valid");
}

/// (f, key, value) of each client's operations in order, across its successive processes.
fn streams(history: &Path) -> BTreeMap<u64, Vec<(String, Json, Json)>> {
    let (clients, processes) = (6, 9);
    let mut streams: BTreeMap<u64, Vec<_>> = BTreeMap::new();
    for line in std::fs::read_to_string(history).unwrap().lines() {
        let event: Json = serde_json::from_str(line).unwrap();
        let Some(process) = event["process"].as_u64().map(|process| process % processes) else { continue };
        if process < clients && event["type"] == "invoke" {
            let operation = (event["f"].to_string(), event["key"].clone(), event["value"].clone());
            streams.entry(process).or_default().push(operation);
        }
    }
    streams
}

/// Length of the longest common subsequence.
fn in_common<T: PartialEq>(left: &[T], right: &[T]) -> usize {
    let mut row = vec![0; right.len() + 1];
    for one in left {
        let mut diagonal = 0;
        for (place, other) in right.iter().enumerate() {
            let above = row[place + 1];
            row[place + 1] = if one == other { diagonal + 1 } else { above.max(row[place]) };
            diagonal = above;
        }
    }
    row[right.len()]
}

#[test]
#[ignore = "slow tier: compares the timing of two runs"]
fn the_same_seed_gives_the_same_operations_and_faults() {
    let spec = Spec { client: "timeout = \"1s\"\nmax-in-flight = 2", ..Spec::new("same") };
    let spec = Spec { faults: "[chaos]\nfaults = [\"kill\", \"pause\"]\nevery = \"500ms\"\nfor = [\"200ms\", \"300ms\"]\nquiet = \"200ms\"\n".into(), ..spec };
    let runs = [spec.run(), spec.run()];
    let results = runs.each_ref().map(|(_, ended)| {
        ended.expect_code(0);
        ended.json()
    });
    let faults = results.each_ref().map(|results| {
        let faults = results["faults"].as_array().unwrap();
        faults
            .iter()
            .map(|fault| (fault["f"].clone(), fault["target"].clone(), fault["label"].clone()))
            .collect::<Vec<_>>()
    });
    // On a busy machine faults take longer, and the last ones are due after the load.
    let both = faults[0].len().min(faults[1].len());
    assert!(both > 0, "{faults:?}");
    assert_eq!(faults[0][..both], faults[1][..both]);
    let streams = runs.each_ref().map(|(lab, _)| streams(&lab.history()));
    // A client skips operations that are due while it is waiting; the order remains the same.
    let skipped: u64 = results.iter().map(|results| results["load"]["skipped"].as_u64().unwrap()).sum();
    assert_eq!(streams[0].len(), 6);
    let mut shortest = 0;
    let mut shared = 0;
    for (client, left) in &streams[0] {
        let right = &streams[1][client];
        shortest += left.len().min(right.len());
        shared += in_common(left, right);
    }
    assert!(shared + skipped as usize >= shortest, "{shared} of {shortest} in common, {skipped} skipped");
    assert!(shared * 2 > shortest, "{shared} of {shortest} in common prove little");
}

const EXPECTED_TO_FAIL: &str = "convergence = \"reported\"\nlww = \"expected-to-fail\"";

#[test]
fn an_expected_violation_passes() {
    let demo = Spec { checks: EXPECTED_TO_FAIL, load: SHORT, settle: "1s", ..Spec::new("demo") };
    let (_, ended) = demo.bug("no-tick").run();
    ended.expect_code(0);
    assert_eq!(check(&ended.json(), "lww")["verdict"], "invalid");
}

#[test]
fn a_missing_expected_violation_does_not_pass() {
    let (_, ended) = Spec { checks: EXPECTED_TO_FAIL, load: SHORT, ..Spec::new("no-show") }.run();
    let why = ended.json()["why"][0].as_str().unwrap().to_owned();
    let is_overloaded = why.contains("this machine was too busy to show one");
    ended.expect_code(if is_overloaded { 3 } else { 1 });
    assert!(is_overloaded || why.contains("was expected to fail"), "{ended:?}");
}

#[test]
fn a_run_that_could_find_nothing_is_unknown() {
    // Only reads: no write can be lost.
    let reads = "rate = 60\nduration = \"1s\"\nkeys = 4\nmix = { read = 1 }";
    let (_, ended) = Spec { load: reads, ..Spec::new("toothless") }.run();
    ended.expect_code(3);
    assert_eq!(ended.json()["verdict"], "unknown");
    assert!(check(&ended.json(), "lww")["reason"].is_string(), "{ended:?}");
}

#[test]
fn mistakes_in_a_workload_are_reported() {
    let lab = Spec { load: "rate = \"fast\"\nclinets = 3", ..Spec::new("mistakes") }.lab();
    let ended = lab.run(&["--json", "--quiet"]);
    ended.expect_code(2);
    assert_eq!(ended.stdout, "");
    plain(&ended.stderr);
    for part in ["workload.toml:", "clinets", "clients", "load.rate"] {
        assert!(ended.stderr.contains(part), "no {part} in {}", ended.stderr);
    }
    assert!(!lab.results().exists(), "a mistake is found before anything is left behind");
}

#[test]
fn a_missing_program_is_reported() {
    let lab = Spec::new("nowhere").lab();
    let ended = lab.run(&["--node", "no-such-program-anywhere"]);
    ended.expect_code(2);
    assert!(ended.stderr.contains("no-such-program-anywhere"), "{}", ended.stderr);
}

#[test]
fn a_port_in_use_is_reported() {
    let taken = TcpListener::bind(("127.0.0.1", 0)).unwrap();
    let port = taken.local_addr().unwrap().port();
    let lab = Spec::new("taken").lab();
    // With isolated networks, ports cannot be in use.
    let shared = ["--set", "cluster.host-network=true"];
    let ended = lab.run(&[&shared[..], &["--set", &format!("cluster.port={}", port.min(65_533))]].concat());
    let said = format!("{}{}", ended.stdout, ended.stderr);
    ended.expect_code(4);
    assert!(said.contains(&port.to_string()), "{said}");
}

#[test]
fn results_that_cannot_be_written_are_reported() {
    let lab = Spec::new("nowhere-to-write").lab();
    std::fs::write(lab.results(), "a file, no folder").unwrap();
    let ended: Ended = lab.run(&["--quiet"]);
    ended.expect_code(4);
    assert!(ended.stderr.contains("results"), "{}", ended.stderr);
}

#[test]
#[ignore = "slow tier: runs two clusters at once"]
fn two_concurrent_runs_of_one_file_do_not_interfere() {
    let lab: Lab = Spec::new("twins").lab();
    let both = [lab.start(&["--quiet"]), lab.start(&["--quiet"])];
    for running in both {
        // On a busy machine a run may be inconclusive.
        let code = running.wait().status.code();
        assert!(matches!(code, Some(0 | 3)), "{code:?}");
    }
    lab.nothing_left();
    let folders = lab.folders();
    assert_eq!(folders.len(), 2);
    for folder in folders {
        assert_eq!(read_json(&folder.join("results.json"))["failures"], json!([]));
    }
}

/// Each link needs open files.
#[test]
fn the_soft_limit_of_open_files_is_raised_and_a_low_hard_limit_reported() {
    let run = |limit: &str| {
        let lab = Spec { load: SHORT, ..Spec::new("few-files") }.lab();
        let mut command = lab.command_for("sh");
        let script = format!("ulimit {limit} && exec \"$0\" run workload.toml --results results");
        command.args(["-c", &script, crate::common::harness()]);
        let ended = command.output().unwrap();
        lab.nothing_left();
        (ended.status.code(), String::from_utf8([ended.stdout, ended.stderr].concat()).unwrap())
    };
    let (code, text) = run("-S -n 64");
    assert_eq!(code, Some(0), "{text}");
    let (code, text) = run("-n 64");
    assert_eq!(code, Some(4), "{text}");
    assert!(text.contains("files open at once, and the system allows 64"), "{text}");
}
