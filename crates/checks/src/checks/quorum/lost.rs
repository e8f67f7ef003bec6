//! Acknowledged writes that no replica has at the end.
//!
//! W replicas held the write when it was acknowledged, and replicas replace a value only by a newer one. So of any N -
//! W + 1 replicas that kept their state, one always holds the write or a newer one. If that many hold something
//! certainly older, the acknowledgement was false; if all replicas with known final state do, the write is lost.
//!
//! See [`stale`](super::stale) for what counts as older. Real time counts only if 2 W > N, so that any two write quorums
//! intersect, and if no state was lost: then the store can know the order. A missing key is older if it was never
//! deleted, or if no delete may have followed the write. An acknowledged delete is lost if all replicas hold an older
//! value.
//!
//! Where time proves nothing, a final value that was acknowledged before another write was even invoked is no loss for
//! certain, but it may be one: the verdict is then `unknown`. So it is where a restarted leader may have counted its versions anew,
//! and where versions decide but one of them is not known.

use std::collections::BTreeMap;

use super::anomaly::{LostWrite, QuorumViolation};
use crate::facts::by_time::{Older, deletes_older_in_time, older_in_time};
use crate::facts::finals::Finals;
use crate::facts::quorums::DeclaredQuorums;
use crate::facts::{Facts, KeyId, NodeId, WriteId};
use crate::findings::Findings;
use histories::history::Durability;

pub enum Fate {
    /// Too few replicas returned their state, or it cannot be compared with theirs.
    Unknown,
    /// It is there, but so many replicas were restarted that its loss would have been excused.
    Unpromised,
    /// Nothing shows that it is gone.
    Kept,
    /// Too many replicas hold something that was acknowledged before it was invoked, but that need not be older.
    Unclear,
    /// It is gone, but all replicas that had it may have lost their state.
    Excused,
    Lost(LostWrite),
    /// Some replicas have it, but too few for W replicas to have had it when it was acknowledged.
    Scarce(LostWrite),
}

/// The writes whose [`Fate`] is unclear, by key.
#[derive(Default)]
pub struct UnclearWrites(BTreeMap<KeyId, WriteId>);

impl UnclearWrites {
    /// Notes a write of `key`; the last one counts.
    pub fn note(&mut self, key: KeyId, write: WriteId) {
        self.0.insert(key, write);
    }

    /// Why the verdict is `unknown`, if there is any.
    pub fn reason(&self, facts: &Facts, finals: &Finals) -> Option<String> {
        let (key, write) = self.0.first_key_value()?;
        let mut held = finals.nodes.iter().filter_map(|(node, _)| finals.held(*node, *key));
        let held = held.find(|id| facts.observation(*id).writer != Some(*write));
        let held = held.map_or("nothing".to_owned(), |id| facts.observation(id).value.to_string());
        let count = self.0.len();
        let end = crate::counted_as(count, "key ends", "keys end");
        let why = match facts.write(*write).stamp {
            Some(_) if !facts.nothing_forgotten(u64::MAX) => {
                "That is a loss, unless a node that was restarted had forgotten its versions, as `durability` allows"
            }
            _ => &format!(
                "Whether that is a loss cannot be told without the versions of both: {}. With `once` in `[load]` there are keys that \
                 nobody writes again, and what is lost of them shows",
                facts.setup.versions()
            ),
        };
        Some(format!(
            "{end} with something that was acknowledged before another write: {}, and in the end {} holds {held}. {why}",
            facts.describe_write(*write),
            facts.key_name(*key)
        ))
    }
}

/// Judges the final state. Returns the number of acknowledged writes compared, and those whose fate is unclear.
pub fn judge(
    facts: &Facts,
    finals: &Finals,
    declared: DeclaredQuorums,
    findings: &mut Findings<QuorumViolation>,
) -> (u64, UnclearWrites) {
    let (mut judged, mut unclear) = (0, UnclearWrites::default());
    for key in facts.keys.all().filter(|key| !finals.busy(*key)) {
        for &id in finals.acked(key) {
            let fate = fate(facts, finals, declared, id);
            judged += u64::from(matches!(fate, Fate::Kept | Fate::Lost(_) | Fate::Scarce(_)));
            match fate {
                Fate::Lost(lost) => findings.add(facts, QuorumViolation::Lost(lost)),
                Fate::Scarce(scarce) => findings.add(facts, QuorumViolation::Scarce(scarce)),
                Fate::Unclear => unclear.note(key, id),
                Fate::Unknown | Fate::Unpromised | Fate::Kept | Fate::Excused => {}
            }
        }
    }
    (judged, unclear)
}

/// What became of an acknowledged write to a key that is no longer written.
pub fn fate(facts: &Facts, finals: &Finals, declared: DeclaredQuorums, id: WriteId) -> Fate {
    let Some(quorum) = declared.write else { return Fate::Unknown };
    let write = facts.write(id);
    let enough = (declared.nodes + 1).saturating_sub(quorum).max(1) as usize;
    if finals.nodes.len() < enough || !write.acked_by_quorum() {
        return Fate::Unknown;
    }
    let by_time = declared.kept_ordering(facts);
    let suspects: Vec<(NodeId, u64, Behind)> = finals
        .nodes
        .iter()
        .filter_map(|(node, op)| Some((*node, op.index, older(facts, finals, *node, id)?)))
        .collect();
    let without = suspects.iter().filter_map(|(node, op, behind)| match *behind {
        Behind::ByState => Some((*node, *op, None)),
        Behind::ByTime(Older::Certainly, writer) if by_time => Some((*node, *op, writer)),
        Behind::ByTime(..) => None,
    });
    let nobody = without.clone().count() == finals.nodes.len();
    // Nodes that end by themselves must not lose the last copy, but only the promise of a disk says that each keeps its own.
    let has_disks = facts.history.contract.durability == Durability::Disk;
    let keeps_all = facts.disk && (nobody || has_disks);
    let kept = |node: NodeId| {
        keeps_all
            || has_disks && facts.copies.keeps_its_disk(facts.node_name(node), write.op.invoked_ns, u64::MAX)
            || facts.same_life(node, write.op.invoked_ns, u64::MAX)
    };
    let keepers = finals.nodes.iter().filter(|(node, _)| kept(*node)).count();
    if keepers < enough {
        return if nobody { Fate::Excused } else { Fate::Unpromised };
    }
    // This many snapshots, and the writes that order their contents, are the proof.
    let proof: Vec<_> = without.filter(|(node, ..)| kept(*node)).take(enough).collect();
    if proof.len() < enough {
        let in_doubt = suspects.iter().filter(|(node, ..)| kept(*node));
        let behind =
            finals.nodes.iter().filter(|(node, _)| kept(*node) && holds_earlier(facts, finals, *node, id));
        return match is_comparable(facts, finals, by_time, id) {
            _ if declared.ordering().is_some() && !by_time && behind.count() >= enough => Fate::Unclear,
            _ if by_time && in_doubt.count() >= enough => Fate::Unclear,
            true => Fate::Kept,
            false if suspects.len() == finals.nodes.len() => Fate::Unclear,
            false => Fate::Unknown,
        };
    }
    let snapshots = proof.iter().map(|(node, op, _)| (*node, *op)).collect();
    let lost =
        LostWrite { write: id, snapshots, before: proof.iter().filter_map(|(.., before)| *before).collect() };
    if nobody { Fate::Lost(lost) } else { Fate::Scarce(lost) }
}

/// Whether `node` ends with what the node that took a write had acknowledged before it, whatever their versions.
fn holds_earlier(facts: &Facts, finals: &Finals, node: NodeId, id: WriteId) -> bool {
    let write = facts.write(id);
    let held = finals.held(node, write.key).and_then(|held| facts.observation(held).writer);
    held.map(|held| facts.write(held)).is_some_and(|held| {
        held.acked_by_quorum()
            && (held.node, held.key) == (write.node, write.key)
            && held.acked_ns() < write.op.invoked_ns
    })
}

/// Whether a loss would have been detected: the write can be compared with older ones, or is still there.
fn is_comparable(facts: &Facts, finals: &Finals, by_time: bool, id: WriteId) -> bool {
    let write = facts.write(id);
    let shows =
        |node| finals.held(node, write.key).is_some_and(|held| facts.observation(held).writer == Some(id));
    write.stamp.is_some() || by_time || finals.nodes.iter().any(|(node, _)| shows(*node))
}

/// What shows that a final state is older than a write.
enum Behind {
    /// It has a lower version, or lacks a key that nobody may have deleted.
    ByState,
    /// It holds this earlier write, or lacks the key after an earlier delete.
    ByTime(Older, Option<WriteId>),
}

/// `Some` if the final state of `node` is older than a write, or may be.
fn older(facts: &Facts, finals: &Finals, node: NodeId, id: WriteId) -> Option<Behind> {
    let write = facts.write(id);
    if write.stamp.is_some_and(|stamp| finals.below(facts, node, write.key, stamp)) {
        return Some(Behind::ByState);
    }
    let held = finals
        .held(node, write.key)
        .map(|id| facts.observation(id))
        .filter(|observation| !observation.is_nil());
    if held.is_none() && !write.deletes() && !facts.deletes.may_explain(write.key, finals.shown_ns(node)) {
        return Some(Behind::ByState);
    }
    let writer = held.and_then(|observation| observation.writer);
    let surely = match held {
        None => deletes_older_in_time(facts, finals.shown_ns(node), write)?,
        Some(observation) => older_in_time(facts, observation, writer?, write)?,
    };
    Some(Behind::ByTime(surely, writer))
}
