//! Single requests beside the load: `[[request]]` in a workload, and what somebody types in `harness lab`.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value as Json, json};

use super::sections::{self, text_schema};
use crate::client::{Protocol, Transport};
use crate::document::units::show_duration;
use crate::document::{Field, Key, Val, did_you_mean, key, list, table_schema};
use crate::fault::kinds::duration_schema;
use histories::history::{LoadKind, Number, Value};

/// The longest key and value, in bytes.
const MAX_BYTES: usize = 1000;

/// The word for whichever node leads when the request is due.
pub const LEADER: &str = "leader";

/// An operation with its arguments.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SingleRequest {
    /// One of [`Protocol::operations`].
    pub f: &'static str,
    /// Empty for a broadcast.
    pub key: Arc<str>,
    /// [`Value::Nil`] for operations that write none.
    pub value: Value,
}

/// `[[request]]`
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScheduledRequest {
    /// When it is sent, since the start of the load.
    pub at: Duration,
    /// The id of a node, or [`LEADER`].
    pub node: String,
    pub request: SingleRequest,
}

/// Why a request cannot be sent.
#[derive(Debug, thiserror::Error)]
pub enum RequestRefusal {
    /// What was expected instead.
    #[error("{0}")]
    Invalid(String),
    /// The value, and why it may be written twice.
    #[error("{0:?} {1}: each value is written once, so that a read shows which write it saw")]
    NotUnique(String, &'static str),
}

impl SingleRequest {
    /// A request as a person writes it.
    ///
    /// # Errors
    /// There is no such operation, or the protocol could change or misread the arguments: then a correct node would seem to lose
    /// the value.
    pub fn new(protocol: &Protocol, f: &str, key: &str, value: &str) -> Result<Self, RequestRefusal> {
        let invalid = |expected: String| Err(RequestRefusal::Invalid(expected));
        let Some(f) = protocol.operations().find(|known| *known == f) else {
            let known: Vec<&str> = protocol.operations().collect();
            let expected =
                did_you_mean(f, known.iter().copied(), &format!("expected {}", list(&known, "or")));
            return invalid(format!("there is no operation {f:?}: {expected}"));
        };
        let has_key = LoadKind::has_key(f);
        let (key, text) = (if has_key { key.trim() } else { "" }, value.trim());
        let is_name = |letter: char| letter.is_alphanumeric() || matches!(letter, '-' | '_' | '.');
        if has_key && (key.is_empty() || key.len() > MAX_BYTES || !key.chars().all(is_name)) {
            return invalid("expected a `key` of letters, digits, `-`, `_` and `.`".to_owned());
        }
        if !protocol.carries_value(f) {
            return Ok(Self { f, key: key.into(), value: Value::Nil });
        }
        let is_plain = |letter: char| is_name(letter) || matches!(letter, ',' | ':' | '!' | '?');
        // In a line, blanks separate the words of a request, unless the message is all of it.
        let may_have_blanks = !has_key || protocol.transport() == Transport::Http;
        let fits = |letter: char| is_plain(letter) || letter == ' ' && may_have_blanks;
        if text.is_empty() || text.len() > MAX_BYTES || !text.chars().all(fits) {
            let blanks = if may_have_blanks { "blanks" } else { "no blanks" };
            return invalid(format!("expected a `value` of letters, digits, `-_.,:!?` and {blanks}"));
        }
        let value = match text.parse::<i64>() {
            // In most stores both look the same.
            Ok(number) if f == "write" => Value::int(number),
            // In an answer it would be a number or nothing, not this text.
            _ if text.parse::<f64>().is_ok() || matches!(text, "true" | "false" | "null") => {
                return invalid(format!("{text:?} could be taken for something else: expected a word"));
            }
            _ => Value::Text(text.into()),
        };
        match is_of_the_load(f, &value) {
            true => Err(RequestRefusal::NotUnique(
                text.to_owned(),
                "is of the form that the load writes, unlike \"apple\"",
            )),
            false => Ok(Self { f, key: key.into(), value }),
        }
    }

    /// # Errors
    /// One of `earlier` writes the same.
    pub fn must_be_new<'r>(&self, mut earlier: impl Iterator<Item = &'r Self>) -> Result<(), RequestRefusal> {
        match !self.value.is_nil()
            && earlier.any(|other| (&other.key, &other.value) == (&self.key, &self.value))
        {
            true => Err(RequestRefusal::NotUnique(self.value.plain(), "was written before")),
            false => Ok(()),
        }
    }
}

/// Whether a load may write `value` by the operation `f`.
pub(crate) fn is_of_the_load(f: &str, value: &Value) -> bool {
    match value {
        Value::Number(Number::Int(number)) => *number > 0,
        // Programs that print other text right after a message are told apart by this form too.
        Value::Text(text) => {
            LoadKind::is_send(f)
                && text
                    .strip_prefix('m')
                    .is_some_and(|rest| rest.starts_with(|digit: char| digit.is_ascii_digit()))
        }
        _ => false,
    }
}

const KEYS: &[Key] = &[
    key("at", "when it is sent, from the start of the load", duration_schema),
    key("node", "the node that is asked, or leader", text_schema),
    key("f", "the operation, as in `mix` of [load]", text_schema),
    key("key", "the key or topic", text_schema),
    key("value", "what is written: a word that is written only once", text_schema),
];

/// The schema of `request`.
pub(super) fn schema() -> Json {
    json!({ "type": "array", "items": table_schema(KEYS, &["at", "node", "f"]) })
}

/// Reads `request`, an array of tables; the result is in order of time. `load`: the duration of the load.
pub(super) fn decode(
    field: &Field<'_>,
    nodes: &[String],
    protocol: &Protocol,
    load: Duration,
) -> Option<Vec<ScheduledRequest>> {
    let Val::List(_) = field.node.val else {
        return field.wrong_type("[[request]]: a table in double brackets");
    };
    let mut all: Vec<Option<ScheduledRequest>> = Vec::new();
    for item in field.items("tables")? {
        let earlier = all.iter().flatten().map(|earlier| &earlier.request);
        all.push(one(&item, nodes, protocol, load, earlier));
    }
    let mut all: Vec<ScheduledRequest> = all.into_iter().collect::<Option<_>>()?;
    all.sort_by_key(|scheduled| scheduled.at);
    Some(all)
}

fn one<'r>(
    item: &Field<'_>,
    nodes: &[String],
    protocol: &Protocol,
    load: Duration,
    earlier: impl Iterator<Item = &'r SingleRequest>,
) -> Option<ScheduledRequest> {
    let section = item.section("[[request]]", KEYS)?;
    let at = section.required("at", "at = \"3s\"").and_then(|field| {
        let at = field.duration(Duration::ZERO..=Duration::MAX)?;
        if at >= load {
            let expected = format!("expected less than load.duration, {}", show_duration(load));
            field.fail(format!("is {}: after the end of the load", show_duration(at)), expected);
        }
        (at < load).then_some(at)
    });
    let node = section.required("node", "node = \"leader\"").and_then(|field| match field.text()? {
        LEADER => Some(LEADER.to_owned()),
        _ => sections::setup::node(&field, nodes).map(|place| nodes[place].clone()),
    });
    let f = section.required("f", "f = \"write\"").and_then(|field| field.text());
    let [key, value] =
        ["key", "value"].map(|name| section.field(name).map_or(Some(""), |field| field.text()));
    let request = SingleRequest::new(protocol, f?, key?, value?);
    match request.and_then(|request| request.must_be_new(earlier).map(|()| request)) {
        Ok(request) => Some(ScheduledRequest { at: at?, node: node?, request }),
        Err(why) => {
            section.fail("this [[request]] cannot be sent", why.to_string(), None);
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_that_a_protocol_would_change_are_refused() {
        let fits = |protocol: &str, f: &str, text: &str| {
            let protocol = Protocol::load(protocol, std::path::Path::new(".")).unwrap();
            SingleRequest::new(&protocol, f, "x", text).is_ok()
        };
        assert!(fits("broadcast", "broadcast", "hello everybody!") && fits("lab2", "write", "two words"));
        // The first word would be the id, the others another message.
        assert!(!fits("pubsub", "publish", "17") && !fits("lab2", "write", "null"));
        assert!(fits("pubsub", "publish", "hello") && !fits("pubsub", "publish", "two words"));
        assert!(
            !fits("lab2", "write", "a\nb") && !fits("lab2", "write", "") && !fits("redis", "write", "\"a")
        );
    }
}
