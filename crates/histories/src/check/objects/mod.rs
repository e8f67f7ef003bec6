//! Checks specific to sets, counters, queues, locks, banks and id generators, whatever their consistency level. None
//! searches, so they judge millions of operations where the search for a linearization gives up. Each
//! module lists what it leaves to `linearizability`.
//!
//! Each key is a separate object. A proof names operations; that *no* other operation saw or took an element is a
//! property of the whole history and cannot be named.

mod bank;
mod counter;
mod lock;
mod queue;
mod queue_order;
mod set;
mod unique_ids;

pub use bank::{BANK, BANK_TOTAL};
pub use counter::{COUNTER, COUNTER_VISIBLE};
pub use lock::{FENCING, LOCK};
pub use queue::{AT_LEAST_ONCE, AT_MOST_ONCE, QUEUE};
pub use queue_order::QUEUE_ORDER;
pub use set::{SET, SET_VISIBLE};
pub use unique_ids::UNIQUE_IDS;

use serde_json::{Map, Value as Json};

use super::counts;
use super::models::RawOp;
use super::plain::{PlainResult, PlainViolation};
use super::{MAX_VIOLATIONS, Verdict};
use crate::history::calls::{Call, Calls, ValueId};
use crate::history::hash::FastMap;
use crate::history::{Number, Outcome, Value};

/// Violations found so far, over all keys.
#[derive(Default)]
struct Violations {
    /// (severity, violation)
    proofs: Vec<(u64, PlainViolation)>,
    total: u64,
    by_kind: FastMap<&'static str, u64>,
    /// Why part of the history could not be judged.
    unknown: Option<String>,
    /// Why `valid` says too little for a run, which is then `unknown`; see [`PlainResult::reason`].
    caveat: Option<String>,
}

impl Violations {
    /// Adds `count` violations of one kind for one key, of which `proof` proves one.
    fn add(&mut self, count: u64, proof: PlainViolation) {
        self.total += count;
        *self.by_kind.entry(proof.kind).or_default() += count;
        self.proofs.push((count, proof));
        // Bounds memory for histories with very many violations.
        if self.proofs.len() > 64 * MAX_VIOLATIONS {
            self.keep_the_worst();
        }
    }

    fn keep_the_worst(&mut self) {
        self.proofs.sort_by_key(|(count, proof)| (std::cmp::Reverse(*count), proof.ops.first().copied()));
        self.proofs.truncate(MAX_VIOLATIONS);
    }

    fn into_result(mut self, evidence: Map<String, Json>, stats: Map<String, Json>) -> PlainResult {
        self.keep_the_worst();
        let verdict = match (self.total, &self.unknown) {
            (1.., _) => Verdict::Invalid,
            (0, Some(_)) => Verdict::Unknown,
            (0, None) => Verdict::Valid,
        };
        let reason = self.unknown.or(self.caveat).filter(|_| verdict != Verdict::Invalid);
        let proofs = self.proofs.into_iter().map(|(_, proof)| proof).collect();
        PlainResult { evidence, proofs, total: self.total, stats, ..PlainResult::new(verdict, reason) }
            .affecting(self.by_kind)
    }
}

/// Calls `judge` with the name of each non-empty key and its calls in order of invocation. Returns the number of keys.
fn for_each_key(
    calls: &Calls,
    mut judge: impl FnMut(&Value, &[u32]) -> Result<(), String>,
) -> Result<u64, String> {
    let (order, starts) = calls.by_key();
    let mut keys = 0;
    for (key, range) in starts.windows(2).enumerate() {
        let part = &order[range[0] as usize..range[1] as usize];
        if !part.is_empty() {
            judge(&calls.keys[key], part)?;
            keys += 1;
        }
    }
    Ok(keys)
}

/// Values of one call, looked up.
struct Lookup<'a> {
    calls: &'a Calls,
    input: Value,
    output: Value,
}

impl<'a> Lookup<'a> {
    fn new(calls: &'a Calls) -> Self {
        Lookup { calls, input: Value::Nil, output: Value::Nil }
    }

    /// The recorded call.
    fn raw(&mut self, call: &Call) -> RawOp<'_> {
        self.input = self.calls.values.get(call.input);
        self.output = self.calls.values.get(call.output);
        let f = self.calls.name(call);
        RawOp { f, input: &self.input, output: &self.output, outcome: call.outcome }
    }

    /// The same call with unknown outcome, to decode what it attempted.
    fn attempted(&mut self, call: &Call) -> RawOp<'_> {
        RawOp { outcome: Outcome::Info, ..self.raw(call) }
    }
}

/// Whether equal values are certainly identical. Integers beyond 64 bits and beyond the exact range of a float were
/// rounded on import, so different ones may look equal.
fn is_exact(value: &Value) -> bool {
    const EXACT: f64 = 9_007_199_254_740_992.0;
    match value {
        Value::Number(Number::Float(float)) => float.abs() < EXACT,
        // An unsigned number just above rounds to the same float as these.
        Value::Number(Number::Int(int)) => *int < i64::MAX - 1024,
        _ => true,
    }
}

/// An integer of at most 64 bits, signed or not. Drivers often give those as text.
fn whole(value: &Value) -> Option<i128> {
    match value {
        Value::Number(Number::Int(int)) => Some(i128::from(*int)),
        Value::Text(text) | Value::Json(text) => {
            text.parse::<i64>().map(i128::from).or_else(|_| text.parse::<u64>().map(i128::from)).ok()
        }
        _ => None,
    }
}

/// Finds the highest of the values that stand before a position of the history.
struct Highest<T> {
    /// Each value that is higher than all before it, with its position.
    records: Vec<(u32, T)>,
}

impl<T: Copy + Ord> Highest<T> {
    fn of(values: impl Iterator<Item = (u32, T)>) -> Self {
        let mut records: Vec<(u32, T)> = values.collect();
        records.sort_by_key(|(position, _)| *position);
        records.dedup_by(|next, record| next.1 <= record.1);
        Highest { records }
    }

    fn before(&self, position: u32) -> Option<T> {
        let count = self.records.partition_point(|(at, _)| *at < position);
        self.records[..count].last().map(|(_, value)| *value)
    }
}

/// A violation for which every operation in `ops` is necessary.
fn proof(calls: &Calls, kind: &'static str, key: &Value, ops: Vec<u32>, story: String) -> PlainViolation {
    let mut ops = ops;
    ops.sort_unstable_by_key(|call| calls.calls[*call as usize].invoke);
    PlainViolation {
        kind,
        key: key.clone(),
        ops,
        minimal: true,
        context: Vec::new(),
        states: Vec::new(),
        story,
    }
}

/// A map that keeps the order in which values were first inserted.
struct ByValue<T> {
    /// Most values are small integers. Their table is a quarter of the size, so that it misses the cache less often.
    small_ids: FastMap<ValueId, u32>,
    ids: FastMap<Value, u32>,
    entries: Vec<(Value, T)>,
}

impl<T> Default for ByValue<T> {
    fn default() -> Self {
        ByValue { small_ids: FastMap::default(), ids: FastMap::default(), entries: Vec::new() }
    }
}

impl<T: Default> ByValue<T> {
    fn entry(&mut self, value: Value) -> &mut T {
        let next = self.entries.len() as u32;
        let small = if let Value::Number(Number::Int(int)) = value { ValueId::small(int) } else { None };
        let at = match small {
            Some(small) => *self.small_ids.entry(small).or_insert(next),
            None => *self.ids.entry(value.clone()).or_insert(next),
        };
        if at == next {
            self.entries.push((value, T::default()));
        }
        &mut self.entries[at as usize].1
    }
}
