//! Tests a rubric: its references are graded as a class, and their points are compared with those expected.

use super::rubric::{Reference, Rubric};
use super::score::{ClassScore, SubmissionScore, round};
use super::submission::{Submission, Upload};
use config::{did_you_mean, list};

/// How the points of a reference compare with those expected, the best first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Outcome {
    AsExpected,
    /// It depends on checks that were not decided or not run.
    Undecided,
    TooFew,
    TooMany,
}

/// The references with these `names` as submissions; all if there is no name.
///
/// # Errors
/// There is no such reference, or its folder is missing.
pub fn submissions(rubric: &Rubric, names: &[String]) -> Result<Vec<Submission>, String> {
    let known: Vec<&str> = rubric.references.iter().map(|reference| reference.name.as_str()).collect();
    if known.is_empty() {
        return Err(
            "the rubric has no [[reference]]; expected one with `name`, `points`, and `dir` or `node`"
                .to_owned(),
        );
    }
    if let Some(name) = names.iter().find(|name| !known.contains(&name.as_str())) {
        let hint = did_you_mean(name, known.iter().copied(), &format!("expected {}", list(&known, "or")));
        return Err(format!("the rubric has no reference `{name}`; {hint}"));
    }
    let submission = |Reference { name, dir, node, .. }: &Reference| {
        let mut submission = Submission { name: name.clone(), node: node.clone(), ..Submission::default() };
        if let Some(dir) = dir {
            // The rubric's author chose this path, so it may be a link.
            let real = dir.canonicalize().map_err(|error| {
                format!("the `dir` of the reference `{name}`: {}: {error}", dir.display())
            })?;
            submission.uploads.push(Upload::at(&real));
        }
        Ok(submission)
    };
    rubric
        .references
        .iter()
        .filter(|one| names.is_empty() || names.contains(&one.name))
        .map(submission)
        .collect()
}

/// The references that were graded, in the rubric's order.
pub fn compare<'a>(
    rubric: &'a Rubric,
    class: &'a ClassScore,
) -> Vec<(&'a Reference, &'a SubmissionScore, Outcome)> {
    let compared = |reference: &'a Reference| {
        let scored = class.submissions.iter().find(|scored| scored.name == reference.name)?;
        Some((reference, scored, outcome(reference, scored)))
    };
    rubric.references.iter().filter_map(compared).collect()
}

fn outcome(Reference { points: expected, .. }: &Reference, scored: &SubmissionScore) -> Outcome {
    let checks = scored.items.iter().flat_map(|item| &item.checks);
    let (open, decided): (Vec<_>, Vec<_>) = checks.partition(|check| check.needs_review());
    let least = round(decided.iter().filter_map(|check| check.points).sum());
    let most = round(least + open.iter().map(|check| check.of).sum::<f64>());
    match () {
        () if most < *expected.start() => Outcome::TooFew,
        () if least > *expected.end() => Outcome::TooMany,
        () if expected.contains(&least) && expected.contains(&most) && !decided.is_empty() => {
            Outcome::AsExpected
        }
        () => Outcome::Undecided,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::score::{CheckScore, ItemScore};

    #[test]
    fn an_undecided_check_counts_neither_for_nor_against_a_reference() {
        for (second, points, expected) in [
            (Some(0.0), 10.0..=10.0, Outcome::AsExpected),
            (Some(0.0), 11.0..=20.0, Outcome::TooFew),
            (Some(10.0), 0.0..=19.0, Outcome::TooMany),
            (None, 10.0..=10.0, Outcome::Undecided),
            (None, 20.0..=20.0, Outcome::Undecided),
            (None, 10.0..=20.0, Outcome::AsExpected),
            (None, 0.0..=5.0, Outcome::TooMany),
        ] {
            let checks =
                [Some(10.0), second].map(|points| CheckScore { of: 10.0, points, ..CheckScore::default() });
            let items = vec![ItemScore { checks: checks.into(), ..ItemScore::default() }];
            let scored = SubmissionScore { items, ..SubmissionScore::default() };
            let reference = Reference { name: String::new(), dir: None, node: None, points };
            assert_eq!(outcome(&reference, &scored), expected, "{second:?} {reference:?}");
        }
    }
}
