//! Several workload files in one command.

use std::os::unix::process::CommandExt as _;

use nix::sys::signal::Signal;

use crate::support::{Lab, Spec};

/// A lab with a workload file for each (name, whether the node has a bug, duration of the load).
fn lab_of(files: [(&'static str, bool, &'static str); 3]) -> Lab {
    let mut lab = None;
    for (name, is_wrong, duration) in files {
        let spec = if is_wrong {
            Spec { settle: "1s", ..Spec::new(name) }.bug("key-collision")
        } else {
            Spec::new(name)
        };
        let one = spec.lab();
        let text = std::fs::read_to_string(one.file())
            .unwrap()
            .replace("duration = \"2s\"", &format!("duration = \"{duration}\""));
        let lab = lab.get_or_insert(one);
        std::fs::write(lab.dir.path().join(format!("{name}.toml")), text).unwrap();
    }
    lab.unwrap()
}

#[test]
#[ignore = "slow tier: runs several clusters at once"]
fn reports_have_the_order_of_the_files_and_the_worst_verdict_counts() {
    let lab = lab_of([("slow", false, "6s"), ("wrong", true, "2s"), ("fine", false, "2s")]);
    let mut command = lab.command();
    command.arg0("my-harness");
    let output = command
        .args(["run", "slow.toml", "wrong.toml", "fine.toml", "--jobs", "3", "--verbose"])
        .output()
        .unwrap();
    lab.nothing_left();
    let (said, told) = (String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr));
    assert_eq!(output.status.code(), Some(1), "{said}{told}");
    let at = |what: &str| said.find(what).unwrap_or_else(|| panic!("no {what} in {said}{told}"));
    assert!(at("slow · seed") < at("wrong · seed") && at("wrong · seed") < at("fine · seed"), "{said}");
    assert!(said.contains("\n  my-harness run wrong.toml "), "{said}");
    // All had started before the first ended.
    let line = |what: &str| told.find(what).unwrap_or_else(|| panic!("no {what} in {told}"));
    assert!(
        told.lines()
            .all(|line| ["slow  [", "wrong [", "fine  ["].iter().any(|begin| line.starts_with(begin))),
        "{told}"
    );
    assert!(line("fine  [") < told.rfind("slow  [").unwrap(), "{told}");
}

#[test]
#[ignore = "slow tier: runs several clusters at once"]
fn an_interrupt_ends_all_runs_with_a_report_each() {
    let lab = lab_of([("one", false, "60s"), ("two", false, "60s"), ("three", false, "60s")]);
    let file = |name: &str| lab.dir.path().join(format!("{name}.toml")).display().to_string();
    let (two, three) = (file("two"), file("three"));
    let mut running =
        lab.start_file(std::path::Path::new(&file("one")), &[&two, &three, "--jobs", "2", "--verbose"]);
    running.until("two loads", || running_loads(&lab) == 2);
    running.signal(Signal::SIGTERM);
    let ended = running.wait();
    lab.nothing_left();
    assert_eq!(ended.stdout.matches(" · seed ").count(), 2, "{}{}", ended.stdout, ended.stderr);
    assert!(!lab.results().join("three").exists(), "nothing is begun any more");
}

/// The number of runs whose load has started.
fn running_loads(lab: &Lab) -> usize {
    let begun = |name: &&&str| {
        let history = lab.results().join(name).join("latest/history.jsonl");
        std::fs::read_to_string(history).is_ok_and(|text| text.contains("\"main\""))
    };
    ["one", "two", "three"].iter().filter(begun).count()
}
