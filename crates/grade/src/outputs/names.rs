//! The names in the output folder, and whether they are the grading's to write.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use crate::journal::{JOURNAL, KnownResults};
use crate::record::JournalLine;
use crate::rubric::Rubric;
use output::OwnFiles;
use output::journal::Entry as _;
use workload::title;

/// The name of the rubric's copy.
pub const RUBRIC: &str = "rubric.toml";
pub const GRADES: &str = "grades.json";
pub const PAGE: &str = "index.html";
pub const REVIEW: &str = "review.csv";
/// The roster with the points.
pub const GRADEBOOK: &str = "gradebook.csv";
/// The files about the class as a whole.
pub const OF_CLASS: [&str; 6] = ["grades.csv", GRADES, "junit.xml", "machine.csv", REVIEW, PAGE];
/// The folder that has one for each submission.
pub const SUBMISSIONS: &str = "submissions";

/// What follows the name of a run's folder, with a number, for an earlier attempt.
pub const EARLIER: &str = ".earlier-";

/// The folder with a submission's own files, in the output folder.
pub fn folder_of(out: &Path, submission: &str) -> PathBuf {
    out.join(SUBMISSIONS).join(submission)
}

/// A submission's feedback as a page and as text, and its results for Gradescope and for GitHub Classroom.
pub fn files_of(submission: &str) -> [PathBuf; 4] {
    let json = |folder: &str| Path::new(folder).join(format!("{submission}.json"));
    let own = |file: &str| folder_of(Path::new(""), submission).join(file);
    [own("feedback.html"), own("feedback.md"), json("gradescope"), json("classroom")]
}

/// The folder that has the folder `runs` with a submission's runs of an item. Students may be given their own, so it has no hidden ones.
pub fn above_runs(submission: &str, is_visible: bool) -> PathBuf {
    Path::new(if is_visible { SUBMISSIONS } else { "hidden" }).join(submission)
}

/// The folders in which a submission is built, and in which visible and hidden items run.
pub fn folders_of(submission: &str) -> [PathBuf; 3] {
    [(true, "work"), (true, "runs"), (false, "runs")]
        .map(|(is_visible, name)| above_runs(submission, is_visible).join(name))
}

/// Moves the runs of each item to where they belong, as `visible` may have changed since they ran.
pub fn place_runs(files: &mut OwnFiles, rubric: &Rubric, submissions: &[String]) -> io::Result<()> {
    for (name, item) in submissions.iter().flat_map(|name| rubric.items.iter().map(move |item| (name, item)))
    {
        let [from, to] =
            [!item.visible, item.visible].map(|is_visible| above_runs(name, is_visible).join("runs"));
        let stem = title::file_name(&item.name);
        for entry in fs::read_dir(files.root().join(&from)).into_iter().flatten() {
            let run = entry?.file_name().to_string_lossy().into_owned();
            let unit = run.split_once(EARLIER).map_or(&*run, |(unit, _)| unit);
            if unit.rsplit_once('-').is_some_and(|(item, _)| item == stem) {
                files.claim(&to)?;
                fs::create_dir_all(files.root().join(&to))?;
                fs::rename(files.root().join(&from).join(&run), files.root().join(&to).join(&run))?;
            }
        }
    }
    Ok(())
}

/// Moves a gradebook whose points no longer count to the folder `superseded`.
pub(super) fn set_gradebook_aside(files: &OwnFiles) -> io::Result<()> {
    let (out, name) = (files.root(), Path::new(GRADEBOOK));
    if !files.knows(name) || !out.join(name).exists() {
        return Ok(());
    }
    fs::create_dir_all(out.join("superseded"))?;
    fs::rename(out.join(name), out.join(files.unused(&Path::new("superseded").join(name))))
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
    drop(output::file::journal(&out.join(JOURNAL), JournalLine::START)?);
    // From now on the list is complete.
    files.adopt(Path::new(JOURNAL))?;
    Ok(files)
}
