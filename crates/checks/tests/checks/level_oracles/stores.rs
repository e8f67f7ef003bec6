//! Histories of simulated stores: no false alarm at the level a store keeps, and every anomaly found.

use checks::Verdict;
use checks::generate::{Anomaly, GeneratorConfig, SimulationConfig, Store, generate, inject, simulate};
use checks::plain::{self, CheckOptions, PlainResult};
use histories::history::calls::Calls;

use crate::tiers::{Size, in_both_tiers};

fn histories(size: Size) -> u64 {
    size.pick(50, 1_000)
}

fn answer(check: &str, calls: &Calls) -> PlainResult {
    plain::find(check).unwrap().judge(calls, &CheckOptions::default()).unwrap()
}

fn linearizable(seed: u64) -> Calls {
    let description =
        GeneratorConfig { keys: 2, unknown_percent: 5, ..GeneratorConfig::register(50, 4, seed) };
    generate(&description)
}

fn simulated(store: Store, seed: u64) -> Calls {
    simulate(&SimulationConfig { store, operations: 50, sessions: 4, keys: 2, unknown_percent: 5, seed })
}

const SESSIONS: [&str; 4] =
    ["read-your-writes", "monotonic-reads", "monotonic-writes", "writes-follow-reads"];

/// Counts alarms per check on `made` histories; those in `holds` must raise none.
fn no_false_alarm(size: Size, made: &dyn Fn(u64) -> Calls, holds: &[&str], broken: &[&str]) {
    let mut alarms = vec![0; broken.len()];
    for seed in 0..histories(size) {
        let calls = made(seed);
        for check in holds {
            let answer = answer(check, &calls);
            assert!(answer.verdict != Verdict::Invalid, "{check}, seed {seed}: {answer:#?}");
            if ["linearizability", "sequential", "causal", "causal-convergence", "regular"].contains(check) {
                assert_eq!(answer.verdict, Verdict::Valid, "{check}, seed {seed}: {answer:#?}");
            }
        }
        for (check, alarms) in broken.iter().zip(&mut alarms) {
            *alarms += u64::from(answer(check, &calls).verdict == Verdict::Invalid);
        }
    }
    for (check, alarms) in broken.iter().zip(alarms) {
        assert!(alarms > histories(size) / 50, "{check} found only {alarms} of what such a store does");
    }
}

fn a_linearizable_store_is_everything(size: Size) {
    let below =
        ["linearizability", "sequential", "causal", "causal-convergence", "eventual", "regular", "safe"];
    no_false_alarm(size, &linearizable, &[&below[..], &SESSIONS[..]].concat(), &[]);
}

fn a_sequential_store_is_no_more_and_no_less(size: Size) {
    let holds = [&["sequential", "causal", "causal-convergence", "eventual"][..], &SESSIONS[..]].concat();
    no_false_alarm(size, &|seed| simulated(Store::Sequential, seed), &holds, &["linearizability", "regular"]);
}

fn a_causal_store_is_no_more_and_no_less(size: Size) {
    let holds = [&["causal", "causal-convergence", "eventual"][..], &SESSIONS[..]].concat();
    no_false_alarm(size, &|seed| simulated(Store::Causal, seed), &holds, &["linearizability", "sequential"]);
}

fn an_eventual_store_is_no_more_and_no_less(size: Size) {
    let sticky = |seed| simulated(Store::Eventual, seed);
    no_false_alarm(
        size,
        &sticky,
        &["eventual", "read-your-writes", "monotonic-reads"],
        &["causal", "causal-convergence"],
    );
    let roaming = |seed| simulated(Store::EventualRoaming, seed);
    no_false_alarm(
        size,
        &roaming,
        &["eventual"],
        &["causal-convergence", "read-your-writes", "monotonic-reads"],
    );
}

fn every_anomaly_is_found(size: Size) {
    let stale: &[&str] = &["linearizability", "regular"];
    for (anomaly, finders) in [
        (Anomaly::StaleRead, stale),
        (Anomaly::LostOwnWrite, &["read-your-writes", "causal-convergence", "sequential", "linearizability"]),
        (
            Anomaly::NonMonotonicRead,
            &["monotonic-reads", "causal-convergence", "sequential", "linearizability"],
        ),
        (
            Anomaly::WriteOrderInversion,
            &["monotonic-writes", "causal-convergence", "sequential", "linearizability"],
        ),
        (
            Anomaly::ThinAirRead,
            &["eventual", "causal", "causal-convergence", "sequential", "linearizability", "regular"],
        ),
        (Anomaly::CausalCycle, &["causal", "causal-convergence", "sequential", "linearizability"]),
    ] {
        let mut injected = 0;
        for seed in 0..histories(size) {
            let mut calls = match anomaly {
                Anomaly::StaleRead => linearizable(seed),
                _ => simulated(if seed % 2 == 0 { Store::Causal } else { Store::Sequential }, seed),
            };
            let Some(changed) = inject(&mut calls, anomaly, seed) else { continue };
            injected += 1;
            for check in finders {
                let answer = answer(check, &calls);
                assert_eq!(
                    answer.verdict,
                    Verdict::Invalid,
                    "{anomaly:?} at {changed:?}, seed {seed}: {check}: {answer:#?}"
                );
                for proof in &answer.proofs {
                    assert!(proof.minimal && !proof.ops.is_empty(), "{check}, seed {seed}: {proof:#?}");
                }
            }
        }
        assert!(injected >= histories(size) / 2, "{anomaly:?} was put in only {injected} times");
    }
}

/// Too long for a search, so the order must be guessed. Guessing has a limit on its time, which the longer ones come close to.
fn long_histories_of_a_sequential_store_are_sequential(size: Size) {
    let shapes = [(1000, 10, 1), (2000, 20, 20), (3000, 50, 100)];
    for (operations, sessions, keys) in shapes.into_iter().take(size.pick(1, 3)) {
        let wanted = SimulationConfig {
            store: Store::Sequential,
            operations,
            sessions,
            keys,
            unknown_percent: 5,
            seed: 7,
        };
        let calls = simulate(&wanted);
        assert_eq!(answer("linearizability", &calls).verdict, Verdict::Invalid);
        let answer = answer("sequential", &calls);
        assert_eq!(answer.verdict, Verdict::Valid, "{wanted:?}: {answer:#?}");
    }
}

in_both_tiers!(
    a_linearizable_store_is_everything,
    a_sequential_store_is_no_more_and_no_less,
    a_causal_store_is_no_more_and_no_less,
    an_eventual_store_is_no_more_and_no_less,
    every_anomaly_is_found,
    long_histories_of_a_sequential_store_are_sequential
);
