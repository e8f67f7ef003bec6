//! Operations that a person asks for one by one, in `harness lab` or by `[[request]]`.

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
        let SingleRequest { op, key, value } = request;
        let f = op.name;
        let targets = Arc::clone(&self.targets);
        let target = &targets.list[self.place];
        let named = op.has_key.then_some(&**key);
        let asked = RecordedRequest {
            process: self.process,
            f,
            key: named,
            value,
            node: targets.recorded_node(self.place),
        };
        if op.has_key {
            targets.note_manual_key(key);
        }
        op.steps(value).iter().for_each(|step| targets.note_manual_key(&step.key));
        let permit = target.permit().await;
        targets.begin(op, self.place, key, asked, targets.live.scheduled_until());
        let index = targets.recorder.invoke(asked);
        let began = Instant::now();
        let token = self.token.as_deref().unwrap_or_default();
        let request =
            Request { f, key: named.unwrap_or_default(), value, token, process: Some(self.process) };
        let (mut answer, exchange) = self.client.perform_openly(&request, targets.timeout).await;
        drop(permit);
        targets.recorder.complete(asked, answer.completion());
        answer.failed_output.iter().for_each(|output| _ = targets.recorder.failed_output(index, output));
        targets.end(op, self.place, key, value, &answer, began.elapsed());
        if let Some(token) = answer.token.take() {
            self.token = Some(token);
        }
        if op.mutates() && answer.outcome == Outcome::Info || answer.is_session_lost {
            self.process += self.stride;
            self.client.disconnect();
            self.token = None;
        }
        (answer, exchange)
    }
}
