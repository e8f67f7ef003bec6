//! Protocol files, which describe how to communicate with a node.
//!
//! A protocol file is TOML. It has one table for each operation: those of a load, such as `[read]` and `[write]`,
//! `[snapshot]` (everything a node holds), `[status]` (its role and term) and `[ready]`
//! (whether it is up). `docs/reference/protocols.md` documents the format; `workloads/protocols/lab2.toml`
//! is a complete example, and the source of the built-in protocol `lab2`.
//!
//! The meaning of an answer is that of the first matching `[[…answer]]` rule of the operation. If none matches:
//!
//! | status | write, delete | read, snapshot, status |
//! |---|---|---|
//! | 2xx | `ok`; `info` if there is an `error` | `ok` if the value is found, else not understood; `fail` if there is an `error` |
//! | 4xx | `fail` | `fail` |
//! | 5xx | `info` | `fail` |
//! | other, or a 2xx whose body is not UTF-8 | not understood | not understood |
//!
//! A 2xx answer to a write that fits none of the operation's rules is not understood if one of them has `outcome = "ok"`.
//! An answer that is *not understood* is `info` for a write and `fail` for a read, and its body is recorded.

use std::path::PathBuf;
use std::sync::{LazyLock, OnceLock};

use super::answer::format::AnswerFormat;
use super::answer::{Purpose, ValueKind};
use super::grpc::{Method, Schema};
use super::lines::{LineCleaner, LineFormat, MessagePattern, ParsedMessage};
use super::template::{Template, Variables};
use config::built_in;
use histories::history::Entry;
use loads::{Load, OpSpec, register};

/// The built-in protocols: name and content of the file.
pub static BUILT_IN: LazyLock<Vec<(&str, &str)>> =
    LazyLock::new(|| built_in::within(built_in::PROTOCOLS).collect());

/// The operations of the harness itself, which every protocol file may define.
pub(super) const PROBES: [(&str, Purpose); 4] = [
    ("snapshot", Purpose::Snapshot),
    ("subscribe", Purpose::Subscribe),
    ("status", Purpose::Status),
    ("ready", Purpose::Ready),
];

/// What carries requests and answers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Transport {
    #[default]
    Http,
    /// Unary calls of gRPC.
    Grpc,
    /// Lines of text over TCP.
    Line,
    /// Lines of text to a process's standard input; messages are read from its standard output.
    Stdio,
}

histories::named!(Transport { Http = "http", Grpc = "grpc", Line = "line", Stdio = "stdio" });

impl Transport {
    /// Whether requests and answers are lines, not a body with a status.
    pub fn has_lines(self) -> bool {
        matches!(self, Self::Line | Self::Stdio)
    }
}

/// A decoded protocol file, or the abilities of a client program or of nodes that speak Maelstrom's protocol.
#[derive(Clone, Debug)]
pub struct Protocol {
    pub(super) name: String,
    /// `kind`: the load whose operations it defines. `None`: those of [`loads::IMPLIED`].
    pub(super) kind: Option<&'static Load>,
    /// Whether it describes a client program.
    pub(super) is_program: bool,
    /// Whether it is Maelstrom's.
    pub(super) is_routed: bool,
    /// Whether that program's driver chooses the node by itself.
    pub(super) fails_over: bool,
    pub(super) transport: Transport,
    /// Pattern of lines that deliver a message.
    pub(super) deliver: Option<MessagePattern>,
    /// `stdio`: pattern of the line that a node prints when it is ready, if there is one.
    pub(super) ready_line: Option<regex::Regex>,
    /// `stdio`: whether a node prints that line again each time it takes the next message, and loses what comes before.
    pub(super) asks_each_time: bool,
    /// `stdio`: pattern of the line that a node prints when it was removed from its group and restarts from scratch.
    pub(super) removed_line: Option<regex::Regex>,
    /// Removes escape sequences and prompts from lines.
    pub(super) cleaner: LineCleaner,
    pub(super) value_kind: ValueKind,
    pub(super) keep_alive: bool,
    /// `grpc`: the schema, unless the nodes are asked for it.
    pub(super) schema: Option<Schema>,
    /// `http`, `grpc`: whether connections use TLS.
    pub(super) is_tls: bool,
    /// `line`: whether answers end with a line end.
    pub(super) line_end: bool,
    /// `line`, `stdio`: what ends a request.
    pub(super) request_end: String,
    /// The token of requests until an answer has one.
    pub(super) first_token: String,
    pub(super) operations: Vec<Operation>,
    /// Those that its templates may use.
    pub(super) variables: Variables,
}

/// One operation: the request, and how to interpret the answer.
#[derive(Clone, Debug)]
pub(super) struct Operation {
    pub name: &'static str,
    /// `None` for one of the [`PROBES`].
    pub spec: Option<&'static OpSpec>,
    pub purpose: Purpose,
    /// Empty in a custom protocol whose file has none, until [`Protocol::for_load`] chooses it.
    pub method: String,
    /// `grpc`: that method with its types, from the schema or from the first node that describes it.
    pub rpc: OnceLock<Method>,
    pub path: Template,
    /// Names and values, except those that the client sets itself.
    pub headers: Vec<(String, Template)>,
    pub body: Option<Template>,
    /// Replaces the fields above if the transport is `line` or `stdio`.
    pub line_format: Option<LineFormat>,
    pub answer_format: AnswerFormat,
}

impl Operation {
    /// The parts of its request.
    pub fn templates(&self) -> impl Iterator<Item = &Template> {
        let headers = self.headers.iter().map(|(_, value)| value);
        let line = self.line_format.as_ref().map(|format| &format.line);
        headers.chain(&self.body).chain(line).chain([&self.path])
    }
}

impl Protocol {
    /// Whether `name` is the path of a file, not the name of a built-in protocol.
    pub fn is_path(name: &str) -> bool {
        name.contains('/') || name.ends_with(".toml")
    }

    /// Whether a TOML file with these top-level keys is a protocol file, not a workload.
    pub fn is_meant(has: impl Fn(&str) -> bool) -> bool {
        let of_workloads = ["cluster", "client", "load", "fault", "chaos", "checks"];
        let has_operations = has("transport")
            || has("kind")
            || PROBES.iter().any(|(name, _)| has(name))
            || loads::LOADS.iter().flat_map(|load| load.ops).any(|op| has(op.name));
        has_operations && !of_workloads.into_iter().any(&has)
    }

    /// One line with the name, the transport and the operations.
    pub fn summary(&self) -> String {
        let operations: Vec<&str> = self.operations.iter().map(|operation| operation.name).collect();
        format!("protocol {} over {}: {}", self.name, self.transport, operations.join(", "))
    }

    /// Gives a variable that had no value its value, in all requests from now on.
    pub fn set_variable(&self, name: &str, value: &str) {
        self.variables.get(name).into_iter().for_each(|text| _ = text.set(value.to_owned()));
    }

    /// The protocol's name.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The operations a load's `mix` may name.
    pub fn operations(&self) -> impl Iterator<Item = &'static str> + '_ {
        self.specs().map(|op| op.name)
    }

    /// The same with what is known of them.
    pub fn specs(&self) -> impl Iterator<Item = &'static OpSpec> + '_ {
        self.operations.iter().filter_map(|operation| operation.spec)
    }

    /// The load that its `kind` names, if it has one.
    pub fn kind(&self) -> Option<&'static Load> {
        self.kind
    }

    /// Whether its tables are meant for operations of `load`. Loads may use the same name for different ones.
    pub fn is_for(&self, load: &Load) -> bool {
        self.kind.map_or_else(|| loads::IMPLIED.contains(&load), |kind| kind == load)
    }

    /// What carries requests and answers.
    pub fn transport(&self) -> Transport {
        self.transport
    }

    /// The `.proto` files that it was compiled from, with their imports.
    pub fn proto_files(&self) -> Vec<PathBuf> {
        self.schema.as_ref().map(Schema::files).unwrap_or_default()
    }

    /// Whether a client program performs the operations.
    pub fn is_program(&self) -> bool {
        self.is_program
    }

    /// Whether clients can subscribe to a topic, and are sent its messages.
    pub fn can_subscribe(&self) -> bool {
        self.has("subscribe") && (self.is_program || self.delivers())
    }

    /// Whether it has a pattern for delivered messages.
    pub fn delivers(&self) -> bool {
        self.deliver.is_some()
    }

    /// The message that `line` delivers; `None` for other lines.
    pub(super) fn delivery<'a>(&self, line: &'a str) -> Option<ParsedMessage<'a>> {
        self.deliver.as_ref()?.read(line, self.value_kind)
    }

    /// The same for a line with escape sequences and prompts: the topic, if it has one, and the message.
    pub fn delivered(&self, line: &str) -> Option<(Option<String>, Entry)> {
        let line = self.cleaner.read(line);
        let seen = self.delivery(&line)?;
        Some((seen.key.map(str::to_owned), seen.entry))
    }

    /// The parts of a line between erase sequences, each without the prompt.
    pub fn written(&self, line: &str) -> Vec<String> {
        self.cleaner.split_erased(line).map(|part| self.cleaner.read(part)).collect()
    }

    /// Whether nodes print that they are ready.
    pub fn has_ready_line(&self) -> bool {
        self.ready_line.is_some()
    }

    /// Whether an unprocessed line says so. The prompt itself may be the ready line.
    pub(super) fn announces_ready(&self, line: &str) -> bool {
        self.ready_line.as_ref().is_some_and(|ready| {
            ready.is_match(&self.cleaner.read(line)) || ready.is_match(&self.cleaner.with_prompt(line))
        })
    }

    /// Whether messages are typed at a menu that may not be shown yet: input lost then is not the node's fault.
    pub fn types_blindly(&self) -> bool {
        let line = self.send(false).and_then(|broadcast| broadcast.line_format.as_ref());
        !self.asks_each_time && line.is_some_and(|format| format.line.has_line_end())
    }

    /// Whether nodes print that they were removed from their group.
    pub fn tells_removals(&self) -> bool {
        self.removed_line.is_some()
    }

    /// Whether this line says so.
    pub(super) fn announces_removal(&self, line: &str) -> bool {
        self.removed_line.as_ref().is_some_and(|removed| removed.is_match(line))
    }

    /// Whether an operation may be performed by another node than the one that it is sent to, without the harness knowing.
    pub fn fails_over(&self) -> bool {
        self.fails_over
    }

    /// Whether it defines the operation `name`.
    pub fn has(&self, name: &str) -> bool {
        self.operation(name).is_some()
    }

    /// Whether messages are published under a topic. If not, the system has a single log.
    pub fn has_topics(&self) -> bool {
        self.is_program || self.publish_templates().any(Template::names_key)
    }

    /// Whether messages are published with an id, which makes repeats idempotent. The id is the message itself, which then
    /// occurs twice in the request.
    pub fn publishes_ids(&self) -> bool {
        self.publish_templates().map(Template::values).sum::<usize>() > 1
    }

    fn publish_templates(&self) -> impl Iterator<Item = &Template> {
        self.send(true).into_iter().flat_map(Operation::templates)
    }

    /// The operation that sends a message, to a topic or to all.
    fn send(&self, has_topic: bool) -> Option<&Operation> {
        self.operations
            .iter()
            .find(|operation| operation.spec.is_some_and(|op| op.sends() && op.has_key == has_topic))
    }

    /// Whether versions in answers are to be detected.
    pub fn finds_versions(&self) -> bool {
        self.operations.iter().any(|operation| operation.answer_format.detects_versions)
    }

    /// Whether one request can read everything a node holds.
    pub fn has_snapshot(&self) -> bool {
        self.has("snapshot")
    }

    /// Whether there is a request for what a node itself holds. Otherwise replicas cannot be compared.
    pub fn shows_replicas(&self) -> bool {
        self.has_snapshot() || self.local_read().is_some()
    }

    /// Whether it has a request that a node is meant to answer from its own copy. A plain read may be passed on to others.
    pub fn declares_own_copy(&self) -> bool {
        self.has_snapshot() || self.local_read().is_some_and(|read| read != register::READ.name)
    }

    /// A change or a subscription whose request lacks its key, so that all keys are one object. A read may get all keys, and
    /// pick its own.
    pub fn omits_key(&self, subscribes: bool) -> Option<&'static str> {
        let has_key = |operation: &&Operation| match operation.spec {
            Some(op) => op.has_key && op.mutates(),
            None => subscribes && operation.purpose == Purpose::Subscribe,
        };
        let mut keyed = self.operations.iter().filter(|_| !self.is_program).filter(has_key);
        keyed
            .find(|operation| !operation.templates().any(Template::names_key))
            .map(|operation| operation.name)
    }

    /// Whether the operation `name` changes the store, so that a client process ends after an unknown outcome.
    pub fn mutates(&self, name: &str) -> bool {
        self.operation(name).is_some_and(|operation| operation.purpose.mutates())
    }

    /// The read of a node's own copy, for assembling a snapshot. Reads at other levels may return values of other
    /// nodes.
    pub fn local_read(&self) -> Option<&'static str> {
        register::LOCAL_READS
            .into_iter()
            .find(|read| !self.fails_over && !self.is_routed && self.specs().any(|op| op == *read))
            .map(|read| read.name)
    }

    pub(super) fn operation(&self, name: &str) -> Option<&Operation> {
        self.operations.iter().find(|operation| operation.name == name)
    }
}
