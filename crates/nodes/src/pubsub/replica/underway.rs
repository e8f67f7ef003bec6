//! What a replica remembers of unfinished work: snapshots, replication, writes to disk and requests of clients.

use std::sync::Arc;

/// The transfer of a state to a follower.
#[derive(Clone, Debug)]
pub struct Outgoing {
    pub(super) index: u64,
    pub(super) last_term: u64,
    pub(super) text: Arc<str>,
    /// The number of received bytes,
    pub(super) have: usize,
    /// and the time of the last transmission.
    pub(super) since_ms: u64,
    /// Whether a part was sent and not answered.
    pub(super) sent: bool,
}

/// A partially received state.
#[derive(Debug)]
pub struct Incoming {
    /// The index and term of its last entry.
    pub(super) last: (u64, u64),
    pub(super) total: usize,
    pub(super) text: String,
}

/// The leader's knowledge of a follower.
#[derive(Clone, Debug)]
pub struct Progress {
    /// The next entry to send.
    pub next: u64,
    /// The index up to which its log is equal and on its disk.
    pub matched: u64,
    /// Whether the leader still searches for the point where the logs differ; then no entries are sent.
    pub probing: bool,
    /// The last broadcast it answered,
    pub round: u64,
    /// and the time of the answer.
    pub heard_ms: u64,
    /// The state that is being sent.
    pub install: Option<Outgoing>,
}

impl Progress {
    pub fn new(next: u64, now_ms: u64) -> Self {
        Progress { next, matched: 0, probing: true, round: 0, heard_ms: now_ms, install: None }
    }

    /// Whether it has yet to confirm entries. What is published meanwhile goes with the next message.
    pub(super) fn is_busy(&self) -> bool {
        self.next > self.matched + 1
    }
}

/// Changes that are not in the file yet.
#[derive(Debug, Default)]
pub struct Dirty {
    /// Whether the term or the vote has changed.
    pub(super) promise: bool,
    /// Whether the state was replaced by that of another node.
    pub(super) snapshot: bool,
    /// The first changed entry.
    pub log_from: Option<u64>,
    /// The time of the first change, in ms awake.
    pub(super) since_ms: u64,
    /// Whether the node is stopping. Then delayed entries are written too, like the kernel's page cache.
    pub(super) stopping: bool,
}

/// The requesting client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Asker {
    /// A client of this node, by the number of its request.
    Client(u64),
    /// Another node, for one of its clients.
    Peer(usize, u64),
}

/// The request for which an entry was appended.
#[derive(Debug)]
pub struct Proposed {
    /// The term it was appended in.
    pub term: u64,
    /// The message's id.
    pub id: String,
    /// The requesting client.
    pub asker: Asker,
}

/// A read that waits for a majority.
#[derive(Debug)]
pub struct Confirming {
    /// The broadcast that a majority must answer.
    pub(super) round: u64,
    /// The requesting client.
    pub asker: Asker,
}
