//! Elections after which an acknowledged message is lost.

use crate::causes::Cause;
use crate::causes::sent::{came_ns, never_came_between};
use crate::causes::terms::reported;
use crate::facts::reach::answers::leads;
use histories::history::sent::MIN_RECOGNISED;
use histories::history::{History, Op};

/// If the node that led next after a message was acknowledged had never been sent it, while another one had, and kept
/// running: it should not have voted for a log that lacks the message. `name`: the word for it in the text.
pub fn lacked_it(history: &History, acked: &Op, name: &str) -> Cause {
    Cause::of(elected_without(history, acked), |(which, node, term, holder)| {
        format!("The {which} leader, {node} (term {term}), had never been sent {name}, though {holder} had.")
    })
}

fn elected_without<'h>(history: &'h History, acked: &Op) -> Option<(&'static str, &'h str, u64, &'h str)> {
    let all = history.all_sent()?;
    let led = || reported(history).filter(|(op, ..)| leads(op));
    let before = led().filter(|(op, ..)| op.invoked_ns <= acked.end_ns()).map(|(.., term)| term).max()?;
    let next = led().filter(|(.., term)| *term > before).min_by_key(|(op, _, term)| (*term, op.end_ns()));
    let (op, node, term) = next?;
    let lacks_it = acked.node.as_deref() != Some(node)
        && all.count(|sent| &*sent.to == node) >= MIN_RECOGNISED
        && never_came_between(history, &acked.value, node, (0, op.end_ns()));
    let has_it = |other: &&String| {
        let mut sent = all.of(&acked.value).iter().filter(|sent| *sent.to == ***other);
        sent.any(|sent| {
            let came_ns = came_ns(history, sent).filter(|came_ns| *came_ns < acked.end_ns());
            came_ns.is_some_and(|came_ns| !history.restarted_between(other, came_ns, op.end_ns()))
        })
    };
    let others = history
        .contract
        .nodes
        .iter()
        .filter(|other| acked.node.as_ref().is_none_or(|node| **node != ***other));
    let holder = others.filter(|other| *other != node).find(has_it).filter(|_| lacks_it)?;
    // Each term has one leader, but not every leader is seen.
    Some((if term == before + 1 { "next" } else { "next known" }, node, term, holder))
}
