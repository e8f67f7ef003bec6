//! UDP proxies: the sockets that represent one node's datagram sockets to another node.
//!
//! What A sends to B's UDP proxy arrives at B from A's UDP proxy, the one that represents the socket A sent from. B
//! therefore knows A by a single address, whoever speaks first: whether B replies to a datagram's source
//! address or uses its own table of peers, the reply reaches the same UDP proxy and obeys the policy of (B, A).
//! The UDP proxy of a declared port is at the link's address, the one that peers are given; other sockets get a
//! UDP proxy of their own while they are active ([`self::undeclared`]).

pub(super) mod forwarder;
pub(super) mod undeclared;

use std::collections::HashMap;
use std::io;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket as Plain};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::task::{Context, Poll, Waker};

use parking_lot::{Mutex, RwLock};

use nix::sys::socket::{setsockopt, sockopt::RcvBufForce};
use socket2::{Domain, Protocol, SockRef, Socket, Type};
use tokio::io::ReadBuf;
use tokio::net::UdpSocket;
use tokio::task::AbortHandle;

use super::port::Port;
use super::rebind::once_free;
use crate::machine::{Machine, Site};

/// Receive buffer of a UDP proxy's socket, bytes; the kernel may allow less without privileges.
const RECEIVED: usize = 4 * 1024 * 1024;

/// One node's socket as another node sees it.
pub(super) struct UdpProxy {
    /// The node whose socket this represents.
    pub owner: usize,
    /// The node that sees it.
    pub viewer: usize,
    real: RealSocket,
    /// The address of the UDP proxy.
    site: Site,
    /// The viewer's address as reached from here; `None`: all nodes share one.
    reaches: Option<Ipv4Addr>,
    /// `None` while the represented socket is closed: datagrams are then refused, as by any host without such a socket.
    socket: RwLock<Option<UdpSocket>>,
    /// Waker of the receiving task, used when the UDP proxy opens or closes.
    sleeper: Mutex<Option<Waker>>,
    /// Time of the last activity, in milliseconds since the network's epoch; of undeclared sockets only.
    pub used_ms: AtomicU64,
}

/// The socket that a UDP proxy represents.
pub(super) enum RealSocket {
    /// A declared port.
    Port(Arc<Port>),
    /// A socket the node opened at a port that was not declared.
    Socket(SocketAddr),
}

impl UdpProxy {
    /// `machine`: the viewer's machine, if any.
    pub fn new(owner: usize, viewer: usize, real: RealSocket, site: Site, machine: Option<&Machine>) -> Self {
        let (socket, sleeper, used_ms) = (RwLock::default(), Mutex::default(), AtomicU64::new(0));
        let reaches = machine.map(|machine| match site.address.ip().is_loopback() {
            true => Ipv4Addr::LOCALHOST,
            false => machine.address,
        });
        Self { owner, viewer, real, site, reaches, socket, sleeper, used_ms }
    }

    /// The real address of the represented socket, as reached by the node behind `speaker`.
    pub fn real(&self, speaker: &UdpProxy) -> SocketAddr {
        match (&self.real, speaker.reaches) {
            (RealSocket::Port(port), ip) => (ip.unwrap_or(Ipv4Addr::LOCALHOST), port.number).into(),
            (RealSocket::Socket(address), Some(ip)) => (ip, address.port()).into(),
            (RealSocket::Socket(address), None) => *address,
        }
    }

    /// Whether the owner received on loopback what was sent to it from `from` (nodes with machines only).
    pub fn is_heard_on_loopback(&self, from: SocketAddr) -> bool {
        match &self.real {
            RealSocket::Socket(address) => address.ip().is_loopback(),
            RealSocket::Port(port) => match port.receives() {
                Some(heard) if !heard.wildcard => !heard.only_own,
                _ => from.ip().is_loopback(),
            },
        }
    }

    /// The declared port this represents, if any.
    pub fn port(&self) -> Option<&Arc<Port>> {
        match &self.real {
            RealSocket::Port(port) => Some(port),
            RealSocket::Socket(_) => None,
        }
    }

    pub fn is_open(&self) -> bool {
        self.socket.read().is_some()
    }

    /// Opens the UDP proxy with the socket that `make` returns. Must be called within the network's runtime.
    pub fn open(&self, make: impl FnOnce() -> io::Result<Socket>) -> io::Result<()> {
        // Created under the lock: `send_posthumously` may need the address at the same moment.
        let mut place = self.socket.write();
        *place = Some(UdpSocket::from_std(Plain::from(make()?))?);
        drop(place);
        self.wake();
        Ok(())
    }

    /// Frees the address, except in the case that [`once_free`] handles.
    pub fn close(&self) {
        drop(self.socket.write().take());
        self.wake();
    }

    fn wake(&self) {
        if let Some(waker) = self.sleeper.lock().take() {
            waker.wake();
        }
    }

    /// Receives the next datagram and its sender's address. Pending while the UDP proxy is closed.
    pub fn poll_receive(&self, cx: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<SocketAddr>> {
        let socket = self.socket.read();
        if let Some(socket) = &*socket
            && let Poll::Ready(received) = socket.poll_recv_from(cx, into)
        {
            return Poll::Ready(received);
        }
        // Under the lock that `open` and `close` take, so that neither is missed.
        let mut sleeper = self.sleeper.lock();
        if !sleeper.as_ref().is_some_and(|known| known.will_wake(cx.waker())) {
            *sleeper = Some(cx.waker().clone());
        }
        Poll::Pending
    }

    /// Sends from the represented node's address. `None`: the UDP proxy is closed.
    pub fn send(&self, bytes: &[u8], to: SocketAddr) -> Option<io::Result<usize>> {
        self.socket.read().as_ref().map(|socket| send_by(socket, bytes, to))
    }

    /// Sends even if the UDP proxy is closed: datagrams sent by a node before it died are still in transit.
    pub fn send_posthumously(&self, bytes: &[u8], to: SocketAddr) -> io::Result<usize> {
        if self.port().is_none() {
            return Err(io::ErrorKind::NotConnected.into());
        }
        // The write lock keeps `open` from finding the address in use; `open` may also have come first.
        match &*self.socket.write() {
            Some(socket) => send_by(socket, bytes, to),
            None => once_free(|| bound(&self.site))?.send_to(bytes, &to.into()),
        }
    }

    pub fn touch(&self, now_ms: u64) {
        self.used_ms.store(now_ms, Relaxed);
    }
}

/// Bypasses tokio, which considers a new socket not writable.
fn send_by(socket: &UdpSocket, bytes: &[u8], to: SocketAddr) -> io::Result<usize> {
    SockRef::from(socket).send_to(bytes, &to.into())
}

/// Creates a datagram socket bound to `site`.
pub(super) fn bound(site: &Site) -> io::Result<Socket> {
    let (domain, protocol) = (Domain::for_address(site.address), Some(Protocol::UDP));
    let socket = site.network.run(|| Socket::new(domain, Type::DGRAM, protocol))?;
    socket.set_nonblocking(true)?;
    enlarge(&socket);
    socket.bind(&site.address.into())?;
    Ok(socket)
}

/// Best effort: with a smaller buffer, bursts lose more datagrams.
pub(super) fn enlarge(socket: &Socket) {
    let forced = setsockopt(socket, RcvBufForce, &RECEIVED).is_ok();
    if !forced {
        let _ = socket.set_recv_buffer_size(RECEIVED);
    }
}

/// Owner, viewer, real address of the socket, and whether the viewer sees it on loopback.
type Key = (usize, usize, SocketAddr, bool);

#[derive(Default)]
pub(super) struct UndeclaredProxies {
    open: HashMap<Key, (Arc<UdpProxy>, AbortHandle)>,
    /// Number of proxies so far: those with the same number draw the same faults.
    begun: u64,
}

impl UndeclaredProxies {
    fn end(&mut self, key: &Key) {
        if let Some((udp_proxy, task)) = self.open.remove(key) {
            udp_proxy.close();
            task.abort();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::AtomicBool;

    use super::*;

    #[test]
    fn a_udp_proxy_opens_while_posthumous_datagrams_are_sent() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_io().build().unwrap();
        let _inside = runtime.enter();
        let receiver = Plain::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let to = receiver.local_addr().unwrap();
        // A port that is free and stays free: nothing else uses this address.
        let host = Ipv4Addr::new(127, 203, 0, 113);
        let any = SocketAddr::from((host, 0)).into();
        let address = bound(&any).unwrap().local_addr().unwrap().as_socket().unwrap();
        let port = Arc::new(Port::new(0, address.port()));
        let udp_proxy = UdpProxy::new(0, 1, RealSocket::Port(port), address.into(), None);
        let over = AtomicBool::new(false);
        std::thread::scope(|scope| {
            scope.spawn(|| {
                while !over.load(Relaxed) {
                    udp_proxy.send_posthumously(b"late", to).unwrap();
                }
            });
            let opened = (0..2_000).try_for_each(|_| {
                udp_proxy.open(|| once_free(|| bound(&address.into())))?;
                udp_proxy.close();
                Ok::<_, io::Error>(())
            });
            over.store(true, Relaxed);
            opened.unwrap();
        });
    }
}
