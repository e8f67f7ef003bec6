//! Queries the OS for sockets: which ports are listened on, and whether an end of a connection is still held.

mod linux;
mod proc;

pub(super) use linux::Sockets;

/// How a port is listened on: on loopback, or at a machine's own address.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Listening {
    /// On ::1 but not on 127.0.0.1.
    pub only_v6: bool,
    /// On every address.
    pub wildcard: bool,
    /// At the machine's own address but not on loopback.
    pub only_own: bool,
}

/// What one end of a TCP connection has yet to send.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sender {
    /// Bytes that its program has written, and that were not acknowledged.
    pub unacknowledged: u32,
    /// The time until its kernel repeats them, or asks for room.
    pub repeats_in: std::time::Duration,
    /// Whether its program has closed it.
    pub is_closed: bool,
}

/// One end of a TCP connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ConnectionEnd {
    pub local: std::net::SocketAddr,
    pub remote: std::net::SocketAddr,
    /// Inode of the descriptor that holds it; 0: none.
    pub inode: u32,
}
