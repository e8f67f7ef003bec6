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
    let mut by_stamp: FastMap<(Stamp, Option<KeyId>), Vec<WriteId>> = FastMap::default();
    let mut by_ts: FastMap<(u32, Number), u32> = FastMap::default();
    for (id, write) in facts.writes.iter().enumerate() {
        let Some(stamp) = write.stamp else { continue };
        *by_ts.entry((write.key, stamp.ts)).or_default() += 1;
        if stamp.has_origin() {
            by_stamp.entry((stamp, facts.clock_of(write.key))).or_default().push(id as WriteId);
        }
    }
    for writes in by_stamp.values().filter(|writes| writes.len() > 1) {
        let mut acked = None;
        for (place, &later) in writes.iter().enumerate() {
            let neighbour = place.checked_sub(1).map(|place| writes[place]);
            let culprit = [acked, neighbour].into_iter().flatten();
            if let Some(earlier) =
                culprit.into_iter().find(|earlier| is_illegal_duplicate(facts, *earlier, later))
            {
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
    by_ts.values().filter(|writes| **writes > 1).count() as u64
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
