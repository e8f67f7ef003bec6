//! The load's operations before and after its schedule. They are sent as its clients send them.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::watch;

use super::clock::LoadClock;
use super::plan::{Plan, Planned};
use super::session::Session;
use super::targets::Targets;
use histories::history::{Outcome, Value};
use loads::{Effect, Invoke};

/// The time between two attempts at an operation.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// How many operations are drawn in search of a change. The mix may have none.
pub(super) const MAX_DRAWS: usize = 1_000;

/// Performs the load's set-up, in order. An operation that fails is tried again at the next node, until `within` is over.
///
/// # Errors
/// An operation did not succeed. One of unknown outcome is not repeated, as it could then take effect twice.
pub async fn set_up(plan: &Arc<Plan>, targets: &Arc<Targets>, within: Duration) -> Result<(), String> {
    let until = Instant::now() + within;
    let mut session = session(plan, targets, 0);
    for invoke in plan.setup() {
        for node in (0..targets.list.len()).cycle() {
            let planned = plan.unscheduled(invoke.clone(), node);
            let answer = session.perform(&planned, true).await;
            let (outcome, error, output) = answer.map_or((Outcome::Fail, None, Value::Nil), |answer| {
                (answer.outcome, answer.error, answer.value)
            });
            match outcome {
                Outcome::Ok => {
                    session.stream.completed(planned, outcome, &output);
                    break;
                }
                Outcome::Fail if Instant::now() < until => tokio::time::sleep(RETRY_INTERVAL).await,
                Outcome::Fail | Outcome::Info => {
                    let (f, error) = (invoke.op.name, error.as_deref().unwrap_or("no answer"));
                    return Err(format!("the load could not be set up: `{f}` did not succeed ({error})"));
                }
            }
        }
    }
    Ok(())
}

/// Performs the first writes of `plan` at the first node, until one succeeds, and returns whether one did. A few attempts are spread
/// over `within`, unless it `is_over`.
pub async fn write_one(
    plan: &Arc<Plan>,
    targets: &Arc<Targets>,
    within: Duration,
    is_over: impl Fn() -> bool,
) -> bool {
    const ATTEMPTS: usize = 4;
    let mut session = session(plan, targets, 0);
    let adds =
        |it: &Planned| it.op.changes(&it.value) && !matches!(it.op.effect, Effect::Takes | Effect::Removes);
    let (mut writes, mut may_fail) = (Vec::new(), Vec::new());
    for write in std::iter::repeat_with(|| session.stream.next_planned()).take(MAX_DRAWS).filter(adds) {
        if write.op.may_fail {
            may_fail.push(write)
        } else {
            writes.push(write)
        }
        if writes.len() == ATTEMPTS {
            break;
        }
    }
    for (tried, write) in
        if writes.is_empty() { may_fail } else { writes }.into_iter().take(ATTEMPTS).enumerate()
    {
        // The first may fail only because a driver has to connect again.
        if tried > 1 && !write.op.may_fail && !is_over() {
            tokio::time::sleep(within / ATTEMPTS as u32).await;
        }
        if session.perform(&write, true).await.is_some_and(|answer| answer.outcome == Outcome::Ok) {
            return true;
        }
    }
    false
}

/// A client that takes away all that its node still holds.
pub struct Drainer {
    plan: Arc<Plan>,
    targets: Arc<Targets>,
    place: usize,
    session: Session,
}

impl Drainer {
    /// For the node with index `place`.
    pub fn new(plan: &Arc<Plan>, targets: &Arc<Targets>, place: usize) -> Self {
        Self {
            plan: Arc::clone(plan),
            targets: Arc::clone(targets),
            place,
            session: session(plan, targets, place),
        }
    }

    /// Repeats `take` until it returns null, and tells whether it did. `None`: it did not succeed, or `is_over`.
    pub async fn drain(&mut self, take: &Invoke, is_over: &impl Fn() -> bool) -> Option<bool> {
        let planned = self.plan.unscheduled(take.clone(), self.place);
        // A broken node may never run out of values.
        for _ in 0..=self.targets.messages.count_added(&take.key) {
            let answer = self.session.perform(&planned, true).await;
            if answer.filter(|answer| answer.outcome == Outcome::Ok && !is_over())?.value.is_nil() {
                return Some(true);
            }
        }
        Some(false)
    }
}

/// A session that is never stopped. It has the process number of the prober of the node with index `place`, which is idle.
pub(super) fn session(plan: &Arc<Plan>, targets: &Arc<Targets>, place: usize) -> Session {
    let clock = LoadClock::from(Instant::now());
    let mut session = Session::new(place as u32, plan, targets, clock, watch::channel(false).1);
    session.process = u64::from(plan.clients()) + place as u64;
    session
}
