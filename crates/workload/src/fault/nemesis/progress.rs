//! How far the faults on machines have got.

use std::collections::BTreeMap;
use std::time::Duration;

use histories::history::nemesis::Evidence;
use tracer::Counts;

/// A power loss that waits for a sync, or for the end of its stall.
#[derive(Clone, Debug)]
pub(super) struct Stalled {
    pub since: Duration,
    pub evidence: Evidence,
    pub awaits_sync: bool,
    /// How often its nodes had synced before.
    pub syncs: u64,
    /// The node that came to the awaited sync, and its path.
    pub reached: Option<(String, String)>,
}

/// What a fault in force has done to machines.
#[derive(Clone, Debug, Default)]
pub(super) struct MachineFault {
    pub reached: Option<(String, String)>,
    /// By node, when the fault began.
    pub counts: BTreeMap<String, Counts>,
    /// The nodes whose files it has dealt with.
    pub done: BTreeMap<String, Result<(), Miss>>,
    /// How many files it has taken from them, if it sets their files back.
    pub files_lost: Option<u64>,
}

/// Why a fault did nothing to a node.
#[derive(Clone, Debug)]
pub(super) enum Miss {
    /// The node gave it nothing to act on.
    NoTarget(String),
    /// The harness failed.
    Failed(String),
}

impl MachineFault {
    pub fn is_done(&self, node: &str) -> bool {
        self.done.contains_key(node)
    }
}
