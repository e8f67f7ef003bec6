//! Waiting until a fault is in force or over, and for a leader. A script's next line relies on these.

use std::sync::mpsc;
use std::time::Duration;

use serde_json::{Value as Json, json};

use super::Refusal;
use super::fault::ManualFault;
use super::node::{END_WITHIN, until};
use super::session::Session;
use histories::history::Impact;
use run::context::RunContext;
use workload::fault::world::Message;

/// How much of its log is shown of a node that does not come back.
const LAST_LINES: usize = 5;

/// Begins a fault, and waits until it is in force. The processes that it ends have then ended.
///
/// # Errors
/// It is wrong, or has found nothing to act on.
pub(super) async fn begin(session: &Session, body: &Json) -> Result<Json, Refusal> {
    let (before, within) =
        session.shared().map(|shared| (pids(&shared), END_WITHIN + shared.ready_within))?;
    let id = session.begin(body)?;
    let fault = carried_out(session, id, "begin", |fault| fault.has_begun || fault.ended.is_some()).await?;
    if fault.did_nothing {
        return Err(Refusal::conflict(format!("{} did not take effect; the report says why", fault.label)));
    }
    let has_ended = |shared: &RunContext| {
        let mut hit = before.iter().filter(|(node, _)| ends_processes(&fault) && fault.target.contains(node));
        hit.all(|(node, pid)| !shared.cluster.is_started(node) || shared.cluster.pid(node) != *pid)
    };
    until(session, within, &format!("{} did not end its nodes", fault.label), has_ended).await?;
    Ok(json!({"status": "ok", "id": id, "target": fault.target}))
}

/// Lifts a fault unless it has ended, and waits until the nodes that it lets start are ready. Under another fault they may not
/// be able to, so they need only listen then.
///
/// # Errors
/// There is no such fault, or a node does not come back.
pub(super) async fn lift(session: &Session, id: u64) -> Result<(), Refusal> {
    let (before, within) = session.shared().map(|shared| (pids(&shared), shared.ready_within))?;
    session.tell(Message::End(id));
    let fault = carried_out(session, id, "end", |fault| fault.ended.is_some()).await?;
    let others = Vec::from_iter(session.faults().into_iter().filter(|other| other.ended.is_none()));
    let is_held =
        |node: &String| others.iter().any(|other| ends_processes(other) && other.target.contains(node));
    for (node, pid) in before
        .iter()
        .filter(|(node, _)| ends_processes(&fault) && fault.target.contains(node) && !is_held(node))
    {
        let mut last_words = None;
        let is_decided = |shared: &RunContext| {
            let is_new = shared.cluster.pid(node) != *pid;
            last_words = (is_new && !shared.cluster.is_started(node))
                .then(|| shared.cluster.log_tail(node, LAST_LINES));
            last_words.is_some()
                || shared.readiness.is_ready(node)
                || !others.is_empty() && shared.is_listening(node)
        };
        until(session, within, &format!("node {node} was not ready again"), is_decided).await?;
        if let Some(lines) = last_words {
            return Err(Refusal::conflict(format!(
                "node {node} ended when it was started again:\n{}",
                lines.join("\n")
            )));
        }
    }
    Ok(())
}

/// Waits until only the operations of a test are under way. `timeout`: that of the load's.
///
/// # Errors
/// The run has ended.
pub(super) async fn end_of_load(session: &Session, timeout: Duration) -> Result<(), Refusal> {
    let has_ended = |_: &RunContext| session.in_flight() <= session.open.lock().len() as u64;
    until(session, END_WITHIN + timeout, "the load did not end", has_ended).await
}

fn pids(shared: &RunContext) -> Vec<(String, Option<u32>)> {
    shared.plan.ids.iter().map(|node| (node.clone(), shared.cluster.pid(node))).collect()
}

/// The node that leads, once one does.
///
/// # Errors
/// None says so in time.
pub(super) async fn leader(session: &Session) -> Result<Json, Refusal> {
    let (within, mut leader) = (session.shared()?.ready_within, None);
    let what =
        "no node said that it leads, in answer to `[status]` of the protocol or to the `probe` of [client],";
    let is_known = |shared: &RunContext| {
        leader = shared.targets.leaders().leader_id();
        leader.is_some()
    };
    until(session, within, what, is_known).await?;
    Ok(json!({"node": leader.as_deref()}))
}

fn ends_processes(fault: &ManualFault) -> bool {
    Impact::of(fault.f) == Some(Impact::EndsProcess) && !fault.scheduled.kills_process()
}

/// Waits until the history says that `has_happened`, and then for the nemesis, which records before it acts.
async fn carried_out(
    session: &Session,
    id: u64,
    verb: &str,
    has_happened: fn(&ManualFault) -> bool,
) -> Result<ManualFault, Refusal> {
    let fault = || session.fault(id).ok_or_else(|| Refusal::unknown(format!("there is no fault {id}")));
    let (what, within) =
        (format!("{} did not {verb}", fault()?.label), END_WITHIN + session.shared()?.ready_within);
    until(session, within, &what, |_| fault().is_ok_and(|fault| has_happened(&fault))).await?;
    let (reply, replied) = mpsc::channel();
    session.tell(Message::Ping(reply));
    until(session, within, &what, move |_| replied.try_recv().is_ok()).await?;
    fault()
}
