//! Opens and closes the listeners of the links. A link accepts only while its node does, so a node that is
//! down refuses connections at all of its addresses.

use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, RecvTimeoutError, TryRecvError};
use std::task::Poll;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use socket2::Socket;
use tokio::net::TcpListener;

use super::address::{self, Addressing};
use super::error::LinkProblem;
use super::port::Port;
use super::state::{BACKLOG, Core, Entrance, Link, LinkedNode};
use super::tcp::doorman::Doorman;
use super::tcp::{Accepted, silence};
use super::udp::forwarder;
use super::{rebind, udp};

/// Polling interval for the nodes' ports while a node is expected to start listening, and otherwise.
const POLL_FAST: Duration = Duration::from_millis(2);
const POLL_SLOW: Duration = Duration::from_millis(10);
/// The same once a node has opened all of its ports and changed nothing for `SETTLED_AFTER`. Until then it may open a
/// port for the other protocol, too.
const POLL_SETTLED: Duration = Duration::from_millis(50);
const SETTLED_AFTER: Duration = Duration::from_secs(2);
/// A settled node whose ports are all for TCP alone is checked this rarely, as a refused connection tells when one has closed.
const CHECK_TCP: Duration = Duration::from_millis(250);
/// A node that is not listening after this time is no longer expected to start at any moment.
const EXPECT_FOR: Duration = Duration::from_secs(30);
/// Interval between searches for idle proxies of undeclared sockets.
const SWEPT_EVERY: Duration = Duration::from_secs(1);

/// A system call that only the simulator has, where each poll is costly. It returns when a node has opened a port, or after the
/// nanoseconds in its argument.
pub const AWAIT_PORTS: libc::c_long = 0x3fff_0001;

/// The result of the last check of a node's ports.
#[derive(Clone)]
struct PortsSeen {
    /// For each port, whether it was open for TCP and for UDP.
    open: Vec<[bool; 2]>,
    since: Instant,
    checked: Instant,
}

impl Core {
    /// Checks whether node `to` listens at `port`, and opens or closes its links accordingly.
    pub fn check_port(self: &Arc<Self>, to: usize, port: &Arc<Port>) {
        let _in_turn = port.looked_at.lock();
        let listens = {
            let mut sockets = self.nodes[to].sockets[0].lock();
            let mut state = port.state.lock();
            let down = self.nodes[to].down.load(Ordering::Acquire);
            state.now = if down { None } else { sockets.listening(port.number) };
            state.last = state.now.or(state.last);
            let listens = state.now.is_some();
            drop(state);
            let mut state = port.datagrams.lock();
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
        if !expected || Instant::now() >= *self.poll_fast_until.lock() {
            return;
        }
        for port in closed {
            if sockets.lock().listening(port.number).is_some() {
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
        let mut last_changes =
            vec![PortsSeen { open: Vec::new(), since: swept, checked: swept }; self.nodes.len()];
        // Each node is polled at its own pace, so that one that starts does not make a large cluster expensive to watch.
        let mut due = vec![swept; self.nodes.len()];
        loop {
            if swept.elapsed() > SWEPT_EVERY {
                self.sweep_flows();
                swept = Instant::now();
            }
            // SAFETY: the argument is a number.
            if !self.has_timers() && unsafe { libc::syscall(AWAIT_PORTS, SWEPT_EVERY.as_nanos() as u64) } == 0
            {
                if stop.try_recv() != Err(TryRecvError::Empty) {
                    return;
                }
                (0..self.nodes.len()).for_each(|node| self.check_ports(node));
                continue;
            }
            let now = Instant::now();
            for (node, due) in due.iter_mut().enumerate().filter(|(_, due)| **due <= now) {
                *due = now + self.poll(node, &mut last_changes[node]);
            }
            let pause = due.iter().min().map_or(POLL_SETTLED, |due| due.duration_since(now));
            if stop.recv_timeout(pause.max(POLL_FAST)) != Err(RecvTimeoutError::Timeout) {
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
        let open =
            || ports.iter().map(|port| [&port.state, &port.datagrams].map(|it| it.lock().now.is_some()));
        let is_steady = last.since.elapsed() > SETTLED_AFTER && open().all(|open| open == [true, false]);
        if !is_steady || last.checked.elapsed() >= CHECK_TCP {
            self.check_ports(node);
            last.checked = Instant::now();
        }
        let open: Vec<[bool; 2]> = open().collect();
        if open != last.open {
            (last.open, last.since) = (open, Instant::now());
        }
        if last.since.elapsed() > SETTLED_AFTER && !last.open.contains(&[false; 2]) {
            return POLL_SETTLED;
        }
        // Without links, nobody waits for the port.
        let is_awaited = !self.links.is_empty()
            && last.open.iter().any(|[tcp, _]| !tcp)
            && Instant::now() < *self.poll_fast_until.lock();
        if is_awaited { POLL_FAST } else { POLL_SLOW }
    }

    pub fn expect_listener(&self) {
        *self.poll_fast_until.lock() = Instant::now() + EXPECT_FOR;
    }

    /// Opens or closes the link's listener and UDP proxy according to its node's state and its policies.
    pub fn reconcile(self: &Arc<Self>, link: &Arc<Link>) {
        self.reconcile_udp(link);
        let mut entrance = link.entrance.lock();
        // Read under the lock: another thread must not act on an outdated value.
        let (is_cut, is_closed, node) =
            (link.is_cut(), self.closed.load(Ordering::Acquire), &self.nodes[link.to]);
        let (is_listening, last) = {
            let state = link.port.state.lock();
            (state.now.is_some(), state.last)
        };
        let is_expected = !is_listening && !is_closed && !node.down.load(Ordering::Acquire);
        // The simulator lets listen(2) take until the links are open.
        let is_early = is_expected && node.machine.is_some() && self.has_timers();
        let mut doorman = link.doorman.lock();
        // It is dropped when the link is ready for what it passes on.
        let _dismissed = doorman.take_if(|_| !is_early);
        if is_early && doorman.is_none() {
            let (_runtime, core, own) = (self.handle.enter(), Arc::clone(self), Arc::clone(link));
            *doorman = Doorman::start(&link.site, move || core.accepts(&own)).ok();
        }
        // A cut also blocks refusals, so the link keeps its port. But a node that binds the port on
        // every address must find it free when it restarts.
        let blocks_node = self.links_use_real_ports() && last.is_none_or(|last| last.wildcard);
        let wanted =
            (is_listening || doorman.is_some() || is_cut && last.is_some() && !blocks_node) && !is_closed;
        let cut = is_cut || doorman.is_some();
        match &mut *entrance {
            Entrance::Closed(reserved) if wanted => match self.open(link, reserved.take(), cut) {
                Ok(open) => *entrance = open,
                // On the node's own loopback a conflict with the node itself is allowed.
                Err(_) if link.is_on_own_loopback => {}
                Err(error) => {
                    *reserved = self.reserve(link);
                    let wildcard = link.port.state.lock().now.is_some_and(|now| now.wildcard);
                    self.trouble(self.cannot_listen(link, &error, wildcard));
                }
            },
            Entrance::Open { listener, task, .. } if !wanted => {
                task.abort();
                drop(listener.lock().take());
                *entrance = Entrance::Closed(self.reserve(link));
            }
            Entrance::Open { listener, ignored, .. } if ignored.is_some() != cut => {
                let Some(listener) = &*listener.lock() else { return };
                *ignored = cut.then(|| silence::dropped(listener));
                if let Err(error) = silence::deafen(listener, false, cut) {
                    self.trouble(self.cannot_listen(link, &error, false));
                }
            }
            _ => {}
        }
    }

    /// Whether the node of `link` accepts a connection now. `None`: the link is cut, or the node itself has its address.
    fn accepts(self: &Arc<Self>, link: &Link) -> Option<bool> {
        self.check_port(link.to, &link.port);
        let is_listening = link.port.state.lock().now.is_some();
        (!link.is_cut() && link.listens()[0]).then_some(is_listening)
    }

    /// Like [`Self::reconcile`], for UDP. With `Addressing::Ports` the UDP proxy is always open: nothing conflicts
    /// with it, and systems other than Linux do not show who receives datagrams.
    fn reconcile_udp(self: &Arc<Self>, link: &Arc<Link>) {
        if self.addressing == Addressing::Ports || !link.has_udp {
            return;
        }
        // One thread at a time, so that none reopens what another has just closed.
        let mut carried = link.carried.lock();
        let cut = link.is_cut();
        let wanted = {
            let state = link.port.datagrams.lock();
            let blocks_node = self.links_use_real_ports() && state.last.is_none_or(|last| last.wildcard);
            (state.now.is_some() || cut && !blocks_node) && !self.closed.load(Ordering::Acquire)
        };
        match (link.udp_proxy.is_open(), wanted) {
            (false, true) => {
                let opened =
                    self.open_udp(link, &mut carried, || rebind::once_free(|| udp::bound(&link.site)));
                if let Err(error) = opened
                    && !link.is_on_own_loopback
                {
                    let wildcard = link.port.datagrams.lock().now.is_some_and(|now| now.wildcard);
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
            let loopback = if link.is_on_own_loopback { " on loopback" } else { "" };
            forwarder::serve(self, &link.udp_proxy, &format!("port {}{loopback}", link.port.place));
        }
        Ok(())
    }

    fn open(self: &Arc<Self>, link: &Arc<Link>, reserved: Option<Socket>, cut: bool) -> io::Result<Entrance> {
        let socket = match reserved {
            Some(socket) => socket,
            None => rebind::once_free(|| address::bound(&link.site))?,
        };
        let ignored = cut.then(|| silence::dropped(&socket));
        if cut {
            silence::deafen(&socket, false, true)?;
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

    pub fn close_all(&self) {
        self.closed.store(true, Ordering::Release);
        for link in &self.links {
            let mut entrance = link.entrance.lock();
            if let Entrance::Open { listener, task, .. } = &*entrance {
                task.abort();
                drop(listener.lock().take());
            }
            *entrance = Entrance::Closed(None);
            *link.doorman.lock() = None;
            let _no_other = link.carried.lock();
            link.udp_proxy.close();
        }
        self.end_flows();
    }
}

/// Accepts connections until the entrance closes.
async fn accept(core: Arc<Core>, link: Arc<Link>, listener: Arc<Mutex<Option<TcpListener>>>) {
    loop {
        let accepted = poll_fn(|cx| match &*listener.lock() {
            Some(_) if link.is_full(cx) => Poll::Pending,
            // Under the lock, to keep them in order.
            Some(listener) => {
                let accepted = listener.poll_accept(cx);
                let take = |(near, _): (tokio::net::TcpStream, _)| {
                    // It is deaf if a cut began in the middle of its handshake.
                    let _ = silence::deafen(&near, false, false);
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
