//! What several kinds of entry ask of a run.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::causes::logged;
use crate::{CheckMode, Run};
use histories::history::Op;

/// The mode of `served`. A workload that names this check says by it how much service it demands.
pub(super) fn demanded(run: &Run) -> Option<CheckMode> {
    CheckMode::from_name(run.history.asked.get("served")?)
}

/// The keys that `op` is about, also in the steps of a transaction. `None` stands for all that a node holds.
pub(super) fn keys(run: &Run, op: &Op, only_changed: bool) -> Vec<Option<Arc<str>>> {
    let steps = run.load.spec(&op.f).steps(op.input());
    if steps.is_empty() && (!only_changed || run.load.is_change(op)) {
        return vec![op.key.clone()];
    }
    steps.into_iter().filter(|it| it.writes() || !only_changed).map(|it| Some(it.key)).collect()
}

/// The commonest error of the `failed` operations, and what their nodes logged meanwhile, in parentheses after a space.
pub(super) fn errors(run: &Run, failed: &[&Op]) -> String {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for error in failed.iter().filter_map(|op| op.error.as_deref()) {
        *counts.entry(error).or_default() += 1;
    }
    let commonest = counts.into_iter().max_by_key(|(_, count)| *count).map(|(error, _)| error.to_owned());
    let told: Vec<String> = commonest.into_iter().chain(logged::refusal_error(run.history, failed)).collect();
    if told.is_empty() { String::new() } else { format!(" ({})", told.join("; ")) }
}
