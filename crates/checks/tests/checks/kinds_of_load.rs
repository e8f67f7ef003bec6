//! Runs of the loads with compare-and-set, counters, queues and banks, as far as a run differs from other histories.

use checks::{CheckMode, Run, Verdict, judge};
use histories::history::reader;

use crate::build::{Build, history};

/// An operation on `k1` from `at` to a millisecond later, in a process of its own.
fn op(mut build: Build, at: u64, node: &str, [f, input, outcome, output]: [&str; 4]) -> Build {
    let head = format!(r#""process":{at},"f":"{f}","key":"k1","node":"{node}""#);
    build.events.push((at, format!(r#"{head},"type":"invoke","value":{input}"#)));
    build.events.push((at + 1, format!(r#"{head},"type":"{outcome}","value":{output}"#)));
    build
}

/// These operations follow each other at A during the load.
fn run(ops: &[[&str; 4]]) -> Build {
    run_with("disk", ops)
}

fn run_with(durability: &str, ops: &[[&str; 4]]) -> Build {
    let ready = ["A", "B", "C"]
        .iter()
        .fold(history(durability), |build, node| build.event(1, "ready", Some(node), "{}"));
    (1..).zip(ops).fold(ready, |build, (number, asked)| op(build, 10 * number, "A", *asked))
}

/// Adds a settle phase with rounds of one operation `f` at each node; `None`: it fails.
fn settled(build: Build, f: &str, rounds: &[[Option<&str>; 3]]) -> Build {
    let mut build = build.event(1001, "phase", None, "\"settle\"");
    for (round, outputs) in (0..).zip(rounds) {
        for (place, (node, output)) in (0..).zip(["A", "B", "C"].into_iter().zip(outputs)) {
            let outcome = if output.is_some() { "ok" } else { "fail" };
            build = op(
                build,
                1010 + 250 * round + 2 * place,
                node,
                [f, "null", outcome, output.unwrap_or("null")],
            );
        }
    }
    let end = r#"{"how":"stuck","missing":1,"took_ms":499,"unchanged_ms":499,"starved_ms":0,"look_ms":5}"#;
    build.event(1500, "settled", None, end).event(1501, "phase", None, "\"done\"")
}

fn verdict(check: &str, build: &Build) -> Verdict {
    let mut record = build.parse();
    judge([(check, CheckMode::Required)], &Run::prepared(&mut record)).remove(0).2.verdict
}

const WRITTEN: [&str; 4] = ["write", "1", "ok", "1"];

#[test]
fn a_failed_compare_and_set_proves_nothing_but_a_read_of_no_value_does() {
    let refused = ["cas", "[1,2]", "fail", "[1,2]"];
    let read = |value| verdict("linearizability", &run(&[WRITTEN, refused, ["read", "null", "ok", value]]));
    assert_eq!(["1", "2", "null"].map(read), [Verdict::Valid, Verdict::Invalid, Verdict::Invalid]);
}

#[test]
fn a_write_that_an_outage_may_have_failed_does_not_show_that_tokens_are_compared() {
    let write = |build, at, node, token: u32, outcome| {
        let input = format!(r#"{{"token":{token},"value":{at}}}"#);
        op(build, at, node, ["write", &input, outcome, &input])
    };
    // A accepts a write under the token 2 at 100 ms, and one under the token 1 fails at 300 ms.
    let late_at = |node| {
        let granted = run(&[["acquire", "null", "ok", "1"], ["acquire", "null", "ok", "2"]]);
        write(write(granted, 100, "A", 2, "ok"), 300, node, 1, "fail")
    };
    let served_on = |node| write(late_at(node), 500, "A", 2, "ok");
    let mut referred = served_on("A");
    let failure = referred.events.iter_mut().find(|(at, _)| *at == 301).unwrap();
    failure.1 += r#","claim":{"leader":"B"}"#;
    let mut unconfirmed = served_on("A");
    let failure = unconfirmed.events.iter_mut().find(|(at, _)| *at == 301).unwrap();
    failure.1 += r#","fields":{"/unconfirmed":true}"#;
    let mut worded = served_on("A");
    worded.events.iter_mut().find(|(at, _)| *at == 301).unwrap().1 += r#","error":"no""#;
    let cases = [
        ("the program may have failed it", unconfirmed, Verdict::Unknown),
        ("the words of the error decide nothing", worded, Verdict::Valid),
        ("A goes on serving", served_on("A"), Verdict::Valid),
        ("a fault lasts throughout", served_on("A").isolate("C", 50, 600), Verdict::Valid),
        ("A never serves again", late_at("A"), Verdict::Unknown),
        ("B never serves", served_on("B"), Verdict::Unknown),
        ("A is cut off", served_on("A").isolate("A", 200, 400), Verdict::Unknown),
        ("A is still recovering", served_on("A").isolate("A", 150, 250), Verdict::Unknown),
        ("A notices its cut late", served_on("A").isolate("A", 50, 400), Verdict::Unknown),
        ("A is down", served_on("A").restart("A", 200, 400), Verdict::Unknown),
        ("A refers to B", referred, Verdict::Unknown),
    ];
    for (case, build, expected) in cases {
        assert_eq!(verdict("fencing", &build), expected, "{case}");
        assert_eq!(verdict("fencing", &write(build, 700, "B", 1, "ok")), Verdict::Invalid, "{case}");
    }
}

#[test]
fn values_of_compare_and_set_are_no_phantoms_and_not_misread() {
    let reads = [["read", "null", "ok", "2"]; 20];
    let build = run(&[&[WRITTEN, ["cas", "[1,2]", "ok", "[1,2]"]], &reads[..]].concat());
    assert_eq!(verdict("linearizability", &build), Verdict::Valid);
    assert_eq!(verdict("lww", &build), Verdict::Unknown);
}

#[test]
fn a_counter_may_lag_until_the_last_round() {
    let added = || run(&[["add", "2", "ok", "2"], ["read", "null", "ok", "0"], ["add", "3", "ok", "3"]]);
    let [whole, lagging] = [[Some("5"); 3], [Some("5"), Some("2"), Some("5")]];
    assert_eq!(verdict("counter", &settled(added(), "read", &[lagging, whole])), Verdict::Valid);
    assert_eq!(verdict("counter", &settled(added(), "read", &[lagging, lagging])), Verdict::Invalid);
    assert_eq!(verdict("counter-visible", &settled(added(), "read", &[whole])), Verdict::Invalid);
    let fresh = run(&[["add", "5", "ok", "5"], ["read", "null", "ok", "5"]]);
    assert_eq!(verdict("counter-visible", &settled(fresh, "read", &[whole])), Verdict::Valid);
}

#[test]
fn an_element_is_lost_only_if_every_node_was_drained() {
    let missing =
        || run(&[["enqueue", "7", "ok", "7"], ["enqueue", "8", "ok", "8"], ["dequeue", "null", "ok", "7"]]);
    let [empty, silent] = [[Some("null"); 3], [None, Some("null"), Some("null")]];
    let drained = |rounds: &[_]| verdict("queue", &settled(missing(), "dequeue", rounds));
    assert_eq!(drained(&[silent, empty]), Verdict::Invalid);
    assert_eq!(drained(&[empty, silent]), Verdict::Unknown);
    assert_eq!(drained(&[[Some("8"), Some("null"), Some("null")], empty]), Verdict::Valid);
    let excused = op(missing(), 100, "A", ["dequeue", "null", "info", "null"]);
    assert_eq!(verdict("queue", &settled(excused, "dequeue", &[empty])), Verdict::Valid);
    let unsettled = op(missing(), 100, "A", ["dequeue", "null", "ok", "null"]);
    assert_eq!(verdict("queue", &unsettled), Verdict::Unknown);
}

#[test]
fn a_bank_may_be_gone_from_the_memory_of_killed_nodes_or_from_one_that_catches_up() {
    let (bank, transfer) = (r#"{"0":5,"1":5}"#, r#"{"from":0,"to":1,"amount":0}"#);
    let ops =
        [["open", bank, "ok", bank], ["transfer", transfer, "ok", transfer], ["read", "null", "ok", bank]];
    let gone = |durability| {
        let build = run_with(durability, &ops).restart("A", 100, 200).event(210, "ready", Some("A"), "{}");
        verdict("bank", &settled(build, "read", &[[Some("{}"); 3]]))
    };
    assert_eq!(["disk", "memory"].map(gone), [Verdict::Invalid, Verdict::Unknown]);

    // On hosts, nodes that still talk may be catching up.
    let unseen = |at_c| {
        let mut build = settled(run(&ops), "read", &[[Some(bank), Some(bank), Some(at_c)]]);
        build.events.iter_mut().for_each(|(_, line)| *line = line.replace("stuck", "unseen"));
        verdict("bank", &build)
    };
    assert_eq!([r#"{"0":4,"1":6}"#, "{}"].map(unseen), [Verdict::Valid, Verdict::Unknown]);
}

/// Sets and counters both have `add` and `read`, and this counter answers as a set does.
#[test]
fn the_recorded_kind_of_load_counts_and_only_without_it_is_it_guessed() {
    let build = run(&[["add", "2", "ok", "2"], ["read", "null", "ok", "[2]"]]);
    let kind = |declared: &str| {
        let text = build.text().replacen(r#"{"contract""#, &format!(r#"{{{declared}"contract""#), 1);
        let mut record = reader::read_from(text.as_bytes(), "h".as_ref()).unwrap();
        Run::prepared(&mut record).load.name
    };
    assert_eq!(kind(r#""load":"counter","#), "counter");
    assert_eq!(["", r#""load":"of-a-later-version","#, r#""load":7,"#].map(kind), ["set"; 3]);
}
