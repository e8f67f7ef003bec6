//! A leader-based replicated store with write quorum W, read quorum R, and reads at three levels.
//!
//! Only the leader accepts writes and assigns versions. All nodes answer reads. The parts, and why they are correct:
//!
//! - **One leader per term** (`election`): Raft's election (Ongaro and Ousterhout, "In Search of an Understandable
//!   Consensus Algorithm", 2014). A node votes once per term, the vote is on disk before it is sent, and a majority
//!   is needed; any two majorities share a node.
//! - **Versions** are (term, number within the term), so they are unique and totally ordered, and replicas agree on
//!   which of two is newer, whatever the order of their arrival. A delete is a version too, a tombstone that is kept
//!   for ever: otherwise a replica that missed it would restore the value.
//! - **A write** (`write`) is acknowledged when W replicas hold it and a majority has confirmed the leader's term
//!   after it was stored. So versions follow real time: let a write of term t be acknowledged before the start of
//!   another acknowledged write of term u. Some node confirmed t and later u, and a node's term never decreases: t <=
//!   u. Within a term the leader's numbers increase.
//! - **A strong read** (`read`) asks R replicas, takes the newest version, and answers once W replicas hold it: Attiya, Bar-Noy
//!   and Dolev's register ("Sharing Memory Robustly in Message-Passing Systems", 1995) with Gifford's weights ("Weighted
//!   Voting for Replicated Data", 1979). With R + W > N any R replicas include one of any W, so a read sees every write
//!   that was acknowledged, and every value that was read, before it began: strong operations are linearizable. With
//!   R + W <= N they need not be, and this node does nothing to hide that: it asks R replicas, not more.
//! - **Objects** (`objects`), such as queues and locks, are changed by the leader alone, as registers of Paxos.
//! - **Transactions** (`transactions`) change one such object, which holds all their keys.
//! - **Nodes only send what is on their disk** (`crate::kept`): terms, votes and versions survive a SIGKILL.
//! - **Anti-entropy** (`sync`) eventually replicates every version to all replicas. It needs no leader and no term.
//! - **Time** only affects liveness: elections, deadlines, and when an isolated leader steps down. An old leader that
//!   was stopped for an hour cannot acknowledge a write, as no majority confirms its term.

mod app;
pub mod bug;
mod election;
mod internal;
mod leader;
mod message;
mod node;
mod objects;
mod read;
mod server;
pub mod spelling;
mod state;
mod sync;
mod transactions;
mod write;

use std::path::PathBuf;
use std::sync::Arc;

use tokio::time::Instant;

use self::app::App;
use self::bug::Bug;
use self::node::{Node, Peer};
use self::spelling::Spelling;
use self::state::State;
pub use self::transactions::isolation::Isolation;
use super::http::Url;
use super::kept::spawn_log_writer;
use super::log::Log;
use super::serve::{self, NodeError};
use crate::task;

#[derive(Clone, Debug)]
pub struct Options {
    /// Its unique name, which is part of its log's file name.
    pub id: String,
    /// The address to listen on.
    pub host: String,
    /// The port to listen on; 0 chooses a free one and prints it on stderr.
    pub port: u16,
    pub peers: Vec<Url>,
    /// W, from 1 to the number of nodes.
    pub write_quorum: usize,
    /// R, from 1 to the number of nodes.
    pub read_quorum: usize,
    /// The directory of the log, created if missing.
    pub data_dir: PathBuf,
    /// The names of fields in answers to clients.
    pub spelling: Spelling,
    /// The level of its transactions.
    pub isolation: Isolation,
    /// Its bug, if any.
    pub bug: Option<Bug>,
}

/// Runs a node until SIGTERM or SIGINT.
///
/// # Errors
/// [`NodeError`]; a node that cannot write its log stops.
pub fn run(options: Options) -> Result<(), NodeError> {
    serve::block_on(run_here(options))
}

async fn run_here(options: Options) -> Result<(), NodeError> {
    let Options { id, host, port, peers, write_quorum, read_quorum, data_dir, spelling, isolation, bug } =
        options;
    let (listener, address) = serve::listen(&host, port).await?;
    let path = data_dir.join(format!("quorum-{id}.log"));
    let (log, recovered) = Log::open(&path, bug.and_then(Bug::of_disk))?;
    if recovered.torn_bytes > 0 {
        say!("{id}: removed {} bytes of an incomplete record from {}", recovered.torn_bytes, path.display());
    }
    let state = State::recover(&id, bug, recovered.records, peers.len(), Instant::now());
    say!(
        "{id}: listening on http://{address}, {} keys and term {} from {}, W = {write_quorum}, R = {read_quorum}, \
         peers: {}{}",
        state.entries().len(),
        state.term(),
        path.display(),
        if peers.is_empty() {
            "none".to_owned()
        } else {
            peers.iter().map(Url::as_str).collect::<Vec<_>>().join(", ")
        },
        serve::of_bug(bug),
    );
    let peers = peers.into_iter().enumerate().map(|(index, url)| Peer::new(index, url)).collect();
    let node = Node::new(&id, bug, peers, write_quorum, read_quorum, state);
    let broken_log = spawn_log_writer(&node.kept, Some(log))?;
    for peer in &node.peers {
        task::spawn(sync::catch_up(Arc::clone(&node), Arc::clone(peer)));
    }
    task::spawn(leader::beat_while_leading(Arc::clone(&node)));
    task::spawn(election::stand_when_due(Arc::clone(&node)));

    let app = server::router(App::new(Arc::clone(&node), spelling, isolation));
    serve::until_stopped(listener, app, broken_log).await?;
    node.kept.flush().await;
    say!("{id}: stopped");
    Ok(())
}
