//! Clients, load and recorder against servers that answer well, badly, late or never.

mod answers;
mod connections;
mod load;
mod own_files;
mod protocols;
mod quorum;
mod recorder;
mod routes;
mod serve;
mod tls;
