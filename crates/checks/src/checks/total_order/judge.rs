//! Compares the deliveries of all processes with the definitions.

use super::OrderLevel;
use super::facts::{Broadcasts, MessageId, ProcessId, Sequence};
use super::violation::OrderViolation;
use histories::history::Delivery;
use histories::history::hash::{FastMap, FastSet};

pub fn judge<'h>(facts: &Broadcasts<'h>, promised: OrderLevel) -> Vec<OrderViolation<'h>> {
    let mut found = Vec::new();
    for process in 0..facts.sequences.len() {
        integrity(facts, process, &mut found);
        if promised.keeps_senders() {
            fifo(facts, process, &mut found);
        }
        if promised.keeps_causes() {
            causal(facts, process, &mut found);
        }
        for other in 0..facts.sequences.len() {
            if process != other && bound(facts, process, other) {
                if promised.is_one() {
                    order(facts, process, other, &mut found);
                    agreement(facts, process, other, &mut found);
                } else if facts.settled {
                    unordered(facts, process, other, &mut found);
                }
            }
        }
    }
    validity(facts, &mut found);
    most_specific(found)
}

/// If one of two messages causally precedes the other, drops the `order` violation for them: the `not-fifo` or
/// `not-causal` violation is more specific.
fn most_specific(mut found: Vec<OrderViolation>) -> Vec<OrderViolation> {
    let related = |found: &OrderViolation| match *found {
        OrderViolation::Fifo { first, then, .. } | OrderViolation::Causal { cause: first, then, .. } => {
            Some((first, then))
        }
        _ => None,
    };
    let pairs: FastSet<(MessageId, MessageId)> = found.iter().filter_map(related).collect();
    found.retain(|found| match *found {
        OrderViolation::Order { first, then, .. } => {
            !pairs.contains(&(first, then)) && !pairs.contains(&(then, first))
        }
        _ => true,
    });
    found
}

/// Whether `follower` must agree with what `leader` delivered.
pub fn bound(facts: &Broadcasts, leader: ProcessId, follower: ProcessId) -> bool {
    let both_correct = facts.sequences[leader].correct && facts.sequences[follower].correct;
    facts.history.contract.uniform || both_correct
}

fn integrity<'h>(facts: &Broadcasts<'h>, process: ProcessId, found: &mut Vec<OrderViolation<'h>>) {
    let sequence = &facts.sequences[process];
    found.extend(sequence.unknown.iter().copied().map(OrderViolation::Unknown));
    found.extend(sequence.repeated.iter().copied().map(OrderViolation::Repeated));
    for &(message, delivery) in &sequence.items {
        if !facts.messages[message].is_asked_by(delivery.time_ns) {
            found.push(OrderViolation::Early { message, delivery });
        }
    }
}

/// Two messages in different orders, or one of them missing. If two sequences disagree on any pair, they disagree on
/// two neighbours of one sequence, so it is enough to compare neighbours.
fn order(facts: &Broadcasts, leader: ProcessId, follower: ProcessId, found: &mut Vec<OrderViolation>) {
    let (one, other) = (&facts.sequences[leader], &facts.sequences[follower]);
    if leader < follower {
        let common: Vec<MessageId> =
            one.items.iter().map(|(id, _)| *id).filter(|id| other.place.contains_key(id)).collect();
        for &[first, then] in common.array_windows() {
            if other.place[&first] > other.place[&then] {
                found.push(OrderViolation::Order { first, then, here: leader, there: follower });
            }
        }
    }
    gap(facts, leader, follower, found);
}

fn gap(facts: &Broadcasts, leader: ProcessId, follower: ProcessId, found: &mut Vec<OrderViolation>) {
    let (one, other) = (&facts.sequences[leader], &facts.sequences[follower]);
    if !one.removed.is_empty() && !facts.history.contract.uniform {
        return;
    }
    // A process that joined later starts with the first of its messages in the leader's order.
    let begins =
        one.items.iter().position(|(id, _)| other.begins_with_the_group() || other.place.contains_key(id));
    let Some(begins) = begins else { return };
    let last = one.items.iter().rposition(|(id, _)| other.place.contains_key(id)).unwrap_or(0);
    let mut missed = None;
    let mut before = None;
    for (id, delivery) in one.items.get(begins..=last).unwrap_or_default() {
        let Some(place) = other.place.get(id).copied() else {
            let counts = binds(facts, leader, delivery) && facts.shows(follower, *id);
            missed = missed.or(counts.then_some((*id, delivery)));
            continue;
        };
        // A process that was removed and rejoined missed the messages in between.
        if let Some((missing, had)) = missed.take()
            && other.was_there(before, Some(place))
            && stayed(facts, leader, had, other.items[place].1.time_ns)
        {
            found.push(OrderViolation::Gap { missing, later: *id, had: leader, lacks: follower });
        }
        before = Some(place);
    }
}

/// Whether others must deliver what a process delivered: not if it was restarted and may have been alone.
pub fn binds(facts: &Broadcasts, leader: ProcessId, delivery: &Delivery) -> bool {
    delivery.time_ns >= facts.sequences[leader].joined_ns
}

/// Whether others had to deliver by `until_ns` what a process had delivered. Unless delivery is uniform, they need not if it
/// was removed meanwhile.
pub fn stayed(facts: &Broadcasts, leader: ProcessId, delivery: &Delivery, until_ns: u64) -> bool {
    facts.history.contract.uniform
        || !facts.sequences[leader].away.overlaps(delivery.time_ns, until_ns.max(delivery.time_ns))
}

fn agreement(facts: &Broadcasts, leader: ProcessId, follower: ProcessId, found: &mut Vec<OrderViolation>) {
    let (one, other) = (&facts.sequences[leader], &facts.sequences[follower]);
    let last = one.items.iter().rposition(|(id, _)| other.place.contains_key(id));
    // A process that joined later or rejoined must deliver everything after the first message that it has.
    let is_in = |last: usize| {
        facts.history.contract.views
            && other.stays
            && other.was_there(other.place.get(&one.items[last].0).copied(), None)
    };
    if !facts.settled || !(other.owes_all() || last.is_some_and(is_in)) {
        return;
    }
    // Missing messages before the last common one are reported as gaps.
    let after = &one.items[last.map_or(0, |last| last + 1)..];
    add_missing(facts, leader, follower, after, found);
}

/// The same where processes may deliver messages in different orders.
fn unordered(facts: &Broadcasts, leader: ProcessId, follower: ProcessId, found: &mut Vec<OrderViolation>) {
    let (one, other) = (&facts.sequences[leader], &facts.sequences[follower]);
    if other.owes_all() {
        add_missing(facts, leader, follower, &one.items, found);
    } else if other.correct && other.removed.is_empty() {
        let passed = passed_over(other, &facts.sequences);
        let owed = one.items.iter().filter(|(id, _)| {
            let asked_ns = facts.messages[*id].asked_ns();
            let passed_ns = passed.get(id).copied().unwrap_or(u64::MAX);
            asked_ns.is_some_and(|asked_ns| !other.away.overlaps(asked_ns, passed_ns))
        });
        add_missing(facts, leader, follower, &owed.copied().collect::<Vec<_>>(), found);
    }
}

/// Messages of `leader` that `follower` never delivered.
fn add_missing(
    facts: &Broadcasts,
    leader: ProcessId,
    follower: ProcessId,
    items: &[(MessageId, &Delivery)],
    found: &mut Vec<OrderViolation>,
) {
    let other = &facts.sequences[follower];
    if facts.waits_for(other, &facts.sequences[leader]) {
        return;
    }
    let missing = items.iter().filter(|(id, delivery)| {
        !other.place.contains_key(id)
            && facts.shows(follower, *id)
            && facts.had_time(delivery)
            && binds(facts, leader, delivery)
            && stayed(facts, leader, delivery, u64::MAX)
    });
    found.extend(missing.map(|(id, _)| OrderViolation::Missing {
        message: *id,
        had: leader,
        lacks: follower,
    }));
}

/// When a process skipped each message by delivering a later one of the same sender, ns.
fn passed_over(here: &Sequence, senders: &[Sequence]) -> FastMap<MessageId, u64> {
    let mut passed = FastMap::default();
    for sender in senders {
        let mut next_ns = u64::MAX;
        for (id, _) in sender.sent.iter().rev() {
            passed.insert(*id, next_ns);
            let delivered = here.place.get(id).map(|place| here.items[*place].1.time_ns);
            next_ns = next_ns.min(delivered.unwrap_or(u64::MAX));
        }
    }
    passed
}

fn validity(facts: &Broadcasts, found: &mut Vec<OrderViolation>) {
    if !facts.settled {
        return;
    }
    let contract = &facts.history.contract;
    // Many groups that can remove members do not support a restart with state loss.
    let may_wait = match contract.views {
        true => !contract.removals_told && facts.sequences.iter().any(|sequence| sequence.life > 0),
        false => !facts.whole,
    };
    for (process, own) in facts.sequences.iter().enumerate() {
        let passed = passed_over(own, std::slice::from_ref(own));
        for (id, op) in own.sent.iter().filter(|(id, _)| !own.place.contains_key(id)) {
            let was_there = |sequence: &Sequence| {
                sequence.correct
                    && sequence.removed.is_empty()
                    && !sequence.away.overlaps(op.invoked_ns, passed[id])
            };
            // While a process is down, blocking is correct, but skipping the message is not.
            if !was_there(own) || may_wait && !own.went_on_after(op) {
                continue;
            }
            let mut others = facts.sequences.iter().enumerate();
            let is_owed = others.any(|(other, sequence)| was_there(sequence) && facts.shows(other, *id));
            // If another process delivered it, agreement reports it.
            if is_owed && !facts.is_delivered(*id) {
                found.push(OrderViolation::OwnMissing { message: *id, process });
            }
        }
    }
}

/// Checks that no process delivers a sender's later message first. Compares each message with those handed over before
/// it was invoked.
pub fn fifo(facts: &Broadcasts, process: ProcessId, found: &mut Vec<OrderViolation>) {
    let here = &facts.sequences[process];
    for sender in &facts.sequences {
        let mut by_return = sender.sent.clone();
        by_return.sort_by_key(|(_, op)| op.returned_ns());
        let mut next = 0;
        // Of the messages handed over so far, the one that this process delivered last.
        let mut latest: Option<(usize, MessageId)> = None;
        for (id, op) in &sender.sent {
            while let Some((earlier, before)) = by_return.get(next)
                && before.returned_ns().is_some_and(|returned_ns| returned_ns < op.invoked_ns)
            {
                if let Some(&place) = here.place.get(earlier)
                    && latest.is_none_or(|(known, _)| known < place)
                {
                    latest = Some((place, *earlier));
                }
                next += 1;
            }
            let Some(place) = here.place.get(id) else { continue };
            if let Some((_, first)) = latest.filter(|(last, _)| last > place) {
                found.push(OrderViolation::Fifo { first, then: *id, process });
            }
        }
    }
}

/// Checks that messages which a sender had delivered when it sent a message are delivered first everywhere. They are a
/// prefix of the sender's sequence, so it is enough to track how much of that prefix this process has delivered.
fn causal<'h>(facts: &Broadcasts<'h>, process: ProcessId, found: &mut Vec<OrderViolation<'h>>) {
    let here = &facts.sequences[process];
    for sender in facts.sequences.iter().filter(|sender| !std::ptr::eq(*sender, here)) {
        let mut known: Vec<(usize, usize, MessageId)> = Vec::new();
        for (id, op) in &sender.sent {
            let before = sender.items.partition_point(|(_, delivery)| delivery.time_ns < op.invoked_ns);
            known.extend(here.place.get(id).map(|place| (*place, before, *id)));
        }
        known.sort_unstable();
        let mut done = 0;
        for (place, before, id) in known {
            // Delivered here before, or never. Missing messages are reported by agreement.
            let is_here = |cause: MessageId| here.place.get(&cause).is_none_or(|there| *there <= place);
            while done < before && is_here(sender.items[done].0) {
                done += 1;
            }
            if done < before {
                let (cause, delivery) = sender.items[done];
                found.push(OrderViolation::Causal { cause, then: id, sender: delivery, process });
            }
        }
    }
}
