//! Runs whose clients chose their nodes by themselves, as the drivers of replica sets do.
//!
//! Their operations name no node. If that was noticed only during the run, the earlier ones name the node that they were meant
//! for, which may not be the one that performed them.

use histories::history::History;

/// Whether the history is of such a run.
pub fn hides_nodes(history: &History) -> bool {
    !history.phases.is_empty() && history.ops.iter().any(|op| op.node.is_none() && op.is_load())
}

/// In such a run, takes the nodes from all operations of the load, so that none is blamed for what another one did.
pub fn note(history: &mut History) {
    if hides_nodes(history) {
        history.ops.iter_mut().filter(|op| op.is_load()).for_each(|op| op.node = None);
        history.asked_first.clear();
    }
}
