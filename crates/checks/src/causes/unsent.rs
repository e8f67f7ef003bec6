//! The cause of an element that a node behind the router lacks in the end: no message brought it there.

use super::Cause;
use super::timeline::Timeline;
use crate::Violation;
use crate::findings::text::at;
use histories::history::hash::FastSet;
use histories::history::sent::words;
use histories::history::{History, Value};

/// Holds if a node other than the one that took an element lacks it in the end, all messages were searched, and those with the
/// element to that node were all lost, or there were none.
pub fn explain(history: &History, violation: &Violation) -> Cause {
    let all = history.sent.as_ref().filter(|all| all.routed().is_some() && all.is_complete);
    let Some((all, (element, node))) =
        all.filter(|_| violation.kind == "lost").and_then(|all| Some((all, missed(history, violation)?)))
    else {
        return Cause::none();
    };
    let timeline = Timeline::of(history, element, node);
    let sent = &timeline.messages;
    let Some(last) = sent.last() else {
        let others = all.count(|sent| &*sent.to == node);
        return Cause::when(history.never_sent(element, node), || {
            format!("No node ever sent {element} to {node}, which was sent {others} other values.")
        });
    };
    let are_lost = sent.iter().all(|sent| sent.lost || all.never_arrived(sent));
    Cause::when(are_lost && timeline.recorded_until() == u64::MAX, || {
        let (from, when) = (&last.from, at(last.time));
        let what = match sent.len() {
            1 => format!("The only message with {element} to {node}, from {from} at {when}, was lost"),
            count => format!(
                "All {count} messages with {element} to {node} were lost, the last from {from} at {when}"
            ),
        };
        format!("{what}, and no node sent it there again.")
    })
}

/// The element that the story is about and the node that lacks it, unless that node took it: it may have lost it by a restart.
fn missed<'h>(history: &'h History, violation: &Violation) -> Option<(&'h Value, &'h str)> {
    let read = violation.ops.iter().filter_map(|index| history.op(*index)).max_by_key(|op| op.invoked_ns)?;
    let (node, shown) = (read.node.as_deref()?, read.output().items()?.collect::<FastSet<Value>>());
    // The proof may be two reads, which differ in many elements.
    let named: Vec<&[u8]> = words(violation.story.as_bytes()).map(|(_, word)| word).collect();
    let is_named = |element: &Value| named.contains(&element.plain().as_bytes());
    let adds = history.ops.iter().filter(|op| loads::spec(&op.f).mutates());
    let mut adds = adds.filter(|add| !shown.contains(add.input()) && is_named(add.input()));
    let add = adds.next().filter(|add| adds.next().is_none() && add.node.as_deref() != Some(node))?;
    Some((add.input(), node))
}
