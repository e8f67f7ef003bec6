//! One history for each anomaly: its name, and the levels that forbid it.

use checks::Verdict;
use checks::isolation::Level;

use super::{judged, kinds, read};
pub use crate::build::foreign::transactions as edn;

/// A name, the anomaly, the weakest levels that forbid it, and the history for [`edn`].
const EXAMPLES: [(&str, &str, &[Level], &str); 19] = {
    use Level::{ReadAtomic, ReadCommitted, ReadUncommitted, RepeatableRead, SnapshotIsolation};
    [
        ("dirty write", "G0", &[ReadUncommitted], "a x 1, a y 1 | a x 2, a y 2 ; r x [1 2], r y [2 1]"),
        ("garbage read", "garbage-read", &[ReadUncommitted], "a x 1 ; r x [1 7]"),
        ("duplicate", "duplicate-elements", &[ReadUncommitted], "a x 1 ; r x [1 1]"),
        ("aborted read", "G1a", &[ReadCommitted], "fail a x 1 | r x [1]"),
        ("intermediate read", "G1b", &[ReadCommitted], "a x 1, a x 2 | r x [1]"),
        ("circular information flow", "G1c", &[ReadCommitted], "a x 1, r y [1] | a y 1, r x [1]"),
        ("dirty update", "dirty-update", &[ReadCommitted], "fail a x 1 | a x 2 ; r x [1 2]"),
        (
            "incompatible order",
            "incompatible-order",
            &[ReadCommitted],
            "a x 1 | a x 2 ; r x [1 2] | r x [2 1]",
        ),
        ("future read", "future-read", &[ReadCommitted], "r x [1], a x 1"),
        ("internal", "internal", &[ReadAtomic], "a x 1, r x []"),
        ("read skew", "fractured-read", &[ReadAtomic, RepeatableRead], "a x 1, a y 1 | r x [], r y [1]"),
        (
            "lost update",
            "lost-update",
            &[SnapshotIsolation, RepeatableRead],
            "r x nil, w x 1 | r x nil, w x 2",
        ),
        (
            "missed write",
            "G-single",
            &[SnapshotIsolation, RepeatableRead],
            "a x 1, a y 1 | r x [], a y 2 ; r y [1 2], r x [1]",
        ),
        (
            "long fork",
            "G-nonadjacent",
            &[SnapshotIsolation, RepeatableRead],
            "a x 1 | a y 1 | r x [1], r y [] | r x [], r y [1]",
        ),
        ("write skew", "G2-item", &[RepeatableRead], "r x [], a y 1 | r y [], a x 1"),
        ("forgotten write", "G-single-process", &[Level::StrongSessionSnapshotIsolation], "a x 1 ; r x []"),
        ("stale read", "G-single-realtime", &[Level::StrongSnapshotIsolation], "a x 1 ; r y [] | r x []"),
        ("lost commits", "lost-commit", &[Level::StrongSnapshotIsolation], "a x 1 ; a x 2 ; r y [] | r x []"),
        (
            "stale register",
            "G-single-realtime",
            &[Level::StrongSnapshotIsolation],
            "w x 1 ; w x 2 ; r y nil | r x 1",
        ),
    ]
};

#[test]
fn each_anomaly_has_its_name_and_is_forbidden_from_its_level_on() {
    for (name, kind, weakest, rounds) in EXAMPLES {
        let history = read(&edn(rounds));
        assert!(
            kinds(&judged(&history, weakest[0])).contains(&kind),
            "{name}: {:#?}",
            judged(&history, weakest[0])
        );
        for level in Level::ALL {
            let is_forbidden = weakest.iter().any(|weakest| level.implies(*weakest));
            let expected = if is_forbidden { Verdict::Invalid } else { Verdict::Valid };
            assert_eq!(judged(&history, level).verdict, expected, "{name} at {level}");
        }
    }
}

#[test]
fn a_cycle_has_no_transaction_that_can_be_spared() {
    let history = read(&edn("a x 1 ; a y 1 ; a y 2 ; a y 3 ; r x []"));
    for level in [Level::StrongSessionSerializable, Level::StrictSerializable] {
        assert_eq!(judged(&history, level).proofs[0].ops, [0, 4], "{level}");
    }
}

#[test]
fn appends_that_nobody_read_must_not_overlap_under_snapshot_isolation() {
    let history = read(&edn("r x [], a y 1, a z 1 | r y [], a x 1, a z 2"));
    assert_eq!(kinds(&judged(&history, Level::SnapshotIsolation)), ["G-single"]);
}

#[test]
fn a_long_fork_of_registers_is_not_given_the_name_of_a_worse_anomaly() {
    let history = read(&edn("w x 0, w y 0 ; w x 1 | w y 1 | r x 1, r y 0 | r x 0, r y 1"));
    let found = kinds(&judged(&history, Level::SnapshotIsolation));
    assert!(found == ["G-nonadjacent"] || found == ["no-version-order"], "{found:?}");
}

#[test]
fn a_transaction_that_writes_many_keys_is_seen_whole_or_not_at_all() {
    let all: Vec<String> = (0..100).map(|key| format!("w k{key} 1")).collect();
    for (found, expected) in [("1", Verdict::Valid), ("nil", Verdict::Invalid)] {
        let history = read(&edn(&format!("{} ; r k3 1, r k70 {found}", all.join(", "))));
        assert_eq!(judged(&history, Level::ReadAtomic).verdict, expected);
    }
}
