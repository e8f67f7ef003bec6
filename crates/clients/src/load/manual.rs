//! Operations that a person asks for one by one, in `harness lab` or by `[[request]]`, and those of a test.

use std::sync::Arc;
use std::time::Instant;

use super::{Plan, SingleRequest, Targets};
use crate::client::{Answer, Client, Exchange, Request};
use histories::history::Outcome;
use histories::history::recorder::RecordedRequest;

/// A client of one node, recorded like those of the load. Its process numbers are those of the node's
/// [`Prober`](super::Prober) after an unknown outcome, which no prober uses.
#[derive(Debug)]
pub struct ManualClient {
    targets: Arc<Targets>,
    place: usize,
    process: u64,
    /// Added to the process number after an unknown outcome.
    stride: u64,
    client: Box<dyn Client>,
    token: Option<Arc<str>>,
}

impl ManualClient {
    /// A client of the node with index `place`; `None`: there is no such node.
    pub fn new(targets: &Arc<Targets>, plan: &Plan, place: usize) -> Option<Self> {
        let client = targets.client(place)?;
        let stride = plan.concurrency();
        let process = u64::from(plan.clients()) + place as u64 + stride;
        Some(Self { targets: Arc::clone(targets), place, process, stride, client, token: None })
    }

    /// Another client of its node, for one operation. It takes over this one's process, which goes on as a new one.
    pub fn split_off(&mut self) -> Option<Self> {
        let (targets, client) = (Arc::clone(&self.targets), self.targets.client(self.place)?);
        let other = Self { targets, client, token: None, ..*self };
        self.process += self.stride;
        Some(other)
    }

    /// Performs one operation; also returns the request and the answer as text.
    pub async fn perform(&mut self, request: &SingleRequest) -> (Answer, Exchange) {
        let targets = Arc::clone(&self.targets);
        let permit = targets.list[self.place].permit().await;
        let begun = self.begin(request);
        let token = self.token.as_deref().unwrap_or_default();
        let sent = Request { token, process: Some(self.process), ..request.for_client() };
        let (mut answer, exchange) = self.client.perform_openly(&sent, targets.timeout).await;
        drop(permit);
        self.end(request, begun, &answer);
        if let Some(token) = answer.token.take() {
            self.token = Some(token);
        }
        if request.op.mutates() && answer.outcome == Outcome::Info || answer.is_session_lost {
            self.process += self.stride;
            self.client.disconnect();
            self.token = None;
        }
        (answer, exchange)
    }

    /// Records that somebody else is about to send `request` to this client's node.
    pub fn open(self, request: SingleRequest) -> OpenOperation {
        OpenOperation { begun: self.begin(&request), client: self, request }
    }

    fn recorded<'a>(&'a self, SingleRequest { op, key, value }: &'a SingleRequest) -> RecordedRequest<'a> {
        let node = self.targets.recorded_node(self.place);
        RecordedRequest { process: self.process, f: op.name, key: op.has_key.then_some(key), value, node }
    }

    /// Returns its index in the history, and the time.
    fn begin(&self, request: &SingleRequest) -> (u64, Instant) {
        let (SingleRequest { op, key, value }, targets) = (request, &self.targets);
        if op.has_key {
            targets.note_manual_key(key);
        }
        op.steps(value).iter().for_each(|step| targets.note_manual_key(&step.key));
        targets.begin(op, self.place, key, self.recorded(request), targets.live.scheduled_until());
        (targets.recorder.invoke(self.recorded(request)), Instant::now())
    }

    fn end(&self, request: &SingleRequest, (index, began): (u64, Instant), answer: &Answer) {
        let (SingleRequest { op, key, value }, targets) = (request, &self.targets);
        targets.recorder.complete(self.recorded(request), answer.completion());
        answer.failed_output.iter().for_each(|output| _ = targets.recorder.failed_output(index, output));
        targets.end(op, self.place, key, value, answer, began.elapsed());
    }
}

/// An operation that a test performs through its own driver.
#[derive(Debug)]
pub struct OpenOperation {
    client: ManualClient,
    request: SingleRequest,
    begun: (u64, Instant),
}

impl OpenOperation {
    pub fn index(&self) -> u64 {
        self.begun.0
    }

    /// Records how it has ended, which is `told` as by a client program.
    ///
    /// # Errors
    /// What was expected instead. It then stays open.
    pub fn close(&self, told: &serde_json::Value) -> Result<(), String> {
        let answer = self.client.targets.protocol.interpret_told(&self.request.for_client(), told);
        let answer = answer
            .map_err(|expected| format!("the result of `{}` is wrong: {expected}", self.request.op.name))?;
        self.client.end(&self.request, self.begun, &answer);
        Ok(())
    }
}
