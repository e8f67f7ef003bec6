//! Short runs of the bundled nodes under special conditions.

use std::path::Path;
use std::process::Command;

use serde_json::Value as Json;

use crate::common::harness;

/// A command that runs three bundled nodes for a second in `folder`, with these lines in `[cluster]`.
fn run(folder: &Path, cluster: &str) -> Command {
    let text = format!(
        "name = 'Übung 1'\n[cluster]\nnodes = ['A', 'B', 'C']\nready-within = '60s'\n{cluster}\n\
         command = \"{{{{ harness }}}} node lww --id {{{{ id }}}} --port {{{{ port }}}} --peers {{{{ peer_urls }}}}\"\n\
         [client]\nprotocol = 'lab2'\n[load]\nduration = '1s'\n[checks]\navailability = 'reported'\n"
    );
    std::fs::write(folder.join("w.toml"), text).unwrap();
    let mut command = Command::new(harness());
    command.args(["run", "w.toml", "--seed=1", "--json"]).current_dir(folder);
    command
}

fn results(mut command: Command) -> Json {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{output:?}");
    serde_json::from_slice(&output.stdout).unwrap()
}

#[test]
fn a_fixed_leader_promises_no_election() {
    let folder = tempfile::tempdir().unwrap();
    let results = results(run(folder.path(), "leader = 'A'\nelect-within = '5s'"));
    let history = folder.path().join(results["folder"].as_str().unwrap()).join("history.jsonl");
    let history = std::fs::read_to_string(history).unwrap();
    assert!(history.contains("settle_within_ms") && !history.contains("elect_within_ms"));
}

/// Makes close_range(2) fail for the program and all that it starts, as on Linux before 5.9.
fn without_close_range(command: &mut Command) {
    use std::os::unix::process::CommandExt as _;

    let step = |code: u32, k, jf| libc::sock_filter { code: code as u16, jt: 0, jf, k };
    let mut steps = [
        step(libc::BPF_LD | libc::BPF_W | libc::BPF_ABS, 0, 0),
        step(libc::BPF_JMP | libc::BPF_JEQ | libc::BPF_K, libc::SYS_close_range as u32, 1),
        step(libc::BPF_RET | libc::BPF_K, libc::SECCOMP_RET_ERRNO | libc::ENOSYS as u32, 0),
        step(libc::BPF_RET | libc::BPF_K, libc::SECCOMP_RET_ALLOW, 0),
    ];
    // SAFETY: only system calls are made, and `program` points to steps that live until they return.
    unsafe {
        command.pre_exec(move || {
            nix::sys::prctl::set_no_new_privs()?;
            let program = libc::sock_fprog { len: steps.len() as u16, filter: steps.as_mut_ptr() };
            let done = libc::prctl(libc::PR_SET_SECCOMP, libc::SECCOMP_MODE_FILTER, &raw const program);
            Ok(nix::errno::Errno::result(done).map(drop)?)
        })
    };
}

#[test]
fn a_run_is_the_same_without_close_range() {
    let folder = tempfile::tempdir().unwrap();
    let cluster = "limits = { memory = '1GiB' }";
    let mut old = run(folder.path(), cluster);
    without_close_range(&mut old);
    let [old, new] = [old, run(folder.path(), cluster)].map(results);
    assert!(old["load"]["ok"].as_u64() > Some(0), "{old}");
    assert_eq!(old["isolation"], new["isolation"]);
}
