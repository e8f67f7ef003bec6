//! `set`: added elements are present, once, and there are no others. `set-visible` also demands that every read shows them.
//!
//! After Jepsen's `set-full` checker, element by element. An element is **known** once its addition was acknowledged or
//! a read that contains it completed, whichever came first. Reads are processed in order of invocation.
//!
//! - **lost** (violation): the last read does not contain the element, although it began after the element was known.
//!   An element is also lost if any read that the test marked as final lacks it and began after it was known.
//! - **phantom** (violation): a read contains an element that nobody had tried to add before it completed, or that only
//!   failed operations, which certainly had no effect, had tried to add.
//! - **duplicated** (violation): a read contains an element twice. Jepsen's `set-full` cannot report this: it counts
//!   duplicates with a function that never finds any.
//! - **stale** (violation of `set-visible`, else a statistic): a read that began when the element was known lacks it,
//!   but it is not lost. It has **vanished** if an earlier read had contained it. An element's lag is from becoming
//!   known to the start of the last read without it: `stale_worst_lag_events` is the largest in events, and
//!   `visible_after_ms` has quantiles over all elements that are not lost, if the history has times.
//! - **never read** (statistic): an acknowledged element that no read contains or could have contained. The verdict is
//!   `unknown` if all are such, as in Jepsen, and that of a run if any is.
//!
//! **Sound** for every set that eventually contains what it acknowledged: always for a linearizable one, and for an
//! eventually consistent one if it had settled before the last reads. `set-visible` is sound for a linearizable one.
//! Additions of unknown outcome become known when they are read; failed and unanswered reads are ignored; a read that
//! returned `nil` found an empty set.
//!
//! An element that may have been removed is checked only for phantoms and duplicates, and counted as `removed`. Numbers
//! that were rounded on import (beyond 64 bits) are not reported as duplicates.
//!
//! Maelstrom's `broadcast` is an addition, whose message a node may list twice.
//!
//! Complexity: linear in the total size of all reads (each entry is visited once; absence follows from the gaps between
//! reads that contain an element); about 60 bytes per element.

use serde_json::{Value as Json, json};

use super::{ByValue, Lookup, Violations, counts, for_each_key, is_exact, proof};
use crate::check::models::{Model, Set as Spec, items, show};
use crate::check::plain::{CheckOptions, PlainCheck, PlainResult, PlainViolation};
use crate::history::calls::{Call, Calls, OPEN};
use crate::history::{Outcome, Value};

/// What is known about one element.
struct Element {
    /// The earliest invocation of an addition that may have taken effect; [`OPEN`] if there is none.
    asked: u32,
    /// The earliest invocation of a failed addition; [`OPEN`] if there is none.
    failed: u32,
    /// When the element became known, and through which call; [`OPEN`] if it is not known.
    known: u32,
    known_by: u32,
    acknowledged: bool,
    removed: bool,
    /// Number of the last read that contains it, from 1; 0 if there is none.
    seen: u32,
    /// The earliest completion of a read that contains it, and that read; [`OPEN`] if there is none.
    first_seen: (u32, u32),
    /// Number of the last read without it that precedes a read with it, from 1; 0 if there is none.
    gap: u32,
    /// The first read that contains it before it can exist, and the first that contains it twice.
    phantom: Option<u32>,
    twice: Option<u32>,
    /// The first final read that should have contained it.
    missed: Option<u32>,
}

impl Default for Element {
    fn default() -> Self {
        Element {
            asked: OPEN,
            failed: OPEN,
            known: OPEN,
            known_by: 0,
            acknowledged: false,
            removed: false,
            seen: 0,
            first_seen: (OPEN, 0),
            gap: 0,
            phantom: None,
            twice: None,
            missed: None,
        }
    }
}

impl Element {
    fn mark_known(&mut self, since: u32, by: u32) {
        if since < self.known {
            (self.known, self.known_by) = (since, by);
        }
    }
}

/// Final status of an element.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Status {
    Present,
    Lost,
    /// With the last read that lacks it.
    Stale(u32),
    NeverRead,
    Removed,
    /// Never added, or never acknowledged and never read.
    NeverExisted,
}

#[derive(Default)]
struct Totals {
    elements: u64,
    reads: u64,
    judged: u64,
    lost: u64,
    phantom: u64,
    duplicated: u64,
    stale: u64,
    vanished: u64,
    lag: u64,
    /// The lags of the stale elements, if the history has times.
    lags_ns: Vec<i64>,
    never_read: u64,
    removed: u64,
}

pub static SET: PlainCheck = PlainCheck {
    name: "set",
    about: "a set has what was added to it, once, and nothing else",
    models: &[Model::Set],
    judge: |calls, options| judge(calls, options, false),
};

pub static SET_VISIBLE: PlainCheck = PlainCheck {
    name: "set-visible",
    about: "each read of a set shows all that was added or read before it began, once, and nothing that was never added",
    models: &[Model::Set],
    judge: |calls, options| judge(calls, options, true),
};

fn judge(calls: &Calls, options: &CheckOptions, forbids_stale: bool) -> Result<PlainResult, String> {
    Spec::new(&options.initial)?;
    let mut violations = Violations::default();
    let mut totals = Totals::default();
    let keys = for_each_key(calls, |key, order| {
        let elements = Elements::of(calls, order)?;
        elements.report(calls, order, key, &mut totals, &mut violations);
        if forbids_stale {
            elements.report_stale(calls, order, key, &mut violations);
        }
        Ok(())
    })?;
    match totals.judged {
        0 => violations.unknown = unknown_reason(&totals),
        _ => violations.caveat = unknown_reason(&totals),
    }
    let evidence = counts([
        ("keys", keys),
        ("reads", totals.reads),
        ("elements", totals.elements),
        ("judged", totals.judged),
        ("stale_elements", totals.stale),
    ]);
    let mut stats = counts([
        ("lost", totals.lost),
        ("phantom", totals.phantom),
        ("duplicated", totals.duplicated),
        ("stale", totals.stale),
        ("vanished", totals.vanished),
        ("stale_worst_lag_events", totals.lag),
        ("never_read", totals.never_read),
        ("removed", totals.removed),
    ]);
    if calls.has_times() && totals.judged > totals.lost {
        stats.insert("visible_after_ms".into(), quantiles_ms(totals.lags_ns, totals.judged - totals.lost));
    }
    Ok(violations.into_result(evidence, stats))
}

/// Quantiles of `count` lags, of which those that are not listed are zero. Each is the lag at the index ⌊count × q⌋, as in
/// Jepsen's `stable-latencies`.
fn quantiles_ms(mut lags_ns: Vec<i64>, count: u64) -> Json {
    lags_ns.sort_unstable_by_key(|lag_ns| std::cmp::Reverse(*lag_ns));
    let ms = |percent: u64| {
        let above = (count - 1).saturating_sub(count * percent / 100) as usize;
        lags_ns.get(above).map_or(0.0, |lag_ns| (lag_ns / 1000) as f64 / 1000.0)
    };
    json!({"min": ms(0), "p50": ms(50), "p95": ms(95), "p99": ms(99), "max": ms(100)})
}

/// Why losses may have gone undetected.
fn unknown_reason(totals: &Totals) -> Option<String> {
    if totals.reads == 0 {
        Some("no completed read: nothing could have been found".into())
    } else if totals.never_read > 0 {
        Some(format!(
            "{} acknowledged element(s) were never read and no read began after they were acknowledged: only a read at the end can tell whether they are there",
            totals.never_read
        ))
    } else if totals.judged == 0 && totals.removed > 0 {
        Some("every element was also removed, or may have been: none can be missed".into())
    } else if totals.judged == 0 {
        Some("no element was acknowledged or seen: none can be missed".into())
    } else {
        None
    }
}

#[derive(Default)]
struct Elements {
    all: ByValue<Element>,
    /// Completed reads in order of invocation: indices into [`Calls::calls`].
    reads: Vec<u32>,
    of_broadcasts: bool,
}

impl Elements {
    fn of(calls: &Calls, order: &[u32]) -> Result<Elements, String> {
        let mut elements = Elements::default();
        let mut lookup = Lookup::new(calls);
        for index in order {
            let call = &calls.calls[*index as usize];
            elements.of_broadcasts |= calls.name(call) == "broadcast";
            match calls.name(call) {
                "add" | "broadcast" if call.outcome != Outcome::Fail => {
                    let element = elements.all.entry(calls.values.get(call.input));
                    element.asked = element.asked.min(call.invoke);
                    if call.outcome == Outcome::Ok {
                        element.acknowledged = true;
                        element.mark_known(call.ret, *index);
                    }
                }
                "remove" if call.outcome != Outcome::Fail => {
                    elements.all.entry(calls.values.get(call.input)).removed = true;
                }
                "add" | "broadcast" => {
                    let element = elements.all.entry(calls.values.get(call.input));
                    element.failed = element.failed.min(call.invoke);
                }
                "read" if call.outcome == Outcome::Ok => elements.reads.push(*index),
                "remove" | "read" | "snapshot" => {}
                _ => return lookup.raw(call).unknown(Model::Set, "add, remove and read"),
            }
        }
        for at in 0..elements.reads.len() {
            let index = elements.reads[at];
            let read = &calls.calls[index as usize];
            let raw = lookup.raw(read);
            let listed = match (items(raw.output), raw.output.is_nil()) {
                (Some(listed), _) => listed,
                (None, true) => Vec::new(),
                (None, false) => return raw.bad_value("a list of elements", raw.output),
            };
            elements.add_read(at as u32 + 1, index, read, listed);
            if calls.final_reads.contains(&read.invoke) {
                for (_, element) in &mut elements.all.entries {
                    if element.seen <= at as u32 && element.known < read.invoke {
                        element.missed.get_or_insert(index);
                    }
                }
            }
        }
        Ok(elements)
    }

    /// Adds the elements of the `number`-th read.
    fn add_read(&mut self, number: u32, index: u32, read: &Call, listed: Vec<Value>) {
        for value in listed {
            let exact = is_exact(&value) && !self.of_broadcasts;
            let element = self.all.entry(value);
            if element.seen == number {
                if exact {
                    element.twice.get_or_insert(index);
                }
                continue;
            }
            if element.seen + 1 < number {
                element.gap = number - 1;
            }
            element.seen = number;
            element.first_seen = element.first_seen.min((read.ret, index));
            element.mark_known(read.ret, index);
            if element.asked > read.ret {
                element.phantom.get_or_insert(index);
            }
        }
    }

    fn status(&self, calls: &Calls, element: &Element) -> Status {
        let began = |number: u32| calls.calls[self.reads[number as usize - 1] as usize].invoke;
        if element.known == OPEN {
            return Status::NeverExisted;
        }
        if element.removed {
            return Status::Removed;
        }
        // A read that lacks a phantom is right.
        if element.asked == OPEN {
            return Status::Present;
        }
        if element.missed.is_some() {
            return Status::Lost;
        }
        let reads = self.reads.len() as u32;
        // The last read without the element.
        let absent = if element.seen < reads { reads } else { element.gap };
        if absent > 0 && began(absent) > element.known {
            return if absent == reads {
                Status::Lost
            } else {
                Status::Stale(self.reads[absent as usize - 1])
            };
        }
        if element.seen == 0 { Status::NeverRead } else { Status::Present }
    }

    fn report(
        &self,
        calls: &Calls,
        order: &[u32],
        key: &Value,
        totals: &mut Totals,
        violations: &mut Violations,
    ) {
        let (mut lost, mut phantom, mut twice): (Vec<_>, Vec<_>, Vec<_>) = Default::default();
        for (value, element) in &self.all.entries {
            let status = self.status(calls, element);
            match status {
                Status::Lost => lost.push((value, element)),
                Status::Stale(read) => {
                    let [known_by, read] = [element.known_by, read].map(|index| &calls.calls[index as usize]);
                    totals.stale += 1;
                    totals.vanished += u64::from(element.first_seen.0 < read.invoke);
                    totals.lag = totals.lag.max(u64::from(read.invoke - element.known));
                    if let (Some([_, known_ns]), Some([began_ns, _])) =
                        (calls.times_ns(known_by), calls.times_ns(read))
                    {
                        totals.lags_ns.push(began_ns.saturating_sub(known_ns).max(0));
                    }
                }
                Status::NeverRead => totals.never_read += 1,
                Status::Removed => totals.removed += 1,
                Status::Present => {}
                Status::NeverExisted => continue,
            }
            totals.elements += 1;
            totals.judged += u64::from(!matches!(status, Status::Removed | Status::NeverRead));
            phantom.extend(element.phantom.map(|read| (value, read, element.failed)));
            twice.extend(element.twice.map(|read| (value, read)));
        }
        totals.reads += self.reads.len() as u64;
        totals.lost += lost.len() as u64;
        totals.phantom += phantom.len() as u64;
        totals.duplicated += twice.len() as u64;
        let process = |call: u32| calls.calls[call as usize].process;
        // In a run only a final read proves a loss.
        let first = lost.iter().min_by_key(|(_, element)| (element.missed.is_none(), element.known));
        if let (Some((value, element)), Some(last)) = (first, self.reads.last()) {
            let by = element.known_by;
            let known = how_known(calls, by, value);
            let (read, which) = element.missed.map_or((*last, "the last"), |read| (read, "a final"));
            let story = format!("{known}, yet {which} read, p{}'s, does not show it", process(read));
            let mut proof = proof(calls, "lost", key, vec![by, read], story);
            proof.context = additions(calls, order, value, |call| call.invoke == element.asked);
            proof.context.retain(|call| *call != by);
            violations.add(lost.len() as u64, proof);
        }
        if let Some((value, read)) = twice.first() {
            let story = format!("p{} read {} twice in one answer", process(*read), show(value));
            let mut proof = proof(calls, "duplicated", key, vec![*read], story);
            proof.context = additions(calls, order, value, |call| call.outcome != Outcome::Fail);
            violations.add(twice.len() as u64, proof);
        }
        // Prefer the earliest read, and an element without failed additions, because its proof is shorter.
        let ease =
            |(_, read, failed): &&(&Value, u32, u32)| (*read, *failed < calls.calls[*read as usize].ret);
        if let Some((value, read, _)) = phantom.iter().min_by_key(ease) {
            violations.add(phantom.len() as u64, never_added(calls, order, key, value, *read));
        }
    }

    /// Reports the elements that some read lacks although they are not lost.
    fn report_stale(&self, calls: &Calls, order: &[u32], key: &Value, violations: &mut Violations) {
        let call = |index: u32| &calls.calls[index as usize];
        let late = self.all.entries.iter().filter_map(|(value, element)| match self.status(calls, element) {
            Status::Stale(read) => Some((value, element, read)),
            _ => None,
        });
        let (vanished, stale): (Vec<_>, Vec<_>) =
            late.partition(|(_, element, read)| element.first_seen.0 < call(*read).invoke);
        for (kind, all) in [("vanished", vanished), ("stale", stale)] {
            let worst = all.iter().max_by_key(|(_, element, read)| call(*read).invoke - element.known);
            let Some(&(value, element, read)) = worst else { continue };
            let by = if kind == "vanished" { element.first_seen.1 } else { element.known_by };
            // The read after the last one without the element.
            let next = self.reads[element.gap as usize];
            let story = format!(
                "{}, yet p{}'s read, which began afterwards, does not show it; p{}'s later read does",
                how_known(calls, by, value),
                call(read).process,
                call(next).process
            );
            let mut proof = proof(calls, kind, key, vec![by, read], story);
            proof.context = additions(calls, order, value, |call| call.invoke == element.asked);
            proof.context.retain(|call| *call != by);
            proof.context.push(next);
            violations.add(all.len() as u64, proof);
        }
    }
}

/// Says how the call `by` made `value` known.
fn how_known(calls: &Calls, by: u32, value: &Value) -> String {
    let call = &calls.calls[by as usize];
    match calls.name(call) {
        f @ ("add" | "broadcast") => format!("p{}'s {f} of {} was acknowledged", call.process, show(value)),
        _ => format!("p{} had read {}", call.process, show(value)),
    }
}

fn never_added(calls: &Calls, order: &[u32], key: &Value, value: &Value, read: u32) -> PlainViolation {
    let seen = &calls.calls[read as usize];
    let failed =
        additions(calls, order, value, |call| call.outcome == Outcome::Fail && call.invoke < seen.ret);
    let later = additions(calls, order, value, |call| call.outcome != Outcome::Fail);
    let process = |call: &u32| calls.calls[*call as usize].process;
    let whose = match (failed.first(), later.first()) {
        (Some(failed), _) => format!("which only p{} had tried to add, and failed", process(failed)),
        (None, Some(later)) => format!("before p{} began to add it", process(later)),
        (None, None) => "which nobody had tried to add".into(),
    };
    let story = format!("p{} read {}, {whose}", seen.process, show(value));
    let mut proof = proof(calls, "phantom", key, [failed, vec![read]].concat(), story);
    proof.context = later;
    proof
}

/// The additions of `value` selected by `wanted`, in order of invocation.
fn additions(calls: &Calls, order: &[u32], value: &Value, wanted: impl Fn(&Call) -> bool) -> Vec<u32> {
    let Some(id) = calls.values.find(value) else { return Vec::new() };
    let adds = |index: &u32| {
        let call = &calls.calls[*index as usize];
        call.input == id && matches!(calls.name(call), "add" | "broadcast") && wanted(call)
    };
    order.iter().copied().filter(adds).collect()
}
