//! The bundled nodes as processes, over real sockets, without the harness around them.

mod broadcast;
mod lww;
mod pubsub;
mod quorum;
mod support;
