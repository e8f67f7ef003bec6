//! What the [`Promises`](histories::history::promises::Promises) of a run demand of its operations. The checks of service and the
//! evidence both ask here, so that they agree on who owed what.

pub mod duty;
pub mod finals;
mod unpromised;

pub use unpromised::unpromised;

use crate::Run;
use histories::history::Op;
use histories::history::promises::Servers;

/// The name of the operation that `op` performs, also if it is a probe.
pub fn performed(op: &Op) -> &str {
    op.probed().unwrap_or(&op.f)
}

/// Whether `op` has ended as it may at a working node: it is refused as a compare-and-set may be, or waits for a lock.
pub fn may_end_so(run: &Run, op: &Op) -> bool {
    op.is_ok()
        || run.load.spec(performed(op)).may_fail
            && (run.refusals.contains(&op.index) || run.load.last_call.is_some())
}

/// The advice for a system that is not meant to serve `op` at each node.
pub fn leader_advice(run: &Run, op: &Op) -> String {
    let f = performed(op);
    let is_for_each = run.promises.servers(f) == Servers::Each;
    // Maelstrom's clients know no leader.
    if !is_for_each || run.history.contract.nodes.len() < 2 || run.maelstrom.is_some() {
        return String::new();
    }
    format!("; if only the leader serves that, add --set load.route.{f}=leader")
}
