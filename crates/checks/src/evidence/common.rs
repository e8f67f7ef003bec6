//! What several kinds of entry ask of a run.

use std::collections::BTreeMap;

use crate::causes::logged;
use crate::{Check, CheckMode, Checked, Run, Verdict, find_beside, own};
use histories::history::Op;

/// The commonest error of the `failed` operations, and what their nodes logged meanwhile, in parentheses after a space.
pub(super) fn errors(run: &Run, failed: &[&Op]) -> String {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for error in failed.iter().filter_map(|op| op.error()) {
        *counts.entry(error).or_default() += 1;
    }
    let commonest = counts.into_iter().max_by_key(|(_, count)| *count).map(|(error, _)| error.to_owned());
    let told: Vec<String> = commonest.into_iter().chain(logged::refusal_error(run.history, failed)).collect();
    if told.is_empty() { String::new() } else { format!(" ({})", told.join("; ")) }
}

/// The checks on which the verdict rests, or would if they were not `unknown`.
pub(super) fn counting(run: &Run, checked: &[Checked], with_unknown: bool) -> Vec<Check> {
    let counts = |(_, mode, result): &&Checked| {
        *mode != CheckMode::Reported && (with_unknown || result.verdict != Verdict::Unknown)
    };
    let of_program = |name: &str| {
        run.history.declared.checkers.iter().find(|checker| checker.name == name).map(own::check)
    };
    let known = |(name, ..): &Checked| {
        find_beside(&run.history.declared.checkers, name).cloned().or_else(|| of_program(name))
    };
    checked.iter().filter(counts).filter_map(known).collect()
}
