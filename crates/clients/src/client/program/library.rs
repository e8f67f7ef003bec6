//! A node that is its own client program: a library behind the lines of JSON (`docs/guides/client-programs.md`).
//!
//! The process is a node like any other, so only faults end it and start it again. Nothing but its [`Conduct`] outlives it.
//!
//! | event | outcome |
//! |---|---|
//! | it is down, or has not answered `ready` yet | `fail` |
//! | no answer in time, or it ends | `info`; `fail` if the operation changes nothing |
//! | it breaks the protocol | the same, and the run ends |

use std::io::PipeWriter;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde_json::Value as Json;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::timeout;

use super::conduct::{Conduct, Mistake};
use super::life::Life;
use super::mixed::MixedOutput;
use super::stream::Teller;
use super::words::{self, NodeAddress, Question};
use crate::client::http::RequestError;
use crate::client::performing::READY;
use crate::client::protocol::Protocol;

/// The value of `client.protocol` for such nodes.
pub const JSON_LINES: &str = "json-lines";

/// The standard input and output of one node, across restarts. All its clients share them.
#[derive(Debug)]
pub struct Library {
    /// All nodes, as this one reaches them.
    pub(super) nodes: Vec<NodeAddress>,
    place: usize,
    /// The number of clients of the load. The processes of the harness's own probes follow theirs.
    pub(super) clients: u32,
    /// Never hears of an unanswered request: that a node is silent is for the checks to judge.
    pub(super) conduct: Conduct,
    runtime: Handle,
    process: Mutex<Option<Arc<Process>>>,
}

/// The process that was started last.
#[derive(Debug)]
struct Process {
    /// How many were started before it.
    number: u64,
    life: Life,
    output: Mutex<MixedOutput>,
    /// Whether it has answered `ready`; `None`: it still may.
    has_answered: watch::Sender<Option<bool>>,
}

impl Process {
    fn is_ready(&self) -> bool {
        *self.has_answered.borrow() == Some(true) && !self.life.has_ended()
    }
}

impl Library {
    /// The node with index `place` among `nodes`, which has not been started yet. Requests are written by tasks on `runtime`.
    pub fn new(
        nodes: Vec<NodeAddress>,
        place: usize,
        clients: u32,
        protocol: &Protocol,
        runtime: &Handle,
    ) -> Arc<Self> {
        let conduct = Conduct::new(protocol, Duration::MAX, Duration::MAX);
        Arc::new(Self { nodes, place, clients, conduct, runtime: runtime.clone(), process: Mutex::default() })
    }

    /// The node is about to be started for the (`number` + 1)th time, with this standard input. It gets `init` and `ready`.
    pub fn opened(&self, number: u64, input: PipeWriter) {
        let _entered = self.runtime.enter();
        // If this fails, the input is closed, and so the node ends.
        let process = Life::new(input, &words::init(&self.nodes)).ok().map(|life| {
            Arc::new(Process {
                number,
                life,
                output: Mutex::default(),
                has_answered: watch::Sender::new(None),
            })
        });
        if let Some(before) = std::mem::replace(&mut *self.process.lock(), process.clone()) {
            before.life.close(ENDED);
        }
        let Some(process) = process else { return };
        let (prober, node) = (u64::from(self.clients) + self.place as u64, self.id().to_owned());
        self.runtime.spawn(async move {
            let answer = process.life.ask(&Question::plain(prober, &node, READY.f), None, None).await;
            process.has_answered.send_replace(Some(answer.is_ok()));
        });
    }

    /// That process has printed these bytes. Returns those that are no answers, for its log. Must not be called by a task, as it
    /// waits for a watcher that is behind with its events.
    pub fn printed(&self, number: u64, bytes: &[u8]) -> Vec<u8> {
        let Some(process) = self.process().filter(|process| process.number == number) else {
            return Vec::new();
        };
        let mut sorted = process.output.lock().sort(bytes);
        for (line, json) in sorted.objects {
            match process.life.hand_over(json, &line) {
                // Nobody listens to a subscription that was confirmed too late.
                Ok(Some((teller, told))) => drop(teller.blocking_send(told)),
                Ok(None) => {}
                Err(what) => self.blame(what),
            }
        }
        if let Some(what) = sorted.flood.take() {
            self.blame(what);
        }
        sorted.text
    }

    /// All output of that process has been read.
    pub fn closed(&self, number: u64) {
        if let Some(process) = self.process().filter(|process| process.number == number) {
            process.life.close(ENDED);
        }
    }

    /// Closes the node's standard input, and hears nothing more of its process.
    pub fn hang_up(&self) {
        self.process.lock().take().iter().for_each(|process| process.life.close(ENDED));
    }

    /// Whether the node runs, and has answered `ready`.
    pub fn is_ready(&self) -> bool {
        self.process().is_some_and(|process| process.is_ready())
    }

    /// Waits up to `within` for the answer to `ready`. `Some(false)`: none will come; `None`: it still may.
    pub async fn ready(&self, within: Duration) -> Option<bool> {
        let Some(process) = self.process() else { return Some(false) };
        let mut changes = process.has_answered.subscribe();
        *timeout(within, changes.wait_for(Option::is_some)).await.ok()?.ok()?
    }

    /// What the node has done instead of answering `ready`.
    pub fn silence(&self) -> String {
        let Some(process) = self.process().filter(|process| !process.life.has_ended()) else {
            return "it has ended, or closed its output".to_owned();
        };
        if process.life.is_starting() {
            return "it has not read its standard input, where `init` and the request `ready` wait"
                .to_owned();
        }
        let instead = process.output.lock().last_words();
        format!(
            "it has not answered `ready`, the line after `init`: {instead}. It must print a JSON object with the `id` of each \
             request on a line of its own, and flush its standard output"
        )
    }

    /// The first mistake so far. It is a single line that the node has printed; nothing adds up to one.
    pub fn mistake(&self) -> Option<&Mistake> {
        self.conduct.mistake()
    }

    /// Also finds the mistake that shows only in the end: reads that were `ok`, and never had a `value`.
    pub fn conclude(&self) -> Option<&Mistake> {
        self.conduct.conclude();
        self.mistake()
    }

    pub fn id(&self) -> &str {
        &self.nodes[self.place].id
    }

    /// Sends a request, and returns the answer `within` that time. `line`, `teller`: as for [`Life::ask`].
    pub(super) async fn ask(
        &self,
        question: &Question<'_>,
        within: Duration,
        line: Option<&mut String>,
        teller: Option<Teller>,
    ) -> Result<Json, RequestError> {
        let process = match self.process().filter(|process| !process.life.has_ended()) {
            Some(process) if process.is_ready() => process,
            Some(_) => return Err(RequestError::Refused("the node is starting".into())),
            None => return Err(RequestError::Refused("the node is not running".into())),
        };
        match timeout(within, process.life.ask(question, line, teller)).await {
            Ok(reply) => reply.map_err(RequestError::NoAnswer),
            Err(_) => Err(RequestError::late(true, within)),
        }
    }

    /// Notes a mistake, after which this process is asked nothing more.
    pub(super) fn blame(&self, what: String) {
        self.conduct.blame(what, Vec::new());
        if let Some(process) = self.process() {
            process.life.close("the node has made a mistake");
        }
    }

    fn process(&self) -> Option<Arc<Process>> {
        self.process.lock().clone()
    }
}

const ENDED: &str = "the node ended before it answered";
