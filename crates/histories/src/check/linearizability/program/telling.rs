//! Puts a proof into words and a diagram. The names of operations mean nothing here, so each is shown with all that the
//! model saw of it.

use super::super::judgement::{Failure, KIND};
use super::super::proof::{MAX_STATE_CHARS, arranged, story_from_history};
use super::super::steps::Step;
use super::super::sweep::DeadEnd;
use super::super::timeline::{MAX_STATES, cut, show_states, with_states};
use crate::check::plain::PlainViolation;
use crate::history::calls::{Calls, ValueId};
use crate::history::{Outcome, Value};

/// Columns of a diagram. It is drawn once, for all reports.
const WIDTH: usize = 92;

/// What is known of a contradiction.
pub(super) struct Proof {
    pub(super) ops: Vec<u32>,
    pub(super) minimal: bool,
    /// The states after each of its operations, if they could be followed.
    pub(super) steps: Option<Vec<Step>>,
}

/// The violation of the object with the calls `order`, and its diagram.
pub(super) fn tell(
    calls: &Calls,
    order: &[u32],
    by_key: bool,
    stuck: &DeadEnd,
    proof: Proof,
) -> (PlainViolation, Option<String>) {
    let mut steps = proof.steps.unwrap_or_default();
    let of_history = story_from_history(calls, order, stuck, &proof.ops, subject);
    // With all others relaxed, nearly any state may be possible. Then those of the whole history say more.
    let has_states = !stuck.states.is_empty() && proof.ops.contains(&stuck.call);
    if has_states && steps.last().is_some_and(|last| last.states.len() > MAX_STATES) {
        steps.clear();
    }
    let (story, states) = match steps.last() {
        Some(last) => {
            let story = format!(
                "{} fits no order: when it completed the model's state could only be {}, whatever the order of the other operations",
                subject(calls, last.call),
                show_states(&last.states, " or ", MAX_STATE_CHARS)
            );
            (story, last.states.clone())
        }
        None => of_history,
    };
    if steps.is_empty() && !states.is_empty() {
        steps.push(Step { call: stuck.call, states: states.clone(), fits: false, order: Vec::new() });
    }
    let key_of = |index: u32| &calls.keys[calls.calls[index as usize].key as usize];
    let key = if by_key { key_of(stuck.call).clone() } else { Value::Nil };
    let failure =
        Failure { key, proof: proof.ops, minimal: proof.minimal, context: stuck.open.clone(), states, story };
    let Failure { key, proof: ops, minimal, context, states, story } = arranged(calls, order, failure);
    let violation = PlainViolation { kind: KIND, key, ops, minimal, context, states, story };
    let label = |index: u32, limit: usize| {
        let call = &calls.calls[index as usize];
        let key = Some(key_of(index)).filter(|key| !by_key && !key.is_nil());
        let key = key.map(|key| format!(" {}", key.plain())).unwrap_or_default();
        let result = match call.outcome {
            Outcome::Ok if call.input == ValueId::NIL || call.output != call.input => {
                format!(" → {}", json(calls, call.output))
            }
            Outcome::Fail => " failed".into(),
            Outcome::Ok | Outcome::Info => String::new(),
        };
        cut(&format!("{}{key}{}{result}", calls.name(call), input(calls, call.input)), limit)
    };
    // A shortened label would lose the output first, which a list of the operations has room for.
    let diagram = with_states(calls, &violation, &steps, WIDTH, &|index, limit| label(index, limit.max(30)));
    (violation, diagram)
}

/// An operation as the subject of a sentence: `p3's reserve 17 of "k1", which returned true,`.
fn subject(calls: &Calls, index: u32) -> String {
    let call = &calls.calls[index as usize];
    let key = Some(&calls.keys[call.key as usize]).filter(|key| !key.is_nil());
    let of = key.map(|key| format!(" of {}", cut(&key.to_string(), MAX_STATE_CHARS))).unwrap_or_default();
    let (f, input) = (cut(calls.name(call), MAX_STATE_CHARS), input(calls, call.input));
    format!("p{}'s {f}{input}{of}, which returned {},", call.process, json(calls, call.output))
}

fn input(calls: &Calls, input: ValueId) -> String {
    if input == ValueId::NIL { String::new() } else { format!(" {}", json(calls, input)) }
}

fn json(calls: &Calls, value: ValueId) -> String {
    cut(&calls.values.get(value).to_json().to_string(), MAX_STATE_CHARS)
}
