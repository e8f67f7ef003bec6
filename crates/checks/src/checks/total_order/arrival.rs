//! When a message reached a process, as the links show it.

use super::facts::{Broadcasts, MessageId, ProcessId};
use histories::history::sent::SentWrite;

/// The messages that may have brought `message` to `process`. Excludes those received before its restart.
pub(super) fn brought<'h>(
    facts: &Broadcasts<'h>,
    message: MessageId,
    process: ProcessId,
) -> Vec<&'h SentWrite> {
    let (node, life) = (facts.sequences[process].node, facts.sequences[process].life);
    let Some(all) = facts.history.sent.as_ref() else { return Vec::new() };
    let started_ns =
        facts.history.lives.get(node).and_then(|lives| lives.get(life)).map(|life| life.started_ns);
    let mut sent = all.brought(facts.value(message), node);
    sent.retain(|sent| life == 0 || all.earliest_arrival(sent) >= started_ns.unwrap_or_default());
    sent
}

/// First arrival of a message at a process, ns, if known. Own messages arrive with the request.
pub(super) fn came(facts: &Broadcasts, message: MessageId, process: ProcessId) -> Option<u64> {
    let node = facts.sequences[process].node;
    if facts.is_own(message, node) {
        return facts.messages[message].asked_ns();
    }
    let all = facts.history.sent.as_ref()?;
    let sent = brought(facts, message, process).into_iter();
    sent.filter(|sent| !sent.lost).find_map(|sent| all.arrival(sent))
}
