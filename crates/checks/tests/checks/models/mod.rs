//! The register of `docs/guides/own-checkers.md` in Python against the built-in one. `crates/checks/src/modelled/tests.rs` has the fast tier.

mod python;

use histories::check::Verdict;
use histories::check::budget::Budget;
use histories::check::generate::{GeneratorConfig, generate};
use histories::check::linearizability::{self, program};
use histories::check::models::{Initial, Model};
use histories::history::calls::{Calls, OPEN, ValueId};
use histories::history::{Outcome, import};

use self::python::{Python, register};

/// Compares the verdicts, and judges the proof alone by both. Returns the verdict.
fn compared(name: &str, calls: &Calls, source: &str, model: Model, initial: &Initial) -> Verdict {
    let built_in = |calls: &Calls| {
        // A model never sees failures.
        let mut calls = calls.clone();
        calls.calls.retain(|call| call.outcome != Outcome::Fail);
        let mut options = linearizability::Options::new(model, initial.clone());
        options.prove = false;
        linearizability::judge(&calls, &options).unwrap().verdict
    };
    let in_python = |calls: &Calls| {
        program::judge(calls, &Budget::default(), &mut Python::start(source), true).unwrap().0
    };
    let result = in_python(calls);
    let is_blind = result.reason.as_ref().is_some_and(|why| why.ends_with("nothing could have been found"));
    assert_eq!(if is_blind { Verdict::Valid } else { result.verdict }, built_in(calls), "{name}: {result:?}");
    for proof in &result.proofs {
        println!("{name}: {} operations, minimal: {}; {}", proof.ops.len(), proof.minimal, proof.story);
        let mut alone = calls.clone();
        for (index, call) in (0..).zip(&mut alone.calls) {
            if call.outcome == Outcome::Ok && !proof.ops.contains(&index) {
                (call.outcome, call.ret, call.output) = (Outcome::Info, OPEN, ValueId::NIL);
            }
        }
        assert_eq!(
            (built_in(&alone), in_python(&alone).verdict),
            (Verdict::Invalid, Verdict::Invalid),
            "{name}"
        );
    }
    result.verdict
}

#[test]
#[ignore = "slow tier: needs python3"]
fn the_register_of_the_manual_gives_the_built_in_verdict() {
    let declared = r#""initial": None, "read_only": ["read"], "overwrites": ["write"]"#;
    let verdict = |seed: u64| {
        let calls = generate(&GeneratorConfig {
            keys: 2,
            unknown_percent: 2,
            values: (seed & 1 == 0).then_some(5),
            cas_percent: 20,
            stale: seed & 2 == 0,
            ..GeneratorConfig::register(300, 4, seed)
        });
        let source = register(if seed & 4 == 0 { r#""initial": None"# } else { declared });
        compared(&format!("seed {seed}"), &calls, &source, Model::EtcdCasRegister, &Initial::Default)
    };
    let verdicts: Vec<Verdict> = (0..crate::tiers::soak(8)).map(verdict).collect();
    assert!(verdicts.contains(&Verdict::Valid) && verdicts.contains(&Verdict::Invalid), "{verdicts:?}");
}

mod corpus {
    use super::*;

    #[test]
    #[ignore = "needs the histories that HARNESS_HISTORIES names"]
    fn the_histories_of_knossos_get_the_built_in_verdicts_from_python() {
        let folder = crate::build::foreign::shared();
        let expected = std::fs::read_to_string(folder.join("EXPECTED.tsv")).unwrap();
        let rows = expected.lines().map(|line| line.split('\t').collect::<Vec<_>>());
        let mut verdicts = Vec::new();
        for row in rows.filter(|row| row[1] == "cas-register") {
            let calls = import::read(&folder.join(row[0]), import::Options::default()).unwrap();
            // For Knossos a read of nil is one whose value was not recorded.
            let source = register(&format!("\"initial\": {}", row[2].replace("nil", "None")))
                .replace("op[\"output\"] == state", "op[\"output\"] in (None, state)");
            let verdict = compared(row[0], &calls, &source, Model::CasRegister, &row[2].parse().unwrap());
            assert_eq!(verdict == Verdict::Invalid, row[3] == "false", "{}", row[0]);
            println!("{}: {verdict}", row[0]);
            verdicts.push(verdict);
        }
        let count = |wanted: Verdict| verdicts.iter().filter(|verdict| **verdict == wanted).count();
        println!(
            "{:?}",
            [Verdict::Valid, Verdict::Invalid, Verdict::Unknown].map(|verdict| (verdict, count(verdict)))
        );
        assert!(count(Verdict::Valid) > 30 && count(Verdict::Invalid) >= 3, "{verdicts:?}");
    }
}
