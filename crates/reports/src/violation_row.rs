//! A violation as the results have it: with its proof, the final states and a diagram.

use serde_json::Value as Json;

use crate::assertions::quoted;
use crate::page::{disputed, in_text};
use crate::proof::{delivered_row, held_now, proof_row};
use crate::results::ViolationRow;
use checks::{Run, Violation, logged};

/// Formats a violation with its operations and the nodes' final state.
pub fn row(run: &Run, violation: &Violation, headline: String) -> ViolationRow {
    let (history, load, key) = (run.history, run.load, violation.key.as_deref());
    let find = |index: &u64| match history.op(*index) {
        Some(op) => Some(proof_row(load, op, key)),
        None => history.delivery(*index).map(delivered_row),
    };
    let named = |name: &String| history.faults.iter().position(|fault| fault.describe() == *name);
    let of_cause =
        violation.cause.mistake().and_then(|mistake| run.history.declared.hints.get(mistake.name()));
    let mut row = ViolationRow {
        kind: violation.kind.to_owned(),
        headline,
        timeless: false,
        hint: of_cause.or(run.history.declared.hints.get(violation.kind)).cloned(),
        key: violation.key.clone(),
        assertion: None,
        site: violation.site.clone(),
        nodes: violation.nodes.clone(),
        story: violation.story.clone(),
        cause: violation.cause.to_string(),
        logged: logged::nearby_error(history, violation),
        ops: violation.ops.clone(),
        faults: violation.faults.clone(),
        under: violation.faults.iter().filter_map(named).collect(),
        diagram: violation.diagram.as_ref().map(|diagram| diagram.text.clone()),
        cycle: violation.diagram.as_ref().map(|diagram| diagram.cycle.clone()).unwrap_or_default(),
        order: checks::operations::order_in_run(run, violation),
        proof: violation.ops.iter().filter_map(find).collect(),
        now: key.map(|key| held_now(run, key)).unwrap_or_default(),
    };
    // Reads alone can prove a violation, but a reader needs to see the write and how it ended.
    let is_change = |index: &u64| history.op(*index).is_some_and(|op| load.spec(&op.f).writes());
    if !row.ops.is_empty() && !row.ops.iter().any(is_change) && row.diagram.is_none() {
        let shown = || disputed(history, load, &row).iter().map(|op| op.index).collect();
        let changes: Vec<u64> =
            if violation.changes.is_empty() { shown() } else { violation.changes.clone() };
        for change in changes {
            row.ops.insert(row.ops.partition_point(|index| *index < change), change);
        }
        row.proof = row.ops.iter().filter_map(find).collect();
    }
    if run.is_of_broadcasts() {
        in_words_of_broadcasts(&mut row);
    }
    if row.diagram.is_none() {
        row.diagram = in_text(run, &row);
    }
    row
}

/// The same for a violation whose key is the message of an assertion. Each of these is a problem of its own, which its headline names.
pub fn of_assertion(run: &Run, violation: &Violation, headline: String) -> ViolationRow {
    let headline = format!("{headline}: {}", quoted(violation.key.as_deref().unwrap_or_default()));
    let row = row(run, &Violation { key: None, ..violation.clone() }, headline);
    ViolationRow { assertion: violation.key.clone(), ..row }
}

/// The history has a broadcast as an addition to a set with a key, but the nodes were asked to `broadcast` and `read` messages.
fn in_words_of_broadcasts(row: &mut ViolationRow) {
    for op in &mut row.proof {
        op.sent_as = Some(if loads::spec(&op.f).mutates() { checks::BROADCAST } else { &op.f }.to_owned());
    }
    let values = row.proof.iter_mut().map(|op| &mut op.value);
    for value in values.chain(row.now.iter_mut().map(|held| &mut held.value)) {
        if let Json::String(listing) = value {
            *listing = listing.replacen(" element", " message", 1).replacen("an empty set", "no messages", 1);
        }
    }
}
