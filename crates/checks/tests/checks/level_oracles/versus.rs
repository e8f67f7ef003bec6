//! The checks against the oracles, and against each other.

use std::collections::{BTreeMap, BTreeSet};

use checks::Verdict;
use checks::models::Model;
use checks::plain::{self, CheckOptions, PlainResult};
use histories::history::Outcome;
use histories::seed::Rng;

use crate::level_oracles::oracle::{self, Guarantee};
use crate::level_oracles::small::{Op, Shape, What, compact, draw, relaxed};
use crate::proofs::is_read_by;
use crate::tiers::{Size, in_both_tiers};

fn many(size: Size) -> u64 {
    size.pick(1_000, 10_000)
}

/// Cases for shapes that a check is not mainly meant for.
fn fewer(size: Size) -> u64 {
    size.pick(400, 3_000)
}

fn answer(check: &str, ops: &[Op]) -> PlainResult {
    let question = CheckOptions { model: Some(Model::EtcdCasRegister), ..CheckOptions::default() };
    plain::find(check).unwrap().judge(&compact(ops), &question).unwrap()
}

/// Compares a check with the oracle `legal` on random histories; returns the verdict counts.
fn compare(check: &str, shape: Shape, cases: u64, legal: &dyn Fn(&[Op]) -> bool) -> BTreeMap<Verdict, u64> {
    let mut rng = Rng::new(7, check);
    let mut verdicts = BTreeMap::new();
    for case in 0..cases {
        let ops = draw(&mut rng, shape);
        let answer = answer(check, &ops);
        *verdicts.entry(answer.verdict).or_insert(0) += 1;
        let expected = legal(&ops);
        match answer.verdict {
            Verdict::Valid => assert!(expected, "{check} {case} misses: {ops:#?}"),
            Verdict::Invalid => assert!(!expected, "{check} {case} cries wolf: {answer:#?} of {ops:#?}"),
            Verdict::Unknown => {
                let said = answer.reason.as_deref().unwrap_or("");
                let nothing_to_judge = ["no ", "every "].iter().any(|start| said.starts_with(start));
                let about_values =
                    said.contains("written more than once") || said.contains("failed compare-and-set");
                let in_vain = said.contains("go back by themselves");
                assert!(nothing_to_judge || about_values || in_vain, "{said}");
                assert!(
                    expected || !in_vain && !nothing_to_judge || about_values,
                    "{check} {case} misses ({said}): {ops:#?}"
                );
            }
        }
        for proof in &answer.proofs {
            assert!(proof.minimal, "{check} {case}: {proof:#?} of {ops:#?}");
            assert!(!legal(&relaxed(&ops, &proof.ops)), "{check} {case}, no proof: {proof:#?} of {ops:#?}");
            // A proof also has the writes of what it reads, whether or not their outcomes matter.
            for needless in proof.ops.iter().filter(|op| !is_read_by(&compact(&ops), **op, &proof.ops)) {
                let without: Vec<u32> = proof.ops.iter().copied().filter(|op| op != needless).collect();
                assert!(
                    legal(&relaxed(&ops, &without)),
                    "{check} {case}: {needless} is needless in {proof:#?} of {ops:#?}"
                );
            }
        }
    }
    println!("{check} {shape:?}: {verdicts:?}");
    verdicts
}

fn both_occur(check: &str, shape: Shape, cases: u64, legal: &dyn Fn(&[Op]) -> bool) {
    let verdicts = compare(check, shape, cases, legal);
    for verdict in [Verdict::Valid, Verdict::Invalid] {
        let count = verdicts.get(&verdict).copied().unwrap_or(0);
        assert!(count >= cases / 200, "{check} {shape:?}: {count} times {verdict:?}");
    }
}

const DISTINCT: Shape = Shape { keys: 2, distinct: true, cas: false };
const ONE_KEY: Shape = Shape { keys: 1, distinct: true, cas: false };
const REPEATED: Shape = Shape { keys: 2, distinct: false, cas: false };
const CAS: Shape = Shape { keys: 1, distinct: false, cas: true };

fn sequential(size: Size) {
    both_occur("sequential", DISTINCT, many(size), &oracle::sequential);
}

fn sequential_of_repeated_values(size: Size) {
    both_occur("sequential", REPEATED, fewer(size), &oracle::sequential);
    both_occur("sequential", CAS, fewer(size), &oracle::sequential);
}

fn causal_convergence(size: Size) {
    both_occur("causal-convergence", DISTINCT, many(size), &oracle::causally_convergent);
}

fn causal_convergence_of_repeated_values(size: Size) {
    both_occur("causal-convergence", REPEATED, fewer(size), &oracle::causally_convergent);
    both_occur("causal-convergence", CAS, fewer(size), &oracle::causally_convergent);
}

fn causal(size: Size) {
    both_occur("causal", DISTINCT, many(size), &oracle::causal);
    both_occur("causal", REPEATED, fewer(size), &oracle::causal);
    both_occur("causal", CAS, fewer(size), &oracle::causal);
}

/// `least`: minimum number of violations on two keys.
fn guarantee(size: Size, check: &str, guarantee: Guarantee, least: u64) {
    both_occur(check, ONE_KEY, many(size), &|ops| oracle::kept(ops, guarantee));
    let two = compare(check, DISTINCT, fewer(size), &|ops| oracle::kept(ops, guarantee));
    assert!(two[&Verdict::Invalid] >= size.pick(least / 20, least), "{two:?}");
    compare(check, REPEATED, fewer(size) / 3, &|ops| oracle::kept(ops, guarantee));
}

fn read_your_writes(size: Size) {
    guarantee(size, "read-your-writes", Guarantee::ReadYourWrites, 100);
}

fn monotonic_reads(size: Size) {
    guarantee(size, "monotonic-reads", Guarantee::MonotonicReads, 50);
}

fn monotonic_writes(size: Size) {
    guarantee(size, "monotonic-writes", Guarantee::MonotonicWrites, 20);
}

fn writes_follow_reads(size: Size) {
    guarantee(size, "writes-follow-reads", Guarantee::WritesFollowReads, 20);
}

fn regular_and_safe(size: Size) {
    for (check, safe) in [("regular", false), ("safe", true)] {
        both_occur(check, ONE_KEY, many(size), &|ops| oracle::regular(ops, safe));
        both_occur(check, REPEATED, fewer(size), &|ops| oracle::regular(ops, safe));
    }
}

/// Appends final reads: every process reads every key, mostly with equal results.
fn read_at_the_end(rng: &mut Rng, ops: &mut Vec<Op>) {
    let processes: BTreeSet<u32> = ops.iter().map(|op| op.process).collect();
    let keys: BTreeSet<u32> = ops.iter().map(|op| op.key).collect();
    for key in keys {
        let written = ops.iter().find(|op| op.key == key && op.what != What::Read).map_or(0, |op| op.value);
        for process in processes.iter().copied() {
            let invoke = 2 * ops.len() as u32 + 16;
            let value = if rng.below(8) > 0 { written } else { rng.below(4) as i64 };
            let read = What::Read;
            ops.push(Op { process, key, invoke, ret: invoke + 1, what: read, value, outcome: Outcome::Ok });
        }
    }
}

/// Most verdicts are `unknown`; the oracle determines the exceptions.
fn eventual(size: Size) {
    let mut rng = Rng::new(7, "eventual");
    let mut seen = BTreeMap::new();
    for case in 0..many(size) {
        let shape = [DISTINCT, ONE_KEY, REPEATED, CAS][case as usize % 4];
        let mut ops = draw(&mut rng, shape);
        if case % 8 < 4 {
            read_at_the_end(&mut rng, &mut ops);
        }
        let answer = answer("eventual", &ops);
        *seen.entry(answer.verdict).or_insert(0) += 1;
        let expected = match oracle::eventual(&ops) {
            (false, _) => Verdict::Invalid,
            (true, true) => Verdict::Valid,
            (true, false) => Verdict::Unknown,
        };
        assert_eq!(answer.verdict, expected, "{case}: {answer:#?} of {ops:#?}");
        assert!(answer.verdict != Verdict::Unknown || answer.reason.is_some());
        let legal = |kept: &[u32]| oracle::eventual(&relaxed(&ops, kept)).0;
        for proof in &answer.proofs {
            assert!(proof.minimal && !legal(&proof.ops), "{case}, no proof: {proof:#?} of {ops:#?}");
            for needless in &proof.ops {
                let without: Vec<u32> = proof.ops.iter().copied().filter(|op| op != needless).collect();
                assert!(legal(&without), "{case}: {needless} is needless in {proof:#?} of {ops:#?}");
            }
        }
    }
    println!("eventual: {seen:?}");
    assert!(seen.len() == 3 && seen.values().all(|count| *count >= many(size) / 200), "{seen:?}");
}

/// Violating a level violates all stronger ones.
fn the_ladder_is_one(size: Size) {
    let implies = [
        ("linearizability", "sequential"),
        ("sequential", "causal-convergence"),
        ("causal-convergence", "causal"),
        ("causal-convergence", "read-your-writes"),
        ("causal-convergence", "monotonic-reads"),
        ("causal-convergence", "monotonic-writes"),
        ("causal-convergence", "writes-follow-reads"),
        ("linearizability", "eventual"),
        ("linearizability", "regular"),
        ("regular", "safe"),
    ];
    for shape in [DISTINCT, ONE_KEY, REPEATED, CAS] {
        let mut rng = Rng::new(11, "ladder");
        for case in 0..size.pick(25, 250) {
            let ops = draw(&mut rng, shape);
            let verdicts: BTreeMap<&str, Verdict> = implies
                .iter()
                .flat_map(|(stronger, weaker)| [*stronger, *weaker])
                .map(|check| (check, answer(check, &ops).verdict))
                .collect();
            for (stronger, weaker) in implies {
                assert!(
                    verdicts[weaker] != Verdict::Invalid || verdicts[stronger] == Verdict::Invalid,
                    "{case}: {stronger} does not imply {weaker} on {ops:#?}"
                );
            }
        }
    }
}

in_both_tiers!(
    the_ladder_is_one,
    sequential,
    sequential_of_repeated_values,
    causal_convergence,
    causal_convergence_of_repeated_values,
    causal,
    read_your_writes,
    monotonic_reads,
    monotonic_writes,
    writes_follow_reads,
    regular_and_safe,
    eventual
);
