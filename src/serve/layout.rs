//! Tells from its place what a folder or a file is, and who wrote it.
//!
//! Names and contents alone prove nothing: a node can write any file, of any name, into its own folder.

use std::path::Path;

use grade::journal::JOURNAL;
use grade::outputs::names::{self, SUBMISSIONS};
use reports::shrunk;
use run::folder::{self, HISTORY, PAGE, RESULTS};
use search::hunt;

/// What a command of the harness has made a folder for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Run,
    Shrunk,
    Hunt,
    Grading,
    GradedRun,
}

impl Kind {
    pub const ALL: [Self; 5] = [Self::Run, Self::Shrunk, Self::Hunt, Self::Grading, Self::GradedRun];

    pub fn of(folder: &Path) -> Option<Self> {
        Some(match () {
            () if is_run(folder) && has(folder, shrunk::FILE_NAME) => Self::Shrunk,
            () if is_run(folder) && folder.ancestors().any(is_submission) => Self::GradedRun,
            () if is_run(folder) => Self::Run,
            () if has(folder, JOURNAL) => Self::Grading,
            () if has(folder, hunt::JOURNAL) => Self::Hunt,
            () => return None,
        })
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Run => "run",
            Self::Shrunk => "shrunk run",
            Self::Hunt => "hunt",
            Self::Grading => "grading",
            Self::GradedRun => "graded run",
        }
    }
}

/// What a browser is told that a file is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Content {
    Page,
    Picture,
    Text,
}

/// Where `harness report --svg` writes, in the folder of a run.
const PICTURES: &str = "pictures";

pub(super) fn content(file: &Path) -> Content {
    let Some(folder) = file.parent().filter(|folder| !is_within_foreign(folder)) else {
        return Content::Text;
    };
    let is_svg = file.extension().is_some_and(|end| end == "svg");
    match () {
        () if file.ends_with(PAGE) && is_run(folder) => Content::Page,
        () if file.ends_with(names::PAGE) && has(folder, JOURNAL) && !is_run(folder) => Content::Page,
        () if file.ends_with("messages.svg") && is_run(folder) => Content::Picture,
        () if is_svg && folder.ends_with(PICTURES) && folder.parent().is_some_and(is_run) => Content::Picture,
        () => Content::Text,
    }
}

/// Whether nodes or a submission have filled `folder`, if they have not filled the one that it is in.
pub(super) fn is_foreign(folder: &Path) -> bool {
    let Some(parent) = folder.parent() else { return false };
    match () {
        () if folder::began(parent).is_some() => !folder.ends_with(PICTURES),
        // A run that was renamed; or a project, which has a history lying about and its results beside it.
        () if folder.ends_with("nodes") && is_run(parent) => true,
        () => is_submission(parent) && !folder.ends_with("runs"),
    }
}

/// This also looks above the served folder, which may itself be that of a node.
pub(super) fn is_within_foreign(folder: &Path) -> bool {
    folder.ancestors().any(is_foreign)
}

fn is_run(folder: &Path) -> bool {
    folder::began(folder).is_some() || has(folder, RESULTS) || has(folder, HISTORY)
}

/// Whether it is the folder of one submission in a grading.
fn is_submission(folder: &Path) -> bool {
    let all = folder.parent().filter(|all| all.ends_with(SUBMISSIONS));
    all.and_then(Path::parent).is_some_and(|grading| has(grading, JOURNAL))
}

pub(super) fn has(folder: &Path, name: &str) -> bool {
    folder.join(name).symlink_metadata().is_ok()
}

pub(super) fn has_file(folder: &Path, name: &str) -> bool {
    folder.join(name).symlink_metadata().is_ok_and(|about| about.is_file())
}
