//! Faults that tested nothing, although they may have taken effect. A run with one is not valid, and nobody is to blame.

use checks::Run;
use histories::history::machine::Seen;
use histories::history::suspended::Suspension;
use histories::history::{Durability, Fault, Harm, Impact, Maintenance, Op};

use super::results::{FaultRow, Untested};

/// A fault that begins this soon after a suspension may have been due in it, ns.
const OVERDUE_WITHIN_NS: u64 = 1_000_000_000;

/// A partition, pause or delay that is lifted this soon has held nothing up, ns.
const INSTANT_NS: u64 = 10_000_000;

/// Why `fault` tested nothing, if so. `ops`: those of the load.
pub(super) fn of(run: &Run, ops: &[&Op], fault: &Fault) -> Option<Untested> {
    if run.suspensions.iter().any(|suspension| spoils(suspension, fault)) {
        return Some(Untested::Suspended);
    }
    match Harm::of(&fault.f) {
        _ if !fault.took_effect => None,
        Some(Harm::LosesUnsynced) => is_unwritten(run, ops, fault).then_some(Untested::Unwritten),
        // These take effect only if they meet data.
        Some(Harm::DamagesFiles | Harm::FailsDisk) => None,
        _ => (!meets_load(ops, fault)).then_some(Untested::NoLoad),
    }
}

fn spoils(suspension: &Suspension, fault: &Fault) -> bool {
    // One without effect may have waited for its moment since long before it was recorded.
    let until_ns =
        if fault.took_effect { suspension.ended_ns.saturating_add(OVERDUE_WITHIN_NS) } else { u64::MAX };
    fault.overlaps(suspension.began_ns(), until_ns)
}

fn meets_load(ops: &[&Op], fault: &Fault) -> bool {
    // A harness that stood still for a moment begins and ends an overdue fault at once.
    let is_instant = fault.ended_ns.is_some_and(|ns| ns.saturating_sub(fault.began_ns) < INSTANT_NS);
    if is_instant && fault.does(&[Impact::CutsLink, Impact::PausesProcess, Impact::DelaysMessages]) {
        return false;
    }
    // The end of a process, or an operator's work, also tests what is left of all earlier operations.
    let is_lasting = fault.does(&[Impact::EndsProcess]) || Maintenance::of(&fault.f).is_some();
    ops.iter()
        .any(|op| fault.overlaps(op.invoked_ns, op.returned_ns.filter(|_| !is_lasting).unwrap_or(u64::MAX)))
}

/// Whether a power loss had nothing to take from nodes that promise to keep their data on disk: they keep it where the tracer
/// does not see it, or have had none in the whole run.
fn is_unwritten(run: &Run, ops: &[&Op], fault: &Fault) -> bool {
    let (mut has_lost, mut calls) = (false, None);
    for evidence in run.machines {
        if let Seen::PowerLoss { writes, syncs, files, names, .. } = &evidence.seen {
            has_lost |= evidence.of_fault == fault.id && !(files.is_empty() && names.is_empty());
            calls = calls.max(Some(*writes.max(syncs)));
        }
    }
    let was_acknowledged = |op: &&Op| {
        op.end_ns() < fault.began_ns
            && loads::spec_in(run.load, &op.f).mutates()
            && op.node.as_ref().is_some_and(|node| fault.target.contains(node))
    };
    run.history.contract.durability == Durability::Disk
        && !has_lost
        && (calls == Some(0) || fault.evidence.idle == Some(true) && ops.iter().any(was_acknowledged))
}

/// The faults that keep a run from being valid because they tested nothing, each with the reason.
pub fn counted(faults: &[FaultRow]) -> impl Iterator<Item = (&FaultRow, Untested)> {
    let tested: Vec<&str> =
        histories::sorted(faults.iter().filter(|fault| fault.has_tested()).map(|fault| fault.f.as_str()));
    let counts = move |(fault, why): &(&FaultRow, Untested)| {
        let is_optional = fault.evidence.drawn == Some(true) && !tested.is_empty();
        match why {
            Untested::Suspended => true,
            Untested::Unwritten => !is_optional,
            // By chance, one of several short faults may fall between two operations.
            Untested::NoLoad => !is_optional && !tested.contains(&fault.f.as_str()),
        }
    };
    faults.iter().filter_map(|fault| Some((fault, fault.untested?))).filter(counts)
}

/// A sentence for each reason why faults [count](counted) against the run.
pub fn reasons(faults: &[FaultRow]) -> Vec<String> {
    let reason = |why: Untested| {
        let mut own = counted(faults).filter(|(_, other)| *other == why);
        let (first, _) = own.next()?;
        let more = match own.count() {
            0 => String::new(),
            count => format!(" and {count} more"),
        };
        let advice = match why {
            Untested::Suspended => "run it again",
            Untested::NoLoad => "a longer fault, or a higher rate of operations, brings some",
            Untested::Unwritten => {
                "data in `shared` folders, or beyond the first 4 MiB of a mapping, is not seen"
            }
        };
        let at_s = first.began_ms as f64 / 1e3;
        Some(format!(
            "the fault \"{}\" at {at_s:.1} s{more} tested nothing: {}; {advice}",
            first.label,
            why.words()
        ))
    };
    [Untested::Suspended, Untested::Unwritten, Untested::NoLoad].into_iter().filter_map(reason).collect()
}

/// Says how long the harness stood still, if it did.
pub fn suspension(suspended_ms: u64) -> Option<String> {
    (suspended_ms > 0).then(|| format!("the harness was suspended for {:.1} s", suspended_ms as f64 / 1e3))
}
