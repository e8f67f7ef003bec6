//! Checks that versions and writes correspond one to one.

use super::LwwViolation;
use crate::causes::relabelled::relabelled;
use crate::facts::stamp::Stamp;
use crate::facts::{Facts, KeyId, Write, WriteId};
use crate::findings::Findings;
use histories::history::Number;
use histories::history::hash::FastMap;

/// Returns how many timestamps occur twice for the same key, that is, how many ties had to be decided.
pub fn judge(facts: &Facts, findings: &mut Findings<LwwViolation>) -> u64 {
    let ties = count_ties(facts);
    for writes in sharing_a_version(facts) {
        let mut acked = None;
        for (place, &later) in writes.iter().enumerate() {
            let neighbour = place.checked_sub(1).map(|place| writes[place]);
            let mut culprit = [acked, neighbour].into_iter().flatten();
            if let Some(earlier) = culprit.find(|earlier| is_illegal_duplicate(facts, *earlier, later)) {
                findings.add(facts, LwwViolation::OneVersion { first: earlier, second: later });
            }
            if facts.write(later).acked() {
                acked = Some(later);
            }
        }
    }
    for (shown, write) in relabelled(facts) {
        findings.add(facts, LwwViolation::Relabelled { write, shown });
    }
    ties
}

fn count_ties(facts: &Facts) -> u64 {
    let mut timestamps: Vec<(KeyId, Number)> =
        facts.writes.iter().filter_map(|write| Some((write.key, write.stamp?.ts))).collect();
    timestamps.sort_unstable();
    timestamps.chunk_by(PartialEq::eq).filter(|equal| equal.len() > 1).count() as u64
}

/// The writes of each version that has several, in order of invocation.
fn sharing_a_version(facts: &Facts) -> Vec<Vec<WriteId>> {
    let versions = (0..).zip(&facts.writes).filter_map(|(id, write)| {
        Some(((write.stamp.filter(|stamp| stamp.has_origin())?, facts.clock_of(write.key)), id))
    });
    // Usually there are none, which sorting shows in a third of the memory of a table.
    if histories::sorted(versions.clone().map(|(version, _)| version)).len() == versions.clone().count() {
        return Vec::new();
    }
    let mut firsts: FastMap<(Stamp, Option<KeyId>), WriteId> = FastMap::default();
    let mut shared: FastMap<WriteId, Vec<WriteId>> = FastMap::default();
    for (version, id) in versions {
        let first = *firsts.entry(version).or_insert(id);
        if first != id {
            shared.entry(first).or_insert_with(|| vec![first]).push(id);
        }
    }
    firsts.values().filter_map(|first| shared.remove(first)).collect()
}

/// Whether two writes share a version although no restart explains it. `first` was invoked first.
fn is_illegal_duplicate(facts: &Facts, first: WriteId, second: WriteId) -> bool {
    let (first, second) = (facts.write(first), facts.write(second));
    if first.op.value == second.op.value {
        return false;
    }
    if first.node != second.node {
        // Some nodes all use the same placeholder as origin, so only the name of a node identifies one.
        let origin = first.stamp.map_or("", |stamp| facts.origins.name(stamp.origin));
        return facts.nodes.find(origin).is_some();
    }
    let until_ns = versioned_by(facts, first).max(versioned_by(facts, second));
    if facts.same_life(first.node, first.op.invoked_ns, until_ns) {
        return true;
    }
    // Of two acknowledged writes, the earlier timestamp was durable when the later one was assigned. If one is
    // unacknowledged, this holds only if it came later.
    facts.disk && first.acked() && (second.acked() || second.op.invoked_ns > first.acked_ns())
}

/// When a write certainly had its version.
fn versioned_by(facts: &Facts, write: &Write) -> u64 {
    let shown = write.first_shown.map_or(u64::MAX, |id| facts.observation(id).answered_ns());
    write.acked_ns().min(shown)
}
