//! What the phases of a run leave for its results.

use std::time::Duration;

use clients::load::LoadStats;
use reports::results::Failure;

/// The outcome of a run apart from its history.
#[derive(Debug, Default)]
pub(crate) struct Outcome {
    pub load: Option<LoadStats>,
    pub load_took: Duration,
    pub failures: Vec<Failure>,
    pub notes: Vec<String>,
    pub leaderless: Option<String>,
    /// Nodes that exceeded a limit.
    pub exceeded: Vec<Failure>,
    /// Whether the client program has made a mistake, or a node behind the router a slip.
    pub is_program_broken: bool,
    /// Whether a violation has ended the load.
    pub is_ended_early: bool,
    /// Says which host was lost. Nothing is judged then.
    pub lost_host: Option<String>,
    /// Says that the history did not fit on its disk.
    pub full_disk: Option<String>,
}

impl Outcome {
    pub fn fail(&mut self, what: impl Into<String>) {
        self.failures.push(Failure { what: what.into(), ..Failure::default() });
    }
}
