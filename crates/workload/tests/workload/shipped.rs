//! The shipped workloads.

use std::path::Path;
use std::time::Duration;

use histories::history::Durability;
use workload::fault::Demand;
use workload::{CheckMode, ClientSpec, NodeFacts, Overrides, PeerFacts, Workload, render_node};

use super::{root, shipped};

fn load(path: &Path) -> Workload {
    Workload::load(path, &Overrides::default()).unwrap_or_else(|errors| panic!("{errors}"))
}

/// Such a workload has only the checks of its rule, and no fault that is longer than the rule needs.
fn is_of_one_rule(name: &str) -> bool {
    name.contains("-rule")
}

#[test]
fn all_are_right_and_say_what_they_are() {
    for path in shipped() {
        let workload = load(&path);
        let stem = path.file_stem().unwrap().to_str().unwrap();
        let system = system(&path);
        let name = if system == "lww" { stem.to_owned() } else { format!("{system}-{stem}") };
        assert_eq!(workload.name, name);
        assert!(!workload.about.is_empty(), "{name}");
        // Workloads for disks write most keys only once, which leaves too little of sessions to judge.
        if system.starts_with("quorum") || workload.traced.disk || name == "corrupt-file" {
            continue;
        }
        if is_of_one_rule(&name) {
            continue;
        }
        for check in [
            "convergence",
            "lww",
            "read-your-writes",
            "monotonic-reads",
            "monotonic-writes",
            "writes-follow-reads",
        ] {
            // Eventual consistency does not guarantee that others see a client's writes in order.
            let mode = match check {
                "monotonic-writes" | "writes-follow-reads" => CheckMode::Reported,
                // Keys rotate too fast there for every run to read one twice at a node; a slow run may read none.
                "monotonic-reads" if ["lab2-concurrent", "lab2-delay"].contains(&&*name) => {
                    CheckMode::Reported
                }
                _ => CheckMode::Required,
            };
            assert!(workload.checks.contains(&(check.to_owned(), mode)), "{name}: {check}");
        }
        let kills = workload
            .faults
            .iter()
            .any(|fault| fault.demands.iter().any(|demand| matches!(demand, Demand::Down { .. })));
        let durability = workload.checks.iter().any(|(check, _)| check == "durability");
        assert_eq!(kills, durability, "{name}: durability is checked where something is killed");
    }
}

/// A workload's folder, e.g. `quorum-lab` for `quorum/lab`; `lww` at the top level.
fn system(path: &Path) -> String {
    let folder = path.parent().unwrap().strip_prefix(root()).unwrap();
    match folder.strip_prefix("workloads").unwrap().to_str().unwrap() {
        "" => "lww".to_owned(),
        folder => folder.replace('/', "-"),
    }
}

#[test]
fn those_of_the_quorum_store_start_it_as_the_course_does() {
    for path in shipped().into_iter().filter(|path| system(path).starts_with("quorum")) {
        let workload = load(&path);
        let name = &workload.name;
        assert_eq!(
            workload.client.probe,
            Some(Duration::from_millis(100)),
            "{name}: somebody has to know who leads"
        );
        assert!(workload.cluster.elect_within.is_some(), "{name}");
        let (w, r) = (workload.cluster.write_quorum.unwrap(), workload.cluster.read_quorum.unwrap());
        let facts = NodeFacts {
            host: "127.0.0.1".to_owned(),
            port: 8001,
            ports: Default::default(),
            dir: "/tmp/b".into(),
            peers: vec![PeerFacts {
                id: "A".to_owned(),
                host: "127.1.2.1".to_owned(),
                port: 8000,
                ports: Default::default(),
            }],
        };
        let node = render_node(&workload, 1, &facts).unwrap();
        // The course has no transactions.
        let arguments =
            if workload.load.kind.has_transactions() { &node.argv[1..3] } else { &node.argv[1..] };
        assert_eq!(arguments, ["node", "quorum"], "{name}");
        let id = workload.cluster.nodes[1].clone();
        let expected = [
            ("NODE_ID", id),
            ("PEERS", "http://127.1.2.1:8000".to_owned()),
            ("PORT", "8001".to_owned()),
            ("READ_QUORUM", r.to_string()),
            ("WRITE_QUORUM", w.to_string()),
        ];
        assert_eq!(node.env, expected.map(|(name, value)| (name.to_owned(), value)).into(), "{name}");
        // Overriding W takes effect everywhere.
        let overrides = Overrides { vars: vec!["W=1".to_owned()], ..Overrides::default() };
        let other = Workload::load(&path, &overrides).unwrap();
        assert_eq!(other.cluster.write_quorum, Some(1), "{name}");
        assert_eq!(render_node(&other, 1, &facts).unwrap().env["WRITE_QUORUM"], "1", "{name}");
    }
}

#[test]
fn those_of_the_lab_have_patience_with_real_nodes() {
    for path in shipped().into_iter().filter(|path| path.parent().unwrap().ends_with("lab2")) {
        for seed in 0..20 {
            let overrides = Overrides { seed: Some(seed), ..Overrides::default() };
            let workload = Workload::load(&path, &overrides).unwrap();
            let name = &workload.name;
            assert_eq!(workload.cluster.durability, Durability::Memory, "{name}");
            // A request that waited in the harness could not overlap another.
            let is_limited = matches!(workload.client.max_in_flight, Some(1 | 2));
            assert_eq!(is_limited, !workload.requests_overlap, "{name}");
            assert_eq!(workload.cluster.port, Some(8000), "{name}");
            assert!(workload.settle.within >= Duration::from_secs(15), "{name}");
            for fault in &workload.faults {
                let lasting = fault.until.unwrap_or(workload.load.duration) - fault.at;
                let least = match fault.f {
                    "kill" | "pause" if !is_of_one_rule(name) => 8,
                    // It outlasts a node's retries. A cut in one direction only arranges who misses a write.
                    "partition" if fault.label.contains('→') => 5,
                    "partition" => 20,
                    _ => 0,
                };
                assert!(lasting >= Duration::from_secs(least), "{name}, seed {seed}: {}", fault.label);
            }
        }
    }
}

/// Students' stores keep everything in memory and take this long to elect a leader.
const SLOW_ELECTION: Duration = Duration::from_secs(12);

#[test]
fn those_for_other_quorum_stores_have_patience_too() {
    for path in shipped().into_iter().filter(|path| system(path) == "quorum-lab") {
        for seed in 0..20 {
            let overrides = Overrides { seed: Some(seed), ..Overrides::default() };
            let workload = Workload::load(&path, &overrides).unwrap();
            let name = &workload.name;
            assert_eq!(workload.cluster.durability, Durability::Memory, "{name}");
            // A request that waited in the harness would miss the moment that its rule is about.
            assert_eq!(workload.client.max_in_flight, (!is_of_one_rule(name)).then_some(2), "{name}");
            // Rule 4 forbids waiting for a silent peer, which only a timeout shorter than that wait can show.
            let least = Duration::from_millis(if name.ends_with("rule4-serve") { 700 } else { 3000 });
            assert!(workload.client.timeout >= least, "{name}");
            assert!(workload.cluster.elect_within > Some(SLOW_ELECTION), "{name}");
            assert!(workload.settle.within >= Duration::from_secs(20), "{name}");
            assert!(workload.load.duration <= Duration::from_secs(60), "{name}");
            for fault in &workload.faults {
                let lasting = fault.until.unwrap_or(workload.load.duration) - fault.at;
                assert!(lasting >= Duration::from_secs(1), "{name}, seed {seed}: {}", fault.label);
                // A fault that removes the leader must last long enough for an election.
                let away =
                    ["kill", "pause", "partition"].contains(&fault.f) && fault.label.contains("leader");
                if away && !fault.drawn {
                    let elect_within = workload.cluster.elect_within.unwrap();
                    assert!(lasting > elect_within, "{name}: {} lasts {lasting:?}", fault.label);
                }
            }
        }
    }
}

/// A restarted in-memory node counts towards R with an empty copy. The declared durability excuses the resulting
/// violations of `linearizability` and `read-your-writes`.
#[test]
fn what_memory_excuses_is_not_required() {
    for path in shipped().into_iter().filter(|path| system(path).starts_with("quorum")) {
        let workload = load(&path);
        let ends = |fault: &workload::fault::ScheduledFault| ["kill", "stop", "restart"].contains(&fault.f);
        let forgets = workload.cluster.durability != Durability::Disk && workload.faults.iter().any(ends);
        for check in ["linearizability", "read-your-writes"] {
            let required = workload.checks.contains(&(check.to_owned(), CheckMode::Required));
            assert!(!(forgets && required), "{}: {check}", workload.name);
        }
    }
}

/// No leader is required while faults follow closely, so `leader` would have no election to check.
#[test]
fn chaos_leaves_time_for_an_election_at_last() {
    for name in ["pubsub/chaos.toml", "quorum/chaos.toml"] {
        let path = root().join("workloads").join(name);
        for seed in 0..20 {
            let workload =
                Workload::load(&path, &Overrides { seed: Some(seed), ..Overrides::default() }).unwrap();
            let healed = workload.faults.iter().map(|fault| fault.until.unwrap()).max().unwrap();
            let elect_within = workload.cluster.elect_within.unwrap();
            // Extra time for a killed process to restart, and for the check's margin.
            let room = elect_within + Duration::from_millis(900);
            assert!(healed + room <= workload.load.duration, "{name}, seed {seed}: healed at {healed:?}");
        }
    }
}

/// Some stores repair a restarted node on the next write. Without one, the verdict would depend on restart time.
#[test]
fn loads_of_a_lab_go_on_after_the_last_restart() {
    for path in shipped().into_iter().filter(|path| system(path).contains("lab")) {
        let workload = load(&path);
        let restarts = workload.faults.iter().filter(|fault| matches!(fault.f, "kill" | "stop"));
        let Some(last) = restarts.filter_map(|fault| fault.until).max() else { continue };
        let duration = workload.load.duration;
        assert!(last + Duration::from_secs(4) <= duration, "{}: {last:?} of {duration:?}", workload.name);
    }
}

#[test]
fn quick_ones_are_quick() {
    for path in shipped().into_iter().filter(|path| !system(path).contains("lab")) {
        let workload = load(&path);
        assert!(workload.load.duration <= Duration::from_secs(12), "{}", workload.name);
        assert_eq!(workload.cluster.durability == Durability::Disk, workload.name != "outage");
    }
}

#[test]
fn what_the_results_keep_loads_to_the_same_workload() {
    let here = |workload: &Workload| {
        let Workload { name, about, seed, vars, cluster, client, load, faults, settle, checks, .. } =
            workload;
        // The resolved workload has an absolute path.
        let protocol = client.protocol.rsplit('/').next().unwrap_or_default().to_owned();
        let client = ClientSpec { protocol, ..client.clone() };
        format!(
            "{name:?} {about:?} {seed:?} {vars:?} {cluster:?} {client:?} {load:?} {faults:?} {settle:?} {checks:?}"
        )
    };
    for path in shipped() {
        let first = load(&path);
        let again = Workload::parse(&first.resolved, Path::new("elsewhere.toml"), &Overrides::default());
        let again = again.unwrap_or_else(|errors| panic!("{errors}"));
        assert_eq!(here(&first), here(&again));
        assert_eq!(first.resolved, again.resolved);
    }
}

#[test]
fn commands_are_the_lab_s() {
    let workload = load(&root().join("workloads/skew.toml"));
    let peer = |id: &str, host: &str, port| PeerFacts {
        id: id.to_owned(),
        host: host.to_owned(),
        port,
        ports: Default::default(),
    };
    let facts = NodeFacts {
        host: "127.0.0.1".to_owned(),
        port: 8001,
        ports: Default::default(),
        dir: "/tmp/a b".into(),
        peers: vec![peer("A", "127.1.2.1", 8000), peer("C", "127.1.2.3", 8002)],
    };
    let node = render_node(&workload, 1, &facts).unwrap();
    let expected = "node lww --id B --port 8001 --peers http://127.1.2.1:8000,http://127.1.2.3:8002";
    assert_eq!(node.argv[1..].join(" "), expected);
    assert!(Path::new(&node.argv[0]).is_absolute());
    assert!(workload.traced.clock && !workload.traced.disk);
}

#[test]
fn paths_with_spaces_survive_and_files_are_found_from_a_node_s_own_directory() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("node.py"), "").unwrap();
    let text = super::edited(
        "command = \"{{ node }} --id {{ id }} --port {{ port }}\"",
        "command = \"/bin/sh node.py --dir {{ dir }} --id {{ id }}\"\nenv = { DIR = \"{{ dir }}\", N = 3 }",
    );
    let workload = Workload::parse(&text, &folder.path().join("w.toml"), &Overrides::default()).unwrap();
    let facts = NodeFacts {
        host: "h".to_owned(),
        port: 1,
        ports: Default::default(),
        dir: "/tmp/a b".into(),
        peers: Vec::new(),
    };
    let node = render_node(&workload, 0, &facts).unwrap();
    let script = folder.path().join("node.py").display().to_string();
    assert_eq!(node.argv, ["/bin/sh", &script, "--dir", "/tmp/a b", "--id", "A"]);
    assert_eq!(node.env["DIR"], "/tmp/a b");
    assert_eq!(node.env["N"], "3");
}

#[test]
fn overrides_override() {
    let overrides = Overrides {
        node: Some("/bin/sh -c true".to_owned()),
        vars: Vec::new(),
        sets: [
            "load.rate=7.5",
            "fault.0.at=1s",
            "client.max-in-flight=3",
            "checks.staleness=reported",
            "cluster.port=9000",
        ]
        .map(str::to_owned)
        .to_vec(),
        seed: Some(7),
        ..Overrides::default()
    };
    let workload = Workload::parse(super::BASE, Path::new("w.toml"), &overrides).unwrap();
    assert_eq!(workload.load.rate, 7.5);
    assert_eq!(workload.faults[0].at, Duration::from_secs(1));
    assert_eq!(workload.client.max_in_flight, Some(3));
    assert_eq!(workload.cluster.port, Some(9000));
    assert_eq!(workload.seed, 7);
    assert_eq!(workload.vars["node"], "/bin/sh -c true");
    assert_eq!(workload.checks.len(), 4);
}

/// If the old leader returns before the election deadline, failover is not tested.
#[test]
fn who_promises_a_new_leader_takes_the_old_one_away_for_longer_than_an_election() {
    /// The checks' margins at both ends of a fault, plus the time to detect a missing leader.
    const MARGIN: Duration = Duration::from_secs(2);
    let folder = root().join("workloads");
    let files = ["quorum", "quorum/lab", "pubsub", "etcd"].map(|name| std::fs::read_dir(folder.join(name)));
    let files = files.into_iter().flat_map(Result::unwrap).map(|entry| entry.unwrap().path());
    let mut checked = 0;
    for path in files.filter(|path| path.extension().is_some_and(|ending| ending == "toml")) {
        let workload = load(&path);
        let text = std::fs::read_to_string(&path).unwrap();
        let promises = ["one within `elect-within`", "a new leader must be elected"]
            .iter()
            .any(|words| text.contains(words));
        let removed = workload.faults.iter().filter(|fault| {
            matches!(fault.f, "kill" | "stop" | "pause" | "partition") && fault.label.contains("leader")
        });
        let longest = removed.filter_map(|fault| Some(fault.until? - fault.at)).max();
        let Some(longest) = longest.filter(|_| promises) else { continue };
        let elect_within = workload.cluster.elect_within.unwrap();
        assert!(longest >= elect_within + MARGIN, "{}: {longest:?}", path.display());
        checked += 1;
    }
    assert!(checked >= 9, "only {checked}");
}

#[test]
fn only_messages_with_an_id_are_repeated() {
    let root = super::root();
    let file = root.join("workloads/pubsub/duplicates.toml");
    let parse = |protocol: Option<&str>| {
        let overrides = Overrides {
            node: Some("sh".into()),
            sets: protocol
                .map(|name| format!("client.protocol=\"{}\"", root.join(name).display()))
                .into_iter()
                .collect(),
            ..Overrides::default()
        };
        Workload::parse(&std::fs::read_to_string(&file).unwrap(), &file, &overrides)
    };
    parse(None).unwrap();
    let error = parse(Some("tests/nodes/pubsub/http_log.toml")).unwrap_err().to_string();
    assert!(
        error.contains("repeats messages, which the protocol http-log publishes without an id"),
        "{error}"
    );
}

#[test]
fn the_suite_for_etcd_has_each_workload_with_each_nemesis() {
    let cells = Workload::load_cells(&root().join("workloads/jepsen/etcd.toml"), &Overrides::default());
    let cells = cells.unwrap_or_else(|errors| panic!("{errors}")).list;
    assert_eq!(cells.len(), 56);
    let kinds = |workload: &Workload| histories::sorted(workload.directed_kinds());
    assert_eq!(kinds(&cells[7].1), ["join", "leave", "run"]);
}
