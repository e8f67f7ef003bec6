//! All kinds of faults: their syntax and the demands they expand to. One file per fault; see [`FAULTS`].
//!
//! # Adding a fault
//!
//! 1. Write `my_fault.rs` here with a `FaultKind`, and add its `mod` line and its line in `FAULTS`.
//!    `NodeFault` and `LinkFault` do the same to each node or link, and know roles such as `leader`.
//! 2. Give it a row in `effects` (`crates/histories/src/history/impact.rs`), which tells checks, reports and
//!    searches what it does.
//! 3. Write the generated pages anew.
//!
//! That is all if the existing demands can express it. A new demand or impairment also needs:
//!
//! - its place in `fold.rs`;
//! - carrying out, in `nemesis.rs` and `crates/run/src/drive/faults.rs`; for an impairment in
//!   `crates/network/src/link/policy.rs`, and for a fault of a machine in `nemesis/machines.rs`;
//! - evidence that it took effect: a field of `Evidence` or a variant of `Seen`, which
//!   `crates/reports/src/evidence.rs` puts into words.
//!
//! A new trigger is a variant of `When`, which `nemesis/watch.rs` recognises. `crates/search/src/hunt/aim.rs`
//! says after which faults it is worth waiting for.

pub use super::draw::Draw;
pub(super) use kind::table;
pub use kind::{Decode, Effect, Fault, FaultKind};
pub(super) use membership::ANY_OUTSIDER;
pub(super) use partition::ring_or_bridge;

mod clock;
mod corrupt;
mod corrupt_file;
mod datagram_fault;
mod delay;
mod disk;
mod drop;
mod duplicate;
mod jitter;
mod kill;
pub(super) mod kind;
mod membership;
mod node_fault;
mod partition;
mod pause;
mod power_loss;
mod process;
mod reorder;
mod reset;
mod restart;
mod run;
mod slow;
mod stop;
mod throttle;
mod upgrade;
mod wipe;

/// All kinds of faults. To add one, add its file, a line here, and a row for its effects in `histories/src/history/impact.rs`.
pub static FAULTS: &[&FaultKind] = &[
    &kill::KILL,
    &stop::STOP,
    &restart::RESTART,
    &pause::PAUSE,
    &slow::SLOW,
    &partition::PARTITION,
    &delay::DELAY,
    &jitter::JITTER,
    &throttle::THROTTLE,
    &reset::RESET,
    &drop::DROP,
    &duplicate::DUPLICATE,
    &reorder::REORDER,
    &corrupt::CORRUPT,
    &power_loss::POWER_LOSS,
    &disk::DISK,
    &corrupt_file::CORRUPT_FILE,
    &clock::CLOCK,
    &wipe::WIPE,
    &membership::JOIN,
    &membership::LEAVE,
    &upgrade::UPGRADE,
    &run::RUN,
];

pub fn find(name: &str) -> Option<&'static FaultKind> {
    FAULTS.iter().copied().find(|kind| kind.name == name)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use histories::history::{Harm, Impact, Maintenance};

    #[test]
    fn fault_kinds_have_unique_names_and_one_line_descriptions() {
        let names: BTreeSet<_> = FAULTS.iter().map(|kind| kind.name).collect();
        assert_eq!(names.len(), FAULTS.len(), "names are unique");
        for kind in FAULTS {
            let is_known = Impact::of(kind.name).is_some()
                || Harm::of(kind.name).is_some()
                || Maintenance::of(kind.name).is_some();
            assert!(
                is_known,
                "{}: `Impact::of`, `Harm::of` or `Maintenance::of` must say what it does",
                kind.name
            );
            assert!(kind.about.ends_with('.'), "{}: a sentence", kind.name);
            assert!(kind.about.len() <= 120, "{}: one line", kind.name);
            assert!(std::ptr::eq(find(kind.name).unwrap(), *kind));
        }
    }
}
