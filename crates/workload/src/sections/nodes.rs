//! All tables that say which nodes there are and how they are started, read together.

use std::collections::BTreeMap;
use std::path::Path;

use super::each_node::{self, NodeTable};
use super::templates::Trial;
use super::{cluster, group, maintenance, needs, setup};
use crate::fault::ScheduledFault;
use crate::fault::roster::Roster;
use crate::{ClusterSpec, Group, Layout, Needs, SetupStep};
use clients::client::program::JSON_LINES;
use clients::client::{Protocol, Transport, maelstrom};
use config::{Section, Table};
use histories::history::Maintenance;

/// Each part is `None` or empty if a mistake was reported in it.
#[derive(Default)]
pub(crate) struct Nodes {
    pub cluster: Option<ClusterSpec>,
    pub groups: Vec<Group>,
    /// Known even if the rest of `[cluster]` is wrong, so that faults can be validated.
    pub roster: Option<Roster>,
    pub versions: BTreeMap<String, BTreeMap<String, String>>,
    pub needs: Option<Needs>,
    pub setup: Vec<SetupStep>,
}

/// Reads `[cluster]`, which is `section`, and the tables of `top` that go with it. `root` is the document, and `file` its path.
pub(crate) fn nodes<'a>(
    (top, root): (&Section<'a>, &'a Table),
    section: &Section<'a>,
    vars: Option<&BTreeMap<String, String>>,
    (file, workload_dir): (&Path, &Path),
) -> Nodes {
    let ids = cluster::nodes(section);
    let mistakes = top.sink().count();
    let mut cluster = cluster::cluster(section, ids.clone(), workload_dir, vars);
    let mut tables = Some(Vec::new());
    if let Some(field) = section.field("only") {
        // A mistake of the common keys would be told again for each node.
        let common = root.table("cluster").zip(ids.as_ref()).filter(|_| top.sink().count() == mistakes);
        tables = common.and_then(|(common, ids)| each_node::tables(&field, (common, cluster::KEYS), ids));
    }
    let own = tables.iter().flatten();
    let own: Vec<Section<'_>> = own
        .map(|NodeTable { path, at, table }| Section::open(path, table, at, cluster::KEYS, top.sink()))
        .collect();
    let each = own.iter().map(|own| cluster::cluster(own, ids.clone(), workload_dir, vars));
    let each: Option<Vec<ClusterSpec>> = tables.as_ref().and_then(|_| each.collect());
    cluster = cluster.zip(each).map(|(cluster, each)| ClusterSpec { each, ..cluster });
    let decoded = match top.field("group").zip(ids.as_ref()) {
        Some((field, ids)) => group::groups(&field, ids, workload_dir, vars),
        None => Some(Vec::new()),
    };
    let (Some(ids), Some(decoded)) = (ids, decoded) else { return Nodes::default() };
    let (groups, sections): (Vec<Group>, Vec<Section<'a>>) = decoded.into_iter().unzip();
    let mut roster = group::roster(&ids, &groups);
    let versions = top
        .field("versions")
        .zip(vars)
        .map(|(field, vars)| maintenance::versions(&field, vars))
        .unwrap_or_default();
    roster.versions = versions.keys().cloned().collect();
    roster.commands = top.field("commands").map(|field| maintenance::commands(&field)).unwrap_or_default();
    roster.members =
        top.field("members").map(|field| maintenance::members(&field, &roster)).unwrap_or_default();
    if roster.members.least == 0 {
        roster.members.least =
            cluster.as_ref().and_then(|cluster| cluster.write_quorum).unwrap_or(0) as usize;
    }
    let needs = top.field("needs").zip(vars).and_then(|(field, vars)| needs::needs(&field, vars));
    let mut steps = None;
    if let Some((cluster, vars)) = cluster.as_ref().zip(vars) {
        let layout = Layout { cluster, groups: &groups, roster: &roster, vars, versions: &versions, file };
        let has_client_program = root.table("client").is_some_and(|client| {
            client.get("command").is_some()
                || client.get("protocol").is_some_and(|entry| super::client::is_library(&entry.node.val))
        });
        let is_installed = top.field("needs").is_none() && cluster.offer().has(checks::Capability::Folders);
        let trial = Trial { layout, root, is_installed, has_client_program };
        let places =
            |spec: &ClusterSpec| (0..roster.len()).filter(|at| spec.nodes.contains(&roster[*at])).collect();
        let declared = [section].into_iter().chain(&sections).zip(layout.specs().map(places));
        let one_by_one = own.iter().enumerate().map(|(place, section)| (section, vec![place]));
        for (section, places) in one_by_one.chain(declared.skip(usize::from(!own.is_empty()))) {
            trial.nodes(section, &places);
            group::check(section, &places, &layout);
        }
        trial.commands(top);
        steps = top.field("setup").and_then(|field| setup::setup(&field, &layout, trial.is_installed));
        let needs_networks = !groups.is_empty() || layout.of_nodes().any(|spec| !spec.fixed_ports.is_empty());
        if let Some(field) = section.field("host-network").filter(|_| cluster.host_network && needs_networks)
        {
            field.fail(
                "cannot be combined with groups, or with ports that are numbers",
                "expected a network for each node",
            );
        }
        if let Some(field) = section
            .field("leader")
            .filter(|_| cluster.leader.as_ref().is_some_and(|id| roster.members.spare.contains(id)))
        {
            field.fail("is a spare", "expected a member");
        }
    }
    Nodes { cluster, groups, roster: Some(roster), versions, needs, setup: steps.unwrap_or_default() }
}

/// Reports groups and members where the clients' protocol knows only a fixed list of equal nodes.
pub(crate) fn refuse_protocol(
    top: &Section<'_>,
    (roster, faults): (&Roster, &[ScheduledFault]),
    protocol: &Protocol,
) {
    if ![maelstrom::NAME, JSON_LINES].contains(&protocol.name()) && protocol.transport() != Transport::Stdio {
        return;
    }
    let changes =
        faults.iter().any(|fault| Maintenance::of(fault.f).is_some_and(Maintenance::changes_members));
    let keys =
        [("group", !roster.groups.is_empty()), ("members", true), ("fault", changes), ("chaos", changes)];
    if let Some(field) = keys.into_iter().filter(|(_, is_used)| *is_used).find_map(|(key, _)| top.field(key))
    {
        field.fail(
            "needs nodes that clients reach at a port",
            "expected a fixed list of equal nodes with this protocol",
        );
    }
}
