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
mod tls;
