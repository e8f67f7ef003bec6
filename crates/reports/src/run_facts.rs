//! What is known of a run besides its history.

use std::collections::BTreeMap;

use crate::results::{Failure, IsolationRow, NotUnderstood, Versions};

/// Information about a run that its history does not contain.
#[derive(Clone, Debug, Default)]
pub struct RunFacts {
    /// The workload's name.
    pub workload: String,
    /// The path of the workload file, as given by the user.
    pub file: String,
    /// The seed in force.
    pub seed: u64,
    /// `[vars]` in force.
    pub vars: BTreeMap<String, String>,
    /// The cell of `[matrix]`: the value of each axis.
    pub cell: BTreeMap<String, String>,
    /// Start of the run, RFC 3339, UTC.
    pub started: String,
    /// Total duration including setup and cleanup, ms.
    pub duration_ms: u64,
    /// The command that repeats the run with the same seed.
    pub rerun: String,
    /// The results folder, as a user would type it.
    pub folder: Option<String>,
    /// Requested operations per second; 0: unlimited.
    pub asked_rate: f64,
    /// Number of clients.
    pub clients: u64,
    /// Duration of the load, ms; 0: that of the main phase.
    pub load_ms: u64,
    /// Operations that were due while all clients were busy, and were therefore never invoked.
    pub skipped: u64,
    /// The wait before the replicas were read, ms; `None`: they were watched from the heal on.
    pub settle_after_ms: Option<u64>,
    /// Answers that did not match the protocol file, one entry per node, operation and reason.
    pub not_understood: Vec<NotUnderstood>,
    /// Failures of the harness or of the system as a whole. Each makes the exit code 4.
    pub failures: Vec<Failure>,
    /// Other information for the reader.
    pub notes: Vec<String>,
    /// Isolation of the nodes, if requested.
    pub isolation: Option<IsolationRow>,
    /// Versions of the harness and its environment; usually [`Versions::here`].
    pub versions: Versions,
}
