//! All that the harness knows of an operation.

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
}

/// The form of an input or an output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    Nothing,
    /// A single value. Those that loads make are numbers.
    Value,
    /// A text for others to receive.
    Message,
    /// A list of values.
    List,
    /// A list of messages, which may have offsets and timestamps.
    Log,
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

    /// Whether it gives a node a value that is unique in the run, and can be followed from node to node.
    pub fn writes(&self) -> bool {
        matches!(self.effect, Effect::Replaces | Effect::Adds)
    }

    /// Whether it sends a message for others to receive.
    pub fn sends(&self) -> bool {
        self.input == Shape::Message
    }

    pub fn has_input(&self) -> bool {
        self.input != Shape::Nothing
    }
}
