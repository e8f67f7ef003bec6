//! Enforcing `[cluster.limits]`: nodes that exceed a limit are killed and reported.
//!
//! The kernel enforces some limits as well (see [`cluster::sandbox`]), but does not report which one a node exceeded.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use crate::context::RunContext;
use cluster::ProcessTable;
use cluster::sandbox::walk::{Unlinked, size, unlinked};
use cluster::sandbox::{Limits, Refusals};
use histories::history::History;
use histories::history::nemesis::Event;
use reports::results::Failure;

const POLL: Duration = Duration::from_millis(50);
/// In a simulation a check takes no time, and at the usual pace they would cost more CPU than the nodes.
const SIMULATED_POLL: Duration = Duration::from_secs(1);
/// File scans may take at most 1 / this of the time.
const SHARE: u32 = 20;
/// The same for process checks. To find a node's processes takes milliseconds on a busy machine, and each run of a grading does it.
const PROCESS_SHARE: u32 = 100;
/// But processes are checked at least this often,
const MAX_PAUSE: Duration = Duration::from_millis(250);
/// and files are scanned at least this often.
const MAX_FILES_PAUSE: Duration = Duration::from_secs(2);
/// How many log lines a report of a node shows.
const LOG_LINES: usize = 12;

/// Checks the nodes on a separate thread until it is dropped.
pub struct LimitWatch {
    over: Arc<AtomicBool>,
    struck: Arc<AtomicBool>,
    thread: Option<JoinHandle<Vec<Failure>>>,
}

impl Drop for LimitWatch {
    fn drop(&mut self) {
        self.over.store(true, Ordering::Relaxed);
    }
}

impl LimitWatch {
    /// Starts the thread; `None` if there are no limits.
    pub fn start(shared: &Arc<RunContext>, is_simulated: bool) -> io::Result<Option<Self>> {
        let processes = || shared.plan.nodes.iter().map(|node| &node.process);
        let is_watched = |limits: Limits| limits.memory.or(limits.processes).or(limits.disk).is_some();
        if !processes().any(|process| is_watched(process.confinement.limits)) {
            return Ok(None);
        }
        let (over, struck) = (Arc::<AtomicBool>::default(), Arc::<AtomicBool>::default());
        let usage = |limits| NodeUsage { limits, ..NodeUsage::default() };
        let nodes =
            processes().map(|process| (process.id.clone(), usage(process.confinement.limits))).collect();
        let (shared, done, strikes) = (Arc::clone(shared), Arc::clone(&over), Arc::clone(&struck));
        let poll = if is_simulated { SIMULATED_POLL } else { POLL };
        let thread = std::thread::Builder::new()
            .name("limits".into())
            .spawn(move || watch(&shared, nodes, poll, &done, &strikes))?;
        Ok(Some(LimitWatch { over, struck, thread: Some(thread) }))
    }

    /// Whether it has stopped a node.
    pub fn has_struck(&self) -> bool {
        self.struck.load(Ordering::Relaxed)
    }

    /// Ends the thread; returns the first failure.
    pub fn first(self) -> Option<Failure> {
        self.end().into_iter().next()
    }

    /// Ends the thread; returns the first failure of each node that exceeded a limit.
    pub fn end(mut self) -> Vec<Failure> {
        self.over.store(true, Ordering::Relaxed);
        self.thread.take().and_then(|thread| thread.join().ok()).unwrap_or_default()
    }
}

/// The state of a node between two checks.
#[derive(Default)]
struct NodeUsage {
    limits: Limits,
    /// What the kernel had refused at the last check. The counters continue when the node is restarted.
    refused: Refusals,
    /// When to scan its directory and its open files again.
    files_at: Option<Instant>,
}

fn watch(
    shared: &RunContext,
    mut nodes: BTreeMap<String, NodeUsage>,
    poll: Duration,
    done: &AtomicBool,
    struck: &AtomicBool,
) -> Vec<Failure> {
    let (mut failures, mut reported, mut ended) = (Vec::new(), BTreeSet::new(), BTreeSet::new());
    loop {
        // One more check after the end, for what was refused since the previous one.
        let last = done.load(Ordering::Relaxed);
        let (began, table) = (cpu_time(), ProcessTable::default());
        for (node, watched) in &mut nodes {
            let pid = shared.cluster.pid(node).map(u64::from);
            if last {
                watched.files_at = None;
            }
            let Some(limit) = exceeded(shared, &table, node, watched) else { continue };
            // The process may have ended without the cluster having noticed yet.
            let Some(pid) = pid.filter(|pid| ended.insert(*pid)) else { continue };
            shared.recorder.nemesis(Some(node), &Event::Limit { pid, limit: limit.clone() });
            // It may have ended by itself meanwhile.
            let _ = shared.cluster.kill(node);
            struck.store(true, Ordering::Relaxed);
            if reported.insert(node.clone()) {
                let log = shared.cluster.log_tail(node, LOG_LINES);
                failures.push(failure(node, &limit, log));
            }
        }
        if last {
            return failures;
        }
        std::thread::sleep((cpu_time().saturating_sub(began) * PROCESS_SHARE).min(MAX_PAUSE).max(poll));
    }
}

fn failure(node: &str, limit: &str, log: Vec<String>) -> Failure {
    let what = format!("node {node} was stopped by a limit of [cluster.limits]: {limit}");
    Failure { what, node: Some(node.to_owned()), limit: Some(limit.to_owned()), log, ..Failure::default() }
}

/// Adds nodes that the kernel killed for a file that was too large (SIGXFSZ).
pub fn add_file_size_failures(history: &mut History, limits: &Limits, failures: &mut Vec<Failure>) {
    let Some(most) = limits.file else { return };
    let limit = format!("file {} exceeded", about(most));
    for (node, lives) in &mut history.lives {
        for life in lives.iter_mut().filter(|life| !life.expected && life.signal == Some(libc::SIGXFSZ)) {
            life.limit = Some(limit.clone());
            if !failures.iter().any(|failure| failure.node.as_deref() == Some(&**node)) {
                failures.push(failure(node, &limit, life.log.clone()));
            }
        }
    }
}

/// The limit that a node exceeds, such as `memory 512 MiB exceeded (631 MiB)`.
fn exceeded(
    shared: &RunContext,
    table: &ProcessTable,
    node: &str,
    watched: &mut NodeUsage,
) -> Option<String> {
    let limits = watched.limits;
    let pids = shared.cluster.program_pids_in(table, node);
    let refused = shared.cluster.refusals(node);
    let before = std::mem::replace(&mut watched.refused, refused);
    if let Some(most) = limits.processes {
        let threads: u64 = pids.iter().map(|pid| threads(*pid)).sum();
        if threads > most || refused.processes > before.processes {
            return Some(format!(
                "processes {most} exceeded ({} processes and threads)",
                threads.max(most + 1)
            ));
        }
    }
    let scan_files = watched.files_at.is_none_or(|at| at <= Instant::now());
    let began = cpu_time();
    let directories = shared.cluster.directories(node)?;
    let unlinked = if scan_files { unlinked(directories.first()?, &pids) } else { Unlinked::default() };
    if let Some(most) = limits.memory {
        let held = unlinked.memory + pids.iter().map(|pid| resident(*pid)).sum::<u64>();
        if held > most {
            return Some(format!("memory {} exceeded ({})", about(most), about(held)));
        }
        if refused.memory > before.memory {
            return Some(format!("memory {} exceeded (the kernel refused more)", about(most)));
        }
    }
    if !scan_files {
        return None;
    }
    let used = limits.disk.map(|most| (most, size(&directories)));
    let pause = cpu_time().saturating_sub(began) * SHARE;
    watched.files_at = Some(Instant::now() + pause.min(MAX_FILES_PAUSE));
    match used? {
        (most, Ok(size)) => {
            let used = size + unlinked.disk;
            (used > most).then(|| format!("disk {} exceeded ({})", about(most), about(used)))
        }
        (most, Err(why)) => {
            // Other errors are host problems, such as too many open files.
            let is_own = why.raw_os_error().is_none_or(|errno| errno == libc::EACCES);
            is_own.then(|| format!("disk {} exceeded ({why})", about(most)))
        }
    }
}

fn cpu_time() -> Duration {
    nix::time::clock_gettime(nix::time::ClockId::CLOCK_THREAD_CPUTIME_ID)
        .map(Duration::from)
        .unwrap_or_default()
}

/// A rounded size with its unit.
fn about(bytes: u64) -> String {
    let mib = bytes as f64 / f64::from(1 << 20);
    match mib {
        mib if mib >= 10.0 => format!("{mib:.0} MiB"),
        mib if mib >= 1.0 => format!("{mib:.1} MiB"),
        _ => format!("{:.0} KiB", bytes as f64 / 1024.0),
    }
}

fn threads(pid: u32) -> u64 {
    fs::read_dir(format!("/proc/{pid}/task")).map_or(0, |tasks| tasks.count() as u64)
}

/// Resident memory of a process in bytes, without mapped files: program text is shared.
fn resident(pid: u32) -> u64 {
    let text = fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
    let kib = |name: &str| -> u64 {
        let value = text.lines().find_map(|line| line.strip_prefix(name));
        value.and_then(|value| value.trim().trim_end_matches(" kB").parse().ok()).unwrap_or(0)
    };
    (kib("RssAnon:") + kib("RssShmem:")) * 1024
}
