//! `own-writes` and `replication`: what users expect of transactions, although the weak isolation levels do not demand it.
//! At `read-committed`, a store may keep each write to itself, and even hide it from the transaction that made it.
//!
//! **Definition.** `own-writes`: once a transaction has written a key, it reads its last write there, or a list that ends with
//! its appends. `replication`: in the end every node shows every acknowledged append, and some value for every register with
//! an acknowledged write. Which value is left open, as nothing orders concurrent writes at these levels.
//!
//! **Soundness.** The first compares a transaction with itself. The second uses only the last reads after the nodes have
//! stopped changing, and excuses what `durability` allows.
//!
//! **Complexity.** Linear in the steps, apart from maps by key.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::facts::caught_up::LastReads;
use crate::findings::proofs::{Proofs, node};
use crate::findings::text::at;
use crate::{Check, CheckResult, Need, Run, counts};
use histories::history::{History, Op, Phase, Value};
use loads::{Action, Step};

pub static OWN_WRITES: Check = Check {
    name: "own-writes",
    about: "A transaction reads what it has written itself.",
    default_mode: |_| None,
    timeless: true,
    counted: &[("own_reads", "read after a write of its own", "reads after a write of their own")],
    check: own_writes,
    ..Check::DEFAULT
};

pub static REPLICATION: Check = Check {
    name: "replication",
    about: "In the end, the writes of committed transactions have reached every node.",
    default_mode: |_| None,
    needs: &[Need::FinalReads],
    of_whole_run: true,
    check: replication,
    ..Check::DEFAULT
};

fn committed(history: &History) -> impl Iterator<Item = (&Op, Vec<Step>)> {
    let transactions = history.ops.iter().filter(|op| &*op.f == "txn" && op.is_ok());
    transactions.filter_map(|op| Some((op, Step::all(op.output())?)))
}

fn elements(list: &Value) -> Vec<Value> {
    list.items().into_iter().flatten().collect()
}

fn wrote(write: &Step) -> String {
    let verb = if write.action == Action::Append { "appended" } else { "wrote" };
    format!("{verb} {} to {}", write.value, write.key)
}

fn shown(read: &Step) -> String {
    if read.value.is_nil() { "null".to_owned() } else { read.value.to_string() }
}

fn own_writes(run: &Run) -> CheckResult {
    let (mut proofs, mut reads) = (Proofs::new(run.history), 0);
    for (op, steps) in committed(run.history) {
        for (place, read) in steps.iter().enumerate().filter(|(_, step)| !step.writes()) {
            let own = || steps[..place].iter().filter(|step| step.writes() && step.key == read.key);
            let Some(last) = own().next_back() else { continue };
            reads += 1;
            let is_shown = match last.action {
                Action::Append => {
                    elements(&read.value).ends_with(&own().map(|step| step.value.clone()).collect::<Vec<_>>())
                }
                _ => read.value == last.value,
            };
            if !is_shown {
                proofs.add(("own-write-unread", Some(&read.key)), &[op], &[], || {
                    format!(
                        "A transaction at {} {} and then read {} there.",
                        node(op),
                        wrote(last),
                        shown(read)
                    )
                });
            }
        }
    }
    if reads == 0 {
        proofs
            .doubt("no transaction read a key that it had written; with a higher `rate` in `[load]` some do");
    }
    proofs.conclude(counts([("own_reads", reads)]))
}

fn replication(run: &Run) -> CheckResult {
    let (history, mut proofs) = (run.history, Proofs::new(run.history));
    let settle_ns = history.phase_began_ns(Phase::Settle).unwrap_or(u64::MAX);
    let mut written: BTreeMap<Arc<str>, Vec<(&Op, Step)>> = BTreeMap::new();
    for (op, steps) in committed(history).filter(|(op, _)| op.invoked_ns < settle_ns) {
        for step in steps.into_iter().filter(Step::writes) {
            written.entry(Arc::clone(&step.key)).or_default().push((op, step));
        }
    }
    let steps = |list: &Value| Step::all(list).unwrap_or_default();
    let finals = LastReads::new(history, |op| steps(op.input()).into_iter().map(|step| step.key).collect());
    for (key, writes) in &written {
        for op in finals.of(key, &mut proofs) {
            let Some(read) = steps(op.output()).into_iter().find(|step| step.key == *key) else { continue };
            let list = elements(&read.value);
            let is_missing = |(_, write): &&(&Op, Step)| match write.action {
                Action::Append => !list.contains(&write.value),
                _ => read.value.is_nil(),
            };
            let Some((writer, write)) = writes.iter().find(is_missing) else { continue };
            if finals.proves(writer, op, &mut proofs) {
                let kind = if writer.node == op.node { "lost" } else { "not-replicated" };
                proofs.add((kind, Some(key)), &[op], &[writer], || {
                    let (acknowledged, end) = (at(writer.end_ns()), at(op.invoked_ns));
                    format!(
                        "A transaction at {} {} and committed at {acknowledged}. In the end, at {end}, {} still reads {} there.",
                        node(writer),
                        wrote(write),
                        node(op),
                        shown(&read)
                    )
                });
            }
        }
    }
    if written.is_empty() {
        proofs.doubt("no `txn` with a write has committed, so none could have been missed");
    }
    proofs.conclude(counts([("keys", written.len() as u64), ("replicas", finals.count())]))
}
