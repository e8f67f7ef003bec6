//! `echo`: clients send texts, which must come back as they are.

use histories::history::{Op, Value};

use crate::generator::{Generator, Invoke, Turn};
use crate::load::{Keys, Load, Replica};
use crate::op::{OpSpec, Shape};

static REPEAT: OpSpec = OpSpec { has_key: false, input: Shape::Value, ..OpSpec::reading("echo") };

pub static ECHO: Load = Load {
    name: "echo",
    about: "sends texts that must come back",
    ops: &[&REPEAT],
    default_mix: &[(&REPEAT, 1)],
    keys: Keys::Absent,
    generator: |settings| Box::new(Caller { size: settings.size }),
    final_ops: |_, _| Vec::new(),
    last_call: Some(|key, number| Invoke::new(&REPEAT, key, Value::Text(format!("Goodbye {number}").into()))),
    replica: Replica::Nothing,
    // Nothing is stored.
    shows_change: |_| true,
    describe,
    ..Load::DEFAULT
};

#[derive(Debug)]
struct Caller {
    size: usize,
}

impl Generator for Caller {
    fn next(&mut self, turn: Turn) -> Invoke {
        // No two are equal, so that an answer to another request is noticed.
        let text = format!("{:.<1$}", format!("Hello {}", turn.number), self.size);
        Invoke::new(&REPEAT, &turn.key, Value::Text(text.into()))
    }
}

fn describe(op: &Op, _: &[&Op]) -> Value {
    match op.is_ok() {
        true => Value::Text(format!("{} → {}", op.input().plain(), op.output().plain()).into()),
        false => op.input().clone(),
    }
}
