//! For systems that do not show other processes' sockets: finds out whether a port is listened on by connecting to it.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, TcpStream};
use std::time::Duration;

use super::Listening;

#[derive(Default)]
pub(in super::super) struct Sockets;

impl Sockets {
    /// Machines are not supported on these systems.
    pub fn inside(_machine: &crate::machine::Machine) -> Self {
        Self
    }

    /// `known`: the last result. That a port has closed is learned from a refused connection, not here.
    pub fn listening(&mut self, port: u16, known: Option<Listening>) -> Option<Listening> {
        known.or_else(|| {
            let answers =
                |address: SocketAddr| TcpStream::connect_timeout(&address, Duration::from_millis(50)).is_ok();
            if answers((Ipv4Addr::LOCALHOST, port).into()) {
                return Some(Listening { only_v6: false, wildcard: false, only_own: false });
            }
            answers((Ipv6Addr::LOCALHOST, port).into()).then_some(Listening {
                only_v6: true,
                wildcard: false,
                only_own: false,
            })
        })
    }

    /// Not available.
    pub fn all(&self) -> Option<[Vec<SocketAddr>; 2]> {
        None
    }

    /// Not available.
    pub fn is_full(&mut self, _port: u16) -> bool {
        false
    }

    /// Not available; links have their own ports and receive datagrams all the time.
    pub fn receiving(&mut self, _port: u16) -> Option<Listening> {
        None
    }
}
