//! Systems whose nodes depend on each other at the start: some exit unless another node listens, some need a step of
//! `[[setup]]`.

use std::path::Path;

use crate::support::{Ended, Lab, cases, check, python};

/// Runs `tests/nodes/pubsub/http_log.py` without faults. n1 leads; n2 needs n3, and n3 needs n1. `setup`: the steps of the
/// setup, and what else is to be added to the workload.
fn publish(flags: &str, setup: &str) -> Ended {
    let node = python("pubsub/http_log.py");
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let text = std::fs::read_to_string(root.join("workloads/pubsub/steady.toml")).unwrap();
    let lab = Lab::new("pubsub-steady");
    std::fs::write(lab.file(), format!("{text}\n{setup}\n")).unwrap();
    let needed = match flags.contains("--registers") {
        true => "{% if index %}n1:{{ peers[0].port }}{% endif %}",
        false => "{% if index %}{{ peers[index % 2].id }}:{{ peers[index % 2].port }}{% endif %}",
    };
    let node = format!("{node} {{{{ port }}}} {{{{ id }}}} {needed}{flags}");
    let protocol = root.join("tests/nodes/pubsub/http_log.toml").display().to_string();
    let ended = lab.run(&[
        "--json",
        "--quiet",
        "--seed=7",
        "--node",
        &node,
        "--protocol",
        &protocol,
        // A fault in `setup` needs time.
        if setup.contains("[[fault]]") { "--set=load.duration=4s" } else { "--set=load.duration=2s" },
        "--set=cluster.leader=n1",
        if flags.contains("--never") {
            "--set=cluster.ready-within=5s"
        } else {
            "--set=cluster.ready-within=60s"
        },
        "--set=checks.leader=reported",
        "--unset=cluster.elect-within",
    ]);
    lab.nothing_left();
    ended
}

const JOIN: &str = r#"[[setup]]
request = "POST /members"
body = '{"members": [{% for peer in peers %}"{{ peer.host }}:{{ peer.port }}"{% if not loop.last %}, {% endif %}{% endfor %}]}'"#;

#[test]
#[ignore = "slow tier: needs python3"]
fn nodes_that_need_each_other_are_started() {
    let ended = publish(" --elects", JOIN);
    ended.expect_code(0);
    let results = ended.json();
    assert_eq!(check(&results, "log")["verdict"], "valid");
    let notes = results["notes"].to_string();
    assert!(
        notes.contains("n2 exited when it was first started, and was restarted once n3 was listening"),
        "{notes}"
    );
}

#[test]
#[ignore = "slow tier: needs python3"]
fn a_message_that_is_lost_after_the_setup_is_missed() {
    let ended = publish(" --loses", JOIN);
    ended.expect_code(1);
    assert_eq!(check(&ended.json(), "log")["violations"][0]["kind"], "lost-acknowledged");
}

#[test]
#[ignore = "slow tier: needs python3"]
fn nodes_are_started_until_the_leader_takes_them() {
    let ended = publish(" --recovers", JOIN);
    ended.expect_code(0);
    let results = ended.json();
    assert_eq!(check(&results, "log")["verdict"], "valid");
    let notes = results["notes"].to_string();
    let note = "n3 exited when it was first started, and was restarted until the others were ready for it";
    assert_eq!(notes.matches(note).count(), 1, "{notes}");
}

#[test]
#[ignore = "slow tier: needs python3"]
fn nodes_are_not_started_for_ever() {
    let ended = publish(" --never", JOIN);
    ended.expect_code(4);
    let results = ended.json();
    let failure = results["failures"][0].to_string();
    assert!(failure.contains("exited with code 1 before it was ready"), "{results}");
}

#[test]
#[ignore = "slow tier: needs python3"]
fn nodes_that_register_only_once_find_the_leader() {
    let ended = publish(" --registers", "");
    ended.expect_code(0);
    assert_eq!(check(&ended.json(), "log")["verdict"], "valid");
}

#[test]
#[ignore = "slow tier: needs python3"]
fn messages_without_an_id_are_published_once() {
    // While n2 is paused, the leader answers too late, and publishes all the same.
    let pause = "[[fault]]\nat = \"1s\"\nfor = \"5s\"\npause = \"n2\"";
    let ended = publish("", &format!("{JOIN}\n{pause}"));
    ended.expect_code(0);
    let results = ended.json();
    assert!(results["load"]["info"].as_u64().unwrap() > 0, "{}", results["load"]);
    assert_eq!(check(&results, "log")["verdict"], "valid");
}

fn fails(step: &str, told: [&str; 2]) {
    let failures = publish("", &format!("[[setup]]\n{step}")).expect_code(4).json()["failures"].to_string();
    assert!(told.iter().all(|told| failures.contains(told)), "{failures}");
}

cases! {
    #[ignore = "slow tier: needs python3"]
    a_failed_setup_step_is_reported_with_its_output {
        command => fails(
            "run = \"sh -c 'echo no such member; exit 3'\"\nnode = \"n2\"",
            ["failed: exit code 3", "no such member"],
        ),
        request => fails(
            "request = \"DELETE /members\"",
            ["step 1 of the setup, `DELETE /members` at n1, failed: status 501", "Unsupported method"],
        ),
    }
}
