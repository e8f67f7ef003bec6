//! Sequential specifications: the behaviour of a single copy of an object with one client at a time.
//!
//! A specification is an initial state and a partial function `step(state, op) → state`, which is `None` if the
//! operation could not have had this result in this state. [`Spec::decode`] maps the *outcome* of an operation to one
//! of three meanings: it took effect ([`Meaning::Must`]), it may have taken effect at any time after its invocation
//! ([`Meaning::May`]), or it is irrelevant ([`Meaning::Nothing`]).
//!
//! # Adding a model
//!
//! 1. Write a file here with a `Spec`, and name it in `Model`; also in `by_key` if it is not one object for
//!    each key.
//! 2. Add it to `of_model` in `check/machine.rs`, and its functions to `infer.rs`. If an outcome can have two
//!    meanings, infer the model that claims less.
//! 3. Name it in the help of `src/cli/check/mod.rs` and in `docs/guides/checking-histories.md`.

mod counter;
mod infer;
mod kv_append;
mod multi;
mod mutex;
mod queue;
mod register;
mod set;

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::hash::Hash;
use std::str::FromStr;
use std::sync::Arc;

pub use counter::{Counter, CounterOp};
pub use infer::{Ambiguity, InferredModel};
pub use kv_append::KvAppend;
pub use multi::MultiRegister;
pub use multi::{first_read, read, written};
pub use mutex::Mutex;
pub use queue::{Queue, QueueOp};
pub use register::{Register, RegisterOp};
pub use set::Set;
pub(super) use set::SetOp;

use crate::history::calls::{Calls, ValueId};
use crate::history::{Outcome, Value};
use crate::names::unknown;

/// The effect of an operation, given its outcome.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Meaning<Op> {
    /// The operation took effect once between its invocation and its completion.
    Must(Op),
    /// The operation took effect at most once, at any time after its invocation.
    May(Op),
    /// The operation had no effect and returned no information.
    Nothing,
}

/// An operation as recorded.
#[derive(Clone, Copy, Debug)]
pub struct RawOp<'a> {
    pub f: &'a str,
    /// Argument of the invocation.
    pub input: &'a Value,
    /// Value of the completion, as in [`Call::output`](crate::history::calls::Call::output).
    pub output: &'a Value,
    pub outcome: Outcome,
}

impl RawOp<'_> {
    /// For an operation that has an effect but returns no information.
    pub fn effect<Op>(&self, op: Op) -> Meaning<Op> {
        match self.outcome {
            Outcome::Ok => Meaning::Must(op),
            Outcome::Info => Meaning::May(op),
            Outcome::Fail => Meaning::Nothing,
        }
    }

    /// For an operation without an effect, which matters only if it returned `ok`.
    pub fn observation<Op>(&self, op: Op) -> Meaning<Op> {
        if self.outcome == Outcome::Ok { Meaning::Must(op) } else { Meaning::Nothing }
    }

    pub(super) fn unknown<T>(&self, model: Model, known: &str) -> Result<T, String> {
        Err(format!("the model `{model}` knows {known}; this history has `{}`", self.f))
    }

    pub(super) fn bad_value<T>(&self, expected: &str, found: &Value) -> Result<T, String> {
        Err(format!("`{}` takes {expected}; this history has {found}", self.f))
    }
}

/// A sequential specification.
pub trait Spec: Sync {
    /// The object's state.
    type State: Clone + Eq + Hash + Debug + Send;
    /// An operation with its result.
    type Op: Clone + Eq + Hash + Debug + Send;

    fn initial(&self) -> Self::State;

    /// The state after `op`; `None` if `op` cannot have had this result in `state`.
    fn step(&self, state: &Self::State, op: &Self::Op) -> Option<Self::State>;

    /// Whether `op` never changes the state. Searches apply such an operation as soon as it is possible.
    fn is_read_only(&self, _op: &Self::Op) -> bool {
        false
    }

    /// The state after `op` if that does not depend on the state before; otherwise `None`.
    fn resulting_state(&self, _op: &Self::Op) -> Option<Self::State> {
        None
    }

    /// Whether `op` is possible in every state and always results in the same state.
    fn overwrites(&self, _op: &Self::Op) -> bool {
        false
    }

    /// Whether [`Spec::prepare`] can merge states that no operation distinguishes.
    const MERGES_STATES: bool = false;

    /// Receives all operations of a history, so that states which none of them can distinguish may be merged. If it is
    /// not called no states are merged.
    fn prepare(&mut self, _ops: &[Self::Op]) {}

    /// What `op` requires of the state before it, as separate read operations. Only useful if a requirement can become
    /// unsatisfiable.
    fn needs(&self, _op: &Self::Op) -> Vec<Self::Op> {
        Vec::new()
    }

    /// Whether `need` is impossible in `state` and all later states, until an operation [restores](Spec::may_restore)
    /// it.
    fn is_lost(&self, _state: &Self::State, _need: &Self::Op) -> bool {
        false
    }

    /// Whether an unsatisfiable `need` may be possible again after `op`.
    fn may_restore(&self, _op: &Self::Op, _need: &Self::Op) -> bool {
        true
    }

    /// Decodes a recorded operation.
    ///
    /// # Errors
    /// If the model does not know the operation or its value.
    fn decode(&self, raw: RawOp<'_>) -> Result<Meaning<Self::Op>, String>;

    /// The effect of `op` without its condition on the state; it must be possible wherever `op` is, with the same result. A
    /// proof may assume no more of the operations that it leaves out.
    fn unconditional(&self, op: Self::Op) -> Self::Op {
        op
    }

    /// For each operation: whether it can be ignored if its outcome is unknown, because no other operation can tell
    /// whether it took effect. `ops` are all distinct operations on the object.
    fn unobserved(&self, ops: &[Self::Op]) -> Vec<bool> {
        vec![false; ops.len()]
    }

    /// Approximate heap size of a state.
    fn heap_bytes(&self, _state: &Self::State) -> usize {
        0
    }

    /// The state as text.
    fn show(&self, state: &Self::State) -> String;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Model {
    /// Read and write. A read of `nil` found nothing.
    Register,
    /// `Register` with compare-and-set as in Knossos: a failed one only means that it had no effect; the value of a
    /// read of `nil` was not recorded.
    CasRegister,
    /// `Register` with compare-and-set as in etcd: one that failed without an error observed another value;
    /// a read of `nil` found nothing.
    EtcdCasRegister,
    /// Several registers, read and written by transactions. Cannot be checked separately by key.
    MultiRegister,
    /// One string per key, with get, put and append.
    KvAppend,
    /// A number with add and read.
    Counter,
    /// A set with add, remove and read.
    Set,
    /// A first-in-first-out queue.
    Queue,
    Mutex,
}

crate::named!(Model {
    Register = "register",
    CasRegister = "cas-register",
    EtcdCasRegister = "etcd-cas-register",
    MultiRegister = "multi-register",
    KvAppend = "kv-append",
    Counter = "counter",
    Set = "set",
    Queue = "queue",
    Mutex = "mutex",
});

impl Model {
    /// Whether each key is a separate object, so that a history is linearizable if the part of each key is (Herlihy &
    /// Wing 1990, locality).
    pub fn by_key(self) -> bool {
        self != Model::MultiRegister
    }
}

impl FromStr for Model {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        Model::from_name(name).ok_or_else(|| unknown("model", name, &Model::NAMES))
    }
}

/// The initial state as given by the user.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Initial {
    /// The model's own: nothing, zero, empty, free.
    #[default]
    Default,
    /// One value: `0`, `nil`, `abc`.
    Value(Value),
    /// The model's default: nothing, zero, empty, free.
    Registers(BTreeMap<Arc<str>, Value>),
}

impl FromStr for Initial {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if !text.contains('=') {
            return Ok(Initial::Value(value(text)));
        }
        let mut registers = BTreeMap::new();
        for part in text.split(',') {
            let Some((name, initial)) = part.split_once('=') else {
                return Err(format!(
                    "expected NAME=VALUE, separated by commas, as in x=0,y=0; found `{part}`"
                ));
            };
            if registers.insert(name.trim().into(), value(initial.trim())).is_some() {
                return Err(format!("register `{}` is given twice", name.trim()));
            }
        }
        Ok(Initial::Registers(registers))
    }
}

fn value(text: &str) -> Value {
    match text {
        "nil" | "null" => Value::Nil,
        "true" => Value::Bool(true),
        "false" => Value::Bool(false),
        _ => match text.parse::<serde_json::Number>() {
            Ok(number) => Value::from_json(&serde_json::Value::Number(number)),
            Err(_) => Value::Text(text.trim_matches('"').into()),
        },
    }
}

/// The elements of a list value.
pub(super) fn items(value: &Value) -> Option<Vec<Value>> {
    value.items().map(Vec::from_iter)
}

pub(super) fn show(value: &Value) -> String {
    if value.is_nil() { "nil".into() } else { value.to_string() }
}

/// The value with this id as text.
pub(super) fn show_value(calls: &Calls, id: ValueId) -> String {
    show(&calls.values.get(id))
}
