//! The promises of service that are checks of their own, so that a rubric can give each its points.

use std::collections::BTreeMap;

use super::{failure, judge_each, judge_outages, load_of};
use crate::checks::log::LOG;
use crate::facts::Write;
use crate::facts::reach::Reach;
use crate::facts::reach::windows::{Window, windows};
use crate::facts::waits::{had_cpu, has_waited};
use crate::findings::proofs::{Proofs, node};
use crate::findings::text::{at, duration};
use crate::promises::duty::Duty;
use crate::{Capability, Check, CheckResult, Run, Sight, Understands, Verdict, counts, grouped};
use histories::history::hash::FastMap;
use histories::history::model::Agreement;
use histories::history::promises::{ALL_FAULTS, Service};
use histories::history::{Harm, Impact, Op, Outcome, Phase};

/// With `served`, a system may need this long after a fault to serve again, ns.
const RECOVERS_NS: u64 = 5_000_000_000;
/// A node that leaves all requests waiting for this long has stopped, ns.
const STOPPED_NS: u64 = 9_000_000_000;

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

/// A server that handles one connection at a time fails this in the few runs in which a cut falls inside a
/// peer's request, unless it soon gives up on that peer.
pub static LOCAL_WRITES: Check = Check {
    name: "local-writes",
    about: "Nodes that each give out their own versions take writes also while a peer is away.",
    check: local_writes,
    loads: &[&loads::REGISTER],
    understands: Understands::UniqueWrites,
    ..ALWAYS_SERVED
};

pub static MAJORITY_WRITES: Check = Check {
    name: "majority-writes",
    about: "While a minority is away, the other nodes of a log acknowledge messages again within `elect-within`.",
    must_see: &[Sight::Answer],
    default_mode: |_| None,
    counted: &[("outages", "outage", "outages")],
    check: majority_writes,
    loads: &[&loads::LOG],
    requires: &[Capability::Processes, Capability::FixedMembers],
    ..Check::DEFAULT
};

fn served(run: &Run) -> CheckResult {
    let (history, load, mut proofs) = (run.history, load_of(run.history), Proofs::new(run.history));
    let duty = Duty::of(run, &Service::default(), RECOVERS_NS);
    let is_owed =
        |op: &Op| op.returned_ns().and_then(|ns| duty.holds(op.node.as_deref(), op.invoked_ns, ns)).is_some();
    // The rest of a load that was ended early, as by `--fail-fast`, might have had a success.
    let has = |phase| history.phase_began_ns(phase).is_some();
    let is_whole = !has(Phase::Main) || has(Phase::Settle) || run.history.declared.crash_state;
    let kinds = grouped(load.iter().copied(), |op| Some(&op.f));
    for (f, ops) in kinds.iter().filter(|(_, ops)| !ops.iter().any(|op| op.is_ok())) {
        let is_refusal =
            |op: &Op| run.load.spec(f).may_fail && op.outcome == Outcome::Fail && !has_waited(op);
        let none = match ops.len() {
            1 => format!("the only `{f}` did not succeed"),
            count => format!("none of {count} operations `{f}` succeeded"),
        };
        match ops.iter().find(|op| is_owed(op) && !is_refusal(op) && had_cpu(history, op)) {
            _ if !is_whole => proofs.doubt(format!("{none} before the run was ended")),
            Some(op) => proofs.add(("never-served", Some(f)), &[op], &[], || {
                let nodes = histories::sorted(ops.iter().map(|op| node(op)));
                format!("At {}, {none}. {}", nodes.join(", "), failure(op))
            }),
            None => proofs.doubt(format!("{none}; with a longer {} one may", run.setup.duration())),
        }
    }
    // Requests wait behind the backlog of a starved node.
    let is_catching_up =
        !history.starved.is_empty() && history.settled.is_some_and(|end| end.how == Agreement::Moving);
    let answered = history.ops.iter().filter(|op| op.is_load() && op.returned_ns().is_some());
    for (node, ops) in grouped(answered, |op| Some(node(op))) {
        let waiting = ops.iter().rev().take_while(|op| !op.is_ok() && has_waited(op) && is_owed(op)).count();
        let [first, .., last] = ops[ops.len() - waiting..] else { continue };
        let (from_ns, to_ns) = (first.invoked_ns, last.returned_ns().unwrap_or(0));
        let story = format!(
            "From {} to the end, for {}, {node} left all its {waiting} requests waiting",
            at(from_ns),
            duration(to_ns - from_ns)
        );
        if !is_catching_up && to_ns - from_ns >= history.allowed_ns(STOPPED_NS, from_ns, to_ns) {
            proofs.add(("stopped-serving", Some(node)), &[first, last], &[], || {
                format!("{story}, although it ran and no fault was in force. {}", failure(first))
            });
        } else if to_ns - from_ns >= STOPPED_NS {
            proofs.doubt(format!(
                "{story}, but the machine was too busy to blame it; run it again when less else runs"
            ));
        }
    }
    proofs.forget_keys();
    conclude(run, proofs, &load)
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
    let owed: Vec<&Op> = owed.filter(|op| op.returned_ns().is_some_and(|ns| ns < until_ns)).collect();
    if owed.is_empty() {
        return CheckResult::unknown(
            "no write came while a peer was away; that needs a `partition`, `kill` or `pause`",
        );
    }
    all_served(run, &owed)
}

/// Each of these requests must succeed, unless its node was taken out.
fn all_served<'h>(run: &Run<'h>, load: &[&'h Op]) -> CheckResult {
    let service = Service { under: vec![ALL_FAULTS.to_owned()], ..Service::default() };
    let (owed, mut proofs) =
        (Duty::of(run, &service, 0).owed(load.iter().copied()), Proofs::new(run.history));
    judge_each(run, (&owed, 0.0), |op| !op.is_ok(), ("unserved", "although their nodes ran"), &mut proofs);
    let failed =
        |ops: &[&Op]| ops.iter().filter(|op| !op.is_ok() && op.returned_ns().is_some()).count() as u64;
    let (violations_total, excused) = (failed(&owed), failed(load) - failed(&owed));
    CheckResult { violations_total, excused, ..conclude(run, proofs, load) }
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

/// Unlike `leader`, it needs no answer that tells who leads. Nodes that share no message are no majority, so their logs are reported too.
fn majority_writes(run: &Run) -> CheckResult {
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
        // It judges one election, and so ends with the first acknowledgement.
        let is_inside =
            |op: &&&Op| op.invoked_ns >= window.from_ns && reach.names(window.group).contains(&node(op));
        let first_ns = sends.iter().filter(|op| op.is_ok()).filter(is_inside).map(|op| op.end_ns()).min();
        let window = &Window { until_ns: window.until_ns.min(first_ns.unwrap_or(u64::MAX)), ..*window };
        let mut aside = Proofs::new(history);
        let found = if window.has_deaf { &mut aside } else { &mut proofs };
        judge_outages(run, (&reach, window), &sends, (declared_ns, "refused-with-quorum"), found);
        if aside.conclude(counts([])).verdict != Verdict::Valid {
            proofs.doubt(window.deaf_doubt(&reach, "no message was acknowledged"));
        } else if first_ns != Some(window.until_ns) {
            proofs.doubt(format!(
                "no message was acknowledged from {} to {}",
                at(window.from_ns),
                at(window.until_ns)
            ));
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
