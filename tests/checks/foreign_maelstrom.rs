//! Histories as Maelstrom writes them: logs, echoes, and objects that promise only their final reads.

use serde_json::Value as Json;

use crate::foreign::{checked, edn};

/// The kinds of all violations, or else the verdict.
#[track_caller]
pub fn found(text: &str, args: &[&str]) -> String {
    let said = checked(text, &[args, &["--json"]].concat());
    let report: Json = serde_json::from_str(&said.out).unwrap_or_else(|_| panic!("{}", said.err));
    let checks = report["checks"].as_array().unwrap().iter();
    let violations = checks.flat_map(|check| check["violations"].as_array().unwrap());
    let kinds = histories::sorted(violations.map(|violation| violation["kind"].as_str().unwrap()));
    if kinds.is_empty() { report["verdict"].as_str().unwrap().to_owned() } else { kinds.join(" ") }
}

pub fn ended(process: u32, f: &str, value: &str, outcome: &str) -> String {
    edn(&[(process, f, value, value)]).replace(":ok", outcome)
}

/// Adds a field to each event.
fn with(field: &str, events: &str) -> String {
    events.replace("}\n", &format!(", {field}}}\n"))
}

fn send(process: u32, message: u32, offset: u32) -> String {
    let [asked, answered] = [message.to_string(), format!("[{offset} {message}]")];
    edn(&[(process, "send", &format!(r#"[[:send "4" {asked}]]"#), &format!(r#"[[:send "4" {answered}]]"#))])
}

fn poll(process: u32, messages: &str) -> String {
    edn(&[(process, "poll", "[[:poll]]", &format!(r#"[[:poll {{"4" [{messages}]}}]]"#))])
}

fn assign(process: u32) -> String {
    ended(process, "assign", r#"["4" "5"]"#, ":ok")
}

fn rewind(process: u32) -> String {
    with(":seek-to-beginning? true", &ended(process, "assign", "[4 5]", ":ok"))
}

/// The verdict after the messages 1, 2 and 3 were acknowledged at the offsets 0, 1 and 5.
#[track_caller]
fn logged(then: &[String]) -> String {
    let start = [assign(1), ended(9, "crash", "nil", ":info"), send(0, 1, 0), send(0, 2, 1), send(0, 3, 5)];
    found(&(start.concat() + &then.concat()), &[])
}

const ALL: &str = "[0 1] [1 2] [5 3]";

#[test]
fn a_log_is_judged_by_the_positions_of_its_consumers() {
    assert_eq!(logged(&[poll(1, "[0 1]"), poll(1, ""), poll(1, "[1 2] [5 3]")]), "valid");
    assert_eq!(logged(&[poll(2, ALL), poll(1, "[0 1]"), poll(1, "[5 3]")]), "skipped");
    assert_eq!(logged(&[poll(1, ALL), poll(1, "[5 3]")]), "poll-went-back");
    // A new assignment may begin anywhere, and a poll may fail in its commit, after it has moved on.
    assert_eq!(logged(&[poll(1, ALL), assign(1), poll(1, "[1 2]")]), "valid");
    let failed = ended(1, "poll", "[[:poll]]", ":fail");
    assert_eq!(logged(&[poll(2, ALL), poll(1, "[0 1]"), failed, poll(1, "[5 3]")]), "valid");
    assert_eq!(logged(&[poll(1, ALL), send(2, 4, 5)]), "two-messages-one-offset");
    for (outcome, expected) in [(":info", "valid"), (":fail", "failed-send-polled")] {
        let sent = ended(3, "send", r#"[[:send "4" 7]]"#, outcome);
        assert_eq!(logged(&[sent, poll(1, ALL), poll(1, "[6 7]")]), expected);
    }
    assert_eq!(
        found(&(send(0, 1, 0) + &poll(1, "[0 2]")), &["--check", "kafka"]),
        "phantom two-messages-one-offset"
    );
    let said = checked(&edn(&[(0, "send", "7", "7")]), &[]);
    assert!(
        said.code == 2 && said.err.contains("expected [[:send key message]] in operation 0"),
        "{}",
        said.err
    );
}

#[test]
fn a_message_is_lost_only_if_polls_went_past_it_or_the_final_ones_end_before_it() {
    assert_eq!(logged(&[poll(1, "")]), "unknown");
    assert_eq!(logged(&[poll(1, "[0 1]"), poll(1, "")]), "unknown");
    assert_eq!(logged(&[poll(1, "[1 2] [5 3]")]), "lost");
    assert_eq!(logged(&[ended(2, "poll", "[[:poll]]", ":info"), poll(1, "[1 2] [5 3]")]), "unknown");
    assert_eq!(logged(&[rewind(2), poll(2, "[0 1]")]), "unknown");
    assert_eq!(logged(&[rewind(2), poll(2, "[0 1]"), poll(2, "")]), "lost");
    assert_eq!(logged(&[rewind(2), poll(2, ""), rewind(3), poll(3, ALL)]), "valid");
}

#[test]
fn final_polls_without_their_messages_count_if_they_end_before_maelstroms_limit() {
    let ended_at = |seconds: u64| {
        let load = with(":time 0", &[send(0, 1, 0), poll(1, "[0 1]"), send(0, 2, 1), rewind(2)].concat());
        let last = with(&format!(":time {}", seconds * 1_000_000_000), &ended(2, "poll", "[[:poll]]", ":ok"));
        found(&(load + &last), &[])
    };
    assert_eq!([ended_at(1), ended_at(10)], ["valid", "unknown"]);
}

#[test]
fn an_echo_is_in_the_body_of_its_reply() {
    let echo = |reply: &str| edn(&[(0, "echo", r#""Hi 1""#, reply)]);
    let right = echo(r#"{:echo "Hi 1", :in_reply_to 1, :type "echo_ok"}"#);
    assert_eq!(found(&(right.clone() + &echo(r#""Hi 1""#)), &[]), "valid");
    for wrong in [r#"{:echo "Hi", :type "echo_ok"}"#, r#"{:type "echo_ok"}"#, r#""Hi""#] {
        assert_eq!(found(&(right.clone() + &echo(wrong)), &[]), "wrong-echo");
    }
    assert_eq!(found(&(right + &ended(0, "echo", "2", ":info")), &[]), "unknown");
}

#[test]
fn eventual_judges_only_final_reads_and_is_named_where_it_decides() {
    for (update, behind, whole) in [("add", "0", "3"), ("add", "[]", "[3]"), ("broadcast", "[9]", "[3]")] {
        let read = |process, value| edn(&[(process, "read", "nil", value)]);
        let load = edn(&[(0, update, "3", "3")]) + &read(1, behind);
        let marked = |first| load.clone() + &with(":final? true", &(read(0, first) + &read(1, whole)));
        assert_eq!(found(&marked(whole), &["--eventual"]), "valid");
        let said = checked(&marked(whole), &[]);
        assert!(said.code == 1 && said.out.contains("With --eventual it is valid"), "{}", said.out);
        assert!(found(&marked(behind), &["--eventual"]).contains("lost"));
        assert!(!checked(&marked(behind), &[]).out.contains("--eventual"));
        let unanswered = load.clone() + &with(":final? true", &ended(0, "read", "nil", ":fail"));
        assert_eq!(found(&unanswered, &["--eventual"]), "unknown");
    }
    let said = checked(&edn(&[(0, "write", "1", "1"), (0, "read", "nil", "1")]), &["--eventual"]);
    assert!(said.code == 2 && said.err.contains("--eventual is for counters"), "{}", said.err);
}

#[test]
fn without_marks_final_reads_are_those_after_a_pause() {
    let judged = |reads: &[(u32, &str, u64)]| {
        let read = |(process, value, seconds): &(u32, &str, u64)| {
            with(&format!(":time {}", seconds * 1_000_000_000), &edn(&[(*process, "read", "nil", value)]))
        };
        let added = with(":time 0", &edn(&[(0, "add", "3", "3")]));
        found(&(added + &reads.iter().map(read).collect::<String>()), &["--eventual"])
    };
    assert_eq!(judged(&[(1, "[]", 0), (2, "[3]", 10)]), "valid");
    assert_eq!(judged(&[(1, "[]", 10), (2, "[3]", 10)]), "lost");
    assert_eq!(judged(&[(1, "[]", 0), (1, "[3]", 0), (2, "[3]", 0)]), "valid");
    assert_eq!(judged(&[(1, "[]", 0), (2, "[3]", 0)]), "unknown");
    assert_eq!(judged(&[(1, "[3]", 0), (2, "[]", 0)]), "lost");
}
