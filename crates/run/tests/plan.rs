//! The plan into which a workload is resolved.

#[path = "../../../tests/common/workloads.rs"]
#[expect(dead_code, reason = "other tests use the rest")]
mod workloads;

use std::net::{Ipv4Addr, SocketAddr};

use run::folder::Folder;
use run::prepare::plan::{Addresses, ClusterPlan};
use workloads::{edited, parse};

/// Each link has the address 127.0.FROM.TO, by the first letters of its ends.
fn resolve(text: &str, hosts: &[(&str, Ipv4Addr)]) -> (ClusterPlan, Folder) {
    let results = tempfile::tempdir().unwrap();
    let folder = Folder::create(results.path(), "base", 1, &[], std::time::UNIX_EPOCH).unwrap();
    let addresses = Addresses {
        sites: (0..3)
            .map(|at| {
                run::prepare::plan::Site::new(
                    hosts
                        .iter()
                        .find(|it| it.0 == ["A", "B", "C"][at])
                        .map_or(Ipv4Addr::LOCALHOST, |it| it.1),
                    8000 + at as u16,
                )
            })
            .collect(),
        hosts: hosts.iter().map(|(id, address)| ((*id).to_owned(), *address)).collect(),
        link: &|from, to, port| Ok((format!("127.0.{}.{}", from.as_bytes()[0], to.as_bytes()[0]), port)),
    };
    let workload = parse(text).unwrap_or_else(|errors| panic!("{errors}"));
    let plan = ClusterPlan::resolve(&workload, &folder, &addresses).unwrap();
    assert_eq!(std::fs::read_dir(folder.nodes()).unwrap().count(), 0, "resolving creates nothing");
    (plan, folder)
}

#[test]
fn each_node_has_its_own_command_files_and_addresses() {
    let keys = r#"ports = { rpc = 100 }
env = { LISTEN = "{{ host }}:{{ ports.rpc }}" }
files = { peers = "{{ peer_addresses }}" }
limits = { memory = "64MiB" }
nodes ="#;
    let text = edited("nodes =", keys).replace("kill =", "power-loss =")
        + "[[setup]]\nnode = \"C\"\nrun = \"echo {{ id }}\"\n";
    let (plan, folder) = resolve(&text, &[("B", Ipv4Addr::new(10, 0, 0, 2))]);
    let (node, process) = (&plan.nodes[1], &plan.nodes[1].process);
    assert_eq!(process.argv[1..], ["node", "lww", "--id", "B", "--port", "8001"]);
    assert_eq!(process.env["LISTEN"], "10.0.0.2:8101");
    assert_eq!(plan.nodes[0].process.env["LISTEN"], "127.0.0.1:8100");
    assert_eq!(process.files["peers"], "127.0.66.65:8000,127.0.66.67:8002");
    assert_eq!([&process.dir, &process.cwd], [&folder.nodes().join("B"); 2]);
    assert_eq!(node.ports, [8001, 8101]);
    let links: Vec<String> = node.links.iter().map(SocketAddr::to_string).collect();
    assert_eq!(links, ["127.0.66.65:8000", "127.0.66.65:8100", "127.0.66.67:8002", "127.0.66.67:8102"]);
    assert_eq!((process.confinement.number, process.confinement.limits.memory), (1, Some(64 << 20)));
    assert!(plan.loses_power && node.traced.is_some_and(|traced| traced.disk && !traced.clock));
    let step = &plan.setup[0];
    assert_eq!((&step.nodes[..], step.action.label().as_str()), (&[2][..], "echo {{ id }}"));
    assert!(plan.program.is_none());
}

#[test]
fn a_client_program_reaches_every_node_by_links_of_its_own() {
    let (plan, folder) = resolve(&edited("protocol = \"lab2\"", "command = \"cat\"\nshared = true"), &[]);
    let program = plan.program.unwrap();
    let nodes: Vec<_> = program.nodes.iter().map(|node| format!("{}:{}", node.host, node.port)).collect();
    assert_eq!(nodes, ["127.0.99.65:8000", "127.0.99.66:8001", "127.0.99.67:8002"]);
    assert_eq!((program.count, program.process.confinement.number), (1, 3));
    assert_eq!(program.process.cwd, folder.nodes().join("clients"));
    assert!(plan.nodes.iter().all(|node| node.traced.is_none()));
}

#[test]
fn the_refusal_of_one_port_for_all_says_how_to_allow_namespaces() {
    use reports::progress::ProgressMode;
    use run::engine::Options;
    use run::folder::Folder;
    use run::start::launch;

    let results = tempfile::tempdir().unwrap();
    let folder = Folder::create(results.path(), "base", 1, &[], std::time::UNIX_EPOCH).unwrap();
    let options = Options {
        results: results.path().to_owned(),
        progress: ProgressMode::Quiet,
        interrupt: Default::default(),
        rerun: String::new(),
        cell: Vec::new(),
        isolation: None,
        hidden: Vec::new(),
        ends_at: None,
        is_simulated: false,
        trial: None,
    };
    for ports in ["same-port = true", "port = [5000, 5001, 5001]"] {
        let mut workload = parse(&edited("nodes =", &format!("{ports}\nnodes ="))).unwrap();
        // The nodes then get no networks of their own, as on a machine that forbids them.
        workload.cluster.host_network = true;
        let Err(launch::SetupError::System(failure)) = launch::system(&workload, &options, &folder, false)
        else {
            panic!("{ports} was not refused");
        };
        assert!(failure.what.contains("`harness doctor`"), "{}", failure.what);
        std::fs::remove_file(folder.history()).unwrap();
    }
}
