//! `own-writes`, `replication` and `same-reads`: what users expect of transactions, although the weak isolation levels do not demand it.
//! At `read-committed`, a store may keep each write to itself, and even hide it from the transaction that made it.
//!
//! **Definition.** `own-writes`: once a transaction has written a key, it reads its last write there, or a list that ends with
//! its appends. `replication`: in the end every node shows every acknowledged append, and some value for every register with
//! an acknowledged write. Which value is left open, as nothing orders concurrent writes at these levels.
//! `same-reads`: in the end all nodes show the same value or list under every key with an acknowledged write.
//!
//! **Soundness.** The first compares a transaction with itself. The others use only the last reads after the nodes have
//! stopped changing, and excuse what `durability` allows.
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
    loads: &[&loads::TXN],
    ..Check::DEFAULT
};

pub static REPLICATION: Check = Check {
    name: "replication",
    about: "In the end, the writes of committed transactions have reached every node.",
    default_mode: |_| None,
    needs: &[Need::FinalReads],
    of_whole_run: true,
    check: replication,
    loads: &[&loads::TXN],
    ..Check::DEFAULT
};

pub static SAME_READS: Check = Check {
    name: "same-reads",
    about: "In the end, all nodes read the same under each key that was written.",
    needs: &[Need::FinalReads, Need::SameReads],
    check: same_reads,
    ..REPLICATION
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
        let rate = run.setup.rate();
        proofs.doubt(format!("no transaction read a key that it had written; with a higher {rate} some do"));
    }
    proofs.conclude(counts([("own_reads", reads)]))
}

/// The committed writes of the load, by key.
fn written(history: &History) -> BTreeMap<Arc<str>, Vec<(&Op, Step)>> {
    let settle_ns = history.phase_began_ns(Phase::Settle).unwrap_or(u64::MAX);
    let mut written: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (op, steps) in committed(history).filter(|(op, _)| op.invoked_ns < settle_ns) {
        for step in steps.into_iter().filter(Step::writes) {
            written.entry(Arc::clone(&step.key)).or_default().push((op, step));
        }
    }
    written
}

fn last_reads(history: &History) -> LastReads<'_> {
    LastReads::new(history, |op| Step::all(op.input()).into_iter().flatten().map(|step| step.key).collect())
}

/// A final read with its step on `key`.
fn step_on<'h>(key: &str, op: &'h Op) -> Option<(&'h Op, Step)> {
    Some((op, Step::all(op.output())?.into_iter().find(|step| *step.key == *key)?))
}

fn replication(run: &Run) -> CheckResult {
    let mut proofs = Proofs::new(run.history);
    let (written, finals) = (written(run.history), last_reads(run.history));
    for (key, writes) in &written {
        for (op, read) in finals.of(key, &mut proofs).into_iter().filter_map(|op| step_on(key, op)) {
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
    conclude(proofs, written.len(), &finals)
}

fn same_reads(run: &Run) -> CheckResult {
    let mut proofs = Proofs::new(run.history);
    let (written, finals) = (written(run.history), last_reads(run.history));
    for (key, writes) in &written {
        let reads: Vec<_> =
            finals.of(key, &mut proofs).into_iter().filter_map(|op| step_on(key, op)).collect();
        let Some(((one, read), others)) = reads.split_first() else { continue };
        let Some((other, differing)) = others.iter().find(|(_, it)| it.values() != read.values()) else {
            continue;
        };
        // A killed node may have forgotten any write of the key, so the first one counts.
        let Some((first, _)) = writes.first() else { continue };
        if finals.proves(first, one, &mut proofs) && finals.proves(first, other, &mut proofs) {
            proofs.add(("diverged", Some(key)), &[one, other], &[], || {
                format!(
                    "In the end, at {}, {} reads {} under {key} and {} reads {}, after the nodes had time to agree.",
                    at(one.invoked_ns.max(other.invoked_ns)),
                    node(one),
                    shown(read),
                    node(other),
                    shown(differing)
                )
            });
        }
    }
    if finals.count() == 1 {
        proofs.doubt("only one node was read, so there was nothing to compare");
    }
    conclude(proofs, written.len(), &finals)
}

fn conclude(mut proofs: Proofs<'_>, keys: usize, finals: &LastReads<'_>) -> CheckResult {
    if keys == 0 {
        proofs.doubt("no `txn` with a write has committed, so none could have been missed");
    }
    proofs.conclude(counts([("keys", keys as u64), ("replicas", finals.count())]))
}
