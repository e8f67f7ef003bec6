//! The final operations of a load, which a client of each node performs in rounds until they have succeeded.

use std::cell::Cell;
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::join_all;

use super::plan::{Plan, Planned};
use super::session::Session;
use super::spec::Route;
use super::targets::Targets;
use super::unscheduled::session;
use histories::history::Outcome;
use loads::Invoke;

/// After so many refusals in a row, a node is left alone until the next round.
const REFUSALS_PER_ROUND: usize = 8;
/// With [`Extent::Thorough`], each node goes on for so long with what others have read already.
const SPARE_TIME: Duration = Duration::from_secs(1);
/// It then reads each key twice, and at least so often in all, to catch a node that serves an old copy by turns.
const LEAST_READS: usize = 12;

/// How much is asked of the nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extent {
    /// Each node serves one operation of each kind.
    Sample,
    /// Also, each operation succeeds at some node.
    Shared,
    /// Also at every other node, as far as that takes little time.
    Thorough,
    /// Each operation succeeds at each node, one kind after the other.
    InOrder,
}

/// How far the final operations have come.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// The nodes that have served none.
    pub silent: u64,
    /// The other nodes that have some left.
    pub left: u64,
    pub served: u64,
}

/// The final operations of one kind.
struct Task {
    plan: Arc<Plan>,
    targets: Arc<Targets>,
    extent: Extent,
    /// Each, and whether some node has served it.
    invokes: Vec<(Invoke, Cell<bool>)>,
}

/// The client of one node.
struct Finisher {
    place: usize,
    session: Session,
    /// What is left for it, by the place in [`Task::invokes`], and whether that has failed here.
    queue: VecDeque<(usize, bool)>,
    attempts: u64,
    served: u64,
    /// The time of its successful operations.
    spent: Duration,
    /// Whether its node has just named another one.
    is_referred: bool,
}

pub struct FinalOperations {
    task: Task,
    finishers: Vec<Finisher>,
}

impl FinalOperations {
    pub fn new(plan: &Arc<Plan>, targets: &Arc<Targets>, extent: Extent) -> Self {
        Self::at(targets.members().into_iter().take(targets.separate_nodes()), plan, targets, extent)
    }

    /// With clients only for the nodes with the indices `places`.
    pub(super) fn at(
        places: impl IntoIterator<Item = usize>,
        plan: &Arc<Plan>,
        targets: &Arc<Targets>,
        extent: Extent,
    ) -> Self {
        let finisher = |place| Finisher {
            place,
            session: session(plan, targets, place),
            queue: VecDeque::new(),
            attempts: 0,
            served: 0,
            spent: Duration::ZERO,
            is_referred: false,
        };
        Self {
            finishers: places.into_iter().map(finisher).collect(),
            task: Task { plan: Arc::clone(plan), targets: Arc::clone(targets), extent, invokes: Vec::new() },
        }
    }

    pub(super) fn begin_new_sessions(&mut self) {
        self.finishers.iter_mut().for_each(|finisher| finisher.session.begin_anew());
    }

    /// Whether a client has an operation left that no node has served.
    pub(super) fn has_unserved(&self) -> bool {
        self.finishers.iter().any(|finisher| finisher.has_unserved(&self.task))
    }

    /// Whether a client has an operation left that it has tried in vain.
    pub(super) fn has_failed(&self) -> bool {
        self.finishers.iter().flat_map(|finisher| &finisher.queue).any(|(_, has_failed)| *has_failed)
    }

    /// Gives up those that go to the leader.
    pub(super) fn give_up_routed(&mut self) {
        let Task { plan, invokes, .. } = &self.task;
        for finisher in &mut self.finishers {
            finisher.queue.retain(|(at, _)| plan.route(invokes[*at].0.op) != Route::Leader);
        }
    }

    /// Gives up what is left, and begins with `invokes`.
    pub fn begin(&mut self, invokes: &[Invoke]) {
        self.task.invokes = invokes.iter().map(|invoke| (invoke.clone(), Cell::new(false))).collect();
        let (count, nodes, extent) = (invokes.len(), self.finishers.len(), self.task.extent);
        let length = if extent == Extent::Thorough { (2 * count).max(LEAST_READS) } else { count };
        for (number, finisher) in self.finishers.iter_mut().enumerate() {
            // Nodes begin at different keys, and so share the work.
            let first = if extent == Extent::InOrder { 0 } else { number * count / nodes };
            finisher.queue = (0..count).cycle().skip(first).take(length).map(|at| (at, false)).collect();
            (finisher.served, finisher.spent) = (0, Duration::ZERO);
        }
    }

    /// Tries once what is left, until it `is_over`.
    pub async fn round(&mut self, is_over: &impl Fn() -> bool) -> Progress {
        let task = &self.task;
        join_all(self.finishers.iter_mut().map(|finisher| finisher.round(task, is_over))).await;
        let served: u64 = self.finishers.iter().map(|finisher| finisher.served).sum();
        let mut progress = Progress { served, ..Progress::default() };
        for finisher in self.finishers.iter().filter(|finisher| !finisher.queue.is_empty()) {
            let is_needed = served == 0 || task.extent != Extent::Sample && finisher.has_unserved(task);
            match finisher.served {
                _ if finisher.is_referred && !is_needed => {}
                0 => progress.silent += 1,
                _ => progress.left += 1,
            }
        }
        progress
    }
}

impl Finisher {
    fn has_unserved(&self, task: &Task) -> bool {
        self.queue.iter().any(|(at, _)| !task.invokes[*at].1.get())
    }

    async fn round(&mut self, task: &Task, is_over: &impl Fn() -> bool) {
        let mut refusals = 0;
        for _ in 0..self.queue.len() {
            if is_over() || task.targets.recorder.is_full() || refusals >= REFUSALS_PER_ROUND {
                return;
            }
            let Some((at, has_failed)) = self.queue.pop_front() else { return };
            let (invoke, is_served) = &task.invokes[at];
            let is_wanted = match task.extent {
                Extent::Sample => false,
                Extent::Shared => !is_served.get(),
                Extent::Thorough => !is_served.get() || self.spent < SPARE_TIME,
                Extent::InOrder => true,
            };
            if !(is_wanted || has_failed || self.served == 0) {
                continue;
            }
            let (planned, began) = (self.planned(task, invoke), Instant::now());
            let Some(answer) = self.session.perform(&planned, true).await else { return };
            self.is_referred = task.targets.note_referral(self.place, &answer);
            match answer.outcome {
                Outcome::Ok => {
                    is_served.set(true);
                    (self.served, self.spent, refusals) = (self.served + 1, self.spent + began.elapsed(), 0);
                    continue;
                }
                // It could take effect twice.
                Outcome::Info if task.extent == Extent::InOrder && invoke.op.mutates() => {}
                Outcome::Info | Outcome::Fail => self.queue.push_back((at, true)),
            }
            // A node that does not answer would cost a timeout for each key.
            if answer.refused || began.elapsed() > task.targets.timeout / 4 {
                return;
            }
            // Some of the user's own operations may fail for good, and must not hold up the others.
            refusals += usize::from(task.extent != Extent::InOrder);
        }
    }

    fn planned(&mut self, task: &Task, invoke: &Invoke) -> Planned {
        let number = self.attempts * task.targets.list.len() as u64 + self.place as u64;
        self.attempts += 1;
        let invoke =
            task.plan.kind().last_call.map_or_else(|| invoke.clone(), |call| call(&invoke.key, number));
        let planned = task.plan.unscheduled(invoke, self.place);
        // No other node may answer in its place, unless all clients go to the leader.
        Planned {
            route: if planned.route == Route::Leader { Route::Leader } else { Route::Sticky },
            ..planned
        }
    }
}
