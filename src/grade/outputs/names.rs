//! The names in the output folder, and whether they are the grading's to write.

use std::io;
use std::path::{Path, PathBuf};

use crate::grade::journal::{self, JOURNAL, KnownResults};
use crate::output::OwnFiles;

/// The name of the rubric's copy.
pub const RUBRIC: &str = "rubric.toml";
pub const GRADES: &str = "grades.json";
pub const PAGE: &str = "index.html";
/// The roster with the points.
pub const GRADEBOOK: &str = "gradebook.csv";
/// The files about the class as a whole.
pub const OF_CLASS: [&str; 5] = ["grades.csv", GRADES, "junit.xml", "machine.csv", PAGE];
/// The folder that has one for each submission.
pub const SUBMISSIONS: &str = "submissions";

/// The folder with a submission's own files, in the output folder.
pub fn folder_of(out: &Path, submission: &str) -> PathBuf {
    out.join(SUBMISSIONS).join(submission)
}

/// A submission's feedback, and its results for Gradescope and for GitHub Classroom.
pub fn files_of(submission: &str) -> [PathBuf; 3] {
    let json = |folder: &str| Path::new(folder).join(format!("{submission}.json"));
    [folder_of(Path::new(""), submission).join("feedback.md"), json("gradescope"), json("classroom")]
}

/// The folders in which a submission is built and run.
pub fn folders_of(submission: &str) -> [PathBuf; 2] {
    ["work", "runs"].map(|name| folder_of(Path::new(""), submission).join(name))
}

/// Its files and folders.
pub fn all_of(submission: &str) -> impl Iterator<Item = PathBuf> + use<> {
    files_of(submission).into_iter().chain(folders_of(submission))
}

/// Makes sure that grading `submissions` to the existing folder `out` replaces nothing of the user's.
///
/// # Errors
/// `AlreadyExists`: it would. Others: the folder cannot be written.
pub fn reserve(out: &Path, submissions: &[String], rubric_text: Option<&str>) -> io::Result<OwnFiles> {
    let mut files = OwnFiles::of(out);
    let of_class = || OF_CLASS.into_iter().map(PathBuf::from);
    // A journal that is not in the list is that of a version which kept none.
    if !files.knows(Path::new(JOURNAL))
        && let Ok(KnownResults { part: Some(part), prepared, .. }) = KnownResults::read(&out.join(JOURNAL))
    {
        let graded = part.submissions.iter().chain(prepared.keys()).flat_map(|name| all_of(name));
        of_class().chain([RUBRIC.into()]).chain(graded).try_for_each(|name| files.adopt(&name))?;
    }
    let mut names = of_class().chain(submissions.iter().flat_map(|name| all_of(name)));
    names.try_for_each(|name| files.check(&name, None))?;
    if rubric_text.is_some() {
        files.check(Path::new(RUBRIC), rubric_text)?;
    }
    drop(journal::open(out)?);
    // From now on the list is complete.
    files.adopt(Path::new(JOURNAL))?;
    Ok(files)
}
