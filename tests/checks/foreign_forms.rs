//! The other forms in which Elle and Jepsen take transactions, banks and sets.

use crate::convert::{converted, written};
use crate::foreign::{checked, edn};
use crate::foreign_maelstrom::{ended, found};

fn completions(transactions: &[(u32, &str)]) -> String {
    let event =
        |(process, steps): &(u32, &str)| format!("{{:process {process}, :type :ok, :value {steps}}}\n");
    transactions.iter().map(event).collect()
}

#[test]
fn transactions_need_neither_invocations_nor_processes() {
    let cyclic = completions(&[
        (7, "[[:append :a 1] [:r :b [4]]]"),
        (7, "[[:append :a 2] [:append :b 4]]"),
        (7, "[[:r :a [1 2]]]"),
    ]);
    for text in [cyclic.clone(), cyclic.replace(":process 7, ", ""), cyclic.replace('7', "7.0")] {
        assert_eq!(found(&text, &["--level", "serializable"]), "G1c");
        assert_eq!(found(&text.replace("[4]", "[]"), &[]), "valid");
    }
    let aborted =
        completions(&[(0, "[[:w :a 1]]")]).replace(":ok", ":fail") + &completions(&[(1, "[[:r :a 1]]")]);
    assert_eq!(found(&aborted, &["--level", "read-committed"]), "G1a");
    let said = checked(&(cyclic + &edn(&[(1, "txn", "[[:r :a nil]]", "[[:r :a [1]]]")])), &[]);
    assert!(
        said.code == 2 && said.err.contains("expected an invocation for each or for none"),
        "{}",
        said.err
    );
}

#[test]
fn real_time_is_not_guessed_without_invocations() {
    let stale =
        |reader| completions(&[(0, "[[:append :a 1]]"), (reader, "[[:r :a []]]"), (2, "[[:r :a [1]]]")]);
    for args in [&[][..], &["--level", "strict-serializable"], &["--model", "multi-register"]] {
        assert_eq!([checked(&stale(1), args).code, checked(&stale(0), args).code], [3, 1], "{args:?}");
    }
    assert_eq!(found(&stale(1), &["--level", "strong-session-serializable"]), "valid");
}

#[test]
fn an_invoked_read_needs_no_value_but_a_completed_one_does() {
    let read =
        |answer| edn(&[(0, "txn", "[[:w :a 1]]", "[[:w :a 1]]"), (1, "txn", "[[:r :a] [:r :b]]", answer)]);
    for args in [&[][..], &["--model", "multi-register"]] {
        let answers = ["[[:r :a 1] [:r :b nil]]", "[[:r :a 2] [:r :b nil]]", "[[:r :a 1] [:r :b]]"];
        assert_eq!(answers.map(|answer| checked(&read(answer), args).code), [0, 1, 2], "{args:?}");
    }
}

#[test]
fn balances_may_be_a_list() {
    let bank = |first, second| {
        let transfer = (1, "transfer", "{:from 0, :to 1, :amount 3}", "nil");
        found(&edn(&[(0, "read", "nil", first), transfer, (0, "read", "nil", second)]), &[])
    };
    assert_eq!([bank("[5 5]", "[2 8]"), bank("[5 5]", "[2 5]")], ["valid", "wrong-total"]);
    assert_eq!(bank("[[0 2] [1 5]]", "[[1 8] [0 -1]]"), "negative-balance");
}

#[test]
fn a_pair_is_an_element_unless_reads_have_keys() {
    let added = edn(&[(0, "add", "[1 2]", "[1 2]"), (0, "add", "[1 [3]]", "nil")]);
    let read = |asked, answer| added.clone() + &edn(&[(1, "read", asked, answer)]);
    assert_eq!(found(&read("nil", "#{[1 2] [1 [3]]}"), &[]), "valid");
    assert_eq!(found(&read("nil", "#{[1 2]}"), &[]), "lost");
    assert_eq!(found(&read("[1 nil]", "[1 #{2 [3]}]"), &[]), "valid");
    assert_eq!(checked(&read("nil", "[1 #{2 [3]}]"), &[]).code, 2);
    let mixed =
        added + &edn(&[(0, "add", "{:b 1 :a 2}", "nil"), (1, "read", "nil", "[{:a 2 :b 1} [1 2] [1 [3]]]")]);
    let dir = tempfile::tempdir().unwrap();
    for to in ["edn", "jsonl"] {
        assert_eq!(found(&converted(&written(&dir, "set.edn", &mixed), to).0, &[]), "valid");
    }
}

#[test]
fn valid_needs_a_read_after_an_update_that_took_effect() {
    let transfer = "{:from 0, :to 1, :amount 3}";
    for (update, input, before, after) in [
        ("write", "1", "nil", "1"),
        ("add", "1", "0", "1"),
        ("add", "1", "[]", "[1]"),
        ("broadcast", "1", "[]", "[1]"),
        ("transfer", transfer, "[5 5]", "[2 8]"),
    ] {
        let read = |value| edn(&[(1, "read", "nil", value)]);
        let update = |outcome| ended(0, update, input, outcome);
        assert_eq!(found(&(update(":ok") + &read(after)), &[]), "valid");
        for blind in [
            update(":fail") + &read(before),
            update(":info") + &read(before),
            read(before) + &update(":ok"),
            update(":ok") + &ended(1, "read", "nil", ":fail"),
            update(":ok"),
        ] {
            assert_eq!(found(&blind, &[]), "unknown", "{blind}");
        }
    }
    let unwritten = ended(0, "txn", "[[:append :a 1]]", ":fail") + &ended(1, "txn", "[[:r :a []]]", ":ok");
    assert_eq!([found(&unwritten, &[]), found(&unwritten, &["--level", "serializable"])], ["unknown"; 2]);
}

#[test]
fn a_kind_of_operation_that_is_always_refused_was_not_tested() {
    let refused = |times| {
        edn(&[(0, "write", "1", "1"), (0, "read", "nil", "1")])
            + &ended(0, "cas", "[2 3]", ":fail, :error :precondition-failed").repeat(times)
    };
    assert_eq!(found(&refused(2), &[]), "valid");
    assert_eq!(found(&refused(20).replace(", :error :precondition-failed", ""), &[]), "valid");
    let said = checked(&refused(20), &[]);
    assert!(said.code == 3 && said.out.contains("none of 20 operations `cas` succeeded"), "{}", said.out);
}
