//! Causes inferred from the arrival times of chat messages.

use checks::find;
use histories::history::sent::SentWrite;
use histories::history::{History, SentWrites};

use crate::causes::sent::{cause, cause_with, others, sent, two_writes};
use crate::chat::{Chat, chat};

/// The cause of the first violation of a kind, if these messages, sent at 12 ms, arrived at `came_ms`.
fn cause_if_received(chat: &Chat, messages: &[([&str; 3], u64)], kind: &str) -> String {
    let rows =
        messages.iter().map(|([from, to, _], came_ms)| format!("{from},{to},tcp,9,12.000,{came_ms}.000\n"));
    let times = format!("from,to,kind,bytes,sent_ms,received_ms\n{}", rows.collect::<String>());
    let messages = messages.iter().map(|([from, to, value], _)| sent(from, to, value, 12));
    let sent = SentWrites::new(messages, true).with_times(times.as_bytes()).unwrap();
    cause_with(chat.history(), sent, ("total-order", kind))
}

#[test]
fn a_message_that_needs_several_rounds() {
    let names = ["a0", "a1", "a2", "a3", "a4", "a5", "lost"];
    let told = |rounds: usize, fault: bool| {
        let mut chat = chat("");
        let mut messages = Vec::new();
        for (place, name) in (0..).zip(names) {
            let start = 10 + 10 * place;
            chat = chat.sent(start, "A", name).got(start + 5, "A", name).got(start + 5, "B", name);
            messages.push(sent("A", "B", name, start + 1));
            messages.push(sent("A", "C", name, start + 1));
            if name != "lost" {
                chat = chat.got(start + 5, "C", name);
                messages.extend((1..rounds).map(|round| sent("A", "C", name, start + 1 + round as u64)));
            }
        }
        let chat = if fault { chat.links("partition", "C", 72, 90) } else { chat };
        cause(chat.history(), messages, ("total-order", "missing"))
    };
    let once = "A sent lost to C only once at 0.071 s";
    let usual = "What C delivered had been sent to it at least 2 times.";
    assert_eq!(told(2, false), format!("{once}. {usual}"));
    assert_eq!(told(2, true), format!("{once}. {usual}"), "the partition may be there by chance");
    assert_eq!(told(1, false), "");
}

#[test]
fn when_a_message_arrived_that_was_sent_during_a_partition() {
    let told = |came_ms: u64| {
        let chat = chat("").sent(10, "A", "a").sent(11, "A", "b").got(20, "B", "b").got(40, "B", "a");
        let chat = chat.got(20, "A", "a").got(21, "A", "b").links("partition", "A", 4, 30);
        cause_if_received(&chat, &[(["A", "B", "a"], came_ms)], "not-fifo")
    };
    assert_eq!(told(15), "a had come to B at 0.015 s, before B delivered b.");
    let late = "A sent a to B at 0.012 s, during \"partition A 0.0–0.0 s\", and it came only at 0.030 s, after B had delivered b.";
    assert_eq!(told(30), late);
}

/// C delivers b, and never a.
#[test]
fn a_message_that_came_too_late_to_be_delivered() {
    let told = |came_ms: u64| {
        let chat = chat("").sent(10, "A", "a").sent(10, "B", "b").links("delay", "A", 4, 50);
        let chat =
            chat.got(20, "A", "a").got(21, "A", "b").got(20, "B", "a").got(21, "B", "b").got(20, "C", "b");
        cause_if_received(&chat, &[(["A", "C", "a"], came_ms)], "gap")
    };
    assert_eq!(told(31), "C delivered b at 0.020 s, 10 ms before a came to it.");
    assert_eq!(told(15), "");
}

#[test]
fn messages_that_were_delivered_in_different_orders() {
    let told_if = |waited_ms: u64, [a_ms, b_ms]: [u64; 2]| {
        let waited = format!(r#"{{"waited_ms":{waited_ms},"watched_ms":60}}"#);
        let chat = chat("").sent(10, "A", "a").sent(10, "B", "b").nemesis(79, "starved", Some("B"), &waited);
        let chat = chat.got(80, "A", "a").got(81, "A", "b").got(80, "B", "b").got(81, "B", "a");
        let chat = chat.got(80, "C", "a").got(81, "C", "b");
        cause_if_received(&chat, &[(["A", "B", "a"], a_ms), (["B", "A", "b"], b_ms)], "order")
    };
    let told = |came_ms| told_if(0, came_ms);
    let both = "A and B had each received both a and b before they delivered one of them.";
    let own = "Each of them delivered its own message first.";
    assert_eq!(told([13, 13]), both);
    assert_eq!(told([79, 13]), own, "B may not have read it yet");
    assert_eq!(told_if(20, [13, 13]), own, "B had no CPU to read it");
    assert_eq!(told([89, 13]), own, "B may give all messages their order");
    let neither = "One of them did not wait for the other message: A delivered a 5 ms before b came to it, and B delivered b 8 ms \
                   before a came to it.";
    assert_eq!(told([89, 86]), neither);
}

/// A delivered a before b was sent, so B is wrong.
#[test]
fn a_message_that_was_sent_after_the_other_had_been_delivered() {
    let chat = chat("").sent(10, "C", "a").got(20, "A", "a").sent(25, "C", "b").got(30, "A", "b");
    let chat = chat.got(30, "B", "b").got(31, "B", "a").got(20, "C", "a").got(30, "C", "b");
    let messages = [("a", "A"), ("a", "B"), ("b", "A"), ("b", "B")];
    let at = |value: &str| if value == "a" { 12 } else { 26 };
    let rows: String =
        messages.iter().map(|(value, to)| format!("C,{to},tcp,9,{0}.000,{0}.500\n", at(value))).collect();
    let sent = messages.iter().map(|(value, to)| sent("C", to, value, at(value))).collect::<Vec<_>>();
    let sent = SentWrites::new(sent, true)
        .with_times(format!("from,to,kind,bytes,sent_ms,received_ms\n{rows}").as_bytes());
    let history = History { sent: Some(sent.unwrap()), ..chat.history() };
    let found = find("total-order").unwrap().check(&history).violations;
    let causes: Vec<&str> = found.iter().map(|violation| &*violation.cause).collect();
    assert!(
        causes.iter().all(|cause| *cause == "a had come to B at 0.013 s, before B delivered b."),
        "{causes:?}"
    );
}

/// They were swapped on the link to B, whatever order others received.
#[test]
fn a_message_that_came_late_to_the_node_itself() {
    let chat = chat("").sent(10, "C", "a").sent(11, "C", "b").got(20, "B", "b").got(21, "B", "a");
    let messages = [("B", "b", 13), ("A", "b", 13), ("B", "a", 14), ("A", "a", 15)]
        .map(|(to, value, ms)| sent("C", to, value, ms));
    let told = cause(chat.history(), messages.into(), ("total-order", "not-fifo"));
    assert_eq!(
        told,
        "C had sent a to B at 0.014 s, before B delivered b. b had come to it before that, at 0.013 s."
    );
}

/// B receives a first but delivers b first: A, the sequencer, received b first.
#[test]
fn a_message_that_came_late_to_the_node_that_orders() {
    let told = |came_ms: u64| {
        let chat = chat("").sent(10, "C", "a").sent(11, "C", "b").got(20, "B", "b").got(21, "B", "a");
        let lost = SentWrite { lost: true, ..sent("C", "A", "a", 12) };
        let messages = vec![
            lost,
            sent("C", "B", "a", 12),
            sent("C", "B", "b", 13),
            sent("C", "A", "b", 13),
            sent("C", "A", "a", came_ms),
        ];
        cause(chat.history(), messages, ("total-order", "not-fifo"))
    };
    let own = "C had sent a to B at 0.012 s, before B delivered b.";
    assert_eq!(told(15), format!("{own} To A it came only at 0.015 s, after b."));
    assert_eq!(told(12), own);
}

/// A's messages reach C through B.
#[test]
fn a_message_that_came_late_to_the_node_that_passes_it_on() {
    let told = |relay: &str| {
        let chat = chat("").sent(10, "A", "a").sent(11, "A", "b").got(20, "C", "b").got(40, "C", "a");
        let rows = format!("A,B,tcp,9,12.000,30.000\n{relay},C,tcp,9,31.000,31.000\n");
        let sent = SentWrites::new([sent("A", "B", "a", 12), sent(relay, "C", "a", 31)], true);
        let history = chat.links("delay", "A", 4, 90).history();
        cause_with(history, sent.with_times(rows.as_bytes()).unwrap(), ("total-order", "not-fifo"))
    };
    let late = "sent a to C only at 0.031 s, after C had delivered b.";
    assert_eq!(told("B"), format!("B {late} It had come to B at 0.030 s, during \"delay A 0.0–0.1 s\"."));
    assert_eq!(told("A"), format!("A {late}"));
}

#[test]
fn a_node_that_is_left_out() {
    let told = |messages_to_c: usize| {
        let (new, old) = ([("k", 2, "2A")], [("k", 1, "1A")]);
        let mut writes = others("A", "B", 12);
        writes.push(sent("A", "B", "2", 201));
        let rows =
            "A,B,tcp,9,201.000,201.000\n".repeat(13) + &"A,C,tcp,9,50.000,50.000\n".repeat(messages_to_c);
        let sent = SentWrites::new(writes, true).with_times(rows.as_bytes()).unwrap();
        cause_with(two_writes().ends(&new, &new, &old).parse(), sent, ("convergence", "diverged"))
    };
    assert_eq!(told(2), "A sent B 13 writes, k=2 among them, and C none at all.");
    assert_eq!(told(12), "", "they may have brought it in a form that is not recognised");
}
