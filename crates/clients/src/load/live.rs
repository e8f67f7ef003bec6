//! Counters of the running load, for the progress display and the report.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;

use crate::client::Answer;
use histories::history::Outcome;

/// How many different answers that were not understood are kept for each node.
const SAMPLES: usize = 5;

/// How many latencies are kept until they are taken.
const LATENCIES: usize = 4096;

/// Counters of a load. Can be read from any thread while it runs.
#[derive(Debug, Default)]
pub struct Live {
    nodes: Vec<NodeLive>,
    skipped_slots: AtomicU64,
    scheduled_ns: AtomicU64,
    /// Collected from the first [`Live::take_latencies`] on, so that an ordinary run needs no lock.
    latencies: OnceLock<Mutex<Vec<Duration>>>,
    /// By client; see [`Live::sessions`].
    sessions: OnceLock<Vec<AtomicU64>>,
}

/// What a client of the load does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize)]
pub struct SessionState {
    /// Its process number, which changes when its session ends.
    pub process: u64,
    /// The index of the node that it uses.
    pub node: usize,
    /// How its last operation ended; `None`: it waits for the answer.
    pub outcome: Option<Outcome>,
}

impl SessionState {
    const OUTCOMES: [Option<Outcome>; 4] =
        [None, Some(Outcome::Ok), Some(Outcome::Fail), Some(Outcome::Info)];

    /// In one number, so that clients need no lock.
    fn pack(self) -> u64 {
        let outcome = Self::OUTCOMES.iter().position(|outcome| *outcome == self.outcome).unwrap_or_default();
        self.process << 16 | (self.node as u64 & 0x3fff) << 2 | outcome as u64
    }

    fn unpack(packed: u64) -> Self {
        let [node, outcome] = [(packed >> 2 & 0x3fff) as usize, (packed & 3) as usize];
        Self { process: packed >> 16, node, outcome: Self::OUTCOMES[outcome] }
    }
}

#[derive(Debug, Default)]
struct NodeLive {
    id: Arc<str>,
    ok: AtomicU64,
    fail: AtomicU64,
    info: AtomicU64,
    in_flight: AtomicU64,
    writing: AtomicU64,
    acknowledged: AtomicU64,
    not_understood: AtomicU64,
    samples: Mutex<Vec<Sample>>,
}

/// An answer that was not understood.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub struct Sample {
    /// The operation: `read`, `write` …
    pub f: String,
    /// Why it was not understood.
    pub error: String,
    /// The beginning of the first such answer.
    pub raw: String,
    /// The number of such answers: to the same operation, with the same error.
    pub count: u64,
}

/// The number of completed operations by outcome.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize)]
pub struct Counts {
    /// Took effect.
    pub ok: u64,
    /// Did not take effect.
    pub fail: u64,
    /// The outcome is unknown.
    pub info: u64,
}

impl Counts {
    /// The sum.
    pub fn total(&self) -> u64 {
        self.ok + self.fail + self.info
    }
}

#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub struct NodeStats {
    /// The node's id.
    pub node: String,
    /// Its operations by outcome.
    pub counts: Counts,
    /// Number of answers that were not understood.
    pub not_understood: u64,
    /// The first such answer for each operation and error.
    pub samples: Vec<Sample>,
}

/// The statistics of a load.
#[derive(Clone, Debug, PartialEq, serde::Serialize)]
pub struct LoadStats {
    /// Requested operations per second; 0: unlimited.
    pub asked_rate: f64,
    /// Invoked operations per second.
    pub achieved_rate: f64,
    /// All operations by outcome.
    pub counts: Counts,
    /// Slots that were skipped because the client was still waiting for an earlier answer.
    pub skipped_slots: u64,
    /// The nodes, in the workload's order.
    pub nodes: Vec<NodeStats>,
}

impl Live {
    /// Counters for nodes with these ids.
    pub fn new<'a>(nodes: impl IntoIterator<Item = &'a str>) -> Arc<Self> {
        let nodes = nodes.into_iter().map(|id| NodeLive { id: id.into(), ..NodeLive::default() }).collect();
        Arc::new(Self { nodes, ..Self::default() })
    }

    /// The sum over all nodes.
    pub fn counts(&self) -> Counts {
        (0..self.nodes.len()).map(|node| self.node_counts(node)).fold(Counts::default(), |sum, node| Counts {
            ok: sum.ok + node.ok,
            fail: sum.fail + node.fail,
            info: sum.info + node.info,
        })
    }

    /// The operations at the node with this index; zeros if there is none.
    pub fn node_counts(&self, node: usize) -> Counts {
        self.nodes.get(node).map_or(Counts::default(), |node| Counts {
            ok: node.ok.load(Ordering::Relaxed),
            fail: node.fail.load(Ordering::Relaxed),
            info: node.info.load(Ordering::Relaxed),
        })
    }

    pub fn in_flight(&self, node: usize) -> u64 {
        self.nodes.get(node).map_or(0, |node| node.in_flight.load(Ordering::Relaxed))
    }

    /// Operations in flight at a node that modify data.
    pub fn writing(&self, node: usize) -> u64 {
        self.nodes.get(node).map_or(0, |node| node.writing.load(Ordering::Relaxed))
    }

    /// Operations that modify data and that a node has answered with `ok`.
    pub fn acknowledged(&self, node: usize) -> u64 {
        self.nodes.get(node).map_or(0, |node| node.acknowledged.load(Ordering::Relaxed))
    }

    /// What each client does; those that have not sent anything yet are missing.
    pub fn sessions(&self) -> Vec<SessionState> {
        let packed = self.sessions.get().into_iter().flatten().map(|packed| packed.load(Ordering::Relaxed));
        packed.filter(|packed| *packed != u64::MAX).map(SessionState::unpack).collect()
    }

    pub(super) fn begin_sessions(&self, clients: u32) {
        self.sessions.get_or_init(|| (0..clients).map(|_| AtomicU64::new(u64::MAX)).collect());
    }

    pub(super) fn session(&self, client: u32, state: SessionState) {
        if let Some(packed) = self.sessions.get().and_then(|sessions| sessions.get(client as usize)) {
            packed.store(state.pack(), Ordering::Relaxed);
        }
    }

    /// Slots skipped so far.
    pub fn skipped_slots(&self) -> u64 {
        self.skipped_slots.load(Ordering::Relaxed)
    }

    /// The latest scheduled time of an invoked operation. [`Plan::keys_until`](super::Plan::keys_until) this time are
    /// all keys that were used.
    pub fn scheduled_until(&self) -> Duration {
        Duration::from_nanos(self.scheduled_ns.load(Ordering::Relaxed))
    }

    pub(super) fn begun(&self, node: usize, mutates: bool, scheduled: Duration) {
        let scheduled_ns = u64::try_from(scheduled.as_nanos()).unwrap_or(u64::MAX);
        if self.scheduled_ns.load(Ordering::Relaxed) < scheduled_ns {
            self.scheduled_ns.fetch_max(scheduled_ns, Ordering::Relaxed);
        }
        if let Some(node) = self.nodes.get(node) {
            node.in_flight.fetch_add(1, Ordering::Relaxed);
            node.writing.fetch_add(u64::from(mutates), Ordering::Relaxed);
        }
    }

    /// Moves an operation in flight from one node to another.
    pub(super) fn moved(&self, from: usize, to: usize, mutates: bool) {
        if let (Some(from), Some(to)) = (self.nodes.get(from), self.nodes.get(to)) {
            to.in_flight.fetch_add(1, Ordering::Relaxed);
            from.in_flight.fetch_sub(1, Ordering::Relaxed);
            to.writing.fetch_add(u64::from(mutates), Ordering::Relaxed);
            from.writing.fetch_sub(u64::from(mutates), Ordering::Relaxed);
        }
    }

    pub(super) fn ended(&self, node: usize, f: &str, mutates: bool, answer: &Answer, took: Duration) {
        let Some(node) = self.nodes.get(node) else { return };
        node.in_flight.fetch_sub(1, Ordering::Relaxed);
        node.writing.fetch_sub(u64::from(mutates), Ordering::Relaxed);
        node.acknowledged.fetch_add(u64::from(mutates && answer.outcome == Outcome::Ok), Ordering::Relaxed);
        let counter = match answer.outcome {
            Outcome::Ok => &node.ok,
            Outcome::Fail => &node.fail,
            Outcome::Info => &node.info,
        };
        counter.fetch_add(1, Ordering::Relaxed);
        node.sample(f, answer);
        if let Some(latencies) = self.latencies.get() {
            let mut latencies = latencies.lock();
            if latencies.len() < LATENCIES {
                latencies.push(took);
            }
        }
    }

    /// The latencies of the operations that ended since the last call: all, or the first ones.
    pub fn take_latencies(&self) -> Vec<Duration> {
        let latencies = self.latencies.get_or_init(Mutex::default);
        std::mem::take(&mut latencies.lock())
    }

    /// Records the answer to a probe if it was not understood.
    pub(super) fn probed(&self, node: usize, f: &str, answer: &Answer) {
        if let Some(node) = self.nodes.get(node) {
            node.sample(f, answer);
        }
    }

    pub(super) fn skipped(&self, slots: u64) {
        self.skipped_slots.fetch_add(slots, Ordering::Relaxed);
    }

    /// The statistics of a load that took `elapsed`.
    pub fn stats(&self, asked_rate: f64, elapsed: Duration) -> LoadStats {
        let counts = self.counts();
        let elapsed_s = elapsed.as_secs_f64();
        let nodes = self.nodes.iter().enumerate().map(|(place, node)| NodeStats {
            node: node.id.to_string(),
            counts: self.node_counts(place),
            not_understood: node.not_understood.load(Ordering::Relaxed),
            samples: node.samples.lock().clone(),
        });
        LoadStats {
            asked_rate,
            achieved_rate: if elapsed_s > 0.0 { counts.total() as f64 / elapsed_s } else { 0.0 },
            counts,
            skipped_slots: self.skipped_slots(),
            nodes: nodes.collect(),
        }
    }
}

impl NodeLive {
    fn sample(&self, f: &str, answer: &Answer) {
        // An `ok` answer with `raw` text may be correct: an empty list with a heading, for example.
        let Some(raw) = answer.raw.as_ref().filter(|_| answer.outcome != Outcome::Ok) else { return };
        self.not_understood.fetch_add(1, Ordering::Relaxed);
        let error = answer.error.as_deref().unwrap_or_default();
        let mut samples = self.samples.lock();
        if let Some(known) = samples.iter_mut().find(|sample| sample.f == f && sample.error == error) {
            known.count += 1;
        } else if samples.len() < SAMPLES {
            samples.push(Sample { f: f.to_owned(), error: error.to_owned(), raw: raw.clone(), count: 1 });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_state_of_a_session_fits_a_number() {
        for (process, node, outcome) in
            [(0, 0, None), (12_345_678, 249, Some(Outcome::Info)), (3, 1, Some(Outcome::Ok))]
        {
            let state = SessionState { process, node, outcome };
            assert_eq!(SessionState::unpack(state.pack()), state);
        }
    }
}
