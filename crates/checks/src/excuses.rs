//! Violations that the harness may have caused itself: by standing still, or by taking copies of data. They leave a check `unknown`.

use histories::history::{Fault, History, Op, Outcome};
use loads::{Effect, Shape};

use crate::copies::{How, Loss};
use crate::facts::final_answers;
use crate::facts::membership;
use crate::facts::reach::windows::is_up;
use crate::facts::silence::answered_alone;
use crate::findings::text::at;
use crate::{Check, CheckResult, DecodedHistory, Need, Run, Sight, Verdict, Violation};

/// For how long after a suspension nodes may still be electing, reconnecting and catching up, ns.
const AFTERMATH_NS: u64 = 10_000_000_000;
/// How many operations are judged again in all, in the search for a violation that no loss explains.
const MAX_JUDGED_AGAIN: usize = 2_000_000;

/// Takes from the result of `check` the violations that are not the nodes' fault.
pub fn apply(run: &Run, check: &Check, result: CheckResult) -> CheckResult {
    let result = after_losses_behind(run, check, after_losses(run, check, result));
    in_doubt(run, after_suspension(run, check, result))
}

/// The same for a program of the user, which cannot be asked again about a part of the history.
pub fn apply_to_own(run: &Run, check: &Check, result: CheckResult) -> CheckResult {
    let result = without(result, |violation| Proof::of_own(run, violation).excuse());
    in_doubt(run, after_suspension(run, check, result))
}

/// Whether a loss of copies may explain what a program of the user has found. It is quick, as it does not look for who had the write.
pub fn may_excuse_own(run: &Run, violation: &Violation) -> bool {
    Proof { write: None, ..Proof::of_own(run, violation) }.explained_by().is_some()
}

/// A host was lost or late, or the nodes lacked something that Docker gives them. What was valid in spite of that stays so.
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

/// The checks that follow data from node to node see only the nodes with clients.
fn after_losses_behind(run: &Run, check: &Check, result: CheckResult) -> CheckResult {
    let is_of_data = check.must_see.contains(&Sight::Effect) || check.needs.contains(&Need::Events);
    without(result, |violation| {
        // No loss explains an answer that is wrong by itself, such as a value that nobody wrote.
        if !is_of_data || check.plain.is_some() || violation.ops.len() == 1 {
            return None;
        }
        let proof = violation.ops.iter().map(|index| run.history.op(*index));
        // A read or a delivery may show a write that is older than the whole proof.
        let first = proof.min_by_key(|op| op.map(|op| op.invoked_ns)).flatten();
        let from_ns = first.filter(|op| run.load.spec(&op.f).writes()).map_or(0, |op| op.invoked_ns);
        // What never arrived is proved by the end of the run, which is no operation.
        let is_open = check.of_whole_run || !run.history.deliveries.is_empty();
        let to_ns = ops(run.history, violation).map(Op::end_ns).max().filter(|_| !is_open);
        let loss = run.copies().losses_behind(from_ns, to_ns.unwrap_or(u64::MAX)).last()?;
        Some(format!("what it found reaches across {}", loss.told(run.history)))
    })
}

/// Checks of operations know nothing of nodes, and take any loss for a violation. Nor do the checks of sessions know where a read that
/// asks others has got its answer.
fn after_losses(run: &Run, check: &Check, mut result: CheckResult) -> CheckResult {
    let history = run.history;
    let asks_others = history.settled.is_some_and(|settled| settled.asks_others || settled.reads_ask_others);
    let is_blind = check.plain.is_some()
        || check.needs.contains(&Need::FinalReads)
        || check.across_nodes.is_some() && asks_others;
    if !is_blind || result.verdict != Verdict::Invalid {
        return result;
    }
    let excuse = |violation: &Violation| Proof::of_check(run, check, violation).excuse();
    let first = without(result.clone(), excuse);
    // A check may show only its first violation, which must not hide one at another node, of a later write or of another key.
    let (mut rest, mut judged) = (None, 0);
    while result.verdict == Verdict::Invalid && judged < MAX_JUDGED_AGAIN {
        let left = without(result.clone(), excuse);
        if left.verdict == Verdict::Invalid {
            return CheckResult { evidence: first.evidence, ..left };
        }
        let rest: &mut History = rest.get_or_insert_with(|| history.clone());
        judged += rest.ops.len();
        if result.violations.iter().filter(|violation| set_aside(run, violation, &mut rest.ops)).count() == 0
        {
            break;
        }
        let part = run.part(rest);
        result = DecodedHistory::new(&part).of(&part).judge(check);
    }
    let given_up = Some(crate::WhyUnknown::GivenUp);
    let is_unfinished =
        result.why_unknown == given_up || result.verdict == Verdict::Invalid && judged >= MAX_JUDGED_AGAIN;
    CheckResult { why_unknown: given_up.filter(|_| is_unfinished), ..first }
}

/// Takes from `ops` the least that makes an excused violation go away, and says whether there was anything. A right history stays
/// right without a read, without an acknowledgement, and without a key.
fn set_aside(run: &Run, violation: &Violation, ops: &mut Vec<Op>) -> bool {
    let (proof, count) = (Proof::of(run, violation), ops.len());
    let Some(loss) = proof.explained_by() else { return false };
    let is_own = |op: &Op| op.key.as_deref() == violation.key.as_deref();
    let effect = |op: &Op| loads::spec(&op.f).effect;
    let is_read = |op: &Op| is_own(op) && op.level().is_some();
    let is_at_loser = |op: &Op| op.node.as_deref() == Some(loss.node) && op.end_ns() >= loss.began_ns;
    let is_elsewhere =
        |op: &Op| is_read(op) && op.is_ok() && op.invoked_ns > loss.ended_ns && !is_at_loser(op);
    if proof.last.is_some_and(|last| is_read(last) && is_at_loser(last)) && ops.iter().any(is_elsewhere) {
        ops.retain(|op| !(is_read(op) && is_at_loser(op)));
    } else if proof.is_final {
        let is_early = |op: &Op| is_own(op) && op.invoked_ns <= loss.ended_ns;
        ops.retain(|op| !(is_early(op) && is_read(op)));
        let is_void =
            |op: &&mut Op| is_early(op) && op.is_ok() && !matches!(effect(op), Effect::None | Effect::Takes);
        let mut has_changed = false;
        for op in ops.iter_mut().filter(is_void) {
            (op.value, op.entries, op.outcome, has_changed) = (op.input().clone(), None, Outcome::Info, true);
        }
        if has_changed {
            return true;
        }
    }
    if ops.len() == count && violation.key.is_some() {
        ops.retain(|op| !is_own(op));
    }
    ops.len() < count
}

/// A violation, taken as an answer that lacks something.
struct Proof<'r, 'h> {
    run: &'r Run<'h>,
    /// The operation that ended last.
    last: Option<&'h Op>,
    /// When the first of the others began. `None`: nothing earlier matters, as for a value that nobody wrote.
    since_ns: Option<u64>,
    /// What is missing was not written before this.
    written_ns: u64,
    /// The write that is missing, if the proof tells.
    write: Option<&'h Op>,
    /// Whether the nodes have had their time to mend it.
    is_final: bool,
    /// Whether its check promises the same whichever nodes are killed.
    ignores_kills: bool,
    ops: Vec<&'h Op>,
}

impl<'r, 'h> Proof<'r, 'h> {
    fn of(run: &'r Run<'h>, violation: &Violation) -> Self {
        let ops: Vec<&Op> = violation.ops.iter().filter_map(|index| run.history.op(*index)).collect();
        let last =
            ops.iter().copied().max_by_key(|op| op.returned_ns.filter(|_| op.outcome != Outcome::Info));
        let earlier = || ops.iter().copied().filter(|op| Some(op.index) != last.map(|last| last.index));
        // The proof of a wrong sum is all additions, of which it names none.
        let is_sum = violation.kind == "no-such-sum";
        let since_ns = if is_sum { Some(0) } else { earlier().map(|op| op.invoked_ns).min() };
        // A read, also one in a transaction, may have seen a write that is older than the whole proof.
        let only_writes = earlier().all(|op| {
            let spec = loads::spec_in(run.load, &op.f);
            op.is_ok() && spec.mutates() && spec.input != Shape::Steps
        });
        Self {
            run,
            last,
            since_ns,
            written_ns: since_ns.filter(|_| only_writes).unwrap_or(0),
            write: earlier()
                .next()
                .filter(|_| only_writes && ops.len() == 2 && !is_sum && run.load.custom.is_none()),
            is_final: (is_sum || violation.kind == "lost")
                && final_answers::are_expected(run.history, run.load),
            ignores_kills: run.maelstrom.is_some(),
            ops,
        }
    }

    /// A workload that asks for a consistency level demands it whatever `durability` says.
    fn of_check(run: &'r Run<'h>, check: &Check, violation: &Violation) -> Self {
        let proof = Self::of(run, violation);
        Self {
            ignores_kills: proof.ignores_kills || check.across_nodes.is_none() && !proof.is_final,
            ..proof
        }
    }

    /// A program need not name all that it has counted. Unless it names a write, any earlier one may be what it misses.
    fn of_own(run: &'r Run<'h>, violation: &Violation) -> Self {
        let proof = Self::of(run, violation);
        let writes =
            |op: &Op| op.outcome != Outcome::Fail && loads::spec_in(run.load, &op.f).changes(op.input());
        if proof.ops.iter().any(|op| writes(op) && Some(op.index) != proof.last.map(|last| last.index)) {
            return proof;
        }
        let first_ns = run.history.ops.iter().find(|op| writes(op)).map(|op| op.invoked_ns);
        Self { since_ns: proof.since_ns.into_iter().chain(first_ns).min(), ..proof }
    }

    fn excuse(&self) -> Option<String> {
        Some(format!("what it found reaches across {}", self.explained_by()?.told(self.run.history)))
    }

    /// A loss within the proof, if the last copy may be gone, or if a node that does not know of its loss has had a say.
    fn explained_by(&self) -> Option<&'r Loss<'h>> {
        let (run, copies) = (self.run, self.run.copies());
        let end_ns = self.last.and_then(|last| last.returned_ns).unwrap_or(u64::MAX);
        let counts = |loss: &&Loss| match loss.how {
            How::Ended => !self.ignores_kills,
            // A node that refuses to run with such files is no more than killed.
            How::Emptied(_) | How::Damaged(_) => {
                loss.back_ns.is_some() || run.history.may_be_outside(loss.node, end_ns)
            }
        };
        let losses: Vec<&Loss> = copies.losses(self.since_ns?, end_ns).filter(counts).collect();
        let is_at = |op: &Op, loss: &Loss| op.node.as_deref().is_none_or(|node| node == loss.node);
        let has_had_a_say = |loss: &&Loss| {
            let may_ask = |op: &Op| !(self.is_final || answered_alone(run.history, op));
            matches!(loss.how, How::Damaged(_))
                && self.ops.iter().any(|op| op.end_ns() >= loss.began_ns && (is_at(op, loss) || may_ask(op)))
        };
        let may_be_gone = |_: &&Loss| match self.write.zip(self.last.filter(|last| last.is_ok())) {
            Some((write, read)) => copies.may_lack(write, read),
            None => copies.may_be_gone(self.written_ns, end_ns),
        };
        losses.iter().copied().rfind(has_had_a_say).or_else(|| losses.last().copied().filter(may_be_gone))
    }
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

/// Keeps the violations that no node outside the members explains. The kind `certain` holds however many replicas and voters there are,
/// and `unserved` is that of a majority that does not serve.
pub(crate) fn beside_others(run: &Run, result: CheckResult, certain: &str, unserved: &str) -> CheckResult {
    let history = run.history;
    without(result, |Violation { kind, ops, .. }| {
        let mut others = membership::others(history).filter(|node| run.copies().may_hold_data(node));
        let unless = if *kind == unserved {
            let ns = history.op(*ops.first()?)?.invoked_ns;
            let is_hit = |node: &str, fault: &Fault| {
                fault.target.iter().any(|it| &**it == node)
                    || fault.links().iter().any(|(from, to)| [*from, *to].contains(&node))
            };
            let is_away = |node: &&str| {
                !is_up(history, node, ns, ns)
                    || history.faults.iter().any(|fault| fault.overlaps(ns, ns) && is_hit(node, fault))
            };
            let lingers = |node: &&String| {
                is_up(history, node, ns, ns) && membership::was_member(history, node, ns, ns) != Some(true)
            };
            // Nodes that were given a fixed list of peers count a spare as a member that is down.
            let nodes = history.contract.nodes.iter().map(String::as_str);
            let is_short = 2 * nodes.clone().filter(is_away).count() >= nodes.len();
            let is_spare =
                |node: &&str| history.lives.get(*node).into_iter().flatten().all(|it| it.started_ns > ns);
            let spare = nodes.clone().find(is_spare).filter(|_| is_short && !history.has_fixed_members());
            match others.find(is_away).or(spare) {
                Some(other) => format!("the nodes need {other}"),
                None => format!(
                    "{}, which ran outside the cluster, disturbed it",
                    history.contract.nodes.iter().find(lingers)?
                ),
            }
        } else {
            format!(
                "{} is a replica, votes or passes messages on",
                others.next().filter(|_| *kind != certain)?
            )
        };
        Some(format!("it found `{kind}`, which is a violation unless {unless}"))
    })
}
