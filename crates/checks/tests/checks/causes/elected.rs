//! Causes inferred from the next leader after an acknowledgement.

use crate::causes::sent::{answered, cause, others, sent};
use crate::topics::{Topic, topic};

pub fn leads(topic: Topic, ms: u64, node: &str, term: u64) -> Topic {
    let told = format!(r#"null,"claim":{{"term":{term},"role":"leader"}}"#);
    topic.op([ms, ms + 1], "ok", "status", node, "null", &told)
}

/// The cause if C was elected without the message `name`.
fn lacked(term: u64, name: &str) -> String {
    format!(
        "C was elected (term {term}) although it lacked an acknowledged write: it had never received {name}, though B had."
    )
}

/// A acknowledges b, which B received, and is killed. C leads next.
#[test]
fn a_leader_that_was_never_sent_the_message() {
    let told = |term: u64, to_c: Option<u64>, restarted: Option<&str>| {
        let log = leads(topic(), 5, "A", 1).publish([10, 20], "A", "a").publish([30, 40], "A", "b");
        let log = leads(log.killed("A", 50, 900), 500, "C", term);
        let log = restarted.into_iter().fold(log, |log, node| log.killed(node, 100, 200));
        let mut messages = [vec![sent("A", "B", "b", 31)], others("A", "C", 9)].concat();
        messages.extend(to_c.map(|ms| sent("A", "C", "b", ms)));
        cause(log.agree(&["a"]).history(), messages, ("log", "lost-acknowledged"))
    };
    let never = "No node ever showed b in its log.";
    assert_eq!(told(2, None, None), lacked(2, "b"));
    assert_eq!(told(4, None, None), lacked(4, "b"));
    assert_eq!(told(2, Some(35), None), never, "C had it, too");
    assert_eq!(told(2, Some(950), None), lacked(2, "b"), "too late");
    assert_eq!(told(2, None, Some("B")), never, "B may have lost it");
    assert_eq!(told(1, None, None), never, "it may have led before");
}

/// B goes on showing b after C was elected without it, until it is restarted.
#[test]
fn a_restart_that_only_shows_the_loss_is_no_cause() {
    let log = leads(topic(), 5, "A", 1).publish([10, 20], "A", "a").publish([30, 40], "A", "b");
    let log = leads(log, 500, "C", 2).shows([600, 610], "B", &["a", "b"]).killed("B", 700, 800);
    let messages = [vec![sent("A", "B", "b", 31)], others("A", "C", 9)].concat();
    let told = cause(log.agree(&["a"]).history(), messages, ("log", "vanished"));
    assert_eq!(told, lacked(2, "b"));
}

/// C forwards b to A, which replicates it to B, echoes it in its response to C, and is killed. C leads next.
#[test]
fn a_leader_that_had_only_passed_the_message_on() {
    let told = |to_c: Option<u64>| {
        let log = leads(topic(), 5, "A", 1).publish([10, 20], "A", "a").publish([30, 40], "C", "b");
        let log = leads(log.killed("A", 50, 900), 500, "C", 2);
        let back = sent("A", "C", "b", 36);
        let passed_on = answered(sent("C", "A", "b", 31), 36, "OK b");
        let mut messages = [vec![passed_on, sent("A", "B", "b", 32), back], others("A", "C", 9)].concat();
        messages.extend(to_c.map(|ms| sent("A", "C", "b", ms)));
        cause(log.agree(&["a"]).history(), messages, ("log", "lost-acknowledged"))
    };
    assert_eq!(
        told(None),
        "C was elected (term 2) although it lacked an acknowledged write: it had only passed b on as a follower. It was replicated to B, but not to C."
    );
    for replicated in [33, 45] {
        assert!(!told(Some(replicated)).contains("elected"), "{replicated}");
    }
}

#[test]
fn a_leader_that_was_never_sent_a_message_that_its_log_lacks() {
    let told = |to_c: Option<u64>| {
        let log = leads(topic(), 5, "A", 1).publish([10, 20], "A", "a").publish([30, 40], "A", "b");
        let log = leads(log, 500, "C", 2).ends(&["a", "b"], &["a", "b"], &["a"]);
        let mut messages = [vec![sent("A", "B", "b", 31)], others("A", "C", 9)].concat();
        messages.extend(to_c.map(|ms| sent("A", "C", "b", ms)));
        cause(log.history(), messages, ("log", "diverged"))
    };
    assert!(told(None).ends_with(&lacked(2, "b")));
    assert!(!told(Some(35)).contains("elected"));
}

/// B passes b on to A, gets it back and keeps it. A is killed, and follows C, which leads next.
#[test]
fn a_follower_that_alone_keeps_what_the_next_leader_lacked() {
    let told = |to_c: Option<u64>| {
        let log = leads(topic(), 5, "A", 1).publish([10, 20], "A", "a").publish([30, 40], "B", "b");
        let log = leads(log.killed("A", 50, 300), 500, "C", 2).publish([600, 610], "C", "c");
        let mut messages =
            [vec![sent("B", "A", "b", 31), sent("A", "B", "b", 32)], others("A", "C", 9)].concat();
        messages.extend(to_c.map(|ms| sent("A", "C", "b", ms)));
        cause(log.ends(&["a", "c"], &["a", "b"], &["a", "c"]).history(), messages, ("log", "diverged"))
    };
    assert!(told(None).ends_with(&lacked(2, "b")));
    assert!(!told(Some(35)).contains("elected"));
}

/// B passes b on to A and acknowledges it at once. A is cut off, so it has not voted for C.
#[test]
fn a_message_that_only_the_old_leader_had_says_nothing_of_votes() {
    let log = leads(topic(), 5, "A", 1).publish([10, 20], "A", "a").publish([30, 40], "B", "b");
    let messages = [vec![sent("B", "A", "b", 31)], others("A", "C", 9)].concat();
    let told = cause(leads(log, 500, "C", 2).agree(&["a"]).history(), messages, ("log", "lost-acknowledged"));
    assert!(!told.contains("elected"), "{told}");
}

#[test]
fn a_restart_is_not_the_only_explanation_after_an_election() {
    let told = |restarted: &str| {
        let log = leads(topic(), 5, "A", 1).publish([10, 20], "A", "a").publish([30, 40], "A", "b");
        let log = log.shows([100, 110], "B", &["a", "b"]).killed(restarted, 200, 300).killed("B", 700, 800);
        cause(leads(log, 500, "C", 2).agree(&["a"]).history(), Vec::new(), ("log", "lost-acknowledged"))
    };
    assert!(told("A").starts_with("B still had b at 0.110 s, but not at "), "{}", told("A"));
    assert_eq!(told("C"), "B still had b at 0.110 s, but not after it was restarted.");
}
