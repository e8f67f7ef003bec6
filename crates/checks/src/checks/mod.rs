//! The registry of checks. Those that need nodes, versions or faults have a file or folder here, and a row in `OF_RUNS`. The
//! plain ones come from their rows in [`plain::REGISTRY`].
//!
//! # Adding a check
//!
//! 1. Write `my_check.rs` here with a `Check`, and add its `mod` line and its row in `OF_RUNS`.
//! 2. Name it in `docs/reference/checks.md` and `docs/reference/compatibility.md`.
//! 3. Give each kind of violation an entry or a headline in `crates/checks/violations.md`.
//! 4. First test the cases in which a correct system looks wrong: a write that timed out and took effect
//!    later or never, a higher version from a slower clock, a kill with `durability = "memory"`.
//! 5. Give a bundled node the bug that it is to find.
//!
//! A check keeps these rules:
//!
//! - It reports only what no correct system could have produced. Nodes also crash by themselves:
//!   `history.lives` has all their processes, `history.faults` only what the harness did.
//! - The `ops` of a violation are minimal. There is at most one violation for each kind and key, worst first,
//!   up to `MAX_VIOLATIONS`; `affected` has the exact counts.
//! - Each `Cause` has a test in which its condition does not hold. It says that a node always does something
//!   only if that explains all that the node did.
//! - With nothing to judge it is `unknown`, and `reason` names, in backticks, a setting that helps.
//! - It takes about n log n for millions of operations, and does not copy them all.
//!
//! In `crates/checks/tests/checks/`, `saboteurs/` tries every check against broken systems, and
//! `sim/lww/tests.rs` against correct ones. Each lists the checks to which it does not apply.

pub mod assertions;
mod availability;
mod convergence;
mod crashes;
pub(crate) mod durability;
pub(crate) mod echo;
mod elections;
mod forbidden_lines;
mod goals;
pub(crate) mod kafka;
mod known_leader;
mod leader;
mod log;
mod lww;
mod monotonic_copies;
mod monotonic_reads;
mod monotonic_writes;
mod quorum;
mod read_your_writes;
mod recovery;
mod replies;
mod service;
mod staleness;
pub mod total_order;
mod transactions;
mod watch;
mod writes_follow_reads;

pub use forbidden_lines::FORBIDDEN_LINES;
pub use recovery::RECOVERY;
pub use service::{SERVED, SERVICE};
pub use watch::{Owed, WATCH, watchers_owed};

use std::sync::LazyLock;

use crate::{Check, plain};
use histories::history::checker::Checker;
use loads::Load;

/// The checks that need a history recorded by the harness.
static OF_RUNS: &[&Check] = &[
    // For replicated stores.
    &convergence::CONVERGENCE,
    &lww::LWW,
    &lww::LAMPORT,
    &read_your_writes::READ_YOUR_WRITES,
    &monotonic_reads::MONOTONIC_READS,
    &monotonic_writes::MONOTONIC_WRITES,
    &writes_follow_reads::WRITES_FOLLOW_READS,
    &durability::DURABILITY,
    &quorum::QUORUM,
    &leader::LEADER,
    &elections::ELECTIONS,
    &known_leader::KNOWN_LEADER,
    &monotonic_copies::MONOTONIC_COPIES,
    &staleness::STALENESS,
    &availability::AVAILABILITY,
    &service::SERVICE,
    &service::SERVED,
    &service::ALWAYS_SERVED,
    &service::LOCAL_WRITES,
    &recovery::RECOVERY,
    &crashes::CRASHES,
    &forbidden_lines::FORBIDDEN_LINES,
    &assertions::ASSERTIONS,
    // For broadcasts and replicated logs.
    &total_order::TOTAL_ORDER,
    &total_order::SAME_ORDER,
    &total_order::CAUSAL_ORDER,
    &total_order::FIFO_ORDER,
    &total_order::ANY_ORDER,
    &log::LOG,
    &service::MAJORITY_WRITES,
    &kafka::KAFKA,
    &kafka::LISTED_OFFSETS,
    &kafka::COMMITTED_OFFSETS,
    &kafka::COMMITTED_VISIBLE,
    // For the subscribers of client programs.
    &watch::WATCH,
    // For other loads.
    &transactions::OWN_WRITES,
    &transactions::REPLICATION,
    &transactions::SAME_READS,
    &echo::ECHO,
    // For nodes that speak Maelstrom's protocol.
    &replies::REPLIES,
    &goals::GOALS,
];

/// The checks that need nothing but operations, and so judge histories of any origin.
pub static OF_OPERATIONS: LazyLock<Vec<Check>> =
    LazyLock::new(|| plain::REGISTRY.iter().map(Check::of).collect());

/// All checks that a workload may name, in the order of messages and reports.
pub static CHECKS: LazyLock<Vec<&Check>> = LazyLock::new(|| {
    let is_offered = |check: &&Check| check.plain.is_some_and(|plain| plain.for_workloads);
    OF_RUNS.iter().copied().chain(OF_OPERATIONS.iter().filter(is_offered)).collect()
});

/// The names of all checks, each once: those of [`CHECKS`], then those that only `harness check` offers.
pub fn names() -> Vec<&'static str> {
    let others = OF_OPERATIONS.iter().filter(|check| find(check.name).is_none());
    CHECKS.iter().copied().chain(others).map(|check| check.name).collect()
}

/// The check that judges operations alone under this name.
pub fn find_of_operations(name: &str) -> Option<&'static Check> {
    OF_OPERATIONS.iter().find(|check| check.name == name)
}

/// The check that judges runs under this name.
pub fn find(name: &str) -> Option<&'static Check> {
    CHECKS.iter().copied().find(|check| check.name == name)
}

/// The same, unless one of the user's `checkers` has taken the name.
pub fn find_beside(checkers: &[Checker], name: &str) -> Option<&'static Check> {
    find(name).filter(|_| checkers.iter().all(|own| own.name != name))
}

/// The checks that can judge `load`.
pub fn of_load(load: &Load) -> impl Iterator<Item = &'static Check> + Clone {
    CHECKS.iter().copied().filter(move |check| check.loads.contains(&load))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::Need;

    #[test]
    fn each_name_has_one_check_for_runs_and_at_most_one_of_operations() {
        let names = names();
        assert_eq!(histories::sorted(names.iter()).len(), names.len(), "{names:?}");
        let plain = plain::PLAIN.iter().map(|check| check.name);
        assert_eq!(histories::sorted(plain.clone()).len(), plain::REGISTRY.len());
        assert!(plain.eq(OF_OPERATIONS.iter().map(|check| check.name)));
    }

    #[test]
    fn a_row_of_a_plain_check_says_what_runs_know_of_it() {
        let linearizability = find("linearizability").unwrap();
        assert!(linearizability.timeless && linearizability.needs.contains(&Need::LastWrites));
        assert_eq!(linearizability.counted[0].0, "keys_left");
        assert!(!find("sequential").unwrap().needs.contains(&Need::LastWrites));
        assert!(!find("counter").unwrap().timeless);
        assert!(find("eventual").is_none() && names().contains(&"eventual"));
    }

    #[test]
    fn a_check_of_runs_hides_a_plain_one_only_if_it_asks_that_one_too() {
        let shared = OF_RUNS.iter().filter_map(|check| Some((check, plain::find(check.name)?)));
        assert_eq!(
            shared.clone().count(),
            OF_RUNS.iter().filter(|check| check.across_nodes.is_some()).count()
        );
        for (check, plain) in shared {
            assert!(check.across_nodes.is_some_and(|asked| std::ptr::eq(asked, plain)), "{}", check.name);
        }
    }
}
