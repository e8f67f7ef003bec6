//! Histories of the nodes in Python and JavaScript, judged again without these programs.
//!
//! They are in `tests/recorded/`, named after the script and the workload. With `RECORD_HISTORIES=1`, the tests of the slow
//! tier in `python.rs` and `all_languages/` replace each file that exists. To add a history, create an empty file first.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Write as _;
use std::path::PathBuf;

use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use serde_json::Value as Json;

use crate::support::{Lab, cases};

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

fn file(name: &str) -> PathBuf {
    format!("{ROOT}/tests/recorded/{name}.jsonl.gz").into()
}

/// Stores the history of the lab's last run, if that is asked for.
pub fn record(lab: &Lab, name: &str) {
    if std::env::var_os("RECORD_HISTORIES").is_some() && file(name).exists() {
        let history = std::fs::read_to_string(lab.history()).unwrap();
        let history = history.replace(ROOT, ".").replace(lab.dir.path().to_str().unwrap(), ".");
        let mut packed = GzEncoder::new(File::create(file(name)).unwrap(), Compression::best());
        packed.write_all(history.as_bytes()).unwrap();
        packed.finish().unwrap();
    }
}

/// Checks that `harness check` finds exactly these violations, each `check: kind`. Without any, the verdict is valid.
fn shows(name: &str, expected: &[&str]) {
    let lab = Lab::new("recorded");
    let mut history = File::create(lab.dir.path().join("history.jsonl")).unwrap();
    std::io::copy(&mut GzDecoder::new(File::open(file(name)).unwrap()), &mut history).unwrap();
    let mut command = lab.command();
    command.args(["check", "--json", "history.jsonl"]);
    let ended = lab.start_command(command).wait();
    let results = ended.json();
    let text = |json: &Json| json.as_str().unwrap().to_owned();
    let mut found = BTreeSet::new();
    for check in results["checks"].as_array().unwrap() {
        for violation in check["violations"].as_array().unwrap() {
            found.insert(format!("{}: {}", text(&check["name"]), text(&violation["kind"])));
        }
    }
    assert_eq!(Vec::from_iter(found), expected);
    ended.expect_code(i32::from(!expected.is_empty()));
    assert_eq!(results["verdict"], if expected.is_empty() { "valid" } else { "invalid" });
}

cases! {
    has_its_verdict {
        threading_ok_py => shows("threading_ok.py", &[]),
        plaintext_put_py => shows("plaintext_put.py", &[]),
        flasklike_py => shows("flasklike.py", &["convergence: diverged", "lww: lost-update"]),
        no_receive_rule_py => shows("no_receive_rule.py", &["lww: lamport", "lww: lost-update"]),
        nostatus_miss200_py => shows("nostatus_miss200.py", &["convergence: diverged"]),
        quorum_ok_py => shows("quorum/quorum_ok.py-outage", &[]),
        quorum_ok_js => shows("quorum/quorum_ok.js-leader-kill", &[]),
        first_answer_wins_js => shows(
            "quorum/first_answer_wins.js-lag",
            &["linearizability: not-linearizable", "quorum: stale-strong-read", "read-your-writes: read-your-writes"],
        ),
        delete_not_replicated_py => shows(
            "quorum/delete_not_replicated.py-delete",
            &["linearizability: not-linearizable", "quorum: deleted-value-returned", "read-your-writes: read-your-writes"],
        ),
        pending_never_filled_py => shows(
            "quorum/pending_never_filled.py-lag",
            &["read-your-writes: read-your-writes"],
        ),
        url_sorts_first_js => shows("quorum/url_sorts_first.js-outage", &["leader: no-leader"]),
        chat_udp_py => shows("broadcast/chat_udp.py-slow-link", &[]),
        no_hold_back_queue_py => shows(
            "broadcast/no_hold_back_queue.py-concurrent",
            &["total-order: not-causal", "total-order: not-fifo", "total-order: order"],
        ),
        log_ok_py => shows("pubsub/log_ok.py-leader-kill", &[]),
        replays_twice_py => shows(
            "pubsub/replays_twice.py-leader-kill",
            &["log: diverged", "log: duplicated", "log: two-offsets"],
        ),
    }
}
