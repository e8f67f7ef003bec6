//! `power-loss`: the node dies silently, and what it has not synced is gone.

use crate::fault::roster::Roster;
use serde_json::json;

use super::kind::{Effect, Fault, FaultKind, node, optional, pattern_schema, table, truth_schema};
use crate::fault::draw::Draw;
use crate::fault::files::FilePattern;
use crate::fault::target::Target;
use crate::fault::{AtCall, Demand, Point};
use checks::Capability;
use config::{Field, Key, Val, key, table_schema};

pub(super) static POWER_LOSS: FaultKind = FaultKind {
    name: "power-loss",
    about: "The node dies silently and loses what it has not synced; it is started again when `for` has passed.",
    needs: &[Capability::Tracer],
    decode,
    schema: || json!({ "anyOf": [Target::schema(), table_schema(KEYS, &["node"])] }),
    draw: |draw, target| Box::new(PowerLoss { target, is_torn: draw.rng.below(2) == 0, at_call: None }),
    absent_for: None,
};

const MAX_CALL: u64 = 1_000_000_000;

/// The keys that make the fault wait for a call.
const WAITS: [(&str, Point); 3] =
    [("at-sync", Point::Sync), ("at-rename", Point::Rename), ("at-truncate", Point::Truncate)];

fn number_schema() -> serde_json::Value {
    json!({ "type": "integer", "minimum": 1, "maximum": MAX_CALL })
}

const KEYS: &[Key] = &[
    key("node", "the nodes that lose their power", Target::schema),
    key("torn", "whether a part of what was not synced survives, in sectors chosen at random", truth_schema),
    key(
        "at-sync",
        "the fault waits, and strikes just before this sync of one of the nodes, counted from `at`",
        number_schema,
    ),
    key("at-rename", "as `at-sync`, for a rename", number_schema),
    key("at-truncate", "as `at-sync`, for a call that shrinks a file", number_schema),
    key(
        "path",
        "with `at-sync`, `at-rename` or `at-truncate`: only calls on files or folders whose paths end like this pattern count",
        pattern_schema,
    ),
];

#[derive(Debug)]
struct PowerLoss {
    target: Target,
    is_torn: bool,
    at_call: Option<AtCall>,
}

fn decode(field: &Field<'_>, nodes: &Roster) -> Option<Box<dyn Fault>> {
    if !matches!(field.node.val, Val::Table(_)) {
        let target = Target::decode(field, nodes)?;
        return Some(Box::new(PowerLoss { target, is_torn: false, at_call: None }));
    }
    let section = field.section(&field.path, KEYS)?;
    let target = node(&section, nodes);
    let is_torn = optional(&section, "torn", Field::truth);
    let path = optional(&section, "path", FilePattern::decode);
    let mut waits = WAITS.iter().filter_map(|(name, point)| Some((name, *point, section.field(name)?)));
    let at_call = match (waits.next(), waits.next(), section.field("path")) {
        (Some((first, ..)), Some((.., second)), _) => {
            return second.refuse(
                format!("cannot go with `{first}`"),
                "expected one of them: a fault waits for one call",
            );
        }
        (Some((_, point, field)), ..) => {
            Some(AtCall { point, number: field.whole(1..=MAX_CALL)?, path: path? })
        }
        (None, _, Some(field)) => {
            return field.refuse(
                "goes with `at-sync`",
                "expected at-sync = 1 beside it, for the next sync of such a file",
            );
        }
        (None, _, None) => None,
    };
    Some(Box::new(PowerLoss { target: target?, is_torn: is_torn?.unwrap_or(false), at_call }))
}

impl Fault for PowerLoss {
    fn expand(&self, draw: &mut Draw<'_>) -> Effect {
        let nodes = self.target.draw(draw);
        let torn = self.is_torn.then(|| draw.seed());
        let mut label = format!("power loss of {}", nodes.join(", "));
        let mut settings = vec![("node", self.target.written(&nodes, draw))];
        if let Some(AtCall { point, number, path }) = &self.at_call {
            label += &format!(" at {} {number}", point.noun());
            let wait = WAITS.iter().find(|(_, own)| own == point);
            settings.extend(wait.map(|(name, _)| (*name, number.cast_signed().into())));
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
        let demand = |node| Demand::Unpowered { node, torn, at_call: self.at_call.clone() };
        Effect::on_nodes(label, value, nodes, demand).with_kill()
    }
}
