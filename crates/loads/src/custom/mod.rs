//! `custom`: operations that a workload declares. The harness knows of each only whether it has a key and changes anything.

mod draw;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};

use histories::history::{CUSTOM_LOAD, Op, Outcome, Value};
use histories::seed::Rng;
use serde::{Deserialize, Serialize};

pub use self::draw::Draw;
pub(crate) use self::draw::Earlier;
use self::draw::Given;
use crate::generator::{FIRST_NUMBER, Generator, Invoke, Settings, Turn};
use crate::load::{Load, Replica};
use crate::op::{Effect, OpSpec, Shape};

/// The most operations of a load.
pub const MAX_OPERATIONS: usize = 100;
/// The longest declaration, in bytes of JSON.
pub const MAX_DECLARATION_BYTES: usize = 64 << 10;
/// The deepest input or output. Parsers allow 128 levels, and the files of a run put a value into several more.
pub const MAX_DEPTH: usize = 64;
const MAX_NAME_BYTES: usize = 40;
/// Loads are never freed, so one process keeps only this much of different declarations, in bytes of JSON.
const MAX_KEPT_BYTES: usize = 16 << 20;
/// The unique numbers of the set-up and the end count down from here, those of the clients up. It fits a column of 32 bits.
const LAST_NUMBER: i64 = 2_000_000_000;

/// The names that mean the same in every history.
const RESERVED: [(&str, &str); 8] = [
    ("ready", "asks whether a node is up"),
    ("status", "asks who leads"),
    ("snapshot", "reads all that a node holds"),
    ("subscribe", "begins a subscription"),
    ("deliver", "stands for a message that a node has delivered"),
    ("strong-read", "reads a register at that level"),
    ("session-read", "reads a register at that level"),
    ("eventual-read", "reads a register at that level"),
];

/// The kind before any operation is declared. [`Declaration::load`] makes the load of a workload from it.
pub static CUSTOM: Load = Load {
    name: CUSTOM_LOAD,
    about: "sends operations of any name, for your own checker or model",
    settings: &["operations", "setup", "final"],
    replica: Replica::Nothing,
    // Only the user's checker knows what an answer shows.
    shows_change: |_| true,
    checks: &[
        "availability",
        "served",
        "always-served",
        "recovery",
        "crashes",
        "forbidden-lines",
        "assertions",
    ],
    describe,
    custom: Some(&Declaration { operations: Vec::new(), setup: Vec::new(), end: Vec::new() }),
    ..Load::DEFAULT
};

/// What a workload says of its operations. A history records it in this form.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Declaration {
    pub operations: Vec<Operation>,
    /// `load.setup`: the names of those that are performed before the clients begin, in order.
    pub setup: Vec<String>,
    /// `load.final`: the same for those after the heal.
    #[serde(rename = "final")]
    pub end: Vec<String>,
}

/// `[load.operations.NAME]`
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Operation {
    pub name: String,
    #[serde(rename = "key")]
    pub has_key: bool,
    pub read_only: bool,
    pub input: Draw,
}

impl Operation {
    /// One of which nothing is declared.
    pub fn named(name: &str) -> Self {
        Self { name: name.to_owned(), has_key: true, read_only: false, input: Draw::Unique }
    }

    /// Why no operation can have this name, if so: what is wrong, and what was expected.
    pub fn refusal(name: &str) -> Option<(String, String)> {
        if let Some((_, meaning)) = RESERVED.iter().find(|(reserved, _)| *reserved == name) {
            let title = format!("`{name}` is an operation of the harness, which {meaning}");
            return Some((title, format!("expected another name, such as `my-{name}`")));
        }
        let is_plain = name.starts_with(|first: char| first.is_ascii_alphabetic())
            && name.len() <= MAX_NAME_BYTES
            && name.chars().all(|letter| letter.is_ascii_alphanumeric() || matches!(letter, '-' | '_'));
        (!is_plain).then(|| {
            let expected =
                format!("expected at most {MAX_NAME_BYTES} letters, digits, `-` and `_`, first a letter");
            (format!("{name:?} cannot be the name of an operation"), expected)
        })
    }

    fn spec(&'static self) -> OpSpec {
        OpSpec {
            has_key: self.has_key,
            effect: if self.read_only { Effect::None } else { Effect::Other },
            input: if self.input == Draw::None { Shape::Nothing } else { Shape::Any },
            output: Shape::Any,
            // The seat may be taken.
            may_fail: !self.read_only,
            ..OpSpec::reading(&self.name)
        }
    }
}

impl Declaration {
    /// Its load, which is the same for equal declarations. `None`: it is too large, or this process has seen too many.
    pub fn load(self) -> Option<&'static Load> {
        static KEPT: Mutex<(BTreeMap<String, &Load>, usize)> = Mutex::new((BTreeMap::new(), 0));
        let text = serde_json::to_string(&self).ok()?;
        let (kept, bytes) = &mut *KEPT.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(load) = kept.get(&text) {
            return Some(load);
        }
        if self.operations.len() > MAX_OPERATIONS
            || text.len() > MAX_DECLARATION_BYTES
            || *bytes + text.len() > MAX_KEPT_BYTES
        {
            return None;
        }
        let declared: &'static Self = Box::leak(Box::new(self));
        let specs: &'static [OpSpec] = Vec::from_iter(declared.operations.iter().map(Operation::spec)).leak();
        let is_always = |op: &&OpSpec| declared.setup.iter().chain(&declared.end).any(|name| name == op.name);
        let load = Box::leak(Box::new(Load {
            ops: Vec::from_iter(specs).leak(),
            always: Vec::from_iter(specs.iter().filter(is_always)).leak(),
            keys_per_turn: 1 + declared.most(&Draw::Key),
            custom: Some(declared),
            ..CUSTOM
        }));
        *bytes += text.len();
        kept.insert(text, load);
        Some(load)
    }

    /// The load that a history has recorded as `json`. If that cannot be read, nothing is known of its operations.
    pub(crate) fn recorded(json: Option<&serde_json::Value>) -> &'static Load {
        json.and_then(|json| Self::deserialize(json).ok()?.load()).unwrap_or(&CUSTOM)
    }

    pub fn to_json(&self) -> serde_json::Value {
        serde_json::json!(self)
    }

    /// How often one input has `part` at most.
    fn most(&self, part: &Draw) -> usize {
        let count = |operation: &Operation| operation.input.parts().filter(|own| *own == part).count();
        self.operations.iter().map(count).max().unwrap_or_default()
    }

    pub fn operation(&self, name: &str) -> Option<&Operation> {
        self.operations.iter().find(|operation| operation.name == name)
    }
}

/// Whether `json` has more than [`MAX_DEPTH`] levels.
pub fn is_too_deep(json: &serde_json::Value) -> bool {
    fn exceeds(json: &serde_json::Value, left: usize) -> bool {
        let members = json.as_object().into_iter().flat_map(|members| members.values());
        let mut inner = json.as_array().into_iter().flatten().chain(members);
        inner.any(|json| left == 0 || exceeds(json, left - 1))
    }
    exceeds(json, MAX_DEPTH)
}

/// Draws the inputs of a custom load.
#[derive(Debug)]
pub(crate) struct Drawer {
    load: &'static Load,
    declared: &'static Declaration,
    settings: Settings,
    /// The most unique numbers in one input.
    uniques: i64,
}

impl Drawer {
    pub fn new(load: &'static Load, declared: &'static Declaration, settings: &Settings) -> Self {
        Self { load, declared, settings: settings.clone(), uniques: declared.most(&Draw::Unique) as i64 }
    }

    /// Each of the operations `names` in turn: once for each of `keys`, or once if it has no key.
    pub fn each(&self, names: &[String], keys: &[Arc<str>]) -> Vec<Invoke> {
        let mut all = Vec::new();
        for op in names.iter().filter_map(|name| self.load.op(name)) {
            let no_key = [Arc::default()];
            for key in if op.has_key { keys } else { &no_key } {
                let number = {
                    let mut shared = self.settings.common.lock();
                    shared.elements += 1;
                    shared.elements
                };
                let mut rng = Rng::new(self.settings.seed, &format!("keys-{number}"));
                let keys = (1..self.load.keys_per_turn).filter_map(|_| rng.pick(keys).cloned()).collect();
                all.push(self.invoke(
                    op,
                    key,
                    -number,
                    Given { unique: LAST_NUMBER - number * self.uniques, keys },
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
            let source = self.load.op(name)?;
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
        more_keys.resize(self.load.keys_per_turn - 1, Arc::clone(&key));
        self.invoke(op, &key, number, Given { unique: FIRST_NUMBER + number * self.uniques, keys: more_keys })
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

/// `17 → true`, or what there is of that.
fn describe(op: &Op, _: &[&Op]) -> Value {
    let (input, output) = (op.input(), op.output());
    let text = match (input.is_nil(), output.is_nil()) {
        (true, true) if op.is_ok() => "→ null".to_owned(),
        (true, true) => return Value::Nil,
        (true, false) => format!("→ {output}"),
        (false, true) => input.to_string(),
        (false, false) => format!("{input} → {output}"),
    };
    Value::Text(text.into())
}

#[cfg(test)]
mod tests;
