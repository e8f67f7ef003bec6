//! Unpacks untrusted archives.
//!
//! Nothing is written outside of the new folder: names that lead out of it are refused, folders are created
//! without following links, and links are created last, when nothing can be written through them any more.
//! The size is counted while unpacking, as the archive's own information may be wrong (*zip bomb*). An
//! archive that breaks any rule is refused as a whole.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ffi::OsStr;
use std::fs::{self, File, OpenOptions};
use std::io::{self, BufReader, Read, Write as _};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Component, Path, PathBuf};
use std::rc::Rc;

use flate2::read::MultiGzDecoder;
use tar::EntryType;
use zip::ZipArchive;
use zip::result::ZipError;

use super::tree::{DEEPEST, LONGEST};
use crate::document::units::show_size;
use crate::report::style::{clean, one_line};
use crate::sandbox::walk::MOST_FILES;

/// Maximum ratio of unpacked to packed size, for archives that unpack to more than [`SMALL`]. Sources
/// typically have a ratio of 5; the format allows up to 1000.
const MOST_RATIO: u64 = 200;
/// Unpacked size that is always allowed, bytes.
const SMALL: u64 = 16 << 20;
/// What a folder takes in common file systems, bytes.
const FOLDER_BYTES: u64 = 4096;
/// Maximum length of a file name in common file systems, bytes.
const LONGEST_PART: usize = 255;
/// Maximum size of a tar's headers, long names and padding, bytes.
const HEADERS: u64 = 64 << 20;

/// An archive could not be unpacked.
#[derive(Debug, thiserror::Error)]
pub enum UnpackError {
    /// The archive is invalid or breaks a rule.
    #[error("{0}")]
    Bad(String),
    #[error("{path}: {error}")]
    Io { path: String, error: io::Error },
}

fn invalid(what: impl Into<String>) -> UnpackError {
    UnpackError::Bad(what.into())
}

/// An unreadable archive is the submission's fault, whatever the error is.
fn unreadable(error: impl std::fmt::Display) -> UnpackError {
    invalid(format!("it is damaged, or no archive: {}", shown(&error.to_string())))
}

fn shown(text: &str) -> String {
    one_line(&clean(text), 100)
}

/// Unpacks `archive` to the existing empty `folder`. The format is determined by the extension.
///
/// # Errors
/// The archive breaks a rule or cannot be read ([`UnpackError::Bad`]), or the file system fails. Files
/// unpacked so far remain.
pub fn unpack(archive: &Path, folder: &Path, most_bytes: u64) -> Result<(), UnpackError> {
    let failed = |error| UnpackError::Io { path: archive.display().to_string(), error };
    let file = super::tree::open(archive).map_err(failed)?;
    let size = file.metadata().map_err(failed)?.len();
    let mut unpacker = Unpacker::new(folder, most_bytes, size);
    match super::discover::ending(archive) {
        Some(".zip") => of_zip(file, &mut unpacker)?,
        Some(".tar") => of_tar(BufReader::new(file), most_bytes, &mut unpacker)?,
        _ => of_tar(MultiGzDecoder::new(BufReader::new(file)), most_bytes, &mut unpacker)?,
    }
    unpacker.finish()
}

fn of_zip(file: File, unpacker: &mut Unpacker<'_>) -> Result<(), UnpackError> {
    let mut archive = ZipArchive::new(BufReader::new(file)).map_err(unreadable)?;
    for index in 0..archive.len() {
        let mut entry = archive.by_index(index).map_err(|error| match error {
            ZipError::UnsupportedArchive(what) => invalid(format!("it cannot be unpacked here: {what}")),
            error => unreadable(error),
        })?;
        // Some Windows programs write backslashes.
        let name = entry.name().map_err(unreadable)?.replace('\\', "/");
        let Some(path) = unpacker.place(&name)? else { continue };
        let mode = entry.unix_mode().unwrap_or(0);
        if entry.is_dir() {
            unpacker.folder(&path)?;
        } else if entry.is_symlink() {
            let mut to = Vec::new();
            entry.by_ref().take(4_097).read_to_end(&mut to).map_err(unreadable)?;
            unpacker.link(path, &to)?;
        } else if matches!(mode & 0o170_000, 0 | 0o100_000) {
            unpacker.file(&path, mode, &mut entry)?;
        } else {
            return Err(invalid(format!("{:?} is neither file, folder nor link", shown(&name))));
        }
    }
    Ok(())
}

fn of_tar(source: impl Read, most_bytes: u64, unpacker: &mut Unpacker<'_>) -> Result<(), UnpackError> {
    // File contents are counted when written; this limits data that is skipped or stored in memory as names.
    let mut archive = tar::Archive::new(source.take(most_bytes.saturating_add(HEADERS)));
    for entry in archive.entries().map_err(unreadable)? {
        let mut entry = entry.map_err(unreadable)?;
        let name = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
        let kind = entry.header().entry_type();
        if kind == EntryType::XGlobalHeader {
            continue;
        }
        let Some(path) = unpacker.place(&name)? else { continue };
        let mode = entry.header().mode().unwrap_or(0o644);
        let leads = entry.link_name_bytes().map(|to| to.into_owned()).unwrap_or_default();
        match kind {
            EntryType::Regular | EntryType::Continuous | EntryType::GNUSparse => {
                unpacker.file(&path, mode, &mut entry)?;
            }
            EntryType::Directory => unpacker.folder(&path)?,
            EntryType::Symlink => unpacker.link(path, &leads)?,
            EntryType::Link => unpacker.hard_link(&path, &String::from_utf8_lossy(&leads))?,
            _ => return Err(invalid(format!("{:?} is neither file, folder nor link", shown(&name)))),
        }
    }
    Ok(())
}

/// The destination of an archive, and the amount unpacked so far.
struct Unpacker<'a> {
    root: &'a Path,
    most_bytes: u64,
    most_by_ratio: u64,
    bytes: u64,
    entries: u64,
    folder_bytes: u64,
    /// With their targets.
    links: BTreeMap<PathBuf, Rc<OsStr>>,
}

impl<'a> Unpacker<'a> {
    fn new(root: &'a Path, most_bytes: u64, archive_bytes: u64) -> Self {
        let most_by_ratio = archive_bytes.saturating_mul(MOST_RATIO).max(SMALL);
        Unpacker {
            root,
            most_bytes,
            most_by_ratio,
            bytes: 0,
            entries: 0,
            folder_bytes: 0,
            links: BTreeMap::new(),
        }
    }

    /// The path of an entry relative to the root; `None`: to be skipped.
    fn place(&mut self, name: &str) -> Result<Option<PathBuf>, UnpackError> {
        self.count_entry()?;
        let path = inside(name)?;
        let parts = || path.iter().map(|part| part.to_string_lossy());
        // Metadata added by macOS.
        let of_finder = parts().any(|part| part == "__MACOSX" || part == ".DS_Store");
        Ok((!of_finder && !path.as_os_str().is_empty()).then_some(path))
    }

    fn count_entry(&mut self) -> Result<(), UnpackError> {
        self.entries += 1;
        let most = || invalid(format!("it holds more than {MOST_FILES} files"));
        (self.entries <= MOST_FILES).then_some(()).ok_or_else(most)
    }

    fn check_ratio(&self) -> Result<(), UnpackError> {
        let most =
            || invalid(format!("it unpacks to more than {MOST_RATIO} times its size, as only a bomb does"));
        (self.bytes + self.folder_bytes <= self.most_by_ratio).then_some(()).ok_or_else(most)
    }

    fn io(path: &Path) -> impl Fn(io::Error) -> UnpackError {
        let path = path.display().to_string();
        move |error| UnpackError::Io { path: path.clone(), error }
    }

    /// Creates a folder and its parents. An entry can have many, so each counts towards the entry and size limits.
    fn folder(&mut self, path: &Path) -> Result<(), UnpackError> {
        let mut here = self.root.to_owned();
        for part in path {
            here.push(part);
            match here.symlink_metadata() {
                Ok(about) if about.is_dir() => {}
                Ok(_) => return Err(duplicate(path)),
                Err(_) => {
                    self.count_entry()?;
                    self.folder_bytes += FOLDER_BYTES;
                    self.check_ratio()?;
                    fs::create_dir(&here).map_err(Self::io(&here))?;
                }
            }
        }
        Ok(())
    }

    fn file(&mut self, path: &Path, mode: u32, content: &mut dyn Read) -> Result<(), UnpackError> {
        self.folder(path.parent().unwrap_or(Path::new("")))?;
        let full = self.root.join(path);
        match full.symlink_metadata() {
            // Updating an archive can append a newer version of the same file.
            Ok(about) if about.is_file() => fs::remove_file(&full).map_err(Self::io(&full))?,
            Ok(_) => return Err(duplicate(path)),
            Err(_) => {}
        }
        let mode = 0o644 | (mode & 0o111);
        let file = OpenOptions::new().write(true).create_new(true).mode(mode).open(&full);
        let mut file = file.map_err(Self::io(&full))?;
        let mut buffer = vec![0; 64 << 10];
        loop {
            let read = content.read(&mut buffer).map_err(unreadable)?;
            if read == 0 {
                return Ok(());
            }
            self.bytes += read as u64;
            if self.bytes > self.most_bytes {
                let most = show_size(self.most_bytes);
                return Err(invalid(format!("it unpacks to more than {most} (the rubric's `max-size`)")));
            }
            self.check_ratio()?;
            file.write_all(&buffer[..read]).map_err(Self::io(&full))?;
        }
    }

    /// Registers a symbolic link, which is created after everything else. It may lead out, as those of Python's virtual
    /// environments do: the harness follows none.
    fn link(&mut self, path: PathBuf, to: &[u8]) -> Result<(), UnpackError> {
        if to.is_empty() || to.len() > 4_095 || to.contains(&0) {
            return Err(invalid(format!("the link {:?} leads nowhere", shown(&path.display().to_string()))));
        }
        self.add_link(path, OsStr::from_bytes(to).into())
    }

    fn add_link(&mut self, path: PathBuf, to: Rc<OsStr>) -> Result<(), UnpackError> {
        match self.links.entry(path) {
            Entry::Vacant(free) => drop(free.insert(to)),
            Entry::Occupied(taken) => return Err(duplicate(taken.key())),
        }
        Ok(())
    }

    /// Handles a hard link by copying the file or link.
    fn hard_link(&mut self, path: &Path, original: &str) -> Result<(), UnpackError> {
        let inside = inside(original)?;
        if let Some(to) = self.links.get(&inside).map(Rc::clone) {
            return self.add_link(path.to_owned(), to);
        }
        let from = self.root.join(inside);
        let real = from.symlink_metadata().is_ok_and(|about| about.is_file());
        let file = if real { File::open(&from).ok() } else { None };
        let Some(mut file) = file else {
            return Err(invalid(format!("{:?} is a link to something that is not in it", shown(original))));
        };
        let mode = if runs(&file) { 0o755 } else { 0o644 };
        self.file(path, mode, &mut file)
    }

    fn finish(mut self) -> Result<(), UnpackError> {
        if self.entries == 0 {
            return Err(invalid("it is empty"));
        }
        for (path, to) in &std::mem::take(&mut self.links) {
            self.folder(path.parent().unwrap_or(Path::new("")))?;
            let full = self.root.join(path);
            std::os::unix::fs::symlink(&**to, &full).map_err(|error| match error.kind() {
                io::ErrorKind::AlreadyExists => duplicate(path),
                _ => Self::io(&full)(error),
            })?;
        }
        Ok(())
    }
}

fn runs(file: &File) -> bool {
    use std::os::unix::fs::PermissionsExt as _;
    file.metadata().is_ok_and(|about| about.permissions().mode() & 0o111 != 0)
}

fn duplicate(path: &Path) -> UnpackError {
    invalid(format!("{:?} is in it twice, as different things", shown(&path.display().to_string())))
}

/// Converts `name` to a path that stays inside; empty for the root itself.
fn inside(name: &str) -> Result<PathBuf, UnpackError> {
    let wrong = |why: &str| invalid(format!("{:?} {why}", shown(name)));
    let mut path = PathBuf::new();
    for part in Path::new(name).components() {
        match part {
            Component::CurDir => {}
            Component::Normal(part) if part.len() > LONGEST_PART => return Err(wrong("is too long a name")),
            Component::Normal(part) => path.push(part),
            Component::ParentDir => return Err(wrong("leads out of it")),
            Component::RootDir | Component::Prefix(_) => return Err(wrong("is an absolute path")),
        }
    }
    let drive = name.as_bytes().get(1) == Some(&b':') && name.starts_with(|c: char| c.is_ascii_alphabetic());
    if drive {
        return Err(wrong("is an absolute path"));
    }
    if name.contains('\0') {
        return Err(wrong("is no name of a file"));
    }
    if path.components().count() > DEEPEST || path.as_os_str().len() > LONGEST {
        return Err(wrong("is too deep"));
    }
    Ok(path)
}

/// The folder with the submission's files: the archive's only top-level folder, if there is nothing besides it.
pub fn root(folder: &Path) -> PathBuf {
    let entries = |folder: &Path| -> Vec<PathBuf> {
        let listed = fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
        listed.filter(|path| !path.ends_with("__MACOSX")).collect()
    };
    match entries(folder).as_slice() {
        // Does not follow a link.
        [only] if only.symlink_metadata().is_ok_and(|about| about.is_dir()) => only.clone(),
        _ => folder.to_owned(),
    }
}

#[cfg(test)]
mod tests;
