//! The requests that set up a scenario have succeeded. Otherwise the run has not met the case that it was written for.

use super::common::errors;
use super::{Because, Entry};
use crate::Run;
use histories::history::nemesis::Premise;
use histories::history::{Op, Phase};

pub(super) fn entries(run: &Run) -> Vec<Entry> {
    // Where others may write too, keys and messages get a prefix.
    let is_same = |sent: &str, asked: &str| {
        sent.strip_suffix(asked)
            .is_some_and(|prefix| prefix.is_empty() || prefix.starts_with('h') && prefix.ends_with('_'))
    };
    let fits = |op: &Op, request: &Premise| {
        *op.f == *request.f
            && op.node.as_deref().zip(request.node.as_deref()).is_none_or(|(at, asked)| at == asked)
            && op.key.as_deref().is_none_or(|key| is_same(key, &request.key))
            && request.value.as_ref().is_none_or(|value| is_same(&op.input().plain(), value))
    };
    let settle_ns = run.history.phase_began_ns(Phase::Settle).unwrap_or(u64::MAX);
    let entry = |what: &String| {
        let requests = || run.history.declared.premises.iter().filter(|request| request.what == *what);
        let ops = run.history.ops.iter().take_while(|op| op.invoked_ns < settle_ns);
        let sent: Vec<&Op> = ops.filter(|op| requests().any(|request| fits(op, request))).collect();
        let seen = sent.iter().find(|op| op.is_ok()).map(|op| vec![op.index]).ok_or_else(|| {
            format!(
                "this workload tests its case only if {what}, but no request for that succeeded{}",
                errors(run, &sent)
            )
        });
        Entry::new(Because::Premise, what, seen)
    };
    histories::sorted(run.history.declared.premises.iter().map(|request| &request.what))
        .into_iter()
        .map(entry)
        .collect()
}
