//! Runs several workload files in parallel, each in its own process and network. Their output is printed in the order
//! of the files.

use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::Command;

use super::output::print;
use crate::cli::{EXIT_BROKEN, EXIT_INTERRUPTED};
use crate::report::overview::WorkloadRow;
use crate::report::progress::ProgressMode;
use crate::report::repeat::worse;
use crate::report::style::{Style, clean};
use crate::runner::progress::Board;
use crate::runner::{self, Capacity, Stop, process};

/// The file that a child process runs, and the style of its output.
#[derive(Clone, Copy, Debug)]
pub struct Part {
    /// The file's index on the command line.
    pub file: usize,
    style: Style,
}

/// `FILE WIDTH COLOUR ASCII`, numbers and 0 or 1.
pub fn part(text: &str) -> Result<Part, String> {
    let numbers: Vec<usize> = text.split(' ').filter_map(|word| word.parse().ok()).collect();
    let [file, width, colour, ascii] = numbers[..] else { return Err("expected four numbers".to_owned()) };
    Ok(Part { file, style: Style { width, colour: colour == 1, ascii: ascii == 1 } })
}

impl Part {
    /// Uses the style of the parent process for all further output.
    pub fn begin(self) {
        self.style.assume();
    }

    fn word(self) -> String {
        let Style { width, colour, ascii } = self.style;
        format!("{} {width} {} {}", self.file, u8::from(colour), u8::from(ascii))
    }
}

/// Separates a child's output from its row of the overview. Reports and JSON never contain this character.
const BEFORE_ROW: char = '\0';

/// What a child process left.
#[derive(Clone)]
struct Outcome {
    text: String,
    /// Its row of the overview, or why there is none.
    row: Result<WorkloadRow, String>,
    code: u8,
}

/// In a child process: ends the output with the row for the parent's overview.
pub fn hand_over(row: &WorkloadRow) {
    print(&format!("{BEFORE_ROW}{}", serde_json::json!(row)));
}

/// Runs the files of `rows`, `jobs` at a time, until `stop` returns true, and fills in the rows. Each child process is
/// this command with a single file. Returns the exit code for all.
pub fn run(rows: &mut [WorkloadRow], jobs: usize, stop: Stop<'_>) -> u8 {
    let width = rows.iter().map(|row| row.workload().chars().count()).max().unwrap_or(0);
    let names: Vec<String> = rows.iter().map(|row| format!("{:<width$}", row.workload())).collect();
    // With --quiet the children print only errors, which must be shown.
    let board = Board::new(ProgressMode::choose(false));
    let perform = |&file: &usize| {
        run_file(file, &names[file], &board, stop).unwrap_or_else(|error| {
            board.say(&clean(&format!("{} error: cannot run it: {error}", names[file])));
            let row = Err(format!("it could not be started: {error}"));
            Outcome { text: String::new(), row, code: EXIT_BROKEN }
        })
    };
    let mut done: Vec<Option<Outcome>> = vec![None; rows.len()];
    let mut printed = 0;
    runner::run_all(0..rows.len(), Capacity::fixed(jobs), stop, perform, |file, outcome| {
        done[file] = Some(outcome);
        while let Some(Some(Outcome { text, .. })) = done.get(printed) {
            if !text.is_empty() {
                board.suspend(|| print(text));
            }
            printed += 1;
        }
    });
    let codes = done.into_iter().zip(rows).map(|(outcome, row)| {
        let Some(outcome) = outcome else { return EXIT_INTERRUPTED };
        match outcome.row {
            Ok(filled) => *row = filled,
            Err(why) => row.push_error(&why, outcome.code),
        }
        outcome.code
    });
    codes.reduce(worse).unwrap_or(EXIT_BROKEN)
}

fn run_file(file: usize, name: &str, board: &Board, stop: Stop<'_>) -> io::Result<Outcome> {
    let part = Part { file, style: Style::stdout() };
    let mut arguments: Vec<_> = std::env::args_os().skip(1).collect();
    // After the subcommand `run`.
    arguments.splice(1..1, ["--part".into(), part.word().into()]);
    let mut command = Command::new(std::env::current_exe()?);
    // The commands that it prints name the program as the user did.
    command.arg0(std::env::args_os().next().unwrap_or_else(|| "harness".into())).args(arguments);
    let live = board.line("{spinner} {prefix} {wide_msg}", name.to_owned());
    let (ended, printed) = process::output(&mut command, stop, |line| match &live {
        // On a terminal, the progress of a run replaces the previous one.
        Some(live) if line.starts_with('[') => live.show(line.to_owned()),
        // GitHub obeys an annotation only at the start of a line. The child has escaped all other text of this form.
        _ if line.starts_with("::error ") => board.say(line),
        _ => board.say(&format!("{name} {line}")),
    })?;
    let output = String::from_utf8_lossy(&printed);
    let (text, row) = output.rsplit_once(BEFORE_ROW).unwrap_or((&output, ""));
    Ok(Outcome {
        text: text.to_owned(),
        row: serde_json::from_str(row).map_err(|_| format!("it ended without a report ({})", ended.status)),
        code: ended.status.code().and_then(|code| u8::try_from(code).ok()).unwrap_or(EXIT_BROKEN),
    })
}
