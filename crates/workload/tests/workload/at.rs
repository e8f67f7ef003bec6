//! `cluster.at`: what it replaces, and what it refuses.

use std::path::Path;

use workload::{Overrides, Workload};

const AT: &str = "cluster.at={ x = 'db1:1', y = '[::1]:2', z = '10.0.0.1:2' }";

/// The built-in workload `name` at [`AT`].
fn load(name: &str, unsets: &[&str], sets: &[&str]) -> Result<Workload, String> {
    let owned = |texts: &[&str]| texts.iter().map(|text| (*text).to_owned()).collect::<Vec<_>>();
    let overrides =
        Overrides { unsets: owned(unsets), sets: owned(&[&[AT], sets].concat()), ..Overrides::default() };
    Workload::load(&crate::root().join(format!("workloads/{name}.toml")), &overrides)
        .map_err(|errors| errors.to_string())
}

#[test]
fn the_addresses_replace_the_nodes_also_in_the_workload_of_the_results() {
    let fault = "fault=[{ at = '1s', run = { node = 'n2', command = 'echo {{ host }}' } }]";
    let workload = load("etcd/cas", &[], &[fault]).unwrap();
    assert_eq!(workload.faults[0].target, ["y"]);
    for workload in [&workload, &super::parse(&workload.resolved).unwrap_or_else(|errors| panic!("{errors}"))]
    {
        assert_eq!(workload.roster.nodes, ["x", "y", "z"]);
        assert_eq!(workload.cluster.at[1], ("::1".to_owned(), 2));
        assert!(workload.cluster.command.is_empty() && workload.needs.is_none());
        assert!(workload.checks.iter().all(|(name, _)| name != "crashes"));
    }
}

#[test]
fn a_refusal_names_the_flags_with_which_the_workload_runs() {
    let mixed = "fault=[{ at = '1s', kill = 'A' }, { at = '2s', run = { command = 'true' } }, \
                 { at = '3s', when = 'carried', run = { command = 'true' } }]";
    for (name, sets, unsets) in [
        ("outage", &[][..], &["checks.durability", "fault"][..]),
        ("partition", &[mixed], &["fault.2", "fault.0"]),
        ("pubsub/chaos", &[], &["chaos"]),
        ("redis/outage", &[], &["checks.convergence", "fault"]),
        ("redis/reshard", &[], &["setup", "fault"]),
        ("patroni/failover", &[], &["group", "fault"]),
        ("etcd/members", &[], &["members", "fault"]),
    ] {
        let errors = load(name, &[], sets).unwrap_err();
        assert!(errors.contains(&format!("add --unset {}", unsets.join(" --unset "))), "{name}: {errors}");
        if sets.is_empty() {
            load(name, unsets, sets).unwrap();
        }
    }
}

#[test]
fn what_cannot_be_reached_or_kept_apart_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let protocol = folder.path().join("one.toml");
    let text = "publish = { path = '/', body = '{{ value }}' }\nhistory = { path = '/', entries = '/log', value = '' }";
    std::fs::write(&protocol, text).unwrap();
    let one_log = format!("client={{ protocol = '{}' }}", protocol.display());
    let sets = [&*one_log, "load={ kind = 'log', keys = 1 }", "checks={ log = 'required' }"];
    let errors = load("concurrent", &[], &sets).unwrap_err();
    assert!(errors.contains("`[publish]` of the protocol one does not send the key"), "{errors}");
    let request = r#"request=[{ at = '1s', node = 'x', f = 'txn', value = '[["append", "a", "b"]]' }]"#;
    for (name, set, said) in [
        ("maelstrom/echo", "seed=1", "Maelstrom's protocol"),
        ("broadcast/concurrent", "seed=1", "standard input"),
        ("quorum/unique-ids", "seed=1", "`generate` has no key"),
        ("quorum/txn", request, "has an operation without a `key`"),
        ("concurrent", "checks.crashes=optional", "starts and watches"),
        ("concurrent", "cluster.forbid-in-log=['panic']", "starts and watches"),
        ("concurrent", "cluster.at.y=db1:1", "is the address of another node too"),
        ("concurrent", "cluster.at.y=db2", "expected host:port"),
        ("concurrent", "cluster.at={}", "has 0 nodes"),
        ("quorum/set", "cluster.at={ x = 'db1:1' }", "expected a whole number from 1 to 1"),
    ] {
        let errors = load(name, &[], &[set]).unwrap_err();
        assert!(errors.contains(said), "{name} {set}: {errors}");
    }
}

#[test]
fn a_command_that_starts_nodes_refuses_before_anything_else() {
    static LAB: workload::Command =
        workload::Command { name: "lab", needs: &[checks::Capability::Processes] };
    let overrides = Overrides { sets: vec![AT.to_owned()], started_by: Some(&LAB), ..Overrides::default() };
    let errors = Workload::parse(super::BASE, Path::new("w.toml"), &overrides).unwrap_err();
    let titles: Vec<&str> = errors.list.iter().map(|problem| &*problem.title).collect();
    assert_eq!(
        titles,
        [
            "`harness lab` does not work with a cluster that already runs: it needs nodes that the harness starts and watches"
        ]
    );
}
