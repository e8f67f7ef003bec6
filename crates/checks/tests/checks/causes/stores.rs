//! Causes of violations. Each has a history in which it is reported and a similar one in which it is not. For simulated
//! clusters with bugs, all reported causes are verified in the history.

use std::collections::HashMap;
use std::path::Path;
use std::sync::{LazyLock, Mutex};

use checks::logged::nearby_error;
use checks::{Violation, unserved};
use histories::history::{History, Op, reader};
use regex::Regex;

use crate::build::quorum::quorum;
use crate::build::{Build, history, of_stores};
use crate::sim::NAMES;
use crate::sim::lww::{self, Bug, Config, Durability, Shown};

pub fn cause(build: &Build, check: &str, kind: &str) -> String {
    let result = build.judge(check);
    let found = result.violations.iter().find(|violation| violation.kind == kind);
    found.unwrap_or_else(|| panic!("no {kind}: {result:#?}")).cause.to_string()
}

/// A cluster in which nodes ignore updates: A, B and C have only the writes of their own clients.
fn deaf(ts: impl Fn(i64) -> i64) -> Build {
    let mut build = history("disk");
    let mut last = [0; 3];
    for round in 0..6 {
        for (place, node) in ["A", "B", "C"].into_iter().enumerate() {
            let value = 10 * round + place as i64 + 1;
            let start = 100 + 30 * round as u64;
            build = build.write(
                place as u64,
                node,
                ("k", value),
                &format!("{}{node}", ts(round)),
                [start, start + 10],
            );
            last[place] = value;
        }
    }
    let shown = ["A", "B", "C"].map(|node| format!("{}{node}", ts(5)));
    let held = |place: usize| [("k", last[place], shown[place].as_str())];
    build.ends(&held(0), &held(1), &held(2))
}

#[test]
fn peers_that_refuse_every_update_decide_no_tie() {
    // The clock stays at 0, so that all versions are tied.
    let build = deaf(|_| 0);
    let still = "The nodes' clocks never advance: all 18 writes that they took have ts 0.";
    assert_eq!(cause(&build, "convergence", "diverged"), still);
    assert!(!build.kinds("lww").contains(&"wrong-tie-winner"), "{:?}", build.kinds("lww"));
    assert_eq!(cause(&build, "lww", "two-values-one-version"), still);
    // If clocks advance in step, every write may have arrived and lost a tie.
    let build = deaf(|round| round + 1);
    assert_eq!(cause(&build, "convergence", "diverged"), "");
    // Those to other keys have nothing to lose to.
    let others = ["a", "b", "c", "d", "e"].into_iter().zip(1..);
    let alone = others.fold(build.clone(), |build, (key, at)| {
        let ms = 400 + 20 * at as u64;
        build.write(7, "C", (key, 100 + at), &format!("{}C", 6 + at), [ms, ms + 5]).read(
            8,
            "B",
            (key, None),
            "",
            [ms + 300, ms + 305],
        )
    });
    assert_eq!(
        cause(&alone, "convergence", "diverged"),
        "B never showed a single write that other nodes had taken, of 5 that were acknowledged."
    );
    let told = build.judge("lww").violations;
    assert!(told.iter().all(|violation| !violation.cause.contains("clock")), "{told:#?}");
}

#[test]
fn two_nodes_with_one_version_do_not_name_themselves() {
    let build = history("disk")
        .write(0, "A", ("k1", 1), "", [100, 110])
        .write(1, "C", ("k2", 2), "7C", [100, 110])
        .read(2, "B", ("k1", Some(1)), "7C", [200, 210])
        .agree(&[("k1", 1, "7C"), ("k2", 2, "7C")]);
    let told = cause(&build, "lww", "two-values-one-version");
    assert_eq!(told, "C is named as the origin of a write that A took.");
}

#[test]
fn versions_per_key_are_not_a_stopped_clock() {
    let keys = ["k0", "k1", "k2", "k3", "k4", "k5"];
    let told = |again: &str| {
        let mut build = history("disk");
        for (place, key) in keys.into_iter().enumerate() {
            let (node, start) = (["A", "B", "C"][place % 3], 100 + 50 * place as u64);
            build = build.write(0, node, (key, place as i64 + 1), &format!("1{node}"), [start, start + 10]);
        }
        let build = build.write(0, "A", ("k0", 9), again, [500, 510]);
        cause(&build.ends(&[("k0", 9, again)], &[("k1", 2, "1B")], &[]), "convergence", "diverged")
    };
    // The second write of a key shows it.
    assert!(!told("2A").contains("clocks"), "{}", told("2A"));
    assert_eq!(told("1A"), "The nodes' clocks never advance: all 7 writes that they took have ts 1.");
}

#[test]
fn a_node_that_was_down_is_distinguished() {
    let build = |down: [u64; 2]| {
        history("disk")
            .write(0, "A", ("k", 1), "1A", [50, 60])
            .restart("B", down[0], down[1])
            .write(0, "A", ("k", 2), "5A", [400, 410])
            .ends(&[("k", 2, "5A")], &[("k", 1, "1A")], &[("k", 2, "5A")])
    };
    let told = cause(&build([300, 700]), "convergence", "diverged");
    assert_eq!(told, "B was down when A took k=2, and has not shown that write since.");
    assert_eq!(cause(&build([100, 200]), "convergence", "diverged"), "");
    let slow = build([300, 350]).event(700, "ready", Some("B"), "{}");
    let told = cause(&slow, "convergence", "diverged");
    assert_eq!(told, "B was starting when A took k=2, and has not shown that write since.");
}

#[test]
fn a_write_of_unknown_outcome_gives_no_cause() {
    let build = |kind: &str, shown: bool| {
        let build = history("disk").restart("B", 100, 700).write_as(
            kind,
            0,
            "A",
            ("k", 5),
            if kind == "ok" { "5A" } else { "" },
            [200, 210],
        );
        let build = if shown { build.read(1, "A", ("k", Some(5)), "5A", [300, 310]) } else { build };
        cause(&build.ends(&[("k", 5, "5A")], &[], &[("k", 5, "5A")]), "convergence", "diverged")
    };
    let down = "B was down when A took k=5, and has not shown that write since.";
    assert_eq!([build("ok", false), build("info", true), build("info", false)], [down, down, ""]);
}

#[test]
fn a_node_that_restarted_empty_was_not_updated() {
    let told = |durability: &str, restarted: &str| {
        let build =
            history(durability).write(0, "A", ("k", 5), "5A", [100, 110]).restart(restarted, 300, 700);
        cause(&build.ends(&[("k", 5, "5A")], &[], &[("k", 5, "5A")]), "convergence", "diverged")
    };
    assert_eq!(told("memory", "B"), "B was restarted at 0.700 s, and has not shown k=5 since.");
    // With a disk it still has its data; a node that was not restarted has lost nothing.
    assert_eq!([told("disk", "B"), told("memory", "C")], ["", ""]);
}

/// It may have been updated in between, so it is unknown which restart lost the data.
#[test]
fn none_of_several_restarts_is_blamed_alone() {
    let told = |durability: &str, written_ms: u64, seen: bool| {
        let build = history(durability).write(0, "A", ("k", 5), "5A", [written_ms, written_ms + 10]);
        let build = if seen { build.read(1, "B", ("k", Some(5)), "5A", [200, 210]) } else { build };
        let build = build.restart("B", 300, 400).restart("B", 600, 700);
        cause(&build.ends(&[("k", 5, "5A")], &[], &[("k", 5, "5A")]), "convergence", "diverged")
    };
    assert_eq!(
        told("memory", 100, false),
        "B was restarted 2 times, the last time at 0.700 s, and has not shown k=5 since."
    );
    assert_eq!(told("memory", 450, false), "B was restarted at 0.700 s, and has not shown k=5 since.");
    assert_eq!(told("disk", 350, false), "B was down when A took k=5, and has not shown that write since.");
    assert_eq!(
        told("memory", 100, true),
        "B had k=5 at 0.210 s, but not after it was restarted 2 times, the last time at 0.700 s."
    );
}

#[test]
fn a_node_that_deleted_a_key_is_not_blamed() {
    let delete = |ms: u64| {
        let head = r#""process":0,"f":"delete","key":"k","node":"A""#;
        let version = r#","version":{"ts":2,"origin":"A"}"#;
        [(ms, format!(r#"{head},"type":"invoke""#)), (ms + 10, format!(r#"{head},"type":"ok"{version}"#))]
    };
    let told = |held: &[(&str, i64, &str)]| {
        let mut build = history("disk").write(0, "A", ("k", 1), "1A", [100, 110]);
        build.events.extend(delete(200));
        let build = build.read(0, "A", ("k", Some(1)), "1A", [300, 310]);
        cause(&build.agree(held), "read-your-writes", "read-your-writes")
    };
    // What it holds in the end says nothing about the time of the read.
    assert_eq!(told(&[]), "");
    assert_eq!(told(&[("k", 1, "1A")]), "");
}

#[test]
fn a_delete_of_unknown_outcome_may_have_removed_a_key_from_one_node() {
    let told = |asked: &str| {
        let head = format!(r#""process":0,"f":"delete","key":"k","node":"{asked}""#);
        let build =
            history("disk").write(1, "A", ("k", 1), "", [100, 110]).write(1, "A", ("j", 2), "", [120, 130]);
        let build = build
            .raw(200, &format!(r#"{head},"type":"invoke""#))
            .raw(210, &format!(r#"{head},"type":"info""#));
        let all = [("k", 1, ""), ("j", 2, "")];
        cause(&build.ends(&all[1..], &all, &all), "convergence", "diverged")
    };
    assert_eq!(
        told("A"),
        "A was asked to delete k at 0.200 s, and the client was never told whether it did."
    );
    assert_eq!(told("B"), "", "B still has it");
}

#[test]
fn keys_of_the_nodes_own_are_counted_once() {
    let held = [("k", 1, "1A"), ("motd", 99, "")];
    let build = history("disk").write(0, "A", ("k", 1), "1A", [100, 110]).snapshot("A", &held, [200, 210]);
    assert_eq!(build.agree(&held).judge("convergence").evidence["foreign_keys"], 1);
}

#[test]
fn the_last_of_several_deletes_is_the_one_that_is_missing() {
    let mut build = history("disk").write(0, "A", ("k", 1), "", [100, 110]);
    for ms in [200, 400] {
        let head = r#""process":0,"f":"delete","key":"k","node":"A""#;
        build.events.push((ms, format!(r#"{head},"type":"invoke""#)));
        build.events.push((ms + 10, format!(r#"{head},"type":"ok""#)));
        build = build.write(0, "A", ("k", ms as i64), "", [ms - 50, ms - 40]);
    }
    let found = build.ends(&[], &[], &[("k", 1, "")]).judge("convergence").violations;
    assert!(found[0].story.contains("0.410 s"), "{}", found[0].story);
}

#[test]
fn deletes_are_said_not_to_be_replicated_only_if_none_arrives() {
    let delete = |key: &str, ms: u64| {
        let head = format!(r#""process":0,"f":"delete","key":"{key}","node":"A""#);
        [(ms, format!(r#"{head},"type":"invoke""#)), (ms + 10, format!(r#"{head},"type":"ok""#))]
    };
    let told = |arrives: bool| {
        let mut build =
            history("disk").write(0, "A", ("k", 1), "", [50, 60]).write(2, "A", ("j", 2), "", [50, 60]);
        build.events.extend(delete("j", 200));
        build.events.extend(delete("k", 400));
        let build = build.read(1, "B", ("j", Some(2)), "", [100, 110]);
        let build = build.read(1, "B", ("j", (!arrives).then_some(2)), "", [300, 310]).restart("A", 450, 700);
        let held = [("k", 1, ""), ("j", 2, "")];
        let held = &held[..if arrives { 1 } else { 2 }];
        let found = build.ends(&[], held, held).judge("convergence").violations;
        found.iter().find(|found| found.key.as_deref() == Some("k")).unwrap().cause.to_string()
    };
    assert_eq!(told(true), "", "that A was killed soon after may be chance");
    let never = "B still holds 2 of the 2 keys that were deleted at A and not written again.";
    assert_eq!(told(false), never);
}

#[test]
fn a_node_that_confuses_two_writes_has_lost_neither() {
    let told = |ts: [&str; 4]| {
        let mut build = history("disk");
        for (value, ts) in (1..).zip(ts) {
            let start = 100 * value as u64;
            build = build.write(0, "A", ("k", value), ts, [start, start + 10]);
        }
        let build = build.read(0, "A", ("k", Some(1)), ts[0], [500, 510]);
        cause(&build.agree(&[("k", 1, ts[0])]), "read-your-writes", "read-your-writes")
    };
    assert_eq!(told(["7A"; 4]), "A's clock never advances: all 4 writes it took have ts 7.");
    assert_eq!(told(["1A", "2A", "3A", "4A"]), "A acknowledged k=4, but never showed that write.");
}

#[test]
fn data_that_had_arrived_was_not_lost_with_its_sender() {
    let build = |seen: bool| {
        let build = history("disk").write(0, "A", ("k", 1), "3A", [280, 290]).restart("A", 300, 600);
        let build = if seen { build.read(1, "B", ("k", Some(1)), "3A", [292, 296]) } else { build };
        build.ends(&[], &[], &[])
    };
    assert_eq!(
        cause(&build(false), "lww", "lost-update"),
        "A was killed 10 ms after it had acknowledged k=1, and never showed that write."
    );
    let all = build(true).judge("convergence").violations;
    assert!(all.is_empty(), "{all:#?}");
    let lost = build(true).judge("lww").violations;
    let of_b = lost.iter().filter(|violation| violation.nodes == ["B"]);
    of_b.for_each(|violation| {
        assert_eq!(&*violation.cause, "B had k=1 at 0.296 s and lost it again, without a restart.")
    });
}

#[test]
fn reads_that_never_find_anything_are_not_called_early() {
    let build = |answers: bool| {
        let mut build = history("disk");
        let mut held = Vec::new();
        for round in 0..6_i64 {
            let key = ["k0", "k1", "k2", "k3", "k4", "k5"][round as usize];
            let start = 100 + 50 * round as u64;
            let version = ["1A", "2A", "3A", "4A", "5A", "6A"][round as usize];
            let late = answers && round > 0;
            build = build.write(0, "A", (key, round + 1), version, [start, start + 5]).read(
                0,
                "A",
                (key, late.then_some(round + 1)),
                if late { version } else { "" },
                [start + 10, start + 15],
            );
            held.push((key, round + 1, version));
        }
        build.agree(&held)
    };
    let told = |build: Build| cause(&build, "read-your-writes", "read-your-writes");
    let late = build(false).read(0, "A", ("k0", None), "", [1200, 1210]);
    assert_eq!(told(late), "A answered each of its 7 reads as if there were no such key.");
    let early = r"^A answered without k\d=\d 10 ms after A had acknowledged it, and showed it the next time that it was asked, at ";
    let early = regex::Regex::new(early).unwrap();
    for build in [build(false), build(true)] {
        let told = told(build);
        assert!(early.is_match(&told), "{told}");
    }
}

#[test]
fn without_versions_no_node_is_called_outdated() {
    // It is unknown which of the two was written last.
    let open = history("disk")
        .write(0, "A", ("k", 1), "", [100, 110])
        .write(1, "B", ("k", 2), "", [100, 110])
        .ends(&[("k", 1, "")], &[("k", 2, "")], &[("k", 2, "")]);
    let result = open.judge("convergence");
    let [violation] = &result.violations[..] else { panic!("{result:#?}") };
    assert_eq!((&violation.nodes[..], &*violation.cause), (&["A"].map(str::to_owned)[..], ""));
    assert!(!violation.story.contains("newest"), "{}", violation.story);
    // B had shown the first when it accepted the second.
    let known = history("disk")
        .write(0, "A", ("k", 1), "", [100, 110])
        .read(1, "B", ("k", Some(1)), "", [120, 130])
        .write(1, "B", ("k", 2), "", [140, 150])
        .ends(&[("k", 1, "")], &[("k", 2, "")], &[("k", 2, "")]);
    let result = known.judge("convergence");
    assert_eq!(result.violations[0].nodes, ["A"]);
    assert!(result.violations[0].story.contains("The newest: process 1 wrote k = 2 at B"), "{result:#?}");
}

#[test]
fn a_correct_delete_is_not_blamed() {
    let delete = |ms: u64| {
        let head = r#""process":1,"f":"delete","key":"k","node":"B""#;
        [(ms, format!(r#"{head},"type":"invoke""#)), (ms + 10, format!(r#"{head},"type":"ok""#))]
    };
    let mut build = history("disk").write(1, "B", ("k", 1), "", [100, 110]);
    build.events.extend(delete(200));
    let result = build.ends(&[("k", 1, "")], &[], &[("k", 1, "")]).judge("convergence");
    let [violation] = &result.violations[..] else { panic!("{result:#?}") };
    assert_eq!(violation.nodes, ["A", "C"], "{violation:#?}");
}

#[test]
fn an_error_in_a_log_is_quoted_if_its_node_was_involved() {
    let told = |node: &str, at_ms: u64| {
        let value = format!(r#"{{"at_ms":{at_ms},"text":"KeyError: 'clock'","place":"node.py:17"}}"#);
        let build = history("disk")
            .write(0, "A", ("k", 1), "1A", [300, 310])
            .event(at_ms, "logged", Some(node), &value)
            .ends(&[("k", 1, "1A")], &[], &[("k", 1, "1A")]);
        let result = build.judge("convergence");
        nearby_error(&build.parse(), &result.violations[0]).unwrap_or_default()
    };
    // B lacks a write that A accepted: either may have failed, during the write or the replication.
    assert_eq!(told("B", 305), "B's log says at 0.305 s: KeyError: 'clock' (node.py:17)");
    assert_eq!(told("A", 700), "A's log says at 0.700 s: KeyError: 'clock' (node.py:17)");
    assert_eq!([told("C", 305), told("B", 290), told("B", 900)], ["", "", ""]);
}

#[test]
fn errors_of_a_node_that_refuses_operations_are_quoted() {
    let told = |node: &str| {
        let value = r#"{"at_ms":5001,"text":"TypeError: no clock","place":null}"#;
        let build = (0..20).fold(quorum("disk", 2, 2), |build, round| {
            let ms = 4_000 + 100 * round;
            build.write_as("info", round, "A", ("k", round as i64), "", [ms, ms + 5])
        });
        unserved(&checks::Run::new(&build.event(5_001, "logged", Some(node), value).parse())).concat()
    };
    let [own, of_another] = [told("A"), told("B")];
    assert!(own.contains("`write` (A's log says at 5.001 s: TypeError: no clock) outside faults"), "{own}");
    assert!(of_another.contains("`write` outside faults"), "{of_another}");
}

/// Facts about one value, read from the history without the checks.
struct Record<'h> {
    history: &'h History,
    key: &'h str,
}

impl<'h> Record<'h> {
    /// When `node` returned `value` for the key, in ns.
    fn shown(&self, node: &str, value: &str) -> Vec<u64> {
        let shows = |op: &&'h Op| {
            let held = op.snapshot().and_then(|held| held.get(self.key)).map(|held| &held.value);
            let read = (&*op.f == "read" && op.key.as_deref() == Some(self.key)).then_some(&op.value);
            op.is_ok()
                && op.node.as_deref() == Some(node)
                && held.or(read).is_some_and(|shown| shown.to_string() == value)
        };
        self.history.ops.iter().filter(shows).map(Op::end_ns).collect()
    }
}

/// Caches patterns: compiling takes longer than judging a history.
fn regex(pattern: &str) -> Regex {
    static COMPILED: LazyLock<Mutex<HashMap<String, Regex>>> = LazyLock::new(Mutex::default);
    let mut compiled = COMPILED.lock().unwrap();
    compiled.entry(pattern.to_owned()).or_insert_with(|| Regex::new(pattern).unwrap()).clone()
}

/// Verifies the statements of a cause in the history.
fn verify(history: &History, violation: &Violation) {
    let cause = &*violation.cause;
    let told = |pattern: &str| {
        regex(pattern).captures(cause).map(|found| {
            found
                .iter()
                .skip(1)
                .map(|part| part.map_or("", |part| part.as_str()).to_owned())
                .collect::<Vec<_>>()
        })
    };
    let wrote = regex(r"wrote (\S+) = (\S+) at (\w)");
    let written = wrote.captures_iter(&violation.story).last();
    let Some((key, value, writer)) =
        written.map(|found| (found[1].to_owned(), found[2].to_owned(), found[3].to_owned()))
    else {
        return;
    };
    let record = Record { history, key: &key };
    if let Some(parts) = told(r"(\w) acknowledged \S+, but never showed that write\.") {
        assert!(record.shown(&parts[0], &value).is_empty(), "it did: {violation:#?}");
    }
    if let Some(parts) =
        told(r"(\w) was restarted (?:\d+ times, the last time )?at ([\d.]+) s, and has not shown \S+ since")
    {
        let since = |ns: &u64| *ns as f64 / 1e9 > parts[1].parse().unwrap();
        assert!(!record.shown(&parts[0], &value).iter().any(since), "it did: {violation:#?}");
    }
    if cause.contains("no other node ever showed it") {
        let shown = NAMES[..3]
            .iter()
            .filter(|node| **node != writer)
            .any(|node| !record.shown(node, &value).is_empty());
        assert!(!shown, "one did: {violation:#?}");
    }
    if let Some(parts) = told(r"(\w) had \S+=\S+ at ([\d.]+) s") {
        let at = |ns: &u64| format!("{:.3}", *ns as f64 / 1e9) == parts[1];
        assert!(record.shown(&parts[0], &value).iter().any(at), "it had not: {violation:#?}");
    }
    for pattern in [
        r"in force when (\w) took the write, and (\w) ",
        r"(\w) was down when (\w) took ",
        r"(\w) never showed a single write that (\w) had",
    ] {
        if let Some(parts) = told(pattern) {
            assert_ne!(parts[0], parts[1], "a node does not fail to reach itself: {violation:#?}");
        }
    }
    if let Some(parts) = told(r"(\w) never showed a single write that (\w|other nodes) had taken") {
        let foreign =
            history.ops.iter().filter(|op| &*op.f == "write" && op.node.as_deref() != Some(&*parts[0]));
        let foreign = foreign.filter(|op| parts[1].len() > 1 || op.node.as_deref() == Some(&*parts[1]));
        for op in foreign {
            let record = Record { history, key: op.key.as_deref().unwrap() };
            assert!(
                record.shown(&parts[0], &op.value.to_string()).is_empty(),
                "it showed {}: {violation:#?}",
                op.value
            );
        }
    }
}

#[test]
fn no_cause_contradicts_the_history_of_a_simulated_cluster() {
    let bugs = [
        Bug::NoTieBreak,
        Bug::LastArrivalWins,
        Bug::NoReceiveRule,
        Bug::NoTick,
        Bug::ForgetsOnCrash,
        Bug::AckBeforeApply,
        Bug::CachedReads,
        Bug::LostReplication,
        Bug::NoCatchUp,
    ];
    let mut told = 0;
    for (seed, bug) in (0..45).zip(bugs.iter().cycle()) {
        let shown = if seed % 2 == 0 { Shown::Full } else { Shown::Nothing };
        let durability = if seed % 4 < 2 { Durability::Disk } else { Durability::Memory };
        let config = Config::new(Some(*bug), durability, shown);
        let text = lww::run(seed, &config).history;
        let history = reader::read_from(text.as_bytes(), Path::new("simulated")).unwrap();
        for check in of_stores() {
            for violation in check.check(&history).violations {
                verify(&history, &violation);
                told += u32::from(!violation.cause.is_empty());
            }
        }
    }
    assert!(told > 100, "only {told} causes were told");
}
