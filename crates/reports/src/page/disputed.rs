//! Finds the writes that a violation is about. Its proof may have only the reads that show their values.

use crate::results::ViolationRow;
use histories::history::sent::word_of;
use histories::history::{History, Number, Op, Value};

/// Maximum number of writes.
const MAX_WRITES: usize = 3;

/// The writes of the values that the proof shows or that nodes held in the end.
pub(super) fn disputed<'h>(
    history: &'h History,
    load: &loads::Load,
    violation: &ViolationRow,
) -> Vec<&'h Op> {
    // A list is shown as a summary, which begins with its length.
    let single = violation.proof.iter().filter(|op| load.spec(&op.f).output != loads::Shape::List);
    let held = violation.now.iter().filter(|_| load.replica != loads::Replica::Answers);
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
    let fits = |op: &&Op| op.key.is_none() || !is_number(op) || op.key.as_deref() == violation.key.as_deref();
    let first = |place| all.iter().filter(|(own, _)| *own == place).map(|(_, op)| *op).find(fits);
    // A small number that was written again does not tell which of its writes a node has.
    let is_told = |write: &&Op| {
        let is_again = |op: &Op| op.index != write.index && op.f == write.f && op.value == write.value;
        !is_number(write) || !all.iter().any(|(_, op)| is_again(op))
    };
    (0..words.len()).filter_map(first).filter(is_told).take(MAX_WRITES).collect()
}
