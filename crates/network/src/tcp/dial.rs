//! Connects to the node on behalf of a connection that a link has accepted.
//!
//! The opener has already been told that it is connected, so its data must arrive: attempts are repeated until the node
//! refuses. While the node's accept queue is full (listen(2)), its kernel silently drops connection requests.

use std::future::poll_fn;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use nix::sys::socket::{setsockopt, sockopt::IpBindAddressNoPort};
use socket2::{Domain, Protocol, Socket, Type};
use tokio::net::TcpStream;

use super::direction::{Direction, SocketFailure};
use super::queue::Turn;
use super::silence;
use crate::machine::Site;
use crate::state::{Core, Link, Upstream};

/// Retry interval, at first and at most. The kernel would retry after a second and then at ever longer
/// intervals, long after the queue has room again.
const AGAIN: Duration = Duration::from_millis(1);
const AGAIN_AT_MOST: Duration = Duration::from_millis(100);
/// A node whose accept queue has been full for this long is stopped, not just slow to accept.
const STOPPED: Duration = Duration::from_millis(500);

pub(crate) enum Dialled {
    /// With the reset the node has sent since, if any.
    Reached(TcpStream, Option<SocketFailure>),
    /// The node does not listen.
    Refused,
    /// A cut began before the node was reached.
    Cut,
    /// The policy resets the connection.
    Reset,
}

enum ConnectResult {
    Connected(Socket, Option<SocketFailure>),
    Failed(io::Error),
    /// The node's kernel has not answered.
    Unanswered(Socket),
}

pub(crate) async fn dial(
    core: &Arc<Core>,
    link: &Link,
    turn: &mut Turn,
    up: &mut Direction,
    down: &mut Direction,
) -> Dialled {
    if let Some(before) = &mut turn.before {
        let waited = unless_interrupted(up, down, |cx| Pin::new(&mut *before).poll(cx).map(|_| ()));
        if let Some(interrupted) = waited.await {
            return interrupted;
        }
        turn.before = None;
    }
    let mut pause = AGAIN;
    let mut refused = 0;
    let ways = link.upstreams();
    let mut each = ways.iter().cycle();
    let (mut crowd, began) = (None, Instant::now());
    loop {
        let Some(way) = each.next() else { return Dialled::Refused };
        let mut attempt = ConnectResult::begin(way);
        let mut interrupted = None;
        if !attempt.is_settled() {
            let again_at = Instant::now() + pause;
            pause = (pause * 2).min(AGAIN_AT_MOST);
            let mut asked = false;
            let waited = unless_interrupted(up, down, |cx| {
                if Instant::now() >= again_at {
                    return Poll::Ready(());
                }
                if !std::mem::replace(&mut asked, true) {
                    core.clock.wake_at(again_at, cx.waker());
                }
                Poll::Pending
            });
            interrupted = waited.await;
            attempt = attempt.withdraw();
        }
        match (attempt, interrupted) {
            (_, Some(Dialled::Reset)) => return Dialled::Reset,
            (ConnectResult::Connected(socket, failure), _) => match TcpStream::from_std(socket.into()) {
                Ok(socket) => return Dialled::Reached(socket, failure),
                Err(error) => core.report_dial_error(link, &error),
            },
            (_, Some(interrupted)) => return interrupted,
            (ConnectResult::Failed(error), None) if error.kind() == ErrorKind::ConnectionRefused => {
                refused += 1;
                if refused == ways.len() {
                    return Dialled::Refused;
                }
            }
            (ConnectResult::Failed(error), None) => core.report_dial_error(link, &error),
            (ConnectResult::Unanswered(_), None) => {
                refused = 0;
                if crowd.is_none() && began.elapsed() >= STOPPED && core.is_full(link) {
                    crowd = Some(link.turn_away());
                }
            }
        }
    }
}

/// Runs `step` unless a policy change ends it first; returns the outcome of that change.
async fn unless_interrupted(
    up: &mut Direction,
    down: &mut Direction,
    mut step: impl FnMut(&mut Context<'_>) -> Poll<()>,
) -> Option<Dialled> {
    poll_fn(|cx| {
        if up.refresh() | down.refresh() {
            return Poll::Ready(Some(Dialled::Reset));
        }
        if up.is_cut() || down.is_cut() {
            return Poll::Ready(Some(Dialled::Cut));
        }
        step(cx).map(|()| None)
    })
    .await
}

impl ConnectResult {
    fn begin(Upstream { site: Site { network, address }, from }: &Upstream) -> Self {
        let (address, protocol) = (*address, Some(Protocol::TCP));
        let connect = || {
            let socket = network.run(|| Socket::new(Domain::for_address(address), Type::STREAM, protocol))?;
            socket.set_nonblocking(true)?;
            socket.set_tcp_nodelay(true)?;
            if let Some(from) = from {
                // The kernel chooses the port at connect time, so that it can be shared by connections to
                // different peers.
                setsockopt(&socket, IpBindAddressNoPort, &true)?;
                socket.bind(&SocketAddr::from((*from, 0)).into())?;
            }
            match socket.connect(&address.into()) {
                Err(error) if error.raw_os_error() != Some(libc::EINPROGRESS) => Err(error),
                _ => Ok(socket),
            }
        };
        connect().map_or_else(Self::Failed, Self::look)
    }

    /// On loopback the outcome is usually known when connect(2) returns.
    fn look(socket: Socket) -> Self {
        if socket.peer_addr().is_ok() {
            return Self::Connected(socket, None);
        }
        match socket.take_error() {
            Ok(None) => Self::Unanswered(socket),
            // The connection was established and the node has reset it already.
            Ok(Some(error)) if matches!(error.kind(), ErrorKind::ConnectionReset | ErrorKind::BrokenPipe) => {
                Self::Connected(socket, Some(SocketFailure::of(&error)))
            }
            Ok(Some(error)) | Err(error) => Self::Failed(error),
        }
    }

    /// Whether the next attempt can start without waiting.
    fn is_settled(&self) -> bool {
        match self {
            Self::Connected(..) => true,
            Self::Failed(error) => error.kind() == ErrorKind::ConnectionRefused,
            Self::Unanswered(_) => false,
        }
    }

    /// Cancels an unanswered attempt so that the node never sees it.
    fn withdraw(self) -> Self {
        let Self::Unanswered(socket) = self else { return self };
        let is_v6 = socket.local_addr().is_ok_and(|own| own.is_ipv6());
        // An answer could otherwise arrive between the check and the close of the socket: the node would then accept a connection
        // that does not exist.
        match silence::deafen(&socket, is_v6, true).map_or_else(Self::Failed, |()| Self::look(socket)) {
            Self::Connected(socket, failure) => silence::deafen(&socket, is_v6, false)
                .map_or_else(Self::Failed, |()| Self::Connected(socket, failure)),
            other => other,
        }
    }
}
