//! Unpacks untrusted archives.
//!
//! Nothing is written outside of the new folder: names that lead out of it are refused, folders are created
//! without following links, and links are created last, when nothing can be written through them any more.
//! The size is counted while unpacking, as the archive's own information may be wrong (*zip bomb*). An
//! archive that breaks any rule is refused as a whole. Archives inside archives draw on the same [`Allowance`].

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ffi::OsStr;
use std::fs::{self, File, OpenOptions};
use std::io::{self, BufReader, Read, Write as _};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Component, Path, PathBuf};
use std::rc::Rc;

use tar::EntryType;
use zip::ZipArchive;
use zip::result::ZipError;

use self::format::Format;
pub use self::format::{is_archive, is_supported, stem};
use super::tree::{DEEPEST, LONGEST};
use cluster::sandbox::walk::MOST_FILES;
use config::units::show_size;
use reports::style::{clean, one_line};

mod format;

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
    Io {
        path: String,
        #[source]
        error: io::Error,
    },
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

/// How much may be unpacked, and how much has been.
#[derive(Debug)]
pub struct Allowance {
    most_bytes: u64,
    /// Where `most_bytes` comes from, for errors.
    limit: &'static str,
    most_by_ratio: u64,
    most_entries: u64,
    /// The size of the files that exist.
    bytes: u64,
    /// The size of all files and folders that were unpacked, including archives that were then unpacked in turn.
    written: u64,
    entries: u64,
}

impl Allowance {
    /// For a submission of which `handed_in` bytes are on the disk, and which may grow to `most_bytes`.
    pub fn of_submission(handed_in: u64, most_bytes: u64) -> Self {
        Allowance {
            most_bytes,
            limit: "the rubric's `max-size`",
            most_by_ratio: handed_in.saturating_mul(MOST_RATIO).max(SMALL),
            most_entries: MOST_FILES,
            bytes: handed_in,
            written: 0,
            entries: 0,
        }
    }

    /// For an archive of `size` bytes with a whole class. It is generous, so that one oversized submission is refused
    /// by its own limit and does not stop the others.
    pub fn of_class(size: u64) -> Self {
        Allowance {
            limit: "the limit for a class",
            most_by_ratio: size.saturating_mul(MOST_RATIO).max(1 << 30),
            most_entries: 20 * MOST_FILES,
            ..Self::of_submission(0, 16 << 30)
        }
    }

    /// Stops counting a file that is about to be removed.
    pub fn release(&mut self, bytes: u64) {
        self.bytes = self.bytes.saturating_sub(bytes);
    }

    /// Fails if the files are larger than allowed.
    pub fn check_size(&self) -> Result<(), UnpackError> {
        let (most, limit) = (self.most_bytes, self.limit);
        let error = || invalid(format!("it unpacks to more than {} ({limit})", show_size(most)));
        (self.bytes <= most).then_some(()).ok_or_else(error)
    }

    fn count_written(&mut self, bytes: u64) -> Result<(), UnpackError> {
        self.written += bytes;
        let most =
            || invalid(format!("it unpacks to more than {MOST_RATIO} times its size, as only a bomb does"));
        (self.written <= self.most_by_ratio).then_some(()).ok_or_else(most)
    }

    fn count_entry(&mut self) -> Result<(), UnpackError> {
        self.entries += 1;
        let most = || invalid(format!("it holds more than {} files", self.most_entries));
        (self.entries <= self.most_entries).then_some(()).ok_or_else(most)
    }
}

/// Whether a file or folder of this name was added by macOS or Windows, and not by the student.
pub fn is_litter(name: &OsStr) -> bool {
    let name = name.to_string_lossy();
    name.starts_with("._") || ["__MACOSX", ".DS_Store", "Thumbs.db", "desktop.ini"].contains(&&*name)
}

/// Unpacks `archive` to the existing empty `folder`. The format is determined by the content. A single compressed file
/// is named after the archive, without the last extension.
///
/// # Errors
/// The archive breaks a rule or cannot be read ([`UnpackError::Bad`]), or the file system fails. Files
/// unpacked so far remain.
pub fn unpack(archive: &Path, folder: &Path, allowance: &mut Allowance) -> Result<(), UnpackError> {
    let failed = |error| UnpackError::Io { path: archive.display().to_string(), error };
    let mut file = super::tree::open(archive).map_err(failed)?;
    let format = Format::of(&mut file).map_err(failed)?;
    let mut unpacker = Unpacker { root: folder, allowance, is_empty: true, links: BTreeMap::new() };
    match format {
        // A zip may begin with anything, as its directory is at the end.
        Some(Format::Zip) | None => of_zip(file, &mut unpacker)?,
        Some(Format::Tar) => of_tar(BufReader::new(file), &mut unpacker)?,
        Some(Format::Compressed(compression)) => {
            let mut source = compression.decoder(BufReader::new(file)).map_err(unreadable)?;
            let start = format::start(&mut source).map_err(unreadable)?;
            let mut whole = start.as_slice().chain(source);
            if Format::of_start(&start) == Some(Format::Tar) {
                of_tar(whole, &mut unpacker)?;
            } else if let Some(path) =
                unpacker.place(&archive.file_stem().unwrap_or_default().to_string_lossy())?
            {
                unpacker.file(&path, 0o644, &mut whole)?;
            }
        }
        Some(Format::Unsupported(name)) => {
            return Err(invalid(format!("it is a {name} archive, and only zip and tar can be unpacked")));
        }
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

fn of_tar(source: impl Read, unpacker: &mut Unpacker<'_>) -> Result<(), UnpackError> {
    // File contents are counted when written; this limits data that is skipped or stored in memory as names.
    let mut archive = tar::Archive::new(source.take(unpacker.allowance.most_bytes.saturating_add(HEADERS)));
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

/// The destination of an archive.
struct Unpacker<'a> {
    root: &'a Path,
    allowance: &'a mut Allowance,
    is_empty: bool,
    /// With their targets.
    links: BTreeMap<PathBuf, Rc<OsStr>>,
}

impl Unpacker<'_> {
    /// The path of an entry relative to the root; `None`: to be skipped.
    fn place(&mut self, name: &str) -> Result<Option<PathBuf>, UnpackError> {
        self.is_empty = false;
        self.allowance.count_entry()?;
        let path = inside(name)?;
        Ok((!path.iter().any(is_litter) && !path.as_os_str().is_empty()).then_some(path))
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
                    self.allowance.count_entry()?;
                    self.allowance.count_written(FOLDER_BYTES)?;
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
            self.allowance.bytes += read as u64;
            self.allowance.check_size()?;
            self.allowance.count_written(read as u64)?;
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
        if self.is_empty {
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
    // Dropbox gives the top folder an entry `/`.
    if Path::new(name) == Path::new("/") {
        return Ok(path);
    }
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

#[cfg(test)]
mod tests;
