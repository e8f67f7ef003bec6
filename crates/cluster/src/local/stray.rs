//! Strays: processes of a node that have left its process group. They are found in the process table and
//! signalled one by one.

use std::sync::Arc;
use std::time::{Duration, Instant};

use nix::sys::signal::Signal;

use super::warded::{Warded, send};
use crate::life::{NodeProcess, Stage};
use crate::process::{self, Pid};

/// Time limit for listing a node's descendants before a signal.
const LIST_LIMIT: Duration = Duration::from_micros(500);
/// The children of this many processes are listed in any case: on a busy machine the limit can pass before the first.
const ALWAYS_LISTED: usize = 3;
/// How often the process table is read, to catch processes that are started meanwhile.
const ROUNDS: usize = 3;
/// When it is checked that processes have not stopped themselves after a SIGCONT: ms after the previous check.
const CHECKS_MS: [u64; 5] = [25, 50, 100, 200, 400];

/// Descendants of a process, as many as can be listed within [`LIST_LIMIT`]. They can no longer be found once the
/// process is killed.
pub fn list_descendants(leader: Pid) -> Vec<Pid> {
    let began = Instant::now();
    let mut found = vec![leader];
    let mut next = 0;
    while let Some(pid) =
        found.get(next).copied().filter(|_| next < ALWAYS_LISTED || began.elapsed() < LIST_LIMIT)
    {
        found.extend(process::listed_children(pid).unwrap_or_default());
        next += 1;
    }
    found.remove(0);
    found
}

/// A signal for a node's processes outside its group.
pub(crate) struct StraySignal<'a> {
    pub(crate) node: &'a NodeProcess,
    pub(crate) leader: Pid,
    pub(crate) signal: Signal,
    /// The leader's descendants before the signal.
    pub(crate) seen: Vec<Pid>,
    /// Processes to which it has been sent.
    pub(crate) signalled: Vec<Pid>,
}

/// Sends each signal to all processes of its node outside the group. Reads the process table once for all
/// nodes, as that can take tens of milliseconds on a busy machine.
pub(crate) fn signal_all(shared: &Warded, aims: &mut [StraySignal<'_>]) {
    for _ in 0..ROUNDS {
        let table = process::table();
        // Still a descendant of the warden, so the pid has not been reused.
        let kin = process::descendants(&table, [shared.warden]);
        let mut found = false;
        for StraySignal { node, leader, signal, seen, signalled } in &mut *aims {
            let mut strays = process::of_node(&table, shared.warden, *leader, &shared.mark, &node.spec.id);
            let seen =
                table.iter().filter(|process| seen.contains(&process.pid) && kin.contains(&process.pid));
            strays.extend(seen.cloned());
            for stray in strays {
                if stray.is_alive() && stray.group != *leader && !signalled.contains(&stray.pid) {
                    send(stray.pid, *signal);
                    signalled.push(stray.pid);
                    found = true;
                }
            }
        }
        if !found {
            break;
        }
    }
}

/// Continues processes of these nodes that stop themselves after a SIGCONT: `script`, `sudo` and shells do when they
/// learn that their child was stopped.
pub(crate) fn keep_running(shared: &Arc<Warded>, nodes: Vec<String>) {
    if nodes.is_empty() {
        return;
    }
    let shared = Arc::clone(shared);
    let watch = move || {
        for wait_ms in CHECKS_MS {
            std::thread::sleep(Duration::from_millis(wait_ms));
            for node in nodes.iter().filter_map(|node| shared.state.nodes.get(node)) {
                let leader = node.lock().pid;
                let stopped: Vec<Pid> = shared
                    .processes(node, leader)
                    .iter()
                    .filter(|one| one.is_still())
                    .map(|one| one.pid)
                    .collect();
                // Under the lock, so that the next SIGSTOP is not undone.
                let life = node.lock();
                if life.stage == Stage::Running && life.pid == leader && !life.paused {
                    stopped.into_iter().for_each(|pid| send(pid, Signal::SIGCONT));
                }
            }
        }
    };
    // Without the thread such programs stay stopped, and everything else works.
    let _ = std::thread::Builder::new().name("continue".into()).spawn(watch);
}
