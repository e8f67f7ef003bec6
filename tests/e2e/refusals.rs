//! Which failed writes of a client program show that the resource compares fencing tokens.

use std::fs;

use crate::common::require;
use crate::programs::{lab, run};
use crate::support::{cases, check};

/// `words` are the arguments of `lock_client.py`.
fn is(verdict: &str, words: &str, sets: &[&str]) {
    require("python3");
    let lab = lab(":", ":");
    fs::write(lab.dir.path().join("lock_client.py"), include_str!("lock_client.py")).unwrap();
    let program = format!("client.command=python3 lock_client.py {words}");
    let load = ["load.kind=lock", "load.keys=1", "load.clients=4", "load.rate=200", "load.duration=2s"];
    let rest = [&program, "client.failover=true", r#"checks={fencing="required"}"#];
    let results = run(&lab, &[&load, &rest[..], sets].concat()).json();
    let fencing = check(&results, "fencing");
    assert_eq!(fencing["verdict"], verdict, "{fencing}");
    assert_eq!(fencing.to_string().contains("`stale-token`"), verdict == "unknown", "{fencing}");
}

cases!(#[ignore = "slow tier: needs python3"] a_failed_write {
    counts_if_its_value_was_sent => is("valid", "value no", &[]),
    counts_if_a_long_value_was_sent_in_base64 => is("valid", "base64 no", &["load.value-size=100B"]),
    counts_if_its_error_says_so => is("valid", "question stale-token", &[]),
    does_not_count_after_a_mere_question => is("unknown", "question no", &[]),
});
