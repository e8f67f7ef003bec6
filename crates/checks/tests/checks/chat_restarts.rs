//! What `total-order` and `causal-order` say of chats whose processes are started again.

use checks::Verdict;

use crate::causes::sent::{cause, sent};
use crate::chat::{Chat, chat};

/// A, B and C deliver a; then C is killed from 100 to 1000 ms.
fn killed() -> Chat {
    chat("").sent(10, "A", "a").all_got(20, &["a"]).killed("C", 100, 1_000)
}

/// What makes the verdict `unknown`.
fn why(chat: &Chat) -> String {
    let result = chat.judge();
    assert_eq!((result.verdict, result.violations.len()), (Verdict::Unknown, 0), "{result:#?}");
    result.reason.unwrap()
}

#[test]
fn a_group_that_never_goes_on_after_a_restart_proves_nothing() {
    let stuck = killed().sent(500, "A", "x").sent(2_000, "B", "y").sent(2_100, "C", "z");
    assert_eq!(
        why(&stuck),
        "3 of 4 messages were delivered by nobody, though their senders ran to the end and everybody was back; \
         nothing was delivered after 0.020 s"
    );
    // It waited, and then delivered everything.
    let went_on = stuck.clone().all_got(2_200, &["x", "y", "z"]);
    assert_eq!(went_on.judge().verdict, Verdict::Valid, "{:#?}", went_on.judge());
    // Whoever never comes back is waited for rightly, and what a killed process had said may be lost with it.
    let gone = stuck.nemesis(3_000, "exit", Some("B"), r#"{"pid":1,"signal":9,"expected":true}"#).judge();
    assert_eq!(gone.verdict, Verdict::Valid, "{gone:#?}");
    assert!(gone.reason.unwrap().contains("gone or cut off"));
    let lost = killed().sent(90, "C", "c").sent(2_000, "A", "x").all_got(2_010, &["x"]).judge();
    assert_eq!(lost.verdict, Verdict::Valid, "{lost:#?}");
    assert!(lost.reason.unwrap().contains("1 of 3 messages"));
}

#[test]
fn a_restarted_process_that_hears_nobody_proves_nothing() {
    let deaf = killed().sent(2_000, "A", "x").got(2_010, "A", "x").got(2_010, "B", "x");
    assert_eq!(why(&deaf), "C delivered nothing that the others said after it was started again");
    let own = deaf.clone().sent(3_000, "C", "c").got(3_010, "C", "c");
    assert_eq!(why(&own), "C delivered nothing that the others said after it was started again");
    assert_eq!(deaf.got(2_010, "C", "x").judge().verdict, Verdict::Valid);
}

/// Without its memory, a process delivers what the others hold back, because they wait for its answers of before.
#[test]
fn a_restarted_process_that_goes_on_alone_proves_nothing() {
    let contract = r#""uniform":true,"views":true"#;
    let base = chat(contract).sent(10, "A", "a").all_got(20, &["a"]).killed("C", 100, 1_000);
    let alone = base.sent(2_000, "A", "x").got(2_010, "C", "x");
    assert_eq!(why(&alone), "A delivered nothing that the others said after C was started again");
    // Whoever goes on does not wait.
    let went_on = alone.sent(3_000, "B", "y").all_got(3_010, &["y"]);
    assert_eq!(went_on.kinds(), ["gap"]);
    let elsewhere = went_on.got(2_020, "A", "x");
    assert_eq!(elsewhere.kinds(), ["gap"], "B lacks it");
}

/// A group that removes silent members may not let them in again.
#[test]
fn a_process_that_hears_nobody_after_a_pause_proves_nothing() {
    let paused = chat(r#""views":true"#).sent(10, "A", "a").all_got(20, &["a"]).paused("C", 100, 1_000);
    let deaf = paused.sent(2_000, "A", "x").got(2_010, "A", "x").got(2_010, "B", "x");
    assert_eq!(why(&deaf), "C delivered nothing that the others said after it could be heard again");
    assert_eq!(deaf.got(2_010, "C", "x").judge().verdict, Verdict::Valid);
}

/// A start is recorded shortly after it, when the process may have been given its first line already.
#[test]
fn a_restarted_process_need_not_remember_what_it_had_delivered() {
    let again = |sent_ms: u64| {
        let chat = chat("").sent(10, "A", "a").all_got(20, &["a"]).killed("C", 100, 1_000);
        chat.sent(sent_ms, "C", "c").got(1_100, "A", "c").got(1_100, "B", "c").got(1_100, "C", "c")
    };
    let kinds = |chat: &Chat| {
        let result = chat.judge_as("causal-order");
        result.violations.iter().map(|violation| violation.kind).collect::<Vec<_>>()
    };
    for sent_ms in [999, 1_001] {
        assert_eq!(kinds(&again(sent_ms).got(1_101, "C", "a")), [""; 0], "sent at {sent_ms} ms");
    }
    // What this process itself has delivered before binds the others.
    let knew = again(1_001).got(1_050, "C", "b").sent(1_040, "B", "b").sent(1_060, "C", "d");
    let knew = knew.got(1_110, "A", "b").got(1_111, "A", "d").got(1_110, "B", "d").got(1_111, "B", "b");
    assert_eq!(kinds(&knew.got(1_111, "C", "d")), ["not-causal"]);
}

#[test]
fn what_came_before_a_restart_did_not_come_to_the_new_process() {
    let told = |again_ms: u64| {
        let chat = killed().sent(1_100, "A", "b").got(1_200, "A", "b").got(1_200, "B", "b");
        let chat = chat.got(1_200, "C", "b").got(1_300, "C", "a");
        let messages =
            [("a", 15), ("a", again_ms), ("b", 1_150)].map(|(value, ms)| sent("A", "C", value, ms));
        cause(chat.history(), messages.into(), ("causal-order", "not-fifo"))
    };
    assert_eq!(told(1_190), "A had sent a to C at 1.190 s, before C delivered b.");
    assert_eq!(told(1_250), "A sent a to C only at 1.250 s, after C had delivered b.");
}

/// What is typed while a program shows no menu may be lost before the program has read it.
#[test]
fn a_message_typed_at_a_menu_that_was_not_there_proves_nothing() {
    let lost = |contract: &str| chat(contract).sent(10, "A", "a").sent(10, "B", "b").all_got(20, &["a"]);
    assert_eq!(lost("").kinds(), ["own-message-missing"]);
    let blindly = r#""types_blindly":true"#;
    assert!(why(&lost(blindly)).contains("with again = true in [ready]"));
    assert_eq!(lost(blindly).got(30, "A", "b").kinds(), ["missing"], "it was read");
}

/// A process may listen before it has found the others.
#[test]
fn messages_sent_before_a_process_joined_prove_nothing() {
    let lacks_a = |chat: Chat| chat.sent(10, "A", "a").got(20, "A", "a").got(20, "B", "a");
    let joined = |chat: Chat| lacks_a(chat).sent(60, "A", "b").all_got(70, &["b"]);
    let silent = || chat(r#""tells_ready":false"#);
    assert!(why(&joined(silent())).contains("match = '…' in [ready]"));
    assert_eq!(joined(chat("")).kinds(), ["gap"], "it had said that it was ready");
    assert_eq!(lacks_a(silent()).kinds(), ["missing"], "it never joined");
    let member = silent().sent(5, "B", "first").all_got(6, &["first"]);
    assert_eq!(joined(member).kinds(), ["gap"], "it had joined");
}

/// A sequencer may number a sender's messages in another order than it sent them.
#[test]
fn one_order_need_not_be_that_of_the_senders() {
    let swapped = chat("").sent(10, "A", "a").sent(11, "A", "b").all_got(20, &["b", "a"]);
    let kinds = |chat: &Chat, check: &str| {
        let result = chat.judge_as(check);
        result.violations.iter().map(|violation| violation.kind).collect::<Vec<_>>()
    };
    assert_eq!(kinds(&swapped, "total-order"), ["not-fifo"; 3]);
    assert_eq!(swapped.judge_as("same-order").verdict, Verdict::Valid);
    let two_orders = chat("").sent(10, "A", "a").sent(11, "A", "b").got(20, "A", "a").got(21, "A", "b");
    let two_orders = two_orders.got(20, "B", "b").got(21, "B", "a").got(20, "C", "a").got(21, "C", "b");
    assert_eq!(kinds(&two_orders, "same-order"), ["order"; 2]);
}
