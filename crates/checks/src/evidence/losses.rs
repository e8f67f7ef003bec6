//! After the last fault that can destroy data, a check must see a read of what was acknowledged before it.

use super::common::counting;
use super::sights::informs;
use super::{Because, Entry};
use crate::checks::durability::DURABILITY;
use crate::findings::text::at;
use crate::offer::Capability;
use crate::promises::finals::keys;
use crate::{Check, Checked, DecodedHistory, DetectedMistake, Need, Run, Sight, premises};
use histories::history::checker::Role;
use histories::history::hash::FastMap;
use histories::history::{Fault, Harm, Impact, Maintenance, Op};
use loads::{Action, Replica};

/// Whether a check on which the verdict rests would find a loss.
pub(crate) fn looks_for_losses(run: &Run, checked: &[Checked]) -> bool {
    counting(run, checked, false).iter().any(|check| finds_losses(run, check))
}

/// Replicas that have all lost a write agree, and keep each guarantee of a session that has not seen it.
fn finds_losses(run: &Run, check: &Check) -> bool {
    let is_of_store = check.plain.is_none()
        && check.loads == [&loads::REGISTER]
        && run.history.declared.checkers.iter().all(|own| own.name != check.name);
    let notices = |mistake| check.notices.contains(&mistake);
    check.must_see.contains(&Sight::AnswerAfterFault)
        && (!is_of_store || notices(DetectedMistake::LostWrites) || notices(DetectedMistake::DroppedWrites))
}

/// `decided`: the checks on which the verdict rests. `None`: they promise nothing of data, or there was none to lose.
pub(super) fn entry(run: &Run, decided: &[Check]) -> Option<Entry> {
    // A message that was delivered cannot be asked for again.
    run.history.ending.as_ref().filter(|_| run.load.replica != Replica::Deliveries)?;
    let history = run.history;
    let destructive = history.faults.iter().filter(|fault| fault.took_effect && can_destroy(run, fault));
    let fault = destructive.clone().max_by_key(|fault| fault.ended_ns)?;
    let (ended_ns, what) =
        (fault.ended_ns?, format!("what was acknowledged before \"{}\" is read after it", fault.label));
    let of_values: Vec<&Check> = decided.iter().filter(|check| finds_losses(run, check)).collect();
    if of_values.is_empty() {
        // Such checks are no evidence against a loss, so they must not earn a verdict for a run that has one.
        decided.iter().find(|check| check.must_see.contains(&Sight::AnswerAfterFault))?;
        let found = premises::judge(run, &DURABILITY, DecodedHistory::new(run).of(run).judge(&DURABILITY));
        let lost = found.violations.into_iter().find(|violation| violation.kind == "lost-acknowledged")?;
        let why = format!(
            "a write is lost, which none of the checks looks for. {} The check `durability` judges that, and `durability` in \
             `[cluster]` says what may be lost",
            lost.story
        );
        return Some(Entry::new(Because::Loss, what, Err(why)));
    }

    let before = history.ops.iter().filter(|op| op.end_ns() < fault.began_ns);
    let changed: FastMap<_, u64> =
        before.flat_map(|op| keys(run, op, true).into_iter().map(|key| (key, op.index))).collect();
    let last_change = *changed.values().max()?;
    let change_under = |op: &Op| {
        keys(run, op, false).iter().find_map(|key| match key {
            None => Some(last_change),
            key => changed.get(key).or(changed.get(&None)).copied(),
        })
    };
    let sees = |check: &Check, op: &Op| shows_state(run, check, op) && informs(history, check, op);
    let shown = |op: &Op| {
        // A lock cannot be read while it is held.
        let change = || change_under(op).or(run.load.last_call.and(Some(last_change)));
        let change = of_values.iter().any(|check| sees(check, op)).then(change)??;
        Some(vec![change, op.index])
    };
    let later = &history.ops[history.ops.partition_point(|op| op.invoked_ns < ended_ns)..];
    let seen = later.iter().rev().find_map(shown).ok_or_else(|| {
        let advice = match later.iter().any(|op| op.is_ok() && (op.is_load() || op.snapshot().is_some())) {
            true if run.load.custom.is_some() => "; `final` in `[load]` names the operations that read it",
            true => run.setup.key_or_flag(
                "; that needs reads in `mix` of `[load]`, and a fault that ends earlier or a check such as `durability`",
                "",
            ),
            false => "",
        };
        format!(
            "after \"{}\" had ended at {}, no check saw a read of what was acknowledged before it, so a loss would have gone \
             unnoticed{advice}",
            fault.label,
            at(ended_ns)
        )
    });
    // A watcher that resumes finds a loss also under a key that was written again.
    let is_watched = decided.iter().any(|check| check.needs.contains(&Need::Events));
    let edges =
        histories::sorted(destructive.flat_map(|fault| [Some(fault.began_ns), fault.ended_ns]).flatten());
    let seen = seen.and_then(|ops| {
        (is_watched || has_outlasted(run, &of_values, sees, &edges)).then_some(ops).ok_or_else(|| {
            format!(
                "after \"{}\", keys were read only once they had been overwritten, or were empty as the checks allow, so a loss would \
                 have gone unnoticed{}",
                fault.label,
                run.setup.key_or_flag("; `rotate` in `[load]` leaves old keys alone, and a check of real time finds empty ones", "")
            )
        })
    });
    Some(Entry::new(Because::Loss, what, seen))
}

/// Whether some read had to show a value that has lived through one of `edges`, the times at which faults began and ended.
fn has_outlasted(run: &Run, checks: &[&Check], sees: impl Fn(&Check, &Op) -> bool, edges: &[u64]) -> bool {
    let (history, load) = (run.history, run.load);
    if load.replica != Replica::Values && !load.has_transactions() {
        return true;
    }
    // The times at which each key began to hold something else than before, and not just more.
    let mut renewed: FastMap<_, Vec<u64>> = FastMap::default();
    for op in history.ops.iter().filter(|op| op.is_ok()) {
        let spec = load.spec(&op.f);
        let appends = spec.steps(op.input()).iter().any(|step| step.action == Action::Append);
        for key in keys(run, op, true) {
            let times = renewed.entry(key).or_default();
            times.extend((times.is_empty() || !appends).then_some(op.end_ns()));
        }
    }
    renewed.values_mut().for_each(|times| times.sort_unstable());
    let is_old = |op: &Op, times: &Vec<u64>| {
        let written_ns = times[..times.partition_point(|ns| *ns < op.invoked_ns)].last();
        let edge = written_ns.and_then(|ns| edges.get(edges.partition_point(|edge| edge < ns)));
        edge.is_some_and(|edge| *edge <= op.invoked_ns)
    };
    // A level without real time may put an empty read before all writes.
    let may_be_empty = run.copies().may_be_gone(0, u64::MAX);
    let tells = |check: &Check, op: &Op| {
        may_be_empty || check.plain.is_none_or(|plain| plain.reads_latest) || (load.shows_change)(op)
    };
    history.ops.iter().rev().any(|op| {
        checks.iter().any(|check| sees(check, op) && tells(check, op))
            && (op.snapshot().is_some()
                || keys(run, op, false)
                    .iter()
                    .filter_map(|key| renewed.get(key))
                    .any(|times| is_old(op, times)))
    })
}

fn can_destroy(run: &Run, fault: &Fault) -> bool {
    fault.does(&[Impact::EndsProcess]) && fault.target.iter().any(|node| run.copies().may_hold_data(node))
        || Harm::of(&fault.f) == Some(Harm::FailsDisk)
        || Maintenance::of(&fault.f) == Some(Maintenance::Leave)
        // There, commands are the only way to end a node.
        || !run.backend.has(Capability::Processes)
}

/// Whether `op` shows the state in a form that `check` can read.
fn shows_state(run: &Run, check: &Check, op: &Op) -> bool {
    let (load, spec) = (run.load, run.load.spec(&op.f));
    let is_model = || {
        run.history.declared.checkers.iter().any(|own| own.name == check.name && own.role != Role::Checker)
    };
    match load.custom {
        _ if op.snapshot().is_some() => !is_model(),
        // Where every operation changes something, each answer may tell of the state too.
        Some(declared) => {
            !spec.mutates()
                || declared.end.iter().any(|name| name == spec.name)
                || load.ops.iter().all(|op| op.mutates())
        }
        None => spec.has_output() || (load.shows_change)(op),
    }
}
