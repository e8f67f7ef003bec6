//! The keys of protocol files, and their JSON Schema for editors.

use serde_json::{Map, Value as Json, json};

use crate::client::answer::ValueKind;
use crate::client::answer::rule::Meaning;
use crate::client::protocol::{PROBES, Transport};

/// A name, the schema of its value, and its meaning.
type Key = (&'static str, fn() -> Json, &'static str);

/// Those at the top of a file, besides its operations.
#[rustfmt::skip]
pub(super) const KEYS: [Key; 18] = [
    ("name", text, "its name in reports (default: the file's name)"),
    ("about", text, "a description in a sentence"),
    ("kind", || json!({ "enum": loads::names() }), "the kind of load; registers, chats and logs need none"),
    ("transport", || json!({ "enum": Transport::NAMES }), "what carries requests and answers (default: http)"),
    ("value", || json!({ "enum": ValueKind::NAMES }), "which spellings of a value are equal (default: number)"),
    ("keep-alive", truth, "false opens a connection for each request"),
    ("tls", truth, "use TLS, without verifying a certificate"),
    ("line-end", truth, "false if answers have no line end"),
    ("request-end", text, "what ends a request (default: a line feed)"),
    ("find-versions", truth, "detect the versions in answers"),
    ("leader-word", text, "the role that a leader reports (default: leader)"),
    ("first-token", text, "{{ token }} until an answer gives one"),
    ("prompt", text, "a regular expression that is stripped from the start of each line"),
    ("deliver", text, "a regular expression for a line that delivers a message, with the group `value`"),
    ("removed", text, "a regular expression for what a process prints when the others have excluded it"),
    ("proto", texts, "the .proto files (default: the node is asked by reflection)"),
    ("proto-text", text, "the text of a .proto file"),
    ("import-paths", texts, "the folders in which imports are searched"),
];

/// Those of all operations and transports together.
#[rustfmt::skip]
const OPERATION_KEYS: [Key; 28] = [
    ("method", text, "the method of HTTP or gRPC"),
    ("path", text, "the path: a template with {{ key }}, {{ value }} and the workload's variables"),
    ("headers", || json!({ "type": "object", "additionalProperties": text() }), "further headers: templates"),
    ("body", text, "the body: a template"),
    ("line", text, "the request as a line: a template"),
    ("end", text, "a regular expression for the last line of the answer (default: it is one line)"),
    ("match", text, "of [ready] over stdio: a regular expression for what a ready process prints"),
    ("again", truth, "of [ready] over stdio: wait for `match` before each message"),
    ("answer", || json!({ "type": "array", "items": table(&RULE_KEYS) }), "rules for what an answer means; the first that applies decides"),
    ("value", texts, "selects the value: a JSON pointer, \"\" for the whole body, or \"re:…\""),
    ("error", texts, "selects the message of an error"),
    ("ts", texts, "selects the timestamp of a version"),
    ("origin", texts, "selects the node of a version"),
    ("entries", texts, "selects the list of entries, or the map of keys"),
    ("entry", text, "a regular expression for a line that shows an entry, with the group `value`"),
    ("key", texts, "selects the key within an entry"),
    ("offset", texts, "selects the position within an entry of a log"),
    ("no-ops", truth, "skip the entries of a log that have no value"),
    ("newest-first", truth, "the log is in reverse order"),
    ("committed", texts, "selects the number of committed entries"),
    ("last-committed", texts, "selects the index of the last committed entry, from 0"),
    ("achieved", texts, "selects whether the write quorum was met"),
    ("acks", texts, "selects how many replicas hold the write"),
    ("role", texts, "selects the node's role"),
    ("term", texts, "selects the node's term"),
    ("leader", texts, "selects the id of the leader"),
    ("token", texts, "selects what the session's next requests carry as {{ token }}"),
    ("hint", texts, "selects the node to ask instead"),
];

#[rustfmt::skip]
pub(super) const RULE_KEYS: [Key; 8] = [
    ("status", || json!({ "type": ["integer", "string", "array"] }), "a status such as 404, a class such as \"2xx\", or a list (default: any)"),
    ("at", texts, "selects what the condition is about"),
    ("equals", || json!({ "type": ["string", "number", "boolean"] }), "the condition that it is this"),
    ("matches", text, "the condition that it matches this regular expression"),
    ("exists", truth, "the condition that it is there and not null, which is the default"),
    ("null", truth, "the condition that it is null"),
    ("body", text, "a regular expression for the whole body"),
    ("outcome", || json!({ "enum": Meaning::NAMES }), "ok: it happened; miss: no such key; fail: it certainly did not happen; info: unknown"),
];

fn text() -> Json {
    json!({ "type": "string" })
}

fn texts() -> Json {
    json!({ "type": ["string", "array"], "items": text() })
}

fn truth() -> Json {
    json!({ "type": "boolean" })
}

fn table(keys: &[Key]) -> Json {
    let described = |(name, value, about): &Key| {
        let mut value = value();
        value["description"] = (*about).into();
        ((*name).to_owned(), value)
    };
    json!({ "type": "object", "additionalProperties": false, "properties": Map::from_iter(keys.iter().map(described)) })
}

/// The JSON Schema of a protocol file. Which keys go with which operation and transport is left to `harness validate`.
pub fn schema() -> Json {
    let mut schema = config::document_schema(
        "harness protocol",
        "How operations become requests, and what answers mean.",
        &[],
    );
    let operation = json!({ "$ref": "#/$defs/operation" });
    schema["properties"] = table(&KEYS)["properties"].take();
    let of_loads = loads::LOADS.iter().flat_map(|load| load.ops).map(|op| op.name);
    of_loads
        .chain(PROBES.map(|(name, _)| name))
        .for_each(|name| schema["properties"][name] = operation.clone());
    // A custom load names its operations itself.
    schema["additionalProperties"] = operation;
    schema["$defs"] = json!({ "operation": table(&OPERATION_KEYS) });
    schema
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::client::Purpose;

    #[test]
    fn every_key_of_an_operation_is_described() {
        let purposes = loads::LOADS.iter().flat_map(|load| load.ops).map(|op| Purpose::of(op));
        for purpose in purposes.chain(PROBES.map(|(_, purpose)| purpose)) {
            let keys = [Transport::Http, Transport::Line].map(|it| super::super::operation_keys(purpose, it));
            assert_eq!(
                keys.concat().iter().find(|key| OPERATION_KEYS.iter().all(|(name, ..)| name != *key)),
                None
            );
        }
    }
}
