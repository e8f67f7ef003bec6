//! `majority-writes`: a log goes on while a minority is away. Unlike `leader`, it needs no answer that tells who leads.
//!
//! **Definition.** In each [window](crate::facts::reach::windows) that lacks a node and is longer than `elect-within`, the
//! majority acknowledges a message. Nodes that share no message at all are no majority, so their logs are reported too.
//!
//! **Soundness.** Followers may refuse, so every node of the majority must have failed a request that began after the time for an
//! election, and before any acknowledgement. Waits for a CPU extend that time.
//!
//! **Complexity.** O(n × windows).

use super::LOG;
use crate::facts::reach::Reach;
use crate::facts::reach::windows::windows;
use crate::findings::proofs::{Proofs, node};
use crate::findings::text::{at, duration, list};
use crate::{Capability, Check, CheckResult, Run, Sight, Verdict, counts};
use histories::history::Op;
use histories::history::hash::FastMap;

pub static MAJORITY_WRITES: Check = Check {
    name: "majority-writes",
    about: "While a minority is away, the other nodes of a log acknowledge messages again within `elect-within`.",
    must_see: &[Sight::Answer],
    default_mode: |_| None,
    yields_name: true,
    counted: &[("outages", "outage", "outages")],
    check,
    loads: &[&loads::LOG],
    requires: &[Capability::Processes, Capability::FixedMembers],
    ..Check::DEFAULT
};

fn check(run: &Run) -> CheckResult {
    let (history, mut proofs) = (run.history, Proofs::new(run.history));
    let Some(declared_ns) = history.contract.elect_within_ms.map(|ms| ms.saturating_mul(1_000_000)) else {
        return CheckResult::unknown(
            "`elect-within` in `[cluster]` has to say how long an election may take",
        );
    };
    let sends: Vec<&Op> =
        history.ops.iter().filter(|op| op.is_load() && run.load.spec(&op.f).sends()).collect();
    let reach = Reach::new(history);
    let mut outages = windows(&reach, history, reach.total() / 2 + 1);
    outages.retain(|window| {
        window.group != reach.all()
            && window.until_ns - window.from_ns > declared_ns
            // Otherwise a node is merely slow to start.
            && history.faults.iter().any(|fault| fault.overlaps(window.until_ns, window.until_ns))
    });
    if outages.is_empty() {
        proofs.doubt("no minority was away for longer than `elect-within`; that needs a longer `partition`, `kill` or `pause`");
    }
    for window in &outages {
        let (group, from_ns) = (reach.names(window.group), window.from_ns);
        let asked = sends.iter().copied().filter(|op| {
            op.returned_ns.is_some_and(|ns| ns <= window.until_ns)
                && op.invoked_ns >= from_ns
                && group.contains(&node(op))
        });
        let served_ns = asked.clone().filter(|op| op.is_ok()).filter_map(|op| op.returned_ns).min();
        let until_ns = served_ns.unwrap_or(window.until_ns);
        let elect_ns = history.elect_within_ns(from_ns, until_ns).unwrap_or(declared_ns);
        let overdue = asked.filter(|op| {
            op.invoked_ns - from_ns > elect_ns
                && op.returned_ns < Some(until_ns)
                && !history.not_understood.contains_key(&op.index)
        });
        let failed: Option<Vec<&Op>> =
            group.iter().map(|name| overdue.clone().find(|op| node(op) == *name)).collect();
        let story = format!(
            "{} could talk to each other from {} on, and acknowledged no message until {}",
            list(&group),
            at(from_ns),
            at(until_ns)
        );
        match failed {
            Some(failed) => proofs.add(("refused-with-quorum", None), &failed, &[], || {
                format!("{story}. An election may take {}.", duration(declared_ns))
            }),
            None if served_ns.is_none() => proofs.doubt(format!(
                "{story}, but not each of them was seen to fail a request after the time for an election, which a busy machine extends"
            )),
            None => {}
        }
    }
    if !shares_a_message(run, &sends) {
        let log = (LOG.check)(run);
        if log.verdict != Verdict::Valid {
            proofs.doubt("no node showed a message that another one had acknowledged");
        }
        for found in
            log.violations.into_iter().filter(|found| ["diverged", "lost-acknowledged"].contains(&found.kind))
        {
            proofs.add_with((found.kind, None), || found);
        }
    }
    proofs.conclude(counts([("outages", outages.len() as u64)]))
}

/// Whether a node showed a message that another one had acknowledged.
fn shares_a_message(run: &Run, sends: &[&Op]) -> bool {
    let takers: FastMap<_, _> =
        sends.iter().filter(|op| op.is_ok()).map(|op| (&op.value, node(op))).collect();
    run.history.ops.iter().any(|op| {
        op.shown_entries()
            .iter()
            .any(|entry| takers.get(&entry.value).is_some_and(|taker| *taker != node(op)))
    })
}
