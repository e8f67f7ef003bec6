//! The nemesis carries out the schedule: a single thread that sleeps until the next start or end of a fault,
//! folds the demands in force, and applies the difference.
//!
//! It decides which nodes should be up. It accesses the system only via [`World`], so its logic can be tested without
//! processes. Signals are sent within 2 ms of their scheduled time (see `benches/faults.rs`), so nothing here waits for
//! an effect: effects are checked later ([`Task::LookAgain`]) and recorded as evidence of the fault.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender};
use std::time::{Duration, Instant};

use histories::history::Impact;
use histories::history::machine::{MachineEvidence, Seen};
use histories::history::nemesis::{Edge, Evidence, FaultChange, Link, LinkTotals, Links};
use network::Aftermath;

use evidence::{DatagramEvidence, link_failure};
use progress::{MachineFault, Stalled};
use steps::Job;
use watch::Watch;

use super::fold::{Desired, NodeDesire, Way, fold};
use super::roles::RESOLVE_WITHIN;
use super::roster::Roster;
use super::world::{Exit, Machines, Message, NodeSignal, Operator, World};
use super::{Demand, HowDown, Impairment, ScheduledFault};

mod evidence;
mod machines;
mod maintenance;
mod processes;
mod progress;
mod resolving;
mod steps;
mod watch;

/// How much longer than requested a pause may last, until a process is seen to have stopped.
const STOPPED_WITHIN: Duration = Duration::from_secs(2);
/// How long the end of a process may take to be reported on a busy machine.
const REPORTED_WITHIN: Duration = Duration::from_secs(20);
/// A fault that has been due for this long when the load ends was missed. One that is due later had no time to last anyway.
const MISSED_AFTER: Duration = Duration::from_millis(250);
/// The pause before a node that has ended by itself is started again, if it is. It doubles each time, as an engine's does.
const FIRST_RESTART: Duration = Duration::from_millis(100);
const MOST_DOUBLINGS: u32 = 4;

/// A fault that did not take effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ineffective {
    /// The fault's number within the run; `None`: a problem that is not a fault of the schedule.
    pub fault: Option<u64>,
    /// The fault's label.
    pub label: String,
    /// Why it is considered ineffective.
    pub why: String,
}

impl Ineffective {
    fn of(fault: &ScheduledFault, why: String) -> Self {
        Self { fault: Some(fault.id), label: fault.label.clone(), why }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Task {
    Begin(usize),
    /// Cut the power of nodes whose syncs have stalled.
    Strike(usize),
    End(usize),
    /// Start the next phase of a `slow` fault's duty cycle.
    Turn(usize),
    /// Send SIGKILL if the process has not ended after SIGTERM.
    Escalate(usize, u32),
    /// Start a node again that has ended by itself.
    Restart(usize),
    /// Check whether a pause has taken effect.
    LookAgain(usize, u32),
    /// Go on with the operator's work.
    Work,
}

#[derive(Clone, Debug, Default)]
struct NodeUnderFault {
    name: String,
    alive: bool,
    /// Being started: neither alive nor down.
    starting: bool,
    /// The exit of a process that ended before its start was reported.
    ended_early: Option<Exit>,
    paused: bool,
    /// A signal to end it has been sent and it has not ended yet.
    ending: Option<HowDown>,
    /// It ended by itself; only the heal or its policy restarts it.
    crashed: bool,
    /// How often its policy has.
    restarts: u32,
    /// Its disk has failed in this life, so that it is started again if it ends by itself.
    disk_failed: bool,
    /// How many writes it had acknowledged when that fault was lifted.
    acknowledged_then: u64,
    /// The damage to its files is undone once it is down.
    awaits_repair: bool,
    /// What its disk and its clock are set to.
    disk: tracer::Disk,
    skew: tracer::Skew,
    /// It is a spare or has left, so that it is not started.
    is_outside: bool,
    /// It gets clients, and has a role.
    is_member: bool,
    /// It has been told to leave, and so is expected to end.
    is_dismissed: bool,
    /// The operator keeps it down.
    is_held: bool,
    /// `None`: the harness has not started it.
    pid: Option<u32>,
}

impl NodeUnderFault {
    /// The signal that brings it to its desired state, if any.
    fn order(&self, desire: NodeDesire) -> Option<NodeSignal> {
        match (desire.down, self.ending) {
            _ if !self.alive => None,
            // SIGKILL may follow SIGTERM; SIGTERM never follows another signal.
            (Some(HowDown::Kill), None | Some(HowDown::Stop)) => Some(NodeSignal::End(HowDown::Kill)),
            (Some(HowDown::Stop), None) => Some(NodeSignal::End(HowDown::Stop)),
            // A process that is stopped gets its SIGTERM only when it is continued.
            (_, Some(HowDown::Stop)) if self.paused && !desire.paused => Some(NodeSignal::Resume),
            (_, Some(_)) => None,
            (None, None) if desire.paused == self.paused => None,
            (None, None) => Some(if desire.paused { NodeSignal::Pause } else { NodeSignal::Resume }),
        }
    }
}

#[derive(Clone, Debug, Default)]
struct ActiveFault {
    asleep: bool,
    turns: u64,
    links_before: BTreeMap<Link, LinkTotals>,
    retransmitted_before: BTreeMap<String, u64>,
    /// When its end was first due.
    due: Option<Duration>,
    /// Evidence so far.
    evidence: Evidence,
    machines: MachineFault,
    /// The nodes of which it has killed single processes.
    maimed: Vec<String>,
}

/// A fault that is due but has not begun.
#[derive(Clone, Debug)]
struct WaitingFault {
    since: Duration,
    /// Since when it has had a target.
    resolved: Option<Duration>,
    /// Why it has no target, or its moment has not come.
    why: String,
    /// Whether it is the moment that is missing.
    lacks_moment: bool,
    watch: Option<Watch>,
}

pub struct Nemesis<W> {
    world: W,
    /// `None`: faults on machines have no effect, and say so.
    machines: Option<Box<dyn Machines>>,
    /// `None`: an operator's work has no effect, and says so.
    operator: Option<Box<dyn Operator>>,
    roster: Roster,
    /// The operator's work that is under way or waits for its turn, in order.
    jobs: Vec<Job>,
    /// By node, what its tracer had counted when the load began.
    counted_before: BTreeMap<String, tracer::Counts>,
    schedule: Vec<ScheduledFault>,
    tasks: BinaryHeap<Reverse<(Duration, Task)>>,
    nodes: Vec<NodeUnderFault>,
    in_force: BTreeMap<usize, ActiveFault>,
    links_set: BTreeMap<Way, Vec<Impairment>>,
    /// The single processes that are paused, by node and name.
    stopped: BTreeSet<(String, String)>,
    /// Faults that are due but still wait for a target or a write.
    waiting: BTreeMap<usize, WaitingFault>,
    /// Faults that follow another one, and are not due yet.
    following: BTreeSet<usize>,
    /// Power losses that have their targets, but have not begun.
    stalled: BTreeMap<usize, Stalled>,
    ineffective: Vec<Ineffective>,
    healed: bool,
    /// Notified when the nodes restarted by the heal are up.
    healing: Option<Sender<()>>,
    resolve_within: Duration,
}

impl<W: World> Nemesis<W> {
    /// Creates a nemesis for `nodes` (id and pid), all of which must be up. Times of the schedule are
    /// relative to the `epoch` passed to [`Nemesis::run`].
    pub fn new<P: Copy + Into<Option<u32>>>(
        world: W,
        schedule: Vec<ScheduledFault>,
        nodes: &[(String, P)],
    ) -> Self {
        let up = |(name, pid): &(String, P)| NodeUnderFault {
            name: name.clone(),
            alive: true,
            is_member: true,
            pid: (*pid).into(),
            ..NodeUnderFault::default()
        };
        let mut nemesis = Self {
            world,
            machines: None,
            operator: None,
            roster: Roster::default(),
            jobs: Vec::new(),
            counted_before: BTreeMap::new(),
            stalled: BTreeMap::new(),
            schedule: Vec::new(),
            tasks: BinaryHeap::new(),
            nodes: nodes.iter().map(up).collect(),
            in_force: BTreeMap::new(),
            links_set: BTreeMap::new(),
            stopped: BTreeSet::new(),
            waiting: BTreeMap::new(),
            following: BTreeSet::new(),
            ineffective: Vec::new(),
            healed: false,
            healing: None,
            resolve_within: RESOLVE_WITHIN,
        };
        for (place, fault) in schedule.into_iter().enumerate() {
            if place > 0 && fault.pending.as_ref().is_some_and(|pending| pending.follows) {
                nemesis.following.insert(place);
            }
            nemesis.add(fault);
        }
        nemesis
    }

    /// Gives it access to the nodes' machines.
    pub fn with_machines(self, machines: Box<dyn Machines>) -> Self {
        let counted_before =
            self.nodes.iter().map(|node| (node.name.clone(), machines.counts(&node.name))).collect();
        Self { machines: Some(machines), counted_before, ..self }
    }

    fn add(&mut self, fault: ScheduledFault) {
        let at = self.schedule.len();
        if !self.following.contains(&at) {
            self.tasks.push(Reverse((fault.at, Task::Begin(at))));
        }
        if let Some(until) = fault.until.filter(|_| !may_begin_late(&fault)) {
            self.tasks.push(Reverse((until.max(fault.at), Task::End(at))));
        }
        self.schedule.push(fault);
        self.healed = false;
    }

    /// Carries out the schedule until [`Message::Leave`]. Returns the faults that had no effect, and the world.
    pub fn run(mut self, epoch: Instant, inbox: &Receiver<Message>) -> (Vec<Ineffective>, W) {
        let mut leaving = false;
        loop {
            if self.is_healed()
                && let Some(done) = self.healing.take()
            {
                // Fails if the run has stopped waiting.
                let _ = done.send(());
            }
            // Leave only when all starts have finished, so that each node is either up or down.
            if leaving && !self.nodes.iter().any(|node| node.starting) {
                return (self.ineffective, self.world);
            }
            // Messages take precedence over due tasks: otherwise tasks that are always due could delay the
            // heal forever.
            let message = match self.tasks.peek().filter(|_| !leaving) {
                Some(Reverse((due, _))) => match inbox.recv_timeout(due.saturating_sub(epoch.elapsed())) {
                    Err(RecvTimeoutError::Timeout) => {
                        if let Some(Reverse((_, task))) = self.tasks.pop() {
                            // Uses the current time, not the due time: on a machine too slow to keep the schedule, a
                            // duty cycle that catches up on missed turns would leave no time for anything else.
                            self.carry_out(task, epoch.elapsed());
                        }
                        continue;
                    }
                    received => received.ok(),
                },
                None => inbox.recv().ok(),
            };
            match message {
                Some(Message::Exited(node, exit)) => self.exited(&node, exit, epoch.elapsed()),
                Some(Message::Started(node, started)) => self.started(&node, started, epoch.elapsed()),
                Some(Message::ReachedSync { fault, node, path }) => {
                    self.reached_sync(fault, (node, path), epoch.elapsed());
                }
                Some(Message::Schedule(fault)) => self.add(*fault),
                Some(Message::End(id)) => {
                    // As a task, so that a fault that is due begins before it ends.
                    let at = self.schedule.iter().rposition(|fault| fault.id == id);
                    self.tasks.extend(at.map(|at| Reverse((epoch.elapsed(), Task::End(at)))));
                }
                Some(Message::Start(name)) => {
                    let named = self.nodes.iter_mut().filter(|node| node.name == name);
                    named.for_each(|node| node.crashed = false);
                    self.apply_demands(epoch.elapsed());
                }
                Some(Message::Repair(name)) => self.repair(&name, epoch.elapsed()),
                Some(Message::Restart) => (0..self.nodes.len()).for_each(|at| self.kill(at, epoch.elapsed())),
                Some(Message::Heal(done)) => {
                    self.heal(epoch.elapsed());
                    self.healing = Some(done);
                }
                Some(Message::Ping(reply)) => _ = reply.send(()),
                Some(Message::Leave) => leaving = true,
                None => return (self.ineffective, self.world),
            }
        }
    }

    /// Whether all faults are lifted and each node is up or has failed to start. A node that is still ending
    /// does not count, as it can still answer.
    fn is_healed(&self) -> bool {
        self.in_force.is_empty()
            && self.jobs.is_empty()
            && !self.nodes.iter().any(|node| node.starting || node.ending.is_some() || node.awaits_repair)
    }

    fn carry_out(&mut self, task: Task, now: Duration) {
        match task {
            Task::Begin(fault) => self.begin(fault, now),
            Task::Strike(fault) => self.strike(fault, now),
            Task::End(fault) => self.end(fault, now),
            Task::Turn(fault) => self.turn(fault, now),
            Task::Escalate(node, pid) => self.escalate(node, pid),
            Task::Restart(node) => {
                self.nodes[node].crashed = false;
                self.apply_demands(now);
            }
            Task::LookAgain(node, tries) => self.look_again(node, tries, now),
            Task::Work => self.work(now),
        }
    }

    fn begin(&mut self, fault: usize, now: Duration) {
        self.following.remove(&fault);
        let Some(evidence) = self.resolve_fault(fault, now) else { return };
        if is_maintenance(&self.schedule[fault]) {
            return self.take_on(fault, evidence, now);
        }
        if let Some(why) = self.aims_outside(fault).or_else(|| self.finds_no_process(fault)) {
            return self.record_as_aimless(fault, why);
        }
        match cuts_power(&self.schedule[fault]) {
            true => self.stall(fault, evidence, now),
            false => self.put_in_force(fault, evidence, MachineFault::default(), now),
        }
    }

    fn put_in_force(&mut self, fault: usize, mut evidence: Evidence, machines: MachineFault, now: Duration) {
        let scheduled = &self.schedule[fault];
        if let Some(until) = scheduled.until.filter(|_| may_begin_late(scheduled)) {
            self.tasks.push(Reverse((now + until.saturating_sub(scheduled.at), Task::End(fault))));
        }
        self.let_follow(fault, now);
        let machines = self.count_from_now(fault, machines);
        let mut links_before = BTreeMap::new();
        for link in links_of(&self.schedule[fault]) {
            let before = self.world.link_totals(&link.from, &link.to);
            links_before.insert(link, before);
        }
        evidence.links = Links::Named(links_before.keys().cloned().collect());
        evidence.port = self.schedule[fault].port().map(str::to_owned);
        evidence.drawn = self.schedule[fault].drawn.then_some(true);
        // Recorded before it is applied, so that its consequences are not recorded before their cause.
        self.record(fault, Edge::Begin, None, evidence.clone());
        let retransmitted_before = self.retransmitted(links_before.keys());
        let state =
            ActiveFault { links_before, retransmitted_before, evidence, machines, ..ActiveFault::default() };
        self.in_force.insert(fault, state);
        self.note_writes(fault);
        self.hit_processes(fault);
        self.apply_demands(now);
        self.note_impatience(fault);
        for demand in &self.schedule[fault].demands {
            if let Demand::Slow { .. } = demand {
                self.tasks.push(Reverse((now, Task::Turn(fault))));
            }
        }
    }

    /// Sockets may be opened and closed while a delay lasts, so they are looked at when it begins and when it ends.
    fn note_impatience(&mut self, fault: usize) {
        let is_delay = Impact::of(self.schedule[fault].f) == Some(Impact::DelaysMessages);
        if let Some(state) =
            self.in_force.get_mut(&fault).filter(|it| is_delay && it.evidence.impatient.is_none())
        {
            let ends = histories::sorted(state.links_before.keys().flat_map(|link| [&link.from, &link.to]));
            state.evidence.impatient = ends.into_iter().find(|node| self.world.is_impatient(node)).cloned();
        }
    }

    /// How many segments each node has sent again over `links`.
    fn retransmitted<'a>(&self, links: impl Iterator<Item = &'a Link>) -> BTreeMap<String, u64> {
        let mut sums = BTreeMap::new();
        links.for_each(|link| {
            *sums.entry(link.from.clone()).or_default() += self.world.retransmitted(&link.from, &link.to)
        });
        sums
    }

    /// Makes the next fault due, if it follows this one, which begins `now`.
    fn let_follow(&mut self, fault: usize, now: Duration) {
        if self.following.contains(&(fault + 1)) {
            let distance = self.schedule[fault + 1].at.saturating_sub(self.schedule[fault].at);
            self.tasks.push(Reverse((now + distance, Task::Begin(fault + 1))));
        }
    }

    fn end(&mut self, fault: usize, now: Duration) {
        self.jobs.iter_mut().filter(|job| job.fault == fault).for_each(|job| job.lifted_at = Some(now));
        if self.waiting.contains_key(&fault) {
            self.tasks.retain(|Reverse((_, task))| *task != Task::Begin(fault));
            return self.give_up(fault, now);
        }
        self.end_stall(fault, now);
        self.look_before_waking(fault);
        let Some(state) = self.in_force.get_mut(&fault) else { return };
        let overdue = now.saturating_sub(*state.due.get_or_insert(now));
        let Some(state) = self.in_force.get(&fault) else { return };
        let ending = |node: &NodeUnderFault| node.ending.is_some();
        // A node that could not be signalled has just ended by itself, which is reported in a moment.
        let will_end = |name: &str| {
            self.node(name)
                .is_some_and(|node| node.starting || ending(node) || node.alive && overdue < REPORTED_WITHIN)
        };
        let waiting = |demand: &Demand| match demand {
            Demand::Down { node, .. } => !state.evidence.exits.contains_key(node) && will_end(node),
            Demand::Paused { node } | Demand::Slow { node, .. } => {
                !self.healed
                    && overdue < STOPPED_WITHIN
                    && !state.evidence.stopped.contains(node)
                    && self.node(node).is_some_and(|node| node.alive && !ending(node))
            }
            Demand::Unpowered { node, .. } | Demand::Files { node, .. } => {
                !state.machines.is_done(node) && will_end(node)
            }
            Demand::Link { .. }
            | Demand::Process { .. }
            | Demand::Disk { .. }
            | Demand::Clock { .. }
            | Demand::Maintained { .. } => false,
        };
        // A restart ends only when the process has ended. A pause must not end before a process was seen
        // stopped: on a slow machine it would otherwise have had no effect.
        if self.schedule[fault].demands.iter().any(waiting) {
            self.tasks.push(Reverse((now + Duration::from_millis(2), Task::End(fault))));
            return;
        }
        for (node, ever) in self.retransmitted(state.links_before.keys()) {
            let segments = ever - state.retransmitted_before.get(&node).copied().unwrap_or(ever);
            if let Some(machines) = self.machines.as_mut().filter(|_| segments > 0) {
                let seen = Seen::Retransmitted { segments };
                machines.record(&MachineEvidence { of_fault: self.schedule[fault].id, node, seen });
            }
        }
        self.note_impatience(fault);
        let (mut evidence, failing) = self.end_evidence(fault);
        let ActiveFault { machines, maimed, .. } = self.in_force.remove(&fault).unwrap_or_default();
        self.mend(fault, &maimed, now);
        self.apply_demands(now);
        let Aftermath { back_off, half_open } = self.world.take_aftermath();
        evidence.back_off_ms = Some(back_off.as_millis() as u64).filter(|ms| *ms > 0);
        evidence.half_open = Some(half_open).filter(|count| *count > 0);
        // After the lift, so that no call that the fault affected is missed.
        let failing = failing.or(self.conclude_machines(fault, machines, &mut evidence, now));
        evidence.why_not.clone_from(&failing);
        self.record(fault, Edge::End, Some(failing.is_none()), evidence);
        self.ineffective.extend(failing.map(|why| Ineffective::of(&self.schedule[fault], why)));
    }

    fn turn(&mut self, fault: usize, now: Duration) {
        self.look_before_waking(fault);
        let Some(state) = self.in_force.get_mut(&fault) else { return };
        let cycle = self.schedule[fault].demands.iter().find_map(|demand| match demand {
            Demand::Slow { running, period, .. } => Some((*running, *period)),
            _ => None,
        });
        let Some((running, period)) = cycle else { return };
        state.asleep = !state.asleep;
        state.turns += 1;
        let share = if state.asleep { 1.0 - running } else { running };
        // A cycle too short for the timer would only use the CPU time that it is meant to withhold.
        let next = now + period.mul_f64(share.clamp(0.0, 1.0)).max(Duration::from_millis(1));
        self.tasks.push(Reverse((next, Task::Turn(fault))));
        self.apply_demands(now);
    }

    /// Checks right before the end of a pause, as it may end before the next scheduled check, and on a busy
    /// machine processes may take long to stop.
    fn look_before_waking(&mut self, fault: usize) {
        let asleep = self.in_force.get(&fault).is_some_and(|state| state.asleep);
        let stopped = self.schedule[fault].demands.iter().filter_map(|demand| match demand {
            Demand::Slow { node, .. } if asleep => Some(node.clone()),
            Demand::Paused { node } => Some(node.clone()),
            _ => None,
        });
        for node in stopped.collect::<Vec<_>>() {
            let unseen = |state: &ActiveFault| !state.evidence.stopped.contains(&node);
            if self.in_force.get(&fault).is_some_and(unseen) && self.world.is_stopped(&node) {
                self.note_stopped(&node);
            }
        }
    }

    fn escalate(&mut self, node: usize, pid: u32) {
        let NodeUnderFault { name, ending, pid: current, .. } = &self.nodes[node];
        if *current == Some(pid) && *ending == Some(HowDown::Stop) {
            self.world.signal(&[(name, NodeSignal::End(HowDown::Kill))]);
            self.nodes[node].ending = Some(HowDown::Kill);
        }
    }

    fn look_again(&mut self, node: usize, tries: u32, now: Duration) {
        let NodeUnderFault { name, paused, alive, .. } = &self.nodes[node];
        if !*paused || !*alive {
            return;
        }
        if self.world.is_stopped(name) {
            let name = name.clone();
            self.note_stopped(&name);
        } else if tries < 12 {
            self.tasks
                .push(Reverse((now + Duration::from_millis(1 << tries), Task::LookAgain(node, tries + 1))));
        }
    }

    fn note_stopped(&mut self, name: &str) {
        for (fault, state) in &mut self.in_force {
            if self.schedule[*fault].demands.iter().any(|demand| pauses(demand, name)) {
                state.evidence.stopped.insert(name.to_owned());
            }
        }
    }

    fn exited(&mut self, name: &str, exit: Exit, now: Duration) {
        let Some(at) = self.nodes.iter().position(|node| node.name == name) else { return };
        if self.nodes[at].starting {
            self.nodes[at].ended_early = Some(exit);
            return;
        }
        if self.nodes[at].pid != Some(exit.pid) {
            return;
        }
        let expected = self.nodes[at].ending.is_some() || self.is_maimed(name);
        self.world.exited(name, &exit, expected || self.nodes[at].is_dismissed);
        let node = &mut self.nodes[at];
        let crashed = !expected && !std::mem::take(&mut node.disk_failed) && !node.awaits_repair;
        (node.alive, node.paused, node.ending, node.crashed) = (false, false, None, crashed);
        if crashed && !node.is_dismissed && self.world.restarts(name, &exit) {
            self.tasks.push(Reverse((
                now + FIRST_RESTART * (1 << node.restarts.min(MOST_DOUBLINGS)),
                Task::Restart(at),
            )));
            node.restarts += 1;
        }
        let how = exit.how();
        for (fault, state) in &mut self.in_force {
            if self.schedule[*fault].demands.iter().any(|demand| ends(demand, name)) {
                state.evidence.exits.insert(name.to_owned(), how);
            }
        }
        self.note_exit_in_jobs(name, how, expected);
        self.apply_demands(now);
    }

    fn started(&mut self, name: &str, started: Result<u32, String>, now: Duration) {
        let Some(node) = self.nodes.iter_mut().find(|node| node.name == name) else { return };
        node.starting = false;
        match started {
            Ok(pid) => {
                (node.alive, node.pid, node.paused, node.ending) = (true, Some(pid), false, None);
                match node.ended_early.take() {
                    Some(exit) => self.exited(name, exit, now),
                    // Faults that have begun since apply to it now.
                    None => self.apply_demands(now),
                }
            }
            Err(why) => {
                node.crashed = true;
                self.ineffective.push(Ineffective { fault: None, label: format!("start {name} again"), why });
            }
        }
    }

    fn heal(&mut self, now: Duration) {
        self.healed = true;
        for fault in self.stalled.keys().copied().collect::<Vec<_>>() {
            self.end_stall(fault, now);
        }
        for Reverse((due, task)) in self.tasks.clone().into_sorted_vec().into_iter().rev() {
            // Messages come before tasks, so the heal may overtake a fault when the harness has stood still.
            if let Task::Begin(fault) = task
                && due + MISSED_AFTER <= now
                && !self.waiting.contains_key(&fault)
            {
                self.following.remove(&fault);
                self.record_as_aimless(
                    fault,
                    "the load was over before the harness could begin it".to_owned(),
                );
            }
        }
        self.tasks.retain(|Reverse((_, task))| matches!(task, Task::Escalate(..) | Task::Work));
        self.hurry(now);
        for fault in self.in_force.keys().copied().collect::<Vec<_>>() {
            self.end(fault, now);
        }
        for fault in self.waiting.keys().copied().collect::<Vec<_>>() {
            self.give_up(fault, now);
        }
        for fault in std::mem::take(&mut self.following) {
            self.record_as_aimless(fault, "the fault that it follows began too late, or never".to_owned());
        }
        for node in &mut self.nodes {
            node.crashed = false;
        }
        self.apply_demands(now);
        self.restart_stopped(now);
    }

    /// Applies the difference between the current state and the fold over the faults in force.
    fn apply_demands(&mut self, now: Duration) {
        let mut desired = fold(self.in_force.iter().flat_map(|(fault, state)| {
            self.schedule[*fault].demands.iter().map(move |demand| (demand, state.asleep))
        }));
        for node in self.nodes.iter().filter(|node| node.is_held) {
            desired.nodes.entry(node.name.clone()).or_default().down.get_or_insert(HowDown::Stop);
        }
        self.settle_machines(&mut desired);
        self.settle_links(&desired);
        let desire = |node: &NodeUnderFault| desired.nodes.get(&node.name).copied().unwrap_or_default();
        let orders: Vec<_> = (0..self.nodes.len())
            .filter_map(|at| Some((at, self.nodes[at].order(desire(&self.nodes[at]))?)))
            .collect();
        let named: Vec<_> =
            orders.iter().map(|(at, order)| (self.nodes[*at].name.as_str(), *order)).collect();
        let sent = if named.is_empty() { Vec::new() } else { self.world.signal(&named) };
        for ((at, order), pid) in orders.into_iter().zip(sent) {
            if let Some(pid) = pid {
                self.signalled(at, order, pid, now);
            }
        }
        self.settle_processes(desired.stopped.clone());
        self.harm_files();
        self.repair_files();
        let maimed: Vec<&String> = self.in_force.values().flat_map(|state| &state.maimed).collect();
        for node in self.nodes.iter_mut().filter(|node| !maimed.contains(&&node.name)) {
            if desire(node).down.is_none()
                && !(node.alive || node.crashed || node.starting || node.is_outside)
            {
                (node.starting, node.disk_failed) = (true, false);
                self.world.start(&node.name);
            }
        }
    }

    fn settle_links(&mut self, desired: &Desired) {
        let lifted = self.links_set.keys().filter(|way| !desired.links.contains_key(*way));
        let changed =
            desired.links.iter().filter(|(way, impairments)| self.links_set.get(*way) != Some(*impairments));
        let changes =
            lifted.map(|way| (way, &[][..])).chain(changed.map(|(way, impairments)| (way, &impairments[..])));
        self.world.change_links(&Vec::from_iter(changes));
        self.links_set = desired.links.clone();
    }

    fn signalled(&mut self, at: usize, order: NodeSignal, pid: u32, now: Duration) {
        let node = &mut self.nodes[at];
        match order {
            NodeSignal::End(how) => {
                node.ending = Some(how);
                if how == HowDown::Stop {
                    self.tasks
                        .push(Reverse((now + self.world.stop_within(&node.name), Task::Escalate(at, pid))));
                }
                for (fault, state) in &mut self.in_force {
                    if self.schedule[*fault].demands.iter().any(|demand| ends(demand, &node.name)) {
                        state.evidence.signalled.insert(node.name.clone(), u64::from(pid));
                    }
                }
            }
            NodeSignal::Pause => {
                node.paused = true;
                self.look_again(at, 0, now);
            }
            NodeSignal::Resume => node.paused = false,
        }
    }

    fn node(&self, name: &str) -> Option<&NodeUnderFault> {
        self.nodes.iter().find(|node| node.name == name)
    }

    /// Evidence that the fault was in force, and, if there is none, the reason why it is considered ineffective.
    fn end_evidence(&self, fault: usize) -> (Evidence, Option<String>) {
        let state = &self.in_force[&fault];
        let mut evidence = state.evidence.clone();
        let mut links = BTreeMap::new();
        let mut failing = None;
        let mut crossing = 0;
        let mut datagram_evidence = DatagramEvidence::default();
        for demand in &self.schedule[fault].demands {
            let failed = match demand {
                Demand::Down { node, .. } => {
                    let going = |node: &NodeUnderFault| !node.alive || node.ending.is_some();
                    let down = evidence.exits.contains_key(node) || self.node(node).is_some_and(going);
                    (!down).then(|| format!("{node}'s process was signalled and did not end"))
                }
                Demand::Paused { node } | Demand::Slow { node, .. } => {
                    let down = self.node(node).is_some_and(|node| !node.alive || node.ending.is_some());
                    let stopped = evidence.stopped.contains(node) || down;
                    (!stopped).then(|| format!("{node}'s processes were never seen stopped"))
                }
                Demand::Link { from, to, port, impairment } => {
                    let link = Link { from: from.clone(), to: to.clone() };
                    let before = state.links_before.get(&link).copied().unwrap_or_default();
                    let ever = self.world.link_totals(from, to);
                    let during = ever.since(&before);
                    datagram_evidence.add(*impairment, &ever, &during);
                    crossing += during.datagrams.entered()
                        + during.datagrams.delayed
                        + during.held_bytes
                        + during.held_connections
                        + during.lost_connects
                        + during.delayed_bytes
                        + during.reset_connections;
                    links.insert(link, during);
                    link_failure(from, to, *impairment == Impairment::Cut && port.is_none(), &during)
                }
                // It begins only if it has processes to hit.
                Demand::Process { .. } => None,
                // See `conclude_machines`.
                Demand::Unpowered { .. }
                | Demand::Files { .. }
                | Demand::Disk { .. }
                | Demand::Clock { .. }
                | Demand::Maintained { .. } => None,
            };
            failing = failing.or(failed);
        }
        failing = failing.or(datagram_evidence.failure());
        if self.schedule[fault].drawn && datagram_evidence.met_none() {
            // Drawn by `[chaos]`, and the program uses only TCP.
            (evidence.aimless, evidence.drawn) = (Some(true), Some(true));
        }
        evidence.signalled.retain(|node, _| !state.evidence.exits.contains_key(node));
        evidence.cycles = (state.turns > 0).then_some(state.turns / 2);
        evidence.idle = if links.is_empty() { evidence.idle } else { Some(crossing == 0) };
        evidence.links = Links::Counted(links);
        (evidence, failing)
    }

    fn record(&mut self, fault: usize, edge: Edge, took_effect: Option<bool>, evidence: Evidence) {
        let ScheduledFault { id, f, target, label, .. } = &self.schedule[fault];
        let (target, label) = (target.clone(), label.clone());
        self.world.record(f, FaultChange { fault: *id, edge, target, label, took_effect, evidence });
    }
}

/// Whether the fault waits for something after its time. Its end is then scheduled when it begins.
fn may_begin_late(fault: &ScheduledFault) -> bool {
    fault.pending.is_some() || cuts_power(fault) || is_maintenance(fault)
}

fn is_maintenance(fault: &ScheduledFault) -> bool {
    fault.demands.iter().any(|demand| matches!(demand, Demand::Maintained { .. }))
}

fn cuts_power(fault: &ScheduledFault) -> bool {
    fault.demands.iter().any(|demand| matches!(demand, Demand::Unpowered { .. }))
}

fn links_of(fault: &ScheduledFault) -> impl Iterator<Item = Link> {
    fault.demands.iter().filter_map(|demand| match demand {
        Demand::Link { from, to, .. } => Some(Link { from: from.clone(), to: to.clone() }),
        _ => None,
    })
}

fn ends(demand: &Demand, name: &str) -> bool {
    matches!(demand, Demand::Down { node, .. } if node == name)
}

fn pauses(demand: &Demand, name: &str) -> bool {
    matches!(demand, Demand::Paused { node } | Demand::Slow { node, .. } if node == name)
}

#[cfg(test)]
mod tests;
