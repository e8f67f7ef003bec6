//! What a run must see before it is valid.

use checks::evidence::{self, Because};
use checks::{CheckMode, Run, judge};
use reports::{Results, RunFacts};
use serde_json::{Value as Json, json};

use crate::build::{Build, history};

const NODES: [&str; 3] = ["A", "B", "C"];

/// A client has written k1 at A and read it, and the settle phase has begun.
fn loaded() -> Build {
    let build =
        history("disk").write(0, "A", ("k1", 7), "", [10, 20]).read(0, "A", ("k1", Some(7)), "", [30, 40]);
    let contract = json!({"nodes": NODES, "load": "register", "reads_to_the_end": true}).to_string();
    Build { contract, ..build }.event(1001, "phase", None, "\"settle\"")
}

/// Adds a read, which is answered rightly or refused.
fn asked(build: Build, node: &str, key: &str, is_served: bool, ms: u64) -> Build {
    match is_served {
        true => build.read(ms, node, (key, (key == "k1").then_some(7)), "", [ms, ms + 1]),
        false => answered(build, node, ("read", key), r#""type":"fail""#, ms),
    }
}

/// Adds an operation without an input, whose completion has the members `answer`.
fn answered(build: Build, node: &str, (f, key): (&str, &str), answer: &str, ms: u64) -> Build {
    let head = format!(r#""process":{ms},"f":"{f}","key":"{key}","node":"{node}""#);
    build.raw(ms, &format!(r#"{head},"type":"invoke""#)).raw(ms + 1, &format!("{head},{answer}"))
}

/// Each node is asked for `key` in the end, and those in `serving` answer.
fn read_at(build: Build, key: &str, serving: &str) -> Build {
    let reads = NODES.into_iter().zip([1100, 1110, 1120]);
    reads.fold(build, |build, (node, ms)| asked(build, node, key, serving.contains(node), ms))
}

fn ended(build: Build, ending: Json) -> Build {
    build.event(1900, "ending", None, &ending.to_string()).event(1901, "phase", None, "\"done\"")
}

fn results(build: &Build, check: &str) -> Results {
    let mut record = build.parse();
    let run = Run::prepared(&mut record);
    let results = Results::build(&run, judge([(check, CheckMode::Required)], &run), RunFacts::default());
    assert!(
        results.evidence.iter().flat_map(|entry| &entry.ops).all(|index| run.history.op(*index).is_some())
    );
    results
}

/// The open entries of a run that breaks no promise. They alone must decide it, and its report must name them.
fn open(build: &Build) -> Vec<Because> {
    let results = results(build, "linearizability");
    let (open, why): (Vec<_>, Vec<_>) = evidence::open(&results.evidence).unzip();
    assert_eq!(results.why, why);
    assert_eq!(results.exit_code, if open.is_empty() { 0 } else { 3 });
    open
}

/// Tries all ways in which three nodes can serve or refuse two rounds of final reads.
#[test]
fn a_run_is_valid_exactly_if_each_node_that_must_serve_has_served_its_last_read() {
    for bits in 0..64_u64 {
        let is_served = |turn: u64| bits >> turn & 1 == 1;
        let build = (0..6).fold(loaded(), |build, turn| {
            asked(build, NODES[turn as usize % 3], "k1", is_served(turn), 1100 + 10 * turn)
        });
        let [a, b, c] = [3, 4, 5].map(is_served);
        let [by_leader, by_nobody] = ["leader", "nobody"].map(|by| json!({"serves": [{"by": by}]}));
        for (promises, is_valid) in [
            (json!({}), a && b && c),
            (by_leader, bits > 0),
            (json!({"to_leader": ["read"]}), bits > 0),
            (by_nobody, true),
        ] {
            let open = open(&ended(build.clone(), json!({})).promising(promises.clone()));
            assert_eq!(open.is_empty(), is_valid, "{bits:06b} {promises}");
        }
    }
}

#[test]
fn a_node_may_fail_only_on_a_key_that_holds_nothing() {
    let refusing = |served, refused| asked(read_at(loaded(), served, "ABC"), "B", refused, false, 1200);
    assert_eq!(open(&ended(refusing("k1", "k2"), json!({}))), []);
    assert_eq!(open(&ended(refusing("k2", "k1"), json!({}))), [Because::Heal]);
}

#[test]
fn only_a_run_that_was_to_read_to_the_end_is_held_to_that() {
    assert_eq!(open(&loaded()), [Because::Heal]);
    assert_eq!(open(&Build { contract: history("disk").contract, ..loaded() }), []);
}

#[test]
fn what_was_acknowledged_is_read_after_the_last_kill() {
    let killed = || loaded().restart("B", 25, 28).restart("A", 500, 1000);
    let read = |key| ended(read_at(killed(), key, "ABC"), json!({}));
    assert_eq!([open(&read("k1")), open(&read("k2"))], [vec![], vec![Because::Loss]]);
    // No session need notice a loss, so the report says that nobody has looked.
    let unpromised =
        |check| results(&read("k1"), check).not_promised.concat().contains("acknowledged changes are kept");
    assert_eq!([unpromised("read-your-writes"), unpromised("linearizability")], [true, false]);
}

#[test]
fn a_dequeue_that_finds_nothing_leaves_nothing_to_lose() {
    let misses_a_read = |before: &[(u64, &str, &str, &str)]| {
        let contract = json!({"nodes": NODES, "load": "queue", "reads_to_the_end": true}).to_string();
        let mut build = Build { contract, ..history("disk") }.restart("A", 500, 600);
        let after =
            [(700, "enqueue", "k2", "8"), (1100, "dequeue", "k2", "8"), (1110, "dequeue", "k2", "null")];
        for (ms, f, key, value) in before.iter().chain(&after) {
            let head =
                format!(r#""process":{ms},"f":"{f}","key":"{key}","node":"A","value":{value},"type":"#);
            build = build.raw(*ms, &format!(r#"{head}"invoke""#)).raw(ms + 1, &format!(r#"{head}"ok""#));
        }
        let build = ended(build.event(1001, "phase", None, "\"settle\""), json!({}));
        evidence::open(&results(&build, "linearizability").evidence)
            .any(|(because, _)| because == Because::Loss)
    };
    assert!(!misses_a_read(&[(10, "dequeue", "k1", "null")]));
    assert!(misses_a_read(&[(10, "enqueue", "k1", "7"), (20, "dequeue", "k1", "7")]));
}

#[test]
fn a_read_tests_a_kill_only_if_it_had_to_show_the_older_value() {
    let then = |build: Build, value| {
        let reads = NODES.into_iter().zip([1100, 1110, 1120]);
        ended(
            reads.fold(build, |it, (node, ms)| it.read(ms, node, ("k1", value), "", [ms, ms + 1])),
            json!({}),
        )
    };
    let killed = || loaded().restart("A", 500, 600);
    let overwritten = killed().write(0, "A", ("k1", 8), "", [800, 810]);
    assert_eq!(open(&then(overwritten.clone(), Some(8))), [Because::Loss]);
    assert_eq!(open(&then(asked(overwritten, "A", "k1", true, 700), Some(8))), []);
    assert_eq!([Some(7), None].map(|value| results(&then(killed(), value), "sequential").exit_code), [0, 3]);
}

/// Tries all outcomes of two probes at each of two nodes.
#[test]
fn each_node_takes_a_change_in_the_end_unless_changes_are_for_the_leader() {
    for bits in 0..16_u64 {
        let build = (0..4).fold(read_at(loaded(), "k1", "ABC"), |build, turn: u64| {
            let outcome = if bits >> turn & 1 == 1 { "ok" } else { ["fail", "info"][turn as usize % 2] };
            let answer = format!(r#""type":"{outcome}""#);
            answered(build, NODES[turn as usize / 2], ("probe:write", "k9"), &answer, 1200 + 10 * turn)
        });
        let is_valid = |promises| open(&ended(build.clone(), json!({})).promising(promises)).is_empty();
        assert_eq!(is_valid(json!({})), bits & 3 > 0 && bits >> 2 > 0, "{bits:04b}");
        assert_eq!(is_valid(json!({"to_leader": ["write"]})), bits > 0, "{bits:04b}");
    }
}

#[test]
fn each_planned_kind_of_fault_has_to_happen() {
    let open_with = |planned: &[&str]| {
        let contract = json!({"nodes": NODES, "load": "register", "planned": planned}).to_string();
        open(&ended(read_at(Build { contract, ..loaded() }.restart("A", 500, 600), "k1", "ABC"), json!({})))
    };
    assert_eq!([open_with(&["kill"]), open_with(&["kill", "pause"])], [vec![], vec![Because::Fault]]);
}

/// Tries all outcomes of three writes, of which the first two set up the scenario.
#[test]
fn one_request_of_a_premise_must_succeed() {
    let premise =
        |value| json!({"what": "A takes a write", "node": "A", "f": "write", "key": "k2", "value": value});
    let declared = json!({"nodes": NODES, "load": "register", "premises": [premise("100"), premise("110")]});
    for bits in 1..8_u64 {
        let build = (0..3).fold(Build { contract: declared.to_string(), ..loaded() }, |build, turn: u64| {
            let (outcome, ms) = (if bits >> turn & 1 == 1 { "ok" } else { "info" }, 100 + 10 * turn);
            build.write_as(outcome, ms, "A", ("k2", ms as i64), "", [ms, ms + 1])
        });
        let expected = Vec::from_iter((bits == 4).then_some(Because::Premise));
        assert_eq!(open(&ended(read_at(build, "k1", "ABC"), json!({}))), expected, "{bits:03b}");
    }
}

#[test]
fn a_declared_situation_must_occur() {
    let occurs = |situation: &str, build: Build| {
        let declared = json!({"nodes": NODES, "load": "register", "situations": [situation]});
        let build = Build { contract: declared.to_string(), ..build };
        !open(&ended(read_at(build, "k1", "ABC"), json!({}))).contains(&Because::Premise)
    };
    for (other, expected) in [(2, true), (3, false)] {
        let build = loaded().status(8, "A", "candidate", Some(2), [100, 101]);
        assert_eq!(occurs("split-vote", build.status(9, "B", "leader", Some(other), [110, 111])), expected);
        let build = loaded().write_as("ok", 7, "A", ("k2", 71), "2@A", [100, 101]);
        assert_eq!(
            occurs("tie", build.write_as("ok", 8, "B", ("k2", 72), &format!("{other}@B"), [100, 101])),
            expected
        );
    }
    for (last_role, expected) in [("leader", true), ("follower", false)] {
        let build = loaded().status(8, "A", "leader", Some(1), [100, 101]).status(
            9,
            "B",
            "leader",
            Some(2),
            [110, 111],
        );
        let build = build.status(8, "A", last_role, Some(1), [120, 121]);
        assert_eq!(
            occurs("stale-leader", build.write_as("fail", 7, "A", ("k2", 71), "", [130, 131])),
            expected
        );
    }
}

#[test]
fn replicas_that_have_agreed_must_stay_so() {
    let after = |how: &str, relapses: u32| {
        let settled = json!({"how": how, "missing": 0, "took_ms": 1, "unchanged_ms": 1, "starved_ms": 0});
        let build = read_at(loaded(), "k1", "ABC").event(1050, "settled", None, &settled.to_string());
        open(&ended(build, json!({"relapses": relapses})))
    };
    assert_eq!(
        [after("agreed", 1), after("stuck", 0), after("stuck", 3)],
        [vec![], vec![], vec![Because::Agreement]]
    );
}

/// B runs the version v2 from 200 to 600 ms.
fn rolled_back() -> Build {
    rolled_back_and_read_at("ABC")
}

fn rolled_back_and_read_at(serving: &str) -> Build {
    let switch = |build: Build, version: &str, ms: u64| {
        let seen = json!({"of_fault": ms, "node": "B", "what": "version", "version": version, "at_ms": ms});
        build.event(ms, "machine", None, &seen.to_string()).restart("B", ms, ms + 10)
    };
    read_at(switch(switch(loaded(), "v2", 200), "initial", 600), "k1", serving)
}

const A_LEADS: [(&str, u64); 3] = [("leader", 1), ("follower", 1), ("follower", 1)];

/// The new version at B tells its role and takes deletes, but refuses all reads.
#[test]
fn a_version_must_serve_each_kind_of_operation_that_its_node_owes() {
    let build =
        rolled_back().event(220, "ready", Some("B"), "{}").status(901, "B", "follower", Some(1), [250, 255]);
    let build = answered(build, "B", ("delete", "k3"), r#""type":"ok""#, 280);
    let build =
        ended([300, 310, 320].into_iter().fold(build, |it, ms| asked(it, "B", "k1", false, ms)), json!({}));
    assert_eq!(open(&build.clone().promising(json!({}))), [Because::Version]);
    assert_eq!(open(&build.promising(json!({"to_leader": ["read"]}))), []);
}

#[test]
fn a_deposed_leader_may_drop_its_watcher_if_the_new_one_has_one() {
    let count = |outcome_at_a: &str| {
        let subscribe = |build: Build, node: &str, kinds: &[&str], ms: u64| {
            let watcher = u64::from(node == "A");
            let head = format!(
                r#""process":{ms},"f":"subscribe","key":"k1","node":"{node}","value":{{"watcher":{watcher}}}"#
            );
            kinds.iter().fold(build, |build, kind| build.raw(ms, &format!(r#"{head},"type":"{kind}""#)))
        };
        let build = subscribe(loaded().statuses(A_LEADS, [50, 190]), "B", &["invoke", "ok"], 2);
        let build = subscribe(build, "A", &["invoke", outcome_at_a], 3);
        // The next attempt at B is never answered.
        let mut record =
            subscribe(build, "B", &["invoke"], 60).promising(json!({"serves": [{"by": "leader"}]})).parse();
        record.unsubscribed.insert(record.ops[0].process, 5_000_000);
        evidence::shut_out(&Run::prepared(&mut record)).len()
    };
    assert_eq!([count("ok"), count("fail")], [0, 2]);
}

#[test]
fn a_version_must_differ_and_serve_although_it_is_rolled_back() {
    let up = |is_served| asked(rolled_back().event(220, "ready", Some("B"), "{}"), "B", "k1", is_served, 300);
    let beside = |build| asked(build, "A", "k1", true, 400);
    assert_eq!(open(&ended(up(true), json!({}))), []);
    for (build, ending) in
        [(up(true), json!({"same_versions": ["v2"]})), (up(false), json!({})), (rolled_back(), json!({}))]
    {
        assert_eq!(open(&ended(beside(build), ending)), [Because::Version]);
    }
}

#[test]
fn other_nodes_serve_for_a_version_that_was_never_asked_only_if_its_node_has_no_clients() {
    let open_with = |nodes: &[&str]| {
        let build = asked(rolled_back().event(220, "ready", Some("B"), "{}"), "A", "k1", true, 400);
        let contract = json!({"nodes": nodes, "load": "register", "reads_to_the_end": true}).to_string();
        open(&ended(Build { contract, ..build }, json!({})))
    };
    assert_eq!(open_with(&NODES), [Because::Version]);
    assert_eq!(open_with(&["A", "C"]), []);
}

#[test]
fn a_watcher_is_shut_out_unless_it_was_subscribed_at_the_last_write_or_later() {
    let count = |outcomes: &[&str]| {
        let build = outcomes.iter().zip(50..).fold(loaded(), |build, (outcome, ms)| {
            let head =
                format!(r#""process":{ms},"f":"subscribe","key":"k1","node":"B","value":{{"watcher":50}}"#);
            build
                .raw(ms, &format!(r#"{head},"type":"invoke""#))
                .raw(ms, &format!(r#"{head},"type":"{outcome}""#))
        });
        evidence::shut_out(&Run::new(&build.parse())).len()
    };
    assert_eq!([count(&["fail", "fail"]), count(&["fail", "ok"])], [1, 0]);
}

#[test]
fn an_answer_that_may_show_a_loss_must_be_understood() {
    for (key, ms, raw, may_show_loss) in [
        ("k1", 50, "{}", true),
        ("k1", 15, "{}", false),
        ("k2", 50, "{}", false),
        ("k1", 50, "<html>", false),
    ] {
        let head = format!(r#""process":9,"f":"read","key":"{key}","node":"A""#);
        let build = loaded()
            .raw(ms, &format!(r#"{head},"type":"invoke""#))
            .raw(ms + 1, &format!(r#"{head},"type":"fail","raw":"{raw}""#));
        let expected = Vec::from_iter(may_show_loss.then_some(Because::Operation));
        assert_eq!(open(&ended(read_at(build, "k1", "ABC"), json!({}))), expected, "{key} {ms} {raw}");
    }
}
