//! `majority-writes`. C is down from 1 s to 9 s, and an election may take 3 s.

use serde_json::{Value as Json, json};

use super::{Asked, found, ok, with};
use crate::build::{Build, history};

fn outage(until_ms: u64) -> Build {
    let mut build = history("disk").restart("C", 1000, until_ms);
    build.contract = build.contract.replace(r#""durability""#, r#""elect_within_ms":3000,"durability""#);
    build
}

fn publish(ms: u64, node: &'static str, outcome: &'static str) -> Asked {
    let value = json!(format!("m{ms}"));
    Asked { key: Some("t"), outcome, ..ok(ms, node, "publish", value.clone(), value) }
}

/// `holders` show in the end a message that A has acknowledged before the outage.
fn judged(build: Build, ops: &[Asked], holders: &str) -> String {
    let logs = [(90_000, "A"), (90_001, "B"), (90_002, "C")].map(|(ms, node)| {
        let log = if holders.contains(node) { json!([{"value": "m10"}]) } else { json!([]) };
        Asked { key: Some("t"), ..ok(ms, node, "history", Json::Null, log) }
    });
    found(&with(build, &[&[publish(10, "A", "ok")], ops, &logs].concat()).judge("majority-writes"))
}

/// The oracle tries each node as the new leader: one fits unless it fails, when overdue, before the first acknowledgement.
#[test]
fn a_violation_is_reported_exactly_if_no_node_can_have_led_in_time() {
    let slots = [(2000, "A"), (5000, "B"), (6000, "A"), (7000, "B"), (9500, "A")];
    for code in 0..4_usize.pow(5) {
        let op = |(place, (ms, node)): (usize, (u64, &'static str))| {
            Some(publish(ms, node, ["ok", "fail", "info"].get((code >> (2 * place)) & 3).copied()?))
        };
        let ops: Vec<Asked> = slots.into_iter().enumerate().filter_map(op).collect();
        let during = || ops.iter().filter(|op| op.times[0] < 9000);
        let fits = |leader: &str| {
            during().take_while(|op| op.outcome != "ok").all(|op| op.node != leader || op.times[0] < 4000)
        };
        let expected = match (fits("A") || fits("B"), during().any(|op| op.outcome == "ok")) {
            (false, _) => "refused-with-quorum",
            (true, true) => "valid",
            (true, false) => "unknown",
        };
        assert_eq!(judged(outage(9000), &ops, "ABC"), expected, "{ops:?}");
    }
}

#[test]
fn a_busy_machine_and_a_short_outage_decide_nothing() {
    let busy = outage(9000).event(8000, "starved", None, r#"{"waited_ms":4000,"watched_ms":7000}"#);
    assert_eq!(judged(busy, &[publish(5000, "A", "fail"), publish(6000, "B", "fail")], "ABC"), "unknown");
    assert_eq!(judged(outage(3000), &[publish(2000, "A", "ok")], "ABC"), "unknown");
}

#[test]
fn nodes_that_keep_their_messages_to_themselves_are_no_majority() {
    assert_eq!(judged(outage(9000), &[publish(2000, "A", "ok")], "A"), "diverged lost-acknowledged");
}
