//! The list of loads, and lookups in it.

use histories::history::History;

use crate::load::Load;
use crate::op::{OpSpec, Shape};

/// All loads, in the order of messages.
pub static LOADS: &[&Load] = &[
    // The first is the default.
    &crate::register::REGISTER,
    &crate::broadcast::BROADCAST,
    &crate::log::LOG,
    &crate::set::SET,
];

/// The loads whose operations a protocol file may define without naming its `kind`. They share no name of an operation.
pub static IMPLIED: [&Load; 3] = [&crate::register::REGISTER, &crate::broadcast::BROADCAST, &crate::log::LOG];

pub fn names() -> Vec<&'static str> {
    LOADS.iter().map(|load| load.name).collect()
}

pub fn find(name: &str) -> Option<&'static Load> {
    LOADS.iter().copied().find(|load| load.name == name)
}

/// The loads that the check of this name can judge.
pub fn judged_by(check: &str) -> impl Iterator<Item = &'static Load> {
    LOADS.iter().copied().filter(move |load| load.checks.contains(&check))
}

/// The load that made a history: one that has its first change and, if there is a choice, all its checks.
pub fn of(history: &History) -> &'static Load {
    let change = history.ops.iter().find(|op| spec(&op.f).mutates());
    let fitting = || LOADS.iter().copied().filter(|load| change.is_none_or(|op| load.op(&op.f).is_some()));
    let has_checks = |load: &&Load| history.asked.keys().all(|check| load.checks.contains(&check.as_str()));
    fitting().find(has_checks).or_else(|| fitting().next()).unwrap_or(LOADS[0])
}

/// What is known of the operation `f` in a history or a report. Loads may share a name only if they agree on everything
/// but its output. The operations of the harness itself, and unknown ones, change nothing and may fail.
pub fn spec(f: &str) -> &'static OpSpec {
    static OTHER: OpSpec = OpSpec { output: Shape::Nothing, may_fail: true, ..OpSpec::reading("") };
    LOADS.iter().find_map(|load| load.op(f)).unwrap_or(&OTHER)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Settings, Turn};

    #[test]
    fn loads_that_share_a_name_mean_the_same_by_it() {
        for op in LOADS.iter().flat_map(|load| load.ops) {
            let first = spec(op.name);
            assert_eq!(OpSpec { output: first.output, ..**op }, *first);
        }
    }

    #[test]
    fn a_load_invokes_its_own_operations_with_an_input_where_they_have_one() {
        for load in LOADS {
            let key = "k1".into();
            let mut generator = (load.generator)(&Settings::default());
            let turn = |(number, op)| Turn { op, key: "k1".into(), own_key: None, is_burst: false, number };
            let mut all: Vec<_> =
                (1..).zip(load.ops.iter().copied()).map(|it| generator.next(turn(it))).collect();
            let finals = (load.final_ops)(&key, load.ops);
            assert!(finals.iter().all(|invoke| !invoke.op.mutates()), "{load}");
            all.extend(finals.into_iter().chain((load.setup)(&[key])));
            for invoke in all {
                assert!(load.ops.contains(&invoke.op), "{load}: {invoke:?}");
                assert_eq!(invoke.op.has_input(), !invoke.input.is_nil(), "{load}: {invoke:?}");
            }
            assert!(load.default_mix.iter().all(|(op, _)| load.ops.contains(op)), "{load}");
        }
    }
}
