//! Tests of the report of one run, mostly for a terminal of 80 columns.

use super::*;

pub(super) fn plain(results: &Results) -> String {
    let text = table::render(results, &Style::PLAIN, false);
    for line in text.lines() {
        assert!(line.chars().count() <= 80, "{} columns: {line}", line.chars().count());
        assert_eq!(line, line.trim_end(), "trailing blanks");
    }
    assert!(!text.contains('\x1b'));
    text
}

/// Asserts that the terminal, Markdown and the page all have these `parts`.
#[track_caller]
fn in_every_form(results: &Results, parts: &[&str]) {
    let wide = table::render(results, &Style { width: 120, ..Style::PLAIN }, true);
    for text in [wide, crate::markdown::render(results), crate::page::render(results, &Default::default())] {
        for part in parts {
            assert!(text.contains(part), "no {part} in {text}");
        }
    }
}

#[test]
fn a_valid_run() {
    let checks = vec![
        valid("convergence", json!({"keys": 8, "replicas": 3})),
        valid("lww", json!({"writes": 1190, "ties": 17})),
        availability(),
        staleness(),
    ];
    let mut results = Results::build(&Run::new(&history()), checks, facts());
    assert_eq!((results.verdict, results.exit_code), (Verdict::Valid, 0));
    results.not_promised.truncate(1);
    assert!(plain(&results).ends_with("\nNot promised: service under kill.\n"));
    results.not_promised.clear();
    insta::assert_snapshot!(plain(&results), @r"
    outage · seed 42 · 3 nodes (A B C) · 14.3 s
    4 operations: 3 ok, 0 fail, 1 info (outcome unknown); 0.3 a second of 0.3 asked
    - 1 info at B: timeout after 1s
    The replicas agreed 812 ms after the heal

    ┌──────────────┬──────────┬──────────┬─────────────────────────────┐
    │ check        ┆ mode     ┆ verdict  ┆ what it judged              │
    ╞══════════════╪══════════╪══════════╪═════════════════════════════╡
    │ convergence  ┆ required ┆ valid    ┆ 8 keys on 3 replicas        │
    │ lww          ┆ required ┆ valid    ┆ 1190 writes, 17 ties        │
    │ availability ┆ reported ┆ 90% ok   ┆ 1591 ok, 180 fail, 2 info   │
    │ staleness    ┆ reported ┆ 3% stale ┆ 588 reads, 17 of them stale │
    └──────────────┴──────────┴──────────┴─────────────────────────────┘

    availability measured
    ┌────────────┬──────┬──────┬──────┬────────┬────────┬────────┐
    │ phase      ┆   ok ┆ fail ┆ info ┆ p50 ms ┆ p99 ms ┆ max ms │
    ╞════════════╪══════╪══════╪══════╪════════╪════════╪════════╡
    │ healthy    ┆ 1190 ┆    0 ┆    0 ┆   0.51 ┆   1.90 ┆  12.25 │
    │ kill B     ┆    0 ┆  180 ┆    2 ┆      – ┆      – ┆      – │
    │ recovered  ┆  401 ┆    0 ┆    0 ┆   0.60 ┆   2.10 ┆ 154.11 │
    │ every read ┆  800 ┆   90 ┆    0 ┆   0.50 ┆   2.00 ┆ 154.11 │
    └────────────┴──────┴──────┴──────┴────────┴────────┴────────┘
    B answered again 66 ms after kill B ended.

    staleness measured
    17 of 588 reads (2.9%) were stale: they missed a write that some node had
      acknowledged before. Of these the median was 12 ms behind, the worst 776 ms,
      and none more than 7 versions.
    ┌───────────────────────┬───────┬───────┬──────────┐
    │ key last acknowledged ┆ reads ┆ stale ┆ P(stale) │
    ╞═══════════════════════╪═══════╪═══════╪══════════╡
    │ up to 1 ms ago        ┆    26 ┆     3 ┆    11.5% │
    │ 10 ms to 100 ms ago   ┆   388 ┆    10 ┆     2.6% │
    │ over 10 s ago         ┆   174 ┆     4 ┆     2.3% │
    └───────────────────────┴───────┴───────┴──────────┘

    ┌────────┬───────────┬─────────────────────────────────────┬─────┐
    │ fault  ┆ when      ┆ took effect                         ┆ ops │
    ╞════════╪═══════════╪═════════════════════════════════════╪═════╡
    │ kill B ┆ 3.0–7.0 s ┆ yes: B ended by signal 9 (pid 4012) ┆   2 │
    └────────┴───────────┴─────────────────────────────────────┴─────┘

    VALID both required checks held, and the fault took effect
    A fault that hits 1 write in 100 would have been seen with probability 1%, one
      that hits 1 read in 100 with 0%. Without `power-loss`, fsync was not tested.
    All files of the run are in results/outage/2026-01-31T10-15-00Z-seed42
    Run it again with the same seed:
      harness run workloads/outage.toml --seed 42
    ");
}

#[test]
fn an_invalid_run() {
    let results = diverged_runs();
    assert_eq!((results.verdict, results.exit_code), (Verdict::Invalid, 1));
    insta::assert_snapshot!(plain(&results), @r#"
    outage · seed 42 · 3 nodes (A B C) · 14.3 s
    4 operations: 3 ok, 0 fail, 1 info (outcome unknown); 0.3 a second of 0.3 asked
    - 1 info at B: timeout after 1s

    invalid: convergence, lww; valid: read-your-writes; staleness: 3% stale

    1 fault took effect: kill B 3.0–7.0 s

    The replicas disagree on one or more keys [diverged]
      found: by convergence
       rule: Once writes and faults have ended, all replicas come to hold the same
             data.
      proof: After the heal all replicas must hold the same value under k3, but A
             and C hold 118 and B holds 97.
             p1 A  write k3=118     ok  4.120–4.121 s    ts 41 of A
             p7 B  snapshot k3=97   ok  13.500–13.501 s  ts 40 of B
             p8 C  snapshot k3=118  ok  13.500–13.501 s  ts 41 of A
             A ──────────── write 118 ─ holds 118 ─
             B ─ write 97 ─ down ────── holds 97 ──
             C ──────────────────────── holds 118 ─
       node: B
     faults: kill B 3.0–7.0 s
     at end: A, C: 118 (ts 41 of A)
             B: 97 (ts 40 of B)
       more: harness explain diverged

    Acknowledged writes of one or more keys were lost, or gave way to older ones
      [lost-update]
      found: by lww
       rule: An update is replaced only by a newer one: by a higher version or,
             among transactions, by one that has seen it.
      proof: Acknowledged write 1 is gone.
       next: harness explain lost-update

    To see the whole report:
      harness report results/outage/2026-01-31T10-15-00Z-seed42 --verbose
    To see which node sent what to whom:
      harness trace results/outage/2026-01-31T10-15-00Z-seed42 k3
    To find which faults cause this:
      harness shrink results/outage/2026-01-31T10-15-00Z-seed42
    Run it again with the same seed:
      harness run workloads/outage.toml --seed 42

    INVALID guarantees were violated:
    - The replicas disagree on one or more keys [diverged]
    - Acknowledged writes of one or more keys were lost, or gave way to older ones
      [lost-update]
    Begin with [diverged]:
      cause: "kill B 3.0–7.0 s" was in force when A took it, and B never showed it.
       next: open results/outage/2026-01-31T10-15-00Z-seed42/report.html
    "#);
}

#[test]
fn a_finding_reads_in_the_same_order_in_every_form() {
    let mut results = diverged_runs();
    results.checks.truncate(1);
    results.why.clear();
    let violation = &mut results.checks[0].violations[0];
    (violation.headline, violation.hint) = ("The-headline".to_owned(), Some("The-hint.".to_owned()));
    (violation.cause, violation.story) = ("The-cause.".to_owned(), "The-story.".to_owned());
    let finding = &crate::finding::all(&results.checks)[0];
    let forms = crate::finding_text::forms(finding, &Default::default());
    let mut forms = Vec::from_iter(forms.iter().map(|form| form.terminal(&Style::PLAIN)));
    assert_eq!(forms.pop().unwrap(), "The-headline [diverged]\n");
    assert!(forms.iter().all(|form| form.ends_with("next: harness explain diverged\n")), "{forms:?}");
    let junit = crate::junit::render(&results);
    forms.push(junit[junit.rfind("The-headline").unwrap()..].to_owned());
    forms.extend([crate::markdown::render(&results), crate::github::annotations(&results)]);
    forms.push(crate::page::render(&results, &Default::default()));
    let rule = checks::kinds::of("diverged").unwrap().rule;
    for text in forms {
        let words = text.split_whitespace().collect::<Vec<_>>().join(" ");
        let mut rest = &*words;
        for part in ["The-headline", rule, "The-cause.", "The-story.", "The-hint."] {
            rest = rest.split_once(part).unwrap_or_else(|| panic!("no {part} in its place: {text}")).1;
        }
    }
}

#[test]
fn the_trace_that_is_proposed_is_of_the_key_that_is_shown() {
    let mut results = diverged_runs();
    let violations = &mut results.checks[0].violations;
    // Violations with a cause are shown first.
    let mut unexplained = violations[0].clone();
    (unexplained.key, unexplained.cause) = (Some("k9".to_owned()), String::new());
    violations.insert(0, unexplained);
    let text = plain(&results);
    assert!(text.contains("harness trace results/outage/2026-01-31T10-15-00Z-seed42 k3"), "{text}");
}

#[test]
fn colours_do_not_change_the_text() {
    let results = diverged_runs();
    let style = Style { colour: true, ..Style::PLAIN };
    let coloured = table::render(&results, &style, false);
    let codes = regex::Regex::new("\x1b\\[[0-9;]*m").unwrap();
    assert_eq!(codes.replace_all(&coloured, ""), plain(&results));
    assert!(coloured.contains("\n\x1b[31;1mINVALID\x1b[0m "), "{coloured}");
}

#[test]
fn ascii_output_contains_only_ascii() {
    let style = Style { ascii: true, ..Style::PLAIN };
    let text = table::render(&diverged_runs(), &style, false);
    assert!(text.is_ascii(), "{text}");
    assert!(text.contains("kill B 3.0-7.0 s"), "{text}");
}

#[test]
fn an_undecided_run() {
    let mut lww = result(Verdict::Unknown, json!({"writes": 0}), Vec::new());
    lww.reason = Some("no write was acknowledged, so none could be lost".into());
    let checks = vec![
        valid("convergence", json!({"keys": 8, "replicas": 3})),
        ("lww".into(), CheckMode::Required, lww),
    ];
    let not_understood = vec![NotUnderstood {
        node: "B".into(),
        f: "write".into(),
        why: "no /ok in the answer, status 200".into(),
        count: 17,
        raw: "<html>\n<b>stored\x1b[2J</b>\n</html>".into(),
    }];
    let facts = RunFacts { not_understood, asked_rate: 200.0, skipped: 2388, ..facts() };
    let results = Results::build(&Run::new(&history()), checks, facts);
    assert_eq!((results.verdict, results.exit_code), (Verdict::Unknown, 3));
    in_every_form(&results, &["none could be lost", "×17: no /ok", "stored", "harness try"]);
    assert!(plain(&results).contains("2388 operations were never sent"));
}

#[test]
fn a_drawn_fault_that_found_nothing_is_not_counted() {
    let mut history = history();
    history.faults.push(Fault {
        id: 1,
        f: "drop".into(),
        target: Vec::new(),
        label: "drop 20% on A→others".into(),
        began_ns: 8_000 * MS,
        ended_ns: Some(9_000 * MS),
        took_effect: false,
        evidence: of_fault(
            json!({"aimless": true, "drawn": true, "why_not": "no datagram ever crossed its links"}),
        ),
    });
    let results = Results::build(&Run::new(&history), vec![valid("lww", json!({"writes": 1190}))], facts());
    assert_eq!(results.exit_code, 0);
    let text = plain(&results);
    assert!(text.contains("VALID the required check held, and 1 of 2 faults took effect"), "{text}");
}

#[test]
fn a_fault_that_touched_no_data_is_not_said_to_have_taken_effect() {
    for (f, evidence, has_struck) in [
        ("partition", json!({"links": {"A→B": {}}, "idle": true}), false),
        ("partition", json!({"links": {"A→B": {"held_bytes": 1}}, "idle": false}), true),
        ("drop", json!({"links": {"A→B": {"datagrams": 3}}, "idle": false}), false),
        ("wipe", json!({"idle": true}), false),
    ] {
        let mut history = history();
        (history.faults[0].f, history.faults[0].evidence) = (f.into(), of_fault(evidence));
        let results =
            Results::build(&Run::new(&history), vec![valid("lww", json!({"writes": 1190}))], facts());
        let text = plain(&results);
        let end = if has_struck { "and the fault took effect" } else { "but the fault touched no data" };
        assert!(text.contains(&format!("VALID the required check held, {end}")), "{text}");
        assert_eq!(text.contains("┆ no: "), !has_struck, "{text}");
    }
}

#[test]
fn a_fault_in_force_when_a_run_is_interrupted_is_not_said_to_have_had_no_effect() {
    let mut history = history();
    (history.faults[0].took_effect, history.faults[0].ended_ns) = (false, None);
    let results = Results::build(&Run::new(&history), vec![valid("lww", json!({"writes": 1190}))], facts());
    assert_eq!(results.verdict, Verdict::Unknown);
    let text = plain(&results);
    assert!(text.contains("\"kill B\" at 3.0 s was still in force when the run ended"), "{text}");
    assert!(text.contains("unknown: the run ended first") && !text.contains("NO "), "{text}");
}

#[test]
fn a_broken_run() {
    let mut history = history();
    history.faults[0].took_effect = false;
    history.faults[0].evidence = of_fault(json!({"why_not": "B's process was signalled and did not end"}));
    history.faults.push(Fault {
        id: 1,
        f: "partition".into(),
        target: Vec::new(),
        label: "partition A | B C".into(),
        began_ns: 8_000 * MS,
        ended_ns: None,
        took_effect: true,
        evidence: of_fault(
            json!({"links": {"A→B": {"held_bytes": 812}, "B→A": {"held_connections": 3}}, "idle": false}),
        ),
    });
    history.bypasses.push(("A".into(), "C".into(), 5));
    let crash = Life {
        expected: false,
        signal: Some(11),
        log: vec!["Traceback (most recent call last):".into(), "\tKeyError: 'k3'\r".into()],
        ..life(20, Some(9_100))
    };
    history.lives.insert("C".into(), vec![crash]);
    let failures = vec![Failure {
        what: "node C never became ready again within 5 s: connection refused".into(),
        node: Some("C".into()),
        log: vec!["OSError: [Errno 98] Address already in use".into()],
        ..Failure::default()
    }];
    let checks = vec![valid("convergence", json!({"keys": 8, "replicas": 3}))];
    let results = Results::build(&Run::new(&history), checks, RunFacts { failures, ..facts() });
    assert_eq!((results.verdict, results.exit_code), (Verdict::Unknown, 4));
    let parts = [
        "NO",
        "from 8.0 s",
        "812 bytes held",
        "9.1 s: signal 11 (SIGSEGV)",
        "KeyError",
        "Address already in use",
        "A talks to C",
    ];
    in_every_form(&results, &parts);
    assert!(plain(&results).contains("\nUNKNOWN the run did not go as planned:\n- node C never"));
}

/// A check that found violations of each of `kinds` for `count` keys.
fn broken(name: &str, kinds: &[&'static str], count: u64) -> Checked {
    let violation = |(key, kind): (u64, &&'static str)| Violation {
        kind,
        key: Some(format!("k{key}")),
        story: "Process 4 wrote k3 = 118 at A (ts 41 of A), acknowledged at 4.121 s. ".repeat(4),
        ops: vec![400 + key, 412],
        ..diverged()
    };
    let found = (0..count).flat_map(|key| kinds.iter().map(move |kind| (key, kind))).map(violation).take(50);
    let mut found = result(Verdict::Invalid, json!({"keys": 3000, "replicas": 3}), found.collect());
    found.violations_total = count;
    (name.to_owned(), CheckMode::Required, found)
}

/// However many problems there are, the verdict and the first steps must fit on one screen.
#[test]
fn every_failing_run_fits_on_a_screen() {
    // A run has only the checks of its load.
    let names = loads::LOADS
        .iter()
        .map(|load| checks::of_load(load).map(|it| it.name).collect::<Vec<_>>())
        .max_by_key(|names| names.len())
        .unwrap();
    let kinds = ["diverged", "lost-update", "lamport", "phantom-value", "relabelled", "reordered"];
    let mut seen = std::collections::BTreeSet::new();
    for (checks, ways, count) in [(1, 1, 1), (1, 6, 90), (4, 2, 28), (11, 3, 5304), (names.len(), 6, 9)] {
        for troubles in [0, 1, 12] {
            let mut history = history();
            let fault = history.faults[0].clone();
            history.faults.extend((0..troubles * 3).map(|id| Fault {
                id: id + 1,
                took_effect: id % 2 == 0,
                ..fault.clone()
            }));
            let log = vec!["Traceback (most recent call last):".repeat(9); 20];
            let crash = Life { expected: false, log: log.clone(), ..life(20, Some(9_100)) };
            history
                .lives
                .extend((0..troubles).map(|node| (format!("N{node}").into(), vec![crash.clone(); 5])));
            let what = "node C never became ready again within 5 s: connection refused; ".repeat(3);
            let failure = Failure { what, node: Some("C".into()), log, ..Failure::default() };
            let raw = "<html>\n".repeat(30);
            let answer =
                NotUnderstood { node: "B".into(), f: "write".into(), why: "no /ok".into(), count: 17, raw };
            let facts = RunFacts {
                failures: vec![failure; troubles as usize],
                not_understood: vec![answer; troubles as usize],
                notes: vec!["something that a reader should know ".repeat(4); troubles as usize],
                asked_rate: 200.0,
                skipped: 2388,
                ..facts()
            };
            let invalid = names.iter().take(checks).map(|name| broken(name, &kinds[..ways], count));
            let results = Results::build(&Run::new(&history), invalid.collect(), facts);
            let text = plain(&results);
            assert!(text.lines().count() <= 50, "{} lines:\n{text}", text.lines().count());
            let verdict =
                text.split_once("\nINVALID ").unwrap().1.split_whitespace().collect::<Vec<_>>().join(" ");
            let first = results.why[0].split(' ').take(5).collect::<Vec<_>>().join(" ");
            assert!(
                verdict.contains(&first) && kinds.iter().any(|kind| results.why[0].contains(kind)),
                "{text}"
            );
            let ending = Vec::from_iter(text.lines().skip_while(|line| !line.starts_with("INVALID ")));
            assert!(ending.len() < 24 && ending[ending.len() - 1].starts_with("   next: open "), "{text}");
            assert!(text.contains("--seed 42\n"), "{text}");
            let whole = table::render(&results, &Style::PLAIN, true);
            assert_eq!(whole.lines().count() > 50, text.contains("--verbose"), "{whole}");
            seen.insert(text.contains("write k3=118  "));
        }
    }
    assert!(seen.contains(&true), "there is room for a proof");
}
