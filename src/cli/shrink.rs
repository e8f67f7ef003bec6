//! `harness shrink`: reruns a failed run with less, and writes the smallest workload that still fails.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::Args;

use super::exit::{Exit, broken, refused};
use super::isolation::IsolationArgs;
use super::overrides::show_errors;
use super::run::{DEFAULT_RESULTS, command, print};
use super::{EXIT_INTERRUPTED, EXIT_UNKNOWN, EXIT_VALID};
use config::built_in::program_instead_of;
use config::{list, units};
use output::file::{self, folder_of};
use reports::assertions::quoted;
use reports::document::{Doc, code, gap, line, painted, paragraph, paragraphs, title};
use reports::progress::ProgressMode;
use reports::results::{Results, json_text};
use reports::style::{Paint, Style, clean};
use run::interrupt::Interrupt;
use runner::progress::Board;
use search::kind::ViolationKind;
use search::saved::SavedWorkload;
use search::shrink::{Failure, Shrunk, shrink};
use search::trial::{Clock, Trials};
use search::{paths, source};
use workload::Overrides;

/// The most faults that are listed one by one.
const LISTED: usize = 10;

/// Run a failed run again with less, to find the faults it needs
#[derive(Args, Clone, Debug)]
pub struct ShrinkArgs {
    /// The folder of a run that was invalid, such as results/chaos/latest
    #[arg(value_name = "RESULTS")]
    run: PathBuf,
    /// Where to write the smallest workload that still fails
    #[arg(long, value_name = "FILE", default_value = "small.toml")]
    out: PathBuf,
    /// Replace that file if it exists
    #[arg(long)]
    force: bool,
    /// The time after which the best result so far is kept
    #[arg(long = "for", value_name = "TIME", default_value = "5m", value_parser = time)]
    time: Duration,
    /// The violation that must return, if the run had several: a check, a kind, or CHECK:KIND [default: the most frequent one of the first check]
    #[arg(long, value_name = "NAME")]
    violation: Option<String>,
    /// The number of parallel runs [default: as many as the load of the machine allows]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=256))]
    jobs: Option<u16>,
    /// The node's command, if it is another here than where the run was made
    #[arg(long, value_name = "CMD")]
    node: Option<String>,
    /// Set a variable of the workload
    #[arg(long = "var", value_name = "NAME=VALUE")]
    vars: Vec<String>,
    /// Set any key of the workload: settle.within=5s
    #[arg(long = "set", value_name = "PATH=VALUE")]
    sets: Vec<String>,
    #[command(flatten)]
    isolation: IsolationArgs,
    #[command(flatten)]
    clock: super::simulate::SimulateArgs,
    /// The folder for results; one failed run of the small workload is kept there
    #[arg(long, value_name = "DIR", default_value = DEFAULT_RESULTS)]
    results: PathBuf,
    /// Print shrunk.json on standard output instead of sentences
    #[arg(long)]
    json: bool,
    /// No progress
    #[arg(long, short)]
    quiet: bool,
}

pub(super) fn time(text: &str) -> Result<Duration, String> {
    let time = units::duration(text).map_err(|_| "expected a time such as 90s or 5m")?;
    let is_in_range = (1..=7 * 86_400).contains(&time.as_secs());
    is_in_range.then_some(time).ok_or_else(|| "expected a time from 1s to 7d".to_owned())
}

/// Runs `harness shrink`. Exit codes: 0 if the written workload has failed, 3 if the violation did not return.
pub fn main(args: &ShrinkArgs) -> Exit {
    let deadline = Instant::now() + args.time;
    let (failure, date_s) = load(args).map_err(|why| refused(folder_of(&args.out), why))?;
    perform(args, (&failure, date_s), deadline).map_err(broken)
}

/// The folder of the run that `run` names, which may be one of its files.
pub(super) fn folder_of_run<'p>(run: &'p Path, expected: &str) -> Result<&'p Path, String> {
    let shown = run.display();
    fs::metadata(run).map_err(|error| format!("{shown}: {error}; {expected}"))?;
    let is_of_run = |name: &str| run.ends_with(name);
    let folder = match ["results.json", "history.jsonl", "report.html"].into_iter().any(is_of_run) {
        true => folder_of(run),
        false => run,
    };
    if folder.join("latest").is_dir() {
        return Err(format!(
            "{shown} has several runs; name one, such as {}",
            folder.join("latest").display()
        ));
    }
    Ok(folder)
}

/// Reads the failed run and its simulated date, and makes sure that the result can be written.
fn load(args: &ShrinkArgs) -> Result<(Failure, Option<u64>), String> {
    let shown = args.run.display();
    let expected = "expected the folder of a run that was invalid, such as results/chaos/latest";
    let folder = folder_of_run(&args.run, expected)?;
    let read = |name| fs::read_to_string(folder.join(name));
    let (true, Ok(text)) =
        (folder.join("results.json").exists(), read("directed.toml").or_else(|_| read("workload.toml")))
    else {
        return Err(format!(
            "{shown} cannot be run again: that takes the workload.toml and results.json of a run, and a history or a \
             workload alone is not enough; {expected}"
        ));
    };
    let results = Results::read(folder).map_err(|error| error.to_string())?;
    let kind = chosen(&results, args.violation.as_deref()).map_err(|why| format!("{shown}: {why}"))?;
    let (node, vars, sets) = (args.node.clone(), args.vars.clone(), args.sets.clone());
    let overrides = Overrides { node, vars, sets, ..Overrides::default() };
    let workload = source::of_run(&text, folder, &results, &overrides).map_err(|errors| {
        show_errors(&errors);
        "the workload of that run is not valid here; `--node`, `--var` and `--set` change it".to_owned()
    })?;
    args.isolation.check(&workload).and(args.clock.check(workload.offer())).map_err(|(_, why)| why)?;
    if workload.faults.is_empty() && !results.faults.is_empty() {
        return Err(format!(
            "{shown}: its faults were made by hand; save them as a workload in the lab, and run that"
        ));
    }
    let out = args.out.display();
    if args.out.is_dir() {
        return Err(format!("--out {out} is a folder; expected a file such as small.toml"));
    }
    if args.out.symlink_metadata().is_ok() && !args.force {
        return Err(format!("{out} exists; name another file with --out, or replace it with --force"));
    }
    let beside = folder_of(&args.out);
    let writable = fs::create_dir_all(beside).and_then(|()| tempfile::tempfile_in(beside));
    writable.map_err(|error| format!("--out {out}: {error}"))?;
    let mut workload = source::portable(&workload);
    paths::map_commands(&mut workload.settings, &|name, _| unpack(Path::new(name), beside));
    let includes = source::includes(&source::file_of_run(folder, &results));
    Ok((
        Failure { includes, ..Failure::new(workload, results, kind, Some(folder)) },
        run::simulated::date_s(folder),
    ))
}

/// Writes the built-in client program that stands in for `path` to `folder`, as only built-in workloads find it by themselves.
pub(super) fn unpack(path: &Path, folder: &Path) -> Option<PathBuf> {
    let text = program_instead_of(path)?;
    let copy = std::path::absolute(folder.join(path.file_name()?)).ok()?;
    if file::create(&copy, text).ok()? {
        eprintln!("note: the workload needs the client program {}", copy.display());
    }
    (fs::read_to_string(&copy).ok()? == text).then_some(copy)
}

/// The violation that `name` selects.
fn chosen(results: &Results, name: Option<&str>) -> Result<ViolationKind, String> {
    let all = ViolationKind::all(results);
    if all.is_empty() {
        let verdict = results.verdict.name();
        return Err(format!(
            "the run is {verdict}, and no required check has a violation: there is nothing to shrink"
        ));
    }
    let word = |kind: &ViolationKind| format!("{}:{}", kind.check, kind.kind);
    let fits = |kind: &&ViolationKind| {
        let is_named = |name: &str| [&kind.check, &kind.kind, &word(kind)].contains(&&name.replace(' ', ""));
        name.is_none_or(|name| is_named(name) || kind.assertion.as_deref() == Some(name))
    };
    let fitting: Vec<ViolationKind> = all.iter().filter(fits).cloned().collect();
    ViolationKind::likeliest(&fitting, results).ok_or_else(|| {
        let words: Vec<String> = all
            .iter()
            .map(|kind| {
                kind.assertion.as_deref().map_or_else(|| word(kind), |message| clean(&quoted(message)))
            })
            .collect();
        format!("it has no violation `{}`; expected {}", name.unwrap_or_default(), list(&words, "or"))
    })
}

fn perform(
    args: &ShrinkArgs,
    (failure, date_s): (&Failure, Option<u64>),
    deadline: Instant,
) -> io::Result<u8> {
    let interrupt = Interrupt::install()?;
    let mut trials = Trials::new(&args.results, args.jobs.map(usize::from))?;
    trials.flags = args.isolation.all_flags();
    let clock = Clock::simulated_if(args.clock.simulate);
    trials.date_s = date_s.unwrap_or(trials.date_s);
    if failure.results.isolation.is_some() && !args.isolation.is_asked() {
        trials.flags.push("--isolation=auto".to_owned());
    }
    let board = Board::new(ProgressMode::choose(args.quiet));
    let time = units::show_duration(args.time);
    board
        .say(&clean(&format!("shrinking {} for at most {time}; Ctrl-C keeps the best result", failure.kind)));
    let saved = SavedWorkload { path: &args.out, rerun: rerun(&args.out, &trials.flags_in(clock)) };
    // If the file cannot be written, the last attempt tells why.
    let mut save = |better: &Shrunk| drop(file::replace(&args.out, &better.text(&args.out)));
    let stop = || interrupt.asked() || trials.obstacle().is_some();
    let mut shrunk = shrink(failure, (&trials, clock), deadline, &stop, &board, &mut save);
    let check_obstacle = || trials.obstacle().map_or(Ok(()), |why| Err(io::Error::other(why.to_owned())));
    check_obstacle()?;
    if let Some(why) = &shrunk.problem {
        return Err(io::Error::other(format!("every run was broken: {why}")));
    }
    let written = file::replace(&args.out, &shrunk.text(&args.out));
    let kept =
        shrunk.run.take().map(|run| trials.written(saved.keep(run, &args.results, Some(&shrunk.summary))));
    let kept = kept.transpose().unwrap_or_else(|error| {
        eprintln!("warning: no run of the small workload was kept: {error}");
        None
    });
    print(&if args.json {
        json_text(&shrunk.summary)
    } else {
        let kept =
            kept.as_deref().map(|folder| (folder, args.clock.simulate && trials.fails_again(folder, &stop)));
        document(args, &shrunk, kept, &saved.rerun).terminal(&Style::stdout())
    });
    written.map_err(|error| io::Error::other(format!("{}: {error}", args.out.display())))?;
    check_obstacle()?;
    Ok(match shrunk.summary.returned() {
        _ if interrupt.asked() => EXIT_INTERRUPTED,
        true => EXIT_VALID,
        false => EXIT_UNKNOWN,
    })
}

/// The command that runs the workload in `file`.
pub(super) fn rerun(file: &Path, flags: &[String]) -> String {
    command([&["run".to_owned(), file.display().to_string()], flags].concat())
}

/// `kept`: the folder of a run, and whether a replay has repeated it.
fn document(args: &ShrinkArgs, shrunk: &Shrunk, kept: Option<(&Path, bool)>, rerun: &str) -> Doc {
    let summary = &shrunk.summary;
    let longer = summary
        .is_cut_short
        .then_some("With a longer --for it can try more, and test each fault that is left.");
    let mut out = title(&summary.violation) + paragraphs(summary.remarks()) + paragraphs(longer);
    if summary.returned() {
        out += summary.faults(LISTED);
        if let Some((folder, fails_again)) = kept {
            out += line(format!("One of its runs: {}", folder.join("report.html").display()));
            if args.clock.simulate {
                let replay = command(vec!["replay".to_owned(), folder.display().to_string()]);
                let what = if fails_again {
                    "fails every time"
                } else {
                    "was not repeated by a replay; this says why"
                };
                out += paragraph(format!("That run {what}:")) + code(&replay);
            }
        }
        out += paragraph("Run the small workload:") + code(rerun);
    } else {
        let advice = "The failed run still proves its violation. A rare one needs more time to return";
        out += paragraph(format!("{advice}; {} has the whole schedule.", args.out.display()));
    }
    out + gap() + line(painted(Paint::Strong, summary.sentence()))
}
