//! All tables that say which nodes there are and how they are started, read together.

use std::collections::BTreeMap;
use std::path::Path;

use super::each_node::{self, NodeTable};
use super::templates::Trial;
use super::{cluster, group, image, job, maintenance, needs, setup};
use crate::fault::roster::FIRST_PORT;
use crate::fault::roster::Roster;
use crate::{ClusterSpec, Group, Job, Layout, Needs, SetupStep};
use clients::client::program::JSON_LINES;
use clients::client::{Protocol, Transport, maelstrom};
use config::{Field, Keys, Section, Table, Val};
use histories::history::Maintenance;

/// Each part is `None` or empty if a mistake was reported in it.
#[derive(Default)]
pub(crate) struct Nodes {
    pub cluster: Option<ClusterSpec>,
    pub groups: Vec<Group>,
    pub jobs: Vec<Job>,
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
    (vars, kept): (Option<&BTreeMap<String, String>>, &[String]),
    file: &Path,
) -> Nodes {
    let ids = cluster::nodes(section);
    let mistakes = top.sink().count();
    let mut cluster = cluster::cluster(section, ids.clone(), vars);
    // A mistake of the common keys would be told again for each node.
    let common = root.table("cluster").filter(|_| top.sink().count() == mistakes);
    let tables = node_tables(section, common.zip(ids.as_deref()));
    let own = open(tables.as_deref(), top);
    let each = tables.as_ref().and_then(|_| decode_each(&own, ids.as_deref()?, vars));
    cluster = cluster.zip(each).map(|(cluster, each)| ClusterSpec { each, ..cluster });
    let decoded = match top.field("group").zip(ids.as_ref()) {
        Some((field, ids)) => group::groups(&field, ids, vars),
        None => Some(Vec::new()),
    };
    let (Some(ids), Some(decoded)) = (ids, decoded) else { return Nodes::default() };
    let (mut groups, sections): (Vec<Group>, Vec<Section<'a>>) = decoded.into_iter().unzip();
    let of_group = |(group, section): (&Group, &Section<'_>)| {
        let items = top.field("group").and_then(|field| field.items("tables")).unwrap_or_default();
        let common = items.iter().find_map(|item| match &item.node.val {
            Val::Table(table) if table.get("name").is_some_and(|name| name.node.val.is_word(&group.name)) => {
                Some(table)
            }
            _ => None,
        });
        node_tables(section, common.map(|common| (common, &group.spec.nodes[..])))
    };
    let Some(of_groups) = groups.iter().zip(&sections).map(of_group).collect::<Option<Vec<_>>>() else {
        return Nodes::default();
    };
    let of_groups: Vec<_> = of_groups.iter().map(|tables| open(Some(tables), top)).collect();
    for (group, own) in groups.iter_mut().zip(&of_groups) {
        let Some(each) = decode_each(own, &group.spec.nodes, vars) else {
            return Nodes::default();
        };
        group.spec.each = each;
    }
    let mut roster = group::roster(&ids, &groups);
    let specs = cluster.iter().chain(groups.iter().map(|group| &group.spec));
    let further =
        specs.flat_map(|spec| spec.each.iter().chain([spec])).flat_map(|spec| spec.further_ports(0));
    roster.ports = histories::sorted(further.map(|(name, _)| name).chain([FIRST_PORT.to_owned()]));
    roster.has_packets = cluster.as_ref().is_some_and(|cluster| cluster.has_packets);
    let decoded = top.field("job").map_or(Some(Vec::new()), |field| job::jobs(&field, &roster, vars));
    let Some((jobs, of_jobs)) = decoded.map(|jobs| jobs.into_iter().unzip::<_, _, Vec<Job>, Vec<_>>()) else {
        return Nodes::default();
    };
    let versions = top
        .field("versions")
        .zip(vars)
        .map(|(field, vars)| maintenance::versions(&field, vars))
        .unwrap_or_default();
    for (version, field) in top
        .field("versions")
        .zip(vars)
        .map(|(field, vars)| maintenance::images(&field, vars))
        .unwrap_or_default()
    {
        let Some(cluster) = &mut cluster else { break };
        match cluster.each.is_empty() {
            true => upgrade(cluster, section, (&version, &field)),
            false => cluster
                .each
                .iter_mut()
                .zip(&own)
                .for_each(|(spec, own)| upgrade(spec, own, (&version, &field))),
        }
    }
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
        let layout = Layout {
            cluster,
            groups: &groups,
            jobs: &jobs,
            roster: &roster,
            vars,
            versions: &versions,
            kept,
            file,
        };
        let has_client_program = root.table("client").is_some_and(|client| {
            client.get("command").is_some()
                || client.get("protocol").is_some_and(|entry| entry.node.val.is_word(JSON_LINES))
        });
        let is_installed = top.field("needs").is_none() && cluster.offer().has(checks::Capability::Folders);
        let trial = Trial { layout, root, is_installed, has_client_program };
        let tables = [(section, &own)].into_iter().chain(sections.iter().zip(&of_groups));
        for ((section, own), spec) in tables.zip(layout.specs()) {
            let places: Vec<usize> =
                (0..roster.len()).filter(|at| spec.nodes.contains(&roster[*at])).collect();
            let together = own.is_empty().then_some((section, &places[..]));
            for (section, places) in own.iter().zip(places.chunks(1)).chain(together) {
                trial.nodes(section, places);
                group::check(section, places, &layout);
            }
        }
        for (job, section) in jobs.iter().zip(&of_jobs) {
            trial.job(section, job);
            group::check_order(section, &[&job.name], &layout);
        }
        if let Some(why) = conflict_of_networks(&layout) {
            section.fail(why, "expected `networks` that fit together", None);
        }
        trial.commands(top);
        let is_installed = trial.is_installed && cluster.outside.is_none();
        steps = top.field("setup").and_then(|field| setup::steps(&field, &layout, is_installed));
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
    Nodes { cluster, groups, jobs, roster: Some(roster), versions, needs, setup: steps.unwrap_or_default() }
}

/// The table of each node that `section` declares, if it has `only`. `common`: its table and its nodes, if they have no mistake.
fn node_tables(section: &Section<'_>, common: Option<(&Table, &[String])>) -> Option<Vec<NodeTable>> {
    let Some(field) = section.field("only") else { return Some(Vec::new()) };
    let (table, ids) = common?;
    let mut table = table.clone();
    table.entries.retain(|entry| ClusterSpec::keys().iter().any(|key| key.name == entry.key));
    each_node::tables(&field, (&table, ClusterSpec::keys()), ids)
}

fn open<'a>(tables: Option<&'a [NodeTable]>, top: &Section<'a>) -> Vec<Section<'a>> {
    let section = |NodeTable { path, at, table }: &'a NodeTable| {
        Section::open(path, table, at, ClusterSpec::keys(), top.sink())
    };
    tables.into_iter().flatten().map(section).collect()
}

fn decode_each(
    own: &[Section<'_>],
    ids: &[String],
    vars: Option<&BTreeMap<String, String>>,
) -> Option<Vec<ClusterSpec>> {
    own.iter().map(|own| cluster::cluster(own, Some(ids.to_vec()), vars)).collect()
}

/// Gives the nodes of `section` the image that `field` names for a version.
fn upgrade(spec: &mut ClusterSpec, section: &Section<'_>, (version, field): (&str, &Field<'_>)) {
    let Some(first) = &spec.container else {
        return field.fail(
            "is for nodes in an image",
            "expected `image` or `build` in [cluster], or a variable of that name in [vars]",
        );
    };
    let Some((new, command)) = image::of_image(section, field) else { return };
    if (new.user.uid, new.user.gid, &new.workdir, new.image.owner)
        != (first.user.uid, first.user.gid, &first.workdir, first.image.owner)
    {
        return field.fail(
            "has another user or working directory than the first image",
            "expected the same; `user` and `workdir` in [cluster] set them",
        );
    }
    let command = if section.field("command").is_some() { spec.command.clone() } else { command };
    spec.upgraded.insert(version.to_owned(), (new, command));
}

/// Reports groups and members where the clients' protocol knows only a fixed list of equal nodes.
pub(crate) fn refuse_protocol(
    top: &Section<'_>,
    roster: &Roster,
    mut faults: impl Iterator<Item = &'static str>,
    protocol: &Protocol,
) {
    if !is_on_pipes(protocol) {
        return;
    }
    let changes = faults.any(|kind| Maintenance::of(kind).is_some_and(Maintenance::changes_members));
    let keys = [
        ("group", !roster.groups.is_empty()),
        ("members", true),
        ("fault", changes),
        ("chaos", changes),
        ("director", changes),
    ];
    if let Some(field) = keys.into_iter().filter(|(_, is_used)| *is_used).find_map(|(key, _)| top.field(key))
    {
        field.fail(
            "needs nodes that clients reach at a port",
            "expected a fixed list of equal nodes with this protocol",
        );
    }
}

/// Whether nodes are asked through their standard input.
pub(crate) fn is_on_pipes(protocol: &Protocol) -> bool {
    [maelstrom::NAME, JSON_LINES].contains(&protocol.name()) || protocol.transport() == Transport::Stdio
}

/// Why the networks of all nodes and jobs do not fit together, if so.
fn conflict_of_networks(layout: &Layout<'_>) -> Option<String> {
    let nodes = layout.roster.iter().zip(layout.of_nodes());
    let all: Vec<_> = nodes
        .chain(layout.jobs.iter().map(|job| (&job.name, &job.spec)))
        .map(|(id, spec)| (id, &spec.wiring))
        .collect();
    let (with, _) = all.iter().find(|(_, wiring)| !wiring.attachments.is_empty())?;
    if let Some((without, _)) = all.iter().find(|(_, wiring)| wiring.attachments.is_empty()) {
        return Some(format!("{with} has `networks`, and {without} has none"));
    }
    let attached: Vec<_> =
        all.iter().flat_map(|(id, wiring)| wiring.attachments.iter().map(move |it| (id, it))).collect();
    for (at, (id, own)) in attached.iter().enumerate() {
        for (other, its) in
            attached[..at].iter().filter(|(_, its)| own.contains(its.address) || its.contains(own.address))
        {
            if own.address == its.address {
                return Some(format!("{other} and {id} have the address {}", own.address));
            }
            if (own.bits, own.gateway) != (its.bits, its.gateway) || id == other {
                return Some(format!(
                    "the networks of {} at {other} and of {} at {id} overlap",
                    its.address, own.address
                ));
            }
        }
    }
    let published: Vec<_> =
        all.iter().flat_map(|(id, wiring)| wiring.published.iter().map(move |it| (id, it.port))).collect();
    published.iter().enumerate().find_map(|(at, (id, port))| {
        let (other, _) = published[..at].iter().find(|(_, earlier)| earlier == port)?;
        Some(format!("{other} and {id} publish the port {port}"))
    })
}
