//! Long histories of simulated databases.

use checks::Verdict;
use checks::isolation::generate::{Simulation, Store};
use checks::isolation::{Assumption, Level, Options, judge};
use histories::history::transactions::Transactions;
use histories::seed::Rng;
use serde_json::{Value as Json, json};

use super::{judged, kinds, read};
use crate::tiers::{Size, in_both_tiers};

in_both_tiers!(
    a_store_has_its_level_and_no_stronger_one,
    an_order_of_versions_is_found_without_the_help_of_time,
    true_assumptions_raise_no_alarm,
    one_anomaly_among_many_transactions_is_proven_by_its_own
);

fn simulated(simulation: &Simulation) -> Transactions {
    let mut text = Vec::new();
    simulation.write(&mut text).unwrap();
    read(str::from_utf8(&text).unwrap())
}

fn a_store_has_its_level_and_no_stronger_one(size: Size) {
    for (store, own, stronger) in [
        (Store::Serial, Level::StrictSerializable, None),
        (Store::Snapshot, Level::StrongSnapshotIsolation, Some((Level::Serializable, "G2-item"))),
        (Store::ReadCommitted, Level::ReadCommitted, Some((Level::SnapshotIsolation, "G-single"))),
    ] {
        for (seed, registers) in (0..size.pick(1, 10)).flat_map(|seed| [(seed, false), (seed, true)]) {
            let mut simulation = Simulation::new(store, size.pick(3_000, 20_000), seed);
            (simulation.registers, simulation.unknown) = (registers, 0.02);
            let history = simulated(&simulation);
            for level in Level::ALL.into_iter().filter(|level| own.implies(*level)) {
                let result = judged(&history, level);
                assert_eq!(result.verdict, Verdict::Valid, "{level} of {simulation:?}: {result:#?}");
            }
            if let Some((level, kind)) = stronger.filter(|_| !registers) {
                assert!(kinds(&judged(&history, level)).contains(&kind), "{level} of {simulation:?}");
            }
        }
    }
}

/// The transactions are shuffled, so that the search has to guess, and to take guesses back.
fn an_order_of_versions_is_found_without_the_help_of_time(size: Size) {
    for (store, level) in [(Store::Serial, Level::Serializable), (Store::Snapshot, Level::SnapshotIsolation)]
    {
        for seed in 0..size.pick(10, 300) {
            let (mut simulation, mut text) = (Simulation::new(store, size.pick(40, 80), seed), Vec::new());
            (simulation.registers, simulation.keys) = (true, 5);
            simulation.write(&mut text).unwrap();
            let events = serde_json::Deserializer::from_slice(&text).into_iter::<Json>().map(Result::unwrap);
            let mut committed: Vec<Json> = events.filter(|event| event["type"] == "ok").collect();
            Rng::new(seed, "order").shuffle(&mut committed);
            let both = |event: &Json| {
                ["invoke", "ok"].map(|kind| {
                    json!({"process": 0, "type": kind, "f": "txn", "value": event["value"]}).to_string()
                })
            };
            let result =
                judged(&read(&committed.iter().flat_map(both).collect::<Vec<_>>().join("\n")), level);
            assert_eq!(result.verdict, Verdict::Valid, "{simulation:?}: {result:#?}");
        }
    }
}

fn true_assumptions_raise_no_alarm(size: Size) {
    let mut simulation = Simulation::new(Store::Serial, size.pick(1_000, 20_000), 1);
    (simulation.registers, simulation.unknown) = (true, 0.02);
    let mut options = Options::default();
    options.assumptions = vec![Assumption::WfrKeys, Assumption::SequentialKeys, Assumption::LinearizableKeys];
    let result = judge(&simulated(&simulation), Level::StrictSerializable, &options).unwrap();
    assert_eq!(result.verdict, Verdict::Valid, "{result:#?}");
}

fn one_anomaly_among_many_transactions_is_proven_by_its_own(size: Size) {
    let mut simulation = Simulation::new(Store::Serial, size.pick(2_000, 200_000), 2);
    simulation.write_skew = true;
    let history = simulated(&simulation);
    let result = judged(&history, Level::StrictSerializable);
    assert_eq!(kinds(&result), ["G2-item"]);
    assert!(result.proofs[0].minimal && result.proofs[0].ops.len() == 2, "{result:#?}");
    assert_eq!(judged(&history, Level::SnapshotIsolation).verdict, Verdict::Valid);
}
