//! Which failed writes under a lock were refused for their token.
//!
//! A node that is down, cut off or no leader fails every write, and no check reads the words of an error. So a failure
//! counts as a refusal only if its node accepted a write before and after it, and no fault or restart began or ended between these.

use std::collections::BTreeMap;

use histories::history::calls::Calls;
use histories::history::{History, Op, Outcome, Value};

/// Marks each other failed write as one that may not have compared its token.
pub fn mark_failures(calls: &mut Calls, history: &History) {
    let faults = history.faults.iter().flat_map(|fault| [Some(fault.began_ns), fault.ended_ns]);
    let starts = history.lives.values().flatten().map(|life| life.started_ns);
    let mut upsets: Vec<u64> = faults.flatten().chain(starts).collect();
    upsets.sort_unstable();
    // The node, and the number of the stretch between upsets. An operation that overlaps an upset lies in no stretch.
    let place = |op: &Op| {
        let [first, last] =
            [op.invoked_ns, op.returned_ns?].map(|ns| upsets.partition_point(|upset| *upset <= ns));
        (first == last).then(|| (op.node.clone(), first))
    };
    // For each node and stretch, when its first accepted write began, and when its last did.
    let mut served: BTreeMap<_, (u64, u64)> = BTreeMap::new();
    for op in history.ops.iter().filter(|op| op.is_ok() && &*op.f == "write") {
        let Some(place) = place(op) else { continue };
        served.entry(place).or_insert((op.invoked_ns, 0)).1 = op.invoked_ns;
    }

    let was_serving = |op: &Op| {
        let span = place(op).and_then(|place| served.get(&place));
        span.is_some_and(|&(from_ns, to_ns)| from_ns < op.invoked_ns && op.returned_ns < Some(to_ns))
    };
    let is_referral = |op: &Op| {
        let leader = op.claim.as_ref().and_then(|claim| claim.leader.as_ref());
        leader.is_some_and(|leader| Some(leader) != op.node.as_ref())
    };
    let is_refusal = |op: &Op| was_serving(op) && !is_referral(op);
    let error = calls.values.intern(Value::Text("failed".into()));
    for call in calls.calls.iter_mut().filter(|call| call.outcome == Outcome::Fail) {
        if history.op(call.invoke.into()).is_some_and(|op| &*op.f == "write" && !is_refusal(op)) {
            call.output = error;
        }
    }
}
