//! `[[job]]`: containers that run beside the nodes, such as one that forms their cluster. No fault hits them, and they may end.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::{Value as Json, json};

use super::{cluster, image, is_plain_name, plain_name_schema, truth_schema};
use crate::Job;
use crate::fault::CLIENTS;
use crate::fault::roster::Roster;
use config::{Field, Key, Section, Val, key, table_schema};

/// The keys of `[cluster]` that a job has too, besides those of an image.
const OF_NODES: [&str; 8] =
    ["command", "names", "env", "after", "ready", "ready-within", "restart", "limits"];
/// Nobody stops a job, or asks it for anything.
const NOT_OF_JOBS: [&str; 4] = ["published", "stop-signal", "post-start", "pre-stop"];

const OWN_KEYS: &[Key] = &[
    key("name", "its name for `after`, and that of its log", plain_name_schema),
    key("ends", "whether it is ready only when it has ended with exit code 0 (default false)", truth_schema),
];

fn keys() -> Vec<Key> {
    let has = |name| (OF_NODES.contains(&name) || image::has_key(name)) && !NOT_OF_JOBS.contains(&name);
    OWN_KEYS.iter().chain(cluster::KEYS.iter().filter(|key| has(key.name))).cloned().collect()
}

pub(crate) fn schema() -> Json {
    json!({ "type": "array", "maxItems": cluster::MAX_NODES, "items": table_schema(&keys(), &["name"]) })
}

/// Reads `job`, an array of tables.
pub(super) fn jobs<'a>(
    field: &Field<'a>,
    roster: &Roster,
    workload_dir: &Path,
    vars: Option<&BTreeMap<String, String>>,
) -> Option<Vec<(Job, Section<'a>)>> {
    let Val::List(items) = &field.node.val else {
        return field.wrong_type("[[job]]: a table in double brackets");
    };
    if items.len() > cluster::MAX_NODES {
        return field.refuse(
            format!("has {} tables", items.len()),
            format!("expected at most {}", cluster::MAX_NODES),
        );
    }
    let mut names = vec![CLIENTS];
    let mut job = |item: &Field<'a>| {
        let section = item.section("[[job]]", &keys())?;
        let named = section.required("name", "name = \"init\"")?;
        let name = named.text()?;
        if !is_plain_name(name)
            || names.contains(&name)
            || roster.iter().any(|id| id == name)
            || roster.group(name).is_some()
        {
            return named
                .refuse(format!("is {name:?}"), "expected a name that no node, group or other job has");
        }
        names.push(name);
        image::field(&section).or_else(|| section.required("image", "image = \"tools:1\""))?;
        let spec = cluster::cluster(&section, Some(vec![name.to_owned()]), workload_dir, vars)?;
        let ends = section.field("ends").map_or(Some(false), |field| field.truth())?;
        Some((Job { name: name.to_owned(), spec, ends }, section))
    };
    // Collected twice, so that the errors of all are reported.
    field.items("tables")?.iter().map(&mut job).collect::<Vec<_>>().into_iter().collect()
}
