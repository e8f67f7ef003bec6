//! What a transaction sees and when it is aborted, at each level. Time and the committed values are arguments.
//!
//! Writes are kept back until the commit, which applies them to the newest values in one step. So all keys have their writes in
//! the order of the commits. A level is then defined by what reads see, and by which keys must not have changed meanwhile
//! (Kung and Robinson, "On Optimistic Methods for Concurrency Control", 1981).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use clap::ValueEnum;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;
use tokio::time::Instant;

use crate::quorum::bug::Bug;
use crate::quorum::message::{Item, Version};

/// How long an acknowledged state serves transactions that only read, at the levels that allow it.
const CACHED_FOR: Duration = Duration::from_millis(100);

/// The isolation level of transactions, from the weakest to the strongest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Isolation {
    /// A read sees the writes of open transactions, which may yet be aborted
    ReadUncommitted,
    /// A read sees the newest committed value
    ReadCommitted,
    /// All reads see the state in which the transaction began
    ReadAtomic,
    /// The same, and it is aborted if a key that it writes has changed since then
    SnapshotIsolation,
    /// The same as serializable, as there are no predicates
    RepeatableRead,
    /// It is also aborted if a key that it reads has changed. One that only reads may see a state that is 100 ms old
    Serializable,
    /// The same, but never an older state than its session has seen
    StrongSessionSerializable,
    /// The same, but never an old state
    StrictSerializable,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Action {
    #[serde(rename = "append")]
    Append,
    #[serde(rename = "w")]
    Write,
    #[serde(rename = "r")]
    Read,
}

/// What is done, to which key, and the value that is written or was read.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Step(pub Action, pub String, pub Json);

/// What the transactions of one node share.
#[derive(Debug)]
pub struct Shared {
    pub level: Isolation,
    bug: Option<Bug>,
    /// Under read uncommitted: the keys that open transactions have written, with the values that they will commit. An entry is
    /// a lock too. Otherwise a read could show two appends in another order than their commits give them.
    dirty: Mutex<BTreeMap<String, Json>>,
    /// An acknowledged state, and until when it may be read.
    cached: Mutex<Option<(Instant, Arc<Item>)>>,
}

impl Shared {
    pub fn new(level: Isolation, bug: Option<Bug>) -> Self {
        Self { level, bug, dirty: Mutex::default(), cached: Mutex::default() }
    }

    pub fn begin(&self) -> Transaction<'_> {
        Transaction { shared: self, done: Vec::new(), checked: Vec::new() }
    }

    /// Notes that `state` is acknowledged: every later commit builds on it.
    pub fn acknowledged(&self, state: &Arc<Item>, now: Instant) {
        let mut cached = self.cached.lock();
        if cached.as_ref().is_none_or(|(until, _)| *until <= now) {
            *cached = Some((now + CACHED_FOR, Arc::clone(state)));
        }
    }

    /// An old state that may answer a transaction of reads, whose session has `seen` that version. The transaction then has
    /// its place in the serial order right after that state.
    pub fn old_state(&self, seen: Version, now: Instant) -> Option<Arc<Item>> {
        let (until, state) = self.cached.lock().clone()?;
        let may_be_old = match self.level {
            Isolation::RepeatableRead | Isolation::Serializable => true,
            Isolation::StrongSessionSerializable => state.version >= seen,
            _ => false,
        };
        (may_be_old && now < until).then_some(state)
    }
}

/// An open transaction. Dropping it releases its locks.
#[derive(Debug)]
pub struct Transaction<'s> {
    shared: &'s Shared,
    /// The steps so far, with what was read.
    done: Vec<Step>,
    /// Keys, with the committed values that they must still have at the commit.
    checked: Vec<(String, Json)>,
}

impl Transaction<'_> {
    /// Whether its steps see the state in which it began, and not the newest one.
    pub fn has_snapshot(&self) -> bool {
        self.shared.level >= Isolation::ReadAtomic
    }

    /// Performs `step`. `committed` looks up the value of its key.
    ///
    /// # Errors
    /// Why the transaction is aborted.
    pub fn perform(&mut self, step: &Step, committed: impl FnOnce() -> Json) -> Result<(), &'static str> {
        let (Step(action, key, _), shared) = (step, self.shared);
        let has_written = self.written().any(|own| own == key);
        // Under this lock, so that the last holder of the key has committed before the key is looked up.
        let mut dirty = shared.dirty.lock();
        let committed = committed();
        let is_checked = if *action == Action::Read {
            let own = self.with_own(key, committed.clone());
            self.done.push(Step(Action::Read, key.clone(), dirty.get(key).cloned().unwrap_or(own)));
            // At every level, an append must stay at the place in its list where its own transaction has seen it.
            has_written
                || shared.level >= Isolation::RepeatableRead && shared.bug != Some(Bug::SkipsReadCheck)
        } else {
            if dirty.contains_key(key) && !has_written {
                return Err("aborted: an open transaction has written one of its keys");
            }
            self.done.push(step.clone());
            if shared.level == Isolation::ReadUncommitted {
                dirty.insert(key.clone(), self.with_own(key, committed.clone()));
            }
            shared.level >= Isolation::SnapshotIsolation
        };
        if is_checked {
            self.checked.push((key.clone(), committed));
        }
        Ok(())
    }

    /// Whether it must be aborted, given the `newest` committed values. One that only reads never is: with a snapshot, it has its
    /// place in the serial order where it began.
    pub fn has_conflict(&self, newest: impl Fn(&str) -> Json) -> bool {
        self.written().next().is_some() && self.checked.iter().any(|(key, value)| newest(key) != *value)
    }

    /// The values that its commit gives to keys, given the `newest` committed ones.
    pub fn changes(&self, newest: impl Fn(&str) -> Json) -> Vec<(String, Json)> {
        self.written().map(|key| (key.clone(), self.with_own(key, newest(key)))).collect()
    }

    /// Its steps, with what was read.
    pub fn output(&self) -> Vec<Step> {
        self.done.clone()
    }

    fn written(&self) -> impl Iterator<Item = &String> {
        self.done.iter().filter(|step| step.0 != Action::Read).map(|step| &step.1)
    }

    /// `value` of `key` after the writes of this transaction. An append to anything else than a list begins one.
    fn with_own(&self, key: &str, mut value: Json) -> Json {
        for Step(action, _, given) in self.done.iter().filter(|step| step.1 == key) {
            match (action, &mut value) {
                (Action::Append, Json::Array(list)) => list.push(given.clone()),
                (Action::Append, other) => *other = Json::Array(vec![given.clone()]),
                (Action::Write, other) => *other = given.clone(),
                (Action::Read, _) => {}
            }
        }
        value
    }
}

impl Drop for Transaction<'_> {
    fn drop(&mut self) {
        let mut dirty = self.shared.dirty.lock();
        for key in self.written() {
            dirty.remove(key);
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::Isolation::*;
    use super::*;

    /// Performs `schedule`, in which `1rx` and `1ax` are a read of x and an append to it by transaction 1, and `1c` and `1-`
    /// are its commit and its abort. Each appends its own number. Returns what the committed ones have read, in order.
    fn reads(level: Isolation, schedule: &str) -> String {
        type Values = BTreeMap<String, Json>;
        let get = |values: &Values, key: &str| values.get(key).cloned().unwrap_or_default();
        let shared = Shared::new(level, None);
        let (mut newest, mut told) = (Values::new(), Vec::new());
        let mut open: BTreeMap<&str, Option<(Transaction<'_>, Values)>> = BTreeMap::new();
        for event in schedule.split(' ') {
            let (number, what, key) = (&event[..1], &event[1..2], &event[2..]);
            let slot = open.entry(number).or_insert_with(|| Some((shared.begin(), newest.clone())));
            let Some((mut transaction, snapshot)) = slot.take() else { continue };
            if what == "r" || what == "a" {
                let action = if what == "r" { Action::Read } else { Action::Append };
                let step = Step(action, key.to_owned(), json!(number.parse::<u8>().unwrap()));
                let seen = get(if transaction.has_snapshot() { &snapshot } else { &newest }, key);
                if transaction.perform(&step, || seen).is_ok() {
                    *slot = Some((transaction, snapshot));
                }
            } else if what == "c" && !transaction.has_conflict(|key| get(&newest, key)) {
                let changes = transaction.changes(|key| get(&newest, key));
                newest.extend(changes);
                let own = transaction.output().into_iter().filter(|step| step.0 == Action::Read);
                told.push(format!("{number}:{}", own.map(|step| step.2.to_string()).collect::<String>()));
            }
        }
        told.join(" ")
    }

    /// `schedule` gives `anomaly` at the levels up to `strongest`, and at no other.
    #[track_caller]
    fn is_shown_up_to(strongest: Isolation, schedule: &str, anomaly: &str) {
        for level in Isolation::value_variants() {
            let told = reads(*level, schedule);
            assert_eq!(told == anomaly, *level <= strongest, "{level:?}: {told}");
        }
    }

    #[test]
    fn only_read_uncommitted_shows_what_is_not_committed() {
        is_shown_up_to(ReadUncommitted, "1ax 2rx 1- 2c", "2:[1]");
        is_shown_up_to(ReadUncommitted, "1ax 2rx 1ax 1c 2c", "1: 2:[1]");
        is_shown_up_to(ReadUncommitted, "1ax 2ay 1ry 2rx 1c 2c", "1:[2] 2:[1]");
    }

    #[test]
    fn a_snapshot_has_all_of_a_transaction_or_nothing() {
        is_shown_up_to(ReadCommitted, "1rx 2ax 2ay 2c 1ry 1c", "2: 1:null[2]");
        is_shown_up_to(ReadCommitted, "1rx 2ax 2c 1rx 1c", "2: 1:null[2]");
    }

    #[test]
    fn snapshot_isolation_loses_no_update() {
        is_shown_up_to(ReadAtomic, "1rx 2rx 1ax 1c 2ax 2c", "1:null 2:null");
    }

    #[test]
    fn checked_reads_prevent_write_skew() {
        is_shown_up_to(SnapshotIsolation, "1rx 2ry 1ay 2ax 1c 2c", "1:null 2:null");
    }

    #[test]
    fn an_append_stays_where_its_transaction_has_seen_it() {
        for level in Isolation::value_variants() {
            let told = reads(*level, "1ax 1rx 2ax 2c 1c 3rx 3c");
            assert!(["2: 3:[2]", "1:[1] 3:[1]"].contains(&told.as_str()), "{level:?}: {told}");
        }
    }

    #[test]
    fn an_old_state_is_read_only_where_the_level_allows_it() {
        let state =
            Arc::new(Item { key: String::new(), value: Json::Null, deleted: false, version: Version(5) });
        let now = Instant::now();
        let is_read = |level, seen, at| {
            let shared = Shared::new(level, None);
            shared.acknowledged(&state, now);
            shared.old_state(Version(seen), at).is_some()
        };
        assert!(is_read(Serializable, 6, now) && !is_read(Serializable, 0, now + CACHED_FOR));
        assert!(is_read(StrongSessionSerializable, 5, now) && !is_read(StrongSessionSerializable, 6, now));
        assert!(!is_read(StrictSerializable, 0, now));
    }
}
