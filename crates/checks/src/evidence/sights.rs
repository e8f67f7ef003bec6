//! What each check must see ([`Check::must_see`]).

use super::{Because, Entry};
use crate::facts::final_answers;
use crate::{Capability, Check, CheckResult, Measures, Need, Run, Sight, Verdict, WhyUnknown, plain};
use histories::history::{History, Op, Phase};

/// `None`: the check judges only processes.
pub(super) fn entry(run: &Run, check: &Check) -> Option<Entry> {
    let what = match check.must_see.last()? {
        Sight::Answer => "an operation that succeeded",
        Sight::Effect | Sight::AnswerAfterFault => {
            "data that a client has changed, also once faults have begun"
        }
    };
    let seen: Result<Vec<_>, _> = check.must_see.iter().filter_map(|it| it.seen(run, check)).collect();
    Some(Entry::new(Because::Check, format!("`{}` sees {what}", check.name), seen.map(histories::sorted)))
}

/// Turns a `valid` of `check` into `unknown` while its entry is open, and says what the check could not look at.
pub(crate) fn earned(run: &Run, check: &Check, mut result: CheckResult) -> CheckResult {
    if result.verdict != Verdict::Valid {
        return result;
    }
    // A check of operations takes the last answer for the final state. A timeless one does not wait for anything to arrive.
    let gap = || match check.timeless {
        true => final_answers::left_empty(run.history, run.load),
        false => final_answers::gap(run.history, run.load, run.setup),
    };
    let needs_end = check.plain.is_some() && final_answers::are_expected(run.history, run.load);
    if let Some(reason) = entry(run, check).and_then(|entry| entry.open) {
        return result.into_unknown(WhyUnknown::Vacuous, reason);
    } else if let Some(reason) = needs_end.then(gap).flatten() {
        return CheckResult { verdict: Verdict::Unknown, reason: Some(reason), ..result };
    }
    let unseen = if run.backend.has(Capability::Processes) {
        return result;
    } else if check.measures == Measures::Agreement {
        "that each node answers from its own copy was taken from the protocol, and not checked"
    } else if check.needs.contains(&Need::Status) {
        "what depends on which nodes could reach each other, such as the time of an election, was not checked"
    } else {
        return result;
    };
    result.reason = Some(result.reason.map_or(unseen.to_owned(), |own| format!("{own}; {unseen}")));
    result
}

impl Sight {
    /// The operation or delivery that shows it, or else how to get one. `None`: it does not apply to this run.
    fn seen(self, run: &Run, check: &Check) -> Option<Result<u64, String>> {
        let (history, tracer) = (run.history, run.setup.tracer());
        Some(match self {
            Sight::Answer => {
                let answer = history.ops.iter().find(|op| op.is_load() && op.is_ok());
                answer.map(|op| op.index).ok_or_else(|| {
                    format!("no operation of a client succeeded; {tracer} shows requests and answers")
                })
            }
            Sight::Effect => run.load.first_change_in(history).ok_or_else(|| {
                let mix = run.setup.key_or_flag("`mix` in `[load]` needs changes and reads, and ", "");
                format!(
                    "no answer showed anything that a client had changed, so a system that stores nothing would pass too; \
                     {mix}{tracer} shows whether the nodes keep what they acknowledge"
                )
            }),
            Sight::AnswerAfterFault => {
                let faults = history.faults.iter().filter(|fault| fault.took_effect);
                let first = faults.min_by_key(|fault| fault.began_ns)?;
                answer_after(history, check, first.began_ns).ok_or_else(|| {
                    format!(
                        "no read was answered after \"{}\" had begun, so it was not seen what faults do to them; with a longer \
                         {} some are",
                        first.label,
                        run.setup.duration()
                    )
                })
            }
        })
    }
}

fn answer_after(history: &History, check: &Check, ns: u64) -> Option<u64> {
    let answer = history.ops.iter().find(|op| op.end_ns() > ns && informs(history, check, op));
    let delivery = || history.deliveries.iter().find(|delivery| delivery.time_ns > ns);
    let is_of_operations = check.plain.is_some() || check.across_nodes.is_some();
    answer.map(|op| op.index).or_else(|| delivery().filter(|_| !is_of_operations).map(|it| it.index))
}

/// Whether `check` learns anything from the answer to `op`.
pub(super) fn informs(history: &History, check: &Check, op: &Op) -> bool {
    // The clients that begin after the heal have written nothing, so no session guarantee binds their reads.
    let is_of_session = || history.phase_began_ns(Phase::Settle).is_none_or(|ns| op.invoked_ns < ns);
    op.is_ok()
        && match check.plain.or_else(|| plain::registration(check.across_nodes?.name)) {
            Some(plain) => {
                op.is_load() && plain.is_informed_by(&op.f) && (check.plain.is_some() || is_of_session())
            }
            None => op.is_load() || op.snapshot().is_some(),
        }
}
