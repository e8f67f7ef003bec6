//! What a workload declares of its own operations.

use serde::{Deserialize, Serialize};

use super::draw::Draw;
use crate::op::{Effect, OpSpec, Shape};

const MAX_NAME_BYTES: usize = 40;

/// The names that mean the same in every history.
const RESERVED: [(&str, &str); 8] = [
    ("ready", "asks whether a node is up"),
    ("status", "asks who leads"),
    ("snapshot", "reads all that a node holds"),
    ("subscribe", "begins a subscription"),
    ("deliver", "stands for a message that a node has delivered"),
    ("strong-read", "reads a register at that level"),
    ("session-read", "reads a register at that level"),
    ("eventual-read", "reads a register at that level"),
];

/// What a workload says of its operations. A history records it in this form.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Declaration {
    pub operations: Vec<Operation>,
    /// `load.setup`: the names of those that are performed before the clients begin, in order.
    pub setup: Vec<String>,
    /// `load.final`: the same for those after the heal.
    #[serde(rename = "final")]
    pub end: Vec<String>,
}

/// `[load.operations.NAME]`
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Operation {
    pub name: String,
    #[serde(rename = "key")]
    pub has_key: bool,
    pub read_only: bool,
    pub input: Draw,
}

impl Operation {
    /// One of which nothing is declared.
    pub fn named(name: &str) -> Self {
        Self { name: name.to_owned(), has_key: true, read_only: false, input: Draw::Unique }
    }

    /// Why no operation can have this name, if so: what is wrong, and what was expected.
    pub fn refusal(name: &str) -> Option<(String, String)> {
        if let Some((_, meaning)) = RESERVED.iter().find(|(reserved, _)| *reserved == name) {
            let title = format!("`{name}` is an operation of the harness, which {meaning}");
            return Some((title, format!("expected another name, such as `my-{name}`")));
        }
        let is_plain = name.starts_with(|first: char| first.is_ascii_alphabetic())
            && name.len() <= MAX_NAME_BYTES
            && name.chars().all(|letter| letter.is_ascii_alphanumeric() || matches!(letter, '-' | '_'));
        (!is_plain).then(|| {
            let expected =
                format!("expected at most {MAX_NAME_BYTES} letters, digits, `-` and `_`, first a letter");
            (format!("{name:?} cannot be the name of an operation"), expected)
        })
    }

    pub(super) fn spec(&'static self) -> OpSpec {
        OpSpec {
            has_key: self.has_key,
            effect: if self.read_only { Effect::None } else { Effect::Other },
            input: if self.input == Draw::None { Shape::Nothing } else { Shape::Any },
            output: Shape::Any,
            // The seat may be taken.
            may_fail: !self.read_only,
            ..OpSpec::reading(&self.name)
        }
    }
}

impl Declaration {
    pub fn to_json(&self) -> serde_json::Value {
        serde_json::json!(self)
    }

    /// How often one input has `part` at most.
    pub(super) fn most(&self, part: &Draw) -> usize {
        let count = |operation: &Operation| operation.input.parts().filter(|own| *own == part).count();
        self.operations.iter().map(count).max().unwrap_or_default()
    }

    pub fn operation(&self, name: &str) -> Option<&Operation> {
        self.operations.iter().find(|operation| operation.name == name)
    }
}
