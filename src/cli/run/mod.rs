//! `harness run`: runs workloads, checks the histories and reports.

mod args;
mod output;
mod part;
mod series;
mod side_by_side;

pub(super) use args::DEFAULT_RESULTS;
pub use args::RunArgs;
pub(super) use output::{command, print, print_error, print_exactly, prints_to_log, typed};

use super::exit::{Exit, broken};
use super::isolation::interrupt;
use super::names::{self, Notes};
use super::overrides::show_errors;
use super::{EXIT_INTERRUPTED, EXIT_USAGE, EXIT_VALID};
use checks::Capability;
use reports::overview::WorkloadRow;
use run::interrupt::Interrupt;
use runner::{self, own_network};
use workload::{Cells, Workload};

/// Runs `harness run`: validates all files, then runs them.
pub fn main(args: &RunArgs) -> Exit {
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
        return Ok(EXIT_USAGE);
    }
    let all = || workloads.iter().flat_map(|cells| &cells.list).map(|(_, workload)| workload);
    for workload in all() {
        args.isolation.check(workload)?;
        args.time.check(workload.offer())?;
    }
    let lack = |need| all().any(|workload| !workload.offer().has(need));
    // Workloads with the same fixed ports cannot run in parallel, unless each run has its own network.
    let share_ports = || {
        let clusters = all().map(|workload| &workload.cluster);
        let fixed: Vec<_> = clusters.filter(|cluster| cluster.port.is_some_and(|port| port != 0)).collect();
        fixed.iter().any(|cluster| cluster.host_network)
            || !fixed.is_empty() && !own_network::is_available().unwrap_or(false)
    };
    let jobs = match args.jobs {
        // Each run would meet the faults of the others.
        _ if lack(Capability::OwnCluster) => 1,
        Some(jobs) => usize::from(jobs),
        // Runs side by side would need further ports of the hosts, which their firewalls may not open.
        None if lack(Capability::Sandbox) => 1,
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
        let interrupt = interrupt()?;
        follow_input(args, &interrupt)?;
        return Ok(side_by_side::run(args, files, if is_ordered { 1 } else { jobs }, &|| interrupt.asked()));
    };
    let options = match args.time.simulate {
        true => args.isolation.for_simulation()?,
        false => args.isolation.enter(all().all(Workload::has_networks))?,
    };
    follow_input(args, &options.interrupt)?;
    let code = series::run(args, cells, &options, row);
    if args.part.is_some() {
        side_by_side::hand_over(row);
    }
    // An interrupt between two runs leaves only valid ones behind, which say nothing about the rest.
    Ok(if code == EXIT_VALID && !row.is_complete() { EXIT_INTERRUPTED } else { code })
}

/// A part has the flags of its parent, but not its input.
fn follow_input(args: &RunArgs, interrupt: &Interrupt) -> Result<(), (u8, String)> {
    if args.for_test && args.part.is_none() { interrupt.follow_input().map_err(broken) } else { Ok(()) }
}

/// The row of a workload before its first run.
fn planned(args: &RunArgs, cells: &Cells) -> WorkloadRow {
    let name = cells.list.first().map_or("", |(_, workload)| &workload.name);
    WorkloadRow::new(name, cells.list.len() as u64 * u64::from(args.repeats()))
}
