//! Decides which state comes next, and knows which are left.
//!
//! The n-th point of a kind with its m-th state comes at about n times m. So the first point of every kind comes before the second
//! of any, and neither many points of one kind nor many states at one point keep the others waiting.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::sync::Arc;

use tracer::record::{Moment, Pattern};

use super::journal::{Outcome, Tried};
use super::life::{Course, Injection, Life, Stage};
use super::places::{Home, id};
use super::summary::{Coverage, Share};

/// So many states of a point have the same turn.
const STATES_PER_TURN: u64 = 3;
/// The states of a second crash wait so many times longer; by the second factor if the run has their kind of point too.
const RECOVERY_COST: (u64, u64) = (2, 6);
/// What has been tried before, and must be tried again, waits this many times longer.
const AGAIN_COST: u64 = 64;
/// The most memory for recoveries whose states are still to be tried. Beyond it, only those with a new kind of point are kept.
const MAX_KEPT: u64 = 1 << 30;

/// A crash point, with the states that are worth trying there.
pub struct Spot {
    point: usize,
    kind: String,
    patterns: Vec<Pattern>,
}

/// The points of a life, but for the end of a recovery, which is tried with the state itself.
pub fn spots(life: &Life, home: &Home, stop: &dyn Fn() -> bool) -> Vec<Spot> {
    let spot = |point| {
        let crash = life.crash(point);
        let shutdown = if life.stage(point) == Stage::Shutdown { "shutdown " } else { "" };
        let kind = format!("{shutdown}{}", home.kind_of_point(&life.recording, &crash));
        Spot { point, kind, patterns: crash.distinct_patterns() }
    };
    (0..life.recording.points.len())
        .take_while(|_| !stop())
        .filter(|point| life.stage(*point) != Stage::NewWrite)
        .map(spot)
        .collect()
}

#[derive(Clone)]
pub struct Candidate {
    pub id: u64,
    /// The state in whose recovery it lies.
    pub after: Option<u64>,
    pub life: Arc<Life>,
    pub point: usize,
    pub pattern: Pattern,
    pub course: Course,
}

impl Candidate {
    /// The row of the summary in which it counts.
    pub fn stage(&self) -> Stage {
        match self.course {
            Course::Write => self.life.stage(self.point),
            Course::Kill => Stage::Kill,
            Course::Load => Stage::SecondLoad,
        }
    }
}

#[derive(Clone)]
pub enum Task {
    State(Candidate),
    Error(u64, Injection),
}

/// A state of the recorded run, or a failing call.
struct Own {
    stage: Stage,
    /// The number of its point, and that of the kind of this point.
    place: Option<(usize, usize)>,
}

#[derive(Default)]
pub struct Frontier {
    /// K of N, from 1.
    part: (usize, usize),
    /// By turn, and by the order of arrival.
    tasks: BTreeMap<(u64, u64), Task>,
    arrivals: u64,
    /// The states that a whole load follows, which takes far longer than any other task.
    loads: VecDeque<Task>,
    /// For each kind of point, apart for the run, recoveries and second loads: its number, and how many points of it there are.
    kinds: HashMap<(Stage, String), (usize, u64)>,
    own: HashMap<u64, Own>,
    tried: HashMap<u64, Tried>,
    /// How many states of each recovery have been tried.
    tried_after: HashMap<u64, u64>,
    /// The states that have shown a finding before.
    urgent: BTreeSet<u64>,
    /// For the files of each state that was tried, the most writes that had been acknowledged.
    seen: HashMap<u64, usize>,
    kept: u64,
}

impl Frontier {
    /// `earlier`: what the journal has. The program may have been mended since, so only what has passed counts as tried.
    pub fn new(part: (usize, usize), earlier: Vec<Tried>, urgent: BTreeSet<u64>) -> Self {
        let mut frontier = Self { part, urgent, ..Self::default() };
        let last: HashMap<u64, Tried> = earlier.into_iter().map(|tried| (tried.id, tried)).collect();
        last.into_values()
            .filter(|it| matches!(it.outcome, Outcome::Passed | Outcome::Same))
            .for_each(|it| frontier.note(it));
        frontier
    }

    fn is_own(&self, id: u64) -> bool {
        (id % self.part.1 as u64) as usize + 1 == self.part.0
    }

    fn push(&mut self, id: u64, turn: u64, task: Task) {
        // The second load at the end of the run comes before the others, also when it has to be recorded again. Its points
        // would otherwise count as late ones of their kinds, and a resumed search would hardly reach them.
        let is_first = turn == 1;
        let turn = match self.tried.get(&id) {
            _ if self.urgent.contains(&id) => 0,
            // Its recovery has to be recorded again.
            Some(tried) if tried.more > self.tried_after.get(&id).copied().unwrap_or(0) => {
                turn.max(1) * AGAIN_COST
            }
            Some(_) => return,
            None => turn,
        };
        if turn > 0 && matches!(&task, Task::State(Candidate { course: Course::Load, .. })) {
            return if is_first { self.loads.push_front(task) } else { self.loads.push_back(task) };
        }
        self.arrivals += 1;
        self.tasks.insert((turn, self.arrivals), task);
    }

    /// Adds the states of a life, which is the recovery of the state `after` if there is one. Returns their number.
    pub fn add(&mut self, life: &Arc<Life>, spots: Vec<Spot>, after: Option<u64>) -> u64 {
        let (mut count, is_recovery) = (0, life.course().is_some());
        let among = match life.course() {
            None => Stage::Load,
            Some(Course::Write | Course::Kill) => Stage::Recovery,
            Some(Course::Load) => Stage::SecondLoad,
        };
        let mut is_kept = false;
        for Spot { point, kind, patterns } in spots {
            let (name, kinds) = (kind.clone(), self.kinds.len());
            let cost = match is_recovery {
                true if self.kinds.contains_key(&(Stage::Load, kind.clone())) => RECOVERY_COST.1,
                true => RECOVERY_COST.0,
                false => 1,
            };
            let (number, earlier) = self.kinds.entry((among, kind)).or_insert((kinds, 0));
            *earlier += 1;
            let (number, ordinal) = (*number, *earlier);
            let name = after.map_or_else(|| format!("{name} {ordinal}"), |after| format!("{after} {point}"));
            let mut states: Vec<_> =
                (0..).zip(&patterns).map(|(rank, it)| (rank, *it, Course::Write)).collect();
            let (is_end, stage) = (point == life.load_end(), life.stage(point));
            if !is_recovery && stage != Stage::Command {
                // A kill differs from a power loss only by what is not synced.
                states.extend((patterns.len() > 1).then_some((STATES_PER_TURN, Pattern::All, Course::Kill)));
                let has_load = is_end || ordinal == 1 && stage != Stage::FirstStart;
                states.extend(has_load.then_some((
                    if is_end { 0 } else { STATES_PER_TURN },
                    Pattern::Nothing,
                    Course::Load,
                )));
            }
            for (rank, pattern, course) in states {
                let id = id(&format!("{name} {pattern:?} {course:?}"));
                if after.is_none() && !self.is_own(id) {
                    continue;
                }
                count += 1;
                let candidate = Candidate { id, after, life: Arc::clone(life), point, pattern, course };
                if after.is_none() {
                    self.own.insert(id, Own { stage: candidate.stage(), place: Some((point, number)) });
                } else if self.kept > MAX_KEPT && ordinal > 1 && !self.urgent.contains(&id) {
                    continue;
                }
                is_kept = true;
                let is_plainest = after.is_none() && is_end && rank == 0 && course == Course::Write;
                let turn = if is_plainest { 0 } else { cost * ordinal * (1 + rank / STATES_PER_TURN) };
                self.push(id, turn, Task::State(candidate));
            }
        }
        self.kept += if is_kept { life.weight() } else { 0 };
        count
    }

    pub fn add_error(&mut self, injection: Injection) {
        let Injection { failure, call } = &injection;
        let (id, turn) = (id(&format!("{failure:?} {} {}", call.file, call.number)), call.number as u64 + 1);
        if self.is_own(id) {
            self.own.insert(id, Own { stage: Stage::Error, place: None });
            self.push(id, turn, Task::Error(id, injection));
        }
    }

    pub fn is_empty(&self) -> bool {
        self.tasks.is_empty() && self.loads.is_empty()
    }

    /// A whole load comes next if the search `has_time` for one, or if nothing else is left.
    pub fn next(&mut self, has_time: bool) -> Option<Task> {
        let is_due = self.tasks.first_key_value().is_none_or(|((turn, _), _)| *turn > 0 && has_time);
        let load = is_due.then(|| self.loads.pop_front()).flatten();
        load.or_else(|| self.tasks.pop_first().map(|(_, task)| task))
    }

    /// Whether these files have yet to be tried with so many writes `acknowledged`. From now on they count as tried.
    pub fn is_new(&mut self, files: u64, acknowledged: usize) -> bool {
        let is_new = self.seen.get(&files).is_none_or(|most| *most < acknowledged);
        if is_new {
            self.seen.insert(files, acknowledged);
        }
        is_new
    }

    pub fn note(&mut self, tried: Tried) {
        if let Some(after) =
            tried.after.filter(|_| tried.stage == Stage::Recovery && !self.tried.contains_key(&tried.id))
        {
            *self.tried_after.entry(after).or_default() += 1;
        }
        self.tried.insert(tried.id, tried);
    }

    pub fn tried(&self) -> impl Iterator<Item = &Tried> {
        self.tried.values()
    }

    /// `run`: the recorded run.
    pub fn coverage(&self, run: &Life) -> Coverage {
        let mut coverage = Coverage::default();
        let (mut points, mut kinds) = (BTreeMap::new(), BTreeMap::new());
        for (id, Own { stage, place }) in &self.own {
            let is_tried = self.tried.contains_key(id);
            coverage.states.entry(*stage).or_default().add(is_tried);
            if let Some((point, kind)) = place {
                *points.entry(*point).or_insert(false) |= is_tried;
                *kinds.entry(*kind).or_insert(false) |= is_tried;
            }
        }
        for (point, is_tried) in points {
            let moment: Moment = run.recording.points[point].moment;
            coverage.points.entry(moment).or_default().add(is_tried);
        }
        kinds.into_values().for_each(|is_tried| coverage.kinds.add(is_tried));
        let count = |stage| self.tried().filter(|tried| tried.stage == stage).count() as u64;
        let (second, written) = (count(Stage::Recovery), count(Stage::NewWrite));
        let all = self.tried().map(|tried| tried.more).sum::<u64>().max(second);
        coverage.states.insert(Stage::Recovery, Share { tried: second, all });
        coverage.states.insert(Stage::NewWrite, Share { tried: written, all: written });
        coverage
    }
}
