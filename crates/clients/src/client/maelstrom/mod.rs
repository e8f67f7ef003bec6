//! Clients of nodes that speak Maelstrom's protocol (`docs/guides/maelstrom.md`). They send through the
//! [router](network::router).
//!
//! | event | an operation that changes something | any other |
//! |---|---|---|
//! | the node is not running or not initialised, so nothing is sent | `fail` | `fail` |
//! | a definite error | `fail`; `info` for sets and counters | `fail` |
//! | another error, no reply in time, or a reply of the wrong form | `info` | `fail` |

mod client;
mod dialect;
mod nodes;
mod topology;

pub(super) use client::MaelstromClient;
pub use dialect::Dialect;
pub use nodes::RoutedNodes;
pub use topology::Topology;

/// The value of `client.protocol`.
pub const NAME: &str = "maelstrom";
