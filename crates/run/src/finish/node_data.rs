//! `keep-data = "on-failure"`: removing the nodes' own directories after a run that has passed.

use std::io::ErrorKind;
use std::path::PathBuf;

/// The directories to remove if the run passes.
pub(crate) struct Disposable(Vec<PathBuf>);

impl Disposable {
    /// Must be called before the nodes are set up: a directory that exists already is the user's, and is always kept.
    pub fn find(directories: impl Iterator<Item = PathBuf>) -> Self {
        let is_new =
            |path: &PathBuf| path.symlink_metadata().is_err_and(|error| error.kind() == ErrorKind::NotFound);
        Self(directories.filter(is_new).collect())
    }

    /// Removes them. Returns a note for each that is left.
    pub fn remove(self) -> Vec<String> {
        let remove = |path: &PathBuf| {
            let error =
                std::fs::remove_dir_all(path).err().filter(|error| error.kind() != ErrorKind::NotFound)?;
            Some(format!("{} could not be removed: {error}", path.display()))
        };
        self.0.iter().filter_map(remove).collect()
    }
}
