//! How the input of a custom operation is drawn.

use std::sync::Arc;

use histories::history::Value;
use histories::seed::Rng;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

/// The most inputs that are remembered of one operation on one key.
const MAX_INPUTS: usize = 4;

/// `input` of `[load.operations.NAME]`, or a part of it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Draw {
    /// No input; as a part, null.
    None,
    /// A number that occurs once in the run.
    Unique,
    /// One of the keys in use.
    Key,
    /// An integer from the first to the second.
    Between(i64, i64),
    OneOf(Vec<Json>),
    Constant(Json),
    /// The input of the last operation of this name that succeeded, or of a later one that may have.
    InputOf(String),
    /// The output of the last one that succeeded.
    OutputOf(String),
    List(Vec<Draw>),
    Table(Vec<(String, Draw)>),
}

/// What one input may use up.
pub(super) struct Given {
    /// The next unique number.
    pub unique: i64,
    pub keys: Vec<Arc<str>>,
}

/// What the clients remember of one operation on one key.
#[derive(Debug, Default)]
pub(crate) struct Earlier {
    inputs: Vec<Value>,
    output: Value,
}

impl Earlier {
    /// `output`: `None` if the outcome is unknown. Then the inputs before it may still be in force.
    pub fn note(&mut self, input: &Value, output: Option<&Value>) {
        if let Some(output) = output {
            *self = Self { inputs: Vec::new(), output: output.clone() };
        }
        if self.inputs.len() == MAX_INPUTS {
            self.inputs.remove(1);
        }
        self.inputs.push(input.clone());
    }
}

impl Draw {
    /// Itself and all that it consists of.
    pub fn parts(&self) -> impl Iterator<Item = &Draw> {
        let mut open = vec![self];
        std::iter::from_fn(move || {
            let next = open.pop()?;
            match next {
                Draw::List(items) => open.extend(items),
                Draw::Table(members) => open.extend(members.iter().map(|(_, draw)| draw)),
                _ => {}
            }
            Some(next)
        })
    }

    /// The operation from which it takes its value, if it does.
    pub fn source(&self) -> Option<&str> {
        match self {
            Draw::InputOf(name) | Draw::OutputOf(name) => Some(name),
            _ => None,
        }
    }

    /// Whether what it draws may have a member at `path`: names in tables, and places in lists.
    pub fn may_have(&self, path: &[String]) -> bool {
        let Some((first, rest)) = path.split_first() else { return true };
        let has_it = |json: &Json| json.pointer(&format!("/{}", path.join("/"))).is_some();
        match self {
            Draw::None | Draw::Unique | Draw::Key | Draw::Between(..) => false,
            Draw::OneOf(choices) => choices.iter().any(has_it),
            Draw::Constant(json) => has_it(json),
            Draw::InputOf(_) | Draw::OutputOf(_) => true,
            Draw::List(items) => first
                .parse()
                .ok()
                .and_then(|place: usize| items.get(place))
                .is_some_and(|it| it.may_have(rest)),
            Draw::Table(members) => members.iter().any(|(name, draw)| name == first && draw.may_have(rest)),
        }
    }

    pub(super) fn drawn<'e>(
        &self,
        rng: &mut Rng,
        given: &mut Given,
        earlier: &impl Fn(&str) -> Option<&'e Earlier>,
    ) -> Json {
        match self {
            Draw::None => Json::Null,
            Draw::Unique => {
                given.unique += 1;
                (given.unique - 1).into()
            }
            Draw::Key => given.keys.pop().map_or(Json::Null, |key| Json::from(&*key)),
            Draw::Between(least, most) => {
                least.saturating_add_unsigned(rng.below(most.abs_diff(*least).saturating_add(1))).into()
            }
            Draw::OneOf(choices) => rng.pick(choices).cloned().unwrap_or_default(),
            Draw::Constant(json) => json.clone(),
            Draw::InputOf(name) => {
                // One random value whatever has happened, so that the other parts depend on the seed alone.
                let (bits, inputs) = (rng.bits(), earlier(name).map_or(&[][..], |earlier| &earlier.inputs));
                bits.checked_rem(inputs.len() as u64).map_or(Json::Null, |at| inputs[at as usize].to_json())
            }
            Draw::OutputOf(name) => earlier(name).map_or(Json::Null, |earlier| earlier.output.to_json()),
            Draw::List(items) => items.iter().map(|item| item.drawn(rng, given, earlier)).collect(),
            Draw::Table(members) => {
                members.iter().map(|(name, draw)| (name.clone(), draw.drawn(rng, given, earlier))).collect()
            }
        }
    }
}
