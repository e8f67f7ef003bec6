//! Turns the answer of a checker into a [`CheckResult`].

use std::collections::{BTreeMap, BTreeSet};

use super::answer::{Answer, Found};
use super::interned;
use super::lines::{Subject, place};
use crate::findings::by_kind;
use crate::findings::text::cut;
use crate::operations::result::detailed;
use crate::plain::PlainViolation;
use crate::{CheckResult, MAX_VIOLATIONS, Verdict, Violation, counts};
use histories::history::calls::Calls;
use histories::history::{History, Outcome, Value};

/// The most characters of a story or a reason that are kept.
const MAX_TEXT: usize = 2000;
/// The most operations of a proof that are kept: the last ones, where a contradiction shows.
const MAX_OPS: usize = 1000;

impl Answer {
    /// `subject`: that with which it was parsed.
    pub fn into_result(self, subject: Subject) -> CheckResult {
        let Answer { judged, violations, unknown } = self;
        let is_unanswered = matches!(subject, Subject::Operations(calls) if calls.calls.iter().all(|call| call.outcome != Outcome::Ok));
        let has_given_up = unknown.is_some() && violations.is_empty();
        let (verdict, reason) = match unknown {
            _ if !violations.is_empty() => (Verdict::Invalid, None),
            Some(reason) => (Verdict::Unknown, Some(cut(&reason, MAX_TEXT))),
            None if judged == 0 => {
                (Verdict::Unknown, Some("the checker had nothing to judge: its `judged` is 0".into()))
            }
            None if is_unanswered => (Verdict::Unknown, Some("no operation succeeded".into())),
            None => (Verdict::Valid, None),
        };
        let told = |found: &Found| {
            let ops = &found.ops[found.ops.len().saturating_sub(MAX_OPS)..];
            let (kind, story) = (interned(&found.kind), cut(&found.story, MAX_TEXT));
            match subject {
                Subject::Run(run) => in_run(run.history, kind, ops, story),
                Subject::Operations(calls) => in_operations(calls, kind, ops, story),
            }
        };
        // Only the first of each kind and key is listed, so one with an excuse must not come before one without.
        let mut all: Vec<Violation> = violations.iter().map(told).collect();
        if let Subject::Run(run) = subject {
            all.sort_by_cached_key(|violation| crate::premise::Missing::may_explain_own(run, violation));
        }
        CheckResult {
            verdict,
            reason,
            why_unknown: has_given_up.then_some(crate::WhyUnknown::GivenUp),
            evidence: counts([("checked_cases", judged)]),
            violations: listed(all.into_iter()),
            violations_total: violations.len() as u64,
            affected: by_kind(violations.iter().map(|found| interned(&found.kind))),
            ..CheckResult::unknown("")
        }
    }
}

/// The first of each kind and key. Kinds take turns, so that a frequent one hides no other.
fn listed(all: impl Iterator<Item = Violation>) -> Vec<Violation> {
    let (mut seen, mut turns, mut listed) = (BTreeSet::new(), BTreeMap::new(), Vec::new());
    for violation in all {
        let turn: &mut usize = turns.entry(violation.kind).or_default();
        if *turn < MAX_VIOLATIONS && seen.insert((violation.kind, violation.key.clone())) {
            listed.push((*turn, violation));
            *turn += 1;
        }
    }
    listed.sort_by_key(|(turn, _)| *turn);
    listed.into_iter().take(MAX_VIOLATIONS).map(|(_, violation)| violation).collect()
}

/// The key of a proof, if all its operations that have one have the same.
fn only<T: PartialEq>(mut keys: impl Iterator<Item = T>) -> Option<T> {
    keys.next().filter(|first| keys.all(|key| key == *first))
}

/// It has no cause: the harness does not know what the checker's rule is, so it cannot check a claim about why that was broken.
fn in_run(history: &History, kind: &'static str, indices: &[u64], story: String) -> Violation {
    let ops = || indices.iter().filter_map(|index| history.op(*index));
    let deliveries = || indices.iter().filter_map(|index| history.delivery(*index));
    let keys = ops().map(|op| op.key.as_deref()).chain(deliveries().map(|delivery| delivery.key.as_deref()));
    let nodes = ops().filter_map(|op| op.node.as_deref()).chain(deliveries().map(|delivery| &*delivery.node));
    let times = ops().flat_map(|op| [op.invoked_ns, op.returned_ns().unwrap_or(op.invoked_ns)]);
    let times: Vec<u64> = histories::sorted(times.chain(deliveries().map(|delivery| delivery.time_ns)));
    Violation {
        key: only(keys.flatten()).map(str::to_owned),
        nodes: histories::sorted(nodes.map(str::to_owned)),
        ops: indices.to_vec(),
        faults: times
            .first()
            .zip(times.last())
            .map(|(from, to)| history.faults_during(*from, *to))
            .unwrap_or_default(),
        ..Violation::new(kind, story)
    }
}

fn in_operations(calls: &Calls, kind: &'static str, indices: &[u64], story: String) -> Violation {
    let places: Vec<usize> = indices.iter().filter_map(|index| place(calls, *index)).collect();
    let keys = places.iter().map(|at| calls.calls[*at].key).filter(|key| *key != 0);
    let told: Vec<String> = places.iter().map(|at| calls.describe(&calls.calls[*at])).collect();
    let proof = PlainViolation {
        kind,
        key: only(keys).map_or(Value::Nil, |key| calls.keys[key as usize].clone()),
        ops: places.iter().map(|at| *at as u32).collect(),
        minimal: false,
        context: Vec::new(),
        states: Vec::new(),
        story,
    };
    // The usual picture shows the states of a built-in model.
    let diagram = Some(told.join("\n").into());
    Violation { diagram, ..detailed(proof, indices.to_vec(), told, Vec::new()) }
}
