//! Uncommitted entries: accepted by a leader shortly before it was deposed, and never replicated by it.

use super::facts::{Logs, Topic, values};
use crate::causes::Cause;
use crate::causes::terms::reported;
use crate::facts::reach::answers::leads;
use crate::findings::text::at;
use histories::history::sent::MIN_RECOGNISED;
use histories::history::{Entry, Op, Value};

/// A message that only a deposed leader had.
struct Uncommitted {
    /// When it was first published, ns.
    taken_ns: u64,
    /// The leader's term at that time.
    term: u64,
    /// Earliest possible receipt by another node, ns.
    spread_ns: u64,
}

impl Uncommitted {
    fn find(facts: &Logs, topic: &Topic, node: &str, value: &Value) -> Option<Self> {
        let (history, all) = (facts.history, facts.history.all_sent()?);
        let mut requests = topic.messages.get(value)?.taken();
        let first = requests.next().filter(|op| !op.is_ok())?;
        let is_here = |op: &Op| op.node.as_deref() == Some(node);
        let taken_ns = match is_here(first) {
            true => first.invoked_ns,
            // A follower has forwarded it.
            false => {
                all.of(value).first().filter(|sent| &*sent.to == node).and_then(|sent| all.arrival(sent))?
            }
        };
        let sent = all.of(value).iter().filter(|sent| &*sent.to != node && !sent.lost);
        let came = sent.map(|sent| all.earliest_arrival(sent));
        let again = requests.filter(|op| !is_here(op)).map(|op| op.invoked_ns);
        let spread_ns = came.chain(again).min().unwrap_or(u64::MAX);
        // A node that has stepped down may not have put it in its log.
        let own = || reported(history).filter(|(_, other, _)| *other == node);
        let (before, _, term) = own().rfind(|(op, ..)| op.end_ns() <= taken_ns)?;
        let (after, _, next) = own().find(|(op, ..)| op.invoked_ns >= taken_ns)?;
        let is_deposed =
            reported(history).any(|(op, _, later)| later > term && leads(op) && op.end_ns() < spread_ns);
        (leads(before) && leads(after) && next == term && is_deposed).then_some(Uncommitted {
            taken_ns,
            term,
            spread_ns,
        })
    }
}

/// If `answer` has `value` as an entry that was never committed: before any other node had it, or instead of `rival`, which was
/// acknowledged before that.
pub fn shows_uncommitted(
    facts: &Logs,
    topic: &Topic,
    answer: &Op,
    value: &Value,
    rival: Option<&Value>,
) -> Cause {
    let find = || {
        let (node, all) = (answer.node.as_deref()?, facts.history.all_sent()?);
        let entries = answer.shown_entries();
        let place = entries.iter().position(|entry| entry.value == *value)?;
        let own = Uncommitted::find(facts, topic, node, value)?;
        let rival = rival.filter(|rival| entries[..place].iter().all(|entry| entry.value != **rival));
        let rival_ns = rival.and_then(|rival| topic.messages.get(rival)?.acked_ns()).unwrap_or(u64::MAX);
        if answer.end_ns().min(rival_ns) >= own.spread_ns
            || all.count(|sent| &*sent.from == node) < MIN_RECOGNISED
        {
            return None;
        }
        let last = topic.finals.get(node)?.shown_entries();
        let at_end = match entries[place].offset {
            Some(offset) => last.iter().position(|entry| entry.offset == Some(offset)),
            None => facts.limit.is_none().then_some(place),
        }?;
        let then = match last.get(at_end).is_some_and(|entry| entry.value == *value) {
            true if topic.is_equal() => return None,
            true => how_many_kept(facts, topic, node, own.term, (last, at_end)),
            false => format!(
                "showed it at {} although it was not committed, and replaced it later",
                at(answer.end_ns())
            ),
        };
        Some(format!(
            "{node} took {} at {} as the leader of term {}, and no other node had got it from {node} when a later term had a leader. \
             {node} {then}.",
            value.plain(),
            at(own.taken_ns),
            own.term
        ))
    };
    Cause::of(find(), |text| text)
}

/// How many uncommitted entries of `term` follow each other in a final log, which has one of them at `place`.
fn how_many_kept(
    facts: &Logs,
    topic: &Topic,
    node: &str,
    term: u64,
    (log, place): (&[Entry], usize),
) -> String {
    let is_such =
        |value: &Value| Uncommitted::find(facts, topic, node, value).is_some_and(|own| own.term == term);
    let is_kept = |entry: &&Entry| is_such(&entry.value);
    let from = place - log[..place].iter().rev().take_while(is_kept).count();
    let to = place + log[place..].iter().take_while(is_kept).count();
    // Clients retry, so the last ones may be the new leader's entries. Other logs then have the same successor.
    let is_shared = |at: &usize| {
        let mut others = topic.finals.iter().filter(|(other, _)| **other != node);
        others.any(|(_, op)| {
            let mut rest = values(op)
                .filter(|value| **value != log[from].value)
                .skip_while(|value| **value != log[*at].value);
            rest.next().is_some() && rest.next() == log.get(at + 1).map(|entry| &entry.value)
        })
    };
    let kept = to - from - (from + 1..to).rev().take_while(is_shared).count();
    let all = topic.messages.keys().filter(|value| is_such(value)).count();
    match kept {
        1 if to - from == 1 && all > 1 => {
            format!("removed the others of {all} such messages from that place in its log, but kept this one")
        }
        1 => "kept it in its log".to_owned(),
        _ => format!("kept {kept} such messages in a row, and shows them as committed"),
    }
}
