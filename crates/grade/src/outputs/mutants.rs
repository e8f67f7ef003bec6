//! Formats the test of a rubric by mutation for the terminal.

use crate::mutants::{Mutant, UNCHANGED};
use crate::score::{CheckScore, ClassScore, SubmissionScore};
use checks::counted;
use reports::document::{Doc, gap, list, paragraph};

#[derive(Clone, Copy, PartialEq)]
enum Fate {
    Lost,
    Unfinished,
    Undecided,
    Free,
}

fn fate(scored: &SubmissionScore) -> Fate {
    match () {
        () if scored.has_failed() => Fate::Lost,
        () if scored.has_all_points() => Fate::Free,
        () if scored.items.iter().flat_map(|item| &item.checks).any(|check| check.undecided > 0) => {
            Fate::Undecided
        }
        () => Fate::Unfinished,
    }
}

/// The changes that cost nothing, and those whose points depend on a review.
pub fn document(class: &ClassScore, mutants: &[Mutant]) -> Doc {
    let of = |name: &str| class.submissions.iter().find(|scored| scored.name == name);
    if let Some(solution) = of(UNCHANGED).filter(|it| matches!(fate(it), Fate::Lost | Fate::Undecided)) {
        // Its other items are not run after a failure.
        let is_short = |check: &CheckScore| check.is_failed() || check.undecided > 0;
        let items = solution.items.iter().filter(|item| item.checks.iter().any(is_short));
        let items = Vec::from_iter(items.map(|item| item.name.as_str())).join(", ");
        let why = solution.refused.as_ref().unwrap_or(&items);
        return paragraph(format!(
            "The solution itself loses points, so its mutants say nothing of the rubric: {why}"
        ));
    }
    let [lost, unfinished, open, free] =
        [Fate::Lost, Fate::Unfinished, Fate::Undecided, Fate::Free].map(|wanted| {
            let fitting = mutants.iter().filter(|mutant| of(&mutant.name).map(fate) == Some(wanted));
            Vec::from_iter(fitting.map(|it| {
                format!("{}  {}:{}: {}  →  {}", it.name, it.file.display(), it.line, it.old, it.new)
            }))
        });
    let summary = format!(
        "Of {}, {} lost points, {} need a review, and {} cost nothing.",
        counted(mutants.len() - unfinished.len(), "mutant"),
        lost.len(),
        open.len(),
        free.len()
    );
    let rest = (!unfinished.is_empty()).then(|| format!(" Not graded yet: {}.", unfinished.len()));
    list(open).under("These fail no check, but leave some undecided")
        + list(free)
            .under("These cost nothing. Each is a gap in the rubric, unless no client could notice it")
        + gap()
        + paragraph(summary + &rest.unwrap_or_default())
}
