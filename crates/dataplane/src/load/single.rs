//! Single requests beside the load: `[[request]]` in a workload, and what somebody types in `harness lab`.

use std::sync::Arc;

use document::{did_you_mean, list};
use histories::history::{Number, Value};
use loads::OpSpec;

use crate::client::{Protocol, Transport};

/// The longest key and value, in bytes.
const MAX_BYTES: usize = 1000;

/// An operation with its arguments.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SingleRequest {
    /// One of [`Protocol::specs`].
    pub op: &'static OpSpec,
    /// Empty for a broadcast.
    pub key: Arc<str>,
    /// [`Value::Nil`] for operations that write none.
    pub value: Value,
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
        let Some(op) = protocol.specs().find(|known| known.name == f) else {
            let known: Vec<&str> = protocol.operations().collect();
            let expected =
                did_you_mean(f, known.iter().copied(), &format!("expected {}", list(&known, "or")));
            return invalid(format!("there is no operation {f:?}: {expected}"));
        };
        let has_key = op.has_key;
        let (key, text) = (if has_key { key.trim() } else { "" }, value.trim());
        let is_name = |letter: char| letter.is_alphanumeric() || matches!(letter, '-' | '_' | '.');
        if has_key && (key.is_empty() || key.len() > MAX_BYTES || !key.chars().all(is_name)) {
            return invalid("expected a `key` of letters, digits, `-`, `_` and `.`".to_owned());
        }
        if !op.has_input() {
            return Ok(Self { op, key: key.into(), value: Value::Nil });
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
            // Most stores do not distinguish 17 from "17".
            Ok(number) if !op.sends() => Value::int(number),
            // In a response it would parse as a number, boolean or null.
            _ if text.parse::<f64>().is_ok() || matches!(text, "true" | "false" | "null") => {
                return invalid(format!("{text:?} could be taken for something else: expected a word"));
            }
            _ => Value::Text(text.into()),
        };
        match is_of_the_load(op, &value) {
            true => Err(RequestRefusal::NotUnique(
                text.to_owned(),
                "is of the form that the load writes, unlike \"apple\"",
            )),
            false => Ok(Self { op, key: key.into(), value }),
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

/// Whether a load may write `value` by the operation `op`.
pub(super) fn is_of_the_load(op: &OpSpec, value: &Value) -> bool {
    match value {
        Value::Number(Number::Int(number)) => *number > 0,
        // This form is also used to split a message from text printed right after it.
        Value::Text(text) => {
            op.sends()
                && text
                    .strip_prefix('m')
                    .is_some_and(|rest| rest.starts_with(|digit: char| digit.is_ascii_digit()))
        }
        _ => false,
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
