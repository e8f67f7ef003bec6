//! `eventual`: eventual consistency, as far as a finite history can decide it.
//!
//! **Definition.** Once writes stop, all replicas converge to the same value, which somebody wrote (Terry et al. 1995,
//! Vogels 2009; quiescent consistency in Burckhardt, *Principles of eventual consistency*, 2014). This promises
//! convergence at *some* time, so most histories neither satisfy nor violate it and the verdict is `unknown`. The
//! exceptions:
//!
//! - **valid**: replicas were observed to agree after the last write. For each written key, all writes have completed;
//!   every session that ever read the key and is still active read it again after the last write; there are at least
//!   two such sessions; and their last reads return the same value, written by a write that did not fail (or the
//!   initial value if no write was acknowledged).
//! - **invalid**: a read returned a value that nobody wrote (`thin-air-read`), or that only failed writes had tried to
//!   write. Later convergence cannot excuse that.
//! - **unknown** otherwise, with the reason for the first such key. Different last reads are no violation, because the
//!   replicas may converge later. `convergence` judges this for recorded runs, whose workload declares a settle time.
//!
//! **Place on the ladder.** Linearizability implies it: reads after the last write return that write. Sequential and
//! causal consistency do not, since both let a session lag behind forever; neither do the session guarantees.
//!
//! **Soundness.** `invalid` needs no assumption about time or sessions. `valid` claims only what was observed: a write
//! of unknown outcome may take effect after all reads, so a key with one is never `valid`.
//!
//! **Complexity.** O(n log n), for sorting the reads of each key.

use super::causal::conclude;
use super::registers::{Access, Accesses, MODELS};
use crate::check::MAX_VIOLATIONS;
use crate::check::counts;
use crate::check::models::show_value;
use crate::check::plain::{CheckOptions, PlainCheck, PlainResult, PlainViolation};
use crate::history::calls::{Calls, ValueId};
use crate::history::hash::FastSet;
use crate::history::{Outcome, Value};

pub static EVENTUAL: PlainCheck = PlainCheck {
    name: "eventual",
    about: "after the last write all clients eventually read the same, and only written values are read",
    models: MODELS,
    judge,
};

fn judge(calls: &Calls, options: &CheckOptions) -> Result<PlainResult, String> {
    let accesses = Accesses::new(calls, options)?;
    let written: FastSet<(u32, ValueId)> =
        writes(&accesses).filter_map(|access| Some((access.key, access.write?))).collect();
    let (mut proofs, mut total): (Vec<PlainViolation>, u64) = (Vec::new(), 0);
    let mut thin_keys: FastSet<u32> = FastSet::default();
    for access in accesses.list.iter().filter(|access| access.outcome == Outcome::Ok) {
        let Some(value) = access.read else { continue };
        if Some(value) == accesses.initial || written.contains(&(access.key, value)) {
            continue;
        }
        total += 1;
        if thin_keys.insert(access.key) && proofs.len() < MAX_VIOLATIONS {
            proofs.push(thin_air_read(calls, &accesses, access, value));
        }
    }
    let (agreed, finals, why) = count_converged(calls, &accesses);
    let keys = keys(&accesses).len() as u64;
    let evidence = counts([("keys", keys), ("agreed", agreed), ("final_reads", finals)]);
    Ok(conclude(proofs, total, why, evidence))
}

/// Writes that may have taken effect.
fn writes(accesses: &Accesses) -> impl Iterator<Item = &Access> {
    accesses.list.iter().filter(|access| access.write.is_some() && access.outcome != Outcome::Fail)
}

/// Completed reads. A compare-and-set counts as a write.
fn reads(accesses: &Accesses) -> impl Iterator<Item = &Access> {
    accesses
        .list
        .iter()
        .filter(|access| access.read.is_some() && access.write.is_none() && access.outcome == Outcome::Ok)
}

fn keys(accesses: &Accesses) -> Vec<u32> {
    let mut seen = FastSet::default();
    writes(accesses).map(|access| access.key).filter(|key| seen.insert(*key)).collect()
}

#[derive(Clone, Default)]
struct Key {
    /// Completion of its last write.
    last_write_end: u32,
    /// Whether a write of unknown outcome may still take effect.
    unknown: bool,
    acknowledged: bool,
    values: FastSet<ValueId>,
    /// For each session: (session, invocation of its last read, value read).
    last: Vec<(u32, u32, ValueId)>,
}

/// Number of keys observed to agree, number of reads after the last writes, and why not all keys agree.
fn count_converged(calls: &Calls, accesses: &Accesses) -> (u64, u64, Option<String>) {
    let order = keys(accesses);
    let Some(most) = order.iter().max() else {
        return (0, 0, Some("no write: nothing had to spread".into()));
    };
    let mut all: Vec<Key> = vec![Key::default(); *most as usize + 1];
    for access in writes(accesses) {
        let key = &mut all[access.key as usize];
        match access.outcome {
            Outcome::Ok => {
                key.acknowledged = true;
                key.last_write_end = key.last_write_end.max(calls.calls[access.call as usize].ret);
            }
            _ => key.unknown = true,
        }
        key.values.extend(access.write);
    }
    // A process whose operation never returned is no longer active.
    let mut gone: FastSet<u32> = FastSet::default();
    for call in &calls.calls {
        if call.outcome == Outcome::Info {
            gone.insert(call.process);
        } else {
            gone.remove(&call.process);
        }
    }
    let mut sorted: Vec<&Access> = reads(accesses).collect();
    // Accesses are sorted by invocation, and the stable sort keeps that order within each session.
    sorted.sort_by_key(|access| (access.key, access.process));
    for access in sorted {
        let Some(key) = all.get_mut(access.key as usize) else { continue };
        let (Some(value), false) = (access.read, gone.contains(&access.process)) else { continue };
        let read = (access.process, calls.calls[access.call as usize].invoke, value);
        match key.last.last_mut() {
            Some(last) if last.0 == access.process => *last = read,
            _ => key.last.push(read),
        }
    }
    let (mut agreed, mut finals, mut why) = (0, 0, None);
    for at in order {
        let key = &all[at as usize];
        finals += key.last.iter().filter(|(_, began, _)| *began > key.last_write_end).count() as u64;
        match why_not_converged(calls, key, accesses.initial) {
            None => agreed += 1,
            Some(reason) => {
                let name = match &calls.keys[at as usize] {
                    Value::Nil => String::new(),
                    key => format!("key {key}: "),
                };
                why.get_or_insert(name + &reason);
            }
        }
    }
    (agreed, finals, why)
}

/// Why a key was not observed to converge.
fn why_not_converged(calls: &Calls, key: &Key, initial: Option<ValueId>) -> Option<String> {
    if key.unknown {
        return Some("a write of unknown outcome may still take effect".into());
    }
    if let Some((session, ..)) = key.last.iter().find(|(_, began, _)| *began < key.last_write_end) {
        return Some(format!("p{session} did not read after the last write"));
    }
    let [first, others @ ..] = key.last.as_slice() else {
        return Some("nobody read after the last write".into());
    };
    let show = |value: ValueId| show_value(calls, value);
    if let Some(other) = others.iter().find(|other| other.2 != first.2) {
        return Some(format!(
            "p{} last read {} and p{} {}, which may agree later",
            first.0,
            show(first.2),
            other.0,
            show(other.2)
        ));
    }
    if others.is_empty() {
        return Some(format!("only p{} read after the last write", first.0));
    }
    let arrived = key.values.contains(&first.2) || Some(first.2) == initial && !key.acknowledged;
    (!arrived).then(|| format!("all read {}, though writes had been acknowledged", show(first.2)))
}

/// A read of a value that nobody wrote. Failed writes of the value belong to the proof, because relaxed they may have
/// taken effect.
fn thin_air_read(calls: &Calls, accesses: &Accesses, read: &Access, value: ValueId) -> PlainViolation {
    let failed = |access: &&Access| {
        access.key == read.key && access.write == Some(value) && access.outcome == Outcome::Fail
    };
    let failed: Vec<u32> = accesses.list.iter().filter(failed).map(|access| access.call).collect();
    let whose = match failed.first() {
        Some(call) => format!("only p{} had tried to write, and failed", calls.calls[*call as usize].process),
        None => "nobody wrote".into(),
    };
    PlainViolation {
        kind: "thin-air-read",
        key: calls.keys[read.key as usize].clone(),
        ops: super::causal::by_invocation(calls, [failed, vec![read.call]].concat()),
        minimal: true,
        context: Vec::new(),
        states: Vec::new(),
        story: format!("{}, which {whose}", calls.describe(&calls.calls[read.call as usize])),
    }
}
