//! When an acknowledged write was seen to be gone. Faults that began after that cannot have lost it.

use histories::history::hash::{FastMap, FastSet};
use histories::history::{History, Op, Outcome, Phase, Value};

/// A write that is missing sooner than this may still be on its way, ns.
const ON_ITS_WAY_NS: u64 = 1_000_000_000;

/// Whether an answer has `value` under `key`.
pub fn shows(op: &Op, key: Option<&str>, value: &Value) -> bool {
    match (op.snapshot(), key) {
        (Some(snapshot), Some(key)) => snapshot.get(key).is_some_and(|held| held.value == *value),
        _ if op.key.as_deref() != key => false,
        _ => {
            op.output() == value
                || op.output().items().is_some_and(|mut items| items.any(|item| item == *value))
                || op.shown_entries().iter().any(|entry| entry.value == *value)
        }
    }
}

/// By when every node that was read had answered without `write`, which none showed again, ns.
pub fn gone_ns(history: &History, write: &Op) -> Option<u64> {
    let (key, value) = (write.key.as_deref(), loads::spec(&write.f).written(write.input())?);
    // A later value may have replaced it rightly, and been lost with it.
    let is_later = |op: &&Op| {
        op.changes() && op.outcome != Outcome::Fail && op.key == write.key && op.end_ns() >= write.invoked_ns
    };
    let later: FastSet<&Value> = history.ops.iter().filter(is_later).map(|op| &op.value).collect();
    let has_it = |op: &&Op| {
        let held = op.snapshot().zip(key).map(|(held, key)| held.get(key).map(|held| &held.value));
        shows(op, key, &value) || later.contains(held.map_or(op.output(), |held| held.unwrap_or(&Value::Nil)))
    };
    let reads_it = |op: &Op| op.key == write.key && (op.level().is_some() || op.entries().is_some());
    let answers = || history.ops.iter().filter(|op| op.is_ok() && (op.snapshot().is_some() || reads_it(op)));
    let had_ns = answers().filter(has_it).map(Op::end_ns).fold(write.returned_ns()?, u64::max);
    let mut without: FastMap<Option<&str>, &Op> = FastMap::default();
    for op in answers() {
        let known = without.entry(op.node.as_deref()).or_insert(op);
        if known.invoked_ns < had_ns.saturating_add(ON_ITS_WAY_NS) {
            *known = op;
        }
    }
    let is_gone = without.values().all(|op| op.invoked_ns > had_ns);
    without.values().map(|op| op.end_ns()).max().filter(|_| is_gone)
}

/// The faults from a lost write until it was gone; until the end, if some node kept it.
pub fn faults_until_gone(history: &History, write: &Op) -> Vec<String> {
    let until_ns = gone_ns(history, write).or(history.phase_began_ns(Phase::Settle));
    history.faults_during(write.invoked_ns, until_ns.unwrap_or(u64::MAX))
}
