//! Detects versions in responses: first as a run does, then by how fields of any name change with writes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde_json::Value as Json;

use super::ask::{FIRST_VALUE, OperationRunner};
use crate::client::{Answer, Request};
use crate::history::spelling::{Spelling, detect_versions};
use crate::history::{History, Number, Op, Outcome, Value, Version};

type Members = BTreeMap<String, Json>;

/// The successful operations so far, as a run records them.
pub(super) struct Answers {
    history: History,
    fields: Vec<(usize, Json)>,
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
        self.fields.extend(answer.fields.iter().map(|fields| (index, (**fields).clone())));
        self.history.ops.push(Op {
            index: index as u64,
            end_index: Some(index as u64),
            process: 0,
            f: request.f.into(),
            key: Some(request.key).filter(|key| !key.is_empty()).map(Arc::from),
            value: answer.value.clone(),
            node: Some(node.into()),
            version: answer.version.clone(),
            invoked_ns: ns(returned.saturating_sub(time)),
            returned_ns: Some(ns(returned)),
            outcome: Outcome::Ok,
            error: None,
            snapshot: answer.snapshot.clone(),
            claim: None,
            entries: None,
        });
    }

    /// Whether a response had a version at the protocol's location.
    pub fn has_version(&self) -> bool {
        self.has_version
    }

    /// The versions a run would detect. Consumes the responses.
    fn detect(&mut self) -> Spelling {
        detect_versions(&mut self.history, std::mem::take(&mut self.fields));
        self.history.spelling.take().unwrap_or_default()
    }
}

/// The fields that order writes.
pub(super) enum VersionSource {
    /// Fields that a run detects automatically.
    Usual(Vec<String>),
    /// A number with a common name but no node id: a run uses it, but bases no violation on it.
    Possible(String),
    /// Fields that must be set in `client.version`: `clock of node`.
    Other(String),
    /// Fields a run would detect, and others that also behave like versions.
    Either(String, String),
}

impl OperationRunner<'_> {
    /// Finds the version fields of responses. `None`: no field behaves like one.
    pub(super) fn find_version(&mut self, writer: usize) -> Option<VersionSource> {
        let other = (0..self.nodes()).find(|place| *place != writer)?;
        let (mine, value) = self.fresh();
        let (theirs, _) = self.fresh();
        let (third, _) = self.fresh();
        let once = self.written(writer, writer, &mine, &value)?;
        // A version does not change with a write to another key; a clock does. Followers may refuse writes.
        let elsewhere = self.written(other, writer, &theirs, &value);
        let beside = self.written(writer, writer, &third, &Value::int(FIRST_VALUE - 1))?;
        let still = self.shown(writer, &mine, &value)?;
        // A smaller value, so that a field echoing it is not mistaken for a version.
        let again = self.written(writer, writer, &mine, &Value::int(FIRST_VALUE - 2))?;
        let usual = self.answers.borrow_mut().detect();
        if usual.sure && !usual.taken.is_empty() {
            return Some(VersionSource::Usual(usual.taken));
        }
        let elsewhere = elsewhere.as_ref().unwrap_or(&beside);
        let number = |members: &Members, name: &str| match members.get(name)? {
            Json::String(text) => Some(Version::from_text(text)?.ts),
            json => Number::from_json(json),
        };
        let is_timestamp = |name: &&String| {
            let of = |members| number(members, name);
            of(&once) == of(&still)
                && of(&once) < of(&again)
                && of(&once).is_some()
                && of(elsewhere).is_some()
        };
        let is_origin = |name: &&String| {
            let text = |members: &Members| members.get(*name).and_then(Json::as_str).map(str::to_owned);
            text(&once).is_some()
                && text(&once) == text(&again)
                && text(&once) != text(elsewhere)
                && text(elsewhere).is_some()
        };
        // Vector clock entries are named after nodes; none is a version by itself.
        let names = || once.keys().filter(|name| !self.is_node(name.rsplit('/').next().unwrap_or(name)));
        // There may be a per-key write count besides the version.
        let counts = |name: &&String| number(&once, name) == number(elsewhere, name);
        let timestamp = names().filter(is_timestamp).min_by_key(counts);
        let other = match (timestamp, names().find(is_origin)) {
            (Some(timestamp), Some(origin)) => Some(format!("{timestamp} of {origin}")),
            (timestamp, _) => timestamp.cloned().filter(|_| usual.taken.is_empty()),
        };
        match other.filter(|other| usual.taken != [other.as_str()]) {
            Some(other) if usual.taken.is_empty() => Some(VersionSource::Other(other)),
            Some(other) => Some(VersionSource::Either(usual.taken.join(" "), other)),
            None => match usual.taken.as_slice() {
                [] => None,
                [name] if !name.contains(" of ") => Some(VersionSource::Possible(name.clone())),
                _ => Some(VersionSource::Usual(usual.taken)),
            },
        }
    }

    /// Writes at one node and polls another for the value; returns the response fields. `None`: the write was rejected.
    fn written(&mut self, at: usize, seen_at: usize, key: &str, value: &Value) -> Option<Members> {
        let (answer, _) = self.ask(at, "write", key, value);
        (answer.outcome == Outcome::Ok).then(|| self.shown(seen_at, key, value)).flatten()
    }

    /// Reads until the answer has `value`; returns its other members.
    fn shown(&mut self, place: usize, key: &str, value: &Value) -> Option<Members> {
        let (answer, _) = self.read_until(place, "read", key, value)?;
        let mut members = Members::new();
        flatten(answer.fields.as_deref()?, "", &mut members);
        members.retain(|_, member| Value::from_json(member) != *value);
        Some(members)
    }
}

/// Adds the members of an answer with their paths: `meta/clock`.
fn flatten(json: &Json, path: &str, members: &mut Members) {
    match json {
        Json::Object(inner) => {
            for (name, json) in inner {
                let path = if path.is_empty() { name.clone() } else { format!("{path}/{name}") };
                flatten(json, &path, members);
            }
        }
        other => drop(members.insert(path.to_owned(), other.clone())),
    }
}
