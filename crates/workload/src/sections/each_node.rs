//! `[cluster.only.ID]`: what differs at one node of the cluster or of a group.

use serde_json::{Value as Json, json};

use config::{Entry, Field, Key, Origin, Table, Val, table_schema};

/// The keys of `[cluster]` that a node can have of its own, besides those of an image.
const OF_A_NODE: [&str; 9] =
    ["command", "env", "ports", "find-port", "after", "ready", "names", "restart", "stop-within"];

/// `all`: those of `[cluster]`.
fn keys(all: &[Key]) -> Vec<Key> {
    all.iter()
        .filter(|key| OF_A_NODE.contains(&key.name) || super::image::has_key(key.name))
        .cloned()
        .collect()
}

pub(super) fn schema(all: &[Key]) -> Json {
    json!({ "type": "object", "additionalProperties": table_schema(&keys(all), &[]) })
}

/// `[cluster]` as it is for one node.
pub(super) struct NodeTable {
    /// Its name in messages.
    pub path: String,
    pub at: Origin,
    pub table: Table,
}

/// A table for each of the nodes `ids`, from `field`, which is `only` of `common`, which has the keys `all`. `None`: a mistake was reported.
pub(super) fn tables(
    field: &Field<'_>,
    (common, all): (&Table, &[Key]),
    ids: &[String],
) -> Option<Vec<NodeTable>> {
    let (entries, mistakes) = (field.entries("a table for each node that differs")?, field.sink.count());
    for (entry, own) in &entries {
        if !ids.contains(&entry.key) {
            let known = format!("the nodes are {}", config::list(ids, "and"));
            let label = config::did_you_mean(&entry.key, ids.iter().map(String::as_str), &known);
            field.sink.fail(&entry.key_at, format!("`{}` is for no node", own.path), label, None);
        }
        own.section(&own.path, &keys(all));
    }
    let of = |id: &String| {
        let mut table = common.clone();
        table.entries.retain(|entry| entry.key != "only");
        let own = entries.iter().find(|(entry, _)| entry.key == *id).map(|(entry, _)| &entry.node);
        if let Some(Val::Table(own)) = own.map(|own| &own.val) {
            overlay(&mut table, own);
        }
        NodeTable { path: format!("{}.{id}", field.path), at: own.unwrap_or(field.node).at.clone(), table }
    };
    (field.sink.count() == mistakes).then(|| ids.iter().map(of).collect())
}

/// The node's `env` adds to the common one, and each other key replaces it.
fn overlay(table: &mut Table, own: &Table) {
    let is_source = |entry: &Entry| entry.key == "image" || entry.key == "build";
    if own.entries.iter().any(is_source) {
        table.entries.retain(|entry| !is_source(entry));
    }
    let put = |table: &mut Table, entry: &Entry| {
        table.entries.retain(|other| other.key != entry.key);
        table.entries.push(entry.clone());
    };
    for entry in &own.entries {
        match (table.table_mut("env").filter(|_| entry.key == "env"), &entry.node.val) {
            (Some(env), Val::Table(more)) => more.entries.iter().for_each(|variable| put(env, variable)),
            _ => put(table, entry),
        }
    }
}

/// Lets `--set cluster.KEY=…` hold for all nodes, by removing that key from those that have their own.
pub(crate) fn give_way(root: &mut Table, assignment: &str) {
    let path = assignment.split('=').next().unwrap_or_default().trim();
    let Some(key) = path.strip_prefix("cluster.").filter(|key| !key.starts_with("only")) else { return };
    let nodes = root.table_mut("cluster").and_then(|cluster| cluster.table_mut("only"));
    for node in nodes.into_iter().flat_map(|nodes| &mut nodes.entries) {
        if let Val::Table(own) = &mut node.node.val {
            // It need not be there.
            let _ = config::unset(own, key);
        }
    }
}
