//! The processes of a workload's client program.
//!
//! They are confined and supervised as nodes are, in a [`Cluster`] of their own: their starts and ends are no events of the
//! system under test.

use std::collections::BTreeMap;
use std::io::{PipeReader, PipeWriter};
use std::net::Ipv4Addr;
use std::sync::{Arc, mpsc};
use std::time::{Duration, Instant};

use tokio::runtime::Handle;

use super::folder::Folder;
use super::jail::{Hosts, NodeToIsolate};
use super::options::Options;
use super::system::{LOG_LINES, SetupError, System};
use crate::client::program::{Ended, Launcher, Mistake, NodeAddress, ProgramSettings, Programs};
use crate::cluster::{Cluster, ClusterError, Launch, NodeSpec};
use crate::fault::CLIENTS;
use crate::load::Plan;
use crate::network::{LinkMeter, Network};
use crate::report::results::Failure;
use crate::workload::Workload;

/// How long a process that has closed its output may take to end by itself, and one that was killed.
const END_WITHIN: Duration = Duration::from_secs(5);
/// How often the run checks whether it was interrupted.
const POLL: Duration = Duration::from_millis(20);

/// What the processes are made of, besides the workload.
pub(super) struct Surroundings<'a> {
    pub options: &'a Options,
    pub folder: &'a Folder,
    pub network: &'a Network,
    /// The first port of each node.
    pub ports: Vec<u16>,
    pub plan: &'a Plan,
    pub runtime: &'a Handle,
    /// The start of the history.
    pub epoch: Instant,
}

/// Prepares the processes, if the workload has a client program. None is started.
pub(super) fn prepare(
    workload: &Workload,
    around: &Surroundings<'_>,
) -> Result<Option<Arc<Programs>>, SetupError> {
    let (Some(program), Some(protocol)) =
        (&workload.client.program, workload.client.program_protocol(&workload.load))
    else {
        return Ok(None);
    };
    let Surroundings { options, folder, network, .. } = *around;
    let ids = &workload.cluster.nodes;
    let probers = ids.len() * (1 + usize::from(workload.client.probe.is_some()));
    let count = if program.shared { 1 } else { workload.load.clients as usize + probers };

    let dir = folder.nodes().join(CLIENTS);
    std::fs::create_dir_all(&dir).map_err(SetupError::Folder)?;
    for (name, text) in &program.built_in {
        std::fs::write(dir.join(name), text).map_err(SetupError::Folder)?;
    }
    let (mut env, mut hosts) = (BTreeMap::new(), Hosts::default());
    let isolated = NodeToIsolate { place: ids.len(), dir: &dir, cwd: &dir, argv: &program.argv };
    let mut jail = isolated.jail(workload, options, folder, &mut env).map_err(SetupError::Folder)?;
    if let Some(machine) = network.machine(CLIENTS) {
        let names = ids.iter().filter_map(|id| Some((id.clone(), network.machine(id)?.address)));
        let names: Vec<(String, Ipv4Addr)> = names.collect();
        jail.machine.extend(machine.inside.path());
        hosts
            .add(&isolated, (workload, folder), (&machine.inside, &names), &mut jail)
            .map_err(SetupError::Folder)?;
    }
    let spec = |number| NodeSpec {
        tracer: None,
        id: name(number),
        argv: program.argv.clone(),
        env: env.clone(),
        cwd: dir.clone(),
        log_path: folder.nodes().join(format!("{}.log", name(number))),
        log_limit_bytes: workload.cluster.log_limit,
        ports: Vec::new(),
        links: Vec::new(),
        jail: jail.clone(),
        console: None,
    };
    let launch = Launch { run_id: workload.name.clone(), epoch: around.epoch, program: None };
    // The end of a process shows in its pipes, so nobody listens for events.
    let cluster = Cluster::launch(launch, (0..count).map(spec).collect(), mpsc::channel().0);
    let links = ids.iter().map(|id| network.meter(CLIENTS, id).map_err(SetupError::harness));
    let links = links.collect::<Result<_, _>>()?;
    let launcher =
        Arc::new(ClusterLauncher { cluster: cluster.map_err(SetupError::harness)?, links, _hosts: hosts });

    let nodes = ids.iter().zip(&around.ports).map(|(id, port)| address(workload, network, id, *port));
    let settings = ProgramSettings {
        nodes: nodes.collect::<Result<_, _>>()?,
        clients: workload.load.clients,
        stride: around.plan.concurrency(),
        count,
        timeout: workload.client.timeout,
        start_within: workload.cluster.ready_within,
    };
    Ok(Some(Programs::new(settings, &protocol, launcher, around.runtime)))
}

/// The addresses of the links from the clients to a node with this first port.
fn address(workload: &Workload, network: &Network, id: &str, first: u16) -> Result<NodeAddress, SetupError> {
    let link = |port| network.address(CLIENTS, id, port).map_err(SetupError::harness);
    let further =
        workload.cluster.ports.iter().map(|(name, offset)| Ok((name.clone(), link(first + offset)?.port())));
    let (ports, main) = (further.collect::<Result<_, SetupError>>()?, link(first)?);
    Ok(NodeAddress { id: id.to_owned(), host: main.ip().to_string(), port: main.port(), ports })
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
    /// From the clients to each node.
    links: Vec<LinkMeter>,
    /// The private files; dropped after the processes.
    _hosts: Hosts,
}

impl Launcher for ClusterLauncher {
    fn start(&self, number: usize) -> Result<(PipeWriter, PipeReader), String> {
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

    fn sent_to(&self, place: usize) -> u64 {
        self.links[place].bytes()
    }

    fn shut_down(&self) -> Result<(), String> {
        self.cluster.shutdown().map_err(|error| error.to_string())
    }
}
