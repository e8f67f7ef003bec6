//! Nodes that reordered entries received in the correct order.

use super::facts::{Logs, Topic};
use crate::causes::Cause;
use histories::history::hash::FastSet;
use histories::history::{Op, Value};

/// If `answer` has `then` before `first`, although their only sender has them in the opposite order and they arrived in that
/// order.
pub fn swapped(facts: &Logs, topic: &Topic, answer: &Op, [first, then]: [&Value; 2]) -> Cause {
    let is_in_order = |op: &Op, pair: [&Value; 2]| {
        let [one, other] =
            pair.map(|value| op.shown_entries().iter().position(|entry| entry.value == *value));
        one.zip(other).is_some_and(|(one, other)| one < other)
    };
    let find = || {
        let (node, all) = (answer.node.as_deref()?, facts.history.all_sent()?);
        let came = |value| all.of(value).iter().find(|sent| &*sent.to == node && !sent.lost);
        let (one, other) = (came(first)?, came(then)?);
        let from = &*one.from;
        // A retry or another leader may change a message's position.
        let is_plain = |value: &&Value| {
            topic.messages.get(value).is_some_and(|message| message.taken().count() == 1)
                && all.of(value).iter().all(|sent| &*sent.from == from || &*sent.to == from)
        };
        let holds = [first, then].iter().all(is_plain)
            && all.arrival(one)? < all.arrival(other)?
            && is_in_order(topic.finals.get(from)?, [first, then])
            && is_in_order(answer, [then, first]);
        holds.then_some((node, from))
    };
    Cause::of(find(), |(node, from)| {
        let (first, then) = (first.plain(), then.plain());
        format!(
            "{from} has {first} before {then}, and they came from it to {node} in this order: {node} swapped them itself."
        )
    })
}

/// [`swapped`], for any adjacent pair early in these answers: two messages sent together prove nothing.
pub fn any_swapped(facts: &Logs, topic: &Topic, answers: [&Op; 2]) -> Cause {
    /// A pair may take linear time.
    const MAX_PAIRS: usize = 500;
    let pairs = answers
        .into_iter()
        .flat_map(|op| op.shown_entries().windows(2).take(MAX_PAIRS).map(move |pair| (op, pair)));
    pairs.fold(Cause::none(), |known, (op, pair)| {
        known.or(|| swapped(facts, topic, op, [&pair[1].value, &pair[0].value]))
    })
}

/// Whether two final logs have messages in different orders.
pub fn orders_differ(topic: &Topic) -> bool {
    fn common<'h>(op: &'h Op, other: &Op) -> Vec<&'h Value> {
        let mut theirs: FastSet<&Value> = other.shown_entries().iter().map(|entry| &entry.value).collect();
        op.shown_entries().iter().map(|entry| &entry.value).filter(|value| theirs.remove(value)).collect()
    }
    topic.reference().is_some_and(|log| topic.finals.values().any(|op| common(op, log) != common(log, op)))
}
