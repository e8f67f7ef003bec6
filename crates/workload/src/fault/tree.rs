//! The files of a node that may be damaged or searched.

use std::fs::{self, File, Metadata, OpenOptions};
use std::io;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Component, Path, PathBuf};
use std::time::SystemTime;

/// The most files and folders that are searched.
const MAX_ENTRIES: usize = 100_000;

/// A folder or file of a node, and the path at which the node sees it: empty for its own directory.
pub type Root = (PathBuf, PathBuf);

/// The files that a node has written, which was first started at `since`. Its program may have been copied there before.
///
/// # Errors
/// A folder cannot be read.
pub fn written(roots: &[Root], since: SystemTime) -> io::Result<Vec<Root>> {
    files(roots, |_, about| about.modified().is_ok_and(|modified| modified > since))
}

/// What can be read of a node's files.
#[derive(Debug, Default)]
pub struct Readable {
    /// The regular ones, also those with several names.
    pub files: Vec<Root>,
    /// Its symbolic links and where they lead, both as the node sees them.
    pub links: Vec<(PathBuf, PathBuf)>,
}

/// # Errors
/// A folder cannot be read.
pub fn readable(roots: &[Root]) -> io::Result<Readable> {
    let own = roots.iter().find(|(_, seen_as)| seen_as.as_os_str().is_empty());
    let mut readable = Readable::default();
    for (path, name) in entries(roots, |_, about| about.is_symlink() || about.is_file())? {
        let Ok(text) = fs::read_link(&path) else {
            readable.files.push((path, name));
            continue;
        };
        let mut target = name.parent().unwrap_or(&name).to_owned();
        for part in text.components() {
            match part {
                Component::CurDir => {}
                Component::ParentDir if target.file_name().is_some() => _ = target.pop(),
                part => target.push(part),
            }
        }
        let in_own = own.and_then(|(dir, _)| target.strip_prefix(dir).ok());
        readable.links.push((name, in_own.unwrap_or(&target).to_owned()));
    }
    Ok(readable)
}

/// The regular files that are meant, but for those with a second name, which may be the user's.
pub(super) fn files(roots: &[Root], is_meant: impl Fn(&Path, &Metadata) -> bool) -> io::Result<Vec<Root>> {
    entries(roots, |name, about| about.is_file() && about.nlink() == 1 && is_meant(name, about))
}

/// All but folders. No link is followed, as it may lead to files of the user.
fn entries(roots: &[Root], is_meant: impl Fn(&Path, &Metadata) -> bool) -> io::Result<Vec<Root>> {
    let (mut folders, mut found, mut entries) = (roots.to_vec(), Vec::new(), 0);
    folders.retain(|(folder, _)| folder.is_dir());
    while let Some((folder, seen_as)) = folders.pop() {
        let listing = match fs::read_dir(folder) {
            // A node that runs may just have removed a folder or a file.
            Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
            listing => listing?,
        };
        for entry in listing {
            entries += 1;
            if entries > MAX_ENTRIES {
                return Err(io::Error::other(format!("it has more than {MAX_ENTRIES} files")));
            }
            let entry = entry?;
            let about = match entry.metadata() {
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                about => about?,
            };
            let name = seen_as.join(entry.file_name());
            if about.is_dir() {
                folders.push((entry.path(), name));
            } else if is_meant(&name, &about) {
                found.push((entry.path(), name));
            }
        }
    }
    Ok(found)
}

pub fn open(path: &Path, write: bool) -> io::Result<File> {
    let opened = OpenOptions::new().read(true).write(write).custom_flags(libc::O_NOFOLLOW).open(path);
    opened.map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", path.display())))
}
