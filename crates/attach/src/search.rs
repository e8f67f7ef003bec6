//! Probes a running node with candidate request formats.

use std::cell::Cell;
use std::collections::HashMap;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::Running;
use super::place::{self, quoted};
use super::running::AttemptTimeout;
use clients::client::{Exchange, Protocol, Request};
use config::Problems;
use histories::history::Value;
use loads::log::PUBLISH;
use loads::register::{READ, WRITE};

/// The search ends after this many timeouts with no response in between.
const MAX_UNANSWERED: u32 = 6;
/// Maximum characters quoted from a response, which may say what the request lacks.
const QUOTED: usize = 300;
/// Timeout for one response.
pub(super) const ANSWER_LIMIT: Duration = Duration::from_millis(500);
/// How long after the start of the search a leader may be elected.
const ELECTION_LIMIT: Duration = Duration::from_secs(3);
/// Write timeout once the node has responded to other requests: the write may wait for replicas.
pub(super) const SLOW_LIMIT: Duration = Duration::from_secs(3);
/// The boolean keys of `[history]`.
pub(super) const NO_OPS: &str = "no-ops";
pub(super) const NEWEST_FIRST: &str = "newest-first";
/// How many words of an error message are tried as member names.
const MAX_WORDS: usize = 8;

/// How long after its acknowledgement a write may take effect.
pub(super) const EFFECT_LIMIT: Duration = Duration::from_millis(300);

pub(super) fn parse(text: &str) -> Result<Protocol, Problems> {
    Protocol::parse(text, Path::new("try.toml"), "that was found")
}

/// A protocol that the store supports.
pub(super) struct SupportedProtocol {
    /// The text of its file; `None`: it is built in.
    pub text: Option<String>,
    pub protocol: Arc<Protocol>,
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

    /// With locations that match any response.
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
    pub(super) framing: &'a str,
    pub(super) tries: i64,
    /// Timeouts since the last response.
    pub(super) unanswered: Cell<u32>,
    /// Whether the node has answered any request.
    pub(super) answers: Cell<bool>,
    /// Whether to retry a timed-out request with a longer timeout. Cleared once a retry also times out.
    is_patient: Cell<bool>,
    /// Whether a write timed out on an otherwise responsive node; other formats would not help.
    pub(super) hangs: Cell<bool>,
    /// The number of accepted writes that no read has returned.
    pub(super) unseen: Cell<u32>,
    /// The paths to try, the most likely first.
    pub(super) roots: Vec<&'a str>,
    /// How many of them the program is known to have.
    pub(super) served: usize,
    /// The node's response for an unknown path.
    pub(super) no_path: Option<String>,
    /// Whether a response differed from `no_path` since the last reset.
    pub(super) has_path: bool,
    /// Paths whose read response differed from `no_path`.
    pub(super) readable: Vec<&'a str>,
    /// Accepted writes that were read only once: the write, its path, the body of the read, key and value.
    pub(super) unread: Vec<(OperationTable, &'a str, Option<String>, String, i64)>,
    /// Number of paths that rejected writes, by response pattern.
    pub(super) refusals: HashMap<String, u32>,
    /// Whether a write was shown under another key: only paths may distinguish keys.
    pub(super) has_one_key: bool,
    /// The first request that was probably refused only because of its body, with the answer.
    pub(super) nearest: Option<String>,
    /// The first write whose body was decoded but had the wrong schema.
    pub(super) misfit: Option<OperationTable>,
    /// Whether a write was rejected for a possibly node-specific reason.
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
        // A program may not respond at an unknown path.
        self.ask(READ.name, &hello, "", 0).status.is_some() || self.system.speaks_http.get()
    }

    /// Notes whether the node has the path that was read.
    pub(super) fn note_path(&mut self, answer: &Exchange) {
        let form = |answer: &Exchange| {
            let path = answer.asked.split(' ').nth(1).unwrap_or_default();
            place::pattern(&answer.answered.as_deref().unwrap_or_default().replace(path, ""), &[])
        };
        if self.no_path.is_none() {
            let none = OperationTable::http("GET", "/no-such-path/{{ key }}".into(), None);
            self.no_path = Some(form(&self.ask(READ.name, &none.with("value", String::new()), "0", 0)));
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
        self.checked(operations).ok()
    }

    pub(super) fn checked(&self, operations: &[(&str, &OperationTable)]) -> Result<Arc<Protocol>, Problems> {
        let tables: String = operations.iter().map(|(f, ask)| ask.table(f)).collect();
        let text = format!("transport = \"{}\"\n{}{tables}", self.transport, self.framing);
        parse(&text).map(Arc::new)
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
        let is_http_write = is_http && [WRITE.name, PUBLISH.name].contains(&f);
        let may_answer = if is_slow { is_http_write || self.is_patient.get() } else { is_http };
        if exchange.answered.is_none() && self.answers.get() && may_answer {
            // The node is responsive. Without a retry, one slow response or failed replication would hide the right
            // request.
            (exchange, is_slow) = ask(SLOW_LIMIT);
            self.is_patient.set(!is_slow);
            self.hangs.set(is_slow && is_http_write);
        }
        self.answers.set(self.answers.get() || exchange.answered.is_some());
        // An immediately closed connection costs no time and says nothing about other formats.
        match exchange.answered {
            Some(_) => self.unanswered.set(0),
            None if is_slow => self.unanswered.set(self.unanswered.get() + 1),
            None => {}
        }
        exchange
    }

    /// Remembers the first request that was refused only because of its body, or not answered in time.
    pub(super) fn note_nearest(&mut self, exchange: &Exchange) {
        // Read-only paths reject all writes.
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

/// Words of an error message that may be field names.
pub(super) fn words(answer: &str) -> Vec<String> {
    let words = answer.split(|c: char| !c.is_alphanumeric() && c != '_' && c != '-');
    let words = words.filter(|word| !word.is_empty() && word.parse::<f64>().is_err());
    histories::unique(words).take(MAX_WORDS).map(str::to_owned).collect()
}

/// JSON field names for the command.
const COMMANDS: [&str; 6] = ["op", "cmd", "command", "type", "action", "method"];

/// JSON write/read command pairs, with `NAME` as the command name placeholder. The last two are JSON-RPC.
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

/// Whether a rejection is due to transient system state rather than the request.
pub(super) fn is_temporary(exchange: &Exchange) -> bool {
    const STATES: [&str; 7] =
        ["leader", "quorum", "majority", "healthy", "unavailable", "not ready", "try again"];
    let said = exchange.answered.as_deref().unwrap_or_default().to_lowercase();
    exchange.status.is_some_and(|status| status >= 400) && STATES.iter().any(|state| said.contains(state))
}
