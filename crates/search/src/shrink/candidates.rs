//! Proposes plans that may fail too, the most promising first.

use std::collections::BTreeSet;
use std::time::Duration;

use super::plan::{Aim, Pauses, Plan, Step};

const SECOND: Duration = Duration::from_secs(1);
/// The number of suspects that are tried alone.
const ALONE: usize = 32;
/// The number of suspects that are tried with a neighbour.
const PAIRED: usize = 10;
/// The number of groups of faults that are tried because a violation began under them.
const GROUPS: usize = 12;
/// In so many rounds, what happens in one of three happens in four of five runs.
const ROUNDS: u32 = 4;
/// A schedule is divided into at most this many parts.
pub const MOST_PARTS: usize = 64;

/// What the failed run tells.
#[derive(Clone, Debug)]
pub struct Clues {
    /// The run itself. Each step has the place of its fault.
    pub plan: Plan,
    /// The places of all faults, the most suspicious first.
    pub suspects: Vec<usize>,
    /// For each violation, the places of the faults under which it came about, in order of time.
    pub under: Vec<Vec<usize>>,
    /// For each fault, the roles at which it can be aimed in place of a node: first the one that the node had.
    pub aims: Vec<Vec<Aim>>,
    /// When the first violation was complete, if that was during the load.
    pub proved_at: Option<Duration>,
    /// The time without faults at the end of the load that the system is owed, as for an election.
    pub quiet: Duration,
    pub least_clients: u32,
}

impl Clues {
    fn pauses(&self) -> Pauses {
        Pauses { before: SECOND, between: 2 * SECOND, after: self.quiet.max(SECOND) }
    }

    /// The run without what came after the violation.
    fn until_proved(&self) -> Plan {
        let Some(proved_at) = self.proved_at else { return self.plan.clone() };
        let plan = self.plan.only(|place| self.plan.steps[place].at <= proved_at);
        let after = self.pauses().after.max((proved_at + SECOND).saturating_sub(plan.last_end()));
        plan.ended(after)
    }

    /// The first few faults of each violation. It names all up to its last proof, but mostly comes from those at its beginning.
    fn groups(&self) -> Vec<Plan> {
        let firsts = |count: usize| self.under.iter().map(move |under| &under[..count.min(under.len())]);
        let mut seen = BTreeSet::new();
        // Many violations would crowd out the larger groups.
        let groups = (2..=4).flat_map(|count| {
            let new = firsts(count).filter(|group| group.len() > 1 && seen.insert(*group));
            new.take(GROUPS / 3).collect::<Vec<_>>()
        });
        let plan = |group: &[usize]| self.plan.only(|place| group.contains(&place));
        groups.map(|group| self.in_roles(plan(group).tightened(self.pauses()))).collect()
    }

    /// With each fault aimed at the role that its node had, which means the same in every run.
    fn in_roles(&self, mut plan: Plan) -> Plan {
        for step in plan.steps.iter_mut().filter(|step| step.aim == Aim::AsWritten) {
            step.aim = self.aims[step.fault].first().copied().unwrap_or(step.aim);
        }
        plan
    }

    /// For a failure that is rare even in the whole run: the most suspicious faults, aimed and repeated.
    pub fn repeated_guesses(&self, base: &Plan) -> Vec<Plan> {
        let groups = self.groups().into_iter().chain(self.pairs(base).into_iter().take(6));
        groups.filter_map(|group| self.in_roles(group).repeated(ROUNDS)).collect()
    }

    /// Short runs with few faults or none. They are cheap, and enough for most bugs.
    pub fn guesses(&self, base: &Plan) -> Vec<Plan> {
        let calm = self.until_proved().only(|_| false);
        let mut plans = vec![calm.clone().ended(3 * SECOND)];
        if base.steps.len() > 1 {
            for fault in self.suspects_of(base).take(ALONE) {
                let alone = self.plan.only(|place| place == fault).tightened(self.pauses());
                let aimed = |aim: &Aim| alone.changed(0, |step| step.aim = *aim);
                let roles = &self.aims[fault];
                plans.extend(roles.iter().map(aimed));
                plans.extend((roles.is_empty() || base.steps.len() <= 2).then(|| alone.clone()));
            }
        }
        for (number, group) in self.groups().into_iter().enumerate() {
            plans.insert(plans.len().min(2 * number + 2), group);
        }
        // These two take long, and must not keep the first guesses waiting.
        let place = plans.len().min(12);
        plans.splice(place..place, [self.until_proved(), calm]);
        plans
    }

    /// All suspects, and first those that `base` has.
    fn suspects_of(&self, base: &Plan) -> impl Iterator<Item = usize> + use<> {
        let mut is_left = vec![false; self.plan.steps.len()];
        base.steps.iter().for_each(|step| is_left[step.fault] = true);
        let mut suspects = self.suspects.clone();
        suspects.sort_by_key(|fault| !is_left[*fault]);
        suspects.into_iter()
    }

    /// Plans with less than `base`. For many faults this is delta debugging (Zeller and Hildebrandt, 2002), after a try with pairs.
    pub fn reductions(&self, base: &Plan) -> Vec<Plan> {
        let (count, pauses) = (base.steps.len(), self.pauses());
        let mut plans = vec![base.clone().tightened(pauses)];
        let mut parts = 2;
        while parts < 2 * count.min(MOST_PARTS) {
            let all = parts.min(count);
            for part in (0..all).rev() {
                let rest = base.only(|place| place * all / count != part);
                plans.extend((count <= 4).then(|| rest.clone().tightened(pauses)));
                plans.push(rest.ended(pauses.after));
            }
            if parts == 2 && count > 2 {
                plans.extend(self.pairs(base));
            }
            parts *= 2;
        }
        plans.extend((0..count).filter(|_| count <= MOST_PARTS).map(|place| base.without(place)));
        plans.extend(self.lighter(base));
        plans
    }

    /// Each of the first suspects as it was written: alone, and with the fault before it and the one after it.
    fn pairs(&self, base: &Plan) -> Vec<Plan> {
        let mut plans = Vec::new();
        for fault in self.suspects_of(base).take(PAIRED) {
            let Some(place) = base.steps.iter().position(|step| step.fault == fault) else { break };
            for other in [place, place.saturating_sub(1), place + 1] {
                plans.push(base.only(|kept| kept == place || kept == other).tightened(self.pauses()));
            }
        }
        plans
    }

    /// The same faults with less of all else. Every step costs many runs, so the large ones come first.
    fn lighter(&self, base: &Plan) -> Vec<Plan> {
        let fewer = |plan: &Plan, by: u32| Plan {
            clients: (plan.clients / by).max(self.least_clients).min(plan.clients),
            keys: (plan.keys / by).max(1),
            ..plan.clone()
        };
        let mut plans = Vec::new();
        for by in [8, 2] {
            let shorter = match base.steps.is_empty() {
                true => base.clone().ended(base.duration / by),
                false => base.shortened(by, |_| true),
            };
            let least = fewer(base, by);
            plans.extend([fewer(&shorter, by), shorter]);
            plans.extend([
                Plan { keys: base.keys, ..least.clone() },
                Plan { clients: base.clients, ..least.clone() },
            ]);
            plans.push(least);
        }
        let count = base.steps.len();
        plans
            .extend((0..count).filter(|_| count <= 4).map(|place| base.shortened(2, |other| other == place)));
        let pauses = self.pauses();
        let closer = Pauses { between: SECOND / 2, ..pauses };
        let earlier =
            Pauses { before: base.steps.first().map_or(SECOND, |step| step.at / 2).max(SECOND), ..pauses };
        let unmoved = Pauses { before: base.duration, between: base.duration, ..pauses };
        plans.extend([closer, earlier, unmoved].map(|pauses| base.clone().tightened(pauses)));
        let rest = base.duration.saturating_sub(base.last_end());
        plans.extend([pauses.after, pauses.after.max(rest / 2)].map(|after| base.clone().ended(after)));
        plans.extend([base.clone().rounded(), self.in_roles(base.clone())]);
        plans.extend([1, base.rounds.div_ceil(2)].map(|rounds| Plan { rounds, ..base.clone() }));
        plans
    }

    /// Variants of a small plan that fails too seldom: repeated, better aimed, or with more time.
    pub fn stronger(&self, plan: &Plan) -> Vec<Plan> {
        let aimed = self.in_roles(plan.clone());
        let repeated = |plan: &Plan| plan.repeated(if plan.rounds < ROUNDS { ROUNDS } else { 2 * ROUNDS });
        let mut plans = Vec::from_iter(repeated(&aimed));
        plans.push(aimed);
        for (place, step) in plan.steps.iter().enumerate() {
            let aims = self.aims[step.fault].iter().chain(&[Aim::AsWritten]);
            plans.extend(aims.map(|aim| plan.changed(place, |step| step.aim = *aim)));
        }
        plans.extend(repeated(plan));
        let [step] = plan.steps[..] else { return plans };
        // Each variant is made only once, and keeps the pause at the end.
        let later = |plan: Plan, by: Duration| Plan { duration: plan.duration + by, ..plan };
        let original = self.plan.steps[step.fault].length();
        if step.length() >= SECOND / 10 && step.length() < original + SECOND {
            plans.push(later(plan.changed(0, |step| step.until += 2 * SECOND), 2 * SECOND));
        }
        plans.push(plan.changed(0, |step| step.awaits_write = true));
        let moved = |by: Duration| Step { at: step.at + by, until: step.until + by, ..step };
        if step.at <= SECOND {
            plans.push(later(plan.changed(0, |step| *step = moved(SECOND)), 2 * SECOND));
        }
        plans
    }
}
