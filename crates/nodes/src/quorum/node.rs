//! One node: its state and its peers.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use reqwest::StatusCode;
use serde::Serialize;
use tokio::sync::watch;
use tokio::time::Instant;

use super::bug::Bug;
use super::message::{Answer, Item, MAX_TERM, Version};
use super::state::{Standing, State};
use crate::http::{HttpError, Url};
use crate::kept::Kept;
use crate::pool::Pool;
use crate::rare::Rarely;

/// The most idle connections to a peer.
const IDLE_CONNECTIONS: usize = 16;
/// The most settled versions in one heartbeat; others are dropped.
const MAX_SETTLED: usize = 512;

#[derive(Debug)]
pub struct Peer {
    /// Its index in [`Node::peers`].
    pub index: usize,
    pool: Pool,
    /// Its name, once it has answered.
    name: Mutex<Option<String>>,
}

impl Peer {
    pub fn new(index: usize, url: Url) -> Arc<Self> {
        Arc::new(Peer { index, pool: Pool::new(url, IDLE_CONNECTIONS), name: Mutex::default() })
    }

    /// Its configured address.
    pub fn url(&self) -> &str {
        self.pool.url.as_str()
    }

    /// Whether it is known to have this name.
    pub fn is_called(&self, name: &str) -> bool {
        self.name.lock().as_deref() == Some(name)
    }
}

#[derive(Debug)]
pub struct Node {
    pub id: String,
    pub bug: Option<Bug>,
    pub peers: Vec<Arc<Peer>>,
    /// W: the number of replicas that hold an acknowledged write.
    pub write_quorum: usize,
    /// R: the number of replicas that a strong read asks.
    pub read_quorum: usize,
    /// The term, the vote, the role and the store.
    pub kept: Arc<Kept<State>>,
    standing: watch::Sender<Standing>,
    settled: Mutex<Vec<(String, Version)>>,
    rarely: Rarely,
}

impl Node {
    /// A node with a recovered state.
    pub fn new(
        id: &str,
        bug: Option<Bug>,
        peers: Vec<Arc<Peer>>,
        write_quorum: usize,
        read_quorum: usize,
        state: State,
    ) -> Arc<Self> {
        let (standing, _) = watch::channel(state.standing());
        let (id, kept) = (id.to_owned(), Arc::new(Kept::new(state)));
        Arc::new(Node {
            id,
            bug,
            peers,
            write_quorum,
            read_quorum,
            kept,
            standing,
            settled: Mutex::default(),
            rarely: Rarely::default(),
        })
    }

    pub fn has(&self, bug: Bug) -> bool {
        self.bug == Some(bug)
    }

    /// Whether `bug` hits this operation.
    pub fn rarely_has(&self, bug: Bug) -> bool {
        self.has(bug) && self.rarely.is_due()
    }

    /// N: the number of nodes in the cluster.
    pub fn total(&self) -> usize {
        self.peers.len() + 1
    }

    /// The number of nodes that elect a leader and confirm its term.
    pub fn majority(&self) -> usize {
        if self.has(Bug::TwoLeaders) { 1 } else { self.total() / 2 + 1 }
    }

    /// Reads or changes the state. A leader with an expired lease steps down first; changes of the node's standing
    /// are published.
    pub fn change<T>(&self, act: impl FnOnce(&mut State, Instant) -> T) -> T {
        let now = Instant::now();
        let mut state = self.kept.lock();
        state.lapse(now);
        let outcome = act(&mut state, now);
        // Under the lock, so that standings are published in order.
        let standing = state.standing();
        self.standing.send_if_modified(|last| std::mem::replace(last, standing) != *last);
        drop(state);
        self.kept.wake();
        outcome
    }

    /// A receiver of changes to the node's standing.
    pub fn follow(&self) -> watch::Receiver<Standing> {
        self.standing.subscribe()
    }

    /// Waits until this node is no longer the leader of `term`.
    pub async fn deposed(&self, term: u64) {
        let mut standing = self.follow();
        // Cannot fail, because `self` owns the sender.
        let _ = standing.wait_for(|now| !now.leads_in(term)).await;
    }

    /// Stores `item` and waits until it, or a newer version, is on disk.
    pub async fn store(&self, item: &Arc<Item>) {
        let seq = self.change(|state, _| state.apply(item));
        self.kept.on_disk(seq).await;
    }

    /// The address of the node with this name, if known.
    pub fn url_of(&self, name: &str) -> Option<&str> {
        self.peers.iter().find(|peer| peer.is_called(name)).map(|peer| peer.url())
    }

    /// Notes that W replicas hold `version`, and informs the others.
    pub fn settle(&self, key: &str, version: Version) {
        self.change(|state, _| state.settle(key, version));
        let mut settled = self.settled.lock();
        if settled.len() < MAX_SETTLED {
            settled.push((key.to_owned(), version));
        }
    }

    /// Takes the versions settled since the last call.
    pub fn take_settled(&self) -> Arc<Vec<(String, Version)>> {
        Arc::new(std::mem::take(&mut *self.settled.lock()))
    }

    /// Sends a request to `peer`, with a timeout. Updates its name and this node's term from the answer.
    ///
    /// # Errors
    /// [`HttpError`], also for an invalid answer.
    pub async fn ask<A: Answer>(
        &self,
        peer: &Peer,
        path: &str,
        message: &impl Serialize,
        patience: Duration,
    ) -> Result<A, HttpError> {
        let body = serde_json::to_vec(message).map_err(|error| HttpError::Broken(error.to_string()))?;
        let (status, body) = peer.pool.call(path, Some(Bytes::from(body)), patience).await?;
        if !matches!(status, StatusCode::OK | StatusCode::CONFLICT) {
            return Err(HttpError::Broken(format!("it answers {status}")));
        }
        let answer: A =
            serde_json::from_slice(&body).map_err(|error| HttpError::Broken(error.to_string()))?;
        let (name, term) = answer.from();
        let is_news = peer.name.lock().replace(name.to_owned()).as_deref() != Some(name);
        if name == self.id {
            // The peer is this node itself, or has the same name: its answers must not count.
            if is_news {
                say!("{}: {} has the same id as this node: ids must be unique", self.id, peer.url());
            }
            return Err(HttpError::Broken("it has this node's own id".into()));
        }
        if term <= MAX_TERM {
            self.change(|state, now| state.see_term(term, now));
        }
        Ok(answer)
    }
}
