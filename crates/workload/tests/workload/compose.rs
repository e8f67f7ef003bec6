//! Images in a workload, and the services of a Compose file as its nodes. The projects are given as Compose prints them, and the
//! images unpacked, so that no tool is needed.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Value as Json, json};
use workload::{Content, Initial, NodeFacts, Overrides, PeerFacts, RenderedNode, Workload, render_node};

struct Project(tempfile::TempDir);

impl Project {
    /// With the images `store`, which starts `/kv --serve`, and `other`, which has only a shell.
    fn new() -> Self {
        let project = Self(tempfile::tempdir().unwrap());
        let store = json!({ "Entrypoint": ["/kv"], "Cmd": ["--serve"], "ExposedPorts": { "80/tcp": {} }, "Env": ["A=image"] });
        for (name, program, config) in [("store", "kv", store), ("other", "bin/sh", json!({ "Cmd": ["sh"] }))]
        {
            let program = project.path(name).join("root").join(program);
            fs::create_dir_all(program.parent().unwrap()).unwrap();
            fs::write(program, "").unwrap();
            fs::write(project.path(name).join("config.json"), json!({ "config": config }).to_string())
                .unwrap();
        }
        project
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().canonicalize().unwrap().join(name)
    }

    /// The built-in `workload` on these services, whose image is `store` unless they name one.
    fn load(&self, workload: &str, mut services: Json, sets: &[&str]) -> Result<Workload, String> {
        for service in services.as_object_mut().unwrap().values_mut() {
            let name = service["image"].as_str().unwrap_or("store").to_owned();
            service["image"] = json!(if self.path(&name).exists() { self.path(&name) } else { name.into() });
        }
        let file = self.path("compose.json");
        fs::write(&file, json!({ "name": "p", "services": services }).to_string()).unwrap();
        let first = format!("compose.file={:?}", file.display().to_string());
        let sets = [first].into_iter().chain(sets.iter().map(|set| (*set).to_owned())).collect();
        let path = crate::root().join(format!("workloads/{workload}.toml"));
        let workload = Workload::load(&path, &Overrides { sets, ..Overrides::default() });
        let workload = workload.map_err(|errors| errors.lines())?;
        // The workload of the results is the same one, from anywhere and without the Compose file.
        let again = super::parse(&workload.resolved).unwrap_or_else(|errors| panic!("{errors}"));
        assert!(!workload.resolved.contains("[compose]"));
        assert_eq!(rendered(&again), rendered(&workload));
        Ok(workload)
    }
}

/// Each node as it is started, if the node in place 0 has the address 10.0.0.1.
fn rendered(workload: &Workload) -> Vec<RenderedNode> {
    let peer = |(place, id): (usize, &String)| PeerFacts {
        id: id.clone(),
        host: format!("10.0.0.{}", place + 1),
        port: 1,
        ports: BTreeMap::new(),
    };
    let node = |place| {
        let mut peers: Vec<PeerFacts> = workload.roster.iter().enumerate().map(peer).collect();
        let PeerFacts { host, port, ports, .. } = peers.remove(place);
        render_node(workload, place, &NodeFacts { host, port, ports, dir: "/d".into(), peers }).unwrap()
    };
    (0..workload.roster.len()).map(node).collect()
}

fn ports(workload: &Workload, place: usize) -> Vec<u16> {
    let first = workload.layout().own_port(place);
    let further = workload.layout().spec_of(place).0.further_ports(first).map(|(_, port)| port);
    [first].into_iter().chain(further).collect()
}

/// What the others call the node in `place`, without the names that end in that of the network.
fn names(workload: &Workload, place: usize) -> Vec<&str> {
    let all = workload.layout().spec_of(place).0.wiring.attachments[0].names.iter();
    all.map(String::as_str).filter(|name| !name.contains('.')).collect()
}

#[test]
fn each_service_keeps_its_own_command_variables_names_and_ports() {
    let services = json!({
        "n10": { "command": ["--id", "a b"], "environment": { "ROLE": "last", "PEER": "n2:9002", "UNSET": null, "RAFT_PORT": "7000", "TIMEOUT": "5000" } },
        "n2": { "ports": [{ "target": 81 }], "hostname": "two", "container_name": "box" },
        "n1": { "entrypoint": ["/kv", "-v"], "environment": { "A": "own" } },
    });
    let workload = Project::new().load("outage", services, &[]).unwrap();
    assert_eq!(workload.roster.nodes, ["n1", "n2", "n10"]);
    assert_eq!(workload.faults[0].target, ["n2"]);
    let nodes = rendered(&workload);
    let argv: Vec<_> = nodes.iter().map(|node| node.argv.join("|")).collect();
    assert_eq!(argv, ["/kv|-v", "/kv|--serve", "/kv|--id|a b"]);
    let variable = |name| nodes.iter().map(|node| node.env.get(name).map(String::as_str)).collect::<Vec<_>>();
    assert_eq!(variable("A"), [Some("own"), Some("image"), Some("image")]);
    assert_eq!(variable("ROLE"), [None, None, Some("last")]);
    assert_eq!(variable("UNSET"), [None; 3]);
    assert_eq!(variable("HOSTNAME"), [Some("n1"), Some("two"), Some("n10")]);
    assert_eq!(names(&workload, 1), ["box", "n2", "two"]);
    assert_eq!(
        [0, 1, 2].map(|place| ports(&workload, place)),
        [vec![80], vec![81, 80, 9002], vec![7000, 80]]
    );
}

#[test]
fn further_nodes_are_no_bridges_and_no_survivors() {
    let five = || json!({ "n": { "scale": 5 } });
    let split = Project::new().load("partition", five(), &[]).unwrap();
    assert_eq!(split.faults[0].label, "partition n-1 | n-2 n-3 n-4 n-5");
    let faults = "fault=[{ at = '1s', kill = ['C', 'B', 'A'] }, { at = '2s', pause = ['A', 'B'] }]";
    let all = Project::new().load("outage", five(), &[faults]).unwrap();
    assert_eq!([0, 1].map(|at| all.faults[at].target.len()), [5, 2]);
}

#[test]
fn a_text_of_the_file_stays_that_text() {
    for text in ["{{ id }}", "{% raw %}", "{# '\"\\ #}", "a\nb\n", "$HOME", "$$", "ü\u{7}{{", " ", "#", "~"]
    {
        // Compose prints each dollar sign twice.
        let printed = text.replace('$', "$$");
        let service = json!({ "command": [printed], "environment": { "TEXT": printed }, "scale": 3 });
        let node = rendered(&Project::new().load("outage", json!({ "kv": service }), &[]).unwrap()).remove(2);
        assert_eq!((node.argv[1].as_str(), node.env["TEXT"].as_str()), (text, text));
    }
}

#[test]
fn only_the_store_gets_clients_and_only_what_it_may_need_is_started() {
    let node = json!({ "environment": { "REGISTRY": "http://registry:7000" }, "deploy": { "replicas": 3 },
        "depends_on": { "registry": { "condition": "service_healthy" } } });
    let services = json!({
        "kv": node,
        "registry": { "image": "other", "healthcheck": { "test": ["CMD-SHELL", "test -e /up"] } },
        "router": { "command": ["route"], "expose": ["80"] },
        "grafana": { "image": "grafana/grafana", "depends_on": { "kv": {} }, "ports": [{ "target": 3000 }] },
    });
    let project = Project::new();
    let workload = project.load("outage", services.clone(), &[]).unwrap();
    assert_eq!(workload.roster.replicas(), ["kv-1", "kv-2", "kv-3"]);
    assert_eq!(workload.roster.nodes[3..], ["registry", "router"]);
    assert_eq!(workload.layout().earlier("kv-1"), ["registry"]);
    assert_eq!(workload.groups[0].spec.ready.as_deref(), Some("/bin/sh -c 'test -e /up'"));
    assert_eq!(ports(&workload, 3), [7000]);
    assert_eq!(names(&workload, 1), ["p-kv-2", "kv", "kv-2"]);
    assert!(
        workload.assumed.iter().any(|note| note.contains("not started: grafana")),
        "{:?}",
        workload.assumed
    );

    let sets = ["compose.store=['kv', 'router']", "compose.skip=['grafana']", "compose.port=99"];
    let chosen = project.load("outage", services, &sets).unwrap();
    assert_eq!((chosen.roster.replicas().len(), ports(&chosen, 3)), (4, vec![99, 80]));
}

#[test]
fn what_the_workload_promises_reaches_the_nodes_and_a_flag_reaches_all() {
    let node = |id: &str| json!({ "environment": { "NODE_ID": id, "READ_QUORUM": id, "LOG": id } });
    let services = json!({ "a": node("x"), "b": node("y"), "c": node("z") });
    let workload = Project::new().load("quorum/outage", services, &["cluster.env.LOG=debug"]).unwrap();
    let promised = workload.cluster.read_quorum.unwrap().to_string();
    for (node, id) in rendered(&workload).iter().zip(["x", "y", "z"]) {
        assert_eq!(["NODE_ID", "READ_QUORUM", "LOG"].map(|name| &*node.env[name]), [id, &promised, "debug"]);
        assert!(!node.env.contains_key("PEERS"));
    }
}

#[test]
fn a_service_without_ports_is_a_job_unless_another_names_it_as_a_host() {
    let waits = json!({ "init": { "condition": "service_completed_successfully" } });
    let services = json!({
        "kv": { "scale": 3, "depends_on": waits, "environment": { "SEEDS": "/shared/seed", "NAMES": "http://registry" } },
        "init": {},
        "seed": { "image": "other" },
        "registry": { "image": "other" },
    });
    let workload = Project::new().load("outage", services, &[]).unwrap();
    let jobs: Vec<_> = workload.jobs.iter().map(|job| (job.name.as_str(), job.ends)).collect();
    assert_eq!(jobs, [("init", true), ("seed", false)]);
    assert_eq!(workload.roster.nodes[3..], ["registry"]);
    assert_eq!(workload.layout().earlier("kv-3"), ["init"]);
}

#[test]
fn the_port_for_clients_is_that_of_the_workload_or_is_asked_for() {
    let services = || json!({ "kv": { "scale": 3, "expose": ["2380", "2379"] } });
    let project = Project::new();
    let etcd = project.load("etcd/cas", services(), &[]).unwrap();
    assert_eq!((ports(&etcd, 0)[0], &etcd.cluster.asked_ports), (2379, &None));
    let needs = etcd.needs.unwrap();
    assert!(needs.check.is_none() && needs.client.unwrap().contains("import etcd3"));
    let any = project.load("outage", services(), &[]).unwrap();
    assert_eq!(any.cluster.asked_ports.unwrap(), [2380, 2379, 80]);
}

#[test]
fn a_fixed_address_is_kept_and_no_other_gets_it() {
    let node =
        |own: Json| json!({ "networks": { "default": own }, "environment": { "VIEW": "172.18.0.2:90" } });
    let services = json!({ "a": node(json!(null)), "b": node(json!({ "ipv4_address": "172.18.0.2" })) });
    let workload = Project::new().load("outage", services, &[]).unwrap();
    let address = |place| workload.layout().spec_of(place).0.wiring.attachments[0].address.to_string();
    assert_eq!([0, 1].map(address), ["172.18.0.3", "172.18.0.2"]);
    assert_eq!(rendered(&workload)[0].env["VIEW"], "172.18.0.2:90");
    assert_eq!(ports(&workload, 1), [80, 90]);
}

#[test]
fn a_volume_is_shared_only_if_several_nodes_mount_it_and_its_name_is_never_a_path() {
    let project = Project::new();
    let volume =
        |kind: &str, source: &Path, target: &str| json!({ "type": kind, "source": source, "target": target });
    let common =
        [volume("volume", Path::new(".."), "/common"), volume("bind", &project.path("store"), "/site")];
    let own = [
        volume("volume", Path::new("data"), "/data"),
        volume("bind", &project.path("other"), "/conf"),
        json!({ "type": "tmpfs", "target": "/scratch" }),
    ];
    let a = [&common[..], &own].concat();
    let workload =
        project.load("outage", json!({ "a": { "volumes": a }, "b": { "volumes": common } }), &[]).unwrap();
    let of_a = workload.containers().next().unwrap();
    let at = |place: &str| &of_a.volumes.iter().find(|it| it.place == Path::new(place)).unwrap().content;
    assert_eq!(
        ["/data", "/conf", "/scratch"].map(at),
        [&Content::Own, &Content::Copy(project.path("other")), &Content::Memory]
    );
    let named: Vec<_> = of_a.named().map(|(_, named)| (named.name.as_str(), named.initial.clone())).collect();
    assert_eq!(named, [("1-", Initial::Image), ("2-store", Initial::Copy(project.path("store")))]);
    assert!(workload.layout().shares_volumes());
}

#[test]
fn a_key_is_carried_out_or_refused_or_makes_a_violation_doubtful() {
    let project = Project::new();
    let load = |key: &str, value: Json, sets| {
        project.load("outage", json!({ "kv": { "scale": 3, key: value } }), sets)
    };
    assert!(load("read_only", json!(true), &[]).unwrap().cluster.doubts.is_empty());
    assert!(load("network_mode", json!("host"), &[]).unwrap_err().contains("has `network_mode"));
    for (key, value) in [("sysctls", json!({ "net.core.somaxconn": "1" })), ("of_next_year", json!(1))] {
        let doubts = load(key, value, &[]).unwrap().cluster.doubts;
        assert!(doubts.len() == 1 && doubts[0].contains(key), "{doubts:?}");
    }
    let accepted = load("of_next_year", json!(1), &["compose.accept=['of_next_year']"]).unwrap();
    assert!(accepted.cluster.doubts.is_empty() && accepted.assumed.concat().contains("of_next_year"));
    let misspelled = load("read_only", json!(true), &["compose.accept=['dns', 'sysctl']"]).unwrap_err();
    assert!(misspelled.contains("did you mean `sysctls`?"), "{misspelled}");
}

#[test]
fn what_cannot_run_is_refused_with_a_remedy() {
    let of_three = |x: Json| json!({ "kv": { "scale": 3, "depends_on": { "x": {} } }, "x": x });
    let socket = json!([{ "type": "bind", "source": "/var/run/docker.sock", "target": "/s" }]);
    for (services, why) in [
        (of_three(json!({ "volumes": socket })), "docker.sock, which cannot be copied"),
        (of_three(json!({ "user": "ann" })), "/etc/passwd of the image does not have \"ann\""),
        (of_three(json!({ "entrypoint": ["sh"] })), "the image has no program sh; it has no shell"),
        (json!({ "kv": {}, "x": { "image": "other" } }), "the store could be kv as well as x"),
        (json!({ "kv": { "scale": 65 } }), "it has 65 containers"),
        (json!({}), "no service is left to be the store"),
    ] {
        let error = Project::new().load("outage", services, &[]).unwrap_err();
        assert!(error.contains(why), "{error}");
    }
}

#[test]
fn an_image_runs_only_on_this_machine() {
    let project = Project::new();
    for set in ["cluster.at={ a = 'db:1' }", "cluster.hosts={ a = 'db' }"] {
        let error = project.load("outage", json!({ "a": {} }), &[set]).unwrap_err();
        assert!(error.contains("on this machine, so --"), "{error}");
    }
    let image = format!("cluster.image={}", project.path("store").display());
    let sets = vec![image, "cluster.hosts={ A = 'a', B = 'b', C = 'c' }".to_owned()];
    let errors = Workload::load(
        &crate::root().join("workloads/outage.toml"),
        &Overrides { sets, ..Overrides::default() },
    );
    assert!(errors.unwrap_err().lines().contains("`image` does not work with nodes on hosts"));
}

#[test]
fn a_compose_file_in_the_place_of_a_workload_gets_the_command_that_runs_it() {
    let project = Project::new();
    fs::write(project.path("docker-compose.yml"), "services:\n  a:\n    build: .\n").unwrap();
    let error =
        Workload::load(&project.path("docker-compose.yml"), &Overrides::default()).unwrap_err().lines();
    assert!(error.contains("harness run outage --compose ") && !error.contains("TOML"), "{error}");
}

#[test]
fn the_table_of_a_node_is_checked_like_that_of_the_cluster() {
    let load = |more: &str| {
        let text = format!(
            "[client]\nprotocol = 'lab2'\n[checks]\nlww = 'required'\n[cluster]\nnodes = ['A', 'B']\n{more}"
        );
        Workload::parse(&text, Path::new("w.toml"), &Overrides::default()).map_err(|errors| errors.lines())
    };
    let workload = load("command = 'true {{ id }}'\nonly.B = { command = 'false', after = ['A'] }").unwrap();
    let argv: Vec<_> = rendered(&workload).iter().map(|node| node.argv.join(" ")).collect();
    assert_eq!(argv, ["true A", "false"]);
    for (more, why) in [
        ("only.A.command = 'true'", "cluster.only.B has no `command`"),
        ("command = 'true'\nonly.C.command = 'true'", "`cluster.only.C` is for no node"),
        ("command = 'true'\nonly.A.durability = 'disk'", "unknown key `durability`"),
        ("command = 'true'\nonly.A.command = 'true {{ nothing }}'", "`cluster.only.A.command` "),
        ("command = 'true'\nonly = { A.after = ['B'], B.after = ['A'] }", "expected no circle"),
        ("command = 'true'\nuser = 'ann'", "`cluster.user` is for a node in an image"),
        ("image = 'a.tar'\nbuild = '.'", "`cluster.image` cannot be combined with `cluster.build`"),
        ("build = 'src'", "has nothing to build"),
    ] {
        let error = load(more).map(drop).unwrap_err();
        assert!(error.contains(why), "{error}");
    }
}
