//! `cluster.hosts` and `cluster.addresses`: nodes on other machines.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use serde_json::{Value as Json, json};

use crate::Workload;
use config::{Field, Section, list};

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

/// Reports hosts that do not fit the nodes.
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
    if !cluster.shared.is_empty() && histories::sorted(cluster.hosts.values()).len() > 1 {
        field.fail("cannot be combined with `shared`", "expected one host for all nodes, or no `shared`");
    }
    if !cluster.at.is_empty() {
        field.fail("cannot be combined with `at`", "expected at most one of them");
    }
}
