//! Models written in Rust that speak the protocol, against a brute-force oracle and against the built-in register.

use std::collections::{HashSet, VecDeque};
use std::path::Path;
use std::time::Duration;

use serde_json::{Value as Json, json};

use super::*;
use crate::generate::{GeneratorConfig, generate};
use crate::models::Model;
use crate::{Verdict, Violation, operations};
use histories::history::calls::ValueId;
use histories::history::{Value, import, reader};
use histories::seed::Rng;

type Step = fn(&Json, &Json) -> Vec<Json>;

/// A model in this process. `reply` makes the line for a list of (state, operation).
struct Local<R> {
    lines: VecDeque<String>,
    reply: R,
    sent: usize,
}

impl<R: FnMut(Vec<(&Json, &Json)>) -> String> Dialogue for Local<R> {
    fn send(&mut self, line: &str) -> Result<(), String> {
        let pairs: Vec<(Json, Vec<Json>)> = serde_json::from_str(line).unwrap();
        let questions = pairs.iter().flat_map(|(op, states)| states.iter().map(move |state| (state, op)));
        self.lines.push_back((self.reply)(questions.collect()));
        self.sent += 1;
        Ok(())
    }

    fn receive(&mut self) -> Result<String, String> {
        self.lines.pop_front().ok_or_else(|| "the model ended".to_owned())
    }
}

fn replying<R: FnMut(Vec<(&Json, &Json)>) -> String>(first: &str, reply: R) -> Local<R> {
    Local { lines: VecDeque::from([first.to_owned()]), reply, sent: 0 }
}

fn model(
    first: &str,
    mut step: impl FnMut(&Json, &Json) -> Vec<Json>,
) -> Local<impl FnMut(Vec<(&Json, &Json)>) -> String> {
    replying(first, move |questions| {
        Json::from_iter(questions.into_iter().map(|(state, op)| step(state, op))).to_string()
    })
}

fn judged(calls: &Calls, mut model: impl Dialogue) -> Result<CheckResult, Mistake> {
    of_operations(calls, &CheckOptions::default(), &mut model, true)
}

const PLAIN: &str = r#"{"initial": null}"#;
const DECLARED: &str = r#"{"initial": null, "read_only": ["read"], "overwrites": ["write"]}"#;

fn register(state: &Json, op: &Json) -> Vec<Json> {
    let (fits, next) = match op["f"].as_str().unwrap() {
        "write" => (true, &op["input"]),
        "cas" => (*state == op["input"][0], &op["input"][1]),
        _ => (op["type"] == "info" || op["output"] == *state, state),
    };
    Vec::from_iter(fits.then(|| next.clone()))
}

/// A dial with names that the built-in models take for something else: `read` turns it and returns where it was, `cas` moves it by
/// one or two without telling, `snapshot` shows whether it is even, and `write` sets it. `% modulus` keeps the states few.
fn dial(state: &Json, op: &Json, modulus: i64) -> Vec<Json> {
    let (at, by) = (state["at"].as_i64().unwrap(), op["input"].as_i64().unwrap_or(0));
    let (output, next) = match op["f"].as_str().unwrap() {
        "read" => (json!(at), vec![at + by]),
        "cas" => (json!(null), vec![at + 1, at + 2]),
        "snapshot" => (json!(at % 2 == 0), vec![at]),
        _ => (json!(null), vec![by]),
    };
    // The order of the members changes with the way to the state.
    let state = |at: i64| match by % 2 {
        0 => json!({"at": at % modulus, "of": "dial"}),
        _ => json!({"of": "dial", "at": at % modulus}),
    };
    next.into_iter().filter(|_| op["type"] == "info" || op["output"] == output).map(state).collect()
}

/// Random operations on a dial by three clients, with mostly plausible outputs.
fn dialled(rng: &mut Rng, step: Step, initial: &Json, functions: &[&str]) -> Calls {
    let (mut calls, mut state) = (Calls::new(), initial.clone());
    let mut open: [Option<usize>; 3] = [None; 3];
    for position in 0..rng.between(6, 18) as u32 {
        let process = rng.below(3) as usize;
        let Some(at) = open[process].take() else {
            let f = calls.function(rng.pick(functions).unwrap());
            let input = calls.values.intern(Value::int(rng.below(4) as i64));
            let (process, output, outcome) = (process as u32, ValueId::NIL, Outcome::Info);
            open[process as usize] = Some(calls.calls.len());
            calls.calls.push(Call {
                process,
                key: 0,
                input,
                output,
                invoke: position,
                ret: OPEN,
                f,
                outcome,
            });
            continue;
        };
        let call = calls.calls[at];
        let now = state["at"].as_i64().unwrap() + i64::from(rng.below(4) == 0);
        let output = match calls.name(&call) {
            "read" => Value::int(now),
            "snapshot" => Value::Bool(now % 2 == 0),
            _ => Value::Nil,
        };
        let outcome =
            [Outcome::Info, Outcome::Fail].get(rng.below(10) as usize).copied().unwrap_or(Outcome::Ok);
        if outcome != Outcome::Fail {
            state = rng.pick(&step(&state, &shown(&calls, &call))).unwrap().clone();
        }
        let output = if outcome == Outcome::Ok { calls.values.intern(output) } else { ValueId::NIL };
        let ret = if outcome == Outcome::Info { OPEN } else { position };
        calls.calls[at] = Call { output, outcome, ret, ..call };
    }
    calls
}

fn shown(calls: &Calls, call: &Call) -> Json {
    let [input, output] = [call.input, call.output].map(|id| calls.values.get(id).to_json());
    let kind = if call.outcome == Outcome::Ok { "ok" } else { "info" };
    json!({"f": calls.name(call), "input": input, "output": output, "type": kind})
}

fn is_linearizable(calls: &Calls, step: Step, initial: &Json) -> bool {
    !states_at(OPEN, calls, step, initial).is_empty()
}

/// The definition: tries every order that respects real time, and every next state. It leaves out the operation that completes
/// at the position `now`.
fn states_at(now: u32, calls: &Calls, step: Step, initial: &Json) -> Vec<Json> {
    let counts =
        |call: &&Call| call.outcome == Outcome::Info || call.outcome == Outcome::Ok && call.ret != now;
    let ops: Vec<_> = calls.calls.iter().filter(counts).collect();
    let (mut left, mut seen, mut found) = (vec![(initial.clone(), 0_u32)], HashSet::new(), Vec::new());
    while let Some((state, done)) = left.pop() {
        let pending = || ops.iter().enumerate().filter(|(at, _)| done & 1 << at == 0);
        let first_end = pending().map(|(_, call)| call.ret).fold(now, u32::min);
        found.extend((first_end == now).then(|| state.clone()));
        if first_end == OPEN {
            break;
        }
        for (at, call) in pending().filter(|(_, call)| call.invoke < first_end) {
            let next = step(&state, &shown(calls, call)).into_iter().map(|next| (next, done | 1 << at));
            left.extend(next.filter(|(next, done)| seen.insert((Value::from_json(next), *done))));
        }
    }
    found
}

/// Whether a story that claims to have all states at the completion of its operation has them.
fn has_all_states(violation: &Violation, calls: &Calls, step: Step, initial: &Json) -> bool {
    let story = &violation.story;
    let is_told =
        |state: &Json| [',', '}'].iter().any(|end| story.contains(&format!("\"at\":{}{end}", state["at"])));
    let is_named = |call: &&Call| {
        violation.ops.contains(&call.invoke.into()) && story.starts_with(&format!("p{}'s", call.process))
    };
    let now = calls.calls.iter().rfind(is_named).unwrap().ret;
    !story.contains(" only ")
        || story.contains('…')
        || story.contains("or what")
        || states_at(now, calls, step, initial).iter().all(is_told)
}

/// The history in which the outcome of each `ok` operation but these is unknown.
fn alone(calls: &Calls, proof: &[u64]) -> Calls {
    let mut calls = calls.clone();
    let others = calls.calls.iter_mut().filter(|call| !proof.contains(&call.invoke.into()));
    for call in others.filter(|call| call.outcome == Outcome::Ok) {
        (call.outcome, call.ret, call.output) = (Outcome::Info, OPEN, ValueId::NIL);
    }
    calls
}

fn is_minimal(violation: &Violation) -> bool {
    violation.details.as_ref().unwrap().minimal
}

#[test]
fn an_odd_model_gives_the_verdicts_and_proofs_of_brute_force() {
    let initial = json!({"at": 0, "of": "dial"});
    let (few, many): (Step, Step) = (|state, op| dial(state, op, 5), |state, op| dial(state, op, i64::MAX));
    let declared = json!({"initial": initial, "read_only": ["snapshot"], "overwrites": ["write"]});
    let all = ["read", "snapshot", "write", "cas"];
    for (case, (step, first, functions)) in [
        (few, json!({"initial": initial}), &all[..]),
        (few, json!({"initial": initial}), &all[..3]),
        (many, json!({"initial": initial}), &all[..]),
        (many, declared.clone(), &all[..]),
        (many, declared, &all[..3]),
    ]
    .into_iter()
    .enumerate()
    {
        let (mut valid, mut invalid) = (0, 0);
        for seed in 0..120 {
            let calls = dialled(&mut Rng::new(seed, "dial"), step, &initial, functions);
            let result = judged(&calls, model(&first.to_string(), step)).unwrap();
            let is_legal = is_linearizable(&calls, step, &initial);
            assert_eq!(result.verdict != Verdict::Invalid, is_legal, "case {case}, seed {seed}");
            valid += usize::from(result.verdict == Verdict::Valid);
            let Some(violation) = result.violations.first() else { continue };
            invalid += 1;
            assert!(
                has_all_states(violation, &calls, step, &initial),
                "case {case}, seed {seed}: {violation:?}"
            );
            assert!(
                !is_linearizable(&alone(&calls, &violation.ops), step, &initial),
                "case {case}, seed {seed}"
            );
            for spared in violation.ops.iter().filter(|_| is_minimal(violation)) {
                let fewer: Vec<u64> = violation.ops.iter().copied().filter(|op| op != spared).collect();
                assert!(is_linearizable(&alone(&calls, &fewer), step, &initial), "case {case}, seed {seed}");
            }
        }
        assert!(valid > 30 && invalid > 10, "case {case}: {valid} valid, {invalid} invalid");
    }
}

#[test]
fn a_register_gives_the_built_in_verdict() {
    let built_in = |calls: &Calls| {
        let mut calls = calls.clone();
        calls.calls.retain(|call| call.outcome != Outcome::Fail);
        let options = CheckOptions { model: Some(Model::EtcdCasRegister), ..CheckOptions::default() };
        LINEARIZABILITY.judge(&calls, &options).unwrap().verdict
    };
    let mut invalid = 0;
    for seed in 0..48 {
        let calls = generate(&GeneratorConfig {
            keys: 1 + seed as u32 / 8 % 2,
            unknown_percent: 8,
            values: (seed & 1 == 0).then_some(4),
            cas_percent: 20,
            stale: seed & 2 == 0,
            ..GeneratorConfig::register(150, 4, seed)
        });
        let result = judged(&calls, model(if seed & 4 == 0 { PLAIN } else { DECLARED }, register)).unwrap();
        assert_eq!(result.verdict, built_in(&calls), "seed {seed}");
        for violation in &result.violations {
            assert_eq!(built_in(&alone(&calls, &violation.ops)), Verdict::Invalid, "seed {seed}");
            invalid += 1;
        }
    }
    assert!(invalid > 12, "{invalid}");
}

#[test]
fn steps_are_asked_for_in_few_lines() {
    for (values, first, most) in [(Some(5), PLAIN, 8), (None, DECLARED, 60)] {
        let calls =
            generate(&GeneratorConfig { values, cas_percent: 20, ..GeneratorConfig::register(3_000, 5, 1) });
        let mut model = model(first, register);
        let result = of_operations(&calls, &CheckOptions::default(), &mut model, true).unwrap();
        assert!(result.verdict == Verdict::Valid && model.sent <= most, "{} lines: {result:?}", model.sent);
    }
}

/// The events of operations that follow each other: (function, key, input, outcome, output).
fn events(ops: &[(&str, &str, Json, &str, Json)]) -> Vec<Json> {
    let both = |(process, (f, key, input, outcome, output)): (usize, &(&str, &str, Json, &str, Json))| {
        let node = ["A", "B"][process % 2];
        [("invoke", input), (*outcome, output)].map(
            |(kind, value)| json!({"process": process, "type": kind, "f": f, "key": key, "value": value, "node": node}),
        )
    };
    ops.iter().enumerate().flat_map(both).collect()
}

fn foreign(ops: &[(&str, &str, Json, &str, Json)]) -> Calls {
    let text: String = events(ops).iter().map(|event| format!("{event}\n")).collect();
    import::read_verbatim(text.as_bytes(), Path::new("h.jsonl"), import::Options::default(), None).unwrap().0
}

fn seat(state: &Json, op: &Json) -> Vec<Json> {
    let next = if state.is_null() { &op["input"] } else { state };
    Vec::from_iter((op["type"] == "info" || op["output"] == state.is_null()).then(|| next.clone()))
}

#[test]
fn a_violation_of_a_run_has_nodes_states_and_its_own_diagram() {
    let sold = |buyer: u64| ("reserve", "s4", json!(buyer), "ok", json!(true));
    let first = json!({"process": "nemesis", "type": "info", "f": "run", "value": {"nodes": ["A", "B"]}});
    let line = |(index, event): (usize, Json)| {
        format!("{{\"index\":{index},\"time\":{index},{}\n", &event.to_string()[1..])
    };
    let text: String =
        [first].into_iter().chain(events(&[sold(17), sold(93)])).enumerate().map(line).collect();
    let history = reader::read_from(text.as_bytes(), Path::new("run")).unwrap();
    let result =
        of_run(&Run::new(&history), &CheckOptions::default(), &mut model(PLAIN, seat), true).unwrap();
    let [violation] = &result.violations[..] else { panic!("{result:?}") };
    assert_eq!((violation.key.as_deref(), &violation.ops[..]), (Some("s4"), &[1, 3][..]));
    assert_eq!(violation.nodes, ["B"]);
    assert_eq!(
        violation.story,
        "p1's reserve 93 of \"s4\", which returned true, fits no order: when it completed the model's state could \
         only be 17, whatever the order of the other operations"
    );
    let expected = "\
p0  ├─ reserve 17 → true ─┤
p1                          ├─ reserve 93 → true ─┤
=                         17                      ✗ 17";
    assert_eq!(violation.diagram.as_ref().unwrap().text, expected);
    let options = CheckOptions { model: Some(Model::Register), ..CheckOptions::default() };
    assert_eq!(operations::picture(&Calls::from_history(&history).unwrap(), &options, violation, 80), None);
}

#[test]
fn keys_are_one_object_or_each_their_own() {
    let calls = foreign(&["s1", "s2"].map(|key| ("reserve", key, json!(1), "ok", json!(true))));
    for (by_key, verdict) in [(true, Verdict::Valid), (false, Verdict::Invalid)] {
        let step = |state: &Json, op: &Json| {
            assert_eq!(op.get("key").is_some(), !by_key);
            seat(state, op)
        };
        let result =
            of_operations(&calls, &CheckOptions::default(), &mut model(PLAIN, step), by_key).unwrap();
        assert_eq!(result.verdict, verdict);
        assert!(
            result.violations.iter().all(|found| found
                .diagram
                .as_ref()
                .unwrap()
                .text
                .contains("reserve s2 1"))
        );
    }
}

#[test]
fn a_refusal_is_shown_to_the_model_whatever_its_name() {
    let calls = foreign(&[("lock", "k", json!(1), "ok", json!(false))]);
    assert_eq!(judged(&calls, model(PLAIN, seat)).unwrap().verdict, Verdict::Invalid);
}

fn stale() -> Calls {
    let write = |value: u64| ("write", "k", json!(value), "ok", json!(value));
    foreign(&[write(1), write(2), ("read", "k", json!(null), "ok", json!(1))])
}

#[test]
fn nothing_is_valid_without_a_look() {
    let reason = |result: Result<CheckResult, Mistake>| {
        result.ok().filter(|result| result.verdict == Verdict::Unknown).unwrap().reason.unwrap()
    };
    let lazy = judged(&stale(), model(PLAIN, |state, _| vec![state.clone()]));
    assert_eq!(lazy.as_ref().ok().unwrap().why_unknown, None);
    assert!(reason(lazy).starts_with("the model accepted each completed operation"));
    let unfinished =
        foreign(&["info", "fail"].map(|outcome| ("cas", "k", json!([1, 2]), outcome, json!([1, 2]))));
    for calls in [unfinished, Calls::new()] {
        assert!(reason(judged(&calls, model(PLAIN, register))).starts_with("no operation succeeded"));
    }
    let options = CheckOptions { budget: Budget::new(Duration::ZERO, 1 << 30), ..CheckOptions::default() };
    let late = of_operations(&stale(), &options, &mut model(PLAIN, register), true);
    assert_eq!(late.as_ref().ok().unwrap().why_unknown, Some(crate::WhyUnknown::GivenUp));
    assert!(reason(late).contains("was used up"));
}

#[test]
fn null_is_an_empty_list_as_go_prints_it() {
    let first = r#"{"initial": null, "read_only": null, "overwrites": null}"#;
    let go = replying(first, |questions| {
        Json::from_iter(questions.into_iter().map(|(state, op)| register(state, op)))
            .to_string()
            .replace("[]", "null")
    });
    assert_eq!(judged(&stale(), go).unwrap().verdict, Verdict::Invalid);
}

#[track_caller]
fn assert_mistake(result: Result<CheckResult, Mistake>, words: &str) {
    let Mistake(said) = result.unwrap_err();
    assert!(said.contains(words) && said.len() < 2000 && !said.contains(char::is_control), "{said}");
}

#[test]
fn nonsense_is_a_mistake() {
    for (first, words) in [
        ("starting\x1b[2J", "first line is `starting\\u{1b}[2J`"),
        ("[null]", "not an object"),
        ("{}", "missing field `initial`"),
        (r#"{"initial": 0, "readonly": []}"#, "unknown field `readonly`"),
        (r#"{"initial": 0, "read_only": ["a"], "overwrites": ["a"]}"#, "`a` in both"),
    ] {
        assert_mistake(judged(&stale(), model(first, register)), words);
    }
    for (reply, words) in
        [("[1,2,null]", "a list of next states"), ("[[]]", "1 answer to a line of 3 questions")]
    {
        assert_mistake(judged(&stale(), replying(PLAIN, |_| reply.to_owned())), words);
    }
    let deep = format!("[[{}{}],[],[]]", "[".repeat(5_000), "]".repeat(5_000));
    assert_mistake(judged(&stale(), replying(PLAIN, |_| deep.clone())), "nested more than 100 deep");
    let huge = model(PLAIN, |_, _| vec![json!("x".repeat(1 << 20))]);
    assert_mistake(judged(&stale(), huge), "expected at most 1048576");
    assert_mistake(
        judged(&stale(), model(PLAIN, |_, _| (0..5000).map(Json::from).collect())),
        "5000 next states",
    );
}

#[test]
fn a_model_that_contradicts_itself_causes_no_violation() {
    for values in [Some(3), None] {
        let config = GeneratorConfig { values, unknown_percent: 20, ..GeneratorConfig::register(400, 3, 2) };
        let calls = generate(&config);
        assert_eq!(judged(&calls, model(DECLARED, register)).unwrap().verdict, Verdict::Valid);
        let mut own = Json::Null;
        let keeps_a_state = |_: &Json, op: &Json| {
            let next = register(&own, op);
            own = next.first().unwrap_or(&own).clone();
            next
        };
        assert_mistake(judged(&calls, model(PLAIN, keeps_a_state)), "may depend only on the state");
        let needs_an_output =
            |state: &Json, op: &Json| if op["type"] == "ok" { register(state, op) } else { vec![] };
        assert_mistake(judged(&calls, model(PLAIN, needs_an_output)), "if its outcome is unknown");
        let reads = r#"{"initial": null, "read_only": ["write"]}"#;
        assert_mistake(judged(&calls, model(reads, register)), "in `read_only`");
        let overwrites = r#"{"initial": null, "overwrites": ["read"]}"#;
        assert_mistake(judged(&calls, model(overwrites, register)), "in `overwrites`");
    }
    let sum = |state: &Json, op: &Json| match op["f"] == "write" {
        true => vec![json!(state.as_i64().unwrap_or(0) + op["input"].as_i64().unwrap())],
        false => register(state, op),
    };
    assert_mistake(judged(&stale(), model(DECLARED, sum)), "whose next state is always the same");
}
