//! Writes refused although a majority with W replicas could serve.
//!
//! The promise (`elect-within`): once a majority can communicate, it has a serving leader within that time. A window
//! ([`windows`](crate::facts::reach::windows)) has such a majority. What remains of it after `elect-within` must last
//! at least [`MIN_NS`], and of at least [`MIN_WRITES`] writes invoked and answered in that time *none* was
//! acknowledged.
//!
//! A correct store can look the same
//! - if the writes were sent to followers, which may refuse them. So they must have been sent to a node that claimed to
//!   lead in one term before and after them, or to every node of the majority;
//! - if the machine is overloaded. So only intervals count in which all nodes of the majority promptly answered other
//!   requests, and `elect-within` starts with such an interval. A single acknowledged write in the window excludes it.

use super::anomaly::QuorumViolation;
use crate::facts::quorums::DeclaredQuorums;
use crate::facts::reach::answers::Answers;
use crate::facts::reach::windows::of_majorities;
use crate::facts::reach::{MARGIN_NS, NodeSet, Reach, members};
use crate::facts::{Facts, WriteId};
use crate::findings::Findings;

/// Minimum remaining length of a window after the election time, ns.
const MIN_NS: u64 = 1_000_000_000;
/// Minimum number of refused writes.
const MIN_WRITES: usize = 5;
/// Minimum number of refused writes per node if no leader is known.
const MIN_WRITES_PER_NODE: usize = 2;

/// What was judged.
#[derive(Clone, Debug, Default)]
pub struct Windows {
    /// The number of windows in which writes had to be served.
    pub judged: u64,
    /// The total length of the others in which no write was acknowledged, because nodes waited for a CPU and may have
    /// needed that time to elect a leader, ns.
    pub undecided_ns: u64,
    /// The first one in which none was acknowledged beside a deaf node, in words.
    pub deaf: Option<String>,
}

/// Judges every window.
pub fn judge(
    facts: &Facts,
    reach: &Reach,
    declared: DeclaredQuorums,
    findings: &mut Findings<QuorumViolation>,
) -> Windows {
    let history = facts.history;
    let mut found = Windows::default();
    let Some(quorum) = declared.write else { return found };

    let answers = Answers::new(reach, history);
    for window in of_majorities(reach, history, quorum as usize) {
        let Some(elect_ns) = history.elect_within_ns(window.from_ns, window.until_ns) else {
            return found;
        };
        let declared_ns = history.contract.elect_within_ms.unwrap_or_default().saturating_mul(1_000_000);
        let was_starved = elect_ns > declared_ns;
        let elect_ns = elect_ns.max(MARGIN_NS);
        let serving_ns = window.from_ns.saturating_add(elect_ns);
        if served(facts, serving_ns, window.until_ns) {
            found.judged += 1;
            continue;
        }
        if window.has_deaf {
            let is_long = serving_ns.saturating_add(MIN_NS) <= window.until_ns;
            found.deaf =
                found.deaf.or(is_long.then(|| window.deaf_doubt(reach, "no write was acknowledged")));
            continue;
        }
        let judged_before = found.judged;
        for (from_ns, until_ns) in answers.awake(window.group, false, window.from_ns, window.until_ns) {
            let due_ns = from_ns.saturating_add(elect_ns);
            if due_ns.saturating_add(MIN_NS) > until_ns {
                continue;
            }
            if let Some((refused, leader)) =
                all_refused(facts, reach, &answers, window.group, (due_ns, until_ns))
            {
                found.judged += 1;
                let group = reach.names(window.group).into_iter().map(str::to_owned).collect();
                let leader = leader.map(|node| reach.names(1 << node)[0].to_owned());
                let span = (from_ns, due_ns, until_ns);
                findings.add(facts, QuorumViolation::Refused { refused, group, leader, span, quorum });
                break;
            }
        }
        let due_ns = window.from_ns.saturating_add(declared_ns);
        let refused_long = || {
            due_ns.saturating_add(MIN_NS) <= window.until_ns
                && !served(facts, due_ns, window.until_ns)
                && all_refused(facts, reach, &answers, window.group, (due_ns, window.until_ns)).is_some()
        };
        if was_starved && found.judged == judged_before && refused_long() {
            found.undecided_ns += window.until_ns - window.from_ns;
        }
    }
    found
}

/// Whether any write was acknowledged in the interval.
fn served(facts: &Facts, from_ns: u64, to_ns: u64) -> bool {
    facts
        .writes
        .iter()
        .any(|write| write.acked_by_quorum() && write.op.invoked_ns <= to_ns && write.acked_ns() >= from_ns)
}

/// The writes invoked in the interval.
fn within<'a>(facts: &'a Facts, from_ns: u64, to_ns: u64) -> impl Iterator<Item = WriteId> + 'a {
    let first = facts.writes.partition_point(|write| write.op.invoked_ns < from_ns);
    (first..facts.writes.len())
        .take_while(move |id| facts.writes[*id].op.invoked_ns <= to_ns)
        .map(|id| id as WriteId)
}

/// The refused writes that prove the violation, and the leader, if known.
fn all_refused(
    facts: &Facts,
    reach: &Reach,
    answers: &Answers,
    group: NodeSet,
    (due_ns, until_ns): (u64, u64),
) -> Option<(Vec<WriteId>, Option<usize>)> {
    let mut refused: Vec<Vec<WriteId>> = vec![Vec::new(); reach.total()];
    for id in within(facts, due_ns, until_ns) {
        let write = facts.write(id);
        let ended = write.op.returned_ns().is_some_and(|returned_ns| returned_ns <= until_ns);
        let understood = !facts.history.not_understood.contains_key(&write.op.index);
        if let Some(node) = reach.find(facts.node_name(write.node)).filter(|_| ended && understood) {
            refused[node].push(id);
        }
    }
    for node in members(group) {
        let Some((from_ns, to_ns)) = answers.led(node, due_ns, until_ns) else { continue };
        let during = |id: &&WriteId| {
            let op = facts.write(**id).op;
            op.invoked_ns > from_ns && op.returned_ns().is_some_and(|returned_ns| returned_ns < to_ns)
        };
        let ids: Vec<WriteId> = refused[node].iter().filter(during).take(MIN_WRITES).copied().collect();
        if to_ns - from_ns >= MIN_NS && ids.len() == MIN_WRITES {
            return Some((ids, Some(node)));
        }
    }
    let each = members(group).all(|node| refused[node].len() >= MIN_WRITES_PER_NODE);
    let all: usize = members(group).map(|node| refused[node].len()).sum();
    if !each || all < MIN_WRITES {
        return None;
    }
    let few = |node: usize| {
        refused[node].iter().take(MIN_WRITES.div_ceil(group.count_ones() as usize).max(MIN_WRITES_PER_NODE))
    };
    let mut ids: Vec<WriteId> = members(group).flat_map(few).copied().collect();
    ids.sort_unstable();
    Some((ids, None))
}
