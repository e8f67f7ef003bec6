//! Shows the progress of many runs on standard error. A terminal also gets lines that change in place: a bar for all
//! runs, and a line for each one that is running.

use std::io::{self, Write as _};
use std::time::{Duration, Instant};

use indicatif::{MultiProgress, ProgressBar, ProgressDrawTarget, ProgressStyle};

use reports::progress::ProgressMode;

/// The progress of many runs.
pub struct Board {
    mode: ProgressMode,
    began: Instant,
    lines: MultiProgress,
    head: Option<LiveLine>,
    /// Number of runs: finished, finished without taking time, all.
    counts: [usize; 3],
}

/// A line of a terminal that changes in place. It is removed when it is dropped.
pub struct LiveLine {
    bar: ProgressBar,
    lines: MultiProgress,
}

impl LiveLine {
    /// Sets the text that its template calls `wide_msg`.
    pub fn show(&self, text: String) {
        self.bar.set_message(text);
    }
}

impl Drop for LiveLine {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
        self.lines.remove(&self.bar);
    }
}

impl Board {
    /// Creates a board that shows nothing yet.
    pub fn new(mode: ProgressMode) -> Self {
        let target = match mode {
            ProgressMode::Live => ProgressDrawTarget::stderr_with_hz(10),
            _ => ProgressDrawTarget::hidden(),
        };
        let lines = MultiProgress::with_draw_target(target);
        Board { mode, began: Instant::now(), lines, head: None, counts: [0; 3] }
    }

    /// Begins to count `all` runs, of which `finished` need not be run.
    pub fn expect_runs(&mut self, finished: usize, all: usize) {
        self.counts = [0, 0, all];
        self.head = self.add(ProgressBar::new(all as u64), "{bar:20} {wide_msg}");
        self.skip(finished);
    }

    /// Counts runs that turned out to be unnecessary.
    pub fn skip(&mut self, count: usize) {
        self.counts[0] += count;
        self.counts[1] += count;
        self.update();
    }

    /// Counts a run that has ended. Returns the number of finished runs and that of all.
    pub fn count_one(&mut self) -> (usize, usize) {
        self.counts[0] += 1;
        self.update();
        (self.counts[0], self.counts[2])
    }

    fn update(&self) {
        if let Some(head) = &self.head {
            head.bar.set_position(self.counts[0] as u64);
            head.show(left(self.counts, self.began.elapsed()));
        }
    }

    /// Such as `about 10 min left`; `None` if that is unknown, or the bar shows it.
    pub fn time_left(&self) -> Option<String> {
        time_left(self.counts, self.began.elapsed()).filter(|_| self.head.is_none())
    }

    /// Adds a line for a run, by a template of [`indicatif`] in which `name` is `prefix`; `None`: this is no terminal.
    pub fn line(&self, template: &str, name: String) -> Option<LiveLine> {
        let line = self.add(ProgressBar::new_spinner(), template)?;
        line.bar.set_prefix(name);
        line.bar.enable_steady_tick(Duration::from_millis(100));
        Some(line)
    }

    fn add(&self, bar: ProgressBar, template: &str) -> Option<LiveLine> {
        let style =
            ProgressStyle::with_template(template).ok().filter(|_| self.mode == ProgressMode::Live)?;
        let bar = self.lines.add(bar.with_style(style.progress_chars("=> ")));
        Some(LiveLine { bar, lines: self.lines.clone() })
    }

    /// Prints a line that stays. What it quotes must have been [cleaned](reports::style::clean).
    pub fn say(&self, line: &str) {
        // Standard error may be closed.
        let _ = match self.mode {
            ProgressMode::Quiet => Ok(()),
            ProgressMode::Lines => writeln!(io::stderr(), "{line}"),
            ProgressMode::Live => self.lines.println(line),
        };
    }

    /// Hides the changing lines while `print` writes to the same terminal.
    pub fn suspend(&self, print: impl FnOnce()) {
        self.lines.suspend(print);
    }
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
