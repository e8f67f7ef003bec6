//! Elections after which an acknowledged message is lost.

use crate::causes::Cause;
use crate::causes::sent::{came_ns, never_came_between};
use crate::causes::terms::reported;
use crate::facts::reach::answers::leads;
use histories::history::sent::MIN_RECOGNISED;
use histories::history::{History, Op, Value};

/// If the next leader was never sent an acknowledged message that a surviving follower had: that follower should not have
/// voted for it. `name`: the message's name in the text.
pub fn lacked_it(history: &History, acked: &Op, name: &str) -> Cause {
    Cause::of(elected_without(history, acked), |(which, node, term, holder)| {
        let leader = format!("The {which} leader, {node} (term {term})");
        match acked.node.as_deref() == Some(node) {
            true => format!(
                "{leader}, had only passed {name} on as a follower. It was replicated to {holder}, but not to {node}."
            ),
            false => format!("{leader}, had never been sent {name}, though {holder} had."),
        }
    })
}

fn elected_without<'h>(history: &'h History, acked: &Op) -> Option<(&'static str, &'h str, u64, &'h str)> {
    let all = history.all_sent()?;
    let led = || reported(history).filter(|(op, ..)| leads(op));
    let before = led().filter(|(op, ..)| op.invoked_ns <= acked.end_ns()).map(|(.., term)| term).max()?;
    let next = led().filter(|(.., term)| *term > before).min_by_key(|(op, _, term)| (*term, op.end_ns()));
    let (op, node, term) = next?;
    let leader = led().find(|(.., term)| *term == before).map(|(_, leader, _)| leader)?;
    let is_passed_on = acked.node.as_deref() == Some(node);
    let lacks_it = all.count(|sent| &*sent.to == node) >= MIN_RECOGNISED
        && match is_passed_on {
            true => only_passed_on(history, &acked.value, [node, leader], op.end_ns())?,
            false => never_came_between(history, &acked.value, node, (0, op.end_ns())),
        };
    let has_it = |other: &&String| {
        let mut sent = all.of(&acked.value).iter().filter(|sent| *sent.to == ***other);
        sent.any(|sent| {
            let came_ns = came_ns(history, sent).filter(|came_ns| *came_ns < acked.end_ns());
            came_ns.is_some_and(|came_ns| !history.restarted_between(other, came_ns, op.end_ns()))
        })
    };
    // A forwarding follower may have received only the acknowledgement.
    let has_shown = |other: &str| {
        let mut own = history.ops.iter().filter(|op| op.node.as_deref() == Some(other));
        own.any(|op| op.shown_entries().iter().any(|entry| entry.value == acked.value))
    };
    let others = history.contract.nodes.iter();
    let holder = others
        .filter(|other| acked.node.as_deref() != Some(other) || has_shown(other))
        .filter(|other| *other != node && *other != leader)
        .find(has_it)
        .filter(|_| lacks_it)?;
    // Each term has one leader, but not every leader is seen.
    Some((if term == before + 1 { "next" } else { "next known" }, node, term, holder))
}

/// The first node elected in an interval, ns, and its term, unless it restarted since the interval began.
pub fn elected_between(history: &History, from_ns: u64, to_ns: u64) -> Option<(&str, u64)> {
    let led = |until_ns| reported(history).filter(move |(op, ..)| leads(op) && op.end_ns() <= until_ns);
    let before = led(from_ns).map(|(.., term)| term).max()?;
    let (op, node, term) = led(to_ns).find(|(.., term)| *term > before)?;
    (!history.restarted_between(node, from_ns, op.end_ns())).then_some((node, term))
}

/// Whether, by `until_ns`, `node` received `value` at most in the response to forwarding it to `leader`, which is not
/// replication. `None`: no such response.
fn only_passed_on(
    history: &History,
    value: &Value,
    [node, leader]: [&str; 2],
    until_ns: u64,
) -> Option<bool> {
    let all = history.all_sent()?;
    let between = |from: &str, to: &str| all.sent_by(value, from).find(|sent| &*sent.to == to);
    let never_came = |span| never_came_between(history, value, node, span);
    let request = between(node, leader).filter(|request| request.answer.is_some())?;
    let Some(answer) = between(leader, node).filter(|answer| request.is_answered_by(answer)) else {
        return Some(never_came((0, until_ns)));
    };
    let came_ns = all.earliest_arrival(answer);
    Some(never_came((0, came_ns.saturating_sub(1))) && never_came((came_ns + 1, until_ns)))
}
