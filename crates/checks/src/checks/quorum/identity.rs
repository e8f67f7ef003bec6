//! Two acknowledged writes of a key under one version.
//!
//! Replicas keep the newer of two writes of a key, and the version tells them which one that is. An answer may show another
//! number as the version: a term, a time, or the version of a write that came meanwhile. So two answers alone prove nothing.
//! Reported are writes
//!
//! - that one node took at the same time, in one life and one term, while nobody deleted the key: later versions may begin
//!   anew;
//! - where versions grew with nearly all writes of a key that followed each other, and not with the time;
//! - which the store itself had under this version: reads showed each of them with it, or the node sent each of them with it
//!   to another one, in messages that do not name a lower number for only one of them. Writes that share a message
//!   are one step.

use super::anomaly::QuorumViolation;
use crate::causes::sent::sent_alike;
use crate::facts::stamp::Stamp;
use crate::facts::{Facts, KeyId, Write, WriteId};
use crate::findings::Findings;
use histories::history::hash::{FastMap, FastSet};

/// Minimum number of writes compared with an earlier one of their key that shows what the numbers are.
const MIN_COMPARED: usize = 10;
/// One in this many may have no greater number than the earlier ones.
const MAX_EXCEPTIONS: usize = 20;

pub fn judge(facts: &Facts, findings: &mut Findings<QuorumViolation>) {
    let mut by_version: FastMap<(KeyId, Stamp), Vec<WriteId>> = FastMap::default();
    for (id, stamp) in versioned(facts) {
        by_version.entry((facts.write(id).key, stamp)).or_default().push(id);
    }
    by_version.retain(|_, writes| writes.len() > 1);
    if by_version.is_empty() || !are_versions(facts) {
        return;
    }
    let explicit = facts.observations.iter().filter(|observation| observation.explicit);
    let shown: FastSet<WriteId> = explicit
        .filter_map(|observation| observation.writer.filter(|id| facts.write(*id).stamp == observation.stamp))
        .collect();
    for pair in by_version.values().flat_map(|writes| writes.windows(2)) {
        let (first, second) = (facts.write(pair[0]), facts.write(pair[1]));
        let both_shown = pair.iter().all(|id| shown.contains(id));
        if are_rivals(facts, first, second)
            && (both_shown || sent_alike(facts.history, [first.op, second.op]).is_some())
        {
            findings.add(facts, QuorumViolation::OneVersion { first: pair[0], second: pair[1] });
        }
    }
}

/// The acknowledged writes whose answer has a version, in order of invocation.
fn versioned(facts: &Facts) -> impl Iterator<Item = (WriteId, Stamp)> {
    let writes = (0..)
        .zip(&facts.writes)
        .filter(|(_, write)| write.acked_by_quorum() && !write.deletes() && write.version_source.is_none());
    writes.filter_map(|(id, write)| Some((id, write.stamp?)))
}

/// Whether the numbers that answers show as versions behave as such.
fn are_versions(facts: &Facts) -> bool {
    let mut ended: FastMap<KeyId, Vec<(u64, Stamp)>> = FastMap::default();
    for (id, stamp) in versioned(facts) {
        let write = facts.write(id);
        ended.entry(write.key).or_default().push((write.acked_ns(), stamp));
    }
    for writes in ended.values_mut() {
        writes.sort_unstable();
        // The greatest version acknowledged so far.
        let mut greatest = None;
        for (_, stamp) in writes {
            greatest = greatest.max(Some(*stamp));
            *stamp = greatest.unwrap_or(*stamp);
        }
    }
    let (mut compared, mut exceptions) = (0, 0);
    for (id, stamp) in versioned(facts) {
        let write = facts.write(id);
        let ended = &ended[&write.key];
        let before = ended.partition_point(|(acked_ns, _)| *acked_ns < write.op.invoked_ns);
        if let Some((_, greatest)) = before.checked_sub(1).map(|last| ended[last]) {
            compared += 1;
            exceptions += usize::from(stamp.ts <= greatest.ts);
        }
    }
    compared >= MIN_COMPARED && exceptions * MAX_EXCEPTIONS <= compared && !is_clock(facts)
}

/// Whether nearly all numbers fit a clock that counts seconds, ms, µs or ns.
fn is_clock(facts: &Facts) -> bool {
    let all: Vec<(f64, f64)> = versioned(facts)
        .map(|(id, stamp)| (facts.write(id).op.invoked_ns as f64 / 1e9, stamp.ts.as_f64()))
        .collect();
    let Some(((from, start), (to, _))) = all.first().zip(all.last()) else { return false };
    [1.0, 1e3, 1e6, 1e9].iter().any(|rate| {
        let is_off = |(at, ts): &&(f64, f64)| ((ts - start) / rate - (at - from)).abs() > (to - from) / 10.0;
        all.iter().filter(is_off).count() * MAX_EXCEPTIONS <= all.len()
    })
}

/// Whether one node took both writes at the same time, and nothing excuses equal versions.
fn are_rivals(facts: &Facts, first: &Write, second: &Write) -> bool {
    let until_ns = first.acked_ns().max(second.acked_ns());
    let term = |write: &Write| write.op.claim().and_then(|claim| claim.term);
    first.op.value != second.op.value
        && first.node == second.node
        && second.op.invoked_ns < first.acked_ns()
        && term(first) == term(second)
        && facts.same_life(first.node, first.op.invoked_ns, until_ns)
        && facts.deletes.all_acked_before(first.key, until_ns, first.op.invoked_ns)
}
