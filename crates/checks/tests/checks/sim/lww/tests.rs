//! The checks on simulated clusters: no violation in correct ones, the right one in wrong ones.

use std::collections::BTreeMap;
use std::path::Path;

use checks::{Verdict, find};
use histories::history::{History, reader};
use histories::seed::Rng;

use super::{Bug, Config, Durability, Shown};
use crate::build::of_stores;
use crate::tiers::{Size, in_both_tiers, soak};

fn parse(text: &str) -> History {
    reader::read_from(text.as_bytes(), Path::new("simulated")).unwrap()
}

fn correct(seed: u64) -> Config {
    let mut rng = Rng::new(seed, "config");
    let shown =
        [Shown::Full, Shown::Full, Shown::NoOrigin, Shown::OnlyAcks, Shown::OnlyReads, Shown::Nothing];
    let durability = [Durability::Disk, Durability::Disk, Durability::Replicated, Durability::Memory];
    Config {
        bug: None,
        durability: *rng.pick(&durability).unwrap(),
        shown: *rng.pick(&shown).unwrap(),
        lower_wins: rng.below(3) == 0,
        crashes: rng.below(4) > 0,
        clock_restarts: rng.below(2) == 0,
        tells_once: false,
    }
}

fn a_correct_cluster_has_no_violations(size: Size) {
    never_blamed(size, 0);
}

fn another_correct_cluster_has_no_violations(size: Size) {
    never_blamed(size, 1);
}

fn never_blamed(size: Size, half: u64) {
    let runs = soak(size.pick(40, 600)) / 2;
    let mut verdicts: BTreeMap<(&str, Verdict), u64> = BTreeMap::new();
    for seed in half * runs..(half + 1) * runs {
        let config = correct(seed);
        let run = super::run(seed, &config);
        let history = parse(&run.history);
        for check in of_stores() {
            // If clocks restart, two writes may have the same version: then replicas may differ.
            if check.name == "convergence" && run.version_twice {
                continue;
            }
            let result = check.check(&history);
            if result.verdict == Verdict::Invalid {
                let file = std::env::temp_dir().join(format!("blamed-{seed}.jsonl"));
                std::fs::write(&file, &run.history).unwrap();
                panic!(
                    "{} blames seed {seed} ({config:?}, {}): {:#?}",
                    check.name,
                    file.display(),
                    result.violations
                );
            }
            *verdicts.entry((check.name, result.verdict)).or_default() += 1;
        }
    }
    // The checks must have had something to judge.
    // Checks of quorums and leaders do not apply to this store.
    for check in of_stores().filter(|check| !["quorum", "leader"].contains(&check.name)) {
        let valid = verdicts.get(&(check.name, Verdict::Valid)).copied().unwrap_or(0);
        assert!(valid > runs / 3, "{} was valid only {valid} times: {verdicts:?}", check.name);
    }
}

/// The number of histories for each bug. At least one must show it.
const BUG_RUNS: u64 = 20;

/// How many histories with `bug` are rejected, by `check/kind`. The quick test ends once all `expected` are found.
fn rejected(size: Size, bug: Bug, shown: Shown, expected: &[&str]) -> BTreeMap<String, u64> {
    let mut found: BTreeMap<String, u64> = BTreeMap::new();
    for seed in 0..BUG_RUNS {
        if size.pick(expected.iter().all(|name| found.contains_key(*name)), false) {
            break;
        }
        let config = Config::new(Some(bug), Durability::Disk, shown);
        let history = parse(&super::run(seed, &config).history);
        for check in of_stores() {
            let result = check.check(&history);
            let mut kinds: Vec<&str> = result.violations.iter().map(|violation| violation.kind).collect();
            kinds.sort_unstable();
            kinds.dedup();
            for kind in kinds {
                *found.entry(format!("{}/{kind}", check.name)).or_default() += 1;
            }
            for violation in &result.violations {
                assert!((1..=4).contains(&violation.ops.len()), "{violation:?}");
                assert!(!violation.story.is_empty(), "{violation:?}");
                let known = |index: &u64| history.op(*index).is_some();
                assert!(violation.ops.iter().all(known), "{violation:?}");
            }
        }
    }
    found
}

fn every_bug_is_found_by_the_right_check(size: Size) {
    let cases: [(Bug, &[&str]); 14] = [
        (Bug::NoTieBreak, &["convergence/diverged", "lww/wrong-tie-winner"]),
        (Bug::LastArrivalWins, &["convergence/diverged", "lww/version-backwards", "lww/lost-update"]),
        (Bug::NoReceiveRule, &["lww/lamport", "lww/lost-update", "writes-follow-reads/writes-follow-reads"]),
        (Bug::NoTick, &["lww/lamport", "lww/two-values-one-version", "monotonic-writes/monotonic-writes"]),
        (Bug::RacyTick, &["lww/two-values-one-version"]),
        (Bug::ForgetsOnCrash, &["durability/forgotten", "durability/lost-acknowledged"]),
        (Bug::ClockReset, &["lww/lamport", "lww/lost-update"]),
        (Bug::AckBeforeApply, &["read-your-writes/read-your-writes"]),
        (Bug::CachedReads, &["read-your-writes/read-your-writes", "lww/version-backwards"]),
        (Bug::RelabelsOrigin, &["lww/relabelled"]),
        (Bug::KeyCollision, &["lww/phantom-value", "convergence/phantom-value"]),
        (Bug::NilDefault, &["lww/phantom-value"]),
        (Bug::LostReplication, &["convergence/diverged"]),
        (Bug::NoCatchUp, &["convergence/diverged"]),
    ];
    for (bug, expected) in cases {
        let found = rejected(size, bug, Shown::Full, expected);
        for name in expected {
            let times = found.get(*name).copied().unwrap_or(0);
            assert!(times >= 1, "{bug:?}: {name} rejected {times} of {BUG_RUNS} histories; found {found:?}");
        }
    }
}

fn bugs_are_found_without_versions_too(size: Size) {
    let cases: [(Bug, &[&str]); 5] = [
        (Bug::LastArrivalWins, &["convergence/diverged"]),
        (Bug::AckBeforeApply, &["read-your-writes/read-your-writes"]),
        (Bug::CachedReads, &["read-your-writes/read-your-writes"]),
        (Bug::ForgetsOnCrash, &["read-your-writes/read-your-writes"]),
        (Bug::KeyCollision, &["lww/phantom-value"]),
    ];
    for (bug, expected) in cases {
        let found = rejected(size, bug, Shown::Nothing, expected);
        for name in expected {
            let times = found.get(*name).copied().unwrap_or(0);
            assert!(times >= 1, "{bug:?}: {name} rejected {times} of {BUG_RUNS} histories; found {found:?}");
        }
    }
}

fn losses_without_a_disk_are_excused_and_counted(size: Size) {
    let (mut excused, mut blamed) = (0, 0);
    for seed in 0..size.pick(60, 200) {
        let config = Config::new(None, Durability::Memory, Shown::Full);
        let mut history = parse(&super::run(seed, &config).history);
        let result = find("durability").unwrap().check(&history);
        assert_ne!(result.verdict, Verdict::Invalid, "seed {seed}: {:?}", result.violations);
        // With a disk, the same history is a violation.
        history.contract.durability = histories::history::Durability::Disk;
        let strict = find("durability").unwrap().check(&history);
        if result.excused > 0 {
            excused += 1;
            assert_eq!(strict.verdict, Verdict::Invalid, "seed {seed}");
        }
        blamed += u64::from(strict.verdict == Verdict::Invalid);
    }
    assert!(excused >= size.pick(1, 3) && blamed > excused, "{excused} excused, {blamed} blamed");
}

/// Nodes that acknowledge first and replicate later, once, and read from their peers at the start: which nodes have the
/// last write of a killed one is random. Losses allowed by the durability mode are excused with every seed.
fn a_node_killed_after_an_acknowledgement_is_judged_by_its_durability(size: Size) {
    for durability in [Durability::Memory, Durability::Replicated] {
        let mut excused = 0;
        for seed in 0..size.pick(20, 150) {
            let config = Config {
                tells_once: true,
                ..Config::new(None, durability, if seed % 3 == 0 { Shown::Nothing } else { Shown::Full })
            };
            let run = super::run(seed, &config);
            let history = parse(&run.history);
            for check in of_stores() {
                let result = check.check(&history);
                assert_ne!(
                    result.verdict,
                    Verdict::Invalid,
                    "{} blames seed {seed} ({config:?}): {:#?}",
                    check.name,
                    result.violations
                );
                excused += u64::from(check.name == "convergence" && result.excused > 0);
            }
        }
        assert!(excused >= size.pick(0, 3), "{durability:?}: only {excused} runs had such a write");
    }
}

in_both_tiers!(
    bugs_are_found_without_versions_too,
    every_bug_is_found_by_the_right_check,
    losses_without_a_disk_are_excused_and_counted,
    a_node_killed_after_an_acknowledgement_is_judged_by_its_durability,
    a_correct_cluster_has_no_violations,
    another_correct_cluster_has_no_violations
);
