//! `[client]`: how clients communicate with nodes.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use serde_json::Value as Json;

use super::with_either;
use crate::layout::for_protocol;
use crate::render::render_client;
use crate::{ClientProgram, ClientSpec};
use clients::client::program::JSON_LINES;
use clients::client::{Protocol, Variables, maelstrom, protocol::BUILT_IN};
use config::types::{duration, text, truth, whole};
use config::units::{HOUR, MS, SECOND};
use config::{Field, Keys, Section, built_in, did_you_mean, keys};

keys! {
    pub(crate) struct ClientKeys in "[client]" {
        /// a built-in protocol, `maelstrom`, `json-lines` for a node that reads the requests of a client program by itself, or
        /// the path of a protocol file, relative to the workload file; either this or `command` is required
        "protocol" = text();
        /// a client program, which performs the operations through your own driver: a command line, in which `[vars]` may be used
        "command" = text();
        /// one process of the client program serves all clients
        "shared" shared: bool = truth().or(false);
        /// the client program's driver chooses the node by itself, so that operations are not attributed to nodes
        "failover" failover: bool = truth().or(false);
        /// the client program answers `ready`; otherwise a node is ready once its port is open
        "ready" ready: bool = truth().or(false);
        /// how long a client waits for a response; after that the outcome of a write is unknown
        "timeout" timeout: Duration = duration(MS..=HOUR).or("1s");
        /// the most requests that are open at one node at a time; further ones wait in the harness. It protects servers with a
        /// short queue of connections, such as Python's `http.server` with 5. Requests for a node's role do not count
        /// (default: no limit)
        "max-in-flight" max_in_flight: Option<u32> = whole(1..=10_000_u32);
        /// the names of a version's timestamp and origin in answers, such as "clock of node" (default: detected)
        "version" version: Vec<String> = text().and_then(version).or_empty();
        /// how often each node is asked for its role and term (default: every 100ms if the workload depends on it)
        "probe" probe: Option<Duration> = duration(10 * MS..=60 * SECOND);
    }
}

pub(crate) fn schema() -> Json {
    with_either(ClientKeys::schema(), "protocol", "command")
}

/// Reads `[client]` and loads its protocol. A client program has none yet, and neither have libraries and Maelstrom's nodes, as
/// that depends on the load.
pub(crate) fn client(
    section: &Section<'_>,
    vars: Option<&BTreeMap<String, String>>,
    kept: &[String],
) -> Option<(ClientSpec, Option<Arc<Protocol>>)> {
    let ClientKeys { shared, failover, ready, timeout, max_in_flight, version, probe } =
        ClientKeys::read_leniently(section)?;
    let mut spec = ClientSpec {
        protocol: String::new(),
        program: None,
        maelstrom: None,
        timeout,
        max_in_flight,
        version,
        probe,
    };
    if let Some(command) = section.field("command") {
        for key in ["protocol", "version"] {
            let expected = format!("expected one of them: `--unset client.{key}` removes this one");
            section.reject(key, "does not go with `client.command`", expected);
        }
        let (text, unset) = (command.text()?, kept.iter().map(|name| (name.clone(), String::new())));
        let rendered = render_client(text, command.sink.folder, vars?, unset);
        let (argv, built_in) = rendered.map_err(|error| command.fail(error.message, error.hint)).ok()?;
        let used = crate::template::variables(text).unwrap_or_default();
        if let Some(name) = kept.iter().find(|name| ready && used.contains(name)) {
            let title = format!("starts the program before [[setup]] has kept `{name}`");
            section.reject("ready", title, "expected a `ready` command in [cluster] instead");
        }
        spec.program =
            Some(ClientProgram { command: text.to_owned(), argv, built_in, shared, failover, ready });
        return Some((spec, None));
    }
    for key in ["shared", "failover", "ready"] {
        section.reject(key, "is for a client program", "expected `command` instead of `protocol`");
    }
    let example = "protocol = \"lab2\", or a client program: command = \"python3 client.py\"";
    let field = section.required("protocol", example)?;
    spec.protocol = field.text()?.to_owned();
    if spec.protocol == maelstrom::NAME {
        for key in ["probe", "version"] {
            section.reject(key, "has no meaning in Maelstrom's protocol", "expected another `protocol`");
        }
        return Some((spec, None));
    }
    if spec.is_library() {
        let expected = "expected a `version` in the node's answers";
        section.reject("version", "has no meaning in the protocol json-lines", expected);
        return Some((spec, None));
    }
    let (name, protocol) = protocol(&field, for_protocol(vars?, kept))?;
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

/// The default period of status probes if a fault waits for a moment of an election.
pub const ELECTION_PROBE: Duration = Duration::from_millis(20);

/// The default period of status probes.
pub(crate) const DEFAULT_PROBE: Duration = Duration::from_millis(100);

/// Separates the names of a timestamp and its origin.
const OF: &str = " of ";

fn version(text: String, field: &Field<'_>) -> Option<Vec<String>> {
    let names: Vec<String> = text.split(OF).map(|name| name.trim().to_owned()).collect();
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

fn protocol(field: &Field<'_>, variables: Variables) -> Option<(String, Arc<Protocol>)> {
    let (name, workload_dir) = (field.text()?, field.sink.folder);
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
        return field.refuse(title, did_you_mean(name, names, &fallback));
    }
    match Protocol::load_with(name, workload_dir, variables) {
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
