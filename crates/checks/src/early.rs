//! Judges a run that is still going on, by the same checks as in its end. Operations that are open count as unknown.

use crate::{CheckMode, Run, Verdict, judge, kinds};
use loads::RunRecord;

/// A violation that the whole history will have too.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proved {
    pub check: String,
    pub kind: &'static str,
    /// What went wrong, as the headline of a report says it.
    pub headline: String,
}

/// Lets the faults that are in force count as they will: their evidence is recorded only when they end.
pub fn trust_open_faults(record: &mut RunRecord) {
    let open = record.history.faults.iter_mut().filter(|fault| fault.ended_ns.is_none());
    open.for_each(|fault| fault.took_effect = true);
}

/// The most basic violation in `record`, the history so far, that makes a run with these checks invalid.
pub fn proved<'a>(
    asked: impl IntoIterator<Item = (&'a str, CheckMode)>,
    mut record: RunRecord,
) -> Option<Proved> {
    trust_open_faults(&mut record);
    // The others need the final states, or count over the whole run.
    let is_due = |name: &str| crate::find(name).is_some_and(|check| check.timeless || !check.of_whole_run);
    let asked = asked.into_iter().filter(|(name, mode)| mode.forbids_violations() && is_due(name));
    let checked = judge(asked, &Run::prepared(&mut record));
    let invalid = checked.iter().filter(|(.., result)| result.verdict == Verdict::Invalid);
    let found =
        invalid.flat_map(|(check, _, result)| result.violations.iter().map(move |it| (check, it.kind)));
    let (check, kind) =
        found.filter_map(|(check, kind)| Some((check, kinds::of(kind)?))).min_by_key(|it| it.1.rank)?;
    Some(Proved { check: check.clone(), kind: kind.name, headline: kind.headline(&[check], None) })
}
