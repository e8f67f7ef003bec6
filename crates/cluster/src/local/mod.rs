//! Processes on this machine, below a [`warden`].

mod stray;
mod warded;
mod watch;

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, PipeReader};
use std::os::fd::{AsRawFd as _, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use nix::sys::signal::{SigHandler, killpg, signal};
use parking_lot::Mutex;

pub use self::stray::list_descendants;
use self::warded::{Warded, send};
use crate::life::{ANSWER_LIMIT, ClusterState, NodeProcess, Stage};
use crate::process::{self, NODE_VARIABLE, Pid, Process, ProcessTable, RUN_VARIABLE};
use crate::processes::Processes;
use crate::sandbox::Jail;
use crate::wire::{Inbox, Report, Request};
use crate::{
    ClusterError, CpuWaits, Launch, NodeState, Signal, SignalEvidence, UNBUFFERED, files, sleepers, terminal,
    warden,
};

/// How long ending all processes may take. Normally milliseconds, but an overloaded machine must not make the run fail.
const SHUTDOWN_LIMIT: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(crate) struct Local {
    shared: Arc<Warded>,
    warden: Mutex<Option<Child>>,
    watcher: Mutex<Option<JoinHandle<()>>>,
}

impl Local {
    pub(crate) fn launch(launch: &Launch, state: Arc<ClusterState>) -> Result<Self, ClusterError> {
        let guarded_ports: BTreeSet<u16> =
            state.nodes.values().flat_map(|node| node.spec.ports.clone()).collect();
        let (child, stream) = start_warden(launch).map_err(ClusterError::Warden)?;
        let mut starting = Starting(Some(child));
        let mark = unique_mark(&launch.run_id);
        let shared = Warded {
            mark: mark.clone(),
            warden: starting.pid(),
            requests: Mutex::new(stream.try_clone().map_err(ClusterError::Warden)?),
            state,
        };
        let hello = Request::Hello { run: mark, guarded_ports: guarded_ports.into_iter().collect() };
        shared.request(&hello, &[]).map_err(ClusterError::Warden)?;
        let mut inbox = Inbox::default();
        stream.set_read_timeout(Some(ANSWER_LIMIT)).map_err(ClusterError::Warden)?;
        match inbox.receive::<Report>(&stream) {
            Ok(Some(Report::Ready)) => {}
            Ok(_) => {
                let error = io::Error::new(io::ErrorKind::UnexpectedEof, "it ended at once");
                return Err(ClusterError::Warden(error));
            }
            Err(error) => return Err(ClusterError::Warden(error)),
        }
        stream.set_read_timeout(None).map_err(ClusterError::Warden)?;
        let shared = Arc::new(shared);
        let seen = Arc::clone(&shared);
        let watcher = std::thread::Builder::new()
            .name("warden watch".into())
            .spawn(move || watch::watch(&seen, &stream, inbox))
            .map_err(ClusterError::Warden)?;
        let warden = Mutex::new(starting.0.take());
        Ok(Self { shared, warden, watcher: Mutex::new(Some(watcher)) })
    }

    fn signal_group(
        &self,
        node: &str,
        signal: Signal,
    ) -> Result<(&NodeProcess, SignalEvidence), ClusterError> {
        self.shared.state.check_open()?;
        let known = self.shared.state.node(node)?;
        let mut life = known.lock();
        if life.stage != Stage::Running {
            return Err(ClusterError::NotRunning { node: node.to_owned() });
        }
        let pid = life.pid.cast_unsigned();
        // Sent under the lock, so that the pid cannot be reused before.
        killpg(nix::unistd::Pid::from_raw(life.pid), signal).map_err(|errno| ClusterError::Signal {
            node: node.to_owned(),
            pid,
            signal: signal.as_str(),
            error: errno.into(),
        })?;
        life.note_signal(signal);
        Ok((known, SignalEvidence { pid, signal, at: Instant::now(), strays: Vec::new() }))
    }
}

impl Processes for Local {
    fn start(&self, node: &NodeProcess, stdio: [OwnedFd; 3], is_terminal: bool) -> Result<(), ClusterError> {
        let spec = &node.spec;
        let failed = |error| ClusterError::Io { node: spec.id.clone(), error };
        let boot_id = node.lock().boot_id.clone();
        let (argv, env) = node.invocation().clone();
        let start = Request::Start {
            node: spec.id.clone(),
            argv,
            env: environment(env, &spec.id, &self.shared.mark, is_terminal),
            cwd: spec.cwd.clone().into_os_string(),
            links: spec.links.clone(),
            jail: Box::new(Jail { boot_id, ..spec.jail.clone() }),
            traced: spec.tracer.as_ref().map(|(_, traced)| *traced),
        };
        let entrance =
            spec.tracer.as_ref().map(|(tracer, _)| tracer.entrance()).transpose().map_err(failed)?;
        let fds: Vec<_> = stdio.iter().chain(&entrance).map(OwnedFd::as_raw_fd).collect();
        let sent = self.shared.request(&start, &fds);
        sent.map_err(|_| self.shared.state.check_open().err().unwrap_or(ClusterError::WardenLost))
    }

    fn signal_together(&self, orders: &[(&str, Signal)]) -> Vec<Result<SignalEvidence, ClusterError>> {
        // Once the leader is dead, its descendants can no longer be attributed to it.
        let glance = |(node, signal): &(&str, Signal)| {
            let leader = self.shared.state.nodes.get(*node).map(|known| known.lock().pid);
            leader.filter(|_| ends(*signal)).map(stray::list_descendants).unwrap_or_default()
        };
        let seen: Vec<_> = orders.iter().map(glance).collect();
        let mut sent: Vec<_> = orders.iter().map(|(node, signal)| self.signal_group(node, *signal)).collect();
        let (mut strays, mut evidence) = (Vec::new(), Vec::new());
        for (sent, seen) in sent.iter_mut().zip(seen) {
            if let Ok((node, sent)) = sent {
                let (leader, signal) = (sent.pid.cast_signed(), sent.signal);
                strays.push(stray::StraySignal { node, leader, signal, seen, signalled: Vec::new() });
                evidence.push(sent);
            }
        }
        stray::signal_all(&self.shared, &mut strays);
        for (evidence, mut stray_signal) in evidence.into_iter().zip(strays) {
            stray_signal.signalled.sort_unstable();
            evidence.strays = stray_signal.signalled.into_iter().map(Pid::cast_unsigned).collect();
        }
        let continued = orders.iter().filter(|(_, signal)| *signal == Signal::SIGCONT);
        let has_children = |node: &&str| {
            let known = self.shared.state.nodes.get(*node);
            known.is_some_and(|it| self.program_pids_in(&ProcessTable::default(), it).len() > 1)
        };
        stray::keep_running(
            &self.shared,
            continued.map(|it| it.0).filter(has_children).map(str::to_owned).collect(),
        );
        sent.into_iter().map(|sent| sent.map(|(_, evidence)| evidence)).collect()
    }

    fn state(&self, node: &NodeProcess) -> NodeState {
        match self.processes_in(&ProcessTable::default(), node) {
            none if none.is_empty() => NodeState::Ending,
            all if all.iter().all(process::is_still) => NodeState::Stopped,
            _ => NodeState::Running,
        }
    }

    fn is_idle(&self, node: &NodeProcess, within: Duration) -> bool {
        let all = self.processes_in(&ProcessTable::default(), node);
        let wakes = |pid: u32| sleepers::longest_sleep(pid.cast_signed(), within).is_some();
        // A node that has ended is not idle, although none of its threads is busy.
        !all.is_empty()
            && !all.iter().any(process::is_busy)
            && !self.program_pids_in(&ProcessTable::default(), node).into_iter().any(wakes)
    }

    fn cpu_waits(&self, node: &NodeProcess) -> CpuWaits {
        let Some(leader) = leader(node) else { return CpuWaits::default() };
        let warden = node.lock().guard.then_some(self.shared.warden);
        CpuWaits::of([leader].into_iter().chain(list_descendants(leader)).chain(warden))
    }

    fn end(&self) -> Vec<Pid> {
        let Some(mut child) = self.warden.lock().take() else { return Vec::new() };
        let deadline = Instant::now() + SHUTDOWN_LIMIT;

        for node in self.shared.state.nodes.values() {
            let life = node.lock();
            if life.stage == Stage::Running {
                let _ = killpg(nix::unistd::Pid::from_raw(life.pid), Signal::SIGKILL);
            }
        }
        // To the warden, the end of the stream is the end of the run.
        let requests = self.shared.requests.lock();
        let _ = requests.shutdown(std::net::Shutdown::Write);
        drop(requests);
        while matches!(process::peek_end(self.shared.warden), Ok(None)) {
            if Instant::now() >= deadline {
                send(self.shared.warden, Signal::SIGKILL);
                break;
            }
            std::thread::sleep(Duration::from_millis(1));
        }
        let survivors = self.shared.sweep(deadline.max(Instant::now() + Duration::from_millis(100)));
        if let Some(watcher) = self.watcher.lock().take() {
            let _ = watcher.join();
        }
        // Reaped only now, as the warden's pid was in use until here and could be reused afterwards.
        let _ = child.wait();
        survivors
    }

    fn terminal(&self) -> Option<(PipeReader, OwnedFd)> {
        terminal::open().ok()
    }

    fn processes_in(&self, table: &ProcessTable, node: &NodeProcess) -> Vec<Process> {
        leader(node).map_or_else(Vec::new, |leader| self.shared.processes_in(table, node, leader))
    }

    fn program_pids_in(&self, table: &ProcessTable, node: &NodeProcess) -> Vec<u32> {
        // In a sandbox the group's leader is a keeper, whose only child is the sandbox's init. No process can leave it, so the
        // table is not needed, which grows with all other runs of a grading.
        let keeper = leader(node).filter(|_| node.spec.jail.is_alone());
        let mut all = keeper.and_then(process::family).unwrap_or_else(|| self.processes_in(table, node));
        all.retain(|it| it.is_alive() && keeper.is_none_or(|keeper| it.pid != keeper && it.parent != keeper));
        all.into_iter().map(|process| process.pid.cast_unsigned()).collect()
    }

    fn warden(&self) -> Option<(Pid, &str)> {
        Some((self.shared.warden, &self.shared.mark))
    }
}

/// The main process of `node`, as long as its pid cannot be another's.
fn leader(node: &NodeProcess) -> Option<Pid> {
    let life = node.lock();
    matches!(life.stage, Stage::Running | Stage::Ending(_)).then_some(life.pid)
}

/// Kills the warden if launching the [`Cluster`] fails.
struct Starting(Option<Child>);

impl Starting {
    fn pid(&self) -> Pid {
        self.0.as_ref().map_or(0, |child| child.id().cast_signed())
    }
}

impl Drop for Starting {
    fn drop(&mut self) {
        if let Some(child) = &mut self.0 {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

/// Whether the purpose of a signal is to end a node.
fn ends(signal: Signal) -> bool {
    matches!(signal, Signal::SIGKILL | Signal::SIGTERM)
}

/// Unique on this machine whatever the caller names the run, as processes are killed by this mark.
fn unique_mark(run_id: &str) -> String {
    static LAUNCHES: AtomicU64 = AtomicU64::new(0);
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
    let number = LAUNCHES.fetch_add(1, Ordering::Relaxed);
    // Environment variables cannot contain NUL.
    let name = run_id.replace('\0', "");
    format!("{name}.{}.{number}.{:x}", std::process::id(), now.as_nanos())
}

fn environment(
    mut env: BTreeMap<String, String>,
    node: &str,
    mark: &str,
    has_terminal: bool,
) -> Vec<(String, String)> {
    // At a terminal Python writes whole lines. Unbuffered, it would write each argument of `print` by itself, and the lines
    // of several threads would run together. Empty means unset.
    if has_terminal {
        env.entry(UNBUFFERED.into()).or_default();
    } else if std::env::var_os(UNBUFFERED).is_none() {
        env.entry(UNBUFFERED.into()).or_insert_with(|| "1".into());
    }
    env.insert(RUN_VARIABLE.into(), mark.into());
    env.insert(NODE_VARIABLE.into(), node.to_owned());
    env.into_iter().collect()
}

fn start_warden(launch: &Launch) -> io::Result<(Child, UnixStream)> {
    let (own, its) = UnixStream::pair()?;
    let program = match &launch.program {
        Some(program) => program.clone(),
        // The executable of this process, even if the file has been replaced since.
        None => "/proc/self/exe".into(),
    };
    let mut command = Command::new(program);
    // Renamed, so that `pkill harness` does not kill it.
    command.arg0("warden").arg("warden").current_dir("/");
    command.env_remove(RUN_VARIABLE).env_remove(NODE_VARIABLE);
    command.stdin(Stdio::from(OwnedFd::from(its))).stdout(Stdio::null()).stderr(Stdio::inherit());
    // SAFETY: between fork and exec only setsid(2), signal(2), getrlimit(2) and setrlimit(2) are called,
    // which are all async-signal-safe.
    unsafe {
        command.pre_exec(|| {
            nix::unistd::setsid()?;
            files::restore()?;
            for ignored in warden::IGNORED {
                signal(ignored, SigHandler::SigIgn)?;
            }
            Ok(())
        });
    }
    Ok((command.spawn()?, own))
}
