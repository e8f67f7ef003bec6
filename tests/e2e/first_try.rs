//! `harness try`: the first line names the problem, and the detected settings are sufficient for a run.

use std::time::{Duration, Instant};

use nix::sys::signal::Signal;

use crate::support::{BUNDLED, Lab, cases, check, python, shipped};

/// Runs `harness try` and returns its output as one line, as lines are wrapped at any blank.
fn attempt(lab: &Lab, workload: &str, node: &str, arguments: &[&str], code: i32) -> String {
    let mut command = lab.command();
    command.arg("try").arg(shipped(workload)).args(["--node", node]).args(arguments);
    if !arguments.iter().any(|argument| argument.starts_with("--within")) {
        command.arg("--within=900"); // the machine may be busy
    }
    let ended = lab.start_command(command).wait();
    ended.expect_code(code);
    lab.nothing_left();
    ended.stdout.split_whitespace().collect::<Vec<_>>().join(" ")
}

#[test]
fn the_bundled_store_can_be_run() {
    let told = attempt(&Lab::new("first-try-bundled"), "outage.toml", BUNDLED, &[], 0);
    assert!(told.starts_with("It can be run."), "{told}");
}

#[test]
fn a_program_that_ends_at_once_is_quoted() {
    let node = "sh -c 'echo no such table >&2; exit 7'";
    let told = attempt(&Lab::new("first-try-ends"), "outage.toml", node, &[], 1);
    assert!(told.contains("ended at once, with exit code 7: no such table"), "{told}");
}

cases! {
    #[ignore = "slow tier: needs python3"]
    the_first_line_names_the_problem {
        correct => says("", 0, "It can be run.", "version ts 1 of A"),
        slow => says("slow", 0, "It can be run.", ""),
        ipv6 => says("ipv6", 0, "It can be run.", ""),
        loopback => says("loopback", 0, "It can be run.", ""),
        console => says("console", 0, "It can be run.", ""),
        primary => says("primary", 0, "It can be run, with other settings. Only A takes writes.", "cluster.leader=A"),
        refuses => says("refuses", 0, "It can be run, with other settings. Only A takes writes.", "cluster.leader=A"),
        beside => says("beside", 0, "It can be run, with other settings.", "cluster.copy="),
        port => says("port", 0, "It can be run, with other settings.", "listens on 0.0.0.0:5000, not on port"),
        second_port => says("second-port", 0, "It can be run, with other settings.", "--set cluster.ports.further=1000"),
        names => says("names", 0, "It can be run, with its own protocol file.", "/insert"),
        text =>
            says("text", 0, "It can be run, with its own protocol file.", r#"body = '{"value": "{{ value | raw }}"}'"#),
        causal =>
            says("causal", 0, "It can be run, with its own protocol file.", r#"body = '{"causal-metadata": null}'"#),
        form =>
            says("form", 0, "It can be run, with its own protocol file.", r#"body = "key={{ key }}&value={{ value }}""#),
        waits_for_peers => says("waits-for-peers", 0, "It can be run.", ""),
        everything => says("everything", 0, "It can be run, with its own protocol file.", r#"entries = "/data""#),
        // `POST /key` has a single key there, whatever is sent to it.
        any_path => says("any-path", 0, "It can be run, with its own protocol file.", r#"/{{ key }}""#),
        // Answers about writes at the other nodes have other names.
        words =>
            says("words", 0, "It can be run, with its own protocol file.", r"value = 're:(?m)^(.+?);v=\d+;by=\S+$'"),
        // As Consul, with the value alone as body, and in base64 in the answer.
        raw => says("raw", 0, "It can be run, with its own protocol file.", r#"value = "base64:/0/Value""#),
        by_path =>
            says("by-path", 0, "It can be run, with its own protocol file.", r#"path = "/set/{{ key }}/{{ value | url }}""#),
        by_query =>
            says("by-query", 0, "It can be run, with its own protocol file.", r#"path = "/set?key={{ key }}&value={{ value | url }}""#),
        rpc =>
            says("rpc", 0, "It can be run, with its own protocol file.", r#""method": "get", "params": [{{ key | json }}]}"#),
        dates =>
            says("dates", 0, "It can be run, with other settings. Versions: `modified`.", "client.version=modified"),
        forbids => says("forbids", 0, "It is not certain that `version` tells which", "checks.lww=optional"),
        names_leader => says("names-leader", 0, "Only A takes writes, as the leader", "[write] hint = \"/leader\""),
        leader_reads => says("leader-reads", 0, "Only A answers reads, as the leader", "load.route.read=leader"),
        moves_reads => says("moves-reads", 0, "Only A answers reads, as the leader", "load.route.read=leader"),
        refuses_reads => says("refuses-reads", 0, "Only A answers reads, as the leader", "load.route.read=leader"),
        moves => says("moves", 0, "Only A takes writes, as the leader", r#"status = 302 outcome = "fail""#),
        text_refusal =>
            says("text-refusal", 0, "Only A takes writes, as the leader", r#"body = "NOT_LEADER" outcome = "fail""#),
        redirects => says("redirects", 0, "Only A takes writes, as the leader", "load.route.write=leader"),
        envelope => says("envelope", 0, "Versions: `result/rev of result/node`.", "origin = \"/result/node\""),
        unversioned =>
            says("unversioned", 0, "No answer tells which of two writes is newer", "checks.durability=optional"),
        accepts => says("accepts", 0, "Writes are answered with status 202", "checks.read-your-writes=reported"),
        asks_others => says("asks-others", 0, "It can be run. A asks other nodes when it is read", "`[eventual-read]`"),
        package => says("package", 1, "ended at once, with exit code 1: ModuleNotFoundError: No module named", ""),
        flags => says("flags", 1, "unrecognized arguments: --peers", "The workload adds `--id {{ id }} --port"),
        ids => says("ids", 0, "B is none of ['p1', 'p2', 'p3']", r#"--set 'cluster.nodes=["p1", "p2", "p3"]'"#),
        kind => says("kind", 1, "A refuses `POST /put", "headers = { Content-Type = "),
        typed => says("typed", 1, "type store.versioned. Describe", r#"`method = "PUT"`, `path = "/kv/{{ key }}"`"#),
        config => says("config", 1, "No such file or directory: 'settings.ini'", ""),
        second => says("second", 1, "B ended at once, with exit code 1: the second one has no disk", ""),
        first => says("first", 1, "A ended at once, with exit code 1: SECONDARY_URLS is not set", ""),
        returns => says("returns", 1, "ended at once, with exit code 0: done", "foreground"),
        aborts => says("aborts", 1, "ended at once, by signal 6", ""),
        taken => says("taken", 1, "with exit code 1: OSError: [Errno 98] Address", ""),
        nowhere => says("nowhere", 1, "A runs, but listens on no port", ""),
        datagrams => says("datagrams", 1, "A receives datagrams (UDP) on port", ""),
        greets => says("greets", 1, "A's answer does not fit the protocol lab2: SSH-2.0-nothing", ""),
        hangs => says("hangs", 1, "A does not answer `POST /put", "no answer within"),
        circle => says("circle", 1, "A does not answer `POST /put", "B sent A: `POST /put"),
        late => says("late", 1, "A does not answer `POST /put", "no answer within"),
        reads_fail => says("reads-fail", 1, "B refuses `GET /get?key=try1`", "my index is broken"),
        html => says("html", 1, "A answers `POST /put", "with a web page"),
        ends => says("ends", 1, "A ended after `POST /put", "the disk is full"),
        fails => says("fails", 1, "A refuses `POST /put", "no table `kv`"),
        forgets => says("forgets", 1, "A accepted try1 = 730101, but answers the read of try1 with: no such key", ""),
        other_value => says("other-value", 1, "A accepted try1 = 730101, but answers the read of try1 with: 7", ""),
        one_key => says("one-key", 1, "A answers the read of a key that was never written with 730101", ""),
        miss_is_500 => says("miss-is-500", 1, "A's answer for a key that does not exist is not understood", ""),
        alone => says("alone", 1, "B does not have the value written at A", "A has not connected to B"),
        peers_refuse => says("peers-refuse", 1, "B does not have the value written at A", "B answered: `404"),
    }
}

/// Tries `first_try.py` with the bug `wrong`. `first` is a part of the first line, `further` a part of the rest.
fn says(wrong: &str, code: i32, first: &str, further: &str) {
    let node = format!("{} --wrong={wrong}", python("first_try.py"));
    // No request finds anything there, and there are thousands to try.
    let within: &[&str] = if wrong == "html" { &["--within=10"] } else { &[] };
    let told = attempt(&Lab::new("first-try"), "outage.toml", &node, within, code);
    let paragraph = told.split(" ┌").next().unwrap();
    assert!(paragraph.contains(first), "{told}");
    assert!(told.contains(further) && !told.contains('\u{fffd}'), "{told}");
    // What nodes log about requests that were only guessed says nothing of them.
    assert!(!told.contains("JSONDecodeError"), "{told}");
    let unversioned = ["unversioned", "everything", "any-path", "raw", "by-path", "by-query", "rpc"];
    assert_eq!(told.contains("No answer tells which"), unversioned.contains(&wrong), "{told}");
}

/// Whose the other ports of the machine are is not known then.
#[test]
#[ignore = "slow tier: needs python3"]
fn a_node_on_the_host_s_network_is_not_said_to_listen_nowhere() {
    let node = python("first_try.py");
    let node = format!("{node} --wrong=nowhere");
    let told =
        attempt(&Lab::new("first-try-host"), "outage.toml", &node, &["--set=cluster.host-network=true"], 1);
    assert!(told.starts_with("A runs, but does not listen on port "), "{told}");
}

#[test]
#[ignore = "slow tier: needs python3"]
fn members_that_are_not_used_come_with_the_lines_that_use_them() {
    let node = python("first_try.py");
    let told =
        attempt(&Lab::new("first-try-unused"), "outage.toml", &format!("{node} --wrong=reports"), &[], 0);
    for line in ["not used: /role, /term, /uptime", "add to `[read]`", "role = \"/role\"", "term = \"/term\""]
    {
        assert!(told.contains(line), "{line}: {told}");
    }
    assert!(!told.contains("= \"/uptime\"") && !told.contains("ts = "), "{told}");
}

/// Whoever leads at first may be killed in the run that is proposed.
#[test]
#[ignore = "slow tier: needs python3"]
fn an_elected_leader_is_not_taken_for_a_fixed_one() {
    let node = python("elected.py");
    let node = format!("{node} {{{{ port }}}} {{{{ peer_addresses }}}}");
    let lab = Lab::new("first-try-elected");
    let protocol = lab.dir.path().join("found.toml");
    let told = attempt(&lab, "outage.toml", &node, &["--write", protocol.to_str().unwrap()], 0);
    assert!(!told.contains("cluster.leader="), "{told}");
    let found = std::fs::read_to_string(&protocol).unwrap();
    assert_eq!(found.matches("hint = ").count(), 2, "{found}");
    let (_, proposed) = told.split_once("Run it:").unwrap();
    let set = |set: &str| format!("--set={}", set.split(' ').next().unwrap().trim_matches('\''));
    let sets: Vec<String> = proposed.split(" --set ").skip(1).map(set).collect();
    let mut arguments = vec!["--json", "--node", &node, "--protocol", protocol.to_str().unwrap()];
    arguments.extend(sets.iter().map(String::as_str).chain(["--set=fault.0.kill=A"]));
    let results = lab.start_file(&shipped("outage.toml"), &arguments).wait().json();
    lab.nothing_left();
    let count = |outcome: &str| results["load"][outcome].as_u64().unwrap();
    let (ok, others) = (count("ok"), count("fail") + count("info"));
    assert!(ok > 4 * others, "{ok} of {} were done: {told}", ok + others);
}

#[test]
#[ignore = "slow tier: needs python3"]
fn settings_are_saved_as_a_workload() {
    let node = python("first_try.py");
    let lab = Lab::new("outage");
    let saved = lab.dir.path().join("found.toml");
    let write = ["--write", saved.to_str().unwrap()];
    let told = attempt(&lab, "outage.toml", &node, &write, 0);
    assert!(told.contains("Nothing was saved to") && !saved.exists(), "{told}");
    let told = attempt(&lab, "outage.toml", &format!("{node} --wrong=alone"), &write, 1);
    assert!(told.contains("Nothing was saved to") && !saved.exists(), "{told}");
    let told = attempt(&lab, "outage.toml", &format!("{node} --wrong=port"), &write, 0);
    assert!(told.contains("The workload with these settings was saved to"), "{told}");
    let results =
        lab.start_file(&saved, &["--json", "--set=load.duration=2s", "--unset=fault"]).wait().json();
    lab.nothing_left();
    assert_eq!(results["failures"], serde_json::json!([]), "{results}");
    assert!(results["load"]["ok"].as_u64().unwrap() > 0, "{results}");
}

fn is_started_with_ports(says: &str) {
    let node = python("bare_ports.py");
    let node = format!("env SAYS={says} {node}");
    let told = attempt(&Lab::new("first-try-bare"), "outage.toml", &node, &[], 0);
    let ports = "{{ node }} {{ port }} {{ peers | map(attribute='port') | join(' ') }}";
    assert!(told.contains(&format!("tried with --set cluster.command={ports}")), "{says}: {told}");
}

cases! {
    #[ignore = "slow tier: needs python3"]
    a_program_that_wants_ports_alone_is_started_so {
        usage => is_started_with_ports("usage"),
        no_number => is_started_with_ports("no-number"),
    }
}

#[test]
#[ignore = "slow tier: needs python3"]
fn a_search_ends_at_its_time_limit() {
    let node = python("first_try.py");
    let lab = Lab::new("first-try-limit");
    let told = attempt(&lab, "outage.toml", &format!("{node} --wrong=endless"), &["--within=5"], 1);
    assert!(told.starts_with("The time was over before everything was tried"), "{told}");
    // What the first requests showed is still said.
    assert!(told.contains("POST /put"), "{told}");
}

#[test]
#[ignore = "slow tier: needs python3"]
fn a_search_says_what_it_tries_and_can_be_ended() {
    let node = python("first_try.py");
    let lab = Lab::new("first-try-ended");
    let mut command = lab.command();
    let node = format!("{node} --wrong=endless");
    command.arg("try").arg(shipped("outage.toml")).args(["--node", &node, "--within", "3600"]);
    let mut running = lab.start_command(command);
    let said = lab.dir.path().join("stderr");
    running.until("it says what it tries", || {
        std::fs::read_to_string(&said).unwrap().contains("requests so far, the last one to A: ")
    });
    running.signal(Signal::SIGTERM);
    let signalled = Instant::now();
    running.wait().expect_code(130);
    // time itself is tested: 2 s on an idle machine
    assert!(signalled.elapsed() < Duration::from_secs(30), "{:?}", signalled.elapsed());
    lab.nothing_left();
}

/// As on a busy machine: a single late answer must not make the search pass over the right request.
fn is_found_despite_late_answers(wrong: &str) {
    let node = python("first_try.py");
    let lab = Lab::new("late-answers");
    let node = format!("{node} --wrong={wrong} --pause-every=20");
    let told = attempt(&lab, "outage.toml", &node, &[], 0);
    assert!(told.starts_with("It can be run, with its own protocol file."), "{wrong}: {told}");
}

cases! {
    #[ignore = "slow tier: needs python3"]
    late_answers_do_not_mislead_the_search {
        rpc => is_found_despite_late_answers("rpc"),
        by_path => is_found_despite_late_answers("by-path"),
        raw => is_found_despite_late_answers("raw"),
        words => is_found_despite_late_answers("words"),
        everything => is_found_despite_late_answers("everything"),
        text => is_found_despite_late_answers("text"),
    }
}

#[test]
#[ignore = "slow tier: needs python3"]
fn a_chat_that_hides_its_own_messages_is_recognised() {
    let node = python("broadcast/hides_own.py");
    let lab = Lab::new("hides-own");
    let protocol = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/nodes/broadcast/chat.toml");
    let told = attempt(&lab, "broadcast/quiet.toml", &node, &["--protocol", protocol], 0);
    assert!(told.starts_with("It can be run, with other settings. A, B"), "{told}");
    assert!(told.contains("cluster.own-messages=false"), "{told}");
    // Two nodes show no order if each hides its own messages.
    assert!(told.contains(r#"cluster.nodes=["A", "B", "C", "D"]"#), "{told}");
}

#[test]
#[ignore = "slow tier: needs python3"]
fn a_chat_that_hides_its_own_messages_and_takes_no_fourth_node_is_recognised() {
    let node = python("broadcast/hides_own.py");
    let lab = Lab::new("hides-own");
    let protocol = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/nodes/broadcast/chat.toml");
    let only_three = format!("sh -c '[ $5 != D ] && exec \"$@\"' sh {node}");
    let told = attempt(&lab, "broadcast/quiet.toml", &only_three, &["--protocol", protocol], 0);
    assert!(told.starts_with("It can be run, with other settings. A, B"), "{told}");
    assert!(
        told.contains("a further process, D,") && told.contains("checks.causal-order=required"),
        "{told}"
    );
    assert!(!told.contains("cluster.nodes"), "{told}");
}

#[test]
#[ignore = "slow tier: needs python3"]
fn a_chat_with_ports_and_words_of_its_own_is_found_out() {
    let node = python("broadcast/own_ports.py");
    let lab = Lab::new("first-try-chat");
    let protocol = lab.dir.path().join("found.toml");
    let write = ["--write", protocol.to_str().unwrap()];
    let told = attempt(&lab, "broadcast/concurrent.toml", &format!("{node} {{{{ index }}}}"), &write, 0);
    assert!(told.contains("--set cluster.port=5000"), "{told}");
    let found = std::fs::read_to_string(protocol).unwrap();
    assert!(found.contains(r"deliver = '\[\d+\] (?P<value>.*)$'"), "{found}");
}

fn wants_a_command(mode: &str) {
    let node = python("broadcast/own_ports.py");
    let lab = Lab::new("first-try-command");
    let node = format!("{node} {{{{ index }}}} {mode}");
    let told = attempt(&lab, "broadcast/concurrent.toml", &node, &[], 0);
    assert!(told.contains(r#"line = "send {{ value }}""#), "{told}");
    assert!(told.contains(r"deliver = '\[\d+\] (?P<value>.*)$'"), "{told}");
}

cases! {
    #[ignore = "slow tier: needs python3"]
    a_chat_that_wants_a_command_is_found_out {
        commands => wants_a_command("commands"),
        help => wants_a_command("help"),
    }
}

#[test]
#[ignore = "slow tier: needs python3"]
fn what_a_chat_answers_to_a_message_is_shown() {
    let node = python("broadcast/own_ports.py");
    let lab = Lab::new("first-try-secret");
    let told = attempt(&lab, "broadcast/concurrent.toml", &format!("{node} {{{{ index }}}} secret"), &[], 1);
    assert!(told.starts_with("B does not show what was typed at A A printed then: `"), "{told}");
    assert!(told.contains("Unknown command: m91000`"), "{told}");
}

/// A word in its log is no command then, and it does not hide what it has not shown yet.
#[test]
#[ignore = "slow tier: needs python3"]
fn a_chat_with_a_late_node_is_typed_at_as_it_is() {
    let node = python("broadcast/own_ports.py");
    let lab = Lab::new("first-try-late");
    let told = attempt(&lab, "broadcast/concurrent.toml", &format!("{node} {{{{ index }}}} late"), &[], 0);
    assert!(told.contains(r#"line = "{{ value }}""#), "{told}");
    assert!(!told.contains("What is typed has to be") && !told.contains("own messages"), "{told}");
}

#[test]
#[ignore = "slow tier: needs python3"]
fn ids_that_have_to_be_addresses_are_found_out() {
    let node = python("quorum/url_sorts_first.py");
    let lab = Lab::new("first-try-ids");
    let told = attempt(&lab, "quorum/lab/outage.toml", &node, &[], 0);
    assert!(told.contains("Nobody leads: as the leader n1 names http://"), "{told}");
    assert!(told.contains("--set 'cluster.env.NODE_ID=http://{{ host }}:{{ port }}'"), "{told}");
}

#[test]
#[ignore = "slow tier: needs python3"]
fn reads_that_nobody_can_detect_are_replaced_by_plain_ones() {
    let node = python("first_try.py");
    let lab = Lab::new("first-try-reads");
    let node = format!(
        "{node} --wrong=names-leader --id {{{{ id }}}} --port {{{{ port }}}} --peers {{{{ peer_urls }}}}"
    );
    let protocol = lab.dir.path().join("found.toml");
    let sets = [r#"--set=cluster.nodes=["A", "B", "C"]"#, "--write", protocol.to_str().unwrap()];
    let told = attempt(&lab, "quorum/lab/leader-kill.toml", &node, &sets, 0);
    assert!(told.contains("What `strong-read` promises cannot be detected"), "{told}");
    let mix = "--set 'load.mix={ read = 1, write = 1 }'";
    assert!(told.contains(mix), "{told}");
    // This workload only reports it, but others of its folder require it.
    assert!(told.contains("--set 'checks.linearizability=reported'"), "{told}");
    // Also where the protocol is given.
    let sets = [sets[0], "--protocol", sets[2]];
    let told = attempt(&lab, "quorum/lab/leader-kill.toml", &node, &sets, 0);
    assert!(told.contains("The protocol has only plain reads") && told.contains(mix), "{told}");
}

/// Variables of `single_log.py`.
const ROLES: &str = "ROLE={% if index %}copy{% else %}first{% endif %} COPIES={{ peer_urls }}";

#[test]
#[ignore = "slow tier: needs python3"]
fn a_log_whose_copies_name_the_leader_is_found_out() {
    let node = python("pubsub/single_log.py");
    let lab = Lab::new("first-try-named");
    let node = format!("env NAMES=n1 PORT={{{{ port }}}} {ROLES} {node}");
    let told = attempt(&lab, "pubsub/steady.toml", &node, &[], 0);
    assert!(told.contains("load.route.publish=leader") && told.contains("hint = \"/leader\""), "{told}");
}

/// Tries `single_log.py` with these variables. Returns its command, what was said, and the protocol file that was written.
fn attempt_log(lab: &Lab, variables: &str) -> (String, String, String) {
    let node = format!("env {variables} PORT={{{{ port }}}} {ROLES} {}", python("pubsub/single_log.py"));
    let told = attempt(lab, "pubsub/steady.toml", &node, &["--write", "found.toml"], 0);
    (node, told, std::fs::read_to_string(lab.dir.path().join("found.toml")).unwrap())
}

fn has_a_fixed_leader(variables: &str, line: &str) {
    let (_, told, found) = attempt_log(&Lab::new("first-try-log"), variables);
    assert!(told.starts_with("It can be run, with other settings. Only n1 takes writes."), "{told}");
    assert!(found.contains(line) && !found.contains("newest-first"), "{told}");
}

cases! {
    #[ignore = "slow tier: needs python3"]
    a_log_with_a_fixed_leader_is_found_out {
        plain => has_a_fixed_leader("", "no-ops = true"),
        table => has_a_fixed_leader("SHOWS=table", "entry = "),
        by_id => has_a_fixed_leader("BY=id", r#""id": {{ value }}"#),
        needs_w => has_a_fixed_leader("NEEDS=w", r#"{"msg": {{ value }}, "w": 2}"#),
        // Paths are in the source.
        own_paths => has_a_fixed_leader("PATHS=own SHOWS=texts", r#"value = 're:(?m)^ "msg": "(.+?)"$'"#),
        waits => has_a_fixed_leader("WAITS=2", "no-ops = true"),
    }
}

#[test]
#[ignore = "slow tier: needs python3"]
fn a_log_that_begins_with_its_newest_message_is_not_taken_for_one_in_disorder() {
    let lab = Lab::new("first-try-log");
    let (node, told, found) = attempt_log(&lab, "SHOWS=newest");
    assert!(found.contains("newest-first = true"), "{told}");
    let protocol = lab.dir.path().join("found.toml");
    let found = ["--node", &node, "--protocol", protocol.to_str().unwrap()];
    let sets =
        ["--set=cluster.leader=n1", "--set=checks.leader=reported", "--set=load.duration=2s", "--json"];
    let ended = lab.start_file(&shipped("pubsub/steady.toml"), &[found, sets].concat()).wait();
    assert_eq!(check(&ended.expect_code(0).json(), "log")["verdict"], "valid");
}

#[test]
#[ignore = "slow tier: needs python3"]
fn a_log_that_shows_no_message_is_not_said_to_take_none() {
    let node = python("pubsub/single_log.py");
    let node = node.replace("python3", &format!("env SHOWS=nothing PORT={{{{ port }}}} {ROLES} python3"));
    let told = attempt(&Lab::new("first-try-unshown"), "pubsub/steady.toml", &node, &[], 1);
    assert!(told.contains("is accepted, but no request was found that shows the message"), "{told}");
    assert!(told.contains(r#"`POST /messages {"msg": "#), "{told}");
}

#[test]
#[ignore = "slow tier: needs python3"]
fn a_log_with_a_port_of_its_own_is_found_out() {
    let node = python("pubsub/single_log.py");
    let node = node.replace("python3", &format!("env PORT=8000 {ROLES} python3"));
    let told = attempt(&Lab::new("first-try-port"), "pubsub/steady.toml", &node, &[], 0);
    assert!(told.contains("--set cluster.same-port=true"), "{told}");
}

#[test]
#[ignore = "slow tier: needs python3"]
fn a_log_whose_copies_have_another_port_is_found_out() {
    let node = python("pubsub/single_log.py");
    let node = node.replace(
        "python3",
        &format!("env PORT={{% if index %}}5001{{% else %}}5000{{% endif %}} {ROLES} python3"),
    );
    let told = attempt(&Lab::new("first-try-ports"), "pubsub/steady.toml", &node, &[], 0);
    assert!(told.contains("--set 'cluster.port=[5000, 5001, 5001]'"), "{told}");
}

/// What is said of a store that speaks in lines, which can be run.
fn attempt_lines(file: &str, form: &str) -> String {
    let node = format!("{} {{{{ port }}}} {{{{ peer_addresses }}}} {form}", python(file));
    attempt(&Lab::new("first-try-lines"), "outage.toml", &node, &[], 0)
}

#[test]
#[ignore = "slow tier: needs python3"]
fn a_store_that_waits_for_another_line_end_is_found_out() {
    let told = attempt_lines("crlf.py", "");
    assert!(told.contains(r#"request-end = "\r\n""#), "{told}");
    // A refusal is not taken for an acknowledgement.
    assert!(told.contains("body = '^PUT_SUCCESS ") && !told.contains("^PUT_BUSY"), "{told}");
}

#[test]
#[ignore = "slow tier: needs python3"]
fn a_store_that_takes_only_arrays_is_found_out() {
    let told = attempt_lines("resp.py", "");
    assert!(told.contains("It uses the built-in protocol `redis`."), "{told}");
}

fn has_no_line_end(form: &str) {
    let told = attempt_lines("unframed.py", form);
    assert!(told.starts_with("It can be run, with its own protocol file."), "{told}");
    assert!(told.contains("line-end = false"), "{told}");
}

cases! {
    #[ignore = "slow tier: needs python3"]
    answers_without_a_line_end_are_understood {
        json => has_no_line_end("json"),
        text => has_no_line_end("text"),
    }
}

#[test]
#[ignore = "slow tier: needs python3-grpcio"]
fn a_grpc_store_gets_a_protocol_from_its_proto_file() {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/nodes/grpc_store/node.py");
    let node = format!("/usr/bin/python3 '{script}' {{{{ id }}}} {{{{ port }}}}");
    let told = attempt(&Lab::new("first-try-grpc"), "outage.toml", &node, &[], 0);
    for part in [
        "Only B takes writes, as the leader",
        "Only B answers reads, as the leader",
        r#"[write] hint = "/leader" method = "kv.Store/Put""#,
        r#"body = '^\{"key":"[^"]+","value":"","leader":""\}$' outcome = "miss""#,
    ] {
        assert!(told.contains(part), "{told}");
    }
}
