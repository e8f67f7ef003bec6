//! `counter`: numbers are added to counters, which must have their sum in the end.

use histories::history::Value;
use histories::seed::Rng;

use crate::generator::{Generator, Invoke, Turn};
use crate::load::Load;
use crate::op::{Effect, OpSpec, Shape};

static ADD: OpSpec = OpSpec::changing("add", Effect::Increases, Shape::Integer);
static READ: OpSpec = OpSpec { output: Shape::Integer, ..OpSpec::reading("read") };

pub static COUNTER: Load = Load {
    name: "counter",
    about: "adds to counters and reads them",
    ops: &[&ADD, &READ],
    default_mix: &[(&ADD, 3), (&READ, 1)],
    always: &[&READ],
    settings: &["amounts"],
    generator: |settings| {
        let rng = Rng::new(settings.seed, &format!("amounts-{}", settings.client));
        Box::new(Adder { rng, amounts: settings.inputs.amounts })
    },
    // A counter that does not exist yet is 0.
    parts: |sum| vec![if sum.is_nil() { Value::int(0) } else { sum.clone() }],
    ..Load::DEFAULT
};

#[derive(Debug)]
struct Adder {
    rng: Rng,
    amounts: (i64, i64),
}

impl Generator for Adder {
    fn next(&mut self, turn: Turn) -> Invoke {
        if !turn.op.mutates() {
            return Invoke::new(turn.op, &turn.key, Value::Nil);
        }
        let (least, most) = self.amounts;
        let amount = Value::int(least + self.rng.between(0, most.abs_diff(least)) as i64);
        Invoke::new(turn.op, &turn.own_key.unwrap_or(turn.key), amount)
    }
}
