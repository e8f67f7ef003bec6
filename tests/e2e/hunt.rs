//! `harness hunt`.

use crate::support::{Ended, Lab, Spec};

fn hunt(lab: &Lab, arguments: &[&str]) -> Ended {
    let mut command = lab.command();
    command
        .arg("hunt")
        .arg(lab.file())
        .args(["--out", "found", "--seed", "1", "--jobs", "3"])
        .args(arguments);
    lab.start_command(command).wait()
}

#[test]
#[ignore = "slow tier: runs several clusters at once"]
fn a_violation_is_kept_as_a_workload_and_found_again_on_resuming() {
    let spec = Spec {
        load: "clients = 3\nrate = 60\nduration = \"4s\"\nkeys = 1\nrotate = \"100ms\"",
        settle: "1s",
        checks: "convergence = \"required\"",
        ..Spec::new("hunt")
    };
    let lab = spec.bug("no-catch-up").fault("1s", "200ms", "kill = \"B\"").lab();
    let flags = ["--fail-fast", "--shrink-for", "0s"];
    let own = lab.dir.path().join("found/convergence-diverged.toml");
    std::fs::create_dir(own.parent().unwrap()).unwrap();
    std::fs::write(&own, "# mine").unwrap();
    let ended = hunt(&lab, &flags);
    assert!(ended.expect_code(1).stdout.contains("FOUND  convergence: diverged"), "{ended:?}");
    lab.nothing_left();
    lab.start_file(&lab.dir.path().join("found/convergence-diverged-2.toml"), &["--quiet"])
        .wait()
        .expect_code(1);

    let ended = hunt(&lab, &flags);
    assert!(ended.expect_code(1).stderr.contains("resuming after"), "{ended:?}");
    assert_eq!(std::fs::read_to_string(own).unwrap(), "# mine");
    assert!(hunt(&lab, &["--random"]).expect_code(2).stderr.contains("another --out"));
}
