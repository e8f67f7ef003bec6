//! The checks of commits and of weak transactions, against stores that try every execution.

use std::collections::BTreeSet;

use histories::seed::Rng;
use serde_json::{Value as Json, json};

use super::kafka::{commit, list};
use super::transactions::txn;
use super::{Asked, judged};

/// Whether some order of `open` that respects their times lets the list among them return what it did. A commit replaces the
/// offset or keeps the higher one, and one of unknown outcome may happen at any later time.
fn explains_list(open: &[&Asked], held: i64) -> bool {
    (0..open.len()).any(|place| {
        let (op, rest) = (open[place], [&open[..place], &open[place + 1..]].concat());
        let is_next = rest.iter().all(|other| other.outcome != "ok" || other.times[1] > op.times[0]);
        is_next
            && match op.input["k1"].as_i64() {
                Some(offset) => explains_list(&rest, offset) || explains_list(&rest, offset.max(held)),
                None => op.output["k1"].as_i64().unwrap_or(0) == held,
            }
    })
}

#[test]
fn a_list_of_commits_is_wrong_just_if_no_order_of_them_explains_it() {
    let (mut rng, mut seen) = (Rng::new(1, "commits"), BTreeSet::new());
    for _ in 0..1000 {
        let mut times: Vec<u64> = (1..=8).map(|place| 10 * place).collect();
        rng.shuffle(&mut times);
        let mut ops = Vec::new();
        for (place, pair) in times.chunks(2).enumerate() {
            let times = [pair[0].min(pair[1]), pair[0].max(pair[1])];
            let op = match (place, commit(times[0], rng.between(1, 3) as i64), rng.below(6)) {
                (0, ..) => list(times[0], "B", Some(rng.below(4) as i64).filter(|offset| *offset > 0)),
                (_, commit, 0) => commit.ends("info"),
                (_, commit, 1) => commit.ends("fail"),
                (_, commit, _) => commit,
            };
            ops.push(Asked { times, ..op });
        }
        let possible: Vec<&Asked> = ops.iter().filter(|op| op.outcome != "fail").collect();
        let found = [judged("committed-offsets", &ops), judged("committed-visible", &ops)];
        let is_wrong = found[0] == "never-committed" || found[1] == "stale-commit";
        assert_eq!(is_wrong, !explains_list(&possible, 0), "{ops:#?}");
        seen.extend(found);
    }
    assert!(["never-committed", "stale-commit", "valid"].iter().all(|kind| seen.contains(*kind)), "{seen:?}");
}

/// All sequences of distinct `values`.
fn sequences(values: &[i64]) -> Vec<Vec<i64>> {
    let mut all = vec![Vec::new()];
    for first in values {
        let others: Vec<i64> = values.iter().copied().filter(|value| value != first).collect();
        all.extend(sequences(&others).into_iter().map(|rest| [vec![*first], rest].concat()));
    }
    all
}

/// What a read finds after these writes.
fn state(action: &str, writes: &[i64]) -> Json {
    if action == "append" && !writes.is_empty() { json!(writes) } else { json!(writes.last()) }
}

#[test]
fn a_read_misses_its_own_writes_just_if_no_earlier_state_explains_it() {
    let all = sequences(&[1, 2, 3]);
    for action in ["w", "append"] {
        for own in [&[1][..], &[1, 2]] {
            for read in all.iter().map(|writes| state(action, writes)) {
                let is_explained = all.iter().any(|before| state(action, &[before, own].concat()) == read);
                let writes = own.iter().map(|value| json!([action, "k1", value]));
                let steps = writes.chain([json!(["r", "k1", read])]).collect();
                let expected = if is_explained { "valid" } else { "own-write-unread" };
                assert_eq!(judged("own-writes", &[txn(10, "A", steps)]), expected, "{own:?} {read}");
            }
        }
    }
}

#[test]
fn a_node_lacks_a_write_just_if_no_order_of_the_committed_ones_explains_its_last_read() {
    let all = sequences(&[1, 2, 3]);
    for action in ["w", "append"] {
        for acknowledged in 1..=3 {
            let has_all = |writes: &&Vec<i64>| (1..=acknowledged).all(|value| writes.contains(&value));
            for read in all.iter().map(|writes| state(action, writes)) {
                let write = |value: i64| {
                    let write = txn(10 * value as u64, "A", json!([[action, "k1", value]]));
                    if value <= acknowledged { write } else { write.ends("info") }
                };
                let ops = [write(1), write(2), write(3), txn(1010, "B", json!([["r", "k1", read]]))];
                let is_explained = all.iter().filter(has_all).any(|writes| state(action, writes) == read);
                let expected = if is_explained { "valid" } else { "not-replicated" };
                assert_eq!(judged("replication", &ops), expected, "{acknowledged} {read}");
            }
        }
    }
}
