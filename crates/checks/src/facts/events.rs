//! The writes and observations that [`Facts`](super::Facts) indexes, and their ids.

use crate::facts::stamp::Stamp;
use histories::history::{Level, Name, Op, Outcome, Value};

/// Index of a node in [`Facts::nodes`](crate::facts::Facts::nodes).
pub type NodeId = u32;

/// Index of a key in [`Facts::keys`](crate::facts::Facts::keys).
pub type KeyId = u32;

/// Index into [`Facts::writes`](crate::facts::Facts::writes).
pub type WriteId = u32;

/// Index into [`Facts::observations`](crate::facts::Facts::observations).
pub type ObservationId = u32;

/// Number of earlier restarts of a node: a life is the time between two restarts.
pub type LifeId = u32;

/// A write or delete that was invoked, whatever its outcome.
pub struct Write<'h> {
    pub op: &'h Op,
    /// The node that received the request.
    pub node: NodeId,
    pub key: KeyId,
    pub stamp: Option<Stamp>,
    /// The observation that showed the version; `None` if the acknowledgement did.
    pub version_source: Option<ObservationId>,
    /// The observation of this write that returned first.
    pub first_shown: Option<ObservationId>,
}

/// Whether the answer says that too few replicas took the request.
pub fn missed_quorum(op: &Op) -> bool {
    op.claim().is_some_and(|claim| claim.achieved == Some(false))
}

impl Write<'_> {
    pub fn acked(&self) -> bool {
        self.op.is_ok()
    }

    /// Whether it was answered with `ok`, and without the claim that its quorum was missed.
    pub fn acked_by_quorum(&self) -> bool {
        self.acked() && !missed_quorum(self.op)
    }

    /// Whether the answer says that a leader took it.
    pub fn led(&self) -> bool {
        self.op.claim().is_some_and(|claim| claim.leader.is_some() || claim.term.is_some())
    }

    pub fn deletes(&self) -> bool {
        self.op.f == Name::DELETE
    }

    /// Whether it is a delete that may have taken effect.
    pub fn may_delete(&self) -> bool {
        self.deletes() && self.op.outcome != Outcome::Fail
    }

    /// Time of the acknowledgement; `u64::MAX` if there is none.
    pub fn acked_ns(&self) -> u64 {
        self.op.end_ns()
    }
}

/// What a node showed for one key, in a read or a snapshot.
pub struct Observation<'h> {
    pub op: &'h Op,
    /// The node that answered.
    pub node: NodeId,
    pub key: KeyId,
    /// [`Value::Nil`] if the node has no such key.
    pub value: &'h Value,
    /// The only write of this value to any key; `None` if there is none or more than one.
    pub writer: Option<WriteId>,
    /// The version, shown or inferred; `None` for a missing key.
    pub stamp: Option<Stamp>,
    /// Whether the answer itself contained the timestamp.
    pub explicit: bool,
    /// Whether it shows the state of the answering node itself: a snapshot entry or a plain read.
    pub(super) local: bool,
}

impl Observation<'_> {
    pub fn is_nil(&self) -> bool {
        self.value.is_nil()
    }

    pub fn is_local(&self) -> bool {
        self.local
    }

    pub fn is_at(&self, level: Level) -> bool {
        self.op.level() == Some(level)
    }

    pub fn asked_ns(&self) -> u64 {
        self.op.invoked_ns
    }

    pub fn answered_ns(&self) -> u64 {
        self.op.end_ns()
    }
}

/// Evidence of what a node held.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Witness {
    Write(WriteId),
    Observation(ObservationId),
}
