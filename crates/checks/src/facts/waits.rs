//! Whether an operation was left waiting, and whether a busy machine may be the reason.

use histories::history::{History, Op};

/// An operation that failed after this long was left waiting, not refused, ns.
const WAITED_NS: u64 = 250_000_000;
/// How far back waits for a CPU may explain a quick error, such as that of a node that has lost its leader, ns.
const LATELY_NS: u64 = 1_000_000_000;

pub(crate) fn has_waited(op: &Op) -> bool {
    op.returned_ns().is_some_and(|ns| ns.saturating_sub(op.invoked_ns) >= WAITED_NS)
}

/// Whether the nodes and the harness ran for most of the time of `op`. A node may wait for any other one.
pub(crate) fn had_cpu(history: &History, op: &Op) -> bool {
    let from_ns = op.invoked_ns.saturating_sub(if has_waited(op) { 0 } else { LATELY_NS });
    let to_ns = op.returned_ns().unwrap_or(op.invoked_ns);
    let of_nodes = history.lives.keys().map(|node| history.waited_ns(node, from_ns, to_ns));
    2 * of_nodes.fold(history.harness_waited_ns(from_ns, to_ns), u64::max) <= to_ns - from_ns
}
