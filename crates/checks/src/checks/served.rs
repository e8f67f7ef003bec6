//! `served`, `always-served` and `local-writes`: a system cannot keep its promises by serving nobody.
//!
//! **Definition.** `served` asks for the least: each kind of operation of the main phase succeeds once, as Jepsen's `stats`
//! checker demands, and no node falls silent for good. `always-served` is total availability (Gilbert and Lynch, *Brewer's
//! Conjecture and the Feasibility of Consistent, Available, Partition-Tolerant Web Services*, 2002): each request of the
//! main phase to a running node succeeds. `local-writes` asks that only of writes while a peer is away, and only of nodes that
//! give out versions themselves, so a workload that has it also fits stores with a leader.
//!
//! **Soundness.** A kind of operation has never been served only if the load ran to its end, and one of them met no fault and was
//! not refused as such operations may rightly be. A node has stopped only if it let requests wait until the end, long after the last
//! fault and while all nodes ran. Time in which the nodes or the harness waited for a CPU does not count.
//!
//! **Complexity.** O(n × faults).

use std::collections::BTreeMap;
use std::time::Duration;

use crate::facts::Write;
use crate::facts::followers::follows;
use crate::facts::outages::{Outages, RECOVERS_NS, main_phase};
use crate::findings::proofs::{Proofs, node};
use crate::findings::text::{at, duration};
use crate::{Capability, Check, CheckResult, Run, Sight, Understands, counts};
use histories::history::model::Agreement;
use histories::history::starved::counted;
use histories::history::{Harm, History, Impact, Op, Outcome, Phase};

/// An operation that failed after this long was left waiting, not refused, ns.
const WAITED_NS: u64 = 900_000_000;
/// A node that leaves all requests waiting for this long has stopped, ns.
const STOPPED_NS: u64 = 9_000_000_000;

const BUSY: &str =
    "but the machine was too busy to blame the nodes for that; run it again when less else runs";

pub static SERVED: Check = Check {
    name: "served",
    about: "Each kind of operation succeeds at least once, and no node stops answering.",
    must_see: &[Sight::Answer],
    default_mode: |_| None,
    silences: &["never-served", "stopped-serving"],
    of_whole_run: true,
    counted: &[("succeeded", "succeeded", "succeeded")],
    check: served,
    ..Check::OF_ANY_LOAD
};

pub static ALWAYS_SERVED: Check = Check {
    name: "always-served",
    about: "Each request to a running node succeeds, whatever happens to the network.",
    of_whole_run: false,
    check: |run| all_served(run, &load_of(run.history)),
    requires: &[Capability::Processes],
    ..SERVED
};

pub static LOCAL_WRITES: Check = Check {
    name: "local-writes",
    yields_name: true,
    about: "Nodes that each give out their own versions take writes also while a peer is away.",
    check: local_writes,
    loads: &[&loads::REGISTER],
    understands: Understands::UniqueWrites,
    ..ALWAYS_SERVED
};

fn served(run: &Run) -> CheckResult {
    let (history, mut proofs) = (run.history, Proofs::new(run.history));
    let (load, kind, outages) = (load_of(history), run.load, Outages::of(history));
    let is_calm = |op: &Op| {
        let (from_ns, to_ns) =
            (op.invoked_ns.saturating_sub(RECOVERS_NS), op.returned_ns.unwrap_or(op.invoked_ns));
        op.returned_ns.is_some()
            && outages.most_during(from_ns, to_ns) == 0
            && !history.faults.iter().any(|fault| fault.overlaps(from_ns, to_ns))
    };
    // The rest of a load that was ended early, as by `--fail-fast`, might have had a success.
    let is_cut_short = history.phase_began_ns(Phase::Main).is_some()
        && history.phase_began_ns(Phase::Settle).is_none()
        && !run.is_crash_state;
    for (f, ops) in grouped(load.iter().copied(), |op| &op.f) {
        if ops.iter().any(|op| op.is_ok()) {
            continue;
        }
        let is_refusal = |op: &Op| kind.spec(f).may_fail && op.outcome == Outcome::Fail && !has_waited(op);
        let none = match ops.len() {
            1 => format!("the only `{f}` did not succeed"),
            count => format!("none of {count} operations `{f}` succeeded"),
        };
        if is_cut_short {
            proofs.doubt(format!("{none} before the run was ended"));
            continue;
        }
        match ops.iter().find(|op| is_calm(op) && !is_refusal(op) && !was_starved(history, op)) {
            Some(op) => proofs.add(("never-served", Some(f)), &[op], &[], || {
                format!(
                    "At {}, {none}. {}",
                    histories::sorted(ops.iter().map(|op| node(op))).join(", "),
                    failure(op)
                )
            }),
            None => proofs.doubt(format!("{none}; with a longer {} one may", run.setup.duration())),
        }
    }
    let settle_ns = history.phase_began_ns(Phase::Settle).unwrap_or(u64::MAX);
    // Requests wait behind the backlog of a starved node.
    let is_catching_up =
        !history.starved.is_empty() && history.settled.is_some_and(|end| end.how == Agreement::Moving);
    for (node, ops) in grouped(history.ops.iter().filter(|op| op.is_load() && op.returned_ns.is_some()), node)
    {
        let waiting = ops.iter().rev().take_while(|op| !op.is_ok() && has_waited(op) && is_calm(op)).count();
        if let [first, .., last] = ops[ops.len() - waiting..]
            && let Some(silent_ns) = last.returned_ns.map(|ns| ns.saturating_sub(first.invoked_ns))
            && silent_ns >= STOPPED_NS
        {
            if is_catching_up
                || running_ns(history, first.invoked_ns, first.invoked_ns + silent_ns) < STOPPED_NS
            {
                proofs.doubt(format!("{node} left its last {waiting} requests waiting, {BUSY}"));
                continue;
            }
            proofs.add(("stopped-serving", Some(node)), &[first, last], &[], || {
                let (since, lasted) = (at(first.invoked_ns), duration(silent_ns));
                format!(
                    "From {since} to the end, for {lasted}, {node} left all its {waiting} requests waiting, although it ran and no \
                     fault was in force. {}",
                    failure(first)
                )
            });
        }
        if let Some(last) = ops.last().filter(|last| last.invoked_ns >= settle_ns && !last.is_ok())
            // Otherwise the evidence of the run tells, which knows the nodes that need not serve.
            && run.ending.is_none()
            && !follows(history, node)
        {
            proofs.doubt(format!("{node} did not serve its final `{}` ({})", last.f, error(last)));
        }
    }
    let mut result = conclude(run, proofs, &load);
    // They only kept the findings apart.
    result.violations.iter_mut().for_each(|violation| violation.key = None);
    result
}

fn local_writes(run: &Run) -> CheckResult {
    let (history, facts) = (run.history, run.facts());
    let acked = || facts.writes.iter().filter(|write| write.acked());
    let origins =
        acked().filter_map(|write| Some((write.stamp.filter(|it| it.has_origin())?.origin, write.node)));
    let origins = histories::sorted(origins);
    let is_shared = origins.windows(2).any(|pair| pair[0].0 == pair[1].0);
    if is_shared || !facts.nodes.all().all(|node| origins.iter().any(|(_, taker)| *taker == node)) {
        return CheckResult::unknown(
            "not every node acknowledged a write with an `origin` of its own, so it may need others for that",
        );
    }
    // Until its first write, a process may still be asking its peers for its clock.
    let process = |write: &Write| (write.node, facts.life_until(write.node, write.op.invoked_ns));
    let since_ns: BTreeMap<_, _> = acked().rev().map(|write| (process(write), write.acked_ns())).collect();
    let is_owed = |write: &&Write| {
        let faults =
            || history.faults.iter().filter(|fault| fault.overlaps(write.op.invoked_ns, write.op.invoked_ns));
        !run.load.spec(&write.op.f).may_fail
            && since_ns.get(&process(write)).is_some_and(|ns| *ns < write.op.invoked_ns)
            && faults()
                .any(|fault| fault.does(&[Impact::CutsLink, Impact::EndsProcess, Impact::PausesProcess]))
    };
    // A node may refuse writes for good once its disk has failed.
    let disks = history.faults.iter().filter(|fault| Harm::of(&fault.f) == Some(Harm::FailsDisk));
    let until_ns = disks.map(|fault| fault.began_ns).min().unwrap_or(u64::MAX);
    let owed = facts.writes.iter().filter(is_owed).map(|write| write.op);
    let owed: Vec<&Op> = owed.filter(|op| op.returned_ns.is_some_and(|ns| ns < until_ns)).collect();
    if owed.is_empty() {
        return CheckResult::unknown(
            "no write came while a peer was away; that needs a `partition`, `kill` or `pause`",
        );
    }
    all_served(run, &owed)
}

/// Each of these requests must succeed, unless its node was taken out.
fn all_served(run: &Run, load: &[&Op]) -> CheckResult {
    let (history, mut proofs) = (run.history, Proofs::new(run.history));
    let failed = load.iter().copied().filter(|op| !op.is_ok() && op.returned_ns.is_some());
    let (excused, failed): (Vec<&Op>, Vec<&Op>) = failed.partition(|op| was_taken_out(history, op));
    let (starved, failed): (Vec<&Op>, Vec<&Op>) = failed.into_iter().partition(|op| was_starved(history, op));
    if !starved.is_empty() {
        proofs.doubt(format!("{} of {} requests timed out, {BUSY}", starved.len(), load.len()));
    }
    for op in &failed {
        proofs.add(("unserved", None), &[op], &[], || {
            format!("{} of {} requests did not succeed. {}", failed.len(), load.len(), failure(op))
        });
    }
    CheckResult {
        violations_total: failed.len() as u64,
        excused: excused.len() as u64,
        ..conclude(run, proofs, load)
    }
}

/// Whether a fault had ended or paused the process of the operation's node, and that did not answer again yet.
fn was_taken_out(history: &History, op: &Op) -> bool {
    let (from_ns, to_ns) = (op.invoked_ns, op.returned_ns.unwrap_or(u64::MAX));
    let faults =
        history.faults.iter().filter(|fault| fault.does(&[Impact::EndsProcess, Impact::PausesProcess]));
    faults.filter(|fault| op.node.as_ref().is_none_or(|node| fault.target.contains(node))).any(|fault| {
        let lives = op.node.as_ref().and_then(|node| history.lives.get(node)).into_iter().flatten();
        let ready_ns = lives.filter_map(|life| life.ready_ns).find(|ns| *ns > fault.began_ns);
        let is_starting = fault.does(&[Impact::EndsProcess]) && ready_ns.is_none_or(|ns| from_ns <= ns);
        fault.overlaps(from_ns, to_ns) || fault.began_ns <= to_ns && is_starting
    })
}

fn load_of(history: &History) -> Vec<&Op> {
    let main = main_phase(history);
    history.ops.iter().filter(|op| op.is_load() && main.contains(&op.invoked_ns)).collect()
}

fn grouped<'h>(ops: impl Iterator<Item = &'h Op>, by: fn(&Op) -> &str) -> BTreeMap<&'h str, Vec<&'h Op>> {
    let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
    ops.for_each(|op| groups.entry(by(op)).or_default().push(op));
    groups
}

fn has_waited(op: &Op) -> bool {
    op.returned_ns.is_some_and(|ns| ns.saturating_sub(op.invoked_ns) >= WAITED_NS)
}

/// How much of the time between two moments counts for a timeout, ns. A node may wait for any other one.
fn running_ns(history: &History, from_ns: u64, to_ns: u64) -> u64 {
    let of_nodes = history.contract.nodes.iter().map(|node| history.waited_ns(node, from_ns, to_ns)).max();
    let [elapsed, starved] = [to_ns.saturating_sub(from_ns), of_nodes.unwrap_or(0)].map(Duration::from_nanos);
    let of_harness = elapsed.saturating_sub(Duration::from_nanos(history.harness_waited_ns(from_ns, to_ns)));
    counted(elapsed, starved).min(of_harness).as_nanos() as u64
}

/// Whether it was left waiting while the machine was busy for most of that time.
fn was_starved(history: &History, op: &Op) -> bool {
    let to_ns = op.returned_ns.unwrap_or(op.invoked_ns);
    has_waited(op) && 2 * running_ns(history, op.invoked_ns, to_ns) < to_ns - op.invoked_ns
}

fn error(op: &Op) -> &str {
    op.error.as_deref().unwrap_or("no answer")
}

fn failure(op: &Op) -> String {
    format!("The `{}` to {} at {} ended with: {}", op.f, node(op), at(op.invoked_ns), error(op))
}

fn conclude(run: &Run, mut proofs: Proofs<'_>, load: &[&Op]) -> CheckResult {
    let succeeded = load.iter().filter(|op| op.is_ok()).count();
    if succeeded == 0 {
        let settings =
            run.setup.key_or_flag("`duration` and `rate` in `[load]`", "`--time-limit` and `--rate`");
        proofs.doubt(format!("no request of the main phase succeeded; {settings} say how many there are"));
    }
    proofs.conclude(counts([("requests", load.len() as u64), ("succeeded", succeeded as u64)]))
}
