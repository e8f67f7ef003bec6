//! Workloads that would exhaust memory, stack or time are refused with the reason, also under a cap on memory.

use std::os::unix::process::CommandExt as _;
use std::process::Command;

use nix::sys::resource::{Resource, setrlimit};

use crate::common::harness;

const MEMORY_CAP: libc::rlim_t = 1 << 30;

/// The exit code and the errors of `harness validate` for a workload with these lines at its top and in `[cluster]`.
fn validate(top: &str, cluster: &str) -> (Option<i32>, String) {
    let folder = tempfile::tempdir().unwrap();
    let text = format!(
        "{top}\n[cluster]\nnodes = ['A', 'B']\ncommand = 'true {{{{ port }}}}'\n{cluster}\n[client]\nprotocol = 'lab2'\n\
         [checks]\nconvergence = 'required'\n"
    );
    std::fs::write(folder.path().join("w.toml"), text).unwrap();
    let mut command = Command::new(harness());
    command.args(["validate", "w.toml"]).current_dir(folder.path());
    // SAFETY: setrlimit(2) may be called between fork and exec.
    unsafe { command.pre_exec(|| Ok(setrlimit(Resource::RLIMIT_AS, MEMORY_CAP, MEMORY_CAP)?)) };
    let output = command.output().unwrap();
    (output.status.code(), String::from_utf8(output.stderr).unwrap())
}

fn with_template(template: &str) -> (Option<i32>, String) {
    validate("", &format!("env.X = \"{template}\""))
}

#[track_caller]
fn expect_refusal((code, errors): (Option<i32>, String), reason: &str) {
    assert!(
        code == Some(2) && errors.starts_with("error: ") && errors.contains(reason),
        "{code:?}: {errors}"
    );
}

#[test]
fn a_template_cannot_exhaust_memory() {
    for template in [
        format!("{{% set a = 'x' * 1000 %}}{}{{{{ a | length }}}}", "{% set a = a ~ a %}".repeat(30)),
        "{{ ((1,) * 100000000) | length }}".to_owned(),
        "{{ ('x' * 60000) | replace('x', 'y' * 60000) | length }}".to_owned(),
        "{{ 'x' | indent(9999999999, true) }}".to_owned(),
    ] {
        expect_refusal(with_template(&template), "`cluster.env.X` needs more than 128 MiB of memory");
    }
}

#[test]
fn a_template_cannot_exhaust_the_stack() {
    for tail in ["+port", "|abs", ".a"] {
        let template = format!("{{{{ port{} }}}}", tail.repeat(150_000));
        expect_refusal(with_template(&template), "has too many operators or brackets in one expression");
    }
}

#[test]
fn a_template_cannot_take_forever() {
    let template = "{% for i in range(1000) %}{{ port in [0] * 100000000 }}{% endfor %}";
    expect_refusal(with_template(template), "takes more than 2 s");
}

#[test]
fn many_texts_are_limited_together() {
    let many =
        |table: &str| (0..5_000).map(|at| format!("{table}.v{at} = '{{{{ big }}}}'\n")).collect::<String>();
    let big = "vars.big = \"{{ 'x' * 60000 }}\"\n";
    for refused in [validate(&format!("{big}{}", many("vars")), ""), validate(big, &many("env"))] {
        expect_refusal(refused, "become longer than 1 MiB together");
    }
}

#[test]
fn long_templates_within_the_limits_are_rendered() {
    let sum = format!("{{{{ port{} }}}}", " + 1".repeat(200));
    for template in [&sum, "{{ '%05d' | format(port) }}", "{{ ('x' * 1000000) | length }}"] {
        assert_eq!(with_template(template), (Some(0), String::new()));
    }
}

#[test]
fn brackets_and_dotted_keys_together_cannot_nest_without_end() {
    let level = format!("{{ {}a = ", "a.".repeat(75));
    let deep = format!("x = {}1{}", level.repeat(75), " }".repeat(75));
    expect_refusal(validate(&deep, ""), "nested more than 80 deep");
}
