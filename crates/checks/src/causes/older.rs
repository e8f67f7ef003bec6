//! Why a node answered with an older state than one that had been acknowledged or shown.

use crate::causes::clock::{loses, no_clock_advances, outranked, why_versions_equal};
use crate::causes::deletes::{keeps_deleted, replicates_deletes};
use crate::causes::missing::acknowledged_alone;
use crate::causes::overtaken::{answered_older, replaced_elsewhere};
use crate::causes::reads::{did_not_wait, had_newer};
use crate::causes::replaced::{not_stored, replaces_newer, shows_own_late};
use crate::causes::restarts::restarted;
use crate::causes::rules::{ignores_origins, why_kept};
use crate::causes::shown::ShownState;
use crate::causes::timeline::carrying;
use crate::causes::{Cause, MIN_WRITES, Mistake, SENT_ON_NS, sent};
use crate::facts::stamp::Stamp;
use crate::facts::{Facts, Observation, ObservationId, Witness, WriteId};
use crate::findings::text::{at, duration};
use histories::history::Level;
use histories::history::sent::SentWrite;

/// Why a node showed an older state in `after` than `before` had proven.
pub fn why_less(facts: &Facts, before: Witness, after: ObservationId) -> Cause {
    let case = Older::new(facts, before, facts.observation(after));
    let (known, node) = (Cause::first(OF_ANY_STATE, &case), case.answer.node);
    match case.state.writer.map(|writer| facts.write(writer)).filter(|write| write.deletes()) {
        None => known.or(|| Cause::first(OF_A_VALUE, &case)),
        Some(delete) if delete.node == node || replicates_deletes(facts, delete.node) => known,
        Some(delete) => known.and(keeps_deleted(facts, delete.node, node)),
    }
}

const OF_ANY_STATE: &[fn(&Older) -> Cause] = &[
    |case| no_reads(case.facts, case.answer),
    |case| no_clock_advances(case.facts),
    |case| one_version(case.facts, case.state, case.answer),
    |case| outranked(case.facts, case.before, case.answer),
    |case| {
        case.write
            .map_or_else(|| returned(case.facts, case.answer), |id| from_links(case.facts, id, case.answer))
    },
    |case| case.was_restarted(),
];

const OF_A_VALUE: &[fn(&Older) -> Cause] = &[
    |case| case.showed_it_later(),
    |case| Cause::given(case.at_node && case.is_comparable, || shows_own_late(case.facts, case.answer.node)),
    |case| Cause::given(case.at_node, || replaces_newer(case.facts, case.answer.node, case.state.key)),
    |case| case.never_stored(),
    |case| case.kept_loser_of_tie(),
    |case| case.never_showed_it_again(),
    |case| case.had_sent_it(),
];

/// An answer with an older state than `before`.
struct Older<'f, 'h> {
    facts: &'f Facts<'h>,
    before: Witness,
    answer: &'f Observation<'h>,
    /// The node that answered.
    name: &'f str,
    /// The newer state, and its name.
    state: ShownState,
    what: String,
    /// What wrote that state, unless it is a delete.
    write: Option<WriteId>,
    /// What the node showed of the key after the answer.
    later: Vec<&'f Observation<'h>>,
    /// Whether `before` is of the same node.
    at_node: bool,
    /// Local state is not comparable with a response that may involve other nodes.
    is_comparable: bool,
    /// Whether the newer state was shown, and not only acknowledged, before the answer.
    was_shown: bool,
    /// The first message in which the node sent the write.
    sent_on: Option<&'h SentWrite>,
}

impl<'f, 'h> Older<'f, 'h> {
    fn new(facts: &'f Facts<'h>, before: Witness, answer: &'f Observation<'h>) -> Self {
        let (state, name) = (ShownState::of(facts, before), facts.node_name(answer.node));
        let shown = || state.observations(facts, answer.node).map(|id| facts.observation(id));
        let between = facts.op(before).end_ns().saturating_add(1)..answer.answered_ns();
        let (is_local, was_shown) = match before {
            Witness::Observation(id) => (facts.observation(id).is_local(), true),
            Witness::Write(id) => (
                true,
                shown().any(|shown| shown.writer == Some(id) && between.contains(&shown.answered_ns())),
            ),
        };
        let is_comparable = is_local && answer.is_local();
        let write = state.writer.filter(|id| !facts.write(*id).deletes());
        let messages = write.map_or(&[][..], |id| carrying(facts.history, &facts.write(id).op.value));
        Older {
            facts,
            before,
            answer,
            name,
            state,
            what: state.name(facts),
            write,
            later: shown().filter(|shown| shown.asked_ns() > answer.answered_ns()).collect(),
            at_node: facts.node_of(before) == answer.node,
            is_comparable,
            was_shown: is_comparable && was_shown,
            sent_on: messages.iter().find(|sent| &*sent.from == name),
        }
    }

    fn had_sent(&self) -> Option<&SentWrite> {
        self.sent_on.filter(|sent| self.at_node && sent.time < self.answer.answered_ns())
    }

    fn was_restarted(&self) -> Cause {
        let Older { facts, answer, name, what, .. } = self;
        let when = restarted(facts, answer.node, facts.op(self.before).invoked_ns..=answer.answered_ns());
        Cause::of(when.filter(|_| self.at_node), |when| {
            format!("Between having {what} and answering without it, {name} was restarted {when}.")
        })
    }

    fn showed_it_later(&self) -> Cause {
        let Older { facts, name, what, later, .. } = self;
        // A newer value does not tell whether this one was lost.
        let again = later.iter().position(|shown| self.write.is_some() && shown.writer == self.write);
        Cause::of(again.filter(|_| self.is_comparable), |place| {
            let (when, from) = (at(later[place].answered_ns()), facts.node_name(facts.node_of(self.before)));
            let gap = duration(self.answer.answered_ns().saturating_sub(facts.op(self.before).end_ns()));
            // The arrival time is unknown if the node was not read in between.
            let next = if place == 0 { " the next time that it was asked," } else { "" };
            match self.was_shown {
                true => format!("{name} had not lost {what}, and showed it again at {when}."),
                false => format!(
                    "{name} answered without {what} {gap} after {from} had acknowledged it, and showed it{next} at {when}."
                ),
            }
        })
    }

    fn never_stored(&self) -> Cause {
        let write = self.write.filter(|_| !self.later.is_empty() && self.had_sent().is_none());
        write.map_or_else(Cause::none, |id| not_stored(self.facts, id, self.answer.node))
    }

    fn kept_loser_of_tie(&self) -> Cause {
        let Older { facts, answer, name, what, .. } = self;
        let stamps = facts.stamp(self.before).zip(answer.stamp);
        let may_win = stamps.is_some_and(|(before, after)| before.ts == after.ts && !loses(before, after));
        let had_it = self.at_node && (self.was_shown || self.is_comparable && self.sent_on.is_some());
        Cause::when(had_it && may_win && !self.later.is_empty() && !answer.is_nil(), || {
            match ignores_origins(facts, answer.node) {
                true => format!("{name} does not decide a tie by origin: it had the winner, and kept the loser."),
                false => format!(
                    "{what} has the same timestamp as another write: {name} had the winner of the tie, and kept the loser."
                ),
            }
        })
        .shows(Mistake::TieBreak)
    }

    fn never_showed_it_again(&self) -> Cause {
        let Older { name, what, .. } = self;
        // A value written twice does not identify the write shown again.
        let is_gone = self.was_shown && self.at_node && !self.later.is_empty() && self.write.is_some();
        Cause::when(is_gone && !self.answer.is_nil(), || {
            format!("{name} let an older write replace {what}, and never showed that again.")
        })
        .shows(Mistake::OlderWins)
        .or_when(is_gone, || format!("{name} never showed {what} again."))
    }

    /// Irrelevant if an older write replaced it.
    fn had_sent_it(&self) -> Cause {
        let Older { name, what, .. } = self;
        Cause::of(self.had_sent().filter(|_| self.answer.is_nil()), |sent| {
            format!("{name} had already sent {what} to {} at {}, before it answered.", sent.to, at(sent.time))
        })
    }
}

/// Only reads that ask other nodes must return what these send.
fn returned(facts: &Facts, answer: &Observation) -> Cause {
    let asks_others = matches!(answer.op.level(), Some(Level::Strong | Level::Session));
    Cause::given(asks_others, || sent::returned_answer(facts.history, answer.op))
}

fn from_links(facts: &Facts, id: WriteId, answer: &Observation) -> Cause {
    let (history, read) = (facts.history, answer.op);
    let sent_during = || sent::sent_during(history, read, facts.write(id).op);
    acknowledged_alone(facts, id, Some(answer.asked_ns()))
        .or(|| Cause::given(answer.writer.is_some(), || why_kept(facts, id, answer.node, answer.writer)))
        .or(|| replaced_elsewhere(facts, id, answer))
        .or(|| returned(facts, answer).and_then(|| had_newer(facts, id, answer).or(sent_during)))
        .or(|| answered_older(facts, id, answer))
        .or(|| match (read.level(), history.contract.read_quorum) {
            (Some(Level::Strong), Some(2..)) => sent::asked_nobody(history, read).or(sent_during),
            (Some(Level::Strong), _) => sent_during(),
            (Some(Level::Session), _) => did_not_wait(facts, id, answer).or(sent_during),
            _ => Cause::none(),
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
