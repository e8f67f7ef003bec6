//! The list of loads, and lookups in it.
//!
//! # Adding a kind of load
//!
//! 1. Write a file with a `Load`, and replace what does not fit in `Load::DEFAULT`. `set.rs` is a short
//!    example. `bank.rs` has a set-up, `queue.rs` is drained in the end, and `lock.rs` reacts to results.
//! 2. Add its `mod` line to `lib.rs` and a row to `LOADS`. Name it in the `loads` of the checks that can
//!    judge it.
//! 3. Describe it in `docs/reference/loads.md`. Write the generated pages and the snapshots of errors anew.
//!
//! Nothing else changes if each operation has at most one key, and the load settles in one of the ways of
//! `crates/run/src/settle/`. A new shape of operation, as the steps of `txn`, reaches into the readers, the
//! clients and the reports. These never compare the name of an operation, but ask its `OpSpec`.

use histories::history::{History, Value};

use crate::custom::Declaration;
use crate::load::{Load, OTHER};
use crate::op::{OpSpec, Shape};
use crate::{
    bank::BANK, broadcast::BROADCAST, counter::COUNTER, custom::CUSTOM, echo::ECHO, kafka::KAFKA, lock::LOCK,
    log::LOG, queue::QUEUE, register::REGISTER, set::SET, txn::TXN, unique_ids::UNIQUE_IDS,
};

/// All loads, in the order of messages.
pub static LOADS: &[&Load] = &[
    // The first is the default.
    &REGISTER,
    &BROADCAST,
    &LOG,
    &SET,
    &COUNTER,
    &QUEUE,
    &LOCK,
    &BANK,
    &UNIQUE_IDS,
    &TXN,
    &KAFKA,
    &ECHO,
    &CUSTOM,
];

/// The loads whose operations a protocol file may define without naming its `kind`. They share no name of an operation.
pub static IMPLIED: [&Load; 3] = [&REGISTER, &BROADCAST, &LOG];

pub fn names() -> Vec<&'static str> {
    LOADS.iter().map(|load| load.name).collect()
}

pub fn find(name: &str) -> Option<&'static Load> {
    LOADS.iter().copied().find(|load| load.name == name)
}

/// The loads for which Maelstrom has a workload.
pub static OF_MAELSTROM: &[&Load] = &[&REGISTER, &SET, &COUNTER, &UNIQUE_IDS, &TXN, &KAFKA, &ECHO];

/// The load of a recorded run.
pub fn of(history: &History) -> &'static Load {
    let load = history.declared.load.as_deref().and_then(find).unwrap_or_else(|| guess(history));
    if load.custom.is_some() { Declaration::recorded(history.declared.custom.as_ref()) } else { load }
}

/// The likely load of a history that does not name its own: one that has its first change and, if there is a choice, a
/// check of its name and the form of its first answer.
fn guess(history: &History) -> &'static Load {
    let change = history.ops.iter().find(|op| spec(&op.f).mutates());
    let change = change.or_else(|| history.ops.iter().find(|op| op.is_load()));
    let has_change = |load: &Load| change.is_none_or(|op| load.op(&op.f).is_some());
    let has_checks = |load: &Load| history.asked.keys().any(|check| check.starts_with(load.name));
    let has_answer = |load: &Load| {
        let is_read = |f: &str| load.op(f).is_some_and(|op| !op.mutates());
        let read = history.ops.iter().find(|op| op.is_ok() && is_read(&op.f) && !op.output().is_nil());
        read.is_none_or(|op| load.spec(&op.f).output != Shape::List || matches!(op.output(), Value::Json(_)))
    };
    // The history of a custom load always says so.
    let mut fitting: Vec<_> = LOADS.iter().copied().filter(|load| load.custom.is_none()).collect();
    for fits in [&has_change as &dyn Fn(&Load) -> bool, &has_checks, &has_answer] {
        if fitting.len() > 1 && fitting.iter().any(|load| fits(load)) {
            fitting.retain(|load| fits(load));
        }
    }
    fitting[0]
}

/// What is known of the operation `f` without its load. Loads that share a name agree on whether it has a key, has an input,
/// changes something and is answered; for all else ask [`Load::spec`].
pub fn spec(f: &str) -> &'static OpSpec {
    LOADS.iter().find_map(|load| load.op(f)).unwrap_or(&OTHER)
}

/// The same in a history of `load`, which may only have been guessed. A custom load shares no meaning with the others.
pub fn spec_in(load: &Load, f: &str) -> &'static OpSpec {
    if load.custom.is_some() { load.spec(f) } else { spec(f) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Replica, Settings, Turn};

    #[test]
    fn loads_that_share_a_name_mean_the_same_by_it() {
        for op in LOADS.iter().flat_map(|load| load.ops) {
            let shared = |op: &OpSpec| (op.has_key, op.has_input(), op.mutates(), op.is_answered);
            assert_eq!(shared(op), shared(spec(op.name)), "{op:?}");
        }
    }

    #[test]
    fn a_load_invokes_its_own_operations_with_an_input_where_they_have_one() {
        for load in LOADS {
            let key = "k1".into();
            let mut generator = (load.generator)(&Settings::default());
            let turn = |(number, op)| Turn::new(op, "k1".into(), number);
            let mut all: Vec<_> =
                (1..).zip(load.ops.iter().copied()).map(|it| generator.next(turn(it))).collect();
            let finals = (load.final_ops)(&key, load.ops);
            let drains = load.replica == Replica::Drained;
            assert!(finals.iter().all(|invoke| invoke.op.changes(&invoke.input) == drains), "{load}");
            assert!(load.setup_ops().iter().all(|op| load.always.contains(op)), "{load}");
            all.extend(finals.into_iter().chain((load.setup)(&[key])));
            for invoke in all {
                assert!(load.ops.contains(&invoke.op), "{load}: {invoke:?}");
                assert_eq!(invoke.op.has_input(), !invoke.input.is_nil(), "{load}: {invoke:?}");
            }
            assert!(load.default_mix.iter().all(|(op, _)| load.ops.contains(op)), "{load}");
        }
    }
}
