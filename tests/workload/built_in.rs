//! The binary outside a checkout: built-in files by name and by path, `list`, `init`, completions and the version.

use std::fs;
use std::path::Path;
use std::process::Command;

use config::built_in;
use workload::{Overrides, PlainWorkload, Workload};

/// The exit code, standard output and standard error of the binary, run in `folder`.
fn run(folder: &Path, words: &str) -> (i32, String, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_harness"));
    let output = command.args(words.split(' ')).current_dir(folder).output().unwrap();
    let text = |bytes: Vec<u8>| String::from_utf8(bytes).unwrap();
    (output.status.code().unwrap(), text(output.stdout), text(output.stderr))
}

/// The files that `harness validate` accepts for these arguments, and its notes.
fn validated(folder: &Path, words: &str) -> (Vec<String>, String) {
    let (code, out, notes) = run(folder, &format!("validate {words}"));
    assert_eq!(code, 0, "{words}: {notes}");
    let files = out.lines().filter_map(|line| Some(line.strip_prefix("ok ")?.split_once(": ")?.0.to_owned()));
    (files.collect(), notes)
}

#[test]
fn every_shipped_file_is_built_in_as_it_is() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    for (name, text) in built_in::FILES {
        assert_eq!(fs::read_to_string(root.join(built_in::path(name))).unwrap(), *text, "{name}");
    }
    for path in super::shipped() {
        let is_it = |(name, _): (&str, &str)| path.ends_with(built_in::path(name));
        assert!(built_in::workloads().any(is_it), "{}", path.display());
    }
}

#[test]
fn names_work_in_an_empty_folder() {
    let folder = tempfile::tempdir().unwrap();
    let validated = |words| validated(folder.path(), words);
    assert_eq!(validated("outage"), (vec!["workloads/outage.toml".to_owned()], String::new()));
    assert_eq!(validated("lab2/outage").0, ["workloads/lab2/outage.toml"]);
    assert_eq!(validated("lab2").0.len(), 16);
    assert_eq!(validated("quorum/lab").0.len(), 23);
    assert_eq!(validated("quorum/exercise1").0.len(), 1);
    assert_eq!(validated("rubrics").0.len(), built_in::within("rubrics/").count());
    assert_eq!(
        validated("short isis-chat").0,
        ["workloads/rubrics/short.toml", "workloads/protocols/isis-chat.toml"]
    );
    assert_eq!(validated("protocols").0.len(), built_in::within(built_in::PROTOCOLS).count());
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0);
}

#[test]
fn a_missing_path_below_workloads_falls_back_and_says_so() {
    let folder = tempfile::tempdir().unwrap();
    let (files, note) = validated(folder.path(), "workloads/outage.toml");
    assert_eq!(files, ["workloads/outage.toml"]);
    assert_eq!(note, "note: there is no file workloads/outage.toml here; using the built-in outage\n");
    for (path, count) in
        [("./workloads/lab2/delay.toml", 1), ("workloads/lab2/*.toml", 16), ("workloads/lab2/", 16)]
    {
        let (files, note) = validated(folder.path(), path);
        assert!(files.len() == count && note.contains("using the built-in lab2"), "{path}: {files:?} {note}");
    }
    let (code, out, _) = run(folder.path(), "validate outage --protocol workloads/protocols/lab2.toml");
    assert!(code == 0 && out.contains("using the built-in protocol lab2"), "{out}");
}

/// A built-in workload tests the bundled node, so taking it for the user's own would give a false `valid`.
#[test]
fn nothing_stands_in_for_a_file_that_the_user_has_or_means() {
    let folder = tempfile::tempdir().unwrap();
    let here = folder.path();
    for missing in ["elsewhere/workloads/outage.toml", "outage.toml", "../workloads/outage.toml"] {
        let (code, _, error) = run(here, &format!("validate {missing}"));
        assert!(code == 2 && error.contains("there is no such file"), "{missing}: {error}");
    }
    fs::create_dir_all(here.join("workloads/lab2")).unwrap();
    std::os::unix::fs::symlink("gone", here.join("workloads/pause.toml")).unwrap();
    assert_eq!(run(here, "validate workloads/pause.toml").0, 2);
    assert_eq!(run(here, "validate pause").0, 2);

    fs::write(here.join("delay.toml"), super::BASE).unwrap();
    assert_eq!(validated(here, "delay").0, ["delay.toml"]);
    fs::write(here.join("workloads/outage.toml"), super::BASE).unwrap();
    assert!(run(here, "validate outage").1.starts_with("ok workloads/outage.toml: base: "));
    fs::write(here.join("workloads/lab2/mine.toml"), super::BASE).unwrap();
    assert_eq!(validated(here, "lab2").0, ["workloads/lab2/mine.toml"]);
    fs::create_dir(here.join("pubsub")).unwrap();
    assert_eq!(
        validated(here, "pubsub").1,
        "note: using the built-in pubsub, not the files in the folder pubsub\n"
    );
}

#[test]
fn a_rubric_or_protocol_of_the_same_name_does_not_hide_workloads() {
    let folder = tempfile::tempdir().unwrap();
    for other in ["rubrics/lab2", "protocols/lab2"] {
        fs::write(folder.path().join("lab2.toml"), built_in::text(other).unwrap()).unwrap();
        assert_eq!(validated(folder.path(), "lab2").0.len(), 16, "{other}");
    }
}

#[test]
fn a_misspelt_name_gets_the_nearest_one() {
    let folder = tempfile::tempdir().unwrap();
    for (words, near) in [
        ("run outgae", "outage"),
        ("run lab3", "lab2"),
        ("validate workloads/lab2/outge.toml", "lab2/outage"),
        ("grade . --rubric quorom", "quorum"),
    ] {
        let (code, _, error) = run(folder.path(), words);
        assert!(
            code == 2 && error.contains(&format!("did you mean the built-in `{near}`?")),
            "{words}: {error}"
        );
    }
}

#[test]
fn a_rubric_may_name_built_in_workloads() {
    let folder = tempfile::tempdir().unwrap();
    let rubric = "name = \"mine\"\n[submission]\nnode = \"sh {{ dir }}/run.sh\"\n\
                  [[item]]\nworkload = \"lab2/outage\"\nchecks = { convergence = 10 }\n";
    fs::write(folder.path().join("mine.toml"), rubric).unwrap();
    assert_eq!(validated(folder.path(), "mine.toml").0, ["mine.toml"]);
}

#[test]
fn the_list_has_every_name() {
    let folder = tempfile::tempdir().unwrap();
    let suites = run(folder.path(), "list").1;
    assert!(suites.lines().count() <= 24, "{suites}");
    for (name, _) in built_in::workloads() {
        assert!(suites.contains(name.split('/').next().unwrap()), "{name}");
    }
    let (code, list, _) = run(folder.path(), "list --all");
    assert_eq!(code, 0);
    for (name, _) in built_in::FILES {
        let name = name.trim_start_matches(built_in::PROTOCOLS).trim_start_matches(built_in::RUBRICS);
        assert!(list.contains(&format!(" {name} ")), "{name}");
    }
    let some = run(folder.path(), "list pubsub/").1;
    assert!(some.contains("pubsub/steady") && !some.contains("quorum"), "{some}");
    assert_eq!(run(folder.path(), "list nothing").0, 2);
}

#[test]
fn init_writes_workloads_for_the_starter_and_overwrites_nothing() {
    let pages = regex::Regex::new(r"docs/[\w/-]+\.md").unwrap();
    for (system, set, count) in [
        ("lab2", "lab2", 16),
        ("lab2-course", "lab2", 6),
        ("quorum", "quorum/lab", 23),
        ("broadcast", "broadcast/lab", 7),
        ("pubsub", "pubsub/lab", 10),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let (code, out, _) = run(folder.path(), &format!("init {system} new"));
        assert!(code == 0 && out.ends_with(&format!(" run {set}\n")), "{out}");
        let here = folder.path().join("new");
        // Python need not be installed here.
        let (files, _) = validated(&here, &format!("{set} --node cat"));
        assert_eq!(files.len(), count);
        for file in &files {
            let workload: toml::Table = fs::read_to_string(here.join(file)).unwrap().parse().unwrap();
            assert_eq!(workload["vars"]["node"].as_str(), Some("python3 node.py"), "{file}");
            let overrides = workload::Overrides { node: Some("cat".into()), ..Default::default() };
            let hints = workload::Workload::load(&here.join(file), &overrides).unwrap().hints;
            for page in pages.find_iter(&format!("{hints:?}")) {
                let text = fs::read_to_string(here.join(page.as_str())).unwrap();
                assert!(text.starts_with("# ") && !text.contains(".md)") && !text.contains(".md#"), "{text}");
            }
        }

        fs::write(here.join("node.py"), "mine").unwrap();
        fs::remove_file(here.join(&files[0])).unwrap();
        let (code, out, _) = run(&here, &format!("init {system}"));
        assert!(code == 0 && out.starts_with("kept  node.py, which exists\n"), "{out}");
        assert_eq!(out.matches("wrote ").count(), 1, "{out}");
        assert_eq!(fs::read_to_string(here.join("node.py")).unwrap(), "mine");
    }
}

#[test]
fn the_commands_that_init_prints_work_in_the_new_folder() {
    let folder = tempfile::tempdir().unwrap();
    std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_harness"), folder.path().join("harness")).unwrap();
    let shell =
        |script: &str| Command::new("sh").args(["-ec", script]).current_dir(&folder).output().unwrap();
    let said = String::from_utf8(shell("./harness init lab2 'my lab'").stdout).unwrap();
    let commands: Vec<&str> = said.lines().filter(|line| line.starts_with("    ")).collect();
    let help = shell(&format!("{}\n{} --help", commands[0], commands[2]));
    assert!(help.status.success(), "{said}");
}

#[test]
fn init_names_the_file_that_it_cannot_write() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("workloads"), "a file").unwrap();
    let (code, _, error) = run(folder.path(), "init lab2");
    assert!(code == 4 && error.starts_with("error: cannot write workloads/lab2/chaos.toml: "), "{error}");
}

#[test]
fn shells_and_man_learn_the_commands() {
    let folder = tempfile::tempdir().unwrap();
    for shell in ["bash", "zsh", "fish"] {
        let (code, script, _) = run(folder.path(), &format!("completions {shell}"));
        assert!(code == 0 && script.contains("selftest") && script.contains("fail-fast"), "{shell}");
    }
    assert_eq!(run(folder.path(), "man pages").0, 0);
    assert!(fs::read_to_string(folder.path().join("pages/harness-run.1")).unwrap().contains(r"\-\-repeat"));
}

#[test]
fn the_version_names_the_commit() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let commit = if root.join(".git").exists() { "[0-9a-f]{7}" } else { "[0-9a-f]{7}|unknown commit" };
    let expected = format!(r"^harness {} \(({commit})\)\n$", regex::escape(env!("CARGO_PKG_VERSION")));
    let version = run(root, "--version").1;
    assert!(regex::Regex::new(&expected).unwrap().is_match(&version), "{version}");
}

/// Its mark could not be looked up, as the file is nowhere on the disk.
#[test]
fn none_has_what_looks_like_a_secret() {
    for (name, text) in config::built_in::workloads().chain(config::built_in::within("parts/")) {
        assert_eq!(secrets::mask(text), text, "{name}");
    }
}

#[test]
fn the_command_line_prints_a_plain_workload() {
    let folder = tempfile::tempdir().unwrap();
    let request = "[[request]]\nat = '1s'\nnode = 'A'\nf = 'write'\nkey = 'k'\nvalue = 'word'\n";
    let text = format!("{}{request}[chaos]\nfaults = ['partition', 'delay']\nevery = '3s'\n", super::BASE);
    fs::write(folder.path().join("w.toml"), &text).unwrap();
    let validate = |words: &str| run(folder.path(), &format!("validate --expand {words}"));
    let (code, printed, _) = validate("--seed 7 w.toml");
    let overrides = Overrides { seed: Some(7), ..Overrides::default() };
    let workload = Workload::parse(&text, Path::new("w.toml"), &overrides).unwrap();
    assert_eq!((code, &printed), (0, &PlainWorkload::of(&workload).to_string()));
    assert!(
        printed.contains("\nseed = 7\n") && printed.contains("node = \"{{ harness }} node lww\""),
        "{printed}"
    );
    insta::assert_snapshot!(
        "plain",
        printed.split_once("\n[[fault]]").map(|(_, rest)| format!("[[fault]]{rest}")).unwrap()
    );

    for (arguments, said) in [
        ("w.toml w.toml", "one workload at a time"),
        ("protocols/lab2", "is not a workload"),
        ("quorum/exercise3", "--var"),
        (
            "w.toml --set=load.duration=99s --set=fault.0.every=10ms --set=chaos.every=100ms",
            "too long for a workload file",
        ),
    ] {
        let (code, printed, told) = validate(arguments);
        assert!(code == 2 && printed.is_empty() && told.contains(said), "{arguments:?}: {told}");
    }
}
