//! `register`: the values of keys, written and read.

use std::collections::HashMap;
use std::sync::Arc;

use histories::history::{Outcome, Value};
use histories::seed::Rng;

use crate::generator::{Generator, Invoke, Turn, WritesAndReads};
use crate::inputs::Values;
use crate::load::{Load, Replica};
use crate::op::{Effect, OpSpec, Shape};

/// What it promises depends on the check.
pub static READ: OpSpec = OpSpec::reading("read");
pub static WRITE: OpSpec = OpSpec::changing("write", Effect::Replaces, Shape::Value);
pub static DELETE: OpSpec =
    OpSpec { may_fail: true, ..OpSpec::changing("delete", Effect::Removes, Shape::Nothing) };
/// Compare-and-set: writes `new` if the key has the value `expected`, which is null for none. Otherwise it fails.
pub static CAS: OpSpec =
    OpSpec { may_fail: true, ..OpSpec::changing("cas", Effect::Swaps, Shape::Tuple(&["expected", "new"])) };
/// Returns the newest acknowledged write.
pub static STRONG_READ: OpSpec = OpSpec::reading("strong-read");
/// Returns the session's own writes or newer ones, at any node.
pub static SESSION_READ: OpSpec = OpSpec::reading("session-read");
/// Returns the node's own copy.
pub static EVENTUAL_READ: OpSpec = OpSpec::reading("eventual-read");

/// The reads that show a node's own copy, the surest first. Those at other levels may return values of other nodes.
pub static LOCAL_READS: [&OpSpec; 2] = [&EVENTUAL_READ, &READ];

pub static REGISTER: Load = Load {
    name: "register",
    about: "reads and writes keys",
    ops: &[&READ, &WRITE, &DELETE, &STRONG_READ, &SESSION_READ, &EVENTUAL_READ, &CAS],
    default_mix: &[(&READ, 1), (&WRITE, 1)],
    settings: &["values"],
    generator: |settings| {
        if settings.inputs.values == Values::Small {
            return Box::new(FewValues(Rng::new(settings.seed, &format!("values-{}", settings.client))));
        }
        Box::new(Client {
            others: WritesAndReads::new(settings),
            size: settings.size,
            seen: HashMap::new(),
            swaps: false,
        })
    },
    // Only a read that must return the newest value can show that a write is lost.
    final_ops: |key, mix| {
        let newest = mix.iter().filter(|op| [&READ, &STRONG_READ].contains(op));
        newest.map(|op| Invoke::new(op, key, Value::Nil)).collect()
    },
    replica: Replica::Values,
    shows_change: |op| match REGISTER.spec(&op.f).effect {
        Effect::None => !op.output().is_nil(),
        Effect::Swaps => !CAS.input.member(op.input(), 0).is_nil(),
        _ => false,
    },
    // The others would take the value of a compare-and-set for one that nobody wrote.
    conditional: &[&CAS],
    ..Load::DEFAULT
};

/// The number of small values. With so few, a compare-and-set that guesses wins often enough.
const SMALL_VALUES: u64 = 5;

/// Writes and expects values from 0 to 4.
#[derive(Debug)]
struct FewValues(Rng);

impl Generator for FewValues {
    fn next(&mut self, turn: Turn) -> Invoke {
        let mut draw = || Value::int(self.0.below(SMALL_VALUES) as i64);
        let input = match turn.op.effect {
            Effect::Swaps => CAS.input.of(&[draw(), draw()]),
            Effect::Replaces => draw(),
            _ => Value::Nil,
        };
        Invoke::new(turn.op, &turn.key, input)
    }
}

/// The most keys whose values a client remembers.
const MAX_SEEN: usize = 4096;

/// In a compare-and-set it expects the value that it last read or wrote.
#[derive(Debug)]
struct Client {
    others: WritesAndReads,
    size: usize,
    /// These values by key.
    seen: HashMap<Arc<str>, Value>,
    /// Whether it has made a compare-and-set. Until then it remembers one key only, so that other mixes do not pay for it.
    swaps: bool,
}

impl Generator for Client {
    fn next(&mut self, turn: Turn) -> Invoke {
        if *turn.op != CAS {
            return self.others.next(turn);
        }
        self.swaps = true;
        let expected = self.seen.get(&turn.key).cloned().unwrap_or_default();
        Invoke::new(&CAS, &turn.key, CAS.input.of(&[expected, turn.unique_value(self.size)]))
    }

    fn completed(&mut self, asked: &Invoke, outcome: Outcome, output: &Value) {
        if outcome != Outcome::Ok {
            return;
        }
        if !self.swaps || self.seen.len() >= MAX_SEEN {
            self.seen.clear();
        }
        let value = if asked.op.mutates() {
            asked.op.written(&asked.input).unwrap_or_default()
        } else {
            output.clone()
        };
        self.seen.insert(Arc::clone(&asked.key), value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Settings;

    #[test]
    fn a_compare_and_set_expects_what_its_client_saw_last() {
        let mut client = (REGISTER.generator)(&Settings::default());
        let steps = [(&CAS, Outcome::Ok), (&CAS, Outcome::Fail), (&READ, Outcome::Ok), (&CAS, Outcome::Ok)];
        let inputs = (1..).zip(steps).map(|(number, (op, outcome))| {
            let asked = client.next(Turn::new(op, "k1".into(), number));
            client.completed(&asked, outcome, &Value::int(7));
            asked.input.to_string()
        });
        assert_eq!(inputs.collect::<Vec<_>>(), ["[null,100001]", "[100001,100002]", "nothing", "[7,100004]"]);
    }
}
