//! The clients of the load: each performs the operations of its schedule, one at a time, and records them.

use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use tokio::sync::mpsc::UnboundedReceiver;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::clock::LoadClock;
use super::directed::{Completed, Order};
use super::live::{LoadStats, SessionState};
use super::plan::{Plan, Planned, Stream};
use super::single::SingleRequest;
use super::spec::Route;
use super::targets::Targets;
use crate::client::{Answer, Client, Request};
use histories::history::Outcome;
use histories::history::ending::PROBE;
use histories::history::recorder::RecordedRequest;

/// How often an operation is redirected at most: to the leader that a node names, and to its successor.
const MAX_HOPS: usize = 2;
/// Without a limit of the rate, a client pauses for this long after a refused connection, which takes only microseconds.
const FIRST_BACK_OFF: Duration = Duration::from_millis(1);
/// The pause doubles with each further refusal, up to this. The end of an outage is seen at most this much later.
const LONGEST_BACK_OFF: Duration = Duration::from_millis(10);

/// Performs `plan` until its duration has passed on `clock`, `stop` is true, or the history cannot be written; then
/// waits for outstanding answers, at most the timeout of an operation. Dropping the future abandons them.
///
/// Runs on the caller's tokio runtime, with time and I/O enabled. Other tasks on it would distort the latencies.
pub async fn run(
    plan: Arc<Plan>,
    targets: Arc<Targets>,
    clock: impl Into<LoadClock>,
    stop: watch::Receiver<bool>,
) -> LoadStats {
    let end = plan.duration();
    run_directed(plan, targets, (clock.into(), end), stop, Vec::new()).await
}

/// Like [`run`], until `end`. A client that has `orders` performs only these. Clients go on where an earlier load has ended.
pub async fn run_directed(
    plan: Arc<Plan>,
    targets: Arc<Targets>,
    (clock, end): (LoadClock, Duration),
    stop: watch::Receiver<bool>,
    orders: Vec<UnboundedReceiver<Order>>,
) -> LoadStats {
    let (begun, is_directed, mut orders) = (Instant::now(), !orders.is_empty(), orders.into_iter());
    targets.live.begin_sessions(plan.clients());
    let mut clients = JoinSet::new();
    for client in 0..plan.clients() {
        let mut session =
            Session { end, ..Session::new(client, &plan, &targets, clock.clone(), stop.clone()) };
        if let Some(earlier) = targets.ended_clients.lock().remove(&client).filter(|_| is_directed) {
            (session.stream, session.process) = earlier;
            session.begin_anew();
        }
        clients.spawn(session.run(orders.next()));
    }
    let mut last_issue = begun;
    while let Some(ended) = clients.join_next().await {
        match ended {
            Ok(issued) => last_issue = last_issue.max(issued),
            Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            Err(_) => {}
        }
    }
    // Waiting for the last answers does not lower the rate.
    targets.live.stats(if is_directed { 0.0 } else { plan.rate() }, last_issue - begun)
}

/// One client, with all its successive processes.
pub(super) struct Session {
    client: u32,
    plan: Arc<Plan>,
    targets: Arc<Targets>,
    pub stream: Stream,
    clock: LoadClock,
    /// When it sends no more, by that clock.
    end: Duration,
    stop: watch::Receiver<bool>,
    pub process: u64,
    /// The difference to the number of its next process.
    process_step: u64,
    /// Connections by node, opened when needed.
    clients: Vec<Option<Box<dyn Client>>>,
    /// The session's token, as returned by nodes.
    token: Option<Arc<str>>,
    /// The pause before the next operation, if the connection of the last one was refused.
    back_off: Option<Duration>,
    /// The node for which its last sticky operation was planned, and the member that got it.
    home: Option<(usize, usize)>,
}

impl Session {
    pub fn new(
        client: u32,
        plan: &Arc<Plan>,
        targets: &Arc<Targets>,
        clock: LoadClock,
        stop: watch::Receiver<bool>,
    ) -> Self {
        Self {
            client,
            stream: plan.stream(client),
            plan: Arc::clone(plan),
            targets: Arc::clone(targets),
            clock,
            end: plan.duration(),
            stop,
            process: u64::from(client),
            process_step: plan.concurrency(),
            clients: targets.list.iter().map(|_| None).collect(),
            token: None,
            back_off: None,
            home: None,
        }
    }

    /// Performs operations until the end; returns when the last one could have been invoked.
    async fn run(mut self, mut orders: Option<UnboundedReceiver<Order>>) -> Instant {
        let paced = self.plan.rate() > 0.0;
        let period = self.plan.period();
        let (end, mut last_node) = (self.end, None);
        while !self.is_over() {
            let mut order = None;
            if let Some(orders) = &mut orders {
                if orders.is_empty() {
                    self.targets.recorder.flush();
                }
                order = tokio::select! {
                    biased;
                    () = over(&mut self.stop, &mut self.clock, end) => break,
                    Some(order) = orders.recv() => Some(order),
                };
            }
            if paced {
                let missed = self.skip_missed(period);
                self.targets.live.skipped(if order.is_some() { 0 } else { missed });
                let slot = self.stream.next_at();
                if !self.sleep_until(slot.min(end)).await || slot >= end {
                    break;
                }
            } else if let Some(pause) = self.back_off {
                self.targets.recorder.flush();
                let resumes = self.clock.elapsed() + pause;
                if !self.sleep_until(resumes.min(end)).await || resumes >= end {
                    break;
                }
            } else {
                // Lets other clients record their answers before the next invocation; otherwise sequential operations
                // would look concurrent.
                tokio::task::yield_now().await;
            }
            if let Some(order) = order {
                if let Err(why) = self.obey(order, &mut last_node, paced).await {
                    self.targets
                        .listener
                        .get()
                        .into_iter()
                        .for_each(|listener| listener.0(self.client, Err(why.clone())));
                }
                continue;
            }
            let mut next = Some(self.stream.next_planned());
            while let Some(planned) = next {
                let Some(answer) = self.perform(&planned, paced).await else { break };
                self.stream.completed(planned, answer.outcome, &answer.value);
                next = self.stream.follow_up();
            }
        }
        self.targets.recorder.flush();
        if paced && orders.is_none() && self.clock.elapsed() >= end {
            let last = end.saturating_sub(Duration::from_nanos(1));
            let missed = slots_passed(self.stream.next_at(), last, period);
            self.targets.live.skipped(missed.map_or(0, |passed| passed + 1));
        }
        self.targets.ended_clients.lock().insert(self.client, (self.stream, self.process));
        let now = Instant::now();
        self.clock.instant(end).map_or(now, |end| end.min(now))
    }

    /// Performs one order of a director; the error says why it must not be.
    async fn obey(&mut self, order: Order, last_node: &mut Option<usize>, paced: bool) -> Result<(), String> {
        let (key, has_value, node) = (order.key.clone(), order.value.is_some(), order.node);
        let mut planned =
            if order.op.is_some() { self.stream.next_ordered(order) } else { self.stream.next_own(order) };
        if key.as_ref().is_some_and(|key| *key != planned.key) {
            return Err(format!(
                "the load `{}` has chosen the key {} by itself: expected no `key`",
                self.plan.kind(),
                planned.key
            ));
        }
        let request =
            SingleRequest { op: planned.op, key: Arc::clone(&planned.key), value: planned.value.clone() };
        self.targets.unique.claim(&request, self.plan.kind(), self.plan.values())?;
        key.iter().for_each(|key| self.targets.note_manual_key(key));
        if has_value {
            planned.op.steps(&planned.value).iter().for_each(|step| self.targets.note_manual_key(&step.key));
        }
        // What a session is promised by its node, no other node has promised it.
        if planned.route == Route::Sticky
            && last_node.replace(planned.node).is_some_and(|last| last != planned.node)
        {
            self.begin_anew();
        }
        // It is not sent on to another node.
        if node.is_some() && planned.route != Route::Sticky {
            planned.route = Route::Roaming;
        }
        if let Some(answer) = self.perform(&planned, paced).await {
            self.stream.completed(planned, answer.outcome, &answer.value);
        }
        Ok(())
    }

    /// Skips all past slots except the latest; returns how many.
    fn skip_missed(&mut self, period: Duration) -> u64 {
        let missed = slots_passed(self.stream.next_at(), self.clock.elapsed(), period).unwrap_or_default();
        for _ in 0..missed {
            self.stream.skip();
        }
        missed
    }

    /// Performs and records an operation. `None`: the load ended before it could be sent.
    pub async fn perform(&mut self, planned: &Planned, paced: bool) -> Option<Answer> {
        let targets = Arc::clone(&self.targets);
        let Planned { op, key, value, .. } = planned;
        let (home, first) = (targets.member_for(planned.node), self.first_node(planned));
        // What a session is promised by its node, no other node has promised it.
        let was_moved = |(asked, got): (usize, usize)| asked == planned.node && got != home;
        if planned.route == Route::Sticky
            && self.plan.has_sessions()
            && self.home.replace((planned.node, home)).is_some_and(was_moved)
        {
            self.begin_anew();
        }
        let target = targets.list.get(first)?;
        let permit = tokio::select! {
            biased;
            permit = target.permit_or(|| targets.recorder.flush()) => permit,
            () = over(&mut self.stop, &mut self.clock, self.end) => return None,
        };
        let named = op.has_key.then_some(&**key);
        let asked = RecordedRequest {
            process: self.process,
            f: op.name,
            key: named,
            value,
            node: targets.recorded_node(first),
        };
        targets.begin(op, first, key, asked, planned.at);
        let index =
            if paced { targets.recorder.invoke(asked) } else { targets.recorder.invoke_deferred(asked) };
        if !paced {
            let_ready_tasks_run().await;
            targets.recorder.flush_through(index);
        }
        let state = SessionState { process: self.process, node: first, outcome: None };
        targets.live.session(self.client, state);
        let began = Instant::now();
        let answer = self.ask(first, &asked, targets.timeout).await?;
        drop(permit);
        let (place, mut answer) = self
            .redirect(planned, (first, answer), &asked, began, |from, to| {
                targets.live.moved(from, to, op.mutates())
            })
            .await;
        targets.name_leader(place, &mut answer);
        let asked = RecordedRequest { node: targets.recorded_node(place), ..asked };
        if paced {
            targets.recorder.complete(asked, answer.completion());
        } else {
            // The next invocation or the end follows immediately and flushes it.
            targets.recorder.complete_deferred(asked, answer.completion());
        }
        targets.end(op, place, key, value, &answer, began.elapsed());
        answer.failed_output.iter().for_each(|output| _ = targets.recorder.failed_output(index, output));
        if let Some(listener) = targets.listener.get() {
            let request = SingleRequest { op, key: Arc::clone(key), value: value.clone() };
            let Answer { outcome, ref error, .. } = answer;
            let completed = Completed {
                process: self.process,
                node: place,
                request,
                outcome,
                output: answer.output(),
                error: error.clone(),
            };
            listener.0(self.client, Ok(completed));
        }
        let longer = self.back_off.map_or(FIRST_BACK_OFF, |pause| LONGEST_BACK_OFF.min(2 * pause));
        self.back_off = answer.refused.then_some(longer);
        let outcome = Some(answer.outcome);
        targets.live.session(self.client, SessionState { node: place, outcome, ..state });
        if op.mutates() && answer.outcome == Outcome::Info || answer.is_session_lost {
            // The operation may still be in progress, or what the client held is gone, so it continues as another process.
            self.begin_anew();
        }
        Some(answer)
    }

    /// Performs and records a [probe](PROBE), whose answer `judge` may change. It is counted nowhere.
    pub async fn probe(&mut self, planned: &Planned, judge: impl FnOnce(Answer) -> Answer) -> Option<Answer> {
        let (targets, Planned { op, key, value, .. }) = (Arc::clone(&self.targets), planned);
        let (first, f) = (self.first_node(planned), format!("{PROBE}{}", op.name));
        let key = op.has_key.then_some(&**key);
        let asked = RecordedRequest {
            process: self.process,
            f: op.name,
            key,
            value,
            node: targets.recorded_node(first),
        };
        targets.recorder.invoke(RecordedRequest { f: &f, ..asked });
        let began = Instant::now();
        let answer = self.ask(first, &asked, targets.timeout).await?;
        let (place, mut answer) = self.redirect(planned, (first, answer), &asked, began, |_, _| {}).await;
        targets.name_leader(place, &mut answer);
        // Only a client that follows the redirect could tell whether it is served.
        if answer.status.is_some_and(|it| it / 100 == 3)
            && answer.hints.iter().all(|it| targets.place_of(it).is_none())
        {
            answer.raw = Some(answer.hints.concat());
        }
        let answer = judge(answer);
        targets.recorder.complete(
            RecordedRequest { f: &f, node: targets.recorded_node(place), ..asked },
            answer.completion(),
        );
        if answer.outcome == Outcome::Info || answer.is_session_lost {
            self.begin_anew();
        }
        Some(answer)
    }

    fn first_node(&self, planned: &Planned) -> usize {
        let leader = (planned.route == Route::Leader).then(|| self.targets.leaders.believed()).flatten();
        leader
            .filter(|place| self.targets.is_member(*place))
            .unwrap_or_else(|| self.targets.member_for(planned.node))
    }

    /// Another client, which takes every other one of the process numbers that this one would have had.
    pub fn split(&mut self) -> Self {
        let process = self.process + self.process_step;
        self.process_step *= 2;
        let new = Self::new(self.client, &self.plan, &self.targets, self.clock.clone(), self.stop.clone());
        Self { process, process_step: self.process_step, ..new }
    }

    /// Continues as another process, with new connections.
    pub fn begin_anew(&mut self) {
        self.process += self.process_step;
        self.clients.iter_mut().for_each(|client| *client = None);
        self.token = None;
    }

    /// Redirects an operation that the node at `place` refused, until it is performed, its timeout has expired, or
    /// there is no other node to try. Returns the last node and its answer.
    async fn redirect(
        &mut self,
        planned: &Planned,
        (mut place, mut answer): (usize, Answer),
        asked: &RecordedRequest<'_>,
        began: Instant,
        moved: impl Fn(usize, usize),
    ) -> (usize, Answer) {
        let targets = Arc::clone(&self.targets);
        let mut hops = 0;
        while let Some(next) = self.next_node(planned, place, hops, &answer) {
            let deadline = began + targets.timeout;
            let Ok(permit) = tokio::time::timeout_at(deadline.into(), targets.list[next].permit()).await
            else {
                break;
            };
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                break;
            }
            moved(place, next);
            (place, hops) = (next, hops + 1);
            let Some(came) = self.ask(place, asked, left).await else { break };
            answer = came;
            drop(permit);
        }
        (place, answer)
    }

    /// Sends an operation to the node at `place`; `None`: there is none.
    async fn ask(&mut self, place: usize, asked: &RecordedRequest<'_>, timeout: Duration) -> Option<Answer> {
        let slot = self.clients.get_mut(place)?;
        if slot.is_none() {
            *slot = self.targets.client(place);
        }
        let token = self.token.as_deref().unwrap_or_default();
        let key = asked.key.unwrap_or_default();
        let request = Request { f: asked.f, key, value: asked.value, token, process: Some(asked.process) };
        let mut answer = slot.as_mut()?.invoke(&request, timeout, None).await;
        if answer.token.is_some() {
            self.token = answer.token.take();
        }
        Some(answer)
    }

    /// The node to redirect an operation to. `None` if there is none, or if the operation may have been performed.
    fn next_node(&self, planned: &Planned, place: usize, hops: usize, answer: &Answer) -> Option<usize> {
        if answer.outcome != Outcome::Fail {
            return None;
        }
        let (leaders, home) = (&self.targets.leaders, self.targets.member_for(planned.node));
        match planned.route {
            Route::Leader => {
                let named = answer.hints.iter().find_map(|hint| self.targets.place_of(hint));
                if answer.refused {
                    leaders.gone(place);
                }
                // If nodes do not report their roles, the leader is found by trying one after the other.
                let unknowable = leaders.are_unknowable();
                let next = match (unknowable, answer.refused) {
                    (true, _) => named.unwrap_or_else(|| self.targets.member_after(place)),
                    // A leader fixed by the workload has no failover, and its replicas may lag.
                    (false, true) if leaders.leader() == Some(place) => return None,
                    (false, true) => home,
                    (false, false) => named?,
                };
                if next == place || !self.targets.is_member(next) {
                    return None;
                }
                if !answer.refused || unknowable {
                    leaders.hinted(next);
                }
                (hops < MAX_HOPS).then_some(next)
            }
            Route::Any if answer.refused => Some(self.targets.member_after(place))
                .filter(|next| *next != home && hops < self.clients.len()),
            Route::Any | Route::Sticky | Route::Roaming => None,
        }
    }

    fn is_over(&self) -> bool {
        let stopped = *self.stop.borrow() || self.targets.recorder.is_full();
        stopped || self.clock.elapsed() >= self.end
    }

    /// Sleeps; returns false if the run was stopped in the meantime.
    async fn sleep_until(&mut self, moment: Duration) -> bool {
        tokio::select! {
            biased;
            () = stopped(&mut self.stop) => false,
            () = self.clock.sleep_until(moment) => true,
        }
    }
}

/// How many whole periods have passed from the slot at `next_at` to `moment`; `None` if the slot is later.
fn slots_passed(next_at: Duration, moment: Duration, period: Duration) -> Option<u64> {
    let late = moment.checked_sub(next_at)?;
    late.as_nanos().checked_div(period.as_nanos()).map(|passed| passed as u64)
}

/// Yields to the tasks that are ready now. Unlike [`tokio::task::yield_now`], it does not poll the sockets for more.
async fn let_ready_tasks_run() {
    let mut has_yielded = false;
    let yield_once = |context: &mut Context<'_>| {
        if std::mem::replace(&mut has_yielded, true) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    };
    std::future::poll_fn(yield_once).await
}

async fn over(stop: &mut watch::Receiver<bool>, clock: &mut LoadClock, end: Duration) {
    tokio::select! {
        () = stopped(stop) => {}
        () = clock.sleep_until(end) => {}
    }
}

/// Returns when the run is stopped; never, if the sender has been dropped.
async fn stopped(stop: &mut watch::Receiver<bool>) {
    if stop.wait_for(|stop| *stop).await.is_err() {
        std::future::pending().await
    }
}
