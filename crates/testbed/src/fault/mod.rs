//! Faults. Each fault of a workload expands to a few [`Demand`]s from a small closed set, each in force for a
//! time window.
//!
//! The state of the system is a **fold over the demands in force** (see CONTRIBUTING): at each boundary of a
//! window the desired state of all nodes and links is recomputed from all demands in force, and the
//! difference is applied. Overlapping faults therefore compose, and lifting a fault needs no undo.

pub mod chaos;
pub mod fold;
pub mod kinds;
mod links;
pub mod nemesis;
pub mod roles;
pub mod schedule;
mod shapes;
pub mod target;
pub mod world;

use std::time::Duration;

pub use dataplane::network::Impairment;

/// One fault of the expanded schedule. All times are relative to the start of the main phase.
#[derive(Clone, Debug, PartialEq)]
pub struct ScheduledFault {
    /// Number within the run, in order of `at`.
    pub id: u64,
    /// `kill`, `pause`, `partition` …
    pub f: &'static str,
    /// Ids of the target nodes; empty for a fault on links. Role names while `pending`.
    pub target: Vec<String>,
    /// Human-readable: "kill B", "partition A | B C", "delay A→C by 2s".
    pub label: String,
    /// When it begins.
    pub at: Duration,
    /// When it is lifted; `None`: at the heal. If `pending`, only the duration from `at` counts, whenever it begins.
    pub until: Option<Duration>,
    /// The demands while it is in force. With role names in place of nodes while `pending`.
    pub demands: Vec<Demand>,
    /// Whether it was drawn by `[chaos]`; such a fault is not required to happen.
    pub drawn: bool,
    /// What is resolved only when the fault begins: its targets or its exact start.
    pub pending: Option<roles::Pending>,
}

/// The desired state of a node or a directed link while a fault is in force.
#[derive(Clone, Debug, PartialEq)]
pub enum Demand {
    /// The node's process is ended and kept down; it is restarted when no such demand is left.
    Down { node: String, how: HowDown },
    /// The whole process group is stopped (SIGSTOP), and continued when no such demand is left.
    Paused { node: String },
    /// Periodic pauses: the node runs only for the share `running` (0..1) of each `period`.
    Slow {
        node: String,
        /// Share of the time that it runs.
        running: f64,
        /// Length of one cycle.
        period: Duration,
    },
    /// An impairment of the bytes and datagrams that flow from `from` to `to`.
    Link {
        /// Sending node.
        from: String,
        /// Receiving node.
        to: String,
        /// The impairment.
        impairment: Impairment,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HowDown {
    /// SIGKILL.
    Kill,
    /// SIGTERM, followed by SIGKILL if it has not ended after the grace period (2 s).
    Stop,
}
