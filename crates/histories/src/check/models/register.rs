//! One register with read, write and compare-and-set.

use super::{Initial, Meaning, Model, RawOp, Spec, items, show};
use crate::history::hash::FastSet;
use crate::history::{Outcome, Value};

/// `register`, `cas-register` and `etcd-cas-register`. They differ only in the meaning of outcomes.
#[derive(Clone, Debug)]
pub struct Register {
    model: Model,
    initial: Value,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum RegisterOp {
    /// The register holds this value.
    Read(Value),
    Write(Value),
    /// The register held the first value and now holds the second.
    Cas(Value, Value),
    /// The register does not hold this value.
    Differs(Value),
}

impl Register {
    /// A register of one of the three models, initially [`Value::Nil`] by default.
    ///
    /// # Errors
    /// If `initial` names several registers.
    pub fn new(model: Model, initial: &Initial) -> Result<Self, String> {
        let initial = match initial {
            Initial::Default => Value::Nil,
            Initial::Value(value) => value.clone(),
            Initial::Registers(_) => {
                return Err(format!("the model `{model}` has one initial value, as in 0 or nil"));
            }
        };
        Ok(Register { model, initial })
    }

    /// Whether a completed read of `nil` means that the value was not recorded.
    pub fn nil_is_unrecorded(model: Model) -> bool {
        model == Model::CasRegister
    }

    /// Whether a failed compare-and-set with this [output](crate::history::calls::Call::output) saw another value.
    pub fn failure_observes(model: Model, output: &Value) -> bool {
        model == Model::EtcdCasRegister && !matches!(output, Value::Text(_))
    }
}

impl Spec for Register {
    type State = Value;
    type Op = RegisterOp;

    fn initial(&self) -> Value {
        self.initial.clone()
    }

    fn step(&self, state: &Value, op: &RegisterOp) -> Option<Value> {
        match op {
            RegisterOp::Read(value) => (state == value).then(|| state.clone()),
            RegisterOp::Write(value) => Some(value.clone()),
            RegisterOp::Cas(from, to) => (state == from).then(|| to.clone()),
            RegisterOp::Differs(value) => (state != value).then(|| state.clone()),
        }
    }

    fn is_read_only(&self, op: &RegisterOp) -> bool {
        match op {
            RegisterOp::Read(_) | RegisterOp::Differs(_) => true,
            RegisterOp::Write(_) => false,
            RegisterOp::Cas(from, to) => from == to,
        }
    }

    fn resulting_state(&self, op: &RegisterOp) -> Option<Value> {
        match op {
            RegisterOp::Read(value) | RegisterOp::Write(value) | RegisterOp::Cas(_, value) => {
                Some(value.clone())
            }
            RegisterOp::Differs(_) => None,
        }
    }

    fn overwrites(&self, op: &RegisterOp) -> bool {
        matches!(op, RegisterOp::Write(_))
    }

    fn decode(&self, raw: RawOp<'_>) -> Result<Meaning<RegisterOp>, String> {
        Ok(match raw.f {
            "read" | "get" if raw.output.is_nil() && Register::nil_is_unrecorded(self.model) => {
                Meaning::Nothing
            }
            "read" | "get" => raw.observation(RegisterOp::Read(raw.output.clone())),
            "write" | "put" => raw.effect(RegisterOp::Write(raw.input.clone())),
            "delete" => raw.effect(RegisterOp::Write(Value::Nil)),
            "cas" if self.model != Model::Register => {
                let pair = items(raw.input).and_then(|items| <[Value; 2]>::try_from(items).ok());
                let Some([from, to]) = pair else { return raw.bad_value("[expected new]", raw.input) };
                match raw.outcome {
                    Outcome::Fail if Register::failure_observes(self.model, raw.output) => {
                        Meaning::Must(RegisterOp::Differs(from))
                    }
                    _ => raw.effect(RegisterOp::Cas(from, to)),
                }
            }
            _ if self.model == Model::Register => return raw.unknown(self.model, "read, write and delete"),
            _ => return raw.unknown(self.model, "read, write, delete and cas"),
        })
    }

    fn unconditional(&self, op: RegisterOp) -> RegisterOp {
        match op {
            RegisterOp::Cas(_, to) => RegisterOp::Write(to),
            other => other,
        }
    }

    /// A write of unknown outcome whose value was never read can be removed from any legal order: no operation between
    /// it and the next write observed the register. This does not hold if an operation observed which value the
    /// register did *not* hold.
    fn unobserved(&self, ops: &[RegisterOp]) -> Vec<bool> {
        let mut seen = FastSet::default();
        for op in ops {
            match op {
                RegisterOp::Read(value) | RegisterOp::Cas(value, _) => {
                    seen.insert(value);
                }
                RegisterOp::Differs(_) => return vec![false; ops.len()],
                RegisterOp::Write(_) => {}
            }
        }
        let unseen = |op: &RegisterOp| match op {
            RegisterOp::Write(value) | RegisterOp::Cas(_, value) => !seen.contains(value),
            _ => false,
        };
        ops.iter().map(unseen).collect()
    }

    fn show(&self, state: &Value) -> String {
        show(state)
    }
}
