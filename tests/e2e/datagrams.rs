//! Nodes that communicate over UDP, with a second port and a file with their peers.

use std::path::PathBuf;

use histories::history::SentWrites;
use histories::history::sent::SentWrite;
use serde_json::{Value as Json, json};

use crate::common::require;
use crate::support::{Lab, Spec, cases, check};

const CONFIG: &str = r#"{"nodes": [
{%- for node in all %}
  {"id": "{{ node.id }}", "host": "{{ node.host }}", "gossip": {{ node.ports.gossip }}}{{ "" if loop.last else "," }}
{%- endfor %}
]}
"#;

/// Runs `udp_gossip.py` with `flags` and `faults`: start and duration in milliseconds, and a line for the fault.
fn run(flags: &str, duration_ms: u64, settle: &str, faults: &[(u64, u64, &str)]) -> (Lab, i32, Json) {
    // Nodes run their own copies.
    require("python3");
    let sources: PathBuf = [env!("CARGO_MANIFEST_DIR"), "tests/nodes"].iter().collect();
    let mut text = format!(
        "name = \"udp\"\nseed = 7\n[cluster]\nnodes = [\"A\", \"B\", \"C\"]\ndurability = \"memory\"\nready-within = \"60s\"\n\
         host-network = {}\ncommand = {:?}\ncopy = {sources:?}\nports = {{ gossip = 1000 }}\nfiles = {{ \"etc/peers.json\" = '''{CONFIG}''' }}\n\
         [client]\nprotocol = \"lab2\"\ntimeout = \"3s\"\nmax-in-flight = 2\n\
         [load]\nrate = 60\nduration = \"{duration_ms}ms\"\nkeys = 6\nrotate = \"150ms\"\n",
        // Only there can nodes bypass the links.
        flags == "--past",
        format!(
            "python3 -B udp_gossip.py --id {{{{ id }}}} --port {{{{ port }}}} --config etc/peers.json {flags}"
        ),
    );
    for (at_ms, for_ms, what) in faults {
        text += &format!("[[fault]]\nat = \"{at_ms}ms\"\nfor = \"{for_ms}ms\"\n{what}\n");
    }
    text += &format!(
        "[settle]\nwithin = \"{settle}\"\n[checks]\nconvergence = \"required\"\nlww = \"required\"\n"
    );
    let lab = Lab::new("udp");
    std::fs::write(lab.file(), &text).unwrap();
    let ended = lab.run(&["--json", "--quiet"]);
    let code = ended.status.code().unwrap_or_else(|| panic!("{ended:?}"));
    assert!([0, 1, 4].contains(&code), "{ended:?}");
    (lab, code, ended.json())
}

/// The sum of a counter over all links of a fault.
fn counted(results: &Json, fault: usize, counter: &str) -> u64 {
    let links = results["faults"][fault]["evidence"]["links"].as_object().unwrap();
    links.values().map(|link| link[counter].as_u64().unwrap_or_default()).sum()
}

cases! {
    #[ignore = "slow tier: needs python3"]
    correct_nodes_tolerate_all_faults_on_datagrams {
        answer_to_the_source => tolerates_all_faults("--answer source"),
        answer_by_the_table => tolerates_all_faults("--answer table"),
        fresh_socket_and_answer_to_the_source => tolerates_all_faults("--mouth fresh --answer source"),
        fresh_socket_and_answer_by_the_table => tolerates_all_faults("--mouth fresh --answer table"),
    }
}

fn tolerates_all_faults(flags: &str) {
    const FAULTS: &[(u64, u64, &str)] = &[
        (300, 900, "partition = [[\"A\"], [\"B\", \"C\"]]"),
        (1_300, 700, "drop = 0.4"),
        (2_100, 700, "duplicate = { from = \"A\", share = 0.5 }"),
        (2_900, 700, "reorder = { share = 0.5, within = \"500ms\" }"),
        (3_700, 700, "corrupt = { to = \"B\", share = 0.5 }"),
        (4_500, 700, "delay = { from = \"C\", by = \"50ms\", jitter = \"50ms\" }"),
        (5_300, 700, "throttle = { to = \"A\", rate = \"256B/s\" }"),
        (6_100, 500, "partition = { from = \"B\", to = \"C\" }"),
    ];
    const COUNTERS: [&str; 8] = [
        "cut_datagrams",
        "dropped_datagrams",
        "duplicated_datagrams",
        "reordered_datagrams",
        "corrupted_datagrams",
        "delayed_datagrams",
        "delayed_datagrams",
        "cut_datagrams",
    ];
    let (lab, code, results) = run(flags, 7_500, "30s", FAULTS);
    assert_eq!(code, 0, "{results}");
    assert_eq!((&results["bypasses"], &results["failures"]), (&json!([]), &json!([])));
    for (fault, counter) in COUNTERS.iter().enumerate() {
        assert_eq!(results["faults"][fault]["took_effect"], true, "{}", results["faults"][fault]);
        assert!(counted(&results, fault, counter) > 0, "no {counter} under {}", results["faults"][fault]);
    }
    for node in ["A", "B", "C"] {
        let log = std::fs::read_to_string(lab.folder().join(format!("nodes/{node}.log"))).unwrap();
        // A client closes its connection after the timeout.
        let failed = |line: &str| {
            line.contains("Error") && !line.contains("BrokenPipe") && !line.contains("ConnectionReset")
        };
        assert!(!log.lines().any(failed), "{log}");
        assert!(log.contains("starting: python3 -B udp_gossip.py "), "{log}");
        assert!(lab.folder().join(format!("nodes/{node}/hostile/base.py")).is_file());
        // All nodes have the same file of peers, with an address for each.
        let table =
            std::fs::read_to_string(lab.folder().join(format!("nodes/{node}/etc/peers.json"))).unwrap();
        let table: Json = serde_json::from_str(&table).unwrap();
        let hosts: Vec<&str> =
            table["nodes"].as_array().unwrap().iter().map(|node| node["host"].as_str().unwrap()).collect();
        assert_eq!(hosts, ["10.0.0.1", "10.0.0.2", "10.0.0.3"]);
    }
}

#[test]
#[ignore = "slow tier: needs python3"]
fn a_node_without_retries_loses_writes() {
    let faults = [(300, 1_500, "drop = { from = \"A\", to = \"B\", share = 0.9 }")];
    let (lab, code, results) = run("--once", 2_500, "2s", &faults);
    assert_eq!(code, 1, "{results}");
    let messages = std::fs::read_to_string(lab.folder().join("messages.csv")).unwrap();
    let lost = messages.lines().filter(|row| row.starts_with("A,B,udp,") && row.ends_with(','));
    let lost: Vec<f64> = lost.map(|row| row.split(',').nth(4).unwrap().parse().unwrap()).collect();
    let fault = &results["faults"][0];
    let (from, until) =
        (fault["began_ms"].as_f64().unwrap() - 1.0, fault["ended_ms"].as_f64().unwrap() + 1.0);
    assert!(!lost.is_empty() && lost.iter().all(|ms| (from..until).contains(ms)), "{fault} {lost:?}");
    let sent = SentWrites::beside(&lab.folder().join("history.jsonl")).unwrap();
    let to_b = |is_lost| sent.count(|sent| (&*sent.from, &*sent.to, sent.lost) == ("A", "B", is_lost));
    assert!(to_b(true) > 0 && to_b(false) > 0, "{} and {}", to_b(true), to_b(false));
    let is_apart = |sent: &SentWrite| sent.lost && !(from..until).contains(&(sent.time as f64 / 1e6));
    assert_eq!(sent.count(is_apart), 0, "lost without the fault");
    assert_eq!(check(&results, "convergence")["verdict"], "invalid");
    assert_eq!(results["faults"][0]["took_effect"], true);
}

#[test]
#[ignore = "slow tier: needs python3"]
fn nodes_that_bypass_their_links_are_reported() {
    let faults = [(300, 1_000, "partition = [[\"A\"], [\"B\", \"C\"]]")];
    let (_lab, code, results) = run("--past", 1_800, "20s", &faults);
    assert_ne!(
        results["bypasses"],
        json!([]),
        "this test needs a kernel with seccomp's user_notif: {results}"
    );
    assert_eq!(code, 4, "{results}");
    let fault = &results["faults"][0];
    assert_eq!(fault["took_effect"], false, "{fault}");
    let why = fault["evidence"]["why_not"].as_str().unwrap();
    assert!(why.contains("past its link"), "{why}");
    assert!(counted(&results, 0, "bypasses") > 0, "{fault}");
}

#[test]
fn a_fault_on_datagrams_has_no_effect_on_tcp() {
    let (_lab, ended) = Spec::new("no_datagrams").fault("300ms", "1s", "drop = 0.5").run();
    ended.expect_code(4);
    let fault = &ended.json()["faults"][0];
    assert_eq!(fault["took_effect"], false);
    assert_eq!(
        fault["evidence"]["why_not"],
        "no datagram ever crossed its links; it hits TCP only with `tcp = \"packets\"` in [cluster], and not that of clients, or through localhost or a published port"
    );
}
