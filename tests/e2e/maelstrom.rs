//! `harness maelstrom` and `protocol = "maelstrom"`, with the bundled node and with nodes in the shell that make slips.

use std::fs;

use crate::common::harness;
use crate::support::{Ended, Lab, check};
use histories::history::reader;

/// Short, and patient enough for a busy machine.
const SHORT: [&str; 4] =
    ["--set=load.duration=1s", "--set=client.timeout=60s", "--set=cluster.ready-within=60s", "--json"];

fn maelstrom(lab: &Lab, program: &str, words: &[&str]) -> Ended {
    let mut command = lab.command_for(program);
    command.args(words);
    lab.start_command(command).wait()
}

/// Tests a script for `echo`, in which `$line` is `init`.
fn script(text: &str) -> Ended {
    let lab = Lab::new("echo");
    fs::write(lab.dir.path().join("node.sh"), format!("read -r line\n{text}\n")).unwrap();
    let flags = "maelstrom test -w echo --node-count 1 --time-limit 1 --rate 20 --bin sh node.sh";
    let ended = maelstrom(&lab, harness(), &flags.split(' ').collect::<Vec<_>>());
    lab.nothing_left();
    ended
}

const INIT_OK: &str = r#"echo '{"src":"n0","dest":"c0","body":{"type":"init_ok","in_reply_to":1}}'"#;

/// The report as one line.
fn said(ended: &Ended) -> String {
    format!("{} {}", ended.stdout, ended.stderr).split_whitespace().collect::<Vec<_>>().join(" ")
}

fn expect(ended: &Ended, code: i32, sentence: &str) {
    assert!(said(ended.expect_code(code)).contains(sentence), "{}", said(ended));
}

#[test]
fn through_a_link_it_is_maelstrom_and_leaves_the_files_that_scripts_read() {
    let lab = Lab::new("lin-kv");
    let link = lab.dir.path().join("maelstrom");
    std::os::unix::fs::symlink(harness(), &link).unwrap();
    let flags = "test --node-count 2 --time-limit 1 --rate 100 --concurrency 2n --log-net-send --no-ssh node maelstrom lin-kv --bin";
    let words: Vec<&str> = flags.split(' ').chain([harness()]).collect();
    let ended = maelstrom(&lab, link.to_str().unwrap(), &words);
    expect(&ended, 0, "Everything looks good!");
    assert!(ended.stderr.contains(r#""dest":"lin-kv""#));
    let read = |name: &str| fs::read_to_string(lab.dir.path().join("store/latest").join(name)).unwrap();
    let results = read("results.edn");
    assert!(results.ends_with("\n :valid? true}\n") && results.contains(":msgs-per-op "), "{results}");
    assert!(ended.stdout.contains(&results) && results.contains(":by-f {:cas {"), "{}", ended.stdout);
    clojure_reader::edn::read_string(&results).unwrap();
    assert!(
        read("history.edn").contains(":type :ok, :f :write") && read("node-logs/n1.log").contains("starting")
    );
    let reported = |form| maelstrom(&lab, harness(), &["report", "store/latest", form]).stdout;
    let (page, diagram) = (read("report.html"), read("messages.svg"));
    assert!(page.contains(flags) && page.contains("Servers sent each other") && page == reported("--html"));
    assert!(
        diagram.contains("→ n1: write") && diagram.contains("services") && diagram == reported("--messages")
    );
    expect(&maelstrom(&lab, harness(), &["check", "store/latest/history.edn"]), 0, "replies");
    maelstrom(&lab, harness(), &["validate", "store/latest/workload.toml"]).expect_code(0);
    lab.nothing_left();
}

#[test]
fn a_model_that_is_checked_only_in_part_does_not_pass() {
    let lab = Lab::new("txn-list-append");
    let flags = "maelstrom test -w txn-list-append --node-count 1 --time-limit 1 --rate 100 --host-network \
                 --consistency-models cursor-stability node maelstrom txn-list-append --bin";
    let ended = maelstrom(&lab, harness(), &flags.split(' ').chain([harness()]).collect::<Vec<_>>());
    expect(&ended, 2, "name `read-committed` instead");
    expect(&ended, 2, "the nodes shared this machine's network, as the workload says");
    assert!(!said(&ended).contains("replicas agreed"));
}

#[test]
fn replicas_agree_only_if_their_final_reads_were_compared() {
    let lab = Lab::new("maelstrom-txn-rw-register");
    for (name, is_compared) in [("maelstrom/txn-rw-register", true), ("maelstrom/txn-list-append", false)] {
        let results = lab.start_file(name.as_ref(), &SHORT).wait().json();
        assert_eq!(results["settle"]["compared"], is_compared, "{results}");
        assert!(results["settle"]["converged_ms"].is_u64(), "{results}");
    }
}

#[test]
fn the_edn_of_each_workload_gets_the_verdicts_of_its_run() {
    let verdicts = |results: &serde_json::Value| {
        let row = |check: &serde_json::Value| format!("{} {}", check["name"], check["verdict"]);
        (results["verdict"].clone(), histories::sorted(results["checks"].as_array().unwrap().iter().map(row)))
    };
    for name in clients::client::maelstrom::Dialect::NAMES {
        let lab = Lab::new(&format!("maelstrom-{name}"));
        let flags =
            [&SHORT[..], &["--set=load.duration=300ms", "--set=fault=[]", "--set=settle.after=0s"]].concat();
        let results = lab.start_file(format!("maelstrom/{name}").as_ref(), &flags).wait().json();
        let (history, edn) = (lab.history(), lab.folder().join("history.edn"));
        let [history, edn] = [history.to_str().unwrap(), edn.to_str().unwrap()];
        maelstrom(&lab, harness(), &["convert", history, "--to", "edn", "-o", edn]).expect_code(0);
        let again = maelstrom(&lab, harness(), &["check", edn, "--json"]).json();
        assert_eq!(verdicts(&again), verdicts(&results), "{name}");
    }
}

#[test]
fn ids_of_more_than_64_bits_differ() {
    let lab = Lab::new("unique-ids");
    let node = format!(
        r#"read -r line; {INIT_OK}; n=100000
while read -r line; do
    client=${{line#*\"src\":}} asked=${{line##*:}} n=$((n + 1))
    body="\"type\":\"generate_ok\",\"in_reply_to\":${{asked%??}},\"id\":1208925819614629174$n"
    echo "{{\"src\":\"n0\",\"dest\":${{client%%,*}},\"body\":{{$body}}}}"
done"#
    );
    fs::write(lab.dir.path().join("node.sh"), node).unwrap();
    let flags = "maelstrom test -w unique-ids --node-count 1 --time-limit 1 --rate 100 --bin sh node.sh";
    expect(&maelstrom(&lab, harness(), &flags.split(' ').collect::<Vec<_>>()), 0, ":duplicated-count 0");
    let history = fs::read_to_string(lab.dir.path().join("store/latest/history.edn")).unwrap();
    assert!(history.contains("1208925819614629174100001"));
}

#[test]
fn a_restarted_node_is_introduced_again_and_messages_are_traced() {
    let lab = Lab::new("maelstrom-broadcast");
    let faults =
        r#"--set=fault=[{at="0s",for="300ms",partition="halves"},{at="500ms",for="100ms",kill="n3"}]"#;
    let flags =
        [&SHORT[..], &[faults, "--set=maelstrom.log=['recv']", "--set=cluster.durability=memory"]].concat();
    let results = lab.start_file("maelstrom/broadcast".as_ref(), &flags).wait().json();
    assert_ne!(check(&results, "set")["verdict"], "invalid", "{results}");
    assert!(
        results["faults"].as_array().unwrap().iter().all(|fault| fault["took_effect"] == true),
        "{results}"
    );
    let log = fs::read_to_string(lab.folder().join("messages.log")).unwrap();
    for kind in ["init", "topology"] {
        assert_eq!(log.matches(&format!(r#""dest":"n3","body":{{"type":"{kind}""#)).count(), 2, "{kind}");
    }
    assert!(fs::read_to_string(lab.folder().join("sent.jsonl")).unwrap().contains(r#""write":"0""#));
    let record = reader::read(&lab.folder().join("history.jsonl")).unwrap();
    assert_eq!(record.declared.load.as_deref(), Some("set"));
    lab.nothing_left();
}

#[test]
fn a_debug_line_gets_a_sentence() {
    expect(
        &script("echo got it; sleep 600"),
        255,
        "n0 printed `got it` on standard output, which is no JSON object",
    );
}

#[test]
fn an_unknown_destination_gets_a_sentence() {
    let text =
        format!(r#"{INIT_OK}; read -r line; echo '{{"src":"n0","dest":"n1","body":{{}}}}'; sleep 600"#);
    expect(
        &script(&text),
        1,
        "n0 sent `{}` to `n1`, which is no node, client or service: the only node is n0",
    );
}

#[test]
fn a_crash_gets_a_sentence_with_the_last_lines() {
    let ended = script(&format!("{INIT_OK}; read -r line; echo 'KeyError: 7' >&2; exit 3"));
    expect(&ended, 255, "[ended] found: by crashes");
    expect(&ended, 255, "KeyError: 7");
}

#[test]
fn wrong_flags_have_maelstroms_exit_code() {
    let lab = Lab::new("echo");
    for (flags, sentence) in [
        ("--bin sh –-nemesis partition", "type `--nemesis` with hyphens"),
        ("--bin sh -w brodcast", "broadcast"),
        ("-w echo", "--bin"),
        ("--bin ./none", "there is no file ./none"),
        ("--bin sh -w txn-rw-register --consistency-models read-comitted", "did you mean `read-committed`?"),
    ] {
        let words: Vec<&str> = ["maelstrom", "test"].into_iter().chain(flags.split(' ')).collect();
        expect(&maelstrom(&lab, harness(), &words), 254, sentence);
    }
}

#[test]
#[ignore = "slow tier: waits for a timeout"]
fn a_reply_without_in_reply_to_gets_a_sentence() {
    let text = format!(
        r#"{INIT_OK}; read -r line; echo '{{"src":"n0","dest":"c1","body":{{"type":"echo_ok"}}}}'; sleep 600"#
    );
    expect(&script(&text), 1, "which has no `in_reply_to`");
}

#[test]
#[ignore = "slow tier: waits for a timeout"]
fn no_init_ok_gets_a_sentence() {
    let ended = script("sleep 600");
    // Between these stands how much more time a busy machine was given.
    for part in ["n0 did not answer `init` with `init_ok` within 10s", ": nothing came"] {
        expect(&ended, 255, part);
    }
}

#[test]
#[ignore = "slow tier: waits for a timeout"]
fn output_that_is_not_flushed_gets_a_sentence() {
    expect(
        &script(&format!("cat >/dev/null; {INIT_OK}")),
        255,
        "only when its input was closed: it must flush",
    );
}

#[test]
#[ignore = "slow tier: takes a minute"]
fn the_bundled_node_reaches_the_goals_of_3d() {
    let lab = Lab::new("broadcast");
    let ended =
        maelstrom(&lab, harness(), &["glomers", "3d", "--bin", harness(), "node", "maelstrom", "broadcast"]);
    expect(&ended, 0, "Challenge 3d is passed.");
    assert!(said(&ended).contains("below 400 ms"));
}
