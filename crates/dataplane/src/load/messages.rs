//! The messages and added values that nodes must hold before a run may end: those acknowledged, delivered or shown.

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use histories::history::{Entry, Value};

/// The published messages of a run by topic. Takes as much memory as the logs.
#[derive(Debug, Default)]
pub struct Messages(Mutex<PublishedTopics>);

#[derive(Debug, Default)]
struct PublishedTopics {
    /// The number of publications so far.
    published: u64,
    topics: HashMap<Arc<str>, Topic>,
}

#[derive(Debug, Default)]
struct Topic {
    /// The number of each message's first publication, from 1.
    numbers: HashMap<Value, u64>,
    /// Messages that must be in the log.
    expected: HashSet<Value>,
}

impl Messages {
    pub fn publish(&self, topic: &Arc<str>, value: &Value) {
        let mut state = self.lock();
        state.published += 1;
        let number = state.published;
        state.topics.entry(Arc::clone(topic)).or_default().numbers.entry(value.clone()).or_insert(number);
    }

    /// Records that a message was acknowledged, delivered or shown. Ignores messages that were never published.
    pub fn seen(&self, topic: &str, value: &Value) {
        let mut state = self.lock();
        if let Some(topic) = state.topics.get_mut(topic)
            && topic.numbers.contains_key(value)
        {
            topic.expected.insert(value.clone());
        }
    }

    /// The number of publications so far. Later ones have larger numbers.
    pub fn published(&self) -> u64 {
        self.lock().published
    }

    /// How many of the expected messages are in a log, and how many are missing.
    pub fn count_expected(&self, topic: &str, log: &[Value]) -> (u64, u64) {
        let present: HashSet<&Value> = log.iter().collect();
        let state = self.lock();
        let Some(topic) = state.topics.get(topic) else { return (0, 0) };
        let found = topic.expected.iter().filter(|value| present.contains(value)).count() as u64;
        (found, topic.expected.len() as u64 - found)
    }

    /// Whether the number of any of these messages is larger than `number`.
    pub fn any_after(&self, topic: &str, entries: &[Entry], number: u64) -> bool {
        let state = self.lock();
        let Some(topic) = state.topics.get(topic) else { return false };
        entries.iter().filter_map(|entry| topic.numbers.get(&entry.value)).any(|own| *own > number)
    }

    fn lock(&self) -> MutexGuard<'_, PublishedTopics> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(value: &str) -> Entry {
        Entry { value: Value::Text(value.into()), offset: None, ts: None }
    }

    #[test]
    fn only_messages_that_were_seen_are_expected() {
        let messages = Messages::default();
        let topic: Arc<str> = "t".into();
        for value in ["a", "b", "c"] {
            messages.publish(&topic, &entry(value).value);
        }
        assert_eq!(messages.count_expected("t", &[]), (0, 0));
        messages.seen("t", &entry("b").value);
        assert_eq!(messages.count_expected("t", &[entry("a").value]), (0, 1));
        assert_eq!(messages.count_expected("t", &[entry("a").value, entry("b").value]), (1, 0));
        assert_eq!(messages.count_expected("other", &[]), (0, 0));
        messages.seen("t", &entry("nobody's").value);
        assert_eq!(messages.count_expected("t", &[entry("b").value]), (1, 0));
    }

    #[test]
    fn later_publications_have_larger_numbers() {
        let messages = Messages::default();
        let topic: Arc<str> = "t".into();
        messages.publish(&topic, &entry("a").value);
        let before = messages.published();
        messages.publish(&topic, &entry("b").value);
        // A repeated message keeps its number.
        messages.publish(&topic, &entry("a").value);
        assert!(!messages.any_after("t", &[entry("a")], before));
        assert!(messages.any_after("t", &[entry("a"), entry("b")], before));
    }
}
