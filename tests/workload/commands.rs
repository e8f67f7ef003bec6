//! The commands that read workloads, as the manual shows them.

use std::path::{Path, PathBuf};
use std::process::Command;

use clap::Parser as _;

/// The documentation and the README.
fn pages() -> impl Iterator<Item = PathBuf> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR"));
    let docs = std::fs::read_dir(folder.join("docs")).unwrap().map(|entry| entry.unwrap().path());
    let within = |path: PathBuf| {
        let inner = std::fs::read_dir(&path).into_iter().flatten();
        inner.map(|entry| entry.unwrap().path()).chain([path])
    };
    let pages = docs.flat_map(within).filter(|path| path.extension().is_some_and(|kind| kind == "md"));
    pages.chain([folder.join("README.md")])
}

/// A page's shell commands that use a shipped workload, without the program name.
fn documented_commands(page: &str) -> Vec<String> {
    let text = page.replace("\\\n", " ").replace('`', "\n");
    let lines = text.lines().map(str::trim);
    let meant = lines.filter_map(|line| {
        let line = line.strip_prefix("cargo run -- ").or_else(|| line.strip_prefix("harness "))?;
        ["run ", "try ", "lab "].into_iter().find_map(|command| line.strip_prefix(command))
    });
    // Other files are the reader's own.
    let is_shipped = |first: &str| {
        first.starts_with("workloads/") || !(first.starts_with('-') || first.ends_with(".toml"))
    };
    meant.filter(|rest| rest.split(' ').next().is_some_and(is_shipped)).map(str::to_owned).collect()
}

#[test]
fn the_commands_in_the_documentation_fit_the_shipped_workloads() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR"));
    // Validation looks for the programs that a workload starts, but does not run them.
    let programs = tempfile::tempdir().unwrap();
    for program in ["python3", "redis-server", "etcd", "psql"] {
        std::os::unix::fs::symlink("/bin/sh", programs.path().join(program)).unwrap();
    }
    let path = format!("{}:{}", programs.path().display(), std::env::var("PATH").unwrap());
    let mut checked = 0;
    for page in pages() {
        for command in documented_commands(&std::fs::read_to_string(&page).unwrap()) {
            // Flags of `run` and `try` that do not change the workload, and user-supplied files.
            let flags = [
                "--isolation full",
                "--fail-fast",
                "--simulate",
                "--confidence 99%",
                "--compose compose.yaml",
                "--write my.toml",
                "--protocol my.toml",
                "--protocol path/to/chat.toml",
            ];
            let plain = flags.iter().fold(command.clone(), |command, flag| command.replace(flag, ""));
            // The user-supplied program must exist.
            let own = |word: &str| match word.split_once(".py") {
                Some((_, rest)) => format!("tests/nodes/first_try.py{rest}"),
                None => word.to_owned(),
            };
            let plain = plain.split(' ').map(own).collect::<Vec<_>>().join(" ");
            let output = Command::new("sh")
                .current_dir(folder)
                .env("PATH", &path)
                .args(["-c", &format!("{:?} validate {plain}", env!("CARGO_BIN_EXE_harness"))])
                .output()
                .unwrap();
            let said = String::from_utf8_lossy(&output.stderr);
            assert!(output.status.success(), "{}: {command}\n{said}", page.display());
            checked += 1;
        }
    }
    assert!(checked > 30, "found only {checked} commands");
}

#[test]
fn the_commands_in_the_documentation_have_flags_that_exist() {
    let mut checked = 0;
    for page in pages() {
        let text = std::fs::read_to_string(&page).unwrap().replace("\\\n", " ");
        // Not a synopsis with `[--flag]`.
        for line in text.lines().filter(|line| !line.contains(" [--")) {
            let line = line.trim().trim_start_matches("$ ").replace("cargo run --", "harness");
            if !line.starts_with("harness ") {
                continue;
            }
            let words = shell_words::split(&line.replace("$SLURM_ARRAY_TASK_ID", "1")).unwrap();
            let parsed = harness::cli::Cli::try_parse_from(
                words.iter().take_while(|word| !["||", ">"].contains(&word.as_str())),
            );
            assert!(parsed.is_ok(), "{}: {line}\n{}", page.display(), parsed.unwrap_err());
            checked += 1;
        }
    }
    assert!(checked > 40, "found only {checked} commands");
}

#[test]
fn the_command_line_validates_and_shows_the_schedule() {
    let harness = env!("CARGO_BIN_EXE_harness");
    let folder = env!("CARGO_MANIFEST_DIR");
    let run =
        |arguments: &[&str]| Command::new(harness).current_dir(folder).args(arguments).output().unwrap();

    let output = run(&["validate", "--schedule", "--seed", "7", "workloads/outage.toml"]);
    assert_eq!(output.status.code(), Some(0));
    insta::assert_snapshot!("validate_schedule", String::from_utf8(output.stdout).unwrap());

    let output = run(&["validate", "workloads/outage.toml", "workloads/outge.toml"]);
    assert_eq!(output.status.code(), Some(2));
    assert!(String::from_utf8(output.stdout).unwrap().starts_with("ok workloads/outage.toml: outage"));
    let stderr = String::from_utf8(output.stderr).unwrap();
    assert!(stderr.contains("did you mean `workloads/outage.toml`?"), "{stderr}");
    assert!(!stderr.contains('\u{1b}'));

    let output = run(&["validate", "workloads/protocols/pubsub.toml"]);
    assert_eq!(output.status.code(), Some(0));
    let stdout = String::from_utf8(output.stdout).unwrap();
    assert_eq!(
        stdout,
        "ok workloads/protocols/pubsub.toml: protocol pubsub over line: publish, history, subscribe, status, ready\n"
    );
    let wrong = tempfile::Builder::new().suffix(".toml").tempfile().unwrap();
    std::fs::write(wrong.path(), "transport = \"stdio\"\ndelivr = 'x'\n[broadcast]\nline = 'y'\n").unwrap();
    let output = run(&["validate", wrong.path().to_str().unwrap()]);
    assert_eq!(output.status.code(), Some(2));
    let stderr = String::from_utf8(output.stderr).unwrap();
    for part in ["unknown key `delivr` at the top level\n", ":2:1\n", "^ did you mean `deliver`?\n"] {
        assert!(stderr.contains(part), "{stderr}");
    }

    let output = run(&["schema"]);
    assert_eq!(output.status.code(), Some(0));
    let printed: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(printed, workload::schema::schema());
}
