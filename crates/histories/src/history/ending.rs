//! What the harness knew at the end of a run, and its operations do not tell.

use serde::{Deserialize, Serialize};

/// The `f` of its line.
pub const EVENT: &str = "ending";

/// It is recorded once the nodes have had all their time for the final operations.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Ending {
    /// In how many rounds in a row the replicas agreed at the end.
    pub rounds: u32,
    /// How often they had agreed in one round, and did not in the next.
    pub relapses: u32,
    /// The operations that clients send only to the leader.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub to_leader: Vec<String>,
    /// The nodes that refused their last operation, and named another node to ask.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub referring: Vec<String>,
    /// The versions with which every node has the command, environment and files of the initial one.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub same_versions: Vec<String>,
}
