//! Causes inferred from patterns across many message pairs.

use super::arrival::came;
use super::facts::{Broadcasts, MessageId, ProcessId};
use super::judge;
use crate::causes::Cause;
use crate::findings::text::{duration, times};
use histories::history::hash::FastMap;
use histories::history::{Fault, Impact};

/// Minimum number of pairs of messages that show a pattern.
const SYSTEMATIC: usize = 5;
/// Minimum number of pairs for a statement about their share.
const MIN_SHARED: usize = 20;
/// Links may see two messages in the wrong order if they were sent within this time, ns.
const APART_NS: u64 = 1_000_000;

/// The pairs of messages that `here` delivered one after the other, and `there` in the opposite order.
pub fn disagreements(facts: &Broadcasts, here: ProcessId, there: ProcessId) -> Vec<[MessageId; 2]> {
    let place = |id| facts.sequences[there].place.get(id);
    let pairs = facts.sequences[here].items.windows(2);
    let pairs =
        pairs.filter(|pair| place(&pair[0].0).zip(place(&pair[1].0)).is_some_and(|(one, other)| one > other));
    pairs.map(|pair| [pair[0].0, pair[1].0]).collect()
}

/// A pause or partition between the first request for these messages and their first delivery by each of `processes`.
fn silence<'h>(
    facts: &Broadcasts<'h>,
    messages: [MessageId; 2],
    processes: [ProcessId; 2],
) -> Option<&'h Fault> {
    let from_ns = messages.iter().filter_map(|id| facts.messages[*id].asked_ns()).min()?;
    let first =
        |process: &ProcessId| messages.iter().filter_map(|id| delivered_ns(facts, *process, *id)).min();
    let to_ns = processes.iter().filter_map(first).max()?;
    let mut silences =
        facts.history.faults.iter().filter(|fault| fault.does(&[Impact::CutsLink, Impact::PausesProcess]));
    silences.find(|fault| fault.overlaps(from_ns, to_ns))
}

fn delivered_ns(facts: &Broadcasts, process: ProcessId, message: MessageId) -> Option<u64> {
    facts.delivery_of(process, message).map(|delivery| delivery.time_ns)
}

/// If two processes disagree only on messages in flight during a pause or partition.
pub fn only_in_silence(facts: &Broadcasts, here: ProcessId, there: ProcessId) -> Cause {
    // A recovering node delivers many at once, so few of them are adjacent.
    let (mut latest, mut faults) = (None, Vec::new());
    for (id, _) in &facts.sequences[here].items {
        let Some(place) = facts.sequences[there].place.get(id) else { continue };
        match latest {
            Some((last, ahead)) if last > place => faults.push(silence(facts, [ahead, *id], [here, there])),
            _ => latest = Some((place, *id)),
        }
    }
    let faults = faults.into_iter().collect::<Option<Vec<&Fault>>>();
    Cause::of(faults.filter(|faults| faults.len() >= SYSTEMATIC), |faults| {
        format!(
            "{} and {} disagreed only on messages that were under way while a node was silent: on {} pairs, first during \"{}\".",
            facts.sequences[here].node,
            facts.sequences[there].node,
            faults.len(),
            faults[0].describe()
        )
    })
}

/// `A delivered a 5 ms before b came to it, and B …`: if both processes delivered their first message before receiving the
/// other.
fn both_early(
    facts: &Broadcasts,
    [here, there]: [ProcessId; 2],
    [one, other]: [MessageId; 2],
) -> Option<String> {
    let early = |process, first, then| {
        let early_ns = came(facts, then, process)?
            .checked_sub(delivered_ns(facts, process, first)?)
            .filter(|ns| *ns > 0)?;
        let (node, first, then) = (facts.sequences[process].node, facts.name(first), facts.name(then));
        Some(format!("{node} delivered {first} {} before {then} came to it", duration(early_ns)))
    };
    Some(format!("{}, and {}", early(here, one, other)?, early(there, other, one)?))
}

/// If neither process waited for the other one of `messages`, or of several other pairs.
pub fn neither_waited(facts: &Broadcasts, processes: [ProcessId; 2], messages: [MessageId; 2]) -> Cause {
    Cause::of(both_early(facts, processes, messages), |how| {
        format!("One of them did not wait for the other message: {how}.")
    })
    .or(|| {
        let pairs = disagreements(facts, processes[0], processes[1]).into_iter();
        let early: Vec<String> = pairs.filter_map(|pair| both_early(facts, processes, pair)).collect();
        Cause::when(early.len() >= SYSTEMATIC, || {
            format!(
                "In {} other pairs one of them did not wait for the other message: {}.",
                early.len(),
                early[0]
            )
        })
    })
}

/// If two processes that have both messages deliver them in arrival order in four of five disputed pairs. Not all, since a
/// process may read late. Other bugs give at most about half.
pub fn arrival_decides(facts: &Broadcasts, [here, there]: [ProcessId; 2]) -> Cause {
    let as_they_came = |process, first, then| {
        let times =
            [came(facts, first, process), came(facts, then, process), delivered_ns(facts, process, first)];
        !times.contains(&None) && times.is_sorted()
    };
    // Messages missed in an outage are late for another reason.
    let mut pairs = disagreements(facts, here, there);
    pairs.retain(|pair| silence(facts, *pair, [here, there]).is_none());
    let count = pairs
        .iter()
        .filter(|[one, other]| as_they_came(here, *one, *other) && as_they_came(there, *other, *one));
    let (count, all) = (count.count(), pairs.len());
    Cause::when(count >= MIN_SHARED && 5 * count >= 4 * all, || {
        format!(
            "The order of arrival decides between some messages: in {count} of the {all} pairs on which they disagree, each had both, \
             and delivered first the one that had come to it first. Perhaps ties are broken by arrival, or the agreed place of a \
             message is earlier than a node had proposed."
        )
    })
}

/// If a sender sent `then` before `first`, which it had been given earlier; or both at once, and several other pairs so.
pub fn sent_out_of_order(facts: &Broadcasts, first: MessageId, then: MessageId) -> Cause {
    let request = |id: MessageId| facts.messages[id].ops[0];
    let find = || {
        let (all, node) = (facts.history.all_sent()?, request(first).node.as_deref()?);
        let sent_ns = |[first, then]: [MessageId; 2]| {
            let [first_ns, then_ns] =
                [first, then].map(|id| Some(all.first_from(&request(id).value, node)?.time));
            Some(([first, then], [first_ns?, then_ns?]))
        };
        let is_swapped = |([first, then], [first_ns, then_ns]): &([MessageId; 2], [u64; 2])| {
            request(*first).end_ns() <= request(*then).invoked_ns && then_ns + APART_NS < *first_ns
        };
        let own = sent_ns([first, then]).filter(|(_, [first_ns, then_ns])| then_ns <= first_ns)?;
        let given = facts
            .sequences
            .iter()
            .filter(|sequence| sequence.node == node)
            .flat_map(|sequence| sequence.sent.windows(2));
        let swapped: Vec<_> =
            given.filter_map(|pair| sent_ns([pair[0].0, pair[1].0])).filter(is_swapped).collect();
        let other = swapped.first().copied().filter(|_| swapped.len() >= SYSTEMATIC);
        Some((node, Some(own).filter(is_swapped).or(other)?))
    };
    Cause::of(find(), |(node, (pair, sent_ns))| {
        let ([first, then], [first_at, then_at]) = (pair.map(|id| facts.name(id)), times(sent_ns));
        format!(
            "{node} passed its clients' messages on to other nodes out of order, such as {then} at {then_at}, and the earlier {first} only at \
             {first_at}."
        )
    })
}

/// If a process that delivered `then` before its cause `late` restores the order of each sender.
pub fn holds_back_by_sender(facts: &Broadcasts, process: ProcessId, [late, then]: [MessageId; 2]) -> Cause {
    let mut last = FastMap::default();
    let restored = facts.sequences[process].items.iter().filter(|(id, _)| {
        came(facts, *id, process)
            .is_some_and(|ns| last.insert(facts.sender(*id), ns).is_some_and(|before_ns| ns < before_ns))
    });
    let (restored, mut unordered) = (restored.count(), Vec::new());
    judge::fifo(facts, process, &mut unordered);
    let holds = facts.sender(late) != facts.sender(then)
        && restored >= SYSTEMATIC
        && unordered.is_empty()
        && silence(facts, [late, then], [process; 2]).is_none();
    Cause::when(holds, || {
        format!(
            "{} keeps each sender's order (it restored that {restored} times), but did not make {} wait for another sender's message.",
            facts.sequences[process].node,
            facts.name(then)
        )
    })
}
