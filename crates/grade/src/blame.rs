//! Decides who is responsible for a failure. A submission loses points for proven violations and for its own
//! failures, never for those of the harness or the machine.
//!
//! | what happened | the check counts as |
//! |---|---|
//! | the check proved a violation, and the machine was not overloaded | failed |
//! | a node could not be started, never became ready, ended by itself, or was stopped by a limit | failed,
//! all checks |
//! | no operation was ever answered; a node bypassed its links | failed, all checks |
//! | the load never began, as the nodes were proved to elect no leader in time | failed, all checks |
//! | any of these, except a limit, or of the following on an overloaded machine | run again, alone; then undecided |
//! | any of these, except a limit, while it shared fully used CPUs with other runs | run again, alone, unless [confirmed](is_confirmed) |
//! | the harness was suspended | as on an overloaded machine |
//! | a fault tested nothing, and no check failed | run again, alone; then undecided |
//! | the harness failed, was killed, or took too long; a node of the instructor's failed | undecided |
//! | a fault did not take effect, or the run has not seen all that it must | undecided |
//!
//! In simulated time the machine's load changes nothing, and a second run would be the same, so none is repeated for these reasons.
//!
//! Only failures caused by the machine are rerun. If a submission could force a rerun, by not responding or by exiting, it
//! could choose which of its runs count. For the same reason, real time replaces a void simulation only if that
//! [shows no violation](super::run_unit::is_clean).
//!
//! Some violations compare only values of the run itself, so they are proofs on any machine
//! ([`is_timeless`](checks::Check::is_timeless)): no delay makes a session read an older value. They stay when a run is repeated.
//! Convergence in time, by contrast, cannot be expected on an overloaded machine.

use super::record::{Blame, Breakdown, CheckMark, Mark, UnitRecord, Unscored};
use super::rubric::RubricItem;
use super::run_unit::{RunEnd, RunOutcome};
use checks::evidence::{self, Because};
use checks::{CheckMode, Need, Verdict};
use reports::finding::{self, Finding};
use reports::results::{CheckRow, ExitRow, Results};
use reports::style::{clean, one_line};
use reports::verdict::{self, Basis, Conclusion};

/// If the run used at least this share of all CPU time, it caused the load itself.
const OWN_LOAD: f64 = 0.7;
/// Maximum length of a sentence, in characters.
const LONG: usize = 600;
/// Maximum number of findings that are recorded for a check.
const FINDINGS: usize = 3;

/// Maximum number of runs of a unit before it is undecided.
pub const ATTEMPTS: u32 = 3;

/// The judgement of one attempt.
#[derive(Clone, Debug, PartialEq)]
pub struct Judgement {
    /// The item's checks.
    pub checks: Vec<CheckMark>,
    pub unscored: Vec<Unscored>,
    /// Why some are undecided, if they are.
    pub blame: Blame,
    /// What went wrong with the run as a whole.
    pub why: Vec<String>,
    /// The last lines of a node's log, if that node failed.
    pub log: Vec<String>,
    /// Why it must be run again; `None`: it is final.
    pub again: Option<String>,
    pub proofs: Proofs,
}

/// What the attempts at a unit have proved however busy the machine was.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Proofs {
    checks: Vec<CheckMark>,
    unscored: Vec<Unscored>,
}

impl Proofs {
    /// Adds them to the judgement of the next attempt, where that has not found the same.
    pub fn add_to(self, next: &mut Judgement) {
        for proved in self.checks {
            let is_missed =
                |own: &&mut CheckMark| own.check == proved.check && !next.proofs.checks.contains(own);
            if let Some(own) = next.checks.iter_mut().find(is_missed) {
                *own = CheckMark {
                    why: format!("in a run that was then repeated: {}", proved.why),
                    ..proved.clone()
                };
                next.proofs.checks.push(proved);
            }
        }
        for proved in self.unscored {
            if next.unscored.iter().all(|own| own.finding.kind != proved.finding.kind) {
                next.unscored.push(proved.clone());
                next.proofs.unscored.push(proved);
            }
        }
    }
}

/// A failure of the submission itself.
#[derive(Default)]
struct OwnFailure {
    what: String,
    log: Vec<String>,
    /// The cause may have been something else, so it must occur again when run alone.
    doubtful: bool,
    /// The harness stopped a node: violations that follow from that do not count.
    stopped: bool,
    /// `None`: it did not start, or never answered.
    breakdown: Option<Breakdown>,
}

/// Judges attempt `number` of a unit of `item`. `alone`: nothing else was running.
pub fn judge(item: &RubricItem, attempt: &RunOutcome, number: u32, alone: bool) -> Judgement {
    let is_real = attempt.results.as_ref().is_none_or(|results| !results.simulated);
    let overload =
        attempt.machine.overload.as_deref().filter(|_| is_real && !(alone && is_own_load(attempt)));
    let suspension = attempt.results.as_ref().and_then(|results| verdict::suspension(results.suspended_ms));
    let overload = suspension.as_deref().or(overload);
    // A thread that mostly sleeps still wakes up in time then, but a node that computes a lot falls behind.
    let crowded = (is_real && attempt.machine.saturated && !alone)
        .then_some("it shared fully used CPUs with other runs");
    let last = number >= ATTEMPTS;
    let blame = |harness: bool| match overload {
        Some(_) => Blame::Machine,
        None if harness => Blame::Harness,
        None => Blame::Unknown,
    };
    let undecided = |what: String| {
        let mark = |check: &str| mark(check, Mark::Undecided, &what);
        let checks = item.checks.iter().map(|points| mark(&points.check)).collect();
        // A node that floods the machine would time out alone too.
        let has_flooded = attempt.end == RunEnd::TimedOut && is_own_load(attempt);
        let again = overload.or(crowded).filter(|_| !last && !has_flooded).map(str::to_owned);
        let blame = blame(attempt.end != RunEnd::TimedOut);
        Judgement {
            checks,
            unscored: Vec::new(),
            blame,
            why: vec![what],
            log: Vec::new(),
            again,
            proofs: Proofs::default(),
        }
    };
    let Some(results) = attempt.results.as_ref().filter(|_| !matches!(attempt.end, RunEnd::TimedOut)) else {
        return undecided(harness_failed(item, attempt));
    };
    if let Some(node) = item.instructors_nodes.iter().find(|node| has_failed(node, results)) {
        let why = results.why.first().map(|why| format!(": {why}")).unwrap_or_default();
        return undecided(sentence(&format!("node {node} failed, which is no part of the submission{why}")));
    }
    let own = own_failure(results, attempt.machine.out_of_memory);
    // What a node uses itself does not depend on the load of the machine, which may be its own.
    let overload = overload.filter(|_| own.as_ref().is_none_or(|own| !own.stopped));
    let mut checks: Vec<CheckMark> =
        item.checks.iter().map(|points| of_check(&points.check, item, results, own.as_ref())).collect();
    // A failure of the submission has cost all points, and violations may only follow from it.
    let unscored =
        if own.is_none() { unscored(item, results, overload.or(crowded).is_some()) } else { Vec::new() };
    let mut violations = results.checks.iter().flat_map(|row| &row.violations);
    if let Some(hidden) = violations.find(|violation| violation.kind == "no-answer") {
        let looked = |check: &&mut CheckMark| {
            check.mark == Mark::Passed
                && row_of(&check.check, results).is_some_and(|row| row.needs(Need::FinalStates))
        };
        for check in checks.iter_mut().filter(looked) {
            *check = mark(&check.check, Mark::Undecided, &sentence(&hidden.story));
        }
    }
    let failed = checks.iter().any(|check| check.mark == Mark::Failed);
    let open = |check: &&CheckMark| check.mark == Mark::Undecided && !stays_open(&check.check, results);
    let undecided = checks.iter().any(|check| open(&check));
    let doubt = own
        .as_ref()
        .filter(|own| own.doubtful && !alone && (is_real || attempt.machine.out_of_memory))
        .map(|own| own.what.clone());
    let is_timeless = |check: &CheckMark| {
        check.found.iter().any(|finding| finding.checks.contains(&check.check))
            && proves_on_any_machine(&check.check, results)
    };
    let may_be_slowness =
        undecided || checks.iter().any(|check| check.mark == Mark::Failed && !is_timeless(check));
    let crowded = crowded.filter(|_| may_be_slowness && own.as_ref().is_none_or(|own| !own.stopped));
    let again = overload.filter(|_| failed || undecided).or(crowded).map(str::to_owned).or(doubt);
    let idle = evidence::open(&results.evidence).find(|(because, _)| *because == Because::Fault && !failed);
    let again = again.or(idle.filter(|_| is_real).map(|(_, why)| why.to_owned()));
    if let Some(overload) = overload {
        for check in checks.iter_mut().filter(|check| check.mark == Mark::Failed) {
            if !is_timeless(check) {
                check.mark = Mark::Undecided;
                check.why = format!("{}; but {overload}, so that it proves nothing", check.why);
            }
        }
    }
    let mut why: Vec<String> = results.why.iter().map(|why| sentence(why)).collect();
    if let Some(own) = &own
        && !why.contains(&own.what)
    {
        why.insert(0, own.what.clone());
    }
    let log = own.map(|own| own.log).unwrap_or_default();
    let blame = blame(!results.failures.is_empty());
    let proofs = Proofs {
        checks: checks
            .iter()
            .filter(|check| check.mark == Mark::Failed && is_timeless(check))
            .cloned()
            .collect(),
        unscored: unscored.iter().filter(|found| !found.is_doubtful).cloned().collect(),
    };
    Judgement { checks, unscored, blame, why, log, again: again.filter(|_| !last), proofs }
}

/// Whether the `others` of its submission, which all count, show that a unit has not failed only for the runs beside it: each other
/// repeat of its item has failed the same checks, or the nodes never start, not even alone.
pub fn is_confirmed(unit: &UnitRecord, others: &[&UnitRecord]) -> bool {
    let failed = || unit.checks.iter().filter(|check| check.mark != Mark::Passed);
    let fails_alike = |other: &&UnitRecord| {
        let has = |own: &CheckMark| {
            other
                .checks
                .iter()
                .any(|it| (&it.check, it.mark, it.not_run) == (&own.check, Mark::Failed, own.not_run))
        };
        failed().all(has)
    };
    let repeats: Vec<&UnitRecord> =
        others.iter().copied().filter(|other| other.unit.item == unit.unit.item).collect();
    let never_starts = others.iter().chain([&unit]).all(|run| run.checks.iter().all(|check| check.not_run))
        && others.iter().any(|other| other.attempts > 1 && other.blame != Blame::Machine);
    let has_failed = failed().next().is_some() && failed().all(|check| check.mark == Mark::Failed);
    has_failed && (never_starts || !repeats.is_empty() && repeats.iter().all(fails_alike))
}

fn has_failed(node: &str, results: &Results) -> bool {
    results.failures.iter().any(|failure| failure.node.as_deref() == Some(node))
        || results.nodes.iter().any(|row| row.id == node && row.exits.iter().any(ExitRow::is_crash))
}

fn row_of<'r>(check: &str, results: &'r Results) -> Option<&'r CheckRow> {
    results.checks.iter().find(|row| row.name == check)
}

fn proves_on_any_machine(check: &str, results: &Results) -> bool {
    row_of(check, results).is_some_and(|row| row.violations.iter().any(|violation| violation.timeless))
}

/// Whether the check would be undecided in any other run too, as the answers lack the information it needs.
fn stays_open(check: &str, results: &Results) -> bool {
    let row = row_of(check, results);
    let count = |name: &str| row.and_then(|row| row.evidence.get(name)?.as_u64());
    let (seen, all) = (count("versioned_writes"), count("acked_writes"));
    seen.zip(all).is_some_and(|(seen, all)| 2 * seen < all)
}

/// Whether the run itself caused most of the machine's load.
fn is_own_load(attempt: &RunOutcome) -> bool {
    let all = attempt.machine.cpu_s.unwrap_or(0.0);
    all > 0.0 && attempt.own_cpu_s / all >= OWN_LOAD
}

fn sentence(text: &str) -> String {
    one_line(&clean(text), LONG)
}

fn harness_failed(item: &RubricItem, attempt: &RunOutcome) -> String {
    let said = if attempt.said.is_empty() { String::new() } else { format!(": {}", attempt.said) };
    match attempt.end {
        RunEnd::TimedOut => {
            let limit = humantime::format_duration(item.timeout);
            format!("the run was not over within {limit}")
        }
        RunEnd::Code(code) => format!("the harness ended with code {code} and left no results{said}"),
        RunEnd::Signal(signal) => format!("the harness was ended by signal {signal}{said}"),
        RunEnd::Interrupted => "the grading was interrupted".to_owned(),
    }
}

/// Finds a failure of the submission itself that leaves nothing to judge.
fn own_failure(results: &Results, out_of_memory: bool) -> Option<OwnFailure> {
    if let Some(failure) = results.failures.iter().find(|failure| failure.node.is_some()) {
        // If the load never started, another process may have used its port or CPU time.
        let doubtful = results.load.ok + results.load.fail + results.load.info == 0;
        let mut exits = results
            .nodes
            .iter()
            .filter(|node| failure.node.as_ref() == Some(&node.id))
            .flat_map(|node| &node.exits);
        let breakdown = match () {
            () if failure.limit.is_some() => Some(Breakdown::Limit),
            () if doubtful => None,
            () if exits.any(ExitRow::is_crash) => Some(Breakdown::Crash),
            () => Some(Breakdown::Midway),
        };
        return Some(OwnFailure {
            what: sentence(&failure.what),
            log: tail(&failure.log),
            doubtful,
            stopped: failure.limit.is_some(),
            breakdown,
        });
    }
    let exits = results.nodes.iter().flat_map(|node| node.exits.iter().map(move |exit| (node, exit)));
    if let Some((node, exit)) = exits.filter(|(_, exit)| exit.is_crash()).min_by_key(|(_, exit)| exit.at_ms) {
        let what = format!("{} ended by itself at {:.1} s: {}", node.id, exit.at_ms as f64 / 1e3, how(exit));
        // When memory runs out, the kernel kills with signal 9 and may choose any process.
        return Some(OwnFailure {
            what,
            log: tail(&exit.log),
            doubtful: exit.signal == Some(9) && out_of_memory,
            stopped: false,
            breakdown: Some(Breakdown::Crash),
        });
    }
    if let Some((bypass, _)) = results.basis().bypassed().next() {
        let what = format!("{} reached {} past the address it was given for it", bypass.from, bypass.to);
        return Some(OwnFailure { what, breakdown: Some(Breakdown::Bypass), ..OwnFailure::default() });
    }
    let load = &results.load;
    let asked = load.ok + load.fail + load.info;
    if load.ok > 0 || asked == 0 {
        return None;
    }
    let mut what = format!("none of {asked} operations was answered as the protocol has it");
    if let Some(row) = results.not_understood.first() {
        what = format!("{what}: {} answered {} with {:?} ({})", row.node, row.f, row.raw, row.why);
    } else if let Some(row) = load.not_ok.first() {
        what = format!("{what}: {} at {}", row.why, row.node);
    }
    Some(OwnFailure { what: sentence(&what), ..OwnFailure::default() })
}

fn how(exit: &ExitRow) -> String {
    match (exit.signal, exit.code) {
        (Some(signal), _) => format!("signal {signal}"),
        (None, code) => format!("exit code {}", code.unwrap_or_default()),
    }
}

fn tail(log: &[String]) -> Vec<String> {
    log.iter().map(|line| sentence(line)).collect()
}

fn mark(check: &str, mark: Mark, why: &str) -> CheckMark {
    CheckMark {
        check: check.to_owned(),
        mark,
        not_run: false,
        breakdown: None,
        why: why.to_owned(),
        found: Vec::new(),
    }
}

/// The check failed because the submission did not run.
fn not_run(check: &str, own: &OwnFailure) -> CheckMark {
    CheckMark { not_run: true, breakdown: own.breakdown, ..mark(check, Mark::Failed, &own.what) }
}

/// Judges one check as if it were the only one in the run.
fn of_check(name: &str, item: &RubricItem, results: &Results, own: Option<&OwnFailure>) -> CheckMark {
    let Some(row) = row_of(name, results) else {
        return match (own, never_elected(results)) {
            (Some(own), _) => not_run(name, own),
            (None, Some(row)) => {
                CheckMark { found: found(row, item, results), ..mark(name, Mark::Failed, &violated(row)) }
            }
            (None, None) => {
                let why = results.why.first().map_or("it was not judged", String::as_str);
                mark(name, Mark::Undecided, &sentence(why))
            }
        };
    };
    if let Some(own) = own.filter(|own| own.stopped) {
        return not_run(name, own);
    }
    match (row.mode, row.verdict) {
        (CheckMode::ExpectedToFail, Verdict::Invalid) => return mark(name, Mark::Passed, ""),
        (_, Verdict::Invalid) => {
            return CheckMark {
                found: found(row, item, results),
                ..mark(name, Mark::Failed, &violated(row))
            };
        }
        _ => {}
    }
    if let Some(own) = own {
        return not_run(name, own);
    }
    let mode = match row.mode {
        CheckMode::Reported | CheckMode::Optional => CheckMode::Required,
        mode => mode,
    };
    let row = CheckRow { mode, violations: Vec::new(), ..row.clone() };
    let Conclusion { verdict, why, .. } = Basis { checks: &[row], nodes: &[], ..results.basis() }.conclude();
    match verdict {
        Verdict::Valid => mark(name, Mark::Passed, ""),
        Verdict::Invalid => mark(name, Mark::Failed, &sentence(&why.join("; "))),
        Verdict::Unknown => mark(name, Mark::Undecided, &sentence(&why.join("; "))),
    }
}

/// The check that has proved that no leader came in time, if the load never began for lack of one.
fn never_elected(results: &Results) -> Option<&CheckRow> {
    let load = &results.load;
    let proves = |row: &&CheckRow| row.refutes() && row.needs(Need::Roles);
    results.checks.iter().find(proves).filter(|_| load.ok + load.fail + load.info == 0)
}

fn violated(row: &CheckRow) -> String {
    let first = row.violations.first().map(|violation| format!(": {}", violation.story)).unwrap_or_default();
    match row.violations_total {
        0 | 1 => sentence(&format!("a violation{first}")),
        _ => sentence(&format!("{}, the worst{first}", row.count())),
    }
}

/// The findings of a check, which it may share with the item's other checks.
fn found(row: &CheckRow, item: &RubricItem, results: &Results) -> Vec<Finding> {
    let asked = |name: &str| name == row.name || item.checks.iter().any(|points| points.check == name);
    let asked: Vec<CheckRow> = results.checks.iter().filter(|check| asked(&check.name)).cloned().collect();
    let found = finding::all(&asked).into_iter().filter(|finding| finding.checks.contains(&row.name));
    found.take(FINDINGS).map(Finding::summed_up).collect()
}

/// What made the run invalid and costs no points. `is_busy`: the machine may have slowed the nodes.
fn unscored(item: &RubricItem, results: &Results, is_busy: bool) -> Vec<Unscored> {
    if results.verdict != Verdict::Invalid || never_elected(results).is_some() {
        return Vec::new();
    }
    let is_scored =
        |finding: &Finding| item.checks.iter().any(|points| finding.checks.contains(&points.check));
    let found = finding::all(&results.checks).into_iter().filter(|it| !it.is_allowed && !is_scored(it));
    let unscored = |finding: Finding| Unscored {
        is_doubtful: is_busy && !finding.checks.iter().any(|name| proves_on_any_machine(name, results)),
        finding: finding.summed_up(),
    };
    found.take(FINDINGS).map(unscored).collect()
}

#[cfg(test)]
mod tests;
