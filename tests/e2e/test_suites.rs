//! The harness inside other test suites: the crate for `cargo test`, and the plug-in for pytest with the tests in `tests/suites/`.

use std::panic::{AssertUnwindSafe, catch_unwind};

use fault_harness_test::{Cluster, Harness, Value, Verdict, json};
use nix::sys::signal::Signal;

use crate::common::{harness, require};
use crate::support::{Lab, Running, Spec, cases};

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

fn with(spec: &Spec) -> (Lab, Harness) {
    let lab = spec.lab();
    let harness = Harness::new(lab.file()).program(harness()).args(["--results".into(), lab.results()]);
    (lab, harness)
}

fn put(cluster: &Cluster, node: &str, value: u32) {
    let request = reqwest::blocking::Client::builder()
        .no_proxy()
        .build()
        .unwrap()
        .post(format!("http://{}/put", cluster.address(node)));
    let request = request.body(json!({"key": "k", "value": value}).to_string());
    cluster.operation("write", "k", value, node, || request.send()?.error_for_status().map(drop)).unwrap();
}

fn get(cluster: &Cluster, node: &str) -> Value {
    let request = reqwest::blocking::Client::builder()
        .no_proxy()
        .build()
        .unwrap()
        .get(format!("http://{}/get?key=k", cluster.address(node)));
    let read =
        || request.send()?.text().map(|text| serde_json::from_str::<Value>(&text).unwrap()["value"].take());
    cluster.operation("read", "k", (), node, read).unwrap()
}

fn write_during_an_outage(spec: &Spec, expected: Verdict) -> String {
    let (_lab, harness) = with(spec);
    let cluster = harness.expecting(expected).start();
    put(&cluster, "A", 1);
    let kill = cluster.fault(json!({"kill": "B"}));
    assert_eq!(kill.nodes, ["B"]);
    put(&cluster, "A", 2);
    assert_eq!(get(&cluster, "A"), 2);
    kill.lift();
    // The address leads to its new process.
    get(&cluster, "B");
    let results = cluster.check();
    assert!(results.folder.join("report.html").is_file());
    results.text
}

#[test]
fn a_rust_test_drives_the_bundled_node_through_its_own_client() {
    let spec = Spec { checks: "convergence = 'required'", ..Spec::new("rust-test") };
    assert!(write_during_an_outage(&spec, Verdict::Valid).contains("VALID"));
    let report =
        write_during_an_outage(&Spec { settle: "1s", ..spec.bug("fire-and-forget") }, Verdict::Invalid);
    assert!(report.contains("[diverged]"), "{report}");
}

#[test]
fn a_rust_test_fails_unless_its_run_is_valid_even_without_a_check() {
    let (_lab, harness) =
        with(&Spec { checks: "read-your-writes = 'required'", ..Spec::new("rust-unknown") });
    let panic = catch_unwind(AssertUnwindSafe(|| drop(harness.clone().start()))).unwrap_err();
    assert!(panic.downcast_ref::<String>().unwrap().starts_with("the verdict of the run is unknown"));
    let panic = catch_unwind(AssertUnwindSafe(|| harness.args(["--set", "load.rat=1"]).run())).unwrap_err();
    assert!(panic.downcast_ref::<String>().unwrap().contains("did you mean `rate`"));
}

/// Debian's, which has the driver of etcd.
fn pytest(lab: &Lab, file: &str, arguments: &[&str]) -> Running {
    let mut command = lab.command_for("/usr/bin/python3");
    command.args(["-B", "-m", "pytest", "-p", "fault_harness.plugin", "-p", "no:cacheprovider", "-rA"]);
    command.arg(format!("{ROOT}/tests/suites/{file}")).args(arguments);
    command
        .env("PYTHONPATH", format!("{ROOT}/python"))
        .env("PYTHONDONTWRITEBYTECODE", "1")
        .env("HARNESS_BINARY", harness());
    lab.start_command(command)
}

#[test]
#[ignore = "slow tier: needs pytest and etcd with its driver"]
fn pytest_drives_etcd_through_its_own_driver() {
    require("etcd");
    let lab = Lab::new("pytest");
    assert!(pytest(&lab, "etcd_driver.py", &["-n2"]).wait().expect_code(0).stdout.contains("2 passed"));
    lab.nothing_left();
}

#[test]
#[ignore = "slow tier: needs pytest"]
fn pytest_fails_for_each_verdict_but_valid_and_for_each_mistake() {
    let lab = Lab::new("pytest");
    for (name, spec) in [
        ("right", Spec::new("right")),
        ("wrong", Spec { settle: "1s", ..Spec::new("wrong").bug("no-catch-up") }),
    ] {
        let file = spec.fault("500ms", "1s", "kill = 'B'").lab();
        std::fs::copy(file.file(), lab.dir.path().join(format!("test_{name}.toml"))).unwrap();
    }
    let ended = pytest(&lab, "mistakes.py", &[".", "-n2", "-k", "not waits"]).wait();
    let report = &ended.expect_code(1).stdout;
    assert!(report.contains("5 failed, 2 passed"), "{report}");
    for told in [
        "[diverged]",
        "the run is unknown, not valid",
        "expected what it has returned",
        "did you mean `write`",
        "expected it after `with`",
    ] {
        assert!(report.contains(told), "{told}: {report}");
    }
    lab.nothing_left();
}

fn leaves_nothing_after(signal: Signal) {
    let lab = Lab::new("pytest");
    let mut running = pytest(&lab, "mistakes.py", &["-k", "waits"]);
    running.until("the test waits", || lab.dir.path().join("waits").exists());
    assert!(lab.processes().len() > 4);
    running.signal(signal);
    running.wait();
    lab.nothing_left();
}

cases! {
    #[ignore = "slow tier: needs pytest"]
    pytest_leaves_nothing_behind {
        after_ctrl_c => leaves_nothing_after(Signal::SIGINT),
        when_it_is_killed => leaves_nothing_after(Signal::SIGKILL),
    }
}
