//! Minimises a proof.
//!
//! Relaxing is monotone: a legal history stays legal when more is relaxed. So an operation that is necessary within a
//! set is necessary within every subset that is still a proof. The set is minimised by repeating these steps, usually
//! once or twice:
//! - [`relax`] finds necessary operations all at once; these are fixed;
//! - of the remaining ones, a minimal suffix is kept that is still a proof together with the fixed ones (found by
//!   doubling and bisection). Without its first operation it is no proof, so that one is fixed, too.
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

use super::relax::{Candidate, RelaxResult, relax};
use super::search::{Limits, SearchResult, search, search_with};
use super::supply::Supply;
use super::{Options, machine};
use crate::check::budget::Budget;
use crate::check::machine::{Machine, SearchOp};
use crate::history::calls::{Calls, OPEN};

const MEMORY_BYTES: usize = 512 << 20;
/// Minimum time even if the budget is used up, because a proof that contains the whole history is useless.
const MIN_TIME: Duration = Duration::from_millis(200);
/// Sets of this size are minimised without the coarse steps.
const SMALL_SET: usize = 256;
const MAX_EFFECTS: usize = 64;

/// Number of operations examined to find out which effects matter.
const SAMPLE: usize = 1024;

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
pub(super) struct Prover {
    /// All relevant operations, by invocation.
    operations: Vec<Operation>,
    machine: Box<dyn Machine>,
    items: Vec<SearchOp>,
    deadline: Instant,
    /// Time limit for one search.
    step_time: Duration,
}

impl Prover {
    /// Creates a prover for these calls, which are in order of invocation.
    ///
    /// # Errors
    /// As [`judge`](super::judge).
    pub(super) fn new(calls: &Calls, options: &Options, order: &[u32]) -> Result<Self, String> {
        let mut machine = machine(options)?;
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
        let time = options.proof_time.min(options.budget.left().max(MIN_TIME));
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
        self.minimise(mask)
    }

    /// Reduces the proof `before` to a minimal one; the search got stuck at position `stuck_at`.
    pub(super) fn among(&mut self, before: &[u32], stuck_at: u32) -> (Vec<u32>, bool) {
        let mut mask = self.mask(before);
        // Operations that completed later are rarely necessary.
        let mut earlier = mask.clone();
        for (at, operation) in self.operations.iter().enumerate() {
            earlier[at] &= operation.kept.is_none_or(|item| item.ret <= stuck_at || item.ret == OPEN);
        }
        if self.is_proof(&earlier) == Some(true) {
            mask = earlier;
        }
        let chosen = members(&mask);
        self.keep_last(&mut mask, &chosen);
        if members(&mask).len() > SMALL_SET {
            let observations: Vec<u32> =
                members(&mask).into_iter().filter(|at| self.at(*at).relaxed.is_none()).collect();
            self.keep_last(&mut mask, &observations);
            self.keep_effects(&mut mask);
        }
        self.minimise(mask)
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
        // If it is illegal even with unlimited operations of unknown outcome, it is illegal. This is fast to check.
        let unlimited = Supply::unlimited(&*self.machine, &self.items);
        match search_with(&mut *self.machine, &self.items, unlimited, &limits) {
            SearchResult::Stuck(_) => return Some(true),
            SearchResult::Legal => {}
            SearchResult::GivenUp(_) | SearchResult::Paused => return None,
        }
        // If it is legal with only some operations of unknown outcome, it is legal.
        if let RelaxResult::Legal = self.relax(mask, mask, &[]) {
            return Some(false);
        }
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
    /// could explain the contradictory result.
    fn keep_effects(&mut self, mask: &mut Vec<bool>) {
        let chosen = members(mask);
        let old = &chosen[..chosen.len().saturating_sub(SMALL_SET)];
        let mut effects: Vec<Effect> = Vec::new();
        for at in old {
            if let Some(effect) = self.at(*at).effect
                && !effects.contains(&effect)
            {
                effects.push(effect);
            }
            if effects.len() > MAX_EFFECTS {
                return;
            }
        }
        // Start with the effects of operations that are necessary by themselves, then add as few others as possible.
        let mut kept: Vec<Effect> = Vec::new();
        // A sample of the last operations is enough to find these effects.
        let mut fixed = mask.clone();
        chosen.iter().rev().take(SAMPLE).for_each(|at| fixed[*at as usize] = false);
        for at in self.necessary(mask, &fixed) {
            kept.extend(
                self.at(at).effect.filter(|effect| effects.contains(effect) && !kept.contains(effect)),
            );
        }
        effects.retain(|effect| !kept.contains(effect));
        let with = |prover: &Self, mask: &[bool], kept: &[Effect]| {
            let mut fewer = mask.to_vec();
            for at in old {
                fewer[*at as usize] = prover.at(*at).effect.is_some_and(|effect| kept.contains(&effect));
            }
            fewer
        };
        while !self.is_late() {
            let fewer = with(self, mask, &kept);
            if self.is_proof(&fewer) == Some(true) {
                *mask = fewer;
                return;
            }
            let (mut too_few, mut enough) = (0, effects.len());
            while too_few + 1 < enough && !self.is_late() {
                let count = too_few + (enough - too_few) / 2;
                let fewer = with(self, mask, &[&kept, &effects[..count]].concat());
                if self.is_proof(&fewer) == Some(true) { enough = count } else { too_few = count }
            }
            let Some(last) = enough.checked_sub(1) else { return };
            kept.push(effects[last]);
            effects.truncate(last);
        }
    }

    fn minimise(&mut self, mut mask: Vec<bool>) -> (Vec<u32>, bool) {
        let mut fixed = vec![false; mask.len()];
        loop {
            let found = self.necessary(&mask, &fixed);
            found.into_iter().for_each(|at| fixed[at as usize] = true);
            let mut spare: Vec<u32> = members(&mask).into_iter().filter(|at| !fixed[*at as usize]).collect();
            self.likely_last(&mut spare, &fixed);
            if spare.is_empty() {
                return (self.calls(&mask), true);
            }
            let (enough, sure) = self.minimal_suffix(&fixed, &spare);
            for at in &spare[..spare.len() - enough] {
                mask[*at as usize] = false;
            }
            if enough == 0 {
                return (self.calls(&mask), true);
            }
            if !sure {
                return self.one_by_one(mask, &fixed);
            }
            fixed[spare[spare.len() - enough] as usize] = true;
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

    /// The number of last operations of `spare` needed for a proof together with the fixed ones, and whether one less
    /// is certainly too few.
    fn minimal_suffix(&mut self, fixed: &[bool], spare: &[u32]) -> (usize, bool) {
        let (mut too_few, mut enough, mut sure) = (None, spare.len(), true);
        let mut step = 0;
        // Doubling from zero, then bisection.
        loop {
            let count = match too_few {
                Some(few) if few + 1 >= enough => return (enough, sure),
                Some(few) if enough == spare.len() && few + step < enough => few + step,
                Some(few) => few + (enough - few) / 2,
                None if enough == 0 => return (0, sure),
                None => 0,
            };
            step = (2 * step).max(1);
            if self.is_late() {
                return (enough, false);
            }
            let mut fewer = fixed.to_vec();
            spare[spare.len() - count..].iter().for_each(|at| fewer[*at as usize] = true);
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

    /// Relaxes each operation of the set that is not fixed separately.
    fn relax(&mut self, mask: &[bool], fixed: &[bool], asked: &[u32]) -> RelaxResult {
        let last = self.last(mask);
        let mut numbers = (0..).zip(asked).peekable();
        let mut candidates = Vec::with_capacity(self.operations.len());
        for (at, operation) in self.operations.iter().enumerate() {
            let number = numbers.next_if(|(_, asked)| **asked as usize == at).map(|(number, _)| number);
            let kept = if mask[at] { operation.kept } else { operation.relaxed };
            if operation.invoke < last && (kept.is_some() || number.is_some()) {
                let relaxed = operation.relaxed.map(|item| item.kind);
                candidates.push(Candidate { kept, relaxed, invoke: operation.invoke, asked: number });
            }
        }
        debug_assert!(asked.iter().all(|at| mask[*at as usize] && !fixed[*at as usize]));
        relax(&mut *self.machine, &candidates, asked.len() as u32, self.deadline)
    }

    /// Operations of the set that are certainly necessary, without the fixed ones.
    fn necessary(&mut self, mask: &[bool], fixed: &[bool]) -> Vec<u32> {
        let asked: Vec<u32> = members(mask).into_iter().filter(|at| !fixed[*at as usize]).collect();
        match self.relax(mask, fixed, &asked) {
            RelaxResult::Necessary(found) => found.into_iter().map(|number| asked[number as usize]).collect(),
            RelaxResult::Legal | RelaxResult::GivenUp => Vec::new(),
        }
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
