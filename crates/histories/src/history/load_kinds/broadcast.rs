//! `broadcast`: messages that every node delivers.

use super::{Keys, LoadKind, ReplicaState};

impl LoadKind {
    pub const BROADCAST: Self = Self {
        name: "broadcast",
        operations: &["broadcast"],
        write: "broadcast",
        default_mix: &[("broadcast", 1)],
        keys: Keys::Absent,
        state: ReplicaState::Deliveries,
    };
}
