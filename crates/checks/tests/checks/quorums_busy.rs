//! The `quorum` check where the harness had no CPU to see when killed nodes ended.

use checks::Verdict;

use crate::build::Build;
use crate::build::quorum::{Said, quorum};

/// B and C are killed at `at` ms, and found to have ended 600 ms later, of which the harness waited `waited_ms` for a CPU.
fn kill_followers(build: Build, at: u64, waited_ms: u64) -> Build {
    let edge = |edge| format!(r#"{{"fault":{at},"edge":"{edge}","target":["B","C"],"took_effect":true}}"#);
    let waited = format!(r#"{{"waited_ms":{waited_ms},"watched_ms":600}}"#);
    let build = build.event(at, "kill", None, &edge("begin")).event(at + 600, "starved", None, &waited);
    let restart = |build: Build, node| {
        let ended = build.event(at + 600, "exit", Some(node), r#"{"signal":9,"expected":true}"#);
        ended.event(at + 2000, "start", Some(node), r#"{"pid":2}"#)
    };
    ["B", "C"].into_iter().fold(build, restart).event(at + 2000, "kill", None, &edge("end"))
}

#[test]
fn acknowledgements_after_a_kill_that_was_seen_late_are_not_valid() {
    let judged = |waits_ms: &[u64], written: u64| {
        let said = Said::write("k", 1, "1", r#""achieved":true,"acks":2"#);
        let build = quorum("disk", 2, 2).does(1, "A", said, [written, written + 10]);
        let kills = [1000, 4000].into_iter().zip(waits_ms);
        let build = kills.fold(build, |build, (at, waited_ms)| kill_followers(build, at, *waited_ms));
        let held: &[_] = &[("k", 1, "1")];
        build.settles(held, held, held).judge("quorum")
    };
    let unseen = judged(&[500], 1300);
    assert_eq!(unseen.verdict, Verdict::Unknown);
    assert!(unseen.reason.unwrap().contains("whether those nodes were still alive"));
    assert_eq!(judged(&[500], 1700).verdict, Verdict::Invalid, "they were known to be dead");
    assert_eq!(judged(&[500], 1010).verdict, Verdict::Valid, "it crossed the signal");
    assert_eq!(judged(&[0], 1300).verdict, Verdict::Valid, "they ignored SIGTERM");
    assert_eq!(judged(&[500, 500], 1300).verdict, Verdict::Unknown, "the second kill shows no more");
    assert_eq!(judged(&[500, 0], 1300).verdict, Verdict::Valid, "the second kill shows it");
}
