//! What a history is judged against, and within which limits.

use std::sync::Arc;
use std::time::Duration;

use super::zones::{RegisterFunctions, Role};
use crate::check::budget::Budget;
use crate::check::machine::{self, Interned, Machine};
use crate::check::models::{Initial, Model, Register, Spec};
use crate::history::calls::{Calls, ValueId};

pub(super) const PROOF_TIME: Duration = Duration::from_millis(2500);
/// Minimum time even if the budget is used up, because a proof that contains the whole history is useless.
const MIN_PROOF_TIME: Duration = Duration::from_millis(200);

/// The time for minimising a proof, of which `wanted` is asked for.
pub(super) fn proof_time(wanted: Duration, budget: &Budget) -> Duration {
    wanted.min(budget.left().max(MIN_PROOF_TIME))
}

/// What the history is judged by.
#[derive(Clone)]
pub(super) enum Object {
    Model(Model, Initial),
    /// A specification of the caller's own.
    Spec {
        by_key: bool,
        machine: Arc<dyn Fn() -> Box<dyn Machine> + Send + Sync>,
    },
}

impl Object {
    pub(super) fn by_key(&self) -> bool {
        match self {
            Object::Model(model, _) => model.by_key(),
            Object::Spec { by_key, .. } => *by_key,
        }
    }
}

#[derive(Clone)]
pub struct Options {
    pub(super) object: Object,
    /// Limits of the general search.
    pub budget: Budget,
    /// Whether to use the general search even if the fast algorithm applies.
    pub search_only: bool,
    /// Whether to compute a minimal proof for an invalid verdict.
    pub prove: bool,
    /// Time limit for minimising the proof; the smallest one found so far is returned.
    pub proof_time: Duration,
}

impl Options {
    /// Default budget, fastest algorithm, with proof.
    pub fn new(model: Model, initial: Initial) -> Self {
        Options::of(Object::Model(model, initial))
    }

    /// The same for a specification of the caller's own. `by_key`: each key is an object of its own.
    pub fn of_spec<S: Spec + Clone + Send + 'static>(spec: S, by_key: bool) -> Self {
        let machine = move || Box::new(Interned::new(spec.clone())) as Box<dyn Machine>;
        Options::of(Object::Spec { by_key, machine: Arc::new(machine) })
    }

    fn of(object: Object) -> Self {
        Options { object, budget: Budget::default(), search_only: false, prove: true, proof_time: PROOF_TIME }
    }
}

/// The register functions of the history for the fast algorithm; `None` if the model is not a register.
pub(super) fn register_functions(calls: &Calls, options: &Options) -> Option<RegisterFunctions> {
    let Object::Model(model @ (Model::Register | Model::CasRegister | Model::EtcdCasRegister), initial) =
        &options.object
    else {
        return None;
    };
    let role = |f: &str| match f {
        "read" | "get" => Role::Read,
        "write" | "put" => Role::Write,
        "delete" => Role::Delete,
        "snapshot" => Role::Ignored,
        _ => Role::Other,
    };
    let initial = match initial {
        Initial::Value(value) => calls.values.find(value),
        _ => Some(ValueId::NIL),
    };
    Some(RegisterFunctions {
        roles: calls.functions.iter().map(|f| role(f)).collect(),
        initial,
        unrecorded: Register::nil_is_unrecorded(*model).then_some(ValueId::NIL),
    })
}

pub(super) fn machine(options: &Options) -> Result<Box<dyn Machine>, String> {
    match &options.object {
        Object::Model(model, initial) => machine::of_model(*model, initial),
        Object::Spec { machine, .. } => Ok(machine()),
    }
}
