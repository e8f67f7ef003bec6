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
use config::Problems;
use config::units::show_duration;
use histories::history::checker::Checker;
use histories::history::promises::Promises;
use histories::history::routed::Goals;
use histories::history::{Harm, Maintenance};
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
mod step;
mod template;
pub mod title;
mod vars;

pub use command::{CommandError, OWN_FILE, Unresolved, find_command, resolve};
pub use container::{Container, Content, Hook, Initial, Named, Volume};
pub use include::{COMMAND_KEYS, PATH_KEYS, ROOT_HAS, map_words, root_with};
pub use layout::{Layout, NodeFacts, PeerFacts, Situation, authority};
pub use plain::PlainWorkload;
pub use render::{
    RenderError, RenderedNode, render_client, render_command, render_job, render_node, render_node_in,
    render_request,
};
pub use sections::Settle;
pub use sections::client::ELECTION_PROBE;
pub use sections::cluster::{ClusterSpec, Restart};
pub use sections::forbidden::LogRule;
pub use sections::provision::NodeFile;
pub use sections::unmet::{OF_KEYS, OF_NODES};
pub use step::{Action, SetupStep, StepTime};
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

impl Overrides {
    /// What `--compose` sets.
    pub const COMPOSE: &str = "compose.file=";

    /// The flags that give these overrides, without the seed.
    pub fn flags(&self) -> Vec<String> {
        let mut flags = Vec::new();
        let mut add = |flag: &str, value: &str| flags.extend([flag.to_owned(), value.to_owned()]);
        self.node.iter().for_each(|node| add("--node", node));
        self.vars.iter().for_each(|var| add("--var", var));
        self.unsets.iter().for_each(|path| add("--unset", path));
        let files_of =
            |set: &str| set.strip_prefix(Self::COMPOSE)?.parse::<toml::Value>().ok()?.try_into().ok();
        for set in &self.sets {
            match files_of(set).filter(|files: &Vec<String>| files.iter().all(|file| file.starts_with('/'))) {
                Some(files) => files.iter().for_each(|file| add("--compose", file)),
                None => add("--set", set),
            }
        }
        flags
    }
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
    /// The names of the variables that these steps keep.
    pub kept: Vec<String>,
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
    /// Whether each of them has a client of its own.
    pub requests_overlap: bool,
    pub situations: Vec<checks::evidence::Situation>,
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
    /// `command`, a template.
    pub command: String,
    /// That template, rendered and split into words. Files that it names have absolute paths.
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
