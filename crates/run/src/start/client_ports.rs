//! `find-port`: asking a node at which of its ports it serves clients.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use crate::context::RunContext;
use clients::load::Prober;
use config::list;

/// Has clients use the port of the node in `place` that answers their protocol best. `is_late`: the time for being choosy is
/// over, so any open port is asked, and any answer will do.
///
/// # Errors
/// It is not known yet.
pub async fn find(shared: &RunContext, place: usize, is_late: bool) -> Result<(), String> {
    let (id, targets) = (&shared.plan.ids[place], &shared.targets);
    // The clients of these are not the harness's own, or use no port.
    let has_no_use = shared.programs.is_some()
        || shared.routing.is_some()
        || targets.console(place).is_some()
        || targets.library(place).is_some();
    let asked = shared.plan.nodes[place]
        .asked_ports
        .as_deref()
        .filter(|_| place < shared.plan.with_clients && !has_no_use);
    let Some((asked, machine)) = asked.zip(shared.network.machine(id)) else { return Ok(()) };
    let mut is_known = shared.preparations[id].has_port.lock().await;
    if *is_known {
        return Ok(());
    }
    let open = shared.network.open_ports(id);
    // A strange request may harm a port that is meant for peers.
    let others = open.iter().filter(|port| (asked.is_empty() || is_late) && !asked.contains(port));
    let (mut best, mut why) = (None, String::from("it has opened no port that others can reach"));
    for port in asked.iter().filter(|port| open.contains(port)).chain(others) {
        machine.client_port.store(*port, Ordering::Relaxed);
        let Some(mut prober) = Prober::new(&shared.targets, shared.clients, place) else { continue };
        if let Err(error) = prober.ready().await {
            why = format!("at port {port}, {error}");
            continue;
        }
        let (understood, is_all) = prober.understood().await;
        best = best.filter(|(_, most, _)| *most >= understood).or(Some((*port, understood, is_all)));
        if is_all && understood > 0 {
            break;
        }
        why = format!("at port {port}, it does not answer all that the protocol asks");
    }
    // A port that opens later may answer better.
    let is_choice_whole = asked.iter().all(|port| open.contains(port));
    let found = best.filter(|(_, understood, is_all)| match understood {
        0 => is_late || asked.len() == 1 && asked == open,
        _ => is_late || *is_all || is_choice_whole,
    });
    machine.client_port.store(found.map_or(0, |(port, ..)| port), Ordering::Relaxed);
    *is_known = found.is_some();
    if *is_known { Ok(()) } else { Err(why) }
}

/// For the report: the ports that were chosen among several.
pub(crate) fn notes(shared: &RunContext) -> Vec<String> {
    let mut by_port: BTreeMap<u16, Vec<&String>> = BTreeMap::new();
    for id in shared.plan.replicas() {
        let port =
            shared.network.machine(id).map_or(0, |machine| machine.client_port.load(Ordering::Relaxed));
        if port != 0 && shared.network.open_ports(id).len() > 1 {
            by_port.entry(port).or_default().push(id);
        }
    }
    let note = |(port, nodes): (u16, Vec<_>)| {
        format!("clients used port {port} of {}, which answered their protocol best", list(&nodes, "and"))
    };
    by_port.into_iter().map(note).collect()
}
