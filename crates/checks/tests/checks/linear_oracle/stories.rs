//! What the story of a violation says of the history, against all orders of its operations.

use std::collections::BTreeSet;

use checks::linearizability::Failure;
use checks::models::Model;

use super::{NIL, Plain, Small, State, apply, is_informative, longer, named, put_plainly, start};

pub(super) fn assert_true(model: Model, history: &[Small], failure: &Failure) {
    let Failure { story, states, .. } = failure;
    let subject = &history[named(story)[0] as usize];
    if story.contains("which only") {
        let writes = history.iter().filter(|op| op.f == "write" && op.input == subject.output);
        assert_eq!(writes.count(), 1, "{story}: {history:#?}");
    }
    // The search keeps eight states, and has one name for all that no operation tells apart.
    if states.is_empty() || story.contains("… possible") || states.concat().contains("nobody") {
        return;
    }
    let others = history.iter().filter(|op| op.invoke < subject.ret && op.invoke != subject.invoke);
    let others: Vec<Plain> = others.filter(|op| is_informative(model, op)).map(put_plainly).collect();
    let told: BTreeSet<State> = states.iter().map(|state| parse(model, state)).collect();
    let possible = possible(model, &others, subject.ret);
    assert!(possible.is_subset(&told), "{story}, but {possible:?} are possible: {history:#?}");
}

/// The states at the position `now`, after each order of all that has completed and of any that have not.
fn possible(model: Model, ops: &[Plain], now: u32) -> BTreeSet<State> {
    let (mut left, mut seen, mut found) = (vec![(start(model), 0_u32)], BTreeSet::new(), BTreeSet::new());
    while let Some((state, done)) = left.pop() {
        let pending = || ops.iter().enumerate().filter(|(at, _)| done & 1 << at == 0);
        let first_end = pending().map(|(_, op)| op.ret).fold(now, u32::min);
        for (at, op) in pending().filter(|(_, op)| op.invoke < first_end) {
            let next = apply(model, &state, op).map(|next| (next, done | 1 << at));
            left.extend(next.filter(|next| seen.insert(next.clone())));
        }
        found.extend((first_end == now).then_some(state));
    }
    found
}

fn parse(model: Model, text: &str) -> State {
    let numbers = |text: &str| -> State {
        let words = text.split([' ', ',', '[', ']', '{', '}']).filter(|word| !word.is_empty());
        words.map(|word| if word == "nil" { NIL } else { word.parse().unwrap() }).collect()
    };
    match model {
        Model::KvAppend => text.trim_matches('"').bytes().map(i64::from).collect(),
        Model::Mutex => Vec::from_iter((text == "held").then_some(1)),
        Model::MultiRegister => {
            let mut state = vec![NIL; 3];
            for (name, value) in text.split(' ').filter_map(|register| register.split_once('=')) {
                match name.trim_matches('"') {
                    "z" => state[2] = numbers(value).into_iter().fold(NIL, longer),
                    name => state[usize::from(name == "y")] = numbers(value)[0],
                }
            }
            state
        }
        _ => numbers(text),
    }
}
