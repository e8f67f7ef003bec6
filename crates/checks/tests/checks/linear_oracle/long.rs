//! Histories long enough for the search to drop configurations, go back to checkpoints and refute from them, with many
//! operations of unknown outcome. The oracle still tries every order, but remembers where it has been.

use std::collections::HashSet;

use checks::Verdict;
use checks::generate::{GeneratorConfig, generate};
use checks::linearizability::{Options, judge};
use checks::models::{Initial, Model};
use histories::history::calls::{Call, Calls, OPEN, ValueId};
use histories::history::{Outcome, Value};
use histories::seed::Rng;

use super::{Draw, Plain, State, apply, compact, history, initial, is_informative, put_plainly, start};
use crate::tiers::{Size, in_both_tiers};

/// The oracle takes twice as long for each one.
const MAX_UNKNOWN: u64 = 9;

/// Draws operations that take effect one after another, and lets a few return anything. Of those of unknown outcome,
/// half never take effect and some long after their invocation.
fn nearly_legal(model: Model, rng: &mut Rng) -> Vec<Draw> {
    let (operations, reach, unknown) = (rng.between(10, 70), rng.between(1, 5), rng.between(0, MAX_UNKNOWN));
    let (mut state, mut draws) = (start(model), Vec::<Draw>::new());
    while (draws.len() as u64) < operations {
        let may_be_lost =
            (draws.iter().filter(|draw| draw.outcome == Outcome::Info).count() as u64) < unknown;
        let outcome = match rng.below(10) {
            0 | 1 if may_be_lost => Outcome::Info,
            2 => Outcome::Fail,
            _ => Outcome::Ok,
        };
        let is_late = outcome == Outcome::Info && rng.below(3) == 0;
        let (before, after) = (rng.below(if is_late { 40 } else { reach }), rng.below(reach));
        let draw = Draw {
            start: (40 + draws.len() as u64 - before) as u8,
            length: (before + after) as u8,
            f: rng.below(8) as u8,
            a: rng.below(3) as i64,
            b: rng.below(3) as i64,
            outcome,
        };
        let op = &history(model, std::slice::from_ref(&draw), false)[0];
        if is_informative(model, op) && (outcome != Outcome::Info || rng.below(2) == 0) {
            match apply(model, &state, &put_plainly(op)) {
                Some(next) => state = next,
                None if rng.below(operations / 2) == 0 => {}
                None => continue,
            }
        }
        draws.push(draw);
    }
    draws
}

/// Whether the operations not yet `placed` have a legal order from `state`.
fn order(model: Model, ops: &[Plain], placed: u128, state: State, been: &mut HashSet<(u128, State)>) -> bool {
    let left = (0..ops.len()).filter(|at| placed >> at & 1 == 0);
    let Some(first_end) = left.clone().map(|at| ops[at].ret).min().filter(|ret| *ret != OPEN) else {
        return true;
    };
    been.insert((placed, state.clone()))
        && left.take_while(|at| ops[*at].invoke < first_end).any(|at| {
            apply(model, &state, &ops[at]).is_some_and(|next| order(model, ops, placed | 1 << at, next, been))
        })
}

fn compare(model: Model, cases: u64) {
    let mut valid = 0;
    for seed in 0..cases {
        let history = history(model, &nearly_legal(model, &mut Rng::new(seed, "long")), false);
        let ops: Vec<Plain> =
            history.iter().filter(|op| is_informative(model, op)).map(put_plainly).collect();
        let expected = order(model, &ops, 0, start(model), &mut HashSet::new());
        let mut options = Options::new(model, initial(model));
        options.prove = false;
        let verdict = judge(&compact(&history), &options).unwrap().verdict;
        assert_eq!(verdict, if expected { Verdict::Valid } else { Verdict::Invalid }, "{model}, seed {seed}");
        valid += u64::from(expected);
    }
    println!("{model}: {valid} of {cases} valid");
    assert!(valid >= cases / 10 && cases - valid >= cases / 20, "{model}: {valid} of {cases} valid");
}

fn registers(size: Size) {
    for model in [Model::Register, Model::CasRegister, Model::EtcdCasRegister] {
        compare(model, size.pick(20, 1_000));
    }
}

fn locks_and_counters(size: Size) {
    for model in [Model::Mutex, Model::Counter] {
        compare(model, size.pick(20, 500));
    }
}

fn strings_and_sets(size: Size) {
    for model in [Model::KvAppend, Model::Set] {
        compare(model, size.pick(10, 100));
    }
}

/// A compare-and-set register with five values, as Jepsen tests it.
fn jepsen(clients: u32, unknown_percent: u64, seed: u64) -> Calls {
    generate(&GeneratorConfig {
        values: Some(5),
        cas_percent: 20,
        unknown_percent,
        ..GeneratorConfig::register(2_000, clients, seed)
    })
}

fn unknown_outcomes_take_few_steps(size: Size) {
    for seed in 0..size.pick(1, 20) {
        for (clients, unknown_percent) in [(2, 5), (5, 1), (10, 5), (20, 25)] {
            let calls = jepsen(clients, unknown_percent, seed);
            for model in [Model::CasRegister, Model::EtcdCasRegister] {
                let judgement = judge(&calls, &Options::new(model, Initial::Default)).unwrap();
                let case = format!("{model}, {clients} clients, seed {seed}: {judgement:?}");
                assert!(judgement.verdict == Verdict::Valid && judgement.steps < 100_000, "{case}");
            }
        }
    }
}

/// Adds an operation of a new process, which overlaps with none that completed.
fn append(calls: &mut Calls, f: &str, value: i64, outcome: Outcome) -> u32 {
    let index = calls.calls.len() as u32;
    let value = calls.values.intern(Value::int(value));
    let is_ok = outcome == Outcome::Ok;
    let call = Call {
        process: index,
        key: 1,
        input: if f == "read" { ValueId::NIL } else { value },
        output: if is_ok { value } else { ValueId::NIL },
        invoke: 2 * index,
        ret: if is_ok { 2 * index + 1 } else { OPEN },
        f: calls.function(f),
        outcome,
    };
    calls.calls.push(call);
    index
}

#[test]
fn a_late_contradiction_is_proven_among_many_unknown_outcomes() {
    let proof = |calls: &Calls| {
        let mut options = Options::new(Model::CasRegister, Initial::Default);
        // Generous, for loaded machines.
        options.proof_time = std::time::Duration::from_secs(300);
        let failure = judge(calls, &options).unwrap().failure.unwrap();
        assert!(failure.minimal, "{failure:?}");
        failure.proof
    };
    let mut calls = jepsen(10, 25, 1);
    let mut phantom = calls.clone();
    let read = append(&mut phantom, "read", 6, Outcome::Ok);
    assert_eq!(proof(&phantom), [read]);
    // One write of unknown outcome cannot explain a value twice.
    append(&mut calls, "write", 6, Outcome::Info);
    let twice =
        [("read", 6), ("write", 1), ("read", 6)].map(|(f, value)| append(&mut calls, f, value, Outcome::Ok));
    assert_eq!(proof(&calls), twice);
}

in_both_tiers!(registers, locks_and_counters, strings_and_sets, unknown_outcomes_take_few_steps);
