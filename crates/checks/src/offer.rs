//! What works with what. Faults, checks, commands and keys each name the capabilities that they need, and [`Offer::refusal`] compares
//! these with what a run has. That gives the error before a run, the `unknown` on a stored one, and `docs/reference/compatibility.md`.

use Capability::*;

/// A run of equal nodes on this machine has them all.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Capability {
    Processes,
    /// A write quorum makes up for it.
    Restarts,
    OwnCluster,
    Links,
    Messages,
    Tracer,
    Folders,
    Sandbox,
    NamedNodes,
    FixedMembers,
    WholeReplicas,
    Simulator,
}

impl Capability {
    /// Words that follow "it needs".
    pub fn what(self) -> &'static str {
        match self {
            Processes => "nodes that the harness starts and watches",
            Restarts => "to see restarts, or a `write-quorum`",
            OwnCluster => "a cluster without other data",
            Links => "control of the network between nodes",
            Messages => "all messages to pass through the harness",
            Tracer => "to trace the nodes' system calls",
            Folders => "the nodes' files on this machine",
            Sandbox => "namespaces for the nodes on this machine",
            NamedNodes => "to know which node performs each operation",
            FixedMembers => "all nodes to be replicas throughout",
            WholeReplicas => "each node to hold all keys",
            Simulator => "to run all programs in one sandbox of its own",
        }
    }
}

/// A backend, or a shape of the cluster or its clients, with which a run lacks some capabilities.
#[derive(Debug, PartialEq, Eq)]
pub struct Setting {
    /// Words that follow "does not work with".
    pub name: &'static str,
    /// The key of a workload that chooses it. A flag for that key has its last word.
    pub key: &'static str,
    lacks: &'static [Capability],
}

pub static HOSTS: Setting =
    Setting { name: "nodes on hosts", key: "cluster.hosts", lacks: &[Messages, Folders, Sandbox, Simulator] };
pub static EXTERNAL: Setting = Setting {
    name: "a cluster that already runs",
    key: "cluster.at",
    lacks: &[Processes, Restarts, OwnCluster, Links, Messages, Tracer, Sandbox, Simulator],
};
pub static FAILOVER: Setting = Setting {
    name: "a client program that chooses the node by itself",
    key: "client.failover",
    lacks: &[NamedNodes],
};
pub static MEMBERS: Setting = Setting {
    name: "spares, joins, leaves or nodes without clients",
    key: "members",
    lacks: &[FixedMembers],
};
pub static SHARDS: Setting =
    Setting { name: "a cluster of shards", key: "group.shard", lacks: &[WholeReplicas, FixedMembers] };
pub static IMAGES: Setting = Setting { name: "nodes in images", key: "cluster.image", lacks: &[Simulator] };
pub static HOST_NETWORK: Setting =
    Setting { name: "nodes on this machine's network", key: "cluster.host-network", lacks: &[Simulator] };
pub static PACKETS: Setting = Setting { name: "TCP as packets", key: "cluster.tcp", lacks: &[Simulator] };
pub static SETTINGS: [&Setting; 8] =
    [&HOSTS, &EXTERNAL, &FAILOVER, &MEMBERS, &SHARDS, &IMAGES, &HOST_NETWORK, &PACKETS];

impl Setting {
    /// The first of `needs` that it lacks.
    pub fn lack(&self, needs: &[Capability]) -> Option<Capability> {
        needs.iter().copied().find(|need| self.lacks.contains(need))
    }
}

/// The capabilities of one run.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Offer(Vec<&'static Setting>);

impl Offer {
    pub fn with(mut self, setting: &'static Setting, applies: bool) -> Self {
        self.0.extend(applies.then_some(setting));
        self
    }

    pub fn has(&self, capability: Capability) -> bool {
        self.obstacle(&[capability]).is_none()
    }

    /// The first of its settings that lacks one of `needs`.
    pub fn obstacle(&self, needs: &[Capability]) -> Option<&'static Setting> {
        self.0.iter().copied().find(|setting| setting.lack(needs).is_some())
    }

    /// Why something with these `needs` is not possible, as words that follow its name.
    pub fn refusal(&self, needs: &[Capability]) -> Option<String> {
        let setting = self.obstacle(needs)?;
        Some(format!("does not work with {}: it needs {}", setting.name, setting.lack(needs)?.what()))
    }
}
