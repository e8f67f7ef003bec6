//! Linearizability against a model that is a program. `docs/guides/own-checkers.md` has the protocol; the caller starts, limits and ends
//! the program.

pub use histories::check::linearizability::program::Dialogue;

use crate::budget::Budget;
use crate::linearizability::{LINEARIZABILITY, program};
use crate::operations::result;
use crate::plain::{CheckOptions, PlainResult, Registration};
use crate::{CheckResult, Run, catch_panic};
use histories::history::calls::{Call, Calls, OPEN};
use histories::history::{History, Outcome};

/// What a model did wrong, as a sentence. It says nothing about the history.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mistake(pub String);

/// Judges a run, within the budget of the `options`. Its violations name nodes and faults. `by_key`: each key is an object of its own.
///
/// # Errors
/// The model did not keep to the protocol, or contradicted itself.
pub fn of_run(
    run: &Run,
    options: &CheckOptions,
    model: &mut dyn Dialogue,
    by_key: bool,
) -> Result<CheckResult, Mistake> {
    let Some(calls) = as_recorded(run.history) else {
        return Ok(CheckResult::given_up("the history has more events than can be checked (4,294,967,293)"));
    };
    // The registered row knows operations by their names.
    let nameless = Registration::of(&LINEARIZABILITY);
    judge(&calls, &options.budget, model, by_key, |answer| {
        result::check_result(answer, |proof| result::in_run(&nameless, &proof, &calls, run))
    })
}

/// Judges a history that has nothing but operations, within the budget of the `options`.
///
/// # Errors
/// As [`of_run`].
pub fn of_operations(
    calls: &Calls,
    options: &CheckOptions,
    model: &mut dyn Dialogue,
    by_key: bool,
) -> Result<CheckResult, Mistake> {
    judge(calls, &options.budget, model, by_key, |answer| result::of_operations(answer, calls))
}

fn judge(
    calls: &Calls,
    budget: &Budget,
    model: &mut dyn Dialogue,
    by_key: bool,
    tell: impl FnOnce(PlainResult) -> CheckResult,
) -> Result<CheckResult, Mistake> {
    let judged = catch_panic(LINEARIZABILITY.name, || program::judge(calls, budget, model, by_key));
    let (answer, diagram) = match judged {
        Ok(judged) => judged.map_err(Mistake)?,
        Err(why) => return Ok(CheckResult::given_up(why)),
    };
    let mut result = tell(answer);
    if let Some(violation) = result.violations.first_mut() {
        violation.diagram = diagram.map(|text| text.trim_end().to_owned().into());
    }
    Ok(result)
}

/// The operations of the load under their own names: [`Run::calls`] renames some and leaves out others.
fn as_recorded(history: &History) -> Option<Calls> {
    let position = |index: u64| u32::try_from(index).ok().filter(|position| *position < OPEN);
    let mut calls = Calls::new();
    for op in history.ops.iter().filter(|op| op.is_load() && op.snapshot().is_none()) {
        let call = Call {
            process: u32::try_from(op.process).ok()?,
            key: op.key.as_ref().map_or(0, |key| calls.text_key(key)),
            input: calls.values.intern(op.input().clone()),
            output: calls.values.intern(op.output().clone()),
            invoke: position(op.index)?,
            ret: op.end_index().filter(|_| op.outcome != Outcome::Info).map_or(Some(OPEN), position)?,
            f: calls.function(&op.f),
            outcome: op.outcome,
        };
        calls.calls.push(call);
    }
    Some(calls)
}

#[cfg(test)]
mod tests;
