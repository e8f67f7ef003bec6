//! What the harness knew at the end of a run, and its operations do not tell.

use serde::{Deserialize, Serialize};

/// The `f` of its line.
pub const EVENT: &str = "ending";

/// What the `f` of a probe begins with, as in `probe:write`. Probes show that nodes still take changes. They come after the final
/// reads, and are no part of the load, so that they hide no loss from a check of values.
pub const PROBE: &str = "probe:";

/// It is recorded once the nodes have had all their time for the final operations.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Ending {
    /// In how many rounds in a row the replicas agreed at the end.
    pub rounds: u32,
    /// How often they had agreed in one round, and did not in the next.
    pub relapses: u32,
    /// When all nodes were killed to be started again, since the run began.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restarted_ms: Option<u64>,
    /// In histories without promises: the operations that clients send only to the leader.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub to_leader: Vec<String>,
    /// In such histories: the nodes that refused their last operation, and named another node to ask.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub referring: Vec<String>,
    /// The versions with which every node has the command, environment and files of the initial one.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub same_versions: Vec<String>,
}
