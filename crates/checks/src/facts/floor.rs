//! Replays a history in real-time order and tracks the lowest version that a node may show.

use std::hash::Hash;

use crate::facts::stamp::Stamp;
use crate::facts::{Facts, LifeId, NodeId, Witness};
use histories::history::hash::FastMap;

#[derive(Clone, Copy)]
pub enum ReplayEvent {
    Invoked(Witness),
    Returned(Witness),
}

/// The witnesses in the order of their invocations, and in that of their returns. Each is the index of a write, or that of an observation
/// after the number of writes. O(n log n).
fn replay_order(facts: &Facts) -> [Vec<u32>; 2] {
    let all = 0..(facts.writes.len() + facts.observations.len()) as u32;
    let op = |at: &u32| facts.op(witness(facts, *at));
    let mut invoked = Vec::from_iter(all.filter(|at| op(at).is_ok()));
    // Both parts are in order already, so that this only merges them.
    invoked.sort_by_key(|at| (op(at).invoked_ns, op(at).index));
    let mut returned = invoked.clone();
    returned.sort_by_key(|at| (op(at).end_ns(), op(at).index));
    [invoked, returned]
}

fn witness(facts: &Facts, at: u32) -> Witness {
    at.checked_sub(facts.writes.len() as u32).map_or(Witness::Write(at), Witness::Observation)
}

/// Calls `see` for the invocation and the return of every acknowledged write and every observation, in time order. At
/// equal times invocations come first, so that such operations count as concurrent.
pub fn replay(facts: &Facts, mut see: impl FnMut(ReplayEvent)) {
    let [invoked, returned] = facts.replay_order.get_or_init(|| replay_order(facts));
    let mut returned = returned.iter().map(|at| witness(facts, *at)).peekable();
    for witness in invoked.iter().map(|at| witness(facts, *at)) {
        let now_ns = facts.op(witness).invoked_ns;
        while let Some(earlier) = returned.next_if(|earlier| facts.op(*earlier).end_ns() < now_ns) {
            see(ReplayEvent::Returned(earlier));
        }
        see(ReplayEvent::Invoked(witness));
    }
    returned.for_each(|witness| see(ReplayEvent::Returned(witness)));
}

/// The greatest version proven so far, per `K` and life of a node, and the greatest that also survives restarts.
pub struct ProvenVersions<K> {
    life: FastMap<(K, LifeId), Witness>,
    ever: FastMap<K, Witness>,
}

impl<K: Copy + Eq + Hash> ProvenVersions<K> {
    pub fn new() -> Self {
        ProvenVersions { life: FastMap::default(), ever: FastMap::default() }
    }

    /// Takes a witness into account. A witness without a known version is ignored.
    pub fn raise(&mut self, facts: &Facts, key: K, witness: Witness) {
        let Some(stamp) = facts.stamp(witness) else { return };
        let higher = |known: &mut Witness| {
            if facts.stamp(*known) < Some(stamp) {
                *known = witness;
            }
        };
        if facts.durable(witness) {
            self.ever.entry(key).and_modify(higher).or_insert(witness);
        }
        self.life.entry((key, facts.life_of(witness))).and_modify(higher).or_insert(witness);
    }

    /// The greatest version that `node` must still have when it returns an answer at `until_ns`.
    pub fn binding(&self, facts: &Facts, key: K, node: NodeId, until_ns: u64) -> Option<(Stamp, Witness)> {
        let life = self.in_life(facts, key, facts.life_until(node, until_ns));
        let ever = self.ever.get(&key).and_then(|witness| facts.stamp(*witness).zip(Some(*witness)));
        match (life, ever) {
            (Some(life), Some(ever)) => Some(if life.0 >= ever.0 { life } else { ever }),
            (life, ever) => life.or(ever),
        }
    }

    /// The greatest version proven within one life.
    pub fn in_life(&self, facts: &Facts, key: K, life: LifeId) -> Option<(Stamp, Witness)> {
        let witness = *self.life.get(&(key, life))?;
        Some((facts.stamp(witness)?, witness))
    }
}
