//! Estimates how likely the checks would have detected a fault that affects few operations.
//!
//! For each operation, the history tells whether a check would have noticed if that operation had gone wrong:
//!
//! - a *write* that did not reach one of the other replicas is noticed if the replicas hold it at the end, because the
//!   one without it differs. An overwritten write is not noticed;
//! - a *write* that is lost everywhere, in a store with a write quorum or with its node's disk, is noticed if it was the last of its key, and
//!   what is there instead is known to be older; or if a read that must return the newest value came before the next write;
//! - a *read* that returns an older value is noticed if the node had already shown, or acknowledged, the newer one, or if
//!   its client had written or read that at the node; for a session read if its client had written the newer one; for a
//!   strong read, and where every read has to be linearizable, if the newer one had been acknowledged.
//!
//! For logs, messages count that at least two nodes hold: had one of them missed the message, the other would show it. For
//! broadcasts, also the node that missed it must have been obliged to deliver it.
//!
//! With n such operations, a fault that hits each of them with probability p is detected with probability `1 - (1 -
//! p)^n`. If versions are not shown, a plain read counts if it returned its client's own write, and the write before that
//! one is known to be older.

use crate::checks::total_order;
use crate::facts::finals::Finals;
use crate::facts::floor::{ProvenVersions, ReplayEvent, replay};
use crate::facts::quorums::DeclaredQuorums;
use crate::facts::stamp::Stamp;
use crate::facts::{Facts, KeyId, NodeId, ObservationId, Witness, Write, WriteId};
use crate::{Check, DetectedMistake, Run, find};
use histories::history::hash::{FastMap, FastSet};
use histories::history::{History, Level, Op, Outcome, Phase, Value};
use loads::{Effect, Replica};

/// Share of affected operations for which reports state the probability.
pub const FAULT_SHARE: f64 = 0.01;

/// Number of operations in which a fault would have been detected.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Power {
    /// Writes; for broadcasts and logs, messages.
    pub writes: u64,
    pub reads: u64,
    /// Whether the `writes` would be noticed only if they missed some replicas. Replicas that all lack one still agree.
    pub only_replication: bool,
}

impl Power {
    /// What `checks` could have detected; `None` if this is not computed for any of them.
    pub fn of(run: &Run, checks: &[&str]) -> Option<Self> {
        let checks: Vec<&Check> = checks.iter().filter_map(|name| find(name)).collect();
        if checks.iter().any(|check| check.reads(Replica::Deliveries)) {
            return Some(Power { writes: total_order::blamable(run.history), ..Power::default() });
        }
        if checks.iter().any(|check| check.is_of_messages()) {
            // It counts by comparing nodes.
            return (run.history.contract.nodes.len() != 1)
                .then(|| Power { writes: messages(run.history), ..Power::default() });
        }
        // What follows is of registers that are only written and read.
        let load = run.load;
        if load.replica != Replica::Values
            || checks.iter().all(|check| check.notices.is_empty())
            || run.history.ops.iter().any(|op| load.spec(&op.f).effect == Effect::Swaps)
        {
            return None;
        }
        let notice = |what| checks.iter().any(|check| check.notices.contains(&what));
        let judged = JudgedReads {
            plain: notice(DetectedMistake::ReadsOfNode),
            session: notice(DetectedMistake::ReadsAfterWrite),
            again: notice(DetectedMistake::ReadsAfterRead),
            strong: notice(DetectedMistake::StrongReads),
            all: notice(DetectedMistake::AllReads),
        };
        let facts = run.facts();
        let (replicated, kept) = run.finals().map_or((0, 0), |finals| {
            let replicated =
                if notice(DetectedMistake::MissedWrites) { replicated(facts, finals) } else { 0 };
            let kept = if notice(DetectedMistake::LostWrites) { kept(facts, finals) } else { 0 };
            (replicated, kept)
        });
        let kept = kept.max(read_back(run, judged));
        let only_replication = replicated > kept && !notice(DetectedMistake::DroppedWrites);
        Some(Power { writes: replicated.max(kept), reads: reads(facts, judged), only_replication })
    }
}

/// Probability of detecting a fault that hits each of `operations` with probability `share`.
pub fn detection_probability(operations: u64, share: f64) -> f64 {
    1.0 - (1.0 - share).powf(operations as f64)
}

/// Messages held by more than one node.
fn messages(history: &History) -> u64 {
    let settle_ns = history.phase_began_ns(Phase::Settle).unwrap_or(u64::MAX);
    // The last log that each node showed of each topic.
    let mut logs: FastMap<(&str, &str), &Op> = FastMap::default();
    for op in history.ops.iter().filter(|op| op.entries().is_some() && op.invoked_ns >= settle_ns) {
        if let (Some(node), Some(key)) = (&op.node, &op.key) {
            logs.insert((node, key), op);
        }
    }
    let held = logs.iter().flat_map(|((node, key), op)| {
        op.shown_entries().iter().map(move |entry| (*node, *key, &entry.value))
    });
    // Deliveries to a log's subscribers are already in the log.
    let delivered = history.deliveries.iter().filter(|delivery| delivery.subscriber.is_none());
    let delivered = delivered.map(|delivery| {
        (&*delivery.node, delivery.key.as_deref().unwrap_or_default(), &delivery.entry.value)
    });
    let mut first: FastMap<(&str, &Value), &str> = FastMap::default();
    let mut twice: FastSet<(&str, &Value)> = FastSet::default();
    for (node, key, value) in held.chain(delivered) {
        if *first.entry((key, value)).or_insert(node) != node {
            twice.insert((key, value));
        }
    }
    twice.len() as u64
}

/// Keys whose final value on some replica is an acknowledged write taken by another.
fn replicated(facts: &Facts, finals: &Finals) -> u64 {
    let counts = |key: KeyId| {
        let elsewhere = |node: NodeId, id: WriteId| facts.write(id).acked() && facts.write(id).node != node;
        finals.nodes.iter().any(|(node, _)| {
            let writer = finals.held(*node, key).and_then(|id| facts.observation(id).writer);
            writer.is_some_and(|id| elsewhere(*node, id))
        })
    };
    facts.keys.all().filter(|key| !finals.busy(*key) && counts(*key)).count() as u64
}

/// With a write quorum: keys whose final value is an acknowledged write that cannot be lost unnoticed.
fn kept(facts: &Facts, finals: &Finals) -> u64 {
    let has_quorum = facts.history.contract.write_quorum.is_some();
    let by_time = has_quorum && DeclaredQuorums::of(facts.history).kept_ordering(facts);
    // Without a quorum, `durability` looks only at what a node had acknowledged before it was restarted.
    let is_judged = |write: &Write| {
        has_quorum
            || facts.disk
                && facts.life_from(write.node, write.acked_ns()) < facts.life_until(write.node, u64::MAX)
    };
    let writes = facts.writes_by_key();
    let counts = |key: &KeyId| {
        let held = finals.nodes.iter().filter_map(|(node, _)| finals.held(*node, *key));
        let mut writers = held.filter_map(|id| facts.observation(id).writer).map(|id| facts.write(id));
        writers.any(|write| {
            write.acked()
                && is_judged(write)
                && (by_time || write.stamp.is_some() || writes.get(key) == Some(&1))
        })
    };
    facts.keys.all().filter(|key| !finals.busy(*key) && counts(key)).count() as u64
}

/// Writes whose value a read had to return: no other change of their key was open from their beginning to the end of that read.
fn read_back(run: &Run, judged: JudgedReads) -> u64 {
    /// Of one key: when all its changes were over, the end of the last if it was alone, and the end of the first read after that.
    #[derive(Default)]
    struct Key {
        quiet_ns: u64,
        alone_ns: Option<u64>,
        read_ns: Option<u64>,
    }
    let (mut keys, mut count) = (FastMap::<_, Key>::default(), 0);
    for op in run.history.ops.iter().take_while(|_| judged.strong).filter(|op| op.outcome != Outcome::Fail) {
        let key = keys.entry(&op.key).or_default();
        let is_judged = op.level() == Some(Level::Strong) || judged.all && op.level() == Some(Level::Plain);
        if op.changes() {
            count += u64::from(key.read_ns.take().is_some_and(|ns| ns < op.invoked_ns));
            key.alone_ns = (op.writes() && key.quiet_ns <= op.invoked_ns).then(|| op.end_ns());
            key.quiet_ns = key.quiet_ns.max(op.end_ns());
        } else if is_judged && op.is_ok() && key.alone_ns.is_some_and(|ns| ns < op.invoked_ns) {
            key.read_ns.get_or_insert(op.end_ns());
        }
    }
    count + keys.values().filter(|key| key.read_ns.is_some()).count() as u64
}

/// Kinds of reads that the selected checks judge.
#[derive(Clone, Copy)]
struct JudgedReads {
    /// Whatever the node had shown.
    plain: bool,
    /// After a write of the same client.
    session: bool,
    /// After a read of the same client.
    again: bool,
    strong: bool,
    /// Plain reads as if they were strong.
    all: bool,
}

/// Reads whose expected value was known.
fn reads(facts: &Facts, judged: JudgedReads) -> u64 {
    let (mut known, mut of_client) = (ProvenVersions::new(), ProvenVersions::new());
    let shown = facts.shown();
    // For each key the last acknowledged write, and for each write the one that was the last when it was invoked.
    let (mut last, mut before) = (vec![None; facts.keys.all().len()], vec![None; facts.writes.len()]);
    let mut count = 0;
    let expected = |id: ObservationId,
                    known: &ProvenVersions<(NodeId, KeyId)>,
                    of_client: &ProvenVersions<(u64, NodeId, KeyId)>,
                    before: &[Option<WriteId>]| {
        let observation = facts.observation(id);
        let acked = |writer: WriteId| facts.write(writer).acked_ns() < observation.asked_ns();
        let own = |writer: WriteId| acked(writer) && facts.write(writer).op.process == observation.op.process;
        match observation.op.level() {
            // Snapshots are not reads.
            None => false,
            Some(Level::Plain) => {
                let (node, key, until_ns) = (observation.node, observation.key, observation.answered_ns());
                let is_bound = |bound: Option<(Stamp, Witness)>| {
                    bound.is_some_and(|(stamp, _)| observation.stamp == Some(stamp))
                };
                let is_older = |writer: WriteId| match before[writer as usize] {
                    Some(before) => shown.precedes(facts, before, writer).is_some(),
                    None => !facts.deletes.may_explain(key, until_ns),
                };
                let at_home = |writer| own(writer) && facts.write(writer).node == node && is_older(writer);
                (judged.plain && is_bound(known.binding(facts, (node, key), node, until_ns)))
                    || is_bound(of_client.binding(facts, (observation.op.process, node, key), node, until_ns))
                    || (judged.session
                        && observation.stamp.is_none()
                        && observation.writer.is_some_and(at_home))
                    || (judged.all && observation.writer.is_some_and(acked))
            }
            Some(Level::Session) => judged.session && observation.writer.is_some_and(own),
            Some(Level::Strong) => judged.strong && observation.writer.is_some_and(acked),
            Some(_) => false,
        }
    };
    replay(facts, |moment| match moment {
        ReplayEvent::Invoked(Witness::Observation(id)) => {
            count += u64::from(expected(id, &known, &of_client, &before));
        }
        ReplayEvent::Invoked(Witness::Write(id)) => {
            before[id as usize] = last[facts.write(id).key as usize];
        }
        ReplayEvent::Returned(witness) if !facts.is_followed(witness) => {}
        ReplayEvent::Returned(witness) => {
            let (node, key) = (facts.node_of(witness), facts.key_of(witness));
            known.raise(facts, (node, key), witness);
            let is_judged = match witness {
                Witness::Write(id) => {
                    last[key as usize] = Some(id);
                    judged.session
                }
                Witness::Observation(_) => judged.again,
            };
            if is_judged {
                of_client.raise(facts, (facts.op(witness).process, node, key), witness);
            }
        }
    });
    count
}
