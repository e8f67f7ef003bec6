//! State shared by all links, and their listeners. A link listens only while its node does, so a node that is
//! down refuses connections at all of its addresses.

use std::collections::BTreeSet;
use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};

use socket2::{SockRef, Socket};
use tokio::net::TcpListener;
use tokio::runtime::Handle;
use tokio::task::AbortHandle;

use super::address::{self, Addressing};
use super::clock::Clock;
use super::error::LinkProblem;
use super::link::counters::add;
use super::link::{DirectedLink, NodePair};
use super::lock;
use super::sockets::{Listening, Sockets};
use super::tcp::Accepted;
use super::tcp::dial::Queue;
use super::tcp::drop_syn;
use super::udp::forwarder;
use super::udp::undeclared::UndeclaredProxies;
use super::udp::{self, UdpProxy};
use crate::machine::{Machine, Site};

/// Polling interval for the nodes' ports while a node is expected to start listening, and otherwise.
const POLL_FAST: Duration = Duration::from_millis(2);
const POLL_SLOW: Duration = Duration::from_millis(10);
/// The same once a node has opened all of its ports and changed nothing for `SETTLED_AFTER`. Until then it may open a
/// port for the other protocol, too.
const POLL_SETTLED: Duration = Duration::from_millis(50);
const SETTLED_AFTER: Duration = Duration::from_secs(2);
/// A node that is not listening after this time is no longer expected to start at any moment.
const EXPECT_FOR: Duration = Duration::from_secs(30);
/// Interval between searches for idle proxies of undeclared sockets.
const SWEPT_EVERY: Duration = Duration::from_secs(1);
/// listen(2) backlog of the proxies.
const BACKLOG: i32 = 1024;

pub(super) struct Core {
    pub nodes: Vec<LinkedNode>,
    pub links: Vec<Arc<Link>>,
    /// Indexed by `from * nodes + to`.
    pub directed_links: Vec<(Arc<DirectedLink>, Arc<NodePair>)>,
    pub undeclared: Mutex<UndeclaredProxies>,
    /// Number of forwarders started, used to number them.
    pub forwarders: AtomicU64,
    pub epoch: Instant,
    pub clock: Arc<Clock>,
    pub addressing: Addressing,
    /// Maximum bytes held by a cut, per direction of a connection.
    pub hold_limit: usize,
    pub seed: u64,
    pub handle: Handle,
    pub link_problems: Mutex<BTreeSet<LinkProblem>>,
    pub poll_fast_until: Mutex<Instant>,
    /// Set on shutdown: no entrance opens any more.
    pub closed: AtomicBool,
}

pub(super) struct LinkedNode {
    pub id: String,
    /// The cluster has reported that the node is not running.
    pub down: AtomicBool,
    /// `None`: the node shares the host with all others and with the harness.
    pub machine: Option<Machine>,
    /// Socket queries: one for the watch thread, which may be slow, and one for connections the node opens.
    pub sockets: [Mutex<Sockets>; 2],
    pub ports: Vec<Arc<Port>>,
}

/// A port at which a node listens, or will.
pub(super) struct Port {
    pub number: u16,
    /// Index among the node's ports: port numbers differ between runs, this does not.
    pub place: usize,
    state: Mutex<PortState>,
    /// Held while the port is checked and its links are updated, so that an older result cannot overwrite a newer one.
    looked_at: Mutex<()>,
    /// The node listens here and all links to it are open. Never true while one of them may be closed.
    is_open: AtomicBool,
    /// The same for UDP.
    datagrams: Mutex<PortState>,
}

#[derive(Default)]
struct PortState {
    now: Option<Listening>,
    /// The last non-empty value of `now`.
    last: Option<Listening>,
}

impl Port {
    pub fn new(place: usize, number: u16) -> Self {
        Self {
            number,
            place,
            state: Mutex::default(),
            looked_at: Mutex::default(),
            is_open: AtomicBool::new(false),
            datagrams: Mutex::default(),
        }
    }

    /// How the port was last seen to receive datagrams.
    pub fn receives(&self) -> Option<Listening> {
        lock(&self.datagrams).last
    }
}

/// The route from a node to a port of another, at the address the first node was given.
pub(super) struct Link {
    pub from: usize,
    pub to: usize,
    pub port: Arc<Port>,
    pub site: Site,
    /// Addresses at which the node can be reached.
    pub upstreams: Vec<Upstream>,
    /// Directed links for what the opener sends, and for what it receives.
    pub out: Arc<DirectedLink>,
    pub back: Arc<DirectedLink>,
    pub pair: Arc<NodePair>,
    pub entrance: Mutex<Entrance>,
    /// The UDP side of the link, and whether its forwarding task runs.
    pub udp_proxy: Arc<UdpProxy>,
    pub carried: Mutex<bool>,
    /// Connections waiting to be accepted by the node.
    pub queue: Queue,
    /// Set while the node's accept queue is full; the link then refuses connections too.
    pub full: Mutex<FullQueue>,
}

/// Whether a link has stopped accepting connections, and the task to wake when it resumes.
#[derive(Default)]
pub(super) struct FullQueue {
    is: bool,
    accepts: Option<Waker>,
}

/// Keeps a link from accepting connections until dropped, as its node does: clients retry and time out as
/// they would without a proxy.
pub(super) struct TurnedAway<'a>(&'a Link);

impl Drop for TurnedAway<'_> {
    fn drop(&mut self) {
        self.0.listen(BACKLOG);
        let mut full = lock(&self.0.full);
        full.is = false;
        full.accepts.take().into_iter().for_each(Waker::wake);
    }
}

/// An address of a node, and the source address to use for it.
#[derive(Clone, Debug)]
pub(super) struct Upstream {
    pub site: Site,
    /// The opener's address as the node sees it; `None`: chosen by the OS.
    pub from: Option<Ipv4Addr>,
}

impl Upstream {
    /// All routes to `port` of a node. `from`: the opener's own address.
    pub fn all(machine: Option<&Machine>, from: Option<Ipv4Addr>, port: u16) -> Vec<Self> {
        let network = machine.map(|machine| machine.inside.clone()).unwrap_or_default();
        let local = [Ipv4Addr::LOCALHOST.into(), Ipv6Addr::LOCALHOST.into()].map(|ip| Self {
            site: Site { network: network.clone(), address: SocketAddr::new(ip, port) },
            from: None,
        });
        let around = machine.map(|machine| Self {
            site: Site { network: machine.around.clone(), address: (machine.address, port).into() },
            from,
        });
        around.into_iter().chain(local).collect()
    }

    /// Whether the node listens at this address, judging by how it last did.
    fn is_listening(&self, last: Option<Listening>) -> bool {
        last.is_none_or(|last| match (self.from, self.site.address.is_ipv6()) {
            (Some(_), _) => last.wildcard || last.only_own,
            (None, v6) => last.only_v6 == v6 && !last.only_own,
        })
    }
}

/// The result of the last check of a node's ports.
#[derive(Clone)]
struct PortsSeen {
    /// For each port, whether it was open for TCP and for UDP.
    open: Vec<[bool; 2]>,
    since: Instant,
}

pub(super) enum Entrance {
    Open {
        listener: Arc<Mutex<Option<TcpListener>>>,
        task: AbortHandle,
        /// Set during a cut, which drops SYNs: the earlier drop count.
        ignored: Option<u32>,
    },
    /// With the socket that reserves the port, if it is one of ours.
    Closed(Option<Socket>),
}

impl Core {
    /// Checks whether node `to` listens at `port`, and opens or closes its links accordingly.
    pub fn check_port(self: &Arc<Self>, to: usize, port: &Arc<Port>) {
        let _in_turn = lock(&port.looked_at);
        let listens = {
            let mut sockets = lock(&self.nodes[to].sockets[0]);
            let mut state = lock(&port.state);
            let down = self.nodes[to].down.load(Ordering::Acquire);
            state.now = if down { None } else { sockets.listening(port.number, state.now) };
            state.last = state.now.or(state.last);
            let listens = state.now.is_some();
            drop(state);
            let mut state = lock(&port.datagrams);
            state.now = if down { None } else { sockets.receiving(port.number) };
            state.last = state.now.or(state.last);
            if state.now.is_some_and(|now| now.only_v6) {
                self.trouble(LinkProblem::OnlyV6 { node: self.id(to), port: port.number });
            }
            listens
        };
        port.is_open.fetch_and(listens, Ordering::AcqRel);
        for link in self.links.iter().filter(|link| Arc::ptr_eq(&link.port, port)) {
            self.reconcile(link);
        }
        port.is_open.store(listens, Ordering::Release);
    }

    /// Called when `node` opens a connection. A starting node listens first and then announces itself, and
    /// any peer that learns of it must be able to connect at once. Messages on existing connections do not
    /// trigger a check: one may take milliseconds on a busy machine.
    pub fn on_connect(self: &Arc<Self>, node: usize) {
        let LinkedNode { down, ports, sockets: [_, sockets], .. } = &self.nodes[node];
        let mut closed = ports.iter().filter(|port| !port.is_open.load(Ordering::Acquire)).peekable();
        let expected = closed.peek().is_some() && !down.load(Ordering::Acquire);
        // On other systems a check is itself a connection to the node.
        if !expected || cfg!(not(target_os = "linux")) || Instant::now() >= *lock(&self.poll_fast_until) {
            return;
        }
        for port in closed {
            if lock(sockets).listening(port.number, None).is_some() {
                self.check_port(node, port);
            }
        }
    }

    pub fn check_ports(self: &Arc<Self>, node: usize) {
        for port in &self.nodes[node].ports {
            self.check_port(node, port);
        }
    }

    /// Polls the nodes' ports until the other end of `stop` is dropped. Runs on its own thread: a periodic
    /// task would move connections between workers each time.
    pub fn watch(self: &Arc<Self>, stop: &Receiver<()>) {
        let mut swept = Instant::now();
        let mut last_changes = vec![PortsSeen { open: Vec::new(), since: swept }; self.nodes.len()];
        loop {
            if swept.elapsed() > SWEPT_EVERY {
                self.sweep_flows();
                swept = Instant::now();
            }
            let pauses = last_changes.iter_mut().enumerate().map(|(node, last)| self.poll(node, last));
            if stop.recv_timeout(pauses.min().unwrap_or(POLL_SETTLED)) != Err(RecvTimeoutError::Timeout) {
                return;
            }
        }
    }

    /// Checks the ports of a node, and returns the time until the next check.
    fn poll(self: &Arc<Self>, node: usize, last: &mut PortsSeen) -> Duration {
        let LinkedNode { down, ports, .. } = &self.nodes[node];
        if down.load(Ordering::Acquire) {
            last.open.clear();
            return POLL_SLOW;
        }
        self.check_ports(node);
        let open = ports.iter().map(|port| [&port.state, &port.datagrams].map(|it| lock(it).now.is_some()));
        let open: Vec<[bool; 2]> = open.collect();
        if open != last.open {
            *last = PortsSeen { open, since: Instant::now() };
        }
        if last.since.elapsed() > SETTLED_AFTER && !last.open.contains(&[false; 2]) {
            return POLL_SETTLED;
        }
        let is_awaited =
            last.open.iter().any(|[tcp, _]| !tcp) && Instant::now() < *lock(&self.poll_fast_until);
        if is_awaited { POLL_FAST } else { POLL_SLOW }
    }

    pub fn expect_listener(&self) {
        *lock(&self.poll_fast_until) = Instant::now() + EXPECT_FOR;
    }

    /// The directed link from one node to another, and the pair they belong to.
    pub fn directed(&self, from: usize, to: usize) -> &(Arc<DirectedLink>, Arc<NodePair>) {
        &self.directed_links[from * self.nodes.len() + to]
    }

    /// The links between two nodes, in both directions.
    pub fn links_between(&self, one: usize, other: usize) -> impl Iterator<Item = &Arc<Link>> {
        let ends = [(one, other), (other, one)];
        self.links.iter().filter(move |link| ends.contains(&(link.from, link.to)))
    }

    pub fn now_ms(&self) -> u64 {
        self.epoch.elapsed().as_millis() as u64
    }

    /// Opens or closes the link's listener and UDP proxy according to its node's state and its policies.
    pub fn reconcile(self: &Arc<Self>, link: &Arc<Link>) {
        self.reconcile_udp(link);
        let mut entrance = lock(&link.entrance);
        // Read under the lock: another thread must not act on an outdated value.
        let cut = link.is_cut();
        let wanted = {
            let state = lock(&link.port.state);
            // A cut also blocks refusals, so the link keeps accepting. But a node that binds the port on
            // every address must find it free when it restarts.
            let blocks_node = self.links_use_real_ports() && state.last.is_none_or(|last| last.wildcard);
            let wanted = state.now.is_some() || cut && state.last.is_some() && !blocks_node;
            wanted && !self.closed.load(Ordering::Acquire)
        };
        match &mut *entrance {
            Entrance::Closed(reserved) if wanted => match self.open(link, reserved.take(), cut) {
                Ok(open) => *entrance = open,
                // On the node's own loopback a conflict with the node itself is allowed.
                Err(_) if link.is_on_own_loopback() => {}
                Err(error) => {
                    *reserved = self.reserve(link);
                    let wildcard = lock(&link.port.state).now.is_some_and(|now| now.wildcard);
                    self.trouble(self.cannot_listen(link, &error, wildcard));
                }
            },
            Entrance::Open { listener, task, .. } if !wanted => {
                task.abort();
                drop(lock(listener).take());
                *entrance = Entrance::Closed(self.reserve(link));
            }
            Entrance::Open { listener, ignored, .. } if ignored.is_some() != cut => {
                let Some(listener) = &*lock(listener) else { return };
                let listener = SockRef::from(listener);
                *ignored = cut.then(|| drop_syn::ignored(&listener));
                let done = if cut { drop_syn::begin(&listener) } else { drop_syn::end(&listener) };
                if let Err(error) = done {
                    self.trouble(self.cannot_listen(link, &error, false));
                }
            }
            _ => {}
        }
    }

    /// Like [`Self::reconcile`], for UDP. With `Addressing::Ports` the UDP proxy is always open: nothing conflicts
    /// with it, and systems other than Linux do not show who receives datagrams.
    fn reconcile_udp(self: &Arc<Self>, link: &Arc<Link>) {
        if self.addressing == Addressing::Ports {
            return;
        }
        // One thread at a time, so that none reopens what another has just closed.
        let mut carried = lock(&link.carried);
        let cut = link.is_cut();
        let wanted = {
            let state = lock(&link.port.datagrams);
            let blocks_node = self.links_use_real_ports() && state.last.is_none_or(|last| last.wildcard);
            (state.now.is_some() || cut && !blocks_node) && !self.closed.load(Ordering::Acquire)
        };
        match (link.udp_proxy.is_open(), wanted) {
            (false, true) => {
                let opened =
                    self.open_udp(link, &mut carried, || address::once_free(|| udp::bound(&link.site)));
                if let Err(error) = opened
                    && !link.is_on_own_loopback()
                {
                    let wildcard = lock(&link.port.datagrams).now.is_some_and(|now| now.wildcard);
                    self.trouble(self.cannot_listen(link, &error, wildcard));
                }
            }
            (true, false) => link.udp_proxy.close(),
            _ => {}
        }
    }

    /// Makes the link receive datagrams at the socket that `make` returns.
    pub fn open_udp(
        self: &Arc<Self>,
        link: &Link,
        carried: &mut bool,
        make: impl FnOnce() -> io::Result<Socket>,
    ) -> io::Result<()> {
        let _runtime = self.handle.enter();
        link.udp_proxy.open(make)?;
        if !*carried {
            *carried = true;
            let loopback = if link.is_on_own_loopback() { " on loopback" } else { "" };
            forwarder::serve(self, &link.udp_proxy, &format!("port {}{loopback}", link.port.place));
        }
        Ok(())
    }

    fn open(self: &Arc<Self>, link: &Arc<Link>, reserved: Option<Socket>, cut: bool) -> io::Result<Entrance> {
        let socket = match reserved {
            Some(socket) => socket,
            None => address::once_free(|| address::bound(&link.site))?,
        };
        let ignored = cut.then(|| drop_syn::ignored(&SockRef::from(&socket)));
        if cut {
            drop_syn::begin(&SockRef::from(&socket))?;
        }
        socket.listen(BACKLOG)?;
        let _runtime = self.handle.enter();
        let listener = Arc::new(Mutex::new(Some(TcpListener::from_std(socket.into())?)));
        let task = self.handle.spawn(accept(Arc::clone(self), Arc::clone(link), Arc::clone(&listener)));
        Ok(Entrance::Open { listener, task: task.abort_handle(), ignored })
    }

    fn reserve(&self, link: &Link) -> Option<Socket> {
        (self.addressing == Addressing::Ports).then(|| address::bound(&link.site).ok()).flatten()
    }

    fn cannot_listen(&self, link: &Link, error: &io::Error, wildcard: bool) -> LinkProblem {
        if error.kind() == ErrorKind::AddrInUse && wildcard {
            return LinkProblem::WildcardConflict { node: self.id(link.to), port: link.port.number };
        }
        LinkProblem::CannotListen {
            from: self.id(link.from),
            to: self.id(link.to),
            address: link.site.address,
            error: error.to_string(),
        }
    }

    /// Called when the node of `link` refuses a connection.
    pub fn on_refused(self: &Arc<Self>, link: &Link) {
        if cfg!(not(target_os = "linux")) {
            // The only sign on these systems that it has stopped listening.
            lock(&link.port.state).now = None;
        }
        self.check_port(link.to, &link.port);
    }

    /// Called when connecting to the node of `link` failed; the attempt will be repeated.
    pub fn report_dial_error(&self, link: &Link, error: &io::Error) {
        // Ephemeral ports are exhausted for now; some are freed every moment.
        if error.kind() != ErrorKind::AddrNotAvailable {
            let (from, to) = (self.id(link.from), self.id(link.to));
            self.trouble(LinkProblem::CannotDial { from, to, error: error.to_string() });
        }
    }

    /// Whether links use ports that a node needs if it binds on every address.
    fn links_use_real_ports(&self) -> bool {
        self.addressing == Addressing::Loopback && self.nodes.iter().all(|node| node.machine.is_none())
    }

    /// Whether the accept queue of the node of `link` is full.
    pub fn is_full(&self, link: &Link) -> bool {
        // Without machines, clients that are turned away retry at ever longer intervals.
        let LinkedNode { machine, sockets: [_, sockets], .. } = &self.nodes[link.to];
        machine.is_some() && lock(sockets).is_full(link.port.number)
    }

    pub fn close_all(&self) {
        self.closed.store(true, Ordering::Release);
        for link in &self.links {
            let mut entrance = lock(&link.entrance);
            if let Entrance::Open { listener, task, .. } = &*entrance {
                task.abort();
                drop(lock(listener).take());
            }
            *entrance = Entrance::Closed(None);
            let _no_other = lock(&link.carried);
            link.udp_proxy.close();
        }
        self.end_flows();
    }

    pub fn trouble(&self, trouble: LinkProblem) {
        lock(&self.link_problems).insert(trouble);
    }

    fn id(&self, node: usize) -> String {
        self.nodes[node].id.clone()
    }
}

impl Link {
    /// A cut in either direction blocks new connections and refusals.
    pub fn is_cut(&self) -> bool {
        self.out.state().policy.cut || self.back.state().policy.cut
    }

    /// Whether the link has stopped accepting; if so, the task is woken when it resumes.
    fn is_full(&self, cx: &Context<'_>) -> bool {
        let mut full = lock(&self.full);
        if full.is {
            full.accepts = Some(cx.waker().clone());
        }
        full.is
    }

    /// May only be called by the connection whose turn it is.
    pub fn turn_away(&self) -> TurnedAway<'_> {
        lock(&self.full).is = true;
        self.listen(0);
        TurnedAway(self)
    }

    /// Sets the listen(2) backlog.
    fn listen(&self, backlog: i32) {
        if let Entrance::Open { listener, .. } = &*lock(&self.entrance)
            && let Some(listener) = &*lock(listener)
        {
            // The socket listens already; only the backlog changes.
            let _ = SockRef::from(listener).listen(backlog);
        }
    }

    /// Whether it accepts connections, and whether it receives datagrams.
    pub fn listens(&self) -> [bool; 2] {
        [matches!(*lock(&self.entrance), Entrance::Open { .. }), self.udp_proxy.is_open()]
    }

    /// Whether the opener reaches this link on its own loopback (nodes with machines only).
    pub fn is_on_own_loopback(&self) -> bool {
        self.site.address.ip() == Ipv4Addr::LOCALHOST && self.upstreams.iter().any(|way| way.from.is_some())
    }

    /// Addresses of the node, the most likely first.
    pub fn upstreams(&self) -> Vec<&Upstream> {
        let last = lock(&self.port.state).last;
        let mut ways: Vec<_> = self.upstreams.iter().collect();
        ways.sort_by_key(|way| !way.is_listening(last));
        ways
    }

    /// Updates the counters of requests to connect that a cut has stopped.
    pub fn count_ignored(&self) {
        let Entrance::Open { listener, ignored: Some(before), .. } = &mut *lock(&self.entrance) else {
            return;
        };
        let Some(listener) = &*lock(listener) else { return };
        let now = drop_syn::ignored(&SockRef::from(listener));
        let new = now.wrapping_sub(std::mem::replace(before, now));
        for directed in [&self.out, &self.back].into_iter().filter(|directed| directed.state().policy.cut) {
            add(&directed.counters.lost_connects, new as usize);
        }
    }
}

/// Accepts connections until the entrance closes.
async fn accept(core: Arc<Core>, link: Arc<Link>, listener: Arc<Mutex<Option<TcpListener>>>) {
    loop {
        let accepted = poll_fn(|cx| match &*lock(&listener) {
            Some(_) if link.is_full(cx) => Poll::Pending,
            // Under the lock, to keep them in order.
            Some(listener) => {
                let accepted = listener.poll_accept(cx);
                let take = |(near, _): (tokio::net::TcpStream, _)| {
                    drop_syn::accepted(&SockRef::from(&near));
                    Accepted::new(&link, near)
                };
                accepted.map(|accepted| Some(accepted.map(take)))
            }
            None => Poll::Ready(None),
        });
        match accepted.await {
            None => return,
            Some(Ok(accepted)) => {
                tokio::spawn(accepted.serve(Arc::clone(&core), Arc::clone(&link)));
            }
            // The opener gave up before it was accepted.
            Some(Err(error)) if error.kind() == ErrorKind::ConnectionAborted => {}
            Some(Err(error)) => {
                let (from, to) = (core.id(link.from), core.id(link.to));
                core.trouble(LinkProblem::CannotAccept { from, to, error: error.to_string() });
                // Most likely out of file descriptors: wait for some to be freed.
                core.clock.sleep(Duration::from_millis(10)).await;
            }
        }
    }
}
