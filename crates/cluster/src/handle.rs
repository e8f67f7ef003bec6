//! [`Cluster`]: controls the node processes of a run.

use std::collections::BTreeMap;
use std::io::{self, PipeReader, PipeWriter};
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::Sender;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use super::cpu_waits::CpuWaits;
use super::drain::Drain;
use super::error::ClusterError;
use super::life::{ANSWER_LIMIT, ClusterState, Life, NodeProcess, Stage};
use super::process::{self, Pid, ProcessTable};
use super::{
    ExitStatus, Launch, LogStats, NodeEvent, NodeSpec, NodeState, Signal, SignalEvidence, StopEvidence,
    sleepers,
};
use crate::local::Local;
use crate::log::{Forbidden, Log};
use crate::processes::Processes;
use crate::remote::{OnHosts, Session};

/// How long to wait for a process to end after SIGKILL.
const KILL_LIMIT: Duration = Duration::from_secs(2);

/// The processes of a run. Can be used from any thread; dropping it kills them all.
#[derive(Debug)]
pub struct Cluster {
    shared: Arc<ClusterState>,
    processes: Box<dyn Processes>,
    /// Held during the shutdown, for which a second caller waits.
    ending: Mutex<()>,
}

impl Cluster {
    /// Starts the warden and creates the nodes' directories and logs. Does not start any node.
    ///
    /// # Errors
    /// The warden, a directory or a log file cannot be created, or two nodes have the same id.
    pub fn launch(
        launch: Launch,
        specs: Vec<NodeSpec>,
        on_event: Sender<NodeEvent>,
    ) -> Result<Self, ClusterError> {
        let shared = prepare(specs, launch.epoch, on_event)?;
        Ok(Self {
            processes: Box::new(Local::launch(&launch, Arc::clone(&shared))?),
            shared,
            ending: Mutex::default(),
        })
    }

    /// Like [`launch`](Self::launch), for nodes that each have a session in `hosts`, by their ids.
    pub fn launch_on(
        hosts: BTreeMap<String, Arc<Session>>,
        epoch: Instant,
        specs: Vec<NodeSpec>,
        on_event: Sender<NodeEvent>,
    ) -> Result<Self, ClusterError> {
        let shared = prepare(specs, epoch, on_event)?;
        Ok(Self {
            processes: Box::new(OnHosts { shared: Arc::clone(&shared), hosts }),
            shared,
            ending: Mutex::default(),
        })
    }

    /// The pid of its warden on this machine, and the value of `HARNESS_RUN` in the environment of the processes below that.
    pub fn warden(&self) -> Option<(u32, &str)> {
        self.processes.warden().map(|(pid, mark)| (pid.cast_unsigned(), mark))
    }

    /// Starts or restarts a node. Returns the pid of its main process, which leads its process group.
    ///
    /// # Errors
    /// The node is running already, cannot be executed, or the warden is gone.
    pub fn start(&self, node: &str) -> Result<u32, ClusterError> {
        self.start_with(node, Default::default())
    }

    /// Like [`start`](Self::start), but returns its standard input and output. Only its standard error is logged.
    pub fn start_piped(&self, node: &str) -> Result<(PipeWriter, PipeReader), ClusterError> {
        let pipe = || io::pipe().map_err(|error| ClusterError::Io { node: node.to_owned(), error });
        let ((stdin, input), (output, stdout)) = (pipe()?, pipe()?);
        self.start_with(node, [Some(stdin.into()), Some(stdout.into()), None])?;
        Ok((input, output))
    }

    /// `piped`: those of its standard streams that are the caller's.
    pub(crate) fn start_with(&self, node: &str, piped: [Option<OwnedFd>; 3]) -> Result<u32, ClusterError> {
        self.shared.check_open()?;
        let known = self.shared.node(node)?;
        let deadline = Instant::now() + ANSWER_LIMIT;
        let mut life = known.wait_until(deadline, |life| !matches!(life.stage, Stage::Ending(_)));
        let before = match life.stage {
            Stage::Never | Stage::Ended(_) => life.stage,
            Stage::Starting | Stage::Running | Stage::Ending(_) => {
                let pid = life.pid.cast_unsigned();
                return Err(ClusterError::AlreadyRunning { node: node.to_owned(), pid });
            }
        };
        let number = if life.stage == Stage::Never { 0 } else { life.number + 1 };
        let boot_id = life.boot_id.take();
        *life = Life { stage: Stage::Starting, pid: life.pid, number, boot_id, ..Life::default() };
        drop(life);
        let command = shell_words::join(&known.invocation().0);
        known.log.begin_life();
        known.log.remark(&format!("starting: {command}"));
        let outcome = self.request_start(known, number, piped).and_then(|()| {
            let answered = |life: &Life| life.answer.is_some() || self.shared.check_open().is_err();
            // Files may have been copied to a host meanwhile.
            let answer = known.wait_until(Instant::now() + ANSWER_LIMIT, answered).answer.take();
            match answer {
                Some(Ok(pid)) => Ok(pid.cast_unsigned()),
                Some(Err(error)) => Err(ClusterError::Start { node: node.to_owned(), command, error }),
                None => Err(self.shared.check_open().err().unwrap_or(ClusterError::WardenLost)),
            }
        });
        if let Err(error) = &outcome {
            known.log.remark(&error.to_string());
            known.update(|life| {
                life.drain = None;
                if life.stage == Stage::Starting {
                    life.stage = before;
                }
            });
        }
        outcome
    }

    fn request_start(
        &self,
        node: &NodeProcess,
        life: u64,
        [own_in, own_out, own_err]: [Option<OwnedFd>; 3],
    ) -> Result<(), ClusterError> {
        let spec = &node.spec;
        let failed = |error| ClusterError::Io { node: spec.id.clone(), error };
        let reads_lines = spec.console.as_ref().is_some_and(|console| console.reads_lines());
        let terminal = reads_lines.then(|| self.processes.terminal()).flatten();
        let is_terminal = terminal.is_some();
        let (out, out_writer) = match terminal {
            Some(ends) => ends,
            None => io::pipe().map(|(out, writer)| (out, writer.into())).map_err(failed)?,
        };
        let (err, err_writer) = io::pipe().map_err(failed)?;
        let stdin = match &spec.console {
            None => OwnedFd::from(std::fs::File::open("/dev/null").map_err(failed)?),
            Some(console) => {
                let (stdin, input) = io::pipe().map_err(failed)?;
                console.opened(life, input);
                stdin.into()
            }
        };
        let heard = spec.console.clone().map(|console| (console, life));
        let drain = Drain::start(&spec.id, Arc::clone(&node.log), out, err, heard).map_err(failed)?;
        node.lock().drain = Some(drain);
        let stdio =
            [own_in.unwrap_or(stdin), own_out.unwrap_or(out_writer), own_err.unwrap_or(err_writer.into())];

        self.processes.start(node, stdio, is_terminal)
    }

    /// From its next start on, the node has this command, and its first variables with these in the place of those of the same names.
    /// It has none of the names `gone`.
    ///
    /// # Errors
    /// There is no such node.
    pub fn invoke_as(
        &self,
        node: &str,
        argv: Vec<String>,
        env: BTreeMap<String, String>,
        gone: &[&String],
    ) -> Result<(), ClusterError> {
        let known = self.shared.node(node)?;
        let first = known.spec.env.clone().into_iter().filter(|(name, _)| !gone.contains(&name));
        *known.invocation() = (argv, first.chain(env).collect());
        Ok(())
    }

    /// Sends a signal to the program that was started as the process `pid` of a node in a sandbox, and not to its children, as an
    /// engine stops a container. Returns whether that process is still there.
    pub fn ask_to_end(&self, node: &str, pid: u32, signal: Signal) -> bool {
        let Some(known) = self.shared.nodes.get(node) else { return false };
        // Under the lock, so that the pid cannot be reused.
        let mut life = known.lock();
        if life.stage != Stage::Running || life.pid.cast_unsigned() != pid {
            return false;
        }
        life.asked = true;
        // The keeper has one child, the init. The first child of that is the program, and all others are orphans.
        let first_child = |parent: Pid| match process::family(parent) {
            Some(family) => family.get(1).map(|child| child.pid),
            None => process::table().iter().filter(|it| it.parent == parent).map(|it| it.pid).min(),
        };
        if let Some(program) = first_child(life.pid).and_then(first_child) {
            // It may have ended meanwhile.
            let _ = nix::sys::signal::kill(nix::unistd::Pid::from_raw(program), signal);
        }
        true
    }

    /// From its next start on, a node with a /proc of its own reads another `boot_id` there.
    ///
    /// # Errors
    /// There is no such node, or the kernel gives no id.
    pub fn renew_boot_id(&self, node: &str) -> Result<(), ClusterError> {
        let id = std::fs::read_to_string("/proc/sys/kernel/random/uuid");
        let id = id.map_err(|error| ClusterError::Io { node: node.to_owned(), error })?;
        self.shared.node(node)?.lock().boot_id = Some(id);
        Ok(())
    }

    /// What a node reads as its `boot_id`, unless that is the machine's.
    pub fn boot_id(&self, node: &str) -> Option<String> {
        self.shared.nodes.get(node)?.lock().boot_id.clone()
    }

    /// From its next start on, a node reads a `boot_id` that it has had before.
    pub fn restore_boot_id(&self, node: &str, id: Option<String>) {
        self.shared.nodes.get(node).into_iter().for_each(|known| known.lock().boot_id.clone_from(&id));
    }

    /// Sends a signal to the node's process group, then to its processes outside the group.
    ///
    /// # Errors
    /// The node is not running, or kill(2) fails.
    pub fn signal(&self, node: &str, signal: Signal) -> Result<SignalEvidence, ClusterError> {
        let mut sent = self.signal_together(&[(node, signal)]);
        sent.pop().unwrap_or(Err(ClusterError::NotRunning { node: node.to_owned() }))
    }

    /// Like [`signal`](Self::signal), for several nodes: all process groups are signalled before any slow
    /// lookup of other processes.
    pub fn signal_together(&self, orders: &[(&str, Signal)]) -> Vec<Result<SignalEvidence, ClusterError>> {
        self.processes.signal_together(orders)
    }

    /// Sends SIGKILL to all of the node's processes.
    pub fn kill(&self, node: &str) -> Result<SignalEvidence, ClusterError> {
        self.signal(node, Signal::SIGKILL)
    }

    /// Says that the node's tracer is about to kill and await all its processes. Reading the process table for them would cost a
    /// tenth of the start of a small program.
    pub fn leave_to_tracer(&self, node: &str) {
        if let Some(known) = self.shared.nodes.get(node) {
            known.update(|life| (life.asked, life.is_reaped) = (true, true));
        }
    }

    /// Sends SIGTERM, and SIGKILL if the node has not ended after `grace`. Waits for it to end.
    ///
    /// A paused node receives the SIGTERM only when it is continued.
    pub fn stop(&self, node: &str, grace: Duration) -> Result<StopEvidence, ClusterError> {
        let term = self.signal(node, Signal::SIGTERM)?;
        if let Some(status) = self.wait_exit(node, Instant::now() + grace) {
            return Ok(StopEvidence { term, kill: None, status: Some(status) });
        }
        let kill = match self.kill(node) {
            Ok(kill) => Some(kill),
            // It ended between the two signals.
            Err(ClusterError::NotRunning { .. }) => None,
            Err(error) => return Err(error),
        };
        let status = self.wait_exit(node, Instant::now() + KILL_LIMIT);
        Ok(StopEvidence { term, kill, status })
    }

    /// The state of the node. `None`: there is no such node.
    pub fn state(&self, node: &str) -> Option<NodeState> {
        let known = self.shared.nodes.get(node)?;
        let stage = known.lock().stage;
        Some(match stage {
            Stage::Never | Stage::Starting => NodeState::NotStarted,
            Stage::Ending(_) => NodeState::Ending,
            Stage::Ended(status) => NodeState::Ended(status),
            Stage::Running => self.processes.state(known),
        })
    }

    /// Whether the node has started and not ended yet. Cheap, unlike [`Self::state`], which reads the process table.
    pub fn is_started(&self, node: &str) -> bool {
        let known = self.shared.nodes.get(node);
        known.is_some_and(|known| matches!(known.lock().stage, Stage::Running | Stage::Ending(_)))
    }

    /// Whether the node will do nothing for `within` unless it receives a message: none of its threads is running,
    /// runnable, waiting for a disk, or sleeping with a timeout below `within`.
    pub fn is_idle(&self, node: &str, within: Duration) -> bool {
        self.shared.nodes.get(node).is_some_and(|node| self.processes.is_idle(node, within))
    }

    /// Those of `nodes` of which a thread is running, runnable or waiting for a disk. Reads the process table once.
    pub fn busy(&self, nodes: &[String]) -> Vec<String> {
        let table = process::table();
        let is_busy = |node: &&String| {
            let own = process::descendants(&table, self.pid(node).map(u32::cast_signed));
            table.iter().filter(|process| own.contains(&process.pid)).any(process::is_busy)
        };
        nodes.iter().filter(is_busy).cloned().collect()
    }

    /// The node's living processes according to the process table. Empty if it is not running.
    pub fn processes(&self, node: &str) -> Vec<super::Process> {
        let table = ProcessTable::default();
        self.shared.nodes.get(node).map_or_else(Vec::new, |node| self.processes.processes_in(&table, node))
    }

    /// Ids of the node's living processes, without the helper processes of its sandbox (see [`crate::sandbox`]).
    pub fn program_pids(&self, node: &str) -> Vec<u32> {
        self.program_pids_in(&ProcessTable::default(), node)
    }

    /// The same according to `table`.
    pub fn program_pids_in(&self, table: &ProcessTable, node: &str) -> Vec<u32> {
        self.shared.nodes.get(node).map_or_else(Vec::new, |node| self.processes.program_pids_in(table, node))
    }

    /// The same, each with its names: that of the script that it runs, of its program, and the one that the kernel shows.
    pub fn named_processes(&self, node: &str) -> Vec<(u32, Vec<String>)> {
        let names = |pid: u32| {
            let read = |file| std::fs::read(format!("/proc/{pid}/{file}")).unwrap_or_default();
            let [words, own] =
                ["cmdline", "comm"].map(|file| String::from_utf8_lossy(&read(file)).into_owned());
            let mut words = words.split('\0').filter(|word| !word.starts_with('-'));
            let (program, script) = (words.next(), words.next().filter(|word| !word.contains(' ')));
            let all =
                script.filter(|word| word.contains('.')).into_iter().chain(program).chain([own.trim_end()]);
            all.filter_map(|word| word.rsplit('/').next())
                .filter(|name| !name.is_empty())
                .map(str::to_owned)
                .collect()
        };
        self.program_pids(node).into_iter().map(|pid| (pid, names(pid))).collect()
    }

    /// From now on, a guarded node waits in listen(2) until its links in `network` are open.
    pub fn open_links_of(&self, network: &Arc<network::Network>) {
        self.shared.network.get_or_init(|| Arc::downgrade(network));
    }

    /// The main process of the node's current or last life.
    pub fn pid(&self, node: &str) -> Option<u32> {
        Some(self.shared.nodes.get(node)?.lock().pid.cast_unsigned())
    }

    /// What the kernel has refused the node so far because of its limits.
    pub fn refusals(&self, node: &str) -> crate::sandbox::Refusals {
        self.warden().map(|(warden, _)| crate::sandbox::refusals(warden, node)).unwrap_or_default()
    }

    /// The node's own directories, to which it may write.
    pub fn directories(&self, node: &str) -> Option<Vec<PathBuf>> {
        let NodeSpec { cwd, jail, .. } = &self.shared.nodes.get(node)?.spec;
        Some(if jail.own.is_empty() { vec![cwd.clone()] } else { jail.own.clone() })
    }

    /// The ids of the node's living processes.
    pub fn pids(&self, node: &str) -> Vec<u32> {
        self.processes(node).into_iter().map(|process| process.pid.cast_unsigned()).collect()
    }

    /// How long the threads of the node have been waiting for a CPU in its current life. Includes the warden for a
    /// guarded node, which waits for the warden's answers. `None`: threads of the harness, which forwards all messages
    /// between nodes.
    pub fn cpu_waits(&self, node: Option<&str>) -> CpuWaits {
        let Some(node) = node else {
            return CpuWaits::of([std::process::id().cast_signed()]);
        };
        self.shared.nodes.get(node).map(|node| self.processes.cpu_waits(node)).unwrap_or_default()
    }

    /// Waits until the node's current life and all processes it left behind have ended. `None`: it is still
    /// running at the deadline, or was never started.
    pub fn wait_exit(&self, node: &str, deadline: Instant) -> Option<ExitStatus> {
        let known = self.shared.nodes.get(node)?;
        let life = known.wait_until(deadline, |life| matches!(life.stage, Stage::Ended(_) | Stage::Never));
        match life.stage {
            Stage::Ended(status) => Some(status),
            _ => None,
        }
    }

    /// Whether the node's binds and connects are intercepted by the warden in its current or last life:
    /// wildcard binds are narrowed to loopback, and connections and datagrams that bypass the links are
    /// reported as [`NodeEvent::BypassesLink`].
    pub fn is_guarded(&self, node: &str) -> bool {
        self.shared.nodes.get(node).is_some_and(|node| node.lock().guard)
    }

    /// Whether the node is waiting for its standard input.
    pub fn reads_input(&self, node: &str) -> bool {
        self.processes(node).iter().any(|process| sleepers::reads_input(process.pid))
    }

    /// The words of the node's first command.
    pub fn argv(&self, node: &str) -> &[String] {
        self.shared.nodes.get(node).map_or(&[], |node| &node.spec.argv)
    }

    /// The node's last `count` lines of output, oldest first, truncated and without control characters; at
    /// most [`RING_LINES`](super::RING_LINES).
    pub fn log_tail(&self, node: &str, count: usize) -> Vec<String> {
        self.shared.nodes.get(node).map(|node| node.log.tail(count)).unwrap_or_default()
    }

    /// The node's recent lines whose number is at least `number`, with the remarks of the harness.
    pub fn log_since(&self, node: &str, number: u64) -> Vec<super::LogLine> {
        self.shared.nodes.get(node).map(|node| node.log.since(number)).unwrap_or_default()
    }

    /// Searches all that the node prints from now on.
    pub fn forbid_in_log(&self, node: &str, forbidden: Forbidden) {
        if let Some(node) = self.shared.nodes.get(node) {
            node.log.forbid(forbidden);
        }
    }

    /// The amount of output of the node.
    pub fn log_stats(&self, node: &str) -> LogStats {
        self.shared.nodes.get(node).map(|node| node.log.stats()).unwrap_or_default()
    }

    /// Kills all processes of the run and verifies that none is left, within about 2 s. Further calls do nothing.
    ///
    /// # Errors
    /// [`ClusterError::Survivors`] if a process cannot be killed.
    pub fn shutdown(&self) -> Result<(), ClusterError> {
        let _ending = self.ending.lock();
        if self.shared.closing.swap(true, Ordering::AcqRel) {
            return Ok(());
        }
        let survivors = self.processes.end();
        self.shared.nodes.values().for_each(finish);
        if survivors.is_empty() {
            return Ok(());
        }
        Err(ClusterError::Survivors { pids: survivors.into_iter().map(Pid::cast_unsigned).collect() })
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        // Survivors cannot be reported here; the warden and the kernel clean up as far as possible.
        let _ = self.shutdown();
    }
}

fn prepare(
    specs: Vec<NodeSpec>,
    epoch: Instant,
    events: Sender<NodeEvent>,
) -> Result<Arc<ClusterState>, ClusterError> {
    let mut nodes = BTreeMap::new();
    for spec in specs {
        let id = spec.id.clone();
        let failed = |path: &std::path::Path| {
            let (node, path) = (id.clone(), path.to_owned());
            move |error| ClusterError::Create { node, path, error }
        };
        std::fs::create_dir_all(&spec.cwd).map_err(failed(&spec.cwd))?;
        let log = Log::create(&spec.log_path, spec.log_limit_bytes, epoch).map_err(failed(&spec.log_path))?;
        let (node, events) = (id.clone(), events.clone());
        // Sending fails only if there is no receiver any more.
        let log = log
            .with_listener(move |error| drop(events.send(NodeEvent::Logged { node: node.clone(), error })));
        if nodes.insert(id.clone(), NodeProcess::new(spec, log)).is_some() {
            return Err(ClusterError::DuplicateNode(id));
        }
    }
    Ok(Arc::new(ClusterState {
        nodes,
        events,
        closing: false.into(),
        lost: false.into(),
        network: Default::default(),
    }))
}

/// Completes the log of a node that ran until the end of the run.
fn finish(node: &NodeProcess) {
    node.await_output(Duration::from_millis(300));
    let ran = node.update(|life| {
        let ran = !matches!(life.stage, Stage::Never | Stage::Ended(_));
        if ran {
            life.stage = Stage::Ended(ExitStatus { code: None, signal: Some(Signal::SIGKILL as i32) });
        }
        ran
    });
    if ran {
        node.log.remark("ended with the run");
    }
    node.log.close_off();
}
