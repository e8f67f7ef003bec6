//! The last lines that a user reads: those of several workloads, and those of the lab.

use nix::sys::signal::Signal;

use crate::support::{Ended, Lab, Running, Spec};

/// A workload that is valid however busy the machine is, as it requires nothing.
fn fine(name: &'static str) -> Spec {
    let load = "rate = 60\nduration = \"300ms\"";
    Spec { load, checks: "availability = \"reported\"", ..Spec::new(name) }
}

/// A workload whose nodes end at once.
fn broken(name: &'static str) -> Spec {
    Spec { node: "false".to_owned(), ..fine(name) }
}

/// Starts `harness run` on a file for each of `specs`.
fn start(specs: &[Spec], flags: &[&str]) -> (Lab, Running) {
    let lab = Lab::new("several");
    let mut command = lab.command();
    command.arg("run").args(flags);
    for spec in specs {
        let file = format!("{}.toml", spec.name);
        std::fs::copy(spec.lab().file(), lab.dir.path().join(&file)).unwrap();
        command.arg(file);
    }
    let running = lab.start_command(command);
    (lab, running)
}

fn run(specs: &[Spec], flags: &[&str]) -> (Lab, Ended) {
    let (lab, running) = start(specs, flags);
    (lab, running.wait())
}

/// The line of the workload `name`, with single blanks and without its duration.
fn line_of(ended: &Ended, name: &str) -> String {
    let lines = ended.stdout.lines().map(|line| line.split_whitespace().collect::<Vec<_>>());
    let mut own = lines.filter(|words| words.get(1) == Some(&name) && words.get(3) == Some(&"s"));
    let words = own.next().unwrap_or_else(|| panic!("{ended:?}"));
    [&words[..2], &words[4..]].concat().join(" ")
}

fn last_line(ended: &Ended) -> &str {
    ended.stdout.lines().last().unwrap_or_default()
}

fn has_begun(lab: &Lab, name: &str) -> bool {
    let history = lab.results().join(name).join("latest/history.jsonl");
    std::fs::read_to_string(history).is_ok_and(|text| text.contains("\"main\""))
}

#[test]
fn a_valid_last_workload_does_not_hide_a_violation() {
    // B is down while A acknowledges a write, which is never sent again.
    let mut wrong = Spec {
        load: "rate = 60\nduration = \"2s\"",
        checks: "convergence = \"required\"",
        settle: "2s",
        ..Spec::new("wrong").bug("fire-and-forget").fault("0s", "2s", "kill = \"B\"")
    };
    wrong.faults +=
        "[[request]]\nat = \"1s\"\nnode = \"A\"\nf = \"write\"\nkey = \"own\"\nvalue = \"word\"\n";
    let (lab, ended) = run(&[wrong, fine("fine")], &["--jobs", "1"]);
    assert_eq!(last_line(ended.expect_code(1)), "INVALID 2 workloads: 1 invalid, 1 valid");
    assert_eq!(line_of(&ended, "wrong"), "invalid wrong diverged");
    assert_eq!(line_of(&ended, "fine"), "valid fine no check had to hold");
    for part in [" [diverged]\n  found: in wrong\n   rule: ", " results/wrong/latest/report.html\n"] {
        assert!(ended.stdout.contains(part), "{}", ended.stdout);
    }
    assert_eq!(ended.stderr, "running 2 workloads, 1 at a time\n");
    assert!(lab.results().join("wrong/latest/report.html").is_file());
}

#[test]
fn side_by_side_the_rows_count_repeats_and_name_what_broke() {
    let (_lab, ended) = run(&[broken("broken"), fine("fine")], &["--jobs", "2", "--repeat", "2"]);
    assert_eq!(last_line(ended.expect_code(4)), "UNKNOWN 2 workloads: 1 unknown, 1 valid");
    let line = line_of(&ended, "broken");
    assert!(line.starts_with("unknown broken node ") && line.ends_with(" (in 2 of 2 runs)"), "{line}");
    assert_eq!(line_of(&ended, "fine"), "valid fine no check had to hold (all 2 runs)");
    assert_eq!(ended.stdout.matches("  found: in broken with seed ").count(), 1, "{}", ended.stdout);
    assert!(!ended.stdout.contains('\0'), "{}", ended.stdout);
}

#[test]
fn workloads_after_the_first_failure_are_listed_as_not_run() {
    let (_lab, ended) = run(&[broken("broken"), fine("fine")], &["--fail-fast"]);
    assert_eq!(last_line(ended.expect_code(4)), "UNKNOWN 2 workloads: 1 unknown, 1 not run");
}

#[test]
fn the_first_failure_in_a_folder_ends_the_runs_beside_it_and_gives_the_exit_code() {
    let lab = Lab::new("folder");
    let folder = lab.dir.path().join("workloads/lab2");
    std::fs::create_dir_all(&folder).unwrap();
    let endless = |name| Spec { load: "rate = 60\nduration = \"30m\"", ..fine(name) };
    for spec in [endless("a"), endless("b"), broken("c")] {
        std::fs::copy(spec.lab().file(), folder.join(format!("{}.toml", spec.name))).unwrap();
    }
    let mut command = lab.command();
    command.args(["run", "lab2", "--fail-fast", "--jobs", "2"]);
    let ended = lab.start_command(command).wait();
    assert!(last_line(ended.expect_code(4)).starts_with("UNKNOWN 3 workloads: 1 unknown, "), "{ended:?}");
    lab.nothing_left();
}

#[test]
fn a_mistake_in_a_flag_is_told_once_for_all_workloads() {
    let (_lab, ended) = run(&[fine("one"), fine("two")], &["--set", "load.rate=fast"]);
    assert_eq!(ended.expect_code(2).stderr.matches("error: ").count(), 1, "{}", ended.stderr);
}

#[test]
fn an_interrupted_command_says_so_last() {
    let long = Spec { load: "rate = 20\nduration = \"10m\"", ..fine("long") };
    let (lab, mut running) = start(&[long, fine("late")], &["--jobs", "1"]);
    running.until("the load has begun", || has_begun(&lab, "long"));
    running.signal(Signal::SIGINT);
    let ended = running.wait();
    assert_eq!(last_line(ended.expect_code(130)), "INTERRUPTED 2 workloads: 1 interrupted, 1 not run");
}

#[test]
fn side_by_side_annotations_begin_their_lines() {
    let lab = broken("broken").lab();
    // The summary has one for each distinct reason, and each run's own report has its own.
    for (flags, count) in [(&[][..], 1), (&["--verbose"], 2)] {
        let mut command = lab.command();
        command.env("GITHUB_ACTIONS", "true").env_remove("GITHUB_STEP_SUMMARY");
        command.arg("run").args([lab.file(), lab.file()]).args(["--jobs", "2"]).args(flags);
        let ended = lab.start_command(command).wait();
        let annotations = ended.expect_code(4).stderr.lines().filter(|line| line.starts_with("::error "));
        assert_eq!(annotations.count(), count, "{}", ended.stderr);
        assert_eq!(ended.stdout.matches(" · seed ").count(), 2 * flags.len(), "{}", ended.stdout);
    }
}

/// Starts a self-test of many runs, sends `signal` during the first, and checks that no process remains.
fn selftest_after(signal: Signal) -> Ended {
    let lab = Lab::new("selftest");
    let mut command = lab.command();
    command.args(["selftest", "--bug=correct", "--workload=lab2/outage.toml", "--seeds=50", "--jobs=1"]);
    command.args(["--results", "results"]);
    let mut running = lab.start_command(command);
    running.until("the load has begun", || has_begun(&lab, "correct/lab2-outage"));
    running.signal(signal);
    let ended = running.wait();
    lab.nothing_left();
    ended
}

#[test]
fn an_interrupted_self_test_blames_nobody() {
    let ended = selftest_after(Signal::SIGINT);
    assert_eq!(ended.expect_code(130).stderr, "interrupted; the runs so far are in results\n");
    assert_eq!(ended.stdout, "");
}

#[test]
fn a_killed_self_test_leaves_no_run_behind() {
    assert_eq!(selftest_after(Signal::SIGKILL).status.code(), None);
}

#[test]
fn json_and_quiet_output_have_no_overview() {
    for jobs in ["1", "2"] {
        let specs = [broken("one"), broken("two")];
        assert_eq!(run(&specs, &["--quiet", "--jobs", jobs]).1.expect_code(4).stdout, "");
        let (_lab, ended) = run(&specs, &["--json", "--jobs", jobs]);
        let printed = serde_json::Deserializer::from_str(&ended.expect_code(4).stdout).into_iter();
        let names = printed.map(|results: Result<serde_json::Value, _>| results.unwrap()["workload"].clone());
        assert_eq!(names.collect::<Vec<_>>(), ["one", "two"]);
    }
}

#[test]
fn ctrl_c_ends_the_lab_without_a_verdict_or_a_failure() {
    let lab = Spec::new("calm").lab();
    let mut command = lab.command();
    command.arg("lab").arg(lab.file()).args(["--port", "0"]);
    let mut running = lab.start_command(command);
    running.until("the cluster is up", || has_begun(&lab, "calm"));
    running.signal(Signal::SIGINT);
    let ended = running.wait();
    lab.nothing_left();
    let said = &ended.expect_code(0).stdout;
    assert!(said.contains("The session recorded 0 operations and 0 faults.\n"), "{said}");
    assert!(said.contains("\n  results/calm/") && last_line(&ended) == "The lab has ended.", "{said}");
    for alarm in ["unknown", "interrupted", "warning", "could not"] {
        assert!(!said.to_lowercase().contains(alarm), "{said}");
    }
    assert_eq!(ended.stderr, "");
    assert_eq!(lab.last_results()["verdict"], "unknown", "its files do not claim more than was checked");
}
