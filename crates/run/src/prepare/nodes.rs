//! Carrying out the plan of each node: its directory, confinement and tracer. Nothing is started.

use std::borrow::Cow;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{self, Sender};

use parking_lot::Mutex;

use crate::backend::Backend;
use crate::drive::commands::{self, Commands, Purpose, StepOutput};
use crate::drive::disks_and_clocks::{NodeMachines, note_on_reboots};
use crate::folder::Folder;
use crate::observe::assertions::{AssertionWatch, files, notes_on_unread};
use crate::observe::forbidden;
use crate::options::Options;
use crate::prepare::guest;
use crate::prepare::initial_files;
use crate::prepare::jail::{Hosts, jail};
use crate::prepare::plan::{ClusterPlan, JobPlan, NodePlan, ProcessPlan};
use crate::prepare::provision;
use crate::start::jobs::Jobs;
use crate::start::libraries::LibraryConsole;
use crate::start::started::SetupError;
use clients::client::Console;
use clients::load::Targets;
use cluster::console::Console as Listen;
use cluster::sandbox::Jail;
use cluster::{Cluster, Launch, NodeEvent, NodeSpec};
use histories::history::recorder::Recorder;
use network::Network;
use tracer::{Traced, Tracer};

/// What processes are made of.
pub(crate) struct Surroundings<'a> {
    /// The name of the run.
    pub name: &'a str,
    pub plan: &'a ClusterPlan,
    pub options: &'a Options,
    pub folder: &'a Folder,
    pub network: &'a Network,
    pub backend: &'a Arc<dyn Backend>,
    pub recorder: &'a Arc<Recorder>,
    pub assertions: &'a Arc<AssertionWatch>,
}

impl Surroundings<'_> {
    /// How `process` is started in its jail and on its machine, which is added to `hosts`.
    pub fn confine(&self, process: &ProcessPlan, hosts: &mut Hosts) -> io::Result<NodeSpec> {
        let mut env = process.env.clone();
        let (mut jail, image) = match &process.container {
            Some(container) => {
                let (jail, image) = guest::prepare((process, container), self.options, self.folder)?;
                (jail, Some(image))
            }
            None => (jail(process, self.options, self.folder, &mut env)?, None),
        };
        if let Some(machine) = self.network.machine(&process.id) {
            let names = &self.plan.hosts[..];
            jail.machine.extend(machine.inside.path());
            match image {
                Some(image) => hosts.add_guest((process, image), (machine, names), &mut jail)?,
                None => hosts.add(process, self.folder, (&machine.inside, names), &mut jail)?,
            }
        }
        Ok(NodeSpec {
            id: process.id.clone(),
            argv: process.argv.clone(),
            env,
            cwd: process.cwd.clone(),
            log_path: self.log(&process.id),
            log_limit_bytes: process.log_limit,
            ports: Vec::new(),
            links: Vec::new(),
            jail,
            console: None,
            tracer: None,
        })
    }

    /// `spec` with the file for the assertions of `writer`.
    pub fn asserting(&self, writer: &str, mut spec: NodeSpec) -> Result<NodeSpec, SetupError> {
        self.assertions.announce(writer, &spec.jail, &mut spec.env).map_err(SetupError::Folder)?;
        Ok(spec)
    }

    pub fn log(&self, name: &str) -> PathBuf {
        self.folder.nodes().join(format!("{name}.log"))
    }

    pub fn launch(&self) -> Launch {
        Launch { run_id: self.name.to_owned(), epoch: self.recorder.clock(), program: None }
    }
}

/// The nodes and their commands, ready to be started.
pub(crate) struct Nodes {
    pub cluster: Cluster,
    pub commands: Option<Box<dyn Commands>>,
    pub outputs: Vec<Arc<StepOutput>>,
    pub jobs: Option<Jobs>,
    pub machines: NodeMachines,
    pub hosts: Hosts,
    /// Notes for the report.
    pub notes: Vec<String>,
}

pub(crate) fn prepare(
    around: &Surroundings<'_>,
    targets: &Targets,
    events: Sender<NodeEvent>,
) -> Result<Nodes, SetupError> {
    let (plan, mut hosts, mut specs) = (around.plan, Hosts::default(), Vec::new());

    let can_trace = std::cell::LazyCell::new(|| tracer::probe(Traced::EDITS).is_ok());
    for (place, node) in plan.nodes.iter().enumerate() {
        if node.may_be_reset {
            initial_files::refuse_if_unsafe(&node.process).map_err(SetupError::harness)?;
        }
        fill_directory(node, around.options)?;
        let spec =
            around.confine(&node.process, &mut hosts).map_err(|error| match node.process.container {
                Some(_) => SetupError::harness(error),
                None => SetupError::Folder(error),
            })?;
        // The commands beside a node inherit this tracer, since one of them may rotate its log. The node gets its own later.
        // If this machine cannot trace, the node's own tracer is refused with the reason.
        let of_commands = (node.traced.is_some_and(|traced| traced.edits) && *can_trace)
            .then(|| Tracer::start(&spec.id, Traced::EDITS, Vec::new()));
        specs.push(NodeSpec {
            tracer: of_commands
                .transpose()
                .map_err(SetupError::harness)?
                .map(|it| (Arc::new(it), Traced::EDITS)),
            // In a private network it needs no guard.
            ports: if around.network.machine(&spec.id).is_some() { Vec::new() } else { node.ports.clone() },
            links: node.links.clone(),
            console: Some(match (targets.console(place), targets.library(place)) {
                (Some(console), _) => Arc::new(ConsoleAdapter(Arc::clone(console))),
                (_, Some(library)) => Arc::new(LibraryConsole(Arc::clone(library))),
                (None, None) => Arc::new(SilentInput::default()),
            }),
            ..spec
        });
    }
    let jobs = prepare_jobs(around, &mut hosts).map_err(SetupError::harness)?;
    let mut notes = around.backend.furnish(&plan.nodes).map_err(SetupError::harness)?;
    // Before the nodes get their tracers: faults of disks and clocks do not reach steps.
    let beside = specs.iter().zip(&plan.nodes).map(|(spec, node)| match &node.outside {
        Some(env) => Ok(NodeSpec { env: env.clone(), ..outside_its_image(spec) }),
        None => around.asserting(&files::commands(&spec.id), spec.clone()),
    });
    let beside = beside.collect::<Result<Vec<_>, _>>()?;
    let outputs = Vec::from_iter(plan.nodes.iter().map(|_| Arc::default()));
    let commands = plan
        .later
        .as_ref()
        .map(|_| commands::specs(plan, (&beside, &outputs), &specs, |name| around.log(name)));
    let commands = commands.map(|specs| around.backend.commands(around.launch(), specs, &plan.nodes));
    let commands = commands.transpose().map_err(SetupError::harness)?;
    for spec in &mut specs {
        around.assertions.announce(&spec.id, &spec.jail, &mut spec.env).map_err(SetupError::Folder)?;
    }
    let machines = NodeMachines::prepare(plan, &mut specs, around.folder, around.backend, around.recorder)
        .map_err(SetupError::harness)?;
    let mut shared: Vec<_> = plan.nodes.iter().map(|node| node.process.confinement.shared.clone()).collect();
    shared.dedup();
    notes.extend(hosts.notes(&shared.concat()));
    notes.extend(note_on_reboots(plan, &specs));
    notes.extend(notes_on_unread(&plan.nodes));
    let cluster =
        around.backend.launch(around.launch(), specs, &plan.nodes, events).map_err(SetupError::harness)?;
    plan.nodes.iter().for_each(|node| forbidden::watch_output(node, &cluster, around.recorder));
    Ok(Nodes { cluster, commands, outputs, jobs, machines, hosts, notes })
}

fn prepare_jobs(around: &Surroundings<'_>, hosts: &mut Hosts) -> io::Result<Option<Jobs>> {
    let mut specs = Vec::new();
    for JobPlan { process, ready, .. } in &around.plan.jobs {
        std::fs::create_dir_all(&process.dir)?;
        let (spec, id) = (around.confine(process, hosts)?, Purpose::Readiness.name(&process.id));
        specs.extend(ready.clone().map(|argv| NodeSpec {
            argv,
            log_path: around.log(&id),
            id,
            ..spec.clone()
        }));
        specs.push(spec);
    }
    // Nobody listens for their events: their ends are asked for.
    let cluster = (!specs.is_empty()).then(|| Cluster::launch(around.launch(), specs, mpsc::channel().0));
    Ok(cluster.transpose().map_err(io::Error::other)?.map(Jobs::new))
}

/// `spec` with this machine's files and variables, if it has an image. It keeps its network, which is the first of its namespaces.
fn outside_its_image(spec: &NodeSpec) -> NodeSpec {
    if spec.jail.guest.is_none() {
        return spec.clone();
    }
    let jail = Jail { machine: spec.jail.machine.iter().take(1).cloned().collect(), ..Jail::default() };
    NodeSpec { jail, env: Default::default(), ..spec.clone() }
}

/// The directory must exist.
fn fill_directory(node: &NodePlan, options: &Options) -> Result<(), SetupError> {
    let ProcessPlan { dir, files, .. } = &node.process;
    if let Some(source) = &node.copy {
        // The folder to copy may contain the results, and the directories of the nodes.
        let parent = dir.with_file_name("");
        provision::copy(source, dir, &[&options.results, &parent]).map_err(SetupError::harness)?;
    }
    provision::write(dir, files).map_err(SetupError::harness)
}

/// Adapts a client's console to the cluster's interface.
#[derive(Debug)]
struct ConsoleAdapter(Arc<Console>);

impl Listen for ConsoleAdapter {
    fn opened(&self, life: u64, input: io::PipeWriter) {
        self.0.opened(life, input);
    }

    fn reads_lines(&self) -> bool {
        true
    }

    fn printed<'b>(&self, life: u64, bytes: &'b [u8]) -> Cow<'b, [u8]> {
        self.0.printed(life, bytes);
        bytes.into()
    }

    fn closed(&self, _life: u64) {}
}

/// A standard input that stays open without data. On EOF, a server that also reads commands would exit or spin.
#[derive(Debug, Default)]
struct SilentInput(Mutex<Option<io::PipeWriter>>);

impl Listen for SilentInput {
    fn opened(&self, _life: u64, input: io::PipeWriter) {
        *self.0.lock() = Some(input);
    }

    fn reads_lines(&self) -> bool {
        false
    }

    fn printed<'b>(&self, _life: u64, bytes: &'b [u8]) -> Cow<'b, [u8]> {
        bytes.into()
    }

    fn closed(&self, _life: u64) {}
}
