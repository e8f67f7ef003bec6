//! `[cluster]`: the nodes and how they are started.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::time::Duration;

use serde_json::{Value as Json, json};

use super::forbidden::{self, LogRule};
use super::image::{self, ImageKeys};
use super::provision::{self, NodeFile, env};
use super::{at, each_node, hosts, is_plain_name, plain_name};
use crate::container::Container;
use crate::fault::target;
use crate::fault::world::STOP_GRACE;
use crate::template;
use cluster::sandbox::Limits;
use config::types::{Type, by_hand, duration, number, one_of, size, text, texts, truth, whole};
use config::units::{MS, SECOND, show_duration};
use config::{Field, Keys, Section, Val, keys, list};
use histories::history::{Durability, Tie};
use network::machine::Wiring;
use tracer::FileSystem;

/// The most nodes of a cluster: each ordered pair has a proxy.
pub(crate) const MAX_NODES: usize = 64;
/// The most of `stop-within`. The heal waits a minute for nodes to end.
pub(crate) const LONGEST_STOP: Duration = Duration::from_secs(50);

keys! {
    /// `[cluster]`, or the same keys of a group, a job or one node.
    #[derive(Clone, Debug)]
    pub struct ClusterSpec in "[cluster]" {
        /// the ids of the nodes
        "nodes" = plain_name()
            .with(json!({ "not": { "enum": target::WORDS } }))
            .list("node ids")
            .with(json!({ "minItems": 1, "maxItems": MAX_NODES, "uniqueItems": true }))
            .required(EXAMPLE_OF_NODES);
        /// the command that starts a node: a template, split into words as in a shell. With an image it follows `entrypoint`,
        /// and may be left out
        "command" = text();
        /// if given, the commands of `[[setup]]`, faults and `[members]` run beside an image, with this machine's programs and
        /// with these variables: templates
        "commands-outside" outside: Option<BTreeMap<String, String>> = env();
        /// with `networks`: names of what was left out. If a node looks one up, a violation is `unknown`
        "absent" absent: Vec<String> = texts().or_empty();
        /// what the nodes lack, in words that follow "the reason may be that". With any, a violation is `unknown`
        "doubts" doubts: Vec<String> = texts().or_empty();
        /// a node's host name, and further names by which the others find it besides its id
        "names" names: Vec<String> = plain_name().list("host names").or_empty();
        /// a table for each node that differs, by its id, with its own `command`, `env`, `ports`, `find-port`, `after`, `ready`,
        /// `names`, `restart`, `stop-within` or keys of an image
        "only" = by_hand(|| each_node::schema(ClusterSpec::keys()));
        /// the `host:port` of each node of a cluster that already runs, by its id: these replace `nodes`, and none is started
        "at" at: Vec<(String, u16)> = at::addresses().or_empty();
        /// environment variables of a node: templates
        "env" env: BTreeMap<String, String> = env().or_empty();
        /// the first node's port, with the next ones for the other nodes, or a list with the port of each node
        /// (default 0: the harness chooses)
        "port" = by_hand(provision::port_schema);
        /// further ports by name: an offset from the node's first port, or `{ number = 2380 }`, which needs a network for each node
        "ports" = by_hand(provision::ports_schema);
        /// if given, `port` is only a guess: clients use the port that answers their protocol, and these are asked first. A node
        /// without clients is ready when it listens on any. It needs a network for each node
        "find-port" asked_ports: Option<Vec<u16>> = provision::port().list("ports");
        /// how TCP goes between nodes. As `packets`, it is hit by `drop`, `duplicate`, `reorder` and `corrupt`; that needs a
        /// network for each node
        "tcp" has_packets: bool = one_of(&["proxied", "packets"]).map(|word| word == "packets").or("proxied");
        /// when a node that ends by itself is started again before the heal
        "restart" restart: Restart = one_of(&Restart::ALL).or(Restart::No);
        /// how long a node may take to end at a stop, before it is killed
        "stop-within" stop_within: Duration = duration(MS..=LONGEST_STOP).or(show_duration(STOP_GRACE));
        /// the groups, nodes and jobs that must be ready before these are first started
        "after" after: Vec<String> = text().list("groups").or_empty();
        /// a command that succeeds once a node is ready: a template (default: the node answers its clients' protocol or,
        /// without clients, its port is open)
        "ready" ready: Option<String> = text();
        /// a folder that is copied to each node's directory, relative to the workload file
        "copy" copy: Option<PathBuf> = text().and_then(provision::folder);
        /// files created in each node's directory before it starts: templates
        "files" files: Vec<NodeFile> = provision::files().or_empty();
        /// the folder in which the nodes' own directories are created (default: `nodes/` in the run's folder)
        "dir" dir: Option<PathBuf> = folder_name().map(PathBuf::from);
        /// whether the nodes' own directories are kept after every run, or only after one whose exit code is not 0. Logs, and
        /// directories that existed before the run, are always kept
        "keep-data" discards_data: bool = one_of(&["always", "on-failure"]).map(|word| word != "always").or("always");
        /// one working directory for all nodes, relative to the workload file, for a program that must start in its project's
        /// folder. `copy` and `files` still go to the node's own directory, `{{ dir }}` (default: the node's own directory)
        "cwd" cwd: Option<PathBuf> = folder_name().and_then(provision::folder);
        /// what survives a crash. `disk`: every acknowledged write, whichever nodes are killed or lose their power; `replicated`: a
        /// write that a node had which stayed up; `memory`: what only killed nodes had may be gone. Permitted losses are counted
        /// and shown
        "durability" durability: Durability = one_of(&Durability::ALL).or(Durability::Disk);
        /// whether the beginning of each message between nodes is kept for the report. Messages with a written value are in
        /// sent.jsonl either way
        "excerpts" keeps_excerpts: bool = truth().or(true);
        /// whether a crash may take the latest acknowledged writes, as long as all before some moment are kept. Only
        /// `harness crash` on a single node judges that; elsewhere a violation is then `unknown`
        "may-lose-tail" may_lose_tail: bool = truth().or(false);
        /// whether all that the nodes have written before the load counts as synced; if not, a power loss can take it
        "sync-setup" syncs_setup: bool = truth().or(false);
        /// what a power loss and a failed sync may do to files. `ext4`: names change in one order, and most syncs save them;
        /// `posix`: a name needs a sync of its folder, `O_DIRECT` is no sync, and a failed sync may drop its data for good
        "file-system" file_system: FileSystem =
            one_of(&FileSystem::NAMES).and_then(|name, _| FileSystem::from_name(name)).or("ext4");
        /// which of two writes with equal timestamps must win: that of the node with the higher or the lower name. Names that
        /// are numbers may be compared as numbers or as text (default: any rule, if all nodes agree)
        "tie" tie: Option<Tie> = one_of(&Tie::ALL);
        /// how long a node may take to become ready
        "ready-within" ready_within: Duration = wait().or("10s");
        /// W: how many replicas have stored an acknowledged write; may be a template
        "write-quorum" = by_hand(quorum_schema);
        /// R: how many replicas a strong read consults; may be a template
        "read-quorum" = by_hand(quorum_schema);
        /// how long a connected majority may take to elect a leader (default: no promise)
        "elect-within" elect_within: Option<Duration> = wait();
        /// the leader of a system that does not report roles: writes go to it unless `load.route` is set
        "leader" leader: Option<String> = text();
        /// whether the others must deliver a message too if a node delivers it and crashes
        "uniform" uniform: bool = truth().or(false);
        /// whether a restarted node must issue timestamps above those that all others had seen from it, even if it has lost all
        /// other state
        "keeps-clock" keeps_clock: bool = truth().or(false);
        /// whether a broadcast group may remove an unreachable node and continue without it
        "views" views: bool = truth().or(false);
        /// whether nodes of a chat print the messages that they send themselves
        "own-messages" own_messages: bool = truth().or(true);
        /// whether nodes use the network of this machine instead of one each
        "host-network" host_network: bool = truth().or(false);
        /// the machine of each node, as `ssh` takes it: `{ A = "user@host" }` (default: all run on this one)
        "hosts" hosts: BTreeMap<String, String> = hosts::hosts().or_empty();
        /// with `hosts`: the IPv4 address at which the peers of a node reach it (default: it is found out)
        "addresses" addresses: BTreeMap<String, Ipv4Addr> = hosts::addresses().or_empty();
        /// whether all nodes have the same port instead of successive ones; it needs a network for each node
        "same-port" same_port: bool = truth().or(false);
        /// folders that all nodes can write to, relative to the workload file; other changes are visible only to the node. In root's sandbox they
        /// must be writable for all users
        "shared" shared: Vec<PathBuf> =
            text().and_then(|name, field| provision::folder(name, field)?.canonicalize().ok()).list("folders").or_empty();
        /// regular expressions, such as "^panic:"; a line of a node's output that matches one is a violation of `forbidden-lines`.
        /// A table in place of one has `pattern`, and may have `except`, `file` and `optional`
        "forbid-in-log" forbid_in_log: Vec<LogRule> = forbidden::rule().list("regular expressions").or_empty();
        /// what a node may use; one that exceeds `memory`, `processes`, `file` or `disk` is killed. For `memory` that is a
        /// violation; with the others the run ends with exit code 4
        "limits" = limits();
        ..ImageKeys;
    }
    derived {
        /// Ids: at least one, unique.
        nodes: Vec<String>,
        /// A template; empty with `at`.
        command: String,
        /// The first node's port. `None`: free ports are chosen.
        port: Option<u16>,
        /// The port of each node, if `port` is a list.
        own_ports: Vec<u16>,
        /// Names of further ports and their offsets from the node's first port.
        ports: Vec<(String, u16)>,
        /// Names of further ports that have the same number at every node.
        fixed_ports: Vec<(String, u16)>,
        write_quorum: Option<u64>,
        read_quorum: Option<u64>,
        /// `limits.log`, in bytes.
        log_limit: u64,
        /// The other `limits`.
        limits: Limits,
        /// `image` or `build`, and the keys that go with them.
        container: Option<Container>,
        /// By the name of each version that has an image of its own: that, and `command` with it.
        upgraded: BTreeMap<String, (Container, String)>,
        /// `networks` and `published`
        wiring: Wiring,
        /// If it has `only`: the same for each of its nodes, with what that node has of its own.
        each: Vec<ClusterSpec>,
    }
}

impl ClusterSpec {
    /// Whether `forbid-in-log` names files.
    pub fn searches_files(&self) -> bool {
        self.forbid_in_log.iter().any(|rule| rule.file.is_some())
    }

    /// The flag that gives nodes and setup steps longer than `ready_within`: `--set cluster.ready-within=60s`.
    pub fn longer_ready_within(&self) -> String {
        format!("--set cluster.ready-within={}s", 2 * self.ready_within.as_secs().max(30))
    }

    /// Its image and its `command` as the version of this name.
    pub fn as_version(&self, version: &str) -> (Option<&Container>, &str) {
        match self.upgraded.get(version) {
            Some((container, command)) => (Some(container), command),
            None => (self.container.as_ref(), &self.command),
        }
    }

    /// The further ports of a node whose first one is `first`, with their names.
    pub fn further_ports(&self, first: u16) -> impl Iterator<Item = (String, u16)> {
        let relative =
            self.ports.iter().map(move |(name, offset)| (name.clone(), first.saturating_add(*offset)));
        relative.chain(self.fixed_ports.iter().cloned())
    }

    /// The port of the node in this place, if that of the first one is `first`.
    pub fn port_of(&self, place: usize, first: u16) -> u16 {
        match self.own_ports.get(place) {
            Some(own) => *own,
            None if self.same_port => first,
            None => first.saturating_add(u16::try_from(place).unwrap_or(u16::MAX)),
        }
    }
}

/// `restart`: when a process that has ended by itself is started again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Restart {
    No,
    OnFailure,
    Always,
}

histories::named!(Restart { No = "no", OnFailure = "on-failure", Always = "always" });

impl Restart {
    /// `code`: its exit code, unless a signal has ended it.
    pub fn applies(self, code: Option<i32>) -> bool {
        self == Self::Always || self == Self::OnFailure && code != Some(0)
    }
}

keys! {
    pub(crate) struct LimitKeys in "cluster.limits" {
        /// how much of each node's log is kept
        "log" log: u64 = size("512MiB").or("16MiB");
        /// memory of all processes of a node, "512MiB"
        "memory" memory: Option<u64> = size("512MiB");
        /// number of CPUs, may be a fraction; enforced only as root, by control groups
        "cpu" cpu: Option<f64> = number(0.01..=1024.0);
        /// number of processes and threads
        "processes" processes: Option<u64> = whole(1..=1_000_000_u64);
        /// size of each file that a node writes, "100MiB"
        "file" file: Option<u64> = size("512MiB");
        /// size of a node's directory, "200MiB"
        "disk" disk: Option<u64> = size("512MiB");
    }
}

const EXAMPLE_OF_NODES: &str = "nodes = [\"A\", \"B\", \"C\"]";

fn limits() -> Type<LimitKeys> {
    LimitKeys::table().or("{}")
}

fn wait() -> Type<Duration> {
    duration(100 * MS..=600 * SECOND)
}

fn folder_name() -> Type<String> {
    text().and_then(
        |name, field| {
            if name.is_empty() { field.refuse("is empty", "expected a folder") } else { Some(name) }
        },
    )
}

/// Reads `nodes`. Separate because faults can be validated even if the rest of `[cluster]` is invalid.
pub(crate) fn nodes(section: &Section<'_>) -> Option<Vec<String>> {
    let field = section.required("nodes", EXAMPLE_OF_NODES)?;
    let items = field.items("node ids")?;
    if items.is_empty() || items.len() > MAX_NODES {
        return field
            .refuse(format!("has {} nodes", items.len()), format!("expected 1 to {MAX_NODES} node ids"));
    }
    let mut seen = Vec::new();
    field.each("node ids", |item| match item.text()? {
        id if !is_plain_name(id) => item.refuse(format!("is {id:?}"), "expected letters, digits, -, _ and ."),
        id if target::WORDS.contains(&id) => {
            item.refuse(format!("is {id:?}, a word that faults use for their targets"), "expected another id")
        }
        id if seen.contains(&id) => item.refuse(format!("names node {id:?} a second time"), "each node once"),
        id => {
            seen.push(id);
            Some(id.to_owned())
        }
    })
}

fn quorum_schema() -> Json {
    json!({ "anyOf": [
        { "type": "integer", "minimum": 1, "maximum": MAX_NODES },
        { "type": "string", "minLength": 1 }
    ] })
}

/// Reads a number of nodes or a template for one.
fn quorum(field: &Field<'_>, nodes: u64, vars: Option<&BTreeMap<String, String>>) -> Option<u64> {
    let Val::Text(text) = &field.node.val else { return field.whole(1..=nodes) };
    let values = vars?.iter().map(|(name, value)| (name.clone(), minijinja::Value::from(value.clone())));
    let rendered = template::render(text, &values.collect()).map_err(|error| error.report(field)).ok()?;
    let count = rendered.trim().parse().ok().filter(|count| (1..=nodes).contains(count));
    if count.is_none() {
        field.fail(format!("becomes {rendered:?}"), format!("expected a whole number from 1 to {nodes}"));
    }
    count
}

/// Reads the rest of `[cluster]`. Most wrong keys get their defaults, so that the templates can be validated too.
pub(crate) fn cluster(
    section: &Section<'_>,
    nodes: Option<Vec<String>>,
    vars: Option<&BTreeMap<String, String>>,
) -> Option<ClusterSpec> {
    let mut spec = ClusterSpec::read_leniently(section)?;
    let is_external = section.field("at").is_some();
    // Its nodes are then read one by one, and may get what is missing here from their own tables.
    let is_partial = section.field("only").is_some();
    let (container, of_image) = (!is_partial).then(|| image::container(section)).flatten().unzip();
    let lacks_image = !is_partial && container.is_none() && image::field(section).is_some();
    let command = match section.field("command") {
        None if is_external || is_partial || image::field(section).is_some() => {
            Some(of_image.unwrap_or_default())
        }
        _ => section
            .required("command", "command = \"{{ node }} --id {{ id }} --port {{ port }}\"")
            .and_then(|field| field.text().map(str::to_owned)),
    };
    if spec.host_network {
        const TITLE: &str = "cannot be combined with host-network";
        if spec.same_port {
            section.reject("same-port", TITLE, "expected at most one of them");
        }
        if spec.has_packets {
            section.reject("tcp", TITLE, "expected a network for each node");
        }
        section.reject("find-port", TITLE, "expected a network for each node");
    }
    let count = nodes.as_ref().map(Vec::len);
    read_ports(section, &mut spec, count);
    let quorum = |name| quorum(&section.field(name)?, count.unwrap_or(MAX_NODES) as u64, vars);
    (spec.write_quorum, spec.read_quorum) = (quorum("write-quorum"), quorum("read-quorum"));
    let ids = nodes.as_deref().unwrap_or_default();
    if let Some(id) = spec.leader.take_if(|id| !ids.contains(id)) {
        section.reject(
            "leader",
            format!("is {id:?}, which is not a node"),
            format!("expected {}", list(ids, "or")),
        );
    }
    let LimitKeys { log, memory, cpu, processes, file, disk } = limits().read(section, "limits")?;
    let wiring = image::wiring(section).unwrap_or_default();
    if lacks_image || is_external && spec.at.is_empty() {
        return None;
    }
    Some(ClusterSpec {
        nodes: nodes?,
        command: command?,
        host_network: spec.host_network || is_external,
        log_limit: log,
        limits: Limits { memory, cpu, processes, file, disk },
        container,
        wiring,
        ..spec
    })
}

/// Reads `port` and `ports` for `count` nodes, if that is known.
fn read_ports(section: &Section<'_>, spec: &mut ClusterSpec, count: Option<usize>) {
    let is_listed = section.field("port").is_some_and(|field| field.node.val.is_list());
    if is_listed && (spec.host_network || spec.same_port) {
        let other = if spec.same_port { "same-port" } else { "host-network" };
        section.reject(
            "port",
            format!("is a list, which cannot be combined with {other}"),
            "expected one port",
        );
    }
    let is_successive = !(spec.same_port || is_listed || section.field("at").is_some());
    let successive = count.filter(|_| is_successive).unwrap_or(1);
    (spec.ports, spec.fixed_ports) =
        section.field("ports").and_then(|field| provision::ports(&field, successive)).unwrap_or_default();
    let max_offset = spec.ports.iter().map(|(_, offset)| *offset).max().unwrap_or(0);
    let Some(field) = section.field("port") else { return };
    if is_listed {
        spec.own_ports = provision::own_ports(&field, count, u16::MAX - max_offset).unwrap_or_default();
        spec.port = spec.own_ports.first().copied();
    } else if let Some(port) = whole(0..=u16::MAX).decode(&field) {
        let last = usize::from(port) + usize::from(max_offset) + count.unwrap_or(1) - 1;
        if last > u16::MAX.into() {
            field.fail(format!("is {port}: the last node's port would be {last}"), "expected at most 65535");
        }
        spec.port = (port > 0).then_some(port);
    }
}
