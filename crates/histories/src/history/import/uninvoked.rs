//! Transactions without invocations, which Elle accepts. Each began at some time after the previous one of its process, so
//! the history is read with the earliest of these times and with the latest.

use super::reading::OtherReading;
use crate::history::calls::{Calls, OPEN};
use crate::history::hash::FastMap;

const WHEN_BEGUN: &str = "the transactions have no invocations, and when they began decides here: record the invocations, or \
                          ask for a level without real time, such as --level serializable";

/// Takes readings in which each transaction is invoked just before its completion. The main one becomes that which claims
/// the least, so that its proofs hold for all.
pub(super) fn widen(calls: &mut Calls, others: &mut Vec<OtherReading>) {
    let earlier = |other: &OtherReading| OtherReading { calls: earliest(&other.calls), why: other.why };
    let mut more: Vec<OtherReading> = others.iter().map(earlier).collect();
    let widest = earliest(calls);
    more.insert(0, OtherReading { calls: std::mem::replace(calls, widest), why: WHEN_BEGUN });
    others.splice(..0, more);
}

fn earliest(calls: &Calls) -> Calls {
    // By process: the first position at which it is free.
    let mut free: FastMap<u32, u32> = FastMap::default();
    // The position, 0 for an invocation and 1 for a completion, and the call.
    let mut events: Vec<(u32, usize, usize)> = Vec::new();
    for (at, call) in calls.calls.iter().enumerate() {
        let ended = if call.ret == OPEN { call.invoke } else { call.ret };
        events.push((free.insert(call.process, ended + 1).unwrap_or(0).min(call.invoke), 0, at));
        events.extend((call.ret != OPEN).then_some((call.ret, 1, at)));
    }
    events.sort_unstable();
    let mut moved = calls.clone();
    for (position, (_, side, at)) in (0..).zip(events) {
        let call = &mut moved.calls[at];
        *[&mut call.invoke, &mut call.ret][side] = position;
    }
    moved.calls.sort_unstable_by_key(|call| call.invoke);
    moved
}
