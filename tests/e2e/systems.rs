//! A short run of each bundled system with a shipped workload. `bundled.rs` has more of the store with Lamport clocks.

use serde_json::json;

use crate::support::{Lab, cases, check, shipped};

/// Runs a workload for two seconds with this fault instead of its own. The checks `names` must be valid.
fn survives(workload: &str, fault: &str, names: &[&str], sets: &[&str]) {
    let text = std::fs::read_to_string(shipped(workload)).unwrap();
    let mut file: toml::Table = text.parse().unwrap();
    file.extend(format!("[[fault]]\nat = '500ms'\nfor = '1s'\n{fault}").parse::<toml::Table>().unwrap());
    file.insert("name".into(), "short".into());
    // So short a run may give the other checks too little to judge, but they must find no violation.
    for (name, mode) in file["checks"].as_table_mut().unwrap() {
        *mode = if names.contains(&name.as_str()) { "required" } else { "reported" }.into();
    }
    let lab = Lab::new("short");
    std::fs::write(lab.file(), file.to_string()).unwrap();
    let short = ["load.duration=2s", "load.rate=60"];
    let patient = ["cluster.ready-within=60s", "client.timeout=20s", "settle.within=60s"];
    let mut arguments = vec!["--json", "--quiet", "--seed=7"];
    arguments.extend(short.iter().chain(&patient).chain(sets).flat_map(|set| ["--set", set]));
    let results = lab.run(&arguments).expect_code(0).json();
    assert_eq!(results["faults"][0]["took_effect"], true, "{results:#}");
    assert_eq!(results["not_understood"], json!([]));
    for name in names {
        assert_eq!(check(&results, name)["verdict"], "valid", "{results:#}");
    }
    for row in results["checks"].as_array().unwrap() {
        assert_ne!(row["verdict"], "invalid", "{row:#}");
    }
}

const ELECT: &[&str] = &["cluster.elect-within=60s"];

cases! {
    a_correct_system_is_valid {
        lww_with_a_partition => survives("partition.toml", "partition = [['A'], ['B', 'C']]", &["convergence", "lww"], &[]),
        quorum_with_a_kill => survives("quorum/outage.toml", "kill = 'n2'", &["convergence", "linearizability"], ELECT),
        broadcast_with_jitter => survives("broadcast/concurrent.toml", "jitter = '40ms'", &["total-order"], &[]),
        pubsub_with_a_pause => survives("pubsub/steady.toml", "pause = 'n2'", &["log"], ELECT),
    }
}
