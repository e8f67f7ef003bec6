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
//!
//! Such a number may also begin again at 1 when its key is written after a delete, as `version` does in etcd. Then it
//! orders only writes without a delete between them.

use std::cmp::Ordering;
use std::collections::BTreeSet;

use crate::facts::groups::Groups;
use crate::facts::{Facts, KeyId, NodeId, Write, WriteId};
use histories::history::hash::{FastMap, FastSet};
use histories::history::{Number, Outcome};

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

/// Whether the versions of a key begin anew after a delete: most writes that follow one have a number that does not
/// exceed the number of writes since, and one of them has no greater number than a write before the delete. If no write shows
/// that they go on, it is enough that they may have begun anew. O(n log n).
pub fn begin_anew(writes: &[Write]) -> bool {
    let mut keys: FastMap<KeyId, Vec<&Write>> = FastMap::default();
    for write in writes.iter().filter(|write| write.may_delete()) {
        keys.entry(write.key).or_default();
    }
    for write in writes {
        keys.entry(write.key).and_modify(|of_key| of_key.push(write));
    }
    let (mut anew, mut onward, mut repeated) = (0, 0, false);
    for of_key in keys.values() {
        let mut by_end = of_key.clone();
        by_end.sort_by_key(|write| write.acked_ns());
        let ended_before = |ns: u64| by_end.partition_point(|write| write.acked_ns() < ns);
        // The greatest number acknowledged so far, and when the last delete was invoked with that number before it.
        let (mut ended, mut top, mut deleted) = (0, None, None);
        for write in of_key {
            while let Some(before) =
                by_end.get(ended).filter(|before| before.acked_ns() < write.op.invoked_ns)
            {
                match before.deletes() {
                    true => deleted = Some((before.op.invoked_ns, top)),
                    false => top = top.max(before.stamp.map(|stamp| stamp.ts)),
                }
                ended += 1;
            }
            let Some((stamp, (deleted_ns, top))) = write.stamp.zip(deleted).filter(|_| !write.deletes())
            else {
                continue;
            };
            let asked = of_key.partition_point(|other| other.op.invoked_ns <= write.acked_ns());
            let since = asked - ended_before(deleted_ns);
            if matches!(stamp.ts, Number::Int(count) if count >= 0 && count as u64 <= since as u64) {
                anew += 1;
                repeated |= Some(stamp.ts) <= top;
            } else {
                onward += 1;
            }
        }
    }
    let may_have_repeated =
        || keys.values().try_fold(false, |found, of_key| Some(found | may_repeat(of_key)?));
    (repeated && anew > onward) || (onward == 0 && may_have_repeated() == Some(true))
}

/// Whether a write may have begun a new count below the number of another: a delete had been invoked, and there were writes
/// enough for both counts. `None` if a number is no count of this key. `of_key` is in order of invocation.
fn may_repeat(of_key: &[&Write]) -> Option<bool> {
    let number = |write: &Write| match write.stamp?.ts {
        Number::Int(count) => Some(count),
        _ => Some(i64::MAX),
    };
    let mut by_end: Vec<_> = of_key.iter().enumerate().collect();
    by_end.sort_by_key(|(_, write)| write.acked_ns());
    let mut asked = of_key.iter().enumerate().peekable();
    let (mut numbers, mut values, mut deletes, mut found) = (BTreeSet::new(), 0, 0, false);
    for (place, write) in by_end {
        while let Some((place, other)) = asked.next_if(|(_, other)| other.op.invoked_ns <= write.acked_ns()) {
            numbers.extend(number(other).map(|count| (count, place)));
            values += i64::from(!other.deletes() && other.op.outcome != Outcome::Fail);
            deletes += i64::from(other.may_delete());
        }
        let Some(count) = number(write) else { continue };
        if count < 0 || count > values + deletes {
            return None;
        }
        // A delete may take the next number of the count that it ends.
        let fits = |&(top, other): &(i64, usize)| top <= values + i64::from(of_key[other].deletes()) - count;
        let mut others = numbers.range((count, 0)..).filter(|(_, other)| *other != place).take(2);
        found |= deletes > 0 && !write.deletes() && others.any(fits);
    }
    Some(found)
}
