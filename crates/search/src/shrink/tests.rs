//! The search against simulated systems, whose needed faults and rates of failure are known.

use std::time::Duration;

use super::candidates::Clues;
use super::decide::{Attempt, MEASURED, Search};
use super::plan::{Aim, Pauses, Plan, Step};
use super::tally::Outcome;
use histories::seed::Rng;

fn ms(count: u64) -> Duration {
    Duration::from_millis(count)
}

/// A run with a fault about every second, which tells nothing about its cause.
fn chaos(count: usize, rng: &mut Rng) -> Clues {
    let step = |fault: usize| {
        let at = ms(1_000 * (fault as u64 + 1) + rng.below(900));
        Step { at, until: at + ms(rng.between(900, 2_000)), fault, aim: Aim::AsWritten, awaits_write: false }
    };
    let steps: Vec<Step> = (0..count).map(step).collect();
    let mut suspects: Vec<usize> = (0..count).collect();
    rng.shuffle(&mut suspects);
    Clues {
        plan: Plan { steps, duration: ms(1_000 * count as u64 + 7_000), rounds: 1, clients: 6, keys: 8 },
        suspects,
        under: Vec::new(),
        aims: vec![Vec::new(); count],
        proved_at: None,
        quiet: ms(4_000),
        least_clients: 3,
    }
}

/// Runs a search, with up to six runs at a time that end in any order. It is stopped after `most` runs.
fn simulate(
    clues: Clues,
    rng: &mut Rng,
    most: u32,
    system: impl Fn(&Plan, &mut Rng) -> Outcome,
) -> (Search, u32) {
    simulate_haste(clues, rng, most, |plan, _, rng| system(plan, rng))
}

/// The same for a system that is told whether a run is hasty.
fn simulate_haste(
    clues: Clues,
    rng: &mut Rng,
    most: u32,
    system: impl Fn(&Plan, bool, &mut Rng) -> Outcome,
) -> (Search, u32) {
    let (mut search, mut running, mut runs) = (Search::new(clues), Vec::<Attempt>::new(), 0);
    while runs < most {
        while running.len() < 6
            && let Some(attempt) = search.next(&running.iter().collect::<Vec<_>>())
        {
            let plan = &attempt.plan;
            assert!(
                plan.steps.iter().all(|step| step.at < step.until && step.at < plan.duration),
                "{plan:?}"
            );
            // Only rounding may take from the time for an election.
            assert!(plan.steps.is_empty() || plan.duration - plan.last_end() >= ms(3_800), "{plan:?}");
            running.push(attempt);
        }
        if running.is_empty() {
            break;
        }
        let attempt = running.swap_remove(rng.below(running.len() as u64) as usize);
        search.record(&attempt, system(&attempt.plan, search.may_be_hasty(&attempt), rng));
        running.retain(|attempt| !search.is_needless(attempt));
        runs += 1;
    }
    (search, runs)
}

fn with_rate(rate: f64, rng: &mut Rng) -> Outcome {
    if rng.unit() < rate { Outcome::Failed } else { Outcome::Passed }
}

fn faults(plan: &Plan) -> Vec<usize> {
    plan.steps.iter().map(|step| step.fault).collect()
}

fn has_all(plan: &Plan, needed: &[usize]) -> bool {
    needed.iter().all(|fault| plan.steps.iter().any(|step| step.fault == *fault))
}

fn some(count: usize, of: usize, rng: &mut Rng) -> Vec<usize> {
    let mut all: Vec<usize> = (0..of).collect();
    rng.shuffle(&mut all);
    all.truncate(count);
    all.sort_unstable();
    all
}

#[test]
fn no_subset_of_the_result_fails_and_each_of_its_faults_is_called_needed() {
    for seed in 0..24 {
        let rng = &mut Rng::new(seed, "minimal");
        // Either of two sets of faults is enough.
        let causes = [some(seed as usize % 4, 10, rng), some(3, 10, rng)];
        let fails = |plan: &Plan| causes.iter().any(|cause| has_all(plan, cause));
        let (search, _) =
            simulate(chaos(10, rng), rng, 2_000, |plan, rng| with_rate(f64::from(fails(plan)), rng));
        let result = search.result().unwrap();
        assert!(search.is_over() && !search.was_cut_short() && fails(result), "seed {seed}");
        let count = result.steps.len();
        for subset in 0..(1_u32 << count) - 1 {
            assert!(!fails(&result.only(|place| subset >> place & 1 == 1)), "seed {seed}: {result:?}");
        }
        assert!((0..count).all(|place| search.control(result, place).is_needed), "seed {seed}");
        assert_eq!(
            (search.fresh(result).failed, result.clients, result.keys),
            (MEASURED, 3, 1),
            "seed {seed}"
        );
    }
}

#[test]
fn one_fault_of_twenty_is_found_in_few_runs_and_is_not_cut_until_it_seldom_fails() {
    let mut reliable = 0;
    for seed in 0..20 {
        let rng = &mut Rng::new(seed, "one");
        let cause = rng.below(20) as usize;
        let rate = |plan: &Plan| {
            let length = plan.steps.iter().filter(|step| step.fault == cause).map(Step::length).max();
            (length.unwrap_or_default().as_secs_f64() / 0.8).min(1.0) * if plan.keys == 1 { 0.6 } else { 1.0 }
        };
        let (search, runs) = simulate(chaos(20, rng), rng, 2_000, |plan, rng| with_rate(rate(plan), rng));
        let result = search.result().unwrap();
        assert_eq!(faults(result), [cause], "seed {seed}");
        assert!(runs < 250 && result.duration <= ms(7_000), "seed {seed}: {runs} runs, {result:?}");
        reliable += u32::from(rate(result) >= 0.85);
    }
    assert!(reliable >= 19, "{reliable}");
}

#[test]
fn the_faults_at_the_beginning_of_a_violation_are_tried_together_in_the_first_runs() {
    for seed in 0..10 {
        let rng = &mut Rng::new(seed, "under");
        let first = rng.below(20) as usize;
        let cause = [first, first + 2];
        let clues = Clues { under: vec![(first..30).collect()], ..chaos(30, rng) };
        let (search, _) =
            simulate(clues, rng, 20, |plan, rng| with_rate(f64::from(has_all(plan, &cause)), rng));
        let result = search.result().unwrap();
        assert!(has_all(result, &cause) && result.steps.len() <= 4, "seed {seed}: {result:?}");
    }
}

#[test]
fn a_failure_that_is_rare_anyway_is_shrunk_too() {
    let mut exact = 0;
    for seed in 0..10 {
        let rng = &mut Rng::new(seed, "rare");
        let cause = some(2, 6, rng);
        let system =
            |plan: &Plan, rng: &mut Rng| with_rate(if has_all(plan, &cause) { 0.4 } else { 0.0 }, rng);
        let (search, _) = simulate(chaos(6, rng), rng, 3_000, system);
        let result = search.result().unwrap();
        for (place, step) in result.steps.iter().enumerate() {
            assert!(!search.control(result, place).is_needed || cause.contains(&step.fault), "seed {seed}");
        }
        exact += u32::from(faults(result) == cause);
    }
    assert!(exact >= 8, "{exact}");
}

#[test]
fn what_happens_in_one_round_of_three_is_aimed_and_repeated_until_it_fails_often() {
    let mut often = 0;
    for seed in 0..10 {
        let rng = &mut Rng::new(seed, "rounds");
        let aims = vec![vec![Aim::Follower, Aim::Leader]; 8];
        let clues = Clues { under: vec![vec![3, 4, 5]], aims, ..chaos(8, rng) };
        let rate = |plan: &Plan| {
            let hits = |fault| match plan.steps.iter().find(|step| step.fault == fault).map(|step| step.aim) {
                Some(Aim::Follower) => 1.0_f64,
                Some(Aim::AsWritten) => 0.8,
                _ => 0.0,
            };
            1.0 - (1.0 - 0.35 * hits(3) * hits(4)).powi(plan.rounds as i32)
        };
        let (search, _) = simulate(clues, rng, 3_000, |plan, rng| with_rate(rate(plan), rng));
        let result = search.result().unwrap();
        assert!(search.is_over(), "seed {seed}");
        often += u32::from(faults(result) == [3, 4] && rate(result) >= 0.7);
    }
    assert!(often >= 8, "{often}");
}

#[test]
fn a_fault_after_which_the_replicas_only_agree_late_is_never_handed_out() {
    for seed in 0..10 {
        let rng = &mut Rng::new(seed, "haste");
        let (slow, cause) = (1, [4, 6]);
        let system = |plan: &Plan, is_hasty: bool, _: &mut Rng| match has_all(plan, &cause) {
            true if !is_hasty => Outcome::Failed,
            fails if is_hasty && (fails || has_all(plan, &[slow])) => Outcome::Suspected,
            _ => Outcome::Passed,
        };
        for most in [5, 20, 60, 2_000] {
            let (search, _) = simulate_haste(chaos(8, rng), rng, most, system);
            assert!(search.result().is_none_or(|result| has_all(result, &cause)), "seed {seed}");
            assert!(most < 2_000 || faults(search.result().unwrap()) == cause, "seed {seed}");
        }
    }
}

#[test]
fn a_role_replaces_the_node_that_happened_to_lead() {
    let rng = &mut Rng::new(1, "role");
    let clues = Clues { aims: vec![vec![Aim::Leader, Aim::Follower]; 8], ..chaos(8, rng) };
    let (search, _) = simulate(clues, rng, 2_000, |plan, rng| {
        match plan.steps.iter().find(|step| step.fault == 5).map(|step| step.aim) {
            Some(Aim::Leader) => Outcome::Failed,
            Some(Aim::AsWritten) => with_rate(0.33, rng),
            _ => Outcome::Passed,
        }
    });
    let steps = &search.result().unwrap().steps;
    assert_eq!(steps.iter().map(|step| (step.fault, step.aim)).collect::<Vec<_>>(), [(5, Aim::Leader)]);
}

#[test]
fn undecided_runs_and_too_few_runs_make_no_fault_needed() {
    let rng = &mut Rng::new(1, "undecided");
    let system = |other: Outcome| {
        move |plan: &Plan, _: &mut Rng| if has_all(plan, &[2]) { Outcome::Failed } else { other }
    };
    let (search, _) = simulate(chaos(5, rng), rng, 2_000, system(Outcome::Unclear));
    let result = search.result().unwrap();
    assert!(search.is_over() && faults(result) == [2] && !search.control(result, 0).is_needed);

    let (mut search, _) = simulate(chaos(5, rng), rng, 14, system(Outcome::Passed));
    search.hurry();
    let result = search.result().unwrap();
    assert!(search.is_measuring() && search.was_cut_short() && !search.control(result, 0).is_needed);
    assert_eq!(search.fresh(result).runs(), 0);
}

#[test]
fn a_failure_that_does_not_return_ends_the_search_without_a_result() {
    let rng = &mut Rng::new(1, "never");
    let clues = chaos(8, rng);
    let whole = clues.plan.clone();
    let (search, _) = simulate(clues, rng, 2_000, |_, _| Outcome::Passed);
    assert!(search.is_over() && search.result().is_none() && search.tally(&whole).passed >= 10);
}

#[test]
fn a_run_without_a_fault_of_several_rounds_differs_in_nothing_else() {
    let plan = chaos(2, &mut Rng::new(1, "control")).plan.repeated(4).unwrap();
    let (with, without) = (plan.unrolled(), plan.without(0).unrolled());
    let others: Vec<Step> = with.steps.iter().copied().filter(|step| step.fault != 0).collect();
    assert_eq!((with.steps.len(), without.duration, without.steps), (8, with.duration, others));
}

#[test]
fn tightening_keeps_the_distance_of_faults_that_overlap_and_joins_no_others() {
    for seed in 0..50 {
        let rng = &mut Rng::new(seed, "tight");
        let kept = some(5, 15, rng);
        let plan = chaos(15, rng).plan.rounded().only(|place| kept.contains(&place));
        let tight = plan.clone().tightened(Pauses { before: ms(1_000), between: ms(500), after: ms(1_000) });
        assert!(tight.steps[0].at <= ms(1_000));
        for later in 0..5 {
            assert_eq!(tight.steps[later].length(), plan.steps[later].length());
            for earlier in 0..later {
                let overlap = |plan: &Plan| plan.steps[earlier].until.saturating_sub(plan.steps[later].at);
                assert_eq!(overlap(&tight), overlap(&plan), "seed {seed}");
            }
        }
    }
}
