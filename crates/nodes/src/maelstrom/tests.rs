//! Three nodes and the service `lin-kv` on a network that reorders, and that loses and repeats messages between nodes.

use std::collections::HashMap;

use histories::seed::Rng;
use serde_json::{Value as Json, json};

use super::wire::Message;
use super::{Node, Workload};

const IDS: [&str; 3] = ["n0", "n1", "n2"];

struct Net {
    workload: Workload,
    nodes: Vec<Node>,
    rng: Rng,
    underway: Vec<Json>,
    stored: HashMap<Json, Json>,
    replies: Vec<Json>,
}

impl Net {
    fn new(workload: Workload, seed: u64) -> Self {
        let (nodes, rng) = (IDS.map(|_| Node::new(workload, None)).into(), Rng::new(seed, "net"));
        let mut net =
            Self { workload, nodes, rng, underway: Vec::new(), stored: HashMap::new(), replies: Vec::new() };
        (0..IDS.len()).for_each(|place| net.restart(place));
        net
    }

    fn restart(&mut self, place: usize) {
        self.nodes[place] = Node::new(self.workload, None);
        self.ask(place, json!({ "type": "init", "node_id": IDS[place], "node_ids": IDS }));
        self.nodes[place].wire.outbox.clear();
    }

    fn ask(&mut self, place: usize, body: Json) {
        self.nodes[place].receive(&Message { src: "c0".into(), body });
    }

    fn run(&mut self, steps: u32) {
        for step in 0..steps {
            for node in &mut self.nodes {
                if step % 10 == 0 {
                    node.tick();
                }
                self.underway.append(&mut node.wire.outbox);
            }
            if !self.underway.is_empty() {
                let message = self.underway.swap_remove(self.rng.below(self.underway.len() as u64) as usize);
                self.deliver(&message);
            }
        }
    }

    fn deliver(&mut self, message: &Json) {
        let (src, body) = (message["src"].as_str().unwrap(), &message["body"]);
        if let Some(place) = IDS.iter().position(|id| message["dest"] == *id) {
            let times = if IDS.contains(&src) { [0, 1, 1, 2][self.rng.below(4) as usize] } else { 1 };
            (0..times)
                .for_each(|_| self.nodes[place].receive(&Message { src: src.into(), body: body.clone() }));
        } else if message["dest"] == "lin-kv" {
            let mut reply = match (body["type"] == "read", self.stored.get(&body["key"])) {
                (true, Some(value)) => json!({ "type": "read_ok", "value": value }),
                (true, None) => json!({ "type": "error", "code": 20 }),
                (false, Some(_)) => json!({ "type": "error", "code": 22 }),
                (false, None) => {
                    self.stored.insert(body["key"].clone(), body["to"].clone());
                    json!({ "type": "cas_ok" })
                }
            };
            reply["in_reply_to"] = body["msg_id"].clone();
            self.underway.push(json!({ "src": "lin-kv", "dest": src, "body": reply }));
        } else {
            self.replies.push(body.clone());
        }
    }
}

#[test]
fn counters_agree_after_each_node_has_started_empty() {
    for seed in 0..20 {
        let mut net = Net::new(Workload::PnCounter, seed);
        for round in 0..3 {
            for delta in [3, 3, -1] {
                (0..3).for_each(|place| net.ask(place, json!({ "type": "add", "delta": delta })));
                net.run(5);
            }
            net.run(2000);
            net.restart(round);
        }
        net.run(2000);
        net.replies.clear();
        (0..3).for_each(|place| net.ask(place, json!({ "type": "read" })));
        net.run(100);
        assert_eq!(
            net.replies.iter().map(|reply| &reply["value"]).collect::<Vec<_>>(),
            [45; 3],
            "seed {seed}"
        );
    }
}

#[test]
fn each_message_gets_its_own_offset_across_a_restart() {
    for seed in 0..20 {
        let mut net = Net::new(Workload::Kafka, seed);
        for msg in 0..30 {
            if msg == 15 {
                net.run(2000);
                net.restart(0);
            }
            net.ask(msg % 3, json!({ "type": "send", "key": "1", "msg": msg }));
            net.run(3);
        }
        net.run(2000);
        let mut offsets: Vec<u64> = net.replies.iter().filter_map(|reply| reply["offset"].as_u64()).collect();
        offsets.sort_unstable();
        assert_eq!(offsets, (0..30).collect::<Vec<_>>(), "seed {seed}");
    }
}
