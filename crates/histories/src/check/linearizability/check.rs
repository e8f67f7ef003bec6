//! The `linearizability` check for the command line and `[checks]`.

use serde_json::Value as Json;

use super::judgement::KIND;
use super::lost::lost_writes;
use super::{Failure, Judgement, Options, judge};
use crate::check::Verdict;
use crate::check::counts;
use crate::check::models::{Model, Register, read};
use crate::check::plain::{PlainCheck, PlainResult, PlainViolation, observes};
use crate::history::Outcome;
use crate::history::calls::{Call, Calls, ValueId};

/// `linearizability` (Herlihy & Wing 1990) for any model; see [`super`].
pub static LINEARIZABILITY: PlainCheck = PlainCheck {
    name: "linearizability",
    about: "each operation seems to take effect at one moment between its invocation and its completion",
    models: &[],
    judge: |calls, question| {
        let model = match question.model {
            Some(model) => model,
            None => Model::infer(calls)?,
        };
        let mut options = Options::new(model, question.initial.clone());
        options.budget = question.budget;
        let mut result = answer(calls, model, judge(calls, &options)?);
        // A single write that a read misses is told by the proof.
        if let Some(proof) = result.proofs.first_mut()
            && let lost @ 2.. = lost_writes(calls, model, &question.initial)
        {
            proof.story += &format!(
                ". In all, {lost} acknowledged writes are missing from the last reads of their keys, which found older values"
            );
        }
        Ok(result)
    },
};

/// Functions whose success alone reveals the previous state: a lock was free, a comparison succeeded.
const REVEALING: [&str; 5] = ["cas", "acquire", "release", "lock", "unlock"];

/// Number of operations that reveal something about the state before them.
pub fn observations(calls: &Calls, model: Model) -> usize {
    let nil_reveals = !Register::nil_is_unrecorded(model);
    let reveals_by_itself =
        |name: &str| REVEALING.contains(&name) || (nil_reveals && ["read", "get"].contains(&name));
    let revealing: Vec<bool> = calls.functions.iter().map(|name| reveals_by_itself(name)).collect();
    let reveals = |call: &&Call| {
        let revealing = revealing.get(usize::from(call.f)).is_some_and(|revealing| *revealing);
        match call.outcome {
            Outcome::Ok if model == Model::MultiRegister => {
                read(&calls.values.get(call.output)).next().is_some()
            }
            // Knossos copies the value of a read into its invocation.
            Outcome::Ok => {
                observes(call)
                    || revealing
                    || call.output != ValueId::NIL && matches!(calls.name(call), "read" | "get" | "dequeue")
            }
            // Failed reads carry no information in any model.
            Outcome::Fail => {
                calls.name(call) == "cas" && Register::failure_observes(model, &calls.values.get(call.output))
            }
            Outcome::Info => false,
        }
    };
    calls.calls.iter().filter(reveals).count()
}

fn answer(calls: &Calls, model: Model, judgement: Judgement) -> PlainResult {
    let ok = calls.calls.iter().filter(|call| call.outcome == Outcome::Ok).count() as u64;
    let observations = observations(calls, model) as u64;
    let mut evidence = counts([("keys", judgement.keys as u64), ("operations", ok), ("reads", observations)]);
    if judgement.keys_left > 0 {
        evidence.insert("keys_left".into(), Json::from(judgement.keys_left));
    }
    let without_evidence = judgement.verdict == Verdict::Valid && observations == 0;
    // [`Calls::functions`] also contains the functions of faults.
    let nothing = calls.calls.is_empty() && calls.functions.is_empty();
    // An empty history is `unknown`. If operations never completed, or only faults were recorded, the history is
    // trivially linearizable.
    let verdict = if without_evidence && nothing { Verdict::Unknown } else { judgement.verdict };
    let reason = match without_evidence {
        true => Some("no completed read: nothing could have been found".into()),
        false => judgement.reason,
    };
    let (proofs, total) = (judgement.failure.into_iter().map(proof).collect(), judgement.keys_invalid as u64);
    PlainResult { evidence, proofs, total, ..PlainResult::new(verdict, reason) }
        .affecting([(KIND, total)])
        .given_up_if(judgement.verdict == Verdict::Unknown)
}

fn proof(failure: Failure) -> PlainViolation {
    PlainViolation {
        kind: KIND,
        key: failure.key,
        ops: failure.proof,
        minimal: failure.minimal,
        context: failure.context,
        states: failure.states,
        story: failure.story,
    }
}
