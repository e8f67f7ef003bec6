//! Explains from the history why a node lacks a write.
//!
//! Whether a write *arrived* at a node is not observable; what the node showed is. So each sentence states what was
//! shown, and when. That a fault was in force proves nothing: which faults are needed, only further runs can tell.

use crate::causes::clock::{clock_never_advances, loses, no_clock_advances, outranked, why_versions_equal};
use crate::causes::elected::{elected_without, lacked_it, lacked_others};
use crate::causes::overtaken::{answered_older, brought_back, replaced_elsewhere};
use crate::causes::reads::{did_not_wait, had_newer};
use crate::causes::replaced::{never_taken, replaces_newer, shows_own_late};
use crate::causes::resent::{not_sent_since_restart, refuses_all, sent_since_restart};
use crate::causes::restarts::{
    describe_end, ended_after, may_have_rolled_back, restarted, sends_within, was_out,
};
use crate::causes::rules::{ignores_origins, why_kept};
use crate::causes::sent::{self, last_arrived, sent_to, stopped_sending};
use crate::causes::shown::ShownState;
use crate::causes::terms::in_a_later_term;
use crate::causes::{Cause, Mistake};
use crate::facts::stamp::Stamp;
use crate::facts::{Facts, KeyId, NodeId, Observation, ObservationId, Witness, Write, WriteId};
use crate::findings::text::{at, duration, written};
use histories::history::hash::FastMap;
use histories::history::sent::SentWrite;
use histories::history::{Level, Outcome};

/// Minimum number of writes for statements such as "none was ever shown".
const MIN_WRITES: usize = 5;
/// Time after which a node that acknowledges first has replicated a write, ns.
const SENT_ON_NS: u64 = 1_000_000_000;

pub fn why_missing(facts: &Facts, write: WriteId, node: NodeId) -> Cause {
    let (own, name) = (facts.write(write), facts.node_name(node));
    let is_leader = || elected_without(facts.history, own.op).is_some_and(|elected| elected.node == name);
    no_clock_advances(facts)
        .or(|| why_kept(facts, write, node, None))
        .or(|| if is_leader() { lacked_it(facts.history, own.op) } else { Cause::none() })
        .or(|| match refuses_all(facts.history, name) {
            refuses if refuses.is_empty() || own.node == node => {
                why_absent(facts, write, node).or(|| refuses)
            }
            refuses => refuses.and(in_a_later_term(facts, own, node)),
        })
        .or(|| lacked_others(facts, own))
}

fn why_absent(facts: &Facts, write: WriteId, node: NodeId) -> Cause {
    let state = ShownState::of(facts, Witness::Write(write));
    let own = facts.write(write);
    let name = facts.node_name(node);
    if let Some(last) = state.last_at(facts, node) {
        return why_lost_later(facts, state, last);
    }
    if state.ever_at(facts, node) {
        return Cause::none();
    }
    let what = written(own.op);
    let unseen = |what: &str| match own.deletes() {
        true => format!("was never seen without {} since", facts.key_name(own.key)),
        false => format!("has not shown {what} since"),
    };
    let taken = taken_during(facts, own);
    // After losing its state, the node needed a resend.
    let arrived = last_arrived(facts.history, &own.op.value, name);
    let had_ns = arrived.map(|sent| sent.time).or(taken.map(|(_, until_ns)| until_ns));
    let emptied = had_ns.and_then(|had_ns| restarted(facts, node, had_ns..=facts.history.final_ns()));
    let confirmed_ns = arrived.and_then(SentWrite::confirmed_ns);
    let lacked_before = own.node == node && state.is_missing_after(facts, node, own.acked_ns());
    let emptied = emptied.filter(|_| match confirmed_ns {
        _ if lacked_before => false,
        Some(confirmed_ns) => !state.is_missing_after(facts, node, confirmed_ns),
        None => !facts.disk && (own.node == node || !facts.history.never_sent(&own.op.value, name)),
    });
    // The route is irrelevant if a restart may erase the write.
    let how_sent = match arrived.filter(|_| emptied.is_some() && !facts.disk) {
        Some(_) => Cause::none(),
        None => how_sent(facts, own, node),
    };
    let sent_again = || match (own.deletes(), own.node != node && !how_sent.is_empty()) {
        (true, _) => Cause::none(),
        // `how_sent` follows and reports any later message.
        (false, true) => not_sent_since_restart(facts.history, own.op, name),
        (false, false) => sent_since_restart(facts.history, own.op, name),
    };
    let after_restart = || {
        let known = Cause::of(emptied.as_ref(), |when| {
            format!("{name} was restarted {when}, and {}.", unseen(&what))
        });
        if known.is_empty() { known } else { known.and(sent_again()) }
    };
    if own.node == node {
        return after_restart()
            .or(|| {
                let acked_ns = own.acked_ns();
                let ended = ended_after(facts, own).filter(|(_, after_ns)| {
                    !lacked_before && !may_have_rolled_back(facts, node, acked_ns, acked_ns + after_ns)
                });
                Cause::of(ended, |(life, after_ns)| {
                    describe_end(facts, own, life, after_ns, "never showed that write")
                })
            })
            .or(|| replaces_newer(facts, node, own.key))
            .or(|| brought_back(facts, write, node))
            .or(|| {
                Cause::when(never_taken(facts, write, node), || {
                    format!("{name} acknowledged {what}, but never showed that write.")
                })
                .shows(Mistake::NotStored)
            });
    }
    if own.deletes() && !replicates_deletes(facts, own.node) {
        return keeps_deleted(facts, own.node, node);
    }
    let known = in_a_later_term(facts, own, node).or(|| brought_back(facts, write, node));
    if !known.is_empty() {
        return known;
    }
    let from = facts.node_name(own.node);
    let elsewhere = facts.nodes.all().any(|other| other != own.node && state.ever_at(facts, other));
    let mut others = facts.nodes.all().filter(|other| *other != own.node).map(|other| facts.node_name(other));
    let is_unsent = !elsewhere && others.all(|other| facts.history.never_sent(&own.op.value, other));
    // Some nodes replicate periodically.
    let soon = ended_after(facts, own)
        .filter(|(_, after_ns)| is_unsent && *after_ns < sends_within(facts, own.node).max(SENT_ON_NS));
    // Without versions, a write may have arrived and lost to another one.
    let others = if own.stamp.is_some() { vec![None, Some(own.node)] } else { Vec::new() };
    let none_from_others =
        others.into_iter().fold(Cause::none(), |cause, from| cause.or(|| none_shown(facts, from, node)));
    if !none_from_others.is_empty() {
        // Peers may rightly refuse the timestamps of a clock that never advances.
        return none_from_others.and(clock_never_advances(facts, own.node)).and(how_sent);
    }
    let taken = taken.filter(|_| !facts.disk || emptied.is_none());
    Cause::of(taken.and_then(|taken| was_out(facts, node, taken)), |out| {
        format!("{name} was {out} when {from} took {what}, and {}.", unseen("that write"))
    })
    .or(after_restart)
    .or_of(soon, |(life, after_ns)| {
        describe_end(facts, own, life, after_ns, "had sent that write to no other node")
    })
    .and(how_sent)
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
    match is_promised && !write.deletes() && !facts.observations.iter().any(elsewhere) {
        true => sent::acknowledged_alone(facts.history, write.op, read_ns),
        false => Cause::none(),
    }
}

/// Why too few of the nodes have an acknowledged write in the end, if it was replicated. `nodes` lack it.
pub fn why_given_up(facts: &Facts, id: WriteId, nodes: impl Iterator<Item = NodeId> + Clone) -> Cause {
    let (history, write) = (facts.history, facts.write(id));
    let has_confirmed = |node: &NodeId| {
        let arrived = last_arrived(history, &write.op.value, facts.node_name(*node));
        !write.deletes() && arrived.is_some_and(|sent| sent.confirmed_ns().is_some())
    };
    let known = lacked_it(history, write.op).or(|| why_gone(facts, id, nodes.clone()));
    let known = nodes
        .filter(has_confirmed)
        .fold(known, |known, node| known.or(|| in_a_later_term(facts, write, node)));
    known.or(|| lacked_others(facts, write))
}

/// Evidence from the links. A delete has no value by which it could be recognised.
fn how_sent(facts: &Facts, write: &Write, node: NodeId) -> Cause {
    match write.deletes() {
        true => Cause::none(),
        false => stopped_sending(facts.history, write.op)
            .or(|| sent_to(facts.history, &write.op.value, facts.node_name(node), &written(write.op))),
    }
}

/// Why `write` is missing from `nodes`, though some must have had it. Prefers a node that had shown it, then the one
/// that took it.
fn why_gone(facts: &Facts, write: WriteId, nodes: impl Iterator<Item = NodeId> + Clone) -> Cause {
    let state = ShownState::of(facts, Witness::Write(write));
    let taker = facts.write(write).node;
    let had = nodes.clone().find_map(|node| state.last_at(facts, node));
    had.map_or_else(Cause::none, |last| why_lost_later(facts, state, last)).or(|| {
        if nodes.clone().any(|node| node == taker) { why_missing(facts, write, taker) } else { Cause::none() }
    })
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
    let since_restart = match itself.filter(|_| restarted.is_some()) {
        Some(writer) => sent_since_restart(facts.history, facts.write(writer).op, name),
        None => Cause::none(),
    };
    Cause::of(restarted, |when| format!("{had}, but not after it was restarted {when}."))
        .and(since_restart)
        .or(|| if deleted { replaces_newer(facts, observation.node, state.key) } else { Cause::none() })
        .or_when(later.is_some(), || format!("{had} and {lost}, without a restart."))
}

/// Why a node showed an older state in `after` than `before` had proven.
pub fn why_less(facts: &Facts, before: Witness, after: ObservationId) -> Cause {
    let observation = facts.observation(after);
    let (node, name) = (observation.node, facts.node_name(observation.node));
    let state = ShownState::of(facts, before);
    let (had_ns, what) = (facts.op(before).end_ns(), state.name(facts));
    let follows = |id: &ObservationId| facts.observation(*id).asked_ns() > observation.answered_ns();
    let later: Vec<ObservationId> = state.observations(facts, node).filter(follows).collect();
    // A newer value does not tell whether this one was lost.
    let itself = |id: ObservationId| state.writer.is_some() && facts.observation(id).writer == state.writer;
    // Local state is not comparable with a response that may involve other nodes.
    let is_local = |witness| match witness {
        Witness::Write(_) => true,
        Witness::Observation(id) => facts.observation(id).is_local(),
    };
    let is_comparable = is_local(before) && observation.is_local();
    let again = later.iter().copied().find(|id| is_comparable && itself(*id));
    let between = |id: ObservationId| {
        let at_ns = facts.observation(id).answered_ns();
        itself(id) && at_ns > had_ns && at_ns < observation.answered_ns()
    };
    let before_that = is_comparable
        && (matches!(before, Witness::Observation(_)) || state.observations(facts, node).any(between));
    let at_node = facts.node_of(before) == node;
    // A value written twice does not identify the write shown again.
    let is_gone = before_that && at_node && !later.is_empty() && state.writer.is_some();
    let stamps = facts.stamp(before).zip(observation.stamp);
    let may_win_tie = stamps.is_some_and(|(before, after)| before.ts == after.ts && !loses(before, after));
    let restarted = restarted(facts, node, facts.op(before).invoked_ns..=observation.answered_ns());
    let restarted = restarted.filter(|_| at_node);
    let write = state.writer.filter(|id| !facts.write(*id).deletes());
    let sent = write.zip(facts.history.sent.as_ref());
    let sent_on = sent.and_then(|(id, sent)| sent.first_from(&facts.write(id).op.value, name));
    let had_sent = sent_on.filter(|sent| at_node && sent.time < observation.answered_ns());
    // Only reads that ask other nodes must return what these send.
    let returned = || match observation.op.level() {
        Some(Level::Strong | Level::Session) => sent::returned_answer(facts.history, observation.op),
        _ => Cause::none(),
    };
    let from_links = |write: WriteId| {
        let alone = acknowledged_alone(facts, write, Some(observation.asked_ns()));
        let (history, read) = (facts.history, observation.op);
        let sent_during = || sent::sent_during(history, read, facts.write(write).op);
        alone
            .or(|| match observation.writer {
                Some(kept) => why_kept(facts, write, node, Some(kept)),
                None => Cause::none(),
            })
            .or(|| replaced_elsewhere(facts, write, observation))
            .or(|| match returned() {
                none if none.is_empty() => none,
                answer => answer.and(had_newer(facts, write, observation).or(sent_during)),
            })
            .or(|| answered_older(facts, write, observation))
            .or(|| match (read.level(), history.contract.read_quorum) {
                (Some(Level::Strong), Some(2..)) => sent::asked_nobody(history, read).or(sent_during),
                (Some(Level::Strong), _) => sent_during(),
                (Some(Level::Session), _) => did_not_wait(facts, write, observation).or(sent_during),
                _ => Cause::none(),
            })
    };
    let known = no_reads(facts, observation)
        .or(|| no_clock_advances(facts))
        .or(|| one_version(facts, state, observation))
        .or(|| outranked(facts, before, observation))
        .or(|| write.map_or_else(returned, from_links))
        .or_of(restarted, |when| {
            format!("Between having {what} and answering without it, {name} was restarted {when}.")
        });
    if let Some(delete) = state.writer.map(|writer| facts.write(writer)).filter(|write| write.deletes()) {
        let is_ignored = delete.node != node && !replicates_deletes(facts, delete.node);
        return known.and(if is_ignored { keeps_deleted(facts, delete.node, node) } else { Cause::none() });
    }
    known
        .or_of(again, |id| {
            let (when, from) =
                (at(facts.observation(id).answered_ns()), facts.node_name(facts.node_of(before)));
            let gap = duration(observation.answered_ns().saturating_sub(had_ns));
            // The arrival time is unknown if the node was not read in between.
            let next = later.iter().min_by_key(|id| facts.observation(**id).asked_ns());
            let next = if next == Some(&id) { " the next time that it was asked," } else { "" };
            match before_that {
                true => format!("{name} had not lost {what}, and showed it again at {when}."),
                false => {
                    format!(
                        "{name} answered without {what} {gap} after {from} had acknowledged it, and showed it{next} at {when}."
                    )
                }
            }
        })
        .or(|| if at_node && is_comparable { shows_own_late(facts, node) } else { Cause::none() })
        .or(|| if at_node { replaces_newer(facts, node, state.key) } else { Cause::none() })
        .or(|| Cause::when(!later.is_empty() && had_sent.is_none() && write.is_some_and(|id| never_taken(facts, id, node)), || {
            format!("{name} acknowledged {what}, but never showed that write.")
        }).shows(Mistake::NotStored))
        .or(|| Cause::when((before_that || is_comparable && sent_on.is_some()) && at_node && !later.is_empty() && may_win_tie && !observation.is_nil(), || {
            match ignores_origins(facts, node) {
                true => format!("{name} does not decide a tie by origin: it had the winner, and kept the loser."),
                false => format!("{what} has the same timestamp as another write: {name} had the winner of the tie, and kept the loser."),
            }
        }).shows(Mistake::TieBreak))
        .or(|| Cause::when(is_gone && !observation.is_nil(), || {
            format!("{name} let an older write replace {what}, and never showed that again.")
        }).shows(Mistake::OlderWins))
        .or_when(is_gone, || format!("{name} never showed {what} again."))
        .or(|| {
            // Irrelevant if an older write replaced it.
            Cause::of(had_sent.filter(|_| observation.is_nil()), |sent| {
                format!("{name} had already sent {what} to {} at {}, before it answered.", sent.to, at(sent.time))
            })
        })
}

/// If two writes have the same version, so that a node cannot tell which is newer.
fn one_version(facts: &Facts, state: ShownState, observation: &Observation) -> Cause {
    let same = state.stamp.is_some_and(Stamp::has_origin) && state.stamp == observation.stamp;
    let both = state.writer.zip(observation.writer).filter(|(before, shown)| same && before != shown);
    both.map_or_else(Cause::none, |(before, shown)| why_versions_equal(facts, before, shown))
}

/// If every read at a node returned nothing, also long after it had acknowledged the key: then reads are broken, not
/// replication.
fn no_reads(facts: &Facts, observation: &Observation) -> Cause {
    let reads = || {
        facts
            .observations
            .iter()
            .filter(|other| other.node == observation.node && other.op.snapshot().is_none())
    };
    let own = || facts.writes.iter().filter(|write| write.node == observation.node && write.acked());
    let is_late = |read: &&Observation| {
        own().any(|write| write.key == read.key && write.acked_ns() + SENT_ON_NS < read.asked_ns())
    };
    let none = observation.op.snapshot().is_none()
        && own().count() >= MIN_WRITES
        && reads().all(Observation::is_nil)
        && reads().any(|read| is_late(&read));
    let count = reads().count();
    Cause::when(none && count >= MIN_WRITES, || {
        format!(
            "{} answered each of its {count} reads as if there were no such key.",
            facts.node_name(observation.node)
        )
    })
}

/// If a node never showed any write taken by other nodes, or by `from`.
fn none_shown(facts: &Facts, from: Option<NodeId>, node: NodeId) -> Cause {
    let is_other = |writer: NodeId| writer != node && from.is_none_or(|from| from == writer);
    let mut last = vec![0; facts.keys.all().len()];
    for observation in facts.observations.iter().filter(|observation| observation.node == node) {
        if observation.writer.is_some_and(|id| is_other(facts.write(id).node)) {
            return Cause::none();
        }
        let last = &mut last[observation.key as usize];
        *last = observation.asked_ns().max(*last);
    }
    let chance = |write: &&Write| {
        let last_ns = last[write.key as usize];
        let kept = facts.disk || facts.same_life(node, write.op.invoked_ns, last_ns);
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
    let sent = facts.history.sent.as_ref().filter(|_| !write.deletes());
    let sent = sent.and_then(|sent| sent.first_from(&write.op.value, facts.node_name(write.node)));
    let until_ns = write.acked_ns().min(shown_ns).min(sent.map_or(u64::MAX, |sent| sent.time));
    (until_ns < u64::MAX).then_some((write.op.invoked_ns, until_ns))
}

/// Whether a key deleted at `from` was ever seen to disappear from another node without a restart. A store that does
/// not replicate deletes lacks them regardless of faults.
fn replicates_deletes(facts: &Facts, from: NodeId) -> bool {
    let mut deleted: FastMap<KeyId, Vec<&Write>> = FastMap::default();
    for write in facts.writes.iter().filter(|write| write.node == from && write.deletes()) {
        deleted.entry(write.key).or_default().push(write);
    }
    let finals = facts.history.final_snapshots();
    let gone_at_last = |node: NodeId, key: KeyId| {
        let last = finals.get(facts.node_name(node))?;
        let held = last.snapshot()?.get(facts.key_name(key));
        held.is_none_or(|held| held.value.is_nil()).then_some(last.invoked_ns)
    };
    let went = |observation: &Observation, asked_ns: u64| {
        let between =
            |write: &&Write| observation.asked_ns() < write.op.end_ns() && write.op.invoked_ns < asked_ns;
        deleted[&observation.key].iter().any(between)
            && facts.same_life(observation.node, observation.asked_ns(), asked_ns)
    };
    let mut held: FastMap<(NodeId, KeyId), &Observation> = FastMap::default();
    let elsewhere = |observation: &&Observation| {
        observation.node != from && observation.is_local() && deleted.contains_key(&observation.key)
    };
    for observation in facts.observations.iter().filter(elsewhere) {
        let place = (observation.node, observation.key);
        if !observation.is_nil() {
            held.insert(place, observation);
        } else if held.get(&place).is_some_and(|before| went(before, observation.asked_ns())) {
            return true;
        }
    }
    held.iter().any(|(&(node, key), observation)| {
        gone_at_last(node, key).is_some_and(|asked_ns| went(observation, asked_ns))
    })
}

/// If `node` in the end still holds keys that were last deleted at `from`.
fn keeps_deleted(facts: &Facts, from: NodeId, node: NodeId) -> Cause {
    let finals = facts.history.final_snapshots();
    let Some(held) = finals.get(facts.node_name(node)).and_then(|op| op.snapshot()) else {
        return Cause::none();
    };
    let done = facts.writes.iter().filter(|write| write.op.outcome != Outcome::Fail);
    let last: FastMap<KeyId, &Write> = done.map(|write| (write.key, write)).collect();
    let deleted = last.values().filter(|write| write.node == from && write.deletes() && write.acked());
    let deleted: Vec<&str> = deleted.map(|write| facts.key_name(write.key)).collect();
    let kept = deleted.iter().filter(|key| held.get(**key).is_some_and(|held| !held.value.is_nil())).count();
    let is_habit = kept >= MIN_WRITES || kept > 1 && kept == deleted.len();
    Cause::when(is_habit, || {
        format!(
            "{} still holds {kept} of the {} keys that were deleted at {} and not written again.",
            facts.node_name(node),
            deleted.len(),
            facts.node_name(from)
        )
    })
}
