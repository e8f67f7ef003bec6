//! Decides which plan runs next. It sees only outcomes, and neither runs anything nor knows the time.
//!
//! Nothing is final before the end: the best plan is always the smallest whose runs so far reach the [`Bar`], so one that was
//! lucky loses its place when further runs pass. In the end the result is fixed, and runs that chose nothing measure it.
//!
//! Most of a failing run is the wait for replicas that will never agree, so the runs of the search are hasty: they hardly wait.
//! Their failures are only suspected. No plan is handed out before a patient run of it has failed, and if patient runs do not
//! confirm the suspicions, the search forgets them and goes on without haste.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::candidates::{Clues, MOST_PARTS};
use super::plan::Plan;
use super::tally::{BARS, Bar, OFTEN, Outcome, TRUSTED, Tally};

/// The runs that measure how often the result fails.
pub const MEASURED: u32 = 10;
/// The undecided runs without a fault after which its need is left open.
const MOST_UNCLEAR: u32 = 3;
/// A plan with at most so many faults is worth being made stronger.
const SMALL: usize = 3;
/// A fault is called needed only if the runs with and without it differ by chance with at most this probability.
const CHANCE: f64 = 0.02;

/// A run that is asked for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Attempt {
    pub plan: Plan,
    pub purpose: Purpose,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Purpose {
    /// It may be hasty.
    Search,
    /// To prove what hasty runs have suspected.
    Confirm,
    /// To measure the result.
    Measure,
}

pub struct Search {
    clues: Clues,
    tallies: BTreeMap<Plan, Tally>,
    /// The place in [`BARS`] of the lowest one that may apply.
    lowest: usize,
    is_hurried: bool,
    is_hasty: bool,
    /// The runs that have not confirmed a suspicion, since the last one that has.
    doubts: u32,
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
        let (is_hurried, is_hasty) = (false, true);
        let mut search = Search {
            clues,
            tallies,
            lowest: 0,
            is_hurried,
            is_hasty,
            doubts: 0,
            chosen: None,
            fresh,
            wishes,
        };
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
        match (attempt.purpose, outcome) {
            (Purpose::Measure, _) if self.chosen.is_some() => self.fresh.add(outcome),
            (Purpose::Measure, _) => {}
            (Purpose::Confirm, Outcome::Passed | Outcome::Unclear) => self.doubts += 1,
            (_, Outcome::Suspected) if !self.is_hasty => {}
            (purpose, _) => {
                self.doubts *= u32::from(purpose != Purpose::Confirm);
                self.tallies.entry(attempt.plan.clone()).or_default().add(outcome);
            }
        }
        let is_refuted = |(plan, _): &(Plan, Bar)| self.fresh.runs() >= MEASURED && !self.is_proved(plan);
        if self.is_hasty
            && (self.doubts > self.trusted().1.tries || self.chosen.as_ref().is_some_and(is_refuted))
        {
            self.give_up_haste();
        }
        self.think();
    }

    fn give_up_haste(&mut self) {
        for tally in self.tallies.values_mut() {
            (tally.failed, tally.suspected) = (tally.failed - tally.suspected, 0);
        }
        (self.is_hasty, self.chosen, self.fresh) = (false, None, Tally::default());
    }

    /// Whether a run need not give the replicas their full time.
    pub fn may_be_hasty(&self, attempt: &Attempt) -> bool {
        self.is_hasty && attempt.purpose == Purpose::Search
    }

    /// Spends the remaining time on measuring what has been found, as soon as anything has failed.
    pub fn hurry(&mut self) {
        if !std::mem::replace(&mut self.is_hurried, true) {
            self.think();
        }
    }

    /// Whether the outcome of a run cannot matter any more.
    pub fn is_needless(&self, attempt: &Attempt) -> bool {
        let is_wished = self.wishes.iter().any(|(wish, _)| wish == attempt);
        match (&self.chosen, self.trusted()) {
            // Until the result has a proof of its own, that of an earlier plan is what an interrupt would leave.
            (_, (Some(best), _)) if attempt.purpose == Purpose::Confirm => self.is_proved(best),
            (Some(_), _) => !is_wished,
            (None, (Some(best), _)) => {
                !is_wished && attempt.plan != *best && attempt.plan.size() >= best.size()
            }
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

    /// The runs that have measured `plan`.
    pub fn fresh(&self, plan: &Plan) -> Tally {
        self.chosen.as_ref().filter(|(chosen, _)| chosen == plan).map_or_else(Tally::default, |_| self.fresh)
    }

    fn is_proved(&self, plan: &Plan) -> bool {
        self.tally(plan).proved().failed + self.fresh(plan).failed > 0
    }

    /// The plan to hand out if the search ended now; `None`: no run has failed for certain.
    pub fn result(&self) -> Option<&Plan> {
        let proved = || self.failing().map(|(plan, _)| plan).filter(|plan| self.is_proved(plan));
        self.favourite()
            .filter(|plan| self.is_proved(plan))
            .or_else(|| proved().min_by_key(|plan| plan.size()))
    }

    /// The same by all failures, proved or not.
    pub fn favourite(&self) -> Option<&Plan> {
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
        // The runs for which the result was chosen would overstate the difference.
        let (failed, runs) = (self.fresh(result).failed, self.fresh(result).runs());
        // Fisher's exact test: the probability that chance alone puts all failures among the runs with the fault.
        let chance: f64 =
            (0..failed).map(|at| f64::from(runs - at) / f64::from(runs + tally.passed - at)).product();
        // All of them must have ended: those that fail often take longest.
        let asked = self.chosen.as_ref().map_or(self.trusted().1, |(_, bar)| *bar).controls;
        let is_needed = tally.failed == 0 && tally.passed >= asked && chance <= CHANCE;
        Control { tally: tally.proved(), is_needed }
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
            let mut wishes: Vec<_> = wishes.into_iter().map(searching).collect();
            wishes.splice(..0, self.to_confirm());
            // Time is short only for a search that has something left to do.
            self.is_hurried &= !wishes.is_empty();
            if wishes.is_empty() || self.is_hurried {
                self.chosen = self.favourite().cloned().map(|plan| (plan, self.trusted().1));
            }
            self.wishes = wishes;
        }
        if let Some((plan, bar)) = &self.chosen {
            let controls = self.controls(plan, *bar).map(searching);
            let fresh = |runs: u32| {
                (
                    Attempt { plan: plan.clone(), purpose: Purpose::Measure },
                    runs.saturating_sub(self.fresh.runs()),
                )
            };
            // Whole runs take longest, so they begin first. If the time is not enough for all, some of each kind say the most.
            let mut wishes = vec![fresh(if self.is_hurried { MEASURED / 2 } else { MEASURED })];
            wishes.extend(controls);
            wishes.push(fresh(MEASURED));
            wishes.retain(|(_, count)| *count > 0);
            self.wishes = wishes;
        }
    }

    /// A patient run of the best plan, unless one with as few faults has failed.
    fn to_confirm(&self) -> Option<(Attempt, u32)> {
        let best = self.trusted().0?;
        let is_confirmed =
            self.failing().any(|(plan, _)| plan.steps.len() <= best.steps.len() && self.is_proved(plan));
        (!is_confirmed).then(|| (Attempt { plan: best.clone(), purpose: Purpose::Confirm }, 1))
    }

    /// Stronger variants of the best plan, if that is small but does not fail often.
    fn to_strengthen(&self) -> Vec<(Plan, u32)> {
        let is_weak = |best: &&Plan| best.steps.len() <= SMALL && !OFTEN.trusts(self.tally(best));
        let variants = self.trusted().0.filter(is_weak).map(|best| self.clues.stronger(best));
        let open = variants.into_iter().flatten().map(|plan| (self.tally(&plan), plan));
        let open = open.filter(|(tally, _)| !OFTEN.rejects(*tally));
        open.map(|(tally, plan)| {
            (plan, if tally.failed > 0 { TRUSTED } else { OFTEN.tries - tally.missed() })
        })
        .collect()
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
        let mut wishes = self.to_strengthen();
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
        rare.retain(|(plan, _)| plan.steps.len() < base.steps.len().min(SMALL + 1));
        rare.sort_by(|one, other| other.1.rate().total_cmp(&one.1.rate()));
        for (plan, _) in rare.into_iter().take(3) {
            wishes.extend(untried(self.clues.stronger(plan)));
        }
        if self.lowest > 0 {
            wishes
                .extend(untried(self.clues.repeated_guesses(base)).map(|(plan, count)| (plan, count.min(1))));
            wishes.extend(again.clone());
        }
        wishes.extend(untried(self.clues.guesses(base)));
        wishes.extend(again);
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

fn searching((plan, count): (Plan, u32)) -> (Attempt, u32) {
    (Attempt { plan, purpose: Purpose::Search }, count)
}
