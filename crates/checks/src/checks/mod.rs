//! All checks, one file or folder each.

mod availability;
mod convergence;
mod durability;
mod leader;
mod log;
mod lww;
mod monotonic_reads;
mod monotonic_writes;
mod quorum;
mod read_your_writes;
mod staleness;
pub mod total_order;
mod writes_follow_reads;

use crate::{Check, DetectedMistake, Need, levels, linearizability, objects};

/// All checks that a workload may name, in the order of messages and reports.
pub static CHECKS: &[&Check] = &[
    // For replicated stores.
    &convergence::CONVERGENCE,
    &lww::LWW,
    &read_your_writes::READ_YOUR_WRITES,
    &monotonic_reads::MONOTONIC_READS,
    &monotonic_writes::MONOTONIC_WRITES,
    &writes_follow_reads::WRITES_FOLLOW_READS,
    &durability::DURABILITY,
    &quorum::QUORUM,
    &leader::LEADER,
    &staleness::STALENESS,
    &availability::AVAILABILITY,
    // For broadcasts and replicated logs.
    &total_order::TOTAL_ORDER,
    &total_order::SAME_ORDER,
    &total_order::CAUSAL_ORDER,
    &total_order::FIFO_ORDER,
    &log::LOG,
    // For anything, by its operations alone. Each is also in `PLAIN`.
    &Check {
        needs: &[Need::DoneWrites, Need::LastWrites],
        notices: &[DetectedMistake::StrongReads, DetectedMistake::AllReads],
        // A single violation is enough for the verdict.
        counted: &[("keys_left", "key left undecided", "keys left undecided")],
        timeless: true,
        ..Check::of(&linearizability::LINEARIZABILITY)
    },
    &Check { timeless: true, ..Check::of(&levels::SEQUENTIAL) },
    &Check { timeless: true, ..Check::of(&levels::CAUSAL_CONVERGENCE) },
    &Check { timeless: true, ..Check::of(&levels::CAUSAL) },
    &Check { timeless: true, ..Check::of(&levels::REGULAR) },
    &Check { timeless: true, ..Check::of(&levels::SAFE) },
    &Check::of(&objects::SET),
    &Check::of(&objects::COUNTER),
    &Check { timeless: true, ..Check::of(&objects::UNIQUE_IDS) },
    &Check::of(&objects::QUEUE),
];

pub fn find(name: &str) -> Option<&'static Check> {
    CHECKS.iter().copied().find(|check| check.name == name)
}

/// Whether the check `name` needs to see `need`.
pub fn needs(name: &str, need: Need) -> bool {
    find(name).is_some_and(|check| check.needs.contains(&need))
}
