//! Collects the violations of checks that compare operations directly, without the [`Facts`](crate::facts::Facts) of a store.

use std::collections::BTreeMap;

use serde_json::{Map, Value as Json};

use crate::premise::Premise;
use crate::{CheckResult, MAX_VIOLATIONS, Violation};
use histories::history::hash::{FastMap, FastSet};
use histories::history::{History, Op, Outcome};

pub struct Proofs<'h> {
    history: &'h History,
    /// The keys that are affected, by kind.
    found: FastMap<&'static str, FastSet<Option<String>>>,
    /// The number of these keys, and of the violations that are about none.
    affected: BTreeMap<&'static str, u64>,
    /// Each with the number of those of its kind before it.
    shown: Vec<(usize, Violation)>,
    unknown: Option<String>,
}

impl<'h> Proofs<'h> {
    pub fn new(history: &'h History) -> Self {
        Self {
            history,
            found: FastMap::default(),
            affected: BTreeMap::new(),
            shown: Vec::new(),
            unknown: None,
        }
    }

    /// Adds a violation, unless one of its kind and key is known. `blamed` are the operations whose answers are wrong, and
    /// `witnesses` those that show it.
    pub fn add(
        &mut self,
        (kind, key): (&'static str, Option<&str>),
        blamed: &[&Op],
        witnesses: &[&Op],
        story: impl FnOnce() -> String,
    ) {
        let history = self.history;
        self.add_with((kind, key), || violation(history, (kind, key), (blamed, witnesses), story()));
    }

    /// The same for one that holds only if its `premises` do.
    pub fn add_resting_on(
        &mut self,
        (kind, key): (&'static str, Option<&str>),
        blamed: &[&Op],
        premises: impl FnOnce() -> Vec<Premise>,
        story: impl FnOnce() -> String,
    ) {
        let history = self.history;
        self.add_with((kind, key), || Violation {
            premises: premises(),
            ..violation(history, (kind, key), (blamed, &[]), story())
        });
    }

    /// For keys that only kept the violations apart, and are none of the load.
    pub fn forget_keys(&mut self) {
        self.shown.iter_mut().for_each(|(_, violation)| violation.key = None);
    }

    /// The same for a violation that its check makes itself, if it is listed.
    pub fn add_with(&mut self, (kind, key): (&'static str, Option<&str>), make: impl FnOnce() -> Violation) {
        let (keys, key) = (self.found.entry(kind).or_default(), key.map(str::to_owned));
        let is_new = keys.insert(key.clone());
        *self.affected.entry(kind).or_default() += u64::from(is_new || key.is_none());
        if !is_new || keys.len() > MAX_VIOLATIONS {
            return;
        }
        self.shown.push((keys.len(), make()));
    }

    /// Without a violation, the verdict is `unknown` for the first such reason.
    pub fn doubt(&mut self, reason: impl Into<String>) {
        self.unknown.get_or_insert_with(|| reason.into());
    }

    pub fn conclude(mut self, evidence: Map<String, Json>) -> CheckResult {
        self.shown.sort_by_key(|(place, _)| *place);
        let keys: FastSet<&Option<String>> = self.found.values().flatten().collect();
        let violations =
            self.shown.into_iter().map(|(_, violation)| violation).take(MAX_VIOLATIONS).collect();
        let result = super::conclusion(violations, keys.len() as u64, evidence, self.unknown);
        CheckResult { affected: self.affected, ..result }
    }
}

fn violation(
    history: &History,
    (kind, key): (&'static str, Option<&str>),
    (blamed, witnesses): (&[&Op], &[&Op]),
    story: String,
) -> Violation {
    let all = || blamed.iter().chain(witnesses);
    let from_ns = all().map(|op| op.invoked_ns).min().unwrap_or(0);
    // An operation that timed out shows nothing when it ends.
    let to_ns = all()
        .filter(|op| op.outcome != Outcome::Info)
        .filter_map(|op| op.returned_ns())
        .max()
        .unwrap_or(from_ns);
    Violation {
        key: key.map(str::to_owned),
        nodes: histories::sorted(blamed.iter().filter_map(|op| op.node.as_deref()).map(str::to_owned)),
        ops: histories::sorted(all().map(|op| op.index)),
        faults: history.faults_during(from_ns, to_ns),
        ..Violation::new(kind, story)
    }
}

/// The node of an operation, for a story.
pub fn node(op: &Op) -> &str {
    op.node.as_deref().filter(|node| !node.is_empty()).unwrap_or("a node")
}

/// The operations that prove `violation`.
pub(crate) fn ops<'h>(history: &'h History, violation: &Violation) -> impl Iterator<Item = &'h Op> {
    violation.ops.iter().filter_map(|index| history.op(*index))
}

/// For a check that counts replicas and voters. The kind `certain` holds however many there are, and `unserved` is that of a
/// majority that does not serve.
pub(crate) fn beside_others(mut result: CheckResult, certain: &str, unserved: &str) -> CheckResult {
    for violation in result.violations.iter_mut().filter(|violation| violation.kind != certain) {
        let is_unserved = violation.kind == unserved;
        violation.premises.push(if is_unserved {
            Premise::MajoritySufficed
        } else {
            Premise::OnlyMembersCount
        });
    }
    result
}
