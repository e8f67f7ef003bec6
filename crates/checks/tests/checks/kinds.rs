//! The table of kinds of violation, and the headlines, hints and advice that reports take from it and from the workload.

use checks::kinds::{self, KINDS};
use checks::{CheckMode, MAX_VIOLATIONS, Mistake, Run, Verdict, judge, names};
use reports::build::RunFacts;
use reports::results::{CheckRow, Results};

use crate::build::{Build, history};
use crate::sets::{add, done, round, settling};

/// The row of one check, for a run whose first event also has the members `declared`.
fn row(build: &Build, declared: &str, check: &str) -> CheckRow {
    let mut build = build.clone();
    build.contract.insert_str(1, declared);
    let mut record = build.parse();
    let run = Run::prepared(&mut record);
    Results::build(&run, judge([(check, CheckMode::Required)], &run), RunFacts::default()).checks.remove(0)
}

/// A has taken a write of each key, and B has none of them.
fn diverged(keys: usize) -> Build {
    let names: Vec<String> = (0..keys).map(|key| format!("k{key}")).collect();
    let versions: Vec<String> = (1..=keys).map(|ts| format!("{ts}A")).collect();
    let held: Vec<(&str, i64, &str)> =
        (0..keys).map(|key| (names[key].as_str(), key as i64, versions[key].as_str())).collect();
    let write = |build: Build, (key, value, version): &(&str, i64, &str)| {
        build.write(*value as u64, "A", (*key, *value), version, [100, 110])
    };
    held.iter().fold(history("memory"), write).ends(&held, &[], &held)
}

#[test]
fn a_headline_counts_also_the_violations_that_are_not_listed() {
    let many = row(&diverged(1127), "", "convergence");
    assert_eq!(many.violations.len(), MAX_VIOLATIONS);
    assert!(many.violations.iter().all(|row| row.headline == "The replicas disagree on 1,127 keys"));
    assert_eq!(row(&diverged(1), "", "convergence").violations[0].headline, "The replicas disagree on 1 key");
}

#[test]
fn each_kind_of_a_check_has_its_own_count() {
    let shown: Option<&[u64]> = Some(&[7, 99]);
    let build = done(round(add(add(settling("disk"), 9, "ok", 30), 10, "ok", 40), [shown; 3], 1400));
    let headlines: Vec<String> =
        row(&build, "", "set").violations.into_iter().map(|row| row.headline).collect();
    let lost = "3 elements that had been acknowledged or read are missing in the end";
    assert_eq!(headlines, [lost, "Reads showed 1 element that had not been added"]);
}

#[test]
fn a_lost_broadcast_is_a_message_and_no_element_of_a_key() {
    let build = done(round(settling("disk"), [Some(&[7, 8]), Some(&[7]), Some(&[7, 8])], 1400));
    let lost = row(&build, r#""maelstrom":"broadcast","#, "set").violations.remove(0);
    assert_eq!(lost.headline, "1 broadcast message is missing from at least one node in the end");
    assert_eq!(
        lost.story,
        "A acknowledged the broadcast of message 8, yet B does not have it in its final read"
    );
    // Scripts read `f` and `key`, which are those of the history.
    let proof: Vec<_> = lost.proof.iter().map(|op| (op.f.as_str(), op.key.is_some())).collect();
    assert_eq!(proof, [("add", true), ("read", true)]);
    let shown = reports::violations::proof(&lost);
    assert!(shown.contains("broadcast 8 ") && !shown.contains("add") && !shown.contains('='), "{shown}");
    assert_eq!(lost.proof[1].value, "1 message: 7");
}

#[test]
fn a_violation_has_the_hint_for_its_kind() {
    let hint = |hints: &str| row(&diverged(1), hints, "convergence").violations.remove(0).hint;
    assert_eq!(hint(r#""hints":{"diverged":"See rule 6."},"#).as_deref(), Some("See rule 6."));
    assert_eq!(hint(r#""hints":{"lamport":"See rule 3."},"#), None);
}

#[test]
fn the_hint_for_a_cause_comes_before_that_for_the_kind() {
    let (loser, winner) = ([("k", 1, "5A")], [("k", 2, "5B")]);
    let tie = history("memory")
        .tie("higher")
        .write(0, "A", ("k", 1), "5A", [100, 110])
        .write(1, "B", ("k", 2), "5B", [100, 110])
        .read(1, "B", ("k", Some(2)), "5B", [120, 130])
        .ends(&winner, &loser, &winner);
    let hint =
        |build: &Build, hints: &str| row(build, hints, "convergence").violations.remove(0).hint.unwrap();
    let both = r#""hints":{"diverged":"Retry.","tie-break":"Compare origins."},"#;
    assert_eq!(hint(&tie, both), "Compare origins.");
    assert_eq!(hint(&diverged(1), both), "Retry.");
    assert_eq!(hint(&tie, r#""hints":{"diverged":"Retry."},"#), "Retry.");
    assert!(Mistake::ALL.iter().all(|mistake| kinds::of(mistake.name()).is_none()));
}

#[test]
fn advice_names_only_what_the_user_has() {
    let reason = |declared: &str, check: &str| row(&history("memory"), declared, check).reason.unwrap();
    assert!(reason("", "served").ends_with("`duration` and `rate` in `[load]` say how many there are"));
    let flags = reason(r#""maelstrom":"echo","from_flags":true,"#, "served");
    assert!(flags.ends_with("`--time-limit` and `--rate` say how many there are"), "{flags}");
    for check in ["leader", "staleness", "monotonic-writes"] {
        assert!(reason("", check).contains("protocol file"), "{check}");
        let program = reason(r#""client_program":true,"#, check);
        assert!(program.contains("client program") && !program.contains("protocol file"), "{program}");
    }
}

#[test]
fn values_that_nobody_wrote_are_laid_to_the_users_decoding_only_where_there_is_one() {
    let written = history("memory").write(0, "A", ("k", 100_001), "", [10, 20]);
    let read = |build: Build, at: u64| build.read(1, "A", ("k", Some(777)), "", [at * 30, at * 30 + 10]);
    let build = (1..=12).fold(written, read);
    let judged = |declared: &str| row(&build, declared, "linearizability");
    assert!(judged("").reason.unwrap().contains("protocol file"));
    assert!(judged(r#""client_program":true,"#).reason.unwrap().contains("does the client program answer"));
    assert_eq!(judged(r#""maelstrom":"lin-kv","#).verdict, Verdict::Invalid);
}

#[test]
fn every_entry_is_complete_and_reads_well_with_any_count() {
    let checks = names();
    for kind in KINDS.iter() {
        assert_eq!(kinds::of(kind.name).unwrap().rank, kind.rank, "{} has two entries", kind.name);
        assert!([kind.rule, kind.example, kind.causes].iter().all(|text| text.ends_with('.')), "{kind:#?}");
        assert!(checks.iter().any(|check| kind.is_reported_by(check)), "{kind:#?}");
        for reporter in kind.headlines.iter().flat_map(kinds::Headline::names) {
            assert!(checks.contains(&reporter) || reporter == "broadcast", "{reporter} in {kind:#?}");
            for count in [None, Some(1), Some(2)] {
                let headline = kind.headline(&[reporter], count);
                let is_clean =
                    !headline.contains('/') && !headline.contains("(s") && !headline.ends_with('.');
                assert!(is_clean && !headline.starts_with(char::is_lowercase), "{headline}");
            }
        }
    }
    let finds_none = |check: &&str| !KINDS.iter().any(|kind| kind.is_reported_by(check));
    assert_eq!(checks.into_iter().filter(finds_none).collect::<Vec<_>>(), ["staleness", "availability"]);
}
