//! The client of one node that speaks Maelstrom's protocol.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;

use super::dialect::Reply;
use super::nodes::{Caller, RoutedNodes, Silence};
use crate::client::answer::{self, Answer};
use crate::client::interface::{Client, Exchange};
use crate::client::protocol::Protocol;
use crate::client::request::Request;
use histories::history::routed::MISMATCHED;
use histories::history::{Outcome, Value};
use loads::{Shape, Step};

#[derive(Debug)]
pub(in crate::client) struct MaelstromClient {
    protocol: Arc<Protocol>,
    nodes: Arc<RoutedNodes>,
    /// The index of its node.
    place: usize,
    timeout: Duration,
    /// It gets an id when it is first used.
    caller: Option<Caller>,
}

impl MaelstromClient {
    pub fn new(protocol: Arc<Protocol>, nodes: Arc<RoutedNodes>, place: usize, timeout: Duration) -> Self {
        Self { protocol, nodes, place, timeout, caller: None }
    }
}

impl Client for MaelstromClient {
    fn invoke<'a>(
        &'a mut self,
        request: &'a Request<'a>,
        timeout: Duration,
        mut exchange: Option<&'a mut Exchange>,
    ) -> BoxFuture<'a, Answer> {
        Box::pin(async move {
            let (nodes, place, Request { f, key, value, .. }) = (&self.nodes, self.place, *request);
            let op = self.protocol.specs().find(|op| op.name == f);
            let Some((op, question)) = op.zip(nodes.dialect.question(f, key, value)) else {
                return Answer::broken(Outcome::Fail, value, format!("`{}` has no `{f}`", nodes.dialect));
            };
            let caller = self.caller.get_or_insert_with(|| nodes.caller(place));
            if let Some(exchange) = &mut exchange {
                exchange.asked = question.body(caller.msg_id + 1);
            }
            let replied = match nodes.router.is_ready(place) {
                true => nodes.call((place, caller), &question, pin!(tokio::time::sleep(timeout))).await,
                false => Err(Silence::NotSent),
            };
            let open = if op.changes(value) { Outcome::Info } else { Outcome::Fail };
            let body = match replied {
                Ok(body) => body,
                Err(Silence::NotSent) => {
                    return Answer {
                        refused: true,
                        ..Answer::broken(Outcome::Fail, value, "the node is not running")
                    };
                }
                Err(Silence::Ended) => return Answer::broken(open, value, "the run ended before the reply"),
                Err(Silence::TimedOut(stray)) => {
                    let stray = stray.map(|stray| format!(", only {stray} without its `in_reply_to`"));
                    let error = format!(
                        "no reply within {}{}",
                        humantime::format_duration(timeout),
                        stray.unwrap_or_default()
                    );
                    return Answer::broken(open, value, error);
                }
            };
            let refuse = |error| Answer {
                raw: Some(answer::quote(body.as_bytes())),
                ..Answer::broken(open, value, error)
            };
            let answer = match nodes.dialect.reply(&question, (op, value), &body) {
                Reply::Ok(Some(steps)) if nodes.zero_is_null && op.output == Shape::Steps => {
                    Answer::ok(without_zeros(steps, nodes, place), None)
                }
                Reply::Ok(output) => Answer::ok(output.unwrap_or_else(|| value.clone()), None),
                Reply::Error { text, is_definite: true } => {
                    Answer::broken(Outcome::Fail, value, text).refusal()
                }
                Reply::Error { text, .. } => Answer::broken(open, value, text),
                Reply::Malformed(why) => refuse(format!("the reply has the wrong form: {why}")),
                Reply::Mismatched(why) => Answer {
                    fields: Some(serde_json::json!({ MISMATCHED: why }).to_string()),
                    ..refuse(format!("the reply does not match its request: {why}"))
                },
            };
            if let Some(exchange) = exchange {
                exchange.answered = Some(body);
            }
            Answer { answered: true, ..answer }
        })
    }

    fn timeout(&self) -> Duration {
        self.timeout
    }

    fn ready(&mut self) -> BoxFuture<'_, Result<(), String>> {
        let is_ready = self.nodes.router.is_ready(self.place);
        Box::pin(async move { is_ready.then_some(()).ok_or_else(|| "it has not answered `init`".to_owned()) })
    }

    fn disconnect(&mut self) {
        self.caller.take().into_iter().for_each(|caller| self.nodes.retire(self.place, caller));
    }
}

/// The steps of a transaction with null for each 0 that it has read. Go's maps return that for a key without a value.
fn without_zeros(output: Value, nodes: &RoutedNodes, place: usize) -> Value {
    let mut steps = Step::all(&output).unwrap_or_default();
    let zeros = steps.iter_mut().filter(|step| !step.writes() && step.value == Value::int(0));
    if zeros.map(|step| step.value = Value::Nil).count() == 0 {
        return output;
    }
    let what = "read 0 from a key, which nobody writes. It was taken for null, the value of a key that was not written; with --strict it is a violation";
    nodes.router.remark(place, what);
    Step::list(&steps)
}

impl Drop for MaelstromClient {
    fn drop(&mut self) {
        self.disconnect();
    }
}
