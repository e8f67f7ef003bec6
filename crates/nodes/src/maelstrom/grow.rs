//! Broadcasts, sets and counters: each is a set that only grows, of elements or of additions.

use serde_json::{Value as Json, json};

use super::bug::Bug;
use super::gossip::Gossip;
use super::wire::{Message, Server, Wire};
use super::workload::Workload;

pub struct Growing {
    workload: Workload,
    bug: Option<Bug>,
    gossip: Gossip,
    /// What clients have added at this process.
    own: Vec<Json>,
}

impl Growing {
    pub fn new(workload: Workload, bug: Option<Bug>, wire: &Wire) -> Self {
        Self { workload, bug, gossip: Gossip::new(wire, bug != Some(Bug::NoRetry)), own: Vec::new() }
    }

    fn is_counter(&self) -> bool {
        matches!(self.workload, Workload::GCounter | Workload::PnCounter)
    }

    /// An amount, followed by what tells it from equal ones.
    fn addition(&self, delta: i64, wire: &Wire) -> Json {
        match self.bug {
            Some(Bug::MergesEqualAdds) => json!([delta]),
            Some(Bug::DropsDecrements) => json!([delta.max(0), wire.life, self.own.len()]),
            _ => json!([delta, wire.life, self.own.len()]),
        }
    }

    fn read(&self) -> Json {
        let items = self.gossip.items.iter();
        if self.is_counter() {
            return json!({ "value": items.filter_map(|addition| addition[0].as_i64()).fold(0, i64::wrapping_add) });
        }
        let again = self.own.iter().filter(|_| self.bug == Some(Bug::ListsTwice));
        let name = if self.workload == Workload::Broadcast { "messages" } else { "value" };
        json!({ name: items.chain(again).collect::<Vec<_>>() })
    }
}

impl Server for Growing {
    fn receive(&mut self, message: &Message, wire: &mut Wire) {
        let body = &message.body;
        let item = match message.kind() {
            "gossip" | "gossip_ok" => return self.gossip.receive(message, wire),
            // The suggested neighbours would need more hops than the hub.
            "topology" => return wire.reply(message, json!({})),
            "read" => return wire.reply(message, self.read()),
            "broadcast" => body["message"].clone(),
            "add" if self.is_counter() => self.addition(body["delta"].as_i64().unwrap_or(0), wire),
            "add" => body["element"].clone(),
            _ => return wire.refuse(message),
        };
        self.own.push(item.clone());
        self.gossip.add(item, wire);
        wire.reply(message, json!({}));
    }

    fn tick(&mut self, wire: &mut Wire) {
        self.gossip.tick(wire);
    }
}
