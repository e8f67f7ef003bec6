//! The final operations of a load, which a client of each node performs in rounds until they have succeeded.

use std::cell::Cell;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::join_all;

use super::plan::{Plan, Planned};
use super::session::Session;
use super::spec::Route;
use super::targets::Targets;
use super::unscheduled::session;
use histories::history::Outcome;
use histories::history::model::Held;
use histories::history::promises::Servers;
use loads::Invoke;

/// After so many refusals in a row, a node is left alone until the next round.
const REFUSALS_PER_ROUND: usize = 8;
/// With [`Extent::Thorough`], each node goes on for so long with what others have read already.
const SPARE_TIME: Duration = Duration::from_secs(5);
/// And for so long with what it has read itself.
const REPEAT_TIME: Duration = Duration::from_secs(1);
/// It reads each key twice, and at least so often in all, to catch a node that serves an old copy by turns.
const LEAST_READS: usize = 12;

/// What a node has shown as its state.
pub type Shown = Option<Arc<BTreeMap<Arc<str>, Held>>>;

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
    servers: Servers,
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
    /// A read that lacks something of this has not been served yet.
    shown: Shown,
    /// Whether its node has failed an operation, other than by a refusal, after it had served one of that kind.
    has_relapsed: bool,
}

pub struct FinalOperations {
    task: Task,
    finishers: Vec<Finisher>,
}

impl FinalOperations {
    /// `shown`: by member; empty if reads need not agree with that.
    pub fn new(plan: &Arc<Plan>, targets: &Arc<Targets>, extent: Extent, shown: &[Shown]) -> Self {
        let finisher = |(number, place)| Finisher {
            place,
            session: session(plan, targets, place),
            queue: VecDeque::new(),
            attempts: 0,
            served: 0,
            spent: Duration::ZERO,
            shown: shown.get::<usize>(number).cloned().flatten(),
            has_relapsed: false,
        };
        let finishers =
            targets.members().into_iter().take(targets.separate_nodes()).enumerate().map(finisher).collect();
        let (plan, targets) = (Arc::clone(plan), Arc::clone(targets));
        Self { finishers, task: Task { plan, targets, extent, servers: Servers::Each, invokes: Vec::new() } }
    }

    /// Makes its operations no part of the sessions of other final operations, which have other connections.
    pub fn begin_new_sessions(&mut self) {
        self.finishers.iter_mut().for_each(|finisher| finisher.session.begin_anew());
    }

    pub fn has_relapsed(&self) -> bool {
        self.finishers.iter().any(|finisher| finisher.has_relapsed)
    }

    /// Gives up what is left, and begins with `invokes`, which `servers` have to serve.
    pub fn begin(&mut self, invokes: &[Invoke], servers: Servers) {
        self.task.servers = servers;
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
                _ if task.servers != Servers::Each && !is_needed => {}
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
                Extent::Thorough => {
                    let is_first = self.served < task.invokes.len() as u64 && task.servers == Servers::Each;
                    !is_served.get() || self.spent < if is_first { SPARE_TIME } else { REPEAT_TIME }
                }
                Extent::InOrder => true,
            };
            if !(is_wanted || has_failed || self.served == 0) {
                continue;
            }
            let (planned, began) = (self.planned(task, invoke), Instant::now());
            let Some(answer) = self.session.perform(&planned, true).await else { return };
            let held = self.shown.as_ref().and_then(|shown| shown.get(&invoke.key)).map(|held| &held.value);
            let is_written = |value| task.targets.written.has(&invoke.key, value);
            let is_stale = held.is_some_and(|held| {
                *held != answer.value
                    && is_written(held)
                    && (answer.value.is_nil() || is_written(&answer.value))
            });
            self.has_relapsed |= self.served > 0 && answer.outcome != Outcome::Ok && !answer.is_refusal();
            match answer.outcome {
                Outcome::Ok if is_stale => self.queue.push_back((at, true)),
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
        stays(task.plan.unscheduled(invoke, self.place))
    }
}

/// No other node may answer in the place of the planned one, unless all clients go to the leader.
pub(super) fn stays(planned: Planned) -> Planned {
    Planned { route: if planned.route == Route::Leader { Route::Leader } else { Route::Sticky }, ..planned }
}
