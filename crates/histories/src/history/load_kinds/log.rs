//! `log`: topics, to which messages are appended.

use super::{Keys, LoadKind, ReplicaState};

impl LoadKind {
    pub const LOG: Self = Self {
        name: "log",
        operations: &["publish", "history"],
        write: "publish",
        default_mix: &[("publish", 4), ("history", 1)],
        keys: Keys::Topics,
        state: ReplicaState::Logs,
    };
}
