//! Decides what a grading starts next, and when.
//!
//! A run mostly waits, so several fit on one CPU; how many depends on the submissions. Runs are therefore added as long
//! as the measured load leaves room for one more. This only affects speed: whether a failed run counts is decided by what
//! was measured while it ran ([`super::blame`]).

use std::collections::VecDeque;
use std::time::Duration;

use super::host::CurrentLoad;
use super::record::UnitId;

/// The share of CPU time up to which runs are added. The rest is for bursts, as when a partition heals.
const TARGET: f64 = 0.8;
/// How long it takes until a new run shows in the measured load.
pub const WARM_UP: Duration = Duration::from_secs(3);
/// The CPUs that a run is expected to use before any was measured.
const FIRST_COST: f64 = 0.5;
/// The CPUs that a run is expected to use at least, as those that were measured may just be waiting.
const LEAST_COST: f64 = 0.15;
/// The memory that must be available for each run that has yet to warm up, bytes.
const RUN_MEMORY: u64 = 512 << 20;

/// Maximum number of concurrent runs, however low the load.
pub fn most_jobs() -> usize {
    std::thread::available_parallelism().map_or(1, |cpus| (6 * cpus.get()).min(256))
}

/// Whether another run fits beside the `warm` ones, which the load includes, and the `cold` ones, which it may not yet.
pub fn has_room(load: Option<CurrentLoad>, warm: usize, cold: usize) -> bool {
    // One always runs, however busy other programs keep the machine.
    if warm + cold == 0 {
        return true;
    }
    let Some(load) = load else { return false };
    let used = load.busy * load.cpus;
    let cost = if warm == 0 { FIRST_COST } else { (used / warm as f64).max(LEAST_COST) };
    let has_memory = load.memory.is_none_or(|memory| memory >= RUN_MEMORY * (cold as u64 + 1));
    !load.is_late && has_memory && used + cost * (cold + 1) as f64 <= TARGET * load.cpus
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Task {
    /// Unpack and build the submission of this name.
    Prepare(String),
    Run(UnitId),
}

/// What a unit is waiting for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need {
    /// Its submission is not prepared.
    Preparation,
    /// An earlier repeat may make it unnecessary.
    EarlierRepeats,
    /// It can start.
    Nothing,
    /// It cannot change the points: the submission is refused, or the item is lost.
    NoRun,
}

/// The units that have not been started, in the order in which they are wanted.
#[derive(Debug)]
pub struct Agenda(VecDeque<UnitId>);

impl Agenda {
    /// Submissions come one after another, so that the first ones are complete early. Within one, `units` keep their order
    /// in each round of repeats, so that a grading that runs out of time has seen every item.
    pub fn new(mut units: Vec<UnitId>) -> Self {
        units.sort_by(|one, other| (&one.submission, one.repeat).cmp(&(&other.submission, other.repeat)));
        Agenda(units.into())
    }

    /// Removes the units at the front that need no run, and returns their number.
    pub fn skip(&mut self, need: impl Fn(&UnitId) -> Need) -> usize {
        let count = self.0.iter().take_while(|unit| need(unit) == Need::NoRun).count();
        self.0.drain(..count).count()
    }

    /// The first task that can start beside those that are `running`.
    pub fn next(&mut self, running: &[&Task], need: impl Fn(&UnitId) -> Need) -> Option<Task> {
        for (at, unit) in self.0.iter().enumerate() {
            let is_repeat = |task: &&Task| matches!(task, Task::Run(other) if other.submission == unit.submission && other.item == unit.item);
            match need(unit) {
                Need::Preparation => {
                    let task = Task::Prepare(unit.submission.clone());
                    if !running.contains(&&task) {
                        return Some(task);
                    }
                }
                Need::EarlierRepeats if running.iter().any(is_repeat) => {}
                Need::EarlierRepeats | Need::Nothing => return self.0.remove(at).map(Task::Run),
                Need::NoRun => {}
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn load(busy: f64, cpus: f64) -> CurrentLoad {
        CurrentLoad { busy, cpus, is_late: false, memory: Some(64 << 30) }
    }

    /// How many runs that each use `cost` CPUs end up side by side, if each batch is measured before the next starts.
    fn side_by_side(cost: f64, cpus: f64, others: f64) -> usize {
        let mut warm = 0;
        loop {
            let measured = load(((others + cost * warm as f64) / cpus).min(1.0), cpus);
            match (0..1_000).take_while(|cold| has_room(Some(measured), warm, *cold)).count() {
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
    fn no_run_is_added_on_a_machine_that_is_late_short_of_memory_or_not_measured() {
        let idle = load(0.1, 2.0);
        assert!(has_room(Some(idle), 1, 0));
        for bad in [
            Some(CurrentLoad { is_late: true, ..idle }),
            Some(CurrentLoad { memory: Some(100 << 20), ..idle }),
            None,
        ] {
            assert!(!has_room(bad, 1, 0) && !has_room(bad, 0, 1));
            assert!(has_room(bad, 0, 0));
        }
    }

    fn unit(submission: &str, item: &str, repeat: u32) -> UnitId {
        UnitId { submission: submission.to_owned(), item: item.to_owned(), repeat }
    }

    /// The tasks that start while none ends.
    fn started(agenda: &mut Agenda, need: impl Fn(&UnitId) -> Need) -> Vec<Task> {
        let mut running = Vec::new();
        while let Some(task) = agenda.next(&running.iter().collect::<Vec<_>>(), &need) {
            running.push(task);
        }
        running
    }

    #[test]
    fn a_submission_is_prepared_once_and_then_runs_every_item_before_any_repeat() {
        let units =
            [("two", 1), ("two", 2), ("one", 1), ("one", 2)].map(|(item, repeat)| unit("ann", item, repeat));
        let mut agenda = Agenda::new([&units[..], &[unit("bob", "two", 1)]].concat());
        let prepare = |name: &str| Task::Prepare(name.to_owned());
        assert_eq!(started(&mut agenda, |_| Need::Preparation), [prepare("ann"), prepare("bob")]);
        let need = |unit: &UnitId| if unit.submission == "ann" { Need::Nothing } else { Need::NoRun };
        assert_eq!(started(&mut agenda, need), [0, 2, 1, 3].map(|at| Task::Run(units[at].clone())));
        assert_eq!(agenda.skip(need), 1);
    }

    #[test]
    fn a_repeat_that_may_be_unnecessary_waits_for_the_one_before() {
        let mut agenda =
            Agenda::new(vec![unit("ann", "one", 1), unit("ann", "one", 2), unit("bob", "one", 1)]);
        let first = ["ann", "bob"].map(|name| Task::Run(unit(name, "one", 1)));
        assert_eq!(started(&mut agenda, |_| Need::EarlierRepeats), first);
        assert_eq!(started(&mut agenda, |_| Need::EarlierRepeats), [Task::Run(unit("ann", "one", 2))]);
    }
}
