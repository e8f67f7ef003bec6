//! Tests from a complete history to results, files and text.

mod ci;
mod links;
mod looks;
mod pages;
mod rules;
mod several;

use std::collections::BTreeMap;
use std::sync::Arc;

use serde_json::{Map, Value as Json, json};

use super::results::{Failure, NotUnderstood, Results, Versions};
use super::{RunFacts, Style, table};
use checks::{Cause, CheckMode, CheckResult, Checked, Run, Verdict, Violation};
use histories::history::model::{Agreement, Settled};
use histories::history::nemesis::Evidence;
use histories::history::{
    Body, Contract, Fault, Held, History, Life, Number, Op, Outcome, Phase, Value, Version,
};

const MS: u64 = 1_000_000;

fn version(ts: i64, origin: &str) -> Version {
    Version { ts: Number::Int(ts), origin: origin.into() }
}

fn op(index: u64, process: u64, node: &str, f: &str, value: i64, invoked_ms: u64) -> Op {
    let mut op = Op::invoked(index, invoked_ms * MS, process, f.into());
    (op.key, op.value, op.node) = (Some("k3".into()), Value::int(value), Some(node.into()));
    op.complete(index + 1, invoked_ms * MS + 1_234_567, Outcome::Ok);
    op.set_version(Some(version(index as i64 / 10, node)));
    op
}

fn timed_out(mut op: Op) -> Op {
    op.complete(op.index + 1, op.invoked_ns + 1000 * MS, Outcome::Info);
    op.set_version(None);
    op.details_mut().error = Some("timeout after 1s".into());
    op
}

fn snapshot(index: u64, process: u64, node: &str, held: Option<(i64, Version)>) -> Op {
    let held =
        held.map(|(value, version)| ("k3".into(), Held { value: Value::int(value), version: Some(version) }));
    let mut op = op(index, process, node, "snapshot", 0, 13_500);
    (op.key, op.value) = (None, Value::Nil);
    op.set_version(None);
    op.details_mut().body = Body::Snapshot(Arc::new(BTreeMap::from_iter(held)));
    op
}

fn life(started_ms: u64, ended_ms: Option<u64>) -> Life {
    Life {
        pid: 4000 + started_ms,
        started_ns: started_ms * MS,
        ready_ns: Some((started_ms + 60) * MS),
        ended_ns: ended_ms.map(|ended_ms| ended_ms * MS),
        expected: true,
        signal: Some(9),
        ..Life::default()
    }
}

/// Twelve seconds of load on A, B and C; B is down from 3.0 to 7.0 s and misses a write to k3.
fn history() -> History {
    let mut ops = vec![
        op(400, 3, "B", "write", 97, 2_100),
        op(412, 1, "A", "write", 118, 4_120),
        timed_out(op(420, 5, "B", "write", 119, 4_900)),
        op(976, 4, "C", "read", 118, 9_000),
    ];
    ops.push(snapshot(2000, 6, "A", Some((118, version(41, "A")))));
    ops.push(snapshot(2002, 7, "B", Some((97, version(40, "B")))));
    ops.push(snapshot(2004, 8, "C", Some((118, version(41, "A")))));
    let lives = [
        ("A", vec![life(10, Some(14_000))]),
        ("B", vec![life(12, Some(3_002)), life(7_004, Some(14_000))]),
        ("C", vec![life(14, Some(14_000))]),
    ];
    History {
        contract: Contract {
            nodes: ["A", "B", "C"].map(str::to_owned).to_vec(),
            settle_within_ms: 10_000,
            ..Default::default()
        },
        ops,
        lives: lives.into_iter().map(|(node, lives)| (node.into(), lives)).collect(),
        faults: vec![Fault {
            id: 0,
            f: "kill".into(),
            target: vec!["B".into()],
            label: "kill B".into(),
            began_ns: 3_001 * MS,
            ended_ns: Some(7_004 * MS),
            took_effect: true,
            evidence: of_fault(json!({"exits": {"B": {"pid": 4012, "signal": 9, "code": null}}})),
        }],
        phases: vec![
            (Phase::Setup, 0),
            (Phase::Main, 500 * MS),
            (Phase::Heal, 12_500 * MS),
            (Phase::Settle, 12_600 * MS),
            (Phase::Done, 13_900 * MS),
        ],
        converged_ms: Some(812),
        ..Default::default()
    }
}

fn facts() -> RunFacts {
    RunFacts {
        workload: "outage".into(),
        file: "workloads/outage.toml".into(),
        seed: 42,
        started: "2026-01-31T10:15:00Z".into(),
        duration_ms: 14_312,
        rerun: "harness run workloads/outage.toml --seed 42".into(),
        folder: Some("results/outage/2026-01-31T10-15-00Z-seed42".into()),
        asked_rate: 0.33,
        clients: 6,
        load_ms: 12_000,
        versions: Versions {
            harness: "0.1.0".into(),
            commit: None,
            os: "linux x86_64".into(),
            kernel: Some("6.1.0".into()),
            cpus: 2,
        },
        ..Default::default()
    }
}

fn object(json: Json) -> Map<String, Json> {
    json.as_object().cloned().unwrap()
}

fn of_fault(evidence: Json) -> Evidence {
    serde_json::from_value(evidence).unwrap()
}

fn result(verdict: Verdict, evidence: Json, violations: Vec<Violation>) -> CheckResult {
    CheckResult {
        verdict,
        reason: None,
        evidence: object(evidence),
        violations_total: violations.len() as u64,
        violations,
        ..CheckResult::unknown("")
    }
}

fn valid(name: &str, evidence: Json) -> Checked {
    (name.into(), CheckMode::Required, result(Verdict::Valid, evidence, Vec::new()))
}

fn staleness() -> Checked {
    let mut measured = result(Verdict::Valid, json!({"reads": 588, "stale_reads": 17}), Vec::new());
    measured.stats = object(json!({
        "p_stale": 0.0289,
        "versions_behind": {"p50": 0, "p99": 1, "max": 7},
        "behind_ms": {"p50": 12.007, "p99": 775.679, "max": 775.679},
        "by_age": [
            {"from_ms": 0, "until_ms": 1, "reads": 26, "p_stale": 0.1154},
            {"from_ms": 1, "until_ms": 10, "reads": 0, "p_stale": 0.0},
            {"from_ms": 10, "until_ms": 100, "reads": 388, "p_stale": 0.0258},
            {"from_ms": 10_000, "until_ms": null, "reads": 174, "p_stale": 0.023},
        ],
    }));
    ("staleness".into(), CheckMode::Reported, measured)
}

fn availability() -> Checked {
    let mut measured = result(Verdict::Valid, json!({"ok": 1591, "fail": 180, "info": 2}), Vec::new());
    let row = |kind: &str, name: &str, counts: [u64; 3], ms: Json| {
        json!({kind: name, "ok": counts[0], "fail": counts[1], "info": counts[2],
            "p50_ms": ms[0], "p90_ms": ms[1], "p99_ms": ms[2], "max_ms": ms[3]})
    };
    measured.stats = object(json!({
        "phases": [
            row("phase", "healthy", [1190, 0, 0], json!([0.51, 0.8, 1.9, 12.25])),
            row("phase", "kill B", [0, 180, 2], json!([null, null, null, null])),
            row("phase", "recovered", [401, 0, 0], json!([0.6, 0.9, 2.1, 154.111])),
        ],
        "operations": [row("f", "read", [800, 90, 0], json!([0.5, 0.8, 2.0, 154.111]))],
        "recovery": [{"fault": "kill B", "node": "B", "ms": 65.961}],
    }));
    ("availability".into(), CheckMode::Reported, measured)
}

fn because(text: &str) -> Cause {
    Cause::when(!text.is_empty(), || text.to_owned())
}

fn diverged() -> Violation {
    Violation {
        premises: Vec::new(),
        changes: Vec::new(),
        site: None,
        kind: "diverged",
        key: Some("k3".into()),
        nodes: vec!["B".into()],
        story: "After the heal all replicas must hold the same value under k3, but A and C hold 118 and B holds 97."
            .into(),
        cause: because("\"kill B 3.0–7.0 s\" was in force when A took it, and B never showed it."),
        ops: vec![412, 2002, 2004],
        faults: vec!["kill B 3.0–7.0 s".into()], diagram: None, details: None }
}

fn diverged_runs() -> Results {
    let lost = |number: i64| Violation {
        premises: Vec::new(),
        changes: Vec::new(),
        site: None,
        kind: "lost-update",
        key: None,
        nodes: Vec::new(),
        story: format!("Acknowledged write {number} is gone."),
        cause: Cause::none(),
        ops: vec![420, 99_999],
        faults: Vec::new(),
        diagram: None,
        details: None,
    };
    let mut convergence = result(Verdict::Invalid, json!({"keys": 8, "replicas": 3}), vec![diverged()]);
    convergence.excused = 2;
    let mut lww = result(Verdict::Invalid, json!({"writes": 1190}), (1..=7).map(lost).collect());
    lww.violations_total = 44;
    let checks = vec![
        ("convergence".into(), CheckMode::Required, convergence),
        ("lww".into(), CheckMode::Required, lww),
        valid("read-your-writes", json!({"reads": 1201, "sessions": 8})),
        staleness(),
    ];
    let mut history = history();
    history.converged_ms = None;
    let mut results = Results::build(&Run::new(&history), checks, facts());
    // Fixed here, so that this snapshot is independent of the checks' texts.
    for (check, promise) in
        results.checks.iter_mut().zip(["All replicas agree once the faults are over.", "", "", ""])
    {
        check.promise = promise.to_owned();
    }
    results
}

#[test]
fn results_json_is_read_back_unchanged() {
    let folder = tempfile::tempdir().unwrap();
    let results = diverged_runs();
    results.write(&folder.path().join("results.json")).unwrap();
    assert_eq!(Results::read(folder.path()).unwrap(), results);
    assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 1, "no unfinished file stays");
}

#[test]
fn results_json_has_the_documented_fields() {
    let json: Json = serde_json::from_str(&diverged_runs().to_json()).unwrap();
    assert_eq!(json["schema"], 1);
    assert_eq!(json["verdict"], "invalid");
    assert_eq!(json["exit_code"], 1);
    assert_eq!(json["checks"][0]["mode"], "required");
    assert_eq!(json["checks"][0]["evidence"]["keys"], 8);
    assert_eq!(json["checks"][0]["excused"], 2);
    assert_eq!(json["checks"][0]["violations"][0]["ops"], json!([412, 2002, 2004]));
    assert_eq!(json["checks"][0]["violations"][0]["faults"], json!(["kill B 3.0–7.0 s"]));
    let kill = &json["faults"][0];
    assert_eq!(
        (&kill["f"], &kill["target"], &kill["began_ms"], &kill["ended_ms"]),
        (&json!("kill"), &json!("B"), &json!(3001), &json!(7004))
    );
    // Overlapping: the write that timed out at 4.9 s and the one acknowledged at 4.12 s, but not the one
    // before the kill.
    assert_eq!(kill["overlapping_ops"], 2);
    assert_eq!(json["nodes"][0], json!({"id": "A", "exits": []}), "the final clean-up is no exit");
    assert_eq!(json["nodes"][1]["exits"][0]["signal"], 9);
    assert_eq!((&json["load"]["ok"], &json["load"]["info"]), (&json!(3), &json!(1)), "snapshots are no load");
    assert_eq!(json["load"]["achieved_rate"], 0.333);
}

/// A file of the first release, without fields that were added later.
#[test]
fn a_file_of_the_first_release_is_readable() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("results.json");
    let minimal = json!({"schema": 1, "workload": "outage", "seed": 42, "verdict": "invalid", "exit_code": 1,
        "started": "2026-01-31T10:15:00Z", "duration_ms": 21873,
        "checks": [{"name": "convergence", "mode": "required", "verdict": "invalid",
            "evidence": {"keys": 8, "replicas": 3},
            "violations": [{"kind": "diverged", "key": "k3", "nodes": ["B"], "story": "A and C hold 118 …",
                "cause": "…", "ops": [412, 413, 977], "faults": ["kill B 3.0–7.0 s"]}],
            "excused": 0}],
        "faults": [{"f": "kill", "target": "B", "began_ms": 3001, "ended_ms": 7004, "took_effect": true,
            "overlapping_ops": 812}],
        "nodes": [{"id": "A", "exits": []}],
        "load": {"asked_rate": 200, "achieved_rate": 199.4, "ok": 2391, "fail": 0, "info": 12}});
    std::fs::write(&path, minimal.to_string()).unwrap();
    let results = Results::read(&path).unwrap();
    assert_eq!(results.checks[0].violations[0].kind, "diverged");
    let text = looks::plain(&results);
    assert!(text.contains("kill B"), "{text}");

    let mut other = minimal;
    other["schema"] = json!(2);
    std::fs::write(&path, other.to_string()).unwrap();
    let error = Results::read(&path).unwrap_err().to_string();
    assert!(
        error.ends_with("it has schema 2, this harness reads schema 1; use the harness that wrote it"),
        "{error}"
    );
    std::fs::write(&path, "{\"schema\": 1,\n \"workload\": 3}").unwrap();
    let error = Results::read(&path).unwrap_err().to_string();
    assert!(error.contains("results.json:2:14: not a results.json of this harness"), "{error}");
}

/// The schema must list all fields.
#[test]
fn every_field_is_documented() {
    fn names(json: &Json, free: &[&str], out: &mut std::collections::BTreeSet<String>) {
        match json {
            Json::Object(map) => {
                for (name, value) in map {
                    out.insert(name.clone());
                    // The content of these depends on the check or fault.
                    if !free.contains(&name.as_str()) {
                        names(value, free, out);
                    }
                }
            }
            Json::Array(items) => items.iter().for_each(|item| names(item, free, out)),
            _ => {}
        }
    }
    let mut history = history();
    history.bypasses.push(("A".into(), "C".into(), 5));
    history.ops[0].details_mut().error = Some("late".into());
    let mut check = result(Verdict::Invalid, json!({}), vec![diverged()]);
    check.violations[0].ops = vec![400];
    check.reason = Some("why not".into());
    let failures =
        vec![Failure { what: "x".into(), node: Some("A".into()), log: Vec::new(), ..Failure::default() }];
    let not_understood = vec![NotUnderstood {
        node: "A".into(),
        f: "read".into(),
        why: "x".into(),
        count: 1,
        raw: String::new(),
    }];
    let checks = vec![("convergence".into(), CheckMode::Required, check)];
    let results =
        Results::build(&Run::new(&history), checks, RunFacts { failures, not_understood, ..facts() });
    let mut fields = std::collections::BTreeSet::new();
    let json = serde_json::to_value(&results).unwrap();
    names(&json, &["evidence", "stats", "version", "value"], &mut fields);
    let page = crate::results::JSON_SCHEMA;
    let missing: Vec<&String> = fields.iter().filter(|name| !page.contains(&format!("\"{name}\""))).collect();
    assert!(fields.len() > 50, "{fields:?}");
    assert!(missing.is_empty(), "results.schema.json says nothing of {missing:?}");
}

#[test]
fn nodes_that_ended_by_themselves_come_first_in_an_unknown_verdict() {
    let why = |verdict: Verdict| {
        let mut history = history();
        let life = Life { ended_ns: Some(1), signal: Some(11), ..Life::default() };
        history.lives.insert("B".into(), vec![life]);
        let check = CheckResult {
            reason: Some("there was nothing to judge".into()),
            ..result(verdict, json!({}), vec![])
        };
        Results::build(&Run::new(&history), vec![("convergence".into(), CheckMode::Required, check)], facts())
            .why
    };
    assert_eq!(why(Verdict::Unknown)[0], "B ended by itself");
    assert!(why(Verdict::Valid).is_empty());
}

#[test]
fn replicas_that_may_differ_are_explained() {
    let mut results = diverged_runs();
    let (how, unchanged_ms) = (Agreement::Stuck, 20_000);
    let settled = Settled {
        how,
        missing: 2,
        took_ms: 21_000,
        unchanged_ms,
        starved_ms: 0,
        look_ms: 0,
        asks_others: false,
        reads_ask_others: false,
    };
    results.settle.end = Some(settled);
    let told = |results: &Results| crate::settled::settled(results).unwrap();
    assert_eq!(
        told(&results),
        "The replicas never agreed: no progress for 20 s (settle.within, or longer after faults)"
    );
    results.settle.end.as_mut().unwrap().missing = 0;
    assert_eq!(
        told(&results),
        "Not every replica could be read at the end: no progress for 20 s (settle.within, or longer after faults)"
    );
    // Logs may lack messages, or have them in different orders.
    let mut logs = results.clone();
    logs.settle.end.as_mut().unwrap().missing = 1;
    logs.checks[0].name = "log".into();
    assert!(told(&logs).starts_with("Not every log and subscriber showed all messages in the end:"));
    logs.checks[0].stats.insert("only_order_differs".into(), true.into());
    assert!(told(&logs).starts_with("The logs have the same messages in different orders:"));
    results.checks[0].verdict = Verdict::Valid;
    assert_eq!(
        told(&results),
        "The replicas still differ in 2 keys. `may-diverge` allows that: a killed node may forget to which nodes it had yet to send a write"
    );
    // How long it takes to read them is not their fault.
    results.settle.converged_ms = Some(45_300);
    results.settle.end = Some(Settled { how: Agreement::Agreed, look_ms: 44_100, ..settled });
    assert_eq!(
        told(&results),
        "The replicas agreed at most 45.3 s after the heal; to read them took 44.1 s of that"
    );
    // Nor is a wait before the first look.
    results.settle.after_ms = Some(10_000);
    assert_eq!(told(&results), "The replicas agreed in the final reads, 45.3 s after the load");
    results.settle.compared = Some(false);
    assert_eq!(told(&results), "Settling ended 45.3 s after the heal");
}
