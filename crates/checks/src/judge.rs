//! Runs the checks of a run. `harness run`, `harness check` and `harness report` all use [`judge`], so that they agree
//! on the same history.

use std::sync::LazyLock;

use crate::causes::{unsent, unsynced};
use crate::levels::Arranged;
use crate::plain::PlainCheck;
use crate::{
    Capability, Check, CheckMode, CheckResult, DecodedHistory, Need, Run, Verdict, catch_panic, evidence,
    in_pairs, premises,
};
use histories::history::calls::Calls;
use histories::history::{History, Outcome};
use loads::OpSpec;

/// A check's name, its mode, and its result.
pub type Checked = (String, CheckMode, CheckResult);

/// Runs each check. One that panics is `unknown`, with the panic as reason.
pub fn judge<'a>(asked: impl IntoIterator<Item = (&'a str, CheckMode)>, run: &Run) -> Vec<Checked> {
    let asked: Vec<(&str, CheckMode)> = asked.into_iter().collect();
    // This comes first, so that its tables are freed before the checks build theirs.
    let session_view = SessionView::new(run.history, asked.iter().filter_map(|(name, _)| crate::find(name)));
    judge_with(&asked, run, &session_view)
}

/// The same for a caller that looks only at violations. It saves the work that can only turn `valid` into `unknown`.
pub(crate) fn find_violations(asked: &[(&str, CheckMode)], run: &Run) -> Vec<Checked> {
    judge_with(asked, run, &SessionView { refuted: Vec::new() })
}

fn judge_with(asked: &[(&str, CheckMode)], run: &Run, session_view: &SessionView) -> Vec<Checked> {
    let history = run.history;
    let decoded = DecodedHistory::new(run);
    let understood = decoded.of(run);
    let offer = run.offer();
    let made = |&(name, mode): &(&str, CheckMode)| {
        let is_used =
            |spec: &&&OpSpec| history.ops.iter().any(|op| *op.f == *spec.name && op.outcome != Outcome::Fail);
        let check = crate::find_beside(&run.history.declared.checkers, name);
        if let Some(why) = check.and_then(|it| offer.refusal(&it.capabilities(history.contract.write_quorum)))
        {
            return (name.to_owned(), mode, CheckResult::unknown(format!("it {why}")));
        }
        let result = match (check, check.and_then(|it| it.unknown_ops(run.load).iter().find(is_used))) {
            (Some(check), _)
                if check.needs.contains(&Need::FinalReads)
                    && run.history.ending.is_some()
                    && history.settled.is_none() =>
            {
                CheckResult::unknown(
                    "the run did not wait for its replicas; that needs this check in `[checks]`",
                )
            }
            // A single request may use an operation that is not in the mix.
            (Some(_), Some(op)) => {
                CheckResult::unknown(format!("it cannot judge a history with `{}`", op.name))
            }
            (Some(check), None) => catch_panic(name, || {
                let result = premises::judge(run, check, understood.judge(check));
                explained(run, evidence::earned(run, check, session_view.confirm(check, result)))
            })
            .unwrap_or_else(CheckResult::given_up),
            (None, _) => CheckResult::unknown(crate::unchecked::reason(name)),
        };
        (name.to_owned(), mode, result)
    };
    // A search has a budget of its own, and uses all CPUs itself.
    if asked.iter().any(|(name, _)| crate::find(name).is_some_and(|check| check.plain.is_some())) {
        return asked.iter().map(made).collect();
    }
    in_pairs::map(history, asked, made)
}

/// Completes the causes, and the reason of an undecided check.
fn explained(run: &Run, mut result: CheckResult) -> CheckResult {
    for violation in &mut result.violations {
        let inferred = std::mem::take(&mut violation.cause);
        // Nearly every cause rests on what a node was sent, or on its having run all the time. What a power loss took was observed,
        // so it comes before what was inferred.
        if run.backend.has(Capability::Processes) {
            violation.cause = unsynced::explain(run, violation)
                .or(|| inferred)
                .or(|| unsent::explain(run.history, violation));
        }
    }
    // The reason may advise a change to a workload that was not performed to its end.
    if let (Verdict::Unknown, Some(by), Some(reason)) =
        (result.verdict, run.history.cut_short.as_deref(), &mut result.reason)
    {
        *reason = format!("{by} ended the load early, so this may not hold for a whole run: {reason}");
    }
    result
}

/// The operations of a run as sessions, regardless of the nodes that served them.
struct SessionView {
    /// The checks that they refute, by name, with the reason.
    refuted: Vec<(&'static str, String)>,
}

impl SessionView {
    fn new<'c>(history: &History, checks: impl Iterator<Item = &'c Check>) -> Self {
        let calls = LazyLock::new(|| {
            let mut calls = Calls::of_plain_reads(history)?;
            calls.follow(history);
            Some(calls)
        });
        let arranged = LazyLock::new(|| calls.as_ref().map(|calls| (calls, Arranged::new(calls))));
        let checks: Vec<_> = checks.filter_map(|check| Some((check.name, check.across_nodes?))).collect();
        let refuted = in_pairs::map(history, &checks, |&(name, plain)| {
            let reason = catch_panic(name, || refutation(plain, arranged.as_ref()?));
            Some((name, reason.unwrap_or_else(Some)?))
        });
        SessionView { refuted: refuted.into_iter().flatten().collect() }
    }

    /// Turns a `valid` into `unknown` if the operations alone refute it. The session guarantees are judged per node and
    /// by version, because an eventually consistent store promises no more. In the literature the guarantee of the same
    /// name holds for a client across nodes. If only that is violated, `valid` would be misleading and `invalid` would
    /// blame the store for something that it never promised.
    fn confirm(&self, check: &Check, result: CheckResult) -> CheckResult {
        match self.refuted.iter().find(|(name, _)| *name == check.name) {
            Some((_, reason)) if result.verdict == Verdict::Valid => {
                result.into_unknown(crate::WhyUnknown::GivenUp, reason)
            }
            _ => result,
        }
    }
}

/// Why a guarantee that may hold at each node does not hold across nodes.
fn refutation(plain: &PlainCheck, (calls, arranged): &(&Calls, Arranged)) -> Option<String> {
    let proof = arranged.first_violation(plain)?;
    let notes: String = calls.notes.iter().map(|note| format!(" ({note})")).collect();
    Some(format!(
        "it holds at each node by itself, but not across nodes: {}{notes}. A store whose replicas agree only in the end need not \
         promise that; if yours does, this is a violation",
        proof.story
    ))
}
