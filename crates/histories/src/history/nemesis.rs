//! What the harness itself records: the run, the processes of nodes, and faults with the evidence that they took effect.
//!
//! # Adding a field of the history
//!
//! 1. What a workload declares is a field of `Declared`. What the harness observes is a variant of `Event`,
//!    which `reader/harness.rs` puts into `History`.
//! 2. Say in `reader/older.rs` what holds for files that lack it.
//! 3. Describe it in `docs/reference/history-format.md`.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::checker::Checker;
use super::contract::{Contract, Phase, Settled};
use super::routed::Goals;

/// An event of the harness. A line of a history has its name as `f` and its content as `value`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "f", content = "value", rename_all = "lowercase")]
pub enum Event {
    /// The first event of a history.
    Run(Box<Run>),
    /// A phase begins.
    Phase(Phase),
    /// A node's process was started.
    Start {
        /// Process id.
        #[serde(default)]
        pid: u64,
    },
    /// A node answered its readiness request.
    Ready {},
    /// A node's process ended.
    Exit {
        /// How.
        #[serde(flatten)]
        exit: Exit,
        /// Whether the harness ended it, or had it leave the cluster.
        #[serde(default)]
        expected: bool,
        /// The last lines of its log, if the end was not expected.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        log: Vec<String>,
    },
    /// A node's process was killed for exceeding a limit. An `exit` follows, unless the run ended first.
    Limit {
        /// Process id.
        pid: u64,
        /// The limit: `memory 512 MiB exceeded (631 MiB)`.
        limit: String,
    },
    /// Connections between two nodes bypassed their link.
    Bypass {
        /// The node that connected.
        from: String,
        /// The node that it reached.
        to: String,
        /// Number of connections.
        seen: u64,
    },
    /// A node, or the harness if none is named, waited for a CPU.
    Starved {
        /// How long it waited.
        waited_ms: u64,
        /// Length of the period that ends now.
        watched_ms: u64,
    },
    /// A node printed an error, a stack trace or a panic.
    Logged {
        /// When, since the run began.
        at_ms: u64,
        /// What it printed.
        text: String,
        /// The place in the program, if known: `node.py:17`.
        place: Option<String>,
    },
    /// All replicas agreed.
    Converged {
        /// Time since the heal.
        ms: u64,
    },
    /// The settle phase ended.
    Settled(Settled),
    /// A fault begins or ends.
    #[serde(untagged, skip_deserializing)]
    Fault {
        /// `kill`, `pause`, `partition` …
        f: String,
        /// What happened.
        value: Box<FaultChange>,
    },
}

/// What a run promises and checks.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Run {
    /// The declared guarantees.
    #[serde(flatten)]
    pub contract: Contract,
    /// Name of the workload.
    pub workload: String,
    pub seed: u64,
    /// The mode of each check, so that `harness check` applies the same ones.
    pub checks: BTreeMap<String, String>,
    /// Version of the harness.
    pub harness: String,
}

/// A single request of a workload. Of those with the same `what`, one has to succeed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Premise {
    pub what: String,
    /// `None`: the leader.
    pub node: Option<String>,
    pub f: String,
    pub key: String,
    pub value: Option<String>,
}

/// What the first event says of the load and the setting. Older histories lack members.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Declared {
    /// The name of the kind of load.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub load: Option<String>,
    /// The operations of a custom load, as its workload declares them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub custom: Option<serde_json::Value>,
    /// The figures that the run must reach.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub goals: Option<Goals>,
    /// The name of the workload in Maelstrom's protocol, if the nodes speak that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub maelstrom: Option<String>,
    /// Whether the workload was made from the flags of `harness maelstrom`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub from_flags: bool,
    /// Whether `harness crash` has put the history together, from a recorded run and the recovery of one of its states.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub crash_state: bool,
    /// Whether the cluster ran already, so that the history has nothing of its processes and links.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ran_already: bool,
    /// Whether its time was simulated.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub simulated: bool,
    /// Whether the run was to end with final operations at each node, whatever its load.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub reads_to_the_end: bool,
    /// How many messages the load had to broadcast.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub messages: Option<u64>,
    /// The single requests that set up its scenario.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub premises: Vec<Premise>,
    /// What must occur, by the names in `situations` of the workload.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub situations: Vec<String>,
    /// The kinds of fault that `[chaos]` and the director were given. Each has to happen.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub planned: Vec<String>,
    /// As recorded. [`History::promises`](super::History::promises) has them for older runs too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub promises: Option<super::promises::Promises>,
    /// The number of a director's first fault, in histories without `planned`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub directs_from: Option<u64>,
    /// Whether a client program performed the operations.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub client_program: bool,
    /// What watchers are promised, by its name in `load.delivery`, if the run had any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delivery: Option<String>,
    /// The model of the disks, by its name in `cluster.file-system`, unless it is the default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file_system: Option<String>,
    /// Whether the words of an error say nothing of an operation's outcome. In older runs they do.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub opaque_errors: bool,
    /// The nodes of each shard, which need to agree only with each other. Empty: all nodes hold all data.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub shards: Vec<Vec<String>>,
    /// The user's own checks.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub checkers: Vec<Checker>,
    /// The workload's advice, by kind of violation.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub hints: BTreeMap<String, String>,
}

/// How a process ended.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Exit {
    /// Process id.
    pub pid: Option<u64>,
    /// The signal that killed it.
    pub signal: Option<i32>,
    /// Exit code, if it exited by itself.
    pub code: Option<i32>,
}

/// The start or the end of a fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultChange {
    /// Its number within the run.
    pub fault: u64,
    /// Which of the two.
    pub edge: Edge,
    /// The affected nodes.
    #[serde(default)]
    pub target: Vec<String>,
    /// A short description: "kill B".
    #[serde(default)]
    pub label: String,
    /// At its end: whether evidence shows that it took effect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub took_effect: Option<bool>,
    /// What was done and observed so far.
    #[serde(default)]
    pub evidence: Evidence,
}

/// Start or end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Edge {
    /// It begins.
    Begin,
    /// It was lifted.
    End,
}

/// What was done for a fault, and what shows that it took effect.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Evidence {
    /// Writes in progress when it began, if it waited for one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub writes_under_way: Option<u64>,
    /// How long after its time it began, if it waited for a target or a write.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub waited_ms: Option<u64>,
    /// Processes that a signal was sent to and that had not ended, by node.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub signalled: BTreeMap<String, u64>,
    /// Processes that ended, by node.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub exits: BTreeMap<String, Exit>,
    /// Nodes whose processes were seen stopped.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub stopped: BTreeSet<String>,
    /// How often the nodes were stopped and continued.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cycles: Option<u64>,
    /// The affected links.
    #[serde(skip_serializing_if = "Links::is_empty")]
    pub links: Links,
    /// The name of the port to which the fault on these links was confined.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub port: Option<String>,
    /// For how long after its end a connection stayed silent, as TCP had backed off.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub back_off_ms: Option<u64>,
    /// Connections of which one end was gone after it, while the other did not know.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub half_open: Option<u64>,
    /// Of a delay: a node with a socket that would have given up, had the proxies not acknowledged at once.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub impatient: Option<String>,
    /// Whether no data met a fault on links. Of a power loss: whether none of its nodes had written or synced under the load.
    /// Of a wipe: whether none of them had a file to lose. Of a leave: whether there was no command, and its node was down already.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub idle: Option<bool>,
    /// Whether it found no target or write in time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub aimless: Option<bool>,
    /// Whether it was drawn by `[chaos]`, and so was not required.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub drawn: Option<bool>,
    /// Why it is considered ineffective.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub why_not: Option<String>,
}

/// The links of a fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Links {
    /// When it begins.
    Named(Vec<Link>),
    /// When it ends, with what happened meanwhile.
    Counted(BTreeMap<Link, LinkTotals>),
}

impl Default for Links {
    fn default() -> Self {
        Links::Named(Vec::new())
    }
}

impl Links {
    pub fn all(&self) -> Vec<&Link> {
        match self {
            Links::Named(links) => links.iter().collect(),
            Links::Counted(links) => links.keys().collect(),
        }
    }

    /// What was counted on one of them, once the fault has ended.
    pub fn totals(&self, from: &str, to: &str) -> Option<&LinkTotals> {
        let Links::Counted(links) = self else { return None };
        links.iter().find(|(link, _)| link.from == from && link.to == to).map(|(_, totals)| totals)
    }

    /// Whether there are none.
    pub fn is_empty(&self) -> bool {
        self.all().is_empty()
    }
}

/// A directed link between two nodes; `A→B` as text.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Link {
    /// The sender.
    pub from: String,
    /// The receiver.
    pub to: String,
}

impl From<Link> for String {
    fn from(link: Link) -> Self {
        format!("{}→{}", link.from, link.to)
    }
}

impl TryFrom<String> for Link {
    type Error = String;
    fn try_from(name: String) -> Result<Self, String> {
        let (from, to) = name.split_once('→').ok_or_else(|| format!("{name:?} is no link, such as A→B"))?;
        Ok(Link { from: from.to_owned(), to: to.to_owned() })
    }
}

/// Counters of a directed link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LinkTotals {
    /// Bytes delivered. Where a record does not say, some may have been.
    #[serde(default = "many")]
    pub delivered_bytes: u64,
    /// Bytes held by a cut.
    pub held_bytes: u64,
    /// Connections held by a cut.
    pub held_connections: u64,
    /// Requests to connect lost to a cut.
    pub lost_connects: u64,
    /// Bytes delayed by a delay or a throttle.
    pub delayed_bytes: u64,
    /// Connections that were reset.
    pub reset_connections: u64,
    /// Number of observed connections between the nodes that bypassed the link.
    pub bypasses: u64,
    /// Most systems send no datagrams.
    #[serde(flatten, skip_serializing_if = "DatagramTotals::is_empty")]
    pub datagrams: DatagramTotals,
}

fn many() -> u64 {
    u64::MAX
}

/// Counters of the datagrams of a directed link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DatagramTotals {
    /// Delivered; included in `delivered_bytes`.
    #[serde(rename = "datagrams")]
    pub delivered: u64,
    /// Lost to a cut.
    #[serde(rename = "cut_datagrams")]
    pub cut: u64,
    /// Delayed by a delay or a throttle, or lost because a throttle's queue was full.
    #[serde(rename = "delayed_datagrams")]
    pub delayed: u64,
    /// Lost to a `drop` fault.
    #[serde(rename = "dropped_datagrams")]
    pub dropped: u64,
    /// Delivered twice.
    #[serde(rename = "duplicated_datagrams")]
    pub duplicated: u64,
    /// Overtaken by later ones.
    #[serde(rename = "reordered_datagrams")]
    pub reordered: u64,
    /// Delivered with flipped bits.
    #[serde(rename = "corrupted_datagrams")]
    pub corrupted: u64,
}

impl DatagramTotals {
    /// Datagrams that entered the link, regardless of their fate, except those still in transit.
    pub fn entered(&self) -> u64 {
        (self.delivered + self.cut + self.dropped).saturating_sub(self.duplicated)
    }

    fn is_empty(&self) -> bool {
        self.entered() + self.delayed == 0
    }
}

impl LinkTotals {
    /// What was counted after `before`.
    pub fn since(&self, before: &Self) -> Self {
        let (now, then) = (&self.datagrams, &before.datagrams);
        LinkTotals {
            delivered_bytes: self.delivered_bytes.saturating_sub(before.delivered_bytes),
            held_bytes: self.held_bytes.saturating_sub(before.held_bytes),
            held_connections: self.held_connections.saturating_sub(before.held_connections),
            lost_connects: self.lost_connects.saturating_sub(before.lost_connects),
            delayed_bytes: self.delayed_bytes.saturating_sub(before.delayed_bytes),
            reset_connections: self.reset_connections.saturating_sub(before.reset_connections),
            bypasses: self.bypasses.saturating_sub(before.bypasses),
            datagrams: DatagramTotals {
                delivered: now.delivered.saturating_sub(then.delivered),
                cut: now.cut.saturating_sub(then.cut),
                delayed: now.delayed.saturating_sub(then.delayed),
                dropped: now.dropped.saturating_sub(then.dropped),
                duplicated: now.duplicated.saturating_sub(then.duplicated),
                reordered: now.reordered.saturating_sub(then.reordered),
                corrupted: now.corrupted.saturating_sub(then.corrupted),
            },
        }
    }
}
