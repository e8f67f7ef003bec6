//! What a violation says besides its story: which faults it is under, which node it names, and which line of a log it quotes.
//! Also the causes that tell of refusals, elections and ties.

use checks::logged::nearby_error;
use checks::{Violation, find};
use histories::history::sent::SentWrite;
use histories::history::{History, SentWrites};

use crate::build::quorum::{Said, quorum};
use crate::build::{Build, history};
use crate::causes::sent::{answered, cause, others, sent};
use crate::topics::topic;

type Held<'a> = &'a [(&'a str, i64, &'a str)];

fn found(history: &History, check: &str, kind: &str) -> Violation {
    let all = find(check).unwrap().check(history).violations;
    all.iter()
        .find(|violation| violation.kind == kind)
        .unwrap_or_else(|| panic!("no {kind}: {all:#?}"))
        .clone()
}

/// B acknowledges 1 under k while it is cut off, and is killed much later. In the end nobody has it.
fn rolled_back() -> Build {
    let build = quorum("disk", 2, 2).isolate("B", 900, 2_000).restart("B", 9_000, 9_500);
    build.does(1, "B", Said::write("k", 1, "", ""), [1_000, 1_010]).settles(&[], &[], &[])
}

fn reads(build: Build, nodes: &[&str], value: Option<i64>, ms: u64) -> Build {
    (10..)
        .zip(nodes)
        .fold(build, |build, (process, node)| build.read(process, node, ("k", value), "", [ms, ms + 5]))
}

#[test]
fn a_loss_is_not_under_faults_that_began_when_the_write_was_gone() {
    for check in ["quorum", "durability"] {
        let faults = |build: Build| found(&build.parse(), check, "lost-acknowledged").faults.len();
        let all = ["A", "B", "C"];
        assert_eq!(faults(reads(rolled_back(), &all, None, 3_000)), 1);
        assert_eq!(
            faults(reads(rolled_back(), &["A", "C"], None, 3_000)),
            2,
            "B may have had it until the kill"
        );
        assert_eq!(faults(reads(rolled_back(), &all, None, 1_020)), 2, "it may have been on its way");
        let back = reads(reads(rolled_back(), &all, None, 3_000), &["B"], Some(1), 4_000);
        assert_eq!(faults(back), 2, "it was there again");
    }
}

#[test]
fn a_lost_write_names_the_node_that_acknowledged_it() {
    assert_eq!(found(&rolled_back().parse(), "quorum", "lost-acknowledged").nodes, ["B"]);
    let taken = || history("disk").write(0, "B", ("k", 1), "1B", [100, 110]);
    assert_eq!(found(&taken().agree(&[]).parse(), "lww", "lost-update").nodes, ["B"]);
    let held: Held = &[("k", 1, "1B")];
    assert_eq!(found(&taken().ends(held, held, &[]).parse(), "lww", "lost-update").nodes, ["C"]);
}

#[test]
fn of_concurrent_writes_the_node_that_differs_is_named() {
    let nodes = |b: i64| {
        let build = (0..).zip(["A", "B", "C"]).fold(history("disk"), |build, (value, node)| {
            build.write(value as u64, node, ("k", value), "", [100, 110])
        });
        let build = build.ends(&[("k", 0, "")], &[("k", b, "")], &[("k", 2, "")]);
        found(&build.parse(), "convergence", "diverged").nodes
    };
    assert_eq!(nodes(2), ["A"]);
    assert_eq!(nodes(1), ["A", "B", "C"]);
}

#[test]
fn a_restart_is_not_blamed_for_what_may_have_been_rolled_back_before() {
    let told = |build: Build| found(&build.parse(), "quorum", "lost-acknowledged").cause.to_string();
    assert_eq!(told(rolled_back()), "");
    let shown = || reads(rolled_back(), &["B"], Some(1), 1_100);
    assert_eq!(told(shown()), "");
    assert_eq!(
        told(reads(shown(), &["B"], None, 3_000)),
        "B had k=1 at 1.105 s and lost it again, without a restart."
    );
    let healed = reads(rolled_back(), &["B"], Some(1), 3_000);
    assert_eq!(told(healed), "B had k=1 at 3.005 s, but not after it was restarted at 9.500 s.");
}

#[test]
fn a_stale_read_is_not_under_a_fault_that_began_before_a_slow_write_returned() {
    let faults = |pause_ms: u64| {
        let build =
            quorum("disk", 2, 2).pause("C", pause_ms, 6_000).write(0, "A", ("k", 1), "", [100, 9_000]);
        let build = reads(reads(build, &["A"], Some(1), 200), &["B"], None, 300);
        found(&build.parse(), "linearizability", "not-linearizable").faults.len()
    };
    assert_eq!([faults(250), faults(5_000)], [1, 0]);
}

#[test]
fn logs_that_differed_before_a_fault_are_not_under_it() {
    let faults = |early: &[&str]| {
        let log = topic().publish([10, 50], "A", "a").publish([11, 50], "A", "b");
        let pause = |edge| {
            format!(r#"{{"fault":1,"edge":"{edge}","target":["B"],"label":"pause B","took_effect":true}}"#)
        };
        let log = log.nemesis(400, "pause", None, &pause("begin")).nemesis(500, "pause", None, &pause("end"));
        let log = log.shows([100, 110], "A", &["a", "b"]).shows([100, 110], "C", early);
        found(&log.ends(&["a", "b"], &["a", "b"], &["b", "a"]).history(), "log", "diverged").faults.len()
    };
    assert_eq!([faults(&["b", "a"]), faults(&[])], [0, 1]);
}

#[test]
fn a_sender_that_alone_has_another_order() {
    let told = |[a, b]: [&str; 2]| {
        let log = topic().publish([10, 50], "A", "a").publish([11, 50], "A", "b");
        let log = log.ends(&["a", "b"], &["b", "a"], &["b", "a"]);
        let copy =
            |to, write, id, ms| SentWrite { message: format!("{id} {write}"), ..sent("A", to, write, ms) };
        let messages = ["B", "C"].into_iter().flat_map(|to| [copy(to, "a", a, 12), copy(to, "b", b, 13)]);
        let times = "A,B,tcp,9,12.000,20.000\nA,B,tcp,9,13.000,21.000\n".as_bytes();
        let sent = SentWrites::new(messages, true).with_times(times).unwrap();
        let violation = found(&History { sent: Some(sent), ..log.history() }, "log", "diverged");
        assert_eq!(violation.nodes, ["A"]);
        violation.cause.to_string()
    };
    assert_eq!(
        told(["2", "1"]),
        "A alone has a before b, against the numbers that it gave them: it sent `2 a` and `1 b`."
    );
    assert_eq!(told(["copy", "copy"]), "A, which sent both, alone has a before b.");
    assert!(told(["1", "2"]).ends_with("B swapped them itself."), "{}", told(["1", "2"]));
}

/// C is down while A takes six writes. Then A sends it all but the first.
#[test]
fn a_node_that_refuses_everything_has_received_nothing() {
    let told = |answer: &str, last_answer: &str, kept: usize| {
        let all: Vec<_> = ["k0", "k1", "k2", "k3", "k4", "k5"]
            .into_iter()
            .zip(10..)
            .map(|(key, value)| (key, value, ""))
            .collect();
        let build = all.iter().fold(history("disk").restart("C", 50, 500), |build, (key, value, _)| {
            build.write(*value as u64, "A", (key, *value), "", [100, 110])
        });
        let message = |value: u64, text| answered(sent("A", "C", &value.to_string(), 600 + value), 700, text);
        let messages = (11..16).map(|value| message(value, if value == 15 { last_answer } else { answer }));
        cause(
            build.ends(&all, &all, &all[6 - kept..]).parse(),
            messages.collect(),
            ("convergence", "diverged"),
        )
    };
    for no in [r#"200 {"success": false}"#, r#"200 {"Success":false}"#, r#"{"ok":false}"#, "409"] {
        let refuses = "Since its restart at 0.500 s C has refused every replication message that it answered";
        assert_eq!(told(no, no, 0), format!("{refuses}. C told A: `{no}`."));
    }
    let one_taken = told("409", "200", 0);
    assert!(!one_taken.contains("every") && one_taken.contains("which received 1 other"), "{one_taken}");
    let taken_later = told("409", "409", 1);
    assert!(!taken_later.contains("every") && !taken_later.contains("received"), "{taken_later}");
}

/// A acknowledges 1 under k, which B confirms. Then C leads, and acknowledges 2 under j.
#[test]
fn a_store_whose_leader_was_elected_without_an_acknowledged_write() {
    let told = |to_c: Option<&str>, ends: [Held; 3], kind: (&str, &str)| {
        let build = quorum("disk", 2, 2)
            .status(900, "A", "leader", Some(1), [30, 35])
            .does(1, "A", Said::write("k", 1, "", ""), [100, 110])
            .status(902, "C", "leader", Some(2), [500, 505])
            .does(1, "C", Said::write("j", 2, "", ""), [600, 610]);
        let mut messages = others("A", "C", 9);
        messages.push(answered(sent("A", "B", "1", 101), 102, "200"));
        messages.push(answered(sent("C", "A", "2", 601), 602, "200"));
        messages.extend(to_c.map(|answer| answered(sent("A", "C", "1", 101), 102, answer)));
        cause(build.settles(ends[0], ends[1], ends[2]).parse(), messages, kind)
    };
    let (k, j, both): (Held, Held, Held) = (&[("k", 1, "")], &[("j", 2, "")], &[("k", 1, ""), ("j", 2, "")]);
    for (ends, kind) in [
        ([j, j, j], ("quorum", "lost-acknowledged")),
        ([both, both, j], ("convergence", "diverged")),
        ([k, k, j], ("quorum", "too-few-replicas")),
    ] {
        let elected = "C was elected (term 2) although it lacked an acknowledged write: it had never received k=1, though B had.";
        assert_eq!([None, Some("409")].map(|to_c| told(to_c, ends, kind)), [elected; 2]);
        assert_eq!(told(Some("200"), ends, kind), "", "C had it");
    }
    assert_eq!(told(None, [k, k, both], ("quorum", "too-few-replicas")), "", "C caught up");
}

#[test]
fn equal_timestamps_are_a_tie() {
    let told = |version: &str| {
        let build = history("disk").write(0, "A", ("k", 1), "5A", [100, 110]).write(
            1,
            "B",
            ("k", 2),
            version,
            [100, 110],
        );
        let (winner, loser): (Held, Held) = (&[("k", 2, version)], &[("k", 1, "5A")]);
        let sent = SentWrites::new([answered(sent("B", "C", "2", 111), 112, "200")], true);
        let history = build.tie("higher").ends(winner, winner, loser).parse();
        found(&History { sent: Some(sent), ..history }, "convergence", "diverged")
    };
    let (tie, newer) = (told("5B"), told("6B"));
    assert!(
        tie.story.contains("the tie goes to")
            && tie.cause.starts_with("Two writes of k have equal timestamps"),
        "{tie:#?}"
    );
    assert!(newer.story.contains("The newest") && newer.cause.is_empty(), "{newer:#?}");
}

/// C lacks what A took at 500 ms, and logs an error at each of `times`.
fn quoted(build: Build, text: &str, times: &[u64], messages: Vec<SentWrite>) -> Option<String> {
    let held: Held = &[("k", 77, "1A")];
    let build =
        logs(build, "C", text, times).write(0, "A", ("k", 77), "1A", [500, 510]).ends(held, held, &[]);
    let history = History { sent: Some(SentWrites::new(messages, true)), ..build.parse() };
    let lww = found(&history, "lww", "lost-update");
    assert_eq!(
        nearby_error(&history, &lww),
        nearby_error(&history, &found(&history, "convergence", "diverged"))
    );
    nearby_error(&history, &lww)
}

fn logs(build: Build, node: &str, text: &str, times: &[u64]) -> Build {
    times.iter().fold(build, |build, ms| {
        build.event(
            *ms,
            "logged",
            Some(node),
            &format!(r#"{{"at_ms":{ms},"text":"{text}","place":"a.js:4"}}"#),
        )
    })
}

#[test]
fn an_error_about_something_else_is_not_quoted() {
    let (plain, often) = (|| history("disk"), [100, 200, 300, 400, 505]);
    assert!(quoted(plain(), "Error", &often, vec![]).is_some());
    assert_eq!(quoted(plain(), "Error", &often, others("A", "C", 9)), None, "the write never came to C");
    assert!(quoted(plain(), "Error", &[505], others("A", "C", 9)).is_some(), "it may have ended a thread");
    let noisy = || logs(plain(), "B", "Error", &often);
    assert_eq!(quoted(noisy(), "Error", &often, vec![]), None, "B logs it too, and is right");
    assert!(quoted(noisy(), "Error: 77", &often, vec![]).is_some(), "it names the value");
    let refuses = |ms| plain().write_as("fail", 5, "C", ("j", 9), "", [ms, ms + 2]);
    assert_eq!(quoted(refuses(504), "Error", &[505], vec![]), None, "C refused another request");
    assert!(quoted(refuses(300), "Error", &[505], vec![]).is_some());
}

#[test]
fn an_error_is_quoted_without_escapes() {
    let coloured = r"\u001b[1;31m[ERROR]\u001b(B\u001b[m \u001b]0;title\u0007Error: é\u001b";
    let told = quoted(history("disk"), coloured, &[505], vec![]);
    assert_eq!(told.as_deref(), Some("C's log says at 0.505 s: [ERROR] Error: é (a.js:4)"));
}

#[test]
fn the_wait_of_a_follower_for_its_election_is_no_time_of_recovery() {
    let rows = |role: &str| {
        let build = quorum("disk", 2, 2).restart("C", 100, 500).status(902, "C", role, None, [600, 605]);
        let build = build.write(1, "C", ("k", 1), "", [2_400, 2_410]).status(
            902,
            "C",
            "leader",
            None,
            [2_500, 2_505],
        );
        build.judge("availability").stats["recovery"].as_array().unwrap().len()
    };
    assert_eq!([rows("follower"), rows("leader")], [0, 1]);
}
