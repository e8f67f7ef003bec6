//! Causes inferred from repeated behaviour of chat processes.

use histories::history::SentWrites;

use crate::causes::sent::{cause_with, sent};
use crate::chat::{Chat, chat};

/// Sender, receiver, chat message, and send and arrival times, ms.
type Passed = (&'static str, &'static str, String, [u64; 2]);

fn told(chat: &Chat, passed: &[Passed], kind: &str) -> String {
    let rows =
        passed.iter().map(|(from, to, _, [sent, came])| format!("{from},{to},tcp,9,{sent}.000,{came}.000\n"));
    let messages = passed.iter().map(|(from, to, value, [ms, _])| sent(from, to, value, *ms));
    let all = SentWrites::new(messages, true).with_times(rows.collect::<String>().as_bytes()).unwrap();
    cause_with(chat.history(), all, ("total-order", kind))
}

/// Per round, A and B each send a message with the given latency, ms. After 20 ms each delivers its own first, or the
/// other's.
fn disagreeing(rounds: &[(u64, bool)]) -> String {
    let (mut chat, mut passed) = (chat(""), Vec::new());
    for (round, (way_ms, own_first)) in (0..).zip(rounds) {
        let (at, a, b) = (100 + 100 * round, format!("a{round}"), format!("b{round}"));
        let [own, other] = if *own_first { [at + 20, at + 40] } else { [at + 40, at + 20] };
        chat = chat.sent(at, "A", &a).sent(at, "B", &b);
        chat = chat.got(own, "A", &a).got(other, "A", &b).got(own, "B", &b).got(other, "B", &a);
        passed.extend([("A", "B", a, [at + 1, at + way_ms]), ("B", "A", b, [at + 1, at + way_ms])]);
    }
    told(&chat, &passed, "order")
}

#[test]
fn processes_that_did_not_wait_in_other_pairs() {
    let told = |early: usize| disagreeing(&[vec![(10, false)], vec![(30, true); early]].concat());
    assert_eq!(
        told(5),
        "In 5 other pairs one of them did not wait for the other message: A delivered a1 9 ms before b1 came to it, and B delivered b1 \
         9 ms before a1 came to it."
    );
    assert_eq!(told(4), "");
}

#[test]
fn processes_that_disagree_as_messages_came() {
    let told = |against: usize| disagreeing(&[vec![(10, false); against], vec![(10, true); 20]].concat());
    assert!(told(5).starts_with("The order of arrival decides between some messages: in 20 of the 25 pairs"));
    assert_eq!(told(6), "");
}

#[test]
fn own_messages_first_says_nothing_of_processes_that_wait_for_answers() {
    let rounds = |count: usize| {
        let (mut chat, mut passed) = (chat(""), Vec::new());
        for round in 0..count as u64 {
            let (at, a, b) = (100 + 100 * round, format!("a{round}"), format!("b{round}"));
            chat = chat.sent(at, "A", &a).sent(at, "B", &b);
            chat =
                chat.got(at + 20, "A", &a).got(at + 21, "A", &b).got(at + 20, "B", &b).got(at + 21, "B", &a);
            for (from, to, value) in [("A", "B", a), ("B", "A", b)] {
                passed.extend([
                    (from, to, value, [at + 1, at + 2]),
                    (to, from, "ack".to_owned(), [at + 3, at + 4]),
                ]);
            }
        }
        told(&chat, &passed, "order")
    };
    assert_eq!([rounds(4), rounds(5)], ["Each of them delivered its own message first.", ""]);
}

#[test]
fn a_sender_that_swapped_its_messages() {
    let pairs = |sent_ms: &[[u64; 2]]| {
        let (mut chat, mut passed) = (chat(""), Vec::new());
        for (round, [first, then]) in (0..).zip(sent_ms) {
            let (at, a, b) = (100 + 100 * round, format!("a{round}"), format!("b{round}"));
            chat = chat.sent(at, "A", &a).sent(at + 1, "A", &b).all_got(at + 50, &[&b, &a]);
            passed.extend([("A", "B", a, [at + first; 2]), ("A", "B", b, [at + then; 2])]);
        }
        told(&chat, &passed, "not-fifo")
    };
    let swapped = "A passed its clients' messages on to other nodes out of order, such as";
    assert_eq!(pairs(&[[20, 10]]), format!("{swapped} b0 at 0.110 s, and the earlier a0 only at 0.120 s."));
    assert!(pairs(&[&[[10, 10]][..], &[[20, 10]; 5]].concat()).starts_with(&format!("{swapped} b1")));
    assert!(!pairs(&[[10, 10], [20, 10]]).contains(swapped), "both at once");
    assert!(!pairs(&[[10, 20]]).contains(swapped));
}

#[test]
fn a_process_that_keeps_only_the_order_of_each_sender() {
    let restored = |count: u64| {
        let (mut chat, mut passed) = (chat(""), Vec::new());
        for round in 0..count {
            let (at, a, b) = (100 + 100 * round, format!("a{round}"), format!("b{round}"));
            chat = chat.sent(at, "A", &a).sent(at + 1, "A", &b).all_got(at + 50, &[&a, &b]);
            passed.extend([("A", "C", a, [at + 2, at + 30]), ("A", "C", b, [at + 3, at + 20])]);
        }
        let chat = chat.sent(800, "A", "x").got(810, "B", "x").sent(820, "B", "y").got(830, "B", "y");
        told(&chat.got(830, "C", "y").got(840, "C", "x"), &passed, "not-causal")
    };
    assert_eq!(
        restored(5),
        "C keeps each sender's order (it restored that 5 times), but did not make y wait for another sender's message."
    );
    assert_eq!(restored(4), "");
}

#[test]
fn a_process_that_stopped_waiting_for_answers() {
    let answered = |rounds: u64, is_answered: bool| {
        let (mut chat, mut passed) = (chat(""), Vec::new());
        for round in 0..rounds {
            let (at, a) = (100 + 10 * round, format!("a{round}"));
            chat = chat.sent(at, "A", &a).all_got(at + 5, &[&a]);
            passed.extend([("A", "B", a, [at + 1; 2]), ("B", "A", "ack".to_owned(), [at + 2; 2])]);
        }
        passed.push(("A", "B", "x".to_owned(), [301; 2]));
        passed.extend(is_answered.then(|| ("B", "A", "ack".to_owned(), [302; 2])));
        told(&chat.sent(300, "A", "x").got(601, "A", "x"), &passed, "missing")
    };
    let alone = "A delivered x 300 ms after it had sent it, though nothing had come from another node since.";
    assert!(answered(5, false).starts_with(alone), "{}", answered(5, false));
    assert!(!answered(5, true).contains("though nothing"));
    assert!(!answered(2, false).contains("though nothing"), "it may never wait");
}
