//! Causes inferred from how a message got its log position.

use histories::history::SentWrites;
use histories::history::sent::SentWrite;

use crate::causes::elected::leads;
use crate::causes::sent::{cause, cause_with, others, sent};
use crate::topics::{Topic, topic};

/// A takes x and y as the leader of term 1. Then B leads in `term`, and acknowledges b, c and d.
fn cut_off(term: u64) -> Topic {
    let log = leads(topic(), 5, "A", 1).publish([10, 20], "A", "a");
    let log = log.publish_as("info", [100, 900], "A", "x").publish_as("info", [110, 900], "A", "y");
    let log = leads(leads(log, 200, "A", 1), 500, "B", term);
    log.publish([600, 610], "B", "b").publish([620, 630], "B", "c").publish([2_000, 2_010], "B", "d")
}

fn told(log: &Topic, messages: Vec<SentWrite>, kind: &str) -> String {
    cause(log.history(), [others("A", "B", 9), messages].concat(), ("log", kind))
}

const TOOK: &str = "A took x at 0.100 s as the leader of term 1, and no other node had got it from A when a later term had a leader.";
const RIGHT: &[&str] = &["a", "b", "c", "d"];

#[test]
fn uncommitted_entries_that_a_deposed_leader_kept() {
    let kept =
        |term, own: &[&str], messages| told(&cut_off(term).ends(own, RIGHT, RIGHT), messages, "diverged");
    let both = &["a", "x", "y", "d"];
    assert_eq!(
        kept(2, both, vec![]),
        format!("{TOOK} A kept 2 such messages in a row, and shows them as committed.")
    );
    assert_eq!(
        kept(2, &["a", "x", "c", "d"], vec![]),
        format!(
            "{TOOK} A removed the others of 2 such messages from that place in its log, but kept this one."
        )
    );
    assert!(!kept(2, both, vec![sent("A", "C", "x", 101)]).contains("leader"), "it may have been committed");
    assert!(!kept(1, both, vec![]).contains("leader"), "A was not deposed");
}

#[test]
fn an_entry_that_was_published_again_is_not_counted_as_kept() {
    let right = &["a", "b", "c", "y", "d"];
    let log = cut_off(2).publish([1_000, 1_010], "B", "y").ends(&["a", "x", "y", "d"], right, right);
    assert_eq!(told(&log, vec![], "diverged"), format!("{TOOK} A kept it in its log."));
}

#[test]
fn an_uncommitted_entry_that_was_shown() {
    let log = cut_off(2).shows([300, 301], "A", &["a", "x"]).agree(RIGHT);
    assert_eq!(
        told(&log, vec![], "vanished"),
        format!("{TOOK} A showed it at 0.301 s although it was not committed, and replaced it later.")
    );
    assert!(!told(&log, vec![sent("A", "C", "x", 101)], "vanished").contains("committed"));
}

#[test]
fn a_node_that_swapped_what_came_in_order() {
    let told = |b_came_ms: u64| {
        let log = topic().publish([10, 50], "A", "a").publish([11, 50], "A", "b");
        let log = log.ends(&["a", "b"], &["a", "b"], &["b", "a"]);
        let times = format!("A,C,tcp,9,12.000,20.000\nA,C,tcp,9,13.000,{b_came_ms}.000\n");
        let messages = SentWrites::new([sent("A", "C", "a", 12), sent("A", "C", "b", 13)], true);
        cause_with(log.history(), messages.with_times(times.as_bytes()).unwrap(), ("log", "diverged"))
    };
    assert_eq!(
        told(21),
        "A has a before b, and they came from it to C in this order: C swapped them itself."
    );
    assert_eq!(told(19), "Both logs have the same 2 messages, in different orders.");
}

#[test]
fn a_gap_is_not_blamed_on_the_subscription_if_logs_change_their_order() {
    let told = |of_c: &[&str]| {
        let log = topic().subscribes([2, 3], "A", 70).publish([10, 50], "A", "a").publish([11, 50], "A", "b");
        let log = log.publish([12, 50], "A", "c").sends(60, "A", 70, "a").sends(61, "A", 70, "c");
        told(&log.ends(&["a", "b", "c"], &["a", "b", "c"], of_c), vec![], "subscriber-gap")
    };
    assert!(told(&["a", "b", "c"]).ends_with("lost between that log and the subscriber."));
    assert_eq!(told(&["a", "c", "b"]), "");
}
