//! The general algorithm: looks for one legal order first, and becomes exhaustive only as far as it has to.
//!
//! A [`Sweep`] passes over the history with a narrow [`Beam`], which uses an operation of unknown outcome only when
//! nothing else explains a result. If it reaches the end, it has found a legal order. If it gets stuck without ever
//! having dropped a configuration, there is none. Otherwise either the history or the beam is at fault, and the search
//! alternates between two attempts, which get about the same amount of work:
//! - **Refuting.** It sweeps from an earlier checkpoint, drops nothing, and assumes more than is true: that anything
//!   may have happened before the checkpoint, and that operations of unknown outcome take effect any number of times.
//!   If even that sweep gets stuck, there is no legal order. This takes little work, as nothing is counted and most
//!   contradictions are local. Further tries count only the kinds of operations that seem to have run out.
//! - **Retrying.** It goes back further each time, with a wider beam, which narrows again after the obstacle. In the
//!   end it starts from an exhaustive frontier and drops nothing, so it decides every history within the budget.
//!
//! Complexity: exponential in the number of concurrent operations and in the kinds of operations of unknown outcome at
//! worst (the problem is NP-complete: Gibbons & Korach 1997); linear in the length of the history if obstacles are
//! local. A [`Budget`](crate::check::budget::Budget) limits time and memory.

use super::sweep::{Abort, Beam, DeadEnd, Frontier, Limits, Sweep};
use crate::check::machine::{Machine, SearchOp};
use crate::history::calls::OPEN;

/// Number of completions between two checkpoints.
const INTERVAL: usize = 16;
/// Width of the narrowest beam.
const FIRST_WIDTH: usize = 16;
/// Work for the first attempts at an obstacle. It doubles whenever the retries have used it up.
const FIRST_WORK: u64 = 20_000;

/// Search steps for each key in the first round, and the factor by which they grow each round. One key may take forever
/// while another one quickly proves that the history is invalid.
pub(super) const FIRST_STEPS: u64 = 20_000;
pub(super) const STEP_GROWTH: u64 = 16;

#[derive(Clone, Debug)]
pub(super) enum SearchResult {
    Legal,
    Stuck(DeadEnd),
    GivenUp(String),
    /// The search reached its step limit or was cancelled, but the budget is not used up.
    Paused,
}

/// Searches for a legal order. `items` are in order of invocation.
pub(super) fn search(machine: &mut dyn Machine, items: &[SearchOp], limits: &Limits) -> SearchResult {
    machine.announce(items);
    let certain = (0..).zip(items).filter(|(_, item)| item.ret != OPEN);
    let mut by_completion: Vec<(u32, u32)> = certain.clone().map(|(at, item)| (item.ret, at)).collect();
    by_completion.sort_unstable();
    let (mut completed, mut widest) = (0, 0);
    for (earlier, (_, item)) in certain.enumerate() {
        completed += by_completion[completed..].iter().take_while(|(ret, _)| *ret < item.invoke).count();
        widest = widest.max(earlier + 1 - completed);
    }
    let completions: Vec<u32> = by_completion.into_iter().map(|(_, at)| at).collect();
    let result = match widest {
        0..=64 => Search::<1>::new(machine, items, &completions, limits).run(),
        65..=256 => Search::<4>::new(machine, items, &completions, limits).run(),
        257..=1024 => Search::<16>::new(machine, items, &completions, limits).run(),
        _ => Err(Abort::GivenUp(format!(
            "{widest} operations are open at once, more than the 1024 the general search can follow"
        ))),
    };
    match result {
        Ok(None) => SearchResult::Legal,
        Ok(Some(dead_end)) => SearchResult::Stuck(dead_end),
        Err(Abort::GivenUp(why)) => SearchResult::GivenUp(why),
        Err(Abort::Paused | Abort::OutOfWork) => SearchResult::Paused,
    }
}

/// The factor by which the beam is wider, and a retry goes back further, at a level of effort.
fn scale(level: u32) -> usize {
    4_usize.saturating_pow(level)
}

fn beam(level: u32) -> Beam {
    Beam { width: scale(level).saturating_mul(FIRST_WIDTH), frugal: level == 0, by_total: level < 2 }
}

struct Search<'a, const W: usize> {
    sweep: Sweep<'a, W>,
    completions: usize,
    /// Earlier frontiers, oldest first and further apart the older they are. Only the first one is exhaustive.
    checkpoints: Vec<Frontier<W>>,
    /// Whether an operation can make an unknown state known. Otherwise assuming any past refutes nothing.
    can_refute: bool,
}

impl<'a, const W: usize> Search<'a, W> {
    fn new(
        machine: &'a mut dyn Machine,
        items: &'a [SearchOp],
        completions: &'a [u32],
        limits: &'a Limits<'a>,
    ) -> Self {
        let can_refute =
            items.iter().any(|item| machine.settles(item.kind) && !machine.is_read_only(item.kind));
        let sweep = Sweep::new(machine, items, completions, limits);
        Search {
            checkpoints: vec![sweep.frontier.clone()],
            sweep,
            completions: completions.len(),
            can_refute,
        }
    }

    /// Returns where all orders end, or `None` if one is legal.
    fn run(mut self) -> Result<Option<DeadEnd>, Abort> {
        // The furthest completion at which a beam got stuck.
        let (mut level, mut obstacle) = (0, 0);
        let (mut work, mut shortages) = (FIRST_WORK, Default::default());
        while self.sweep.frontier.completed < self.completions {
            let at = self.sweep.frontier.completed;
            match self.complete(beam(level)) {
                Ok(true) if (at + 1).is_multiple_of(INTERVAL) => {
                    self.add_checkpoint();
                    if at >= obstacle {
                        level = level.saturating_sub(1);
                    }
                    if level == 0 {
                        (work, self.sweep.max_work) = (FIRST_WORK, u64::MAX);
                    }
                    continue;
                }
                Ok(true) => continue,
                Ok(false) if self.sweep.frontier.exhaustive => return Ok(Some(self.sweep.dead_end())),
                Ok(false) => {}
                Err(Abort::OutOfWork) => {
                    work *= 2;
                    if let Some(dead_end) = self.refute(obstacle.max(at), &shortages, work)? {
                        return Ok(Some(dead_end));
                    }
                    continue;
                }
                Err(abort) => return Err(abort),
            }
            if at > obstacle || level == 0 {
                (obstacle, shortages) = (at, self.sweep.shortages());
                if let Some(dead_end) = self.refute(obstacle, &shortages, FIRST_WORK)? {
                    return Ok(Some(dead_end));
                }
            }
            level += 1;
            let from = at.saturating_sub(scale(level).saturating_mul(INTERVAL / 2));
            let kept = self.checkpoints.partition_point(|checkpoint| checkpoint.completed <= from).max(1);
            self.checkpoints.truncate(kept);
            self.sweep.frontier = self.checkpoints[kept - 1].clone();
        }
        Ok(None)
    }

    fn complete(&mut self, beam: Beam) -> Result<bool, Abort> {
        if !self.sweep.complete(beam)? {
            return Ok(false);
        }
        if self.sweep.frontier.completed.is_multiple_of(INTERVAL) {
            self.sweep.frontier.compact();
        }
        self.sweep.collect_garbage(&mut self.checkpoints);
        Ok(true)
    }

    fn add_checkpoint(&mut self) {
        let frontier = &self.sweep.frontier;
        // A checkpoint at a multiple of 2^k stays for 4 * 2^k completions, which leaves logarithmically many.
        let stays = |at: usize| (frontier.completed - at) >> at.trailing_zeros() < 4;
        self.checkpoints.retain(|old| !frontier.exhaustive && (old.exhaustive || stays(old.completed)));
        self.checkpoints.push(frontier.clone());
        self.sweep.other_bytes = self.checkpoints.iter().map(Frontier::bytes).sum();
    }

    /// Tries to show that there is no legal order, with `work` for each choice of the stocks to count. If that fails,
    /// the retries go on where they were, with as much work as it took.
    fn refute(
        &mut self,
        obstacle: usize,
        shortages: &[Vec<bool>; 2],
        work: u64,
    ) -> Result<Option<DeadEnd>, Abort> {
        if !self.can_refute {
            return Ok(None);
        }
        let (began, frontier) = (self.sweep.work(), self.sweep.frontier.clone());
        // Among the checkpoints, the frontier keeps its states when others are collected.
        self.checkpoints.push(frontier);
        let guesses = shortages.iter().filter(|counted| counted.contains(&true));
        for counted in [&Vec::new()].into_iter().chain(guesses) {
            self.sweep.set_unlimited(|stock| counted.get(stock) != Some(&true));
            if let Some(dead_end) = self.refute_from_checkpoints(obstacle, work)? {
                return Ok(Some(dead_end));
            }
        }
        self.sweep.set_unlimited(|_| false);
        if let Some(frontier) = self.checkpoints.pop() {
            self.sweep.frontier = frontier;
        }
        self.sweep.max_work = self.sweep.work() + work.max(self.sweep.work() - began);
        Ok(None)
    }

    /// Sweeps from ever earlier checkpoints to the obstacle, until one gets stuck or the work is used up.
    fn refute_from_checkpoints(&mut self, obstacle: usize, work: u64) -> Result<Option<DeadEnd>, Abort> {
        self.sweep.max_work = self.sweep.work() + work;
        let mut distance = INTERVAL / 2;
        // The last one is the interrupted frontier.
        for at in (0..self.checkpoints.len() - 1).rev() {
            let checkpoint = &self.checkpoints[at];
            let (start, end) = if checkpoint.exhaustive {
                // A contradiction after the obstacle decides the history, too.
                (Some(checkpoint.clone()), self.completions)
            } else if obstacle - checkpoint.completed >= distance {
                distance = 3 * (obstacle - checkpoint.completed);
                (checkpoint.with_any_past(), obstacle + 1)
            } else {
                continue;
            };
            let Some(start) = start else { continue };
            self.sweep.frontier = start;
            while self.sweep.frontier.completed < end {
                match self.complete(Beam::EVERYTHING) {
                    Ok(true) => {}
                    Ok(false) => return Ok(Some(self.sweep.dead_end())),
                    Err(Abort::OutOfWork) => return Ok(None),
                    Err(abort) => return Err(abort),
                }
            }
        }
        Ok(None)
    }
}
