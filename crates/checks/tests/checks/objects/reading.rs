//! The checks on histories as they are recorded: sets as sets, vectors and lists, keys, large numbers, what is missing.

use std::path::Path;

use checks::Verdict;
use checks::plain::{CheckOptions, PlainResult, find};
use histories::history::calls::Calls;
use histories::history::import::{Options, read_from};

use super::{judged, kinds, stat};

fn read(text: &str) -> Calls {
    read_from(text.as_bytes(), Path::new("h"), Options::default()).unwrap_or_else(|why| panic!("{why}"))
}

/// A Jepsen history: one operation after another, each `f value → type value`.
fn edn(operations: &[(&str, &str, &str, &str)]) -> String {
    let mut text = String::new();
    for (process, (f, input, kind, output)) in operations.iter().enumerate() {
        text += &format!("{{:process {process} :type :invoke :f :{f} :value {input}}}\n");
        text += &format!("{{:process {process} :type :{kind} :f :{f} :value {output}}}\n");
    }
    text
}

fn check(name: &str, operations: &[(&str, &str, &str, &str)]) -> PlainResult {
    judged(name, &read(&edn(operations)))
}

fn story(answer: &PlainResult) -> &str {
    &answer.proofs[0].story
}

fn refused(name: &str, operations: &[(&str, &str, &str, &str)]) -> String {
    find(name).unwrap().judge(&read(&edn(operations)), &CheckOptions::default()).unwrap_err()
}

#[test]
fn a_set_may_be_read_as_a_set_a_vector_or_a_list() {
    for all in ["#{1 2}", "[2 1]", "(1 2)", "#jepsen.history/Set #{2 1}", "#{2, 1}"] {
        let answer =
            check("set", &[("add", "1", "ok", "1"), ("add", "2", "ok", "2"), ("read", "nil", "ok", all)]);
        assert_eq!(answer.verdict, Verdict::Valid, "{all}: {:?}", answer.reason);
        let answer =
            check("set", &[("add", "3", "ok", "3"), ("add", "1", "ok", "1"), ("read", "nil", "ok", all)]);
        assert_eq!(kinds(&answer), ["lost", "phantom"], "{all}");
    }
    let answer = check("set", &[("add", "[1 2 3]", "ok", "[1 2 3]"), ("read", "nil", "ok", "#{[1 2 3]}")]);
    assert_eq!(answer.verdict, Verdict::Valid);
    // What Jepsen's own checker can never report.
    let twice = check("set", &[("add", "1", "ok", "1"), ("read", "nil", "ok", "[1 1]")]);
    assert_eq!((kinds(&twice), story(&twice)), (vec!["duplicated"], "p1 read 1 twice in one answer"));
    // A set that was never created is empty.
    let lost = check("set", &[("add", "1", "ok", "1"), ("read", "nil", "ok", "nil")]);
    assert_eq!(story(&lost), "p0's add of 1 was acknowledged, yet the last read, p1's, does not show it");
}

#[test]
fn keys_are_objects_of_their_own() {
    let text = edn(&[
        ("add", "[:x 1]", "ok", "[:x 1]"),
        ("add", "[:y 1]", "ok", "[:y 1]"),
        ("read", "[:x nil]", "ok", "[:x #{1}]"),
        ("read", "[:y nil]", "ok", "[:y #{}]"),
    ]);
    let answer = judged("set", &read(&text));
    assert_eq!((answer.total, kinds(&answer)), (1, vec!["lost"]));
    assert_eq!(answer.proofs[0].key.to_string(), "\"y\"");
    assert_eq!(answer.evidence["keys"], 2);
}

#[test]
fn json_says_the_same() {
    let lines = r#"{"process":0,"type":"invoke","f":"add","value":"a"}
{"process":0,"type":"ok","f":"add","value":"a"}
{"process":1,"type":"invoke","f":"read","value":null}
{"process":1,"type":"ok","f":"read","value":["a","b"]}
"#;
    let answer = judged("set", &read(lines));
    assert_eq!(story(&answer), "p1 read \"b\", which nobody had tried to add");
}

#[test]
fn without_a_read_at_the_end_a_set_says_what_it_could_not_judge() {
    let read_first = [("add", "1", "ok", "1"), ("read", "nil", "ok", "#{1}"), ("add", "2", "ok", "2")];
    let answer = check("set", &read_first);
    assert_eq!((answer.verdict, stat(&answer, "never_read")), (Verdict::Valid, 1));
    assert!(answer.reason.unwrap().starts_with("1 acknowledged element(s) were never read"));
    let unknown = |operations: &[(&str, &str, &str, &str)]| check("set", operations).reason.unwrap();
    assert!(
        unknown(&[("add", "1", "ok", "1"), ("read", "nil", "info", "nil")]).starts_with("no completed read")
    );
    assert!(unknown(&[("add", "1", "info", "1"), ("read", "nil", "ok", "#{}")]).starts_with("no element"));
    let removed = [("add", "1", "ok", "1"), ("remove", "1", "info", "1"), ("read", "nil", "ok", "#{}")];
    assert!(unknown(&removed).starts_with("every element was also removed"));
}

#[test]
fn a_stale_set_is_a_figure_and_a_matter_of_linearizability() {
    let operations = [
        ("add", "1", "ok", "1"),
        ("read", "nil", "ok", "#{}"),
        ("read", "nil", "ok", "#{}"),
        ("read", "nil", "ok", "#{1}"),
    ];
    let answer = check("set", &operations);
    assert_eq!(
        (answer.verdict, stat(&answer, "stale"), stat(&answer, "stale_worst_lag_events")),
        (Verdict::Valid, 1, 3)
    );
    let strict = CheckOptions { model: Some("set".parse().unwrap()), ..CheckOptions::default() };
    let strict = find("linearizability").unwrap().judge(&read(&edn(&operations)), &strict).unwrap();
    assert_eq!(strict.verdict, Verdict::Invalid);
}

#[test]
fn what_failed_did_not_happen() {
    let answer = check("set", &[("add", "1", "fail", "1"), ("read", "nil", "ok", "[1]")]);
    assert_eq!(story(&answer), "p1 read 1, which only p0 had tried to add, and failed");
    assert_eq!(answer.proofs[0].ops, [0, 1]);
    let answer = check("counter", &[("add", "5", "fail", "5"), ("read", "nil", "ok", "5")]);
    assert_eq!(answer.proofs[0].ops, [0, 1]);
    assert_eq!(
        story(&answer),
        "p1 read 5, but the additions that had begun by then make the counter at most 0"
    );
    let answer = check("queue", &[("enqueue", "1", "fail", "1"), ("dequeue", "nil", "ok", "1")]);
    assert_eq!(story(&answer), "p1 dequeued 1, which only p0 had tried to enqueue, and failed");
}

#[test]
fn a_counter_has_its_bounds() {
    let operations = [
        ("add", "5", "ok", "5"),
        ("add", "4", "info", "4"),
        ("decrement", "2", "ok", "2"),
        ("add", "2", "ok", "2"),
        ("read", "nil", "ok", "5"),
        ("read", "nil", "ok", "9"),
        ("read", "nil", "ok", "4"),
    ];
    let answer = check("counter", &operations);
    assert_eq!(kinds(&answer), ["too-low"]);
    assert_eq!(
        story(&answer),
        "p6 read 4, but the additions that had been acknowledged before make the counter at least 5"
    );
    // With the decrement forgotten, seven of what was added must be known to contradict a read of 4.
    assert_eq!(answer.proofs[0].ops, [0, 3, 6]);
    assert!(
        refused("counter", &[("add", "1", "ok", "1"), ("read", "nil", "ok", "[1]")])
            .contains("a whole number")
    );
    let nothing = check("counter", &[("add", "1", "fail", "1"), ("read", "nil", "ok", "0")]);
    assert!(nothing.verdict == Verdict::Valid && nothing.reason.is_some(), "a run does not pass");
}

#[test]
fn ids_may_be_anything_and_large_ones_are_not_confused() {
    let answer =
        check("unique-ids", &[("generate", "nil", "ok", "\"a-1\""), ("generate", "nil", "ok", "\"a-1\"")]);
    assert_eq!(story(&answer), "p0 was given the id \"a-1\", and so was p1");
    // As whole numbers these two differ, as floats they do not.
    let large = ["18446744073709551614", "18446744073709551615"];
    let generate = |id| ("generate", "nil", "ok", id);
    assert_eq!(check("unique-ids", &large.map(generate)).verdict, Verdict::Valid);
    let rounded = check("unique-ids", &["1.0e300", "1.0e300"].map(generate));
    assert_eq!(rounded.verdict, Verdict::Unknown);
    assert!(rounded.reason.unwrap().contains("too large to be told apart"));
    assert_eq!(check("unique-ids", &[generate("1")]).verdict, Verdict::Unknown);
    assert!(refused("unique-ids", &[generate("nil")]).contains("without an id"));
    assert_eq!(
        refused("unique-ids", &[("write", "1", "ok", "1")]),
        "the check `unique-ids` knows generate; this history has `write`"
    );
}

#[test]
fn a_queue_must_be_drained_to_be_judged() {
    let put = ("enqueue", "1", "ok", "1");
    let kept = check("queue", &[put, ("enqueue", "2", "ok", "2"), ("dequeue", "nil", "ok", "2")]);
    assert_eq!(kept.verdict, Verdict::Unknown);
    assert!(kept.reason.unwrap().starts_with("1 acknowledged element(s) were never dequeued"));
    let empty = ("dequeue", "nil", "ok", "nil");
    let lost = check("queue", &[put, empty]);
    assert_eq!(story(&lost), "1 was acknowledged and never dequeued, yet p1 found the queue empty");
    assert_eq!(lost.proofs[0].ops, [0, 1]);
    let excused = check("queue", &[put, ("dequeue", "nil", "info", "nil"), empty]);
    assert_eq!((excused.verdict, stat(&excused, "unaccounted")), (Verdict::Unknown, 1));
    let both = check("queue", &[put, ("enqueue", "2", "ok", "2"), ("dequeue", "nil", "info", "nil"), empty]);
    assert_eq!((both.total, both.proofs[0].ops.as_slice()), (1, [0, 1, 3].as_slice()));
    let drained = check("queue", &[put, ("drain", "nil", "ok", "[1]")]);
    assert_eq!(drained.verdict, Verdict::Valid);
    let again = check("queue", &[put, ("dequeue", "nil", "ok", "1"), ("drain", "nil", "ok", "[1]")]);
    assert_eq!(kinds(&again), ["duplicated"]);
    assert_eq!(story(&again), "p1 and p2 dequeued 1, more often than it had been enqueued by then (once)");
}

#[test]
fn the_time_until_an_element_is_visible_is_measured() {
    let timed = |operations: &[(&str, &str, &str, &str)]| {
        let text = edn(operations);
        let events = text
            .lines()
            .zip(0..)
            .map(|(line, ms)| line.replacen('{', &format!("{{:time {} ", ms * 1_000_000), 1));
        judged("set-visible", &read(&events.collect::<String>()))
    };
    let (add, without, with) =
        (("add", "1", "ok", "1"), ("read", "nil", "ok", "[]"), ("read", "nil", "ok", "[1]"));
    let late = timed(&[add, without, without, with]);
    assert_eq!((kinds(&late), late.stats["visible_after_ms"]["max"].as_f64()), (vec!["stale"], Some(3.0)));
    assert_eq!(timed(&[add, with]).stats["visible_after_ms"]["max"].as_f64(), Some(0.0));
    let untimed = check("set-visible", &[add, with, without, with]);
    assert_eq!((kinds(&untimed), untimed.stats.get("visible_after_ms")), (vec!["vanished"], None));
    assert_eq!(
        story(&untimed),
        "p1 had read 1, yet p2's read, which began afterwards, does not show it; p3's later read does"
    );
}

#[test]
fn a_holder_may_get_its_token_again_until_it_releases() {
    let (acquire, release) = ((0, "acquire", "nil", "\"7\""), (0, "release", "7", "nil"));
    let verdict = |ops: &[_]| judged("fencing", &read(&crate::build::foreign::edn(ops))).verdict;
    assert_eq!(verdict(&[acquire, acquire, release, (1, "acquire", "nil", "8")]), Verdict::Valid);
    assert_eq!(verdict(&[acquire, release, acquire]), Verdict::Invalid);
    assert!(refused("fencing", &[("acquire", "nil", "ok", "\"a\"")]).contains("is a whole number or nil"));
    assert!(refused("fencing", &[("write", "1", "ok", "1")]).contains("takes a map with a token"));
}

#[test]
fn a_resource_passes_only_if_it_has_refused_an_old_token() {
    let (old, new) = ("{:token 1 :value 1}", "{:token 2 :value 2}");
    let grants = [("acquire", "nil", "ok", "1"), ("acquire", "nil", "ok", "2")];
    let verdict = |writes: &[_]| check("fencing", &[&grants[..], writes].concat()).verdict;
    let write = |input, outcome| ("write", input, outcome, input);
    assert_eq!(verdict(&[]), Verdict::Valid);
    assert_eq!(verdict(&[write(new, "ok"), write(old, "fail")]), Verdict::Valid);
    assert_eq!(verdict(&[write(new, "ok"), write(old, "ok")]), Verdict::Invalid);
    for outcomes in [["ok", "info"], ["info", "fail"], ["fail", "fail"], ["info", "info"]] {
        assert_eq!(verdict(&[write(new, outcomes[0]), write(old, outcomes[1])]), Verdict::Unknown);
    }
    assert_eq!(verdict(&[write(old, "ok"), write(new, "ok")]), Verdict::Unknown);
}

#[test]
fn failures_that_chance_or_an_outage_explains_are_no_refusals() {
    let (old, new) = ("{:token 1 :value 1}", "{:token 2 :value 2}");
    let grants = [("acquire", "nil", "ok", "1"), ("acquire", "nil", "ok", "2")];
    let (accepted, refused) = (("write", new, "ok", new), ("write", old, "fail", old));
    // About half of the holder's writes fail. Seven failures in a row are then rarer than one in a hundred.
    let by_chance = [accepted, ("write", new, "fail", new)].repeat(8);
    let verdict = |late: Vec<_>| {
        let failing = [("write", new, "fail", new)].repeat(late.iter().filter(|op| **op == accepted).count());
        check("fencing", &[&grants[..], &by_chance, &failing, &late, &[accepted]].concat()).verdict
    };
    assert_eq!(verdict([refused, accepted].repeat(6)), Verdict::Unknown);
    assert_eq!(verdict([refused, accepted].repeat(7)), Verdict::Valid);
    assert_eq!(verdict(vec![refused; 20]), Verdict::Unknown);

    let failing_with = |error: &str| {
        let output = format!("{old} :error {error}");
        check("fencing", &[&grants[..], &[accepted, ("write", old, "fail", &output)]].concat()).verdict
    };
    assert_eq!([":stale-token", "nil"].map(failing_with), [Verdict::Valid; 2]);
    assert_eq!([":connection-refused", "\"invalid auth token\""].map(failing_with), [Verdict::Unknown; 2]);
    let outage = [refused, ("write", new, "fail", new)].repeat(20);
    assert_eq!(check("fencing", &[&grants[..], &[accepted], &outage].concat()).verdict, Verdict::Unknown);
}

#[test]
fn a_lock_that_is_taken_from_its_holder_does_not_pass() {
    let event = |process: u32, f: &str, outcome: &str| {
        format!(
            "{{:process {process} :type :invoke :f :{f}}}\n{{:process {process} :type :{outcome} :f :{f}}}\n"
        )
    };
    let second = [event(1, "acquire", "ok"), event(2, "acquire", "fail"), event(1, "release", "ok")].concat();
    let verdict = |release| {
        judged(
            "lock",
            &read(&[event(0, "acquire", "ok"), second.clone(), event(0, "release", release)].concat()),
        )
        .verdict
    };
    assert_eq!(["ok", "fail", "info"].map(verdict), [Verdict::Invalid, Verdict::Unknown, Verdict::Valid]);
}

#[test]
fn without_open_the_first_read_shows_the_bank() {
    let read = |shown| ("read", "nil", "ok", shown);
    let transfer = ("transfer", "{:from 0 :to 2 :amount 10}", "ok", "nil");
    let moved = check("bank", &[read("{0 10, 1 0}"), transfer, read("{2 10}")]);
    assert_eq!((moved.verdict, moved.reason), (Verdict::Valid, None));
    assert_eq!(kinds(&check("bank", &[read("{0 10, 1 0}"), read("{2 10}")])), ["unexpected-account"]);
    assert_eq!(kinds(&check("bank", &[read("{0 10, 1 nil}"), read("{0 10, 1 2}")])), ["missing-account"]);
    let less = check("bank", &[read("{0 10, 1 0}"), read("{0 7, 1 0}")]);
    assert_eq!(
        story(&less),
        "p1 read balances that add up to 7, which is 3 less than the 10 in p0's first read; transfers only move money"
    );
    assert!(refused("bank", &[read("7")]).contains("a map of account to balance"));
    assert!(refused("bank", &[read("{0 1.5}")]).contains("a whole number, found 1.5"));
}

#[test]
fn other_histories_are_refused_with_a_reason() {
    let register = [("write", "1", "ok", "1"), ("read", "nil", "ok", "1")];
    assert_eq!(
        refused("set", &register),
        "the model `set` knows add, remove and read; this history has `write`"
    );
    assert_eq!(
        refused("queue", &register),
        "the model `queue` knows enqueue, dequeue and drain; this history has `write`"
    );
    assert!(refused("counter", &register).contains("this history has `write`"));
    assert_eq!(
        refused("set", &[("add", "1", "ok", "1"), ("read", "nil", "ok", "7")]),
        "`read` takes a list of elements; this history has 7"
    );
}
