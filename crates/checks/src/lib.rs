//! The checks: pure, synchronous functions from a history to a verdict, one file each.
//!
//! Each check is **sound**: it reports only what no correct implementation of the declared contract could have produced
//! under the injected faults. Each also needs **evidence**: if it had nothing to judge it returns `unknown`, not
//! `valid`.

// `println!` panics if the reader has closed the pipe.
#![cfg_attr(not(test), deny(clippy::print_stdout))]

mod causes;
mod check;
mod checks;
mod copies;
mod decoded;
mod downtime;
pub mod early;
pub mod evidence;
mod facts;
mod findings;
mod in_pairs;
mod judge;
pub mod kinds;
pub mod modelled;
pub mod offer;
pub mod operations;
pub mod own;
pub mod power;
pub mod premise;
mod premises;
mod promises;
mod run;
mod sequences;
mod setup;
pub mod start;
mod stops;
mod unchecked;

use std::collections::BTreeMap;

use histories::history::Op;
use serde_json::{Map, Value as Json};

pub use causes::{Cause, Mistake, logged};
pub use check::{Check, DetectedMistake, Measures, Need, Sight, Understands};
pub use checks::assertions::{self, ASSERTIONS};
pub use checks::{
    CHECKS, FORBIDDEN_LINES, OF_OPERATIONS, RECOVERY, SERVED, SERVICE, find, find_beside, find_of_operations,
    names, of_load,
};
pub use checks::{Owed, WATCH, watchers_owed};
pub use copies::Copies;
pub use decoded::DecodedHistory;
pub use downtime::downtime;
pub use evidence::unserved;
pub use facts::ends::{End, excuses_end};
pub use facts::failover::hides_nodes;
pub use facts::outages::client_ops;
pub use facts::routed::{BROADCAST, operations as routed_operations};
pub use findings::diagram::{Diagram, DiagramEvent, space_time};
pub use findings::text::{at, client, counted, counted_as, cut, list};
pub use histories::check::{
    MAX_VIOLATIONS, Verdict, budget, catch_panic, counts, generate, isolation, ladder, levels,
    linearizability, models, objects, plain,
};
pub use judge::{Checked, judge};
pub use offer::{Capability, Offer};
pub use promises::duty::recovery_ns;
pub use promises::unpromised;
pub use run::Run;
pub use setup::Setup;
pub use stops::right_stops;
pub use unchecked::weaker_level;

/// `ops` by a name that they have, such as their node's.
fn grouped<'h>(
    ops: impl Iterator<Item = &'h Op>,
    by: impl Fn(&'h Op) -> Option<&'h str>,
) -> BTreeMap<&'h str, Vec<&'h Op>> {
    let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
    ops.filter_map(|op| Some((by(op)?, op))).for_each(|(name, op)| groups.entry(name).or_default().push(op));
    groups
}

/// How a check's verdict affects the run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CheckMode {
    /// The run fails unless the verdict is `valid`.
    Required,
    /// The run fails if the verdict is `invalid`; `unknown` does not affect it.
    Optional,
    /// Shown in the report; never fails the run.
    Reported,
    /// The run fails unless the verdict is `invalid`.
    ExpectedToFail,
}

histories::named!(CheckMode {
    Required = "required",
    Optional = "optional",
    Reported = "reported",
    ExpectedToFail = "expected-to-fail",
});

impl CheckMode {
    /// Whether a violation fails the run.
    pub fn forbids_violations(self) -> bool {
        matches!(self, Self::Required | Self::Optional)
    }
}

/// One violation and a minimal set of operations that proves it.
#[derive(Clone, Debug, Default, PartialEq, serde::Serialize)]
pub struct Violation {
    /// Stable name: `diverged`, `lost-update`, `wrong-tie-winner` …
    pub kind: &'static str,
    /// The affected key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The affected nodes.
    pub nodes: Vec<String>,
    /// What was promised and what happened instead: one or two sentences with values, versions and times.
    pub story: String,
    /// Why it happened, if the history shows it.
    pub cause: Cause,
    /// [`Op::index`] of the operations that prove it, in time order.
    pub ops: Vec<u64>,
    /// Those of the changes that it is about, as far as the proof does without them.
    #[serde(skip)]
    pub changes: Vec<u64>,
    /// Of the end of a process: the place in its code, if its log tells. Another place is another bug.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub site: Option<String>,
    /// Faults in force during these operations: `kill B 3.0–7.0 s`.
    pub faults: Vec<String>,
    /// What it rests on, besides what all violations of such a check do.
    #[serde(skip)]
    pub premises: Vec<premise::Premise>,
    /// Text diagram, where one helps.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub diagram: Option<Diagram>,
    /// Present if it was found in operations alone, where no results folder has the operations to look up.
    #[serde(flatten)]
    pub details: Option<Box<ProofDetails>>,
}

impl Violation {
    /// One that has nothing but its story.
    pub(crate) fn new(kind: &'static str, story: String) -> Self {
        Violation { kind, story, ..Violation::default() }
    }
}

/// What a check of operations knows of a proof besides its operations.
#[derive(Clone, Debug, PartialEq, serde::Serialize)]
pub struct ProofDetails {
    /// Whether every operation of the proof is known to be necessary.
    pub minimal: bool,
    /// The operations of the proof in words.
    pub told: Vec<String>,
    /// Further operations that help to understand it, numbered like [`Violation::ops`].
    pub context: Vec<u64>,
    /// Possible states of the object where the search got stuck, as text.
    pub states: Vec<String>,
    /// The proof as the check made it, from which it is drawn.
    #[serde(skip)]
    proof: plain::PlainViolation,
}

impl ProofDetails {
    /// The key as the history has it; nil if the history has no keys.
    pub fn key(&self) -> &histories::history::Value {
        &self.proof.key
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WhyUnknown {
    /// The history keeps the promise, but nothing could have been found in it.
    Vacuous,
    /// The history may well prove a violation, but the check could not find out: it ran out of time or memory, or it
    /// does not know what the system promises.
    GivenUp,
}

#[derive(Clone, Debug)]
pub struct CheckResult {
    pub verdict: Verdict,
    /// For `unknown`: the reason. For `valid`: a caveat to show beside it.
    pub reason: Option<String>,
    /// For `unknown`: the kind of reason, if it is one that a caller acts on.
    pub why_unknown: Option<WhyUnknown>,
    /// How much there was to judge: `{"keys": 8, "replicas": 3}`.
    pub evidence: Map<String, Json>,
    /// At most one violation per kind and key, at most [`MAX_VIOLATIONS`], worst first.
    pub violations: Vec<Violation>,
    /// Number of affected keys or messages; a violation about neither counts as one.
    pub violations_total: u64,
    /// For each kind that the check counts, the number in its [headline](kinds::Headline), listed or not.
    pub affected: BTreeMap<&'static str, u64>,
    /// Number of losses that the declared durability excuses.
    pub excused: u64,
    /// Statistics shown with any verdict: quantiles, rates.
    pub stats: Map<String, Json>,
}

impl CheckResult {
    /// `unknown`, because of `reason`.
    pub fn unknown(reason: impl Into<String>) -> Self {
        CheckResult {
            verdict: Verdict::Unknown,
            reason: Some(reason.into()),
            why_unknown: None,
            evidence: Map::new(),
            violations: Vec::new(),
            violations_total: 0,
            affected: BTreeMap::new(),
            excused: 0,
            stats: Map::new(),
        }
    }

    pub(crate) fn given_up(reason: impl Into<String>) -> Self {
        CheckResult { why_unknown: Some(WhyUnknown::GivenUp), ..Self::unknown(reason) }
    }

    /// Withdraws the verdict, and keeps the evidence.
    pub(crate) fn into_unknown(self, why: WhyUnknown, reason: impl Into<String>) -> Self {
        CheckResult { verdict: Verdict::Unknown, reason: Some(reason.into()), why_unknown: Some(why), ..self }
    }

    /// What went wrong in all its violations of one kind. `reporters`: as for [`kinds::Kind::headline`].
    pub fn headline(&self, kind: &str, reporters: &[&str]) -> String {
        let count = self.affected.get(kind).copied();
        kinds::of(kind).map(|kind| kind.headline(reporters, count)).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::plain::{CheckOptions, PlainCheck, PlainResult, Registration};
    use super::*;
    use histories::history::History;
    use histories::history::calls::{Calls, ValueId};

    /// Panics: looks up a value that is not in the table.
    static PANICKING: PlainCheck = PlainCheck {
        name: "careless",
        about: "",
        models: &[],
        judge: |calls, _| {
            let mut other = calls.values.clone();
            let id = other.intern(histories::history::Value::Text("only there".into()));
            Ok(PlainResult::unknown(calls.values.get(id).to_string()))
        },
    };

    #[test]
    fn a_panicking_check_is_unknown_with_the_panic_as_reason() {
        assert_eq!(Calls::new().values.get(ValueId::NIL), histories::history::Value::Nil);
        let reason =
            plain::judge(&PANICKING, &Calls::new(), &CheckOptions::default()).map(|answer| answer.reason);
        let reason = reason.ok().flatten().unwrap_or_default();
        assert!(
            reason.starts_with("the check careless broke down on this history (index out of bounds"),
            "{reason}"
        );
        static ROW: Registration = Registration::of(&PANICKING);
        let history = History::default();
        let result = catch_panic("careless", || Check::of(&ROW).check(&history));
        assert_eq!(result.map(|result| result.verdict), Err(reason));
    }
}
