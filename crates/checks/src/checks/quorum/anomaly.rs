//! What the `quorum` check can find.

use crate::causes::Cause;
use crate::facts::{NodeId, ObservationId, WriteId};

pub enum QuorumViolation {
    /// An answer claims more replicas than could be reached.
    Impossible {
        write: WriteId,
        claimed: u64,
        /// Whether the answer contains the number; otherwise it is the declared W.
        by_count: bool,
        /// The other nodes that could be reached.
        others: Vec<String>,
    },
    /// A strong read shows an older state than one that had been acknowledged.
    Stale {
        missed: WriteId,
        /// The write that the read shows, if only time orders the two.
        older: Option<WriteId>,
        read: ObservationId,
        /// Whether the missed write is a delete.
        deleted: bool,
    },
    /// No replica has an acknowledged write.
    Lost(LostWrite),
    /// Fewer than W replicas can have had an acknowledged write.
    Scarce(LostWrite),
    /// Two writes of a key have the same version.
    OneVersion { first: WriteId, second: WriteId },
    /// A strong read was answered while fewer than R replicas could be reached: the answering node and `others`.
    Unmet { read: ObservationId, quorum: u64, others: Vec<String> },
    /// No write was acknowledged although enough nodes could serve.
    Refused {
        refused: Vec<WriteId>,
        group: Vec<String>,
        leader: Option<String>,
        /// When the nodes could communicate, when they had to serve, and the end, ns.
        span: (u64, u64, u64),
        quorum: u64,
    },
}

/// An acknowledged write that is gone, with proof.
pub struct LostWrite {
    pub write: WriteId,
    /// Nodes that hold something older, with the snapshots that show it.
    pub snapshots: Vec<(NodeId, u64)>,
    /// The older writes that they hold, if only time orders them.
    pub before: Vec<WriteId>,
}

/// A violation without its kind and key.
pub struct Description {
    pub nodes: Vec<String>,
    pub story: String,
    pub cause: Cause,
    pub ops: Vec<u64>,
    pub faults: Vec<String>,
}
