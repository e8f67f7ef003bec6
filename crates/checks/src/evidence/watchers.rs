//! Each watcher is subscribed up to the end of the load. The checks judge only what a confirmed subscription was owed.

use std::collections::BTreeMap;

use super::common::errors;
use super::{Because, Entry};
use crate::facts::followers::names_another;
use crate::{Check, Need, Run};
use histories::history::Op;
use histories::history::hash::FastMap;
use histories::history::promises::Servers;
use loads::Replica;
use loads::watch::Watch;

/// `decided`: the checks on which the verdict rests.
pub(super) fn entry(run: &Run, decided: &[Check]) -> Option<Entry> {
    run.history.ending.as_ref()?;
    let judges_them = |check: &&Check| {
        check.needs.contains(&Need::Events)
            || crate::find(check.name).is_some_and(|it| it.reads(Replica::Logs))
    };
    decided.iter().find(judges_them)?;
    let seen = match shut_out(run)[..] {
        [] => Ok(vec![run.history.deliveries.last()?.index]),
        [op, ..] => Err(format!(
            "a watcher of {} could not subscribe at {} in the end{}, so it was not seen whether it gets its events; `harness try` \
             shows what `subscribe` is answered",
            op.key.as_deref().unwrap_or_default(),
            op.node.as_deref().unwrap_or_default(),
            errors(run, &[op])
        )),
    };
    Some(Entry::new(Because::Watcher, "each watcher is subscribed up to the last write of its key", seen))
}

/// The last `subscribe` of each watcher that has had no subscription since the last acknowledged write of its key.
pub fn shut_out<'h>(run: &Run<'h>) -> Vec<&'h Op> {
    let history = run.history;
    let changes = history.ops.iter().filter(|op| op.is_ok() && run.load.spec(&op.f).mutates());
    let changed_ns: FastMap<_, u64> = changes.map(|op| (&op.key, op.invoked_ns)).collect();
    let mut watchers = BTreeMap::new();
    for op in history.ops.iter().filter(|op| &*op.f == "subscribe") {
        // The subscribers of protocol files have no numbers, and stay at their nodes.
        let watcher = Watch::of(op.input()).map(|watch| watch.watcher).ok_or(&op.node);
        let (last, until_ns) = watchers.entry((&op.key, watcher)).or_insert((op, 0));
        if op.is_ok() {
            *until_ns = history.unsubscribed.get(&op.process).map_or(u64::MAX, |ns| *ns.max(until_ns));
        } else if op.returned_ns().is_some() || last.is_ok() {
            *last = op;
        }
    }
    // Where only the leader takes subscribers, one of them is enough.
    let is_served = |op: &Op| watchers.iter().any(|((key, _), (_, ns))| **key == op.key && *ns == u64::MAX);
    let is_excused = |op: &Op| {
        op.node.as_ref().is_some_and(|node| {
            history.may_stay_away(node)
                || is_served(op)
                    && (names_another(op) || run.history.promises.servers(&op.f) != Servers::Each)
        })
    };
    let missed = watchers.values().filter(|(op, until_ns)| changed_ns.get(&op.key) > Some(until_ns));
    missed.map(|(op, _)| *op).filter(|op| !is_excused(op)).collect()
}
