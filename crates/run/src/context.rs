//! What the threads of a run share.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc::Sender;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};

use crate::backend::Backend;
use crate::drive::commands::{Commands, Situations, StepOutput};
use crate::drive::disks_and_clocks::NodeMachines;
use crate::drive::happening::Input;
use crate::drive::outages::Outages;
use crate::interrupt::Interrupt;
use crate::observe::assertions::AssertionWatch;
use crate::observe::routed::Routing;
use crate::prepare::jail::Hosts;
use crate::prepare::plan::ClusterPlan;
use crate::prepare::volumes;
use crate::start::jobs::Jobs;
use crate::start::unready::Unready;
use checks::{Capability, End};
use clients::client::program::Programs;
use clients::client::{Address, NodeRoute};
use clients::load::Targets;
use clients::traffic::{SearchScope, TrafficLog};
use cluster::{Cluster, CpuWaits};
use histories::history::nemesis::Event;
use histories::history::recorder::Recorder;
use histories::history::{Life, Phase, SentWrites};
use network::Network;
use reports::progress::{Progress, RunEvent};
use workload::RenderedNode;
use workload::fault::ScheduledFault;
use workload::fault::world::Exit;

/// The nodes that have answered since their last start: pid and whether it is ready.
#[derive(Debug, Default)]
pub struct Readiness(Mutex<BTreeMap<String, (u32, bool)>>);

impl Readiness {
    /// `node` was started as `pid`.
    pub fn started(&self, node: &str, pid: u32) {
        self.0.lock().insert(node.to_owned(), (pid, false));
    }

    /// `node` has answered. Returns false if `pid` is outdated.
    /// It is recorded before anybody can see it, so that nothing which waited for it comes first in the history.
    pub fn answered(&self, node: &str, pid: u32, record: impl FnOnce()) -> bool {
        match self.0.lock().get_mut(node) {
            Some((current, ready)) if *current == pid => {
                record();
                *ready = true;
                true
            }
            _ => false,
        }
    }

    /// `node` has ended.
    pub fn ended(&self, node: &str) {
        self.0.lock().remove(node);
    }

    /// Whether `node` still runs as process `pid` and has not answered.
    pub fn awaits(&self, node: &str, pid: u32) -> bool {
        self.0.lock().get(node) == Some(&(pid, false))
    }

    /// Whether `node` has answered since its last start.
    pub fn is_ready(&self, node: &str) -> bool {
        self.0.lock().get(node).is_some_and(|(_, ready)| *ready)
    }

    /// Nodes that were started and have not answered yet.
    pub fn waiting(&self) -> Vec<String> {
        self.0.lock().iter().filter(|(_, (_, ready))| !ready).map(|(node, _)| node.clone()).collect()
    }
}

/// What precedes the question whether a node is ready. Each lock is held meanwhile, as an earlier start may still be at it.
#[derive(Debug, Default)]
pub(crate) struct Preparation {
    /// The pid of a start, and how its `post-start` has ended.
    pub hooks: tokio::sync::Mutex<Option<(u32, Result<(), String>)>>,
    /// Whether its port for clients has been found.
    pub has_port: tokio::sync::Mutex<bool>,
    /// Held while a step of the setup is performed at it.
    pub stepping: tokio::sync::Mutex<()>,
    /// How many of the steps for every start it has had since its last.
    pub steps_done: AtomicUsize,
    pub output: Arc<StepOutput>,
}

/// Connections between nodes that bypassed the link.
#[derive(Debug, Default)]
pub struct Bypasses {
    seen: Mutex<BTreeMap<(String, String), u64>>,
    pub(crate) stopped: AtomicBool,
}

impl Bypasses {
    pub(crate) fn lock(&self) -> MutexGuard<'_, BTreeMap<(String, String), u64>> {
        self.seen.lock()
    }

    /// The number of connections from `from` to `to` that bypassed their link so far.
    pub fn seen(&self, from: &str, to: &str) -> u64 {
        self.lock().get(&(from.to_owned(), to.to_owned())).copied().unwrap_or_default()
    }

    /// The number of all such connections so far.
    pub fn count(&self) -> u64 {
        self.lock().values().sum()
    }

    /// The number of connections for each pair of nodes: from, to, connections.
    pub fn all(&self) -> Vec<(String, String, u64)> {
        self.lock().iter().map(|((from, to), seen)| (from.clone(), to.clone(), *seen)).collect()
    }

    /// Counts one more connection from `from` to `to`.
    pub fn add(&self, from: &str, to: &str) {
        *self.lock().entry((from.to_owned(), to.to_owned())).or_default() += 1;
    }

    /// Ends the thread that [`watch`](crate::observe::bypass::watch) started.
    pub fn stop(&self) {
        self.stopped.store(true, Ordering::Release);
    }
}

/// The parts of a run that several threads share.
pub struct RunContext {
    /// What the nodes are made of.
    pub plan: ClusterPlan,
    /// Dropped before the processes are, as it must not record what they make of each other's ends.
    pub assertions: Arc<AssertionWatch>,
    pub cluster: Cluster,
    /// The processes of the user's commands, if the workload may have any.
    pub commands: Option<Box<dyn Commands>>,
    pub jobs: Option<Jobs>,
    /// The doubts that the history has.
    pub(crate) doubted: Mutex<Vec<String>>,
    /// Who is told of faults and of the nodes' states.
    pub(crate) director: OnceLock<Sender<Input>>,
    /// Of each node.
    pub(crate) preparations: BTreeMap<String, Preparation>,
    /// The members, and the version of each node.
    pub situations: Situations,
    /// Their disks and clocks. A tracer holds files open, so it is dropped before these are unmounted.
    pub machines: NodeMachines,
    /// Private files of the nodes; dropped after their processes.
    pub hosts: Hosts,
    /// The processes of the client program, if there is one.
    pub programs: Option<Arc<Programs>>,
    /// Set if the nodes speak Maelstrom's protocol.
    pub routing: Option<Routing>,
    /// The links.
    pub network: Arc<Network>,
    /// Where the nodes are; dropped after their processes.
    pub backend: Arc<dyn Backend>,
    /// The history being written.
    pub recorder: Arc<Recorder>,
    /// Nodes that have answered.
    pub readiness: Readiness,
    /// Why the others have not.
    pub unready: Unready,
    /// How long nodes could not reach each other.
    pub outages: Outages,
    /// Connections that bypassed a link.
    pub bypasses: Arc<Bypasses>,
    /// Which links carried which writes.
    pub traffic: TrafficLog,
    /// The progress display.
    pub progress: Progress,
    /// The nodes' addresses, for probes.
    pub targets: Arc<Targets>,
    /// The number of clients. Probers are numbered after them.
    pub clients: u32,
    /// Where probes run.
    pub runtime: tokio::runtime::Handle,
    /// How long a node may take to answer.
    pub ready_within: Duration,
    /// Whether the run was asked to end.
    pub interrupt: Interrupt,
}

impl RunContext {
    /// Where and for what the traffic is searched.
    pub fn search_scope(&self) -> SearchScope<'_> {
        SearchScope { network: &self.network, written: self.targets.written(), epoch: self.recorder.clock() }
    }

    /// The writes that nodes have sent each other so far; `None`: that is not known.
    pub fn sent_so_far(&self) -> Option<SentWrites> {
        self.traffic.so_far(&self.search_scope()).ok().filter(|_| self.plan.offer.has(Capability::Messages))
    }

    /// Whether the client program or a library has made a mistake, or a node behind the router a slip, which ends the run.
    pub fn is_program_broken(&self) -> bool {
        self.programs.as_ref().is_some_and(|programs| programs.mistake().is_some())
            || self.targets.libraries().any(|library| library.mistake().is_some())
            || self.routing.as_ref().is_some_and(Routing::has_slipped)
    }

    /// What the nodes have lacked or got besides the load. Each may be the reason for a violation.
    pub fn doubts(&self) -> Vec<String> {
        let way_out = self
            .network
            .way_out()
            .map(|(node, what)| format!("{node} tried to reach {what}, which is not a part of the run"));
        let of_jobs = self.jobs.iter().flat_map(|jobs| jobs.doubts(&self.plan, &self.network));
        of_jobs.chain(way_out).chain(self.foreign_writer()).collect()
    }

    /// Whether nodes write to the real files of this machine, as they have no namespaces.
    pub(crate) fn has_common_files(&self) -> bool {
        self.plan.ids.iter().any(|id| self.hosts.of(id).is_none())
    }

    /// A job or a container without clients may have written the load's keys, unless those have a prefix of their own.
    fn foreign_writer(&self) -> Option<String> {
        let (plan, replicas) = (&self.plan, self.plan.replicas());
        let servers = plan.ids[replicas.len()..].iter().filter(|id| plan.container(id).is_some());
        let mut others =
            plan.jobs.iter().map(|job| &job.process.id).chain(servers).filter(|_| !self.targets.has_prefix());
        let has_sent = |id: &&String| {
            replicas.iter().any(|node| self.network.counters(id, node).is_ok_and(|it| it.bytes > 0))
        };
        others.find(has_sent).map(|id| {
            format!("{id} sent data to the store, and in the lab, with [[setup]] or without keys its writes cannot be told from the load's")
        })
    }

    /// Records those that are new, so that a check before the end of the run knows them too.
    pub(crate) fn record_doubts(&self) {
        self.doubts().into_iter().for_each(|why| self.record_doubt(why));
    }

    pub(crate) fn record_doubt(&self, why: String) {
        let mut known = self.doubted.lock();
        if !known.contains(&why) {
            self.recorder.doubt(&why);
            known.push(why);
        }
    }

    /// Tells the director, if there is one.
    pub(crate) fn tell(&self, input: impl FnOnce() -> Input) {
        // This fails once the director has ended.
        self.director.get().into_iter().zip([input]).for_each(|(director, input)| _ = director.send(input()));
    }

    /// Prepares for a fault that the workload did not have. The error says why it is not possible.
    pub fn admit(&self, fault: &ScheduledFault) -> Result<(), String> {
        if fault.cuts_clients(&self.plan.ids) && self.programs.is_none() {
            return Err("the clients have links only with a client program".to_owned());
        }
        if workload::fault::traced([fault]).reads
            && !self.plan.nodes.iter().all(|node| node.traced.is_some_and(|it| it.reads))
        {
            return Err("reads can fail only if the workload has a fault with `unreadable`".to_owned());
        }
        if fault.kills_process() && self.targets.port(0).is_none() {
            return Err(workload::fault::ONE_PROGRAM.to_owned());
        }
        match self.plan.offer.refusal(&fault.needs(&self.plan.ids)) {
            Some(why) => Err(format!("`{}` {why}", fault.f)),
            None => self.backend.admit(fault),
        }
    }

    /// Records and displays the start of a phase.
    pub fn phase(&self, phase: Phase) {
        self.recorder.nemesis(None, &Event::Phase(phase));
        self.progress.event(&RunEvent::Phase(phase));
    }

    /// How long the threads of `nodes` and of the harness have waited for a CPU.
    pub fn cpu_waits(&self, nodes: &[String]) -> CpuWaits {
        let all = nodes.iter().map(|node| Some(node.as_str())).chain([None]);
        all.map(|who| self.cluster.cpu_waits(who)).collect()
    }

    /// Whether `node` is reachable: at its client port or, for a console node, by its peers. A library must have answered.
    pub fn is_listening(&self, node: &str) -> bool {
        if self.routing.is_some() {
            return self.cluster.is_started(node);
        }
        if let Some(library) = self.targets.place_of(node).and_then(|place| self.targets.library(place)) {
            return library.is_ready();
        }
        let has_console =
            self.targets.place_of(node).is_some_and(|place| self.targets.console(place).is_some());
        let is_guessed = self.plan.node(node).is_some_and(|plan| plan.asked_ports.is_some());
        let may_use_udp = self.plan.place_of(node).is_some_and(|place| self.plan.is_only_guessed(place));
        self.backend.is_listening(node, has_console || is_guessed)
            || may_use_udp && self.network.listeners(node).is_some_and(|[_, datagrams]| !datagrams.is_empty())
            || is_guessed && !self.network.open_ports(node).is_empty()
    }

    /// A sentence on where a container listens, if that may be why clients do not reach it.
    pub fn unreached_port(&self, node: &str) -> Option<String> {
        self.network.machine(node)?.gateway()?;
        let ([all, _], open) = (self.network.listeners(node)?, self.network.open_ports(node));
        if let Some(own) = all.iter().find(|address| !open.contains(&address.port())) {
            return Some(format!(
                "it listens on {own}, which nobody outside its container reaches: have it listen on 0.0.0.0"
            ));
        }
        let ports: Vec<String> = open.iter().map(u16::to_string).collect();
        let is_open = self.plan.node(node)?.ports.first().is_some_and(|first| open.contains(first));
        (!open.is_empty() && (open.len() > 1 || !is_open)).then(|| {
            format!(
                "it listens on port {}: name the one for clients with --set compose.port=N",
                config::list(&ports, "and")
            )
        })
    }

    /// Starts `node`, records that, and returns its pid.
    pub fn start(self: &Arc<Self>, node: &str) -> Result<u32, String> {
        let guest =
            self.plan.node(node).map(|plan| &plan.process).filter(|process| process.container.is_some());
        if let Some(RenderedNode { argv, env, .. }) = self.situations.render_anew(&self.plan, node)? {
            // Those that only its first image has.
            let gone: Vec<_> =
                guest.iter().flat_map(|it| it.env.keys()).filter(|name| !env.contains_key(*name)).collect();
            self.cluster.invoke_as(node, argv, env, &gone).map_err(|error| error.to_string())?;
        }
        if let Some(process) = guest {
            // Each start of a container has new memory.
            let renewed = volumes::forget_memory(&process.mounts).and_then(|()| self.hosts.reboot(node));
            let kept = renewed.and_then(|()| self.machines.keep_volumes(node));
            kept.map_err(|error| format!("the volumes of {node} could not be prepared: {error}"))?;
        }
        self.write_kept(node)?;
        self.preparations[node].steps_done.store(0, Ordering::Relaxed);
        self.assertions.before_start(node);
        // First the links, as the node may be contacted as soon as it runs.
        self.network.node_up(node).map_err(|error| error.to_string())?;
        self.targets.restarting(node);
        let pid = match &self.routing {
            Some(routing) => routing.start(&self.cluster, node)?,
            None => self.cluster.start(node).map_err(|error| error.to_string())?,
        };
        self.unready.forget(node);
        self.readiness.started(node, pid);
        self.recorder.nemesis(Some(node), &Event::Start { pid: u64::from(pid) });
        self.progress.event(&RunEvent::NodeStarted { node: node.to_owned(), pid: u64::from(pid) });
        self.begin_hooks(node, pid);
        Ok(pid)
    }

    /// The address at which this process reaches a port of `node`.
    pub fn address(&self, node: &str, port: u16) -> Option<Address> {
        if let NodeRoute::Net(address) = self.backend.route(node, port) { Some(address) } else { None }
    }

    /// Keeps and displays why `node` is not ready. What follows an interruption may be its result.
    pub fn note_unready(&self, node: &str, why: &str) {
        if !self.interrupt.asked()
            && let Some(event) = self.unready.note(node, why, Instant::now())
        {
            self.progress.event(&event);
        }
    }

    /// Lets a node that is down, and whose files were set back, start as on a new machine.
    pub fn replace_machine(&self, node: &str) -> Result<(), String> {
        let mounted = self.hosts.replace(node);
        mounted
            .map_err(|error| format!("the private files of {node} could not be mounted again: {error}"))?;
        self.cluster.renew_boot_id(node).map_err(|error| error.to_string())
    }

    /// Records and displays the exit of a node's process.
    pub fn note_exit(&self, node: &str, exit: &Exit, expected: bool) {
        // Schedulers such as Slurm send SIGTERM to the nodes as well as to the harness.
        let expected = expected || self.interrupt.asked();
        self.readiness.ended(node);
        self.outages.note(&[node], false, Instant::now());
        if let Some(place) = self.targets.place_of(node) {
            self.targets.leaders().gone(place);
        }
        if let Err(error) = self.network.node_down(node) {
            self.progress.event(&RunEvent::Warning(error.to_string()));
        }
        // A node that is asked to stop may crash while it does.
        let ended =
            Life { ended_ns: Some(0), expected, signal: exit.signal, code: exit.code, ..Life::default() };
        let log = if End::of(&ended) == Some(End::Ordered) { Vec::new() } else { exit.log.clone() };
        self.recorder.nemesis(Some(node), &Event::Exit { exit: exit.how(), expected, log });
        self.machines.logs(node).into_iter().for_each(|logs| logs.search(true));
        self.tell(|| Input::Exited { node: node.to_owned(), expected });
        let how = match (exit.signal, exit.code) {
            (Some(signal), _) => format!("signal {signal}"),
            (None, Some(code)) => format!("exit code {code}"),
            (None, None) => "unknown cause".to_owned(),
        };
        self.progress.event(&RunEvent::NodeExited { node: node.to_owned(), expected, how });
    }
}
