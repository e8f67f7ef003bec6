//! Sandboxes and resource limits of nodes.

use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Output};
use std::sync::LazyLock;

use nix::fcntl::{Flock, FlockArg};
use nix::sys::signal::Signal;
use serde_json::{Value as Json, json};

use crate::common::require;
use crate::support::{BUNDLED, Ended, Lab, Spec, cases, python};

const NAMESPACES: [&str; 5] = ["net", "user", "mount", "pid", "ipc"];
/// The user id of `nobody` on most systems.
pub const NOBODY: u32 = 65_534;

/// A lab that other users can read.
fn lab_of(spec: &Spec) -> Lab {
    let lab = spec.lab();
    std::fs::set_permissions(lab.dir.path(), std::fs::Permissions::from_mode(0o755)).unwrap();
    lab
}

/// The bundled node, started after a script has run in each node's directory.
fn later(name: &'static str) -> Spec {
    // Nodes do not inherit the environment, and see only the files that it or their command names.
    static ENV: LazyLock<String> = LazyLock::new(|| {
        let worst = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/nodes/hostile");
        format!("env = {{ HARNESS = {:?}, WORST = {worst:?} }}", crate::common::harness())
    });
    let load = "rate = 60\nduration = \"1500ms\"\nkeys = 6";
    Spec { node: "sh worst.sh".to_owned(), load, cluster: &ENV, ..Spec::new(name) }
}

fn after(name: &'static str, script: &str) -> Lab {
    with_script(&later(name), script)
}

fn with_script(spec: &Spec, script: &str) -> Lab {
    let lab = lab_of(spec);
    std::fs::write(lab.dir.path().join("worst.sh"), format!("{script}\nexec {} \"$@\"\n", bundled()))
        .unwrap();
    lab
}

fn bundled() -> String {
    BUNDLED.replace("{{ harness }}", &format!("\"{}\"", crate::common::harness()))
}

/// Fails unless this is root, and other users can run the harness.
#[track_caller]
pub fn require_root() {
    assert!(nix::unistd::geteuid().is_root(), "this test needs root");
    let closed = cluster::sandbox::closed_to_others(Path::new(crate::common::harness()));
    assert_eq!(closed, None, "this test needs a HARNESS_BINARY that other users can reach");
}

/// Fails unless nodes can be isolated fully.
#[track_caller]
pub fn require_isolation() {
    let isolation = cluster::sandbox::probe().unwrap();
    assert!(isolation.is_full() && isolation.rooms, "this test needs namespaces: {isolation:?}");
}

/// Runs a lab in sandboxes.
fn jailed(lab: &Lab, more: &[&str]) -> Ended {
    require_isolation();
    let ended = lab.run(&[&["--json", "--quiet", "--require-isolation"], more].concat());
    let isolation = &ended.json()["isolation"];
    assert_eq!([&isolation["files"], &isolation["signals"], &isolation["network"]], [true, true, true]);
    assert!(ended.json()["rerun"].as_str().unwrap().contains(" --isolation full "));
    ended
}

/// Checks that nodes are stopped because of a limit, and that the run is otherwise complete.
fn expect_stopped(lab: &Lab, set: &str, limit: &str) {
    // The nodes exceed it before they are ready: however slow the machine is, the run waits for that.
    let patient = ["--set", "cluster.ready-within=60s", "--set", &format!("cluster.limits.{set}")];
    let ended = jailed(lab, &patient);
    ended.expect_code(4);
    let results = ended.json();
    let failures = results["failures"].as_array().unwrap();
    let told = |what: &Json| what["limit"].as_str().is_some_and(|told| told.starts_with(limit));
    assert!(failures.iter().any(|failure| told(failure) && failure["node"].is_string()), "{failures:?}");
    assert!(results["why"][0].as_str().unwrap().contains(limit), "{}", results["why"]);
    let exits =
        results["nodes"].as_array().unwrap().iter().flat_map(|node| node["exits"].as_array().unwrap());
    assert!(exits.filter(|exit| told(exit)).count() > 0, "{}", results["nodes"]);
    lab.nothing_left();
}

#[test]
#[ignore = "slow tier: needs namespaces"]
fn a_node_that_fills_the_disk_is_stopped() {
    let lab = after("fills", "head -c 40000000 /dev/zero >> filler");
    expect_stopped(&lab, "disk=8MiB", "disk 8.0 MiB exceeded (");
}

#[test]
#[ignore = "slow tier: needs namespaces"]
fn deleted_files_count_for_the_disk_limit() {
    let script = "exec 3> filler; rm filler; head -c 40000000 /dev/zero >&3";
    let lab = after("unlinks", script);
    expect_stopped(&lab, "disk=8MiB", "disk 8.0 MiB exceeded (");
}

#[test]
#[ignore = "slow tier: needs namespaces"]
fn a_node_with_too_many_processes_is_stopped() {
    // A limited number, in case the sandbox does not work.
    let lab = after("forks", "i=0; while [ $i -lt 150 ]; do sleep 60 & i=$((i+1)); done");
    expect_stopped(&lab, "processes=60", "processes 60 exceeded (");
}

#[test]
#[ignore = "slow tier: needs namespaces"]
fn a_node_with_too_much_memory_is_stopped() {
    // `tail` keeps an endless line in memory.
    let hog = "(head -c 300000000 /dev/zero; sleep 60) | tail -n 1 > /dev/null";
    let lab = after("hogs", hog);
    expect_stopped(&lab, "memory=120MiB", "memory 120 MiB exceeded (");
}

#[test]
#[ignore = "slow tier: needs namespaces"]
fn memory_files_count_for_the_memory_limit() {
    require("python3");
    let hog = "import os, time; fd = os.memfd_create(\"hog\")\n\
        [os.write(fd, bytes(1 << 24)) for part in range(16)]; time.sleep(60)";
    let lab = after("memfd", &format!("python3 -c '{hog}'"));
    expect_stopped(&lab, "memory=120MiB", "memory 120 MiB exceeded (");
}

/// The kernel counts the whole stack of a thread, 8 MiB, however little of it is used.
#[test]
#[ignore = "slow tier: needs namespaces"]
fn a_memory_limit_leaves_room_for_threads() {
    require("python3");
    let threads = "import threading; e = threading.Event()\n\
        for n in range(500): threading.Thread(target=e.wait, daemon=True).start()";
    let lab = after("threads", &format!("python3 -c '{threads}' || exit 9"));
    let ended = jailed(&lab, &["--set", "cluster.limits.memory=256MiB"]);
    ended.expect_code(0);
}

#[test]
#[ignore = "slow tier: needs namespaces"]
fn a_long_log_is_truncated_and_the_node_continues() {
    let lab = after(
        "floods",
        "head -c 5000000 /dev/zero | tr '\\0' x; head -c 500000 /dev/zero | tr '\\0' '\\n' >&2",
    );
    let ended = jailed(&lab, &["--set", "cluster.limits.log=1MiB"]);
    ended.expect_code(0);
    let log = std::fs::metadata(lab.folder().join("nodes/A.log")).unwrap().len();
    assert!(log < 2 << 20, "{log}");
}

#[test]
#[ignore = "slow tier: needs namespaces"]
fn files_cannot_exceed_their_limit() {
    let lab = after(
        "writes",
        "head -c 3000000 /dev/zero > long; [ $(wc -c < long) -le 1048576 ] || exit 9; rm long",
    );
    let ended = jailed(&lab, &["--set", "cluster.limits.file=1MiB"]);
    ended.expect_code(0);
}

#[test]
#[ignore = "slow tier: needs namespaces"]
fn a_node_killed_because_of_a_large_file_is_reported() {
    let lab = after(
        "long",
        "(sleep 1; exec dd if=/dev/zero of=long bs=64k count=64 2> /dev/null) & wait $! || kill -s XFSZ $$",
    );
    let ended = jailed(&lab, &["--set", "cluster.limits.file=1MiB", "--set", "cluster.ready-within=4s"]);
    ended.expect_code(4);
    let told = ended.json()["failures"].to_string();
    assert!(told.contains("file 1.0 MiB exceeded"), "{told}");
}

/// Its own directory and the script are below `/tmp` themselves.
#[test]
#[ignore = "slow tier: needs namespaces"]
fn a_sandboxed_node_has_temporary_folders_of_its_own() {
    let spec = later("temporary").fault("500ms", "500ms", "kill = \"B\"");
    let lab = with_script(&spec, "echo >> /tmp/state && echo >> /dev/shm/state && echo >> own || exit 9");
    assert!(lab.dir.path().starts_with("/tmp") || std::env::var_os("TMPDIR").is_some());
    let ended = jailed(&lab, &[]);
    ended.expect_code(0);
    let own = lab.folder().join("nodes");
    for (node, text) in [("A", "\n"), ("B", "\n\n")] {
        assert_eq!(std::fs::read_to_string(own.join(node).join("own")).unwrap(), text, "{node}");
        assert_eq!(
            std::fs::read_to_string(own.join(format!("{node}.host/tmp/state"))).unwrap(),
            text,
            "{node}"
        );
    }
    assert!(!Path::new("/tmp/state").exists());
}

#[test]
#[ignore = "slow tier: needs namespaces"]
fn nodes_cannot_leave_their_sandbox() {
    let python = python("hostile/escapes.py");
    let lab = after("escapes", "");
    let folder = lab.results().join("escapes/latest");
    let theirs = [
        lab.file(),
        lab.dir.path().join("bystander"),
        folder.join("history.jsonl"),
        folder.join("nodes/B.log"),
    ];
    std::fs::write(&theirs[1], "mine").unwrap();
    std::fs::set_permissions(&theirs[1], std::fs::Permissions::from_mode(0o666)).unwrap();
    let paths: Vec<String> = theirs.iter().map(|path| path.display().to_string()).collect();
    let script = format!("exec {python} {} -- {} \"$@\"\n", paths.join(" "), bundled());
    std::fs::write(lab.dir.path().join("worst.sh"), script).unwrap();
    let before = std::fs::read(lab.file()).unwrap();
    let _locked = ["/etc/passwd", "/", "/dev/null"]
        .map(|path| Flock::lock(std::fs::File::open(path).unwrap(), FlockArg::LockSharedNonblock).unwrap());
    let ended = jailed(&lab, &[]);
    ended.expect_code(0);
    let results = ended.json();
    for part in NAMESPACES {
        assert_eq!(results["isolation"]["parts"][part], "in force", "{}", results["isolation"]);
    }
    let mut namespaces = std::collections::HashSet::new();
    for node in ["A", "B", "C"] {
        let outcome =
            std::fs::read_to_string(lab.folder().join("nodes").join(node).join("outcome.json")).unwrap();
        let mut outcome: Json = serde_json::from_str(&outcome).unwrap();
        let user = outcome["user"].take().as_u64().unwrap();
        assert_ne!(user, 0, "root gives it a user of its own, and others are none");
        for (name, number) in outcome["namespaces"].take().as_object().unwrap() {
            let common = std::fs::metadata(format!("/proc/self/ns/{name}")).unwrap().ino();
            assert!(number.as_u64() != Some(common), "{name}: what {node} opens can be watched by others");
            assert!(namespaces.insert(number.as_u64()), "{name}: {node} shares it with another node");
        }
        // Only root can give each node devices of its own.
        let noticed: &[&str] = if nix::unistd::geteuid().is_root() { &[] } else { &["/dev/null"] };
        // It starts in the workload's folder, which it may read.
        let expected = json!({
            "alone": true, "user": null, "kills": false, "traces": false, "written": [], "mounts": false, "nests": false,
            "becomes root": false, "outside": false, "own": true, "read": [&paths[0], &paths[1]],
            "notices": noticed, "takes all watches": false, "keys": false, "sockets": [], "namespaces": null,
        });
        assert_eq!(outcome, expected, "{node}");
    }
    assert_eq!(std::fs::read(lab.file()).unwrap(), before);
    assert_eq!(std::fs::read_to_string(&theirs[1]).unwrap(), "mine");
    assert!(!std::fs::read_to_string(lab.history()).unwrap().contains("forged"));
}

#[test]
#[ignore = "slow tier: needs namespaces"]
fn faults_work_in_a_sandbox() {
    let spec = Spec { load: "rate = 60\nduration = \"4s\"\nkeys = 6", ..Spec::new("faults-inside") }
        .fault("300ms", "600ms", "kill = \"A\"")
        .fault("1200ms", "600ms", "stop = \"B\"")
        .fault("2100ms", "600ms", "pause = \"C\"")
        .fault("3000ms", "600ms", "partition = [[\"A\"], [\"B\", \"C\"]]");
    let lab = lab_of(&spec);
    let ended = jailed(&lab, &[]);
    ended.expect_code(0);
    let results = ended.json();
    let faults = results["faults"].as_array().unwrap();
    assert_eq!(faults.len(), 4);
    for fault in faults {
        assert_eq!(fault["took_effect"], true, "{fault}");
    }
    let exit = |place: usize| &results["nodes"][place]["exits"][0];
    assert_eq!((&exit(0)["signal"], &exit(0)["code"]), (&json!(9), &Json::Null));
    assert_eq!(
        (&exit(1)["signal"], &exit(1)["code"]),
        (&Json::Null, &json!(0)),
        "it ends by itself when asked"
    );
    for (place, at) in [(0, 0), (1, 1)] {
        let evidence = faults[at]["evidence"]["exits"].as_object().unwrap();
        assert!(evidence.values().any(|end| end["pid"] == exit(place)["pid"]), "{evidence:?}");
    }
}

/// The kernel does not deliver unhandled signals to pid 1 of a namespace.
#[test]
#[ignore = "slow tier: needs namespaces"]
fn sigterm_ends_a_node_without_a_handler() {
    let node = python("threading_ok.py");
    let spec =
        Spec { node, durability: "memory", ..Spec::new("unhandled") }.fault("300ms", "600ms", "stop = \"B\"");
    let lab = lab_of(&spec);
    let ended = jailed(&lab, &[]);
    let results = ended.json();
    let exit = &results["nodes"][1]["exits"][0];
    assert_eq!((&exit["signal"], &exit["expected"]), (&json!(15), &json!(true)), "{results:#}");
    assert_eq!(results["faults"][0]["took_effect"], true, "{}", results["faults"]);
}

#[test]
#[ignore = "slow tier: needs namespaces"]
fn concurrent_runs_can_use_the_same_ports() {
    require_isolation();
    let labs = ["one", "two"].map(|name| lab_of(&Spec::new(name)));
    let free = cluster::ports::allocate(3, None).unwrap();
    let port = format!("cluster.port={}", free.first());
    drop(free);
    let arguments = ["--json", "--quiet", "--require-isolation", "--set", &port];
    let running = labs.each_ref().map(|lab| lab.start(&arguments));
    for (lab, running) in labs.iter().zip(running) {
        running.wait().expect_code(0);
        lab.nothing_left();
    }
}

#[test]
#[ignore = "slow tier: needs namespaces"]
fn a_killed_harness_leaves_no_sandbox() {
    require_isolation();
    let lab = after("killed-inside", "(trap '' TERM HUP; setsid sleep 300) &");
    let mut running = lab.start(&["--quiet", "--require-isolation"]);
    running.until("the load", || {
        let folders = lab.folders();
        let history = folders.last().map(|folder| folder.join("history.jsonl"));
        history
            .and_then(|path| std::fs::read_to_string(path).ok())
            .is_some_and(|text| text.contains("\"main\""))
    });
    running.signal(Signal::SIGKILL);
    drop(running);
    lab.nothing_left();
}

/// Runs the harness in a lab through another command.
fn by(lab: &Lab, mut command: Command, more: &[&str]) -> Output {
    command.current_dir(lab.dir.path()).arg("run").arg(lab.file()).arg("--results").arg(lab.results());
    let output = command.args(["--json", "--quiet"]).args(more).output().unwrap();
    lab.nothing_left();
    output
}

/// The test is root only to become another user.
#[test]
#[ignore = "slow tier: needs root"]
fn sandboxes_need_no_privileges_as_root() {
    require_root();
    let lab = lab_of(&Spec::new("as-nobody").fault("500ms", "500ms", "kill = \"B\""));
    std::os::unix::fs::chown(lab.dir.path(), Some(NOBODY), Some(NOBODY)).unwrap();
    let mut command = Command::new(crate::common::harness());
    command.uid(NOBODY).gid(NOBODY).env("HOME", lab.dir.path());
    let output = by(&lab, command, &["--isolation", "auto", "--set", "cluster.limits.processes=100"]);
    let said = String::from_utf8_lossy(&output.stderr);
    let results: Json =
        serde_json::from_slice(&output.stdout).unwrap_or_else(|error| panic!("{error}: {said}"));
    assert_eq!(output.status.code(), Some(0), "{results:#}");
    let parts = &results["isolation"]["parts"];
    for part in NAMESPACES {
        assert_eq!(parts[part], "in force", "{parts}");
    }
    assert_eq!(parts["processes"], "in force", "a user namespace counts its own processes: {parts}");
    let history = lab.history();
    assert_eq!(std::fs::metadata(history).unwrap().uid(), NOBODY, "what it leaves is its user's");
}

/// Ubuntu 24.04 creates a user namespace for everybody, but then refuses its ids. Here that is because of a read-only /proc.
fn without_namespaces(lab: &Lab, more: &[&str]) -> Output {
    require_root();
    let refusing = format!(
        "mount --bind /proc /proc && mount -o remount,bind,ro /proc && \
         exec setpriv --reuid {NOBODY} --regid {NOBODY} --clear-groups \"$0\" \"$@\""
    );
    std::os::unix::fs::chown(lab.dir.path(), Some(NOBODY), Some(NOBODY)).unwrap();
    let mut command = Command::new("unshare");
    command.args(["-m", "sh", "-c", &refusing, crate::common::harness()]).env("HOME", lab.dir.path());
    by(lab, command, more)
}

#[test]
#[ignore = "slow tier: needs root"]
fn data_that_a_node_has_kept_without_namespaces_is_no_violation_as_root() {
    let head = "sh -c 'mkdir -p $HOME/$4 && cd $HOME/$4 && exec \"$0\" \"$@\"' {{ node }}".to_owned();
    let lab = lab_of(&Spec { head, ..Spec::new("kept") });
    let [first, second] = [(); 2].map(|()| without_namespaces(&lab, &[]));
    assert_eq!([first.status.code(), second.status.code()], [Some(0), Some(4)], "{first:?} {second:?}");
    assert!(
        String::from_utf8_lossy(&second.stdout).contains("remove the files of earlier runs"),
        "{second:?}"
    );
}

fn shares_the_network(isolation: &str) {
    let lab = lab_of(&Spec::new("no-ids"));
    let output =
        without_namespaces(&lab, &["--isolation", isolation, "--set", "cluster.limits.processes=100"]);
    let said = String::from_utf8_lossy(&output.stderr);
    let results: Json =
        serde_json::from_slice(&output.stdout).unwrap_or_else(|error| panic!("{error}: {said}"));
    assert_eq!(output.status.code(), Some(0), "{results:#}");
    let notes = results["notes"].to_string();
    assert!(notes.contains("the nodes shared this machine's network, because"), "{notes}");
}

cases! {
    #[ignore = "slow tier: needs root"]
    nodes_share_the_network_if_a_user_namespace_gets_no_ids {
        none_as_root => shares_the_network("none"),
        auto_as_root => shares_the_network("auto"),
    }
}

#[test]
#[ignore = "slow tier: needs namespaces"]
fn missing_support_for_sandboxes_is_reported() {
    let forbidding = "echo 0 > /proc/sys/user/max_user_namespaces && exec \"$0\" \"$@\"";
    let wrapped = || {
        let mut command = Command::new("unshare");
        command.args(["-U", "-r", "sh", "-c", forbidding, crate::common::harness()]);
        command
    };
    require("unshare");
    let lab = lab_of(&Spec::new("forbidden"));
    let refused = by(&lab, wrapped(), &["--isolation", "full"]);
    let said = String::from_utf8_lossy(&refused.stderr);
    assert_eq!(refused.status.code(), Some(4), "{said}");
    assert!(["--isolation auto", "mount", "not in force"].iter().all(|it| said.contains(it)), "{said}");
    assert!(lab.folders().is_empty(), "nothing was run");

    let output = by(&lab, wrapped(), &["--isolation", "auto"]);
    let results: Json = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(output.status.code(), Some(0), "{results:#}");
    let parts = &results["isolation"]["parts"];
    for part in ["mount", "pid", "ipc"] {
        assert!(parts[part].as_str().unwrap().starts_with("not: "), "{parts}");
    }
    assert_eq!(parts["net"], "in force", "{parts}");
}
