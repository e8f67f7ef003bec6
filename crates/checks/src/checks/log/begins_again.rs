//! Logs that repeat after a restart: the node loads its log, then appends the same entries again.

use std::collections::BTreeMap;

use super::facts::{Logs, Topic, values};
use crate::causes::Cause;
use crate::findings::text::at;
use crate::sequences::Event;
use histories::history::{Op, Value};

/// Minimum number of repeated entries: clients may publish single messages again.
const MIN_ENTRIES: usize = 5;

/// A log that repeats its beginning.
pub(super) struct RestartedLog<'h> {
    node: &'h str,
    /// Index of the repetition.
    pub place: usize,
    /// How many entries are repeated.
    count: usize,
    /// The first and last restart that may have caused it.
    restarted_ns: [u64; 2],
    answer: &'h Op,
}

impl<'h> RestartedLog<'h> {
    /// Each index at which a restarted node repeats the first entries of a log that it had shown.
    pub fn all(facts: &Logs, topic: &Topic<'h>, node: &str) -> Vec<Self> {
        let answers = || topic.answers_of(node);
        // The last answer has the most of them.
        let places: BTreeMap<usize, &Op> =
            answers().flat_map(|op| later_starts(topic, op).map(move |place| (place, op))).collect();
        let at_place = |(place, answer): (usize, &'h Op)| {
            let first = &answer.shown_entries()[place];
            let has_it =
                |op: &&Op| op.shown_entries().get(place).is_some_and(|entry| entry.value == first.value);
            let delivered = topic.deliveries().filter(|one| {
                &*one.node == node && first.offset.is_some() && one.entry.offset >= first.offset
            });
            let seen_ns =
                answers().filter(has_it).map(Op::end_ns).chain(delivered.map(|one| one.time_ns)).min()?;
            // A log that was just loaded may be empty until the node knows what is committed.
            let is_shorter =
                |op: &&Op| op.end_ns() < seen_ns && (MIN_ENTRIES..place).contains(&op.shown_entries().len());
            let shorter_ns = answers().filter(is_shorter).map(|op| op.invoked_ns).max().unwrap_or_default();
            let restarts = facts.history.lives.get(node)?.iter().skip(1).map(|life| life.started_ns);
            let mut restarts = restarts.filter(|ns| (shorter_ns..seen_ns).contains(ns));
            let earliest_ns = restarts.next()?;
            let restarted_ns = [earliest_ns, restarts.next_back().unwrap_or(earliest_ns)];
            let was_single =
                |op: &Op| op.end_ns() < restarted_ns[1] && op.shown_entries().len() >= MIN_ENTRIES;
            let (node, count) = (answer.node.as_deref()?, repeated(answer, place));
            answers().any(was_single).then_some(RestartedLog { node, place, count, restarted_ns, answer })
        };
        places.into_iter().filter_map(at_place).collect()
    }

    pub fn repeats(&self, value: &Value) -> bool {
        values(self.answer).skip(self.place).take(self.count).any(|again| again == value)
    }

    /// Whether the node showed something after that restart.
    pub fn is_since(&self, event: Event) -> bool {
        event.node() == Some(self.node) && event.began_ns() > self.restarted_ns[0]
    }

    /// Whether this offset is at or after the start of the repetition.
    pub fn has_shifted(&self, offset: u64) -> bool {
        let first = self.answer.shown_entries().get(self.place).and_then(|entry| entry.offset);
        first.is_some_and(|first| first <= offset)
    }

    pub fn cause(&self) -> Cause {
        let RestartedLog { node, place, count, restarted_ns, .. } = self;
        let restart = match *restarted_ns {
            [only, last] if only == last => format!("{node} was restarted at {}", at(only)),
            [first, last] => format!("one of {node}'s restarts from {} to {}", at(first), at(last)),
        };
        Cause::when(true, || {
            format!("After {restart} its log got its own first {count} entries again, from place {place} on.")
        })
    }
}

/// Indices at which the log repeats its beginning.
fn later_starts(topic: &Topic, answer: &Op) -> impl Iterator<Item = usize> {
    let entries = answer.shown_entries();
    (MIN_ENTRIES..entries.len()).filter(move |place| entries[*place].value == entries[0].value).filter(
        move |place| {
            // Client retries would also explain duplicates.
            let is_single = |value: &&Value| topic.message(value).ops.len() == 1;
            values(answer).take(repeated(answer, *place)).filter(is_single).count() >= MIN_ENTRIES
        },
    )
}

/// How many entries from `place` on are the first ones of the log.
fn repeated(answer: &Op, place: usize) -> usize {
    let entries = answer.shown_entries();
    let pairs = entries.iter().zip(&entries[place..]).take(place);
    pairs.take_while(|(first, again)| first.value == again.value).count()
}
