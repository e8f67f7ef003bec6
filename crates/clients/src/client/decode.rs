//! Decoding a protocol file to a [`Protocol`].
//!
//! A value with a mistake is reported and left out, so that the others are checked too. What is missing is reported only
//! if there is no other mistake, which may be the reason.

use std::path::Path;
use std::sync::{Arc, OnceLock};

use super::answer::format::AnswerFormat;
use super::answer::place::{Place, Pointer};
use super::answer::rule::Rule;
use super::answer::{Purpose, ValueKind};
use super::grpc::MESSAGE;
use super::lines::{LineCleaner, LineFormat};
use super::protocol::{BUILT_IN, Operation, PROBES, Protocol, Transport};
use super::template::{Encoding, Template, Variables, suggest};
use config::{Entry, Field, Origin, Problems, Section, Sink, Source, Table, list, nearest};
use loads::custom::{self, CUSTOM, Declaration};
use loads::{Load, OpSpec, Shape};

mod answer;
mod grpc;
mod schema;
mod values;

pub(super) use answer::place;
use answer::{METADATA_KEYS, answer_format, has_place};
use schema::KEYS;
pub use schema::schema;
use values::{checked, fail, message_pattern, regex, sample};

/// The keys that only some transports have.
const FOR_SOME_TRANSPORTS: [(&str, &[&str]); 8] = [
    ("tls", &["http", "grpc"]),
    ("proto", &["grpc"]),
    ("proto-text", &["grpc"]),
    ("import-paths", &["grpc"]),
    ("prompt", &["line", "stdio"]),
    ("deliver", &["line", "stdio"]),
    ("subscribe", &["line", "stdio"]),
    ("removed", &["stdio"]),
];
/// Headers the client writes itself.
const OWN_HEADERS: [&str; 4] = ["host", "content-length", "transfer-encoding", "connection"];

/// The keys of an operation's table.
fn operation_keys(purpose: Purpose, transport: Transport) -> Vec<&'static str> {
    let request: &[&str] = match transport {
        Transport::Http => &["method", "path", "headers", "body"],
        Transport::Grpc => &["method", "headers", "body"],
        Transport::Line | Transport::Stdio => &["line", "end"],
    };
    let answer: &[&str] = match purpose {
        Purpose::Ready => return [request, &["answer", "error"]].concat(),
        Purpose::Read | Purpose::Snapshot => &["answer", "entries", "key", "value", "ts", "origin", "error"],
        Purpose::History => &[
            "answer",
            "entries",
            "entry",
            "value",
            "no-ops",
            "newest-first",
            "offset",
            "ts",
            "error",
            "committed",
            "last-committed",
        ],
        Purpose::List => &["answer", "entries", "entry", "value", "error"],
        Purpose::Map => &["answer", "entries", "entry", "key", "value", "error"],
        Purpose::Obtain | Purpose::Transact => &["answer", "value", "error"],
        Purpose::Send | Purpose::Status if !transport.has_lines() => &["answer", "error"],
        _ => &["answer", "ts", "origin", "error"],
    };
    [request, answer, &METADATA_KEYS].concat()
}

impl Protocol {
    /// Loads the protocol `name_or_path`: a built-in name, or the path of a protocol file (it has a `/` or ends in
    /// `.toml`), relative to `base_dir`.
    ///
    /// # Errors
    /// When there is no such protocol, or the file cannot be read or has mistakes.
    pub fn load(name_or_path: &str, base_dir: &Path) -> Result<Arc<Self>, Problems> {
        Self::load_with(name_or_path, base_dir, Variables::new())
    }

    /// Like [`Protocol::load`], for a workload with these variables.
    ///
    /// # Errors
    /// The same.
    pub fn load_with(
        name_or_path: &str,
        base_dir: &Path,
        variables: Variables,
    ) -> Result<Arc<Self>, Problems> {
        if let Some((name, text)) = BUILT_IN.iter().find(|(name, _)| *name == name_or_path) {
            let file = format!("{name}.toml");
            return protocol(config::parse(&file, (*text).to_owned())?, Path::new(&file), name, variables)
                .map(Arc::new);
        }
        if !Self::is_path(name_or_path) {
            let names: Vec<&str> = BUILT_IN.iter().map(|(name, _)| *name).collect();
            let hint = suggest(name_or_path, &names);
            let title = format!(
                "there is no built-in protocol `{name_or_path}`{hint} (a file's path has a `/` or ends in `.toml`)"
            );
            return Err(Problems::whole(name_or_path, title, None));
        }
        let path = base_dir.join(name_or_path);
        let name = path.file_stem().unwrap_or_default().to_string_lossy();
        protocol(config::read_as(&path, "protocol")?, &path, &name, variables).map(Arc::new)
    }

    /// Parses a protocol file's `text`; `path` is for errors and relative paths, `name` is used unless the file has a `name`.
    ///
    /// # Errors
    /// Every mistake, with its line and column.
    pub fn parse(text: &str, path: &Path, name: &str) -> Result<Self, Problems> {
        protocol(config::parse(&path.display().to_string(), text.to_owned())?, path, name, Variables::new())
    }
}

/// The operations that a protocol file with this `kind` may define.
fn operations(kind: Option<&'static Load>) -> Vec<(&'static str, Purpose, Option<&'static OpSpec>)> {
    let of_loads = kind.map_or(loads::IMPLIED.to_vec(), |kind| vec![kind]);
    let of_loads =
        of_loads.into_iter().flat_map(|load| load.ops).map(|op| (op.name, Purpose::of(op), Some(*op)));
    of_loads.chain(PROBES.map(|(name, purpose)| (name, purpose, None))).collect()
}

/// Decodes a file; `name` is used unless it has a `name`.
fn protocol(
    (source, root): (Source, Table),
    path: &Path,
    name: &str,
    mut variables: Variables,
) -> Result<Protocol, Problems> {
    // The names that the file gives a meaning itself keep it.
    let gives_token =
        |entry: &Entry| root.table(&entry.key).is_some_and(|table| table.get("token").is_some());
    let has_token = root.get("first-token").is_some() || root.entries.iter().any(gives_token);
    variables.retain(|name, _| !(name == "key" || name == "value" || name == "token" && has_token));
    let sink = Sink::new(&source);
    let start = Origin::file(0..0);
    // The tables cannot be checked without the kind.
    let protocol = kind(&root, &sink).and_then(|kind| {
        let keys: Vec<&str> = KEYS
            .iter()
            .map(|(name, ..)| *name)
            .chain(operations(kind).iter().map(|(name, ..)| *name))
            .collect();
        decode(&Section::open("", &root, &start, &keys, &sink), path, name, kind, variables)
    });
    sink.finish(protocol)
}

/// The load that the file names, if any. `None`: that is wrong, or a table shows that it is missing.
fn kind<'a>(root: &'a Table, sink: &'a Sink<'a>) -> Option<Option<&'static Load>> {
    if let Some(entry) = root.get("kind") {
        let field = Field { path: "kind".to_owned(), node: &entry.node, sink };
        let kind = field.word(&loads::names()).and_then(loads::find)?;
        return if kind.custom.is_some() { custom_kind(root, &field).map(Some) } else { Some(Some(kind)) };
    }
    let implied = operations(None);
    for entry in root.entries.iter().filter(|entry| implied.iter().all(|(name, ..)| *name != entry.key)) {
        let kinds = loads::LOADS.iter().filter(|load| load.op(&entry.key).is_some());
        let mut lines: Vec<String> = kinds.map(|load| format!("kind = \"{load}\"")).collect();
        let is_request =
            |table: &Table| ["path", "line", "method"].iter().any(|key| table.get(key).is_some());
        let is_misspelt = nearest(&entry.key, implied.iter().map(|(name, ..)| *name)).is_some();
        if lines.is_empty() && !is_misspelt && root.table(&entry.key).is_some_and(is_request) {
            lines.push(format!("kind = \"{CUSTOM}\""));
        }
        if !lines.is_empty() {
            let title = format!("the file must say to which kind of load `[{}]` belongs", entry.key);
            sink.fail(&entry.key_at, title, format!("expected {} at its top", lines.join(" or ")), None);
            return None;
        }
    }
    Some(None)
}

/// A load that has an operation for each table, until [`Protocol::for_load`] puts the workload's in its place.
fn custom_kind(root: &Table, field: &Field<'_>) -> Option<&'static Load> {
    let mut declared = Declaration::default();
    for Entry { key, key_at, .. } in root.entries.iter().filter(|entry| root.table(&entry.key).is_some()) {
        let refusal = match KEYS.iter().any(|(name, ..)| name == key) {
            true => Some((format!("`{key}` is a key of protocol files"), "expected another name".to_owned())),
            false => custom::Operation::refusal(key),
        };
        match refusal {
            _ if PROBES.iter().any(|(name, _)| name == key) => {}
            None => declared.operations.push(custom::Operation::named(key)),
            Some((title, expected)) => {
                field.sink.fail(key_at, title, expected, None);
                return None;
            }
        }
    }
    declared.load().filter(|load| !load.ops.is_empty()).or_else(|| {
        let expected = format!("expected 1 to {} tables such as [reserve]", custom::MAX_OPERATIONS);
        field.refuse(format!("is \"{CUSTOM}\", which needs a table for each operation"), expected)
    })
}

fn decode(
    top: &Section<'_>,
    path: &Path,
    name: &str,
    kind: Option<&'static Load>,
    variables: Variables,
) -> Option<Protocol> {
    let text = |key| top.field(key)?.text();
    let truth = |key| top.field(key)?.truth();
    let pattern = |key| regex(&top.field(key)?);
    text("about");
    let transport = top.field("transport").map_or(Some(Transport::default()), |field| {
        field.word(&Transport::NAMES).and_then(Transport::from_name)
    });
    let value_kind = top.field("value").and_then(|field| field.word(&ValueKind::NAMES));
    let leader_word = text("leader-word").map(|word| word.trim().to_lowercase().into());
    let finds_versions = truth("find-versions").unwrap_or_default();
    let is_custom = kind.is_some_and(|kind| kind.custom.is_some());
    let mut protocol = Protocol {
        name: text("name").unwrap_or(name).to_owned(),
        kind,
        is_program: false,
        is_routed: false,
        fails_over: false,
        transport: transport.unwrap_or_default(),
        deliver: top.field("deliver").and_then(|field| message_pattern(&field)),
        ready_line: None,
        asks_each_time: false,
        removed_line: pattern("removed"),
        cleaner: LineCleaner::new(pattern("prompt")),
        value_kind: value_kind
            .and_then(ValueKind::from_name)
            .or(is_custom.then_some(ValueKind::Json))
            .unwrap_or_default(),
        keep_alive: truth("keep-alive").unwrap_or(true),
        schema: None,
        is_tls: truth("tls").unwrap_or_default(),
        line_end: truth("line-end").unwrap_or(true),
        request_end: text("request-end").unwrap_or("\n").to_owned(),
        first_token: text("first-token").unwrap_or_default().to_owned(),
        operations: Vec::new(),
        variables,
    };
    // Other keys cannot be checked without the transport.
    let transport = transport?;
    if let Some(field) = top.field("transport").filter(|_| is_custom && transport == Transport::Stdio) {
        return field.refuse("has no answers, which a custom load needs", "expected http, grpc or line");
    }
    for (key, transports) in FOR_SOME_TRANSPORTS {
        if let Some(field) = top.field(key).filter(|_| !transports.contains(&transport.name())) {
            let expected = format!("expected the transport {}", list(transports, "or"));
            field.fail(format!("is not for the transport {transport}"), expected);
        }
    }
    if let Some(field) = top.field("tls").filter(|_| protocol.is_tls && !cfg!(feature = "https")) {
        field.fail(
            "needs a harness with HTTPS",
            "expected one built by `cargo build --release --features https`",
        );
    }
    if let Some(field) = top.field("subscribe").filter(|_| !protocol.line_end) {
        let message =
            "nobody can tell where a message ends: with `line-end = false` there is no `[subscribe]`";
        field.sink.fail(&field.node.at, message, "", None);
    }
    if transport == Transport::Grpc {
        protocol.schema = grpc::schema(top, path.parent().unwrap_or(path));
    }
    let ready = top.field("ready").filter(|_| transport == Transport::Stdio);
    if let Some(ready) = ready.and_then(|field| field.section("[ready]", &["match", "again"])) {
        let line = ready.required("match", "match = \"^ready\"");
        protocol.ready_line = line.and_then(|field| regex(&field));
        protocol.asks_each_time = ready.field("again").and_then(|field| field.truth()).unwrap_or_default();
    }
    for (name, purpose, spec) in operations(kind) {
        let is_operation = match purpose {
            Purpose::Ready => transport != Transport::Stdio,
            Purpose::Subscribe => transport.has_lines(),
            _ => true,
        };
        let field = top.field(name).filter(|_| is_operation);
        let decoded = field.and_then(|field| operation(&field, (name, purpose, spec), &protocol));
        protocol.operations.extend(decoded);
    }
    let is_complete = top.sink().count() == 0;
    if is_complete && protocol.operations().next().is_none() {
        let missing = match (kind, transport) {
            (Some(kind), _) => {
                format!("none of the operations of its kind, {}", list(&kind.op_names(), "and"))
            }
            (None, Transport::Http | Transport::Grpc) => "neither `[read]` nor `[write]`".to_owned(),
            (None, Transport::Line) => {
                "nothing that a load could do, such as `[publish]` or `[write]`".to_owned()
            }
            (None, Transport::Stdio) => "no `[broadcast]`".to_owned(),
        };
        top.fail(format!("the file defines {missing}"), "", None);
    }
    if is_complete && transport == Transport::Stdio && protocol.deliver.is_none() {
        top.fail("the file needs `deliver`: what a node prints when it delivers a message", "", None);
    }
    if transport == Transport::Http && !protocol.has("ready") {
        protocol.operations.push(default_ready());
    }
    let has_deletes = protocol.operations.iter().any(|operation| operation.purpose == Purpose::Delete);
    for format in protocol.operations.iter_mut().map(|operation| &mut operation.answer_format) {
        format.detects_versions = finds_versions;
        format.tombstones = has_deletes;
        if let Some(metadata) = &mut format.metadata {
            metadata.leader_word.clone_from(&leader_word);
        }
    }
    Some(protocol)
}

/// `GET /`: any answer shows that the server is up.
pub(super) fn default_ready() -> Operation {
    Operation {
        name: "ready",
        spec: None,
        purpose: Purpose::Ready,
        method: "GET".into(),
        rpc: OnceLock::new(),
        path: Template::text("/"),
        headers: Vec::new(),
        body: None,
        line_format: None,
        answer_format: AnswerFormat { rules: vec![Rule::ANY_IS_OK], ..AnswerFormat::default() },
    }
}

fn operation(
    field: &Field<'_>,
    (name, purpose, spec): (&'static str, Purpose, Option<&'static OpSpec>),
    protocol: &Protocol,
) -> Option<Operation> {
    let transport = protocol.transport;
    let is_grpc = transport == Transport::Grpc;
    let input = spec.map_or(Shape::Nothing, |op| op.input);
    let (before, known) = (field.sink.count(), (input, &protocol.variables));
    let table = field.section(&format!("[{name}]"), &operation_keys(purpose, transport))?;
    let is_form = table.field("body").and_then(|field| field.text()).is_some_and(is_form);
    let encoding = if is_form { Encoding::Url } else { Encoding::Json };
    let body = table.field("body").and_then(|field| template(&field, encoding, known));
    let headers = table.field("headers").and_then(|field| field.entries("a table")).unwrap_or_default();
    let mut headers: Vec<_> =
        headers.iter().filter_map(|(entry, value)| header(entry, value, known)).collect();
    let content_type = match &body {
        _ if is_form => Some("application/x-www-form-urlencoded"),
        Some(body) if is_json(body, input) => Some("application/json"),
        _ => None,
    };
    let is_named = headers.iter().any(|(name, _)| name.eq_ignore_ascii_case("content-type"));
    if let Some(content_type) = content_type.filter(|_| !is_named && !is_grpc) {
        headers.push(("Content-Type".to_owned(), Template::text(content_type)));
    }
    let method =
        table.field("method").and_then(|field| if is_grpc { grpc::method(&field) } else { method(&field) });
    let method = method.unwrap_or(match purpose {
        _ if input == Shape::Any => "",
        Purpose::Write | Purpose::Obtain | Purpose::Transact | Purpose::Send => "POST",
        Purpose::Delete => "DELETE",
        _ => "GET",
    });
    let mut operation = Operation {
        name,
        spec,
        purpose,
        method: method.to_owned(),
        rpc: OnceLock::new(),
        path: table.field("path").and_then(|field| path(&field, known)).unwrap_or_default(),
        headers,
        body,
        line_format: transport.has_lines().then(|| LineFormat {
            line: table.field("line").and_then(|field| line(&field, spec, known)).unwrap_or_default(),
            end: table.field("end").and_then(|field| regex(&field)),
        }),
        answer_format: answer_format(&table, name, purpose, spec, is_grpc),
    };
    if field.sink.count() == before {
        report_missing(&table, &operation, protocol);
    }
    if is_grpc && field.sink.count() == before {
        grpc::bind(&table, &operation, protocol.schema.as_ref());
        operation.answer_format.error.push(Place::Pointer(Pointer::new(&format!("/{MESSAGE}"))));
    }
    Some(operation)
}

/// Reports what an operation without other mistakes needs.
fn report_missing(table: &Section<'_>, operation: &Operation, protocol: &Protocol) -> Option<()> {
    let Operation { name, purpose, spec, .. } = *operation;
    let (input, output) = spec.map_or((Shape::Nothing, Shape::Nothing), |op| (op.input, op.output));
    let has_body = operation.line_format.is_none();
    let (key, example) = match protocol.transport {
        Transport::Grpc => ("method", "method = \"kv.Store/Put\"".to_owned()),
        Transport::Http => ("path", format!("path = \"/{name}\"")),
        Transport::Line | Transport::Stdio => ("line", format!("line = \"{name}\"")),
    };
    table.required(key, &example)?;
    // What a custom operation needs is known only with its load.
    if input == Shape::Any {
        return Some(());
    }
    let lacks = |slot: &str, result: &str| {
        table.fail(format!("nothing in `[{name}]` contains `{{{{ {slot} }}}}`: {result}"), "", None);
    };
    // A system may have a single log, without topics. A read may return all keys.
    let needs_key = (has_body || protocol.kind.is_some()) && spec.is_some_and(|op| op.has_key);
    if needs_key && !operation.templates().any(Template::names_key) {
        let help = "every key would be the same; where the answer has all keys, `entries` says where";
        match purpose {
            Purpose::Write | Purpose::Delete | Purpose::Obtain | Purpose::List | Purpose::Map => {
                lacks("key", "every key would be the same")
            }
            Purpose::Read if !has_place(table, "entries") => lacks("key", help),
            _ => {}
        }
    }
    let is_sent = |place| operation.templates().any(|template| template.has_member(place));
    match input.members().iter().enumerate().find(|(place, _)| !is_sent(*place)) {
        Some((_, member)) => lacks(&format!("value.{member}"), "the node would not be told of it"),
        None if matches!(input, Shape::Nothing | Shape::Token) || is_sent(0) => {}
        None => lacks("value", "nothing would be written"),
    }
    let needed: &[(&str, &str)] = match purpose {
        Purpose::Read if has_body => &[("value", "where in the answer it is")],
        Purpose::Obtain | Purpose::Transact if output != Shape::Token => {
            &[("value", "where in the answer it is")]
        }
        Purpose::Map if table.field("entry").is_none() => &[(
            "entries",
            "where in the answer the object or list is; `entries = \"\"` if it is nothing else",
        )],
        Purpose::Status if has_body => &[("role", "where in the answer it is")],
        Purpose::History | Purpose::List if table.field("entry").is_some() => &[],
        Purpose::History | Purpose::List if !has_body && !has_place(table, "entries") => &[(
            "entry",
            "what a line that shows an entry looks like; if the answer is JSON, `entries` says where the list is",
        )],
        Purpose::List => {
            &[("entries", "where in the answer the list is; `entries = \"\"` if it is nothing else")]
        }
        Purpose::History | Purpose::Snapshot if has_body || purpose == Purpose::History => &[
            ("entries", "where in the answer it is"),
            ("value", "where in the answer it is; `value = \"\"` if an entry is nothing else"),
        ],
        _ => &[],
    };
    if let Some((missing, what)) = needed.iter().find(|(key, _)| !has_place(table, key)) {
        table.fail(format!("`[{name}]` needs `{missing}`: {what}"), "", None);
    }
    Some(())
}

/// What a template may contain: an input of this shape, and these variables.
type Known<'a> = (Shape, &'a Variables);

fn template(field: &Field<'_>, encoding: Encoding, (input, variables): Known<'_>) -> Option<Template> {
    checked(field, Template::compile(field.text()?, encoding, input, variables))
}

/// A template that is a part of one line of HTTP.
fn in_one_line(field: &Field<'_>, encoding: Encoding, known: Known<'_>, mistake: &str) -> Option<Template> {
    let template = template(field, encoding, known)?;
    let has_control = String::from_utf8_lossy(&sample(&template, known.0)).contains(char::is_control);
    if has_control { fail(field, mistake) } else { Some(template) }
}

fn method<'a>(field: &Field<'a>) -> Option<&'a str> {
    let text = field.text()?;
    if text.is_empty() || !text.bytes().all(|byte| byte.is_ascii_uppercase()) {
        return fail(field, format!("`{text}` is not an HTTP method: expected GET, POST, PUT, DELETE …"));
    }
    Some(text)
}

fn path(field: &Field<'_>, known: Known<'_>) -> Option<Template> {
    let mistake = "a path starts with `/`, for instance \"/get?key={{ key }}\"";
    if !field.text()?.starts_with('/') {
        return fail(field, mistake);
    }
    in_one_line(field, Encoding::Url, known, mistake)
}

fn line(field: &Field<'_>, spec: Option<&OpSpec>, known: Known<'_>) -> Option<Template> {
    // A chat may have a menu that waits for an empty line.
    if spec.is_none_or(|op| op.is_answered) && field.text()?.ends_with(['\n', '\r']) {
        return fail(field, "the line end is added to a request");
    }
    template(field, Encoding::Raw, known)
}

fn header(entry: &Entry, value: &Field<'_>, known: Known<'_>) -> Option<(String, Template)> {
    let name = entry.key.as_str();
    let wrong = |message: String| {
        value.sink.fail(&entry.key_at, message, "", None);
        None
    };
    let token = |byte: u8| byte.is_ascii_alphanumeric() || b"!#$%&'*+-.^_`|~".contains(&byte);
    if name.is_empty() || !name.bytes().all(token) {
        return wrong(format!("`{name}` is not a header name"));
    }
    if OWN_HEADERS.contains(&name.to_ascii_lowercase().as_str()) {
        return wrong(format!("`{name}` is set by the client itself"));
    }
    Some((name.to_owned(), in_one_line(value, Encoding::Raw, known, "a header's value is one line of text")?))
}

/// Whether a body is that of a form: `key={{ key }}&value={{ value }}`.
fn is_form(body: &str) -> bool {
    let is_name =
        |name: &str| !name.is_empty() && name.chars().all(|c| c.is_alphanumeric() || "_-.".contains(c));
    body.split_once('=').is_some_and(|(name, _)| is_name(name))
}

/// Whether the rendered body is JSON.
fn is_json(body: &Template, input: Shape) -> bool {
    serde_json::from_slice::<serde::de::IgnoredAny>(&sample(body, input)).is_ok()
}
