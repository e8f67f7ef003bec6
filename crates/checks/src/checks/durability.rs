//! `durability`: acknowledged writes survive crashes, as far as declared.
//!
//! **Definition.** `disk`: an acknowledged write survives the end of any process. `replicated`, `memory`: it survives
//! while one node that had it stays up. A write survives if the final state has it, or a write that wins over it. With
//! `disk` it must also be *at its own node* as soon as that node answers again.
//!
//! Only writes whose node was restarted after the acknowledgement are judged; `lww` reports lost updates without a
//! crash. With a declared write quorum, acknowledged writes must survive changes of leader as well, and those may follow
//! a fault at any time: every write is judged, as in [`quorum`](crate::checks::quorum::lost). A fault must have followed some.
//!
//! **Complexity.** O(n log n): one replay in time order.
//!
//! **Soundness.** `lost-acknowledged`: no node's final version is, or may be, as great as the write's. With
//! `replicated` and `memory`, some node must also have provably had it, or a greater one, in a life that lasted to the
//! end; otherwise the loss is excused. `forgotten`: a node shows an older version than one it had acknowledged before a
//! restart. Without versions, a write is there if its value is, or one that replaced it; it is gone for certain only where
//! no other write or delete of the key may have replaced it. `phantom-value`: a node that showed only written values before
//! its first crash later has one that nobody wrote in the place of an acknowledged write.

use crate::causes::Cause;
use crate::causes::missing::{acknowledged_alone, why_missing};
use crate::checks::lww;
use crate::checks::quorum::anomaly::{Description, LostWrite};
use crate::checks::quorum::lost::{Fate, UnclearWrites, fate};
use crate::checks::quorum::violation;
use crate::counts;
use crate::facts::finals::Finals;
use crate::facts::floor::{ProvenVersions, ReplayEvent, replay};
use crate::facts::phantom::{self, Phantom};
use crate::facts::quorums::DeclaredQuorums;
use crate::facts::unversioned::{LostWrite as LostByValue, without_versions};
use crate::facts::{Facts, KeyId, LifeId, NodeId, Observation, ObservationId, Shown, Witness, WriteId};
use crate::findings::gone::faults_until_gone;
use crate::findings::text::at;
use crate::findings::{Finding, Findings};
use crate::{Capability, Check, CheckResult, DetectedMistake, Need, Violation};
use histories::history::hash::{FastMap, FastSet};
use histories::history::{Durability, Fault};

enum DurabilityViolation {
    /// No node has an acknowledged write; `snapshot` is of a node that must have it.
    Gone { write: WriteId, snapshot: u64, survivor: Option<Witness> },
    /// The same, proven by values alone.
    GoneByValue(LostByValue),
    /// The same in a store with a write quorum.
    GoneFromAll(LostWrite),
    /// A node shows an older version than it had acknowledged before a restart.
    Forgotten { before: Witness, after: ObservationId },
    /// After a crash or damage to its files, a node shows a value that no write can have given it.
    Garbled(ObservationId, Phantom),
}

pub static DURABILITY: Check = Check {
    name: "durability",
    about: "What was acknowledged survives crashes, as far as the declared durability goes.",
    needs: &[Need::VersionsOrQuorum, Need::DoneWrites, Need::FinalStates, Need::EveryNode],
    of_whole_run: true,
    notices: &[DetectedMistake::LostWrites],
    counted: &[
        (
            "acked_before_crash",
            "write acknowledged before its node crashed",
            "writes acknowledged before their node crashed",
        ),
        ("acked_before_fault", "write acknowledged before a fault", "writes acknowledged before a fault"),
    ],
    check: |run| {
        let (history, facts) = (run.history, run.facts());
        let mut findings = Findings::new();
        let crashed = |id: &WriteId| facts.write(*id).acked() && exposed(facts, *id);
        let exposed = (0..facts.writes.len() as WriteId).filter(crashed).count() as u64;
        let has_disks = facts.disk || history.contract.durability == Durability::Disk;
        let seen_again = if has_disks { judge_forgotten(facts, &mut findings) } else { 0 };
        judge_damaged(facts, &mut findings);
        judge_garbled(facts, &mut findings);
        let finals = run.finals();
        let ComparedWrites { judged, blind, excused, unpromised, unclear } =
            finals.map(|finals| judge_finals(facts, finals, &mut findings)).unwrap_or_default();
        let unknown = match finals {
            _ if exposed == 0 && history.contract.write_quorum.is_some() => {
                Some("no fault followed an acknowledged write; a `[[fault]]` has to begin while clients write".into())
            }
            _ if exposed == 0 => Some(never_crashed(facts)),
            Err(reason) => Some(reason.to_owned()),
            // With a write quorum, real-time order is enough to compare writes.
            Ok(_) if history.contract.write_quorum.is_none() && 2 * blind > exposed => {
                Some(without_versions(facts, "writes acknowledged before a crash", blind, exposed))
            }
            Ok(_) if judged + seen_again == 0 && excused > 0 => Some(
                "no write that a crash could lose was there in the end, as the declared durability allows, so nothing shows what the \
                 system keeps; a `[[fault]]` that ends fewer nodes does"
                    .into(),
            ),
            Ok(_) if judged + seen_again == 0 && unpromised > 0 => Some(
                "so many nodes were restarted that the declared durability promises nothing of the writes before; a `[[fault]]` that \
                 ends fewer nodes shows what the system keeps"
                    .into(),
            ),
            Ok(finals) if judged + seen_again == 0 && finals.nodes.is_empty() => {
                Some("no node showed what it holds in the end; their logs in `nodes/` may say why".into())
            }
            Ok(finals) if judged + seen_again == 0 => Some(finals.too_few(facts).unwrap_or_else(|| {
                "no final state could be compared with a write acknowledged before a crash; with `once` in `[load]` there are keys \
                 that nobody writes again, and what is lost of them shows"
                    .into()
            })),
            Ok(finals) => unclear.reason(facts, finals),
        };
        // With quorums any fault is a test, not only a crash of the node that took the write.
        let tested =
            if history.contract.write_quorum.is_some() { "acked_before_fault" } else { "acked_before_crash" };
        let evidence = counts([
            (tested, exposed),
            ("judged", judged),
            ("seen_after_restart", seen_again),
            ("restarts", history.lives.values().map(|lives| lives.len() as u64 - 1).sum()),
        ]);
        CheckResult { excused, ..findings.conclude(facts, evidence, unknown) }
    },
    requires: &[Capability::Restarts],
    ..Check::DEFAULT
};

/// Whether the node of an acknowledged write has left or was restarted after the acknowledgement or, with a declared write quorum,
/// whether any fault was in force after it.
fn exposed(facts: &Facts, id: WriteId) -> bool {
    let write = facts.write(id);
    let history = facts.history;
    let after_write = |fault: &Fault| fault.took_effect && fault.overlaps(write.acked_ns(), u64::MAX);
    if history.contract.write_quorum.is_some() && history.faults.iter().any(after_write) {
        return true;
    }
    facts.life_from(write.node, write.acked_ns()) < facts.life_until(write.node, u64::MAX)
        || facts.has_left[write.node as usize]
}

/// How many exposed writes the final states were compared with.
#[derive(Default)]
struct ComparedWrites {
    judged: u64,
    /// Neither versions nor values tell whether they, or newer ones, are there.
    blind: u64,
    /// Lost, as the declared durability allows; these show nothing, and are not in `judged`.
    excused: u64,
    /// Still there, but their loss would have been excused; not in `judged` either.
    unpromised: u64,
    /// Lost or replaced, with a write quorum.
    unclear: UnclearWrites,
}

fn judge_finals(
    facts: &Facts,
    finals: &Finals,
    findings: &mut Findings<DurabilityViolation>,
) -> ComparedWrites {
    let ComparedWrites { mut judged, mut blind, mut excused, mut unpromised, mut unclear } =
        ComparedWrites::default();
    let writes = facts.writes_by_key();
    let shown = facts.shown();
    let kept = kept_until_a_crash(facts);
    // Where members change, the replicas that acknowledged a write need not be among those that are read in the end.
    let quorum = facts.history.contract.write_quorum.filter(|_| facts.history.has_fixed_members());
    let quorum = quorum.map(|_| DeclaredQuorums::of(facts.history));
    for key in facts.keys.all().filter(|key| !finals.busy(*key) && !finals.nodes.is_empty()) {
        if let Some(declared) = quorum {
            for &id in finals.acked(key) {
                match fate(facts, finals, declared, id) {
                    Fate::Unknown => {}
                    // Too few replicas is no consequence of a crash: `quorum` reports it.
                    Fate::Kept | Fate::Scarce(_) => judged += u64::from(exposed(facts, id)),
                    Fate::Excused => excused += 1,
                    Fate::Unpromised => unpromised += 1,
                    Fate::Unclear => unclear.note(key, id),
                    Fate::Lost(lost) => findings.add(facts, DurabilityViolation::GoneFromAll(lost)),
                }
            }
            continue;
        }
        let mut by_value = false;
        for &id in finals.acked(key).iter().filter(|id| exposed(facts, **id)) {
            if facts.write(id).stamp.is_none() {
                by_value = true;
                let is_alone = writes.get(&key) == Some(&1);
                // A value that nobody wrote is neither this write nor its absence.
                let is_unreadable = finals.held(facts.write(id).node, key).is_some_and(|held| {
                    !facts.observation(held).is_nil() && facts.observation(held).writer.is_none()
                });
                if (!is_alone || facts.disk && is_unreadable) && !is_kept(facts, finals, shown, id) {
                    blind += 1;
                    continue;
                }
                let is_lost = is_alone && !facts.is_stored(id) && !is_kept(facts, finals, shown, id);
                let keeper = if is_lost { keeper(facts, finals, id) } else { None };
                match keeper {
                    None if is_lost => excused += 1,
                    None => judged += 1,
                    Some((snapshot, witness)) => findings.add(
                        facts,
                        DurabilityViolation::Gone { write: id, snapshot, survivor: Some(witness) },
                    ),
                }
                continue;
            }
            if !lww::lost_everywhere(facts, finals, id) {
                judged += 1;
                continue;
            }
            if finals.owed(facts, id) {
                let survivor =
                    finals.surviving(key).map(|(_, witness)| witness).filter(|_| !facts.is_stored(id));
                let keeper = survivor.map_or(facts.write(id).node, |witness| facts.node_of(witness));
                let snapshot =
                    finals.nodes.iter().find(|(node, _)| *node == keeper).unwrap_or(&finals.nodes[0]);
                findings.add(
                    facts,
                    DurabilityViolation::Gone { write: id, snapshot: snapshot.1.index, survivor },
                );
            } else {
                excused += 1;
            }
        }
        if by_value {
            // Other nodes may lack it for other reasons, such as a partition; `convergence` reports that they differ.
            let gone = finals
                .nodes
                .iter()
                .all(|(node, _)| finals.held(*node, key).is_none_or(|id| facts.observation(id).is_nil()));
            let crashed = |write, node, held: Option<ObservationId>| {
                facts.write(write).node == node
                    && facts.is_stored(write)
                    && exposed(facts, write)
                    && (if held.is_none() { gone } else { kept.contains(&write) })
            };
            let lost = shown.lost(facts, finals, key, crashed);
            lost.into_iter().for_each(|lost| findings.add(facts, DurabilityViolation::GoneByValue(lost)));
        }
    }
    ComparedWrites { judged, blind, excused, unpromised, unclear }
}

/// Whether some node has the write in the end, or one that values alone prove to be newer.
fn is_kept(facts: &Facts, finals: &Finals, shown: &Shown, id: WriteId) -> bool {
    let held = finals.nodes.iter().filter_map(|(node, _)| finals.held(*node, facts.write(id).key));
    let mut writers = held.filter_map(|held| facts.observation(held).writer);
    writers.any(|writer| writer == id || shown.precedes(facts, id, writer).is_some())
}

/// A node that showed the write in a life that lasted to the end, and its final snapshot.
fn keeper(facts: &Facts, finals: &Finals, id: WriteId) -> Option<(u64, Witness)> {
    let shows = |observation: &Observation| {
        observation.writer == Some(id)
            && observation.is_local()
            && facts.same_life(observation.node, observation.asked_ns(), u64::MAX)
    };
    facts.observations.iter().enumerate().filter(|(_, observation)| shows(observation)).find_map(
        |(place, observation)| {
            let (_, last) = finals.nodes.iter().find(|(node, _)| *node == observation.node)?;
            Some((last.index, Witness::Observation(place as ObservationId)))
        },
    )
}

/// Writes that their own node showed before a later restart. Without versions, a write that was never shown may have
/// lost to another one long before the crash.
fn kept_until_a_crash(facts: &Facts) -> FastSet<WriteId> {
    let before_a_crash =
        |node: NodeId, seen_ns: u64| facts.life_until(node, seen_ns) < facts.life_until(node, u64::MAX);
    let shown = facts.observations.iter().filter(|observation| observation.is_local());
    let own = shown.filter_map(|observation| {
        observation.writer.filter(|id| facts.write(*id).node == observation.node).map(|id| (observation, id))
    });
    own.filter(|(observation, _)| before_a_crash(observation.node, observation.answered_ns()))
        .map(|(_, id)| id)
        .collect()
}

/// For `disk`: compares observations after a restart with what the node had acknowledged in earlier lives. Returns the
/// number of comparisons.
fn judge_forgotten(facts: &Facts, findings: &mut Findings<DurabilityViolation>) -> u64 {
    let mut own: ProvenVersions<(NodeId, KeyId)> = ProvenVersions::new();
    let mut compared = 0;
    replay(facts, |moment| match moment {
        ReplayEvent::Returned(witness @ Witness::Write(id)) => {
            own.raise(facts, (facts.write(id).node, facts.write(id).key), witness);
        }
        ReplayEvent::Invoked(Witness::Observation(id)) => {
            let observation = facts.observation(id);
            if !observation.is_local() {
                return;
            }
            let earlier = 0..facts.life_until(observation.node, observation.answered_ns());
            let bound = earlier
                .filter_map(|life: LifeId| own.in_life(facts, (observation.node, observation.key), life))
                .filter(|(_, own)| matches!(own, Witness::Write(id) if facts.binds(*id, observation.answered_ns())))
                .max_by_key(|(stamp, _)| *stamp);
            let Some((stamp, before)) = bound else { return };
            compared += 1;
            if facts.is_below(observation, stamp) {
                findings.add(facts, DurabilityViolation::Forgotten { before, after: id });
            }
        }
        ReplayEvent::Invoked(Witness::Write(_)) | ReplayEvent::Returned(Witness::Observation(_)) => {}
    });
    compared
}

/// A node may lose what a damaged file held, but must not serve something else in its place.
fn judge_damaged(facts: &Facts, findings: &mut Findings<DurabilityViolation>) {
    for node in facts.nodes.all().filter(|node| facts.history.was_damaged(facts.node_name(*node))) {
        for (id, observation) in (0..).zip(&facts.observations).filter(|(_, shown)| shown.node == node) {
            if let Some(phantom) = phantom::judge(facts, observation) {
                findings.add(facts, DurabilityViolation::Garbled(id, phantom));
            }
        }
    }
}

/// A crash must not leave something else in the place of an acknowledged write, such as the empty file that was never synced.
/// What a node that also garbles values without a crash shows is no matter of durability; `lww` reports that.
fn judge_garbled(facts: &Facts, findings: &mut Findings<DurabilityViolation>) {
    let life = |shown: &Observation| facts.life_until(shown.node, shown.asked_ns());
    if facts.observations.iter().all(|shown| life(shown) == 0) {
        return;
    }
    let phantoms =
        (0..).zip(&facts.observations).filter_map(|(id, shown)| match phantom::judge(facts, shown)? {
            Phantom::Failed(_) | Phantom::Early(_) => None,
            phantom => Some((id, shown, phantom)),
        });
    let (before, after): (Vec<_>, Vec<_>) = phantoms.partition(|(_, shown, _)| life(shown) == 0);
    if after.is_empty() {
        return;
    }
    // To answer a default for a key that was never written is not to garble one that was.
    let garbles = before.iter().filter(|(.., phantom)| *phantom != Phantom::Default);
    let always: FastSet<NodeId> = garbles.map(|(_, shown, _)| shown.node).collect();
    let mut first_life: FastMap<(NodeId, KeyId), LifeId> = FastMap::default();
    for write in facts.writes.iter().filter(|write| write.acked() && !write.may_delete()) {
        first_life
            .entry((write.node, write.key))
            .or_insert_with(|| facts.life_from(write.node, write.acked_ns()));
    }
    for (id, shown, phantom) in after {
        let had = first_life.get(&(shown.node, shown.key)).is_some_and(|first| *first < life(shown));
        let may_be_missing = !facts.disk || facts.deletes.may_explain(shown.key, shown.answered_ns());
        if had && !always.contains(&shown.node) && !(phantom == Phantom::Default && may_be_missing) {
            findings.add(facts, DurabilityViolation::Garbled(id, phantom));
        }
    }
}

impl Finding for DurabilityViolation {
    fn kind(&self) -> &'static str {
        match self {
            Self::Gone { .. } | Self::GoneByValue(_) | Self::GoneFromAll(_) => "lost-acknowledged",
            Self::Forgotten { .. } => "forgotten",
            Self::Garbled(_, phantom) => phantom.kind(),
        }
    }

    fn key(&self, facts: &Facts) -> Option<KeyId> {
        Some(match self {
            Self::Gone { write, .. } => facts.write(*write).key,
            Self::GoneByValue(lost) => lost.key,
            Self::GoneFromAll(lost) => facts.write(lost.write).key,
            Self::Forgotten { after: id, .. } | Self::Garbled(id, _) => facts.observation(*id).key,
        })
    }

    fn weight(&self) -> u64 {
        match self {
            Self::Gone { .. } | Self::GoneFromAll(_) => 3,
            Self::GoneByValue(_) => 2,
            Self::Forgotten { .. } | Self::Garbled(..) => 1,
        }
    }

    fn to_violation(&self, facts: &Facts) -> Violation {
        let key = self.key(facts).map(|key| facts.key_name(key).to_owned());
        let (node, story, cause, (ops, faults)) = match self {
            Self::Gone { write, snapshot, survivor } => describe_gone(facts, *write, *snapshot, *survivor),
            Self::Garbled(id, phantom) => (
                facts.observation(*id).node,
                phantom.story(facts, *id),
                phantom.cause(facts, *id),
                (phantom.proof(facts, *id), phantom.faults(facts, *id)),
            ),
            Self::GoneByValue(lost) => {
                let cause = why_missing(facts, lost.write, lost.node);
                (lost.node, lost.story(facts), cause, lost.proof(facts))
            }
            Self::GoneFromAll(lost) => {
                let Description { story, cause, ops, faults, .. } = violation::lost(facts, lost);
                (facts.write(lost.write).node, story, cause, (ops, faults))
            }
            Self::Forgotten { before, after } => {
                let observation = facts.observation(*after);
                let node = facts.node_name(observation.node);
                let story = format!(
                    "{}. {node} was restarted. Then {}: it forgot what it had acknowledged.",
                    facts.describe(*before),
                    facts.describe_observation(*after)
                );
                let after = Witness::Observation(*after);
                (
                    observation.node,
                    story,
                    restarted_empty(
                        facts,
                        observation.node,
                        facts.history.last_restart(node, observation.answered_ns()),
                    ),
                    (facts.proof(&[*before, after]), facts.faults_between(*before, after)),
                )
            }
        };
        Violation {
            key,
            nodes: vec![facts.node_name(node).into()],
            cause,
            ops,
            faults,
            ..Violation::new(self.kind(), story)
        }
    }
}

fn describe_gone(
    facts: &Facts,
    id: WriteId,
    snapshot: u64,
    survivor: Option<Witness>,
) -> (NodeId, String, Cause, (Vec<u64>, Vec<String>)) {
    let write = facts.write(id);
    let node = facts.node_name(write.node);
    let lives = facts.history.lives.get(node).map_or(&[][..], |lives| lives);
    let ended =
        lives.iter().filter_map(|life| life.ended_ns).find(|ended_ns| *ended_ns >= write.op.invoked_ns);
    let crash = ended.map_or(String::new(), |ns| format!(" {node}'s process ended at {}.", at(ns)));
    let had =
        survivor.map_or(String::new(), |witness| format!(" {}, and stayed up.", facts.describe(witness)));
    let (written, has) = (facts.describe_write(id), facts.or_shows("has"));
    let story = format!("{written}.{crash}{had} In the end no node {has} it, or anything newer.");
    let keeper = survivor.map_or(write.node, |witness| facts.node_of(witness));
    let mut restarts = facts.history.restarts(node);
    let restarted_ns = match ended.filter(|_| facts.disk) {
        Some(ended_ns) => restarts.find(|started_ns| *started_ns >= ended_ns),
        None => restarts.next_back(),
    };
    let cause = acknowledged_alone(facts, id, None)
        .or(|| restarted_empty(facts, write.node, restarted_ns))
        .or(|| why_missing(facts, id, keeper));
    let mut ops = facts.proof(&[Witness::Write(id)]);
    ops.extend(survivor.map(|witness| facts.op(witness).index));
    ops.push(snapshot);
    (write.node, story, cause, (histories::sorted(ops), faults_until_gone(facts.history, write.op)))
}

/// Why no acknowledged write was put to the test.
fn never_crashed(facts: &Facts) -> String {
    let takes = |node: &NodeId| facts.writes.iter().any(|write| write.node == *node && write.acked());
    let takers: Vec<&str> = facts.nodes.all().filter(takes).map(|node| facts.node_name(node)).collect();
    let only = match takers[..] {
        [taker] if facts.nodes.all().count() > 1 => {
            format!(
                ": only {taker} acknowledges writes, so it is {taker} that has to be killed (`kill = \"{taker}\"`)"
            )
        }
        _ => "; a `[[fault]]` with `kill`, while clients write, restarts one".to_owned(),
    };
    format!("no node was restarted after it had acknowledged a write{only}")
}

/// If the node had none of its earlier state when it was restarted at `started_ns`.
fn restarted_empty(facts: &Facts, node: NodeId, started_ns: Option<u64>) -> Cause {
    let name = facts.node_name(node);
    let Some(started_ns) = started_ns else { return Cause::none() };
    let first = facts.history.ops.iter().find(|op| {
        op.is_ok()
            && op.node.as_deref() == Some(name)
            && op.snapshot().is_some()
            && op.invoked_ns >= started_ns
    });
    let had = facts.writes.iter().any(|write| write.node == node && write.acked_ns() < started_ns);
    let empty = first.filter(|op| op.snapshot().is_some_and(|held| held.is_empty()));
    Cause::of(empty.filter(|_| had), |op| {
        format!(
            "{name} had nothing at all when it was started again: its first state, at {}, was empty.",
            at(op.end_ns())
        )
    })
}
