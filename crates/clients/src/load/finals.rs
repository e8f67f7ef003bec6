//! The final operations of a load, which a client of each node performs in rounds until they have succeeded.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::join_all;

use super::plan::{Plan, Planned};
use super::session::Session;
use super::spec::Route;
use super::targets::Targets;
use super::unscheduled::session;
use crate::client::Answer;
use histories::history::Held;
use histories::history::Outcome;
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
/// A node gets up to one client for every so many operations, and no more than the load had there.
const OPERATIONS_PER_CLIENT: usize = 1_000;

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

/// The final operations at one node.
struct Finisher {
    place: usize,
    /// Pending operations: the index in [`Task::invokes`], and whether it has already failed at this node.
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
    /// The clients of each finisher.
    sessions: Vec<Vec<Session>>,
}

impl FinalOperations {
    /// `shown`: by member; empty if reads need not agree with that.
    pub fn new(plan: &Arc<Plan>, targets: &Arc<Targets>, extent: Extent, shown: &[Shown]) -> Self {
        let finisher = |(number, place)| Finisher {
            place,
            queue: VecDeque::new(),
            attempts: 0,
            served: 0,
            spent: Duration::ZERO,
            shown: shown.get::<usize>(number).cloned().flatten(),
            has_relapsed: false,
        };
        let finishers: Vec<Finisher> =
            targets.members().into_iter().take(targets.separate_nodes()).enumerate().map(finisher).collect();
        let sessions = finishers.iter().map(|it| vec![session(plan, targets, it.place)]).collect();
        let (plan, targets) = (Arc::clone(plan), Arc::clone(targets));
        Self {
            finishers,
            sessions,
            task: Task { plan, targets, extent, servers: Servers::Each, invokes: Vec::new() },
        }
    }

    /// Makes its operations no part of the sessions of other final operations, which have other connections.
    pub fn begin_new_sessions(&mut self) {
        self.sessions.iter_mut().flatten().for_each(Session::begin_anew);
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
            let clients = (count / OPERATIONS_PER_CLIENT).min(self.task.plan.clients() as usize / nodes);
            let sessions = &mut self.sessions[number];
            while extent != Extent::InOrder && 2 * sessions.len() <= clients {
                let more = Vec::from_iter(sessions.iter_mut().map(Session::split));
                sessions.extend(more);
            }
        }
    }

    /// Tries once what is left, until it `is_over`.
    pub async fn round(&mut self, is_over: &impl Fn() -> bool) -> Progress {
        let task = &self.task;
        let nodes = self.finishers.iter_mut().zip(&mut self.sessions).map(async |(finisher, sessions)| {
            let round =
                Round { left: finisher.queue.len().into(), refusals: 0.into(), finisher: finisher.into() };
            join_all(sessions.iter_mut().map(|session| round.perform(session, task, is_over))).await;
        });
        join_all(nodes).await;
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

    /// Whether this node still has to perform the operation with this index.
    fn wants(&self, task: &Task, at: usize) -> bool {
        let is_served = task.invokes[at].1.get();
        match task.extent {
            _ if self.served == 0 => true,
            Extent::Sample => false,
            Extent::Shared => !is_served,
            Extent::Thorough => {
                let is_first = self.served < task.invokes.len() as u64 && task.servers == Servers::Each;
                !is_served || self.spent < if is_first { SPARE_TIME } else { REPEAT_TIME }
            }
            Extent::InOrder => true,
        }
    }

    /// Notes the answer to the operation with index `at`, and queues that again if it is still owed. Returns whether it was served.
    fn note(&mut self, task: &Task, at: usize, answer: &Answer, took: Duration) -> bool {
        let (invoke, is_served) = &task.invokes[at];
        let held = self.shown.as_ref().and_then(|shown| shown.get(&invoke.key)).map(|held| &held.value);
        let is_written = |value| task.targets.written.has(&invoke.key, value);
        let is_stale = held.is_some_and(|held| {
            *held != answer.value && is_written(held) && (answer.value.is_nil() || is_written(&answer.value))
        });
        self.has_relapsed |= self.served > 0 && answer.outcome != Outcome::Ok && !answer.is_refusal();
        match answer.outcome {
            Outcome::Ok if !is_stale => {
                is_served.set(true);
                (self.served, self.spent) = (self.served + 1, self.spent + took);
                return true;
            }
            // It could take effect twice.
            Outcome::Info if task.extent == Extent::InOrder && invoke.op.mutates() => {}
            _ => self.queue.push_back((at, true)),
        }
        false
    }

    fn planned(&mut self, task: &Task, invoke: &Invoke) -> Planned {
        let number = self.attempts * task.targets.list.len() as u64 + self.place as u64;
        self.attempts += 1;
        let invoke =
            task.plan.kind().last_call.map_or_else(|| invoke.clone(), |call| call(&invoke.key, number));
        stays(task.plan.unscheduled(invoke, self.place))
    }
}

/// One pass over the queue of a node, which its clients share.
struct Round<'f> {
    finisher: RefCell<&'f mut Finisher>,
    /// How many operations of the queue have not had their turn.
    left: Cell<usize>,
    refusals: Cell<usize>,
}

impl Round<'_> {
    async fn perform(&self, session: &mut Session, task: &Task, is_over: &impl Fn() -> bool) {
        while let Some(left) = self.left.get().checked_sub(1) {
            self.left.set(left);
            if is_over() || task.targets.recorder.is_full() || self.refusals.get() >= REFUSALS_PER_ROUND {
                return;
            }
            let Some((at, has_failed)) = self.finisher.borrow_mut().queue.pop_front() else { return };
            if !(has_failed || self.finisher.borrow().wants(task, at)) {
                continue;
            }
            let (planned, began) =
                (self.finisher.borrow_mut().planned(task, &task.invokes[at].0), Instant::now());
            let Some(answer) = session.perform(&planned, true).await else { return };
            if self.finisher.borrow_mut().note(task, at, &answer, began.elapsed()) {
                self.refusals.set(0);
            } else if answer.refused || began.elapsed() > task.targets.timeout / 4 {
                // A node that does not answer would cost a timeout for each key.
                self.left.set(0);
            } else {
                // Some of the user's own operations may fail for good, and must not hold up the others.
                self.refusals.update(|refusals| refusals + usize::from(task.extent != Extent::InOrder));
            }
        }
    }
}

/// No other node may answer in the place of the planned one, unless all clients go to the leader.
pub(super) fn stays(planned: Planned) -> Planned {
    Planned { route: if planned.route == Route::Leader { Route::Leader } else { Route::Sticky }, ..planned }
}
