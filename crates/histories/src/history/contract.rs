//! What a run declares, and the phases that it goes through.

use serde::{Deserialize, Serialize};

/// A phase of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Phase {
    /// Nodes are being started.
    Setup,
    /// Load and faults.
    Main,
    /// All faults are being ended.
    Heal,
    /// Waiting for the replicas to agree.
    Settle,
    /// The run is over.
    Done,
}

/// Which data must survive a crash.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Durability {
    /// Acknowledged writes survive SIGKILL of all nodes.
    #[default]
    Disk,
    /// A write survives while one node that has it stays up.
    Replicated,
    /// Data that only killed nodes had may be lost.
    Memory,
}

crate::named!(Durability { Disk = "disk", Replicated = "replicated", Memory = "memory" });

/// Whether clients stay on one node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Sessions {
    /// A client always uses the same node.
    #[default]
    Sticky,
    /// A client changes its node.
    Roaming,
}

crate::named!(Sessions { Sticky = "sticky", Roaming = "roaming" });

/// Which version wins if timestamps are equal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Tie {
    /// That with the greater origin.
    Higher,
    /// That with the smaller origin.
    Lower,
}

crate::named!(Tie { Higher = "higher", Lower = "lower" });

/// The declared guarantees of the system under test. Recorded as the first event.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Contract {
    /// The nodes that clients may go to, in the workload's order.
    pub nodes: Vec<String>,
    /// Which data must survive a crash.
    pub durability: Durability,
    /// Whether clients stay on one node.
    pub sessions: Sessions,
    /// Which version wins if timestamps are equal; `None`: not declared, any rule that all nodes follow is right.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tie: Option<Tie>,
    /// How long replicas that differ must be unchanged after the heal until they count as diverged, in ms.
    pub settle_within_ms: u64,
    /// Whether the system guarantees convergence within that time.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub settle_promised: bool,
    /// The names of the version's members in answers, if declared: timestamp and origin.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub version: Vec<String>,
    /// W: the number of replicas that hold an acknowledged write. `None`: not a quorum store, or not declared.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub write_quorum: Option<u64>,
    /// R: the number of replicas that a strong read asks.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub read_quorum: Option<u64>,
    /// Whether delivery is uniform: a message delivered by a node that then crashed is delivered by all others.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub uniform: bool,
    /// Whether a node's timestamps continue to increase after a restart, even if it lost its data.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub keeps_clock: bool,
    /// Whether a node that others cannot reach may be removed from the group, and then stops delivering.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub views: bool,
    /// Whether nodes report their removal. If so, a node without a report was not removed.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub removals_told: bool,
    /// Whether nodes share folders, so that they know of each other without their links.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub shares: bool,
    /// Whether nodes do not show the messages that they send themselves.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub hides_own: bool,
    /// Whether messages are typed at a menu without waiting for it, so that a node may lose one.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub types_blindly: bool,
    /// Whether nodes print that they are ready. Otherwise one may listen before it belongs to its group.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub tells_ready: bool,
    /// How long a connected majority may take to elect a leader, in ms; `None`: no guarantee.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub elect_within_ms: Option<u64>,
}

/// The result of the settle phase.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Agreement {
    /// All nodes agreed.
    Agreed,
    /// The nodes differed, and there was no progress for the time that the workload sets.
    Stuck,
    /// The nodes differed, but still made progress when the run stopped waiting.
    Moving,
    /// As [`Agreement::Stuck`], but nodes bypassed their links, so there may have been progress that the harness
    /// cannot observe.
    Unseen,
}

/// The end of the settle phase.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Settled {
    /// The result.
    pub how: Agreement,
    /// The number of keys, messages or entries that differed between nodes at the end.
    pub missing: u64,
    /// Its duration, in ms.
    pub took_ms: u64,
    /// The time without progress at the end, in ms.
    pub unchanged_ms: u64,
    /// How long nodes waited for a CPU during the phase, in ms.
    pub starved_ms: u64,
    /// How long it took to read the state of all nodes the last time, in ms.
    #[serde(default)]
    pub look_ms: u64,
    /// Whether nodes asked others for what they were asked, so that their answers do not show their own copies.
    #[serde(default)]
    pub asks_others: bool,
    /// Whether they did so at least when they were read, even if they show their own state when asked for all of it.
    #[serde(default)]
    pub reads_ask_others: bool,
}
