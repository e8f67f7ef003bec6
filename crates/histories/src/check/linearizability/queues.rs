//! Decides a queue whose values are distinct, without a search.
//!
//! An element is certainly in the queue from the acknowledgement of its enqueue until the invocation of its dequeue: its **stay**. The
//! history is linearizable unless an element was dequeued twice or before its enqueue, passed through the queue within the stay of
//! another, or a dequeue found the queue empty although stays cover all of it (Henzinger, Sezgin & Vafeiadis 2013). The oldest
//! elements that no dequeue returned get the earliest dequeues of unknown outcome, which makes their stays the shortest.
//!
//! Complexity: O(n log n).

use super::Options;
use super::judgement::{Failure, KeyVerdict};
use super::options::{machine, proof_time};
use super::prover::Prover;
use crate::check::models::{Meaning, Queue, QueueOp, RawOp, Spec, show};
use crate::history::calls::{Call, Calls, OPEN};
use crate::history::hash::FastMap;
use crate::history::{Outcome, Value};

/// Longer proofs are not minimised, since the search that does so is exponential in the elements.
const SHORT_PROOF: usize = 24;

/// The operations on one value, as indices into [`Calls::calls`].
struct Element {
    value: Value,
    put: Option<u32>,
    failed: Vec<u32>,
    taken: Vec<u32>,
}

#[derive(Clone, Copy)]
struct Stay<'a> {
    from: u32,
    until: u32,
    element: &'a Element,
}

struct Passage<'a> {
    calls: &'a Calls,
    elements: Vec<Element>,
    /// All dequeues, and those that found the queue empty.
    dequeues: Vec<u32>,
    empty: Vec<u32>,
}

/// The dequeues that cannot have been answered so, and the elements that this rests on.
struct Contradiction<'a> {
    dequeues: Vec<u32>,
    elements: Vec<&'a Element>,
    story: String,
}

/// `None` if a value was enqueued twice, or an operation is not the model's. `order` has the calls of the queue by invocation.
pub(super) fn judge(calls: &Calls, order: &[u32], options: &Options) -> Option<KeyVerdict> {
    let passage = Passage::of(calls, order)?;
    let stays = passage.stays();
    // For each stay, the one that lasts longest of those that begin no later.
    let longest: Vec<Stay> = Vec::from_iter(stays.iter().scan(None, |longest: &mut Option<Stay>, stay| {
        *longest = longest.filter(|longest| longest.until >= stay.until).or(Some(*stay));
        *longest
    }));
    let longest_at = |at: u32| longest[..stays.partition_point(|stay| stay.from < at)].last().copied();
    let misplaced = || [passage.overtaking(longest_at), passage.wrongly_empty(&stays, longest_at)];
    let first = || misplaced().into_iter().flatten().min_by_key(|found| passage.call(found.dequeues[0]).ret);
    Some(match passage.excess().or_else(first) {
        Some(found) => KeyVerdict::Proven(passage.prove(found, options)?),
        None => KeyVerdict::Legal,
    })
}

impl<'a> Passage<'a> {
    fn of(calls: &'a Calls, order: &[u32]) -> Option<Self> {
        let mut passage = Passage { calls, elements: Vec::new(), dequeues: Vec::new(), empty: Vec::new() };
        let mut ids: FastMap<Value, usize> = FastMap::default();
        for &index in order {
            let call = &calls.calls[index as usize];
            // Failed operations are decoded too, since a proof has to rule them out.
            let outcome = if call.outcome == Outcome::Fail { Outcome::Info } else { call.outcome };
            let (input, output) = (&calls.values.get(call.input), &calls.values.get(call.output));
            let meaning = Queue.decode(RawOp { f: calls.name(call), input, output, outcome }).ok()?;
            let (Meaning::Must(op) | Meaning::May(op)) = meaning else { continue };
            let is_put = matches!(op, QueueOp::Enqueue(_));
            passage.dequeues.extend((!is_put).then_some(index));
            passage.empty.extend((op == QueueOp::Empty).then_some(index));
            let (QueueOp::Enqueue(value) | QueueOp::Dequeue(value)) = op else { continue };
            let at = *ids.entry(value).or_insert_with_key(|value| {
                let value = value.clone();
                passage.elements.push(Element { value, put: None, failed: Vec::new(), taken: Vec::new() });
                passage.elements.len() - 1
            });
            let element = &mut passage.elements[at];
            match (is_put, call.outcome) {
                (false, _) => element.taken.push(index),
                (true, Outcome::Fail) => element.failed.push(index),
                (true, _) if element.put.replace(index).is_some() => return None,
                (true, _) => {}
            }
        }
        Some(passage)
    }

    fn call(&self, index: u32) -> &Call {
        &self.calls.calls[index as usize]
    }

    /// In order of their beginning.
    fn stays(&self) -> Vec<Stay<'_>> {
        let mut stays =
            Vec::from_iter(self.elements.iter().filter_map(|element| {
                Some(Stay { from: self.call(element.put?).ret, until: OPEN, element })
            }));
        stays.retain(|stay| stay.from != OPEN);
        stays.sort_unstable_by_key(|stay| stay.from);
        let mut unknown = self.dequeues.iter().filter(|index| self.call(**index).outcome == Outcome::Info);
        for stay in &mut stays {
            let taken = stay.element.taken.first().or_else(|| unknown.next());
            stay.until = taken.map_or(OPEN, |taken| self.call(*taken).invoke);
        }
        stays
    }

    fn excess(&self) -> Option<Contradiction<'_>> {
        self.elements.iter().find_map(|element| {
            let begun = element.put.map_or(OPEN, |put| self.call(put).invoke);
            let early = element.taken.iter().find(|taken| self.call(**taken).ret < begun);
            let (dequeues, why) = match (early, &element.taken[..]) {
                (Some(early), _) => (vec![*early], "which nobody had enqueued"),
                (None, [first, second, ..]) => (vec![*second, *first], "which another dequeue returned too"),
                (None, _) => return None,
            };
            let story = format!("p{} dequeued {}, {why}", self.call(dequeues[0]).process, element.show());
            Some(Contradiction { dequeues, elements: vec![element], story })
        })
    }

    fn overtaking<'s>(&'s self, longest_at: impl Fn(u32) -> Option<Stay<'s>>) -> Option<Contradiction<'s>> {
        let overtaking = self.elements.iter().filter_map(|element| {
            let (older, taken) = (longest_at(self.call(element.put?).invoke)?, *element.taken.first()?);
            (self.call(taken).ret < older.until).then_some((taken, element, older.element))
        });
        let (taken, younger, older) = overtaking.min_by_key(|(taken, ..)| self.call(*taken).ret)?;
        let (process, first, second) = (self.call(taken).process, older.show(), younger.show());
        let story = format!(
            "p{process} dequeued {second} although {first} had been enqueued before it, and no dequeue can have taken {first} by then"
        );
        Some(Contradiction { dequeues: vec![taken], elements: vec![older, younger], story })
    }

    fn wrongly_empty<'s>(
        &'s self,
        stays: &[Stay<'s>],
        longest_at: impl Fn(u32) -> Option<Stay<'s>>,
    ) -> Option<Contradiction<'s>> {
        let mut occupied: Vec<(u32, u32)> = Vec::new();
        for stay in stays.iter().filter(|stay| stay.from < stay.until) {
            match occupied.last_mut().filter(|(_, until)| stay.from < *until) {
                Some((_, until)) => *until = stay.until.max(*until),
                None => occupied.push((stay.from, stay.until)),
            }
        }
        let covered = self.empty.iter().filter(|empty| {
            let Call { invoke, ret, .. } = *self.call(**empty);
            let before = &occupied[..occupied.partition_point(|(from, _)| *from < invoke)];
            before.last().is_some_and(|(_, until)| ret < *until)
        });
        let empty = *covered.min_by_key(|empty| self.call(**empty).ret)?;
        let Call { invoke, ret, process, .. } = *self.call(empty);
        let next = |stay: &Stay| longest_at(stay.until).filter(|_| stay.until < ret);
        let elements =
            Vec::from_iter(std::iter::successors(longest_at(invoke), next).map(|stay| stay.element));
        let held = match &elements[..] {
            [only] => only.show(),
            _ => {
                format!("one of {} elements at every moment, at first {}", elements.len(), elements[0].show())
            }
        };
        let story = format!("p{process} found the queue empty while it held {held}");
        Some(Contradiction { dequeues: vec![empty], elements, story })
    }

    fn prove<'s>(&'s self, found: Contradiction<'s>, options: &Options) -> Option<Failure> {
        let Contradiction { dequeues: mut proof, mut elements, story } = found;
        let end = proof.iter().map(|index| self.call(*index).ret).max()?;
        let earlier = &self.dequeues[..self.dequeues.partition_point(|index| self.call(*index).invoke < end)];
        let context: Vec<u32> = elements.iter().filter_map(|element| element.put).collect();
        // Only all the dequeues show that none has returned an element, and only the other such elements use up those without an answer.
        if elements.iter().any(|element| element.taken.is_empty()) {
            let is_left = |element: &&Element| element.put.is_some_and(|put| self.call(put).ret < end);
            elements.extend(self.elements.iter().filter(|element| element.taken.is_empty()).filter(is_left));
            proof.extend(earlier);
        }
        for element in &elements {
            proof.extend(element.put.iter().chain(&element.failed).chain(element.taken.first()));
        }
        let mut proof = crate::sorted(proof);
        proof.retain(|index| self.call(*index).outcome != Outcome::Info);
        if !options.prove || proof.len() > SHORT_PROOF {
            return Some(Failure { minimal: false, context, ..Failure::minimal(proof, story) });
        }
        // Of the operations outside the proof, only the enqueues of its values help, and as many dequeues as it has values.
        let returned = |element: &&Element| element.taken.iter().any(|taken| proof.contains(taken));
        let puts = self.elements.iter().filter(returned).flat_map(|element| element.put);
        let others = self.dequeues.iter().filter(|index| !proof.contains(index)).take(elements.len());
        let concerned = crate::sorted(proof.iter().chain(others).copied().chain(puts));
        let (mut machine, time) = (machine(options).ok()?, proof_time(options.proof_time, &options.budget));
        let (proof, minimal) =
            Prover::new(self.calls, &mut *machine, &concerned, time).ok()?.is_subset(&proof);
        Some(Failure { minimal, context, ..Failure::minimal(proof, story) })
    }
}

impl Element {
    fn show(&self) -> String {
        show(&self.value)
    }
}
