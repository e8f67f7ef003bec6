//! An assignment from its handout to the students' feedback.

use std::fs;
use std::path::Path;

use crate::grade::{CLASS, class_of, grade_by};
use crate::jail::require_isolation;
use crate::support::Lab;

fn read(lab: &Lab, file: &str) -> String {
    fs::read_to_string(lab.dir.path().join(file)).unwrap_or_else(|error| panic!("{file}: {error}"))
}

fn write(lab: &Lab, file: &str, text: &str) {
    let path = lab.dir.path().join(file);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(path, text).unwrap();
}

fn harness(lab: &Lab, line: &str, code: i32) -> String {
    let output = lab.command().args(line.split(' ')).output().unwrap();
    let said = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    assert_eq!(output.status.code(), Some(code), "{line}: {said}");
    said
}

fn files(folder: &Path) -> Vec<(String, Vec<u8>)> {
    let all = grade::tree::files(folder).unwrap().into_iter();
    histories::sorted(all.map(|(file, _)| (file.display().to_string(), fs::read(folder.join(file)).unwrap())))
}

#[test]
fn a_built_in_assignment_is_handed_out_as_its_folder_is() {
    let lab = Lab::new("assignment");
    for name in ["lab2-course", "broadcast"] {
        harness(&lab, &format!("init {name} built-in-{name}"), 0);
        harness(&lab, &format!("init {name} whole-{name} --with-rubric"), 0);
        harness(&lab, &format!("init whole-{name} own-{name}"), 0);
        let [built_in, own] =
            ["built-in", "own"].map(|it| files(&lab.dir.path().join(format!("{it}-{name}"))));
        assert!(built_in == own && own.iter().any(|(file, _)| file == "node.py"), "{name}");
    }
}

#[test]
fn a_handout_has_no_rubric_no_reference_and_no_hidden_item() {
    let lab = class_of(&[]);
    let rubric = "name = \"Own\"\nsubmission = { node = \"sh {{ dir }}/node.sh\" }\n\
        item = [{ workload = \"workloads/open.toml\", checks = { lww = 1 } },\n\
                { workload = \"hidden/secret.toml\", checks = { lww = 1 }, visible = false }]\n\
        reference = [{ name = \"right\", dir = \"docs/solution\", points = 2 }, { name = \"starter\", dir = \"starter\", points = 0 }]\n";
    write(&lab, "own/rubric.toml", rubric);
    write(&lab, "own/workloads/open.toml", &read(&lab, "short.toml"));
    write(
        &lab,
        "own/hidden/secret.toml",
        &format!("include = [\"../workloads/part.toml\"]\n{}", read(&lab, "short.toml")),
    );
    for file in [
        "README.md",
        "starter/node.sh",
        "starter/.DS_Store",
        "docs/solution/node.sh",
        "references/node.sh",
        "notes.txt",
        "workloads/results/secret/workload.toml",
        "workloads/part.toml",
    ] {
        write(&lab, &format!("own/{file}"), "");
    }
    std::os::unix::fs::symlink("../notes.txt", lab.dir.path().join("own/starter/link")).unwrap();
    assert!(harness(&lab, "init own handout", 2).contains("part.toml belongs to a hidden item"));
    fs::remove_file(lab.dir.path().join("own/workloads/part.toml")).unwrap();
    write(&lab, "own/hidden/secret.toml", &read(&lab, "short.toml"));
    harness(&lab, "validate own", 0);
    harness(&lab, "init own handout", 0);
    let names = Vec::from_iter(files(&lab.dir.path().join("handout")).into_iter().map(|(name, _)| name));
    assert_eq!(names, ["README.md", "node.sh", "workloads/open.toml"]);
    assert!(harness(&lab, "init own", 2).contains("has the assignment itself in it"));
    assert!(harness(&lab, "init quorom", 2).contains("did you mean `quorum`?"));
}

/// The class of `class_of`, graded in simulated time.
fn simulated(submissions: &[(&str, &str)]) -> Lab {
    require_isolation();
    let lab = class_of(submissions);
    write(&lab, "rubric.toml", &format!("time = \"simulated\"\n{}", read(&lab, "rubric.toml")));
    lab
}

#[test]
#[ignore = "slow tier: needs namespaces"]
fn a_simulated_grading_is_the_same_each_time_and_decisions_outlast_it() {
    let spy = format!("cat {{}}/rubric.toml && exit 1; {}", CLASS[0].1);
    let lab = simulated(&[("ann", ""), ("bob", CLASS[1].1), ("max", "")]);
    write(&lab, "class/ann/node.sh", &spy.replace("{}", &lab.dir.path().display().to_string()));
    let history = |out: &str| {
        grade_by(&lab, out, &[], |_| {});
        read(&lab, &format!("{out}/submissions/bob/runs/short-1/results/short/latest/history.jsonl"))
    };
    assert!(history("out") == history("a-folder-with-a-longer-name"));
    assert_eq!(read(&lab, "out/machine.csv").matches("files signals").count(), 2);
    assert_eq!(read(&lab, "out/machine.csv").matches(",simulated\r").count(), 2);
    assert!(
        read(&lab, "out/grades.csv").contains("\nann,15,15,no,10,5\r\nbob,10,15,no,10,0\r\nmax,0,15,yes,")
    );
    let simulation = read(&lab, "out/submissions/ann/runs/short-1/results/short/latest/simulation.json");
    assert!(!simulation.contains("rubric.toml") && !simulation.contains("/class"), "{simulation}");

    let decided = read(&lab, "out/review.csv").replace(",,,", ",2,an essay,")
        + "bob,,,-1.5,late\r\nann,short,lww,1,old\r\n";
    write(&lab, "out/decisions.csv", &decided);
    let again = grade_by(&lab, "out", &["--fresh"], |_| {});
    assert_eq!(again.status.code(), Some(0));
    assert!(String::from_utf8_lossy(&again.stdout).contains("ann: lww in short needs no review"));
    assert!(
        read(&lab, "out/grades.csv")
            .contains("\nann,15,15,no,10,5,0\r\nbob,8.5,15,no,10,0,-1.5\r\nmax,4,15,no,2,2,0\r")
    );
    let page = read(&lab, "out/submissions/bob/feedback.html");
    assert!(
        page.contains("1.5 taken away (late)") && page.contains("Usual causes") && !page.contains("runs/"),
        "{page}"
    );
}

#[test]
#[ignore = "slow tier: needs python3 and namespaces"]
fn what_cannot_be_simulated_is_graded_in_real_time_and_a_crash_shows_its_line() {
    let hog = "exec python3 -c 'kept = []\nwhile True: kept.append(b\"x\" * 9_000_000)'";
    let late = "python3 ./late.py & exec \"$HARNESS\" node lww --bug nil-default \"$@\"";
    let lab = simulated(&[("ann", "exec python3 ./peers.py"), ("hog", hog), ("lea", late)]);
    write(&lab, "class/lea/late.py", "import time\n\ntime.sleep(1.5)\nwhile True: pass\n");
    write(
        &lab,
        "rubric.toml",
        &read(&lab, "rubric.toml").replace("requires", "limits = { memory = \"64MiB\" }\nrequires"),
    );
    write(&lab, "short.toml", &read(&lab, "short.toml").replace("60s", "5s"));
    write(
        &lab,
        "class/ann/peers.py",
        "import urllib.request\n\nurllib.request.urlopen('http://127.0.0.1:9/first')\n",
    );
    grade_by(&lab, "out", &[], |_| {});
    let (machine, page) = (read(&lab, "out/machine.csv"), read(&lab, "out/submissions/ann/feedback.html"));
    assert!(machine.contains(",simulated\r\nhog,") && machine.contains(",real\r\nlea,"), "{machine}");
    // A submission that has shown a violation gets no second run.
    assert!(
        machine.ends_with(",simulated\r\n") && read(&lab, "out/review.csv").contains("\nlea,short,"),
        "{machine}"
    );
    assert!(read(&lab, "out/submissions/hog/feedback.md").contains("exceeds a limit"));
    assert!(page.contains("peers.py:3: urllib.request.urlopen(") && !page.contains("/nodes/"), "{page}");
}

#[test]
#[ignore = "slow tier: needs python3 and namespaces"]
fn only_the_mutants_that_cost_nothing_are_listed() {
    let lab = simulated(&[]);
    let solution = "import os, sys\n\ndef start(extra):\n    if len(extra) > 5:\n        return\n    \
        os.execv(os.environ['HARNESS'], ['harness', 'node', 'lww', *sys.argv[1:]])\n\nstart([])\n";
    write(&lab, "solution/node.py", solution);
    write(&lab, "solution/node.sh", "exec python3 ./node.py \"$@\"");
    let line = "grade --mutate solution --rubric rubric.toml --out out --isolation=auto --quiet";
    assert!(harness(&lab, &line.replace("solution", "."), 2).contains("overlap"));
    let said = harness(&lab, line, 0);
    assert!(said.contains("Of 4 mutants, 2 lost points, 0 need a review, and 2 cost nothing"), "{said}");
    assert!(said.contains("node.py:4: len(extra) > 5") && !said.contains("execv"), "{said}");
    write(&lab, "solution/node.py", &solution.replace("start([])", "start('too long')"));
    assert!(harness(&lab, line, 1).contains("The solution itself loses points"));
}
