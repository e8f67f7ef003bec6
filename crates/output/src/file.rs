//! Writes single files, journals and links, so that a failure leaves no half of one.

use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::{OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

/// The folder that has `file`, also if that is only a name.
pub fn folder_of(file: &Path) -> &Path {
    file.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

/// Adds `path` to the message of an error, and keeps its kind.
pub fn at(path: &Path) -> impl Fn(io::Error) -> io::Error + '_ {
    |error| io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}

/// The error for a file that is in the way. Its kind is `AlreadyExists`.
pub(super) fn in_the_way(path: &Path) -> io::Error {
    let why = "harness did not write it, or it was changed since; move it away, or choose another folder";
    io::Error::new(io::ErrorKind::AlreadyExists, format!("{} is not replaced: {why}", path.display()))
}

/// Creates a file and its folders, and returns false if something of that name exists.
pub fn create(path: &Path, text: &str) -> io::Result<bool> {
    fs::create_dir_all(folder_of(path))?;
    // A script is started by its path.
    let mode = if text.starts_with("#!") { 0o777 } else { 0o666 };
    let mut file = match File::options().write(true).create_new(true).mode(mode).open(path) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => return Ok(false),
        created => created?,
    };
    // Half a file would be kept by the next attempt.
    file.write_all(text.as_bytes()).inspect_err(|_| drop(fs::remove_file(path)))?;
    Ok(true)
}

/// Replaces a file at once, so that it is the old or the new one however this process or the machine ends. It is for a file
/// that the user named, or that is known to be the harness's own. A link is replaced, and what it leads to is left alone,
/// unless that is a pipe or a device.
pub fn replace(path: &Path, text: &str) -> io::Result<()> {
    if fs::metadata(path).is_ok_and(|target| !target.is_file()) {
        return fs::write(path, text);
    }
    let usual = fs::Permissions::from_mode(0o666);
    let mut file = tempfile::Builder::new().permissions(usual).tempfile_in(folder_of(path))?;
    file.as_file_mut().write_all(text.as_bytes())?;
    file.as_file().sync_data()?;
    file.persist(path).map(drop).map_err(|error| error.error)
}

/// Opens or creates a file to which lines are appended.
///
/// # Errors
/// `AlreadyExists`: it is a link, or does not begin with `start`, as all such journals do.
pub fn journal(path: &Path, start: &str) -> io::Result<File> {
    if path.symlink_metadata().is_ok_and(|about| !about.is_file()) {
        return Err(in_the_way(path));
    }
    let open = || File::options().read(true).append(true).create(true).open(path).map_err(at(path));
    let mut first = Vec::new();
    open()?.take(start.len() as u64).read_to_end(&mut first).map_err(at(path))?;
    if start.as_bytes().starts_with(&first) { open() } else { Err(in_the_way(path)) }
}

/// Points `link` to the folder of a run, unless something other than a link to an earlier run has its name.
pub fn point(link: &Path, run: &Path) -> io::Result<()> {
    // The name of a run begins with its time, as in Maelstrom's store: `2026-01-31T10…` or `20260131T10…`.
    let is_run = |target: &Path| {
        let name = target.file_name().unwrap_or_default().to_string_lossy();
        let day = name.split_once('T').map(|(day, _)| day.replace('-', "")).unwrap_or_default();
        day.len() == 8 && day.bytes().all(|digit| digit.is_ascii_digit())
    };
    if link.symlink_metadata().is_ok() && !link.read_link().is_ok_and(|target| is_run(&target)) {
        return Err(in_the_way(link));
    }
    // Renaming replaces the old link atomically.
    let make = |fresh: &Path| std::os::unix::fs::symlink(run, fresh);
    let fresh = tempfile::Builder::new().make_in(folder_of(link), make).map_err(at(link))?;
    fresh.persist(link).map_err(|error| at(link)(error.error))
}

/// The first of `a.svg`, `a-2.svg` … that `is_free`.
pub fn first_name(name: &Path, mut is_free: impl FnMut(&Path) -> bool) -> PathBuf {
    let numbered = |number: u64| {
        let mut file = name.file_stem().unwrap_or_default().to_owned();
        file.push(format!("-{number}"));
        if let Some(extension) = name.extension() {
            file.push(".");
            file.push(extension);
        }
        name.with_file_name(file)
    };
    let mut names = std::iter::once(name.to_owned()).chain((2..u64::MAX).map(numbered));
    names.find(|name| is_free(name)).unwrap_or_default()
}
