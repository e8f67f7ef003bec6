//! Nodes that the harness starts on this machine, and joins by its links.

use std::net::SocketAddr;
use std::sync::mpsc::Sender;
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use parking_lot::Mutex;

use super::interface::Backend;
use crate::prepare::plan::{NodePlan, SHARED_HOST, Site};
use clients::client::{Address, NodeRoute};
use cluster::ports::{self, PortBlock};
use cluster::{Cluster, ClusterError, Launch, NodeEvent, NodeSpec, Tracing};
use histories::history::nemesis::{DatagramTotals, LinkTotals};
use network::{Aftermath, Change, LinkPolicy, Network};
use tracer::{Traced, Tracer, Untouched};
use workload::Workload;
use workload::fault::roster::FIRST_PORT;
use workload::fault::world::Way;

/// The first port of each node.
pub(super) fn reserve(workload: &Workload, has_networks: bool) -> Result<PortBlock, String> {
    let (cluster, layout, count) = (&workload.cluster, workload.layout(), workload.roster.len());
    if has_networks {
        return Ok(PortBlock::unshared((0..count).map(|place| layout.own_port(place)).collect()));
    }
    let why = if workload.containers().next().is_some() {
        "images need namespaces for each node, which are"
    } else if !workload.groups.is_empty() || layout.of_nodes().any(|spec| !spec.fixed_ports.is_empty()) {
        "groups, and ports that are numbers, need a network for each node, which is"
    } else if cluster.has_packets || layout.of_nodes().any(|spec| spec.asked_ports.is_some()) {
        "TCP as packets, and find-port, need a network for each node, which is"
    } else if cluster.same_port || !cluster.own_ports.is_empty() {
        "same-port and a list of ports need a network for each node, which is"
    } else {
        let offsets: Vec<u16> = cluster.ports.iter().map(|(_, offset)| *offset).collect();
        let count = u16::try_from(count).unwrap_or(u16::MAX);
        return ports::allocate_with(count, cluster.port, &offsets).map_err(|error| error.to_string());
    };
    Err(format!("{why} not supported here. `harness doctor` says how to allow it"))
}

pub(super) struct Local {
    /// Each with its first port.
    nodes: Vec<(String, u16)>,
    /// All ports: their names, nodes and numbers.
    ports: Vec<(String, String, u16)>,
    network: Arc<Network>,
    /// Until when a connection backs off.
    silent_until: Mutex<Instant>,
    /// All nodes are traced alike, so that is tried once.
    can_trace: OnceLock<Result<(), String>>,
}

impl Local {
    pub fn new(workload: &Workload, nodes: Vec<(String, u16)>, network: Arc<Network>) -> Self {
        let ports = nodes.iter().enumerate().flat_map(|(place, (node, first))| {
            let further = workload.layout().spec_of(place).0.further_ports(*first);
            further
                .chain([(FIRST_PORT.to_owned(), *first)])
                .map(|(name, number)| (name, node.clone(), number))
        });
        let (ports, silent_until) = (ports.collect(), Instant::now().into());
        Self { nodes, ports, network, silent_until, can_trace: OnceLock::new() }
    }
}

impl Backend for Local {
    fn sites(&self) -> Vec<Site> {
        let host = |id| self.network.machine(id).map_or(SHARED_HOST, |machine| machine.address);
        self.nodes.iter().map(|(id, port)| Site::new(host(id), *port)).collect()
    }

    fn address(&self, from: &str, to: &str, port: u16) -> Result<(String, u16), String> {
        let link = self.network.address(from, to, port).map_err(|error| error.to_string())?;
        Ok((link.ip().to_string(), link.port()))
    }

    fn route(&self, node: &str, port: u16) -> NodeRoute {
        match self.network.machine(node) {
            Some(machine) => NodeRoute::Net(Address::inside(machine, port)),
            None => SocketAddr::from((SHARED_HOST, port)).into(),
        }
    }

    fn launch(
        &self,
        launch: Launch,
        specs: Vec<NodeSpec>,
        _: &[NodePlan],
        events: Sender<NodeEvent>,
    ) -> Result<Cluster, ClusterError> {
        Cluster::launch(launch, specs, events)
    }

    fn is_listening(&self, node: &str, any_port: bool) -> bool {
        if any_port { self.network.is_open(node) } else { self.network.is_serving(node) }.unwrap_or(false)
    }

    fn trace(
        &self,
        node: &NodePlan,
        spec: &mut NodeSpec,
        traced: Traced,
    ) -> Result<Arc<dyn Tracing>, String> {
        self.can_trace.get_or_init(|| tracer::probe(traced).map_err(|why| why.to_string())).clone()?;
        let mut foreign = Untouched::from(node.process.confinement.foreign_places());
        for mount in &node.process.mounts {
            if mount.is_on_disk() { &mut foreign.except } else { &mut foreign.folders }
                .push(mount.volume.place.clone());
        }
        let tracer = Arc::new(Tracer::start(&spec.id, traced, foreign).map_err(|error| error.to_string())?);
        tracer.set_file_system(node.file_system);
        spec.tracer = Some((Arc::clone(&tracer), traced));
        Ok(tracer)
    }

    fn change_links(&self, changes: &[(&Way, LinkPolicy)]) -> Result<(), String> {
        let mut all = Vec::new();
        for &((from, to, port), policy) in changes {
            let named = self
                .ports
                .iter()
                .filter(|(name, node, _)| Some(name) == port.as_ref() && [from, to].contains(&node));
            let ports = named
                .map(|(_, node, number)| Some((node.clone(), *number)))
                .chain(port.is_none().then_some(None));
            all.extend(ports.map(|port| Change { from: from.clone(), to: to.clone(), port, policy }));
        }
        self.network.change(&all).map_err(|error| error.to_string())
    }

    fn take_aftermath(&self) -> Aftermath {
        let (aftermath, mut until) = (self.network.take_aftermath(), self.silent_until.lock());
        *until = (*until).max(Instant::now() + aftermath.back_off);
        aftermath
    }

    fn is_backing_off(&self) -> bool {
        Instant::now() < *self.silent_until.lock()
    }

    fn retransmitted(&self, from: &str, to: &str) -> u64 {
        self.network.counters(from, to).unwrap_or_default().retransmitted_segments
    }

    fn link_totals(&self, from: &str, to: &str) -> LinkTotals {
        let counters = self.network.counters(from, to).unwrap_or_default();
        LinkTotals {
            delivered_bytes: counters.bytes,
            held_bytes: counters.held_bytes,
            held_connections: counters.held_connections,
            lost_connects: counters.lost_connects,
            delayed_bytes: counters.delayed_bytes + counters.throttled_bytes,
            reset_connections: counters.reset_connections,
            bypasses: 0,
            datagrams: DatagramTotals {
                delivered: counters.datagrams,
                cut: counters.cut_datagrams,
                delayed: counters.delayed_datagrams
                    + counters.throttled_datagrams
                    + counters.overflowed_datagrams,
                dropped: counters.dropped_datagrams,
                duplicated: counters.duplicated_datagrams,
                reordered: counters.reordered_datagrams,
                corrupted: counters.corrupted_datagrams,
            },
        }
    }
}
