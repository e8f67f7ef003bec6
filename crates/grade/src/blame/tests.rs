//! Tests of all ways in which a run can end, and who is responsible.

use std::time::Duration;

use serde_json::{Value as Json, json};

use super::*;
use crate::record::HostLoad;
use crate::rubric::CheckPoints;
use runner::host::MachineState;

fn item() -> RubricItem {
    let points = |check: &str| CheckPoints { check: check.into(), points: 1.0 };
    RubricItem {
        name: "outage".into(),
        repeats: 1,
        tables: vec!["cluster".to_owned()],
        timeout: Duration::from_secs(90),
        checks: vec![points("convergence"), points("read-your-writes")],
        visible: true,
        ..Default::default()
    }
}

fn check(name: &str, verdict: &str) -> Json {
    let violations = match verdict {
        "invalid" => json!([{"kind": "diverged", "nodes": ["B"], "story": "B holds 3.", "cause": "Lost.",
                             "timeless": name == "read-your-writes",
                             "ops": [1], "faults": ["kill B 3.0–7.0 s"],
                             "proof": [{"op": 1, "process": 0, "node": "B", "f": "read", "key": "k", "value": 3, "version": null,
                                        "outcome": "ok", "invoked_ms": 1.0, "returned_ms": 2.0}]}]),
        _ => json!([]),
    };
    let total = violations.as_array().unwrap().len();
    json!({"name": name, "mode": "required", "verdict": verdict, "reason": (verdict == "unknown").then_some("no read"),
           "evidence": {}, "violations": violations, "violations_total": total, "excused": 0})
}

/// A run with these verdicts, modified by `change`.
fn results(verdicts: [&str; 2], change: impl Fn(&mut Json)) -> Results {
    let mut json = json!({
        "schema": 1, "workload": "outage", "seed": 1, "verdict": "valid", "exit_code": 0, "started": "", "duration_ms": 1,
        "checks": [check("convergence", verdicts[0]), check("read-your-writes", verdicts[1])],
        "faults": [], "nodes": [{"id": "A", "exits": []}, {"id": "B", "exits": []}],
        "load": {"asked_rate": 1.0, "achieved_rate": 1.0, "ok": 90, "fail": 5, "info": 5},
    });
    change(&mut json);
    serde_json::from_value(json).unwrap()
}

fn attempt(results: Option<Results>) -> RunOutcome {
    RunOutcome {
        end: RunEnd::Code(0),
        results,
        said: String::new(),
        machine: MachineState {
            load: HostLoad::default(),
            overload: None,
            saturated: false,
            cpu_s: Some(10.0),
            out_of_memory: false,
        },
        own_cpu_s: 1.0,
        took: Duration::from_secs(20),
    }
}

fn overloaded(attempt: RunOutcome) -> RunOutcome {
    let overload = Some("the machine stood still for 1200 ms".to_owned());
    RunOutcome { machine: MachineState { overload, ..attempt.machine }, ..attempt }
}

/// Formats a judgement as `F U again: …`: passed, failed or undecided for each check, and why it is run again.
fn judged(attempt: &RunOutcome, number: u32, alone: bool) -> String {
    let judgement = judge(&item(), attempt, number, alone);
    let letter = |check: &CheckMark| match check.mark {
        Mark::Passed => {
            assert!(check.why.is_empty() && check.found.is_empty());
            "P"
        }
        Mark::Failed => {
            assert!(!check.why.is_empty());
            "F"
        }
        Mark::Undecided => {
            assert!(!check.why.is_empty());
            "U"
        }
    };
    let marks: Vec<&str> = judgement.checks.iter().map(letter).collect();
    let again = judgement.again.map(|why| format!(" again: {why}")).unwrap_or_default();
    format!("{}{again}", marks.join(" "))
}

/// Judges the attempt as the first one alone, the first one beside others, and the last one alone.
fn judged_three_ways(attempt: &RunOutcome) -> [String; 3] {
    [judged(attempt, 1, true), judged(attempt, 1, false), judged(attempt, ATTEMPTS, true)]
}

#[test]
fn nodes_that_never_elect_fail_the_checks_that_waited_for_a_leader_only_if_that_is_proved() {
    let leaderless = |verdict: &str| {
        attempt(Some(results(["valid"; 2], |json| {
            json["verdict"] = json!(verdict);
            json["checks"] = json!([check("leader", verdict)]);
            json["load"] = json!({"asked_rate": 1.0, "achieved_rate": 0.0, "ok": 0, "fail": 0, "info": 0});
        })))
    };
    assert_eq!(judged(&leaderless("invalid"), 1, true), "F F");
    assert_eq!(judged(&leaderless("unknown"), 1, true), "U U");
    let Judgement { checks, unscored, .. } = judge(&item(), &leaderless("invalid"), 1, true);
    assert!(unscored.is_empty() && checks.iter().all(|check| check.found[0].checks == ["leader"]));
    assert_eq!(judged(&overloaded(leaderless("invalid")), ATTEMPTS, true), "U U");
}

#[test]
fn violations_count_on_a_machine_that_is_not_overloaded() {
    let same = |text: &str| [(); 3].map(|()| text.to_owned());
    assert_eq!(judged_three_ways(&attempt(Some(results(["valid", "valid"], |_| {})))), same("P P"));
    let violated = attempt(Some(results(["invalid", "valid"], |_| {})));
    assert_eq!(judged_three_ways(&violated), same("F P"));
    let Judgement { checks, .. } = judge(&item(), &violated, 1, true);
    assert_eq!(checks[0].why, "a violation: B holds 3.");
    let Finding { kind, story, cause, proof, faults, .. } = &checks[0].found[0];
    assert_eq!((kind.as_str(), story.as_str(), cause.as_str()), ("diverged", "B holds 3.", "Lost."));
    assert_eq!((proof.as_slice(), faults.len()), (&["p0 B  read k=3  ok  0.001–0.002 s".to_owned()][..], 1));
    // Checks that are not in the item are ignored; those missing in the results are undecided.
    let none = attempt(Some(results(["valid", "valid"], |run| run["checks"] = json!([]))));
    assert_eq!(judged(&none, ATTEMPTS, true), "U U");
}

#[test]
fn checks_without_a_meaningful_test_are_undecided() {
    let unknown = attempt(Some(results(["valid", "unknown"], |_| {})));
    // Final, as the submission may have brought it about.
    assert_eq!(judged_three_ways(&unknown), ["P U"; 3].map(str::to_owned));
    assert_eq!(judge(&item(), &unknown, 1, true).blame, Blame::Unknown);
    // On an overloaded machine it is run again, unless another run would lack the same information.
    let unseen =
        |run: &mut Json| run["checks"][1]["evidence"] = json!({"acked_writes": 90, "versioned_writes": 0});
    let unseen = overloaded(attempt(Some(results(["valid", "unknown"], unseen))));
    assert_eq!(judged_three_ways(&unseen), ["P U"; 3].map(str::to_owned));
    let unknown = overloaded(unknown);
    assert_eq!(judged(&unknown, 1, true), "P U again: the machine stood still for 1200 ms");
    assert_eq!(judge(&item(), &unknown, ATTEMPTS, true).blame, Blame::Machine);
    // A fault without effect leaves everything undecided except proven violations; so does a failure of the harness.
    let fault = |run: &mut Json| {
        run["faults"] = json!([{"f": "kill", "target": "B", "label": "kill B", "began_ms": 3000, "ended_ms": 7000,
                                "took_effect": false, "overlapping_ops": 0}]);
    };
    assert_eq!(judged(&attempt(Some(results(["invalid", "valid"], fault))), 1, true), "F U");
    let failure = |run: &mut Json| run["failures"] = json!([{"what": "port 8000 is taken by sshd"}]);
    let failed = attempt(Some(results(["valid", "valid"], failure)));
    assert_eq!(judged(&failed, 1, true), "U U");
    assert_eq!(judge(&item(), &failed, 1, true).blame, Blame::Harness);
    // A node that bypasses its links makes the test void.
    let bypass = |run: &mut Json| {
        run["faults"] = json!([{"f": "partition", "target": "A|B", "label": "partition A | B", "began_ms": 1, "ended_ms": 2,
                                "took_effect": true, "overlapping_ops": 9}]);
        run["bypasses"] = json!([{"from": "A", "to": "B", "seen": 3}]);
        run["why"] = json!(["A reached B past its link (seen 3 times), so \"partition A | B\" did not hold"]);
    };
    let past = attempt(Some(results(["invalid", "valid"], bypass)));
    assert_eq!(judged(&past, 1, true), "F F");
    assert_eq!(
        judge(&item(), &past, 1, true).checks[1].why,
        "A reached B past the address it was given for it"
    );
    let void = |run: &mut Json| {
        bypass(run);
        run["faults"] = json!([]);
        run["why"] = json!([]);
    };
    assert_eq!(judged(&attempt(Some(results(["valid", "valid"], void))), 1, true), "P P");
    // A check that is expected to fail can be graded too.
    let demo = |run: &mut Json| run["checks"][0]["mode"] = json!("expected-to-fail");
    assert_eq!(judged(&attempt(Some(results(["invalid", "valid"], demo))), 1, true), "P P");
    assert_eq!(judged(&attempt(Some(results(["valid", "valid"], demo))), 1, true), "F P");
}

#[test]
fn a_node_that_hides_its_state_earns_nothing_by_it() {
    let mut item = item();
    item.checks[1].check = "lww".into();
    let marks = |kind: &str| {
        let hides = |run: &mut Json| {
            run["checks"][0]["violations"][0]["kind"] = json!(kind);
            run["checks"][1]["name"] = json!("lww");
        };
        let judgement = judge(&item, &attempt(Some(results(["invalid", "valid"], hides))), 1, true);
        (judgement.checks[0].mark, judgement.checks[1].mark, judgement.blame)
    };
    assert_eq!(marks("diverged"), (Mark::Failed, Mark::Passed, Blame::Unknown));
    assert_eq!(marks("no-answer"), (Mark::Failed, Mark::Undecided, Blame::Unknown));
}

#[test]
fn failures_of_the_submission_itself_cost_points() {
    let never = |run: &mut Json| {
        run["checks"] = json!([]);
        run["load"] = json!({"asked_rate": 1.0, "achieved_rate": 0.0, "ok": 0, "fail": 0, "info": 0});
        run["failures"] =
            json!([{"what": "node A did not become ready within 10s", "node": "A", "log": ["a\u{1b}[2J"]}]);
    };
    let never = attempt(Some(results(["valid", "valid"], never)));
    let beside = "F F again: node A did not become ready within 10s";
    assert_eq!(judged_three_ways(&never), ["F F", beside, "F F"].map(str::to_owned));
    for (node, expected) in [("A", Mark::Undecided), ("B", Mark::Failed)] {
        let item = RubricItem { instructors_nodes: vec![node.to_owned()], ..item() };
        assert_eq!(judge(&item, &never, 1, true).checks[0].mark, expected);
    }
    let Judgement { why, log, .. } = judge(&item(), &never, 1, true);
    assert_eq!(
        (why, log),
        (vec!["node A did not become ready within 10s".to_owned()], vec!["a\\x1b[2J".to_owned()])
    );

    let exit = |signal: Option<i32>, code: Option<i32>| {
        move |run: &mut Json| {
            run["nodes"][1]["exits"] = json!([
                {"at_ms": 9000, "pid": 1, "expected": true, "signal": 9, "code": null},
                {"at_ms": 9100, "pid": 2, "expected": false, "signal": signal, "code": code, "log": ["Traceback"]}]);
        }
    };
    let died = attempt(Some(results(["invalid", "valid"], exit(None, Some(1)))));
    assert_eq!(judged_three_ways(&died), ["F F", "F F", "F F"].map(str::to_owned));
    let Judgement { checks, why, log, .. } = judge(&item(), &died, 1, true);
    assert!(!checks[0].found.is_empty() && checks[1].found.is_empty());
    assert_eq!(checks[1].why, "B ended by itself at 9.1 s: exit code 1");
    assert_eq!(checks[1].breakdown, Some(Breakdown::Crash));
    assert_eq!(judge(&item(), &never, 1, true).checks[1].breakdown, None);
    assert_eq!((why, log), (vec![checks[1].why.clone()], vec!["Traceback".to_owned()]));
    let killed = attempt(Some(results(["valid", "valid"], exit(Some(9), None))));
    assert_eq!(judged(&killed, 1, false), "F F", "it can kill itself");
    // The kernel may have killed it because another process used too much memory.
    let machine = MachineState { out_of_memory: true, ..killed.machine.clone() };
    let killed = RunOutcome { machine, ..killed };
    assert_eq!(judged(&killed, 1, false), "F F again: B ended by itself at 9.1 s: signal 9");
    assert_eq!(judged(&killed, 2, true), "F F");

    // Violations that follow from stopping a node are not reported.
    let limit = "node B was stopped by a limit of [cluster.limits]: disk 20 MiB exceeded (22 MiB)";
    let greedy = |run: &mut Json| {
        run["failures"] = json!([{"what": limit, "node": "B", "limit": "disk 20 MiB exceeded (22 MiB)"}]);
    };
    let greedy = attempt(Some(results(["invalid", "valid"], greedy)));
    assert_eq!(judged_three_ways(&greedy), ["F F", "F F", "F F"].map(str::to_owned));
    assert_eq!(judged(&overloaded(greedy.clone()), 1, true), "F F", "no load makes it use more");
    let checks = judge(&item(), &greedy, 1, true).checks;
    assert!(checks.iter().all(|check| check.found.is_empty() && check.why == limit), "{checks:?}");

    let mute = |run: &mut Json| {
        run["load"]["ok"] = json!(0);
        run["not_understood"] =
            json!([{"node": "A", "f": "read", "why": "no value", "count": 3, "raw": "<html>"}]);
    };
    let mute = attempt(Some(results(["unknown", "unknown"], mute)));
    assert_eq!(judged_three_ways(&mute), ["F F", "F F", "F F"].map(str::to_owned));
    assert_eq!(
        judge(&item(), &mute, 1, true).checks[0].why,
        "none of 10 operations was answered as the protocol has it: A answered read with \"<html>\" (no value)"
    );
}

#[test]
fn on_an_overloaded_machine_only_timeless_checks_can_fail() {
    let still = "the machine stood still for 1200 ms";
    let violated = overloaded(attempt(Some(results(["invalid", "invalid"], |_| {}))));
    assert_eq!(judged(&violated, 1, true), format!("U F again: {still}"));
    assert_eq!(judged(&violated, ATTEMPTS, true), "U F");
    let why = judge(&item(), &violated, ATTEMPTS, true).checks[0].why.clone();
    assert_eq!(why, format!("a violation: B holds 3.; but {still}, so that it proves nothing"));
    // Passing under load counts.
    assert_eq!(judged(&overloaded(attempt(Some(results(["valid", "valid"], |_| {})))), 1, true), "P P");
    let died = |run: &mut Json| {
        run["nodes"][1]["exits"] =
            json!([{"at_ms": 1, "pid": 2, "expected": false, "signal": null, "code": 1, "log": []}]);
    };
    let died = overloaded(attempt(Some(results(["unknown", "unknown"], died))));
    assert_eq!(judged(&died, 2, true), format!("U U again: {still}"));
    // If it runs alone and causes most of the load, the overload is its own fault.
    let own = RunOutcome { own_cpu_s: 8.0, ..violated };
    assert_eq!(judged(&own, 1, false), format!("U F again: {still}"));
    assert_eq!(judged(&own, 2, true), "F F");
}

#[test]
fn failures_of_the_harness_leave_everything_undecided() {
    let ended = |end, said: &str| RunOutcome { end, said: said.into(), ..attempt(None) };
    let said = |attempt: &RunOutcome| {
        assert_eq!(judged(attempt, 1, true), "U U");
        let Judgement { blame, mut why, .. } = judge(&item(), attempt, 1, true);
        (blame, why.remove(0))
    };
    let killed = ended(RunEnd::Signal(9), "");
    assert_eq!(said(&killed), (Blame::Harness, "the harness was ended by signal 9".to_owned()));
    assert_eq!(judged(&overloaded(killed), 1, true), "U U again: the machine stood still for 1200 ms");
    let why = "the harness ended with code 4 and left no results: error: no space left";
    assert_eq!(said(&ended(RunEnd::Code(4), "error: no space left")), (Blame::Harness, why.to_owned()));
    let late = RunOutcome { end: RunEnd::TimedOut, ..attempt(Some(results(["invalid", "valid"], |_| {}))) };
    assert_eq!(said(&late), (Blame::Unknown, "the run was not over within 1m 30s".to_owned()));
}

#[test]
fn a_failure_on_fully_used_cpus_counts_only_if_it_needs_no_clock() {
    let again = |verdicts, alone| {
        let mut attempt = attempt(Some(results(verdicts, |_| {})));
        attempt.machine.saturated = true;
        judge(&item(), &attempt, 1, alone).again.is_some()
    };
    assert!(again(["invalid", "valid"], false) && again(["unknown", "valid"], false));
    assert!(!again(["valid", "valid"], false) && !again(["valid", "invalid"], false));
    assert!(!again(["invalid", "valid"], true));
}

#[test]
fn a_failure_beside_others_stands_if_every_other_repeat_of_its_item_has_it_too() {
    let unit = |name: &str, verdicts| {
        let Judgement { checks, .. } = judge(&item(), &attempt(Some(results(verdicts, |_| {}))), 1, false);
        let mut record = UnitRecord { checks, attempts: 1, ..UnitRecord::default() };
        name.clone_into(&mut record.unit.item);
        record
    };
    let (one, both) = (["invalid", "valid"], ["invalid", "invalid"]);
    let stands = |own, others: &[(&str, [&'static str; 2])]| {
        let others: Vec<UnitRecord> = others.iter().map(|(name, verdicts)| unit(name, *verdicts)).collect();
        is_confirmed(&unit("outage", own), &others.iter().collect::<Vec<_>>())
    };
    assert!(stands(one, &[("outage", one)]) && stands(one, &[("outage", both), ("delay", ["valid"; 2])]));
    assert!(!stands(one, &[]) && !stands(one, &[("delay", one)]) && !stands(both, &[("outage", one)]));
    assert!(!stands(one, &[("outage", one), ("outage", ["valid"; 2])]), "it passes now and then");
    assert!(
        !stands(["invalid", "unknown"], &[("outage", both)]) && !stands(["valid"; 2], &[("outage", one)])
    );
}

#[test]
fn a_run_whose_fault_tested_nothing_earns_no_points_and_is_repeated() {
    let run = |verdicts, why: &str, suspended_ms: u64| {
        attempt(Some(results(verdicts, |run| {
            run["suspended_ms"] = json!(suspended_ms);
            run["faults"] = json!([{"f": "partition", "target": "A|B", "label": "partition A | B", "began_ms": 9000,
                                    "ended_ms": 9001, "took_effect": true, "overlapping_ops": 0, "untested": why}]);
            run["evidence"] = json!([{"because": "fault", "what": "", "open": "the fault tested nothing"}]);
        })))
    };
    let suspended = run(["valid", "valid"], "suspended", 12_000);
    assert_eq!(judged(&suspended, 1, true), "U U again: the harness was suspended for 12.0 s");
    assert_eq!(judged(&suspended, ATTEMPTS, true), "U U");
    assert_eq!(judge(&item(), &suspended, ATTEMPTS, true).blame, Blame::Machine);
    assert!(judged(&run(["valid", "valid"], "no-load", 0), 1, true).starts_with("U U again: the fault"));
    assert_eq!(judged(&run(["invalid", "valid"], "no-load", 0), 1, true), "F U");
}

#[test]
fn a_violation_without_points_is_kept_unless_the_workload_allows_it() {
    let mut item = item();
    item.checks.remove(0);
    let doubts = |mode: &str, saturated| {
        let mut attempt = attempt(Some(results(["invalid", "valid"], |run| {
            run["verdict"] = json!("invalid");
            run["checks"][0]["mode"] = json!(mode);
        })));
        attempt.machine.saturated = saturated;
        let judgement = judge(&item, &attempt, 1, false);
        assert_eq!((judgement.checks[0].mark, judgement.again), (Mark::Passed, None));
        judgement.unscored.iter().map(|it| it.is_doubtful).collect::<Vec<_>>()
    };
    assert_eq!(doubts("required", false), [false]);
    assert_eq!(doubts("required", true), [true]);
    assert!(doubts("reported", false).is_empty());
}
