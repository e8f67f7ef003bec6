//! Causes reported by `log` and `total-order`: a history in which each applies, and a similar one in which it does not.

use checks::CheckResult;
use checks::logged::nearby_error;
use histories::history::sent::SentWrite;
use histories::history::{History, SentWrites};

use crate::causes::sent::{self, answered, sent};
use crate::chat::{Chat, chat};
use crate::topics::{Topic, topic};

/// The cause of the first violation of a kind.
fn cause(result: &CheckResult, kind: &str) -> String {
    let found = result.violations.iter().find(|violation| violation.kind == kind);
    found.unwrap_or_else(|| panic!("no {kind}: {result:#?}")).cause.to_string()
}

#[test]
fn an_entry_that_disappeared() {
    let told = |more: fn(Topic) -> Topic| {
        let topic = topic().publish([10, 20], "A", "a").publish([30, 40], "A", "b");
        cause(&more(topic).agree(&["a"]).judge(), "lost-acknowledged")
    };
    assert_eq!(told(|topic| topic), "No node ever showed b in its log.");
    assert_eq!(
        told(|topic| topic.shows([50, 51], "B", &["a", "b"])),
        "B still had b at 0.051 s, and removed it without a restart."
    );
    assert_eq!(
        told(|topic| topic.shows([50, 51], "B", &["a", "b"]).killed("B", 100, 200)),
        "B still had b at 0.051 s, but not after it was restarted."
    );
    // Only a subscriber saw it.
    fn delivered(topic: Topic) -> Topic {
        topic.subscribes([42, 43], "B", 9).sends(45, "B", 9, "a").sends(50, "B", 9, "b")
    }
    assert_eq!(told(delivered), "No node ever showed b in its log.");
    assert_eq!(
        told(|topic| delivered(topic).killed("B", 100, 200)),
        "B still had b at 0.050 s, but not after it was restarted."
    );
    // C removed it only later, following A.
    let followed = |topic: Topic| {
        let all = topic.shows([50, 51], "A", &["a", "b"]).shows([50, 51], "C", &["a", "b"]);
        all.killed("A", 100, 200).shows([210, 211], "C", &["a", "b"]).shows([220, 221], "A", &["a"])
    };
    assert_eq!(told(followed), "A still had b at 0.051 s, but not after it was restarted.");
    // Each copy was lost in a restart, B's last.
    let one_by_one = |topic: Topic| {
        let both = topic.shows([50, 51], "A", &["a", "b"]).killed("A", 100, 200);
        let one = both.shows([210, 211], "A", &["a"]).shows([220, 221], "B", &["a", "b"]);
        one.killed("B", 300, 400).shows([410, 411], "B", &["a"])
    };
    assert_eq!(told(one_by_one), "B still had b at 0.221 s, but not after it was restarted.");
    // It disappeared before the restart.
    assert_eq!(
        told(|topic| {
            topic.shows([50, 51], "B", &["a", "b"]).shows([60, 61], "B", &["a"]).killed("B", 100, 200)
        }),
        "B still had b at 0.051 s, and removed it without a restart."
    );
}

#[test]
fn an_entry_that_was_published_again() {
    let told = |first: &str, again_ms: u64| {
        let topic =
            topic().publish_as(first, [10, 20], "A", "a").publish([again_ms, again_ms + 10], "B", "a");
        cause(&topic.shows([100, 101], "C", &["a", "a"]).agree(&["a", "a"]).judge(), "duplicated")
    };
    assert_eq!(
        told("info", 30),
        "Clients published a 2 times, as the same message each time: at A (0.010 s) and B (0.030 s)."
    );
    // If the repetition was refused or came later, it is not the cause.
    assert_eq!((told("fail", 30), told("info", 200)), (String::new(), String::new()));
    // After a restart, a node may have read its log twice; otherwise the entries come from both requests.
    let restarted = |others: &[&str]| {
        let topic = topic().publish_as("info", [10, 20], "A", "a").publish([30, 40], "B", "a");
        let topic =
            topic.killed("C", 50, 60).shows([90, 91], "B", others).shows([100, 101], "C", &["a", "a"]);
        cause(&topic.agree(&["a"]).judge(), "duplicated")
    };
    assert_eq!(restarted(&["a"]), "");
    assert!(restarted(&["a", "a"]).starts_with("Clients published a 2 times"));
    let often =
        (0..5).fold(topic(), |topic, place| topic.publish([10 + 10 * place, 15 + 10 * place], "B", "a"));
    assert_eq!(
        cause(&often.shows([100, 101], "C", &["a", "a"]).agree(&["a", "a"]).judge(), "duplicated"),
        "Clients published a 5 times, as the same message each time: first at B (0.010 s), last at B (0.050 s)."
    );
    // Three entries are more than the number of requests.
    let thrice = topic().publish_as("info", [10, 20], "A", "a").publish([30, 40], "B", "a");
    assert_eq!(cause(&thrice.agree(&["a", "a", "a"]).judge(), "duplicated"), "");
}

/// The retry was deduplicated until the node that took it was restarted.
#[test]
fn an_entry_that_was_published_again_after_a_restart() {
    let told = |log: &[&str]| {
        let first =
            topic().publish([10, 20], "A", "a").publish([30, 40], "A", "a").shows([50, 51], "C", &["a"]);
        let topic = first.killed("A", 100, 200).publish([300, 310], "A", "a");
        let topic = topic.publish([320, 330], "A", "b").publish([340, 350], "A", "b");
        let told = cause(&topic.shows([400, 401], "C", log).agree(log).judge(), "duplicated");
        let sent = "Clients published a 3 times, as the same message each time: at A (0.010 s), A (0.030 s) and A (0.300 s).";
        told.strip_prefix(sent).unwrap_or_else(|| panic!("{told}")).to_owned()
    };
    assert_eq!(told(&["a", "a", "b"]), " Until A was restarted at 0.200 s, the log had it only once.");
    assert_eq!(told(&["a", "a", "b", "b"]), "", "b was repeated without a restart");
}

/// B sends a subscriber a and c, but not b.
#[test]
fn a_message_that_a_subscriber_lacks() {
    let told = |taker: &str, log: &[&str], messages: Vec<SentWrite>| {
        let topic =
            topic().publish([10, 20], "A", "a").publish([30, 40], taker, "b").publish([50, 60], "A", "c");
        let topic = topic.subscribes([1, 2], "B", 90).sends(41, "B", 90, "a").sends(61, "B", 90, "c");
        let all = ["a", "b", "c"];
        sent::cause(topic.ends(&all, log, &all).history(), messages, ("log", "subscriber-gap"))
    };
    let others = || (0..7).map(|write| sent("A", "B", &format!("other{write}"), 70)).collect::<Vec<_>>();
    let own = "B's own log had b at 11.001 s, so it was lost between that log and the subscriber.";
    assert_eq!(told("A", &["a", "b", "c"], others()), own);
    let never = "No message with b ever came to B, which received 7 other writes.";
    assert_eq!(told("A", &["a", "c"], others()), never);
    let came = |ms| told("A", &["a", "c"], vec![answered(sent("A", "B", "b", ms), ms + 1, "409")]);
    assert!(came(35).starts_with("A sent b to B at 0.035 s"), "{}", came(35));
    assert_eq!(came(900), "", "that was after the gap");
    assert_eq!(told("B", &["a", "c"], others()), "", "B took it itself");
}

/// B sends a subscriber a and c, but not b, which its log has in the end.
#[test]
fn a_subscriber_that_was_sent_what_the_log_had_then() {
    let told = |then: fn(Topic) -> Topic| {
        let topic =
            topic().publish([10, 20], "A", "a").publish([30, 40], "A", "b").publish([50, 60], "A", "c");
        let topic = topic.subscribes([1, 2], "B", 90).sends(41, "B", 90, "a").sends(61, "B", 90, "c");
        cause(&then(topic).agree(&["a", "b", "c"]).judge(), "subscriber-gap")
    };
    assert!(told(|topic| topic).contains("lost between that log and the subscriber"));
    assert_eq!(told(|topic| topic.shows([70, 71], "B", &["a", "c"])), "", "b came into the log later");
    assert_eq!(told(|topic| topic.killed("B", 100, 200)), "", "only the next process had it");
}

#[test]
fn messages_that_were_split_or_joined() {
    let told = |text: &str| {
        let sent = chat("").sent(10, "A", "m1").sent(10, "B", "m12").sent(11, "C", "hello");
        let all = sent.all_got(20, &["m1", "m12", "hello"]);
        cause(&all.got(40, "C", text).judge(), "from-nowhere")
    };
    assert_eq!(told("m12m1"), "Several messages were joined in one: m12 and m1.");
    assert_eq!(told("m12, hello"), "Several messages were joined in one: m12 and hello.");
    assert_eq!(told("ello"), "The delivered text is a part of hello, which was sent.");
    // Containing other messages is not sufficient, nor are two common letters.
    assert_eq!([told("m12 says hello"), told("m123"), told("lo")], ["", "", ""]);
}

#[test]
fn a_node_that_delivers_its_own_message_first() {
    let told = |senders: [&str; 2]| {
        let sent = chat("").sent(10, senders[0], "a").sent(11, senders[1], "b");
        let got =
            |chat: Chat, node: &str, order: [&str; 2]| chat.got(20, node, order[0]).got(21, node, order[1]);
        let all = got(got(got(sent, "A", ["a", "b"]), "B", ["b", "a"]), "C", ["a", "b"]);
        cause(&all.judge(), "order")
    };
    assert_eq!(told(["A", "B"]), "Each of them delivered its own message first.");
    assert_eq!(told(["B", "A"]), "");
}

#[test]
fn nodes_that_disagree_only_while_one_is_silent() {
    let told = |silent: [u64; 2]| {
        let mut chat = chat("").paused("C", silent[0], silent[1]);
        for pair in 0..5 {
            let (at, one, other) = (100 + 10 * pair, format!("a{pair}"), format!("b{pair}"));
            chat = chat.sent(at, "A", &one).sent(at, "B", &other);
            chat = chat.got(at + 2, "A", &one).got(at + 3, "A", &other);
            chat = chat.got(at + 2, "B", &other).got(at + 3, "B", &one);
        }
        cause(&chat.judge(), "order")
    };
    let own = "Each of them delivered its own message first.";
    let only = "A and B disagreed only on messages that were under way while a node was silent: on 5 pairs, first during \"pause C 0.1–0.2 s\".";
    assert_eq!(told([90, 190]), format!("{own} {only}"));
    assert_eq!(told([120, 190]), own, "they disagreed before that, too");
}

#[test]
fn logs_that_differ() {
    let told = |other: &[&str]| {
        let log = topic().publish([10, 20], "A", "a").publish([30, 40], "A", "b").publish([50, 60], "A", "c");
        cause(&log.ends(&["a", "b", "c"], &["a", "b", "c"], other).judge(), "diverged")
    };
    assert_eq!(told(&["a", "c", "b"]), "Both logs have the same 3 messages, in different orders.");
    assert_eq!(told(&["a", "c"]), "C lacks 1 of the 3 messages in A's log.");
    let twice = "C's log has 4 entries, but only 3 different messages.";
    assert_eq!(told(&["a", "a", "b", "c"]), twice);
}

/// Only the deviating node is blamed.
#[test]
fn the_log_that_differs_from_the_others_is_named() {
    let three =
        || topic().publish([10, 20], "A", "a").publish([30, 40], "A", "b").publish([50, 60], "A", "c");
    let named = |topic: Topic| {
        let found = topic.judge().violations.into_iter().filter(|found| found.kind == "diverged");
        found.flat_map(|found| found.nodes).collect::<Vec<_>>()
    };
    let all = ["a", "b", "c"];
    // A lost its log, and has more new messages than the others had old ones.
    let lost = three().publish([70, 80], "A", "d").publish([90, 100], "A", "e");
    let lost = ["f", "g"].iter().fold(lost, |topic, value| topic.publish([110, 120], "A", value));
    assert_eq!(named(lost.ends(&["d", "e", "f", "g"], &all, &all)), ["A"]);
    assert_eq!(named(three().ends(&all, &["a", "b", "b", "c"], &all)), ["B"]);
    // All others lack a message.
    assert_eq!(named(three().ends(&all, &["a", "c"], &["a", "c"])), ["B", "C"]);
}

#[test]
fn a_group_without_deliveries() {
    let two = || chat("").sent(10, "A", "a").sent(10, "B", "b");
    let told = |chat: &Chat| cause(&chat.judge(), "own-message-missing");
    assert!(told(&two()).starts_with("No delivery was seen of any node"));
    assert_eq!(told(&two().all_got(20, &["a"])), "");
}

#[test]
fn an_error_is_quoted_of_the_node_that_did_not_deliver() {
    let told = |later: &[&str], errors: &[(&str, u64)]| {
        let sent = chat("").sent(10, "A", "a").all_got(20, &["a"]).sent(40, "A", "b").sent(60, "A", "c");
        let got = |chat: Chat, node| chat.got(50, node, "b").got(70, node, "c");
        let chat = later.iter().fold(got(got(sent, "A"), "B"), |chat, value| chat.got(80, "C", value));
        let chat = errors.iter().fold(chat, |chat, (node, ms)| {
            let value = format!(r#"{{"at_ms":{ms},"text":"IndexError","place":null}}"#);
            chat.nemesis(*ms, "logged", Some(node), &value)
        });
        let result = chat.judge();
        let logged = nearby_error(&chat.history(), &result.violations[0]).unwrap_or_default();
        logged.split(':').next().unwrap().to_owned()
    };
    // C delivers b never, and c only in some of the cases.
    for later in [&[][..], &["c"]] {
        let own = "C's log says at 0.021 s";
        assert_eq!(told(later, &[("C", 21)]), own, "its thread may have died after a");
        assert_eq!(told(later, &[("C", 21), ("A", 50), ("C", 900)]), own);
        assert_eq!(told(later, &[("B", 90), ("C", 10), ("C", 900)]), "", "before a, or after c");
        assert_eq!(told(later, &[("A", 50)]), "A's log says at 0.050 s", "A may not have sent it");
    }
}

/// A sends b to C once, and C never delivers it.
#[test]
fn an_error_is_quoted_of_the_node_that_failed_at_that_message() {
    let told = |errors: &[(&str, u64)]| {
        let chat = chat("").sent(10, "A", "a").all_got(20, &["a"]).sent(40, "A", "b").sent(300, "A", "c");
        let chat = chat.got(60, "A", "b").got(60, "B", "b").got(310, "A", "c").got(310, "B", "c");
        let chat = errors.iter().fold(chat.got(900, "C", "c"), |chat, (node, ms)| {
            let value = format!(r#"{{"at_ms":{ms},"text":"IndexError","place":null}}"#);
            chat.nemesis(*ms, "logged", Some(node), &value)
        });
        let sent = SentWrites::new([sent("A", "C", "b", 200)], true);
        let violations = chat.judge().violations;
        let gap = violations.iter().find(|violation| violation.kind == "gap").unwrap();
        let logged = nearby_error(&History { sent: Some(sent), ..chat.history() }, gap).unwrap_or_default();
        logged.split(':').next().unwrap().to_owned()
    };
    assert_eq!(told(&[("A", 250), ("C", 600)]), "A's log says at 0.250 s", "it may have had more to send");
    assert_eq!(told(&[("C", 201), ("A", 250)]), "C's log says at 0.201 s", "the message had just come");
    assert_eq!(told(&[("A", 200), ("C", 210)]), "C's log says at 0.210 s", "A had sent it");
    assert_eq!(told(&[("C", 600)]), "", "that was another message");
    assert_eq!(told(&[("A", 150)]), "", "A sent it after that");
}

/// C logs an error right after it has delivered a. Long after that, A sends b and c.
#[test]
fn an_error_after_the_previous_delivery_explains_only_what_is_missing() {
    let told = |delivered: &[&str]| {
        let chat = chat("").sent(10, "A", "a").all_got(20, &["a"]).sent(900, "A", "b").sent(901, "A", "c");
        let chat = chat.got(910, "A", "b").got(911, "A", "c").got(910, "B", "b").got(911, "B", "c");
        let chat = (910..).zip(delivered).fold(chat, |chat, (ms, value)| chat.got(ms, "C", value));
        let chat = chat.nemesis(21, "logged", Some("C"), r#"{"at_ms":21,"text":"IndexError","place":null}"#);
        nearby_error(&chat.history(), &chat.judge().violations[0]).is_some()
    };
    assert_eq!([told(&[]), told(&["c", "b"])], [true, false]);
}

#[test]
fn an_error_that_is_logged_all_the_time_is_said_to_be() {
    let told = |times: u64| {
        let chat = chat("").sent(10, "A", "a").all_got(20, &["a"]).sent(40, "A", "b").got(50, "A", "b");
        let chat = (21..21 + times).fold(chat.got(50, "B", "b"), |chat, ms| {
            let value = format!(r#"{{"at_ms":{ms},"text":"IndexError","place":"chat.py:7"}}"#);
            chat.nemesis(ms, "logged", Some("C"), &value)
        });
        nearby_error(&chat.history(), &chat.judge().violations[0]).unwrap()
    };
    let once = "C's log says at 0.021 s: IndexError (chat.py:7)";
    assert_eq!([told(1), told(6)], [once.to_owned(), format!("{once}; at least 6 times in this run")]);
}

/// The others deliver b long after C's only thread has ended.
#[test]
fn an_error_is_quoted_that_came_while_the_message_waited() {
    let told = |ms: u64| {
        let chat = chat("").sent(10, "A", "a").all_got(20, &["a"]).sent(400, "A", "b");
        let value = format!(r#"{{"at_ms":{ms},"text":"IndexError","place":null}}"#);
        let chat = chat.got(2000, "A", "b").got(2000, "B", "b").nemesis(ms, "logged", Some("C"), &value);
        nearby_error(&chat.history(), &chat.judge().violations[0]).is_some()
    };
    assert_eq!([told(1000), told(300)], [true, false]);
}

/// All stop when their links fail. Later messages are excused, as each may have been removed from the group.
#[test]
fn a_process_that_had_stopped_before_the_message_was_sent() {
    let told = |between: u64| {
        let chat = chat(r#""views":true"#).sent(10, "A", "a").all_got(20, &["a"]);
        let chat = chat.paused("A", 25, 900).paused("B", 26, 900).paused("C", 27, 900);
        let chat = (0..between).fold(chat, |chat, at| chat.sent(100 + at, "B", &format!("b{at}")));
        cause(&chat.sent(4000, "A", "late").judge(), "own-message-missing")
    };
    let stopped = "A had stopped before that: it delivered nothing after 0.020 s, when \"pause A 0.0–0.9 s\"";
    assert!(told(5).starts_with(stopped), "{}", told(5));
    assert_eq!(told(1), "");
}

#[test]
fn an_error_long_before_a_duplicate_is_not_quoted() {
    let told = |ms: u64| {
        let chat = chat("").sent(10, "A", "a").all_got(20, &["a"]).sent(40, "A", "b").all_got(700, &["b"]);
        let value = format!(r#"{{"at_ms":{ms},"text":"IndexError","place":null}}"#);
        let chat = chat.got(900, "C", "b").nemesis(ms, "logged", Some("C"), &value);
        nearby_error(&chat.history(), &chat.judge().violations[0])
    };
    assert_eq!([300, 899].map(|ms| told(ms).is_some()), [false, true]);
}

/// B sends a subscriber a at 21 ms, and again at 600 ms.
#[test]
fn an_error_is_quoted_of_a_duplicate_if_it_came_in_between() {
    let told = |node: &str, ms: u64| {
        let topic = topic().publish([10, 20], "A", "a").publish([530, 540], "A", "b");
        let topic = topic.subscribes([1, 2], "B", 90).sends(21, "B", 90, "a").sends(541, "B", 90, "b");
        let value = format!(r#"{{"at_ms":{ms},"text":"BrokenPipeError","place":null}}"#);
        let topic = topic.sends(600, "B", 90, "a").nemesis(ms, "logged", Some(node), &value);
        let history = topic.agree(&["a", "b"]).history();
        let found = checks::find("log").unwrap().check(&history).violations;
        let twice = found.iter().find(|violation| violation.kind == "subscriber-duplicate").unwrap();
        nearby_error(&history, twice).is_some()
    };
    assert!(told("B", 25) && told("B", 590));
    assert!(!told("B", 10), "B had sent it only after that");
    assert!(!told("B", 610), "B had sent it again before");
    assert!(!told("A", 590), "A sends that subscriber nothing");
}
