//! The system still takes changes in the end. Final operations only read, and each single transaction may abort.

use super::common::{demanded, errors};
use super::operations::{Calm, GRACE_NS, OF_A_LOAD, grouped, is_disturbed, must_serve};
use super::{Because, Entry};
use crate::Run;
use crate::findings::text::at;
use histories::history::{Op, Outcome};

/// The last change that succeeded, and the later ones that had no reason to fail.
struct Tail<'h> {
    /// `None`: at any node.
    node: Option<&'h str>,
    last: &'h Op,
    failed: Vec<&'h Op>,
}

impl Tail<'_> {
    fn has_stalled(&self) -> bool {
        self.failed.len() >= OF_A_LOAD
    }
}

pub(super) fn entry(run: &Run) -> Option<Entry> {
    let tails = tails(run, &run.ending?.to_leader);
    let seen = match tails.iter().find(|tail| tail.has_stalled()) {
        None => Ok(vec![tails.first()?.last.index]),
        Some(Tail { node, last, failed }) => Err(format!(
            "no change was acknowledged{} after {}, although {} were tried with all faults lifted{}",
            node.map(|node| format!(" at {node}")).unwrap_or_default(),
            at(last.end_ns()),
            failed.len(),
            errors(run, failed)
        )),
    };
    Some(Entry::new(Because::Operation, "changes are acknowledged up to the end", seen))
}

/// The nodes at which a client has to go on until a change succeeds; `None` stands for any node. `to_leader`: the operations
/// that clients send to the leader.
pub fn stalled(run: &Run, to_leader: &[String]) -> Vec<Option<String>> {
    let stalled = tails(run, to_leader).into_iter().filter(Tail::has_stalled);
    stalled.map(|tail| tail.node.map(str::to_owned)).collect()
}

/// That of the cluster, and then those of the nodes that have taken changes and must go on doing so.
fn tails<'h>(run: &Run<'h>, to_leader: &[String]) -> Vec<Tail<'h>> {
    let (history, load) = (run.history, run.load);
    // A state of a crash gets its own write, Maelstrom counts operations, and a lock may stay taken.
    let is_exempt = run.is_crash_state || run.maelstrom.is_some() || load.last_call.is_some();
    if is_exempt || demanded(run).is_some_and(|mode| !mode.forbids_violations()) {
        return Vec::new();
    }
    let settle_ns = super::ending::began_ns(history).unwrap_or(u64::MAX);
    let ops = history.ops.iter().take_while(|op| op.invoked_ns < settle_ns);
    let changes: Vec<&Op> =
        ops.filter(|op| op.is_load() && load.spec(&op.f).tests_changes(op.input())).collect();
    let calm = Calm::of(run);
    let tail = |node: Option<&'h str>, changes: &[&'h Op]| {
        let (before, later) = changes.split_at(changes.iter().rposition(|op| op.is_ok())? + 1);
        // The user's own operations may be refused for good, as when all seats are sold, but not just from a fault on.
        let refused = before.iter().filter(|op| op.outcome == Outcome::Fail);
        let may_refuse = load.custom.is_some()
            && refused.chain(later.first()).any(|op| !is_disturbed(history, op, GRACE_NS));
        let is_owed = |op: &&Op| {
            !(may_refuse && op.outcome == Outcome::Fail)
                && op.node.as_ref().is_none_or(|node| !history.may_stay_away(node))
                && op.returned_ns.is_some_and(|ns| calm.is_undisturbed(op, 0, ns))
        };
        Some((
            Tail { node, last: before.last()?, failed: later.iter().copied().filter(is_owed).collect() },
            may_refuse,
        ))
    };
    let Some((of_cluster, may_refuse)) = tail(None, &changes) else { return Vec::new() };
    let is_for_any_node =
        |op: &&Op| to_leader.iter().all(|f| **f != *op.f) && !(may_refuse && op.outcome == Outcome::Fail);
    let nodes = grouped(changes.iter().copied().filter(is_for_any_node), |op| op.node.as_deref());
    let serving = nodes.into_iter().filter(|(node, _)| must_serve(run, node));
    let of_nodes = serving.filter_map(|(node, changes)| Some(tail(Some(node), &changes)?.0));
    std::iter::once(of_cluster).chain(of_nodes).collect()
}
