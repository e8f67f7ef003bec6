//! Turns findings about messages, instead of keys, into a check result.

use serde_json::{Map, Value as Json};

use crate::{CheckResult, MAX_VIOLATIONS, Violation};
use histories::history::Value;
use histories::history::hash::FastSet;

/// A violation in a check's own representation; `F` is the check's index of the history.
pub trait MessageFinding<F> {
    /// Stable name of the kind.
    fn kind(&self) -> &'static str;
    /// Subject of the finding. Only the first finding with the same kind and subject is listed.
    fn about(&self, facts: &F) -> Vec<String>;
    /// The affected message. The total counts distinct messages.
    fn message<'f>(&'f self, facts: &'f F) -> Option<&'f Value>;
    /// Sort order of the report, 0 first. Findings that cause others come first.
    fn severity(&self) -> u8;
    /// When the violation became visible, ns.
    fn moment(&self, facts: &F) -> u64;
    fn to_violation(&self, facts: &F) -> Violation;
}

/// Invalid if there is any finding, else unknown if there is a reason, else valid. Lists one violation per kind and
/// subject.
pub fn conclude<F, L: MessageFinding<F>>(
    facts: &F,
    mut found: Vec<L>,
    evidence: Map<String, Json>,
    unknown: Option<&str>,
) -> CheckResult {
    let messages: FastSet<&Value> = found.iter().filter_map(|found| found.message(facts)).collect();
    let others = found.iter().filter(|found| found.message(facts).is_none()).count();
    let violations_total = (messages.len() + others) as u64;
    let subjects = found.iter().filter_map(|found| Some((found.kind(), found.message(facts)?)));
    let affected = super::by_kind(subjects.collect::<FastSet<_>>().into_iter().map(|(kind, _)| kind));
    found.sort_by_cached_key(|found| (found.severity(), found.moment(facts)));
    let mut seen = FastSet::default();
    found.retain(|found| seen.insert((found.kind(), found.about(facts))));
    let violations: Vec<_> =
        found.iter().take(MAX_VIOLATIONS).map(|found| found.to_violation(facts)).collect();
    let unknown = unknown.map(str::to_owned);
    CheckResult { affected, ..super::conclusion(violations, violations_total, evidence, unknown) }
}
