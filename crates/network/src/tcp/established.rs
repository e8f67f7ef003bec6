//! An established connection: two sockets and both directions.

use std::task::{Context, Poll};

use socket2::SockRef;
use std::time::Duration;
use tokio::net::TcpStream;

use super::direction::{ConnectionInfo, Direction, PollResult};

/// `near` is the opener's end, `far` the end of the node that it connected to.
pub(crate) struct Established {
    pub near: TcpStream,
    pub far: TcpStream,
    /// From `near` to `far`.
    pub up: Direction,
    /// From `far` to `near`.
    pub down: Direction,
}

/// How a connection ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ending {
    /// Both directions ended with a FIN, or a reset was forwarded.
    Natural,
    /// Reset by the policy.
    Policy,
}

impl Established {
    pub fn poll(&mut self, cx: &mut Context<'_>, info: &ConnectionInfo) -> Poll<Ending> {
        loop {
            let up = self.up.poll(cx, &mut self.near, &mut self.far, info);
            // Handled before the other direction is polled: a socket reports a reset only once.
            match up {
                PollResult::ResetByPolicy => return Poll::Ready(Ending::Policy),
                PollResult::ResetArrived => {
                    reset_on_close(&self.far);
                    return Poll::Ready(Ending::Natural);
                }
                PollResult::SinkDied(failure) => self.down.source_gone(failure, info),
                PollResult::SourceDied => self.down.sink_gone(),
                PollResult::Waits => {}
            }
            let down = self.down.poll(cx, &mut self.far, &mut self.near, info);
            match down {
                PollResult::ResetByPolicy => return Poll::Ready(Ending::Policy),
                PollResult::ResetArrived => {
                    reset_on_close(&self.near);
                    return Poll::Ready(Ending::Natural);
                }
                PollResult::SinkDied(failure) => self.up.source_gone(failure, info),
                PollResult::SourceDied => self.up.sink_gone(),
                PollResult::Waits => {}
            }
            if self.up.sink_dead() && self.down.sink_dead() || self.up.finished() && self.down.finished() {
                return Poll::Ready(Ending::Natural);
            }
            if up == PollResult::Waits && down == PollResult::Waits {
                return Poll::Pending;
            }
        }
    }
}

/// Makes closing the socket send a reset (RST) instead of a FIN.
pub(crate) fn reset_on_close(socket: &TcpStream) {
    // Fails only if the peer has already reset the connection, and then there is nothing left to do.
    let _ = SockRef::from(socket).set_linger(Some(Duration::ZERO));
}
