//! Programs of submissions are isolated, and never root of this machine, whatever the grader's umask, temporary directory
//! and user namespace are. Where that is impossible, it is said before anything of a submission runs.

use std::os::unix::fs::PermissionsExt as _;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, Output};

use nix::sched::{CloneFlags, unshare};
use nix::sys::stat::{Mode, umask};

use crate::grade::{CLASS, class_of, grade_by};
use crate::jail::{NOBODY, require_isolation, require_root};
use crate::support::Lab;

/// Fails for root of this machine, by whichever id, and for everybody who sees the rubric.
const CHECK: &str = "id; [ ! -O /etc/passwd ] && [ ! -e RUBRIC ] && [ -r /etc/hosts ] || exit 9";

/// A class with one submission, whose build and nodes fail if they are not isolated.
fn class() -> Lab {
    let lab = class_of(&[("ann", "")]);
    let root = lab.dir.path();
    std::fs::set_permissions(root, std::fs::Permissions::from_mode(0o755)).unwrap();
    let check = CHECK.replace("RUBRIC", &root.join("rubric.toml").display().to_string());
    std::fs::write(root.join("class/ann/build.sh"), format!("{check}\necho > built")).unwrap();
    let node = format!("{check}\n[ -e built ] || exit 8\n{}", CLASS[0].1);
    std::fs::write(root.join("class/ann/node.sh"), node).unwrap();
    let rubric = std::fs::read_to_string(root.join("rubric.toml")).unwrap();
    let build = "build = \"sh build.sh\"\nrequires";
    std::fs::write(root.join("rubric.toml"), rubric.replace("requires", build)).unwrap();
    lab
}

/// A temporary directory with this mode.
fn temporary(lab: &Lab, mode: u32) -> std::path::PathBuf {
    let folder = lab.dir.path().join("temporary");
    std::fs::create_dir(&folder).unwrap();
    std::fs::set_permissions(&folder, std::fs::Permissions::from_mode(mode)).unwrap();
    folder
}

fn give_away(folder: &Path) {
    let owner = format!("{NOBODY}:{NOBODY}");
    assert!(Command::new("chown").args(["-R", &owner]).arg(folder).status().unwrap().success());
}

fn said(output: &Output) -> String {
    format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr))
}

fn expect_isolated(lab: &Lab, output: &Output) {
    let read =
        |file: &str| std::fs::read_to_string(lab.dir.path().join("out").join(file)).unwrap_or_default();
    let (csv, feedback, said) = (read("grades.csv"), read("submissions/ann/feedback.md"), said(output));
    assert!(csv.lines().any(|line| line.starts_with("ann,15,")), "{csv}\n{feedback}\n{said}");
    let words = said.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(words.contains("Nodes were isolated from your files, processes and network."), "{said}");
    assert!(!said.contains("solation is missing") && !said.contains("solation was missing"), "{said}");
    assert!(!read("index.html").contains("solation was missing"));
}

fn expect_refused(lab: &Lab, output: &Output, why: &str) {
    let said = said(output);
    assert_eq!(output.status.code(), Some(4), "{said}");
    assert!(said.contains(why), "{said}");
    assert!(!lab.dir.path().join("out").exists(), "nothing was begun");
}

/// Enters a user namespace with a single user, root, as `unshare --user --map-root-user` does.
fn become_only_user(command: &mut Command, user: u32) {
    command.uid(user).gid(user);
    let map = format!("0 {user} 1");
    let enter = move || {
        // After a change of the user, these files would otherwise belong to root.
        nix::sys::prctl::set_dumpable(true)?;
        unshare(CloneFlags::CLONE_NEWUSER)?;
        std::fs::write("/proc/self/setgroups", "deny")?;
        std::fs::write("/proc/self/uid_map", &map)?;
        std::fs::write("/proc/self/gid_map", &map)
    };
    // SAFETY: it makes only system calls.
    unsafe { command.pre_exec(enter) };
}

#[test]
#[ignore = "slow tier: needs namespaces"]
fn a_strict_umask_does_not_make_programs_root() {
    require_isolation();
    let lab = class();
    let output = grade_by(&lab, "out", &["--require-isolation"], |command| {
        // SAFETY: umask(2) is async-signal-safe.
        unsafe {
            command.pre_exec(|| {
                umask(Mode::from_bits_truncate(0o077));
                Ok(())
            });
        }
    });
    expect_isolated(&lab, &output);
}

#[test]
#[ignore = "slow tier: needs root"]
fn closed_folders_do_not_make_programs_root() {
    require_isolation();
    require_root();
    // Everything is in the home of somebody else, and root's temporary directory is its own.
    let lab = class();
    give_away(lab.dir.path());
    std::fs::set_permissions(lab.dir.path(), std::fs::Permissions::from_mode(0o700)).unwrap();
    let temporary = temporary(&lab, 0o700);
    let output = grade_by(&lab, "out", &[], |command| {
        command.env("TMPDIR", &temporary);
    });
    expect_isolated(&lab, &output);
}

#[test]
#[ignore = "slow tier: needs namespaces"]
fn others_cannot_prevent_isolation_by_files_in_the_temporary_directory() {
    require_isolation();
    let lab = class();
    let temporary = temporary(&lab, 0o1777);
    let output = grade_by(&lab, "out", &[], |command| {
        for process in std::process::id()..std::process::id() + 6000 {
            for name in [format!("harness-probe-{process}"), format!("harness-probe-{process}-0")] {
                let _ = std::fs::create_dir(temporary.join(name));
            }
        }
        command.env("TMPDIR", &temporary);
    });
    expect_isolated(&lab, &output);
}

#[test]
fn nothing_runs_if_isolation_cannot_be_tested() {
    let lab = class();
    let output = grade_by(&lab, "out", &[], |command| {
        command.env("TMPDIR", lab.dir.path().join("missing"));
    });
    expect_refused(&lab, &output, "the isolation of programs cannot be tested");
}

#[test]
#[ignore = "slow tier: needs root"]
fn programs_are_isolated_in_a_namespace_with_a_single_user() {
    require_isolation();
    require_root();
    let lab = class();
    give_away(lab.dir.path());
    let output = grade_by(&lab, "out", &["--require-isolation"], |command| become_only_user(command, NOBODY));
    expect_isolated(&lab, &output);
}

#[test]
#[ignore = "slow tier: needs root"]
fn nothing_runs_as_root_of_the_machine_in_a_namespace_with_a_single_user() {
    require_isolation();
    require_root();
    let lab = class();
    let output = grade_by(&lab, "out", &[], |command| become_only_user(command, 0));
    expect_refused(&lab, &output, "would be root of this machine");

    let mut command = lab.command();
    become_only_user(&mut command, 0);
    let output = command.args(["run", "short.toml", "--results", "out", "--isolation", "full"]).output();
    expect_refused(&lab, &output.unwrap(), "would be root of this machine");
}

#[test]
#[ignore = "slow tier: needs root"]
fn missing_isolation_is_said_before_and_after_grading() {
    require_isolation();
    require_root();
    let lab = class_of(&[("ann", CLASS[0].1)]);
    std::fs::set_permissions(lab.dir.path(), std::fs::Permissions::from_mode(0o755)).unwrap();
    give_away(lab.dir.path());
    let output = grade_by(&lab, "out", &["--quiet"], |command| {
        become_only_user(command, NOBODY);
        // SAFETY: it makes only system calls.
        unsafe { command.pre_exec(|| std::fs::write("/proc/sys/user/max_user_namespaces", "0")) };
    });
    let (before, after) = (String::from_utf8_lossy(&output.stderr), String::from_utf8_lossy(&output.stdout));
    assert!(before.contains("warning: isolation is missing: ipc, mount, pid, user not in force"), "{before}");
    assert!(before.contains("nodes and builds can read your files and other submissions"), "{before}");
    let missing = "Isolation was missing: nodes were not isolated from your files";
    assert!(after.contains(missing), "{after}\n{before}");
    let page = std::fs::read_to_string(lab.dir.path().join("out/index.html")).unwrap();
    assert!(page.contains(missing), "{page}");
}
