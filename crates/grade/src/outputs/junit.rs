//! `junit.xml` of a class: one suite per submission, one case per check. A failure is a check that failed in
//! at least one repeat, an error one that is undecided. Contains no times, so that the file is reproducible.

use std::time::Duration;

use super::feedback::describe_result;
use crate::rubric::Rubric;
use crate::score::{CheckScore, ClassScore, SubmissionScore};
use reports::junit::file::{self, Case, Outcome, Suite};

pub fn render(rubric: &Rubric, class: &ClassScore) -> String {
    file::write(&class.submissions.iter().map(|scored| suite(rubric, scored)).collect::<Vec<_>>())
}

fn suite(rubric: &Rubric, scored: &SubmissionScore) -> Suite {
    let cases = scored.items.iter().flat_map(|item| {
        item.checks.iter().map(move |check| Case {
            name: format!("{}: {}", item.name, check.check),
            took: Duration::ZERO,
            outcome: outcome(scored, check),
        })
    });
    // Readers treat dots as separators of packages.
    let name = scored.name.replace('.', "_");
    Suite {
        class: name.clone(),
        name,
        package: rubric.name.clone(),
        started: String::new(),
        properties: vec![("submission".to_owned(), scored.name.clone())],
        cases: cases.collect(),
        remarks: String::new(),
    }
}

fn outcome(scored: &SubmissionScore, check: &CheckScore) -> Outcome {
    match (check.needs_review(), check.is_failed()) {
        (false, false) => Outcome::Passed,
        (true, _) => Outcome::Error(check.check.clone(), describe_result(check)),
        (false, _) => {
            let message = scored.refused.clone().unwrap_or_else(|| describe_result(check));
            Outcome::Failed(check.check.clone(), message.clone(), message)
        }
    }
}
