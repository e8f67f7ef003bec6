//! Clients of the nodes: protocol files and transports.
//!
//! A [`Client`] is one session's connection to one node. It performs one operation at a time and distinguishes
//! operations that took effect, that did not, and whose outcome is unknown:
//!
//! | event | write | read |
//! |---|---|---|
//! | nothing was sent: refused, no connection in time | `fail` | `fail` |
//! | a kept connection was closed before a byte was sent | sent on a new connection | the same |
//! | sent, but no complete answer: timeout, reset, closed in mid-answer | `info` | `fail` |
//! | an answer | as the [protocol](self::protocol) file says | the same |
//!
//! Only reads are ever sent again, where a node had closed a kept connection. Redirects are not followed, and proxies are
//! not used.

mod answer;
mod console;
mod decode;
mod fields;
mod http;
mod line;
mod lines;
mod metadata;
pub mod protocol;
mod sampler;
mod socket;
mod template;
mod timer;
#[cfg(feature = "https")]
mod tls;
mod unused;
mod wire;

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

pub use answer::{Answer, Purpose, ValueKind};
pub use console::Console;
pub use http::Address;
pub use protocol::{Protocol, Transport};

use histories::history::{Entry, Outcome, Value};
use http::{Http, Reply, RequestError};
use line::{AnswerEnd, Line};
use sampler::LineSampler;

/// The longest body of an answer about one key, in bytes.
pub const MAX_ANSWER_BYTES: usize = 1 << 20;
/// The longest body of a snapshot, in bytes.
pub const MAX_SNAPSHOT_BYTES: usize = 16 << 20;

/// One operation to perform.
#[derive(Clone, Copy, Debug)]
pub struct Request<'a> {
    /// The operation: a name of [`Protocol::operations`], or `snapshot`.
    pub f: &'a str,
    /// The key; empty for operations without one.
    pub key: &'a str,
    /// The value to write; [`Value::Nil`] for operations without one.
    pub value: &'a Value,
    /// The session's last token. Empty until it has one; then the protocol's `first-token` is sent.
    pub token: &'a str,
}

impl<'a> Request<'a> {
    /// A request without a token.
    pub fn new(f: &'a str, key: &'a str, value: &'a Value) -> Self {
        Self { f, key, value, token: "" }
    }
}

/// How a client reaches its node.
#[derive(Clone, Debug)]
pub enum NodeRoute {
    /// Over TCP.
    Net(Address),
    /// Over its standard input and output.
    Console(Arc<Console>),
}

impl From<SocketAddr> for NodeRoute {
    fn from(address: SocketAddr) -> Self {
        NodeRoute::Net(address.into())
    }
}

/// The request and the answer of an operation in readable form.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Exchange {
    /// The line, or method, path and body.
    pub asked: String,
    /// The HTTP status.
    pub status: Option<u16>,
    /// The body, or the lines; `None`: there was no complete answer.
    pub answered: Option<String>,
    /// Where a redirect leads.
    pub location: Option<String>,
}

/// A session's connection to one node, kept open between operations if the node and the protocol allow it.
#[derive(Debug)]
pub struct Client {
    protocol: Arc<Protocol>,
    timeout: Duration,
    link: Connection,
    /// Buffer for the line to send.
    request: Vec<u8>,
    /// Messages delivered before the subscription was confirmed: topic and message.
    early: VecDeque<(Option<String>, Entry)>,
    /// Samples lines of a subscription that are no messages.
    sampler: LineSampler,
    /// The last exchange, if it is to be returned.
    exchange: Option<Exchange>,
}

/// A line received by a subscriber.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SubscriberLine {
    /// The topic, if the line has one, and the message.
    Message(Option<String>, Entry),
    /// The beginning of a line that is not a message; only a sample of these is returned.
    Other(String),
}

#[derive(Debug)]
enum Connection {
    Http(Box<Http>),
    Line(Box<Line>),
    Console(Arc<Console>),
}

impl Client {
    /// A client that is not connected yet. `timeout` is for each operation as a whole: connecting, sending and
    /// receiving.
    pub fn new(protocol: Arc<Protocol>, way: impl Into<NodeRoute>, timeout: Duration) -> Self {
        let link = match (way.into(), protocol.transport) {
            (NodeRoute::Console(console), _) => Connection::Console(console),
            (NodeRoute::Net(address), Transport::Http) => {
                Connection::Http(Box::new(Http::new(address, protocol.keep_alive, protocol.is_tls)))
            }
            // `Stdio` without a console can only use the address.
            (NodeRoute::Net(address), Transport::Line | Transport::Stdio) => {
                Connection::Line(Box::new(Line::new(address, protocol.keep_alive)))
            }
        };
        Self {
            protocol,
            timeout,
            link,
            request: Vec::new(),
            early: VecDeque::new(),
            sampler: LineSampler::default(),
            exchange: None,
        }
    }

    /// Performs one operation; also returns the request and the answer as text.
    pub async fn perform_openly(&mut self, request: &Request<'_>, timeout: Duration) -> (Answer, Exchange) {
        self.exchange = Some(Exchange::default());
        let answer = self.perform_within(request, timeout).await;
        (answer, self.exchange.take().unwrap_or_default())
    }

    /// Performs one operation. Returns within the timeout, whatever the node answers.
    pub async fn perform(&mut self, request: &Request<'_>) -> Answer {
        self.perform_within(request, self.timeout).await
    }

    /// As [`Client::perform`], with a different timeout.
    pub async fn perform_within(&mut self, request: &Request<'_>, timeout: Duration) -> Answer {
        let protocol = Arc::clone(&self.protocol);
        let Some(operation) = protocol.operation(request.f) else {
            let error = format!("the protocol {} does not define `{}`", protocol.name, request.f);
            return Answer::broken(Outcome::Fail, request.value, error);
        };
        let token = if request.token.is_empty() { &*protocol.first_token } else { request.token };
        let request = &Request { token, ..*request };
        let purpose = operation.purpose;
        let limit_bytes = match purpose {
            // Many nodes return their status and their whole state in one answer.
            Purpose::Snapshot | Purpose::Status | Purpose::History => MAX_SNAPSHOT_BYTES,
            _ if !operation.answer_format.entries.is_empty() => MAX_SNAPSHOT_BYTES,
            _ => MAX_ANSWER_BYTES,
        };
        let answered = match &mut self.link {
            Connection::Http(http) => {
                http.prepare(operation, request);
                if let Some(exchange) = &mut self.exchange {
                    exchange.asked = http.prepared();
                }
                http.exchange(timeout, limit_bytes).await.map(|reply| {
                    let Reply { status, location, body } = reply;
                    if let Some(exchange) = &mut self.exchange {
                        exchange.status = Some(status);
                        exchange.location.clone_from(&location);
                        exchange.answered = Some(String::from_utf8_lossy(body).into_owned());
                    }
                    let asked = (request.key, request.value);
                    let mut answer =
                        operation.answer_format.interpret(purpose, protocol.value_kind, asked, status, body);
                    if answer.outcome == Outcome::Fail {
                        answer.hints.extend(location);
                    }
                    answer
                })
            }
            Connection::Line(_) | Connection::Console(_) => {
                self.send_line(operation, request, timeout, limit_bytes).await
            }
        };
        match answered {
            Ok(answer) => Answer { answered: true, ..answer },
            Err(error) => unanswered(error, purpose, request.value),
        }
    }

    /// Sends a line and interprets the answer.
    async fn send_line(
        &mut self,
        operation: &protocol::Operation,
        request: &Request<'_>,
        timeout: Duration,
        limit_bytes: usize,
    ) -> Result<Answer, RequestError> {
        let Some(format) = &operation.line_format else {
            return Err(RequestError::NotSent(format!("the protocol has no line for `{}`", operation.name)));
        };
        if !lines::fits_a_line(request.value) {
            return Err(RequestError::NotSent(
                "the value contains a line end, which would end the request".into(),
            ));
        }
        self.request.clear();
        format.line.render(&mut self.request, request);
        if let Some(exchange) = &mut self.exchange {
            exchange.asked = String::from_utf8_lossy(&self.request).into_owned();
        }
        self.request.extend_from_slice(self.protocol.request_end.as_bytes());
        let (purpose, kind) = (operation.purpose, self.protocol.value_kind);
        match &mut self.link {
            Connection::Console(console) => {
                console.send(&self.request, timeout).await?;
                Ok(Answer::ok(request.value.clone(), None))
            }
            Connection::Line(line) => {
                let ends = |line: &str| format.end.as_ref().is_none_or(|end| end.is_match(line));
                let subscribes = purpose == Purpose::Subscribe;
                let last =
                    |line: &str| ends(line) && !(subscribes && self.protocol.delivered(line).is_some());
                let end = match (self.protocol.line_end, &format.end) {
                    (true, _) => AnswerEnd::Line(last),
                    (false, Some(_)) => AnswerEnd::Text(last),
                    (false, None) => AnswerEnd::Close,
                };
                let asked = (self.request.as_slice(), purpose.mutates());
                let mut body = line.exchange(asked, end, timeout, limit_bytes).await?;
                if let Some(exchange) = &mut self.exchange {
                    exchange.answered = Some(body.clone());
                }
                self.early.clear();
                if subscribes {
                    // A subscription may deliver messages before it is confirmed: they are not part of the answer.
                    let early = body.lines().filter_map(|line| self.protocol.delivered(line));
                    self.early.extend(early);
                    let answer = body.lines().filter(|line| self.protocol.delivered(line).is_none());
                    body = answer.collect::<Vec<_>>().join("\n");
                }
                let judged = operation.answer_format.interpret(
                    purpose,
                    kind,
                    (request.key, request.value),
                    LINE_STATUS,
                    body.as_bytes(),
                );
                // The status is not part of the protocol, so errors must not mention it.
                let error = judged.error.map(|error| match error.strip_prefix("status 200") {
                    Some("") => "an empty line".to_owned(),
                    Some(line) => line.trim_start_matches([':', ',', ' ']).to_owned(),
                    None => error,
                });
                Ok(Answer { error, ..judged })
            }
            Connection::Http(_) => Err(RequestError::NotSent("lines cannot be sent over HTTP".into())),
        }
    }

    /// Waits without a timeout for the next line of a subscription; `None`: the connection has ended.
    pub async fn heard(&mut self) -> Option<SubscriberLine> {
        if let Some((named, entry)) = self.early.pop_front() {
            return Some(SubscriberLine::Message(named, entry));
        }
        let Connection::Line(line) = &mut self.link else { return None };
        loop {
            let text = line.next(line::MAX_LINE_BYTES).await.ok()??;
            if let Some((named, entry)) = self.protocol.delivered(&text) {
                return Some(SubscriberLine::Message(named, entry));
            }
            if let Some(sample) = self.sampler.sample(&text) {
                return Some(SubscriberLine::Other(sample));
            }
        }
    }

    /// Whether another line has been received already, so that [`Client::heard`] returns at once.
    pub fn has_more(&self) -> bool {
        !self.early.is_empty() || matches!(&self.link, Connection::Line(line) if line.has_line())
    }

    /// Checks whether the node is ready: it gives any HTTP answer or line, or has printed the protocol's `ready`
    /// line. Always succeeds if the protocol has no way to check.
    ///
    /// # Errors
    /// What happened instead, as a sentence.
    pub async fn ready(&mut self) -> Result<(), String> {
        if let Connection::Console(console) = &self.link {
            return match console.is_ready() {
                true => Ok(()),
                false => Err(format!(
                    "it has not printed that it is ready (`{}`)",
                    self.protocol.ready_line.as_ref().map_or("", |ready| ready.as_str())
                )),
            };
        }
        let protocol = Arc::clone(&self.protocol);
        let Some(operation) = protocol.operation("ready") else { return Ok(()) };
        let request = Request::new("ready", "ready", &Value::Nil);
        let answered = match &mut self.link {
            Connection::Http(http) => {
                http.prepare(operation, &request);
                http.exchange(self.timeout, MAX_SNAPSHOT_BYTES).await.map(|_| ())
            }
            _ => self.send_line(operation, &request, self.timeout, MAX_ANSWER_BYTES).await.map(|_| ()),
        };
        answered.map_err(|broken| match broken {
            RequestError::Refused(error)
            | RequestError::NotSent(error)
            | RequestError::NoAnswer(error)
            | RequestError::Invalid(error, _) => error,
        })
    }

    /// Closes the connection. The next operation opens a new one.
    pub fn disconnect(&mut self) {
        self.early.clear();
        match &mut self.link {
            Connection::Http(http) => http.disconnect(),
            Connection::Line(line) => line.disconnect(),
            Connection::Console(_) => {}
        }
    }

    pub fn protocol(&self) -> &Arc<Protocol> {
        &self.protocol
    }
}

/// The status that rules see for answers without one.
const LINE_STATUS: u16 = 200;

fn unanswered(error: RequestError, purpose: Purpose, value: &Value) -> Answer {
    match error {
        RequestError::Refused(error) => {
            Answer { refused: true, ..Answer::broken(Outcome::Fail, value, error) }
        }
        RequestError::NotSent(error) => Answer::broken(Outcome::Fail, value, error),
        RequestError::NoAnswer(error) => Answer::broken(purpose.unanswered(), value, error),
        RequestError::Invalid(error, bytes) => {
            Answer { raw: Some(answer::quote(&bytes)), ..Answer::broken(purpose.unanswered(), value, error) }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead, BufReader, Write};
    use std::net::TcpListener;
    use std::path::Path;

    use super::*;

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
            let mut client = Client::new(protocol, address, Duration::from_secs(60));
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
