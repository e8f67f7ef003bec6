//! Limits how much of a history one node can fill.
//!
//! A fixed size would end long runs of correct systems. But what a correct node answers is not much longer than what
//! clients have written: one value, or all of them in a snapshot, a log or the deliveries of one process. Only bytes
//! beyond that count for the limit.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, MutexGuard, PoisonError};

use super::syntax::limits::MAX_TEXT;

/// The longest event in bytes, without its index and time.
pub(super) const MAX_EVENT: usize = MAX_TEXT - 1024;
/// The most bytes of one node beyond those that are expected.
const MAX_EXCESS: u64 = 32 << 20;
/// Expected in any answer, for versions and errors, bytes.
const USUAL_BYTES: u64 = 4 << 10;
/// Expected for each byte of a write's invocation.
const FACTOR: u64 = 4;

/// The source of a delivery.
#[derive(Clone, Copy, Debug)]
pub struct Deliverer<'a> {
    pub node: &'a str,
    /// The number of the node's process, from 0. If unknown, the reader determines it from the time.
    pub life: Option<u64>,
    /// The subscribing process; `None`: the node's standard output.
    pub subscriber: Option<u64>,
}

/// What clients have written, and what nodes have answered beyond that.
#[derive(Debug, Default)]
pub struct Oversized {
    /// Bytes of all invocations with a value.
    written: AtomicU64,
    /// Bytes of the longest one.
    longest: AtomicU64,
    is_exceeded: AtomicBool,
    nodes: Mutex<BTreeMap<String, NodeBytes>>,
}

#[derive(Debug, Default)]
struct NodeBytes {
    excess: u64,
    /// What the node has told unasked, by life and subscriber.
    delivered: BTreeMap<(Option<u64>, Option<u64>), u64>,
    /// How it first exceeded the limit.
    exceeded: Option<String>,
}

impl Oversized {
    /// Counts anew, for a node that has been given the files of another run, whose history has these lines.
    #[doc(hidden)]
    pub fn begin_after<'a>(&self, lines: impl Iterator<Item = &'a str>) {
        self.lock().clear();
        self.is_exceeded.store(false, Relaxed);
        self.written.store(0, Relaxed);
        lines.for_each(|line| self.wrote(line.len()));
    }

    /// Counts an invocation with a value.
    pub(super) fn wrote(&self, bytes: usize) {
        self.written.fetch_add(bytes as u64, Relaxed);
        self.longest.fetch_max(bytes as u64, Relaxed);
    }

    /// Counts an answer. `is_listing`: it is a snapshot or a log.
    pub(super) fn answered(&self, node: &str, bytes: usize, is_listing: bool) {
        let expected = expected(if is_listing { &self.written } else { &self.longest });
        let excess = (bytes as u64).saturating_sub(expected);
        if excess == 0 && bytes < MAX_EVENT {
            return;
        }
        self.count(node, |node| {
            node.excess += excess;
            let is_exceeded = node.excess > MAX_EXCESS || bytes >= MAX_EVENT;
            is_exceeded.then(|| format!("its answers are too long: the last one took {} KiB", bytes >> 10))
        });
    }

    /// Counts a delivery, or something else that a node tells unasked.
    pub(super) fn delivered(&self, by: Deliverer<'_>, bytes: usize) {
        let expected = expected(&self.written);
        self.count(by.node, |node| {
            let all = node.delivered.entry((by.life, by.subscriber)).or_default();
            *all += bytes as u64;
            node.excess += all.saturating_sub(expected).min(bytes as u64);
            (node.excess > MAX_EXCESS).then(|| "it delivers far more than clients have sent".to_owned())
        });
    }

    fn count(&self, node: &str, add: impl FnOnce(&mut NodeBytes) -> Option<String>) {
        let mut nodes = self.lock();
        // Allocates the name only once.
        let node = match nodes.get_mut(node) {
            Some(node) => node,
            None => nodes.entry(node.to_owned()).or_default(),
        };
        if node.exceeded.is_none() {
            node.exceeded = add(node);
            self.is_exceeded.fetch_or(node.exceeded.is_some(), Relaxed);
        }
    }

    /// Whether some node has exceeded the limit.
    pub(super) fn is_exceeded(&self) -> bool {
        self.is_exceeded.load(Relaxed)
    }

    /// The nodes that have exceeded the limit, with a sentence that says how.
    pub fn by_node(&self) -> BTreeMap<String, String> {
        self.lock().iter().filter_map(|(name, node)| Some((name.clone(), node.exceeded.clone()?))).collect()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, NodeBytes>> {
        self.nodes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn expected(written: &AtomicU64) -> u64 {
    USUAL_BYTES + FACTOR * written.load(Relaxed)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::Held;
    use crate::history::recorder::{Completion, RecordedRequest, Recorder};
    use crate::history::{Outcome, Value, reader};

    const MIB: usize = 1 << 20;

    fn by(node: &str, life: u64) -> Deliverer<'_> {
        Deliverer { node, life: Some(life), subscriber: None }
    }

    #[test]
    fn what_clients_wrote_may_be_answered_any_number_of_times() {
        let oversized = Oversized::default();
        (0..10).for_each(|_| oversized.wrote(MIB));
        for life in 0..1000 {
            oversized.answered("A", MIB + 100, false);
            oversized.answered("A", 12 * MIB, true);
            (0..10).for_each(|_| oversized.delivered(by("A", life), MIB + 100));
        }
        assert!(!oversized.is_exceeded(), "{:?}", oversized.by_node());
    }

    #[test]
    fn what_no_client_wrote_adds_up() {
        let oversized = Oversized::default();
        (0..1000).for_each(|_| oversized.wrote(100));
        for _ in 0..100 {
            oversized.answered("A", MIB, false);
            oversized.answered("B", MIB, true);
            oversized.answered("D", 200, false);
        }
        (0..MIB).for_each(|_| oversized.delivered(by("C", 0), 100));
        assert_eq!(oversized.by_node().into_keys().collect::<Vec<_>>(), ["A", "B", "C"]);
        assert!(oversized.is_exceeded());
    }

    #[test]
    fn a_history_with_an_oversized_answer_stays_readable() {
        let folder = tempfile::tempdir().unwrap();
        let recorder = Recorder::create(folder.path().join("history.jsonl")).unwrap();
        // Each control character takes six bytes in JSON.
        let value = Value::Text("\u{1}".repeat(MAX_TEXT / 6 + 1).into());
        let held = BTreeMap::from([("k".into(), Held { value, version: None })]);
        let nothing = BTreeMap::new();
        for node in ["A", "B"] {
            let asked = RecordedRequest { process: 1, f: "snapshot", key: None, value: &Value::Nil, node };
            recorder.invoke(asked);
            let shown = if node == "A" { &held } else { &nothing };
            let answer = Completion { outcome: Outcome::Ok, snapshot: Some(shown), ..Completion::default() };
            recorder.complete(asked, answer);
        }
        recorder.finish().unwrap();
        assert_eq!(recorder.oversized.by_node().into_keys().collect::<Vec<_>>(), ["A"]);
        let history = reader::read(recorder.path()).unwrap();
        assert_eq!(history.ops.iter().map(|op| op.outcome).collect::<Vec<_>>(), [Outcome::Fail, Outcome::Ok]);
    }
}
