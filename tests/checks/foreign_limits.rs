//! Histories beyond the limits are refused with little memory, and their text stays text in errors.

use std::process::Command;

use crate::foreign::checked;

/// Pipes the output of a shell command into `harness check` with 1.5 GiB of memory; returns the error.
fn refused(source: &str) -> String {
    let script = format!("ulimit -v 1572864; {{ {source}; }} 2>/dev/null | \"$0\" check -");
    let output = Command::new("sh").args(["-c", &script, crate::common::harness()]).output().unwrap();
    let error = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(2), "{source}: {error}");
    error
}

const EDN: &str = "printf '{:process 0 :type :invoke :f :write :value '";
const JSON: &str = r#"printf '{"process":0,"type":"invoke","f":"write","value":'"#;

#[test]
fn an_endless_value_is_refused() {
    for (source, why) in [
        (format!("{EDN}; echo [; yes []"), "more than 2 million values"),
        (format!("{JSON}; echo [; yes 1,"), "more than 2 million values"),
        (format!(r#"{JSON}; echo [; yes "\"$(printf %060000d 0)\",""#), "more than 64 MiB of text"),
        (format!(r#"{EDN}; echo '"'; cat /dev/zero"#), "longer than 16 MiB"),
    ] {
        assert!(refused(&source).contains(why), "{source}");
    }
}

#[test]
fn a_huge_value_in_a_recorded_run_is_refused() {
    let run =
        r#"echo '{"index":0,"time":0,"process":"nemesis","type":"info","f":"run","value":{"nodes":["A"]}}'"#;
    let error =
        refused(&format!("{run}; {JSON}; printf [; yes 1, | tr -d '\\n' | head -c 60000000; echo '1]}}'"));
    assert!(error.contains("standard input:2:") && error.contains("more than 6 million values"), "{error}");
}

#[test]
fn maps_as_keys_do_not_multiply() {
    let error = refused(&format!("{EDN}; echo '{}\"a\"{}}}'", "{".repeat(50), " 1}".repeat(50)));
    assert!(error.contains("a key of this map"), "{error}");
}

#[test]
fn an_endless_pipe_that_is_no_history_is_refused_at_its_start() {
    assert!(refused("yes").contains("the format is not recognised"));
    assert!(refused("cat /dev/zero").contains("the format is not recognised"));
    assert!(refused("yes '{:process 0 :type :invoke :f :read}'").contains("standard input:2:"));
}

#[test]
fn an_error_is_one_short_line_whatever_the_history_has() {
    let long = "x".repeat(100_000);
    for text in [r#""a\n::warning::b\r\u001b[31m\u009b""#.to_owned(), format!("\"{long}\"")] {
        for event in [
            "{:process 0 :type :invoke :f TEXT}",
            "{:process 0 :type TEXT :f :read}",
            "{:process TEXT :type :ok :f :read}",
            "{:process 0 :type :invoke :f :cas :value TEXT}",
            "{:process 0 :type :invoke :f :read} {:process 0 :type :ok :f TEXT}",
            "{\"process\":0,\"type\":TEXT}\n",
        ] {
            let said = checked(&event.replace("TEXT", &text), &[]);
            let line = said.err.trim_end();
            assert!(
                said.code == 2 && line.len() < 1000 && !line.contains(char::is_control),
                "{event}: {line:.1000}"
            );
        }
    }
}
