//! Which failed writes under a lock were refused for their token.
//!
//! A node that is down, cut off or no leader fails every write, and no check reads the words of an error. So a failure
//! counts as a refusal only if its node accepted a write before and after it, and no fault or restart began or ended between these.
//! Nor does one count that a client program may have made by itself, which the history marks.

use std::collections::{BTreeMap, BTreeSet};

use histories::history::calls::{Calls, ValueId};
use histories::history::{History, Op, Outcome, Value};

use super::followers::refers;

/// Marks each other failed write as one that may not have compared its token. `unconfirmed` has indices of operations.
pub fn mark_failures(calls: &mut Calls, history: &History, unconfirmed: &BTreeSet<u64>) {
    let faults = history.faults.iter().flat_map(|fault| [Some(fault.began_ns), fault.ended_ns]);
    let starts = history.lives.values().flatten().map(|life| life.started_ns);
    let mut upsets: Vec<u64> = faults.flatten().chain(starts).collect();
    upsets.sort_unstable();
    // The node, and the number of the stretch between upsets. An operation that overlaps an upset lies in no stretch.
    let place = |op: &Op| {
        let [first, last] =
            [op.invoked_ns, op.returned_ns()?].map(|ns| upsets.partition_point(|upset| *upset <= ns));
        (first == last).then_some((op.node, first))
    };
    // For each node and stretch, when its first accepted write began, and when its last did.
    let mut served: BTreeMap<_, (u64, u64)> = BTreeMap::new();
    for op in history.ops.iter().filter(|op| op.is_ok() && &*op.f == "write") {
        let Some(place) = place(op) else { continue };
        served.entry(place).or_insert((op.invoked_ns, 0)).1 = op.invoked_ns;
    }

    let was_serving = |op: &Op| {
        let span = place(op).and_then(|place| served.get(&place));
        span.is_some_and(|&(from_ns, to_ns)| from_ns < op.invoked_ns && op.returned_ns() < Some(to_ns))
    };
    let is_failed_write = |op: &&Op| op.outcome == Outcome::Fail && &*op.f == "write";
    let is_refused = |op: &Op| was_serving(op) && !refers(op) && !unconfirmed.contains(&op.index);
    let error = calls.values.intern(Value::Text("failed".into()));
    for call in calls.calls.iter_mut().filter(|call| call.outcome == Outcome::Fail) {
        if let Some(op) = history.op(call.invoke.into()).filter(is_failed_write) {
            call.output = if is_refused(op) { ValueId::NIL } else { error };
        }
    }
}
