//! Judges a run that is still going on, by the same checks as in its end. Operations that are open count as unknown.

use crate::judge::find_violations;
use crate::{CheckMode, Run, Verdict, Violation, assertions, kinds};
use histories::history::History;

/// A violation that the whole history will have too.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proved {
    pub check: String,
    pub kind: &'static str,
    pub key: Option<String>,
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
pub fn trust_open_faults(record: &mut History) {
    let open = record.faults.iter_mut().filter(|fault| fault.ended_ns.is_none());
    open.for_each(|fault| fault.took_effect = true);
}

/// Whether the check of this name can prove anything before the end. The others need the final states, or count over the whole run.
pub fn is_due(name: &str) -> bool {
    crate::find(name).is_some_and(|check| check.timeless || !check.of_whole_run)
}

/// The `awaited` violations in `record`, the history so far, that make a run with these checks invalid; the most basic first.
pub fn proved<'a>(
    asked: impl IntoIterator<Item = (&'a str, CheckMode)>,
    awaited: &Awaited,
    mut record: History,
) -> Vec<Proved> {
    trust_open_faults(&mut record);
    let (run, mut asked) = (Run::prepared(&mut record), Vec::from_iter(asked));
    asked.extend(assertions::implied(&run, asked.iter().map(|(name, _)| *name)));
    asked.retain(|(name, mode)| {
        mode.forbids_violations() && is_due(name) && awaited.check.as_ref().is_none_or(|check| check == name)
    });
    let checked = find_violations(&asked, &run);
    let invalid = checked.iter().filter(|(.., result)| result.verdict == Verdict::Invalid);
    let found = invalid.flat_map(|(check, _, result)| result.violations.iter().map(move |it| (check, it)));
    let ranked = |(check, violation): (&String, &Violation)| {
        let kind = kinds::of(violation.kind)?;
        let (key, headline) = (violation.key.clone(), kind.headline(&[check], None));
        Some((kind.rank, Proved { check: check.clone(), kind: kind.name, key, headline }))
    };
    let mut found = Vec::from_iter(found.filter(|(_, it)| awaited.has(it)).filter_map(ranked));
    found.sort_by_key(|(rank, _)| *rank);
    found.into_iter().map(|(_, proved)| proved).collect()
}
