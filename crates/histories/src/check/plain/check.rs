//! What a plain check is given and what it returns.

use std::collections::BTreeMap;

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
}

impl PlainResult {
    /// `unknown`, because of `reason`.
    pub fn unknown(reason: impl Into<String>) -> Self {
        PlainResult {
            verdict: Verdict::Unknown,
            reason: Some(reason.into()),
            evidence: Map::new(),
            proofs: Vec::new(),
            total: 0,
            stats: Map::new(),
        }
    }

    /// Notes for [`take_given_up`] whether the check has left a possible violation undecided. A violation counts all the same.
    pub(crate) fn given_up_if(mut self, has_given_up: bool) -> Self {
        if has_given_up && self.verdict == Verdict::Unknown {
            self.stats.insert(GIVEN_UP.to_owned(), Json::Bool(true));
        }
        self
    }
}

/// The member of [`PlainResult::stats`] that [`take_given_up`] reads. A new field would break programs that build a result.
const GIVEN_UP: &str = "given_up";

/// Takes out of a result whether it is `unknown` because the check gave up, and not because the history shows too little.
pub fn take_given_up(result: &mut PlainResult) -> bool {
    result.stats.remove(GIVEN_UP).is_some()
}

/// The member of [`PlainResult::stats`] with the count of each kind of violation, for which a [`PlainResult`] has no field.
const AFFECTED: &str = "affected";

/// Adds to `stats` how many keys, elements or operations each kind of violation affects. A kind may be given several times.
pub fn with_affected(
    mut stats: Map<String, Json>,
    counts: impl IntoIterator<Item = (&'static str, u64)>,
) -> Map<String, Json> {
    let mut sums: BTreeMap<&str, u64> = BTreeMap::new();
    for (kind, count) in counts.into_iter().filter(|(_, count)| *count > 0) {
        *sums.entry(kind).or_default() += count;
    }
    stats.extend((!sums.is_empty()).then(|| (AFFECTED.to_owned(), Json::from_iter(sums))));
    stats
}

/// Takes the counts of [`with_affected`] out of a result. A check that stops at the first violation of a kind has none for it.
pub fn take_affected(result: &mut PlainResult) -> BTreeMap<String, u64> {
    result.stats.remove(AFFECTED).and_then(|counts| serde_json::from_value(counts).ok()).unwrap_or_default()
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
