//! Answers that show only part of a log: a page, or its newest entries.
//!
//! Such an answer proves nothing about messages outside it. Answers count as limited if several nodes showed the same
//! maximum length, and either it is a common page size or the longest answers began at many different entries. They do not
//! if the log stopped growing: then subscribers received nothing either.

use super::facts::{Logs, Message, Topic};
use histories::history::hash::{FastMap, FastSet};
use histories::history::{History, Op, Phase, Value};

/// Minimum page size, and minimum number of distinct first entries among answers of one length.
const FEWEST: usize = 10;

/// The most entries that an answer can have, if the answers seem to be limited. Linear.
pub fn limit(history: &History, topics: &[Topic]) -> Option<usize> {
    let lengths = topics.iter().flat_map(|topic| &topic.answers).map(|op| op.shown_entries().len());
    let most = lengths.max().filter(|most| *most > 0)?;
    topics.iter().any(|topic| kept_length(history, topic, most)).then_some(most)
}

/// Whether several nodes showed `most` entries because of a limit.
fn kept_length(history: &History, topic: &Topic, most: usize) -> bool {
    let full = || topic.answers.iter().filter(|op| op.shown_entries().len() == most);
    let nodes: FastSet<_> = full().map(|op| op.node.as_deref()).collect();
    let Some(reference) = topic.reference().filter(|op| op.shown_entries().len() == most) else {
        return false;
    };
    let first_ns = full().map(|op| op.end_ns()).min().unwrap_or(u64::MAX);
    let is_later = |message: &&Message| {
        message.asked_ns().is_some_and(|ns| ns > first_ns)
            && message.acked_ns().is_some_and(|ns| ns < reference.invoked_ns)
    };
    let later: FastMap<&Value, &Message> = topic
        .messages
        .iter()
        .filter(|(_, message)| is_later(message))
        .map(|(value, message)| (*value, message))
        .collect();
    if is_unsent(history, topic, &later) {
        return false;
    }
    let begins: FastSet<&Value> = full().map(|op| &op.shown_entries()[0].value).collect();
    // Page sizes are round; log lengths are arbitrary.
    let is_round = most.is_multiple_of(10) || most.is_multiple_of(25) || most.is_power_of_two();
    let is_page = most >= FEWEST && is_round;
    nodes.len() >= topic.finals.len().min(2) && (is_page || begins.len() >= FEWEST)
}

/// Whether a subscriber that stayed connected received none of `later`, although some were due.
fn is_unsent(history: &History, topic: &Topic, later: &FastMap<&Value, &Message>) -> bool {
    let settle_ns = history.phase_began_ns(Phase::Settle).unwrap_or(0);
    topic.subscriptions.values().any(|subscription| {
        let Some(confirmed_ns) = subscription.op.and_then(|op| op.returned_ns) else { return false };
        let is_owed = |message: &&Message| {
            message.asked_ns().is_some_and(|ns| ns > confirmed_ns)
                && message.acked_ns().is_some_and(|ns| ns < settle_ns)
        };
        let mut sent = subscription.deliveries.iter().map(|delivery| &delivery.entry.value);
        subscription.ended_ns.is_none()
            && !history.restarted_between(subscription.node(), confirmed_ns, u64::MAX)
            && later.values().any(is_owed)
            && !sent.any(|value| later.contains_key(value))
    })
}

/// Why `unseen` acknowledged messages could not be judged.
pub fn reason(facts: &Logs, unseen: u64) -> Option<String> {
    let most = facts.limit.filter(|_| unseen > 0)?;
    Some(format!(
        "the answers seem to be limited to {most} entries: no node showed more of a log, and {unseen} acknowledged messages are \
         not in every node's last answer; have `[history]` in the protocol file ask for the whole log (if there is no such limit, these \
         messages are lost)"
    ))
}

/// The part of a log that a limited answer shows.
pub struct Window {
    /// The first acknowledgement of an entry, ns: messages sent later come after that entry.
    acked_ns: u64,
    /// When the last entry was sent, ns: messages acknowledged earlier come before that entry.
    asked_ns: u64,
}

impl Window {
    pub fn of(topic: &Topic, answer: &Op) -> Self {
        let shown = || answer.shown_entries().iter().filter_map(|entry| topic.messages.get(&entry.value));
        Window {
            acked_ns: shown().filter_map(Message::acked_ns).min().unwrap_or(u64::MAX),
            asked_ns: shown().filter_map(Message::asked_ns).max().unwrap_or_default(),
        }
    }

    /// Whether a message that was in the log at `since_ns` belongs between two entries of the answer.
    pub fn covers(&self, message: &Message, since_ns: u64) -> bool {
        self.is_after_first(message) && since_ns < self.asked_ns
    }

    /// Whether a message comes after the first entry. If an answer of the same length had it, this one must: later
    /// answers begin at the same entry or at a later one.
    pub fn is_after_first(&self, message: &Message) -> bool {
        message.asked_ns().is_some_and(|asked_ns| self.acked_ns < asked_ns)
    }
}

/// How many entries at the beginning of each answer are not in the other, because it begins later in the log.
pub fn shifted([one, other]: [&Op; 2]) -> [usize; 2] {
    let place = |op: &Op, of: &Op| {
        let later: FastSet<&Value> = of.shown_entries().iter().map(|entry| &entry.value).collect();
        let first = &of.shown_entries().first()?.value;
        let place = op.shown_entries().iter().position(|entry| entry.value == *first)?;
        // Otherwise the order differs.
        let is_later = !op.shown_entries()[..place].iter().any(|entry| later.contains(&entry.value));
        is_later.then_some(place)
    };
    match (place(one, other), place(other, one)) {
        (Some(skipped), _) => [skipped, 0],
        (None, Some(skipped)) => [0, skipped],
        (None, None) => [0, 0],
    }
}
