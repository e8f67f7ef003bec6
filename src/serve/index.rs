//! Finds the runs, hunts and gradings below a folder, and the files in it.

use std::collections::{HashSet, VecDeque};
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use super::entry::Entry;
use super::layout::{self, Kind};
use super::root::Root;

/// The most folders that are searched. Somebody may serve a whole disk.
pub(super) const MOST_FOLDERS: usize = 200_000;
/// The most files of a folder that are listed.
pub(super) const MOST_FILES: usize = 5_000;

/// What the page of a folder shows.
pub(super) struct Index {
    /// The newest first.
    pub entries: Vec<Entry>,
    /// Whether there were more than [`MOST_FOLDERS`].
    pub is_cut_short: bool,
    /// What else is in the folder itself, by name. There is one more than [`MOST_FILES`] if some are left out.
    pub files: Vec<(PathBuf, Listed)>,
}

#[derive(Clone, Copy)]
pub(super) enum Listed {
    Folder,
    File {
        bytes: u64,
    },
    /// A link that leads out of the served folder or nowhere, a pipe, a socket or a device.
    NotServed,
}

impl Index {
    pub fn of(root: &Root, folder: &Path) -> io::Result<Self> {
        let inside = fs::read_dir(folder)?.flatten().map(|entry| entry.path());
        let mut walk = Walk::below(folder);
        let mut entries: Vec<Entry> =
            walk.by_ref().map(|(folder, kind)| Entry::read(root, folder, kind)).collect();
        entries.sort_by(|one, other| (other.time, &other.folder).cmp(&(one.time, &one.folder)));
        let rows: HashSet<&PathBuf> = entries.iter().map(|entry| &entry.folder).collect();
        let mut paths: Vec<PathBuf> =
            inside.filter(|path| !rows.contains(path)).take(MOST_FILES + 1).collect();
        paths.sort();
        let list = |path: PathBuf| {
            let listed = match root.resolve(&path).and_then(fs::metadata) {
                Ok(about) if about.is_dir() => Listed::Folder,
                Ok(about) if about.is_file() => Listed::File { bytes: about.len() },
                _ => Listed::NotServed,
            };
            (path, listed)
        };
        Ok(Index {
            entries,
            is_cut_short: !walk.waiting.is_empty(),
            files: paths.into_iter().map(list).collect(),
        })
    }
}

/// The folders that the harness has made, the nearest first. It follows no link, so it finds each once, and it enters no hidden
/// folder, such as that of a hunt's trials.
pub(super) struct Walk {
    waiting: VecDeque<PathBuf>,
    searched: usize,
}

impl Walk {
    pub fn below(folder: &Path) -> Self {
        let first = (!layout::is_within_foreign(folder)).then(|| folder.to_owned());
        Self { waiting: first.into_iter().collect(), searched: 0 }
    }
}

impl Iterator for Walk {
    type Item = (PathBuf, Kind);

    fn next(&mut self) -> Option<Self::Item> {
        while self.searched < MOST_FOLDERS {
            let folder = self.waiting.pop_front()?;
            self.searched += 1;
            let is_searched = |entry: &fs::DirEntry| {
                entry.file_type().is_ok_and(|kind| kind.is_dir())
                    && !entry.file_name().as_encoded_bytes().starts_with(b".")
            };
            // One that cannot be read says why on its own page.
            let inner = fs::read_dir(&folder).into_iter().flatten().flatten().filter(is_searched);
            self.waiting.extend(inner.map(|entry| entry.path()).filter(|inner| !layout::is_foreign(inner)));
            if let Some(kind) = Kind::of(&folder) {
                return Some((folder, kind));
            }
        }
        None
    }
}
