//! Stores that do not replicate deletes.

use crate::causes::{Cause, MIN_WRITES};
use crate::facts::{Facts, KeyId, NodeId, Observation, Write};
use histories::history::Outcome;
use histories::history::hash::FastMap;

/// Whether a key deleted at `from` was ever seen to disappear from another node without a restart. A store that does
/// not replicate deletes lacks them regardless of faults.
pub fn replicates_deletes(facts: &Facts, from: NodeId) -> bool {
    let mut deleted: FastMap<KeyId, Vec<&Write>> = FastMap::default();
    for write in facts.writes.iter().filter(|write| write.node == from && write.deletes()) {
        deleted.entry(write.key).or_default().push(write);
    }
    let finals = facts.history.final_snapshots();
    let gone_at_last = |node: NodeId, key: KeyId| {
        let last = finals.get(facts.node_name(node))?;
        let held = last.snapshot()?.get(facts.key_name(key));
        held.is_none_or(|held| held.value.is_nil()).then_some(last.invoked_ns)
    };
    let went = |observation: &Observation, asked_ns: u64| {
        let between =
            |write: &&Write| observation.asked_ns() < write.op.end_ns() && write.op.invoked_ns < asked_ns;
        deleted[&observation.key].iter().any(between)
            && facts.same_life(observation.node, observation.asked_ns(), asked_ns)
    };
    let mut held: FastMap<(NodeId, KeyId), &Observation> = FastMap::default();
    let elsewhere = |observation: &&Observation| {
        observation.node != from && observation.is_local() && deleted.contains_key(&observation.key)
    };
    for observation in facts.observations.iter().filter(elsewhere) {
        let place = (observation.node, observation.key);
        if !observation.is_nil() {
            held.insert(place, observation);
        } else if held.get(&place).is_some_and(|before| went(before, observation.asked_ns())) {
            return true;
        }
    }
    held.iter().any(|(&(node, key), observation)| {
        gone_at_last(node, key).is_some_and(|asked_ns| went(observation, asked_ns))
    })
}

/// If `node` in the end still holds keys that were last deleted at `from`.
pub fn keeps_deleted(facts: &Facts, from: NodeId, node: NodeId) -> Cause {
    let finals = facts.history.final_snapshots();
    let Some(held) = finals.get(facts.node_name(node)).and_then(|op| op.snapshot()) else {
        return Cause::none();
    };
    let done = facts.writes.iter().filter(|write| write.op.outcome != Outcome::Fail);
    let last: FastMap<KeyId, &Write> = done.map(|write| (write.key, write)).collect();
    let deleted = last.values().filter(|write| write.node == from && write.deletes() && write.acked());
    let deleted: Vec<&str> = deleted.map(|write| facts.key_name(write.key)).collect();
    let kept = deleted.iter().filter(|key| held.get(**key).is_some_and(|held| !held.value.is_nil())).count();
    let is_habit = kept >= MIN_WRITES || kept > 1 && kept == deleted.len();
    Cause::when(is_habit, || {
        format!(
            "{} still holds {kept} of the {} keys that were deleted at {} and not written again.",
            facts.node_name(node),
            deleted.len(),
            facts.node_name(from)
        )
    })
}
