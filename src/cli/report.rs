//! `harness report RESULT`: prints the results of a finished run in other formats, and makes the page of any history.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;

use super::EXIT_VALID;
use super::check::input::{Input, history_file};
use super::check::{self, FileResults, MAX_ERROR};
use super::exit::{Exit, failed, usage};
use super::run::{print_exactly, typed};
use config::units;
use histories::history::{History, reader};
use output::OwnFiles;
use reports::page::{self, Imported, RunFiles};
use reports::results::{ReadError, Results, Versions};
use reports::style::{Style, clean, one_line};
use reports::{junit, markdown, table};
use run::folder::{self, HISTORY, RESULTS};

/// Show a run or a history as text, a page, pictures or JUnit XML
#[derive(Args, Clone, Debug)]
#[command(after_help = "\
A history is judged as `harness check` judges it, with the same options. With one of these, a run's history is judged again too.

The exit code says whether the report could be made, not what the verdict is.")]
pub struct ReportArgs {
    /// A run's folder or its results.json, or a history in any format that `harness check` reads
    #[arg(value_name = "RESULT", required_unless_present = "check")]
    result: Option<PathBuf>,
    /// Print Markdown, for a pull request or a lab report
    #[arg(long, group = "form")]
    markdown: bool,
    /// Print JUnit XML, as in junit.xml
    #[arg(long, group = "form")]
    junit: bool,
    /// Print the HTML page, as in report.html
    #[arg(long, group = "form")]
    html: bool,
    /// Write pictures for a paper or a lab report: each violation's space-time diagram, latency, rate, staleness and
    /// convergence over time, as SVG files into DIR [default: pictures/ in the run's folder]
    #[arg(long, group = "form", value_name = "DIR", num_args = 0..=1, require_equals = true)]
    svg: Option<Option<PathBuf>>,
    /// Print a diagram of the run's messages and requests, as SVG
    #[arg(long, group = "form")]
    messages: bool,
    /// Where the diagram of messages begins, as time since the start of the run [default: 0s]
    #[arg(long, value_name = "TIME", value_parser = units::duration)]
    from: Option<Duration>,
    /// Where the diagram of messages ends [default: the end of the run]
    #[arg(long, value_name = "TIME", value_parser = units::duration)]
    to: Option<Duration>,
    #[command(flatten, next_help_heading = "Options of `harness check`")]
    options: check::Args,
}

/// A run, as far as its files exist.
struct LoadedRun {
    results: Results,
    /// The folder of its other files.
    folder: PathBuf,
    /// Its record, if it was read already.
    record: Option<History>,
}

/// Why there is no report: the exit code, and a sentence.
type Refusal = (u8, String);

/// Runs `harness report`. The exit code says whether the report could be made, not the run's verdict.
pub fn main(args: &ReportArgs) -> Exit {
    let in_one_line = |(code, why): Refusal| (code, clean(&one_line(&why.replace('\n', "; "), MAX_ERROR)));
    report(args).map(|()| EXIT_VALID).map_err(in_one_line)
}

fn report(args: &ReportArgs) -> Result<(), Refusal> {
    let (options, files) = args.options.with_files_apart(args.result.as_slice()).map_err(usage)?;
    let [path] = &files[..] else {
        return Err(usage("expected one run or history: `harness report [OPTIONS] RESULT`"));
    };
    if !args.messages && args.from.or(args.to).is_some() {
        return Err(usage("--from and --to are for the diagram of messages: add --messages"));
    }
    if args.to.is_some_and(|to| to <= args.from.unwrap_or_default()) {
        return Err(usage("--to must be later than --from"));
    }
    if !options.asks_anew()
        && let Some(run) = stored(path).map_err(usage)?
    {
        return show_run(args, run);
    }
    let input = Input::open(path).map_err(usage)?;
    let folder = input.name().parent().map(Path::to_owned).unwrap_or_default();
    let mut judged = check::judge(&options, &input).map_err(usage)?;
    match judged.run.take() {
        None => show_history(args, (&options, &input), judged, &folder),
        Some(_) if !judged.found.is_empty() => Err(usage(format!(
            "{}: a report has either the checks of a run or those of its operations alone; `harness check` shows both",
            input.name().display()
        ))),
        Some((record, results)) => {
            let mut results = completed(results, &record, &input);
            if options.asks_anew() {
                results.rerun = typed();
            }
            show_run(args, LoadedRun { results, folder, record: Some(record) })
        }
    }
}

/// The results that `path` names. `None`: it may name a history, which must be judged.
fn stored(path: &Path) -> Result<Option<LoadedRun>, String> {
    let has_ending = |ending: &str| path.extension().is_some_and(|found| found == ending);
    let file = match path.is_dir() {
        true if path.join(RESULTS).is_file() => path.join(RESULTS),
        true => match history_file(path).map(|history| history.with_file_name(RESULTS)) {
            Ok(beside) if beside.is_file() => beside,
            Ok(_) => return Ok(None),
            Err(_) => path.join(RESULTS),
        },
        false if !path.is_file() || has_ending("jsonl") => return Ok(None),
        false if has_ending("toml") => {
            return Err(format!(
                "{}: is a workload, without results; run it with `harness run`. Expected a run's folder, its results.json or a \
                 history",
                path.display()
            ));
        }
        false => path.to_owned(),
    };
    let folder = file.parent().map(Path::to_owned).unwrap_or_default();
    match Results::read(&file) {
        Ok(results) => Ok(Some(LoadedRun { results, folder, record: None })),
        Err(ReadError::Io { .. } | ReadError::Content { .. }) if !file.ends_with(RESULTS) => Ok(None),
        Err(error) => Err(error.to_string()),
    }
}

fn show_run(args: &ReportArgs, LoadedRun { results, folder, mut record }: LoadedRun) -> Result<(), Refusal> {
    if !args.html && !args.messages && args.svg.is_none() {
        print_exactly(&match (args.markdown, args.junit) {
            (true, _) => markdown::render(&results),
            (_, true) => junit::render(&results),
            _ => table::render(&results, &Style::stdout(), args.options.verbose),
        });
        return Ok(());
    }
    if record.is_none() {
        // Without the history, a page only lacks its timeline.
        match reader::read(&folder.join(HISTORY)) {
            Ok(read) => record = Some(read),
            Err(error) if args.messages => return Err(usage(error)),
            Err(error) => eprintln!("warning: no timeline: {error}"),
        }
    }
    draw(args, &results, &RunFiles::read(&folder, &results, record.as_ref()), &folder)
}

/// Shows a history that was judged by its operations alone.
fn show_history(
    args: &ReportArgs,
    (options, input): (&check::Args, &Input),
    judged: FileResults,
    folder: &Path,
) -> Result<(), Refusal> {
    let name = input.name().display().to_string();
    if args.markdown || args.junit || args.messages {
        return Err(usage(format!(
            "{name}: this history is judged by its operations alone, and --markdown, --junit and --messages need a run; it has \
             --html, --svg and `harness check --json`"
        )));
    }
    if !args.html && args.svg.is_none() {
        print_exactly(&judged.into_text());
        return Ok(());
    }
    let calls = judged.calls.map_or_else(|| check::calls(options, input), Ok).map_err(usage)?;
    let mut imported = Imported::new(name, judged.verdict, &judged.found, &calls);
    imported.results.command = Some(typed());
    imported.results.versions = Versions::here();
    draw(args, &imported.results, &imported.files(), folder)
}

/// Adds what the history of a run tells besides its checks, for runs that were killed and have no results.json.
fn completed(mut results: Results, record: &History, input: &Input) -> Results {
    let name = input.name().display().to_string();
    // It has been read before. If that fails now, only the name and the seed are missing.
    let (workload, seed) = input.read().map(folder::named).unwrap_or_default();
    let ends_ns = record.ops.iter().map(|op| op.returned_ns().unwrap_or(op.invoked_ns));
    results.workload = workload.unwrap_or_else(|| name.clone());
    results.seed = seed.unwrap_or(0);
    results.duration_ms = ends_ns.max().unwrap_or(0) / 1_000_000;
    results.rerun = format!("harness check {}", shell_words::quote(&name));
    let missing = if results.failures.is_empty() { "and failures of the harness are" } else { "is" };
    results.notes.push(format!("made from {name} only: the command {missing} missing"));
    results.versions = Versions::here();
    results
}

/// Prints the page or the diagram of messages, or writes the pictures.
fn draw(args: &ReportArgs, results: &Results, files: &RunFiles<'_>, folder: &Path) -> Result<(), Refusal> {
    match &args.svg {
        Some(into) => {
            let into = into.clone().unwrap_or_else(|| folder.join("pictures"));
            write_pictures(page::pictures(results, files), &into).map_err(failed)?;
        }
        None if args.messages => {
            let window = args.from.unwrap_or_default()..args.to.unwrap_or(Duration::MAX);
            print_exactly(&page::messages_picture(results, files, window));
        }
        None => print_exactly(&page::render(results, files)),
    }
    Ok(())
}

/// Writes the pictures and prints their paths.
fn write_pictures(pictures: Vec<(String, String)>, into: &Path) -> std::io::Result<()> {
    if pictures.is_empty() {
        eprintln!("note: there is no violation to draw; --html shows all operations");
        return Ok(());
    }
    std::fs::create_dir_all(into).map_err(output::file::at(into))?;
    let mut files = OwnFiles::of(into);
    for (name, svg) in pictures {
        let path = files.write_beside(Path::new(&format!("{name}.svg")), &svg)?;
        super::run::print(&path.display().to_string());
    }
    Ok(())
}
