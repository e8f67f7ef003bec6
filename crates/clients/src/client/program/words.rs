//! The lines that a client program reads, and the meaning of those that it prints.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::Value as Json;

use crate::client::answer::{Answer, Purpose};
use crate::client::performing::MAX_SNAPSHOT_BYTES;
use crate::client::protocol::Operation;
use crate::client::request::Request;
use histories::history::{Claim, Entry, Name, Number, Outcome, Value, Version};
use loads::{OpSpec, Shape, custom};
use network::wide;

/// The most characters of a line that a message quotes.
const QUOTED_CHARS: usize = 200;
/// The most characters of an error that are recorded.
pub(super) const ERROR_CHARS: usize = 500;
/// .NET's writers begin with it.
pub(super) const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// Where a client program reaches a node.
#[derive(Clone, Debug, Serialize)]
pub struct NodeAddress {
    pub id: String,
    pub host: String,
    pub port: u16,
    /// Its further ports, by name.
    pub ports: BTreeMap<String, u16>,
}

/// The first line that a process gets.
pub(super) fn init(nodes: &[NodeAddress]) -> String {
    format!("{}\n", serde_json::json!({ "type": "init", "nodes": nodes }))
}

/// A request, but for its id.
#[derive(Clone, Copy, Debug, Serialize)]
pub(super) struct Question<'a> {
    pub process: u64,
    pub node: &'a str,
    pub f: &'a str,
    #[serde(skip_serializing_if = "str::is_empty")]
    pub key: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value: Option<&'a Json>,
    /// The position after which a subscription resumes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub after: Option<u64>,
    /// Whether a client asks, whose operations form a session, and not a prober.
    #[serde(skip)]
    pub is_of_client: bool,
}

impl<'a> Question<'a> {
    /// A request of the harness's own, without a key or an input.
    pub fn plain(process: u64, node: &'a str, f: &'a str) -> Self {
        Self { process, node, f, key: "", value: None, after: None, is_of_client: false }
    }

    /// Appends its line to `out`.
    pub fn write(&self, id: u64, out: &mut Vec<u8>) {
        out.extend_from_slice(b"{\"id\":");
        out.extend_from_slice(itoa::Buffer::new().format(id).as_bytes());
        let brace = out.len();
        // Writing numbers, texts and JSON to memory cannot fail.
        let _ = serde_json::to_writer(&mut *out, self);
        out[brace] = b',';
        out.push(b'\n');
    }
}

/// The beginning of a line, with control characters made visible.
pub(super) fn quoted(line: &[u8]) -> String {
    let text = String::from_utf8_lossy(&line[..line.len().min(4 * QUOTED_CHARS + 4)]);
    let text = text.trim_end_matches(['\r', '\n']);
    let visible = |letter: char| if letter.is_control() { char::REPLACEMENT_CHARACTER } else { letter };
    let shown: String = text.chars().take(QUOTED_CHARS).map(visible).collect();
    format!("`{shown}{}`", if text.chars().count() > QUOTED_CHARS { "…" } else { "" })
}

/// The mistake of a line that does not end. Like the errors below, it completes "the client program …".
pub(super) fn flood(line: &[u8]) -> String {
    format!("printed more than {} MiB without a line end: {}", MAX_SNAPSHOT_BYTES >> 20, quoted(line))
}

/// The object on a line; `None` for a blank one.
pub(super) fn object(line: &[u8]) -> Result<Option<Json>, String> {
    let line = trimmed(line);
    if line.is_empty() {
        return Ok(None);
    }
    match serde_json::from_slice::<Json>(&wide::as_strings(line)) {
        Ok(json) if json.is_object() => Ok(Some(json)),
        _ => Err(format!(
            "printed {}, which is not a JSON object: standard output is for answers, one on each line; print all else to \
             standard error",
            quoted(line)
        )),
    }
}

fn trimmed(line: &[u8]) -> &[u8] {
    line.strip_prefix(BYTE_ORDER_MARK).unwrap_or(line).trim_ascii()
}

/// The id of the answer `json`, which was on `line`.
pub(super) fn id(json: &Json, line: &[u8]) -> Result<u64, String> {
    let wrong = |why: &str| format!("printed {}, {why}", quoted(trimmed(line)));
    // Some libraries read every number as a float, and print 7.0.
    let id = match Number::from_json(&json["id"]) {
        Some(Number::Int(id)) => u64::try_from(id).ok(),
        _ => None,
    };
    match id {
        Some(id) => Ok(id),
        None if json.get("id").is_some() => Err(wrong("whose `id` is not the number of a request")),
        None => {
            Err(wrong("which has no `id`: an answer repeats that of its request, and `init` gets no answer"))
        }
    }
}

/// What `json` says about `request`, which went to `node`, one of `nodes`. The error says what was expected instead.
pub(super) fn interpret(
    json: &Json,
    (operation, request): (&Operation, &Request<'_>),
    (node, nodes): (&str, &[NodeAddress]),
) -> Result<Answer, String> {
    let outcome = match json["type"].as_str() {
        Some("ok") => return done(json, (operation, request), (node, nodes)),
        Some("fail") => Outcome::Fail,
        Some("info") => operation.purpose.unanswered(),
        _ => return Err("expected \"ok\", \"fail\" or \"info\" as its `type`".to_owned()),
    };
    let error = match &json["error"] {
        Json::Null => "the client program gave no reason".to_owned(),
        Json::String(text) => text.chars().take(ERROR_CHARS).collect(),
        other => other.to_string().chars().take(ERROR_CHARS).collect(),
    };
    let mut answer = Answer::broken(outcome, request.value, error);
    let output = Some(&json["value"]).filter(|value| !value.is_null() && !custom::is_too_deep(value));
    answer.failed_output =
        output.map(Value::from_json).filter(|output| output != request.value).map(Box::new);
    if json["type"] == "fail" {
        answer.hints.extend(node_named(&json["leader"], nodes)?.map(str::to_owned));
        // Any error of a read is a `fail`. Of a change, the program has to know that the node has refused it.
        if operation.spec.is_some_and(|op| op.mutates() || op.may_fail || !answer.hints.is_empty()) {
            answer = answer.refusal();
        }
    }
    Ok(answer)
}

fn done(
    json: &Json,
    (operation, request): (&Operation, &Request<'_>),
    (node, nodes): (&str, &[NodeAddress]),
) -> Result<Answer, String> {
    let value = &json["value"];
    if operation.purpose == Purpose::Status {
        let claim = claim(json.get("value").ok_or("expected a `value` that says who leads")?, node, nodes)?;
        return Ok(Answer { claim: Some(Box::new(claim)), ..Answer::ok(Value::Nil, None) });
    }
    if operation.purpose == Purpose::Subscribe {
        return Ok(Answer::ok(Value::from_json(&json["position"]), None));
    }
    let version = match &json["version"] {
        Json::Null => None,
        given => {
            Some(version(given).ok_or("expected a number or {\"ts\":9,\"origin\":\"n1\"} as its `version`")?)
        }
    };
    if let Some(row) = operation.spec.into_iter().flat_map(|op| stored(op, value)).find(|it| is_wrapped(it)) {
        return Err(still_wrapped(row));
    }
    let output = match (operation.spec.map_or(Shape::Nothing, |op| op.output), value.as_array()) {
        (Shape::Nothing, _) => request.value.clone(),
        (Shape::Any, _) if custom::is_too_deep(value) => {
            return Err(format!("expected a `value` of at most {} levels", custom::MAX_DEPTH));
        }
        (Shape::Any, _) => Value::from_json(value),
        // Taken for an empty list, anything else would show that everything is lost.
        (Shape::List | Shape::Log, None) => return Err("expected a list as its `value`".to_owned()),
        (Shape::Map, _) if !value.is_object() && !value.is_null() => {
            return Err("expected an object as its `value`".to_owned());
        }
        (Shape::Log, Some(entries)) => return Ok(Answer::shown(entries.iter().map(entry).collect())),
        (Shape::Integer | Shape::Token, _) => match Value::from_json(&with_numbers(value)) {
            whole @ (Value::Nil | Value::Number(Number::Int(_))) => whole,
            _ => return Err("expected a signed integer of 64 bits as its `value`, or null".to_owned()),
        },
        (shape @ (Shape::Steps | Shape::Offset | Shape::Offsets | Shape::Polled), _) => {
            let output = Value::from_json(&with_numbers(value));
            shape.check(request.value, &output).map_err(|expected| format!("in its `value`, {expected}"))?;
            output
        }
        // Null stands for a key without a value.
        _ if value.is_null() && operation.spec.is_some_and(|op| !op.has_key) => {
            return Err("expected a `value` other than null".to_owned());
        }
        _ => Value::from_json(&with_numbers(value)),
    };
    Ok(Answer::ok(output, version))
}

/// The parts of `output` that stand for single values which clients have written.
fn stored<'j>(op: &OpSpec, output: &'j Json) -> Vec<&'j Json> {
    let items = |json: &'j Json| json.as_array().into_iter().flatten();
    let members = || output.as_object().into_iter().flat_map(|members| members.values());
    match op.output {
        // What has neither a key nor an input is made up by the system, as an id is, and may have any form.
        Shape::Value if op.has_key || op.has_input() => vec![output],
        Shape::List => items(output).collect(),
        Shape::Map => members().collect(),
        Shape::Log => items(output).map(|entry| entry.get("value").unwrap_or(entry)).collect(),
        Shape::Polled => members().flat_map(items).map(|pair| &pair[1]).collect(),
        // Whether a read may be a list depends on the style, which `Shape::check` knows.
        Shape::Steps => {
            let values = items(output).map(|step| &step[2]);
            values
                .flat_map(|value| value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice))
                .collect()
        }
        _ => Vec::new(),
    }
}

/// Whether `json` is what a driver makes of a value: a row, a document, or Python's text for a row or for bytes. Clients write
/// none of these, so a check would find the value lost and a phantom in its place.
fn is_wrapped(json: &Json) -> bool {
    const MARKS: [(&str, &str); 3] = [("b'", "'"), ("(", ",)"), ("[", "]")];
    match json {
        Json::Null | Json::Number(_) => false,
        // A damaged value may be any text, and is for the checks to judge.
        Json::String(text) => {
            MARKS.iter().filter_map(|(open, close)| text.strip_circumfix(open, close)).any(|inner| {
                !inner.is_empty()
                    && inner.chars().all(|letter| letter.is_ascii_alphanumeric() || "'. ".contains(letter))
            })
        }
        Json::Bool(_) | Json::Array(_) | Json::Object(_) => true,
    }
}

fn still_wrapped(row: &Json) -> String {
    format!(
        "expected a number or a text as it was written, not {}: take it out of the driver's row or object, and decode bytes",
        quoted(row.to_string().as_bytes())
    )
}

/// A single value that a client has written. The error says what was expected instead.
pub(super) fn as_written(json: &Json) -> Result<Json, String> {
    if is_wrapped(json) { Err(still_wrapped(json)) } else { Ok(with_numbers(json)) }
}

/// Many stores return the number 17 as the text "17". Other texts stay as they are: "017" and "1e3" may be ids.
pub(super) fn with_numbers(json: &Json) -> Json {
    match json {
        Json::String(text) => {
            let number =
                text.parse::<i64>().ok().filter(|number| itoa::Buffer::new().format(*number) == text);
            number.map_or_else(|| json.clone(), Json::from)
        }
        Json::Array(items) => items.iter().map(with_numbers).collect(),
        Json::Object(members) => {
            members.iter().map(|(name, json)| (name.clone(), with_numbers(json))).collect()
        }
        other => other.clone(),
    }
}

/// A message, or `{"value": …, "offset": …}`.
fn entry(json: &Json) -> Entry {
    let value = Value::from_json(&with_numbers(json.get("value").unwrap_or(json)));
    Entry { value, offset: json["offset"].as_u64(), ts: Number::from_json(&json["ts"]) }
}

fn version(json: &Json) -> Option<Version> {
    match json {
        Json::Object(_) => Version::from_json(json),
        Json::String(text) => Version::from_text(text),
        other => Some(Version { ts: Number::from_json(other)?, origin: Name::EMPTY }),
    }
}

fn node_named<'n>(json: &Json, nodes: &'n [NodeAddress]) -> Result<Option<&'n str>, String> {
    let ids = || nodes.iter().map(|node| node.id.as_str());
    match ids().find(|id| json == id) {
        None if !json.is_null() => Err(format!(
            "expected the id of a node as the leader ({}), or null",
            ids().collect::<Vec<_>>().join(", ")
        )),
        found => Ok(found),
    }
}

/// The value of a `status`: whether `node` leads, who does, or `{"leader": …, "term": …}` with either.
fn claim(json: &Json, node: &str, nodes: &[NodeAddress]) -> Result<Claim, String> {
    let said = if json.is_object() { json.get("leader").unwrap_or(json) } else { json };
    let leader = match said.as_bool() {
        Some(leads) => leads.then_some(node),
        None => node_named(said, nodes).map_err(|expected| expected + ", true or false")?,
    };
    let role = if leader == Some(node) { "leader" } else { "follower" };
    Ok(Claim {
        role: Some(role.into()),
        leader: leader.map(Into::into),
        term: json["term"].as_u64(),
        ..Claim::default()
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::client::Protocol;

    fn parse(line: &[u8]) -> Result<Option<(u64, Json)>, String> {
        object(line)?.map(|json| Ok((id(&json, line)?, json))).transpose()
    }

    fn nodes() -> Vec<NodeAddress> {
        let node = |id: &str| NodeAddress {
            id: id.into(),
            host: "10.0.0.1".into(),
            port: 5432,
            ports: BTreeMap::new(),
        };
        vec![node("n1"), node("n2")]
    }

    fn meaning(kind: &str, f: &str, json: &Json) -> Result<Answer, String> {
        let load = loads::find(kind).unwrap();
        let protocol = Protocol::of_program(load, load.ops, &["status"], false);
        let value = Value::int(17);
        interpret(json, (protocol.operation(f).unwrap(), &Request::new(f, "k1", &value)), ("n1", &nodes()))
    }

    #[test]
    fn the_lines_are_those_of_the_documentation() {
        let first = r#"{"type":"init","nodes":[{"id":"n1","host":"10.0.0.1","port":5432,"ports":{}}]}"#;
        assert_eq!(init(&nodes()[..1]), format!("{first}\n"));
        let (mut out, value) = (Vec::new(), json!(17));
        Question {
            process: 3,
            node: "n1",
            f: "add",
            key: "k1",
            value: Some(&value),
            after: None,
            is_of_client: true,
        }
        .write(7, &mut out);
        Question {
            process: 4,
            node: "n2",
            f: "status",
            key: "",
            value: None,
            after: None,
            is_of_client: false,
        }
        .write(8, &mut out);
        let lines = [
            r#"{"id":7,"process":3,"node":"n1","f":"add","key":"k1","value":17}"#,
            r#"{"id":8,"process":4,"node":"n2","f":"status"}"#,
        ];
        assert_eq!(String::from_utf8(out).unwrap(), lines.join("\n") + "\n");
    }

    #[test]
    fn line_ends_blank_lines_and_a_byte_order_mark_change_nothing() {
        let answer = Ok(Some((7, json!({"id": 7, "type": "ok"}))));
        for line in ["{\"id\":7,\"type\":\"ok\"}\r\n", "\u{feff} {\"id\": 7, \"type\": \"ok\"}\t\n"] {
            assert_eq!(parse(line.as_bytes()), answer);
        }
        assert_eq!(parse(br#"{"id":7.0}"#).unwrap().unwrap().0, 7);
        assert_eq!([parse(b"\n"), parse(b" \r\n")], [Ok(None), Ok(None)]);
    }

    #[test]
    fn only_a_change_has_an_unknown_outcome() {
        let outcome = |f, said| meaning("set", f, &json!({ "type": said })).map(|answer| answer.outcome);
        assert_eq!([outcome("add", "info"), outcome("read", "info")], [Ok(Outcome::Info), Ok(Outcome::Fail)]);
        assert_eq!([outcome("add", "ok"), outcome("add", "fail")], [Ok(Outcome::Ok), Ok(Outcome::Fail)]);
        assert!(outcome("add", "done").unwrap_err().contains("`type`"));
        assert!(outcome("read", "ok").unwrap_err().contains("a list"));
    }

    #[test]
    fn texts_are_numbers_only_if_nothing_is_lost() {
        let answer = meaning("set", "read", &json!({"type": "ok", "value": ["17", 18, "017", "1e3"]}));
        assert_eq!(answer.unwrap().value.to_json(), json!([17, 18, "017", "1e3"]));
        let answer =
            meaning("register", "read", &json!({"type": "ok", "value": null, "version": 9})).unwrap();
        assert_eq!((answer.value, answer.version.unwrap().to_json()), (Value::Nil, json!({"ts": 9})));
        let answer =
            meaning("log", "history", &json!({"type": "ok", "value": ["m1", {"value": "m2", "offset": 4}]}));
        let entries = answer.unwrap().entries.unwrap();
        assert_eq!((entries[0].value.plain(), entries[1].value.plain()), ("m1".into(), "m2".into()));
        assert_eq!((entries[0].offset, entries[1].offset), (None, Some(4)));
    }

    #[test]
    fn an_output_of_the_wrong_form_is_not_left_to_the_checks() {
        let output = |kind, f, value: Json| {
            meaning(kind, f, &json!({"type": "ok", "value": value})).map(|answer| answer.value.to_json())
        };
        for (kind, f, given, expected) in [
            ("counter", "read", json!("12"), json!(12)),
            ("counter", "read", json!(12.0), json!(12)),
            ("lock", "acquire", Json::Null, Json::Null),
            ("queue", "dequeue", Json::Null, Json::Null),
            ("bank", "read", json!({"0": "95", "1": 105.0}), json!({"0": 95, "1": 105})),
        ] {
            assert_eq!(output(kind, f, given), Ok(expected), "{kind}");
        }
        for (kind, f, given) in [
            ("counter", "read", json!([12])),
            ("lock", "acquire", json!(true)),
            ("bank", "read", json!([95, 105])),
            ("unique-ids", "generate", Json::Null),
        ] {
            assert!(output(kind, f, given).unwrap_err().contains("`value`"), "{kind}");
        }
    }

    #[test]
    fn a_value_that_is_still_in_its_row_is_a_mistake_in_every_load() {
        let outputs = |one: Json| {
            [
                ("register", "read", json!(one)),
                ("queue", "dequeue", json!(one)),
                ("echo", "echo", json!(one)),
                ("set", "read", json!([16, one])),
                ("bank", "read", json!({"0": one})),
                ("log", "history", json!([one])),
                ("log", "history", json!([{"value": one, "offset": 0}])),
                ("kafka", "poll", json!({"k1": [[0, one]]})),
                ("txn", "txn", json!([["r", "k1", [one]]])),
            ]
        };
        let is_told = |(kind, f, value): (&str, &str, Json)| {
            let answer = meaning(kind, f, &json!({"type": "ok", "value": value}));
            answer.is_err_and(|expected| expected.contains("as it was written"))
        };
        for row in [json!([17]), json!({"v": 17}), json!(true), json!("b'17'"), json!("(17,)"), json!("[17]")]
        {
            assert_eq!(outputs(row.clone()).map(is_told), [true; 9], "{row}");
            assert!(!is_told(("unique-ids", "generate", row)));
        }
        for value in [json!(17), json!("apple"), json!("1\u{0}7"), Json::Null] {
            assert_eq!(outputs(value.clone()).map(is_told), [false; 9], "{value}");
        }
    }

    #[test]
    fn a_long_id_keeps_its_digits() {
        let (_, json) = parse(br#"{"id":7,"type":"ok","value":1208925819614629174706177}"#).unwrap().unwrap();
        assert_eq!(
            meaning("unique-ids", "generate", &json).unwrap().value.plain(),
            "1208925819614629174706177"
        );
    }

    #[test]
    fn a_transaction_is_answered_with_its_own_steps() {
        let load = loads::find("txn").unwrap();
        let protocol = Protocol::of_program(load, load.ops, &[], false);
        let operation = protocol.operation("txn").unwrap();
        let meaning = |steps: Json, json: Json| {
            let steps = Value::from_json(&steps);
            let answer = interpret(&json, (operation, &Request::new("txn", "", &steps)), ("n1", &nodes()));
            answer.map(|answer| operation.conclude(Ok(answer), &steps))
        };
        let asked = json!([["append", "k1", 17], ["r", "k1", null]]);
        let ok = |value: Json| meaning(asked.clone(), json!({"type": "ok", "value": value}));
        let answer = ok(json!([["append", "k1", "17"], ["r", "k1", ["16", 17]]])).unwrap();
        assert_eq!(answer.value.to_json(), json!([["append", "k1", 17], ["r", "k1", [16, 17]]]));
        assert!(ok(Json::Null).unwrap_err().contains("all steps"));
        let unknown = |steps: Json| meaning(steps, json!({"type": "info"})).unwrap().outcome;
        assert_eq!(unknown(asked.clone()), Outcome::Info);
        assert_eq!(unknown(json!([["r", "k1", null]])), Outcome::Fail);
    }

    #[test]
    fn a_status_says_who_leads() {
        let said = |value: Json| {
            let answer = meaning("set", "status", &json!({"type": "ok", "value": value}));
            answer.map(|answer| answer.claim.map(|claim| (claim.leads(), claim.term)).unwrap())
        };
        assert_eq!([said(json!("n1")), said(json!(true))], [Ok((true, None)), Ok((true, None))]);
        for follower in [json!("n2"), json!(false), Json::Null] {
            assert_eq!(said(follower), Ok((false, None)));
        }
        assert_eq!(said(json!({"leader": "n1", "term": 3})), Ok((true, Some(3))));
        for wrong in [json!("master"), json!({"role": "master"}), json!(1)] {
            assert!(said(wrong).unwrap_err().contains("(n1, n2)"));
        }
    }
}
