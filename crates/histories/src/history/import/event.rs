//! One event, as the parsers of all formats deliver it.

use serde_json::Value as Json;

use super::order::Time;
use crate::history::Outcome;

/// The type of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EventType {
    Invoke,
    Done(Outcome),
}

impl EventType {
    /// Also with the colon of a keyword, which some converters to JSON keep.
    #[inline]
    pub(super) fn from_name(name: &[u8]) -> Option<EventType> {
        Some(match name.strip_prefix(b":").unwrap_or(name) {
            b"invoke" => EventType::Invoke,
            b"ok" => EventType::Done(Outcome::Ok),
            b"fail" => EventType::Done(Outcome::Fail),
            b"info" => EventType::Done(Outcome::Info),
            _ => return None,
        })
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            EventType::Invoke => "invoke",
            EventType::Done(outcome) => outcome.name(),
        }
    }
}

/// The process of an event.
#[derive(Clone, Copy, Debug)]
pub(super) enum Actor<'a> {
    Numbered(u32),
    /// A client with a name, or with a number beyond 32 bits such as a thread's id.
    Named(&'a Json),
    /// The nemesis; in a history of our own also a node.
    Other(&'a Json),
}

/// The function of an event without one.
pub(super) const NO_FUNCTION: u16 = u16::MAX;

/// One event, with interned names.
pub(super) struct Event<'a> {
    pub(super) line: u64,
    pub(super) actor: Actor<'a>,
    pub(super) kind: EventType,
    pub(super) f: u16,
    /// The key, if the event has a field for it.
    pub(super) key: Option<u32>,
    pub(super) value: &'a Json,
    pub(super) time: Option<Time>,
    pub(super) index: Option<u64>,
    /// Why the operation failed.
    pub(super) error: Option<&'a Json>,
    /// Whether the test marked it as one of its last, made after the system had time to settle.
    pub(super) is_final: bool,
    /// Its other fields; only collected for a [`Watch`](super::Watch).
    pub(super) more: &'a [(String, Json)],
}
