//! Writes the outputs of a grading, one module per format.
//!
//! The outputs about the class as a whole (`grades.csv`, `grades.json`, `index.html`, `junit.xml`,
//! `classroom/`) are identical for two gradings with the same marks, however the work was distributed: they
//! contain no times, no load of the machine (see `machine.csv`) and no folder names with a date. The feedback
//! for students (`submissions/NAME/feedback.md`, `gradescope/`) describes what one particular run found.

mod classroom;
mod csv;
mod feedback;
mod gradescope;
mod json;
mod junit;
mod machine;
mod page;
mod table;

use std::fs;
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};

pub use csv::render as csv;
pub use gradescope::render as gradescope;
pub use json::render as json;
pub use machine::{missing_isolation, summary as machine};
pub use table::render as table;

use super::journal::KnownResults;
use super::rubric::Rubric;
use super::score::{ClassScore, SubmissionScore, score};

/// An output could not be written.
#[derive(Debug, thiserror::Error)]
#[error("cannot write {}: {source}", path.display())]
pub struct OutputError {
    path: PathBuf,
    /// Error of the operating system.
    source: io::Error,
}

/// The folder with a submission's own files, in the output folder.
pub fn folder_of(out: &Path, submission: &str) -> PathBuf {
    out.join("submissions").join(submission)
}

/// Writes all outputs for `submissions` to `out`, each file atomically.
pub fn write_all(
    rubric: &Rubric,
    submissions: &[String],
    known: &KnownResults,
    out: &Path,
) -> Result<ClassScore, OutputError> {
    let class = score(rubric, submissions, known);
    for scored in &class.submissions {
        write_one(rubric, scored, known, out)?;
    }
    write(&out.join("grades.csv"), &csv(rubric, &class))?;
    write(&out.join("grades.json"), &json(rubric, &class))?;
    write(&out.join("junit.xml"), &junit::render(rubric, &class))?;
    write(&out.join("machine.csv"), &machine::render(known))?;
    write(&out.join("index.html"), &page::render(rubric, &class, &missing_isolation(known)))?;
    Ok(class)
}

/// Writes the outputs of a single submission, which may be incomplete while the class is being graded.
pub fn write_one(
    rubric: &Rubric,
    scored: &SubmissionScore,
    known: &KnownResults,
    out: &Path,
) -> Result<(), OutputError> {
    let name = &scored.name;
    write(&folder_of(out, name).join("feedback.md"), &feedback::render(rubric, scored, known))?;
    write(&out.join("gradescope").join(format!("{name}.json")), &gradescope(rubric, scored, known))?;
    write(&out.join("classroom").join(format!("{name}.json")), &classroom::render(rubric, scored))
}

fn write(path: &Path, text: &str) -> Result<(), OutputError> {
    let done = || {
        if let Some(folder) = path.parent() {
            fs::create_dir_all(folder)?;
        }
        // Written to a temporary file first, so that readers never see an incomplete one.
        let mut unfinished = path.to_owned().into_os_string();
        unfinished.push(".part");
        let mut file = fs::File::create(&unfinished)?;
        file.write_all(text.as_bytes())?;
        fs::rename(&unfinished, path)
    };
    done().map_err(|source| OutputError { path: path.to_owned(), source })
}

#[cfg(test)]
mod tests;
