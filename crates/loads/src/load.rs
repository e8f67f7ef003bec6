//! What a kind of load has to say about itself.

use std::fmt;
use std::sync::Arc;

use histories::history::{Keys, Op, Value};

use crate::generator::{Generator, Invoke, Settings, WritesAndReads};
use crate::op::OpSpec;

/// A kind of load.
pub struct Load {
    /// The value of `load.kind` in a workload.
    pub name: &'static str,
    /// What it does, as words that follow its name: "reads and writes keys".
    pub about: &'static str,
    /// The operations that clients may perform. A protocol must define those of the mix.
    pub ops: &'static [&'static OpSpec],
    /// The operations that clients perform by default, with their weights.
    pub default_mix: &'static [(&'static OpSpec, u32)],
    pub keys: Keys,
    /// What is performed once before the clients begin, given the keys that they begin with.
    pub setup: fn(&[Arc<str>]) -> Vec<Invoke>,
    pub generator: fn(&Settings) -> Box<dyn Generator>,
    /// What shows the state of a key in the end, given the operations of the mix. Settling, the lab and `harness try`
    /// perform these.
    pub final_ops: fn(&Arc<str>, &[&'static OpSpec]) -> Vec<Invoke>,
    pub replica: Replica,
    /// With [`Replica::Answers`]: the parts of the output of a final operation. Nodes agree if theirs are equal.
    pub parts: fn(&Value) -> Vec<Value>,
    /// The names of the checks that can judge it.
    pub checks: &'static [&'static str],
    /// The value that reports show for an operation. Where it is shortened, it must still differ from those of the
    /// operations that are shown beside it, if their values do.
    pub describe: fn(&Op, &[&Op]) -> Value,
}

/// Where to see what a node holds. The settle phase waits until all nodes agree on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Replica {
    /// In its answers to the final operations. This is all that a new load needs.
    Answers,
    /// In a snapshot of a value and a version for each key.
    Values,
    /// In the messages that it has printed.
    Deliveries,
    /// In the logs that the final operations return, and in what its subscribers have received.
    Logs,
}

impl Load {
    /// Writes unique numbers to keys that are replaced from time to time, and ends with each read of the mix.
    pub const DEFAULT: Load = Load {
        name: "",
        about: "",
        ops: &[],
        default_mix: &[],
        keys: Keys::Rotating,
        setup: |_| Vec::new(),
        generator: |_| Box::new(WritesAndReads::default()),
        final_ops: |key, mix| {
            mix.iter().filter(|op| !op.mutates()).map(|op| Invoke::new(op, key, Value::Nil)).collect()
        },
        replica: Replica::Answers,
        parts: |output| vec![output.clone()],
        checks: &[],
        describe: |op, _| op.value.clone(),
    };

    /// Its operation of this name.
    pub fn op(&self, name: &str) -> Option<&'static OpSpec> {
        self.ops.iter().copied().find(|op| op.name == name)
    }

    pub fn op_names(&self) -> Vec<&'static str> {
        self.ops.iter().map(|op| op.name).collect()
    }

    /// Whether clients send messages for others to receive, instead of setting values.
    pub fn has_messages(&self) -> bool {
        self.ops.iter().any(|op| op.sends())
    }
}

impl PartialEq for Load {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl fmt::Debug for Load {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}

impl fmt::Display for Load {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name)
    }
}
