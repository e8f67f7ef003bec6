//! Starting the nodes, carrying out `[[setup]]`, and waiting until every node answers.

use std::sync::Arc;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;
use tokio::task::JoinHandle;

use super::context::RunContext;
use super::options::Options;
use super::order::{RestartPolicy, StartOrder, listening};
use super::steps;
use super::system::{Events, LOG_LINES, SetupError, System, WARDEN_LOST, exit_of, note_error};
use super::time_limit::CpuAwareTimeout;
use cluster::{NodeEvent, NodeState};
use reports::results::Failure;
use workload::fault::reads::WatchedStart;
use workload::fault::world::Exit;

/// How often the nodes' ports and processes are checked.
const POLL: Duration = Duration::from_millis(2);

/// Maximum delay of an exit event: remaining children are killed and the log is drained first.
const EXIT_EVENT_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a killed process may take to exit: it cannot while it waits for a disk.
const KILL_TIMEOUT: Duration = Duration::from_secs(60);

const WATCHED: &str =
    "was killed and started again before the load, so that `corrupt-file` knows which files it reads";

/// A process that ended before every node was ready.
enum EarlyExit {
    Node {
        id: String,
        exit: Exit,
        /// Processes that it left running.
        left_behind: usize,
    },
    Warden,
}

impl EarlyExit {
    /// Records the exit and returns it as the reason why the setup failed.
    fn failure(self, shared: &RunContext) -> Failure {
        let EarlyExit::Node { id, exit, left_behind } = self else {
            return Failure { what: WARDEN_LOST.to_owned(), ..Failure::default() };
        };
        shared.note_exit(&id, &exit, false);
        let how = match (exit.signal, exit.code) {
            (Some(signal), _) => format!("was ended by signal {signal}"),
            (None, code) => format!("exited with code {}", code.unwrap_or_default()),
        };
        let mut what = format!("node {id} {how} before it was ready");
        if left_behind > 0 || exit.code == Some(0) {
            what.push_str("; a node has to stay in the foreground");
        }
        Failure { what, node: Some(id), log: exit.log, ..Failure::default() }
    }
}

/// The next process to end within `timeout`.
fn next_end(shared: &RunContext, events: &Events, timeout: Duration) -> Option<EarlyExit> {
    let deadline = Instant::now() + timeout;
    loop {
        match events.recv_timeout(deadline.saturating_duration_since(Instant::now())).ok()? {
            NodeEvent::Exited { node, pid, status, left_behind, log_tail, .. } => {
                return Some(EarlyExit::Node { id: node, exit: exit_of(pid, status, log_tail), left_behind });
            }
            NodeEvent::WardenLost { .. } => return Some(EarlyExit::Warden),
            // No fault is active yet.
            NodeEvent::BypassesLink { .. } => {}
            NodeEvent::Logged { node, error } => note_error(&shared.recorder, &node, &error),
        }
    }
}

/// The failure of a node that has exited before the load began, or exits within `timeout`.
pub(super) fn early_exit(shared: &RunContext, events: &Events, timeout: Duration) -> Option<Failure> {
    next_end(shared, events, timeout).map(|end| end.failure(shared))
}

/// A node that is being started.
struct Starting {
    place: usize,
    id: String,
    pid: u32,
    /// Waits for its first answer; `None` once it has answered.
    ready: Option<JoinHandle<Result<(), String>>>,
    /// How it ended, if it has.
    end: Option<EarlyExit>,
    /// Set if this start is to show which files it reads.
    watched: Option<WatchedStart>,
}

impl Starting {
    fn new(system: &System, order: &mut StartOrder<'_>, place: usize) -> Result<Self, SetupError> {
        let id = system.shared.plan.ids[place].clone();
        let pid = order.start(&id).map_err(SetupError::harness)?;
        let ready = system.runtime.spawn(Arc::clone(&system.shared).await_ready(place, id.clone(), pid));
        Ok(Self { place, id, pid, ready: Some(ready), end: None, watched: None })
    }
}

/// The nodes after a successful start.
pub(super) struct StartedNodes {
    /// Each node and its pid.
    pub nodes: Vec<(String, u32)>,
    /// Notes for the report about how they started.
    pub notes: Vec<String>,
}

/// Starts every node, waits until each has answered, and carries out the steps of the setup. If some still only
/// listen after half of `ready-within`, the steps come before their answers.
///
/// # Errors
/// A node ends or does not answer in time, or a step fails.
pub(super) fn bring_up(options: &Options, system: &System) -> Result<StartedNodes, SetupError> {
    let System { shared, events, .. } = system;
    let ids = &shared.plan.first_nodes();
    let mut order = StartOrder::new(shared);
    let mut nodes: Vec<Starting> = Vec::new();
    let mut notes = Vec::new();
    let mut steps_are_due = !shared.plan.setup.is_empty();
    // Some systems answer only after the steps, and need the rest of the time for that.
    let wait_for_answers = CpuAwareTimeout::new(shared.ready_within / 2, shared, ids);
    let is_watched =
        |place: &usize| shared.plan.nodes[*place].may_be_damaged && shared.plan.nodes[*place].has_disk;
    let mut to_watch: Vec<usize> = (0..shared.plan.nodes.len()).filter(is_watched).collect();
    while !options.interrupt.asked() {
        if let Some(place) = order.next_due() {
            nodes.push(Starting::new(system, &mut order, place)?);
        }
        while let Some(end) = next_end(shared, events, Duration::ZERO) {
            note_end(&mut nodes, end, shared)?;
        }
        let all_answered = order.is_complete() && nodes.iter().all(|node| node.ready.is_none());
        let all_listen = || listening(shared, ids).len() == ids.len();
        if nodes.iter().any(|node| node.end.is_some()) {
            start_again(system, &mut order, &mut nodes, &mut notes)?;
        } else if all_answered && let Some(place) = to_watch.pop() {
            notes.extend(watch_a_start(system, &mut order, &mut nodes, place)?);
        } else if steps_are_due && (all_answered || wait_for_answers.is_over() && all_listen()) {
            steps::carry_out(options, system)?;
            steps_are_due = false;
            // A restart might undo them.
            to_watch.clear();
        } else if all_answered {
            break;
        }
        take_answers(system, &mut nodes)?;
        std::thread::sleep(POLL);
    }
    nodes.sort_by_key(|node| node.place);
    Ok(StartedNodes { nodes: nodes.into_iter().map(|node| (node.id, node.pid)).collect(), notes })
}

/// Restarts the node at `place`, to see which files it reads: a first start finds none. Returns a note if it did.
fn watch_a_start(
    system: &System,
    order: &mut StartOrder<'_>,
    nodes: &mut [Starting],
    place: usize,
) -> Result<Option<String>, SetupError> {
    let System { shared, events, .. } = system;
    // With a single file there is nothing to choose.
    let has_choice = |node: &&mut Starting| shared.machines.written(&node.id).len() > 1;
    let Some(node) = nodes.iter_mut().find(|node| node.place == place).filter(has_choice) else {
        return Ok(None);
    };
    // If it has just ended by itself, that is told below.
    let is_killed = shared.cluster.signal_together(&[(&node.id, Signal::SIGKILL)]).iter().all(Result::is_ok);
    match next_end(shared, events, KILL_TIMEOUT) {
        Some(EarlyExit::Node { id, exit, .. }) if is_killed && id == node.id => {
            shared.note_exit(&id, &exit, true)
        }
        Some(end) => return Err(SetupError::System(end.failure(shared))),
        None => return Err(SetupError::harness(format!("node {} was killed, and did not end", node.id))),
    }
    let watched = Some(WatchedStart::begin(&shared.machines.written(&node.id)));
    *node = Starting { watched, ..Starting::new(system, order, place)? };
    Ok(Some(format!("{} {WATCHED}", node.id)))
}

fn note_end(nodes: &mut [Starting], end: EarlyExit, shared: &RunContext) -> Result<(), SetupError> {
    let node = match &end {
        EarlyExit::Node { id, exit, .. } => {
            nodes.iter_mut().find(|node| node.id == *id && node.pid == exit.pid)
        }
        EarlyExit::Warden => None,
    };
    match node {
        Some(node) => node.end = Some(end),
        None => return Err(SetupError::System(end.failure(shared))),
    }
    Ok(())
}

/// Notes which nodes have answered.
fn take_answers(system: &System, nodes: &mut [Starting]) -> Result<(), SetupError> {
    let System { shared, runtime, events, .. } = system;
    for at in 0..nodes.len() {
        let node = &mut nodes[at];
        let Some(task) = node.ready.take_if(|task| task.is_finished() && node.end.is_none()) else {
            continue;
        };
        let Ok(Err(why)) = runtime.block_on(task) else {
            node.watched.take().into_iter().for_each(|start| shared.machines.learn(&node.id, start));
            continue;
        };
        // The process state changes before the exit event arrives, which has the status and the last log lines.
        if !shared.cluster.state(&node.id).is_some_and(NodeState::is_alive)
            && let Some(end) = next_end(shared, events, EXIT_EVENT_TIMEOUT)
        {
            return note_end(nodes, end, shared);
        }
        // It may have been waiting for another node that has exited.
        let ended = nodes.iter_mut().find_map(|node| node.end.take()).map(|end| end.failure(shared));
        let failure = ended.unwrap_or_else(|| never_ready(shared, &nodes[at].id, &why));
        return Err(failed(nodes, failure));
    }
    Ok(())
}

/// Restarts the nodes that have exited, if they may have been waiting for another node to listen.
fn start_again(
    system: &System,
    order: &mut StartOrder<'_>,
    nodes: &mut [Starting],
    notes: &mut Vec<String>,
) -> Result<(), SetupError> {
    let shared = &system.shared;
    let mut is_hopeless = false;
    for node in nodes.iter_mut() {
        let Some(end) = node.end.take() else { continue };
        let log: &[String] = match &end {
            EarlyExit::Node { exit, .. } => &exit.log,
            EarlyExit::Warden => &[],
        };
        match (order.again(&node.id, log), end) {
            (RestartPolicy::Now(why), EarlyExit::Node { exit, .. }) => {
                shared.note_exit(&node.id, &exit, true);
                let note = format!("{} exited when it was first started, and was restarted {why}", node.id);
                if !notes.contains(&note) {
                    notes.push(note);
                }
                *node =
                    Starting { watched: node.watched.take(), ..Starting::new(system, order, node.place)? };
            }
            (again, end) => {
                is_hopeless |= again != RestartPolicy::Later;
                node.end = Some(end);
            }
        }
    }
    // The first exit probably caused the others.
    match nodes.iter_mut().find_map(|node| node.end.take_if(|_| is_hopeless)) {
        Some(end) => Err(failed(nodes, end.failure(shared))),
        None => Ok(()),
    }
}

/// Says so if the start that failed was not the first.
fn failed(nodes: &[Starting], mut failure: Failure) -> SetupError {
    if nodes.iter().any(|node| node.watched.is_some() && failure.node.as_ref() == Some(&node.id)) {
        failure.what += &format!("; it had been ready, and {WATCHED}");
    }
    SetupError::System(failure)
}

fn never_ready(shared: &RunContext, id: &str, why: &str) -> Failure {
    let plan = shared.plan.place_of(id).map(|place| &shared.plan.nodes[place]);
    let within = humantime::format_duration(plan.map_or(shared.ready_within, |plan| plan.ready_within));
    let longer = &shared.plan.longer_ready_within;
    let is_asked = shared.targets.place_of(id).is_some() && plan.is_none_or(|plan| plan.ready.is_none());
    let by = if is_asked {
        format!(", by the protocol {}", shared.targets.protocol().name())
    } else {
        String::new()
    };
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
