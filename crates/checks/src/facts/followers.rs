//! Nodes that may refuse operations because another one leads.

use histories::history::{History, Op};

/// Whether a node ever said that it does not lead or that another node does.
pub fn follows(history: &History, node: &str) -> bool {
    history.ops.iter().any(|op| names_another(op) && op.node.as_deref() == Some(node))
}

/// Whether the answer to `op` says so.
pub fn names_another(op: &Op) -> bool {
    refers(op) || op.claim().is_some_and(|claim| claim.role.is_some() && !claim.leads())
}

/// Whether the answer to `op` names another node as the leader.
pub(crate) fn refers(op: &Op) -> bool {
    op.claim().is_some_and(|claim| claim.leader.is_some() && claim.leader != op.node)
}
