//! The nodes of a cluster together with their warden.

use std::os::unix::net::UnixStream;
use std::sync::Arc;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use parking_lot::Mutex;

use crate::life::{ClusterState, NodeProcess};
use crate::process::{self, Pid, Process, ProcessTable};
use crate::wire::{self, Request};

#[derive(Debug)]
pub(crate) struct Warded {
    pub(crate) state: Arc<ClusterState>,
    /// The value of `HARNESS_RUN` in the environment of the run's processes.
    pub(crate) mark: String,
    pub(crate) warden: Pid,
    pub(crate) requests: Mutex<UnixStream>,
}

impl Warded {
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
