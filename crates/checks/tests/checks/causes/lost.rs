//! Causes of losses in transit or in a restart, each with a positive and a similar negative case.

use checks::logged::nearby_error;
use histories::history::SentWrites;
use histories::history::sent::SentWrite;

use crate::build::history;
use crate::causes::sent::{answered, cause, cause_with, others, sent};
use crate::chat::chat;
use crate::events;
use crate::topics::{Topic, topic};

/// C confirmed 2, and then showed `shown` until it was killed.
#[test]
fn a_restart_after_another_write_had_been_shown() {
    let told = |shown: i64| {
        let build = history("memory")
            .write(0, "A", ("k", 1), "", [100, 110])
            .write(0, "A", ("k", 2), "", [200, 210])
            .write(1, "B", ("k", 3), "", [200, 230])
            .read(2, "C", ("k", Some(shown)), "", [300, 310])
            .restart("C", 400, 500);
        let confirmed = |from, write, ms| answered(sent(from, "C", write, ms), ms + 1, "200 {}");
        let messages = vec![confirmed("A", "2", 205), confirmed("B", "3", 210)];
        let held = [("k", 3, "")];
        cause(build.ends(&held, &held, &[]).parse(), messages, ("lww", "lost-update"))
    };
    assert_eq!(told(3), "C was restarted at 0.500 s, and has not shown k=2 since.");
    assert_eq!(told(1), "", "it did not have it before the restart either");
}

/// B sent the others a write that it never acknowledged, and was killed.
#[test]
fn a_write_of_unknown_outcome_that_its_own_node_lost() {
    let told = |sent_ms: u64| {
        let build = history("memory").write_as("info", 0, "B", ("k", 1), "", [100, 800]);
        let messages = [sent("B", "A", "1", sent_ms), sent("B", "C", "1", sent_ms)];
        let held = [("k", 1, "")];
        let build = build.restart("B", 400, 500).ends(&held, &[], &held);
        cause(build.parse(), messages.into(), ("convergence", "diverged"))
    };
    assert_eq!(told(110), "B was restarted at 0.500 s, and has not shown k=1 since.");
    assert_eq!(told(600), "", "it took it after the restart");
}

/// Nobody delivers b, which A was given to send.
#[test]
fn a_broadcast_that_did_not_reach_everybody() {
    let told = |messages: Vec<SentWrite>| {
        let chat = chat("").sent(10, "A", "a").sent(30, "A", "b").sent(50, "A", "c");
        let chat = chat.all_got(20, &["a"]).all_got(60, &["c"]);
        let messages = [messages, others("A", "B", 9), others("A", "C", 9)].concat();
        cause(chat.history(), messages, ("total-order", "own-message-missing"))
    };
    let to = |node, lost| SentWrite { lost, ..sent("A", node, "b", 31) };
    assert_eq!(told(vec![]), "A never sent b to another node.");
    assert_eq!(told(vec![to("B", true)]), "A sent b to B only once, and that message was lost.");
    let never = "No message with b ever came to C, which received 9 other writes.";
    assert_eq!(told(vec![to("B", false)]), never);
    assert_eq!(told(vec![to("B", false), to("C", false)]), "", "all received it");
}

#[test]
fn a_record_that_may_lack_messages_does_not_say_how_often_one_was_sent() {
    let held = [("k", 1, "1A")];
    let history = history("disk").write(0, "A", ("k", 1), "1A", [100, 110]).ends(&held, &held, &[]).parse();
    let sent = SentWrites::new([SentWrite { lost: true, ..sent("A", "C", "1", 111) }], false);
    let told = cause_with(history, sent, ("convergence", "diverged"));
    assert!(told.ends_with("A sent k=1 to C at 0.111 s, and that message was lost."), "{told}");
}

#[test]
fn a_log_that_begins_again_after_a_restart() {
    let once = ["a", "b", "c", "d", "e", "f"];
    let all = [&once[..], &["g"]].concat();
    let twice = [&once[..], &all].concat();
    let told_after = |before: &[&str], rounds: u64, restarts: bool, kind: &str| {
        let publish = |topic: Topic, round: u64| {
            let ms = |place: usize| 10 + 100 * round + 10 * place as u64;
            once.iter()
                .enumerate()
                .fold(topic, |topic, (place, value)| topic.publish([ms(place), ms(place) + 5], "A", value))
        };
        let topic = (0..rounds).fold(topic(), publish).shows([300, 301], "B", before);
        let topic = if restarts { topic.killed("B", 400, 500) } else { topic };
        let found = topic.publish([600, 610], "A", "g").ends(&all, &twice, &all).judge().violations;
        found.iter().find(|violation| violation.kind == kind).unwrap().cause.to_string()
    };
    let told = |rounds, restarts, kind| told_after(&once, rounds, restarts, kind);
    let again =
        "After B was restarted at 0.500 s its log got its own first 6 entries again, from place 6 on.";
    assert_eq!([told(1, true, "duplicated"), told(1, true, "diverged")], [again, again]);
    assert_eq!(told(1, false, "duplicated"), "", "it was not restarted");
    assert!(!told(2, true, "duplicated").contains("again"), "clients published them twice");
    let before = [&once[..], &["a"]].concat();
    assert_eq!(told_after(&before, 1, true, "duplicated"), "", "a was there twice before the restart");
}

/// B's log repeats, and a later subscriber receives a twice.
#[test]
fn a_message_that_was_published_twice_is_not_put_down_to_a_restart() {
    let once = ["a", "b", "c", "d", "e", "f", "g"];
    let told = |again: &str| {
        let publish = |topic: Topic, (ms, value): (u64, &str)| topic.publish([ms, ms + 5], "A", value);
        let topic =
            (10..).step_by(10).zip(once).fold(topic(), publish).publish_as(again, [200, 210], "C", "a");
        let topic = topic.shows([300, 301], "B", &once).killed("B", 400, 500).subscribes([510, 511], "B", 90);
        let topic = topic.sends(520, "B", 90, "a").sends(521, "B", 90, "a");
        let found = topic.ends(&once, &[once, once].concat(), &once).judge().violations;
        found.iter().find(|violation| violation.kind == "subscriber-duplicate").unwrap().cause.to_string()
    };
    assert!(told("fail").starts_with("After B was restarted"), "{}", told("fail"));
    assert_eq!(told("ok"), "");
}

/// A logged an error when it had taken b. `shown_ms`: when C showed b.
#[test]
fn an_error_after_which_a_message_still_spread() {
    let logged = |node: &str, shown_ms: u64| {
        let topic = topic().publish([10, 20], "A", "a").publish([30, 40], "A", "b");
        let topic =
            topic.nemesis(100, "logged", Some("A"), r#"{"at_ms":100,"text":"NameError","place":null}"#);
        let topic = topic.shows([shown_ms, shown_ms + 1], node, &["a", "b"]).killed(node, 300, 400);
        let history = topic.agree(&["a"]).history();
        let found = checks::find("log").unwrap().check(&history).violations;
        let lost = found.iter().find(|violation| violation.kind == "lost-acknowledged").unwrap();
        nearby_error(&history, lost)
    };
    assert_eq!(logged("C", 200), None);
    assert!(logged("C", 50).is_some(), "C had it before");
    assert!(logged("A", 200).is_some(), "A may not have sent it");
}

/// A was given b while it was cut off.
#[test]
fn a_message_whose_sender_could_not_connect() {
    let told = |lost: u64| {
        let counted = format!(r#"{{"lost_connects":{lost}}}"#);
        let links = format!(r#","evidence":{{"links":{{"A→B":{counted},"A→C":{counted}}}}}"#);
        let mut chat = chat("").sent(10, "A", "a").all_got(20, &["a"]).sent(40, "A", "b");
        chat.events.extend(events::fault("partition", [30, 300], "[]", "partition A | B C", &links));
        let messages = [others("A", "B", 9), others("A", "C", 9)].concat();
        let chat = chat.sent(400, "A", "c").all_got(410, &["c"]);
        cause(chat.history(), messages, ("total-order", "own-message-missing"))
    };
    let cut_off = "A could not connect to B and C during \"partition A | B C 0.0–0.3 s\", and did not send b after that.";
    assert_eq!(told(2), cut_off);
    assert_eq!(told(0), "A never sent b to another node.");
}

/// A was given 1 while it could not connect to B.
#[test]
fn a_write_that_another_node_had_to_send_on() {
    let told = |more: &[(&str, &str)]| {
        let links = r#","evidence":{"links":{"A→B":{"lost_connects":2}}}"#;
        let mut build = history("disk").write(0, "A", ("k", 1), "1A", [100, 110]);
        build.events.extend(events::fault("partition", [50, 300], "[]", "partition A | B", links));
        let messages = more.iter().map(|(from, to)| sent(from, to, "1", 105));
        let messages = others("A", "B", 9).into_iter().chain(messages).collect();
        let held = [("k", 1, "1A")];
        cause(build.ends(&held, &[], &held).parse(), messages, ("convergence", "diverged"))
    };
    let is_blamed = |more| told(more).contains("A could not connect to B during");
    assert!(is_blamed(&[("A", "C")]), "{}", told(&[("A", "C")]));
    assert!(!is_blamed(&[("A", "C"), ("C", "A")]), "C is the primary, which sends it to the others");
}

#[test]
fn a_delay_is_not_blamed_for_connections_that_a_partition_stopped() {
    let links = r#","evidence":{"links":{"A→B":{"lost_connects":2}}}"#;
    let mut build = history("disk").write(0, "A", ("k", 1), "1A", [100, 110]);
    build.events.extend(events::fault("delay", [20, 400], "[]", "delay A→B by 20ms", links));
    build.events.extend(events::fault("partition", [50, 300], "[]", "partition A | B", links));
    let messages = others("A", "B", 9).into_iter().chain([sent("A", "C", "1", 105)]).collect();
    let held = [("k", 1, "1A")];
    let told = cause(build.ends(&held, &[], &held).parse(), messages, ("convergence", "diverged"));
    assert!(told.contains("A could not connect to B during \"partition A | B"), "{told}");
}

#[test]
fn an_entry_that_others_took_late_was_not_lost_for_that() {
    let told = |answer: &str| {
        let log = topic().publish([10, 20], "A", "a").publish([30, 40], "A", "b").agree(&["a"]);
        let late = answered(sent("A", "B", "b", 45), 46, answer);
        cause(log.history(), vec![late], ("log", "lost-acknowledged"))
    };
    let late = "A acknowledged b at 0.040 s, and sent it to another node only at 0.045 s.";
    assert_eq!(told(r#"{"success": false}"#), late);
    assert!(!told(r#"{"success": true}"#).contains("only at"), "two of three had it");
}

/// A takes a, b and c, sends them to nobody, and is killed.
#[test]
fn an_entry_that_was_not_on_the_disk() {
    let told = |kept: &[&str], recognised: u64| {
        let log = topic().publish([10, 20], "A", "a").publish([30, 40], "A", "b").publish([41, 50], "A", "c");
        let log = log.killed("A", 70, 200).shows([210, 211], "A", kept).agree(kept);
        cause(log.history(), others("A", "B", recognised), ("log", "lost-acknowledged"))
    };
    let lost = "A was killed 30 ms after it had acknowledged b, and came back without it, but with c, which it had sent to no other \
                node either: it was not on A's disk.";
    assert_eq!(told(&["a", "c"], 9), lost);
    assert!(!told(&["a", "c"], 0).contains("sent"), "messages may be sent in a form that is not recognised");
    assert_eq!(told(&[], 9), "A acknowledged a without ever sending it to another node.");
}

/// B is restarted twice. Its final log has everything twice.
#[test]
fn only_a_restart_that_is_known_to_have_repeated_the_log_is_named() {
    let once = ["a", "b", "c", "d", "e", "f"];
    let twice = [once, once].concat();
    let told = |between: &[&str]| {
        let publish = |topic: Topic, (ms, value): (u64, &str)| topic.publish([ms, ms + 5], "A", value);
        let topic = (10..).step_by(10).zip(once).fold(topic(), publish).shows([300, 301], "B", &once[..5]);
        let topic = topic.killed("B", 400, 500).shows([600, 601], "B", between).killed("B", 700, 800);
        let found = topic.ends(&once, &twice, &once).judge().violations;
        found.iter().find(|violation| violation.kind == "duplicated").unwrap().cause.to_string()
    };
    let begins = |between: &[&str], text: &str| assert!(told(between).starts_with(text), "{}", told(between));
    begins(&twice[..7], "After B was restarted at 0.500 s its log");
    begins(&once[..5], "After B was restarted at 0.800 s its log");
    for unclear in [&once[..], &[]] {
        begins(unclear, "After one of B's restarts from 0.500 s to 0.800 s its log");
    }
}

#[test]
fn a_copy_that_most_nodes_lack_is_not_put_down_to_the_second_request() {
    let told = |others: &[&str]| {
        let topic = topic().publish_as("info", [10, 20], "B", "a").publish([30, 40], "A", "a");
        let found = topic.ends(others, &["a", "a"], others).judge().violations;
        found.iter().find(|violation| violation.kind == "duplicated").unwrap().cause.to_string()
    };
    assert!(told(&["a", "a"]).contains("as the same message each time"));
    assert!(told(&["a"]).ends_with("has it once: the other copy is not in the common log."));
}

/// C lacks b, which it had passed on to A.
#[test]
fn a_follower_that_passed_a_message_on_and_refused_it_later() {
    let told = |first_attempt: bool| {
        let mut log = topic().publish([10, 20], "A", "a").publish([130, 140], "C", "b");
        let mut messages = vec![answered(sent("C", "A", "b", 131), 135, "ok b"), sent("A", "C", "b", 135)];
        messages.push(answered(sent("A", "C", "b", 136), 137, r#"{"success":false}"#));
        if first_attempt {
            log = log.publish_as("info", [30, 120], "B", "b");
            messages.push(answered(sent("B", "C", "b", 31), 32, "timeout"));
        }
        cause(log.ends(&["a", "b"], &["a", "b"], &["a"]).history(), messages, ("log", "diverged"))
    };
    for told in [false, true].map(told) {
        assert!(
            told.ends_with(r#"A sent b to C at 0.136 s, which refused it: `{"success":false}`."#),
            "{told}"
        );
    }
}
