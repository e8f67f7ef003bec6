//! Quorum stores in Python and JavaScript with shipped workloads. Their `expected:` headers have the expected verdicts.

use std::path::{Path, PathBuf};

use serde_json::json;

use crate::recorded::record;
use crate::support::{Lab, cases, check, javascript, python};

cases! {
    #[ignore = "slow tier: needs python3 or Node.js"]
    quorum_stores_have_the_verdicts_in_their_headers {
        quorum_ok_py_outage => expect_header("quorum_ok.py", "outage", &[]),
        quorum_ok_js_outage => expect_header("quorum_ok.js", "outage", &[]),
        quorum_ok_py_leader_kill => expect_header("quorum_ok.py", "leader-kill", &[]),
        quorum_ok_js_leader_kill => expect_header("quorum_ok.js", "leader-kill", &[]),
        first_answer_wins_py =>
            expect_header("first_answer_wins.py", "lag", &["stale-strong-read", "deleted-value-returned"]),
        first_answer_wins_js =>
            expect_header("first_answer_wins.js", "lag", &["stale-strong-read", "deleted-value-returned"]),
        delete_not_replicated_py =>
            expect_header("delete_not_replicated.py", "delete", &["deleted-value-returned", "lost-acknowledged"]),
        delete_not_replicated_js => expect_header("delete_not_replicated.js", "delete", &["diverged"]),
        pending_never_filled_py => expect_header("pending_never_filled.py", "lag", &["read-your-writes"]),
        pending_never_filled_js => expect_header("pending_never_filled.js", "lag", &["read-your-writes"]),
        url_sorts_first_py => expect_header("url_sorts_first.py", "outage", &["no-leader"]),
        url_sorts_first_js => expect_header("url_sorts_first.js", "outage", &["no-leader"]),
    }
}

/// The workload's requests name the key that its load reads, and would test nothing with another one.
#[test]
#[ignore = "slow tier: needs python3"]
fn the_rule_of_strong_reads_catches_a_node_that_takes_the_first_answer() {
    let lab = Lab::new("quorum-lab-rule5-strong");
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("workloads/quorum/lab/rule5-strong.toml");
    let node = python("quorum/first_answer_wins.py");
    let results = lab.start_file(&file, &["--json", "--quiet", "--node", &node]).wait().expect_code(1).json();
    assert_eq!(check(&results, "quorum")["violations"][0]["kind"], "stale-strong-read");
}

/// Overrides that shorten a workload, as the nodes have short timeouts. The soak test runs the workloads unchanged.
fn shorter(workload: &str) -> &'static [&'static str] {
    match workload {
        "outage" => &["load.duration=11s", "fault.0.at=2s", "fault.0.for=6s"],
        "leader-kill" => {
            &["load.duration=13s", "fault.0.at=2s", "fault.0.for=3s", "fault.1.at=8s", "fault.1.for=3s"]
        }
        "lag" => &["load.duration=10s", "fault.0.at=1s", "fault.0.for=8s"],
        "delete" => {
            &["load.duration=12s", "fault.0.at=1s", "fault.0.for=4s", "fault.1.at=6s", "fault.1.for=4s"]
        }
        _ => panic!("{workload} is not among them"),
    }
}

/// `valid`, or the check that finds the bug.
fn expected(script: &Path) -> String {
    let text = std::fs::read_to_string(script).unwrap();
    let line = text.lines().find_map(|line| line.split_once("expected: "));
    line.unwrap_or_else(|| panic!("{} has no `expected:`", script.display())).1.to_owned()
}

/// Runs a script of `tests/nodes/quorum/`. `kinds`: the kinds of violation that identify its bug.
fn expect_header(script: &str, workload: &str, kinds: &[&str]) {
    let below = format!("quorum/{script}");
    let (node, protocol) = if script.ends_with(".py") {
        (python(&below), "quorum-snake")
    } else {
        (javascript(&below), "quorum")
    };
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let expected = expected(&root.join("tests/nodes").join(&below));
    let file: PathBuf = root.join(format!("workloads/quorum/lab/{workload}.toml"));
    let sets = [
        format!("client.protocol={protocol}"),
        // The run waits for a leader that is never elected for the longer of these two. The difference is for the time in
        // which nodes wait for a CPU, which does not count.
        format!("cluster.ready-within={}", if expected == "leader" { "12s" } else { "60s" }),
        format!("cluster.elect-within={}", if expected == "leader" { "6s" } else { "30s" }),
        // Replicas with these bugs may never agree.
        format!("settle.within={}", if expected == "valid" { "30s" } else { "3s" }),
    ];
    let sets: Vec<&str> = sets
        .iter()
        .map(String::as_str)
        .chain(shorter(workload).iter().copied())
        .flat_map(|set| ["--set", set])
        .collect();
    let lab = Lab::new(&format!("quorum-lab-{workload}"));
    let arguments = [&["--json", "--quiet", "--node", &node, "--seed=1"], &sets[..]].concat();
    let ended = lab.start_file(&file, &arguments).wait();
    lab.nothing_left();
    let results = ended.json();
    assert_eq!(results["bypasses"], json!([]), "{script} talks past its links");
    assert_eq!(results["not_understood"], json!([]), "{script}");
    ended.expect_code(i32::from(expected != "valid"));
    if expected != "valid" {
        let found = check(&results, &expected);
        assert_eq!(found["verdict"], "invalid", "{script}: {found}");
        let kind = found["violations"][0]["kind"].as_str().unwrap_or("none");
        assert!(kinds.contains(&kind), "{script}: {found}");
    }
    record(&lab, &format!("{below}-{workload}"));
}
