//! `[cluster]`: the nodes and how they are started.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::json;

use super::{
    each_node, image, is_plain_name, names_schema, networks, plain_name_schema, provision, size_schema,
    text_schema, truth_schema, volumes,
};
use crate::fault::kinds::duration_schema;
use crate::fault::target;
use crate::fault::world::STOP_GRACE;
use crate::{ClusterSpec, Restart, template};
use cluster::sandbox::Limits;
use config::units::size;
use config::{Field, Key, Section, Val, key, list, table_schema};
use histories::history::{Durability, Tie};
use tracer::FileSystem;

/// The most nodes of a cluster: each ordered pair has a proxy.
pub(crate) const MAX_NODES: usize = 64;
/// The most of `stop-within`. The heal waits a minute for nodes to end.
pub(crate) const LONGEST_STOP: Duration = Duration::from_secs(50);
/// The values of `restart`, of `tcp` and of `keep-data`.
const RESTART: [&str; 3] = ["no", "on-failure", "always"];
const TCP: [&str; 2] = ["proxied", "packets"];
const KEEP_DATA: [&str; 2] = ["always", "on-failure"];

pub(crate) const KEYS: &[Key] = &[
    key("nodes", "the ids of the nodes", || {
        let mut item = plain_name_schema();
        item["not"] = json!({ "enum": target::WORDS });
        json!({ "type": "array", "minItems": 1, "maxItems": MAX_NODES, "uniqueItems": true, "items": item })
    }),
    key("command", "the command that starts a node: a template, split into words as in a shell. With an image it follows \
         `entrypoint`, and may be left out", text_schema),
    key(
        "image",
        "an image in which the nodes run: its name for podman or Docker, or the path of a file that `save` has written",
        text_schema,
    ),
    key(
        "build",
        "a folder with a Dockerfile, relative to the workload file, in whose image the nodes run; or a table with \
         `context`, `dockerfile`, `args` and `target`",
        image::build_schema,
    ),
    key("entrypoint", "the words before those of `command` (default: the image's)", names_schema),
    key("user", "the name or the number of the image's user as whom the nodes run (default: the image's)", text_schema),
    key("workdir", "the folder of the image in which the nodes start (default: the image's)", text_schema),
    key(
        "volumes",
        "what is added to the image: `/PLACE` is a folder, `./PATH:/PLACE` a copy for each node, and `NAME:/PLACE` one folder \
         for all nodes that name it; or a table",
        volumes::schema,
    ),
    key("read-only", "whether the nodes can write only to their volumes (default false)", truth_schema),
    key("unset-env", "variables of the image that the nodes do not get", names_schema),
    key(
        "networks",
        "the networks of a node in an image, which is then connected as a container is: it reaches those who share one with \
         it, by address or name, and nobody reaches its loopback",
        networks::schema,
    ),
    key("published", "with `networks`: `PORT:TARGET` makes a TCP port one of the gateway, and of a client program's loopback", names_schema),
    key("extra-hosts", "further lines for /etc/hosts in the image", names_schema),
    key("stop-signal", "what the main process in the image gets at a stop (default: the image's, or SIGTERM to all processes)", text_schema),
    key("post-start", "commands in the image that succeed after each start, before the node is ready", image::hooks_schema),
    key("pre-stop", "commands in the image that run before each `stop-signal`", image::hooks_schema),
    key(
        "commands-outside",
        "if given, the commands of `[[setup]]`, faults and `[members]` run beside an image, with this machine's programs and \
         with these variables: templates",
        env_schema,
    ),
    key("absent", "with `networks`: names of what was left out. If a node looks one up, a violation is `unknown`", names_schema),
    key("doubts", "what the nodes lack, in words that follow \"the reason may be that\". With any, a violation is `unknown`", names_schema),
    key("names", "a node's host name, and further names by which the others find it besides its id", names_schema),
    key(
        "only",
        "a table for each node that differs, by its id, with its own `command`, `env`, `ports`, `find-port`, `after`, `ready`, `names`, \
         `restart`, `stop-within` or keys of an image",
        || each_node::schema(KEYS),
    ),
    key(
        "at",
        "the `host:port` of each node of a cluster that already runs, by its id: these replace `nodes`, and none is started",
        super::at::schema,
    ),
    key(
        "env",
        "environment variables of a node: templates",
        env_schema,
    ),
    key(
        "port",
        "the first node's port, with the next ones for the other nodes, or a list with the port of each node \
         (default 0: the harness chooses)",
        provision::port_schema,
    ),
    key(
        "ports",
        "further ports by name: an offset from the node's first port, or `{ number = 2380 }`, which needs a network for each node",
        provision::ports_schema,
    ),
    key(
        "find-port",
        "if given, `port` is only a guess: clients use the port that answers their protocol, and these are asked first. A node \
         without clients is ready when it listens on any. It needs a network for each node",
        || json!({ "type": "array", "items": { "type": "integer", "minimum": 1, "maximum": 65535 } }),
    ),
    key(
        "tcp",
        "how TCP goes between nodes. As `packets`, it is hit by `drop`, `duplicate`, `reorder` and `corrupt`; that needs a \
         network for each node (default: `proxied`)",
        || json!({ "enum": TCP }),
    ),
    key("restart", "when a node that ends by itself is started again before the heal (default: `no`)", || json!({ "enum": RESTART })),
    key("stop-within", "how long a node may take to end at a stop, before it is killed (default: 2s)", duration_schema),
    key(
        "after",
        "the groups, nodes and jobs that must be ready before these are first started",
        names_schema,
    ),
    key(
        "ready",
        "a command that succeeds once a node is ready: a template (default: the node answers its clients' protocol or, \
         without clients, its port is open)",
        text_schema,
    ),
    key(
        "copy",
        "a folder that is copied to each node's directory, relative to the workload file",
        text_schema,
    ),
    key(
        "files",
        "files created in each node's directory before it starts: templates",
        provision::files_schema,
    ),
    key(
        "dir",
        "the folder in which the nodes' own directories are created (default: `nodes/` in the run's folder)",
        text_schema,
    ),
    key(
        "keep-data",
        "whether the nodes' own directories are kept after every run, or only after one whose exit code is not 0. \
         Logs, and directories that existed before the run, are always kept (default: `always`)",
        || json!({ "enum": KEEP_DATA }),
    ),
    key(
        "cwd",
        "one working directory for all nodes, relative to the workload file, for a program that must start in \
         its project's folder. `copy` and `files` still go to the node's own directory, `{{ dir }}` (default: \
         the node's own directory)",
        text_schema,
    ),
    key("durability", "what survives a crash. `disk`: every acknowledged write, whichever nodes are killed or lose their power; `replicated`: a \
         write that a node had which stayed up; `memory`: what only killed nodes had may be gone. Permitted \
         losses are counted and shown", || json!({ "enum": Durability::NAMES }))
        .or("disk"),
    key(
        "excerpts",
        "whether the beginning of each message between nodes is kept for the report. Messages with a written value are in \
         sent.jsonl either way (default true)",
        truth_schema,
    ),
    key(
        "may-lose-tail",
        "whether a crash may take the latest acknowledged writes, as long as all before some moment are kept. Only \
         `harness crash` on a single node judges that; elsewhere a violation is then `unknown` (default false)",
        truth_schema,
    ),
    key(
        "sync-setup",
        "whether all that the nodes have written before the load counts as synced; if not, a power loss can take it. For \
         `harness crash` it does only if this key is written (default true)",
        truth_schema,
    ),
    key(
        "file-system",
        "what a power loss and a failed sync may do to files. `ext4`: names change in one order, and most syncs save them; `posix`: a name needs a sync of \
         its folder, `O_DIRECT` is no sync, and a failed sync may drop its data for good",
        || json!({ "enum": FileSystem::NAMES }),
    )
    .or("ext4"),
    key(
        "tie",
        "which of two writes with equal timestamps must win: that of the node with the higher or the lower \
         name. Names that are numbers may be compared as numbers or as text (default: any rule, if all nodes \
         agree)",
        || json!({ "enum": Tie::NAMES }),
    ),
    key("ready-within", "how long a node may take to become ready", duration_schema).or("10s"),
    key(
        "write-quorum",
        "W: how many replicas have stored an acknowledged write; may be a template",
        quorum_schema,
    ),
    key("read-quorum", "R: how many replicas a strong read consults; may be a template", quorum_schema),
    key(
        "elect-within",
        "how long a connected majority may take to elect a leader (default: no promise)",
        duration_schema,
    ),
    key(
        "leader",
        "the leader of a system that does not report roles: writes go to it unless `load.route` is set",
        text_schema,
    ),
    key(
        "uniform",
        "whether the others must deliver a message too if a node delivers it and crashes (default false)",
        truth_schema,
    ),
    key(
        "keeps-clock",
        "whether a restarted node must issue timestamps above those that all others had seen from it, even if \
         it has lost all other state (default false)",
        truth_schema,
    ),
    key("views", "whether a broadcast group may remove an unreachable node and continue without it (default false)", truth_schema),
    key(
        "own-messages",
        "whether nodes of a chat print the messages that they send themselves (default true)",
        truth_schema,
    ),
    key(
        "host-network",
        "whether nodes use the network of this machine instead of one each (default false)",
        truth_schema,
    ),
    key(
        "hosts",
        "the machine of each node, as `ssh` takes it: `{ A = \"user@host\" }` (default: all run on this one)",
        super::hosts::schema,
    ),
    key(
        "addresses",
        "with `hosts`: the IPv4 address at which the peers of a node reach it (default: it is found out)",
        super::hosts::schema,
    ),
    key(
        "same-port",
        "whether all nodes have the same port instead of successive ones; it needs a network for each node \
         (default false)",
        truth_schema,
    ),
    key(
        "shared",
        "folders that all nodes can write to, relative to the workload file; other changes are visible only to the node",
        names_schema,
    ),
    key(
        "forbid-in-log",
        "regular expressions, such as \"^panic:\"; a line of a node's output that matches one is a violation of `forbidden-lines`. \
         A table in place of one has `pattern`, and may have `except`, `file` and `optional`",
        super::forbidden::schema,
    ),
    key("limits", "what a node may use; one that exceeds `memory`, `processes`, `file` or `disk` is killed. For `memory` that is a \
         violation; with the others the run ends with exit code 4", || table_schema(LIMITS, &[])).or("{}"),
];

pub(crate) const LIMITS: &[Key] = &[
    key("log", "how much of each node's log is kept", size_schema).or("16MiB"),
    key("memory", "memory of all processes of a node, \"512MiB\"", size_schema),
    key(
        "cpu",
        "number of CPUs, may be a fraction; enforced only as root, by control groups",
        || json!({ "type": "number", "minimum": 0.01, "maximum": 1024 }),
    ),
    key("processes", "number of processes and threads", || json!({ "type": "integer", "minimum": 1 })),
    key("file", "size of each file that a node writes, \"100MiB\"", size_schema),
    key("disk", "size of a node's directory, \"200MiB\"", size_schema),
];

fn env_schema() -> serde_json::Value {
    json!({ "type": "object", "additionalProperties": { "type": ["string", "number", "boolean"] } })
}

/// Reads `limits`: the limit of the log in bytes, and the others.
fn limits(field: &Field<'_>) -> Option<(u64, Limits)> {
    let section = field.section("cluster.limits", LIMITS)?;
    let bytes = |name: &str| section.field(name)?.unit(size, "512MiB");
    let limits = Limits {
        memory: bytes("memory"),
        cpu: section.field("cpu").and_then(|field| field.number(0.01..=1024.0)),
        processes: section.field("processes").and_then(|field| field.whole(1..=1_000_000)),
        file: bytes("file"),
        disk: bytes("disk"),
    };
    Some((bytes("log")?, limits))
}

/// Reads `nodes`. Separate because faults can be validated even if the rest of `[cluster]` is invalid.
pub(crate) fn nodes(section: &Section<'_>) -> Option<Vec<String>> {
    let field = section.required("nodes", "nodes = [\"A\", \"B\", \"C\"]")?;
    let items = field.items("node ids")?;
    if items.is_empty() || items.len() > MAX_NODES {
        return field
            .refuse(format!("has {} nodes", items.len()), format!("expected 1 to {MAX_NODES} node ids"));
    }
    let mut nodes: Vec<String> = Vec::new();
    let mut is_valid = true;
    for item in &items {
        let Some(id) = item.text() else {
            is_valid = false;
            continue;
        };
        let problem = if !is_plain_name(id) {
            Some((format!("is {id:?}"), "expected letters, digits, -, _ and ."))
        } else if target::WORDS.contains(&id) {
            Some((format!("is {id:?}, a word that faults use for their targets"), "expected another id"))
        } else if nodes.iter().any(|other| other == id) {
            Some((format!("names node {id:?} a second time"), "each node once"))
        } else {
            None
        };
        if let Some((title, label)) = problem {
            item.fail(title, label);
            is_valid = false;
        } else {
            nodes.push(id.to_owned());
        }
    }
    is_valid.then_some(nodes)
}

fn quorum_schema() -> serde_json::Value {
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

/// Reads the rest of `[cluster]`.
pub(crate) fn cluster(
    section: &Section<'_>,
    nodes: Option<Vec<String>>,
    workload_dir: &Path,
    vars: Option<&BTreeMap<String, String>>,
) -> Option<ClusterSpec> {
    let at = section.field("at").map(|field| super::at::addresses(&field));
    // Its nodes are then read one by one, and may get what is missing here from their own tables.
    let is_partial = section.field("only").is_some();
    let (container, of_image) =
        (!is_partial).then(|| image::container(section, workload_dir)).flatten().unzip();
    let lacks_image = !is_partial && container.is_none() && image::field(section).is_some();
    let command = match section.field("command") {
        None if at.is_some() => Some(String::new()),
        None if is_partial || image::field(section).is_some() => Some(of_image.unwrap_or_default()),
        _ => section
            .required("command", "command = \"{{ node }} --id {{ id }} --port {{ port }}\"")
            .and_then(|field| field.text().map(str::to_owned)),
    };
    let truth = |name: &str| section.field(name).and_then(|field| field.truth()).unwrap_or_default();
    let (host_network, same_port) = (truth("host-network"), truth("same-port"));
    if let Some(field) = section.field("same-port").filter(|_| host_network && same_port) {
        field.fail("cannot be combined with host-network", "expected at most one of them");
    }
    let listed = section.field("port").filter(|field| matches!(field.node.val, Val::List(_)));
    if let Some(field) = listed.as_ref().filter(|_| host_network || same_port) {
        let other = if same_port { "same-port" } else { "host-network" };
        field.fail(format!("is a list, which cannot be combined with {other}"), "expected one port");
    }
    let successive =
        if same_port || listed.is_some() || at.is_some() { 1 } else { nodes.as_ref().map_or(1, Vec::len) };
    let (ports, fixed_ports) = provision::ports(section, successive).unzip();
    let files = provision::files(section, workload_dir);
    let shared = provision::shared(section, workload_dir);
    let max_offset = ports.iter().flatten().map(|(_, offset)| u64::from(*offset)).max().unwrap_or(0);
    let own_ports = listed
        .as_ref()
        .and_then(|field| provision::own_ports(field, nodes.as_ref().map(Vec::len), 65535 - max_offset));
    let own_ports = own_ports.unwrap_or_default();
    let single = section.field("port").filter(|_| listed.is_none());
    let port = single.and_then(|field| {
        let port = field.whole(0..=65535)?;
        let last = port + max_offset + nodes.as_ref().map_or(0, |nodes| nodes.len() as u64 - 1);
        if last > 65535 {
            field.fail(format!("is {port}: the last node's port would be {last}"), "expected at most 65535");
        }
        u16::try_from(port).ok().filter(|port| *port > 0)
    });
    let port = own_ports.first().copied().or(port);
    let folder = |name: &str| {
        let field = section.field(name)?;
        let text = field.text()?;
        if text.is_empty() {
            field.fail("is empty", "expected a folder");
        }
        Some(text)
    };
    let after = section.field("after").and_then(|field| field.items("groups"));
    let word = |name, words: &[&'static str]| section.field(name)?.word(words);
    let wait = |name| section.field(name)?.duration(Duration::from_millis(100)..=Duration::from_secs(600));
    let count = nodes.as_ref().map_or(MAX_NODES, Vec::len) as u64;
    let quorum = |name| quorum(&section.field(name)?, count, vars);
    let leader = section.field("leader").and_then(|field| {
        let id = field.text()?;
        let known = nodes.iter().flatten().any(|node| node == id);
        if !known {
            let nodes: Vec<&str> = nodes.iter().flatten().map(String::as_str).collect();
            field.fail(format!("is {id:?}, which is not a node"), format!("expected {}", list(&nodes, "or")));
        }
        known.then(|| id.to_owned())
    });
    let (log_limit, limits) = section.field("limits").and_then(|field| limits(&field)).unwrap_or_default();
    let has_packets = word("tcp", &TCP) == Some("packets");
    for field in section
        .field("tcp")
        .filter(|_| has_packets)
        .into_iter()
        .chain(section.field("find-port"))
        .filter(|_| host_network)
    {
        field.fail("cannot be combined with host-network", "expected a network for each node");
    }
    let asked = section.field("find-port").and_then(|field| provision::own_ports(&field, None, 65535));
    let stop_within = section
        .field("stop-within")
        .and_then(|field| field.duration(Duration::from_millis(1)..=LONGEST_STOP));
    let texts = |key| image::texts(section, key).flatten().unwrap_or_default();
    // An error was reported for each `None`. The defaults allow the templates to be validated.
    Some(ClusterSpec {
        uniform: truth("uniform"),
        views: truth("views"),
        own_messages: section.field("own-messages").and_then(|field| field.truth()).unwrap_or(true),
        keeps_clock: truth("keeps-clock"),
        keeps_excerpts: section.field("excerpts").map_or(Some(true), |field| field.truth())?,
        may_lose_tail: section.field("may-lose-tail").map_or(Some(false), |field| field.truth())?,
        syncs_setup: section.field("sync-setup").map_or(Some(true), |field| field.truth())?,
        file_system: word("file-system", &FileSystem::NAMES)
            .and_then(FileSystem::from_name)
            .unwrap_or_default(),
        host_network: host_network || at.is_some(),
        same_port,
        hosts: section.field("hosts").and_then(|field| super::hosts::hosts(&field)).unwrap_or_default(),
        addresses: section
            .field("addresses")
            .and_then(|field| super::hosts::addresses(&field))
            .unwrap_or_default(),
        own_ports,
        shared: shared.unwrap_or_default(),
        env: section.field("env").and_then(|field| provision::env(&field)).unwrap_or_default(),
        port,
        ports: ports.unwrap_or_default(),
        fixed_ports: fixed_ports.unwrap_or_default(),
        after: after.iter().flatten().filter_map(|group| group.text().map(str::to_owned)).collect(),
        ready: section.field("ready").and_then(|field| field.text().map(str::to_owned)),
        copy: provision::folder_at(section, "copy", workload_dir),
        files: files.unwrap_or_default(),
        dir: folder("dir").map(PathBuf::from),
        discards_data: word("keep-data", &KEEP_DATA) == Some("on-failure"),
        cwd: folder("cwd").and_then(|_| provision::folder_at(section, "cwd", workload_dir)),
        durability: word("durability", &Durability::NAMES)
            .and_then(Durability::from_name)
            .unwrap_or_default(),
        tie: word("tie", &Tie::NAMES).and_then(Tie::from_name),
        write_quorum: quorum("write-quorum"),
        read_quorum: quorum("read-quorum"),
        elect_within: wait("elect-within"),
        leader,
        ready_within: wait("ready-within").unwrap_or_default(),
        log_limit,
        forbid_in_log: section
            .field("forbid-in-log")
            .and_then(|field| super::forbidden::rules(&field))
            .unwrap_or_default(),
        limits,
        container,
        upgraded: BTreeMap::new(),
        wiring: networks::wiring(section).unwrap_or_default(),
        asked_ports: asked,
        has_packets,
        restart: match word("restart", &RESTART) {
            Some("always") => Restart::Always,
            Some("on-failure") => Restart::OnFailure,
            _ => Restart::No,
        },
        stop_within: stop_within.unwrap_or(STOP_GRACE),
        outside: section.field("commands-outside").and_then(|field| provision::env(&field)),
        absent: texts("absent"),
        doubts: texts("doubts"),
        names: section.field("names").and_then(|field| host_names(&field)).unwrap_or_default(),
        each: Vec::new(),
        // Last, so that the other keys are validated too.
        at: at.unwrap_or(Some(Vec::new()))?,
        nodes: nodes?,
        command: command.filter(|_| !lacks_image)?,
    })
}

fn host_names(field: &Field<'_>) -> Option<Vec<String>> {
    /// The limit of sethostname(2).
    const LONGEST: usize = 64;
    let name = |item: &Field<'_>| {
        let name = item.text()?;
        if !is_plain_name(name) || name.len() > LONGEST {
            item.fail(
                format!("is {name:?}"),
                format!("expected at most {LONGEST} letters, digits, -, _ and ."),
            );
        }
        Some(name.to_owned())
    };
    field.items("host names")?.iter().map(name).collect()
}
