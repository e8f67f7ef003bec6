//! Who was a member at a time, for checks that count replicas and majorities.
//!
//! A change takes effect somewhere between its start and its end, or, if it has failed, perhaps never. So there are two bounds.

use histories::history::{Fault, History, Maintenance};

fn changes<'h>(history: &'h History, node: &str) -> impl Iterator<Item = (&'h Fault, Maintenance)> {
    let own = history.faults.iter().filter(move |fault| fault.target.iter().any(|it| &**it == node));
    own.filter_map(|fault| Some((fault, Maintenance::of(&fault.f).filter(|it| it.changes_members())?)))
}

/// Whether `node` was a member throughout an interval, or at no time of it. `None`: neither is certain.
pub fn was_member(history: &History, node: &str, from_ns: u64, to_ns: u64) -> Option<bool> {
    let Some((last, work)) = changes(history, node).take_while(|(it, _)| it.began_ns <= to_ns).last() else {
        let first = changes(history, node).next();
        return Some(
            first.map_or_else(|| history.is_final_member(node), |(_, work)| work == Maintenance::Leave),
        );
    };
    let is_done = last.took_effect && last.ended_ns.is_some_and(|ended_ns| ended_ns <= from_ns);
    // The others still count a node that was merely stopped.
    let is_known =
        work == Maintenance::Join || last.evidence.exits.is_empty() && last.evidence.idle != Some(true);
    (is_done && is_known).then_some(work == Maintenance::Join)
}

/// How many nodes were certainly members throughout an interval, and how many may have been at some time of it.
pub fn count(history: &History, from_ns: u64, to_ns: u64) -> (u64, u64) {
    let each = history.contract.nodes.iter().map(|node| was_member(history, node, from_ns, to_ns));
    each.fold((0, 0), |(least, most), was| {
        (least + u64::from(was == Some(true)), most + u64::from(was != Some(false)))
    })
}

/// The nodes that ran without clients.
pub fn others(history: &History) -> impl Iterator<Item = &str> {
    let nodes = &history.contract.nodes;
    history
        .lives
        .keys()
        .map(|node| &**node)
        .filter(|node| !nodes.is_empty() && nodes.iter().all(|own| own != node))
}
