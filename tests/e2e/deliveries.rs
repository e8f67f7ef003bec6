//! Deliveries at a high rate: all are recorded, in order.

use crate::support::{Lab, python};

/// The number of messages that a node sends without a pause.
const COUNT: usize = 4_000;

/// The numbers that were delivered, in the order of the history.
fn delivered(lab: &Lab, skip: usize) -> Vec<usize> {
    let history = std::fs::read_to_string(lab.history()).unwrap();
    let events = history.lines().map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap());
    let deliveries = events.filter(|event| event["f"] == "deliver" && event["process"] == "node");
    deliveries.map(|event| event["value"].as_str().unwrap()[skip..].parse().unwrap()).collect()
}

fn expect_all(lab: &Lab, arguments: &[&str], first: usize, skip: usize) {
    let ended = lab.run(arguments);
    let all = delivered(lab, skip);
    assert_eq!(all.len(), COUNT, "{}", ended.stderr);
    assert!(all.iter().copied().eq(first..first + COUNT), "they are in the order in which they were sent");
}

/// A chat of one node that runs `script` once the first message is typed.
fn chat(script: &str, duration: &str) -> Lab {
    let lab = Lab::new("flood");
    let script = format!("echo ready; read line; {script}; cat >/dev/null");
    std::fs::write(lab.dir.path().join("flood.sh"), script).unwrap();
    let protocol = "name = \"flood\"\nabout = \"deliveries\"\ntransport = \"stdio\"\ndeliver = '^(?P<value>d\\d+)$'\n\
                    [ready]\nmatch = '^ready'\n[broadcast]\nline = \"{{ value }}\"\n";
    std::fs::write(lab.dir.path().join("protocol.toml"), protocol).unwrap();
    let workload = format!(
        "name = \"flood\"\nseed = 7\n[cluster]\nnodes = [\"A\"]\ncommand = \"sh {}\"\n[client]\nprotocol = \"protocol.toml\"\n\
         [load]\nkind = \"broadcast\"\nclients = 1\nrate = 2\nduration = \"{duration}\"\n[settle]\nwithin = \"20s\"\n\
         [checks]\ntotal-order = \"reported\"\n",
        lab.dir.path().join("flood.sh").display()
    );
    std::fs::write(lab.file(), workload).unwrap();
    lab
}

#[test]
fn all_printed_deliveries_are_recorded() {
    expect_all(&chat(&format!("seq 1 {COUNT} | sed s/^/d/"), "3s"), &["--json", "--quiet"], 1, 1);
}

#[test]
#[ignore = "slow tier: writes a large history"]
fn deliveries_without_end_do_not_fill_the_disk() {
    let lab = chat("yes d$(seq -s '' 1000)", "1h");
    let results = lab.run(&["--json", "--quiet"]).expect_code(4).json();
    let what =
        "the run was ended because node A filled its history: it delivers far more than clients have sent";
    assert_eq!(
        (&results["failures"][0]["node"], &results["failures"][0]["what"]),
        (&"A".into(), &what.into())
    );
}

#[test]
#[ignore = "slow tier: needs python3"]
fn all_deliveries_to_a_subscriber_are_recorded() {
    let node = python("hostile/flood_log.py");
    let lab = Lab::new("flood-log");
    let workload = format!(
        "name = \"flood-log\"\nseed = 7\n[cluster]\nnodes = [\"n1\"]\ncommand = \"{node} {{{{ port }}}} {COUNT}\"\n\
         ready-within = \"60s\"\n[client]\nprotocol = \"pubsub\"\n[load]\nkind = \"log\"\nclients = 1\nrate = 2\n\
         duration = \"4s\"\nkeys = 1\nsubscribers = 1\nmix = {{ publish = 1 }}\n[settle]\nwithin = \"5s\"\n\
         [checks]\nlog = \"reported\"\n"
    );
    std::fs::write(lab.file(), workload).unwrap();
    expect_all(&lab, &["--json", "--quiet"], 0, 1);
}
