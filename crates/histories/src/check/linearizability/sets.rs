//! Decides a set that only grows, without a search.
//!
//! An element appears at one moment: after the first invocation of its adds, and before their first acknowledgement. The reads
//! must be ordered by inclusion, which orders everything: the elements of the smallest read, that read, the further elements of the
//! next one, and so on. The history is linearizable if real time does not contradict this order.
//!
//! Complexity: O(n log n) in the size of the history, which includes all that the reads list.

use super::judgement::{Failure, KeyVerdict};
use crate::check::models::{Meaning, RawOp, Set, SetOp, Spec, show};
use crate::history::calls::{Call, Calls, OPEN};
use crate::history::hash::FastMap;
use crate::history::{Outcome, Value};

/// The adds of one value, as indices into [`Calls::calls`].
struct Element {
    value: Value,
    /// The first invoked of those that may have taken effect.
    begun: Option<u32>,
    /// The first acknowledged.
    acknowledged: Option<u32>,
    failed: Vec<u32>,
}

struct Read {
    call: u32,
    /// Indices into [`Growth::elements`].
    shows: Vec<u32>,
}

struct Growth<'a> {
    calls: &'a Calls,
    elements: Vec<Element>,
    reads: Vec<Read>,
}

/// `None` if the set has other operations than adds and reads. `order` has its calls by invocation.
pub(super) fn judge(calls: &Calls, order: &[u32]) -> Option<KeyVerdict> {
    let growth = Growth::of(calls, order)?;
    let failure = growth.unexpected().or_else(|| growth.missing()).or_else(|| growth.out_of_order());
    Some(failure.map_or(KeyVerdict::Legal, KeyVerdict::Proven))
}

impl<'a> Growth<'a> {
    fn of(calls: &'a Calls, order: &[u32]) -> Option<Self> {
        let (mut elements, mut reads) = (Vec::new(), Vec::new());
        let mut ids: FastMap<Value, u32> = FastMap::default();
        let mut id = |value: Value, elements: &mut Vec<Element>| {
            *ids.entry(value).or_insert_with_key(|value| {
                let value = value.clone();
                elements.push(Element { value, begun: None, acknowledged: None, failed: Vec::new() });
                elements.len() as u32 - 1
            })
        };
        for &index in order {
            let call = &calls.calls[index as usize];
            // A failed add is decoded too, since a proof has to rule it out.
            let outcome = if call.outcome == Outcome::Fail { Outcome::Info } else { call.outcome };
            let (input, output) = (&calls.values.get(call.input), &calls.values.get(call.output));
            match Set.decode(RawOp { f: calls.name(call), input, output, outcome }).ok()? {
                Meaning::Nothing => {}
                Meaning::Must(SetOp::Read(shown)) => {
                    let shows = shown.into_iter().map(|value| id(value, &mut elements)).collect();
                    reads.push(Read { call: index, shows });
                }
                Meaning::Must(SetOp::Add(value)) | Meaning::May(SetOp::Add(value)) => {
                    let at = id(value, &mut elements) as usize;
                    let element = &mut elements[at];
                    if call.outcome == Outcome::Fail {
                        element.failed.push(index);
                        continue;
                    }
                    element.begun.get_or_insert(index);
                    if call.ret < element.acknowledged.map_or(OPEN, |add| calls.calls[add as usize].ret) {
                        element.acknowledged = Some(index);
                    }
                }
                _ => return None,
            }
        }
        Some(Growth { calls, elements, reads })
    }

    fn call(&self, index: u32) -> &Call {
        &self.calls.calls[index as usize]
    }

    fn begun_at(&self, element: &Element) -> u32 {
        element.begun.map_or(OPEN, |add| self.call(add).invoke)
    }

    fn acknowledged_at(&self, element: &Element) -> u32 {
        element.acknowledged.map_or(OPEN, |add| self.call(add).ret)
    }

    fn shown(&self, read: &'a Read) -> impl Iterator<Item = &Element> {
        read.shows.iter().map(|at| &self.elements[*at as usize])
    }

    /// An element of the read that was not added before a position, with its failed adds until then, which a proof needs: the fewest.
    fn not_added(&self, read: &'a Read, before: u32) -> Option<(&Element, &[u32])> {
        let late = self.shown(read).filter(|element| self.begun_at(element) > before);
        let tried = |element: &Element| element.failed.partition_point(|add| self.call(*add).invoke < before);
        late.map(|element| (element, &element.failed[..tried(element)]))
            .min_by_key(|(_, failed)| failed.len())
    }

    /// The first read with an element that nobody had added.
    fn unexpected(&self) -> Option<Failure> {
        self.reads.iter().find_map(|read| {
            let Call { ret, process, .. } = *self.call(read.call);
            let (element, failed) = self.not_added(read, ret)?;
            let story =
                format!("p{process} read the element {}, which nobody had added", show(&element.value));
            let context = Vec::from_iter(element.begun);
            Some(Failure { context, ..Failure::minimal([&[read.call], failed].concat(), story) })
        })
    }

    /// The first read that lacks an element which had been acknowledged.
    fn missing(&self) -> Option<Failure> {
        let mut acknowledged: Vec<(u32, u32)> =
            self.elements.iter().map(|element| self.acknowledged_at(element)).zip(0..).collect();
        acknowledged.sort_unstable();
        self.reads.iter().find_map(|read| {
            let Call { invoke, process, .. } = *self.call(read.call);
            let due = &acknowledged[..acknowledged.partition_point(|(at, _)| *at < invoke)];
            if self.shown(read).filter(|element| self.acknowledged_at(element) < invoke).count() == due.len()
            {
                return None;
            }
            let lacking = first_outside(due.iter().map(|(_, element)| *element), read)?;
            let add = self.elements[lacking].acknowledged?;
            let story = format!(
                "{} was acknowledged, yet a read that p{process} began after that lacks the element",
                self.calls.describe(self.call(add))
            );
            Some(Failure::minimal(vec![add, read.call], story))
        })
    }

    /// Follows the reads from the smallest to the largest.
    fn out_of_order(&self) -> Option<Failure> {
        let mut reads: Vec<&Read> = self.reads.iter().collect();
        // The sort is stable, so of equal reads none completed before an earlier one began.
        reads.sort_by_key(|read| read.shows.len());
        let mut waiting: Vec<(u32, usize)> =
            self.elements.iter().map(|element| self.acknowledged_at(element)).zip(0..).collect();
        waiting.sort_unstable_by(|left, right| right.cmp(left));
        let mut is_seen = vec![false; self.elements.len()];
        let (mut previous, mut latest): (Option<&Read>, Option<&Read>) = (None, None);
        for read in reads {
            let known = read.shows.iter().filter(|at| std::mem::replace(&mut is_seen[**at as usize], true));
            if let (known, Some(previous)) = (known.count(), previous)
                && known < previous.shows.len()
            {
                return self.incomparable(previous, read);
            }
            let Call { invoke, ret, process, .. } = *self.call(read.call);
            if let Some(latest) = latest.filter(|latest| ret < self.call(latest.call).invoke) {
                let story = format!(
                    "p{process} had read the element {}, yet a read that p{} began after that lacks it",
                    self.only_in(read, latest)?,
                    self.call(latest.call).process
                );
                return Some(Failure::minimal(vec![read.call, latest.call], story));
            }
            while waiting.pop_if(|(_, element)| is_seen[*element]).is_some() {}
            if let Some(&(acknowledged, lacking)) = waiting.last()
                && let Some((younger, failed)) = self.not_added(read, acknowledged)
            {
                let older = &self.elements[lacking];
                let (has, lacks) = (show(&younger.value), show(&older.value));
                let story = format!(
                    "p{process} read the element {has} without {lacks}, whose add was acknowledged before that of {has} began"
                );
                let proof = [&[older.acknowledged?, read.call], failed].concat();
                return Some(Failure {
                    context: Vec::from_iter(younger.begun),
                    ..Failure::minimal(proof, story)
                });
            }
            latest = latest.filter(|latest| self.call(latest.call).invoke > invoke).or(Some(read));
            previous = Some(read);
        }
        None
    }

    fn incomparable(&self, one: &Read, other: &Read) -> Option<Failure> {
        let (first, second) = (self.only_in(one, other)?, self.only_in(other, one)?);
        let story = format!(
            "p{} read the element {first} without {second}, and p{} read {second} without {first}",
            self.call(one.call).process,
            self.call(other.call).process
        );
        Some(Failure::minimal(vec![one.call, other.call], story))
    }

    fn only_in(&self, one: &Read, other: &Read) -> Option<String> {
        Some(show(&self.elements[first_outside(one.shows.iter().copied(), other)?].value))
    }
}

/// The first of `elements` that the read does not show.
fn first_outside(mut elements: impl Iterator<Item = u32>, read: &Read) -> Option<usize> {
    let shows = crate::sorted(read.shows.iter().copied());
    elements.find(|element| shows.binary_search(element).is_err()).map(|element| element as usize)
}
