//! `harness hunt`: searches schedules for violations, and shrinks what it finds.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;

use super::exit::{Exit, failed, refused, usage};
use super::grade::partition;
use super::isolation::{IsolationArgs, interrupt};
use super::overrides::{OverrideArgs, show_assumed, show_errors};
use super::run::{DEFAULT_RESULTS, print};
use super::shrink::{rerun, time, unpack};
use super::simulate::{self, SimulateArgs};
use super::{EXIT_BROKEN, EXIT_USAGE, names};
use config::units::{self, show_duration};
use reports::progress::ProgressMode;
use reports::results::json_text;
use reports::style::{Style, clean};
use runner::progress::Board;
use search::hunt::{Options, Source, Subject, Time, hunt};
use search::trial::{Clock, Trials};
use search::{paths, source};
use workload::{Workload, title};

/// Try storms and aimed faults until something breaks, and shrink that run
#[derive(Args, Clone, Debug)]
pub struct HuntArgs {
    /// A file, or a name from `harness list`. Its faults say which kinds are tried
    #[arg(value_name = "WORKLOAD")]
    file: PathBuf,
    /// How long to search
    #[arg(long = "for", value_name = "TIME", default_value = "10m", value_parser = time)]
    time: Duration,
    /// How long to shrink each violation at most, also beyond --for; 0s: not at all
    #[arg(long, value_name = "TIME", default_value = "3m", value_parser = time_or_zero)]
    shrink_for: Duration,
    /// The folder for what is found; a hunt that is there is resumed [default: results/hunt-NAME]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Be part K of N of a hunt, for a CI matrix or a Slurm array; each has its own schedules, and its own folder in --out
    #[arg(long, value_name = "K/N", value_parser = partition)]
    partition: Option<(usize, usize)>,
    /// Stop after the first violation
    #[arg(long)]
    fail_fast: bool,
    /// Choose schedules at random as [chaos] does, without aiming
    #[arg(long)]
    random: bool,
    /// The number of parallel runs [default: as many as the load of the machine allows]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=256))]
    jobs: Option<u16>,
    #[command(flatten)]
    overrides: OverrideArgs,
    #[command(flatten)]
    isolation: IsolationArgs,
    /// Only simulate, and end if that is not possible [default: simulate where possible, with an eighth of the time for real runs]
    #[arg(long)]
    simulate: bool,
    /// Only make runs in real time
    #[arg(long, conflicts_with = "simulate")]
    real_time: bool,
    /// Print the summary as JSON
    #[arg(long)]
    json: bool,
    /// No progress
    #[arg(long, short)]
    quiet: bool,
}

fn time_or_zero(text: &str) -> Result<Duration, String> {
    units::duration(text).ok().filter(Duration::is_zero).map_or_else(|| time(text), Ok)
}

/// Runs `harness hunt`. The exit codes are those of `harness run`.
pub fn main(args: &HuntArgs) -> Exit {
    let overrides = args.overrides.overrides();
    let Ok(workload) = Workload::load(&names::workload(&args.file), &overrides).inspect_err(show_errors)
    else {
        return Ok(EXIT_USAGE);
    };
    show_assumed(&workload);
    perform(args, &workload)
}

pub(super) fn refuse_matrix(workload: &Workload) -> Result<(), String> {
    let Some(axis) = workload.matrix.first() else { return Ok(()) };
    Err(format!(
        "the workload has a [matrix]; choose one cell, as with --var {}={}",
        axis.name, axis.values[0]
    ))
}

/// The programs that a built-in workload needs are written to `out`.
pub(super) fn subject(workload: &Workload, out: &Path) -> Subject {
    let mut base = source::portable(workload);
    paths::map_commands(&mut base.settings, &|name, _| unpack(Path::new(name), out));
    Subject::of(workload, base)
}

/// The folder of a search by `command`, or of one part of it.
pub(super) fn folder(
    command: &str,
    workload: &Workload,
    out: Option<&Path>,
    part: Option<(usize, usize)>,
) -> PathBuf {
    let default =
        || Path::new(DEFAULT_RESULTS).join(format!("{command}-{}", title::file_name(&workload.name)));
    let mut folder = out.map_or_else(default, Path::to_owned);
    folder.extend(part.map(|(part, parts)| format!("part-{part}-of-{parts}")));
    folder
}

/// Makes room for the runs of a search in `out`.
pub(super) fn trials(
    out: &Path,
    jobs: Option<u16>,
    isolation: &IsolationArgs,
) -> Result<Trials, (u8, String)> {
    let mut trials = Trials::new(out, jobs.map(usize::from)).map_err(failed)?;
    trials.flags = isolation.all_flags();
    Ok(trials)
}

fn perform(args: &HuntArgs, workload: &Workload) -> Exit {
    refuse_matrix(workload).map_err(usage)?;
    args.isolation.check(workload)?;
    SimulateArgs { simulate: args.simulate }.check(workload.offer())?;
    let out = folder("hunt", workload, args.out.as_deref(), args.partition);
    let (interrupt, trials) = (interrupt()?, trials(&out, args.jobs, &args.isolation)?);
    let (clocks, how) = match workload.offer().refusal(simulate::NEEDS) {
        _ if args.simulate => (Time::Only(Clock::Simulated), "in simulated time".to_owned()),
        _ if args.real_time => (Time::Only(Clock::Real), "in real time".to_owned()),
        Some(why) => (Time::Only(Clock::Real), format!("in real time, as simulation {why}")),
        None => (Time::Both, "in simulated time, and now and then in real time for data races".to_owned()),
    };
    let subject = subject(workload, &out);
    let plan = subject.describe().map_err(usage)?;
    let board = Board::new(ProgressMode::choose(args.quiet));
    board.say(&clean(&format!(
        "hunting for {} with {plan}, {how}; Ctrl-C keeps what was found",
        show_duration(args.time)
    )));
    let options = Options {
        out,
        time: args.time,
        shrink_time: args.shrink_for,
        part: args.partition.unwrap_or((1, 1)),
        source: if args.random { Source::Random } else { Source::Aimed },
        clocks,
        fail_fast: args.fail_fast,
        has_seed: args.overrides.seed.is_some(),
        rerun,
    };
    let refuse = |why| refused(&options.out, why);
    let summary = hunt(&subject, &options, &trials, &|| interrupt.asked(), &board).map_err(refuse)?;
    if let Some(why) = &summary.problem {
        eprintln!("error: {why}");
    }
    print(&if args.json { json_text(&summary) } else { summary.document().terminal(&Style::stdout()) });
    // What was found before the disk was full may not have been saved.
    Ok(if trials.obstacle().is_some() { EXIT_BROKEN } else { summary.exit_code() })
}
