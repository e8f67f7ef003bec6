//! Minimises a proof.
//!
//! Relaxing is monotone: a legal history stays legal when more is relaxed. So an operation that is necessary within a
//! set is necessary within every subset that is still a proof. The set is minimised by repeating these steps:
//! - of the operations that are not fixed, a minimal suffix is kept that is still a proof together with the fixed ones
//!   (found by doubling and bisection). Without its first operation it is no proof, so that one is fixed, too;
//! - if the proof seems to be large, [`relax`] finds necessary operations all at once, and these are fixed.
//!
//! Before that, large groups of operations are removed: everything except the last operations; observations, which
//! explain nothing when relaxed; operations with the same effect, which are mostly necessary all or none. With few
//! distinct values even a minimal proof may be large: if any of ten thousand old writes of 3 could explain a stale read
//! of 3 once its completion is ignored, each of them is necessary.
//!
//! Complexity: one search of the relaxed history per step, some dozens of steps. If that takes too long, the set found
//! so far is returned and marked as possibly not minimal.

use std::cell::Cell;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use super::relax::{Candidate, relax};
use super::search::{SearchResult, search};
use super::sweep::Limits;
use crate::check::budget::Budget;
use crate::check::machine::{Machine, SearchOp};
use crate::history::calls::{Calls, OPEN};

const MEMORY_BYTES: usize = 512 << 20;
/// Sets of this size are minimised without the coarse steps.
const SMALL_SET: usize = 256;
const MAX_EFFECTS: usize = 64;

/// Number of operations fixed by bisection after which a proof seems to be large.
const FEW: u32 = 4;

/// Effect of a relaxed operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Effect {
    /// It always results in this state.
    Leaves(u32),
    /// An operation of this kind, whose result depends on the state.
    Kind(u32),
}

/// One operation, identified by its index in [`Prover::operations`].
struct Operation {
    call: u32,
    invoke: u32,
    kept: Option<SearchOp>,
    relaxed: Option<SearchOp>,
    /// `None` if it has no effect.
    effect: Option<Effect>,
}

impl Operation {
    /// Whether relaxing it changes anything.
    fn matters(&self) -> bool {
        let meaning = |item: Option<SearchOp>| item.map(|item| (item.kind, item.ret));
        meaning(self.kept) != meaning(self.relaxed)
    }
}

/// Tests whether sets of operations are proofs.
pub(super) struct Prover<'m> {
    /// All relevant operations, by invocation.
    operations: Vec<Operation>,
    machine: &'m mut dyn Machine,
    items: Vec<SearchOp>,
    deadline: Instant,
    /// Time limit for one search.
    step_time: Duration,
}

impl<'m> Prover<'m> {
    /// Creates a prover for these calls, which are in order of invocation. It gives up after `time`.
    ///
    /// # Errors
    /// As [`judge`](super::judge).
    pub(super) fn new(
        calls: &Calls,
        machine: &'m mut dyn Machine,
        order: &[u32],
        time: Duration,
    ) -> Result<Self, String> {
        machine.learn(calls, order)?;
        let mut operations = Vec::with_capacity(order.len());
        for call in order {
            let here = operations.len() as u32;
            let mut item = |relaxed| {
                let item = machine.item(calls, *call, relaxed)?;
                Ok::<_, String>(item.map(|item| SearchOp { call: here, ..item }))
            };
            let (kept, relaxed) = (item(false)?, item(true)?);
            // A relaxed operation that never changes the state has no effect.
            let relaxed = relaxed.filter(|item| !machine.is_read_only(item.kind));
            let effect = relaxed.map(|item| match machine.resulting_state(item.kind) {
                Some(state) => Effect::Leaves(state),
                None => Effect::Kind(item.kind),
            });
            operations.push(Operation {
                call: *call,
                invoke: calls.calls[*call as usize].invoke,
                kept,
                relaxed,
                effect,
            });
        }
        Ok(Prover {
            operations,
            machine,
            items: Vec::new(),
            deadline: Instant::now() + time,
            step_time: time / 8,
        })
    }

    /// Reduces the proof `set` to a minimal one. Returns whether every operation is known to be necessary.
    pub(super) fn is_subset(&mut self, set: &[u32]) -> (Vec<u32>, bool) {
        let mask = self.mask(set);
        self.minimise(mask, &[])
    }

    /// Reduces the proof `before` to a minimal one; the search got stuck at position `stuck_at`.
    pub(super) fn among(&mut self, before: &[u32], stuck_at: u32) -> (Vec<u32>, bool) {
        let mut mask = self.mask(before);
        // The search did not rely on later completions, unless their results restrict what the operations did.
        for (operation, kept) in self.operations.iter().zip(&mut mask) {
            let same_kind =
                |item: SearchOp| operation.relaxed.is_some_and(|relaxed| relaxed.kind == item.kind);
            let only_reads =
                |item: SearchOp| operation.relaxed.is_none() && self.machine.is_read_only(item.kind);
            *kept &= !operation
                .kept
                .is_some_and(|item| item.ret > stuck_at && (same_kind(item) || only_reads(item)));
        }
        let chosen = members(&mask);
        self.keep_last(&mut mask, &chosen);
        let likely = self.keep_effects(&mut mask);
        self.minimise(mask, &likely)
    }

    fn at(&self, at: u32) -> &Operation {
        &self.operations[at as usize]
    }

    /// Converts calls to a set, without those for which relaxing changes nothing.
    fn mask(&self, set: &[u32]) -> Vec<bool> {
        let mut mask = vec![false; self.operations.len()];
        for call in set {
            // The calls of a history are in order of invocation.
            if let Ok(at) = self.operations.binary_search_by_key(call, |operation| operation.call) {
                mask[at] = self.operations[at].matters();
            }
        }
        mask
    }

    fn is_late(&self) -> bool {
        Instant::now() > self.deadline
    }

    /// The last completion in a set. Later invocations cannot contribute to the contradiction.
    fn last(&self, mask: &[bool]) -> u32 {
        let kept = |(operation, kept): (&Operation, &bool)| operation.kept.filter(|_| *kept);
        let items = self.operations.iter().zip(mask).filter_map(kept);
        items.filter(|item| item.ret != OPEN).map(|item| item.ret).max().unwrap_or(0)
    }

    /// Whether the set is a proof; `None` if that could not be decided in time.
    fn is_proof(&mut self, mask: &[bool]) -> Option<bool> {
        let last = self.last(mask);
        self.items.clear();
        for (operation, kept) in self.operations.iter().zip(mask) {
            if operation.invoke < last {
                self.items.extend(if *kept { operation.kept } else { operation.relaxed });
            }
        }
        self.machine.prune(&mut self.items);
        let left = self.deadline.saturating_duration_since(Instant::now());
        let budget = Budget::new(self.step_time.min(left), MEMORY_BYTES);
        let never = AtomicBool::new(false);
        let limits =
            Limits { budget: &budget, steps: u64::MAX, steps_taken: Cell::new(0), cancelled: &never };
        match search(&mut *self.machine, &self.items, &limits) {
            SearchResult::Legal => Some(false),
            SearchResult::Stuck(_) => Some(true),
            SearchResult::GivenUp(_) | SearchResult::Paused => None,
        }
    }

    /// Keeps only the last of `some`, between sixteen and a quarter of them, if the set stays a proof. Keeping more is
    /// not worth the attempt.
    fn keep_last(&mut self, mask: &mut Vec<bool>, some: &[u32]) {
        let mut count = 16;
        while count < some.len() && (count <= SMALL_SET || count < some.len() / 4) && !self.is_late() {
            let mut fewer = mask.clone();
            some[..some.len() - count].iter().for_each(|at| fewer[*at as usize] = false);
            if self.is_proof(&fewer) == Some(true) {
                *mask = fewer;
                return;
            }
            count *= 4;
        }
    }

    /// Keeps only those old operations whose effects the set needs to stay a proof. With few distinct values, these
    /// could explain the contradictory result. Returns the operations that are likely to be necessary.
    fn keep_effects(&mut self, mask: &mut Vec<bool>) -> Vec<u32> {
        let mut old = members(mask);
        old.truncate(old.len().saturating_sub(SMALL_SET));
        let mut effects: Vec<Effect> = Vec::new();
        for effect in old.iter().filter_map(|at| self.at(*at).effect) {
            if effects.len() <= MAX_EFFECTS && !effects.contains(&effect) {
                effects.push(effect);
            }
        }
        if effects.len() > MAX_EFFECTS {
            effects.clear();
        }
        // One effect is mostly enough, and the searches that try this are short.
        for effect in &effects {
            if self.remove(mask, &mut old, |other| other != Some(*effect)) {
                return members(mask).into_iter().filter(|at| self.at(*at).effect == Some(*effect)).collect();
            }
        }
        let observations: Vec<u32> =
            members(mask).into_iter().filter(|at| self.at(*at).effect.is_none()).collect();
        if !old.is_empty() {
            self.keep_last(mask, &observations);
        }
        for effect in effects {
            self.remove(mask, &mut old, |other| other == Some(effect));
        }
        Vec::new()
    }

    /// Removes the operations with certain effects from `some` and from the set, if that stays a proof.
    fn remove(
        &mut self,
        mask: &mut Vec<bool>,
        some: &mut Vec<u32>,
        goes: impl Fn(Option<Effect>) -> bool,
    ) -> bool {
        let mut fewer = mask.clone();
        some.iter().filter(|at| goes(self.at(**at).effect)).for_each(|at| fewer[*at as usize] = false);
        let is_proof = !self.is_late() && self.is_proof(&fewer) == Some(true);
        if is_proof {
            some.retain(|at| fewer[*at as usize]);
            *mask = fewer;
        }
        is_proof
    }

    /// The `likely` operations, which are sorted, stay in the set until all others are decided.
    fn minimise(&mut self, mut mask: Vec<bool>, mut likely: &[u32]) -> (Vec<u32>, bool) {
        let mut fixed = vec![false; mask.len()];
        let (mut bisections, mut seems_large, mut kept_all) = (0_u32, false, false);
        loop {
            if seems_large {
                self.necessary(&mask, &fixed).into_iter().for_each(|at| fixed[at as usize] = true);
            }
            let mut spare = members(&mask);
            spare.retain(|at| !fixed[*at as usize] && likely.binary_search(at).is_err());
            if spare.is_empty() {
                if likely.is_empty() {
                    return (self.calls(&mask), true);
                }
                (likely, seems_large) = (&[], !seems_large);
                continue;
            }
            self.likely_last(&mut spare, &fixed);
            let (enough, sure) = self.minimal_suffix(&mask, &spare, kept_all);
            kept_all = enough == spare.len();
            let (needless, kept) = spare.split_at(spare.len() - enough);
            needless.iter().for_each(|at| mask[*at as usize] = false);
            if !sure {
                return self.one_by_one(mask, &fixed);
            }
            if let Some(first) = kept.first() {
                fixed[*first as usize] = true;
            }
            bisections += 1;
            // Ever more rarely, in case it finds little.
            seems_large = bisections >= FEW && bisections.is_power_of_two();
        }
    }

    /// Moves operations to the end whose effect is most common among the fixed ones.
    fn likely_last(&self, spare: &mut [u32], fixed: &[bool]) {
        let mut effects: Vec<(Effect, usize)> = Vec::new();
        for at in members(fixed) {
            let Some(effect) = self.at(at).effect else { continue };
            match effects.iter().position(|(known, _)| *known == effect) {
                Some(known) => effects[known].1 += 1,
                None if effects.len() < MAX_EFFECTS => effects.push((effect, 1)),
                None => {}
            }
        }
        let most = effects.iter().max_by_key(|(_, count)| *count).map(|(effect, _)| *effect);
        spare.sort_by_key(|at| most.is_some() && self.at(*at).effect == most);
    }

    /// The number of last operations of `spare` needed for a proof together with the rest of the set, and whether one
    /// less is certainly too few. `expect_all`: probably all of them are needed.
    fn minimal_suffix(&mut self, mask: &[bool], spare: &[u32], expect_all: bool) -> (usize, bool) {
        let (mut too_few, mut enough, mut sure) = (None, spare.len(), true);
        let mut step = 0;
        // Doubling from zero, then bisection.
        loop {
            let count = match too_few {
                Some(few) if few + 1 >= enough => return (enough, sure),
                Some(few) if enough + 1 >= spare.len() && few + step < enough => few + step,
                Some(few) => few + (enough - few) / 2,
                None if enough == 0 => return (0, sure),
                None if expect_all && enough == spare.len() => enough - 1,
                None => 0,
            };
            step = (2 * step).max(1);
            if self.is_late() {
                return (enough, false);
            }
            let mut fewer = mask.to_vec();
            spare[..spare.len() - count].iter().for_each(|at| fewer[*at as usize] = false);
            match self.is_proof(&fewer) {
                Some(true) => enough = count,
                answer => {
                    // Undecided counts as too few, which only makes the set larger.
                    sure &= answer.is_some();
                    too_few = Some(count);
                }
            }
        }
    }

    /// Operations of the set that are certainly necessary, without the fixed ones.
    fn necessary(&mut self, mask: &[bool], fixed: &[bool]) -> Vec<u32> {
        let asked: Vec<u32> = members(mask).into_iter().filter(|at| !fixed[*at as usize]).collect();
        if asked.is_empty() {
            return asked;
        }
        let last = self.last(mask);
        let mut numbers = (0..).zip(&asked).peekable();
        let mut candidates = Vec::with_capacity(self.operations.len());
        for (at, operation) in self.operations.iter().enumerate() {
            let number = numbers.next_if(|(_, asked)| **asked as usize == at).map(|(number, _)| number);
            let kept = if mask[at] { operation.kept } else { operation.relaxed };
            if operation.invoke < last && (kept.is_some() || number.is_some()) {
                let relaxed = operation.relaxed.map(|item| item.kind);
                candidates.push(Candidate { kept, relaxed, invoke: operation.invoke, asked: number });
            }
        }
        let found = relax(&mut *self.machine, &candidates, asked.len() as u32, self.deadline);
        found.into_iter().map(|number| asked[number as usize]).collect()
    }

    /// Removes runs of operations, shorter and shorter, while there is time.
    fn one_by_one(&mut self, mut mask: Vec<bool>, fixed: &[bool]) -> (Vec<u32>, bool) {
        let mut left: Vec<u32> = members(&mask).into_iter().filter(|at| !fixed[*at as usize]).collect();
        let mut run = left.len().div_ceil(4).max(1);
        let mut minimal = true;
        loop {
            for chunk in left.chunks(run) {
                if self.is_late() {
                    return (self.calls(&mask), false);
                }
                let mut without = mask.clone();
                chunk.iter().for_each(|at| without[*at as usize] = false);
                match self.is_proof(&without) {
                    Some(true) => mask = without,
                    Some(false) => {}
                    None => minimal = minimal && run > 1,
                }
            }
            left.retain(|at| mask[*at as usize]);
            if run == 1 {
                return (self.calls(&mask), minimal);
            }
            run = run.div_ceil(4).min(run - 1);
        }
    }

    fn calls(&self, mask: &[bool]) -> Vec<u32> {
        members(mask).into_iter().map(|at| self.at(at).call).collect()
    }
}

/// Indices of the operations in a set.
fn members(mask: &[bool]) -> Vec<u32> {
    (0..mask.len() as u32).filter(|at| mask[*at as usize]).collect()
}
