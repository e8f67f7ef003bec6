//! Tries a system through its client program. There is nothing to search for: the program says what the nodes can do.

use super::ask::meaning;
use super::outcome::{Obstacle, Row, TryOutcome};
use super::running::Running;
use super::{each_once, watch};
use clients::client::Request;
use histories::history::Value;
use reports::results::Failure;
use run::options::Options;
use run::start::client_programs;
use run::start::libraries;
use workload::Workload;

/// Starts the program, waits for the nodes, and performs each operation once.
pub(super) fn perform(
    workload: &Workload,
    system: &Running,
    options: &Options,
    attempt: &mut TryOutcome,
) -> Result<(), Obstacle> {
    client_programs::start(system, options).map_err(|failure| Obstacle::new(failure.what))?;
    let protocol = system.shared.targets.protocol();
    let mut probe = |f: &str, within| {
        let time_limit = system.allow(within);
        for (place, node) in system.nodes.iter().enumerate().filter(|_| protocol.has(f)) {
            let ask =
                || system.ask(place, protocol, &Request::new(f, "", &Value::Nil), workload.client.timeout);
            let (answer, exchange) = time_limit
                .retry(ask, |(answer, _)| answer.error.is_none() || mistake(system, false).is_some());
            attempt.rows.push(Row::of(format!("{f} at {node}"), &exchange, meaning(f, &answer)));
            if let Some(error) = answer.error {
                let obstacle = Obstacle::new(format!("`{f}` does not succeed at {node}: {error}"));
                return Err(Obstacle { log: system.last_lines(node), ..obstacle });
            }
        }
        Ok(())
    };
    probe("ready", workload.cluster.ready_within)?;
    probe("status", workload.cluster.ready_within)?;
    each_once::perform(workload, system, attempt)?;
    watch::perform(workload, system, attempt)
}

/// The program's mistake, if it has made one. Without faults, a crash is one too. `is_over`: nothing more will be asked.
pub(super) fn mistake(system: &Running, is_over: bool) -> Option<Failure> {
    let Some(all) = &system.shared.programs else {
        return is_over.then(|| libraries::conclude(&system.shared)).flatten();
    };
    let mistake = if is_over { all.conclude() } else { all.mistake() };
    mistake.cloned().or_else(|| all.crashes()).as_ref().map(client_programs::failure)
}
