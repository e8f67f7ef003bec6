//! `upgrade`: restarts nodes as another version, one after the other.

use std::time::Duration;

use serde_json::json;

use super::kind::{Effect, Fault, FaultKind, node, table};
use crate::fault::draw::Draw;
use crate::fault::roster::{INITIAL, Roster};
use crate::fault::target::Target;
use crate::fault::{Demand, Work};
use checks::Capability;
use config::{Field, Key, Val, did_you_mean, key, list, table_schema};

pub(super) static UPGRADE: FaultKind = FaultKind {
    name: "upgrade",
    about: "The nodes are restarted as a version of `[versions]`, each when the one before it is ready again.",
    needs: &[Capability::Processes],
    decode,
    schema: || json!({ "anyOf": [Target::schema(), table_schema(KEYS, &["node", "to"])] }),
    draw: |draw, target| {
        let to = draw.rng.pick(&draw.roster.versions).cloned().unwrap_or_else(|| INITIAL.to_owned());
        Box::new(Upgrade { target, to })
    },
    absent_for: Some(Duration::from_millis(1)),
};

const KEYS: &[Key] = &[
    key("node", "the nodes that are upgraded", Target::schema),
    key("to", "a name in `[versions]`, or `initial` to go back", || json!({ "type": "string" })),
];

#[derive(Debug)]
struct Upgrade {
    target: Target,
    to: String,
}

fn decode(field: &Field<'_>, roster: &Roster) -> Option<Box<dyn Fault>> {
    let versions = &roster.versions;
    if versions.is_empty() {
        return field.refuse(
            "has no version to go to",
            "expected a table such as [versions.v2], with the variables that differ",
        );
    }
    if !matches!(field.node.val, Val::Table(_)) {
        let [only] = &versions[..] else {
            return field.refuse(
                "does not say to which version",
                format!("expected {{ node = …, to = {:?} }}", versions[0]),
            );
        };
        return Some(Box::new(Upgrade { target: Target::decode(field, roster)?, to: only.clone() }));
    }
    let section = field.section(&field.path, KEYS)?;
    let (target, field) =
        (node(&section, roster), section.required("to", &format!("to = {:?}", versions[0]))?);
    let known: Vec<&str> = versions.iter().map(String::as_str).chain([INITIAL]).collect();
    let to = field.text()?;
    if !known.contains(&to) {
        let expected = did_you_mean(to, known.iter().copied(), &format!("expected {}", list(&known, "or")));
        return field.refuse(format!("names a version that does not exist: {to:?}"), expected);
    }
    Some(Box::new(Upgrade { target: target?, to: to.to_owned() }))
}

impl Fault for Upgrade {
    fn expand(&self, draw: &mut Draw<'_>) -> Effect {
        let nodes = self.target.draw(draw);
        let value = table([("node", self.target.written(&nodes, draw)), ("to", self.to.as_str().into())]);
        let label = format!("upgrade {} to {}", nodes.join(", "), self.to);
        Effect::on_nodes(label, value, nodes, |node| Demand::Maintained {
            node,
            work: Work::Upgrade(self.to.clone()),
        })
    }
}
