//! Single parts of the harness against real processes and sockets: clients, links, cluster control and the bundled nodes.

mod bundled;
mod client;
mod cluster;
#[path = "../common/mod.rs"]
mod common;
mod limits;
mod links;
mod ports;
mod runs;
mod second;
