//! Which anomalies are violations. A check finds anomalies; only one whose premises all hold is a violation, and
//! a premise that may not hold is the reason for `unknown`. So a new fault or backend changes answers here, and no check.

mod answers;
mod loss;

use self::answers::Record;
use crate::facts::final_answers;
use crate::findings::proofs::ops;
use crate::premise::{Missing, Premise};
use crate::{
    Capability, Check, CheckResult, DecodedHistory, Need, Run, Sight, Verdict, Violation, WhyUnknown,
};
use histories::history::{Durability, History, Op};

/// How many operations are judged again in all, in the search for a violation that no loss explains.
const MAX_JUDGED_AGAIN: usize = 2_000_000;
/// The kinds that only a final answer proves, in a check of operations.
const OF_THE_END: [&str; 2] = ["lost", "no-such-sum"];
/// The kinds that compare answers with each other, so that no delay brings them about.
const TIMELESS: &str = "phantom-value phantom from-nowhere failed-write-visible failed-send-polled relabelled two-values-one-version \
    lamport version-backwards two-leaders-one-term deposed-leader-acknowledged leader-without-votes forgotten stale-strong-read \
    deleted-value-returned read-went-back two-messages-one-offset two-offsets two-offsets-one-message duplicate duplicated \
    subscriber-duplicate too-high not-fifo not-causal order reordered subscriber-order poll-went-back send-went-back";

impl Check {
    /// Whether `violation` is a proof however slow the machine was. A node that is restarted without a disk waits only so long
    /// for what its peers know.
    pub fn is_timeless(&self, run: &Run, violation: &Violation) -> bool {
        let history = run.history;
        let end_ns = ops(history, violation).filter_map(|op| op.returned_ns()).max().unwrap_or(u64::MAX);
        let has_restarts = || history.lives.keys().any(|node| history.restarted_between(node, 0, end_ns));
        let is_listed = run.history.declared.checkers.iter().all(|own| own.name != self.name)
            && TIMELESS.split_whitespace().any(|kind| kind == violation.kind);
        self.timeless || is_listed && (history.contract.durability == Durability::Disk || !has_restarts())
    }

    /// Its own premises, and those that follow from what kind of check this is.
    fn premises(&self, run: &Run, violation: &Violation, is_own: bool) -> Vec<Premise> {
        let (history, mut all) = (run.history, violation.premises.clone());
        let asks_others = history.settled.is_some_and(|end| end.asks_others || end.reads_ask_others);
        // Checks of operations know nothing of nodes, and take any loss for a violation. Nor do the checks of sessions know where
        // a read that asks others has got its answer.
        let is_blind = self.plain.is_some()
            || self.needs.contains(&Need::FinalReads)
            || self.across_nodes.is_some() && asks_others;
        if is_own || is_blind {
            all.push(Premise::CopySurvived(Missing::of(run, violation, (!is_own).then_some(self))));
        }
        // The others see only the nodes with clients. No loss explains an answer that is wrong by itself.
        let is_of_data = self.must_see.contains(&Sight::Effect) || self.needs.contains(&Need::Events);
        if is_of_data && self.plain.is_none() && violation.ops.len() != 1 {
            let proof = violation.ops.iter().map(|index| history.op(*index));
            // A read or a delivery may show a write that is older than the whole proof.
            let first = proof.min_by_key(|op| op.map(|op| op.invoked_ns)).flatten();
            let from_ns = first.filter(|op| run.load.spec(&op.f).writes()).map_or(0, |op| op.invoked_ns);
            // What never arrived is proved by the end of the run, which is no operation.
            let is_open = self.of_whole_run || !history.deliveries.is_empty();
            let to_ns = ops(history, violation).map(Op::end_ns).max().filter(|_| !is_open);
            all.push(Premise::NothingLostBehind(from_ns, to_ns.unwrap_or(u64::MAX)));
        }
        let needs_end = self.plain.is_some() && OF_THE_END.contains(&violation.kind);
        let is_unseen = !is_own && !run.backend.has(Capability::Processes);
        let general = [
            (Premise::Timely, !self.is_timeless(run, violation)),
            (Premise::AsPlanned, true),
            (Premise::IsFinal, needs_end && final_answers::are_expected(history, run.load)),
            (Premise::NodesRan, self.silences.contains(&violation.kind)),
            (Premise::NoUnseenRestart, is_unseen),
        ];
        all.extend(general.into_iter().filter_map(|(premise, applies)| applies.then_some(premise)));
        all
    }
}

/// Keeps the anomalies of `check` whose premises hold. A check may show only its first one, which must not hide another at another node,
/// of a later write or of another key. So the check is asked again without those that a loss explains.
pub(crate) fn judge(run: &Run, check: &Check, mut found: CheckResult) -> CheckResult {
    let record = Record::new(run, check);
    let first = keep_proved(&record, false, found.clone());
    let (mut rest, mut judged) = (None, 0);
    while first.verdict == Verdict::Unknown && found.verdict == Verdict::Invalid && judged < MAX_JUDGED_AGAIN
    {
        let mut has_changed = false;
        for violation in &found.violations {
            for premise in check.premises(run, violation, false) {
                if let Premise::CopySurvived(missing) = premise {
                    let rest: &mut History = rest.get_or_insert_with(|| run.history.clone());
                    has_changed |= missing.set_aside(run, violation, &mut rest.ops);
                }
            }
        }
        let Some(rest) = rest.as_ref().filter(|_| has_changed) else { return first };
        let part = run.part(rest);
        (found, judged) = (DecodedHistory::new(&part).of(&part).judge(check), judged + rest.ops.len());
        let left = keep_proved(&record, false, found.clone());
        if left.verdict == Verdict::Invalid {
            return CheckResult { evidence: first.evidence, ..left };
        }
    }
    let is_unfinished = found.why_unknown == Some(WhyUnknown::GivenUp) || judged >= MAX_JUDGED_AGAIN;
    CheckResult { why_unknown: is_unfinished.then_some(WhyUnknown::GivenUp).or(first.why_unknown), ..first }
}

/// The same for a program of the user, which cannot be asked again about a part of the history.
pub(crate) fn judge_own(run: &Run, check: &Check, found: CheckResult) -> CheckResult {
    keep_proved(&Record::new(run, check), true, found)
}

fn keep_proved(record: &Record, is_own: bool, mut result: CheckResult) -> CheckResult {
    let mut reason = None;
    result.violations.retain(|violation| {
        let premises = record.check.premises(record.run, violation, is_own);
        let doubt = premises.iter().find_map(|premise| record.doubts(premise, violation));
        let is_proved = doubt.is_none();
        reason = reason.take().or(doubt);
        is_proved
    });
    if reason.is_some() {
        result.violations_total = result.violations.len() as u64;
        // Those that are not listed may be in doubt too.
        result.affected.clear();
        if result.violations.is_empty() {
            (result.verdict, result.reason) = (Verdict::Unknown, reason);
        }
    }
    result
}
