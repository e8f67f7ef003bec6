//! Answers given without the required quorum.
//!
//! **Reads.** A strong read asks R replicas. If fewer could be reached, fewer were asked. The only valid reason is a
//! lease: a leader may know that no other leader can have been elected since it last heard from the others, and answer
//! alone for that long. A lease must expire before others may elect a leader, so if fewer than R replicas could be
//! reached for all of `elect-within` before the read as well, there was no lease.
//!
//! **Writes.** W replicas held the write when it was acknowledged, and replicas replace a value only by a newer one. If
//! N - W + 1 of those that kept their state show something older at the end, fewer than W ever had it; see
//! [`lost`](super::lost).

use super::anomaly::{Description, LostWrite, QuorumViolation};
use crate::causes::Cause;
use crate::causes::missing::{acknowledged_alone, why_given_up};
use crate::facts::quorums::DeclaredQuorums;
use crate::facts::reach::Reach;
use crate::facts::{Facts, ObservationId, Witness};
use crate::findings::Findings;
use crate::findings::text::{at, list};
use histories::history::{Level, Phase};

/// The number of strong reads answered with fewer than R reachable replicas that may have been those of a lease.
#[derive(Default)]
pub struct DoubtfulReads {
    /// As no election time is declared that would limit it.
    pub unlimited: u64,
    /// As the nodes waited for a CPU, so that it may have lasted for longer than that time.
    pub starved: u64,
}

/// Judges all strong reads.
pub fn judge(
    facts: &Facts,
    reach: &Reach,
    declared: DeclaredQuorums,
    findings: &mut Findings<QuorumViolation>,
) -> DoubtfulReads {
    let mut doubtful = DoubtfulReads::default();
    let Some(quorum) = declared.read.filter(|quorum| *quorum > 1) else { return doubtful };
    let elect_ns = facts.history.contract.elect_within_ms.map(|ms| ms.saturating_mul(1_000_000));
    for (id, observation) in (0..).zip(&facts.observations).filter(|(_, read)| read.is_at(Level::Strong)) {
        let Some(node) = reach.find(facts.node_name(observation.node)) else { continue };
        let heard = |from_ns: u64| reach.heard(node, from_ns, observation.answered_ns());
        if u64::from(heard(observation.asked_ns()).count_ones()) >= quorum {
            continue;
        }
        let Some(elect_ns) = elect_ns else {
            doubtful.unlimited += 1;
            continue;
        };
        // There was no leader before the run either.
        let since_ns = observation.asked_ns().saturating_sub(elect_ns);
        let elect_ns = facts.history.elect_within_ns(since_ns, observation.asked_ns()).unwrap_or(elect_ns);
        let heard_since = heard(since_ns);
        let heard = heard(observation.asked_ns().saturating_sub(elect_ns));
        if u64::from(heard.count_ones()) >= quorum {
            doubtful.starved += u64::from(u64::from(heard_since.count_ones()) < quorum);
        } else {
            let others = reach.names(heard & !(1 << node)).into_iter().map(str::to_owned).collect();
            findings.add(facts, QuorumViolation::Unmet { read: id, quorum, others });
        }
    }
    doubtful
}

/// Describes a strong read without its quorum.
pub fn read(facts: &Facts, id: ObservationId, quorum: u64, others: &[String]) -> Description {
    let observation = facts.observation(id);
    let node = facts.node_name(observation.node);
    let reached = match others {
        [] => "no other node".to_owned(),
        others => format!("no other node but {}", list(others)),
    };
    Description {
        nodes: vec![node.into()],
        story: format!(
            "{}, as a strong read, which asks R = {quorum} replicas. But {node} could reach {reached} then, nor for as long before as an election may take.",
            facts.describe_observation(id)
        ),
        // The story already contains the cause: no other node was asked.
        cause: Cause::none(),
        ops: vec![observation.op.index],
        faults: facts.faults_between(Witness::Observation(id), Witness::Observation(id)),
    }
}

/// Describes an acknowledged write that fewer than W replicas can have had.
pub fn write(facts: &Facts, lost: &LostWrite) -> Description {
    let write = facts.write(lost.write);
    let nodes: Vec<&str> = lost.snapshots.iter().map(|(node, _)| facts.node_name(*node)).collect();
    let quorum = facts.history.contract.write_quorum.unwrap_or_default();
    let total = DeclaredQuorums::of(facts.history).nodes;
    let mut ops = facts.proof(&[Witness::Write(lost.write)]);
    ops.extend(lost.snapshots.iter().map(|(_, op)| *op));
    ops.extend(lost.before.iter().map(|id| facts.write(*id).op.index));
    let settle_ns = facts.history.phase_began_ns(Phase::Settle).unwrap_or(u64::MAX);
    Description {
        nodes: vec![facts.node_name(write.node).into()],
        story: format!(
            "{}. That promises that W = {quorum} of the {total} replicas held it at {}. But in the end {} hold something older, or nothing.",
            facts.describe_write(lost.write),
            at(write.acked_ns()),
            list(&nodes)
        ),
        cause: acknowledged_alone(facts, lost.write, None)
            .or(|| why_given_up(facts, lost.write, lost.snapshots.iter().map(|(node, _)| *node))),
        ops,
        faults: facts.history.faults_during(write.op.invoked_ns, settle_ns),
    }
}
