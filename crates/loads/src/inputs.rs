//! The settings of a load that shape the inputs of its operations.

/// `load.values`: what clients write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Values {
    /// Values that occur once in a run, and can be told from other numbers in the messages between nodes.
    #[default]
    Unique,
    /// The small integers that Jepsen's generators give, on which programs written for Maelstrom may rely.
    Small,
}

histories::named!(Values { Unique = "unique", Small = "small" });

/// Each load uses only those that its [`settings`](crate::Load::settings) name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Inputs {
    /// `load.values`
    pub values: Values,
    /// `load.amounts`: the least and the most that is added to a counter.
    pub amounts: (i64, i64),
    /// `load.steps`: the most steps of a transaction with small values.
    pub steps: u32,
    /// `load.writes-per-key`: after so many, a key of logs or of transactions with small values is replaced.
    pub writes_per_key: u32,
}

impl Default for Inputs {
    fn default() -> Self {
        // Amounts differ, so that a lost addition and a doubled one seldom cancel out.
        Self { values: Values::Unique, amounts: (1, 5), steps: 4, writes_per_key: 16 }
    }
}
