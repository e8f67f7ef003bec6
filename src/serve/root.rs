//! The served folder, and the only ways from an address to a file in it.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};

use nix::fcntl::{OFlag, openat};
use nix::sys::stat::Mode;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, percent_encode};

const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'/');

/// The served folder. All paths that it takes and gives are absolute.
#[derive(Debug)]
pub struct Root(PathBuf);

impl Root {
    /// # Errors
    /// It is no folder that can be read.
    pub fn new(folder: &Path) -> io::Result<Self> {
        fs::read_dir(folder)?;
        folder.canonicalize().map(Self)
    }

    pub(super) fn path(&self) -> &Path {
        &self.0
    }

    /// The path that the path of an address names; `None`: a part of it is not the name of a file.
    pub(super) fn path_of(&self, address: &str) -> Option<PathBuf> {
        let mut path = self.0.clone();
        for part in address.split('/').filter(|part| !part.is_empty()) {
            let name: Vec<u8> = percent_decode_str(part).collect();
            if name == b"." || name == b".." || name.contains(&b'/') || name.contains(&0) {
                return None;
            }
            path.push(OsStr::from_bytes(&name));
        }
        Some(path)
    }

    /// The reverse of [`path_of`](Self::path_of). It has no character that HTML would need escaped.
    pub(super) fn address(&self, path: &Path) -> String {
        format!("/{}", percent_encode(self.inner(path).as_os_str().as_bytes(), ESCAPED))
    }

    /// The path within the folder, for people.
    pub(super) fn shown(&self, path: &Path) -> String {
        self.inner(path).display().to_string()
    }

    fn inner<'a>(&self, path: &'a Path) -> &'a Path {
        path.strip_prefix(&self.0).unwrap_or(Path::new(""))
    }

    /// The same path without links. Those such as `latest` are followed as long as they lead to a place in the folder.
    ///
    /// # Errors
    /// Always `NotFound`, so that nobody learns what exists outside the folder.
    pub(super) fn resolve(&self, path: &Path) -> io::Result<PathBuf> {
        let real = path.canonicalize().ok().filter(|real| real.starts_with(&self.0));
        real.ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    /// Opens a regular file, and follows no link. A running node may swap any of its folders for one at any time, so each is
    /// opened through the one before.
    pub(super) fn open(&self, path: &Path) -> io::Result<File> {
        let no_file = || io::Error::other("it is not a regular file");
        // Merely opening a device or a pipe can have effects.
        if !path.symlink_metadata()?.is_file() {
            return Err(no_file());
        }
        let flags =
            OFlag::O_RDONLY | OFlag::O_NOFOLLOW | OFlag::O_NONBLOCK | OFlag::O_NOCTTY | OFlag::O_CLOEXEC;
        let mut file = File::open(&self.0)?;
        for name in self.inner(path) {
            file = openat(&file, name, flags, Mode::empty())?.into();
        }
        if file.metadata()?.is_file() { Ok(file) } else { Err(no_file()) }
    }
}

/// Makes sure that code which reads the files of `folder` by their paths is neither led elsewhere nor kept waiting.
pub(super) fn only_files_and_folders(folder: &Path) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let kind = entry.file_type()?;
        if !kind.is_file() && !kind.is_dir() {
            let name = entry.file_name();
            return Err(io::Error::other(format!(
                "{} is neither a regular file nor a folder",
                name.display()
            )));
        }
    }
    Ok(())
}
