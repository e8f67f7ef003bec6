//! Single parts of the harness against real processes and sockets: clients, links, cluster control and the bundled nodes.

mod bundled;
mod client;
mod cluster;
#[path = "../common/mod.rs"]
mod common;
mod links;
mod ports;
mod second;
