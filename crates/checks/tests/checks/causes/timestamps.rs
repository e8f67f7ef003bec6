//! Causes inferred from sender timestamps.

use histories::history::SentWrites;
use histories::history::sent::SentWrite;

use super::sent::{cause_with, sent};
use crate::chat::chat;

/// The `ts` of A's message and of B's, which is sent a little later, and whether A and B each deliver that of A first.
type Round = ([u64; 2], [bool; 2]);

/// A holds its message back for that of B.
const HELD_BACK: Round = ([2, 1], [false, false]);
/// B delivers its own message before the lower one of A.
const OVERTAKEN: Round = ([1, 2], [true, false]);
const TIED: Round = ([1, 1], [true, false]);

fn told(rounds: &[(Round, usize)]) -> String {
    let (mut chat, mut messages) = (chat(""), Vec::new());
    let rounds = rounds.iter().flat_map(|(round, times)| std::iter::repeat_n(round, *times));
    for (round, (stamps, a_first)) in (0..).zip(rounds) {
        let (at, texts) = (100 + 100 * round, [format!("a{round}"), format!("b{round}")]);
        for (place, [node, other]) in [["A", "B"], ["B", "A"]].into_iter().enumerate() {
            let (text, ts, sent_ms) = (&texts[place], 10 * round + stamps[place], at + 1 + place as u64);
            let message = format!(r#"…{{"n":{round},"at":{sent_ms},"ts":{ts},"text":"{text}"}}…"#);
            messages.push(SentWrite { message, ..sent(node, other, text, sent_ms) });
            let first = usize::from(!a_first[place]);
            chat = chat.sent(at, node, text);
            chat = chat.got(at + 20, node, &texts[first]).got(at + 40, node, &texts[1 - first]);
        }
    }
    cause_with(chat.history(), SentWrites::new(messages, true), ("total-order", "order"))
}

#[test]
fn an_order_that_follows_the_timestamps_of_senders() {
    let cause = "The `ts` that a sender gives its message decides the order, whatever the others answer: senders held 20 of their \
                 own messages back for a lower one, and none for a higher one. But B delivered b1 (`ts` 12) before a1 (`ts` 11).";
    assert_eq!(told(&[(HELD_BACK, 1), (OVERTAKEN, 1), (HELD_BACK, 19)]), cause);
    assert_eq!(
        told(&[(TIED, 1), (OVERTAKEN, 1), (HELD_BACK, 20)]),
        cause.replace("But", "But in another pair")
    );
    assert!(!told(&[(OVERTAKEN, 1), (HELD_BACK, 19)]).contains("`ts`"));
}

#[test]
fn one_message_that_was_moved_back_shows_that_others_decide_too() {
    let moved_back = ([1, 2], [false, false]);
    assert!(!told(&[(OVERTAKEN, 1), (HELD_BACK, 30), (moved_back, 1)]).contains("`ts`"));
}

#[test]
fn processes_that_disagree_only_on_equal_timestamps() {
    assert_eq!(
        told(&[(TIED, 5), (HELD_BACK, 20)]),
        "Both messages have `ts` 1. The `ts` decides the order, and the two nodes disagree only where it is equal: on 5 pairs."
    );
    assert!(!told(&[(TIED, 4), (HELD_BACK, 20)]).contains("`ts`"));
}
