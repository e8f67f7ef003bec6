//! `forbidden-lines`: no node prints a line that `cluster.forbid-in-log` forbids.
//!
//! **Definition.** The harness searches all that the nodes print, and records the first match of each pattern in each process.
//!
//! **Soundness.** By definition. What nodes print once the run is over does not count: they see each other being killed.

use crate::facts::ends::watched_since_ns;
use crate::findings::conclusion;
use crate::findings::text::{at, without_escapes};
use crate::{Check, CheckResult, MAX_VIOLATIONS, Run, Violation, counts};
use histories::history::Phase;
use histories::history::hash::FastSet;

pub static FORBIDDEN_LINES: Check = Check {
    name: "forbidden-lines",
    about: "No node prints a line that matches a pattern of `cluster.forbid-in-log`.",
    default_mode: |_| None,
    timeless: true,
    of_whole_run: true,
    counted: &[("logs", "log searched", "logs searched")],
    check,
    ..Check::OF_PROCESSES
};

fn check(run: &Run) -> CheckResult {
    let history = run.history;
    if let Err(why) = watched_since_ns(history) {
        return CheckResult::unknown(why);
    }
    let done_ns = history.phase_began_ns(Phase::Done).unwrap_or(u64::MAX);
    let (mut violations, mut seen) = (Vec::new(), FastSet::default());
    for line in history.logged.iter().filter(|line| line.at_ns <= done_ns) {
        let Some(pattern) = line.forbidden_by().filter(|pattern| seen.insert((&line.node, *pattern))) else {
            continue;
        };
        let (node, text) = (&line.node, without_escapes(&line.text));
        let story = format!("{node} printed `{text}` at {}, which matches `{pattern}`.", at(line.at_ns));
        violations.push(Violation {
            nodes: vec![node.to_string()],
            faults: history.faults_during(line.at_ns, line.at_ns),
            ..Violation::new("forbidden-line", story)
        });
    }
    if violations.is_empty() && !history.asked.contains_key(FORBIDDEN_LINES.name) {
        return CheckResult::unknown(
            "the logs were not searched; `forbid-in-log` in `[cluster]` says for what",
        );
    }
    let violations_total = violations.len() as u64;
    violations.truncate(MAX_VIOLATIONS);
    conclusion(violations, violations_total, counts([("logs", history.lives.len() as u64)]), None)
}
