//! Each kind of operation succeeds, and mostly so where it is owed. A refusal breaks no promise, and neither does a failure that the
//! workload allows, but a few answers among them must not earn a verdict on the whole system.

use super::common::errors;
use super::{Because, Entry};
use crate::facts::outages::main_phase;
use crate::promises::duty::Duty;
use crate::promises::{is_at_server, leader_advice};
use crate::{Run, grouped};
use histories::history::Op;
use histories::history::promises::Servers;

/// So many operations do not mostly fail by mishap.
const MANY: usize = 10;
/// Fewer operations of a kind are single requests, which may be meant to fail.
pub(super) const OF_A_LOAD: usize = 3;

pub(super) fn entries(run: &Run) -> Vec<Entry> {
    let (duty, end_ns) = (Duty::outside_faults(run).warming_up_for(0), main_phase(run.history).end);
    let entry = |(f, ops): (&str, Vec<&Op>)| {
        let by = Some(run.history.promises.servers(f)).filter(|by| *by != Servers::Nobody)?;
        let is_counted = |op: &&Op| !run.load.spec(f).may_fail && is_at_server(run, op, end_ns);
        let owed = duty.owed(ops.iter().copied().filter(is_counted));
        let nodes = grouped(owed.into_iter(), |op| {
            op.node.as_deref().filter(|_| by == Servers::Each).or(Some("the nodes"))
        });
        // A slow start does not count.
        let mostly = |ops: &[&Op]| 2 * ops.iter().filter(|op| !op.is_ok()).count() > ops.len();
        let refusing =
            nodes.iter().find(|(_, ops)| ops.len() >= MANY && mostly(ops) && mostly(&ops[ops.len() / 2..]));
        let seen = match (refusing, ops.iter().rfind(|op| op.is_ok())) {
            (Some((node, owed)), _) => {
                let failed: Vec<&Op> = owed.iter().copied().filter(|op| !op.is_ok()).collect();
                Err(format!(
                    "{node} did not serve {} of {} operations `{f}`{} outside faults: a node that refuses everything violates no check{}",
                    failed.len(),
                    owed.len(),
                    errors(run, &failed),
                    leader_advice(run, failed[0])
                ))
            }
            (None, Some(op)) => Ok(vec![op.index]),
            (None, None) if ops.len() < OF_A_LOAD => return None,
            (None, None) => Err(format!(
                "none of {} operations `{f}` succeeded{}, so the run says nothing about them",
                ops.len(),
                errors(run, &ops)
            )),
        };
        Some(Entry::new(Because::Operation, format!("`{f}` is served while no fault is in force"), seen))
    };
    let load = run.history.ops.iter().filter(|op| op.is_load());
    grouped(load, |op| Some(&op.f)).into_iter().filter_map(entry).collect()
}
