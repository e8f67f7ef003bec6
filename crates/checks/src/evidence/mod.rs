//! What a run must see before it is valid.
//!
//! A system that does nothing breaks no promise, so to find no violation is not enough. Each part of a workload yields entries,
//! and each entry is met by operations of the history or stays open. A run with an open one is `unknown`, never `invalid`.
//! What a workload does not promise needs no evidence.

mod common;
mod ending;
mod entry;
mod faults;
mod losses;
mod operations;
mod requests;
mod sights;
mod situations;
mod understood;
mod versions;
mod watchers;

use self::common::counting;
pub use self::entry::{Because, Entry};
pub use self::faults::{Untested, untested};
pub(crate) use self::losses::looks_for_losses;
pub(crate) use self::sights::earned;
pub use self::situations::Situation;
pub use self::watchers::shut_out;
use crate::{Checked, Run};

/// All entries of a run, given the results of its checks.
pub fn of(run: &Run, checked: &[Checked]) -> Vec<Entry> {
    let (counting, decided) = (counting(run, checked, true), counting(run, checked, false));
    let mut entries: Vec<Entry> = counting.iter().filter_map(|check| sights::entry(run, check)).collect();
    entries.extend(faults::entries(run));
    entries.extend(operations::entries(run));
    entries.extend(versions::entries(run));
    entries.extend(ending::entries(run));
    entries.extend(understood::entry(run));
    entries.extend(requests::entries(run));
    entries.extend(situations::entries(run));
    entries.extend(losses::entry(run, &decided));
    entries.extend(watchers::entry(run, &decided));
    entries
}

/// The entries that keep a run from being valid, each with the reason. Those of a check do so by its verdict and its mode.
pub fn open(entries: &[Entry]) -> impl Iterator<Item = (Because, &str)> {
    let of_run = entries.iter().filter(|entry| entry.because != Because::Check);
    of_run.filter_map(|entry| Some((entry.because, entry.open.as_deref()?)))
}

/// Why operations of the run count as not served.
pub fn unserved(run: &Run) -> Vec<String> {
    unserved_in(&of(run, &[]))
}

/// The same, from the run's entries.
pub fn unserved_in(entries: &[Entry]) -> Vec<String> {
    let is_of_service = |because| matches!(because, Because::Operation | Because::Heal);
    open(entries).filter(|(because, _)| is_of_service(*because)).map(|(_, why)| why.to_owned()).collect()
}
