//! Reads that must return a write from any node: what their node had, and whether it waited.

use crate::causes::Cause;
use crate::causes::sent::asked_nobody;
use crate::facts::{Facts, Observation, WriteId};
use crate::findings::text::{at, duration, written};
use histories::history::sent::SentWrite;

/// If a node answered a session read before receiving the session's write.
pub fn did_not_wait(facts: &Facts, id: WriteId, read: &Observation) -> Cause {
    let (history, write, name) = (facts.history, facts.write(id), facts.node_name(read.node));
    let timeline = facts.timeline(id, read.node);
    let sent = timeline.messages.iter().filter(|sent| !sent.lost);
    let first = sent.map(|sent| (timeline.earliest_ns(sent), sent.asked.is_some())).min();
    let first = first.filter(|_| history.all_sent().is_some() && write.node != read.node);
    // It should return what it receives in response to its query.
    let is_late = |(came_ns, is_answer): &(u64, bool)| {
        *came_ns > if *is_answer { read.answered_ns() } else { read.asked_ns() }
    };
    Cause::of(first.filter(is_late), |(came_ns, _)| {
        let when = match came_ns.checked_sub(read.answered_ns()) {
            Some(late_ns) => format!("{} after it had answered", duration(late_ns)),
            None => format!("{} after it was asked", duration(came_ns - read.asked_ns())),
        };
        format!("{name} did not wait for the session's write {}, which came to it {when}.", written(write.op))
    })
    .and_then(|| asked_nobody(history, read.op))
}

/// If the node that answered `read` had acknowledged or confirmed a write before it was asked.
pub fn had_newer(facts: &Facts, id: WriteId, read: &Observation) -> Cause {
    let (write, name) = (facts.write(id), facts.node_name(read.node));
    let had_ns = match write.node == read.node {
        true => Some(write.acked_ns()),
        false => facts.timeline(id, read.node).brought.into_iter().filter_map(SentWrite::confirmed_ns).min(),
    };
    let had_ns = had_ns.filter(|had_ns| {
        *had_ns < read.asked_ns() && facts.same_life(read.node, write.op.invoked_ns, read.answered_ns())
    });
    Cause::of(had_ns, |had_ns| {
        format!(
            "{name} itself had confirmed the newer write ({}) at {}, before it was asked.",
            written(write.op),
            at(had_ns)
        )
    })
}
