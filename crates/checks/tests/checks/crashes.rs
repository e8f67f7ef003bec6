//! Nodes that end by themselves, and forbidden lines in their logs.

use std::path::Path;

use checks::{CheckMode, Run, Verdict, judge};
use histories::history::reader;
use reports::{Results, RunFacts, junit};
use serde_json::json;

use crate::build::{Build, history};
use crate::events;

const ABORT: &str = r#""signal":6"#;
const EXIT: &str = r#""code":1"#;
const KILL: &str = r#""signal":9"#;
const ORDERED: &str = r#""signal":9,"expected":true"#;
/// When the faults are lifted, ms.
const HEAL: u64 = 30_000;

/// A run of A, B and C, and the modes of its checks.
#[derive(Clone)]
struct Case(Build, Vec<(&'static str, CheckMode)>);

fn run() -> Case {
    let mut build = history("disk");
    build.events.retain(|(_, event)| !event.contains("heal"));
    for node in ["A", "B", "C"] {
        build = build.event(0, "ready", Some(node), "{}");
    }
    Case(build.event(HEAL, "phase", None, "\"heal\""), vec![("crashes", CheckMode::Optional)])
        .may_stop(&["A", "B"])
}

impl Case {
    fn with(self, ms: u64, f: &str, node: Option<&str>, value: &str) -> Self {
        Case(self.0.event(ms, f, node, value), self.1)
    }

    fn may_stop(self, nodes: &[&str]) -> Self {
        Case(self.0.promising(json!({"may_stop": nodes})), self.1)
    }

    fn asks(mut self, check: &'static str, mode: CheckMode) -> Self {
        self.1.retain(|(name, _)| *name != check);
        self.1.push((check, mode));
        self
    }

    fn fault(mut self, f: &str, node: &str, times: [u64; 2]) -> Self {
        self.0.events.extend(events::fault(f, times, &format!(r#"["{node}"]"#), &format!("{f} {node}"), ""));
        self
    }

    fn ends(self, node: &str, ms: u64, how: &str) -> Self {
        self.with(ms, "exit", Some(node), &format!(r#"{{"pid":1,{how}}}"#))
    }

    fn starts(self, node: &str, ms: u64) -> Self {
        self.with(ms, "start", Some(node), r#"{"pid":1}"#)
    }

    fn comes_back(self, node: &str, ms: u64) -> Self {
        self.starts(node, ms).with(ms + 100, "ready", Some(node), "{}")
    }

    /// The fault `f` keeps B down from 5 to 6 s.
    fn downs_b(self, f: &str) -> Self {
        self.fault(f, "B", [5000, 6000]).ends("B", 5001, ORDERED)
    }

    /// B ends at its start at 6 s, and at that of the heal.
    fn b_never_starts(self, how: &str) -> Self {
        self.starts("B", 6000).ends("B", 6050, how).starts("B", HEAL + 1).ends("B", HEAL + 50, how)
    }

    fn results(&self) -> Results {
        let text = self.0.text();
        let mut record = reader::read_from(text.as_bytes(), Path::new("h")).unwrap();
        record.asked =
            self.1.iter().map(|(name, mode)| ((*name).to_owned(), mode.name().to_owned())).collect();
        let run = Run::prepared(&mut record);
        Results::build(&run, judge(self.1.iter().copied(), &run), RunFacts::default())
    }

    /// The violations of a check as `kind node`, or else its verdict, or `allowed` after a stop.
    fn found(&self, check: &str) -> String {
        let row = self.results().checks.into_iter().find(|row| row.name == check).unwrap();
        let each: Vec<String> =
            row.violations.iter().map(|it| format!("{} {}", it.kind, it.nodes[0])).collect();
        match row.verdict {
            Verdict::Invalid => each.join(", "),
            Verdict::Valid if row.evidence.contains_key("stops") => "allowed".to_owned(),
            verdict => verdict.name().to_owned(),
        }
    }
}

fn expect(cases: Vec<(&str, Case, &str)>) {
    for (what, case, expected) in cases {
        assert_eq!(case.found("crashes"), expected, "{what}");
    }
}

/// B ends at `ms`, in or after a pause from 5 to 6 s, and is started by the heal.
fn paused(ms: u64, how: &str) -> Case {
    run().fault("pause", "B", [5000, 6000]).ends("B", ms, how).comes_back("B", HEAL + 1)
}

#[test]
fn a_fatal_signal_is_a_violation_under_any_fault() {
    for how in [ABORT, r#""signal":11"#, r#""signal":13"#, r#""code":134"#, r#""code":139"#] {
        assert_eq!(paused(5500, how).found("crashes"), "crashed B", "{how}");
    }
    let stopped = |signal: i32| {
        let how = format!(r#""signal":{signal},"expected":true"#);
        run().fault("stop", "B", [5000, 6000]).ends("B", 5010, &how).comes_back("B", 6000)
    };
    expect(vec![
        ("at each restart", run().downs_b("kill").b_never_starts(ABORT), "crashed B"),
        ("when it is asked to stop", stopped(11), "crashed B"),
        ("the harness has ended the reader of its pipe", stopped(13), "valid"),
        ("it obeys", stopped(15), "valid"),
    ]);
}

#[test]
fn a_node_may_stop_itself_only_as_declared_under_a_fault_and_if_it_comes_back() {
    let alone = run().fault("kill", "A", [5000, 9000]).ends("A", 5001, ORDERED).comes_back("A", 9000);
    let in_turn = run().ends("A", 5000, EXIT).ends("B", 9000, EXIT);
    let late = run().fault("pause", "B", [5000, HEAL + 1]).ends("B", HEAL + 20, EXIT);
    expect(vec![
        ("before the fault", paused(4000, EXIT), "ended B"),
        ("with code 0", paused(4000, r#""code":0"#), "ended B"),
        ("under it", paused(5500, EXIT), "allowed"),
        ("as it wakes up", paused(6200, EXIT), "allowed"),
        ("long after it", paused(8000, EXIT), "ended B"),
        ("without a declaration", paused(5500, EXIT).may_stop(&["A"]), "stopped-itself B"),
        ("without its peer", alone.ends("B", 7000, EXIT).comes_back("B", HEAL + 1), "allowed"),
        ("after its peer", in_turn.comes_back("A", HEAL + 1).comes_back("B", HEAL + 1), "ended A"),
        ("too late to come back", late, "unknown"),
        (
            "well after its restart",
            run().downs_b("kill").comes_back("B", 6000).ends("B", 8500, EXIT),
            "ended B",
        ),
    ]);
}

#[test]
fn a_node_is_blamed_for_not_starting_only_after_a_fair_try() {
    let killed = || run().downs_b("kill");
    let all_down = || {
        let down = run().fault("kill", "A", [5000, HEAL + 1]).fault("kill", "B", [5002, HEAL + 1]);
        down.ends("A", 5001, ORDERED).ends("B", 5003, ORDERED).starts("B", HEAL + 1).ends(
            "B",
            HEAL + 50,
            EXIT,
        )
    };
    let opens = killed().starts("B", 6000).ends("B", 6050, EXIT).comes_back("B", HEAL + 1);
    let slow = killed().starts("B", 6000);
    let answers = Case(slow.0.clone().read(1, "B", ("k", None), "", [20_000, 20_010]), slow.1.clone());
    let cut_off = slow.clone().fault("partition", "B", [5500, HEAL + 1]).ends("B", HEAL + 500, EXIT);
    expect(vec![
        ("it starts", killed().comes_back("B", 6000), "valid"),
        ("it never does", killed().b_never_starts(EXIT), "does-not-start B"),
        ("at the second try", opens.clone(), "allowed"),
        ("it only opens its port", opens.ends("B", HEAL + 200, EXIT), "does-not-start B"),
        ("it is still starting", slow, "unknown"),
        ("it answers without having been seen ready", answers, "valid"),
        ("it gave up under a fault", cut_off, "unknown"),
        ("its peer was not up yet", all_down().comes_back("A", HEAL + 1), "unknown"),
        (
            "nor does its peer start",
            all_down().starts("A", HEAL + 1).ends("A", HEAL + 60, EXIT),
            "does-not-start B, does-not-start A",
        ),
    ]);
}

#[test]
fn what_others_may_have_done_is_not_blamed_on_a_node() {
    let limited = |limit| {
        run()
            .with(4000, "limit", Some("B"), &json!({"pid": 1, "limit": limit}).to_string())
            .ends("B", 4001, ABORT)
    };
    let starved =
        paused(20_000, EXIT).with(20_000, "starved", Some("B"), r#"{"waited_ms":5000,"watched_ms":5000}"#);
    let mut unstarted = run().ends("B", 10, ABORT);
    unstarted.0.events.retain(|(_, event)| !event.contains("phase"));
    expect(vec![
        ("out of memory", paused(4000, KILL), "unknown"),
        ("the same below a shell", paused(4000, r#""code":137"#), "unknown"),
        ("a watchdog", paused(5500, KILL), "allowed"),
        ("a watchdog or not", paused(5500, KILL).may_stop(&["A"]), "unknown"),
        ("a limit", limited("disk"), "unknown"),
        ("but its memory is its own", limited("memory"), "out-of-memory B"),
        ("no CPU", starved, "unknown"),
        ("the run did not begin", unstarted.with(0, "phase", None, "\"setup\""), "unknown"),
    ]);
}

#[test]
fn what_faults_of_disks_excuse_stays_excused() {
    let disk = |node: &str, failed: u64| {
        let seen = json!({"of_fault": 5000, "node": node, "what": "disk", "failed_syncs": failed, "slowed_syncs": 3, "refused_writes": 0});
        let faulty = run().fault("disk", node, [5000, 6000]).with(6000, "machine", None, &seen.to_string());
        faulty.ends("B", 5500, ABORT).comes_back("B", 6000)
    };
    let unpowered = || run().downs_b("power-loss").asks("recovery", CheckMode::Required);
    let mut forgetful = unpowered().b_never_starts(ABORT);
    forgetful.0.contract = forgetful.0.contract.replace("disk", "memory");
    expect(vec![
        ("its disk failed", disk("B", 1), "valid"),
        ("it was only slow", disk("B", 0), "crashed B"),
        ("that of another node failed", disk("A", 1), "crashed B"),
        ("its file was damaged", run().downs_b("corrupt-file").b_never_starts(ABORT), "valid"),
        ("it promises nothing of its disk", forgetful, "valid"),
        ("it does", unpowered().b_never_starts(ABORT), "crashed B"),
        ("`recovery` tells it", unpowered().b_never_starts(EXIT), "valid"),
        ("nobody else does", run().downs_b("power-loss").b_never_starts(EXIT), "does-not-start B"),
    ]);
    assert_eq!(unpowered().b_never_starts(EXIT).found("recovery"), "does-not-start B");
}

#[test]
fn crashes_can_fail_a_run_but_not_pass_it() {
    let served = |case: Case| {
        let build = case.0.write(1, "A", ("k", 1), "1A", [5100, 5110]).read(
            1,
            "A",
            ("k", Some(1)),
            "1A",
            [7020, 7030],
        );
        Case(build, case.1).asks("linearizability", CheckMode::Optional)
    };
    let code = |case: Case| case.results().exit_code;
    assert_eq!(code(run().asks("linearizability", CheckMode::Optional)), 3);
    assert_eq!(code(served(run())), 0);
    assert_eq!(code(served(paused(5500, EXIT))), 0);
    assert_eq!(code(served(paused(4000, KILL))), 3);
    assert_eq!(code(served(paused(4000, ABORT)).asks("crashes", CheckMode::Reported)), 0);
    let crashed = served(paused(4000, ABORT)).results();
    assert!(crashed.exit_code == 1 && junit::render(&crashed).contains("<failure"));
}

#[test]
fn a_crash_is_shown_with_the_line_that_names_the_panic() {
    let panics = [
        (
            "thread 'main' (7) panicked at src/raft.rs:9:5:\nindex out of range\nstack backtrace:\n   0: rust_begin_unwind\n\
             thread 'main' panicked at library/core/src/panicking.rs:2:5:\npanic in a function that cannot unwind\nAborted",
            "thread 'main' (7) panicked at src/raft.rs:9:5: index out of range",
        ),
        (
            "panic: tocommit(9) is out of range\n\ngoroutine 1 [running]:\nruntime.fatal({0x4b, 0x1})\n /go/panic.go:1\n\
             main.onError(...)\n /app/main.go:17 +0x1d\nexit status 2",
            "panic: tocommit(9) is out of range",
        ),
        (
            "Traceback (most recent call last):\n  File \"node.py\", line 3, in f\n    raise ValueError\nValueError\n\n\
             Traceback (most recent call last):\n  File \"node.py\", line 5, in g\nraft.Gap: 7\nbye",
            "raft.Gap: 7",
        ),
        (
            "Exception in thread \"main\" java.lang.IllegalStateException: gap\n at Raft.onError(Raft.java:17)\n ... 3 more",
            "Exception in thread \"main\" java.lang.IllegalStateException: gap",
        ),
        (
            "node: raft.c:12: apply: Assertion `n > 0' failed.\nAborted",
            "node: raft.c:12: apply: Assertion `n > 0' failed.",
        ),
        (
            "terminate called after throwing an instance of 'std::out_of_range'\n  what():  at",
            "terminate called after throwing an instance of 'std::out_of_range' what():  at",
        ),
        (
            "/app/node.js:3\n  throw new TypeError('gap');\n\nTypeError [ERR_GAP]: gap\n    at emitError (node.js:3:9)\n\nNode.js v20.1.0",
            "TypeError [ERR_GAP]: gap",
        ),
        ("\u{fffd}[1;31mpanic: red\u{fffd}[0m\nbye", "panic: red"),
        ("FATAL lease lost\nbye", "FATAL lease lost"),
    ];
    let story = |log: &str| {
        let how = format!(r#"{ABORT},"log":{}"#, json!(log.lines().collect::<Vec<_>>()));
        paused(4000, &how).results().checks.remove(0).violations.remove(0).story
    };
    for (log, line) in panics {
        assert_eq!(
            story(log),
            format!("B crashed at 4.000 s (SIGABRT). The last error in its log is `{line}`.")
        );
    }
    assert!(
        story("KeyError: 7\nfatal: lease lost").ends_with("has `KeyError: 7`, and then `fatal: lease lost`.")
    );
    assert!(story("listening").ends_with("Its log ends with `listening`."));
}

#[test]
fn a_forbidden_line_counts_until_the_run_is_over() {
    let searched =
        || run().asks("forbidden-lines", CheckMode::Required).with(HEAL + 500, "phase", None, "\"done\"");
    let printed = |ms: u64| {
        let line = json!({"at_ms": ms, "text": "panic: gap", "pattern": "^panic:"});
        searched().with(ms, "forbidden", Some("C"), &line.to_string())
    };
    let other =
        searched().with(9, "logged", Some("C"), r#"{"at_ms":9,"text":"KeyError: 7","place":"node.py:3"}"#);
    let found = [printed(4000), printed(HEAL + 600), other].map(|case| case.found("forbidden-lines"));
    assert_eq!(found, ["forbidden-line C", "valid", "valid"]);
    assert_eq!(run().0.judge("forbidden-lines").verdict, Verdict::Unknown, "nobody searched");
}

fn segfault(log: &[&str]) -> String {
    format!(r#""signal":11,"log":{}"#, json!(log))
}

#[test]
fn a_crash_quotes_its_signal_and_the_frame_below_the_handler() {
    for (log, told) in [
        (
            &[
                "Segmentation fault",
                "  rip 0x0",
                "#0  0x45 in print_backtrace+9",
                "#1  0x46 in on_signal+9",
                "#2  0x47 in ack+9",
                "#3  0x48 in main+9",
            ][..],
            "Its log has `Segmentation fault`, and a stack that was in `ack`.",
        ),
        (
            &[
                "*** SIGSEGV (@0x0) received by PID 7 ***",
                "    @     0x7f1 (unknown)",
                "    @     0x4a1 log::Store::Put()",
                "    @     0x4a2 main",
            ],
            "received by PID 7 ***`, and a stack that was in `log::Store::Put`.",
        ),
        (
            &[
                "Redis 7.0.15 crashed by signal: 11",
                "/lib/libc.so.6(+0x3c050)[0x7f1]",
                "redis-server *:6379(dictFind+0x1a)[0x55]",
                "Segmentation fault",
            ],
            "crashed by signal: 11`, and a stack that was in `dictFind`.",
        ),
        (
            &["Segmentation fault", "./kv(+0x11a9)[0x55]", "libc.so.6(__libc_start_main+0x85)[0x7f]"],
            "The last error in its log is `Segmentation fault`.",
        ),
        (&["installed a handler for SIGSEGV", "#1 in the queue"], "Its log ends with `#1 in the queue`."),
    ] {
        let story = paused(5500, &segfault(log)).results().checks[0].violations[0].story.clone();
        assert!(story.ends_with(told), "{story}");
    }
}

#[test]
fn crashes_in_two_places_are_two_findings() {
    let titles = |second: &str| {
        let [first, second] = ["ack", second].map(|name| segfault(&[&format!("#0  0x45 in {name}+9")]));
        let results = run().ends("B", 5000, &first).comes_back("B", 6000).ends("B", 9000, &second).results();
        Vec::from_iter(reports::finding::all(&results.checks).into_iter().map(|finding| finding.title))
    };
    assert_eq!(titles("ack"), ["A node crashed 2 times [crashed]"]);
    assert_eq!(
        titles("put"),
        ["ack", "put"].map(|name| format!("A node crashed 2 times, this time in {name} [crashed]"))
    );
}
