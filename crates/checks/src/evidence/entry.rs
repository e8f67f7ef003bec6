//! One thing that must be seen before a run, a search or a series of runs is valid.

use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    pub because: Because,
    /// What must be seen, as a clause: "B answers its final operations".
    pub what: String,
    /// The operations or deliveries that show it, by their index. What is seen over several runs names none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ops: Vec<u64>,
    /// What was seen instead, and what to change, as a sentence that stands by itself. `None`: the entry is met.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub open: Option<String>,
}

/// The part of a workload or a command that asks for an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Because {
    /// A check. While the entry is open the check is `unknown`, and its mode says what that means for the run.
    Check,
    /// A fault, which must have a chance to bring out a bug.
    Fault,
    /// A kind of operation of the load.
    Operation,
    /// A fault that can destroy data.
    Loss,
    /// The heal, after which nodes must serve.
    Heal,
    /// Replicas that should agree.
    Agreement,
    /// Single requests that set up a scenario, and the situations that it must bring about.
    Premise,
    Version,
    Watcher,
    /// A kind of fault that `hunt` or `crash` was asked to try.
    Search,
    /// `--confidence`
    Confidence,
    /// An entry that only a newer version knows.
    #[serde(other)]
    Other,
}

impl Entry {
    /// `seen`: the operations that meet it, or why it is open.
    pub fn new(because: Because, what: impl Into<String>, seen: Result<Vec<u64>, String>) -> Self {
        let open = seen.as_ref().err().cloned();
        Self { because, what: what.into(), ops: seen.unwrap_or_default(), open }
    }
}
