//! Judging a run of which some answers could not be decoded, or whose versions were guessed.

use crate::facts::misread::without_misread_values;
use crate::run::Run;
use crate::{Check, CheckResult, Verdict};
use histories::history::History;

/// What is left of a history without what must not be held against the nodes.
pub struct DecodedHistory {
    /// If some kinds of answers could not be decoded: the reason, and the history without them.
    rest: Option<(String, History)>,
    /// The history without versions, if what was taken for versions was only a guess.
    unversioned: Option<History>,
}

impl DecodedHistory {
    /// Linear.
    pub fn new(&Run { history, setup, load, .. }: &Run) -> Self {
        // A custom `read` need not return what a `write` was given.
        let rest = load.custom.is_none().then(|| without_misread_values(history, setup)).flatten();
        let unversioned = rest.as_ref().map_or(history, |(_, rest)| rest).without_guesses();
        Self { rest, unversioned }
    }

    /// `whole`: the run that this is left of.
    pub fn of<'d, 'h>(&'d self, whole: &'d Run<'h>) -> DecodedRun<'d, 'h> {
        let rest = self.rest.as_ref().map(|(why, rest)| (why.as_str(), whole.part(rest)));
        DecodedRun { whole, rest, unversioned: self.unversioned.as_ref().map(|history| whole.part(history)) }
    }
}

/// A run, and the same with a [`DecodedHistory`].
pub struct DecodedRun<'d, 'h> {
    whole: &'d Run<'h>,
    rest: Option<(&'d str, Run<'d>)>,
    unversioned: Option<Run<'d>>,
}

impl DecodedRun<'_, '_> {
    /// Runs `check` on the decoded part. If the missing part matters, the result is `unknown` with the reason.
    pub fn judge(&self, check: &Check) -> CheckResult {
        let of_values = !check.is_of_any_load();
        let rest = self.rest.as_ref().filter(|_| of_values);
        let mut result = match rest {
            Some((_, rest)) => check.judge(rest),
            None => check.judge(self.whole),
        };
        if let (Verdict::Invalid, Some(unversioned), true) = (result.verdict, &self.unversioned, of_values) {
            // The violation may stem from the guessed versions.
            result = check.judge(unversioned);
        }
        let Some((why, _)) = rest.filter(|_| result.verdict != Verdict::Invalid) else { return result };
        let whole = check.judge(self.whole);
        if (whole.verdict, &whole.evidence) == (result.verdict, &result.evidence) {
            // The check does not use what could not be decoded.
            return result;
        }
        result.into_unknown(crate::WhyUnknown::GivenUp, *why)
    }
}
