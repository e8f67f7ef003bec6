//! The checks that compare operations directly: of echoes, counters, logs with offsets, transactions and availability.

mod kafka;
mod kafka_oracle;
mod majority;
mod oracles;
mod service;
mod transactions;

use checks::{CheckResult, Verdict};
use serde_json::{Value as Json, json};

use crate::build::{Build, history};

/// An operation with its times in ms. The load lasts until 1000, and the nodes are read from then on.
#[derive(Clone, Debug)]
struct Asked {
    process: u64,
    node: &'static str,
    f: &'static str,
    key: Option<&'static str>,
    input: Json,
    outcome: &'static str,
    output: Json,
    times: [u64; 2],
}

/// A successful operation of a process of its own, which takes 5 ms.
fn ok(ms: u64, node: &'static str, f: &'static str, input: Json, output: Json) -> Asked {
    Asked { process: ms, node, f, key: None, input, outcome: "ok", output, times: [ms, ms + 5] }
}

impl Asked {
    fn ends(self, outcome: &'static str) -> Self {
        Self { outcome, output: Json::Null, ..self }
    }
}

fn with(build: Build, ops: &[Asked]) -> Build {
    let build = build.event(1001, "phase", None, "\"settle\"").event(100_000, "phase", None, "\"done\"");
    let build = ["A", "B", "C"].iter().fold(build, |build, node| build.event(0, "ready", Some(node), "{}"));
    ops.iter().fold(build, |build, op| {
        let event = |kind: &str, value: &Json| {
            let Asked { process, node, f, key, .. } = op;
            let event =
                json!({"process": process, "node": node, "f": f, "key": key, "type": kind, "value": value});
            let text = event.to_string();
            text[1..text.len() - 1].to_owned()
        };
        build.raw(op.times[0], &event("invoke", &op.input)).raw(op.times[1], &event(op.outcome, &op.output))
    })
}

fn run(ops: &[Asked]) -> Build {
    with(history("disk"), ops)
}

/// The kinds of its violations, or else its verdict.
fn found(result: &CheckResult) -> String {
    match result.verdict {
        Verdict::Invalid => {
            histories::sorted(result.violations.iter().map(|violation| violation.kind)).join(" ")
        }
        Verdict::Valid => "valid".to_owned(),
        Verdict::Unknown => "unknown".to_owned(),
    }
}

fn judged(check: &str, ops: &[Asked]) -> String {
    found(&run(ops).judge(check))
}

#[test]
fn an_echo_is_wrong_only_if_it_was_answered_with_something_else() {
    let echo = |ms, answer: Json| ok(ms, "A", "echo", json!("Hello 1"), answer);
    let (right, silent) = (echo(10, json!("Hello 1")), echo(20, Json::Null).ends("fail"));
    assert_eq!(judged("echo", &[right.clone(), silent.clone()]), "valid");
    assert_eq!(judged("echo", &[silent]), "unknown");
    for answer in [json!("Hello"), Json::Null, json!(["Hello 1"])] {
        let result = run(&[right.clone(), echo(30, answer)]).judge("echo");
        assert_eq!((found(&result), result.violations[0].ops.len()), ("wrong-echo".to_owned(), 1));
    }
}

#[test]
fn a_final_read_of_a_counter_has_the_acknowledged_additions_and_some_of_the_others() {
    let of_k1 = |op: Asked| Asked { key: Some("k1"), ..op };
    let add = |ms, amount: i64| of_k1(ok(ms, "A", "add", json!(amount), json!(amount)));
    let ended = |sum: i64| {
        let unsure = Asked { outcome: "info", ..add(30, 3) };
        judged(
            "counter",
            &[add(10, 4), add(20, -5), unsure, of_k1(ok(1010, "B", "read", Json::Null, json!(sum)))],
        )
    };
    assert_eq!(
        [-2, -1, 0, 2, 4, 8].map(ended),
        ["lost", "valid", "no-such-sum", "valid", "lost", "too-high"]
    );
}
