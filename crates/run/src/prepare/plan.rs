//! A workload, resolved once into a plan for each node: plain values, made without starting or creating anything.
//!
//! The steps that prepare and start nodes read only this, so all that differs between nodes is data here.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use crate::folder::Folder;
use crate::observe::assertions::files;
use crate::prepare::volumes::{self, Mount};
use checks::Offer;
use cluster::UNBUFFERED;
use cluster::sandbox::Limits;
use histories::history::{Durability, Harm, Maintenance};
use workload::fault::files::FileChange;
use workload::fault::roster::Roster;
use workload::fault::{CLIENTS, Demand, Traced};
use workload::{
    ClusterSpec, Container, Hook, Job, NodeFacts, PeerFacts, Restart, SetupStep, Workload, render_command,
    render_job, render_node,
};

/// The address on which nodes listen that have no network of their own.
pub(crate) const SHARED_HOST: Ipv4Addr = Ipv4Addr::LOCALHOST;

/// Where a node listens, and has its files.
#[derive(Clone, Debug)]
pub struct Site {
    pub host: String,
    /// Its first one.
    pub port: u16,
    /// The name of the machine on which it is started, and its directory there, unless that is this one.
    pub machine: Option<String>,
    pub directory: Option<PathBuf>,
}

impl Site {
    pub fn new(host: impl ToString, port: u16) -> Self {
        Self { host: host.to_string(), port, machine: None, directory: None }
    }
}

type Link<'a> = &'a dyn Fn(&str, &str, u16) -> Result<(String, u16), String>;

/// What the backend has given the nodes. Templates need it, so the links exist before the plan.
pub struct Addresses<'a> {
    pub sites: Vec<Site>,
    /// The id and address of each node and job that has a network of its own.
    pub hosts: Vec<(String, Ipv4Addr)>,

    /// The address at which the first reaches this port of the second.
    pub link: Link<'a>,
}

/// All processes of a run, and how they are brought up.
#[derive(Debug)]
pub struct ClusterPlan {
    /// The ids of `nodes`.
    pub ids: Vec<String>,
    pub nodes: Vec<NodePlan>,
    pub sites: Vec<Site>,
    /// What the run can do and see.
    pub offer: Offer,
    /// How many of them, from the first on, may get clients.
    pub with_clients: usize,
    /// What is needed to render a node's templates again, if that or a command of the user may be asked for.
    pub later: Option<(Workload, Vec<NodeFacts>)>,
    pub setup: Vec<SetupStep>,
    pub jobs: Vec<JobPlan>,
    pub program: Option<ProgramPlan>,
    /// As in [`Addresses::hosts`], and again for each further name of a node.
    pub hosts: Vec<(String, Ipv4Addr)>,
    /// The index of the declared leader.
    pub leader: Option<usize>,
    /// The period of status probes.
    pub probe: Option<Duration>,
    pub elect_within: Option<Duration>,
    /// The flag that gives nodes and steps more time.
    pub longer_ready_within: String,
    /// Whether a fault cuts the power of a node.
    pub loses_power: bool,
}

#[derive(Debug)]
pub struct NodePlan {
    pub process: ProcessPlan,
    /// A folder that is copied to its directory.
    pub copy: Option<PathBuf>,
    /// The ports that it listens on.
    pub ports: Vec<u16>,
    /// The addresses that it is given for its peers.
    pub links: Vec<SocketAddr>,
    /// All nodes as it reaches them, itself included.
    pub addresses: Vec<PeerFacts>,
    pub traced: Option<Traced>,
    pub file_system: tracer::FileSystem,
    /// Whether a fault or a join may set its files back. All nodes count then, as a target may be drawn or be a role.
    pub may_be_reset: bool,
    /// Whether a fault may damage a file of it that the harness chooses.
    pub may_be_damaged: bool,
    /// Whether it is declared to store its data.
    pub has_disk: bool,
    pub forbid_in_log: Vec<workload::LogRule>,
    /// Whether it is not started until it joins.
    pub is_spare: bool,
    /// The nodes and jobs that are ready before its first start.
    pub after: Vec<String>,
    /// A command that succeeds once it is ready.
    pub ready: Option<Vec<String>>,
    pub ready_within: Duration,
    /// As in [`ClusterSpec`].
    pub asked_ports: Option<Vec<u16>>,
    pub restart: Restart,
    pub stop_within: Duration,
    /// The variables of the user's commands, if these run beside its image.
    pub outside: Option<BTreeMap<String, String>>,
}

/// A `[[job]]`. What a node has too means the same.
#[derive(Debug)]
pub struct JobPlan {
    pub process: ProcessPlan,
    /// Whether it is ready only when it has ended with exit code 0.
    pub ends: bool,
    pub after: Vec<String>,
    pub ready: Option<Vec<String>>,
    pub ready_within: Duration,
    pub restart: Restart,
}

/// What nodes, jobs and client programs have in common.
#[derive(Debug)]
pub struct ProcessPlan {
    pub id: String,
    pub argv: Vec<String>,
    pub env: BTreeMap<String, String>,
    /// Its own directory.
    pub dir: PathBuf,
    /// The contents of files in `dir`, by relative path.
    pub files: BTreeMap<String, String>,
    pub cwd: PathBuf,
    pub hostname: String,
    /// The image in which it runs.
    pub container: Option<Container>,
    pub mounts: Vec<Mount>,
    pub log_limit: u64,
    pub confinement: Confinement,
}

impl ProcessPlan {
    /// `post-start`, and then `pre-stop`.
    pub fn hooks(&self) -> impl Iterator<Item = &Hook> {
        self.container.iter().flat_map(|container| container.post_start.iter().chain(&container.pre_stop))
    }
}

/// What a process may reach and use, as far as this machine can enforce it.
#[derive(Debug)]
pub struct Confinement {
    /// Distinct for each node and for the client program; chooses its user.
    pub number: usize,
    pub limits: Limits,
    /// Folders that all can write to.
    pub shared: Vec<PathBuf>,
    /// The files for its assertions and those of its commands, or their folder. Empty: they are not read.
    pub assertions: Vec<PathBuf>,
    /// The directories of nodes outside the run's folder. It sees only its own.
    pub outside: Vec<PathBuf>,
    /// The workload's file, beside which may be files that it needs.
    pub source: PathBuf,
    /// The working directory of all nodes, if they have one.
    pub common_cwd: Option<PathBuf>,
}

impl Confinement {
    /// What the process may write to but is not its own: no fault reaches it, and it does not count as its data.
    pub fn foreign_places(&self) -> Vec<PathBuf> {
        self.shared.iter().chain(&self.assertions).cloned().collect()
    }
}

/// The client program.
#[derive(Debug)]
pub struct ProgramPlan {
    pub process: ProcessPlan,
    /// Its command line with what the steps of the setup have kept, once they have.
    pub later_argv: Arc<OnceLock<Vec<String>>>,
    /// The number of its processes.
    pub count: usize,
    /// The nodes, with the addresses of the links from the clients.
    pub nodes: Vec<PeerFacts>,
    pub clients: u32,
    /// Of an operation.
    pub timeout: Duration,
    pub start_within: Duration,
}

impl ClusterPlan {
    /// The nodes that may get clients.
    pub fn replicas(&self) -> &[String] {
        &self.ids[..self.with_clients]
    }

    /// The nodes that are started before the load.
    pub fn first_nodes(&self) -> Vec<String> {
        self.nodes.iter().filter(|node| !node.is_spare).map(|node| node.process.id.clone()).collect()
    }

    /// Why `node` may not start, if the harness can be the reason.
    pub fn hint(&self, node: &str) -> Option<&'static str> {
        let place = self.place_of(node)?;
        let (process, machine) = (&self.nodes[place].process, &self.sites[place].machine);
        let beside = self.sites.iter().filter(|site| machine.is_some() && site.machine == *machine);
        if beside.count() > 1 && process.confinement.shared.is_empty() {
            return Some("nodes on one host have private files, unless there is `cluster.shared`");
        }
        let container = process.container.as_ref()?;
        if self.is_only_guessed(place) {
            return Some("if it is a service that may end, or need not listen, name it in `compose.jobs`");
        }
        (container.user.uid == 0 && !container.entrypoint.is_empty()).then_some(
            "a node in an image keeps one user, here root: if its entry point changes to another, start it as that one with \
             --set cluster.user=NAME",
        )
    }

    pub fn place_of(&self, node: &str) -> Option<usize> {
        self.ids.iter().position(|id| id == node)
    }

    /// Whether the node has no clients, and neither a certain port nor a command tells that it is ready.
    pub fn is_only_guessed(&self, place: usize) -> bool {
        place >= self.with_clients
            && self.nodes[place].asked_ports.is_some()
            && self.nodes[place].ready.is_none()
    }

    pub fn node(&self, id: &str) -> Option<&NodePlan> {
        self.place_of(id).map(|place| &self.nodes[place])
    }

    pub fn container(&self, node: &str) -> Option<&Container> {
        self.node(node)?.process.container.as_ref()
    }

    /// # Errors
    /// A link is missing, or a template fails with these addresses.
    pub fn resolve(workload: &Workload, folder: &Folder, addresses: &Addresses<'_>) -> Result<Self, String> {
        let (cluster, roster) = (&workload.cluster, &workload.roster);
        let (mut nodes, mut all_facts) = (Vec::new(), Vec::new());
        for (place, dir) in directories(workload, folder).into_iter().enumerate() {
            let (id, Site { host, port, directory: there, .. }) =
                (&roster[place], addresses.sites[place].clone());
            let (peers, links) = peers(workload, id, roster, addresses)?;
            let ports = workload.layout().spec_of(place).0.further_ports(port).collect();
            let facts =
                NodeFacts { host, port, ports, dir: there.clone().unwrap_or_else(|| dir.clone()), peers };
            let mut node = node(workload, folder, place, &facts, links)?;
            // Templates name the directory on the host, which is a copy of the one here.
            if there.is_some() {
                (node.process.dir, node.process.cwd) = (dir.clone(), dir);
            }
            nodes.push(node);
            all_facts.push(facts);
        }
        let mut hosts = addresses.hosts.clone();
        let specs = workload.layout().of_nodes().chain(workload.jobs.iter().map(|job| &job.spec));
        for (spec, (id, address)) in specs.zip(&addresses.hosts) {
            let names = spec.names.iter().chain(spec.wiring.attachments.iter().flat_map(|own| &own.names));
            hosts.extend(
                histories::unique(names).filter(|name| *name != id).map(|name| (name.clone(), *address)),
            );
        }
        let jobs = (roster.len() + 1..).zip(&workload.jobs).map(|numbered| job(workload, folder, numbered));
        Ok(Self {
            ids: roster.nodes.clone(),
            sites: addresses.sites.clone(),
            offer: workload.offer(),
            with_clients: roster.with_clients,
            later: needs_operator(workload).then(|| (workload.clone(), all_facts)),
            nodes,
            setup: workload.setup.clone(),
            jobs: jobs.collect::<Result<_, _>>()?,
            program: program(workload, folder, addresses)?,
            hosts,
            leader: cluster.nodes.iter().position(|id| Some(id) == cluster.leader.as_ref()),
            probe: workload.client.probe,
            elect_within: cluster.elect_within,
            longer_ready_within: cluster.longer_ready_within(),
            loses_power: workload.does(Harm::LosesUnsynced),
        })
    }
}

/// Whether a fault, also one that is begun in the lab, or a node may need commands or templates after the start.
fn needs_operator(workload: &Workload) -> bool {
    let Roster { members, versions, commands, .. } = &workload.roster;
    workload.fault_kinds().any(|kind| Maintenance::of(kind).is_some())
        || !(members.spare.is_empty() && versions.is_empty() && commands.is_empty())
        || !workload.setup.is_empty()
        || members.join.is_some()
        || members.leave.is_some()
        || workload.needs.as_ref().is_some_and(|needs| needs.check.is_some())
        || workload.containers().any(|it| !(it.post_start.is_empty() && it.pre_stop.is_empty()))
        || workload.layout().of_nodes().any(|spec| spec.ready.is_some())
}

/// The own directory of each node.
pub(crate) fn directories(workload: &Workload, folder: &Folder) -> Vec<PathBuf> {
    let parent = declared_parent(workload).unwrap_or_else(|| folder.nodes());
    workload.roster.iter().map(|id| parent.join(id)).collect()
}

/// `cluster.dir`, made absolute, because nodes do not start in the harness's working directory.
fn declared_parent(workload: &Workload) -> Option<PathBuf> {
    workload.cluster.dir.as_ref().map(|dir| std::path::absolute(dir).unwrap_or_else(|_| dir.clone()))
}

/// The first port of the node in `place`, and its further ones. A node behind the router has none.
pub(crate) fn all_ports(workload: &Workload, place: usize, first: u16) -> Vec<u16> {
    let further = workload.layout().spec_of(place).0.further_ports(first).map(|(_, port)| port);
    let is_linked = workload.client.maelstrom.is_none();
    [first].into_iter().chain(further).filter(|_| is_linked).collect()
}

/// The others of the first nodes `ids` as `from` reaches them, and the addresses of all these links.
fn peers(
    workload: &Workload,
    from: &str,
    ids: &[String],
    addresses: &Addresses<'_>,
) -> Result<(Vec<PeerFacts>, Vec<SocketAddr>), String> {
    let (mut peers, mut links) = (Vec::new(), Vec::new());
    for (place, (id, Site { port: first, .. })) in
        ids.iter().zip(&addresses.sites).enumerate().filter(|(_, (id, _))| *id != from)
    {
        let link = |port| match workload.client.maelstrom {
            Some(_) => Ok((SHARED_HOST.to_string(), 0)),
            None => (addresses.link)(from, id, port),
        };
        for port in all_ports(workload, place, *first) {
            let (host, port) = link(port)?;
            links.extend(host.parse().map(|host| SocketAddr::new(host, port)));
        }
        let ports = workload
            .layout()
            .spec_of(place)
            .0
            .further_ports(*first)
            .map(|(name, port)| Ok((name, link(port)?.1)));
        let (ports, (host, port)) = (ports.collect::<Result<_, String>>()?, link(*first)?);
        peers.push(PeerFacts { id: id.clone(), host, port, ports });
    }
    Ok((peers, links))
}

fn node(
    workload: &Workload,
    folder: &Folder,
    place: usize,
    facts: &NodeFacts,
    links: Vec<SocketAddr>,
) -> Result<NodePlan, String> {
    let (layout, roster) = (workload.layout(), &workload.roster);
    let cluster = layout.spec_of(place).0;
    let mut rendered = render_node(workload, place, facts).map_err(|error| error.to_string())?;
    if workload.client.maelstrom.is_some() {
        // As under Maelstrom: unbuffered, Python would hide a missing flush, and mix up the lines of its threads.
        rendered.env.entry(UNBUFFERED.to_owned()).or_default();
    }
    let assertions = match rendered.env.contains_key(files::FILE_VARIABLE) {
        true => Vec::new(),
        false => [&roster[place], &files::commands(&roster[place])]
            .map(|writer| files::of(&files::root(folder), writer))
            .into(),
    };
    let of_others = Vec::from_iter(layout.volumes_of_others(place));
    let mounts = cluster
        .container
        .as_ref()
        .map(|it| volumes::of(it, (&roster[place], &facts.dir), folder, &of_others));
    let process = ProcessPlan {
        id: roster[place].clone(),
        argv: rendered.argv,
        env: rendered.env,
        dir: facts.dir.clone(),
        files: rendered.files,
        cwd: cluster.cwd.as_ref().unwrap_or(&facts.dir).clone(),
        hostname: layout.hostname(place).to_owned(),
        container: cluster.container.clone(),
        mounts: mounts.unwrap_or_default(),
        log_limit: cluster.log_limit,
        confinement: Confinement { assertions, ..confinement(workload, cluster, place) },
    };
    let ready = cluster
        .ready
        .as_ref()
        .map(|ready| render_command(&layout, ready, (place, facts), &layout.first_situation()));
    let may_rejoin = workload.has(Maintenance::Leave)
        || roster.members.leave.is_some()
        || !roster.members.spare.is_empty();
    let (host, ports) = (facts.host.clone(), facts.ports.clone());
    let mut addresses = facts.peers.clone();
    addresses.insert(place, PeerFacts { id: roster[place].clone(), host, port: facts.port, ports });
    Ok(NodePlan {
        process,
        addresses,
        copy: cluster.copy.clone(),
        ports: all_ports(workload, place, facts.port),
        links,
        traced: Some(Traced { edits: cluster.searches_files(), ..workload.traced })
            .filter(|traced| *traced != Traced::default()),
        file_system: workload.cluster.file_system,
        may_be_reset: workload.does(Harm::LosesFiles) || may_rejoin,
        may_be_damaged: workload.directed_kinds().any(|kind| Harm::of(kind) == Some(Harm::DamagesFiles))
            || workload.faults.iter().flat_map(|fault| &fault.demands).any(|demand| {
                // What is no node is a role.
                let is_meant = |node: &String| *node == roster[place] || !roster.contains(node);
                let Demand::Files { node, change: FileChange::Damage(damage) } = demand else { return false };
                damage.path.is_none() && is_meant(node)
            }),
        has_disk: workload.cluster.durability == Durability::Disk && place < roster.with_clients,
        forbid_in_log: cluster.forbid_in_log.clone(),
        is_spare: roster.members.spare.contains(&roster[place]),
        after: earlier(workload, &roster[place]),
        ready: ready.transpose().map_err(|error| error.message)?,
        ready_within: cluster.ready_within,
        asked_ports: cluster.asked_ports.clone(),
        restart: cluster.restart,
        stop_within: cluster.stop_within,
        outside: rendered.outside,
    })
}

fn earlier(workload: &Workload, id: &str) -> Vec<String> {
    let all = workload.layout().earlier(id).into_iter();
    all.filter(|node| !workload.roster.members.spare.contains(node)).cloned().collect()
}

/// `number`: as in [`Confinement`].
fn job(workload: &Workload, folder: &Folder, (number, job): (usize, &Job)) -> Result<JobPlan, String> {
    let (Job { name, spec, ends }, dir) = (job, folder.nodes().join(&job.name));
    let (rendered, ready) = render_job(job, &workload.vars).map_err(|error| error.to_string())?;
    let process = ProcessPlan {
        id: name.clone(),
        argv: rendered.argv,
        env: rendered.env,
        files: BTreeMap::new(),
        cwd: dir.clone(),
        hostname: job.hostname().to_owned(),
        container: spec.container.clone(),
        mounts: spec.container.iter().flat_map(|it| volumes::of(it, (name, &dir), folder, &[])).collect(),
        dir,
        log_limit: spec.log_limit,
        confinement: confinement(workload, spec, number),
    };
    // The flag that gives nodes more time is to help jobs too.
    let ready_within = spec.ready_within.max(workload.cluster.ready_within);
    Ok(JobPlan {
        process,
        ends: *ends,
        after: earlier(workload, name),
        ready,
        ready_within,
        restart: spec.restart,
    })
}

fn program(
    workload: &Workload,
    folder: &Folder,
    addresses: &Addresses<'_>,
) -> Result<Option<ProgramPlan>, String> {
    let Workload { cluster, client, load, .. } = workload;
    let Some(program) = &client.program else { return Ok(None) };
    let (dir, assertions) = (folder.nodes().join(CLIENTS), vec![files::root(folder).join(CLIENTS)]);
    let process = ProcessPlan {
        id: CLIENTS.to_owned(),
        argv: program.argv.clone(),
        env: BTreeMap::new(),
        dir: dir.clone(),
        files: program.built_in.iter().map(|(name, text)| (name.clone(), (*text).to_owned())).collect(),
        cwd: dir,
        hostname: CLIENTS.to_owned(),
        container: None,
        mounts: Vec::new(),
        log_limit: cluster.log_limit,
        confinement: Confinement { assertions, ..confinement(workload, cluster, workload.roster.len()) },
    };
    let probers = workload.roster.with_clients * (1 + usize::from(client.probe.is_some()));
    let watchers =
        clients::load::Plan::new(load, workload.seed, workload.roster.with_clients).count_subscribers();
    Ok(Some(ProgramPlan {
        process,
        later_argv: Arc::default(),
        count: if program.shared { 1 } else { load.clients as usize + probers + watchers as usize },
        nodes: peers(workload, CLIENTS, workload.roster.replicas(), addresses)?.0,
        clients: load.clients,
        timeout: client.timeout,
        start_within: cluster.ready_within,
    }))
}

fn confinement(workload: &Workload, cluster: &ClusterSpec, number: usize) -> Confinement {
    Confinement {
        number,
        limits: cluster.limits,
        shared: workload.cluster.shared.clone(),
        assertions: Vec::new(),
        outside: workload.roster.iter().filter_map(|id| Some(declared_parent(workload)?.join(id))).collect(),
        source: workload.file.clone(),
        common_cwd: cluster.cwd.clone(),
    }
}
