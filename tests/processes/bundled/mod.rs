//! The bundled nodes as processes, over real sockets, without the harness.

mod broadcast;
mod links;
mod lww;
mod pubsub;
mod quorum;
mod support;
