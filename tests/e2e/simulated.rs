//! `--simulate` and `harness replay`.

use std::fs;
use std::path::Path;

use nix::sys::signal::Signal;
use regex::Regex;

use crate::support::{Ended, Lab, Running, Spec, cases, javascript, python, shipped};

const FLAGS: [&str; 3] = ["--simulate", "--json", "--quiet"];

fn start(lab: &Lab, name: &str, folder: &Path, flags: &[&str]) -> Running {
    let mut command = lab.command();
    command.arg(name).arg(folder).args(flags);
    lab.start_command(command)
}

fn replay(lab: &Lab, flags: &[&str]) -> Ended {
    start(lab, "replay", &lab.folder(), flags).wait()
}

fn outage() -> Spec {
    Spec::new("outage").fault("500ms", "1s", "kill = \"B\"")
}

/// The bundled node, after a line of the shell.
fn after(line: &str) -> Spec {
    Spec {
        head: format!("sh -c {} sh {{{{ node }}}}", shell_words::quote(&format!("{line}\nexec \"$@\""))),
        ..outage()
    }
}

fn is_repeatable(spec: Spec) {
    let run = |seed| {
        let lab = spec.lab();
        let mut command = lab.command();
        command
            .arg("run")
            .arg(lab.file())
            .arg("--results")
            .arg(lab.results())
            .args(FLAGS)
            .args(["--seed", seed]);
        command.env("HARNESS_DATE", "2030-01-31T12:00:00Z");
        let results = lab.start_command(command).wait().expect_code(0).json();
        assert!(
            results["simulated"] == true && results["notes"].to_string().contains("data races and slow code"),
            "{results}"
        );
        fs::read(lab.history()).unwrap()
    };
    let first = run("1");
    assert!(first == run("1") && first != run("2"));
}

fn is_replayed(workload: &str, flags: &[&str]) {
    let lab = Lab::new("replayed");
    let short = ["--set", "name=replayed", "--set", "load.rate=20", "--seed", "1"];
    lab.start_file(&shipped(workload), &[&FLAGS, &short[..], flags].concat()).wait().expect_code(0);
    assert!(replay(&lab, &[]).expect_code(0).stdout.contains("The replay was verified"));
}

cases!(#[ignore = "slow tier: needs namespaces and the programs of the nodes"] the_seed_decides {
in_python => is_repeatable(Spec { node: python("threading_ok.py"), durability: "memory", ..Spec::new("python") }),
with_a_partition_and_a_pause => is_repeatable(outage().fault("200ms", "1500ms", r#"partition = [["A"], ["B", "C"]]"#).fault("1s", "500ms", r#"pause = "C""#)),
with_a_power_loss_and_a_clock => is_repeatable(Spec::new("traced").fault("1s", "300ms", r#"power-loss = { node = "B", torn = true }"#).fault("500ms", "1s", r#"clock = { node = "A", jump = "+2s" }"#)),
in_javascript => is_replayed("quorum/lab/outage.toml", &["--node", &javascript("quorum/quorum_ok.js")]),
behind_the_router => is_replayed("maelstrom/broadcast.toml", &[]),
at_a_terminal => is_replayed("broadcast/silent-peer.toml", &["--set", "load.rate=90"]),
with_etcd => is_replayed("etcd/outage.toml", &[]),
with_redis_and_its_driver => is_replayed("redis/outage.toml", &[]),
});

/// Runs `probe` before node A in simulated time, and returns what it has printed.
fn printed_by(probe: &str) -> (Lab, String) {
    let (lab, ended) = after(&format!("[ {{{{ id }}}} != A ] || {probe} >seen")).run_with(&FLAGS);
    ended.expect_code(0);
    let seen = fs::read_to_string(lab.folder().join("nodes/A/seen")).unwrap();
    (lab, seen)
}

#[test]
#[ignore = "slow tier: needs namespaces and python3"]
fn calls_do_what_they_do_in_real_time() {
    let probe = python("simulated/calls.py");
    let (lab, seen) = printed_by(&probe);
    let real =
        String::from_utf8(lab.command_for("sh").args(["-c", &probe]).output().unwrap().stdout).unwrap();
    assert!(real.ends_with("done\n"), "{real}");
    assert_eq!(seen, real);
}

#[test]
#[ignore = "slow tier: needs namespaces and python3"]
fn a_wait_for_the_wall_clock_moves_with_it() {
    let time = "int(time.time()) + 60, 0";
    let sleep = format!("c.clock_nanosleep(0, 1, (ctypes.c_long * 2)({time}), None)");
    let timer = format!(
        "c.timerfd_settime(t := c.timerfd_create(0, 0), 1, (ctypes.c_long * 4)(0, 0, {time}), None); os.read(t, 8)"
    );
    for (wait, (jump, has_ended)) in
        [sleep, timer].iter().flat_map(|it| [(it, ("+1h", true)), (it, ("+1s", false))])
    {
        let wait = format!("import ctypes, os, time; c = ctypes.CDLL(None); {wait}");
        let spec = after(&format!("(python3 -c '{wait}'; : >ended) &"));
        let clock = format!("clock = {{ node = \"A\", jump = \"{jump}\" }}");
        let (lab, ended) = spec.fault("1s", "500ms", &clock).run_with(&FLAGS);
        ended.expect_code(0);
        assert_eq!(lab.folder().join("nodes/A/ended").exists(), has_ended);
    }
}

#[test]
#[ignore = "slow tier: needs namespaces and python3"]
fn a_jump_that_a_timer_cannot_follow_has_no_effect() {
    let set = "c.timerfd_settime(c.timerfd_create(0, 0), 3, (ctypes.c_long * 4)(0, 0, int(time.time()) + 60, 0), None)";
    let spec =
        after(&format!("python3 -c 'import ctypes, time; c = ctypes.CDLL(None); {set}; time.sleep(99)' &"));
    let (_, ended) = spec.fault("1s", "500ms", "clock = { node = \"A\", jump = \"+1s\" }").run_with(&FLAGS);
    assert!(ended.expect_code(4).stdout.contains("a timer that it had set"), "{ended:?}");
}

#[test]
#[ignore = "slow tier: needs namespaces and python3"]
fn a_thread_that_works_is_not_slowed_down_as_one_that_polls_is() {
    let (_, seen) = printed_by(&python("simulated/work.py"));
    assert_eq!(seen, "write False\nread False\nsend False\npoll True\nread at the end True\n");
}

#[test]
#[ignore = "slow tier: needs namespaces"]
fn nodes_have_the_environment_and_the_date_of_a_real_run_and_so_has_a_replay() {
    let lab = after("echo $BUG $(printf %s $API_TOKEN | wc -c) $(date +%s) >seen").lab();
    let mut command = lab.command();
    command.arg("run").arg(lab.file()).arg("--results").arg(lab.results()).args(FLAGS);
    command.envs([("BUG", "1"), ("API_TOKEN", "made-up-4711")]);
    lab.start_command(command).wait().expect_code(0);
    let seen = fs::read_to_string(lab.folder().join("nodes/A/seen")).unwrap();
    let date = std::time::Duration::from_secs(seen.trim().strip_prefix("1 12 ").unwrap().parse().unwrap());
    assert!((std::time::UNIX_EPOCH + date).elapsed().unwrap().as_secs() < 3600);
    assert!(!fs::read_to_string(lab.folder().join("simulation.json")).unwrap().contains("made-up"));
    assert!(replay(&lab, &[]).expect_code(0).stdout.contains("The replay was verified"));
}

fn is_refused(line: &str, why: &str) {
    let results = after(&format!("(sleep 1; {line}) &"))
        .bug("no-tick")
        .lab()
        .start(&FLAGS)
        .wait()
        .expect_code(4)
        .json();
    let what = results["failures"][0]["what"].as_str().unwrap();
    assert!(what.contains(why) && what.contains("of node"), "{what}");
    assert_eq!(results["verdict"], "unknown");
}

cases!(#[ignore = "slow tier: needs namespaces and python3"] there_is_no_verdict {
if_a_program_spins => is_refused("while :; do :; done", "a loop that spins"),
if_it_computes_and_reads_the_clock => is_refused("python3 -c 'import time\nwhile time.time(): sum(range(9999))'", "a loop that spins"),
if_its_handler_of_faults_is_lost => is_refused(r#"python3 -X faulthandler -c 'import ctypes as c, mmap, signal; m = mmap.mmap(-1, 9, prot=7); m.write(bytes([15, 49, 195])); signal.pthread_sigmask(0, [11]); c.CFUNCTYPE(None)(c.addressof(c.c_char.from_buffer(m)))()'"#, "blocks SIGSEGV"),
if_it_sleeps_in_the_kernel => is_refused("python3 -c 'import os; os.splice(os.pipe()[0], os.pipe()[1], 1)'", "waits in a way that is not simulated"),
});

#[test]
#[ignore = "slow tier: needs namespaces and python3"]
fn a_program_that_was_denied_io_uring_fails_with_its_own_words() {
    let line = "python3 -c 'import ctypes; ctypes.CDLL(None).syscall(425, 1, 0); exit(\"no\" + \" module\")' || exit";
    let results = after(line).lab().start(&FLAGS).wait().expect_code(4).json();
    let failures = results["failures"].to_string();
    assert!(failures.contains("no module") && !failures.contains("io_uring"), "{failures}");
}

#[test]
#[ignore = "slow tier: needs namespaces"]
fn a_replay_says_what_has_changed_or_where_it_diverged() {
    let beside = tempfile::tempdir().unwrap();
    let [script, hidden] = ["part.sh", "hidden"].map(|name| beside.path().join(name));
    fs::write(&script, format!("[ ! -e {} ] || sleep 1\n", hidden.display())).unwrap();
    let (lab, ended) = after(&format!(". {}", script.display())).bug("no-catch-up").run_with(&FLAGS);
    ended.expect_code(1);
    let fails = |why: &str| {
        let ended = replay(&lab, &[]);
        assert!(ended.expect_code(4).stderr.contains(why) && ended.stdout.is_empty(), "{ended:?}");
    };
    let longer = [
        (script, "part.sh has changed"),
        (lab.folder().join("workload.toml"), "workload.toml has changed"),
        (lab.history(), "of history.jsonl"),
    ];
    for (file, why) in longer {
        let was = fs::read_to_string(&file).unwrap();
        fs::write(&file, format!("{was}#\n")).unwrap();
        fails(why);
        fs::write(&file, was).unwrap();
    }
    replay(&lab, &[]).expect_code(1);
    fs::write(hidden, "").unwrap();
    fails("the replay diverged at 0.0");
    fails(": the call of ");
}

#[test]
#[ignore = "slow tier: needs namespaces"]
fn a_replay_overwrites_no_data_that_the_run_has_left_outside_its_folder() {
    let data = tempfile::tempdir().unwrap();
    let dir = format!("--set=cluster.dir={}", data.path().display());
    let (lab, ended) = outage().bug("no-catch-up").run_with(&[&FLAGS[..], &[&dir]].concat());
    ended.expect_code(1);
    assert!(replay(&lab, &[]).expect_code(4).stderr.contains("has other files than before the run"));
    for node in ["A", "B", "C"] {
        fs::remove_dir_all(data.path().join(node)).unwrap();
    }
    replay(&lab, &[]).expect_code(1);
}

#[test]
#[ignore = "slow tier: needs namespaces"]
fn a_program_that_was_edited_during_the_run_is_not_replayed() {
    let script = tempfile::NamedTempFile::new().unwrap();
    let lab = after(&format!(". {}", script.path().display())).lab();
    let mut running = lab.start(&["--simulate"]);
    running.until("it has begun", || lab.folders().iter().any(|run| run.join("history.jsonl").exists()));
    fs::write(script.path(), "# harmless\n").unwrap();
    running.wait().expect_code(0);
    assert!(replay(&lab, &[]).expect_code(4).stderr.contains("has changed"));
}

#[test]
#[ignore = "slow tier: needs namespaces"]
fn nodes_stay_frozen_and_untraced_until_the_replay_ends() {
    let (lab, _) = outage().bug("no-catch-up").run_with(&FLAGS);
    let listed = Regex::new(r"(\w)  pid (\d+)").unwrap();
    for (moment, nodes, signal) in [("1s", "AC", Signal::SIGINT), ("violation", "ABC", Signal::SIGKILL)] {
        let mut running = start(&lab, "replay", &lab.folder(), &["--stop-at", moment]);
        let printed = || fs::read_to_string(lab.dir.path().join("stdout")).unwrap();
        running.until("it has stopped", || printed().contains("Ctrl-C"));
        let text = printed();
        let found = Vec::from_iter(listed.captures_iter(&text));
        assert_eq!(found.iter().map(|it| &it[1]).collect::<String>(), nodes, "{text}");
        let statuses = || found.iter().flat_map(|it| fs::read_to_string(format!("/proc/{}/status", &it[2])));
        assert_eq!(
            statuses().filter(|it| it.contains("T (stopped)") && it.contains("TracerPid:\t0")).count(),
            nodes.len()
        );
        let files = Path::new(
            text.lines().find_map(|line| line.strip_prefix("Their files and logs are in ")).unwrap(),
        );
        assert!(files.join("A.log").is_file());
        running.signal(signal);
        running.wait();
        lab.nothing_left();
        assert!(statuses().count() == 0 && !files.exists());
    }
    for moment in ["1h", "op:9999999"] {
        replay(&lab, &["--stop-at", moment]).expect_code(2);
    }
}

#[test]
#[ignore = "slow tier: needs namespaces"]
fn a_hunt_ends_with_a_run_that_fails_every_time() {
    let lab = Spec { settle: "2s", ..outage() }.bug("no-tick").lab();
    let ended = start(
        &lab,
        "hunt",
        &lab.file(),
        &[&FLAGS[..], &["--fail-fast", "--shrink-for=40s", "--jobs=1"]].concat(),
    )
    .wait();
    let summary = ended.expect_code(1).json();
    let finding = &summary["findings"][0];
    assert_eq!(summary["replayed"][0], finding["results"]);
    assert!(finding["needs"].as_str().is_some_and(|needs| needs.ends_with("in real time")), "{finding}");
    start(&lab, "replay", Path::new(finding["results"].as_str().unwrap()), &[]).wait().expect_code(1);
}

#[test]
fn what_cannot_be_simulated_or_replayed_is_refused() {
    let lab = outage().lab();
    for flag in ["--set=cluster.host-network=true", "--hosts=A=one,B=two,C=three"] {
        let ended = lab.start(&["--simulate", flag]).wait();
        assert!(ended.expect_code(2).stderr.contains("--simulate does not work with"), "{ended:?}");
    }
    lab.run(&["--node", "false"]).expect_code(4);
    assert!(replay(&lab, &[]).expect_code(2).stderr.contains("ran in real time"));
}
