//! Shared by the four session guarantees.
//!
//! Terry, Demers, Petersen, Spreitzer, Theimer and Welch, *Session Guarantees for Weakly Consistent Replicated Data*,
//! PDIS 1994. A session is one client process. The guarantees are judged separately for each node it talks to, because
//! an eventually consistent store promises nothing to a session that changes nodes.
//!
//! A process runs one operation at a time, so its operations are ordered by invocation.

use crate::Violation;
use crate::causes::clock::why_timestamp_too_low;
use crate::causes::older::why_less;
use crate::facts::floor::ProvenVersions;
use crate::facts::{Facts, KeyId, NodeId, SessionStep, Witness, WriteId};
use crate::findings::{Finding, Findings};
use histories::history::Level;

/// A broken session guarantee.
pub struct SessionViolation {
    kind: &'static str,
    /// In order; the last one violates the guarantee.
    witnesses: Vec<Witness>,
    /// The guarantee as a clause for the story: "A client must read its own write".
    promise: &'static str,
}

impl SessionViolation {
    pub fn new(kind: &'static str, promise: &'static str, witnesses: Vec<Witness>) -> Self {
        SessionViolation { kind, witnesses, promise }
    }

    fn last(&self) -> Witness {
        self.witnesses[self.witnesses.len() - 1]
    }
}

impl Finding for SessionViolation {
    fn kind(&self) -> &'static str {
        self.kind
    }

    fn key(&self, facts: &Facts) -> Option<KeyId> {
        Some(facts.key_of(self.last()))
    }

    fn weight(&self) -> u64 {
        // Prefer proofs with fewer operations.
        10 - self.witnesses.len().min(9) as u64
    }

    fn to_violation(&self, facts: &Facts) -> Violation {
        let (first, last) = (self.witnesses[0], self.last());
        let node = facts.node_of(last);
        let name = facts.node_name(node);
        let told: Vec<String> = self.witnesses.iter().map(|witness| facts.describe(*witness)).collect();
        // The last witness should not be below the one before it.
        let missed = self.witnesses[self.witnesses.len().saturating_sub(2)];
        let cause = match last {
            Witness::Observation(id) => why_less(facts, missed, id),
            Witness::Write(id) => why_timestamp_too_low(facts, id, missed),
        };
        Violation {
            key: Some(facts.key_name(facts.key_of(last)).into()),
            nodes: vec![name.into()],
            cause,
            ops: facts.proof(&self.witnesses),
            faults: facts.faults_between(first, last),
            ..Violation::new(self.kind, format!("{}. {}.", told.join(". Then "), self.promise))
        }
    }
}

/// Process and node, plus the key if versions of different keys are incomparable.
type Session = (u64, NodeId, Option<KeyId>);

/// Checks that each write of a session gets a timestamp above those of its earlier acknowledged writes or, with
/// `after_reads`, of its earlier reads. Returns the number of writes compared. Linear.
pub fn judge_clock(facts: &Facts, after_reads: bool, findings: &mut Findings<SessionViolation>) -> u64 {
    let (kind, promise) = match after_reads {
        true => ("writes-follow-reads", "A write must be ordered after what its client had read"),
        false => ("monotonic-writes", "A client's writes must be ordered as it made them"),
    };
    let mut floor: ProvenVersions<Session> = ProvenVersions::new();
    let mut compared = 0;
    for step in &facts.steps {
        match *step {
            // A node that asks others when it is read need not have received what it returns.
            SessionStep::Read(id)
                if after_reads
                    && facts.observation(id).is_local()
                    && facts.observation(id).is_at(Level::Plain) =>
            {
                let observation = facts.observation(id);
                floor.raise(
                    facts,
                    (observation.op.process, observation.node, facts.clock_of(observation.key)),
                    Witness::Observation(id),
                );
            }
            SessionStep::Read(_) => {}
            SessionStep::Write(id) => {
                compared += u64::from(judge_write(facts, id, &floor, kind, promise, findings));
                let write = facts.write(id);
                if !after_reads && write.acked() && write.version_source.is_none() {
                    let session = (write.op.process, write.node, facts.clock_of(write.key));
                    floor.raise(facts, session, Witness::Write(id));
                }
            }
        }
    }
    compared
}

fn judge_write(
    facts: &Facts,
    id: WriteId,
    floor: &ProvenVersions<Session>,
    kind: &'static str,
    promise: &'static str,
    findings: &mut Findings<SessionViolation>,
) -> bool {
    let write = facts.write(id);
    // A version taken from a read may differ from the one assigned at the write.
    let (true, Some(stamp)) = (write.acked() && write.version_source.is_none(), write.stamp) else {
        return false;
    };
    let session = (write.op.process, write.node, facts.clock_of(write.key));
    let Some((before, witness)) = floor.binding(facts, session, write.node, write.acked_ns()) else {
        return false;
    };
    if stamp.ts <= before.ts {
        findings.add(facts, SessionViolation::new(kind, promise, vec![witness, Witness::Write(id)]));
    }
    true
}
