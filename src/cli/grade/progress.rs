//! The progress of a grading, on standard error: a line for each finished unit, with the remaining time; on a terminal
//! also the current runs.

use std::collections::BTreeMap;
use std::io::{self, Write as _};

use parking_lot::Mutex;

use grade::class::Event;
use grade::discover::Submission;
use grade::{Mark, UnitId, UnitRecord};
use reports::progress::ProgressMode;
use reports::style::{clean, one_line};
use runner::progress::{Board, LiveLine};

/// The longest line, in characters.
const WIDTH: usize = 200;

/// The progress display of a grading. Its changing lines are removed when it is dropped.
pub(super) struct Progress {
    inner: Mutex<GradingStatus>,
}

struct GradingStatus {
    /// The width of the submissions' names.
    width: usize,
    running: BTreeMap<UnitId, LiveLine>,
    board: Board,
}

impl Progress {
    /// Creates the display, which is empty until the first event.
    pub(super) fn new(mode: ProgressMode, submissions: &[Submission]) -> Self {
        let width = submissions.iter().map(|one| one.name.chars().count()).max().unwrap_or_default().min(30);
        let status = GradingStatus { width, running: BTreeMap::new(), board: Board::new(mode) };
        Progress { inner: Mutex::new(status) }
    }

    /// Shows an event.
    pub(super) fn tell(&self, event: &Event<'_>) {
        self.inner.lock().tell(event);
    }
}

impl GradingStatus {
    fn tell(&mut self, event: &Event<'_>) {
        let width = self.width;
        match event {
            // Also with --quiet, as a regrade can take hours and can change grades.
            Event::Regrade(superseded) => {
                let reasons = superseded.why.iter().map(|why| format!("regrading, because {why}"));
                let kept =
                    format!("the earlier results are kept in {} of the output folder", superseded.folder);
                for line in reasons.chain([kept]) {
                    // Standard error may be closed.
                    let _ = writeln!(io::stderr(), "note: {}", one_line(&clean(&line), usize::MAX));
                }
            }
            Event::Counted(known, all) => {
                let earlier =
                    if *known > 0 { format!(", {known} of them finished earlier") } else { String::new() };
                self.print(&format!("{all} runs{earlier}"));
                self.board.expect_runs(*known, *all);
            }
            Event::Skipped(count) => self.board.skip(*count),
            Event::Began(unit, attempt) => {
                if let Some(line) = self.board.line("  {elapsed:>4}  {wide_msg}", String::new()) {
                    let again =
                        if *attempt > 1 { format!(", attempt {attempt}, alone") } else { String::new() };
                    line.show(format!("{:width$} {} {}{again}", unit.submission, unit.item, unit.repeat));
                    self.running.insert((*unit).clone(), line);
                }
            }
            Event::Refused(name, why) => self.print(&format!("{name}: cannot be graded: {why}")),
            Event::Again(unit, why) => {
                self.running.remove(unit);
                let (name, item, repeat) = (&unit.submission, &unit.item, unit.repeat);
                self.print(&format!("          {name:width$} {item} {repeat}: once more, alone: {why}"));
            }
            Event::Done(record) => {
                self.running.remove(&record.unit);
                let (known, all) = self.board.count_one();
                let UnitId { submission, item, repeat } = &record.unit;
                let left = self.board.time_left().map(|left| format!(" ({left})")).unwrap_or_default();
                let outcome = outcome(record);
                self.print(&format!(
                    "[{known:>3}/{all}] {submission:width$} {item} {repeat}: {outcome}{left}"
                ));
            }
        }
    }

    fn print(&self, text: &str) {
        self.board.say(&one_line(&clean(text), WIDTH));
    }
}

/// `passed`, or the checks that did not pass.
fn outcome(record: &UnitRecord) -> String {
    let named = |mark: Mark, word: &str| {
        let names = record.checks.iter().filter(|check| check.mark == mark);
        let names: Vec<&str> = names.map(|check| check.check.as_str()).collect();
        (!names.is_empty()).then(|| format!("{word} {}", names.join(", ")))
    };
    let unscored = histories::sorted(record.unscored.iter().flat_map(|it| it.finding.checks.clone()));
    let unscored =
        (!unscored.is_empty()).then(|| format!("violated {}, which costs no points", unscored.join(", ")));
    let parts: Vec<String> = [named(Mark::Failed, "failed"), named(Mark::Undecided, "undecided"), unscored]
        .into_iter()
        .flatten()
        .collect();
    if parts.is_empty() { "passed".to_owned() } else { parts.join("; ") }
}
