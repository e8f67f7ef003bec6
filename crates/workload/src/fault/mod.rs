//! Faults. Each fault of a workload expands to a few [`Demand`]s from a small closed set, each in force for a
//! time window.
//!
//! The state of the system is a **fold over the demands in force**: at each boundary of a
//! window the desired state of all nodes and links is recomputed from all demands in force, and the
//! difference is applied. Overlapping faults therefore compose, and lifting a fault needs no undo.

pub mod chaos;
pub mod command;
mod demand;
pub mod draw;
pub mod files;
pub mod fold;
pub mod kinds;
mod links;
mod members;
pub mod nemesis;
mod occurrence;
pub mod pending;
pub mod reads;
pub mod roles;
pub mod roster;
pub mod schedule;
mod shapes;
pub mod single;
pub mod target;
pub mod tree;
pub mod when;
pub mod world;
pub mod wound;

use std::time::Duration;

pub use demand::{AtCall, CLIENTS, Demand, Hit, HowDown, Work};
pub use network::Impairment;
pub use tracer::{Point, Traced};

/// Why nodes that are asked through their standard input have no [`ScheduledFault::kills_process`]. The harness could not tell
/// which of their lines come from before the kill.
pub const ONE_PROGRAM: &str = "a kill of one process needs nodes that clients reach at a port";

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
    /// Whether it was drawn by `[chaos]`, is `optional` or was begun in the lab; such a fault is not required to happen.
    pub drawn: bool,
    /// What is resolved only when the fault begins: its targets or its exact start.
    pub pending: Option<pending::Pending>,
    /// How a workload asks for exactly this fault.
    pub written: Written,
}

/// What a `[[fault]]` must say, besides its times, to have certain targets and demands.
#[derive(Clone, Debug, PartialEq)]
pub struct Written {
    /// The value of its kind's key, with the names of the nodes that were drawn.
    pub value: toml::Value,
    /// The state of the random stream for what `value` cannot name, such as one of the followers.
    pub draws: Option<u128>,
}

impl ScheduledFault {
    /// Whether it kills single processes of a node.
    pub fn kills_process(&self) -> bool {
        self.demands.iter().any(|demand| matches!(demand, Demand::Process { hit: Hit::Kill, .. }))
    }

    /// The name of the port to which it is confined.
    pub fn port(&self) -> Option<&str> {
        self.demands.iter().find_map(|demand| match demand {
            Demand::Link { port, .. } => port.as_deref(),
            _ => None,
        })
    }

    /// Whether it needs the links of a client program, given the ids of the nodes.
    pub fn cuts_clients(&self, nodes: &[String]) -> bool {
        let is_theirs = |demand: &Demand| matches!(demand, Demand::Link { from, to, .. } if from == CLIENTS || to == CLIENTS);
        self.demands.iter().any(is_theirs) && !nodes.iter().any(|node| node == CLIENTS)
    }
}

/// What the nodes' tracers must follow for these faults.
pub fn traced<'a>(faults: impl IntoIterator<Item = &'a ScheduledFault>) -> Traced {
    let each = faults.into_iter().flat_map(|fault| &fault.demands).map(Demand::traced);
    each.fold(Traced::default(), |all, one| Traced {
        disk: all.disk || one.disk,
        clock: all.clock || one.clock,
        reads: all.reads || one.reads,
        ..all
    })
}
