//! Whether the harness may itself have taken what an answer lacks.

use crate::copies::{How, Loss};
use crate::facts::final_answers;
use crate::facts::silence::answered_alone;
use crate::findings::proofs::ops;
use crate::premise::Missing;
use crate::{Check, Run, Violation};
use histories::history::{Op, Outcome};
use loads::{Effect, Shape};

impl Missing {
    /// `check`: `None` for a program of the user.
    pub(super) fn of(run: &Run, violation: &Violation, check: Option<&Check>) -> Self {
        let all = || ops(run.history, violation);
        let last = all()
            .max_by_key(|op| op.returned_ns().filter(|_| op.outcome != Outcome::Info))
            .map(|op| op.index);
        let earlier = || all().filter(|op| Some(op.index) != last);
        let spec = |op: &Op| loads::spec_in(run.load, &op.f);
        // The proof of a wrong sum is all additions, of which it names none.
        let is_sum = violation.kind == "no-such-sum";
        let mut since_ns = if is_sum { Some(0) } else { earlier().map(|op| op.invoked_ns).min() };
        // A read, also one in a transaction, may have seen a write that is older than the whole proof.
        let only_writes =
            earlier().all(|op| op.is_ok() && spec(op).mutates() && spec(op).input != Shape::Steps);
        let written_ns = since_ns.filter(|_| only_writes).unwrap_or(0);
        // A program need not name all that it has counted. Unless it names a write, any earlier one may be what it misses.
        let writes = |op: &&Op| op.outcome != Outcome::Fail && spec(op).changes(op.input());
        if check.is_none() && !earlier().any(|op| writes(&op)) {
            since_ns =
                since_ns.into_iter().chain(run.history.ops.iter().find(writes).map(|op| op.invoked_ns)).min();
        }
        let is_pair = only_writes && all().count() == 2 && !is_sum && run.load.custom.is_none();
        let is_final =
            (is_sum || violation.kind == "lost") && final_answers::are_expected(run.history, run.load);
        // A workload that asks for a consistency level demands it whatever `durability` says.
        let is_level = check.is_some_and(|check| check.across_nodes.is_none()) && !is_final;
        let write = earlier().next().filter(|_| is_pair).map(|op| op.index);
        Self {
            last,
            since_ns,
            written_ns,
            write,
            is_final,
            ignores_kills: is_level || run.history.declared.maelstrom.is_some(),
        }
    }

    /// Whether a loss of copies may explain what a program of the user has found. It is quick, as it does not look for who had the write.
    pub(crate) fn may_explain_own(run: &Run, violation: &Violation) -> bool {
        Self { write: None, ..Self::of(run, violation, None) }.explained_by(run, violation).is_some()
    }

    /// A loss within the proof, if the last copy may be gone, or if a node that does not know of its loss has had a say.
    pub(super) fn explained_by<'r, 'h>(
        &self,
        run: &'r Run<'h>,
        violation: &Violation,
    ) -> Option<&'r Loss<'h>> {
        let [last, write] = [self.last, self.write].map(|index| run.history.op(index?));
        let (copies, end_ns) = (run.copies(), last.and_then(|last| last.returned_ns()).unwrap_or(u64::MAX));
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
                && ops(run.history, violation)
                    .any(|op| op.end_ns() >= loss.began_ns && (is_at(op, loss) || may_ask(op)))
        };
        let may_be_gone = |_: &&Loss| match write.zip(last.filter(|last| last.is_ok())) {
            Some((write, read)) => copies.may_lack(write, read),
            None => copies.may_be_gone(self.written_ns, end_ns),
        };
        losses.iter().copied().rfind(has_had_a_say).or_else(|| losses.last().copied().filter(may_be_gone))
    }

    /// Takes from `ops` the least that makes an excused violation go away, and says whether there was anything. A right history stays
    /// right without a read, without an acknowledgement, and without a key.
    pub(super) fn set_aside(&self, run: &Run, violation: &Violation, ops: &mut Vec<Op>) -> bool {
        let (count, last) = (ops.len(), self.last.and_then(|index| run.history.op(index)));
        let Some(loss) = self.explained_by(run, violation) else { return false };
        let is_own = |op: &Op| op.key.as_deref() == violation.key.as_deref();
        let effect = |op: &Op| loads::spec(&op.f).effect;
        let is_read = |op: &Op| is_own(op) && op.level().is_some();
        let is_at_loser = |op: &Op| op.node.as_deref() == Some(loss.node) && op.end_ns() >= loss.began_ns;
        let is_elsewhere =
            |op: &Op| is_read(op) && op.is_ok() && op.invoked_ns > loss.ended_ns && !is_at_loser(op);
        if last.is_some_and(|last| is_read(last) && is_at_loser(last)) && ops.iter().any(is_elsewhere) {
            ops.retain(|op| !(is_read(op) && is_at_loser(op)));
        } else if self.is_final {
            let is_early = |op: &Op| is_own(op) && op.invoked_ns <= loss.ended_ns;
            ops.retain(|op| !(is_early(op) && is_read(op)));
            let is_void = |op: &&mut Op| {
                is_early(op) && op.is_ok() && !matches!(effect(op), Effect::None | Effect::Takes)
            };
            let mut has_changed = false;
            for op in ops.iter_mut().filter(is_void) {
                (*op, has_changed) = (op.in_doubt(), true);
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
}
