//! A history has the same verdicts in every format and spelling that can express it.
//!
//! The formats differ in what a read of nil and a compare-and-set that fails without an error mean, so these histories
//! have neither.

use std::io::Write as _;

use flate2::write::GzEncoder;
use histories::seed::Rng;
use serde_json::{Value as Json, json};

use crate::cli::said;
use crate::foreign::check;
use crate::tiers::{Size, in_both_tiers};

/// Events of three clients on a register, or on two keys. Each operation takes effect at its completion, but some reads
/// return any value.
fn draw(rng: &mut Rng) -> Vec<Json> {
    let keys = rng.between(1, 2);
    let mut events = Vec::new();
    let mut push = |process: usize, kind: &str, f: &str, key: u64, value: Json| {
        let mut event =
            json!({"process": process, "type": kind, "f": f, "value": value, "time": events.len()});
        if keys > 1 {
            event["value"] = json!([key, event["value"]]);
        }
        if matches!(kind, "fail" | "info") {
            event["error"] = json!("timeout");
        }
        events.push(event);
    };
    for (key, kind) in (0..keys).flat_map(|key| [(key, "invoke"), (key, "ok")]) {
        push(0, kind, "write", key, json!(0));
    }
    let (mut held, mut open) = ([0; 2], [None; 3]);
    for _ in 0..24 {
        let process = rng.below(3) as usize;
        let argument = |f, old: u64, new: u64| match f {
            "write" => json!(new),
            "cas" => json!([old, new]),
            _ => Json::Null,
        };
        let Some((f, key, old, new)) = open[process].take() else {
            let f = *rng.pick(&["read", "read", "write", "cas"]).unwrap();
            let (key, old, new) = (rng.below(keys), rng.below(3), rng.below(3));
            push(process, "invoke", f, key, argument(f, old, new));
            open[process] = Some((f, key, old, new));
            continue;
        };
        let now = &mut held[key as usize];
        let (kind, value) = match f {
            _ if rng.below(8) == 0 => (*rng.pick(&["fail", "info"]).unwrap(), argument(f, old, new)),
            "read" => ("ok", json!(if rng.below(4) == 0 { new } else { *now })),
            "cas" if *now != old => ("ok", json!(false)),
            _ => {
                *now = new;
                ("ok", argument(f, old, new))
            }
        };
        push(process, kind, f, key, value);
    }
    events
}

/// In EDN, with keywords for all strings.
fn edn(json: &Json) -> String {
    match json {
        Json::Null => "nil".into(),
        Json::String(name) => format!(":{name}"),
        Json::Array(items) => format!("[{}]", items.iter().map(edn).collect::<Vec<_>>().join(" ")),
        Json::Object(map) => {
            let fields: Vec<String> =
                map.iter().map(|(name, value)| format!(":{name} {}", edn(value))).collect();
            format!("{{{}}}", fields.join(", "))
        }
        other => other.to_string(),
    }
}

fn lines(events: &[Json], line: impl Fn(&Json) -> String) -> String {
    events.iter().map(|event| line(event) + "\n").collect()
}

fn log(events: &[Json], prefix: &str) -> String {
    lines(events, |event| {
        let columns = ["process", "type", "f", "value", "error"].map(|field| event.get(field).map(edn));
        prefix.to_owned() + &columns.into_iter().flatten().collect::<Vec<_>>().join("\t")
    })
}

/// The same events with other names, times or neighbours. With `timed`, their order may be that of their times alone.
fn respelled(events: &[Json], rng: &mut Rng, timed: bool) -> Vec<Json> {
    let mut events = events.to_vec();
    let (names, clock) = (rng.below(3), rng.below(3));
    if timed && rng.below(2) == 0 {
        events.sort_by_key(|event| std::cmp::Reverse(event["process"].as_u64()));
    }
    for event in &mut events {
        let (process, time) = (event["process"].as_u64().unwrap(), event["time"].as_u64().unwrap());
        if names > process {
            event["process"] = json!(format!("client-{process}"));
        }
        event["time"] = match clock {
            0 => json!(time),
            1 => json!(1.7e9 + time as f64 / 8.0),
            _ => json!(format!("2026-01-05T{}:00:00.{time:03}+0{}:00", 10 + process, process)),
        };
    }
    let fault =
        json!({"process": "nemesis", "type": "info", "f": ["start", "partition"], "value": {"n1": ["n2"]}});
    events.insert(rng.below(events.len() as u64) as usize, fault);
    events
}

const FORMATS: u64 = 10;

fn written(events: &[Json], format: u64, rng: &mut Rng) -> Vec<u8> {
    let events = &respelled(events, rng, format < 6);
    let text = match format {
        0 => lines(events, Json::to_string),
        1 => format!("{:#}", json!(events)),
        2 => json!({"name": "test", "events": events, "valid": null}).to_string(),
        3 => lines(events, |event| format!("#jepsen.history.Op{}", edn(event))),
        4 => edn(&json!(events)),
        5 => edn(&json!({"nodes": ["n1"], "history": events})),
        6 => log(events, ""),
        7 => log(events, "INFO  jepsen.util - "),
        8 => log(
            events,
            "[n0] \x1b[32mINFO\x1b[0m [2026-01-05 10:00:00,000] jepsen worker 1 - \x1b[1mjepsen.util\x1b[m ",
        ),
        _ => log(events, "2026-01-05 10:00:00,000{GMT}\tINFO\t[jepsen worker 0] jepsen.print: "),
    };
    let text = if rng.below(3) == 0 { text.replace('\n', "\r\n") } else { text };
    let marked = format!("\u{feff}{text}");
    let bytes = match rng.below(6) {
        0 => marked.into_bytes(),
        1 => marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        2 => text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
        _ => text.into_bytes(),
    };
    if rng.below(3) > 0 {
        return bytes;
    }
    let mut packed = GzEncoder::new(Vec::new(), flate2::Compression::fast());
    packed.write_all(&bytes).unwrap();
    packed.finish().unwrap()
}

fn every_spelling_has_the_same_verdicts(size: Size) {
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name).to_str().unwrap().to_owned();
    let mut verdicts = Vec::new();
    for seed in 0..size.pick(12, 150) {
        let rng = &mut Rng::new(seed, "spellings");
        let events = draw(rng);
        let mut files = vec![path("plain")];
        std::fs::write(&files[0], lines(&events, Json::to_string)).unwrap();
        for format in 0..FORMATS {
            files.push(path(&format!("format-{format}")));
            std::fs::write(files.last().unwrap(), written(&events, format, rng)).unwrap();
        }
        for to in ["edn", "jsonl"] {
            let converted = said("convert", &[rng.pick(&files).unwrap(), "--to", to]);
            assert_eq!(converted.code, 0, "seed {seed}: {}", converted.err);
            files.push(path(to));
            std::fs::write(path(to), converted.out).unwrap();
        }
        let said = check(&files.iter().map(String::as_str).chain(["--json"]).collect::<Vec<_>>());
        assert_eq!((said.err.as_str(), said.out.lines().count()), ("", files.len()), "seed {seed}");
        let reports: Vec<Json> = said.out.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
        let levels = |report: &Json| -> Vec<Json> {
            report["ladder"].as_array().unwrap().iter().map(|level| level["verdict"].clone()).collect()
        };
        for report in &reports {
            assert_eq!(report["operations"], reports[0]["operations"], "seed {seed}: {report}");
            assert_eq!(levels(report), levels(&reports[0]), "seed {seed}: {report}\n{}", reports[0]);
        }
        verdicts.push(reports[0]["verdict"].clone());
    }
    assert!(verdicts.contains(&json!("valid")) && verdicts.contains(&json!("invalid")), "{verdicts:?}");
}

in_both_tiers!(every_spelling_has_the_same_verdicts);
