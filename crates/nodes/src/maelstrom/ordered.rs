//! A replicated state machine whose log is in the service `lin-kv`, one batch of requests under each key.
//!
//! A node tries to create the next key with its waiting requests. If another one was faster, it reads what it has missed, and
//! tries again. Every node performs every request, in the order of the log, and answers its own. So partitions between nodes
//! do no harm, and a node that starts empty finds everything in the service.

use std::collections::{BTreeMap, HashMap, HashSet};

use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};

use super::bug::Bug;
use super::state::State;
use super::wire::{KEY_MISSING, Message, Server, Wire};

const SERVICE: &str = "lin-kv";
/// After so many ticks without its answers, the service is asked again.
const RETRY_TICKS: u32 = 30;
/// The fewest and the most batches that are read at a time.
const WINDOW: (u64, u64) = (2, 256);

#[derive(Clone, Deserialize, Serialize)]
struct Batch {
    by: String,
    /// By an id, as a request may be in two batches.
    requests: BTreeMap<String, Json>,
}

#[derive(Default)]
pub struct Ordered {
    bug: Option<Bug>,
    state: State,
    /// The place in the log of the first batch that is not performed, and the author of the one before.
    next: u64,
    last_author: String,
    /// Batches after that.
    ahead: BTreeMap<u64, Batch>,
    performed: HashSet<String>,
    /// The requests that are not in the log yet, also those of other nodes.
    proposals: BTreeMap<String, Json>,
    /// Those of this node's clients.
    waiting: HashMap<String, Message>,
    received: u64,
    /// The open questions to the service by `msg_id`: the place in the log, and the batch if it is to be put there.
    asked: HashMap<u64, (u64, Option<Batch>)>,
    patience: u32,
    /// While it lags: how many batches it reads next.
    window: Option<u64>,
}

impl Ordered {
    pub fn new(bug: Option<Bug>) -> Self {
        Self { bug, state: State::new(bug), ..Self::default() }
    }

    fn skips_log(&self, message: &Message) -> bool {
        let steps = message.body["txn"].as_array();
        match self.bug {
            Some(Bug::NeverReplicates) => true,
            Some(Bug::LocalCommits) => message.kind() == "commit_offsets",
            Some(Bug::LocalReads) => {
                message.kind() == "read" || steps.is_some_and(|steps| steps.iter().all(|step| step[0] == "r"))
            }
            _ => false,
        }
    }

    fn answered(&mut self, message: &Message, wire: &mut Wire) {
        let body = &message.body;
        let Some((place, batch)) = body["in_reply_to"].as_u64().and_then(|id| self.asked.remove(&id)) else {
            return;
        };
        match (message.kind(), batch) {
            ("cas_ok", Some(batch)) => drop(self.ahead.insert(place, batch)),
            ("read_ok", _) => {
                self.ahead.extend(Batch::deserialize(&body["value"]).map(|batch| (place, batch)))
            }
            (_, None) if body["code"] == KEY_MISSING => self.window = None,
            (_, None) => {}
            (_, Some(_)) => {
                self.window = Some(WINDOW.0);
                // A busy node is a round trip ahead each time, so this one might never get a place by itself.
                if !self.last_author.is_empty() && self.last_author != wire.id {
                    wire.send(&self.last_author, json!({ "type": "propose", "requests": self.proposals }));
                }
            }
        }
        while let Some(Batch { by, requests }) = self.ahead.remove(&self.next) {
            (self.next, self.last_author) = (self.next + 1, by);
            for (id, request) in requests.into_iter().filter(|(id, _)| self.performed.insert(id.clone())) {
                let answer = self.state.perform(&request);
                self.proposals.remove(&id);
                if let Some(asked) = self.waiting.remove(&id) {
                    wire.reply(&asked, answer);
                }
            }
        }
    }

    /// Asks the service the next question, if there is one to ask.
    fn advance(&mut self, wire: &mut Wire) {
        if !self.asked.is_empty() || self.proposals.is_empty() {
            return;
        }
        self.patience = RETRY_TICKS;
        if let Some(window) = self.window {
            for place in self.next..self.next + window {
                self.asked.insert(wire.ask(SERVICE, json!({ "type": "read", "key": place })), (place, None));
            }
            self.window = Some(WINDOW.1.min(2 * window));
        } else {
            let batch = Batch { by: wire.id.clone(), requests: self.proposals.clone() };
            let create = json!({ "type": "cas", "key": self.next, "from": null, "to": batch, "create_if_not_exists": true });
            self.asked.insert(wire.ask(SERVICE, create), (self.next, Some(batch)));
        }
    }
}

impl Server for Ordered {
    fn receive(&mut self, message: &Message, wire: &mut Wire) {
        if message.src == SERVICE {
            self.answered(message, wire);
        } else if message.kind() == "propose" {
            let requests =
                BTreeMap::<String, Json>::deserialize(&message.body["requests"]).unwrap_or_default();
            self.proposals.extend(requests.into_iter().filter(|(id, _)| !self.performed.contains(id)));
        } else if self.skips_log(message) {
            wire.reply(message, self.state.perform(&message.body));
        } else {
            self.received += 1;
            let id = format!("{}-{}", wire.life, self.received);
            self.proposals.insert(id.clone(), message.body.clone());
            self.waiting.insert(id, message.clone());
        }
        self.advance(wire);
    }

    fn tick(&mut self, wire: &mut Wire) {
        self.patience = self.patience.saturating_sub(1);
        if self.patience == 0 {
            self.asked.clear();
            self.advance(wire);
        }
    }
}
