//! The generator of a custom load, which also makes its set-up and its final operations.

use std::sync::Arc;

use histories::history::{Outcome, Value};
use histories::seed::Rng;

use super::declaration::Declaration;
use super::draw::{Draw, Given};
use crate::generator::{FIRST_NUMBER, Generator, Invoke, Settings, Turn};
use crate::op::OpSpec;

/// The unique numbers of the set-up and the end count down from here, those of the clients up. It fits a column of 32 bits.
const LAST_NUMBER: i64 = 2_000_000_000;

/// Draws the inputs of a custom load.
#[derive(Debug)]
pub(crate) struct Drawer {
    ops: &'static [&'static OpSpec],
    declared: &'static Declaration,
    settings: Settings,
    /// The most unique numbers in one input.
    uniques: i64,
    /// As in [`Common::shift`](crate::Common::shift).
    shift: i64,
    /// The most keys in one input.
    keys: usize,
}

impl Drawer {
    pub fn new(ops: &'static [&'static OpSpec], declared: &'static Declaration, settings: &Settings) -> Self {
        let (uniques, keys) = (declared.most(&Draw::Unique) as i64, declared.most(&Draw::Key));
        Self { ops, declared, settings: settings.clone(), uniques, shift: settings.common.shift(), keys }
    }

    fn op(&self, name: &str) -> Option<&'static OpSpec> {
        self.ops.iter().copied().find(|op| op.name == name)
    }

    /// Each of the operations `names` in turn: once for each of `keys`, or once if it has no key.
    pub fn each(&self, names: &[String], keys: &[Arc<str>]) -> Vec<Invoke> {
        let mut all = Vec::new();
        for op in names.iter().filter_map(|name| self.op(name)) {
            let no_key = [Arc::default()];
            for key in if op.has_key { keys } else { &no_key } {
                let number = {
                    let mut shared = self.settings.common.lock();
                    shared.elements += 1;
                    shared.elements
                };
                let mut rng = Rng::new(self.settings.seed, &format!("keys-{number}"));
                let keys = (0..self.keys).filter_map(|_| rng.pick(keys).cloned()).collect();
                all.push(self.invoke(
                    op,
                    key,
                    -number,
                    Given { unique: LAST_NUMBER - self.shift - number * self.uniques, keys },
                ));
            }
        }
        all
    }

    /// Each input has a stream of its own, by its `number`, so that a skipped turn changes no other.
    fn invoke(&self, op: &'static OpSpec, key: &Arc<str>, number: i64, mut given: Given) -> Invoke {
        let mut rng = Rng::new(self.settings.seed, &format!("input-{number}"));
        let shared = self.settings.common.lock();
        let earlier = |name: &str| {
            let source = self.op(name)?;
            shared.earlier.get(&(source.name, (op.has_key && source.has_key).then(|| Arc::clone(key))))
        };
        let draw = self.declared.operation(op.name).map_or(&Draw::None, |operation| &operation.input);
        Invoke::new(op, key, Value::from_json(&draw.drawn(&mut rng, &mut given, &earlier)))
    }
}

impl Generator for Drawer {
    fn next(&mut self, Turn { op, key, mut more_keys, own_key, number, .. }: Turn) -> Invoke {
        let (key, number) = (own_key.filter(|_| op.mutates()).unwrap_or(key), number as i64);
        // A turn outside the schedule has a single key.
        more_keys.resize(self.keys, Arc::clone(&key));
        self.invoke(
            op,
            &key,
            number,
            Given { unique: FIRST_NUMBER + self.shift + number * self.uniques, keys: more_keys },
        )
    }

    fn completed(&mut self, asked: &Invoke, outcome: Outcome, output: &Value) {
        let mut draws = self.declared.operations.iter().flat_map(|operation| operation.input.parts());
        if outcome == Outcome::Fail || !draws.any(|draw| draw.source() == Some(asked.op.name)) {
            return;
        }
        let mut shared = self.settings.common.lock();
        for key in asked.op.has_key.then(|| Some(Arc::clone(&asked.key))).into_iter().chain([None]) {
            let earlier = shared.earlier.entry((asked.op.name, key)).or_default();
            earlier.note(&asked.input, (outcome == Outcome::Ok).then_some(output));
        }
    }
}
