//! Runs several workload files, each in its own process and network.
//!
//! Each gets a line when it ends, and a summary follows. With `--verbose` or `--json`, their own outputs come first, in the order
//! of the files.

use std::io;
use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::args::RunArgs;
use super::output::print;
use super::part::Part;
use crate::cli::{EXIT_BROKEN, EXIT_INTERRUPTED, EXIT_VALID};
use reports::github;
use reports::overview::{self, WorkloadRow};
use reports::progress::ProgressMode;
use reports::repeat::worse;
use reports::style::{Style, clean};
use runner::progress::{Board, LiveLine};
use runner::{self, Capacity, Stop, process};

/// After so long without a line, a log gets one of progress: CI systems end a job that is silent for 10 minutes.
const LONGEST_SILENCE: Duration = Duration::from_secs(300);
/// Lines for the notes that come before the first run.
const EARLIER_LINES: usize = 2;

/// Separates a child's output from its row of the overview. Reports and JSON never contain this character.
const BEFORE_ROW: char = '\0';

/// What a child process left.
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

/// Runs `files`, `jobs` at a time, until they are `interrupted`. Each has its place among those of the command, and its row. Each
/// child process is this command with a single file. Returns the exit code for all.
pub fn run(args: &RunArgs, files: Vec<(usize, WorkloadRow)>, jobs: usize, interrupted: Stop<'_>) -> u8 {
    let (places, mut rows): (Vec<usize>, Vec<WorkloadRow>) = files.into_iter().unzip();
    let style = Style::stdout();
    let width = rows.iter().map(|row| row.workload().chars().count()).max().unwrap_or(0);
    let names: Vec<String> = rows.iter().map(|row| format!("{:<width$}", row.workload())).collect();
    let console = Console::new(args.is_brief());
    if args.is_brief() {
        console.say(&format!("running {} workloads, {} at a time", rows.len(), jobs.min(rows.len())));
    }
    let has_failed = AtomicBool::new(false);
    let stop = || interrupted() || args.fail_fast && has_failed.load(Ordering::Relaxed);
    let perform = |&file: &usize| {
        run_file(places[file], &names[file], &console, &stop).unwrap_or_else(|error| {
            console.say(&clean(&format!("{} error: cannot run it: {error}", names[file])));
            let row = Err(format!("it could not be started: {error}"));
            Outcome { text: String::new(), row, code: EXIT_BROKEN }
        })
    };
    let mut texts: Vec<Option<String>> = vec![None; rows.len()];
    let (mut worst, mut in_order) = (EXIT_VALID, 0);
    runner::run_all(0..rows.len(), Capacity::fixed(jobs), &stop, perform, |file, outcome| {
        // A run that was ended for the failure of another one says nothing, unless it has found something too.
        let is_ended = args.fail_fast
            && worst != EXIT_VALID
            && (outcome.code == EXIT_INTERRUPTED || outcome.row.is_err());
        if !is_ended {
            worst = worse(worst, outcome.code);
        }
        has_failed.store(worst != EXIT_VALID, Ordering::Relaxed);
        match outcome.row {
            Ok(filled) => rows[file] = filled,
            Err(_) if is_ended => {}
            Err(why) => rows[file].push_error(&why, outcome.code),
        }
        if args.is_brief() {
            console.print(&rows[file].line(width, &style));
        }
        texts[file] = Some(if args.is_brief() { String::new() } else { outcome.text });
        while let Some(Some(text)) = texts.get(in_order) {
            console.print(text);
            in_order += 1;
        }
    });
    let code = if in_order < rows.len() && interrupted() { EXIT_INTERRUPTED } else { worst };
    if args.json || args.quiet {
        return code;
    }
    if args.is_brief() {
        rows[in_order..].iter().for_each(|row| console.print(&row.line(width, &style)));
        let annotations = if github::is_running() { overview::annotations(&rows) } else { String::new() };
        annotations.lines().for_each(|line| console.say(line));
    } else {
        print("");
        rows.iter().for_each(|row| print(&row.line(width, &style)));
    }
    let printed = args.is_brief().then(|| console.said.lock().lines);
    print(&overview::render(&rows, code, printed, &style));
    code
}

/// Standard output and standard error together, which are often one log.
struct Console {
    board: Board,
    is_brief: bool,
    said: Mutex<Said>,
}

struct Said {
    lines: usize,
    last: Instant,
    /// The errors and warnings of the children so far.
    messages: Vec<String>,
}

impl Console {
    fn new(is_brief: bool) -> Self {
        let said = Said { lines: EARLIER_LINES, last: Instant::now(), messages: Vec::new() };
        // With --quiet the children print only errors, which must be shown.
        Console { board: Board::new(ProgressMode::choose(false)), is_brief, said: Mutex::new(said) }
    }

    fn count(&self, text: &str) {
        let mut said = self.said.lock();
        said.lines += text.lines().count();
        said.last = Instant::now();
    }

    /// Prints `text` on standard output, unless it is empty.
    fn print(&self, text: &str) {
        if !text.is_empty() {
            self.count(text);
            self.board.suspend(|| print(text));
        }
    }

    /// Prints a line on standard error.
    fn say(&self, line: &str) {
        self.count(line);
        self.board.say(line);
    }

    /// Handles a line from the standard error of the child `name`.
    fn pass_on(&self, name: &str, live: Option<&LiveLine>, line: &str) {
        let is_progress = line.starts_with('[');
        match live {
            // On a terminal, the progress of a run replaces the previous one.
            Some(live) if is_progress => live.show(line.to_owned()),
            // GitHub obeys an annotation only at the start of a line. The child has escaped all other text of this form.
            _ if line.starts_with("::error ") && !self.is_brief => self.say(line),
            _ if !self.is_brief || self.is_news(line, is_progress) => self.say(&format!("{name} {line}")),
            _ => {}
        }
    }

    /// Whether a line tells what neither the summary nor another child does.
    fn is_news(&self, line: &str, is_progress: bool) -> bool {
        let mut said = self.said.lock();
        if is_progress {
            return said.last.elapsed() > LONGEST_SILENCE;
        }
        if line.starts_with("::error ") || said.messages.iter().any(|known| known == line) {
            return false;
        }
        if ["error: ", "warning: ", "note: "].iter().any(|level| line.starts_with(level)) {
            said.messages.push(line.to_owned());
        }
        true
    }
}

fn run_file(file: usize, name: &str, console: &Console, stop: Stop<'_>) -> io::Result<Outcome> {
    let part = Part { file, style: Style::stdout() };
    let mut arguments: Vec<_> = std::env::args_os().skip(1).collect();
    // After the subcommand `run`.
    arguments.splice(1..1, ["--part".into(), part.word().into()]);
    let mut command = Command::new(std::env::current_exe()?);
    // The commands that it prints name the program as the user did.
    command.arg0(std::env::args_os().next().unwrap_or_else(|| "harness".into())).args(arguments);
    let live = console.board.line("{spinner} {prefix} {wide_msg}", name.to_owned());
    let (ended, printed) =
        process::output(&mut command, stop, |line| console.pass_on(name, live.as_ref(), line))?;
    let output = String::from_utf8_lossy(&printed);
    let (text, row) = output.rsplit_once(BEFORE_ROW).unwrap_or((&output, ""));
    Ok(Outcome {
        text: text.to_owned(),
        row: serde_json::from_str(row).map_err(|_| format!("it ended without a report ({})", ended.status)),
        code: ended.status.code().and_then(|code| u8::try_from(code).ok()).unwrap_or(EXIT_BROKEN),
    })
}
