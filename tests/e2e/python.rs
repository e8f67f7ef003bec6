//! Nodes in Python, written from the lab's specification. Their `# expected:` headers have the expected verdicts.

use std::path::PathBuf;

use serde_json::json;

use crate::recorded::record;
use crate::support::{Lab, Spec, cases, check, python};

/// Settings as in the lab's workloads: data in memory, two operations in flight per node, rotated keys.
fn lab_spec(name: &'static str) -> Spec {
    Spec {
        durability: "memory",
        client: "timeout = \"3s\"\nmax-in-flight = 2",
        load: "rate = 60\nduration = \"4s\"\nkeys = 6\nrotate = \"700ms\"",
        settle: "25s",
        ..Spec::new(name)
    }
}

/// The node's header: `valid`, or the check that finds its bug.
fn expected(script: &str) -> String {
    let path: PathBuf = [env!("CARGO_MANIFEST_DIR"), "tests/nodes", script].iter().collect();
    let text = std::fs::read_to_string(path).unwrap();
    let line = text.lines().find_map(|line| line.strip_prefix("# expected: "));
    line.unwrap_or_else(|| panic!("{script} has no `# expected:`")).to_owned()
}

/// Runs a node and compares the result with its header.
fn expect_header(spec: Spec, script: &str) {
    let expected = expected(script);
    let settle = if expected == "valid" { spec.settle } else { "2s" };
    let (lab, ended) =
        Spec { node: python(script), settle, ..spec }.run_with(&["--json", "--quiet", "--seed=1"]);
    let results = ended.json();
    assert_eq!(results["bypasses"], json!([]), "{script} talks past its links");
    assert_eq!(results["not_understood"], json!([]), "{script}");
    for fault in results["faults"].as_array().unwrap() {
        assert_eq!(fault["took_effect"], true, "{script}: {fault}");
    }
    ended.expect_code(i32::from(expected != "valid"));
    assert!(expected == "valid" || check(&results, &expected)["verdict"] == "invalid", "{results}");
    record(&lab, script);
}

/// Runs a correct node with a kill, a partition and a pause, one after the other.
fn tolerates_all_three(script: &str) {
    assert_eq!(expected(script), "valid");
    let load = "rate = 60\nduration = \"5s\"\nkeys = 6\nrotate = \"700ms\"";
    let spec = Spec { load, ..lab_spec("correct") }
        .fault("500ms", "1s", "kill = \"B\"")
        .fault("2500ms", "1s", "partition = [[\"A\"], [\"B\", \"C\"]]")
        .fault("3800ms", "700ms", "pause = \"C\"");
    expect_header(spec, script);
}

cases! {
    #[ignore = "slow tier: needs python3"]
    correct_nodes_tolerate_a_kill_a_partition_and_a_pause {
        threading_ok => tolerates_all_three("threading_ok.py"),
        single_threaded => tolerates_all_three("single_threaded.py"),
        asyncio_node => tolerates_all_three("asyncio_node.py"),
        plaintext_put => tolerates_all_three("plaintext_put.py"),
        by_port => tolerates_all_three("by_port.py"),
    }
}

/// Ties need concurrent writes of a key that is not written again. The delay makes many writes concurrent.
fn ties() -> Spec {
    let load = "rate = 30\nburst = 3\nduration = \"4s\"\nkeys = 1\nonce = 0.5\nrotate = \"100ms\"\n\
                mix = { read = 1, write = 3 }";
    Spec { load, ..lab_spec("ties") }.fault("100ms", "3800ms", "delay = \"10ms\"")
}

cases! {
    #[ignore = "slow tier: needs python3"]
    bugs_are_found {
        no_retries => expect_header(lab_spec("loses").fault("500ms", "3s", "kill = \"B\""), "flasklike.py"),
        no_receive_rule => expect_header(lab_spec("clock"), "no_receive_rule.py"),
        no_tie_break => expect_header(ties(), "nostatus_miss200.py"),
    }
}

/// Three checks fail, but the report shows one problem with one cause.
fn is_one_problem(flag: &str) {
    let node = python("clock_stays_at_0.py");
    let checks = "convergence = \"required\"\nlww = \"required\"\nread-your-writes = \"required\"";
    // Only a key that one node takes twice shows that its versions do not count the writes of each key.
    let load = "rate = 60\nduration = \"7s\"\nkeys = 12";
    let spec = Spec { node: format!("{node} {flag}"), load, settle: "2s", checks, ..lab_spec("clock-at-0") };
    let (_lab, ended) = spec.run();
    ended.expect_code(1);
    let results = ended.json();
    assert_eq!(check(&results, &expected("clock_stays_at_0.py"))["verdict"], "invalid", "{results}");
    assert_eq!(results["why"].as_array().unwrap().len(), 1, "{}", results["why"]);
    let checks = results["checks"].as_array().unwrap().iter();
    let violations: Vec<_> = checks.flat_map(|check| check["violations"].as_array().unwrap()).collect();
    assert!(violations.len() > 10, "{violations:#?}");
    for violation in violations {
        let cause = violation["cause"].as_str().unwrap();
        assert!(cause.starts_with("The nodes' clocks never advance: all "), "{violation:#}");
        assert!(cause.ends_with(" writes that they took have ts 0."), "{violation:#}");
        assert_eq!(violation.get("logged"), None, "{violation:#}");
    }
}

cases! {
    #[ignore = "slow tier: needs python3"]
    a_clock_that_stays_at_0_is_one_problem {
        keeps => is_one_problem(""),
        overwrites => is_one_problem("--overwrites"),
    }
}

fn has_other_names(flag: &str, code: i32, verdict: &str) {
    let node = python("other_names.py");
    let node = format!("{node}{flag}");
    let (lab, ended) = Spec { node, ..lab_spec("names") }.run();
    let results = ended.json();
    assert_eq!(results["answer_versions"], json!(["clock of node"]), "{results}");
    assert_eq!(check(&results, "lww")["verdict"], verdict, "{flag}: {results}");
    ended.expect_code(code);
    // `harness check` finds the same in the history.
    let again = lab.command().arg("check").arg(lab.folder().join("history.jsonl")).output().unwrap();
    let said = String::from_utf8_lossy(&again.stdout).into_owned();
    assert_eq!(again.status.code(), Some(code), "{said}");
    assert!(said.contains("timestamp in `clock`, and its node in `node`"), "{said}");
}

cases! {
    #[ignore = "slow tier: needs python3"]
    the_names_of_members_in_answers_do_not_change_the_verdict {
        correct => has_other_names("", 0, "valid"),
        deaf => has_other_names(" --deaf", 1, "invalid"),
    }
}

fn shows_the_newest(flag: &str, code: i32) {
    let node = python("other_names.py");
    let (_lab, ended) = Spec { node: format!("{node} {flag}"), ..lab_spec("newest") }.run();
    let results = ended.json();
    assert_eq!(check(&results, "convergence")["verdict"], "valid", "{flag}: {results}");
    assert!(check(&results, "convergence")["evidence"]["keys"].as_u64() > Some(10), "{results}");
    ended.expect_code(code);
}

cases! {
    #[ignore = "slow tier: needs python3"]
    a_state_that_shows_only_the_newest_keys_hides_no_other {
        correct => shows_the_newest("--newest 10", 0),
        deaf => shows_the_newest("--newest 10 --deaf", 1),
    }
}

/// Its links use the same port on other addresses.
#[test]
#[ignore = "slow tier: needs python3"]
fn a_node_that_listens_on_all_addresses_can_be_partitioned() {
    let node = python("flasklike.py");
    let spec = lab_spec("wildcard").fault("500ms", "2s", "partition = [[\"A\"], [\"B\", \"C\"]]");
    let load = "rate = 60\nduration = \"3s\"\nkeys = 4\nrotate = \"400ms\"";
    let (lab, ended) = Spec { node, load, settle: "3s", ..spec }.run();
    let results = ended.json();
    assert_eq!((&results["failures"], &results["bypasses"]), (&json!([]), &json!([])));
    let fault = &results["faults"][0];
    assert_eq!((&fault["took_effect"], &fault["evidence"]["idle"]), (&json!(true), &json!(false)), "{fault}");
    let log = std::fs::read_to_string(lab.folder().join("nodes/A.log")).unwrap();
    let told = log.lines().find_map(|line| line.split("--port ").nth(1)).unwrap();
    let own = told.split_whitespace().next().unwrap().parse::<u16>().unwrap();
    for peer in [own + 1, own + 2] {
        assert!(told.contains(&format!(":{peer}")), "a link has its peer's own port: {told}");
    }
}

#[test]
#[ignore = "slow tier: needs python3"]
fn a_shipped_workload_runs_with_a_node_in_python() {
    let node = python("threading_ok.py");
    let lab = Lab::new("lab2-outage");
    let file: PathBuf = [env!("CARGO_MANIFEST_DIR"), "workloads/lab2/outage.toml"].iter().collect();
    let sets = [
        "cluster.port=0",
        "cluster.ready-within=60s",
        "load.duration=9s",
        "fault.0.at=2500ms",
        "fault.0.for=4s",
    ];
    let mut arguments = vec!["--json", "--quiet", "--node", &node];
    arguments.extend(sets.iter().flat_map(|set| ["--set", *set]));
    let ended = lab.start_file(&file, &arguments).wait();
    lab.nothing_left();
    ended.expect_code(0);
    let results = ended.json();
    assert_eq!(check(&results, "durability")["verdict"], "valid");
    assert_eq!(results["durability"], "memory");
}
