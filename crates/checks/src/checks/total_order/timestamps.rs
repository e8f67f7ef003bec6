//! Sender timestamps, where messages are JSON and a numeric field determines the order.
//!
//! In Lamport's algorithm that is expected, and a process delivered too early. Where receivers propose timestamps, it shows
//! that the proposals are ignored.

use super::facts::{Broadcasts, MessageId, ProcessId, Sequence};
use super::repeated::disagreements;
use crate::causes::Cause;

/// Minimum number of own messages that senders held back for a lower number. Fewer may fit any number in a message by chance.
const MIN_HELD_BACK: usize = 20;
/// Minimum number of pairs for the statement that processes disagree only on equal numbers.
const MIN_TIES: usize = 5;

/// If the order follows a number that senders give their messages: how `processes` deviated from it. The first process
/// delivered `messages` in this order, the second in the other.
pub fn senders_decide(facts: &Broadcasts, processes: [ProcessId; 2], messages: [MessageId; 2]) -> Cause {
    // The first messages may be part of group formation.
    let last = (0..facts.messages.len()).rev().find_map(|id| first_sent(facts, id));
    let Some((_, text)) = last else { return Cause::none() };
    let cause = numbers(text).find_map(|(name, _)| {
        let number = |id| Some(numbers(first_sent(facts, id)?.1).find(|(other, _)| *other == name)?.1);
        let held_back = facts.sequences.iter().map(|sequence| held_back(facts, sequence, &number));
        let held_back = held_back.sum::<Option<usize>>().filter(|count| *count >= MIN_HELD_BACK)?;
        let pairs = disagreements(facts, processes[0], processes[1]);
        let mut all = std::iter::once(messages).chain(pairs.iter().copied());
        let differs = |pair: &[MessageId; 2]| Some(number(pair[0])? != number(pair[1])?);
        let Some(pair) = all.clone().find(|pair| differs(pair) == Some(true)) else {
            // `pairs` has only neighbours.
            let is_sorted = |process: &ProcessId| {
                facts.sequences[*process].items.iter().filter_map(|(id, _)| number(*id)).is_sorted()
            };
            let are_ties = pairs.len() >= MIN_TIES
                && all.all(|pair| differs(&pair) == Some(false))
                && processes.iter().all(is_sorted);
            return are_ties.then_some(format!(
                "Both messages have `{name}` {}. The `{name}` decides the order, and the two nodes disagree only where it is equal: \
                 on {} pairs.",
                number(messages[0])?,
                pairs.len()
            ));
        };
        let wrong = usize::from(number(pair[0]) < number(pair[1]));
        let other = if pair == messages { "" } else { "in another pair " };
        let [higher, lower] = [pair[wrong], pair[1 - wrong]];
        Some(format!(
            "The `{name}` that a sender gives its message decides the order, whatever the others answer: senders held {held_back} of \
             their own messages back for a lower one, and none for a higher one. But {other}{} delivered {} (`{name}` {}) before {} \
             (`{name}` {}).",
            facts.sequences[processes[wrong]].node,
            facts.name(higher),
            number(higher)?,
            facts.name(lower),
            number(lower)?,
        ))
    });
    Cause::of(cause, |cause| cause)
}

/// How many of its own messages a process delivered right after one that was sent later and has a lower number. `None`: it
/// delivered one after a higher number.
fn held_back(
    facts: &Broadcasts,
    sequence: &Sequence,
    number: &dyn Fn(MessageId) -> Option<u64>,
) -> Option<usize> {
    let (mut highest, mut count) = (0, 0);
    let mut before = None;
    for (id, _) in &sequence.items {
        let Some(((sent_ns, _), number)) = first_sent(facts, *id).zip(number(*id)) else { continue };
        let is_own = facts.is_own(*id, sequence.node);
        if is_own && number < highest {
            return None;
        }
        count += usize::from(is_own && before.is_some_and(|(ns, lower)| ns > sent_ns && lower < number));
        (highest, before) = (highest.max(number), (!is_own).then_some((sent_ns, number)));
    }
    Some(count)
}

/// When the sender first sent a message to another node, ns, and what it sent.
fn first_sent<'h>(facts: &Broadcasts<'h>, message: MessageId) -> Option<(u64, &'h str)> {
    let op = facts.messages[message].ops[0];
    let sent = facts.history.all_sent()?.first_from(&op.value, op.node.as_deref()?)?;
    Some((sent.time, &sent.message))
}

/// The fields of a JSON text that are whole numbers. The text may be shortened at both ends.
fn numbers(text: &str) -> impl Iterator<Item = (&str, u64)> {
    text.match_indices("\":").filter_map(|(at, _)| {
        let (_, name) = text[..at].rsplit_once('"')?;
        let (number, _) = text[at + 2..].split_once([',', '}'])?;
        Some((name, number.trim().parse().ok()?))
    })
}
