//! What the check finds.

use super::sweep::DeadEnd;
use super::zones;
use crate::check::Verdict;
use crate::history::Value;

/// Kind of its violations.
pub(super) const KIND: &str = "not-linearizable";

#[derive(Clone, Debug)]
pub struct Judgement {
    /// Invalid if any key is, else unknown if any key is.
    pub verdict: Verdict,
    pub reason: Option<String>,
    pub keys: usize,
    /// Number of objects judged without a search.
    pub keys_by_zones: usize,
    pub keys_invalid: usize,
    /// Number of objects left undecided because another one proved the history invalid.
    pub keys_left: usize,
    /// Number of configurations expanded by the general search.
    pub steps: u64,
    /// The first violation.
    pub failure: Option<Failure>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// [`Value::Nil`] if the history has no keys.
    pub key: Value,
    /// The proof, in order of invocation: no legal order exists even if the results of all other operations are ignored
    /// and their outcomes unknown. Indices into [`Calls::calls`](crate::history::calls::Calls::calls).
    pub proof: Vec<u32>,
    /// Whether every operation of the proof is known to be necessary.
    pub minimal: bool,
    /// Further operations that help to understand it.
    pub context: Vec<u32>,
    /// For the general search: the possible states of the object where it got stuck.
    pub states: Vec<String>,
    /// What happened, in one sentence.
    pub story: String,
}

impl Failure {
    pub(super) fn minimal(proof: Vec<u32>, story: String) -> Self {
        Failure { key: Value::Nil, proof, minimal: true, context: Vec::new(), states: Vec::new(), story }
    }
}

pub(super) enum KeyVerdict {
    Legal,
    Unknown(String),
    /// More search steps are needed.
    Undecided,
    Conflict(zones::Conflict),
    Stuck(DeadEnd),
    Proven(Failure),
}
