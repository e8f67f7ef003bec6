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
            && (run.history.refusals.contains(&op.index) || run.load.last_call.is_some())
}

/// Whether the node that got `op` is one that owes it. Only the load follows routes; the ending also asks followers.
pub fn is_at_server(run: &Run, op: &Op, load_ends_ns: u64) -> bool {
    run.history.promises.servers(&op.f) == Servers::Each
        || run.history.promises.is_routed(&op.f) && op.invoked_ns < load_ends_ns
}

/// The advice for a system that is not meant to serve `op` at each node.
pub fn leader_advice(run: &Run, op: &Op) -> String {
    let f = performed(op);
    let is_for_each = run.history.promises.servers(f) == Servers::Each;
    let own = || run.history.ops.iter().filter(|it| &*it.f == f && it.node == op.node);
    let mostly_serves = 2 * own().filter(|it| it.is_ok()).count() > own().count();
    // Maelstrom's clients know no leader.
    if !is_for_each
        || mostly_serves
        || run.history.contract.nodes.len() < 2
        || run.history.declared.maelstrom.is_some()
    {
        return String::new();
    }
    format!("; if only the leader serves that, add --set load.route.{f}=leader")
}
