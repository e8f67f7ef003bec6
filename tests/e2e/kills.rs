//! The harness is killed or interrupted: no process remains, and the history is readable.

use std::path::Path;
use std::time::{Duration, Instant};

use histories::history::reader;
use nix::sys::signal::Signal;

use crate::support::{Ended, Lab, Running, Spec, cases, python};

/// A node that never becomes ready.
const NEVER_READY: &str = "sh -c 'exec sleep 3600'";
/// The parts of a line of the history that shows the load to be under way.
const WRITTEN: &[&str] = &["\"type\":\"ok\"", "\"f\":\"write\""];

/// A workload with a kill, a pause and a partition that overlap. Only a signal ends it before the deadline of the test.
fn busy(name: &'static str) -> Spec {
    let load = "rate = 150\nduration = \"1h\"\nkeys = 6\nrotate = \"300ms\"";
    let mut spec = Spec { load, ..Spec::new(name) };
    for round in 0..10 {
        let at = |ms: u64| format!("{}ms", 100 + round * 1000 + ms);
        spec = spec.fault(&at(0), "400ms", "kill = \"B\"").fault(&at(200), "500ms", "pause = \"C\"").fault(
            &at(300),
            "600ms",
            "partition = [[\"A\"], [\"B\", \"C\"]]",
        );
    }
    spec
}

/// Waits until a line of the history contains all parts of `event`.
fn recorded(lab: &Lab, running: &mut Running, event: &[&str]) {
    running.until(&event.join(" "), || count(lab, event) > 0);
}

/// The number of lines in the history that contain all parts of `event`.
fn count(lab: &Lab, event: &[&str]) -> usize {
    let history = lab.folders().last().map(|folder| folder.join("history.jsonl"));
    let text = history.and_then(|path| std::fs::read_to_string(path).ok()).unwrap_or_default();
    text.lines().filter(|line| event.iter().all(|part| line.contains(part))).count()
}

fn warden(lab: &Lab) -> nix::unistd::Pid {
    let warden = lab.processes().into_iter().find(|(_, line)| line.trim_end().ends_with(" warden"));
    nix::unistd::Pid::from_raw(warden.expect("the run has a warden").0 as i32)
}

/// Checks that the history can be read and judged.
fn is_readable(lab: &Lab, path: &Path) {
    let (code, out, err) = lab.check(path);
    assert!(matches!(code, Some(0 | 1 | 3)), "{code:?}\n{out}{err}");
    // The bundled node is correct, and a truncated history must not change that.
    assert_ne!(code, Some(1), "{out}{err}");
    let history = reader::read(path).unwrap();
    assert_eq!(history.contract.nodes, ["A", "B", "C"]);
}

/// Kills the harness. Returns the number of operations in its history.
fn kill(lab: &Lab, running: Running) -> usize {
    running.signal(Signal::SIGKILL);
    drop(running);
    lab.nothing_left();
    is_readable(lab, &lab.history());
    reader::read(&lab.history()).unwrap().ops.len()
}

#[test]
fn a_harness_killed_in_setup_leaves_only_a_readable_history() {
    let lab = Spec { node: NEVER_READY.to_owned(), ..busy("killed") }.lab();
    let mut running = lab.start(&["--quiet"]);
    recorded(&lab, &mut running, &["\"f\":\"start\""]);
    assert_eq!(kill(&lab, running), 0);
}

#[test]
fn a_harness_killed_under_load_leaves_only_a_readable_history() {
    let lab = busy("killed").lab();
    let mut running = lab.start(&["--quiet"]);
    running.until("30 writes", || count(&lab, WRITTEN) > 30);
    assert!(kill(&lab, running) > 20);
}

/// Kills the harness some time after an event. The first line, `run`, is written before the first process is started.
fn is_killed_after(event: &str, after_ms: u64) {
    let lab = busy("killed").lab();
    let mut running = lab.start(&["--quiet"]);
    recorded(&lab, &mut running, &[&format!("\"{event}\"")]);
    let moment = Instant::now() + Duration::from_millis(after_ms);
    running.until("its moment", || Instant::now() >= moment);
    kill(&lab, running);
}

cases! {
    #[ignore = "slow tier: many runs"]
    a_killed_harness_leaves_only_a_readable_history {
        setup_0_ms => is_killed_after("run", 0),
        setup_5_ms => is_killed_after("run", 5),
        setup_15_ms => is_killed_after("run", 15),
        setup_30_ms => is_killed_after("run", 30),
        setup_60_ms => is_killed_after("run", 60),
        setup_100_ms => is_killed_after("run", 100),
        // Before the faults, as each begins and ends, and in their second round.
        load_0_ms => is_killed_after("main", 0),
        load_100_ms => is_killed_after("main", 100),
        load_200_ms => is_killed_after("main", 200),
        load_300_ms => is_killed_after("main", 300),
        load_400_ms => is_killed_after("main", 400),
        load_500_ms => is_killed_after("main", 500),
        load_650_ms => is_killed_after("main", 650),
        load_800_ms => is_killed_after("main", 800),
        load_900_ms => is_killed_after("main", 900),
        load_1100_ms => is_killed_after("main", 1100),
        load_1450_ms => is_killed_after("main", 1450),
        load_1900_ms => is_killed_after("main", 1900),
    }
}

/// The harness first tests in a temporary folder which restrictions the system supports.
#[test]
#[ignore = "slow tier: has to catch a short moment"]
fn a_harness_killed_while_it_tests_the_system_leaves_nothing() {
    let lab = busy("tries").lab();
    let temporary = lab.dir.path().join("tmp");
    std::fs::create_dir(&temporary).unwrap();
    let left = || std::fs::read_dir(&temporary).unwrap().count();
    let deadline = Instant::now() + Duration::from_secs(100);
    let wait = |what: &str, condition: &dyn Fn() -> bool| {
        while !condition() {
            assert!(Instant::now() < deadline, "{what}");
            std::thread::sleep(Duration::from_micros(100));
        }
    };
    let mut command = lab.command();
    command.args(["run", "workload.toml", "--quiet", "--isolation", "auto"]).env("TMPDIR", &temporary);
    let mut child = command.spawn().unwrap();
    wait("it tries nothing", &|| left() > 0);
    child.kill().unwrap();
    child.wait().unwrap();
    wait("its folder stays", &|| left() == 0);
    lab.nothing_left();
}

/// Nodes that ignore SIGTERM, or that left their parent, process group and session.
fn leaves_no(script: &str) {
    let lab = Spec { node: python(script), ..busy("hostile") }.lab();
    let mut running = lab.start(&["--quiet"]);
    // The others follow only once the first one listens.
    recorded(&lab, &mut running, &["\"f\":\"start\""]);
    kill(&lab, running);
}

cases! {
    #[ignore = "slow tier: needs python3"]
    a_killed_harness_leaves_no_hostile_nodes {
        forks => leaves_no("hostile/forks.py"),
        daemonises => leaves_no("hostile/daemonises.py"),
        never_ready => leaves_no("hostile/never_ready.py"),
    }
}

/// Sends a signal, and checks that the run ends by it. The phases that are interrupted would last for ten minutes or more.
fn interrupt(lab: &Lab, mut running: Running, signal: Signal) -> Ended {
    running.signal(signal);
    let deadline = Instant::now() + Duration::from_secs(60);
    while running.is_running() {
        assert!(Instant::now() < deadline, "it hangs: {}", running.stderr());
        std::thread::sleep(Duration::from_millis(5));
    }
    let ended = running.wait();
    ended.expect_code(130);
    lab.nothing_left();
    ended
}

fn ends_with_a_report(signal: Signal) {
    let lab = busy("interrupted").lab();
    let mut running = lab.start(&[]);
    recorded(&lab, &mut running, WRITTEN);
    let ended = interrupt(&lab, running, signal);
    is_readable(&lab, &lab.history());
    assert!(ended.stdout.contains("interrupted"), "{}", ended.stdout);
    let results = lab.last_results();
    assert_eq!(results["verdict"], "unknown", "{results}");
    assert!(results["load"]["ok"].as_u64().unwrap() > 0);
}

cases! {
    an_interrupt_ends_the_run_with_a_report {
        sigint => ends_with_a_report(Signal::SIGINT),
        sigterm => ends_with_a_report(Signal::SIGTERM),
    }
}

#[test]
fn an_interrupt_ends_the_setup() {
    let lab = Spec { node: NEVER_READY.to_owned(), ready_within: "10m", ..Spec::new("setup") }.lab();
    let mut running = lab.start(&["--quiet"]);
    recorded(&lab, &mut running, &["\"start\""]);
    interrupt(&lab, running, Signal::SIGINT);
}

#[test]
fn an_interrupt_ends_the_settle_phase() {
    // These replicas never converge.
    let load = "rate = 90\nduration = \"2s\"\nkeys = 6\nrotate = \"300ms\"";
    let spec = Spec { settle: "1h", load, ..Spec::new("settle") };
    let lab = spec.bug("fire-and-forget").fault("300ms", "1500ms", "kill = \"B\"").lab();
    let mut running = lab.start(&["--quiet"]);
    recorded(&lab, &mut running, &["\"snapshot\""]);
    interrupt(&lab, running, Signal::SIGINT);
}

#[test]
fn an_interrupt_after_the_last_answer_takes_nothing_from_the_verdict() {
    let lab = Spec::new("late").lab();
    let mut running = lab.start(&["--quiet"]);
    recorded(&lab, &mut running, WRITTEN);
    // The run then waits for its warden in vain, which leaves seconds for the signal.
    nix::sys::signal::kill(warden(&lab), Signal::SIGSTOP).unwrap();
    recorded(&lab, &mut running, &["\"phase\"", "\"done\""]);
    interrupt(&lab, running, Signal::SIGINT);
    let results = lab.last_results();
    assert_eq!(results["verdict"], "valid", "{results}");
}

#[test]
fn the_second_interrupt_ends_the_run_at_once() {
    let lab = busy("twice").lab();
    let mut running = lab.start(&["--quiet"]);
    recorded(&lab, &mut running, &["\"kill\""]);
    running.signal(Signal::SIGINT);
    // The kernel merges two pending signals of the same kind.
    let ended = loop {
        if !running.is_running() {
            break running.wait();
        }
        running.signal(Signal::SIGINT);
        std::thread::sleep(Duration::from_millis(1));
    };
    ended.expect_code(130);
    lab.nothing_left();
    is_readable(&lab, &lab.history());
}

#[test]
fn a_killed_warden_breaks_the_run_and_is_reported() {
    let lab = busy("warden").lab();
    let mut running = lab.start(&[]);
    recorded(&lab, &mut running, &["\"kill\""]);
    let warden = warden(&lab);
    assert_ne!(warden.as_raw() as u32, running.pid());
    nix::sys::signal::kill(warden, Signal::SIGKILL).unwrap();
    let ended = running.wait();
    lab.nothing_left();
    ended.expect_code(4);
    assert!(ended.stdout.contains("warden"), "{}", ended.stdout);
    is_readable(&lab, &lab.history());
}
