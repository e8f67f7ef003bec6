//! Simulates a run: the generators and final operations of a load against three nodes, of which B is killed and restarted.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use histories::history::{History, Outcome, Value, reader};
use histories::seed::Rng;
use loads::{Effect, Inputs, Invoke, Load, Replica, Settings, Shape, Turn, Values};
use serde_json::{Value as Json, json};

use super::store::{Store, garbage};
use super::{Client, Saboteur};

const NODES: [&str; 3] = ["A", "B", "C"];
const CLIENTS: usize = 6;
const TURNS: u64 = 240;

struct Cluster {
    load: &'static Load,
    client: Client,
    saboteur: Saboteur,
    /// One for all nodes, unless they never replicate.
    stores: Vec<Store>,
    /// For each store, the time and the node of the last write of each key.
    versions: Vec<BTreeMap<String, Json>>,
    lives: [u64; 3],
    is_set_up: bool,
    ms: u64,
    lines: Vec<String>,
}

pub fn simulate(load: &'static Load, client: Client, saboteur: Saboteur) -> History {
    let copies = if saboteur == Saboteur::NeverReplicates { NODES.len() } else { 1 };
    let (stores, versions) = (vec![Store::default(); copies], vec![BTreeMap::new(); copies]);
    let mut cluster = Cluster {
        load,
        client,
        saboteur,
        stores,
        versions,
        lives: [0; 3],
        is_set_up: false,
        ms: 0,
        lines: Vec::new(),
    };
    let values = if client == Client::Maelstrom { Values::Small } else { Values::Unique };
    let settings =
        Settings { seed: 1, inputs: Inputs { values, ..Inputs::default() }, ..Settings::default() };
    let keys: Vec<Arc<str>> = ["k0", "k1"].map(Arc::from).into();

    cluster.event("run", None, json!({"nodes": NODES, "durability": "disk", "settle_within_ms": 500}));
    cluster.event("phase", None, json!("setup"));
    (0..NODES.len()).for_each(|node| cluster.start(node));
    for invoke in (load.setup)(&keys) {
        cluster.perform(0, 0, &invoke);
    }
    let first = cluster.stores[0].clone();
    cluster.stores.fill(first);
    cluster.is_set_up = true;

    cluster.event("phase", None, json!("main"));
    cluster.main_phase(&settings, &keys);
    cluster.event("phase", None, json!("heal"));
    cluster.event("phase", None, json!("settle"));
    cluster.settle(&settings, &settings.common.keys().unwrap_or(keys));
    cluster.event("phase", None, json!("done"));
    reader::read_from(cluster.lines.concat().as_bytes(), Path::new("simulated.jsonl")).unwrap()
}

impl Cluster {
    fn main_phase(&mut self, settings: &Settings, keys: &[Arc<str>]) {
        let of_client = |client| (self.load.generator)(&Settings { client, ..settings.clone() });
        let mut generators: Vec<_> = (0..CLIENTS as u32).map(of_client).collect();
        let mut mix: Vec<_> =
            self.load.default_mix.iter().flat_map(|(op, weight)| vec![*op; *weight as usize]).collect();
        // Maelstrom's registers are swapped too.
        mix.extend(
            self.load.ops.iter().filter(|op| op.effect == Effect::Swaps && self.client == Client::Maelstrom),
        );
        let mut rng = Rng::new(1, "turns");
        for number in 1..=TURNS {
            let mut draw = |count: usize| rng.below(count as u64) as usize;
            let (process, op) = (draw(CLIENTS), mix[draw(mix.len())]);
            let mut drawn: Vec<_> =
                (0..self.load.keys_per_turn).map(|_| keys[draw(keys.len())].clone()).collect();
            let turn = Turn::new(op, drawn.remove(0), number);
            let mut next = Some(generators[process].next(Turn { more_keys: drawn, ..turn }));
            while let Some(invoke) = next {
                let (outcome, output) = self.perform(process, process % NODES.len(), &invoke);
                generators[process].completed(&invoke, outcome, &output);
                next = generators[process].follow_up();
            }
            self.ms += 20;
            if number == 3 * TURNS / 4 {
                self.kill(1);
            } else if number == 7 * TURNS / 8 && self.saboteur == Saboteur::Crashes {
                let exit =
                    json!({"pid": 1, "signal": 6, "expected": false, "log": ["panic: index out of range"]});
                self.restart(2, exit);
            }
        }
    }

    fn settle(&mut self, settings: &Settings, keys: &[Arc<str>]) {
        self.ms += 500;
        let load = self.load;
        let mix: Vec<_> =
            load.default_mix.iter().map(|(op, _)| *op).chain(load.always.iter().copied()).collect();
        for node in 0..NODES.len() {
            let process = CLIENTS + node;
            if load.replica == Replica::Values && matches!(self.client, Client::Protocol | Client::Program) {
                self.snapshot(process, node);
            }
            for invoke in keys.iter().flat_map(|key| (load.final_ops)(key, &mix)) {
                for _ in 0..if load.replica == Replica::Drained { TURNS } else { 1 } {
                    if self.perform(process, node, &invoke).1.is_nil() {
                        break;
                    }
                }
            }
            for invoke in load.catch_up.map(|make| make(settings).round()).unwrap_or_default() {
                self.perform(process, node, &invoke);
            }
        }
        self.ms += 1;
        let end = json!({"how": "stuck", "missing": 0, "took_ms": 500, "unchanged_ms": 500, "starved_ms": 0, "look_ms": 5});
        self.event("settled", None, end);
    }

    fn perform(&mut self, process: usize, node: usize, asked: &Invoke) -> (Outcome, Value) {
        let (op, input) = (asked.op, asked.input.to_json());
        let mut line = json!({"process": process, "type": "invoke", "f": op.name, "value": input});
        if op.has_key {
            line["key"] = json!(*asked.key);
        }
        if self.client != Client::Driver {
            line["node"] = json!(NODES[node]);
        }
        self.record(&line);
        self.ms += 1;
        let Some(output) = self.answer(node, asked) else {
            (line["type"], line["error"]) = (json!("fail"), json!("refused"));
            self.record(&line);
            return (Outcome::Fail, Value::Nil);
        };
        (line["type"], line["value"]) = (json!("ok"), output.clone());
        if self.client == Client::Protocol && self.load.replica == Replica::Values {
            let versions = &mut self.versions[node % self.stores.len()];
            if op.mutates() {
                versions.insert(asked.key.to_string(), json!({"ts": self.ms, "origin": NODES[node]}));
            }
            line["version"] = json!(versions.get(&*asked.key).filter(|_| !output.is_null()));
        }
        self.record(&line);
        if self.load.replica == Replica::Deliveries {
            self.deliver(node, input);
        }
        self.ms += 1;
        (Outcome::Ok, Value::from_json(&output))
    }

    fn answer(&mut self, node: usize, asked: &Invoke) -> Option<Json> {
        let at = node % self.stores.len();
        let store = &mut self.stores[at];
        match self.saboteur {
            Saboteur::RefusesAll => None,
            Saboteur::Refuses(name) if name == asked.op.name => None,
            Saboteur::StoresNothing if self.is_set_up => {
                store.clone().perform(asked).or_else(|| Some(asked.input.to_json()))
            }
            Saboteur::ReturnsGarbage => Some(garbage(asked.op.output, store.perform(asked)?, self.ms as i64)),
            _ => store.perform(asked),
        }
    }

    fn deliver(&mut self, sender: usize, message: Json) {
        let (receivers, message) = match self.saboteur {
            Saboteur::StoresNothing => return,
            Saboteur::NeverReplicates => (sender..sender + 1, message),
            Saboteur::ReturnsGarbage => (0..NODES.len(), garbage(Shape::Message, message, self.ms as i64)),
            _ => (0..NODES.len(), message),
        };
        for node in receivers {
            let (life, node) = (self.lives[node], NODES[node]);
            self.record(&json!({"process": "node", "type": "info", "f": "deliver", "value": message, "node": node, "life": life}));
        }
    }

    fn snapshot(&mut self, process: usize, node: usize) {
        let mut line = json!({"process": process, "type": "invoke", "f": "snapshot", "node": NODES[node]});
        self.record(&line);
        self.ms += 1;
        let at = node % self.stores.len();
        let entry = |(key, value): (&String, &Json)| {
            let is_garbage = self.saboteur == Saboteur::ReturnsGarbage;
            let value =
                if is_garbage { garbage(Shape::Value, value.clone(), self.ms as i64) } else { value.clone() };
            (key.clone(), json!({"value": value, "version": self.versions[at].get(key)}))
        };
        match self.saboteur {
            Saboteur::RefusesAll => line["type"] = json!("fail"),
            _ => {
                let held = self.stores[at].held.iter().filter(|(_, value)| !value.is_null());
                (line["type"], line["value"]) = (json!("ok"), Json::Object(held.map(entry).collect()));
            }
        }
        self.record(&line);
    }

    fn kill(&mut self, node: usize) {
        let mut fault = json!({"fault": 0, "edge": "begin", "target": [NODES[node]], "label": "kill"});
        self.event("kill", None, fault.clone());
        self.restart(node, json!({"pid": 1, "signal": 9, "expected": true}));
        (fault["edge"], fault["took_effect"]) = (json!("end"), json!(true));
        self.event("kill", None, fault);
    }

    fn restart(&mut self, node: usize, exit: Json) {
        self.event("exit", Some(node), exit);
        self.ms += 100;
        self.lives[node] += 1;
        self.start(node);
    }

    fn start(&mut self, node: usize) {
        self.event("start", Some(node), json!({"pid": 1}));
        self.event("ready", Some(node), json!({}));
    }

    fn event(&mut self, f: &str, node: Option<usize>, value: Json) {
        let node = node.map(|node| NODES[node]);
        self.record(&json!({"process": "nemesis", "type": "info", "f": f, "value": value, "node": node}));
        self.ms += 1;
    }

    fn record(&mut self, event: &Json) {
        let mut event = event.clone();
        (event["index"], event["time"]) = (json!(self.lines.len()), json!(self.ms * 1_000_000));
        self.lines.push(format!("{event}\n"));
    }
}
