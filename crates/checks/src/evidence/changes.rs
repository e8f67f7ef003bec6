//! The system still takes changes in the end. Final operations only read, and each single transaction may abort.

use super::common::{demanded, errors};
use super::operations::{GRACE_NS, OF_A_LOAD, is_disturbed};
use super::{Because, Entry};
use crate::Run;
use crate::facts::outages::Outages;
use crate::findings::text::at;
use crate::stops::right_stops;
use histories::history::{Op, Outcome};

pub(super) fn entry(run: &Run) -> Option<Entry> {
    run.ending?;
    let (last, failed) = tail(run)?;
    let why = || {
        format!(
            "no change was acknowledged after {}, although {} were tried with all faults lifted{}",
            at(last.end_ns()),
            failed.len(),
            errors(run, &failed)
        )
    };
    let seen = if failed.len() < OF_A_LOAD { Ok(vec![last.index]) } else { Err(why()) };
    Some(Entry::new(Because::Operation, "changes are acknowledged up to the end", seen))
}

/// Whether the entry is open, so that a client has to go on until a change succeeds.
pub fn stalled(run: &Run) -> bool {
    tail(run).is_some_and(|(_, failed)| failed.len() >= OF_A_LOAD)
}

/// The last change that succeeded, and the later ones that had no reason to fail. `None`: nothing is demanded.
fn tail<'h>(run: &Run<'h>) -> Option<(&'h Op, Vec<&'h Op>)> {
    let (history, load) = (run.history, run.load);
    // A state of a crash gets its own write, Maelstrom counts operations, and a lock may stay taken.
    let is_exempt = run.is_crash_state || run.maelstrom.is_some() || load.last_call.is_some();
    if is_exempt || demanded(run).is_some_and(|mode| !mode.forbids_violations()) {
        return None;
    }
    let settle_ns = super::ending::began_ns(history).unwrap_or(u64::MAX);
    let ops = &history.ops[..history.ops.partition_point(|op| op.invoked_ns < settle_ns)];
    let is_change = |op: &Op| op.is_load() && load.spec(&op.f).tests_changes(op.input());
    let (before, later) = ops.split_at(ops.iter().rposition(|op| op.is_ok() && is_change(op))? + 1);
    let last = before.last()?;
    // The user's own operations may be refused for good, as when all seats are sold, but not just from a fault on.
    let is_refusal = |op: &Op| is_change(op) && op.outcome == Outcome::Fail;
    let may_refuse = load.custom.is_some()
        && (before.iter().filter(|op| is_refusal(op)).chain(later.iter().find(|op| is_change(op))))
            .any(|op| !is_disturbed(history, op, GRACE_NS));
    let (outages, stops) = (Outages::of(history), right_stops(run));
    let is_owed = |op: &&Op| {
        let is_excused = may_refuse && is_refusal(op)
            || is_disturbed(history, op, 0)
            || stops.iter().any(|stop| stop.excuses(op));
        is_change(op)
            && !is_excused
            && op.node.as_ref().is_none_or(|node| !history.may_stay_away(node))
            && op.returned_ns.is_some_and(|ns| outages.most_during(op.invoked_ns, ns) == 0)
    };
    Some((last, later.iter().filter(is_owed).collect()))
}
