//! `broadcast`: messages that every node delivers.

use crate::generator::{Generator, Invoke, Turn};
use crate::load::{Keys, Load, Replica};
use crate::op::{Effect, OpSpec, Shape};

pub static SEND: OpSpec = OpSpec {
    has_key: false,
    is_answered: false,
    ..OpSpec::changing("broadcast", Effect::Adds, Shape::Message)
};

pub static BROADCAST: Load = Load {
    name: "broadcast",
    about: "sends messages to a group",
    ops: &[&SEND],
    default_mix: &[(&SEND, 1)],
    keys: Keys::Absent,
    generator: |settings| Box::new(Sender { size: settings.size }),
    replica: Replica::Deliveries,
    ..Load::DEFAULT
};

#[derive(Debug)]
struct Sender {
    size: usize,
}

impl Generator for Sender {
    fn next(&mut self, turn: Turn) -> Invoke {
        Invoke::new(turn.op, &turn.key, turn.unique_message(self.size))
    }
}
