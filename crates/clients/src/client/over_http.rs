//! The client for protocols over HTTP.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;

use super::answer::Answer;
use super::answer::status::Status;
use super::http::{Address, Http, Reply};
use super::interface::{Client, Exchange};
use super::performing::READY;
use super::protocol::Protocol;
use super::request::Request;
use histories::history::Outcome;

#[derive(Debug)]
pub(super) struct HttpClient {
    protocol: Arc<Protocol>,
    timeout: Duration,
    http: Http,
}

impl HttpClient {
    pub fn new(protocol: Arc<Protocol>, address: Address, timeout: Duration) -> Self {
        Self { http: Http::new(address, protocol.keep_alive, protocol.is_tls), protocol, timeout }
    }
}

impl Client for HttpClient {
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
            self.http.prepare(operation, &request);
            if let Some(exchange) = &mut exchange {
                exchange.asked = self.http.prepared();
            }
            let answered = self.http.exchange(timeout, operation.limit_bytes()).await.map(|reply| {
                let Reply { status, location, body } = reply;
                if let Some(exchange) = exchange {
                    exchange.status = Some(status);
                    exchange.location.clone_from(&location);
                    exchange.answered = Some(String::from_utf8_lossy(body).into_owned());
                }
                let mut answer =
                    operation.interpret(self.protocol.value_kind, &request, Status::Http(status), body);
                if answer.outcome == Outcome::Fail {
                    answer.hints.extend(location);
                }
                answer
            });
            operation.conclude(answered, request.value)
        })
    }

    fn timeout(&self) -> Duration {
        self.timeout
    }

    fn ready(&mut self) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move { self.invoke(&READY, self.timeout, None).await.readiness() })
    }

    fn disconnect(&mut self) {
        self.http.disconnect();
    }
}
