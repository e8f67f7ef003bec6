//! Acknowledgements that claim too many replicas.
//!
//! A node knows that n replicas hold a write only if n replicas received the value after the client had sent it (values
//! and versions of deletes are unique) and replied before the node answered. Both happen between invocation and return,
//! so [`Reach::heard`] includes all of them. If it has fewer than n nodes the claim is false, whatever the store does.
//! One operation and the fault record prove it.

use super::anomaly::QuorumViolation;
use crate::facts::Facts;
use crate::facts::quorums::DeclaredQuorums;
use crate::facts::reach::Reach;
use crate::findings::Findings;
use histories::history::Outcome;

/// Number of answers judged.
#[derive(Default)]
pub struct ClaimCounts {
    /// Answers that claim more than the answering node's own copy.
    pub claims: u64,
    /// Answers, refusals among them, that would have shown a store that claims too much: so few nodes could be reached.
    pub bounded: u64,
}

/// Judges the answers to all writes.
pub fn judge(
    facts: &Facts,
    reach: &Reach,
    declared: DeclaredQuorums,
    findings: &mut Findings<QuorumViolation>,
) -> ClaimCounts {
    let mut counts = ClaimCounts::default();
    for (id, write) in (0..).zip(&facts.writes) {
        let op = write.op;
        let (Some(returned_ns), Some(node)) = (op.returned_ns(), reach.find(facts.node_name(write.node)))
        else {
            continue;
        };
        let (achieved, acks) = op.claim().map_or((None, None), |claim| (claim.achieved, claim.acks));
        let met = match (achieved, acks) {
            (Some(true), _) => true,
            (None, None) => op.is_ok(),
            _ => false,
        };
        let heard = reach.heard(node, op.invoked_ns, returned_ns);
        let reached = u64::from(heard.count_ones());
        // A number may be wrong whatever the quorum is.
        let is_bounded = declared.write.is_some_and(|quorum| reached < quorum)
            || acks.is_some_and(|acks| acks > 1) && heard != reach.all();
        counts.bounded += u64::from(is_bounded && !reach.is_idle(node, op.invoked_ns, returned_ns));
        let quorum = declared.write.filter(|_| met).unwrap_or(0);
        let claimed = acks.unwrap_or(0).max(quorum);
        if op.outcome == Outcome::Fail || claimed < 2 {
            continue;
        }
        counts.claims += 1;
        if reached < claimed {
            let others = heard & !(1 << node);
            let others = reach.names(others).into_iter().map(str::to_owned).collect();
            let by_count = acks == Some(claimed);
            findings.add(facts, QuorumViolation::Impossible { write: id, claimed, by_count, others });
        }
    }
    counts
}
