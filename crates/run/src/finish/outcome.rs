//! What the phases of a run leave for its results.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use clients::load::LoadStats;
use histories::history::recorder::Recorder;
use reports::results::{Failure, NotUnderstood};

/// The outcome of a run apart from its history.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Outcome {
    pub load: Option<LoadOutcome>,
    /// Whether the replicas had the full time to converge.
    pub is_whole: bool,
    pub load_took: Duration,
    pub failures: Vec<Failure>,
    pub notes: Vec<String>,
    pub leaderless: Option<String>,
    /// Nodes that exceeded a limit.
    pub exceeded: Vec<Failure>,
    /// Whether the client program or the director has made a mistake, or a node behind the router a slip.
    pub is_program_broken: bool,
    /// Whether a violation has ended the load.
    pub is_ended_early: bool,
    /// Why nothing is judged: a host was lost, or a program cannot be simulated.
    pub void: Option<String>,
    /// Says that the history did not fit on its disk.
    pub full_disk: Option<String>,
    /// It has the history, unless another process has recorded that.
    #[serde(skip)]
    pub recorder: Option<Arc<Recorder>>,
}

impl Outcome {
    pub fn fail(&mut self, what: impl Into<String>) {
        self.failures.push(Failure { what: what.into(), ..Failure::default() });
    }
}

#[derive(Debug, Default, Serialize, Deserialize)]
pub struct LoadOutcome {
    pub asked_rate: f64,
    pub skipped: u64,
    pub not_understood: Vec<NotUnderstood>,
}

pub(crate) fn not_understood(load: &LoadStats) -> Vec<NotUnderstood> {
    let mut rows = Vec::new();
    for node in &load.nodes {
        rows.extend(node.samples.iter().map(|sample| NotUnderstood {
            node: node.node.clone(),
            f: sample.f.clone(),
            count: sample.count,
            why: sample.error.clone(),
            raw: sample.raw.clone(),
        }));
    }
    rows
}
