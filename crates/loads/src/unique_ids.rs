//! `unique-ids`: clients ask for ids, of which no two may be equal.

use histories::history::Value;

use crate::generator::Invoke;
use crate::load::{Keys, Load, Replica};
use crate::op::{Effect, OpSpec, Shape};

static GENERATE: OpSpec = OpSpec {
    has_key: false,
    output: Shape::Value,
    ..OpSpec::changing("generate", Effect::Other, Shape::Nothing)
};

pub static UNIQUE_IDS: Load = Load {
    name: "unique-ids",
    about: "asks for new ids",
    ops: &[&GENERATE],
    default_mix: &[(&GENERATE, 1)],
    keys: Keys::Absent,
    last_call: Some(|key, _| Invoke::new(&GENERATE, key, Value::Nil)),
    replica: Replica::Nothing,
    // An id that differs from all others is all that there is to see.
    shows_change: |_| true,
    ..Load::DEFAULT
};
