//! The client that performs operations through a client program, or at a node that reads the same lines.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;

use super::performer::Performer;
use super::refusals;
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
    pub performer: Performer,
    /// The index of its node.
    pub place: usize,
    pub timeout: Duration,
    pub subscription: Option<Subscription>,
}

impl ProgramClient {
    async fn perform(
        &mut self,
        request: &Request<'_>,
        timeout: Duration,
        mut exchange: Option<&mut Exchange>,
    ) -> Answer {
        let performer = &self.performer;
        let (nodes, conduct, programs) = (performer.nodes(), performer.conduct(), performer.programs());
        let mut operations = self.protocol.operations.iter().enumerate();
        let Some((index, operation)) = operations.find(|(_, operation)| operation.name == request.f) else {
            let error = format!("{} is not asked for `{}` in this workload", performer.name(), request.f);
            return Answer::broken(Outcome::Fail, request.value, error);
        };
        let value = operation.spec.filter(|op| op.has_input()).map(|_| request.value.to_json());
        let subscribes = operation.purpose == Purpose::Subscribe;
        let question = Question {
            process: request.process.unwrap_or(performer.prober(self.place)),
            node: &nodes[self.place].id,
            f: request.f,
            key: if subscribes || operation.spec.is_some_and(|op| op.has_key) { request.key } else { "" },
            value: value.as_ref(),
            after: subscribes.then(|| Watch::of(request.value)?.after).flatten(),
            is_of_client: request.process.is_some() && operation.spec.is_some(),
        };
        let line = exchange.as_mut().map(|exchange| &mut exchange.asked);
        let sent = programs.and_then(|programs| programs.launcher.sent_to(self.place));
        let teller;
        (teller, self.subscription) = subscribes.then(|| Subscription::new(question.process)).unzip();
        let json = match performer.ask(&question, timeout, line, teller).await {
            Ok(json) => json,
            Err(error) => {
                if matches!(error, RequestError::NoAnswer(_)) && programs.is_some() {
                    conduct.unanswered(index);
                }
                let is_session_lost = question.is_of_client
                    && programs.is_some_and(|programs| programs.has_lost(question.process));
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
        if let Some((programs, sent)) = programs.zip(sent)
            && json["type"] == "ok"
            && operation.spec.is_some()
            && !self.protocol.fails_over()
            && let Some(now) = programs.launcher.sent_to(self.place)
        {
            programs.elsewhere.succeeded(self.place, [sent, now]);
        }
        let answer = words::interpret(&json, (operation, request), (question.node, nodes));
        let answer = answer.map_err(|expected| {
            let line = words::quoted(json.to_string().as_bytes());
            let what = format!("answered `{}` with {line}: {expected}", request.f);
            performer.blame(question.process, what);
            RequestError::NoAnswer(format!("{} has made a mistake", performer.name()))
        });
        operation.conclude(answer, request.value)
    }
}

impl Client for ProgramClient {
    fn invoke<'a>(
        &'a mut self,
        request: &'a Request<'a>,
        timeout: Duration,
        exchange: Option<&'a mut Exchange>,
    ) -> BoxFuture<'a, Answer> {
        Box::pin(async move {
            let is_fenced = request.f == loads::FENCED_WRITE.name && self.protocol.is_for(&loads::LOCK);
            let programs = self.performer.programs().filter(|_| is_fenced);
            let value = programs.map(|programs| refusals::look_for_value(programs, request.value));
            let mut answer = self.perform(request, timeout, exchange).await;
            if let Some(value) = value {
                refusals::mark(&value, &mut answer);
            }
            answer
        })
    }

    fn timeout(&self) -> Duration {
        self.timeout
    }

    /// Only `ok` will do, as a program also answers for a node that is down.
    fn ready(&mut self) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move {
            if let Performer::Library(library) = &self.performer {
                // It is asked once, when it is started.
                return library.is_ready().then_some(()).ok_or_else(|| library.silence());
            }
            if !self.protocol.has(READY.f) {
                return Ok(());
            }
            let (request, timeout) = (READY, self.timeout);
            self.invoke(&request, timeout, None).await.error.map_or(Ok(()), Err)
        })
    }

    /// The connections are the program's own. It sees the new process number of its client.
    fn disconnect(&mut self) {
        if let Some((subscription, programs)) = self.subscription.take().zip(self.performer.programs()) {
            programs.free(subscription.process);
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
