//! Messages that a node acknowledged before it could know that another node has them.
//!
//! With `elect-within`, any majority elects a leader and continues. Had the node been partitioned when it acknowledged such
//! a message, the message would be lost. A fault must hit within milliseconds to show that loss, so the acknowledgement
//! itself is reported. A `write-quorum` says by itself how many copies are promised. Without either, as with a fixed
//! primary, one copy is enough.
//!
//! **Soundness.** Between request and acknowledgement no data left the node and caused a reply, over any path. That holds
//! whatever the messages say. It assumes that nodes replicate over their links, so the node must have been seen to send the
//! message there. A node may also reply by closing a connection, which is not recorded. So either nothing was sent at all,
//! or the message had an answer, which came too late.

use super::anomaly::{LogAnomaly, LogViolation};
use super::facts::Logs;
use crate::causes::Cause;
use crate::facts::reach::transfers::Transfers;
use crate::findings::text::{brief, times};
use histories::history::sent::{FILE_NAME, MESSAGES_FILE_NAME, SentWrite};
use histories::history::{History, Impact, Op};

/// Whether the run tests that the log survives the failure of a node.
fn is_promised(history: &History) -> bool {
    let contract = &history.contract;
    let fails = [Impact::EndsProcess, Impact::PausesProcess, Impact::CutsLink];
    contract.write_quorum.map_or(contract.elect_within_ms.is_some(), |copies| copies > 1)
        && contract.nodes.len() >= 3
        && !contract.shares
        && history.faults.iter().any(|fault| fault.does(&fails))
}

/// The caveat for a run that promises copies, but in which [`find`] cannot find anything.
pub fn unseen(history: &History) -> Option<String> {
    if !is_promised(history) || Transfers::new(history).are_known() {
        return None;
    }
    let why = match history.sent {
        None => format!("{FILE_NAME} and {MESSAGES_FILE_NAME} of the run are not beside its history.jsonl"),
        Some(_) if !history.bypasses.is_empty() => "nodes bypassed their links".to_owned(),
        Some(_) => format!("{MESSAGES_FILE_NAME} is missing or does not list every message"),
    };
    Some(format!("whether messages were acknowledged before they were replicated was not checked: {why}"))
}

/// Finds them only in runs that promise copies.
pub fn find<'h>(facts: &'h Logs) -> Vec<LogViolation<'h>> {
    let (history, contract) = (facts.history, &facts.history.contract);
    if !is_promised(history) {
        return Vec::new();
    }
    let transfers = Transfers::new(history);
    let is_early = |op: &Op| {
        let Some(node) = contract.nodes.iter().position(|node| op.node.as_deref() == Some(node)) else {
            return false;
        };
        let [sent_ns, back_ns] = transfers.round_trip(node, op.invoked_ns);
        let is_known = |sent: &SentWrite| sent_ns > op.end_ns() || sent.answer.is_some();
        back_ns > op.end_ns() && sent_by_node(history, op).any(is_known)
    };
    let messages =
        facts.topics.iter().flat_map(|topic| topic.messages.values().map(move |message| (topic, message)));
    let found = messages.filter_map(|(topic, message)| {
        let acked = message.acked().filter(|op| !history.asked_first.contains_key(&op.index))?;
        // Another request may have replicated it.
        let is_only = message.ops.iter().all(|op| op.index == acked.index || op.invoked_ns > acked.end_ns());
        let anomaly = LogAnomaly::Unreplicated(acked);
        (is_only && is_early(acked)).then_some(LogViolation { topic, anomaly })
    });
    found.collect()
}

/// The messages in which the node that took `op` sent its value to others.
fn sent_by_node<'h>(history: &'h History, op: &'h Op) -> impl Iterator<Item = &'h SentWrite> {
    let known = history.sent.as_ref().zip(op.node.as_deref());
    known.into_iter().flat_map(|(all, node)| all.sent_by(&op.value, node))
}

pub fn story(history: &History, op: &Op) -> String {
    let (node, value) = (op.node.as_deref().unwrap_or("?"), op.value.plain());
    let [asked, acked] = times([op.invoked_ns, op.end_ns()]);
    let harm = match history.contract.write_quorum.filter(|_| history.contract.elect_within_ms.is_none()) {
        Some(copies) => format!("`write-quorum` promises {copies} copies of an acknowledged message."),
        None => format!("If {node} fails at such a moment, the next leader may lack the message."),
    };
    format!(
        "{node} was given {value} at {asked} and acknowledged it at {acked}, before any other node can have confirmed it. {harm}"
    )
}

/// When the node sent the message, and when that was answered.
pub fn cause(history: &History, op: &Op) -> Cause {
    let name = brief(&op.value);
    let sent = || sent_by_node(history, op).filter(|_| history.all_sent().is_some());
    let answered = sent().filter_map(|sent| Some((sent.answer.as_ref()?.time, sent)));
    let answered = answered.min_by_key(|(answered_ns, _)| *answered_ns).filter(|(ns, _)| *ns > op.end_ns());
    Cause::of(sent().next().filter(|sent| sent.time > op.end_ns()), |sent| {
        let [acked, sent_at] = times([op.end_ns(), sent.time]);
        format!("{} acknowledged {name} at {acked}, and sent it to another node only at {sent_at}.", sent.from)
    })
    .or_of(answered, |(answered_ns, sent)| {
        let [sent_at, acked, answered] = times([sent.time, op.end_ns(), answered_ns]);
        format!(
            "{} sent {name} to {} at {sent_at}, and did not wait for the answer: it acknowledged at {acked}, and {1} answered at \
             {answered}.",
            sent.from, sent.to
        )
    })
}
