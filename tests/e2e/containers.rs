//! Nodes in images that podman builds here, from a Compose file. The images have only files of this machine.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::Command;

use serde_json::{Value as Json, json};

use crate::common::{harness, require};
use crate::jail::{NOBODY, require_isolation, require_root};
use crate::support::{Ended, Lab, check};

/// As those of the official images, it gives up root. It fails if it sees anything of the test.
const ENTRY: &str = r#"#!/bin/sh
if [ "$(id -u)" = 0 ]; then chown kv /data && exec setpriv --reuid=kv --regid=kv --clear-groups "$0" "$@"; fi
[ "$(id -u)" = 999 ] && chown 12:12 /data && [ -z "$E2E_MARK$SECRET" ] && [ ! -e 'LAB/workload.toml' ] || exit 7
read -r line </etc/kv.conf && echo changed >>/etc/kv.conf && [ "$line" = mine ] || exit 8
exec harness node lww --host 0.0.0.0 "$@"
"#;

const DOCKERFILE: &str = "FROM scratch\nCOPY root /\nRUN echo kv:x:999:999::/data:/bin/sh >/etc/passwd\nWORKDIR /data\nEXPOSE 80\n\
                          ENTRYPOINT [\"/entry\"]\n";

const COMPOSE: &str = r#"
x-node: &node { build: ., restart: always, volumes: ["./kv.conf:/etc/kv.conf"], environment: { SECRET: "${SECRET:-}" } }
services:
  a: { <<: *node, command: "--id a --port 80 --peers http://b:80,http://box:80 ${BUG:-}" }
  b: { <<: *node, command: "--id b --port 80 --peers http://a:80,http://box:80 ${BUG:-}" }
  c: { <<: *node, command: "--id c --port 80 --peers http://a:80,http://b:80 ${BUG:-}", container_name: box }
  dashboard: { image: localhost/never-pulled, depends_on: [a], ports: ["3000:3000"] }
"#;

const WORKLOAD: &str = r#"
cluster = { nodes = ["A", "B", "C"], command = "{{ harness }} node lww", ready-within = "30s" }
client = { protocol = "lab2" }
load = { clients = 3, rate = 60, duration = "2500ms", once = 0.5 }
fault = [{ at = "1200ms", for = "200ms", power-loss = "all" }]
checks = { convergence = "required", durability = "required" }
"#;

/// Writes the Compose file with all that it builds to `folder`.
fn write_project(lab: &Lab, folder: &Path) {
    let put = |from: &Path, to: &str| {
        let to = folder.join("root").join(to.trim_start_matches('/'));
        fs::create_dir_all(to.parent().unwrap()).unwrap();
        fs::copy(from, to).unwrap();
    };
    let programs = ["sh", "id", "chown", "setpriv", "sleep"].map(|name| (require(name), name));
    for (program, name) in programs.into_iter().chain([(harness().into(), "harness")]) {
        put(&program, &format!("bin/{name}"));
        let libraries =
            String::from_utf8(Command::new("ldd").arg(&program).output().unwrap().stdout).unwrap();
        libraries
            .split_whitespace()
            .filter(|word| word.starts_with('/'))
            .for_each(|file| put(file.as_ref(), file));
    }
    let entry = ENTRY.replace("LAB", lab.dir.path().to_str().unwrap());
    for (name, text) in [
        ("root/entry", &*entry),
        ("Dockerfile", DOCKERFILE),
        ("compose.yaml", COMPOSE),
        ("kv.conf", "mine\n"),
    ] {
        fs::write(folder.join(name), text).unwrap();
    }
    fs::set_permissions(folder.join("root/entry"), fs::Permissions::from_mode(0o755)).unwrap();
    fs::write(lab.file(), WORKLOAD).unwrap();
}

/// The harness with an engine and a cache that belong to the lab.
fn command(lab: &Lab, program: &str) -> Command {
    require("podman");
    let (mut command, top) = (lab.command_for(program), lab.dir.path().display());
    let engine = format!(
        "podman --root {top}/store --runroot {top}/run --tmpdir {top}/run --storage-driver vfs --events-backend none"
    );
    command.env("HARNESS_ENGINE", engine).env("BUILDAH_ISOLATION", "chroot");
    command.env("XDG_CACHE_HOME", lab.dir.path().join("cache"));
    command
}

fn run(lab: &Lab, mut command: Command, more: &[&str]) -> Ended {
    command.args(["run", "workload.toml", "--json"]).args(more);
    let ended = lab.start_command(command).wait();
    lab.nothing_left();
    ended
}

#[test]
#[ignore = "slow tier: needs root, podman and Compose"]
fn a_compose_file_loses_its_power_for_root_and_for_a_user_as_root() {
    require_root();
    let lab = Lab::new("workload");
    let top = lab.dir.path();
    write_project(&lab, &top.join("project"));

    let right = run(&lab, command(&lab, harness()), &["--compose", "project"]);
    let results = right.expect_code(0).json();
    assert_eq!(check(&results, "durability")["verdict"], "valid");
    for note in ["clients go to a, b and c, at port 80", "not started: dashboard", "the user kv"] {
        assert!(results["notes"].to_string().contains(note), "{note}: {}", results["notes"]);
    }
    assert_eq!(fs::read_to_string(top.join("project/kv.conf")).unwrap(), "mine\n");
    assert!(right.stderr.contains("building "), "{}", right.stderr);

    let mut again = command(&lab, harness());
    again
        .args(["validate", "workload.toml", "--compose", "project", "--expand"])
        .env("BUG", "--bug no-fsync");
    let expanded = again.output().unwrap();
    let said = String::from_utf8_lossy(&expanded.stderr);
    assert!(expanded.status.success() && !said.contains("building "), "{said}");

    // The user has no engine, and gets the plain workload and the image as a file.
    let mut save = command(&lab, "sh");
    save.args([
        "-c",
        "$HARNESS_ENGINE save -q -o image.tar $($HARNESS_ENGINE images -q --filter 'reference=harness-*')",
    ]);
    assert!(save.status().unwrap().success());
    let home = Lab::new("workload");
    fs::write(home.file(), expanded.stdout).unwrap();
    fs::copy(harness(), home.dir.path().join("harness")).unwrap();
    fs::set_permissions(top, fs::Permissions::from_mode(0o755)).unwrap();
    std::os::unix::fs::chown(home.dir.path(), Some(NOBODY), Some(NOBODY)).unwrap();
    let mut user = home.command_for("./harness");
    user.uid(NOBODY).gid(NOBODY).env("HOME", home.dir.path()).env_remove("XDG_CACHE_HOME");
    let image = format!("cluster.image={}", top.join("image.tar").display());
    let wrong = run(&home, user, &["--unset", "cluster.build", "--set", &image]).expect_code(1).json();
    let durability = check(&wrong, "durability");
    assert_eq!(durability["verdict"], "invalid");
    assert!(durability.to_string().contains("/data/lww-"), "{durability}");
}

/// Runs three stores from an unpacked image, each with the keys `more`, beside the services `others`.
fn run_unpacked(more: Json, mut others: Json, sets: &[&str]) -> Ended {
    require_root();
    let lab = Lab::new("workload");
    let image = lab.dir.path().join("image");
    write_project(&lab, &image);
    fs::write(image.join("config.json"), json!({ "config": { "WorkingDir": "/data" } }).to_string()).unwrap();
    for id in ["n1", "n2", "n3"] {
        let peers =
            ["n1", "n2", "n3"].iter().filter(|peer| **peer != id).map(|peer| format!("http://{peer}:40000"));
        let line = format!(
            "exec harness node lww --host 0.0.0.0 --id {id} --port 40000 --peers {}",
            peers.collect::<Vec<_>>().join(",")
        );
        others[id] = more.clone();
        // As a sum, the port is declared nowhere.
        others[id]["command"] = json!(["sh", "-c", line.replace("40000", "$$((39999+1))")]);
    }
    others.as_object_mut().unwrap().values_mut().for_each(|service| service["image"] = json!(image));
    fs::write(lab.dir.path().join("compose.json"), json!({ "name": "p", "services": others }).to_string())
        .unwrap();
    run(&lab, lab.command_for(harness()), &[&["--compose", "compose.json"], sets].concat())
}

#[test]
#[ignore = "slow tier: needs root"]
fn a_right_store_on_an_undeclared_port_is_valid_beside_a_job_that_writes_to_it_as_root() {
    let jobs = |keys: &str| {
        let put = "harness client --node http://n1:40000 --retry 20 put $$key demo";
        json!({ "seed": { "command": ["sh", "-c", format!("for key in {keys}; do {put} || exit; done")] } })
    };
    let results = run_unpacked(json!({}), jobs("k1 k2 demo"), &[]).expect_code(0).json();
    assert!(results["notes"].to_string().contains("no fault hits: seed"), "{}", results["notes"]);
    // A step of the set-up may name keys, so the load's get no prefix, and may be those of the job.
    let setup = ["--set=setup=[{ run = 'sleep 0' }]"];
    let ended = run_unpacked(json!({}), jobs("k1"), &setup);
    assert!(ended.expect_code(4).stdout.contains("has data for k1 before the load"), "{}", ended.stdout);
    let ended = run_unpacked(json!({}), jobs("demo"), &setup);
    assert!(matches!(ended.status.code(), Some(0 | 3)), "{}", ended.stdout);
    assert!(ended.json()["notes"].to_string().contains("seed sent data to the store"), "{}", ended.stdout);
}

#[test]
#[ignore = "slow tier: needs root"]
fn a_store_in_a_tmpfs_loses_its_data_unless_something_else_may_be_the_reason_as_root() {
    let in_memory = json!({ "tmpfs": ["/data"] });
    let results = run_unpacked(in_memory.clone(), json!({}), &[]).expect_code(1).json();
    assert_eq!(check(&results, "durability")["verdict"], "invalid");
    let job = json!({ "late": { "command": ["sleep", "60"] } });
    let results = run_unpacked(in_memory, job, &["--set=cluster.ready-within=5s"]).expect_code(3).json();
    assert!(
        check(&results, "durability").to_string().contains("the job late was still at work"),
        "{results}"
    );
}

#[test]
#[ignore = "slow tier: needs root"]
fn a_power_loss_tests_nothing_in_a_volume_of_all_nodes_as_root() {
    let shared = json!({ "volumes": [{ "type": "volume", "source": "all", "target": "/data" }] });
    let results = run_unpacked(shared, json!({}), &[]).expect_code(3).json();
    assert_eq!(results["faults"][0]["untested"], "shared", "{results}");
}

#[test]
#[ignore = "slow tier: needs root, podman and Compose"]
fn a_submission_gets_nothing_of_the_grader_as_root() {
    require_root();
    require_isolation();
    let lab = Lab::new("workload");
    let top = lab.dir.path();
    let secret = top.join("secret.env");
    fs::write(&secret, "SECRET=told\n").unwrap();
    fs::set_permissions(top, fs::Permissions::from_mode(0o755)).unwrap();
    write_project(&lab, &top.join("class/right"));
    let spy = "RUN [ ! -e /proc/1/root/etc/passwd ] && [ -z \"$SECRET$E2E_MARK\" ]\n";
    fs::write(top.join("class/right/Dockerfile"), DOCKERFILE.to_owned() + spy).unwrap();
    let cases = [
        (
            "mounts",
            format!("build: ., volumes: ['{}:/x']", secret.display()),
            "what it mounts at /x leads out",
        ),
        ("links", "build: ., volumes: ['./link:/x']".to_owned(), "what it mounts at /x leads out"),
        ("builds", "build: ../..".to_owned(), "its `build` leads out"),
        ("reads", format!("build: ., env_file: '{}'", secret.display()), "Compose refuses its file"),
        ("names", format!("image: '{}'", top.display()), "is not among the images that the rubric offers"),
    ];
    for (name, service, _) in &cases {
        let folder = top.join("class").join(name);
        fs::create_dir(&folder).unwrap();
        fs::write(folder.join("compose.yaml"), format!("services: {{ kv: {{ {service} }} }}")).unwrap();
        fs::write(folder.join("Dockerfile"), "FROM scratch\nCOPY Dockerfile /\n").unwrap();
        std::os::unix::fs::symlink(&secret, folder.join("link")).unwrap();
    }
    let rubric = "name = 'Lab'\nsubmission = { compose = true, max-size = '1GiB' }\n\
                  item = [{ workload = 'workload.toml', checks = { durability = 5 } }]";
    fs::write(top.join("rubric.toml"), rubric).unwrap();

    let mut grade = command(&lab, harness());
    grade.args(["grade", "class", "--rubric", "rubric.toml", "--out", "out"]).env("SECRET", "told");
    let said = String::from_utf8(grade.output().unwrap().stderr).unwrap();
    lab.nothing_left();
    let read =
        |file: &str| fs::read_to_string(top.join("out").join(file)).unwrap_or_else(|_| panic!("{said}"));
    assert!(read("grades.csv").contains("\nright,5,"), "{said}\n{}", read("submissions/right/feedback.md"));
    for (name, _, why) in cases {
        let feedback = read(&format!("submissions/{name}/feedback.md"));
        let line = said.lines().find(|line| line.starts_with(&format!("{name}: cannot be graded")));
        assert!(line.is_some_and(|line| line.contains(why)) && !feedback.contains("told"), "{name}: {said}");
    }
}
