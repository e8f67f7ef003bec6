//! Finds the writes that a violation is about. Its proof may have only the reads that show their values.

use crate::results::{HeldRow, ViolationRow};
use histories::history::sent::word_of;
use histories::history::{History, Number, Op, Phase, Value};

/// Maximum number of writes.
const MAX_WRITES: usize = 3;

/// What the nodes held in the end, unless the proof was complete before: later writes would then lead away from it.
pub(super) fn final_state<'v>(history: Option<&History>, violation: &'v ViolationRow) -> &'v [HeldRow] {
    let settle_ms = history.and_then(|it| it.phase_began_ns(Phase::Settle)).unwrap_or(0) as f64 / 1e6;
    // A single write is a proof only together with the final state.
    let is_over = violation.proof.len() > 1 && violation.proof.iter().all(|op| op.invoked_ms < settle_ms);
    if is_over { &[] } else { &violation.now }
}

/// The last change of the key, if it is a delete and a node held nothing in the end.
pub(super) fn last_delete<'h>(
    history: &'h History,
    load: &loads::Load,
    violation: &ViolationRow,
    held: &[HeldRow],
) -> Option<&'h Op> {
    let key = violation.key.as_deref().filter(|_| held.iter().any(|it| it.answered && it.value.is_null()))?;
    let mut of_key = history.ops.iter().rev().filter(|op| op.is_ok() && op.key.as_deref() == Some(key));
    of_key
        .find(|op| load.spec(&op.f).mutates())
        .filter(|op| load.spec(&op.f).effect == loads::Effect::Removes)
}

/// The writes of the values that the proof shows or that nodes held in the end.
pub fn disputed<'h>(history: &'h History, load: &loads::Load, violation: &ViolationRow) -> Vec<&'h Op> {
    // A list is shown as a summary, which begins with its length.
    let single = violation.proof.iter().filter(|op| load.spec(&op.f).output != loads::Shape::List);
    let held =
        final_state(Some(history), violation).iter().filter(|_| load.replica != loads::Replica::Answers);
    let shown = single.map(|op| &op.value).chain(held.map(|held| &held.value));
    let values: Vec<Value> = shown.map(Value::from_json).filter(|value| !value.is_nil()).collect();
    // Long texts are shortened in proofs, but begin with the word that identifies them.
    let words: Vec<String> =
        values.iter().map(|value| word_of(value.plain().as_bytes()).to_owned()).collect();
    // This passes the whole history for each violation, so it does not print each number.
    let numbers: Vec<_> = words.iter().map(|word| word.parse().ok().map(Number::Int)).collect();
    let place_of = |op: &'h Op| match op.value {
        Value::Number(int @ Number::Int(_)) => Some((numbers.iter().position(|it| *it == Some(int))?, op)),
        Value::Nil => None,
        _ if !load.spec(&op.f).writes() => None,
        _ => {
            let text = op.value.plain();
            Some((words.iter().position(|word| word == word_of(text.as_bytes()))?, op))
        }
    };
    let all = history.ops.iter().filter_map(place_of).filter(|(_, op)| load.spec(&op.f).writes());
    let all: Vec<(usize, &Op)> = all.collect();
    let is_number = |op: &Op| matches!(op.value, Value::Number(_));
    // A proof about clocks spans keys: any write can have brought the timestamp.
    let keys = violation.proof.iter().map(|op| op.key.as_deref()).chain([violation.key.as_deref()]);
    let fits =
        |op: &&Op| op.key.is_none() || !is_number(op) || keys.clone().any(|key| key == op.key.as_deref());
    let first = |place| all.iter().filter(|(own, _)| *own == place).map(|(_, op)| *op).find(fits);
    // A small number that was written again does not tell which of its writes a node has.
    let is_told = |write: &&Op| {
        let is_again = |op: &Op| op.index != write.index && op.f == write.f && op.value == write.value;
        !is_number(write) || !all.iter().any(|(_, op)| is_again(op))
    };
    (0..words.len()).filter_map(first).filter(is_told).take(MAX_WRITES).collect()
}
