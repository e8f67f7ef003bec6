//! `harness convert`: the output is read by another EDN library and by our own importer.

use std::collections::BTreeMap;
use std::path::Path;

use clojure_reader::edn::{Edn, read};
use histories::history::calls::Calls;
use histories::history::import::{self, Options};

use crate::build::history;
use crate::cli::{Said, said};

fn convert(args: &[&str]) -> Said {
    said("convert", args)
}

/// Converts a file and returns the output; also tests standard output.
pub fn converted(path: &Path, to: &str) -> (String, String) {
    let said = convert(&[path.to_str().unwrap(), "--to", to]);
    assert_eq!(said.code, 0, "{}: {}", path.display(), said.err);
    (said.out, said.err)
}

/// The events of EDN text, read and written by the other library.
pub fn events(text: &str) -> Vec<BTreeMap<String, String>> {
    let mut found = Vec::new();
    let mut rest = text;
    while !rest.trim().is_empty() {
        let (event, after) = read(rest).unwrap_or_else(|error| panic!("{error:?}: {rest:.200}"));
        rest = after;
        let Edn::Map(event) = &event else { panic!("an event is a map: {event}") };
        let field = |(key, value): (&Edn<'_>, &Edn<'_>)| match key {
            Edn::Key(name) => (name.to_string(), value.to_string()),
            other => panic!("fields are keywords: {other}"),
        };
        found.push(event.iter().map(field).collect());
    }
    found
}

pub fn written(dir: &tempfile::TempDir, name: &str, text: &str) -> std::path::PathBuf {
    let path = dir.path().join(name);
    std::fs::write(&path, text).unwrap();
    path
}

/// Everything that a checker sees, as text: interned ids may differ between readings.
pub fn told(calls: &Calls) -> Vec<String> {
    let line = |call: &histories::history::calls::Call| {
        format!("{}-{} {:?} {}", call.invoke, call.ret, call.outcome, calls.describe(call))
    };
    calls.calls.iter().map(line).collect()
}

#[test]
fn a_recorded_run_can_be_converted_for_jepsen() {
    let dir = tempfile::tempdir().unwrap();
    let build = history("disk")
        .write(0, "A", ("k1", 1), "8A", [100, 110])
        .read(1, "B", ("k1", Some(1)), "8A", [120, 130])
        .restart("B", 200, 300)
        .write_as("info", 0, "A", ("k2", 2), "", [310, 330])
        .write_as("open", 2, "A", ("k2", 3), "", [340, 350])
        .agree(&[("k1", 1, "8A")]);
    let path = written(&dir, "history.jsonl", &build.text());
    let (text, notes) = converted(&path, "edn");
    assert!(notes.contains("events of snapshots left out"), "{notes}");
    let events = events(&text);
    let clients: Vec<_> = events.iter().filter(|event| event["process"].parse::<u32>().is_ok()).collect();
    let lines: Vec<String> = clients
        .iter()
        .map(|event| format!("{} {} {} {}", event["process"], event["type"], event["f"], event["value"]))
        .collect();
    assert_eq!(
        lines,
        [
            "0 :invoke :write [\"k1\" 1]",
            "0 :ok :write [\"k1\" 1]",
            "1 :invoke :read [\"k1\" nil]",
            "1 :ok :read [\"k1\" 1]",
            "0 :invoke :write [\"k2\" 2]",
            "0 :info :write [\"k2\" 2]",
            "2 :invoke :write [\"k2\" 3]",
        ]
    );
    let nemesis: Vec<_> = events.iter().filter(|event| event["process"] == ":nemesis").collect();
    assert_eq!(nemesis.len() + clients.len(), events.len());
    assert!(nemesis.iter().all(|event| event["type"] == ":info"));
    assert_eq!(nemesis.iter().filter(|event| event["f"] == ":kill").count(), 2);
    let number = |event: &BTreeMap<String, String>, field: &str| event[field].parse::<i64>().unwrap();
    for pair in events.windows(2) {
        assert!(number(&pair[0], "index") < number(&pair[1], "index"));
        assert!(number(&pair[0], "time") <= number(&pair[1], "time"));
    }
    let write = clients.iter().find(|event| event["type"] == ":ok").unwrap();
    assert_eq!(write["version"], "{:origin \"A\", :ts 8}");

    // Converted back, the checks of operations see the same.
    let back = written(&dir, "back.edn", &text);
    let same = import::read(&path, Options::default()).unwrap();
    assert_eq!(told(&import::read(&back, Options::default()).unwrap()), told(&same));
    let rich = histories::history::reader::read(&path).unwrap();
    assert_eq!(told(&Calls::from_history(&rich).unwrap()), told(&same));
    // JSON lines of a run are copied.
    let (lines, _) = converted(&path, "jsonl");
    let again = written(&dir, "again.jsonl", &lines);
    let again = histories::history::reader::read(&again).unwrap();
    assert_eq!((again.ops.len(), again.faults.len()), (rich.ops.len(), rich.faults.len()));
    assert_eq!(again.final_snapshots().len(), rich.final_snapshots().len());
}

#[test]
fn unusual_values_are_preserved() {
    let values = [
        r#""a \"quoted\" \\ line\nbreak\ttab é ∀ 🦀""#,
        "-7",
        "1.5",
        "true",
        "null",
        r#"[1,[2,"x"],{"a b":null,"c":[]}]"#,
        r#"":not-a-keyword""#,
        "9007199254740993",
        r#""""#,
    ];
    let mut text = String::new();
    for (process, value) in values.iter().enumerate() {
        for kind in ["invoke", "ok"] {
            text += &format!(
                "{{\"process\":{process},\"type\":\"{kind}\",\"f\":\"write it\",\"key\":\"k {}\",\"value\":{value}}}\n",
                process % 2
            );
        }
    }
    let dir = tempfile::tempdir().unwrap();
    let path = written(&dir, "odd.jsonl", &text);
    let (edn, notes) = converted(&path, "edn");
    assert!(notes.contains("18 events without a time"), "{notes}");
    let events = events(&edn);
    assert_eq!(events.len(), 2 * values.len());
    assert_eq!(events[0]["f"], "\"write it\"");
    let (first, _) = read(&edn).unwrap();
    let key = |name: &str| Edn::Key(name.to_owned().into());
    let value = match &first {
        Edn::Map(event) => &event[&key("value")],
        other => panic!("{other}"),
    };
    let Edn::Vector(pair) = value else { panic!("{value}") };
    assert_eq!(pair[1], Edn::Str("a \"quoted\" \\ line\nbreak\ttab é ∀ 🦀".into()));
    let same = told(&import::read(&path, Options::default()).unwrap());
    for (name, text) in [("back.edn", edn.clone()), ("back.jsonl", converted(&path, "jsonl").0)] {
        let back = written(&dir, name, &text);
        assert_eq!(told(&import::read(&back, Options::default()).unwrap()), same, "{name}");
    }
}

#[test]
fn a_single_key_is_omitted_unless_that_is_ambiguous() {
    let dir = tempfile::tempdir().unwrap();
    let line = |value: &str| {
        format!("{{\"process\":0,\"type\":\"invoke\",\"f\":\"write\",\"key\":\"k\",\"value\":{value}}}\n")
    };
    let plain = written(&dir, "plain.jsonl", &line("3"));
    let (edn, notes) = converted(&plain, "edn");
    assert!(edn.contains(":value 3}"), "{edn}");
    assert!(notes.contains("the only key, \"k\", is left out"), "{notes}");
    let pair = written(&dir, "pair.jsonl", &line("[1,2]"));
    let (edn, _) = converted(&pair, "edn");
    assert!(edn.contains(":value [\"k\" [1 2]]}"), "{edn}");
}

#[test]
fn transactions_have_the_format_of_elle() {
    let dir = tempfile::tempdir().unwrap();
    let text =
        "{\"process\":0,\"type\":\"invoke\",\"f\":\"txn\",\"value\":[[\"append\",\"x\",1],[\"r\",5,null]]}\n";
    let (edn, _) = converted(&written(&dir, "txn.jsonl", text), "edn");
    assert_eq!(
        edn,
        "{:index 0, :time 0, :process 0, :type :invoke, :f :txn, :value [[:append :x 1] [:r 5 nil]]}\n"
    );
}

#[test]
fn invalid_histories_are_not_converted_and_sources_not_overwritten() {
    let dir = tempfile::tempdir().unwrap();
    let broken =
        written(&dir, "broken.edn", "{:process 0 :type :invoke :f :read}{:process 1 :type :ok :f :read}");
    let out = dir.path().join("out.edn");
    let said = convert(&[broken.to_str().unwrap(), "--to", "edn", "-o", out.to_str().unwrap()]);
    assert_eq!(said.code, 2);
    assert!(said.err.contains("broken.edn:1: this history is inconsistent"), "{}", said.err);
    assert!(!out.exists());
    let fine = written(&dir, "fine.edn", "{:process 0 :type :invoke :f :read}");
    let said = convert(&[fine.to_str().unwrap(), "--to", "jsonl", "-o", fine.to_str().unwrap()]);
    assert!(said.code == 2 && said.err.contains("is both the input and the output"), "{}", said.err);
    assert_eq!(std::fs::read_to_string(&fine).unwrap(), "{:process 0 :type :invoke :f :read}");
    let said = convert(&[fine.to_str().unwrap(), "--to", "edn", "-o", out.to_str().unwrap()]);
    assert_eq!((said.code, said.out.as_str()), (0, ""), "{}", said.err);
    assert_eq!(events(&std::fs::read_to_string(&out).unwrap()).len(), 1);
    // Existing files are only overwritten on request.
    let (fine_path, out_path) = (fine.to_str().unwrap(), out.to_str().unwrap());
    let said = convert(&[fine_path, "--to", "jsonl", "-o", out_path]);
    assert!(
        said.code == 2 && said.err.contains("out.edn: already exists; --force overwrites it"),
        "{}",
        said.err
    );
    assert!(std::fs::read_to_string(&out).unwrap().starts_with("{:index"));
    assert_eq!(convert(&[fine_path, "--to", "jsonl", "-o", out_path, "--force"]).code, 0);
    assert!(std::fs::read_to_string(&out).unwrap().starts_with("{\""));
    assert_eq!(convert(&[fine_path, "--to", "jsonl", "-o", "/dev/null"]).code, 0);
    let said = convert(&[fine.to_str().unwrap(), "--to", "xml"]);
    assert!(said.code == 2 && said.err.contains("written as edn or jsonl, not as `xml`"), "{}", said.err);
}

#[test]
fn a_text_that_is_escaped_for_logs_keeps_its_meaning() {
    let dir = tempfile::tempdir().unwrap();
    let text = r#"{"process":0,"type":"invoke","f":"write","value":["x ::error::a ##[error]b \\ ::c"]}"#;
    let path = written(&dir, "commands.jsonl", text);
    let same = told(&import::read(&path, Options::default()).unwrap());
    for to in ["edn", "jsonl"] {
        let (out, _) = converted(&path, to);
        assert!(!out.contains(" ::") && !out.contains("##["), "{out}");
        assert_eq!(told(&import::read(&written(&dir, "back", &out), Options::default()).unwrap()), same);
    }
}
