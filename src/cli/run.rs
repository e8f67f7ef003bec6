//! `harness run`: runs workloads, checks the histories and reports.

use std::ffi::OsString;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::{Args, ValueEnum};

use super::names::{self, Notes};
use super::overrides::{OverrideArgs, flags, show_errors};
use super::side_by_side::{self, Part};
use super::{EXIT_BROKEN, EXIT_INTERRUPTED, EXIT_INVALID, EXIT_USAGE, EXIT_VALID};
use crate::grade::own_network;
use crate::machine;
use crate::report::github;
use crate::report::matrix::{CellFiguresBuilder, MatrixAxis, MatrixCell, MatrixSummary};
use crate::report::overview::{self, WorkloadRow};
use crate::report::progress::ProgressMode;
use crate::report::repeat::{RepeatSummary, rank};
use crate::report::results::Results;
use crate::report::style::{Paint, Style};
use crate::report::table;
use crate::run::engine::{self, Finished};
use crate::run::interrupt::Interrupt;
use crate::run::options::Options;
use crate::sandbox::{self, Isolation};
use crate::workload::{Axis, Cells, Overrides, Workload};

/// The default folder for results.
pub(super) const DEFAULT_RESULTS: &str = "results";

/// Run workloads: start the nodes, inject faults, check the history
#[derive(Args, Clone, Debug)]
pub struct RunArgs {
    /// Workloads: files, or names from `harness list`, such as outage, lab2/outage or lab2 (all of that folder)
    #[arg(required = true, value_name = "FILE")]
    pub files: Vec<PathBuf>,
    #[command(flatten)]
    pub overrides: OverrideArgs,
    /// How often to run each file, with consecutive seeds
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub repeat: u32,
    /// The number of files to run in parallel [default: 2 for each CPU]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=256))]
    pub jobs: Option<u16>,
    #[arg(long, hide = true, value_parser = side_by_side::part)]
    pub part: Option<Part>,
    /// The folder for results
    #[arg(long, value_name = "DIR", default_value = DEFAULT_RESULTS)]
    pub results: PathBuf,
    /// Print results.json on standard output instead of tables
    #[arg(long)]
    pub json: bool,
    /// No progress, no tables: only the exit code, and errors
    #[arg(long, short)]
    pub quiet: bool,
    /// Show everything that was found, not only what fits on a screen
    #[arg(long, short, conflicts_with = "quiet")]
    pub verbose: bool,
    /// Isolate nodes from other files, processes and networks: none; auto, as far as this system supports it; full,
    /// the same with a warning about what is missing, but never as root
    #[arg(long, value_enum, value_name = "MODE", default_value_t = IsolationMode::None)]
    pub isolation: IsolationMode,
    /// End with exit code 4 if full isolation is not supported
    #[arg(long)]
    pub require_isolation: bool,
    /// With isolation: a folder that appears empty to nodes
    #[arg(long, value_name = "DIR")]
    pub hide: Vec<PathBuf>,
    /// Stop after the first run that is not valid
    #[arg(long)]
    pub fail_fast: bool,
}

/// How far nodes are isolated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum IsolationMode {
    /// Not at all.
    #[default]
    None,
    /// As far as this system supports it.
    Auto,
    /// The same, with a warning about what is missing, but not if nodes would be root of this machine.
    Full,
    /// Fully, or the run fails: as `--require-isolation`.
    #[value(hide = true)]
    Required,
}

/// Runs `harness run`: validates all files, then runs them.
pub fn main(args: &RunArgs) -> ExitCode {
    let files = names::workloads(&args.files, Notes::unless(args.quiet || args.part.is_some()));
    let mut files = files.as_slice();
    if let Some(part) = args.part {
        part.begin();
        files = files.get(part.file..=part.file).unwrap_or_default();
    }
    let mut workloads = Vec::new();
    let mut has_errors = false;
    for file in files {
        match Workload::load_cells(file, &args.overrides.overrides()) {
            Ok(workload) => workloads.push(workload),
            Err(errors) => {
                show_errors(&errors);
                has_errors = true;
            }
        }
    }
    if has_errors {
        return ExitCode::from(EXIT_USAGE);
    }
    // Workloads with the same fixed ports cannot run in parallel, unless each run has its own network.
    let share_ports = || {
        let clusters = workloads.iter().flat_map(|cells| &cells.list).map(|(_, workload)| &workload.cluster);
        let fixed: Vec<_> = clusters.filter(|cluster| cluster.port.is_some_and(|port| port != 0)).collect();
        fixed.iter().any(|cluster| cluster.host_network)
            || !fixed.is_empty() && !own_network::is_available().unwrap_or(false)
    };
    let jobs = match args.jobs {
        Some(jobs) => usize::from(jobs),
        None if workloads.len() > 1 && share_ports() => 1,
        None => side_by_side::default_jobs(),
    };
    let mut rows: Vec<WorkloadRow> = workloads.iter().map(|cells| planned(args, cells)).collect();
    // `fail_fast` needs sequential runs.
    if workloads.len() > 1 && jobs > 1 && !args.fail_fast {
        return run_side_by_side(args, rows, jobs);
    }
    // Must happen before a second thread is started. If private networks are not permitted, the run reports that.
    if !workloads.iter().flat_map(|cells| &cells.list).any(|(_, workload)| workload.cluster.host_network) {
        let _ = machine::prepare();
    }
    let isolation = match isolate(args) {
        Ok(isolation) => isolation,
        Err(why) => {
            eprintln!("error: {why}");
            return ExitCode::from(EXIT_BROKEN);
        }
    };
    let interrupt = match Interrupt::install() {
        Ok(interrupt) => interrupt,
        Err(error) => {
            eprintln!("error: cannot listen for signals: {error}");
            return ExitCode::from(EXIT_BROKEN);
        }
    };
    let mut worst = EXIT_VALID;
    for (workload, row) in workloads.iter().zip(&mut rows) {
        let code = run_file(args, workload, (&interrupt, isolation.as_ref()), row);
        worst = worse(worst, code);
        if interrupt.asked() || (args.fail_fast && code != EXIT_VALID) {
            break;
        }
    }
    conclude(args, &rows, worst)
}

/// The row of a workload before its first run.
fn planned(args: &RunArgs, cells: &Cells) -> WorkloadRow {
    let name = cells.list.first().map_or("", |(_, workload)| &workload.name);
    WorkloadRow::new(name, cells.list.len() as u64 * u64::from(args.repeat))
}

/// Ends the output of several workloads with one verdict for all, and returns the exit code.
fn conclude(args: &RunArgs, rows: &[WorkloadRow], worst: u8) -> ExitCode {
    // An interrupt between two runs leaves only valid ones behind, which say nothing about the rest.
    let is_cut_short = worst == EXIT_VALID && !rows.iter().all(WorkloadRow::is_complete);
    let code = if is_cut_short { EXIT_INTERRUPTED } else { worst };
    if args.part.is_some() {
        rows.iter().for_each(side_by_side::hand_over);
    } else if rows.len() > 1 && !args.json && !args.quiet {
        print(&overview::render(rows, code, &Style::stdout()));
    }
    ExitCode::from(code)
}

fn run_side_by_side(args: &RunArgs, mut rows: Vec<WorkloadRow>, jobs: usize) -> ExitCode {
    match Interrupt::install() {
        Ok(interrupt) => {
            let worst = side_by_side::run(&mut rows, jobs, &|| interrupt.asked());
            conclude(args, &rows, worst)
        }
        Err(error) => {
            eprintln!("error: cannot listen for signals: {error}");
            ExitCode::from(EXIT_BROKEN)
        }
    }
}

/// Moves this process to its own network, and tests which isolation is supported; `None` if it was not requested.
fn isolate(args: &RunArgs) -> Result<Option<Isolation>, String> {
    let required = args.require_isolation || args.isolation == IsolationMode::Required;
    if !required && args.isolation == IsolationMode::None {
        return Ok(None);
    }
    let entered = sandbox::run_network::enter();
    let mut isolation = sandbox::probe().map_err(|error| error.to_string())?;
    if let (false, Err(error)) = (isolation.network, entered) {
        let why = format!("no private network can be created: {error}");
        if !sandbox::is_refusal(&error) {
            return Err(why);
        }
        isolation.parts.insert("net".to_owned(), format!("not: {why}"));
    }
    let missing = isolation.missing();
    if required && !(isolation.is_full() && isolation.network) {
        let missing = missing.join("; ");
        return Err(format!(
            "--require-isolation: nodes cannot be isolated from other files, processes and networks: {missing}"
        ));
    }
    if isolation.root && args.isolation == IsolationMode::Full {
        return Err(format!("nodes would be root of this machine: {}", isolation.missing_namespaces()));
    }
    if args.isolation == IsolationMode::Full && !args.quiet {
        missing.iter().for_each(|line| eprintln!("warning: isolation: {line}"));
    }
    Ok(Some(isolation))
}

/// The exit code for two runs: a proven violation outranks an unknown verdict.
pub(super) fn worse(one: u8, other: u8) -> u8 {
    if rank(other) > rank(one) { other } else { one }
}

/// All repeats of one file, in each cell of its matrix.
fn run_file(
    args: &RunArgs,
    cells: &Cells,
    (interrupt, isolation): (&Interrupt, Option<&Isolation>),
    row: &mut WorkloadRow,
) -> u8 {
    if !cells.axes.is_empty() {
        return run_matrix(args, cells, (interrupt, isolation), row);
    }
    let mut worst = EXIT_VALID;
    for (cell, workload) in &cells.list {
        let (summary, code) =
            run_cell(args, cell, workload, (interrupt, isolation), row, &mut |finished| show(args, finished));
        worst = worse(worst, code);
        if args.repeat > 1 && !args.quiet {
            print(&if args.json { summary.to_json() } else { summary.render(&Style::stdout()) });
        }
    }
    worst
}

/// Runs one cell after the other. The matrix is written after each, so that an interrupted run has partial results.
fn run_matrix(
    args: &RunArgs,
    cells: &Cells,
    (interrupt, isolation): (&Interrupt, Option<&Isolation>),
    row: &mut WorkloadRow,
) -> u8 {
    let Some((_, first)) = cells.list.first() else { return EXIT_VALID };
    let axis = |axis: &Axis| MatrixAxis { name: axis.name.clone(), values: axis.values.clone() };
    let mut matrix = MatrixSummary::new(&first.name, cells.axes.iter().map(axis).collect());
    let path = args.results.join(&first.name).join("matrix.json");
    let mut worst = EXIT_VALID;
    for (at, (cell, workload)) in cells.list.iter().enumerate() {
        if !args.quiet {
            eprintln!("cell {} of {}: {}", at + 1, cells.list.len(), named(cell));
        }
        let mut figures = CellFiguresBuilder::default();
        let (summary, code) = run_cell(args, cell, workload, (interrupt, isolation), row, &mut |finished| {
            figures.push(&finished.results);
            if !args.json && !args.quiet {
                print(&one_line(cell, &finished.results));
            }
        });
        worst = worse(worst, code);
        if !summary.runs.is_empty() {
            let cell = cell.iter().cloned().collect();
            matrix.push(MatrixCell::new(cell, summary, figures.figures()));
            if let Err(error) = matrix.write(&path) {
                eprintln!("error: {}: {error}", path.display());
                row.fail(&format!("{}: {error}", path.display()));
                worst = worse(worst, EXIT_BROKEN);
            }
        }
        if interrupt.asked() || (args.fail_fast && code != EXIT_VALID) {
            break;
        }
    }
    if args.json {
        print(&matrix.to_json());
    } else if !args.quiet {
        print(&format!("\n{}", matrix.render(&Style::stdout())));
    }
    worst
}

/// `W=1 R=2`
fn named(cell: &[(String, String)]) -> String {
    let pairs: Vec<String> = cell.iter().map(|(name, value)| format!("{name}={value}")).collect();
    pairs.join(" ")
}

/// The result of one run of a matrix: `W=1 R=2 seed 7: invalid (quorum is violated)`.
fn one_line(cell: &[(String, String)], results: &Results) -> String {
    let style = Style::stdout();
    let why = results.why.first().map(|why| format!(" ({why})")).unwrap_or_default();
    let verdict = results.verdict.name();
    let line = format!("{} seed {}: {verdict}{why}", named(cell), results.seed);
    style.paint(Paint::of(results.verdict), &style.wrap(&line, 2))
}

/// Runs all repeats of one cell, adds them to `row`, and calls `each` after each run. Returns their summary and the
/// exit code.
fn run_cell(
    args: &RunArgs,
    cell: &[(String, String)],
    first: &Workload,
    (interrupt, isolation): (&Interrupt, Option<&Isolation>),
    row: &mut WorkloadRow,
    each: &mut dyn FnMut(&Finished),
) -> (RepeatSummary, u8) {
    let mut summary = RepeatSummary::new(&first.name);
    let mut worst = EXIT_VALID;
    let mut again: Option<Workload> = None;
    for repeat in 0..args.repeat {
        if repeat > 0 {
            // Operations and faults depend on the seed, so the file is loaded again.
            let seed = first.seed.wrapping_add(u64::from(repeat)) & (i64::MAX as u64);
            let overrides = Overrides { seed: Some(seed), cell: cell.to_vec(), ..args.overrides.overrides() };
            match Workload::load(&first.file, &overrides) {
                Ok(workload) => again = Some(workload),
                Err(errors) => {
                    show_errors(&errors);
                    row.push_error("the workload file could not be loaded again", EXIT_USAGE);
                    return (summary, EXIT_USAGE);
                }
            }
        }
        let workload = again.as_ref().unwrap_or(first);
        let options = Options {
            results: args.results.clone(),
            progress: ProgressMode::choose(args.quiet),
            interrupt: interrupt.clone(),
            rerun: rerun(args, cell, workload),
            cell: cell.to_vec(),
            isolation: isolation.cloned(),
            hidden: args.hide.clone(),
        };
        let code = match engine::run(workload, &options) {
            Ok(finished) => {
                summary.push(&finished.results);
                row.push(&finished.results, exit_code(&finished));
                each(&finished);
                report_to_github(&finished.results, |name| std::env::var_os(name));
                exit_code(&finished)
            }
            Err(error) => {
                eprintln!("error: {error}");
                row.push_error(&error.to_string(), EXIT_BROKEN);
                EXIT_BROKEN
            }
        };
        worst = worse(worst, code);
        if interrupt.asked() || (args.fail_fast && code != EXIT_VALID) {
            break;
        }
    }
    (summary, worst)
}

/// Writes annotations and a summary if this runs in GitHub Actions. Annotations go to stderr, which the runner reads
/// too, because stdout may be JSON.
fn report_to_github(results: &Results, var: impl Fn(&str) -> Option<OsString>) {
    if var("GITHUB_ACTIONS").is_none_or(|value| value != "true") {
        return;
    }
    eprint!("{}", github::annotations(results));
    if let Some(path) = var("GITHUB_STEP_SUMMARY").filter(|path| !path.is_empty()).map(PathBuf::from)
        && let Err(error) = github::append_summary(results, &path)
    {
        // Not a reason to change the verdict.
        eprintln!("warning: no step summary: {}: {error}", path.display());
    }
}

fn exit_code(finished: &Finished) -> u8 {
    let code = finished.results.exit_code;
    if finished.interrupted && code != EXIT_INVALID { EXIT_INTERRUPTED } else { code }
}

fn show(args: &RunArgs, finished: &Finished) {
    let results: &Results = &finished.results;
    if args.json {
        // With --repeat only the summary is printed; each run's results are in its folder.
        if args.repeat == 1 {
            print(&results.to_json());
        }
    } else if !args.quiet {
        print(&table::render(results, &Style::stdout(), args.verbose));
    }
}

/// Prints `text`, and ignores errors: the reader may have closed the pipe (`| head`).
pub(super) fn print(text: &str) {
    let mut out = std::io::stdout().lock();
    let _ = out.write_all(text.as_bytes());
    if !text.ends_with('\n') {
        let _ = out.write_all(b"\n");
    }
    let _ = out.flush();
}

/// The command that repeats `workload` with the same seed.
fn rerun(args: &RunArgs, cell: &[(String, String)], workload: &Workload) -> String {
    let mut words = vec!["run".to_owned(), workload.file.display().to_string()];
    let mut overrides = args.overrides.overrides();
    overrides.vars.extend(cell.iter().map(|(name, value)| format!("{name}={value}")));
    words.extend(flags(&overrides));
    if args.results != Path::new(DEFAULT_RESULTS) {
        words.extend(["--results".to_owned(), args.results.display().to_string()]);
    }
    words.extend(["--seed".to_owned(), workload.seed.to_string()]);
    command(words)
}

/// The command line for the harness with `words`, using the same program name as this process.
pub(super) fn command(words: Vec<String>) -> String {
    let called = std::env::args().next().unwrap_or_else(|| "harness".to_owned());
    // Set by `cargo run`.
    let by_cargo = std::env::var_os("CARGO").is_some();
    format!("{} {}", program(&called, by_cargo), shell_words::join(words))
}

/// The shell command that started the harness.
fn program(called: &str, by_cargo: bool) -> String {
    let profile = Path::new(called).parent().and_then(Path::file_name);
    match profile.filter(|_| by_cargo).and_then(|profile| profile.to_str()) {
        Some("release") => "cargo run --release --".to_owned(),
        Some("debug") => "cargo run --".to_owned(),
        _ => shell_words::quote(called).into_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_program_name_is_preserved() {
        assert_eq!(program("target/release/harness", true), "cargo run --release --");
        assert_eq!(program("target/debug/harness", true), "cargo run --");
        assert_eq!(program("./target/release/harness", false), "./target/release/harness");
        assert_eq!(program("harness", true), "harness");
        assert_eq!(program("/opt/my tools/harness", false), "'/opt/my tools/harness'");
    }
}
