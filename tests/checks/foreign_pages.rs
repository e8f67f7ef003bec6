//! `harness report` on the histories of other tools.

use serde_json::Value as Json;

use crate::cli::{Said, said};

/// p1 reads 0 before anything is written, and p2 reads it after 1 was written.
const STALE: &str = "{:process 1 :type :invoke :f :read} {:process 1 :type :ok :f :read :value 0}
    {:process 0 :type :invoke :f :write :value 1} {:process 0 :type :ok :f :write :value 1}
    {:process 2 :type :invoke :f :read} {:process 2 :type :ok :f :read :value 0}";
const SKEW: &str = r#"{"process": 0, "type": "invoke", "f": "txn", "value": [["r", "x", null], ["append", "y", 1]]}
    {"process": 1, "type": "invoke", "f": "txn", "value": [["r", "y", null], ["append", "x", 2]]}
    {"process": 0, "type": "ok", "f": "txn", "value": [["r", "x", []], ["append", "y", 1]]}
    {"process": 1, "type": "ok", "f": "txn", "value": [["r", "y", []], ["append", "x", 2]]}
    {"process": 2, "type": "invoke", "f": "txn", "value": [["r", "x", null], ["r", "y", null]]}
    {"process": 2, "type": "ok", "f": "txn", "value": [["r", "x", [2]], ["r", "y", [1]]]}"#;
const LOST: &str = "0 :invoke :add 7\n0 :ok :add 7\n1 :invoke :read nil\n1 :ok :read []\n";
const UNREAD: &str =
    "{:process 0 :type :invoke :f :write :value 1} {:process 0 :type :ok :f :write :value 1}";

/// Runs a command with `options` before the name of a file that has `history`, and that it must leave alone.
fn on(history: &str, command: &str, options: &[&str]) -> Said {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("history");
    std::fs::write(&file, history).unwrap();
    let said = said(command, &[options, &[file.to_str().unwrap()]].concat());
    assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 1);
    said
}

#[test]
fn the_page_has_the_verdict_of_check_and_its_proof() {
    let cases: [(&str, &[&str], &str, &str); 8] = [
        (STALE, &["--initial", "0"], "invalid", "✗ 1"),
        (STALE, &["--initial", "0", "--check", "sequential"], "valid", "initial value 0"),
        (SKEW, &[], "invalid", "<ol class=\"cycle\""),
        (SKEW, &["--level", "snapshot-isolation"], "valid", "snapshot-isolation"),
        (SKEW, &["--model", "multi-register"], "invalid", "model: multi-register"),
        (LOST, &[], "invalid", ">add 7</text>"),
        (LOST, &["--eventual"], "invalid", "only final reads are judged"),
        (UNREAD, &[], "unknown", "No level is known to hold."),
    ];
    for (history, options, verdict, shown) in cases {
        let checked = on(history, "check", &[&["--json"], options].concat());
        let checked: Json = serde_json::from_str(&checked.out).expect(&checked.err);
        assert_eq!(checked["verdict"], verdict, "{options:?}");
        let Said { code, out: page, err } = on(history, "report", &[&["--html"], options].concat());
        assert_eq!((code, &*err), (0, ""), "{options:?}");
        let text = &page[page.find("<body>").unwrap()..page.find("<script nonce").unwrap()];
        for part in [&format!("<p class=\"verdict\">{verdict}</p>"), shown, "id=\"timeline\""] {
            assert!(text.contains(part), "{options:?}: no {part} in {text}");
        }
        assert_eq!(text.contains("class=\"violation\""), verdict == "invalid", "{options:?}");
        // It has no times, and is no run.
        for part in [" s<", "seed", "Latency", "history.jsonl"] {
            assert!(!text.contains(part), "{options:?}: {part} in {text}");
        }
    }
}

#[test]
fn what_cannot_be_shown_is_refused() {
    let cases: [(&str, &[&str], &str); 5] = [
        ("{:process 0 :type :ok :f :read}", &["--html"], "history:1: this history is inconsistent"),
        (STALE, &["--html", "--check", "linear"], "did you mean \"linearizability\"?"),
        (STALE, &["--messages"], "need a run"),
        (STALE, &["--from", "1s"], "add --messages"),
        (STALE, &["--messages", "--from", "2s", "--to", "1s"], "--to must be later than --from"),
    ];
    for (history, options, why) in cases {
        let Said { code, out, err } = on(history, "report", options);
        assert!(code == 2 && out.is_empty() && err.contains(why), "{options:?}: {err}");
    }
}
