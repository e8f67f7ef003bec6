//! A load that the harness does not know, to show that a `Load` is all it needs to know.

use std::time::Duration;

use clients::load::{self, LoadSpec};
use histories::history::{Outcome, Value};
use loads::register::{READ, WRITE};
use loads::{Generator, Invoke, Load, Turn};
use serde_json::{Value as Json, json};

use crate::load::{Stage, spec};
use crate::serve::{PATIENT, answering, http, lab2, nobody};

/// Writes one more than it has read.
#[derive(Debug)]
struct Incrementer(Option<Invoke>);

impl Generator for Incrementer {
    fn next(&mut self, turn: Turn) -> Invoke {
        self.0.take().unwrap_or_else(|| Invoke::new(&READ, &turn.key, Value::Nil))
    }

    fn completed(&mut self, asked: &Invoke, outcome: Outcome, output: &Value) {
        if outcome == Outcome::Ok && !asked.op.mutates() {
            self.0 =
                Some(Invoke::new(&WRITE, &asked.key, Value::int(output.plain().parse::<i64>().unwrap() + 1)));
        }
    }
}

static INCREMENTS: Load = Load {
    name: "increments",
    ops: &[&READ, &WRITE],
    setup: |keys| keys.iter().map(|key| Invoke::new(&WRITE, key, Value::int(0))).collect(),
    generator: |_| Box::new(Incrementer(None)),
    ..Load::DEFAULT
};

fn stage(nodes: &[std::net::SocketAddr]) -> Stage {
    let spec = LoadSpec { kind: &INCREMENTS, keys: 2, ..spec(1, 0.0) };
    Stage::speaking(lab2(), &spec, nodes, PATIENT, None)
}

/// The members `names` of each completion.
fn completions(stage: &Stage, names: &[&str]) -> Vec<Json> {
    let ends = stage.events().into_iter().filter(|event| event["type"] != "invoke");
    ends.map(|event| names.iter().map(|name| event[*name].clone()).collect()).collect()
}

#[tokio::test]
async fn a_generator_sees_results() {
    let stage = stage(&[answering(http(200, r#"{"value":17}"#))]);
    stage.perform(4).await;
    let [read, write] = [json!(["read", 17]), json!(["write", 18])];
    assert_eq!(completions(&stage, &["f", "value"])[..4], [read.clone(), write.clone(), read, write]);
}

#[tokio::test]
async fn the_set_up_goes_on_to_a_node_that_performs_it() {
    let stage = stage(&[nobody(), answering(http(200, "{}"))]);
    assert_eq!(load::set_up(&stage.plan, &stage.targets, PATIENT).await, Ok(()));
    let expected = ["k1", "k2"].map(|key| [json!([key, "A", "fail"]), json!([key, "B", "ok"])]).concat();
    assert_eq!(completions(&stage, &["key", "node", "type"]), expected);
}

#[tokio::test]
async fn a_set_up_of_unknown_outcome_is_not_repeated() {
    for (node, within) in [(answering(http(500, "no disk")), PATIENT), (nobody(), Duration::ZERO)] {
        let stage = stage(&[node]);
        let why = load::set_up(&stage.plan, &stage.targets, within).await.unwrap_err();
        assert!(why.starts_with("the load could not be set up: `write` did not succeed ("), "{why}");
        assert_eq!(completions(&stage, &["f"]).len(), 1);
    }
}
