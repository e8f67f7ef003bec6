//! The end of a command that ran several workloads: a row for each, and one verdict for all.

use std::fmt::Write as _;
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::repeat::rank;
use super::results::Results;
use super::style::{Paint, Style, shortened};
use super::verdict::{EXIT_BROKEN, EXIT_INTERRUPTED, EXIT_INVALID, EXIT_VALID};
use checks::CheckMode;

/// Maximum length of a reason, in characters. The workload's own report has all of it.
const REASON_WIDTH: usize = 160;

/// What became of one workload, over all its repeats and all cells of its matrix.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkloadRow {
    workload: String,
    /// The number of runs that were asked for.
    planned: u64,
    /// The exit code of each run so far.
    codes: Vec<u8>,
    /// The checks that were violated in any run, as far as that decides its verdict.
    violated: Vec<String>,
    /// The first reason of the worst run.
    why: String,
    /// The first sentence about downtime in any run.
    downtime: Option<String>,
    /// The folder of the worst run; of valid runs, that of the last.
    folder: Option<String>,
}

/// How a run, a workload or the whole command ended, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Ending {
    NotRun,
    Valid,
    Interrupted,
    Unknown,
    Invalid,
}

impl Ending {
    const WORST_FIRST: [Ending; 5] =
        [Ending::Invalid, Ending::Unknown, Ending::Interrupted, Ending::Valid, Ending::NotRun];

    fn of(exit_code: u8) -> Self {
        match exit_code {
            EXIT_VALID => Ending::Valid,
            EXIT_INVALID => Ending::Invalid,
            EXIT_INTERRUPTED => Ending::Interrupted,
            _ => Ending::Unknown,
        }
    }

    fn name(self) -> &'static str {
        match self {
            Ending::NotRun => "not run",
            Ending::Valid => "valid",
            Ending::Interrupted => "interrupted",
            Ending::Unknown => "unknown",
            Ending::Invalid => "invalid",
        }
    }

    fn paint(self) -> Paint {
        match self {
            Ending::NotRun => Paint::Faint,
            Ending::Valid => Paint::Good,
            Ending::Interrupted | Ending::Unknown => Paint::Doubt,
            Ending::Invalid => Paint::Bad,
        }
    }
}

impl WorkloadRow {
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
        let violated = results.failing_checks().filter(|check| check.mode != CheckMode::ExpectedToFail);
        for check in violated.filter(|_| exit_code == EXIT_INVALID) {
            if !self.violated.contains(&check.name) {
                self.violated.push(check.name.clone());
            }
        }
        if let (None, Some(sentence)) = (&self.downtime, results.downtime.first()) {
            let seed = if self.planned > 1 { format!("Seed {}: ", results.seed) } else { String::new() };
            self.downtime = Some(seed + &shortened(sentence, REASON_WIDTH));
        }
        self.add(exit_code, results.why.first().map_or("", String::as_str), results.folder.clone());
    }

    /// Adds a run that left no results.
    pub fn push_error(&mut self, why: &str, exit_code: u8) {
        self.add(exit_code, why, None);
    }

    /// Counts the last run as broken, unless it found a violation: something went wrong after it had ended.
    pub fn fail(&mut self, why: &str) {
        if self.codes.pop_if(|code| *code != EXIT_INVALID).is_some() {
            self.add(EXIT_BROKEN, why, self.folder.clone());
        }
    }

    fn add(&mut self, exit_code: u8, why: &str, folder: Option<String>) {
        let weight = |code: u8| (Ending::of(code), rank(code));
        let is_worse = |earlier: &u8| *earlier == EXIT_VALID || weight(exit_code) > weight(*earlier);
        if self.codes.iter().all(is_worse) {
            (self.why, self.folder) = (why.to_owned(), folder);
        }
        self.codes.push(exit_code);
    }

    /// Whether all runs that were asked for took place.
    pub fn is_complete(&self) -> bool {
        self.codes.len() as u64 >= self.planned
    }

    fn ending(&self) -> Ending {
        match self.codes.iter().copied().map(Ending::of).max() {
            None => Ending::NotRun,
            // Only an interrupt ends a series of valid runs early.
            Some(Ending::Valid) if !self.is_complete() => Ending::Interrupted,
            Some(worst) => worst,
        }
    }

    /// Such as `violated: convergence, lww (in 2 of 5 runs)`.
    fn reason(&self) -> String {
        let ending = self.ending();
        let why = match ending {
            Ending::Invalid if !self.violated.is_empty() => format!("violated: {}", self.violated.join(", ")),
            Ending::Invalid | Ending::Unknown => shortened(&self.why, REASON_WIDTH),
            Ending::NotRun | Ending::Valid | Ending::Interrupted => String::new(),
        };
        let runs = self.codes.len();
        let alike = self.codes.iter().filter(|code| Ending::of(**code) == ending).count();
        match ending {
            _ if self.planned == 1 => why,
            Ending::NotRun => why,
            Ending::Valid => format!("all {runs} runs"),
            Ending::Interrupted => format!("after {} of {} runs", runs - alike, self.planned),
            _ if self.is_complete() => format!("{why} (in {alike} of {runs} runs)"),
            _ => format!("{why} (in {alike} of {runs} runs; {} were planned)", self.planned),
        }
    }

    /// The page of the worst run, by the shorter path through the link `latest` if that leads to it.
    fn report(&self) -> Option<String> {
        let folder = Path::new(self.folder.as_ref()?);
        let latest = folder.with_file_name("latest");
        let is_latest = latest.read_link().is_ok_and(|target| Some(target.as_os_str()) == folder.file_name());
        Some(if is_latest { &latest } else { folder }.join("report.html").display().to_string())
    }
}

/// Formats the table and the verdict, with a final newline. The verdict is that of `exit_code`, the command's.
pub fn render(rows: &[WorkloadRow], exit_code: u8, style: &Style) -> String {
    let cells = |with_reports: bool| -> Vec<Vec<String>> {
        let of_row = |row: &WorkloadRow| {
            let lines = [Some(row.reason()), row.downtime.clone(), row.report().filter(|_| with_reports)];
            let lines: Vec<String> = lines.into_iter().flatten().filter(|line| !line.is_empty()).collect();
            let details = lines.join("\n");
            vec![row.workload.clone(), row.ending().name().to_owned(), details]
        };
        rows.iter().map(of_row).collect()
    };
    let headers =
        |with_reports| ["workload", "verdict", if with_reports { "why, and report" } else { "why" }];
    // A path that is broken or wrapped cannot be copied, so such paths are listed below the table.
    let has_blank = |row: &WorkloadRow| row.report().is_some_and(|path| path.contains(char::is_whitespace));
    let with_reports = style.fits(&headers(true), &cells(true)) && !rows.iter().any(has_blank);
    let paint = |column: usize, text: &str| {
        let ending = Ending::WORST_FIRST.into_iter().find(|ending| column == 1 && ending.name() == text);
        ending.map(Ending::paint)
    };
    let mut out = format!("\n{}\n", style.paint(Paint::Strong, "All workloads"));
    let _ = writeln!(out, "{}", style.table(&headers(with_reports), &cells(with_reports), paint));
    let below: Vec<String> = rows.iter().filter_map(WorkloadRow::report).filter(|_| !with_reports).collect();
    if !below.is_empty() {
        let _ = writeln!(out, "Their reports:\n  {}", style.text(&below.join("\n  ")));
    }
    let count = |ending: Ending| {
        let count = rows.iter().filter(|row| row.ending() == ending).count();
        (count > 0).then(|| format!("{count} {}", ending.name()))
    };
    let counts: Vec<String> = Ending::WORST_FIRST.into_iter().filter_map(count).collect();
    let ending = Ending::of(exit_code);
    let verdict = style.paint(ending.paint(), &ending.name().to_uppercase());
    // Not wrapped, so that the last line always begins with the verdict.
    let _ = writeln!(out, "\n{verdict} {} workloads: {}", rows.len(), counts.join(", "));
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A workload whose runs ended with `codes`.
    fn row(name: &str, planned: u64, codes: &[u8]) -> WorkloadRow {
        let mut row = WorkloadRow::new(name, planned);
        for (run, code) in codes.iter().enumerate() {
            row.add(*code, &format!("the reason of run {run}"), Some(format!("results/{name}/{run}")));
        }
        row
    }

    #[test]
    fn a_row_shows_the_worst_run_of_its_workload() {
        let violated = vec!["convergence".to_owned(), "lww".to_owned()];
        let mut lost = WorkloadRow::new("lost", 1);
        lost.push_error("results/lost: Permission denied", 4);
        let rows = [
            WorkloadRow { violated, ..row("wrong", 5, &[0, 1, 4, 1, 130]) },
            row("broken", 9, &[3, 4, 0]),
            lost,
            row("cut", 3, &[0, 130]),
            row("between", 3, &[0]),
            row("fine", 2, &[0, 0]),
            row("late", 1, &[]),
        ];
        insta::assert_snapshot!(render(&rows, 130, &Style::PLAIN).trim_start(), @r"
        All workloads
        ┌──────────┬─────────────┬─────────────────────────────────────────────────────┐
        │ workload ┆ verdict     ┆ why, and report                                     │
        ╞══════════╪═════════════╪═════════════════════════════════════════════════════╡
        │ wrong    ┆ invalid     ┆ violated: convergence, lww (in 2 of 5 runs)         │
        │          ┆             ┆ results/wrong/1/report.html                         │
        │ broken   ┆ unknown     ┆ the reason of run 1 (in 2 of 3 runs; 9 were         │
        │          ┆             ┆ planned)                                            │
        │          ┆             ┆ results/broken/1/report.html                        │
        │ lost     ┆ unknown     ┆ results/lost: Permission denied                     │
        │ cut      ┆ interrupted ┆ after 1 of 3 runs                                   │
        │          ┆             ┆ results/cut/1/report.html                           │
        │ between  ┆ interrupted ┆ after 1 of 3 runs                                   │
        │          ┆             ┆ results/between/0/report.html                       │
        │ fine     ┆ valid       ┆ all 2 runs                                          │
        │          ┆             ┆ results/fine/1/report.html                          │
        │ late     ┆ not run     ┆                                                     │
        └──────────┴─────────────┴─────────────────────────────────────────────────────┘

        INTERRUPTED 7 workloads: 1 invalid, 2 unknown, 2 interrupted, 1 valid, 1 not run
        ");
    }

    #[test]
    fn the_last_line_has_the_verdict_of_the_exit_code() {
        for (code, verdict) in
            [(0, "VALID"), (1, "INVALID"), (3, "UNKNOWN"), (4, "UNKNOWN"), (130, "INTERRUPTED")]
        {
            let style = Style { width: 40, ..Style::PLAIN };
            let text = render(&[row("first", 1, &[code]), row("last", 1, &[0])], code, &style);
            assert!(text.lines().last().unwrap().starts_with(&format!("{verdict} 2 workloads: ")), "{text}");
        }
    }

    #[test]
    fn paths_that_do_not_fit_stand_whole_below_the_table() {
        for name in ["a-name-that-is-much-longer-than-usual", "two words"] {
            let text = render(&[row(name, 1, &[1]), row("fine", 1, &[0])], 1, &Style::PLAIN);
            assert!(text.contains(&format!("Their reports:\n  results/{name}/0/report.html\n")), "{text}");
        }
    }
}
