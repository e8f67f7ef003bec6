//! Power losses, bad disks, damaged files and wrong clocks of real nodes.

use nix::sys::signal::Signal;
use serde_json::{Value as Json, json};

use crate::common::require;
use crate::support::{BUNDLED, Spec, cases, check};

/// Each write has a key of its own, so that every loss shows.
fn writing(name: &'static str) -> Spec {
    Spec {
        load: "rate = 200\nduration = \"2s\"\nonce = 1.0\nmix = { write = 1 }",
        checks: "durability = \"required\"",
        ..Spec::new(name)
    }
}

/// Runs `script` with `sh` before the bundled node.
fn after(script: &str, spec: Spec) -> Spec {
    Spec { head: format!("sh -c '{script}; exec \"$@\"' sh {{{{ node }}}}"), ..spec }
}

fn notes(results: &Json) -> String {
    results["notes"].to_string()
}

#[test]
#[ignore = "slow tier: needs writes before a fault"]
fn a_node_that_never_syncs_survives_a_kill_but_not_a_power_loss() {
    let spec = writing("unsynced").bug("no-fsync");
    let killed = spec.clone().fault("1s", "100ms", "kill = \"all\"").run().1.expect_code(0).json();
    assert!(killed["fsync_tested"] == false && !killed["checks"].to_string().contains("recovery"));
    // What is not synced stays so across the kill.
    let both = spec.fault("500ms", "700ms", "kill = \"all\"").fault("1s", "100ms", "power-loss = \"all\"");
    let results = both.run().1.expect_code(1).json();
    let cause = check(&results, "durability")["violations"][0]["cause"].as_str().unwrap();
    assert!(cause.contains("its bytes were in `lww-") && cause.contains(".log`, last synced at"), "{cause}");
    assert!(notes(&results).contains("POSIX file system") && results["fsync_tested"] == true);
    assert_eq!(check(&results, "recovery")["verdict"], "valid");
}

#[test]
fn a_power_loss_takes_what_was_not_synced_and_a_node_that_needs_it_does_not_start() {
    // The mark is written before the load, and is not synced.
    let script =
        "[ -e started ] || { : > started; echo x > mark; }; [ -s mark ] || { echo no mark; exit 3; }";
    let spec =
        after(script, Spec { checks: "availability = \"reported\"", settle: "100ms", ..writing("recovery") });
    let spec =
        Spec { load: "rate = 20\nduration = \"300ms\"", ..spec }.fault("0s", "10ms", "power-loss = \"B\"");
    let results = spec.run().1.expect_code(1).json();
    let violation = &check(&results, "recovery")["violations"][0];
    assert_eq!((&violation["kind"], &violation["nodes"]), (&json!("does-not-start"), &json!(["B"])));
    let story = violation["story"].as_str().unwrap();
    assert!(story.contains("2 bytes of `mark`") && story.contains("no mark"), "{story}");
    let synced = Spec { cluster: "sync-setup = true", ..spec }.run().1.expect_code(0).json();
    assert_eq!(check(&synced, "recovery")["verdict"], "valid");
}

#[test]
#[ignore = "slow tier: needs a rename during the load"]
fn with_posix_a_synced_file_is_lost_at_a_rename_unless_its_folder_was_synced() {
    // The script goes on renaming, so that the fault finds its call. It begins after the node's first write: if both changed
    // names at once, the order would be unknown, and all names would count as durable.
    let script = "[ -e sub ] || { mkdir sub; sync .; echo x > sub/mark; sync sub/mark; }; [ -s sub/mark ] || exit 3; \
                  (until [ -s lww-*.log ]; do sleep 0.05; done; while : > next; do mv next state; sleep 0.05; done) & :";
    let spec = Spec { checks: "availability = \"reported\"", settle: "100ms", ..writing("posix") };
    let spec = Spec { load: "rate = 20\nduration = \"2s\"", ..after(script, spec) };
    let spec = spec.fault("0s", "10ms", "power-loss = { node = \"B\", at-rename = 1, path = \"state\" }");
    let cluster = "file-system = \"posix\"";
    let results = Spec { cluster, ..spec }.run().1.expect_code(1).json();
    let story = check(&results, "recovery")["violations"][0]["story"].to_string();
    assert!(
        story.contains("creation of sub/mark") && notes(&results).contains("its folder is synced"),
        "{results}"
    );
    let seen = &results["faults"][0]["machines"][1];
    assert_eq!((&seen["call"], &seen["path"]), (&json!("rename"), &json!("next")), "{seen}");
}

#[test]
#[ignore = "slow tier: needs user namespaces and ipcmk"]
fn a_power_loss_is_a_reboot_and_a_kill_is_not() {
    require("ipcmk");
    let script = "echo $(cat /proc/sys/kernel/random/boot_id) $(ipcs | grep -c ^0x) >> boots; sync boots; ipcmk -M 1 -S 1 -Q";
    let spec = Spec { load: "rate = 100\nduration = \"6s\"", ..after(script, writing("reboot")) };
    let spec = spec.fault("1s", "10ms", "power-loss = \"B\"").fault("4s", "10ms", "kill = \"B\"");
    let (lab, ended) = spec.run();
    ended.expect_code(0);
    let text = std::fs::read_to_string(lab.folder().join("nodes/B/boots")).unwrap();
    let (ids, objects): (Vec<&str>, Vec<&str>) = text.lines().filter_map(|line| line.split_once(' ')).unzip();
    assert_eq!(objects, ["0", "0", "3", "6"], "the run ends with a restart");
    assert!(ids[0] != ids[1] && ids[1] == ids[2] && ids[0].len() == ids[1].len(), "{text}");
}

#[test]
#[ignore = "slow tier: needs user namespaces"]
fn the_process_id_of_an_earlier_start_is_not_in_use() {
    let script = "[ ! -e pid ] || [ ! -e /proc/$(cat pid) ] || exit 3; echo $$ > pid; echo $$ >> pids";
    let (lab, ended) = after(script, writing("pids")).fault("500ms", "10ms", "kill = \"B\"").run();
    ended.expect_code(0);
    let pids = std::fs::read_to_string(lab.folder().join("nodes/B/pids")).unwrap();
    assert_eq!(histories::sorted(pids.lines()).len(), 3, "the run ends with a restart: {pids}");
}

#[test]
#[ignore = "slow tier: needs writes before a fault"]
fn a_power_loss_waits_for_its_sync_and_says_if_none_comes() {
    let at_sync = |path: &str| {
        let fault = format!("power-loss = {{ node = \"A\", at-sync = 7, path = \"{path}\" }}");
        writing("at-sync").fault("100ms", "100ms", &fault).run().1
    };
    let results = at_sync("lww-*.log").expect_code(0).json();
    let seen = &results["faults"][0]["machines"][0];
    assert_eq!((&seen["at_sync"], &seen["node"]), (&json!("lww-A.log"), &json!("A")), "{seen}");
    assert!(seen["files"].as_array().unwrap().iter().any(|file| file["path"] == "lww-A.log"), "{seen}");
    let why = at_sync("wal/*").expect_code(3).json()["why"].to_string();
    assert!(why.contains("that sync did not come in"), "{why}");
}

fn fails_and_comes_back(setting: &str, count: &str) {
    let spec = writing("disk").fault("500ms", "700ms", &format!("disk = {{ node = \"A\", {setting} }}"));
    let results = spec.fault("1500ms", "100ms", "power-loss = \"all\"").run().1.expect_code(0).json();
    assert!(results["faults"][0]["machines"][0][count].as_u64() > Some(0), "{}", results["faults"]);
}

cases!(#[ignore = "slow tier: needs writes during a fault"] a_correct_node_loses_nothing_if {
    syncs_fail => fails_and_comes_back("eio = true", "failed_syncs"),
    its_disk_is_full => fails_and_comes_back("full = true", "refused_writes"),
    syncs_are_slow => fails_and_comes_back("slow = \"100ms\"", "slowed_syncs"),
});

#[test]
#[ignore = "slow tier: needs writes before a fault"]
fn a_node_is_right_to_refuse_a_truncated_file_and_a_missing_file_is_told() {
    let damaged = |path: &str| {
        let fault = format!("corrupt-file = {{ node = \"B\", path = \"{path}\", truncate = \"500B\" }}");
        Spec { checks: "convergence = \"required\"", ..writing("damaged") }
            .fault("1s", "10ms", &fault)
            .run()
            .1
    };
    let results = damaged("*.log").expect_code(0).json();
    assert!(
        results["nodes"][1]["exits"][1]["log"].to_string().contains("that were synced are intact"),
        "{results}"
    );
    assert!(damaged("*.wal").expect_code(3).json()["why"].to_string().contains("B has no such file"));
}

#[test]
#[ignore = "slow tier: needs writes before a fault"]
fn a_single_node_that_refuses_the_file_that_it_reads_is_judged_after_a_repair() {
    // Nearly all its bytes are in a file that it never reads.
    let command = "cluster.command=sh -c 'yes | head -c 900000 >> LOG; exec \"$@\"' sh {{ node }} --id A --port {{ port }}";
    let spec = writing("refusal");
    let spec = Spec { load: "rate = 50\nduration = \"1500ms\"\nonce = 1.0\nmix = { write = 1 }", ..spec };
    let spec = spec.fault("1s", "10ms", "corrupt-file = { node = \"A\", flip = 50 }");
    let results = spec
        .run_with(&["--json", "--quiet", "--set", command, "--set", "cluster.nodes=[\"A\"]"])
        .1
        .expect_code(0)
        .json();
    let seen = &results["faults"][0]["machines"];
    assert_eq!((&seen[0]["path"], &seen[1]["was_read"]), (&json!("lww-A.log"), &json!(true)), "{seen}");
    assert!(notes(&results).contains("A refused to start, and it served again"), "{}", notes(&results));
    assert!(check(&results, "durability")["evidence"]["judged"].as_u64() > Some(0));
}

#[test]
fn a_wiped_node_starts_with_its_first_files_and_the_users_files_are_never_deleted() {
    let user = tempfile::tempdir().unwrap();
    let (mine, parent) = (user.path().join("mine"), user.path().join("nodes"));
    std::fs::create_dir(&mine).unwrap();
    std::fs::write(mine.join("file"), "mine").unwrap();
    // What it writes to the user's folder is private where the machine allows that, and is then wiped too.
    let script =
        format!("echo started >> given; ln -s {0} link; ls {0} > found; touch {0}/stray", mine.display());
    let cluster = format!("dir = {parent:?}\nfiles = {{ given = \"first \" }}").leak();
    let load = "rate = 20\nduration = \"300ms\"";
    let spec =
        Spec { cluster, load, checks: "availability = \"reported\"", settle: "100ms", ..writing("wipe") };
    let spec = after(&script, spec).fault("0s", "10ms", "wipe = \"B\"");
    let results = spec.clone().run().1.json();
    let (fault, given) = (&results["faults"][0], parent.join("B/given"));
    assert!(fault["took_effect"] == true && fault["machines"][0]["files"].as_u64() > Some(0), "{fault}");
    assert_eq!(check(&results, "crashes")["verdict"], "valid");
    assert_eq!(std::fs::read_to_string(&given).unwrap(), "first started\n");
    assert!(mine.join("file").exists());
    let has_private_files = !mine.join("stray").exists();
    let found = std::fs::read_to_string(parent.join("B/found")).unwrap();
    assert_eq!(found, if has_private_files { "file\n" } else { "file\nstray\n" });
    // Now the directories are the user's.
    let refused = spec.run().1.expect_code(4).json();
    assert!(refused.to_string().contains("has files that this run did not make"), "{refused}");
    assert_eq!(std::fs::read_to_string(&given).unwrap(), "first started\n");
}

#[test]
#[ignore = "slow tier: a child reads the clock for some seconds"]
fn a_child_of_a_node_sees_the_jump_and_then_the_right_time() {
    let spec = after("(while date +%Y >> years; do sleep 0.05; done) & :", writing("clock"));
    let spec = Spec { checks: "convergence = \"required\"", ..spec };
    let (lab, ended) = spec.fault("500ms", "700ms", "clock = { node = \"B\", jump = \"-3650d\" }").run();
    ended.expect_code(0);
    let years = |node: &str| {
        let text = std::fs::read_to_string(lab.folder().join(format!("nodes/{node}/years"))).unwrap();
        let mut years: Vec<i64> = text.lines().map(|line| line.parse().unwrap()).collect();
        years.dedup_by(|one, other| one.abs_diff(*other) <= 1);
        years.iter().map(|year| (years[0] - year + 5) / 10).collect::<Vec<_>>()
    };
    assert_eq!([years("A"), years("B")], [vec![0], vec![0, 1, 0]]);
}

#[test]
#[ignore = "slow tier: needs Python"]
fn a_program_that_needs_io_uring_is_refused_before_the_load() {
    require("python3");
    let script =
        "python3 -c \"import ctypes; exit(ctypes.CDLL(None).syscall(425, 1, bytes(120)) < 0)\" || exit 1";
    let results =
        after(script, writing("uring")).fault("1s", "1s", "power-loss = \"A\"").run().1.expect_code(4).json();
    assert!(results["why"].to_string().contains("it was refused io_uring"), "{}", results["why"]);
}

#[test]
fn only_the_nodes_of_a_workload_with_such_a_fault_are_traced_and_none_outlives_the_harness() {
    for (fault, is_traced) in [("kill = \"A\"", false), ("power-loss = \"A\"", true)] {
        let spec =
            Spec { load: "rate = 20\nduration = \"1h\"", ..Spec::new("traced") }.fault("59m", "1s", fault);
        let lab = spec.lab();
        let mut running = lab.start(&["--quiet"]);
        let is_node = |(_, command): &(u32, String)| command.contains(&BUNDLED["{{ harness }}".len()..]);
        let nodes = || lab.processes().into_iter().filter(is_node).collect::<Vec<_>>();
        running.until("the nodes run", || nodes().len() == 3);
        for (pid, _) in nodes() {
            let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
            assert_eq!(!status.contains("TracerPid:\t0\n"), is_traced, "{status}");
        }
        running.signal(Signal::SIGKILL);
        running.wait();
        lab.nothing_left();
    }
}

#[test]
#[ignore = "slow tier: the harness is stopped for some seconds"]
fn a_fault_during_which_the_harness_was_stopped_has_tested_nothing() {
    let spec = Spec { load: "rate = 60\nduration = \"4s\"", ..Spec::new("suspended") };
    let lab = spec.fault("0s", "1h", "partition = { isolate = \"A\" }").lab();
    let mut running = lab.start(&["--json", "--quiet"]);
    let history = || std::fs::read_to_string(lab.results().join("suspended/latest/history.jsonl"));
    running.until("the fault begins", || history().is_ok_and(|text| text.contains("\"edge\":\"begin\"")));
    running.signal(Signal::SIGSTOP);
    // time itself is tested
    std::thread::sleep(std::time::Duration::from_secs(5));
    running.signal(Signal::SIGCONT);
    let results = running.wait().expect_code(3).json();
    assert_eq!(results["faults"][0]["untested"], "suspended");
    assert!(results["suspended_ms"].as_u64() > Some(4000), "{results}");
}
