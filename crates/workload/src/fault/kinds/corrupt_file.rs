//! `corrupt-file`: kills the node, damages one of its files, and starts it again.

use crate::fault::roster::Roster;
use std::time::Duration;

use serde_json::json;

use super::kind::{Effect, Fault, FaultKind, node, optional, pattern_schema, table};
use crate::fault::Demand;
use crate::fault::draw::Draw;
use crate::fault::files::{Damage, FileChange, FilePattern, HowDamaged};
use crate::fault::target::Target;
use checks::Capability;
use config::{Field, Key, Val, key, table_schema, units};

pub(super) static CORRUPT_FILE: FaultKind = FaultKind {
    name: "corrupt-file",
    about: "The node is killed, bits of one of its files are flipped or its end is cut off, and the node is started again.",
    needs: &[Capability::Processes, Capability::Folders],
    decode,
    schema: || json!({ "anyOf": [Target::schema(), table_schema(KEYS, &["node"])] }),
    draw: |draw, target| {
        let how = if draw.rng.below(4) == 0 { HowDamaged::Truncate(None) } else { HowDamaged::Flip(1) };
        Box::new(CorruptFile { target, path: None, how })
    },
    // As for `restart`.
    absent_for: Some(Duration::from_millis(1)),
};

const MAX_BITS: u64 = 10_000;

const KEYS: &[Key] = &[
    key("node", "the nodes of which one file each is damaged", Target::schema),
    key(
        "path",
        "a pattern for the end of the file's path (default: any file that the node has written)",
        pattern_schema,
    ),
    key(
        "flip",
        "how many bits are flipped (default 1)",
        || json!({ "type": "integer", "minimum": 1, "maximum": MAX_BITS }),
    ),
    key(
        "truncate",
        "instead of `flip`: how much is cut off its end, such as \"100B\"; true: a random part",
        || json!({ "anyOf": [{ "const": true }, { "type": "string", "minLength": 1 }] }),
    ),
];

#[derive(Debug)]
struct CorruptFile {
    target: Target,
    path: Option<FilePattern>,
    how: HowDamaged,
}

fn decode(field: &Field<'_>, nodes: &Roster) -> Option<Box<dyn Fault>> {
    if !matches!(field.node.val, Val::Table(_)) {
        let target = Target::decode(field, nodes)?;
        return Some(Box::new(CorruptFile { target, path: None, how: HowDamaged::Flip(1) }));
    }
    let section = field.section(&field.path, KEYS)?;
    let target = node(&section, nodes);
    let path = optional(&section, "path", FilePattern::decode);
    let bits = optional(&section, "flip", |field| field.whole(1..=MAX_BITS));
    let how = match (bits?, optional(&section, "truncate", truncation)?) {
        (bits, None) => HowDamaged::Flip(bits.unwrap_or(1)),
        (None, Some(by)) => HowDamaged::Truncate(by),
        (Some(_), Some(_)) => {
            return field.refuse("has `flip` and `truncate`", "expected one of them");
        }
    };
    Some(Box::new(CorruptFile { target: target?, path: path?, how }))
}

fn truncation(field: &Field<'_>) -> Option<Option<u64>> {
    let by = match field.node.val {
        Val::Text(_) => Some(field.unit(units::size, "100B")?).filter(|by| *by > 0).map(Some),
        Val::Bool(is_truncated) => is_truncated.then_some(None),
        _ => return field.wrong_type("true, or a size such as \"100B\""),
    };
    if by.is_none() {
        field.fail("cuts nothing off", "expected true, or a size such as \"100B\"");
    }
    by
}

impl Fault for CorruptFile {
    fn expand(&self, draw: &mut Draw<'_>) -> Effect {
        let nodes = self.target.draw(draw);
        let seed = draw.seed();
        let mut settings = vec![("node", self.target.written(&nodes, draw))];
        settings.extend(self.path.iter().map(|path| ("path", path.to_string().into())));
        let (verb, setting) = match self.how {
            HowDamaged::Flip(bits) => ("corrupt", ("flip", bits.cast_signed().into())),
            HowDamaged::Truncate(by) => {
                ("truncate", ("truncate", by.map_or(true.into(), |by| format!("{by}B").into())))
            }
        };
        settings.push(setting);
        let file = self.path.as_ref().map_or("a file".to_owned(), FilePattern::to_string);
        let label = format!("{verb} {file} of {}", nodes.join(", "));
        let demand = |node: String| {
            // Equal files of two nodes are damaged in different places.
            let seed = histories::seed::Rng::new(seed, &node).bits();
            let change = FileChange::Damage(Damage { path: self.path.clone(), how: self.how, seed });
            Demand::Files { node, change }
        };
        Effect::on_nodes(label, table(settings), nodes, demand).with_kill()
    }
}
