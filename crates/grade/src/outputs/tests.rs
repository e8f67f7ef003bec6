use std::time::Duration;

use super::*;
use crate::record::{Blame, Breakdown, CheckMark, JournalLine, Mark, Prepared, UnitId, UnitRecord, Unscored};
use crate::rubric::{CheckPoints, RubricItem, SubmissionRules};
use reports::finding::Finding;

/// A name with a spreadsheet formula, a tag, the end of a CDATA section, a pipe and quotes.
const HOSTILE: &str = "=cmd|'<script>]]>\"";

fn rubric() -> Rubric {
    let check = |check: &str, points| CheckPoints { check: check.to_owned(), points };
    let item = |name: &str, visible, checks| RubricItem {
        name: name.to_owned(),
        about: "A replica is killed, and comes back.".into(),
        workload: "/labs/outage.toml".into(),
        repeats: 2,
        timeout: Duration::from_secs(60),
        tables: vec!["cluster".to_owned()],
        checks,
        visible,
        ..Default::default()
    };
    let items = vec![
        item("outage", true, vec![check("convergence", 10.0), check("lww", 2.5)]),
        item("secret", false, vec![check("convergence", 5.0)]),
    ];
    let submission = SubmissionRules {
        node: "python3 {{ dir }}/node.py".into(),
        build_timeout: Duration::from_secs(60),
        max_size: 1 << 20,
        ..Default::default()
    };
    Rubric {
        name: "Lab <2>".into(),
        about: "Replicas & clocks".into(),
        seed: 7,
        submission,
        items,
        references: Vec::new(),
    }
}

fn mark(check: &str, mark: Mark, why: &str, found: &[&str]) -> CheckMark {
    let found = found.iter().map(|story| Finding {
        kind: "diverged".into(),
        title: "The replicas disagree on 1 key [diverged]".into(),
        rule: "All replicas agree in the end.".into(),
        story: (*story).to_owned(),
        cause: "B never asked.".into(),
        proof: vec!["p0 A  write k=1  ok".into(), "``` p1 B  read k=0 <b>".into()],
        faults: vec!["kill B 3.0–7.0 s".into()],
        ..Finding::default()
    });
    let not_run = mark == Mark::Failed && found.len() == 0;
    CheckMark {
        check: check.to_owned(),
        mark,
        not_run,
        breakdown: None,
        why: why.to_owned(),
        found: found.collect(),
    }
}

fn unit(submission: &str, item: &str, repeat: u32, checks: Vec<CheckMark>) -> JournalLine {
    JournalLine::Unit(UnitRecord {
        unit: UnitId { submission: submission.to_owned(), item: item.to_owned(), repeat },
        checks,
        log: vec!["Traceback:".into(), "  <oops>".into()],
        folder: "runs/outage-1/x".into(),
        rerun: "harness run outage.toml --seed 5".into(),
        duration_ms: u64::from(repeat) * 1234,
        blame: Blame::Machine,
        ..UnitRecord::default()
    })
}

/// ann passes everything, the hostile name fails half, max cannot be built, zoe is undecided.
fn class() -> (Rubric, Vec<String>, KnownResults) {
    use Mark::{Failed, Passed, Undecided};
    let mut known = KnownResults::default();
    for repeat in 1..=2 {
        known.add(unit(
            "ann",
            "outage",
            repeat,
            vec![mark("convergence", Passed, "", &[]), mark("lww", Passed, "", &[])],
        ));
        known.add(unit("ann", "secret", repeat, vec![mark("convergence", Passed, "", &[])]));
        let half = if repeat == 1 {
            mark("convergence", Failed, "violated", &["A holds *1*, B holds |0|\nunder k"])
        } else {
            mark("convergence", Passed, "", &[])
        };
        known.add(unit(
            HOSTILE,
            "outage",
            repeat,
            vec![half, mark("lww", Failed, "node A ended with exit code 1 at 0.1 s", &[])],
        ));
        known.add(unit(
            HOSTILE,
            "secret",
            repeat,
            vec![mark("convergence", Failed, "violated", &["nobody may read this"])],
        ));
        known.add(unit(
            "zoe",
            "outage",
            repeat,
            vec![
                mark("convergence", Undecided, "the machine was too busy", &[]),
                mark("lww", Passed, "", &[]),
            ],
        ));
    }
    for name in ["ann", HOSTILE, "zoe", "max"] {
        let refused = (name == "max").then(|| "the build `make` failed (exit status: 2)".to_owned());
        let log = if name == "max" { vec!["cc: error".to_owned()] } else { Vec::new() };
        known.add(JournalLine::Prepared(Prepared {
            submission: name.to_owned(),
            fingerprint: "1".into(),
            refused,
            log,
            ..Prepared::default()
        }));
    }
    (rubric(), ["zoe", "ann", HOSTILE, "max"].map(str::to_owned).to_vec(), known)
}

#[test]
fn grades_do_not_depend_on_order_or_time() {
    let (rubric, names, mut known) = class();
    let folder = |time: &str| format!("runs/outage-1/results/outage/{time}");
    known.units.values_mut().for_each(|unit| unit.folder = folder("earlier"));
    let (one, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let safe: Vec<String> = names.iter().filter(|name| *name != HOSTILE).cloned().collect();
    write_all(&rubric, &safe, &known, &mut OwnFiles::of(one.path())).unwrap();
    let mut later = known.clone();
    for unit in later.units.values_mut() {
        (unit.duration_ms, unit.attempts, unit.host.busy, unit.folder) = (9, 3, 0.9, folder("later"));
    }
    let reversed: Vec<String> = safe.iter().rev().cloned().collect();
    write_all(&rubric, &reversed, &later, &mut OwnFiles::of(other.path())).unwrap();
    for file in ["grades.csv", "grades.json", "index.html", "junit.xml", "classroom/zoe.json"] {
        let read = |dir: &tempfile::TempDir| std::fs::read_to_string(dir.path().join(file)).unwrap();
        assert_eq!(read(&one), read(&other), "{file}");
    }
    assert!(other.path().join("submissions/ann/feedback.md").exists());
    let page = std::fs::read_to_string(other.path().join("index.html")).unwrap();
    assert!(page.contains("href=\"submissions/ann/runs/outage-1/results/outage/latest/report.html\""));
}

#[test]
fn csv_escapes_formulas_and_quotes() {
    let (rubric, names, known) = class();
    insta::assert_snapshot!(csv(&rubric, &score(&rubric, &names, &known)).replace('\r', ""), @r#"
    submission,points,of,review,outage: convergence,outage: lww,secret: convergence
    "'=cmd|'<script>]]>""",5,17.5,no,5,0,0
    ann,17.5,17.5,no,10,2.5,5
    max,0,17.5,no,0,0,0
    zoe,2.5,17.5,yes,,2.5,
    "#);
}

#[test]
fn the_state_of_the_machine_is_reported() {
    let (_, _, mut known) = class();
    assert_eq!(super::machine::summary(&KnownResults::default()), "");
    for (at, unit) in known.units.values_mut().enumerate() {
        (unit.duration_ms, unit.isolation) = (2_340, "files signals".into());
        unit.host.busy = [0.25, 0.75][at % 2];
        unit.host.late_ms = at as u64;
        unit.attempts = 1 + u32::from(at == 0);
    }
    insta::assert_snapshot!(super::machine::summary(&known), @"10 runs; 1 was repeated; the machine was busy 50% of the time, and a thread that could run waited up to 9 ms. Nodes were isolated from your files and processes.");
    let csv = super::machine::render(&known);
    insta::assert_snapshot!(csv.replace('\r', "").lines().take(3).collect::<Vec<_>>().join("\n"), @r#"
    submission,item,repeat,attempts,seconds,busy_percent,longest_wait_ms,least_memory_mib,kept_from_nodes,time
    "'=cmd|'<script>]]>""",outage,1,2,2.3,25,0,0,files signals,real
    "'=cmd|'<script>]]>""",outage,2,1,2.3,75,1,0,files signals,real
    "#);
}

#[test]
fn the_table_says_what_most_fail_and_where_to_look() {
    let (rubric, names, known) = class();
    let style = reports::style::Style::PLAIN;
    insta::assert_snapshot!(table(&rubric, &score(&rubric, &names, &known), &known).terminal(&style));
}

#[test]
fn json_says_everything() {
    let (rubric, names, known) = class();
    insta::assert_snapshot!(json(&rubric, &score(&rubric, &names, &known)));
}

#[test]
fn feedback_describes_failures_without_hidden_items() {
    let (rubric, names, known) = class();
    let class = score(&rubric, &names, &known);
    for scored in &class.submissions {
        let text = feedback::render(&rubric, scored, &known);
        assert!(!text.contains("secret") && !text.contains("nobody may read"), "{text}");
    }
    insta::assert_snapshot!("feedback_hostile", feedback::render(&rubric, &class.submissions[0], &known));
    // That of zoe, who is undecided, is in the snapshot for Gradescope.
    let unbuilt = feedback::render(&rubric, &class.submissions[2], &known);
    assert!(unbuilt.contains("(exit status: 2)") && unbuilt.contains("\ncc: error\n"), "{unbuilt}");
}

#[test]
fn feedback_tells_a_bug_once_with_all_the_points_that_it_cost() {
    let (mut rubric, _, mut known) = class();
    rubric.items[1].visible = true;
    let diverged = |check: &str| mark(check, Mark::Failed, "violated", &["A holds 1, B holds 0."]);
    for repeat in 1..=2 {
        let mut lww = diverged("lww");
        lww.found.push(Finding { kind: "stale".into(), story: "B read 0.".into(), ..Finding::default() });
        known.add(unit("bob", "outage", repeat, vec![diverged("convergence"), lww]));
    }
    known.add(unit("bob", "secret", 1, vec![mark("convergence", Mark::Passed, "", &[])]));
    known.add(unit("bob", "secret", 2, vec![diverged("convergence")]));
    let text = feedback::render(&rubric, &score(&rubric, &["bob".to_owned()], &known).submissions[0], &known);
    let in_order = [
        "**2.5 of 17.5 points.**",
        "## 1. The replicas disagree on 1 key",
        "**This cost 15 points:** convergence and lww in outage; convergence in secret.",
        "All replicas agree in the end.",
        "B never asked.",
        "A holds 1, B holds 0.",
        "## 2. stale",
        "This fails lww in outage; those points are counted above.",
    ];
    assert!(in_order.iter().all(|part| text.matches(part).count() == 1), "{text}");
    assert!(in_order.map(|part| text.find(part)).is_sorted(), "{text}");
}

#[test]
fn gradescope_takes_it() {
    let (rubric, names, known) = class();
    let class = score(&rubric, &names, &known);
    for scored in &class.submissions {
        let text = gradescope(&rubric, scored, &known);
        let result: serde_json::Value = serde_json::from_str(&text).unwrap();
        follows_gradescope(&result);
        assert_eq!(result["tests"][2]["visibility"], "hidden");
        assert_eq!(result["tests"][3]["visibility"], "after_published");
        let sum: f64 =
            result["tests"].as_array().unwrap().iter().filter_map(|test| test["score"].as_f64()).sum();
        assert!((sum - result["score"].as_f64().unwrap()).abs() < 1e-9);
    }
    insta::assert_snapshot!(gradescope(&rubric, &class.submissions[3], &known));
}

/// Checks the documented format: the names, types and allowed values of fields.
fn follows_gradescope(result: &serde_json::Value) {
    let formats = ["text", "html", "simple_format", "md", "ansi"];
    let visibilities = ["hidden", "after_due_date", "after_published", "visible"];
    let top = [
        "score",
        "execution_time",
        "output",
        "output_format",
        "test_output_format",
        "test_name_format",
        "visibility",
        "stdout_visibility",
        "extra_data",
        "tests",
        "leaderboard",
    ];
    let of_test = [
        "score",
        "max_score",
        "status",
        "name",
        "name_format",
        "number",
        "output",
        "output_format",
        "tags",
        "visibility",
        "extra_data",
    ];
    let one_of = |object: &serde_json::Value, key: &str, words: &[&str]| {
        assert!(
            object.get(key).is_none_or(|word| word.as_str().is_some_and(|word| words.contains(&word))),
            "{key}: {object}"
        );
    };
    let known = |object: &serde_json::Value, keys: &[&str]| {
        assert!(object.as_object().unwrap().keys().all(|key| keys.contains(&key.as_str())), "{object}");
    };
    known(result, &top);
    one_of(result, "output_format", &formats);
    one_of(result, "visibility", &visibilities);
    one_of(result, "stdout_visibility", &visibilities);
    assert!(result["score"].is_number() && result["output"].is_string());
    for test in result["tests"].as_array().unwrap() {
        known(test, &of_test);
        one_of(test, "output_format", &formats);
        one_of(test, "name_format", &formats);
        one_of(test, "visibility", &visibilities);
        one_of(test, "status", &["passed", "failed"]);
        assert!(test["name"].is_string());
        if test["visibility"] == "after_published" {
            continue;
        }
        assert!(test["score"].is_number() && test["max_score"].is_number());
        assert!(
            test["number"].is_string()
                && test["tags"].as_array().unwrap().iter().all(serde_json::Value::is_string)
        );
    }
}

#[test]
fn classroom_results_have_the_expected_format() {
    let (rubric, names, known) = class();
    let class = score(&rubric, &names, &known);
    let states: Vec<String> = class
        .submissions
        .iter()
        .map(|scored| {
            let result: serde_json::Value = serde_json::from_str(&classroom::render(scored)).unwrap();
            assert_eq!(
                (&result["version"], &result["max_score"]),
                (&serde_json::json!(1), &serde_json::json!(12.5))
            );
            for test in result["tests"].as_array().unwrap() {
                assert!(["pass", "fail", "error"].contains(&test["status"].as_str().unwrap()));
                assert!(test["name"].is_string() && test["score"].is_number());
            }
            result["status"].as_str().unwrap().to_owned()
        })
        .collect();
    assert_eq!(states, ["fail", "pass", "fail", "error"]);
}

#[test]
fn counts_in_junit_match_its_cases() {
    let (rubric, names, known) = class();
    let text = junit::render(&rubric, &score(&rubric, &names, &known));
    let document = roxmltree::Document::parse(&text).unwrap();
    let suites: Vec<_> =
        document.root_element().children().filter(|node| node.has_tag_name("testsuite")).collect();
    assert_eq!(suites.len(), 4);
    for suite in suites {
        let cases: Vec<_> = suite.children().filter(|node| node.has_tag_name("testcase")).collect();
        let count = |tag: &str| {
            cases.iter().filter(|case| case.children().any(|node| node.has_tag_name(tag))).count()
        };
        let says = |name: &str| suite.attribute(name).unwrap().parse::<usize>().unwrap();
        assert_eq!(
            (says("tests"), says("failures"), says("errors")),
            (cases.len(), count("failure"), count("error"))
        );
        let names = histories::sorted(cases.iter().map(|case| case.attribute("name").unwrap()));
        assert_eq!(names.len(), cases.len());
    }
}

#[test]
fn names_are_escaped_in_the_page() {
    let (rubric, names, known) = class();
    let text = page::render(&rubric, &score(&rubric, &names, &known), &known);
    assert_eq!(text.matches("<script").count(), 1, "the page's own");
    assert!(text.contains("=cmd|&#39;&lt;script&gt;]]&gt;&quot;") && text.contains("Lab &lt;2&gt;"));
    assert!(text.contains("What most of the class fails") && text.contains("at 1 somebody has to look"));
}

/// The table, the page and the feedback for one run of the first item, whose checks all are like `like`.
fn told(like: &CheckMark, unscored: Vec<Unscored>) -> [String; 3] {
    let (rubric, mut known) = (rubric(), KnownResults::default());
    let item = &rubric.items[0];
    let checks = item.checks.iter().map(|it| CheckMark { check: it.check.clone(), ..like.clone() }).collect();
    let unit = UnitId { submission: "ann".into(), item: item.name.clone(), repeat: 1 };
    known.add(JournalLine::Unit(UnitRecord { unit, checks, unscored, ..UnitRecord::default() }));
    let class = score(&rubric, &["ann".to_owned()], &known);
    [
        table(&rubric, &class, &known).terminal(&reports::style::Style::PLAIN),
        page::render(&rubric, &class, &known),
        feedback::render(&rubric, &class.submissions[0], &known),
    ]
}

#[test]
fn a_violation_without_points_is_told_to_student_and_instructor() {
    let found = mark("", Mark::Failed, "", &["B went back."]).found.remove(0);
    let finding = Finding { checks: vec!["lamport".into()], ..found };
    let all = told(&mark("", Mark::Passed, "", &[]), vec![Unscored { finding, is_doubtful: false }]);
    for text in &all {
        assert!(text.contains("lamport") && text.contains("no points"), "{text}");
    }
    assert!(all[2].contains("B went back.") && !all[2].contains("passed"), "{}", all[2]);
}

#[test]
fn a_crash_is_called_a_crash() {
    let crash = CheckMark { breakdown: Some(Breakdown::Crash), ..mark("", Mark::Failed, "B ended", &[]) };
    for text in told(&crash, Vec::new()) {
        assert!(text.contains("crashes"), "{text}");
        assert!(!text.contains("does not run") && !text.contains("could not be tested"), "{text}");
    }
}
