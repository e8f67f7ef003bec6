//! The body of an answer.

use std::borrow::Cow;
use std::sync::LazyLock;

use regex::Regex;
use serde::Deserialize as _;
use serde_json_borrow::Value as Json;

use super::place::{Place, find, member};
use super::text_of;
use network::wide;

/// Maximum depth of an answer's JSON. Parsers allow 128, and the files of a run put a value into several more levels.
pub(super) const DEEPEST: usize = 64;

/// A body, parsed once.
pub(in crate::client) struct Body<'a> {
    pub bytes: &'a [u8],
    pub text: Option<&'a str>,
    /// `None` if it is none, or `is_too_deep`.
    pub json: Option<Json<'a>>,
    pub is_too_deep: bool,
}

impl<'a> Body<'a> {
    pub fn new(bytes: &'a [u8]) -> Self {
        let text = std::str::from_utf8(bytes).ok();
        let json: Option<Json> = text.and_then(parse);
        let is_too_deep = json.as_ref().is_some_and(|json| is_deeper(json, DEEPEST));
        Self { bytes, text, json: json.filter(|_| !is_too_deep), is_too_deep }
    }

    /// Whether the answer says that a change was not made, though its status is 2xx: `false`, `{"ok": false}`, `error: …`,
    /// `not the leader`.
    pub fn is_denial(&self) -> bool {
        /// `false` in one of these means that the change was not made, whatever else the answer says: a leader that has not
        /// committed it yet returns `{"ok": true, "committed": false}`.
        const MADE: [&str; 7] = ["ok", "success", "written", "stored", "saved", "accepted", "committed"];
        /// These may instead describe the result of the change, or the previous state.
        const TOLD: [&str; 3] = ["status", "result", "acknowledged"];
        static REFUSED: LazyLock<Option<Regex>> = LazyLock::new(|| {
            Regex::new(r#"(?i)\bnot (the |a )?(leader|primary|master)\b|: ?"(err_?)?(not|wrong)_?leader""#)
                .ok()
        });
        static FAILED: LazyLock<Option<Regex>> =
            LazyLock::new(|| Regex::new(r"(?i)^\W*(false|err|error|fail|failed|failure)\b").ok());
        let is = |pattern: &Option<Regex>, text: &str| pattern.as_ref().is_some_and(|it| it.is_match(text));
        let failed = |json: &Json| text_of(json).is_some_and(|text| is(&FAILED, &text));
        let refused = || self.text.is_some_and(|text| is(&REFUSED, text));
        match &self.json {
            Some(Json::Object(members)) => {
                let any = |names: &[&str]| names.iter().filter_map(|name| member(members, name)).any(failed);
                let is_plain = !members.contains_key("ok") && !members.contains_key("success");
                let has_error = member(members, "error").is_some_and(|error| {
                    error.is_object() || error.as_str().is_some_and(|text| !text.is_empty())
                });
                any(&MADE) || is_plain && (any(&TOLD) || has_error || refused())
            }
            Some(json) => failed(json) || refused(),
            None => self.text.is_some_and(|text| is(&FAILED, text)) || refused(),
        }
    }

    /// The values found at `places`.
    pub fn find<'b>(&'b self, places: &'b [Place]) -> impl Iterator<Item = Cow<'b, Json<'b>>> {
        find(places, self.json.as_ref(), self.text)
    }
}

fn parse(text: &str) -> Option<Json<'_>> {
    let json = serde_json::from_str(text).ok()?;
    match wide::as_strings(text.as_bytes()) {
        Cow::Borrowed(_) => Some(json),
        // From a reader, the result borrows nothing.
        Cow::Owned(bytes) => Json::deserialize(&mut serde_json::Deserializer::from_reader(&bytes[..])).ok(),
    }
}

fn is_deeper(json: &Json, levels: usize) -> bool {
    match json {
        Json::Array(list) => levels == 0 || list.iter().any(|json| is_deeper(json, levels - 1)),
        Json::Object(map) => levels == 0 || map.values().any(|json| is_deeper(json, levels - 1)),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::answer::{ValueKind, to_value};

    #[test]
    fn the_name_of_a_refusal_denies_as_a_value_and_not_as_a_field() {
        for text in [r#"{"status":"NOT_LEADER"}"#, r#"{"err": "ErrWrongLeader"}"#, r#"{"error": "busy"}"#] {
            assert!(Body::new(text.as_bytes()).is_denial(), "{text}");
        }
        assert!(!Body::new(br#"{"term":1,"wrong_leader":false,"error":""}"#).is_denial());
    }

    #[test]
    fn a_long_integer_keeps_its_digits_whatever_values_are_taken_for() {
        for digits in ["18446744073709551615", "1208925819614629174706177"] {
            let text = format!(r#"{{"id": {digits}}}"#);
            let json = Body::new(text.as_bytes()).json.unwrap();
            for kind in [ValueKind::Number, ValueKind::Text, ValueKind::Json] {
                assert_eq!(to_value(json.get("id"), kind).plain(), digits);
            }
        }
    }
}
