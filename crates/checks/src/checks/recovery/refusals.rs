//! A node that has started after a power loss, but is of no use.
//!
//! This is judged only for a state of `harness crash`: there a single node without faults has been asked again and again, for the
//! time of `settle.within`. In a cluster, a refusal may be due to the others.

use std::collections::BTreeMap;

use crate::findings::text::{at, without_escapes};
use crate::{Run, Violation};
use histories::history::{Fault, Op, Phase};

/// Fewer refused writes may be a driver that has to connect again.
const ENOUGH_WRITES: usize = 3;

pub(super) fn of(run: &Run, node: &str, loss: &Fault) -> Option<Violation> {
    let history = run.history;
    let healed_ns = history.phase_began_ns(Phase::Heal)?;
    let must_succeed = |op: &&Op| !op.is_load() || !run.load.spec(&op.f).may_fail;
    let (before, after) = history.ops.split_at(history.ops.partition_point(|op| op.invoked_ns < healed_ns));
    let asks_for_change = |op: &Op| op.is_load() && run.load.spec(&op.f).changes(op.input());
    let (writes, reads): (Vec<&Op>, Vec<&Op>) =
        after.iter().filter(must_succeed).partition(|op| asks_for_change(op));

    // A node may fail on a key that it does not have.
    let acknowledged = |read: &Op| {
        before
            .iter()
            .rfind(|op| op.is_ok() && run.load.is_change(op) && (read.key.is_none() || op.key == read.key))
    };
    let last_reads: BTreeMap<_, &Op> = reads.into_iter().map(|op| ((&op.f, &op.key), op)).collect();
    let is_refused = |op: &&Op| !op.is_ok();
    let unreadable =
        last_reads.into_values().filter(is_refused).find_map(|read| Some((read, acknowledged(read)?)));
    let said = |op: &Op| without_escapes(op.error().unwrap_or("no answer"));
    let (kind, ops, key, what) = match (unreadable, writes.last()) {
        (Some((read, write)), _) => {
            let whole = || "what it holds".to_owned();
            let what = read.key.as_ref().map_or_else(whole, ToString::to_string);
            (
                "refuses-reads",
                vec![write.index, read.index],
                read.key,
                format!("{what} could not be read: `{}`", said(read)),
            )
        }
        (None, Some(last)) if writes.len() >= ENOUGH_WRITES && !writes.iter().any(|op| op.is_ok()) => {
            let what = format!("it took none of {} new writes: `{}`", writes.len(), said(last));
            ("refuses-writes", writes.iter().map(|op| op.index).collect(), None, what)
        }
        _ => return None,
    };
    let story = format!("{node} lost its power at {} and started again, but {what}.", at(loss.began_ns));
    Some(Violation {
        key: key.map(|key| key.to_string()),
        nodes: vec![node.to_owned()],
        ops,
        faults: vec![loss.describe()],
        ..Violation::new(kind, story)
    })
}
