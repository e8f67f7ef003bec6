//! Looks for the mistakes of a model that a search does not run into: answers that change, false declarations, and
//! operations of unknown outcome that cannot take effect. Each could turn into a violation that is none.

use super::model::{Form, Model, parts, question};
use crate::check::machine::NONE;
use crate::history::hash::FastSet;

/// Limits the states in the questions of one test.
const MAX_BYTES: usize = 4 << 20;

/// Up to `count` of the last items, and as many again from all over.
fn sample(all: &[u32], count: usize) -> impl Iterator<Item = &u32> + Clone {
    let (old, last) = all.split_at(all.len().saturating_sub(count));
    last.iter().rev().chain(old.iter().step_by(old.len().div_ceil(count).max(1)))
}

/// Asks for some of the `kinds` of an object in some of its `states`, about `count` times the square root of it. The answers are held
/// against earlier ones and against the declarations as they come in. They come in another order than before, which
/// shows a model that keeps a state of its own.
pub(super) fn ask_again(model: &mut Model, kinds: &[u32], states: &[u32], count: usize) {
    let states = sample(states, count.isqrt()).flat_map(|state| model.states.members(state));
    let steps =
        sample(kinds, count).flat_map(|kind| states.clone().map(move |state| question(*kind, *state)));
    let questions = affordable(model, steps);
    model.ask(&questions, None);
}

/// Tests that each change of state which the model has allowed an `ok` operation among `kinds` has one as `info` beside it, if
/// the object has an operation of unknown outcome by that name. The two may differ: a state may say that something is not known.
pub(super) fn try_unknown_outcomes(model: &mut Model, kinds: &[u32], states: &[u32]) {
    let named = |form: Form| {
        let of_form = kinds
            .iter()
            .map(|id| (*id, model.kinds[*id as usize]))
            .filter(move |(_, kind)| kind.form == form);
        of_form.map(|(id, kind)| (id, model.calls.calls[kind.call as usize].f))
    };
    let unknown: FastSet<u16> = named(Form::Info).map(|(_, f)| f).collect();
    let kinds: FastSet<u32> =
        named(Form::Ok).filter(|(_, f)| unknown.contains(f)).map(|(id, _)| id).collect();
    let states: FastSet<u32> = states.iter().flat_map(|state| model.states.members(state)).copied().collect();
    let changes = model.steps.iter().filter(|(asked, next)| {
        let (kind, state) = parts(**asked);
        ![NONE, state].contains(next) && kinds.contains(&kind) && states.contains(&state)
    });
    let changes = affordable(model, crate::sorted(changes.map(|(asked, _)| *asked)).into_iter().rev());
    let mut as_info = |asked: &u64| {
        let (kind, state) = parts(*asked);
        (question(model.kind(model.kinds[kind as usize].call, Form::Info), state), model.steps[asked])
    };
    let tests: Vec<(u64, u32)> = changes.iter().map(&mut as_info).collect();
    model.fetch(tests.iter().map(|(asked, _)| *asked), None);
    for ((asked, as_ok), ok) in tests.into_iter().zip(changes) {
        let (kind, state) = parts(asked);
        if let Some(next) = model.known(kind, state).filter(|next| [NONE, state].contains(next))
            && model.mistake.is_none()
        {
            let what = format!(
                "{}, but with {} if its outcome is unknown; expected what the operation does if it takes effect, whatever its output",
                model.answer(as_ok),
                model.answer(next)
            );
            model.mistake = Some(model.answered(ok, &what));
        }
    }
}

/// The first of the questions, as far as their size allows.
fn affordable(model: &Model, questions: impl Iterator<Item = u64>) -> Vec<u64> {
    /// What a question costs besides its state.
    const QUESTION_BYTES: usize = 64;
    let mut bytes = 0;
    let fits = |asked: &u64| {
        bytes += model.states.size(parts(*asked).1) + QUESTION_BYTES;
        bytes <= MAX_BYTES
    };
    questions.take_while(fits).collect()
}
