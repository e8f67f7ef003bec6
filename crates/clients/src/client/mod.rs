//! Clients of the nodes: protocol files, transports and client programs.
//!
//! A [`Client`] is one session's connection to one node. It performs one operation at a time and distinguishes
//! operations that took effect, that did not, and whose outcome is unknown:
//!
//! | event | write | read |
//! |---|---|---|
//! | nothing was sent: refused, no connection in time | `fail` | `fail` |
//! | a kept connection was closed before a byte was sent | sent on a new connection | the same |
//! | sent, but no complete answer: timeout, reset, closed in mid-answer | `info` | `fail` |
//! | an answer | as the [protocol](self::protocol) file says | the same |
//!
//! Only reads are ever sent again, over HTTP, where a node had closed a kept connection. Redirects are not followed, and proxies are
//! not used.

mod answer;
mod connect;
mod console;
mod custom;
mod decode;
pub(crate) mod fields;
pub mod grpc;
mod http;
mod interface;
mod line;
mod lines;
pub mod maelstrom;
mod metadata;
mod over_grpc;
mod over_http;
mod over_lines;
mod performing;
pub mod program;
pub mod protocol;
mod request;
mod sampler;
mod socket;
pub mod steps;
mod template;
mod timer;
#[cfg(feature = "https")]
mod tls;
mod unused;
mod wire;

pub use answer::{Answer, Purpose, ValueKind};
pub use connect::{NodeRoute, connect};
pub use console::Console;
pub use decode::schema;
pub use http::Address;
pub use interface::{Client, Exchange, SubscriberLine};
pub use performing::{MAX_ANSWER_BYTES, MAX_SNAPSHOT_BYTES};
pub use protocol::{Protocol, Transport};
pub use request::Request;
pub use template::Variables;
