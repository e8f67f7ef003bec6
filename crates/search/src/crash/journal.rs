//! `crash.jsonl`: a line for each state and each finding, from which a search resumes.

use serde::{Deserialize, Serialize};

use super::life::Stage;
use super::summary::Finding;
use output::journal::Entry;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    Passed,
    /// Equal files were tried, with at least as much acknowledged.
    Same,
    Failed,
    Undecided,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Tried {
    pub id: u64,
    pub stage: Stage,
    pub outcome: Outcome,
    /// The state in whose recovery it lies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<u64>,
    /// The number of states that lie in its own recovery.
    #[serde(default)]
    pub more: u64,
    /// The required checks that could have found something.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub checks: Vec<String>,
    /// Whether it passed, but could not have shown the loss of an acknowledged write.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_blind: bool,
}

impl Tried {
    /// A state before its recovery, which it does not need if it is the same as another.
    pub fn new(id: u64, stage: Stage, after: Option<u64>) -> Self {
        Self { id, stage, outcome: Outcome::Same, after, more: 0, checks: Vec::new(), is_blind: false }
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Line {
    /// The first line, and that with which a search begins anew. `subject` is a hash of the workload and its program.
    Crash {
        subject: u64,
        seed: u64,
    },
    /// It replaces earlier lines of the same state.
    State(Tried),
    Found(Box<Finding>),
}

impl Entry for Line {
    const FILE: &str = "crash.jsonl";
    const WORK: &str = "search for crashes";
    const START: &str = "{\"crash\":";
}
