//! The nodes behind the router, as all their clients know them: how they are introduced, and why one is silent.

use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde_json::{Value as Json, json};

use super::dialect::{Dialect, Question, Reply};
use super::topology::Topology;
use network::router::{Conduct, Router, quoted};

/// Messages from other nodes wait this long at most for a node's introduction to end. It may be waiting for one of them.
const HELD_FOR: Duration = Duration::from_secs(3);

#[derive(Debug)]
pub struct RoutedNodes {
    pub router: Arc<Router>,
    pub ids: Vec<String>,
    pub(super) dialect: Dialect,
    topology: Topology,
    /// Whether a transaction that reads 0 has read a key without a value.
    pub(super) zero_is_null: bool,
    /// For each node: clients that have ended, and whose ids the next ones take.
    ended: Mutex<Vec<Vec<Caller>>>,
}

/// A client, as nodes know it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Caller {
    number: u64,
    /// That of its last request.
    pub msg_id: u64,
}

/// Why there is no reply.
pub(super) enum Silence {
    NotSent,
    /// The run is ending.
    Ended,
    /// With the last message for the client that answers none of its requests.
    TimedOut(Option<String>),
}

impl RoutedNodes {
    pub fn new(
        router: &Arc<Router>,
        ids: &[String],
        dialect: Dialect,
        topology: Topology,
        zero_is_null: bool,
    ) -> Arc<Self> {
        let ended = Mutex::new(vec![Vec::new(); ids.len()]);
        Arc::new(Self {
            router: Arc::clone(router),
            ids: ids.to_vec(),
            dialect,
            topology,
            zero_is_null,
            ended,
        })
    }

    fn new_caller(&self) -> Caller {
        Caller { number: self.router.new_client(), msg_id: 0 }
    }

    pub(super) fn caller(&self, node: usize) -> Caller {
        self.ended.lock()[node].pop().unwrap_or_else(|| self.new_caller())
    }

    pub(super) fn retire(&self, node: usize, caller: Caller) {
        if self.dialect.keeps_ids() {
            self.ended.lock()[node].push(caller);
        }
    }

    /// Sends `question` with the caller's next `msg_id`, and returns the body of the reply if it comes before `end`.
    pub(super) async fn call(
        &self,
        (node, caller): (usize, &mut Caller),
        question: &Question,
        end: Pin<&mut impl Future<Output = ()>>,
    ) -> Result<String, Silence> {
        caller.msg_id += 1;
        let body = question.body(caller.msg_id);
        let mut request =
            self.router.ask(caller.number, node, caller.msg_id, &body).ok_or(Silence::NotSent)?;
        tokio::select! {
            biased;
            reply = request.reply() => return reply.ok_or(Silence::Ended),
            () = end => {}
        }
        let Some((sender, stray)) = request.give_up() else { return Err(Silence::TimedOut(None)) };
        let (parsed, shown) = (serde_json::from_str(&stray).unwrap_or(Json::Null), quoted(stray.as_bytes()));
        if question.is_answered_by(&parsed) {
            let lack = match parsed.get("in_reply_to") {
                None => "has no `in_reply_to`".to_owned(),
                Some(other) => format!("has {} as `in_reply_to`", quoted(other.to_string().as_bytes())),
            };
            let what = format!(
                "answered `{}` with {shown}, which {lack}: a client takes a reply only if that is the `msg_id` of its request, here {}",
                question.r#type, caller.msg_id
            );
            self.router.blame(sender, what);
        }
        Err(Silence::TimedOut(Some(shown)))
    }

    /// Sends `init` to a node that was just started and, as soon as that is answered, `topology`. Then it is ready. If that has
    /// not happened by `end`, which is `within` from now, it has made a slip.
    pub async fn introduce(&self, node: usize, within: Duration, end: impl Future<Output = ()>) {
        let began = Instant::now();
        let init = json!({"node_id": self.ids[node], "node_ids": self.ids});
        let mut questions = vec![Question { r#type: "init", members: init, output: None }];
        if self.dialect == Dialect::Broadcast {
            let members = json!({"topology": self.topology.of(&self.ids)});
            questions.push(Question { r#type: "topology", members, output: None });
        }
        let mut end = pin!(async {
            let release = async {
                tokio::time::sleep(HELD_FOR).await;
                self.router.introduced(node, false);
                std::future::pending().await
            };
            tokio::select! {
                () = end => {}
                () = release => {}
            }
        });
        for question in questions {
            let (asked, before) = (question.r#type, self.router.conduct(node).last_line);
            let reply = match self.call((node, &mut self.new_caller()), &question, end.as_mut()).await {
                Ok(reply) => reply,
                Err(Silence::NotSent | Silence::Ended) => return,
                Err(Silence::TimedOut(_)) => {
                    let why = silence(self.router.conduct(node), before.as_deref(), asked);
                    let more = match began.elapsed().saturating_sub(within).as_secs() {
                        0 => String::new(),
                        seconds => format!(" (and {seconds}s more, for a busy machine)"),
                    };
                    let within = humantime::format_duration(within);
                    return self.router.blame(
                        node,
                        format!("did not answer `{asked}` with `{asked}_ok` within {within}{more}: {why}"),
                    );
                }
            };
            let shown = quoted(reply.as_bytes());
            match question.output_of(&reply) {
                Ok(_) | Err(Reply::Ok(_)) => {}
                Err(Reply::Malformed(_)) if asked == "init" => {}
                Err(Reply::Malformed(why)) => self.router.remark(
                    node,
                    &format!("answered with {shown}, although {why}; Maelstrom ends a test for that"),
                ),
                Err(Reply::Error { .. } | Reply::Mismatched(_)) => {
                    return self.router.blame(
                        node,
                        format!("answered `{asked}` with {shown}, where `{asked}_ok` is expected"),
                    );
                }
            }
        }
        self.router.introduced(node, true);
    }
}

/// What a node has printed instead of a reply. `before`: its last line when it was asked.
fn silence(conduct: Conduct, before: Option<&str>, asked: &str) -> String {
    match (conduct.unfinished, conduct.last_line.filter(|line| Some(line.as_str()) != before)) {
        (Some(text), _) => format!("it printed {text} without a line end, which every message needs"),
        (None, Some(line)) => format!("the last line that it printed is {line}"),
        (None, None) if asked != "init" => {
            format!("it answered `init` and has printed nothing since; does it handle the type `{asked}`?")
        }
        (None, None) => {
            "nothing came from its standard output, which must be flushed after each message".to_owned()
        }
    }
}
