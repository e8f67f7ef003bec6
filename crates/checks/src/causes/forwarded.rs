//! Distinguishes forwarding of log messages to the leader from replication.

use histories::history::sent::SentWrite;
use histories::history::{History, Op, SentWrites, Value};

/// The requests carrying an acknowledged log message that `node` answered since the client's successful attempt, if any.
/// They are not responses to `node`, even if it forwarded the message; an earlier attempt may have been discarded.
pub fn replicated<'h>(history: &'h History, value: &Value, node: &str) -> Option<Vec<&'h SentWrite>> {
    let acked = history.ops.iter().find(|op| &*op.f == "publish" && op.is_ok() && op.value == *value)?;
    let all = history.sent.as_ref()?;
    let brought = all.brought(value, node);
    let is_request = |sent: &SentWrite| &*sent.to == node && sent.answer.is_some() && !sent.is_misdirected();
    let sent = all.of(value).iter().filter(|sent| is_request(sent) || brought.contains(sent));
    let sent: Vec<&SentWrite> = sent.filter(|sent| sent.time >= acked.invoked_ns).collect();
    sent.iter().any(|sent| is_request(sent)).then_some(sent)
}

/// The only node to which `op` was forwarded, if it responded in time and sent it to a third.
pub fn forwarded_to<'h>(all: &'h SentWrites, op: &Op) -> Option<&'h str> {
    let node = op.node.as_deref()?;
    let own = || all.sent_by(&op.value, node);
    let first = own().next().filter(|first| first.confirmed_ns().is_some_and(|ns| ns <= op.end_ns()))?;
    let is_replicated = all.sent_by(&op.value, &first.to).any(|sent| sent.to != first.from);
    (&*op.f == "publish" && is_replicated && own().all(|sent| sent.to == first.to)).then_some(&first.to)
}
