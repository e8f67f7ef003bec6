//! Why a node lacks a write in the end.
//!
//! Whether a node *took* a write is not observable; what it showed is. So each sentence states what was shown, and when.
//! That a fault was in force proves nothing: which faults are needed, only further runs can tell.

use crate::causes::clock::{clock_never_advances, no_clock_advances};
use crate::causes::deletes::{keeps_deleted, replicates_deletes};
use crate::causes::elected::{elected_without, lacked_it, lacked_others};
use crate::causes::overtaken::brought_back;
use crate::causes::replaced::{not_stored, replaces_newer};
use crate::causes::resent::{not_sent_since_restart, refuses_all, sent_since_restart};
use crate::causes::restarts::{
    describe_end, ended_after, may_have_rolled_back, restarted, sends_within, was_out,
};
use crate::causes::rules::why_kept;
use crate::causes::sent::{self, sent_to, stopped_sending};
use crate::causes::shown::ShownState;
use crate::causes::terms::in_a_later_term;
use crate::causes::{Cause, MIN_WRITES, SENT_ON_NS};
use crate::facts::{Facts, NodeId, Observation, ObservationId, Witness, Write, WriteId};
use crate::findings::text::{at, written};
use histories::history::sent::SentWrite;

pub fn why_missing(facts: &Facts, write: WriteId, node: NodeId) -> Cause {
    let (own, name) = (facts.write(write), facts.node_name(node));
    let is_leader = || elected_without(facts.history, own.op).is_some_and(|elected| elected.node == name);
    no_clock_advances(facts)
        .or(|| why_kept(facts, write, node, None))
        .or(|| Cause::given(is_leader(), || lacked_it(facts.history, own.op)))
        .or(|| match refuses_all(facts.history, name) {
            refuses if refuses.is_empty() || own.node == node => {
                why_absent(facts, write, node).or(|| refuses)
            }
            refuses => refuses.and(in_a_later_term(facts, own, node)),
        })
        .or(|| lacked_others(facts, own))
}

fn why_absent(facts: &Facts, id: WriteId, node: NodeId) -> Cause {
    let (state, write) = (ShownState::of(facts, Witness::Write(id)), facts.write(id));
    match state.last_at(facts, node) {
        Some(last) => why_lost_later(facts, state, last),
        None if state.ever_at(facts, node) => Cause::none(),
        None if write.node == node => Cause::first(AT_ITS_OWN_NODE, &Absent::new(facts, id, node)),
        None if write.deletes() && !replicates_deletes(facts, write.node) => {
            keeps_deleted(facts, write.node, node)
        }
        None => Cause::first(AT_ANOTHER_NODE, &Absent::new(facts, id, node)),
    }
}

/// Why the node that acknowledged a write never showed it.
const AT_ITS_OWN_NODE: &[fn(&Absent) -> Cause] = &[
    |case| case.after_restart(),
    |case| case.ended_before_showing(),
    |case| replaces_newer(case.facts, case.node, case.write.key),
    |case| brought_back(case.facts, case.id, case.node),
    |case| not_stored(case.facts, case.id, case.node),
];

/// Why another node never showed it.
const AT_ANOTHER_NODE: &[fn(&Absent) -> Cause] = &[
    |case| in_a_later_term(case.facts, case.write, case.node),
    |case| brought_back(case.facts, case.id, case.node),
    |case| case.shows_none_of_others().and_then(|| case.how_sent()),
    |case| case.was_out().and_then(|| case.how_sent()),
    |case| case.after_restart().and_then(|| case.how_sent()),
    |case| case.ended_before_sending().and_then(|| case.how_sent()),
    |case| case.how_sent(),
];

/// A write that a node never showed.
struct Absent<'f, 'h> {
    facts: &'f Facts<'h>,
    id: WriteId,
    write: &'f Write<'h>,
    node: NodeId,
    name: &'f str,
    /// When its own node took it, ns.
    taken: Option<(u64, u64)>,
    has_arrived: bool,
    /// Whether its own node answered without it before any restart.
    lacked_before: bool,
    /// When the node was restarted after it had the write, if that may have erased it.
    emptied: Option<String>,
}

impl<'f, 'h> Absent<'f, 'h> {
    fn new(facts: &'f Facts<'h>, id: WriteId, node: NodeId) -> Self {
        let (write, name) = (facts.write(id), facts.node_name(node));
        let state = ShownState::of(facts, Witness::Write(id));
        let (taken, arrived) = (taken_during(facts, write), facts.timeline(id, node).last_arrived());
        let lacked_before = write.node == node && state.is_missing_after(facts, node, write.acked_ns());
        let had_ns = arrived.map(|sent| sent.time).or(taken.map(|(_, until_ns)| until_ns));
        let emptied = had_ns.and_then(|had_ns| restarted(facts, node, had_ns..=facts.history.final_ns()));
        let emptied = emptied.filter(|_| match arrived.and_then(SentWrite::confirmed_ns) {
            _ if lacked_before => false,
            Some(confirmed_ns) => !state.is_missing_after(facts, node, confirmed_ns),
            None => !facts.disk && (write.node == node || !facts.history.never_sent(&write.op.value, name)),
        });
        Absent { facts, id, write, node, name, taken, has_arrived: arrived.is_some(), lacked_before, emptied }
    }

    fn unseen(&self, what: &str) -> String {
        match self.write.deletes() {
            true => format!("was never seen without {} since", self.facts.key_name(self.write.key)),
            false => format!("has not shown {what} since"),
        }
    }

    /// A delete has no value by which the links could recognise it, and the route is irrelevant if a restart may erase the write.
    fn how_sent(&self) -> Cause {
        let (history, op) = (self.facts.history, self.write.op);
        match self.write.deletes() || self.has_arrived && self.emptied.is_some() && !self.facts.disk {
            true => Cause::none(),
            false => stopped_sending(history, op).or(|| sent_to(history, &op.value, self.name, &written(op))),
        }
    }

    fn after_restart(&self) -> Cause {
        let Absent { facts, write, name, .. } = *self;
        Cause::of(self.emptied.as_ref(), |when| {
            format!("{name} was restarted {when}, and {}.", self.unseen(&written(write.op)))
        })
        .and_then(|| match write.node != self.node && !self.how_sent().is_empty() {
            _ if write.deletes() => Cause::none(),
            // `how_sent` follows and reports any later message.
            true => not_sent_since_restart(facts.history, write.op, name),
            false => sent_since_restart(facts.history, write.op, name),
        })
    }

    fn ended_before_showing(&self) -> Cause {
        let Absent { facts, write, node, .. } = *self;
        let ended = ended_after(facts, write).filter(|(_, after_ns)| {
            !self.lacked_before
                && !may_have_rolled_back(facts, node, write.acked_ns(), write.acked_ns() + after_ns)
        });
        Cause::of(ended, |(life, after_ns)| {
            describe_end(facts, write, life, after_ns, "never showed that write")
        })
    }

    fn ended_before_sending(&self) -> Cause {
        let Absent { facts, write, .. } = *self;
        let state = ShownState::of(facts, Witness::Write(self.id));
        let is_unsent = facts.nodes.all().filter(|other| *other != write.node).all(|other| {
            !state.ever_at(facts, other) && facts.history.never_sent(&write.op.value, facts.node_name(other))
        });
        // Some nodes replicate periodically.
        let soon = ended_after(facts, write)
            .filter(|(_, after_ns)| is_unsent && *after_ns < sends_within(facts, write.node).max(SENT_ON_NS));
        Cause::of(soon, |(life, after_ns)| {
            describe_end(facts, write, life, after_ns, "had sent that write to no other node")
        })
    }

    fn shows_none_of_others(&self) -> Cause {
        let Absent { facts, write, node, .. } = *self;
        // Without versions, a write may have arrived and lost to another one.
        if write.stamp.is_none() {
            return Cause::none();
        }
        // Peers may rightly refuse the timestamps of a clock that never advances.
        none_shown(facts, None, node)
            .or(|| none_shown(facts, Some(write.node), node))
            .and_then(|| clock_never_advances(facts, write.node))
    }

    fn was_out(&self) -> Cause {
        let Absent { facts, write, name, .. } = *self;
        // The outage explains nothing if the write came after it.
        let taken = self.taken.filter(|_| !self.has_arrived && (!facts.disk || self.emptied.is_none()));
        Cause::of(taken.and_then(|taken| was_out(facts, self.node, taken)), |out| {
            let (from, what) = (facts.node_name(write.node), written(write.op));
            format!("{name} was {out} when {from} took {what}, and {}.", self.unseen("that write"))
        })
    }
}

/// If a node acknowledged a write before another node had it, though W > 1 nodes must hold it by then. `read_ns`: when a
/// read began that should have found it.
pub fn acknowledged_alone(facts: &Facts, id: WriteId, read_ns: Option<u64>) -> Cause {
    let write = facts.write(id);
    let is_promised = facts.history.contract.write_quorum.is_some_and(|quorum| quorum > 1);
    let elsewhere = |observation: &Observation| {
        observation.writer == Some(id)
            && observation.node != write.node
            && read_ns.is_none_or(|read_ns| observation.answered_ns() < read_ns)
    };
    Cause::given(is_promised && !write.deletes() && !facts.observations.iter().any(elsewhere), || {
        sent::acknowledged_alone(facts.history, write.op, read_ns)
    })
}

/// Why too few of the nodes have an acknowledged write in the end, if it was replicated. `nodes` lack it.
pub fn why_given_up(facts: &Facts, id: WriteId, nodes: impl Iterator<Item = NodeId> + Clone) -> Cause {
    let (history, write) = (facts.history, facts.write(id));
    let has_confirmed = |node: &NodeId| {
        let arrived = facts.timeline(id, *node).last_arrived();
        !write.deletes() && arrived.is_some_and(|sent| sent.confirmed_ns().is_some())
    };
    let known = lacked_it(history, write.op).or(|| why_gone(facts, id, nodes.clone()));
    let known = nodes
        .filter(has_confirmed)
        .fold(known, |known, node| known.or(|| in_a_later_term(facts, write, node)));
    known.or(|| lacked_others(facts, write))
}

/// Why `write` is missing from `nodes`, though some must have had it. Prefers a node that had shown it, then the one
/// that took it.
fn why_gone(facts: &Facts, write: WriteId, nodes: impl Iterator<Item = NodeId> + Clone) -> Cause {
    let state = ShownState::of(facts, Witness::Write(write));
    let taker = facts.write(write).node;
    let had = nodes.clone().find_map(|node| state.last_at(facts, node));
    had.map_or_else(Cause::none, |last| why_lost_later(facts, state, last))
        .or(|| Cause::given(nodes.clone().any(|node| node == taker), || why_missing(facts, write, taker)))
}

/// Why the node had the state at `last` but lost it later.
fn why_lost_later(facts: &Facts, state: ShownState, last: ObservationId) -> Cause {
    let observation = facts.observation(last);
    let name = facts.node_name(observation.node);
    let deleted = state.writer.is_some_and(|writer| facts.write(writer).deletes());
    let (had, lost) = match deleted {
        true => {
            let gone = format!("{} was gone from {name}", facts.key_name(state.key));
            (format!("{gone} at {}", at(observation.answered_ns())), "came back")
        }
        false => {
            let what = state.name(facts);
            let what = if observation.writer == state.writer {
                what
            } else {
                format!("something newer than {what}")
            };
            (format!("{name} had {what} at {}", at(observation.answered_ns())), "lost it again")
        }
    };
    let later = state
        .observations(facts, observation.node)
        .map(|id| facts.observation(id))
        .find(|later| later.asked_ns() > observation.answered_ns());
    // A restart after the node had answered without it did not lose it.
    let until_ns = later.map_or(facts.history.final_ns(), Observation::answered_ns);
    let restarted = restarted(facts, observation.node, observation.asked_ns()..=until_ns);
    let later = later.filter(|_| !facts.history.restarted_between(name, observation.asked_ns(), until_ns));
    let itself = state.writer.filter(|writer| !deleted && observation.writer == Some(*writer));
    let since_restart = |writer| sent_since_restart(facts.history, facts.write(writer).op, name);
    Cause::of(restarted, |when| format!("{had}, but not after it was restarted {when}."))
        .and_then(|| itself.map_or_else(Cause::none, since_restart))
        .or(|| Cause::given(deleted, || replaces_newer(facts, observation.node, state.key)))
        .or_when(later.is_some(), || format!("{had} and {lost}, without a restart."))
}

/// If a node never showed any write taken by other nodes, or by `from`.
fn none_shown(facts: &Facts, from: Option<NodeId>, node: NodeId) -> Cause {
    let is_other = |writer: NodeId| writer != node && from.is_none_or(|from| from == writer);
    let mut last = vec![(0, None); facts.keys.all().len()];
    for observation in facts.observations.iter().filter(|observation| observation.node == node) {
        if observation.writer.is_some_and(|id| is_other(facts.write(id).node)) {
            return Cause::none();
        }
        let last = &mut last[observation.key as usize];
        if observation.asked_ns() >= last.0 {
            *last = (observation.asked_ns(), observation.stamp);
        }
    }
    let chance = |write: &&Write| {
        let (last_ns, held) = last[write.key as usize];
        // One that was not later than what the node held may have arrived and lost.
        let is_later = held.zip(write.stamp).is_none_or(|(held, own)| held.ts < own.ts);
        let kept = is_later && (facts.disk || facts.same_life(node, write.op.invoked_ns, last_ns));
        is_other(write.node) && write.acked() && !write.deletes() && write.acked_ns() < last_ns && kept
    };
    let count = facts.writes.iter().filter(chance).count();
    let (name, others) = (facts.node_name(node), from.map_or("other nodes", |from| facts.node_name(from)));
    Cause::when(count >= MIN_WRITES, || {
        format!(
            "{name} never showed a single write that {others} had taken, of {count} that were acknowledged."
        )
    })
}

/// The interval in which a node took a write, ns; `None` if it was never acknowledged, shown or forwarded.
fn taken_during(facts: &Facts, write: &Write) -> Option<(u64, u64)> {
    let shown_ns = write.first_shown.map_or(u64::MAX, |id| facts.observation(id).answered_ns());
    let until_ns = facts.taken_by_ns(write).min(shown_ns);
    (until_ns < u64::MAX).then_some((write.op.invoked_ns, until_ns))
}
