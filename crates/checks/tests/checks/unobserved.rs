//! A cluster that ran already, or on a host that was lost: what is not seen of it proves nothing.

use checks::{CheckMode, CheckResult, Run, Verdict, judge};

use crate::build::{Build, history};

/// A history without processes.
fn running(durability: &str) -> Build {
    let mut build = history(durability);
    build.events.retain(|(_, text)| !text.contains("\"start\""));
    build.contract = build.contract.replacen('{', r#"{"ran_already":true,"#, 1);
    build
}

/// With a command at C from 200 to 300 ms. It has the name of the event that declares all this.
fn with_command(build: Build) -> Build {
    build.fault("run", &[], "C", 200, 300, true)
}

fn judged(build: &Build, check: &str) -> CheckResult {
    let mut record = build.parse();
    judge([(check, CheckMode::Required)], &Run::prepared(&mut record)).remove(0).2
}

#[test]
fn a_history_in_doubt_has_no_violation_wherever_it_is_judged() {
    let verdict = |read: Option<i64>, is_in_doubt: bool| {
        let build = history("disk").write(1, "A", ("k", 1), "1A", [100, 110]);
        let mut build = build.read(1, "A", ("k", read), if read.is_some() { "1A" } else { "" }, [120, 130]);
        let doubt = r#""process":"nemesis","type":"info","f":"doubt","value":"the host of A was lost""#;
        build.events.extend(is_in_doubt.then(|| (140, doubt.to_owned())));
        judged(&build, "read-your-writes").verdict
    };
    let all = [verdict(None, false), verdict(None, true), verdict(Some(1), true)];
    assert_eq!(all, [Verdict::Invalid, Verdict::Unknown, Verdict::Valid]);
}

#[test]
fn what_a_restart_would_excuse_is_no_violation_after_a_command() {
    let forgets = |build: Build, at_ms| {
        let build =
            build.write(1, "A", ("k", 1), "1A", [100, 110]).read(1, "A", ("k", Some(1)), "1A", [120, 130]);
        judged(&build.read(1, "A", ("k", None), "", [at_ms, at_ms + 10]), "read-your-writes").verdict
    };
    assert_eq!(forgets(with_command(running("memory")), 400), Verdict::Unknown);
    assert_eq!(forgets(with_command(running("memory")), 150), Verdict::Invalid);
    assert_eq!(forgets(with_command(running("disk")), 400), Verdict::Invalid);
    assert_eq!(forgets(running("memory"), 400), Verdict::Invalid);

    // Even with a disk, a node need not have stored what another one has acknowledged.
    let goes_back = |build: Build| {
        let build =
            build.write(1, "A", ("k", 1), "1A", [100, 110]).read(2, "B", ("k", Some(1)), "1A", [120, 130]);
        judged(&build.read(2, "B", ("k", None), "", [400, 410]), "monotonic-reads").verdict
    };
    assert_eq!(goes_back(with_command(running("disk"))), Verdict::Unknown);
    assert_eq!(goes_back(running("disk")), Verdict::Invalid);
}

#[test]
fn a_violation_has_no_cause() {
    let cause = |build: Build| {
        let build = build.write(0, "A", ("k1", 1), "", [100, 110]).write(1, "C", ("k2", 2), "7C", [100, 110]);
        let build = build.read(2, "B", ("k1", Some(1)), "7C", [150, 160]);
        let build = with_command(build).agree(&[("k1", 1, "7C"), ("k2", 2, "7C")]);
        judged(&build, "lww").violations[0].cause.to_string()
    };
    assert_ne!(cause(history("disk")), "");
    assert_eq!(cause(running("disk")), "");
}

#[test]
fn checks_of_processes_decide_nothing_and_others_say_what_they_have_not_seen() {
    let build =
        with_command(running("disk")).write(1, "A", ("k", 1), "1A", [100, 110]).agree(&[("k", 1, "1A")]);
    for check in ["crashes", "recovery", "forbidden-lines", "assertions", "durability", "always-served"] {
        let result = judged(&build, check);
        assert_eq!(result.verdict, Verdict::Unknown, "{check}");
        assert!(result.reason.unwrap().contains("already runs"), "{check}");
    }
    let result = judged(&build, "convergence");
    assert_eq!(result.verdict, Verdict::Valid);
    assert!(result.reason.unwrap().contains("not checked"));
}

#[test]
fn a_node_that_cannot_be_reached_is_not_blamed() {
    let held = [("k", 1, "1A")];
    let head = r#""process":9,"f":"snapshot","node":"C""#;
    let silent = |build: Build| {
        let mut build = build.write(1, "A", ("k", 1), "1A", [100, 110]).ends(&held, &held, &held);
        build.events.retain(|(_, text)| !text.contains(r#""node":"C","type""#));
        build.events.push((1490, format!(r#"{head},"type":"invoke""#)));
        build.events.push((1500, format!(r#"{head},"type":"fail","error":"connection refused""#)));
        judged(&build, "convergence").verdict
    };
    assert_eq!((silent(history("disk")), silent(running("disk"))), (Verdict::Invalid, Verdict::Unknown));
}
