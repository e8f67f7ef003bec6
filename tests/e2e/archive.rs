//! The release archive, used as somebody who has downloaded it would.

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, chown};
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::Command;

use serde_json::Value as Json;

/// The user and group `nobody`.
const NOBODY: u32 = 65534;

/// Whether a 64-bit ELF file asks for a dynamic loader.
fn has_interpreter(elf: &[u8]) -> bool {
    let number = |at: usize, bytes: usize| {
        elf[at..at + bytes].iter().rev().fold(0, |sum, byte| sum << 8 | usize::from(*byte))
    };
    let (table, size, count) = (number(0x20, 8), number(0x36, 2), number(0x38, 2));
    (0..count).any(|header| number(table + header * size, 4) == libc::PT_INTERP as usize)
}

#[test]
#[ignore = "slow tier: needs the archive that HARNESS_ARCHIVE names"]
fn an_ordinary_user_unpacks_it_and_runs_the_main_job() {
    let archive =
        PathBuf::from(std::env::var_os("HARNESS_ARCHIVE").expect("`.ci/slow` sets HARNESS_ARCHIVE"));
    let mut checksum = Command::new("sha256sum");
    checksum
        .arg("--check")
        .arg(format!("{}.sha256", archive.display()))
        .current_dir(archive.parent().unwrap());
    assert!(checksum.status().unwrap().success());

    let folder = tempfile::tempdir().unwrap();
    fs::set_permissions(folder.path(), fs::Permissions::from_mode(0o755)).unwrap();
    tar::Archive::new(flate2::read::GzDecoder::new(fs::File::open(&archive).unwrap()))
        .unpack(&folder)
        .unwrap();
    let root = folder.path().join(archive.file_name().unwrap().to_str().unwrap().trim_end_matches(".tar.gz"));
    for file in [
        "LICENSE-APACHE",
        "LICENSE-MIT",
        "share/licenses/harness/crates.txt",
        "share/man/man1/harness.1",
        "share/man/man1/harness-run.1",
        "share/bash-completion/completions/harness",
        "share/zsh/site-functions/_harness",
        "share/fish/vendor_completions.d/harness.fish",
    ] {
        assert!(fs::metadata(root.join(file)).is_ok_and(|file| file.len() > 100), "{file}");
    }
    let binary = root.join("bin/harness");
    assert!(has_interpreter(&fs::read("/bin/sh").unwrap()) && !has_interpreter(&fs::read(&binary).unwrap()));

    let home = folder.path().join("home");
    fs::create_dir(&home).unwrap();
    let mut run = Command::new(&binary);
    run.args(["run", "workloads/outage.toml", "--json"]).env_clear().current_dir(&home);
    if nix::unistd::geteuid().is_root() {
        chown(&home, Some(NOBODY), Some(NOBODY)).unwrap();
        run.uid(NOBODY).gid(NOBODY);
    }
    let ended = run.output().unwrap();
    let said = String::from_utf8_lossy(&ended.stderr);
    assert!(ended.status.success() && said.contains("using the built-in outage"), "{}: {said}", ended.status);
    let results: Json = serde_json::from_slice(&ended.stdout).unwrap();
    assert_eq!(results["verdict"], "valid");
    assert_eq!(results["versions"]["commit"].as_str().unwrap_or_default(), env!("HARNESS_COMMIT"));
    assert!(home.join("results/outage/latest/report.html").is_file());
}
