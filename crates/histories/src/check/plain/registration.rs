//! What the users of a plain check need to know of it.

use super::check::{PlainCheck, PlainViolation};
use crate::history::Outcome;
use crate::history::calls::{Calls, OPEN};

/// A row of [`REGISTRY`](super::REGISTRY): a check, and what is known of it besides its verdicts.
#[derive(Debug)]
#[non_exhaustive]
pub struct Registration {
    pub check: &'static PlainCheck,
    /// Whether a workload's `[checks]` may ask for it. It is false where runs have a check of their own for the same
    /// promise, which also sees nodes and versions.
    pub for_workloads: bool,
    /// Whether its violations are proofs however slow the machine was.
    pub timeless: bool,
    /// Whether every read must reflect all writes that were acknowledged before it began.
    pub reads_latest: bool,
    /// The kind of violation in which the reads of a key lack an acknowledged write, if it has one.
    pub lost_write: Option<&'static str>,
    /// Words for those of its counts whose names do not say it: the name, one, several.
    pub counted: &'static [(&'static str, &'static str, &'static str)],
    /// The operations whose answers say nothing about the state.
    pub(super) updates: &'static [&'static str],
    /// The operations that may return each value only once.
    pub(super) exclusive: &'static [&'static str],
    /// Whether a kind of violation is a contradiction among answers in which none comes last, such as a cycle.
    pub(super) is_mutual: fn(&str) -> bool,
}

impl Registration {
    /// A check that workloads may ask for, and of which nothing else is known.
    pub const fn of(check: &'static PlainCheck) -> Self {
        Registration {
            check,
            for_workloads: true,
            timeless: false,
            reads_latest: false,
            lost_write: None,
            counted: &[],
            updates: &[],
            exclusive: &[],
            is_mutual: |_| false,
        }
    }

    /// Whether the answer to the operation `f` tells the check something about the state.
    pub fn is_informed_by(&self, f: &str) -> bool {
        !self.updates.contains(&f)
    }

    /// The operations of `proof` whose nodes are to blame. Usually that is only the last answer, which contradicts the
    /// others. For violations that do not depend on time these are all answers, and if a value that may be returned once
    /// was returned twice, both.
    pub fn blamed(&self, proof: &PlainViolation, calls: &Calls) -> Vec<u32> {
        let call = |index: &u32| &calls.calls[*index as usize];
        let f = |index: &u32| calls.name(call(index));
        let answered = |index: &&u32| call(index).outcome == Outcome::Ok && self.is_informed_by(f(index));
        let completed = |index: &&u32| call(index).ret != OPEN;
        let last = proof.ops.iter().filter(answered).max_by_key(|index| call(index).ret);
        let last = last.or_else(|| proof.ops.iter().filter(completed).max_by_key(|index| call(index).ret));
        let Some(last) = last else { return proof.ops.clone() };
        let any = (self.is_mutual)(proof.kind);
        let once = self.exclusive.contains(&f(last));
        let same = |index: &&u32| {
            let twice = once && f(index) == f(last) && call(index).output == call(last).output;
            *index == last || any && answered(index) || twice
        };
        proof.ops.iter().filter(same).copied().collect()
    }
}
