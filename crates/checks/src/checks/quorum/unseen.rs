//! Kills whose time the harness does not know well enough to judge what was acknowledged just after them.
//!
//! A store that claims too much shows it only while its leader has lost the followers and still leads, which may be for
//! less than a second. A process counts as alive until it was found to have ended. If the harness had no CPU to find that
//! out, no acknowledgement of that time can be disproved, and the refusals after it show nothing.

use crate::facts::Facts;
use crate::facts::quorums::DeclaredQuorums;
use histories::history::{Fault, History, Impact};

/// On an idle machine a killed process is found to have ended well within this time, ns.
const FOUND_WITHIN_NS: u64 = 50_000_000;
const SIGKILL: i32 = 9;

/// Why nothing can be said: every kill that left fewer than W nodes was seen late, and writes were acknowledged
/// meanwhile.
pub fn reason(history: &History, facts: &Facts, declared: DeclaredQuorums) -> Option<String> {
    let quorum = declared.write?;
    let leaves_too_few = |fault: &&Fault| {
        let left = DeclaredQuorums::between(history, fault.began_ns, fault.began_ns)
            .nodes
            .saturating_sub(fault.target.len() as u64);
        fault.took_effect && fault.does(&[Impact::EndsProcess]) && (1..quorum).contains(&left)
    };
    let kills = history.faults.iter().filter(leaves_too_few);
    let unjudged: Option<usize> = kills.map(|kill| unjudged_after(history, facts, kill)).sum();
    let writes = unjudged.filter(|writes| *writes > 0)?;
    Some(format!(
        "{writes} writes were acknowledged after so many nodes were to be killed that fewer than W are left. But the harness \
         waited for a CPU: whether those nodes were still alive shows on a machine that is less busy"
    ))
}

/// The number of writes that were acknowledged while the targets of `kill` may have been dead or alive. `None`: their end was
/// seen in time.
fn unjudged_after(history: &History, facts: &Facts, kill: &Fault) -> Option<usize> {
    let lives = kill.target.iter().filter_map(|node| history.lives.get(&**node));
    let ended = lives.filter_map(|lives| lives.iter().find(|life| life.ended_ns >= Some(kill.began_ns)));
    let found_ns =
        ended.filter(|life| life.signal == Some(SIGKILL)).filter_map(|life| life.ended_ns).max()?;
    if history.harness_waited_ns(kill.began_ns, found_ns) <= FOUND_WITHIN_NS {
        return None;
    }
    let acknowledged = facts.writes.iter().filter(|write| write.acked_by_quorum()).map(|write| write.op);
    let later = acknowledged.filter(|op| op.invoked_ns > kill.began_ns + FOUND_WITHIN_NS);
    Some(later.filter(|op| op.returned_ns() < Some(found_ns)).count())
}
