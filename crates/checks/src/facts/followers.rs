//! Nodes that may refuse operations because another one leads.

use histories::history::{History, Level, Op};

/// Whether a node ever said that it does not lead or that another node does.
pub fn follows(history: &History, node: &str) -> bool {
    history.ops.iter().any(|op| names_another(op) && op.node.as_deref() == Some(node))
}

/// Whether the answer to `op` says so.
pub fn names_another(op: &Op) -> bool {
    refers(op) || op.claim.as_ref().is_some_and(|claim| claim.role.is_some() && !claim.leads())
}

/// Whether the answer to `op` is a reason to refuse it, whatever other followers serve. A role alone is none, as some nodes put
/// theirs into every answer. The exception is the read of a session, which a follower has to refuse while it lags.
pub fn defers_to_leader(op: &Op) -> bool {
    refers(op) || op.level() == Some(Level::Session) && names_another(op)
}

/// Whether `op` is one of the operations that clients send `to_leader`.
pub(crate) fn is_routed(op: &Op, to_leader: &[String]) -> bool {
    to_leader.iter().any(|f| **f == *op.f)
}

/// Whether the answer to `op` names another node as the leader.
pub(crate) fn refers(op: &Op) -> bool {
    op.claim.as_ref().is_some_and(|claim| claim.leader.is_some() && claim.leader != op.node)
}
