//! Detects kinds of operation that never succeeded, and nodes that refused most operations without a fault to explain it.
//!
//! A system that refuses everything violates no promise. The verdicts on such a run rest on the few operations that
//! were served, and must not be mistaken for a verdict on the system.
//!
//! **A kind that never succeeded** was not tested, whatever the reason, and although each single one may fail correctly, as a
//! compare-and-set may.
//!
//! **Counted** for a node are operations of the main phase while every node was up, with no fault in force at that time or for as long
//! as an election may take before it. A node that was killed is not up until it serves again: the others may need it.
//! A node is reported if it failed more than half of one kind of operation, and also more than half of the later ones, so
//! that a slow start does not count.
//!
//! **Not counted** are nodes that said that they do not lead or that another node does, as long as some node served
//! that kind of operation: in a system with a leader the others may refuse. Neither are operations that may fail
//! correctly, such as deleting a missing key, and those that a node [was right to refuse](crate::stops).

use std::collections::BTreeMap;

use crate::causes::logged;
use crate::facts::failover;
use crate::facts::followers::follows;
use crate::facts::outages::{Outages, main_phase};
use crate::findings::text::{at, list};
use crate::stops::{Stop, right_stops};
use crate::{CheckMode, Run};
use histories::history::{Fault, History, Maintenance, Op};
use loads::Load;

/// Minimum number of operations to judge a node.
pub(crate) const MIN_OPERATIONS: usize = 10;
/// Grace period after a fault and at the start, if no election time is declared, ns.
const GRACE_NS: u64 = 2_000_000_000;
/// A system may need this long after a fault to serve again, ns.
pub(crate) const RECOVERS_NS: u64 = 5_000_000_000;
/// Minimum number of operations of a kind of which one has to succeed. Fewer are single requests, not a part of the load.
const MIN_OF_KIND: usize = 3;

/// One sentence per kind of operation that never succeeded, or that some nodes mostly refused without an apparent reason.
pub fn unserved(run: &Run) -> Vec<String> {
    let (history, stops) = (run.history, &right_stops(run));
    // A workload that names `served` says by it how much service it demands. If it is optional, its doubts do not count.
    let mut sentences = match history.asked.get("served").map(|mode| CheckMode::from_name(mode)) {
        None => mostly_refused(run, stops),
        Some(Some(CheckMode::Optional)) => BTreeMap::new(),
        Some(Some(CheckMode::Required)) => return gave_up(run, stops).into_iter().collect(),
        Some(_) => return Vec::new(),
    };
    for (f, sentence) in never_succeeded(history) {
        sentences.entry(f).or_insert(sentence);
    }
    if sentences.is_empty() {
        return gave_up(run, stops).or_else(|| never_back(history, run.load)).into_iter().collect();
    }
    sentences.into_values().collect()
}

/// Says so if all nodes ran and refused everything from some moment on. A few early answers must not earn the verdict.
fn gave_up(run: &Run, stops: &[Stop]) -> Option<String> {
    let (history, kind) = (run.history, run.load);
    let load = || history.ops.iter().filter(|op| op.is_load());
    let served_ns = load().filter(|op| op.is_ok()).map(Op::end_ns).max()?;
    let elect_ns = history.contract.elect_within_ms.map_or(0, |ms| ms.saturating_mul(1_000_000));
    let (grace_ns, outages) = (elect_ns.max(RECOVERS_NS), Outages::of(history));
    let is_calm = |op: &&Op| {
        let (from_ns, to_ns) = (op.invoked_ns.saturating_sub(grace_ns), op.invoked_ns);
        outages.most_during(from_ns, to_ns) == 0
            && !is_disturbed(history, op, grace_ns)
            && !stops.iter().any(|stop| stop.excuses(op))
    };
    let later = load().filter(|op| op.invoked_ns > served_ns && op.returned_ns.is_some());
    let refused: Vec<&Op> = later.filter(|op| !kind.spec(&op.f).may_fail).filter(is_calm).collect();
    let has_lasted = refused.last()?.invoked_ns - refused.first()?.invoked_ns >= GRACE_NS;
    (has_lasted && refused.len() >= MIN_OPERATIONS).then(|| {
        let error = commonest_error(&refused).map(|error| format!(" ({error})")).unwrap_or_default();
        let although =
            if run.ran_already { "" } else { ", although all nodes ran and no fault was in force" };
        format!("no operation succeeded after {}{error}{although}", at(served_ns))
    })
}

/// Says so if a node has served no client since its last join or upgrade, which was then never seen to work.
fn never_back(history: &History, kind: &Load) -> Option<String> {
    let starts_anew = |fault: &&Fault| {
        fault.took_effect
            && matches!(Maintenance::of(&fault.f), Some(Maintenance::Join | Maintenance::Upgrade))
    };
    let told = |node: &String| {
        let fault = history
            .faults
            .iter()
            .filter(starts_anew)
            .rfind(|fault| fault.target.iter().any(|id| **id == **node))?;
        let since = &history.ops[history.ops.partition_point(|op| Some(op.invoked_ns) <= fault.ended_ns)..];
        let mut asked: Vec<&Op> =
            since.iter().filter(|op| op.is_load() && op.node.as_deref() == Some(node)).collect();
        if asked.iter().any(|op| op.is_ok()) || !history.is_final_member(node) || follows(history, node) {
            return None;
        }
        asked.retain(|op| !kind.spec(&op.f).may_fail && !is_disturbed(history, op, 0));
        (asked.len() >= MIN_OPERATIONS).then(|| {
            let error = commonest_error(&asked).map(|error| format!(" ({error})")).unwrap_or_default();
            format!(
                "{node} served none of {} operations{error} after \"{}\", so that was not seen to work",
                asked.len(),
                fault.label
            )
        })
    };
    history.contract.nodes.iter().find_map(told)
}

/// Whether a fault was in force during `op`, or within `grace_ns` before it. A command of the user has no grace: it may be any
/// trifle, and be repeated all the time.
fn is_disturbed(history: &History, op: &Op, grace_ns: u64) -> bool {
    history.faults.iter().any(|fault| {
        let grace_ns = if Maintenance::of(&fault.f) == Some(Maintenance::Command) { 0 } else { grace_ns };
        fault.overlaps(op.invoked_ns.saturating_sub(grace_ns), op.returned_ns.unwrap_or(op.invoked_ns))
    })
}

fn never_succeeded(history: &History) -> impl Iterator<Item = (&str, String)> {
    let mut kinds: BTreeMap<&str, Vec<&Op>> = BTreeMap::new();
    for op in history.ops.iter().filter(|op| op.is_load()) {
        kinds.entry(&op.f).or_default().push(op);
    }
    kinds.into_iter().filter(|(_, ops)| ops.len() >= MIN_OF_KIND && !ops.iter().any(|op| op.is_ok())).map(
        |(f, ops)| {
            let error = commonest_error(&ops).map(|error| format!(" ({error})")).unwrap_or_default();
            (
                f,
                format!(
                    "none of {} operations `{f}` succeeded{error}, so the run says nothing about them",
                    ops.len()
                ),
            )
        },
    )
}

fn commonest_error<'h>(ops: &[&'h Op]) -> Option<&'h str> {
    let mut errors: BTreeMap<&str, usize> = BTreeMap::new();
    for error in ops.iter().filter_map(|op| op.error.as_deref()) {
        *errors.entry(error).or_default() += 1;
    }
    errors.into_iter().max_by_key(|(_, count)| *count).map(|(error, _)| error)
}

fn mostly_refused<'h>(run: &Run<'h>, stops: &[Stop]) -> BTreeMap<&'h str, String> {
    let (history, load) = (run.history, run.load);
    let main = main_phase(history);
    let elect_ns = history.contract.elect_within_ms.map_or(0, |ms| ms.saturating_mul(1_000_000));
    let grace_ns = elect_ns.max(GRACE_NS);
    let outages = Outages::of(history);
    let calm = |op: &&Op| {
        let until_ns = op.returned_ns.unwrap_or(op.invoked_ns);
        let begins_ns = main.start.saturating_add(grace_ns);
        op.invoked_ns >= begins_ns
            && main.contains(&until_ns)
            && !is_disturbed(history, op, grace_ns)
            && !stops.iter().any(|stop| stop.excuses(op))
            // The end of a process is recorded with a delay.
            && outages.most_during(op.invoked_ns - grace_ns, until_ns.saturating_add(GRACE_NS)) == 0
    };
    let mut asked: BTreeMap<&str, BTreeMap<&str, Vec<&Op>>> = BTreeMap::new();
    let all_nodes = failover::hides_nodes(history).then_some("the nodes");
    for op in history.ops.iter().filter(|op| !load.spec(&op.f).may_fail).filter(calm) {
        if let Some(node) = op.node.as_deref().or(all_nodes) {
            asked.entry(&op.f).or_default().entry(node).or_default().push(op);
        }
    }
    asked.iter().filter_map(|(f, nodes)| Some((*f, sentence(run, f, nodes)?))).collect()
}

fn sentence(run: &Run, f: &str, nodes: &BTreeMap<&str, Vec<&Op>>) -> Option<String> {
    let history = run.history;
    let failed = |ops: &[&Op]| ops.iter().filter(|op| !op.is_ok()).count();
    let mostly = |ops: &[&Op]| 2 * failed(ops) > ops.len();
    let serving: Vec<&str> = nodes.iter().filter(|(_, ops)| !mostly(ops)).map(|(node, _)| *node).collect();
    let refusing: Vec<(&str, &Vec<&Op>)> = nodes
        .iter()
        .filter(|(_, ops)| ops.len() >= MIN_OPERATIONS && mostly(ops) && mostly(&ops[ops.len() / 2..]))
        .filter(|(node, _)| serving.is_empty() || !follows(history, node))
        .map(|(node, ops)| (*node, ops))
        .collect();
    let names: Vec<&str> = refusing.iter().map(|(node, _)| *node).collect();
    let (all, bad) =
        refusing.iter().fold((0, 0), |(all, bad), (_, ops)| (all + ops.len(), bad + failed(ops)));
    let refused: Vec<&Op> =
        refusing.iter().flat_map(|(_, ops)| ops.iter().copied()).filter(|op| !op.is_ok()).collect();
    let logged = logged::refusal_error(history, &refused);
    let told: Vec<String> = commonest_error(&refused).map(str::to_owned).into_iter().chain(logged).collect();
    let error = if told.is_empty() { String::new() } else { format!(" ({})", told.join("; ")) };
    let leader = match (serving.as_slice(), loads::spec_in(run.load, f).mutates()) {
        ([], _) => String::new(),
        // Maelstrom's clients know no leader.
        _ if run.maelstrom.is_some() => String::new(),
        ([only], true) => format!(
            "; if this is correct because {only} is the leader, add --set cluster.leader={only}, or --set load.route.{f}=leader where \
             leaders are elected"
        ),
        (_, true) => {
            format!(
                "; if this is correct because another node is the leader, add --set load.route.{f}=leader"
            )
        }
        _ => {
            let advice = run.setup.file_or_program(
                "the protocol file must say where an answer tells so: `role` of `[status]`",
                "the client program must name it as `leader` in its `fail`",
            );
            format!("; if this is correct because another node is the leader, {advice}")
        }
    };
    // What a command has done to a cluster that ran already may outlast it.
    let although = if run.ran_already { "" } else { ", although no fault was in force" };
    (!names.is_empty()).then(|| {
        format!(
            "{} did not serve {bad} of {all} operations `{f}`{error}{although}: a node that refuses everything \
             violates no check{leader}",
            list(&names)
        )
    })
}
