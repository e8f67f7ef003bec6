//! Visits everything below a directory that programs under test may be changing.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::{self, File, Metadata, OpenOptions, ReadDir};
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

/// Maximum depth: package managers need up to thirty. Each level takes two open files.
const DEEPEST: usize = 200;

/// An open directory. Its entries are reached through the open file, as their whole path can be longer than
/// the system allows, and can lead elsewhere a moment later.
pub struct Level {
    _folder: File,
    path: PathBuf,
    pub entries: ReadDir,
}

impl Level {
    /// Does not follow a link at `path`.
    pub fn open(path: &Path) -> io::Result<Self> {
        let flags = libc::O_DIRECTORY | libc::O_NOFOLLOW;
        let folder = OpenOptions::new().read(true).custom_flags(flags).open(path)?;
        let path = PathBuf::from(format!("/proc/self/fd/{}", folder.as_raw_fd()));
        let entries = fs::read_dir(&path)?;
        Ok(Self { _folder: folder, path, entries })
    }

    /// The path of an entry, valid as long as this value exists.
    pub fn path(&self, name: &OsStr) -> PathBuf {
        self.path.join(name)
    }
}

/// Calls `each` for everything below a directory, with a path that is valid during the call. Does not follow links.
///
/// # Errors
/// Those of `each`; directories that cannot be read or are nested too deeply. What was removed meanwhile is no error.
pub fn walk(directory: &Path, each: &mut dyn FnMut(&Path, &Metadata) -> io::Result<()>) -> io::Result<()> {
    let mut levels: Vec<Level> = present(Level::open(directory))?.into_iter().collect();
    while let Some(level) = levels.last_mut() {
        let Some(entry) = level.entries.next() else {
            levels.pop();
            continue;
        };
        let path = entry?.path();
        let Some(about) = present(path.symlink_metadata())? else { continue };
        each(&path, &about)?;
        if !about.is_dir() {
            continue;
        }
        if levels.len() == DEEPEST {
            return Err(io::Error::other(format!("directories are nested more than {DEEPEST} deep")));
        }
        match present(Level::open(&path)) {
            // Skip another user's, such as a container's. A program's own is unreadable only on purpose.
            Err(error)
                if error.kind() == io::ErrorKind::PermissionDenied
                    && about.uid() != nix::unistd::geteuid().as_raw() => {}
            opened => levels.extend(opened?),
        }
    }
    Ok(())
}

/// Removes all below `directory`, but for the paths `kept`, which are relative to it, and the folders that lead to them.
pub fn empty(directory: &Path, kept: &[&Path]) -> io::Result<()> {
    let mut level = Level::open(directory)?;
    for entry in level.entries.by_ref() {
        let (entry, open) = (entry?, fs::Permissions::from_mode(0o700));
        let (path, name) = (entry.path(), entry.file_name());
        let within: Vec<&Path> = kept.iter().filter_map(|kept| kept.strip_prefix(&name).ok()).collect();
        match entry.file_type()?.is_dir() {
            _ if within.contains(&Path::new("")) => {}
            false => fs::remove_file(&path)?,
            true if !within.is_empty() => empty(&path, &within)?,
            true => {
                // A program may have closed its folders.
                let unlock =
                    |path: &Path, about: &Metadata| match about.is_dir() && about.mode() & 0o700 != 0o700 {
                        true => fs::set_permissions(path, open.clone()),
                        false => Ok(()),
                    };
                unlock(&path, &entry.metadata()?)?;
                walk(&path, &mut &unlock)?;
                fs::remove_dir_all(&path)?;
            }
        }
    }
    Ok(())
}

/// `None`: it was removed or replaced since its name was read.
fn present<T>(found: io::Result<T>) -> io::Result<Option<T>> {
    match found {
        Err(error) if matches!(error.raw_os_error(), Some(libc::ENOENT | libc::ENOTDIR | libc::ELOOP)) => {
            Ok(None)
        }
        found => found.map(Some),
    }
}

/// Directories with more files and folders than this are neither searched nor copied.
pub const MOST_FILES: u64 = 100_000;
/// The most bytes that are copied for a node. Larger folders are not sources, but build output or a home directory.
pub const MOST_COPIED: u64 = 256 << 20;

/// Disk space used by the files below some directories, in bytes; sparse files count with their allocated size.
///
/// # Errors
/// There are too many files, or some cannot be counted.
pub fn size(directories: &[PathBuf]) -> io::Result<u64> {
    let (mut sum, mut files) = (0, 0);
    for directory in directories {
        walk(directory, &mut |_, about| {
            files += 1;
            sum += about.blocks() * 512;
            if files > MOST_FILES {
                return Err(io::Error::other(format!("more than {MOST_FILES} files")));
            }
            Ok(())
        })?;
    }
    Ok(sum)
}

/// Bytes of open files that have no name any more.
#[derive(Clone, Copy, Debug, Default)]
pub struct Unlinked {
    /// On the disk of the processes' directory.
    pub disk: u64,
    /// Elsewhere: in memory (memfd_create(2)), which no process's resident size includes.
    pub memory: u64,
}

/// What these processes hold in open files without a name. `directory`: one of their own.
pub fn unlinked(directory: &Path, pids: &[u32]) -> Unlinked {
    let Ok(device) = fs::metadata(directory).map(|about| about.dev()) else { return Unlinked::default() };
    let mut files = BTreeMap::new();
    for pid in pids {
        for descriptor in fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten() {
            let Ok(about) = fs::metadata(descriptor.path()) else { continue };
            if about.is_file() && about.nlink() == 0 {
                files.insert((about.dev(), about.ino()), about.blocks() * 512);
            }
        }
    }
    let mut sums = Unlinked::default();
    for ((on, _), bytes) in files {
        *if on == device { &mut sums.disk } else { &mut sums.memory } += bytes;
    }
    sums
}

/// The bits with which a program runs with the rights of its owner or group (inode(7)).
const SET_ID: u32 = 0o6000;

/// Removes the set-user-ID and set-group-ID bits of everything below a directory: otherwise a copy of these files would
/// run with the rights of the user who made it.
pub fn drop_set_id(directory: &Path) -> io::Result<()> {
    walk(directory, &mut |path, about| {
        let mode = about.permissions().mode() & 0o7777;
        let closed = about.is_dir() && mode & 0o500 != 0o500;
        if about.is_symlink() || (mode & SET_ID == 0 && !closed) {
            return Ok(());
        }
        let opened = if closed { 0o700 } else { 0 };
        fs::set_permissions(path, fs::Permissions::from_mode(mode & !SET_ID | opened))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A directory with a file of 1 MiB at a path that is longer than the system allows, and that of its parent.
    fn deep() -> tempfile::TempDir {
        let root = tempfile::tempdir().unwrap();
        let name = "d".repeat(250);
        let mut folders = vec![File::open(root.path()).unwrap()];
        for _ in 0..20 {
            let here = PathBuf::from(format!("/proc/self/fd/{}", folders.last().unwrap().as_raw_fd()));
            fs::create_dir(here.join(&name)).unwrap();
            folders.push(File::open(here.join(&name)).unwrap());
        }
        let file = format!("/proc/self/fd/{}/file", folders.last().unwrap().as_raw_fd());
        fs::write(&file, vec![1; 1 << 20]).unwrap();
        fs::set_permissions(&file, fs::Permissions::from_mode(0o6755)).unwrap();
        root
    }

    #[test]
    fn files_with_very_long_paths_are_found() {
        let root = deep();
        assert!(size(&[root.path().to_owned()]).unwrap() >= 1 << 20);
        drop_set_id(root.path()).unwrap();
        let mut modes = Vec::new();
        walk(root.path(), &mut |path, about| {
            if path.ends_with("file") {
                modes.push(about.permissions().mode() & 0o7777);
            }
            Ok(())
        })
        .unwrap();
        assert_eq!(modes, [0o755]);
    }

    #[test]
    fn links_are_not_followed_and_closed_directories_are_opened() {
        let root = tempfile::tempdir().unwrap();
        let (own, other) = (root.path().join("own"), root.path().join("other"));
        fs::create_dir_all(own.join("closed/in")).unwrap();
        fs::write(&other, "").unwrap();
        fs::set_permissions(&other, fs::Permissions::from_mode(0o4755)).unwrap();
        std::os::unix::fs::symlink(&other, own.join("link")).unwrap();
        std::os::unix::fs::symlink(root.path(), own.join("up")).unwrap();
        fs::set_permissions(own.join("closed/in"), fs::Permissions::from_mode(0o2000)).unwrap();
        fs::set_permissions(own.join("closed"), fs::Permissions::from_mode(0o000)).unwrap();
        drop_set_id(&own).unwrap();
        let mode = |path: &Path| path.metadata().unwrap().permissions().mode() & 0o7777;
        assert_eq!((mode(&other), mode(&own.join("closed/in"))), (0o4755, 0o700));
    }
}
