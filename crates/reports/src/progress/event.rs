//! What a run tells of its progress.

use std::time::Duration;

use histories::history::Phase;

/// An event of a run that may be shown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RunEvent {
    /// A phase began.
    Phase(Phase),
    /// A node's process was started.
    NodeStarted { node: String, pid: u64 },
    /// A node answered its readiness request.
    NodeReady {
        node: String,
        /// Time since its start.
        after: Duration,
    },
    /// A node has not been ready for a while, and this is the latest reason.
    NodeUnready { node: String, why: String },
    /// A node's process ended.
    NodeExited {
        node: String,
        /// Whether the harness ended it.
        expected: bool,
        /// How it ended: "signal 9", "exit code 1".
        how: String,
    },
    FaultBegan {
        /// Its number within the run.
        id: u64,
        /// Such as "kill B".
        label: String,
        /// The affected nodes; empty for a fault on links.
        target: Vec<String>,
    },
    /// A fault was lifted.
    FaultEnded {
        /// Its number within the run.
        id: u64,
        /// Whether there is evidence that it took effect.
        took_effect: bool,
        /// Whether it is an operator's work, which is done rather than lifted.
        is_work: bool,
    },
    /// The replicas do not agree yet.
    Unsettled(Unsettled),
    /// The history so far has a violation: its headline and kind.
    Violation(String, &'static str),
    /// Something that the user should know immediately.
    Warning(String),
}

/// What is still different between the replicas, and how long the run waits for them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Unsettled {
    /// Nodes that do not answer.
    pub silent: u64,
    /// Keys, messages or entries that are not the same everywhere.
    pub missing: u64,
    /// Time until the nodes' timers that are being waited for have fired.
    pub timer: Option<Duration>,
    /// Whether they are only given more time because they had to wait for a CPU.
    pub starved: bool,
    /// Time until the waiting ends if nothing changes.
    pub ends_in: Duration,
    /// Time until it ends in any case.
    pub at_most: Duration,
}
