//! The check `set` on runs, in which only final reads prove a loss.

use checks::{CheckMode, CheckResult, Run, Verdict, judge};
use histories::seed::Rng;

use crate::build::{Build, history};

const NODES: [&str; 3] = ["A", "B", "C"];

fn op(mut build: Build, head: String, [asked, answer]: [String; 2], outcome: &str, at: u64) -> Build {
    build.events.push((at, format!(r#"{head},"type":"invoke","value":{asked}"#)));
    build.events.push((at + 1, format!(r#"{head},"type":"{outcome}","value":{answer}"#)));
    build
}

/// Its answer is a count, as Redis gives one.
pub fn add(build: Build, element: u64, outcome: &str, at: u64) -> Build {
    let head = format!(r#""process":{element},"f":"add","key":"k1","node":"A""#);
    op(build, head, [element.to_string(), "1".into()], outcome, at)
}

/// `None`: the read fails.
fn read(build: Build, node: &str, shown: Option<&[u64]>, at: u64) -> Build {
    let head = format!(r#""process":{},"f":"read","key":"k1","node":"{node}""#, 1000 + at);
    let answer = serde_json::to_string(&shown).unwrap();
    op(build, head, ["null".into(), answer], if shown.is_some() { "ok" } else { "fail" }, at)
}

/// The elements 7 and 8 were acknowledged, and the settle phase has begun.
pub fn settling(durability: &str) -> Build {
    let ready =
        NODES.iter().fold(history(durability), |build, node| build.event(1, "ready", Some(node), "{}"));
    add(add(ready, 7, "ok", 10), 8, "ok", 20).event(1001, "phase", None, "\"settle\"")
}

/// One read at each node from `at` on.
pub fn round(build: Build, shown: [Option<&[u64]>; 3], at: u64) -> Build {
    (0..3).fold(build, |build, place| read(build, NODES[place], shown[place], at + 10 * place as u64))
}

pub fn done(build: Build) -> Build {
    build.event(1501, "phase", None, "\"done\"")
}

fn judged(build: &Build) -> CheckResult {
    judge([("set", CheckMode::Required)], &Run::prepared(&mut build.parse())).remove(0).2
}

#[track_caller]
fn is_unknown(build: &Build, why: &str) {
    let result = judged(build);
    assert_eq!((result.verdict, result.violations.len()), (Verdict::Unknown, 0), "{result:#?}");
    assert!(result.reason.as_ref().unwrap().contains(why), "{result:#?}");
}

const ALL: Option<&[u64]> = Some(&[8, 7]);
const LACKING: Option<&[u64]> = Some(&[7]);

#[test]
fn a_replica_may_lag_until_the_last_round() {
    let lagging = round(settling("disk"), [ALL, LACKING, LACKING], 1100);
    assert_eq!(judged(&done(round(lagging, [ALL; 3], 1400))).verdict, Verdict::Valid);
}

#[test]
fn the_lag_of_a_replica_is_measured() {
    let lagging = round(settling("disk"), [ALL, LACKING, LACKING], 1100);
    let result = judged(&done(round(lagging, [ALL; 3], 1400)));
    assert_eq!(result.stats["visible_after_ms"]["max"].as_f64(), Some(1099.0), "{result:#?}");
}

#[test]
fn an_element_that_any_node_lacks_in_the_end_is_lost() {
    for place in 0..3 {
        let mut shown = [ALL; 3];
        shown[place] = LACKING;
        let result = judged(&done(round(settling("disk"), shown, 1400)));
        let [violation] = &result.violations[..] else { panic!("{result:#?}") };
        assert_eq!((violation.kind, &violation.nodes[..]), ("lost", &[NODES[place].to_owned()][..]));
    }
}

#[test]
fn a_driver_that_chose_the_node_by_itself_has_no_node_blamed() {
    // That was noticed after the additions, which still name A.
    let head = r#""process":9,"f":"read","key":"k1""#.to_owned();
    let build = done(op(settling("disk"), head, ["null".into(), "[7]".into()], "ok", 1400));
    let result = judged(&build);
    let [violation] = &result.violations[..] else { panic!("{result:#?}") };
    assert_eq!((violation.kind, violation.nodes.len()), ("lost", 0));
    let of_nodes = judge([("lww", CheckMode::Required)], &Run::prepared(&mut build.parse())).remove(0).2;
    assert!(of_nodes.reason.unwrap().contains("which node performs each operation"));
}

#[test]
fn an_answer_that_is_not_final_proves_neither_a_loss_nor_that_there_is_none() {
    for shown in [ALL, LACKING] {
        let running = add(add(history("disk"), 7, "ok", 10), 8, "ok", 20);
        is_unknown(&round(running, [shown; 3], 500), "have not been given time to settle");
        let early = || round(settling("disk"), [shown; 3], 1100);
        is_unknown(&early(), "was ended while the nodes could still agree");
        is_unknown(&done(round(early(), [None; 3], 1400)), "no node showed k1");
    }
}

#[test]
fn an_element_that_nobody_added_needs_no_final_read() {
    let result = judged(&round(settling("disk"), [Some(&[7, 9]); 3], 1100));
    assert_eq!(result.violations.iter().map(|violation| violation.kind).collect::<Vec<_>>(), ["phantom"]);
}

#[test]
fn a_kill_excuses_a_loss_only_as_far_as_the_durability_allows() {
    let lost = |durability, kill_at| {
        let killed = settling(durability).restart("A", kill_at, kill_at + 2).event(
            kill_at + 3,
            "ready",
            Some("A"),
            "{}",
        );
        done(round(killed, [LACKING; 3], 1400))
    };
    assert_eq!(judged(&lost("disk", 500)).verdict, Verdict::Invalid);
    is_unknown(&lost("memory", 500), "only killed nodes may have had");
    assert_eq!(judged(&lost("memory", 14)).verdict, Verdict::Invalid, "8 was added after the kill");
}

#[test]
fn a_node_that_is_down_in_the_end_may_have_the_element() {
    let down = settling("disk").event(900, "exit", Some("A"), r#"{"pid":1,"code":1,"expected":false}"#);
    is_unknown(&done(round(down, [None, LACKING, LACKING], 1400)), "A did not run");
}

/// The oracle: a final read must have every acknowledged element, and no failed one. One of unknown outcome is free, until a
/// read has shown it.
#[test]
fn random_runs_are_judged_as_by_the_definition() {
    let mut verdicts = [0; 2];
    for seed in 0..400 {
        let mut rng = Rng::new(seed, "sets");
        let (mut build, mut known, mut failed, mut applied) =
            (settling("disk"), vec![7, 8], vec![], vec![7, 8]);
        for element in 10..14 {
            let outcome = ["ok", "fail", "info"][rng.below(3) as usize];
            build = add(build, element, outcome, 10 * element);
            known.extend((outcome == "ok").then_some(element));
            failed.extend((outcome == "fail").then_some(element));
            let percent = if outcome == "ok" {
                100
            } else if outcome == "info" {
                50
            } else {
                5
            };
            applied.extend((rng.below(100) < percent).then_some(element));
        }
        let mut is_right = true;
        for (at, percent_missing) in [(1100, 30), (1400, 2)] {
            for (place, node) in NODES.into_iter().enumerate() {
                let shown: Vec<u64> =
                    applied.iter().copied().filter(|_| rng.below(100) >= percent_missing).collect();
                is_right &= !shown.iter().any(|element| failed.contains(element));
                is_right &= at == 1100 || known.iter().all(|element| shown.contains(element));
                known.extend(&shown);
                build = read(build, node, Some(&shown), at + 10 * place as u64);
            }
        }
        let expected = if is_right { Verdict::Valid } else { Verdict::Invalid };
        assert_eq!(judged(&done(build)).verdict, expected, "seed {seed}");
        verdicts[usize::from(is_right)] += 1;
    }
    assert!(verdicts.iter().all(|count| *count > 50), "{verdicts:?}");
}

#[test]
fn the_proof_of_a_loss_shows_the_addition_that_was_never_acknowledged() {
    let build = add(settling("disk"), 9, "info", 300);
    let mut record = done(round(build, [Some(&[7, 8, 9]), Some(&[7, 8]), Some(&[7, 8])], 1100)).parse();
    let run = Run::prepared(&mut record);
    let results =
        reports::Results::build(&run, judge([("set", CheckMode::Required)], &run), Default::default());
    let proof = results.checks[0].violations[0].proof.iter().map(|op| format!("{} {}", op.f, op.outcome));
    assert_eq!(Vec::from_iter(proof), ["add info", "read ok", "read ok"]);
}
