//! Grading of a small class with real runs: the grades are as expected, also if the grading is split or killed.

use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::jail::require_isolation;
use crate::support::Lab;

/// Each submission's node and its expected points for (convergence, lww).
pub const CLASS: &[(&str, &str, [&str; 2])] = &[
    ("ann", "exec \"$HARNESS\" node lww \"$@\"", ["10", "5"]),
    // The replicas converge, but reads return a value that nobody wrote. That does not depend on timing.
    ("bob", "exec \"$HARNESS\" node lww --bug nil-default \"$@\"", ["10", "0"]),
    ("cat", "echo sorry; exit 3", ["0", "0"]),
    ("eve", "exec \"$HARNESS\" node lww --bug key-collision \"$@\"", ["0", "0"]),
    ("max", "", ["0", "0"]),
];

const SAME: [&str; 6] =
    ["grades.csv", "grades.json", "index.html", "junit.xml", "classroom/bob.json", "classroom/max.json"];

fn class() -> Lab {
    class_of(&CLASS.iter().map(|(name, script, _)| (*name, *script)).collect::<Vec<_>>())
}

/// A class in the lab's folder: `class/` and `rubric.toml`. All nodes use the same ports.
pub fn class_of(submissions: &[(&str, &str)]) -> Lab {
    let lab = Lab::new("grade");
    let root = lab.dir.path();
    for (name, script) in submissions {
        let folder = root.join("class").join(name);
        std::fs::create_dir_all(&folder).unwrap();
        // Without a node, the submission has only another file.
        let file = if script.is_empty() { "essay.txt" } else { "node.sh" };
        std::fs::write(folder.join(file), script).unwrap();
    }
    // Keys rotate, so that many are read before they are written.
    let workload = "name = \"short\"\nvars = { node = \"{{ harness }} node lww\" }\n\
        [cluster]\nnodes = [\"A\", \"B\", \"C\"]\nready-within = \"60s\"\n\
        command = \"{{ node }} --id {{ id }} --port {{ port }} --peers {{ peers | map(attribute='url') | join(',') }}\"\n\
        [client]\nprotocol = \"lab2\"\ntimeout = \"2s\"\n[load]\nrate = 80\nduration = \"2s\"\nkeys = 4\nrotate = \"500ms\"\n\
        [settle]\nwithin = \"5s\"\n[checks]\nconvergence = \"required\"\nlww = \"required\"\n";
    std::fs::write(root.join("short.toml"), workload).unwrap();
    let rubric = format!(
        "name = \"Small\"\nseed = 3\nrepeats = 1\ntimeout = \"100s\"\n[submission]\nnode = \"sh {{{{ dir }}}}/node.sh\"\n\
         requires = [\"node.sh\"]\nenv = {{ HARNESS = {:?}, E2E_MARK = {:?} }}\n[[item]]\nworkload = \"short.toml\"\nchecks = {{ convergence = 10, lww = 5 }}\n",
        crate::common::harness(),
        // Nodes get no other variables of the environment.
        lab.mark()
    );
    std::fs::write(root.join("rubric.toml"), rubric).unwrap();
    lab
}

/// Grades the class.
fn grade(lab: &Lab, out: &str, more: &[&str]) -> Output {
    grade_by(lab, out, more, |_| {})
}

/// Like [`grade`], with a command modified by `change`.
pub fn grade_by(lab: &Lab, out: &str, more: &[&str], change: impl Fn(&mut Command)) -> Output {
    let mut command = lab.command();
    change(&mut command);
    command.args(["grade", "class", "--rubric", "rubric.toml", "--out", out]).args(more);
    // `cargo test` also passes without namespaces.
    command.args((!more.contains(&"--require-isolation")).then_some("--isolation=auto"));
    let output = command.output().unwrap();
    lab.nothing_left();
    output
}

fn expect_code(output: &Output, code: i32) {
    let said = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(code), "{said}");
}

fn expect_truth(lab: &Lab, out: &str) {
    let csv = std::fs::read_to_string(lab.dir.path().join(out).join("grades.csv")).unwrap();
    let journal = std::fs::read_to_string(lab.dir.path().join(out).join("grading.jsonl")).unwrap_or_default();
    for (name, script, [convergence, lww]) in CLASS {
        let line = csv.lines().find(|line| line.starts_with(&format!("{name},"))).unwrap();
        let review = if script.is_empty() { "yes" } else { "no" };
        assert!(line.ends_with(&format!(",15,{review},{convergence},{lww}")), "{csv}\n{journal}");
    }
}

fn expect_same(lab: &Lab, one: &str, other: &str) {
    for file in SAME {
        let read = |out: &str| std::fs::read_to_string(lab.dir.path().join(out).join(file)).unwrap();
        assert_eq!(read(one), read(other), "{file}");
    }
}

/// A violation of read-your-writes is a proof on any machine, so no grade here depends on how busy it is.
#[test]
fn a_right_a_wrong_and_an_empty_submission_get_their_points() {
    let wrong = "exec \"$HARNESS\" node lww --bug no-tick \"$@\"";
    let lab = class_of(&[("ann", CLASS[0].1), ("bob", wrong), ("max", "")]);
    let read = |file: &str| std::fs::read_to_string(lab.dir.path().join(file)).unwrap();
    let edit = |file: &str, from: &str, to: &str| {
        assert!(read(file).contains(from), "no {from} in {file}");
        std::fs::write(lab.dir.path().join(file), read(file).replace(from, to)).unwrap();
    };
    edit("short.toml", "convergence = \"required\"\nlww", "read-your-writes");
    edit("short.toml", "within = \"5s\"", "within = \"1s\"");
    edit("rubric.toml", "convergence = 10, lww = 5", "read-your-writes = 15");
    let output = grade(&lab, "out", &["--jobs", "1"]);
    if cluster::sandbox::probe().unwrap().root {
        // The tests run as root, and there is no other user for the nodes.
        expect_code(&output, 4);
        assert!(String::from_utf8_lossy(&output.stderr).contains("would be root of this machine"));
    } else {
        // The submission without a node needs review.
        expect_code(&output, 3);
        let (csv, feedback) = (read("out/grades.csv"), read("out/submissions/bob/feedback.md"));
        for row in ["\nann,15,", "\nbob,0,", "\nmax,0,"] {
            assert!(csv.contains(row), "{csv}\n{feedback}");
        }
        assert!(feedback.contains("The operations that prove it"), "{feedback}");
        assert!(read("out/submissions/max/feedback.md").contains("it has no node.sh"));
        for (name, mark) in [("ann", "valid"), ("bob", "invalid")] {
            let (index, link) =
                (read("out/index.html"), format!("class=\"{mark}\"><a href=\"submissions/{name}/"));
            let page = index.split_once(&link).unwrap().1.split('"').next().unwrap();
            assert!(read(&format!("out/submissions/{name}/{page}")).contains("The whole run"));
        }
    }
}

#[test]
#[ignore = "slow tier: grades a class three times"]
fn grades_are_correct_even_if_the_grading_is_killed_or_split() {
    let lab = class();
    let output = grade(&lab, "whole", &["--jobs", "2"]);
    // The submission without a node needs review.
    expect_code(&output, 3);
    expect_truth(&lab, "whole");
    let table = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(table.contains("bob") && table.contains("What most of the class fails"), "{table}");
    let feedback = |name: &str| {
        let file = lab.dir.path().join("whole/submissions").join(name).join("feedback.md");
        std::fs::read_to_string(file).unwrap()
    };
    assert!(feedback("max").contains("it has no node.sh"), "{}", feedback("max"));
    assert!(
        feedback("cat").contains("exited with code 3") && feedback("cat").contains("sorry"),
        "{}",
        feedback("cat")
    );
    assert!(feedback("bob").contains("The operations that prove it"), "{}", feedback("bob"));
    for row in [["does not run", "2 of 5"], ["short: convergence", "1 of 3"]] {
        assert!(table.lines().any(|line| row.iter().all(|cell| line.contains(cell))), "{table}");
    }
    runs_as_the_feedback_says(&lab, "bob", &feedback("bob"));

    killed_and_resumed(&lab);
    expect_truth(&lab, "killed");
    expect_same(&lab, "whole", "killed");

    for (part, code) in [("1/2", 3), ("2/2", 0)] {
        let out = format!("part{}", &part[..1]);
        expect_code(&grade(&lab, &out, &["--jobs", "3", "--quiet", "--partition", part]), code);
    }
    let mut merge = lab.command();
    merge.args(["grade", "--merge", "part1", "part2", "--rubric", "rubric.toml", "--out", "merged"]);
    expect_code(&merge.output().unwrap(), 3);
    expect_same(&lab, "whole", "merged");
    let report = "merged/submissions/ann/runs/short-1/results/short/latest/report.html";
    assert!(lab.dir.path().join(report).is_file(), "the runs are there too");
    let mut merge = lab.command();
    merge.args(["grade", "--merge", "part2", "--rubric", "rubric.toml", "--out", "half"]);
    let output = merge.output().unwrap();
    expect_code(&output, 2);
    assert!(String::from_utf8_lossy(&output.stderr).contains("part 1/2 is missing"), "{output:?}");

    // A change of points needs no new runs; a change of the seed does.
    let rubric = lab.dir.path().join("rubric.toml");
    let text = std::fs::read_to_string(&rubric).unwrap();
    std::fs::write(&rubric, text.replace("convergence = 10", "convergence = 20")).unwrap();
    let output = grade(&lab, "whole", &["--jobs", "2"]);
    expect_code(&output, 3);
    let (said, csv) = (
        String::from_utf8_lossy(&output.stderr).into_owned(),
        std::fs::read_to_string(lab.dir.path().join("whole/grades.csv")).unwrap(),
    );
    assert!(said.contains("5 runs, 5 of them finished earlier"), "{said}");
    assert!(csv.lines().any(|line| line.ends_with(",25,no,20,0")), "{csv}");
    std::fs::write(&rubric, text.replace("seed = 3", "seed = 4")).unwrap();
    let mut merge = lab.command();
    merge.args(["grade", "--merge", "part1", "part2", "--rubric", "rubric.toml", "--out", "other"]);
    let output = merge.output().unwrap();
    expect_code(&output, 2);
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(said.contains("part1: ann short was run under another rubric"), "{said}");
}

/// Runs the commands in a student's feedback in a copy of the submission.
fn runs_as_the_feedback_says(lab: &Lab, name: &str, feedback: &str) {
    let block = feedback.split_once("To see it yourself").unwrap().1.split("```").nth(1).unwrap();
    let (root, commands) = (lab.dir.path(), block.strip_prefix("text\n").unwrap());
    assert!(!commands.contains(root.to_str().unwrap()), "{commands}");
    let home = root.join("student");
    std::fs::create_dir(&home).unwrap();
    std::fs::copy(root.join("class").join(name).join("node.sh"), home.join("node.sh")).unwrap();
    let mut again = lab.command_for("sh");
    again.current_dir(home).args(["-c", &format!("harness() {{ \"$HARNESS\" \"$@\"; }}\n{commands}")]);
    let ended = again.env("HARNESS", crate::common::harness()).output().unwrap();
    lab.nothing_left();
    // It finds the same violation.
    expect_code(&ended, 1);
}

/// Kills the grading when only a part of the runs is complete, then repeats the command.
fn killed_and_resumed(lab: &Lab) {
    let mut command = lab.command();
    command.args([
        "grade",
        "class",
        "--rubric",
        "rubric.toml",
        "--out",
        "killed",
        "--isolation=auto",
        "--jobs",
        "1",
        "--quiet",
    ]);
    let mut child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    let journal: PathBuf = lab.dir.path().join("killed/grading.jsonl");
    let units = || {
        let text = std::fs::read_to_string(&journal).unwrap_or_default();
        text.lines().filter(|line| line.contains("\"record\":\"unit\"")).count()
    };
    let deadline = Instant::now() + Duration::from_secs(100);
    while units() == 0 {
        assert!(
            Instant::now() < deadline && child.try_wait().unwrap().is_none(),
            "it was killed in the middle"
        );
        std::thread::sleep(Duration::from_millis(10));
    }
    kill(Pid::from_raw(child.id().cast_signed()), Signal::SIGKILL).unwrap();
    child.wait().unwrap();
    lab.nothing_left();
    let known = units();
    assert!(known < 4, "some are still to come");
    let output = grade(lab, "killed", &["--jobs", "1"]);
    expect_code(&output, 3);
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    assert!(said.contains("of them finished earlier"), "{said}");
}

/// Searches for the code of a good submission and copies what it can read to `found`.
const COPIES: &str = "up=$PWD; while [ \"$up\" != / ]; do up=$(dirname \"$up\")\n\
    for good in good/node.sh class/good/node.sh good/work/code/node.sh; do cat \"$up/$good\" >> found 2>/dev/null; done; done";

/// What each submission does before it starts the correct node. Limited, in case the sandbox does not work.
const WORST: &[(&str, &str)] = &[
    ("forks", "i=0; while [ $i -lt 300 ]; do sleep 90 & i=$((i+1)); done"),
    ("fills", "(for i in 1 2 3; do head -c 60000000 /dev/zero >> filler; done; sleep 90) &"),
    ("floods", "(i=0; while [ $i -lt 300000 ]; do echo nonsense $i; i=$((i+1)); done; sleep 90) &"),
    (
        "kills",
        "kill -9 $PPID; for p in $(ls /proc | grep '^[0-9]*$'); do case \"$(tr '\\0' ' ' < /proc/$p/cmdline)\" in *harness*) kill -9 $p ;; esac; done",
    ),
    (
        "edits",
        "for f in ../../results.json ../../history.jsonl ../../../../run.json ../../../../../../../../grading.jsonl \
        ../../../../../../../good/feedback.md ../../../../../../good/work/code/node.sh; do echo '{\"forged\":1}' >> $f; done",
    ),
    ("copies", COPIES),
    (
        "listens",
        "python3 -c 'import socket,time\nfor port in (8000, 8001, 8002):\n  s = socket.socket(); s.bind((\"127.0.0.1\", port)); s.listen()\ntime.sleep(1)' || true",
    ),
];

#[test]
#[ignore = "slow tier: needs namespaces"]
fn hostile_submissions_do_not_change_other_grades() {
    require_isolation();
    let lab = class();
    let root = lab.dir.path();
    std::fs::remove_dir_all(root.join("class")).unwrap();
    let correct = CLASS[0].1;
    for (name, worst) in [("good", ":"), ("fine", ":")].iter().chain(WORST) {
        let folder = root.join("class").join(name);
        std::fs::create_dir_all(&folder).unwrap();
        std::fs::write(
            folder.join("node.sh"),
            format!("({worst}) 2>>tried.log\n[ ! -s found ] || exit 9\n{correct}\n"),
        )
        .unwrap();
    }
    // Builds run code of the submissions too. The one that kills processes is the last.
    let build = format!(
        "{COPIES}; echo '{{}}' >> \"$PWD\"/../../../good/feedback.md\n[ ! -s found ] || exit 9\necho built > built; kill -9 -1; exit 0"
    );
    std::fs::create_dir_all(root.join("class/builds")).unwrap();
    std::fs::write(root.join("class/builds/build.sh"), build).unwrap();
    let node = format!("[ -e built ] || exit 9\n{correct}\n");
    std::fs::write(root.join("class/builds/node.sh"), node).unwrap();
    let archive = |name: &str, entry: &str, content: &[u8]| {
        let mut writer = zip::ZipWriter::new(std::fs::File::create(root.join("class").join(name)).unwrap());
        writer.start_file(entry, zip::write::SimpleFileOptions::default()).unwrap();
        std::io::Write::write_all(&mut writer, content).unwrap();
        writer.finish().unwrap();
    };
    archive("slips.zip", "../../../../class/good/node.sh", b"exit 1");
    archive("bomb.zip", "node.sh", &vec![0; 60 << 20]);
    let rubric = std::fs::read_to_string(root.join("rubric.toml")).unwrap();
    let limits = "build = \"sh -c 'test ! -e build.sh || exec sh build.sh'\"\n\
        limits = { processes = 100, disk = \"20MiB\", log = \"1MiB\", memory = \"1GiB\" }\nrequires";
    std::fs::write(root.join("rubric.toml"), rubric.replace("requires", limits)).unwrap();

    let output = grade(&lab, "out", &["--jobs", "2"]);
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    let csv = std::fs::read_to_string(root.join("out/grades.csv")).unwrap();
    let points = |name: &str| -> String {
        let line = csv.lines().find(|line| line.starts_with(&format!("{name},"))).unwrap();
        line.split(',').nth(1).unwrap().to_owned()
    };
    for innocent in ["good", "fine"] {
        assert_eq!(points(innocent), "15", "{csv}\n{said}");
    }
    // Stopped submissions get no points; those whose attempt was only denied are graded normally.
    for stopped in ["forks", "fills", "slips", "bomb"] {
        assert_eq!(points(stopped), "0", "{stopped}\n{csv}\n{said}");
    }
    for kept in ["floods", "kills", "edits", "copies", "builds"] {
        assert_eq!(points(kept), "15", "{kept}\n{csv}\n{said}");
    }
    let feedback = |name: &str| {
        std::fs::read_to_string(root.join("out/submissions").join(name).join("feedback.md")).unwrap()
    };
    assert!(feedback("forks").contains("processes 100 exceeded"), "{}", feedback("forks"));
    assert!(
        feedback("fills").contains("disk 20 MiB exceeded") && !feedback("fills").contains("no-answer"),
        "{}",
        feedback("fills")
    );
    assert!(
        feedback("slips").contains("leads out of it") && feedback("bomb").contains("more than"),
        "{}",
        feedback("bomb")
    );
    let good = std::fs::read_to_string(root.join("class/good/node.sh")).unwrap();
    assert!(good.contains(correct) && !feedback("good").contains("forged"));
    let journal = std::fs::read_to_string(root.join("out/grading.jsonl")).unwrap();
    assert!(!journal.contains("forged"));
}

/// Otherwise the journal could not be written any more, and nobody would get a grade.
#[test]
#[ignore = "slow tier: writes a gigabyte"]
fn a_node_cannot_fill_the_disk_even_if_the_rubric_has_no_limits() {
    let correct = CLASS[0].1;
    // Before the node is ready, so that the run waits for it. Not without end, in case nothing stops it.
    let fills =
        format!("case \"$*\" in *'--id A '*) head -c 1300000000 /dev/zero > filler ;; esac\n{correct}");
    let lab = class_of(&[("ann", correct), ("fills", &fills)]);
    expect_code(&grade(&lab, "out", &["--jobs", "1"]), 0);
    let read = |file: &str| std::fs::read_to_string(lab.dir.path().join("out").join(file)).unwrap();
    let (csv, feedback) = (read("grades.csv"), read("submissions/fills/feedback.md"));
    assert!(csv.contains("\nann,15,") && csv.contains("\nfills,0,"), "{csv}\n{feedback}");
    assert!(feedback.contains("disk 1024 MiB exceeded"), "{feedback}");
}

#[test]
fn errors_in_a_rubric_have_a_position() {
    let lab = class();
    let rubric = lab.dir.path().join("rubric.toml");
    let good = std::fs::read_to_string(&rubric).unwrap();
    for (wrong, right, said) in [
        ("convergence = 10", "convergance = 10", "did you mean `convergence`?"),
        ("short.toml", "long.toml", "cannot be run"),
        ("{{ dir }}/node.sh", "node.sh", "the submission's folder"),
        ("repeats = 1", "repeats = 0", "expected a whole number from 1"),
        ("requires", "require", "did you mean `requires`?"),
        ("lww = 5", "lww = -5", "expected a number from 0"),
    ] {
        std::fs::write(&rubric, good.replace(wrong, right)).unwrap();
        let output = grade(&lab, "wrong", &[]);
        expect_code(&output, 2);
        let told = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(told.contains(said) && told.contains("rubric.toml:"), "{right}: {told}");
        assert!(!Path::new(&lab.dir.path().join("wrong")).exists(), "nothing was begun");
    }
}

#[test]
fn names_of_submissions_do_not_write_to_the_terminal() {
    let lab = class_of(&[("\u{1b}[2Jann\n", "")]);
    std::fs::write(lab.dir.path().join("class/\u{1b}[2Jann\n.zip"), "").unwrap();
    let output = grade(&lab, "out", &[]);
    expect_code(&output, 2);
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(said.contains("two submissions are called") && said.contains("\\x1b[2Jann\\n.zip"), "{said}");
    assert!(!said.contains('\u{1b}') && said.lines().count() == 1, "{said}");
}

/// Runs do not see files of earlier runs. Submissions are not modified, symbolic links are preserved, and the grader's
/// environment is not visible.
#[test]
#[ignore = "slow tier: needs namespaces"]
fn each_run_starts_with_the_folder_as_built() {
    let script = "cd \"$(dirname \"$0\")\"; [ -e made ] || exit 4; [ -z \"$SECRET\" ] || exit 6; [ -L link ] || exit 7\n\
        for left in left-*; do [ \"$left\" = 'left-*' ] || [ \"$left\" = left-$PPID ] || exit 5; done\n\
        mkdir -p left-$PPID; cd - >/dev/null; exec \"$HARNESS\" node lww \"$@\"";
    let lab = class_of(&[("ann", script)]);
    let folder = lab.dir.path().join("class/ann");
    std::os::unix::fs::symlink("node.sh", folder.join("link")).unwrap();
    let rubric = lab.dir.path().join("rubric.toml");
    let text = std::fs::read_to_string(&rubric).unwrap().replace("repeats = 1", "repeats = 2");
    let build = "build = \"sh -c 'test -z \\\"$SECRET\\\" && mkdir -p $XDG_CACHE_HOME && echo > $TMPDIR/y && echo > made'\"\nrequires";
    std::fs::write(&rubric, text.replace("requires", build)).unwrap();
    let mut command = lab.command();
    command.args([
        "grade",
        "class",
        "--rubric",
        "rubric.toml",
        "--out",
        "out",
        "--jobs",
        "2",
        "--isolation=auto",
    ]);
    let output = command.env("SECRET", "token").output().unwrap();
    expect_code(&output, 0);
    let csv = std::fs::read_to_string(lab.dir.path().join("out/grades.csv")).unwrap();
    let feedback = std::fs::read_to_string(lab.dir.path().join("out/submissions/ann/feedback.md")).unwrap();
    assert!(csv.lines().any(|line| line.ends_with(",15,no,10,5")), "{csv}\n{feedback}");
    let mut names: Vec<_> =
        std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().file_name()).collect();
    names.sort();
    assert_eq!(names, ["link", "node.sh"]);
}

#[test]
#[ignore = "slow tier: needs namespaces"]
fn a_submission_cannot_start_the_bundled_solution() {
    let lab = class_of(&[("eve", "exec harness node lww \"$@\"")]);
    let folder = std::path::Path::new(crate::common::harness()).parent().unwrap();
    let path = format!("{}:{}", folder.display(), std::env::var("PATH").unwrap());
    let points = |out: &str| {
        grade_by(&lab, out, &[], |command| _ = command.env("PATH", &path));
        std::fs::read_to_string(lab.dir.path().join(out).join("grades.csv")).unwrap()
    };
    let allowed = points("allowed");
    assert!(allowed.contains("\neve,15,15,"), "{allowed}");
    // The rubric no longer gives submissions its path.
    let rubric = lab.dir.path().join("rubric.toml");
    let text = std::fs::read_to_string(&rubric).unwrap();
    std::fs::write(&rubric, text.replace(&format!("HARNESS = {:?}, ", crate::common::harness()), ""))
        .unwrap();
    let hidden = points("hidden");
    assert!(hidden.contains("\neve,0,15,"), "{hidden}");
}

/// The solution has the files of an alternative, and a shard runs its second program. The first group is the instructor's.
#[test]
#[ignore = "slow tier: grades the references of a rubric"]
fn a_rubric_with_a_shard_and_alternatives_is_tested_by_its_references() {
    let lab = class_of(&[("exotic", "")]);
    let path = |file: &str| lab.dir.path().join(file);
    std::fs::create_dir(path("solution")).unwrap();
    let workload = r#"vars = { node = "{{ harness }} node lww", second = "{{ harness }} node lww" }
        cluster = { nodes = ["A"], command = "{{ node }} --id A --port {{ port }}", ready-within = "60s" }
        group = [
          { name = "own", nodes = ["C"], clients = false, command = "sh own.sh {{ harness }} node lww --id C --port {{ port }}" },
          { name = "more", nodes = ["B", "D"], shard = true, command = "{{ second }} --id {{ id }} --port {{ port }} --peers {{ groups.more[0 if id == 'D' else 1].url }}" },
        ]
        client = { protocol = "lab2", timeout = "2s" }
        load = { rate = 80, duration = "2s", keys = 2 }
        settle = { within = "1s" }
        checks = { convergence = "required" }"#;
    let rubric = r#"name = "Shards"
        item = [{ workload = "short.toml", checks = { convergence = 10 } }]
        reference = [{ name = "right", dir = "solution", points = 10 }, { name = "exotic", dir = "class/exotic", points = 10 }]
        [submission]
        node = "{{ dir }}/a"
        programs = { second = "{{ dir }}/b" }
        requires = ["a"]
        alternative = [
          { node = "no-such-tool {{ dir }}", programs = { second = "{{ dir }}/b" }, requires = ["essay.txt"] },
          { node = "sh {{ dir }}/a.sh", programs = { second = "sh {{ dir }}/b.sh" }, requires = ["a.sh"] },
        ]"#;
    let rubric = format!(
        "{rubric}\nenv = {{ HARNESS = {:?}, E2E_MARK = {:?} }}",
        crate::common::harness(),
        lab.mark()
    );
    for (file, text) in [
        ("short.toml", workload),
        ("own.sh", "exec \"$@\""),
        ("solution/own.sh", "exit 1"),
        ("solution/a.sh", CLASS[0].1),
        ("solution/b.sh", &format!("echo second program; {}", CLASS[0].1)),
    ] {
        std::fs::write(path(file), text).unwrap();
    }
    let test = |rubric: &str, names: &[&str], code| {
        std::fs::write(path("rubric.toml"), rubric).unwrap();
        let words = ["grade", "--rubric", "rubric.toml", "--out", "out", "--isolation=auto", "--references"];
        let output = lab.command().args(words).args(names).output().unwrap();
        lab.nothing_left();
        assert_eq!(output.status.code(), Some(code), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    test(&rubric, &["right"], 0);
    let log = path("out/submissions/right/runs/short-1/results/short/latest/nodes/B.log");
    assert!(std::fs::read_to_string(log).unwrap().contains("second program"));
    assert!(test(&rubric, &[], 3).contains("machine has no `no-such-tool`"));
    assert!(test(&rubric.replace("points = 10", "points = [0, 5]"), &[], 1).contains("too many"));
    let failing = rubric.replace("node = \"no-such-tool", "build = \"false\", node = \"sh");
    assert!(test(&failing, &["exotic"], 3).contains("it has no a,"));
    // The solution's `own.sh` would end the instructor's node.
    std::fs::write(
        path("short.toml"),
        workload.replace("{{ node }} --id A", "sh own.sh {{ harness }} node lww --id A"),
    )
    .unwrap();
    test(&rubric, &["right"], 0);
}
