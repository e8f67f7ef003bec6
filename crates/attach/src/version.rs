//! Detects versions in responses: first as a run does, then by how fields of any name change with writes.

use std::collections::BTreeMap;

use serde_json::Value as Json;

use super::runner::{FIRST_VALUE, OperationRunner};
use histories::history::{Number, Outcome, Value, Version};
use loads::register::{READ, WRITE};

type Members = BTreeMap<String, Json>;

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
        let (answer, _) = self.ask(at, WRITE.name, key, value);
        (answer.outcome == Outcome::Ok).then(|| self.shown(seen_at, key, value)).flatten()
    }

    /// Reads until the answer has `value`; returns its other members.
    fn shown(&mut self, place: usize, key: &str, value: &Value) -> Option<Members> {
        let (answer, _) = self.read_until(place, READ.name, key, value)?;
        let mut members = Members::new();
        flatten(&answer.parsed_fields()?, "", &mut members);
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
