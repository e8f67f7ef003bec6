//! The user's own checkers. Those of the fast tier are shell scripts.

use std::fs;

use nix::sys::signal::Signal;

use crate::grade::{CLASS, class_of, grade_by};
use crate::jail::require_isolation;
use crate::support::{Ended, Lab, check};

const WORKLOAD: &str = r#"
name = "checkers"
seed = 7

[cluster]
nodes        = ["A"]
command      = "{{ harness }} node lww --id {{ id }} --port {{ port }}"
ready-within = "60s"

[client]
protocol = "lab2"
timeout  = "60s"

[load]
clients  = 2
keys     = 1
rate     = 100
duration = "300ms"

[checkers.mine]
command = "sh mine.sh"
about   = "Nobody writes twice."

[hints]
lost = "Write once."
"#;

/// Blames the first two writes, under the name of a built-in kind and with a story that must stay text. It leaves a file behind.
const BLAMES: &str = r#"
echo started >> starts
echo thinking >&2
set -- $(grep '"f":"write"' | sed 's/^{"index":\([0-9]*\).*/\1/')
printf '%s' '{"judged":'$#',"violations":[{"kind":"lost","ops":['$1,$2'],"story":"<b>Twice</b>\u001b[2J\n::error::no"}]}'
exit 1
"#;

/// A history of another tool: two writes, and a read of the first.
const EDN: &str = "{:type :invoke, :f :write, :value 1, :process 0}\n{:type :ok, :f :write, :value 1, :process 0}\n\
                   {:type :invoke, :f :write, :value 2, :process 0}\n{:type :ok, :f :write, :value 2, :process 0}\n\
                   {:type :invoke, :f :read, :value nil, :process 1}\n{:type :ok, :f :read, :value 1, :process 1}\n";

fn lab(script: &str) -> Lab {
    let lab = Lab::new("checkers");
    fs::write(lab.file(), WORKLOAD).unwrap();
    fs::write(lab.dir.path().join("mine.sh"), script).unwrap();
    fs::write(lab.dir.path().join("history.edn"), EDN).unwrap();
    lab
}

fn command(lab: &Lab, words: &[&str]) -> Ended {
    let mut command = lab.command();
    command.args(words).current_dir(lab.dir.path());
    let ended = lab.start_command(command).wait();
    lab.nothing_left();
    ended
}

#[test]
fn the_findings_of_a_checker_are_violations_and_a_stored_run_shows_them_without_starting_it() {
    let lab = lab(BLAMES);
    let starts = || fs::read_to_string(lab.dir.path().join("starts")).unwrap().lines().count();
    let ended = lab.run(&[]);
    ended.expect_code(1);
    for shown in [
        "The check mine found 1 violation [lost]",
        "Nobody writes twice.",
        "Write once.",
        "<b>Twice</b>\\x1b[2J",
    ] {
        assert!(ended.stdout.contains(shown), "{shown}: {}", ended.stdout);
    }
    assert!(
        !ended.stdout.contains("harness explain") && !ended.stdout.contains("\n::error"),
        "{}",
        ended.stdout
    );
    let results = lab.last_results();
    let violation = &check(&results, "mine")["violations"][0];
    assert_eq!((&violation["proof"][1]["f"], &violation["nodes"][0]), (&"write".into(), &"A".into()));
    let folder = lab.folder();
    let file = |name: &str| fs::read_to_string(folder.join(name)).unwrap();
    assert!(file("checkers/mine.log").contains("thinking"));
    assert!(file("junit.xml").contains("&lt;b&gt;Twice") && !file("report.html").contains("<b>Twice"));

    let (run, history) = (folder.to_str().unwrap(), lab.history());
    for words in [&["check", run][..], &["check", "--check", "mine", run]] {
        let shown = command(&lab, words);
        assert!(shown.expect_code(1).stdout.contains("The check mine found 1 violation"), "{}", shown.stdout);
    }
    command(&lab, &["report", "--html", history.to_str().unwrap()]).expect_code(0);
    fs::copy(&history, lab.dir.path().join("alone.jsonl")).unwrap();
    let alone = command(&lab, &["check", "alone.jsonl"]);
    assert!(alone.expect_code(3).stdout.contains("--run-checkers"), "{}", alone.stdout);
    assert_eq!(starts(), 1);

    command(&lab, &["check", "alone.jsonl", "--run-checkers"]).expect_code(1);
    assert_eq!(starts(), 2);
    // Hunts and shrinks run such a copy of the workload, from a folder of their own.
    command(&lab, &["run", folder.join("workload.toml").to_str().unwrap(), "--results", "again"])
        .expect_code(1);
    assert_eq!(starts(), 3);
    fs::write(lab.dir.path().join("mine.sh"), r#"echo "{\"judged\":$(wc -l),\"violations\":[]}""#).unwrap();
    command(&lab, &["check", run, "--run-checkers"]).expect_code(0);
}

#[test]
fn a_checker_takes_the_place_of_the_built_in_check_of_its_name() {
    let lab = lab(BLAMES);
    fs::write(lab.file(), WORKLOAD.replace("checkers.mine", "checkers.lww")).unwrap();
    // The built-in check refuses values that repeat.
    let ran = lab.run(&["--set", "checks.lww=required", "--set", "load.values=small"]);
    let stored = command(&lab, &["check", lab.folder().to_str().unwrap()]);
    for ended in [ran, stored] {
        for shown in ["The check lww found 1 violation", "Nobody writes twice."] {
            assert!(ended.expect_code(1).stdout.contains(shown), "{shown}: {}", ended.stdout);
        }
    }
}

#[test]
fn a_checker_judges_the_history_of_another_tool() {
    let lab = lab(BLAMES);
    let ended = command(&lab, &["check", "history.edn", "--checker", "sh mine.sh"]);
    assert!(ended.expect_code(1).stdout.contains("p0 write 2"), "{}", ended.stdout);
    let page = command(&lab, &["report", "history.edn", "--checker", "sh mine.sh", "--html"]);
    assert!(page.expect_code(0).stdout.contains("&lt;b&gt;Twice"));
}

#[test]
fn a_checker_gets_the_outcomes_and_values_of_another_tool_whatever_the_names() {
    let lab = lab(r#"tee lines | wc -l | sed 's/.*/{"judged":&,"violations":[]}/'"#);
    let given = |f: &str, input: &str, output: &str, more: &[&str]| {
        let edn = format!(
            "{{:type :invoke :f :{f} :value {input} :process 0}}\n{{:type :ok :f :{f} :value {output} :process 0}}"
        );
        fs::write(lab.dir.path().join("history.edn"), edn).unwrap();
        let ended = command(&lab, &[&["check", "history.edn", "--checker", "sh mine.sh"], more].concat());
        let lines = fs::read_to_string(lab.dir.path().join("lines")).unwrap();
        let line: serde_json::Value = serde_json::from_str(&lines).unwrap();
        if ended.status.success() {
            ["key", "input", "output", "type"].map(|name| line[name].to_string()).join(" ")
        } else {
            ended.stderr
        }
    };
    assert_eq!(given("acquire", "nil", "false", &[]), r#"null null false "ok""#);
    assert_eq!(given("put", "1", "0", &[]), r#"null 1 0 "ok""#);
    assert!(given("sell", "[1 5]", "[1 6]", &[]).contains("--keyed"));
    assert_eq!(given("sell", "[1 5]", "[1 6]", &["--keyed", "false"]), r#"null [1,5] [1,6] "ok""#);
    assert_eq!(given("sell", "[1 5]", "[1 6]", &["--keyed", "true"]), r#"1 5 6 "ok""#);
}

#[test]
fn a_checker_that_judges_nothing_or_does_not_read_is_unknown_and_its_mistakes_are_exit_code_4() {
    let passes = r#"echo '{"judged":3,"violations":[]}'"#;
    for (script, code, told) in [
        (format!("cat > /dev/null; {passes}"), 0, "3 checked cases"),
        (passes.to_owned(), 3, "before it had read all"),
        (format!("cat > /dev/null; {}", passes.replace('3', "0")), 3, "nothing to judge"),
        (format!("cat > /dev/null; {passes}; echo KeyError >&2; exit 1"), 4, "KeyError"),
        ("kill -SEGV $$".to_owned(), 4, "SIGSEGV"),
        ("cat".to_owned(), 4, "unknown field `index`"),
        (
            r#"echo '{"judged":1,"violations":[{"kind":"k","ops":[99],"story":""}]}'"#.to_owned(),
            4,
            "operation 99",
        ),
        ("yes".to_owned(), 4, "more than 16 MiB"),
    ] {
        let ended = command(&lab(&script), &["check", "history.edn", "--checker", "sh mine.sh", "--json"]);
        let text =
            ended.expect_code(code).json().to_string().replace("\"checked_cases\":3", "3 checked cases");
        assert!(text.contains(told), "{script}: {text}");
    }
    let ended = command(&lab(""), &["check", "history.edn", "--checker", "no-such-program"]);
    assert!(ended.expect_code(4).stdout.contains("could not be started"), "{}", ended.stdout);
}

#[test]
fn a_model_that_breaks_off_or_floods_or_is_silent_is_exit_code_4() {
    let greets = r#"echo; echo '{"initial":null}'"#;
    for (script, budget, told) in [
        (format!("{greets}; read -r line; echo KeyError >&2; exit 1"), "60s", "| KeyError"),
        (format!("{greets}; yes '[]'"), "60s", "0 answers"),
        (format!("{greets}; cat /dev/zero"), "60s", "more than 16 MiB"),
        ("sleep 600".to_owned(), "200ms", "did not answer within 200ms"),
        ("yes ''".to_owned(), "200ms", "did not answer within 200ms"),
    ] {
        let words = ["check", "history.edn", "--model-command", "sh mine.sh", "--budget", budget];
        let ended = command(&lab(&script), &words);
        assert!(ended.expect_code(4).stdout.contains(told), "{script}: {}", ended.stdout);
    }
}

#[test]
fn the_budget_of_the_command_holds_for_a_model_on_a_stored_run() {
    // It takes a moment to start, has one state, and accepts each operation of a line.
    let lab = lab(r#"sleep 0.05; echo '{"initial":0}'
while read -r line; do echo "[$(printf %s "$line" | grep -o '"f":' | sed 's/.*/[0]/' | paste -sd,)]"; done"#);
    fs::write(lab.file(), WORKLOAD.replace("command = \"sh mine", "model = \"sh mine")).unwrap();
    lab.run(&[]).expect_code(3);
    let told = |budget: &str| {
        let run = lab.folder();
        command(&lab, &["check", run.to_str().unwrap(), "--json", "--run-checkers", "--budget", budget])
            .stdout
    };
    let (free, tight) = (told("60s"), told("1ms"));
    assert!(free.contains("the model accepted each"), "{free}");
    assert!(tight.contains("the time of 1ms was used up"), "{tight}");
}

#[test]
fn a_checker_without_an_end_is_ended_with_its_children() {
    let lab = lab("sleep 600 & touch began; sleep 600");
    let ended = lab.run(&["--set", "checkers.mine.timeout=200ms"]);
    assert!(ended.expect_code(4).stdout.contains("did not answer within 200ms"), "{}", ended.stdout);
    assert_eq!(lab.last_results()["failures"][0]["checker"], true);
    assert_eq!(lab.check(&lab.history()).0, Some(4));
    lab.nothing_left();

    let began = lab.dir.path().join("began");
    fs::remove_file(&began).ok();
    let mut running = lab.start(&[]);
    running.until("the checker runs", || began.exists());
    running.signal(Signal::SIGKILL);
    running.wait();
    lab.nothing_left();
}

#[test]
#[ignore = "slow tier: needs user namespaces"]
fn a_submission_neither_supplies_nor_changes_the_checker_of_a_rubric() {
    require_isolation();
    let passes = r#"echo "{\"judged\":$(wc -l),\"violations\":[]}""#;
    let lab = class_of(&[("eve", "")]);
    let path = |name: &str| lab.dir.path().join(name);
    let edit = |name: &str, from: &str, to: &str| {
        fs::write(path(name), fs::read_to_string(path(name)).unwrap().replace(from, to)).unwrap();
    };
    fs::write(path("mine.sh"), BLAMES).unwrap();
    fs::write(path("class/eve/mine.sh"), passes).unwrap();
    let node = format!("cp mine.sh {}; {}", path("mine.sh").display(), CLASS[0].1);
    fs::write(path("class/eve/node.sh"), node).unwrap();
    edit("short.toml", "[checks]", "[checkers.mine]\ncommand = \"sh mine.sh\"\n[checks]");
    edit("rubric.toml", "convergence = 10, lww = 5", "mine = 15");
    let graded = || {
        let output = grade_by(&lab, "out", &[], |_| {});
        fs::read_to_string(path("out/grades.csv")).unwrap() + &String::from_utf8_lossy(&output.stderr)
    };
    let first = graded();
    assert!(first.contains("\neve,0,"), "{first}");
    assert_eq!(fs::read_to_string(path("mine.sh")).unwrap(), BLAMES);
    assert!(fs::read_to_string(path("out/submissions/eve/feedback.md")).unwrap().contains("Twice"));
    // The grading does not resume from the results of another checker.
    fs::write(path("mine.sh"), passes).unwrap();
    let second = graded();
    assert!(second.contains("\neve,15,"), "{second}");
}

#[test]
fn a_checker_gets_faults_and_failed_outputs_only_if_it_asks() {
    let client = r#"read -r init; while read -r line; do id=${line#*:}; echo "{\"id\":${id%%,*},\"type\":\"fail\",\"value\":\"half\"}"; done"#;
    for (sees, counts) in
        [("[]", (false, false)), ("['faults']", (true, false)), ("['failed-outputs']", (false, true))]
    {
        let lab = lab("cat > lines; echo '{\"judged\":1,\"violations\":[]}'");
        fs::write(lab.dir.path().join("client.sh"), client).unwrap();
        let sees = format!("--set=checkers.mine.sees={sees}");
        let fault = "--set=fault=[{ at = '0s', run = { command = 'true' } }]";
        lab.run(&[
            "--unset=client.protocol",
            "--set=client.command=sh client.sh",
            "--set=settle.within=100ms",
            fault,
            &sees,
        ])
        .expect_code(3);
        let lines = fs::read_to_string(lab.dir.path().join("lines")).unwrap();
        assert_eq!(
            (lines.contains(r#""type":"fault""#), lines.contains(r#""output":"half""#)),
            counts,
            "{lines}"
        );
    }
}
