//! `[[job]]`: containers that run beside the nodes, such as one that forms their cluster. No fault hits them, and they may end.

use std::collections::BTreeMap;

use super::{cluster, image, is_plain_name, plain_name};
use crate::fault::CLIENTS;
use crate::fault::roster::Roster;
use crate::{ClusterSpec, Job};
use config::types::truth;
use config::{Field, Key, Keys, Section, Val, keys};

/// The keys of `[cluster]` that a job has too, besides those of an image.
const OF_NODES: [&str; 8] =
    ["command", "names", "env", "after", "ready", "ready-within", "restart", "limits"];
/// Nobody stops a job, or asks it for anything.
const NOT_OF_JOBS: [&str; 4] = ["published", "stop-signal", "post-start", "pre-stop"];

const EXAMPLE: &str = "name = \"init\"";

keys! {
    struct JobKeys {
        /// its name for `after`, and that of its log
        "name" = plain_name().required(EXAMPLE);
        /// whether it is ready only when it has ended with exit code 0
        "ends" ends: bool = truth().or(false);
    }
}

pub(crate) fn keys() -> Vec<Key> {
    let has = |name| (OF_NODES.contains(&name) || image::has_key(name)) && !NOT_OF_JOBS.contains(&name);
    JobKeys::keys().iter().chain(ClusterSpec::keys().iter().filter(|key| has(key.name))).cloned().collect()
}

/// Reads `job`, an array of tables.
pub(super) fn jobs<'a>(
    field: &Field<'a>,
    roster: &Roster,
    vars: Option<&BTreeMap<String, String>>,
) -> Option<Vec<(Job, Section<'a>)>> {
    if let Val::List(items) = &field.node.val
        && items.len() > cluster::MAX_NODES
    {
        return field.refuse(
            format!("has {} tables", items.len()),
            format!("expected at most {}", cluster::MAX_NODES),
        );
    }
    let mut names = vec![CLIENTS];
    let job = |item: &Field<'a>| {
        let section = item.section("[[job]]", &keys())?;
        let named = section.required("name", EXAMPLE)?;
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
        let spec = cluster::cluster(&section, Some(vec![name.to_owned()]), vars)?;
        let JobKeys { ends } = JobKeys::read(&section)?;
        Some((Job { name: name.to_owned(), spec, ends }, section))
    };
    field.each_table(job)
}
