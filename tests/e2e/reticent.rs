//! Correct programs that do not report when they are ready or which node leads.

use std::collections::HashSet;
use std::path::PathBuf;

use serde_json::{Value as Json, json};

use crate::support::{Lab, cases, check, python};

/// Runs a shipped workload with a program in Python and expects a valid result.
fn is_valid(script: &str, workload: &str, sets: &[&str]) -> (Json, Lab) {
    ends_with(0, script, workload, sets)
}

/// The same for any exit code.
fn ends_with(code: i32, script: &str, workload: &str, sets: &[&str]) -> (Json, Lab) {
    let node = python(script);
    let shipped: PathBuf = [env!("CARGO_MANIFEST_DIR"), "workloads"].iter().collect();
    let lab = Lab::new("reticent");
    let mut arguments = vec!["--json", "--quiet", "--node", &node, "--set=cluster.ready-within=60s"];
    arguments.extend(sets.iter().flat_map(|set| ["--set", *set]));
    let ended = lab.start_file(&shipped.join(workload), &arguments).wait();
    lab.nothing_left();
    ended.expect_code(code);
    (ended.json(), lab)
}

fn is_judged(form: &str, code: i32) {
    let command = format!("cluster.command={{{{ node }}}} {{{{ id }}}}{form}");
    let sets = [
        "client.protocol=isis-chat",
        r#"cluster.nodes=["p1", "p2", "p3"]"#,
        "cluster.port=6000",
        &command,
        "cluster.views=false",
        "load.duration=4s",
        // A connection for each of the eight that a message needs.
        "load.rate=30",
        "settle.within=30s",
    ];
    let (results, _) = ends_with(code, "broadcast/isis.py", "broadcast/concurrent.toml", &sets);
    let judged = check(&results, "total-order");
    assert_eq!(judged["verdict"], if code == 0 { "valid" } else { "invalid" }, "{form}: {judged}");
    // All were read, though each is written over a prompt.
    let messages = judged["evidence"]["messages"].as_u64().unwrap();
    assert_eq!(judged["evidence"]["deliveries"], json!(3 * messages), "{form}: {judged}");
    assert!(messages > 50, "{form}: {judged}");
}

cases! {
    #[ignore = "slow tier: needs python3"]
    a_chat_for_people_is_judged_over_tcp_and_over_udp {
        tcp => is_judged("", 0),
        udp => is_judged(" udp", 0),
        tcp_without_a_queue => is_judged(" no-queue", 1),
        udp_without_a_queue => is_judged(" udp no-queue", 1),
    }
}

/// It prints its own messages although it need not, and the last of the others' come after the heal.
#[test]
#[ignore = "slow tier: needs python3"]
fn a_solution_of_the_chat_assignment_is_heard_to_the_end() {
    let (results, _) = is_valid("broadcast/assignment.py", "broadcast/lab/rule4-order.toml", &[]);
    assert_eq!(check(&results, "same-order")["evidence"]["deliveries"], 4 * 7);
}

fn is_waited_for(ready: &str) {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("chat.toml");
    let chat = "transport = \"stdio\"\nprompt = '^(say something: )+'\ndeliver = '^\\[\\w+\\] (?P<value>.*)$'\n\
                    [broadcast]\nline = \"{{ value }}\"\n";
    std::fs::write(&file, format!("{chat}{ready}")).unwrap();
    let protocol = format!("client.protocol={}", file.display());
    let sets = [&*protocol, "cluster.views=false", "load.duration=3s"];
    let (results, _) = is_valid("broadcast/starts_slowly.py", "broadcast/quiet.toml", &sets);
    let judged = &check(&results, "total-order")["evidence"];
    assert_eq!(judged["deliveries"], json!(2 * judged["messages"].as_u64().unwrap()), "{judged}");
}

cases! {
    #[ignore = "slow tier: needs python3"]
    messages_are_sent_once_a_chat_is_ready {
        by_its_port => is_waited_for(""),
        by_a_prompt_without_a_newline => is_waited_for("[ready]\nmatch = '^say something: $'\n"),
    }
}

#[test]
#[ignore = "slow tier: needs python3"]
fn a_message_may_take_several_lines() {
    let chat = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/nodes/broadcast/chat.toml");
    let chat = std::fs::read_to_string(chat).unwrap().replace("/say {{", r"1\n{{");
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("menu.toml");
    std::fs::write(&file, chat).unwrap();
    let protocol = format!("client.protocol={}", file.display());
    is_valid(
        "broadcast/chat_udp.py",
        "broadcast/quiet.toml",
        &[&protocol, "cluster.views=false", "load.duration=3s"],
    );
}

#[test]
#[ignore = "slow tier: needs python3"]
fn a_message_is_typed_when_a_menu_asks_for_it() {
    let menu = "transport = \"stdio\"\ndeliver = '\\[\\w+\\] (?P<value>.*)$'\n[broadcast]\nline = \"1\\n{{ value }}\"\n\
                [ready]\nmatch = 'Your choice: '\nagain = true\n";
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("menu.toml");
    std::fs::write(&file, menu).unwrap();
    let protocol = format!("client.protocol={}", file.display());
    let sets = [&*protocol, "cluster.views=false", "load.duration=3s", "load.rate=8"];
    let (results, _) = is_valid("broadcast/menu.py", "broadcast/quiet.toml", &sets);
    let judged = &check(&results, "total-order")["evidence"];
    assert_eq!(judged["deliveries"], json!(2 * judged["messages"].as_u64().unwrap()), "{judged}");
}

#[test]
#[ignore = "slow tier: needs python3"]
fn faults_wait_until_a_chat_is_connected() {
    let protocol =
        concat!("client.protocol=", env!("CARGO_MANIFEST_DIR"), "/tests/nodes/broadcast/chat.toml");
    let sets = [protocol, "cluster.views=false"];
    let (_, lab) = is_valid("broadcast/connects_late.py", "broadcast/slow-link.toml", &sets);
    let history = lab.results().join("broadcast-slow-link/latest/history.jsonl");
    let history = std::fs::read_to_string(history).unwrap();
    let mut events = history.lines().map(|line| serde_json::from_str::<Json>(line).unwrap());
    let before: HashSet<String> = events
        .by_ref()
        .take_while(|event| event["f"] != "delay")
        .filter(|event| event["f"] == "deliver")
        .map(|event| event["node"].to_string())
        .collect();
    assert_eq!(before.len(), 3, "the link was slow before these had heard anything: {before:?}");
}

#[test]
#[ignore = "slow tier: needs python3"]
fn a_log_without_roles_can_be_tested() {
    let sets = ["load.duration=3s", "checks.leader=reported"];
    let (results, _) = is_valid("pubsub/no_status.py", "pubsub/steady.toml", &sets);
    assert_eq!(check(&results, "log")["verdict"], "valid");
    let notes = results["notes"].to_string();
    assert!(notes.contains("the leader is not known"), "{notes}");
}
