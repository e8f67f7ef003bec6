//! `custom`: operations that a workload declares. The harness knows of each only whether it has a key and changes anything.

pub(crate) mod declaration;
pub(crate) mod draw;
pub(crate) mod drawer;

use std::collections::BTreeMap;

use parking_lot::Mutex;

use histories::history::{CUSTOM_LOAD, Op, Value};
use serde::Deserialize;

pub use self::declaration::{Declaration, Operation};
pub use self::draw::Draw;

use crate::load::{Load, Replica};
use crate::op::OpSpec;

/// The most operations of a load.
pub const MAX_OPERATIONS: usize = 100;
/// The longest declaration, in bytes of JSON.
pub const MAX_DECLARATION_BYTES: usize = 64 << 10;
/// The deepest input or output. Parsers allow 128 levels, and the files of a run put a value into several more.
pub const MAX_DEPTH: usize = 64;
/// Loads are never freed, so one process keeps only this much of different declarations, in bytes of JSON.
const MAX_KEPT_BYTES: usize = 16 << 20;

/// The kind before any operation is declared. [`Declaration::load`] makes the load of a workload from it.
pub static CUSTOM: Load = Load {
    name: CUSTOM_LOAD,
    about: "sends operations of any name, for your own checker or model",
    settings: &["operations", "setup", "final"],
    replica: Replica::Nothing,
    // Only the user's checker knows what an answer shows.
    shows_change: |_| true,
    describe,
    custom: Some(&Declaration { operations: Vec::new(), setup: Vec::new(), end: Vec::new() }),
    ..Load::DEFAULT
};

impl Declaration {
    /// Its load, which is the same for equal declarations. `None`: it is too large, or this process has seen too many.
    pub fn load(self) -> Option<&'static Load> {
        static KEPT: Mutex<(BTreeMap<String, &Load>, usize)> = Mutex::new((BTreeMap::new(), 0));
        let text = serde_json::to_string(&self).ok()?;
        let (kept, bytes) = &mut *KEPT.lock();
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
