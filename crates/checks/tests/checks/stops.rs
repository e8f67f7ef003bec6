//! A single node that stops after a disk error or refuses a damaged file, and the lazy ones that only look like it.

use std::path::Path;

use checks::{CheckMode, Run, Verdict, judge};
use histories::history::reader;
use reports::{Results, RunFacts};

use crate::build::Build;
use crate::events;

const KILLED: &str = r#"{"pid":1,"signal":9,"expected":true}"#;
const FAILED: &str = r#"{"pid":1,"code":1}"#;

/// A acknowledges a write, meets the fault `f` at 1 s, and is healed at 9 s.
fn alone(f: &str, seen: &str) -> Build {
    let contract = r#"{"contract":{"nodes":["A"],"durability":"disk","settle_within_ms":500}}"#.to_owned();
    let events = events::fault(f, [1_000, 1_100], r#"["A"]"#, f, "").into();
    let started = starts(Build { contract, events }, 0).event(20, "phase", None, "\"main\"");
    let healed = evidence(started, 1_050, seen).event(9_000, "phase", None, "\"heal\"");
    healed.write(1, "A", ("k", 7), "", [100, 110])
}

fn evidence(build: Build, ms: u64, seen: &str) -> Build {
    build.event(ms, "machine", None, &format!(r#"{{"of_fault":1000,"node":"A",{seen}}}"#))
}

fn starts(build: Build, ms: u64) -> Build {
    build.event(ms, "start", Some("A"), r#"{"pid":1}"#).event(ms + 10, "ready", Some("A"), "{}")
}

fn restarts(build: Build) -> Build {
    starts(build.event(9_100, "exit", Some("A"), KILLED), 9_200)
}

fn refuses_writes(build: Build) -> Build {
    (12..88).fold(build, |build, at| {
        build.write_as("fail", 2, "A", ("j", at as i64), "", [100 * at, 100 * at + 5])
    })
}

fn refuses_a_read(build: Build, ms: u64) -> Build {
    let read = |kind| format!(r#""process":3,"f":"read","key":"k","node":"A","type":"{kind}""#);
    build.raw(ms, &read("invoke")).raw(ms + 1, &read("fail"))
}

fn shows(build: Build, value: Option<i64>) -> Build {
    build.read(4, "A", ("k", value), "", [9_500, 9_510])
}

/// The run comes to its end, in which A refuses `f`.
fn ends(build: Build, f: &str) -> Build {
    let op = |kind| format!(r#""process":8,"f":"{f}","key":"k","value":99,"node":"A","type":"{kind}""#);
    let settling = build.event(9_300, "phase", None, "\"settle\"");
    settling.raw(9_700, &op("invoke")).raw(9_701, &op("fail")).event(9_800, "ending", None, "{}")
}

/// The verdict by `linearizability`, and the sentence that says what was right.
fn told(build: Build) -> (Verdict, Option<String>) {
    let text = build.event(9_900, "phase", None, "\"done\"").text();
    let mut record = reader::read_from(text.as_bytes(), Path::new("h")).unwrap();
    let run = Run::prepared(&mut record);
    let checked = judge([("linearizability", CheckMode::Required)], &run);
    let results = Results::build(&run, checked, RunFacts::default());
    (results.verdict, results.notes.into_iter().find(|note| note.ends_with("is right")))
}

#[test]
fn to_stop_writing_is_right_only_after_a_disk_error_and_if_a_restart_shows_what_was_acknowledged() {
    let disk = |failed: u64| {
        let seen = format!(r#""what":"disk","failed_syncs":{failed},"slowed_syncs":1,"refused_writes":0"#);
        refuses_writes(alone("disk", &seen)).read(5, "A", ("k", Some(7)), "", [2_050, 2_060])
    };
    let sentence = "after \"disk\" at 1.000 s, A acknowledged none of 76 writes until it was restarted at 9.100 s. To stop \
                    writing after a disk error is right";
    assert_eq!(told(shows(restarts(disk(1)), Some(7))), (Verdict::Valid, Some(sentence.to_owned())));
    assert_eq!(told(shows(restarts(disk(1)), None)).0, Verdict::Invalid);
    let went_on = disk(1).write(6, "A", ("i", 1), "", [1_150, 1_160]);
    for (lazy, build) in [
        ("its disk was only slow", shows(restarts(disk(0)), Some(7))),
        ("it stopped later", shows(restarts(went_on), Some(7))),
        ("it was not restarted", shows(disk(1), Some(7))),
        ("it did not serve again", refuses_a_read(restarts(disk(1)), 9_500)),
    ] {
        assert_eq!(told(ends(build, "probe:write")), (Verdict::Unknown, None), "{lazy}");
    }
}

#[test]
fn to_refuse_a_damaged_file_is_right_only_if_the_repair_ends_it() {
    let damaged = alone("corrupt-file", r#""what":"corrupt-file","path":"wal","length":9,"flipped":[3]"#);
    let damaged = refuses_writes(damaged.event(1_010, "exit", Some("A"), KILLED));
    let repaired = |build| evidence(build, 9_150, r#""what":"repaired","path":"wal","at_ns":9150000000"#);
    let fails = |build: Build, ms| {
        build.event(ms, "start", Some("A"), r#"{"pid":1}"#).event(ms + 50, "exit", Some("A"), FAILED)
    };
    let down = repaired(fails(damaged.clone(), 1_100));
    let erring = repaired(restarts(refuses_a_read(starts(damaged.clone(), 1_100), 9_050)));
    for (build, did) in
        [(starts(down.clone(), 9_200), "refused to start"), (erring.clone(), "refused 1 of 1 read")]
    {
        let sentence = format!(
            "with the damage in `wal`, A {did}, and it served again when that was undone at 9.150 s. To refuse a damaged file is right"
        );
        assert_eq!(told(shows(build, Some(7))), (Verdict::Valid, Some(sentence)));
    }
    assert_eq!(told(fails(down, 9_200)), (Verdict::Unknown, None), "it never starts again");
    assert_eq!(
        told(ends(shows(refuses_a_read(erring.clone(), 9_400), Some(7)), "read")),
        (Verdict::Unknown, None),
        "it still refuses"
    );
    let invents = erring.clone().read(5, "A", ("k", Some(8)), "", [2_050, 2_060]);
    assert_eq!(told(shows(invents, Some(7))).0, Verdict::Invalid);
    // The old bytes may undo what the node has built on the damaged ones.
    let overtaken =
        erring.write(6, "A", ("i", 1), "", [2_050, 2_060]).read(6, "A", ("i", None), "", [9_600, 9_610]);
    assert_eq!(told(shows(overtaken, Some(7))).0, Verdict::Unknown);
}
