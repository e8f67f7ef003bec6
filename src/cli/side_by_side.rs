//! Runs several workload files in parallel, each in its own process and network. Their output is printed in the order
//! of the files.

use std::collections::BTreeSet;
use std::io::{self, BufRead as _, BufReader, IsTerminal as _, Read as _, Write as _};
use std::os::unix::process::CommandExt as _;
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use indicatif::{MultiProgress, ProgressBar, ProgressStyle};

use super::run::{print, worse};
use super::{EXIT_BROKEN, EXIT_INTERRUPTED};
use crate::grade::child;
use crate::report::overview::WorkloadRow;
use crate::report::style::Style;

/// The default number of runs for each CPU: a small cluster is idle most of the time.
const FOR_EACH_CPU: usize = 2;

const POLL: Duration = Duration::from_millis(50);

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

/// The default number of parallel runs.
pub fn default_jobs() -> usize {
    FOR_EACH_CPU * std::thread::available_parallelism().map_or(1, |count| count.get())
}

/// The progress display, on standard error.
struct ProgressDisplay {
    terminal: Option<MultiProgress>,
    width: usize,
}

impl ProgressDisplay {
    fn new(names: &[String]) -> Self {
        let terminal = io::stderr().is_terminal().then(MultiProgress::new);
        ProgressDisplay { terminal, width: names.iter().map(|name| name.chars().count()).max().unwrap_or(0) }
    }

    fn line(&self, name: &str) -> Option<ProgressBar> {
        let bar = self.terminal.as_ref()?.add(ProgressBar::new_spinner());
        bar.set_style(ProgressStyle::with_template("{spinner} {prefix} {wide_msg}").ok()?);
        bar.set_prefix(format!("{name:<0$}", self.width));
        bar.enable_steady_tick(Duration::from_millis(100));
        Some(bar)
    }

    /// Shows a line that a run printed: either its progress, which replaces the previous one, or a message.
    fn show(&self, name: &str, bar: Option<&ProgressBar>, line: &str) {
        match (&self.terminal, bar) {
            (Some(_), Some(bar)) if line.starts_with('[') => bar.set_message(line.to_owned()),
            // Fails if the terminal was closed.
            (Some(terminal), _) => drop(terminal.println(format!("{name:<0$} {line}", self.width))),
            (None, _) => drop(writeln!(io::stderr(), "{name:<0$} {line}", self.width)),
        }
    }
}

/// Runs the files of `rows`, `jobs` at a time, until `stop` returns true, and fills in the rows. Each child process is
/// this command with a single file. Returns the exit code for all.
pub fn run(rows: &mut [WorkloadRow], jobs: usize, stop: &(dyn Fn() -> bool + Sync)) -> u8 {
    let names: Vec<String> = rows.iter().map(|row| row.workload().to_owned()).collect();
    let display = ProgressDisplay::new(&names);
    let next = AtomicUsize::new(0);
    // The outcome of each file, and how many have been printed.
    let done: Mutex<(Vec<Option<Outcome>>, usize)> = Mutex::new((vec![None; names.len()], 0));
    let running = Mutex::new(BTreeSet::new());
    let one = |file: usize, name: &str| {
        let outcome = run_file(file, name, &display, &running).unwrap_or_else(|error| {
            display.show(name, None, &format!("error: cannot run it: {error}"));
            Outcome {
                text: String::new(),
                row: Err(format!("it could not be started: {error}")),
                code: EXIT_BROKEN,
            }
        });
        let (done, printed) = &mut *done.lock().unwrap_or_else(PoisonError::into_inner);
        done[file] = Some(outcome);
        while let Some(Some(Outcome { text, .. })) = done.get(*printed) {
            match &display.terminal {
                _ if text.is_empty() => {}
                Some(terminal) => terminal.suspend(|| print(text)),
                None => print(text),
            }
            *printed += 1;
        }
    };
    std::thread::scope(|scope| {
        let work = || {
            while !stop() {
                let file = next.fetch_add(1, Ordering::Relaxed);
                let Some(name) = names.get(file) else { return };
                one(file, name);
            }
        };
        let workers: Vec<_> = (0..jobs.min(names.len())).map(|_| scope.spawn(work)).collect();
        while workers.iter().any(|worker| !worker.is_finished()) {
            if stop() {
                // Sends only one signal to each: the second one would kill it without a verdict.
                let running = std::mem::take(&mut *running.lock().unwrap_or_else(PoisonError::into_inner));
                running.into_iter().for_each(|pid| {
                    let _ = kill(Pid::from_raw(pid), Signal::SIGTERM);
                });
            }
            std::thread::sleep(POLL);
        }
    });
    let (done, _) = done.into_inner().unwrap_or_else(PoisonError::into_inner);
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

fn run_file(
    file: usize,
    name: &str,
    display: &ProgressDisplay,
    running: &Mutex<BTreeSet<i32>>,
) -> io::Result<Outcome> {
    let part = Part { file, style: Style::stdout() };
    let mut arguments: Vec<_> = std::env::args_os().skip(1).collect();
    // After the subcommand `run`.
    arguments.splice(1..1, ["--part".into(), part.word().into()]);
    let mut command = Command::new(std::env::current_exe()?);
    // The commands that it prints name the program as the user did.
    command.arg0(std::env::args_os().next().unwrap_or_else(|| "harness".into()));
    command.args(arguments).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    child::die_with_us(&mut command);
    // So that Ctrl-C only reaches this process, which forwards it.
    command.process_group(0);
    let bar = display.line(name);
    let mut child = command.spawn()?;
    let pid = child.id().cast_signed();
    running.lock().unwrap_or_else(PoisonError::into_inner).insert(pid);
    let (stdout, stderr) = (child.stdout.take(), child.stderr.take());
    let mut text = Vec::new();
    std::thread::scope(|scope| {
        scope.spawn(|| {
            for line in
                stderr.into_iter().flat_map(|stderr| BufReader::new(stderr).lines()).map_while(Result::ok)
            {
                display.show(name, bar.as_ref(), &line);
            }
        });
        stdout.map_or(Ok(0), |mut stdout| stdout.read_to_end(&mut text))
    })?;
    // After the wait, the pid may belong to another process.
    running.lock().unwrap_or_else(PoisonError::into_inner).remove(&pid);
    let status = child.wait()?;
    if let Some(bar) = bar {
        bar.finish_and_clear();
    }
    let output = String::from_utf8_lossy(&text);
    let (text, row) = output.rsplit_once(BEFORE_ROW).unwrap_or((&output, ""));
    Ok(Outcome {
        text: text.to_owned(),
        row: serde_json::from_str(row).map_err(|_| format!("it ended without a report ({status})")),
        code: status.code().and_then(|code| u8::try_from(code).ok()).unwrap_or(EXIT_BROKEN),
    })
}
