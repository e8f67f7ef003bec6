//! The cause of a write that a power loss took: it was acknowledged, but not synced.

use super::Cause;
use crate::findings::gone::shows;
use crate::findings::text::at;
use crate::{Run, Violation};
use histories::history::machine::{LostBytes, MachineEvidence, Seen};
use histories::history::sent::word_of;
use histories::history::{Fault, History, Op, Value};

/// A write that its node had not synced.
struct Unsynced<'h> {
    write: &'h Op,
    value: Value,
    node: &'h str,
    /// Its value was in the bytes that this file lost.
    file: &'h LostBytes,
    loss: &'h Fault,
}

/// Holds if the proof has or reads a write that was acknowledged after the last sync of a file and before a power loss, whose value
/// was in what that file lost, and that nobody showed between the power loss and the end of the proof. The node must have read that file
/// again, as it may be a log for people.
///
/// A change of a name that was undone is no cause: nothing shows that the write depended on it, and it may be that of a pid file.
pub fn explain(run: &Run, violation: &Violation) -> Cause {
    let history = run.history;
    let proof: Vec<&Op> = violation.ops.iter().filter_map(|index| history.op(*index)).collect();
    let Some(last) = proof.iter().max_by_key(|op| op.invoked_ns).filter(|_| !run.history.machines.is_empty())
    else {
        return Cause::none();
    };
    // That one node forgot a write stays true if others still have it.
    let only_at = violation.nodes.first().filter(|_| violation.kind == "forgotten").map(String::as_str);
    let is_missed =
        |lost: &Unsynced| lost.loss.began_ns < last.invoked_ns && !was_shown(history, lost, last, only_at);
    let is_read = |write: &&Op| {
        write.writes() && proof.iter().any(|read| read.key == write.key && read.value == write.value)
    };
    let writes = proof.iter().copied().rev().chain(history.ops.iter().filter(is_read));
    let found = writes.flat_map(|write| unsynced(run, write)).find(is_missed);
    Cause::of(found, |Unsynced { write, value, node, file, loss }| {
        let what = match write.key.as_deref() {
            Some(key) if write.writes() => format!("{key}={}", word(&value)),
            Some(key) => format!("{} {} in {key}", write.f, word(&value)),
            None => format!("{} {}", write.f, word(&value)),
        };
        let (who, on_node) =
            if write.node.is_some() { (node, String::new()) } else { ("The system", format!("on {node} ")) };
        let (acknowledged, failed) = (at(write.end_ns()), at(loss.began_ns));
        let LostBytes { path, synced_ns, .. } = file;
        let synced = synced_ns.map_or("never synced".to_owned(), |ns| format!("last synced at {}", at(ns)));
        format!(
            "{who} acknowledged {what} at {acknowledged}; {on_node}its bytes were in `{path}`, {synced}, when the power failed at {failed}."
        )
    })
}

fn word(value: &Value) -> String {
    word_of(value.plain().as_bytes()).to_owned()
}

/// Where the node that acknowledged `write` lost it. Another node need not have synced its copy yet.
fn unsynced<'h>(run: &Run<'h>, write: &'h Op) -> Vec<Unsynced<'h>> {
    let history = run.history;
    let Some(value) = loads::spec_in(run.load, &write.f).written(write.input()).filter(|_| write.is_ok())
    else {
        return Vec::new();
    };
    let (word, mut found) = (word(&value), Vec::new());
    for evidence in &run.history.machines {
        let Seen::PowerLoss { files, .. } = &evidence.seen else { continue };
        let Some(loss) = history.faults.iter().find(|fault| fault.id == evidence.of_fault) else { continue };
        let is_responsible = match write.node.as_deref() {
            Some(node) => node == evidence.node,
            None => loss.target.len() == history.contract.nodes.len(),
        };
        let has_it = |file: &&LostBytes| {
            let is_read = |other: &MachineEvidence| {
                other.node == evidence.node
                    && matches!(&other.seen, Seen::ReadBack { path } if *path == file.path)
            };
            file.synced_ns.is_none_or(|ns| ns < write.end_ns())
                && file.values.contains(&word)
                && (run.history.declared.promises.is_none() || run.history.machines.iter().any(is_read))
        };
        if let Some(file) = files.iter().find(has_it).filter(|_| is_responsible) {
            found.push(Unsynced { write, value: value.clone(), node: &evidence.node, file, loss });
        }
    }
    found
}

/// Whether an answer between the power loss and `last` has the value, which then had a copy that survived.
fn was_shown(history: &History, lost: &Unsynced, last: &Op, only_at: Option<&str>) -> bool {
    let Unsynced { write, value, loss, .. } = lost;
    let is_between = |op: &&Op| op.is_ok() && (loss.began_ns..=last.invoked_ns).contains(&op.invoked_ns);
    let counts = |op: &&Op| only_at.is_none_or(|node| op.node.as_deref() == Some(node));
    history.ops.iter().filter(is_between).filter(counts).any(|op| shows(op, write.key.as_deref(), value))
}
