//! The processes of a workload's client program.
//!
//! They are confined and supervised as nodes are, in a [`Cluster`] of their own: their starts and ends are no events of the
//! system under test.

use std::io::{PipeReader, PipeWriter};
use std::sync::{Arc, OnceLock, Weak, mpsc};
use std::time::{Duration, Instant};

use tokio::runtime::Handle;

use crate::observe::assertions::{AssertionWatch, files};
use crate::options::Options;
use crate::prepare::jail::Hosts;
use crate::prepare::nodes::Surroundings;
use crate::start::started::{LOG_LINES, SetupError, System};
use clients::client::Protocol;
use clients::client::program::{Ended, Launcher, Mistake, NodeAddress, ProgramSettings, Programs};
use clients::load::Plan;
use cluster::{Cluster, ClusterError, NodeSpec};
use network::{LinkMeter, Sought};
use reports::results::Failure;
use workload::PeerFacts;
use workload::fault::CLIENTS;

/// How long a process that has closed its output may take to end by itself, and one that was killed.
const END_WITHIN: Duration = Duration::from_secs(5);
/// How often the run checks whether it was interrupted.
const POLL: Duration = Duration::from_millis(20);

/// Prepares the processes, if there is a client program. None is started.
pub(crate) fn prepare(
    around: &Surroundings<'_>,
    (protocol, load): (&Protocol, &Plan),
    runtime: &Handle,
) -> Result<Option<Arc<Programs>>, SetupError> {
    let Some(program) = &around.plan.program else { return Ok(None) };
    let (process, mut hosts) = (&program.process, Hosts::default());
    std::fs::create_dir_all(&process.dir).map_err(SetupError::Folder)?;
    for (name, text) in &process.files {
        std::fs::write(process.dir.join(name), text).map_err(SetupError::Folder)?;
    }
    let common = around.confine(process, &mut hosts).map_err(SetupError::Folder)?;
    let spec = |number| NodeSpec { id: name(number), log_path: around.log(&name(number)), ..common.clone() };
    let specs = (0..program.count).map(|number| around.asserting(&files::client(number), spec(number)));
    // The end of a process shows in its pipes, so nobody listens for events.
    let cluster = Cluster::launch(around.launch(), specs.collect::<Result<_, _>>()?, mpsc::channel().0);
    let links = around
        .plan
        .replicas()
        .iter()
        .filter(|_| around.plan.offer.has(checks::Capability::Messages))
        .map(|id| around.network.meter(CLIENTS, id).map_err(SetupError::harness));
    let links = links.collect::<Result<_, _>>()?;
    let launcher = Arc::new(ClusterLauncher {
        cluster: cluster.map_err(SetupError::harness)?,
        assertions: Arc::downgrade(around.assertions),
        links,
        later_argv: Arc::clone(&program.later_argv),
        _hosts: hosts,
    });

    let settings = ProgramSettings {
        nodes: addresses(&program.nodes),
        clients: program.clients,
        stride: load.concurrency(),
        count: program.count,
        timeout: program.timeout,
        start_within: program.start_within,
    };
    Ok(Some(Programs::new(settings, protocol, launcher, runtime)))
}

/// The nodes as `init` lists them.
pub(crate) fn addresses(nodes: &[PeerFacts]) -> Vec<NodeAddress> {
    let address = |PeerFacts { id, host, port, ports }| NodeAddress { id, host, port, ports };
    nodes.iter().cloned().map(address).collect()
}

/// Starts the processes, once the nodes are up: a program may connect to all of them at once.
///
/// # Errors
/// The program does not start.
pub fn start(system: &System, options: &Options) -> Result<(), Failure> {
    let Some(programs) = &system.shared.programs else { return Ok(()) };
    let interrupted = async {
        while !options.interrupt.asked() {
            tokio::time::sleep(POLL).await;
        }
    };
    system.runtime.block_on(async {
        tokio::select! {
            () = programs.start() => {}
            () = interrupted => {}
        }
    });
    programs.mistake().map(failure).map_or(Ok(()), Err)
}

/// A mistake of the program as a failure of the run.
pub fn failure(mistake: &Mistake) -> Failure {
    Failure {
        what: format!("the client program {}", mistake.what),
        log: mistake.log.clone(),
        client_program: true,
        ..Failure::default()
    }
}

/// What the report has to say about a program that has made no mistake.
pub fn notes(programs: &Programs) -> Vec<String> {
    let crashes = programs.crashes().map(|crashes| failure(&crashes).what);
    let unasked = programs.unasked_node().map(|node| {
        format!(
            "the client program answered for {node} without sending it anything, so no operation is attributed to a node; \
             if its driver chooses the node by itself, say `failover = true` in `[client]`"
        )
    });
    crashes.into_iter().chain(unasked).collect()
}

fn name(number: usize) -> String {
    format!("{CLIENTS}-{number}")
}

#[derive(Debug)]
struct ClusterLauncher {
    cluster: Cluster,
    /// Weak, as the watch must end before any process does.
    assertions: Weak<AssertionWatch>,
    /// From the clients to each node; none if messages do not pass through the harness.
    links: Vec<LinkMeter>,
    later_argv: Arc<OnceLock<Vec<String>>>,
    /// The private files; dropped after the processes.
    _hosts: Hosts,
}

impl Launcher for ClusterLauncher {
    fn start(&self, number: usize) -> Result<(PipeWriter, PipeReader), String> {
        if let Some(assertions) = self.assertions.upgrade() {
            assertions.before_start(&files::client(number));
        }
        if let Some(argv) = self.later_argv.get() {
            self.cluster
                .invoke_as(&name(number), argv.clone(), Default::default(), &[])
                .map_err(|error| error.to_string())?;
        }
        self.cluster.start_piped(&name(number)).map_err(|error| match error {
            ClusterError::Start { command, error, .. } => format!("`{command}`: {error}"),
            other => other.to_string(),
        })
    }

    fn end(&self, number: usize, is_ending: bool) -> Ended {
        let name = name(number);
        let wait = || self.cluster.wait_exit(&name, Instant::now() + END_WITHIN);
        let how = is_ending.then(wait).flatten().map(|status| status.to_string()).unwrap_or_else(|| {
            // It may have ended meanwhile.
            let _ = self.cluster.kill(&name);
            wait();
            "it closed its standard output, and was killed".to_owned()
        });
        Ended { how, log: self.log(number), log_file: format!("nodes/{name}.log") }
    }

    fn log(&self, number: usize) -> Vec<String> {
        self.cluster.log_tail(&name(number), LOG_LINES)
    }

    fn sent_to(&self, place: usize) -> Option<u64> {
        self.links.get(place).map(LinkMeter::bytes)
    }

    fn look_for(&self, sought: &Arc<Sought>) {
        self.links.iter().for_each(|link| link.look_for(sought));
    }

    fn shut_down(&self) -> Result<(), String> {
        self.cluster.shutdown().map_err(|error| error.to_string())
    }
}
