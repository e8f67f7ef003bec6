//! `read-your-writes`: a client reads its own writes, or something newer.
//!
//! **Definition.** Terry et al. 1994, §3.1: if a read follows a write in a session and is performed at server S, then S
//! has that write. With last-writer-wins, a server has a write if it holds that write or one that wins over it: the
//! read's version is not below the version of any acknowledged write to the key by this process at this node.
//!
//! By values alone: the read must not find the key missing, nor return a value that the node had shown before that
//! write was invoked (see [`unversioned`](crate::facts::unversioned)). This holds whatever the versions: if the write lost to
//! a value that its node already knew, its client never reads it. If another client's value is read, only versions tell
//! whether it is newer; if most reads lack them, the verdict is `unknown`.
//!
//! **Levels.** A plain read must show the client's writes at the same node. A *session read* must show the client's
//! writes at any node. Strong and eventual reads are not judged here: `quorum` and `linearizability` demand more of the
//! former, and nothing is promised for the latter.
//!
//! **Complexity.** Linear: one pass, hash tables by process, node and key.
//!
//! **Soundness.** An acknowledged write has been applied at its node, and versions there only grow;
//! [`facts`](crate::facts) lists what a restart excuses. Only acknowledged writes and answered reads are compared. A
//! missing key is below a write only if no delete may have followed it. Without durable storage, a restart of any node
//! excuses session reads.

use crate::counts;
use crate::facts::by_time::undecided;
use crate::facts::floor::ProvenVersions;
use crate::facts::unversioned::without_versions;
use crate::facts::{
    Facts, KeyId, LifeId, NodeId, ObservationId, SessionStep, Shown, Witness, Write, WriteId,
};
use crate::findings::Findings;
use crate::findings::session::SessionViolation;
use crate::{Check, DetectedMistake, Need, levels};
use histories::history::Level;
use histories::history::hash::{FastMap, FastSet};
use session_reads::{SessionReadResult, SessionReads};

mod session_reads;

const PROMISE: &str = "A client must read its own write, or something newer";

type Place = (u64, NodeId, KeyId);

/// The last acknowledged write of a session to a key, for one pair of lives (at invocation, at acknowledgement).
#[derive(Clone, Copy)]
struct LastWrite {
    life: LifeId,
    until: LifeId,
    write: WriteId,
}

pub static READ_YOUR_WRITES: Check = Check {
    name: "read-your-writes",
    about: "A client reads its own acknowledged writes, or something newer: at its node, and by a session read anywhere.",
    needs: &[Need::Versions, Need::DoneWrites, Need::OwnWrites],
    timeless: true,
    notices: &[DetectedMistake::ReadsAfterWrite],
    across_nodes: Some(&levels::READ_YOUR_WRITES),
    counted: &[("reads_after_own_write", "read after an own write", "reads after own writes")],
    check: |run| {
        let facts = run.facts();
        let shown = run.facts().shown();
        let mut findings = Findings::new();
        let mut floor: ProvenVersions<Place> = ProvenVersions::new();
        let mut last: FastMap<Place, Vec<LastWrite>> = FastMap::default();
        let mut session_reads = SessionReads::default();
        let (mut pairs, mut judged, mut excused) = (0_u64, 0_u64, false);
        let mut doubtful = None;
        // Most writes of a long run are never read by their session, and need not be remembered.
        let reads = facts.observations.iter().filter(|read| read.op.level().is_some());
        let read: FastSet<(u64, KeyId)> = reads.map(|read| (read.op.process, read.key)).collect();
        let is_read = |write: &Write| write.acked() && read.contains(&(write.op.process, write.key));
        for step in &facts.steps {
            match *step {
                SessionStep::Write(id) if is_read(facts.write(id)) => {
                    let write = facts.write(id);
                    let place = (write.op.process, write.node, write.key);
                    floor.raise(facts, place, Witness::Write(id));
                    remember(facts, last.entry(place).or_default(), id);
                    session_reads.wrote(facts, id);
                }
                SessionStep::Write(_) => {}
                SessionStep::Read(id) if facts.observation(id).is_at(Level::Session) => {
                    let outcome = session_reads.judge(facts, id);
                    excused |= matches!(outcome, SessionReadResult::Excused);
                    let applies =
                        !matches!(outcome, SessionReadResult::NotApplicable | SessionReadResult::Excused);
                    pairs += u64::from(applies);
                    judged += u64::from(applies && !matches!(outcome, SessionReadResult::Incomparable));
                    match outcome {
                        SessionReadResult::Stale(witnesses) => {
                            findings
                                .add(facts, SessionViolation::new("read-your-writes", PROMISE, witnesses));
                        }
                        SessionReadResult::Doubtful(write) => doubtful = doubtful.or(Some((write, id))),
                        _ => {}
                    }
                }
                SessionStep::Read(id) if !facts.observation(id).is_at(Level::Plain) => {}
                SessionStep::Read(id) => {
                    let observation = facts.observation(id);
                    let place = (observation.op.process, observation.node, observation.key);
                    let Some(writes) = last.get(&place) else { continue };
                    pairs += 1;
                    let binding = floor.binding(facts, place, observation.node, observation.answered_ns());
                    let by_version = binding.filter(|(floor, _)| facts.is_below(observation, *floor));
                    let decided = match by_version {
                        Some((_, write)) => Some(vec![write, Witness::Observation(id)]),
                        None => by_value(facts, shown, writes, id),
                    };
                    let own = writes.iter().any(|last| observation.writer == Some(last.write));
                    let compared = binding.is_some() && observation.stamp.is_some();
                    judged += u64::from(decided.is_some() || own || compared);
                    if let Some(witnesses) = decided {
                        findings.add(facts, SessionViolation::new("read-your-writes", PROMISE, witnesses));
                    }
                }
            }
        }
        let unknown = match pairs {
            0 if excused => Some(
                "every session read of a client's own write came after a node had been killed, which may take writes with it; let the \
                 first `[[fault]]` begin later"
                    .into(),
            ),
            0 => Some(
                "no client read a key that it had written, at that node or by a session read; with fewer `keys` in `[load]`, or more \
                 reads in its `mix`, some do"
                    .into(),
            ),
            _ if 2 * judged < pairs => Some(without_versions(facts, "reads after an own write", pairs - judged, pairs)),
            _ => doubtful.map(|(write, read)| undecided(facts, write, read)),
        };
        findings.conclude(facts, counts([("reads_after_own_write", pairs), ("judged", judged)]), unknown)
    },
    ..Check::DEFAULT
};

fn remember(facts: &Facts, writes: &mut Vec<LastWrite>, id: WriteId) {
    let life = facts.life_of(Witness::Write(id));
    let until = facts.life_until(facts.write(id).node, facts.write(id).acked_ns());
    match writes.iter_mut().find(|last| (last.life, last.until) == (life, until)) {
        Some(last) => last.write = id,
        None => writes.push(LastWrite { life, until, write: id }),
    }
}

/// The proof, by values alone, that a read is older than one of the session's writes.
fn by_value(facts: &Facts, shown: &Shown, writes: &[LastWrite], id: ObservationId) -> Option<Vec<Witness>> {
    let observation = facts.observation(id);
    let life = facts.life_until(observation.node, observation.answered_ns());
    let binding =
        writes.iter().filter(|last| last.life == life || facts.binds(last.write, observation.answered_ns()));
    binding.rev().find_map(|last| {
        let (own, read) = (Witness::Write(last.write), Witness::Observation(id));
        if observation.is_nil() {
            return (!facts.deletes.may_explain(observation.key, observation.answered_ns()))
                .then(|| vec![own, read]);
        }
        shown.precedes(facts, observation.writer?, last.write).map(|before| vec![before, own, read])
    })
}
