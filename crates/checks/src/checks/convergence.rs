//! `convergence`: after all faults have ended and the nodes have settled, all replicas hold the same state.
//!
//! **Definition.** Strong eventual consistency (Shapiro et al., *Conflict-free Replicated Data Types*, SSS 2011;
//! Vogels, *Eventually Consistent*, CACM 2009): once writes have stopped and every fault is lifted, all replicas hold
//! the same value for each key, within the declared time. A write with two versions is reported by `lww`.
//!
//! **Complexity.** Linear in the history, plus keys × nodes.
//!
//! **Soundness.** Compares the last snapshot of each node, only if the settle phase was over, and only for keys not
//! written during it. If a write or delete of unknown outcome took effect *during* the settle phase its key is
//! undecided, because the nodes had less time. A missing key equals a key without a value: deletes may leave either.
//! All replicas must agree even on lost writes. With `may-diverge`, a write that a node lost after it had replicated it to some
//! nodes only is counted as excused ([`Finals::may_be_unreplicated`]). A node whose last polls failed but which is
//! alive is not compared: slowness is no violation. Nothing is compared if the run stopped waiting while states still
//! changed; exceeding a promised time is a separate violation.

use std::collections::BTreeMap;

use crate::causes::Cause;
use crate::causes::clock::{no_clock_advances, why_versions_equal};
use crate::causes::missing::why_missing;
use crate::causes::overtaken::kept_different;
use crate::causes::relabelled::sent_anew;
use crate::causes::replaced::replaces_newer;
use crate::causes::rules::why_kept;
use crate::causes::ties::{Ties, holds_tied, keeps_loser, why_tie_differs};
use crate::checks::lww::lost_everywhere;
use crate::counts;
use crate::facts::finals::{Finals, asked_of};
use crate::facts::followers::refers;
use crate::facts::phantom::{self, Phantom};
use crate::facts::stamp::Stamp;
use crate::facts::{Facts, KeyId, NodeId, ObservationId, Shown, Witness, WriteId};
use crate::findings::text::{at, ended, list};
use crate::findings::{Finding, Findings};
use crate::{Check, DetectedMistake, Measures, Need, Run, Violation};
use histories::history::model::Agreement;
use histories::history::promises::Servers;
use histories::history::{Fault, History, Op, Phase, Value};

enum ConvergenceViolation {
    Diverged(Diverged),
    Phantom(ObservationId, Phantom, KeyId),
    NoAnswer(NodeId),
    Late(LateAgreement),
    /// A final read, and the state of its node that it contradicts.
    Unread(ObservationId, ObservationId),
}

/// The nodes took longer to agree than they promise, whether or not they agreed in the end.
struct LateAgreement {
    agreed: bool,
    /// Whether they have each acknowledged write, or one that wins over it. They may also have agreed because all lost what one
    /// of them had.
    has_all: bool,
    took_ms: u64,
    /// The two snapshots that differ after the promised time.
    ops: Vec<u64>,
}

/// One key with different final values.
struct Diverged {
    key: KeyId,
    /// Each state and the nodes that hold it. The newest comes first, if known.
    groups: Vec<(Option<ObservationId>, Vec<NodeId>)>,
    /// The write or delete that all nodes outside the first group certainly lack.
    newest: Option<WriteId>,
    /// A node of the other groups: the one that took the newest write, if it lacks it itself.
    lagging: NodeId,
    /// Whether that node decided a tie wrongly.
    tie: bool,
    waited_ns: u64,
    /// The two snapshots that differ.
    ops: Vec<u64>,
}

pub static CONVERGENCE: Check = Check {
    name: "convergence",
    about: "After all faults are lifted, every replica answers and all hold the same values.",
    needs: &[Need::EveryNode],
    silences: &["no-answer", "late"],
    of_whole_run: true,
    measures: Measures::Agreement,
    notices: &[DetectedMistake::MissedWrites],
    counted: &[
        (
            "undecided_keys",
            "key left undecided: a write may still come",
            "keys left undecided: writes may still come",
        ),
        ("foreign_keys", "ignored key that no client wrote", "ignored keys that no client wrote"),
    ],
    check: |run| {
        let (history, facts) = (run.history, run.facts());
        let mut findings = Findings::new();
        late(run).into_iter().for_each(|late| findings.add(facts, ConvergenceViolation::Late(late)));
        let finals = match run.finals() {
            Ok(finals) => finals,
            Err(reason) => return findings.conclude(facts, counts([]), Some(reason.to_owned())),
        };
        let is_in = |shard: &[String], node: NodeId| shard.iter().any(|id| id == facts.node_name(node));
        let of_shard = |shard: &Vec<String>| {
            finals.nodes.iter().map(|(node, _)| *node).filter(|node| is_in(shard, *node)).collect()
        };
        let mut alike: Vec<Vec<NodeId>> = run.history.declared.shards.iter().map(of_shard).collect();
        if alike.is_empty() {
            alike.push(finals.nodes.iter().map(|(node, _)| *node).collect());
        }
        // To stop is better than to serve what a damaged file holds.
        for node in finals.absent.iter().filter(|node| !history.may_stay_away(facts.node_name(**node))) {
            findings.add(facts, ConvergenceViolation::NoAnswer(*node));
        }
        let excused = alike.iter().map(|nodes| compare_finals(facts, finals, nodes, &mut findings)).sum();
        contradicting_reads(run, finals).for_each(|unread| findings.add(facts, unread));
        let held = |key: &KeyId| finals.nodes.iter().any(|(node, _)| finals.held(*node, *key).is_some());
        let keys = facts.keys.all().filter(held).count() as u64;
        let replicas = finals.nodes.len() as u64;
        let is_undecided = |key: &KeyId| undecided(facts, finals, *key);
        let undecided = facts.keys.all().filter(is_undecided).count() as u64;
        let refused = finals.refused.iter().find(|(_, key, _)| is_owed(facts, finals, *key));
        // The node, and the error of its last answer of this kind.
        let describe = |node: NodeId, is_meant: &dyn Fn(&u64) -> bool| {
            let name = facts.node_name(node);
            let is_one = |op: &&Op| {
                &*op.f == "snapshot"
                    && op.node.as_deref() == Some(name)
                    && op.snapshot().is_none()
                    && is_meant(&op.index)
            };
            let error = history.ops.iter().rfind(is_one).and_then(|op| op.error());
            (name, error.map(|error| format!(" ({error})")).unwrap_or_default())
        };
        let unknown = if let [first, ..] = finals.not_understood[..] {
            let (name, error) = describe(first, &|index| history.not_understood.contains_key(index));
            Some(format!(
                "the answers of {name} about its state were not understood{error}; `harness try` shows them, and says what is \
                 wrong with them"
            ))
        } else if let [first, ..] = finals.closed[..] {
            let (name, error) = describe(first, &|index| history.refused.contains_key(index));
            Some(format!(
                "{name} refused to be read{error}, as a node does where only the leader may be read; so it was not seen what each \
                 replica holds"
            ))
        } else if let Some((node, key, told)) = refused {
            Some(format!(
                "{} did not show what it holds under {}, but answered `{told}`; if that means that there is no such key, {}",
                facts.node_name(*node),
                facts.key_name(*key),
                facts.setup.file_or_program(
                    "a rule with `outcome = \"miss\"` in the protocol file has to say so",
                    "the client program has to answer `ok` with the value null"
                )
            ))
        } else if let [first, ..] = finals.silent[..] {
            Some(format!(
                "{} was not seen to answer when the settle phase was over; with a longer `within` in `[settle]` it is asked for longer",
                facts.node_name(first)
            ))
        } else if let Some(name) = may_have_diverged(run, finals) {
            Some(format!(
                "{name} ends with other values than the replicas. A wiped node may, if it refuses all clients. But a working follower \
                 may have refused the same, so {name} may be a replica that has not caught up; a node that stays away shows that by \
                 refusing to show its state too"
            ))
        } else if history.settled.is_some_and(|settled| settled.asks_others) {
            Some(format!(
                "the nodes ask each other when they are read, so it was not seen what each of them holds; {}",
                facts.setup.file_or_program(
                    "that needs `[eventual-read]` or `[snapshot]` in the protocol file, which a node answers by itself",
                    "the client program has to ask for the node's own copy"
                )
            ))
        } else if replicas >= 2 && alike.iter().all(|nodes| nodes.len() < 2) {
            Some(
                "no shard has two replicas that could be read in the end, so there was nothing to compare"
                    .into(),
            )
        } else if replicas < 2 && history.contract.nodes.len() > 1 {
            Some("fewer than two replicas could be read in the end, so there was nothing to compare; a fault has to leave two nodes their files".into())
        } else if replicas < 2 {
            Some(format!(
                "{replicas} replicas showed their final state, and it takes two to differ: `nodes` in `[cluster]` has to name at least two"
            ))
        } else if keys == 0 {
            Some("no replica held any key; `harness try` shows what a node answers to a write".into())
        } else {
            let mut held = facts.keys.all().filter(held);
            held.all(|key| is_undecided(&key)).then(|| {
                "every key was still being written during the settle phase; with `rotate` in `[load]` there are keys whose last write \
                 is earlier"
                    .into()
            })
        };
        let evidence = counts([
            ("keys", keys),
            ("replicas", replicas),
            ("undecided_keys", undecided),
            ("foreign_keys", facts.foreign_keys.len() as u64),
        ]);
        let mut result = findings.conclude(facts, evidence, unknown);
        result.excused = excused;
        if let Some(ms) = history.converged_ms {
            result.stats.insert("converged_ms".into(), ms.into());
        }
        result
    },
    ..Check::DEFAULT
};

/// The last reads that lack a write on which the replicas have agreed. Each was repeated for as long as replicas may differ.
fn contradicting_reads(run: &Run, finals: &Finals) -> impl Iterator<Item = ConvergenceViolation> {
    let facts = run.facts();
    let is_due = run.history.declared.promises.is_some()
        && run.history.ending.is_some()
        && run.history.converged_ms.is_some();
    let reads = (0..).zip(&facts.observations).filter(|(_, read)| is_due && read.op.snapshot().is_none());
    let late = reads.filter(|(_, read)| read.asked_ns() > finals.shown_ns(read.node));
    let last: BTreeMap<_, ObservationId> =
        late.map(|(id, read)| ((read.node, read.key, &read.op.f), id)).collect();
    let contradicts = |id: ObservationId| {
        let read = facts.observation(id);
        let held =
            finals.held(read.node, read.key).filter(|held| facts.observation(*held).writer.is_some())?;
        // A change of unknown outcome may have arrived since.
        let is_older = match read.writer {
            Some(write) => facts.write(write).acked() && read.value != facts.observation(held).value,
            None => read.is_nil() && !facts.deletes.has_unknown_outcome(read.key),
        };
        (is_older && !undecided(facts, finals, read.key)).then_some(ConvergenceViolation::Unread(id, held))
    };
    Vec::from_iter(last.into_values().filter_map(contradicts)).into_iter()
}

/// If nodes exceeded a promised settle time. Nodes that never agreed are reported per key instead.
fn late(run: &Run) -> Option<LateAgreement> {
    let history = run.history;
    let settled = history.settled.filter(|settled| settled.how != Agreement::Stuck)?;
    let allowed_ms = history.contract.settle_within_ms + settled.starved_ms;
    if !history.contract.settle_promised || settled.took_ms <= allowed_ms {
        return None;
    }
    let over_ns = history.phase_began_ns(Phase::Settle)? + allowed_ms * 1_000_000;
    let shown: Vec<&Op> =
        history.ops.iter().filter(|op| op.snapshot().is_some() && op.invoked_ns >= over_ns).collect();
    let shard_of = |op: &Op| {
        run.history
            .declared
            .shards
            .iter()
            .position(|shard| shard.iter().any(|id| op.node.as_deref() == Some(id)))
    };
    let differs = |pair: &&[&Op]| {
        pair[0].node != pair[1].node
            && shard_of(pair[0]) == shard_of(pair[1])
            && pair[0].snapshot() != pair[1].snapshot()
    };
    // Nodes that agreed between two snapshots may have been in time.
    let ops = shown.windows(2).find(differs).map(|pair| vec![pair[0].index, pair[1].index])?;
    let facts = run.facts();
    let mut acked = (0..facts.writes.len() as WriteId).filter(|id| facts.write(*id).acked());
    let has_all = run.finals().is_ok_and(|finals| {
        acked.all(|id| facts.write(id).stamp.is_some() && !lost_everywhere(facts, finals, id))
    });
    Some(LateAgreement { agreed: settled.how == Agreement::Agreed, has_all, took_ms: settled.took_ms, ops })
}

/// A wiped node that differs from all replicas, and may be one of them, as a working follower may have failed the same operations.
fn may_have_diverged<'h>(run: &Run<'h>, finals: &Finals<'h>) -> Option<&'h str> {
    let values = |op: &'h Op| {
        let held = op.snapshot().into_iter().flat_map(|snapshot| snapshot.iter());
        held.map(|(key, held)| (key, &held.value)).filter(|(_, value)| **value != Value::Nil)
    };
    let differs = |own: &'h Op| !finals.nodes.iter().any(|(_, other)| values(own).eq(values(other)));
    let is_explained = |op: &Op| {
        run.history.promises.servers(&op.f) != Servers::Each
            || refers(op)
            || run.history.faults.iter().any(|fault| fault.overlaps(op.invoked_ns, op.end_ns()))
    };
    let may_follow = |node: &&str| asked_of(run.history, node).all(is_explained);
    finals
        .refusing
        .iter()
        .filter(|(_, own)| differs(own))
        .filter_map(|(_, own)| own.node.as_deref())
        .find(may_follow)
}

/// Whether some node holds `key`, or should.
fn is_owed(facts: &Facts, finals: &Finals, key: KeyId) -> bool {
    !finals.acked(key).is_empty() && !facts.deletes.may_explain(key, u64::MAX)
        || finals
            .nodes
            .iter()
            .any(|(node, _)| finals.held(*node, key).is_some_and(|id| !facts.observation(id).is_nil()))
}

fn undecided(facts: &Facts, finals: &Finals, key: KeyId) -> bool {
    let held = finals.nodes.iter().filter_map(|(node, _)| finals.held(*node, key));
    let mut writers = held.filter_map(|id| facts.observation(id).writer);
    finals.busy(key)
        || writers.any(|writer| finals.took_effect_late(facts, writer))
        || finals.deleted_late(facts, key)
}

/// Compares the final states of `nodes`. Returns the number of differences that the declared durability excuses.
fn compare_finals(
    facts: &Facts,
    finals: &Finals,
    nodes: &[NodeId],
    findings: &mut Findings<ConvergenceViolation>,
) -> u64 {
    let (shown, ties) = (facts.shown(), Ties::new(facts, finals));
    let mut excused = 0;
    for key in facts.keys.all() {
        let mut groups: Vec<(Option<ObservationId>, Vec<NodeId>)> = Vec::new();
        for node in nodes {
            let held = finals.held(*node, key);
            if let Some(id) = held
                && let Some(phantom) = phantom::judge(facts, facts.observation(id))
            {
                findings.add(facts, ConvergenceViolation::Phantom(id, phantom, key));
            }
            match groups.iter_mut().find(|(other, _)| same(facts, *other, held)) {
                Some((_, nodes)) => nodes.push(*node),
                None => groups.push((held, vec![*node])),
            }
        }
        if groups.len() < 2 || undecided(facts, finals, key) {
            continue;
        }
        let newest = newest(facts, finals, shown, key, &groups);
        let unreplicated = |place: usize| {
            let writer = groups[place].0.and_then(|id| facts.observation(id).writer);
            let mut others = (0..groups.len()).filter(|other| *other != place);
            writer.is_some_and(|id| {
                others.all(|other| {
                    groups[other].1.iter().all(|node| finals.may_be_unreplicated(facts, id, *node))
                })
            })
        };
        // If the newest state is unknown it may be any.
        let known = newest.map_or(0..groups.len(), |(place, _)| place..place + 1);
        if known.into_iter().any(unreplicated) {
            excused += 1;
            continue;
        }
        match newest {
            Some((place, _)) => groups.swap(0, place),
            None => groups.sort_by_key(|(_, nodes)| std::cmp::Reverse(nodes.len())),
        }
        let snapshot = |place: usize| {
            let node = groups[place].1[0];
            finals.nodes.iter().find(|(other, _)| *other == node).map(|(_, op)| *op)
        };
        let (Some(first), Some(other)) = (snapshot(0), snapshot(1)) else { continue };
        let waited_ns = first.end_ns().max(other.end_ns()).saturating_sub(finals.settle_ns);
        let mut ops = vec![first.index, other.index];
        ops.sort_unstable();
        let newest = newest.map(|(_, write)| write);
        let ts = |held: Option<ObservationId>| {
            held.and_then(|id| facts.observation(id).stamp).map(|stamp| stamp.ts)
        };
        let taker = newest.map(|id| facts.write(id).node);
        let lacks = |taker: &NodeId| groups[1..].iter().any(|(_, nodes)| nodes.contains(taker));
        let lagging = taker.filter(lacks).unwrap_or(groups[1].1[0]);
        let equal = ts(groups[0].0).is_some() && ts(groups[0].0) == ts(finals.held(lagging, key));
        let tie = equal && newest.is_some_and(|id| ties.decided_wrongly(facts, id, lagging));
        let diverged = Diverged { key, groups, newest, lagging, tie, waited_ns, ops };
        findings.add(facts, ConvergenceViolation::Diverged(diverged));
    }
    excused
}

/// The write or delete that is certainly newer than the states of all other groups, and the index of its group.
fn newest(
    facts: &Facts,
    finals: &Finals,
    shown: &Shown,
    key: KeyId,
    groups: &[(Option<ObservationId>, Vec<NodeId>)],
) -> Option<(usize, WriteId)> {
    let value = |place: usize| groups[place].0.filter(|id| !facts.observation(*id).is_nil());
    (0..groups.len()).find_map(|place| {
        let above = match value(place) {
            Some(id) => vec![facts.observation(id).writer?],
            // A missing key was not necessarily deleted.
            None => finals.acked(key).iter().copied().filter(|id| facts.write(*id).deletes()).collect(),
        };
        let others = || (0..groups.len()).filter(|other| *other != place);
        let lacked = |id: &WriteId| others().all(|other| lacks(facts, shown, *id, value(other)));
        // Of several deletes the last, since earlier ones were overwritten.
        above.into_iter().rev().find(lacked).map(|id| (place, id))
    })
}

/// Whether a node that holds `held` (`None`: no such key) certainly lacks `id`.
fn lacks(facts: &Facts, shown: &Shown, id: WriteId, held: Option<ObservationId>) -> bool {
    let write = facts.write(id);
    let Some(held) = held.map(|id| facts.observation(id)) else {
        let undeleted = !facts.deletes.may_explain(write.key, u64::MAX);
        let above = |floor| facts.deletes.leave_below(write.key, u64::MAX, floor);
        return !write.deletes() && (undeleted || write.stamp.is_some_and(above));
    };
    let by_version = write.stamp.zip(held.stamp).is_some_and(|(new, old)| old.is_below(new));
    let older = |older| older != id && (by_version || shown.precedes(facts, older, id).is_some());
    held.writer.map_or(by_version, older)
}

fn same(facts: &Facts, left: Option<ObservationId>, right: Option<ObservationId>) -> bool {
    match (left, right) {
        (None, None) => true,
        (Some(left), Some(right)) => facts.observation(left).value == facts.observation(right).value,
        (Some(id), None) | (None, Some(id)) => facts.observation(id).is_nil(),
    }
}

impl Finding for ConvergenceViolation {
    fn kind(&self) -> &'static str {
        match self {
            Self::Diverged(_) | Self::Unread(..) => "diverged",
            Self::Phantom(_, phantom, _) => phantom.kind(),
            Self::NoAnswer(_) => "no-answer",
            Self::Late(_) => "late",
        }
    }

    fn key(&self, facts: &Facts) -> Option<KeyId> {
        match self {
            Self::Unread(read, _) => Some(facts.observation(*read).key),
            Self::Diverged(Diverged { key, .. }) | Self::Phantom(_, _, key) => Some(*key),
            Self::NoAnswer(_) | Self::Late(_) => None,
        }
    }

    fn node(&self) -> Option<NodeId> {
        match self {
            Self::NoAnswer(node) => Some(*node),
            _ => None,
        }
    }

    fn weight(&self) -> u64 {
        match self {
            Self::NoAnswer(_) => 1 << 40,
            Self::Phantom(..) => 1 << 30,
            Self::Diverged(diverged) => diverged.groups.len() as u64,
            Self::Late(_) | Self::Unread(..) => 1,
        }
    }

    fn to_violation(&self, facts: &Facts) -> Violation {
        let (kind, key) = (self.kind(), self.key(facts).map(|key| facts.key_name(key).to_owned()));
        match self {
            Self::Diverged(diverged) => diverged.to_violation(facts),
            Self::Phantom(id, phantom, _) => Violation {
                key,
                nodes: vec![facts.node_name(facts.observation(*id).node).into()],
                cause: phantom.cause(facts, *id),
                ops: phantom.proof(facts, *id),
                faults: phantom.faults(facts, *id),
                ..Violation::new(kind, phantom.story(facts, *id))
            },
            Self::Unread(read, held) => {
                let story = format!(
                    "{}. But its clients do not get that: {}.",
                    facts.describe_observation(*held),
                    facts.describe_observation(*read)
                );
                Violation {
                    key,
                    nodes: vec![facts.node_name(facts.observation(*read).node).into()],
                    ops: facts.proof(&[*held, *read].map(Witness::Observation)),
                    ..Violation::new(kind, story)
                }
            }
            Self::NoAnswer(node) => no_answer(facts, *node),
            Self::Late(late) => late.to_violation(facts),
        }
    }
}

/// The moment from which replicas have time to agree.
fn since(facts: &Facts) -> &'static str {
    if facts.history.faults.is_empty() { "the load had ended" } else { "everything was healed" }
}

impl LateAgreement {
    fn to_violation(&self, facts: &Facts) -> Violation {
        let seconds = |ms: u64| at(ms * 1_000_000);
        let (took, promised) = (seconds(self.took_ms), seconds(facts.history.contract.settle_within_ms));
        let since = since(facts);
        let story = match self.agreed {
            true => format!("The nodes agreed {took} after {since}; the workload promises {promised}."),
            false => {
                format!("{took} after {since} the nodes had not agreed; the workload promises {promised}.")
            }
        };
        Violation {
            cause: Cause::when(self.agreed && self.has_all, || {
                "Nothing is lost: what was missing came too late.".to_owned()
            }),
            ops: self.ops.clone(),
            ..Violation::new("late", story)
        }
    }
}

/// The last time a node was asked for its state.
fn last_asked<'h>(history: &'h History, name: &str) -> Option<&'h Op> {
    history.ops.iter().rfind(|op| &*op.f == "snapshot" && op.node.as_deref() == Some(name))
}

fn no_answer(facts: &Facts, node: NodeId) -> Violation {
    let name = facts.node_name(node);
    let last = facts.history.lives.get(name).and_then(|lives| lives.last());
    let gone = last.and_then(|life| Some((life, life.ended_ns?))).filter(|(life, _)| !life.expected);
    let tried = last_asked(facts.history, name);
    let cause =
        Cause::of(gone, |(life, ns)| format!("{name}'s process {} at {}.", ended(life), at(ns))).or(|| {
            let error = tried.and_then(|op| op.error());
            Cause::of(error, |error| format!("The last request to {name} ended with: {error}."))
        });
    let story = format!("{name} did not show its state after all faults had been lifted.");
    Violation {
        nodes: vec![name.into()],
        cause,
        ops: tried.map(|op| op.index).into_iter().collect(),
        ..Violation::new("no-answer", story)
    }
}

fn sorted(mut names: Vec<&str>) -> Vec<String> {
    names.sort_unstable();
    names.into_iter().map(str::to_owned).collect()
}

impl Diverged {
    fn to_violation(&self, facts: &Facts) -> Violation {
        let names = |nodes: &[NodeId]| nodes.iter().map(|node| facts.node_name(*node)).collect::<Vec<_>>();
        let states = self.groups.iter().map(|(held, nodes)| {
            let what = held.map_or("nothing".to_owned(), |id| {
                let observation = facts.observation(id);
                facts.show(observation.value, observation.stamp)
            });
            let verb = if nodes.len() == 1 { "holds" } else { "hold" };
            format!("{} {verb} {what}", list(&names(nodes)))
        });
        let states = states.collect::<Vec<_>>();
        let states = format!("{}, but {}", states[0], list(&states[1..]));
        let key = facts.key_name(self.key);
        let waited = at(self.waited_ns);
        let held = self.groups[0].0.zip(self.groups[1].0);
        let is_tie = held
            .is_some_and(|(one, other)| facts.is_tie(Witness::Observation(one), Witness::Observation(other)));
        let newest =
            if is_tie { "The timestamps are equal, and the tie goes to this write" } else { "The newest" };
        let written =
            self.newest.map(|id| format!(" {newest}: {}.", facts.describe_write(id))).unwrap_or_default();
        // Without a newest state those are wrong that differ from most; without a majority any group may be.
        let all: usize = self.groups.iter().map(|(_, nodes)| nodes.len()).sum();
        let skipped = usize::from(self.newest.is_some() || 2 * self.groups[0].1.len() > all);
        let lagging: Vec<NodeId> =
            self.groups.iter().skip(skipped).flat_map(|(_, nodes)| nodes.clone()).collect();
        let from_ns = self.newest.map_or(0, |id| facts.write(id).op.invoked_ns);
        let settle_ns = facts.history.phase_began_ns(Phase::Settle).unwrap_or(u64::MAX);
        let since = since(facts);
        let story = format!("{waited} after {since}, {states} under {key}.{written}");
        Violation {
            key: Some(key.into()),
            nodes: sorted(names(&lagging)),
            cause: self.cause(facts),
            ops: self.ops.clone(),
            faults: self.faults(facts, from_ns, settle_ns),
            ..Violation::new("diverged", story)
        }
    }

    /// Faults that may have caused it: those between the newest write and the nodes that lack it.
    fn faults(&self, facts: &Facts, from_ns: u64, settle_ns: u64) -> Vec<String> {
        let Some(writer) = self.newest.map(|id| facts.write(id)) else {
            return facts.history.faults_during(from_ns, settle_ns);
        };
        let mut faults: Vec<&Fault> = Vec::new();
        for node in self.groups[1..].iter().flat_map(|(_, nodes)| nodes) {
            faults.extend(facts.faults_on_the_way(writer.node, *node, from_ns, settle_ns));
        }
        faults.sort_by_key(|fault| (fault.began_ns, fault.id));
        faults.dedup_by_key(|fault| fault.id);
        faults.into_iter().map(Fault::describe).collect()
    }

    /// The node that took the newest write, if it lacks it: why the others do is then beside the point. Otherwise one of those
    /// that lack it to which no fault explains it, if there is one.
    fn least_excused(&self, facts: &Facts) -> NodeId {
        let first = self.lagging;
        let newest = self.newest.filter(|_| !self.tie).map(|id| facts.write(id));
        let Some(newest) = newest.filter(|write| write.node != first) else { return first };
        let settle_ns = facts.history.phase_began_ns(Phase::Settle).unwrap_or(u64::MAX);
        let is_free = |node: &NodeId| {
            facts.faults_on_the_way(newest.node, *node, newest.op.invoked_ns, settle_ns).is_empty()
        };
        self.groups[1..].iter().flat_map(|(_, nodes)| nodes).copied().find(is_free).unwrap_or(first)
    }

    /// If a node without the key was asked to delete it, and the client does not know whether it did.
    fn open_delete(&self, facts: &Facts) -> Cause {
        let without =
            self.groups.iter().filter(|(held, _)| held.is_none_or(|id| facts.observation(id).is_nil()));
        let without: Vec<NodeId> = without.flat_map(|(_, nodes)| nodes.clone()).collect();
        let delete = facts.writes.iter().rfind(|write| {
            write.key == self.key && write.may_delete() && !write.acked() && without.contains(&write.node)
        });
        Cause::of(delete, |delete| {
            format!(
                "{} was asked to delete {} at {}, and the client was never told whether it did.",
                facts.node_name(delete.node),
                facts.key_name(self.key),
                at(delete.op.invoked_ns)
            )
        })
    }

    fn cause(&self, facts: &Facts) -> Cause {
        let lagging = self.least_excused(facts);
        let held = |place: usize| self.groups[place].0.map(|id| facts.observation(id));
        let (first, second) = (held(0), held(1));
        let both = first.zip(second).filter(|(first, second)| first.explicit && second.explicit);
        let one_version = both.filter(|(first, second)| {
            first.stamp == second.stamp && first.stamp.is_some_and(Stamp::has_origin)
        });
        let writers = one_version.and_then(|(first, second)| first.writer.zip(second.writer));
        writers
            .map_or_else(Cause::none, |(one, other)| why_versions_equal(facts, one, other))
            .or(|| {
                let held = self.groups.iter().filter_map(|(held, _)| *held);
                held.fold(Cause::none(), |known, id| known.or(|| sent_anew(facts, id)))
            })
            .or(|| self.newest.map_or_else(Cause::none, |id| why_kept(facts, id, lagging, None)))
            .or(|| if self.tie { replaces_newer(facts, lagging, self.key) } else { Cause::none() })
            .or(|| match self.newest.filter(|_| self.tie) {
                Some(winner) => keeps_loser(facts, winner, lagging),
                None => Cause::none(),
            })
            .or(|| match self.groups[..] {
                [(Some(one), _), (Some(other), _), ..] => why_tie_differs(facts, [one, other]),
                _ if self.newest.is_none() => no_clock_advances(facts),
                _ => Cause::none(),
            })
            .or(|| match self.newest {
                Some(id) => why_missing(facts, id, lagging).or(|| holds_tied(facts, id, lagging)),
                None => self.open_delete(facts).or(|| {
                    let held = self.groups.iter().filter_map(|(held, nodes)| Some(((*held)?, &nodes[..])));
                    kept_different(facts, &held.collect::<Vec<_>>())
                }),
            })
    }
}
