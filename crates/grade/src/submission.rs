//! A submission, and the files that were uploaded for it.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

/// What one student or group has handed in.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Submission {
    /// The student according to the platform; else the name of the folder, or of the file without its extension.
    pub name: String,
    pub uploads: Vec<Upload>,
    /// What was assumed in choosing and naming the uploads, in sentences for the student.
    pub assumed: Vec<String>,
    /// A reference's own command for its nodes. With it, there need be no uploads.
    pub node: Option<String>,
}

/// A file or folder of a submission.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Upload {
    pub path: PathBuf,
    /// Its name without what the platform has added.
    pub name: OsString,
}

impl Submission {
    /// A submission that consists of one file or folder.
    pub fn at(name: &str, path: &Path) -> Self {
        Submission { name: name.to_owned(), uploads: vec![Upload::at(path)], ..Submission::default() }
    }
}

impl Upload {
    pub(super) fn at(path: &Path) -> Self {
        Upload { path: path.to_owned(), name: path.file_name().unwrap_or_default().to_owned() }
    }
}
