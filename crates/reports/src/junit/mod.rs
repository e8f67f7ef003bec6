//! `junit.xml`: results for continuous integration.
//!
//! Each run is a suite in its own file. There is one case per check and [period](super::run_period) of the run
//! for checks whose violations have a time, and one case per check for those that judge the run as a whole.
//! An additional case, `run`, fails if the run could not be carried out as requested.

pub mod file;

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::time::Duration;

use self::file::{Case, Outcome, Suite};
use super::finding::Finding;
use super::results::{CheckRow, Results, ViolationRow};
use super::run_period::{self, RunPeriod};
use super::verdict::{EXIT_BROKEN, beside_checks, is_open, missing_anomaly, unknown};
use super::{finding_text, problems, violations};
use checks::{CheckMode, Verdict};

/// Maximum number of violations written out per case; the message has their total number.
const SHOWN_PER_CASE: usize = 20;

/// The kind of every error.
const INCONCLUSIVE: &str = "inconclusive";

pub fn render(results: &Results) -> String {
    // Only the run as a whole has a duration.
    let took = Duration::from_millis(results.duration_ms);
    let mut cases = vec![Case { name: "run".to_owned(), took, outcome: run_outcome(results) }];
    for check in &results.checks {
        cases.extend(check_cases(results, check));
    }
    let class = class_name(results);
    file::write(&[Suite {
        // The seed tells runs apart whose files are read together.
        name: format!("{class}.seed{}", results.seed),
        package: "harness".to_owned(),
        class,
        started: results.started.clone(),
        properties: properties(results),
        cases,
        remarks: remarks(results),
    }])
}

/// `outage.W=2,R=3`: the same in every run, so that CI can follow a case over time. Readers of JUnit files treat
/// dots as separators of packages.
fn class_name(results: &Results) -> String {
    let cell: Vec<String> = results.cell.iter().map(|(name, value)| format!("{name}={value}")).collect();
    let cell = if cell.is_empty() { String::new() } else { format!(".{}", cell.join(",")) };
    format!("{}{cell}", results.workload)
}

fn properties(results: &Results) -> Vec<(String, String)> {
    let mut properties = Vec::new();
    let mut property = |name: &str, value: &str| properties.push((name.to_owned(), value.to_owned()));
    property("workload", &results.workload);
    property("file", &results.file);
    property("seed", &results.seed.to_string());
    property("verdict", results.verdict.name());
    property("exit_code", &results.exit_code.to_string());
    property("rerun", &results.rerun);
    property("harness", &results.versions.harness);
    for (name, value) in &results.cell {
        property(&format!("matrix.{name}"), value);
    }
    properties
}

/// Whether the run could be carried out: everything besides the checks that affects the verdict.
fn run_outcome(results: &Results) -> Outcome {
    let why = beside_checks(results);
    if why.is_empty() {
        return Outcome::Passed;
    }
    let mut body = why.join("\n");
    for failure in results.failures.iter().filter(|failure| !failure.log.is_empty()) {
        let node = failure.node.as_ref().map(|node| format!(" of {node}")).unwrap_or_default();
        let _ = write!(body, "\n\nlast log lines{node}:\n{}", failure.log.join("\n"));
    }
    Outcome::Error(INCONCLUSIVE.to_owned(), body)
}

fn check_cases(results: &Results, check: &CheckRow) -> Vec<Case> {
    let whole = |outcome| vec![Case { name: check.name.clone(), took: Duration::ZERO, outcome }];
    match (check.mode, check.verdict) {
        (_, Verdict::Unknown) => {
            let why = unknown(check);
            // A missing measurement must not fail the build.
            let counts = is_open(check, &results.checks);
            whole(if counts { Outcome::Error(INCONCLUSIVE.to_owned(), why) } else { Outcome::Skipped(why) })
        }
        (CheckMode::Required | CheckMode::Optional, _) => {
            let found: Option<Vec<RunPeriod>> =
                check.violations.iter().map(|violation| run_period::of(results, violation)).collect();
            let periods = run_period::all(results);
            let is_of_whole_run = check.check().is_some_and(|check| check.of_whole_run);
            match found {
                Some(found) if !periods.is_empty() && !is_of_whole_run => {
                    let case = |period: &RunPeriod| Case {
                        name: format!("{} / {}", check.name, period.name()),
                        took: Duration::ZERO,
                        outcome: period_outcome(results, check, period, &found),
                    };
                    periods.iter().map(case).collect()
                }
                _ if check.verdict == Verdict::Invalid => whole(failed(
                    results,
                    check,
                    &check.violations.iter().collect::<Vec<_>>(),
                    check.violations_total,
                )),
                _ => whole(passed(results)),
            }
        }
        (CheckMode::ExpectedToFail, Verdict::Valid) if results.exit_code == EXIT_BROKEN => {
            whole(passed(results))
        }
        (CheckMode::ExpectedToFail, Verdict::Valid) => {
            let message = missing_anomaly(check);
            whole(Outcome::Failed("no-anomaly".to_owned(), message.clone(), message))
        }
        (CheckMode::Reported | CheckMode::ExpectedToFail, _) => whole(Outcome::Passed),
    }
}

/// If a fault did not take effect, the absence of violations proves nothing.
fn passed(results: &Results) -> Outcome {
    match results.exit_code {
        EXIT_BROKEN => Outcome::Skipped("the run could not be judged, see the case \"run\"".to_owned()),
        _ => Outcome::Passed,
    }
}

fn period_outcome(results: &Results, check: &CheckRow, period: &RunPeriod, found: &[RunPeriod]) -> Outcome {
    let here: Vec<&ViolationRow> =
        check.violations.iter().zip(found).filter(|(_, at)| *at == period).map(|(row, _)| row).collect();
    let listed = check.violations.len() as u64;
    if !here.is_empty() {
        return failed(results, check, &here, here.len() as u64);
    }
    if check.violations_total > listed {
        // Some unlisted violations may have occurred here, so this cannot be a pass.
        return Outcome::Skipped(format!(
            "of {} violations of {} only {listed} are listed, none of them here",
            check.violations_total, check.name
        ));
    }
    passed(results)
}

fn failed(results: &Results, check: &CheckRow, here: &[&ViolationRow], total: u64) -> Outcome {
    let Some(worst) = here.first() else {
        let message = format!("{} is violated", check.name);
        return Outcome::Failed("violation".to_owned(), message.clone(), message);
    };
    let more = if total > 1 { format!(" (and {} more)", total - 1) } else { String::new() };
    let finding = Finding::of_violation(check, worst);
    let message = format!("{}: {}{more}", finding.title, finding.in_short());
    let mut body = format!("{}\n", finding.title);
    if !finding.rule.is_empty() {
        let _ = writeln!(body, "rule: {}", finding.rule);
    }
    // Problems that are described under another check are only referred to.
    let problems = problems::group(&results.checks);
    let (mut own, mut others) = (Vec::new(), BTreeSet::new());
    for violation in here {
        match problems::described_by(&problems, check, violation) {
            Some(other) => drop(others.insert(other)),
            None => own.push(violation),
        }
    }
    for other in others {
        let _ = writeln!(body, "the same problem as in {other}");
    }
    for violation in own.iter().take(SHOWN_PER_CASE) {
        let case = case(&Finding::of_violation(check, violation));
        let _ = write!(body, "\n{}\n{case}", violations::title(violation));
    }
    let hidden = own.len().saturating_sub(SHOWN_PER_CASE);
    if hidden > 0 {
        let _ = write!(body, "\n{hidden} more are not written out here, but in results.json.\n");
    }
    if !finding.hint.is_empty() {
        let _ = write!(body, "\nhint: {}\n", finding.hint);
    }
    Outcome::Failed(worst.kind.clone(), message, body)
}

/// The cause and the proof, neither wrapped nor escaped.
fn case(finding: &Finding) -> String {
    let rows = [
        ("cause: ", &finding.cause),
        ("log: ", &finding.logged),
        ("proof: ", &finding.story),
        ("", &finding.proof.join("\n")),
        ("", &finding.diagram),
        ("node: ", &finding.nodes.join(", ")),
        ("faults: ", &finding_text::faults(finding).0.join("\n")),
        ("at end: ", &finding.now),
    ];
    rows.iter().filter(|(_, text)| !text.is_empty()).map(|(label, text)| format!("{label}{text}\n")).collect()
}

/// Information that is not the outcome of any case.
fn remarks(results: &Results) -> String {
    let mut lines: Vec<String> = results.why.clone();
    for check in results.checks.iter().filter(|check| check.verdict == Verdict::Invalid) {
        match check.mode {
            CheckMode::Required | CheckMode::Optional => {}
            CheckMode::Reported => lines.push(format!("{} is violated (reported only)", check.name)),
            CheckMode::ExpectedToFail => lines.push(format!("{} is violated, as expected", check.name)),
        }
    }
    lines.extend(results.downtime.iter().chain(&results.notes).cloned().chain(results.unpromised()));
    lines.push(format!("rerun: {}", results.rerun));
    lines.join("\n")
}
