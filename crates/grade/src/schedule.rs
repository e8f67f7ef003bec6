//! Decides what a grading starts next.

use std::collections::VecDeque;

use super::record::UnitId;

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
    /// Any earlier run of its submission may.
    EarlierRuns,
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
            let mut own = running.iter().filter_map(|task| match task {
                Task::Run(other) if other.submission == unit.submission => Some(other),
                _ => None,
            });
            match need(unit) {
                Need::Preparation => {
                    let task = Task::Prepare(unit.submission.clone());
                    if !running.contains(&&task) {
                        return Some(task);
                    }
                }
                Need::EarlierRepeats if own.any(|other| other.item == unit.item) => {}
                Need::EarlierRuns if own.next().is_some() => {}
                Need::EarlierRepeats | Need::EarlierRuns | Need::Nothing => {
                    return self.0.remove(at).map(Task::Run);
                }
                Need::NoRun => {}
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
