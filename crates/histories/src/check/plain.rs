//! Checks on plain operations: process, operation, start, end and result. They judge histories of any origin in the
//! compact form of [`Calls`].

use serde_json::{Map, Value as Json};

use super::budget::Budget;
use super::models::{Initial, Model};
use super::{Verdict, catch_panic};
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
    /// Possible states of the object where the search got stuck, as text.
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
    /// At most one violation per kind and key, at most [`MAX_VIOLATIONS`](super::MAX_VIOLATIONS), worst first.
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
}

/// A check on plain operations, registered in [`PLAIN`].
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

/// All plain checks. One that workloads may name is also in the `CHECKS` of the crate `checks`.
pub static PLAIN: &[&PlainCheck] = &[
    &super::linearizability::LINEARIZABILITY,
    &super::levels::SEQUENTIAL,
    &super::levels::CAUSAL_CONVERGENCE,
    &super::levels::CAUSAL,
    &super::levels::READ_YOUR_WRITES,
    &super::levels::MONOTONIC_READS,
    &super::levels::MONOTONIC_WRITES,
    &super::levels::WRITES_FOLLOW_READS,
    &super::levels::EVENTUAL,
    &super::levels::REGULAR,
    &super::levels::SAFE,
    &super::objects::SET,
    &super::objects::COUNTER,
    &super::objects::UNIQUE_IDS,
    &super::objects::QUEUE,
];

/// Runs a check. One that panics is `unknown`, with the panic as reason.
///
/// # Errors
/// As [`PlainCheck::judge`].
pub fn judge(check: &PlainCheck, calls: &Calls, options: &CheckOptions) -> Result<PlainResult, String> {
    catch_panic(check.name, || check.judge(calls, options))
        .unwrap_or_else(|why| Ok(PlainResult::unknown(why)))
}

pub fn find(name: &str) -> Option<&'static PlainCheck> {
    PLAIN.iter().copied().find(|check| check.name == name)
}

/// The check specific to objects of this model, regardless of the order of operations.
pub fn of_object(model: Model) -> Option<&'static PlainCheck> {
    PLAIN.iter().copied().find(|check| check.models == [model])
}

/// The check for objects without a model: id generators, queues that are drained (a drain is many dequeues, which
/// do not take effect at one moment), and Maelstrom's broadcasts, which need only arrive in the end. `None` for any
/// other history.
pub fn without_model(calls: &Calls) -> Option<&'static PlainCheck> {
    let mut used: Vec<&str> = Vec::new();
    for call in &calls.calls {
        let name = calls.name(call);
        if !used.contains(&name) && name != "snapshot" {
            used.push(name);
        }
    }
    let only = |known: &[&str]| used.iter().all(|name| known.contains(name));
    if used.contains(&"generate") && only(&["generate"]) {
        Some(&super::objects::UNIQUE_IDS)
    } else if used.contains(&"drain") && only(&["enqueue", "dequeue", "drain"]) {
        Some(&super::objects::QUEUE)
    } else if used.contains(&"broadcast") && only(&["broadcast", "read"]) {
        Some(&super::objects::SET)
    } else {
        None
    }
}

/// Whether the call is `ok` and returned more than its arguments.
pub fn observes(call: &Call) -> bool {
    call.outcome == Outcome::Ok && call.output != call.input
}
