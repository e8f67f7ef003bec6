//! Transactions over lists and registers. `POST /txn` has a list of steps as its body, and the same with what was read as `value`
//! of the answer.
//!
//! The leader performs the steps one by one, with pauses, so that transactions overlap as those of a database's clients do.
//! `isolation` says what they see of each other, and `database` keeps what they commit. One that only reads commits too: when its
//! version is acknowledged, so are the earlier ones of that term, from which it has read.

mod database;
pub mod isolation;

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::extract::rejection::BytesRejection;
use axum::http::{HeaderMap, StatusCode};
use axum::response::Response;
use bytes::Bytes;
use serde::Deserialize as _;
use serde_json::json;
use tokio::time::{Instant, sleep};

use self::isolation::{Action, Step};
use super::app::{App, Refusal, TOKEN_HEADER};
use super::bug::{Bug, SOMETIMES};
use super::message::Version;
use super::objects::{Failure, failed};
use super::write::{self, DEADLINE};
use crate::answer::{self, brief};
use crate::{random, task};

/// The most steps of a transaction.
const MAX_STEPS: usize = 100;
/// The pause after a step is shorter than this, ms.
const PAUSE_MS: u64 = 8;
const CONFLICT: Failure = Failure::Refused("aborted: another transaction has changed one of its keys");

/// `POST /txn`
pub(super) async fn serve(
    State(app): State<Arc<App>>,
    headers: HeaderMap,
    body: Result<Bytes, BytesRejection>,
) -> Result<Response, Refusal> {
    let bad = |why: String| app.refuse(StatusCode::BAD_REQUEST, &why);
    let body = app.parse_value(body)?;
    let Some(steps) = Vec::<Step>::deserialize(&body).ok().filter(|steps| steps.len() <= MAX_STEPS) else {
        let expected = r#"["append", KEY, VALUE], ["w", KEY, VALUE] or ["r", KEY, null]"#;
        return Err(bad(format!(
            "the body is {}, expected a list of up to {MAX_STEPS} steps: {expected}",
            brief(&body)
        )));
    };
    steps.iter().try_for_each(|step| app.check_key(&step.1))?;
    let token = headers.get(TOKEN_HEADER).map(|token| String::from_utf8_lossy(token.as_bytes()));
    let seen = app.parse_token(token.as_deref().unwrap_or_default())?;
    Ok(match perform(&app, &steps, seen).await {
        Ok((output, version)) => answer::json(
            StatusCode::OK,
            &json!({"success": true, "value": output, "token": seen.max(version)}),
        ),
        Err(failure) => failed(&app, failure),
    })
}

/// Returns the steps with what was read, and a version that has all that the transaction has seen and done.
async fn perform(app: &Arc<App>, steps: &[Step], seen: Version) -> Result<(Vec<Step>, Version), Failure> {
    let node = &app.node;
    let only_reads = steps.iter().all(|step| step.0 == Action::Read);
    if let Some(old) = app.transactions.old_state(seen, Instant::now()).filter(|_| only_reads) {
        let (version, root, state) = (old.version, Some(old), node.kept.lock());
        let read = |step: &Step| Step(Action::Read, step.1.clone(), database::get(&state, &root, &step.1));
        return Ok((steps.iter().map(read).collect(), version));
    }
    let term = database::open(node, Instant::now() + DEADLINE).await?;
    // Makes a version of this term, so that no version of an earlier one can replace what the steps see.
    let snapshot = node.change(|state, now| -> Result<_, Failure> {
        let root = database::readable(state, term)?;
        if root.as_ref().is_some_and(|root| root.version.term() == term) {
            return Ok(root);
        }
        Ok(Some(database::commit(state, now, &root, Vec::new())?.0))
    })?;
    let mut transaction = app.transactions.begin();
    for step in steps {
        let has_snapshot = transaction.has_snapshot();
        let committed = || {
            node.change(|state, _| {
                // A deposed leader cannot commit, whatever it reads.
                let newest = database::newest(state, term).ok().filter(|_| !has_snapshot);
                database::get(state, newest.as_ref().unwrap_or(&snapshot), &step.1)
            })
        };
        transaction.perform(step, committed).map_err(Failure::Refused)?;
        sleep(Duration::from_millis(random::below(PAUSE_MS))).await;
    }
    let (item, seq, is_aborted) = node.change(|state, now| -> Result<_, Failure> {
        let root = database::newest(state, term)?;
        let is_aborted = transaction.has_conflict(|key| database::get(state, &root, key));
        if is_aborted && !(node.has(Bug::KeepsAborted) && random::below(SOMETIMES) == 0) {
            return Err(CONFLICT);
        }
        let changes = transaction.changes(|key| database::get(state, &root, key));
        let (item, seq) = database::commit(state, now, &root, changes)?;
        Ok((item, seq, is_aborted))
    })?;
    let output = transaction.output();
    drop(transaction);
    if !write::gather(node, &item, (term, seq), Instant::now() + DEADLINE).await.achieved {
        return Err(Failure::Unknown);
    }
    app.transactions.acknowledged(&item, Instant::now());
    if database::is_full(&item) {
        let app = Arc::clone(app);
        task::spawn(async move {
            let Ok(_alone) = app.sealing.try_lock() else { return };
            // After a failure, the next commit tries again.
            let _ = database::seal(&app.node, term).await;
        });
    }
    if is_aborted { Err(CONFLICT) } else { Ok((output, item.version)) }
}
