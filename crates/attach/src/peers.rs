//! Describes the traffic between two nodes if a write was not replicated.

use super::Running;
use histories::history::Value;

/// How many messages are quoted.
const MAX_QUOTED: usize = 3;

/// The first distinct peer messages that contain `value`, if any.
pub(super) fn describe_all(system: &Running, value: &Value) -> Option<String> {
    let shared = &system.shared;
    let sent = shared.sent_so_far().unwrap_or_default();
    let texts =
        sent.of(value).iter().map(|sent| format!("{} sent {}: `{}`", sent.from, sent.to, sent.message));
    let quoted: Vec<String> = histories::unique(texts).take(MAX_QUOTED).collect();
    (!quoted.is_empty()).then(|| format!("{}.", quoted.join("; ")))
}

/// A sentence about the messages with `value` that `from` sent to `to`.
pub(super) fn describe_traffic(system: &Running, value: &Value, from: &str, to: &str) -> String {
    let shared = &system.shared;
    let Some(sent) = shared.sent_so_far() else {
        return format!("What {from} sends {to} is seen only if they run on this machine");
    };
    let messages = || sent.of(value).iter().filter(|sent| &*sent.from == from);
    if let Some(sent) = messages().rfind(|sent| &*sent.to == to) {
        return match &sent.answer {
            Some(answer) => format!("{from} sent {to}: `{}`; {to} answered: `{}`", sent.message, answer.text),
            None => format!("{from} sent {to}: `{}`; {to} has not answered", sent.message),
        };
    }
    let has_reached = |other: &str| {
        let counters = shared.network.counters(from, other).unwrap_or_default();
        counters.connections + counters.bytes > 0
    };
    if has_reached(to) {
        return format!(
            "{from} has sent {to} messages, but none in which the written value can be recognised"
        );
    }
    match messages().next() {
        Some(sent) => format!("{from} has sent {to} nothing, but sent the value to {}", sent.to),
        None if system.nodes.iter().any(|other| has_reached(other)) => {
            format!("{from} has not connected to {to}, but to others")
        }
        None => format!(
            "{from} has not connected to {to} nor to any other node: does it use the addresses of its peers that it is \
             given?"
        ),
    }
}
