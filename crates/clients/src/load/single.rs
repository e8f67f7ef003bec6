//! Single requests beside the load: `[[request]]` in a workload, and what somebody types in `harness lab`.

use std::collections::HashSet;
use std::sync::Arc;

use config::{did_you_mean, list};
use histories::history::{Number, Value};
use loads::{OpSpec, Shape, Step, Style, custom};

use crate::client::{Protocol, Request};

/// The longest key and value, in bytes.
const MAX_BYTES: usize = 1000;
/// The largest input that is an integer. Sums of such numbers are exact in every language.
const MAX_INTEGER: i64 = 1_000_000;
/// The most steps of a transaction.
const MAX_STEPS: usize = 100;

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
        Self::parse(protocol, (f, key, value), is_of_the_load)
    }

    /// A request as a test gives it, with an input as for [`SingleRequest::input`].
    ///
    /// # Errors
    /// The same.
    pub fn of_test(
        protocol: &Protocol,
        (f, key): (&str, &str),
        value: &serde_json::Value,
        style: Style,
    ) -> Result<Self, String> {
        let op = find(protocol, f)?;
        if op.has_key {
            Self::must_be_key(key)?;
        }
        let value = if value.is_null() && !op.has_input() {
            Value::Nil
        } else {
            Self::input(protocol, op, value, style)?
        };
        Ok(Self { op, key: if op.has_key { key } else { "" }.into(), value })
    }

    pub(super) fn for_client(&self) -> Request<'_> {
        Request::new(self.op.name, &self.key, &self.value)
    }

    /// The input of `op` that a director has given as JSON. Unlike a person, it may count from 1.
    ///
    /// # Errors
    /// As for [`SingleRequest::new`]. Inputs that refer to the state of a load are left to that load.
    pub fn input(
        protocol: &Protocol,
        op: &OpSpec,
        value: &serde_json::Value,
        style: Style,
    ) -> Result<Value, String> {
        match op.input {
            Shape::Any if !custom::is_too_deep(value) => return Ok(Value::from_json(value)),
            Shape::Any => return Err(format!("expected a `value` of at most {} levels", custom::MAX_DEPTH)),
            Shape::Value | Shape::Integer | Shape::Tuple(_) | Shape::Steps | Shape::Message => {}
            Shape::Nothing => return Err(format!("`{}` has no input: expected no `value`", op.name)),
            _ => {
                return Err(format!(
                    "the load chooses the input of `{}` by itself: expected no `value`",
                    op.name
                ));
            }
        }
        let is_reserved = |op: &OpSpec, value: &Value| match value {
            Value::Number(Number::Int(number)) => *number >= loads::FIRST_NUMBER,
            other => is_of_the_load(op, other),
        };
        let request = Self::parse(protocol, (op.name, "k", &Value::from_json(value).plain()), is_reserved);
        let request = request.and_then(|request| request.must_have_style(style).map(|()| request));
        request.map(|request| request.value).map_err(|refusal| refusal.to_string())
    }

    /// # Errors
    /// A protocol could change or misread `key`.
    pub fn must_be_key(key: &str) -> Result<(), String> {
        let is_right = !key.is_empty() && key.len() <= MAX_BYTES && key.chars().all(is_name);
        is_right
            .then_some(())
            .ok_or_else(|| "expected a `key` of letters, digits, `-`, `_` and `.`".to_owned())
    }

    fn parse(
        protocol: &Protocol,
        (f, key, value): (&str, &str, &str),
        is_reserved: fn(&OpSpec, &Value) -> bool,
    ) -> Result<Self, RequestRefusal> {
        let invalid = |expected: String| Err(RequestRefusal::Invalid(expected));
        let op = find(protocol, f).map_err(RequestRefusal::Invalid)?;
        let has_key = op.has_key;
        let (key, text) = (if has_key { key.trim() } else { "" }, value.trim());
        if has_key {
            Self::must_be_key(key).map_err(RequestRefusal::Invalid)?;
        }
        // In a line, blanks separate the words of a request, unless the message is all of it.
        let may_have_blanks = !has_key || !protocol.transport().has_lines();
        let value = match op.input {
            Shape::Nothing => Ok(Value::Nil),
            Shape::Token if text.is_empty() => Ok(Value::Nil),
            Shape::Token => {
                text.parse().map(Value::int).map_err(|_| "expected a token as `value`: an integer".to_owned())
            }
            Shape::Integer => {
                let number = text.parse().ok().filter(|number| (1..=MAX_INTEGER).contains(number));
                number.map(Value::int).ok_or(format!("expected a `value` from 1 to {MAX_INTEGER}"))
            }
            Shape::Tuple(_) | Shape::Record(_) => compound(op, text, may_have_blanks),
            Shape::Steps => steps(op, text, may_have_blanks),
            Shape::Any => any(text),
            Shape::Offsets | Shape::Keys => of_logs(op, text),
            _ => single(op, text, may_have_blanks),
        };
        let value = value.map_err(RequestRefusal::Invalid)?;
        let request = Self { op, key: key.into(), value };
        for (_, written) in request.writes() {
            if written.is_nil() {
                return invalid("expected a value to write, not null".to_owned());
            }
            if is_reserved(op, &written) {
                let why = "is of the form that the load writes, unlike \"apple\"";
                return Err(RequestRefusal::NotUnique(written.plain(), why));
            }
        }
        Ok(request)
    }

    /// The unique values that it writes, each with its key.
    pub(super) fn writes(&self) -> Vec<(Arc<str>, Value)> {
        let whole = self.op.written(&self.value).map(|value| (Arc::clone(&self.key), value));
        let steps = self.op.steps(&self.value).into_iter().filter(Step::writes);
        steps.map(|step| (step.key, step.value)).chain(whole).collect()
    }

    /// How the input of `op` is written, unless any word will do.
    pub fn form(op: &OpSpec) -> Option<String> {
        let members =
            |show: fn(&&str) -> String| op.input.members().iter().map(show).collect::<Vec<_>>().join(", ");
        match op.input {
            Shape::Integer => Some("a number".to_owned()),
            Shape::Token => Some("the token".to_owned()),
            Shape::Tuple(_) => Some(format!("[{}]", members(|name| name.to_uppercase()))),
            Shape::Record(_) => Some(format!("{{{}}}", members(|name| format!("{name:?}: …")))),
            Shape::Steps => Some(r#"[["append" or "w", KEY, VALUE], ["r", KEY, null], …]"#.to_owned()),
            Shape::Offsets => Some("{KEY: OFFSET, …}".to_owned()),
            Shape::Keys => Some("[KEY, …]".to_owned()),
            Shape::Any => Some("any JSON".to_owned()),
            _ => None,
        }
    }

    /// # Errors
    /// It writes a value twice, or one of `earlier` writes the same.
    pub fn must_be_new<'r>(&self, earlier: impl Iterator<Item = &'r Self>) -> Result<(), RequestRefusal> {
        self.add_new(&mut earlier.flat_map(Self::writes).collect())
    }

    /// Adds its writes to those of earlier requests.
    ///
    /// # Errors
    /// As [`Self::must_be_new`].
    pub fn add_new(&self, written: &mut HashSet<(Arc<str>, Value)>) -> Result<(), RequestRefusal> {
        match self.writes().into_iter().find(|write| !written.insert(write.clone())) {
            Some((_, value)) => Err(RequestRefusal::NotUnique(value.plain(), "was written before")),
            None => Ok(()),
        }
    }

    /// # Errors
    /// It is a transaction that writes in another style than the load: no check could judge both.
    pub fn must_have_style(&self, style: Style) -> Result<(), RequestRefusal> {
        let own = style.change();
        match self.op.steps(&self.value).iter().find(|step| step.writes() && step.action != own) {
            Some(other) => Err(RequestRefusal::Invalid(format!(
                "`load.style` is `{style}`: expected `{own}` as a step, not `{}`",
                other.action
            ))),
            None => Ok(()),
        }
    }
}

fn find(protocol: &Protocol, f: &str) -> Result<&'static OpSpec, String> {
    protocol.specs().find(|known| known.name == f).ok_or_else(|| {
        let known: Vec<&str> = protocol.operations().collect();
        let expected = did_you_mean(f, known.iter().copied(), &format!("expected {}", list(&known, "or")));
        format!("there is no operation {f:?}: {expected}")
    })
}

fn is_name(letter: char) -> bool {
    letter.is_alphanumeric() || matches!(letter, '-' | '_' | '.')
}

/// A word or a number; the error says what was expected.
fn single(op: &OpSpec, text: &str, may_have_blanks: bool) -> Result<Value, String> {
    let is_plain = |letter: char| is_name(letter) || matches!(letter, ',' | ':' | '!' | '?');
    let fits = |letter: char| is_plain(letter) || letter == ' ' && may_have_blanks;
    if text.is_empty() || text.len() > MAX_BYTES || !text.chars().all(fits) {
        let blanks = if may_have_blanks { "blanks" } else { "no blanks" };
        return Err(format!("expected a `value` of letters, digits, `-_.,:!?` and {blanks}"));
    }
    match text.parse::<i64>() {
        // Most stores do not distinguish 17 from "17".
        Ok(number) if !op.sends() => Ok(Value::int(number)),
        // In a response it would parse as a number, boolean or null.
        _ if text.parse::<f64>().is_ok() || matches!(text, "true" | "false" | "null") => {
            Err(format!("{text:?} could be taken for something else: expected a word"))
        }
        _ => Ok(Value::Text(text.into())),
    }
}

/// The input of a custom operation.
fn any(text: &str) -> Result<Value, String> {
    let json =
        serde_json::from_str(text).ok().filter(|json| text.len() <= MAX_BYTES && !custom::is_too_deep(json));
    json.map(|json| Value::from_json(&json)).ok_or_else(|| {
        format!(r#"expected a `value` in JSON, of at most {MAX_BYTES} bytes: 17, "apple" or {{"row": 4}}"#)
    })
}

/// A list or an object in JSON, whose members are null or [`single`] values.
fn compound(op: &OpSpec, text: &str, may_have_blanks: bool) -> Result<Value, String> {
    let expected = || format!("expected a `value` in JSON: {}", SingleRequest::form(op).unwrap_or_default());
    let given = Value::from_json(&serde_json::from_str(text).map_err(|_| expected())?);
    let members: Vec<Value> =
        (0..op.input.members().len()).map(|place| op.input.member(&given, place)).collect();
    if op.input.of(&members) != given {
        return Err(expected());
    }
    let checked = |member: &Value| match member {
        Value::Nil => Ok(Value::Nil),
        other => single(op, &other.plain(), may_have_blanks),
    };
    Ok(op.input.of(&members.iter().map(checked).collect::<Result<Vec<_>, _>>()?))
}

/// A list of steps in JSON, which write [`single`] values.
fn steps(op: &OpSpec, text: &str, may_have_blanks: bool) -> Result<Value, String> {
    let expected = || format!("expected a `value` in JSON: {}", SingleRequest::form(op).unwrap_or_default());
    let given = Value::from_json(&serde_json::from_str(text).map_err(|_| expected())?);
    let mut steps = Step::all(&given).ok_or_else(expected)?;
    if !(1..=MAX_STEPS).contains(&steps.len()) {
        return Err(format!("expected 1 to {MAX_STEPS} steps"));
    }
    for step in &mut steps {
        // In an answer, any other key could be taken for a number.
        let is_word = step.key.starts_with(char::is_alphabetic) && step.key.chars().all(is_name);
        if !is_word || step.key.len() > MAX_BYTES {
            return Err(
                "expected keys of letters, digits, `-`, `_` and `.` that begin with a letter".to_owned()
            );
        }
        match (step.writes(), step.value.is_nil()) {
            (true, false) => step.value = single(op, &step.value.plain(), may_have_blanks)?,
            (false, false) => return Err("expected null as the value of a read".to_owned()),
            (_, true) => {}
        }
    }
    Ok(Step::list(&steps))
}

/// Offsets by key, or a list of keys, in JSON.
fn of_logs(op: &OpSpec, text: &str) -> Result<Value, String> {
    let given = serde_json::from_str(text).map(|json| Value::from_json(&json)).unwrap_or_default();
    let fits = match op.input {
        Shape::Keys => given.items().is_some_and(|mut keys| keys.all(|key| matches!(key, Value::Text(_)))),
        _ => !given.is_nil() && loads::offsets::offsets(&given).is_some(),
    };
    let expected = || format!("expected a `value` in JSON: {}", SingleRequest::form(op).unwrap_or_default());
    fits.then_some(given).ok_or_else(expected)
}

/// Whether a load may write `value` by the operation `op`.
pub(super) fn is_of_the_load(op: &OpSpec, value: &Value) -> bool {
    match value {
        Value::Number(Number::Int(number)) => *number > 0,
        // This form is also used to split a message from text printed right after it.
        Value::Text(text) if op.sends() => {
            text.strip_prefix('m').is_some_and(|rest| rest.starts_with(|digit: char| digit.is_ascii_digit()))
        }
        Value::Text(text) => {
            let number = text.strip_prefix('v').and_then(|rest| rest.split_once('.'));
            number.is_some_and(|(number, _)| number.parse::<u64>().is_ok())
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
