//! The ends of logs, and committed offsets. `kafka_oracle` has the rest.

use serde_json::{Value as Json, json};

use super::{Asked, found, judged, ok, run, with};
use crate::build::history;

pub(super) fn send(ms: u64, node: &'static str, message: i64, offset: i64) -> Asked {
    Asked { key: Some("k1"), ..ok(ms, node, "send", json!(message), json!(offset)) }
}

pub(super) fn poll(ms: u64, node: &'static str, from: i64, messages: &[(i64, i64)]) -> Asked {
    ok(ms, node, "poll", json!({"k1": from}), json!({"k1": messages}))
}

pub(super) fn commit(ms: u64, offset: i64) -> Asked {
    ok(ms, "A", "commit", json!({"k1": offset}), Json::Null)
}

pub(super) fn list(ms: u64, node: &'static str, offset: Option<i64>) -> Asked {
    ok(ms, node, "list-committed", json!(["k1"]), json!({"k1": offset}))
}

#[test]
fn each_node_must_show_each_acknowledged_message_in_the_end() {
    let load = [send(10, "A", 1, 1000), send(20, "B", 2, 1007), poll(30, "B", 0, &[])];
    let begun = [poll(1010, "A", 0, &[(1000, 1), (1007, 2)]), poll(1020, "B", 0, &[(1000, 1)])];
    let ended = |last: &[Asked]| [&load[..], &begun, last].concat();
    let (late, empty) = (poll(1040, "B", 1001, &[(1007, 2)]), poll(1030, "B", 1001, &[]));
    assert_eq!(judged("kafka", &ended(&[empty.clone(), late.clone()])), "valid");
    assert_eq!(judged("kafka", &ended(&[empty.clone(), late.ends("fail")])), "unknown");
    assert_eq!([judged("kafka", &load), judged("kafka", &ended(&[]))], ["unknown", "unknown"]);
    let lost = run(&ended(std::slice::from_ref(&empty))).judge("kafka");
    assert_eq!((found(&lost), lost.violations[0].ops.len()), ("lost".to_owned(), 2));
    assert_eq!(lost.violations[0].nodes, ["B"]);
    let killed = history("memory").restart("B", 100, 200).event(210, "ready", Some("B"), "{}");
    assert_eq!(found(&with(killed, &ended(&[empty])).judge("kafka")), "unknown");
}

#[test]
fn a_message_that_no_node_has_is_blamed_on_the_one_that_acknowledged_it() {
    let ops =
        [send(10, "B", 1, 1000), poll(1010, "A", 0, &[]), poll(1020, "B", 0, &[]), poll(1030, "C", 0, &[])];
    let lost = run(&ops).judge("kafka");
    assert_eq!((found(&lost), &lost.violations[0].nodes), ("lost".to_owned(), &vec!["B".to_owned()]));
}

#[test]
fn a_listed_offset_was_committed_or_stands_for_none() {
    let listed = |offset| {
        let ops = [
            commit(2, 2),
            commit(10, 5),
            commit(20, 3),
            commit(30, 8).ends("info"),
            commit(40, 9).ends("fail"),
        ];
        let ops = [&ops[..], &[list(50, "B", offset), commit(60, 7), list(1010, "B", Some(3))]].concat();
        (judged("committed-offsets", &ops), judged("committed-visible", &ops[..6]))
    };
    for offset in [None, Some(-1), Some(0), Some(2)] {
        assert_eq!(listed(offset), ("valid".into(), "stale-commit".into()), "{offset:?}");
    }
    for offset in [3, 5, 8] {
        assert_eq!(listed(Some(offset)), ("valid".into(), "valid".into()), "{offset}");
    }
    for offset in [6, 7, 9] {
        assert_eq!(listed(Some(offset)).0, "never-committed", "{offset}");
    }
}

#[test]
fn only_the_last_list_of_a_node_shows_that_a_commit_is_lost() {
    let ops = [commit(10, 5), list(1010, "A", Some(5)), list(1020, "B", None), list(1030, "B", Some(5))];
    assert_eq!(
        [judged("committed-offsets", &ops), judged("committed-offsets", &ops[..3])],
        ["valid", "lost-commit"]
    );
    assert_eq!(judged("listed-offsets", &ops[..3]), "valid");
    assert_eq!(judged("listed-offsets", &[commit(10, 5), list(20, "A", Some(6))]), "never-committed");
    // The later commit may have replaced the earlier one.
    assert_eq!(judged("committed-offsets", &[&ops[..3], &[commit(20, 0)]].concat()), "valid");
}
