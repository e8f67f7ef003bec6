//! What follows if one write was over before another began, and an answer still shows the first. A delete is a write.
//!
//! The first is the older one in a store without versions. So it is, whatever the versions, where a leader acknowledged the
//! writes and any two write quorums intersect: a new leader knows the versions of the old one, and has to go on above them.
//! In any other store the versions decide, and the earlier write may have the higher one.
//!
//! Two overlapping writes have no known order, and a write of unknown outcome may take effect late.

use super::quorums::DeclaredQuorums;
use super::{Facts, Observation, ObservationId, Write, WriteId};

/// How surely the earlier write is the older one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Older {
    /// The versions decide, and one of them is not known.
    Perhaps,
    Certainly,
}

/// `Some` if `writer`, which `observation` shows, was acknowledged before `newer` was invoked, and is not known to win.
pub fn older_in_time(
    facts: &Facts,
    observation: &Observation,
    writer: WriteId,
    newer: &Write,
) -> Option<Older> {
    let older = facts.write(writer);
    let was_over = older.acked_ns() < newer.op.invoked_ns
        || older.op.process == newer.op.process && older.op.index < newer.op.index;
    if !(older.acked_by_quorum() && older.key == newer.key && was_over) {
        return None;
    }
    // If the store shows a value under another version than it acknowledged, neither says anything.
    let relabelled = observation.explicit
        && observation.stamp.zip(older.stamp).is_some_and(|(shown, own)| shown.differs(own));
    if !facts.has_versions(newer.key)
        || relabelled
        || older.led() && leader_orders(facts, older.op.invoked_ns, newer)
    {
        return Some(Older::Certainly);
    }
    older.stamp.zip(newer.stamp).is_none().then_some(Older::Perhaps)
}

/// Like [`older_in_time`], for every delete that may explain that the key of `newer` was missing at `shown_ns`.
pub fn deletes_older_in_time(facts: &Facts, shown_ns: u64, newer: &Write) -> Option<Older> {
    if newer.deletes() || !facts.deletes.all_acked_before(newer.key, shown_ns, newer.op.invoked_ns) {
        return None;
    }
    let Some(deletes) = facts.deletes.until(newer.key, shown_ns) else { return Some(Older::Certainly) };
    if !facts.has_versions(newer.key) || leader_orders(facts, deletes.first_asked_ns, newer) {
        return Some(Older::Certainly);
    }
    let wins = deletes.known_top.zip(newer.stamp).is_some_and(|(top, stamp)| !top.is_below(stamp));
    (!wins).then_some(Older::Perhaps)
}

/// Whether a leader took `newer`, and had to know of all that was acknowledged since `from_ns`.
fn leader_orders(facts: &Facts, from_ns: u64, newer: &Write) -> bool {
    newer.led() && DeclaredQuorums::between(facts.history, from_ns, newer.op.end_ns()).ordering().is_some()
}

/// Why the verdict is `unknown` if `read` misses `write`, and what it shows instead is [`Older::Perhaps`].
pub fn undecided(facts: &Facts, write: WriteId, read: ObservationId) -> String {
    format!(
        "{}, but {}. That is a violation, unless an earlier write or delete has a higher version, and not all their versions \
         are known: {}",
        facts.describe_write(write),
        facts.describe_observation(read),
        facts.setup.versions()
    )
}
