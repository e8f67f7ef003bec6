//! A session's displayed state, events and time series, bounded in size.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde_json::{Value as Json, json};
use tokio::sync::broadcast;

use super::Tour;
use super::session::Session;
use histories::history::{Harm, Maintenance};
use workload::Workload;

/// Maximum samples kept: 10 minutes.
const FIGURES: usize = 2400;
/// The most events that are kept.
const EVENTS: usize = 300;
/// Maximum responses to manual requests kept.
const ANSWERS: usize = 20;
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

#[derive(Default)]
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
            "nodes": workload.roster.replicas(),
            "members": workload.has(Maintenance::Leave) || workload.roster.members.leave.is_some() || !workload.roster.members.spare.is_empty(),
            "wipes": workload.does(Harm::LosesFiles),
            "versions": workload.roster.versions,
            "commands": Vec::from_iter(workload.roster.commands.keys()),
            "kind": workload.load.kind.name,
            "clients": workload.load.clients,
            "rate": workload.load.rate,
            "traced": workload.traced,
            "tour": tour.map(Tour::describe),
        });
        let seen = PageState { workload: described, phase: "starting", ..PageState::default() };
        Self { seen: Mutex::new(seen), stream: broadcast::channel(WAITING).0 }
    }

    pub(super) fn tell(&self, event: &'static str, data: &Json) {
        // Fails if nobody listens.
        let _ = self.stream.send(Message::new(event, data));
    }

    /// Whether a page is open.
    pub fn is_watched(&self) -> bool {
        self.stream.receiver_count() > 0
    }

    pub fn phase_name(&self) -> &'static str {
        self.seen.lock().phase
    }

    /// Changes the phase. A new run clears the view.
    pub fn phase(&self, phase: &'static str) {
        let mut seen = self.seen.lock();
        seen.phase = phase;
        if phase == "starting" {
            *seen = PageState { workload: seen.workload.take(), phase, ..PageState::default() };
        }
        self.tell("phase", &json!({"phase": phase, "failures": []}));
    }

    /// The run has ended, with these failures.
    pub fn end(&self, failures: Vec<Json>) {
        let mut seen = self.seen.lock();
        seen.phase = "ended";
        (seen.state, seen.replicas) = (Json::Null, Json::Null);
        self.tell("phase", &json!({"phase": "ended", "failures": failures}));
        seen.failures = failures;
    }

    /// Why the last run failed.
    pub fn failure(&self) -> Option<String> {
        let seen = self.seen.lock();
        seen.failures.first().filter(|_| seen.phase == "ended")?["what"].as_str().map(str::to_owned)
    }

    /// Publishes a check result.
    pub fn checked(&self, summary: Json) {
        let mut seen = self.seen.lock();
        self.tell("check", &summary);
        seen.check = summary;
    }

    /// Publishes an event. `kind` sets its colour: `fault`, `lifted`, `node`, `load` or `bad`.
    pub fn event(&self, at: Duration, kind: &str, text: &str) {
        let event = json!({"at_s": at.as_secs_f64(), "kind": kind, "text": text});
        let mut seen = self.seen.lock();
        self.tell("event", &event);
        push(&mut seen.events, event, EVENTS);
    }

    /// Publishes a manual request's response.
    pub fn answered(&self, answer: &Json) {
        let mut seen = self.seen.lock();
        self.tell("answer", answer);
        push(&mut seen.answers, answer.clone(), ANSWERS);
    }

    pub(super) fn state(&self, state: Json) {
        let mut seen = self.seen.lock();
        if seen.state != state {
            self.tell("state", &state);
            seen.state = state;
        }
    }

    /// `figures`: time, operations by outcome, latencies. `now`: what is not kept: bytes by link, operations by node, clients.
    pub(super) fn figures(&self, figures: Json, now: &Json) {
        let mut seen = self.seen.lock();
        self.tell("figures", &json!({"figures": figures, "now": now}));
        push(&mut seen.figures, figures, FIGURES);
    }

    pub(super) fn replicas(&self, replicas: Json) {
        let mut seen = self.seen.lock();
        if seen.replicas != replicas {
            self.tell("replicas", &replicas);
            seen.replicas = replicas;
        }
    }

    /// Everything that a new page needs, and the stream of what follows.
    pub fn watch(&self, session: Option<&Session>) -> (Message, broadcast::Receiver<Message>) {
        let shared = session.and_then(|session| session.shared().ok());
        let seen = self.seen.lock();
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
