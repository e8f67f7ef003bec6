//! Requests of a search: asks a running node in forms that it may support.

use std::cell::Cell;
use std::collections::HashMap;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::Running;
use super::limit::AttemptTimeout;
use super::place::{self, quoted};
use crate::client::{Exchange, Protocol, Request};
use crate::document::Problems;
use crate::history::Value;

/// The search ends after this many requests whose answers did not come in time, without another answer in between.
const MAX_UNANSWERED: u32 = 6;
/// The longest quotation of an answer, in characters. It may say what the request lacks.
const QUOTED: usize = 300;
/// How long one answer may take.
pub(super) const ANSWER_LIMIT: Duration = Duration::from_millis(500);
/// How long after the start of the search a leader may be elected.
const ELECTION_LIMIT: Duration = Duration::from_secs(3);
/// How long the answer to a write may take if the node has answered other requests: the write may wait for replicas.
pub(super) const SLOW_LIMIT: Duration = Duration::from_secs(3);
/// The keys of `[history]` that are true or false.
pub(super) const NO_OPS: &str = "no-ops";
pub(super) const NEWEST_FIRST: &str = "newest-first";
/// How many words of an error message are tried as member names.
const MAX_WORDS: usize = 8;

pub(super) fn parse(text: &str) -> Result<Protocol, Problems> {
    Protocol::parse(text, Path::new("try.toml"), "that was found")
}

/// An operation's table in a protocol file: keys and values.
#[derive(Clone, Debug)]
pub(super) struct OperationTable(pub(super) Vec<(&'static str, String)>);

impl OperationTable {
    pub(super) fn http(method: &str, path: String, body: Option<&str>) -> Self {
        let mut lines = vec![("method", method.to_owned()), ("path", path)];
        lines.extend(body.map(|body| ("body", body.to_owned())));
        Self(lines)
    }

    pub(super) fn line(line: String) -> Self {
        Self(vec![("line", line)])
    }

    pub(super) fn with(&self, key: &'static str, text: String) -> Self {
        Self([self.0.as_slice(), &[(key, text)]].concat())
    }

    /// The request in short: method and path, or the line.
    pub(super) fn request(&self) -> String {
        let parts = self.0.iter().filter(|(key, _)| ["method", "path", "line"].contains(key));
        parts.map(|(_, text)| text.as_str()).collect::<Vec<_>>().join(" ")
    }

    /// With places that fit any answer.
    pub(super) fn with_any_answer(&self) -> Self {
        self.with("entries", String::new()).with("value", String::new())
    }

    /// How a protocol file describes this write, if only its body is wrong.
    pub(super) fn description(&self) -> String {
        let lines = self.0.iter().filter(|(name, _)| *name != "body");
        let lines: Vec<String> = lines.map(|(name, text)| format!("`{name} = {}`", quoted(text))).collect();
        format!(
            "Its `[write]` has {}, and as `body` what that answer asks for, with `{{{{ value }}}}` in it",
            lines.join(", ")
        )
    }

    pub(super) fn table(&self, name: &str) -> String {
        let line = |(key, text): &(&str, String)| match *key {
            NO_OPS | NEWEST_FIRST => format!("{key} = {text}\n"),
            _ => format!("{key} = {}\n", quoted(text)),
        };
        format!("\n[{name}]\n{}", self.0.iter().map(line).collect::<String>())
    }
}

pub(super) struct ProtocolSearch<'a> {
    pub(super) system: &'a Running,
    /// The index of the node.
    pub(super) node: usize,
    /// How long writes may be refused because no leader is elected yet.
    pub(super) election: AttemptTimeout<'a>,
    pub(super) transport: &'static str,
    /// Further keys of the protocol file.
    pub(super) framing: &'static str,
    pub(super) tries: i64,
    /// Requests whose answers did not come in time, since the last answer.
    pub(super) unanswered: Cell<u32>,
    /// Whether the node has answered any request.
    pub(super) answers: Cell<bool>,
    /// Whether a request that was not answered in time is sent again with a longer limit: until one is not answered then either.
    is_patient: Cell<bool>,
    /// Whether the node did not answer a write, although it answers others: another form would not help.
    pub(super) hangs: Cell<bool>,
    /// The number of accepted writes that no read has returned.
    pub(super) unseen: Cell<u32>,
    /// The paths to try, the most likely first.
    pub(super) roots: Vec<&'a str>,
    /// How many of them the program is known to have.
    pub(super) served: usize,
    /// What the node answers at a path that it does not have.
    pub(super) no_path: Option<String>,
    /// Whether it has answered otherwise since this was reset.
    pub(super) has_path: bool,
    /// The paths at which it has answered a read otherwise.
    pub(super) readable: Vec<&'a str>,
    /// Accepted writes that were read only once: the write, its path, the body of the read, key and value.
    pub(super) unread: Vec<(OperationTable, &'a str, Option<String>, String, i64)>,
    /// How many paths have refused writes with an answer of this pattern.
    pub(super) refusals: HashMap<String, u32>,
    /// Whether a write was shown under another key: only paths may distinguish keys.
    pub(super) has_one_key: bool,
    /// The first request that was probably refused only because of its body, with the answer.
    pub(super) nearest: Option<String>,
    /// The first write whose body was taken for one in another form: by its error it was decoded, but does not fit.
    pub(super) misfit: Option<OperationTable>,
    /// Whether a write was refused for a reason that another node may not have.
    pub(super) others_may_take: bool,
    /// The first message that was accepted, but that no request showed.
    pub(super) unshown: Option<String>,
}

impl<'a> ProtocolSearch<'a> {
    /// A search at the node with this index, after `tries` requests.
    pub(super) fn new(system: &'a Running, node: usize, tries: i64) -> Self {
        // Once, at the first node.
        let election = system.allow(if tries == 0 { ELECTION_LIMIT } else { Duration::ZERO });
        Self {
            system,
            node,
            election,
            transport: "http",
            framing: "",
            tries,
            unanswered: Cell::default(),
            answers: Cell::default(),
            is_patient: Cell::new(true),
            hangs: Cell::default(),
            unseen: Cell::default(),
            roots: Vec::new(),
            served: 0,
            no_path: None,
            has_path: false,
            readable: Vec::new(),
            unread: Vec::new(),
            refusals: HashMap::new(),
            has_one_key: false,
            nearest: None,
            misfit: None,
            others_may_take: false,
            unshown: None,
        }
    }

    pub(super) fn speaks_http(&self) -> bool {
        let hello = OperationTable::http("GET", "/{{ key }}".into(), None).with("value", String::new());
        // A program may answer nothing to a path that it does not know.
        self.ask("read", &hello, "", 0).status.is_some() || self.system.speaks_http.get()
    }

    /// Notes whether the node has the path that was read.
    pub(super) fn note_path(&mut self, answer: &Exchange) {
        let form = |answer: &Exchange| {
            let path = answer.asked.split(' ').nth(1).unwrap_or_default();
            place::pattern(&answer.answered.as_deref().unwrap_or_default().replace(path, ""), &[])
        };
        if self.no_path.is_none() {
            let none = OperationTable::http("GET", "/no-such-path/{{ key }}".into(), None);
            self.no_path = Some(form(&self.ask("read", &none.with("value", String::new()), "0", 0)));
        }
        self.has_path |= self.no_path.as_ref() != Some(&form(answer));
    }

    pub(super) fn is_over(&self) -> bool {
        self.system.is_search_over() || self.hangs.get() || self.unanswered.get() >= MAX_UNANSWERED
    }

    /// An unused key and value.
    pub(super) fn fresh(&mut self) -> (String, i64) {
        self.tries += 1;
        (format!("key{}", self.tries), 910_000 + self.tries)
    }

    pub(super) fn ask(&self, f: &str, ask: &OperationTable, key: &str, value: i64) -> Exchange {
        self.ask_with(f, ask, key, &Value::int(value))
    }

    pub(super) fn parsed(&self, operations: &[(&str, &OperationTable)]) -> Option<Arc<Protocol>> {
        let tables: String = operations.iter().map(|(f, ask)| ask.table(f)).collect();
        let text = format!("transport = \"{}\"\n{}{tables}", self.transport, self.framing);
        Some(Arc::new(parse(&text).ok()?))
    }

    pub(super) fn ask_with(&self, f: &str, ask: &OperationTable, key: &str, value: &Value) -> Exchange {
        let Some(protocol) = self.parsed(&[(f, ask)]) else { return Exchange::default() };
        let request = Request::new(f, key, value);
        let ask = |limit| {
            let asked = Instant::now();
            let exchange = self.system.ask(self.node, &protocol, &request, limit).1;
            let is_slow = exchange.answered.is_none() && asked.elapsed() >= limit;
            (exchange, is_slow)
        };
        let (mut exchange, mut is_slow) = ask(ANSWER_LIMIT);
        let is_http = self.transport == "http";
        let is_http_write = is_http && ["write", "publish"].contains(&f);
        let may_answer = if is_slow { is_http_write || self.is_patient.get() } else { is_http };
        if exchange.answered.is_none() && self.answers.get() && may_answer {
            // The node answers other requests. Without a second try, one late answer, or one copy to another node that failed,
            // would hide the right request.
            (exchange, is_slow) = ask(SLOW_LIMIT);
            self.is_patient.set(!is_slow);
            self.hangs.set(is_slow && is_http_write);
        }
        self.answers.set(self.answers.get() || exchange.answered.is_some());
        // A connection that was closed at once takes no time, and says nothing about other forms.
        match exchange.answered {
            Some(_) => self.unanswered.set(0),
            None if is_slow => self.unanswered.set(self.unanswered.get() + 1),
            None => {}
        }
        exchange
    }

    /// Remembers the first request that was refused only because of its body, or not answered in time.
    pub(super) fn note_nearest(&mut self, exchange: &Exchange) {
        // A path for reads refuses all writes.
        if ["/get", "/read"].iter().any(|path| exchange.asked.contains(path)) {
            return;
        }
        let said = exchange.answered.as_deref().unwrap_or_default().trim();
        let said: String = said.chars().take(QUOTED).collect();
        let how = match exchange.status {
            Some(status) => format!("answered with {status}: {said}"),
            None => "which was not answered".to_owned(),
        };
        self.nearest.get_or_insert_with(|| format!("`{}`, {how}", exchange.asked));
    }
}

/// Whether an error says that the program decoded the body, but expects other members or types.
pub(super) fn wants_other_form(exchange: &Exchange) -> bool {
    const SAID: [&str; 7] = [
        "unmarshal",
        "deserializ",
        "deserialis",
        "cannot construct",
        "missing field",
        "validation error",
        "invalid type",
    ];
    let said = exchange.answered.as_deref().unwrap_or_default().to_lowercase();
    matches!(exchange.status, Some(400 | 422)) && SAID.iter().any(|words| said.contains(words))
}

/// Words of an error message that may be names of members.
pub(super) fn words(answer: &str) -> Vec<String> {
    let mut words: Vec<String> = Vec::new();
    for word in
        answer.split(|c: char| !c.is_alphanumeric() && c != '_' && c != '-').filter(|word| !word.is_empty())
    {
        if !words.iter().any(|known| known == word) && word.parse::<f64>().is_err() {
            words.push(word.to_owned());
        }
    }
    words.truncate(MAX_WORDS);
    words
}

/// Names for the member with the command, in JSON.
const COMMANDS: [&str; 6] = ["op", "cmd", "command", "type", "action", "method"];

/// Commands in JSON, each a write and a read with `NAME` in the place of its name. The last two are those of JSON-RPC.
pub(super) fn json_commands() -> Vec<[String; 2]> {
    const RPC: &str = r#""jsonrpc": "2.0", "id": 1, "method": "NAME", "params": "#;
    const PAIR: &str = r#""key": {{ key | json }}, "value": {{ value | json }}"#;
    const KEY: &str = r#""key": {{ key | json }}"#;
    let named = COMMANDS.map(|name| [PAIR, KEY].map(|members| format!(r#"{{"{name}": "NAME", {members}}}"#)));
    let lists = ["{{ key | json }}, {{ value | json }}", "{{ key | json }}"];
    let lists = lists.map(|list| format!("{{{RPC}[{list}]}}"));
    let objects = [PAIR, KEY].map(|members| format!("{{{RPC}{{{members}}}}}"));
    named.into_iter().chain([lists, objects]).collect()
}
