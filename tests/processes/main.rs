//! Single parts of the harness against real processes and sockets: cluster control and the bundled nodes.

mod bundled;
mod cluster;
#[path = "../common/mod.rs"]
mod common;
mod limits;
#[path = "../common/ports.rs"]
mod ports;
mod runs;
#[expect(dead_code, reason = "no test here needs a process to itself")]
#[path = "../common/second.rs"]
mod second;
