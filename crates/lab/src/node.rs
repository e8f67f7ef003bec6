//! Starting, killing, stopping, restarting, pausing and resuming nodes.

use std::time::{Duration, Instant};

use serde_json::{Value as Json, json};

use super::session::Session;
use super::{Lab, Refusal, RunCommand};
use cluster::NodeState;
use run::context::RunContext;

/// How often a condition is checked.
const POLL: Duration = Duration::from_millis(5);
/// How long a process may take to end or to stop, beyond the grace period of a stop.
pub(super) const END_WITHIN: Duration = Duration::from_secs(15);

/// Node actions and their past participles.
pub(super) const ACTIONS: [(&str, &str); 6] = [
    ("start", "started"),
    ("kill", "killed"),
    ("stop", "stopped"),
    ("restart", "restarted"),
    ("pause", "paused"),
    ("resume", "resumed"),
];

/// Applies `action` to `node` and waits for completion: for a start, until the node responds.
///
/// # Errors
/// Unknown node or action, invalid state, or timeout.
pub(super) async fn act(session: &Session, node: &str, action: &str) -> Result<Json, Refusal> {
    let place = session.place(node)?;
    let Some((_, mut done)) = ACTIONS.into_iter().find(|(name, _)| *name == action) else {
        let names = ACTIONS.map(|(name, _)| name).join(", ");
        return Err(Refusal::unknown(format!("nodes cannot {action}: expected one of {names}")));
    };
    session.must_not_settle()?;
    let shared = session.shared()?;
    let runs = shared.cluster.is_started(node);
    let within = shared.ready_within;
    let pid = shared.cluster.pid(node).filter(|_| runs);
    let is_member = shared.targets.is_member(place);
    drop(shared);
    if !runs && !is_member {
        return Err(Refusal::invalid(format!("node {node} is no member: the fault `join` starts it")));
    }
    if !runs && !matches!(action, "start" | "restart") {
        return Err(Refusal::invalid(format!("node {node} is not running")));
    }
    let what = format!("node {node} was not {done}");
    match action {
        "restart" if runs => {
            session.begin(&json!({"restart": node}))?;
            let again = |shared: &RunContext| shared.cluster.pid(node) != pid && answers(shared, node);
            until(session, END_WITHIN + within, &what, again).await?;
        }
        "start" | "restart" => {
            done = if runs { "already running" } else { "started" };
            session.start(node);
            until(session, within, &what, |shared| answers(shared, node)).await?;
        }
        "resume" => {
            let ids = session.resume(node);
            let lifted = |_: &RunContext| {
                session.faults().iter().all(|fault| fault.ended.is_some() || !ids.contains(&fault.id))
            };
            until(session, END_WITHIN, &what, lifted).await?;
        }
        "pause" => {
            session.begin(&json!({"pause": node}))?;
            let stopped = |shared: &RunContext| shared.cluster.state(node) == Some(NodeState::Stopped);
            until(session, END_WITHIN, &what, stopped).await?;
        }
        _ => {
            session.begin(&json!({action: node}))?;
            until(session, END_WITHIN, &what, |shared| !shared.cluster.is_started(node)).await?;
        }
    }
    Ok(json!({"status": "ok", "node": node, "action": done}))
}

/// Starts all nodes that are down, or another run if there is none.
///
/// # Errors
/// The cluster did not start.
pub(super) async fn start_all(lab: &Lab) -> Result<Json, Refusal> {
    let Ok(session) = lab.session() else {
        if lab.view.phase_name() == "ended" {
            lab.give(RunCommand::Start);
        }
        let within = lab.workload().cluster.ready_within + END_WITHIN;
        let deadline = Instant::now() + within * 4;
        while lab.session().is_err() {
            if let Some(failure) = lab.view.failure().filter(|_| !lab.is_asked_to_start()) {
                return Err(Refusal { status: 500, detail: failure });
            }
            if Instant::now() >= deadline {
                return Err(Refusal::late("the cluster did not start"));
            }
            tokio::time::sleep(POLL).await;
        }
        return Ok(
            json!({"status": "ok", "started": lab.workload().roster.first_members(), "already_running": [], "errors": []}),
        );
    };
    let (mut started, mut running, mut errors) = (Vec::new(), Vec::new(), Vec::new());
    let shared = session.shared()?;
    let places = session.nodes.iter().enumerate();
    let members: Vec<&String> =
        places.filter(|(place, _)| shared.targets.is_member(*place)).map(|(_, node)| node).collect();
    drop(shared);
    let all = futures_util::future::join_all(members.iter().map(|node| act(&session, node, "start"))).await;
    for (node, outcome) in members.into_iter().zip(all) {
        match outcome {
            Ok(done) if done["action"] == "started" => started.push(node),
            Ok(_) => running.push(node),
            Err(refusal) => errors.push(json!({"node": node, "error": refusal.detail})),
        }
    }
    let status = match (errors.is_empty(), started.is_empty()) {
        (true, _) => "ok",
        (false, false) => "partial",
        (false, true) => "error",
    };
    Ok(json!({"status": status, "started": started, "already_running": running, "errors": errors}))
}

/// Stops all nodes that run.
///
/// # Errors
/// One did not end.
pub(super) async fn stop_all(session: &Session) -> Result<Json, Refusal> {
    let shared = session.shared()?;
    let running: Vec<&String> = session.nodes.iter().filter(|node| shared.cluster.is_started(node)).collect();
    drop(shared);
    let all = futures_util::future::join_all(running.iter().map(|node| act(session, node, "stop"))).await;
    all.into_iter().collect::<Result<Vec<_>, _>>()?;
    Ok(json!({"status": "ok", "stopped": running}))
}

fn answers(shared: &RunContext, node: &str) -> bool {
    shared.cluster.is_started(node) && !shared.readiness.waiting().iter().any(|waiting| waiting == node)
}

/// Waits for a condition, without keeping the system alive meanwhile.
pub(super) async fn until(
    session: &Session,
    within: Duration,
    what: &str,
    mut holds: impl FnMut(&RunContext) -> bool,
) -> Result<(), Refusal> {
    let deadline = Instant::now() + within;
    while !holds(&*session.shared()?) {
        if Instant::now() >= deadline {
            let seconds = within.as_secs();
            return Err(Refusal::late(format!("{what} within {seconds} s; its log may say why")));
        }
        tokio::time::sleep(POLL).await;
    }
    Ok(())
}
