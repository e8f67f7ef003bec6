//! `cluster.hosts` and `cluster.addresses`: nodes on other machines, and what a workload cannot ask of them.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use serde_json::{Value as Json, json};

use crate::Workload;
use crate::fault::ScheduledFault;
use crate::fault::when::When;
use cluster::sandbox::Limits;
use config::{Field, Section, list};
use histories::history::Impact;

/// The kinds of faults that hosts can carry out.
const CARRIED_OUT: [&str; 14] = [
    "kill",
    "stop",
    "restart",
    "pause",
    "slow",
    "wipe",
    "run",
    "join",
    "leave",
    "upgrade",
    "partition",
    "drop",
    "delay",
    "jitter",
];

pub(super) fn schema() -> Json {
    json!({ "type": "object", "additionalProperties": { "type": "string", "minLength": 1 } })
}

/// Reads `hosts`.
pub(super) fn hosts(field: &Field<'_>) -> Option<BTreeMap<String, String>> {
    let entries = field.entries("a table such as { A = \"user@host\" }")?;
    let host = |host: &Field<'_>| {
        let text = host.text()?;
        // Neither part may look like an option, and ssh may hand both to a shell.
        let is_plain = |part: &str| {
            !part.is_empty()
                && !part.starts_with('-')
                && part.chars().all(|c| c.is_ascii_alphanumeric() || "._-:".contains(c))
        };
        if !text.split('@').all(is_plain) {
            host.fail(
                format!("is {text:?}"),
                "expected a host as ssh takes it: host, user@host or user@host:port",
            );
        }
        Some(text.to_owned())
    };
    Some(entries.iter().filter_map(|(entry, field)| Some((entry.key.clone(), host(field)?))).collect())
}

/// Reads `addresses`.
pub(super) fn addresses(field: &Field<'_>) -> Option<BTreeMap<String, Ipv4Addr>> {
    let entries = field.entries("a table such as { A = \"10.0.0.5\" }")?;
    let address = |field: &Field<'_>| {
        let text = field.text()?;
        let address = text.parse().ok().filter(|address: &Ipv4Addr| !address.is_unspecified());
        if address.is_none() {
            field.fail(format!("is {text:?}"), "expected an IPv4 address of the host, such as \"10.0.0.5\"");
        }
        address
    };
    Some(entries.iter().filter_map(|(entry, field)| Some((entry.key.clone(), address(field)?))).collect())
}

/// Refuses what no host could carry out. What depends on the hosts is refused when the run has reached them.
pub(crate) fn check(section: &Section<'_>, workload: &Workload) {
    let Workload { cluster, roster, .. } = workload;
    let expected = format!("expected {}", list(&roster.nodes, "or"));
    for table in ["hosts", "addresses"].into_iter().filter_map(|key| section.field(key)?.entries("a table")) {
        for (_, field) in table.iter().filter(|(entry, _)| !roster.contains(&entry.key)) {
            field.fail("is for a node that this workload does not have", expected.clone());
        }
    }
    let Some(field) = section.field("hosts") else {
        section
            .field("addresses")
            .iter()
            .for_each(|it| it.fail("is for nodes on hosts", "expected `hosts` too"));
        return;
    };
    let missing: Vec<&String> = roster.iter().filter(|node| !cluster.hosts.contains_key(*node)).collect();
    if !missing.is_empty() {
        field.fail(
            format!("has no host for {}", list(&missing, "and")),
            "expected one for each node; nodes may share a host",
        );
    }
    let mut first_ports = BTreeMap::new();
    for (place, node) in roster.iter().enumerate().filter(|_| missing.is_empty()) {
        let port = workload.layout().own_port(place);
        if let Some(other) = first_ports.insert((cluster.hosts.get(node), port), node) {
            field.fail(
                format!("has one host for {other} and {node}, which both have port {port}"),
                "expected a host for each, or no `same-port`",
            );
        }
    }
    let any = |has: fn(&crate::ClusterSpec) -> bool| workload.layout().of_nodes().any(has);
    let keys = [
        (
            any(|spec| spec.cwd.is_some()),
            "`cwd`",
            "expected `copy` in its place, which gives each node the folder",
        ),
        (any(|spec| spec.container.is_some()), "an image", "expected a `command` that the hosts can run"),
        (any(|spec| !spec.names.is_empty()), "`names`", "expected no `names`: hosts keep their own"),
        (workload.runs_already(), "`at`", "expected at most one of them"),
        (cluster.dir.is_some(), "`dir`", "expected no `dir`: a host keeps the node's files in its TMPDIR"),
        (!cluster.shared.is_empty(), "`shared`", "expected no `shared`: hosts have no folder in common"),
        (any(|spec| spec.limits != Limits::default()), "`limits`", "expected no limit but `log`"),
        (workload.client.maelstrom.is_some(), "Maelstrom's protocol", "expected nodes that have a network"),
    ];
    for (_, key, remedy) in keys.into_iter().filter(|(is_there, ..)| *is_there) {
        field.fail(format!("cannot be combined with {key}"), remedy);
    }
    let mut refused = BTreeMap::new();
    for fault in &workload.faults {
        refused.extend(lacking(fault, roster).map(|why| (fault.f, why)));
    }
    for (kind, why) in refused {
        let help =
            format!("leave `{kind}` out of [[fault]] and [chaos], or run this workload on one machine");
        field.fail_help(format!("cannot carry out `{kind}`"), why, Some(help));
    }
}

/// Why `fault` cannot be carried out on hosts.
fn lacking(fault: &ScheduledFault, nodes: &[String]) -> Option<&'static str> {
    if !fault.drawn && fault.pending.as_ref().is_some_and(|pending| pending.when == When::Carried) {
        return Some("`when = \"carried\"` reads the messages between nodes, which are not seen on hosts");
    }
    // By its kind: a fault that is aimed at a role has no demands yet.
    match fault.f {
        _ if fault.cuts_clients(nodes) => Some("clients are never cut off from hosts"),
        kind if CARRIED_OUT.contains(&kind) => None,
        kind if Impact::of(kind).is_some_and(Impact::is_on_links) => {
            Some("between hosts there are only `partition`, `drop`, `delay` and `jitter`")
        }
        _ => Some("the disks and clocks of hosts are left alone"),
    }
}
