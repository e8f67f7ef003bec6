//! What a run records of nodes whose messages the harness routes, as Maelstrom does.

use serde::{Deserialize, Serialize};

/// The member of an operation's recorded `fields` that says how its reply answers something else than was asked.
pub const MISMATCHED: &str = "/mismatched";

/// How the error of such an operation begins in histories up to 0.2.0, which lack that member. These words never change.
pub const MISMATCH: &str = "the reply does not match its request: ";

/// A line of `sent.jsonl`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Routed {
    /// Messages with no client at either end, lost ones and those of services included.
    pub of_servers: u64,
    /// All other messages.
    pub of_clients: u64,
    /// The 99th percentile of the time from when a message was due until it was delivered, µs.
    pub late_p99_us: u64,
    #[serde(default)]
    pub goals: Goals,
}

/// The figures that the workload asks for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Goals {
    /// There must be fewer messages of servers for each operation.
    pub msgs_per_op: Option<f64>,
    /// The median of the time until an element is in every read must be shorter.
    pub median_latency_ms: Option<u64>,
    /// The same for its maximum.
    pub max_latency_ms: Option<u64>,
    /// At least this share of the operations must succeed.
    pub availability: Option<f64>,
}
