//! Causes inferred from what a node had received before a read.

use histories::history::sent::SentWrite;

use crate::build::history;
use crate::build::quorum::{Said, quorum};
use crate::causes::sent::{answered, cause, others, sent};

#[test]
fn keys_that_hold_the_same_in_the_end() {
    let told = |pairs: usize, everywhere: bool| {
        let keys = &[["a", "b"], ["c", "d"], ["e", "f"]][..pairs];
        let (mut build, mut right, mut wrong) = (history("disk"), Vec::new(), Vec::new());
        for (value, [key, other]) in (1..).zip(keys) {
            build = build.write(0, "A", (key, value), "", [100 * value as u64, 100 * value as u64 + 10]);
            right.push((*key, value, ""));
            wrong.extend([(*key, value, ""), (*other, value, "")]);
        }
        let build = build.ends(if everywhere { &wrong } else { &right }, &wrong, &wrong);
        cause(build.parse(), vec![], ("convergence", "phantom-value"))
    };
    let same = "share one place in the store: in the end every node holds the same value under both, as under 2 other pairs of keys.";
    assert!(told(3, true).ends_with(same), "{}", told(3, true));
    assert_eq!(told(2, true), "", "too few");
    assert_eq!(told(3, false), "", "they may have been sent under a wrong key");
}

#[test]
fn a_default_for_a_key_that_had_not_come_yet() {
    let told = |sent_ms: u64, recognised: u64| {
        let build = history("disk").write(0, "A", ("k", 1), "1A", [100, 110]);
        let build = build.read(1, "B", ("k", Some(0)), "", [200, 210]).agree(&[("k", 1, "1A")]);
        let messages = [vec![sent("A", "B", "1", sent_ms)], others("A", "B", recognised)].concat();
        cause(build.parse(), messages, ("lww", "phantom-value"))
    };
    assert_eq!(told(300, 9), "B answers 0 for a key that does not exist, instead of saying so.");
    assert_eq!(told(105, 9), "", "it had the key");
    assert_eq!(told(300, 0), "", "writes may come in a form that is not recognised");
}

/// B reads 1 from 300 to 310 ms, which A has replaced by 2.
fn outdated_read(read: &str, messages: Vec<SentWrite>) -> String {
    let end = &[("k", 2, "2")];
    let build = quorum("disk", 2, 2)
        .does(1, "A", Said::write("k", 1, "1", ""), [100, 110])
        .does(1, "A", Said::write("k", 2, "2", ""), [200, 210])
        .does(1, "B", Said::read(read, "k", Some(1), "1"), [300, 310]);
    let kind = match read {
        "strong-read" => ("quorum", "stale-strong-read"),
        _ => ("read-your-writes", "read-your-writes"),
    };
    let to_c = answered(sent("A", "C", "2", 201), 205, "200");
    cause(build.settles(end, end, end).parse(), [vec![to_c], messages].concat(), kind)
}

fn answer(from: &str, to: &str, write: &str, ms: u64) -> SentWrite {
    SentWrite { asked: Some("GET k".to_owned()), ..sent(from, to, write, ms) }
}

#[test]
fn a_session_read_that_did_not_wait() {
    let told = |message| outdated_read("session-read", vec![message]);
    let late = |when: &str| format!("B did not wait for the session's write k=2, which came to it {when}.");
    assert_eq!(told(sent("A", "B", "2", 350)), late("40 ms after it had answered"));
    assert_eq!(told(sent("A", "B", "2", 305)), late("5 ms after it was asked"));
    assert_eq!(told(sent("A", "B", "2", 250)), "", "it had come");
    assert_eq!(told(answer("A", "B", "2", 305)), "A had sent k=2 to B at 0.305 s, before B answered.");
}

#[test]
fn an_answer_that_is_older_than_what_the_node_had_confirmed() {
    let told = |text: &str| {
        let newer = answered(sent("A", "B", "2", 201), 250, text);
        outdated_read("strong-read", vec![newer, answer("C", "B", "1", 305)])
    };
    assert!(
        told("200")
            .ends_with("B itself had confirmed the newer write (k=2) at 0.250 s, before it was asked.")
    );
    assert!(told("400").ends_with("and B returned that value."));
}

#[test]
fn an_older_value_that_was_stored_from_an_answer() {
    let told = |passed_on_ms: u64| {
        let build = history("disk").write(0, "A", ("k", 1), "1A", [100, 110]);
        let (new, old) = ([("k", 2, "2A")], [("k", 1, "1A")]);
        let build = build.write(0, "A", ("k", 2), "2A", [200, 210]).ends(&new, &old, &new);
        let messages =
            vec![sent("A", "B", "2", 201), sent("B", "C", "2", passed_on_ms), answer("C", "B", "1", 400)];
        cause(build.parse(), messages, ("convergence", "diverged"))
    };
    assert_eq!(
        told(300),
        "B had k=2 at 0.300 s, when it sent it to C. The older 1 came to B at 0.400 s, in C's answer to `GET k`, and B holds it in the end."
    );
    assert!(!told(500).contains("older"), "it still had it after that");
}
