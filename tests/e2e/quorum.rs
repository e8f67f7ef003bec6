//! The bundled store with a leader and quorums.

use std::collections::BTreeSet;
use std::path::Path;

use histories::history::{History, Op, Outcome, Phase, reader};
use serde_json::json;

use crate::common::require;
use crate::support::{Ended, Lab, cases, check};

/// A lab with a shipped workload of the store, with other faults and a short load.
pub fn lab(name: &str, faults: &str) -> Lab {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("workloads/quorum/{name}.toml"));
    let text = std::fs::read_to_string(path).unwrap();
    let (head, rest) = text.split_once("[[fault]]").unwrap();
    let tail = &rest[rest.find("[settle]").unwrap()..];
    let lab = Lab::new(&format!("quorum-{name}"));
    std::fs::write(lab.file(), format!("{head}{faults}{tail}")).unwrap();
    lab
}

pub fn run(lab: &Lab, more: &[&str]) -> Ended {
    let sets = [
        "--json",
        "--quiet",
        "--seed=7",
        "--set=load.duration=6s",
        "--set=load.rate=60",
        "--set=client.timeout=3s",
        "--set=cluster.ready-within=60s",
        "--set=settle.within=20s",
        // On a busy machine there may be too few reads.
        "--set=checks.read-your-writes=reported",
    ];
    lab.run(&[&sets, more].concat())
}

fn ok<'h>(history: &'h History, f: &'h str) -> impl Iterator<Item = &'h Op> {
    history.ops.iter().filter(move |op| &*op.f == f && op.outcome == Outcome::Ok)
}

#[test]
#[ignore = "slow tier: needs elections on time"]
fn every_node_is_killed_in_turn() {
    let kills: Vec<String> = [("n1", "1s"), ("n2", "2500ms"), ("n3", "4s")]
        .map(|(node, at)| format!("[[fault]]\nat = \"{at}\"\nfor = \"900ms\"\nkill = \"{node}\"\n"))
        .to_vec();
    let lab = lab("outage", &kills.concat());
    let ended = run(&lab, &["--set=checks.durability=reported"]);
    ended.expect_code(0);
    let results = ended.json();
    for name in ["convergence", "linearizability"] {
        assert_eq!(check(&results, name)["verdict"], "valid", "{results}");
    }

    let history = reader::read(&lab.history()).unwrap();
    for f in ["write", "delete", "strong-read", "session-read", "eventual-read", "snapshot", "status"] {
        assert!(ok(&history, f).count() > 0, "no {f} succeeded");
    }
    let contract = &history.contract;
    assert_eq!(
        (contract.write_quorum, contract.read_quorum, contract.elect_within_ms),
        (Some(2), Some(2), Some(3000))
    );
    // The first write follows the first election. Acknowledgements have the leader, the number of replicas and the term.
    let first_write = ok(&history, "write").map(|op| op.invoked_ns).min().unwrap();
    let leads = |op: &&Op| op.claim().is_some_and(|claim| claim.leads());
    assert!(ok(&history, "status").filter(leads).any(|op| op.end_ns() < first_write));
    let mut leaders = BTreeSet::new();
    for op in ok(&history, "write").chain(ok(&history, "delete")) {
        let claim = op.claim().unwrap_or_else(|| panic!("{op:?} claims nothing"));
        assert_eq!((claim.achieved, claim.leader.as_deref()), (Some(true), op.node.as_deref()), "{op:?}");
        assert!(claim.acks >= Some(2) && op.version().is_some(), "{op:?}");
        assert!(&*op.f == "write" || op.value.is_nil());
        leaders.insert((claim.term.unwrap(), claim.leader.unwrap()));
    }
    assert!(leaders.len() > 1, "the leader was killed: {leaders:?}");
    let terms: BTreeSet<u64> = leaders.iter().map(|(term, _)| *term).collect();
    assert_eq!(terms.len(), leaders.len(), "two leaders in one term: {leaders:?}");
    // Status probes are not part of the load.
    let main = history.phase_began_ns(Phase::Main).unwrap();
    let heal = history.phase_began_ns(Phase::Heal).unwrap();
    let load = history.ops.iter().filter(|op| !matches!(&*op.f, "status" | "snapshot"));
    let load = load.filter(|op| (main..=heal).contains(&op.invoked_ns)).count() as u64;
    let counted = ["ok", "fail", "info"].map(|outcome| results["load"][outcome].as_u64().unwrap());
    assert_eq!(counted.iter().sum::<u64>(), load);
    // The same result from the history alone.
    let (code, out, err) = lab.check(&lab.history());
    assert_eq!(code, Some(0), "{out}{err}");
}

#[test]
#[ignore = "slow tier: needs elections on time"]
fn a_cluster_without_a_leader_gets_no_load() {
    let lab = lab("outage", "");
    let node = "{{ harness }} node quorum --bug url-sorts-first";
    let ended =
        run(&lab, &["--node", node, "--set=cluster.ready-within=5s", "--set=cluster.elect-within=2s"]);
    let results = ended.json();
    let said = match check_of_leaders(&results) {
        // The check reports it with the operations as evidence, unless the nodes had to wait for a processor.
        true => {
            ended.expect_code(1);
            results["notes"].clone()
        }
        false => {
            ended.expect_code(4);
            json!([results["failures"][0]["what"]])
        }
    };
    let said = said[0].as_str().unwrap();
    assert!(said.starts_with("no leader was ever elected, "), "{said}");
    for node in ["n1", "n2", "n3"] {
        assert!(said.contains(&format!("{node} says follower in term ")), "{said}");
    }
    let history = reader::read(&lab.history()).unwrap();
    assert!(history.ops.iter().all(|op| &*op.f == "status"), "nothing else was asked");
    assert!(ok(&history, "status").count() >= 3, "what they said is in the history");
    assert!(history.phase_began_ns(Phase::Main).is_none());
}

/// Runs its arguments with three busy loops beside them, all on one processor.
const ON_A_BUSY_PROCESSOR: &str = r#"
first=$(sed -n 's/^Cpus_allowed_list:[^0-9]*\([0-9]*\).*/\1/p' /proc/self/status)
taskset -pc "$first" $$ > /dev/null || exit
for loop in 1 2 3; do while :; do :; done & done
exec "$@"
"#;

#[test]
#[ignore = "slow tier: keeps a processor busy"]
fn waiting_for_a_processor_is_recorded_from_the_first_election_on() {
    require("taskset");
    let lab = lab("outage", "");
    let script = lab.dir.path().join("busy.sh");
    std::fs::write(&script, ON_A_BUSY_PROCESSOR).unwrap();
    let node = format!("sh {} {{{{ harness }}}} node quorum --bug url-sorts-first", script.display());
    run(&lab, &["--node", &node, "--set=cluster.ready-within=5s", "--set=cluster.elect-within=1s"]);
    let history = reader::read(&lab.history()).unwrap();
    assert!(history.phase_began_ns(Phase::Main).is_none(), "nobody can be elected");
    assert!(!history.starved.is_empty(), "an election that takes long here proves nothing");
}

/// Whether the check `leader` is violated.
fn check_of_leaders(results: &serde_json::Value) -> bool {
    let mut checks = results["checks"].as_array().unwrap().iter();
    checks.any(|check| check["name"] == "leader" && check["verdict"] == "invalid")
}

cases! {
    #[ignore = "slow tier: stale reads depend on timing"]
    strong_reads_are_stale_only_if_r_plus_w_is_at_most_n {
        w1_r1 => has_stale_reads(1, 1, true),
        w1_r3 => has_stale_reads(1, 3, false),
        w3_r1 => has_stale_reads(3, 1, false),
        w3_r3 => has_stale_reads(3, 3, false),
    }
}

fn has_stale_reads(w: u32, r: u32, expected: bool) {
    let lag = "[[fault]]\nat = \"300ms\"\nfor = \"3500ms\"\n\
               delay = { from = \"leader\", to = \"follower\", by = \"250ms\" }\n";
    let lab = lab("exercise3", &format!("{lag}[matrix]\nW = [{w}]\nR = [{r}]\n"));
    let results = run(&lab, &["--set=load.keys=2", "--set=load.duration=4s"]).expect_code(0).json();
    let cell = &results["cells"][0];
    assert_eq!(cell["cell"], json!({"W": w.to_string(), "R": r.to_string()}), "{results}");
    let levels = cell["figures"]["staleness"].as_array().unwrap();
    let strong = levels.iter().find(|level| level["f"] == "strong-read").unwrap_or_else(|| panic!("{cell}"));
    assert!(strong["reads"].as_u64().unwrap() > 0, "{cell}");
    assert_eq!(strong["stale"].as_u64().unwrap() > 0, expected, "{cell}");
}
