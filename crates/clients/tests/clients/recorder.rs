//! The history file stays readable if the harness crashes.

use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;

use histories::history::Held;
use histories::history::nemesis::{
    DatagramTotals, Edge, Event, Evidence, Exit, FaultChange, Link, LinkTotals, Links,
};
use histories::history::recorder::{Completion, RecordedRequest, Recorder};
use histories::history::{Number, Outcome, Phase, Value, Version, reader};
use serde_json::{Value as Json, json};

use crate::second;

/// All events of a history; panics on invalid JSON or wrong order.
pub fn events(path: &Path) -> Vec<Json> {
    let text = std::fs::read_to_string(path).unwrap();
    assert!(text.is_empty() || text.ends_with('\n'), "the last line is torn");
    let events: Vec<Json> = text.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    let mut last_time = 0;
    for (place, event) in events.iter().enumerate() {
        assert_eq!(event["index"], place);
        let time = event["time"].as_u64().unwrap();
        assert!(time >= last_time, "time runs backwards at {event}");
        last_time = time;
    }
    events
}

fn without_time(mut event: Json) -> Json {
    event.as_object_mut().unwrap().remove("time");
    event
}

#[test]
fn events_are_written_as_documented() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("history.jsonl");
    let recorder = Recorder::create(&path).unwrap();
    let value = Value::int(17);
    let asked = RecordedRequest { process: 3, f: "write", key: Some("k1"), value: &value, node: "B" };
    let version = Version { ts: Number::Int(9), origin: "B".into() };
    recorder.nemesis(None, &Event::Converged { ms: 812 });
    recorder.nemesis(None, &Event::Phase(Phase::Main));
    recorder.invoke(asked);
    recorder.complete(
        asked,
        Completion { outcome: Outcome::Ok, version: Some(&version), ..Completion::default() },
    );
    let read = RecordedRequest { process: 4, f: "read", key: Some("k \"1\""), value: &Value::Nil, node: "C" };
    recorder.invoke(read);
    recorder.complete(
        read,
        Completion { outcome: Outcome::Ok, value: Some(&Value::Text("x\n".into())), ..Completion::default() },
    );
    recorder.invoke(asked);
    recorder.complete(
        asked,
        Completion { error: Some("timeout after 1s"), raw: Some("\u{fffd}<html>"), ..Completion::default() },
    );
    let held = Held { value: Value::int(17), version: Some(version) };
    let bare = Held { value: Value::int(3), version: None };
    let snapshot = [("k1".into(), held), ("k2".into(), bare)].into();
    let probe = RecordedRequest { process: 6, f: "snapshot", key: None, value: &Value::Nil, node: "A" };
    recorder.invoke(probe);
    recorder.complete(
        probe,
        Completion { outcome: Outcome::Ok, snapshot: Some(&snapshot), ..Completion::default() },
    );
    recorder.nemesis(Some("B"), &Event::Start { pid: 123 });
    assert_eq!(recorder.finish().unwrap().events, 11);
    let written: Vec<Json> = events(&path).into_iter().map(without_time).collect();
    let expected = json!([
        {"index":0,"process":"nemesis","type":"info","f":"converged","value":{"ms":812}},
        {"index":1,"process":"nemesis","type":"info","f":"phase","value":"main"},
        {"index":2,"process":3,"type":"invoke","f":"write","key":"k1","value":17,"node":"B"},
        {"index":3,"process":3,"type":"ok","f":"write","key":"k1","value":17,"node":"B","version":{"ts":9,"origin":"B"}},
        {"index":4,"process":4,"type":"invoke","f":"read","key":"k \"1\"","value":null,"node":"C"},
        {"index":5,"process":4,"type":"ok","f":"read","key":"k \"1\"","value":"x\n","node":"C"},
        {"index":6,"process":3,"type":"invoke","f":"write","key":"k1","value":17,"node":"B"},
        {"index":7,"process":3,"type":"info","f":"write","key":"k1","value":17,"node":"B","error":"timeout after 1s","raw":"\u{fffd}<html>"},
        {"index":8,"process":6,"type":"invoke","f":"snapshot","value":null,"node":"A"},
        {"index":9,"process":6,"type":"ok","f":"snapshot","value":{"k1":{"value":17,"version":{"ts":9,"origin":"B"}},"k2":{"value":3}},"node":"A"},
        {"index":10,"process":"nemesis","type":"info","f":"start","value":{"pid":123},"node":"B"},
    ]);
    assert_eq!(Json::from(written), expected);
}

#[test]
fn what_the_harness_did_is_read_as_it_was_recorded() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("history.jsonl");
    let recorder = Recorder::create(&path).unwrap();
    let link = Link { from: "A".into(), to: "B".into() };
    let datagrams = DatagramTotals { delivered: 3, dropped: 1, ..DatagramTotals::default() };
    let totals = LinkTotals { held_bytes: 812, datagrams, ..LinkTotals::default() };
    let exit = Exit { pid: Some(7), signal: Some(9), code: None };
    let begun = Evidence { links: Links::Named(vec![link.clone()]), ..Evidence::default() };
    let ended = Evidence {
        exits: [("B".into(), exit)].into(),
        links: Links::Counted([(link, totals)].into()),
        idle: Some(false),
        ..Evidence::default()
    };
    let record = |edge, took_effect, evidence: &Evidence| {
        let (target, label, evidence) = (vec!["B".into()], "kill B".into(), evidence.clone());
        let change = FaultChange { fault: 4, edge, target, label, took_effect, evidence };
        recorder.nemesis(None, &Event::Fault { f: "kill".into(), value: Box::new(change) });
        reader::read(&path).unwrap().faults.remove(0)
    };
    recorder.nemesis(Some("B"), &Event::Start { pid: 7 });
    assert_eq!(record(Edge::Begin, None, &begun).evidence, begun);
    recorder.nemesis(Some("B"), &Event::Exit { exit, expected: true, log: Vec::new() });
    let fault = record(Edge::End, Some(true), &ended);
    assert_eq!((&*fault.f, &*fault.label, fault.took_effect), ("kill", "kill B", true));
    assert_eq!(fault.links(), [("A", "B")]);
    assert_eq!(fault.evidence, ended);
    let life = reader::read(&path).unwrap().lives["B"][0].clone();
    assert_eq!((life.pid, life.signal, life.expected), (7, Some(9), true));
}

#[test]
fn an_event_is_in_the_file_when_the_call_returns() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("history.jsonl");
    let recorder = Recorder::create(&path).unwrap();
    let value = Value::int(1);
    let asked = RecordedRequest { process: 0, f: "write", key: Some("k1"), value: &value, node: "A" };
    recorder.invoke(asked);
    assert_eq!(events(&path).len(), 1);
    recorder.complete_deferred(asked, Completion::default());
    recorder.invoke(asked);
    assert_eq!(events(&path).len(), 3);
    recorder.complete_deferred(asked, Completion::default());
    recorder.flush();
    assert_eq!(events(&path).len(), 4);
    assert_eq!(recorder.written().bytes, path.metadata().unwrap().len());
}

#[test]
fn threads_record_in_one_order() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("history.jsonl");
    let recorder = Recorder::create(&path).unwrap();
    std::thread::scope(|scope| {
        for process in 0..4 {
            let recorder = Arc::clone(&recorder);
            scope.spawn(move || record(&recorder, process, 500));
        }
    });
    let events = events(&path);
    assert_eq!(events.len(), 4000);
    for process in 0..4 {
        let own: Vec<&str> = events
            .iter()
            .filter(|event| event["process"] == process)
            .map(|event| event["type"].as_str().unwrap())
            .collect();
        assert_eq!(own, ["invoke", "ok"].repeat(500));
    }
}

fn record(recorder: &Recorder, process: u64, operations: i64) {
    for number in 0..operations {
        let value = Value::int(number);
        let asked = RecordedRequest { process, f: "write", key: Some("k1"), value: &value, node: "A" };
        recorder.invoke(asked);
        recorder.complete(asked, Completion { outcome: Outcome::Ok, ..Completion::default() });
    }
}

/// Records until the process is killed. Events are reported only after they are recorded.
fn record_for_ever(path: &str) -> ! {
    let recorder = Recorder::create(path).unwrap();
    let mut err = std::io::stderr().lock();
    let value = Value::int(1);
    let asked = RecordedRequest { process: 0, f: "write", key: Some("k1"), value: &value, node: "A" };
    loop {
        let index = recorder.invoke(asked);
        writeln!(err, "recorded {index}").unwrap();
        recorder.complete(asked, Completion { outcome: Outcome::Ok, ..Completion::default() });
    }
}

#[test]
fn a_kill_loses_nothing_that_happened() {
    if let Some(path) = second::order() {
        record_for_ever(&path);
    }
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("history.jsonl");
    for round in 1..=10 {
        let mut child = second::command(&path).stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
        let mut told = BufReader::new(child.stderr.take().unwrap()).lines();
        // The last line may be truncated, to no number or a smaller one.
        let recorded = |line: String| line.strip_prefix("recorded ")?.parse::<usize>().ok();
        // Each round kills after more events, at a different point within one.
        let mut last = None;
        while last.is_none_or(|last| last < round * 137) {
            last = recorded(told.next().unwrap().unwrap()).or(last);
        }
        child.kill().unwrap();
        child.wait().unwrap();
        let last = told.map_while(Result::ok).filter_map(recorded).last().max(last).unwrap();
        let text = std::fs::read_to_string(&path).unwrap();
        let whole = &text[..text.rfind('\n').unwrap() + 1];
        std::fs::write(&path, whole).unwrap();
        assert!(
            events(&path).len() > last,
            "event {last} had happened, and {} are in the file",
            events(&path).len()
        );
    }
}

#[test]
#[ignore = "slow tier: writes a million events"]
fn memory_stays_flat() {
    second::alone(|| {
        let folder = tempfile::tempdir().unwrap();
        let recorder = Recorder::create(folder.path().join("history.jsonl")).unwrap();
        record(&recorder, 0, 1000);
        let before = resident_bytes();
        record(&recorder, 0, 500_000);
        let grown = resident_bytes().saturating_sub(before);
        // A million events are 100 MB on disk.
        assert!(grown < 1 << 20, "a million events took {grown} bytes of memory");
    });
}

fn resident_bytes() -> u64 {
    let statm = std::fs::read_to_string("/proc/self/statm").unwrap();
    statm.split_whitespace().nth(1).unwrap().parse::<u64>().unwrap() * 4096
}
