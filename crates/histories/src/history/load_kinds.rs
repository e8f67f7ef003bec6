//! What the keys of a load are, and the deprecated description of three kinds of load.

#![expect(deprecated, reason = "the deprecated items are defined here")]

/// The kind of load whose operations mean what its user says, whatever their names.
pub const CUSTOM_LOAD: &str = "custom";

/// What the clients of a run do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[deprecated(
    since = "0.2.0",
    note = "it knows only three kinds of load; `Op::input` and `Op::output` fit all"
)]
pub struct LoadKind {
    /// The value of `load.kind` in a workload.
    pub name: &'static str,
    /// The operations that clients may perform. A protocol must define those of the mix.
    pub operations: &'static [&'static str],
    /// The operation that gives a node a new value, unique in the run.
    pub write: &'static str,
    /// The operations that clients perform by default, with their weights.
    pub default_mix: &'static [(&'static str, u32)],
    pub keys: Keys,
    pub state: ReplicaState,
}

/// What the keys of a load's operations are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keys {
    /// Operations have none.
    Absent,
    /// Names of objects, which are replaced by new ones from time to time (`load.rotate`).
    Rotating,
    /// Names of logs, which have subscribers. They are never replaced, as the whole log is checked.
    Topics,
}

/// What a node holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[deprecated(
    since = "0.2.0",
    note = "it knows only three kinds of load; `Op::input` and `Op::output` fit all"
)]
pub enum ReplicaState {
    /// A value for each key, shown by the protocol's `snapshot` or `read`.
    Values,
    /// The messages that it has printed.
    Deliveries,
    /// A log for each topic, shown by the protocol's `history`.
    Logs,
}

impl LoadKind {
    pub const REGISTER: Self = Self {
        name: "register",
        operations: &["read", "write", "delete", "strong-read", "session-read", "eventual-read"],
        write: "write",
        default_mix: &[("read", 1), ("write", 1)],
        keys: Keys::Rotating,
        state: ReplicaState::Values,
    };
    pub const BROADCAST: Self = Self {
        name: "broadcast",
        operations: &["broadcast"],
        write: "broadcast",
        default_mix: &[("broadcast", 1)],
        keys: Keys::Absent,
        state: ReplicaState::Deliveries,
    };
    pub const LOG: Self = Self {
        name: "log",
        operations: &["publish", "history"],
        write: "publish",
        default_mix: &[("publish", 4), ("history", 1)],
        keys: Keys::Topics,
        state: ReplicaState::Logs,
    };

    pub const ALL: &[Self] = &[Self::REGISTER, Self::BROADCAST, Self::LOG];

    pub fn names() -> Vec<&'static str> {
        Self::ALL.iter().map(|kind| kind.name).collect()
    }

    pub fn from_name(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|kind| kind.name == name)
    }

    /// Whether `f` is the [`Self::write`] of some kind.
    pub fn is_write(f: &str) -> bool {
        Self::ALL.iter().any(|kind| kind.write == f)
    }

    /// Whether operation `f` sends a message for others to receive.
    pub fn is_send(f: &str) -> bool {
        Self::ALL.iter().any(|kind| kind.write == f && kind.has_messages())
    }

    /// Whether operation `f` needs a key.
    pub fn has_key(f: &str) -> bool {
        !Self::ALL.iter().any(|kind| kind.keys == Keys::Absent && kind.operations.contains(&f))
    }

    /// Whether clients send messages for others to receive, instead of setting values.
    pub fn has_messages(self) -> bool {
        self.state != ReplicaState::Values
    }
}

impl Default for LoadKind {
    fn default() -> Self {
        Self::REGISTER
    }
}

impl std::fmt::Display for LoadKind {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name)
    }
}
