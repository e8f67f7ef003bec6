//! A set with add, remove and read.

use std::collections::BTreeSet;

use super::{Initial, Meaning, Model, RawOp, Spec, items, show};
use crate::history::{Outcome, Value};

/// `set`: initially empty. A read lists the elements in any order; duplicates are ignored here.
#[derive(Clone, Debug)]
pub struct Set;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum SetOp {
    Add(Value),
    Remove(Value),
    /// The set has exactly these elements.
    Read(BTreeSet<Value>),
}

impl Set {
    /// # Errors
    /// If there is an initial value: sets start empty.
    pub fn new(initial: &Initial) -> Result<Self, String> {
        match initial {
            Initial::Default | Initial::Value(Value::Nil) => Ok(Set),
            _ => Err("the model `set` starts empty and takes no initial value".into()),
        }
    }
}

impl Spec for Set {
    type State = BTreeSet<Value>;
    type Op = SetOp;

    fn initial(&self) -> Self::State {
        BTreeSet::new()
    }

    fn step(&self, state: &Self::State, op: &SetOp) -> Option<Self::State> {
        match op {
            SetOp::Add(value) => {
                let mut next = state.clone();
                next.insert(value.clone());
                Some(next)
            }
            SetOp::Remove(value) => {
                let mut next = state.clone();
                next.remove(value);
                Some(next)
            }
            SetOp::Read(elements) => (state == elements).then(|| state.clone()),
        }
    }

    fn is_read_only(&self, op: &SetOp) -> bool {
        matches!(op, SetOp::Read(_))
    }

    fn decode(&self, raw: RawOp<'_>) -> Result<Meaning<SetOp>, String> {
        Ok(match raw.f {
            "add" | "broadcast" => raw.effect(SetOp::Add(raw.input.clone())),
            "remove" => raw.effect(SetOp::Remove(raw.input.clone())),
            "read" if raw.outcome != Outcome::Ok => Meaning::Nothing,
            "read" if raw.output.is_nil() => Meaning::Must(SetOp::Read(BTreeSet::new())),
            "read" => match items(raw.output) {
                Some(elements) => Meaning::Must(SetOp::Read(elements.into_iter().collect())),
                None => return raw.bad_value("a list of elements", raw.output),
            },
            _ => return raw.unknown(Model::Set, "add, remove and read"),
        })
    }

    fn heap_bytes(&self, state: &Self::State) -> usize {
        state.len() * 40
    }

    fn show(&self, state: &Self::State) -> String {
        let elements: Vec<String> = state.iter().map(show).collect();
        format!("{{{}}}", elements.join(" "))
    }
}
