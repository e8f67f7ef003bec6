//! Causes inferred from process exits, restarts and link traffic.

use histories::history::sent::SentWrite;

use crate::build::history;
use crate::causes::sent::{answered, cause, others, sent, two_writes};

/// It has a disk, so it should still have had what it confirmed.
#[test]
fn a_write_that_was_confirmed_before_a_restart() {
    let told = |answer: &str, read_ms: u64| {
        let (new, old) = ([("k", 2, "2A")], [("k", 1, "1A")]);
        let build = two_writes().restart("C", 400, 500);
        let build = build.read(1, "C", ("k", Some(1)), "1A", [read_ms, read_ms + 10]);
        let messages = vec![answered(sent("A", "C", "2", 201), 202, answer)];
        cause(build.ends(&new, &new, &old).parse(), messages, ("convergence", "diverged"))
    };
    assert_eq!(told("200 {}", 600), "C was restarted at 0.500 s, and has not shown k=2 since.");
    assert_eq!(told("200 {}", 300), "", "it did not have it before the restart either");
    let failed = "A sent k=2 to C at 0.201 s, and C answered `500 {}`.";
    assert_eq!(told("500 {}", 600), failed, "it had not confirmed it");
}

#[test]
fn an_outage_is_no_cause_if_the_write_came_after_it() {
    let told = |messages: Vec<SentWrite>| {
        let (new, old) = ([("k", 2, "2A")], [("k", 1, "1A")]);
        let build = two_writes().restart("C", 150, 500);
        cause(build.ends(&new, &new, &old).parse(), messages, ("convergence", "diverged"))
    };
    assert_eq!(told(Vec::new()), "C was down when A took k=2, and has not shown that write since.");
    assert_eq!(told(vec![answered(sent("A", "C", "2", 600), 601, "200 {}")]), "");
}

#[test]
fn a_process_that_ended_before_it_had_sent_a_write() {
    // `sent_ms`: when A sent B another write, and this one.
    let told = |ended_ms: u64, sent_ms: [Option<u64>; 2]| {
        let exit = r#"{"pid":1,"code":3,"expected":false,"log":["started","KeyError: 'k'"]}"#;
        let build = history("disk").write(0, "A", ("j", 1), "1A", [100, 110]);
        let build = build.write(0, "A", ("k", 2), "2A", [200, 210]).event(ended_ms, "exit", Some("A"), exit);
        let build = build.event(ended_ms + 100, "start", Some("A"), r#"{"pid":2}"#);
        let own = ["1", "2"].into_iter().zip(sent_ms);
        let own = own.filter_map(|(write, ms)| Some(sent("A", "B", write, ms?))).collect();
        let messages = [own, others("C", "B", 9), others("B", "C", 9)].concat();
        let (held, old) = ([("j", 1, "1A"), ("k", 2, "2A")], [("j", 1, "1A")]);
        cause(build.ends(&held, &old, &old).parse(), messages, ("convergence", "diverged"))
    };
    let never = |after: &str, count: u64| {
        format!(
            "A ended by itself (code 3) {after} after it had acknowledged k=2, and had sent that write to no other node. Its log says: \
             `KeyError: 'k'`. No message with k=2 ever came to B, which received {count} other writes."
        )
    };
    assert_eq!(told(250, [None, None]), never("40 ms", 9));
    assert_eq!(told(710, [None, None]), never("500 ms", 9));
    assert_eq!(told(2210, [Some(2150), None]), never("2.0 s", 10), "it sends its writes so late");
    for (ended_ms, sent_ms) in [(710, [None, Some(215)]), (2210, [Some(111), None])] {
        let told = told(ended_ms, sent_ms);
        assert!(!told.contains("ended"), "{told}");
    }
}

#[test]
fn a_restart_after_a_crash_is_told_with_the_crash() {
    let build = history("memory").write(0, "A", ("k", 1), "1A", [100, 110]).restart("B", 10, 20);
    let build = build.event(400, "exit", Some("C"), r#"{"pid":1,"code":1,"expected":false}"#);
    let held = [("k", 1, "1A")];
    let history = build.event(500, "start", Some("C"), r#"{"pid":2}"#).ends(&held, &held, &[]).parse();
    let told = cause(history, Vec::new(), ("convergence", "diverged"));
    assert!(
        told.starts_with("C was restarted at 0.500 s (it ended by itself (code 1) at 0.400 s)"),
        "{told}"
    );
}

/// C shows 1 of k, loses its memory, and ends without it.
#[test]
fn a_restarted_node_that_lacks_a_write_was_sent_it_again_or_not() {
    let told = |shown: bool, more: Vec<SentWrite>| {
        let build = history("memory").write(0, "A", ("k", 1), "1A", [100, 110]);
        let build = if shown { build.read(1, "C", ("k", Some(1)), "1A", [300, 310]) } else { build };
        let build = build.restart("C", 400, 500);
        let first = answered(sent("A", "C", "1", 111), 112, "200 {}");
        let messages = [vec![first], others("A", "C", 5), more].concat();
        let held = [("k", 1, "1A")];
        cause(build.ends(&held, &held, &[]).parse(), messages, ("convergence", "diverged"))
    };
    let restarted = "C was restarted at 0.500 s, and has not shown k=1 since.";
    let had = "C had k=1 at 0.310 s, but not after it was restarted at 0.500 s.";
    for (shown, restarted) in [(false, restarted), (true, had)] {
        let never = "After the restart no message with k=1 came to C";
        assert_eq!(told(shown, vec![]), format!("{restarted} {never}."));
        let other = told(shown, vec![sent("B", "C", "700", 600)]);
        assert_eq!(other, format!("{restarted} {never}, which received other writes."));
        let refused = answered(sent("B", "C", "700", 600), 601, "409");
        assert_eq!(told(shown, vec![refused]), format!("{restarted} {never}."));
        let answer = SentWrite { asked: Some("GET /k7".into()), ..sent("B", "C", "700", 600) };
        assert_eq!(told(shown, vec![answer]), format!("{restarted} {never}."));
    }
    let again = |text: &str| vec![answered(sent("B", "C", "1", 600), 601, text)];
    assert_eq!([true, false].map(|shown| told(shown, again("200 {}"))), [had, ""]);
    let refused =
        format!("{restarted} After the restart B sent k=1 to C at 0.600 s, which refused it: `400 {{}}`.");
    assert_eq!(told(false, again("400 {}")), refused);
    let often = (0..4).map(|time| sent("A", "C", "1", 120 + time)).collect();
    assert_eq!(told(true, often), had, "later messages were not recorded");
}
