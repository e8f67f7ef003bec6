//! Which of two processes with different orders was wrong, where the history proves it.
//!
//! Two orders alone do not decide it: a process may correctly deliver a message long before receiving the other one, and a
//! sequencer may deliver its own messages immediately.

use super::arrival::came as came_ns;
use super::facts::{Broadcasts, MessageId, ProcessId};
use super::judge;
use super::violation::OrderViolation;
use crate::causes::Cause;
use crate::findings::text::{at, duration};

/// Minimum number of a process's own messages that show whether it waits for others before it delivers them.
const SYSTEMATIC: usize = 5;

/// If `process` was wrong to deliver `first` before `then`. `other` delivered them in the opposite order.
pub fn too_early(
    facts: &Broadcasts,
    process: ProcessId,
    [first, then]: [MessageId; 2],
    other: ProcessId,
) -> Cause {
    before_all_others(facts, process, first, then).or(|| against_its_sender(facts, process, first, other))
}

/// If a process that waits for others delivered `first` before it can have known its position, and all others (at least two)
/// delivered `then` earlier.
pub fn before_all_others(facts: &Broadcasts, process: ProcessId, first: MessageId, then: MessageId) -> Cause {
    let node = facts.sequences[process].node;
    let places = facts.sequences.iter().filter(|other| other.node != node);
    let places: Vec<[usize; 2]> =
        places.filter_map(|other| Some([*other.place.get(&first)?, *other.place.get(&then)?])).collect();
    let is_alone = places.len() > 1 && places.iter().all(|[first, then]| then < first);
    let delivered = facts.delivery_of(process, first);
    let Some(delivered) = delivered.filter(|_| is_alone && waits_for_others(facts, process)) else {
        return Cause::none();
    };
    let (name, when) = (facts.name(first), at(delivered.time_ns));
    let others = format!("All others delivered {} first.", facts.name(then));
    let is_hasty = facts.is_own(first, node) && was_answered(facts, process, first) == Some(false);
    let late = came_ns(facts, then, process).filter(|late_ns| delivered.time_ns < *late_ns);
    Cause::when(is_hasty, || {
        format!("{node} delivered its own {name} at {when}, before any other node had answered it. {others}")
    })
    .or_of(late, |late_ns| {
        let early = duration(late_ns - delivered.time_ns);
        format!("{node} delivered {name} at {when}, {early} before {} came to it. {others}", facts.name(then))
    })
}

/// If a process that waits for others delivered its own `message` without receiving anything since sending it.
pub fn delivered_alone(facts: &Broadcasts, process: ProcessId, message: MessageId) -> Cause {
    let node = facts.sequences[process].node;
    let waited = || {
        let all = facts.history.all_sent().filter(|_| facts.is_own(message, node))?;
        let sent_ns = all.first_from(facts.value(message), node)?.time;
        let span = sent_ns..facts.delivery_of(process, message)?.time_ns;
        let is_silent = |other: &String| {
            let pieces = all.pieces(other, node);
            pieces.is_some_and(|pieces| {
                !pieces.iter().any(|(_, came)| came.is_some_and(|ns| span.contains(&ns)))
            })
        };
        let is_alone = facts.history.contract.nodes.iter().all(is_silent) && waits_for_others(facts, process);
        span.end.checked_sub(span.start).filter(|_| is_alone)
    };
    Cause::of(waited(), |waited_ns| {
        format!(
            "{node} delivered {} {} after it had sent it, though nothing had come from another node since. For most of its messages {node} \
             waited for an answer.",
            facts.name(message),
            duration(waited_ns)
        )
    })
}

/// If a process delivered `message` before an earlier one of the same sender that it had received first, and `other`
/// did not.
fn against_its_sender(facts: &Broadcasts, process: ProcessId, message: MessageId, other: ProcessId) -> Cause {
    let (node, other) = (facts.sequences[process].node, &facts.sequences[other].place);
    let came = |message| came_ns(facts, message, process);
    let mut found = Vec::new();
    judge::fifo(facts, process, &mut found);
    let skipped = found.iter().find_map(|found| match *found {
        OrderViolation::Fifo { first, then, .. } if then == message => Some(first),
        _ => None,
    });
    let skipped = skipped.filter(|earlier| {
        other.get(earlier).zip(other.get(&message)).is_some_and(|(earlier, later)| earlier < later)
            && came(*earlier).zip(came(message)).is_some_and(|(earlier, later)| earlier < later)
    });
    Cause::of(skipped, |earlier| {
        let sender = match facts.is_own(message, node) {
            true => "it",
            false => facts.sender(message).unwrap_or("?"),
        };
        let (message, earlier) = (facts.name(message), facts.name(earlier));
        format!("{node} delivered {message} before {earlier}, though {sender} had sent {earlier} first.")
    })
}

/// Whether a process delivers its own messages only after others have answered: then it is no sequencer.
pub fn waits_for_others(facts: &Broadcasts, process: ProcessId) -> bool {
    let sequence = &facts.sequences[process];
    let own = sequence.items.iter().filter(|(id, _)| facts.is_own(*id, sequence.node));
    let known: Vec<bool> = own.filter_map(|(id, _)| was_answered(facts, process, *id)).collect();
    let hasty = known.iter().filter(|was_answered| !**was_answered).count();
    known.len() >= SYSTEMATIC && 4 * hasty <= known.len()
}

/// Whether another node sent a process anything between the first message with its own `message` and its delivery.
fn was_answered(facts: &Broadcasts, process: ProcessId, message: MessageId) -> Option<bool> {
    let (all, node) = (facts.history.all_sent()?, facts.sequences[process].node);
    let delivered_ns = facts.delivery_of(process, message)?.time_ns;
    let sent_ns = all.first_from(facts.value(message), node)?.time;
    let others = facts.history.contract.nodes.iter().filter(|other| *other != node);
    let answers = others.map(|other| {
        let pieces = all.pieces(other, node)?;
        let next = pieces.partition_point(|(answered_ns, _)| *answered_ns <= sent_ns);
        Some(pieces.get(next).is_some_and(|(answered_ns, _)| *answered_ns < delivered_ns))
    });
    answers.collect::<Option<Vec<bool>>>().map(|answers| answers.contains(&true))
}
