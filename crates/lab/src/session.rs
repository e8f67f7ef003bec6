//! The running system of a session: its faults, its load, the state of its nodes.

use std::collections::{BTreeMap, HashSet};
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::mpsc::Sender;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde_json::{Value as Json, json};

use super::Refusal;
use super::fault::{self, ManualFault};
use clients::load::SingleRequest;
use clients::load::{LoadSpeed, ManualClient, OpenOperation, Plan};
use histories::history::machine::Harm;
use histories::history::{Impact, Name, Value};
use network::LinkPolicy;
use reports::progress::RunEvent;
use run::context::RunContext;
use run::drive::stage::Stage;
use workload::fault::Traced;
use workload::fault::roster::Roster;
use workload::fault::world::Message;
use workload::{LEADER, ScheduledRequest};

/// The most faults of a session.
const MAX_FAULTS: usize = 10_000;
/// Maximum manual requests per session.
const MAX_REQUESTS: usize = 10_000;
/// The most ended faults that are shown.
const PAST_FAULTS: usize = 50;
/// Maximum rate, in operations per second.
const MAX_RATE: f64 = 100_000.0;

/// Whether `fault` has one of `impacts` on `node`.
fn affects(fault: &ManualFault, impacts: &[Impact], node: &str) -> bool {
    Impact::of(fault.f).is_some_and(|impact| impacts.contains(&impact))
        && fault.target.iter().any(|target| target == node)
}

/// A weak handle to the running system: it does not keep the run alive.
pub(super) struct Session {
    /// The ids of the nodes.
    pub nodes: Vec<String>,
    /// The results folder.
    pub folder: PathBuf,
    pub plan: Arc<Plan>,
    pub kind: &'static loads::Load,
    shared: Weak<RunContext>,
    nemesis: Mutex<Sender<Message>>,
    epoch: Instant,
    /// The start of the main phase, since the start of the run.
    began: Duration,
    roster: Roster,
    seed: u64,
    traced: Traced,
    speed: Arc<LoadSpeed>,
    load: Mutex<Load>,
    faults: Mutex<Vec<ManualFault>>,
    experiment: AtomicU32,
    /// Increases with each change of the faults or requests.
    changes: AtomicU64,
    /// Whether all faults are being lifted; new ones are rejected.
    settling: AtomicBool,
    /// By node: the client for manual requests.
    pub clients: Vec<tokio::sync::Mutex<Option<ManualClient>>>,
    requests: Mutex<Vec<ManualRequest>>,
    is_for_test: bool,
    /// The operations that a test has begun and not ended, by their index in the history.
    pub open: Mutex<BTreeMap<u64, OpenOperation>>,
    /// What those and the requests have written, with its key.
    pub written: Mutex<HashSet<(Arc<str>, Value)>>,
}

/// A request of this session.
#[derive(Clone, Debug)]
pub(super) struct ManualRequest {
    /// Timed from the start of the main phase; the node is given by role if it was leader.
    pub scheduled: ScheduledRequest,
    /// As in [`ManualFault`](super::fault::ManualFault).
    pub experiment: u32,
}

/// The requested load.
#[derive(Clone, Copy, Debug, PartialEq, serde::Serialize)]
pub(super) struct Load {
    pub running: bool,
    /// Operations per second.
    pub rate: f64,
}

impl Session {
    pub fn new(stage: &Stage<'_>, is_for_test: bool) -> Self {
        let nodes = stage.workload.roster.replicas().to_vec();
        Self {
            folder: stage.folder.root().to_owned(),
            plan: Arc::clone(stage.plan),
            kind: stage.workload.load.kind,
            shared: Arc::downgrade(stage.shared),
            nemesis: Mutex::new(stage.nemesis.clone()),
            epoch: stage.epoch,
            began: stage.epoch - stage.shared.recorder.clock(),
            roster: stage.workload.roster.clone(),
            seed: stage.workload.seed,
            traced: stage.workload.traced,
            speed: Arc::clone(stage.speed),
            load: Mutex::new(Load { running: false, rate: stage.plan.rate() }),
            faults: Mutex::default(),
            experiment: AtomicU32::new(0),
            changes: AtomicU64::new(0),
            settling: AtomicBool::new(false),
            clients: nodes.iter().map(|_| tokio::sync::Mutex::default()).collect(),
            requests: Mutex::default(),
            is_for_test,
            open: Mutex::default(),
            written: Mutex::default(),
            nodes,
        }
    }

    /// The system.
    ///
    /// # Errors
    /// It has ended.
    pub fn shared(&self) -> Result<Arc<RunContext>, Refusal> {
        self.shared.upgrade().ok_or_else(|| Refusal::conflict("the cluster has ended"))
    }

    /// The time since the start of the main phase.
    pub fn elapsed(&self) -> Duration {
        self.epoch.elapsed()
    }

    /// The index of a node.
    ///
    /// # Errors
    /// There is none with this id.
    pub fn place(&self, node: &str) -> Result<usize, Refusal> {
        let place = self.nodes.iter().position(|id| id == node);
        place.ok_or_else(|| {
            Refusal::unknown(format!("there is no node {node}: the nodes are {}", self.nodes.join(", ")))
        })
    }

    pub fn tell(&self, message: Message) {
        // Fails once the run has ended.
        let _ = self.nemesis.lock().send(message);
    }

    // Faults.

    /// Begins a fault; returns its number.
    ///
    /// # Errors
    /// The request is invalid, or the cluster is settling.
    pub fn begin(&self, body: &Json) -> Result<u64, Refusal> {
        self.must_not_settle()?;
        let shared = self.shared()?;
        let mut faults = self.faults.lock();
        if faults.len() >= MAX_FAULTS {
            return Err(Refusal::conflict(format!("a session can have {MAX_FAULTS} faults")));
        }
        let mut roster = self.roster.clone();
        roster.members.spare.clone_from(&shared.situations.changes().outside);
        let mut scheduled = fault::decode(body, &roster, (self.elapsed(), self.seed), self.is_for_test)
            .map_err(Refusal::invalid)?;
        shared.admit(&scheduled).map_err(Refusal::conflict)?;
        let loses_files = Harm::of(scheduled.f) == Some(Harm::LosesFiles);
        if loses_files && !shared.plan.nodes.iter().all(|node| node.may_be_reset) {
            let why = format!(
                "`{}` needs the nodes' first files: start the lab with a workload that has this fault",
                scheduled.f
            );
            return Err(Refusal::conflict(why));
        }
        let needed = workload::fault::traced([&scheduled]);
        if needed.disk && !self.traced.disk || needed.clock && !self.traced.clock {
            let why = format!("`{}` needs nodes that are traced: start the lab with --trace", scheduled.f);
            return Err(Refusal::conflict(why));
        }
        scheduled.id = faults.len() as u64;
        faults.push(ManualFault {
            id: scheduled.id,
            f: scheduled.f,
            at: scheduled.at,
            has_begun: false,
            ended: None,
            did_nothing: false,
            label: scheduled.label.clone(),
            target: scheduled.target.clone(),
            scheduled: scheduled.clone(),
            leader: shared.targets.leaders().leader_id().map(|id| id.to_string()),
            experiment: self.experiment.load(Ordering::Relaxed),
        });
        let id = scheduled.id;
        self.changes.fetch_add(1, Ordering::Relaxed);
        self.tell(Message::Schedule(Box::new(scheduled)));
        Ok(id)
    }

    /// Ends a fault.
    ///
    /// # Errors
    /// There is no such active fault.
    pub fn lift(&self, id: u64) -> Result<(), Refusal> {
        if !self.in_force().iter().any(|fault| fault.id == id) {
            return Err(Refusal::unknown(format!("there is no fault {id} in force")));
        }
        self.tell(Message::End(id));
        Ok(())
    }

    /// Ends all faults, or those with one of `impacts` on `node`. Returns their numbers.
    pub fn lift_all(&self, of: Option<(&[Impact], &str)>) -> Vec<u64> {
        let meant = |fault: &ManualFault| of.is_none_or(|(impacts, node)| affects(fault, impacts, node));
        let ids: Vec<u64> =
            self.in_force().iter().filter(|fault| meant(fault)).map(|fault| fault.id).collect();
        ids.iter().for_each(|id| self.tell(Message::End(*id)));
        ids
    }

    /// Lifts all faults that keep `node` down, and restarts it if it crashed.
    pub fn start(&self, node: &str) {
        self.lift_all(Some((&[Impact::EndsProcess], node)));
        self.tell(Message::Start(node.to_owned()));
    }

    /// Ends everything that pauses `node`.
    pub fn resume(&self, node: &str) -> Vec<u64> {
        self.lift_all(Some((&[Impact::PausesProcess, Impact::SlowsProcess], node)))
    }

    /// All faults so far.
    pub fn faults(&self) -> Vec<ManualFault> {
        self.faults.lock().clone()
    }

    /// The one with this number.
    pub fn fault(&self, id: u64) -> Option<ManualFault> {
        self.faults.lock().get(usize::try_from(id).ok()?).cloned()
    }

    fn in_force(&self) -> Vec<ManualFault> {
        self.faults.lock().iter().filter(|fault| fault.ended.is_none()).cloned().collect()
    }

    /// Increases with each change of the faults or requests.
    pub fn changes(&self) -> u64 {
        self.changes.load(Ordering::Relaxed)
    }

    /// Updates the faults.
    pub fn note(&self, event: &RunEvent) {
        let (RunEvent::FaultBegan { id, .. } | RunEvent::FaultEnded { id, .. }) = event else { return };
        let mut faults = self.faults.lock();
        let Some(fault) = faults.iter_mut().find(|fault| fault.id == *id) else { return };
        match event {
            RunEvent::FaultBegan { label, target, .. } => {
                (fault.label, fault.target, fault.has_begun) = (label.clone(), target.clone(), true);
            }
            _ => {
                fault.did_nothing = matches!(event, RunEvent::FaultEnded { took_effect: false, .. });
                fault.ended = Some(self.elapsed());
            }
        }
        self.changes.fetch_add(1, Ordering::Relaxed);
    }

    /// Called after the cluster has settled.
    pub fn experiment_ended(&self) {
        self.experiment.fetch_add(1, Ordering::Relaxed);
    }

    // Requests.

    /// Notes a request that is sent to `node` now.
    ///
    /// # Errors
    /// It repeats an earlier write, or there are too many requests.
    pub fn note_request(
        &self,
        shared: &RunContext,
        node: &str,
        request: &SingleRequest,
    ) -> Result<(), Refusal> {
        let mut requests = self.requests.lock();
        if requests.len() >= MAX_REQUESTS {
            return Err(Refusal::conflict(format!(
                "a session can have {MAX_REQUESTS} requests beside its load"
            )));
        }
        request.add_new(&mut self.written.lock())?;
        let leads = shared.targets.leaders().leader_id().as_deref() == Some(node);
        let node = if leads { LEADER } else { node }.to_owned();
        let scheduled =
            ScheduledRequest { at: self.elapsed(), node, request: request.clone(), premise: String::new() };
        requests.push(ManualRequest { scheduled, experiment: self.experiment.load(Ordering::Relaxed) });
        self.changes.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }

    /// All requests so far.
    pub fn requests(&self) -> Vec<ManualRequest> {
        self.requests.lock().clone()
    }

    // The load.

    /// Changes the load.
    ///
    /// # Errors
    /// The rate is out of range.
    pub fn set_load(&self, running: Option<bool>, rate: Option<f64>) -> Result<Load, Refusal> {
        if rate.is_some_and(|rate| !(0.1..=MAX_RATE).contains(&rate)) {
            return Err(Refusal::invalid(format!(
                "expected a rate from 0.1 to {MAX_RATE} operations per second"
            )));
        }
        let mut load = self.load.lock();
        *load = Load { running: running.unwrap_or(load.running), rate: rate.unwrap_or(load.rate) };
        self.apply(*load);
        Ok(*load)
    }

    pub fn load(&self) -> Load {
        *self.load.lock()
    }

    /// While settling, the load is paused, and faults and requests are rejected.
    pub fn set_settling(&self, settling: bool) {
        self.settling.store(settling, Ordering::Release);
        self.apply(self.load());
    }

    fn apply(&self, load: Load) {
        let runs = load.running && !self.settling.load(Ordering::Acquire);
        self.speed.set(if runs { load.rate / self.plan.rate() } else { 0.0 });
    }

    /// The number of operations in flight.
    pub fn in_flight(&self) -> u64 {
        let Some(shared) = self.shared.upgrade() else { return 0 };
        (0..self.nodes.len()).map(|place| shared.targets.live().in_flight(place)).sum()
    }

    /// # Errors
    /// The cluster is settling.
    pub fn must_not_settle(&self) -> Result<(), Refusal> {
        match self.settling.load(Ordering::Acquire) {
            true => Err(Refusal::conflict(
                "the cluster is settling: all faults are lifted, and nothing is written",
            )),
            false => Ok(()),
        }
    }

    // The state.

    /// `up`, `starting`, `paused`, `slow` or `down`.
    pub fn state(&self, shared: &RunContext, node: &str) -> &'static str {
        let under = |impact: Impact| self.in_force().iter().any(|fault| affects(fault, &[impact], node));
        if !shared.cluster.is_started(node) {
            "down"
        } else if under(Impact::PausesProcess) {
            "paused"
        } else if shared.readiness.waiting().iter().any(|waiting| waiting == node) {
            "starting"
        } else if under(Impact::SlowsProcess) {
            "slow"
        } else {
            "up"
        }
    }

    /// The nodes as JSON.
    pub fn describe_nodes(&self, shared: &RunContext) -> Vec<Json> {
        let leaders = shared.targets.leaders();
        let leader = leaders.leader_id();
        let claims = leaders.claims();
        let mut clocks = self.in_force();
        clocks.retain(|fault| Harm::of(fault.f) == Some(Harm::MovesClock));
        let describe = |(place, (role, term)): (usize, (Option<Name>, Option<u64>))| {
            let node = &self.nodes[place];
            let host = shared.network.machine(node).map_or(Ipv4Addr::LOCALHOST, |machine| machine.address);
            json!({
                "id": node,
                "host": host,
                "port": shared.targets.port(place),
                "state": self.state(shared, node),
                "member": shared.targets.is_member(place),
                "pid": shared.cluster.pid(node).filter(|_| shared.cluster.is_started(node)),
                "role": role,
                "term": term,
                "leads": leader.as_deref() == Some(node),
                "wrong_clock": clocks.iter().any(|fault| fault.target.contains(node)),
            })
        };
        claims.into_iter().enumerate().map(describe).collect()
    }

    /// The impaired links as JSON.
    pub fn describe_links(&self, shared: &RunContext) -> Vec<Json> {
        let mut links = Vec::new();
        for (from, to) in self.links() {
            let Ok(policy) = shared.network.policy(from, to) else { continue };
            if policy != LinkPolicy::default() {
                links.push(json!({
                    "from": from,
                    "to": to,
                    "cut": policy.cut || policy.reset,
                    "label": label(&policy),
                }));
            }
        }
        links
    }

    /// Whether nodes have exchanged datagrams; datagram faults do not affect connections.
    pub fn has_datagrams(&self, shared: &RunContext) -> bool {
        let mut counters = self.links().filter_map(|(from, to)| shared.network.counters(from, to).ok());
        counters.any(|counters| counters.datagrams > 0)
    }

    /// All ordered pairs of nodes.
    pub fn links(&self) -> impl Iterator<Item = (&str, &str)> {
        let pairs = self.nodes.iter().flat_map(|from| self.nodes.iter().map(move |to| (from, to)));
        pairs.filter(|(from, to)| from != to).map(|(from, to)| (from.as_str(), to.as_str()))
    }

    /// The active faults as JSON.
    pub fn describe_faults(&self) -> Vec<Json> {
        self.in_force().iter().map(|fault| self.describe_fault(fault)).collect()
    }

    /// The last faults that have ended, as JSON.
    pub fn describe_past_faults(&self) -> Vec<Json> {
        let faults = self.faults();
        let past: Vec<_> = faults.iter().filter(|fault| fault.ended.is_some()).collect();
        let recent = &past[past.len().saturating_sub(PAST_FAULTS)..];
        recent.iter().map(|fault| self.describe_fault(fault)).collect()
    }

    fn describe_fault(&self, fault: &ManualFault) -> Json {
        let time = |time: Duration| (self.began + time).as_secs_f64();
        json!({
            "id": fault.id,
            "f": fault.f,
            "label": fault.label,
            "target": fault.target,
            "at_s": time(fault.at),
            "ended_s": fault.ended.map(time),
        })
    }
}

/// Describes a link's faults: `cut`, `delay 2s, 64 KiB/s`.
fn label(policy: &LinkPolicy) -> String {
    use config::units::{show_duration, show_size};
    let mut parts = Vec::new();
    if policy.cut {
        parts.push("cut".to_owned());
    }
    if policy.reset {
        parts.push("reset".to_owned());
    }
    if !policy.delay.is_zero() {
        parts.push(format!("+{}", show_duration(policy.delay)));
    }
    if !policy.jitter.is_zero() {
        parts.push(format!("±{}", show_duration(policy.jitter)));
    }
    parts.extend(policy.rate.map(|rate| format!("{}/s", show_size(rate))));
    let faults = policy.datagram_faults;
    let shares = [
        ("lost", faults.drop),
        ("held", policy.hold),
        ("twice", faults.duplicate),
        ("reordered", faults.reorder),
        ("corrupt", faults.corrupt),
    ];
    let shares = shares.into_iter().filter(|(_, share)| *share > 0.0);
    parts.extend(shares.map(|(what, share)| format!("{:.0}% {what}", share * 100.0)));
    parts.join(", ")
}
