//! Each kind of operation of the load succeeds, and is served wherever and whenever nothing disturbs it.
//!
//! A kind that never succeeded was not tested, although each single operation may fail correctly, as a compare-and-set may. And a few
//! answers among refusals, or before them, must not earn a verdict on the whole system. Final operations cannot tell that, as they
//! do not write.

use std::collections::BTreeMap;

use super::common::{demanded, errors};
use super::{Because, Entry};
use crate::facts::outages::{Outages, RECOVERS_NS, main_phase};
use crate::findings::text::{at, list};
use crate::offer::Capability;
use crate::stops::{Stop, right_stops};
use crate::{CheckMode, Run};
use histories::history::{History, Maintenance, Op, Outcome};
use loads::Step;

/// A system may fail operations for this long after its start or a fault, unless it declares longer elections, ns.
pub(super) const GRACE_NS: u64 = 2_000_000_000;
/// So many operations in a row do not fail by mishap.
const MANY: usize = 10;
/// Fewer operations of a kind are single requests, which may be meant to fail.
pub(super) const OF_A_LOAD: usize = 3;

pub(super) fn entries(run: &Run) -> Vec<Entry> {
    let mode = demanded(run);
    if mode.is_some_and(|mode| !mode.forbids_violations()) {
        return Vec::new();
    }
    let calm = Calm::of(run);
    let entry = |(f, ops): (&str, Vec<&Op>)| {
        let served = ops.iter().rfind(|op| op.is_ok());
        let refused = || mode.is_none().then(|| refused(&calm, f, &ops)).flatten();
        let seen = match served {
            // `served` judges that itself.
            None if ops.len() < OF_A_LOAD || mode == Some(CheckMode::Required) => return None,
            None => Err(refused().unwrap_or_else(|| {
                let (count, errors) = (ops.len(), errors(run, &ops));
                format!(
                    "none of {count} operations `{f}` succeeded{errors}, so the run says nothing about them"
                )
            })),
            Some(op) => {
                refused().or_else(|| given_up(&calm, f, &changing(run, &ops))).map_or(Ok(vec![op.index]), Err)
            }
        };
        Some(Entry::new(Because::Operation, format!("`{f}` is served while no fault is in force"), seen))
    };
    let load = run.history.ops.iter().filter(|op| op.is_load());
    grouped(load, |op| Some(&op.f)).into_iter().filter_map(entry).collect()
}

pub(super) fn grouped<'h>(
    ops: impl Iterator<Item = &'h Op>,
    by: impl Fn(&'h Op) -> Option<&'h str>,
) -> BTreeMap<&'h str, Vec<&'h Op>> {
    let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
    ops.filter_map(|op| Some((by(op)?, op))).for_each(|(name, op)| groups.entry(name).or_default().push(op));
    groups
}

/// Whether the failures of `ops` are more than a mishap. Clients that are left waiting send few, so their time counts too.
pub(super) fn are_telling(ops: &[&Op]) -> bool {
    ops.len() >= MANY || have_lasted(ops)
}

/// Those of `ops` that change something, if any do. A database that has become read-only still serves some transactions.
pub(super) fn changing<'h>(run: &Run, ops: &[&'h Op]) -> Vec<&'h Op> {
    let changes: Vec<&Op> =
        ops.iter().copied().filter(|op| run.load.spec(&op.f).changes(op.input())).collect();
    if changes.is_empty() { ops.to_vec() } else { changes }
}

/// Of operations that have `failed` in a row, those that a working node would not have. It may abort some transactions, and refuse
/// the user's own operations, but it answers, and tells its role. Only a lock may keep a client waiting.
pub(super) fn unexplained<'h>(run: &Run, mut failed: Vec<&'h Op>) -> Vec<&'h Op> {
    let are_too_many = failed.len() >= 3 * MANY && run.load.custom.is_none();
    failed.retain(|op| {
        let spec = run.load.spec(&op.f);
        let is_odd = op.outcome == Outcome::Info || are_too_many && spec.tests_changes(op.input());
        !spec.may_fail || &*op.f == "status" || is_odd && spec.mutates() && run.load.last_call.is_none()
    });
    failed
}

fn have_lasted(ops: &[&Op]) -> bool {
    matches!(ops, [first, .., last] if last.invoked_ns.saturating_sub(first.invoked_ns) >= GRACE_NS)
}

/// Tells the operations that nothing has disturbed.
pub(super) struct Calm<'r, 'h> {
    run: &'r Run<'h>,
    outages: Outages,
    stops: Vec<Stop<'h>>,
    main: std::ops::Range<u64>,
    elect_ns: u64,
}

impl<'r, 'h> Calm<'r, 'h> {
    pub(super) fn of(run: &'r Run<'h>) -> Self {
        let history = run.history;
        let elect_ns = history.contract.elect_within_ms.map_or(0, |ms| ms.saturating_mul(1_000_000));
        Self {
            run,
            outages: Outages::of(history),
            stops: right_stops(run),
            main: main_phase(history),
            elect_ns,
        }
    }

    /// Whether every node was up and no fault in force during `op`, and for `grace_ns` before it.
    fn demands(&self, op: &Op, grace_ns: u64) -> bool {
        let grace_ns = grace_ns.max(self.elect_ns);
        let Some(returned_ns) = op.returned_ns else { return false };
        (self.main.start.saturating_add(GRACE_NS.max(self.elect_ns))..self.main.end).contains(&op.invoked_ns)
            && self.is_undisturbed(op, grace_ns, returned_ns.min(self.main.end))
    }

    /// The same at any time of the run. Nodes that end after `until_ns` do not count.
    pub(super) fn is_undisturbed(&self, op: &Op, grace_ns: u64, until_ns: u64) -> bool {
        !is_disturbed(self.run.history, op, grace_ns)
            && !self.stops.iter().any(|stop| stop.excuses(op))
            && self.outages.most_during(op.invoked_ns.saturating_sub(grace_ns), until_ns) == 0
    }

    /// What a command has done to a cluster that ran already may outlast it.
    fn although(&self) -> &'static str {
        if self.run.backend.has(Capability::Processes) { ", although no fault was in force" } else { "" }
    }
}

/// Whether a fault was in force during `op`, or within `grace_ns` before it. A command of the user has no grace: it may be any
/// trifle, and be repeated all the time.
pub(super) fn is_disturbed(history: &History, op: &Op, grace_ns: u64) -> bool {
    history.faults.iter().any(|fault| {
        let grace_ns = if Maintenance::of(&fault.f) == Some(Maintenance::Command) { 0 } else { grace_ns };
        fault.overlaps(op.invoked_ns.saturating_sub(grace_ns), op.returned_ns.unwrap_or(op.invoked_ns))
    })
}

/// Whether this node has to serve, and not just some node.
pub(super) fn must_serve(run: &Run, node: &str) -> bool {
    demanded(run).is_none() && !run.history.may_stay_away(node)
}

/// Says so if the cluster, or a node that must serve, served none of `ops` from some moment on.
fn given_up(calm: &Calm, f: &str, ops: &[&Op]) -> Option<String> {
    let run = calm.run;
    let since = |node: Option<&str>, ops: &[&Op]| {
        let served = ops.iter().rposition(|op| op.is_ok())?;
        let is_owed =
            |op: &&Op| calm.demands(op, RECOVERS_NS) && !(node.is_some() && run.is_left_to_leader(op));
        let later: Vec<&Op> = ops[served + 1..].iter().copied().filter(is_owed).collect();
        let later = unexplained(run, later);
        have_lasted(&later).then(|| {
            let (when, errors) = (at(ops[served].end_ns()), errors(run, &later));
            let place = node.map(|node| format!(" at {node}")).unwrap_or_default();
            let which = if run.load.spec(f).steps(later[0].input()).iter().any(Step::writes) {
                " with a write"
            } else {
                ""
            };
            format!("no `{f}`{which} succeeded{place} after {when}{errors}{}", calm.although())
        })
    };
    since(None, ops).or_else(|| {
        ops.first().filter(|op| run.ending.is_some() && !run.is_routed(op))?;
        let nodes = grouped(ops.iter().copied(), |op| op.node.as_deref());
        nodes.iter().find_map(|(node, ops)| since(Some(node), ops).filter(|_| must_serve(run, node)))
    })
}

/// Names the nodes that failed most of `ops`, and also most of the later ones, so that a slow start does not count.
fn refused(calm: &Calm, f: &str, ops: &[&Op]) -> Option<String> {
    let run = calm.run;
    let all_nodes = run.hides_nodes().then_some("the nodes");
    // The end of a process is recorded with a delay.
    let is_whole = |ns: u64| calm.outages.most_during(ns, ns.saturating_add(GRACE_NS)) == 0;
    let demanded = ops.iter().copied().filter(|op| {
        !run.load.spec(f).may_fail && calm.demands(op, GRACE_NS) && op.returned_ns.is_some_and(is_whole)
    });
    let nodes = grouped(demanded, |op| op.node.as_deref().or(all_nodes));
    let mostly = |ops: &[&Op]| 2 * ops.iter().filter(|op| !op.is_ok()).count() > ops.len();
    let serving: Vec<&str> = nodes.iter().filter(|(_, ops)| !mostly(ops)).map(|(node, _)| *node).collect();
    let is_refusing = |(_, ops): &(&str, Vec<&Op>)| {
        let unexcused = || ops.iter().filter(|op| !op.is_ok() && !run.is_left_to_leader(op)).count();
        ops.len() >= MANY
            && mostly(ops)
            && mostly(&ops[ops.len() / 2..])
            && (serving.is_empty() || 2 * unexcused() > ops.len())
    };
    let (names, asked): (Vec<&str>, Vec<Vec<&Op>>) = nodes.into_iter().filter(is_refusing).unzip();
    let failed: Vec<&Op> = asked.iter().flatten().copied().filter(|op| !op.is_ok()).collect();
    (!names.is_empty()).then(|| {
        format!(
            "{} did not serve {} of {} operations `{f}`{}{}: a node that refuses everything violates no check{}",
            list(&names),
            failed.len(),
            asked.iter().map(Vec::len).sum::<usize>(),
            errors(run, &failed),
            calm.although(),
            leader_advice(run, f, &serving)
        )
    })
}

pub(super) fn leader_advice(run: &Run, f: &str, serving: &[&str]) -> String {
    let (who, advice) = match (serving, loads::spec_in(run.load, f).mutates()) {
        // Maelstrom's clients know no leader.
        _ if serving.is_empty() || run.maelstrom.is_some() => return String::new(),
        ([only], true) => (
            *only,
            format!(
                "add --set cluster.leader={only}, or --set load.route.{f}=leader where leaders are elected"
            ),
        ),
        (_, true) => ("another node", format!("add --set load.route.{f}=leader")),
        (_, false) => {
            let advice = run.setup.file_or_program(
                "the protocol file must say where an answer tells so: `role` of `[status]`",
                "the client program must name it as `leader` in its `fail`",
            );
            ("another node", advice.to_owned())
        }
    };
    format!("; if this is correct because {who} is the leader, {advice}")
}
