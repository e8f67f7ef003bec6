//! `TIME_WAIT`: the connections of a server that has died keep its port for a minute. The kernel would count that in real time.

use std::fs::{self, File};

use socket2::SockRef;
use tracer::ptrace::Tid;

use super::clock::SECOND;
use super::objects::Lingering;
use super::polls::ready;
use super::sockets::{self, SO_NETNS_COOKIE, get};
use super::state::Simulation;

const TIME_WAIT: u64 = 60 * SECOND;

fn port(socket: &File) -> Option<u16> {
    Some(SockRef::from(socket).local_addr().ok()?.as_socket()?.port())
}

fn has_reuse(socket: &File) -> bool {
    [libc::SO_REUSEADDR, libc::SO_REUSEPORT].iter().any(|option| get(socket, libc::SOL_SOCKET, *option) != 0)
}

impl Simulation<'_> {
    /// Notes the connections that a process has accepted and is about to close by its death.
    pub fn linger(&mut self, tid: Tid) {
        let numbers = fs::read_dir(tid.entry("fd")).into_iter().flatten().flatten();
        let files = numbers.filter_map(|it| self.borrow(tid, it.file_name().to_str()?.parse().ok()?));
        let (listeners, others): (Vec<_>, Vec<_>) =
            files.partition(|file| sockets::state(file) == sockets::LISTEN);
        let ports = Vec::from_iter(listeners.iter().filter_map(port));
        for socket in others.into_iter().filter(|file| sockets::state(file) == sockets::ESTABLISHED) {
            let Some(port) = port(&socket).filter(|port| ports.contains(port)) else { continue };
            let (network, has_reuse) = (get(&socket, libc::SOL_SOCKET, SO_NETNS_COOKIE), has_reuse(&socket));
            // With unread data it is reset, and gone at once.
            if !ready([&(socket, libc::POLLIN)])[0] {
                self.lingering.retain(|other| (other.network, other.port) != (network, port));
                self.lingering.push(Lingering { network, port, until: self.now + TIME_WAIT, has_reuse });
            }
        }
    }

    /// Whether such a connection keeps `socket` from binding to `port`.
    pub fn is_lingering(&self, socket: &File, port: u16) -> bool {
        self.lingering.iter().any(|old| {
            (old.port, old.network) == (port, get(socket, libc::SOL_SOCKET, SO_NETNS_COOKIE))
                && self.now < old.until
                && sockets::state(socket) != 0
                && !(old.has_reuse && has_reuse(socket))
        })
    }
}
