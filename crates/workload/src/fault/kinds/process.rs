//! Common part of `kill` and `pause`, which hit a whole node or one of its processes.

use serde_json::{Value as Json, json};

use super::kind::{Effect, Fault, node, pattern_schema, table};
use crate::fault::draw::Draw;
use crate::fault::roster::Roster;
use crate::fault::target::Target;
use crate::fault::{Demand, Hit};
use config::{Field, Key, Val, key, table_schema};

const KEYS: &[Key] = &[
    key("node", "the nodes", Target::schema),
    key(
        "process",
        "only their processes of this name are hit: that of the program, or of the script that it runs",
        pattern_schema,
    ),
];

pub(super) fn schema() -> Json {
    json!({ "anyOf": [Target::schema(), table_schema(KEYS, &["node", "process"])] })
}

/// `whole` makes the fault on whole nodes.
pub(super) fn decode(
    field: &Field<'_>,
    nodes: &Roster,
    hit: Hit,
    whole: fn(Target) -> Box<dyn Fault>,
) -> Option<Box<dyn Fault>> {
    if !matches!(field.node.val, Val::Table(_)) {
        return Target::decode(field, nodes).map(whole);
    }
    let section = field.section(&field.path, KEYS)?;
    let (target, process) = (node(&section, nodes), section.required("process", "process = \"worker\"")?);
    let name = process.text()?.to_owned();
    if name.is_empty() || name.contains('/') {
        return process.refuse(format!("is {name:?}"), "expected the name of a program, without its folder");
    }
    Some(Box::new(ProcessFault { target: target?, name, hit }))
}

#[derive(Debug)]
struct ProcessFault {
    target: Target,
    name: String,
    hit: Hit,
}

impl Fault for ProcessFault {
    fn expand(&self, draw: &mut Draw<'_>) -> Effect {
        let (nodes, Self { name, hit, .. }) = (self.target.draw(draw), self);
        let value = table([("node", self.target.written(&nodes, draw)), ("process", name.as_str().into())]);
        let label =
            format!("{} {name} of {}", if *hit == Hit::Kill { "kill" } else { "pause" }, nodes.join(", "));
        Effect::on_nodes(label, value, nodes, |node| Demand::Process { node, name: name.clone(), hit: *hit })
    }
}
