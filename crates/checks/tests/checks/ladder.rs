//! The levels of the strength ladder must not contradict each other.

use checks::Verdict;
use checks::ladder::{LEVELS, climb, judges};
use checks::models::Model;
use checks::plain::{CheckOptions, PLAIN, find};
use histories::history::calls::{Call, Calls, OPEN, ValueId};
use histories::history::{Outcome, Value};
use histories::seed::Rng;

use crate::tiers::{Size, in_both_tiers};

/// A random history of a register: at most eight operations of three sessions, three values, two keys.
fn random(rng: &mut Rng) -> Calls {
    let mut calls = Calls::new();
    let functions = [calls.function("read"), calls.function("write")];
    let keys = [calls.text_key("x"), calls.text_key("y")];
    let distinct = rng.below(3) > 0;
    let mut open: [Option<usize>; 3] = [None; 3];
    let (mut position, mut next) = (0, 0);
    let count = 2 + rng.below(7) as usize;
    while calls.calls.len() < count || open.iter().any(Option::is_some) {
        let process = rng.below(3) as usize;
        match open[process].take() {
            Some(at) => {
                let call = &mut calls.calls[at];
                match rng.below(12) {
                    0 => call.outcome = Outcome::Fail,
                    1 => continue,
                    _ => call.outcome = Outcome::Ok,
                }
                call.ret = position;
                if call.outcome == Outcome::Ok {
                    call.output = call.input;
                    if call.f == functions[0] {
                        let seen = rng.below(4) as i64;
                        let value = if seen == 0 { Value::Nil } else { Value::int(seen) };
                        call.output = calls.values.intern(value);
                    }
                }
            }
            None if calls.calls.len() < count => {
                let write = rng.below(2) == 1 && next < 3;
                let input = if write {
                    next += 1;
                    Value::int(if distinct { next } else { 1 + rng.below(3) as i64 })
                } else {
                    Value::Nil
                };
                let input = calls.values.intern(input);
                open[process] = Some(calls.calls.len());
                calls.calls.push(Call {
                    process: process as u32,
                    key: keys[rng.below(5) as usize / 4],
                    input,
                    output: calls.values.intern(Value::Nil),
                    invoke: position,
                    ret: OPEN,
                    f: functions[usize::from(write)],
                    outcome: Outcome::Info,
                });
            }
            None => continue,
        }
        position += 1;
    }
    calls
}

fn told(calls: &Calls) -> String {
    let line = |call: &Call| format!("{}-{} {}\n", call.invoke, call.ret, calls.describe(call));
    calls.calls.iter().map(line).collect()
}

fn verdicts_are_monotone(size: Size) {
    let mut rng = Rng::new(7, "ladder");
    let question = CheckOptions { model: Some(Model::Register), ..CheckOptions::default() };
    let levels: Vec<_> = LEVELS
        .iter()
        .filter_map(|level| Some((level, find(level.name)?)))
        .filter(|(_, check)| judges(check, Model::Register))
        .collect();
    assert!(!levels.is_empty());
    let mut seen = vec![[0_u32; 3]; levels.len()];
    let enough =
        |seen: &[[u32; 3]]| seen.iter().all(|[valid, _, invalid]| *valid.min(invalid) > size.pick(0, 5));
    for round in 0..4_000 {
        if round >= size.pick(100, 1_000) && enough(&seen) {
            break;
        }
        let calls = random(&mut rng);
        let verdicts: Vec<Verdict> =
            levels.iter().map(|(_, check)| check.judge(&calls, &question).unwrap().verdict).collect();
        for (weak, (level, _)) in levels.iter().enumerate() {
            seen[weak][verdicts[weak] as usize] += 1;
            let mut above = level.above;
            while let Some(name) = above {
                if let Some(strong) = levels.iter().position(|(level, _)| level.name == name) {
                    assert!(
                        !(verdicts[strong] == Verdict::Valid && verdicts[weak] == Verdict::Invalid),
                        "{name} is valid, {} is not:\n{}",
                        level.name,
                        told(&calls)
                    );
                }
                above = LEVELS.iter().find(|level| level.name == name).and_then(|level| level.above);
            }
        }
        // The inferred levels agree with the results of the checks.
        let ladder = climb(&calls, &question).unwrap();
        for rung in &ladder.rungs {
            let own = verdicts[levels.iter().position(|(level, _)| level.name == rung.name).unwrap()];
            assert!(own == rung.verdict || own == Verdict::Unknown, "{}:\n{}", rung.name, told(&calls));
        }
    }
    // Each level was valid in some histories and invalid in others, so the comparison was meaningful.
    assert!(enough(&seen), "{seen:?}");
}

/// With a missing read or a missing answer to a write, a level may become unknown but not invalid.
fn less_information_does_not_make_a_level_invalid(size: Size) {
    let mut rng = Rng::new(8, "less");
    let question = CheckOptions { model: Some(Model::Register), ..CheckOptions::default() };
    let checks: Vec<_> = PLAIN.iter().filter(|check| judges(check, Model::Register)).collect();
    let mut held = 0;
    for _ in 0..size.pick(300, 1_500) {
        let calls = random(&mut rng);
        let mut less = calls.clone();
        let at = rng.below(less.calls.len() as u64) as usize;
        let left_out = less.calls[at];
        if left_out.input == ValueId::NIL {
            less.calls.remove(at);
        } else {
            let call = &mut less.calls[at];
            (call.outcome, call.ret, call.output) = (Outcome::Info, OPEN, ValueId::NIL);
            // After an unknown outcome, the client continues as a new process.
            let later = less.calls[at + 1..].iter_mut().filter(|call| call.process == left_out.process);
            later.for_each(|call| call.process += 10);
        }
        if less.calls.is_empty() || left_out.outcome == Outcome::Fail {
            continue;
        }
        for check in &checks {
            // Levels for other objects do not apply to a register.
            let judge = |calls: &Calls| check.judge(calls, &question).map(|answer| answer.verdict);
            if judge(&calls) == Ok(Verdict::Valid) {
                held += 1;
                let (whole, rest) = (told(&calls), told(&less));
                assert_ne!(
                    judge(&less),
                    Ok(Verdict::Invalid),
                    "{}:\n{whole}is valid, and\n{rest}is not",
                    check.name
                );
            }
        }
    }
    assert!(held > size.pick(200, 1_000), "{held}");
}

in_both_tiers!(verdicts_are_monotone, less_information_does_not_make_a_level_invalid);
