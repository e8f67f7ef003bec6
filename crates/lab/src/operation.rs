//! Operations that a test performs through its own driver. It tells when each begins, and how it has ended.

use serde::Deserialize;
use serde_json::{Value as Json, json};

use super::Refusal;
use super::session::Session;
use clients::load::{ManualClient, SingleRequest};

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Invocation {
    node: String,
    f: String,
    key: Option<String>,
    #[serde(default)]
    value: Json,
}

/// Records the invocation, as a process of its own: which operations of a test form a session is not known.
///
/// # Errors
/// The load has no such operation, or the checks could not judge it.
pub(super) async fn begin(session: &Session, asked: Invocation) -> Result<Json, Refusal> {
    let place = session.place(&asked.node)?;
    let mut slot = session.clients[place].lock().await;
    let shared = session.shared()?;
    let (names, protocol) =
        ((&*asked.f, asked.key.as_deref().unwrap_or_default()), shared.targets.protocol());
    let request = SingleRequest::of_test(protocol, names, &asked.value, session.plan.style())
        .map_err(Refusal::invalid)?;
    if slot.is_none() {
        *slot = ManualClient::new(&shared.targets, &session.plan, place);
    }
    let client = slot
        .as_mut()
        .and_then(ManualClient::split_off)
        .ok_or_else(|| Refusal::unknown("there is no such node"))?;
    let mut open = session.open.lock();
    session.must_not_settle()?;
    request.add_new(&mut session.written.lock())?;
    let operation = client.open(request);
    let id = operation.index();
    open.insert(id, operation);
    Ok(json!({"status": "ok", "id": id}))
}

/// Records the completion.
///
/// # Errors
/// No such operation is open, or `told` does not fit it.
pub(super) fn end(session: &Session, id: u64, told: &Json) -> Result<Json, Refusal> {
    let mut open = session.open.lock();
    let operation = open.get(&id).ok_or_else(|| Refusal::unknown(format!("no operation {id} is open")))?;
    operation.close(told).map_err(Refusal::invalid)?;
    open.remove(&id);
    Ok(json!({"status": "ok"}))
}

/// Ends those that are still open with an unknown outcome.
pub(super) fn abandon(session: &Session) {
    let told = json!({"type": "info", "error": "the test has not said how it ended"});
    // Every operation may end so.
    std::mem::take(&mut *session.open.lock()).values().for_each(|operation| _ = operation.close(&told));
}
