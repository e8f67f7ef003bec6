//! The load `set` against the bundled quorum store.

use crate::support::{Ended, Lab, check, shipped};

/// Short, without faults, and with enough writes that one in a hundred is certainly among them.
const SHORT: [&str; 6] = [
    "--unset=fault",
    "--unset=cluster.elect-within",
    "--set=load.duration=3s",
    "--set=load.rate=0",
    "--set=cluster.ready-within=60s",
    "--set=client.timeout=10s",
];

fn start(command: &str, more: &[&str]) -> Ended {
    let lab = Lab::new("quorum-set");
    let mut harness = lab.command();
    harness.arg(command).arg(shipped("quorum/set.toml")).args(more);
    let ended = lab.start_command(harness).wait();
    lab.nothing_left();
    ended
}

#[test]
fn the_correct_store_keeps_every_element() {
    let ended = start("run", &[&SHORT[..], &["--json"]].concat());
    let results = ended.expect_code(0).json();
    assert!(check(&results, "set")["evidence"]["judged"].as_u64().unwrap() > 0, "{results}");
    assert!(results["settle"]["converged_ms"].is_u64(), "{results}");
}

#[test]
#[ignore = "slow tier: needs a machine that performs some hundred writes in a few seconds"]
fn a_dropped_element_is_found() {
    let bug = ["--json", "--node={{ harness }} node quorum --bug drops-few", "--set=settle.within=1s"];
    let results = start("run", &[&SHORT[..], &bug].concat()).expect_code(1).json();
    let violation = &check(&results, "set")["violations"][0];
    assert_eq!(
        (&violation["kind"], &violation["proof"][0]["f"]),
        (&"lost".into(), &"add".into()),
        "{violation}"
    );
    assert!(violation["proof"][1]["value"].as_str().unwrap().contains(" elements: "), "{violation}");
}

#[test]
fn try_performs_each_operation_and_shows_the_answers() {
    let ended = start("try", &["--set=cluster.elect-within=30s", "--set=cluster.ready-within=60s"]);
    ended.expect_code(0);
    for part in ["It can be run.", "add at n", "read at n1", "read at n3", "= [830100]"] {
        assert!(ended.stdout.contains(part), "{part}: {}", ended.stdout);
    }
}
