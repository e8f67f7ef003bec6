//! What a director tells the clients of the load, and what it hears of them.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use parking_lot::Mutex;

use super::single::SingleRequest;
use histories::history::{Outcome, Value};
use loads::{OpSpec, Shape, Values};

/// The next operation of a client. What is `None` is drawn as in any load.
#[derive(Clone, Debug, Default)]
pub struct Order {
    pub op: Option<&'static OpSpec>,
    pub key: Option<Arc<str>>,
    pub value: Option<Value>,
    /// The index of the node.
    pub node: Option<usize>,
}

/// How an operation of a client has ended.
#[derive(Debug)]
pub struct Completed {
    pub process: u64,
    /// The index of the node.
    pub node: usize,
    pub request: SingleRequest,
    pub outcome: Outcome,
    pub output: Value,
    pub error: Option<String>,
}

/// Is told, with the number of a client, how its operation has ended, or why its order cannot be carried out.
pub struct Listener(pub Box<dyn Fn(u32, Result<Completed, String>) + Send + Sync>);

impl fmt::Debug for Listener {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Listener")
    }
}

/// The values that were written under a director. Checks tell writes apart by them, so each is written once.
#[derive(Debug, Default)]
pub(super) struct Unique(Mutex<BTreeSet<(Option<Arc<str>>, Value)>>);

impl Unique {
    /// The error names a value that `request` must not write.
    pub fn claim(&self, request: &SingleRequest, load: &loads::Load, values: Values) -> Result<(), String> {
        if values == Values::Small && load.replica == loads::Replica::Values {
            return Ok(());
        }
        let is_by_key = values == Values::Small || request.op.input == Shape::Steps;
        let mut written = self.0.lock();
        match request
            .writes()
            .into_iter()
            .find(|(key, value)| !written.insert((is_by_key.then(|| key.clone()), value.clone())))
        {
            Some((_, value)) => Err(format!(
                "{value} was written before: each value is written once, so that a read shows which write it saw"
            )),
            None => Ok(()),
        }
    }
}
