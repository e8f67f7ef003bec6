//! What a kind of load has to say about itself.

use std::fmt;
use std::sync::Arc;

use histories::history::{History, Op, Value};

use crate::custom::declaration::Declaration;
use crate::custom::drawer::Drawer;
use crate::generator::{CatchUp, Generator, Invoke, Settings, WritesAndReads};
use crate::inputs::Inputs;
use crate::op::{Effect, OpSpec, Shape};

/// Stands for every operation that is not of a load.
pub(crate) static OTHER: OpSpec = OpSpec { output: Shape::Nothing, may_fail: true, ..OpSpec::reading("") };

type MakeCall = fn(&Arc<str>, u64) -> Invoke;
type MakeCatchUp = fn(&Settings) -> Box<dyn CatchUp>;

/// What the keys of a load's operations are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Keys {
    /// Operations have none.
    Absent,
    /// Names of objects, which are replaced by new ones from time to time (`load.rotate`).
    Rotating,
    /// Names of logs, which have subscribers. They are never replaced, as the whole log is checked.
    Topics,
}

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
    /// The operations that are performed whatever the mix. They belong to every mix, if need be with the weight 0.
    pub always: &'static [&'static OpSpec],
    pub keys: Keys,
    /// How many keys the schedule draws for each operation.
    pub keys_per_turn: usize,
    /// Unless `load.rotate` says otherwise, a key is replaced when it has been the first key of about this many turns. `None`:
    /// after a second.
    pub turns_per_key: Option<u32>,
    /// The keys of `[load]` for those of its [`Inputs`] that it uses.
    pub settings: &'static [&'static str],
    /// Whether its generators draw their own keys, which are replaced after `load.writes-per-key` writes.
    pub counts_writes: fn(&Inputs) -> bool,
    /// What is performed once before the clients begin, given their keys. If there is anything, keys are never replaced.
    pub setup: fn(&[Arc<str>]) -> Vec<Invoke>,
    pub generator: fn(&Settings) -> Box<dyn Generator>,
    /// What shows the state of a key in the end, given the operations of the mix. Settling, the lab and `harness try`
    /// perform these.
    pub final_ops: fn(&Arc<str>, &[&'static OpSpec]) -> Vec<Invoke>,
    /// If it has no reads: the operation by which a node shows that it still serves, given a key and a number that no other
    /// attempt has.
    pub last_call: Option<MakeCall>,
    /// For checks that need to see all that was acknowledged at every node, if [`Load::replica`] does not show that.
    pub catch_up: Option<MakeCatchUp>,
    pub replica: Replica,
    /// With [`Replica::Answers`]: the parts of the output of a final operation. Nodes agree if theirs are equal.
    pub parts: fn(&Value) -> Vec<Value>,
    /// Whether a successful operation shows something that an earlier one changed. A system that stores nothing gives no
    /// such answer.
    pub shows_change: fn(&Op) -> bool,
    /// Its writes that have a condition, which not all of its checks understand.
    pub conditional: &'static [&'static OpSpec],
    /// The value that reports show for an operation. Where it is shortened, it must still differ from those of the
    /// operations that are shown beside it, if their values do.
    pub describe: fn(&Op, &[&Op]) -> Value,
    /// What a workload has declared, if the load is made from that. It takes the place of `setup`, `generator` and `final_ops`.
    pub custom: Option<&'static Declaration>,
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
    /// In what the final operations take away. They are repeated at each node until they return null.
    Drained,
    /// Nowhere: the answers to clients are all there is to judge, so nothing is compared.
    Nothing,
}

impl Replica {
    /// Whether what a node holds can be seen without changing it.
    pub fn is_shown(self) -> bool {
        !matches!(self, Replica::Drained | Replica::Nothing)
    }
}

impl Load {
    /// Writes unique values to keys that are replaced from time to time, and ends with each read of the mix.
    pub const DEFAULT: Load = Load {
        name: "",
        about: "",
        ops: &[],
        default_mix: &[],
        always: &[],
        keys: Keys::Rotating,
        keys_per_turn: 1,
        turns_per_key: None,
        settings: &[],
        counts_writes: |_| false,
        setup: |_| Vec::new(),
        generator: |settings| Box::new(WritesAndReads::new(settings)),
        final_ops: |key, mix| {
            mix.iter().filter(|op| !op.mutates()).map(|op| Invoke::new(op, key, Value::Nil)).collect()
        },
        last_call: None,
        catch_up: None,
        replica: Replica::Answers,
        parts: |output| vec![output.clone()],
        shows_change: |op| op.input().is_nil() && !is_blank(op.output()),
        conditional: &[],
        describe: |op, _| op.value.clone(),
        custom: None,
    };

    /// The generator of one client.
    pub fn generator_of(&self, settings: &Settings) -> Box<dyn Generator> {
        match self.custom {
            Some(declared) => Box::new(Drawer::new(self.ops, declared, settings)),
            None => (self.generator)(settings),
        }
    }

    /// What is performed before the clients begin, given their keys.
    pub fn setup_of(&self, settings: &Settings, keys: &[Arc<str>]) -> Vec<Invoke> {
        match self.custom {
            Some(declared) => Drawer::new(self.ops, declared, settings).each(&declared.setup, keys),
            None => (self.setup)(keys),
        }
    }

    /// What shows the state of `keys` in the end, given the operations of the mix.
    pub fn final_ops_of(
        &self,
        settings: &Settings,
        keys: &[Arc<str>],
        mix: &[&'static OpSpec],
    ) -> Vec<Invoke> {
        match self.custom {
            Some(declared) => Drawer::new(self.ops, declared, settings).each(&declared.end, keys),
            None => keys.iter().flat_map(|key| (self.final_ops)(key, mix)).collect(),
        }
    }

    /// Each of the reads among `ops`, on each of `keys`.
    pub fn reads_of(&self, settings: &Settings, keys: &[Arc<str>], ops: &[&'static OpSpec]) -> Vec<Invoke> {
        let Some(declared) = self.custom else {
            return keys.iter().flat_map(|key| (Load::DEFAULT.final_ops)(key, ops)).collect();
        };
        let reads: Vec<String> = ops.iter().filter(|op| !op.mutates()).map(|op| op.name.into()).collect();
        Drawer::new(self.ops, declared, settings).each(&reads, keys)
    }

    /// Whether its final operations only read. Queues and consumers move on by being read, and deliveries are not read at all.
    pub fn has_repeatable_finals(&self) -> bool {
        self.replica.is_shown() && self.replica != Replica::Deliveries || self.has_transactions()
    }

    /// Its operation of this name.
    pub fn op(&self, name: &str) -> Option<&'static OpSpec> {
        self.ops.iter().copied().find(|op| op.name == name)
    }

    /// What is known of the operation `f` in a history of this load. The operations of the harness itself, and unknown
    /// ones, change nothing and may fail.
    pub fn spec(&self, f: &str) -> &'static OpSpec {
        self.op(f).unwrap_or(&OTHER)
    }

    /// The index of an answer, a snapshot or a delivery in which a node showed something that clients had changed.
    pub fn first_change_in(&self, history: &History) -> Option<u64> {
        // The events of a watched register say nothing about its reads.
        let delivered = history.deliveries.first().filter(|_| self.has_messages()).map(|it| it.index);
        delivered.or_else(|| history.ops.iter().find(|op| self.may_show_change(op)).map(|op| op.index))
    }

    /// Whether `op` changes what a node holds, if it takes effect. A dequeue that has found nothing does not.
    pub fn is_change(&self, op: &Op) -> bool {
        let spec = self.spec(&op.f);
        let took_nothing = spec.effect == Effect::Takes && op.is_ok() && op.output().is_nil();
        op.is_load() && spec.changes(op.input()) && !took_nothing
    }

    /// Whether a node that has kept nothing would answer `op` in the same way.
    pub fn shows_nothing(&self, op: &Op) -> bool {
        !self.may_show_change(op) || self.custom.is_some() && is_blank(op.output())
    }

    fn may_show_change(&self, op: &Op) -> bool {
        match op.snapshot() {
            _ if !op.is_ok() => false,
            Some(held) => held.values().any(|held| !held.value.is_nil()),
            None => op.is_load() && (self.shows_change)(op),
        }
    }

    /// Whether it writes unique values, whose length is `load.value-size`.
    pub fn writes_values(&self) -> bool {
        self.has_transactions()
            || self.ops.iter().any(|op| op.input == Shape::Value || op.input.members().contains(&"value"))
    }

    /// Whether its operations consist of steps, whose kind is `load.style`.
    pub fn has_transactions(&self) -> bool {
        self.ops.iter().any(|op| op.input == Shape::Steps)
    }

    /// The operations of its set-up.
    pub fn setup_ops(&self) -> Vec<&'static OpSpec> {
        self.setup_of(&Settings::default(), &[Arc::default()]).iter().map(|invoke| invoke.op).collect()
    }

    pub fn op_names(&self) -> Vec<&'static str> {
        self.ops.iter().map(|op| op.name).collect()
    }

    /// Whether clients send messages for others to receive, instead of setting values.
    pub fn has_messages(&self) -> bool {
        self.ops.iter().any(|op| op.sends())
    }
}

/// Whether a read of an object that does not exist may return it.
pub fn is_blank(output: &Value) -> bool {
    output.is_nil()
        || *output == Value::int(0)
        || output.items().is_some_and(|mut items| items.next().is_none())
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
