//! Copies submissions within limits and without following links.

use std::ffi::OsStr;
use std::fs::{self, File, Metadata, OpenOptions};
use std::io;
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use cluster::sandbox::walk::{Level, MOST_COPIED, MOST_FILES};
use config::units::show_size;

/// Maximum depth of folders: sources need about five, package managers up to thirty.
pub const DEEPEST: usize = 100;
/// Maximum length of a path in a submission, bytes: each node's copy lies below several folders more, and the system
/// allows 4096 in all.
pub const LONGEST: usize = 2_048;

/// A submission could not be copied.
#[derive(Debug, thiserror::Error)]
pub enum TreeError {
    #[error("it holds more than {} (the rubric's `max-size`)", show_size(*.0))]
    TooLarge(u64),
    /// It has too many files.
    #[error("it holds more than {MOST_FILES} files")]
    TooMany,
    /// Its folders are nested too deeply.
    #[error(
        "it has folders in folders, more than {DEEPEST} deep or with a path of more than {LONGEST} bytes"
    )]
    TooDeep,
    #[error("{path}: {error}")]
    Io { path: String, error: io::Error },
}

pub fn failed(path: &Path) -> impl Fn(io::Error) -> TreeError + '_ {
    |error| TreeError::Io { path: path.display().to_string(), error }
}

/// What [`read`] finds in a submission.
pub enum TreeEntry {
    /// Its content follows.
    Folder,
    /// The end of the last folder that has not ended.
    End,
    File(File, Metadata),
    /// With its target.
    Link(PathBuf),
    /// Sockets, devices and the like.
    Other,
}

/// Reads everything in the folder `top`, sorted by name; `each` gets paths relative to it. Its owner may change it at any
/// time, so each folder is read through the open file, not by its path, and no link is followed.
///
/// # Errors
/// Those of `each`; there are too many files, or some cannot be read.
pub fn read(top: &Path, each: Each<'_>) -> Result<(), TreeError> {
    let folder = Level::open(top).map_err(failed(top))?;
    read_folder(folder, Path::new(""), &mut 0, each)
}

type Each<'a> = &'a mut dyn FnMut(&Path, TreeEntry) -> Result<(), TreeError>;

/// `name`: the folder's path relative to the top.
fn read_folder(mut folder: Level, name: &Path, files: &mut u64, each: Each<'_>) -> Result<(), TreeError> {
    if name.components().count() > DEEPEST || name.as_os_str().len() > LONGEST {
        return Err(TreeError::TooDeep);
    }
    let mut entries = Vec::new();
    for entry in &mut folder.entries {
        *files += 1;
        if *files > MOST_FILES {
            return Err(TreeError::TooMany);
        }
        entries.push(entry.map_err(failed(name))?.file_name());
    }
    entries.sort();
    for entry in entries {
        let (path, name) = (folder.path(&entry), name.join(&entry));
        let kind = path.symlink_metadata().map_err(failed(&name))?.file_type();
        if kind.is_dir() {
            each(&name, TreeEntry::Folder)?;
            let inner = Level::open(&path).map_err(failed(&name))?;
            read_folder(inner, &name, files, each)?;
            each(&name, TreeEntry::End)?;
        } else if kind.is_symlink() {
            each(&name, TreeEntry::Link(fs::read_link(&path).map_err(failed(&name))?))?;
        } else if kind.is_file() {
            let file = open(&path).map_err(failed(&name))?;
            let about = file.metadata().map_err(failed(&name))?;
            each(&name, if about.is_file() { TreeEntry::File(file, about) } else { TreeEntry::Other })?;
        } else {
            each(&name, TreeEntry::Other)?;
        }
    }
    Ok(())
}

/// Copies the content of `from` to the new folder `to`. Links are copied as links, regardless of their
/// targets; sockets, devices and the like are skipped.
///
/// # Errors
/// It is larger than `most_bytes` or has too many files, or a file cannot be read or written.
pub fn copy(from: &Path, to: &Path, most_bytes: u64) -> Result<(), TreeError> {
    fs::create_dir_all(to).map_err(failed(to))?;
    let mut bytes = 0;
    read(from, &mut |name, found| {
        let copy = to.join(name);
        let copied = match found {
            TreeEntry::Folder => fs::create_dir_all(copy),
            TreeEntry::Link(leads) => std::os::unix::fs::symlink(leads, copy),
            TreeEntry::File(file, about) => {
                copy_file(file, &about, &copy, most_bytes - bytes).map(|size| bytes += size)
            }
            TreeEntry::End | TreeEntry::Other => Ok(()),
        };
        copied.map_err(|error| match error.kind() {
            io::ErrorKind::FileTooLarge => TreeError::TooLarge(most_bytes),
            _ => failed(name)(error),
        })
    })
}

/// Opens a file that may be replaced by a link or a pipe at any time: never follows or blocks.
///
/// # Errors
/// Those of the file system; it is a link.
pub fn open(file: &Path) -> io::Result<File> {
    OpenOptions::new().read(true).custom_flags(libc::O_NOFOLLOW | libc::O_NONBLOCK).open(file)
}

/// Copies a file of at most `most` bytes, and returns its size. The copy is readable and writable for its
/// owner, and executable if the original is; no other permission is kept.
pub fn copy_file(source: File, about: &Metadata, to: &Path, most: u64) -> io::Result<u64> {
    if about.len() > most {
        return Err(io::ErrorKind::FileTooLarge.into());
    }
    let mut target = File::create_new(to)?;
    let bytes = io::copy(&mut io::Read::take(source, most + 1), &mut target)?;
    if bytes > most {
        return Err(io::ErrorKind::FileTooLarge.into());
    }
    let runs = about.permissions().mode() & 0o111;
    target.set_permissions(fs::Permissions::from_mode(0o644 | runs))?;
    Ok(bytes)
}

/// Removes a folder with all its content, even if it contains inaccessible folders, or folders nested so
/// deeply that their path is longer than the system allows.
pub fn remove(path: &Path) -> io::Result<()> {
    match fs::symlink_metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        Ok(about) if !about.is_dir() => return fs::remove_file(path),
        _ => {}
    }
    // Each folder is moved to the top before it is read.
    let mut folders = vec![path.to_owned()];
    let mut moved = 0_u64;
    while let Some(folder) = folders.last().cloned() {
        fs::set_permissions(&folder, fs::Permissions::from_mode(0o700))?;
        let before = folders.len();
        for entry in fs::read_dir(&folder)? {
            let entry = entry?;
            if !entry.file_type()?.is_dir() {
                fs::remove_file(entry.path())?;
            } else if folder == path {
                folders.push(entry.path());
            } else {
                // Moving a folder requires write permission for it.
                fs::set_permissions(entry.path(), fs::Permissions::from_mode(0o700))?;
                let (next, place) = free_place(path, moved);
                fs::rename(entry.path(), &place)?;
                moved = next;
                folders.push(place);
            }
        }
        if folders.len() == before {
            fs::remove_dir(&folder)?;
            folders.pop();
        }
    }
    Ok(())
}

/// The first of `PREFIX1`, `PREFIX2` … that does not exist.
pub fn numbered(prefix: &OsStr) -> PathBuf {
    let path = |number: u64| {
        let mut path = prefix.to_owned();
        path.push(number.to_string());
        PathBuf::from(path)
    };
    (1..u64::MAX).map(path).find(|path| path.symlink_metadata().is_err()).unwrap_or_default()
}

/// The regular files below `top`, relative to it, with their metadata.
///
/// # Errors
/// Those of [`read`].
pub fn files(top: &Path) -> Result<Vec<(PathBuf, Metadata)>, TreeError> {
    let mut files = Vec::new();
    read(top, &mut |path, found| {
        if let TreeEntry::File(_, about) = found {
            files.push((path.to_owned(), about));
        }
        Ok(())
    })?;
    Ok(files)
}

/// An unused name in `folder`, and the number to continue from.
fn free_place(folder: &Path, first: u64) -> (u64, PathBuf) {
    let places = (first..).map(|number| (number + 1, folder.join(format!("moved-{number}"))));
    let mut free = places.filter(|(_, place)| place.symlink_metadata().is_err());
    free.next().unwrap_or_else(|| (first, folder.to_owned()))
}

/// Ensures that everything below a folder can be copied: makes it readable for its owner, and removes cache
/// markers (CACHEDIR.TAG, <https://bford.info/cachedir/>), as marked folders are not copied. No file keeps the right to
/// run as its owner or group (setuid, setgid).
///
/// # Errors
/// Those of the file system; a path that could be too long for a copy; more than is copied for a node.
pub fn make_copyable(top: &Path) -> io::Result<()> {
    let (mut bytes, mut files) = (0, 0);
    let mut folders = vec![top.to_owned()];
    while let Some(folder) = folders.pop() {
        if folder.as_os_str().len() - top.as_os_str().len() > LONGEST {
            return Err(io::Error::other(format!("a path in it is longer than {LONGEST} bytes")));
        }
        fs::set_permissions(&folder, fs::Permissions::from_mode(0o755))?;
        for entry in fs::read_dir(&folder)? {
            let entry = entry?;
            let kind = entry.file_type()?;
            let about = entry.metadata()?;
            let mode = about.permissions().mode();
            files += 1;
            bytes += if kind.is_file() { about.len() } else { 0 };
            if bytes > MOST_COPIED || files > MOST_FILES {
                let most = show_size(MOST_COPIED);
                return Err(io::Error::other(format!("it holds more than {most} or {MOST_FILES} files")));
            }
            if kind.is_dir() {
                folders.push(entry.path());
            } else if entry.file_name() == "CACHEDIR.TAG" {
                fs::remove_file(entry.path())?;
            } else if kind.is_file() {
                fs::set_permissions(entry.path(), fs::Permissions::from_mode(mode & 0o777 | 0o600))?;
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_follows_no_links_and_respects_its_size_limit() {
        let root = tempfile::tempdir().unwrap();
        let (from, to) = (root.path().join("from"), root.path().join("to"));
        fs::create_dir_all(from.join("lib")).unwrap();
        fs::write(root.path().join("secret"), "secret").unwrap();
        fs::write(from.join("lib/run"), "0123456789").unwrap();
        fs::set_permissions(from.join("lib/run"), fs::Permissions::from_mode(0o4755)).unwrap();
        std::os::unix::fs::symlink(root.path().join("secret"), from.join("link")).unwrap();
        nix::unistd::mkfifo(&from.join("pipe"), nix::sys::stat::Mode::S_IRWXU).unwrap();
        copy(&from, &to, 10).unwrap();
        assert_eq!(fs::read_to_string(to.join("lib/run")).unwrap(), "0123456789");
        assert_eq!(to.join("lib/run").metadata().unwrap().permissions().mode() & 0o7777, 0o755);
        assert!(to.join("link").symlink_metadata().unwrap().is_symlink());
        assert!(!to.join("pipe").exists());
        let error = copy(&from, &root.path().join("small"), 9).unwrap_err();
        assert_eq!(error.to_string(), "it holds more than 9B (the rubric's `max-size`)");
    }

    /// Otherwise a submission could include files that only the grader can read.
    #[test]
    fn a_folder_that_is_swapped_for_a_link_leads_nowhere() {
        let root = tempfile::tempdir().unwrap();
        let (top, secret) = (root.path().join("top"), root.path().join("secret"));
        for file in ["top/a/b/own", "top/c/own", "secret/b/hidden"] {
            let path = root.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, "").unwrap();
        }
        let swap = |name: &str| {
            fs::rename(top.join(name), root.path().join(format!("old-{name}"))).unwrap();
            std::os::unix::fs::symlink(&secret, top.join(name)).unwrap();
        };
        let mut files = Vec::new();
        let ended = read(&top, &mut |name, found| {
            match (name.to_str().unwrap(), found) {
                ("a/b", TreeEntry::Folder) => swap("a"),
                ("c", TreeEntry::Folder) => swap("c"),
                (_, TreeEntry::File(..)) => files.push(name.to_owned()),
                _ => {}
            }
            Ok(())
        });
        assert_eq!(files, [Path::new("a/b/own")]);
        assert!(ended.unwrap_err().to_string().starts_with("c: "));
    }

    #[test]
    fn inaccessible_folders_are_removed() {
        let root = tempfile::tempdir().unwrap();
        let folder = root.path().join("out/deep");
        fs::create_dir_all(folder.join("er")).unwrap();
        fs::set_permissions(&folder, fs::Permissions::from_mode(0o000)).unwrap();
        remove(&root.path().join("out")).unwrap();
        remove(&root.path().join("out")).unwrap();
        assert!(!root.path().join("out").exists());
    }

    #[test]
    fn very_deeply_nested_folders_are_refused_and_removed() {
        let root = tempfile::tempdir().unwrap();
        let top = root.path().join("top");
        // Built from the inside out, as the path of the innermost folder would be too long.
        fs::create_dir_all(top.join("0/file")).unwrap();
        for number in 1..5_000 {
            let (inner, outer) = (top.join(format!("{}", number - 1)), top.join(format!("{number}")));
            fs::create_dir(&outer).unwrap();
            fs::rename(inner, outer.join("a")).unwrap();
        }
        let error = copy(&top, &root.path().join("copy"), 10).unwrap_err();
        assert_eq!(
            error.to_string(),
            "it has folders in folders, more than 100 deep or with a path of more than 2048 bytes"
        );
        assert!(super::super::fingerprint::folder(&top, 10).is_err());
        remove(&top).unwrap();
        assert!(!top.exists());
    }
}
