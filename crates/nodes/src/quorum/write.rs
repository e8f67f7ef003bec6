//! Writes: stored by the leader, sent to all replicas at once, and acknowledged under two conditions:
//!
//! 1. W replicas have it on disk, including the leader.
//! 2. A majority has confirmed the leader's term after the write was stored there. Otherwise a leader that was
//!    deposed while it was paused could, with W = 1, acknowledge a write that is older than existing ones. If W is a
//!    majority, the replicas' answers show both. Otherwise heartbeats are used, which do not contain the value, so
//!    that W = 1 means one copy.
//!
//! After a timeout the outcome is unknown: the write stays on the replicas that have it, and may be replicated later.

use std::sync::Arc;
use std::time::Duration;

use serde_json::Value as Json;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

use super::bug::Bug;
use super::leader::confirm;
use super::message::{Done, Heartbeat, Item, Replicate, Version};
use super::node::{Node, Peer};
use super::state::Role;
use crate::random;
use crate::task;

/// The timeout of a write, after which its outcome is unknown.
pub const DEADLINE: Duration = Duration::from_millis(800);
/// The timeout of one attempt at one peer.
const ATTEMPT: Duration = Duration::from_millis(400);
/// The delay between attempts.
const PAUSE: Duration = Duration::from_millis(40);

/// The time between the two steps of [`Bug::RacyVersion`].
const RACE: Duration = Duration::from_millis(3);

/// The result of a write that a leader accepted.
#[derive(Clone, Copy, Debug)]
pub struct Written {
    /// Its version, whatever the outcome.
    pub version: Version,
    /// The term in which this node led.
    pub term: u64,
    /// The number of replicas that are known to hold it.
    pub acks: usize,
    /// Whether it is acknowledged; otherwise the outcome is unknown.
    pub achieved: bool,
}

/// Why a write was rejected, without any effect.
#[derive(Debug)]
pub enum NotBegun {
    /// This node is not the leader, or not ready yet.
    NotLeader,
    /// [`Bug::RefusesWithQuorum`]
    Refused,
}

/// The requests to the peers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Ask {
    Store,
    Confirm,
}

/// Writes `value`, or deletes the key if it is `None`.
///
/// # Errors
/// [`NotBegun`]: it certainly had no effect.
pub async fn write(node: &Arc<Node>, key: String, value: Option<Json>) -> Result<Written, NotBegun> {
    let deadline = Instant::now() + DEADLINE;
    wait_ready(node, deadline).await;
    if node.has(Bug::RefusesWithQuorum) && !node.change(|state, now| state.hears_all(now)) {
        let leads = node.follow().borrow().role == Role::Leader;
        return Err(if leads { NotBegun::Refused } else { NotBegun::NotLeader });
    }
    let early = node.has(Bug::AckThenReplicate);
    let dropped = node.rarely_has(Bug::DropsFew);
    if node.has(Bug::RacyVersion) {
        let last = node.change(|state, _| state.last_given);
        sleep(RACE).await;
        node.change(|state, _| state.last_given = state.last_given.min(last));
    }
    let begun = node.change(|state, now| {
        let version = state.next_version(now)?;
        let (deleted, value) = (value.is_none(), value.unwrap_or_default());
        let item = Arc::new(Item { key, value, deleted, version });
        let seq = if early || dropped { 0 } else { state.apply(&item) };
        Some((item, (state.term(), seq)))
    });
    let Some((item, place)) = begun else { return Err(NotBegun::NotLeader) };
    let version = item.version;
    if early || dropped {
        if early {
            replicate_later(node, item);
        }
        return Ok(Written { version, term: place.0, acks: node.write_quorum, achieved: true });
    }
    let mut written = gather(node, &item, place, deadline).await;
    if written.achieved {
        node.settle(&item.key, version);
    }
    if node.has(Bug::ClaimsQuorum) {
        written = Written { achieved: true, acks: written.acks.max(node.write_quorum), ..written };
    }
    Ok(written)
}

/// Waits while a new leader still fetches the data of a majority.
pub async fn wait_ready(node: &Node, deadline: Instant) {
    let mut standing = node.follow();
    // After the deadline, assigning a version fails.
    let _ = timeout_at(deadline, standing.wait_for(|now| now.ready || now.role != Role::Leader)).await;
}

/// `term`: this leader's; `seq`: the place of `item` in its log.
pub async fn gather(
    node: &Arc<Node>,
    item: &Arc<Item>,
    (term, seq): (u64, u64),
    deadline: Instant,
) -> Written {
    let version = item.version;
    let told = node.kept.lock().tells(item);
    let (sender, mut acks) = mpsc::unbounded_channel();
    for peer in &node.peers {
        let mut asks = Vec::new();
        if told {
            asks.push(Ask::Store);
        }
        if !told || node.write_quorum < node.majority() {
            asks.push(Ask::Confirm);
        }
        for ask in asks {
            // These tasks continue after the acknowledgement, for the other replicas.
            let (node, peer, item) = (Arc::clone(node), Arc::clone(peer), Arc::clone(item));
            let sender = sender.clone();
            task::spawn(async move {
                if persuade(&node, &peer, ask, (term, &item), deadline).await.is_some() {
                    // Fails if the write was decided already.
                    let _ = sender.send((peer.index, ask));
                }
            });
        }
    }
    drop(sender);

    let mut stored = vec![false; node.peers.len()];
    let mut confirmed = vec![false; node.peers.len()];
    let mut own = false;
    loop {
        let extra = usize::from(node.has(Bug::CountsItselfTwice));
        let mut holders = stored.iter().filter(|has| **has).count() + usize::from(own) + extra;
        let confirms = confirmed.iter().filter(|has| **has).count() + 1 + extra;
        if !told && confirms >= node.majority() && own {
            // The bug answers as if the tombstone had been replicated.
            holders = holders.max(node.write_quorum);
        }
        let wanted = if node.has(Bug::RefusesWithQuorum) { node.total() } else { node.write_quorum };
        if holders >= wanted && confirms >= node.majority() {
            // The leader's own confirmation comes last.
            let achieved = node.change(|state, _| state.leads_in(term));
            return Written { version, term, acks: holders, achieved };
        }
        let acks = tokio::select! {
            // Answers that have arrived count even if the deadline has passed while the process was paused.
            biased;
            Some((peer, ask)) = acks.recv() => {
                confirmed[peer] = true;
                stored[peer] |= ask == Ask::Store;
                continue;
            }
            () = node.kept.on_disk(seq), if !own => {
                own = true;
                continue;
            }
            () = node.deposed(term) => holders,
            () = sleep_until(deadline) => holders,
        };
        return Written { version, term, acks, achieved: false };
    }
}

/// Repeats a request until `peer` answers. `None` after the deadline, or if this term is over.
async fn persuade(
    node: &Node,
    peer: &Peer,
    ask: Ask,
    (term, item): (u64, &Arc<Item>),
    deadline: Instant,
) -> Option<()> {
    let leader_id = node.id.clone();
    let store = Replicate { term, leader_id: leader_id.clone(), item: Arc::clone(item) };
    let beat = Heartbeat { term, leader_id, settled: Arc::default() };
    loop {
        let left = deadline.checked_duration_since(Instant::now()).filter(|left| !left.is_zero())?;
        let patience = left.min(ATTEMPT);
        let answer = match ask {
            Ask::Confirm => confirm(node, peer, &beat, patience).await,
            Ask::Store => {
                node.ask(peer, "/internal/replicate", &store, patience).await.map(|done: Done| done.success)
            }
        };
        match answer {
            Ok(has_agreed) => return has_agreed.then_some(()),
            Err(_) => sleep(PAUSE).await,
        }
    }
}

/// [`Bug::AckThenReplicate`]
fn replicate_later(node: &Arc<Node>, item: Arc<Item>) {
    let node = Arc::clone(node);
    task::spawn(async move {
        sleep(Duration::from_millis(50 + random::below(101))).await;
        let seq = node.change(|state, _| state.apply(&item));
        gather(&node, &item, (item.version.term(), seq), Instant::now() + DEADLINE).await;
    });
}
