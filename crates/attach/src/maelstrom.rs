//! Tries nodes that speak Maelstrom's protocol. There is nothing to search for.

use std::sync::Arc;

use super::outcome::{Obstacle, TryOutcome};
use super::running::Running;
use super::{each_once, start};
use run::observe::routed::Routing;
use workload::Workload;

/// Introduces the nodes, and performs each operation once.
pub(super) fn perform(
    workload: &Workload,
    system: &Running,
    routing: &Routing,
    attempt: &mut TryOutcome,
) -> Result<(), Obstacle> {
    let shared = &system.shared;
    let ready = system.nodes.iter().enumerate().map(|(place, node)| {
        Arc::clone(shared).await_ready(place, node.clone(), shared.cluster.pid(node).unwrap_or_default())
    });
    let ready = system.runtime.block_on(async {
        tokio::select! {
            ready = futures_util::future::try_join_all(ready) => ready.map(drop),
            () = system.over() => Err("the time is over".to_owned()),
        }
    });
    let performed = ready
        .map_err(|why| Obstacle::new(format!("A node is not ready: {why}")))
        .and_then(|()| each_once::perform(workload, system, attempt));
    // Before a node's input is closed, which ends it.
    let ended = performed.is_err().then(|| start::ended(system, "meanwhile")).flatten();
    match routing.conclude(&shared.cluster) {
        Some(slip) => Err(Obstacle { log: slip.log, ..Obstacle::new(slip.what) }),
        None => ended.map_or(performed, Err),
    }
}
