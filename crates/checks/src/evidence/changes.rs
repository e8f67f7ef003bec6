//! The system still takes changes in the end. Final operations only read, and each single transaction may abort.

use std::cell::LazyCell;

use super::common::{demanded, errors};
use super::ending::{are_all_routed, began_ns};
use super::operations::{Calm, GRACE_NS, OF_A_LOAD, grouped, is_disturbed, leader_advice, must_serve};
use super::{Because, Entry};
use crate::Run;
use crate::facts::followers::is_routed;
use crate::facts::roles::may_lead;
use crate::findings::text::at;
use histories::history::hash::FastMap;
use histories::history::{History, Op, Outcome, Phase};

/// The last change that succeeded, and the later ones that had no reason to fail.
struct Tail<'h> {
    /// `None`: at any node.
    node: Option<&'h str>,
    /// `None`: this node has taken none.
    last: Option<&'h Op>,
    failed: Vec<&'h Op>,
    /// Whether a client has to go on after the heal.
    is_suspect: bool,
    has_stalled: bool,
}

pub(super) fn entry(run: &Run) -> Option<Entry> {
    let tails = tails(run, &run.ending?.to_leader);
    let serving = || Vec::from_iter(tails.iter().filter_map(|tail| tail.last.and(tail.node)));
    // After the heal only stalled nodes are asked, so their failures are also the last ones of the cluster.
    let is_partial = tails.iter().any(|tail| tail.node.is_some() && tail.failed.is_empty());
    let stalled = tails.iter().filter(|tail| tail.has_stalled);
    let seen = match stalled.min_by_key(|tail| is_partial && tail.node.is_none()) {
        None => Ok(vec![tails.first()?.last?.index]),
        Some(Tail { node, last, failed, .. }) => Err(format!(
            "no change was acknowledged{}{}, although {} {} tried with all faults lifted{}{}",
            node.map(|node| format!(" at {node}")).unwrap_or_default(),
            last.map(|op| format!(" after {}", at(op.end_ns()))).unwrap_or_default(),
            failed.len(),
            if failed.len() == 1 { "was" } else { "were" },
            errors(run, failed),
            last.map_or_else(|| leader_advice(run, &failed[0].f, &serving()), |_| String::new())
        )),
    };
    Some(Entry::new(Because::Operation, "changes are acknowledged up to the end", seen))
}

/// The nodes at which a client has to go on until a change succeeds; `None` stands for any node. `to_leader`: the operations
/// that clients send to the leader.
pub fn stalled(run: &Run, to_leader: &[String]) -> Vec<Option<String>> {
    // If the load has already shown that a node refuses everything, it need not be tried again.
    let is_news = LazyCell::new(|| super::operations::entries(run).iter().all(|entry| entry.open.is_none()));
    let tails = tails(run, to_leader).into_iter();
    let stalled = tails.filter(|tail| tail.is_suspect && (tail.last.is_some() || *is_news));
    stalled.map(|tail| tail.node.map(str::to_owned)).collect()
}

/// That of the cluster, and then those of the nodes that must take changes.
fn tails<'h>(run: &Run<'h>, to_leader: &[String]) -> Vec<Tail<'h>> {
    let (history, load) = (run.history, run.load);
    // A state of a crash gets its own write, Maelstrom counts operations, and a lock may stay taken.
    let is_exempt = run.is_crash_state || run.maelstrom.is_some() || load.last_call.is_some();
    if is_exempt || demanded(run).is_some_and(|mode| !mode.forbids_violations()) {
        return Vec::new();
    }
    let settle_ns = began_ns(history).unwrap_or(u64::MAX);
    let heal_ns = history.phase_began_ns(Phase::Heal).unwrap_or(u64::MAX);
    let ops = history.ops.iter().take_while(|op| op.invoked_ns < settle_ns);
    let changes: Vec<&Op> =
        ops.filter(|op| op.is_load() && load.spec(&op.f).tests_changes(op.input())).collect();
    let (calm, are_all_routed) = (Calm::of(run), are_all_routed(history, to_leader));
    let mut first_taken = FastMap::default();
    for op in changes.iter().filter(|op| op.is_ok()) {
        first_taken.entry(&op.node).or_insert(op.index);
    }
    let is_starting = |op: &Op| first_taken.get(&op.node).is_some_and(|first| op.index < *first);
    let tail = |node: Option<&'h str>, changes: &[&'h Op]| {
        let (before, later) =
            changes.split_at(changes.iter().rposition(|op| op.is_ok()).map_or(0, |at| at + 1));
        let is_at_standby =
            are_all_routed && before.last().is_some_and(|last| ends_at_standby(run, to_leader, last));
        // The user's own operations may be refused for good, as when all seats are sold, but not just from a fault on, nor for
        // want of a leader. What a node refused before it took its first change only shows that it was slow to start.
        let refused = before.iter().filter(|op| op.outcome == Outcome::Fail && !is_starting(op));
        let may_refuse = load.custom.is_some()
            && !is_at_standby
            && refused.chain(later.first()).any(|op| !is_disturbed(history, op, GRACE_NS));
        let is_owed = |op: &&Op| {
            // A node that may stay away must not keep the lead, as clients then have no other.
            let may_stay_away = || op.node.as_ref().is_some_and(|node| history.may_stay_away(node));
            !(may_refuse && op.outcome == Outcome::Fail) && (is_routed(op, to_leader) || !may_stay_away())
        };
        let (last, owed) = (before.last().copied(), later.iter().copied().filter(is_owed));
        let latest = owed.clone().next_back().filter(|op| node.is_none() || !run.is_left_to_leader(op));
        // Few or excused failures prove nothing, but after a restart they are a reason to go on.
        let fails_since_restart = latest.is_some_and(|op| has_restarted(history, node, last, op));
        // So is a vain search for another leader, as a standby could serve the final reads.
        let lacks_leader = are_all_routed
            && last.is_some_and(|last| {
                owed.clone().any(|op| op.node != last.node) || is_at_standby || needs_change(run, last)
            });
        let failed: Vec<&Op> =
            owed.filter(|op| op.returned_ns.is_some_and(|ns| calm.is_undisturbed(op, 0, ns))).collect();
        let are_many = failed.len() >= OF_A_LOAD;
        let is_suspect = are_many || fails_since_restart || lacks_leader;
        // A client that goes on may use up all its time in one attempt.
        let has_stalled = are_many || is_suspect && failed.iter().any(|op| op.invoked_ns >= heal_ns);
        (Tail { node, last, failed, is_suspect, has_stalled }, may_refuse)
    };
    let (of_cluster, may_refuse) = tail(None, &changes);
    if of_cluster.last.is_none() {
        return Vec::new();
    }
    let is_for_any_node = |op: &&Op| !(is_routed(op, to_leader) || may_refuse && op.outcome == Outcome::Fail);
    let nodes = grouped(changes.iter().copied().filter(is_for_any_node), |op| op.node.as_deref());
    let serving = nodes.into_iter().filter(|(node, _)| must_serve(run, node));
    let of_nodes = serving.map(|(node, changes)| tail(Some(node), &changes).0);
    let of_nodes = of_nodes.filter(|tail| tail.last.is_some() || owes_a_first(run, tail));
    // The last failure decides: what a node has failed as the leader, it cannot make up for once it follows.
    let of_nodes = of_nodes.filter(|tail| tail.failed.last().is_none_or(|op| !run.is_left_to_leader(op)));
    std::iter::once(of_cluster).chain(of_nodes).collect()
}

/// Whether the reads after the heal and after the `last` change have ended at a standby. Final reads count only if there are no
/// others, as no change can be tried after them.
fn ends_at_standby(run: &Run, to_leader: &[String], last: &Op) -> bool {
    let history = run.history;
    let since_ns = history.phase_began_ns(Phase::Heal).unwrap_or(u64::MAX).max(last.end_ns());
    let later = history.ops.iter().rev().take_while(|op| op.invoked_ns >= since_ns);
    let mut reads = later.filter(|op| is_routed(op, to_leader) && !run.load.is_change(op));
    let settle_ns = began_ns(history).unwrap_or(u64::MAX);
    let read = reads.clone().find(|op| op.invoked_ns < settle_ns).or_else(|| reads.next());
    read.and_then(|op| op.node.as_deref()).is_some_and(|node| !may_lead(history, run.load, to_leader, node))
}

/// Whether only a change can show that there is still a leader after the `last` one. A custom load may have no read to repeat.
fn needs_change(run: &Run, last: &Op) -> bool {
    let settle_ns = began_ns(run.history).unwrap_or(u64::MAX);
    let mut of_load = run.history.ops.iter().filter(|op| op.is_load() && op.invoked_ns < settle_ns);
    run.load.custom.is_some()
        && of_load.all(|op| run.load.is_change(op))
        && run.history.lives.len() > 1
        && run.history.faults.iter().any(|fault| fault.ended_ns > Some(last.invoked_ns))
}

/// Whether `node`, or without it any node, was started again before `later`, and after `earlier` if there is one.
fn has_restarted(history: &History, node: Option<&str>, earlier: Option<&Op>, later: &Op) -> bool {
    let own = history.lives.iter().filter(|(id, _)| node.is_none_or(|node| node == &***id));
    let mut restarts = own.flat_map(|(_, lives)| lives.iter().skip(1));
    restarts.any(|life| (earlier.map_or(0, |op| op.invoked_ns)..later.invoked_ns).contains(&life.started_ns))
}

/// Whether a node that has taken no change has to. It may be chance that none came to it before a fault broke it.
fn owes_a_first(run: &Run, tail: &Tail) -> bool {
    let first_fault_ns = run.history.faults.iter().map(|fault| fault.began_ns).min().unwrap_or(u64::MAX);
    // A standby aborts each transaction that writes, and needs no fault for that.
    let is_of_standby = |op: &&Op| {
        run.load.spec(&op.f).may_fail && op.outcome == Outcome::Fail && op.returned_ns < Some(first_fault_ns)
    };
    tail.is_suspect && !tail.failed.iter().any(is_of_standby)
}
