//! Rules of a protocol file about what answers mean.

use regex::Regex;
use serde_json_borrow::Value as Json;

use super::body::Body;
use super::place::Place;
use super::status::Status;
use super::text_of;
use histories::history::Number;

/// `[[operation.answer]]`: the meaning of answers that match.
#[derive(Clone, Debug)]
pub(in crate::client) struct Rule {
    /// Inclusive ranges of status codes; empty: any.
    pub status: Vec<(u16, u16)>,
    /// Places of which one must satisfy `condition`; empty: no condition.
    pub places: Vec<Place>,
    pub condition: Condition,
    /// What the whole body must match.
    pub body: Option<Regex>,
    pub meaning: Meaning,
}

/// The meaning of an answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::client) enum Meaning {
    /// The operation took effect.
    Ok,
    /// A read that found no such key.
    Miss,
    /// It certainly did not take effect.
    Fail,
    /// Unknown.
    Info,
    /// The answer does not fit the protocol file.
    NotUnderstood,
}

histories::named!(Meaning {
    Ok = "ok",
    Miss = "miss",
    Fail = "fail",
    Info = "info",
    NotUnderstood = "not-understood"
});

/// A condition on a place.
#[derive(Clone, Debug)]
pub(in crate::client) enum Condition {
    /// Present and not null.
    Exists,
    /// Present and null.
    Null,
    /// Equal; numbers are compared as numbers.
    Equals(serde_json::Value),
    /// The text (or a number's digits) matches.
    Matches(Regex),
}

impl Rule {
    pub const ANY_IS_OK: Self = Self {
        status: Vec::new(),
        places: Vec::new(),
        condition: Condition::Exists,
        body: None,
        meaning: Meaning::Ok,
    };

    pub(super) fn has_status(&self, status: Status) -> bool {
        self.status.is_empty()
            || self.status.iter().any(|(low, high)| (*low..=*high).contains(&status.number()))
    }

    pub(super) fn applies(&self, status: Status, body: &Body<'_>) -> bool {
        self.has_status(status)
            && (self.places.is_empty() || body.find(&self.places).any(|found| self.condition.holds(&found)))
            && self.body.as_ref().is_none_or(|regex| body.text.is_some_and(|text| regex.is_match(text)))
    }
}

impl Condition {
    fn holds(&self, found: &Json) -> bool {
        match self {
            Condition::Exists => !found.is_null(),
            Condition::Null => found.is_null(),
            Condition::Equals(wanted) => {
                let found = serde_json::Value::from(found);
                match (Number::from_json(wanted), Number::from_json(&found)) {
                    (Some(wanted), Some(found)) => wanted == found,
                    _ => *wanted == found,
                }
            }
            Condition::Matches(_) if found.is_bool() => false,
            Condition::Matches(regex) => text_of(found).is_some_and(|text| regex.is_match(&text)),
        }
    }
}
