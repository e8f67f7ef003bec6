//! `harness report RESULT`: prints the results of a finished run in other formats.

use std::io::BufRead as _;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use clap::Args;
use serde_json::Value as Json;

use super::check::recorded;
use super::{EXIT_BROKEN, EXIT_USAGE, EXIT_VALID};
use crate::check::Run;
use crate::history::import;
use crate::loads::RunRecord;
use crate::output::{OwnFiles, disk};
use crate::report::page::{self, RunFiles};
use crate::report::results::{Results, Versions};
use crate::report::style::Style;
use crate::report::{RunFacts, junit, markdown, table};

/// Show the results of a finished run: as tables, Markdown, JUnit XML, an HTML page or pictures
#[derive(Args, Clone, Debug)]
pub struct ReportArgs {
    /// A run's folder, its results.json, or only a history.jsonl, which is then checked again
    #[arg(value_name = "RESULT")]
    result: PathBuf,
    /// Print Markdown, for a pull request or a lab report
    #[arg(long, conflicts_with_all = ["junit", "html", "svg"])]
    markdown: bool,
    /// Print JUnit XML, as in junit.xml
    #[arg(long, conflicts_with_all = ["html", "svg"])]
    junit: bool,
    /// Print the HTML page, as in report.html
    #[arg(long, conflicts_with = "svg")]
    html: bool,
    /// Write pictures for a paper or a lab report: each violation's space-time diagram, latency, rate, staleness and
    /// convergence over time, as SVG files into DIR [default: pictures/ in the run's folder]
    #[arg(long, value_name = "DIR", num_args = 0..=1, require_equals = true)]
    svg: Option<Option<PathBuf>>,
    /// Show all details, not only what fits on a screen
    #[arg(long, short)]
    verbose: bool,
}

/// A run, as far as its files exist.
struct LoadedRun {
    results: Results,
    /// The folder of its other files.
    folder: PathBuf,
    /// Its record, if it was read already.
    record: Option<RunRecord>,
}

/// Runs `harness report`. The exit code says whether the report could be made, not the run's verdict.
pub fn main(args: &ReportArgs) -> ExitCode {
    let mut found = match load(&args.result) {
        Ok(found) => found,
        Err(error) => {
            eprintln!("error: {error}");
            return ExitCode::from(EXIT_USAGE);
        }
    };
    if args.html || args.svg.is_some() {
        found.read_history();
    }
    if let Some(into) = &args.svg {
        let into = into.clone().unwrap_or_else(|| found.folder.join("pictures"));
        return match draw(&found, &into) {
            Ok(()) => ExitCode::from(EXIT_VALID),
            Err(error) => {
                eprintln!("error: {error}");
                ExitCode::from(if disk::is_full(&error) { EXIT_BROKEN } else { EXIT_USAGE })
            }
        };
    }
    let results = &found.results;
    let text = if args.markdown {
        markdown::render(results)
    } else if args.junit {
        junit::render(results)
    } else if args.html {
        page::render(results, &found.files())
    } else {
        table::render(results, &Style::stdout(), args.verbose)
    };
    super::run::print_exactly(&text);
    ExitCode::from(EXIT_VALID)
}

impl LoadedRun {
    /// Reads the history. If that fails, the page only lacks its timeline, so it is a warning.
    fn read_history(&mut self) {
        if self.record.is_some() {
            return;
        }
        match RunRecord::read(&self.folder.join("history.jsonl")) {
            Ok(record) => self.record = Some(record),
            Err(error) => eprintln!("warning: no timeline: {error}"),
        }
    }

    fn files(&self) -> RunFiles<'_> {
        RunFiles::read(&self.folder, &self.results, self.record.as_ref())
    }
}

fn load(path: &Path) -> Result<LoadedRun, String> {
    let inside = |name: &str| path.join(name).is_file();
    if path.is_dir() && (inside("results.json") || !inside("history.jsonl")) {
        return of_results(path, path.to_owned());
    }
    let file = if path.is_dir() { path.join("history.jsonl") } else { path.to_owned() };
    let folder = file.parent().map(Path::to_owned).unwrap_or_default();
    let (format, ours) = import::sniff_file(&file).map_err(|error| error.to_string())?;
    if ours {
        return of_history(&file, folder);
    }
    let ends_in = |end: &str| file.extension().is_some_and(|found| found == end);
    if ends_in("toml") {
        return Err(format!(
            "{}: is a workload, without results; run it with `harness run`. Expected a run's folder, its results.json or a \
             history.jsonl",
            file.display()
        ));
    }
    let results = of_results(&file, folder);
    match (format, &results) {
        // A results.json looks like a JSON history at first, so the format matters only if it cannot be read as
        // results.
        (Some(format), Err(_)) if !ends_in("json") => Err(format!(
            "{}: a history in the format {format}, which has no nodes, faults or versions to report; check it with \
             `harness check {}`",
            file.display(),
            shell_words::quote(&file.to_string_lossy())
        )),
        _ => results,
    }
}

fn of_results(path: &Path, folder: PathBuf) -> Result<LoadedRun, String> {
    let results = Results::read(path).map_err(|error| error.to_string())?;
    Ok(LoadedRun { results, folder, record: None })
}

/// Checks a history again, for runs that were killed and have no results.json.
fn of_history(file: &Path, folder: PathBuf) -> Result<LoadedRun, String> {
    let mut record = RunRecord::read(file).map_err(|error| error.to_string())?;
    let run = Run::prepared(&mut record);
    let checked = recorded::checks_of(&run);
    let (workload, seed) = named(file);
    let last_ns = run.history.ops.iter().map(|op| op.returned_ns.unwrap_or(op.invoked_ns)).max().unwrap_or(0);
    let facts = RunFacts {
        workload: workload.unwrap_or_else(|| file.display().to_string()),
        seed,
        duration_ms: last_ns / 1_000_000,
        rerun: format!("harness check {}", shell_words::quote(&file.to_string_lossy())),
        notes: vec![format!(
            "made from {} only: the command and failures of the harness are missing",
            file.display()
        )],
        versions: Versions::here(env!("HARNESS_COMMIT")),
        ..RunFacts::default()
    };
    let results = Results::build(&run, checked, facts);
    Ok(LoadedRun { results, folder, record: Some(record) })
}

/// The workload's name and the seed, from the first event.
fn named(file: &Path) -> (Option<String>, u64) {
    let mut line = String::new();
    let opened = std::fs::File::open(file);
    if opened.and_then(|file| std::io::BufReader::new(file).read_line(&mut line)).is_err() {
        return (None, 0);
    }
    let event: Json = serde_json::from_str(&line).unwrap_or_default();
    let value = &event["value"];
    (value["workload"].as_str().map(str::to_owned), value["seed"].as_u64().unwrap_or(0))
}

/// Writes the pictures and prints their paths.
fn draw(found: &LoadedRun, into: &Path) -> std::io::Result<()> {
    std::fs::create_dir_all(into).map_err(crate::output::file::at(into))?;
    let mut files = OwnFiles::of(into);
    for (name, svg) in page::pictures(&found.results, &found.files()) {
        let path = files.write_beside(Path::new(&format!("{name}.svg")), &svg)?;
        super::run::print(&path.display().to_string());
    }
    Ok(())
}
