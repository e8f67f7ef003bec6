//! `set`: elements are added to sets, and must all be there in the end.

use std::sync::Arc;

use histories::history::{Op, Value};

use crate::common::Common;
use crate::generator::{Generator, Invoke, Turn, WritesAndReads};
use crate::inputs::Values;
use crate::listing::Listing;
use crate::load::Load;
use crate::op::{Effect, OpSpec, Shape};

static ADD: OpSpec = OpSpec::changing("add", Effect::Adds, Shape::Value);
/// Returns all elements of a set.
static READ: OpSpec = OpSpec { output: Shape::List, ..OpSpec::reading("read") };

pub static SET: Load = Load {
    name: "set",
    about: "adds elements to sets and reads them",
    ops: &[&ADD, &READ],
    default_mix: &[(&ADD, 3), (&READ, 1)],
    always: &[&READ],
    settings: &["values"],
    generator: |settings| match settings.inputs.values {
        Values::Unique => Box::new(WritesAndReads::new(settings)),
        Values::Small => Box::new(Counting(Arc::clone(&settings.common))),
    },
    final_ops: |key, _| vec![Invoke::new(&READ, key, Value::Nil)],
    parts: in_order,
    describe,
    ..Load::DEFAULT
};

/// Adds the elements 0, 1, 2 …, together with the other clients.
#[derive(Debug)]
struct Counting(Arc<Common>);

impl Generator for Counting {
    fn next(&mut self, turn: Turn) -> Invoke {
        if !turn.op.mutates() {
            return Invoke::new(turn.op, &turn.key, Value::Nil);
        }
        let mut shared = self.0.lock();
        shared.elements += 1;
        Invoke::new(turn.op, &turn.key, Value::int(shared.elements - 1))
    }
}

/// Nodes may list the same set in different orders.
fn in_order(set: &Value) -> Vec<Value> {
    let mut elements: Vec<Value> = set.items().into_iter().flatten().collect();
    elements.sort_unstable();
    elements
}

fn describe(op: &Op, beside: &[&Op]) -> Value {
    const ELEMENTS: Listing = Listing { empty: "an empty set", one: "element", several: "elements" };
    if *op.f != *READ.name || !op.is_ok() {
        return op.input().clone();
    }
    let beside: Vec<_> = beside.iter().map(|other| in_order(other.output())).collect();
    ELEMENTS.show(&in_order(op.output()), &beside)
}
