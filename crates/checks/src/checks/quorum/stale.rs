//! Strong reads that miss an earlier acknowledged write.
//!
//! With R + W > N any R replicas include one of the W that hold an acknowledged write, so a later strong read finds
//! that write or a newer one. Older are:
//!
//! - a lower version, if both are known;
//! - a value whose write was acknowledged before the other was invoked, [where time orders writes](crate::facts::by_time):
//!   strong operations take effect between invocation and return;
//! - a missing key, unless a delete may have followed the write. A delete is a write, and is ordered in the same way.
//!
//! If a crash may lose acknowledged writes, each restart between the write and the read may have lost one of the W
//! copies, and the two sets must still intersect without them. A restart may also lose votes and terms, and with them
//! the correspondence of versions and time, so after a restart a read that is older by time alone is only doubtful.

use super::anomaly::QuorumViolation;
use crate::causes::Cause;
use crate::facts::by_time::{Older, deletes_older_in_time, older_in_time, undecided};
use crate::facts::quorums::DeclaredQuorums;
use crate::facts::stamp::Stamp;
use crate::facts::{Facts, KeyId, Observation, ObservationId, Write, WriteId};
use crate::findings::Findings;
use histories::history::Level;
use histories::history::hash::FastMap;

/// What was judged.
#[derive(Default)]
pub struct Reads {
    /// The number of reads compared.
    pub judged: u64,
    /// Why the first read that may have missed a write is no proof.
    pub doubtful: Option<String>,
}

/// Judges all strong reads.
pub fn judge(facts: &Facts, declared: DeclaredQuorums, findings: &mut Findings<QuorumViolation>) -> Reads {
    let mut found = Reads::default();
    let is_fixed = facts.history.has_fixed_members();
    let overlap = |write: WriteId, read: &Observation| match is_fixed {
        true => declared.overlap(),
        false => {
            DeclaredQuorums::between(facts.history, facts.write(write).op.invoked_ns, read.answered_ns())
                .overlap()
        }
    };
    let mut keys: FastMap<KeyId, (Vec<WriteId>, Vec<ObservationId>)> = FastMap::default();
    for (id, write) in facts.writes.iter().enumerate().filter(|(_, write)| write.acked_by_quorum()) {
        keys.entry(write.key).or_default().0.push(id as WriteId);
    }
    for (id, observation) in (0..).zip(&facts.observations).filter(|(_, read)| read.is_at(Level::Strong)) {
        keys.entry(observation.key).or_default().1.push(id);
    }
    let mut keys: Vec<_> = keys.into_iter().collect();
    keys.sort_unstable_by_key(|(key, _)| *key);
    for (_, (mut writes, reads)) in keys {
        writes.sort_by_key(|id| facts.write(*id).acked_ns());
        let mut writes = writes.into_iter().peekable();
        let mut newest = Newest::default();
        // Already in order of invocation.
        for id in reads {
            let read = facts.observation(id);
            while let Some(write) = writes.next_if(|id| facts.write(*id).acked_ns() < read.asked_ns()) {
                newest.take(facts, write);
            }
            let Some(latest) = newest.latest.filter(|latest| overlap(*latest, read).is_some()) else {
                continue;
            };
            found.judged += 1;
            let Some((missed, older, surely)) = newest.missed_by(facts, read, latest) else { continue };
            if lost_copies(facts, facts.write(missed), read) >= overlap(missed, read).unwrap_or(0) {
                continue;
            }
            let by_version =
                facts.write(missed).stamp.is_some_and(|stamp| older.is_none() && facts.is_below(read, stamp));
            if surely == Older::Perhaps {
                found.doubtful.get_or_insert_with(|| undecided(facts, missed, id));
            } else if !by_version && !facts.nothing_forgotten(read.answered_ns()) {
                found.doubtful.get_or_insert_with(|| {
                    format!(
                        "{}, but {}. That is a violation, unless a node that was restarted before had forgotten whom it elected, as \
                         `durability` allows",
                        facts.describe_write(missed),
                        facts.describe_observation(id)
                    )
                });
            } else {
                let deleted = facts.write(missed).deletes();
                findings.add(facts, QuorumViolation::Stale { missed, older, read: id, deleted });
            }
        }
    }
    found
}

/// The acknowledged writes of a key that a read is compared with.
#[derive(Default)]
struct Newest {
    top: Option<(Stamp, WriteId)>,
    /// The write invoked last.
    latest: Option<WriteId>,
}

impl Newest {
    fn take(&mut self, facts: &Facts, id: WriteId) {
        let write = facts.write(id);
        if let Some(stamp) = write.stamp
            && self.top.is_none_or(|(top, _)| top < stamp)
        {
            self.top = Some((stamp, id));
        }
        if self.latest.is_none_or(|latest| facts.write(latest).op.invoked_ns < write.op.invoked_ns) {
            self.latest = Some(id);
        }
    }

    /// The write that `read` misses, and the write that it shows if only time orders the two.
    fn missed_by(
        &self,
        facts: &Facts,
        read: &Observation,
        latest: WriteId,
    ) -> Option<(WriteId, Option<WriteId>, Older)> {
        if let Some((top, id)) = self.top
            && facts.is_below(read, top)
        {
            return Some((id, None, Older::Certainly));
        }
        let last = facts.write(latest);
        if read.is_nil() {
            return Some((latest, None, deletes_older_in_time(facts, read.answered_ns(), last)?));
        }
        Some((latest, read.writer, older_in_time(facts, read, read.writer?, last)?))
    }
}

/// The cause if `newer` was given a lower version than `older` had, which had been acknowledged before.
pub fn why_outranked(facts: &Facts, older: Option<WriteId>, newer: WriteId) -> Cause {
    let Some(older) = older.map(|older| facts.write(older)) else { return Cause::none() };
    let newer = facts.write(newer);
    let fell = older.stamp.zip(newer.stamp).filter(|(before, after)| after.is_below(*before));
    let term = |write: &Write| write.op.claim()?.term;
    let terms = term(older).zip(term(newer));
    Cause::of(fell, |(before, after)| {
        format!(
            "Versions went back: {} had given {}, and later {} gave {}.",
            facts.node_name(older.node),
            facts.origins.show(before),
            facts.node_name(newer.node),
            facts.origins.show(after)
        )
    })
    .and(Cause::of(
        terms.filter(|(before, after)| fell.is_some() && after < before),
        |(before, after)| {
            format!(
                "{} still acknowledged in term {after}, after an acknowledgement in term {before}.",
                facts.node_name(newer.node)
            )
        },
    ))
}

/// Number of replicas that may have lost the write before the read was answered.
fn lost_copies(facts: &Facts, write: &Write, read: &Observation) -> u64 {
    if facts.disk {
        return 0;
    }
    let lost = |node: &u32| {
        let (from_ns, to_ns) = (write.op.invoked_ns, read.answered_ns());
        !facts.same_life(*node, from_ns, to_ns)
            && !facts.copies.keeps_its_disk(facts.node_name(*node), from_ns, to_ns)
    };
    facts.nodes.all().filter(lost).count() as u64
}
