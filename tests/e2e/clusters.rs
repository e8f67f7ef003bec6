//! Groups, joins and leaves, upgrades, and the user's own faults, on real processes.

use std::path::Path;

use serde_json::{Value as Json, json};

use crate::common::require;
use crate::support::{BUNDLED, Lab, Spec, cases, check};

/// A short run of the bundled store with these tables, and one fault for each of `faults`, a tenth of a second apart.
fn spec(name: &'static str, tables: &str, faults: &[&str]) -> Spec {
    let faults = faults.iter().zip(2..).map(|(fault, at)| format!("[[fault]]\nat = \"{at}00ms\"\n{fault}\n"));
    let faults = format!("{tables}\n{}", faults.collect::<String>());
    Spec { faults, load: "rate = 60\nduration = \"1500ms\"\nonce = 0.5", ..Spec::new(name) }
}

fn labels(results: &Json) -> Vec<&str> {
    results["faults"].as_array().unwrap().iter().map(|fault| fault["label"].as_str().unwrap()).collect()
}

fn file(lab: &Lab, path: &str) -> String {
    std::fs::read_to_string(lab.folder().join("nodes").join(path)).unwrap()
}

#[test]
fn a_spare_joins_and_must_catch_up_and_a_node_that_has_left_is_not_judged() {
    let members = "[members]\nspare = ['C']\njoin = \"sh -c 'test -e tried || { touch tried; exit 1; }'\"\n\
                   leave = \"sh -c 'echo {{ leaving.id }} of {{ members | map(attribute='id') | join(',') }} > left'\"";
    let spec = spec("members", members, &["join = 'C'", "leave = 'B'"]);
    let (lab, ended) = spec.run();
    let results = ended.expect_code(0).json();
    assert_eq!(labels(&results), ["join C", "leave B"]);
    assert_eq!(results["faults"][0]["machines"][0]["attempts"], 3, "it fails once at each member");
    assert_eq!(file(&lab, "A/left"), "B of A,B,C\n");
    assert_eq!(check(&results, "convergence")["evidence"]["replicas"], 2);
    assert_eq!(lab.check(&lab.history()).0, Some(0));
}

#[test]
fn nodes_are_upgraded_in_turn_and_a_version_that_does_not_start_is_a_violation() {
    let versions =
        format!("[versions.v2]\nnode = {:?}\n[versions.v3]\nnode = 'false'", format!("env V=2 {BUNDLED}"));
    let faults = ["upgrade = { node = 'all', to = 'v2' }", "upgrade = { node = 'B', to = 'initial' }"];
    let (lab, ended) = spec("upgrade", &versions, &faults).run();
    let notes = ended.expect_code(0).json()["notes"].to_string();
    assert!(
        notes.contains("C ran initial, then v2") && notes.matches("then initial").count() == 1,
        "{notes}"
    );
    let starts = |node: &str| {
        Vec::from_iter(
            file(&lab, node)
                .lines()
                .filter(|line| line.contains("starting:"))
                .map(|line| line.contains("V=2")),
        )
    };
    assert_eq!((starts("A.log"), starts("B.log")), (vec![false, true], vec![false, true, false]));

    let broken =
        Spec { settle: "500ms", ..spec("broken", &versions, &["upgrade = { node = 'all', to = 'v3' }"]) };
    let results = broken.run().1.expect_code(1).json();
    assert_eq!(check(&results, "crashes")["violations"][0]["nodes"], json!(["A"]));
    assert_eq!(results["faults"][0]["machines"].as_array().unwrap().len(), 1, "B and C were spared");
}

#[test]
fn a_command_is_undone_and_one_that_never_succeeds_leaves_the_run_inconclusive() {
    let faults = [
        "for = '1h'\nrun = { node = 'B', command = \"sh -c 'echo did >> mark'\", undo = \"sh -c 'echo undid >> mark'\" }",
        "run = { node = 'A', command = \"sh -c 'echo no luck; exit 7'\" }",
        "run = { node = 'C', command = 'sleep 1000', within = '100ms' }",
    ];
    let (lab, ended) = spec("commands", "", &faults).run();
    let results = ended.expect_code(3).json();
    assert_eq!(file(&lab, "B/mark"), "did\nundid\n");
    let ends = Vec::from_iter((0..3).map(|at| {
        json!([results["faults"][at]["took_effect"], results["faults"][at]["machines"][0]["code"]])
    }));
    assert_eq!(ends, [json!([true, 0]), json!([false, 7]), json!([false, null])]);
    assert!(results["why"][0].as_str().unwrap().contains("failed at A (no luck)"), "{results:#}");
}

#[test]
fn what_is_not_installed_is_named_before_any_node_starts() {
    let needs = "[needs]\ncheck = 'type no-such-server'\ninstall = 'get it there'";
    let (lab, ended) = Spec { head: "no-such-server".into(), ..spec("needs", needs, &[]) }.run();
    let failure = &ended.expect_code(4).json()["failures"][0];
    assert!(failure["what"].as_str().unwrap().ends_with("To install it: get it there"), "{failure}");
    assert_eq!(file(&lab, "A.log"), "");
}

#[test]
#[ignore = "slow tier: needs python3, and a network for each node"]
fn a_group_without_clients_starts_in_its_turn_is_a_target_and_is_no_replica() {
    require("python3");
    let group = "[[group]]\nname = 'web'\nnodes = ['w']\nclients = false\nready = 'test -e up'\nports = { page = { number = 8080 } }\n\
                 command = \"sh -c 'sleep 0.5; touch up; exec python3 -m http.server {{ ports.page }}'\"";
    // The page comes back only some time after the kill.
    let fetch = "run = { node = 'A', within = '20s', command = \"sh -c 'until \
                 {{ harness }} client --node http://{{ groups.web[0].host }}:8080 request GET /up; do sleep 0.2; done'\" }";
    let spec =
        Spec { cluster: "after = ['web']", ..spec("group", group, &["for = '50ms'\nkill = 'web'", fetch]) };
    let (lab, ended) = spec.run();
    let results = ended.expect_code(0).json();
    assert_eq!(
        (labels(&results)[0], &check(&results, "convergence")["evidence"]["replicas"]),
        ("kill w", &json!(3))
    );
    let history = std::fs::read_to_string(lab.history()).unwrap();
    let first = |f: &str, node: &str| {
        history.lines().position(|line| line.contains(f) && line.contains(node)).unwrap()
    };
    assert!(first(r#""ready""#, r#""node":"w""#) < first(r#""start""#, r#""node":"A""#));
    let setup_ms = results["phases"][1]["began_ms"].as_u64().unwrap();
    assert!(setup_ms < 15_000, "the others waited a quarter of ready-within for a port that w never opens");
}

#[test]
#[ignore = "slow tier: needs a network for each node"]
fn the_replicas_of_a_shard_agree_only_with_each_other() {
    // The two stores never hear of each other.
    let run = |shard: bool, bug: &str| {
        let group = format!(
            "[[group]]\nname = 'two'\nnodes = ['X', 'Y']\nshard = {shard}\n\
             command = '{{{{ node }}}} {bug} --id {{{{ id }}}} --port {{{{ port }}}} --peers {{{{ peer_urls }}}}'"
        );
        let spec = spec("shards", &group, &["for = '800ms'\nkill = 'Y'"]);
        Spec { checks: "convergence = \"required\"", settle: "1s", ..spec }.run().1
    };
    run(true, "").expect_code(0);
    run(false, "").expect_code(1);
    let results = run(true, "--bug fire-and-forget").expect_code(1).json();
    assert_eq!(check(&results, "convergence")["violations"][0]["nodes"], json!(["Y"]));
}

#[test]
#[ignore = "slow tier: needs etcd with etcdctl and its driver"]
fn etcd_takes_a_member_is_upgraded_and_lets_its_leader_go() {
    require("etcdctl");
    // Compaction comes first, as it times out if an upgrade takes the leader away.
    let faults = "fault=[{at='500ms',run='compact'},{at='2s',join='n4'},{at='3s',upgrade='all'},{at='14s',leave='leader'}]";
    let lab = Lab::new("etcd-members");
    let arguments = ["--json", "--quiet", "--seed=1", "--set=load.duration=20s", "--set", faults];
    let results = lab.start_file("etcd/members".as_ref(), &arguments).wait().json();
    lab.nothing_left();
    assert_eq!((&results["exit_code"], labels(&results).len()), (&json!(0), 4), "{results:#}");
}

/// A hunt finds `bug` of the test node, and what is left after shrinking `for_long` has a fault of the kind `needed`.
fn is_hunted(bug: &str, needed: &str, for_long: &str) {
    require("python3");
    let (lab, workload) =
        (Lab::new("members"), Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/nodes/members/chaos.toml"));
    let mut command = lab.command();
    command
        .arg("hunt")
        .arg(workload)
        .args([
            "--out",
            "found",
            "--seed",
            "1",
            "--jobs",
            "3",
            "--fail-fast",
            "--shrink-for",
            for_long,
            "--var",
        ])
        .arg(format!("bug={bug}"));
    let ended = lab.start_command(command).wait();
    ended.expect_code(1);
    let files = std::fs::read_dir(lab.dir.path().join("found")).unwrap().map(|entry| entry.unwrap().path());
    let found = files.into_iter().find(|path| path.extension().is_some_and(|end| end == "toml")).unwrap();
    let found: toml::Table = std::fs::read_to_string(found).unwrap().parse().unwrap();
    assert!(found["fault"].as_array().unwrap().iter().any(|fault| fault.get(needed).is_some()), "{found}");
}

cases! {
    #[ignore = "slow tier: needs python3, and runs several clusters at once"]
    hunts {
        an_upgrade => is_hunted("new-format", "upgrade", "0s"),
    }
}

cases! {
    #[ignore = "slow tier: needs python3, and runs several clusters at once"]
    full {
        a_join => is_hunted("no-backfill", "join", "2m"),
        a_leave => is_hunted("no-handover", "leave", "2m"),
    }
}
