//! The system from the start of the main phase until it is shut down: lifting faults, and waiting until the replicas
//! agree.

use std::cell::{Cell, RefCell};
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::runtime::Runtime;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::context::RunContext;
use crate::folder::Folder;
use crate::options::Options;
use crate::settle::{Depth, LastLook, written_keys};
use crate::start::{at, setup_steps};
use crate::time_limit::CpuAwareTimeout;
use checks::Capability;
use clients::load::{Extent, FinalOperations, LoadSpeed, Plan, Prober, Subscribers};
use histories::history::{History, Phase};
use loads::Replica;
use workload::fault::world::Message;
use workload::{Settle, Workload};

/// How often the run checks whether it should stop.
pub(crate) const WATCH_POLL: Duration = Duration::from_millis(10);

/// How long a killed process may take to exit: it cannot while it waits for a disk.
const HEAL_WITHIN: Duration = Duration::from_secs(60);

/// A node with a damaged file may refuse reads for this long, before the file is repaired.
const REFUSES_FOR: Duration = Duration::from_secs(2);

/// A running system under load.
pub struct Stage<'a> {
    pub workload: &'a Workload,
    /// The results folder.
    pub folder: &'a Folder,
    pub shared: &'a Arc<RunContext>,
    /// The operations of the clients.
    pub plan: &'a Arc<Plan>,
    /// Receives faults.
    pub nemesis: &'a Sender<Message>,
    /// The start of the main phase, to which the times of faults are relative.
    pub epoch: Instant,
    pub speed: &'a Arc<LoadSpeed>,
    /// Set to end the load, and with it the main phase.
    pub stop: &'a watch::Sender<bool>,
    pub(crate) options: &'a Options,
    pub(crate) runtime: &'a Runtime,
    pub(crate) subscribers: Option<&'a Subscribers>,
    pub(crate) lost: &'a Mutex<Option<String>>,
    /// Searches the traffic, except in the settle phase, which does so itself.
    pub(crate) traffic: &'a RefCell<JoinHandle<()>>,
}

impl Stage<'_> {
    /// Whether the run has to end without settling.
    pub fn is_cut_short(&self) -> bool {
        self.options.interrupt.asked()
            || self.shared.recorder.is_full()
            || self.is_lost()
            || self.shared.is_program_broken()
    }

    /// Whether the process that supervises the nodes was killed, or a host is lost.
    pub(crate) fn is_lost(&self) -> bool {
        self.lost.lock().is_some() || self.shared.backend.lost().is_some()
    }

    /// Waits until the connections between nodes have recovered from the faults: only then are these over.
    fn await_connections(&self) {
        while self.shared.backend.is_backing_off() && !self.is_cut_short() {
            std::thread::sleep(WATCH_POLL);
        }
    }

    /// Ends every fault, and waits until every node that was down has been started.
    pub(crate) fn heal(&self) -> Result<(), &'static str> {
        let (done, healed) = mpsc::channel();
        let heal_by = Instant::now() + HEAL_WITHIN;
        // Commands have time limits of their own.
        let has_nodes = self.shared.plan.offer.has(Capability::Processes);
        let _ = self.nemesis.send(Message::Heal(done));
        loop {
            match healed.recv_timeout(WATCH_POLL) {
                Ok(()) if self.shared.situations.changes().is_stuck => {
                    return Err("the `undo` of a `run` did not succeed, so that fault could not be lifted");
                }
                Ok(()) => return Ok(()),
                Err(RecvTimeoutError::Disconnected) => {
                    return Err("the fault injector is gone: faults could not be lifted");
                }
                // Without the warden no more exits are reported.
                Err(RecvTimeoutError::Timeout)
                    if has_nodes && (self.is_lost() || Instant::now() >= heal_by) =>
                {
                    return Err("a node that was killed did not end, so it could not be started again");
                }
                Err(RecvTimeoutError::Timeout) => {}
            }
        }
    }

    /// Waits for the nodes that were started. Returns false if it was cut short.
    pub(crate) fn await_nodes(&self) -> bool {
        let shared = self.shared;
        let longest = shared.plan.nodes.iter().map(|node| node.ready_within).max().unwrap_or_default();
        let time_limit = CpuAwareTimeout::new(longest, shared, &shared.plan.ids);
        let is_awaited =
            |node: &String| shared.targets.place_of(node).is_none_or(|place| shared.targets.is_member(place));
        while shared.readiness.waiting().iter().any(is_awaited) && !time_limit.is_over() {
            if self.is_cut_short() {
                return false;
            }
            std::thread::sleep(WATCH_POLL);
        }
        let doubts =
            shared.readiness.waiting().into_iter().filter_map(|node| setup_steps::doubt(shared, &node));
        doubts.for_each(|why| shared.record_doubt(why));
        true
    }

    /// The only node, if it does not run or does not answer reads since a file of it was damaged. No other can then show what was
    /// acknowledged. The reads are recorded, so that a repair hides nothing that it serves.
    fn refuses_damage(&self) -> Option<&String> {
        let (shared, load) = (self.shared, self.workload.load.kind);
        let [node] = &shared.plan.ids[..] else { return None };
        let is_readable = load.custom.is_none()
            && (matches!(load.replica, Replica::Values | Replica::Answers) || load.has_transactions());
        let answers = async || {
            let keys = written_keys(shared, self.plan);
            let has_state = load.replica == Replica::Values && shared.targets.protocol().shows_replicas();
            let is_shown = match Prober::new(&shared.targets, shared.clients, 0).filter(|_| has_state) {
                Some(mut prober) => prober.snapshot(&keys).await.snapshot.is_some(),
                None => true,
            };
            let settle = self.workload.settle;
            let patience = Settle { after: None, within: settle.within.min(REFUSES_FOR), ..settle };
            let mut finals = FinalOperations::new(self.plan, &shared.targets, Extent::Shared, &[]);
            let is_served =
                self.last_look(Depth::Once, &|| self.is_cut_short()).finish(&mut finals, patience).await;
            is_served == Some(true) && is_shown
        };
        let serves = || shared.readiness.is_ready(node) && (!is_readable || self.runtime.block_on(answers()));
        (shared.machines.can_repair(node) && !serves()).then_some(node)
    }

    /// Waits until the replicas agree. `goes_on`: the load may continue afterwards. Returns false if it was cut short.
    pub(crate) fn settle_after_heal(&self, goes_on: bool) -> Result<bool, String> {
        let shared = self.shared;
        self.await_connections();
        if !shared.plan.offer.has(Capability::Processes) {
            at::note_outages(shared, &self.workload.faults, self.epoch);
            at::await_nodes(shared, "after the load").map_err(|failure| failure.what)?;
        }
        let mut healed = Instant::now();
        let mut is_whole = self.await_nodes();
        if is_whole && let Some(node) = self.refuses_damage() {
            let _ = self.nemesis.send(Message::Repair(node.clone()));
            self.heal()?;
            healed = Instant::now();
            is_whole = self.await_nodes();
        }
        let is_settled = is_whole && self.settle(healed, goes_on)?;
        shared.plan.ids.iter().for_each(|node| shared.machines.record_reads(node, &shared.recorder));
        Ok(is_settled)
    }

    /// Performs the ending. Returns false if it was cut short.
    fn settle(&self, healed: Instant, goes_on: bool) -> Result<bool, String> {
        let (workload, failure) = (self.workload, Cell::new(Ok(())));
        self.traffic.borrow().abort();
        let restart = || {
            let _ = self.nemesis.send(Message::Restart);
            // A node may give up on a peer that is not up yet.
            (0..2).all(|_| self.heal().map_err(|why| failure.set(Err(why))).is_ok() && self.await_nodes())
        };
        // Maelstrom reads each node once, and counts these reads in the messages per operation.
        let is_counted = workload.client.maelstrom.as_ref().is_some_and(|spec| {
            workload.is_from_flags || workload.settle.after.is_some() || spec.goals != Default::default()
        });
        // A node may refuse to start with damaged files.
        let restarts = workload.ends_with_restart() && self.shared.machines.damaged().is_empty();
        let depth = match is_counted {
            true => Depth::Once,
            false if goes_on => Depth::Reads,
            false => Depth::Whole(restarts.then_some(&restart)),
        };
        let is_settled = self.last_look(depth, &|| self.is_cut_short()).perform(healed);
        Ok(failure.get().map(|()| is_settled)?)
    }

    fn last_look<'s>(&'s self, depth: Depth<'s>, cut_short: &'s dyn Fn() -> bool) -> LastLook<'s> {
        let Stage { workload, shared, plan, subscribers, runtime, .. } = *self;
        LastLook { workload, shared, plan, subscribers, runtime, depth, cut_short }
    }

    /// Settles as at the end of a run, then returns to the main phase. The load must be stopped. Returns the history
    /// after settling, which is that of a complete run.
    pub fn settle_meanwhile(&self) -> Result<History, String> {
        self.shared.phase(Phase::Heal);
        let settled = self.heal().map_err(str::to_owned).and_then(|()| self.settle_after_heal(true));
        if settled == Ok(true) {
            self.shared.phase(Phase::Done);
        }
        let history = self.shared.recorder.history_from(0);
        self.shared.phase(Phase::Main);
        self.traffic.replace(search_traffic(self.runtime, self.shared));
        match settled {
            Ok(true) => history.map_err(|error| error.to_string()),
            Ok(false) => Err("the run is ending".to_owned()),
            Err(why) => Err(why),
        }
    }
}

/// Searches the traffic for writes until it is aborted.
pub(crate) fn search_traffic(runtime: &Runtime, shared: &Arc<RunContext>) -> JoinHandle<()> {
    let shared = Arc::clone(shared);
    runtime.spawn(async move { shared.traffic.watch(&shared.search_scope()).await })
}
