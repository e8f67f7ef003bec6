//! `power-loss`: the node dies silently, and what it has not synced is gone.

use crate::fault::roster::Roster;
use serde_json::json;

use super::kind::{node, optional, pattern_schema, truth_schema};
use super::{Draw, Effect, Fault, FaultKind, table};
use crate::fault::files::FilePattern;
use crate::fault::target::Target;
use crate::fault::{AtSync, Demand};
use config::{Field, Key, Val, key, table_schema};

pub(super) static POWER_LOSS: FaultKind = FaultKind {
    name: "power-loss",
    about: "The node dies silently and loses what it has not synced; it is started again when `for` has passed.",
    decode,
    schema: || json!({ "anyOf": [Target::schema(), table_schema(KEYS, &["node"])] }),
    draw: |draw, target| Box::new(PowerLoss { target, is_torn: draw.rng.below(2) == 0, at_sync: None }),
    absent_for: None,
};

const MAX_SYNC: u64 = 1_000_000_000;

const KEYS: &[Key] = &[
    key("node", "the nodes that lose their power", Target::schema),
    key("torn", "whether a part of what was not synced survives, in sectors drawn by the seed", truth_schema),
    key(
        "at-sync",
        "the fault waits, and strikes just before this sync of one of the nodes, counted from `at`",
        || json!({ "type": "integer", "minimum": 1, "maximum": MAX_SYNC }),
    ),
    key(
        "path",
        "with `at-sync`: only syncs of files or folders whose paths end like this pattern count",
        pattern_schema,
    ),
];

#[derive(Debug)]
struct PowerLoss {
    target: Target,
    is_torn: bool,
    at_sync: Option<AtSync>,
}

fn decode(field: &Field<'_>, nodes: &Roster) -> Option<Box<dyn Fault>> {
    if !matches!(field.node.val, Val::Table(_)) {
        return Some(Box::new(PowerLoss {
            target: Target::decode(field, nodes)?,
            is_torn: false,
            at_sync: None,
        }));
    }
    let section = field.section(&field.path, KEYS)?;
    let target = node(&section, nodes);
    let is_torn = optional(&section, "torn", Field::truth);
    let number = optional(&section, "at-sync", |field| field.whole(1..=MAX_SYNC));
    let path = optional(&section, "path", FilePattern::decode);
    if let (Some(None), Some(field)) = (number, section.field("path")) {
        field.fail("goes with `at-sync`", "expected at-sync = 1 beside it, for the next sync of such a file");
        return None;
    }
    let (number, path) = (number?, path?);
    let at_sync = number.map(|number| AtSync { number, path });
    Some(Box::new(PowerLoss { target: target?, is_torn: is_torn?.unwrap_or(false), at_sync }))
}

impl Fault for PowerLoss {
    fn expand(&self, draw: &mut Draw<'_>) -> Effect {
        let nodes = self.target.draw(draw);
        let torn = self.is_torn.then(|| draw.seed());
        let mut label = format!("power loss of {}", nodes.join(", "));
        let mut settings = vec![("node", self.target.written(&nodes, draw))];
        if let Some(AtSync { number, path }) = &self.at_sync {
            label += &format!(" at sync {number}");
            settings.push(("at-sync", number.cast_signed().into()));
            if let Some(path) = path {
                label += &format!(" of {path}");
                settings.push(("path", path.to_string().into()));
            }
        }
        if self.is_torn {
            label += ", torn";
            settings.push(("torn", true.into()));
        }
        let value = if settings.len() == 1 { settings.remove(0).1 } else { table(settings) };
        let demand = |node| Demand::Unpowered { node, torn, at_sync: self.at_sync.clone() };
        Effect::on_nodes(label, value, nodes, demand).with_kill()
    }
}
