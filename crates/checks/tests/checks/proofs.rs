//! The proofs of all checks of operations, on random histories. A check joins by its row in the registry.

use std::collections::BTreeMap;

use checks::Verdict;
use checks::models::Model;
use checks::plain::{CheckOptions, PLAIN, PlainCheck, PlainViolation, find};
use histories::history::calls::{Call, Calls, OPEN, ValueId};
use histories::history::{Outcome, Value, import};
use histories::seed::Rng;
use serde_json::{Value as Json, json};

use crate::tiers::{Size, in_both_tiers};

in_both_tiers!(a_proof_is_invalid_alone_and_whatever_else_was_written);

/// Draws the function, the input and the output of an operation. The number is new in each.
type Draw = fn(&mut Rng, u64) -> (&'static str, Json, Json);

/// The kinds of histories, with their models. Each check judges all that it accepts.
const OBJECTS: [(Option<Model>, Draw); 15] = [
    (Some(Model::Register), |rng, new| match rng.below(2) {
        0 => ("write", json!(new), json!(new)),
        _ => ("read", Json::Null, recent(rng, new)),
    }),
    (Some(Model::EtcdCasRegister), |rng, new| match (rng.below(3), json!([recent(rng, new), new])) {
        (0, _) => ("write", json!(new), json!(new)),
        (1, pair) => ("cas", pair.clone(), pair),
        _ => ("read", Json::Null, recent(rng, new)),
    }),
    (Some(Model::CasRegister), |rng, _| match (rng.below(3), rng.below(3), rng.below(3)) {
        (0, value, _) => ("write", json!(value), json!(value)),
        (1, from, to) => ("cas", json!([from, to]), json!([from, to])),
        (_, value, _) => ("read", Json::Null, json!(value)),
    }),
    (Some(Model::KvAppend), |rng, new| match rng.below(2) {
        0 => ("append", json!(new.to_string()), json!(new.to_string())),
        _ => ("get", Json::Null, json!(some(rng, new).iter().map(u64::to_string).collect::<String>())),
    }),
    (Some(Model::Set), |rng, new| match (rng.below(7), rng.below(new)) {
        (0, old) => ("remove", json!(old), json!(old)),
        (1..4, _) => ("add", json!(new), json!(new)),
        _ => ("read", Json::Null, json!(some(rng, new))),
    }),
    (Some(Model::Counter), |rng, _| match (rng.below(3), [5, -7, 2][rng.below(3) as usize]) {
        (0, _) => ("read", Json::Null, json!(rng.below(8))),
        (_, by) => ("add", json!(by), json!(by)),
    }),
    (Some(Model::Counter), |rng, _| match rng.below(3) {
        0 => ("add", json!(1), json!(1)),
        _ => ("read", Json::Null, json!(rng.below(2))),
    }),
    (Some(Model::Queue), |rng, new| match rng.below(2) {
        0 => ("enqueue", json!(new), json!(new)),
        _ => ("dequeue", Json::Null, recent(rng, new)),
    }),
    (Some(Model::Queue), |rng, new| match new {
        ..4 => ("enqueue", json!(new), json!(new)),
        _ => ("dequeue", Json::Null, json!(rng.between(1, 3))),
    }),
    (Some(Model::MultiRegister), |rng, new| transaction(rng, new, "append")),
    (Some(Model::MultiRegister), |rng, new| transaction(rng, new, "w")),
    (None, |rng, new| match (rng.below(5), rng.below(4)) {
        (0..2, token) => ("acquire", Json::Null, json!(token)),
        (2, token) => ("write", json!({"token": token, "value": new}), Json::Null),
        _ => ("release", Json::Null, Json::Null),
    }),
    (None, |rng, new| match (new, rng.below(6)) {
        (1, ..3) => ("open", json!({"a": 1, "b": 1}), Json::Null),
        (_, 0) => ("transfer", json!({"from": "a", "to": "c", "amount": 1}), Json::Null),
        (_, 1) => ("read", Json::Null, json!({"a": 1, "c": 1})),
        (_, 2) => ("read", Json::Null, json!({})),
        _ => ("read", Json::Null, json!({"a": rng.below(3) as i64 - 1, "b": rng.between(1, 3)})),
    }),
    (None, |_, new| (if new < 4 { "acquire" } else { "release" }, Json::Null, Json::Null)),
    (None, |rng, _| ("generate", Json::Null, json!(rng.below(9)))),
];

/// Nil, or one of the numbers around `new`.
fn recent(rng: &mut Rng, new: u64) -> Json {
    json!((new + 1).checked_sub(rng.below(6)).filter(|value| *value > 0))
}

/// Some of the numbers before `new`; at times in another order, or one of them twice.
fn some(rng: &mut Rng, new: u64) -> Vec<u64> {
    let mut numbers: Vec<u64> = (1..new).filter(|_| rng.below(3) == 0).collect();
    match rng.below(12) {
        0 => numbers.extend(numbers.first().copied()),
        1 | 2 => numbers.reverse(),
        _ => {}
    }
    numbers
}

/// Each key is either written, with the transaction's number, or read, or both.
fn transaction(rng: &mut Rng, new: u64, write: &str) -> (&'static str, Json, Json) {
    let (mut input, mut output) = (Vec::new(), Vec::new());
    for key in ["x", "y"] {
        let kind = rng.below(5);
        if kind < 2 {
            input.push(json!(["r", key, null]));
            output.push(json!([
                "r",
                key,
                if write == "w" { recent(rng, new) } else { json!(some(rng, new)) }
            ]));
        }
        if (1..4).contains(&kind) {
            input.push(json!([write, key, new]));
            output.push(json!([write, key, new]));
        }
    }
    ("txn", json!(input), json!(output))
}

/// Up to seven operations of three clients. Half of the histories end with final reads.
fn history(rng: &mut Rng, draw: Draw, keys: u64) -> Calls {
    let (mut calls, count) = (Calls::new(), rng.between(3, 7) as usize);
    let mut clients: [(u32, Option<usize>); 3] = [(0, None), (1, None), (2, None)];
    let (mut position, mut client) = (0, 0);
    while calls.calls.len() < count || clients.iter().any(|(_, open)| open.is_some()) {
        if rng.below(2) == 0 {
            client = rng.below(3) as usize;
        }
        let (process, open) = &mut clients[client];
        position += 1;
        if let Some(call) = open.take().map(|at| &mut calls.calls[at]) {
            call.outcome = [Outcome::Fail, Outcome::Info, Outcome::Info]
                .get(rng.below(14) as usize)
                .copied()
                .unwrap_or(Outcome::Ok);
            call.output = if call.outcome == Outcome::Ok { call.output } else { ValueId::NIL };
            if call.outcome == Outcome::Info { *process += 3 } else { call.ret = position }
        } else if calls.calls.len() < count {
            *open = Some(calls.calls.len());
            let (f, input, output) = draw(rng, calls.calls.len() as u64 + 1);
            let [input, output] = [input, output].map(|value| calls.values.intern(Value::from_json(&value)));
            let (f, key) = (calls.function(f), calls.text_key(&format!("k{}", rng.below(keys))));
            let outcome = Outcome::Ok;
            calls.calls.push(Call {
                process: *process,
                key,
                input,
                output,
                invoke: position,
                ret: OPEN,
                f,
                outcome,
            });
        }
    }
    if rng.below(2) == 0 {
        let last = calls.calls.iter().rev().filter(|call| calls.name(call) == "read").take(2);
        calls.final_reads = last.map(|call| call.invoke).collect();
        calls.expect_final_reads();
    }
    calls
}

/// Forgets the outcome and the result of a call, and what it compared.
pub fn relax(calls: &mut Calls, at: usize) {
    let mut call = Call { outcome: Outcome::Info, ret: OPEN, output: ValueId::NIL, ..calls.calls[at] };
    if calls.name(&call) == "cas" {
        let written = Value::from_json(&calls.values.get(call.input).to_json()[1]);
        (call.f, call.input) = (calls.function("write"), calls.values.intern(written));
    }
    calls.calls[at] = call;
}

/// Whether one of `readers` found the value that the call `write` put into a register.
pub fn is_read_by(calls: &Calls, write: u32, readers: &[u32]) -> bool {
    let read_and_written = |index: u32| {
        let call = &calls.calls[index as usize];
        let [input, output] = [call.input, call.output].map(|value| calls.values.get(value).to_json());
        match calls.name(call) {
            "read" => [Some((call.key, output)), None],
            "write" => [None, Some((call.key, input))],
            "cas" => [0, 1].map(|at| Some((call.key, input[at].clone()))),
            _ => [None, None],
        }
    };
    let [_, written] = read_and_written(write);
    written.is_some() && readers.iter().any(|reader| read_and_written(*reader)[0] == written)
}

/// The operations of the proof, and with `writes` also the other ones that may have written what it shows, relaxed. Without
/// these a proof could be invalid merely because it reads what nobody wrote.
fn only(calls: &Calls, proof: &PlainViolation, writes: bool) -> Calls {
    let mut part = calls.clone();
    for at in (0..calls.calls.len()).rev().filter(|at| !proof.ops.contains(&(*at as u32))) {
        let call = &calls.calls[at];
        let is_write = ["write", "cas", "append", "add", "enqueue", "txn"].contains(&calls.name(call));
        if writes && is_write && call.outcome != Outcome::Fail {
            relax(&mut part, at);
        } else {
            part.calls.remove(at);
        }
    }
    part
}

fn told(calls: &Calls) -> String {
    let line =
        |call: &Call| format!("{}-{} {:?} {}\n", call.invoke, call.ret, call.outcome, calls.describe(call));
    calls.calls.iter().map(line).collect()
}

fn a_proof_is_invalid_alone_and_whatever_else_was_written(size: Size) {
    let mut proven: BTreeMap<&str, u32> = PLAIN.iter().map(|check| (check.name, 0)).collect();
    // One for each check and kind.
    let mut wrong = BTreeMap::new();
    for (object, (model, draw)) in (0..).zip(OBJECTS) {
        let mut rng = Rng::new(object, "proofs");
        let judge = |check: &PlainCheck, calls: &Calls| {
            check.judge(calls, &CheckOptions { model, ..CheckOptions::default() })
        };
        let accepts = |check: &&&PlainCheck| {
            check.models.is_empty() || model.is_some_and(|model| check.models.contains(&model))
        };
        for case in 0..size.pick(200, 3_000) {
            let calls =
                history(&mut rng, draw, if model == Some(Model::MultiRegister) { 1 } else { 1 + case % 2 });
            for check in PLAIN.iter().filter(accepts) {
                for proof in judge(check, &calls).map(|result| result.proofs).unwrap_or_default() {
                    *proven.entry(check.name).or_default() += 1;
                    for writes in [false, model.is_some()] {
                        let again = judge(check, &only(&calls, &proof, writes))
                            .map(|result| (result.verdict, result.reason));
                        // The levels below sequential do not judge reads of a value that has several writes.
                        let is_ambiguous = matches!(&again, Ok((Verdict::Unknown, Some(why))) if why.contains("written more than once"));
                        if !(matches!(again, Ok((Verdict::Invalid, _))) || writes && is_ambiguous) {
                            let said = format!("{again:?} with writes {writes}: {proof:?}\n{}", told(&calls));
                            wrong.entry((check.name, proof.kind)).or_insert(said);
                        }
                    }
                }
            }
        }
    }
    let wrong: Vec<String> = wrong.into_iter().map(|((check, _), said)| format!("{check}: {said}")).collect();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(
        proven.values().all(|count| *count > 0),
        "a check needs histories in OBJECTS that violate it: {proven:?}"
    );
}

/// The first proof that a check finds. Each operation is a process, a function and a value; `<` only invokes it and `>` only
/// completes it.
fn proof(check: &str, ops: &[&str]) -> PlainViolation {
    let mut text = String::new();
    for op in ops {
        let [process, f, value] = op.trim_matches(['<', '>']).splitn(3, ' ').collect::<Vec<_>>()[..] else {
            panic!("{op}")
        };
        for (kind, _) in [("invoke", '>'), ("ok", '<')].iter().filter(|(_, other)| !op.starts_with(*other)) {
            let value = if f == "read" && *kind == "invoke" { "nil" } else { value };
            text += &format!("{{:process {process} :type :{kind} :f :{f} :value {value}}}\n");
        }
    }
    let calls = import::read_from(text.as_bytes(), "h.edn".as_ref(), import::Options::default()).unwrap();
    let options = CheckOptions { model: Some(Model::EtcdCasRegister), ..CheckOptions::default() };
    find(check).unwrap().judge(&calls, &options).unwrap().proofs.remove(0)
}

#[test]
fn a_cas_is_in_the_proof_if_its_comparison_decides() {
    let overwritten = ["0 write 1", "<1 write 2", "0 cas [1 3]", ">1 write 2", "2 read 3"];
    assert_eq!(proof("linearizability", &overwritten).ops, [0, 1, 2, 3]);
    let stale = ["0 write 1", "0 cas [1 2]", "0 cas [2 3]", "0 cas [3 4]", "1 read 3"];
    assert_eq!(proof("linearizability", &stale).ops, [3, 4]);
}

#[test]
fn a_proof_that_rests_on_sessions_has_the_writes_of_what_it_reads() {
    for check in ["sequential", "causal"] {
        let back = ["0 write 1", "1 read 1", "1 write 2", "2 read 2", "2 read 1"];
        assert_eq!(proof(check, &back).ops, [0, 1, 2, 3, 4], "{check}");
    }
}

#[test]
fn the_lost_writes_of_a_register_are_counted() {
    let story = |end: &[&str]| {
        proof("linearizability", &[&["0 write 1", "0 write 2", "0 cas [2 3]", "0 write 4"], end].concat())
            .story
    };
    assert!(story(&["1 read 1"]).contains("3 acknowledged writes are missing"));
    assert!(story(&["1 read nil"]).contains("4 acknowledged writes are missing"));
    for end in
        [&["1 read 1", "1 read 4"][..], &["<2 read 4", "1 read 1", ">2 read 4"], &["1 read 9"], &["1 read 3"]]
    {
        assert!(!story(end).contains("are missing"), "{end:?}");
    }
}
