//! Decoding what a protocol file says about answers.

use serde_json::Value as Json;

use super::schema::RULE_KEYS;
use super::values::{compiled, fail, message_pattern, regex};
use crate::client::answer::Purpose;
use crate::client::answer::format::AnswerFormat;
use crate::client::answer::place::{Place, Pointer};
use crate::client::answer::rule::{Condition, Meaning, Rule};
use crate::client::answer::status::CODES;
use crate::client::metadata::Metadata;
use config::{Field, Section, Val};
use loads::{Effect, OpSpec, Shape};

pub(super) const METADATA_KEYS: [&str; 7] = ["achieved", "acks", "role", "term", "leader", "token", "hint"];
const CONDITIONS: [&str; 4] = ["equals", "matches", "exists", "null"];

/// Where to find values in an answer, and what it means.
pub(super) fn answer_format(
    table: &Section<'_>,
    name: &str,
    purpose: Purpose,
    spec: Option<&OpSpec>,
    is_grpc: bool,
) -> AnswerFormat {
    let is_custom = spec.is_some_and(|op| op.output == Shape::Any);
    let may_miss = is_custom
        || matches!(purpose, Purpose::Read | Purpose::List | Purpose::Map)
        || spec.is_some_and(|op| op.effect == Effect::Takes);
    let places = |key| places(table, key);
    let truth = |key| table.field(key).and_then(|field| field.truth()).unwrap_or_default();
    let title = format!("[[{name}.answer]]");
    let rules = table.field("answer").and_then(|field| field.items(&format!("rules: {title}")));
    let has_metadata = METADATA_KEYS.iter().any(|key| table.field(key).is_some());
    AnswerFormat {
        rules: rules.iter().flatten().filter_map(|field| rule(field, &title, may_miss, is_grpc)).collect(),
        value: match places("value") {
            none if none.is_empty() && matches!(purpose, Purpose::List | Purpose::Map) => {
                vec![Place::Pointer(Pointer::new(""))]
            }
            given => given,
        },
        ts: places("ts"),
        origin: places("origin"),
        error: places("error"),
        entries: places("entries"),
        entry: table.field("entry").and_then(|field| message_pattern(&field)),
        no_ops: truth("no-ops"),
        newest_first: truth("newest-first"),
        offset: places("offset"),
        committed: places("committed"),
        last_committed: places("last-committed"),
        key: places("key"),
        metadata: has_metadata.then(|| {
            Box::new(Metadata {
                achieved: places("achieved"),
                acks: places("acks"),
                role: places("role"),
                term: places("term"),
                leader: places("leader"),
                token: places("token"),
                hint: places("hint"),
                leader_word: None,
            })
        }),
        detects_versions: false,
        tombstones: false,
        is_custom,
        returns_written: spec.is_some_and(|op| op.output == Shape::Value && op.has_key),
    }
}

fn rule(field: &Field<'_>, title: &str, may_miss: bool, is_grpc: bool) -> Option<Rule> {
    let before = field.sink.count();
    let table = field.section(title, &RULE_KEYS.map(|(name, ..)| name))?;
    let status = table
        .field("status")
        .map(|field| if is_grpc { codes(&field) } else { statuses(&field) })
        .unwrap_or_default();
    let places = places(&table, "at");
    let condition = condition(&table);
    let body = table.field("body").and_then(|field| regex(&field));
    let outcome = match table.field("outcome") {
        None if field.sink.count() == before => table.required("outcome", "outcome = \"fail\""),
        outcome => outcome,
    }?;
    let meaning = outcome.word(&Meaning::NAMES).and_then(Meaning::from_name)?;
    if meaning == Meaning::Miss && !may_miss {
        return fail(&outcome, "only a read can miss");
    }
    Some(Rule { status, places, condition: condition?, body, meaning })
}

/// What a rule demands of its place, by default that it exists.
fn condition(table: &Section<'_>) -> Option<Condition> {
    let mut given = CONDITIONS.iter().filter_map(|name| Some((*name, table.field(name)?)));
    let Some((name, field)) = given.next() else { return Some(Condition::Exists) };
    if let Some((second, field)) = given.next() {
        let all = CONDITIONS.join(", ");
        return fail(&field, format!("`{second}` is a second condition; a rule has one of {all}"));
    }
    if !has_place(table, "at") {
        return fail(&field, format!("`{name}` needs `at`, a place in the answer"));
    }
    match name {
        "equals" => scalar(&field).map(Condition::Equals),
        "matches" => regex(&field).map(Condition::Matches),
        _ if !field.truth()? => fail(&field, format!("`{name}` can only be true; leave it out otherwise")),
        "null" => Some(Condition::Null),
        _ => Some(Condition::Exists),
    }
}

fn scalar(field: &Field<'_>) -> Option<Json> {
    let json = match &field.node.val {
        Val::Text(text) => Some(Json::from(text.as_str())),
        Val::Bool(truth) => Some(Json::from(*truth)),
        Val::Int(int) => i64::try_from(*int).ok().map(Json::from),
        Val::Float(float) => Some(Json::from(*float)),
        _ => None,
    };
    json.or_else(|| field.wrong_type("a string, a number, true or false"))
}

/// The statuses of gRPC, which are given by name.
fn codes(field: &Field<'_>) -> Vec<(u16, u16)> {
    if let Val::List(_) = field.node.val {
        return field.items("statuses").iter().flatten().flat_map(codes).collect();
    }
    let names = CODES.map(|(name, _)| name);
    let given = field.word(&names);
    (0..).zip(names).filter(|(_, name)| given == Some(*name)).map(|(code, _)| (code, code)).collect()
}

fn statuses(field: &Field<'_>) -> Vec<(u16, u16)> {
    let range = match &field.node.val {
        Val::List(_) => return field.items("statuses").iter().flatten().flat_map(statuses).collect(),
        Val::Int(status) => u16::try_from(*status).ok().map(|status| (status, status)),
        Val::Text(class) => match class.as_bytes() {
            [digit @ b'1'..=b'5', b'x', b'x'] => {
                Some(u16::from(digit - b'0') * 100).map(|low| (low, low + 99))
            }
            _ => None,
        },
        _ => None,
    };
    let range = range
        .filter(|(low, _)| (100..=599).contains(low))
        .or_else(|| fail(field, "expected a status such as 404, a class such as \"2xx\", or a list of them"));
    range.into_iter().collect()
}

/// The places at `key`: one, or a list of which the first one found counts.
fn places(table: &Section<'_>, key: &str) -> Vec<Place> {
    let Some(field) = table.field(key) else { return Vec::new() };
    match field.node.val {
        Val::List(_) => field.items("places").iter().flatten().filter_map(place).collect(),
        _ => place(&field).into_iter().collect(),
    }
}

/// Whether there is anything but an empty list at `key`.
pub(super) fn has_place(table: &Section<'_>, key: &str) -> bool {
    let is_empty = |field: &Field<'_>| matches!(&field.node.val, Val::List(items) if items.is_empty());
    table.field(key).is_some_and(|field| !is_empty(&field))
}

pub(in crate::client) fn place(field: &Field<'_>) -> Option<Place> {
    let text = field.text()?;
    if let Some(source) = text.strip_prefix("re:") {
        return compiled(field, source).map(Place::Regex);
    }
    if text.is_empty() || text.starts_with('/') {
        return Some(Place::Pointer(Pointer::new(text)));
    }
    if let Some(pointer) = text.strip_prefix("base64:").filter(|pointer| pointer.starts_with('/')) {
        return Some(Place::Base64(Pointer::new(pointer)));
    }
    if let Some(pointers) = text.strip_prefix("same:") {
        return match pointers.split_whitespace().collect::<Vec<_>>()[..] {
            [one, other] if one.starts_with('/') && other.starts_with('/') => {
                Some(Place::Same([one, other].map(Pointer::new)))
            }
            _ => fail(field, "expected two JSON pointers, as in \"same:/leader /id\""),
        };
    }
    let expected = format!("expected a JSON pointer (\"/{text}\"), or a regular expression (\"re:…\")");
    fail(field, format!("`{text}` is not a place in an answer: {expected}"))
}
