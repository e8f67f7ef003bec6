use std::collections::BTreeSet;
use std::path::Path;

use histories::history::Outcome;
use histories::history::reader;
use serde_json::{Value as Json, json};

use super::*;
use crate::{Generator, Invoke, Settings, Turn};

fn declaration(operations: &[(&str, Draw)]) -> Declaration {
    let each = |(name, input): &(&str, Draw)| Operation { input: input.clone(), ..Operation::named(name) };
    Declaration { operations: operations.iter().map(each).collect(), ..Declaration::default() }
}

fn input(generator: &mut dyn Generator, op: &'static OpSpec, key: &str, number: u64) -> Json {
    generator.next(Turn::new(op, key.into(), number)).input.to_json()
}

#[test]
fn equal_declarations_share_a_load_and_large_ones_have_none() {
    let load = |input| declaration(&[("reserve", input)]).load();
    assert!(std::ptr::eq(load(Draw::Unique).unwrap(), load(Draw::Unique).unwrap()));
    assert!(!load(Draw::None).unwrap().spec("reserve").has_input());
    assert!(load(Draw::Constant("x".repeat(MAX_DECLARATION_BYTES).into())).is_none());
}

#[test]
fn an_input_depends_only_on_the_seed_and_its_turn() {
    let parts =
        vec![Draw::Between(-1, 1), Draw::OneOf(vec![json!("a"), json!([1])]), Draw::Constant(json!("17"))];
    let load = declaration(&[("move", Draw::List(parts))]).load().unwrap();
    let inputs = |seed, step| -> Vec<String> {
        let mut generator = load.generator_of(&Settings { seed, ..Settings::default() });
        (0..200)
            .step_by(step)
            .map(|number| input(&mut *generator, load.ops[0], "k1", number).to_string())
            .collect()
    };
    assert_eq!(inputs(1, 2), inputs(1, 1).into_iter().step_by(2).collect::<Vec<_>>());
    assert_ne!(inputs(1, 1), inputs(2, 1));
    let all = [-1, 0, 1].into_iter().flat_map(|it| [json!([it, "a", "17"]), json!([it, [1], "17"])]);
    assert_eq!(BTreeSet::from_iter(inputs(1, 1)), all.map(|json| json.to_string()).collect());
}

#[test]
fn no_unique_number_occurs_twice_in_set_up_load_and_end() {
    let mut declared =
        declaration(&[("pair", Draw::List(vec![Draw::Unique; 2])), ("all", Draw::List(vec![Draw::Unique]))]);
    declared.operations[1].has_key = false;
    (declared.setup, declared.end) = (vec!["all".into(), "pair".into()], vec!["pair".into()]);
    let (load, settings, keys) = (declared.load().unwrap(), Settings::default(), ["k1".into(), "k2".into()]);
    let mut all = load.setup_of(&settings, &keys);
    assert_eq!(
        Vec::from_iter(all.iter().map(|it| format!("{} {}", it.op.name, it.key))),
        ["all ", "pair k1", "pair k2"]
    );
    let mut generator = load.generator_of(&settings);
    all.extend((1..=50).map(|number| generator.next(Turn::new(load.ops[0], "k1".into(), number))));
    all.extend([(); 2].iter().flat_map(|()| load.final_ops_of(&settings, &keys, load.ops)));
    let numbers: BTreeSet<Value> = all.iter().flat_map(|invoke| invoke.input.items().unwrap()).collect();
    assert_eq!(numbers.len(), 5 + 100 + 8);
}

#[test]
fn an_earlier_value_is_one_that_may_be_in_force_on_the_key() {
    let earlier = Draw::List(vec![Draw::InputOf("reserve".into()), Draw::OutputOf("reserve".into())]);
    let load = declaration(&[("reserve", Draw::Unique), ("cancel", earlier)]).load().unwrap();
    let settings = Settings::default();
    let [mut one, mut other] = [(); 2].map(|()| load.generator_of(&settings));
    let mut drawn = |key| -> Vec<String> {
        histories::sorted((1..50).map(|number| input(&mut *other, load.ops[1], key, number).to_string()))
    };
    assert_eq!(drawn("k1"), ["[null,null]"]);
    for (number, outcome) in
        (1..).zip([Outcome::Ok, Outcome::Info, Outcome::Ok, Outcome::Fail, Outcome::Info])
    {
        let asked = Invoke::new(load.ops[0], &"k1".into(), Value::int(number));
        one.completed(&asked, outcome, &Value::int(-number));
    }
    assert_eq!(drawn("k1"), ["[3,-3]", "[5,-3]"]);
    assert_eq!(drawn("k2"), ["[null,null]"]);
}

#[test]
fn a_history_keeps_inputs_and_outputs_whatever_the_names() {
    let names =
        ["reserve", "write", "publish", "broadcast", "read", "history", "cas", "txn", "add", "delete"];
    let values =
        [json!(null), json!(17), json!("17"), json!(false), json!([]), json!([[1]]), json!({"value": 1})];
    let declared = declaration(&names.map(|name| (name, Draw::Unique)));
    let run = json!({"nodes": ["A"], "load": "custom", "custom": declared.to_json()});
    let mut events = vec![json!({"process": "nemesis", "type": "info", "f": "run", "value": run})];
    let pairs = || values.iter().flat_map(|input| values.iter().map(move |output| (input, output)));
    let cases: Vec<_> = names.iter().flat_map(|f| pairs().map(move |pair| (f, pair))).collect();
    for (f, (input, output)) in &cases {
        events.push(json!({"process": 0, "type": "invoke", "f": f, "key": "k1", "value": input}));
        events.push(json!({"process": 0, "type": "ok", "f": f, "key": "k1", "value": output}));
    }
    let line = |(index, mut event): (usize, Json)| {
        (event["index"], event["time"]) = (index.into(), index.into());
        format!("{event}\n")
    };
    let text: String = events.into_iter().enumerate().map(line).collect();
    let record = reader::read_from(text.as_bytes(), Path::new("history.jsonl")).unwrap();
    assert_eq!((crate::of(&record).custom, record.ops.len()), (Some(&declared), cases.len()));
    assert!(crate::spec_in(crate::of(&record), "read").mutates());
    for (op, (f, (input, output))) in record.ops.iter().zip(cases) {
        assert_eq!((&op.input().to_json(), &op.output().to_json()), (input, output), "{f}");
        assert_eq!(op.shown_entries(), [], "{f}");
    }
}
