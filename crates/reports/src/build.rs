//! Builds [`Results`] from a history and the results of the checks.

use std::collections::BTreeMap;

use super::results::{
    BypassRow, CheckRow, ExitRow, FaultRow, MessagesRow, NodeRow, PhaseRow, Results, SCHEMA, SettleRow,
    ViolationRow,
};
pub use super::run_facts::RunFacts;
use super::verdict::{self, Basis};
use super::{assertions, load, machines, power, settled, violation_row};
use checks::{CheckMode, Checked, Run, Verdict, Violation, client_ops, downtime, evidence};
use histories::history::{Fault, History, Life, Op, Phase};

/// Below this share of time spent waiting for a CPU, a node is hardly affected.
const STARVED_PERCENT: u64 = 20;
/// From this share on, neither the load nor the delays are those that the workload describes.
const OVERLOADED_PERCENT: u64 = 80;

impl Results {
    /// Combines the results of one run. `checks` are in the workload's order.
    pub fn build(run: &Run, checks: Vec<Checked>, facts: RunFacts) -> Self {
        let history = run.history;
        let evidence = evidence::of(run, &checks);
        let not_promised = checks::unpromised(run, &checks);
        let mut checks: Vec<CheckRow> = checks.into_iter().map(|checked| check_row(run, checked)).collect();
        let starved = starved(history);
        let suspension = verdict::suspension(run.history.suspended_ms());
        if let Some(suspension) = &suspension {
            checks
                .iter_mut()
                .for_each(|check| excuse_missing_anomaly(check, &format!("{suspension}: run it again")));
        } else if starved.is_some_and(|(_, percent)| percent >= OVERLOADED_PERCENT) {
            let busy = "this machine was too busy to show one: run it again when it is less so";
            checks.iter_mut().for_each(|check| excuse_missing_anomaly(check, busy));
        }
        let compared = settled::were_compared(run, &checks);
        let client_ops: Vec<&Op> = client_ops(history).collect();
        let faults: Vec<FaultRow> =
            history.faults.iter().map(|fault| fault_row(run, &client_ops, fault)).collect();
        let bypasses: Vec<BypassRow> = history
            .bypasses
            .iter()
            .map(|(from, to, seen)| BypassRow { from: from.to_string(), to: to.to_string(), seen: *seen })
            .collect();
        let unserved = evidence::unserved_in(&evidence);
        let nodes = node_rows(run);
        let conclusion = Basis {
            checks: &checks,
            faults: &faults,
            bypasses: &bypasses,
            failures: &facts.failures,
            evidence: &evidence,
            nodes: &nodes,
            suspended_ms: run.history.suspended_ms(),
        }
        .conclude();
        let power = power::row(run, &checks);
        let load = load::row(history, &client_ops, &facts);
        let fsync_tested = machines::is_fsync_tested(history, &faults);
        let mut notes: Vec<String> = checks::right_stops(run).into_iter().map(|stop| stop.sentence).collect();
        if run.history.declared.simulated && conclusion.verdict == Verdict::Valid {
            notes.insert(0, super::results::SIMULATED.to_owned());
        }
        let restarted_ms = run.history.ending.as_ref().and_then(|ending| ending.restarted_ms);
        notes.extend(restarted_ms.filter(|_| conclusion.verdict != Verdict::Valid).map(|ms| {
            format!("at {:.1} s all nodes were killed and started again, as `durability` is required of their disks", ms as f64 / 1e3)
        }));
        notes.extend(machines::disk_model(run));
        notes.extend(machines::notes(history));
        notes.extend(machines::versions(run).into_iter().chain(machines::members(history)));
        notes.extend(facts.notes.iter().cloned());
        if history.torn {
            notes.push("the last line of the history is incomplete and was ignored".to_owned());
        }
        notes.extend(starved.filter(|(_, percent)| *percent >= STARVED_PERCENT).map(busy_note));
        notes.extend(suspension.clone().filter(|suspension| !conclusion.why.contains(suspension)));
        notes.extend(history.remarks.iter().cloned());
        Results {
            schema: SCHEMA,
            verdict: conclusion.verdict,
            exit_code: conclusion.exit_code,
            why: conclusion.why,
            durability: history.contract.durability,
            write_quorum: history.contract.write_quorum,
            read_quorum: history.contract.read_quorum,
            vars: facts.vars,
            cell: facts.cell,
            answer_versions: history
                .spelling
                .as_ref()
                .map(|spelling| spelling.taken.clone())
                .unwrap_or_default(),
            checks,
            assertions: assertions::rows(run),
            faults,
            nodes,
            load,
            messages: history.sent.as_ref().and_then(|sent| sent.routed()).map(|routed| MessagesRow {
                of_servers: routed.of_servers,
                of_clients: routed.of_clients,
                operations: checks::routed_operations(history),
                late_p99_ms: routed.late_p99_us as f64 / 1e3,
            }),
            settle: SettleRow {
                within_ms: history.contract.settle_within_ms,
                promised: history.contract.settle_promised,
                // Through a driver that chooses the node, no replicas were compared.
                converged_ms: history.converged_ms.filter(|_| !run.hides_nodes()),
                compared: Some(compared),
                after_ms: facts.settle_after_ms,
                end: history.settled,
            },
            phases: history
                .phases
                .iter()
                .map(|(phase, began_ns)| PhaseRow { phase: *phase, began_ms: began_ns / 1_000_000 })
                .collect(),
            power,
            fsync_tested,
            simulated: run.history.declared.simulated,
            ran_already: !run.backend.has(checks::Capability::Processes),
            suspended_ms: run.history.suspended_ms(),
            bypasses,
            notes,
            workload: facts.workload,
            file: facts.file,
            seed: facts.seed,
            started: facts.started,
            duration_ms: facts.duration_ms,
            rerun: facts.rerun,
            command: None,
            folder: facts.folder,
            not_understood: facts.not_understood,
            // Nothing works while the harness stands still.
            downtime: if suspension.is_some() { Vec::new() } else { downtime(run) },
            evidence,
            unserved,
            not_promised,
            failures: facts.failures,
            isolation: facts.isolation,
            versions: facts.versions,
        }
        .shortened()
    }
}

/// The node that waited longest for a CPU (`None`: the harness), and for how many percent of the time.
fn starved(history: &History) -> Option<(Option<&str>, u64)> {
    let mut waited: BTreeMap<Option<&str>, (u64, u64)> = BTreeMap::new();
    let began_ns = history.phase_began_ns(Phase::Main)?;
    // Nodes that start at the same time always wait for each other.
    for starved in history.starved.iter().filter(|starved| starved.watched_ns.0 >= began_ns) {
        let sum = waited.entry(starved.node.as_deref()).or_default();
        *sum = (sum.0 + starved.waited_ns, sum.1.max(starved.watched_ns.1));
    }
    let share =
        |(waited_ns, until_ns): (u64, u64)| 100 * waited_ns / until_ns.saturating_sub(began_ns).max(1);
    waited.into_iter().map(|(node, sum)| (node, share(sum))).max_by_key(|(_, share)| *share)
}

fn busy_note((node, percent): (Option<&str>, u64)) -> String {
    let who = node.unwrap_or("the harness");
    // Several threads may have waited at once.
    let long =
        if percent < 95 { format!("{percent}% of the time") } else { "nearly all the time".to_owned() };
    format!(
        "this machine was busy: {who} waited for a CPU for {long}. Programs with short timeouts may fail only because of this"
    )
}

/// An expected anomaly may depend on timing.
fn excuse_missing_anomaly(check: &mut CheckRow, but: &str) {
    if (check.mode, check.verdict) == (CheckMode::ExpectedToFail, Verdict::Valid) {
        check.verdict = Verdict::Unknown;
        check.reason = Some(format!("no violation was found, but {but}"));
    }
}

fn check_row(run: &Run, (name, mode, result): Checked) -> CheckRow {
    let reporters: Vec<&str> =
        run.history.declared.maelstrom.as_deref().into_iter().chain([name.as_str()]).collect();
    let built_in = checks::find_beside(&run.history.declared.checkers, &name);
    let own = run.history.declared.checkers.iter().find(|checker| checker.name == name);
    let is_own = own.is_some() || checks::own::is_own(&name);
    let is_of_assertions = built_in.is_some_and(|check| check.keys_are_assertions);
    let make = if is_of_assertions { violation_row::of_assertion } else { violation_row::row };
    let headline = |Violation { kind, site, .. }: &Violation| {
        let of_kind = if is_own {
            checks::own::headline(&name, &result, kind)
        } else {
            result.headline(kind, &reporters)
        };
        let is_one_of_several =
            result.violations.iter().any(|other| other.kind == *kind && other.site != *site);
        site.iter()
            .filter(|_| is_one_of_several)
            .fold(of_kind, |all, site| format!("{all}, this time in {site}"))
    };
    let row = |violation: &Violation| ViolationRow {
        timeless: built_in.is_some_and(|check| check.is_timeless(run, violation)),
        ..make(run, violation, headline(violation))
    };
    let violations = result.violations.iter().map(row).collect();
    CheckRow {
        built_in: Some(!is_own),
        promise: built_in
            .map(|check| check.about)
            .or(own.map(|checker| &*checker.about))
            .unwrap_or_default()
            .to_owned(),
        name,
        mode,
        verdict: result.verdict,
        reason: result.reason,
        why_unknown: result.why_unknown,
        evidence: result.evidence,
        violations,
        violations_total: result.violations_total,
        excused: result.excused,
        stats: result.stats,
    }
}

fn fault_row(run: &Run, client_ops: &[&Op], fault: &Fault) -> FaultRow {
    let overlapping = |op: &&&Op| fault.overlaps(op.invoked_ns, op.returned_ns().unwrap_or(u64::MAX));
    let target: Vec<&str> = fault.target.iter().map(|node| &**node).collect();
    // A harness that was killed could not record the evidence of faults in force.
    let unwitnessed = run.history.torn && fault.ended_ns.is_none();
    FaultRow {
        id: Some(fault.id),
        f: fault.f.to_string(),
        target: if target.is_empty() { fault.label.clone() } else { target.join(",") },
        label: fault.label.clone(),
        began_ms: fault.began_ns / 1_000_000,
        ended_ms: fault.ended_ns.map(|ended_ns| ended_ns / 1_000_000),
        took_effect: fault.took_effect || unwitnessed,
        evidence: fault.evidence.clone(),
        machines: machines::of_fault(&run.history.machines, fault.id),
        overlapping_ops: client_ops.iter().filter(overlapping).count() as u64,
        untested: evidence::untested(run, fault),
    }
}

/// The workload's nodes in their order, followed by any others in the history.
fn node_rows(run: &Run) -> Vec<NodeRow> {
    let history = run.history;
    let done_ns = history.phase_began_ns(Phase::Done).unwrap_or(u64::MAX);
    let mut exits: BTreeMap<&str, Vec<ExitRow>> = BTreeMap::new();
    for (node, lives) in &history.lives {
        let rows = lives
            .iter()
            .filter_map(|life| exit_row(life, done_ns, checks::excuses_end(run, node, life)))
            .collect();
        exits.insert(node, rows);
    }
    let mut rows = Vec::new();
    for id in &history.contract.nodes {
        rows.push(NodeRow { id: id.clone(), exits: exits.remove(id.as_str()).unwrap_or_default() });
    }
    rows.extend(exits.into_iter().map(|(id, exits)| NodeRow { id: id.to_owned(), exits }));
    rows
}

fn exit_row(life: &Life, done_ns: u64, excused: bool) -> Option<ExitRow> {
    let ended_ns = life.ended_ns?;
    if life.expected && ended_ns >= done_ns {
        return None;
    }
    Some(ExitRow {
        at_ms: ended_ns / 1_000_000,
        pid: life.pid,
        expected: life.expected,
        excused,
        signal: life.signal,
        code: life.code,
        limit: life.limit.clone(),
        log: life.log.clone(),
    })
}
