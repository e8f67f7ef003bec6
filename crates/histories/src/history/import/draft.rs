//! An event while a parser reads its fields.

use serde_json::Value as Json;

use super::event::{Actor, Event, EventType, NO_FUNCTION};
use super::order::Time;
use super::pairing::Pairing;
use super::steps::steps;
use crate::history::syntax::error::ParseError;
use crate::history::syntax::strings::text;
use crate::history::{Number, Outcome, Value};

/// How a format spells names, for messages.
#[derive(Clone, Copy)]
pub(super) enum Spelling {
    Edn,
    Json,
}

/// An event while its fields are being read, in any order. Rare fields are boxed, as one is made for each event.
#[derive(Default)]
pub(super) struct Draft {
    pub(super) line: u64,
    /// The process, if it is a number of 32 bits.
    number: Option<u32>,
    /// Any other process.
    name: Option<Box<Json>>,
    /// The type, or what stood in its place.
    pub(super) kind: Option<Result<EventType, String>>,
    pub(super) f: Option<u16>,
    /// A function that is no name, as a nemesis may have.
    odd_f: Option<Box<Json>>,
    pub(super) key: Option<u32>,
    pub(super) value: Json,
    /// Why the value or key is not what its writer had. It matters only if the value is used.
    pub(super) flaw: Option<ParseError>,
    time: Option<Time>,
    index: Option<u64>,
    error: Option<Box<Json>>,
    is_final: bool,
    more: Vec<(String, Json)>,
}

/// A field of an event.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Field {
    Process,
    Type,
    F,
    Key,
    Value,
    Time,
    Index,
    Error,
    Final,
    Other,
}

impl Field {
    #[inline]
    pub(super) fn named(name: &[u8]) -> Field {
        match name {
            b"process" => Field::Process,
            b"type" => Field::Type,
            b"f" => Field::F,
            b"key" => Field::Key,
            b"value" => Field::Value,
            b"time" => Field::Time,
            b"index" => Field::Index,
            b"error" | b"exception" => Field::Error,
            b"final?" | b"final" | b"seek-to-beginning?" => Field::Final,
            _ => Field::Other,
        }
    }

    /// Whether a [`Watch`](super::Watch) gets it among the other fields.
    pub(super) fn is_extra(self) -> bool {
        matches!(self, Field::Error | Field::Final | Field::Other)
    }
}

impl Draft {
    pub(super) fn new(line: u64) -> Self {
        Draft { line, ..Draft::default() }
    }

    pub(super) fn has_process(&self) -> bool {
        self.number.is_some() || self.name.is_some()
    }

    /// Fast path of [`Draft::set`] for integers. Not for an [extra](Field::is_extra) field.
    #[inline]
    pub(super) fn set_integer(&mut self, field: Field, integer: i64, pairing: &mut Pairing) {
        match (field, u32::try_from(integer)) {
            (Field::Process, Ok(process)) => self.number = Some(process),
            (Field::Time, _) => self.time = Some(Time::of_whole(integer)),
            (Field::Index, _) => self.index = u64::try_from(integer).ok(),
            (Field::Value, _) => self.value = integer.into(),
            _ => self.set(field, None, integer.into(), pairing),
        }
    }

    /// Takes the type or the function, without a copy of its name.
    #[inline]
    pub(super) fn set_name(&mut self, field: Field, name: &[u8], pairing: &mut Pairing) {
        match field {
            Field::Type => {
                self.kind = Some(EventType::from_name(name).ok_or_else(|| text(name).into_owned()))
            }
            _ => self.f = Some(pairing.function(name)),
        }
    }

    /// Takes a field. With `name`, it is also kept among the other fields.
    pub(super) fn set(&mut self, field: Field, name: Option<String>, value: Json, pairing: &mut Pairing) {
        if let Some(name) = name {
            self.more.push((name, value.clone()));
        }
        match (field, value) {
            (Field::Value, value) => self.value = value,
            (Field::Other, _) | (_, Json::Null) => {}
            (Field::Process, process) => {
                // Data frames write whole numbers as `3.0`.
                self.number = match Number::from_json(&process) {
                    Some(Number::Int(number)) => u32::try_from(number).ok(),
                    _ => None,
                };
                self.name = self.number.is_none().then(|| Box::new(process));
            }
            (Field::Type | Field::F, Json::String(name)) => self.set_name(field, name.as_bytes(), pairing),
            (Field::Type, other) => self.kind = Some(Err(other.to_string())),
            (Field::F, other) => self.odd_f = Some(Box::new(other)),
            (Field::Key, key) => self.key = Some(pairing.calls.key(Value::from_json(&key))),
            (Field::Time, time) => {
                self.time = Time::read(&time);
                pairing.times.not_understood += u64::from(self.time.is_none());
                if !time.is_i64() && pairing.watched() {
                    self.more.push(("time".into(), time));
                }
            }
            (Field::Index, index) => self.index = index.as_u64(),
            (Field::Error, error) => self.error = Some(Box::new(error)),
            (Field::Final, mark) => self.is_final = mark == true,
        }
    }

    /// Adds the finished event to the history.
    #[inline]
    pub(super) fn finish(&mut self, spelling: Spelling, pairing: &mut Pairing) -> Result<(), ParseError> {
        let line = self.line;
        let malformed = |what: String| ParseError::Malformed(line, what);
        let missing = |field: &str| match spelling {
            Spelling::Edn => malformed(format!("expected a field :{field} in this event")),
            Spelling::Json => malformed(format!("expected a field \"{field}\" in this event")),
        };
        let kind = self.kind.take().transpose().map_err(|found| match spelling {
            Spelling::Edn => {
                malformed(format!("expected a :type of :invoke, :ok, :fail or :info, found `{found}`"))
            }
            Spelling::Json => malformed(format!("expected a type invoke, ok, fail or info, found `{found}`")),
        })?;
        let actor = match (self.number, self.name.as_deref()) {
            (Some(process), _) => Actor::Numbered(process),
            (None, None) => {
                let process = pairing.unnamed_process(kind == Some(EventType::Invoke), &self.value);
                Actor::Numbered(process.ok_or_else(|| missing("process"))?)
            }
            (None, Some(Json::Number(number))) if !number.is_u64() => {
                return Err(malformed(format!(
                    "expected a process number from 0, or a name, found {number}"
                )));
            }
            (None, Some(name)) if pairing.is_ours() || is_nemesis(name) => Actor::Other(name),
            (None, Some(name)) => Actor::Named(name),
        };
        let is_client = !matches!(actor, Actor::Other(_));
        if pairing.has_no_processes && is_client && self.has_process() {
            return Err(malformed(
                "the first transaction has no process: expected one for each or for none".into(),
            ));
        }
        let value_is_used = !matches!(kind, Some(EventType::Done(Outcome::Fail | Outcome::Info)));
        if let Some(flaw) = self.flaw.take().filter(|_| is_client && value_is_used) {
            return Err(flaw);
        }
        // Events of a nemesis are not operations, so they need fewer fields.
        let kind = kind.or((!is_client).then_some(EventType::Done(Outcome::Info)));
        let kind = kind.ok_or_else(|| missing("type"))?;
        let is_operation = is_client && kind != EventType::Done(Outcome::Info);
        let f = match (self.f, &self.odd_f) {
            (Some(f), _) => f,
            (None, Some(odd)) if is_operation => {
                return Err(malformed(format!("expected a function's name such as read, found {odd}")));
            }
            (None, Some(odd)) if pairing.watched() => pairing.function(odd.to_string().as_bytes()),
            // Elle does not look at the function of a transaction. A completion has that of its invocation.
            (None, None) if is_client && kind == EventType::Invoke => {
                match pairing.has_scanned() || steps(&self.value).is_some() {
                    true => pairing.function(b"txn"),
                    false => return Err(missing("f")),
                }
            }
            (None, _) => NO_FUNCTION,
        };
        let Draft { key, ref value, time, index, ref error, is_final, ref more, .. } = *self;
        let error = error.as_deref();
        let event = &mut Event { line, actor, kind, f, key, value, time, index, error, is_final, more };
        pairing.push(event).map_err(|rule| ParseError::Broken(line, rule))
    }
}

fn is_nemesis(process: &Json) -> bool {
    process == "nemesis" || process.to_string().to_ascii_lowercase().contains("nemesis")
}
