//! The answers of an attempt as a history, in which versions are detected as in a run.

use std::sync::Arc;
use std::time::{Duration, Instant};

use serde_json::Value as Json;

use clients::client::{Answer, Request};
use histories::history::spelling::{Spelling, detect_versions};
use histories::history::{Body, History, Name, Op, Outcome};

/// The successful operations so far, as a run records them.
pub(super) struct Answers {
    history: History,
    pub(super) fields: Vec<(usize, Json)>,
    began: Instant,
    /// Whether a response had a version at the protocol's location.
    has_version: bool,
}

impl Answers {
    pub fn new(nodes: &[String]) -> Self {
        let mut history = History::default();
        history.contract.nodes = nodes.to_vec();
        Self { history, fields: Vec::new(), began: Instant::now(), has_version: false }
    }

    /// Records an operation at `node` that took `time`.
    pub fn add(&mut self, node: &str, request: &Request<'_>, answer: &Answer, time: Duration) {
        if answer.outcome != Outcome::Ok {
            return;
        }
        let held = answer.snapshot.iter().flat_map(|held| held.values());
        self.has_version |= answer.version.is_some() || held.into_iter().any(|held| held.version.is_some());
        let index = self.history.ops.len();
        let returned = self.began.elapsed();
        let ns = |time: Duration| u64::try_from(time.as_nanos()).unwrap_or(u64::MAX);
        self.fields.extend(answer.parsed_fields().map(|fields| (index, fields)));
        let mut op = Op::invoked(index as u64, ns(returned.saturating_sub(time)), 0, request.f.into());
        op.key = Some(request.key).filter(|key| !key.is_empty()).map(Name::new);
        (op.value, op.node) = (answer.value.clone(), Some(node.into()));
        op.complete(index as u64, ns(returned), Outcome::Ok);
        op.set_version(answer.version);
        if let Some(held) = &answer.snapshot {
            let held = held.iter().map(|(key, held)| (Name::new(key), held.clone()));
            op.details_mut().body = Body::Snapshot(Arc::new(held.collect()));
        }
        self.history.ops.push(op);
    }

    /// Whether a response had a version at the protocol's location.
    pub fn has_version(&self) -> bool {
        self.has_version
    }

    /// The versions a run would detect. Consumes the responses.
    pub(super) fn detect(&mut self) -> Spelling {
        detect_versions(&mut self.history, std::mem::take(&mut self.fields));
        self.history.spelling.take().unwrap_or_default()
    }
}
