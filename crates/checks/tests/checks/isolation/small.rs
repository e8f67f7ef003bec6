//! Seeded small histories against the oracle.

use std::collections::BTreeMap;

use checks::Verdict;
use checks::isolation::{Level, Options, judge, ladder};
use checks::plain::{self, CheckOptions};
use histories::history::{Outcome, import};
use histories::seed::Rng;
use serde_json::{Value as Json, json};

use super::oracle::{Small, Step, Txn};
use super::{judged, kinds, read};
use crate::tiers::{Size, in_both_tiers};

in_both_tiers!(
    lists_are_judged_as_defined,
    registers_are_judged_as_defined,
    a_read_of_an_initial_value_that_is_also_written_may_have_found_either
);

fn lists_are_judged_as_defined(size: Size) {
    compare(false, size);
}

fn registers_are_judged_as_defined(size: Size) {
    compare(true, size);
}

fn compare(registers: bool, size: Size) {
    let mut rng = Rng::new(1, "isolation");
    let mut seen: BTreeMap<(&str, Verdict), u32> = BTreeMap::new();
    for _ in 0..size.pick(400, 10_000) {
        let small = random(&mut rng, registers, size.pick(4, 5));
        let text = written(&small);
        let history = read(&text);
        let calls =
            import::read_from(text.as_bytes(), "history".as_ref(), import::Options::default()).unwrap();
        let rungs = ladder(&history, &Options::default()).unwrap();
        // Of reads that contradict each other, only the longest orders the writes at the weakest level.
        let has_contradiction =
            kinds(&judged(&history, Level::ReadCommitted)).contains(&"incompatible-order");
        for (level, rung) in Level::ALL.into_iter().zip(rungs) {
            let result = judged(&history, level);
            let said = format!("{level}: {result:#?}\n{text}");
            match result.verdict {
                Verdict::Invalid => assert!(!small.allows(level), "false alarm at {said}"),
                Verdict::Valid if level == Level::ReadUncommitted && has_contradiction => {}
                Verdict::Valid => assert!(small.allows(level), "miss at {said}"),
                Verdict::Unknown => assert_eq!(result.evidence["reads"], 0, "{said}"),
            }
            assert_eq!(rung.verdict, result.verdict, "the ladder differs at {said}");
            let of_calls =
                plain::find(level.name()).unwrap().judge(&calls, &CheckOptions::default()).unwrap();
            assert_eq!(of_calls.proofs, result.proofs, "the plain check differs at {said}");
            *seen.entry((level.name(), result.verdict)).or_default() += 1;
        }
    }
    for level in Level::NAMES {
        assert!(
            [Verdict::Valid, Verdict::Invalid].iter().all(|verdict| seen.contains_key(&(level, *verdict))),
            "{seen:?}"
        );
    }
}

fn a_read_of_an_initial_value_that_is_also_written_may_have_found_either(size: Size) {
    let mut rng = Rng::new(1, "initial");
    let mut refuted_both_ways = 0;
    for _ in 0..size.pick(200, 5_000) {
        let small = random(&mut rng, true, 4);
        let Some(&value) = small.txns.iter().flat_map(|txn| txn.written(0, 4)).collect::<Vec<_>>().first()
        else {
            continue;
        };
        // Each bit of `written` says of one read of nil or the value whether it finds the value.
        let with = |mut written: u32| {
            let (mut other, mut reads) = (small.clone(), 0);
            for step in other.txns.iter_mut().flat_map(|txn| &mut txn.steps) {
                if let Step::Read { key: 0, found } = step
                    && found.iter().all(|found| *found == value)
                {
                    *found = if written & 1 == 1 { vec![value] } else { Vec::new() };
                    (written, reads) = (written >> 1, reads + 1);
                }
            }
            (other, reads)
        };
        let (shown, reads) = with(u32::MAX);
        let (text, mut options) = (written(&shown), Options::default());
        options.initial = format!("0={value}").parse().unwrap();
        for level in Level::ALL {
            let result = judge(&read(&text), level, &options).unwrap();
            let is_allowed = (0..1_u32 << reads).any(|written| with(written).0.allows(level));
            assert_eq!(
                result.verdict != Verdict::Invalid,
                is_allowed,
                "{level} from {value}: {result:#?}\n{text}"
            );
            assert!(result.verdict != Verdict::Unknown || result.evidence["reads"] == 0, "{result:#?}");
            refuted_both_ways +=
                result.proofs.iter().filter(|proof| proof.story.contains("whichever")).count();
        }
    }
    assert!(refuted_both_ways > 0);
}

/// Transactions that mostly read from some state of one order of commits, and now and then find anything.
fn random(rng: &mut Rng, registers: bool, most: u64) -> Small {
    let (count, keys) = (rng.between(2, most) as usize, rng.between(1, 3));
    let mut small = Small { registers, keys: keys as usize, txns: Vec::new() };
    let mut events: Vec<usize> = (0..2 * count).map(|event| event / 2).collect();
    if rng.below(3) > 0 {
        rng.shuffle(&mut events);
    }
    let mut values = 0;
    for id in 0..count {
        let steps = (0..rng.between(1, 4)).map(|_| {
            let key = rng.below(keys) as usize;
            values += 1;
            if rng.below(2) == 0 {
                Step::Write { key, value: values }
            } else {
                Step::Read { key, found: Vec::new() }
            }
        });
        let steps = steps.collect();
        let outcome =
            [Outcome::Fail, Outcome::Info].get(rng.below(12) as usize).copied().unwrap_or(Outcome::Ok);
        let invoke = events.iter().position(|event| *event == id).unwrap();
        let ret = events.iter().rposition(|event| *event == id).unwrap();
        let is_free = |process: &usize| {
            small
                .txns
                .iter()
                .all(|other| other.process != *process || other.ret < invoke || ret < other.invoke)
        };
        let process = (rng.below(2) as usize..).find(is_free).unwrap();
        small.txns.push(Txn { process, invoke, ret, outcome, steps });
    }
    let asked = small.clone();
    let mut order: Vec<&Txn> = asked.txns.iter().collect();
    rng.shuffle(&mut order);
    let sloppiness = rng.below(4);
    for (txn, plan) in small.txns.iter_mut().zip(&asked.txns) {
        let before = order.iter().copied().take_while(|other| other.invoke != plan.invoke);
        let before: Vec<&Txn> = before.filter(|other| other.outcome != Outcome::Fail).collect();
        let mut end = before.len();
        for (at, step) in txn.steps.iter_mut().enumerate() {
            if sloppiness > u64::from(at > 0) && rng.below(2) == 0 {
                end = rng.between(0, before.len() as u64) as usize;
            }
            let Step::Read { key, found } = step else { continue };
            *found = asked.view(*key, &before[..end], &plan.written(*key, at));
            if sloppiness == 3 && rng.below(3) == 0 {
                *found = anything(rng, &asked, *key);
            }
        }
    }
    small
}

/// Some of the values that were written to the key, in any order; at times one twice, or one that nobody wrote.
fn anything(rng: &mut Rng, small: &Small, key: usize) -> Vec<u32> {
    let mut values: Vec<u32> = small.txns.iter().flat_map(|txn| txn.written(key, usize::MAX)).collect();
    match rng.below(8) {
        0 if small.registers => return vec![99],
        0 => values.push(99),
        1 => values.extend(values.first().copied()),
        _ => {}
    }
    rng.shuffle(&mut values);
    values.truncate(rng.between(0, if small.registers { 1 } else { 4 }) as usize);
    values
}

fn written(small: &Small) -> String {
    let mut lines = vec![String::new(); 2 * small.txns.len()];
    for txn in &small.txns {
        for (at, kind) in [(txn.invoke, "invoke"), (txn.ret, txn.outcome.name())] {
            let step = |step: &Step| match step {
                Step::Write { key, value } => {
                    json!([if small.registers { "w" } else { "append" }, key, value])
                }
                Step::Read { key, .. } if kind != "ok" => json!(["r", key, null]),
                Step::Read { key, found } if small.registers => json!(["r", key, found.first()]),
                Step::Read { key, found } => json!(["r", key, found]),
            };
            let value: Json = txn.steps.iter().map(step).collect();
            lines[at] = json!({"process": txn.process, "type": kind, "f": "txn", "value": value}).to_string();
        }
    }
    lines.join("\n") + "\n"
}
