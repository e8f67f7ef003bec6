//! Minimises proofs for the checks in this folder.
//!
//! A set of operations is a **proof** if the history stays illegal when every operation outside the set is *relaxed*:
//! its result is ignored and its outcome unknown, so that it may have taken effect at any time after its invocation, or
//! never; a compare-and-set is relaxed to a write. For registers, only the relaxed writes whose values the set reads remain relevant (including failed writes,
//! which may have taken effect once relaxed). So each attempt examines only a few operations, however long the history.

use std::cell::OnceCell;
use std::time::Instant;

use super::registers::{Access, Accesses, Sessions, arrange};
use crate::check::plain::PlainViolation;
use crate::history::Outcome;
use crate::history::hash::FastSet;

/// Maximum number of ways to match ambiguous reads with writes; beyond it, a set does not count as a proof.
const MAX_PAIRINGS: u64 = 4096;

/// Tests sets of operations, given as indices into [`Accesses::list`].
pub(super) struct Prover<'a> {
    accesses: &'a Accesses,
    /// All writes, including failed ones, sorted by key and value when the first proof needs them.
    writers: OnceCell<Vec<u32>>,
    pub(super) deadline: Instant,
}

impl<'a> Prover<'a> {
    pub(super) fn new(accesses: &'a Accesses, deadline: Instant) -> Self {
        Prover { accesses, writers: OnceCell::new(), deadline }
    }

    /// The writes of the value that `access` read, in order of invocation.
    fn writers_of(&self, access: &Access) -> &[u32] {
        let list = &self.accesses.list;
        let written = |at: &u32| (list[*at as usize].key, list[*at as usize].write);
        let writers = self.writers.get_or_init(|| {
            let mut writers: Vec<u32> = (0..list.len() as u32).filter(|at| written(at).1.is_some()).collect();
            writers.sort_by_cached_key(written);
            writers
        });
        let read = (access.key, access.read);
        &writers[writers.partition_point(|at| written(at) < read)
            ..writers.partition_point(|at| written(at) <= read)]
    }

    /// The index of a call's access.
    fn access_of(&self, call: u32) -> Option<u32> {
        self.accesses.list.binary_search_by_key(&call, |access| access.call).ok().map(|at| at as u32)
    }

    /// The history with everything outside `kept` (ascending) relaxed, without operations that are then irrelevant.
    fn relaxed(&self, kept: &[u32]) -> Vec<Access> {
        let writers = kept.iter().flat_map(|at| self.writers_of(&self.accesses.list[*at as usize]));
        let present: FastSet<u32> = writers.chain(kept).copied().collect();
        let relax = |at: u32| {
            let access = self.accesses.list[at as usize];
            let as_it_was = kept.binary_search(&at).is_ok();
            if as_it_was { access } else { Access { outcome: Outcome::Info, read: None, ..access } }
        };
        crate::sorted(present).into_iter().map(relax).collect()
    }

    /// Whether `kept` proves that the history is `bad`, whichever writes its ambiguous reads return.
    pub(super) fn is_proof(&self, kept: &[u32], bad: &dyn Fn(&Sessions) -> bool) -> bool {
        let list = self.relaxed(kept);
        let first = arrange(&list, self.accesses.initial, &[]);
        let ways = first.ambiguous.iter().fold(1_u64, |ways, count| ways.saturating_mul(u64::from(*count)));
        if ways == 1 {
            return bad(&first);
        }
        // Ignoring a read leaves less to explain, so a history that is bad without the ambiguous reads is bad with
        // them.
        if bad(&first) {
            return true;
        }
        ways <= MAX_PAIRINGS
            && (0..ways).all(|way| {
                let mut rest = way;
                let digit = |count: &u32| {
                    let digit = rest % u64::from(*count);
                    rest /= u64::from(*count);
                    digit as u32
                };
                let choice: Vec<u32> = first.ambiguous.iter().map(digit).collect();
                bad(&arrange(&list, self.accesses.initial, &choice))
            })
    }

    /// Whether the history is `bad` with everything except these calls relaxed.
    pub(super) fn proves(&self, calls: &[u32], bad: &dyn Fn(&Sessions) -> bool) -> bool {
        let set = crate::sorted(calls.iter().filter_map(|call| self.access_of(*call)));
        self.is_proof(&set, bad)
    }

    /// Reduces `calls` to a minimal proof. Returns the calls and whether they are known to be minimal; `None` if
    /// `calls` is no proof.
    pub(super) fn prove(&self, calls: &[u32], bad: &dyn Fn(&Sessions) -> bool) -> Option<(Vec<u32>, bool)> {
        let set: Vec<u32> =
            self.with_deciding_writes(calls).iter().filter_map(|call| self.access_of(*call)).collect();
        if !self.is_proof(&set, bad) {
            return None;
        }
        let (set, minimal) = minimise(set, self.deadline, |kept| Some(self.is_proof(kept, bad)));
        Some((set.into_iter().map(|at| self.accesses.list[at as usize].call).collect(), minimal))
    }

    /// These calls, and those writes of the values they read that would allow more if they were relaxed: the failed ones,
    /// and the compare-and-sets with what these read in turn. Ascending.
    pub(super) fn with_deciding_writes(&self, calls: &[u32]) -> Vec<u32> {
        let list = &self.accesses.list;
        let mut all = calls.to_vec();
        let mut readers: Vec<u32> = calls.iter().filter_map(|call| self.access_of(*call)).collect();
        let mut followed = FastSet::default();
        while let Some(reader) = readers.pop().map(|at| &list[at as usize]) {
            if !followed.insert((reader.key, reader.read)) {
                continue;
            }
            for at in self.writers_of(reader) {
                let writer = &list[*at as usize];
                if writer.outcome == Outcome::Fail || writer.read.is_some() {
                    all.push(writer.call);
                    readers.push(*at);
                }
            }
        }
        crate::sorted(all)
    }

    /// The write of the value that a call read, if only one can be.
    fn source(&self, call: u32) -> Option<u32> {
        let list = &self.accesses.list;
        let reader = &list[self.access_of(call)? as usize];
        let writers = self.writers_of(reader).iter().map(|at| &list[*at as usize]);
        let mut writers = writers.filter(|writer| writer.outcome != Outcome::Fail);
        let only = writers.next().filter(|_| writers.next().is_none())?;
        let is_known = reader.outcome != Outcome::Fail && reader.read != self.accesses.initial;
        (is_known && only.call != call).then_some(only.call)
    }

    /// Adds to a proof the writes of what it reads: without real time, the contradiction rests on the sessions in which they
    /// were made. Operations that these make needless become context.
    pub(super) fn with_sources(
        &self,
        mut proof: PlainViolation,
        mut is_proof: impl FnMut(&[u32]) -> bool,
    ) -> PlainViolation {
        let sources = |ops: &[u32]| crate::sorted(ops.iter().filter_map(|call| self.source(*call)));
        let mut ops = crate::sorted([sources(&proof.ops), proof.ops.clone()].concat());
        let has_grown = ops.len() > proof.ops.len();
        while has_grown && proof.minimal {
            proof.minimal = ops.len() <= ALWAYS_MINIMISED || Instant::now() < self.deadline;
            let read = sources(&ops);
            let without = |spare: &u32| ops.iter().copied().filter(|call| call != spare).collect::<Vec<_>>();
            let mut fewer = ops.iter().filter(|call| proof.minimal && !read.contains(call)).map(without);
            let Some(fewer) = fewer.find(|fewer| is_proof(fewer)) else { break };
            ops = fewer;
        }
        let others = proof.context.iter().chain(&proof.ops).copied();
        let context = crate::sorted(others.filter(|call| ops.binary_search(call).is_err()));
        PlainViolation { ops, context, ..proof }
    }

    /// Writes whose values the proof reads but which do not belong to it.
    pub(super) fn context(&self, proof: &[u32]) -> Vec<u32> {
        let accesses = proof.iter().filter_map(|call| self.access_of(*call));
        crate::sorted(
            accesses
                .flat_map(|at| self.writers_of(&self.accesses.list[at as usize]))
                .map(|at| self.accesses.list[*at as usize].call)
                .filter(|call| !proof.contains(call)),
        )
    }
}

/// Proofs up to this size are minimised regardless of the time limit: it takes a moment, but a busy machine may exceed
/// the limit.
const ALWAYS_MINIMISED: usize = 16;

/// Removes operations from the proof `set` while `is_proof` holds for the rest. Returns the rest and whether it is
/// known to be minimal. `is_proof` returns `None` if undecided.
///
/// Relaxing is monotone, so one pass over single operations is enough. Longer runs are tried first, because most
/// operations of a large set are not needed.
pub(super) fn minimise(
    set: Vec<u32>,
    deadline: Instant,
    mut is_proof: impl FnMut(&[u32]) -> Option<bool>,
) -> (Vec<u32>, bool) {
    let mut kept = set;
    let mut run = kept.len().div_ceil(4).max(1);
    let mut minimal = true;
    loop {
        let mut at = 0;
        while at < kept.len() {
            if kept.len() > ALWAYS_MINIMISED && Instant::now() > deadline {
                return (kept, false);
            }
            let to = (at + run).min(kept.len());
            let without: Vec<u32> = kept[..at].iter().chain(&kept[to..]).copied().collect();
            match is_proof(&without) {
                Some(true) => kept = without,
                Some(false) => at = to,
                None => {
                    minimal = minimal && run > 1;
                    at = to;
                }
            }
        }
        if run == 1 {
            return (kept, minimal);
        }
        run = run.div_ceil(4).min(run - 1);
    }
}
