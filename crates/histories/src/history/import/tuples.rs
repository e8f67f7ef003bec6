//! Values that are `[key value]`, as Jepsen's `independent` writes them.
//!
//! The first invocation shows whether a history has them. Only the addition of a pair leaves it open, as that may also be
//! one element: it counts as a tuple until an invocation follows that is none, such as a read of nil.

use serde_json::Value as Json;

use super::event::{Event, EventType};
use super::steps::is_step;
use crate::history::Value;
use crate::history::calls::{Calls, ValueId};

/// `since` is the line of the first pair.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Tuples {
    Undecided,
    No,
    Yes {
        since: u64,
    },
    /// So far all invocations have added or removed a pair.
    Perhaps {
        since: u64,
    },
    /// These pairs have turned out to be elements.
    Elements {
        since: u64,
    },
}

impl Tuples {
    pub(super) fn new(keyed: Option<bool>) -> Self {
        match keyed {
            None => Tuples::Undecided,
            Some(false) => Tuples::No,
            Some(true) => Tuples::Yes { since: 1 },
        }
    }

    pub(super) fn are_used(self) -> bool {
        matches!(self, Tuples::Yes { .. } | Tuples::Perhaps { .. })
    }

    /// The key and the value of an event; no key if it names none.
    #[inline]
    pub(super) fn split<'e>(
        &mut self,
        event: &Event<'e>,
        calls: &mut Calls,
    ) -> Result<(Option<u32>, &'e Json), String> {
        if event.key.is_some() || *self == Tuples::No {
            return Ok((event.key, event.value));
        }
        if event.kind == EventType::Invoke {
            self.learn(event, calls);
        } else if matches!(event.value, Json::Null | Json::Bool(_)) {
            return Ok((None, event.value));
        }
        match (*self, pair(event.value)) {
            (Tuples::Yes { .. } | Tuples::Perhaps { .. }, Some([key, value])) => {
                Ok((Some(calls.key(Value::from_json(key))), value))
            }
            (Tuples::Yes { since } | Tuples::Perhaps { since }, None) => {
                Err(format!("a value [key value] was expected, as on line {since}"))
            }
            (Tuples::Elements { since }, Some([first, Json::Array(_)]))
                if !has_element(event, calls) && is_only_a_key(first, calls) =>
            {
                Err(format!("this is a value [key value], as on line {since}, but its invocation has no key"))
            }
            _ => Ok((None, event.value)),
        }
    }

    /// Takes what an invocation shows.
    fn learn(&mut self, event: &Event, calls: &mut Calls) {
        *self = match (*self, pair(event.value)) {
            (Tuples::Undecided, Some(_)) if has_element(event, calls) => {
                Tuples::Perhaps { since: event.line }
            }
            (Tuples::Undecided, Some(pair)) if is_tuple(function(event, calls), pair) => {
                Tuples::Yes { since: event.line }
            }
            (Tuples::Undecided, _) => Tuples::No,
            (Tuples::Perhaps { since }, Some(_)) if !has_element(event, calls) => Tuples::Yes { since },
            (Tuples::Perhaps { since }, None) => {
                rejoin(calls);
                Tuples::Elements { since }
            }
            (known, _) => known,
        };
    }
}

fn pair(value: &Json) -> Option<&[Json; 2]> {
    value.as_array()?.as_slice().try_into().ok()
}

fn function<'c>(event: &Event, calls: &'c Calls) -> &'c str {
    calls.functions.get(usize::from(event.f)).map_or("", |name| name)
}

fn has_element(event: &Event, calls: &Calls) -> bool {
    matches!(function(event, calls), "add" | "remove" | "broadcast" | "enqueue")
}

/// Whether a pair with which `f` is invoked has a key.
fn is_tuple(f: &str, [first, second]: &[Json; 2]) -> bool {
    match f {
        "cas" => second.is_array(),
        "txn" => !first.is_array() && second.is_array(),
        // The names of two logs.
        "assign" => false,
        // A transaction of two parts, as in `[[:r 0 nil] [:r 1 nil]]`.
        _ => !(is_step(first) && is_step(second)),
    }
}

/// Whether `value` has begun a pair, and was never added by itself.
fn is_only_a_key(value: &Json, calls: &Calls) -> bool {
    let value = Value::from_json(value);
    let is_added = |id| calls.calls.iter().any(|call| call.input == id);
    calls.keys.contains(&value) && !calls.values.find(&value).is_some_and(is_added)
}

/// Makes the key of each call a part of its value again.
fn rejoin(calls: &mut Calls) {
    let Calls { calls, keys, values, .. } = calls;
    for call in calls {
        let whole = Json::Array(vec![keys[call.key as usize].to_json(), values.get(call.input).to_json()]);
        (call.key, call.input) = (0, values.intern_json(&whole));
        if call.output != ValueId::NIL {
            call.output = call.input;
        }
    }
}
