//! Text from nodes and histories stays text in the log of a CI job.

use super::support::{Lab, Spec};

const FORGED: &str = "::error::forged ##[error]forged";

/// Runs the binary, and checks that it shows the forged text, and prints no command and no control code.
#[track_caller]
fn shows_only_text(lab: &Lab, arguments: &[&str]) {
    let output = lab.command().args(arguments).output().unwrap();
    let log = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(log.contains("forged"), "{arguments:?}:\n{log}");
    for line in log.split('\n') {
        let is_command = line.trim_start().starts_with("::") || line.contains("##[");
        assert!(!is_command && !line.contains(char::is_control), "{arguments:?}: {line:?}");
    }
}

#[test]
fn what_a_node_prints_is_no_command() {
    let head = format!("sh -c 'echo \"{FORGED}\"; printf \"\\033[2J\\r::group::forged\"; exit 3'");
    let lab = Spec { head, ..Spec::new("ci-log") }.lab();
    let (file, results) = (lab.file().display().to_string(), lab.results().display().to_string());
    shows_only_text(&lab, &["run", &file, "--results", &results]);
    let folder = lab.folder().display().to_string();
    for format in ["--verbose", "--junit"] {
        shows_only_text(&lab, &["report", &folder, format]);
    }
    shows_only_text(&lab, &["run", &file, "--results", &results, "--json"]);
    shows_only_text(&lab, &["try", &file]);
    lab.nothing_left();
}

#[test]
fn what_a_history_holds_is_no_command() {
    let lab = Lab::new("ci-log-history");
    let event = |kind: &str, f: &str, value: &str| {
        format!("{{:process 0, :type :{kind}, :f :{f}, :value {value}}}\n")
    };
    let text = event("invoke", "write", "1")
        + &event("ok", "write", "1")
        + &event("invoke", "read", "nil")
        + &event("ok", "read", &format!("\"\\n{FORGED}\""));
    let file = lab.file().with_file_name("history.edn").display().to_string();
    std::fs::write(&file, text).unwrap();
    shows_only_text(&lab, &["check", &file]);
    shows_only_text(&lab, &["check", "--json", &file]);
    for format in ["edn", "jsonl"] {
        shows_only_text(&lab, &["convert", &file, "--to", format]);
    }
    // In an error.
    shows_only_text(&lab, &["report", &format!("no such\x1b[2J\n{FORGED}")]);
}

#[test]
fn the_name_of_a_valid_file_is_no_command() {
    let lab = Lab::new("ci-log-validate");
    for built_in in ["outage.toml", "protocols/lab2.toml"] {
        let file = lab.file().with_file_name(format!("\x1b[2J\n{FORGED}.toml"));
        std::fs::copy(format!("{}/workloads/{built_in}", env!("CARGO_MANIFEST_DIR")), &file).unwrap();
        let file = file.to_str().unwrap();
        assert!(lab.command().args(["validate", file]).output().unwrap().status.success());
        shows_only_text(&lab, &["validate", file]);
    }
}

#[test]
fn grades_are_escaped_in_a_log_and_exact_as_data() {
    let lab = Lab::new("ci-log-grades");
    let write = |file: &str, text: &str| std::fs::write(lab.dir.path().join(file), text).unwrap();
    // An item is named after its workload.
    write("##[error]forged.toml", config::built_in::text("outage").unwrap());
    let item = "[[item]]\nworkload = '##[error]forged.toml'\nchecks = { lww = 1 }\n";
    write(
        "rubric.toml",
        &format!("name = 'Lab'\n[submission]\nnode = '{{{{ harness }}}} {{{{ dir }}}}'\n{item}"),
    );
    write("grading.jsonl", "{\"record\":\"part\",\"which\":1,\"of\":1,\"submissions\":[\"ann\"]}\n");
    let merge = |out: &str| {
        let mut command = lab.command();
        command.args(["grade", "--merge", ".", "--rubric", "rubric.toml", "--format", "csv", "--out", out]);
        command.env("CI", "true");
        command
    };
    let logged = String::from_utf8(merge("logged").output().unwrap().stdout).unwrap();
    let redirected = lab.start_command(merge("redirected")).wait();
    let stored = std::fs::read_to_string(lab.dir.path().join("redirected/grades.csv"));
    assert!(redirected.stdout.contains("##[error]forged"), "{redirected:?}");
    assert_eq!(redirected.stdout, stored.unwrap());
    assert_eq!(logged, redirected.stdout.replace("##[", "##\\["));
}
