//! `harness run`: runs workloads, checks the histories and reports.

mod args;
mod output;
mod part;
mod series;
mod side_by_side;

use std::process::ExitCode;

pub(super) use args::DEFAULT_RESULTS;
pub use args::{IsolationMode, RunArgs};
pub(super) use output::{command, print, print_error, print_exactly, prints_to_log, typed};

use super::names::{self, Notes};
use super::overrides::show_errors;
use super::{EXIT_BROKEN, EXIT_INTERRUPTED, EXIT_USAGE, EXIT_VALID};
use crate::run::interrupt::Interrupt;
use crate::runner::{self, own_network};
use cluster::sandbox::{self, Isolation};
use network::machine;
use reports::overview::WorkloadRow;
use workload::{Cells, Workload};

/// Runs `harness run`: validates all files, then runs them.
pub fn main(args: &RunArgs) -> ExitCode {
    let files = names::workloads(&args.files, Notes::unless(args.quiet || args.part.is_some()));
    let mut files = files.as_slice();
    if let Some(part) = args.part {
        part.begin();
        files = files.get(part.file..=part.file).unwrap_or_default();
    }
    let mut workloads = Vec::new();
    let mut shown: Vec<String> = Vec::new();
    for file in files {
        match Workload::load_cells(file, &args.overrides.overrides()) {
            Ok(workload) => workloads.push(workload),
            Err(errors) => {
                // A mistake in a flag is the same for every file.
                let text = errors.render(false);
                if !shown.contains(&text) {
                    show_errors(&errors);
                    shown.push(text);
                }
            }
        }
    }
    if !shown.is_empty() {
        return ExitCode::from(EXIT_USAGE);
    }
    let all = || workloads.iter().flat_map(|cells| &cells.list).map(|(_, workload)| workload);
    let (runs_already, has_hosts) = (all().any(Workload::runs_already), all().any(Workload::has_hosts));
    if (runs_already || has_hosts) && (args.require_isolation || args.isolation != IsolationMode::None) {
        let nodes = if has_hosts { "nodes on hosts" } else { "a cluster that already runs" };
        eprintln!("error: {nodes} cannot be isolated; leave out the flags for isolation");
        return ExitCode::from(EXIT_USAGE);
    }
    // Workloads with the same fixed ports cannot run in parallel, unless each run has its own network.
    let share_ports = || {
        let clusters = all().map(|workload| &workload.cluster);
        let fixed: Vec<_> = clusters.filter(|cluster| cluster.port.is_some_and(|port| port != 0)).collect();
        fixed.iter().any(|cluster| cluster.host_network)
            || !fixed.is_empty() && !own_network::is_available().unwrap_or(false)
    };
    let jobs = match args.jobs {
        // Each run would meet the faults of the others.
        _ if runs_already => 1,
        Some(jobs) => usize::from(jobs),
        // Runs side by side would need further ports of the hosts, which their firewalls may not open.
        None if has_hosts => 1,
        None if workloads.len() > 1 && share_ports() => 1,
        None => runner::default_jobs(),
    };
    let mut rows: Vec<WorkloadRow> = workloads.iter().map(|cells| planned(args, cells)).collect();
    let ([cells], [row]) = (workloads.as_slice(), rows.as_mut_slice()) else {
        let mut files: Vec<(usize, WorkloadRow)> = rows.into_iter().enumerate().collect();
        // Files that are named one by one may rely on their order. Those of a folder have none, and a short one fails sooner.
        let is_ordered = args.fail_fast && args.files.len() > 1;
        if args.fail_fast && !is_ordered {
            files.sort_by_key(|(file, _)| workloads[*file].list.first().map(|(_, it)| it.load.duration));
        }
        return run_several(args, files, if is_ordered { 1 } else { jobs });
    };
    // Must happen before a second thread is started. If private networks are not permitted, the run reports that. In the user
    // namespace that this may enter, ssh would distrust its own configuration.
    if !has_hosts && !cells.list.iter().any(|(_, workload)| workload.cluster.host_network) {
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
    let code = series::run(args, cells, (&interrupt, isolation.as_ref()), row);
    if args.part.is_some() {
        side_by_side::hand_over(row);
    }
    // An interrupt between two runs leaves only valid ones behind, which say nothing about the rest.
    ExitCode::from(if code == EXIT_VALID && !row.is_complete() { EXIT_INTERRUPTED } else { code })
}

/// The row of a workload before its first run.
fn planned(args: &RunArgs, cells: &Cells) -> WorkloadRow {
    let name = cells.list.first().map_or("", |(_, workload)| &workload.name);
    WorkloadRow::new(name, cells.list.len() as u64 * u64::from(args.repeats()))
}

/// Runs several workloads, and ends with one verdict for all.
fn run_several(args: &RunArgs, files: Vec<(usize, WorkloadRow)>, jobs: usize) -> ExitCode {
    match Interrupt::install() {
        Ok(interrupt) => ExitCode::from(side_by_side::run(args, files, jobs, &|| interrupt.asked())),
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
