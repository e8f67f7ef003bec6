//! `harness lab`: runs a cluster that is controlled in the browser or over HTTP.

use std::net::{IpAddr, Ipv4Addr};
use std::path::{Path, PathBuf};

use clap::Args;

use super::exit::{Exit, broken, usage};
use super::isolation::IsolationArgs;
use super::overrides::{OverrideArgs, show_assumed, show_errors};
use super::run::{command, print};
use super::{EXIT_INTERRUPTED, EXIT_USAGE, EXIT_VALID, listen};
use checks::{Capability, counted};
use lab::{self, ForTest, TOURS, Tour};
use reports::problems;
use reports::results::Results;
use reports::style::Style;
use reports::table;
use reports::verdict::EXIT_INVALID;
use run::engine::{Finished, INTERRUPTED};
use run::options::Options;
use workload::fault::Traced;
use workload::{Command, Overrides, Workload};

pub(super) static LAB: Command = Command { name: "lab", needs: &[Capability::Processes] };

/// Run a cluster, and kill its nodes or cut its links in a browser
#[derive(Args, Clone, Debug)]
pub struct LabArgs {
    /// A workload: a file, or a name from `harness list`. Its faults are left out
    #[arg(value_name = "FILE", required_unless_present = "tour", conflicts_with = "tour")]
    file: Option<PathBuf>,
    /// Instead of a file: experiments with one of the bundled systems, step by step
    #[arg(long, value_name = "NAME", value_parser = TOURS.map(|tour| tour.name))]
    tour: Option<String>,
    #[command(flatten)]
    overrides: OverrideArgs,
    #[command(flatten)]
    isolation: IsolationArgs,
    /// The port of the page
    #[arg(long, value_name = "N", env = "GATEWAY_PORT", default_value_t = 8080)]
    port: u16,
    /// The address to listen on. Other machines need the token that is printed
    #[arg(long, value_name = "ADDRESS", default_value_t = Ipv4Addr::LOCALHOST.into(), value_parser = listen::host)]
    host: IpAddr,
    /// Do not open the page in a browser
    #[arg(long)]
    no_open: bool,
    /// Trace the nodes, for faults of their power, disks and clocks [default: only in a tour, or as the workload's faults need]
    #[arg(long)]
    trace: bool,
    /// The folder for results
    #[arg(long, value_name = "DIR", default_value = super::run::DEFAULT_RESULTS)]
    results: PathBuf,
    /// For a test suite: one run, whose verdict is the exit code. A line of JSON gives the addresses of the routes and of the nodes.
    /// It is interrupted when standard input ends
    #[arg(long, conflicts_with_all = ["tour", "host"])]
    for_test: bool,
}

/// Runs `harness lab` until it is interrupted.
pub fn main(args: &LabArgs) -> Exit {
    let tour = args.tour.as_deref().and_then(Tour::find);
    let overrides = Overrides { started_by: Some(&LAB), ..args.overrides.overrides() };
    let loaded = match (&args.file, tour) {
        (Some(file), _) => Workload::load_cells(&super::names::workload(file), &overrides)
            .map(|cells| cells.list.into_iter().next()),
        (None, Some(tour)) => Workload::parse(tour.workload(), Path::new(tour.name), &overrides)
            .map(|workload| Some((Vec::new(), workload))),
        // Excluded by the parser of the command line.
        (None, None) => return Ok(EXIT_USAGE),
    };
    let Ok(first) = loaded.inspect_err(show_errors) else { return Ok(EXIT_USAGE) };
    let (cell, workload) = first.ok_or_else(|| broken("the workload has no cell"))?;
    if let Some((name, _)) = cell.first().filter(|_| args.for_test) {
        return Err(usage(format!(
            "a test has one cluster, and the workload has a [matrix]; choose with --var {name}=…"
        )));
    }
    show_assumed(&workload);
    args.isolation.check(&workload)?;
    // Before this process enters a network of its own, where no browser could reach it.
    let server = listen::listen(args.host, args.port, lab::SITE)?;
    let url = server.url();
    let test = args.for_test.then(|| ForTest::listen(&workload, url.clone())).transpose().map_err(broken)?;
    if !(args.no_open || args.for_test) {
        listen::open(&url);
    }
    let options = args.isolation.enter(workload.has_networks())?;
    match args.for_test {
        true => options.interrupt.follow_input().map_err(broken)?,
        false => listen::announce(&url),
    }
    let seed = workload.seed;
    // A debugger cannot attach to a traced program, so those of users are traced only on request.
    let everything = Traced::BOTH;
    let is_traced =
        args.trace || tour.is_some() && workload.runs_bundled_nodes() && tracer::probe(everything).is_ok();
    let setup = |mut workload: Workload, overrides: &Overrides| {
        if is_traced {
            workload.traced = Traced { reads: workload.traced.reads, ..everything };
        }
        let mut words = vec!["lab".to_owned()];
        words.extend(args.trace.then(|| "--trace".to_owned()));
        words.extend(args.file.iter().map(|file| file.display().to_string()));
        words.extend(tour.iter().flat_map(|tour| ["--tour".to_owned(), tour.name.to_owned()]));
        words.extend(overrides.flags());
        words.extend(args.isolation.flags());
        words.extend(["--seed".to_owned(), seed.to_string()]);
        let options = Options {
            results: args.results.clone(),
            // Only the test repeats its run.
            rerun: if args.for_test { String::new() } else { command(words) },
            cell: cell.clone(),
            ..options.clone()
        };
        lab::Setup { workload, options }
    };
    let mut others = Vec::new();
    for (tour, vars) in tour.iter().flat_map(|tour| tour.choices().into_iter().map(move |vars| (tour, vars)))
    {
        let overrides =
            Overrides { vars: [&overrides.vars[..], &vars].concat(), seed: Some(seed), ..overrides.clone() };
        // With fewer nodes by `--set`, some choices are not possible.
        let workload = Workload::parse(tour.workload(), Path::new(tour.name), &overrides).ok();
        others.extend(workload.map(|workload| setup(workload, &overrides)));
    }
    let (mut full_disk, mut code) = (None, EXIT_INTERRUPTED);
    let mut each = |finished: &Finished| {
        show(finished, args.for_test);
        let is_cut_short = finished.interrupted && finished.results.exit_code != EXIT_INVALID;
        code = if is_cut_short { EXIT_INTERRUPTED } else { finished.results.exit_code };
        full_disk = finished.results.full_disk().map(str::to_owned).or(full_disk.take());
    };
    lab::serve(setup(workload, &overrides), others, tour, (server, test), &mut each).map_err(broken)?;
    if args.for_test {
        return Ok(code);
    }
    print("\nThe lab has ended.");
    full_disk.map_or(Ok(EXIT_VALID), |why| Err(broken(why)))
}

fn show(finished: &Finished, is_for_test: bool) {
    let (results, style) = (&finished.results, Style::stdout());
    let is_left = finished.interrupted && !is_for_test;
    print(&if is_left { left(results, &style) } else { table::render(results, &style, false) });
}

/// What a session leaves that was ended with Ctrl-C. That is the usual way out and no failure, so there is no verdict,
/// but whatever was found or went wrong is named.
fn left(results: &Results, style: &Style) -> String {
    let operations = counted(results.load.ok + results.load.fail + results.load.info, "operation");
    let faults = counted(results.faults.len(), "fault");
    let mut lines = vec![format!("The session recorded {operations} and {faults}.")];
    let problems = problems::group(&results.checks);
    let found = problems.iter().filter(|problem| problem.mode.forbids_violations());
    lines.extend(found.map(|problem| format!("Found: {}", problem.title())));
    let failures = results.failures.iter().filter(|failure| failure.what != INTERRUPTED);
    lines.extend(failures.map(|failure| format!("warning: {}", failure.what)));
    lines.push("Its report lacks the replicas' final state, which Finish on the page adds.".to_owned());
    // The first line is empty because the terminal has echoed `^C`.
    let mut out: String = lines.iter().map(|line| format!("\n{}", style.wrap(line, 2))).collect();
    if let Some(folder) = &results.folder {
        // Not wrapped, so that it can be copied.
        out.push_str(&format!("\nIts history, logs and report are in\n  {}", style.text(folder)));
    }
    out
}
