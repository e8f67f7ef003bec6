//! Starting the nodes, carrying out `[[setup]]`, and waiting until every node answers.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinHandle;

use crate::context::RunContext;
use crate::observe::events::{Ended, Events};
use crate::options::Options;
use crate::start::at;
use crate::start::client_ports;
use crate::start::setup_steps;
use crate::start::started::{LOG_LINES, SetupError, System};
use crate::start::supervisor::{Failed, Started, Supervisor, listening};
use crate::time_limit::CpuAwareTimeout;
use checks::Capability;
use cluster::NodeState;
use reports::results::Failure;
use workload::fault::reads::WatchedStart;
use workload::{SetupStep, StepTime};

/// How often the nodes' ports and processes are checked.
const POLL: Duration = Duration::from_millis(2);

/// Maximum delay of an exit event: remaining children are killed and the log is drained first.
const EXIT_EVENT_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a killed process may take to exit: it cannot while it waits for a disk.
const KILL_TIMEOUT: Duration = Duration::from_secs(60);

const WATCHED: &str =
    "was killed and started again before the load, so that `corrupt-file` knows which files it reads";

/// Records an exit before the load, and returns it as the reason why the setup failed.
fn failure(shared: &RunContext, failed: Failed) -> Failure {
    let Ended { node, exit, left_behind, .. } = match failed {
        Failed::Exit(end) => end,
        Failed::Job(failure) => return *failure,
        Failed::Harness(what) => return Failure { what, ..Failure::default() },
    };
    shared.note_exit(&node, &exit, false);
    let how = match (exit.signal, exit.code) {
        (Some(signal), _) => format!("was ended by signal {signal}"),
        (None, code) => format!("exited with code {}", code.unwrap_or_default()),
    };
    let mut what = format!("node {node} {how} before it was ready");
    if left_behind > 0 || exit.code == Some(0) {
        what.push_str("; a node has to stay in the foreground");
    }
    Failure { what, node: Some(node), log: exit.log, ..Failure::default() }
}

/// The failure of a node that has exited before the load began.
pub(crate) fn early_exit(shared: &RunContext, events: &Events) -> Option<Failure> {
    let end = events.next_end(Duration::ZERO).transpose()?;
    Some(failure(shared, end.map_or_else(|why| Failed::Harness(why.to_owned()), Failed::Exit)))
}

/// A node that is being started.
#[derive(Default)]
struct Starting {
    /// Waits for its first answer; `None` once it has answered.
    ready: Option<JoinHandle<Result<(), String>>>,
    /// Set if this start is to show which files it reads.
    watched: Option<WatchedStart>,
}

/// By their places.
type Nodes = BTreeMap<usize, Starting>;

fn await_answer(System { shared, runtime, .. }: &System, nodes: &mut Nodes, place: usize, pid: u32) {
    let ready = Arc::clone(shared).await_ready(place, shared.plan.ids[place].clone(), pid);
    nodes.entry(place).or_default().ready = Some(runtime.spawn(ready));
}

/// Starts every node, waits until each has answered, and carries out each step of the setup at its time. If some nodes still only
/// listen after half of `ready-within`, no step waits longer for their answers. Returns notes for the report.
///
/// # Errors
/// A node ends or does not answer in time, or a step fails.
pub(crate) fn bring_up(options: &Options, system: &System) -> Result<Vec<String>, SetupError> {
    let (shared, ids) = (&system.shared, &system.shared.plan.first_nodes());
    if !shared.plan.offer.has(Capability::Processes) {
        return at::join(system).map(|note| vec![note]).map_err(SetupError::System);
    }
    let (mut supervisor, mut nodes, mut notes) = (Supervisor::new(system), Nodes::new(), Vec::new());
    let mut steps_done = 0;
    // Some systems answer only after the steps, and need the rest of the time for that.
    let wait_for_answers = CpuAwareTimeout::new(shared.ready_within / 2, shared, ids);
    let is_watched =
        |place: &usize| shared.plan.nodes[*place].may_be_damaged && shared.plan.nodes[*place].has_disk;
    let mut to_watch: Vec<usize> = (0..shared.plan.nodes.len()).filter(is_watched).collect();
    while !options.interrupt.asked() {
        let step = shared.plan.setup.get(steps_done);
        let can_take_it = |step: &SetupStep| {
            let own = step.nodes.iter().filter(|place| !shared.plan.nodes[**place].is_spare);
            nodes.keys().chain(own).all(|place| setup_steps::can_take_steps(shared, *place))
        };
        let is_early = step.is_some_and(|step| step.when != StepTime::Ready && can_take_it(step));
        let started = supervisor.advance().map_err(|why| failed(shared, &nodes, failure(shared, why)))?;
        // If all listened and none was started then, the rest cannot start before some are ready.
        let is_early = is_early && started.is_empty();
        for Started { place, pid, after } in started {
            await_answer(system, &mut nodes, place, pid);
            let note = after.map(|(Ended { node, .. }, why)| {
                format!("{node} exited when it was first started, and was restarted {why}")
            });
            notes.extend(note.filter(|note| !notes.contains(note)));
        }
        let all_run = supervisor.exited.is_empty();
        let all_answered =
            all_run && supervisor.is_complete() && nodes.values().all(|node| node.ready.is_none());
        let all_listen = || all_run && listening(shared, ids).len() == ids.len();
        if all_answered && let Some(place) = to_watch.pop() {
            let note = watch_a_start(system, &mut supervisor, &mut nodes, place);
            notes.extend(note.map_err(|why| SetupError::System(failure(shared, why)))?);
        } else if step.is_some()
            && (is_early && all_run || all_answered || wait_for_answers.is_over() && all_listen())
        {
            setup_steps::carry_out(options, system, steps_done..steps_done + 1)?;
            steps_done += 1;
            // A restart might undo them.
            to_watch.clear();
        } else if all_answered {
            break;
        }
        take_answers(system, &mut supervisor, &mut nodes).map_err(|why| failed(shared, &nodes, why))?;
        std::thread::sleep(POLL);
    }
    notes.extend(client_ports::notes(shared));
    Ok(notes)
}

/// Restarts the node at `place`, to see which files it reads: a first start finds none. Returns a note if it did.
fn watch_a_start(
    system: &System,
    supervisor: &mut Supervisor<'_>,
    nodes: &mut Nodes,
    place: usize,
) -> Result<Option<String>, Failed> {
    let (shared, id) = (&system.shared, &system.shared.plan.ids[place]);
    // With a single file there is nothing to choose.
    let Some(node) = nodes.get_mut(&place).filter(|_| shared.machines.written(id).len() > 1) else {
        return Ok(None);
    };
    // If it has just ended by itself, that is told below.
    let is_killed = shared.cluster.kill(id).is_ok();
    supervisor.watch(KILL_TIMEOUT)?;
    match supervisor.exited.pop() {
        Some(end) if is_killed && end.node == *id => shared.note_exit(id, &end.exit, true),
        Some(end) => return Err(Failed::Exit(end)),
        None => return Err(Failed::Harness(format!("node {id} was killed, and did not end"))),
    }
    node.watched = Some(WatchedStart::begin(&shared.machines.written(id)));
    await_answer(system, nodes, place, supervisor.start(id)?);
    Ok(Some(format!("{id} {WATCHED}")))
}

/// Notes which nodes have answered.
fn take_answers(
    System { shared, runtime, .. }: &System,
    supervisor: &mut Supervisor<'_>,
    nodes: &mut Nodes,
) -> Result<(), Failure> {
    for (place, node) in nodes {
        let (id, exits) = (&shared.plan.ids[*place], supervisor.exited.len());
        let has_exited = supervisor.exited.iter().any(|end| end.node == *id);
        let Some(task) = node.ready.take_if(|task| task.is_finished() && !has_exited) else { continue };
        let Ok(Err(why)) = runtime.block_on(task) else {
            node.watched.take().into_iter().for_each(|start| shared.machines.learn(id, start));
            continue;
        };
        // The process state changes before the exit event arrives, which has the status and the last log lines.
        if !shared.cluster.state(id).is_some_and(NodeState::is_alive) {
            supervisor.watch(EXIT_EVENT_TIMEOUT).map_err(|failed| failure(shared, failed))?;
            if supervisor.exited.len() > exits {
                return Ok(());
            }
        }
        // It may have been waiting for another node that has exited.
        let ended = supervisor.exited.first().map(|end| failure(shared, Failed::Exit(end.clone())));
        return Err(ended.unwrap_or_else(|| never_ready(shared, id, &why)));
    }
    Ok(())
}

/// Says so if the start that failed was not the first.
fn failed(shared: &RunContext, nodes: &Nodes, mut failure: Failure) -> SetupError {
    let node = failure.node.as_ref().and_then(|id| nodes.get(&shared.plan.place_of(id)?));
    if node.is_some_and(|node| node.watched.is_some()) {
        failure.what += &format!("; it had been ready, and {WATCHED}");
    }
    SetupError::System(failure)
}

fn never_ready(shared: &RunContext, id: &str, why: &str) -> Failure {
    let plan = shared.plan.node(id);
    let within = humantime::format_duration(plan.map_or(shared.ready_within, |plan| plan.ready_within));
    let longer = &shared.plan.longer_ready_within;
    let is_asked = shared.targets.place_of(id).is_some() && plan.is_none_or(|plan| plan.ready.is_none());
    let by = if is_asked {
        format!(", by the protocol {}", shared.targets.protocol().name())
    } else {
        String::new()
    };
    let why = [why.to_owned()].into_iter().chain(shared.unreached_port(id)).collect::<Vec<_>>().join("; ");
    let is_plain = shared.plan.first_nodes() == shared.plan.replicas();
    let otherwise = if is_plain { "; otherwise run `harness try` to find out more" } else { "" };
    let what = format!(
        "node {id} did not become ready within {within}{by}: {why}; if it only starts slowly, \
         increase the timeout: {longer}{otherwise}"
    );
    Failure {
        what,
        node: Some(id.to_owned()),
        log: shared.cluster.log_tail(id, LOG_LINES),
        ..Failure::default()
    }
}
