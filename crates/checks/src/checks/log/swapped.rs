//! Which of two nodes, the sender or the receiver, has two entries in the wrong order.

use super::facts::{Logs, Topic, values};
use crate::causes::Cause;
use crate::causes::timeline::was_received;
use histories::history::hash::FastSet;
use histories::history::sent::{SentWrite, words};
use histories::history::{Op, Value};

/// If `answer` has `then` before `first`, although their only sender has them in the opposite order. The sender is wrong if it
/// alone has them so, unless it numbered them so. Otherwise the receiver is, if they arrived in the sender's order.
pub fn swapped(facts: &Logs, topic: &Topic, answer: &Op, [first, then]: [&Value; 2]) -> Cause {
    let is_in_order = |op: &Op, pair: [&Value; 2]| {
        let [one, other] = pair.map(|value| values(op).position(|shown| shown == value));
        one.zip(other).is_some_and(|(one, other)| one < other)
    };
    let find = || {
        let (node, all) = (answer.node.as_deref()?, facts.history.all_sent()?);
        let came = |value| all.of(value).iter().find(|sent| &*sent.to == node && was_received(sent));
        let (one, other) = (came(first)?, came(then)?);
        let from = &*one.from;
        // A retry or another leader may change a message's position.
        let is_plain = |value: &&Value| {
            topic.message(value).taken().count() == 1
                && all.of(value).iter().all(|sent| &*sent.from == from || &*sent.to == from)
        };
        let holds = [first, then].iter().all(is_plain)
            && is_in_order(topic.finals.get(from)?, [first, then])
            && is_in_order(answer, [then, first]);
        if !holds {
            return None;
        }
        let mut others = topic.finals.iter().filter(|(other, _)| **other != from);
        let is_alone = topic.finals.len() > 2 && others.all(|(_, log)| is_in_order(log, [then, first]));
        let (first, then) = (first.plain(), then.plain());
        match (is_alone, is_numbered_before(one, other)) {
            (true, Some(false)) => Some(format!(
                "{from} alone has {first} before {then}, against the numbers that it gave them: it sent `{}` and `{}`.",
                one.message, other.message
            )),
            (true, None) => Some(format!("{from}, which sent both, alone has {first} before {then}.")),
            (false, Some(false)) => None,
            _ => (all.arrival(one)? < all.arrival(other)?).then(|| {
                format!(
                    "{from} has {first} before {then}, and they came from it to {node} in this order: {node} swapped them itself."
                )
            }),
        }
    };
    Cause::of(find(), |text| text)
}

/// Whether `one` has the lower numbers, if two messages of one form differ in numbers that all agree on their order.
fn is_numbered_before(one: &SentWrite, other: &SentWrite) -> Option<bool> {
    let numbers = |sent: &SentWrite| -> Vec<u64> {
        let words = words(sent.message.as_bytes()).filter(|(_, word)| *word != sent.write.as_bytes());
        words.filter_map(|(_, word)| std::str::from_utf8(word).ok()?.parse().ok()).collect()
    };
    let (one, other) = (numbers(one), numbers(other));
    let mut lower =
        one.iter().zip(&other).filter(|(one, other)| one != other).map(|(one, other)| one < other);
    let first = lower.next().filter(|_| one.len() == other.len())?;
    lower.all(|lower| lower == first).then_some(first)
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
        let mut theirs: FastSet<&Value> = values(other).collect();
        values(op).filter(|value| theirs.remove(value)).collect()
    }
    topic.reference.is_some_and(|log| topic.finals.values().any(|op| common(op, log) != common(log, op)))
}
