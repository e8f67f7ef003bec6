//! `harness crash`. The nodes of the fast tier are shell scripts that keep a set, each with one mistake or none.

use std::fs;
use std::os::unix::process::CommandExt as _;
use std::path::Path;

use nix::sys::signal::Signal;
use serde_json::Value as Json;

use crate::common::require;
use crate::jail::{NOBODY, require_root};
use crate::programs::{self, command};
use crate::support::{Ended, Lab, cases};

const WORKLOAD: &str = r#"
name = "programs"
seed = 7

[cluster]
nodes        = ["A"]
command      = "sh client.sh"
durability   = "disk"
ready-within = "60s"

[client]
protocol = "json-lines"
timeout  = "60s"

[load]
kind     = "set"
clients  = 1
keys     = 1
mix      = { add = 1 }
rate     = 40
duration = "100ms"

[settle]
within = "100ms"

[checks]
set = "required"
"#;

/// A correct way to add: `sync` with a name is fsync.
const REPLACES: &str = r#"echo "$(cat $key 2>&-)$value," > new && sync new && mv new $key && sync ."#;

/// `before` is the node's recovery. An `add` is acknowledged if `adds` succeeds, and of unknown outcome otherwise.
fn lab(before: &str, adds: &str) -> Lab {
    let each = format!(
        r#"[ $f = add ] && {{ if {adds}; then say '"type":"ok"'; else say '"type":"info"'; fi; continue; }}"#
    );
    let lab = programs::lab(before, &each);
    fs::write(lab.file(), WORKLOAD).unwrap();
    lab
}

fn search(lab: &Lab, flags: &[&str], more: &[&str]) -> Ended {
    let file = lab.file().display().to_string();
    command(lab, &[&["crash", &file, "--json", "--for=10m", "--out=found"], flags, more].concat())
}

fn crash(lab: &Lab, more: &[&str]) -> Ended {
    search(lab, &["--jobs=2"], more)
}

/// Ends a search by `signal` as soon as the lines of its journal are `enough`.
fn interrupted(lab: &Lab, more: &[&str], signal: Signal, enough: impl Fn(&[Json]) -> bool) -> Ended {
    let mut command = lab.command();
    command.arg("crash").arg(lab.file()).args(["--json", "--for=10m", "--out=found"]).args(more);
    let mut running = lab.start_command(command);
    running.until("the journal shows enough", || enough(&journal(lab)));
    running.signal(signal);
    let ended = running.wait();
    lab.nothing_left();
    ended
}

/// One mistake can show in several states, and two jobs would race for the first.
fn first_finding(lab: &Lab, more: &[&str]) -> Json {
    search(lab, &["--jobs=1", "--fail-fast"], more).expect_code(1).json()["findings"][0].clone()
}

/// The output of the script that repeats a finding.
fn repeated(lab: &Lab, finding: &Json) -> String {
    let script = lab.dir.path().join(finding["folder"].as_str().unwrap()).join("repeat.sh");
    let output = std::process::Command::new("sh").arg(script).output().unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

fn finds(before: &str, adds: &str, more: &[&str], expected: [&str; 3]) {
    let lab = lab(before, adds);
    let finding = first_finding(&lab, more);
    let seen = ["kind", "when", "file_system"].map(|name| finding[name].as_str().unwrap_or("none"));
    assert_eq!(seen, expected, "{finding:#}");
    assert_eq!(finding["repeated"], serde_json::json!([2, 2]));
    // The history alone shows the same.
    let run = lab.dir.path().join(finding["folder"].as_str().unwrap()).join("run/history.jsonl");
    assert_eq!(lab.check(&run).0, Some(1));
}

cases!(a_wrong_node {
    that_never_syncs => finds(":", r#"echo "$value," >> $key"#, &[], ["lost", "under the load", "ext4"]),
    that_syncs_no_folder => finds(
        ":",
        r#"echo "$(cat $key 2>&-)$value," > new && sync new && mv new $key && sync $key"#,
        &["--set=cluster.file-system=posix"],
        ["lost", "under the load", "posix"],
    ),
    that_renames_within_a_folder_whose_name_it_has_not_synced => finds(
        "mkdir -p db; cd db",
        REPLACES,
        &["--set=cluster.file-system=posix"],
        ["lost", "under the load", "posix"],
    ),
    that_rewrites_its_file_when_it_recovers => finds(
        "if [ -e k1 ] && [ -e new ]; then all=$(cat k1); echo \"$all\" > k1; sync k1; fi",
        REPLACES,
        &[],
        ["lost", "under the load, and another during the recovery", "ext4"],
    ),
    that_loses_the_first_write_after_a_crash => finds(
        // Second loads get their turn by the clock, and would show it too. They follow no state with an empty file.
        "[ -e new ] && [ ! -s new ] && skips=1",
        &format!(r#"if [ "$skips" ]; then echo "$value," >> $key; else {REPLACES}; fi"#),
        &[],
        ["lost", "under the load, and another after the next write", "ext4"],
    ),
    that_ignores_a_failed_sync => finds(
        ":",
        r#"echo "$(cat $key 2>&-)$value," > new && sync new && mv new $key && { sync . || :; }"#,
        &["--errors"],
        ["lost", "after a sync of . has failed with EIO", "ext4"],
    ),
    that_ignores_a_failed_rename => finds(
        ":",
        r#"echo "$(cat $key 2>&-)$value," > new && sync new && { mv new $key || :; } && sync ."#,
        &["--errors"],
        ["lost", "after a rename to * has failed with EIO", "none"],
    ),
    that_syncs_an_unchanged_file_after_its_rename => finds(
        "touch lock; sync .",
        r#"echo "$(cat $key 2>&-)$value," > new && sync new && mv new $key && sync lock"#,
        &["--set=cluster.sync-setup=true"],
        ["lost", "under the load", "ext4"],
    ),
    that_loses_all_at_the_third_write_after_a_restart => finds(
        "[ -e k1 ] && count=10",
        &format!(r#"{{ [ "$((count += 1))" != 13 ] || rm $key; }} && {REPLACES}"#),
        &[],
        ["lost", "under the load, and another after a second load", "none"],
    ),
    that_rewrites_its_file_at_its_shutdown => finds(
        r#"trap 'all=$(cat k1); echo "$all" > k1; sync k1' EXIT"#,
        REPLACES,
        &[],
        ["lost", "during a clean shutdown", "ext4"],
    ),
    that_keeps_its_data_elsewhere_and_unsynced => finds(
        "mkdir -p /tmp/crash-points; cd /tmp/crash-points; sync /tmp",
        r#"echo "$value," >> $key"#,
        &[],
        ["lost", "under the load", "ext4"],
    ),
});

#[test]
fn the_real_kill_of_a_control_comes_at_the_same_point_if_the_start_is_left_out() {
    let before = "[ ! -d busy ] || exit 1; touch k1 lock; for _ in $(seq 30); do sync -d lock; done";
    // The state that loses nothing fails too, so only a real kill can show that the node is to blame.
    let lab = lab(before, &format!("mkdir busy && sync -d lock && rmdir busy && {REPLACES}"));
    let finding = first_finding(&lab, &["--set=cluster.sync-setup=true"]);
    assert!(finding["kind"] == "does-not-start", "{finding:#}");
}

#[test]
fn a_loss_at_the_second_write_after_a_restart_is_found_although_the_third_repairs_it() {
    let adds = r#"all=$all$value,; { [ "$((count += 1))" = 12 ] || echo $all; } > new && sync new && mv new $key && sync ."#;
    let finding = first_finding(&lab("[ -e k1 ] && count=10; all=$(cat k1 2>&-)", adds), &[]);
    assert!(
        finding["kind"] == "lost" && finding["when"].to_string().contains("a second load"),
        "{finding:#}"
    );
}

#[test]
fn a_finding_in_the_first_start_repeats_without_the_harness() {
    let before =
        "[ -e head ] || { echo whole > head; sync head; }; [ -s head ] || { echo 'no header' >&2; exit 1; }";
    let lab = lab(before, REPLACES);
    let finding = first_finding(&lab, &[]);
    assert_eq!((&finding["kind"], &finding["stage"]), (&"does-not-start".into(), &"first-start".into()));
    let calls: Vec<String> = finding["calls"]
        .as_array()
        .unwrap()
        .iter()
        .map(|line| line.as_str().unwrap().split_whitespace().collect::<Vec<_>>().join(" "))
        .collect();
    let expected = [
        "open(head, O_CREAT) not synced, but on the disk",
        "write(head, 6 bytes at 0) LOST",
        "fsync(head) POWER FAILS before it takes effect",
    ];
    assert_eq!(calls, expected);
    assert_eq!(repeated(&lab, &finding), "no header\n");

    // With this key, only later crashes are tried.
    let lab = self::lab(&format!("{before}; {KNOWS_ITS_PLACE}"), r#"echo "$value," >> $key"#);
    let finding = first_finding(&lab, &["--set=cluster.sync-setup=true"]);
    assert_eq!(finding["stage"], "load");
    assert!(repeated(&lab, &finding).contains(r#""type":"ok","value":["#));
}

#[test]
fn a_state_with_the_files_of_the_first_start_is_tried_again_once_something_is_acknowledged() {
    let before = "trap 'all=$(cat k1); rm k1; ln -s $all k1; sync .' EXIT; sync .; [ -L k1 ] && { readlink k1 > new; sync new; mv new k1; }";
    assert_eq!(first_finding(&lab(before, REPLACES), &[])["stage"], "shutdown");
}

#[test]
fn a_node_that_trusts_what_a_kill_has_left_in_the_cache_fails_in_the_next_power_loss() {
    // It completes its first write without syncing the file.
    let before =
        "[ ! -e k1 ] && grep -qs , new && mv new k1 && sync .; [ ! -e k1 ] || grep -q , k1 || exit 1";
    let finding = first_finding(&lab(before, REPLACES), &[]);
    assert!(finding["begins_with_kill"] == true && finding["kind"] == "does-not-start", "{finding:#}");
}

#[test]
fn two_errors_are_two_findings_and_each_folder_has_the_program() {
    let before = "[ -e head ] || { echo whole > head; sync head; }; [ -s head ] || { echo 'error: no header' >&2; exit 1; }
        grep -q whole head || { echo 'error: bad header' >&2; exit 1; }";
    let lab = lab(before, REPLACES);
    let ended = interrupted(&lab, &["--jobs=2"], Signal::SIGINT, |lines| {
        lines.iter().filter(|line| line["found"].is_object()).count() >= 2
    });
    let findings = ended.expect_code(1).json()["findings"].as_array().unwrap().clone();
    fs::remove_file(lab.dir.path().join("client.sh")).unwrap();
    let said = histories::sorted(findings.iter().map(|finding| repeated(&lab, finding)));
    assert_eq!(said, ["error: bad header\n", "error: no header\n"]);
}

#[test]
fn a_node_that_fails_only_on_a_copy_of_its_files_is_not_blamed() {
    let before = r#"[ -e own ] || { stat -c %i:%W:%w "$(touch log; echo log)" > new; sync new; mv new own; sync .; }
        [ "$(cat own)" = "$(stat -c %i:%W:%w log)" ] || exit 1"#;
    let summary = crash(&lab(before, REPLACES), &["--set=cluster.sync-setup=true", "--partition=1/2"])
        .expect_code(3)
        .json();
    assert!(
        summary["doubt"][0].as_str().unwrap().contains("but not on the files that a real kill"),
        "{summary:#}"
    );
}

/// Its file is always whole, but its last names may be lost.
fn lazy() -> Lab {
    lab(":", r#"echo "$(cat $key 2>&-)$value," > new && sync new && mv new $key"#)
}

/// Each element has a file of its own, and any of them may be empty.
fn scattered() -> Lab {
    lab("cat [0-9]* > k1 2>&-", r#"echo "$value," > $value && echo "$value," >> $key"#)
}

cases!(a_node_that_may_lose_its_tail_must_keep_a_prefix {
    of_a_set => keeps_a_prefix("set", "lost", &[]),
    if_the_load_begins_with_a_read => keeps_a_prefix(
        "linearizability",
        "not-linearizable",
        &["--unset=checks.set", "--set=checks.linearizability=required", "--set=load.mix={add=3,read=1}", "--seed=4"],
    ),
});

fn keeps_a_prefix(check: &str, kind_of_loss: &str, more: &[&str]) {
    let flags = [&["--set=cluster.may-lose-tail=true", "--set=cluster.sync-setup=true"], more].concat();
    let summary = crash(&lazy(), &[&flags[..], &["--partition=1/4"]].concat()).expect_code(0).json();
    assert_ne!(summary["checks"][check], 0);
    assert_eq!(first_finding(&lazy(), &flags[1..])["kind"], kind_of_loss);
    let story = first_finding(&scattered(), &flags)["story"].to_string();
    assert!(story.contains("No prefix of the writes"), "{story}");
}

#[test]
fn a_prefix_is_not_looked_for_without_a_check_that_sees_gaps() {
    let flags = ["--set=cluster.may-lose-tail=true", "--unset=checks.set", "--set=checks.recovery=required"];
    let ended = crash(&lazy(), &flags);
    assert!(ended.expect_code(2).stderr.contains("would notice a gap"), "{}", ended.stderr);
}

/// A checker of the last read, which judges nothing until an addition is acknowledged.
const ABSTAINS: &str = r#"
all=$(cat) wrong=
added() { echo "$all" | grep '"add"' | grep "$1" | sed 's/.*"input":\([0-9]*\).*/\1/'; }
last=$(echo "$all" | grep '"read"' | tail -n 1)
[ "$last" ] && [ "$(added '"ok"')" ] || { echo '{"judged":0,"violations":[]}'; exit; }
shown=$(echo "$last" | sed 's/.*"output":\[\([0-9,]*\).*/\1/' | tr , ' ')
for value in $(added '"ok"'); do echo "$shown" | grep -qw $value || wrong=1; done
for value in $shown; do added . | grep -qx $value || wrong=1; done
index=$(echo "$last" | sed 's/.*"index":\([0-9]*\).*/\1/')
[ $wrong ] && wrong='{"kind":"wrong","ops":['$index'],"story":"The last read is wrong."}'
echo '{"judged":1,"violations":['"$wrong"']}'
"#;

/// Lets that checker alone judge a node that may lose its tail.
fn abstaining(lab: Lab, mode: &str) -> Lab {
    fs::write(lab.dir.path().join("mine.sh"), ABSTAINS).unwrap();
    let checks = format!("recovery = 'required'\nmine = '{mode}'\n[checkers.mine]\ncommand = 'sh mine.sh'");
    let workload = WORKLOAD.replace("[cluster]", "[cluster]\nmay-lose-tail = true\nsync-setup = true");
    fs::write(lab.file(), workload.replace(r#"set = "required""#, &checks)).unwrap();
    lab
}

#[test]
fn a_checker_need_not_judge_a_prefix_that_is_empty() {
    let summary = crash(&abstaining(lazy(), "required"), &["--partition=1/4"]).expect_code(0).json();
    assert_ne!(summary["checks"]["mine"], 0);
}

fn leaves_a_gap_undecided(mode: &str) {
    let lab = abstaining(scattered(), mode);
    let summary = crash(&lab, &[]).expect_code(3).json();
    assert!(summary["doubt"].to_string().contains("`mine` gave no verdict"), "{summary:#}");
}

cases!(a_prefix_that_a_checker_does_not_judge_explains_no_gap {
    required => leaves_a_gap_undecided("required"),
    optional => leaves_a_gap_undecided("optional"),
});

/// As a search does, this checker confirms the right histories and gives up on the wrong ones.
#[test]
fn a_state_on_which_a_required_check_gives_up_has_not_passed() {
    let lab = abstaining(lazy(), "required");
    let gives_up = r#"[ $wrong ] && exec echo '{"judged":1,"violations":[],"unknown":"too hard"}'; index="#;
    fs::write(lab.dir.path().join("mine.sh"), ABSTAINS.replace("index=", gives_up)).unwrap();
    let summary = crash(&lab, &["--set=cluster.may-lose-tail=false"]).expect_code(3).json();
    assert_ne!(summary["checks"]["mine"], 0);
    assert!(summary["doubt"].to_string().contains("`mine` gave no verdict: too hard"), "{summary:#}");
}

fn commands(run: &str, check: &str, more: &[&str]) -> (Lab, Ended) {
    let lab = Lab::new("commands");
    fs::write(lab.dir.path().join("check.sh"), check).unwrap();
    let words = ["crash", "--json", "--setup", "echo old > f", "--run", run, "--check", "sh check.sh"];
    let ended = command(&lab, &[&words[..], more].concat());
    (lab, ended)
}

const EITHER: &str = "grep -q -e old -e new f";
const DURABLE: &str =
    r#"grep -q new f || { grep -q old f && ! grep -q done "$HARNESS_OUTPUT"; } || { echo stale; exit 1; }"#;

#[test]
fn a_plain_command_is_judged_by_its_check_and_by_what_it_had_printed() {
    let safe = "echo new > t && sync t && mv t f";
    for (run, check, more, code) in [
        ("echo new > f", EITHER, &[][..], 1),
        (safe, EITHER, &["--errors"], 0),
        ("echo new > t; sync t; mv t f", EITHER, &["--errors"], 1),
        (&format!("{safe} && sync . && echo done"), DURABLE, &[], 0),
        (&format!("{safe} && sync f && echo done"), DURABLE, &[], 0),
        (&format!("{safe} && sync f && echo done"), DURABLE, &["--set=cluster.file-system=posix"], 1),
        (&format!("echo begun > /dev/stdout; {safe} && sync . && echo done > /dev/stdout"), DURABLE, &[], 0),
        ("(sleep 0.2; echo new > f) &", EITHER, &[], 1),
        (safe, "true", &[], 3),
        ("cat f", EITHER, &[], 3),
        (safe, "grep -q new f", &[], 2),
        (safe, "grep -q old f", &[], 2),
        ("exit 1", EITHER, &[], 2),
    ] {
        let ended = commands(run, check, more).1;
        assert_eq!(ended.status.code(), Some(code), "{run}, {check}: {}{}", ended.stdout, ended.stderr);
    }
    let (lab, ended) = commands(&format!("{safe} && echo done && sync ."), DURABLE, &[]);
    let finding = &ended.expect_code(1).json()["findings"][0];
    assert_eq!(
        (&finding["when"], repeated(&lab, finding)),
        (&"while the command runs".into(), "stale\n".to_owned())
    );
}

#[test]
fn a_node_that_leaves_its_temporary_file_and_then_takes_no_write_has_failed() {
    assert_eq!(
        first_finding(&lab(":", &format!("[ ! -e new ] && {REPLACES}")), &[])["kind"],
        "refuses-writes"
    );
}

#[test]
fn a_node_that_starts_but_cannot_be_read_has_failed() {
    let lab = programs::lab(
        "[ -e new ] && is_broken=1",
        &format!(
            r#"[ "$is_broken" ] && [ $f = read ] && {{ say '"type":"fail","error":"damaged"'; continue; }}
            [ $f = add ] && {{ {REPLACES}; say '"type":"ok"'; continue; }}"#
        ),
    );
    fs::write(lab.file(), WORKLOAD).unwrap();
    let finding = first_finding(&lab, &[]);
    assert_eq!(finding["kind"], "refuses-reads");
    assert!(repeated(&lab, &finding).contains("damaged"), "{finding:#}");
}

#[test]
fn a_node_that_shows_its_data_only_after_a_while_is_waited_for() {
    // For its first three reads after a restart it seems empty. They are 250 ms apart.
    let each = format!(
        r#"[ $f = read ] && [ "$((reads += 1))" -le 3 ] && {{ say '"type":"ok","value":[]'; continue; }}
        [ $f = add ] && {{ {REPLACES}; say '"type":"ok"'; continue; }}"#
    );
    let lab = programs::lab("[ -e k1 ] || reads=3", &each);
    fs::write(lab.file(), WORKLOAD).unwrap();
    let sets = ["--set=settle.within=60s", "--set=load.rate=10", "--for=4s", "--jobs=1"];
    let file = lab.file().display().to_string();
    let summary = command(&lab, &[&["crash", &file, "--json"], &sets[..]].concat()).json();
    assert!(
        summary["failed"] == 0 && summary["undecided"] == 0 && summary["problem"].is_null(),
        "{summary:#}"
    );
    assert_ne!(summary["passed"], 0);
}

/// It stores the path of its directory, and refuses to run at another one.
const KNOWS_ITS_PLACE: &str = r#"[ -e place ] || { pwd > new; sync new; mv new place; sync .; }; [ "$(cat place)" = "$PWD" ] || exit 1"#;

#[test]
fn a_correct_node_passes_in_every_state_of_its_part() {
    let lab = lab(KNOWS_ITS_PLACE, REPLACES);
    let summary = crash(&lab, &["--set=cluster.file-system=posix", "--partition=2/4"]).expect_code(0).json();
    let states = summary["coverage"]["states"].as_object().unwrap();
    assert!(states.values().all(|share| share["tried"] == share["all"]), "{summary:#}");
    assert!(
        ["load", "recovery", "new-write"].iter().all(|stage| states[*stage]["tried"] != 0),
        "{summary:#}"
    );
    assert!(summary["checks"]["set"] != 0 && summary["same"] != 0, "{summary:#}");
    let left: Vec<_> = fs::read_dir(lab.dir.path().join("found/part-2-of-4"))
        .unwrap()
        .map(|it| it.unwrap().file_name())
        .collect();
    assert_eq!(left, ["crash.jsonl"]);
}

fn journal(lab: &Lab) -> Vec<Json> {
    let text = fs::read_to_string(lab.dir.path().join("found/crash.jsonl")).unwrap_or_default();
    text.lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
}

#[test]
fn a_search_resumes_until_its_program_changes() {
    let lab = lab(":", REPLACES);
    let longer = ["--set=load.duration=1s", "--jobs=2"];
    interrupted(&lab, &longer, Signal::SIGKILL, |lines| lines.len() >= 5);
    let before = journal(&lab);
    let ended = interrupted(&lab, &longer, Signal::SIGINT, |lines| lines.len() >= before.len() + 5);
    assert!(ended.expect_code(130).stderr.contains("resuming after"), "{}", ended.stderr);
    let is_own = |line: &&Json| line["state"]["stage"] == "load";
    let ids: Vec<Json> =
        journal(&lab).iter().filter(is_own).map(|line| line["state"]["id"].clone()).collect();
    assert!(ids.iter().all(|id| ids.iter().filter(|other| *other == id).count() == 1), "{ids:?}");

    let script = lab.dir.path().join("client.sh");
    fs::write(&script, fs::read_to_string(&script).unwrap().replace("sync new", ":")).unwrap();
    let ended = crash(&lab, &["--set=load.duration=1s", "--fail-fast"]);
    assert!(ended.expect_code(1).stderr.contains("begins anew"), "{}", ended.stderr);
}

#[test]
fn a_resumed_search_begins_with_the_same_second_load() {
    let lab = lab(":", REPLACES);
    // With one job, the journal has the loads in the order of their starts.
    let flags = ["--set=load.duration=1s", "--jobs=1"];
    let loads = |lines: &[Json]| -> Vec<Json> {
        let loads = lines.iter().filter(|line| line["state"]["stage"] == "second-load");
        loads.map(|line| line["state"]["id"].clone()).collect()
    };
    interrupted(&lab, &flags, Signal::SIGINT, |lines| !loads(lines).is_empty());
    let before = loads(&journal(&lab));
    interrupted(&lab, &flags, Signal::SIGINT, |lines| loads(lines).len() > before.len());
    assert_eq!(loads(&journal(&lab))[before.len()], before[0]);
}

fn is_refused(before: &str, adds: &str, more: &[&str], code: i32, expected: &str) {
    let ended = crash(&lab(before, adds), more);
    assert!(ended.expect_code(code).stderr.contains(expected), "{}", ended.stderr);
}

cases!(nothing_is_searched {
    without_a_promise => is_refused(":", REPLACES, &["--set=cluster.durability=memory"], 2, "durability = \"disk\""),
    at_an_unknown_node => is_refused(":", REPLACES, &["--target=B"], 2, "there is no node \"B\""),
    if_the_node_does_not_start => is_refused("echo 'no engine' >&2; exit 1", REPLACES, &[], 4, "no engine"),
    if_it_takes_no_write => is_refused(":", "false", &[], 4, "acknowledged no write"),
});

#[test]
fn an_empty_dequeue_is_no_acknowledged_write() {
    let each = r#"case $f in
        enqueue) say '"type":"fail","error":"it is full"'; continue ;;
        dequeue) say '"type":"ok","value":null'; continue ;;
    esac"#;
    let lab = programs::lab(":", each);
    let workload = WORKLOAD.replace("\"set\"", "\"queue\"").replace("set =", "queue =");
    fs::write(lab.file(), workload.replace("add = 1", "enqueue = 1, dequeue = 1")).unwrap();
    let ended = crash(&lab, &["--set=load.duration=500ms"]);
    assert!(ended.expect_code(4).stderr.contains("acknowledged no write"), "{}", ended.stderr);
}

#[test]
#[ignore = "slow tier: takes several whole runs"]
fn a_node_of_a_cluster_crashes_in_whole_runs() {
    let lab = Lab::new("cluster");
    // It renames its file before it syncs it, and cannot start if that is empty. One process makes both syncs, so that the power
    // loss at a fixed time does not fall between them.
    let node = "sh -c 'if [ -e state ] && [ ! -s state ]; then exit 1; fi; \
        while :; do echo whole > new; mv new state; sync . state; sleep 0.1; done & exec \"$@\"' sh {{ harness }} node lww";
    let words =
        ["crash", "power-loss", "--json", "--fail-fast", "--for=10m", "--target=B", "--set=load.duration=1s"];
    let node = format!("--node={node}");
    let summary =
        command(&lab, &[&words[..], &[&node, "--set=load.rate=20", "--set=settle.within=500ms"]].concat())
            .expect_code(1)
            .json();
    assert_eq!(
        (&summary["findings"][0]["kind"], &summary["crashes"]["node"]),
        (&"does-not-start".into(), &"B".into())
    );
    let workload =
        fs::read_to_string(lab.dir.path().join(summary["findings"][0]["workload"].as_str().unwrap()))
            .unwrap();
    assert!(workload.contains("at-sync") || workload.contains("at-rename"), "{workload}");
}

/// The test is root only to become another user.
#[test]
#[ignore = "slow tier: needs root"]
fn a_search_needs_no_privileges_as_root() {
    require_root();
    let lab = lab("", r#"echo "$value," >> $key"#);
    std::os::unix::fs::chown(lab.dir.path(), Some(NOBODY), Some(NOBODY)).unwrap();
    let mut search = std::process::Command::new(crate::common::harness());
    search.uid(NOBODY).gid(NOBODY).env("HOME", lab.dir.path()).current_dir(lab.dir.path());
    let output = search.arg("crash").arg(lab.file()).args(["--fail-fast", "--jobs=2"]).output().unwrap();
    let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert!(output.status.code() == Some(1) && said.contains("FOUND  set: lost"), "{said}");
}

#[test]
#[ignore = "slow tier: needs Python"]
fn the_starter_for_sqlite_passes_unless_it_does_not_sync() {
    require("python3");
    let lab = Lab::new("storage");
    command(&lab, &["init", "storage"]).expect_code(0);
    command(
        &lab,
        &[
            "crash",
            "storage.toml",
            "--for=12s",
            "--jobs=1",
            "--set=load.duration=300ms",
            "--set=cluster.file-system=posix",
        ],
    )
    .expect_code(0);
    let ended = command(
        &lab,
        &[
            "crash",
            "storage.toml",
            "--fail-fast",
            "--jobs=1",
            "--set=load.duration=100ms",
            "--var=synchronous=OFF",
        ],
    );
    let said = &ended.expect_code(1).stdout;
    let folder = said.lines().find_map(|line| line.trim().strip_prefix("to send:")).unwrap().trim();
    assert!(
        ["README.md", "files/store.db", "run/report.html"].iter().all(|name| lab
            .dir
            .path()
            .join(Path::new(folder))
            .join(name)
            .exists())
    );
}
