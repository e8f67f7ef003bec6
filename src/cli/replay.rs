//! `harness replay`: repeats a simulated run, to its end or to a moment at which its nodes can be debugged.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;

use super::EXIT_INTERRUPTED;
use super::exit::{Exit, broken, usage};
use super::isolation::IsolationArgs;
use super::run::print;
use super::shrink::folder_of_run;
use histories::history::{History, reader};
use reports::progress::ProgressMode;
use reports::results::{Results, ViolationRow};
use reports::style::{Style, clean};
use reports::table;
use run::folder::HISTORY;
use run::options::Options;
use run::simulated::replay::{Frozen, Original, Replay};

/// Run a simulated run again, step for step
#[derive(Args, Clone, Debug)]
pub struct ReplayArgs {
    /// The folder of a run that was made with --simulate, such as results/outage/latest
    #[arg(value_name = "RESULTS")]
    run: PathBuf,
    /// Leave the nodes frozen for a debugger, until Ctrl-C: at a time such as 3.26s, at the answer to the operation with an index such
    /// as op:120, or at the first `violation`
    #[arg(long, value_name = "MOMENT", value_parser = moment)]
    stop_at: Option<Moment>,
    /// No progress and no report
    #[arg(long, short)]
    quiet: bool,
}

#[derive(Clone, Copy, Debug)]
enum Moment {
    Time(Duration),
    Operation(u64),
    Violation,
}

fn moment(text: &str) -> Result<Moment, &'static str> {
    let moment = match text.strip_prefix("op:") {
        Some(index) => index.parse().ok().map(Moment::Operation),
        None if text == "violation" => Some(Moment::Violation),
        None => config::units::duration(text).ok().map(Moment::Time),
    };
    moment.ok_or("expected a time such as 3.26s, an operation such as op:120, or `violation`")
}

/// Ends with the run's exit code, or with 4 if the replay is not the same.
pub fn main(args: &ReplayArgs) -> Exit {
    let (results, original, stop_at) = load(args).map_err(usage)?;
    let options =
        Options { progress: ProgressMode::choose(args.quiet), ..IsolationArgs::default().enter(false)? };
    let Some(replay) = original.replay(stop_at, &options).map_err(broken)? else {
        return Ok(EXIT_INTERRUPTED);
    };
    let same = format!("{} steps and {} events", replay.steps, replay.events);
    let Some(ns) = stop_at else {
        if !args.quiet {
            print(&table::render(&results, &Style::stdout(), false));
            print(&format!(
                "The replay was verified: all {same} are those of the run.\nThe report above is the one that the run has stored."
            ));
        }
        return Ok(results.exit_code);
    };
    if !replay.is_stopped {
        return Err(usage("--stop-at: the run was over by then"));
    }
    print(&clean(&format!(
        "Stopped at {:.6} s. All {same} so far are those of the run.\n{}",
        ns as f64 / 1e9,
        nodes(&replay)
    )));
    while !options.interrupt.asked() {
        std::thread::sleep(Duration::from_millis(50));
    }
    Ok(EXIT_INTERRUPTED)
}

fn load(args: &ReplayArgs) -> Result<(Results, Original, Option<u64>), String> {
    let expected = "expected the folder of a run that was made with --simulate";
    let folder = folder_of_run(&args.run, expected)?;
    let results =
        Results::read(folder).map_err(|error| format!("{error}; {expected}, and that came to its end"))?;
    let results = Results { folder: Some(folder.display().to_string()), ..results };
    if !results.simulated {
        return Err(format!("{} ran in real time, which cannot be repeated; {expected}", folder.display()));
    }
    let original = Original::open(folder)?;
    let stop_at = args.stop_at.map(|moment| time_of(moment, folder, &results)).transpose();
    Ok((results, original, stop_at.map_err(|why| format!("--stop-at: {why}"))?))
}

/// In ns of the history.
fn time_of(moment: Moment, folder: &Path, results: &Results) -> Result<u64, String> {
    let history = reader::read(&folder.join(HISTORY)).map_err(|error| error.to_string())?;
    match moment {
        Moment::Time(time) => match history.phase_began_ns(histories::history::Phase::Done) {
            Some(end) if time.as_nanos() > end.into() => {
                Err(format!("the run was over at {:.3} s; expected an earlier time", end as f64 / 1e9))
            }
            _ => Ok(u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)),
        },
        Moment::Operation(index) => answered_ns(&history, index).ok_or_else(|| {
            format!("there is no operation {index}; expected the `index` of one in {HISTORY}")
        }),
        Moment::Violation => {
            let violations = results
                .checks
                .iter()
                .filter(|check| check.mode != checks::CheckMode::Reported)
                .flat_map(|check| &check.violations);
            let proved_ns = |violation: &ViolationRow| {
                violation.ops.iter().filter_map(|index| answered_ns(&history, *index)).max()
            };
            violations
                .filter_map(proved_ns)
                .min()
                .ok_or_else(|| "the run has no violation that operations prove; expected a time".to_owned())
        }
    }
}

fn answered_ns(history: &History, index: u64) -> Option<u64> {
    let op = history.op(index).or_else(|| history.ops.iter().find(|op| op.end_index() == Some(index)));
    op.map(|op| op.returned_ns().unwrap_or(op.invoked_ns)).or_else(|| Some(history.delivery(index)?.time_ns))
}

fn nodes(replay: &Replay) -> String {
    let line = |Frozen { node, pid, command }| format!("  {node}  pid {pid}  {}\n", command.trim());
    let lines: String = replay.frozen().into_iter().map(line).collect();
    let look = match lines.is_empty() {
        true => "No node has a process at this moment.",
        false => {
            "Look at one with either of these:\n  gdb -iex 'set sysroot /' /proc/PID/exe PID\n  py-spy dump --nonblocking -p PID"
        }
    };
    let files = replay.nodes();
    format!(
        "{lines}{look}\nTheir files and logs are in {}\nCtrl-C ends them and removes the files.",
        files.display()
    )
}
