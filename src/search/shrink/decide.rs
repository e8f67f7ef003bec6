//! Decides which plan runs next. It sees only outcomes, and neither runs anything nor knows the time.
//!
//! Nothing is final before the end: the best plan is always the smallest whose runs so far reach the [`Bar`], so one that was
//! lucky loses its place when further runs pass. In the end the result is fixed, and runs that chose nothing measure it.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::candidates::{Clues, MOST_PARTS};
use super::plan::Plan;
use super::tally::{BARS, Bar, Outcome, TRUSTED, Tally};

/// The runs that measure how often the result fails.
pub const MEASURED: u32 = 10;
/// The undecided runs without a fault after which its need is left open.
const MOST_UNCLEAR: u32 = 3;
/// A fault is called needed only if the runs with and without it differ by chance with at most this probability.
const CHANCE: f64 = 0.02;

/// A run that is asked for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Attempt {
    pub plan: Plan,
    /// Whether it measures the result.
    pub is_fresh: bool,
}

pub struct Search {
    clues: Clues,
    tallies: BTreeMap<Plan, Tally>,
    /// The place in [`BARS`] of the lowest one that may apply.
    lowest: usize,
    is_hurried: bool,
    /// The result, once it is fixed.
    chosen: Option<(Plan, Bar)>,
    fresh: Tally,
    /// What should run, in order of urgency, and how often at a time.
    wishes: Vec<(Attempt, u32)>,
}

/// What the runs say of a fault of the result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Control {
    /// The runs without it.
    pub tally: Tally,
    pub is_needed: bool,
}

impl Search {
    pub fn new(clues: Clues) -> Self {
        let (tallies, fresh, wishes) = Default::default();
        let mut search = Search { clues, tallies, lowest: 0, is_hurried: false, chosen: None, fresh, wishes };
        search.think();
        search
    }

    /// A run that should start beside those that are `running`. If there is none and nothing runs, the search is over.
    pub fn next(&self, running: &[&Attempt]) -> Option<Attempt> {
        let started = |attempt: &Attempt| running.iter().filter(|other| **other == attempt).count();
        let open = self.wishes.iter().find(|(attempt, count)| started(attempt) < *count as usize);
        open.map(|(attempt, _)| attempt.clone())
    }

    pub fn record(&mut self, attempt: &Attempt, outcome: Outcome) {
        match attempt.is_fresh {
            true => self.fresh.add(outcome),
            false => self.tallies.entry(attempt.plan.clone()).or_default().add(outcome),
        }
        self.think();
    }

    /// Spends the remaining time on measuring what has been found, as soon as anything has failed.
    pub fn hurry(&mut self) {
        if !std::mem::replace(&mut self.is_hurried, true) {
            self.think();
        }
    }

    /// Whether the outcome of a run cannot matter any more.
    pub fn is_needless(&self, attempt: &Attempt) -> bool {
        match (&self.chosen, self.trusted()) {
            (Some(_), _) => self.wishes.iter().all(|(wish, _)| wish != attempt),
            (None, (Some(best), _)) => attempt.plan != *best && attempt.plan.size() >= best.size(),
            (None, (None, _)) => false,
        }
    }

    pub fn is_over(&self) -> bool {
        self.wishes.is_empty()
    }

    /// Whether the result is fixed.
    pub fn is_measuring(&self) -> bool {
        self.chosen.is_some()
    }

    /// Whether there were plans left to try.
    pub fn was_cut_short(&self) -> bool {
        self.chosen.is_none() && !self.is_over() || self.is_hurried
    }

    pub fn tally(&self, plan: &Plan) -> Tally {
        self.tallies.get(plan).copied().unwrap_or_default()
    }

    pub fn fresh(&self) -> Tally {
        self.fresh
    }

    /// The plan to hand out if the search ended now; `None`: no run has failed.
    pub fn result(&self) -> Option<&Plan> {
        if let Some((chosen, _)) = &self.chosen {
            return Some(chosen);
        }
        let (Some(best), bar) = self.trusted() else {
            let better = |one: &(&Plan, Tally), other: &(&Plan, Tally)| {
                one.1.rate().total_cmp(&other.1.rate()).then_with(|| other.0.size().cmp(&one.0.size()))
            };
            return self.failing().max_by(better).map(|(plan, _)| plan);
        };
        // To be sure is worth more than to be a little shorter.
        let is_sure = |(plan, tally): &(&Plan, Tally)| {
            plan.steps.len() == best.steps.len() && bar.trusts(*tally) && tally.failed >= bar.confirmed
        };
        self.failing().filter(is_sure).map(|(plan, _)| plan).min_by_key(|plan| plan.size()).or(Some(best))
    }

    /// What is known of the step at `place` of the result.
    pub fn control(&self, result: &Plan, place: usize) -> Control {
        let tally = self.tally(&result.without(place));
        let searched = self.tally(result);
        let (failed, runs) = (searched.failed + self.fresh.failed, searched.runs() + self.fresh.runs());
        // Fisher's exact test: the probability that chance alone puts all failures among the runs with the fault.
        let chance: f64 =
            (0..failed).map(|at| f64::from(runs - at) / f64::from(runs + tally.passed - at)).product();
        // All of them must have ended: those that fail often take longest.
        let asked = self.chosen.as_ref().map_or(self.trusted().1, |(_, bar)| *bar).controls;
        let is_needed = tally.failed == 0 && tally.passed >= asked && chance <= CHANCE;
        Control { tally, is_needed }
    }

    fn failing(&self) -> impl Iterator<Item = (&Plan, Tally)> {
        self.tallies.iter().map(|(plan, tally)| (plan, *tally)).filter(|(_, tally)| tally.failed > 0)
    }

    /// The bar in force, and the smallest plan that reaches it.
    fn trusted(&self) -> (Option<&Plan>, Bar) {
        let best = |bar: &Bar| {
            let trusted = self.failing().filter(|(_, tally)| bar.trusts(*tally));
            let (plan, _) = trusted.min_by_key(|(plan, tally)| (plan.size(), Reverse(tally.failed)))?;
            Some((Some(plan), *bar))
        };
        BARS[..=self.lowest].iter().find_map(best).unwrap_or((None, BARS[self.lowest]))
    }

    fn think(&mut self) {
        if self.chosen.is_none() {
            let mut wishes = self.to_reduce();
            while self.lowest + 1 < BARS.len() && self.is_bar_too_high(wishes.is_empty()) {
                self.lowest += 1;
                wishes = self.to_reduce();
            }
            // Time is short only for a search that has something left to do.
            self.is_hurried &= !wishes.is_empty();
            if wishes.is_empty() || self.is_hurried {
                self.chosen = self.result().cloned().map(|plan| (plan, self.trusted().1));
            }
            self.wishes =
                wishes.into_iter().map(|(plan, count)| (Attempt { plan, is_fresh: false }, count)).collect();
        }
        if let Some((plan, bar)) = &self.chosen {
            let controls =
                self.controls(plan, *bar).map(|(plan, count)| (Attempt { plan, is_fresh: false }, count));
            let fresh = |runs: u32| {
                (Attempt { plan: plan.clone(), is_fresh: true }, runs.saturating_sub(self.fresh.runs()))
            };
            // If the time is not enough for all, some of each kind say the most.
            let mut wishes = vec![fresh(MEASURED / 2)];
            wishes.extend(controls);
            wishes.push(fresh(MEASURED));
            wishes.retain(|(_, count)| *count > 0);
            self.wishes = wishes;
        }
    }

    /// Whether the failed run itself does not reach the bar, and nothing else promises to.
    fn is_bar_too_high(&self, is_exhausted: bool) -> bool {
        let (None, bar) = self.trusted() else { return false };
        let whole = self.tally(&self.clues.plan);
        let is_open = |plan: &Plan| self.tally(plan).runs() == 0;
        is_exhausted
            || whole.runs() >= TRUSTED
                && bar.rejects(whole)
                && self.failing().all(|(_, tally)| bar.rejects(tally))
                && !self.clues.guesses(&self.clues.plan).iter().any(|plan| self.is_new(plan) && is_open(plan))
    }

    fn is_new(&self, plan: &Plan) -> bool {
        plan.size() < self.clues.plan.size()
    }

    /// The plans to run in order to find a smaller one, and how often at a time.
    fn to_reduce(&self) -> Vec<(Plan, u32)> {
        let (best, bar) = self.trusted();
        let whole = &self.clues.plan;
        let base = best.unwrap_or(whole);
        let size = base.size();
        // While nothing has failed, only the run itself is worth many tries.
        let tries = if self.failing().next().is_some() { bar.tries } else { 1 };
        let untried = |plans: Vec<Plan>| {
            let smaller = plans.into_iter().filter(move |plan| plan.size() < size);
            smaller.filter_map(move |plan| {
                let tally = self.tally(&plan);
                (tally.failed == 0).then(|| (plan, tries.saturating_sub(tally.missed()).min(3)))
            })
        };
        let until =
            |failures: u32| best.map(|best| (best.clone(), failures.saturating_sub(self.tally(best).failed)));

        let mut smaller: Vec<(&Plan, Tally)> =
            self.failing().filter(|(plan, _)| plan.size() < size).collect();
        smaller.sort_by_key(|(plan, tally)| (plan.steps.len(), tally.missed() > 0, plan.size()));
        let (mut rare, promising): (Vec<_>, Vec<_>) =
            smaller.into_iter().partition(|(_, tally)| bar.rejects(*tally));
        let mut wishes: Vec<(Plan, u32)> = Vec::new();
        for (plan, tally) in promising.into_iter().take(2) {
            wishes.push((
                plan.clone(),
                if tally.missed() == 0 { TRUSTED.saturating_sub(tally.failed) } else { 3 },
            ));
        }
        // A long plan will be replaced anyway.
        wishes.extend(until(bar.confirmed).filter(|_| base.steps.len() <= 2));
        let tally = self.tally(whole);
        let again = (best.is_none() && (tally.runs() < TRUSTED || !bar.rejects(tally)))
            .then(|| (whole.clone(), TRUSTED));
        wishes.extend(again.clone().filter(|_| self.lowest > 0));
        wishes.extend(untried(self.clues.guesses(base)));
        wishes.extend(again);
        rare.retain(|(plan, _)| plan.steps.len() < base.steps.len().min(4));
        rare.sort_by(|one, other| other.1.rate().total_cmp(&one.1.rate()));
        for (plan, _) in rare.into_iter().take(3) {
            wishes.extend(untried(self.clues.stronger(plan)));
        }
        wishes.extend(untried(self.clues.reductions(base)));
        wishes.extend(best.into_iter().flat_map(|best| self.controls(best, bar)));
        wishes.extend(until(2 * bar.confirmed));
        let mut seen = BTreeSet::new();
        wishes.retain(|(plan, count)| *count > 0 && seen.insert((plan.clone(), *count)));
        wishes
    }

    /// The runs that are missing to tell whether each fault of `plan` is needed.
    fn controls<'a>(&'a self, plan: &'a Plan, bar: Bar) -> impl Iterator<Item = (Plan, u32)> + 'a {
        (0..plan.steps.len()).filter(|_| plan.steps.len() <= MOST_PARTS).filter_map(move |place| {
            let without = plan.without(place);
            let tally = self.tally(&without);
            let missing = bar.controls.saturating_sub(tally.passed + tally.failed);
            (missing > 0 && tally.unclear < MOST_UNCLEAR).then_some((without, missing))
        })
    }
}
