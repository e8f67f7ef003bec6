//! What a run must see before it is valid.

use checks::evidence::{self, Because};
use checks::{CheckMode, Run, judge};
use reports::{Results, RunFacts};
use serde_json::{Value as Json, json};

use crate::build::{Build, history};
use crate::events;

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

fn stalled(build: &Build, to_leader: &[&str]) -> Vec<Option<String>> {
    let to_leader = Vec::from_iter(to_leader.iter().map(ToString::to_string));
    evidence::stalled(&Run::prepared(&mut build.record()), &to_leader)
}

fn results(build: &Build, check: &str) -> Results {
    let mut record = build.record();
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
        for (ending, is_valid) in [
            (json!({}), a && b && c),
            (json!({"referring": ["B"]}), a && c),
            (json!({"referring": NODES}), a || b || c),
            (json!({"to_leader": ["read"]}), a || b || c),
        ] {
            assert_eq!(
                open(&ended(build.clone(), ending.clone())).is_empty(),
                is_valid,
                "{bits:06b} {ending}"
            );
        }
    }
}

/// A has taken the last write. Tries each set of serving nodes, with each node as the leader in the end, and with no roles told.
#[test]
fn the_final_reads_of_a_standby_do_not_stand_in_for_the_leader() {
    for serving in ["A", "B", "C", "AB", "AC", "BC", "ABC"] {
        for leader in [None, Some("A"), Some("B"), Some("C")] {
            let mut build = read_at(loaded(), "k1", serving);
            for (node, ms) in NODES.into_iter().zip([1200, 1210, 1220]).filter(|_| leader.is_some()) {
                let role = if leader == Some(node) { "leader" } else { "follower" };
                let answer = format!(r#""type":"ok","claim":{{"role":"{role}"}}"#);
                build = answered(build, node, ("status", "k1"), &answer, ms);
            }
            let open = open(&ended(build, json!({"to_leader": ["read", "write"]})));
            assert_eq!(open.is_empty(), serving.contains(leader.unwrap_or("A")), "{serving} {leader:?}");
        }
    }
}

#[test]
fn a_leader_that_has_served_once_or_has_been_replaced_excuses_nobody() {
    let open = |build| open(&ended(build, json!({"to_leader": ["read", "write"]})));
    assert!(open(asked(read_at(loaded(), "k1", "ABC"), "A", "k1", false, 1200)).contains(&Because::Heal));
    let replaced = || loaded().write(0, "B", ("k2", 8), "", [100, 110]);
    assert!(open(read_at(replaced(), "k1", "AC")).contains(&Because::Heal));
    assert_eq!(open(read_at(replaced(), "k1", "B")), []);
}

#[test]
fn clients_that_have_lost_their_leader_write_after_the_heal() {
    let stalled = |node, to_leader: &[&str]| {
        let build = loaded().restart("A", 500, 1000).write_as("fail", 1, node, ("k2", 8), "", [600, 610]);
        stalled(&build, to_leader)
    };
    assert_eq!(stalled("B", &["read", "write"]), [None]);
    // Their final reads go to A in any case.
    assert_eq!(stalled("A", &["read", "write"]), []);
    assert_eq!(stalled("B", &["write"]), []);
}

/// A has taken the last write, and none has failed.
#[test]
fn a_client_writes_after_the_heal_if_a_read_for_the_leader_ends_at_a_standby() {
    for (node, role, must_write) in [
        ("A", None, false),
        ("B", None, true),
        ("A", Some("follower"), true),
        ("B", Some("follower"), true),
        ("B", Some("leader"), false),
    ] {
        let mut build = asked(loaded(), node, "k1", true, 1000);
        if let Some(role) = role {
            let answer = format!(r#""type":"ok","claim":{{"role":"{role}"}}"#);
            build = answered(build, node, ("status", "k1"), &answer, 900);
        }
        let stalled = stalled(&build, &["read", "write"]);
        assert_eq!(stalled, Vec::from_iter(must_write.then_some(None)), "{node} {role:?}");
    }
}

/// A has sold the last seat, and refuses all further bookings.
#[test]
fn custom_changes_may_be_refused_for_good_only_while_the_leader_serves() {
    let operations = [("book", false), ("list", true)]
        .map(|(name, reads)| json!({"name": name, "key": true, "read_only": reads, "input": "none"}));
    let custom = json!({"operations": operations, "setup": [], "final": ["list"]});
    for (node, ms) in [("A", 1000), ("B", 1000), ("A", 1100), ("B", 1100)] {
        let contract = json!({"nodes": NODES, "load": "custom", "custom": custom}).to_string();
        let mut build = Build { contract, ..history("disk") }.event(1050, "phase", None, "\"settle\"");
        for (ms, outcome) in [(10, "ok"), (20, "fail"), (30, "fail"), (40, "fail")] {
            build = answered(build, "A", ("book", "k1"), &format!(r#""type":"{outcome}""#), ms);
        }
        let build = answered(build, node, ("list", "k1"), r#""type":"ok""#, ms);
        let results = results(&ended(build, json!({"to_leader": ["book", "list"]})), "crashes");
        let has_stalled = evidence::open(&results.evidence).any(|(because, _)| because == Because::Operation);
        assert_eq!(has_stalled, node == "B", "{node} {ms}");
    }
}

/// B refuses all changes after a fault, while A takes them. Long before, B refused one, ahead of its first change or after it.
#[test]
fn what_a_node_refused_while_it_started_does_not_let_it_refuse_for_good() {
    let operations = [json!({"name": "book", "key": true, "read_only": false, "input": "none"})];
    let custom = json!({"operations": operations, "setup": [], "final": []});
    let contract = json!({"nodes": NODES, "load": "custom", "custom": custom}).to_string();
    for (refused_ms, expected) in [(20, vec![Some("B".to_owned())]), (40, vec![])] {
        let mut build = Build { contract: contract.clone(), ..history("disk") };
        build.events.extend(events::fault("pause", [100, 110], r#"["B"]"#, "pause B", ""));
        let taken = [("A", 10), ("B", 30), ("A", 500)].map(|(node, ms)| (node, "ok", ms));
        let refused = [refused_ms, 200, 300, 400].map(|ms| ("B", "fail", ms));
        for (node, outcome, ms) in taken.into_iter().chain(refused) {
            build = answered(build, node, ("book", "k1"), &format!(r#""type":"{outcome}""#), ms);
        }
        assert_eq!(stalled(&build, &[]), expected, "{refused_ms}");
    }
}

#[test]
fn a_custom_load_without_reads_goes_on_if_a_fault_has_outlasted_its_last_change() {
    let book = json!({"name": "book", "key": true, "read_only": false, "input": "none"});
    let custom = json!({"operations": [book], "setup": [], "final": []});
    for (ms, must_write) in [(100, true), (700, false)] {
        let contract = json!({"nodes": NODES, "load": "custom", "custom": custom}).to_string();
        let build = Build { contract, ..history("disk") }.restart("B", 500, 600);
        let build = answered(build, "A", ("book", "k1"), r#""type":"ok""#, ms);
        assert_eq!(stalled(&build, &["book"]), Vec::from_iter(must_write.then_some(None)), "{ms}");
    }
}

#[test]
fn a_node_may_fail_only_on_a_key_that_holds_nothing() {
    let refusing = |served, refused| asked(read_at(loaded(), served, "ABC"), "B", refused, false, 1200);
    assert_eq!(open(&ended(refusing("k1", "k2"), json!({}))), []);
    assert_eq!(open(&ended(refusing("k2", "k1"), json!({}))), [Because::Heal]);
}

#[test]
fn what_only_a_follower_was_asked_for_is_not_held_against_the_cluster() {
    let build = asked(read_at(loaded(), "k2", "AC"), "B", "k1", false, 1200);
    assert_eq!(open(&ended(build, json!({"referring": ["B"]}))), []);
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
    let misses_a_read = |build| {
        let results = results(&build, "read-your-writes");
        evidence::open(&results.evidence).any(|(because, _)| because == Because::Loss)
    };
    // No session has read since, and a client that begins in the heal has none.
    assert!(misses_a_read(read("k1")));
    for process in [0, 9] {
        let build = read("k1").read(process, "A", ("k1", Some(7)), "", [1000, 1001]);
        assert_eq!(misses_a_read(build), process != 0);
    }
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

/// Tries all outcomes of the last five writes.
#[test]
fn a_run_is_valid_unless_its_last_three_changes_have_failed() {
    for bits in 0..32_u64 {
        let build = (0..5).fold(loaded(), |build, turn: u64| {
            let outcome = if bits >> turn & 1 == 1 { "ok" } else { ["fail", "info"][turn as usize % 2] };
            let ms = 100 + 10 * turn;
            build.write_as(outcome, ms, "A", ("k2", ms as i64), "", [ms, ms + 1])
        });
        let expected = Vec::from_iter((bits >> 2 == 0).then_some(Because::Operation));
        assert_eq!(open(&ended(read_at(build, "k1", "ABC"), json!({}))), expected, "{bits:05b}");
    }
}

#[test]
fn a_client_that_goes_on_after_the_heal_must_succeed_however_few_its_attempts() {
    for (outcome, expected) in [("info", vec![Because::Operation]), ("ok", vec![])] {
        let build = loaded().restart("A", 500, 600).event(610, "ready", Some("A"), "{}");
        let build = build.write_as("info", 5, "A", ("k2", 8), "", [700, 790]);
        let build = build.write_as(outcome, 6, "A", ("k2", 9), "", [1000, 1001]);
        assert_eq!(open(&ended(read_at(build, "k1", "ABC"), json!({}))), expected);
    }
}

#[test]
fn a_node_that_may_stay_away_must_not_hold_up_the_changes_for_the_leader() {
    let mut build = loaded();
    build.events.extend(events::fault("leave", [100, 110], r#"["B"]"#, "leave B", ""));
    let build =
        (200..203).fold(build, |it, ms| it.write_as("info", ms, "B", ("k2", ms as i64), "", [ms, ms + 1]));
    let open = |ending| open(&ended(read_at(build.clone(), "k1", "AC"), ending));
    assert_eq!(open(json!({})), []);
    assert_eq!(open(json!({"to_leader": ["write"]})), [Because::Operation]);
}

/// Tries all outcomes of five writes at B, while A takes all of its own.
#[test]
fn each_node_must_take_changes_to_the_end_unless_they_are_for_the_leader() {
    for bits in 0..32_u64 {
        let open = |ending| {
            let build = (0..5).fold(loaded(), |build, turn: u64| {
                let (outcome, ms) = (if bits >> turn & 1 == 1 { "ok" } else { "fail" }, 100 + 10 * turn);
                let build = build.write_as(outcome, ms, "B", ("k2", ms as i64), "", [ms, ms + 1]);
                build.write_as("ok", ms + 2, "A", ("k2", ms as i64 + 2), "", [ms + 2, ms + 3])
            });
            open(&ended(read_at(build, "k1", "ABC"), ending))
        };
        let expected = Vec::from_iter((bits >> 2 == 0).then_some(Because::Operation));
        assert_eq!(open(json!({})), expected, "{bits:05b}");
        assert_eq!(open(json!({"to_leader": ["write"]})), [], "{bits:05b}");
    }
}

#[test]
fn only_a_node_that_aborts_transactions_before_any_fault_is_a_standby() {
    let is_blamed = |outcome: &str, fault_ms: u64| {
        let contract = json!({"nodes": NODES, "load": "txn"}).to_string();
        let build = Build { contract, ..history("disk") }.restart("C", fault_ms, fault_ms + 10);
        let build = build.event(fault_ms + 20, "ready", Some("C"), "{}");
        let txn = |build: Build, (node, outcome, ms): (&str, &str, u64)| {
            let step = if ms < 1000 { json!(["append", "k1", ms]) } else { json!(["r", "k1", [300]]) };
            let head = format!(r#""process":{ms},"f":"txn","node":"{node}","value":[{step}]"#);
            build
                .raw(ms, &format!(r#"{head},"type":"invoke""#))
                .raw(ms + 1, &format!(r#"{head},"type":"{outcome}""#))
        };
        let turns = [
            ("A", "ok", 300),
            ("B", outcome, 210),
            ("B", outcome, 220),
            ("B", outcome, 230),
            ("A", "ok", 1100),
        ];
        let build = turns.into_iter().fold(build, txn).event(1001, "phase", None, "\"settle\"");
        let results = results(&ended(build, json!({})), "serializable");
        results.why.iter().any(|why| why.starts_with("no change was acknowledged at B"))
    };
    assert_eq!([is_blamed("fail", 800), is_blamed("fail", 100), is_blamed("info", 800)], [false, true, true]);
}

#[test]
fn the_node_that_refuses_changes_is_named_also_if_it_was_asked_last() {
    let build =
        (100..103).fold(loaded(), |it, ms| it.write_as("fail", ms, "B", ("k2", ms as i64), "", [ms, ms + 1]));
    let why = results(&ended(read_at(build, "k1", "ABC"), json!({})), "linearizability").why.concat();
    assert!(why.starts_with("no change was acknowledged at B") && why.contains("A is the leader"), "{why}");
}

#[test]
fn one_failed_change_is_tried_again_only_if_none_succeeded_since_a_restart() {
    let stalled = |writes: &[(&str, &str, u64)]| {
        let build = writes.iter().fold(loaded().restart("A", 200, 300), |build, (outcome, node, ms)| {
            build.write_as(outcome, *ms, node, ("k2", *ms as i64), "", [*ms, ms + 1])
        });
        stalled(&build, &[])
    };
    let at_a = || Some("A".to_owned());
    assert_eq!(stalled(&[("fail", "A", 400)]), [None, at_a()]);
    assert_eq!(stalled(&[("fail", "A", 400), ("ok", "B", 500)]), [at_a()]);
    assert_eq!(stalled(&[("fail", "A", 250)]), []);
    assert_eq!(stalled(&[("ok", "A", 400), ("fail", "A", 500)]), []);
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

/// Tries all ways in which a new version of a follower can be asked and answer, beside a follower that serves or not.
#[test]
fn a_version_at_a_follower_must_serve_what_followers_serve_or_tell_its_role() {
    for bits in 0..16 {
        let [others_serve, is_asked, serves, tells] = [1, 2, 4, 8].map(|bit| bits & bit != 0);
        let build = rolled_back().event(220, "ready", Some("B"), "{}").statuses(A_LEADS, [50, 190]);
        let mut build = asked(asked(build, "C", "k1", others_serve, 100), "A", "k1", true, 400);
        if is_asked {
            build = asked(build, "B", "k1", serves, 300);
        }
        let status = |kind: &str| format!(r#""process":901,"f":"status","node":"B","type":"{kind}""#);
        let build = match tells {
            true => build.status(901, "B", "follower", Some(1), [250, 255]),
            false => build.raw(250, &status("invoke")).raw(255, &status("fail")),
        };
        let works = is_asked && serves || tells && !(is_asked && others_serve);
        assert_eq!(
            open(&ended(build, json!({}))),
            Vec::from_iter((!works).then_some(Because::Version)),
            "{bits:04b}"
        );
    }
}

/// The same for nodes that tell no role, and show only in their refusals that they follow.
#[test]
fn a_version_at_a_follower_must_serve_what_followers_serve_or_name_the_leader() {
    for bits in 0..16 {
        let [others_serve, has_led, serves, refers] = [1, 2, 4, 8].map(|bit| bits & bit != 0);
        let refusing = |build, node, refers: bool, ms| {
            let answer = if refers { r#""type":"fail","claim":{"leader":"A"}"# } else { r#""type":"fail""# };
            answered(build, node, ("delete", "k3"), answer, ms)
        };
        let build = rolled_back().event(220, "ready", Some("B"), "{}");
        let build = answered(build, "A", ("delete", "k3"), r#""type":"ok""#, 45);
        let earlier = [("B", 50), ("C", 60), ("C", 190)].into_iter();
        let mut build = earlier.fold(build, |it, (node, ms)| refusing(it, node, true, ms));
        if has_led {
            build = build.write(5, "C", ("k2", 8), "", [80, 90]);
        }
        let build = asked(asked(build, "C", "k1", others_serve, 100), "A", "k1", true, 400);
        let build = refusing(asked(build, "B", "k1", serves, 300), "B", refers, 310);
        let works = serves || refers && (has_led || !others_serve);
        let expected = Vec::from_iter((!works).then_some(Because::Version));
        assert_eq!(open(&ended(build, json!({}))), expected, "{bits:04b}");
    }
}

#[test]
fn a_follower_may_refuse_changes_only_if_no_follower_takes_them() {
    let open_with = |role_of_b: &str, outcome_at_c: &str, later_role_of_c: &str| {
        let build = loaded().statuses([A_LEADS[0], (role_of_b, 1), A_LEADS[2]], [50, 600]).status(
            902,
            "C",
            later_role_of_c,
            Some(2),
            [900, 905],
        );
        let build = build.write_as(outcome_at_c, 5, "C", ("k2", 8), "", [100, 110]);
        let build = (200..203)
            .fold(build, |it, ms| it.write_as("fail", ms, "B", ("k2", ms as i64), "", [ms, ms + 1]));
        open(&ended(read_at(build.write(0, "A", ("k2", 9), "", [300, 310]), "k1", "ABC"), json!({})))
    };
    assert_eq!(open_with("follower", "ok", "follower"), [Because::Operation]);
    assert_eq!(open_with("learner", "ok", "follower"), []);
    assert_eq!(open_with("follower", "fail", "follower"), []);
    assert_eq!(open_with("follower", "ok", "leader"), [], "C may have led before its status said so");
}

#[test]
fn a_newcomer_without_clients_must_tell_its_role() {
    let open_with = |answer: &str| {
        let mut build = loaded().statuses([A_LEADS[0], ("", 0), A_LEADS[2]], [50, 600]);
        build.events.extend(events::fault("upgrade", [100, 110], r#"["B"]"#, "upgrade B", ""));
        let polls = (200..900).step_by(50);
        let build = polls.fold(build, |it, ms| answered(it, "B", ("status", "k1"), answer, ms));
        open(&ended(asked(build, "A", "k1", true, 1100), json!({"to_leader": ["read", "write"]})))
    };
    assert_eq!(open_with(r#""type":"ok""#), []);
    assert_eq!(open_with(r#""type":"fail""#), [Because::Operation]);
    assert_eq!(open_with(r#""type":"fail","claim":{"role":"follower"}"#), [Because::Operation]);
}

#[test]
fn a_leader_is_not_excused_by_having_followed() {
    let open_with = |roles| {
        let seen = json!({"of_fault": 200, "node": "B", "what": "version", "version": "v2", "at_ms": 200});
        let build = history("disk").write(0, "A", ("k1", 7), "", [10, 20]).statuses(A_LEADS, [50, 190]);
        let build = build.event(200, "machine", None, &seen.to_string()).restart("B", 200, 210);
        let build = build.event(220, "ready", Some("B"), "{}").statuses(roles, [300, 3500]);
        let build = build.write_as("fail", 5, "B", ("k2", 8), "", [3000, 3010]);
        open(&asked(build, "A", "k1", true, 3100))
    };
    assert_eq!(open_with(A_LEADS), []);
    assert_eq!(open_with([("follower", 2), ("leader", 2), ("follower", 2)]), [Because::Version]);
}

/// B refuses a read of k1, and says `claim` of itself.
fn refused_with(build: Build, claim: &Json, ms: u64) -> Build {
    answered(build, "B", ("read", "k1"), &format!(r#""type":"fail","claim":{claim}"#), ms)
}

#[test]
fn the_roles_in_final_answers_show_what_followers_serve() {
    for (f, at_c, is_excused) in [("read", "ok", false), ("read", "fail", true), ("session-read", "ok", true)]
    {
        let finals =
            [("A", "ok", "leader", 1100), ("B", "fail", "follower", 1110), ("C", at_c, "follower", 1120)];
        let build = finals.into_iter().fold(
            asked(loaded(), "A", "k1", true, 400),
            |build, (node, outcome, role, ms)| {
                let answer = format!(r#""type":"{outcome}","value":7,"claim":{{"role":"{role}"}}"#);
                answered(build, node, (f, "k1"), &answer, ms)
            },
        );
        let expected = Vec::from_iter((!is_excused).then_some(Because::Heal));
        assert_eq!(open(&ended(build, json!({}))), expected, "{f}, {at_c} at C");
    }
}

#[test]
fn a_role_in_a_refusal_does_not_excuse_what_other_followers_serve() {
    let (role, referral) = (json!({"role": "follower"}), json!({"role": "follower", "leader": "A"}));
    for (claim, others_serve, is_excused) in
        [(&role, true, false), (&role, false, true), (&referral, true, true)]
    {
        let expected = |because| Vec::from_iter((!is_excused).then_some(because));
        let build = rolled_back_and_read_at(if others_serve { "ABC" } else { "A" })
            .event(220, "ready", Some("B"), "{}")
            .statuses(A_LEADS, [50, 190]);
        let build = asked(asked(build, "C", "k1", others_serve, 100), "A", "k1", true, 400);
        let upgraded = refused_with(build, claim, 300);
        assert_eq!(open(&ended(upgraded, json!({}))), expected(Because::Version), "{claim}");
        let build =
            read_at(loaded().statuses(A_LEADS, [50, 190]), "k1", if others_serve { "AC" } else { "A" });
        let healed = refused_with(build, claim, 1200);
        assert_eq!(open(&ended(healed, json!({}))), expected(Because::Heal), "{claim}");
    }
}

/// All clients go to the leader, so the upgraded B is asked only for its status, or for a session read. Tries each of its answers
/// beside each of C's.
#[test]
fn an_upgraded_follower_must_answer_as_well_as_other_followers_do() {
    let served = r#""type":"ok","claim":{"role":"follower"}"#;
    let referral = r#""type":"fail","claim":{"role":"follower","leader":"A"}"#;
    let role_alone = r#""type":"fail","claim":{"role":"follower"}"#;
    let answers = [served, referral, role_alone];
    for (f, at_b) in ["status", "session-read"].into_iter().flat_map(|f| answers.map(|at_b| (f, at_b))) {
        for at_c in answers {
            let build = rolled_back().event(220, "ready", Some("B"), "{}");
            let build = answered(answered(build, "B", (f, "k2"), at_b, 300), "C", (f, "k2"), at_c, 310);
            let open =
                open(&ended(asked(build, "A", "k1", true, 400), json!({"to_leader": ["read", "write"]})));
            let is_worse = at_b == role_alone && at_c != role_alone;
            assert_eq!(open.contains(&Because::Version), is_worse, "{f}: {at_b} beside {at_c}");
            assert!(f != "status" || open.len() == usize::from(is_worse), "{open:?}");
        }
    }
}

/// B refuses the session reads that C serves. Only errors tell a role.
#[test]
fn neither_a_snapshot_nor_a_stray_failure_hides_what_a_new_version_refuses() {
    let reason = |f: &str, answer: &str| {
        let build = rolled_back().event(220, "ready", Some("B"), "{}");
        let refusal = r#""type":"fail","claim":{"role":"follower"}"#;
        let build = answered(build, "B", ("session-read", "k2"), refusal, 300);
        let build = answered(build, "C", ("session-read", "k2"), r#""type":"ok""#, 310);
        let build = asked(answered(build, "B", (f, "k2"), answer, 320), "A", "k1", true, 400);
        let why = results(&ended(build, json!({"to_leader": ["write"]})), "linearizability").why;
        why.into_iter().find(|why| why.contains("the version"))
    };
    assert_eq!(reason("status", r#""type":"ok""#), None);
    for claim in ["", r#","claim":{"role":"follower"}"#] {
        let reason = reason("snapshot", &format!(r#""type":"ok","value":{{}}{claim}"#));
        assert!(reason.unwrap().contains("none of 1 operation"), "{claim}");
    }
    assert!(reason("session-read", r#""type":"fail""#).unwrap().contains("none of 2 operations"));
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
        let mut history = subscribe(build, "B", &["invoke"], 60).parse();
        history.unsubscribed.insert(history.ops[0].process, 5_000_000);
        evidence::shut_out(&Run::new(&history)).len()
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
fn a_command_excuses_only_an_orderly_exit_of_its_own_node() {
    let exit_code = |target: &str, code: i32| {
        let mut build = loaded().event(520, "exit", Some("B"), &json!({"pid": 1, "code": code}).to_string());
        build.events.extend(events::fault("run", [500, 510], &json!([target]).to_string(), "run", ""));
        let back =
            build.event(1000, "start", Some("B"), r#"{"pid":2}"#).event(1001, "ready", Some("B"), "{}");
        results(&ended(read_at(back, "k1", "ABC"), json!({})), "crashes").exit_code
    };
    assert_eq!([exit_code("A", 0), exit_code("B", 1), exit_code("B", 0)], [3, 3, 0]);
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
