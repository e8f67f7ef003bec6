//! What the user says about a history of transactions.

use std::str::FromStr;

use crate::check::budget::Budget;
use crate::check::models::Initial;
use crate::names::unknown;

/// Parameters of a check of isolation.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Options {
    /// What registers hold at first, if not nil. Lists begin empty.
    pub initial: Initial,
    pub assumptions: Vec<Assumption>,
    /// Limits the search for an order of versions.
    pub budget: Budget,
}

impl Options {
    pub fn new(initial: Initial, assumptions: Vec<Assumption>, budget: Budget) -> Self {
        Options { initial, assumptions, budget }
    }
}

/// A claim about the order of each register's versions, which the history does not prove. An anomaly that rests on one
/// may show only that the claim is wrong. The names are Elle's.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Assumption {
    /// What a transaction writes is newer than what it read of that key.
    WfrKeys,
    /// No process goes back to an older version of a key.
    SequentialKeys,
    /// No transaction goes back behind a version that one which had completed before it read or wrote.
    LinearizableKeys,
    /// Transactions take effect by rank, such as their commit timestamps: pairs of a completion's index and its rank.
    TransactionOrder(Vec<(u32, i64)>),
}

const NAMES: [&str; 4] = ["wfr-keys", "sequential-keys", "linearizable-keys", "transaction-order"];

impl Assumption {
    pub fn name(&self) -> &'static str {
        match self {
            Assumption::WfrKeys => NAMES[0],
            Assumption::SequentialKeys => NAMES[1],
            Assumption::LinearizableKeys => NAMES[2],
            Assumption::TransactionOrder(_) => NAMES[3],
        }
    }
}

impl FromStr for Assumption {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        if let Some(ranks) = text.strip_prefix(NAMES[3]) {
            let pair = |pair: &str| -> Option<(u32, i64)> {
                let (index, rank) = pair.split_once(':')?;
                Some((index.trim().parse().ok()?, rank.trim().parse().ok()?))
            };
            let ranks = ranks.strip_prefix('=').and_then(|ranks| ranks.split(',').map(pair).collect());
            let expected =
                "expected the index and the rank of each completion, as in transaction-order=2:20,3:10";
            return ranks.map(Assumption::TransactionOrder).ok_or_else(|| expected.to_owned());
        }
        let plain = [Assumption::WfrKeys, Assumption::SequentialKeys, Assumption::LinearizableKeys];
        plain
            .into_iter()
            .find(|known| known.name() == text)
            .ok_or_else(|| unknown("assumption", text, &NAMES))
    }
}
