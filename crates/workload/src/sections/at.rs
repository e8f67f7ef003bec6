//! `cluster.at`: a cluster that already runs.

use std::net::Ipv6Addr;

use serde_json::json;

use super::{by_plain_name, image};
use config::types::Type;
use config::{Entry, Field, Node, Table, Val};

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

/// Puts the ids of `cluster.at` in the place of the nodes, and removes what would start these. Returns whether there is that key.
pub(crate) fn replace_nodes(root: &mut Table) -> bool {
    // `[members]` will be refused, and its spares should not be called unknown besides.
    let spares = root.table("members").and_then(|members| members.get("spare")).map(|it| it.node.val.clone());
    let mut spares = if let Some(Val::List(spares)) = spares { spares } else { Vec::new() };
    let Some(cluster) = root.table_mut("cluster") else { return false };
    let Some(Entry { key_at, node, .. }) = cluster.get("at").cloned() else { return false };
    cluster.entries.retain(|entry| !OF_STARTED_NODES.contains(&&*entry.key) && !image::has_key(&entry.key));
    if let Val::Table(addresses) = &node.val {
        let id = |entry: &Entry| Node { val: Val::Text(entry.key.clone()), at: entry.key_at.clone() };
        spares.retain(|spare| matches!(&spare.val, Val::Text(id) if addresses.get(id).is_none()));
        let node = Node {
            val: Val::List(addresses.entries.iter().map(id).chain(spares).collect()),
            at: node.at.clone(),
        };
        cluster.entries.retain(|entry| entry.key != "nodes");
        cluster.entries.insert(0, Entry { key: "nodes".to_owned(), key_at, node });
    }
    // It asks for the servers' programs.
    root.entries.retain(|entry| entry.key != "needs");
    true
}

/// The host and the port of each node.
pub(super) fn addresses() -> Type<Vec<(String, u16)>> {
    let decode = |table: &Field<'_>| {
        let mut all = Vec::new();
        let add = |_, field: &Field<'_>| match address(field.text()?) {
            Some(address) if all.contains(&address) => {
                field.refuse("is the address of another node too", "expected each node once")
            }
            Some(address) => Some(all.push_mut(address).clone()),
            None => field.refuse(
                format!("is {:?}", field.text()?),
                "expected host:port, such as db1:5432, 10.0.0.7:2379 or [::1]:6379",
            ),
        };
        table.each_entry::<_, Vec<_>>("a table such as { A = \"host:port\" }", add).and(Some(all))
    };
    let schema = || by_plain_name(json!({ "type": "string", "pattern": ":[0-9]+$" }));
    Type::new(schema, decode).with(json!({ "minProperties": 1 }))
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
