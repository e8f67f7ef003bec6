//! What a workload declares of its nodes' processes and service.

use serde::{Deserialize, Serialize};

/// The word of [`Service::under`] for all kinds of fault.
pub const ALL_FAULTS: &str = "all";

/// The default is the strictest: no node ends, and outside faults each one serves all operations.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Promises {
    /// The nodes that may end by themselves under a fault.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub may_stop: Vec<String>,
    /// Whether replicas may differ for good in a write whose node lost it while it passed it on.
    pub may_diverge: bool,
    /// The share of the operations that may fail although they are promised, from 0 to 1.
    pub may_fail: f64,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub serves: Vec<Service>,
    /// The operations that clients send to the leader.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub to_leader: Vec<String>,
    /// The leader, if the workload names it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leader: Option<String>,
}

/// Who serves which operations, under which faults, and how soon.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Service {
    pub by: Servers,
    /// Empty: all.
    pub operations: Vec<String>,
    /// Kinds of fault, or [`ALL_FAULTS`].
    pub under: Vec<String>,
    /// How long after the start or the end of such a fault.
    pub within_ms: u64,
}

/// Who has to serve, from the most nodes to the fewest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Servers {
    /// Each running node.
    #[default]
    Each,
    /// Each node of a connected majority.
    Majority,
    /// One node of a connected majority.
    Leader,
    Nobody,
}

crate::named!(Servers { Each = "each", Majority = "majority", Leader = "leader", Nobody = "nobody" });

impl Service {
    pub fn has(&self, f: &str) -> bool {
        self.operations.is_empty() || self.operations.iter().any(|own| own == f)
    }

    /// Whether it holds under faults of this kind.
    pub fn holds_under(&self, kind: &str) -> bool {
        self.under.iter().any(|own| own == kind || own == ALL_FAULTS)
    }
}

impl Promises {
    /// Who serves `f` while no fault is in force: the fewest that a route or a promise names. The majority is then everybody.
    pub fn servers(&self, f: &str) -> Servers {
        let declared = self.serves.iter().filter(|service| service.has(f)).map(|service| service.by);
        let fewest = declared.chain(self.is_routed(f).then_some(Servers::Leader)).max();
        fewest.filter(|by| *by != Servers::Majority).unwrap_or_default()
    }

    pub fn is_routed(&self, f: &str) -> bool {
        self.to_leader.iter().any(|own| own == f)
    }

    /// Demands no more than `by` of any operation.
    pub fn limit_to(&mut self, by: Servers) {
        self.serves.push(Service { by, ..Service::default() });
    }

    /// A workload that names the check `served` says by its `mode` how much service it demands.
    pub fn follow_served(&mut self, mode: &str) {
        match mode {
            "required" => {}
            "optional" => self.limit_to(Servers::Leader),
            _ => self.limit_to(Servers::Nobody),
        }
    }
}
