//! Persistence and recovery of a replica.

use serde::{Deserialize, Serialize};

use super::entries::Entries;
use super::{Replica, Setup};
use crate::kept::Logged;
use crate::pubsub::bug::Bug;
use crate::pubsub::entry::{Entry, Now};
use crate::pubsub::topics::{Snapshot, Topics};

/// The delay with which [`Bug::NoFsync`] writes entries, in ms.
const LATE_MS: u64 = 3000;

/// A record of a replica's log file.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Record {
    pub term: u64,
    /// The node that has this node's vote in that term.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub vote: Option<String>,
    /// A snapshot that replaces all earlier entries.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub snapshot: Option<Snapshot>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tail: Option<Tail>,
}

/// The end of a log, which replaces all entries from `from` on.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Tail {
    /// The index of the first entry.
    pub from: u64,
    pub entries: Vec<Entry>,
}

impl Replica {
    /// Restores a replica from the `records` of its file.
    pub fn recover(setup: Setup, records: Vec<Record>, now: Now) -> Self {
        let topics = Topics::new(setup.bug);
        let mut replica = Replica { random: setup.seed | 1, now, topics, setup, ..Replica::default() };
        for record in records {
            (replica.term, replica.vote) = (record.term, record.vote);
            if let Some(snapshot) = record.snapshot {
                replica.topics = Topics::restore(&snapshot, replica.setup.bug, None);
                replica.stamp = snapshot.stamp;
                replica.log = Entries::after(snapshot.index, snapshot.term);
                (replica.applied, replica.commit) = (snapshot.index, snapshot.index);
            }
            if let Some(tail) = record.tail {
                replica.log.truncate(tail.from.saturating_sub(1));
                tail.entries.into_iter().for_each(|entry| replica.push(entry));
            }
        }
        replica.durable = replica.log.last();
        if replica.has(Bug::VoteTwice) {
            (replica.term, replica.vote) = (replica.term.saturating_sub(1), None);
        }
        replica.rest();
        replica
    }

    /// Notes a change of the term or the vote.
    pub(super) fn promise(&mut self) {
        self.dirty.promise = true;
        self.seq += 1;
        self.promised_seq = self.seq;
    }

    /// Notes a change of the log from `from` on.
    pub(super) fn log_changed(&mut self, from: u64) {
        if self.dirty.log_from.is_none() {
            self.dirty.since_ms = self.now.awake_ms;
        }
        self.dirty.log_from = Some(self.dirty.log_from.map_or(from, |before| before.min(from)));
        let cut = from - 1;
        self.durable = self.durable.min(cut);
        self.unsynced.iter_mut().for_each(|(_, last)| *last = (*last).min(cut));
        if self.has(Bug::NoFsync) {
            self.durable = self.log.last();
            return;
        }
        self.seq += 1;
        self.unsynced.push_back((self.seq, self.log.last()));
    }

    /// Notes that the state and the log were replaced.
    pub(super) fn state_changed(&mut self) {
        self.unsynced.clear();
        self.log_changed(self.log.base() + 1);
        self.dirty.snapshot = true;
        // Even with the bug a new state is synced, as it replaces the file.
        self.seq += 1;
        self.unsynced.push_back((self.seq, self.log.last()));
    }

    /// Notes that all changes up to `seq` are on disk.
    pub fn on_disk(&mut self, seq: u64, now: Now) {
        self.now = now;
        self.durable_seq = self.durable_seq.max(seq);
        while let Some(&(change, last)) = self.unsynced.front()
            && change <= seq
        {
            self.durable = self.durable.max(last);
            self.unsynced.pop_front();
        }
        self.advance_commit();
    }

    /// Prepares for stopping the node.
    pub fn stop(&mut self) {
        self.dirty.stopping = true;
        // A change to wait for, even if the bug has not counted one.
        self.seq += u64::from(self.dirty.log_from.is_some());
    }
}

impl Logged for Replica {
    type Record = Record;

    fn seq(&self) -> u64 {
        self.seq
    }

    fn take_pending(&mut self) -> Option<Record> {
        let late = self.has(Bug::NoFsync) && !self.dirty.stopping && !self.dirty.snapshot;
        let due = !late || self.now.awake_ms >= self.dirty.since_ms + LATE_MS;
        let from = if due { self.dirty.log_from.take() } else { None };
        let promise = std::mem::take(&mut self.dirty.promise);
        if from.is_none() && !promise {
            return None;
        }
        if std::mem::take(&mut self.dirty.snapshot) {
            return Some(self.whole());
        }
        let tail = from.map(|from| Tail { from, entries: self.log.from(from) });
        Some(Record { term: self.term, vote: self.vote.clone(), snapshot: None, tail })
    }

    fn whole(&self) -> Record {
        let term = self.log.term(self.applied).unwrap_or(0);
        let from = self.applied + 1;
        Record {
            term: self.term,
            vote: self.vote.clone(),
            snapshot: Some(self.topics.snapshot(self.applied, term)),
            tail: Some(Tail { from, entries: self.log.from(from) }),
        }
    }
}
