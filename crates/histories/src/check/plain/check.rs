//! What a plain check is given and what it returns.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value as Json};

use crate::check::budget::Budget;
use crate::check::models::{Initial, Model};
use crate::check::{Verdict, catch_panic};
use crate::history::calls::{Call, Calls};
use crate::history::{Outcome, Value};

/// Parameters of a plain check.
#[derive(Clone, Debug, Default)]
pub struct CheckOptions {
    /// The specification; `None` to infer it from the names of the operations.
    pub model: Option<Model>,
    /// The initial state.
    pub initial: Initial,
    /// Time and memory limits.
    pub budget: Budget,
}

/// One violation found by a plain check, with its proof.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlainViolation {
    /// Stable name: `not-linearizable`, `cyclic-co`, `lost` …
    pub kind: &'static str,
    /// [`Value::Nil`] if the history has no keys.
    pub key: Value,
    /// Operations that prove it, in order of invocation: indices into [`Calls::calls`].
    pub ops: Vec<u32>,
    /// Whether every operation in `ops` is known to be necessary.
    pub minimal: bool,
    /// Further operations that help to understand it.
    pub context: Vec<u32>,
    /// Possible states of the object where the search got stuck, as text. Of a cycle of transactions, the lines of its
    /// [picture](crate::check::isolation::picture).
    pub states: Vec<String>,
    /// What happened, in one or two sentences: "p3 read 17 after …".
    pub story: String,
}

/// A transaction of a cycle, and why it must come before the next one, or the last before the first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Edge {
    /// The position of the transaction's invocation in the history.
    pub from: u64,
    /// Its process and steps, in words.
    pub steps: String,
    /// `wr`, `ww`, `rw`, `process` or `realtime`.
    pub dependency: String,
    /// What shows the dependency, in a sentence.
    pub reason: String,
}

/// Result of a plain check.
#[derive(Clone, Debug)]
pub struct PlainResult {
    pub verdict: Verdict,
    /// For `unknown`: the reason. For `valid`: why nothing could have been found. On a run, which is meant to test the
    /// system, the latter turns the verdict into `unknown`.
    pub reason: Option<String>,
    /// How much there was to judge: `{"keys": 8, "reads": 312}`.
    pub evidence: Map<String, Json>,
    /// At most one violation per kind and key, at most [`MAX_VIOLATIONS`](crate::check::MAX_VIOLATIONS), worst first.
    pub proofs: Vec<PlainViolation>,
    /// Total number of violations.
    pub total: u64,
    /// Statistics shown with any verdict.
    pub stats: Map<String, Json>,
    /// How many keys, elements or operations each kind of violation affects. A check that stops at the first of a kind has none.
    pub affected: BTreeMap<&'static str, u64>,
    /// The edges of each cycle of transactions, by the kind of its proof. There is one of each kind.
    pub cycles: BTreeMap<&'static str, Vec<Edge>>,
    /// Whether it is `unknown` because the check gave up, and not because the history shows too little.
    pub has_given_up: bool,
}

impl PlainResult {
    /// One without evidence or proofs.
    pub fn new(verdict: Verdict, reason: Option<String>) -> Self {
        PlainResult {
            verdict,
            reason,
            evidence: Map::new(),
            proofs: Vec::new(),
            total: 0,
            stats: Map::new(),
            affected: BTreeMap::new(),
            cycles: BTreeMap::new(),
            has_given_up: false,
        }
    }

    /// `unknown`, because of `reason`.
    pub fn unknown(reason: impl Into<String>) -> Self {
        Self::new(Verdict::Unknown, Some(reason.into()))
    }

    /// Notes whether the check has left a possible violation undecided. A violation counts all the same.
    pub(crate) fn given_up_if(mut self, has_given_up: bool) -> Self {
        self.has_given_up |= has_given_up && self.verdict == Verdict::Unknown;
        self
    }

    /// Adds to [`Self::affected`]. A kind may be given several times.
    pub fn affecting(mut self, counts: impl IntoIterator<Item = (&'static str, u64)>) -> Self {
        for (kind, count) in counts.into_iter().filter(|(_, count)| *count > 0) {
            *self.affected.entry(kind).or_default() += count;
        }
        self
    }
}

/// A check on plain operations, registered in [`REGISTRY`](super::REGISTRY).
#[derive(Debug)]
pub struct PlainCheck {
    /// Name for `--check` and `[checks]`.
    pub name: &'static str,
    /// The promise that it checks, in one sentence.
    pub about: &'static str,
    /// The models it can judge; empty means any.
    pub models: &'static [Model],
    /// See [`PlainCheck::judge`].
    pub judge: fn(&Calls, &CheckOptions) -> Result<PlainResult, String>,
}

impl PlainCheck {
    /// Judges a history.
    ///
    /// # Errors
    /// If the operations or the initial value do not fit the model.
    pub fn judge(&self, calls: &Calls, options: &CheckOptions) -> Result<PlainResult, String> {
        (self.judge)(calls, options)
    }
}

/// Runs a check. One that panics is `unknown`, with the panic as reason.
///
/// # Errors
/// As [`PlainCheck::judge`].
pub fn judge(check: &PlainCheck, calls: &Calls, options: &CheckOptions) -> Result<PlainResult, String> {
    catch_panic(check.name, || check.judge(calls, options))
        .unwrap_or_else(|why| Ok(PlainResult::unknown(why).given_up_if(true)))
}

/// Whether the call is `ok` and returned more than its arguments.
pub fn observes(call: &Call) -> bool {
    call.outcome == Outcome::Ok && call.output != call.input
}
