//! Chooses the client for a protocol and a node.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use super::console::Console;
use super::http::Address;
use super::interface::Client;
use super::maelstrom::{MaelstromClient, RoutedNodes};
use super::over_grpc::GrpcClient;
use super::over_http::HttpClient;
use super::over_lines::{ConsoleClient, LineClient};
use super::program::{Library, Performer, ProgramClient, Programs};
use super::protocol::{Protocol, Transport};

/// How a client reaches its node.
#[derive(Clone, Debug)]
pub enum NodeRoute {
    /// Over TCP.
    Net(Address),
    /// Over its standard input and output.
    Console(Arc<Console>),
    /// Through a client program.
    Program {
        programs: Arc<Programs>,
        /// The index of the node.
        place: usize,
        /// Its first port.
        port: u16,
    },
    /// To the node with this index, which reads the lines of a client program by itself.
    Library(Arc<Library>, usize),
    /// Through the router, to the node with this index.
    Routed(Arc<RoutedNodes>, usize),
}

impl From<SocketAddr> for NodeRoute {
    fn from(address: SocketAddr) -> Self {
        NodeRoute::Net(address.into())
    }
}

/// A client that connects when it is first used. `timeout` is the default for each operation.
pub fn connect(protocol: Arc<Protocol>, way: impl Into<NodeRoute>, timeout: Duration) -> Box<dyn Client> {
    match (way.into(), protocol.transport()) {
        (NodeRoute::Console(console), _) => Box::new(ConsoleClient { protocol, console, timeout }),
        (NodeRoute::Program { programs, place, .. }, _) => {
            let performer = Performer::Programs(programs);
            Box::new(ProgramClient { protocol, performer, place, timeout, subscription: None })
        }
        (NodeRoute::Library(library, place), _) => {
            let performer = Performer::Library(library);
            Box::new(ProgramClient { protocol, performer, place, timeout, subscription: None })
        }
        (NodeRoute::Routed(nodes, place), _) => {
            Box::new(MaelstromClient::new(protocol, nodes, place, timeout))
        }
        (NodeRoute::Net(address), Transport::Http) => Box::new(HttpClient::new(protocol, address, timeout)),
        (NodeRoute::Net(address), Transport::Grpc) => Box::new(GrpcClient::new(protocol, address, timeout)),
        // `Stdio` without a console can only use the address.
        (NodeRoute::Net(address), Transport::Line | Transport::Stdio) => {
            Box::new(LineClient::new(protocol, address, timeout))
        }
    }
}
