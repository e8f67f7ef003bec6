//! Lifecycle of a connection over a link: held while the link is cut, then dialled, forwarded, and closed the
//! way its ends closed it.

pub(super) mod dial;
mod direction;
pub(super) mod doorman;
mod established;
pub(super) mod patience;
pub(super) mod queue;
mod side;
pub(super) mod silence;

use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::task::Poll;

use tokio::net::TcpStream;

use self::dial::{Dialled, dial};
use self::direction::{ConnectionInfo, Direction};
use self::established::{Ending, Established};
use self::queue::Turn;
use self::side::Side;
use self::silence::{Silence, reset_on_close};
use super::link::counters::add;
use super::link::{Supervised, TaskKind};
use super::state::{Core, Link};

/// A connection that a link has just accepted.
pub(super) struct Accepted {
    near: TcpStream,
    turn: Turn,
}

impl Accepted {
    /// Must be called in the order in which connections arrive.
    pub fn new(link: &Link, near: TcpStream) -> Self {
        Self { near, turn: link.queue.join() }
    }

    /// The task that serves the connection.
    pub fn serve(self, core: Arc<Core>, link: Arc<Link>) -> impl Future<Output = ()> {
        let number = link.out.counters.connections.fetch_add(1, Relaxed);
        let unique = number * 2 + u64::from(link.from < link.to);
        let pair = Arc::clone(&link.pair);
        let info = ConnectionInfo { core, opener: link.from, number };
        Supervised::new(pair, TaskKind::Connection, unique, run(link, self, info))
    }
}

async fn run(link: Arc<Link>, accepted: Accepted, info: ConnectionInfo) {
    let core = &info.core;
    let Accepted { mut near, mut turn } = accepted;
    let (mut up, mut down) =
        (Direction::new(&link.out, link.lane()), Direction::new(&link.back, link.lane()));
    let (far, failure) = loop {
        match admission(&mut up, &mut down, &mut near, &info).await {
            Some(Ending::Policy) => return reset_by_policy(&link, &[&near]),
            Some(_) => return,
            None => {}
        }
        core.on_connect(link.from);
        match dial(core, &link, &mut turn, &mut up, &mut down).await {
            Dialled::Reached(far, failure) => break (far, failure),
            Dialled::Cut => {}
            Dialled::Reset => return reset_by_policy(&link, &[&near]),
            Dialled::Refused => {
                reset_on_close(&near);
                drop(near);
                return core.check_port(link.to, &link.port);
            }
        }
    };
    (up.unconnected, down.unconnected) = (false, false);
    if let Some(failure) = failure {
        down.source_gone(failure, &info);
    }
    let mut established = Established { near, far, up, down, cut: None };
    // Data sent before the next connection was opened must arrive before it. An error is seen again on the next write.
    let _ = established.far.writable().await;
    let mut turn = Some(turn);
    let ending = poll_fn(|cx| {
        let polled = established.poll(cx, &info);
        turn.take();
        polled
    });
    if ending.await == Ending::Policy {
        reset_by_policy(&link, &[&established.near, &established.far]);
    }
}

/// Waits until neither direction is cut: a TCP handshake needs both. `Some`: the connection has ended meanwhile.
async fn admission(
    up: &mut Direction,
    down: &mut Direction,
    near: &mut TcpStream,
    info: &ConnectionInfo,
) -> Option<Ending> {
    let (core, mut side) = (&*info.core, None);
    let is_reset = poll_fn(|cx| {
        let is_reset = up.refresh() | down.refresh();
        if is_reset || !up.is_cut() && !down.is_cut() {
            return Poll::Ready(is_reset);
        }
        side.get_or_insert_with(|| Side::new(near, up, core)).follow(near, up, true, info);
        up.poll_hold(cx, near, info);
        Poll::Pending
    })
    .await;
    if let Some(mut side) = side {
        if !is_reset && side.is_gone(near, up, core) {
            side.vanish(near, up, core);
            return Some(Ending::Unnoticed);
        }
        side.set(near, Silence::None);
        core.note_aftermath(side.back_off(near, up, core), false);
    }
    up.release();
    down.release();
    is_reset.then_some(Ending::Policy)
}

fn reset_by_policy(link: &Link, ends: &[&TcpStream]) {
    for end in ends {
        reset_on_close(end);
    }
    for directed in [&link.out, &link.back] {
        if directed.state_at(link.lane()).policy.reset {
            add(&directed.counters.reset_connections, 1);
        }
    }
}
