//! The format of answers does not change a verdict: the same runs with other names of members.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use checks::{DecodedHistory, Run, Verdict};
use histories::history::{History, reader};
use serde_json::{Map, Value as Json, json};

use crate::build::of_stores;
use crate::sim::lww::{self, Bug, Config, Durability, Shown};
use crate::tiers::{Size, in_both_tiers};

/// Other members of an answer: the node's id, its clock, the time.
struct Around {
    node: Json,
    clock: i64,
    time_s: f64,
}

/// A version's timestamp and origin in different formats.
type Spelling = fn(&Json, &Json, &Around) -> Json;

const SPELLINGS: [(&str, Spelling); 10] = [
    (
        "the lab's",
        |ts, origin, around| json!({"ts": ts, "origin": origin, "node": around.node, "lamport": around.clock}),
    ),
    ("clock of node", |ts, origin, _| json!({"clock": ts, "node": origin})),
    (
        "timestamp of source",
        |ts, origin, around| json!({"node": around.node, "time": around.time_s, "timestamp": ts, "source": origin}),
    ),
    (
        "a version's clock and node",
        |ts, origin, around| json!({"version": {"clock": ts, "node": origin}, "node": around.node, "clock": around.clock}),
    ),
    (
        "a pair",
        |ts, origin, around| json!({"version": [ts, origin], "id": around.node, "time": around.time_s}),
    ),
    ("lamport of id", |ts, origin, _| json!({"lamport": ts, "id": origin})),
    (
        "version of writer",
        |ts, origin, around| json!({"version": ts, "writer": origin, "clock": around.clock}),
    ),
    ("time of origin", |ts, origin, _| json!({"time": ts, "origin": origin})),
    ("in texts", |ts, origin, _| json!({"lamportTs": ts.to_string(), "nodeId": origin})),
    (
        "a clock beside a version",
        |ts, origin, around| json!({"clock": around.clock, "node": around.node, "meta": {"ts": ts, "node": origin}}),
    ),
];

fn without_nulls(json: Json) -> Json {
    match json {
        Json::Object(map) => {
            let kept = map.into_iter().filter(|(_, json)| !json.is_null());
            Json::Object(kept.map(|(name, json)| (name, without_nulls(json))).collect())
        }
        Json::Array(list) => Json::Array(list.into_iter().filter(|json| !json.is_null()).collect()),
        other => other,
    }
}

/// The history as recorded by a harness that does not know the names of versions. `by_reads`: nodes have no snapshots, so
/// they are composed of answers to reads.
fn respelled(text: &str, spelling: Spelling, by_reads: bool, stands_still: bool) -> String {
    let mut clocks: BTreeMap<String, i64> = BTreeMap::new();
    let mut lines = String::new();
    for line in text.lines() {
        let mut event: Json = serde_json::from_str(line).unwrap();
        if event["type"] == "ok" {
            let time_s = 1.7e9 + event["time"].as_f64().unwrap() / 1e9;
            let clock = clocks.entry(event["node"].to_string()).or_insert(1);
            let node = event["node"].clone();
            let mut spell = |version: Option<Json>, inside: bool| {
                let version = version.unwrap_or_default();
                if !stands_still {
                    *clock = version["ts"].as_i64().unwrap_or(0).max(*clock) + 1;
                }
                let around = match inside {
                    true => Around { node: Json::Null, clock: 0, time_s: 0.0 },
                    false => Around { node: node.clone(), clock: *clock, time_s },
                };
                let mut fields = spelling(&version["ts"], &version["origin"], &around);
                if inside {
                    // It contains only the entry itself.
                    let members = fields.as_object_mut().unwrap();
                    members.retain(|_, json| *json != json!(0) && *json != json!(0.0));
                }
                without_nulls(fields)
            };
            let mut fields = Map::new();
            if let Some(held) = event["value"].as_object().cloned() {
                let entries = held.into_iter().map(|(key, mut entry)| {
                    let version = entry.as_object_mut().unwrap().remove("version");
                    fields.insert(key.clone(), spell(version, !by_reads));
                    (key, entry)
                });
                let entries: Map<String, Json> = entries.collect();
                event["value"] = Json::Object(entries);
                event["fields"] = json!({ if by_reads { "reads" } else { "entries" }: fields });
            } else if !event["value"].is_null() {
                let version = event.as_object_mut().unwrap().remove("version");
                event["fields"] = spell(version, false);
            }
        }
        lines.push_str(&event.to_string());
        lines.push('\n');
    }
    lines
}

fn parse(text: &str) -> History {
    reader::read_from(text.as_bytes(), Path::new("simulated")).unwrap()
}

type Verdicts = BTreeMap<&'static str, (Verdict, BTreeSet<&'static str>)>;

fn verdicts(history: &History) -> Verdicts {
    let run = Run::new(history);
    let decoded = DecodedHistory::new(&run);
    let understood = decoded.of(&run);
    let judged = of_stores().map(|check| {
        let result = understood.judge(check);
        let kinds = result.violations.iter().map(|violation| violation.kind).collect();
        (check.name, (result.verdict, kinds))
    });
    judged.collect()
}

fn config(bug: Option<Bug>, shown: Shown) -> Config {
    let durability = Durability::Disk;
    Config::new(bug, durability, shown)
}

fn a_verdict_does_not_depend_on_the_format_of_answers(size: Size) {
    let bugs = [
        None,
        Some(Bug::NoTieBreak),
        Some(Bug::LastArrivalWins),
        Some(Bug::NoReceiveRule),
        Some(Bug::NoTick),
        Some(Bug::RacyTick),
        Some(Bug::ForgetsOnCrash),
        Some(Bug::ClockReset),
        Some(Bug::AckBeforeApply),
        Some(Bug::RelabelsOrigin),
        Some(Bug::KeyCollision),
        Some(Bug::LostReplication),
    ];
    let (mut weaker, mut wrong, mut all) = (Vec::new(), Vec::new(), 0);
    for (bug, seed) in bugs.into_iter().flat_map(|bug| [(bug, 1), (bug, 2)]).step_by(size.pick(9, 1)) {
        let text = lww::run(seed, &config(bug, Shown::Full)).history;
        let expected = verdicts(&parse(&text));
        let unseen = verdicts(&parse(&lww::run(seed, &config(bug, Shown::Nothing)).history));
        for (place, (name, spelling)) in SPELLINGS.into_iter().enumerate() {
            let by_reads = (place as u64 + seed).is_multiple_of(2);
            let told = parse(&respelled(&text, spelling, by_reads, bug == Some(Bug::NoTick)));
            let seen = told.spelling.clone().unwrap();
            let is_seen = seen.sure && !seen.taken.is_empty();
            for (check, found) in verdicts(&told) {
                all += 1;
                if found == expected[check] {
                    continue;
                }
                let what = format!(
                    "{bug:?} {seed} as {name}, {check}: {found:?}, not {:?}; {seen:?}",
                    expected[check]
                );
                // Versions that are not detected are treated as missing.
                let is_less = found.0 == Verdict::Unknown || (!is_seen && found == unseen[check]);
                if is_less { weaker.push(what) } else { wrong.push(what) }
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(weaker.len() * 50 < all, "{} of {all} say less:\n{}", weaker.len(), weaker.join("\n"));
}

fn members_that_are_not_versions_cause_no_violations(size: Size) {
    let mut seen = BTreeMap::new();
    for shown in [Shown::NoOrigin, Shown::OnlyAcks, Shown::OnlyReads, Shown::Nothing] {
        for seed in 0..size.pick(1, 4) {
            let text = lww::run(seed, &config(None, shown)).history;
            for (name, spelling) in SPELLINGS {
                let told = parse(&respelled(&text, spelling, seed % 2 == 0, false));
                for (check, (verdict, kinds)) in verdicts(&told) {
                    let spelling = &told.spelling;
                    assert_ne!(
                        verdict,
                        Verdict::Invalid,
                        "{shown:?} {seed} as {name}: {check} {kinds:?} by {spelling:?}"
                    );
                    *seen.entry((check, verdict)).or_insert(0) += 1;
                }
            }
        }
    }
    assert!(seen.get(&("lww", Verdict::Valid)).is_some_and(|count| *count > size.pick(2, 10)), "{seen:?}");
}

in_both_tiers!(
    a_verdict_does_not_depend_on_the_format_of_answers,
    members_that_are_not_versions_cause_no_violations
);
