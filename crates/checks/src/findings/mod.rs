//! Collects violations and keeps the worst of each kind and key, or node. The total counts affected keys, not how often a wrong
//! value was read.

pub mod diagram;
pub mod gone;
pub mod last_words;
pub mod messages;
pub mod proofs;
pub mod session;
pub mod text;

use std::collections::BTreeMap;
use std::collections::hash_map::Entry;

use serde_json::{Map, Value as Json};

use crate::facts::{Facts, KeyId, NodeId};
use crate::{CheckResult, MAX_VIOLATIONS, Verdict, Violation};
use histories::history::hash::{FastMap, FastSet};

/// A violation in a check's own representation: small, and convertible to a [`Violation`].
pub trait Finding {
    /// Stable name of the kind.
    fn kind(&self) -> &'static str;
    fn key(&self, facts: &Facts) -> Option<KeyId>;
    /// The node, if it is about one as a whole.
    fn node(&self) -> Option<NodeId> {
        None
    }
    /// Severity relative to other findings of the same check.
    fn weight(&self) -> u64;
    fn to_violation(&self, facts: &Facts) -> Violation;
}

pub struct Findings<V> {
    worst: FastMap<(&'static str, Option<KeyId>, Option<NodeId>), V>,
}

impl<V: Finding> Findings<V> {
    pub fn new() -> Self {
        Findings { worst: FastMap::default() }
    }

    /// Adds a finding. If two are equally severe the first is kept.
    pub fn add(&mut self, facts: &Facts, finding: V) {
        match self.worst.entry((finding.kind(), finding.key(facts), finding.node())) {
            Entry::Vacant(entry) => {
                entry.insert(finding);
            }
            Entry::Occupied(mut entry) if entry.get().weight() < finding.weight() => {
                entry.insert(finding);
            }
            Entry::Occupied(_) => {}
        }
    }

    pub fn retain(&mut self, keep: impl Fn(&V) -> bool) {
        self.worst.retain(|_, finding| keep(finding));
    }

    pub fn conclude(
        self,
        facts: &Facts,
        evidence: Map<String, Json>,
        unknown: Option<String>,
    ) -> CheckResult {
        let keys: FastSet<KeyId> = self.worst.keys().filter_map(|(_, key, _)| *key).collect();
        let others = self.worst.keys().filter(|(_, key, _)| key.is_none()).count();
        let violations_total = (keys.len() + others) as u64;
        // A key counts once, also if several of its nodes have a finding.
        let subjects =
            self.worst.keys().map(|(kind, key, node)| (*kind, *key, node.filter(|_| key.is_none())));
        let affected = by_kind(subjects.collect::<FastSet<_>>().into_iter().map(|(kind, ..)| kind));
        let mut worst: Vec<V> = self.worst.into_values().collect();
        worst.sort_by_key(|finding| {
            (std::cmp::Reverse(finding.weight()), finding.kind(), finding.key(facts), finding.node())
        });
        let told = worst.iter().take(MAX_VIOLATIONS).map(|finding| {
            let violation = finding.to_violation(facts);
            // Capitalise the first word, but not a node's name.
            let story = match violation.story.strip_prefix("process ") {
                Some(rest) => format!("Process {rest}"),
                None => violation.story,
            };
            Violation { story, ..violation }
        });
        CheckResult { affected, ..conclusion(told.collect(), violations_total, evidence, unknown) }
    }
}

/// How often each kind occurs, for [`CheckResult::affected`].
pub fn by_kind(kinds: impl IntoIterator<Item = &'static str>) -> BTreeMap<&'static str, u64> {
    let mut counts = BTreeMap::new();
    kinds.into_iter().for_each(|kind| *counts.entry(kind).or_default() += 1);
    counts
}

/// Invalid if there is any violation, else unknown if there is a reason, else valid.
pub(crate) fn conclusion(
    violations: Vec<Violation>,
    violations_total: u64,
    evidence: Map<String, Json>,
    unknown: Option<String>,
) -> CheckResult {
    let (verdict, reason) = match unknown {
        _ if !violations.is_empty() => (Verdict::Invalid, None),
        Some(reason) => (Verdict::Unknown, Some(reason)),
        None => (Verdict::Valid, None),
    };
    CheckResult { verdict, reason, evidence, violations, violations_total, ..CheckResult::unknown("") }
}
