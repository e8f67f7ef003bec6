//! The compact form of a history for the general checkers: one [`Call`] of 28 bytes per operation.
//!
//! Calls are ordered by the *position* of their events, not by timestamps: some histories have none, and events with
//! equal timestamps are ordered as recorded. Names, keys and values are interned. Small non-negative integers, which
//! most generated values are, are their own id and need no table entry.

use std::sync::Arc;

use serde_json::Value as Json;

use super::single_copy_name;
use super::{ByName, History, Level, Life, Op, Outcome, Value};
use crate::history::hash::{FastMap, FastSet};

/// The position of a missing completion.
pub const OPEN: u32 = u32::MAX;

/// A value, interned in [`Values`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ValueId(u32);

const SMALL: u32 = 1 << 31;

impl ValueId {
    /// The id of [`Value::Nil`] in every table.
    pub const NIL: ValueId = ValueId(0);

    /// The id of an integer in `0..2^31`, the same in every table.
    #[inline]
    pub fn small(int: i64) -> Option<ValueId> {
        u32::try_from(int).ok().filter(|small| *small < SMALL).map(|small| ValueId(small | SMALL))
    }

    /// The id as a plain number, for tables indexed by it.
    pub fn raw(self) -> u32 {
        self.0
    }

    /// The integer, if it is a small one.
    pub fn as_small(self) -> Option<u32> {
        (self.0 & SMALL != 0).then_some(self.0 & !SMALL)
    }
}

/// The table of values.
#[derive(Clone, Debug)]
pub struct Values {
    table: Vec<Value>,
    ids: FastMap<Value, u32>,
}

impl Default for Values {
    fn default() -> Self {
        Values { table: vec![Value::Nil], ids: FastMap::from_iter([(Value::Nil, 0)]) }
    }
}

impl Values {
    /// The id of `value`; equal values have equal ids.
    pub fn intern(&mut self, value: Value) -> ValueId {
        match &value {
            Value::Nil => return ValueId::NIL,
            Value::Number(super::Number::Int(int)) => {
                if let Some(id) = ValueId::small(*int) {
                    return id;
                }
            }
            _ => {}
        }
        if let Some(id) = self.ids.get(&value) {
            return ValueId(*id);
        }
        let id = self.table.len() as u32;
        self.table.push(value.clone());
        self.ids.insert(value, id);
        ValueId(id)
    }

    /// As [`Values::intern`] of [`Value::from_json`], without making a value of the usual ones.
    #[inline]
    pub(super) fn intern_json(&mut self, json: &Json) -> ValueId {
        match json.as_i64().and_then(ValueId::small) {
            Some(small) => small,
            None if json.is_null() => ValueId::NIL,
            None => self.intern(Value::from_json(json)),
        }
    }

    /// The id of `value`, if it has one already.
    pub fn find(&self, value: &Value) -> Option<ValueId> {
        match value {
            Value::Number(super::Number::Int(int)) if ValueId::small(*int).is_some() => ValueId::small(*int),
            other => self.ids.get(other).map(|id| ValueId(*id)),
        }
    }

    /// The value of an id.
    ///
    /// # Panics
    /// If the id belongs to another table.
    pub fn get(&self, id: ValueId) -> Value {
        match id.as_small() {
            Some(small) => Value::int(i64::from(small)),
            None => self.table[id.0 as usize].clone(),
        }
    }

    /// One more than the largest id that is not a small number.
    pub fn table_len(&self) -> usize {
        self.table.len()
    }
}

/// One operation: positions, names and values as ids into its [`Calls`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Call {
    /// The client process.
    pub process: u32,
    /// The key ([`Calls::keys`]); `0` is "no key".
    pub key: u32,
    /// The value of the invocation.
    pub input: ValueId,
    /// The value of an `ok` completion; [`ValueId::NIL`] otherwise. Of a failed compare-and-set: `false` if that was its
    /// answer, and a text if it failed with an error, without comparing. So has a write under a lock that may have failed
    /// for another reason than its token.
    pub output: ValueId,
    /// Position of the invocation. Identifies the operation in reports.
    pub invoke: u32,
    /// Position of the completion of an `ok` or `fail`; [`OPEN`] when the outcome is unknown.
    pub ret: u32,
    /// The function ([`Calls::functions`]).
    pub f: u16,
    pub outcome: Outcome,
}

/// A history in compact form.
#[derive(Clone, Debug, Default)]
pub struct Calls {
    /// All calls, by invocation.
    pub calls: Vec<Call>,
    /// Names of the functions.
    pub functions: Vec<Arc<str>>,
    /// The keys; the first is "no key" ([`Value::Nil`]) once there is any call.
    pub keys: Vec<Value>,
    pub values: Values,
    /// Warnings from reading the history, as sentences.
    pub notes: Vec<String>,
    /// The invocations, by position, that the test marked as final: it had given the system time to settle.
    pub final_reads: FastSet<u32>,
    expects_final_reads: bool,
    pub(super) has_errors: bool,
    /// For each call, the position of its invocation, and the times of that and of its completion. Empty unless a check
    /// can use them.
    times_ns: Vec<(u32, [i64; 2])>,
    text_keys: FastMap<Arc<str>, u32>,
    other_keys: FastMap<Value, u32>,
}

impl Calls {
    /// An empty history.
    pub fn new() -> Self {
        Calls { keys: vec![Value::Nil], ..Calls::default() }
    }

    /// The id of the function called `name`. There are at most 65,536; all others get the last id, which no model
    /// knows.
    pub fn function(&mut self, name: &str) -> u16 {
        if let Some(at) = self.functions.iter().position(|known| **known == *name) {
            return at as u16;
        }
        if self.functions.len() < usize::from(u16::MAX) {
            self.functions.push(name.into());
        }
        (self.functions.len() - 1) as u16
    }

    /// The name of a call's function.
    pub fn name(&self, call: &Call) -> &str {
        &self.functions[usize::from(call.f)]
    }

    /// Declares that the test was to end with [final reads](Calls::final_reads), so that other reads of a counter may lag.
    /// This also holds if it never got to them.
    pub fn expect_final_reads(&mut self) {
        self.expects_final_reads = true;
    }

    /// Whether the file that it was read from has an error for some operation that failed.
    pub fn has_errors(&self) -> bool {
        self.has_errors
    }

    pub(crate) fn expects_final_reads(&self) -> bool {
        self.expects_final_reads
    }

    /// Keeps the times of each call, which `of` gets with its index. Only the checks of sets, counters and logs use
    /// them, so other histories do not pay for them.
    pub(super) fn keep_times(&mut self, of: impl Fn(usize, &Call) -> Option<[i64; 2]>) {
        if self.functions.iter().any(|name| matches!(&**name, "add" | "broadcast" | "assign")) {
            let each = self.calls.iter().enumerate().map(|(at, call)| Some((call.invoke, of(at, call)?)));
            self.times_ns = each.collect::<Option<_>>().unwrap_or_default();
        }
    }

    pub(crate) fn has_times(&self) -> bool {
        !self.times_ns.is_empty()
    }

    /// The times of the invocation and the completion of an `ok` call. They are kept for sets, counters and logs.
    pub fn times_ns(&self, call: &Call) -> Option<[i64; 2]> {
        let at = self.times_ns.binary_search_by_key(&call.invoke, |(invoke, _)| *invoke).ok()?;
        Some(self.times_ns[at].1)
    }

    /// Removes operations that do not behave as on a single copy, and renames the others ([`single_copy_name`]).
    pub fn as_of_a_single_copy(&mut self) {
        let names: Vec<Arc<str>> = self.functions.iter().map(|name| (**name).into()).collect();
        let plain: Vec<Option<u16>> =
            names.iter().map(|name| single_copy_name(name).map(|plain| self.function(plain))).collect();
        self.calls.retain_mut(|call| match plain.get(usize::from(call.f)) {
            Some(Some(plain)) => {
                call.f = *plain;
                true
            }
            Some(None) => false,
            None => true,
        });
    }

    /// The id of a string key, without creating a [`Value`] if it is known.
    pub fn text_key(&mut self, name: &str) -> u32 {
        if let Some(id) = self.text_keys.get(name) {
            return *id;
        }
        let id = self.keys.len() as u32;
        let shared: Arc<str> = name.into();
        self.keys.push(Value::Text(shared.clone()));
        self.text_keys.insert(shared, id);
        id
    }

    /// The id of any key; [`Value::Nil`] is "no key".
    pub fn key(&mut self, key: Value) -> u32 {
        match key {
            Value::Nil => 0,
            Value::Text(text) => self.text_key(&text),
            other => match self.other_keys.get(&other) {
                Some(id) => *id,
                None => {
                    let id = self.keys.len() as u32;
                    self.keys.push(other.clone());
                    self.other_keys.insert(other, id);
                    id
                }
            },
        }
    }

    /// Converts the operations of a run to those of a single copy, without reads at weaker levels and operations of
    /// the harness ([`single_copy_name`]). [`Op::index`](super::Op::index) becomes the position, so a call's `invoke`
    /// identifies the operation. `None` if an index does not fit 32 bits.
    pub fn from_history(history: &History) -> Option<Calls> {
        Calls::of(history, |_| true)
    }

    /// The same with only plain reads, not those at other levels ([`Level`](super::Level)).
    pub fn of_plain_reads(history: &History) -> Option<Calls> {
        Calls::of(history, |op| matches!(op.level(), None | Some(Level::Plain)))
    }

    fn of(history: &History, wanted: impl Fn(&Op) -> bool) -> Option<Calls> {
        let mut calls = Calls::new();
        calls.calls.reserve(history.ops.len());
        let (mut functions, mut keys) = (ByName::default(), ByName::default());
        for op in history.ops.iter().filter(|op| op.snapshot().is_none() && wanted(op)) {
            let named = || single_copy_name(op.f.as_str()).map(|f| (f, calls.function(f)));
            let Some((f, f_id)) = *functions.get_or_insert_with(op.f, named) else { continue };
            let output = match (op.outcome, f) {
                (Outcome::Fail, "cas") => output_of_failed_cas(op.error()),
                _ => op.output().clone(),
            };
            let call = Call {
                process: u32::try_from(op.process).ok()?,
                key: op.key.map_or(0, |key| *keys.get_or_insert_with(key, || calls.text_key(&key))),
                input: calls.values.intern(op.input().clone()),
                output: calls.values.intern(output),
                invoke: position(op.index)?,
                ret: match (op.outcome, op.end_index()) {
                    (Outcome::Ok | Outcome::Fail, Some(end)) => position(end)?,
                    _ => OPEN,
                },
                f: f_id,
                outcome: op.outcome,
            };
            calls.calls.push(call);
        }
        calls.keep_times(|_, call| {
            let op = history.op(u64::from(call.invoke))?;
            Some([op.invoked_ns, op.returned_ns().unwrap_or(op.invoked_ns)].map(|ns| ns as i64))
        });
        Some(calls)
    }

    /// Takes over what is known of the operations since their run: outcomes that are unknown after all, and restarts. The
    /// calls must be those of `history`.
    pub fn follow(&mut self, history: &History) {
        for (call, op) in with_operations(&mut self.calls, history) {
            if op.is_some_and(|op| op.outcome == Outcome::Info) {
                (call.outcome, call.ret) = (Outcome::Info, OPEN);
            }
        }
        self.end_sessions(history);
    }

    /// Ends each client's session when a node is restarted, as a crash may lose data that clients have read, or more
    /// without durable storage. An operation that overlaps a restart gets its own session. Process 3 continues as
    /// 1000003, which a note explains.
    fn end_sessions(&mut self, history: &History) {
        let restarts = |lives: &Vec<Life>| -> Vec<(u64, u64)> {
            let pairs = lives.windows(2);
            pairs.map(|pair| (pair[0].ended_ns.unwrap_or(pair[1].started_ns), pair[1].started_ns)).collect()
        };
        let mut restarts: Vec<(u64, u64)> = history.lives.values().flat_map(restarts).collect();
        if restarts.is_empty() {
            return;
        }
        restarts.sort_unstable();
        let mut next = restarts.len() as u32;
        for (call, op) in with_operations(&mut self.calls, history) {
            let Some(op) = op else { continue };
            let until_ns = op.returned_ns().unwrap_or(u64::MAX);
            let over = restarts.iter().filter(|(_, started_ns)| *started_ns < op.invoked_ns).count() as u32;
            let begun = restarts.iter().filter(|(ended_ns, _)| *ended_ns <= until_ns).count() as u32;
            let session = match over == begun {
                true => over,
                false => {
                    next += 1;
                    next
                }
            };
            // On overflow the session is not changed.
            let renamed = session.checked_mul(1_000_000).and_then(|from| from.checked_add(call.process));
            call.process = renamed.unwrap_or(call.process);
        }
        let note = "nodes were restarted: each client's session ends there and continues as a new one, that of process 3 as 1000003";
        self.notes.push(note.to_owned());
    }

    /// The calls of each key: indices into [`Calls::calls`] by key and invocation, and the start of each key's range
    /// (one entry more than there are keys).
    pub fn by_key(&self) -> (Vec<u32>, Vec<u32>) {
        let mut starts = vec![0_u32; self.keys.len() + 1];
        for call in &self.calls {
            starts[call.key as usize + 1] += 1;
        }
        for at in 1..starts.len() {
            starts[at] += starts[at - 1];
        }
        let mut next = starts.clone();
        let mut order = vec![0_u32; self.calls.len()];
        for (index, call) in self.calls.iter().enumerate() {
            let slot = &mut next[call.key as usize];
            order[*slot as usize] = index as u32;
            *slot += 1;
        }
        (order, starts)
    }

    /// The call as an operation without key and values, in a run whose events are `event_ns` apart.
    pub fn operation(&self, call: &Call, event_ns: u64) -> Op {
        let [invoke, ret] = [call.invoke, call.ret].map(u64::from);
        let mut op = Op::invoked(invoke, invoke * event_ns, call.process.into(), self.name(call).into());
        if call.ret != OPEN {
            op.complete(ret, ret * event_ns, call.outcome);
        }
        op
    }

    /// A short description: `p3 read 17`, `p1 write 4 (outcome unknown)`.
    pub fn describe(&self, call: &Call) -> String {
        let f = self.name(call);
        let show = |id| match self.values.get(id) {
            Value::Nil => "nil".to_owned(),
            other => other.to_string(),
        };
        let values = match call.outcome {
            Outcome::Ok
                if call.input == call.output || call.output == ValueId::NIL && call.input != ValueId::NIL =>
            {
                show(call.input)
            }
            Outcome::Ok if call.input == ValueId::NIL => show(call.output),
            Outcome::Ok => format!("{} → {}", show(call.input), show(call.output)),
            Outcome::Fail => format!("{} (failed)", show(call.input)),
            Outcome::Info => format!("{} (outcome unknown)", show(call.input)),
        };
        match self.keys.get(call.key as usize) {
            Some(key) if !key.is_nil() => format!("p{} {f} {values} of {key}", call.process),
            _ => format!("p{} {f} {values}", call.process),
        }
    }
}

/// Each call with its operation. Calls are mostly successive operations, which then need no search.
fn with_operations<'a>(
    calls: &'a mut [Call],
    history: &'a History,
) -> impl Iterator<Item = (&'a mut Call, Option<&'a Op>)> {
    let mut next = 0;
    calls.iter_mut().map(move |call| {
        let index = u64::from(call.invoke);
        if history.ops.get(next).is_none_or(|op| op.index != index) {
            next = history.ops.partition_point(|op| op.index < index);
        }
        next += 1;
        (call, history.ops.get(next - 1).filter(|op| op.index == index))
    })
}

/// The [output](Call::output) of a compare-and-set that failed with `error`.
pub(super) fn output_of_failed_cas(error: Option<&str>) -> Value {
    /// Words of errors which say that the comparison was made.
    const MISMATCH: [&str; 3] = ["mismatch", "precondition", "compare"];
    match error.map(str::to_ascii_lowercase) {
        Some(error) if !MISMATCH.iter().any(|word| error.contains(word)) => Value::Text("error".into()),
        _ => Value::Nil,
    }
}

fn position(index: u64) -> Option<u32> {
    u32::try_from(index).ok().filter(|position| *position < OPEN)
}
