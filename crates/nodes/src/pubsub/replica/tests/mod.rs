//! Tests of simulated clusters with random schedules, and of single steps.

mod sim;
mod steps;
mod watch;

use self::sim::Sim;
use self::watch::Broken;
use crate::pubsub::bug::Bug;

/// The number and the first of the seeds can be changed by `HARNESS_SOAK` and `HARNESS_SOAK_FIRST`.
fn seeds() -> std::ops::Range<u64> {
    let asked =
        |name, otherwise| std::env::var(name).ok().and_then(|text| text.parse().ok()).unwrap_or(otherwise);
    let first = asked("HARNESS_SOAK_FIRST", 0);
    first..first + asked("HARNESS_SOAK", 100)
}

#[test]
fn the_correct_node_has_no_violation_under_any_schedule() {
    no_violation(seeds());
}

#[test]
#[ignore = "slow tier: simulates many schedules"]
fn the_correct_node_has_no_violation_with_more_seeds() {
    no_violation(100..400);
}

fn no_violation(seeds: std::ops::Range<u64>) {
    let half = |odd: u64| {
        let (mut acked, mut terms, mut snapshots) = (0, 0, 0);
        for seed in seeds.clone().filter(|seed| seed % 2 == odd) {
            let watch = Sim::run(seed, None).unwrap_or_else(|broken| panic!("seed {seed}: {broken:?}"));
            acked += watch.acked.len() as u64;
            terms += watch.terms() as u64;
            snapshots += watch.snapshots;
        }
        [acked, terms, snapshots]
    };
    let (one, other) = std::thread::scope(|scope| {
        let one = scope.spawn(|| half(0));
        (half(1), one.join().unwrap())
    });
    let [acked, terms, snapshots] = [0, 1, 2].map(|at| one[at] + other[at]);
    // Makes sure that the schedules have enough events.
    let runs = seeds.end - seeds.start;
    assert!(acked > 50 * runs && terms > 2 * runs && snapshots > runs / 4, "{acked} {terms} {snapshots}");
}

/// The first violation caused by `bug` in some schedules.
fn shown(bug: Bug) -> Broken {
    (0..60).find_map(|seed| Sim::run(seed, Some(bug)).err()).unwrap_or_else(|| panic!("{bug:?} is not found"))
}

#[test]
fn each_bug_causes_the_expected_violation() {
    use Broken::{
        AppliedDiffer, Dirty, Gap, LeaderLacks, LogsDiffer, Lost, Stale, TopicsDiffer, Twice, TwoLeaders,
    };
    let found = |bug, expected: fn(&Broken) -> bool| {
        let broken = shown(bug);
        assert!(expected(&broken), "{bug:?}: {broken:?}");
    };
    found(Bug::AckBeforeCommit, |broken| matches!(broken, Stale(_) | Lost(_)));
    found(Bug::NoFsync, |broken| matches!(broken, LeaderLacks(_) | Lost(_) | AppliedDiffer(_)));
    found(Bug::VoteTwice, |broken| matches!(broken, TwoLeaders(_) | LogsDiffer(_)));
    found(Bug::CommitsOldTerm, |broken| {
        matches!(broken, AppliedDiffer(_) | LeaderLacks(_) | TopicsDiffer(_))
    });
    found(Bug::DedupEvicts, |broken| matches!(broken, Twice(_)));
    found(Bug::DedupLocal, |broken| matches!(broken, Twice(_)));
    found(Bug::DirtyHistory, |broken| matches!(broken, Dirty(_)));
    found(Bug::SubscriberGap, |broken| matches!(broken, Gap(_)));
    found(Bug::ReordersTopic, |broken| matches!(broken, TopicsDiffer(_) | Broken::Clock(_)));
    found(Bug::OffByOneTruncate, |broken| {
        matches!(broken, AppliedDiffer(_) | LogsDiffer(_) | TopicsDiffer(_))
    });
    found(Bug::DropsUncommitted, |broken| matches!(broken, LeaderLacks(_) | Lost(_) | AppliedDiffer(_)));
    found(Bug::VotesForLongerLog, |broken| matches!(broken, LeaderLacks(_) | Lost(_) | AppliedDiffer(_)));
    found(Bug::VotesForShorterLog, |broken| matches!(broken, LeaderLacks(_) | Lost(_) | AppliedDiffer(_)));
}
