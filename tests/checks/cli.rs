//! `harness check` as a command.

use std::io::Write as _;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use crate::build::{Build, history};

pub struct Said {
    pub code: i32,
    pub out: String,
    pub err: String,
}

fn harness(args: &[&str]) -> Said {
    said("check", args)
}

pub fn said(subcommand: &str, args: &[&str]) -> Said {
    let output = Command::new(crate::common::harness()).arg(subcommand).args(args).output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    Said { code: output.status.code().unwrap(), out: text(output.stdout), err: text(output.stderr) }
}

fn saved(dir: &tempfile::TempDir, name: &str, build: &Build) -> PathBuf {
    let file = dir.path().join(name);
    std::fs::write(&file, build.text()).unwrap();
    file
}

fn good() -> Build {
    history("memory")
        .write(0, "A", ("k", 1), "8A", [100, 110])
        .read(0, "A", ("k", Some(1)), "8A", [120, 130])
        .restart("B", 200, 300)
}

#[test]
fn the_input_of_a_pipe_is_read_to_the_end() {
    let ours = good().ends(&[("k", 1, "8A")], &[], &[("k", 1, "8A")]).text();
    let edn = "{:process 0, :type :invoke, :f :write, :value 1}\n{:process 0, :type :ok, :f :write, :value 1}\n\
               {:process 1, :type :invoke, :f :read, :value nil}\n{:process 1, :type :ok, :f :read, :value 2}\n";
    let pipe = |text: String, file: &str| {
        let mut command = Command::new(crate::common::harness());
        let command = command
            .arg("check")
            .arg(file)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let mut child = command.spawn().unwrap();
        let mut stdin = child.stdin.take().unwrap();
        let writer = std::thread::spawn(move || stdin.write_all(text.as_bytes()));
        let output = child.wait_with_output().unwrap();
        let _ = writer.join().unwrap();
        let text = |bytes| String::from_utf8(bytes).unwrap();
        Said { code: output.status.code().unwrap(), out: text(output.stdout), err: text(output.stderr) }
    };
    for file in ["-", "/dev/stdin"] {
        let said = pipe(ours.clone(), file);
        assert_eq!(said.code, 1, "{}{}", said.out, said.err);
        assert!(said.out.contains(" [diverged]\n"), "{}", said.out);
        let said = pipe(edn.to_owned(), file);
        assert_eq!(said.code, 1, "{}{}", said.out, said.err);
        let name = if file == "-" { "standard input" } else { file };
        assert!(said.out.starts_with(&format!("{name}: 2 operations (jepsen-edn)")), "{}", said.out);
        let said = pipe(String::new(), file);
        assert_eq!(
            (said.code, &*said.err),
            (2, &*format!("error: {name}: the file is empty: expected a history\n"))
        );
    }
}

#[test]
fn verdicts_and_exit_codes() {
    let dir = tempfile::tempdir().unwrap();
    let valid = saved(&dir, "valid.jsonl", &good().agree(&[("k", 1, "8A")]));
    let invalid = saved(&dir, "invalid.jsonl", &good().ends(&[("k", 1, "8A")], &[], &[("k", 1, "8A")]));
    let (valid, invalid) = (valid.to_str().unwrap(), invalid.to_str().unwrap());

    let said = harness(&[valid, "--check", "convergence", "lww"]);
    assert_eq!(said.code, 0, "{}{}", said.out, said.err);
    assert!(
        said.out.contains("2 operations") || said.out.contains("operations, durability memory"),
        "{}",
        said.out
    );
    assert!(said.out.ends_with("verdict: valid\n"), "{}", said.out);

    let said = harness(&[valid]);
    assert_eq!(said.code, 3, "durability had nothing to bite on: {}", said.out);
    let row = said.out.lines().find(|line| line.contains("│ durability ")).unwrap();
    assert!(row.contains("┆ unknown  ┆ no node was restarted after it"), "{}", said.out);

    let said = harness(&[valid, invalid, "--check", "convergence"]);
    assert_eq!(said.code, 1);
    assert!(said.out.contains(" [diverged]\n  found: by convergence\n"), "{}", said.out);
    assert!(said.out.contains(" snapshot k=1 "), "{}", said.out);
    assert!(said.out.contains("faults: kill B 0.2–0.3 s"), "{}", said.out);

    let said = harness(&[invalid, "--json"]);
    assert_eq!(said.code, 1);
    let report: serde_json::Value = serde_json::from_str(&said.out).unwrap();
    assert_eq!(report["verdict"], "invalid");
    assert_eq!(report["checks"][0]["name"], "convergence");
    assert_eq!(report["checks"][0]["violations"][0]["key"], "k");
}

#[test]
fn durability_can_be_overridden() {
    let dir = tempfile::tempdir().unwrap();
    let build = history("memory").write(0, "A", ("k", 1), "8A", [100, 110]).restart("A", 200, 300).agree(&[]);
    let file = saved(&dir, "lost.jsonl", &build);
    let file = file.to_str().unwrap();
    let said = harness(&[file, "--check", "durability"]);
    assert_eq!(said.code, 3, "{}", said.out);
    assert!(said.out.contains("1 loss excused"), "{}", said.out);
    assert_eq!(harness(&[file, "--check", "durability", "--durability", "disk"]).code, 1);
}

#[test]
fn the_modes_in_the_history_are_used() {
    let dir = tempfile::tempdir().unwrap();
    let text = |mode: &str| {
        let text = good().ends(&[("k", 1, "8A")], &[], &[("k", 1, "8A")]).text();
        text.replacen(
            "{\"contract\"",
            &format!("{{\"checks\":{{\"convergence\":\"{mode}\"}},\"contract\""),
            1,
        )
    };
    for (mode, code) in [("required", 1), ("optional", 1), ("reported", 0), ("expected-to-fail", 0)] {
        let file = dir.path().join(mode);
        std::fs::write(&file, text(mode)).unwrap();
        let said = harness(&[file.to_str().unwrap()]);
        assert_eq!(said.code, code, "{mode}: {}", said.out);
        assert!(!said.out.contains("read-your-writes"), "{}", said.out);
    }
}

#[test]
fn an_anomaly_that_an_overloaded_machine_did_not_show_is_no_failure() {
    let dir = tempfile::tempdir().unwrap();
    let held = [("k", 1, "8A")];
    let judged = |waited_ms: u64| {
        let waited = format!(r#"{{"waited_ms":{waited_ms},"watched_ms":900}}"#);
        let text = good().event(950, "starved", None, &waited).ends(&held, &held, &held).text();
        let text =
            text.replacen("{\"contract\"", r#"{"checks":{"convergence":"expected-to-fail"},"contract""#, 1);
        let file = dir.path().join("history");
        std::fs::write(&file, text).unwrap();
        let said = harness(&[file.to_str().unwrap(), "--json"]);
        let report: serde_json::Value = serde_json::from_str(&said.out).unwrap();
        (said.code, report["checks"][0]["verdict"].clone())
    };
    assert_eq!([judged(300), judged(900)], [(1, "valid".into()), (3, "unknown".into())]);
}

#[test]
fn usage_errors_are_explained() {
    let dir = tempfile::tempdir().unwrap();
    let said = harness(&["x", "--check", "convergance"]);
    assert_eq!(said.code, 2);
    assert!(
        said.err.contains("there is no check \"convergance\"; did you mean \"convergence\"?"),
        "{}",
        said.err
    );
    let broken = dir.path().join("broken.jsonl");
    let run = good().text().lines().next().unwrap().to_owned();
    std::fs::write(&broken, format!("{run}\n{{}}\n")).unwrap();
    let said = harness(&[broken.to_str().unwrap()]);
    assert_eq!(said.code, 2);
    assert!(said.err.contains("broken.jsonl:2: column 2: missing field `index`"), "{}", said.err);
    assert_eq!(harness(&["x", "--durability", "paper"]).code, 2);
}

/// A recorded run in which C, which was not updated, returns an old value; with one check that needs only operations.
fn stale() -> Build {
    history("disk")
        .write(0, "A", ("k", 1), "1A", [100, 110])
        .write(0, "A", ("k", 2), "2A", [120, 130])
        .read(1, "C", ("k", Some(1)), "1A", [140, 150])
        .agree(&[("k", 2, "2A")])
}

#[test]
fn operations_of_a_run_can_be_drawn_and_checked_with_a_model() {
    let dir = tempfile::tempdir().unwrap();
    let file = saved(&dir, "stale.jsonl", &stale());
    let file = file.to_str().unwrap();

    let rich = harness(&[file, "--check", "linearizability"]);
    assert_eq!(rich.code, 1, "{}{}", rich.out, rich.err);
    let rows: Vec<&str> = rich.out.lines().filter(|line| line.contains("├─")).collect();
    assert!(
        rows.iter().any(|row| row.trim_start().starts_with("p1 ") && row.contains("read 1")),
        "{}",
        rich.out
    );
    assert!(
        rich.out.lines().any(|line| line.trim_start().starts_with('=') && line.ends_with("✗ 2")),
        "{}",
        rich.out
    );
    assert!(rich.out.contains(" node: C\n"), "A is innocent: {}", rich.out);

    let plain = harness(&[file, "--check", "linearizability", "--model", "register"]);
    assert_eq!(plain.code, 1, "{}{}", plain.out, plain.err);
    assert!(plain.out.contains("model: register; initial value nil"), "{}", plain.out);
    assert!(plain.out.contains("✗ 2"), "{}", plain.out);
    // Final snapshots are not operations: without the stale read, the history is valid.
    let fine = saved(&dir, "fine.jsonl", &good().agree(&[("k", 1, "8A")]));
    let fine = fine.to_str().unwrap();
    assert_eq!(harness(&[fine, "--check", "linearizability", "--model", "register"]).code, 0);
    assert_eq!(harness(&[fine, "--check", "linearizability", "--initial", "7"]).code, 0);

    let both = harness(&[file, "--check", "convergence", "linearizability", "--model", "register", "--json"]);
    let report: serde_json::Value = serde_json::from_str(&both.out).unwrap();
    let names: Vec<_> = report["checks"].as_array().unwrap().iter().map(|check| &check["name"]).collect();
    assert_eq!(names, ["convergence", "linearizability"]);
    assert_eq!(report["checks"][1]["violations"][0]["key"], "k");

    let said = harness(&[file, "--model", "register"]);
    assert_eq!(said.code, 2);
    assert!(said.err.contains("--model and --initial are for checks of operations"), "{}", said.err);
}

#[test]
fn the_ladder_of_a_run_is_shown_on_request() {
    let dir = tempfile::tempdir().unwrap();
    let file = saved(&dir, "stale.jsonl", &stale());
    let file = file.to_str().unwrap();
    let without = harness(&[file, "--check", "convergence"]);
    assert!(!without.out.contains("strongest"), "{}", without.out);
    let with = harness(&[file, "--check", "convergence", "--ladder"]);
    assert_eq!((without.code, with.code), (0, 0), "the ladder is shown, not required: {}", with.out);
    let row = with.out.lines().find(|line| line.contains("│ linearizability ")).unwrap();
    assert!(row.contains("┆ invalid"), "{}", with.out);
    assert!(with.out.contains("convergence"), "{}", with.out);
}

#[test]
fn a_history_without_the_messages_of_its_run_has_a_note() {
    let dir = tempfile::tempdir().unwrap();
    let file = saved(&dir, "history.jsonl", &good().agree(&[("k", 1, "8A")]));
    let says_so = |options: &[&str]| {
        let said = harness(&[&[file.to_str().unwrap()], options].concat());
        said.out.contains("sent.jsonl and messages.csv were not found")
    };
    assert!(says_so(&[]) && says_so(&["--json"]));
    std::fs::write(dir.path().join("sent.jsonl"), "{\"is_complete\":true}\n").unwrap();
    assert!(!says_so(&[]) && !says_so(&["--json"]));
}
