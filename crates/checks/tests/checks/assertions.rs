//! Assertions inside nodes: the verdict, and what reports make of them.

use std::path::Path;

use checks::{CheckMode, Run, Verdict, assertions, early, judge};
use histories::history::reader;
use reports::page::{self, RunFiles};
use reports::{Results, RunFacts, Style, junit, table};
use serde_json::json;

use crate::build::{Build, history};

fn seen(build: Build, (ms, node): (u64, &str), kind: &str, message: &str, holds: Option<bool>) -> Build {
    let value = json!({
        "kind": kind, "message": message, "holds": holds, "file": "node.py", "line": 17, "details": "{\"n\":1}", "after_ms": ms - 10
    });
    build.event(ms, "assertion", Some(node), &value.to_string())
}

/// The results with the check in `mode`; `None`: the workload does not name it.
fn results(build: &Build, mode: Option<CheckMode>) -> Results {
    let mut record = build.parse();
    let run = Run::prepared(&mut record);
    let implied = assertions::implied(&run, mode.map(|_| "assertions").into_iter());
    let asked = mode.map(|mode| ("assertions", mode)).into_iter().chain(implied);
    Results::build(&run, judge(asked, &run), RunFacts::default())
}

/// Compares every set of at most three sightings with the definition, written as lists.
#[test]
fn the_verdict_is_that_of_the_definition() {
    let mut all = Vec::new();
    for kind in ["always", "always-or-unreachable", "sometimes"] {
        all.extend([None, Some(true), Some(false)].map(|holds| (kind, holds)));
    }
    all.extend([
        ("reachable", None),
        ("reachable", Some(true)),
        ("unreachable", None),
        ("unreachable", Some(false)),
    ]);
    let failures = ["always", "always-or-unreachable", "unreachable"].map(|kind| (kind, Some(false)));
    let looks = [("always", Some(true)), ("always-or-unreachable", Some(true)), ("unreachable", None)];
    for mask in (0..1_u32 << all.len()).filter(|mask| mask.count_ones() <= 3) {
        let chosen: Vec<_> = (0..all.len()).filter(|at| mask >> at & 1 == 1).map(|at| all[at]).collect();
        let build = chosen
            .iter()
            .fold(history("disk"), |build, (kind, holds)| seen(build, (50, "A"), kind, kind, *holds));
        let failed = chosen.iter().filter(|it| failures.contains(it)).count();
        let has_looked = chosen.iter().any(|it| looks.contains(it)) && chosen.iter().any(|it| it.1.is_some());
        let garbled = build.clone().event(60, "assertions-unread", Some("B"), r#"{"why":"garbled"}"#);
        for (build, has_looked) in [(build, has_looked), (garbled, false)] {
            let row = results(&build, Some(CheckMode::Required)).checks.remove(0);
            let expected = match (failed, has_looked) {
                (0, true) => Verdict::Valid,
                (0, false) => Verdict::Unknown,
                _ => Verdict::Invalid,
            };
            assert_eq!((row.verdict, row.violations.len()), (expected, failed), "{chosen:?}");
        }
    }
}

#[test]
fn it_needs_no_configuration_and_leaves_other_runs_alone() {
    let plain = results(&history("disk"), None);
    assert!(plain.checks.is_empty() && !plain.to_json().contains("assertion"));
    let failed = seen(history("disk"), (50, "A"), "always", "x", Some(false));
    let modes = [None, Some(CheckMode::Reported), Some(CheckMode::ExpectedToFail)];
    assert_eq!(modes.map(|mode| results(&failed, mode).exit_code), [1, 0, 0]);
    assert_eq!(results(&history("disk"), Some(CheckMode::Required)).exit_code, 3);
}

#[test]
fn a_failure_is_proved_early_unless_the_workload_allows_it() {
    let text = seen(history("disk"), (50, "A"), "always", "x", Some(false)).text();
    let proved = [None, Some(("assertions", CheckMode::Reported))].map(|asked| {
        let record = reader::read_from(text.as_bytes(), Path::new("h")).unwrap();
        early::proved(asked, &early::Awaited::default(), record).first().map(|proved| proved.kind)
    });
    assert_eq!(proved, [Some("assertion-failed"), None]);
}

#[test]
fn what_could_not_be_read_keeps_a_run_from_being_valid_although_another_check_held() {
    let idle = seen(history("disk"), (50, "A"), "sometimes", "x", Some(true));
    let unread = idle.clone().event(60, "assertions-unread", Some("A"), r#"{"why":"long-line"}"#);
    let codes = [idle, unread].map(|build| {
        let row = results(&build, None).checks.remove(0);
        let mut held = row.clone();
        (held.name, held.verdict) = ("lww".into(), Verdict::Valid);
        reports::verdict::Basis { checks: &[row, held], ..Default::default() }.conclude().exit_code
    });
    assert_eq!(codes, [0, 3]);
}

#[test]
fn each_failed_assertion_is_a_problem_with_its_source_its_nodes_and_the_faults_in_force() {
    let build = seen(history("disk").restart("C", 100, 200), (150, "B"), "always", "in order", Some(false));
    let build = seen(
        seen(build, (600, "A"), "always", "in order", Some(false)),
        (700, "A"),
        "always",
        "other",
        Some(false),
    );
    let results = results(&build, None);
    let [first, second] = &results.checks[0].violations[..] else { panic!("{results:?}") };
    assert_eq!(
        first.story,
        "B found `in order` false at 0.150 s, in node.py:17, with the details {\"n\":1}. So did A."
    );
    assert_eq!((&first.under[..], &second.under[..], &first.key), (&[0][..], &[][..], &None));
    assert_eq!(
        results.why[..2],
        [
            "An assertion failed: `in order` [assertion-failed]",
            "An assertion failed: `other` [assertion-failed]"
        ]
    );
}

#[test]
fn coverage_is_shown_and_messages_stay_text() {
    let odd = "<script>\u{1b}[2J\n::error::x";
    let mut build = history("disk");
    for (kind, message, holds) in [
        ("always", "idle", None),
        ("sometimes", "rare", Some(false)),
        ("reachable", "usual", Some(true)),
        ("always-or-unreachable", "spare", None),
        ("unreachable", odd, Some(false)),
    ] {
        build = seen(build, (50, "A"), kind, message, holds);
    }
    let results = results(&build, None);
    let terminal = table::render(&results, &Style::decide(false, Some(200), |_| None), true);
    assert!(terminal.contains("1 of 3 assertions covered; never true: `idle` and `rare`"), "{terminal}");
    assert!(!terminal.contains('\u{1b}') && !terminal.contains("\n::"), "{terminal}");
    let folder = tempfile::tempdir().unwrap();
    let page = page::render(&results, &RunFiles::read(folder.path(), &results, None));
    assert!(page.contains("<h2>Assertions</h2>") && page.contains(">never reached<"));
    for text in [page, junit::render(&results)] {
        assert!(text.contains("&lt;script") && !text.contains("<script>") && !text.contains('\u{1b}'));
    }
}
