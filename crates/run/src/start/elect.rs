//! Waiting, before the load begins, until the system has a leader.

use std::time::{Duration, Instant};

use crate::options::Options;
use crate::start::readiness::early_exit;
use crate::start::started::{SetupError, System};
use crate::time_limit::CpuAwareTimeout;
use clients::load::StatusWatch;

/// The check `leader` needs answers that span all of `elect-within`, and knows of waits for a CPU only by the second.
/// If the wait ended with that time, chance would decide whether a cluster without a leader is invalid or unknown.
const PROOF_MARGIN: Duration = Duration::from_secs(1);

/// How often the leader is checked.
const POLL: Duration = Duration::from_millis(5);

/// Starts polling the nodes' status if the workload needs it, and waits for a leader if it promises one. If none was
/// elected, [`System::leaderless`] is set and no load is applied. Nodes that do not report roles may still have a
/// leader: they are loaded after the time allowed for an election.
///
/// # Errors
/// A node exited meanwhile.
pub(crate) fn watch(options: &Options, system: &mut System) -> Result<(), SetupError> {
    let shared = &system.shared;
    let Some(period) = shared.plan.probe else { return Ok(()) };
    let watch = StatusWatch::start(&shared.runtime, &shared.targets, shared.clients, period);
    system.watch = Some(watch);
    let Some(elect_within) = shared.plan.elect_within else { return Ok(()) };
    let leaders = shared.targets.leaders();
    // A slow node may not have joined the election yet.
    let within = (elect_within + PROOF_MARGIN).max(shared.ready_within);
    let began = Instant::now();
    let time_limit = CpuAwareTimeout::new(within, shared, &shared.plan.ids);
    let election = CpuAwareTimeout::new(elect_within, shared, &shared.plan.ids);
    while leaders.leader().is_none() {
        if let Some(failure) = early_exit(shared, &system.events) {
            return Err(SetupError::System(failure));
        }
        if options.interrupt.asked() || shared.is_program_broken() {
            return Ok(());
        }
        let unknowable = leaders.are_unknowable();
        if time_limit.is_over() || unknowable && election.is_over() {
            let words = leaders.describe().join("; ");
            match end(unknowable, began.elapsed(), &words) {
                NoLeader::Unknown(note) => system.notes.push(note),
                NoLeader::Leaderless(line) => system.leaderless = Some(line),
            }
            return Ok(());
        }
        std::thread::sleep(POLL);
    }
    Ok(())
}

/// The outcome when no node claimed to be leader.
#[derive(Debug, PartialEq, Eq)]
enum NoLeader {
    /// There may be a leader: a note.
    Unknown(String),
    /// There is none: a failure.
    Leaderless(String),
}

fn end(unknowable: bool, waited: Duration, words: &str) -> NoLeader {
    match unknowable {
        true => {
            NoLeader::Unknown(format!("the leader is not known, because no node reports its role: {words}"))
        }
        false => NoLeader::Leaderless(format!(
            "no leader was ever elected, {:.1} s after every node was up: {words}",
            waited.as_secs_f64()
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nodes_that_do_not_report_their_role_may_have_a_leader_however_long_it_took() {
        for seconds in [1, 10, 60] {
            let end = |unknowable| end(unknowable, Duration::from_secs(seconds), "A: the answer has no role");
            assert!(matches!(end(true), NoLeader::Unknown(_)));
            assert!(matches!(end(false), NoLeader::Leaderless(_)));
        }
    }
}
