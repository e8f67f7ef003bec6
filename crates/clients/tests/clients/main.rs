//! Clients, load and recorder against correct, faulty, slow and unresponsive servers.

mod answers;
mod connections;
mod grpc;
mod load;
mod own_files;
mod own_load;
mod protocols;
mod quorum;
mod recorder;
mod routes;
mod serve;
#[cfg(feature = "https")]
mod tls;

#[path = "../../../../tests/common/ports.rs"]
mod ports;
#[cfg(feature = "https")]
#[path = "../../../../tests/common/required.rs"]
mod required;
#[path = "../../../../tests/common/second.rs"]
mod second;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
