//! `queue`: every dequeued element was enqueued, and every enqueued element is dequeued exactly once. `at-least-once`
//! allows duplicates and `at-most-once` allows losses; they only count them.
//!
//! After Jepsen's `total-queue` checker: treats the queue as a multiset and ignores order. `enqueue` adds its value,
//! `dequeue` removes the value that it returns (`nil` if the queue was empty), `drain` removes a list of elements until
//! the queue is empty.
//!
//! - **phantom** (violation): a dequeue returned a value that nobody had tried to enqueue before it completed, or that
//!   only failed operations had tried to enqueue.
//! - **duplicated** (violation): of the dequeues of one value, by completion, the *n*-th completed when fewer than *n*
//!   enqueues of it had been invoked. By Hall's theorem this holds exactly if the dequeues cannot be matched with
//!   distinct enqueues that began before they completed.
//! - **lost** (violation): no dequeue ever returned an acknowledged element, although a dequeue that began after the
//!   acknowledgement found the queue empty. A dequeue of unknown outcome may have removed it: with *u* of those, only
//!   elements beyond the first *u* are certainly lost. The first *u* are counted as `unaccounted`.
//!
//! The verdict is `unknown` if an element is missing and no later dequeue found the queue empty, or if any is unaccounted.
//! Nearly every run under faults has such elements, so in a history that [ends with final reads](Calls::expect_final_reads)
//! they are only counted, unless operations of unknown outcome may have taken all that there was.
//!
//! **Sound** for every queue that keeps acknowledged elements and delivers at most once, in any order: an operation of
//! unknown outcome may have taken effect, an enqueue at any time and a dequeue with any element. Failed operations
//! certainly had no effect. Numbers that were rounded on import (beyond 64 bits) are not reported as duplicates.
//!
//! **Not detected**: violations of first-in-first-out order, which `queue-order` finds, and empty results while the queue
//! held an element that was dequeued later. Use `linearizability --model queue` for those.
//!
//! Complexity: O(n log n) for sorting the dequeues of each value; about 50 bytes per element.

use super::{ByValue, Lookup, Violations, counts, for_each_key, is_exact, proof};
use crate::check::models::{Model, Queue as Spec, items, show};
use crate::check::plain::{CheckOptions, PlainCheck, PlainResult};
use crate::history::calls::{Calls, ValueId};
use crate::history::{Outcome, Value};

/// The operations on one value.
#[derive(Default)]
pub(super) struct Element {
    /// Enqueues that may have taken effect, by invocation.
    pub(super) put: Vec<u32>,
    /// Failed enqueues.
    failed: Vec<u32>,
    /// Dequeues and drains that returned the value, once per occurrence, by invocation.
    pub(super) taken: Vec<u32>,
}

/// A value that was dequeued more often than it had been enqueued.
struct ExcessDequeue<'a> {
    element: &'a Element,
    /// The fewest dequeues that prove it, by completion.
    taken: Vec<u32>,
    /// Number of enqueues invoked when the last of them completed, and the enqueues that had failed by then.
    put: usize,
    failed: &'a [u32],
}

impl ExcessDequeue<'_> {
    fn ops(&self) -> Vec<u32> {
        [self.failed, &self.taken].concat()
    }
}

impl Element {
    /// The first dequeue, by completion, without a matching enqueue.
    fn excess(&self, calls: &Calls) -> Option<ExcessDequeue<'_>> {
        let call = |index: u32| &calls.calls[index as usize];
        let begun =
            |puts: &[u32], index: u32| puts.partition_point(|put| call(*put).invoke < call(index).ret);
        if self.taken.len() <= 1 && self.taken.iter().all(|taken| begun(&self.put, *taken) > 0) {
            return None;
        }
        let mut taken = self.taken.clone();
        taken.sort_by_key(|index| call(*index).ret);
        let at = (0..taken.len()).find(|at| begun(&self.put, taken[*at]) <= *at)?;
        let last = taken[at];
        let by_then = taken.partition_point(|index| call(*index).ret <= call(last).ret);
        let failed = &self.failed[..begun(&self.failed, last)];
        Some(ExcessDequeue { element: self, taken: fewest(&taken[..by_then], at), put: at, failed })
    }
}

#[derive(Default)]
struct Totals {
    enqueued: u64,
    dequeued: u64,
    phantom: u64,
    duplicated: u64,
    lost: u64,
    unaccounted: u64,
    empty: u64,
    dequeues_unknown: u64,
    /// Elements that were acknowledged but never returned, without a later dequeue that found the queue empty.
    undrained: u64,
    /// Whether elements are missing that a drain of unknown outcome may have taken, however many they are.
    drain_unknown: bool,
}

/// How often a queue promises to deliver each element.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Once {
    Exactly,
    AtLeast,
    AtMost,
}

pub static QUEUE: PlainCheck = PlainCheck {
    name: "queue",
    about: "each element is dequeued at most once, only after it was enqueued, and none is lost",
    models: &[Model::Queue],
    judge: |calls, options| judge(calls, options, Once::Exactly),
};

pub static AT_LEAST_ONCE: PlainCheck = PlainCheck {
    name: "at-least-once",
    about: "each element is dequeued only after it was enqueued, and none is lost",
    models: &[Model::Queue],
    judge: |calls, options| judge(calls, options, Once::AtLeast),
};

pub static AT_MOST_ONCE: PlainCheck = PlainCheck {
    name: "at-most-once",
    about: "each element is dequeued at most once, and only after it was enqueued",
    models: &[Model::Queue],
    judge: |calls, options| judge(calls, options, Once::AtMost),
};

fn judge(calls: &Calls, options: &CheckOptions, once: Once) -> Result<PlainResult, String> {
    Spec::new(&options.initial)?;
    let mut violations = Violations::default();
    let mut totals = Totals::default();
    let keys = for_each_key(calls, |key, order| {
        Contents::of(calls, order)?.report(calls, key, once, &mut totals, &mut violations);
        Ok(())
    })?;
    violations.unknown = unknown_reason(&totals, once, calls.expects_final_reads());
    let evidence = counts([
        ("keys", keys),
        ("enqueued", totals.enqueued),
        ("dequeued", totals.dequeued),
        ("found_empty", totals.empty),
        ("possibly_taken", totals.unaccounted),
    ]);
    let stats = counts([
        ("lost", totals.lost),
        ("phantom", totals.phantom),
        ("duplicated", totals.duplicated),
        ("unaccounted", totals.unaccounted),
        ("not_drained", totals.undrained),
        ("dequeues_of_unknown_outcome", totals.dequeues_unknown),
    ]);
    Ok(violations.into_result(evidence, stats))
}

/// Why violations may have gone undetected.
fn unknown_reason(totals: &Totals, once: Once, was_drained: bool) -> Option<String> {
    if totals.dequeued + totals.empty == 0 {
        Some("no completed dequeue: nothing could have been found".into())
    } else if totals.enqueued == 0 {
        Some("nothing was enqueued: nothing could have been lost".into())
    } else if once == Once::AtMost {
        (totals.dequeued == 0).then(|| "nothing was dequeued: nothing could have been delivered twice".into())
    } else if totals.undrained > 0 {
        Some(format!(
            "{} acknowledged element(s) were never dequeued, and no dequeue begun after them found the queue empty: without draining it at the end nobody can tell whether they are lost",
            totals.undrained
        ))
    } else if totals.unaccounted > 0 && (!was_drained || totals.dequeued == 0 || totals.drain_unknown) {
        Some(format!(
            "{} acknowledged element(s) are gone, but {} dequeue(s) of unknown outcome may have taken them",
            totals.unaccounted, totals.dequeues_unknown
        ))
    } else {
        None
    }
}

/// The operations on one queue.
#[derive(Default)]
pub(super) struct Contents {
    pub(super) elements: ByValue<Element>,
    /// The last dequeue that found the queue empty, by invocation.
    last_empty: Option<u32>,
    empty: u64,
    /// Dequeues of unknown outcome; each may have removed one element.
    pub(super) unknown: Vec<u32>,
    /// Whether a drain of unknown outcome may have removed everything.
    drained: bool,
}

impl Contents {
    pub(super) fn of(calls: &Calls, order: &[u32]) -> Result<Contents, String> {
        let mut found = Contents::default();
        let mut lookup = Lookup::new(calls);
        for index in order {
            let call = &calls.calls[*index as usize];
            match (calls.name(call), call.outcome) {
                ("dequeue" | "drain", Outcome::Fail) | ("snapshot", _) => {}
                ("enqueue", Outcome::Fail) => {
                    found.elements.entry(calls.values.get(call.input)).failed.push(*index);
                }
                ("enqueue", _) => found.elements.entry(calls.values.get(call.input)).put.push(*index),
                ("dequeue" | "drain", Outcome::Info) => {
                    found.drained |= calls.name(call) == "drain";
                    found.unknown.push(*index);
                }
                ("dequeue", Outcome::Ok) if call.output != ValueId::NIL => {
                    found.elements.entry(calls.values.get(call.output)).taken.push(*index);
                }
                ("dequeue", Outcome::Ok) => found.found_empty(*index),
                ("drain", Outcome::Ok) => {
                    let raw = lookup.raw(call);
                    let Some(listed) = items(raw.output).or(raw.output.is_nil().then(Vec::new)) else {
                        return raw.bad_value("a list of elements", raw.output);
                    };
                    for value in listed {
                        found.elements.entry(value).taken.push(*index);
                    }
                    found.found_empty(*index);
                }
                _ => return lookup.raw(call).unknown(Model::Queue, "enqueue, dequeue and drain"),
            }
        }
        Ok(found)
    }

    fn found_empty(&mut self, index: u32) {
        self.last_empty = Some(index);
        self.empty += 1;
    }

    fn report(
        &self,
        calls: &Calls,
        key: &Value,
        once: Once,
        totals: &mut Totals,
        violations: &mut Violations,
    ) {
        let call = |index: u32| &calls.calls[index as usize];
        let since = self.last_empty.map_or(0, |index| call(index).invoke);
        totals.empty += self.empty;
        totals.dequeues_unknown += self.unknown.len() as u64;
        let (mut phantom, mut duplicated, mut missing) = (Vec::new(), Vec::new(), Vec::new());
        for (value, element) in &self.elements.entries {
            totals.enqueued += element.put.len() as u64;
            totals.dequeued += element.taken.len() as u64;
            match element.excess(calls) {
                Some(excess) if excess.put == 0 => phantom.push((value, excess)),
                Some(excess) if is_exact(value) => duplicated.push((value, excess)),
                _ => {}
            }
            let acknowledged = |index: &&u32| call(**index).outcome == Outcome::Ok;
            let left = element.put.iter().filter(acknowledged).count().saturating_sub(element.taken.len());
            if left > 0 {
                let before = |index: &&u32| call(**index).ret < since;
                let put: Vec<u32> = element.put.iter().filter(acknowledged).filter(before).copied().collect();
                let gone = put.len().saturating_sub(element.taken.len());
                totals.undrained += (left - gone) as u64;
                if gone > 0 {
                    missing.push(LostValue { value, put, taken: element.taken.len(), gone });
                }
            }
        }
        totals.phantom += phantom.len() as u64;
        totals.duplicated += duplicated.len() as u64;
        self.report_lost(calls, key, missing, totals, (once != Once::AtMost).then_some(&mut *violations));
        if once == Once::AtLeast {
            duplicated.clear();
        }
        let process = |index: &u32| format!("p{}", call(*index).process);
        // Prefer violations with the fewest operations.
        if let Some((value, excess)) = duplicated.iter().min_by_key(|(_, excess)| excess.ops().len()) {
            let whose: Vec<String> = excess.taken.iter().take(8).map(process).collect();
            let story = format!(
                "{}{} dequeued {}, more often than it had been enqueued by then ({})",
                whose.join(" and "),
                if excess.taken.len() > 8 { " and others" } else { "" },
                show(value),
                if excess.put == 1 { "once".into() } else { format!("{} times", excess.put) },
            );
            let mut proof = proof(calls, "duplicated", key, excess.ops(), story);
            proof.context.clone_from(&excess.element.put);
            violations.add(duplicated.len() as u64, proof);
        }
        if let Some((value, excess)) = phantom.iter().min_by_key(|(_, excess)| excess.ops().len()) {
            let whose = match (excess.failed.first(), excess.element.put.first()) {
                (Some(failed), _) => {
                    format!("which only {} had tried to enqueue, and failed", process(failed))
                }
                (None, Some(later)) => format!("before {} began to enqueue it", process(later)),
                (None, None) => "which nobody had tried to enqueue".into(),
            };
            let story = format!("{} dequeued {}, {whose}", process(&excess.taken[0]), show(value));
            let mut proof = proof(calls, "phantom", key, excess.ops(), story);
            proof.context.clone_from(&excess.element.put);
            violations.add(phantom.len() as u64, proof);
        }
    }

    /// Without `violations`, losses are only counted.
    fn report_lost(
        &self,
        calls: &Calls,
        key: &Value,
        mut missing: Vec<LostValue<'_>>,
        totals: &mut Totals,
        violations: Option<&mut Violations>,
    ) {
        let gone: usize = missing.iter().map(|missing| missing.gone).sum();
        let excused = if self.drained { gone } else { gone.min(self.unknown.len()) };
        let lost = gone - excused;
        totals.unaccounted += excused as u64;
        totals.lost += lost as u64;
        totals.drain_unknown |= self.drained && gone > 0;
        let (Some(empty), Some(violations), true) = (self.last_empty, violations, lost > 0) else { return };
        // One more than the dequeues of unknown outcome can have removed. Prefer values with the fewest operations.
        missing.sort_by_key(|missing| missing.taken);
        let mut needed = excused + 1;
        let mut ops = vec![empty];
        let mut values = Vec::new();
        for LostValue { value, put, taken, gone } in missing {
            if needed == 0 {
                break;
            }
            let of_it = gone.min(needed);
            needed -= of_it;
            ops.extend(&put[..taken + of_it]);
            values.push(show(value));
        }
        let process = calls.calls[empty as usize].process;
        values.truncate(8);
        let what = values.join(", ");
        let story = match excused {
            0 => format!("{what} was acknowledged and never dequeued, yet p{process} found the queue empty"),
            unknown => format!(
                "p{process} found the queue empty, yet acknowledged elements such as {what} had never come out; dequeues of unknown \
                 outcome can have taken at most {unknown} of them"
            ),
        };
        let mut proof = proof(calls, "lost", key, ops, story);
        proof.context = self.unknown.iter().copied().take(8).collect();
        violations.add(lost as u64, proof);
    }
}

/// An acknowledged value that was dequeued less often than it was enqueued.
struct LostValue<'a> {
    value: &'a Value,
    /// Enqueues acknowledged before the queue was last found empty.
    put: Vec<u32>,
    taken: usize,
    gone: usize,
}

/// The fewest of `taken`, by completion, that together removed more than `put` elements. A drain that returned the
/// value several times occurs several times in `taken`.
fn fewest(taken: &[u32], put: usize) -> Vec<u32> {
    let mut often: Vec<(usize, u32)> = Vec::new();
    for index in taken {
        match often.last_mut() {
            Some((times, last)) if last == index => *times += 1,
            _ => often.push((1, *index)),
        }
    }
    often.sort_by_key(|(times, _)| std::cmp::Reverse(*times));
    let mut sum = 0;
    let mut few = Vec::new();
    for (times, index) in often {
        if sum > put {
            break;
        }
        sum += times;
        few.push(index);
    }
    few
}
