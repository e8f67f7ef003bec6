//! Manual requests to a node, recorded like those of the load.

use std::sync::Arc;
use std::time::{Duration, Instant};

use serde::Deserialize;
use serde_json::{Value as Json, json};

use super::Refusal;
use super::session::Session;
use clients::load::ManualClient;
use clients::load::{RequestRefusal, SingleRequest};
use clients::traffic::FirstMessage;
use histories::history::Value;
use run::context::RunContext;

/// How long after the answer the links are watched for the messages that the request caused.
const WATCH: Duration = Duration::from_millis(400);
const POLL: Duration = Duration::from_millis(20);

impl From<RequestRefusal> for Refusal {
    fn from(refusal: RequestRefusal) -> Self {
        match refusal {
            RequestRefusal::Invalid(expected) => Refusal::invalid(expected),
            RequestRefusal::NotUnique(..) => Refusal::conflict(refusal.to_string()),
        }
    }
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct TypedRequest {
    node: String,
    f: String,
    #[serde(default)]
    key: String,
    #[serde(default)]
    value: String,
}

/// Sends a request. Returns the raw and parsed response, and the links that carried the written value or, during a read,
/// its key.
///
/// # Errors
/// The request is invalid. An error response from the node is `Ok`.
pub(super) async fn perform(session: &Session, asked: TypedRequest) -> Result<Json, Refusal> {
    let place = session.place(&asked.node)?;
    session.must_not_settle()?;
    let shared = session.shared()?;
    let request = SingleRequest::new(shared.targets.protocol(), &asked.f, &asked.key, &asked.value)?;
    request.must_have_style(session.plan.style())?;
    session.note_request(&shared, &asked.node, &request)?;
    let (f, value) = (request.op.name, &request.op.written(&request.value).unwrap_or_default());
    let writes = !value.is_nil();
    let key = Value::Text(Arc::clone(&request.key));
    // Traffic capture starts with the first search.
    shared.traffic.search(&shared.search_scope(), |_, _, _| {});
    match writes {
        true => shared.traffic.follow(value),
        false => shared.traffic.follow_key(&key),
    }
    let mut slot = session.clients[place].lock().await;
    if slot.is_none() {
        *slot = ManualClient::new(&shared.targets, &session.plan, place);
    }
    let Some(client) = slot.as_mut() else { return Err(Refusal::unknown("there is no such node")) };
    let began = Instant::now();
    let (answer, exchange) = client.perform(&request).await;
    let took = began.elapsed();
    drop(slot);
    // A read's peer messages precede its response.
    let (followed, watch) = if writes { (value, WATCH) } else { (&key, Duration::ZERO) };
    let messages = messages(session, &shared, followed, began, watch).await;
    let read = answer.entries.as_ref().map_or_else(
        || answer.value.to_json(),
        |entries| entries.iter().map(|entry| entry.value.to_json()).collect(),
    );
    Ok(json!({
        "node": asked.node,
        "f": f,
        "outcome": answer.outcome,
        "value": read,
        "version": answer.version.as_ref().map(ToString::to_string),
        "error": answer.error,
        "asked": exchange.asked,
        "status": exchange.status,
        "answered": exchange.answered,
        "took_ms": took.as_secs_f64() * 1e3,
        "messages": messages,
    }))
}

/// The links that carried the value, in the order of time. Waits up to `watch` for it to reach all nodes.
async fn messages(
    session: &Session,
    shared: &RunContext,
    value: &Value,
    since: Instant,
    watch: Duration,
) -> Vec<Json> {
    let deadline = Instant::now() + watch;
    loop {
        shared.traffic.search(&shared.search_scope(), |_, _, _| {});
        if shared.traffic.passage_count(value) + 1 >= session.nodes.len() || Instant::now() >= deadline {
            break;
        }
        tokio::time::sleep(POLL).await;
    }
    let describe = |passage: FirstMessage| {
        let after_ms = passage.at.saturating_duration_since(since).as_secs_f64() * 1e3;
        json!({"from": passage.from, "to": passage.to, "after_ms": after_ms})
    };
    shared.traffic.passages(value).into_iter().map(describe).collect()
}
