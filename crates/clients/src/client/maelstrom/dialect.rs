//! The bodies of Maelstrom's ten workloads, for the operations of the loads that stand for them.
//!
//! Keys are texts such as `k17` in a history. Nodes get the number: 17, or "17" as the name of a log.

use serde_json::{Map, Value as Json, json};

use histories::history::Value;
use loads::OpSpec;
use network::router::quoted;
use network::wide;

/// One of Maelstrom's workloads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialect {
    Echo,
    UniqueIds,
    Broadcast,
    GSet,
    GCounter,
    PnCounter,
    LinKv,
    Kafka,
    TxnListAppend,
    TxnRwRegister,
}

histories::named!(Dialect {
    Echo = "echo",
    UniqueIds = "unique-ids",
    Broadcast = "broadcast",
    GSet = "g-set",
    GCounter = "g-counter",
    PnCounter = "pn-counter",
    LinKv = "lin-kv",
    Kafka = "kafka",
    TxnListAppend = "txn-list-append",
    TxnRwRegister = "txn-rw-register",
});

/// The error that a key has no value.
const KEY_MISSING: i64 = 20;

/// The errors that have a name, and whether they say that the request had no effect.
const ERRORS: [(i64, &str, bool); 11] = [
    (0, "timeout", false),
    (1, "node not found", true),
    (10, "not supported", true),
    (11, "temporarily unavailable", true),
    (12, "malformed request", true),
    (13, "crash", false),
    (14, "abort", true),
    (KEY_MISSING, "key does not exist", true),
    (21, "key already exists", true),
    (22, "precondition failed", true),
    (30, "transaction conflict", true),
];

/// A request, and what its reply must have.
pub(super) struct Question {
    pub r#type: &'static str,
    /// Its other members.
    pub members: Json,
    /// The member of the reply with the output.
    pub output: Option<&'static str>,
}

/// What a reply says.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Reply {
    /// With the output, if the operation has one.
    Ok(Option<Value>),
    Error {
        text: String,
        is_definite: bool,
    },
    /// It has the wrong form. The text says what was expected.
    Malformed(String),
    /// It answers something else than was asked.
    Mismatched(String),
}

impl Dialect {
    /// The `load.kind` that stands for it.
    pub fn kind(self) -> &'static str {
        match self {
            Dialect::Echo | Dialect::UniqueIds | Dialect::Kafka => self.name(),
            Dialect::Broadcast | Dialect::GSet => "set",
            Dialect::GCounter | Dialect::PnCounter => "counter",
            Dialect::LinKv => "register",
            Dialect::TxnListAppend | Dialect::TxnRwRegister => "txn",
        }
    }

    /// Whether nodes hold a single set or counter, so that requests have no key.
    pub fn has_one_object(self) -> bool {
        matches!(self, Dialect::Broadcast | Dialect::GSet | Dialect::GCounter | Dialect::PnCounter)
    }

    /// Whether a client keeps its id after an unknown outcome.
    pub(super) fn keeps_ids(self) -> bool {
        matches!(self, Dialect::UniqueIds | Dialect::LinKv | Dialect::TxnListAppend | Dialect::TxnRwRegister)
    }

    /// Whether it has a request for this operation of its load.
    pub fn has(self, f: &str) -> bool {
        self.request_type(f).is_some()
    }

    /// The `type` of that request.
    pub fn request_type(self, f: &str) -> Option<&'static str> {
        self.question(f, "", &Value::Nil).map(|question| question.r#type)
    }

    pub(super) fn question(self, f: &str, key: &str, input: &Value) -> Option<Question> {
        use Dialect::*;
        let mut input = input.to_json();
        let (r#type, members, output) = match (self, f) {
            (Echo, "echo") => ("echo", json!({"echo": input}), Some("echo")),
            (UniqueIds, "generate") => ("generate", json!({}), Some("id")),
            (Broadcast, "add") => ("broadcast", json!({"message": input}), None),
            (Broadcast, "read") => ("read", json!({}), Some("messages")),
            (GSet, "add") => ("add", json!({"element": input}), None),
            (GCounter | PnCounter, "add") => ("add", json!({"delta": input}), None),
            (GSet | GCounter | PnCounter, "read") => ("read", json!({}), Some("value")),
            (LinKv, "read") => ("read", json!({"key": number(key)}), Some("value")),
            (LinKv, "write") => ("write", json!({"key": number(key), "value": input}), None),
            (LinKv, "cas") => ("cas", json!({"key": number(key), "from": input[0], "to": input[1]}), None),
            (Kafka, "send") => ("send", json!({"key": digits(key), "msg": input}), Some("offset")),
            (Kafka, "poll") => {
                ("poll", json!({"offsets": renamed(input, |key| digits(key).to_owned())}), Some("msgs"))
            }
            (Kafka, "commit") => {
                ("commit_offsets", json!({"offsets": renamed(input, |key| digits(key).to_owned())}), None)
            }
            (Kafka, "list-committed") => {
                let keys: Vec<&str> =
                    input.as_array().into_iter().flatten().filter_map(Json::as_str).map(digits).collect();
                ("list_committed_offsets", json!({"keys": keys}), Some("offsets"))
            }
            (TxnListAppend | TxnRwRegister, "txn") => {
                for key in input.as_array_mut().into_iter().flatten().filter_map(|step| step.get_mut(1)) {
                    *key = number(key.as_str().unwrap_or_default());
                }
                ("txn", json!({"txn": input}), Some("txn"))
            }
            _ => return None,
        };
        Some(Question { r#type, members, output })
    }

    /// Reads the `body` that answers `question`, which is `op` with `input`.
    pub(super) fn reply(self, question: &Question, (op, input): (&OpSpec, &Value), body: &str) -> Reply {
        let output = match question.output_of(body) {
            // Unlike Maelstrom, which judges no failed read: this one says that the key has no value.
            Err(_) if self == Dialect::LinKv && !op.mutates() && is_error(body, KEY_MISSING) => Json::Null,
            Err(Reply::Error { text, .. }) if self.has_one_object() => {
                return Reply::Error { text, is_definite: false };
            }
            Err(reply) => return reply,
            Ok(None) => return Reply::Ok(None),
            Ok(Some(output)) => output,
        };
        let member = question.output.unwrap_or_default();
        let wrong = |expected: &str| Reply::Malformed(format!("expected {expected} as `{member}`"));
        let output = match (self, output) {
            (Dialect::UniqueIds, Json::Null) => return wrong("anything but null"),
            // Go writes an empty list so.
            (Dialect::Broadcast | Dialect::GSet, Json::Null) => json!([]),
            (Dialect::Broadcast | Dialect::GSet, other) if !other.is_array() => return wrong("a list"),
            (Dialect::GCounter | Dialect::PnCounter, other) if !other.is_i64() => return wrong("an integer"),
            (Dialect::Kafka, logs) => {
                let is_number = |key: &str| !key.is_empty() && key.bytes().all(|byte| byte.is_ascii_digit());
                renamed(logs, |key| if is_number(key) { format!("k{key}") } else { key.to_owned() })
            }
            (Dialect::TxnListAppend | Dialect::TxnRwRegister, steps) => {
                match steps_of(&question.members["txn"], &steps, input) {
                    Ok(steps) => steps,
                    Err(reply) => return reply,
                }
            }
            (_, output) => output,
        };
        let output = Value::from_json(&output);
        match op.output.check(input, &output) {
            Ok(()) => Reply::Ok(Some(output)),
            Err(expected) => Reply::Malformed(format!("in `{member}`, {expected}")),
        }
    }
}

impl Question {
    pub fn body(&self, msg_id: u64) -> String {
        let mut body = Map::from_iter([("type".to_owned(), self.r#type.into())]);
        body.extend(self.members.as_object().cloned().unwrap_or_default());
        body.insert("msg_id".to_owned(), msg_id.into());
        Json::Object(body).to_string()
    }

    /// Whether `body` has the type of a successful reply.
    pub fn is_answered_by(&self, body: &Json) -> bool {
        body["type"].as_str().and_then(|found| found.strip_suffix("_ok")) == Some(self.r#type)
    }

    /// The output in a successful reply that has all it must have and, as Maelstrom demands, nothing else.
    pub fn output_of(&self, body: &str) -> Result<Option<Json>, Reply> {
        let mut body: Json = serde_json::from_slice(&wide::as_strings(body.as_bytes()))
            .map_err(|error| Reply::Malformed(format!("its JSON cannot be read: {error}")))?;
        if body["type"] == "error" {
            return Err(error(&body));
        }
        let asked = self.r#type;
        if !self.is_answered_by(&body) {
            let found =
                body.get("type").map_or("missing".to_owned(), |found| quoted(found.to_string().as_bytes()));
            return Err(Reply::Mismatched(format!(
                "its `type` is {found}, where `{asked}_ok` or `error` is expected"
            )));
        }
        let is_known =
            |name: &str| ["type", "msg_id", "in_reply_to"].contains(&name) || self.output == Some(name);
        let other = body.as_object().and_then(|members| members.keys().find(|name| !is_known(name)).cloned());
        let output = self.output.map(|name| body.get_mut(name).map(Json::take).ok_or(name)).transpose();
        let other = other.map(|other| quoted(other.as_bytes()));
        match (output, other) {
            (Ok(output), None) => Ok(output),
            (Ok(_), Some(other)) => {
                Err(Reply::Malformed(format!("`{asked}_ok` must not have the member {other}")))
            }
            (Err(name), None) => Err(Reply::Malformed(format!("`{asked}_ok` must have the member `{name}`"))),
            (Err(name), Some(other)) => {
                Err(Reply::Malformed(format!("`{asked}_ok` must have the member `{name}`, not {other}")))
            }
        }
    }
}

fn is_error(body: &str, code: i64) -> bool {
    serde_json::from_str(body).is_ok_and(|body: Json| body["type"] == "error" && body["code"] == code)
}

fn error(body: &Json) -> Reply {
    const MAX_CHARS: usize = 200;
    let known = ERRORS.iter().find(|(code, ..)| body["code"] == *code);
    let mut text = format!("error {}", body.get("code").map_or("without a code".to_owned(), Json::to_string));
    text.extend(known.map(|(_, name, _)| format!(" ({name})")));
    text.extend(body["text"].as_str().map(|own| format!(": {own}")));
    Reply::Error {
        text: text.chars().take(MAX_CHARS).collect(),
        is_definite: known.is_some_and(|known| known.2),
    }
}

/// The steps of a reply with the keys of `input`, if they are those that were `asked`.
fn steps_of(asked: &Json, answered: &Json, input: &Value) -> Result<Json, Reply> {
    let [asked, answered] = [asked, answered].map(|steps| steps.as_array().map_or(&[][..], Vec::as_slice));
    if asked.len() != answered.len() {
        let (found, expected) = (answered.len(), asked.len());
        return Err(Reply::Mismatched(format!(
            "the number of steps in its `txn` is {found}, and in that of the request {expected}"
        )));
    }
    let mut steps = input.to_json();
    for (at, (own, other)) in asked.iter().zip(answered).enumerate() {
        let is_same = |part: usize| Value::from_json(&own[part]) == Value::from_json(&other[part]);
        let has_three = other.as_array().is_some_and(|parts| parts.len() == 3);
        if !(has_three && is_same(0) && is_same(1) && (own[0] == "r" || is_same(2))) {
            let found = quoted(other.to_string().as_bytes());
            return Err(Reply::Mismatched(format!(
                "its step {} is {found}, but the request has `{own}`",
                at + 1
            )));
        }
        steps[at][2] = other[2].clone();
    }
    Ok(steps)
}

fn digits(key: &str) -> &str {
    key.strip_prefix('k').filter(|rest| rest.parse::<u64>().is_ok()).unwrap_or(key)
}

fn number(key: &str) -> Json {
    digits(key).parse::<u64>().map_or_else(|_| key.into(), Json::from)
}

/// An object with other names for its members; anything else as it is.
fn renamed(json: Json, name: impl Fn(&str) -> String) -> Json {
    match json {
        Json::Object(members) => members.into_iter().map(|(key, member)| (name(&key), member)).collect(),
        other => other,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The request for `f` on the key k7, and what is made of `reply`.
    fn exchange(dialect: Dialect, f: &str, input: &Json, reply: &Json) -> (String, Reply) {
        let (op, input) = (loads::find(dialect.kind()).unwrap().spec(f), Value::from_json(input));
        let question = dialect.question(f, "k7", &input).unwrap();
        (question.body(1), dialect.reply(&question, (op, &input), &reply.to_string()))
    }

    fn ok(output: &Json) -> Reply {
        Reply::Ok(Some(Value::from_json(output)))
    }

    #[test]
    fn each_dialect_has_the_default_operations_of_its_load() {
        for dialect in Dialect::NAMES.into_iter().filter_map(Dialect::from_name) {
            let load = loads::find(dialect.kind()).unwrap();
            assert!(
                load.default_mix.iter().map(|(op, _)| op).chain(load.always).all(|op| dialect.has(op.name))
            );
        }
    }

    #[test]
    fn keys_are_numbers_for_nodes_and_texts_in_the_history() {
        let steps = json!([["r", "k3", null], ["append", "k0", 5]]);
        let reply = json!({"type": "txn_ok", "txn": [["r", 3, [1]], ["append", 0, 5]]});
        let (asked, read) = exchange(Dialect::TxnListAppend, "txn", &steps, &reply);
        assert_eq!(asked, r#"{"type":"txn","txn":[["r",3,null],["append",0,5]],"msg_id":1}"#);
        assert_eq!(read, ok(&json!([["r", "k3", [1]], ["append", "k0", 5]])));
        let reply = json!({"type": "poll_ok", "msgs": {"3": [[2, 9]]}});
        let (asked, read) = exchange(Dialect::Kafka, "poll", &json!({"k3": 2}), &reply);
        assert_eq!(asked, r#"{"type":"poll","offsets":{"3":2},"msg_id":1}"#);
        assert_eq!(read, ok(&json!({"k3": [[2, 9]]})));
    }

    #[test]
    fn only_listed_errors_are_definite() {
        let is_definite = |dialect, f, code: Json| match exchange(
            dialect,
            f,
            &json!([1, 2]),
            &json!({"type": "error", "code": code}),
        ) {
            (_, Reply::Error { is_definite, .. }) => is_definite,
            other => panic!("{other:?}"),
        };
        let definite: Vec<i64> =
            (0..1100).filter(|code| is_definite(Dialect::LinKv, "cas", json!(code))).collect();
        assert_eq!(definite, [1, 10, 11, 12, 14, 20, 21, 22, 30]);
        assert!(
            !is_definite(Dialect::LinKv, "cas", json!("22"))
                && !is_definite(Dialect::GCounter, "add", json!(22))
        );
        let missing = json!({"type": "error", "code": 20});
        assert_eq!(exchange(Dialect::LinKv, "read", &Json::Null, &missing).1, ok(&Json::Null));
    }

    #[test]
    fn replies_of_another_form_are_not_taken() {
        let read = |reply: Json| exchange(Dialect::Broadcast, "read", &Json::Null, &reply).1;
        assert_eq!(read(json!({"type": "read_ok", "messages": null, "msg_id": 4})), ok(&json!([])));
        for reply in [
            json!({"type": "read_ok"}),
            json!({"type": "read_ok", "value": []}),
            json!({"type": "read_ok", "messages": 3}),
            json!({"type": "read_ok", "messages": [], "more": 1}),
        ] {
            assert!(matches!(read(reply), Reply::Malformed(_)));
        }
        assert!(matches!(read(json!({"type": "broadcast_ok"})), Reply::Mismatched(_)));
        for steps in
            [json!([]), json!([["w", 1, 3]]), json!([["w", "1", 2]]), json!([["r", 1, 2]]), json!([["w", 1]])]
        {
            let reply = json!({"type": "txn_ok", "txn": steps});
            let (_, read) = exchange(Dialect::TxnRwRegister, "txn", &json!([["w", "k1", 2]]), &reply);
            assert!(matches!(read, Reply::Mismatched(_)), "{reply}");
        }
    }
}
