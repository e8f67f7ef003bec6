//! Messages, and what a node knows of itself.

use serde::Deserialize;
use serde_json::{Value as Json, json};

use crate::random;

const NOT_SUPPORTED: u64 = 10;
pub const KEY_MISSING: u64 = 20;
pub const PRECONDITION_FAILED: u64 = 22;

#[derive(Clone, Debug, Deserialize)]
pub struct Message {
    pub src: String,
    pub body: Json,
}

impl Message {
    pub fn kind(&self) -> &str {
        self.body["type"].as_str().unwrap_or_default()
    }
}

/// What serves a workload.
pub trait Server {
    fn receive(&mut self, message: &Message, wire: &mut Wire);

    fn tick(&mut self, _wire: &mut Wire) {}
}

pub struct Wire {
    pub id: String,
    /// All nodes, this one included.
    pub ids: Vec<String>,
    /// The name of this process, which no other has, even of the same node.
    pub life: String,
    pub outbox: Vec<Json>,
    /// It begins at a random number, so that a reply to an earlier process of the node fits no request of this one.
    last_msg_id: u64,
}

impl Wire {
    pub fn new() -> Self {
        let last_msg_id = random::below(1 << 48);
        Self { id: String::new(), ids: Vec::new(), life: String::new(), outbox: Vec::new(), last_msg_id }
    }

    pub fn init(&mut self, body: &Json) {
        self.id = body["node_id"].as_str().unwrap_or_default().to_owned();
        self.ids = Vec::deserialize(&body["node_ids"]).unwrap_or_default();
        self.life = format!("{}-{:x}", self.id, random::below(1 << 48));
    }

    pub fn send(&mut self, dest: &str, body: Json) {
        let mut message = json!({ "src": self.id, "dest": dest });
        message["body"] = body;
        self.outbox.push(message);
    }

    /// Sends a request, and returns its `msg_id`.
    pub fn ask(&mut self, dest: &str, mut body: Json) -> u64 {
        self.last_msg_id += 1;
        body["msg_id"] = self.last_msg_id.into();
        self.send(dest, body);
        self.last_msg_id
    }

    /// Answers a request. Without a `type` in `body`, it has succeeded.
    pub fn reply(&mut self, request: &Message, mut body: Json) {
        if body.get("type").is_none() {
            body["type"] = format!("{}_ok", request.kind()).into();
        }
        body["in_reply_to"] = request.body["msg_id"].clone();
        self.send(&request.src, body);
    }

    /// Answers a request of an unknown type.
    pub fn refuse(&mut self, message: &Message) {
        if message.body.get("in_reply_to").is_none() && message.body.get("msg_id").is_some() {
            self.reply(message, unsupported(&message.body));
        }
    }
}

pub fn error(code: u64, text: &str) -> Json {
    json!({ "type": "error", "code": code, "text": text })
}

pub fn unsupported(request: &Json) -> Json {
    error(NOT_SUPPORTED, &format!("the node was started for a workload without {}", request["type"]))
}
