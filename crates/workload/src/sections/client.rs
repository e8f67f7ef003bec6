//! `[client]`: how clients communicate with nodes.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value as Json, json};

use super::{program, text_schema, truth_schema, whole_schema};
use crate::ClientSpec;
use crate::fault::kinds::duration_schema;
use clients::client::program::JSON_LINES;
use clients::client::{Protocol, maelstrom, protocol::BUILT_IN};
use config::{Field, Key, Section, Val, built_in, key, nearest, table_schema};

pub(crate) const KEYS: &[Key] = &[
    key(
        "protocol",
        "a built-in protocol, `maelstrom`, `json-lines` for a node that reads the requests of a client program by itself, or the path of a protocol file, relative to the workload file; either this or `command` is required",
        text_schema,
    ),
    key(
        "command",
        "a client program, which performs the operations through your own driver: a command line, in which `[vars]` may be used",
        text_schema,
    ),
    key("shared", "one process of the client program serves all clients (default: false)", truth_schema),
    key(
        "failover",
        "the client program's driver chooses the node by itself, so that operations are not attributed to nodes (default: false)",
        truth_schema,
    ),
    key(
        "ready",
        "the client program answers `ready`; otherwise a node is ready once its port is open (default: false)",
        truth_schema,
    ),
    key(
        "timeout",
        "how long a client waits for a response; after that the outcome of a write is unknown",
        duration_schema,
    )
    .or("1s"),
    key(
        "max-in-flight",
        "the most requests that are open at one node at a time; further ones wait in the harness. It protects \
         servers with a short queue of connections, such as Python's `http.server` with 5. Requests for a \
         node's role do not count (default: no limit)",
        || whole_schema(1, 10_000),
    ),
    key(
        "version",
        "the names of a version's timestamp and origin in answers, such as \"clock of node\" (default: detected)",
        text_schema,
    ),
    key(
        "probe",
        "how often each node is asked for its role and term (default: every 100ms if the workload depends on it)",
        duration_schema,
    ),
];

pub(crate) fn schema() -> Json {
    let mut table = table_schema(KEYS, &[]);
    table["oneOf"] = json!([{ "required": ["protocol"] }, { "required": ["command"] }]);
    table
}

/// Reads `[client]` and loads its protocol. A client program has none yet, and neither have libraries and Maelstrom's nodes, as
/// that depends on the load.
pub(crate) fn client(
    section: &Section<'_>,
    vars: Option<&BTreeMap<String, String>>,
    workload_dir: &Path,
) -> Option<(ClientSpec, Option<Arc<Protocol>>)> {
    let command = section.field("command");
    let named = command.is_none().then(|| {
        for field in program::OWN_KEYS.into_iter().filter_map(|key| section.field(key)) {
            field.fail("is for a client program", "expected `command` instead of `protocol`");
        }
        let example = "protocol = \"lab2\", or a client program: command = \"python3 client.py\"";
        let field = section.required("protocol", example)?;
        (![maelstrom::NAME, JSON_LINES].contains(&field.text()?)).then(|| protocol(&field, workload_dir))?
    });
    let range = Duration::from_millis(1)..=Duration::from_secs(3600);
    let timeout = section.field("timeout").and_then(|field| field.duration(range));
    let max_in_flight = section.field("max-in-flight").and_then(|field| field.whole(1..=10_000));
    let range = Duration::from_millis(10)..=Duration::from_secs(60);
    let probe = section.field("probe").and_then(|field| field.duration(range));
    let version = section.field("version").and_then(|field| version(&field)).unwrap_or_default();
    // An error was reported for each `None`. The defaults allow the rest of the file to be validated.
    let spec = ClientSpec {
        protocol: String::new(),
        program: None,
        maelstrom: None,
        timeout: timeout.unwrap_or_default(),
        max_in_flight: max_in_flight.and_then(|limit| u32::try_from(limit).ok()),
        version,
        probe,
    };
    if let Some(command) = command {
        let program = program::program(section, &command, vars, workload_dir)?;
        return Some((ClientSpec { program: Some(program), ..spec }, None));
    }
    if section.field("protocol").is_some_and(|field| is_maelstrom(&field.node.val)) {
        for field in ["probe", "version"].into_iter().filter_map(|key| section.field(key)) {
            field.fail("has no meaning in Maelstrom's protocol", "expected another `protocol`");
        }
        return Some((ClientSpec { protocol: maelstrom::NAME.to_owned(), ..spec }, None));
    }
    if section.field("protocol").is_some_and(|field| is_library(&field.node.val)) {
        if let Some(field) = section.field("version") {
            field.fail(
                "has no meaning in the protocol json-lines",
                "expected a `version` in the node's answers",
            );
        }
        return Some((ClientSpec { protocol: JSON_LINES.to_owned(), ..spec }, None));
    }
    let (name, protocol) = named.flatten()?;
    if let (Some(field), false) = (section.field("probe"), protocol.has("status")) {
        let title =
            format!("needs a status request, which the protocol {:?} does not define", protocol.name());
        return field.refuse(title, "expected a protocol with a `[status]`");
    }
    if let (Some(field), false) = (section.field("version"), protocol.finds_versions()) {
        let title = format!("has no effect, as the protocol {:?} defines versions itself", protocol.name());
        return field.refuse(
            title,
            "expected a protocol file with `find-versions = true`, or `ts` and `origin` in that file",
        );
    }
    Some((ClientSpec { protocol: name, ..spec }, Some(protocol)))
}

/// Whether this value of `protocol` is Maelstrom's.
pub(crate) fn is_maelstrom(protocol: &Val) -> bool {
    matches!(protocol, Val::Text(name) if name == maelstrom::NAME)
}

/// Whether this value of `protocol` says that the nodes read the requests of a client program by themselves.
pub(crate) fn is_library(protocol: &Val) -> bool {
    matches!(protocol, Val::Text(name) if name == JSON_LINES)
}

/// The default period of status probes if a fault waits for a moment of an election.
pub const ELECTION_PROBE: Duration = Duration::from_millis(20);

/// The default period of status probes.
pub(crate) const DEFAULT_PROBE: Duration = Duration::from_millis(100);

/// Separates the names of a timestamp and its origin.
pub(crate) const OF: &str = " of ";

fn version(field: &Field<'_>) -> Option<Vec<String>> {
    let names: Vec<String> = field.text()?.split(OF).map(|name| name.trim().to_owned()).collect();
    if names.len() > 2 || names.iter().any(|name| name.is_empty() || name.contains(char::is_whitespace)) {
        let title = format!("is {:?}", names.join(OF));
        return field
            .refuse(title, "expected the name of the timestamp, or both names as in \"clock of node\"");
    }
    Some(names)
}

/// The name of the built-in protocol that stands in for `protocol`, if that is the path of a missing file.
pub(crate) fn stand_in(protocol: &str, workload_dir: &Path) -> Option<&'static str> {
    let path = Protocol::is_path(protocol).then(|| workload_dir.join(protocol))?;
    built_in::instead_of(&path)?.0.strip_prefix(built_in::PROTOCOLS)
}

fn protocol(field: &Field<'_>, workload_dir: &Path) -> Option<(String, Arc<Protocol>)> {
    let name = field.text()?;
    let name = stand_in(name, workload_dir).unwrap_or(name);
    let is_path = Protocol::is_path(name);
    if is_path && !workload_dir.join(name).is_file() {
        let title = format!("names no file: {}", workload_dir.join(name).display());
        return field.refuse(title, "expected a protocol file, relative to the workload");
    }
    let names: Vec<&str> =
        BUILT_IN.iter().map(|(name, _)| *name).chain([maelstrom::NAME, JSON_LINES]).collect();
    if !is_path && !names.contains(&name) {
        let title = format!("names an unknown protocol: {name:?}");
        let fallback = format!("expected {} or the path of a protocol file", names.join(", "));
        let label = nearest(name, names).map_or(fallback, |near| format!("did you mean `{near}`?"));
        return field.refuse(title, label);
    }
    match Protocol::load(name, workload_dir) {
        Ok(protocol) => Some((name.to_owned(), protocol)),
        Err(problems) => {
            let title = match problems.list.len() {
                1 => "names a protocol file with a mistake in it",
                _ => "names a protocol file with mistakes in it",
            };
            field.fail_help(title, "this file", Some(problems.lines()));
            None
        }
    }
}
