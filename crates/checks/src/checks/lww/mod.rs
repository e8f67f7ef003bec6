//! `lww`: every node merges by last-writer-wins, with one Lamport clock per node.
//!
//! **Definition.** The last-writer-wins register of Johnson and Thomas (*The Maintenance of Duplicate Databases*, RFC
//! 677, 1975), with timestamps from Lamport clocks (*Time, Clocks, and the Ordering of Events in a Distributed System*,
//! CACM 1978; ties are broken by node as in his total order). The contract is spelled out in [`facts`](crate::facts).
//! Violations:
//!
//! - `lost-update`: a node's final version is below an acknowledged one; or a write was acknowledged under a version
//!   that its node knew to be outranked, so that it was lost from the start;
//! - `wrong-tie-winner`: as the first, but the timestamps are equal and the node [had both writes](crate::causes::ties). Where no
//!   rule for ties is declared, two nodes that end with different ones of such writes prove that one of them is wrong;
//! - `lamport`: a node gave a write a timestamp not above one that it had shown before or, if it promises to keep its
//!   clock, not above one that it had given before a restart ([`restarted`]);
//! - `version-backwards`: a node shows a version of a key below one that it had acknowledged or shown before;
//! - `two-values-one-version`: two writes have the same version;
//! - `relabelled`: one write has two versions;
//! - `phantom-value`, `failed-write-visible`: a read shows a value that nobody wrote (`convergence` covers final
//!   states).
//!
//! The check `lamport` reports only the violations of clocks, so that a rubric can give them points of their own. Nodes that
//! exchange nothing would pass that without a receive rule, so their lost updates count too.
//!
//! **Complexity.** O(n log n): one replay in time order, with hash tables by key, node and life.
//!
//! **Soundness.** Writes are compared by version, never by real time alone: the last write in real time need not win.
//! Only plain reads and snapshots show what a node holds. Each rule follows from the contract and the excuses in
//! [`facts`](crate::facts): versions at a node only grow within what binds it; a timestamp is above all that the node
//! had seen, which includes what it *showed*; a version identifies one event of one node. Two writes may share a
//! version only across a restart that resets the node's clock, so they must belong to the same life, or the earlier
//! acknowledgement must be durable.

mod identity;
mod restarted;
mod violation;

use crate::causes::ties::{Ties, follow_no_rule};
use crate::counts;
use crate::facts::finals::Finals;
use crate::facts::floor::{ProvenVersions, ReplayEvent, replay};
use crate::facts::phantom;
use crate::facts::unversioned::{who_shows_versions, without_versions};
use crate::facts::{Facts, KeyId, NodeId, ObservationId, Witness, WriteId};
use crate::findings::Findings;
use crate::{Check, CheckMode, CheckResult, DetectedMistake, Need, Run};
use histories::history::Harm;
use histories::history::hash::FastMap;
use histories::history::spelling::{Spelling, quoted};
use violation::LwwViolation;

/// Reason for `unknown` if it is undecided whether a clock is wrong or versions are counted per key.
const UNCLEAR: &str = "some writes have no greater timestamp than what their node had shown of other keys: its clock is wrong, or it \
                       counts the writes of each key; the writes are too few to tell which, so let the load last longer";

/// Reason for `unknown` if `blind` of `all` acknowledged writes have no version, with advice.
fn unversioned_reason(facts: &Facts, blind: u64, all: u64) -> String {
    let history = facts.history;
    match &history.spelling {
        Some(Spelling { vector: Some(vector), .. }) => format!(
            "your answers have vector clocks ({}): of two concurrent writes neither is newer, so that there is no last writer to judge",
            quoted(vector)
        ),
        Some(Spelling { asks: Some(asks), .. }) => {
            let named = quoted(asks);
            format!(
                "your answers have {named}: if that decides which write wins, run it with --set 'client.version={asks}'"
            )
        }
        Some(_) => format!(
            "{}, so that nobody can tell of {blind} of {all} acknowledged writes whether they should win: have the answer to each write \
             show its timestamp, as `ts`, and the node that gave it, as `origin`",
            who_shows_versions(history)
        ),
        None => without_versions(facts, "acknowledged writes", blind, all),
    }
}

pub static LWW: Check = Check {
    name: "lww",
    about: "The write with the greatest Lamport timestamp wins everywhere, ties by origin; no acknowledged update is lost to a lesser one.",
    needs: &[Need::Versions, Need::FinalStates],
    notices: &[DetectedMistake::DroppedWrites, DetectedMistake::ReadsOfNode],
    default_mode: |history| history.contract.write_quorum.is_none().then_some(CheckMode::Required),
    counted: &[
        ("versioned_writes", "of them with a version", "of them with a version"),
        ("ties", "tie", "ties"),
        ("ordered_pairs", "pair of events in order", "pairs of events in order"),
        ("writes_after_restart", "write after a restart", "writes after a restart"),
    ],
    check: |run| judge(run, Scope::All),
    ..Check::DEFAULT
};

pub static LAMPORT: Check = Check {
    name: "lamport",
    about: "Nodes exchange writes, and give each new one a timestamp above all that they have given or shown.",
    notices: &[],
    default_mode: |_| None,
    check: |run| judge(run, Scope::Clocks),
    ..LWW
};

/// Which violations count.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Scope {
    All,
    Clocks,
}

fn judge(run: &Run, scope: Scope) -> CheckResult {
    let (history, facts, finals) = (run.history, run.facts(), run.finals());
    let mut findings = Findings::new();
    let (replayed, doubtful) = judge_replay(facts, finals.ok(), &mut findings);
    let shared = identity::judge(facts, &mut findings);
    let restarted = restarted::judge(facts, &mut findings);
    let (judged, excused) = finals.map_or((0, 0), |finals| judge_finals(facts, finals, &mut findings));
    judge_phantoms(facts, finals.ok(), &mut findings);
    if scope == Scope::Clocks {
        let is_apart = !shares_writes(facts);
        findings
            .retain(|found| found.is_of_clock() || is_apart && matches!(found, LwwViolation::Lost { .. }));
    }
    let versioned = facts.writes.iter().filter(|write| write.acked() && write.stamp.is_some()).count() as u64;
    let acked = facts.writes.iter().filter(|write| write.acked()).count() as u64;
    let keeps_clock = history.contract.keeps_clock && facts.per_key != Some(true);
    let unjudged = restarted == 0 && !facts.disk && keeps_clock;
    let unknown = if acked == 0 {
        Some("no write was acknowledged; `harness try` shows what a node answers to one".into())
    } else if 2 * versioned < acked {
        // Without versions a loss can be proven from values, but not that nothing was lost.
        Some(unversioned_reason(facts, acked - versioned, acked))
    } else if doubtful > 0 {
        Some(UNCLEAR.into())
    } else if scope == Scope::Clocks
        && history.faults.iter().any(|fault| Harm::of(&fault.f) == Some(Harm::MovesClock))
        && !writes_after_receiving(facts)
    {
        Some("no node took a write after it had shown one of another node, so the moved clock tested nothing; send each write to the peers at once".into())
    } else if unjudged && !facts.starts().is_empty() {
        Some(
                "no restarted node took a write whose timestamp could be compared with those it had given before; with a longer \
                 `duration` in `[load]` there are more writes after a restart"
                    .into(),
            )
    } else {
        let compared = if scope == Scope::Clocks { replayed } else { judged + replayed };
        match finals {
                Err(reason) => Some(reason.to_owned()),
                Ok(_) => (compared == 0).then(|| {
                    "no answer came after a write that it could be compared with; with a longer `duration` in `[load]` there are more"
                        .into()
                }),
            }
    };
    let mut evidence = counts([
        ("acked_writes", acked),
        ("versioned_writes", versioned),
        ("ordered_pairs", replayed),
        ("ties", shared),
        ("final_states", judged),
    ]);
    if history.contract.keeps_clock {
        evidence.insert("writes_after_restart".into(), restarted.into());
    }
    CheckResult { excused, ..findings.conclude(facts, evidence, unknown) }
}

/// Whether any node has shown a write that another one took.
fn shares_writes(facts: &Facts) -> bool {
    facts.observations.iter().any(|shown| shown.writer.is_some_and(|id| facts.write(id).node != shown.node))
}

/// Whether a node has taken a write after it had shown one that another node took.
fn writes_after_receiving(facts: &Facts) -> bool {
    let last_writes: FastMap<NodeId, u64> = facts
        .writes
        .iter()
        .filter(|write| write.stamp.is_some())
        .map(|write| (write.node, write.op.invoked_ns))
        .collect();
    facts.observations.iter().any(|shown| {
        shown.writer.is_some_and(|id| facts.write(id).node != shown.node)
            && last_writes.get(&shown.node).is_some_and(|ns| *ns > shown.answered_ns())
    })
}

/// Checks versions and clocks in time order. Returns the number of compared pairs, and the number of writes that
/// violate the clock condition if there is a node-wide clock, which is undecided.
fn judge_replay(facts: &Facts, finals: Option<&Finals>, findings: &mut Findings<LwwViolation>) -> (u64, u64) {
    let mut held: ProvenVersions<(NodeId, KeyId)> = ProvenVersions::new();
    let mut clock: ProvenVersions<(NodeId, Option<KeyId>)> = ProvenVersions::new();
    let mut seen: ProvenVersions<NodeId> = ProvenVersions::new();
    let (mut pairs, mut doubtful) = (0, 0);
    replay(facts, |moment| match moment {
        ReplayEvent::Invoked(Witness::Observation(id)) | ReplayEvent::Returned(Witness::Observation(id))
            if !facts.observation(id).is_local() => {}
        ReplayEvent::Invoked(Witness::Observation(id)) => {
            let observation = facts.observation(id);
            let floor = held.binding(
                facts,
                (observation.node, observation.key),
                observation.node,
                observation.answered_ns(),
            );
            let Some((floor, witness)) = floor else { return };
            pairs += 1;
            let lost = finals.is_some_and(|finals| is_reported_as_lost(facts, finals, witness, id));
            if facts.is_below(observation, floor) && !lost {
                findings.add(facts, LwwViolation::Backwards { before: witness, after: id });
            }
        }
        ReplayEvent::Invoked(Witness::Write(id)) => {
            let write = facts.write(id);
            let Some(stamp) = write.stamp else { return };
            if facts.per_key.is_none()
                && let Some((floor, _)) = seen.binding(facts, write.node, write.node, write.acked_ns())
            {
                doubtful += u64::from(stamp.ts <= floor.ts);
            }
            let place = (write.node, write.key);
            if let Some((floor, witness)) = held.binding(facts, place, write.node, write.acked_ns())
                && stamp.is_below(floor)
            {
                findings.add(facts, LwwViolation::Outranked { write: id, by: witness });
            } else if let Some((floor, witness)) =
                clock.binding(facts, (write.node, facts.clock_of(write.key)), write.node, write.acked_ns())
            {
                pairs += 1;
                if stamp.ts <= floor.ts {
                    findings.add(facts, LwwViolation::Clock { write: id, seen: witness });
                }
            }
        }
        ReplayEvent::Returned(witness) => {
            let node = facts.node_of(witness);
            let key = facts.key_of(witness);
            if facts.is_followed(witness) {
                held.raise(facts, (node, key), witness);
            }
            clock.raise(facts, (node, facts.clock_of(key)), witness);
            if facts.per_key.is_none() {
                seen.raise(facts, node, witness);
            }
        }
    });
    (pairs, doubtful)
}

/// Whether an older state in `after` is also the final state, and below an acknowledged write: then it is reported as a
/// lost update.
fn is_reported_as_lost(facts: &Facts, finals: &Finals, before: Witness, after: ObservationId) -> bool {
    let observation = facts.observation(after);
    let write = facts.writer_of(before);
    let early = |id| facts.write(id).acked_ns() < finals.settle_ns && facts.write(id).key == observation.key;
    finals.held(observation.node, observation.key) == Some(after)
        && !finals.busy(observation.key)
        && write.is_some_and(early)
}

/// Compares final versions with acknowledged ones. Returns the number of compared states and of excused losses.
fn judge_finals(facts: &Facts, finals: &Finals, findings: &mut Findings<LwwViolation>) -> (u64, u64) {
    let (mut judged, mut excused) = (0, 0);
    let (shown, ties) = (facts.shown(), Ties::new(facts, finals));
    for key in facts.keys.all().filter(|key| !finals.busy(*key)) {
        let stamped = |id: &&WriteId| facts.write(**id).stamp.is_some();
        let acked = finals.acked(key).iter().filter(stamped);
        let (owed, gone): (Vec<WriteId>, Vec<WriteId>) = acked.partition(|id| finals.owed(facts, **id));
        excused += gone.iter().filter(|id| lost_everywhere(facts, finals, **id)).count() as u64;
        let greatest = owed.into_iter().max_by_key(|id| facts.write(*id).stamp);
        let mut untold = false;
        // If the node that took the write lacks it as well, why the others do is beside the point.
        let everywhere = greatest.filter(|id| lost_everywhere(facts, finals, *id));
        let taker = everywhere.map(|id| facts.write(id)).filter(|write| {
            finals.nodes.iter().any(|(node, _)| *node == write.node)
                && facts.same_life(write.node, write.op.invoked_ns, u64::MAX)
        });
        for (node, op) in &finals.nodes {
            if let Some(id) = greatest
                && let Some(stamp) = facts.write(id).stamp
            {
                if finals.may_be_unreplicated(facts, id, *node) {
                    untold = true;
                    continue;
                }
                judged += 1;
                if finals.below(facts, *node, key, stamp) && taker.is_none_or(|write| write.node == *node) {
                    let write = facts.write(id);
                    let crashed = !facts.disk && !facts.same_life(write.node, write.op.invoked_ns, u64::MAX);
                    let survivor = finals.surviving(key).map(|(_, witness)| witness).filter(|_| crashed);
                    let why = (everywhere.is_some(), survivor);
                    let held = finals.held(*node, key);
                    findings.add(facts, LwwViolation::lost(facts, id, (*node, op.index), held, why, &ties));
                }
            } else {
                judged += u64::from(!finals.acked(key).is_empty());
            }
        }
        excused += u64::from(untold);
        if let Some(undecided) = undecided_tie(facts, finals, key).filter(|_| !ties.relabelled()) {
            findings.add(facts, undecided);
        }
        if let Some(lost) =
            greatest.is_none().then(|| shown.lost(facts, finals, key, |_, _, _| true)).flatten()
        {
            findings.add(facts, LwwViolation::LostByValue(lost));
        }
    }
    (judged, excused)
}

/// If nodes keep different writes of one timestamp, and no crash excuses that one of them lacks the other.
fn undecided_tie(facts: &Facts, finals: &Finals, key: KeyId) -> Option<LwwViolation> {
    let held: Vec<ObservationId> =
        finals.nodes.iter().filter_map(|(node, _)| finals.held(*node, key)).collect();
    let pairs =
        held.iter().enumerate().flat_map(|(place, one)| held[..place].iter().map(|other| [*other, *one]));
    pairs.into_iter().find_map(|held| {
        let [one, other] = held.map(|id| facts.observation(id));
        let tied = one.stamp?.is_tied(other.stamp?);
        let (first, second) = (one.writer?, other.writer?);
        let acked = facts.write(first).acked() && facts.write(second).acked();
        let excused = finals.may_be_unreplicated(facts, first, other.node)
            || finals.may_be_unreplicated(facts, second, one.node);
        (tied && first != second && acked && !excused).then(|| LwwViolation::Undecided {
            held,
            writes: [first, second],
            had_both: follow_no_rule(facts, held),
        })
    })
}

/// Whether no node's final state has the write, or one that may win over it.
pub(super) fn lost_everywhere(facts: &Facts, finals: &Finals, id: WriteId) -> bool {
    let write = facts.write(id);
    let Some(stamp) = write.stamp else { return false };
    !finals.nodes.is_empty()
        && finals.nodes.iter().all(|(node, _)| finals.below(facts, *node, write.key, stamp))
}

fn judge_phantoms(facts: &Facts, finals: Option<&Finals>, findings: &mut Findings<LwwViolation>) {
    let last = |op: u64| finals.is_some_and(|finals| finals.nodes.iter().any(|(_, last)| last.index == op));
    for (id, observation) in facts.observations.iter().enumerate() {
        if let Some(phantom) = phantom::judge(facts, observation)
            && !last(observation.op.index)
        {
            findings.add(facts, LwwViolation::Phantom(id as u32, phantom));
        }
    }
}
