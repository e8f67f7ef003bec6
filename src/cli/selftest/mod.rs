//! `harness selftest`: runs nodes with bugs, which the shipped workloads must find, and correct nodes, which must
//! pass.

mod cases;
mod causes;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use clap::Args;

pub use cases::{CASES, Case, PROMISES_TOO_MUCH, Proof, SHIPPED};

use super::exit::{Exit, broken, usage};
use super::{EXIT_INTERRUPTED, EXIT_INVALID, EXIT_VALID};
use config::built_in;
use config::did_you_mean;
use output::{OwnFiles, disk, file};
use reports::progress::ProgressMode;
use reports::results::{CheckRow, Results};
use reports::selftest::{self, SelftestRow};
use reports::style::{Style, clean};
use run::interrupt::Interrupt;
use runner::host::HostWatch;
use runner::process::RunEnd;
use runner::progress::Board;
use runner::request::Request;
use runner::{self, Capacity, Stop};
use workload::Overrides;

/// Test the harness itself on the bundled bugs and correct nodes
#[derive(Args, Clone, Debug)]
pub struct SelftestArgs {
    /// Only this system
    #[arg(long, value_name = "SYSTEM")]
    pub system: Option<String>,
    /// Only this bug; `correct` for the correct node, `all` for all bugs
    #[arg(long, value_name = "BUG")]
    pub bug: Option<String>,
    /// Only this workload, as in outage.toml, lab2/outage.toml or quorum/lag.toml
    #[arg(long, value_name = "FILE")]
    pub workload: Option<String>,
    /// Run the workloads of the labs, which take up to 90 seconds each, instead of the quick ones
    #[arg(long)]
    pub lab2: bool,
    /// The number of runs of each case, with consecutive seeds from --first-seed
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..=100_000))]
    pub seeds: u64,
    /// The first seed
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u64).range(..=1 << 62))]
    pub first_seed: u64,
    /// The number of parallel runs [default: as many as the load allows]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=256))]
    pub jobs: Option<u16>,
    /// The folder for results
    #[arg(long, value_name = "DIR", default_value = "results/selftest")]
    pub results: PathBuf,
    #[command(flatten)]
    pub isolation: super::isolation::IsolationArgs,
    #[command(flatten)]
    pub time: super::simulate::SimulateArgs,
    /// Print JSON
    #[arg(long, conflicts_with = "markdown")]
    pub json: bool,
    /// Print the table as Markdown
    #[arg(long)]
    pub markdown: bool,
}

/// Runs `harness selftest`. Exit codes: 0 if all cases had the expected result, else 1.
pub fn main(args: &SelftestArgs) -> Exit {
    args.time.check(checks::Offer::default())?;
    let cases = selected(args).map_err(usage)?;
    let workloads = unpack(&args.results).map_err(broken)?;
    let Some(rows) = run_all(args, &cases, &workloads).map_err(broken)? else {
        eprintln!("interrupted; the runs so far are in {}", args.results.display());
        return Ok(EXIT_INTERRUPTED);
    };
    let text = if args.json {
        selftest::to_json(&rows)
    } else if args.markdown {
        selftest::document(&rows).markdown()
    } else {
        selftest::document(&rows).terminal(&Style::stdout())
    };
    super::run::print_exactly(&text);
    Ok(if rows.iter().all(SelftestRow::passed) { EXIT_VALID } else { EXIT_INVALID })
}

/// The cases selected by the flags.
fn selected(args: &SelftestArgs) -> Result<Vec<Case>, String> {
    let known = |name: &str, given: &Option<String>, all: BTreeSet<&str>| match given {
        Some(given) if !all.contains(given.as_str()) => {
            let hint = did_you_mean(given, all, "`harness manual self-test` says where they are listed");
            Err(format!("no {name} `{given}` in the self-test; {hint}"))
        }
        _ => Ok(()),
    };
    known("system", &args.system, CASES.iter().map(|case| case.system()).collect())?;
    known("bug", &args.bug, CASES.iter().map(bug_name).chain([ALL]).collect())?;
    known("workload", &args.workload, CASES.iter().map(|case| case.workload).collect())?;
    let is = |given: &Option<String>, name: &str| given.as_deref().is_none_or(|given| given == name);
    let bug = |case: &Case| match args.bug.as_deref() {
        Some(ALL) => case.bug.is_some(),
        _ => is(&args.bug, bug_name(case)),
    };
    let length = |case: &Case| case.is_long() == args.lab2 || args.workload.is_some();
    let fits = |case: &&Case| {
        is(&args.system, case.system()) && bug(case) && is(&args.workload, case.workload) && length(case)
    };
    let cases: Vec<_> = CASES.iter().filter(fits).copied().collect();
    if cases.is_empty() {
        Err("no case matches these flags: that workload does not test for that bug".into())
    } else {
        Ok(cases)
    }
}

/// The value of `--bug` for all bugs.
const ALL: &str = "all";

fn bug_name(case: &Case) -> &'static str {
    case.bug.unwrap_or("correct")
}

/// Writes the built-in workloads to the results folder, so that the runs do not use edited copies.
fn unpack(results: &Path) -> io::Result<PathBuf> {
    let mut files = OwnFiles::of(results);
    let paths = || built_in::workloads().map(|(name, text)| (format!("{name}.toml"), text));
    // The workloads refer to each other by name, so all of them go elsewhere if one is in the way.
    let fits = |dir: &Path| paths().all(|(file, text)| files.check(&dir.join(file), Some(text)).is_ok());
    let dir = file::first_name(Path::new("workloads"), fits);
    paths().try_for_each(|(file, text)| files.write(&dir.join(file), text))?;
    results.join(dir).canonicalize()
}

/// Runs each case with each seed; `None`: it was interrupted.
fn run_all(args: &SelftestArgs, cases: &[Case], workloads: &Path) -> io::Result<Option<Vec<SelftestRow>>> {
    let harness = std::env::current_exe()?;
    let interrupt = Interrupt::install()?;
    let full_disk = OnceLock::new();
    let stop = || interrupt.asked() || full_disk.get().is_some();
    let seeds = args.first_seed..args.first_seed + args.seeds;
    let runs = (0..cases.len()).flat_map(|place| seeds.clone().map(move |seed| (place, seed)));
    let mut rows: Vec<SelftestRow> = cases.iter().map(empty_row).collect();
    let mut board = Board::new(ProgressMode::Lines);
    board.expect_runs(0, runs.clone().count());
    let host = HostWatch::start(&args.results);
    let capacity = match args.jobs {
        Some(jobs) => Capacity::fixed(jobs.into()),
        None => Capacity::of_alike(&host).simulated_if(args.time.flag().is_some()),
    };
    let perform = |&(place, seed): &(usize, u64)| {
        let period = host.begin();
        let results = run_one(&harness, &cases[place], seed, workloads, args, &stop);
        period.end();
        results.transpose()
    };
    runner::run_all(runs, capacity, &stop, perform, |(place, seed), results| {
        let (case, Some(results)) = (&cases[place], results) else { return };
        let full = match &results {
            Ok(results) => results.full_disk().map(str::to_owned),
            Err(_) => disk::full(&args.results),
        };
        if let Some(why) = full {
            full_disk.get_or_init(|| why);
            return;
        }
        let story = enter(&mut rows[place], case, seed, &results);
        let (number, all) = board.count_one();
        board.say(&clean(&format!(
            "[{number}/{all}] {} {} seed {seed}: {story}",
            bug_name(case),
            case.workload
        )));
    });
    match full_disk.get() {
        Some(why) => Err(io::Error::other(why.clone())),
        None => Ok((!stop()).then_some(rows)),
    }
}

fn empty_row(case: &Case) -> SelftestRow {
    SelftestRow {
        system: case.system().to_owned(),
        bug: case.bug.map(str::to_owned),
        workload: case.workload.trim_end_matches(".toml").to_owned(),
        runs: 0,
        found: 0,
        checks: BTreeMap::new(),
        explained: (!case.causes().is_empty()).then_some(0),
        missed: Vec::new(),
    }
}

/// Executes one run in a separate process, so that crashes and signals do not affect the others. `Ok(None)`: it was
/// interrupted.
fn run_one(
    harness: &Path,
    case: &Case,
    seed: u64,
    workloads: &Path,
    args: &SelftestArgs,
    stop: Stop<'_>,
) -> Result<Option<Results>, String> {
    let quoted = shell_words::quote(&harness.to_string_lossy()).into_owned();
    // There the workload is wrong, not the node.
    let bug = case.bug.filter(|bug| *bug != PROMISES_TOO_MUCH);
    let bug = bug.map(|bug| format!(" --bug {bug}")).unwrap_or_default();
    let overrides = Overrides {
        node: Some(format!("{quoted} node {}{bug}", case.node())),
        // The lab's workloads use fixed ports, which would conflict between parallel runs.
        sets: ["cluster.port=0"].iter().chain(case.settings()).map(|set| (*set).to_owned()).collect(),
        ..Overrides::default()
    };
    let flags = overrides.flags().into_iter().chain([format!("--seed={seed}")]);
    let outputs = tempfile::tempdir().map_err(|error| error.to_string())?;
    let request = Request {
        harness,
        workload: &workloads.join(case.workload),
        flags: flags.chain(args.isolation.all_flags()).chain(args.time.flag()).map(Into::into).collect(),
        results: &args.results.join(bug_name(case)),
        outputs: outputs.path(),
        limit: None,
    };
    let answer = request.perform(stop, runner::request::fix_date).map_err(|error| error.to_string())?;
    (answer.ended.end != RunEnd::Interrupted).then(|| answer.into_results()).transpose()
}

/// Adds one run's results to its row; returns a line about it.
fn enter(row: &mut SelftestRow, case: &Case, seed: u64, results: &Result<Results, String>) -> String {
    row.runs += 1;
    let results = match results {
        Ok(results) => results,
        Err(why) => {
            row.missed.push(seed);
            return format!("BROKEN, {why}");
        }
    };
    let is_at_limit = case.proofs.contains(&cases::AT_LIMIT)
        && results.failures.iter().any(|failure| failure.limit.is_some());
    let invalid = results.checks.iter().filter(|check| check.refutes()).map(|check| check.name.as_str());
    let invalid: Vec<_> = invalid.chain(is_at_limit.then_some(cases::AT_LIMIT.0)).collect();
    for name in &invalid {
        *row.checks.entry((*name).to_owned()).or_default() += 1;
    }
    let found = is_at_limit || case.proofs.iter().any(|proof| is_found(proof, results));
    if found || (case.bug.is_none() && !invalid.is_empty()) {
        row.found += 1;
    }
    let is_explained = is_explained(case, results);
    if let Some(explained) = &mut row.explained {
        *explained += u64::from(is_explained);
    }
    match (case.bug, found, results.exit_code) {
        (Some(_), true, _) if is_explained => return format!("found by {}", invalid.join(", ")),
        (None, _, EXIT_VALID) => return "passes".to_owned(),
        _ => row.missed.push(seed),
    }
    let what = match case.bug {
        Some(_) if found => "UNEXPLAINED",
        Some(_) if invalid.is_empty() => "MISSED",
        Some(_) => "MISTAKEN for something else",
        None if invalid.is_empty() => "UNDECIDED",
        None => "BLAMED",
    };
    let worst = |check: &CheckRow| format!("{}: {}", check.name, worst_kind(check).unwrap_or("?"));
    let invalid: Vec<_> = results.checks.iter().filter(|check| check.refutes()).map(worst).collect();
    let (code, folder) = (results.exit_code, results.folder.as_deref().unwrap_or("?"));
    format!("{what} (exit {code}, invalid: [{}]), see {folder}", invalid.join(", "))
}

/// Whether a cause names the bug's mechanism, or none is expected to.
fn is_explained(case: &Case, results: &Results) -> bool {
    let texts = case.causes();
    let mut violations = results.checks.iter().flat_map(|check| &check.violations);
    texts.is_empty()
        || violations.any(|violation| texts.iter().any(|text| causes::contains(&violation.cause, text)))
}

/// The kind of the violation that is shown first.
fn worst_kind(check: &CheckRow) -> Option<&str> {
    check.violations.first().map(|violation| violation.kind.as_str())
}

/// Whether the check found a violation of an accepted kind.
fn is_found((name, kinds): &Proof, results: &Results) -> bool {
    results
        .checks
        .iter()
        .filter(|check| check.refutes())
        .any(|check| check.name == *name && worst_kind(check).is_some_and(|kind| kinds.contains(&kind)))
}

#[cfg(test)]
mod tests;
