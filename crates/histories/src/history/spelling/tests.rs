use std::path::Path;

use serde_json::{Value as Json, json};

use super::Spelling;
use crate::history::{History, Version, reader};

/// Creates the members of an answer from the number of the write, its origin, the answering node and the time.
type Members = fn(i64, &str, &str, f64) -> Json;

/// The history of a correct store with one clock: writes alternate between A and B, one a second, and are then read
/// at both.
fn run(contract: &Json, members: Members) -> History {
    parse(events(contract, members))
}

fn events(contract: &Json, members: Members) -> Vec<Json> {
    let mut events = vec![json!({"process": "nemesis", "type": "info", "f": "run", "value": contract})];
    for count in 1..=12 {
        let origin = ["A", "B"][count as usize % 2];
        let key = format!("k{}", count % 3);
        let asked = [("write", origin), ("read", "A"), ("read", "B"), ("read", "A")];
        for (f, node) in asked {
            let mut event =
                json!({"process": 1, "type": "invoke", "f": f, "key": key, "node": node, "value": null});
            if f == "write" {
                event["value"] = json!(100 + count);
            }
            events.push(event.clone());
            event["type"] = json!("ok");
            event["value"] = json!(100 + count);
            event["fields"] = members(count, origin, node, 1.7e9 + events.len() as f64 / 4.0);
            events.push(event);
        }
        // The previous value is read once more, now that the clocks have advanced.
        if count > 1 {
            let (origin, key) = (["A", "B"][(count as usize - 1) % 2], format!("k{}", (count - 1) % 3));
            for node in ["A", "B"] {
                let mut event = json!({"process": 1, "type": "invoke", "f": "read", "key": key, "node": node, "value": null});
                events.push(event.clone());
                event["type"] = json!("ok");
                event["value"] = json!(100 + count - 1);
                event["fields"] = members(count - 1, origin, node, 1.7e9 + events.len() as f64 / 4.0);
                events.push(event);
            }
        }
    }
    events
}

fn parse(events: Vec<Json>) -> History {
    let mut text = String::new();
    for (index, mut event) in events.into_iter().enumerate() {
        event["index"] = json!(index);
        event["time"] = json!(index * 250_000_000);
        text += &format!("{event}\n");
    }
    reader::read_from(text.as_bytes(), Path::new("by-hand")).unwrap()
}

fn contract() -> Json {
    json!({"contract": {"nodes": ["A", "B"], "durability": "disk", "settle_within_ms": 500}})
}

fn spelling(members: Members) -> Spelling {
    run(&contract(), members).spelling.unwrap()
}

/// The versions of the last write, in its acknowledgement and in a read.
fn last(history: &History) -> [Option<Version>; 2] {
    ["write", "read"].map(|f| {
        let mut own =
            history.ops.iter().filter(|op| &*op.f == f && op.value == crate::history::Value::int(112));
        own.next().unwrap().version()
    })
}

fn version(ts: i64, origin: &str) -> Option<Version> {
    Some(Version { ts: crate::history::Number::Int(ts), origin: origin.into() })
}

#[test]
fn a_peers_copy_confirms_the_version_in_the_answer_to_a_write() {
    let read_only_at_peers = |members: Members| {
        let all = events(&contract(), members);
        let is_kept = |op: &&[Json]| op[1]["f"] == "write" || op[1]["node"] != op[1]["fields"]["origin"];
        last(&parse(all[..1].iter().chain(all[1..].chunks(2).filter(is_kept).flatten()).cloned().collect()))
    };
    let alike = read_only_at_peers(|ts, origin, _, _| json!({"ts": ts, "origin": origin}));
    assert_eq!(alike, [version(12, "A"), version(12, "A")]);
    let unlike = read_only_at_peers(
        |ts, origin, node, _| json!({"ts": ts + i64::from(origin == node), "origin": origin}),
    );
    assert_eq!(unlike, [None, version(12, "A")]);
}

#[test]
fn the_name_that_a_follower_gives_itself_is_no_origin() {
    let found = spelling(|ts, origin, node, _| match origin == node {
        true => json!({"version": ts}),
        false => json!({"version": ts, "follower_id": format!("follower-{node}")}),
    });
    assert_eq!(found.taken, ["version"]);
}

#[test]
fn members_are_recognised_by_their_values() {
    let history = run(
        &contract(),
        |ts, origin, node, time| json!({"clock": ts, "node": origin, "server": node, "time": time, "lamport": (time * 4.0) as i64}),
    );
    let taken = Spelling { taken: vec!["clock of node".into()], sure: true, ..Spelling::default() };
    assert_eq!(history.spelling, Some(taken));
    assert_eq!(last(&history), [version(12, "A"), version(12, "A")]);
    // Here the names alone would be misleading.
    let crossed = run(
        &contract(),
        |ts, origin, node, time| json!({"ts": (time * 4.0) as i64, "node": node, "version": ts, "id": origin}),
    );
    assert_eq!(crossed.spelling.as_ref().unwrap().taken, ["version of id"]);
    assert_eq!(last(&crossed), [version(12, "A"), version(12, "A")]);
}

#[test]
fn a_primary_to_which_writes_are_passed_on_is_their_origin() {
    let history = run(&contract(), |ts, _, node, _| json!({"ts": ts, "origin": "B", "server": node}));
    assert_eq!(last(&history), [version(12, "B"), version(12, "B")]);
    assert!(history.spelling.unwrap().sure);
}

#[test]
fn members_about_the_node_or_the_answer_are_no_versions() {
    for members in [
        (|_, _, node, time| json!({"node": node, "lamport": (time * 4.0) as i64})) as Members,
        |_, _, node, time| json!({"id": node, "time": time}),
        |_, _, node, _| json!({"node": node, "version": 1}),
        |ts, _, _, _| json!({"id": format!("request {ts}"), "port": 8000}),
        |ts, _, _, _| json!({"data": (100 + ts).to_string()}),
    ] {
        let spelling = spelling(members);
        assert_eq!((&spelling.taken, &spelling.asks), (&Vec::new(), &None), "{spelling:?}");
    }
}

#[test]
fn what_all_entries_of_a_snapshot_share_is_about_the_node() {
    let taken = |members: Members| {
        let mut events = events(&contract(), members);
        let time = 1.7e9 + events.len() as f64 / 4.0;
        for node in ["A", "B"] {
            let event = json!({"process": 2, "type": "invoke", "f": "snapshot", "node": node, "value": null});
            events.push(event.clone());
            let mut event = event;
            event["type"] = json!("ok");
            let last = [("k0", 12, "A"), ("k1", 10, "A"), ("k2", 11, "B")];
            let held = last.map(|(key, count, _)| (key.to_owned(), json!({"value": 100 + count})));
            let entries =
                last.map(|(key, count, origin)| (key.to_owned(), members(count, origin, node, time)));
            event["value"] = Json::Object(held.into_iter().collect());
            event["fields"] = json!({"entries": Json::Object(entries.into_iter().collect())});
            events.push(event);
        }
        let spelling = parse(events).spelling.unwrap();
        (spelling.taken.join(", "), spelling.sure)
    };
    let none = (String::new(), true);
    assert_eq!(taken(|_, _, node, time| json!({"clock": (time * 4.0) as i64, "node": node})), none);
    assert_eq!(
        taken(|ts, origin, _, _| json!({"clock": ts, "node": origin})),
        ("clock of node".into(), true)
    );
    // A clock that never advances is one, too.
    assert_eq!(taken(|_, origin, _, _| json!({"clock": 1, "node": origin})), ("clock of node".into(), true));
    // The timestamp is the write's, but the node is the one that answers.
    assert_eq!(taken(|ts, _, node, _| json!({"clock": ts, "node": node})), ("clock".into(), false));
}

#[test]
fn uncertain_versions_are_marked() {
    // The time of a write may not be its version; neither may a timestamp without an origin.
    let time: Members = |ts, origin, _, _| json!({"time": 1.7e9 + ts as f64 * 3.0, "node": origin});
    let created: Members = |ts, origin, _, _| json!({"timestamp": 1.7e9 + ts as f64 * 3.0, "origin": origin});
    let alone: Members = |ts, _, _, _| json!({"ts": ts});
    for (members, taken) in [(time, "time of node"), (created, "timestamp of origin"), (alone, "ts")] {
        let history = run(&contract(), members);
        let spelling = history.spelling.as_ref().unwrap();
        assert_eq!((spelling.sure, &spelling.taken[..]), (false, &[taken.to_owned()][..]));
        let plain = history.without_guesses().unwrap();
        assert_eq!(last(&plain), [None, None]);
        assert_eq!(plain.spelling.unwrap().asks.as_deref(), Some(taken));
    }
}

#[test]
fn the_user_can_declare_the_version() {
    let members: Members = |ts, origin, _, _| json!({"rev": ts, "by": origin});
    let asked = spelling(members);
    assert_eq!((asked.taken, asked.asks.as_deref()), (Vec::new(), Some("rev")));
    let mut contract = contract();
    contract["contract"]["version"] = json!(["rev", "by"]);
    let declared = run(&contract, members);
    assert_eq!(last(&declared), [version(12, "A"), version(12, "A")]);
    assert!(declared.spelling.unwrap().sure);
    // Only answers to writes have it.
    let mut events = events(&contract, members);
    let is_read = |event: &Json| event["f"] == "read";
    events.iter_mut().filter(|event| is_read(event)).for_each(|event| event["fields"] = Json::Null);
    assert!(parse(events).spelling.unwrap().sure);
}

#[test]
fn a_version_may_be_one_text() {
    let members: Members = |ts, origin, _, _| json!({"version": format!("{ts}@{origin}")});
    let told = run(&contract(), members);
    assert_eq!(last(&told), [version(12, "A"), version(12, "A")]);
    let mut declared = contract();
    declared["contract"]["version"] = json!(["version"]);
    assert_eq!(last(&run(&declared, members)), [version(12, "A"), version(12, "A")]);
    // Seconds, a counter and the node.
    let hybrid: Members = |ts, origin, _, _| json!({"version": format!("17.{ts}.{origin}")});
    let told = run(&contract(), hybrid);
    let shown: Vec<_> = told.ops.iter().filter(|op| &*op.f == "write").map(|op| op.version()).collect();
    assert!(shown.iter().all(Option::is_some) && shown.is_sorted(), "{shown:?}");
    // A date and the time of day, whose fraction has no zeros at its end.
    let dated: Members = |ts, origin, _, _| {
        let fraction = format!(".{ts:03}").trim_end_matches('0').trim_end_matches('.').to_owned();
        json!({"modified": format!("2026-12-20T14:24:11{fraction}Z/{origin}")})
    };
    assert_eq!(spelling(dated).asks.as_deref(), Some("modified"));
    declared["contract"]["version"] = json!(["modified"]);
    let told = run(&declared, dated);
    let shown: Vec<_> = told.ops.iter().filter(|op| &*op.f == "write").map(|op| op.version()).collect();
    assert!(shown.iter().flatten().all(|version| !version.origin.is_empty()), "{shown:?}");
    assert!(shown.iter().all(Option::is_some) && shown.is_sorted(), "{shown:?}");
    // The node may be beside it.
    let beside: Members =
        |ts, origin, _, _| json!({"modified": format!("2026-12-20T14:24:{}.5Z", 10 + ts), "writer": origin});
    declared["contract"]["version"] = json!(["modified", "writer"]);
    let told = run(&declared, beside);
    let shown: Vec<_> = told.ops.iter().filter(|op| &*op.f == "write").map(|op| op.version()).collect();
    assert!(shown.iter().all(Option::is_some) && shown.is_sorted(), "{shown:?}");
    // Neither a date without a node nor the name of something else.
    for members in [
        (|ts, _, _, _| json!({"version": format!("2026-12-{}", 10 + ts)})) as Members,
        |ts, _, _, _| json!({"version": format!("2026-12-20T14:24:{}Z", 10 + ts)}),
        |ts, _, _, _| json!({"version": format!("{ts}-SNAPSHOT")}),
    ] {
        assert_eq!(last(&run(&contract(), members)), [None, None]);
    }
}

#[test]
fn no_part_of_a_vector_clock_is_a_version() {
    let named: Members = |ts, _, _, _| json!({"clock": {"A": ts / 2, "B": ts}});
    let first: Members = |ts, _, _, _| json!({"version": {"B": ts}});
    let lives: Members = |ts, _, _, _| json!({"clock": {"Amxwe0lec": ts / 2, "B-7": ts}});
    for members in [named, first, lives] {
        let told = spelling(members);
        assert_eq!((&told.taken, &told.asks), (&Vec::new(), &None));
        assert!(told.vector.is_some());
        let mut declared = contract();
        declared["contract"]["version"] = json!(["clock/B"]);
        assert_eq!(last(&run(&declared, members)), [None, None]);
    }
}

#[test]
fn several_values_at_once_are_a_set_if_their_order_differs() {
    let read = |lists: [[i64; 2]; 2]| {
        let events = lists.iter().flat_map(|list| {
            let event =
                json!({"process": 1, "type": "invoke", "f": "read", "key": "k", "node": "A", "value": null});
            let mut shown = event.clone();
            (shown["type"], shown["value"]) = (json!("ok"), json!(list[0]));
            shown["fields"] = json!({ "/values": list });
            [event, shown]
        });
        let history = parse(events.collect());
        assert_eq!(history.spelling, None);
        history.ops.iter().map(|op| op.value.to_string()).collect::<Vec<_>>()
    };
    assert_eq!(read([[1, 2], [2, 1]]), ["[1,2]", "[1,2]"]);
    // The newest first.
    assert_eq!(read([[1, 2], [3, 1]]), ["1", "3"]);
}
