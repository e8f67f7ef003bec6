//! Computes a minimal proof that a history is not linearizable.
//!
//! A set of operations is a **proof** if the history stays illegal when every operation outside the set is *relaxed*:
//! its result is ignored and its outcome unknown, so that it may have taken effect at any time after its invocation, or
//! never. A compare-and-set is relaxed to a write, so that it is in the proof if the contradiction rests on its comparison.
//! The set is **minimal** if relaxing any one of the set makes the history legal. Removing operations instead would
//! prove nothing: a read without its write looks like a phantom.
//!
//! The algorithms provide a first proof: the operations at the four ends of two conflicting zones, or everything before
//! the point where the search got stuck. [`prover`](super::prover) minimises it.

use super::judgement::KeyVerdict;
use super::options::{machine, proof_time, register_functions};
use super::prover::Prover;
use super::steps::{Step, steps};
use super::sweep::DeadEnd;
use super::timeline::show_states;
use super::zones::{Conflict, RegisterFunctions, ends};
use super::{Failure, Options};
use crate::check::models::{show, show_value};
use crate::history::calls::{Calls, OPEN, ValueId};
use crate::history::{Outcome, Value};

/// Maximum length of a state in a sentence, characters.
pub(super) const MAX_STATE_CHARS: usize = 60;

/// Explains why a key is not linearizable. `order` contains its calls by invocation.
pub(super) fn explain(
    calls: &Calls,
    options: &Options,
    order: &[u32],
    key: Value,
    verdict: &KeyVerdict,
) -> Result<Failure, String> {
    let failure = match verdict {
        KeyVerdict::Conflict(conflict) => from_zones(calls, options, order, *conflict)?,
        KeyVerdict::Proven(failure) => failure.clone(),
        KeyVerdict::Stuck(stuck) => {
            let stuck_at = stuck.until;
            let before: Vec<u32> =
                order.iter().copied().filter(|call| calls.calls[*call as usize].invoke < stuck_at).collect();
            let (proof, minimal) = if options.prove {
                Prover::new(
                    calls,
                    &mut *machine(options)?,
                    order,
                    proof_time(options.proof_time, &options.budget),
                )?
                .among(&before, stuck_at)
            } else {
                (before.clone(), false)
            };
            let last = match options.prove {
                true => {
                    steps(calls, &mut *machine(options)?, order, &proof).and_then(|mut steps| steps.pop())
                }
                false => None,
            };
            let context = stuck.open.iter().copied().chain([stuck.call]).collect();
            let (story, states) = match last {
                Some(last) => {
                    let late = late_delete(calls, options, order, &proof, &last).unwrap_or_default();
                    (story_from_proof(calls, &last) + &late, last.states)
                }
                None => story_from_history(calls, order, stuck, &proof, subject),
            };
            Failure { key: Value::Nil, proof, minimal, context, states, story }
        }
        KeyVerdict::Legal | KeyVerdict::Undecided | KeyVerdict::Unknown(_) => {
            return Err("there is nothing to explain".into());
        }
    };
    Ok(arranged(calls, order, Failure { key, ..failure }))
}

/// Sorts the proof and completes its context.
pub(super) fn arranged(calls: &Calls, order: &[u32], mut failure: Failure) -> Failure {
    failure.proof.sort_unstable_by_key(|call| calls.calls[*call as usize].invoke);
    failure.context.extend(sources(calls, order, &failure.proof));
    let proof = crate::sorted(failure.proof.iter().copied());
    failure.context.retain(|call| proof.binary_search(call).is_err());
    failure.context.sort_unstable();
    failure.context.dedup();
    failure
}

/// Describes the contradiction with the states shown in the diagram.
fn story_from_proof(calls: &Calls, last: &Step) -> String {
    format!(
        "{} fits no order: when it completed the value could only be {}, whatever the order of the other operations",
        subject(calls, last.call),
        show_states(&last.states, " or ", MAX_STATE_CHARS),
    )
}

/// An operation as the subject of a sentence: `p3's read of "k1", which returned 17,`.
fn subject(calls: &Calls, index: u32) -> String {
    let call = &calls.calls[index as usize];
    let input: Vec<Value> = calls.values.get(call.input).items().into_iter().flatten().collect();
    let key = calls.keys.get(call.key as usize).filter(|key| !key.is_nil());
    let (process, of) = (call.process, key.map(|key| format!(" of {key}")).unwrap_or_default());
    match (calls.name(call), call.outcome, &input[..]) {
        ("cas", Outcome::Ok, [from, to]) if [call.input, ValueId::NIL].contains(&call.output) => {
            format!("p{process}'s successful compare-and-set{of} from {} to {}", show(from), show(to))
        }
        (f, Outcome::Ok, _) if call.input == ValueId::NIL && (f == "read" || call.output != ValueId::NIL) => {
            format!("p{process}'s {f}{of}, which returned {},", show_value(calls, call.output))
        }
        _ => calls.describe(call),
    }
}

/// If the proof has a read of nil but no delete, and a delete with an unknown outcome may explain that read. The proof does
/// not show this delete, and the read of nil is at least as suspicious as the last operation.
fn late_delete(
    calls: &Calls,
    options: &Options,
    order: &[u32],
    proof: &[u32],
    last: &Step,
) -> Option<String> {
    let (functions, call) =
        (register_functions(calls, options)?, |index: &u32| &calls.calls[*index as usize]);
    let written = |index: &u32| functions.would_write(call(index));
    let deletes = |index: &&u32| written(index) == Some(ValueId::NIL);
    let reads_nil = |index: &&u32| {
        let read = call(index);
        **index != last.call
            && read.outcome == Outcome::Ok
            && functions.reads(read)
            && read.output == ValueId::NIL
    };
    let read = call(proof.iter().find(reads_nil).filter(|_| !proof.iter().any(|index| deletes(&index)))?);
    let is_after_write = proof.iter().any(|index| written(index).is_some() && call(index).ret < read.invoke);
    let mut late = order.iter().filter(deletes).map(call);
    let delete = late.rfind(|delete| delete.outcome == Outcome::Info && delete.invoke < read.ret)?;
    is_after_write.then(|| {
        format!(
            "; or p{} was wrong to read nil, which needs a delete such as that of p{}, whose outcome is unknown",
            read.process, delete.process
        )
    })
}

/// Describes where the whole history got stuck, and the possible states there, if the proof is too large to compute its
/// own states. If that operation is not part of the proof, or the states are not
/// known, names the last completion of the proof instead. The states are returned only if there were no others.
pub(super) fn story_from_history(
    calls: &Calls,
    order: &[u32],
    stuck: &DeadEnd,
    proof: &[u32],
    subject: fn(&Calls, u32) -> String,
) -> (String, Vec<String>) {
    if stuck.states.is_empty() || !proof.contains(&stuck.call) {
        let ret = |call: &u32| Some(calls.calls[*call as usize].ret).filter(|ret| *ret != OPEN);
        let last = proof.iter().copied().max_by_key(ret).unwrap_or(stuck.call);
        let story = format!(
            "{} fits no order with the other {} operations of the proof, whatever all others did",
            subject(calls, last),
            proof.len().saturating_sub(1)
        );
        return (story, Vec::new());
    }
    let now = calls.calls[stuck.call as usize].ret;
    let others = order.iter().map(|call| &calls.calls[*call as usize]);
    let pending = others.filter(|call| {
        call.invoke < now && (call.outcome == Outcome::Info || call.outcome == Outcome::Ok && call.ret > now)
    });
    let (further, states) = match pending.count() {
        0 => (String::new(), stuck.states.clone()),
        1 => (", or what the one operation that could still take effect made of that".into(), Vec::new()),
        count => (
            format!(", or what the {count} operations that could still take effect made of that"),
            Vec::new(),
        ),
    };
    let story = format!(
        "{} fits no order: when it completed, everything before it left only {} possible{further}",
        subject(calls, stuck.call),
        show_states(&stuck.states, " or ", MAX_STATE_CHARS),
    );
    (story, states)
}

/// For each value observed by the proof, the first operation that wrote it.
fn sources(calls: &Calls, order: &[u32], proof: &[u32]) -> Vec<u32> {
    let mut seen = std::collections::BTreeSet::new();
    for call in proof.iter().map(|call| &calls.calls[*call as usize]) {
        if call.output != ValueId::NIL && call.output != call.input {
            seen.insert(call.output);
        }
    }
    let mut first = |call: &&u32| {
        let call = &calls.calls[**call as usize];
        call.outcome != Outcome::Fail && seen.remove(&call.input)
    };
    order.iter().filter(|call| first(call)).copied().collect()
}

fn from_zones(
    calls: &Calls,
    options: &Options,
    order: &[u32],
    conflict: Conflict,
) -> Result<Failure, String> {
    let Some(register_functions) = register_functions(calls, options) else {
        return Err("zones need a register".into());
    };
    let call = |index: u32| &calls.calls[index as usize];
    let would_write = |index: u32| register_functions.would_write(call(index));
    let failed_writes = |value: ValueId| {
        let failed =
            |index: &u32| call(*index).outcome == Outcome::Fail && would_write(*index) == Some(value);
        order.iter().copied().filter(failed).collect::<Vec<_>>()
    };
    let reading =
        |read: u32| format!("p{} read {}", call(read).process, show_value(calls, call(read).output));
    let (mut set, mut context, values) = match conflict {
        Conflict::Phantom { read } => {
            let value = call(read).output;
            (vec![read], failed_writes(value), vec![value])
        }
        Conflict::ReadBeforeWrite { read, write } => (vec![read], vec![write], vec![call(read).output]),
        Conflict::Overlapping(one, other) | Conflict::Within(other, one) => {
            let (first, first_write) = ends(calls, order, &register_functions, one);
            let (second, second_write) = ends(calls, order, &register_functions, other);
            let context = first_write.into_iter().chain(second_write).collect();
            ([first, second].concat(), context, vec![one, other])
        }
    };
    for value in &values {
        set.extend(failed_writes(*value));
        context.extend(failed_writes(*value));
    }
    let concerned =
        |index: &u32| set.contains(index) || would_write(*index).is_some_and(|value| values.contains(&value));
    let concerned: Vec<u32> = order.iter().copied().filter(concerned).collect();
    let (proof, minimal) = match options.prove {
        true => Prover::new(
            calls,
            &mut *machine(options)?,
            &concerned,
            proof_time(options.proof_time, &options.budget),
        )?
        .is_subset(&set),
        false => (set, false),
    };
    let story = match conflict {
        Conflict::Phantom { read } => match proof.iter().find(|index| **index != read) {
            Some(failed) => {
                let process = call(*failed).process;
                match failed_writes(call(read).output).iter().all(|other| call(*other).process == process) {
                    true => {
                        format!("{}, which only p{process} had tried to write, and failed", reading(read))
                    }
                    false => {
                        format!("{}, but each write of it failed, such as that of p{process}", reading(read))
                    }
                }
            }
            None => format!("{}, which nobody had written", reading(read)),
        },
        Conflict::ReadBeforeWrite { read, write } => {
            format!("{} before p{} began to write it", reading(read), call(write).process)
        }
        Conflict::Overlapping(one, other) | Conflict::Within(other, one) => {
            ZoneStory { calls, order, register_functions: &register_functions, proof: &proof }
                .describe(one, other)
        }
    };
    Ok(Failure { key: Value::Nil, proof, minimal, context, states: Vec::new(), story })
}

/// Describes a conflict of two values using only operations of the proof, because the contradiction does not depend on
/// others. The only exception is that a write had begun.
struct ZoneStory<'a> {
    calls: &'a Calls,
    order: &'a [u32],
    register_functions: &'a RegisterFunctions,
    proof: &'a [u32],
}

impl ZoneStory<'_> {
    /// Describes why neither value can be older: the first one was present before and after the second.
    fn describe(&self, one: ValueId, other: ValueId) -> String {
        let start = Some(one) == self.register_functions.initial;
        let story = self.returns(one, other, start).or_else(|| self.returns(other, one, false));
        story.unwrap_or_else(|| "two values had to be held at once".into())
    }

    /// Describes how `one` was present before and after `other`. `start`: `one` is the initial value.
    fn returns(&self, one: ValueId, other: ValueId, start: bool) -> Option<String> {
        let before = match start {
            true => None,
            false => Some(self.earliest(one)?),
        };
        let between = self.earliest(other)?;
        let late = self.later_access(one, self.ret(between))?;
        let after = match before {
            Some(before) => {
                let later_access = self.later_access(other, self.ret(before))?;
                let older = show_value(self.calls, one);
                format!(
                    ", but {older} must be the older value: {} before {later_access}",
                    self.completed_access(before)
                )
            }
            None => format!(": {} is what was there before the first write", show_value(self.calls, one)),
        };
        Some(format!("{late} after {}{after}", self.completed_access(between)))
    }

    fn ret(&self, index: u32) -> u32 {
        self.calls.calls[index as usize].ret
    }

    fn wrote(&self, index: u32) -> Option<ValueId> {
        self.register_functions.written(&self.calls.calls[index as usize])
    }

    /// Whether the operation shows that the object held this value.
    fn is_of(&self, index: u32, value: ValueId) -> bool {
        let call = &self.calls.calls[index as usize];
        self.wrote(index) == Some(value)
            || self.register_functions.reads(call) && call.outcome == Outcome::Ok && call.output == value
    }

    /// The operation of the proof whose completion first shows the value.
    fn earliest(&self, value: ValueId) -> Option<u32> {
        let completed = |index: &u32| {
            self.calls.calls[*index as usize].outcome == Outcome::Ok && self.is_of(*index, value)
        };
        self.proof.iter().copied().filter(completed).min_by_key(|index| self.ret(*index))
    }

    /// Describes an access to the value that began after `since`: by an operation of the proof, otherwise its write, of
    /// which only the invocation matters.
    fn later_access(&self, value: ValueId, since: u32) -> Option<String> {
        let invoke = |index: u32| self.calls.calls[index as usize].invoke;
        let late = |index: &u32| self.is_of(*index, value) && invoke(*index) > since;
        if let Some(index) = self.proof.iter().copied().filter(late).max_by_key(|index| invoke(*index)) {
            let call = &self.calls.calls[index as usize];
            let said = if self.wrote(index).is_some() { "wrote" } else { "read" };
            return Some(format!("p{} {said} {}", call.process, show_value(self.calls, value)));
        }
        let write = self.order.iter().copied().find(|index| self.wrote(*index) == Some(value))?;
        let process = self.calls.calls[write as usize].process;
        (invoke(write) > since)
            .then(|| format!("p{process} began to write {}", show_value(self.calls, value)))
    }

    fn completed_access(&self, index: u32) -> String {
        let call = &self.calls.calls[index as usize];
        match self.wrote(index) {
            Some(value) => {
                format!("p{}'s write of {} was acknowledged", call.process, show_value(self.calls, value))
            }
            None => format!("p{} had read {}", call.process, show_value(self.calls, call.output)),
        }
    }
}
