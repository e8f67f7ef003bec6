//! Judging a cluster that ran already. The harness saw its answers and nothing else: no process, log or message between nodes,
//! and not what the user's commands did. A check must not take that for "nothing happened".

use std::sync::Arc;

use histories::history::{History, Life, Phase};

use crate::causes::Cause;
use crate::excuses::without;
use crate::{Check, CheckResult, Measures, Need, Run, Verdict, Violation};

const SIGKILL: i32 = 9;

/// Keeps of `result` what needs no such knowledge. `judge` judges another history with the same check.
pub(crate) fn apply(
    run: &Run,
    check: &Check,
    result: CheckResult,
    judge: impl Fn(&Run) -> CheckResult,
) -> CheckResult {
    let mut result = without(result, |violation| {
        check.silences.contains(&violation.kind).then(|| {
            format!(
                "it found `{}`, but the harness has not started the nodes, and so cannot tell whether they ran and could be reached",
                violation.kind
            )
        })
    });
    if result.verdict == Verdict::Invalid
        && let Some(restarted) = with_restarts(run.history)
    {
        let others = judge(&run.part(&restarted)).violations;
        let stays = |violation: &Violation| {
            others.iter().any(|other| {
                (other.kind, &other.key) == (violation.kind, &violation.key)
                    && (check.of_whole_run || other.ops == violation.ops)
            })
        };
        result = without(result, |violation| {
            (!stays(violation)).then(|| {
                format!(
                    "it found `{}`, which `durability = \"{}\"` allows if a command has restarted nodes, and that is not seen",
                    violation.kind, run.history.contract.durability
                )
            })
        });
    }
    // Nearly every cause rests on what a node was sent, or on its having run all the time.
    result.violations.iter_mut().for_each(|violation| violation.cause = Cause::none());
    if result.verdict == Verdict::Valid {
        let caveats: Vec<String> = result.reason.take().into_iter().chain(caveat(check)).collect();
        result.reason = (!caveats.is_empty()).then(|| caveats.join("; "));
    }
    result
}

/// The part of its promise that `check` could not look at.
fn caveat(check: &Check) -> Option<String> {
    let text = if check.measures == Measures::Agreement {
        "that each node answers from its own copy was taken from the protocol, and not checked"
    } else if check.needs.contains(&Need::Status) {
        "what depends on which nodes could reach each other, such as the time of an election, was not checked"
    } else {
        return None;
    };
    Some(text.to_owned())
}

/// `history` with the worst that its commands may have done: any node is killed at any time from the first one on. A command may
/// hit other nodes than its own, and long after it has returned. `None`: there was no command.
fn with_restarts(history: &History) -> Option<History> {
    let ended_ns = history.faults.iter().map(|fault| fault.began_ns).min()?;
    let last_ns = history.ops.iter().map(|op| op.returned_ns.unwrap_or(op.invoked_ns)).max()?;
    let started_ns = history.phase_began_ns(Phase::Settle).unwrap_or(last_ns).max(ended_ns);
    let killed = Life {
        ready_ns: Some(0),
        ended_ns: Some(ended_ns),
        expected: true,
        signal: Some(SIGKILL),
        ..Life::default()
    };
    let lives = vec![killed, Life { started_ns, ready_ns: Some(started_ns), ..Life::default() }];
    let lives = history.contract.nodes.iter().map(|node| (Arc::from(node.as_str()), lives.clone())).collect();
    Some(History { lives, ..history.clone() })
}
