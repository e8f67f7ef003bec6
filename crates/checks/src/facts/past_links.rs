//! Detects nodes that bypass the links, for example through a shared file, service or device. A partition does not separate
//! them, so it tests nothing.
//!
//! Each value is written once, at one node. Another node that shows it bypassed the links if every path between the two was
//! cut, or carried no data, from before the write until the value was shown. Message contents are ignored: they may be
//! compressed, encrypted or truncated in the record.

use std::collections::BTreeMap;

use histories::history::hash::{FastMap, FastSet};
use histories::history::{History, Impact, Level, Name, Op, Value};

use crate::facts::phantom::looks_like_default;
use crate::facts::reach::Reach;
use crate::facts::reach::transfers::Transfers;
use crate::findings::text::times;

/// Adds such nodes to [`History::bypasses`], with a remark that has the first proof of each pair.
pub fn note(history: &mut History) {
    // Nodes may learn values from folders that they share, and from tokens that clients pass on.
    let carries_tokens = || history.ops.iter().any(|op| op.level() == Some(Level::Session));
    let is_cut = history.faults.iter().any(|fault| fault.does(&[Impact::CutsLink]) && fault.took_effect);
    if !is_cut || history.contract.shares || carries_tokens() {
        return;
    }
    // A value may have come by way of a node that gets no clients.
    if history.lives.keys().any(|node| !history.contract.nodes.iter().any(|own| **own == **node)) {
        return;
    }
    let found = find(history).into_iter();
    let (bypasses, proofs): (Vec<_>, Vec<_>) =
        found.map(|((from, to), (values, proof))| ((*from, *to, values.len() as u64), proof)).unzip();
    history.bypasses.extend(bypasses);
    history.remarks.extend(proofs);
}

/// Fewer values in total may be a coincidence in a store that returns wrong values.
const MIN_VALUES: usize = 3;

/// Per pair of nodes: the leaked values and the first proof.
type Proofs<'h> = BTreeMap<(&'h Name, &'h Name), (FastSet<&'h Value>, String)>;

fn find(history: &History) -> Proofs<'_> {
    let reach = Reach::new(history);
    let transfers = Transfers::new(history);
    let mut writes: FastMap<&Value, Option<&Op>> = FastMap::default();
    for op in history.ops.iter().filter(|op| op.writes()) {
        writes.entry(&op.value).and_modify(|known| *known = None).or_insert(Some(op));
    }
    let (mut proofs, mut wrong) = (Proofs::new(), FastSet::default());
    for (to, key, value, shown_ns) in shown(history) {
        let written = writes.get(value).copied().flatten();
        let is_of_key = |write: &&Op| write.key.is_none() || key.is_none() || write.key.as_ref() == key;
        let Some(write) = written.filter(is_of_key).filter(|write| write.invoked_ns <= shown_ns) else {
            wrong.insert(to);
            continue;
        };
        // Without a completion it is unknown which nodes were asked.
        let is_clear = write.end_index().is_some() && !history.asked_first.contains_key(&write.index);
        let Some(from) = write.node.as_ref().filter(|from| *from != to && is_clear) else { continue };
        let (Some(teller), Some(knower)) = (reach.find(from), reach.find(to)) else { continue };
        let since_ns = write.invoked_ns;
        let first_ns = |from, to| transfers.first_ns(from, to, since_ns);
        if reach.can_tell((teller, knower), first_ns, shown_ns) {
            continue;
        }
        let is_cut = !reach.can_tell((teller, knower), |_, _| since_ns, shown_ns);
        let (values, _) = proofs.entry((from, to)).or_insert_with(|| {
            let [written, shown] = times([write.invoked_ns, shown_ns]);
            let why = if is_cut { "while no link could carry it" } else { "and since then no message came that could have brought it" };
            let proof = format!(
                "{to} showed {value} at {shown}, which {from} had been given at {written}, {why} to {to}: the nodes share something else, such \
                 as a file, a service or a device"
            );
            (FastSet::default(), proof)
        });
        values.insert(value);
    }
    proofs.retain(|(_, to), _| !wrong.contains(to));
    let all: FastSet<&Value> = proofs.values().flat_map(|(values, _)| values.iter().copied()).collect();
    if all.len() < MIN_VALUES { Proofs::new() } else { proofs }
}

/// Everything that nodes showed: (node, key, value, response time in ns).
fn shown(history: &History) -> impl Iterator<Item = (&Name, Option<&Name>, &Value, u64)> {
    let answers = history.ops.iter().filter(|op| op.is_ok()).flat_map(|op| {
        let read = op.level().map(|_| (op.key.as_ref(), &op.value));
        let held =
            op.snapshot().into_iter().flat_map(|all| all.iter()).map(|(key, held)| (Some(key), &held.value));
        let entries = op.shown_entries().iter().map(|entry| (op.key.as_ref(), &entry.value));
        let all = read.into_iter().chain(held).chain(entries);
        all.filter_map(|(key, value)| Some((op.node.as_ref()?, key, value, op.end_ns())))
    });
    let delivered =
        history.deliveries.iter().map(|one| (&one.node, one.key.as_ref(), &one.entry.value, one.time_ns));
    answers.chain(delivered).filter(|(_, _, value, _)| !looks_like_default(value))
}
