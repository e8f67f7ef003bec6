//! A verdict on a part of a history never contradicts the verdict on the whole.
//!
//! Histories of simulated clusters, correct and with every bug, are checked completely and with a part hidden.

use std::collections::BTreeMap;
use std::path::Path;

use checks::models::Model;
use checks::plain::{CheckOptions, find};
use checks::{CHECKS, CheckMode, CheckResult, DecodedHistory, Run, Verdict, judge};
use histories::history::calls::Calls;
use histories::history::{History, Op, Version, reader};
use histories::seed::Rng;

use crate::sim::{lww, quorum};
use crate::tiers::{Size, in_both_tiers, soak};

/// The information that is hidden.
pub struct Hiding {
    pub what: &'static str,
    pub hide: fn(&mut History, &mut Rng),
    /// Whether all information of a kind is hidden. A check can notice that and must not report valid if the complete
    /// history is invalid. If only a part is hidden, the violation may be hidden too.
    pub whole: bool,
}

fn versions(history: &mut History, change: fn(&Op, &mut Option<Version>)) {
    for op in &mut history.ops {
        let before = op.clone();
        op.change_versions(|_, mut version| {
            change(&before, &mut version);
            version
        });
    }
}

const SOME_OUTCOMES: &str = "the outcome of some writes";

const HIDINGS: &[Hiding] = &[
    Hiding {
        what: "versions",
        whole: true,
        hide: |history, _| versions(history, |_, version| *version = None),
    },
    Hiding {
        what: "origins",
        whole: false,
        hide: |history, _| {
            versions(history, |_, version| {
                if let Some(version) = version {
                    version.origin = "".into();
                }
            });
        },
    },
    Hiding {
        what: "versions of acknowledgements",
        whole: false,
        hide: |history, _| {
            versions(history, |op, version| {
                if matches!(&*op.f, "write" | "delete") {
                    *version = None;
                }
            });
        },
    },
    Hiding {
        what: "versions of reads",
        whole: false,
        hide: |history, _| {
            versions(history, |op, version| {
                if op.level().is_some() {
                    *version = None;
                }
            });
        },
    },
    Hiding {
        what: "versions of snapshots",
        whole: false,
        hide: |history, _| {
            versions(history, |op, version| {
                if op.snapshot().is_some() {
                    *version = None;
                }
            });
        },
    },
    Hiding {
        what: "terms",
        whole: true,
        hide: |history, _| {
            history
                .ops
                .iter_mut()
                .filter_map(|op| op.details_mut().claim.as_mut())
                .for_each(|claim| claim.term = None);
        },
    },
    Hiding {
        what: "roles",
        whole: true,
        hide: |history, _| {
            for claim in history.ops.iter_mut().filter_map(|op| op.details_mut().claim.as_mut()) {
                (claim.role, claim.leader) = (None, None);
            }
        },
    },
    Hiding {
        what: "claims",
        whole: true,
        hide: |history, _| {
            for op in &mut history.ops {
                // Without this claim the answer would promise more.
                op.details_mut().claim.take_if(|claim| claim.achieved != Some(false));
            }
        },
    },
    Hiding {
        what: "the reads of one client",
        whole: false,
        hide: |history, rng| {
            let process = rng.below(5);
            history.ops.retain(|op| op.level().is_none() || op.process != process);
        },
    },
    Hiding {
        what: "every second read",
        whole: false,
        hide: |history, rng| history.ops.retain(|op| op.level().is_none() || rng.below(2) == 0),
    },
    Hiding {
        what: SOME_OUTCOMES,
        whole: false,
        hide: |history, rng| {
            for op in history.ops.iter_mut().filter(|op| &*op.f == "write" && op.is_ok()) {
                if rng.below(8) == 0 {
                    *op = op.unanswered();
                }
            }
        },
    },
];

fn parse(text: &str) -> History {
    reader::read_from(text.as_bytes(), Path::new("simulated")).unwrap()
}

type Results = BTreeMap<&'static str, CheckResult>;

fn results(history: &History) -> Results {
    let run = Run::new(history);
    let decoded = DecodedHistory::new(&run);
    let understood = decoded.of(&run);
    // The checks of linearizability and similar models use only operations: see `ladder.rs`.
    let checks = CHECKS.iter().copied().filter(|check| check.plain.is_none());
    checks.map(|check| (check.name, understood.judge(check))).collect()
}

fn kinds(result: &CheckResult) -> impl Iterator<Item = &'static str> {
    result.violations.iter().map(|violation| violation.kind)
}

/// Whether a write got a lower timestamp than one of its key that had been acknowledged before.
fn versions_go_back(history: &History) -> bool {
    let writes = || history.ops.iter().filter(|op| op.writes() && op.is_ok());
    let is_above = |one: &Op, other: &Op| {
        one.version().zip(other.version()).is_some_and(|(one, other)| one.ts > other.ts)
    };
    writes().any(|old| {
        writes().any(|new| old.key == new.key && old.end_ns() < new.invoked_ns && is_above(old, new))
    })
}

/// A check stays valid if it cannot compare a minority of its cases, and counts them. Those may hold a violation or two.
fn admits_a_gap(whole: &CheckResult, less: &CheckResult) -> bool {
    let count =
        |result: &CheckResult| result.evidence.values().filter_map(|count| count.as_u64()).sum::<u64>();
    let gap = count(whole).saturating_sub(count(less)) + less.excused.saturating_sub(whole.excused);
    whole.violations_total <= gap.min(2)
}

/// Adds contradictions between the complete and the reduced history, by check and hidden information. Returns the results
/// on the complete one.
pub fn contradictions(
    seed: u64,
    history: &History,
    hidings: &[Hiding],
    found: &mut BTreeMap<String, (u64, String)>,
) -> Results {
    let whole = results(history);
    let mut rng = Rng::new(seed, "hidden");
    let has = |name: &str, kind: &str| kinds(&whole[name]).any(|found| found == kind);
    for hiding in hidings {
        // If a write has two versions, the rest determines which one is taken as its own.
        let hides_one = hiding.what.starts_with("versions of") || hiding.what == SOME_OUTCOMES;
        if hides_one && has("lww", "relabelled") {
            continue;
        }
        let mut less = history.clone();
        (hiding.hide)(&mut less, &mut rng);
        for (name, told) in results(&less) {
            let full = &whole[name];
            // `durability` leaves a phantom to `lww` if it has seen the node garble values before any crash.
            let has_moved =
                name == "durability" && kinds(&told).all(|kind| kind == "phantom-value" && has("lww", kind));
            let blamed = full.verdict == Verdict::Valid && told.verdict == Verdict::Invalid && !has_moved;
            // Without versions, time orders the writes, and a read of a concurrent one may be outdated or not. Without a
            // leader, versions do.
            let has_other_order = || match hiding.what {
                "versions" => name == "quorum",
                "claims" => {
                    ["quorum", "durability", "read-your-writes"].contains(&name) && versions_go_back(history)
                }
                _ => false,
            };
            let forgiven = hiding.whole && full.verdict == Verdict::Invalid && told.verdict == Verdict::Valid;
            if blamed || forgiven && !admits_a_gap(full, &told) && !has_other_order() {
                let about =
                    format!("{name} is {:?}, without {} it is {:?}", full.verdict, hiding.what, told.verdict);
                let [why, told] = [full, &told].map(|result| {
                    format!(
                        "{:?} {:?} {:?}",
                        kinds(result).collect::<Vec<_>>(),
                        result.reason,
                        result.evidence
                    )
                });
                found.entry(about).or_insert((0, format!("seed {seed}\n  {why}\n  {told}"))).0 += 1;
            }
        }
    }
    whole
}

fn less_information_contradicts_no_verdict_of_an_lww_store(size: Size) {
    let mut found = BTreeMap::new();
    for seed in 0..soak(size.pick(2, 30)) {
        let mut rng = Rng::new(seed, "less");
        let durability = [lww::Durability::Disk, lww::Durability::Replicated, lww::Durability::Memory];
        let config = lww::Config {
            bug: rng.pick(&lww::BUGS).copied().filter(|_| rng.below(4) > 0),
            durability: *rng.pick(&durability).unwrap(),
            shown: lww::Shown::Full,
            lower_wins: rng.below(3) == 0,
            crashes: rng.below(4) > 0,
            clock_restarts: rng.below(2) == 0,
            tells_once: false,
        };
        contradictions(seed, &parse(&lww::run(seed, &config).history), HIDINGS, &mut found);
    }
    assert!(found.is_empty(), "{found:#?}");
}

fn less_information_contradicts_no_verdict_of_a_quorum_store(size: Size) {
    let mut found = BTreeMap::new();
    for seed in 0..soak(size.pick(1, 12)) {
        let mut rng = Rng::new(seed, "less");
        let config = quorum::Config {
            bug: rng.pick(&quorum::BUGS).copied().filter(|_| rng.below(4) > 0),
            nodes: 3,
            write: 2,
            read: 2,
            disk: rng.below(4) > 0,
            versions: true,
            terms: true,
            stalls: 0,
            faults: rng.below(5),
            long: rng.below(3) == 0,
        };
        contradictions(seed, &parse(&quorum::run(seed, &config)), HIDINGS, &mut found);
    }
    assert!(found.is_empty(), "{found:#?}");
}

#[test]
fn no_level_that_the_ladder_calls_invalid_is_valid() {
    let (mut refuted, mut held) = (0, 0);
    for seed in 0..40 {
        let mut rng = Rng::new(seed, "ladder of a run");
        let durability = [lww::Durability::Disk, lww::Durability::Memory];
        let config = lww::Config {
            bug: rng.pick(&lww::BUGS).copied().filter(|_| rng.below(2) == 0),
            durability: *rng.pick(&durability).unwrap(),
            shown: lww::Shown::Full,
            lower_wins: false,
            crashes: rng.below(2) == 0,
            clock_restarts: false,
            tells_once: false,
        };
        let mut history = parse(&lww::run(seed, &config).history);
        let mut calls = Calls::from_history(&history).unwrap();
        calls.follow(&history);
        let question = CheckOptions { model: Some(Model::Register), ..CheckOptions::default() };
        let names = ["read-your-writes", "monotonic-reads", "monotonic-writes", "writes-follow-reads"];
        for (name, _, result) in
            judge(names.map(|name| (name, CheckMode::Required)), &Run::prepared(&mut history))
        {
            let by_operations = find(&name).unwrap().judge(&calls, &question).unwrap().verdict;
            let both = (by_operations, result.verdict);
            assert_ne!(both, (Verdict::Invalid, Verdict::Valid), "seed {seed}, {name}: {result:?}");
            refuted += u64::from(by_operations == Verdict::Invalid);
            held += u64::from(result.verdict == Verdict::Valid);
        }
    }
    assert!(refuted > 10 && held > 10, "{refuted} refuted, {held} valid");
}

in_both_tiers!(
    less_information_contradicts_no_verdict_of_an_lww_store,
    less_information_contradicts_no_verdict_of_a_quorum_store
);
