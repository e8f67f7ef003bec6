//! Samples the counters, logs, links and replicas of a session for its [`View`](super::view::View).

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value as Json, json};
use tokio::time::MissedTickBehavior;

use super::session::Session;
use super::{Lab, replicas, saved};
use clients::load::SingleRequest;
use loads::OpSpec;
use reports::progress::RunEvent;
use run::context::RunContext;
use run::drive::stage::Stage;

/// Sampling interval.
const PERIOD: Duration = Duration::from_millis(250);
/// The most clients of the load that are shown.
const SESSIONS: usize = 100;

/// Shows a run until it ends.
pub(super) fn follow(lab: &Arc<Lab>, session: &Arc<Session>, stage: &Stage<'_>) {
    let (listening, changing, clock) = (Arc::clone(lab), Arc::clone(session), stage.shared.recorder.clock());
    stage.shared.progress.listen(move |event| {
        changing.note(event);
        if let Some((kind, text)) = describe(event, &changing) {
            listening.view.event(clock.elapsed(), kind, &text);
        }
    });
    lab.runtime.spawn(look(Arc::clone(lab), Arc::clone(session)));
    lab.runtime.spawn(look_at_replicas(Arc::clone(lab), Arc::clone(session)));
}

fn describe(event: &RunEvent, session: &Session) -> Option<(&'static str, String)> {
    Some(match event {
        RunEvent::Phase(_) | RunEvent::NodeStarted { .. } | RunEvent::Unsettled(_) => return None,
        RunEvent::Violation(headline, kind) => ("bad", format!("violation: {headline} [{kind}]")),
        RunEvent::NodeReady { node, after } => {
            ("node", format!("{node} answers, {:.1} s after its start", after.as_secs_f64()))
        }
        RunEvent::NodeUnready { node, why } => ("node", format!("{node} is not ready yet: {why}")),
        RunEvent::NodeExited { node, expected: true, how } => ("node", format!("{node} ended: {how}")),
        RunEvent::NodeExited { node, how, .. } => ("bad", format!("{node} ended by itself: {how}")),
        RunEvent::FaultBegan { label, .. } => ("fault", label.clone()),
        RunEvent::FaultEnded { id, took_effect, is_work } => {
            let label = session.faults().into_iter().find(|fault| fault.id == *id)?.label;
            match took_effect {
                true => ("lifted", format!("{}: {label}", if *is_work { "over" } else { "lifted" })),
                false => ("bad", format!("{label} did not take effect")),
            }
        }
        RunEvent::Warning(text) => ("bad", text.clone()),
    })
}

/// The previous sample, for computing changes.
struct PreviousSample {
    /// Operations by node and outcome.
    counts: Vec<[u64; 3]>,
    /// Bytes by link.
    bytes: Vec<u64>,
    /// The number of the next log line, by node.
    lines: Vec<u64>,
    /// Changes of the faults.
    changes: u64,
    /// Operations skipped because their clients were awaiting a response.
    skipped: u64,
}

async fn look(lab: Arc<Lab>, session: Arc<Session>) {
    let mut ticks = tokio::time::interval(PERIOD);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let nodes = session.nodes.len();
    let mut before = PreviousSample {
        counts: vec![[0; 3]; nodes],
        bytes: vec![0; session.links().count()],
        lines: vec![0; nodes],
        changes: 0,
        skipped: 0,
    };
    loop {
        ticks.tick().await;
        let Ok(shared) = session.shared() else { return };
        lab.view.state(json!({
            "nodes": session.describe_nodes(&shared),
            "links": session.describe_links(&shared),
            "datagrams": session.has_datagrams(&shared),
            "faults": session.describe_faults(),
            "past": session.describe_past_faults(),
            "load": session.load(),
            "vars": lab.workload().vars,
            "operations": operations(&shared),
            "folder": session.folder.display().to_string(),
        }));
        look_at_figures(&lab, &session, &shared, &mut before);
        look_at_logs(&lab, &session, &shared, &mut before);
        // Keep the saved workload in step with the session.
        let changes = session.changes();
        if changes != before.changes {
            before.changes = changes;
            let text = saved::workload(lab.workload(), &session, true);
            // The history writer detects a full disk.
            let _ = std::fs::write(session.folder.join("workload.toml"), text);
        }
    }
}

fn operations(shared: &RunContext) -> Vec<Json> {
    let describe = |op: &OpSpec| json!({"f": op.name, "key": op.has_key, "value": op.has_input(), "form": SingleRequest::form(op)});
    shared.targets.protocol().specs().map(describe).collect()
}

fn look_at_figures(lab: &Lab, session: &Session, shared: &RunContext, before: &mut PreviousSample) {
    let load = shared.targets.live();
    let (mut sums, mut nodes) = ([0; 3], Vec::new());
    for (place, before) in before.counts.iter_mut().enumerate() {
        let counts = load.node_counts(place);
        let counts = [counts.ok, counts.fail, counts.info];
        let new: [u64; 3] = std::array::from_fn(|at| counts[at] - before[at]);
        *before = counts;
        (0..3).for_each(|at| sums[at] += new[at]);
        nodes.push(json!([new.iter().sum::<u64>(), load.in_flight(place)]));
    }
    let [ok, fail, info] = sums;
    let mut latencies = load.take_latencies();
    latencies.sort_unstable();
    let quantile = |share: f64| {
        let at = (latencies.len() as f64 * share) as usize;
        latencies
            .get(at.min(latencies.len().saturating_sub(1)))
            .map(|took| (took.as_secs_f64() * 1e5).round() / 100.0)
    };
    let at_s = (shared.recorder.elapsed().as_secs_f64() * 100.0).round() / 100.0;
    let mut traffic = serde_json::Map::new();
    for ((from, to), before) in session.links().zip(&mut before.bytes) {
        let bytes = shared.network.counters(from, to).map_or(0, |counters| counters.bytes);
        if bytes > *before {
            traffic.insert(format!("{from} {to}"), json!(bytes - *before));
        }
        *before = bytes;
    }
    let figures = json!([at_s, ok, fail, info, quantile(0.5), quantile(0.99)]);
    let mut sessions = load.sessions();
    sessions.truncate(SESSIONS);
    let skipped = load.skipped_slots();
    let left_out = skipped - std::mem::replace(&mut before.skipped, skipped);
    let now = json!({"traffic": traffic, "nodes": nodes, "sessions": sessions, "left_out": left_out});
    lab.view.figures(figures, &now);
}

fn look_at_logs(lab: &Lab, session: &Session, shared: &RunContext, before: &mut PreviousSample) {
    let mut lines = serde_json::Map::new();
    for (node, next) in session.nodes.iter().zip(&mut before.lines) {
        let new = shared.cluster.log_since(node, *next);
        if let Some(last) = new.last() {
            *next = last.number + 1;
            lines.insert(node.clone(), json!(new));
        }
    }
    if !lines.is_empty() {
        lab.view.tell("lines", &Json::Object(lines));
    }
}

async fn look_at_replicas(lab: Arc<Lab>, session: Arc<Session>) {
    let mut looker = replicas::ReplicaReader::new(&session);
    loop {
        let began = std::time::Instant::now();
        if lab.view.is_watched() && session.must_not_settle().is_ok() {
            match looker.look(&session).await {
                Ok(replicas) => lab.view.replicas(replicas),
                Err(_) => return,
            }
        }
        // Poll less often if reading the state is slow.
        tokio::time::sleep((began.elapsed() * 10).max(Duration::from_secs(1))).await;
        if session.shared().is_err() {
            return;
        }
    }
}
