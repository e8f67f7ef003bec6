//! What an anomaly rests on besides its operations.

/// Operations are named by their indices.
#[derive(Clone, Debug, PartialEq)]
pub enum Premise {
    /// The nodes had all that the workload gives them, and nothing else wrote to them.
    AsPlanned,
    /// The harness has not stood still, from some time before the proof on.
    Timely,
    /// The nodes and the harness had a CPU during this operation.
    HadCpu(u64),
    /// The answer to this operation was understood.
    Understood(u64),
    /// The nodes ran, and could be reached.
    NodesRan,
    /// No command of the user has restarted a node unseen.
    NoUnseenRestart,
    /// The proof has a final answer, given while all nodes that may hold data ran.
    IsFinal,
    /// A copy of what is missing has survived.
    CopySurvived(Missing),
    /// No node without clients has lost data between these times, ns.
    NothingLostBehind(u64, u64),
    /// No node without clients is a replica, votes or passes messages on.
    OnlyMembersCount,
    /// A majority of the members needed nobody else, and nobody else disturbed it.
    MajoritySufficed,
}

/// An anomaly as an answer that lacks something.
#[derive(Clone, Debug, PartialEq)]
pub struct Missing {
    /// The operation that ended last.
    pub(crate) last: Option<u64>,
    /// When the first of the others began. `None`: nothing earlier matters, as for a value that nobody wrote.
    pub(crate) since_ns: Option<u64>,
    /// What is missing was not written before this.
    pub(crate) written_ns: u64,
    /// The write that is missing, if the proof tells.
    pub(crate) write: Option<u64>,
    /// Whether the nodes have had their time to mend it.
    pub(crate) is_final: bool,
    /// Whether its check promises the same whichever nodes are killed.
    pub(crate) ignores_kills: bool,
}
