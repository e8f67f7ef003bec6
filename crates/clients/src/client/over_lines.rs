//! The clients for protocols of lines: over TCP, and at a node's standard input.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;

use super::answer::status::Status;
use super::answer::{Answer, Purpose};
use super::console::Console;
use super::http::{Address, RequestError};
use super::interface::{Client, Exchange, SubscriberLine};
use super::line::{self, AnswerEnd, Line};
use super::lines;
use super::performing::READY;
use super::protocol::{Operation, Protocol};
use super::request::Request;
use super::sampler::LineSampler;
use histories::history::{Entry, Outcome};

/// The status that rules see for answers without one.
const LINE_STATUS: Status = Status::Http(200);

/// The line for a request, with its end.
fn render(
    protocol: &Protocol,
    operation: &Operation,
    request: &Request<'_>,
    exchange: Option<&mut Exchange>,
) -> Result<Vec<u8>, RequestError> {
    let Some(format) = &operation.line_format else {
        return Err(RequestError::NotSent(format!("the protocol has no line for `{}`", operation.name)));
    };
    if !lines::fits_a_line(request.value) {
        return Err(RequestError::NotSent(
            "the value contains a line end, which would end the request".into(),
        ));
    }
    let mut line = Vec::with_capacity(64);
    format.line.render(&mut line, request);
    if let Some(exchange) = exchange {
        exchange.asked = String::from_utf8_lossy(&line).into_owned();
    }
    line.extend_from_slice(protocol.request_end.as_bytes());
    Ok(line)
}

#[derive(Debug)]
pub(super) struct LineClient {
    protocol: Arc<Protocol>,
    timeout: Duration,
    line: Line,
    /// Messages delivered before the subscription was confirmed: topic and message.
    early: VecDeque<(Option<String>, Entry)>,
    /// Samples lines of a subscription that are no messages.
    sampler: LineSampler,
}

impl LineClient {
    pub fn new(protocol: Arc<Protocol>, address: Address, timeout: Duration) -> Self {
        let line = Line::new(address, protocol.keep_alive);
        Self { protocol, timeout, line, early: VecDeque::new(), sampler: LineSampler::default() }
    }

    /// Sends a line and interprets the answer.
    async fn send(
        &mut self,
        operation: &Operation,
        request: &Request<'_>,
        timeout: Duration,
        mut exchange: Option<&mut Exchange>,
    ) -> Result<Answer, RequestError> {
        let (protocol, purpose) = (&*self.protocol, operation.purpose);
        let sent = render(protocol, operation, request, exchange.as_deref_mut())?;
        let pattern = operation.line_format.as_ref().and_then(|format| format.end.as_ref());
        let subscribes = purpose == Purpose::Subscribe;
        let last = |line: &str| {
            pattern.is_none_or(|end| end.is_match(line))
                && !(subscribes && protocol.delivered(line).is_some())
        };
        let end = match (protocol.line_end, pattern) {
            (true, _) => AnswerEnd::Line(last),
            (false, Some(_)) => AnswerEnd::Text(last),
            (false, None) => AnswerEnd::Close,
        };
        let asked = (sent.as_slice(), purpose.mutates());
        let mut body = self.line.exchange(asked, end, timeout, operation.limit_bytes()).await?;
        if let Some(exchange) = exchange {
            exchange.answered = Some(body.clone());
        }
        self.early.clear();
        if subscribes {
            // A subscription may deliver messages before it is confirmed: they are not part of the answer.
            self.early.extend(body.lines().filter_map(|line| protocol.delivered(line)));
            let answer = body.lines().filter(|line| protocol.delivered(line).is_none());
            body = answer.collect::<Vec<_>>().join("\n");
        }
        let judged = operation.interpret(protocol.value_kind, request, LINE_STATUS, body.as_bytes());
        // The status is not part of the protocol, so errors must not mention it.
        let error = judged.error.map(|error| match error.strip_prefix("status 200") {
            Some("") => "an empty line".to_owned(),
            Some(line) => line.trim_start_matches([':', ',', ' ']).to_owned(),
            None => error,
        });
        Ok(Answer { error, ..judged })
    }
}

impl Client for LineClient {
    fn invoke<'a>(
        &'a mut self,
        request: &'a Request<'a>,
        timeout: Duration,
        exchange: Option<&'a mut Exchange>,
    ) -> BoxFuture<'a, Answer> {
        Box::pin(async move {
            let protocol = Arc::clone(&self.protocol);
            match protocol.begin(request) {
                Ok((operation, request)) => {
                    let answered = self.send(operation, &request, timeout, exchange).await;
                    operation.conclude(answered, request.value)
                }
                Err(error) => Answer::broken(Outcome::Fail, request.value, error),
            }
        })
    }

    fn timeout(&self) -> Duration {
        self.timeout
    }

    fn ready(&mut self) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move {
            if !self.protocol.has(READY.f) {
                return Ok(());
            }
            self.invoke(&READY, self.timeout, None).await.readiness()
        })
    }

    fn disconnect(&mut self) {
        self.early.clear();
        self.line.disconnect();
    }

    fn heard(&mut self) -> BoxFuture<'_, Option<SubscriberLine>> {
        Box::pin(async move {
            if let Some((named, entry)) = self.early.pop_front() {
                return Some(SubscriberLine::Message(named, entry));
            }
            loop {
                let text = self.line.next(line::MAX_LINE_BYTES).await.ok()??;
                if let Some((named, entry)) = self.protocol.delivered(&text) {
                    return Some(SubscriberLine::Message(named, entry));
                }
                if let Some(sample) = self.sampler.sample(&text) {
                    return Some(SubscriberLine::Other(sample));
                }
            }
        })
    }

    fn has_more(&self) -> bool {
        !self.early.is_empty() || self.line.has_line()
    }
}

/// Types at a node's standard input. There are no answers: an operation is `ok` once its line is written.
#[derive(Debug)]
pub(super) struct ConsoleClient {
    pub protocol: Arc<Protocol>,
    pub console: Arc<Console>,
    pub timeout: Duration,
}

impl Client for ConsoleClient {
    fn invoke<'a>(
        &'a mut self,
        request: &'a Request<'a>,
        timeout: Duration,
        exchange: Option<&'a mut Exchange>,
    ) -> BoxFuture<'a, Answer> {
        Box::pin(async move {
            let (operation, request) = match self.protocol.begin(request) {
                Ok(begun) => begun,
                Err(error) => return Answer::broken(Outcome::Fail, request.value, error),
            };
            self.console.note_own(request.value);
            let typed = match render(&self.protocol, operation, &request, exchange) {
                Ok(line) => self.console.send(&line, timeout).await,
                Err(error) => Err(error),
            };
            operation.conclude(typed.map(|()| Answer::ok(request.value.clone(), None)), request.value)
        })
    }

    fn timeout(&self) -> Duration {
        self.timeout
    }

    fn ready(&mut self) -> BoxFuture<'_, Result<(), String>> {
        let awaited = self.protocol.ready_line.as_ref().map_or("", |ready| ready.as_str());
        let missing = || format!("it has not printed that it is ready (`{awaited}`)");
        Box::pin(std::future::ready(self.console.is_ready().then_some(()).ok_or_else(missing)))
    }

    fn disconnect(&mut self) {}
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Write};
    use std::net::TcpListener;
    use std::path::Path;

    use super::*;
    use crate::client::connect;
    use histories::history::Value;

    #[test]
    fn messages_before_the_confirmation_of_a_subscription_are_delivered() {
        let text = r#"
            transport = "line"
            deliver = '^MSG (?P<offset>\d+) (?P<value>.*)$'
            [ready]
            line = "PING"
            [publish]
            line = "PUB {{ key }} {{ value }}"
            [subscribe]
            line = "SUB {{ key }}"
            answer = [{ body = '^OK\b', outcome = "ok" }, { outcome = "not-understood" }]
        "#;
        let protocol = Arc::new(Protocol::parse(text, Path::new("p.toml"), "p").unwrap());
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();
        let node = std::thread::spawn(move || {
            let mut stream = listener.accept().unwrap().0;
            BufReader::new(&stream).read_line(&mut String::new()).unwrap();
            stream.write_all(b"MSG 1 m1\r\n\x1b[1mMSG 2 m2\x1b[m\nOK subscribed\nMSG 3 m3\n").unwrap();
        });
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let offsets = runtime.block_on(async {
            let mut client = connect(protocol, address, Duration::from_secs(60));
            let answer = client.perform(&Request::new("subscribe", "t", &Value::Nil)).await;
            assert_eq!(answer.outcome, Outcome::Ok, "{answer:?}");
            let mut offsets = Vec::new();
            while let Some(SubscriberLine::Message(_, entry)) = client.heard().await {
                offsets.push(entry.offset);
            }
            offsets
        });
        assert_eq!(offsets, [Some(1), Some(2), Some(3)]);
        node.join().unwrap();
    }
}
