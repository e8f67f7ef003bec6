//! Answers that show only part of a log: a page, or its newest entries.
//!
//! Such an answer proves nothing about messages outside it. Answers count as limited if several nodes showed the same
//! maximum length, and either it is a common page size or the longest answers began at many different entries. They do not
//! if the log stopped growing: then subscribers received nothing either.

use super::facts::{Logs, Topic, values};
use crate::Setup;
use crate::sequences::Message;
use histories::history::hash::FastSet;
use histories::history::{Op, Value};

/// Why `unseen` acknowledged messages could not be judged.
pub fn reason(facts: &Logs, unseen: u64, setup: Setup) -> Option<String> {
    let most = facts.limit.filter(|_| unseen > 0)?;
    Some(format!(
        "the answers seem to be limited to {most} entries: no node showed more of a log, and {unseen} acknowledged messages are \
         not in every node's last answer; have {} ask for the whole log (if there is no such limit, these messages are lost)",
        setup.file_or_program("`[history]` in the protocol file", "the client program")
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
        let shown = || values(answer).map(|value| topic.message(value));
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
        message.is_asked_after(self.acked_ns)
    }
}

/// How many entries at the beginning of each answer are not in the other, because it begins later in the log.
pub fn shifted([one, other]: [&Op; 2]) -> [usize; 2] {
    let place = |op: &Op, of: &Op| {
        let later: FastSet<&Value> = values(of).collect();
        let first = values(of).next()?;
        let place = values(op).position(|value| value == first)?;
        // Otherwise the order differs.
        let is_later = !values(op).take(place).any(|value| later.contains(value));
        is_later.then_some(place)
    };
    match (place(one, other), place(other, one)) {
        (Some(skipped), _) => [skipped, 0],
        (None, Some(skipped)) => [0, skipped],
        (None, None) => [0, 0],
    }
}
