//! etcd with the shipped workload. Quorum reads are linearizable, local reads are not, as Jepsen found in 2014.

use std::path::Path;

use crate::common::require;
use crate::support::{Ended, Lab, check};

fn run(name: &str, more: &[String]) -> Ended {
    require("etcd");
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let lab = Lab::new(name);
    std::fs::copy(root.join("workloads/etcd/outage.toml"), lab.file()).unwrap();
    // On a busy machine the check may be unknown.
    let mut arguments = vec!["--json", "--quiet", "--seed=1", "--set", "checks.leader=reported"];
    arguments.extend(more.iter().map(String::as_str));
    let ended = lab.start(&arguments).wait();
    lab.nothing_left();
    ended
}

#[test]
#[ignore = "slow tier: needs etcd"]
fn quorum_reads_are_linearizable() {
    let ended = run("etcd-quorum", &[]);
    ended.expect_code(0);
    let results = ended.json();
    assert_eq!(results["not_understood"], serde_json::json!([]));
    assert_eq!(results["bypasses"], serde_json::json!([]), "its peers are reached through their links");
    let linearizability = check(&results, "linearizability");
    assert!(linearizability["evidence"]["reads"].as_u64().unwrap() > 100, "{linearizability}");
}

#[test]
#[ignore = "slow tier: needs etcd"]
fn lost_packets_of_tcp_are_sent_again() {
    let sets = ["cluster.tcp=packets", "fault=[{ at = '1s', for = '6s', drop = 0.05 }]", "load.duration=8s"];
    let results = run("etcd-packets", &sets.map(|set| format!("--set={set}"))).expect_code(0).json();
    assert_eq!(check(&results, "linearizability")["verdict"], "valid", "{results:#}");
    let evidence = results["faults"][0].to_string();
    assert!(evidence.contains("retransmitted") && evidence.contains("dropped"), "{evidence}");
}

#[test]
#[ignore = "slow tier: needs etcd"]
fn local_reads_are_not_linearizable() {
    let protocol = Path::new(env!("CARGO_MANIFEST_DIR")).join("workloads/protocols/etcd-local.toml");
    let protocol = ["--set".to_owned(), format!("client.protocol={}", protocol.display())];
    let ended = run("etcd-local", &protocol);
    ended.expect_code(1);
    let results = ended.json();
    assert_eq!(check(&results, "linearizability")["verdict"], "invalid", "{results:#}");
    for other in results["checks"].as_array().unwrap() {
        assert!(other["name"] == "linearizability" || other["verdict"] != "invalid", "{other}");
    }
}

#[test]
#[ignore = "slow tier: needs etcd"]
fn serializable_reads_over_grpc_are_not_linearizable() {
    let (_, example) = include_str!("../../docs/guides/grpc.md").rsplit_once("```toml").unwrap();
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, example.replace("```", "").replace("false", "true")).unwrap();
    let fault = "--set=fault=[{ at = '1s', for = '8s', partition = { isolate = 'leader' } }]";
    // A write holds up its client at the old leader, so each of the few reads there has to meet a key that has changed.
    // Writes still time out just after the partition, and one of them at the end would leave the only key undecided.
    let load = "--set=load={ clients = 9, rate = 100, duration = '16s', keys = 1, rotate = 'never', mix = { read = 4, write = 1 } }";
    let more = [&format!("--protocol={}", file.path().display()), fault, load];
    let ended = run("etcd-grpc", &more.map(str::to_owned));
    ended.expect_code(1);
    let results = ended.json();
    assert_eq!(results["not_understood"], serde_json::json!([]));
    assert_eq!(check(&results, "linearizability")["verdict"], "invalid", "{results:#}");
    assert_eq!(check(&results, "convergence")["verdict"], "valid", "{results:#}");
}
