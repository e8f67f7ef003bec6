//! ZooKeeper, NATS and RabbitMQ with the shipped workloads, each also with a setting that keeps less than the workload promises.
//! CI does not install them. Where a system is missing, its workload must be accepted and end with a failure to start.

use serde_json::{Value as Json, json};

use crate::support::{Lab, cases, check, installed, shipped};

/// Whether the programs of a system that CI does not install are here.
pub fn is_installed(system: &str) -> bool {
    installed(match system {
        "galera" => &["mariadbd", "rsync", "socat", "/usr/lib/galera/libgalera_smm.so"],
        "nats" => &["nats-server", "socat", "python3"],
        "rabbitmq" => {
            &["/usr/lib/rabbitmq/bin/rabbitmq-server", "/usr/lib/python3/dist-packages/pika/channel.py"]
        }
        "zookeeper" => {
            &["/usr/share/zookeeper/bin/zkServer.sh", "/usr/lib/python3/dist-packages/kazoo/client.py"]
        }
        _ => panic!("{system} is not among them"),
    })
}

fn run(system: &str, more: &[&str]) -> Json {
    let lab = Lab::new(system);
    let arguments = [&["--json", "--quiet", "--seed=1"], more].concat();
    let results = lab.start_file(&shipped(&format!("{system}/outage.toml")), &arguments).wait().json();
    lab.nothing_left();
    assert_eq!(results["not_understood"], json!([]));
    results
}

/// Checks that the run of a system that is not installed names a node that did not start, and has no verdict.
pub fn cannot_start(system: &str, more: &[&str]) {
    let results = run(system, &[more, &["--set=cluster.ready-within=3s"]].concat());
    assert_eq!((&results["exit_code"], &results["verdict"]), (&json!(4), &json!("unknown")), "{results:#}");
    assert!(results["failures"][0]["node"].is_string(), "{results:#}");
}

/// Violations that are real: in some runs of NATS 2.9.10 and ZooKeeper 3.8.0 a server leads without the newest writes, and the
/// others take over its older data. One of ZooKeeper's may also keep a write that no other has.
fn known(system: &str) -> &'static [&'static str] {
    match system {
        "nats" => &["lost-acknowledged", "lost-update", "relabelled", "not-linearizable"],
        "zookeeper" => &["lost-acknowledged", "lost-update", "not-linearizable", "diverged"],
        _ => &[],
    }
}

fn keeps_its_promises(system: &str) {
    if is_installed(system) {
        let results = run(system, &[]);
        let checks = results["checks"].as_array().unwrap().iter();
        let mut found = checks.flat_map(|check| check["violations"].as_array().unwrap());
        let is_known = |kind: &Json| known(system).iter().any(|known| *kind == json!(known));
        // On a busy machine too little may be answered, which is undecided.
        let ended_well = results["exit_code"] == 0 || results["exit_code"] == 3;
        assert!(ended_well || found.all(|violation| is_known(&violation["kind"])), "{results:#}");
    } else {
        cannot_start(system, &[]);
    }
}

/// Runs the workload with the variable `weaker`, which the check `name` must find out.
fn is_found_out(system: &str, weaker: &str, name: &str, kind: &str) {
    let weaker = ["--var", weaker];
    if is_installed(system) {
        let results = run(system, &weaker);
        let violations = check(&results, name)["violations"].as_array().unwrap();
        assert!(violations.iter().any(|found| found["kind"] == kind), "no {kind} in {results:#}");
    } else {
        cannot_start(system, &weaker);
    }
}

cases! {
    #[ignore = "slow tier: runs the system if it is installed"]
    is_judged_or_cannot_start {
        zookeeper => keeps_its_promises("zookeeper"),
        nats => keeps_its_promises("nats"),
        rabbitmq => keeps_its_promises("rabbitmq"),
        zookeeper_may_read_what_is_old => is_found_out("zookeeper", "first=pass", "linearizability", "not-linearizable"),
        nats_loses_what_is_only_in_memory => is_found_out("nats", "storage=memory", "durability", "lost-acknowledged"),
        rabbitmq_loses_what_it_has_not_confirmed => is_found_out("rabbitmq", "confirm=pass", "log", "lost-acknowledged"),
    }
}
