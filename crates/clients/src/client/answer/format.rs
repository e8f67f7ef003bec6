//! Interpreting answers: where to find values in them, and which outcome they mean.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json_borrow::Value as Json;

use super::body::{Body, DEEPEST};
use super::place::{Place, find};
use super::rule::{Meaning, Rule};
use super::status::Status;
use super::{Answer, Purpose, ValueKind, beginning, number_of, quote, text_of, to_value};
use crate::client::fields;
use crate::client::lines::MessagePattern;
use crate::client::metadata::Metadata;
use histories::history::Held;
use histories::history::refused::UNCOMMITTED;
use histories::history::spelling::siblings;
use histories::history::{Entry, Name, Outcome, Value, Version};
use loads::Step;

/// The most entries of a log that are recorded although they are not committed.
const MAX_PENDING: usize = 100;
/// The length of an excerpt from an error's body if the protocol has no place for its message, in characters.
const QUOTED_CHARS: usize = 120;
/// The statuses that send the same request to another address (RFC 9110, sections 15.4.8 and 15.4.9).
const REDIRECTS: [u16; 2] = [307, 308];
/// The status of a server that cannot serve yet (RFC 9110, section 15.6.4).
const UNAVAILABLE: u16 = 503;

/// How to interpret the answers of one operation.
#[derive(Clone, Debug, Default)]
pub(in crate::client) struct AnswerFormat {
    pub rules: Vec<Rule>,
    pub value: Vec<Place>,
    pub ts: Vec<Place>,
    pub origin: Vec<Place>,
    pub error: Vec<Place>,
    /// Snapshots, and reads that return all keys: the map (or list) of keys. Logs over HTTP: the list of entries.
    pub entries: Vec<Place>,
    /// Logs only: the pattern of lines with an entry, instead of `entries`.
    pub entry: Option<MessagePattern>,
    /// Logs over HTTP only: whether entries without a value are left out.
    pub no_ops: bool,
    /// Logs only: whether the answer begins with the newest entry.
    pub newest_first: bool,
    /// Logs over HTTP only: within an entry, its number.
    pub offset: Vec<Place>,
    /// Logs over HTTP only: the number of committed entries, or the index of the last one, from 0. Others are left out.
    pub committed: Vec<Place>,
    pub last_committed: Vec<Place>,
    /// With `entries`: within an entry of a list, its key.
    pub key: Vec<Place>,
    /// Where to find metadata; `None`: the answers have none.
    pub metadata: Option<Box<Metadata>>,
    /// Whether versions are to be detected, so that all possible ones are recorded.
    pub detects_versions: bool,
    /// Reads only: an answer "no such key" may have the version of the delete.
    pub tombstones: bool,
    /// Whether it is of a custom operation, whose output is whatever the node says: `false` is no refusal.
    pub is_custom: bool,
    /// Whether the output is a value that a client wrote, which is never empty or 0.
    pub returns_written: bool,
}

/// The keys of a node, and members that may be versions.
type Snapshot = (BTreeMap<Arc<str>, Held>, Option<String>);

impl AnswerFormat {
    /// Interprets the answer with `status` and `body` to an operation with the key and value `asked`.
    pub fn interpret(
        &self,
        purpose: Purpose,
        kind: ValueKind,
        (key, asked): (&str, &Value),
        status: Status,
        body: &[u8],
    ) -> Answer {
        let body = Body::new(body);
        let mut answer = self.apply_rules(purpose, kind, (key, asked), status, &body);
        let is_whole_store = purpose == Purpose::Read && !self.entries.is_empty();
        if self.detects_versions && answer.outcome == Outcome::Ok && !answer.value.is_nil() && !is_whole_store
        {
            answer.fields = body.json.as_ref().and_then(fields::of);
        }
        if let Some(list) = self.several_values(purpose, &answer, &body) {
            let mut fields = answer.parsed_fields().unwrap_or_default();
            fields[siblings::MEMBER] = list.iter().map(|json| to_value(json, kind).to_json()).collect();
            answer.fields = Some(fields.to_string());
        }
        if let Some(metadata) = &self.metadata {
            metadata.complete(&mut answer, &body);
        }
        if purpose == Purpose::Status
            && answer.outcome == Outcome::Ok
            && answer.claim.as_ref().is_none_or(|claim| claim.role.is_none())
        {
            let answer = self.not_understood(purpose, asked, &body, "the answer has no role".into());
            return Answer { unsupported: true, ..answer };
        }
        answer
    }

    /// The list of which the value is the first element, if it has more.
    fn several_values<'b>(
        &self,
        purpose: Purpose,
        answer: &Answer,
        body: &'b Body<'_>,
    ) -> Option<&'b [Json<'b>]> {
        let is_value = purpose == Purpose::Read && self.entries.is_empty() && !answer.value.is_nil();
        let place = self.value.first().filter(|_| is_value && answer.outcome == Outcome::Ok)?;
        let Place::Pointer(pointer) = place else { return None };
        pointer.list_of_first(body.json.as_ref()?).filter(|list| list.len() > 1)
    }

    fn apply_rules(
        &self,
        purpose: Purpose,
        kind: ValueKind,
        (key, asked): (&str, &Value),
        status: Status,
        body: &Body<'_>,
    ) -> Answer {
        if purpose != Purpose::Ready && body.is_too_deep {
            let error = format!("the answer is nested more than {DEEPEST} deep");
            return self.not_understood(purpose, asked, body, error);
        }
        let rule = self.rules.iter().find(|rule| rule.applies(status, body));
        let meaning = match rule {
            Some(rule) => rule.meaning,
            None => self.default_meaning(purpose, status, body),
        };
        let message = || self.message(status, body);
        let not_understood = |error: String| self.not_understood(purpose, asked, body, error);
        match meaning {
            Meaning::Miss if purpose == Purpose::List => Answer::ok(list_of(&[]), None),
            Meaning::Miss if purpose == Purpose::Map => Answer::ok(map_of([]), None),
            Meaning::Miss if self.tombstones => {
                Answer::ok(Value::Nil, self.version(body.json.as_ref(), body.text))
            }
            Meaning::Miss => Answer::ok(Value::Nil, None),
            Meaning::Fail => {
                let optional = matches!(purpose, Purpose::Snapshot | Purpose::Status | Purpose::Read);
                let unsupported = optional && status.is_lasting();
                let failed = Answer::broken(Outcome::Fail, asked, message());
                let is_named = rule.is_some() || REDIRECTS.contains(&status.as_http());
                let failed = if is_named { failed.refusal() } else { failed };
                Answer { unsupported, status: Some(status.as_http()), ..failed }
            }
            Meaning::Info => Answer::broken(Outcome::Info, asked, message()),
            Meaning::NotUnderstood => not_understood(format!("status {status}, not understood")),
            Meaning::Ok if rule.is_none() && status == Status::OK && self.is_value_unset(body) => {
                let error = "the value is not set, and no rule says whether that is a `miss`";
                not_understood(error.into())
            }
            Meaning::Ok if self.is_custom => match self.as_given(kind, body) {
                Some(output) => Answer::ok(output, None),
                None => not_understood("the answer has no value".into()),
            },
            Meaning::Ok => match purpose {
                Purpose::History => match &self.entry {
                    Some(entry) => {
                        let shown = entry.entries(body.text.unwrap_or_default(), key, kind);
                        if self.newest_first { shown.reversed() } else { shown }
                    }
                    None => self.log(purpose, kind, body).unwrap_or_else(not_understood),
                },
                Purpose::List => self.list(kind, key, body).unwrap_or_else(not_understood),
                Purpose::Map => self.map(kind, body).map_or_else(not_understood, |map| Answer::ok(map, None)),
                Purpose::Transact => {
                    self.steps(kind, asked, body).map_or_else(not_understood, |steps| Answer::ok(steps, None))
                }
                // The system has no tokens.
                Purpose::Obtain if self.value.is_empty() => Answer::ok(Value::Nil, None),
                Purpose::Ready | Purpose::Status | Purpose::Subscribe => Answer::ok(Value::Nil, None),
                Purpose::Send => Answer::ok(asked.clone(), None),
                Purpose::Write | Purpose::Delete => {
                    Answer::ok(asked.clone(), self.version(body.json.as_ref(), body.text))
                }
                Purpose::Read if !self.entries.is_empty() => match self.held(kind, body) {
                    Ok((mut held, _)) => {
                        let held = held.remove(key);
                        held.map_or_else(
                            || Answer::ok(Value::Nil, None),
                            |held| Answer::ok(held.value, held.version),
                        )
                    }
                    Err(reason) => not_understood(reason),
                },
                Purpose::Read | Purpose::Obtain => match body.find(&self.value).next() {
                    Some(found) => Answer::ok(
                        to_value(&found, kind),
                        match found.is_null() && !self.tombstones {
                            true => None,
                            false => self.version(body.json.as_ref(), body.text),
                        },
                    ),
                    None => not_understood("the answer has no value".into()),
                },
                Purpose::Snapshot => match self.held(kind, body) {
                    Ok((held, fields)) => Answer { fields, ..Answer::held(held) },
                    Err(reason) => Answer { unsupported: true, ..not_understood(reason) },
                },
            },
        }
    }

    /// Whether a field of protobuf shows its default as the value. It does so for a missing key and for a refusal alike.
    fn is_value_unset(&self, body: &Body<'_>) -> bool {
        let is_default = |found: Cow<'_, Json>| {
            found.as_str() == Some("") || self.returns_written && found.as_f64() == Some(0.0)
        };
        !self.is_custom && self.entries.is_empty() && body.find(&self.value).next().is_some_and(is_default)
    }

    /// The places that are looked for in the whole answer, not within an entry. Each list has alternatives.
    pub fn outer_places(&self) -> impl Iterator<Item = &Vec<Place>> {
        let of_value = [&self.value, &self.ts, &self.origin].into_iter().filter(|_| self.entries.is_empty());
        let rules = self.rules.iter().map(|rule| &rule.places);
        let metadata = self.metadata.iter().flat_map(|metadata| metadata.places());
        of_value
            .chain([&self.error, &self.entries, &self.committed, &self.last_committed])
            .chain(rules)
            .chain(metadata)
    }

    /// What is at `value`. Without that, or at the empty pointer, it is the whole body: its JSON, or else its text.
    fn as_given(&self, kind: ValueKind, body: &Body<'_>) -> Option<Value> {
        let whole = || match (&body.json, body.text?.trim_end_matches(['\r', '\n'])) {
            (Some(json), _) => Some(to_value(json, kind)),
            (None, "") => Some(Value::Nil),
            (None, text) => Some(Value::Text(text.into())),
        };
        if self.value.is_empty() {
            return whole();
        }
        self.value.iter().find_map(|place| match place {
            Place::Pointer(pointer) if pointer.is_whole() => whole(),
            _ => body.find(std::slice::from_ref(place)).next().map(|found| to_value(&found, kind)),
        })
    }

    fn default_meaning(&self, purpose: Purpose, status: Status, body: &Body<'_>) -> Meaning {
        if purpose == Purpose::Ready {
            // Any other status may only mean that the path does not exist.
            let is_named = self.rules.iter().any(|rule| rule.meaning == Meaning::Ok);
            let is_refused = status.as_http() == UNAVAILABLE || self.error_message(body).is_some();
            return if is_named || is_refused { Meaning::Fail } else { Meaning::Ok };
        }
        let unknown = if purpose.mutates() { Meaning::Info } else { Meaning::Fail };
        match status.as_http() / 100 {
            _ if status.is_rejection() => Meaning::Fail,
            // Binary data is not an acknowledgement.
            2 if body.text.is_none() => Meaning::NotUnderstood,
            2 if self.error_message(body).is_some() => unknown,
            // The node may still have stored the value.
            2 if purpose.mutates() && !self.is_custom && body.is_denial() => unknown,
            // A rule defines acknowledgements, and this answer does not match it.
            2 if purpose.mutates()
                && self.rules.iter().any(|rule| rule.meaning == Meaning::Ok && rule.has_status(status)) =>
            {
                Meaning::NotUnderstood
            }
            2 => Meaning::Ok,
            // 307 and 308 ask to resend the request elsewhere, so it had no effect. 301 to 303 ask for a GET, which some
            // programs do after accepting a form. A node that redirects reads does not show its own state.
            _ if REDIRECTS.contains(&status.as_http()) && purpose.mutates() => Meaning::Fail,
            4 | 5 => unknown,
            _ => Meaning::NotUnderstood,
        }
    }

    fn not_understood(&self, purpose: Purpose, asked: &Value, body: &Body<'_>, error: String) -> Answer {
        let raw = Some(quote(body.bytes));
        Answer { raw, ..Answer::broken(purpose.unanswered(), asked, error) }
    }

    /// The message at an `error` place, unless it is empty, null, false or 0.
    fn error_message(&self, body: &Body<'_>) -> Option<String> {
        body.find(&self.error)
            .find(|found| {
                !matches!(&**found, Json::Null | Json::Bool(false))
                    && found.as_str() != Some("")
                    && found.as_i64() != Some(0)
            })
            .map(|found| text_of(&found).map_or_else(|| found.to_string(), Cow::into_owned))
    }

    fn message(&self, status: Status, body: &Body<'_>) -> String {
        let message = self.error_message(body).unwrap_or_else(|| beginning(body.bytes, QUOTED_CHARS));
        let message = message.trim();
        if message.is_empty() { format!("status {status}") } else { format!("status {status}: {message}") }
    }

    fn version(&self, json: Option<&Json<'_>>, text: Option<&str>) -> Option<Version> {
        let found = |found: Cow<'_, Json>| match &*found {
            Json::Str(text) => Version::from_text(text),
            other => Some(Version { ts: number_of(other)?, origin: Name::EMPTY }),
        };
        let Version { ts, origin: beside } = find(&self.ts, json, text).find_map(found)?;
        let origin: Option<Name> =
            find(&self.origin, json, text).find_map(|found| text_of(&found).map(|text| text.as_ref().into()));
        match origin {
            Some(origin) => Some(Version { ts, origin }),
            // An incomplete version would compare wrongly with complete ones.
            None if !self.origin.is_empty() => None,
            None => Some(Version { ts, origin: beside }),
        }
    }

    fn held(&self, kind: ValueKind, body: &Body<'_>) -> Result<Snapshot, String> {
        // Unlike a value, the map may be the whole body.
        let json = body.json.as_ref().ok_or("the answer is not JSON")?;
        let entries = self.collections(json).find(|found| found.is_object() || found.is_array());
        let entries = entries.ok_or("the answer has no map of keys")?;
        let mut fields: Vec<(Arc<str>, String)> = Vec::new();
        let mut entry = |key: &str, entry: &Json| -> Result<(Arc<str>, Held), String> {
            let value = find(&self.value, Some(entry), None).next();
            let value = value.ok_or_else(|| format!("the entry of {key} has no value"))?;
            let version = self.version(Some(entry), None);
            let (key, found) = (Arc::from(key), self.detects_versions.then(|| fields::of(entry)).flatten());
            fields.extend(found.map(|found| (Arc::clone(&key), found)));
            Ok((key, Held { value: to_value(&value, kind), version }))
        };
        let held: Result<BTreeMap<_, _>, String> = match entries {
            Json::Object(map) => map.iter().map(|(key, held)| entry(key, held)).collect(),
            Json::Array(list) => list
                .iter()
                .map(|held| {
                    let key =
                        find(&self.key, Some(held), None).find_map(|key| text_of(&key).map(Cow::into_owned));
                    entry(&key.ok_or("an entry of the list has no key")?, held)
                })
                .collect(),
            _ => Err("the answer has no map of keys".into()),
        };
        let fields = fields::by_key(fields).map(|fields| format!("{{\"entries\":{fields}}}"));
        Ok((held?, fields))
    }

    /// What `json` has at the places of `entries`.
    fn collections<'j>(&self, json: &'j Json<'j>) -> impl Iterator<Item = &'j Json<'j>> {
        self.entries.iter().filter_map(|place| match place {
            Place::Pointer(pointer) => pointer.find(json),
            Place::Base64(_) | Place::Regex(_) | Place::Same(_) => None,
        })
    }

    /// An `ok` answer whose value is a list. Its items are found as the entries of a log are.
    fn list(&self, kind: ValueKind, key: &str, body: &Body<'_>) -> Result<Answer, String> {
        let shown = match &self.entry {
            Some(entry) => entry.entries(body.text.unwrap_or_default(), key, kind),
            None => self.log(Purpose::List, kind, body)?,
        };
        // Taken for an empty list, it would show that everything is lost.
        if shown.raw.is_some() {
            return Err("`entry` fits no line of the answer".into());
        }
        Ok(Answer::ok(list_of(shown.entries.as_deref().map_or(&[], Vec::as_slice)), None))
    }

    /// An object of names and values. They are found as the keys and values of a snapshot are, or in lines of text.
    fn map(&self, kind: ValueKind, body: &Body<'_>) -> Result<Value, String> {
        let Some(entry) = &self.entry else {
            let (held, _) = self.held(kind, body)?;
            return Ok(map_of(held.iter().map(|(name, held)| (&**name, &held.value))));
        };
        let found: Vec<_> =
            body.text.unwrap_or_default().lines().filter_map(|line| entry.read(line, kind)).collect();
        let named: Option<Vec<_>> =
            found.iter().map(|found| Some((found.key?, &found.entry.value))).collect();
        let named = named.ok_or("`entry` has no group `key` for the name")?;
        if named.is_empty() { Err("`entry` fits no line of the answer".into()) } else { Ok(map_of(named)) }
    }

    /// The steps of the transaction `asked`, with what was read. They may be the whole body, or JSON within a text.
    fn steps(&self, kind: ValueKind, asked: &Value, body: &Body<'_>) -> Result<Value, String> {
        let is_whole = |place: &Place| matches!(place, Place::Pointer(pointer) if pointer.is_whole());
        let steps = match body.find(&self.value).next() {
            Some(found) => match found.as_str() {
                Some(text) => {
                    let inner = Body::new(text.as_bytes());
                    inner.json.as_ref().map(|json| nested(json, kind))
                }
                None => Some(nested(&found, kind)),
            },
            None if self.value.iter().any(is_whole) => body.json.as_ref().map(|json| nested(json, kind)),
            None => None,
        };
        let steps = Value::from_json(&steps.ok_or("the answer has no list of steps")?);
        Step::must_answer(asked, &steps)?;
        Ok(steps)
    }

    /// An `ok` history of the entries of a log.
    fn log(&self, purpose: Purpose, kind: ValueKind, body: &Body<'_>) -> Result<Answer, String> {
        let json = body.json.as_ref().ok_or("the answer is not JSON")?;
        let found = || self.collections(json);
        // `null` is an empty list in Go, unless the answer is a refusal.
        let is_empty = || found().any(Json::is_null) && !body.is_denial();
        let entries = match found().find_map(Json::as_array) {
            Some(entries) => entries,
            None if is_empty() => &[],
            None => return Err("the answer has no list of entries".into()),
        };
        let entry = |(place, entry): (usize, &Json)| {
            let found = find(&self.value, Some(entry), None).next();
            let value = match found.filter(|found| !self.no_ops || !found.is_null()) {
                Some(value) => to_value(&value, kind),
                None if self.no_ops => return None,
                None if purpose == Purpose::List => {
                    return Some(Err(format!("item {place} of the list has no value")));
                }
                None => {
                    return Some(Err(format!(
                        "entry {place} of the log has no value (with `no-ops = true` in [history] such entries are left out)"
                    )));
                }
            };
            Some(Ok(Entry {
                value,
                offset: find(&self.offset, Some(entry), None).find_map(|at| text_of(&at)?.parse().ok()),
                ts: find(&self.ts, Some(entry), None).find_map(|at| number_of(&at)),
            }))
        };
        let number = |places| find(places, Some(json), None).find_map(|found| found.as_i64());
        let committed = number(&self.committed).or_else(|| Some(number(&self.last_committed)? + 1));
        let committed = committed.map_or(usize::MAX, |count| usize::try_from(count).unwrap_or_default());
        let numbered = entries.iter().enumerate();
        let shown: Result<Vec<Entry>, String> = match self.newest_first {
            true => numbered.rev().take(committed).filter_map(entry).collect(),
            false => numbered.take(committed).filter_map(entry).collect(),
        };
        let mut shown = Answer::shown(shown?);
        let pending = entries.len().saturating_sub(committed);
        let numbered = entries.iter().enumerate();
        let pending: Vec<_> = match self.newest_first {
            true => numbered.take(pending.min(MAX_PENDING)).filter_map(entry).collect(),
            false => numbered.skip(committed).take(MAX_PENDING).filter_map(entry).collect(),
        };
        if !pending.is_empty() {
            let values = pending.into_iter().flatten().map(|entry| entry.value.to_json());
            shown.fields = Some(serde_json::json!({ UNCOMMITTED: values.collect::<Vec<_>>() }).to_string());
        }
        // `value` may be the wrong place.
        let is_suspect = self.no_ops
            && !entries.is_empty()
            && shown.entries.as_ref().is_some_and(|shown| shown.is_empty());
        Ok(Answer { raw: is_suspect.then(|| quote(body.bytes)), ..shown })
    }
}

/// [`to_value`] for the items of lists within lists.
fn nested(json: &Json<'_>, kind: ValueKind) -> serde_json::Value {
    match json.as_array() {
        Some(items) => items.iter().map(|item| nested(item, kind)).collect(),
        None => to_value(json, kind).to_json(),
    }
}

fn map_of<'a>(members: impl IntoIterator<Item = (&'a str, &'a Value)>) -> Value {
    Value::from_json(&members.into_iter().map(|(name, value)| (name, value.to_json())).collect())
}

fn list_of(entries: &[Entry]) -> Value {
    Value::from_json(&entries.iter().map(|entry| entry.value.to_json()).collect())
}
