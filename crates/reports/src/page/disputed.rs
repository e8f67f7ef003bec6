//! Finds the writes that a violation is about. Its proof may have only the reads that show their values.

use crate::results::ViolationRow;
use histories::history::sent::word_of;
use histories::history::{History, Op, Value};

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
    let mut writes: Vec<(usize, &Op)> = Vec::new();
    for op in history.ops.iter().filter(|op| load.spec(&op.f).writes()) {
        let text = op.value.plain();
        let place = words.iter().position(|word| word == word_of(text.as_bytes()));
        let is_text = op.key.is_none() || !matches!(op.value, Value::Number(_));
        let fits = is_text || op.key.as_deref() == violation.key.as_deref();
        if let Some(place) = place.filter(|place| fits && !writes.iter().any(|(known, _)| known == place)) {
            writes.push((place, op));
        }
    }
    // A small number that was written again does not tell which of its writes a node has.
    writes.retain(|(_, write)| {
        let is_again = |op: &Op| op.index != write.index && op.f == write.f && op.value == write.value;
        !matches!(write.value, Value::Number(_)) || !history.ops.iter().any(is_again)
    });
    writes.sort_by_key(|(place, _)| *place);
    writes.truncate(MAX_WRITES);
    writes.into_iter().map(|(_, op)| op).collect()
}
