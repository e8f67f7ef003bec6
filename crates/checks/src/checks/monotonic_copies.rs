//! `monotonic-copies`: [`convergence`](super::convergence), and no node's own copy goes back on the way there. Final states alone do
//! not show a node that stores whatever arrives last, if a periodic exchange repairs it.
//!
//! **Definition.** A write is older than another if one process of one node acknowledged both, and the first before the second
//! began. A process that has shown a write in a plain or eventual read does not show an older one of that key afterwards.
//!
//! **Soundness.** A leader's versions grow, and so does a Lamport clock, so no version has to be shown. Writes that different
//! processes took are not compared, as a deposed leader may give a low version late.
//!
//! **Complexity.** O(n log n).

use super::convergence::CONVERGENCE;
use crate::facts::floor::{ReplayEvent, replay};
use crate::facts::{Facts, LifeId, NodeId, Witness};
use crate::findings::proofs::{Proofs, node};
use crate::findings::text::at;
use crate::{Check, CheckResult, Run, Verdict};
use histories::history::hash::FastMap;
use histories::history::{Level, Op};

pub static MONOTONIC_COPIES: Check = Check {
    name: "monotonic-copies",
    about: "Replicas agree in the end, and none ever replaces a value by an older one.",
    default_mode: |_| None,
    check,
    ..CONVERGENCE
};

fn check(run: &Run) -> CheckResult {
    let (facts, of_convergence) = (run.facts(), (CONVERGENCE.check)(run));
    let (mut proofs, mut saw_change) = (Proofs::new(run.history), false);
    // By key and the processes that showed and took them: the write that began last, and the read that showed it.
    let mut newest: FastMap<_, (&Op, &Op)> = FastMap::default();
    replay(facts, |moment| {
        let (ReplayEvent::Invoked(Witness::Observation(id))
        | ReplayEvent::Returned(Witness::Observation(id))) = moment
        else {
            return;
        };
        let read = facts.observation(id);
        let is_own_copy = read.is_at(Level::Eventual) || read.is_at(Level::Plain) && read.is_local();
        let write = read.writer.map(|id| facts.write(id));
        let Some(write) = write.filter(|write| is_own_copy && write.acked() && write.key == read.key) else {
            return;
        };
        let Some(processes) = process(facts, read.node, read.op).zip(process(facts, write.node, write.op))
        else {
            return;
        };
        let place = (read.key, processes);
        match (moment, newest.get(&place).copied()) {
            (ReplayEvent::Returned(_), known)
                if known.is_none_or(|(newer, _)| newer.invoked_ns < write.op.invoked_ns) =>
            {
                saw_change |= known.is_some() && read.node != write.node;
                newest.insert(place, (write.op, read.op));
            }
            (ReplayEvent::Invoked(_), Some((newer, shown))) if write.acked_ns() < newer.invoked_ns => {
                proofs.add(("version-backwards", read.op.key.as_deref()), &[read.op], &[write.op, newer, shown], || {
                    format!(
                        "{} showed {} at {}, and {} at {}. That is older: {} had acknowledged it before the other write began.",
                        node(read.op), shown.value, at(shown.end_ns()), read.value, at(read.answered_ns()), node(write.op)
                    )
                });
            }
            _ => {}
        }
    });
    if !saw_change {
        proofs.doubt("no node showed two writes of a key that another node took; that needs plain or eventual reads in `mix`, and so few `keys` that they often change");
    }
    let own = proofs.conclude(of_convergence.evidence.clone());
    if own.verdict == Verdict::Valid || of_convergence.verdict == Verdict::Invalid {
        of_convergence
    } else {
        own
    }
}

/// The process of `node` that answered `op`, unless there was a restart meanwhile.
fn process(facts: &Facts, node: NodeId, op: &Op) -> Option<(NodeId, LifeId)> {
    facts.same_life(node, op.invoked_ns, op.end_ns()).then(|| (node, facts.life_from(node, op.invoked_ns)))
}
