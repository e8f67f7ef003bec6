//! Secrets are planted wherever users have them, and searched in every file and stream.

use std::fs;
use std::path::Path;
use std::process::Output;

use crate::grade::{CLASS, class_of, grade_by};
use crate::support::{Lab, Spec};

/// Each secret has this in it.
const PLANTED: &str = "4711made";

fn texts(folder: &Path) -> Vec<(String, String)> {
    let of = |entry: fs::DirEntry| match entry.file_type().unwrap() {
        kind if kind.is_dir() => texts(&entry.path()),
        kind if kind.is_file() => {
            vec![(
                entry.path().display().to_string(),
                String::from_utf8_lossy(&fs::read(entry.path()).unwrap()).into(),
            )]
        }
        _ => Vec::new(),
    };
    fs::read_dir(folder).unwrap().flat_map(|entry| of(entry.unwrap())).collect()
}

/// Returns all that was searched.
#[track_caller]
fn has_none(folder: &Path, output: &Output) -> String {
    let streams = [&output.stdout, &output.stderr]
        .map(|it| ("a stream".to_owned(), String::from_utf8_lossy(it).into()));
    let all: Vec<(String, String)> = texts(folder).into_iter().chain(streams).collect();
    for (place, text) in &all {
        let line = text.lines().find(|line| line.contains(PLANTED));
        assert_eq!(
            line.map(|line| String::from_utf8_lossy(
                &line.as_bytes()[line.find(PLANTED).unwrap().saturating_sub(80)..]
            )),
            None,
            "in {place}"
        );
    }
    all.into_iter().map(|(_, text)| text).collect()
}

/// Its nodes print all their secrets, and B ends with them. They serve only if they have got the real ones.
fn talkative() -> Lab {
    let script = r#"say() { echo "error: $CLUSTER_KEY $DB_PASSWORD $CACHE $ODD $WRITE_QUORUM $*; its own \"password\": \"$(echo own-4711)made\""; }
        say "$1" "$2"; [ $(echo "$CLUSTER_KEY $DB_PASSWORD $CACHE $1 $2" | grep -o 4711 | wc -l) = 5 ] || exit 9
        one=$1 two=$2; shift 2
        [ "$HARNESS_NODE" = B ] && [ ! -e ended ] || exec "$@"
        touch ended; timeout 2 "$@"; say "$one" "$two" >&2; exit 1"#;
    let head = format!(
        "sh -c {} sh --api-token=flag-4711made {{{{ db_secret }}}} {{{{ node }}}}",
        shell_words::quote(script)
    );
    let cluster = "env = { DB_PASSWORD = \"env-4711made\", CACHE = \"redis://u:url-4711made@h\", WRITE_QUORUM = \"2\" }";
    Spec { head, cluster, ..Spec::new("secrets") }.lab()
}

#[test]
fn a_run_stores_and_prints_none_and_its_workload_finds_them_again() {
    let lab = talkative();
    let run = |file: &Path, flags: &[&str], variable: Option<&str>| {
        let mut command = lab.command();
        command.arg("run").arg(file).arg("--results").arg(lab.results()).args(flags);
        command.envs([
            ("CLUSTER_KEY", "shell-4711made"),
            ("ODD", "odd-4711made"),
            ("HARNESS_SECRET_ODD", "odd-4711made"),
        ]);
        command.env("GITHUB_ACTIONS", "true").env("GITHUB_STEP_SUMMARY", lab.results().join("summary.md"));
        command.envs(variable.map(|value| ("DB_SECRET", value))).output().unwrap()
    };
    let output = run(&lab.file(), &["--verbose", "--set", "vars.db_secret=var-4711made"], None);
    let all = has_none(&lab.results(), &output);
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    assert!(
        all.contains("WRITE_QUORUM = \"2\"")
            && all.contains("error: [secret:CLUSTER_KEY] [secret:DB_PASSWORD] redis://u:")
    );
    assert!(lab.results().join("summary.md").exists());

    let stored = lab.folder().canonicalize().unwrap().join("workload.toml");
    let refused = run(&stored, &[], None);
    assert_eq!(refused.status.code(), Some(2));
    assert!(
        String::from_utf8_lossy(&refused.stderr).contains("environment variable DB_SECRET"),
        "{refused:?}"
    );
    let again = run(&stored, &["--json"], Some("var-4711made"));
    has_none(&lab.results(), &again);
    let results: serde_json::Value = serde_json::from_slice(&again.stdout).unwrap();
    assert_eq!(crate::support::check(&results, "crashes")["verdict"], "invalid", "{again:?}");
}

#[test]
fn a_students_folder_has_neither_the_rubrics_variables_nor_its_hidden_items() {
    let lab = class_of(&[("ann", &format!("echo \"$COURSE\"; [ \"${{#COURSE}}\" = 15 ] && {}", CLASS[0].1))]);
    let (rubric, out) = (lab.dir.path().join("rubric.toml"), lab.dir.path().join("out"));
    let text = fs::read_to_string(&rubric)
        .unwrap()
        .replace("env = {", "build = \"printenv COURSE\"\nenv = { COURSE = \"course-4711made\",");
    let second = "[[item]]\nname = \"unseen\"\nworkload = \"short.toml\"\nchecks = { lww = 5 }\n";
    for (visible, is_shown) in [("visible = false", false), ("", true), ("visible = false", false)] {
        fs::write(&rubric, format!("{text}{second}{visible}")).unwrap();
        let output = grade_by(&lab, "out", &["--format", "csv"], |_| {});
        assert!(String::from_utf8_lossy(&output.stdout).contains("ann,20,20"), "{output:?}");
        let all = ["submissions", "classroom"].map(|folder| has_none(&out.join(folder), &output)).concat();
        let is_named = texts(&out.join("submissions")).iter().any(|(path, _)| path.contains("unseen"));
        assert_eq!([all.contains("\"unseen: lww"), is_named], [is_shown; 2]);
        assert_eq!(all.contains("Hidden tests are worth 5 more"), !is_shown);
        let above = if is_shown { "submissions" } else { "hidden" };
        let page = format!("{above}/ann/runs/unseen-1/results/short/latest/report.html");
        assert!(
            out.join(&page).exists() && fs::read_to_string(out.join("index.html")).unwrap().contains(&page)
        );
    }
}

#[test]
fn a_finding_of_crash_has_none_and_its_script_asks_for_them() {
    let lab = Lab::new("secrets");
    let check = "echo $DB_PASSWORD token=Check-4711made; grep -q -e old -e new f";
    let mut command = lab.command();
    command.args(["crash", "--setup", "echo old > f", "--check", check, "--out", "found", "--fail-fast"]);
    command.args(["--run", "echo $DB_PASSWORD; true --password flag-4711made; echo new > f"]);
    let output = command.env("DB_PASSWORD", "env-4711made").output().unwrap();
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    has_none(&lab.dir.path().join("found"), &output);
    let repeat = |variables: &[(&str, &str)]| {
        let mut shell = std::process::Command::new("sh");
        shell
            .arg(lab.dir.path().join("found/check-fails/repeat.sh"))
            .envs(variables.iter().copied())
            .output()
            .unwrap()
    };
    assert!(String::from_utf8_lossy(&repeat(&[]).stderr).contains("TOKEN"));
    assert!(String::from_utf8_lossy(&repeat(&[("TOKEN", "again")]).stdout).contains("token=again"));
}
