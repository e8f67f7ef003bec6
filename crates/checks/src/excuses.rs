//! Violations that the harness may have caused itself: by standing still, or by damaging or wiping files. They leave a check `unknown`.

use histories::history::machine::Seen;
use histories::history::{Fault, Harm, History, Life, Op};

use crate::findings::text::at;
use crate::{Check, CheckResult, DecodedHistory, Need, Run, Verdict, Violation};

/// For how long after a suspension nodes may still be electing, reconnecting and catching up, ns.
const AFTERMATH_NS: u64 = 10_000_000_000;
/// How many operations are judged again in all, in the search for a violation that no damage explains.
const MAX_JUDGED_AGAIN: usize = 2_000_000;

/// Takes from the result of `check` the violations that are not the nodes' fault.
pub fn apply(run: &Run, check: &Check, result: CheckResult) -> CheckResult {
    in_doubt(run, after_suspension(run, check, after_damage(run, check, result)))
}

/// The same for a program of the user, which cannot be asked again about a part of the history.
pub fn apply_to_own(run: &Run, check: &Check, result: CheckResult) -> CheckResult {
    let damages = damages(run);
    let result = without(result, |violation| excuse_by_damage(run.history, &damages, violation));
    in_doubt(run, after_suspension(run, check, result))
}

/// A host was lost or late, or a port had no link. What was valid in spite of that stays so.
fn in_doubt(run: &Run, result: CheckResult) -> CheckResult {
    without(result, |violation| {
        Some(format!("it found `{}`, but the reason may be that {}", violation.kind, run.doubt?))
    })
}

/// While the harness stands still so do all links and clients, but the nodes' clocks and all deadlines go on. A check that depends
/// on time therefore proves nothing by what was under way then or was still to be seen.
fn after_suspension(run: &Run, check: &Check, result: CheckResult) -> CheckResult {
    let Some(last) = run.suspensions.last().filter(|_| !check.timeless) else { return result };
    let clear_ns = last.ended_ns.saturating_add(AFTERMATH_NS);
    without(result, |violation| {
        let first_ns = ops(run.history, violation).map(|op| op.invoked_ns).min().unwrap_or(0);
        (first_ns < clear_ns).then(|| {
            format!(
                "what it found may be due to the harness, which was suspended until {}; run it again",
                at(last.ended_ns)
            )
        })
    })
}

/// A node cannot tell a damaged end of its log from a torn one, so it may go on without what it had acknowledged. Checks of
/// operations know nothing of nodes, and take that for a violation. What nobody wrote is proved without an earlier operation.
fn after_damage(run: &Run, check: &Check, mut result: CheckResult) -> CheckResult {
    let (history, damages) = (run.history, damages(run));
    if damages.is_empty() || check.plain.is_none() && !check.needs.contains(&Need::FinalReads) {
        return result;
    }
    let excuse = |violation: &Violation| excuse_by_damage(history, &damages, violation);
    let first = without(result.clone(), excuse);
    // A check may show only its first violation, which must not hide one of another key.
    let (mut rest, mut judged) = (None, 0);
    while result.verdict == Verdict::Invalid && judged < MAX_JUDGED_AGAIN {
        let keys: Vec<String> =
            result.violations.iter().filter_map(|violation| violation.key.clone()).collect();
        let left = without(result, excuse);
        if left.verdict == Verdict::Invalid {
            return CheckResult { evidence: first.evidence, ..left };
        }
        let rest: &mut History = rest.get_or_insert_with(|| history.clone());
        let count = rest.ops.len();
        rest.ops.retain(|op| !keys.iter().any(|key| op.key.as_deref() == Some(key.as_str())));
        if rest.ops.len() == count {
            break;
        }
        judged += count;
        let part = run.part(rest);
        result = DecodedHistory::new(&part).of(&part).judge(check);
    }
    first
}

/// The faults after which a node went on without data that it had. A repair counts as one: it too changes a file behind the back of
/// a node, which may have built on what it found there.
fn damages(run: &Run) -> Vec<Fault> {
    let history = run.history;
    let repairs = run.machines.iter().filter_map(|evidence| {
        let Seen::Repaired { at_ns, .. } = evidence.seen else { return None };
        let fault = history.faults.iter().find(|fault| fault.id == evidence.of_fault)?;
        let label = format!("undo {}", fault.label);
        Some(Fault { label, began_ns: at_ns, ended_ns: Some(at_ns), ..fault.clone() })
    });
    let survived = history.faults.iter().filter(|fault| was_survived(history, fault));
    let abandoned = history.lives.keys().flat_map(|node| history.abandonments(node));
    repairs.chain(survived.chain(abandoned).cloned()).collect()
}

fn excuse_by_damage(history: &History, damages: &[Fault], violation: &Violation) -> Option<String> {
    let damage = damages.iter().rfind(|damage| explains(history, violation, damage))?;
    let (label, began) = (&damage.label, at(damage.began_ns));
    Some(match Harm::of(&damage.f) {
        Some(Harm::LosesFiles) | None => format!(
            "what it found reaches across \"{label}\" at {began}, which may have taken the last copy of a write; it is judged if \
             `write-quorum` in `[cluster]` promises more copies than nodes lose"
        ),
        _ => format!(
            "what it found reaches across \"{label}\" at {began}, after which a node may lack what it had; without that fault it is judged"
        ),
    })
}

/// Whether `fault` damaged or wiped files of a node that then ran again. One that refuses to is no more than killed.
fn was_survived(history: &History, fault: &Fault) -> bool {
    let ran = |life: &Life| {
        life.started_ns > fault.began_ns
            && (life.ready_ns.is_some() || life.ended_ns.is_none() || life.expected)
    };
    !fault.did_nothing()
        && Harm::of(&fault.f).is_some_and(Harm::may_be_refused)
        && fault.target.iter().filter_map(|node| history.lives.get(node)).flatten().any(ran)
}

/// A wiped node knows that it has nothing, so a wipe, like a leave, explains a violation only if no copy need be left. The lost write may be
/// older than the whole proof.
fn explains(history: &History, violation: &Violation, damage: &Fault) -> bool {
    let end_ns = ops(history, violation).map(Op::end_ns).max().unwrap_or(u64::MAX);
    spans(history, violation, damage)
        && (Harm::of(&damage.f) == Some(Harm::DamagesFiles) || history.may_have_lost_every_copy(0, end_ns))
}

/// Whether one operation of the proof began before the damage was done, and another one ended after it.
fn spans(history: &History, violation: &Violation, damage: &Fault) -> bool {
    let is_before = |op: &Op| op.invoked_ns <= damage.ended_ns.unwrap_or(u64::MAX);
    // The proof of a wrong sum is all additions, of which it names none.
    let follows = |later: &Op| {
        violation.kind == "no-such-sum"
            || ops(history, violation).any(|op| op.index != later.index && is_before(op))
    };
    let is_after = |op: &&Op| op.returned_ns.is_some_and(|returned_ns| returned_ns >= damage.began_ns);
    ops(history, violation).filter(is_after).any(follows)
}

fn ops<'h>(history: &'h History, violation: &'h Violation) -> impl Iterator<Item = &'h Op> {
    violation.ops.iter().filter_map(|index| history.op(*index))
}

/// Without the violations that have an `excuse`. If none is left, the first excuse is why the result is `unknown`.
pub(crate) fn without(mut result: CheckResult, excuse: impl Fn(&Violation) -> Option<String>) -> CheckResult {
    let Some(reason) = result.violations.iter().find_map(&excuse) else { return result };
    result.violations.retain(|violation| excuse(violation).is_none());
    result.violations_total = result.violations.len() as u64;
    // Those that are not listed may have an excuse too.
    result.affected.clear();
    if result.violations.is_empty() {
        (result.verdict, result.reason) = (Verdict::Unknown, Some(reason));
    }
    result
}
