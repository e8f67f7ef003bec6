//! The phases of a run in which there are processes: set up, main, heal and settle, shut down.

use std::cell::RefCell;
use std::io;
use std::sync::Arc;
use std::sync::mpsc::{self, Sender};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::runtime::Runtime;
use tokio::sync::watch;
use tokio::task;

use crate::context::RunContext;
use crate::drive::director::Director;
use crate::drive::faults::RealWorld;
use crate::drive::happening::Input;
use crate::drive::operator::RealOperator;
use crate::drive::requests;
use crate::drive::stage::{self, Stage, WATCH_POLL};
use crate::finish::memory::MemoryWatch;
use crate::finish::outcome::{LoadOutcome, Outcome, not_understood};
use crate::folder::Folder;
use crate::observe::bypass;
use crate::observe::events::Events;
use crate::observe::forbidden::LogFiles;
use crate::observe::limits::LimitWatch;
use crate::observe::live::LiveJudge;
use crate::observe::messages::MessageLog;
use crate::options::Options;
use crate::start::client_programs;
use crate::start::first_messages;
use crate::start::launch;
use crate::start::libraries;
use crate::start::started::{SetupError, System};
use clients::load::{self, LoadClock, LoadSpeed, LoadStats, Plan, StatusWatch, Subscribers};
use histories::history::Phase;
use histories::history::nemesis::Event;
use loads::Replica;
use output::disk;
use reports::progress::{ProgressMode, RunEvent};
use reports::results::Failure;
use runner::allowance::memory_left;
use workload::Workload;
use workload::fault::nemesis::{Ineffective, Nemesis};
use workload::fault::world::Message;

/// Called every few milliseconds in the main phase.
pub type Control<'a> = &'a mut dyn FnMut(&Stage<'_>);

/// Goes through all these phases. With `control`, the load is paused until its speed is set.
pub(crate) fn perform(
    run @ (workload, options, _): (&Workload, &Options, &Folder),
    control: Option<Control<'_>>,
) -> io::Result<Outcome> {
    let mut outcome = Outcome { notes: workload.assumed.clone(), ..Outcome::default() };
    if let Some(system) = set_up(run, control.is_some(), &mut outcome)? {
        // In a simulation it would be part of the schedule.
        if !options.is_simulated {
            system.shared.recorder.keep_table_filled();
            outcome.recorder = Some(Arc::clone(&system.shared.recorder));
        }
        let mut running = Running::begin(run, system, control.is_some(), &mut outcome)?;
        running.main(control, &mut outcome);
        let ending = running.heal_and_settle(&mut outcome);
        outcome.is_whole = ending == Ending::Settled && !options.interrupt.asked();
        running.shut_down(ending, &mut outcome);
    }
    Ok(outcome)
}

/// Starts the system and prepares it for the load. `None`: it has been stopped again, and `outcome` says why.
pub(crate) fn set_up(
    (workload, options, folder): (&Workload, &Options, &Folder),
    is_controlled: bool,
    outcome: &mut Outcome,
) -> io::Result<Option<System>> {
    match launch::system(workload, options, folder, is_controlled) {
        Ok(system) if system.leaderless.is_some() => give_up(system, outcome),
        Ok(system) => {
            let System { runtime, plan, shared, .. } = &system;
            let Err(why) = runtime.block_on(load::set_up(plan, &shared.targets, shared.ready_within)) else {
                return Ok(Some(system));
            };
            outcome.fail(why);
            give_up(system, outcome);
        }
        Err(SetupError::Folder(error)) => return Err(error),
        Err(SetupError::System(failure)) => outcome.failures.push(failure),
    }
    Ok(None)
}

/// Stops a system on which the load cannot run, as it never had a leader or could not be set up.
fn give_up(system: System, outcome: &mut Outcome) {
    let System { shared, runtime, ports, watch, messages, waits, leaderless, .. } = system;
    outcome.leaderless = leaderless;
    shared.assertions.end();
    waits.abort();
    end_watch(watch, &runtime);
    shut_down(shared, runtime, messages, outcome);
    drop(ports);
}

fn end_watch(watch: Option<StatusWatch>, runtime: &Runtime) {
    if let Some(watch) = watch {
        runtime.block_on(watch.end());
    }
}

/// A system with its load and its nemesis. It owns what a [`Stage`] borrows.
pub(crate) struct Running<'a> {
    run: (&'a Workload, &'a Options, &'a Folder),
    system: System,
    load: task::JoinHandle<LoadStats>,
    nemesis: JoinHandle<(Vec<Ineffective>, RealWorld)>,
    outbox: Sender<Message>,
    epoch: Instant,
    speed: Arc<LoadSpeed>,
    stop: watch::Sender<bool>,
    subscribers: Option<Subscribers>,
    lost: Arc<Mutex<Option<String>>>,
    traffic: RefCell<task::JoinHandle<()>>,
    clock: LoadClock,
    director: RefCell<Option<Director>>,
}

/// How far a run came after its main phase.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Ending {
    /// The faults were not lifted, as the run had to end.
    CutShort,
    Unsettled,
    /// The replicas had the full time to converge.
    Settled,
}

impl<'a> Running<'a> {
    /// Starts the load, paused if it `is_controlled`, and the faults.
    pub fn begin(
        run: (&'a Workload, &'a Options, &'a Folder),
        mut system: System,
        is_controlled: bool,
        outcome: &mut Outcome,
    ) -> io::Result<Self> {
        let (workload, options, folder) = run;
        outcome.notes.append(&mut system.notes);
        // It must not hold `shared`: the events end when that is dropped.
        let (bypasses, addresses) =
            (Arc::clone(&system.shared.bypasses), system.shared.network.address_map());
        let events = system.events.take(Box::new(move |node, address, datagrams| {
            addresses
                .bypassed_peer(node, address, datagrams)
                .into_iter()
                .for_each(|to| bypasses.add(node, to));
        }));
        let System { shared, runtime, plan, .. } = &system;
        let nodes =
            Vec::from_iter(shared.plan.first_nodes().iter().map(|id| (id.clone(), shared.cluster.pid(id))));
        let (outbox, inbox) = mpsc::channel();
        let (director, orders) = Director::start((workload, folder), shared, &outbox)?;
        if workload.cluster.syncs_setup {
            shared.machines.checkpoint();
        }
        shared.backend.begin();
        shared.machines.begin();
        shared.jobs.iter().for_each(|jobs| jobs.begin(&shared.plan, &shared.network));
        shared.phase(Phase::Main);
        let world =
            RealWorld { shared: Arc::clone(shared), nodes: shared.plan.ids.clone(), nemesis: outbox.clone() };
        let nemesis = Nemesis::new(world.clone(), workload.faults.clone(), &nodes)
            .with_operator(Box::new(RealOperator::new(shared)), &workload.roster)
            .with_machines(Box::new(world));
        let lost = Arc::new(Mutex::new(None));
        route(events, outbox.clone(), Arc::clone(&lost))?;
        if let Err(error) = bypass::watch(shared, &shared.plan.ids) {
            outcome.notes.push(error.to_string());
        }

        let traffic = RefCell::new(stage::search_traffic(runtime, shared));
        let subscribers = subscribers(shared, plan, runtime);
        let (stop, stopped) = watch::channel(false);
        let mut epoch = Instant::now();
        let (speed, clock) = LoadClock::starting(epoch, if is_controlled { 0.0 } else { 1.0 });
        let (targets, time) = (Arc::clone(&shared.targets), (clock.clone(), plan.duration()));
        let load = runtime.spawn(load::run_directed(Arc::clone(plan), targets, time, stopped, orders));
        shared.tell(|| Input::Epoch(epoch));
        if workload.load.kind.replica == Replica::Deliveries && !is_controlled {
            let is_cut_short = || options.interrupt.asked() || shared.recorder.is_full();
            epoch +=
                first_messages::wait(shared, workload.cluster.own_messages, (epoch, &speed), &is_cut_short);
            shared.tell(|| Input::Epoch(epoch));
        }
        let nemesis =
            std::thread::Builder::new().name("nemesis".into()).spawn(move || nemesis.run(epoch, &inbox))?;
        let speed = Arc::new(speed);
        Ok(Self {
            run,
            system,
            load,
            nemesis,
            outbox,
            epoch,
            speed,
            stop,
            subscribers,
            lost,
            traffic,
            clock,
            director: director.into(),
        })
    }

    fn stage(&self) -> Stage<'_> {
        let (workload, options, folder) = self.run;
        Stage {
            workload,
            folder,
            shared: &self.system.shared,
            plan: &self.system.plan,
            nemesis: &self.outbox,
            epoch: self.epoch,
            speed: &self.speed,
            stop: &self.stop,
            options,
            runtime: &self.system.runtime,
            subscribers: self.subscribers.as_ref(),
            lost: &self.lost,
            traffic: &self.traffic,
        }
    }

    /// Sends the scheduled requests, and waits for their end and that of the load.
    pub fn main(&mut self, mut control: Option<Control<'_>>, outcome: &mut Outcome) {
        let stage = self.stage();
        let Stage { workload, shared, plan, epoch, runtime, .. } = stage;
        let mut requests = requests::start(
            (&workload.requests, workload.requests_overlap),
            shared.plan.replicas(),
            (&shared.targets, plan),
            epoch,
            runtime,
        );
        let fails_fast = stage.options.ends_at.is_some();
        // Live checking is skipped unless something reports its result.
        let is_told = fails_fast || control.is_some() || stage.options.progress != ProgressMode::Quiet;
        // In a simulation it would be part of the schedule.
        let mut judge =
            if is_told && !stage.options.is_simulated { LiveJudge::new(&stage) } else { LiveJudge::Done };
        let mut memory = MemoryWatch::new(workload.load.kind.replica);
        while !self.load.is_finished() || !requests.is_empty() {
            while requests.try_join_next().is_some() {}
            shared.record_doubts();
            shared.machines.all_logs().for_each(|logs| logs.poll());
            if let Some(proved) = judge.poll(&stage) {
                shared.progress.event(&RunEvent::Violation(proved.headline, proved.kind));
                if fails_fast {
                    shared.recorder.cut_short("--fail-fast");
                    outcome.is_ended_early = true;
                }
            }
            if let Some(left) = memory.poll(|| shared.recorder.written(), memory_left) {
                let why = format!(
                    "the load was ended after {} s, as a longer history could not be judged in the {} MiB of memory that the machine, \
                     container or job had left; shorten `duration` or limit `rate` in [load], or make several shorter runs with --repeat",
                    epoch.elapsed().as_secs(),
                    left >> 20
                );
                shared.recorder.cut_short("a lack of memory");
                shared.progress.event(&RunEvent::Warning(why.clone()));
                outcome.fail(why);
            }
            let is_undirected = self.director.borrow().as_ref().is_some_and(Director::has_failed);
            if stage.is_cut_short() || outcome.is_ended_early || memory.is_used_up() || is_undirected {
                self.stop.send_replace(true);
                requests.abort_all();
            } else if let Some(control) = &mut control {
                control(&stage);
            } else if self.is_done_with_messages() {
                self.stop.send_replace(true);
            }
            // In a simulation each look is costly, and nobody waits for the run to react.
            let is_idle = stage.options.is_simulated && workload.load.messages.is_none();
            let left = workload.load.duration.saturating_sub(epoch.elapsed());
            std::thread::sleep(if is_idle { left.clamp(WATCH_POLL, 20 * WATCH_POLL) } else { WATCH_POLL });
        }
        outcome.load_took = epoch.elapsed().min(workload.load.duration);
        match self.system.runtime.block_on(&mut self.load) {
            Ok(stats) => {
                // Under control the rate varies, so there is no target rate.
                let asked_rate = if control.is_some() { 0.0 } else { stats.asked_rate };
                outcome.load =
                    Some(LoadOutcome { asked_rate, skipped: stats.skipped_slots, ..Default::default() });
            }
            Err(error) => outcome.fail(format!("the load generator failed: {error}")),
        }
    }

    /// Whether the load has sent its `messages`, or need not wait for them as a limit has decided the run.
    fn is_done_with_messages(&self) -> bool {
        let Stage { workload, shared, .. } = self.stage();
        let is_decided = self.system.limits.as_ref().is_some_and(LimitWatch::has_struck);
        workload.load.messages.is_some_and(|enough| is_decided || shared.targets.acked() >= enough)
    }

    pub fn heal_and_settle(&self, outcome: &mut Outcome) -> Ending {
        let (stage, director) = (self.stage(), self.director.take());
        director.iter().for_each(|director| director.finish(&stage, &self.clock, outcome));
        let is_cut_short = stage.is_cut_short() || outcome.is_ended_early;
        // A cluster that is not the run's own outlives it, and so would its faults.
        let heals = !is_cut_short || !stage.shared.plan.offer.has(checks::Capability::OwnCluster);
        let healed = if heals {
            stage.shared.phase(Phase::Heal);
            stage.heal()
        } else {
            Ok(())
        };
        let is_directed_well = director.is_none_or(|director| director.end(&stage, outcome));
        if is_cut_short || !is_directed_well {
            healed.unwrap_or_else(|why| outcome.fail(why));
            return Ending::CutShort;
        }
        match healed.map_err(str::to_owned).and_then(|()| stage.settle_after_heal(false)) {
            Ok(true) => return Ending::Settled,
            // The loss of the warden is reported separately.
            Err(why) if !stage.is_lost() => outcome.fail(why),
            Ok(false) | Err(_) => {}
        }
        Ending::Unsettled
    }

    /// Ends all tasks, threads and processes.
    pub fn shut_down(self, ending: Ending, outcome: &mut Outcome) {
        let System { shared, runtime, ports, watch, limits, messages, waits, .. } = self.system;
        shared.assertions.end();
        if let Some(load) = &mut outcome.load {
            // Responses to the final reads may also have failed to parse.
            load.not_understood =
                not_understood(&shared.targets.live().stats(self.run.0.load.rate, outcome.load_took));
        }
        if ending != Ending::CutShort {
            end_watch(watch, &runtime);
        }
        // Once this returns, the tasks have dropped their references to `shared`.
        for task in [waits, self.traffic.into_inner()] {
            task.abort();
            let _ = runtime.block_on(task);
        }
        if let Some(subscribers) = self.subscribers {
            runtime.block_on(subscribers.end());
            shared.recorder.flush();
        }
        // If the replicas did not have the full time to converge, the history must not say that the phase ended.
        if ending == Ending::Settled {
            LogFiles::conclude(&Vec::from_iter(shared.machines.all_logs()))
                .unwrap_or_else(|why| outcome.fail(why));
            shared.phase(Phase::Done);
        }
        for ineffective in leave(&self.outbox, self.nemesis, outcome) {
            // Faults without effect are reported in their own rows.
            if ineffective.fault.is_none() {
                outcome.fail(format!("{} did not take effect: {}", ineffective.label, ineffective.why));
            }
        }
        if shared.situations.changes().is_stuck && !shared.plan.offer.has(checks::Capability::OwnCluster) {
            let what = "a fault may still be in force in the cluster, as its `undo` has failed".to_owned();
            outcome.failures.push(Failure { what, fault_stays: true, ..Failure::default() });
        }
        outcome.exceeded = limits.map(LimitWatch::end).unwrap_or_default();
        for (node, what) in shared.recorder.oversized.by_node() {
            let what = format!("the run was ended because node {node} filled its history: {what}");
            outcome.failures.push(Failure { what, node: Some(node), ..Failure::default() });
        }
        if let Some(why) = self.lost.lock().take() {
            outcome.fail(why);
        }
        shut_down(shared, runtime, messages, outcome);
        drop(ports);
    }
}

/// Subscribers of every key at every node, if the load has any and the protocol can subscribe.
fn subscribers(shared: &Arc<RunContext>, plan: &Plan, runtime: &Runtime) -> Option<Subscribers> {
    (plan.count_subscribers() > 0 && shared.targets.can_subscribe()).then(|| {
        Subscribers::start(runtime.handle(), &shared.targets, &plan.subscribed_keys(), plan.subscribers())
    })
}

fn leave(
    nemesis: &Sender<Message>,
    thread: JoinHandle<(Vec<Ineffective>, RealWorld)>,
    outcome: &mut Outcome,
) -> Vec<Ineffective> {
    // An error means that the thread has ended already; joining it tells why.
    let _ = nemesis.send(Message::Leave);
    match thread.join() {
        Ok((ineffective, _)) => ineffective,
        Err(_) => {
            outcome.fail("the fault injector broke down; this is a bug of the harness");
            Vec::new()
        }
    }
}

fn shut_down(shared: Arc<RunContext>, runtime: Runtime, messages: MessageLog, outcome: &mut Outcome) {
    if shared.interrupt.asked() {
        outcome.notes.extend(shared.unready.notes());
    }
    if let Some(all) = &shared.programs {
        let mistake = all.conclude().map(client_programs::failure);
        outcome.is_program_broken |= mistake.is_some();
        if mistake.is_none() {
            outcome.notes.extend(client_programs::notes(all));
        }
        outcome.failures.splice(..0, mistake);
        all.shut_down().unwrap_or_else(|error| outcome.fail(error));
    }
    if let Some(mistake) = libraries::conclude(&shared) {
        outcome.is_program_broken = true;
        outcome.failures.insert(0, mistake);
    }
    if let Some(routing) = &shared.routing {
        let slip = routing.conclude(&shared.cluster);
        outcome.is_program_broken |= slip.is_some();
        outcome.failures.splice(..0, slip);
        outcome.notes.extend(routing.end(&shared.traffic));
    }
    shared.record_doubts();
    outcome.notes.extend(shared.doubted.lock().iter().cloned());
    shared.bypasses.stop();
    for (from, to, seen) in shared.bypasses.all() {
        shared.recorder.nemesis(None, &Event::Bypass { from, to, seen });
    }
    for trouble in shared.network.link_problems() {
        shared.recorder.doubt(&trouble.to_string());
        outcome.fail(trouble.to_string());
    }
    shared.jobs.iter().filter_map(|jobs| jobs.shut_down().err()).for_each(|error| outcome.fail(error));
    if let Some(Err(error)) = shared.commands.as_ref().map(|commands| commands.shut_down()) {
        outcome.fail(error);
    }
    if let Err(error) = shared.cluster.shutdown() {
        outcome.fail(error.to_string());
    }
    shared.assertions.remove();
    // Not failures of the run: no check needs these files.
    let listed = messages.end();
    if let Err(error) = shared.traffic.end(&shared.search_scope(), matches!(listed, Ok(0))) {
        outcome.notes.push(format!("sent.jsonl or excerpts.jsonl could not be written: {error}"));
    }
    if shared.traffic.has_encoded() {
        let what = "nodes sent each other compressed, encrypted or binary data: causes cannot say that a write was not in it";
        outcome.notes.push(what.to_owned());
    }
    match listed {
        Ok(0) => {}
        Ok(beyond) => {
            outcome.notes.push(format!("messages.csv is incomplete: {beyond} more messages passed the links"))
        }
        Err(error) => outcome.notes.push(format!("messages.csv could not be written: {error}")),
    }
    shared.backend.end(&shared.recorder, outcome);
    runtime.shutdown_timeout(Duration::from_millis(200));
    if let Err(error) = shared.recorder.finish() {
        outcome.full_disk = disk::is_full(&error).then(|| disk::sentence("the results", &error));
        outcome.fail(format!("the history is incomplete: {error}"));
    }
}

/// Tells the nemesis of each exit until the cluster is dropped. `lost` is set when the warden is.
fn route(events: Events, nemesis: Sender<Message>, lost: Arc<Mutex<Option<String>>>) -> io::Result<()> {
    let follow = move || {
        while let Some(end) = events.next_end(Duration::MAX).transpose() {
            match end {
                // Fails once the nemesis has ended, when exits no longer matter.
                Ok(end) => drop(nemesis.send(Message::Exited(end.node, end.exit))),
                Err(why) => *lost.lock() = Some(why.to_owned()),
            }
        }
    };
    std::thread::Builder::new().name("events".into()).spawn(follow).map(drop)
}
