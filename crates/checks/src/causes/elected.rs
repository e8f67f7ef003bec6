//! Nodes that were elected although they lacked acknowledged writes.

use crate::causes::Cause;
use crate::causes::shown::is_older;
use crate::causes::terms::reported;
use crate::causes::timeline::Timeline;
use crate::facts::reach::answers::leads;
use crate::facts::{Facts, Write};
use crate::findings::text::written;
use histories::history::sent::MIN_RECOGNISED;
use histories::history::{History, Op, Value};

/// A leader that lacked an acknowledged write when it was elected.
pub struct Elected<'h> {
    pub node: &'h str,
    term: u64,
    /// A follower that had the write, and so should not have voted for it.
    holder: &'h str,
}

/// If the next leader had not received an acknowledged write that a surviving follower had.
pub fn lacked_it(history: &History, acked: &Op) -> Cause {
    let name = written(acked);
    Cause::of(elected_without(history, acked), |Elected { node, term, holder }| {
        let how = match acked.node.as_deref() == Some(node) {
            true => format!(
                "only passed {name} on as a follower. It was replicated to {holder}, but not to {node}"
            ),
            false => format!("never received {name}, though {holder} had"),
        };
        format!("{node} was elected (term {term}) although it lacked an acknowledged write: it had {how}.")
    })
}

/// If the node that took `write` had been elected without an earlier one, which it still lacks in the end. The followers
/// may have applied that, and disagree with their leader from there on.
pub fn lacked_others(facts: &Facts, write: &Write) -> Cause {
    /// Each takes linear time.
    const MAX_TRIED: usize = 20;
    let (history, name) = (facts.history, facts.node_name(write.node));
    let Some(held) = history.final_snapshots().get(name).and_then(|op| op.snapshot()) else {
        return Cause::none();
    };
    let is_lacking = |other: &&Write| {
        let held = held.get(facts.key_name(other.key)).filter(|held| !held.value.is_nil());
        other.acked_ns() < write.op.invoked_ns
            && held.map_or(
                !facts.deletes.may_explain(other.key, u64::MAX),
                |held| matches!(facts.writers(&held.value), [held] if is_older(facts.write(*held), other)),
            )
    };
    let is_elected =
        |other: &&Write| elected_without(history, other.op).is_some_and(|elected| elected.node == name);
    let lacked = facts.writes.iter().rev().filter(is_lacking).take(MAX_TRIED).find(is_elected);
    lacked.map_or_else(Cause::none, |other| lacked_it(history, other.op))
}

pub fn elected_without<'h>(history: &'h History, acked: &Op) -> Option<Elected<'h>> {
    let all = history.all_sent().filter(|_| acked.is_ok() && acked.writes())?;
    let led = || reported(history).filter(|(op, ..)| leads(op));
    let before = led().filter(|(op, ..)| op.invoked_ns <= acked.end_ns()).map(|(.., term)| term).max()?;
    let next = led().filter(|(.., term)| *term > before).min_by_key(|(op, _, term)| (*term, op.end_ns()));
    let (op, node, term) = next?;
    let leader = led().find(|(.., term)| *term == before).map(|(_, leader, _)| leader)?;
    let is_passed_on = acked.node.as_deref() == Some(node);
    let lacks_it = all.count(|sent| &*sent.to == node) >= MIN_RECOGNISED
        && match is_passed_on {
            true => only_passed_on(history, &acked.value, [node, leader], op.end_ns())?,
            false => Timeline::of(history, &acked.value, node).never_came((0, op.end_ns())),
        };
    let has_it = |other: &&String| {
        Timeline::of(history, &acked.value, other).came().any(|(_, came_ns)| {
            came_ns < acked.end_ns() && !history.restarted_between(other, came_ns, op.end_ns())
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
    Some(Elected { node, term, holder })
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
    let never_came = |span| Timeline::of(history, value, node).never_came(span);
    let request = between(node, leader).filter(|request| request.answer.is_some())?;
    let Some(answer) = between(leader, node).filter(|answer| request.is_answered_by(answer)) else {
        return Some(never_came((0, until_ns)));
    };
    let came_ns = all.earliest_arrival(answer);
    Some(never_came((0, came_ns.saturating_sub(1))) && never_came((came_ns + 1, until_ns)))
}
