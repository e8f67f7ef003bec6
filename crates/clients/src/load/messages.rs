//! The messages and added values that nodes must hold before a run may end: those acknowledged, delivered or shown,
//! unless a client has taken them away.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use parking_lot::Mutex;

use histories::history::{Entry, Number, Outcome, Value};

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
    /// The sum of the acknowledged increases.
    sum: i64,
    /// The sums of the negative and of the positive ones whose outcome is unknown.
    unsure: (i64, i64),
    may_have_fallen: bool,
    /// The added values that clients have taken away.
    taken: HashSet<Value>,
    /// The number of attempts to take one whose outcome is unknown.
    maybe_taken: u64,
}

impl Messages {
    pub fn clear(&self) {
        *self.0.lock() = PublishedTopics::default();
    }

    pub fn publish(&self, topic: &Arc<str>, value: &Value) {
        let mut state = self.0.lock();
        state.published += 1;
        let number = state.published;
        state.topics.entry(Arc::clone(topic)).or_default().numbers.entry(value.clone()).or_insert(number);
    }

    /// Records that a message was acknowledged, delivered or shown. Ignores messages that were never published.
    pub fn seen(&self, topic: &str, value: &Value) {
        let mut state = self.0.lock();
        if let Some(topic) = state.topics.get_mut(topic)
            && topic.numbers.contains_key(value)
        {
            topic.expected.insert(value.clone());
        }
    }

    /// Records how an increase of `key` ended, which may be negative.
    pub fn increased(&self, key: &str, by: &Value, outcome: Outcome) {
        let (mut state, by) = (self.0.lock(), whole(by));
        let topic = state.topics.entry(key.into()).or_default();
        topic.may_have_fallen |= by < 0;
        match outcome {
            Outcome::Ok => topic.sum += by,
            Outcome::Info if by < 0 => topic.unsure.0 += by,
            Outcome::Info => topic.unsure.1 += by,
            Outcome::Fail => {}
        }
    }

    /// Records that a client has taken `value` away; `None`: perhaps it has taken one.
    pub fn taken(&self, key: &str, value: Option<&Value>) {
        let mut state = self.0.lock();
        let Some(topic) = state.topics.get_mut(key) else { return };
        match value {
            Some(value) => topic.taken.extend(topic.numbers.contains_key(value).then(|| value.clone())),
            None => topic.maybe_taken += 1,
        }
    }

    /// The number of values that clients have tried to add to `key`.
    pub fn count_added(&self, key: &str) -> u64 {
        self.0.lock().topics.get(key).map_or(0, |topic| topic.numbers.len() as u64)
    }

    /// How many values were taken away, and how many of the expected ones must still be there.
    pub fn count_taken(&self, key: &str) -> (u64, u64) {
        let state = self.0.lock();
        let Some(topic) = state.topics.get(key) else { return (0, 0) };
        let left = topic.expected.difference(&topic.taken).count() as u64;
        (topic.taken.len() as u64, left.saturating_sub(topic.maybe_taken))
    }

    /// The number of publications so far. Later ones have larger numbers.
    pub fn published(&self) -> u64 {
        self.0.lock().published
    }

    /// How many of the expected messages are in a log, and how many are missing. Of a key that was increased, `log`
    /// is its value, and the result is in parts of the sum.
    pub fn count_expected(&self, topic: &str, log: &[Value]) -> (u64, u64) {
        let present: HashSet<&Value> = log.iter().collect();
        let state = self.0.lock();
        let Some(topic) = state.topics.get(topic) else { return (0, 0) };
        let shown = log.first().map_or(0, whole);
        if topic.may_have_fallen {
            let nearest = shown.clamp(topic.sum + topic.unsure.0, topic.sum + topic.unsure.1);
            return (0, u64::from(nearest != shown));
        }
        if topic.sum > 0 {
            let shown = shown.clamp(0, topic.sum);
            return (shown.unsigned_abs(), topic.sum.abs_diff(shown));
        }
        let found = topic.expected.iter().filter(|value| present.contains(value)).count() as u64;
        (found, topic.expected.len() as u64 - found)
    }

    /// Whether the number of any of these messages is larger than `number`.
    pub fn any_after(&self, topic: &str, entries: &[Entry], number: u64) -> bool {
        let state = self.0.lock();
        let Some(topic) = state.topics.get(topic) else { return false };
        entries.iter().filter_map(|entry| topic.numbers.get(&entry.value)).any(|own| *own > number)
    }
}

/// 0 for anything but an integer.
fn whole(value: &Value) -> i64 {
    match value {
        Value::Number(Number::Int(int)) => *int,
        _ => 0,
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
    fn acknowledged_increases_are_expected() {
        let messages = Messages::default();
        [2, 3].into_iter().for_each(|by| messages.increased("k", &Value::int(by), Outcome::Ok));
        let counted = [-1, 2, 9].map(|shown| messages.count_expected("k", &[Value::int(shown)]));
        assert_eq!(counted, [(0, 5), (2, 3), (5, 0)]);
        messages.increased("k", &Value::int(-4), Outcome::Info);
        let missing = [0, 1, 5, 6].map(|shown| messages.count_expected("k", &[Value::int(shown)]).1);
        assert_eq!(missing, [1, 0, 0, 1]);
    }

    #[test]
    fn what_may_have_been_taken_is_not_waited_for() {
        let (messages, key) = (Messages::default(), Arc::from("k"));
        for value in (1..=3).map(Value::int) {
            messages.publish(&key, &value);
            messages.seen(&key, &value);
        }
        [1, 1, 7].into_iter().for_each(|value| messages.taken(&key, Some(&Value::int(value))));
        assert_eq!(messages.count_taken(&key), (1, 2));
        messages.taken(&key, None);
        assert_eq!(messages.count_taken(&key), (1, 1));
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
