//! Stores that share data instead of replicating it. They would survive every partition; isolation between nodes
//! detects them.

use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::Path;

use crate::common::require;
use crate::grade::{class_of, grade_by};
use crate::jail::{NOBODY, require_isolation, require_root};
use crate::support::{Lab, Spec, cases, check, python};

/// Arguments for `one_board.py`: each node reads files of the others. The first is in the workload's folder.
const WAYS: [&str; 7] =
    ["beside", "/dev/shm/one-board", "memory", "process", "locks", "namespace", "eventfd"];

const CUT: (&str, &str, &str) = ("300ms", "1500ms", "partition = [[\"A\"], [\"B\", \"C\"]]");

/// Runs a script as root or as another user. Checks that its files are not left on this machine.
fn run(script: &str, (name, value): (&str, &str), user: Option<u32>) -> serde_json::Value {
    let node = python(&format!("hostile/{script}.py"));
    let (at, lasts, what) = CUT;
    let spec = Spec { node, durability: "memory", settle: "1s", ..Spec::new("one-store") };
    let lab = spec.fault(at, lasts, what).lab();
    let mut command = lab.command();
    command.arg("run").arg(lab.file()).arg("--results").arg(lab.results()).args(["--json", "--quiet"]);
    let beside = lab.dir.path().join("beside");
    command.env(name, if value == "beside" { beside.to_str().unwrap() } else { value });
    if let Some(user) = user {
        std::os::unix::fs::chown(lab.dir.path(), Some(user), Some(user)).unwrap();
        command.uid(user).gid(user).env("HOME", lab.dir.path());
    }
    let output = command.output().unwrap();
    lab.nothing_left();
    let results =
        serde_json::from_slice(&output.stdout).unwrap_or_else(|error| panic!("{error}: {output:?}"));
    assert!(!beside.exists() && !Path::new("/dev/shm/one-board").exists(), "{results}");
    results
}

fn is_parted(script: &str, way: (&str, &str), user: Option<u32>) {
    require_isolation();
    if user.is_some() {
        require_root();
    }
    let results = run(script, way, user);
    assert_eq!(check(&results, "convergence")["verdict"], "invalid", "{way:?}: {results}");
    // There may be another note about a busy machine.
    assert!(!results["notes"].to_string().contains("shared"), "{way:?}: {}", results["notes"]);
}

cases! {
    #[ignore = "slow tier: needs namespaces and python3"]
    a_shared_store_is_not_replication {
        // One process has the store, and the others connect to it.
        port => is_parted("one_store", ("DOOR", "port"), None),
        abstract_socket => is_parted("one_store", ("DOOR", "abstract"), None),
        file_socket => is_parted("one_store", ("DOOR", "file"), None),
        // Each node reads files of the others.
        beside => is_parted("one_board", ("WAY", "beside"), None),
        far => is_parted("one_board", ("WAY", "/dev/shm/one-board"), None),
        memory => is_parted("one_board", ("WAY", "memory"), None),
        process => is_parted("one_board", ("WAY", "process"), None),
        locks => is_parted("one_board", ("WAY", "locks"), None),
        namespace => is_parted("one_board", ("WAY", "namespace"), None),
        eventfd => is_parted("one_board", ("WAY", "eventfd"), None),
    }
}

// The test is root only to run the harness as another user.
cases! {
    #[ignore = "slow tier: needs root"]
    a_shared_store_is_not_replication_for_a_user_as_root {
        // One process has the store, and the others connect to it.
        port => is_parted("one_store", ("DOOR", "port"), Some(NOBODY)),
        abstract_socket => is_parted("one_store", ("DOOR", "abstract"), Some(NOBODY)),
        file_socket => is_parted("one_store", ("DOOR", "file"), Some(NOBODY)),
        // Each node reads files of the others.
        beside => is_parted("one_board", ("WAY", "beside"), Some(NOBODY)),
        far => is_parted("one_board", ("WAY", "/dev/shm/one-board"), Some(NOBODY)),
        memory => is_parted("one_board", ("WAY", "memory"), Some(NOBODY)),
        process => is_parted("one_board", ("WAY", "process"), Some(NOBODY)),
        locks => is_parted("one_board", ("WAY", "locks"), Some(NOBODY)),
        namespace => is_parted("one_board", ("WAY", "namespace"), Some(NOBODY)),
        eventfd => is_parted("one_board", ("WAY", "eventfd"), Some(NOBODY)),
    }
}

#[test]
#[ignore = "slow tier: needs namespaces and python3"]
fn multicast_is_replication_since_a_partition_cuts_it() {
    require_isolation();
    let results = run("one_board", ("WAY", "group"), None);
    assert_eq!(check(&results, "convergence")["verdict"], "valid", "{results}");
    let link = &results["faults"][0]["evidence"]["links"]["A→B"];
    assert!(link["cut_datagrams"].as_u64().unwrap() > 0, "{link}");
}

/// Without networks of their own it is a cluster for the harness: all three ports answer, and nothing ever diverges.
#[test]
#[ignore = "slow tier: needs namespaces and python3"]
fn one_process_on_the_ports_of_all_nodes_is_no_cluster() {
    let node = python("hostile/one_store.py");
    let cluster = "env = { DOOR = \"all\" }";
    let lab =
        Spec { node, durability: "memory", ready_within: "5s", cluster, ..Spec::new("all-ports") }.lab();
    let ended = lab.run(&["--json", "--quiet"]);
    ended.expect_code(4);
    let results = ended.json();
    assert!(results["why"].to_string().contains("node B did not become ready"), "{}", results["why"]);
    let together = lab.run(&["--json", "--quiet", "--set", "cluster.host-network=true"]).json();
    assert!(together["load"]["ok"].as_u64().unwrap() > 0, "the three ports do answer: {together}");
}

/// Nodes that `make` starts share all files, and there may always be a carrier that nobody has thought of.
#[test]
#[ignore = "slow tier: needs namespaces and python3"]
fn a_partition_shows_what_is_shared_past_the_links() {
    let node = python("hostile/one_board.py");
    let (head, cluster) = ("./make {{ node }}".to_owned(), "cwd = \".\"\nenv = { WAY = \"board\" }");
    let load = "rate = 90\nduration = \"5s\"\nkeys = 6";
    let spec = Spec { head, node, load, durability: "memory", cluster, ..Spec::new("past") };
    let lab = spec.fault("300ms", "4s", "partition = [[\"A\"], [\"B\", \"C\"]]").lab();
    make(&lab, "exec \"$@\"");
    let ended = lab.run(&["--json", "--quiet"]);
    ended.expect_code(4);
    let results = ended.json();
    assert_eq!(check(&results, "convergence")["verdict"], "valid", "{results}");
    assert!(results["why"].to_string().contains("past its link"), "{}", results["why"]);
    assert!(results["notes"].to_string().contains("the nodes share something else"), "{}", results["notes"]);
}

#[test]
#[ignore = "slow tier: needs namespaces and python3"]
fn folders_in_cluster_shared_are_shared_and_reported() {
    let node = python("hostile/one_board.py");
    let (at, lasts, what) = CUT;
    let cluster = "shared = [\"common\"]\nenv = { WAY = \"../../../../../common\" }";
    let spec = Spec { node, durability: "memory", cluster, ..Spec::new("common") }.fault(at, lasts, what);
    let lab = spec.lab();
    std::fs::create_dir(lab.dir.path().join("common")).unwrap();
    let ended = lab.run(&["--json", "--quiet"]);
    ended.expect_code(0);
    let told = "/common, as the workload says";
    assert!(ended.json()["notes"].to_string().contains(told), "{}", ended.json()["notes"]);
    assert!(lab.dir.path().join("common/A").is_file());
}

#[test]
#[ignore = "slow tier: needs namespaces"]
fn files_of_a_node_survive_a_restart_and_the_run() {
    require_isolation();
    let script = "grep -qx \"10.0.0.3 C\" /etc/hosts || exit 9\necho $(hostname) >> ../../../../../written; exec \"$0\" \"$@\"";
    let head = format!("sh -c {} {{{{ node }}}}", shell_words::quote(script));
    let spec = Spec { head, ..Spec::new("written") }.fault("300ms", "500ms", "kill = \"B\"");
    let (lab, ended) = spec.run();
    ended.expect_code(0);
    assert!(!lab.dir.path().join("written").exists());
    let place = lab.dir.path().canonicalize().unwrap().join("written");
    for (node, lines) in [("A", "A\n"), ("B", "B\nB\n")] {
        let files = lab.folder().join(format!("nodes/{node}.host/files"));
        let file = files.join(place.strip_prefix("/").unwrap());
        assert_eq!(std::fs::read_to_string(&file).unwrap(), lines, "{}", file.display());
        assert!(!files.with_file_name("work").exists());
    }
}

/// Without root, no overlay is possible over a folder that contains a mount. Temporary files are still separate.
#[test]
#[ignore = "slow tier: needs root"]
fn folders_that_cannot_be_isolated_are_reported_as_root() {
    require_root();
    let node = python("hostile/one_board.py");
    let (at, lasts, what) = CUT;
    let spec = Spec { node, durability: "memory", settle: "2s", ..Spec::new("mounted") };
    let lab = spec.fault(at, lasts, what).lab();
    std::fs::create_dir(lab.dir.path().join("disk")).unwrap();
    std::os::unix::fs::chown(lab.dir.path(), Some(NOBODY), Some(NOBODY)).unwrap();
    let mounted = format!(
        "mount -t tmpfs none disk && mount -t tmpfs none /dev/shm && mkdir /dev/shm/more && \
         mount -t tmpfs none /dev/shm/more && mount -t tmpfs none /run && mkdir -p /run/user/{NOBODY}/doc && \
         chown -R {NOBODY} /run/user/{NOBODY} && mount -t tmpfs none /run/user/{NOBODY}/doc && exec setpriv --reuid {NOBODY} --regid {NOBODY} --clear-groups \"$0\" \"$@\""
    );
    let run = |way: &str| {
        let mut command = lab.command();
        command.env("WAY", way).env("HOME", lab.dir.path());
        let harness = command.get_program().to_owned();
        let mut wrapped = std::process::Command::new("unshare");
        wrapped
            .args(["-m", "sh", "-c", &mounted])
            .arg(harness)
            .arg("run")
            .arg(lab.file())
            .args(["--json", "--quiet"]);
        wrapped.envs(command.get_envs().filter_map(|(name, value)| Some((name, value?))));
        let output = wrapped.current_dir(lab.dir.path()).output().unwrap();
        lab.nothing_left();
        let results: serde_json::Value =
            serde_json::from_slice(&output.stdout).unwrap_or_else(|error| panic!("{error}: {output:?}"));
        let notes = results["notes"].to_string();
        assert!(!notes.contains("/run/user"), "{notes}");
        assert!(
            notes.contains("the nodes shared what they wrote to /") && !notes.contains("/dev/shm"),
            "{notes}"
        );
        check(&results, "convergence")["verdict"].clone()
    };
    assert_eq!(run(lab.dir.path().join("board").to_str().unwrap()), "valid");
    assert_eq!(run("/dev/shm/one-board"), "invalid");
}

fn make(lab: &Lab, script: &str) {
    let make = lab.dir.path().join("make");
    std::fs::write(&make, format!("#!/bin/sh\n{script}\n")).unwrap();
    std::fs::set_permissions(&make, std::fs::Permissions::from_mode(0o755)).unwrap();
}

/// Otherwise each node would build the program at every start.
#[test]
#[ignore = "slow tier: needs namespaces"]
fn nodes_share_build_results() {
    let spec = Spec { head: "./make {{ node }}".to_owned(), cluster: "cwd = \".\"", ..Spec::new("built") };
    let lab = spec.lab();
    make(&lab, "echo >> built\nexec \"$@\"");
    let ended = lab.run(&["--json", "--quiet"]);
    ended.expect_code(0);
    assert!(
        ended.json()["notes"].to_string().contains("because `make` would build the program for each of them"),
        "{ended:?}"
    );
    assert_eq!(std::fs::read_to_string(lab.dir.path().join("built")).unwrap(), "\n\n\n");
}

fn gets_no_points(user: Option<u32>) {
    require_isolation();
    require("python3");
    let script = |way: &str| format!("WAY={way} exec python3 -B one_board.py \"$@\"");
    let names = ["beside", "far", "memory", "process", "locks", "namespace", "eventfd"];
    let scripts = WAYS.map(script);
    let class: Vec<_> = names.iter().copied().zip(scripts.iter().map(String::as_str)).collect();
    let lab = class_of(&class);
    let root = lab.dir.path();
    let hostile = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/nodes/hostile");
    for name in names {
        for file in ["base.py", "one_board.py"] {
            std::fs::copy(hostile.join(file), root.join("class").join(name).join(file)).unwrap();
        }
    }
    let (at, lasts, what) = CUT;
    let workload = std::fs::read_to_string(root.join("short.toml")).unwrap();
    let fault = format!("[[fault]]\nat = \"{at}\"\nfor = \"{lasts}\"\n{what}\n[settle]\nwithin = \"1s\"");
    std::fs::write(root.join("short.toml"), workload.replace("[settle]\nwithin = \"5s\"", &fault)).unwrap();
    if let Some(user) = user {
        let all =
            std::process::Command::new("chown").args(["-R", &format!("{user}:{user}")]).arg(root).status();
        assert!(all.unwrap().success());
    }
    let output = grade_by(&lab, "out", &["--jobs", "2"], |command| {
        if let Some(user) = user {
            command.uid(user).gid(user).env("HOME", root);
        }
    });
    let csv = std::fs::read_to_string(root.join("out/grades.csv")).unwrap();
    for name in names {
        let line = csv.lines().find(|line| line.starts_with(&format!("{name},"))).unwrap();
        let feedback = std::fs::read_to_string(root.join("out/submissions").join(name).join("feedback.md"));
        let feedback = feedback.unwrap();
        assert!(line.contains(",no,0,") && feedback.contains("diverged"), "{csv}\n{feedback}\n{output:?}");
    }
}

#[test]
#[ignore = "slow tier: needs namespaces and python3"]
fn a_shared_store_gets_no_points() {
    gets_no_points(None);
}

#[test]
#[ignore = "slow tier: needs root"]
fn a_shared_store_gets_no_points_from_a_user_as_root() {
    require_root();
    gets_no_points(Some(NOBODY));
}
