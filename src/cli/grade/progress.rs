//! The progress of a grading, on standard error: a line for each finished unit, with the remaining time; on a terminal
//! also the current runs.

use std::collections::BTreeMap;
use std::io::{self, Write as _};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use indicatif::{MultiProgress, ProgressBar, ProgressDrawTarget, ProgressStyle};

use crate::grade::class::Event;
use crate::grade::discover::Submission;
use crate::grade::{Mark, UnitId, UnitRecord};
use crate::report::progress::ProgressMode;
use crate::report::style::{clean, one_line};

/// The longest line, in characters.
const WIDTH: usize = 200;

/// The progress display of a grading.
pub(super) struct Progress {
    inner: Mutex<GradingStatus>,
}

struct GradingStatus {
    mode: ProgressMode,
    width: usize,
    began: Instant,
    table: MultiProgress,
    head: Option<ProgressBar>,
    running: BTreeMap<UnitId, ProgressBar>,
    /// Number of units: finished, finished without taking time, all.
    counts: [usize; 3],
}

impl Progress {
    /// Creates the display, which is empty until the first event.
    pub(super) fn new(mode: ProgressMode, submissions: &[Submission]) -> Self {
        let width = submissions.iter().map(|one| one.name.chars().count()).max().unwrap_or_default().min(30);
        let target = match mode {
            ProgressMode::Live => ProgressDrawTarget::stderr_with_hz(10),
            _ => ProgressDrawTarget::hidden(),
        };
        let table = MultiProgress::with_draw_target(target);
        let (running, counts) = (BTreeMap::new(), [0; 3]);
        Progress {
            inner: Mutex::new(GradingStatus {
                mode,
                width,
                began: Instant::now(),
                table,
                head: None,
                running,
                counts,
            }),
        }
    }

    /// Shows an event.
    pub(super) fn tell(&self, event: &Event<'_>) {
        // The data is only displayed, so a poisoned lock does no harm.
        self.inner.lock().unwrap_or_else(PoisonError::into_inner).tell(event);
    }

    /// Removes the table.
    pub(super) fn finish(&self) {
        let mut inner = self.inner.lock().unwrap_or_else(PoisonError::into_inner);
        let running = std::mem::take(&mut inner.running);
        running.into_values().chain(inner.head.take()).for_each(|bar| bar.finish_and_clear());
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
                self.counts = [*known, *known, *all];
                let known =
                    if *known > 0 { format!(", {known} of them finished earlier") } else { String::new() };
                self.print(&format!("{all} runs{known}"));
                if self.mode == ProgressMode::Live {
                    let bar = ProgressBar::new(*all as u64).with_style(style("{bar:20} {wide_msg}"));
                    self.head = Some(self.table.add(bar));
                }
            }
            Event::Skipped(count) => {
                self.counts[0] += count;
                self.counts[1] += count;
            }
            Event::Began(unit, attempt) => {
                if self.mode == ProgressMode::Live {
                    let bar = ProgressBar::new_spinner().with_style(style("  {elapsed:>4}  {wide_msg}"));
                    let bar = self.table.add(bar);
                    let again =
                        if *attempt > 1 { format!(", attempt {attempt}, alone") } else { String::new() };
                    bar.set_message(format!(
                        "{:width$} {} {}{again}",
                        unit.submission, unit.item, unit.repeat
                    ));
                    bar.enable_steady_tick(Duration::from_secs(1));
                    self.running.insert((*unit).clone(), bar);
                }
            }
            Event::Refused(name, why) => self.print(&format!("{name}: cannot be graded: {why}")),
            Event::Again(unit, why) => {
                self.ended(unit);
                let (name, item, repeat) = (&unit.submission, &unit.item, unit.repeat);
                self.print(&format!("          {name:width$} {item} {repeat}: once more, alone: {why}"));
            }
            Event::Done(record) => {
                self.ended(&record.unit);
                self.counts[0] += 1;
                let [known, _, all] = self.counts;
                let UnitId { submission, item, repeat } = &record.unit;
                let left = time_left(self.counts, self.began.elapsed()).filter(|_| self.head.is_none());
                let left = left.map(|left| format!(" ({left})")).unwrap_or_default();
                let outcome = outcome(record);
                self.print(&format!(
                    "[{known:>3}/{all}] {submission:width$} {item} {repeat}: {outcome}{left}"
                ));
            }
        }
        if let Some(head) = &self.head {
            head.set_position(self.counts[0] as u64);
            head.set_message(left(self.counts, self.began.elapsed()));
        }
    }

    fn ended(&mut self, unit: &UnitId) {
        if let Some(bar) = self.running.remove(unit) {
            bar.finish_and_clear();
            self.table.remove(&bar);
        }
    }

    fn print(&self, text: &str) {
        let line = one_line(&clean(text), WIDTH);
        match self.mode {
            ProgressMode::Quiet => {}
            // Standard error may be closed.
            ProgressMode::Lines => {
                let _ = writeln!(io::stderr(), "{line}");
            }
            ProgressMode::Live => {
                let _ = self.table.println(line);
            }
        }
    }
}

/// `passed`, or the checks that did not pass.
fn outcome(record: &UnitRecord) -> String {
    let named = |mark: Mark, word: &str| {
        let names = record.checks.iter().filter(|check| check.mark == mark);
        let names: Vec<&str> = names.map(|check| check.check.as_str()).collect();
        (!names.is_empty()).then(|| format!("{word} {}", names.join(", ")))
    };
    let parts: Vec<String> =
        [named(Mark::Failed, "failed"), named(Mark::Undecided, "undecided")].into_iter().flatten().collect();
    if parts.is_empty() { "passed".to_owned() } else { parts.join("; ") }
}

/// `20 of 80 runs; about 10 min left`
fn left(counts: [usize; 3], elapsed: Duration) -> String {
    let left = time_left(counts, elapsed).map(|left| format!("; {left}")).unwrap_or_default();
    format!("{} of {} runs{left}", counts[0], counts[2])
}

/// `about 10 min left`; `None`: there is nothing to estimate from, or nothing left.
fn time_left([known, before, all]: [usize; 3], elapsed: Duration) -> Option<String> {
    let done = known.saturating_sub(before);
    if done == 0 || known >= all {
        return None;
    }
    let left_s = elapsed.as_secs_f64() / done as f64 * (all - known) as f64;
    Some(match left_s {
        0.0..90.0 => format!("about {left_s:.0} s left"),
        90.0..5400.0 => format!("about {:.0} min left", left_s / 60.0),
        _ => format!("about {:.1} h left", left_s / 3600.0),
    })
}

fn style(template: &str) -> ProgressStyle {
    ProgressStyle::with_template(template)
        .unwrap_or_else(|_| ProgressStyle::default_bar())
        .progress_chars("=> ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_remaining_time_is_estimated() {
        let left = |counts, seconds| left(counts, Duration::from_secs(seconds));
        assert_eq!(left([0, 0, 80], 5), "0 of 80 runs");
        assert_eq!(left([20, 0, 80], 20), "20 of 80 runs; about 60 s left");
        // Units that were finished before took no time.
        assert_eq!(left([60, 50, 80], 60), "60 of 80 runs; about 2 min left");
        assert_eq!(left([10, 0, 3000], 60), "10 of 3000 runs; about 5.0 h left");
        assert_eq!(left([80, 0, 80], 60), "80 of 80 runs");
    }
}
