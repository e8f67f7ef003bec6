//! `keeps-clock`: after a restart a node's timestamps stay above its earlier ones, whatever else it lost.
//!
//! Timestamps that only the restarted node knew may be lost. So only timestamps count that every other node had shown
//! before the new process started. A node that asks any peer before it takes a write knows them, and so does a node
//! that saves its clock to a file or initialises it from the wall clock.

use super::LwwViolation;
use crate::facts::floor::{ReplayEvent, replay};
use crate::facts::{Facts, LifeId, NodeId, ObservationId, Witness, WriteId};
use crate::findings::Findings;
use histories::history::Number;
use histories::history::hash::FastMap;

/// A timestamp assigned by one node and shown by another.
#[derive(Clone, Copy)]
struct SharedTimestamp {
    ts: Number,
    write: WriteId,
    shown: ObservationId,
}

/// Checks writes of restarted nodes. Returns the number of writes compared.
pub fn judge(facts: &Facts, findings: &mut Findings<LwwViolation>) -> u64 {
    // Durable timestamps are already checked; and per-key versions have no clock.
    if facts.disk || !facts.history.contract.keeps_clock || facts.per_key != Some(false) {
        return 0;
    }
    let mut starts = facts.starts().into_iter().peekable();
    // By (assigning node, showing node): the greatest timestamp, and the life of the showing node.
    let mut shown: FastMap<(NodeId, NodeId), (LifeId, SharedTimestamp)> = FastMap::default();
    let mut bound: FastMap<(NodeId, LifeId), SharedTimestamp> = FastMap::default();
    let mut judged = 0;
    replay(facts, |moment| {
        let (witness, now_ns) = match moment {
            ReplayEvent::Invoked(witness) => (witness, facts.op(witness).invoked_ns),
            ReplayEvent::Returned(witness) => (witness, facts.op(witness).end_ns()),
        };
        while let Some((started_ns, node, life)) = starts.next_if(|(started_ns, ..)| *started_ns <= now_ns) {
            let known = |other: NodeId| {
                let (life, given) = shown.get(&(node, other))?;
                let up = facts.life_until(other, started_ns) == *life;
                up.then_some(*given)
            };
            let others = facts.nodes.all().filter(|other| *other != node).map(known);
            let others: Option<Vec<SharedTimestamp>> = others.collect();
            if let Some(least) = others.and_then(|all| all.into_iter().min_by_key(|given| given.ts)) {
                bound.insert((node, life), least);
            }
        }
        match (moment, witness) {
            (ReplayEvent::Returned(_), Witness::Observation(id)) => record_shown(facts, id, &mut shown),
            (ReplayEvent::Returned(_), Witness::Write(id)) => {
                let write = facts.write(id);
                let life = facts.life_from(write.node, write.op.invoked_ns);
                let certain = life == facts.life_until(write.node, write.acked_ns());
                let Some(given) = bound.get(&(write.node, life)).filter(|_| certain) else { return };
                let Some(stamp) = write.stamp else { return };
                judged += 1;
                if stamp.ts <= given.ts {
                    findings.add(
                        facts,
                        LwwViolation::Restarted { before: given.write, shown: given.shown, write: id },
                    );
                }
            }
            (ReplayEvent::Invoked(_), _) => {}
        }
    });
    judged
}

/// Records that a node showed a write acknowledged by another node.
fn record_shown(
    facts: &Facts,
    id: ObservationId,
    shown: &mut FastMap<(NodeId, NodeId), (LifeId, SharedTimestamp)>,
) {
    let observation = facts.observation(id);
    let Some(writer) = observation.writer.filter(|_| observation.is_local()) else { return };
    let write = facts.write(writer);
    let Some(stamp) = write.stamp.filter(|_| write.acked() && write.node != observation.node) else { return };
    let life = facts.life_of(Witness::Observation(id));
    let given = SharedTimestamp { ts: stamp.ts, write: writer, shown: id };
    let known = shown.entry((write.node, observation.node)).or_insert((life, given));
    if known.0 != life || known.1.ts < given.ts {
        *known = (life, given);
    }
}
