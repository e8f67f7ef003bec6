//! What a client has made of a node's answer, and the values in it.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json_borrow::Value as Json;

use histories::history::Held;
use histories::history::reader::REFUSAL;
use histories::history::recorder::{Answered, Completion};
use histories::history::{Claim, Entry, Number, Outcome, Value, Version};
use loads::{OpSpec, Shape};
use network::wide;

pub(super) mod body;
pub(super) mod format;
pub(super) mod place;
pub(super) mod rule;
pub(super) mod status;

/// The length of an excerpt from a body that was not understood, in characters.
const RAW_CHARS: usize = 512;
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answer {
    pub outcome: Outcome,
    /// `ok` operation with an output: that, [`Value::Nil`] for "no such key". Otherwise the value of the request.
    pub value: Value,
    pub version: Option<Version>,
    /// Members of the answer that may be its version, if the protocol does not say which is; of a snapshot, those of
    /// its `entries`. It is the text of a JSON object.
    pub fields: Option<String>,
    /// `ok` snapshot: the keys and values of the node.
    pub snapshot: Option<Arc<BTreeMap<Arc<str>, Held>>>,
    /// `ok` history: the entries, the oldest first.
    pub entries: Option<Arc<Vec<Entry>>>,
    /// What the answer says about the node and the quorum, whatever the outcome.
    pub claim: Option<Box<Claim>>,
    /// A readable reason if the outcome is not `ok`.
    pub error: Option<String>,
    /// What a client program has returned although the outcome is not `ok`.
    pub failed_output: Option<Box<Value>>,
    /// The body (at most 512 characters) of an answer that was not understood.
    pub raw: Option<String>,
    /// The node does not support the operation: a snapshot must be assembled from reads, the leader is unknown, and a
    /// refused read does not tell whether there is such a key.
    pub unsupported: bool,
    /// `fail`: the HTTP status, or the one nearest to that of gRPC.
    pub status: Option<u16>,
    /// The token for the session's next requests, if the answer has one.
    pub token: Option<Arc<str>>,
    /// `fail`: the nodes to ask instead, by id or address; the first known one counts.
    pub hints: Vec<String>,
    /// The connection was refused, so nothing was sent.
    pub refused: bool,
    /// The node answered, whatever it said.
    pub answered: bool,
    /// The process of the client program that served this client has ended, and with it the driver's session and locks.
    pub is_session_lost: bool,
}

impl Answer {
    /// An operation with `outcome` because of `error`.
    pub fn broken(outcome: Outcome, value: &Value, error: impl Into<String>) -> Self {
        Self { error: Some(error.into()), ..Self::bare(outcome, value.clone()) }
    }

    /// An `ok` history.
    pub fn shown(entries: Vec<Entry>) -> Self {
        Self { entries: Some(Arc::new(entries)), ..Self::ok(Value::Nil, None) }
    }

    /// With the entries of a history in reverse order.
    fn reversed(mut self) -> Self {
        if let Some(entries) = self.entries.as_mut().map(Arc::make_mut) {
            entries.reverse();
        }
        self
    }

    /// An `ok` snapshot.
    pub fn held(held: BTreeMap<Arc<str>, Held>) -> Self {
        Self { snapshot: Some(Arc::new(held)), ..Self::ok(Value::Nil, None) }
    }

    pub(super) fn ok(value: Value, version: Option<Version>) -> Self {
        Self { version, ..Self::bare(Outcome::Ok, value) }
    }

    fn bare(outcome: Outcome, value: Value) -> Self {
        Self {
            outcome,
            value,
            version: None,
            fields: None,
            snapshot: None,
            entries: None,
            claim: None,
            error: None,
            failed_output: None,
            raw: None,
            unsupported: false,
            status: None,
            token: None,
            hints: Vec::new(),
            refused: false,
            answered: false,
            is_session_lost: false,
        }
    }

    /// Marks a `fail` as a refusal that the protocol names. A node that works may give one, as opposed to an error.
    pub(super) fn refusal(self) -> Self {
        Self { fields: Some(format!(r#"{{"{REFUSAL}":true}}"#)), ..self }
    }

    pub fn is_refusal(&self) -> bool {
        self.outcome == Outcome::Fail && self.fields.as_ref().is_some_and(|fields| fields.contains(REFUSAL))
    }

    /// What it returned, as a checker sees it.
    pub fn output(&self) -> Value {
        match &self.entries {
            _ if self.outcome != Outcome::Ok => self.failed_output.as_deref().cloned().unwrap_or_default(),
            Some(entries) => Value::from_json(&entries.iter().map(|entry| entry.value.to_json()).collect()),
            None => self.value.clone(),
        }
    }

    /// The form that the history records.
    pub fn completion(&self) -> Answered<'_> {
        let completion = Completion {
            outcome: self.outcome,
            value: Some(&self.value),
            version: self.version.as_ref(),
            fields: None,
            snapshot: self.snapshot.as_deref(),
            entries: self.entries.as_ref().map(|entries| entries.as_slice()),
            claim: self.claim.as_deref(),
            error: self.error.as_deref(),
            raw: self.raw.as_deref(),
        };
        Answered { completion, fields: self.fields.as_deref() }
    }

    /// [`Answer::fields`], parsed.
    pub fn parsed_fields(&self) -> Option<serde_json::Value> {
        serde_json::from_str(self.fields.as_ref()?).ok()
    }
}

/// How values are compared.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ValueKind {
    /// `17`, `"17"` and `17.0` are equal; other values are compared as they are.
    #[default]
    Number,
    /// Everything is text: `17` and `"17"` are equal, `"17.0"` differs.
    Text,
    /// As JSON.
    Json,
}

histories::named!(ValueKind { Number = "number", Text = "text", Json = "json" });

/// The kind of an operation; decides the meaning of an answer that no rule matches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// Changes the store.
    Write,
    /// Removes a key.
    Delete,
    /// Changes the store and returns a value.
    Obtain,
    /// Performs the steps of a transaction, and returns them with what was read.
    Transact,
    /// Reads one key.
    Read,
    /// Reads all keys of a node.
    Snapshot,
    /// Sends a message for others: a broadcast or a publication.
    Send,
    /// Reads the entries of a topic's log.
    History,
    /// Reads a list of values under one key.
    List,
    /// Reads named values under one key.
    Map,
    /// Subscribes to later messages.
    Subscribe,
    /// Reads the node's role and term.
    Status,
    /// Checks whether the node is up: any answer will do.
    Ready,
}

impl Purpose {
    pub(super) fn of(op: &OpSpec) -> Self {
        match (op.mutates(), op.input, op.output) {
            (_, Shape::Steps, _) => Purpose::Transact,
            (true, ..) if op.has_output() => Purpose::Obtain,
            (true, Shape::Nothing, _) => Purpose::Delete,
            (true, Shape::Message, _) => Purpose::Send,
            (true, ..) => Purpose::Write,
            (false, _, Shape::List) => Purpose::List,
            (false, _, Shape::Map) => Purpose::Map,
            (false, _, Shape::Log) => Purpose::History,
            (false, ..) => Purpose::Read,
        }
    }

    /// Whether it changes the store.
    pub fn mutates(self) -> bool {
        matches!(self, Purpose::Write | Purpose::Delete | Purpose::Obtain | Purpose::Transact | Purpose::Send)
    }

    /// The outcome of an operation that was sent but not answered.
    pub fn unanswered(self) -> Outcome {
        if self.mutates() { Outcome::Info } else { Outcome::Fail }
    }
}

/// An excerpt from a body that was not understood.
pub(super) fn quote(bytes: &[u8]) -> String {
    beginning(bytes, RAW_CHARS)
}

fn beginning(bytes: &[u8], chars: usize) -> String {
    // A character has at most four bytes.
    let bytes = &bytes[..bytes.len().min(chars * 4)];
    String::from_utf8_lossy(bytes).chars().take(chars).collect()
}

/// The text of a scalar.
pub(super) fn text_of<'j>(json: &'j Json<'_>) -> Option<Cow<'j, str>> {
    match json {
        Json::Str(text) => Some(Cow::Borrowed(text)),
        Json::Number(number) => Some(Cow::Owned(serde_json::Number::from(*number).to_string())),
        Json::Bool(truth) => Some(Cow::Borrowed(if *truth { "true" } else { "false" })),
        _ => None,
    }
}

/// A number, or a string that contains one in JSON syntax.
pub(super) fn number_of(json: &Json) -> Option<Number> {
    match json {
        Json::Str(text) => {
            Number::from_json(&serde_json::Value::Number(serde_json::from_str(text.trim()).ok()?))
        }
        Json::Number(_) => Number::from_json(&json.into()),
        _ => None,
    }
}

pub(super) fn to_value(json: &Json, kind: ValueKind) -> Value {
    match kind {
        ValueKind::Number => match number_of(json) {
            // As a float it would equal its neighbours.
            Some(Number::Float(_)) if text_of(json).is_some_and(|text| wide::exceeds_i64(text.trim())) => {
                to_value(json, ValueKind::Text)
            }
            Some(number) => Value::Number(number),
            None => Value::from_json(&json.into()),
        },
        ValueKind::Text => match text_of(json) {
            // The values of the load are whole numbers.
            Some(text) => match text.parse::<i64>().ok().filter(|number| number.to_string() == text) {
                Some(number) => Value::int(number),
                None => Value::Text(text.as_ref().into()),
            },
            None => Value::from_json(&json.into()),
        },
        ValueKind::Json => Value::from_json(&json.into()),
    }
}
