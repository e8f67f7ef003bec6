//! Errors of the network.

use std::io;
use std::net::SocketAddr;

/// The network could not be started, or was asked for an unknown node, port or link.
#[derive(Debug, thiserror::Error)]
pub enum NetworkError {
    /// Two endpoints have the same id.
    #[error("network: two nodes are named {0:?}; ids must differ")]
    SameId(String),
    /// Two endpoints have the same port.
    #[error("network: nodes {first:?} and {second:?} both use port {port}; each node needs ports of its own")]
    SamePort {
        /// The node named first.
        first: String,
        second: String,
        /// The shared port.
        port: u16,
    },
    #[error("network: there is no link {from} → {to}; links join two different nodes out of {nodes}")]
    NoLink {
        /// As requested.
        from: String,
        /// As requested.
        to: String,
        /// Existing nodes, for display.
        nodes: String,
    },
    #[error("network: node {node} has no port {port} (it has {ports:?})")]
    NoPort {
        /// Whose port was asked for.
        node: String,
        /// As asked for.
        port: u16,
        ports: Vec<u16>,
    },
    #[error("network: there is no node {0:?} (there are {1})")]
    NoNode(String, String),
    /// No free address for a link.
    #[error("network: no address for the link {from} → {to} (tried {address}): {error}")]
    NoAddress {
        /// The opener.
        from: String,
        /// The node reached.
        to: String,
        /// The last address tried.
        address: SocketAddr,
        /// Error of the operating system.
        error: io::Error,
    },
    /// The runtime or its timer could not be created.
    #[error("network: cannot start the proxies: {0}")]
    Start(io::Error),
    #[error("network: frames cannot be relayed here, which containers and TCP as packets need: {0}")]
    NoRelay(io::Error),
    /// This system does not show other processes' sockets.
    #[error("network: connections past the links cannot be noticed here: {0}")]
    Unwatchable(String),
}

/// A problem that occurred while the network ran. Each is reported once.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
pub enum LinkProblem {
    /// The node listens on all addresses, so none of its links can use its port.
    #[error(
        "node {node} listens on every address (0.0.0.0 or ::) at port {port}, which leaves no address with that port for \
         its links: its peers cannot reach it; have it listen on 127.0.0.1"
    )]
    WildcardConflict { node: String, port: u16 },
    /// A link could not listen.
    #[error("link {from} → {to} cannot listen on {address}: {error}")]
    CannotListen {
        /// The opener.
        from: String,
        /// The node reached.
        to: String,
        address: SocketAddr,
        /// What the system said.
        error: String,
    },
    /// A link could not accept a connection.
    #[error("link {from} → {to} cannot accept connections: {error}")]
    CannotAccept {
        /// The opener.
        from: String,
        /// The node reached.
        to: String,
        /// Error of the operating system.
        error: String,
    },
    /// A link could not forward datagrams.
    #[error("link {from} → {to} cannot hand datagrams on: {error}")]
    CannotSend {
        /// The sender.
        from: String,
        /// The receiver.
        to: String,
        /// Error of the operating system.
        error: String,
    },
    /// The node receives datagrams on IPv6 only, which the proxies do not support.
    #[error(
        "node {node} receives datagrams at [::1]:{port} and not at 127.0.0.1:{port}, where its links hand them on: have it \
         bind 127.0.0.1"
    )]
    OnlyV6 { node: String, port: u16 },
    /// A proxy would have reached the node there.
    #[error(
        "node {node} listens on port {port} only at its loopback address, which the packets of its peers do not reach: have it \
         listen on 0.0.0.0"
    )]
    OnlyLoopback { node: String, port: u16 },
    #[error(
        "{from} connects to port {port} of {to}, and simulated time carries TCP only on declared ports: add it to `ports` in \
         [cluster]"
    )]
    Undeclared { from: String, to: String, port: u16 },
    /// A link could not connect to its node, for a reason other than a refusal.
    #[error("link {from} → {to} cannot connect to {to}: {error}")]
    CannotDial {
        /// The opener.
        from: String,
        /// The node reached.
        to: String,
        /// Error of the operating system.
        error: String,
    },
}
