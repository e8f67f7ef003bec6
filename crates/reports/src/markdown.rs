//! The report of one run for pull requests, job summaries and submissions.

use super::document::{Doc, painted, title};
use super::results::Results;
use super::style::Paint;
use super::{figures, problems, sections};

/// Maximum number of faults listed.
const SHOWN_FAULTS: usize = 50;

pub fn render(results: &Results) -> String {
    document(results).markdown()
}

/// The most important sections come first, so that the text can be truncated after any of them.
pub(crate) fn document(results: &Results) -> Doc {
    let problems = problems::group(&results.checks);
    let verdict = painted(Paint::of(results.verdict), results.verdict.name());
    title(verdict + format!(": {} · {}", results.workload, sections::facts(results)))
        + sections::reasons(results)
        + sections::load(results)
        + sections::checks(&Vec::from_iter(&results.checks), &problems)
        + sections::coverage(results)
        + sections::problems(&problems, false)
        + sections::troubles(results)
        + sections::faults(results, SHOWN_FAULTS)
        + sections::commands(results, &problems, true).under("Reproduce this run")
        + figures::section(results, figures::SHOWN_FAULTS)
}
