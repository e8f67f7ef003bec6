//! Starting the system of a workload: ports and links, then the plan, and from it processes and readiness.

use std::path::PathBuf;
use std::sync::{Arc, mpsc};
use std::time::Duration;

use tokio::runtime::Handle;

use crate::backend;
use crate::context::{Preparation, Readiness, RunContext};
use crate::drive::commands::Situations;
use crate::drive::operator;
use crate::drive::outages::Outages;
use crate::folder::Folder;
use crate::observe::assertions::AssertionWatch;
use crate::observe::events::Events;
use crate::observe::limits::LimitWatch;
use crate::observe::messages::MessageLog;
use crate::observe::routed::Routing;
use crate::observe::starved;
use crate::observe::suspended::SuspensionWatch;
use crate::options::Options;
use crate::prepare::nodes::{self, Nodes, Surroundings};
use crate::prepare::plan::{Addresses, ClusterPlan, directories};
use crate::start::at;
use crate::start::client_programs;
use crate::start::earlier_data;
use crate::start::elect;
use crate::start::libraries;
use crate::start::readiness::bring_up;
pub use crate::start::started::{SetupError, System};
use checks::Capability;
use clients::client::program::{Library, Programs};
use clients::client::{Console, NodeRoute, Protocol, Transport};
use clients::load::{Live, Plan, Targets};
use clients::traffic::TrafficLog;
use cluster::files;
use cluster::ports::PortBlock;
use histories::history::nemesis::{Declared, Event, Run};
use histories::history::recorder::Recorder;
use histories::history::{Contract, Phase};
use network::machine::{self, Machine, Wiring};
use network::{Addressing, LinkProblem};
use reports::progress::{Progress, RunEvent};
use reports::results::Failure;
use workload::Workload;

/// Starts the system. On failure, all started processes have been ended.
///
/// If possible, a link listens on the port number of its peer, at another address. If a node binds its port on all
/// addresses, that fails, and the system is started once more with links on other ports.
///
/// `is_by_hand`: a person chooses keys too, and so has to see all of them.
///
/// # Errors
/// When a resource of the harness is not available, or a node does not become ready; the failure has its last log
/// lines.
pub fn system(
    workload: &Workload,
    options: &Options,
    folder: &Folder,
    is_by_hand: bool,
) -> Result<System, SetupError> {
    let recorder = Recorder::create(folder.history()).map_err(SetupError::Folder)?;
    record_contract(workload, &*protocol(workload)?, &recorder, |declared| {
        let planned = workload.drawn_kinds.iter().copied().chain(workload.directed_kinds());
        declared.planned = histories::sorted(planned.map(str::to_owned));
        declared.simulated = options.is_simulated;
        declared.premises = workload.requests.iter().filter_map(|request| request.declared()).collect();
        declared.situations =
            workload.situations.iter().map(|situation| situation.name().to_owned()).collect();
    });
    recorder.nemesis(None, &Event::Phase(Phase::Setup));
    workload.cluster.doubts.iter().for_each(|why| _ = recorder.doubt(why));
    let mut notes = Vec::new();
    let machines = match workload.cluster.host_network {
        _ if !workload.offer().has(Capability::Sandbox) => None,
        true => {
            notes.push(
                "the nodes shared this machine's network, as the workload says: they could reach each other past the links, and \
                 multicast and broadcast between them are not detected"
                    .to_owned(),
            );
            None
        }
        false => machine::build(networks(workload))
            .map_err(|error| {
                notes.push(format!(
                    "the nodes shared this machine's network, because private ones are not supported here ({error}; see `harness doctor`): connections \
                     that bypass the links are reported, but not prevented, and multicast and broadcast are not detected"
                ));
            })
            .ok(),
    };
    let attempt = |addressing| {
        let system =
            assemble(workload, options, folder, &recorder, (addressing, machines.clone()), is_by_hand)?;
        let up = operator::check_needs(&system.shared, workload).map_err(SetupError::System);
        let up = up.and_then(|()| bring_up(options, &system));
        // It is the reason if a node did not become ready, and would make a correct one fail later.
        if let Some(why) = system.shared.backend.obstacle().or_else(|| system.shared.backend.lost()) {
            return Err(SetupError::harness(why));
        }
        let brought_up = match up {
            Ok(up) => up,
            // If a node was stopped by a limit, that is why it did not become ready.
            Err(mut error) => {
                if let SetupError::System(Failure { what, node: Some(node), .. }) = &mut error
                    && let Some(refusal) =
                        system.shared.machines.refusal(node).or_else(|| system.shared.plan.hint(node))
                {
                    *what = format!("{what}; {refusal}");
                }
                let mistake = system
                    .shared
                    .programs
                    .as_ref()
                    .and_then(|all| all.conclude())
                    .map(client_programs::failure);
                // The failure of a node that has ended has its log already. One that does not answer may only be slow.
                let slip = system.shared.routing.as_ref().and_then(|it| it.conclude(&system.shared.cluster));
                let slip =
                    slip.filter(|slip| slip.node.is_some()).map(|slip| Failure { slip: false, ..slip });
                let error = mistake
                    .or_else(|| libraries::conclude(&system.shared))
                    .or(slip)
                    .map_or(error, SetupError::System);
                return Err(system.limits.and_then(LimitWatch::first).map_or(error, SetupError::System));
            }
        };
        let notes = [notes.as_slice(), &system.notes, &brought_up].concat();
        Ok(System { notes, ..system })
    };
    let watched = |mut system| {
        client_programs::start(&system, options).map_err(SetupError::System)?;
        elect::watch(options, &mut system)?;
        let left = system.runtime.block_on(earlier_data::before_the_load(&system, workload));
        left.map_or(Ok(system), |why| Err(SetupError::harness(why)))
    };

    let system = attempt(Addressing::default())?;
    let conflict = |trouble: &LinkProblem| matches!(trouble, LinkProblem::WildcardConflict { .. });
    let Some(trouble) = system.shared.network.link_problems().into_iter().find(conflict) else {
        return watched(system);
    };
    system
        .shared
        .progress
        .event(&RunEvent::Warning(format!("{trouble}; retrying with links on other ports")));
    abandon(system)?;
    attempt(Addressing::Ports).and_then(watched)
}

/// Ends the nodes of a start that has to be repeated.
fn abandon(system: System) -> Result<(), SetupError> {
    system.shared.assertions.remove();
    system.shared.cluster.shutdown().map_err(SetupError::harness)?;
    // A thread may hold the links for a moment longer, and the next start needs their ports.
    system.shared.network.close();
    system.shared.machines.clear().map_err(SetupError::Folder)
}

/// The system without running nodes, for callers that start them on their own.
///
/// # Errors
/// When a resource of the harness is not available.
pub fn unstarted(workload: &Workload, options: &Options, folder: &Folder) -> Result<System, SetupError> {
    let recorder = Recorder::create(folder.history()).map_err(SetupError::Folder)?;
    let machines = workload.has_networks().then(|| machine::build(networks(workload)).ok()).flatten();
    // Links on other ports never conflict with the addresses on which the nodes listen.
    let addressing = if machines.is_some() { Addressing::default() } else { Addressing::Ports };
    let system = assemble(workload, options, folder, &recorder, (addressing, machines), true)?;
    operator::check_needs(&system.shared, workload).map_err(SetupError::System)?;
    Ok(system)
}

/// The private networks: one for each node, for a client program, and for each job.
fn networks(workload: &Workload) -> Vec<Wiring> {
    let mut all: Vec<Wiring> = workload.layout().of_nodes().map(|spec| spec.wiring.clone()).collect();
    all.extend(workload.client.program.as_ref().map(|_| Wiring::of_host(&all)));
    all.extend(workload.jobs.iter().map(|job| job.spec.wiring.clone()));
    all
}

/// Everything but the nodes' processes: ports, links, directories, clients.
fn assemble(
    workload: &Workload,
    options: &Options,
    folder: &Folder,
    recorder: &Arc<Recorder>,
    networks: (Addressing, Option<Vec<Machine>>),
    is_by_hand: bool,
) -> Result<System, SetupError> {
    // In simulated time nobody is suspended, or waits for a CPU.
    let is_real = !options.is_simulated;
    let suspensions = is_real
        .then(|| SuspensionWatch::start(Arc::clone(recorder)))
        .transpose()
        .map_err(SetupError::harness)?;
    let (ids, offer) = (&workload.roster.nodes, workload.offer());
    check_open_files_limit(workload)?;
    let (backend, ports, network) =
        backend::open((workload, options, folder), recorder, networks).map_err(SetupError::harness)?;
    let runtime = tokio::runtime::Builder::new_multi_thread()
        // In a simulation only one runs at a time, and to wake another is costly.
        .worker_threads(if is_real { 2 } else { 1 })
        .thread_name("clients")
        .enable_all()
        .build()
        .map_err(SetupError::harness)?;

    let load = Plan::new(&workload.load, workload.seed, workload.roster.with_clients);
    let protocol = protocol(workload)?;
    let prefix = match offer.has(Capability::OwnCluster) {
        true => (!is_by_hand && workload.keeps_keys_apart(&protocol)).then(|| "h_".to_owned()),
        false => Some(at::fresh_prefix()),
    };
    let load = if let Some(prefix) = &prefix { load.with_prefix(prefix) } else { load };
    let load = Arc::new(load.with_status_probes(workload.client.probe.is_some()));
    // A command may name one by a relative path, which is made absolute only if it exists.
    directories(workload, folder).iter().try_for_each(std::fs::create_dir_all).map_err(SetupError::Folder)?;
    let with_jobs = ids.iter().chain(workload.jobs.iter().map(|job| &job.name));
    let addresses = Addresses {
        sites: backend.sites(),
        hosts: with_jobs.filter_map(|id| Some((id.clone(), network.machine(id)?.address))).collect(),
        link: &|from, to, port| backend.address(from, to, port),
    };
    let plan = ClusterPlan::resolve(workload, folder, &addresses).map_err(SetupError::harness)?;
    let assertions = Arc::new(AssertionWatch::start(&plan, folder, recorder).map_err(SetupError::Folder)?);
    let around = Surroundings {
        assertions: &assertions,
        name: &workload.name,
        plan: &plan,
        options,
        folder,
        network: &network,
        backend: &backend,
        recorder,
    };
    let programs = client_programs::prepare(&around, (&protocol, &load), runtime.handle())?;
    let (maelstrom, has_faults) =
        (workload.client.maelstrom.as_ref(), workload.fault_kinds().next().is_some());
    let routing = Routing::new(maelstrom, ids, has_faults, &network, folder, recorder.clock());
    let routing = routing.map_err(SetupError::Folder)?;
    let targets =
        targets(workload, protocol, &around, &ports, (programs.as_ref(), routing.as_ref()), runtime.handle());
    if prefix.is_some() {
        targets.keep_to(load.prefixed(""));
    }
    let main = workload.load.duration;
    let progress = Progress::new(options.progress, counters(targets.live()), main, recorder.clock());
    if offer.has(Capability::Processes) {
        progress.event(&RunEvent::Phase(Phase::Setup));
    }
    let (outbox, events) = mpsc::channel();
    let Nodes { cluster, commands, outputs, jobs, machines, hosts, mut notes } =
        nodes::prepare(&around, &targets, outbox)?;
    cluster.open_links_of(&network);
    notes.extend(network.without_relay().map(|why| {
        format!("the nodes reached only the declared ports of each other, because frames cannot be relayed here ({why})")
    }));
    // From empty records of the links, checks would conclude that the nodes sent each other nothing.
    let record = |path| if offer.has(Capability::Messages) { path } else { PathBuf::from("/dev/null") };
    let mut traffic = TrafficLog::create(&record(folder.sent())).map_err(SetupError::Folder)?;
    if workload.cluster.keeps_excerpts {
        traffic.keep_excerpts(&record(folder.excerpts())).map_err(SetupError::Folder)?;
    }
    let shared = Arc::new(RunContext {
        situations: Situations::of(&plan),
        preparations: ids
            .iter()
            .cloned()
            .zip(outputs.into_iter().map(|output| Preparation { output, ..Default::default() }))
            .collect(),
        jobs,
        plan,
        assertions,
        cluster,
        commands,
        machines,
        hosts,
        programs,
        routing,
        network,
        backend,
        recorder: Arc::clone(recorder),
        readiness: Readiness::default(),
        unready: Default::default(),
        doubted: Default::default(),
        director: Default::default(),
        outages: Outages::default(),
        bypasses: Arc::default(),
        traffic,
        progress,
        targets,
        clients: workload.load.clients,
        runtime: runtime.handle().clone(),
        ready_within: workload.cluster.ready_within,
        interrupt: options.interrupt.clone(),
    });
    let messages = MessageLog::start(&shared, &record(folder.messages())).map_err(SetupError::Folder)?;
    let (watched, nodes) = (Arc::clone(&shared), ids.clone());
    let waits = runtime.spawn(async move {
        let restarts = async {
            if let Some(jobs) = &watched.jobs {
                jobs.restart(&watched.plan).await;
            }
        };
        let starvation = async {
            if is_real {
                starved::watch(Arc::clone(&watched), nodes).await;
            }
        };
        tokio::join!(starvation, restarts);
    });
    let limits = LimitWatch::start(&shared, options.is_simulated).map_err(SetupError::harness)?;
    Ok(System {
        shared,
        events: Events::new(events, recorder),
        runtime,
        plan: load,
        ports,
        watch: None,
        limits,
        messages,
        waits,
        suspensions,
        leaderless: None,
        notes,
    })
}

/// Checks the limit of open files: exceeding it during a run would look like a fault of the nodes.
fn check_open_files_limit(workload: &Workload) -> Result<(), SetupError> {
    /// For each port of each ordered pair of nodes: a listener and a datagram socket, twice if nodes have private
    /// networks.
    const LINK: u64 = 4;
    /// For each pair: two connections, each with two sockets.
    const PAIR: u64 = 4;
    /// For each node: its pipes, log and networks.
    const NODE: u64 = 20;
    /// The harness's own.
    const PROCESS: u64 = 64;
    let most_ports = workload.layout().of_nodes().map(|spec| spec.further_ports(0).count()).max();
    let (nodes, ports) =
        ((workload.roster.len() + workload.jobs.len()) as u64, 1 + most_ports.unwrap_or(0) as u64);
    let has_sockets = u64::from(workload.client.maelstrom.is_none());
    let pairs = has_sockets * nodes * nodes.saturating_sub(1);
    let clients = has_sockets * u64::from(workload.load.clients) * nodes;
    // A client program: two sockets in a link for each connection, and its processes.
    let processes = u64::from(workload.load.clients) + 2 * nodes;
    let clients =
        if workload.client.program.is_some() { processes * (2 * nodes + NODE / 2) } else { clients };
    let needed = pairs * (ports * LINK + PAIR) + clients + nodes * NODE + PROCESS;
    match files::raise() {
        Ok(most) if most < needed => Err(SetupError::harness(format!(
            "this run may have {needed} files open at once, and the system allows {most}: `ulimit -Hn` (or LimitNOFILE= of a \
             service) sets how many"
        ))),
        _ => Ok(()),
    }
}

fn protocol(workload: &Workload) -> Result<Arc<Protocol>, SetupError> {
    match workload.client.program_protocol(&workload.load) {
        Some(protocol) => Ok(protocol),
        None => {
            let protocol = workload.load_protocol().map_err(SetupError::harness)?;
            protocol.for_load(workload.load.kind).map(Arc::new).map_err(|(what, _)| SetupError::harness(what))
        }
    }
}

/// `add`: declares what does not follow from the workload alone.
pub(crate) fn record_contract(
    workload: &Workload,
    protocol: &Protocol,
    recorder: &Recorder,
    add: impl FnOnce(&mut Declared),
) {
    let contract = Contract {
        nodes: workload.roster.replicas().to_vec(),
        durability: workload.cluster.durability,
        tie: workload.cluster.tie,
        sessions: workload.load.sessions,
        settle_within_ms: millis(workload.settle.within),
        settle_promised: workload.settle.promised,
        version: workload.client.version.clone(),
        write_quorum: workload.cluster.write_quorum,
        read_quorum: workload.cluster.read_quorum,
        // Nobody is elected in the place of a fixed leader, so no check may rely on an election.
        elect_within_ms: workload
            .cluster
            .elect_within
            .filter(|_| workload.cluster.leader.is_none())
            .map(millis),
        uniform: workload.cluster.uniform,
        views: workload.cluster.views,
        keeps_clock: workload.cluster.keeps_clock,
        removals_told: protocol.tells_removals(),
        shares: !workload.cluster.shared.is_empty() || workload.layout().shares_volumes(),
        hides_own: !workload.cluster.own_messages,
        types_blindly: protocol.types_blindly(),
        tells_ready: protocol.has_ready_line(),
    };
    let run = Run {
        contract,
        workload: workload.name.clone(),
        seed: workload.seed,
        checks: workload.checks.iter().map(|(name, mode)| (name.clone(), mode.name().to_owned())).collect(),
        harness: env!("CARGO_PKG_VERSION").to_owned(),
    };
    let maelstrom = workload.client.maelstrom.as_ref();
    let mut declared = Declared {
        load: Some(workload.load.kind.name.to_owned()),
        custom: workload.load.kind.custom.map(|custom| custom.to_json()),
        goals: maelstrom.map(|spec| spec.goals).filter(|it| *it != Default::default()),
        maelstrom: maelstrom.map(|spec| spec.dialect.name().to_owned()),
        ran_already: !workload.offer().has(Capability::Processes),
        reads_to_the_end: true,
        messages: workload.load.messages,
        from_flags: workload.is_from_flags,
        client_program: protocol.is_program(),
        checkers: workload.checkers.clone(),
        delivery: (protocol.is_program() && workload.load.subscribers > 0)
            .then(|| workload.load.delivery.to_string()),
        file_system: Some(workload.cluster.file_system)
            .filter(|model| *model != tracer::FileSystem::default())
            .map(|model| model.name().to_owned()),
        opaque_errors: true,
        promises: Some(workload.promised()),
        shards: workload.shards(),
        hints: workload.hints.clone(),
        ..Declared::default()
    };
    add(&mut declared);
    recorder.begin(&run, &declared);
}

fn millis(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}

fn counters(live: &Arc<Live>) -> reports::progress::Counters {
    let live = Arc::clone(live);
    reports::progress::Counters::new(move || {
        let counts = live.counts();
        [counts.ok, counts.fail, counts.info]
    })
}

fn targets(
    workload: &Workload,
    protocol: Arc<Protocol>,
    around: &Surroundings<'_>,
    ports: &PortBlock,
    (programs, routing): (Option<&Arc<Programs>>, Option<&Routing>),
    runtime: &Handle,
) -> Arc<Targets> {
    let Workload { client, load, .. } = workload;
    let Surroundings { plan, backend, recorder, .. } = *around;
    let way = |(place, (id, port)): (usize, (&String, u16))| {
        if let Some(programs) = programs.cloned() {
            return (id.clone(), NodeRoute::Program { programs, place, port });
        }
        if client.is_library() {
            let nodes = client_programs::addresses(&plan.nodes[place].addresses);
            let library = Library::new(nodes, place, load.clients, &protocol, runtime);
            return (id.clone(), NodeRoute::Library(library, place));
        }
        if let Some(routing) = routing {
            return (id.clone(), NodeRoute::Routed(Arc::clone(&routing.nodes), place));
        }

        let way = match protocol.transport() {
            Transport::Stdio => {
                NodeRoute::Console(Console::new(id, Arc::clone(&protocol), Arc::clone(recorder)))
            }
            Transport::Http | Transport::Grpc | Transport::Line => backend.route(id, port),
        };
        (id.clone(), way)
    };
    let list: Vec<_> = plan.replicas().iter().zip(ports.ports()).enumerate().map(way).collect();
    let targets = Targets::new(protocol, Arc::clone(recorder), &list, client.timeout, client.max_in_flight);
    if client.maelstrom.as_ref().is_some_and(|maelstrom| maelstrom.dialect.has_one_object()) {
        targets.written().omit_keys();
    }
    for spare in plan.nodes.iter().filter(|node| node.is_spare) {
        targets.set_member(&spare.process.id, false);
    }
    if let Some(place) = plan.leader {
        targets.leaders().fix(place);
    }
    targets
}
