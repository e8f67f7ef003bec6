//! Logs that show their newest entry first, such as a feed.

use std::collections::BTreeMap;

use super::facts::{Logs, Topic};
use histories::history::hash::FastSet;
use histories::history::{Entry, History, Op, Value};

/// Minimum number of out-of-order messages to infer reversal without offsets: a single swap is a bug.
const SYSTEMATIC: usize = 10;

/// The history with the oldest entries first; `None` if it has them already. Linear in the entries shown.
///
/// The order must be reversed at every node. Offsets decide; without them, so do messages that were acknowledged before
/// others were sent.
pub fn reversed(facts: &Logs) -> Option<History> {
    // Per node: counts of ascending and descending pairs.
    let mut pairs: BTreeMap<&str, [usize; 2]> = BTreeMap::new();
    let (mut swapped, mut have_offsets) = (FastSet::<&Value>::default(), true);
    for topic in &facts.topics {
        for answer in &topic.answers {
            let entries = answer.shown_entries();
            // Neighbours are often concurrent.
            for (upper, lower) in entries.iter().zip(&entries[entries.len() / 2..]) {
                let (up, down) = (rises(topic, [upper, lower]), rises(topic, [lower, upper]));
                let counts = pairs.entry(answer.node.as_deref().unwrap_or_default()).or_default();
                counts[0] += usize::from(up);
                counts[1] += usize::from(down);
                if down {
                    swapped.insert(&upper.value);
                    have_offsets &= upper.offset.is_some();
                }
            }
        }
    }
    pairs.retain(|_, [up, down]| *up + *down > 0);
    let is_habit = !swapped.is_empty() && (have_offsets || swapped.len() >= SYSTEMATIC);
    (is_habit && pairs.values().all(|[up, down]| down > up)).then(|| {
        let mut history = facts.history.clone();
        history.ops.iter_mut().filter_map(Op::entries_mut).for_each(|entries| entries.reverse());
        history
    })
}

/// Whether the second entry certainly comes after the first.
fn rises(topic: &Topic, [first, then]: [&Entry; 2]) -> bool {
    if let Some((first, then)) = first.offset.zip(then.offset) {
        return first < then;
    }
    let acked_ns = topic.message(&first.value).acked_ns();
    acked_ns.is_some_and(|acked_ns| topic.message(&then.value).is_asked_after(acked_ns))
}
