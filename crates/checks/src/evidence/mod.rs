//! What a run must see before it is valid.
//!
//! A system that does nothing breaks no promise, so to find no violation is not enough. Each part of a workload yields entries,
//! and each entry is met by operations of the history or stays open. A run with an open one is `unknown`, never `invalid`.
//! What a workload does not promise needs no evidence.

mod ending;
mod entry;
mod faults;
mod losses;
mod operations;
mod sights;
mod versions;
mod watchers;

use std::collections::BTreeMap;
use std::sync::Arc;

pub use self::entry::{Because, Entry};
pub use self::faults::{Untested, untested};
pub(crate) use self::sights::earned;
pub use self::watchers::shut_out;
use crate::causes::logged;
use crate::{Check, CheckMode, Checked, Run, Verdict, find, own};
use histories::history::Op;

/// All entries of a run, given the results of its checks.
pub fn of(run: &Run, checked: &[Checked]) -> Vec<Entry> {
    let programs: Vec<Check> = run.checkers.iter().map(own::check).collect();
    let counting = checked.iter().filter(|(_, mode, _)| *mode != CheckMode::Reported);
    let known = |name: &str| find(name).or_else(|| programs.iter().find(|check| check.name == name));
    let counting = counting.filter_map(|(name, _, result)| Some((known(name)?, result.verdict)));
    let decided: Vec<&Check> = counting
        .clone()
        .filter(|(_, verdict)| *verdict != Verdict::Unknown)
        .map(|(check, _)| check)
        .collect();

    let mut entries: Vec<Entry> = counting.filter_map(|(check, _)| sights::entry(run, check)).collect();
    entries.extend(faults::entries(run));
    entries.extend(operations::entries(run));
    entries.extend(versions::entries(run));
    entries.extend(ending::entries(run));
    entries.extend(losses::entry(run, &decided));
    entries.extend(watchers::entry(run, &decided));
    entries
}

/// The entries that keep a run from being valid, each with the reason. Those of a check do so by its verdict and its mode.
pub fn open(entries: &[Entry]) -> impl Iterator<Item = (Because, &str)> {
    let of_run = entries.iter().filter(|entry| entry.because != Because::Check);
    of_run.filter_map(|entry| Some((entry.because, entry.open.as_deref()?)))
}

/// The reasons of the open entries that say that operations were not served.
pub fn unserved(entries: &[Entry]) -> Vec<String> {
    let is_of_service = |because| matches!(because, Because::Operation | Because::Heal);
    open(entries).filter(|(because, _)| is_of_service(*because)).map(|(_, why)| why.to_owned()).collect()
}

/// The mode of `served`. A workload that names this check says by it how much service it demands.
fn demanded(run: &Run) -> Option<CheckMode> {
    CheckMode::from_name(run.history.asked.get("served")?)
}

/// The keys that `op` is about, also in the steps of a transaction. `None` stands for all that a node holds.
fn keys(run: &Run, op: &Op, only_changed: bool) -> Vec<Option<Arc<str>>> {
    let spec = run.load.spec(&op.f);
    match spec.steps(op.input()) {
        _ if only_changed && !spec.mutates() => Vec::new(),
        steps if steps.is_empty() => vec![op.key.clone()],
        steps => steps.into_iter().filter(|it| it.writes() || !only_changed).map(|it| Some(it.key)).collect(),
    }
}

/// The commonest error of the `failed` operations, and what their nodes logged meanwhile, in parentheses after a space.
fn errors(run: &Run, failed: &[&Op]) -> String {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for error in failed.iter().filter_map(|op| op.error.as_deref()) {
        *counts.entry(error).or_default() += 1;
    }
    let commonest = counts.into_iter().max_by_key(|(_, count)| *count).map(|(error, _)| error.to_owned());
    let told: Vec<String> = commonest.into_iter().chain(logged::refusal_error(run.history, failed)).collect();
    if told.is_empty() { String::new() } else { format!(" ({})", told.join("; ")) }
}
