//! A violation as the results have it: with its proof, the final states and a diagram.

use crate::page::in_text;
use crate::proof::{delivered_row, held_now, proof_row};
use crate::results::ViolationRow;
use checks::{Run, Violation, logged};

/// Formats a violation with its operations and the nodes' final state.
pub fn row(run: &Run, violation: &Violation) -> ViolationRow {
    let (history, load, key) = (run.history, run.load, violation.key.as_deref());
    let find = |index: &u64| match history.op(*index) {
        Some(op) => Some(proof_row(load, op, key)),
        None => history.delivery(*index).map(delivered_row),
    };
    let named = |name: &String| history.faults.iter().position(|fault| fault.describe() == *name);
    let mut row = ViolationRow {
        kind: violation.kind.to_owned(),
        headline: checks::kinds::of(violation.kind).map(|kind| kind.headline(&[], None)).unwrap_or_default(),
        hint: None,
        key: violation.key.clone(),
        nodes: violation.nodes.clone(),
        story: violation.story.clone(),
        cause: violation.cause.to_string(),
        logged: logged::nearby_error(history, violation),
        ops: violation.ops.clone(),
        faults: violation.faults.clone(),
        under: violation.faults.iter().filter_map(named).collect(),
        diagram: violation.diagram.as_ref().map(|diagram| diagram.text.clone()),
        cycle: violation.diagram.as_ref().map(|diagram| diagram.cycle.clone()).unwrap_or_default(),
        proof: violation.ops.iter().filter_map(find).collect(),
        now: key.map(|key| held_now(history, load, key)).unwrap_or_default(),
    };
    if row.diagram.is_none() {
        row.diagram = in_text(run, &row);
    }
    row
}
