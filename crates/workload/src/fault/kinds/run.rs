//! `run`: the user's own fault, as a command at a node or a request to the client program.

use std::time::Duration;

use serde_json::{Value as Json, json};

use super::kind::{Effect, Fault, FaultKind, table};
use crate::fault::command::{self, UserFault};
use crate::fault::draw::Draw;
use crate::fault::roster::Roster;
use crate::fault::target::Target;
use crate::fault::{Demand, Work};
use config::{Field, Key, Val, did_you_mean, key, list, table_schema};

pub(super) static RUN: FaultKind = FaultKind {
    name: "run",
    about: "A command of your own runs with the node's network and files; its `undo` runs when `for` has passed.",
    needs: &[],
    decode,
    schema,
    draw: |draw, target| {
        let commands: Vec<_> = draw.roster.commands.iter().collect();
        let drawn = draw.rng.pick(&commands).map(|(name, fault)| (Some((*name).clone()), (*fault).clone()));
        Box::new(Run { target, drawn })
    },
    absent_for: Some(Duration::from_millis(1)),
};

/// The most characters of a command that a label has.
const LABEL_CHARS: usize = 40;

const OWN_KEYS: &[Key] = &[
    key("node", "the nodes at which it runs, one after the other (default: one)", Target::schema),
    key("name", "a command of `[commands]`, in place of the other keys", || json!({ "type": "string" })),
];

fn keys() -> Vec<Key> {
    [OWN_KEYS, command::KEYS].concat()
}

fn schema() -> Json {
    json!({ "anyOf": [{ "type": "string", "description": "a name in `[commands]`" }, table_schema(&keys(), &[])] })
}

#[derive(Debug)]
struct Run {
    target: Target,
    /// With its name in `[commands]`, if it has one. `None`: there was no command to draw.
    drawn: Option<(Option<String>, UserFault)>,
}

fn decode(field: &Field<'_>, roster: &Roster) -> Option<Box<dyn Fault>> {
    if !matches!(field.node.val, Val::Table(_)) {
        return Some(Box::new(Run { target: Target::One, drawn: Some(named(field, roster)?) }));
    }
    let section = field.section(&field.path, &keys())?;
    let target = section.field("node").map_or(Some(Target::One), |node| Target::decode(&node, roster));
    let fault = match (section.field("name"), command::KEYS.iter().find_map(|key| section.field(key.name))) {
        (Some(name), None) => named(&name, roster),
        (Some(_), Some(other)) => other.refuse("stands beside `name`", "expected it in [commands]"),
        (None, _) => UserFault::decode(&section).map(|fault| (None, fault)),
    };
    Some(Box::new(Run { target: target?, drawn: Some(fault?) }))
}

fn named(field: &Field<'_>, roster: &Roster) -> Option<(Option<String>, UserFault)> {
    let (name, names) = (field.text()?, Vec::from_iter(roster.commands.keys().map(String::as_str)));
    let Some(fault) = roster.commands.get(name) else {
        let expected = match names.is_empty() {
            true => "expected { node = \"leader\", command = \"…\" }".to_owned(),
            false => did_you_mean(name, names.iter().copied(), &format!("expected {}", list(&names, "or"))),
        };
        return field.refuse(format!("is {name:?}, which is no name in [commands]"), expected);
    };
    Some((Some(name.to_owned()), fault.clone()))
}

impl Fault for Run {
    fn expand(&self, draw: &mut Draw<'_>) -> Effect {
        let nodes = self.target.draw(draw);
        let mut keys = vec![("node", self.target.written(&nodes, draw))];
        let Some((name, fault)) = &self.drawn else {
            return Effect {
                target: nodes,
                label: "run nothing".to_owned(),
                demands: Vec::new(),
                value: table(keys),
            };
        };
        let words = fault.command.text.split_whitespace().collect::<Vec<_>>().join(" ");
        let what = name.clone().unwrap_or_else(|| format!("`{}`", checks::cut(&words, LABEL_CHARS)));
        keys.extend(
            name.as_ref().map_or_else(|| fault.written(), |name| vec![("name", name.as_str().into())]),
        );
        let demand = |node| Demand::Maintained { node, work: Work::Run(fault.clone()) };
        Effect::on_nodes(format!("run {what} at {}", nodes.join(", ")), table(keys), nodes, demand)
    }
}
