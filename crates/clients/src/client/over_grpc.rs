//! The client for protocols over gRPC.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use serde_json::Value as Json;

use super::answer::Answer;
use super::answer::status::Status;
use super::grpc::channel::{Channel, Failure};
use super::grpc::{Method, json, reflection};
use super::http::{Address, RequestError};
use super::interface::{Client, Exchange};
use super::performing::{MAX_ANSWER_BYTES, READY};
use super::protocol::{Operation, Protocol};
use super::request::Request;
use super::template::Template;
use super::timer::ReusableTimer;
use histories::history::{Number, Outcome};

/// The call that shows that a server is up, also by the answer that there is no such method.
const HEALTH: &str = "grpc.health.v1.Health/Check";

#[derive(Debug)]
pub(super) struct GrpcClient {
    protocol: Arc<Protocol>,
    timeout: Duration,
    timer: ReusableTimer,
    channel: Channel,
}

impl GrpcClient {
    pub fn new(protocol: Arc<Protocol>, address: Address, timeout: Duration) -> Self {
        Self {
            channel: Channel::new(address, protocol.is_tls),
            timer: ReusableTimer::default(),
            protocol,
            timeout,
        }
    }
}

impl Client for GrpcClient {
    fn invoke<'a>(
        &'a mut self,
        request: &'a Request<'a>,
        timeout: Duration,
        mut exchange: Option<&'a mut Exchange>,
    ) -> BoxFuture<'a, Answer> {
        Box::pin(async move {
            let (operation, request) = match self.protocol.begin(request) {
                Ok(begun) => begun,
                Err(error) => return Answer::broken(Outcome::Fail, request.value, error),
            };
            let call = Call::new(&self.protocol, operation, &request);
            if let Some(exchange) = &mut exchange {
                exchange.asked = format!("{} {}", operation.method, String::from_utf8_lossy(&call.body));
            }
            let mut sent = false;
            let done = self.timer.guard(timeout, call.perform(&mut self.channel, &mut sent)).await;
            if !self.protocol.keep_alive {
                self.channel.disconnect();
            }
            let answered = done.unwrap_or_else(|| Err(RequestError::late(sent, timeout))).map(|reply| {
                let (status, body) = match reply {
                    Ok(message) => (Status::OK, message.to_string()),
                    Err(failure) => (failure.status, failure.to_json().to_string()),
                };
                let answer = operation.interpret(self.protocol.value_kind, &request, status, body.as_bytes());
                if let Some(exchange) = exchange {
                    exchange.answered = Some(body);
                }
                without_defaults(answer)
            });
            operation.conclude(answered, request.value)
        })
    }

    fn timeout(&self) -> Duration {
        self.timeout
    }

    /// Without `[ready]` any status will do. Reflection is done now, so that a node without it ends the run before the load.
    fn ready(&mut self) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move {
            if self.protocol.has(READY.f) {
                self.invoke(&READY, self.timeout, None).await.readiness()?;
            }
            let (protocol, channel, mut sent) = (&*self.protocol, &mut self.channel, false);
            let probe = async {
                if !protocol.has(READY.f) {
                    drop(channel.call((HEALTH, &[]), &[], MAX_ANSWER_BYTES, &mut sent).await?);
                }
                let Some(first) = protocol.operations.first() else { return Ok(()) };
                Call::new(protocol, first, &READY).method(channel).await.map(drop)
            };
            let done = self.timer.guard(self.timeout, probe).await;
            done.unwrap_or_else(|| Err(RequestError::late(sent, self.timeout)))
                .map_err(RequestError::into_reason)
        })
    }

    fn disconnect(&mut self) {
        self.channel.disconnect();
    }
}

/// An operation with its templates rendered.
struct Call<'a> {
    protocol: &'a Protocol,
    operation: &'a Operation,
    metadata: Vec<(&'a str, Vec<u8>)>,
    body: Vec<u8>,
}

impl<'a> Call<'a> {
    fn new(protocol: &'a Protocol, operation: &'a Operation, request: &Request<'_>) -> Self {
        let render = |template: &Template| {
            let mut text = Vec::new();
            template.render(&mut text, request);
            text
        };
        let metadata = operation.headers.iter().map(|(name, value)| (name.as_str(), render(value))).collect();
        Self {
            protocol,
            operation,
            metadata,
            body: operation.body.as_ref().map_or_else(|| b"{}".into(), render),
        }
    }

    /// The operation's method, for which the node is asked unless it is known.
    async fn method(&self, channel: &mut Channel) -> Result<Result<&'a Method, Failure>, RequestError> {
        if let Some(known) = self.operation.rpc.get() {
            return Ok(Ok(known));
        }
        let schema = reflection::schema(channel, &self.metadata).await?;
        let bind = |operation: &'a Operation| {
            schema.method(&operation.method).map(|found| operation.rpc.get_or_init(|| found))
        };
        // An operation whose method is missing says so when it is performed.
        self.protocol.operations.iter().for_each(|other| drop(bind(other)));
        let lacking =
            |message| Failure { status: Status::UNIMPLEMENTED, message, metadata: Default::default() };
        Ok(bind(self.operation).map_err(lacking))
    }

    async fn perform(
        &self,
        channel: &mut Channel,
        sent: &mut bool,
    ) -> Result<Result<Json, Failure>, RequestError> {
        let method = match self.method(channel).await? {
            Ok(method) => method,
            Err(lacking) => return Ok(Err(lacking)),
        };
        let message = json::encode(&method.input, &self.body).map_err(RequestError::NotSent)?;
        match channel
            .call((&method.name, &self.metadata), &message, self.operation.limit_bytes(), sent)
            .await?
        {
            Ok(bytes) => json::decode(&method.output, &bytes)
                .map(Ok)
                .map_err(|why| RequestError::Invalid(why, bytes.into())),
            Err(failure) => Ok(Err(failure)),
        }
    }
}

/// A field that the node did not set shows its default. That is no claim: a term would seem to have gone back to 0.
fn without_defaults(mut answer: Answer) -> Answer {
    answer.hints.retain(|hint| !hint.is_empty());
    answer.token.take_if(|token| matches!(&**token, "" | "0"));
    answer.version.take_if(|version| version.ts == Number::Int(0));
    if let Some(claim) = &mut answer.claim {
        claim.term.take_if(|term| *term == 0);
        claim.acks.take_if(|acks| *acks == 0);
        claim.role.take_if(|role| role.is_empty());
    }
    answer.claim.take_if(|claim| claim.is_empty());
    answer
}
