//! Workload files, and the [faults](fault) that they ask for. A [`Workload`] is validated, immutable plain data.
//!
//! This crate is internal to the harness: its items may change in any version.

// `println!` panics if the reader has closed the pipe.
#![cfg_attr(not(test), deny(clippy::print_stdout))]

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use crate::fault::roster::Roster;
use crate::fault::{ScheduledFault, Traced};
pub use checks::CheckMode;
use checks::counted;
use clients::client::Protocol;
use clients::client::maelstrom::{Dialect, Topology};
use clients::load::{LoadSpec, SingleRequest};
use cluster::sandbox::Limits;
use config::Problems;
use config::units::show_duration;
use histories::history::checker::Checker;
use histories::history::promises::Promises;
use histories::history::routed::Goals;
use histories::history::{Durability, Harm, Maintenance, Tie};
use network::machine::Wiring;
use network::router::{Latency, Moment};

mod backend;
mod bounded;
mod command;
mod compose;
mod concealed;
mod container;
mod decode;
pub mod fault;
mod file;
mod include;
mod layout;
mod operators;
mod other_nodes;
mod plain;
mod render;
mod request;
mod resolved;
pub mod schema;
mod sections;
mod template;
pub mod title;
mod vars;

pub use command::{CommandError, OWN_FILE, Unresolved, find_command, resolve};
pub use container::{Container, Content, Hook, Initial, Named, Volume};
pub use include::map_words;
pub use layout::{Layout, NodeFacts, PeerFacts, Situation, authority};
pub use plain::PlainWorkload;
pub use render::{
    RenderError, RenderedNode, render_command, render_job, render_node, render_node_in, render_setup,
};
pub use sections::client::ELECTION_PROBE;
pub use sections::unmet::{OF_KEYS, OF_NODES};
pub use template::TemplateError;

/// The word for whichever node leads when the request is due.
pub const LEADER: &str = "leader";

/// All errors in a workload file and its overrides. `Display` is the text for a terminal without colours.
pub type WorkloadErrors = Problems;

/// Changes to a workload file from the command line.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Overrides {
    /// `--node CMD`: short for `--var node=CMD`.
    pub node: Option<String>,
    /// `--var name=value`, as typed.
    pub vars: Vec<String>,
    /// `--unset path.to.key`, as typed; applied before `sets`.
    pub unsets: Vec<String>,
    /// `--set path.to.key=value`, as typed.
    pub sets: Vec<String>,
    /// `--seed N`
    pub seed: Option<u64>,
    /// The cell of `[matrix]` to use, one of [`Workload::cells`].
    pub cell: Vec<(String, String)>,
    /// Whether `[[fault]]`, `[chaos]`, `[[request]]` and `[director]` are left out, whatever they say.
    pub ignores_faults: bool,
    /// The subcommand, if it does not work with every backend.
    pub started_by: Option<&'static Command>,
}

/// A subcommand, and what a run must offer for it.
#[derive(Debug, PartialEq, Eq)]
pub struct Command {
    pub name: &'static str,
    pub needs: &'static [checks::Capability],
}

/// A variable of `[matrix]` and its values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Axis {
    /// The variable's name.
    pub name: String,
    /// Its values as text; at least one, all different.
    pub values: Vec<String>,
}

impl Workload {
    /// Whether the check `name` needs to see `need`. A checker of the user's needs nothing, whatever its name.
    pub fn check_needs(&self, name: &str, need: checks::Need) -> bool {
        checks::find_beside(&self.checkers, name).is_some_and(|check| check.needs.contains(&need))
    }

    /// The kinds of faults that its director may begin.
    pub fn directed_kinds(&self) -> impl Iterator<Item = &'static str> {
        self.director.iter().filter(|it| !it.skips_faults).flat_map(|it| &it.faults).map(|kind| kind.name)
    }

    /// The kind of each of its faults, and those of its director.
    pub fn fault_kinds(&self) -> impl Iterator<Item = &'static str> {
        self.faults.iter().map(|fault| fault.f).chain(self.directed_kinds())
    }

    /// Leaves the clients to the load. The nodes stay prepared for the director's faults.
    pub fn remove_director(&mut self) {
        if self.director.take().is_some() {
            let mut settings: toml::Table = self.resolved.parse().unwrap_or_default();
            settings.remove("director");
            self.resolved = settings.to_string();
        }
    }

    /// Whether one of its faults does this to a machine.
    pub fn does(&self, harm: Harm) -> bool {
        self.fault_kinds().any(|kind| Harm::of(kind) == Some(harm))
    }

    /// The images of those nodes that run in one.
    pub fn containers(&self) -> impl Iterator<Item = &Container> {
        self.layout().of_nodes().filter_map(|spec| spec.container.as_ref())
    }

    /// Whether one of its faults is this work.
    pub fn has(&self, work: Maintenance) -> bool {
        self.fault_kinds().any(|kind| Maintenance::of(kind) == Some(work))
    }

    /// The nodes of each shard. Those of `[cluster]` and of the other groups with clients are one too. Empty without shards.
    pub fn shards(&self) -> Vec<Vec<String>> {
        let mut shards: Vec<_> =
            self.groups.iter().filter(|group| group.is_shard).map(|group| group.spec.nodes.clone()).collect();
        if !shards.is_empty() {
            let rest =
                self.roster.replicas().iter().filter(|node| !shards.iter().any(|shard| shard.contains(node)));
            shards.insert(0, rest.cloned().collect());
        }
        shards
    }

    /// Every combination of the values of `[matrix]`, as pairs of variable and value. The last variable changes fastest.
    /// Without a matrix there is one empty combination.
    pub fn cells(&self) -> Vec<Vec<(String, String)>> {
        let mut cells = vec![Vec::new()];
        for Axis { name, values } in &self.matrix {
            cells = cells
                .into_iter()
                .flat_map(|cell: Vec<(String, String)>| {
                    let with = |value: &String| [cell.as_slice(), &[(name.clone(), value.clone())]].concat();
                    values.iter().map(with).collect::<Vec<_>>()
                })
                .collect();
        }
        cells
    }

    /// Adds the check `recovery`, unless the file gives it a mode. It comes first, as other checks miss a node that does not start.
    pub fn imply_recovery(&mut self, mode: CheckMode) {
        if self.checks.iter().all(|(name, _)| name != checks::RECOVERY.name) {
            self.checks.insert(0, (checks::RECOVERY.name.to_owned(), mode));
        }
    }

    /// Adds the user's checkers, the checks of every run, and the one that `forbid-in-log` asks for, unless the file gives them a mode.
    fn imply_checks(&mut self) {
        let own = self.checkers.iter().map(|checker| (&*checker.name, CheckMode::Required));
        let offer = self.offer();
        // Who names `served` and declares nothing else has said how much service there has to be.
        let has_served = self.checks.iter().any(|(name, _)| name == checks::SERVED.name)
            && self.promises.serves.is_empty()
            && self.promises.may_fail == 0.0;
        let always = checks::CHECKS
            .iter()
            .filter(|check| check.is_of_every_run && offer.obstacle(check.requires).is_none())
            .filter(|check| !has_served || check.name != checks::SERVICE.name);
        let searched = self.layout().specs().any(|spec| !spec.forbid_in_log.is_empty());
        let of_logs = searched.then_some((checks::FORBIDDEN_LINES.name, CheckMode::Required));
        for (implied, mode) in own.chain(always.map(|check| (check.name, CheckMode::Optional))).chain(of_logs)
        {
            if self.checks.iter().all(|(name, _)| name != implied) {
                self.checks.push((implied.to_owned(), mode));
            }
        }
    }

    /// A summary in one line: nodes, load, faults, checks and seed.
    pub fn summary(&self) -> String {
        let rate =
            if self.load.rate == 0.0 { "unlimited".to_owned() } else { format!("{} ops/s", self.load.rate) };
        format!(
            "{}: {}, {}, {rate} for {}, {}, {}, seed {}",
            self.name,
            counted(self.roster.len(), "node"),
            counted(self.load.clients, "client"),
            show_duration(self.load.duration),
            counted(self.faults.len(), "fault")
                + if self.director.is_some() { " and a director" } else { "" },
            counted(self.checks.len(), "check"),
            self.seed
        )
    }
}

/// The cells of a workload.
#[derive(Clone, Debug)]
pub struct Cells {
    /// The variables of `[matrix]`; empty without a matrix.
    pub axes: Vec<Axis>,
    /// Each cell with its workload; without a matrix, one empty cell.
    pub list: Vec<(Vec<(String, String)>, Workload)>,
}

/// A validated workload.
#[derive(Clone, Debug)]
pub struct Workload {
    /// `name`: used for the results folder. Letters, digits, `-`, `_`, `.`.
    pub name: String,
    /// `about`: a description.
    pub about: String,
    /// The seed in force: from `--seed`, from the file, or random.
    pub seed: u64,
    pub file: PathBuf,
    /// The files that it includes. The name of a built-in one has no ending.
    pub included: Vec<Arc<config::Source>>,
    /// Whether `harness maelstrom` has made it from its flags, so that the user has no file to change.
    pub is_from_flags: bool,
    /// Whether its text is that of a built-in workload, whose commands the user has not chosen.
    pub is_built_in: bool,
    /// `[vars]` in force, rendered.
    pub vars: BTreeMap<String, String>,
    /// `[cluster]`
    pub cluster: ClusterSpec,
    /// `[[group]]`: first those with clients.
    pub groups: Vec<Group>,
    /// `[[job]]`
    pub jobs: Vec<Job>,
    /// All nodes, and what else faults can name.
    pub roster: Roster,
    /// `[versions]`: the variables of each, rendered.
    pub versions: BTreeMap<String, BTreeMap<String, String>>,
    /// `[needs]`
    pub needs: Option<Needs>,
    /// `[[setup]]`, in the file's order.
    pub setup: Vec<SetupStep>,
    /// `[client]`
    pub client: ClientSpec,
    /// `[load]`
    pub load: LoadSpec,
    /// `[[fault]]` and `[chaos]`, expanded with the seed and sorted by start.
    pub faults: Vec<ScheduledFault>,
    /// What these faults need the nodes' tracers to follow.
    pub traced: Traced,
    /// `[[request]]`, in order of time.
    pub requests: Vec<ScheduledRequest>,
    /// `[settle]`
    pub settle: Settle,
    /// `[promises]`. [`Self::promised`] has all of them.
    pub promises: Promises,
    /// `promises.restart`
    pub may_restart: bool,
    /// The kinds of fault that `[chaos]` was given.
    pub drawn_kinds: Vec<&'static str>,
    /// `[checks]`, in the file's order.
    pub checks: Vec<(String, CheckMode)>,
    /// `[checkers]`
    pub checkers: Vec<Checker>,
    /// `[director]`
    pub director: Option<Director>,
    /// `[hints]`, by kind of violation.
    pub hints: BTreeMap<String, String>,
    /// `[matrix]`, without the variables set by a flag or by [`Overrides::cell`].
    pub matrix: Vec<Axis>,
    /// Possible mistakes, in sentences without a full stop.
    pub warnings: Vec<String>,
    /// What was assumed or ignored of a Compose file or an image, in sentences without a full stop.
    pub assumed: Vec<String>,
    /// The file with overrides and defaults, and with marks for its secrets, as TOML: `workload.toml` in the results.
    pub resolved: String,
}

/// `[director]`
#[derive(Clone, Debug)]
pub struct Director {
    /// Its command, its folder and its time limit.
    pub program: Checker,
    /// `operations`
    pub has_operations: bool,
    pub faults: Vec<&'static fault::kinds::FaultKind>,
    pub skips_faults: bool,
    pub after_heal: Option<Duration>,
}

/// `[[group]]`
#[derive(Clone, Debug)]
pub struct Group {
    pub name: String,
    /// Its keys that concern a node. What the system promises is in [`Workload::cluster`] alone.
    pub spec: ClusterSpec,
    /// `clients`
    pub has_clients: bool,
    /// `shard`: its nodes hold other data than those of other groups.
    pub is_shard: bool,
}

/// `[[job]]`
#[derive(Clone, Debug)]
pub struct Job {
    pub name: String,
    /// The keys that it has in common with a node.
    pub spec: ClusterSpec,
    /// `ends`: it is ready only when it has ended with exit code 0.
    pub ends: bool,
}

impl Job {
    pub fn hostname(&self) -> &str {
        self.spec.names.first().unwrap_or(&self.name)
    }
}

/// `restart`: when a process that has ended by itself is started again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Restart {
    No,
    OnFailure,
    Always,
}

impl Restart {
    /// `code`: its exit code, unless a signal has ended it.
    pub fn applies(self, code: Option<i32>) -> bool {
        self == Self::Always || self == Self::OnFailure && code != Some(0)
    }
}

/// `[needs]`
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Needs {
    /// A line for the shell that fails if something is not installed where the nodes run, rendered.
    pub check: Option<String>,
    /// The same for this machine.
    pub client: Option<String>,
    /// The command that installs it, for the user.
    pub install: String,
}

/// `[[request]]`
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScheduledRequest {
    /// When it is sent, since the start of the load.
    pub at: Duration,
    /// The id of a node, or [`LEADER`].
    pub node: String,
    pub request: SingleRequest,
    /// What its success shows, if the run needs that to be valid; otherwise empty.
    pub premise: String,
}

/// `[settle]`: how long the run waits for convergence after the heal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settle {
    /// The run stops waiting when the replicas have not changed for this long.
    pub within: Duration,
    /// The longest time to wait while the replicas still change.
    pub at_most: Duration,
    /// Whether the system promises to converge within `within`.
    pub promised: bool,
    /// If given, the replicas are left alone for this long, and what they show then is final.
    pub after: Option<Duration>,
}

/// `[cluster]`
#[derive(Clone, Debug)]
pub struct ClusterSpec {
    /// `nodes`: ids, at least one, unique.
    pub nodes: Vec<String>,
    /// `command`: a template, rendered for each node and split into words as in a shell.
    pub command: String,
    /// `at`: the host and the port of each node, if they run already. `command` is then empty.
    pub at: Vec<(String, u16)>,
    /// `env`: templates.
    pub env: BTreeMap<String, String>,
    /// `port`: the first node's port; the others have the next ones. `None`: free ports are chosen.
    pub port: Option<u16>,
    /// `ports`: names of further ports and their offsets from the node's first port.
    pub ports: Vec<(String, u16)>,
    /// `ports`: names of further ports that have the same number at every node.
    pub fixed_ports: Vec<(String, u16)>,
    /// `after`: the groups and nodes that are ready before these are first started.
    pub after: Vec<String>,
    /// `ready`: a command that succeeds when a node is ready, a template.
    pub ready: Option<String>,
    /// `copy`: an absolute path of a folder that is copied to each node's directory.
    pub copy: Option<PathBuf>,
    /// `files`: created in each node's directory before it starts.
    pub files: Vec<NodeFile>,
    /// `dir`: where the nodes' directories are created; `None`: in `nodes/` of the results folder.
    pub dir: Option<PathBuf>,
    /// `keep-data`: whether the nodes' directories are removed after a run that has passed.
    pub discards_data: bool,
    /// `cwd`: the working directory of all nodes; `None`: the node's own directory.
    pub cwd: Option<PathBuf>,
    /// `durability`
    pub durability: Durability,
    /// `sync-setup`: what the nodes have written before the load counts as synced.
    pub syncs_setup: bool,
    /// `excerpts`
    pub keeps_excerpts: bool,
    /// `may-lose-tail`
    pub may_lose_tail: bool,
    /// `file-system`
    pub file_system: tracer::FileSystem,
    /// `tie`: which of two writes with equal timestamps must win; `None`: either, if all nodes agree.
    pub tie: Option<Tie>,
    /// `write-quorum`: how many replicas have stored an acknowledged write, as the system promises.
    pub write_quorum: Option<u64>,
    /// `read-quorum`: how many replicas a strong read consults.
    pub read_quorum: Option<u64>,
    /// `elect-within`: how long a connected majority may take to elect a leader; `None`: nothing is promised, and the
    /// run does not wait for a leader.
    pub elect_within: Option<Duration>,
    /// `leader`: the leader of a system that does not report roles.
    pub leader: Option<String>,
    /// `ready-within`: how long a node may take to become ready.
    pub ready_within: Duration,
    /// `limits.log`: how much of a node's log is kept, in bytes.
    pub log_limit: u64,
    /// `forbid-in-log`: what no line of a node's output may match.
    pub forbid_in_log: Vec<LogRule>,
    /// `limits`: other resource limits of a node.
    pub limits: Limits,
    /// `uniform`: if a node delivers a message and crashes, the others must deliver it too.
    pub uniform: bool,
    /// `keeps-clock`: a node's timestamps continue to increase after a restart.
    pub keeps_clock: bool,
    /// `views`: an unreachable node may be removed from the group.
    pub views: bool,
    /// `own-messages`: nodes print the messages that they send themselves.
    pub own_messages: bool,
    /// `host-network`: nodes use the network of this machine.
    pub host_network: bool,
    /// `same-port`: all nodes have the same port.
    pub same_port: bool,
    /// `hosts`: the machine of each node, by its id, as `ssh` takes it. Empty: all run on this one.
    pub hosts: BTreeMap<String, String>,
    /// `addresses`: where the peers of a node on a host reach it, by its id.
    pub addresses: BTreeMap<String, std::net::Ipv4Addr>,
    /// `port`, if it is a list: that of each node.
    pub own_ports: Vec<u16>,
    /// `shared`: absolute paths of directories that all nodes can write to.
    pub shared: Vec<PathBuf>,
    /// `image` or `build`, and the keys that go with them.
    pub container: Option<Container>,
    /// By the name of each version that has an image of its own: that, and `command` with it.
    pub upgraded: BTreeMap<String, (Container, String)>,
    /// `networks` and `published`
    pub wiring: Wiring,
    /// `find-port`
    pub asked_ports: Option<Vec<u16>>,
    /// `tcp = "packets"`
    pub has_packets: bool,
    /// `restart`
    pub restart: Restart,
    /// `stop-within`
    pub stop_within: Duration,
    /// `commands-outside`: templates of variables.
    pub outside: Option<BTreeMap<String, String>>,
    /// `absent`
    pub absent: Vec<String>,
    /// `doubts`
    pub doubts: Vec<String>,
    /// `names`: a node's host name, and further names by which others find it.
    pub names: Vec<String>,
    /// If it has `only`: the same for each of its nodes, with what that node has of its own.
    pub each: Vec<ClusterSpec>,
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

/// One entry of `forbid-in-log`.
#[derive(Clone, Debug)]
pub struct LogRule {
    pub pattern: cluster::Pattern,
    /// `None`: it is for the node's output.
    pub file: Option<fault::files::FilePattern>,
    /// Whether there need not be such a file.
    pub is_optional: bool,
}

/// A file of `[cluster.files]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeFile {
    /// Its path relative to the node's directory; never outside it.
    pub name: String,
    /// The content: a template, rendered for each node.
    pub template: String,
}

/// `[[setup]]`: a step performed once when all nodes are ready.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SetupStep {
    /// `node`: the index of the node that runs the command or receives the request.
    pub node: usize,
    pub action: Action,
}

/// The action of a setup step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// `run`: a command line, a template.
    Run(String),
    /// `request`: an HTTP request to the node's port.
    Request {
        /// Such as `POST`.
        method: String,
        /// A template.
        path: String,
        /// `body`: a template.
        body: Option<String>,
    },
}

/// `[client]`
#[derive(Clone, Debug)]
pub struct ClientSpec {
    /// `protocol`: a built-in name, or a path (relative to the workload file). Empty with a `program`.
    pub protocol: String,
    /// `command`
    pub program: Option<ClientProgram>,
    /// `[maelstrom]`, if that is the protocol.
    pub maelstrom: Option<MaelstromSpec>,
    /// `timeout`: of one operation.
    pub timeout: Duration,
    /// `max-in-flight`: the most concurrent operations per node; `None`: no limit.
    pub max_in_flight: Option<u32>,
    /// `version`: the names of the timestamp and, optionally, its origin in answers; empty: detected.
    pub version: Vec<String>,
    /// `probe`: the period of status probes; `None`: none.
    pub probe: Option<Duration>,
}

impl ClientSpec {
    /// Whether the nodes read the requests of a client program by themselves.
    pub fn is_library(&self) -> bool {
        self.protocol == clients::client::program::JSON_LINES
    }

    /// What the client program, or nodes that speak its protocol or Maelstrom's, are asked under this load. `None`: a protocol file says it.
    pub fn program_protocol(&self, load: &LoadSpec) -> Option<Arc<Protocol>> {
        if let Some(maelstrom) = &self.maelstrom {
            return Some(Arc::new(Protocol::of_maelstrom(load.kind, maelstrom.dialect)));
        }
        let program = self.program.as_ref();
        let mix: Vec<_> = load.ops().map(|(op, _)| op).collect();
        let probes = [
            self.probe.map(|_| "status"),
            program.filter(|program| program.ready).map(|_| "ready"),
            (load.subscribers > 0).then_some("subscribe"),
        ];
        let probes: Vec<&str> = probes.into_iter().flatten().collect();
        Some(Arc::new(match self.is_library() {
            true => Protocol::of_library(load.kind, &mix, &probes),
            false => Protocol::of_program(load.kind, &mix, &probes, program?.failover),
        }))
    }
}

/// `[maelstrom]`
#[derive(Clone, Debug, PartialEq)]
pub struct MaelstromSpec {
    /// `workload`
    pub dialect: Dialect,
    pub topology: Topology,
    /// `latency` and `latency-dist`
    pub latency: Latency,
    /// `log`: when messages are written to the run's folder.
    pub log: Vec<Moment>,
    pub goals: Goals,
    pub zero_is_null: bool,
}

/// The client program of `[client]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientProgram {
    /// `command`, rendered and split into words. Files that it names have absolute paths.
    pub argv: Vec<String>,
    /// The name and text of each built-in file that `argv` names, to be created in the program's working directory.
    pub built_in: Vec<(String, &'static str)>,
    /// `shared`: one process serves all clients.
    pub shared: bool,
    /// `failover`: its driver chooses the node by itself.
    pub failover: bool,
    /// `ready`: it answers whether a node is ready.
    pub ready: bool,
}
