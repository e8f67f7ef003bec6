//! Tests of the output of several workloads.

use super::*;
use crate::overview::{self, WorkloadRow};

/// `results` as a run of the workload `name`.
fn named(name: &str, results: &Results) -> Results {
    Results {
        workload: name.to_owned(),
        folder: Some(format!("results/{name}/1")),
        rerun: format!("harness run {name} --seed 42"),
        ..results.clone()
    }
}

/// A workload whose runs ended with these results and exit codes.
fn row(name: &str, planned: u64, runs: &[(&Results, u8)]) -> WorkloadRow {
    let mut row = WorkloadRow::new(name, planned);
    runs.iter().for_each(|(results, code)| row.push(&named(name, results), *code));
    row
}

fn passing() -> Results {
    Results::build(&Run::new(&history()), vec![valid("lww", json!({"writes": 9}))], facts())
}

fn unready(node: &str, after_s: u64, logged: &str) -> Results {
    let what = format!("node {node} did not become ready within {after_s} s");
    let failure = Failure { what, node: Some(node.into()), log: vec![logged.into()], ..Failure::default() };
    Results::build(&Run::new(&history()), Vec::new(), RunFacts { failures: vec![failure], ..facts() })
}

/// All that the command prints.
fn output(rows: &[WorkloadRow], code: u8) -> String {
    let lines: String = rows.iter().map(|row| row.line(8, &Style::PLAIN) + "\n").collect();
    lines + &overview::render(rows, code, Some(rows.len()), &Style::PLAIN)
}

#[test]
fn a_line_shows_the_worst_run_of_its_workload() {
    let (good, wrong, broken) = (passing(), diverged_runs(), unready("B", 5, "no such port"));
    let undecided = ("lww".into(), CheckMode::Required, CheckResult::unknown("no write was acknowledged"));
    let open = Results::build(&Run::new(&history()), vec![undecided], facts());
    let mut lost = WorkloadRow::new("lost", 1);
    lost.push_error("results/lost: Permission denied", 4);
    let rows = [
        row("wrong", 5, &[(&good, 0), (&wrong, 1), (&broken, 4), (&wrong, 1), (&good, 130)]),
        row("broken", 9, &[(&open, 3), (&broken, 4), (&good, 0)]),
        lost,
        row("cut", 3, &[(&good, 0), (&good, 130)]),
        row("between", 3, &[(&good, 0)]),
        row("fine", 2, &[(&good, 0), (&good, 0)]),
        row("late", 1, &[]),
    ];
    insta::assert_snapshot!(output(&rows, 130));
}

#[test]
fn the_last_line_has_the_verdict_of_the_exit_code() {
    let good = passing();
    for (code, verdict) in
        [(0, "VALID"), (1, "INVALID"), (3, "UNKNOWN"), (4, "UNKNOWN"), (130, "INTERRUPTED")]
    {
        let rows = [row("first", 1, &[(&good, code)]), row("last", 1, &[(&good, 0)])];
        let text = overview::render(&rows, code, None, &Style { width: 40, ..Style::PLAIN });
        assert!(text.lines().last().unwrap().starts_with(&format!("{verdict} 2 workloads: ")), "{text}");
    }
}

#[test]
fn paths_and_commands_stand_whole() {
    for name in ["a-name-that-is-much-longer-than-usual-".repeat(3), "two words".to_owned()] {
        let text = output(&[row(&name, 1, &[(&diverged_runs(), 1)]), row("fine", 1, &[(&passing(), 0)])], 1);
        assert!(text.contains(&format!(" results/{name}/1/report.html\n")), "{text}");
        let command = text.lines().find(|line| line.trim_start().starts_with("harness report ")).unwrap();
        assert_eq!(shell_words::split(command).unwrap()[2], format!("results/{name}/1"));
    }
}

#[test]
fn each_finding_is_told_once_and_the_most_basic_first() {
    let mut crashed = diverged_runs();
    crashed.checks.truncate(1);
    let violation = &mut crashed.checks[0].violations[0];
    (violation.kind, violation.headline) = ("ended".into(), "A node ended by itself".into());
    let calm = Results { faults: Vec::new(), ..diverged_runs() };
    let rows = [("chaos", &diverged_runs()), ("calm", &calm), ("restart", &crashed)]
        .map(|(name, run)| row(name, 1, &[(run, 1)]));
    let text = overview::render(&rows, 1, None, &Style::PLAIN);
    let in_order = [
        "[ended]\n  found: in restart\n",
        "[diverged]\n  found: in calm (shown here), and in chaos\n",
        "[lost-update]",
    ];
    assert!(in_order.iter().all(|part| text.matches(part).count() == 1), "{text}");
    assert!(in_order.map(|part| text.find(part)).is_sorted(), "{text}");
    assert_eq!(overview::annotations(&rows).lines().count(), 3);
}

#[test]
fn each_reason_for_a_broken_run_is_told_once() {
    let runs = [
        ("one", unready("A", 5, "no such port")),
        ("two", unready("B", 7, "no such port")),
        ("three", unready("A", 5, "SyntaxError")),
    ];
    let rows = runs.map(|(name, run)| row(name, 1, &[(&run, 4)]));
    let text = overview::render(&rows, 4, None, &Style::PLAIN);
    for part in
        ["in one (shown here), and in two\n    log: no such port\n", "in three\n    log: SyntaxError\n"]
    {
        assert!(text.contains(part), "{text}");
    }
    assert_eq!(
        (text.matches("did not become ready").count(), overview::annotations(&rows).lines().count()),
        (2, 2)
    );
}

#[test]
fn the_violations_of_a_disturbed_run_are_no_findings() {
    let mut stopped = diverged_runs();
    stopped.failures.push(Failure {
        what: "node B was stopped".into(),
        limit: Some("memory".into()),
        ..Failure::default()
    });
    stopped.fail("it ended early".into());
    let text = output(&[row("one", 1, &[(&stopped, stopped.exit_code)])], stopped.exit_code);
    assert!(text.contains("\nnode B was stopped\n") && !text.contains("diverged"), "{text}");
}

#[test]
fn the_output_fits_on_a_screen_and_names_every_finding() {
    let word = |at: usize| "x".repeat(at + 1);
    for count in [2, 7, 32] {
        let down = |at| Results { downtime: vec![format!("{} was down. ", word(at)).repeat(9)], ..passing() };
        let rows: Vec<_> = (0..count).map(|at| row(&format!("w{at}"), 1, &[(&down(at), 0)])).collect();
        let text = output(&rows, 0);
        assert!(text.lines().count() <= 40, "{text}");

        let kinds: Vec<&str> = checks::kinds::KINDS.iter().map(|kind| kind.name).take(count).collect();
        let of = |(at, kind): (usize, &&str)| {
            let mut run = Results { notes: vec![word(at)], ..diverged_runs() };
            let violation = &mut run.checks[0].violations[0];
            (violation.kind, violation.headline) = ((*kind).to_owned(), "Wrong".into());
            violation.story = "A long story. ".repeat(90);
            row(&format!("w{at}"), 1, &[(&run, 1)])
        };
        let text = output(&kinds.iter().enumerate().map(of).collect::<Vec<_>>(), 1);
        assert!(text.lines().count() <= 80 && text.contains("   rule: "), "{text}");
        assert!(kinds.iter().all(|kind| text.contains(&format!("Wrong [{kind}]"))), "{text}");
    }
}
