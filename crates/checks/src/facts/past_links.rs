//! Finds nodes that know what no link can have told them: replicas that share a file, a service or a device instead of
//! talking to each other. However they do it, a partition does not part them, so a run with one shows nothing.
//!
//! Each value is written once, at one node. Another node that shows it while every way between the two was cut, from
//! before the value was written until it was shown, has it from elsewhere. So has one to which nothing at all came on such a way
//! since. What the messages say does not matter: they may be compressed, encrypted or cut short in the record.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;

use histories::history::sent::Piece;
use histories::history::{History, Impact, Level, Op, Value};

use crate::facts::phantom::looks_like_default;
use crate::facts::reach::Reach;
use crate::findings::text::times;

/// Adds such nodes to [`History::bypasses`], with a remark that has the first proof of each pair.
pub fn note(history: &mut History) {
    // Nodes may learn values from folders that they share, and from tokens that clients pass on.
    let carries_tokens = || history.ops.iter().any(|op| op.level() == Some(Level::Session));
    let is_cut = history.faults.iter().any(|fault| fault.does(&[Impact::CutsLink]) && fault.took_effect);
    if !is_cut || history.contract.shares || carries_tokens() {
        return;
    }
    let found = find(history).into_iter();
    let (bypasses, proofs): (Vec<_>, Vec<_>) = found
        .map(|((from, to), (values, proof))| ((from.clone(), to.clone(), values.len() as u64), proof))
        .unzip();
    history.bypasses.extend(bypasses);
    history.remarks.extend(proofs);
}

/// Fewer values than this, at all nodes together, may be a coincidence, where a store is wrong about what it shows.
const MIN_VALUES: usize = 3;

/// What one node knows of another: the values, and the first proof.
type Proofs<'h> = BTreeMap<(&'h Arc<str>, &'h Arc<str>), (HashSet<&'h Value>, String)>;

fn find(history: &History) -> Proofs<'_> {
    let reach = Reach::new(history);
    let messages = Messages::new(history);
    let mut writes: HashMap<&Value, Option<&Op>> = HashMap::new();
    for op in history.ops.iter().filter(|op| op.writes()) {
        writes.entry(&op.value).and_modify(|known| *known = None).or_insert(Some(op));
    }
    let (mut proofs, mut wrong) = (Proofs::new(), HashSet::new());
    for (to, key, value, shown_ns) in shown(history) {
        let written = writes.get(value).copied().flatten();
        let is_of_key = |write: &&Op| write.key.is_none() || key.is_none() || write.key.as_ref() == key;
        let Some(write) = written.filter(is_of_key).filter(|write| write.invoked_ns <= shown_ns) else {
            wrong.insert(to);
            continue;
        };
        // Without a completion it is unknown which nodes were asked.
        let is_clear = write.end_index.is_some() && !history.asked_first.contains_key(&write.index);
        let Some(from) = write.node.as_ref().filter(|from| *from != to && is_clear) else { continue };
        let (Some(teller), Some(knower)) = (reach.find(from), reach.find(to)) else { continue };
        let since_ns = write.invoked_ns;
        let first_ns = |from, to| messages.first_ns(from, to, since_ns);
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
            (HashSet::new(), proof)
        });
        values.insert(value);
    }
    proofs.retain(|(_, to), _| !wrong.contains(to));
    let all: HashSet<&Value> = proofs.values().flat_map(|(values, _)| values.iter().copied()).collect();
    if all.len() < MIN_VALUES { Proofs::new() } else { proofs }
}

/// What each node sent each other one; `None` if some of it may not be listed.
struct Messages<'h>(Option<Vec<Vec<&'h [Piece]>>>);

impl<'h> Messages<'h> {
    fn new(history: &'h History) -> Self {
        let nodes = &history.contract.nodes;
        let sent = history.sent.as_ref().filter(|_| history.bypasses.is_empty());
        let of = |from: &String| nodes.iter().map(|to| sent?.pieces(from, to)).collect::<Option<Vec<_>>>();
        Messages(nodes.iter().map(of).collect())
    }

    /// When one node first sent another anything after `since_ns`, or may have.
    fn first_ns(&self, from: usize, to: usize, since_ns: u64) -> u64 {
        /// Times are rounded.
        const ROUNDED_NS: u64 = 1_000;
        let Some(all) = &self.0 else { return since_ns };
        let pieces = all[from][to];
        let first = pieces.partition_point(|(sent_ns, _)| sent_ns + ROUNDED_NS < since_ns);
        pieces.get(first).map_or(u64::MAX, |(sent_ns, _)| *sent_ns)
    }
}

/// Everything that nodes showed: the node, the key, the value, and when the answer was there, ns.
fn shown(history: &History) -> impl Iterator<Item = (&Arc<str>, Option<&Arc<str>>, &Value, u64)> {
    let answers = history.ops.iter().filter(|op| op.is_ok()).flat_map(|op| {
        let read = op.level().map(|_| (op.key.as_ref(), &op.value));
        let held = op.snapshot.iter().flat_map(|all| all.iter()).map(|(key, held)| (Some(key), &held.value));
        let entries = op.shown_entries().iter().map(|entry| (op.key.as_ref(), &entry.value));
        let all = read.into_iter().chain(held).chain(entries);
        all.filter_map(|(key, value)| Some((op.node.as_ref()?, key, value, op.end_ns())))
    });
    let delivered =
        history.deliveries.iter().map(|one| (&one.node, one.key.as_ref(), &one.entry.value, one.time_ns));
    answers.chain(delivered).filter(|(_, _, value, _)| !looks_like_default(value))
}
