//! `slow`: pauses a node periodically, as on an overloaded machine.

use crate::fault::roster::Roster;
use std::time::Duration;

use serde_json::json;

use super::kind::{Effect, Fault, FaultKind, node, table};
use crate::fault::Demand;
use crate::fault::draw::Draw;
use crate::fault::target::Target;
use checks::Capability;
use config::types::duration_schema;
use config::units::show_duration;
use config::{Field, Key, Val, key, table_schema};

pub(super) static SLOW: FaultKind = FaultKind {
    name: "slow",
    about: "The node runs only a share of the time: it is stopped and continued once each period.",
    needs: &[Capability::Processes],
    decode,
    schema: || json!({ "anyOf": [Target::schema(), table_schema(KEYS, &["node"])] }),
    draw: |draw, target| {
        Box::new(Slow { target, running: draw.rng.between(1, 5) as f64 / 10.0, period: PERIOD })
    },
    absent_for: None,
};

const RUNNING: f64 = 0.2;
const PERIOD: Duration = Duration::from_millis(100);

const KEYS: &[Key] = &[
    key("node", "the nodes that are slowed down", Target::schema),
    key(
        "running",
        "the share of the time the node runs, 0.01 to 0.99 (default 0.2)",
        || json!({ "type": "number", "minimum": 0.01, "maximum": 0.99 }),
    ),
    key("period", "the length of one cycle (default 100ms)", duration_schema),
];

#[derive(Debug)]
struct Slow {
    target: Target,
    running: f64,
    period: Duration,
}

fn decode(field: &Field<'_>, nodes: &Roster) -> Option<Box<dyn Fault>> {
    if !matches!(field.node.val, Val::Table(_)) {
        let target = Target::decode(field, nodes)?;
        return Some(Box::new(Slow { target, running: RUNNING, period: PERIOD }));
    }
    let section = field.section(&field.path, KEYS)?;
    let target = node(&section, nodes);
    let running = section.field("running").map_or(Some(RUNNING), |field| field.number(0.01..=0.99));
    // Shorter cycles would be dominated by the latency of signals and timers.
    let range = Duration::from_millis(10)..=Duration::from_secs(60);
    let period = section.field("period").map_or(Some(PERIOD), |field| field.duration(range));
    Some(Box::new(Slow { target: target?, running: running?, period: period? }))
}

impl Fault for Slow {
    fn expand(&self, draw: &mut Draw<'_>) -> Effect {
        let nodes = self.target.draw(draw);
        let label = format!("slow {} to {:.0}%", nodes.join(", "), self.running * 100.0);
        let (running, period) = (self.running, self.period);
        let value = table([
            ("node", self.target.written(&nodes, draw)),
            ("running", running.into()),
            ("period", show_duration(period).into()),
        ]);
        Effect::on_nodes(label, value, nodes, |node| Demand::Slow { node, running, period })
    }
}
