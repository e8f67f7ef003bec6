//! A string with get, put, append and delete.

use std::sync::Arc;

use super::{Initial, Meaning, Model, RawOp, Spec};
use crate::history::Value;

/// `kv-append`: each key holds a string, initially empty. A get of `nil` is a get of the empty string.
#[derive(Clone, Debug)]
pub struct KvAppend {
    initial: Arc<str>,
    /// All strings returned by gets, sorted; `None` if unknown.
    seen: Option<Vec<Arc<str>>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum StringOp {
    /// The string is this.
    Get(Arc<str>),
    Put(Arc<str>),
    Append(Arc<str>),
}

impl KvAppend {
    /// # Errors
    /// If `initial` names several registers.
    pub fn new(initial: &Initial) -> Result<Self, String> {
        match initial {
            Initial::Default => Ok(KvAppend { initial: "".into(), seen: None }),
            Initial::Value(value) => Ok(KvAppend { initial: text(value), seen: None }),
            Initial::Registers(_) => Err("the model `kv-append` has one initial string for all keys".into()),
        }
    }
}

impl KvAppend {
    /// The state for a string: `None` if no get returned a string that starts with it. Then no get can succeed until
    /// the next put, whatever is appended. Without this, appends that are later overwritten would create one state per
    /// order.
    fn state(&self, text: Arc<str>) -> Option<Arc<str>> {
        let Some(seen) = &self.seen else { return Some(text) };
        let at = seen.partition_point(|value| **value < *text);
        seen.get(at).is_some_and(|value| value.starts_with(&*text)).then_some(text)
    }
}

fn text(value: &Value) -> Arc<str> {
    match value {
        Value::Nil => "".into(),
        Value::Text(text) => text.clone(),
        other => other.to_string().into(),
    }
}

impl Spec for KvAppend {
    type State = Option<Arc<str>>;
    type Op = StringOp;

    fn initial(&self) -> Self::State {
        self.state(self.initial.clone())
    }

    fn step(&self, state: &Self::State, op: &StringOp) -> Option<Self::State> {
        match (op, state) {
            (StringOp::Get(value), _) => (state.as_ref() == Some(value)).then(|| state.clone()),
            (StringOp::Put(value), _) => Some(self.state(value.clone())),
            (StringOp::Append(tail), Some(text)) if !tail.is_empty() => {
                Some(self.state([&**text, &**tail].concat().into()))
            }
            (StringOp::Append(_), _) => Some(state.clone()),
        }
    }

    fn resulting_state(&self, op: &StringOp) -> Option<Self::State> {
        match op {
            StringOp::Get(value) | StringOp::Put(value) => Some(self.state(value.clone())),
            StringOp::Append(_) => None,
        }
    }

    fn overwrites(&self, op: &StringOp) -> bool {
        matches!(op, StringOp::Put(_))
    }

    const MERGES_STATES: bool = true;

    fn prepare(&mut self, ops: &[StringOp]) {
        let got = ops.iter().filter_map(|op| match op {
            StringOp::Get(value) => Some(value.clone()),
            StringOp::Put(_) | StringOp::Append(_) => None,
        });
        let mut seen: Vec<Arc<str>> = got.collect();
        seen.sort_unstable();
        self.seen = Some(seen);
    }

    fn is_read_only(&self, op: &StringOp) -> bool {
        match op {
            StringOp::Get(_) => true,
            StringOp::Put(_) => false,
            StringOp::Append(tail) => tail.is_empty(),
        }
    }

    fn needs(&self, op: &StringOp) -> Vec<StringOp> {
        if matches!(op, StringOp::Get(_)) { vec![op.clone()] } else { Vec::new() }
    }

    /// Appending never removes anything.
    fn is_lost(&self, state: &Self::State, need: &StringOp) -> bool {
        match (need, state) {
            (StringOp::Get(value), Some(text)) => !value.starts_with(&**text),
            _ => true,
        }
    }

    fn may_restore(&self, op: &StringOp, need: &StringOp) -> bool {
        matches!(op, StringOp::Put(value) if !self.is_lost(&Some(value.clone()), need))
    }

    fn decode(&self, raw: RawOp<'_>) -> Result<Meaning<StringOp>, String> {
        Ok(match raw.f {
            "get" | "read" => raw.observation(StringOp::Get(text(raw.output))),
            "put" | "write" => raw.effect(StringOp::Put(text(raw.input))),
            "delete" => raw.effect(StringOp::Put("".into())),
            "append" => raw.effect(StringOp::Append(text(raw.input))),
            _ => return raw.unknown(Model::KvAppend, "get, put, append and delete"),
        })
    }

    fn heap_bytes(&self, state: &Self::State) -> usize {
        state.as_ref().map_or(0, |text| text.len())
    }

    fn show(&self, state: &Self::State) -> String {
        state.as_ref().map_or_else(|| "what nobody got".into(), |text| format!("{text:?}"))
    }
}
