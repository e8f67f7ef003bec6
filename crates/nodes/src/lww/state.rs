//! The clock and the store.
//!
//! Lamport's rules (1978): a node increments its clock before each write of its own, and sets it to `max(clock, ts) +
//! 1` on receiving one. Of two writes to a key the one with the greater `(ts, origin)` wins.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{SystemTime, UNIX_EPOCH};

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use super::bug::Bug;
use crate::kept::Logged;
use crate::rare::Rarely;

/// The largest timestamp accepted from others: larger JSON numbers are not exact in every language.
pub const MAX_TS: u64 = 1 << 53;

/// A write, as sent to peers and stored in the log.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Write {
    pub key: String,
    /// Any JSON.
    pub value: Json,
    /// Its Lamport timestamp.
    pub ts: u64,
    /// The node that received it from a client.
    pub origin: String,
}

impl Write {
    /// The order of writes to a key: by timestamp, then by origin.
    pub fn version(&self) -> (u64, &str) {
        (self.ts, &self.origin)
    }
}

/// The entry of a key.
#[derive(Clone, Debug)]
pub struct Entry {
    /// The newest write.
    pub write: Arc<Write>,
    /// The number of its change: it may be returned once that is on disk.
    pub seq: u64,
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Record {
    /// The clock at the time of the record.
    pub clock: u64,
    /// The applied writes, in order.
    pub writes: Vec<Arc<Write>>,
}

/// The clock, the store, and pending writes for the log and the peers.
#[derive(Debug, Default)]
pub struct State {
    id: String,
    bug: Option<Bug>,
    rarely: Rarely,
    owes_old_answer: bool,
    clock_skew_ms: i64,
    clock: u64,
    store: BTreeMap<String, Entry>,
    /// The replaced entries, for [`Bug::OldAnswers`].
    replaced: BTreeMap<String, Entry>,
    seq: u64,
    pending: Option<Vec<Arc<Write>>>,
    outgoing: VecDeque<(u64, Arc<Write>)>,
}

impl State {
    /// Restores the state from the log's `records`.
    pub fn recover(id: &str, bug: Option<Bug>, clock_skew_ms: i64, records: Vec<Record>) -> Self {
        let clock = records.last().map_or(0, |record| record.clock);
        let clock = if bug == Some(Bug::ClockReset) { 0 } else { clock };
        let mut state = State { id: id.to_owned(), bug, clock_skew_ms, clock, ..State::default() };
        for write in records.into_iter().flat_map(|record| record.writes) {
            state.insert(write);
        }
        state
    }

    pub fn rarely_has(&self, bug: Bug) -> bool {
        self.bug == Some(bug) && self.rarely.is_due()
    }

    /// Whether this read gets an old answer. A missing key has none, so the bug then waits for the next read.
    pub fn answers_old(&mut self, key: &str) -> bool {
        self.owes_old_answer |= self.rarely_has(Bug::OldAnswers);
        self.owes_old_answer && self.get(key).is_some() && std::mem::take(&mut self.owes_old_answer)
    }

    pub fn clock(&self) -> u64 {
        self.clock
    }

    /// Moves the clock to at least `clock`.
    pub fn advance(&mut self, clock: u64) {
        self.clock = self.clock.max(clock);
    }

    /// Increments the clock for a write of this node, and returns its timestamp.
    pub fn tick(&mut self) -> u64 {
        match self.bug {
            Some(Bug::NoTick) => {}
            Some(Bug::WallClock) => self.clock = wall_clock_ms(self.clock_skew_ms),
            _ => self.clock += 1,
        }
        self.clock
    }

    /// Updates the clock for a timestamp received from a peer.
    fn witness(&mut self, ts: u64) {
        match self.bug {
            Some(Bug::NoReceiveRule | Bug::NoTick | Bug::WallClock) => {}
            _ => self.clock = self.clock.max(ts) + 1,
        }
    }

    pub fn get(&self, key: &str) -> Option<&Entry> {
        self.store.get(key)
    }

    pub fn before(&self, key: &str) -> Option<&Entry> {
        self.replaced.get(key)
    }

    /// All entries, by key.
    pub fn entries(&self) -> &BTreeMap<String, Entry> {
        &self.store
    }

    /// Adds a write of this node, which will be replicated. Returns whether it won.
    pub fn accept(&mut self, write: Write) -> bool {
        let write = Arc::new(write);
        let wins = self.wins(&write);
        self.record(wins.then(|| Arc::clone(&write)));
        if wins {
            self.insert(Arc::clone(&write));
        }
        if !self.rarely_has(Bug::SendsNotAll) {
            self.outgoing.push_back((self.seq, write));
        }
        wins
    }

    /// Adds a write from a peer. Returns whether it won.
    pub fn receive(&mut self, write: Write) -> bool {
        self.witness(write.ts);
        let write = Arc::new(write);
        let wins = self.bug == Some(Bug::LastArrivalWins) || self.wins(&write);
        self.record(wins.then(|| Arc::clone(&write)));
        if wins {
            self.insert(Arc::clone(&write));
        }
        if wins && self.bug == Some(Bug::RelabelsOrigin) {
            let forwarded = Write { origin: self.id.clone(), ..Write::clone(&write) };
            self.outgoing.push_back((self.seq, Arc::new(forwarded)));
        }
        wins
    }

    /// Logs the clock without a write, so that it does not decrease after a crash.
    pub fn record_clock(&mut self) {
        self.record(None);
    }

    /// Whether anti-entropy must send `ours` to a node that has `theirs`.
    pub fn surpasses(&self, ours: &Write, theirs: Option<&Write>) -> bool {
        match theirs {
            None => true,
            // This bug does not compare timestamps, so it only adds missing keys.
            Some(_) if self.bug == Some(Bug::LastArrivalWins) => false,
            Some(theirs) => self.beats(ours, theirs),
        }
    }

    /// Takes the writes for the peers that are on disk.
    pub fn take_outgoing(&mut self, durable: u64) -> Vec<Arc<Write>> {
        let count = self.outgoing.partition_point(|(seq, _)| *seq <= durable);
        self.outgoing.drain(..count).map(|(_, write)| write).collect()
    }

    fn wins(&self, write: &Write) -> bool {
        self.store.get(&write.key).is_none_or(|entry| self.beats(write, &entry.write))
    }

    fn beats(&self, challenger: &Write, holder: &Write) -> bool {
        if self.bug == Some(Bug::NoTieBreak) {
            return challenger.ts > holder.ts;
        }
        challenger.version() > holder.version()
    }

    fn record(&mut self, write: Option<Arc<Write>>) {
        self.seq += 1;
        self.pending.get_or_insert_default().extend(write);
    }

    fn insert(&mut self, write: Arc<Write>) {
        if self.bug == Some(Bug::KeyCollision) {
            self.store.insert(slot_mate(&write.key), Entry { write: Arc::clone(&write), seq: self.seq });
        }
        let key = write.key.clone();
        let before = self.store.insert(key.clone(), Entry { write, seq: self.seq });
        if let (Some(before), Some(Bug::OldAnswers)) = (before, self.bug) {
            self.replaced.insert(key, before);
        }
    }
}

impl Logged for State {
    type Record = Record;

    fn seq(&self) -> u64 {
        self.seq
    }

    fn take_pending(&mut self) -> Option<Record> {
        self.pending.take().map(|writes| Record { clock: self.clock, writes })
    }

    fn whole(&self) -> Record {
        let writes = self.store.values().map(|entry| Arc::clone(&entry.write)).collect();
        Record { clock: self.clock, writes }
    }
}

/// The key that collides with `key` in a table that ignores the lowest bit of the last character: k2 and k3.
fn slot_mate(key: &str) -> String {
    let mut chars: Vec<char> = key.chars().collect();
    if let Some(last) = chars.last_mut() {
        *last = char::from_u32(u32::from(*last) ^ 1).unwrap_or(*last);
    }
    chars.into_iter().collect()
}

fn wall_clock_ms(skew_ms: i64) -> u64 {
    let now_ms = SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, |since| since.as_millis());
    u64::try_from(now_ms).unwrap_or(MAX_TS).saturating_add_signed(skew_ms).min(MAX_TS)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn state(bug: Option<Bug>) -> State {
        State::recover("B", bug, 0, Vec::new())
    }

    fn write(key: &str, value: i64, ts: u64, origin: &str) -> Write {
        Write { key: key.into(), value: json!(value), ts, origin: origin.into() }
    }

    fn put(state: &mut State, key: &str, value: i64) -> u64 {
        let ts = state.tick();
        state.accept(write(key, value, ts, "B"));
        ts
    }

    fn value(state: &State, key: &str) -> Json {
        state.get(key).map_or(Json::Null, |entry| entry.write.value.clone())
    }

    #[test]
    fn the_clock_follows_lamport() {
        let mut node = state(None);
        assert_eq!(put(&mut node, "k1", 1), 1);
        node.receive(write("k2", 2, 7, "A"));
        assert_eq!(node.clock(), 8);
        assert_eq!(put(&mut node, "k1", 3), 9);
        // Receiving a losing write also advances the clock.
        assert!(!node.receive(write("k1", 0, 2, "C")));
        assert_eq!(node.clock(), 10);
    }

    #[test]
    fn the_greater_timestamp_then_the_greater_origin_wins() {
        let mut node = state(None);
        assert!(node.receive(write("k", 1, 5, "B")));
        assert!(!node.receive(write("k", 2, 4, "C")), "older");
        assert!(!node.receive(write("k", 3, 5, "A")), "lower origin");
        assert!(!node.receive(write("k", 1, 5, "B")), "the same again");
        assert!(node.receive(write("k", 4, 5, "C")), "higher origin");
        assert!(node.receive(write("k", 5, 6, "A")), "newer");
        assert_eq!(value(&node, "k"), json!(5));
    }

    #[test]
    fn pending_writes_are_taken_once_and_in_order() {
        let mut node = state(None);
        put(&mut node, "k1", 1);
        put(&mut node, "k2", 2);
        assert!(!node.receive(write("k1", 0, 0, "A")));
        let pending = node.take_pending().unwrap();
        assert_eq!((pending.clock, pending.writes.len(), node.seq()), (3, 2, 3));
        assert!(node.take_pending().is_none());
        assert_eq!(node.take_outgoing(1).len(), 1);
        assert_eq!(node.take_outgoing(9).len(), 1, "received writes are not forwarded");
    }

    #[test]
    fn each_bug_has_its_effect() {
        let mut node = state(Some(Bug::NoTieBreak));
        node.receive(write("k", 1, 5, "A"));
        assert!(!node.receive(write("k", 2, 5, "C")));
        assert!(node.receive(write("k", 3, 6, "A")));

        let mut node = state(Some(Bug::LastArrivalWins));
        node.receive(write("k", 1, 5, "A"));
        assert!(node.receive(write("k", 2, 4, "A")));
        assert!(!node.surpasses(&write("k", 1, 9, "A"), Some(&write("k", 2, 4, "A"))));

        let mut node = state(Some(Bug::NoReceiveRule));
        node.receive(write("k", 1, 50, "A"));
        assert_eq!(put(&mut node, "k", 2), 1);
        assert_eq!(value(&node, "k"), json!(1), "the local write vanished");

        let mut node = state(Some(Bug::NoTick));
        assert_eq!((put(&mut node, "k", 1), put(&mut node, "k", 2)), (0, 0));

        let mut node = state(Some(Bug::KeyCollision));
        put(&mut node, "k3", 1);
        put(&mut node, "k2", 2);
        assert_eq!(value(&node, "k3"), json!(2));
        assert_eq!(value(&node, "k4"), json!(null));

        let mut node = state(Some(Bug::RelabelsOrigin));
        node.receive(write("k", 1, 5, "A"));
        assert_eq!(*node.take_outgoing(9)[0], write("k", 1, 5, "B"));
        assert_eq!(node.get("k").unwrap().write.origin, "A");

        let sent = |bug| {
            let mut node = state(bug);
            for value in 0..2000 {
                put(&mut node, "k", value);
            }
            node.take_outgoing(u64::MAX).len()
        };
        assert_eq!(sent(None), 2000);
        assert_eq!(sent(Some(Bug::SendsNotAll)), 1980);

        let mut node = state(Some(Bug::OldAnswers));
        put(&mut node, "k", 1);
        assert!(node.before("k").is_none());
        put(&mut node, "k", 2);
        assert_eq!(node.before("k").unwrap().write.value, json!(1));
        let old = (1..=250).filter(|read| node.answers_old(if read % 2 == 0 { "missing" } else { "k" }));
        assert_eq!(Vec::from_iter(old), [101, 201]);

        let record = Record { clock: 41, writes: vec![Arc::new(write("k", 1, 41, "B"))] };
        let node = State::recover("B", Some(Bug::ClockReset), 0, vec![record]);
        assert_eq!((node.clock(), value(&node, "k")), (0, json!(1)));

        let hour = 3_600_000;
        let mut node = State::recover("B", Some(Bug::WallClock), -hour, Vec::new());
        let late = put(&mut node, "k", 1);
        let mut node = State::recover("B", Some(Bug::WallClock), 0, Vec::new());
        node.receive(write("k", 2, MAX_TS, "A"));
        let now = put(&mut node, "k", 3);
        assert!(now - late >= hour as u64 && now < MAX_TS, "{late} {now}");
    }
}
