//! `counter`: every read lies between the sum of certain additions and the sum of possible ones.
//!
//! After Jepsen's `counter` checker. For a given read, an addition is *certain* if it completed before the read was
//! invoked, and *possible* if it was invoked before the read completed and did not fail. The counter includes all
//! certain additions and some of the possible ones. So the read is at least the initial value plus all certain
//! additions plus every other possible *negative* one, and at most the initial value plus all certain additions plus
//! every other possible *positive* one. Jepsen's checker only supports increments; separate sums for each sign make the
//! bounds sound for decrements, too.
//!
//! A read outside its bounds is **too-low** or **too-high**. In a history that [ends with final
//! reads](Calls::expect_final_reads), as a run does, replicas may lag until then. Additions are then certain only for final
//! reads, and one that lacks some of them shows that these are **lost**. Other reads that lack additions are counted as `stale`.
//! For `counter-visible` they are too low there as well.
//!
//! Additions of unknown outcome leave room between the bounds. Final reads within them have **diverged** if they differ,
//! and the lower one began after some read had shown more, so that a late addition does not explain it. This is judged
//! only for counters that never decrease. A final read is **no-such-sum** if no subset of these additions yields it, as in
//! Maelstrom's `pn-counter` checker. Its proof is the read and all additions that it may include.
//!
//! **Sound** for every counter whose reads include what was acknowledged before they began, and with final reads for
//! every one that had settled by then. Additions of unknown outcome remain possible forever; failed additions and
//! unanswered reads are ignored.
//!
//! **Not detected**: other reads within the bounds that no subset of additions yields (reading 3 when only fives were
//! added), and reads that contradict each other although each is within its bounds. Use `linearizability --model
//! counter` for these.
//!
//! The proof is the read and the fewest additions that keep it out of bounds when all others are ignored. Largest
//! additions are taken first, so that none can be omitted.
//!
//! Complexity: O(n log n) for sorting events; 16 bytes per operation.

use super::{Highest, Lookup, Violations, counts, for_each_key, proof};
use crate::check::models::{Counter as Model, CounterOp, Meaning, Model as Name, Spec};
use crate::check::plain::{CheckOptions, PlainCheck, PlainResult, PlainViolation};
use crate::history::calls::{Calls, OPEN};
use crate::history::hash::FastMap;
use crate::history::{Outcome, Value};

/// A read outside its bounds.
struct OutOfBounds {
    call: u32,
    value: i128,
    low: i128,
    high: i128,
    /// Whether it must include the additions that were acknowledged before it began.
    binds: bool,
}

impl OutOfBounds {
    fn distance(&self) -> u128 {
        if self.value > self.high { self.value.abs_diff(self.high) } else { self.low.abs_diff(self.value) }
    }
}

pub static COUNTER: PlainCheck = PlainCheck {
    name: "counter",
    about: "a counter has all that was acknowledged and nothing that was never added",
    models: &[Name::Counter],
    judge: |calls, options| judge(calls, options, calls.expects_final_reads()),
};

pub static COUNTER_VISIBLE: PlainCheck = PlainCheck {
    name: "counter-visible",
    about: "each read of a counter has all that was acknowledged before it began, and nothing that was never added",
    models: &[Name::Counter],
    judge: |calls, options| judge(calls, options, false),
};

fn judge(calls: &Calls, options: &CheckOptions, may_lag: bool) -> Result<PlainResult, String> {
    let model = Model::new(&options.initial)?;
    let mut violations = Violations::default();
    let (mut reads, mut additions, mut certain, mut stale) = (0, 0, 0, 0);
    let keys = for_each_key(calls, |key, order| {
        let bounds = Bounds::of(calls, order, &model, may_lag)?;
        reads += bounds.reads;
        additions += bounds.additions;
        certain += bounds.reads_after_ack;
        stale += bounds.stale;
        bounds.report(calls, order, &model, key, &mut violations);
        bounds.report_diverged(calls, key, &mut violations);
        bounds.report_no_such_sum(calls, order, &model, key, &mut violations);
        Ok(())
    })?;
    if reads == 0 {
        violations.unknown = Some("no completed read: nothing could have been found".into());
    } else if additions == 0 {
        violations.caveat = Some("nothing was ever added, so nothing could have been lost".into());
    }
    let evidence = counts([("keys", keys), ("reads", reads), ("additions", additions)]);
    Ok(violations
        .into_result(evidence, counts([("reads_after_an_acknowledged_addition", certain), ("stale", stale)])))
}

/// The reads and additions of one counter.
#[derive(Default)]
struct Bounds {
    initial: i128,
    /// Whether reads other than the final ones may lack acknowledged additions.
    may_lag: bool,
    reads: u64,
    /// Additions that may have taken effect.
    additions: u64,
    /// Reads that began after an addition was acknowledged.
    reads_after_ack: u64,
    /// Reads that lack acknowledged additions, and may.
    stale: u64,
    lost: Vec<OutOfBounds>,
    low: Vec<OutOfBounds>,
    high: Vec<OutOfBounds>,
    /// The value and the call of each read within its bounds, if there are final reads and no negative additions.
    within: Vec<(i128, u32)>,
    /// The same for the final reads of a run, whatever was added.
    finals: Vec<(i128, u32)>,
}

impl Bounds {
    fn of(calls: &Calls, order: &[u32], model: &Model, may_lag: bool) -> Result<Bounds, String> {
        let mut lookup = Lookup::new(calls);
        let initial = model.initial();
        let mut found = Bounds { initial, may_lag, ..Bounds::default() };
        // (position, index into `known`, whether it completes)
        let mut events: Vec<(u32, u32, bool)> = Vec::new();
        let mut known: Vec<(u32, CounterOp)> = Vec::new();
        for index in order {
            let call = &calls.calls[*index as usize];
            let raw = lookup.raw(call);
            if raw.f == "snapshot" {
                continue;
            }
            let (op, must) = match model.decode(raw)? {
                Meaning::Must(op) => (op, true),
                Meaning::May(op) => (op, false),
                Meaning::Nothing => continue,
            };
            let at = known.len() as u32;
            events.push((call.invoke, at, false));
            if must && call.ret != OPEN {
                events.push((call.ret, at, true));
            }
            known.push((*index, op));
        }
        events.sort_unstable_by_key(|(position, ..)| *position);
        // Sums of (positive, negative) additions so far.
        let (mut acknowledged, mut attempted) = ((0_i128, 0_i128), (0_i128, 0_i128));
        let mut some_acknowledged = false;
        // For each open read, the acknowledged sums when it began.
        let mut began: FastMap<u32, (i128, i128)> = FastMap::default();
        for (_, at, completes) in events {
            let (call, op) = &known[at as usize];
            match (op, completes) {
                (CounterOp::Add(distance), false) => {
                    found.additions += 1;
                    add(&mut attempted, *distance);
                }
                (CounterOp::Add(distance), true) => {
                    some_acknowledged = true;
                    add(&mut acknowledged, *distance);
                }
                (CounterOp::Read(_), false) => {
                    found.reads_after_ack += u64::from(some_acknowledged);
                    began.insert(at, acknowledged);
                }
                (CounterOp::Read(value), true) => {
                    let Some(certain) = began.remove(&at) else { continue };
                    found.add_read(calls, *call, *value, certain, attempted);
                }
            }
        }
        if attempted.1 < 0 {
            found.within.clear();
        }
        Ok(found)
    }

    /// `certain` and `possible` are the sums of positive and of negative additions.
    fn add_read(
        &mut self,
        calls: &Calls,
        call: u32,
        value: i128,
        certain: (i128, i128),
        possible: (i128, i128),
    ) {
        let bounds = |(positive, negative): (i128, i128)| {
            (self.initial + positive + possible.1, self.initial + negative + possible.0)
        };
        let is_final = calls.final_reads.contains(&calls.calls[call as usize].invoke);
        let binds = is_final || !self.may_lag;
        let fresh = bounds(certain);
        let (low, high) = if binds { fresh } else { bounds((0, 0)) };
        let outside = OutOfBounds { call, value, low, high, binds };
        self.reads += 1;
        let is_last = is_final && calls.expects_final_reads();
        // Too much is a loss if it takes no more than missing decrements.
        if is_last && (value < low || value > high && value <= bounds((0, 0)).1) {
            self.lost.push(outside);
        } else if value < low {
            self.low.push(outside);
        } else if value > high {
            self.high.push(outside);
        } else {
            self.stale += u64::from(value < fresh.0 || value > fresh.1);
            self.within.extend((!calls.final_reads.is_empty()).then_some((value, call)));
            self.finals.extend(is_last.then_some((value, call)));
        }
    }

    fn report_diverged(&self, calls: &Calls, key: &Value, violations: &mut Violations) {
        let call = |index: u32| &calls.calls[index as usize];
        let finals = self.within.iter().filter(|(_, read)| calls.final_reads.contains(&call(*read).invoke));
        let Some(&(most, ahead)) = finals.clone().max() else { return };
        let highest = Highest::of(self.within.iter().map(|read| (call(read.1).ret, *read)));
        let behind = finals.filter(|(value, _)| *value < most).filter_map(|&(value, read)| {
            Some((value, read, highest.before(call(read).invoke).filter(|(earlier, _)| *earlier > value)?))
        });
        let Some((value, read, (shown, earlier))) = behind.clone().min() else { return };
        let story = format!(
            "the final reads do not agree: p{} read {most} and p{} read {value}, although p{} had read {shown} before that began",
            call(ahead).process,
            call(read).process,
            call(earlier).process
        );
        let proof = proof(calls, "diverged", key, crate::sorted([earlier, ahead, read]), story);
        violations.add(behind.count() as u64, proof);
    }

    fn report_no_such_sum(
        &self,
        calls: &Calls,
        order: &[u32],
        model: &Model,
        key: &Value,
        violations: &mut Violations,
    ) {
        let mut lookup = Lookup::new(calls);
        let mut wrong = self.finals.iter().filter_map(|&(value, index)| {
            let (read, mut certain, mut unsure) = (&calls.calls[index as usize], self.initial, Vec::new());
            for call in order.iter().map(|index| &calls.calls[*index as usize]) {
                match model.decode(lookup.raw(call)) {
                    Ok(Meaning::Must(CounterOp::Add(distance))) if call.ret < read.invoke => {
                        certain += distance
                    }
                    Ok(Meaning::Must(CounterOp::Add(distance)) | Meaning::May(CounterOp::Add(distance))) => {
                        unsure.extend((call.invoke < read.ret).then_some(distance));
                    }
                    _ => {}
                }
            }
            (!may_add_up(&unsure, value - certain)).then_some((value, index, certain, unsure.len()))
        });
        let Some((value, read, certain, unsure)) = wrong.next() else { return };
        let story = format!(
            "p{}'s final read shows {value}, but the acknowledged additions make it {certain}, and no choice among the {unsure} of \
             unknown outcome makes up the difference",
            calls.calls[read as usize].process
        );
        let may_be_included = |index: &u32| {
            let call = &calls.calls[*index as usize];
            let meaning = model.decode(Lookup::new(calls).raw(call));
            call.invoke < calls.calls[read as usize].ret
                && matches!(meaning, Ok(Meaning::Must(CounterOp::Add(_)) | Meaning::May(CounterOp::Add(_))))
        };
        let ops = order.iter().copied().filter(may_be_included).chain([read]).collect();
        let proof = PlainViolation { minimal: false, ..proof(calls, "no-such-sum", key, ops, story) };
        violations.add(1 + wrong.count() as u64, proof);
    }

    fn report(&self, calls: &Calls, order: &[u32], model: &Model, key: &Value, violations: &mut Violations) {
        for (kind, all) in [("lost", &self.lost), ("too-low", &self.low), ("too-high", &self.high)] {
            // Prefer the first of equals; `max_by_key` returns the last.
            if let Some(worst) = all.iter().rev().max_by_key(|outside| outside.distance()) {
                let proof = explain(calls, order, model, key, kind, worst, self.initial);
                violations.add(all.len() as u64, proof);
            }
        }
    }
}

/// Whether some of `distances` add up to `wanted`. True as well if there are too many sums to tell.
fn may_add_up(distances: &[i128], wanted: i128) -> bool {
    const MAX_RANGES: usize = 4096;
    // The sums so far, as ascending ranges with both ends.
    let mut sums = vec![(0_i128, 0_i128)];
    for distance in distances {
        sums.extend(sums.clone().into_iter().map(|(low, high)| (low + distance, high + distance)));
        sums.sort_unstable();
        sums.dedup_by(|next, range| {
            let touches = next.0 <= range.1 + 1;
            if touches {
                range.1 = range.1.max(next.1);
            }
            touches
        });
        if sums.len() > MAX_RANGES {
            return true;
        }
    }
    sums.iter().any(|(low, high)| (*low..=*high).contains(&wanted))
}

fn add(sums: &mut (i128, i128), distance: i128) {
    if distance > 0 { sums.0 += distance } else { sums.1 += distance }
}

/// The read, and the fewest additions that keep it out of bounds when all others are ignored.
fn explain(
    calls: &Calls,
    order: &[u32],
    model: &Model,
    key: &Value,
    kind: &'static str,
    outside: &OutOfBounds,
    initial: i128,
) -> PlainViolation {
    let too_low = outside.value < outside.low;
    let read = &calls.calls[outside.call as usize];
    let binds = outside.binds;
    let mut lookup = Lookup::new(calls);
    // The bound if nothing is certain: every attempted addition may have taken effect.
    let mut bound = initial;
    // Facts that tighten the bound, by how much.
    let mut moves: Vec<(i128, u32)> = Vec::new();
    for index in order {
        let call = &calls.calls[*index as usize];
        if call.invoke > read.ret {
            break;
        }
        let Ok(Meaning::May(CounterOp::Add(distance))) = model.decode(lookup.attempted(call)) else {
            continue;
        };
        // Additions that favour the read are in the loose bound; knowing that one failed tightens it. Others are not;
        // knowing that one was acknowledged tightens it.
        let helps = if too_low { distance < 0 } else { distance > 0 };
        if helps {
            bound += distance;
            if call.outcome == Outcome::Fail {
                moves.push((distance.abs(), *index));
            }
        } else if call.outcome == Outcome::Ok && call.ret < read.invoke && distance != 0 && binds {
            moves.push((distance.abs(), *index));
        }
    }
    moves.sort_unstable_by_key(|(distance, index)| (std::cmp::Reverse(*distance), *index));
    let mut ops = vec![outside.call];
    for (distance, index) in moves {
        let out = if too_low { outside.value < bound } else { outside.value > bound };
        if out {
            break;
        }
        bound += if too_low { distance } else { -distance };
        ops.push(index);
    }
    let (process, value) = (read.process, outside.value);
    let low = outside.low;
    let story = if kind == "lost" && !too_low {
        let high = outside.high;
        format!(
            "p{process}'s final read shows {value}, but the acknowledged additions make the counter at most {high}"
        )
    } else if kind == "lost" {
        format!(
            "p{process}'s final read shows {value}, but the acknowledged additions make the counter at least {low}"
        )
    } else if too_low && binds {
        format!(
            "p{process} read {value}, but the additions that had been acknowledged before make the counter at least {low}"
        )
    } else if too_low {
        format!(
            "p{process} read {value}, but the additions that had begun by then make the counter at least {low}"
        )
    } else {
        let high = outside.high;
        format!(
            "p{process} read {value}, but the additions that had begun by then make the counter at most {high}"
        )
    };
    proof(calls, kind, key, ops, story)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::seed::Rng;

    #[test]
    fn the_sums_are_those_of_all_subsets() {
        let mut rng = Rng::new(1, "sums");
        for _ in 0..200 {
            let distances: Vec<i128> = (0..rng.below(6)).map(|_| i128::from(rng.below(14)) - 7).collect();
            let sum = |subset: u32| {
                (0..).zip(&distances).filter(|(at, _)| subset >> at & 1 == 1).map(|(_, by)| by).sum()
            };
            let sums: Vec<i128> = (0..1 << distances.len()).map(sum).collect();
            assert!(
                (-40..40).all(|wanted| may_add_up(&distances, wanted) == sums.contains(&wanted)),
                "{distances:?}"
            );
        }
    }
}
