//! An operation has an input and an output, which are the same whichever reader reads a run.

use std::path::Path;

use histories::history::calls::Calls;
use histories::history::import::{self, Options};
use histories::history::{History, Outcome, Value, reader};
use proptest::prelude::*;
use serde_json::{Value as Json, json};

use crate::tiers::seeded;

/// A run with these events of clients.
fn run(events: impl IntoIterator<Item = Json>) -> String {
    let first = json!({"process": "nemesis", "type": "info", "f": "run", "value": {"nodes": ["A"], "checks": {"set": "required"}}});
    let line = |(index, event): (usize, Json)| {
        format!("{{\"index\":{index},\"time\":{index},{}\n", &event.to_string()[1..])
    };
    std::iter::once(first).chain(events).enumerate().map(line).collect()
}

fn event(process: u64, kind: &str, f: &str, value: &Json) -> Json {
    json!({"process": process, "type": kind, "f": f, "key": "k", "value": value, "node": "A"})
}

fn read(text: &str) -> History {
    reader::read_from(text.as_bytes(), Path::new("run")).unwrap()
}

#[test]
fn a_completion_does_not_replace_the_input() {
    let nil = Json::Null;
    for (f, invoked, kind, completed, expected) in [
        ("add", json!(1), "ok", nil.clone(), json!([1, null])),
        ("add", json!(7), "ok", json!(3), json!([7, 3])),
        ("add", json!(7), "info", json!(3), json!([7, null])),
        ("cas", json!([1, 2]), "ok", json!(true), json!([[1, 2], true])),
        ("cas", json!([1, 2]), "fail", json!([1, 2]), json!([[1, 2], null])),
        (
            "txn",
            json!([["r", "x", null]]),
            "ok",
            json!([["r", "x", 4]]),
            json!([[["r", "x", null]], [["r", "x", 4]]]),
        ),
        ("read", nil.clone(), "ok", json!({"b": [1.0], "a": 2}), json!([null, {"a": 2, "b": [1]}])),
        ("read", json!("placeholder"), "ok", json!(5), json!([null, 5])),
        ("read", json!("placeholder"), "ok", nil.clone(), json!([null, null])),
        ("write", json!(3), "ok", json!("stored"), json!([3, 3])),
        ("delete", nil.clone(), "ok", nil.clone(), json!([null, null])),
    ] {
        let history = read(&run([event(0, "invoke", f, &invoked), event(0, kind, f, &completed)]));
        let op = &history.ops[0];
        assert_eq!(
            json!([op.input().to_json(), op.output().to_json()]),
            expected,
            "{f} {invoked} {kind} {completed}"
        );
        assert_eq!(op.shown_entries(), [], "an output is no entry of a log");
    }
}

#[test]
fn an_open_operation_can_succeed() {
    let mut op = read(&run([event(0, "invoke", "add", &json!(7))])).ops.remove(0);
    assert_eq!((op.outcome, op.input(), op.output()), (Outcome::Info, &Value::int(7), &Value::Nil));
    op.succeed(Value::int(1));
    assert_eq!((op.outcome, op.input(), op.output()), (Outcome::Ok, &Value::int(7), &Value::int(1)));
}

#[test]
fn a_set_is_judged_by_what_was_added_whatever_an_add_answers() {
    for answer in [Json::Null, json!(1)] {
        let verdict = |shown: Json| {
            let add =
                |element: i64| [event(0, "invoke", "add", &json!(element)), event(0, "ok", "add", &answer)];
            let shows = [event(0, "invoke", "read", &Json::Null), event(0, "ok", "read", &shown)];
            checks::find("set").unwrap().check(&read(&run([add(5), add(6), shows].concat()))).verdict.name()
        };
        assert_eq!(
            [json!([5, 6]), json!([5]), json!([1, 5, 6])].map(verdict),
            ["valid", "invalid", "invalid"],
            "{answer}"
        );
    }
}

fn any_value() -> impl Strategy<Value = Json> {
    let values = json!([null, null, false, 0, 1, -7, 2.0, 0.1, u64::MAX, "a", "\"\né", [], [1, 2], {"b": [null], "a": 1.0}]);
    prop::sample::select(values.as_array().unwrap().clone())
}

fn any_events() -> impl Strategy<Value = Vec<Json>> {
    let f = prop::sample::select(
        &["read", "strong-read", "session-read", "write", "delete", "add", "cas", "publish", "status"][..],
    );
    let kind = prop::sample::select(&["ok", "ok", "fail", "info"][..]);
    let error = prop::sample::select(&[None, Some("timeout"), Some("version Mismatch")][..]);
    prop::collection::vec((0..3_usize, f, kind, any_value(), error, 0..3), 0..24).prop_map(|steps| {
        let mut open = [None; 3];
        let step = |(process, f, kind, value, error, key)| {
            let slot: &mut Option<(&str, i32)> = &mut open[process];
            let (kind, (f, key)) =
                slot.take().map_or_else(|| ("invoke", *slot.insert((f, key))), |open| (kind, open));
            let mut event = event(process as u64, kind, f, &value);
            event["key"] = json!((key > 0).then(|| format!("k{key}")));
            if let Some(error) = error {
                event["error"] = json!(error);
            }
            event
        };
        steps.into_iter().map(step).collect()
    })
}

/// All that the checks see, without the ids of the tables.
fn seen(calls: &Calls) -> Vec<String> {
    let seen = calls.calls.iter().map(|call| {
        let values = [call.input, call.output].map(|id| calls.values.get(id));
        let key = &calls.keys[call.key as usize];
        format!("{:?}", (call.process, calls.name(call), key, values, call.invoke, call.ret, call.outcome))
    });
    seen.collect()
}

#[test]
fn a_run_gives_the_same_calls_as_a_foreign_file() {
    proptest!(seeded(300), |(events in any_events(), cut in 0..30_usize, padding in 0..2_usize)| {
        let mut text = run(events).into_bytes();
        // A kill may tear the last line, and a power failure leave NUL bytes in place of its end.
        if text.trim_ascii_end().contains(&b'\n') {
            text.truncate(text.len() - cut);
        }
        text.extend(vec![0; 9 * padding]);
        let history = reader::read_from(&text[..], Path::new("run")).unwrap();
        let imported = import::read_from(&text[..], Path::new("run"), Options::default()).unwrap();
        prop_assert_eq!(seen(&Calls::from_history(&history).unwrap()), seen(&imported));
        prop_assert_eq!(history.torn, !imported.notes.is_empty());
    });
}

#[test]
fn an_event_may_be_longer_than_the_buffer() {
    let long = Json::from_iter(0..40_000);
    let reads = (0..3).flat_map(|_| [event(0, "invoke", "read", &Json::Null), event(0, "ok", "read", &long)]);
    let text = run(reads);
    let history = read(&text);
    assert_eq!(history.ops[2].output().to_json(), long);
    let imported = import::read_from(text.as_bytes(), Path::new("run"), Options::default()).unwrap();
    assert_eq!(seen(&imported), seen(&Calls::from_history(&history).unwrap()));
}
