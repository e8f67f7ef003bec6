//! Decides whether another run fits on the machine.
//!
//! A run mostly waits, so several fit on one CPU; how many depends on the nodes. Runs can therefore be added as long as
//! the measured load leaves room for one more. This only affects speed: whether a failed run counts is for the caller to
//! decide, by what was measured while it ran.

use std::time::Duration;

use super::allowance;
use super::host::{CurrentLoad, HostWatch};

/// The share of CPU time up to which runs are added. The rest is for bursts, as when a partition heals.
const TARGET: f64 = 0.8;
/// How long it takes until a new run shows in the measured load.
const WARM_UP: Duration = Duration::from_secs(3);
/// The CPUs that a run is expected to use before any was measured.
const FIRST_COST: f64 = 0.5;
/// The CPUs that a run is expected to use at least, as those that were measured may just be waiting.
const LEAST_COST: f64 = 0.15;
/// The memory that must be available for each run that has yet to warm up, bytes.
const RUN_MEMORY: u64 = 512 << 20;

/// How many runs may take place at once.
#[derive(Clone, Copy, Debug)]
pub struct Capacity<'a> {
    /// Never more than this number.
    pub most: usize,
    /// If given, fewer while the load that it measures leaves no room.
    pub by_load: Option<&'a HostWatch>,
    /// Whether all runs are of one program and about equally long, so that one that ends makes room for another.
    pub are_alike: bool,
}

impl<'a> Capacity<'a> {
    /// This many, whatever the load.
    pub fn fixed(most: usize) -> Self {
        Capacity { most, by_load: None, are_alike: false }
    }

    /// As many runs of one program as the load of the `host` allows.
    pub fn of_alike(host: &'a HostWatch) -> Self {
        Capacity { most: most_jobs(), by_load: Some(host), are_alike: true }
    }

    /// The same for runs that may be simulated. The load says nothing then: each keeps a CPU busy, and none is harmed by that.
    #[must_use]
    pub fn simulated_if(self, are_simulated: bool) -> Self {
        if are_simulated && self.by_load.is_some() { Self::fixed(default_jobs()) } else { self }
    }

    /// Whether another run fits beside those that have been running for the times `ages`.
    pub(super) fn has_room(&self, ages: impl ExactSizeIterator<Item = Duration>) -> bool {
        let running = ages.len();
        let cold = ages.filter(|age| *age <= WARM_UP).count();
        self.by_load.is_none_or(|host| has_room(host.load(), (running, cold), self.are_alike))
            && running < self.most
    }
}

/// The default for a fixed number of concurrent runs: two for each CPU, as a small cluster is idle most of the time.
pub fn default_jobs() -> usize {
    2 * allowance::cpus()
}

/// Maximum number of concurrent runs, however low the load.
pub fn most_jobs() -> usize {
    (6 * allowance::cpus()).min(256)
}

/// Whether another run fits beside those that are `running`. The load may not yet include those of them that are `cold`.
fn has_room(load: Option<CurrentLoad>, (running, cold): (usize, usize), are_alike: bool) -> bool {
    // One always runs, however busy other programs keep the machine.
    if running == 0 {
        return true;
    }
    let Some(load) = load else { return false };
    let used = load.busy * load.cpus;
    // Short runs are never warm. Of unlike runs, one that has ended may have been idle, and the next one may be not.
    let measured = if are_alike && load.runs >= 1.0 { load.runs } else { (running - cold) as f64 };
    let cost = if measured == 0.0 { FIRST_COST } else { (used / measured).max(LEAST_COST) };
    let has_memory = load.memory.is_none_or(|memory| memory >= RUN_MEMORY * (cold as u64 + 1));
    !load.is_late && has_memory && used + cost * ((running + 1) as f64 - measured) <= TARGET * load.cpus
}

#[cfg(test)]
mod tests {
    use super::*;

    fn load(busy: f64, cpus: f64, runs: usize) -> CurrentLoad {
        CurrentLoad { busy, cpus, runs: runs as f64, is_late: false, memory: Some(64 << 30) }
    }

    /// How many runs that each use `cost` CPUs end up side by side, if each batch is measured before the next starts.
    fn side_by_side(cost: f64, cpus: f64, others: f64) -> usize {
        let mut warm = 0;
        loop {
            let measured = load(((others + cost * warm as f64) / cpus).min(1.0), cpus, warm);
            match (0..1_000).take_while(|cold| has_room(Some(measured), (warm + cold, *cold), false)).count()
            {
                0 => return warm,
                started => warm += started,
            }
        }
    }

    #[test]
    fn runs_are_added_until_the_cpus_are_nearly_used() {
        assert_eq!(side_by_side(0.22, 2.0, 0.0), 7);
        assert_eq!(side_by_side(0.5, 2.0, 0.0), 3);
        assert_eq!(side_by_side(0.22, 16.0, 0.0), 58);
        assert_eq!(side_by_side(0.22, 2.0, 1.0), 1);
        assert_eq!(side_by_side(0.22, 2.0, 2.0), 1);
    }

    #[test]
    fn alike_runs_that_end_before_they_are_warm_fill_the_machine_too() {
        let measured = Some(load(0.6, 2.0, 6));
        assert!(
            has_room(measured, (6, 6), true)
                && !has_room(measured, (8, 8), true)
                && !has_room(measured, (6, 6), false)
        );
    }

    #[test]
    fn no_run_is_added_on_a_machine_that_is_late_short_of_memory_or_not_measured() {
        let idle = load(0.1, 2.0, 1);
        assert!(has_room(Some(idle), (1, 0), false));
        for bad in [
            Some(CurrentLoad { is_late: true, ..idle }),
            Some(CurrentLoad { memory: Some(100 << 20), ..idle }),
            None,
        ] {
            assert!(!has_room(bad, (1, 0), false) && !has_room(bad, (1, 1), false));
            assert!(has_room(bad, (0, 0), false));
        }
    }
}
