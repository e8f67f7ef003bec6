//! The service after the heal: the final operations, and the probes.

use std::collections::BTreeMap;

use super::{may_end_so, performed};
use crate::Run;
use histories::history::hash::FastSet;
use histories::history::machine::Seen;
use histories::history::promises::Servers;
use histories::history::{Name, Op, Outcome, Phase};
use loads::Effect;

/// For each node that has to serve, or as `None` for the cluster: its last answer, or the last operation that it did not serve.
pub type Finals<'h> = BTreeMap<Option<&'h str>, Result<&'h Op, &'h Op>>;

/// The keys that `op` is about, also in the steps of a transaction. `None` stands for all that a node holds.
pub fn keys(run: &Run, op: &Op, only_changed: bool) -> Vec<Option<Name>> {
    let steps = run.load.spec(&op.f).steps(op.input());
    if steps.is_empty() && (!only_changed || run.load.is_change(op)) {
        return vec![op.key];
    }
    steps.into_iter().filter(|it| it.writes() || !only_changed).map(|it| Some(Name::new(&it.key))).collect()
}

pub fn of<'h>(run: &Run<'h>) -> Finals<'h> {
    let (history, load) = (run.history, run.load);
    let [settle_ns, done_ns] =
        [Phase::Settle, Phase::Done].map(|phase| history.phase_began_ns(phase).unwrap_or(u64::MAX));
    let late = history.ops[history.ops.partition_point(|op| op.invoked_ns < settle_ns)..].iter();
    let late = late.filter(|op| op.invoked_ns < done_ns && op.returned_ns().is_some());
    let mut ops: Vec<&Op> = late.clone().filter(|op| op.is_load() || op.probed().is_some()).collect();
    if !ops.iter().any(|op| op.is_load()) {
        ops.extend(late.filter(|op| &*op.f == "snapshot"));
    }
    // A node may fail on a key that has nothing to show.
    let mut filled = FastSet::from_iter([None]);
    if ops.iter().any(|op| !op.is_ok()) {
        filled.extend(history.ops.iter().filter(|op| op.is_ok()).flat_map(|op| keys(run, op, true)));
        for removal in history.ops.iter().filter(|op| load.spec(&op.f).effect == Effect::Removes) {
            filled.remove(&removal.key);
        }
        filled.extend(ops.iter().filter(|op| op.is_ok()).flat_map(|op| keys(run, op, false)));
    }
    let mut tasks: BTreeMap<_, &Op> = BTreeMap::new();
    for op in ops {
        let spec = load.spec(performed(op));
        // Each attempt at a change is another operation, so any one that succeeds will do.
        let is_change = op.probed().is_some() || spec.changes(op.input()) && spec.effect != Effect::Takes;
        // What one node has done for all of them, as a drain, the others may refuse.
        let is_for_all = is_change && load.custom.is_some() && op.is_load();
        let node = match run.history.promises.servers(performed(op)) {
            Servers::Nobody => continue,
            Servers::Each if !is_for_all => op.node.as_deref(),
            _ => None,
        };
        let f = if op.probed().is_some() && spec.tests_changes(op.input()) { "" } else { &*op.f };
        let keys = if is_change { vec![None] } else { keys(run, op, false) };
        for key in keys.into_iter().filter(|key| op.is_ok() || filled.contains(key)) {
            let known = tasks.entry((node, f, key)).or_insert(op);
            if !known.is_ok() || node.is_some() && !is_change {
                *known = op;
            }
        }
    }
    let mut last: BTreeMap<_, &Op> = BTreeMap::new();
    for ((node, ..), op) in tasks {
        let known = last.entry(node).or_insert(op);
        *known = std::cmp::max_by_key(*known, op, |op| (!op.is_ok(), op.index));
    }
    let is_repaired = |node| {
        run.history.machines.iter().any(|it| it.node == node && matches!(it.seen, Seen::Repaired { .. }))
    };
    last.retain(|node, _| node.is_none_or(|node| !history.may_stay_away(node) || is_repaired(node)));
    last.into_iter()
        .map(|(node, op)| (node, if op.outcome == Outcome::Ok { Ok(op) } else { Err(op) }))
        .collect()
}

/// The advice for a final operation that was not served.
pub fn advice(run: &Run, op: &Op) -> String {
    let f = performed(op);
    match run.load.custom {
        Some(_) if op.is_load() => {
            "; if it may fail, `final` in `[load]` has to name operations that may not".into()
        }
        Some(_) if may_end_so(run, op) => format!(
            "; if it may be refused for good, add --set 'promises.serve=[{{ by = \"nobody\", operations = [\"{f}\"] }}]'"
        ),
        _ if run.history.not_understood.contains_key(&op.index) => String::new(),
        _ => {
            let slow = run
                .setup
                .key_or_flag("; a system that only recovers slowly needs more time in `[settle]`", "");
            super::leader_advice(run, op) + slow
        }
    }
}
