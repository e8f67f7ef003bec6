//! `may-lose-tail`: a state passes if the node shows what it had at some moment before the crash.
//!
//! **Definition.** There is a time such that the history is valid without the operations that began later, and with those that
//! were open then as of unknown outcome. A check that has refuted one prefix has to confirm the one that fits: to give up or to
//! abstain is not enough. Only the empty prefix needs no confirmation, if the node shows nothing.
//!
//! **Complexity.** One judgment for each such time that is tried. Any time is no better than the one just before the next
//! completion, so only those are. Where values are unique, the first guess is mostly right.

use std::collections::HashSet;
use std::time::{Duration, Instant};

use super::life::State;
use super::state::{Judged, Verdict};
use super::tester::{Stop, Tester};
use checks::{Verdict as CheckVerdict, WhyUnknown};
use histories::history::{History, Name, Op, Value};
use loads::{Effect, Load, Step};
use reports::results::CheckRow;
use run::rig::Lived;

/// A state for which the times cannot all be tried so soon is undecided.
const WITHIN: Duration = Duration::from_secs(30);

impl Tester<'_> {
    /// `whole` has all that was acknowledged. If no prefix fits, the violation is that of the likeliest, if any is.
    pub fn find_prefix(&self, mut whole: Judged, lived: &Lived, stop: Stop<'_>) -> Result<Judged, String> {
        if !matches!(&whole.recovered.verdict, Verdict::Failed(symptom) if !symptom.is_of_process) {
            return Ok(whole);
        }
        let (began, mut likeliest, crash_ns) = (Instant::now(), None, whole.state.time());
        let (ops, load) = (&whole.history.ops, self.common.subject.workload.load.kind);
        let latest_ns = latest_shown(&whole.history, load, crash_ns);
        // The first change stays, as its unknown outcome already allows the empty prefix.
        let changed_ns = ops.iter().find(|op| load.is_change(op)).map_or(u64::MAX, |op| op.invoked_ns);
        let times = whole.state.life.main_ns..=crash_ns;
        let ends = ops.iter().map(Op::end_ns).filter(|end_ns| *end_ns > changed_ns && times.contains(end_ns));
        let mut cuts: Vec<u64> = ends.map(|end_ns| end_ns.saturating_sub(1)).collect();
        cuts.sort_unstable_by_key(|cut_ns| {
            (Some(*cut_ns) < latest_ns, cut_ns.abs_diff(latest_ns.unwrap_or(0)))
        });
        let is_empty = |op: &Op| match op.invoked_ns > crash_ns {
            true => load.shows_nothing(op),
            false => !(op.is_ok() && load.is_change(op)),
        };
        let (mut refuters, mut undecided) = (HashSet::from_iter(refuting(&whole.checks)), None);
        for cut_ns in cuts {
            let mut judged = self.judge(State { cut_ns: Some(cut_ns), ..whole.state.clone() }, lived)?;
            refuters.extend(refuting(&judged.checks));
            match (&judged.recovered.verdict, doubt(&judged.checks, &refuters)) {
                (Verdict::Failed(_), _) => _ = likeliest.get_or_insert(judged),
                (Verdict::Passed(_), Some(why)) if !judged.history.ops.iter().all(is_empty) => {
                    judged.recovered.verdict = Verdict::Undecided(why);
                    undecided.get_or_insert(judged);
                }
                _ => return Ok(judged),
            }
            if stop() || began.elapsed() >= WITHIN {
                let why = "no prefix of the writes that was tried fits, but there are more; a shorter load has fewer";
                whole.recovered.verdict = Verdict::Undecided(why.to_owned());
                return Ok(whole);
            }
        }
        if let Some(judged) = undecided {
            return Ok(judged);
        }
        let (mut judged, which) = match likeliest.filter(|_| latest_ns.is_some()) {
            Some(judged) => (judged, "the writes up to the latest that it shows"),
            None => (whole, "all writes"),
        };
        if let Verdict::Failed(symptom) = &mut judged.recovered.verdict {
            symptom.story = format!(
                "No prefix of the writes explains what the node shows. With {which}: {}",
                symptom.story
            );
        }
        Ok(judged)
    }
}

/// The names of those `checks` that fail a history.
fn refuting(checks: &[CheckRow]) -> impl Iterator<Item = String> {
    checks.iter().filter(|check| check.refutes()).map(|check| check.name.clone())
}

/// Why a prefix that none of its `checks` refutes may still not fit.
fn doubt(checks: &[CheckRow], refuters: &HashSet<String>) -> Option<String> {
    let mut silent = checks.iter().filter(|row| match row.why_unknown {
        Some(why) => why == WhyUnknown::GivenUp,
        // The other built-in checks are then unknown because they have had too little to compare.
        None => row.verdict == CheckVerdict::Unknown && row.check().is_none_or(|check| check.plain.is_some()),
    });
    let CheckRow { name, reason, .. } = silent.find(|check| refuters.contains(&check.name))?;
    let reason = reason.as_deref().unwrap_or_default();
    Some(format!("no prefix of the writes is known to fit, and `{name}` gave no verdict on one: {reason}"))
}

/// When the latest write before the crash began whose value is seen after it. The amounts of a counter tell nothing.
fn latest_shown(history: &History, load: &Load, crash_ns: u64) -> Option<u64> {
    let (before, after): (Vec<&Op>, Vec<&Op>) = history.ops.iter().partition(|op| op.invoked_ns <= crash_ns);
    let of_key = |key: Option<Name>, value: &Value| -> Vec<_> {
        let text = value.plain();
        let words = text.split(|letter: char| !letter.is_alphanumeric()).filter(|word| !word.is_empty());
        words.map(|word| (key, word.to_owned())).collect()
    };
    let in_steps = |steps: Vec<Step>| {
        steps.into_iter().flat_map(|step| of_key(Some(Name::new(&step.key)), &step.value)).collect::<Vec<_>>()
    };
    let mut shown = HashSet::new();
    for op in after {
        shown.extend(
            op.snapshot()
                .into_iter()
                .flat_map(|held| held.iter())
                .flat_map(|(key, held)| of_key(Some(*key), &held.value)),
        );
        shown.extend(of_key(op.key, op.output()));
        shown.extend(
            op.is_load().then(|| in_steps(load.spec(&op.f).steps(op.output()))).into_iter().flatten(),
        );
    }
    let is_shown = |op: &&Op| {
        let spec = load.spec(&op.f);
        let written = match op.key {
            Some(_) => of_key(op.key, &spec.written(op.input()).unwrap_or_else(|| op.input().clone())),
            None => in_steps(spec.steps(op.input()).into_iter().filter(Step::writes).collect()),
        };
        spec.effect != Effect::Increases && written.iter().any(|it| shown.contains(it))
    };
    before.into_iter().filter(|op| load.is_change(op)).rfind(is_shown).map(|op| op.invoked_ns)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_prefix_is_in_doubt_if_any_check_that_refuted_another_gives_up() {
        for check in checks::CHECKS.iter() {
            let is_doubted = |why, refuter: &str| {
                let row = json!({
                    "name": check.name, "built_in": true, "mode": "optional", "verdict": "unknown",
                    "evidence": {}, "violations": [], "excused": 0,
                });
                let row = CheckRow { why_unknown: Some(why), ..serde_json::from_value(row).unwrap() };
                doubt(&[row], &HashSet::from([refuter.to_owned()])).is_some()
            };
            assert!(is_doubted(WhyUnknown::GivenUp, check.name), "{}", check.name);
            assert!(!is_doubted(WhyUnknown::Vacuous, check.name), "{}", check.name);
            assert!(!is_doubted(WhyUnknown::GivenUp, "another"), "{}", check.name);
        }
    }
}
