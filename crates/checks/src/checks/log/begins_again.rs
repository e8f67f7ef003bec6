//! A node whose log begins again after a restart: it loads the old one and then appends the same entries anew.

use super::facts::{Logs, Topic};
use crate::causes::Cause;
use crate::findings::text::at;
use histories::history::{Entry, Op, Value};

/// Minimum number of repeated entries: clients may publish single messages again.
const MIN_ENTRIES: usize = 5;

/// The log of a node that begins again.
pub(super) struct RestartedLog<'h> {
    node: &'h str,
    /// Where it does.
    pub place: usize,
    /// How many entries are repeated.
    count: usize,
    restarted_ns: u64,
    answer: &'h Op,
}

impl<'h> RestartedLog<'h> {
    /// If a node showed its log once, was restarted, and then showed it followed by its own first entries.
    pub fn find(facts: &Logs<'h>, topic: &Topic<'h>, node: &str) -> Option<Self> {
        let answers = || topic.answers.iter().copied().filter(|op| op.node.as_deref() == Some(node));
        let (answer, place) = answers().find_map(|op| Some((op, second_start(topic, op)?)))?;
        let restarted_ns = facts.history.last_restart(node, answer.invoked_ns)?;
        let was_single = |op: &Op| op.end_ns() < restarted_ns && op.shown_entries().len() >= MIN_ENTRIES;
        // The last answer has the most of them.
        let last = answers().rfind(|op| second_start(topic, op) == Some(place)).unwrap_or(answer);
        let count = repeated(last, place);
        let node = answer.node.as_deref()?;
        answers().any(was_single).then_some(RestartedLog { node, place, count, restarted_ns, answer: last })
    }

    pub fn repeats(&self, value: &Value) -> bool {
        self.answer
            .shown_entries()
            .iter()
            .skip(self.place)
            .take(self.count)
            .any(|entry| entry.value == *value)
    }

    /// Whether the node showed something after that restart.
    pub fn is_since(&self, node: Option<&str>, shown_ns: u64) -> bool {
        node == Some(self.node) && shown_ns > self.restarted_ns
    }

    /// Whether an entry with this offset comes after the place where the log begins again.
    pub fn has_shifted(&self, offset: u64) -> bool {
        let first = self.answer.shown_entries().get(self.place).and_then(|entry| entry.offset);
        first.is_some_and(|first| first <= offset)
    }

    pub fn cause(&self) -> Cause {
        let RestartedLog { node, place, count, restarted_ns, .. } = self;
        Cause::when(true, || {
            format!(
                "After {node} was restarted at {} its log got its own first {count} entries again, from place {place} on.",
                at(*restarted_ns)
            )
        })
    }
}

/// Where the log in an answer begins again.
fn second_start(topic: &Topic, answer: &Op) -> Option<usize> {
    let entries = answer.shown_entries();
    let first = entries.first()?;
    let places = entries.iter().enumerate().skip(MIN_ENTRIES).filter(|(_, entry)| entry.value == first.value);
    places.map(|(place, _)| place).find(|place| {
        // Clients that published them again would be another reason.
        let is_single =
            |entry: &&Entry| topic.messages.get(&entry.value).is_some_and(|message| message.ops.len() == 1);
        entries[..repeated(answer, *place)].iter().filter(is_single).count() >= MIN_ENTRIES
    })
}

/// How many entries from `place` on are the first ones of the log.
fn repeated(answer: &Op, place: usize) -> usize {
    let entries = answer.shown_entries();
    let pairs = entries.iter().zip(&entries[place..]).take(place);
    pairs.take_while(|(first, again)| first.value == again.value).count()
}
