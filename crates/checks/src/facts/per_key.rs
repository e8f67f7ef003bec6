//! Detects whether versions count the writes of each key, instead of coming from one Lamport clock per node.
//!
//! A store may number the versions of each key separately: 1, 2, 3 under `k1`, and 1, 2 under `k2`. Timestamps of
//! different keys are then not comparable. The values tell the two apart:
//!
//! - A per-key number never exceeds the number of writes invoked for its key so far. A clock that every write of its
//!   node advances soon does.
//! - A node's next write, to another key, often has a smaller per-key number. A clock always returns a greater one,
//!   even if it ignores the timestamps of other nodes. A clock that does not always advance repeats a number under the
//!   same key, but gives no smaller one. A node that does both has lost a value, and with it the count of that key.
//!
//! If the run is too short to tell, timestamps of different keys are treated as incomparable.

use std::cmp::Ordering;

use crate::facts::groups::Groups;
use crate::facts::{Facts, KeyId, NodeId, Write, WriteId};
use histories::history::Number;
use histories::history::hash::{FastMap, FastSet};

/// Number of writes, each with a greater version than its node's previous write to another key, that shows a node-wide
/// clock.
const BY_ONE_CLOCK: usize = 8;

/// Whether the known versions count the writes of their key; `None` if there are too few to tell. O(n log n).
pub fn counts_per_key(facts: &Facts) -> Option<bool> {
    // In order of invocation, as the writes are.
    let asked =
        Groups::new(facts.keys.all().len(), (0..).zip(&facts.writes).map(|(id, write)| (write.key, id)));
    let mut last_of_key: FastMap<(NodeId, KeyId), WriteId> = FastMap::default();
    let mut last: FastMap<NodeId, WriteId> = FastMap::default();
    let (mut grew, mut fell) = (0, 0);
    // Nodes that did not count a write of a key, and those that gave a write of another key a smaller number.
    let (mut stuck, mut falling) = (FastSet::default(), FastSet::default());
    for (id, write) in facts.writes.iter().enumerate() {
        let Some(stamp) = write.stamp else { continue };
        let until =
            asked.of(write.key).partition_point(|id| facts.write(*id).op.invoked_ns <= write.acked_ns());
        if !matches!(stamp.ts, Number::Int(count) if count >= 0 && count as u64 <= until as u64) {
            return Some(false);
        }
        if !write.acked() {
            continue;
        }
        let own = last_of_key.insert((write.node, write.key), id as WriteId);
        if own.and_then(|before| step(facts, before, write)).is_some_and(Ordering::is_le) {
            stuck.insert(write.node);
        }
        let before = last.insert(write.node, id as WriteId);
        let other = before.filter(|before| facts.write(*before).key != write.key);
        match other.and_then(|before| step(facts, before, write)) {
            Some(Ordering::Greater) => grew += 1,
            Some(step) => {
                fell += 1;
                if step.is_lt() {
                    falling.insert(write.node);
                }
            }
            None => {}
        }
    }
    if !stuck.is_subset(&falling) {
        return Some(false);
    }
    (fell > 0 || grew >= BY_ONE_CLOCK).then_some(fell > 0)
}

/// How the number of `write` compares with that of `before`; `None` unless the node acknowledged `before` earlier in the same
/// life.
fn step(facts: &Facts, before: WriteId, write: &Write) -> Option<Ordering> {
    let before = facts.write(before);
    let number = |write: &Write| write.stamp.map(|stamp| stamp.ts);
    let ordered = before.acked_ns() < write.op.invoked_ns
        && facts.same_life(write.node, before.op.invoked_ns, write.acked_ns());
    ordered.then(|| number(write).cmp(&number(before)))
}
