//! `harness crash`: tries the crash points of a storage engine.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use clap::Args;

use super::exit::{Exit, refused, usage};
use super::grade::partition;
use super::isolation::IsolationArgs;
use super::overrides::{OverrideArgs, show_assumed, show_errors};
use super::run::{command, print};
use super::shrink::{rerun, time};
use super::{EXIT_BROKEN, EXIT_INTERRUPTED, EXIT_USAGE, names};
use checks::Capability;
use config::units::show_duration;
use reports::progress::ProgressMode;
use reports::results::json_text;
use reports::style::{Style, clean};
use run::interrupt::Interrupt;
use runner::progress::Board;
use search::crash::{Commands, Options, Subject, WholeRuns, search, whole_runs};
use search::hunt::{self, Source};
use search::trial::Trials;
use workload::{Command, Overrides, Workload};

pub(super) static CRASH: Command =
    Command { name: "crash", needs: &[Capability::Tracer, Capability::Folders] };

/// Try every crash point of a storage engine or a command
#[derive(Args, Clone, Debug)]
pub struct CrashArgs {
    /// A file, or a name from `harness list`. Its own faults are ignored
    #[arg(value_name = "WORKLOAD", required_unless_present = "run", conflicts_with_all = ["setup", "run", "check"])]
    file: Option<PathBuf>,
    /// In the place of a workload: a shell command that fills an empty folder. All that it writes is durable
    #[arg(long, value_name = "COMMAND", requires = "run")]
    setup: Option<String>,
    /// In the place of a workload: the shell command that is crashed in that folder
    #[arg(long, value_name = "COMMAND", requires = "check", conflicts_with_all = ["target", "node", "compose", "protocol"])]
    run: Option<String>,
    /// The shell command that fails a state by its exit code. $HARNESS_OUTPUT names a file with what --run had printed by then
    #[arg(long, value_name = "COMMAND", requires = "run")]
    check: Option<String>,
    /// How long to search
    #[arg(long = "for", value_name = "TIME", default_value = "5m", value_parser = time)]
    time: Duration,
    /// Also let each sync, write, rename and creation fail in turn, with EIO or a full disk
    #[arg(long)]
    errors: bool,
    /// In a cluster, the node that crashes [default: the first that holds data]
    #[arg(long, value_name = "NODE")]
    target: Option<String>,
    /// The folder for what is found; a search that is there is resumed [default: results/crash-NAME]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Be part K of N of a search, for a CI matrix or a Slurm array; each has its own states, and its own folder in --out
    #[arg(long, value_name = "K/N", value_parser = partition)]
    partition: Option<(usize, usize)>,
    /// Stop after the first finding
    #[arg(long)]
    fail_fast: bool,
    /// How many states are tried at a time [default: one more than there are CPUs]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=256))]
    jobs: Option<u16>,
    #[command(flatten)]
    overrides: OverrideArgs,
    #[command(flatten)]
    isolation: IsolationArgs,
    /// Print the summary as JSON
    #[arg(long)]
    json: bool,
    /// No progress
    #[arg(long, short)]
    quiet: bool,
}

/// Runs `harness crash`. The exit codes are those of `harness run`.
pub fn main(args: &CrashArgs) -> Exit {
    let overrides =
        Overrides { ignores_faults: true, started_by: Some(&CRASH), ..args.overrides.overrides() };
    let loaded = match &args.file {
        Some(file) => Workload::load(&names::workload(file), &overrides),
        None => Workload::parse(Commands::WORKLOAD, "commands.toml".as_ref(), &overrides),
    };
    let Ok(mut workload) = loaded.inspect_err(show_errors) else {
        return Ok(EXIT_USAGE);
    };
    // Searches of two programs get two folders.
    let program = args.run.as_ref().and_then(|line| Path::new(line.split_whitespace().next()?).file_stem());
    program.into_iter().for_each(|program| workload.name = program.to_string_lossy().into_owned());
    show_assumed(&workload);
    perform(args, &workload)
}

fn perform(args: &CrashArgs, workload: &Workload) -> Exit {
    super::hunt::refuse_matrix(workload).and(Subject::check(workload)).map_err(usage)?;
    // An isolated node is another user, to whom rebuilt files would not belong.
    let (nodes, is_recordable) =
        (&workload.roster.nodes, Subject::is_recordable(workload) && !args.isolation.is_asked());
    if let Some(target) = args.target.as_ref().filter(|target| !nodes.contains(target)) {
        return Err(usage(format!("--target: there is no node {target:?}; expected {}", nodes.join(", "))));
    }
    if args.errors && !is_recordable {
        return Err(usage(
            "--errors cannot be tried where each state takes a whole run (`harness manual crash-points`); the fault `disk` can",
        ));
    }
    let of_one_node = [(args.run.is_some(), "--run"), (workload.cluster.may_lose_tail, "`may-lose-tail`")];
    if let Some((_, what)) = of_one_node.iter().find(|(is_given, _)| *is_given && !is_recordable) {
        return Err(usage(format!(
            "{what} needs a single node without isolation, whose states are built from one record (`harness manual crash-points`)"
        )));
    }
    let subject = match args.run.as_ref().zip(args.check.as_ref()) {
        Some((run, check)) => {
            let here =
                std::env::current_dir().map_err(|error| usage(format!("the current directory: {error}")))?;
            Subject::of_commands(workload, Commands::new(args.setup.as_deref(), run, check, &here))
        }
        None => Subject::of(workload),
    };
    let run = args.isolation.enter(workload.has_networks())?;
    let out = super::hunt::folder("crash", workload, args.out.as_deref(), args.partition);
    let (interrupt, trials) = (run.interrupt.clone(), super::hunt::trials(&out, args.jobs, &args.isolation)?);
    let board = Board::new(ProgressMode::choose(args.quiet));
    board.say(&format!("trying crash points for {}; Ctrl-C keeps what was found", show_duration(args.time)));
    // Only the reports of a workload have this command.
    let words = std::iter::once("crash".to_owned())
        .chain(args.file.iter().map(|file| file.display().to_string()))
        .chain(args.overrides.overrides().flags())
        .chain(args.isolation.flags());
    let options = Options {
        out,
        run,
        time: args.time,
        part: args.partition.unwrap_or((1, 1)),
        errors: args.errors,
        fail_fast: args.fail_fast,
        has_seed: args.overrides.seed.is_some(),
        jobs: args.jobs.map_or_else(|| 1 + runner::allowance::cpus(), usize::from),
        rerun: command(words.chain(args.errors.then(|| "--errors".to_owned())).collect()),
    };
    if !is_recordable {
        return by_whole_runs(args, workload, options, &trials, (&interrupt, &board));
    }
    let refuse = |why| refused(&options.out, why);
    let summary = search(&subject, &options, &trials, &interrupt, &board).map_err(refuse)?;
    if let Some(why) = &summary.problem {
        eprintln!("error: {why}");
    }
    print(&if args.json { json_text(&summary) } else { summary.document().terminal(&Style::stdout()) });
    Ok(summary.exit_code())
}

/// Hunts with a power loss of one node at one of its crash points in each run.
fn by_whole_runs(
    args: &CrashArgs,
    workload: &Workload,
    options: Options,
    trials: &Trials,
    (interrupt, board): (&Interrupt, &Board),
) -> Exit {
    let began = Instant::now();
    let recorded = whole_runs(&Subject::of(workload), args.target.as_deref(), &options, trials, interrupt);
    let WholeRuns { node, schedules, points, kinds } =
        recorded.map_err(|why| (if interrupt.asked() { EXIT_INTERRUPTED } else { EXIT_BROKEN }, why))?;
    let Options { out, time, part, fail_fast, has_seed, .. } = options;
    let states = schedules.iter().skip(part.0 - 1).step_by(part.1).count() as u64;
    board.say(&clean(&format!(
        "recorded {points} crash points of {node}; each of their {states} states takes a whole run"
    )));
    let (subject, source) = (super::hunt::subject(workload, &out), Source::Listed(schedules));
    // A run has only the one fault that it needs.
    let (time, shrink_time) = (time.saturating_sub(began.elapsed()), Duration::ZERO);
    let clocks = hunt::Time::Only(search::trial::Clock::Real);
    let options = hunt::Options { out, time, shrink_time, part, source, clocks, fail_fast, has_seed, rerun };
    let mut summary = hunt::hunt(&subject, &options, trials, &|| interrupt.asked(), board).map_err(usage)?;
    let struck = summary.tried.faults.values().sum::<u64>().min(states);
    summary.crashes = Some(hunt::Crashes { node, points, kinds, states, struck });
    if let Some(why) = &summary.problem {
        eprintln!("error: {why}");
    }
    print(&if args.json { json_text(&summary) } else { summary.document().terminal(&Style::stdout()) });
    Ok(summary.exit_code())
}
