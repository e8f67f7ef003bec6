//! Whether a write lost in a restart was resent to the node.

use crate::causes::Cause;
use crate::causes::sent::lost_in;
use crate::findings::text::at;
use histories::history::sent::{MAX_REPEATS, MIN_RECOGNISED, SentWrite};
use histories::history::{History, Value};

/// Who sent `value` to `node` after its last restart, or that nobody did.
pub fn sent_since_restart(history: &History, value: &Value, node: &str) -> Cause {
    let Some((since_ns, after)) = last_restart(history, node) else { return Cause::none() };
    let all = history.sent.as_ref().map_or(&[][..], |all| all.of(value));
    let again = all.iter().filter(|sent| &*sent.to == node && sent.time > since_ns);
    let again = again.max_by_key(|sent| (sent.confirmed_ns().is_some(), !sent.lost));
    Cause::of(again, |sent| {
        let then = match (&sent.answer, &sent.asked) {
            (Some(answer), _) => format!(", and {node} answered `{}`", answer.text),
            (None, Some(asked)) => format!(", in its answer to `{asked}`"),
            (None, None) if sent.lost => format!(", and that message was lost{}", lost_in(history, sent)),
            (None, None) => lost_in(history, sent),
        };
        format!("{after} {} sent it to {node} at {}{then}.", sent.from, at(sent.time))
    })
    .or(|| not_sent_since_restart(history, value, node))
}

/// If nobody sent `value` to `node` after its last restart.
pub fn not_sent_since_restart(history: &History, value: &Value, node: &str) -> Cause {
    let Some((since_ns, after)) = last_restart(history, node) else { return Cause::none() };
    let Some(all) = history.all_sent() else { return Cause::none() };
    let to_node = |sent: &SentWrite| &*sent.to == node;
    let came_before = |sent: &&SentWrite| sent.time.max(all.arrival(sent).unwrap_or(0)) < since_ns;
    let came: Vec<&SentWrite> = all.of(value).iter().filter(|sent| to_node(sent)).collect();
    // Later ones may not have been recorded.
    let is_known =
        came.len() < MAX_REPEATS && came.iter().all(came_before) && all.count(to_node) >= MIN_RECOGNISED;
    Cause::when(is_known, || {
        // Responses to queries for a client's read need not be stored.
        let has_others = all.count(|sent| to_node(sent) && sent.time > since_ns && sent.asked.is_none()) > 0;
        let others = if has_others { ", which received other writes" } else { "" };
        format!("{after} no message with it came to {node}{others}.")
    })
}

/// When `node` was last restarted, ns, and the words for the time since.
fn last_restart(history: &History, node: &str) -> Option<(u64, &'static str)> {
    let since_ns = history.last_restart(node, u64::MAX)?;
    let is_only = history.restarts(node).count() == 1;
    Some((since_ns, if is_only { "After the restart" } else { "After the last restart" }))
}
