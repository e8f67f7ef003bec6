//! One run as a pipeline: set up, main, heal, settle, check, report, clean up.

use std::cell::RefCell;
use std::io;
use std::path::PathBuf;
use std::sync::mpsc::{self, Sender};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, Instant, SystemTime};

use tokio::runtime::Runtime;
use tokio::sync::watch;

use super::context::RunContext;
use super::folder::Folder;
use super::limits::{self, LimitWatch};
use super::messages::MessageLog;
use super::node_data::Disposable;
pub use super::options::Options;
use super::stage::{self, Stage, WATCH_POLL};
use super::system::{SetupError, System};
use super::world::RealWorld;
use super::{bypass, first_messages, programs, requests, setup};
use crate::check::{self, Checked, Need};
use crate::fault::nemesis::{Ineffective, Nemesis};
use crate::fault::world::Message;
use crate::history::nemesis::Event;
use crate::history::{History, Phase};
use crate::load::{self, LoadClock, LoadStats, Plan, StatusWatch, Subscribers};
use crate::loads::{Keys, Replica, RunRecord};
use crate::output::{disk, file};
use crate::report::build::RunFacts;
use crate::report::results::{Failure, IsolationRow, NotUnderstood, Results, Versions};
use crate::report::{junit, page};
use crate::sandbox::{Isolation, walk};
use crate::workload::Workload;

/// The failure that is recorded for a run that the user stopped.
pub const INTERRUPTED: &str = "the run was interrupted before its end";

#[derive(Debug)]
pub struct Finished {
    /// The run's folder.
    pub folder: Folder,
    /// The content of `results.json`.
    pub results: Results,
    /// Whether the user stopped it early.
    pub interrupted: bool,
}

/// Executes a whole run. Failures, such as a system that does not start, a fault without effect or a history that
/// cannot be written, are part of the results. All processes of the run have ended when this returns.
///
/// # Errors
/// When the run's folder or history cannot be created.
pub fn run(workload: &Workload, options: &Options) -> io::Result<Finished> {
    run_controlled(workload, options, None)
}

/// Called every few milliseconds in the main phase.
pub type Control<'a> = &'a mut dyn FnMut(&Stage<'_>);

/// Like [`run`]. With `control`, the load is paused until its speed is set.
pub fn run_controlled(
    workload: &Workload,
    options: &Options,
    control: Option<Control<'_>>,
) -> io::Result<Finished> {
    let (began, started) = (Instant::now(), SystemTime::now());
    options.interrupt.set_judging(false);
    let folder = Folder::create(&options.results, &workload.name, workload.seed, &options.cell, started)?;
    let told =
        |error: io::Error| io::Error::new(error.kind(), format!("{}: {error}", folder.workload().display()));
    std::fs::write(folder.workload(), &workload.resolved).map_err(told)?;
    let disposable = Disposable::find(workload, &folder);
    let mut outcome = Outcome::default();
    match setup::system(workload, options, &folder) {
        Ok(system) if system.leaderless.is_some() => give_up(system, &mut outcome),
        Ok(system) => match set_up_load(workload, &system) {
            Ok(()) => drive((workload, options, &folder), system, control, &mut outcome)?,
            Err(why) => {
                outcome.fail(why);
                give_up(system, &mut outcome);
            }
        },
        Err(SetupError::Folder(error)) => return Err(error),
        Err(SetupError::System(failure)) => outcome.failures.push(failure),
    }
    if let Err(error) = walk::drop_set_id(&folder.nodes()) {
        let what = "programs that the nodes created may still have the setuid bit";
        outcome.notes.push(format!("{what}: {error}"));
    }
    if let Some(what) = outcome.full_disk.take().or_else(|| disk::full(folder.root())) {
        outcome.failures.insert(0, full_disk(what));
    }
    options.interrupt.set_judging(true);
    let interrupted = options.interrupt.asked();
    if interrupted {
        outcome.fail(INTERRUPTED);
    }
    let mut record = read_record(&folder, &mut outcome);
    limits::add_file_size_failures(&mut record.history, &workload.cluster.limits, &mut outcome.exceeded);
    // Exceeded limits come first: they are probably the cause of the others.
    outcome.failures.splice(..0, std::mem::take(&mut outcome.exceeded));
    // No check applies to a system that never started. Without a leader, only leadership checks do.
    // None applies to the answers of a client program that cannot be trusted, or to a run that a slip has ended.
    let is_trusted = !outcome.is_program_broken;
    let leaderless = outcome.leaderless.take().filter(|_| is_trusted);
    let promised = |name: &str| match leaderless {
        _ if !is_trusted => false,
        Some(_) => check::needs(name, Need::Roles),
        None => outcome.load.is_some(),
    };
    let asked = workload.checks.iter().filter(|(name, _)| promised(name));
    let asked = asked.map(|(name, mode)| (name.as_str(), *mode));
    let judged = check::Run::prepared(&mut record);
    let checked = check::judge(asked, &judged);
    if let Some(line) = leaderless {
        let found = |(_, mode, result): &Checked| {
            mode.forbids_violations() && result.verdict == check::Verdict::Invalid
        };
        if checked.iter().any(found) { outcome.notes.push(line) } else { outcome.fail(line) }
    }
    let mut results =
        Results::build(&judged, checked, facts(workload, options, &folder, started, began, outcome));
    if results.exit_code == 0 {
        results.notes.extend(disposable.remove());
    }
    // Frees what the checks have derived, which is as large as the history, before the page is built.
    drop(judged);
    let page = page::render(&results, &page::RunFiles::read(folder.root(), &results, Some(&record)));
    store(&folder, &page, &mut results);
    Ok(Finished { folder, results, interrupted })
}

/// Writes the reports, and adds to `results` what fails. The largest comes first, so that the others can tell of it.
fn store(folder: &Folder, page: &str, results: &mut Results) {
    let mut write = |path: PathBuf, text: &dyn Fn(&Results) -> String| {
        let Err(error) = file::replace(&path, &text(results)) else { return };
        if disk::is_full(&error) && results.full_disk().is_none() {
            results.failures.insert(0, full_disk(disk::sentence(folder.root().display(), &error)));
        }
        results.fail(format!("{}: {error}", path.display()));
    };
    write(folder.page(), &|_| page.to_owned());
    write(folder.junit(), &junit::render);
    write(folder.results(), &Results::to_json);
}

fn full_disk(what: String) -> Failure {
    Failure { what, disk_full: true, ..Failure::default() }
}

/// The outcome of a run apart from its history.
#[derive(Debug, Default)]
pub(super) struct Outcome {
    load: Option<LoadStats>,
    load_took: Duration,
    failures: Vec<Failure>,
    notes: Vec<String>,
    leaderless: Option<String>,
    /// Nodes that exceeded a limit.
    exceeded: Vec<Failure>,
    /// Whether the client program has made a mistake, or a node behind the router a slip.
    is_program_broken: bool,
    /// Says that the history did not fit on its disk.
    full_disk: Option<String>,
}

impl Outcome {
    fn fail(&mut self, what: impl Into<String>) {
        self.failures.push(Failure { what: what.into(), ..Failure::default() });
    }
}

fn set_up_load(workload: &Workload, system: &System) -> Result<(), String> {
    system.runtime.block_on(load::set_up(&system.plan, &system.shared.targets, workload.cluster.ready_within))
}

/// Stops a system on which the load cannot run, as it never had a leader or could not be set up.
fn give_up(system: System, outcome: &mut Outcome) {
    let System { shared, runtime, ports, watch, messages, waits, leaderless, .. } = system;
    outcome.leaderless = leaderless;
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

/// The phases main, heal and settle, and the clean-up, of a system that is up.
fn drive(
    (workload, options, folder): (&Workload, &Options, &Folder),
    system: System,
    mut control: Option<Control<'_>>,
    outcome: &mut Outcome,
) -> io::Result<()> {
    let System { shared, events, runtime, nodes, plan, ports, watch, limits, messages, waits, notes, .. } =
        system;
    outcome.notes.extend(notes);
    if workload.cluster.syncs_setup {
        shared.machines.checkpoint();
    }
    shared.phase(Phase::Main);
    let (outbox, inbox) = mpsc::channel();
    let nodes_in_order = workload.cluster.nodes.clone();
    let world = RealWorld { shared: Arc::clone(&shared), nodes: nodes_in_order, nemesis: outbox.clone() };
    let nemesis = Nemesis::new(world.clone(), workload.faults.clone(), &nodes).with_machines(Box::new(world));
    let lost = Arc::new(Mutex::new(None));
    setup::route(events, outbox.clone(), &shared, Arc::clone(&lost))?;
    if let Err(error) = bypass::watch(&shared, &workload.cluster.nodes) {
        outcome.notes.push(error.to_string());
    }

    let traffic = stage::search_traffic(&runtime, &shared);
    let subscribers = subscribers(workload, &shared, &plan, &runtime);
    let (stop, stopped) = watch::channel(false);
    let began = Instant::now();
    let (speed, clock) = LoadClock::starting(began, if control.is_some() { 0.0 } else { 1.0 });
    let load = runtime.spawn(load::run(Arc::clone(&plan), Arc::clone(&shared.targets), clock, stopped));
    let epoch = if workload.load.kind.replica == Replica::Deliveries && control.is_none() {
        let is_cut_short = || options.interrupt.asked() || shared.recorder.is_full();
        began + first_messages::wait(workload, &shared, (began, &speed), &is_cut_short)
    } else {
        began
    };
    let nemesis =
        std::thread::Builder::new().name("nemesis".into()).spawn(move || nemesis.run(epoch, &inbox))?;
    let mut requests = requests::start(workload, (&shared.targets, &plan), epoch, &runtime);
    let stage = Stage {
        workload,
        folder,
        shared: &shared,
        plan: &plan,
        nemesis: &outbox,
        epoch,
        speed: &Arc::new(speed),
        stop: &stop,
        options,
        runtime: &runtime,
        subscribers: subscribers.as_ref(),
        lost: &lost,
        traffic: RefCell::new(traffic),
    };
    while !load.is_finished() || !requests.is_empty() {
        while requests.try_join_next().is_some() {}
        if stage.is_cut_short() {
            stop.send_replace(true);
            requests.abort_all();
        } else if let Some(control) = &mut control {
            control(&stage);
        }
        std::thread::sleep(WATCH_POLL);
    }
    outcome.load_took = epoch.elapsed().min(workload.load.duration);
    match runtime.block_on(load) {
        // Under control the rate varies, so there is no target rate.
        Ok(stats) if control.is_some() => outcome.load = Some(LoadStats { asked_rate: 0.0, ..stats }),
        Ok(stats) => outcome.load = Some(stats),
        Err(error) => outcome.fail(format!("the load generator failed: {error}")),
    }

    let cut_short = stage.is_cut_short();
    let settled = !cut_short
        && stage.heal_and_settle().unwrap_or_else(|why| {
            // The loss of the warden is reported separately.
            if !stage.is_lost() {
                outcome.fail(why);
            }
            false
        });
    let traffic = stage.traffic.into_inner();
    if let Some(load) = &mut outcome.load {
        // Responses to the final reads may also have failed to parse.
        load.nodes = shared.targets.live().stats(workload.load.rate, outcome.load_took).nodes;
    }
    if !cut_short {
        end_watch(watch, &runtime);
    }
    // Once this returns, the tasks have dropped their references to `shared`.
    for task in [waits, traffic] {
        task.abort();
        let _ = runtime.block_on(task);
    }
    if let Some(subscribers) = subscribers {
        runtime.block_on(subscribers.end());
        shared.recorder.flush();
    }
    // If the replicas did not have the full time to converge, the history must not say that the phase ended.
    if settled {
        shared.phase(Phase::Done);
    }
    for ineffective in leave(&outbox, nemesis, outcome) {
        // Faults without effect are reported in their own rows.
        if ineffective.fault.is_some() {
            continue;
        }
        outcome.fail(format!("{} did not take effect: {}", ineffective.label, ineffective.why));
    }
    outcome.exceeded = limits.map(LimitWatch::end).unwrap_or_default();
    for (node, what) in shared.recorder.oversized.by_node() {
        let what = format!("the run was ended because node {node} filled its history: {what}");
        outcome.failures.push(Failure { what, node: Some(node), ..Failure::default() });
    }
    if let Some(why) = lost.lock().unwrap_or_else(PoisonError::into_inner).take() {
        outcome.fail(why);
    }
    shut_down(shared, runtime, messages, outcome);
    drop(ports);
    Ok(())
}

/// Subscribers of every topic at every node, if the load has topics and the protocol can subscribe.
fn subscribers(
    workload: &Workload,
    shared: &Arc<RunContext>,
    plan: &Plan,
    runtime: &Runtime,
) -> Option<Subscribers> {
    let each = workload.load.subscribers;
    if workload.load.kind.keys != Keys::Topics || each == 0 || !shared.targets.can_subscribe() {
        return None;
    }
    Some(Subscribers::start(runtime.handle(), &shared.targets, &plan.topics(), plan.subscribers(each)))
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
    if let Some(all) = &shared.programs {
        let mistake = all.conclude().map(programs::failure);
        outcome.is_program_broken = mistake.is_some();
        if mistake.is_none() {
            outcome.notes.extend(programs::notes(all));
        }
        outcome.failures.splice(..0, mistake);
        all.shut_down().unwrap_or_else(|error| outcome.fail(error));
    }
    if let Some(routing) = &shared.routing {
        let slip = routing.conclude(&shared.cluster);
        outcome.is_program_broken = slip.is_some();
        outcome.failures.splice(..0, slip);
        outcome.notes.extend(routing.end(&shared.traffic));
    }
    shared.bypasses.stop();
    for (from, to, seen) in shared.bypasses.all() {
        shared.recorder.nemesis(None, &Event::Bypass { from, to, seen });
    }
    for trouble in shared.network.link_problems() {
        outcome.fail(trouble.to_string());
    }
    if let Err(error) = shared.cluster.shutdown() {
        outcome.fail(error.to_string());
    }
    // Not failures of the run: no check needs these files.
    let listed = messages.end();
    if let Err(error) = shared.traffic.end(&shared.search_scope(), matches!(listed, Ok(0))) {
        outcome.notes.push(format!("sent.jsonl could not be written: {error}"));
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
    runtime.shutdown_timeout(Duration::from_millis(200));
    if let Err(error) = shared.recorder.finish() {
        outcome.full_disk = disk::is_full(&error).then(|| disk::sentence("the results", &error));
        outcome.fail(format!("the history is incomplete: {error}"));
    }
}

fn read_record(folder: &Folder, outcome: &mut Outcome) -> RunRecord {
    RunRecord::read(&folder.history()).unwrap_or_else(|error| {
        outcome.fail(format!("the history cannot be read back: {error}"));
        History::default().into()
    })
}

fn facts(
    workload: &Workload,
    options: &Options,
    folder: &Folder,
    started: SystemTime,
    began: Instant,
    outcome: Outcome,
) -> RunFacts {
    let load = outcome.load.as_ref();
    let not_understood = load.map(not_understood).unwrap_or_default();
    RunFacts {
        workload: workload.name.clone(),
        file: workload.file.display().to_string(),
        seed: workload.seed,
        vars: workload.vars.clone(),
        cell: options.cell.iter().cloned().collect(),
        started: humantime::format_rfc3339_seconds(started).to_string(),
        duration_ms: u64::try_from(began.elapsed().as_millis()).unwrap_or(u64::MAX),
        rerun: options.rerun.clone(),
        folder: Some(shown(folder)),
        asked_rate: load.map_or(0.0, |load| load.asked_rate),
        clients: u64::from(workload.load.clients),
        load_ms: u64::try_from(outcome.load_took.as_millis()).unwrap_or(u64::MAX),
        skipped: load.map_or(0, |load| load.skipped_slots),
        settle_after_ms: workload
            .settle
            .after
            .map(|after| u64::try_from(after.as_millis()).unwrap_or(u64::MAX)),
        not_understood,
        failures: outcome.failures,
        notes: outcome.notes,
        isolation: options.isolation.as_ref().map(isolation_row),
        versions: Versions::here(env!("HARNESS_COMMIT")),
    }
}

fn isolation_row(isolation: &Isolation) -> IsolationRow {
    let Isolation { files, signals, network, groups, ref parts, .. } = *isolation;
    IsolationRow { files, signals, network, groups, parts: parts.clone() }
}

/// The folder's path, relative to the current directory if it is inside.
fn shown(folder: &Folder) -> String {
    let here = std::env::current_dir().and_then(|here| here.canonicalize()).unwrap_or_default();
    folder.root().strip_prefix(&here).unwrap_or(folder.root()).display().to_string()
}

fn not_understood(load: &LoadStats) -> Vec<NotUnderstood> {
    let mut rows = Vec::new();
    for node in &load.nodes {
        rows.extend(node.samples.iter().map(|sample| NotUnderstood {
            node: node.node.clone(),
            f: sample.f.clone(),
            count: sample.count,
            why: sample.error.clone(),
            raw: sample.raw.clone(),
        }));
    }
    rows
}
