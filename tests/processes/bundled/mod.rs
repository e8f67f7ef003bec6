//! The bundled nodes as processes, over real sockets, without the harness.

mod broadcast;
mod lww;
mod pubsub;
mod quorum;
mod support;
