//! The client that performs operations through a client program.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;

use super::processes::Programs;
use super::stream::Subscription;
use super::words::{self, Question};
use crate::client::answer::{Answer, Purpose};
use crate::client::http::RequestError;
use crate::client::interface::{Client, Exchange, SubscriberLine};
use crate::client::performing::READY;
use crate::client::protocol::Protocol;
use crate::client::request::Request;
use histories::history::Outcome;
use loads::watch::Watch;

#[derive(Debug)]
pub(in crate::client) struct ProgramClient {
    pub protocol: Arc<Protocol>,
    pub programs: Arc<Programs>,
    /// The index of its node.
    pub place: usize,
    pub timeout: Duration,
    pub subscription: Option<Subscription>,
}

impl Client for ProgramClient {
    fn invoke<'a>(
        &'a mut self,
        request: &'a Request<'a>,
        timeout: Duration,
        mut exchange: Option<&'a mut Exchange>,
    ) -> BoxFuture<'a, Answer> {
        Box::pin(async move {
            let Programs { settings, conduct, elsewhere, launcher, .. } = &*self.programs;
            let mut operations = self.protocol.operations.iter().enumerate();
            let Some((index, operation)) = operations.find(|(_, operation)| operation.name == request.f)
            else {
                let error = format!("the client program is not asked for `{}` in this workload", request.f);
                return Answer::broken(Outcome::Fail, request.value, error);
            };
            let value = operation.spec.filter(|op| op.has_input()).map(|_| request.value.to_json());
            let subscribes = operation.purpose == Purpose::Subscribe;
            let question = Question {
                process: request.process.unwrap_or(u64::from(settings.clients) + self.place as u64),
                node: &settings.nodes[self.place].id,
                f: request.f,
                key: if subscribes || operation.spec.is_some_and(|op| op.has_key) { request.key } else { "" },
                value: value.as_ref(),
                after: subscribes.then(|| Watch::of(request.value)?.after).flatten(),
                is_of_client: request.process.is_some() && operation.spec.is_some(),
            };
            let line = exchange.as_mut().map(|exchange| &mut exchange.asked);
            let sent = launcher.sent_to(self.place);
            let teller;
            (teller, self.subscription) = subscribes.then(|| Subscription::new(question.process)).unzip();
            let json = match self.programs.ask(&question, timeout, line, teller).await {
                Ok(json) => json,
                Err(error) => {
                    if matches!(error, RequestError::NoAnswer(_)) {
                        conduct.unanswered(index);
                    }
                    let is_session_lost = question.is_of_client && self.programs.has_lost(question.process);
                    return Answer { is_session_lost, ..operation.conclude(Err(error), request.value) };
                }
            };
            if let Some(refused) = self.subscription.as_mut().filter(|_| json["type"] != "ok") {
                // Its end says whether events are gone.
                refused.next().await;
            }
            if let Some(exchange) = exchange {
                exchange.answered = Some(json.to_string());
            }
            conduct.answered(index, (json["type"] == "ok").then(|| json.get("value").is_some()));
            if json["type"] == "ok" && operation.spec.is_some() && !self.protocol.fails_over() {
                elsewhere.succeeded(self.place, [sent, launcher.sent_to(self.place)]);
            }
            let answer = words::interpret(&json, (operation, request), (question.node, &settings.nodes));
            let answer = answer.map_err(|expected| {
                let line = words::quoted(json.to_string().as_bytes());
                let what = format!("answered `{}` with {line}: {expected}", request.f);
                self.programs.blame(self.programs.number_of(question.process), what);
                RequestError::NoAnswer("the client program has made a mistake".to_owned())
            });
            operation.conclude(answer, request.value)
        })
    }

    fn timeout(&self) -> Duration {
        self.timeout
    }

    /// Only `ok` will do, as a program also answers for a node that is down.
    fn ready(&mut self) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move {
            if !self.protocol.has(READY.f) {
                return Ok(());
            }
            let (request, timeout) = (READY, self.timeout);
            self.invoke(&request, timeout, None).await.error.map_or(Ok(()), Err)
        })
    }

    /// The connections are the program's own. It sees the new process number of its client.
    fn disconnect(&mut self) {
        if let Some(subscription) = self.subscription.take() {
            self.programs.free(subscription.process);
        }
    }

    fn heard(&mut self) -> BoxFuture<'_, Option<SubscriberLine>> {
        Box::pin(
            async move { Some(SubscriberLine::Message(None, self.subscription.as_mut()?.next().await?)) },
        )
    }

    fn has_more(&self) -> bool {
        self.subscription.as_ref().is_some_and(|subscription| !subscription.told.is_empty())
    }

    fn compacted(&self) -> Option<u64> {
        self.subscription.as_ref()?.compacted
    }
}
