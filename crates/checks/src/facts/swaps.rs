//! What the answers of a run with compare-and-set mean.
//!
//! A read of no value shows that the key has none. A failed compare-and-set shows nothing, as the node may have refused it
//! without comparing. The model that is taken for other tools' histories would ignore such reads.

use histories::check::models::Model;
use histories::history::calls::Calls;
use histories::history::{Outcome, Value};

fn function(calls: &Calls) -> Option<usize> {
    calls.functions.iter().position(|name| &**name == "cas")
}

/// Marks each failed compare-and-set as one that may not have compared.
pub fn mark_failures(calls: &mut Calls) {
    let Some(cas) = function(calls) else { return };
    let error = calls.values.intern(Value::Text("failed".into()));
    let failed =
        calls.calls.iter_mut().filter(|call| usize::from(call.f) == cas && call.outcome == Outcome::Fail);
    failed.for_each(|call| call.output = error);
}

/// The model with which such marked calls are judged. `None`: they have no compare-and-set.
pub fn model(calls: &Calls) -> Option<Model> {
    function(calls).map(|_| Model::EtcdCasRegister)
}
