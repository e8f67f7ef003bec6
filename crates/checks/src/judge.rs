//! Runs the checks of a run. `harness run`, `harness check` and `harness report` all use [`judge`], so that they agree
//! on the same history.

use std::cell::OnceCell;

use crate::facts::final_answers;
use crate::plain::{self, CheckOptions};
use crate::{Check, CheckMode, CheckResult, DecodedHistory, Run, Verdict, Violation, catch_panic};
use histories::history::calls::Calls;
use histories::history::{History, Op};

/// A check's name, its mode, and its result.
pub type Checked = (String, CheckMode, CheckResult);

/// Runs each check. One that panics is `unknown`, with the panic as reason.
pub fn judge<'a>(asked: impl IntoIterator<Item = (&'a str, CheckMode)>, run: &Run) -> Vec<Checked> {
    let history = run.history;
    let decoded = DecodedHistory::new(history);
    let understood = decoded.of(run);
    let session_view = SessionView { history, calls: OnceCell::new() };
    let made = |(name, mode): (&str, CheckMode)| {
        let result = match crate::find(name) {
            Some(check) => catch_panic(name, || {
                let result = session_view.confirm(check, understood.judge(check));
                saw_faults(history, check, saw_the_end(history, check, result))
            })
            .unwrap_or_else(CheckResult::unknown),
            None => CheckResult::unknown("this version of the harness has no such check"),
        };
        (name.to_owned(), mode, result)
    };
    asked.into_iter().map(made).collect()
}

/// Turns a `valid` into `unknown` if it rests on answers to clients that were all given before the first fault.
fn saw_faults(history: &History, check: &Check, result: CheckResult) -> CheckResult {
    let plain = check.plain.or_else(|| plain::registration(check.across_nodes?.name));
    let Some(plain) = plain.filter(|_| result.verdict == Verdict::Valid) else { return result };
    let faults = history.faults.iter().filter(|fault| fault.took_effect);
    let Some(first) = faults.min_by_key(|fault| fault.began_ns) else { return result };
    let tells = |op: &Op| op.is_load() && op.is_ok() && plain.is_informed_by(&op.f);
    if history.ops.iter().any(|op| tells(op) && op.end_ns() > first.began_ns) {
        return result;
    }
    let reason = format!(
        "no read was answered after \"{}\" had begun, so it was not seen what faults do to them; with a longer `duration` in `[load]` \
         some are",
        first.label
    );
    CheckResult { verdict: Verdict::Unknown, reason: Some(reason), ..result }
}

/// A check of operations alone takes the last answer for the final state, and knows nothing of kills. This keeps a loss only
/// if a final answer proves it, and `valid` only if there are such answers for all that was changed.
fn saw_the_end(history: &History, check: &Check, mut result: CheckResult) -> CheckResult {
    // A timeless check does not wait for anything to arrive.
    if check.plain.is_none() || check.timeless || !final_answers::are_expected(history) {
        return result;
    }
    let finals: Vec<u64> = histories::sorted(final_answers::of(history).map(|op| op.index));
    let mut doubt = final_answers::gap(history);
    let mut is_proved = |violation: &Violation| {
        let ops = || violation.ops.iter().filter_map(|index| history.op(*index));
        let Some(read) = ops().find(|op| finals.binary_search(&op.index).is_ok()) else { return false };
        // The first operation may be a read, which saw what had been added earlier.
        let added = ops().find(|op| loads::spec(&op.f).mutates());
        let excuse = final_answers::excuse(history, added.map_or(0, |op| op.invoked_ns), read);
        let is_proved = excuse.is_none();
        doubt = doubt.take().or(excuse);
        is_proved
    };
    let found = result.violations.len();
    result.violations.retain(|violation| violation.kind != "lost" || is_proved(violation));
    match result.violations.len() {
        0 if found > 0 || doubt.is_some() => {
            let reason = doubt
                .unwrap_or_else(|| "something is missing from an answer that was not a final one".to_owned());
            CheckResult { verdict: Verdict::Unknown, reason: Some(reason), violations_total: 0, ..result }
        }
        left if left < found => CheckResult { violations_total: left as u64, ..result },
        _ => result,
    }
}

/// The operations of a run as sessions, regardless of the nodes that served them.
struct SessionView<'h> {
    history: &'h History,
    calls: OnceCell<Option<Calls>>,
}

impl SessionView<'_> {
    /// Turns a `valid` into `unknown` if the operations alone refute it. The session guarantees are judged per node and
    /// by version, because an eventually consistent store promises no more. In the literature the guarantee of the same
    /// name holds for a client across nodes. If only that is violated, `valid` would be misleading and `invalid` would
    /// blame the store for something that it never promised.
    fn confirm(&self, check: &Check, result: CheckResult) -> CheckResult {
        let is_valid = result.verdict == Verdict::Valid;
        let Some(plain) = check.across_nodes.filter(|_| is_valid) else { return result };
        let calls = self.calls.get_or_init(|| {
            let mut calls = Calls::of_plain_reads(self.history)?;
            calls.follow(self.history);
            Some(calls)
        });
        let Some(Ok(answer)) = calls.as_ref().map(|calls| plain.judge(calls, &CheckOptions::default()))
        else {
            return result;
        };
        let Some(proof) = answer.proofs.first().filter(|_| answer.verdict == Verdict::Invalid) else {
            return result;
        };
        let notes = calls.iter().flat_map(|calls| &calls.notes);
        let notes: String = notes.map(|note| format!(" ({note})")).collect();
        let reason = format!(
            "it holds at each node by itself, but not across nodes: {}{notes}. A store whose replicas agree only in the end need not \
             promise that; if yours does, this is a violation",
            proof.story
        );
        CheckResult { verdict: Verdict::Unknown, reason: Some(reason), ..result }
    }
}
