//! Objects whose operations depend on their state: registers with compare-and-set, sets, counters, queues, locks, banks and
//! generators of ids. `POST /object/{kind}/{key}/{operation}` has the input as its body, and the output as `value` of the answer.
//!
//! An object is the value of a key of its own. Plain keys would not do: a strong read writes back any newer version that it
//! finds, so an unacknowledged write of a former leader could appear between the read and the write of a compare-and-set.
//! Instead each object is a register of Paxos (Lamport, "Paxos Made Simple", 2001; Rystsov, "CASPaxos", 2018) whose ballots
//! are the terms:
//!
//! 1. Before it first uses an object in its term, the leader has N-W+1 replicas confirm that term, then asks each of them for
//!    the object, and keeps the newest version.
//! 2. It performs an operation on its own copy and gives the result the next version, both in one step, if it still leads in
//!    that term. The copy is the *base* of the new version.
//! 3. It answers when that version is acknowledged as any write is. A read makes a new version, too.
//!
//! **Why this is linearizable.** Let a be an acknowledged version and b a greater one. If they have the same term, the base of b
//! is at least a, as the leader's copy never goes back. Otherwise one of the W replicas that stored a is among the N-W+1 of
//! step 1. It stored a before it confirmed the later term, because it refuses older leaders from then on, so again the base of
//! b is at least a. Bases are smaller than their versions, so by induction b descends from a. All acknowledged operations thus
//! lie on one chain, each once, in the order of their versions, which follows real time. An operation of unknown outcome is on
//! that chain or on a branch that no acknowledged one continues. A refused one makes no version.
//!
//! Reads of counters and banks are weaker: any node answers them from its own copy. That is the result of some chain of whole
//! operations, and in the end that of the greatest version, which has all acknowledged ones.

mod kinds;

use std::sync::Arc;
use std::time::Duration;

use axum::extract::rejection::{BytesRejection, PathRejection};
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::response::Response;
use bytes::Bytes;
use serde_json::{Value as Json, json};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use self::kinds::{Bugs, Operation};
use super::app::{App, Refusal};
use super::bug::Bug;
use super::leader::confirm;
use super::message::{Get, Got, Heartbeat, Item};
use super::node::Node;
use super::read;
use super::write::{self, DEADLINE};
use crate::answer;
use crate::task;

/// The time between the two steps of [`Bug::RacyCas`].
const RACE: Duration = Duration::from_millis(30);

/// Why an operation is not acknowledged.
pub(super) enum Failure {
    /// This node does not lead, or not enough replicas confirm that. There was no effect.
    NotLeader,
    /// The object's state does not allow it. There was no effect.
    Refused(&'static str),
    /// Not enough replicas stored it in time.
    Unknown,
}

/// `POST /object/{kind}/{key}/{operation}`
pub(super) async fn serve(
    State(app): State<Arc<App>>,
    path: Result<Path<(String, String, String)>, PathRejection>,
    body: Result<Bytes, BytesRejection>,
) -> Result<Response, Refusal> {
    let bad = |why: &str| app.refuse(StatusCode::BAD_REQUEST, why);
    let Path((kind, key, name)) = path.map_err(|rejection| bad(&rejection.body_text()))?;
    app.check_key(&key)?;
    let input = if body.as_ref().is_ok_and(Bytes::is_empty) { Json::Null } else { app.parse_value(body)? };
    let operation = Operation::parse(&kind, &name, input).map_err(|why| bad(&why))?;
    let (node, key) = (&app.node, format!("object {kind} {key}"));
    let done = match operation {
        Operation::Count | Operation::Balances => own_copy(&app, &key, &operation).await,
        _ => perform(node, &key, &operation).await,
    };
    if let (Err(Failure::Unknown), Operation::Increase(by), true) =
        (&done, &operation, node.has(Bug::KeepsUnconfirmed))
    {
        *app.unconfirmed.lock().entry(key).or_default() += i64::from(*by);
    }
    Ok(match done {
        Ok(value) => answer::json(StatusCode::OK, &json!({"success": true, "value": value})),
        Err(failure) => failed(&app, failure),
    })
}

/// The answer to an operation that is not acknowledged.
pub(super) fn failed(app: &App, failure: Failure) -> Response {
    let (status, why, leader) = match failure {
        Failure::NotLeader => {
            let leader = app.node.follow().borrow().leader.clone();
            (StatusCode::SERVICE_UNAVAILABLE, "not the leader: nothing was written", leader)
        }
        Failure::Refused(why) => (StatusCode::CONFLICT, why, None),
        Failure::Unknown => (
            StatusCode::INTERNAL_SERVER_ERROR,
            "not enough replicas answered in time: the outcome is unknown",
            None,
        ),
    };
    let fields =
        app.spelling.object([("success", false.into()), ("error", why.into()), ("leaderId", json!(leader))]);
    answer::json(status, &fields.into())
}

/// Answers a read from what is on this node's disk.
async fn own_copy(app: &App, key: &str, read: &Operation) -> Result<Json, Failure> {
    let mut object = read::eventual(&app.node, key).await.map(|item| item.value.clone()).unwrap_or_default();
    if let Some(more) = app.unconfirmed.lock().get(key) {
        object = json!(object.as_i64().unwrap_or_default() + more);
    }
    read.apply(&mut object, Bugs(app.node.bug)).map_err(Failure::Refused)
}

async fn perform(node: &Arc<Node>, key: &str, operation: &Operation) -> Result<Json, Failure> {
    let deadline = Instant::now() + DEADLINE;
    write::wait_ready(node, deadline).await;
    let term = prepare(node, key, deadline).await.ok_or(Failure::NotLeader)?;
    let mut compared = None;
    if node.has(Bug::RacyCas) && matches!(operation, Operation::Cas(..)) {
        compared = Some(node.kept.lock().get(key).map(|entry| Arc::clone(&entry.item)));
        sleep(RACE).await;
    }
    let (item, seq, output) = node.change(|state, now| {
        let base = compared.unwrap_or_else(|| state.get(key).map(|entry| Arc::clone(&entry.item)));
        let base_term = base.as_ref().map_or(term, |base| base.version.term());
        if !state.leads_in(term) || base_term > term {
            return Err(Failure::NotLeader);
        }
        let forgets =
            node.has(Bug::IdsBeginAnew) && matches!(operation, Operation::Generate) && base_term < term;
        let mut value = base.filter(|_| !forgets).map(|base| base.value.clone()).unwrap_or_default();
        let output = operation.apply(&mut value, Bugs(node.bug)).map_err(Failure::Refused)?;
        let version = state.next_version(now).ok_or(Failure::NotLeader)?;
        let item = Arc::new(Item { key: key.to_owned(), value, deleted: false, version });
        let seq = state.apply(&item);
        Ok((item, seq, output))
    })?;
    let written = write::gather(node, &item, (term, seq), deadline).await;
    if written.achieved { Ok(output) } else { Err(Failure::Unknown) }
}

/// Step 1, unless this leader has made a version of `key` in its term. Returns that term.
pub(super) async fn prepare(node: &Arc<Node>, key: &str, deadline: Instant) -> Option<u64> {
    let (term, is_prepared) = node.change(|state, _| {
        let is_own = state.get(key).is_some_and(|entry| entry.item.version.term() == state.term());
        state.standing().ready.then_some((state.term(), is_own))
    })?;
    if is_prepared {
        return Some(term);
    }
    let mut asked = JoinSet::new();
    for peer in &node.peers {
        let (node, peer, get) = (Arc::clone(node), Arc::clone(peer), Get { key: key.to_owned() });
        task::spawn_in(&mut asked, async move {
            let left = || deadline.saturating_duration_since(Instant::now());
            let beat = Heartbeat { term, leader_id: node.id.clone(), settled: Arc::default() };
            confirm(&node, &peer, &beat, left()).await.ok().filter(|accepts| *accepts)?;
            let got: Got = node.ask(&peer, "/internal/get", &get, left()).await.ok()?;
            Some(got.item.filter(|item| item.key == get.key && item.version.is_possible()))
        });
    }
    let mut wanted = node.total() - node.write_quorum;
    while wanted > 0 {
        let Ok(Some(found)) = asked.join_next().await? else { continue };
        if let Some(item) = found {
            node.change(|state, _| state.apply(&item));
        }
        wanted -= 1;
    }
    // Lets the other requests finish, to keep their connections.
    asked.detach_all();
    Some(term)
}
