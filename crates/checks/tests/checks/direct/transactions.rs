//! `own-writes`, `replication` and `same-reads`.

use serde_json::{Value as Json, json};

use super::{Asked, found, judged, ok, with};
use crate::build::history;

pub(super) fn txn(ms: u64, node: &'static str, steps: Json) -> Asked {
    let unanswered = |step: &Json| if step[0] == "r" { json!(["r", step[1], null]) } else { step.clone() };
    ok(ms, node, "txn", steps.as_array().unwrap().iter().map(unanswered).collect(), steps)
}

#[test]
fn a_transaction_reads_its_last_write_or_a_list_that_ends_with_its_appends() {
    let read = |action: &str, value: Json| {
        let steps = json!([
            ["r", "k1", null],
            [action, "k1", 1],
            [action, "k1", 2],
            [action, "k2", 3],
            ["r", "k1", value]
        ]);
        judged("own-writes", &[txn(10, "A", steps)])
    };
    assert_eq!(
        [read("w", json!(2)), read("append", json!([1, 2])), read("append", json!([7, 1, 2]))],
        ["valid"; 3]
    );
    for wrong in [Json::Null, json!(1), json!(3)] {
        assert_eq!(read("w", wrong), "own-write-unread");
    }
    for wrong in [Json::Null, json!([1]), json!([2]), json!([2, 1]), json!([1, 2, 7])] {
        assert_eq!(read("append", wrong), "own-write-unread");
    }
    assert_eq!(judged("own-writes", &[txn(10, "A", json!([["r", "k1", null], ["w", "k1", 1]]))]), "unknown");
}

#[test]
fn in_the_end_each_node_has_each_append_and_some_value_of_each_register() {
    let ended = |action: &str, at_a: Json, at_b: Json| {
        let ops = [
            txn(10, "A", json!([[action, "k1", 1]])),
            txn(20, "A", json!([[action, "k1", 2]])),
            txn(30, "A", json!([[action, "k1", 3], [action, "k2", 1]])).ends("info"),
            txn(1010, "A", json!([["r", "k1", at_a]])),
            txn(1020, "B", json!([["r", "k1", null]])),
            txn(1030, "B", json!([["r", "k1", at_b]])),
        ];
        assert_eq!(judged("replication", &ops[..3]), "unknown");
        judged("replication", &ops)
    };
    assert_eq!(ended("w", json!(2), json!(1)), "valid");
    assert_eq!(ended("w", json!(2), Json::Null), "not-replicated");
    assert_eq!(ended("append", json!([1, 2, 3]), json!([2, 1])), "valid");
    assert_eq!(ended("append", json!([1, 2]), json!([1, 3])), "not-replicated");
    assert_eq!(ended("append", json!([1]), json!([1, 2])), "lost");
}

#[test]
fn in_the_end_all_nodes_read_the_same() {
    let ops = |action: &str, at_a: Json, at_b: Json| {
        [
            txn(10, "A", json!([[action, "k1", 1]])),
            txn(20, "B", json!([[action, "k1", 2]])),
            txn(1010, "A", json!([["r", "k1", at_a]])),
            txn(1020, "B", json!([["r", "k1", null]])),
            txn(1030, "B", json!([["r", "k1", at_b]])),
        ]
    };
    let ended = |action, at_a, at_b| judged("same-reads", &ops(action, at_a, at_b));
    assert_eq!([ended("w", json!(1), json!(1)), ended("append", json!([1, 2]), json!([1, 2]))], ["valid"; 2]);
    assert_eq!(
        [ended("w", json!(2), json!(1)), ended("append", json!([1, 2]), json!([2, 1]))],
        ["diverged"; 2]
    );

    let differing = ops("w", json!(2), json!(1));
    assert_eq!(judged("same-reads", &differing[..3]), "unknown");
    let killed = history("memory").restart("B", 100, 200).event(210, "ready", Some("B"), "{}");
    assert_eq!(found(&with(killed, &differing).judge("same-reads")), "unknown");
    let end = r#"{"how":"moving","missing":1,"took_ms":36000,"unchanged_ms":0,"starved_ms":30000}"#;
    let waited = r#"{"waited_ms":900,"watched_ms":1000}"#;
    let starved =
        history("disk").event(1005, "starved", Some("B"), waited).event(90_000, "settled", None, end);
    assert!(with(starved, &differing).judge("same-reads").reason.unwrap().contains("waiting for a CPU"));
}
