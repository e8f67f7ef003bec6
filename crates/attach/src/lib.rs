//! `harness try`: starts an unknown program, performs one of each operation, and reports what prevents a run.
//!
//! [`start`] reports why a node does not start. [`ask`] performs the operations. If the workload's protocol does not
//! fit, [`interface`] searches for requests that the program supports; a request counts as a write only if a read
//! returns the value. If a write is not replicated, [`peers`] reports the traffic between the nodes.

mod answers;
mod ask;
mod binary;
mod commands;
mod deliveries;
mod distinct;
mod each_once;
mod files;
mod grpc;
mod interface;
mod limit;
mod logs;
mod maelstrom;
mod messages;
mod out_of_time;
mod outcome;
mod paths;
mod peers;
mod place;
mod program;
mod recorded;
mod runner;
mod running;
mod search;
mod start;
mod status;
mod usage;
mod usual;
mod version;
mod watch;
mod writers;

use std::cell::{Cell, RefCell};
use std::time::{Duration, SystemTime};

use loads::Replica;
use run::folder::Folder;
use run::options::Options;
use run::start::at;
use run::start::launch;
use run::start::started::{SetupError, System};
use workload::Workload;

use checks::Capability;
use limit::Limit;
pub use limit::Progress;
pub use outcome::{Obstacle, Row, TryOutcome};
use running::{OUTPUT_LINES, RETRY_INTERVAL, Running, last_different, with_controls};

/// Overrides that replace reads with a consistency guarantee by plain reads, for protocols that lack the former.
/// `None`: the workload has no such reads.
pub fn plain_reads(workload: &Workload) -> Option<Vec<String>> {
    writers::with_plain_reads(workload).map(|plain| plain.sets)
}

/// Starts the nodes without faults or load, runs each operation once, and stops them. `within`: time limit for requests.
pub fn attempt(
    workload: &Workload,
    options: &Options,
    within: Duration,
    progress: &Progress,
) -> Result<TryOutcome, String> {
    let offer = workload.offer();
    let doing = if offer.has(Capability::Processes) { "started" } else { "awaited" };
    progress.tell(format!("the nodes are {doing}"));
    let folder = Folder::create(&options.results, &workload.name, workload.seed, &[], SystemTime::now());
    let folder = folder.map_err(|error| error.to_string())?;
    let system = launch::unstarted(workload, options, &folder).map_err(|error| match error {
        SetupError::Folder(error) => error.to_string(),
        SetupError::System(failure) => failure.what,
    })?;
    // Spares are not started, so they are not asked.
    let (whole, mut members) = (workload, workload.clone());
    members.cluster.nodes.retain(|node| !whole.roster.members.spare.contains(node));
    let (workload, nodes) = (&members, members.cluster.nodes.clone());
    let mut system = Running {
        system,
        nodes,

        guessed: RefCell::default(),
        speaks_http: Cell::default(),
        speaks_http2: Cell::default(),
        limit: Limit::new(within, options.interrupt.clone(), progress.clone()),
    };
    let mut attempt = TryOutcome::default();
    let started = match offer.has(Capability::Processes) {
        false => at::join(&system).map(drop).map_err(|failure| Obstacle::new(failure.what)),
        true => start::all(workload, &system, options),
    };
    system.begin();
    // Starts recording the traffic between nodes.
    system.shared.network.tap(|_, _, _| {});
    match (started, &system.shared.routing) {
        (Err(obstacle), _) => attempt.obstacle = Some(obstacle),
        (Ok(()), Some(routing)) => {
            attempt.obstacle = maelstrom::perform(workload, &system, routing, &mut attempt).err()
        }
        (Ok(()), None) if system.shared.targets.protocol().is_program() => {
            attempt.obstacle = program::perform(workload, &system, options, &mut attempt).err();
        }
        // The searches for another protocol send guessed requests, which could change what the cluster holds.
        (Ok(()), None) if !offer.has(Capability::OwnCluster) => {
            attempt.obstacle = each_once::perform(workload, &system, &mut attempt).err();
        }
        (Ok(()), None) => match workload.load.kind.replica {
            Replica::Answers | Replica::Drained | Replica::Nothing => {
                attempt.obstacle = each_once::perform(workload, &system, &mut attempt).err()
            }
            Replica::Values => ask::store(workload, &system, &mut attempt),
            Replica::Deliveries => attempt.obstacle = messages::chat(workload, &system, &mut attempt).err(),
            Replica::Logs => attempt.obstacle = messages::log(workload, &system, &mut attempt).err(),
        },
    }
    let has_links = system.shared.routing.is_none() && offer.has(Capability::Processes);
    if let Some(obstacle) = attempt.obstacle.as_mut().filter(|_| has_links) {
        let is_open = obstacle.sets.is_empty() && workload.load.kind.replica != Replica::Deliveries;
        if let Some(unlinked) = is_open.then(|| start::unlinked(workload, &system)).flatten() {
            *obstacle = unlinked;
        }
        obstacle.help.extend(
            system.shared.unreached_port(&system.nodes[0]).map(|why| format!("{}: {why}", system.nodes[0])),
        );
        obstacle.help.extend(system.shared.doubts());
        let ended = start::ended(&system, "meanwhile");
        obstacle.help.extend(ended.map(|ended| ended.what));
        for (node, error) in system.errors().iter().filter(|(_, error)| !obstacle.what.contains(*error)) {
            obstacle.help.push(format!("{node}'s log says: {error}"));
        }
    }
    attempt.used = system.used();
    let mistake = program::mistake(&system, true);
    end(system.system)?;
    match mistake {
        Some(mistake) => Err([vec![mistake.what], mistake.log].concat().join("\n  ")),
        None => Ok(attempt),
    }
}

fn end(system: System) -> Result<(), String> {
    let System { shared, runtime, messages, .. } = system;
    let programs = shared.programs.as_ref().map_or(Ok(()), |programs| programs.shut_down());
    let gone = shared.cluster.shutdown();
    drop(messages.end());
    let lost = shared.backend.lost();
    shared.backend.end(&shared.recorder, &mut Default::default());
    runtime.shutdown_timeout(Duration::from_millis(200));
    gone.map_err(|error| error.to_string()).and(programs).and(lost.map_or(Ok(()), Err))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_for_each_request_do_not_hide_the_others() {
        let requests = (0..50).map(|number| format!("12:00:{number} PUT /key{number} 404"));
        let lines = ["no disk".to_owned()].into_iter().chain(requests).chain(["bye".to_owned()]);
        assert_eq!(last_different(lines.collect()), ["no disk", "12:00:49 PUT /key49 404", "bye"]);
    }
}
