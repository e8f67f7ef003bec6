//! `harness shrink`.

use crate::support::{Ended, Lab, Spec};

fn shrink(lab: &Lab, arguments: &[&str]) -> Ended {
    let mut command = lab.command();
    command.arg("shrink").args(arguments);
    lab.start_command(command).wait()
}

#[test]
fn what_cannot_be_run_again_is_refused() {
    let lab = Lab::new("refused");
    std::fs::write(lab.dir.path().join("history.jsonl"), "").unwrap();
    for (path, told) in
        [("missing", "expected the folder of a run"), ("history.jsonl", "cannot be run again")]
    {
        let ended = shrink(&lab, &[path]);
        assert!(ended.expect_code(2).stderr.contains(told), "{ended:?}");
    }
    assert!(!lab.dir.path().join("small.toml").exists());
}

#[test]
#[ignore = "slow tier: runs several clusters at once"]
fn the_one_fault_that_a_bug_needs_is_found_and_written_as_a_workload() {
    let spec = Spec {
        load: "clients = 3\nrate = 60\nduration = \"4s\"\nkeys = 1\nrotate = \"100ms\"",
        settle: "1s",
        checks: "convergence = \"required\"",
        ..Spec::new("shrink")
    };
    let spec = spec.bug("no-catch-up").fault("300ms", "200ms", "delay = { from = \"A\", by = \"20ms\" }");
    // The bug needs a peer to try again while B is down, which a shorter outage does not ensure.
    let spec = spec.fault("1s", "1500ms", "kill = \"B\"").fault("3s", "200ms", "jitter = { by = \"10ms\" }");
    let (lab, ended) = spec.run_with(&[]);
    assert!(
        ended.expect_code(1).stdout.contains("\nTo find which faults cause this:\n  harness shrink "),
        "{ended:?}"
    );
    let folder = lab.folder();
    let folder = folder.to_str().unwrap();

    let ended = shrink(&lab, &[folder, "--out", "tests/small.toml", "--jobs", "6"]);
    // How short the kill may be depends on the machine.
    let sentence = "; 2 other faults are not needed; fails in ";
    let last = ended.expect_code(0).stdout.lines().last().unwrap();
    assert!(last.starts_with("needs: kill B ") && last.contains(sentence), "{ended:?}");
    lab.nothing_left();
    let left = std::fs::read_dir(lab.results()).unwrap().map(|entry| entry.unwrap().file_name());
    assert_eq!(left.filter(|name| !["shrink", "shrink-shrunk"].contains(&name.to_str().unwrap())).count(), 0);
    let page = std::fs::read_to_string(lab.results().join("shrink-shrunk/latest/report.html")).unwrap();
    assert!(page.contains(sentence));

    // A shrunk workload fails in most runs, not in all.
    let small = lab.dir.path().join("tests/small.toml");
    lab.start_file(&small, &["--quiet", "--repeat", "3"]).wait().expect_code(1);
    assert!(shrink(&lab, &[folder, "--out", "tests/small.toml"]).expect_code(2).stderr.contains("--force"));
}
