//! State of the nodes, shared by the threads of a [`Cluster`](super::Cluster).

use std::collections::BTreeMap;
use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::Sender;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use parking_lot::{Condvar, Mutex, MutexGuard};

use super::drain::Drain;
use super::error::ClusterError;
use super::process::{self, Pid, Process, ProcessTable};
use super::wire::{self, Request};
use super::{ExitStatus, NodeEvent, NodeSpec};
use crate::log::Log;
use crate::remote::Session;

/// State shared by the cluster's handle and its watch threads.
#[derive(Debug)]
pub(crate) struct ClusterState {
    /// The value of `HARNESS_RUN` in the environment of the run's processes.
    pub(crate) mark: String,
    pub(crate) warden: Pid,
    pub(crate) requests: Mutex<UnixStream>,
    pub(crate) nodes: BTreeMap<String, NodeProcess>,
    /// Where each of `nodes` runs; empty if they run here.
    pub(crate) hosts: BTreeMap<String, Arc<Session>>,
    pub(crate) events: Sender<NodeEvent>,
    /// Set on shutdown: ends of nodes are no longer reported.
    pub(crate) closing: AtomicBool,
    /// The warden has exited unexpectedly.
    pub(crate) lost: AtomicBool,
}

#[derive(Debug)]
pub(crate) struct NodeProcess {
    pub(crate) spec: NodeSpec,
    /// The command and the environment of its next start.
    pub(crate) invocation: Mutex<(Vec<String>, BTreeMap<String, String>)>,
    pub(crate) log: Arc<Log>,
    life: Mutex<Life>,
    changed: Condvar,
}

/// The current life of a node, from its start to its end.
#[derive(Debug, Default)]
pub(crate) struct Life {
    pub(crate) stage: Stage,
    /// The main process of this life, or of the last one.
    pub(crate) pid: Pid,
    /// Whether its binds and connects are intercepted.
    pub(crate) guard: bool,
    /// Whether the harness has sent it a signal to end it.
    pub(crate) asked: bool,
    /// Whether its tracer kills and awaits all its processes, so that none has to be looked for.
    pub(crate) is_reaped: bool,
    /// Whether the last SIGSTOP or SIGCONT from the harness was a SIGSTOP.
    pub(crate) paused: bool,
    /// The warden's answer to the last start request.
    pub(crate) answer: Option<Result<Pid, String>>,
    pub(crate) drain: Option<Drain>,
    /// Number of earlier lives.
    pub(crate) number: u64,
    /// The id of its machine's current boot, once that was rebooted.
    pub(crate) boot_id: Option<String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Stage {
    #[default]
    Never,
    Starting,
    Running,
    /// The main process has ended but has not been reaped, so its pid cannot be reused.
    Ending(ExitStatus),
    Ended(ExitStatus),
}

impl Life {
    pub(crate) fn note_signal(&mut self, signal: Signal) {
        self.asked |= matches!(signal, Signal::SIGKILL | Signal::SIGTERM);
        self.paused = signal == Signal::SIGSTOP || (self.paused && signal != Signal::SIGCONT);
    }
}

impl NodeProcess {
    pub(crate) fn new(spec: NodeSpec, log: Log) -> Self {
        let invocation = Mutex::new((spec.argv.clone(), spec.env.clone()));
        Self { spec, invocation, log: Arc::new(log), life: Mutex::default(), changed: Condvar::new() }
    }

    pub(crate) fn invocation(&self) -> MutexGuard<'_, (Vec<String>, BTreeMap<String, String>)> {
        self.invocation.lock()
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, Life> {
        self.life.lock()
    }

    /// Applies `change` and wakes all waiting threads.
    pub(crate) fn update<T>(&self, change: impl FnOnce(&mut Life) -> T) -> T {
        let outcome = change(&mut self.lock());
        self.changed.notify_all();
        outcome
    }

    /// Waits until `done` returns true or the deadline has passed.
    pub(crate) fn wait_until(&self, deadline: Instant, done: impl Fn(&Life) -> bool) -> MutexGuard<'_, Life> {
        let mut life = self.lock();
        while !done(&life) {
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                break;
            }
            self.changed.wait_for(&mut life, left);
        }
        life
    }
}

impl ClusterState {
    pub(crate) fn node(&self, id: &str) -> Result<&NodeProcess, ClusterError> {
        self.nodes.get(id).ok_or_else(|| ClusterError::UnknownNode {
            node: id.to_owned(),
            known: self.nodes.keys().cloned().collect(),
        })
    }

    /// Errors if nodes can no longer be started and signalled.
    pub(crate) fn check_open(&self) -> Result<(), ClusterError> {
        if self.closing.load(Ordering::Acquire) {
            return Err(ClusterError::ShutDown);
        }
        if self.lost.load(Ordering::Acquire) {
            return Err(ClusterError::WardenLost);
        }
        Ok(())
    }

    pub(crate) fn request(&self, request: &Request, fds: &[std::os::fd::RawFd]) -> std::io::Result<()> {
        let stream = self.requests.lock();
        wire::send(&stream, request, fds)
    }

    /// The node's living processes according to the current process table.
    pub(crate) fn processes(&self, node: &NodeProcess, leader: Pid) -> Vec<Process> {
        self.processes_in(&ProcessTable::default(), node, leader)
    }

    /// The same according to `table`.
    pub(crate) fn processes_in(&self, table: &ProcessTable, node: &NodeProcess, leader: Pid) -> Vec<Process> {
        if !self.hosts.is_empty() {
            return Vec::new();
        }
        let mut found = process::of_node(table.rows(), self.warden, leader, &self.mark, &node.spec.id);
        found.retain(Process::is_alive);
        found
    }

    /// Kills all processes of the run except the warden until none is left. Returns the survivors at the deadline.
    ///
    /// The warden may have ended but must not have been reaped: its pid identifies the run.
    pub(crate) fn sweep(&self, deadline: Instant) -> Vec<Pid> {
        loop {
            let mut left = process::of_run(&process::table(), self.warden, &self.mark);
            left.retain(Process::is_alive);
            let pids: Vec<Pid> = left.iter().map(|process| process.pid).collect();
            if pids.is_empty() || Instant::now() >= deadline {
                return pids;
            }
            for pid in pids {
                send(pid, Signal::SIGKILL);
            }
            std::thread::sleep(Duration::from_millis(2));
        }
    }
}

/// Sends a signal to one process. Errors are ignored: the process may have ended, and one that cannot be
/// signalled is found again in the next process table.
pub(crate) fn send(pid: Pid, signal: Signal) {
    let _ = kill(nix::unistd::Pid::from_raw(pid), signal);
}
