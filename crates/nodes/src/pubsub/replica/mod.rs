//! One replica of the log: Raft as a pure state machine. Its inputs are messages, the time, requests of clients and
//! the progress of the disk; its outputs are messages and answers. So tests can simulate whole clusters with any
//! schedule.
//!
//! Raft is Ongaro and Ousterhout's, "In Search of an Understandable Consensus Algorithm" (2014); sections and figures below are
//! that paper's. Pre-vote, stickiness to a leader and read index are of Ongaro's dissertation (2014; 9.6, 4.2.3, 6.4).

mod append;
mod clients;
mod disk;
mod election;
mod entries;
mod install;
#[cfg(test)]
mod tests;
mod underway;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use self::entries::Entries;
use self::underway::{Asker, Confirming, Dirty, Incoming, Progress, Proposed};
use super::bug::Bug;
use super::entry::{Entry, Now, Stamp};
use super::rpc::{Outcome, Rpc};
use super::topics::Topics;

/// The interval of heartbeats, in ms.
pub const HEARTBEAT_MS: u64 = 60;
/// A follower without messages of a leader for this time, plus up to [`ELECTION_SPREAD_MS`] at random, starts an
/// election. Six heartbeats, so that leaders are not deposed on an overloaded machine.
pub const ELECTION_MIN_MS: u64 = 400;
/// See [`ELECTION_MIN_MS`].
pub const ELECTION_SPREAD_MS: u64 = 400;
/// A leader without answers of a majority for this time steps down. Safety does not depend on it; it is for clients
/// of an isolated leader, and for followers that receive its messages but cannot answer.
pub const LEASE_MS: u64 = 1000;

/// The most messages that wait for the disk. If it hangs, the oldest are dropped, as messages may be lost.
const MAX_OUTBOX: usize = 10_000;

/// The settings of a replica.
#[derive(Clone, Debug, Default)]
pub struct Setup {
    /// All nodes' names, sorted.
    pub members: Vec<String>,
    /// The index of this node.
    pub me: usize,
    /// Its bug, if any.
    pub bug: Option<Bug>,
    /// The number of applied entries to keep for followers that are behind. They are discarded when there are twice
    /// as many.
    pub keep_entries: usize,
    /// The seed for random election timeouts.
    pub seed: u64,
}

#[derive(Debug, Default)]
enum Role {
    #[default]
    Follower,
    Candidate {
        /// Whether this is a pre-vote.
        pre: bool,
        votes: Vec<bool>,
    },
    Leader(Leading),
}

/// The state of a leader in its term.
#[derive(Debug)]
struct Leading {
    /// By member; that of this node is not used.
    peers: Vec<Progress>,
    /// The number of broadcasts so far.
    round: u64,
    last_beat_ms: u64,
    /// Reads that wait for a majority to confirm a round.
    reads: Vec<Confirming>,
    /// The ids of messages that it accepted, for [`Bug::DedupLocal`].
    taken: std::collections::HashSet<String>,
}

/// The answer to a request of a client of this node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The outcome of a published message.
    Publish {
        outcome: Outcome,
        /// Whether it was forwarded to the leader.
        redirected: bool,
    },
    /// The answer to a strong read.
    Read {
        /// Whether all messages acknowledged before the request are applied here; false if the leader did not answer.
        confirmed: bool,
    },
}

/// The outputs of a step.
#[derive(Debug, Default)]
pub struct Outputs {
    /// Messages with their receivers.
    pub send: Vec<(usize, Rpc)>,
    /// Answers with the numbers of their requests.
    pub answers: Vec<(u64, Answer)>,
    /// Lines for the node's log.
    pub notes: Vec<String>,
}

#[derive(Debug, Default)]
pub struct Replica {
    setup: Setup,
    now: Now,
    random: u64,

    // --- On disk (figure 2: persistent state) ---
    term: u64,
    vote: Option<String>,
    log: Entries,
    dirty: Dirty,
    /// The number of the last change, and that of the last change of term or vote.
    seq: u64,
    promised_seq: u64,
    durable_seq: u64,
    /// The last entry on disk, and pending ones: (change, last entry at that time).
    durable: u64,
    unsynced: VecDeque<(u64, u64)>,

    // --- Volatile ---
    role: Role,
    leader: Option<usize>,
    /// The time of the last message of a leader.
    heard_ms: Option<u64>,
    election_ms: u64,
    commit: u64,
    applied: u64,
    topics: Topics,
    /// The greatest timestamp in the log.
    stamp: Stamp,
    incoming: Option<Incoming>,
    /// By entry the request for which it was appended.
    proposed: BTreeMap<u64, Proposed>,
    /// Reads of this node's clients that wait until an entry is applied: (entry, request).
    reads: Vec<(u64, u64)>,
    /// Messages, each with the change that must be on disk before it is sent.
    outbox: VecDeque<(u64, usize, Rpc)>,
    answers: Vec<(u64, Answer)>,
    notes: Vec<String>,
}

impl Replica {
    // --- Status ---

    /// The state after applying the log.
    pub fn topics(&self) -> &Topics {
        &self.topics
    }

    pub fn term(&self) -> u64 {
        self.term
    }

    /// `leader`, `candidate` or `follower`.
    pub fn role(&self) -> &'static str {
        match self.role {
            Role::Follower => "follower",
            Role::Candidate { .. } => "candidate",
            Role::Leader(_) => "leader",
        }
    }

    /// The leader's name, if known.
    pub fn leader(&self) -> Option<&str> {
        self.leader.and_then(|leader| self.setup.members.get(leader)).map(String::as_str)
    }

    /// The last entry that is known to be committed.
    pub fn commit(&self) -> u64 {
        self.commit
    }

    /// The last entry that is applied.
    pub fn applied(&self) -> u64 {
        self.applied
    }

    /// The last entry.
    pub fn last(&self) -> u64 {
        self.log.last()
    }

    fn has(&self, bug: Bug) -> bool {
        self.setup.bug == Some(bug)
    }

    fn name(&self) -> &str {
        self.setup.members.get(self.setup.me).map_or("", String::as_str)
    }

    fn others(&self) -> impl Iterator<Item = usize> + use<> {
        let me = self.setup.me;
        (0..self.setup.members.len()).filter(move |member| *member != me)
    }

    fn majority(&self) -> usize {
        self.setup.members.len() / 2 + 1
    }

    // --- Inputs ---

    /// Handles timeouts.
    pub fn tick(&mut self, now: Now) {
        self.now = now;
        if matches!(self.role, Role::Leader(_)) {
            self.tick_leader();
        } else if now.awake_ms >= self.election_ms {
            self.campaign();
        }
    }

    /// Handles a message of the member `from`.
    pub fn step(&mut self, from: usize, rpc: Rpc, now: Now) {
        self.now = now;
        match rpc {
            Rpc::Vote { term, pre, last_index, last_term } => {
                self.on_vote(from, term, pre, (last_term, last_index))
            }
            Rpc::Voted { term, pre, granted } => self.on_voted(from, term, pre, granted),
            Rpc::Append { term, round, prev_index, prev_term, entries, commit } => {
                if self.hear(from, term, round) {
                    self.on_append(from, round, (prev_index, prev_term), entries, commit);
                }
            }
            Rpc::Appended { term, round, ok, index } => {
                if self.heard_back(from, term, round) {
                    self.on_appended(from, ok, index);
                }
            }
            Rpc::Install { term, round, index, last_term, offset, total, piece } => {
                if self.hear(from, term, round) {
                    let have = self.on_install((index, last_term), offset, total, &piece);
                    self.send(from, Rpc::Installed { term: self.term, round, index, have });
                }
            }
            Rpc::Installed { term, round, index, have } => {
                if self.heard_back(from, term, round) {
                    self.on_installed(from, index, have);
                }
            }
            Rpc::Forward { ticket, topic, id, text } => {
                self.publish_for(Asker::Peer(from, ticket), topic, id, text)
            }
            Rpc::Forwarded { ticket, outcome } => {
                self.answers.push((ticket, Answer::Publish { outcome, redirected: true }));
            }
            Rpc::ReadIndex { ticket } => self.read_for(Asker::Peer(from, ticket)),
            Rpc::ReadAt { ticket, index } => self.on_read_at(ticket, index),
        }
    }

    /// Takes the outputs that may be sent now.
    pub fn take_outputs(&mut self) -> Outputs {
        let mut outputs = Outputs {
            send: Vec::new(),
            answers: std::mem::take(&mut self.answers),
            notes: std::mem::take(&mut self.notes),
        };
        let durable = self.durable_seq;
        for (after, to, rpc) in std::mem::take(&mut self.outbox) {
            if after <= durable {
                outputs.send.push((to, rpc));
            } else {
                self.outbox.push_back((after, to, rpc));
            }
        }
        outputs
    }

    /// Queues a message until its data is on disk: terms and votes for every message, entries for those that confirm
    /// them.
    fn send(&mut self, to: usize, rpc: Rpc) {
        let after = match rpc {
            Rpc::Appended { ok: true, .. } | Rpc::Installed { .. } => self.seq,
            _ => self.promised_seq,
        };
        if self.outbox.len() >= MAX_OUTBOX {
            self.outbox.pop_front();
        }
        self.outbox.push_back((after, to, rpc));
    }

    /// A uniform number below `bound` (xorshift64*, Vigna 2016).
    fn draw(&mut self, bound: u64) -> u64 {
        self.random ^= self.random >> 12;
        self.random ^= self.random << 25;
        self.random ^= self.random >> 27;
        (self.random.wrapping_mul(0x2545_f491_4f6c_dd1d) >> 33) % bound.max(1)
    }

    // --- The log and its state ---

    fn push(&mut self, entry: Entry) {
        if let Some(post) = &entry.post
            && post.stamp.key() > self.stamp.key()
        {
            self.stamp = post.stamp;
        }
        self.log.push(entry);
    }

    /// Commits and applies all entries up to `index`.
    fn commit_to(&mut self, index: u64) {
        self.commit = self.commit.max(index.min(self.log.last()));
        let mut batch: Vec<(u64, Entry)> = Vec::new();
        for index in self.applied + 1..=self.commit {
            let Some(entry) = self.log.get(index) else { break };
            batch.push((index, entry.clone()));
        }
        for (index, entry) in batch {
            self.apply(index, &entry);
            self.applied += 1;
        }
        let ready = self.reads.extract_if(.., |(at, _)| *at <= self.applied);
        self.answers.extend(ready.map(|(_, ticket)| (ticket, Answer::Read { confirmed: true })));
        self.compact();
    }

    fn apply(&mut self, index: u64, entry: &Entry) {
        let mut outcome = Outcome::Duplicate;
        if let Some(post) = &entry.post {
            let age_ms = self.now.corrected_ms.saturating_sub(post.stamp.corrected_ts);
            let swap = self.has(Bug::ReordersTopic) && self.draw(4) == 0;
            if self.topics.apply(index, post, age_ms > 300, swap) {
                outcome = Outcome::Published;
            }
        }
        if let Some(proposed) = self.proposed.remove(&index) {
            // An entry of another leader has replaced this one, which can never be committed now.
            let outcome = if proposed.term == entry.term { outcome } else { Outcome::Replaced };
            self.answer(proposed.asker, outcome);
        }
    }

    /// Discards old entries that followers probably do not need, but only those that are on disk.
    fn compact(&mut self) {
        if self.log.len() > self.setup.keep_entries.saturating_mul(2) {
            let on_disk = self.dirty.log_from.map_or(u64::MAX, |from| from - 1);
            let base = self.applied.min(on_disk).saturating_sub(self.setup.keep_entries as u64);
            self.log.compact(base);
        }
    }

    /// HISTORY: at most `count` messages of a topic, the first from `from` on, or the last.
    pub fn history(&self, topic: &str, from: Option<u64>, count: usize) -> Vec<super::topics::Placed> {
        if !self.has(Bug::DirtyHistory) || matches!(self.role, Role::Leader(_)) {
            return self.topics.history(topic, from, count);
        }
        let mut all = self.topics.history(topic, Some(0), usize::MAX);
        for index in self.applied + 1..=self.log.last() {
            if let Some(post) = self.log.get(index).and_then(|entry| entry.post.as_ref())
                && post.topic == topic
                && !self.topics.knows(&post.id)
                && !all.iter().any(|(_, placed)| placed.id == post.id)
            {
                all.push((all.len() as u64, Arc::clone(post)));
            }
        }
        let first =
            from.map_or(all.len().saturating_sub(count), |from| usize::try_from(from).unwrap_or(all.len()));
        all.into_iter().skip(first).take(count).collect()
    }
}
