//! How a client decides on its next operation.
//!
//! The schedule says when a client acts and at which node, and draws an operation and a key from the seed. The load's
//! generator makes an invocation of that. It sees how each one ended, so it may do something else than was drawn.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;

use histories::history::{Outcome, Value};

use crate::common::Common;
use crate::inputs::Inputs;
use crate::op::OpSpec;
use crate::steps::Style;

/// The smallest number written. In messages between nodes, smaller numbers could be timestamps or ports.
pub const FIRST_NUMBER: i64 = 100_000;

/// An operation with its arguments.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Invoke {
    pub op: &'static OpSpec,
    /// Ignored if the operation has no key.
    pub key: Arc<str>,
    /// [`Value::Nil`] if the operation has no input.
    pub input: Value,
    /// Whether it goes to the node after the one that the schedule chose.
    pub elsewhere: bool,
}

impl Invoke {
    pub fn new(op: &'static OpSpec, key: &Arc<str>, input: Value) -> Self {
        Self { op, key: Arc::clone(key), input, elsewhere: false }
    }
}

/// What the schedule has drawn for one operation of a client.
#[derive(Clone, Debug)]
pub struct Turn {
    /// Drawn by the weights of `load.mix`.
    pub op: &'static OpSpec,
    /// One of the keys in use.
    pub key: Arc<str>,
    /// Further ones, up to the load's `keys_per_turn`. A key may be drawn more than once.
    pub more_keys: Vec<Arc<str>>,
    /// In a share of the turns (`load.once`): a key that no other turn is given.
    pub own_key: Option<Arc<str>>,
    /// Whether other clients use `key` at the same moment (`load.burst`). Then the operation should keep it.
    pub is_burst: bool,
    /// A number from 1 that no other turn of the run has.
    pub number: u64,
}

impl Turn {
    /// A turn with a single key, outside a burst.
    pub fn new(op: &'static OpSpec, key: Arc<str>, number: u64) -> Self {
        Self { op, key, more_keys: Vec::new(), own_key: None, is_burst: false, number }
    }

    /// A value that is unique in the run: a number, or with `bytes` above 0 a text of at least that length. The first word
    /// of the text identifies it in the messages between nodes.
    pub fn unique_value(&self, bytes: usize) -> Value {
        let number = FIRST_NUMBER + self.number as i64;
        if bytes == 0 {
            return Value::int(number);
        }
        let mut text = format!("v{number}.");
        text.extend(padding(&text).take(bytes.saturating_sub(text.len())));
        Value::Text(text.into())
    }

    /// A message that is unique in the run and has at least `bytes` bytes.
    pub fn unique_message(&self, bytes: usize) -> Value {
        let mut text = format!("m{}", self.number);
        if text.len() < bytes {
            text.push('.');
            text.extend(padding(&text).take(bytes.saturating_sub(text.len())));
        }
        Value::Text(text.into())
    }
}

/// The letters that fill a value or message up to its size, after its `head`, such as `v100017.`. They differ from value to
/// value, so that a mix of two shows, and they carry five bits each, so that compression leaves most of them.
pub fn padding(head: &str) -> impl Iterator<Item = char> + use<> {
    /// Without vowels, digits and the letters of `WRN` and `FTL`, they spell nothing that is looked for in logs or messages.
    const LETTERS: &[u8; 32] = b"bcdfghjkmnpqstvwxzBCDGHJKMPQSVXZ";
    let mut rng = histories::seed::Rng::new(0, head);
    let twelve = |bits: u64| {
        (0..12).map(move |place| char::from(LETTERS[(bits >> (5 * place)) as usize % LETTERS.len()]))
    };
    std::iter::repeat_with(move || rng.bits()).flat_map(twelve)
}

/// What a client's generator is made with.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// The seed of the run.
    pub seed: u64,
    /// The number of the client.
    pub client: u32,
    /// `load.size` or `load.value-size`, in bytes.
    pub size: usize,
    /// `load.repeat`
    pub repeat: f64,
    /// Whether a write has an id by which the system knows it when it is sent again.
    pub has_ids: bool,
    /// `load.style`
    pub style: Style,
    pub inputs: Inputs,
    /// The same for all clients of a run.
    pub common: Arc<Common>,
}

/// The operations of one client.
pub trait Generator: Debug + Send {
    fn next(&mut self, turn: Turn) -> Invoke;

    /// Is told how the last invocation ended. `output` means something only if it was `ok`.
    fn completed(&mut self, _asked: &Invoke, _outcome: Outcome, _output: &Value) {}

    /// What the client does at once after the last invocation, without waiting for its next turn.
    fn follow_up(&mut self) -> Option<Invoke> {
        None
    }
}

/// Reads at one node, after the load, until that has shown all that was acknowledged.
pub trait CatchUp: Debug + Send {
    /// The reads of all that the node has not shown yet.
    fn round(&self) -> Vec<Invoke>;

    /// Is told the output of a read. If that was only a part, it returns the read of the next one.
    fn answered(&mut self, asked: &Invoke, output: &Value) -> Option<Invoke>;

    /// The number of keys of which something is missing.
    fn missing(&self) -> u64;

    /// What the node has last shown under each key, if nodes can be compared by that.
    fn shown(&self) -> Option<&BTreeMap<Arc<str>, Vec<Value>>> {
        None
    }

    /// Makes `key` missing again, as another node shows something else there.
    fn read_again(&mut self, _key: &Arc<str>) {}
}

/// Writes unique values. A read that follows a write reads the same key, where a client can tell what it must see.
#[derive(Debug)]
pub(crate) struct WritesAndReads {
    size: usize,
    /// The key of the previous operation, if that was a write.
    written: Option<Arc<str>>,
}

impl WritesAndReads {
    pub fn new(settings: &Settings) -> Self {
        Self { size: settings.size, written: None }
    }
}

impl Generator for WritesAndReads {
    fn next(&mut self, turn: Turn) -> Invoke {
        let (op, written) = (turn.op, self.written.take());
        let input = if op.writes() { turn.unique_value(self.size) } else { Value::Nil };
        let chosen = match op.mutates() {
            true => turn.own_key.filter(|_| op.writes()),
            false => written.filter(|_| !turn.is_burst),
        };
        let key = chosen.unwrap_or(turn.key);
        self.written = op.writes().then(|| Arc::clone(&key));
        Invoke { op, key, input, elsewhere: false }
    }
}
