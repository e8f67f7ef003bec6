//! Claims ports for this run, so that other runs of the harness do not choose them while no node listens there yet.
//!
//! Uses an abstract Unix socket (unix(7)): its name has the same scope as the port, a network namespace,
//! regardless of the run's temporary directory. The kernel removes it however the harness ends.

use std::io;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net::{SocketAddr, UnixListener};

use nix::sys::socket::{getsockopt, sockopt::PeerCredentials};
use socket2::{Domain, SockAddr, Socket, Type};

#[derive(Debug)]
pub(super) struct Claim(#[expect(dead_code, reason = "held until dropped")] UnixListener);

fn name(port: u16) -> String {
    format!("harness port {port}")
}

impl Claim {
    /// # Errors
    /// `AddrInUse`: another run has claimed the port.
    pub fn new(port: u16) -> io::Result<Self> {
        UnixListener::bind_addr(&SocketAddr::from_abstract_name(name(port))?).map(Self)
    }

    /// The process that has claimed the port, if it can be determined.
    pub fn owner(port: u16) -> Option<u32> {
        let socket = Socket::new(Domain::UNIX, Type::STREAM, None).ok()?;
        // Nobody accepts: do not block when the queue is full.
        socket.set_nonblocking(true).ok()?;
        socket.connect(&SockAddr::unix(format!("\0{}", name(port))).ok()?).ok()?;
        let pid = getsockopt(&socket, PeerCredentials).ok()?.pid();
        u32::try_from(pid).ok().filter(|pid| *pid != 0)
    }
}
