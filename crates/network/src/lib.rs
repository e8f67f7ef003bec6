//! Links between nodes and their proxies. Each ordered pair of nodes has its own link, so each direction can
//! fail independently.
//!
//! A node is given, for each peer, an address at which a proxy listens. What the node sends obeys the policy
//! of (node, peer), what it receives that of (peer, node): a policy applies to a direction of data flow,
//! whoever opened the connection. Without a policy a proxy is as fast as a plain copy (`benches/links.rs`).
//! With one it behaves like a real network:
//!
//! - without a fault it is as reliable as loopback: data accepted by the opener's kernel arrives, whatever
//!   either end does next, and connections reach the node in the order in which they were opened ([`tcp::dial`]);
//! - under a cut nothing is acknowledged, so timeouts and keep-alives fire. Bytes and ends of streams are delivered in order when
//!   it is lifted, but a connection that has lost one end meanwhile stays half open. A connection opened during a cut of
//!   either direction reaches the node only if its opener is still waiting then;
//! - a delay preserves order and throughput, and counts from the receipt of each chunk;
//! - a half-close is forwarded as a half-close, a reset as a reset;
//! - a link refuses connections while its node does not listen, and accepts them while it is only paused.
//!
//! Datagrams use the same addresses and policies, each independently ([`udp`]):
//!
//! - a cut silently loses them, including those in transit: only the sender could send them again;
//! - a delay counts from the receipt of each, and jitter can reorder them; a rate has a queue that overflows;
//! - they can also be lost, duplicated, held back and corrupted ([`DatagramFaults`]), as drawn from the seed.
//!
//! Nodes without sockets send theirs through the [`router`]. A node can have a private network, as on a [`machine`] of its own;
//! a relay then carries all that the proxies do not, frame by frame.
//!
//! This crate is internal to the harness: its items may change in any version.

// `println!` panics if the reader has closed the pipe.
#![cfg_attr(not(test), deny(clippy::print_stdout))]

mod address;
mod buffer;
mod bypass;
mod clock;
mod core;
mod error;
mod link;
pub mod machine;
pub mod options;
mod port;
mod rebind;
mod relay;
mod resolver;
pub mod router;
pub mod socket_table;
mod sockets;
mod state;
mod tcp;
mod udp;
pub mod wide;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{self, Sender};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::runtime::{Builder, Runtime};

pub use self::address::{Addressing, Endpoint, Streams};
pub use self::bypass::{AddressMap, Bypass, BypassReport};
pub use self::core::AWAIT_PORTS;
pub use self::error::{LinkProblem, NetworkError};
pub use self::link::counters::LinkCounters;
pub use self::link::policy::{DatagramFaults, Impairment, LinkPolicy};
pub use self::link::sought::Sought;
pub use self::link::tap::Piece;
pub use self::link::transfers::Transfer;
pub use self::resolver::RESOLVER;
pub use self::state::Aftermath;
pub use self::tcp::patience::Patience;

use self::clock::Clock;
use self::link::{DirectedLink, NodePair};
use self::port::Port;
use self::router::{Latency, Router};
use self::sockets::Sockets;
use self::state::{Core, Entrance, Link, LinkedNode, Upstream};
use self::tcp::queue::Queue;
use self::udp::{RealSocket, UdpProxy, UndeclaredProxies};
use crate::machine::Machine;

/// Settings of a [`Network`].
#[derive(Clone, Debug)]
pub struct Options {
    /// The run's seed, from which jitter and datagram faults are drawn.
    pub seed: u64,
    /// One machine per node, in the same order; `None`: all nodes share this host.
    pub machines: Option<Vec<Machine>>,
    /// How links are distinguished when nodes share a host.
    pub addressing: Addressing,
    /// How TCP is carried between machines.
    pub streams: Streams,
    /// Names that containers would know under an engine, but that no machine has.
    pub absent: Vec<String>,
    /// Number of proxy threads; at least 1. A simulation has one, as only one would run at a time.
    pub workers: usize,
    /// Maximum bytes a cut holds, per direction of a connection, before the sender has to wait.
    pub hold_limit: usize,
    /// If nodes have no ports and send their messages through a [`Router`]: how long these take.
    pub routed: Option<Latency>,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            seed: 0,
            machines: None,
            addressing: Addressing::default(),
            streams: Streams::default(),
            absent: Vec::new(),
            workers: 2,
            hold_limit: 1024 * 1024,
            routed: None,
        }
    }
}

/// A new policy for data from one node to another.
#[derive(Clone, Debug)]
pub struct Change {
    pub from: String,
    pub to: String,
    /// Only for the connections and datagrams to this port of this one of the two. The policy for all data applies too.
    pub port: Option<(String, u16)>,
    pub policy: LinkPolicy,
}

/// The links between a cluster's nodes and the threads that serve them. Dropping it closes them all.
///
/// Methods can be called from any thread, and none of them waits for a node.
pub struct Network {
    core: Arc<Core>,
    router: Option<Arc<Router>>,
    /// `None`: there is no need for one.
    relay: Option<std::io::Result<relay::Relay>>,
    runtime: Option<Runtime>,
    /// Dropped to stop the watch thread.
    watch: Option<(Sender<()>, JoinHandle<()>)>,
}

impl Network {
    /// Creates a link from every node to each port of every other node. Links to nodes that already listen
    /// are open on return.
    ///
    /// Errors: duplicate ids or ports, no free addresses, or no threads.
    pub fn start(endpoints: &[Endpoint], options: &Options) -> Result<Self, NetworkError> {
        let machines = options.machines.as_deref();
        address::validate(endpoints, machines.is_none())?;
        let places = address::addresses(endpoints, options.addressing, machines, options.streams)?;
        let machine = |place: usize| machines.and_then(|machines| machines.get(place));
        let mut builder = Builder::new_multi_thread();
        let workers = if options.streams == Streams::OnlyProxied { 1 } else { options.workers.max(1) };
        builder.worker_threads(workers).thread_name("links").enable_io();
        let runtime = builder.build().map_err(NetworkError::Start)?;
        let clock = {
            let _runtime = runtime.enter();
            Arc::new(Clock::new().map_err(NetworkError::Start)?)
        };

        let nodes: Vec<_> = endpoints
            .iter()
            .enumerate()
            .map(|(place, endpoint)| LinkedNode {
                id: endpoint.id.clone(),
                machine: machine(place).cloned(),
                sockets: std::array::from_fn(|_| {
                    Mutex::new(machine(place).map_or_else(Sockets::default, Sockets::inside))
                }),
                down: AtomicBool::new(false),
                boots: AtomicU64::new(0),
                ports: (0..)
                    .zip(&endpoint.ports)
                    .map(|(place, port)| Arc::new(Port::new(place, *port)))
                    .collect(),
            })
            .collect();
        let directed_links = directed_links(nodes.len());
        let directed = |from: usize, to: usize| &directed_links[from * nodes.len() + to];
        let mut datagrams = Vec::new();
        let links: Vec<_> = places
            .into_iter()
            .filter_map(|place| {
                let (from, to) = (place.from, place.to);
                let port = nodes[to].ports.iter().find(|port| port.number == place.port)?;
                datagrams.push(place.datagrams);
                Some(Arc::new(Link {
                    from,
                    to,
                    port: Arc::clone(port),
                    is_on_own_loopback: machines.is_some() && place.site.address.ip().is_loopback(),
                    has_udp: place.has_udp,
                    upstreams: Upstream::all(machine(to), place.source, port.number),
                    out: Arc::clone(&directed(from, to).0),
                    back: Arc::clone(&directed(to, from).0),
                    pair: Arc::clone(&directed(from, to).1),
                    entrance: Mutex::new(Entrance::Closed(place.reserved)),
                    udp_proxy: Arc::new(UdpProxy::new(
                        to,
                        from,
                        RealSocket::Port(Arc::clone(port)),
                        place.site.clone(),
                        machine(from),
                    )),
                    site: place.site,
                    doorman: Mutex::default(),
                    carried: Mutex::new(false),
                    queue: Queue::default(),
                    full: Mutex::default(),
                }))
            })
            .collect();
        let core = Arc::new(Core {
            nodes,
            links,
            directed_links,
            undeclared: Mutex::new(UndeclaredProxies::default()),
            forwarders: AtomicU64::new(0),
            epoch: Instant::now(),
            clock: Arc::clone(&clock),
            addressing: options.addressing,
            hold_limit: options.hold_limit.max(1),
            seed: options.seed,
            streams: options.streams,
            aftermath: Mutex::default(),
            handle: runtime.handle().clone(),
            link_problems: Mutex::new(BTreeSet::new()),
            way_out: Mutex::default(),
            poll_fast_until: Mutex::new(Instant::now()),
            closed: AtomicBool::new(false),
        });
        for (link, socket) in core.links.iter().zip(datagrams) {
            if let Some(socket) = socket {
                core.open_udp(link, &mut link.carried.lock(), || Ok(socket)).map_err(NetworkError::Start)?;
            }
        }
        let all = machines.unwrap_or_default();
        let containers = Vec::from_iter((0..all.len()).filter(|node| all[*node].gateway().is_some()));
        for node in &containers {
            resolver::serve(&core, *node, all, options.absent.clone()).map_err(NetworkError::Start)?;
        }
        let relay = (all.len() > 1 && options.routed.is_none() || !containers.is_empty())
            .then(|| relay::Relay::start(&core, all));
        let relay = match relay {
            Some(Err(error)) if options.streams == Streams::AsPackets || !containers.is_empty() => {
                return Err(NetworkError::NoRelay(error));
            }
            other => other,
        };
        core.expect_listener();
        for node in 0..core.nodes.len() {
            core.check_ports(node);
        }
        runtime.spawn(clock.run());
        let (stop, stopped) = mpsc::channel();
        let watching = Arc::clone(&core);
        let watch = thread::Builder::new()
            .name("links watch".into())
            .spawn(move || watching.watch(&stopped))
            .map_err(NetworkError::Start)?;
        let router = options.routed.map(|latency| Router::start(&core, latency));
        Ok(Self { core, router, relay, runtime: Some(runtime), watch: Some((stop, watch)) })
    }

    /// Why the machines reach only the declared ports of each other, if so.
    pub fn without_relay(&self) -> Option<&std::io::Error> {
        self.relay.as_ref()?.as_ref().err()
    }

    /// The first container that tried to leave its networks, and the address or name that it wanted. An engine would have let it.
    pub fn way_out(&self) -> Option<(String, String)> {
        self.core.way_out.lock().clone()
    }

    /// What carries the messages of nodes that have no ports.
    pub fn router(&self) -> Option<&Arc<Router>> {
        self.router.as_ref()
    }

    /// The node's machine, if any; its links are then the only way to reach it.
    pub fn machine(&self, node: &str) -> Option<&Machine> {
        self.core.nodes.iter().find(|known| known.id == node)?.machine.as_ref()
    }

    /// The address at which `from` reaches `port` of `to`.
    ///
    /// Errors: no such link or port.
    pub fn address(&self, from: &str, to: &str, port: u16) -> Result<SocketAddr, NetworkError> {
        let (from, to) = self.ends(from, to)?;
        let node = &self.core.nodes[to];
        let ports: Vec<u16> = node.ports.iter().map(|port| port.number).collect();
        let mut links = self.core.links.iter().filter(|link| (link.from, link.to) == (from, to));
        let address = match self.core.nodes[from].machine.as_ref().zip(node.machine.as_ref()) {
            Some((own, its)) => {
                let mut addresses = its.attachments().iter().map(|its| its.address);
                let shared = addresses.find(|address| own.attachment(*address).is_some());
                ports.contains(&port).then(|| (shared.unwrap_or(its.address), port).into())
            }
            None => links.find(|link| link.port.number == port).map(|link| link.site.address),
        };
        address.ok_or_else(|| NetworkError::NoPort { node: node.id.clone(), port, ports })
    }

    /// Replaces the policy for data from `from` to `to`. On return, nothing is forwarded under the old policy any more.
    ///
    /// Errors: no such link.
    pub fn set(&self, from: &str, to: &str, policy: LinkPolicy) -> Result<(), NetworkError> {
        self.change(&[Change { from: from.into(), to: to.into(), port: None, policy }])
    }

    /// Replaces several policies at one moment, so that no connection meets only half of a partition.
    ///
    /// Errors: no such link.
    pub fn change(&self, changes: &[Change]) -> Result<(), NetworkError> {
        let mut changed = Vec::new();
        for Change { from, to, port, policy } in changes {
            let (from, to) = self.ends(from, to)?;
            let lane = port.as_ref().map(|(node, port)| Ok((self.node(node)?, *port))).transpose()?;
            // Count SYNs dropped by the old policy.
            self.core.links_between(from, to).for_each(|link| link.count_ignored());
            changed.push((from, to, lane, *policy, false));
        }
        changed.retain_mut(|(from, to, lane, policy, cuts)| {
            let before = self.core.directed(*from, *to).0.set(*lane, *policy);
            *cuts = before.cut != policy.cut;
            before != *policy
        });
        for &(from, to, _, _, cuts) in &changed {
            self.router.iter().for_each(|router| router.policy_changed(from, to));
            self.relay.iter().flatten().for_each(|relay| relay.policy_changed(from, to));
            self.core.links_between(from, to).filter(|_| cuts).for_each(|link| self.core.reconcile(link));
        }
        for (one, other) in
            histories::sorted(changed.iter().map(|&(from, to, ..)| (from.min(to), from.max(to))))
        {
            self.core.directed(one, other).1.poll_all();
        }
        Ok(())
    }

    /// For how long the proxies would have to keep back an acknowledgement to `node`, which they cannot.
    pub fn hidden_round_trip(&self, node: &str) -> Duration {
        let is_hidden = |link: &&Arc<Link>| {
            self.core.streams != Streams::AsPackets
                && [link.from, link.to].iter().any(|end| self.core.nodes[*end].id == node)
        };
        let round_trip =
            |link: &Arc<Link>| link.out.longest_delay().saturating_add(link.back.longest_delay());
        self.core.links.iter().filter(is_hidden).map(round_trip).max().unwrap_or_default()
    }

    /// What cuts have left behind since the last call.
    pub fn take_aftermath(&self) -> Aftermath {
        std::mem::take(&mut self.core.aftermath.lock())
    }

    /// Reports that `node`, whose links are cut and whose processes have ended, has lost power: it forgets its connections.
    ///
    /// Errors: no such node.
    pub fn lose_power(&self, node: &str) -> Result<(), NetworkError> {
        let node = self.node(node)?;
        self.core.nodes[node].boots.fetch_add(1, Ordering::Relaxed);
        (0..self.core.nodes.len()).for_each(|other| self.core.directed(node, other).1.poll_all());
        let LinkedNode { sockets: [sockets, _], ports, .. } = &self.core.nodes[node];
        sockets.lock().forget(&Vec::from_iter(ports.iter().map(|port| port.number)));
        self.relay.iter().flatten().for_each(|relay| relay.lose_power(node));
        Ok(())
    }

    /// The current policy for data from `from` to `to`.
    ///
    /// Errors: no such link.
    pub fn policy(&self, from: &str, to: &str) -> Result<LinkPolicy, NetworkError> {
        let (from, to) = self.ends(from, to)?;
        Ok(self.core.directed(from, to).0.state().policy)
    }

    /// Counters for data from `from` to `to`.
    ///
    /// Errors: no such link.
    pub fn counters(&self, from: &str, to: &str) -> Result<LinkCounters, NetworkError> {
        let (from, to) = self.ends(from, to)?;
        self.core.links_between(from, to).for_each(|link| link.count_ignored());
        let (directed, pair) = self.core.directed(from, to);
        if directed.has_cut() {
            // Nothing else wakes a connection whose packets are dropped.
            pair.poll_all();
        }
        Ok(directed.counters.snapshot())
    }

    /// The count of bytes delivered from `from` to `to`, for reading it very often.
    ///
    /// Errors: no such link.
    pub fn meter(&self, from: &str, to: &str) -> Result<LinkMeter, NetworkError> {
        let (from, to) = self.ends(from, to)?;
        Ok(LinkMeter(Arc::clone(&self.core.directed(from, to).0)))
    }

    /// Calls `each` with sender, receiver and transfer for all transfers since the last call. Returns the
    /// number of transfers that were not kept.
    pub fn take_transfers(&self, mut each: impl FnMut(&str, &str, Transfer)) -> u64 {
        let id = |node: usize| self.core.nodes[node].id.as_str();
        let mut beyond = 0;
        for directed in self.between_nodes() {
            let (transfers, more) = directed.transfers.take();
            beyond += more;
            transfers.into_iter().for_each(|transfer| each(id(directed.from), id(directed.to), transfer));
        }
        beyond
    }

    /// Calls `each` with sender, receiver and data for everything that nodes have sent each other since the last call.
    /// Copying starts with the first call, which therefore yields nothing. Returns whether the data is complete: under
    /// heavy traffic some is omitted.
    pub fn tap(&self, mut each: impl FnMut(&str, &str, Vec<Piece>)) -> bool {
        let id = |node: usize| self.core.nodes[node].id.as_str();
        let mut is_complete = true;
        for directed in self.between_nodes() {
            let copied = directed.tap.take();
            is_complete &= !copied.is_incomplete;
            if !copied.pieces.is_empty() {
                each(id(directed.from), id(directed.to), copied.pieces);
            }
        }
        is_complete
    }

    /// Stops copying until the next [`Self::tap`].
    pub fn untap(&self) {
        self.core.directed_links.iter().for_each(|(directed, _)| directed.tap.stop());
    }

    /// Number of open connections between two nodes, in either direction, including held ones.
    ///
    /// Errors: no such link.
    pub fn open_connections(&self, one: &str, other: &str) -> Result<usize, NetworkError> {
        let (one, other) = self.ends(one, other)?;
        Ok(self.core.directed(one, other).1.connections())
    }

    /// Reports that `node` is about to be started, or has been: its ports are checked now and often from now
    /// on. If it already listens, its links are open on return.
    ///
    /// Errors: no such node.
    pub fn node_up(&self, node: &str) -> Result<(), NetworkError> {
        let node = self.node(node)?;
        self.core.nodes[node].down.store(false, Ordering::Release);
        self.core.expect_listener();
        self.core.check_ports(node);
        Ok(())
    }

    /// Whether `node` has opened at least one TCP or UDP port. Anything sent before that is lost.
    ///
    /// Errors: no such node.
    pub fn is_open(&self, node: &str) -> Result<bool, NetworkError> {
        let node = self.node(node)?;
        let LinkedNode { sockets: [sockets, _], ports, .. } = &self.core.nodes[node];
        let (mut sockets, mut ports) = (sockets.lock(), ports.iter().map(|port| port.number));
        Ok(ports.any(|port| sockets.listening(port).or_else(|| sockets.receiving(port)).is_some()))
    }

    /// Whether `node` accepts connections at its first port, which is that of clients.
    ///
    /// Errors: no such node.
    pub fn is_serving(&self, node: &str) -> Result<bool, NetworkError> {
        let LinkedNode { sockets: [sockets, _], ports, .. } = &self.core.nodes[self.node(node)?];
        Ok(ports.first().is_some_and(|port| sockets.lock().listening(port.number).is_some()))
    }

    /// All addresses at which `node` accepts connections, and all at which it receives datagrams, declared or
    /// not. `None`: it shares its network with others.
    pub fn listeners(&self, node: &str) -> Option<[Vec<SocketAddr>; 2]> {
        let node = self.node(node).ok()?;
        let mut found = self.core.nodes[node].sockets[0].lock().all()?;
        found[1].retain(|address| address.ip() != RESOLVER);
        // On its own loopback, the node finds links to others.
        for link in self.core.links.iter().filter(|link| link.from == node && link.is_on_own_loopback) {
            for (addresses, is_open) in found.iter_mut().zip(link.listens()) {
                addresses.retain(|address| !is_open || *address != link.site.address);
            }
        }
        Some(found)
    }

    /// The ports at which `node` accepts connections from other machines, in order. Empty if it shares its network.
    pub fn open_ports(&self, node: &str) -> Vec<u16> {
        let [listeners, _] = self.listeners(node).unwrap_or_default();
        let is_container = self.machine(node).is_some_and(|machine| machine.gateway().is_some());
        let reached =
            listeners.iter().filter(|address| !(is_container && address.ip().to_canonical().is_loopback()));
        histories::sorted(reached.map(SocketAddr::port))
    }

    /// Reports that `node` has answered a client, which may now refer others to it: its ports are checked immediately.
    ///
    /// Errors: no such node.
    pub fn node_answered(&self, node: &str) -> Result<(), NetworkError> {
        self.core.check_ports(self.node(node)?);
        Ok(())
    }

    /// Reports that `node` is about to be stopped, or has been: its links refuse connections from now until
    /// [`Self::node_up`], except cut ones, through which a refusal cannot pass either. Without this call,
    /// links close some milliseconds after the node's ports and can reopen by themselves.
    ///
    /// Errors: no such node.
    pub fn node_down(&self, node: &str) -> Result<(), NetworkError> {
        let node = self.node(node)?;
        self.core.nodes[node].down.store(true, Ordering::Release);
        self.router.iter().for_each(|router| router.node_down(node));
        self.core.check_ports(node);
        Ok(())
    }

    /// All problems so far, without duplicates.
    pub fn link_problems(&self) -> Vec<LinkProblem> {
        self.core.link_problems.lock().iter().cloned().collect()
    }

    /// A map from addresses to nodes, for detecting connections that bypass the links.
    pub fn address_map(&self) -> AddressMap {
        AddressMap::new(&self.core)
    }

    /// A detector for connections that bypass the links, for systems where connections cannot be traced.
    pub fn bypass(&self) -> Bypass {
        Bypass::new(&self.core)
    }

    /// Frees the ports of all links at once, whoever still holds this value.
    pub fn close(&self) {
        self.core.close_all();
    }

    /// Closes all links and connections without waiting.
    pub fn shutdown(self) {
        drop(self);
    }

    /// The directed links, without those of clients.
    fn between_nodes(&self) -> impl Iterator<Item = &Arc<DirectedLink>> {
        let is_node = |place: usize| self.router.is_some() || !self.core.nodes[place].ports.is_empty();
        let all = self.core.directed_links.iter().map(|(directed, _)| directed);
        all.filter(move |directed| is_node(directed.from) && is_node(directed.to))
    }

    fn ends(&self, from: &str, to: &str) -> Result<(usize, usize), NetworkError> {
        match (self.node(from), self.node(to)) {
            (Ok(opener), Ok(peer)) if opener != peer => Ok((opener, peer)),
            _ => Err(NetworkError::NoLink { from: from.into(), to: to.into(), nodes: self.ids() }),
        }
    }

    fn node(&self, id: &str) -> Result<usize, NetworkError> {
        let found = self.core.nodes.iter().position(|node| node.id == id);
        found.ok_or_else(|| NetworkError::NoNode(id.into(), self.ids()))
    }

    fn ids(&self) -> String {
        let ids: Vec<_> = self.core.nodes.iter().map(|node| node.id.as_str()).collect();
        ids.join(", ")
    }
}

/// See [`Network::meter`].
pub struct LinkMeter(Arc<DirectedLink>);

impl LinkMeter {
    pub fn bytes(&self) -> u64 {
        self.0.counters.bytes.load(Ordering::Relaxed)
    }

    /// Looks for `sought` in all that enters the link from now on.
    pub fn look_for(&self, sought: &Arc<Sought>) {
        self.0.tap.search.add(sought);
    }
}

impl std::fmt::Debug for LinkMeter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} bytes", self.bytes())
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        self.core.close_all();
        if let Some((stop, watch)) = self.watch.take() {
            drop(stop);
            // The thread waits only for `stop`. A panic in it has been printed already.
            let _ = watch.join();
        }
        if let Some(runtime) = self.runtime.take() {
            // The network may be dropped in an async context, where blocking is not allowed.
            runtime.shutdown_background();
        }
    }
}

/// One directed link per ordered pair of `nodes`, indexed by `from * nodes + to`, with the pair it belongs to.
fn directed_links(nodes: usize) -> Vec<(Arc<DirectedLink>, Arc<NodePair>)> {
    let pairs: Vec<_> = (0..nodes * nodes).map(|_| Arc::new(NodePair::default())).collect();
    let pair = |from: usize, to: usize| Arc::clone(&pairs[from.min(to) * nodes + from.max(to)]);
    (0..nodes * nodes)
        .map(|at| (at / nodes, at % nodes))
        .map(|(from, to)| (Arc::new(DirectedLink::new(from, to)), pair(from, to)))
        .collect()
}
