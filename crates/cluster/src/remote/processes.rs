//! The processes of a [`Cluster`](crate::Cluster) that run on hosts. Their pids are the hosts', and are never signalled here.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{Read as _, Write as _};
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use super::protocol::{Call, Order, Report, Start, Stream};
use super::session::Session;
use crate::life::{ClusterState, NodeProcess, Stage, report_exit};
use crate::processes::Processes;
use crate::{ClusterError, CpuWaits, ExitStatus, NodeEvent, NodeState, Signal, SignalEvidence};

/// How long the last output of a killed process may take to arrive.
const OUTPUT_LIMIT: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(crate) struct OnHosts {
    pub shared: Arc<ClusterState>,
    /// Of each process, by its name.
    pub hosts: BTreeMap<String, Arc<Session>>,
}

impl OnHosts {
    fn host(&self, node: &NodeProcess) -> &Arc<Session> {
        &self.hosts[&node.spec.id]
    }
}

impl Processes for OnHosts {
    /// Asks the host to start `node`, and joins the streams of that process to `stdio`. The answer arrives as that of a warden does.
    fn start(
        &self,
        node: &NodeProcess,
        [stdin, stdout, stderr]: [OwnedFd; 3],
        _: bool,
    ) -> Result<(), ClusterError> {
        let (shared, host) = (&self.shared, self.host(node));
        let name = node.spec.id.clone();
        let (mut argv, mut env) = node.invocation().clone();
        let failed = |error| ClusterError::Io { node: node.spec.id.clone(), error };
        let follow = host.shipped.lock().followed.clone().filter(|variable| env.contains_key(variable));
        // Only a file that the run has made: a workload that sets the variable means a place on the host.
        let open = |variable: &String| File::options().append(true).open(&env[variable]).ok();
        let followed = follow.as_ref().filter(|variable| is_of_run(node, &env[*variable])).and_then(open);
        let follow = follow.filter(|_| followed.is_some());
        host.translate(&mut argv, &mut env).map_err(|why| failed(std::io::Error::other(why)))?;

        let mut streams = [Some(File::from(stdout)), Some(File::from(stderr)), followed];
        let (cluster, id) = (Arc::downgrade(shared), name.clone());
        let follower = move |report: Option<(Report, Vec<u8>)>| {
            if let Some((Report::Output(_, stream), bytes)) = &report {
                let file = match stream {
                    Stream::Out => &mut streams[0],
                    Stream::Err => &mut streams[1],
                    Stream::Followed => &mut streams[2],
                };
                // The log is closed when the run ends.
                drop(file.as_mut().map(|file| file.write_all(bytes)));
            } else if let Some(shared) = cluster.upgrade() {
                note(shared, &id, report.map(|(report, _)| report));
            }
        };
        host.follow(&name, Box::new(follower));
        let console = node.spec.console.as_ref();
        let (has_input, has_terminal) =
            (console.is_some(), console.is_some_and(|console| console.reads_lines()));
        host.send(
            &Order::Start(Start { name: name.clone(), argv, env, has_terminal, has_input, follow }),
            &[],
        );
        let (host, mut stdin) = (Arc::downgrade(host), File::from(stdin));
        let forward = move || {
            let mut buffer = [0; 16 << 10];
            while let Ok(count @ 1..) = stdin.read(&mut buffer) {
                let Some(host) = host.upgrade().filter(|host| host.is_followed(&name)) else { return };
                host.send(&Order::Input(name.clone()), &buffer[..count]);
            }
        };
        std::thread::Builder::new().name("input".into()).spawn(forward).map(drop).map_err(failed)
    }

    /// Sends all signals before it waits for the first answer.
    fn signal_together(&self, orders: &[(&str, Signal)]) -> Vec<Result<SignalEvidence, ClusterError>> {
        let not_running = |node: &str| ClusterError::NotRunning { node: node.to_owned() };
        let send = |&(node, signal): &(&str, Signal)| {
            self.shared.check_open()?;
            let (mut life, host) = (self.shared.node(node)?.lock(), self.hosts.get(node));
            let host = host.filter(|_| life.stage == Stage::Running).ok_or_else(|| not_running(node))?;
            life.note_signal(signal);
            drop(life);
            Ok(host.ask::<u32>(Call::Signal { name: node.to_owned(), signal: signal as i32 }))
        };
        let sent: Vec<_> = orders.iter().map(send).collect();
        let answers = sent.into_iter().zip(orders).map(|(sent, &(node, signal))| {
            let pid = sent?.wait().map_err(|_| not_running(node))?;
            Ok(SignalEvidence { pid, signal, at: Instant::now(), strays: Vec::new() })
        });
        answers.collect()
    }

    /// The host is asked only after a pause, as the clients' threads call this too.
    fn state(&self, node: &NodeProcess) -> NodeState {
        let is_paused = node.lock().paused;
        let is_stopped =
            is_paused && self.host(node).ask(Call::IsStopped(node.spec.id.clone())).wait() == Ok(true);
        if is_stopped { NodeState::Stopped } else { NodeState::Running }
    }

    fn is_idle(&self, node: &NodeProcess, within: Duration) -> bool {
        self.host(node).ask(Call::IsIdle(node.spec.id.clone(), within)).wait() == Ok(true)
    }

    fn cpu_waits(&self, node: &NodeProcess) -> CpuWaits {
        self.host(node).cpu_waits(&node.spec.id)
    }

    /// Kills all processes, and waits for the rest of their output.
    fn end(&self) -> Vec<i32> {
        let running = || self.hosts.iter().filter(|(name, host)| host.is_followed(name));
        for (name, host) in running() {
            drop(host.ask::<u32>(Call::Signal { name: name.clone(), signal: Signal::SIGKILL as i32 }));
        }
        let deadline = Instant::now() + OUTPUT_LIMIT;
        while running().next().is_some() && Instant::now() < deadline {
            std::thread::sleep(Duration::from_millis(2));
        }
        Vec::new()
    }
}

/// Whether `path` is within the folder of the node's log.
fn is_of_run(node: &NodeProcess, path: &str) -> bool {
    node.spec.log_path.parent().is_some_and(|folder| std::path::Path::new(path).starts_with(folder))
}

/// Notes the start or the end of a process; `None`: its host is lost.
fn note(shared: Arc<ClusterState>, id: &str, report: Option<Report>) {
    let Some(node) = shared.nodes.get(id) else { return };
    let at = Instant::now();
    match report {
        Some(Report::Started(_, Ok(pid))) => node.update(|life| {
            (life.stage, life.pid) = (Stage::Running, pid.cast_signed());
            life.answer = Some(Ok(life.pid));
        }),
        Some(Report::Started(_, Err(why))) => {
            node.update(|life| life.answer = Some(Err(why.replace(char::is_control, " "))));
        }
        _ if shared.closing.load(Ordering::Acquire) => {}
        Some(Report::Exited { code, signal, left_behind, .. }) => {
            let status = ExitStatus { code, signal };
            let (pid, asked) = node.update(|life| {
                life.stage = Stage::Ending(status);
                (life.pid, life.asked)
            });
            let id = id.to_owned();
            // It waits for the end of the output, which comes when the caller has dropped the follower.
            std::thread::spawn(move || {
                report_exit(&shared, &id, (pid, status, at), (asked, left_behind), || ())
            });
        }
        Some(_) => {}
        None => {
            node.log.remark("its host was lost");
            node.update(|life| {
                (life.stage, life.answer) =
                    (Stage::Ended(ExitStatus::default()), Some(Err("its host is lost".into())));
            });
            // Fails only if there is no receiver any more.
            let _ = shared.events.send(NodeEvent::WardenLost {
                at,
                status: ExitStatus::default(),
                survivors: Vec::new(),
            });
        }
    }
}
