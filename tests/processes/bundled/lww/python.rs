//! Each node in `tests/nodes/` behaves as its header says, so that verdicts on it can be checked.

use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use nix::sys::signal::Signal;
use serde_json::{Value as Json, json};

use crate::bundled::support::{Node, PATIENCE, answer, eventually, raw_answer, request, three};
use crate::common::require;
use crate::ports::free_port;

fn script(name: &str) -> String {
    let path: PathBuf = [env!("CARGO_MANIFEST_DIR"), "tests/nodes", name].iter().collect();
    path.to_str().unwrap().to_owned()
}

fn python(name: &str) -> [String; 3] {
    require("python3");
    // -B: no bytecode files beside the scripts.
    ["python3".into(), "-B".into(), script(name)]
}

fn start_three(name: &str, root: &tempfile::TempDir) -> Vec<Node> {
    let command = python(name);
    let mut nodes = three(&command.each_ref().map(String::as_str), root.path());
    nodes.iter_mut().for_each(Node::start);
    nodes
}

fn start_one(name: &str, root: &tempfile::TempDir) -> Node {
    let command = python(name);
    let mut node = Node::new(&command.each_ref().map(String::as_str), "B", free_port(), &[], root.path());
    node.start();
    node
}

/// The part of a read response that is common to these nodes.
fn read(node: &Node, key: &str) -> Option<Json> {
    let (status, body) = answer(request(node.port, "GET", &format!("/get?key={key}"))).ok()?;
    let answer: Json = if status == 200 { serde_json::from_str(&body).unwrap() } else { return None };
    answer.get("value").cloned()
}

fn write(node: &Node, key: &str, value: impl Into<Json>) -> (u16, String) {
    node.post_text("/put", &json!({"key": key, "value": value.into()}).to_string())
}

/// Waits until all nodes return the same non-empty value for each key.
fn agree(nodes: &[Node], keys: &[String]) {
    for key in keys {
        eventually(&format!("the nodes agree on {key}"), || {
            let values: Vec<_> = nodes.iter().map(|node| read(node, key)).collect();
            let settled = values[0].is_some() && values.iter().all(|value| *value == values[0]);
            if settled { Ok(()) } else { Err(format!("{values:?} {}", nodes[1].log())) }
        });
    }
}

/// Load, a pause, and a kill that loses all state.
fn holds_its_word(name: &str) {
    let root = tempfile::tempdir().unwrap();
    let mut nodes = start_three(name, &root);
    let keys: Vec<String> = (0..6).map(|n| format!("k{n}")).collect();
    let load = |nodes: &[&Node], round: &str| {
        std::thread::scope(|scope| {
            for node in nodes {
                let keys = &keys;
                scope.spawn(move || {
                    for n in 0..18 {
                        let (status, answer) = write(node, &keys[n % 6], format!("{round}-{}-{n}", node.id));
                        assert_eq!(status, 200, "{answer}");
                    }
                });
            }
        });
    };
    load(&nodes.iter().collect::<Vec<_>>(), "all");
    agree(&nodes, &keys);

    nodes[1].signal(Signal::SIGSTOP);
    load(&[&nodes[0], &nodes[2]], "paused");
    nodes[1].signal(Signal::SIGCONT);
    agree(&nodes, &keys);

    nodes[1].kill();
    load(&[&nodes[0]], "down");
    nodes[1].start();
    agree(&nodes, &keys);
    // Its clock exceeds all timestamps from before the restart, so new writes win.
    for key in &keys {
        assert_eq!(write(&nodes[1], key, "afterwards").0, 200);
    }
    eventually("writes of the restarted node reach the others", || {
        let values: Vec<_> = nodes.iter().map(|node| read(node, "k5")).collect();
        if values.iter().all(|value| *value == Some(json!("afterwards"))) {
            Ok(())
        } else {
            Err(format!("{values:?}"))
        }
    });
}

#[test]
#[ignore = "slow tier: needs python3"]
fn threading_ok() {
    holds_its_word("threading_ok.py");
}

#[test]
#[ignore = "slow tier: needs python3"]
fn single_threaded() {
    holds_its_word("single_threaded.py");
}

#[test]
#[ignore = "slow tier: needs python3"]
fn asyncio_node() {
    holds_its_word("asyncio_node.py");
}

#[test]
#[ignore = "slow tier: needs python3"]
fn plaintext_put() {
    holds_its_word("plaintext_put.py");
    let root = tempfile::tempdir().unwrap();
    let node = start_one("plaintext_put.py", &root);
    assert_eq!(write(&node, "k", 1), (200, "OK".to_owned()));
}

#[test]
#[ignore = "slow tier: needs python3"]
fn by_port() {
    holds_its_word("by_port.py");
}

#[test]
#[ignore = "slow tier: needs python3"]
fn flasklike_sends_once() {
    let root = tempfile::tempdir().unwrap();
    let mut nodes = start_three("flasklike.py", &root);
    write(&nodes[0], "both up", 1);
    write(&nodes[0], "k", 1);
    agree(&nodes, &["k".to_owned()]);
    nodes[1].kill();
    write(&nodes[0], "missed", 2);
    eventually("C has it", || read(&nodes[2], "missed").ok_or_else(|| "not yet".to_owned()));
    nodes[1].start();
    write(&nodes[0], "later", 3);
    eventually("B hears of A again", || read(&nodes[1], "later").ok_or_else(|| "not yet".to_owned()));
    assert_eq!((read(&nodes[1], "missed"), read(&nodes[1], "k")), (None, None));
}

#[test]
#[ignore = "slow tier: needs python3"]
fn nostatus_miss200_keeps_the_last_of_a_tie() {
    let root = tempfile::tempdir().unwrap();
    let node = start_one("nostatus_miss200.py", &root);
    let replicate = |value: &str, origin: &str| {
        let body = json!({"key": "k", "value": value, "ts": i64::MAX / 2, "origin": origin});
        assert_eq!(node.post_json("/replicate", &body).0, 200);
    };
    assert_eq!(node.get_json("/get?key=k"), (200, json!({"status": "not_found"})));
    replicate("higher origin", "C");
    replicate("lower origin", "A");
    assert_eq!(read(&node, "k"), Some(json!("lower origin")));
    assert_eq!(node.get_json("/status"), (200, json!({"status": "not_found"})), "there is no /status");
}

#[test]
#[ignore = "slow tier: needs python3"]
fn no_receive_rule_loses_its_own_writes() {
    let root = tempfile::tempdir().unwrap();
    let node = start_one("no_receive_rule.py", &root);
    node.replicate("k", "theirs", 41, "A");
    let put = node.put("k", "ours");
    assert_eq!((&put["ts"], read(&node, "k")), (&json!(1), Some(json!("theirs"))));
}

/// The bytes of a hostile node's answer.
fn hostile_answer(name: &str, patience: Duration) -> Vec<u8> {
    let root = tempfile::tempdir().unwrap();
    let node = start_one(&format!("hostile/{name}"), &root);
    raw_answer(node.port, "GET /status HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n", patience)
}

#[test]
#[ignore = "slow tier: needs python3"]
fn html_page() {
    let answer = hostile_answer("html_page.py", PATIENCE);
    assert!(answer.starts_with(b"HTTP/1.0 200") && answer.ends_with(b"</html>"));
}

#[test]
#[ignore = "slow tier: needs python3"]
fn invalid_utf8() {
    let answer = hostile_answer("invalid_utf8.py", PATIENCE);
    assert!(answer.starts_with(b"HTTP/1.0 200") && String::from_utf8(answer).is_err());
}

#[test]
#[ignore = "slow tier: needs python3"]
fn redirect_loop() {
    let answer = String::from_utf8(hostile_answer("redirect_loop.py", PATIENCE)).unwrap();
    assert!(answer.starts_with("HTTP/1.0 307") && answer.contains("Location: /status\r\n"), "{answer}");
}

#[test]
#[ignore = "slow tier: needs python3"]
fn closes_mid_answer() {
    let answer = String::from_utf8(hostile_answer("closes_mid_answer.py", PATIENCE)).unwrap();
    let (head, body) = answer.split_once("\r\n\r\n").unwrap();
    let announced = head.split("Content-Length: ").nth(1).unwrap().trim().parse::<usize>().unwrap();
    assert!(body.len() < announced && !body.is_empty(), "{answer}");
}

#[test]
#[ignore = "slow tier: needs python3"]
fn big_answer() {
    let root = tempfile::tempdir().unwrap();
    let node = start_one("hostile/big_answer.py", &root);
    assert!(answer(request(node.port, "GET", "/status")).unwrap().1.len() > 10_000_000);
    assert_eq!(node.put("k", 1)["applied"], true, "it works all the same");
}

#[test]
#[ignore = "slow tier: needs python3"]
fn never_ready() {
    assert_eq!(hostile_answer("never_ready.py", Duration::from_millis(500)), b"");
}

#[test]
#[ignore = "slow tier: needs python3"]
fn slow_30s() {
    assert_eq!(hostile_answer("slow_30s.py", Duration::from_millis(500)), b"");
}

/// A hostile node that is not started yet.
fn hostile(name: &str, root: &tempfile::TempDir) -> Node {
    let command = python(&format!("hostile/{name}"));
    Node::new(&command.each_ref().map(String::as_str), "B", free_port(), &[], root.path())
}

#[test]
#[ignore = "slow tier: needs python3"]
fn exits_at_once() {
    let root = tempfile::tempdir().unwrap();
    let output = hostile("exits_at_once.py", &root).command().output().unwrap();
    let message = String::from_utf8(output.stderr).unwrap();
    assert!(output.status.code() == Some(3) && message.starts_with("Traceback"), "{message}");
}

#[test]
#[ignore = "slow tier: needs python3"]
fn port_taken() {
    let root = tempfile::tempdir().unwrap();
    let output = hostile("port_taken.py", &root).command().output().unwrap();
    let message = String::from_utf8(output.stderr).unwrap();
    assert!(output.status.code() == Some(1) && message.contains("Address already in use"), "{message}");
}

#[test]
#[ignore = "slow tier: needs python3"]
fn floods() {
    let root = tempfile::tempdir().unwrap();
    let floods = hostile("floods.py", &root);
    let mut child = floods.command().stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut stderr = child.stderr.take().unwrap();
    let errors = std::thread::spawn(move || std::io::copy(&mut stderr, &mut std::io::sink()).unwrap());
    let mut stdout = child.stdout.take().unwrap();
    let output = std::thread::spawn(move || std::io::copy(&mut stdout, &mut std::io::sink()).unwrap());
    eventually("it works after the flood", || {
        answer(request(floods.port, "GET", "/status")).map_err(|e| e.to_string())
    });
    child.kill().unwrap();
    child.wait().unwrap();
    let printed = output.join().unwrap() + errors.join().unwrap();
    assert!(printed >= 100_000_000, "{printed}");
}

#[test]
#[ignore = "slow tier: needs python3"]
fn hostile_nodes_leave_the_processes_they_say() {
    let root = tempfile::tempdir().unwrap();
    // Only their processes have this port in the command line.
    let alive = |port: u16| -> Vec<i32> {
        let words = format!("--port\0{port}\0");
        let pids = std::fs::read_dir("/proc")
            .unwrap()
            .filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok());
        pids.filter(|pid| {
            std::fs::read_to_string(format!("/proc/{pid}/cmdline")).is_ok_and(|line| line.contains(&words))
        })
        .collect()
    };
    let kill = |pid: i32| nix::sys::signal::kill(nix::unistd::Pid::from_raw(pid), Signal::SIGKILL);

    let mut node = start_one("hostile/forks.py", &root);
    assert_eq!(alive(node.port).len(), 2);
    node.signal(Signal::SIGTERM);
    node.wait();
    let left = alive(node.port);
    for pid in &left {
        let _ = nix::sys::signal::kill(nix::unistd::Pid::from_raw(*pid), Signal::SIGTERM);
    }
    assert_eq!(left, alive(node.port), "it ignores SIGTERM");
    assert_eq!(left.len(), 1);
    left.iter().for_each(|pid| kill(*pid).unwrap());

    let node = hostile("daemonises.py", &root);
    assert!(node.command().status().unwrap().success());
    eventually("the daemon works", || {
        answer(request(node.port, "GET", "/status")).map_err(|e| e.to_string())
    });
    let left = alive(node.port);
    assert_eq!(left.len(), 1);
    left.iter().for_each(|pid| kill(*pid).unwrap());
}
