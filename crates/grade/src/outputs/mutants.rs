//! Formats the test of a rubric by mutation for the terminal.

use super::references::lost;
use crate::mutants::{Mutant, UNCHANGED};
use crate::score::{ClassScore, SubmissionScore};
use checks::counted;
use reports::document::{Doc, gap, list, paragraph};

/// The changes that cost nothing, and those whose points depend on a review.
pub fn document(class: &ClassScore, mutants: &[Mutant]) -> Doc {
    let of = |name: &str| class.submissions.iter().find(|scored| scored.name == name);
    if let Some(solution) = of(UNCHANGED).filter(|solution| !solution.has_all_points()) {
        return paragraph(format!(
            "The solution itself loses points, so its mutants say nothing of the rubric: {}",
            lost(solution)
        ));
    }
    let those =
        |fit: &dyn Fn(&SubmissionScore) -> bool| {
            let fitting = mutants.iter().filter(|mutant| of(&mutant.name).is_some_and(fit));
            Vec::from_iter(fitting.map(|it| {
                format!("{}  {}:{}: {}  →  {}", it.name, it.file.display(), it.line, it.old, it.new)
            }))
        };
    let free = those(&SubmissionScore::has_all_points);
    let open = those(&|scored| !scored.has_all_points() && !scored.has_failed());
    let (all, failed) = (counted(mutants.len(), "mutant"), mutants.len() - free.len() - open.len());
    let summary = format!(
        "Of {all}, {failed} lost points, {} need a review, and {} cost nothing.",
        open.len(),
        free.len()
    );
    list(open).under("These fail no check, but leave some undecided")
        + list(free)
            .under("These cost nothing. Each is a gap in the rubric, unless no client could notice it")
        + gap()
        + paragraph(summary)
}
