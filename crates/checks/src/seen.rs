//! The rule that `valid` is earned. A system that does nothing breaks no promise, so each check says what a run must have
//! shown ([`Check::must_see`]), and without that its `valid` becomes `unknown`.

use histories::history::{History, Op};

use crate::{Check, CheckResult, Run, Sight, Verdict, plain};

impl Sight {
    /// What is missing, and how to get it; `None` if the history shows it.
    fn missing(self, run: &Run, check: &Check) -> Option<String> {
        let (history, tracer) = (run.history, run.setup.tracer());
        match self {
            Sight::Answer => (!history.ops.iter().any(|op| op.is_load() && op.is_ok())).then(|| {
                format!("no operation of a client succeeded; {tracer} shows requests and answers")
            }),
            Sight::Effect => (!run.load.is_changed_in(history)).then(|| {
                let mix = run.setup.key_or_flag("`mix` in `[load]` needs changes and reads, and ", "");
                format!(
                    "no answer showed anything that a client had changed, so a system that stores nothing would pass too; \
                     {mix}{tracer} shows whether the nodes keep what they acknowledge"
                )
            }),
            Sight::AnswerAfterFault => {
                let faults = history.faults.iter().filter(|fault| fault.took_effect);
                let first = faults.min_by_key(|fault| fault.began_ns)?;
                (!is_answered_after(history, check, first.began_ns)).then(|| {
                    format!(
                        "no read was answered after \"{}\" had begun, so it was not seen what faults do to them; with a longer \
                         {} some are",
                        first.label,
                        run.setup.duration()
                    )
                })
            }
        }
    }
}

fn is_answered_after(history: &History, check: &Check, ns: u64) -> bool {
    let mut later = history.ops.iter().filter(|op| op.is_ok() && op.end_ns() > ns);
    match check.plain.or_else(|| plain::registration(check.across_nodes?.name)) {
        Some(plain) => later.any(|op| op.is_load() && plain.is_informed_by(&op.f)),
        None => {
            later.any(|op: &Op| op.is_load() || op.snapshot.is_some())
                || history.deliveries.iter().any(|delivery| delivery.time_ns > ns)
        }
    }
}

/// Turns a `valid` of `check` into `unknown` unless the history shows all that the check must see.
pub(crate) fn earned(run: &Run, check: &Check, result: CheckResult) -> CheckResult {
    if result.verdict != Verdict::Valid {
        return result;
    }
    match check.must_see.iter().find_map(|sight| sight.missing(run, check)) {
        Some(reason) => CheckResult { verdict: Verdict::Unknown, reason: Some(reason), ..result },
        None => result,
    }
}
