//! Detects whether the versions of a key begin again at 1 when it is written after a delete, as `version` does in etcd. They then
//! order only writes without a delete between them.
//!
//! Small numbers alone do not show that: the Lamport clocks of several nodes give them too, and there the versions must still
//! decide. So a version must have been repeated, or have fallen, where none does in a correct store that counts on, and a
//! delete must explain that.

use crate::facts::stamp::Stamp;
use crate::facts::{Facts, KeyId, NodeId, Write, WriteId};
use histories::history::hash::FastMap;
use histories::history::{Level, Number, Outcome};

/// Whether the versions begin anew. O(n log n), and a pass over the deletes of its key for each fall to a small number.
pub fn begin_anew(facts: &Facts) -> bool {
    let mut keys: FastMap<KeyId, DeletedKey> = FastMap::default();
    for write in facts.writes.iter().filter(|write| write.may_delete()) {
        keys.entry(write.key).or_default().deletes.push(write);
    }
    for write in facts.writes.iter().filter(|write| write.op.outcome != Outcome::Fail) {
        keys.entry(write.key).and_modify(|key| key.by_start.push(write));
    }
    for key in keys.values_mut() {
        key.by_end.clone_from(&key.by_start);
        key.by_end.sort_by_key(|write| write.acked_ns());
    }
    let votes: i64 = keys.values().map(DeletedKey::votes).sum();
    !keys.is_empty() && votes >= 0 && (keys.values().any(DeletedKey::has_twins) || has_fallen(facts, &keys))
}

/// The writes of a key that may have been deleted.
#[derive(Default)]
struct DeletedKey<'f, 'h> {
    deletes: Vec<&'f Write<'h>>,
    by_start: Vec<&'f Write<'h>>,
    by_end: Vec<&'f Write<'h>>,
}

impl DeletedKey<'_, '_> {
    /// Whether the number of `write` can count the writes from `from_ns` on.
    fn may_count_from(&self, from_ns: u64, write: &Write) -> bool {
        let asked = self.by_start.partition_point(|other| other.op.invoked_ns <= write.acked_ns());
        let since = asked.saturating_sub(self.by_end.partition_point(|other| other.acked_ns() < from_ns));
        let fits =
            |stamp: Stamp| matches!(stamp.ts, Number::Int(count) if (0..=since as i64).contains(&count));
        from_ns <= write.acked_ns() && write.stamp.is_some_and(fits)
    }

    /// Whether `write` may belong to a new count that a delete has begun after `before`, which may be that delete.
    fn explains(&self, before: &Write, write: &Write) -> bool {
        let from_ns = before.op.invoked_ns;
        let may_lie_between = |delete: &&Write| {
            delete.op.index != write.op.index
                && delete.op.invoked_ns <= write.acked_ns()
                && (!delete.acked_by_quorum() || from_ns <= delete.acked_ns())
        };
        self.may_count_from(from_ns, write) && self.deletes.iter().any(may_lie_between)
    }

    /// Whether two writes have the same version, and a delete explains that.
    fn has_twins(&self) -> bool {
        let mut by_version: Vec<_> = self.by_start.iter().filter(|write| write.stamp.is_some()).collect();
        by_version.sort_by_key(|write| write.stamp);
        by_version.windows(2).any(|pair| {
            pair[0].stamp == pair[1].stamp
                && (self.explains(pair[0], pair[1]) || self.explains(pair[1], pair[0]))
        })
    }

    /// Of the values that certainly follow a delete: those whose number can count from it, less those whose number cannot.
    fn votes(&self) -> i64 {
        let (mut ended, mut deleted_ns, mut votes) = (self.by_end.iter().peekable(), None, 0);
        for write in self.by_start.iter().filter(|write| write.stamp.is_some() && !write.deletes()) {
            while let Some(before) = ended.next_if(|before| before.acked_ns() < write.op.invoked_ns) {
                deleted_ns = deleted_ns.max(before.deletes().then_some(before.op.invoked_ns));
            }
            votes += deleted_ns.map_or(0, |from_ns| if self.may_count_from(from_ns, write) { 1 } else { -1 });
        }
        votes
    }
}

/// Where the version of a key only grows, unless it begins anew.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Place {
    Node(NodeId),
    Session(u64),
    Cluster,
}

/// An acknowledgement or a read that has shown a write.
struct Sighting {
    write: WriteId,
    asked_ns: u64,
    answered_ns: u64,
    /// Where later ones must not be lower.
    raises: Vec<Place>,
    /// Where it must not be lower than earlier ones.
    bound_by: Place,
}

fn sightings(facts: &Facts, is_deleted: impl Fn(KeyId) -> bool) -> Vec<Sighting> {
    let acked = (0..).zip(&facts.writes).filter(|(_, write)| write.acked() && is_deleted(write.key));
    let acks = acked.map(|(id, write)| Sighting {
        write: id,
        asked_ns: write.op.invoked_ns,
        answered_ns: write.acked_ns(),
        raises: vec![Place::Node(write.node), Place::Session(write.op.process), Place::Cluster],
        bound_by: if write.led() { Place::Cluster } else { Place::Node(write.node) },
    });
    let reads = facts.observations.iter().filter(|read| is_deleted(read.key)).filter_map(|read| {
        let wider = match read.op.level() {
            Some(Level::Strong) => Some(Place::Cluster),
            Some(Level::Session) => Some(Place::Session(read.op.process)),
            _ => None,
        };
        Some(Sighting {
            write: read.writer.filter(|id| facts.write(*id).key == read.key)?,
            asked_ns: read.asked_ns(),
            answered_ns: read.answered_ns(),
            raises: read.is_local().then_some(Place::Node(read.node)).into_iter().collect(),
            bound_by: wider.unwrap_or(Place::Node(read.node)),
        })
    });
    acks.chain(reads).collect()
}

/// Whether a write was shown after one with a higher version, and a delete explains that.
fn has_fallen(facts: &Facts, keys: &FastMap<KeyId, DeletedKey>) -> bool {
    let mut by_start = sightings(facts, |key| keys.contains_key(&key));
    by_start.sort_by_key(|sighting| sighting.asked_ns);
    let mut by_end: Vec<&Sighting> = by_start.iter().collect();
    by_end.sort_by_key(|sighting| sighting.answered_ns);
    let mut ended = by_end.into_iter().peekable();
    let mut tops: FastMap<(KeyId, Place), (Stamp, WriteId)> = FastMap::default();
    by_start.iter().any(|sighting| {
        while let Some(before) = ended.next_if(|before| before.answered_ns < sighting.asked_ns) {
            let write = facts.write(before.write);
            let Some(seen) = write.stamp.map(|stamp| (stamp, before.write)) else { continue };
            for place in &before.raises {
                tops.entry((write.key, *place)).and_modify(|top| *top = seen.max(*top)).or_insert(seen);
            }
        }
        let write = facts.write(sighting.write);
        let top = tops.get(&(write.key, sighting.bound_by));
        write.stamp.zip(top).is_some_and(|(stamp, &(top, before))| {
            stamp.is_below(top) && keys[&write.key].explains(facts.write(before), write)
        })
    })
}
