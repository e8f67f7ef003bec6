//! `cluster.at`: a cluster that already runs, and what a workload cannot ask of one.

use std::net::Ipv6Addr;

use serde_json::{Value as Json, json};

use super::{image, plain_name_schema};
use crate::Workload;
use crate::fault::when::When;
use checks::{CheckMode, Measures};
use clients::client::{Protocol, Transport};
use config::{Entry, Field, Node, Problem, Section, Table, Val, built_in};
use histories::history::Maintenance;
use loads::{OpSpec, Replica, Shape};

/// The keys of `[cluster]` that concern only nodes which the harness starts, besides those of an image.
const OF_STARTED_NODES: [&str; 12] = [
    "command",
    "names",
    "only",
    "port",
    "same-port",
    "host-network",
    "after",
    "ready",
    "dir",
    "keep-data",
    "shared",
    "limits",
];

/// The longest host name (RFC 1035).
const MAX_HOST_BYTES: usize = 253;

pub(crate) fn schema() -> Json {
    json!({ "type": "object", "minProperties": 1, "propertyNames": plain_name_schema(),
        "additionalProperties": { "type": "string", "pattern": ":[0-9]+$" } })
}

/// The refusal of a command that has to start the nodes by itself, if `root` has `cluster.at`.
pub(crate) fn refuse(root: &Table, command: &str) -> Option<Problem> {
    Some(Problem {
        title: format!("`harness {command}` cannot use a cluster that already runs"),
        at: Some(root.table("cluster")?.get("at")?.node.at.clone()),
        label: "it has to start and end the nodes by itself".to_owned(),
        help: Some("only `harness run`, `harness try` and `harness validate` take --at".to_owned()),
        unrunnable: None,
    })
}

/// Puts the ids of `cluster.at` in the place of the nodes, and removes what would start these. Returns whether there is that key.
pub(crate) fn replace_nodes(root: &mut Table) -> bool {
    let Some(cluster) = root.table_mut("cluster") else { return false };
    let Some(Entry { key_at, node, .. }) = cluster.get("at").cloned() else { return false };
    cluster.entries.retain(|entry| !OF_STARTED_NODES.contains(&&*entry.key) && !image::has_key(&entry.key));
    if let Val::Table(addresses) = &node.val {
        let id = |entry: &Entry| Node { val: Val::Text(entry.key.clone()), at: entry.key_at.clone() };
        let node = Node { val: Val::List(addresses.entries.iter().map(id).collect()), at: node.at.clone() };
        cluster.entries.retain(|entry| entry.key != "nodes");
        cluster.entries.insert(0, Entry { key: "nodes".to_owned(), key_at, node });
    }
    // It asks for the servers' programs.
    root.entries.retain(|entry| entry.key != "needs");
    true
}

/// Reads `at`: the host and the port of each node.
pub(crate) fn addresses(field: &Field<'_>) -> Option<Vec<(String, u16)>> {
    let entries = field.entries("a table such as { A = \"host:port\" }")?;
    let mut all = Vec::new();
    for (_, field) in &entries {
        let Some(text) = field.text() else { continue };
        match address(text) {
            Some(address) if all.contains(&address) => {
                field.fail("is the address of another node too", "expected each node once");
            }
            Some(address) => all.push(address),
            None => field.fail(
                format!("is {text:?}"),
                "expected host:port, such as db1:5432, 10.0.0.7:2379 or [::1]:6379",
            ),
        }
    }
    (all.len() == entries.len()).then_some(all)
}

/// Hosts become words of the user's commands, so nothing passes that a shell or a program would interpret.
fn address(text: &str) -> Option<(String, u16)> {
    let (host, port) = text.rsplit_once(':')?;
    let port = port.parse().ok().filter(|number| *number > 0 && !port.starts_with('+'))?;
    if let Some(inner) = host.strip_prefix('[') {
        return Some((inner.strip_suffix(']')?.parse::<Ipv6Addr>().ok()?.to_string(), port));
    }
    let is_name = host.len() <= MAX_HOST_BYTES
        && host.starts_with(|first: char| first.is_ascii_alphanumeric())
        && host.chars().all(|it| it.is_ascii_alphanumeric() || "-_.".contains(it));
    is_name.then(|| (host.to_ascii_lowercase(), port))
}

/// Reports all that `workload` asks and that cannot be done to a running cluster, or not apart from its data.
pub(crate) fn check(top: &Section<'_>, workload: &Workload, protocol: &Protocol) {
    let mut removable = faults(top);
    removable.extend(checks(top, workload, protocol));
    let only_clients = "expected only the nodes that clients reach, in `cluster.at`";
    for (path, why, expected) in [
        ("group", "has nodes that would be started", only_clients),
        ("members", "has nodes that would be started or stopped", only_clients),
        ("cluster.forbid-in-log", "needs logs, which are not seen", "expected nodes that the harness starts"),
        ("setup", "may change what the cluster holds", "expected a cluster that is set up already"),
    ] {
        removable.extend(find(top, path).map(|field| Unfit::new(field, why, expected)));
    }
    if workload.requests.iter().any(|scheduled| !scheduled.request.op.has_key) {
        let (why, expected) = ("has an operation without a `key`", "expected only operations on one key");
        removable.extend(top.field("request").map(|field| Unfit::new(field, why, expected)));
    }
    // The last first, as each removal renumbers the faults after it.
    let mut flags: Vec<String> = removable.iter().rev().map(|it| format!("--unset {}", it.unset)).collect();
    flags.dedup();
    let last = removable.len().saturating_sub(1);
    for (place, Unfit { field, why, expected, .. }) in removable.into_iter().enumerate() {
        let help = (place == last).then(|| format!("to run without all that, add {}", flags.join(" ")));
        field.fail_help(format!("does not work with a cluster that already runs: it {why}"), expected, help);
    }
    if let Some((why, expected)) = unfit_clients(workload, protocol)
        && let Some(field) = find(top, "cluster.at")
    {
        field.fail(format!("does not work with this workload: {why}"), expected);
    }
}

/// A part of the workload that has to go.
struct Unfit<'a> {
    field: Field<'a>,
    why: String,
    expected: &'static str,
    /// The path that removes it.
    unset: String,
}

impl<'a> Unfit<'a> {
    fn new(field: Field<'a>, why: &str, expected: &'static str) -> Self {
        Self { unset: field.path.clone(), field, why: why.to_owned(), expected }
    }
}

fn find<'a>(top: &Section<'a>, path: &str) -> Option<Field<'a>> {
    let mut keys = path.split('.');
    let first = top.field(keys.next()?);
    keys.try_fold(first?, |field, key| super::templates::entry_field(&field, key))
}

fn faults<'a>(top: &Section<'a>) -> Vec<Unfit<'a>> {
    const EXPECTED: &str = "expected a command of your own: run = { command = \"…\", undo = \"…\" }";
    let is_command = |name: &str| Maintenance::of(name) == Some(Maintenance::Command);
    // Its commands compact or move all data, and the user has not chosen them.
    let is_built_in = built_in::workloads().any(|(_, text)| text == top.sink().source.text);
    let mut unfit = Vec::new();
    let tables = top.field("fault").and_then(|field| field.items("tables")).unwrap_or_default();
    for (place, table) in tables.iter().enumerate() {
        let found = table.entries("a table").into_iter().flatten().find_map(|(entry, field)| {
            let is_carried =
                matches!(&field.node.val, Val::Text(word) if When::from_word(word) == Some(When::Carried));
            match &*entry.key {
                "when" if is_carried => Some(Unfit::new(field, "needs the links", "expected another moment")),
                name if crate::fault::kinds::find(name).is_some() && !is_command(name) => {
                    Some(Unfit::new(field, "needs nodes that the harness has started", EXPECTED))
                }
                name if is_command(name) && is_built_in && field.node.at.flag.is_none() => Some(Unfit::new(
                    field,
                    "is a built-in command, made for a cluster without other data",
                    EXPECTED,
                )),
                _ => None,
            }
        });
        unfit.extend(found.map(|found| Unfit { unset: format!("fault.{place}"), ..found }));
    }
    if unfit.len() == tables.len() {
        unfit.iter_mut().for_each(|it| it.unset = "fault".to_owned());
    }
    if let Some((field, chaos)) = find(top, "chaos.faults").zip(top.field("chaos"))
        && let Val::List(kinds) = &field.node.val
        && kinds.iter().any(|kind| !matches!(&kind.val, Val::Text(name) if is_command(name)))
    {
        let why = "draws faults that need nodes which the harness has started";
        unfit.push(Unfit::new(chaos, why, "expected faults = [\"run\"], which draws from [commands]"));
    }
    unfit
}

fn checks<'a>(top: &Section<'a>, workload: &Workload, protocol: &Protocol) -> Vec<Unfit<'a>> {
    let shows_own_copy = workload.load.kind.replica != Replica::Values || protocol.declares_own_copy();
    let named = top.field("checks").and_then(|field| field.entries("a table")).unwrap_or_default();
    let unfit = |(entry, field): (&Entry, Field<'a>)| {
        let check = checks::find_beside(&workload.checkers, &entry.key)?;
        let asks_others = (check.measures == Measures::Agreement && !shows_own_copy).then_some(
            "needs `[snapshot]` or `[eventual-read]` in the protocol: without links it is not seen whether a node answers a plain read by itself",
        );
        // Such a check says `unknown`, which its mode allows.
        let is_optional =
            !check.is_of_every_run && workload.checks.contains(&(entry.key.clone(), CheckMode::Optional));
        let blind = checks::unobserved::why_blind(check, workload.cluster.write_quorum);
        let why = blind.filter(|_| !is_optional).or(asks_others)?;
        Some(Unfit::new(field, why, "expected only checks of what clients see"))
    };
    named.into_iter().filter_map(unfit).collect()
}

/// Why the clients cannot reach such a cluster, or cannot keep to keys of their own; and what was expected.
fn unfit_clients(workload: &Workload, protocol: &Protocol) -> Option<(String, &'static str)> {
    let Workload { client, load, .. } = workload;
    if client.maelstrom.is_some() || client.is_library() || protocol.transport() == Transport::Stdio {
        let expected = "expected a protocol over HTTP or TCP, or a client program";
        return Some(("its clients write to the nodes' standard input".to_owned(), expected));
    }
    // An echo leaves nothing behind.
    let is_apart = |op: &OpSpec| {
        op.has_key
            || matches!(op.input, Shape::Steps | Shape::Offsets | Shape::Keys)
            || *load.kind == loads::echo::ECHO
    };
    let apart = "so it cannot be kept apart from the data that is there";
    if let Some(op) = load.kind.ops.iter().find(|op| !is_apart(op)) {
        return Some((format!("`{}` has no key, {apart}", op.name), "expected a load with keys"));
    }
    let f = protocol.omits_key(load.subscribers > 0)?;
    let why = format!("`[{f}]` of the protocol {} does not send the key, {apart}", protocol.name());
    Some((why, "expected `{{ key }}` in each request"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::authority;

    #[test]
    fn an_address_is_a_host_and_a_port() {
        let shown = |text| address(text).map(|(host, port)| authority(&host, port));
        assert_eq!(address("[0::1]:80"), Some(("::1".to_owned(), 80)));
        for text in ["db-1.example_net:5432", "10.0.0.7:1", "[fe80::7]:65535"] {
            assert_eq!(shown(text).as_deref(), Some(text));
        }
        for text in
            ["db", ":80", "db:", "db:0", "db:65536", "::1:80", "[db]:80", "http://db:80", "-o:80", "a;b:80"]
        {
            assert_eq!(address(text), None, "{text}");
        }
    }
}
