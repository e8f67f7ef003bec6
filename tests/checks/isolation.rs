//! `harness check` on transactions.

use serde_json::{Value as Json, json};

use crate::build::foreign::transactions as edn;
use crate::foreign::checked;

const WRITE_SKEW: &str = "r x [], a y 1 | r y [], a x 1 ; r x [1], r y [1]";

#[test]
fn a_level_is_judged_and_its_cycle_drawn() {
    let history = edn(WRITE_SKEW);
    assert_eq!(checked(&history, &["--level", "snapshot-isolation"]).code, 0);
    for flag in ["--level", "--check"] {
        let said = checked(&history, &[flag, "serializable"]);
        assert_eq!(said.code, 1, "{}{}", said.out, said.err);
        for part in
            ["#1 G2-item", "+-> T0 (p0) read x=[], appended 1 to y", "rw: T1 read y=[], so it ran before T0"]
        {
            assert!(said.out.contains(part), "{part}: {}", said.out);
        }
    }
}

#[test]
fn without_a_level_the_ladder_shows_the_strongest() {
    let said = checked(&edn(WRITE_SKEW), &["--json"]);
    let report: Json = serde_json::from_str(&said.out).unwrap();
    assert_eq!((said.code, &report["strongest"]), (1, &json!(["strong-snapshot-isolation"])));
    assert_eq!(report["ladder"][0]["check"]["violations"][0]["ops"], json!([0, 1]));
}

#[test]
fn the_ladder_proves_the_violation_of_the_weakest_level() {
    let said = checked(&edn("a x 1, a y 1 | r x [], r y [1]"), &[]).out;
    assert!(said.contains("holds: read-committed.") && said.contains("#1 fractured-read"), "{said}");
}

#[test]
fn an_assumption_is_named_in_the_verdict() {
    let history = edn("w x 1 ; w x 2 ; r x 1");
    assert_eq!(checked(&history, &["--level", "serializable"]).code, 0);
    let said = checked(&history, &["--level", "serializable", "--assume", "sequential-keys"]);
    assert_eq!(said.code, 1, "{}{}", said.out, said.err);
    assert!(
        said.out.contains("cyclic-versions") && said.out.contains("assumes sequential-keys"),
        "{}",
        said.out
    );
}

#[test]
fn registers_may_begin_with_other_values() {
    let history = edn("r x 0, w x 1 ; r x 1");
    let said = checked(&history, &[]).out;
    assert!(said.contains("garbage-read") && said.contains("With --initial x=0"), "{said}");
    assert_eq!(checked(&history, &["--initial", "0"]).code, 0);
    assert_eq!(checked(&history, &["--level", "serializable", "--initial", "x=1"]).code, 1);
    assert_eq!(checked(&edn("a x 1 ; r x [1]"), &["--initial", "0"]).code, 2);
}

#[test]
fn the_initial_value_may_be_written_again() {
    for (rounds, code) in [
        ("r x 0, w x 1 ; w x 0 ; r x 0", 0),
        ("w x 1 ; r x 0 ; w x 0", 1),
        // A value that is written twice takes the history to the strength ladder.
        ("r x 0, w x 0 ; w x 1 ; w x 0 ; r x 0, r y 0", 0),
        ("w x 0 ; w x 0 ; w x 1 ; r x 0", 1),
    ] {
        let said = checked(&edn(rounds), &["--initial", "0"]);
        assert_eq!(said.code, code, "{rounds}: {}{}", said.out, said.err);
    }
}

/// No time is measured: work that is quadratic in the steps takes minutes.
#[test]
fn giant_transactions_are_judged() {
    let steps = |step: &dyn Fn(u32) -> String| (1..=10_000).map(step).collect::<Vec<_>>().join(", ");
    let wide = [steps(&|key| format!("a k{key} 1")), steps(&|key| format!("r k{key} [1]"))];
    let deep = [steps(&|value| format!("a x {value}")), steps(&|_| "r x []".to_owned())];
    for [writes, reads] in [wide, deep] {
        let said = checked(&edn(&format!("a y 1, {writes} ; r y [], {reads}")), &["--json"]);
        assert_eq!(said.code, 1, "{}", said.err);
    }
}

#[test]
fn repeated_values_go_to_the_strength_ladder_unless_a_level_is_named() {
    let said = checked(&edn("a x 1 ; a x 1 ; r x [1 1]"), &["--json"]);
    let report: Json = serde_json::from_str(&said.out).unwrap();
    assert_eq!((said.code, &report["strongest"]), (0, &json!(["linearizability"])));
    assert!(report["notes"][0].as_str().unwrap().contains(":3: 1 is appended to x twice"), "{report}");
}

#[test]
fn bad_input_is_refused_with_its_line() {
    let good = edn("a x 1 ; r x [1]");
    for (text, expected) in [
        (edn("a x 1 ; a x 1"), ":3: 1 is appended to x twice"),
        (edn("a x 2 ; a x 1 ; a x 3 ; a x 1"), ":7: 1 is appended to x twice"),
        (edn("w x 1 ; w x 1"), ":3: 1 is written to x twice"),
        (edn("w x 1 ; a x 2"), ":3: x is written and appended to"),
        (edn("a x 1 ; cas x 2"), ":3: expected a step of r, w or append, found \"cas\""),
        (good.replace("[:r :x [1]]", "[:r :x]"), ":4: expected a step [function key value]"),
        (good.replace("[:r :x [1]]", "[:r :y [1]]"), ":4: step 1 differs from its invocation"),
        (good.replace("[[:r :x [1]]]", "[]"), ":4: expected as many steps as were invoked, 1, found 0"),
        ("{:process 0, :type :invoke, :f :read, :value nil}".to_owned(), ":1: expected a transaction"),
    ] {
        let said = checked(&text, &["--level", "serializable"]);
        assert!(said.code == 2 && said.err.contains(expected), "{expected}: {}{}", said.out, said.err);
    }
}
