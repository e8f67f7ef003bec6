//! The plans that have reached new states, and the choice of the next plan.

use std::collections::BTreeMap;

use super::aim;
use super::plan::Plan;
use super::scope::Scope;
use histories::seed::Rng;

/// Until so many plans are kept, all plans are new ones.
const FIRST_PLANS: usize = 16;

/// What the runs so far have shown.
#[derive(Debug, Default)]
pub struct Corpus {
    /// For each state, the number of runs that reached it.
    reached: BTreeMap<u64, u32>,
    /// Each with all states of its run.
    plans: Vec<(Plan, Vec<u64>)>,
}

impl Corpus {
    pub fn states(&self) -> usize {
        self.reached.len()
    }

    /// Takes in the distinct states of a run. Its plan is kept if one of them is new.
    pub fn learn(&mut self, plan: Option<&Plan>, states: &[u64]) {
        let known = self.reached.len();
        states.iter().for_each(|state| *self.reached.entry(*state).or_default() += 1);
        if let Some(plan) = plan.filter(|_| self.reached.len() > known) {
            self.plans.push((plan.clone(), states.to_vec()));
        }
    }

    /// Half of the plans are new. The others are changes of a kept one, chosen by how rare its states are, so that a plan
    /// loses its turn as its descendants make them common (Böhme et al., "Coverage-based Greybox Fuzzing as Markov Chain", 2016).
    pub fn next(&self, scope: &Scope, rng: &mut Rng) -> Plan {
        if self.plans.len() < FIRST_PLANS || rng.below(2) == 0 {
            return aim::fresh(scope, rng);
        }
        let rarity = |state: &u64| self.reached.get(state).map_or(0.0, |runs| f64::from(*runs).powi(-2));
        // A long plan passes more states, but takes longer, and tells less.
        let weight = |(plan, states): &(Plan, Vec<u64>)| {
            states.iter().map(rarity).sum::<f64>() / (plan.steps.len().max(1) as f64).powi(2)
        };
        let weights: Vec<f64> = self.plans.iter().map(weight).collect();
        let mut left = rng.unit() * weights.iter().sum::<f64>();
        let chosen = weights.iter().position(|weight| {
            left -= weight;
            left < 0.0
        });
        aim::changed(&self.plans[chosen.unwrap_or(0)].0, scope, rng)
    }
}
