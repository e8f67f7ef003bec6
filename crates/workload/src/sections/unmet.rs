//! Refuses the parts of a workload that need more than it [offers](checks::offer), and says how to run it without them.

use crate::fault::kinds;
use crate::fault::when::When;
use crate::{ClusterSpec, Command, Workload, backend};
use checks::Capability::{self, Folders, Messages, OwnCluster, Processes, Sandbox};
use checks::{CheckMode, Measures};
use clients::client::{Protocol, Transport};
use config::{Field, Problem, Section, Table, Val};
use loads::{OpSpec, Replica, Shape};

/// Tables and keys by their paths, with what each needs.
pub const OF_KEYS: [(&str, Capability); 7] = [
    ("director", OwnCluster),
    ("job", Sandbox),
    ("group", Processes),
    ("members", Processes),
    ("cluster.forbid-in-log", Processes),
    ("setup", OwnCluster),
    ("cluster.dir", Folders),
];

type IsUsed = fn(&ClusterSpec) -> bool;

/// The same for the keys that a group or a single node may have too.
pub const OF_NODES: [(&str, Capability, IsUsed); 7] = [
    ("forbid-in-log.file", Folders, ClusterSpec::searches_files),
    ("cwd", Folders, |spec| spec.cwd.is_some()),
    ("image", Sandbox, |spec| spec.container.is_some()),
    ("names", Sandbox, |spec| !spec.names.is_empty()),
    ("find-port", Sandbox, |spec| spec.asked_ports.is_some()),
    ("tcp", Sandbox, |spec| spec.has_packets),
    ("limits", Sandbox, |spec| !spec.limits.is_empty()),
];

/// The refusal of a whole command. It comes before all else, as no change of the workload helps.
pub(crate) fn of_command(root: &Table, command: &Command) -> Option<Problem> {
    let cluster = root.table("cluster")?;
    let offer = backend::offer(|key| cluster.get(key).is_some());
    let key = offer.obstacle(command.needs)?.key.rsplit('.').next()?;
    let title = format!("`harness {}` {}", command.name, offer.refusal(command.needs)?);
    Some(Problem::at(cluster.get(key)?.node.at.clone(), title, format!("expected no `{key}`")))
}

/// A part of a workload, and the path that removes it.
struct Part<'a> {
    field: Field<'a>,
    needs: Vec<Capability>,
    expected: &'static str,
    unset: String,
}

impl<'a> Part<'a> {
    fn new(field: Field<'a>, needs: &[Capability], expected: &'static str) -> Self {
        Self { unset: field.path.clone(), field, needs: needs.to_vec(), expected }
    }
}

const WITHOUT: &str = "`harness manual compatibility` shows what works with what";

pub(crate) fn check(top: &Section<'_>, workload: &Workload, protocol: &Protocol) {
    let offer = workload.offer();
    if offer == checks::Offer::default() {
        return;
    }
    let mut parts = faults(top, workload);
    let has_faults = !parts.is_empty();
    parts.extend(checks(top, workload, protocol));
    let is_empty = |field: &Field<'_>| matches!(&field.node.val, Val::List(items) if items.is_empty());
    for (path, need) in OF_KEYS {
        parts.extend(
            find(top, path).filter(|it| !is_empty(it)).map(|field| Part::new(field, &[need], WITHOUT)),
        );
    }
    if workload.requests.iter().any(|scheduled| !scheduled.request.op.has_key) {
        parts.extend(
            top.field("request")
                .map(|field| Part::new(field, &[OwnCluster], "it has an operation without a `key`")),
        );
    }
    parts.retain(|part| offer.obstacle(&part.needs).is_some());
    // The last first, as each removal renumbers the faults after it.
    let mut flags: Vec<String> = parts.iter().rev().map(|it| format!("--unset {}", it.unset)).collect();
    flags.dedup();
    for (place, Part { field, needs, expected, .. }) in parts.iter().enumerate() {
        // A --set comes after every --unset.
        let is_set = parts.iter().any(|part| part.field.node.at.flag.is_some());
        let of_flags = if is_set { ", and take it out of --set" } else { "" };
        let help = (place + 1 == parts.len())
            .then(|| format!("to run without all that, add {}{of_flags}", flags.join(" ")));
        field.fail_help(offer.refusal(needs).unwrap_or_default(), *expected, help);
    }

    // What has no single place in the file is told at the key that is in its way.
    let used = OF_NODES.iter().filter(|(.., is_used)| workload.layout().of_nodes().any(is_used));
    let mut others: Vec<_> = used.map(|(key, need, _)| (format!("`{key}`"), vec![*need])).collect();
    others.extend(clients(workload, protocol).map(|(what, need)| (what, vec![need])));
    let mut faults =
        workload.faults.iter().map(|it| (format!("\"{}\"", it.label), it.needs(&workload.roster)));
    others.extend(faults.find(|(_, needs)| !has_faults && offer.obstacle(needs).is_some()));
    for (what, needs) in others {
        let field = offer.obstacle(&needs).and_then(|setting| find(top, setting.key));
        if let Some((field, why)) = field.zip(offer.refusal(&needs)) {
            field.fail(format!("is given, and {what} {why}"), WITHOUT);
        }
    }
}

fn find<'a>(top: &Section<'a>, path: &str) -> Option<Field<'a>> {
    let mut keys = path.split('.');
    let first = top.field(keys.next()?);
    keys.try_fold(first?, |field, key| field.get(key))
}

/// Only those that are refused.
fn faults<'a>(top: &Section<'a>, workload: &Workload) -> Vec<Part<'a>> {
    const OWN: &str = "a command of your own can do it: run = { command = \"…\", undo = \"…\" }";
    let (offer, mut parts) = (workload.offer(), Vec::new());
    let is_refused = |part: &Part<'_>| offer.obstacle(&part.needs).is_some();
    let tables = top.field("fault").and_then(|field| field.items("tables")).unwrap_or_default();
    for (place, table) in tables.iter().enumerate() {
        let entries = table.entries("a table").unwrap_or_default();
        let is_optional =
            entries.iter().any(|(entry, field)| entry.key == "optional" && field.truth() == Some(true));
        let mut own = entries.into_iter().filter_map(|(entry, field)| {
            let is_carried =
                matches!(&field.node.val, Val::Text(word) if When::from_word(word) == Some(When::Carried));
            if entry.key == "when" && is_carried && !is_optional {
                return Some(Part::new(field, &[Messages], "expected another trigger"));
            }
            Some(match kinds::find(&entry.key)?.needs {
                // Such commands compact or move all data, and the user has not chosen them.
                [] if workload.is_built_in && field.node.at.flag.is_none() => {
                    Part::new(field, &[OwnCluster], "this is a built-in command")
                }
                needs => Part::new(field, needs, OWN),
            })
        });
        parts.extend(own.find(is_refused).map(|part| Part { unset: format!("fault.{place}"), ..part }));
    }
    if parts.len() == tables.len() {
        parts.iter_mut().for_each(|it| it.unset = "fault".to_owned());
    }
    let drawn = find(top, "chaos.faults").and_then(|field| field.items("kinds")).unwrap_or_default();
    let mut drawn = drawn.into_iter().filter_map(|field| {
        let needs = kinds::find(field.text()?)?.needs;
        Some(Part { unset: "chaos".to_owned(), ..Part::new(field, needs, "\"run\" draws from [commands]") })
    });
    parts.extend(drawn.find(is_refused));
    let directed = find(top, "director.faults").and_then(|field| field.items("kinds")).unwrap_or_default();
    let mut directed = directed.into_iter().filter_map(|field| {
        let needs = kinds::find(field.text()?)?.needs;
        Some(Part { unset: "director".to_owned(), ..Part::new(field, needs, WITHOUT) })
    });
    parts.extend(directed.find(is_refused));
    parts
}

fn checks<'a>(top: &Section<'a>, workload: &Workload, protocol: &Protocol) -> Vec<Part<'a>> {
    let shows_own_copy = workload.load.kind.replica != Replica::Values || protocol.declares_own_copy();
    let (offer, mut parts) = (workload.offer(), Vec::new());
    for (entry, field) in top.field("checks").and_then(|field| field.entries("a table")).unwrap_or_default() {
        let Some(check) = checks::find_beside(&workload.checkers, &entry.key) else { continue };
        let needs = check.capabilities(workload.cluster.write_quorum);
        // It says `unknown`, which its mode allows, and judges again with another backend.
        let may_be_unknown = !check.is_of_every_run
            && workload.checks.contains(&(entry.key.clone(), CheckMode::Optional))
            && workload.cluster.offer().obstacle(&needs).is_some();
        if offer.obstacle(&needs).is_some() && !may_be_unknown {
            parts.push(Part::new(field, &needs, WITHOUT));
        } else if check.measures == Measures::Agreement && !shows_own_copy {
            // Only the traffic between nodes shows whether one answers a plain read by itself.
            parts.push(Part::new(
                field,
                &[Capability::Links],
                "or `[snapshot]` or `[eventual-read]` in the protocol",
            ));
        }
    }
    parts
}

impl Workload {
    /// Whether its keys get a prefix although the cluster is its own: jobs and other containers may write too, as demos do.
    pub fn keeps_keys_apart(&self, protocol: &Protocol) -> bool {
        let has_strangers =
            !self.jobs.is_empty() || self.groups.iter().any(|group| group.spec.container.is_some());
        // A step of the setup may name keys.
        has_strangers
            && self.setup.is_empty()
            && !self.director.as_ref().is_some_and(|director| director.has_operations)
            && self.requests.iter().all(|scheduled| scheduled.request.op.has_key)
            && clients(self, protocol).is_none()
    }
}

/// What the clients need to reach the nodes, and where they cannot keep to keys of their own.
fn clients(Workload { client, load, .. }: &Workload, protocol: &Protocol) -> Option<(String, Capability)> {
    let what = "a client that writes to the nodes' standard input";
    if client.maelstrom.is_some() {
        return Some(("Maelstrom's protocol".to_owned(), Messages));
    }
    if client.is_library() || protocol.transport() == Transport::Stdio {
        return Some((what.to_owned(), Processes));
    }
    // An echo leaves nothing behind.
    let is_apart = |op: &OpSpec| {
        op.has_key
            || matches!(op.input, Shape::Steps | Shape::Offsets | Shape::Keys)
            || *load.kind == loads::ECHO
    };
    let keyless = load.kind.ops.iter().find(|op| !is_apart(op)).map(|op| format!("`{}` has no key", op.name));
    let omitted = || {
        protocol
            .omits_key(load.subscribers > 0)
            .map(|f| format!("`[{f}]` of the protocol {} does not send the key", protocol.name()))
    };
    keyless.or_else(omitted).map(|what| (format!("{what}, which"), OwnCluster))
}
