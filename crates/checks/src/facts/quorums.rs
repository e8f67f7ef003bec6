//! The declared quorums.

use super::{Facts, membership};
use histories::history::History;

#[derive(Clone, Copy)]
pub struct DeclaredQuorums {
    /// N: all that may have been members.
    pub nodes: u64,
    /// W.
    pub write: Option<u64>,
    /// R.
    pub read: Option<u64>,
}

impl DeclaredQuorums {
    pub fn of(history: &History) -> Self {
        Self::between(history, 0, u64::MAX)
    }

    pub fn between(history: &History, from_ns: u64, to_ns: u64) -> Self {
        let (contract, (_, nodes)) = (&history.contract, membership::count(history, from_ns, to_ns));
        DeclaredQuorums { nodes, write: contract.write_quorum, read: contract.read_quorum }
    }

    /// Minimum intersection of a read quorum and a write quorum; `None` if they need not intersect.
    pub fn overlap(self) -> Option<u64> {
        (self.read? + self.write?).checked_sub(self.nodes).filter(|overlap| *overlap > 0)
    }

    /// W, if any two write quorums intersect. The store then knows the order of two writes that do not overlap in time,
    /// whatever its versions say.
    pub fn ordering(self) -> Option<u64> {
        self.write.filter(|write| 2 * write > self.nodes)
    }

    /// Whether that order held until the end: no node can have lost its vote.
    pub fn kept_ordering(self, facts: &Facts) -> bool {
        self.ordering().is_some() && facts.nothing_forgotten(u64::MAX)
    }
}
