//! Applying faults to the cluster and the links, and recording them.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::Sender;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tracer::{Counts, Disk, Skew, Tracer};

pub use crate::context::{Readiness, RunContext};
use crate::drive::commands::Purpose;
use crate::drive::happening::Input;
use crate::start::client_ports;
use crate::start::hooks;
use crate::start::introduce::introduce;
use crate::start::libraries;
use crate::start::setup_steps;
use crate::time_limit::{CpuAwareTimeout, Idleness};
use checks::Capability;
use clients::load::Prober;
use clients::traffic::Passage;
use cluster::{Change, NodeState, Tracing};
use histories::history::Maintenance;
use histories::history::machine::{MachineEvidence, Seen};
use histories::history::nemesis::{Edge, Event, FaultChange, LinkTotals};
use network::{Aftermath, LinkPolicy};
use reports::progress::RunEvent;
use workload::fault::files::FileChange;
use workload::fault::world::{
    Exit, LeaderStatus, Machines, Message, NodeSignal, STOP_GRACE, Standing, Way, World,
};
use workload::fault::{AtCall, CLIENTS, Hit, HowDown, Impairment};

impl RunContext {
    /// Polls `node` until it answers, its process ends or the time is up; records when it is ready.
    pub async fn await_ready(self: Arc<Self>, place: usize, node: String, pid: u32) -> Result<(), String> {
        let started = Instant::now();
        let plan = self.plan.nodes.get(place).ok_or_else(|| format!("there is no node number {place}"))?;
        if let Some(library) = self.targets.library(place) {
            libraries::await_answer(&self, library, plan.ready_within, pid).await?;
            if plan.ready.is_none() {
                return self.note_ready(node, pid, started);
            }
        }
        let mut prober = Prober::new(&self.targets, self.clients, place).filter(|_| plan.ready.is_none());
        if let Some(routing) = &self.routing {
            introduce(&self, routing, place, pid).await;
        }
        let mut last = String::from("nothing came");
        let nodes = [node.clone()];
        let time_limit = CpuAwareTimeout::new(plan.ready_within, &self, &nodes);
        // A node on a console whose protocol has no readiness request is ready once its port is open, as earlier
        // messages of its peers would be lost. One that is idle, apart from timers, will not open a port.
        let until_open = CpuAwareTimeout::new(self.ready_within / 2, &self, &nodes);
        let mut idleness = Idleness::default();
        let typed_at = self.targets.console(place).is_some();
        let mut is_open = || {
            let open = self.is_listening(&node);
            if open || !typed_at {
                return open;
            }
            // It may never be idle. But if declared ready too early, it is blamed for missed messages.
            until_open.is_over() || idleness.lasts(&self, &nodes[0], self.ready_within)
        };
        let lacks_readiness = prober.as_ref().map_or(plan.ready.is_none(), Prober::lacks_readiness);
        let may_lack_a_port = typed_at && lacks_readiness;
        while self.readiness.awaits(&node, pid) && (may_lack_a_port || !time_limit.is_over()) {
            if self.is_program_broken() {
                break;
            }
            let hooks = hooks::outcome(&self, &node, pid).transpose()?;
            let prepared = match hooks {
                Some(()) => client_ports::find(&self, place, until_open.is_over()).await,
                None => Err("its `post-start` has not ended".to_owned()),
            };
            let is_over = || !self.readiness.awaits(&node, pid) || time_limit.is_over();
            let prepared = match prepared {
                Ok(()) => setup_steps::after_start(&self, place, is_over).await,
                unprepared => unprepared,
            };
            let answer = match (&mut prober, &plan.ready) {
                _ if prepared.is_err() => prepared,
                (Some(prober), _) if self.may_be_asked(&node) => prober.ready().await,
                (Some(_), _) => Err("it, or another node, has opened no port".to_owned()),
                (None, Some(command)) => self.ask_whether_ready(&node, command, is_over).await,
                (None, None) => Ok(()),
            };
            match answer {
                Ok(()) if lacks_readiness && !is_open() => last = String::from("it has opened no port"),
                // It has become a daemon: a child answers until the exit of the main process is processed.
                Ok(()) if !self.cluster.state(&node).is_some_and(NodeState::is_alive) => {
                    last = String::from("its main process has ended");
                }
                Ok(()) => return self.note_ready(node, pid, started),
                Err(why) => last = why,
            }
            self.note_unready(&node, &last);
            // A daemon's process seems to end while it changes its parent, so only a confirmed exit ends the wait.
            if !self.cluster.is_started(&node) {
                break;
            }
            tokio::time::sleep(READY_POLL).await;
        }
        Err(last)
    }

    /// The same for a start under faults. These may keep a node from being ready, or from taking its steps, beyond any time limit.
    async fn await_return(self: Arc<Self>, place: usize, node: String, pid: u32) {
        // The others would get their first message twice.
        let has_port = self.routing.is_none() && self.targets.library(place).is_none();
        while Arc::clone(&self).await_ready(place, node.clone(), pid).await.is_err()
            && has_port
            && self.readiness.awaits(&node, pid)
        {
            tokio::time::sleep(COMMAND_PAUSE).await;
        }
    }

    fn note_ready(&self, node: String, pid: u32, started: Instant) -> Result<(), String> {
        self.network.node_answered(&node).map_err(|error| error.to_string())?;
        let record = || _ = self.recorder.nemesis(Some(&node), &Event::Ready {});
        if self.readiness.answered(&node, pid, record) {
            self.unready.forget(&node);
            self.tell(|| Input::Ready(node.clone()));
            self.outages.note(&[&node], true, Instant::now());
            self.progress.event(&RunEvent::NodeReady { node, after: started.elapsed() });
        }
        Ok(())
    }

    /// Whether to ask if `node` is ready. A client program may connect to all nodes when it starts, so it is first started
    /// when all listen.
    fn may_be_asked(&self, node: &str) -> bool {
        let Some(programs) = self.programs.as_ref().filter(|_| self.targets.protocol().has("ready")) else {
            return true;
        };
        // Neither spares nor nodes that wait for this one will listen.
        let is_awaited = |other: &str| {
            let plan = self.plan.place_of(other).map(|place| &self.plan.nodes[place]);
            plan.is_some_and(|plan| {
                !plan.is_spare && (plan.after.is_empty() || self.cluster.is_started(other))
            })
        };
        self.is_listening(node)
            && (programs.has_answered()
                || programs.nodes().all(|other| self.is_listening(other) || !is_awaited(other)))
    }

    /// Runs the `ready` command of `node` once, unless the wait `is_over` before its end.
    async fn ask_whether_ready(
        &self,
        node: &str,
        command: &[String],
        is_over: impl Fn() -> bool,
    ) -> Result<(), String> {
        let which = (node, Purpose::Readiness, "its `ready` command");
        let outcome = self.must_succeed(which, (command.to_vec(), Default::default()), is_over).await;
        if outcome.is_err() {
            tokio::time::sleep(COMMAND_PAUSE).await;
        }
        outcome
    }
}

/// How often a starting node is polled. More often would slow down small machines that start several interpreters at
/// once.
const READY_POLL: Duration = Duration::from_millis(10);
/// The pause after a `ready` command that has failed. Starting a program costs far more than a request.
const COMMAND_PAUSE: Duration = Duration::from_millis(200);

/// The real cluster and network, in contrast to those simulated in tests.
#[derive(Clone)]
pub struct RealWorld {
    /// State shared with other threads.
    pub shared: Arc<RunContext>,
    /// Node ids, in the workload's order.
    pub nodes: Vec<String>,
    /// Reports to the nemesis whether a start succeeded.
    pub nemesis: Sender<Message>,
}

impl World for RealWorld {
    fn signal(&mut self, orders: &[(&str, NodeSignal)]) -> Vec<Option<u32>> {
        for (node, order) in orders {
            match order {
                // The links of a killed node refuse connections at once. Sending the signal reports an unknown node.
                NodeSignal::End(HowDown::Kill) => drop(self.shared.network.node_down(node)),
                NodeSignal::End(HowDown::Stop) => {}
                NodeSignal::Pause | NodeSignal::Resume => {
                    self.shared.outages.note(&[*node], *order == NodeSignal::Resume, Instant::now());
                }
            }
        }
        let signal = |order| match order {
            NodeSignal::End(HowDown::Kill) => Signal::SIGKILL,
            NodeSignal::End(HowDown::Stop) => Signal::SIGTERM,
            NodeSignal::Pause => Signal::SIGSTOP,
            NodeSignal::Resume => Signal::SIGCONT,
        };
        let is_asked = |(node, order): &(&str, NodeSignal)| {
            let container =
                self.shared.plan.container(node).filter(|_| *order == NodeSignal::End(HowDown::Stop));
            container.is_some_and(|it| it.stop_signal.is_some() || !it.pre_stop.is_empty())
        };
        let signals: Vec<_> =
            orders.iter().filter(|it| !is_asked(it)).map(|(node, order)| (*node, signal(*order))).collect();
        let mut sent = self.promptly(|shared| shared.cluster.signal_together(&signals)).into_iter();
        let pid = |order: &(&str, NodeSignal)| match is_asked(order) {
            true => hooks::stop(&self.shared, order.0),
            false => Some(sent.next()?.ok()?.pid),
        };
        orders.iter().map(pid).collect()
    }

    fn processes(&self, node: &str) -> Vec<(u32, Vec<String>)> {
        self.shared.cluster.named_processes(node)
    }

    fn hit(&mut self, node: &str, pids: &[u32], hit: Hit) {
        let RunContext { cluster, recorder, readiness, outages, .. } = &*self.shared;
        let signal = match hit {
            Hit::Kill => Signal::SIGKILL,
            Hit::Pause => Signal::SIGSTOP,
            Hit::Resume => Signal::SIGCONT,
        };
        // One may have ended meanwhile.
        pids.iter().for_each(|pid| _ = kill(Pid::from_raw(pid.cast_signed()), signal));
        outages.note(&[node], hit == Hit::Resume, Instant::now());
        // It may have held all that the node knew, and the rest of the node may go on serving: just as after a quick restart.
        if let Some(pid) = cluster.pid(node).filter(|main| hit == Hit::Kill && !pids.contains(main)) {
            let exit = Exit { pid, signal: Some(signal as i32), ..Exit::default() }.how();
            recorder.nemesis(Some(node), &Event::Exit { exit, expected: true, log: Vec::new() });
            recorder.nemesis(Some(node), &Event::Start { pid: u64::from(pid) });
            readiness.ended(node);
        }
    }

    fn ask_again(&mut self, node: &str) {
        let shared = &self.shared;
        if let Some((place, pid)) = shared.plan.place_of(node).zip(shared.cluster.pid(node)) {
            shared.readiness.started(node, pid);
            shared.preparations[node].steps_done.store(0, Ordering::Relaxed);
            shared.runtime.spawn(Arc::clone(shared).await_return(place, node.to_owned(), pid));
        }
    }

    fn stop_within(&self, node: &str) -> Duration {
        self.shared.plan.node(node).map_or(STOP_GRACE, |plan| plan.stop_within)
    }

    fn restarts(&self, node: &str, exit: &Exit) -> bool {
        self.shared.plan.node(node).is_some_and(|plan| plan.restart.applies(exit.code))
    }

    fn retransmitted(&self, from: &str, to: &str) -> u64 {
        self.shared.backend.retransmitted(from, to)
    }

    fn start(&mut self, node: &str) {
        let place = self.nodes.iter().position(|id| id == node);
        let (shared, nemesis, id) = (Arc::clone(&self.shared), self.nemesis.clone(), node.to_owned());
        let start = move || {
            let started = shared.start(&id);
            if let (Ok(pid), Some(place)) = (&started, place) {
                shared.runtime.spawn(Arc::clone(&shared).await_return(place, id.clone(), *pid));
            }
            drop(shared);
            // The nemesis waits for this message before it ends.
            let _ = nemesis.send(Message::Started(id, started));
        };
        let name = format!("start of {node}");
        if let Err(error) = std::thread::Builder::new().name(name).spawn(start) {
            let _ = self.nemesis.send(Message::Started(node.to_owned(), Err(error.to_string())));
        }
    }

    fn is_stopped(&self, node: &str) -> bool {
        self.shared.cluster.state(node) == Some(NodeState::Stopped)
    }

    fn change_links(&mut self, changes: &[(&Way, &[Impairment])]) {
        let changes =
            Vec::from_iter(changes.iter().map(|(way, impairments)| (*way, LinkPolicy::compose(impairments))));
        for ((from, to, port), policy) in &changes {
            self.shared.outages.note_at(
                &[from, to],
                port.as_deref(),
                !(policy.cut || policy.reset),
                Instant::now(),
            );
        }
        if changes.is_empty() {
            return;
        }
        if let Err(why) = self.promptly(|shared| shared.backend.change_links(&changes)) {
            self.shared.progress.event(&RunEvent::Warning(why));
        }
    }

    fn is_impatient(&self, node: &str) -> bool {
        self.shared.is_impatient(node)
    }

    fn take_aftermath(&mut self) -> Aftermath {
        self.shared.backend.take_aftermath()
    }

    fn link_totals(&self, from: &str, to: &str) -> LinkTotals {
        LinkTotals {
            bypasses: self.shared.bypasses.seen(from, to),
            ..self.shared.backend.link_totals(from, to)
        }
    }

    fn leader(&self) -> LeaderStatus {
        let leaders = self.shared.targets.leaders();
        match leaders.leader_id() {
            Some(id) => LeaderStatus::Node(id.to_string()),
            None if leaders.are_unknowable() => LeaderStatus::NotReported,
            None => LeaderStatus::NoLeader,
        }
    }

    fn all_leading(&self) -> Vec<String> {
        self.shared.targets.leaders().all_leading().iter().map(ToString::to_string).collect()
    }

    fn writes_under_way(&self, node: &str) -> u64 {
        let place = self.nodes.iter().position(|id| id == node);
        place.map_or(0, |place| self.shared.targets.live().writing(place))
    }

    fn standings(&self) -> Vec<Standing> {
        let targets = &self.shared.targets;
        let claims = targets.leaders().claims().into_iter().enumerate();
        let standings = claims.map(|(place, (role, term))| Standing {
            is_candidate: role.as_deref() == Some("candidate"),
            term,
            acknowledged: targets.live().acknowledged(place),
        });
        standings.collect()
    }

    fn passages(&self) -> Vec<Passage> {
        self.shared.traffic.latest(&self.shared.search_scope())
    }

    fn record(&mut self, f: &str, change: FaultChange) {
        let id = change.fault;
        let shown = match change.edge {
            Edge::Begin => {
                RunEvent::FaultBegan { id, label: change.label.clone(), target: change.target.clone() }
            }
            Edge::End => RunEvent::FaultEnded {
                id,
                took_effect: change.took_effect.unwrap_or_default(),
                is_work: Maintenance::of(f).is_some(),
            },
        };
        self.shared.tell(|| Input::Fault(f.to_owned(), Box::new(change.clone())));
        self.shared.recorder.nemesis(None, &Event::Fault { f: f.to_owned(), value: Box::new(change) });
        self.shared.progress.event(&shown);
    }

    fn exited(&mut self, node: &str, exit: &Exit, expected: bool) {
        self.shared.note_exit(node, exit, expected);
    }
}

impl RealWorld {
    /// Does what the history says has just happened.
    fn promptly<T>(&self, work: impl FnOnce(&RunContext) -> T) -> T {
        let (began, done) = (Instant::now(), work(&self.shared));
        self.shared.backend.note_delay(began.elapsed());
        done
    }

    fn change(&self, node: &str, change: Change) {
        self.promptly(|shared| shared.machines.change(node, change));
    }

    fn tracer(&self, node: &str) -> Option<&Tracer> {
        self.shared.machines.tracer(node)
    }
}

impl Machines for RealWorld {
    fn stall_syncs(&mut self, node: &str) {
        self.change(node, Change::StallSyncs);
    }

    fn stall_at(&mut self, node: &str, at: &AtCall, fault: u64) {
        let Some(tracer) = self.tracer(node) else { return };
        let (pattern, nemesis, node) = (at.path.clone(), self.nemesis.clone(), node.to_owned());
        let matches = move |path: &Path| pattern.as_ref().is_none_or(|pattern| pattern.matches(path));
        // Not the context: it owns the tracer, whose thread must not be the one that drops it.
        let shown = self.shared.machines.shortener(&node);
        // Sending fails once the nemesis has ended.
        let reached =
            move |path: PathBuf| drop(nemesis.send(Message::ReachedSync { fault, node, path: shown(&path) }));
        tracer.stall_at(fault, at.point, at.number, Box::new(matches), Box::new(reached));
    }

    fn remove_trap(&mut self, node: &str, fault: u64) {
        self.tracer(node).into_iter().for_each(|tracer| tracer.remove_trap(fault));
    }

    fn release_syncs(&mut self, node: &str) {
        self.change(node, Change::ReleaseSyncs);
    }

    fn lose_power(&mut self, node: &str, torn: Option<u64>) -> Result<Seen, String> {
        let RunContext { cluster, hosts, machines, targets, recorder, .. } = &*self.shared;
        hosts
            .reboot(node)
            .map_err(|error| format!("the shared memory of {node} could not be ended: {error}"))?;
        cluster.renew_boot_id(node).map_err(|error| error.to_string())?;
        // Nodes on hosts are not in it.
        drop(self.shared.network.lose_power(node));
        machines.record_reads(node, recorder);
        machines.lose_power(node, torn, targets.written(), recorder.clock())
    }

    fn unreached(&self, node: &str) -> Option<String> {
        self.shared.machines.unreached(node)
    }

    fn change_files(&mut self, node: &str, change: &FileChange, fault: u64) -> Result<Option<Seen>, String> {
        let RunContext { machines, recorder, .. } = &*self.shared;
        match change {
            FileChange::Damage(damage) => machines.damage(node, damage, fault, recorder),
            FileChange::Reset => {
                let seen = machines.reset(node)?;
                self.shared.replace_machine(node).map(|()| seen)
            }
        }
    }

    fn repair(&mut self, node: &str) -> Result<(), String> {
        self.shared.machines.repair(node, &self.shared.recorder)
    }

    fn has_disk(&self, node: &str) -> bool {
        self.shared.plan.place_of(node).is_some_and(|place| self.shared.plan.nodes[place].has_disk)
    }

    fn set_disk(&mut self, node: &str, disk: Disk) {
        self.change(node, Change::SetDisk(disk));
    }

    fn set_clock(&mut self, node: &str, skew: Skew) {
        self.change(node, Change::SetClock(skew));
    }

    fn counts(&self, node: &str) -> Counts {
        self.shared.machines.tracing(node).map(Tracing::counts).unwrap_or_default()
    }

    fn neighbours(&self, node: &str) -> Vec<String> {
        // Its peers then see its process end first, as may happen before a power loss too.
        if !self.shared.plan.offer.has(Capability::Messages) {
            return Vec::new();
        }
        let clients = self.shared.programs.iter().map(|_| CLIENTS.to_owned());
        self.nodes.iter().filter(|other| *other != node).cloned().chain(clients).collect()
    }

    fn record(&mut self, evidence: &MachineEvidence) {
        self.shared.machines.record(evidence, &self.shared.recorder);
    }
}
