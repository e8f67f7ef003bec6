//! Writes the outputs of a grading, one module per format.
//!
//! The outputs about the class as a whole (`grades.csv`, `grades.json`, `index.html`, `junit.xml`,
//! `classroom/`) are identical for two gradings with the same marks, however the work was distributed: they
//! contain no times, no load of the machine (see `machine.csv`) and no folder names with a date. The feedback
//! for students (`submissions/NAME/feedback.*`, `gradescope/`) describes what one particular run found.

mod classroom;
mod common;
mod csv;
mod feedback;
mod gradescope;
mod json;
mod junit;
mod machine;
mod mutants;
pub mod names;
mod page;
mod references;
mod table;

use std::io;
use std::path::Path;

pub(super) use csv::cell as csv_cell;
pub use csv::render as csv;
pub use gradescope::render as gradescope;
pub use json::render as json;
pub use machine::{missing_isolation, summary as machine};
pub use mutants::document as mutants;
pub use names::folder_of;
pub use references::document as references;
pub use table::document as table;

use super::journal::KnownResults;
use super::rubric::Rubric;
use super::score::{ClassScore, SubmissionScore, score};
use output::OwnFiles;

/// Writes all outputs for `submissions`, each file atomically.
pub fn write_all(
    rubric: &Rubric,
    submissions: &[String],
    known: &KnownResults,
    out: &mut OwnFiles,
) -> io::Result<ClassScore> {
    let class = score(rubric, submissions, known);
    for scored in &class.submissions {
        write_one(rubric, scored, known, out)?;
    }
    let texts = [
        csv(rubric, &class),
        json(rubric, &class),
        junit::render(rubric, &class),
        machine::render(known),
        csv::review(&class),
        page::render(rubric, &class, known),
    ];
    if std::fs::read(out.root().join(names::OF_CLASS[0])).is_ok_and(|old| old != texts[0].as_bytes()) {
        names::set_gradebook_aside(out)?;
    }
    names::OF_CLASS.iter().zip(texts).try_for_each(|(name, text)| out.write(Path::new(name), &text))?;
    Ok(class)
}

/// Writes the outputs of a single submission, which may be incomplete while the class is being graded.
pub fn write_one(
    rubric: &Rubric,
    scored: &SubmissionScore,
    known: &KnownResults,
    out: &mut OwnFiles,
) -> io::Result<()> {
    let texts = [
        feedback::page(rubric, scored, known),
        feedback::render(rubric, scored, known),
        gradescope(rubric, scored, known),
        classroom::render(scored),
    ];
    names::files_of(&scored.name).iter().zip(texts).try_for_each(|(name, text)| out.write(name, &text))
}

#[cfg(test)]
mod tests;
