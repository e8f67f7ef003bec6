//! Judges a run that is still going on, by the same checks as in its end. Operations that are open count as unknown.

use crate::{CheckMode, Run, Verdict, Violation, assertions, judge, kinds};
use loads::RunRecord;

/// A violation that the whole history will have too.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proved {
    pub check: String,
    pub kind: &'static str,
    /// What went wrong, as the headline of a report says it.
    pub headline: String,
}

/// The violations that somebody waits for. What is not named may be anything.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Deserialize)]
pub struct Awaited {
    pub check: Option<String>,
    pub kind: Option<String>,
    /// The message of an assertion.
    pub assertion: Option<String>,
}

impl Awaited {
    fn has(&self, violation: &Violation) -> bool {
        self.kind.as_ref().is_none_or(|kind| kind == violation.kind)
            && (self.assertion.is_none() || self.assertion == violation.key)
    }
}

/// Lets the faults that are in force count as they will: their evidence is recorded only when they end.
pub fn trust_open_faults(record: &mut RunRecord) {
    let open = record.history.faults.iter_mut().filter(|fault| fault.ended_ns.is_none());
    open.for_each(|fault| fault.took_effect = true);
}

/// Whether the check of this name can prove anything before the end. The others need the final states, or count over the whole run.
pub fn is_due(name: &str) -> bool {
    crate::find(name).is_some_and(|check| check.timeless || !check.of_whole_run)
}

/// The most basic `awaited` violation in `record`, the history so far, that makes a run with these checks invalid.
pub fn proved<'a>(
    asked: impl IntoIterator<Item = (&'a str, CheckMode)>,
    awaited: &Awaited,
    mut record: RunRecord,
) -> Option<Proved> {
    trust_open_faults(&mut record);
    let (run, mut asked) = (Run::prepared(&mut record), Vec::from_iter(asked));
    asked.extend(assertions::implied(&run, asked.iter().map(|(name, _)| *name)));
    let asked = asked.into_iter().filter(|(name, mode)| {
        mode.forbids_violations() && is_due(name) && awaited.check.as_ref().is_none_or(|check| check == name)
    });
    let checked = judge(asked, &run);
    let invalid = checked.iter().filter(|(.., result)| result.verdict == Verdict::Invalid);
    let found = invalid.flat_map(|(check, _, result)| {
        result.violations.iter().filter(|it| awaited.has(it)).map(move |it| (check, it.kind))
    });
    let (check, kind) =
        found.filter_map(|(check, kind)| Some((check, kinds::of(kind)?))).min_by_key(|it| it.1.rank)?;
    Some(Proved { check: check.clone(), kind: kind.name, headline: kind.headline(&[check], None) })
}
