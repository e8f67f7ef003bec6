//! `register`: the values of keys, written and read.

use super::{Keys, LoadKind, ReplicaState};

impl LoadKind {
    pub const REGISTER: Self = Self {
        name: "register",
        operations: &["read", "write", "delete", "strong-read", "session-read", "eventual-read"],
        write: "write",
        default_mix: &[("read", 1), ("write", 1)],
        keys: Keys::Rotating,
        state: ReplicaState::Values,
    };
}
