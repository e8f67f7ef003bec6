//! A node for each of Maelstrom's workloads: one JSON message a line on standard input and output.
//!
//! Sets and counters only grow, so their nodes answer at once and gossip ([`grow`]). Registers, logs and transactions need
//! one order of all requests, which the nodes agree on through the service `lin-kv` ([`ordered`]).

pub mod bug;
mod gossip;
mod grow;
mod ordered;
mod state;
#[cfg(test)]
mod tests;
mod wire;
pub mod workload;

use std::io::{self, BufRead as _, Write as _};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use serde_json::json;

use self::bug::Bug;
use self::grow::Growing;
use self::ordered::Ordered;
use self::wire::{Message, Server, Wire};
use self::workload::Workload;

/// The time between two ticks, in which the hub of the gossip collects what it passes on.
const TICK: Duration = Duration::from_millis(100);

/// Serves until standard input ends.
///
/// # Errors
/// Standard output cannot be written.
pub fn run(workload: Workload, bug: Option<Bug>) -> io::Result<()> {
    let (lines, inbox) = mpsc::channel();
    std::thread::spawn(move || {
        io::stdin().lock().lines().map_while(Result::ok).try_for_each(|line| lines.send(line))
    });
    let (mut node, mut out) = (Node::new(workload, bug), io::stdout().lock());
    let mut tick_at = Instant::now() + TICK;
    loop {
        match inbox.recv_timeout(tick_at.saturating_duration_since(Instant::now())) {
            Ok(line) => match serde_json::from_str(&line) {
                Ok(message) => node.receive(&message),
                Err(error) => say!("ignored a line that is no message: {error}"),
            },
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return Ok(()),
        }
        if Instant::now() >= tick_at {
            tick_at = Instant::now() + TICK;
            node.tick();
        }
        let text: String = node.wire.outbox.drain(..).map(|message| format!("{message}\n")).collect();
        out.write_all(text.as_bytes()).and_then(|()| out.flush())?;
    }
}

struct Node {
    workload: Workload,
    bug: Option<Bug>,
    wire: Wire,
    /// `None` until `init`.
    server: Option<Box<dyn Server>>,
}

impl Node {
    fn new(workload: Workload, bug: Option<Bug>) -> Self {
        Self { workload, bug, wire: Wire::new(), server: None }
    }

    fn receive(&mut self, message: &Message) {
        match (message.kind(), &mut self.server) {
            ("init", _) => {
                self.wire.init(&message.body);
                self.server = Some(match self.workload {
                    Workload::Echo | Workload::UniqueIds => Box::new(Alone { bug: self.bug, ids: 0 }),
                    Workload::Broadcast | Workload::GSet | Workload::GCounter | Workload::PnCounter => {
                        Box::new(Growing::new(self.workload, self.bug, &self.wire))
                    }
                    Workload::LinKv | Workload::Kafka | Workload::TxnListAppend | Workload::TxnRwRegister => {
                        Box::new(Ordered::new(self.bug))
                    }
                });
                self.wire.reply(message, json!({}));
            }
            (_, Some(server)) => server.receive(message, &mut self.wire),
            // Peers repeat what matters.
            (_, None) => {}
        }
    }

    fn tick(&mut self) {
        self.server.iter_mut().for_each(|server| server.tick(&mut self.wire));
    }
}

/// Serves what needs no other node.
struct Alone {
    bug: Option<Bug>,
    /// The number of ids that this process has issued.
    ids: u64,
}

impl Server for Alone {
    fn receive(&mut self, message: &Message, wire: &mut Wire) {
        let answer = match (message.kind(), &message.body["echo"]) {
            ("echo", serde_json::Value::String(text)) if self.bug == Some(Bug::CutsEcho) => {
                json!({ "echo": text.split(' ').next() })
            }
            ("echo", echo) => json!({ "echo": echo }),
            ("generate", _) => {
                self.ids += 1;
                match self.bug {
                    Some(Bug::IdsWithoutNode) => json!({ "id": self.ids }),
                    _ => json!({ "id": [wire.life, self.ids] }),
                }
            }
            _ => return wire.refuse(message),
        };
        wire.reply(message, answer);
    }
}
