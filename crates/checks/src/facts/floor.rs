//! Replays a history in real-time order and tracks the lowest version that a node may show.

use std::hash::Hash;

use crate::facts::stamp::Stamp;
use crate::facts::{Facts, LifeId, NodeId, ObservationId, Witness, WriteId};
use histories::history::hash::FastMap;

#[derive(Clone, Copy)]
pub enum ReplayEvent {
    Invoked(Witness),
    Returned(Witness),
}

/// Calls `see` for the invocation and the return of every acknowledged write and every observation, in time order. At
/// equal times invocations come first, so that such operations count as concurrent. O(n log n).
pub fn replay(facts: &Facts, mut see: impl FnMut(ReplayEvent)) {
    let writes = (0..facts.writes.len() as WriteId).filter(|id| facts.write(*id).acked()).map(Witness::Write);
    let observations = (0..facts.observations.len() as ObservationId).map(Witness::Observation);
    let mut moments = Vec::with_capacity(2 * (facts.writes.len() + facts.observations.len()));
    for witness in writes.chain(observations) {
        let op = facts.op(witness);
        moments.push((op.invoked_ns, false, op.index, witness));
        moments.push((op.end_ns(), true, op.index, witness));
    }
    moments.sort_by_key(|(ns, answered, index, _)| (*ns, *answered, *index));
    for (_, answered, _, witness) in moments {
        see(if answered { ReplayEvent::Returned(witness) } else { ReplayEvent::Invoked(witness) });
    }
}

/// The greatest version proven so far, per `K` and life of a node, and the greatest that also survives restarts.
pub struct ProvenVersions<K> {
    life: FastMap<(K, LifeId), (Stamp, Witness)>,
    ever: FastMap<K, (Stamp, Witness)>,
}

impl<K: Copy + Eq + Hash> ProvenVersions<K> {
    pub fn new() -> Self {
        ProvenVersions { life: FastMap::default(), ever: FastMap::default() }
    }

    /// Takes a witness into account. A witness without a known version is ignored.
    pub fn raise(&mut self, facts: &Facts, key: K, witness: Witness) {
        let Some(stamp) = facts.stamp(witness) else { return };
        let higher = |known: &mut (Stamp, Witness)| {
            if known.0 < stamp {
                *known = (stamp, witness);
            }
        };
        if facts.durable(witness) {
            self.ever.entry(key).and_modify(higher).or_insert((stamp, witness));
        }
        self.life.entry((key, facts.life_of(witness))).and_modify(higher).or_insert((stamp, witness));
    }

    /// The greatest version that `node` must still have when it returns an answer at `until_ns`.
    pub fn binding(&self, facts: &Facts, key: K, node: NodeId, until_ns: u64) -> Option<(Stamp, Witness)> {
        let life = self.life.get(&(key, facts.life_until(node, until_ns))).copied();
        let ever = self.ever.get(&key).copied();
        match (life, ever) {
            (Some(life), Some(ever)) => Some(if life.0 >= ever.0 { life } else { ever }),
            (life, ever) => life.or(ever),
        }
    }

    /// The greatest version proven within one life.
    pub fn in_life(&self, key: K, life: LifeId) -> Option<(Stamp, Witness)> {
        self.life.get(&(key, life)).copied()
    }
}
