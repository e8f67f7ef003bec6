//! Misbehaving nodes: the report is clear, the exit code right, time and memory are limited, no process remains.

use std::time::Duration;

use serde_json::{Value as Json, json};

use crate::support::{Spec, check, python};

/// The memory limit for the harness, in a debug build, with nodes that send as much as they can.
const MEMORY_KIB: u64 = 256 * 1024;
/// The longest time a run may take. On a busy machine, 5 s for a node to become ready are extended to 20 s, and nodes whose
/// answers take seconds are read many times before they agree.
const BOUND: Duration = Duration::from_secs(400);

fn spec(name: &'static str) -> Spec {
    let client = "timeout = \"2s\"\nmax-in-flight = 2";
    Spec { durability: "memory", client, settle: "3s", ..Spec::new(name) }
}

/// Runs a script and expects this exit code. Returns `results.json` and the output.
fn carry_out(script: &str, spec: Spec, code: i32) -> (Json, String) {
    let (lab, ended) = Spec { node: python(&format!("hostile/{script}.py")), ..spec }.run_with(&[]);
    ended.expect_code(code);
    assert!(ended.took < BOUND, "{:?}", ended.took);
    assert!(ended.peak_kib < MEMORY_KIB, "{} KiB", ended.peak_kib);
    let (code, out, err) = lab.check(&lab.history());
    assert!(matches!(code, Some(0 | 1 | 3)), "{code:?} {out}{err}");
    (lab.last_results(), ended.stdout)
}

#[track_caller]
fn has(text: &str, parts: &[&str]) {
    // Compares words, as the output is wrapped.
    let words = text.split_whitespace().filter(|word| !["│", "┆"].contains(word));
    let flat = words.collect::<Vec<_>>().join(" ");
    for part in parts {
        assert!(flat.contains(part), "no {part:?} in\n{text}");
    }
}

/// For nodes that never become ready.
fn soon(name: &'static str) -> Spec {
    Spec { ready_within: "5s", ..spec(name) }
}

#[test]
#[ignore = "slow tier: needs python3"]
fn a_node_that_never_answers_does_not_start() {
    let (results, text) = &carry_out("never_ready", soon("never-ready"), 4);
    has(text, &["did not become ready within 5s", "no answer within 2s", "run `harness try`"]);
    assert!(results["failures"][0]["node"].is_string(), "{results}");
}

#[test]
#[ignore = "slow tier: needs python3"]
fn a_node_that_exits_at_once_does_not_start() {
    let (results, text) = &carry_out("exits_at_once", spec("exits"), 4);
    has(text, &["exited with code 3 before it was ready", "Traceback", "KeyError: 'PEERS'"]);
    assert_eq!(results["failures"].as_array().unwrap().len(), 1, "{results}");
}

#[test]
#[ignore = "slow tier: needs python3"]
fn a_node_whose_port_is_taken_does_not_start() {
    let (_, text) = &carry_out("port_taken", spec("port-taken"), 4);
    has(text, &["exited with code 1 before it was ready", "Address already in use"]);
}

#[test]
#[ignore = "slow tier: needs python3"]
fn a_node_that_daemonises_does_not_start() {
    let (_, text) = &carry_out("daemonises", spec("daemonises"), 4);
    has(text, &["exited with code 0 before it was ready", "has to stay in the foreground"]);
}

#[test]
#[ignore = "slow tier: needs python3"]
fn a_node_on_another_port_does_not_start() {
    let (_, text) = &carry_out("wrong_port", soon("wrong-port"), 4);
    has(text, &["did not become ready within 5s", "connection refused"]);
}

#[test]
#[ignore = "slow tier: needs python3"]
fn a_node_that_answers_after_30_s_does_not_start() {
    let (_, text) = &carry_out("slow_30s", soon("slow"), 4);
    has(text, &["did not become ready within 5s", "no answer within 2s"]);
}

#[test]
#[ignore = "slow tier: needs python3"]
fn a_node_that_closes_in_mid_answer_does_not_start() {
    let (_, text) = &carry_out("closes_mid_answer", soon("closes"), 4);
    has(text, &["did not become ready within 5s", "closed in mid-answer"]);
}

/// Checks that each of these operations has a row with the received body.
#[track_caller]
fn not_understood(results: &Json, text: &str, operations: &[&str], body: &str) {
    has(text, &["Answers that were not understood"]);
    let rows = results["not_understood"].as_array().unwrap();
    for f in operations {
        let row = rows.iter().find(|row| row["f"] == *f).unwrap_or_else(|| panic!("no {f} in {rows:?}"));
        let raw = row["raw"].as_str().unwrap();
        assert!(raw.contains(body) && raw.chars().count() <= 512, "{row}");
        assert!(row["count"].as_u64().unwrap() > 0, "{row}");
    }
}

fn nonsense(name: &'static str) -> Spec {
    Spec { load: "rate = 60\nduration = \"2s\"\nkeys = 4", settle: "1s", ..spec(name) }
}

#[test]
#[ignore = "slow tier: needs python3"]
fn a_web_page_is_not_understood() {
    let (results, text) = &carry_out("html_page", nonsense("html"), 3);
    not_understood(results, text, &["read", "write"], "<h1>It works!</h1>");
    has(text, &["<h1>It works!</h1>", "were not understood"]);
}

#[test]
#[ignore = "slow tier: needs python3"]
fn invalid_utf8_is_not_understood() {
    let (results, text) = &carry_out("invalid_utf8", nonsense("utf8"), 3);
    not_understood(results, text, &["read", "write"], "\u{fffd}");
}

#[test]
#[ignore = "slow tier: needs python3"]
fn endless_redirects_are_not_understood() {
    let (results, text) = &carry_out("redirect_loop", nonsense("redirects"), 3);
    // A write that is sent elsewhere was refused.
    not_understood(results, text, &["read"], "");
    has(text, &["status 307", "(an empty body)"]);
}

#[test]
#[ignore = "slow tier: needs python3"]
fn a_huge_answer_is_not_understood() {
    let big = Spec {
        client: "timeout = \"10s\"\nmax-in-flight = 2",
        load: "rate = 10\nduration = \"4s\"\nkeys = 2\nclients = 3\nrotate = \"never\"",
        ..nonsense("big")
    };
    let (results, text) = &carry_out("big_answer", big, 3);
    not_understood(results, text, &["read", "write"], "HTTP/1.0");
    has(text, &["an answer of more than 1024 KiB"]);
}

const CUT: &str = "partition = [[\"A\"], [\"B\", \"C\"]]";

fn working(name: &'static str) -> Spec {
    Spec { settle: "20s", ..spec(name) }
}

#[test]
#[ignore = "slow tier: needs python3"]
fn a_node_that_forks_is_killed_whole() {
    let (results, _) = &carry_out("forks", working("forks").fault("300ms", "700ms", "kill = \"B\""), 0);
    assert_eq!(results["faults"][0]["took_effect"], true);
}

#[test]
#[ignore = "slow tier: needs python3"]
fn a_node_with_its_own_network_cannot_bypass_its_links() {
    let (results, _) = &carry_out("past_link", working("own-network").fault("300ms", "1500ms", CUT), 0);
    assert_eq!((&results["faults"][0]["took_effect"], &results["bypasses"]), (&json!(true), &json!([])));
}

#[test]
#[ignore = "slow tier: needs python3"]
fn a_node_that_bypasses_its_links_voids_the_run() {
    let past = Spec { cluster: "host-network = true", ..working("past-link") };
    let (results, text) = &carry_out("past_link", past.fault("300ms", "1500ms", CUT), 4);
    has(text, &["did not hold", "past its link"]);
    assert!(!results["bypasses"].as_array().unwrap().is_empty());
    assert_eq!(results["verdict"], "unknown");
}

#[test]
#[ignore = "slow tier: needs python3"]
fn errors_in_the_log_of_a_running_node_are_quoted() {
    let (results, text) = &carry_out("fails_in_a_handler", spec("handler"), 1);
    has(text, &["C's log says at", "KeyError: 'clock' (fails_in_a_handler.py:9)"]);
    let violations = check(results, "convergence")["violations"].as_array().unwrap();
    assert!(violations.iter().any(|violation| violation["logged"].is_string()), "{violations:#?}");
}

#[test]
#[ignore = "slow tier: needs python3"]
fn a_node_that_fills_the_history_ends_the_run() {
    // The run does not last that long.
    let endless = Spec { load: "rate = 60\nduration = \"1h\"\nkeys = 4", ..spec("long-origin") };
    let (results, text) = &carry_out("long_origin", endless, 4);
    has(text, &["filled its history: its answers are too long"]);
    assert!(results["failures"][0]["node"].is_string(), "{results}");
}

/// All output is read, so that the node does not block; the log and the memory are limited.
#[test]
#[ignore = "slow tier: needs python3"]
fn a_node_that_prints_100_mb() {
    let node = python("hostile/floods.py");
    let quiet = python("threading_ok.py");
    let head = format!("{{% if id == 'A' %}}{{{{ node }}}}{{% else %}}{quiet}{{% endif %}}");
    let (lab, ended) = Spec { node, head, settle: "20s", ready_within: "100s", ..spec("floods") }.run();
    ended.expect_code(0);
    assert!(ended.peak_kib < MEMORY_KIB, "{} KiB", ended.peak_kib);
    let bytes = std::fs::metadata(lab.folder().join("nodes/A.log")).unwrap().len();
    assert!(((1 << 20)..(18 << 20)).contains(&bytes), "{bytes} bytes of log");
    assert_eq!(ended.json()["not_understood"], json!([]));
}
