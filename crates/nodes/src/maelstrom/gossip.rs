//! Spreads a growing set of items to all nodes, through the first one as a hub.
//!
//! An item takes two hops, and the hub sends each node one batch a tick. Each node lists the items in the order in which it
//! learned them, and repeats to a peer what that has not acknowledged. A peer that starts anew is sent everything again.

use std::collections::{BTreeMap, HashSet};

use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};

use super::wire::{Message, Wire};

/// After so many ticks without an acknowledgement, items are sent again.
const RETRY_TICKS: u32 = 5;

pub struct Gossip {
    pub items: Vec<Json>,
    known: HashSet<Json>,
    peers: BTreeMap<String, Peer>,
    is_hub: bool,
    retries: bool,
}

#[derive(Default)]
struct Peer {
    /// Its processes that were heard of, the current one last.
    lives: Vec<String>,
    /// How many of the items it has, and how many it was sent.
    acknowledged: usize,
    sent: usize,
    /// Whether it knows of this process.
    is_greeted: bool,
    /// The ticks until it is sent something again.
    patience: u32,
}

/// The items from `start` to `end` of the process `of`. An acknowledgement repeats it.
#[derive(Deserialize, Serialize)]
struct Span {
    of: String,
    start: usize,
    end: usize,
}

impl Gossip {
    pub fn new(wire: &Wire, retries: bool) -> Self {
        let is_hub = wire.ids.first() == Some(&wire.id);
        let peers = wire.ids.iter().take(if is_hub { usize::MAX } else { 1 }).filter(|id| **id != wire.id);
        let peers = peers.map(|id| (id.clone(), Peer::default())).collect();
        Self { items: Vec::new(), known: HashSet::new(), peers, is_hub, retries }
    }

    pub fn add(&mut self, item: Json, wire: &mut Wire) {
        self.learn(item);
        if !self.is_hub {
            self.send(wire);
        }
    }

    fn learn(&mut self, item: Json) {
        if self.known.insert(item.clone()) {
            self.items.push(item);
        }
    }

    pub fn tick(&mut self, wire: &mut Wire) {
        self.peers.values_mut().for_each(|peer| peer.patience = peer.patience.saturating_sub(1));
        self.send(wire);
    }

    fn send(&mut self, wire: &mut Wire) {
        let end = self.items.len();
        for (id, peer) in &mut self.peers {
            let is_overdue = peer.patience == 0 && (peer.acknowledged < end || !peer.is_greeted);
            if peer.sent < end || is_overdue {
                let span = Span { of: wire.life.clone(), start: peer.acknowledged, end };
                let items = &self.items[span.start..];
                wire.send(
                    id,
                    json!({ "type": "gossip", "life": wire.life, "span": span, "messages": items }),
                );
                (peer.sent, peer.patience) = (end, RETRY_TICKS);
                if !self.retries {
                    peer.acknowledged = end;
                }
            }
        }
    }

    /// Takes a `gossip` or a `gossip_ok`.
    pub fn receive(&mut self, message: &Message, wire: &mut Wire) {
        let body = &message.body;
        let (Some(life), Ok(span)) = (body["life"].as_str(), Span::deserialize(&body["span"])) else {
            return;
        };
        let had = self.items.len();
        body["messages"].as_array().into_iter().flatten().for_each(|item| self.learn(item.clone()));
        let Some(peer) = self.peers.get_mut(&message.src) else { return };
        if !peer.lives.iter().any(|known| known == life) {
            (peer.acknowledged, peer.sent) = (0, 0);
            peer.lives.push(life.to_owned());
        }
        if peer.lives.last().is_none_or(|current| current != life) {
            // It was delayed, and its sender has ended since.
            return;
        }
        if message.kind() == "gossip" {
            // It need not be told its own news.
            if peer.acknowledged == had {
                (peer.acknowledged, peer.sent) = (self.items.len(), self.items.len());
            }
            wire.send(&message.src, json!({ "type": "gossip_ok", "life": wire.life, "span": span }));
        } else if span.of == wire.life {
            peer.is_greeted = true;
            if span.start <= peer.acknowledged {
                peer.acknowledged = peer.acknowledged.max(span.end.min(had));
                peer.sent = peer.sent.max(peer.acknowledged);
            }
        }
    }
}
