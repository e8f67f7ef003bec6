//! `[[group]]`: further nodes, which have their own command and files.

use std::collections::BTreeMap;

use super::cluster::{self, LimitKeys};
use super::{is_plain_name, plain_name};
use crate::fault::roster::{CLUSTER, Roster};
use crate::fault::target::WORDS;
use crate::{ClusterSpec, Group, Layout};
use config::types::truth;
use config::{Field, Key, Keys, Section, Table, Val, did_you_mean, keys, list};

/// The keys of `[cluster]` that concern a node, besides those of an image.
const OF_NODES: [&str; 19] = [
    "only",
    "find-port",
    "restart",
    "stop-within",
    "nodes",
    "command",
    "names",
    "env",
    "port",
    "ports",
    "same-port",
    "copy",
    "files",
    "cwd",
    "after",
    "ready",
    "ready-within",
    "forbid-in-log",
    "limits",
];
/// Those of them that a group takes from `[cluster]` unless it has its own.
const INHERITED: [&str; 2] = ["ready-within", "limits"];

const EXAMPLE: &str = "name = \"dashboard\"";

keys! {
    struct GroupKeys {
        /// its name as a target of faults, and in `groups` of templates
        "name" = plain_name().required(EXAMPLE);
        /// whether its nodes get operations and are replicas
        "clients" has_clients: bool = truth().or(true);
        /// whether its nodes hold a part of the data, so that they need to agree only with each other
        "shard" is_shard: bool = truth().or(false);
    }
}

pub(crate) fn keys() -> Vec<Key> {
    let is_of_nodes = |key: &&Key| OF_NODES.contains(&key.name) || super::image::has_key(key.name);
    GroupKeys::keys().iter().chain(ClusterSpec::keys().iter().filter(is_of_nodes)).cloned().collect()
}

/// Gives each group and each job the defaults that it takes from `[cluster]`.
pub(crate) fn fill(root: &mut Table) {
    let of_cluster = root.table("cluster").into_iter().flat_map(|cluster| &cluster.entries);
    let inherited: Vec<_> =
        of_cluster.filter(|entry| INHERITED.contains(&entry.key.as_str())).cloned().collect();
    for list in root.entries.iter_mut().filter(|entry| entry.key == "group" || entry.key == "job") {
        let Val::List(groups) = &mut list.node.val else { continue };
        for group in groups {
            let Val::Table(group) = &mut group.val else { continue };
            for entry in &inherited {
                if group.get(&entry.key).is_none() {
                    group.entries.push(entry.clone());
                }
            }
            group.table_mut("limits").into_iter().for_each(|limits| limits.fill(LimitKeys::keys()));
        }
    }
}

/// Reads `group`, an array of tables, for a cluster with these `nodes`. Those with clients come first.
pub(crate) fn groups<'a>(
    field: &Field<'a>,
    nodes: &[String],
    vars: Option<&BTreeMap<String, String>>,
) -> Option<Vec<(Group, Section<'a>)>> {
    let (mut names, mut count) = (nodes.to_vec(), nodes.len());
    let group = |item: &Field<'a>| {
        let section = item.section("[[group]]", &keys())?;
        let own = cluster::nodes(&section);
        let spec = cluster::cluster(&section, own.clone(), vars);
        let name = section.required("name", EXAMPLE)?;
        let ids = section.field("nodes").filter(|_| own.is_some()).and_then(|field| field.items("node ids"));
        // A group of one node may be called as that node is.
        let is_of_its_node = own.as_deref().zip(name.text()).is_some_and(|(own, name)| own == [name]);
        for named in [&name].into_iter().filter(|_| !is_of_its_node).chain(ids.iter().flatten()) {
            let word = named.text()?;
            if !is_plain_name(word)
                || WORDS.contains(&word)
                || word == CLUSTER
                || names.iter().any(|taken| taken == word)
            {
                return named.refuse(
                    format!("is {word:?}"),
                    "expected a name that no node, group or word for targets has",
                );
            }
            names.push(word.to_owned());
        }
        count += own?.len();
        if count > cluster::MAX_NODES {
            section.fail(
                format!("this makes {count} nodes"),
                format!("expected at most {} in all", cluster::MAX_NODES),
                None,
            );
            return None;
        }
        let GroupKeys { has_clients, is_shard } = GroupKeys::read(&section)?;
        if is_shard && !has_clients {
            section.reject("shard", "is for nodes that can be read", "expected clients = true");
        }
        Some((Group { name: name.text()?.to_owned(), spec: spec?, has_clients, is_shard }, section))
    };
    let mut groups = field.each_table(group)?;
    groups.sort_by_key(|(group, _)| !group.has_clients);
    Some(groups)
}

/// The nodes of `[cluster]` and of `groups`.
pub(crate) fn roster(nodes: &[String], groups: &[Group]) -> Roster {
    let mut roster = Roster::of(nodes);
    roster.groups.extend((!groups.is_empty()).then(|| (CLUSTER.to_owned(), nodes.to_vec())));
    for Group { name, spec, has_clients, .. } in groups {
        roster.nodes.extend_from_slice(&spec.nodes);
        roster.with_clients += if *has_clients { spec.nodes.len() } else { 0 };
        roster.groups.push((name.clone(), spec.nodes.clone()));
    }
    roster
}

/// Reports what is wrong with `after` of the nodes or the job `ids`, which `section` declares.
pub(crate) fn check_order(section: &Section<'_>, ids: &[&String], layout: &Layout<'_>) {
    let roster = layout.roster;
    let groups: Vec<&str> = roster.groups.iter().map(|(name, _)| name.as_str()).collect();
    let all: Vec<&String> = roster.iter().chain(layout.jobs.iter().map(|job| &job.name)).collect();
    for item in section.field("after").and_then(|field| field.items("groups")).unwrap_or_default() {
        let Some(name) = item.text().map(str::to_owned) else { continue };
        let mut earlier: Vec<&String> =
            roster.group(&name).unwrap_or(std::slice::from_ref(&name)).iter().collect();
        if !earlier.iter().any(|id| all.contains(id)) {
            let known = if groups.is_empty() {
                "expected a [[group]] of that name".to_owned()
            } else {
                format!("the groups are {}", list(&groups, "and"))
            };
            let names = groups.iter().copied().chain(all.iter().map(|id| id.as_str()));
            item.fail(
                format!("names a group that does not exist: {name:?}"),
                did_you_mean(&name, names, &known),
            );
        }
        for _ in 0..all.len() {
            earlier = histories::sorted(
                earlier.iter().flat_map(|id| layout.earlier(id)).chain(earlier.iter().copied()),
            );
        }
        if earlier.iter().any(|id| ids.contains(id)) {
            item.fail(format!("waits for {name}, which waits for these nodes"), "expected no circle");
        }
    }
}

/// Reports what is wrong with `after` and with the ports of the nodes in `places`, which `section` declares.
pub(crate) fn check(section: &Section<'_>, places: &[usize], layout: &Layout<'_>) {
    check_order(section, &places.iter().map(|place| &layout.roster[*place]).collect::<Vec<_>>(), layout);
    let Some(field) = section.field("ports") else { return };
    for place in places.iter().copied() {
        let spec = layout.spec_of(place).0;
        let first = layout.own_port(place);
        let all: Vec<u16> = spec.further_ports(first).map(|(_, port)| port).chain([first]).collect();
        if let Some((name, port)) =
            spec.fixed_ports.iter().find(|(_, port)| all.iter().filter(|other| *other == port).count() > 1)
        {
            return field.fail(
                format!("gives `{name}` the number {port}, which {} has twice then", layout.roster[place]),
                "expected different ports",
            );
        }
    }
}
