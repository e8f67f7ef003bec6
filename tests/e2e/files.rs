//! No command replaces a file of the user's, each names a full disk, and no report holds up the end.

use std::fs;
use std::io::Write as _;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::process::Output;

use nix::sys::signal::Signal;

use crate::grade::{class_of, grade_by};
use crate::support::{Lab, Spec};

fn brief(name: &'static str) -> Spec {
    let load = "rate = 60\nduration = \"300ms\"";
    Spec { load, checks: "availability = \"reported\"", ..Spec::new(name) }
}

fn put(lab: &Lab, file: &str, text: &str) {
    let path = lab.dir.path().join(file);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, text).unwrap();
}

fn read(lab: &Lab, file: &str) -> String {
    fs::read_to_string(lab.dir.path().join(file)).unwrap_or_else(|error| panic!("{file}: {error}"))
}

#[track_caller]
fn expect(output: &Output, code: i32, words: &str) {
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(code) && said.contains(words), "{}: {said}", output.status);
}

#[test]
#[ignore = "slow tier: needs user namespaces"]
fn a_grading_refuses_to_replace_the_users_files_and_resumes_among_them() {
    let lab = class_of(&[("max", "")]);
    let grade = |out: &str, flags: &[&str]| grade_by(&lab, out, flags, |_| {});
    for (out, file) in
        ["grades.csv", "rubric.toml", "grading.jsonl", "submissions/max/work/a"].iter().enumerate()
    {
        put(&lab, &format!("{out}/{file}"), "mine");
        expect(&grade(&out.to_string(), &["--fresh"]), 2, "is not replaced");
        assert_eq!(read(&lab, &format!("{out}/{file}")), "mine");
    }
    // The rubric is in this folder, and is its own copy.
    put(&lab, "gradescope/notes", "mine");
    for flags in [&[][..], &[], &["--fresh"]] {
        expect(&grade(".", flags), 3, "");
    }
    assert_eq!(read(&lab, "gradescope/notes"), "mine");
    put(&lab, "grades.csv", "edited");
    expect(&grade(".", &[]), 2, "grades.csv is not replaced");
    // As an earlier version left it.
    fs::remove_file(lab.dir.path().join(".harness-written")).unwrap();
    expect(&grade(".", &[]), 3, "copies are in");
    assert_eq!(read(&lab, ".harness-earlier/grades.csv"), "edited");
    assert!(read(&lab, "grades.csv").contains("\nmax,0,"));
}

#[test]
fn a_run_with_a_title_leaves_the_users_latest_and_matrix_alone() {
    let lab = brief("titled").lab();
    put(&lab, "results/Lab-2-Clocks/latest", "mine");
    put(&lab, "results/Lab-2-Clocks/matrix.json", "mine");
    let text = fs::read_to_string(lab.file()).unwrap();
    fs::write(lab.file(), text.replace("vars = {", "matrix = { n = [1] }\nvars = { n = 1,")).unwrap();
    let ended = lab.run(&["--set", "name=Lab 2: Clocks"]);
    assert!(ended.expect_code(0).stderr.contains("latest is not replaced"), "{ended:?}");
    let read = |file: &str| read(&lab, &format!("results/Lab-2-Clocks/{file}"));
    assert_eq!([read("latest"), read("matrix.json")], ["mine", "mine"]);
    assert!(read("matrix-2.json").contains("Lab 2: Clocks"));
}

#[test]
fn standard_output_on_a_full_disk_is_an_error() {
    let lab = brief("printed").lab();
    let history = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/stored/e5dee82/lww-valid");
    for words in
        [&["schema"][..], &["list"], &["check", history], &["report", history], &["validate", "outage"]]
    {
        let full = fs::File::options().write(true).open("/dev/full").unwrap();
        expect(&lab.command().args(words).stdout(full).output().unwrap(), 4, "No space left");
    }
}

#[test]
#[ignore = "slow tier: needs user namespaces"]
fn a_full_results_disk_is_named() {
    let lab = brief("full").lab();
    let script = "mkdir -p small && mount -t tmpfs -o size=48k none small && cd small && exec \"$@\"";
    for words in [&["run", "--quiet"][..], &["hunt", "--jobs", "1"]] {
        let mut command = lab.command_for("unshare");
        command
            .args(["-Urm", "sh", "-c", script, "sh"])
            .arg(crate::common::harness())
            .args(words)
            .arg(lab.file());
        expect(&command.output().unwrap(), 4, "is full: no space is left");
    }
}

#[test]
fn a_signal_ends_a_run_whose_report_never_does() {
    let lab = brief("stuck").lab();
    // Nobody reads this output, and its buffer is full.
    let (mut output, _reader) = UnixStream::pair().unwrap();
    output.set_nonblocking(true).unwrap();
    while output.write(&[0; 4096]).is_ok() {}
    output.set_nonblocking(false).unwrap();
    let mut command = lab.command_for("sh");
    command.args(["-c", "exec \"$0\" run \"$1\" >&0", crate::common::harness()]).arg(lab.file());
    command.stdin(OwnedFd::from(output));
    let mut running = lab.start_command(command);
    running.until("the run is judged", || lab.results().join("stuck/latest/results.json").exists());
    running.signal(Signal::SIGTERM);
    running.wait().expect_code(130);
    lab.nothing_left();
}

#[test]
fn a_long_value_is_short_in_every_report() {
    let lab = Lab::new("long");
    let stored = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/stored/e5dee82/lww-invalid/results.json");
    let long = "x".repeat(200_000);
    let results = fs::read_to_string(stored).unwrap();
    put(&lab, "results.json", &results.replacen("\"story\": \"", &format!("\"story\": \"{long} "), 1));
    let event = |(kind, f, value): (&str, &str, &str)| {
        format!("{}\n", serde_json::json!({"process": 0, "type": kind, "f": f, "value": value}))
    };
    put(
        &lab,
        "foreign.jsonl",
        &[("invoke", "write", "1"), ("ok", "write", "1"), ("invoke", "read", ""), ("ok", "read", &long)]
            .map(event)
            .concat(),
    );
    let reports = ["-v", "--junit", "--html", "--markdown"].map(|flag| ["report", "results.json", flag]);
    for words in reports.into_iter().chain(["-v", "--json"].map(|flag| ["check", "foreign.jsonl", flag])) {
        let printed = String::from_utf8(lab.command().args(words).output().unwrap().stdout).unwrap();
        assert!((10..2_000).contains(&printed.matches("xx").count()), "{words:?}: {}", printed.len());
    }
}

#[test]
fn messages_show_what_they_say_unless_excerpts_are_off() {
    for is_on in [true, false] {
        let lab = Lab::new("concurrent");
        let harness = |words: &str| {
            let mut command = lab.command();
            command.args(words.split(' '));
            lab.start_command(command).wait()
        };
        harness(&format!(
            "run concurrent --set=load.duration=500ms --set=cluster.port=0 --set=cluster.excerpts={is_on}"
        ));
        let drawn = harness("report results/concurrent/latest --messages");
        // These answers have no written value.
        assert_eq!(drawn.expect_code(0).stdout.contains("&quot;applied&quot;"), is_on);
        assert_eq!(lab.folder().join("excerpts.jsonl").exists(), is_on);
    }
}
