//! What became of one workload among several, and its line.

use serde::{Deserialize, Serialize};

use crate::finding::{self, Finding};
use crate::problems::without_numbers;
use crate::repeat::rank;
use crate::results::{CheckRow, Results};
use crate::shrunk;
use crate::style::{Paint, Style, shortened};
use crate::verdict::{EXIT_BROKEN, EXIT_INTERRUPTED, EXIT_INVALID, EXIT_VALID, beside_findings};
use checks::{CheckMode, Verdict, counted};

/// Maximum number of lines of a log that go with a reason.
const LOG_LINES: usize = 4;
/// Maximum number of distinct remarks of one weight that are kept of a workload's runs.
const KEPT_REMARKS: usize = 8;
/// A line has at least so many characters of a reason, however long the names of the workloads are.
const LEAST_WIDTH: usize = 30;

/// What became of one workload, over all its repeats and all cells of its matrix.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkloadRow {
    workload: String,
    /// The number of runs that were asked for.
    planned: u64,
    /// The exit code of each run so far.
    codes: Vec<u8>,
    /// The duration of all runs, ms.
    duration_ms: u64,
    /// The first reason of the worst run; of valid runs, what held in the last.
    why: String,
    /// The last run that left results.
    pub(super) last: Option<RunRef>,
    /// The first finding of each kind that made a run invalid.
    pub(super) findings: Vec<(Finding, RunRef)>,
    pub(super) remarks: Vec<Remark>,
}

/// What is needed to point to a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct RunRef {
    pub file: String,
    pub seed: u64,
    pub folder: Option<String>,
    pub rerun: String,
    pub faults: usize,
    pub can_shrink: bool,
}

/// A sentence about a run that is not a finding.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Remark {
    pub weight: Weight,
    pub text: String,
    /// What a node printed or answered.
    pub log: Vec<String>,
    /// The same in all remarks that differ only in times, counts and the names of nodes and workloads.
    pub gist: String,
    pub run: RunRef,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) enum Weight {
    /// Why a run without findings is not valid.
    Decisive,
    /// Another reason why a run is not valid.
    Further,
    /// It does not affect the verdict.
    Note,
}

/// How a run, a workload or the whole command ended, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Ending {
    NotRun,
    Valid,
    Interrupted,
    Unknown,
    Invalid,
}

impl Ending {
    pub(super) const WORST_FIRST: [Ending; 5] =
        [Ending::Invalid, Ending::Unknown, Ending::Interrupted, Ending::Valid, Ending::NotRun];

    pub(super) fn of(exit_code: u8) -> Self {
        match exit_code {
            EXIT_VALID => Ending::Valid,
            EXIT_INVALID => Ending::Invalid,
            EXIT_INTERRUPTED => Ending::Interrupted,
            _ => Ending::Unknown,
        }
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Ending::NotRun => "not run",
            Ending::Valid => "valid",
            Ending::Interrupted => "interrupted",
            Ending::Unknown => "unknown",
            Ending::Invalid => "invalid",
        }
    }

    pub(super) fn paint(self) -> Paint {
        match self {
            Ending::NotRun => Paint::Faint,
            Ending::Valid => Paint::Good,
            Ending::Interrupted | Ending::Unknown => Paint::Doubt,
            Ending::Invalid => Paint::Bad,
        }
    }
}

impl WorkloadRow {
    /// Notes that so many of the planned runs are not needed.
    pub fn omit(&mut self, runs: u64) {
        self.planned -= runs.min(self.planned);
    }

    /// A workload that is to be run `planned` times and has not started.
    pub fn new(workload: &str, planned: u64) -> Self {
        WorkloadRow { workload: workload.to_owned(), planned, ..WorkloadRow::default() }
    }

    /// The workload's name.
    pub fn workload(&self) -> &str {
        &self.workload
    }

    /// Adds a run that ended with `exit_code`.
    pub fn push(&mut self, results: &Results, exit_code: u8) {
        let run = RunRef {
            file: results.file.clone(),
            seed: results.seed,
            folder: results.folder.clone(),
            rerun: results.rerun.clone(),
            faults: results.faults.len(),
            can_shrink: shrunk::command(results).is_some(),
        };
        // The violations of a run that was disturbed prove nothing.
        let mut found = if exit_code == EXIT_INVALID { finding::all(&results.checks) } else { Vec::new() };
        found.retain(|finding| !finding.is_allowed);
        let nodes: Vec<&str> = results.nodes.iter().map(|node| &*node.id).collect();
        if exit_code != EXIT_INTERRUPTED {
            for (at, (text, log)) in reasons(results).into_iter().enumerate() {
                let weight = if at == 0 && found.is_empty() { Weight::Decisive } else { Weight::Further };
                self.remark(weight, &text, log, &nodes, &run);
            }
            for note in notes(results) {
                self.remark(Weight::Note, &note, Vec::new(), &nodes, &run);
            }
        }
        for finding in found {
            if self.findings.iter().all(|(known, _)| known.kind != finding.kind) {
                self.findings.push((finding.summed_up(), run.clone()));
            }
        }
        self.duration_ms += results.duration_ms;
        self.last = Some(run);
        self.add(exit_code, &results.why.first().cloned().unwrap_or_else(|| what_held(results)));
    }

    /// Adds a run that left no results.
    pub fn push_error(&mut self, why: &str, exit_code: u8) {
        self.remark(Weight::Decisive, why, Vec::new(), &[], &RunRef::default());
        self.add(exit_code, why);
    }

    /// Counts the last run as broken, unless it found a violation: something went wrong after it had ended.
    pub fn fail(&mut self, why: &str) {
        if self.codes.pop_if(|code| *code != EXIT_INVALID).is_some() {
            self.push_error(why, EXIT_BROKEN);
        }
    }

    fn add(&mut self, exit_code: u8, why: &str) {
        let weight = |code: u8| (Ending::of(code), rank(code));
        let is_worse = |earlier: &u8| *earlier == EXIT_VALID || weight(exit_code) > weight(*earlier);
        if self.codes.iter().all(is_worse) {
            why.clone_into(&mut self.why);
        }
        self.codes.push(exit_code);
    }

    fn remark(&mut self, weight: Weight, text: &str, log: Vec<String>, nodes: &[&str], run: &RunRef) {
        let whole = format!("{text} {}", log.last().map_or("", String::as_str)).replace(&self.workload, "");
        let words =
            whole.split(|letter: char| !letter.is_alphanumeric()).filter(|word| !nodes.contains(word));
        let gist = without_numbers(&words.collect::<String>());
        let alike: Vec<&Remark> = self.remarks.iter().filter(|known| known.weight == weight).collect();
        if alike.len() < KEPT_REMARKS && alike.iter().all(|known| known.gist != gist) {
            self.remarks.push(Remark { weight, text: text.to_owned(), log, gist, run: run.clone() });
        }
    }

    pub(super) fn is_repeated(&self) -> bool {
        self.planned > 1
    }

    /// Whether all runs that were asked for took place.
    pub fn is_complete(&self) -> bool {
        self.codes.len() as u64 >= self.planned
    }

    pub(super) fn ending(&self) -> Ending {
        match self.codes.iter().copied().map(Ending::of).max() {
            None => Ending::NotRun,
            // Only an interrupt ends a series of valid runs early.
            Some(Ending::Valid) if !self.is_complete() => Ending::Interrupted,
            Some(worst) => worst,
        }
    }

    /// Such as `invalid  outage  14 s  diverged, stale (in 2 of 5 runs)`, with the name padded to `name_width`.
    pub fn line(&self, name_width: usize, style: &Style) -> String {
        let ending = self.ending();
        let seconds = if self.last.is_some() {
            format!("{} s", self.duration_ms.div_ceil(1000))
        } else {
            String::new()
        };
        let (verdict, name) = (format!("{:<7}", ending.name()), style.text(&self.workload));
        let middle = format!("  {name:<name_width$}  {seconds:>5}  ");
        let runs = self.codes.len();
        let alike = self.codes.iter().filter(|code| Ending::of(**code) == ending).count();
        let share = match ending {
            _ if !self.is_repeated() => String::new(),
            Ending::NotRun => String::new(),
            Ending::Valid => format!(" (all {runs} runs)"),
            Ending::Interrupted => format!("after {} of {} runs", runs - alike, self.planned),
            _ if self.is_complete() => format!(" (in {alike} of {runs} runs)"),
            _ => format!(" (in {alike} of {runs} runs; {} were planned)", self.planned),
        };
        let kinds: Vec<&str> = self.findings.iter().map(|(finding, _)| &*finding.kind).collect();
        let room = style.width.saturating_sub(verdict.len() + middle.chars().count() + share.len());
        let why = match ending {
            Ending::Invalid if !kinds.is_empty() => kinds.join(", "),
            // All of it follows in the summary.
            Ending::Invalid | Ending::Unknown => shortened(&self.why, room.max(LEAST_WIDTH)),
            Ending::Valid => self.why.clone(),
            Ending::NotRun | Ending::Interrupted => String::new(),
        };
        let rest = format!("{middle}{}{share}", style.text(&why));
        format!("{}{}", style.paint(ending.paint(), &verdict), rest.trim_end())
    }
}

/// Why a run is not valid, besides its findings, each with the lines that show it.
fn reasons(results: &Results) -> Vec<(String, Vec<String>)> {
    let tail = |log: &[String]| log[log.len().saturating_sub(LOG_LINES)..].to_vec();
    // That checks had nothing to judge only follows from a failure.
    if !results.failures.is_empty() && results.suspended_ms == 0 {
        return results.failures.iter().map(|failure| (failure.what.clone(), tail(&failure.log))).collect();
    }
    let mut exits = results.nodes.iter().flat_map(|node| &node.exits);
    let crash = exits.find(|exit| !exit.expected).map(|exit| tail(&exit.log));
    let answer = results.not_understood.first().map(|answer| {
        vec![format!("{}'s answer to {} was not understood: {}", answer.node, answer.f, answer.why)]
    });
    let mut log = crash.or(answer);
    beside_findings(results).into_iter().map(|why| (why, log.take().unwrap_or_default())).collect()
}

/// What a reader should know of a run, whatever its verdict.
fn notes(results: &Results) -> Vec<String> {
    let mut notes: Vec<String> = results.downtime.iter().take(1).cloned().collect();
    if results.verdict == Verdict::Valid {
        notes.extend(results.simulated.then(|| crate::results::SIMULATED.to_owned()));
    } else {
        notes.extend(results.notes.iter().cloned());
    }
    notes
}

/// `7 checks held under 2 faults; not required, and violated: lww`
fn what_held(results: &Results) -> String {
    let has_held = |check: &&CheckRow| {
        check.mode == CheckMode::Required && check.verdict == Verdict::Valid && check.figure().is_none()
    };
    let mut text = match results.checks.iter().filter(has_held).count() {
        0 => "no check had to hold".to_owned(),
        count => format!("{} held", counted(count, "check")),
    };
    match results.faults.iter().filter(|fault| fault.has_struck()).count() {
        0 => {}
        count => text += &format!(" under {}", counted(count, "fault")),
    }
    for (mode, how) in [
        (CheckMode::ExpectedToFail, "violated as expected"),
        (CheckMode::Reported, "violated, but not required"),
    ] {
        let violated =
            results.checks.iter().filter(|check| check.mode == mode && check.verdict == Verdict::Invalid);
        let names: Vec<&str> = violated.map(|check| &*check.name).collect();
        if !names.is_empty() {
            text += &format!("; {how}: {}", names.join(", "));
        }
    }
    text
}
