//! All that the harness knows of an operation.

use histories::history::Value;

use crate::offsets;
use crate::steps::Step;

/// An operation of a load.
#[derive(Debug, PartialEq, Eq)]
pub struct OpSpec {
    /// Its name in histories, in `load.mix` and in protocol files.
    pub name: &'static str,
    pub has_key: bool,
    pub effect: Effect,
    /// What the client gives it.
    pub input: Shape,
    /// What the node answers, besides the outcome.
    pub output: Shape,
    /// Whether a working node may refuse it for a reason of its own, as a delete of a missing key.
    pub may_fail: bool,
    /// Whether `ok` shows that the node is at work. It does not for a line that is typed at a process.
    pub is_answered: bool,
}

/// What an operation changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    None,
    /// Its input, which is unique in the run, replaces the value of its key.
    Replaces,
    /// Its input, which is unique in the run, joins what the nodes hold, and must stay.
    Adds,
    /// It takes something away.
    Removes,
    /// It replaces the value of its key, under a condition, by the last member of its input, which is unique in the run.
    Swaps,
    /// Its input, an integer, is added to the value of its key.
    Increases,
    /// It takes away one of the values that were added, and returns it; null if there is none.
    Takes,
    /// It changes something of which only the checks of its load know.
    Other,
}

/// The form of an input or an output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    Nothing,
    /// A single value. Those that loads make are numbers, or texts of `load.value-size`.
    Value,
    /// An integer that need not be unique.
    Integer,
    /// An integer that the system has chosen; null if it has none.
    Token,
    /// A list of as many values as there are names here.
    Tuple(&'static [&'static str]),
    /// An object with these members.
    Record(&'static [&'static str]),
    /// An object with any members.
    Map,
    /// A text for others to receive.
    Message,
    /// A list of values.
    List,
    /// A list of messages, which may have offsets and timestamps.
    Log,
    /// The [`Step`]s of a transaction.
    Steps,
    /// The integer at which a log has a message.
    Offset,
    /// An object with an offset for each key.
    Offsets,
    /// An object with a list of `[offset, message]` for each key.
    Polled,
    /// A list of keys.
    Keys,
    /// Any JSON, which only the user's programs understand. It is passed on as it is.
    Any,
}

impl Shape {
    /// Makes sure that `output`, the answer to `input`, has this form, if it is one of transactions or of offsets.
    ///
    /// # Errors
    /// What was expected instead.
    pub fn check(self, input: &Value, output: &Value) -> Result<(), String> {
        let expected = match self {
            Shape::Steps => return Step::must_answer(input, output),
            Shape::Offset if offsets::offset(output).is_none() => "an integer as the offset",
            Shape::Offsets if offsets::offsets(output).is_none() => "an object with an integer for each key",
            Shape::Polled if offsets::polled(output).is_none() => {
                "an object with a list of [offset, message] for each key"
            }
            _ => return Ok(()),
        };
        Err(format!("expected {expected}"))
    }

    /// The names of its members, if it has fixed ones.
    pub fn members(self) -> &'static [&'static str] {
        match self {
            Shape::Tuple(names) | Shape::Record(names) => names,
            _ => &[],
        }
    }

    /// The member of `value` whose name has this place among the [`Shape::members`]; null if it has none.
    pub fn member(self, value: &Value, place: usize) -> Value {
        let json = value.to_json();
        let found = match self {
            Shape::Record(names) => names.get(place).and_then(|name| json.get(name)),
            _ => json.get(place),
        };
        found.map_or(Value::Nil, Value::from_json)
    }

    /// The value with these members, in the order of [`Shape::members`].
    pub fn of(self, members: &[Value]) -> Value {
        let members = members.iter().map(Value::to_json);
        Value::from_json(&match self {
            Shape::Record(names) => names.iter().copied().zip(members).collect(),
            _ => members.collect(),
        })
    }
}

impl OpSpec {
    /// An operation that returns the value of a key.
    pub const fn reading(name: &'static str) -> Self {
        Self {
            name,
            has_key: true,
            effect: Effect::None,
            input: Shape::Nothing,
            output: Shape::Value,
            may_fail: false,
            is_answered: true,
        }
    }

    /// An operation that changes a key, and returns nothing.
    pub const fn changing(name: &'static str, effect: Effect, input: Shape) -> Self {
        Self { effect, input, output: Shape::Nothing, ..Self::reading(name) }
    }

    /// Whether it changes anything. If it gets no answer, its outcome is unknown and its client's process ends.
    pub fn mutates(&self) -> bool {
        self.effect != Effect::None
    }

    /// Whether it changes anything with this `input`. A transaction may consist of reads.
    pub fn changes(&self, input: &Value) -> bool {
        self.mutates() && (self.input != Shape::Steps || self.steps(input).iter().any(Step::writes))
    }

    /// Whether it is a change that shows that a system still takes any. A delete or a compare-and-set may fail for ever.
    pub fn tests_changes(&self, input: &Value) -> bool {
        self.is_answered
            && !matches!(self.effect, Effect::Takes | Effect::Removes | Effect::Swaps)
            && self.changes(input)
    }

    /// The steps in its `input`; none unless it is a transaction.
    pub fn steps(&self, input: &Value) -> Vec<Step> {
        if self.input == Shape::Steps { Step::all(input).unwrap_or_default() } else { Vec::new() }
    }

    /// Whether its input is a value that is unique in the run, and can be followed from node to node.
    pub fn writes(&self) -> bool {
        matches!(self.effect, Effect::Replaces | Effect::Adds)
    }

    /// The unique value that it gives a node with this `input`, if any.
    pub fn written(&self, input: &Value) -> Option<Value> {
        match self.effect {
            Effect::Swaps => Some(self.input.member(input, self.input.members().len().checked_sub(1)?)),
            _ => self.writes().then(|| input.clone()),
        }
    }

    /// Whether it sends a message for others to receive.
    pub fn sends(&self) -> bool {
        self.input == Shape::Message
    }

    pub fn has_input(&self) -> bool {
        self.input != Shape::Nothing
    }

    pub fn has_output(&self) -> bool {
        self.output != Shape::Nothing
    }
}
