//! No verdict on a guess, and no `valid` without a look that could have found something.

use serde_json::{Value as Json, json};

use crate::foreign::{checked, edn};

/// The exit code and the reason of linearizability, which must be the same on the ladder and alone.
#[track_caller]
fn judged(text: &str, args: &[&str]) -> (i32, String) {
    let alone = checked(text, &[args, &["--json", "--check", "linearizability"]].concat());
    let ladder = checked(text, args);
    assert_eq!(alone.code, ladder.code, "{}{}{}", alone.out, ladder.out, ladder.err);
    let report: Json = serde_json::from_str(&alone.out).unwrap_or_else(|_| panic!("{}", alone.err));
    (alone.code, report["checks"][0]["reason"].as_str().unwrap_or_default().to_owned())
}

#[track_caller]
fn is_unknown(text: &str, args: &[&str], because: &str) {
    let (code, reason) = judged(text, args);
    assert!(code == 3 && reason.contains(because), "{code}: {reason}");
}

#[test]
fn a_history_that_shows_nothing_is_unknown() {
    let failed = "0\t:invoke\t:cas\t[1 2]\n0\t:fail\t:cas\t[1 2]\n1\t:invoke\t:write\t1\n";
    for args in [&[][..], &["--model", "cas-register"]] {
        is_unknown(failed, args, "no operation succeeded");
        is_unknown("[]", args, "");
        is_unknown(&edn(&[(0, "write", "1", "1")]), args, "no completed read");
        // Knossos copies the value of a read into its invocation.
        assert_eq!(judged(&edn(&[(0, "write", "1", "1"), (0, "read", "1", "1")]), args).0, 0);
    }
}

#[test]
fn false_says_that_nothing_changed() {
    let cas = |pair, answer, read| {
        edn(&[(0, "write", "1", "1"), (0, "cas", pair, answer), (1, "read", "nil", read)])
    };
    assert_eq!(judged(&cas("[5 6]", "false", "1"), &[]).0, 0);
    assert_eq!(judged(&cas("[5 6]", "false", "6"), &[]).0, 1);
    assert_eq!(judged(&cas("[1 2]", "false", "1"), &[]).0, 1, "the register had the expected value");
    assert_eq!(judged(&cas("[1 2]", "true", "2"), &[]).0, 0);
    is_unknown(&cas("[5 6]", "false", "nil"), &[], "read of nil");
    is_unknown(&cas("[5 6]", "0", "1"), &[], "does not show whether it wrote");
    is_unknown(&cas("[1 false]", "false", "false"), &[], "does not show whether it wrote");
    let keyed = edn(&[
        (0, "write", "[:k 1]", "nil"),
        (0, "cas", "[:k [5 6]]", "false"),
        (0, "read", "[:k nil]", "[:k 1]"),
    ]);
    assert_eq!(judged(&keyed, &[]).0, 0);
    assert_eq!(judged(&edn(&[(0, "acquire", "nil", "true"), (1, "acquire", "nil", "false")]), &[]).0, 0);
}

#[test]
fn a_compare_and_set_that_failed_with_an_error_observed_nothing() {
    let log = |end: &str| {
        format!(
            "0\t:invoke\t:write\t1\n0\t:ok\t:write\t1\n0\t:invoke\t:cas\t[1 2]\n0\t:fail\t:cas\t{end}\n0\t:invoke\t:read\tnil\n0\t:ok\t:read\t1\n"
        )
    };
    let etcd = ["--model", "etcd-cas-register"];
    for end in ["[1 2]\t:connect", "[1 2]\t[:temporarily-unavailable not a leader]", ":timed-out"] {
        assert_eq!([judged(&log(end), &[]).0, judged(&log(end), &etcd).0], [0, 0], "{end}");
        assert_eq!(checked(&log(end), &["--check", "sequential"]).code, 0, "{end}");
    }
    for end in ["[1 2]", "[1 2]\t:value-mismatch"] {
        is_unknown(&log(end), &[], "--model etcd-cas-register");
        assert_eq!([judged(&log(end), &etcd).0, judged(&log(end), &["--model", "cas-register"]).0], [1, 0]);
    }
}

#[test]
fn a_read_of_nil_is_unknown_only_where_its_meaning_decides() {
    let written = edn(&[(0, "write", "1", "1"), (0, "cas", "[1 2]", "[1 2]")]);
    let nil = edn(&[(1, "read", "nil", "nil")]);
    let failed =
        "{:process 2 :type :invoke :f :cas :value [2 3]} {:process 2 :type :fail :f :cas :value [2 3]}";
    assert_eq!(judged(&format!("{nil}{written}{failed}"), &[]).0, 0);
    let lost = written + &nil;
    is_unknown(&lost, &[], "--model etcd-cas-register");
    assert_eq!(
        ["etcd-cas-register", "cas-register"].map(|model| judged(&lost, &["--model", model]).0),
        [1, 0]
    );
    assert_eq!(judged(&(lost + &edn(&[(1, "read", "nil", "1")])), &[]).0, 1);
}

/// Both events of each operation, one after the other: process, function, value, and the two times.
fn timed(ops: &[(u32, &str, u32, [u32; 2])]) -> String {
    let lines = ops.iter().flat_map(|(process, f, value, times)| {
        let event = move |(kind, time)| json!({"process": process, "type": kind, "f": f, "value": value, "time": time});
        ["invoke", "ok"].into_iter().zip(times).map(event)
    });
    lines.map(|event| format!("{event}\n")).collect()
}

#[test]
fn logs_of_several_clients_are_ordered_by_their_times() {
    let read_first = |value, times| {
        timed(&[(1, "read", value, times), (0, "write", 1, [10, 20]), (0, "write", 2, [50, 60])])
    };
    assert_eq!(judged(&read_first(1, [30, 40]), &[]).0, 0);
    assert_eq!(judged(&read_first(1, [70, 80]), &[]).0, 1);
    assert_eq!(judged(&read_first(1, [60, 80]), &[]).0, 0, "events at the same time have no order");
    assert_eq!(judged(&read_first(1, [30, 40]), &["--order", "file"]).0, 1);
    let said = checked(&edn(&[(0, "read", "nil", "1")]), &["--order", "time"]);
    assert!(said.code == 2 && said.err.contains(":1: expected a time"), "{}", said.err);
}

#[test]
fn an_order_that_the_file_does_not_show_is_not_guessed() {
    let mixed = timed(&[
        (0, "write", 1, [10, 20]),
        (0, "write", 2, [50, 60]),
        (1, "read", 1, [30, 40]),
        (0, "read", 2, [70, 80]),
    ]);
    is_unknown(&mixed, &[], "--order time");
    assert_eq!(["file", "time"].map(|order| judged(&mixed, &["--order", order]).0), [1, 0]);
    let coarse = timed(&[
        (0, "write", 1, [1, 2]),
        (0, "write", 2, [3, 5]),
        (1, "read", 1, [4, 5]),
        (1, "read", 1, [5, 6]),
    ]);
    is_unknown(&coarse, &[], "record finer times");
}
