//! `forbid-in-log` with `file`.

use std::fs;

use crate::support::{Ended, Lab};

const WORKLOAD: &str = r#"
name = "logs"
seed = 7

[cluster]
nodes        = ["A"]
command      = "sh {{ dir }}/node.sh {{ harness }} node lww --id {{ id }} --port {{ port }}"
copy         = "files"
ready-within = "60s"

[client]
protocol = "lab2"
timeout  = "60s"

[load]
clients  = 1
rate     = 100
duration = "300ms"

[checks]
linearizability = "required"
"#;
const RULE: &str = "{ pattern = 'fatal', file = 'a.log' }";

/// The node runs `script` at each start, in a folder that has `old.log` with the line `earlier`.
fn run(script: &str, rule: &str, flags: &[&str]) -> Ended {
    let lab = Lab::new("logs");
    let files = lab.dir.path().join("files");
    fs::create_dir(&files).unwrap();
    fs::write(files.join("old.log"), "earlier\n").unwrap();
    fs::write(files.join("node.sh"), format!("set -e\n{script}\nexec \"$@\"")).unwrap();
    fs::write(lab.file(), WORKLOAD).unwrap();
    lab.run(&[&["--json", "--quiet", &format!("--set=cluster.forbid-in-log=[{rule}]")], flags].concat())
}

#[test]
fn files_are_found_by_any_of_their_names_and_searched_with_exceptions() {
    let script = "mkdir logs; printf 'ok\\nfatal %070000d but harmless' 0 > logs/a.log.1; touch b.soft b.hard b.stray
        ln -s ../logs/a.log.1 logs/a.soft; ln logs/a.log.1 a.hard; ln -s /dev/null a.stray; ln -s \"$PWD/logs\" folder";
    for (rule, code) in [
        (r#"{ pattern = "fatal", file = "logs/*.log" }"#, 1),
        (r#"{ pattern = "fatal", file = "logs/*.log", except = "harmless" }"#, 0),
        (r#""fatal""#, 0),
        (r#"{ pattern = "fatal", file = "other.log" }"#, 4),
        (r#"{ pattern = "fatal", file = "other.log", optional = true }"#, 0),
        // Each of these also matches a harmless file.
        (r#"{ pattern = "fatal", file = "*.soft" }"#, 1),
        (r#"{ pattern = "fatal", file = "*.hard" }"#, 1),
        (r#"{ pattern = "fatal", file = "*.stray" }"#, 4),
        (r#"{ pattern = "fatal", file = "folder/*.log", optional = true }"#, 1),
    ] {
        run(script, rule, &[]).expect_code(code);
    }
}

/// Each writes `$1` to its log, and at once takes it out again or makes it hard to see.
const ERASURES: [&str; 12] = [
    "printf $1 > a.log; echo fine! > a.log",
    "exec 3> a.log; rm a.log; echo fine! > a.log; echo $1 >&3",
    "seq 10000 20000 > a.log; echo $1 | dd of=a.log bs=6 seek=9 conv=notrunc; seq 10000 20000 1<> a.log",
    "echo $1 > a.log; echo fine! > a.log",
    "echo $1 > a.log; truncate -s 0 a.log; echo fine! >> a.log",
    "echo $1 > a.log; echo fine! 1<> a.log",
    "printf 'first\\nend\\n' > a.log; printf \"$1\\nend\\n\" > a.log; printf 'other\\nend\\n' > a.log",
    "echo $1 > a.log; rm a.log; echo fine! > a.log",
    "echo $1 > a.log; echo fine! > new; mv new a.log",
    "mkdir d; exec 3> d/a.log; mv d/a.log d/x; mv d e; echo $1 >&3; rm -r e",
    "ln -s x a.log; echo $1 > x; : > x; echo fine! > y; ln -sf y a.log",
    "truncate -s 200K a.log; echo fine! 1<> a.log; ln a.log b; echo $1 | dd of=b bs=1 seek=6 conv=notrunc",
];

#[test]
fn a_line_is_found_however_soon_the_node_erases_it() {
    for erasure in ERASURES {
        let script = |word| format!("log() {{ {erasure}; }}; log {word}");
        let ended = run(&script("fatal"), RULE, &[]);
        assert!(
            ended.status.code() == Some(1) && ended.stdout.contains("A printed `fatal`"),
            "{erasure}: {ended:?}"
        );
        let ended = run(&script("right"), RULE, &[]);
        assert_eq!(ended.status.code(), Some(0), "{erasure}: {ended:?}");
    }
}

#[test]
fn a_link_that_led_out_of_the_node_s_files_for_a_while_makes_no_run_valid() {
    let shared = tempfile::tempdir().unwrap();
    let flag = format!("--set=cluster.shared=[{:?}]", shared.path());
    for target in ["/dev/null".into(), shared.path().join("out")] {
        let script = format!("ln -s {target:?} a.log; echo fatal >> a.log; rm a.log; echo ok > a.log");
        assert!(run(&script, RULE, &[&flag]).expect_code(4).stdout.contains("searched"));
    }
}

#[test]
#[ignore = "slow tier: needs namespaces"]
fn a_link_may_lead_to_a_log_that_is_yet_to_be_opened() {
    let script = "echo ok > a.log; ln -sf \"$(mktemp -d)/next\" a.log";
    run(script, RULE, &[]).expect_code(0);
}

#[test]
fn a_line_that_races_a_truncation_makes_no_run_valid() {
    let script = |word| {
        format!(
            ": > a.log; (until [ -e done ]; do : > a.log; done) & \
             for line in $(seq 50) {word}; do echo $line >> a.log; done; touch done; wait"
        )
    };
    for _ in 0..5 {
        let ended = run(&script("fatal"), RULE, &[]);
        assert!(matches!(ended.status.code(), Some(1 | 4)), "{ended:?}");
    }
    run(&script("right"), RULE, &[]).expect_code(0);
}

#[test]
fn a_line_from_before_the_run_is_no_violation() {
    let rule = "{ pattern = 'fatal', file = 'old.log' }";
    for (script, code) in [("echo ok >> old.log", 0), ("echo fatal >> old.log", 1), (":", 4)] {
        run(script, rule, &[]).expect_code(code);
    }
    let ended = run("echo ok >> old.log", "{ pattern = 'earlier', file = 'old.log' }", &[]);
    assert!(format!("{:?}", ended.expect_code(4)).contains("before the run"), "{ended:?}");
}

#[test]
#[ignore = "slow tier: needs namespaces"]
fn nor_is_one_in_a_file_that_the_node_shares_until_it_changes_it() {
    let flags = [
        "--unset=cluster.copy",
        "--set=cluster.cwd=files",
        "--set=cluster.command=sh node.sh {{ harness }} node lww --id A --port {{ port }}",
    ];
    for script in ["echo ok >> old.log", "mv old.log old.log.1; echo ok > old.log"] {
        let ended = run(script, "{ pattern = 'earlier', file = 'old.log' }", &flags);
        assert!(ended.expect_code(4).stdout.contains("before the run"), "{ended:?}");
        run(script, "{ pattern = '^ok', file = 'old.log' }", &flags).expect_code(1);
    }
}

#[test]
#[ignore = "slow tier: needs python3"]
fn a_log_that_is_mapped_makes_no_run_valid() {
    let script =
        "echo fine! > a.log; python3 -c \"import mmap, os; mmap.mmap(os.open('a.log', os.O_RDWR), 0)\"";
    assert!(run(script, RULE, &[]).expect_code(4).stdout.contains("mapped into memory"));
}

#[test]
fn a_power_loss_neither_hides_a_line_nor_spoils_the_search() {
    let flags = [
        "--set=load.duration=1s",
        "--set=fault=[{ at = '200ms', for = '100ms', power-loss = 'A' }]",
        "--set=checks={ linearizability = 'reported', forbidden-lines = 'required' }",
    ];
    for (word, verdict) in [("fatal", "invalid"), ("right", "valid")] {
        let results = run(&format!("echo {word} >> a.log"), RULE, &flags).json();
        assert_eq!(crate::support::check(&results, "forbidden-lines")["verdict"], verdict, "{results}");
        assert_eq!(results["failures"], serde_json::json!([]));
    }
}

#[test]
fn a_command_cannot_erase_a_line_either() {
    for (word, code) in [("fatal", 1), ("right", 0)] {
        let command = format!("sh -c 'echo {word} > a.log; truncate -s 0 a.log'");
        let fault =
            format!("--set=fault=[{{ at = '100ms', run = {{ node = 'A', command = {command:?} }} }}]");
        run("echo ok > a.log", RULE, &[&fault]).expect_code(code);
    }
}
