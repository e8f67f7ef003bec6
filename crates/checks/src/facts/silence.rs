//! What the silence of a node on its links proves.

use histories::history::{History, Op};

/// Whether a node certainly answered `op` without contacting another one. A response requires a request.
pub fn answered_alone(history: &History, op: &Op) -> bool {
    let sent = history.sent.as_ref().filter(|_| history.bypasses.is_empty());
    sent.zip(op.node.as_deref()).is_some_and(|(sent, node)| sent.was_silent(node, op.invoked_ns, op.end_ns()))
}
