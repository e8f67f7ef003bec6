//! A session's displayed state, events and time series, bounded in size.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::{Value as Json, json};
use tokio::sync::broadcast;
use tokio::time::MissedTickBehavior;

use super::session::Session;
use super::{Lab, Tour, lock, replicas, saved};
use crate::history::LoadKind;
use crate::report::progress::RunEvent;
use crate::run::stage::Stage;
use crate::run::world::RunContext;
use crate::workload::Workload;

/// Sampling interval.
const PERIOD: Duration = Duration::from_millis(250);
/// Maximum samples kept: 10 minutes.
const FIGURES: usize = 2400;
/// The most events that are kept.
const EVENTS: usize = 300;
/// Maximum responses to manual requests kept.
const ANSWERS: usize = 20;
/// The most clients of the load that are shown.
const SESSIONS: usize = 100;
/// Maximum messages queued for a slow page before it gets a new snapshot.
const WAITING: usize = 256;

/// An event of the stream.
#[derive(Clone, Debug)]
pub(super) struct Message {
    /// Its type.
    pub event: &'static str,
    /// Its JSON text.
    pub data: Arc<str>,
}

impl Message {
    fn new(event: &'static str, data: &Json) -> Self {
        Self { event, data: data.to_string().into() }
    }
}

/// The state that new pages get, and the stream for all.
pub(super) struct View {
    seen: Mutex<PageState>,
    stream: broadcast::Sender<Message>,
}

struct PageState {
    workload: Json,
    phase: &'static str,
    failures: Vec<Json>,
    state: Json,
    figures: VecDeque<Json>,
    events: VecDeque<Json>,
    answers: VecDeque<Json>,
    replicas: Json,
    check: Json,
}

impl View {
    pub fn new(workload: &Workload, tour: Option<&Tour>) -> Self {
        let described = json!({
            "name": workload.name,
            "about": workload.about,
            "file": workload.file.display().to_string(),
            "seed": workload.seed,
            "nodes": workload.cluster.nodes,
            "kind": workload.load.kind.name,
            "clients": workload.load.clients,
            "rate": workload.load.rate,
            "tour": tour.map(Tour::describe),
        });
        let seen = PageState {
            workload: described,
            phase: "starting",
            failures: Vec::new(),
            state: Json::Null,
            figures: VecDeque::new(),
            events: VecDeque::new(),
            answers: VecDeque::new(),
            replicas: Json::Null,
            check: Json::Null,
        };
        Self { seen: Mutex::new(seen), stream: broadcast::channel(WAITING).0 }
    }

    fn tell(&self, event: &'static str, data: &Json) {
        // Fails if nobody listens.
        let _ = self.stream.send(Message::new(event, data));
    }

    /// Whether a page is open.
    pub fn is_watched(&self) -> bool {
        self.stream.receiver_count() > 0
    }

    pub fn phase_name(&self) -> &'static str {
        lock(&self.seen).phase
    }

    /// Changes the phase. A new run clears the view.
    pub fn phase(&self, phase: &'static str) {
        let mut seen = lock(&self.seen);
        seen.phase = phase;
        if phase == "starting" {
            seen.failures.clear();
            seen.figures.clear();
            seen.events.clear();
            seen.answers.clear();
            (seen.state, seen.replicas, seen.check) = (Json::Null, Json::Null, Json::Null);
        }
        self.tell("phase", &json!({"phase": phase, "failures": []}));
    }

    /// The run has ended, with these failures.
    pub fn end(&self, failures: Vec<Json>) {
        let mut seen = lock(&self.seen);
        seen.phase = "ended";
        (seen.state, seen.replicas) = (Json::Null, Json::Null);
        self.tell("phase", &json!({"phase": "ended", "failures": failures}));
        seen.failures = failures;
    }

    /// Why the last run failed.
    pub fn failure(&self) -> Option<String> {
        let seen = lock(&self.seen);
        seen.failures.first().filter(|_| seen.phase == "ended")?["what"].as_str().map(str::to_owned)
    }

    /// Publishes a check result.
    pub fn checked(&self, summary: Json) {
        let mut seen = lock(&self.seen);
        self.tell("check", &summary);
        seen.check = summary;
    }

    /// Publishes an event. `kind` sets its colour: `fault`, `lifted`, `node`, `load` or `bad`.
    pub fn event(&self, at: Duration, kind: &str, text: &str) {
        let event = json!({"at_s": at.as_secs_f64(), "kind": kind, "text": text});
        let mut seen = lock(&self.seen);
        self.tell("event", &event);
        push(&mut seen.events, event, EVENTS);
    }

    /// Publishes a manual request's response.
    pub fn answered(&self, answer: &Json) {
        let mut seen = lock(&self.seen);
        self.tell("answer", answer);
        push(&mut seen.answers, answer.clone(), ANSWERS);
    }

    fn state(&self, state: Json) {
        let mut seen = lock(&self.seen);
        if seen.state != state {
            self.tell("state", &state);
            seen.state = state;
        }
    }

    /// `figures`: time, operations by outcome, latencies. `now`: what is not kept: bytes by link, operations by node, clients.
    fn figures(&self, figures: Json, now: &Json) {
        let mut seen = lock(&self.seen);
        self.tell("figures", &json!({"figures": figures, "now": now}));
        push(&mut seen.figures, figures, FIGURES);
    }

    fn replicas(&self, replicas: Json) {
        let mut seen = lock(&self.seen);
        if seen.replicas != replicas {
            self.tell("replicas", &replicas);
            seen.replicas = replicas;
        }
    }

    /// Everything that a new page needs, and the stream of what follows.
    pub fn watch(&self, session: Option<&Session>) -> (Message, broadcast::Receiver<Message>) {
        let shared = session.and_then(|session| session.shared().ok());
        let seen = lock(&self.seen);
        let receiver = self.stream.subscribe();
        // Lines may arrive twice, in the snapshot and in the stream; they are numbered.
        let lines: serde_json::Map<String, Json> =
            session.zip(shared).map_or_else(Default::default, |(session, shared)| {
                let recent = |node: &String| (node.clone(), json!(shared.cluster.log_since(node, 0)));
                session.nodes.iter().map(recent).collect()
            });
        let snapshot = json!({
            "workload": seen.workload,
            "phase": seen.phase,
            "failures": seen.failures,
            "state": seen.state,
            "figures": seen.figures,
            "events": seen.events,
            "answers": seen.answers,
            "replicas": seen.replicas,
            "check": seen.check,
            "lines": lines,
        });
        (Message::new("snapshot", &snapshot), receiver)
    }
}

fn push(list: &mut VecDeque<Json>, item: Json, most: usize) {
    if list.len() >= most {
        list.pop_front();
    }
    list.push_back(item);
}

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
        RunEvent::NodeReady { node, after } => {
            ("node", format!("{node} answers, {:.1} s after its start", after.as_secs_f64()))
        }
        RunEvent::NodeExited { node, expected: true, how } => ("node", format!("{node} ended: {how}")),
        RunEvent::NodeExited { node, how, .. } => ("bad", format!("{node} ended by itself: {how}")),
        RunEvent::FaultBegan { label, .. } => ("fault", label.clone()),
        RunEvent::FaultEnded { id, took_effect } => {
            let label = session.faults().into_iter().find(|fault| fault.id == *id)?.label;
            match took_effect {
                true => ("lifted", format!("lifted: {label}")),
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
    let protocol = shared.targets.protocol();
    let describe = |f| json!({"f": f, "key": LoadKind::has_key(f), "value": protocol.carries_value(f)});
    protocol.operations().map(describe).collect()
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
