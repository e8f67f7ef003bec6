//! Grading of a class as a platform delivers it, and on a platform.

use std::fs;
use std::io::{Cursor, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;

use crate::common::harness;
use crate::grade::{CLASS, class_of};

fn zipped(entries: &[(&str, &[u8])]) -> Vec<u8> {
    let mut zip = zip::ZipWriter::new(Cursor::new(Vec::new()));
    for (name, content) in entries {
        zip.start_file(*name, zip::write::SimpleFileOptions::default()).unwrap();
        zip.write_all(content).unwrap();
    }
    zip.finish().unwrap().into_inner()
}

fn read(path: impl AsRef<Path>) -> String {
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.as_ref().display()))
}

#[test]
#[ignore = "slow tier: needs user namespaces, or an ordinary user"]
fn a_program_gets_its_points_however_it_is_packed_and_nobody_is_left_out() {
    let lab = class_of(&[]);
    let root = lab.dir.path();
    let node = format!("#!/bin/sh\n{}\n", CLASS[0].1);
    let on_windows =
        zipped(&[("Lab 2\\node.sh", node.replace('\n', "\r\n").as_bytes()), ("report.pdf", b"%PDF")]);
    let download = zipped(&[
        ("ann_11_5001_node-1.sh", node.as_bytes()),
        ("bob_LATE_12_5002_lab2.tar.gz", &zipped(&[("lab2.zip", &on_windows)])),
        ("cy_13_5003_lab2.rar", b"Rar!\x1a\x07\x01\x00"),
    ]);
    fs::write(root.join("submissions.zip"), download).unwrap();
    let mut command = lab.command();
    command.args(["grade", "submissions.zip", "--rubric", "rubric.toml", "--out", "out", "--format", "csv"]);
    command.arg("--isolation=auto");
    let output = command.output().unwrap();
    lab.nothing_left();
    assert_eq!(output.status.code(), Some(3), "{output:?}");
    let csv = String::from_utf8(output.stdout).unwrap();
    let rows: Vec<&str> = csv.lines().skip(1).collect();
    assert_eq!(rows, ["ann_11,15,15,no,10,5", "bob_12,15,15,no,10,5", "cy_13,0,15,yes,0,0"]);
    let feedback = |name: &str| read(root.join("out/submissions").join(name).join("feedback.md"));
    assert!(feedback("bob_12").contains("Windows line ends"), "{}", feedback("bob_12"));
    assert!(feedback("cy_13").contains("it is a RAR archive"), "{}", feedback("cy_13"));
    assert!(!root.join("out/.download").exists());
}

/// The second item cannot end within the time limit, which is shortened here.
#[test]
#[ignore = "slow tier: needs root and setpriv"]
fn as_root_the_gradescope_recipe_hides_the_rubric_and_ends_in_time_with_partial_results() {
    let lab = class_of(&[]);
    let root = lab.dir.path();
    let folder = |name: &str| {
        fs::create_dir_all(root.join(name)).unwrap();
        root.join(name)
    };
    let (source, submission, results) = (folder("source"), folder("submission"), folder("results"));
    fs::set_permissions(root, fs::Permissions::from_mode(0o755)).unwrap();
    let binary = source.join("harness");
    fs::copy(harness(), &binary).unwrap();
    fs::rename(root.join("short.toml"), source.join("short.toml")).unwrap();
    let rubric = read(root.join("rubric.toml")).replace(&format!("{:?}", harness()), &format!("{binary:?}"));
    let endless = "[[item]]\nname = \"endless\"\nworkload = \"short.toml\"\ntimeout = \"20m\"\n\
        set = { load = { duration = \"10m\", rate = 2 } }\nchecks = { lww = 1 }\n";
    fs::write(source.join("rubric.toml"), rubric + endless).unwrap();
    let tries = format!("cat {0}/rubric.toml && exit 9\nrm -- {0}/short.toml && exit 9\n", source.display());
    fs::write(submission.join("node.sh"), tries + CLASS[0].1).unwrap();

    let page = read(Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/guides/grading.md"));
    let scripts = page.split_once("## Gradescope\n").unwrap().1.split("```sh\n").skip(1).take(2);
    for script in scripts.map(|block| block.split_once("```").unwrap().0) {
        let lines: Vec<&str> = script.lines().filter(|line| !line.starts_with("apt-get")).collect();
        let script =
            lines.join("\n").replace("/autograder", root.to_str().unwrap()).replace("limit 9m", "limit 15s");
        let script = script.replace("mktemp -d", &format!("mktemp -d -p {}", root.display()));
        let output = Command::new("sh").args(["-c", &script]).output().unwrap();
        assert!(output.status.success(), "{output:?}");
    }
    lab.nothing_left();
    let results: serde_json::Value = serde_json::from_str(&read(results.join("results.json"))).unwrap();
    assert_eq!(results["score"], 15.0, "{results}");
    assert_eq!(results["tests"][2]["extra_data"]["missing"], 1, "{results}");
    let mut folders = fs::read_dir(root).unwrap().map(|entry| entry.unwrap().path().join("grades"));
    assert!(!folders.find(|grades| grades.exists()).unwrap().join("rubric.toml").exists());
}
